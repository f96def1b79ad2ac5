//! Moves the leadership and leases away from slow parts (ADR 0044).
//!
//! If votes or commits are late, the leader runs a trial: each process measures its own parts, all at the same time.
//! Work moves only to a place that is clearly faster in this trial.
//!
//! | | Runs trials, and moves | Judges; pure |
//! |---|---|---|
//! | guard nodes | `nodes` | `node_times` |
//! | the signers of a key | `keys` | `key_times`, `moves` |
//!
//! As in `failover`, a wrong decision cannot cause a double sign.

mod key_times;
mod keys;
mod moves;
mod node_times;
mod nodes;
#[cfg(test)]
mod tests;

pub(crate) use keys::KeyTrials;
pub(crate) use nodes::NodeTrials;

use crate::health::slow_parts::SlowParts;
use openraft::ServerState;
use std::time::Duration;

/// Without a sign of delay, the guard nodes and one key get a trial this often. So a slow standby is found too.
const ROUTINE: Duration = Duration::from_secs(30);
/// Longest wait for the result of a trial.
const ANSWER_MAX: Duration = Duration::from_millis(1_200);

fn ms(ms: u32) -> Duration {
    Duration::from_millis(ms.into())
}

/// Runs trials whenever this node is the leader, until openraft has stopped.
pub(crate) async fn run(nodes: NodeTrials, keys: KeyTrials) -> String {
    let mut consensus = nodes.health.cluster.roles.clone();
    loop {
        let is_leader = consensus.borrow().state == ServerState::Leader;
        tokio::select! {
            never = nodes.watch(), if is_leader => match never {},
            never = keys.watch(), if is_leader => match never {},
            // A new leader reads the reports again.
            _ = keys.health.sessions.trials.suspects(), if !is_leader => {}
            changed = consensus.changed() => if changed.is_err() {
                return "consensus stopped".to_owned();
            },
        }
        *nodes.health.memory.slow_parts.lock() = SlowParts::default();
    }
}
