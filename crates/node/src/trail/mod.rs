//! The part of a guard node in the event trail ([`interlock_core::events`]).
//!
//! `recorder` puts into the log what only the leader knows. `keeper` makes this node have each page that it must keep.

mod keeper;
mod leaderless;
mod read;
mod recorder;
mod retention;

pub(crate) use keeper::Keeper;
pub(crate) use read::{newest_events, uptimes};
pub(crate) use recorder::Recorder;
