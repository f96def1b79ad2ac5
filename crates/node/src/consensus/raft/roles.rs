//! Tells tasks when the leader, the term or the members change.
//!
//! The server metrics of openraft also have the time of the leader's last message. So on a follower, each heartbeat and
//! each approval would wake every task that waits for them. Only the task of this file does.

use interlock_store::{Raft, TypeConfig};
use openraft::async_runtime::WatchReceiver as _;
use openraft::metrics::RaftServerMetrics;
use tokio::sync::watch;

/// The server metrics, in which `last_leader_contact` is always `None`. The channel closes when openraft stops.
pub(crate) type Roles = watch::Receiver<RaftServerMetrics<TypeConfig>>;

/// Call this once for a node, and clone the result.
pub(crate) fn watch_roles(raft: &Raft) -> Roles {
    #[expect(clippy::disallowed_methods, reason = "this is the one task that waits for them")]
    let mut metrics = raft.server_metrics();
    let (sender, roles) = watch::channel(without_contact(&metrics.borrow_watched()));

    tokio::spawn(async move {
        while metrics.changed().await.is_ok() {
            let newest = without_contact(&metrics.borrow_watched());
            if *sender.borrow() != newest {
                sender.send_replace(newest);
            }
        }
    });
    roles
}

fn without_contact(metrics: &RaftServerMetrics<TypeConfig>) -> RaftServerMetrics<TypeConfig> {
    RaftServerMetrics { last_leader_contact: None, ..metrics.clone() }
}

#[cfg(test)]
mod tests {
    use crate::test_nodes::{eventually, nodes};
    use openraft::async_runtime::WatchReceiver as _;

    const HEARTBEATS: usize = 5;

    #[tokio::test]
    async fn heartbeats_wake_no_task_but_a_new_leader_and_the_end_of_raft_do() {
        let (mut nodes, _dir) = nodes(3).await;
        // On a busy machine, an election can come between the heartbeats.
        let (follower, leader) = eventually("heartbeats that change nothing", async || {
            let leader = nodes[0].roles.borrow().current_leader?;
            let follower = leader as usize % 3;
            let mut roles = nodes[follower].roles.clone();
            roles.mark_unchanged();

            let contact = || nodes[follower].raft.metrics().borrow_watched().last_leader_contact;
            for _ in 0..HEARTBEATS {
                let before = contact();
                let has_news = async || (contact() != before || roles.has_changed().unwrap()).then_some(());
                eventually("a heartbeat or an election", has_news).await;
            }
            (!roles.has_changed().unwrap()).then_some((roles, leader))
        })
        .await;

        nodes.remove(leader as usize - 1).shutdown().await;
        let new_leader = async || follower.borrow().current_leader.filter(|new| *new != leader);
        eventually("another leader", new_leader).await;
        assert!(follower.has_changed().unwrap());

        for node in nodes {
            node.shutdown().await;
        }
        eventually("the end of the channel", async || follower.has_changed().err()).await;
    }
}
