//! Gives facts to `interlock_planner`, and carries out its decisions. Nothing here chooses a holder or a leader.
//!
//! | | Leases | Leadership |
//! |---|---|---|
//! | facts | `view`, `watch`, `commit_wait` | `survey` |
//! | calls the planner | `tick`, `attention`, `lease_checker` | `leader` |
//! | moves | `driver`, `executor`, `drain` | `leader` |
//!
//! `blocked` tells why a lease stays. `overrun` freezes a key after a signature without an approval. `detections`,
//! `counts` and `denials` are facts for health and metrics.
//!
//! A key is checked when something changed or a time limit has ended, and otherwise once in a round. So 100,000 keys
//! cost little.

mod attention;
mod blocked;
mod commit_wait;
mod counts;
mod denials;
mod detections;
pub(crate) mod drain;
mod driver;
mod executor;
mod leader;
mod lease_checker;
mod outcome;
mod overrun;
mod survey;
mod tick;
pub(crate) mod trials;
mod view;
mod watch;

#[cfg(test)]
mod backoff_tests;
#[cfg(test)]
mod cadence_tests;
#[cfg(test)]
mod candidates_tests;
#[cfg(test)]
mod detector_tests;
#[cfg(test)]
mod lease_checker_tests;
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

pub(crate) use counts::FailoverCounts;
use detections::DETECTED_KINDS;
pub(crate) use detections::Detections;
pub(crate) use driver::run;
pub(crate) use executor::{Drained, Executor};
pub(crate) use interlock_planner::lease::Cause;
pub(crate) use leader::place_leader;
pub(crate) use overrun::is_running;
pub(crate) use survey::Surveyor;
pub(crate) use view::View;

use interlock_core::KeyId;
use interlock_health::Refusals;
use interlock_host::Mutex;
use interlock_planner::SlowParts;
use interlock_planner::lease::Memory;
use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

/// What the planner remembers about each key. Lock it after the sessions and the state.
pub(crate) type Memories = Arc<Mutex<HashMap<KeyId, Memory>>>;

/// Measurements and counters, in the memory of this node.
#[derive(Debug, Default)]
pub(crate) struct Findings {
    pub(crate) detections: Detections,
    pub(crate) counts: FailoverCounts,
    pub(crate) denials: Mutex<HashMap<KeyId, Refusals>>,
    /// Asks for a trial of the guard nodes, because votes or commits are late.
    pub(crate) cluster_may_be_slow: tokio::sync::Notify,
    pub(crate) slow_parts: Mutex<SlowParts>,
    /// The other voters to which this node's packets of full size are lost.
    pub(crate) loses_large_packets_to: Mutex<Vec<u64>>,
    pub(crate) memories: Memories,
    pub(crate) drains: Arc<drain::Drains>,
    /// No other node took the leadership after sessions were lost, so failovers need not wait.
    must_lead_on: AtomicBool,
}
