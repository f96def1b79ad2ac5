//! Finds the links of this node that drop packets of full size, as after a wrong MTU.
//!
//! Heartbeats and single approvals still pass such a link, so no other measurement shows it. But a follower behind it
//! cannot catch up. Each check has its own connection, because a lost packet blocks all later ones.

use crate::consensus::raft::PeerAsker;
use crate::placement::Executor;
use futures::future::join_all;
use interlock_planner::times::MEASURE_AGAIN;
use interlock_store::GuardNode;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::sleep;

/// More than a jumbo frame.
const PADDING_BYTES: usize = 9_200;
/// With random packet loss, one check can fail by chance.
const FAILURES_MIN: usize = 3;
/// Pause after a round that found all links good.
const PAUSE: Duration = Duration::from_mins(1);

/// It never returns.
pub(crate) async fn check_links(executor: Arc<Executor>, asker: PeerAsker) -> String {
    let Executor { cluster, findings, .. } = &*executor;
    let mut pause = MEASURE_AGAIN;
    loop {
        sleep(pause).await;
        let check = async |(id, node)| loses_large_packets(&asker, id, &node).await.then_some(id);
        let checks = join_all(cluster.other_voters().into_iter().map(check)).await;
        let found: Vec<u64> = checks.into_iter().flatten().collect();

        if found.is_empty() {
            pause = PAUSE;
        } else {
            pause = MEASURE_AGAIN;
            findings.cluster_may_be_slow.notify_one();
        }
        *findings.loses_large_packets_to.lock() = found;
    }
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
