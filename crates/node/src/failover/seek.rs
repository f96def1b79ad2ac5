//! If this leader has no session with any signer of a key, the key cannot sign. Then leadership moves to a node that
//! can reach more signers.
//!
//! Invariant: leadership moves only to a node with signers for more keys. So two nodes never pass it back and forth.

use crate::cluster::Cluster;
use crate::config::Failover;
use crate::failover::detector::View;
use crate::leadership::TransferError;
use crate::raft::PeerAsker;
use crate::sessions::{KEYS_AT_ONCE, Sessions};
use interlock_store::GuardNode;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tracing::warn;

/// Pause after no better node was found. Then the signers are probably dead.
const ASK_AGAIN: Duration = Duration::from_secs(10);
/// Longer pause after a transfer of leadership, or an attempt, because the whole cluster waits during a transfer.
const TRANSFER_AGAIN: Duration = Duration::from_secs(60);

/// For how many keys a node has a session with a process that could sign. The order compares `of_signers` first.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct HeardKeys {
    /// A signer has a session with every node that it reaches.
    pub(crate) of_signers: u64,
    /// An agent calls a follower only if it does not reach the leader. So a follower with fewer agents may be as good a
    /// leader.
    pub(crate) of_agents: u64,
}

/// Counts the keys that this node has signers for, and finds a node with signers for more keys.
pub(crate) struct Seeker {
    pub(crate) cluster: Arc<Cluster>,
    pub(crate) sessions: Arc<Sessions>,
    pub(crate) settings: Failover,
    pub(crate) asker: PeerAsker,
}

impl Seeker {
    /// For how many keys this node has a session with a reachable signer that could sign.
    pub(crate) async fn heard_keys(&self) -> HeardKeys {
        let (mut heard, mut after) = (HeardKeys::default(), None);
        loop {
            let now = Instant::now();
            let last = self.sessions.read(|sessions| {
                let settings = &self.settings;
                let view = View { sessions, settings, in_maintenance: Vec::new(), now, watching_since: now };
                self.cluster.state.read(|applied| {
                    let mut last = None;
                    for (key, record) in applied.state.keys_after(after).take(KEYS_AT_ONCE) {
                        let count = match record.policy.lease_ttl_ms {
                            None => &mut heard.of_signers,
                            Some(_) => &mut heard.of_agents,
                        };
                        *count += u64::from(view.any_can_sign(key, record));
                        last = Some(key);
                    }
                    last
                })
            });
            if last.is_none() {
                return heard;
            }
            after = last;
            tokio::task::yield_now().await;
        }
    }

    /// The same numbers for another node. `None`: it does not answer, or its release does not count them.
    pub(crate) async fn heard_keys_of(&self, node_id: u64, node: &GuardNode) -> Option<HeardKeys> {
        let answer = self.asker.region(node_id, node).await.ok()?;
        let of_agents = answer.heard_agent_keys;
        Some(HeardKeys { of_signers: answer.heard_keys?.saturating_sub(of_agents), of_agents })
    }

    /// Transfers leadership to the node with signers for the most keys, if that is another node. Returns only when a
    /// new search is useful.
    pub(super) async fn seek(&self) {
        let pause = Duration::from_millis(self.settings.heartbeat_timeout_ms);
        seek(pause, || self.find_better_node(), |to| self.cluster.leadership.transfer(Some(to))).await;
    }

    async fn find_better_node(&self) -> Option<u64> {
        let cluster = &self.cluster;
        let own = self.heard_keys().await;
        let mut others = Vec::new();
        let members = cluster.membership();
        for voter in cluster.leadership.candidates() {
            let Some(node) = members.get_node(&voter) else { continue };
            if let Some(heard) = self.heard_keys_of(voter, node).await {
                others.push((voter, heard));
            }
        }
        better_node(own, &others)
    }
}

/// The first node with the most keys, if they are more than `own`. `others` has node IDs with their numbers of keys.
fn better_node(own: HeardKeys, others: &[(u64, HeardKeys)]) -> Option<u64> {
    let (mut most, mut best_node) = (own, None);
    for &(node_id, heard) in others {
        if heard > most {
            (most, best_node) = (heard, Some(node_id));
        }
    }
    best_node
}

/// One search, its transfer, and the pause after them.
async fn seek<F, T>(pause: Duration, ask: impl Fn() -> F, transfer: impl FnOnce(u64) -> T)
where
    F: Future<Output = Option<u64>>,
    T: Future<Output = Result<u64, TransferError>>,
{
    let Some(to) = confirm(pause, ask).await else {
        return tokio::time::sleep(ASK_AGAIN).await;
    };
    warn!(to, "moving the leadership to a node that more signers can reach");
    let moved = transfer(to).await;
    if let Err(error) = &moved {
        warn!(to, %error, "leadership not moved");
    }
    tokio::time::sleep(pause_after(&moved)).await;
}

fn pause_after(moved: &Result<u64, TransferError>) -> Duration {
    let delayed_cluster = matches!(moved, Ok(_) | Err(TransferError::NotTaken { .. }));
    if delayed_cluster { TRANSFER_AGAIN } else { ASK_AGAIN }
}

/// Returns the second result of `ask`, if it finds a node twice. There is a pause before each call. After the first
/// pause, a dead signer is unreachable from every node. After the second one, a signer that has just started is
/// connected to distant nodes too, not only to the nearest one.
async fn confirm<F>(pause: Duration, ask: impl Fn() -> F) -> Option<u64>
where
    F: Future<Output = Option<u64>>,
{
    tokio::time::sleep(pause).await;
    ask().await?;
    tokio::time::sleep(pause).await;
    ask().await
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::Mutex;

    async fn found(answers: [Option<u64>; 2]) -> Option<u64> {
        let left = Mutex::new(answers.into_iter());
        confirm(Duration::from_millis(500), || std::future::ready(left.lock().unwrap().next().unwrap())).await
    }

    /// Bug: at each start of a cluster, leadership moved to the node that is nearest to the first signer.
    #[tokio::test(start_paused = true)]
    async fn a_signer_that_reaches_the_nearest_node_first_moves_no_lead() {
        assert_eq!(found([Some(1), None]).await, None);
        assert_eq!(found([None, Some(1)]).await, None);
        assert_eq!(found([Some(1), Some(2)]).await, Some(2));
    }

    #[test]
    fn leadership_moves_only_to_a_node_with_signers_for_more_keys() {
        let keys = |of_signers| HeardKeys { of_signers, of_agents: 0 };
        assert_eq!(better_node(keys(0), &[(2, keys(0)), (3, keys(0))]), None);
        assert_eq!(better_node(keys(5), &[(2, keys(5)), (3, keys(4))]), None);
        assert_eq!(better_node(keys(5), &[(2, keys(6)), (3, keys(8)), (4, keys(7))]), Some(3));

        let first = better_node(keys(5), &[(3, keys(6)), (2, keys(6))]);
        assert_eq!(first, Some(3), "the first candidate lacks fewer entries");
    }

    #[test]
    fn agents_count_only_between_nodes_that_hear_as_many_signers() {
        let heard = |of_signers, of_agents| HeardKeys { of_signers, of_agents };
        assert_eq!(better_node(heard(5, 3), &[(2, heard(6, 0))]), Some(2));
        assert_eq!(better_node(heard(5, 0), &[(2, heard(5, 1))]), Some(2));
        assert_eq!(better_node(heard(6, 0), &[(2, heard(5, 3))]), None);
    }

    /// Another node always seems better, and each transfer to it has this result.
    async fn transfers_in_ten_minutes(result: fn(u64) -> Result<u64, TransferError>) -> u32 {
        let start = tokio::time::Instant::now();
        let mut transfers = 0;
        while start.elapsed() < Duration::from_secs(600) {
            let transfer = |to| {
                transfers += 1;
                std::future::ready(result(to))
            };
            seek(Duration::from_millis(500), || std::future::ready(Some(2)), transfer).await;
        }
        transfers
    }

    #[tokio::test(start_paused = true)]
    async fn searches_delay_the_cluster_once_a_minute_at_most_and_retry_a_refusal_sooner() {
        assert_eq!(transfers_in_ten_minutes(Ok).await, 10);
        assert_eq!(
            transfers_in_ten_minutes(|to| Err(TransferError::NotTaken { to, waited_ms: 1 })).await,
            10
        );
        assert!(transfers_in_ten_minutes(|_| Err(TransferError::UnderWay)).await > 50);
    }
}
