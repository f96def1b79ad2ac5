//! Finds the links of this node that drop packets of full size, as after a wrong MTU.
//!
//! Heartbeats and single approvals still pass such a link, so no other measurement shows it. But a follower behind it
//! cannot catch up. Each check has its own connection, because a lost packet blocks all later ones.
//!
//! The planner moves the leadership away from such links. If the followers are behind already, that fails, and nothing
//! is committed. Then the leader lets the others elect.

use crate::consensus::raft::{PeerAsker, pause_for_election};
use crate::placement::Executor;
use futures::future::join_all;
use interlock_planner::times::MEASURE_AGAIN;
use interlock_store::{GuardNode, Raft};
use openraft::ServerState;
use openraft::async_runtime::WatchReceiver as _;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep};
use tracing::warn;

/// More than a jumbo frame.
const PADDING_BYTES: usize = 9_200;
/// With random packet loss, one check can fail by chance.
const FAILURES_MIN: usize = 3;
/// Pause after a round that found all links good.
const PAUSE: Duration = Duration::from_mins(1);

/// It never returns.
pub(crate) async fn check_links(executor: Arc<Executor>, asker: PeerAsker) -> String {
    let Executor { cluster, findings, .. } = &*executor;
    let mut due_at = Instant::now();
    loop {
        let newest_index = cluster.raft.metrics().borrow_watched().last_log_index;
        sleep(MEASURE_AGAIN).await;
        if Instant::now() < due_at && !is_stalled(&cluster.raft, newest_index) {
            continue;
        }

        let check = async |(id, node)| loses_large_packets(&asker, id, &node).await.then_some(id);
        let checks = join_all(cluster.other_voters().into_iter().map(check)).await;
        let found: Vec<u64> = checks.into_iter().flatten().collect();

        if found.is_empty() {
            due_at = Instant::now() + PAUSE;
        } else {
            due_at = Instant::now();
            findings.cluster_may_be_slow.notify_one();
            if is_stalled(&cluster.raft, newest_index) && pause_for_election(&cluster.raft, &asker.peers) {
                warn!(to = ?found, "large packets are lost, and nothing is committed: letting the others elect");
            }
        }
        *findings.loses_large_packets_to.lock() = found;
    }
}

/// Whether this node leads, and has still not committed the entry at `index`.
fn is_stalled(raft: &Raft, index: Option<u64>) -> bool {
    let metrics = raft.metrics();
    let metrics = metrics.borrow_watched();
    metrics.state == ServerState::Leader && metrics.last_applied.map(|entry| entry.index) < index
}

/// A node that answers nothing has another problem, which health reports itself.
async fn loses_large_packets(asker: &PeerAsker, node_id: u64, node: &GuardNode) -> bool {
    for _ in 0..FAILURES_MIN {
        if asker.loses_padded(node_id, node, PADDING_BYTES).await != Some(true) {
            return false;
        }
    }
    true
}
