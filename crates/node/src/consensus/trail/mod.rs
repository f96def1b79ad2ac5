//! The part of a guard node in the event trail ([`interlock_core::events`]).
//!
//! `alarms::recorder` puts into the log what only the leader knows.
//! `keeper` makes this node have each page that it must keep.

mod keeper;
mod read;
mod retention;

pub(crate) use keeper::Keeper;
pub(crate) use read::{newest_events, uptimes};
