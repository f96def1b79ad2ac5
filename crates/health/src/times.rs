//! The fixed durations with which signers and guard nodes measure late votes. Those of decisions are in the planner.

use std::time::Duration;

/// A shorter wait is never late. A busy machine or one lost packet causes as much.
pub const ALLOWED_MIN: Duration = Duration::from_millis(250);
/// However long its blocks are, a chain waits only about this long for the last votes.
pub const ALLOWED_MAX: Duration = Duration::from_secs(1);
/// A key is late if a run of late blocks has together waited this long. So the worse it is, the sooner it shows.
pub const LATE_AFTER: Duration = Duration::from_millis(1_800);
/// It is also late after one request of this length.
pub const REQUEST_MAX: Duration = Duration::from_secs(1);
/// After this time without a new request, the chain stands still, or the newest request had a wrong height.
pub const CURRENT_FOR: Duration = Duration::from_secs(30);
/// A trial does not wait longer for one part.
pub const TRIAL_PART_MAX: Duration = Duration::from_secs(1);
/// Slow requests within this time belong to one stall, also with fast ones between them.
pub const STALLS_APART: Duration = Duration::from_secs(3);
