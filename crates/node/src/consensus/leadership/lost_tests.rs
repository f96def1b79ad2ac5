//! The timers of elections are off here. So only the loss of a leader or a transfer can begin a new term.

use super::BEHIND_ENTRIES_MAX;
use super::lost::{Orphan, successor, until_silent};
use crate::RunningNode;
use crate::config::{NodeConfig, PeerOverride};
use crate::consensus::raft::PeerAsker;
use crate::placement::testing::{KEY, holder, intent, position};
use crate::test_nodes::{eventually, nodes_with};
use interlock_core::{Action, ClusterId, Command, Epoch};
use interlock_store::{Batch, GuardNode, LeaderId, LogId, Membership};
use interlock_testkit::NodeFiles;
use interlock_testkit::link::Link;
use openraft::async_runtime::WatchReceiver as _;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;

/// Nodes with one link for each direction between two of them.
struct Linked {
    nodes: BTreeMap<u64, RunningNode>,
    /// By the node that connects, and the node that listens.
    links: BTreeMap<(u64, u64), Link>,
    leader: u64,
    term: u64,
    _files: NodeFiles,
}

fn link_all(configs: &mut [NodeConfig]) -> BTreeMap<(u64, u64), Link> {
    let mut links = BTreeMap::new();
    for config in configs {
        for member in config.member.iter().filter(|member| member.id != config.node_id) {
            let link = Link::to(member.peer_address.parse().unwrap()).unwrap();
            let (instead_of, address) = (member.peer_address.clone(), link.address().to_string());
            config.peer_override.push(PeerOverride { id: member.id, instead_of, address });
            links.insert((config.node_id, member.id), link);
        }
    }
    links
}

/// The leader and the term, if all these nodes agree on them.
fn agreed(nodes: &BTreeMap<u64, RunningNode>) -> Option<(u64, u64)> {
    let seen = |node: &RunningNode| {
        let roles = node.roles.borrow();
        Some((roles.current_leader?, roles.vote.leader_id.term))
    };
    let first = seen(nodes.values().next()?)?;
    nodes.values().all(|node| seen(node) == Some(first)).then_some(first)
}

/// A founder knows no members while the first leader replaces its first entry. So wait for an entry of the term.
fn follows(node: &RunningNode, leader: u64, term: u64) -> bool {
    let applied = node.raft.metrics().borrow_watched().last_applied;
    let hears_leader =
        node.network.peers.local.node_id == leader || node.network.peers.streams.has_any(leader);
    hears_leader && applied.is_some_and(|entry| entry.leader_id.term == term)
}

impl Linked {
    async fn start(count: u64) -> Self {
        let mut links = BTreeMap::new();
        let (nodes, _files) = nodes_with(count, |configs| links = link_all(configs)).await;
        let nodes: BTreeMap<u64, RunningNode> = (1..).zip(nodes).collect();

        let (leader, term) = eventually("a leader that each follower hears", async || {
            let are_settled =
                |&(leader, term): &(u64, u64)| nodes.values().all(|it| follows(it, leader, term));
            let found = agreed(&nodes).filter(are_settled);
            nodes.values().for_each(|node| node.raft.runtime_config().elect(found.is_none()));
            found
        })
        .await;
        Self { nodes, links, leader, term, _files }
    }

    fn followers(&self) -> Vec<u64> {
        self.nodes.keys().copied().filter(|id| *id != self.leader).collect()
    }

    /// Only these links close their connections. Returns when each follower has noticed the change.
    async fn refuse_only(&self, refusing: &[(u64, u64)]) {
        self.links.values().for_each(Link::heal);
        refusing.iter().for_each(|ends| self.links[ends].refuse());

        for follower in self.followers() {
            let streams = &self.nodes[&follower].network.peers.streams;
            let should_hear = !refusing.contains(&(self.leader, follower));
            let has_noticed = async || (streams.has_any(self.leader) == should_hear).then_some(());
            eventually("streams that match the links", has_noticed).await;
        }
    }

    /// Does what each follower does automatically after a stream has ended, and waits for the result.
    async fn let_followers_decide(&self) {
        for node in self.followers().iter().map(|id| &self.nodes[id]) {
            let asker = PeerAsker { tls: node.health.tls.clone(), peers: node.network.peers.clone() };
            node.leadership.replace_if_lost(&asker, &node.network).await.unwrap();
        }
    }

    async fn terms(&self) -> BTreeSet<u64> {
        let mut terms = BTreeSet::new();
        for node in self.nodes.values() {
            terms.insert(node.raft.with_raft_state(|state| state.vote_ref().leader_id.term).await.unwrap());
        }
        terms
    }

    async fn stop(self) {
        futures::future::join_all(self.nodes.into_values().map(RunningNode::shutdown)).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_that_has_ended_is_replaced_without_a_timeout_in_one_election() {
    for count in [3, 5] {
        let mut cluster = Linked::start(count).await;
        cluster.nodes.remove(&cluster.leader).unwrap().shutdown().await;
        // The end of a process closes its connections. Here, the process goes on.
        let own_links = cluster.links.iter().filter(|((from, _), _)| *from == cluster.leader);
        own_links.for_each(|(_, link)| link.refuse());

        let replaced = async || agreed(&cluster.nodes).filter(|(leader, _)| *leader != cluster.leader);
        let (_, term) = eventually("another leader", replaced).await;
        assert_eq!(term, cluster.term + 1, "{count} nodes");
        cluster.stop().await;
    }
}

/// All cases run in one term. So each follower loses the leader several times, and must not remember that.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_stays_while_one_of_two_followers_hears_or_reaches_it() {
    let cluster = Linked::start(3).await;
    let both_ways = |follower| [(cluster.leader, follower), (follower, cluster.leader)];
    let all: Vec<(u64, u64)> = cluster.followers().into_iter().flat_map(both_ways).collect();

    for case in 0..0b1111_u8 {
        let is_refusing = |(bit, ends): (u8, &(u64, u64))| (case >> bit & 1 == 1).then_some(*ends);
        let refusing: Vec<(u64, u64)> = (0..).zip(&all).filter_map(is_refusing).collect();
        cluster.refuse_only(&[]).await;
        cluster.refuse_only(&refusing).await;
        cluster.let_followers_decide().await;
        assert_eq!(cluster.terms().await, BTreeSet::from([cluster.term]), "with {refusing:?}");
    }

    cluster.refuse_only(&all).await;
    let is_replaced = async || {
        cluster.let_followers_decide().await;
        cluster.terms().await.contains(&(cluster.term + 1)).then_some(())
    };
    eventually("an election", is_replaced).await;
    cluster.stop().await;
}

/// A link that is cut still accepts connections, like the kernel of a process that hangs.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_silent_leader_stays_while_its_machine_accepts_a_connection_of_one_follower() {
    let mut cluster = Linked::start(3).await;
    let (leader, followers) = (cluster.leader, cluster.followers());
    for follower in &followers {
        cluster.links[&(leader, *follower)].cut();
        cluster.links[&(*follower, leader)].cut();
    }
    let is_silent = |id| until_silent(&cluster.nodes[id].raft).is_zero();
    eventually("silence", async || followers.iter().all(is_silent).then_some(())).await;

    for follower in followers {
        cluster.let_followers_decide().await;
        assert_eq!(cluster.terms().await, BTreeSet::from([cluster.term]), "before link {follower} ends");
        cluster.links.remove(&(follower, leader));
    }

    let is_replaced = async || cluster.terms().await.contains(&(cluster.term + 1)).then_some(());
    eventually("an election", is_replaced).await;
    cluster.links.values().for_each(Link::heal);
    cluster.stop().await;
}

/// Bug: such a leader kept its role, although a follower that had been away could not catch up.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_whose_links_drop_large_packets_gives_way_and_is_named() {
    let cluster = Linked::start(3).await;
    let old = cluster.leader;
    let own_links = cluster.links.iter().filter(|((from, to), _)| [*from, *to].contains(&old));
    own_links.for_each(|(_, link)| link.limit_writes(4_000));

    let replaced = async || agreed(&cluster.nodes).filter(|(leader, _)| *leader != old);
    let (leader, _) = eventually("another leader", replaced).await;

    let expected = format!("large packets from guard node {old} to the other nodes are lost: check the MTU");
    let is_named = async || {
        let problems = cluster.nodes[&leader].health.findings.slow_parts.lock().problems(Instant::now());
        problems.iter().any(|problem| problem.text == expected).then_some(())
    };
    eventually("the links in the health", is_named).await;
    cluster.stop().await;
}

/// Bug: the transfer failed, because no follower could catch up. The heartbeats prevented an election.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_whose_large_entries_reach_no_follower_lets_the_others_elect() {
    let cluster = Linked::start(3).await;
    let old = cluster.leader;
    let own_links = cluster.links.iter().filter(|((from, to), _)| [*from, *to].contains(&old));
    own_links.for_each(|(_, link)| link.limit_writes(4_000));

    let action = Action::Approve { holder: holder("alpha", 1), epoch: Epoch(1), intent: intent(position(5)) };
    let command = Command { cluster: ClusterId([1; 16]), key: KEY, action };
    for _ in 0..=BEHIND_ENTRIES_MAX {
        let batch = Batch::new(vec![command.clone(); 64]).unwrap();
        cluster.nodes[&old].raft.client_write_ff(batch, None).await.unwrap();
    }
    cluster.nodes.values().for_each(|node| node.raft.runtime_config().elect(true));

    let replaced = async || agreed(&cluster.nodes).filter(|(leader, _)| *leader != old);
    eventually("another leader", replaced).await;
    cluster.stop().await;
}

#[test]
fn the_successor_has_the_newest_log_and_needs_each_majority() {
    let members = |configs: &[&[u64]]| {
        let nodes: BTreeMap<u64, GuardNode> = (1..=5).map(|id| (id, GuardNode::default())).collect();
        Membership::new(configs.iter().map(|ids| ids.iter().copied().collect()).collect(), nodes).unwrap()
    };
    let orphan = |node_id, term, index| Orphan {
        last_log: Some(LogId::new(LeaderId { term, node_id: 1 }, index)),
        node_id,
    };

    let three = members(&[&[1, 2, 3]]);
    assert_eq!(successor(&[orphan(2, 1, 7), orphan(3, 1, 7)], &three), Some(3));
    assert_eq!(successor(&[orphan(2, 1, 8), orphan(3, 1, 7)], &three), Some(2));
    assert_eq!(successor(&[orphan(2, 2, 5), orphan(3, 1, 7)], &three), Some(2));
    assert_eq!(successor(&[orphan(2, 1, 7)], &three), None);

    let joint = members(&[&[1, 2, 3], &[3, 4, 5]]);
    assert_eq!(successor(&[orphan(2, 1, 7), orphan(3, 1, 7)], &joint), None);
    assert_eq!(successor(&[orphan(2, 1, 7), orphan(3, 1, 7), orphan(4, 1, 7)], &joint), Some(4));
}
