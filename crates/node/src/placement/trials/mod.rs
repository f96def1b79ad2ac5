//! Runs trials, and gives their results to the planner. Nothing is decided here.
//!
//! If votes or commits are late, each process measures its own parts, all at the same time.

mod keys;
mod large_packets;
mod nodes;

pub(crate) use keys::KeyTrials;
pub(crate) use large_packets::check_links;
pub(crate) use nodes::NodeTrials;

use interlock_planner::SlowParts;
use openraft::ServerState;
use std::time::Duration;

fn ms(ms: u32) -> Duration {
    Duration::from_millis(ms.into())
}

/// Runs trials whenever this node is the leader, until openraft has stopped.
pub(crate) async fn run(nodes: NodeTrials, keys: KeyTrials) -> String {
    let mut consensus = nodes.executor.cluster.roles.clone();
    loop {
        let is_leader = consensus.borrow().state == ServerState::Leader;
        tokio::select! {
            never = nodes.watch(), if is_leader => match never {},
            never = keys.watch(), if is_leader => match never {},
            // A new leader reads the reports again.
            _ = keys.executor.sessions.trials.suspects(), if !is_leader => {}
            changed = consensus.changed() => if changed.is_err() {
                return "consensus stopped".to_owned();
            },
        }
        *nodes.executor.findings.slow_parts.lock() = SlowParts::default();
    }
}
