//! Wrong addresses and broken links between guard nodes do not end the quorum.

use crate::support::members::{change, client, members, new_member, replace, step, until_stage, voters};
use crate::support::signer::add_generic_key;
use crate::support::{Cluster, DEADLINE, eventually, free_address};
use interlock_node::config::PeerOverride;
use interlock_proto::v1::change_members_request::Goal;
use interlock_proto::{Identity, MembersRefusal, Role, v1};
use interlock_testkit::link::Link;
use std::net::SocketAddr;

fn moved(index: usize, peers: SocketAddr, clients: SocketAddr) -> Goal {
    Goal::SetAddress(v1::NewMember {
        node_id: index as u64 + 1,
        peer_address: peers.to_string(),
        client_address: clients.to_string(),
    })
}

/// After its next start, node `from` connects to `address` instead of the peer address of node `to`.
fn redirect(cluster: &mut Cluster, from: usize, to: usize, address: SocketAddr) {
    let v1::NewMember { node_id: id, peer_address: instead_of, .. } = new_member(cluster, to);
    cluster.configs[from].peer_override.push(PeerOverride { id, instead_of, address: address.to_string() });
}

pub(crate) async fn listed(cluster: &Cluster, index: usize) -> Option<Vec<v1::Member>> {
    let answer = client(cluster, index, Role::Viewer).members(v1::MembersRequest { local: false }).await;
    Some(answer.ok()?.into_inner().members)
}

/// The change never succeeds. On a busy machine, a probe may time out before it fails for this reason.
async fn assert_refused(cluster: &Cluster, goal: &Goal, reason: &str) {
    eventually(reason, async || {
        let refused = change(cluster, goal).await.unwrap_err();
        let is_address = MembersRefusal::of(&refused) == Some(MembersRefusal::Address);
        (is_address && refused.message().contains(reason)).then_some(())
    })
    .await;
}

/// Bug: two mistyped addresses were committed, and the correction needed the quorum that they had ended.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_address_counts_only_after_this_node_of_this_cluster_has_answered_there() {
    let cluster = Cluster::running().await;
    let mut stranger = Cluster::formatted();
    stranger.configs[1].tls = cluster.authority.issue(&Identity::node(2));
    stranger.start(1).await;
    let (own, foreign) = (&cluster.configs[1].listen, &stranger.configs[1].listen);
    let neighbor = Link::to(cluster.configs[2].listen.peers).unwrap();
    let peer_port = Link::to(own.peers).unwrap();
    for (peers, clients, reason) in [
        (free_address(), own.clients, "at the peer address"),
        (own.peers, free_address(), "at the client address"),
        (neighbor.address(), own.clients, "certificate"),
        (own.clients, own.peers, "another port"),
        (own.peers, peer_port.address(), "another port"),
        (foreign.peers, own.clients, "belongs to cluster"),
        (own.peers, foreign.clients, "another cluster"),
    ] {
        assert_refused(&cluster, &moved(1, peers, clients), reason).await;
    }
    let unchanged = step(&cluster, &moved(1, own.peers, own.clients)).await;
    assert_eq!(unchanged.unwrap(), v1::ChangeStage::Done);
}

/// Bug: the node became a voter, and was not admitted after its next restart.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_that_cannot_connect_to_the_others_does_not_become_a_voter() {
    let mut cluster = Cluster::running().await;
    let joiner = cluster.format_joiner();
    (0..3).for_each(|to| redirect(&mut cluster, joiner, to, free_address()));
    let goal = replace(&cluster, 2, joiner);
    until_stage(&cluster, &goal, &[]).await.unwrap();
    cluster.start(joiner).await;
    assert_refused(&cluster, &goal, "node 4 reaches no majority: it cannot connect to voters 1, 2, 3").await;
    assert_eq!(members(&cluster).await[..3], voters(&[1, 2, 3]));
    assert_eq!(members(&cluster).await[3], (4, v1::MemberRole::Learner));
}

/// Bug: the heartbeats stayed on the old connection, so a node at a dead address was shown as answering.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn heartbeats_and_entries_follow_a_new_address() {
    let cluster = Cluster::running().await;
    add_generic_key(&cluster).await;
    let leader = cluster.leader().await;
    let follower = (leader + 1) % 3;
    let listen = &cluster.configs[follower].listen;
    let link = Link::to(listen.peers).unwrap();
    let goal = moved(follower, link.address(), listen.clients);
    eventually("a new address", async || change(&cluster, &goal).await.ok()).await;
    link.cut();
    eventually("a follower that gets neither heartbeats nor entries", async || {
        let leader = cluster.leader_of(&[leader, (leader + 2) % 3]).await;
        let silent_ms = listed(&cluster, leader).await?[follower].silent_ms;
        silent_ms.is_none_or(|silent_ms| silent_ms > 1000).then_some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn wrong_addresses_of_all_nodes_are_corrected_without_a_restore() {
    let mut cluster = Cluster::running().await;
    add_generic_key(&cluster).await;
    let right = [(); 3].map(|()| free_address());
    for index in 0..3 {
        cluster.stop(index).await;
        (0..3).for_each(|to| redirect(&mut cluster, index, to, right[to]));
    }
    for (index, address) in right.into_iter().enumerate() {
        cluster.configs[index].listen.peers = address;
        cluster.start(index).await;
    }
    for (index, address) in right.into_iter().enumerate() {
        let goal = moved(index, address, cluster.configs[index].listen.clients);
        eventually("a corrected address", async || change(&cluster, &goal).await.ok()).await;
    }
    for index in 0..3 {
        cluster.stop(index).await;
    }
    for index in 0..3 {
        cluster.configs[index].peer_override.clear();
        cluster.start(index).await;
    }
    assert_eq!(members(&cluster).await, voters(&[1, 2, 3]));
}

/// Bug: the old leader's messages kept its last follower from voting, and the two other nodes needed that vote.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_without_a_quorum_lets_a_connected_majority_elect() {
    let mut cluster = Cluster::formatted_with(5);
    let links = [(0, 2), (2, 0), (0, 3), (3, 0)].map(|(from, to)| {
        let link = Link::to(cluster.configs[to].listen.peers).unwrap();
        redirect(&mut cluster, from, to, link.address());
        link
    });
    // Otherwise it would find itself slow, and pass the leadership on.
    cluster.configs[0].failover.slow = false;
    // The fifth node never runs.
    for index in 0..4 {
        cluster.start(index).await;
    }
    eventually("the leadership of node 1", async || {
        let mut leader = client(&cluster, cluster.leader().await, Role::Operator);
        let moved = leader.transfer_leader(v1::TransferLeaderRequest { to: Some(1) }).await.ok()?;
        listed(&cluster, 0).await.filter(|_| moved.get_ref().already)
    })
    .await;
    links.iter().for_each(Link::cut);
    // Each read makes the old leader ask its follower for a confirmation.
    let reads = async {
        loop {
            tokio::time::timeout(std::time::Duration::from_millis(100), listed(&cluster, 0)).await.ok();
        }
    };
    let elected = eventually("a new leader", async || {
        let leader = cluster.leader_of(&[2, 3]).await;
        listed(&cluster, Some(leader).filter(|leader| *leader != 0)?).await
    });
    tokio::select! {
        () = reads => {}
        elected = tokio::time::timeout(DEADLINE, elected) => drop(elected.expect("a new leader in time")),
    }
}
