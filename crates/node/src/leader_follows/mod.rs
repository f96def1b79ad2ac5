//! Moves leadership to the region with most lease holders. Then an approval needs one long round trip, not two.
//!
//! `decide` says when leadership moves. `look` collects the data for it. The transfer itself is in `leadership`. This
//! affects only latency, never safety, because the log decides under every leader. Leadership moves rarely: only if
//! clearly more holders are elsewhere for long enough. It never moves while a lease is being moved, or soon after
//! another transfer, of which all voters know. Only the first move after an election does not wait, because the new
//! leader may be anywhere. After a move that did not last, the next one waits longer.

mod decide;
mod look;

pub(crate) use look::{Follower, run};
