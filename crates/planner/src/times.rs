//! All fixed durations that decide when a lease or the leadership moves. The others are settings.
//!
//! Silence of a process is measured in milliseconds. Lateness of a vote is measured in the rhythm of its chain, with
//! [`interlock_health::times`].

use std::time::Duration;

// Against flapping.

/// A signer or a guard node that was slow gets no work back for this long. So one that is slow every other minute stays
/// idle. For a signer, each relapse doubles the time.
pub const REST: Duration = Duration::from_mins(10);
/// The same while the present place loses blocks, and the pause after a move that failed.
pub const SHORT_REST: Duration = Duration::from_secs(5);
/// A primary must be ready for this long before its lease returns. A process in a crash loop does not last that long.
/// Any signer that lost a lease waits as long for it, unless the new holder fails or loses blocks.
pub const PROBATION: Duration = Duration::from_mins(1);
/// In the last [`PROBATION`] of its wait, a primary takes a trial this often. It has no votes that could show a stall.
pub const PRIMARY_TRIAL_PAUSE: Duration = Duration::from_millis(1_300);
/// A loss counts as a relapse for this long. No wait is longer.
pub const REMEMBERED: Duration = Duration::from_hours(6);
/// With this many doublings, [`REST`] is just below [`REMEMBERED`].
pub const DOUBLINGS_MAX: usize = 5;

// Leases.

/// The first lease of a key waits this long for its preferred signer. Signers that start together connect in any order.
pub const FIRST_SIGNER_WAIT: Duration = Duration::from_secs(2);
/// The validator nodes of one chain reach the same step within this time.
pub const SAME_STEP: Duration = Duration::from_millis(500);
/// A longer time between two heights is a halt of the chain, and not its rhythm.
pub const BLOCK_MAX: Duration = Duration::from_secs(15);
/// One order to drain holds for this long. So a holder whose leader dies signs again within its answer deadline.
pub const DRAIN: Duration = Duration::from_secs(2);
/// On a chain with longer blocks, the order is renewed up to this time. A holder that hangs stays that long.
pub const DRAIN_MAX: Duration = Duration::from_secs(4);

// The leadership.

/// The leader's disk hangs if it lacks a committed batch for this long. Later, its queue would be full.
pub const DISK_HANGS: Duration = Duration::from_secs(2);
/// Trials must find a better leader for this long. One lost packet delays less.
pub const SLOW_LEADER: Duration = Duration::from_millis(1_200);
/// A leader gives way for lost sessions at most this often. In between, it replaces the holders.
pub const SUSPECT_AGAIN: Duration = Duration::from_secs(30);
/// After an election or a failure, signers have connected and leases have moved within this time.
pub const SETTLING: Duration = Duration::from_secs(10);
/// Pause after a transfer in search of signers, because all keys wait during a transfer. Regions are read as often.
pub const SEARCH_AGAIN: Duration = Duration::from_mins(1);
/// A leader that an operator chose does not follow the leases for this long. That is enough for work on one machine.
pub const OPERATORS_LEADER: Duration = Duration::from_hours(1);
/// Pause between two counts of the holders. Each count reads all keys.
pub const COUNT_AGAIN: Duration = Duration::from_secs(1);

// Trials.

/// Longest wait for the result of a trial. An older result moves no lease.
pub const ANSWER_MAX: Duration = Duration::from_millis(1_200);
/// Pause after the first trial of a late key. It doubles up to [`ROUTINE`] while trials find no faster signer.
pub const KEY_TRIAL_PAUSE: Duration = Duration::from_millis(200);
/// Pause after a trial that found no better leader.
pub const NODE_TRIAL_PAUSE: Duration = Duration::from_millis(500);
/// The same while the leader is suspected. A full uplink is slow only in bursts.
pub const SUSPECTED_PAUSE: Duration = Duration::from_millis(100);
/// While a part is slow, it is measured this often.
pub const MEASURE_AGAIN: Duration = Duration::from_secs(5);
/// A finding ends if two such trials have not confirmed it.
pub const FINDING_LASTS: Duration = MEASURE_AGAIN.saturating_mul(2);
/// A part loses blocks until no trial has found that for this long. Each change ends or starts an alarm.
pub const LOSS_LASTS: Duration = Duration::from_secs(30);
/// Without a sign of delay, the guard nodes and one key get a trial this often. So a slow standby is found too.
pub const ROUTINE: Duration = Duration::from_secs(30);

// Stalls. They count for one [`REST`].

/// Health names a stalling part for this long after its newest stall.
pub const STALL_SHOWN: Duration = Duration::from_mins(1);
/// A shorter wait for a commit cannot be half of a stall.
pub const DELAY_MIN: Duration = Duration::from_millis(125);
/// A stall of a signer and a delay of the guard cluster within this time may be one event. Reports need time to arrive.
pub const SAME_STALL: Duration = Duration::from_secs(1);

// When the leader plans.

/// Shortest pause between two ticks. Changes that arrive close together are handled in one tick.
pub const SPACING: Duration = Duration::from_millis(2);
/// Pause before something is looked at again that may change without a message.
pub const TICK: Duration = Duration::from_millis(20);
/// The same for a lease that is paused, or has not expired. There can be thousands.
pub const BLOCKED_AGAIN: Duration = Duration::from_millis(200);
/// Longest pause between two ticks of a leader with signers. A stop of its process in this pause is not noticed.
pub const LEADER_PAUSE: Duration = Duration::from_millis(100);
/// The same for other nodes. They only read what was applied, before the channel is full.
pub const OTHER_PAUSE: Duration = Duration::from_millis(500);
/// If a tick is later than planned by more than this, the leader's own process was stopped.
pub const OWN_STALL: Duration = Duration::from_millis(250);
/// Each key is checked this often without news. An own stall of the leader excuses the signers at most this often.
pub const ROUND: Duration = Duration::from_secs(10);

/// The wait after `count` failures. Each one after the first doubles it.
pub fn doubled(wait: Duration, count: usize) -> Duration {
    wait * (1 << count.saturating_sub(1).min(DOUBLINGS_MAX))
}
