//! Finds problems, and tells operators about them.
//!
//! `health` gathers the facts. `incidents` has the alarms of the leader, and `recorder` puts them into the log.
//! `webhook` sends them. `announcements` begins and ends planned work, which mutes some of them.

pub(crate) mod announcements;
pub(crate) mod health;
mod incidents;
pub(crate) mod leaderless;
mod recorder;
pub(crate) mod webhook;

pub(crate) use incidents::{Alarms, alarm_age};
pub(crate) use recorder::Recorder;
