//! Automatic failover. The failure detector decides from its memory and the time. The driver carries out the decisions,
//! only on the leader.
//!
//! - `detector`, `stall`: signals that a holder has a problem
//! - `commit_wait`: whether the guard cluster keeps the holders waiting
//! - `candidates`: the new holder
//! - `backoff`: delays repeated failovers
//! - `suspicion`: delays failovers while the leader itself may be disconnected
//! - `blocked`: keeps a lease in place while automatic failover is paused, or an identity lease has not expired
//! - `attention`, `signer_health`: which keys need a check, and what is known about them
//! - `overrun`: freezes a key after a signature without an approval
//! - `alarms`, `counts`, `denials`: information for operators
//!
//! All of these are pure, with time as data. Only `driver` has input and output. No file here decides what may be
//! signed. A wrong decision moves a lease without need, but it cannot cause a double sign, because the approval rules
//! check the lease epoch.
//!
//! If a holder is connected but does not report on a key for `heartbeat_timeout_ms`, it counts as not healthy for this
//! key. It may be alive only for its other keys. A key is checked when something changed or a time limit has ended, and
//! otherwise every ten seconds. So 100,000 keys cost little.

mod alarm;
mod alarm_news;
mod alarms;
mod attention;
mod backoff;
mod blocked;
mod candidates;
mod cause;
mod commit_wait;
mod counts;
mod denials;
pub(crate) mod detector;
pub(crate) mod drain;
mod driver;
mod outcome;
mod overrun;
mod seek;
mod signer_health;
mod stall;
mod suspicion;
mod tick;
mod watch;

#[cfg(test)]
mod backoff_tests;
#[cfg(test)]
mod candidates_tests;
#[cfg(test)]
mod detector_tests;
#[cfg(test)]
mod signer_health_tests;
#[cfg(test)]
mod stall_tests;
#[cfg(test)]
mod suspicion_tests;
#[cfg(test)]
pub(crate) mod testing;
#[cfg(test)]
mod tick_tests;
#[cfg(test)]
mod worlds_tests;

pub(crate) use alarm::{Alarm, AlarmId, AlarmKind, alarm_id};
pub(crate) use alarm_news::AlarmNews;
pub(crate) use alarms::{AlarmSet, Alarms, FoundProblem, News};
pub(crate) use cause::Cause;
pub(crate) use counts::FailoverCounts;
pub(crate) use driver::{Driver, run};
pub(crate) use seek::Seeker;
pub(crate) use signer_health::AUTOMATIC;

use interlock_core::KeyId;
use interlock_health::{Problem, Refusals};
use interlock_host::Mutex;
use std::collections::{BTreeMap, HashMap};

/// Alarms and counters for operators, in the memory of this node.
#[derive(Debug, Default)]
pub(crate) struct Findings {
    /// The region and the own problems of each peer, from its last answer.
    pub(crate) peers: Mutex<BTreeMap<u64, (String, Vec<Problem>)>>,
    /// The alarm that only a node without a leader can send.
    pub(crate) leaderless: Mutex<AlarmSet>,
    pub(crate) alarms: Alarms,
    pub(crate) counts: FailoverCounts,
    pub(crate) denials: Mutex<HashMap<KeyId, Refusals>>,
    /// Asks for a trial of the guard nodes, because votes or commits are late.
    pub(crate) cluster_may_be_slow: tokio::sync::Notify,
}
