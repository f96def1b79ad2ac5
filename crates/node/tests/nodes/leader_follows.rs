//! Leadership moves to the region with most lease holders, or to the node that an operator names.

use crate::support::actor::{Actor, Script};
use crate::support::caller::Caller;
use crate::support::signer::{add_key, add_key_of, add_key_request, approved, generic_key_request};
use crate::support::{Cluster, eventually, failovers};
use interlock_node::config::{Failover, LeaderFollows};
use interlock_proto::v1::membership_client::MembershipClient;
use interlock_proto::{Identity, Role, not_committed_of, v1};
use tonic::{Code, Status};

async fn term(cluster: &Cluster, index: usize) -> u64 {
    eventually("a node's term", async || {
        let status = cluster.operator(index).node_status(v1::NodeStatusRequest::default()).await.ok()?;
        Some(status.into_inner().term)
    })
    .await
}

pub(crate) async fn transfer(
    cluster: &Cluster,
    role: Role,
    to: Option<u64>,
) -> Result<v1::TransferLeaderResponse, Status> {
    eventually("a verdict on a transfer", async || {
        let leader = cluster.leader().await;
        let channel = cluster.channel(leader, &Identity::new("ops", role).unwrap());
        match MembershipClient::new(channel).transfer_leader(v1::TransferLeaderRequest { to }).await {
            Ok(response) => Some(Ok(response.into_inner())),
            Err(status) if not_committed_of(&status).is_some() => None,
            Err(status) => Some(Err(status)),
        }
    })
    .await
}

async fn in_regions(regions: [&str; 3], settings: Option<LeaderFollows>) -> Cluster {
    let mut cluster = Cluster::formatted();
    for (config, region) in cluster.configs.iter_mut().zip(regions) {
        config.region = Some(region.to_owned());
        config.leader_follows_lease = settings.is_some();
        config.leader_follows = settings.unwrap_or_default();
        config.failover = Failover {
            heartbeat_timeout_ms: 10_000,
            node_grace_ms: 10_000,
            stalled_ms: 0,
            ..Failover::default()
        };
    }
    for index in 0..3 {
        cluster.start(index).await;
    }
    cluster
}

/// Nodes 1 and 2 are in region a, and node 3 is in region b. Node 1 or 2 is the leader.
async fn two_regions(leader_follows_lease: bool) -> Cluster {
    let settings = LeaderFollows { stable_ms: 500, quiet_ms: 1_500 };
    let mut cluster = in_regions(["a", "a", "b"], leader_follows_lease.then_some(settings)).await;
    // A leader that an operator chose would not follow the leases.
    while cluster.leader().await == 2 {
        cluster.stop(2).await;
        // A leader that returns at once can go on leading.
        eventually("another leader", async || (cluster.leader().await != 2).then_some(())).await;
        cluster.start(2).await;
    }
    cluster
}

/// Signs for longer than a transfer of leadership takes. These tests measure time in heights of the chain.
async fn sign_for(seconds: u64, holder: &Actor, cluster: &Cluster, epoch: u64) {
    let started = std::time::Instant::now();
    let mut height = 2;
    while started.elapsed() < std::time::Duration::from_secs(seconds) {
        height += 1;
        approved(holder.approve(cluster, epoch, height).await);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_lead_moves_to_the_region_of_the_holder_once_and_stays() {
    let cluster = two_regions(true).await;
    assert_ne!(cluster.leader().await, 2);
    let key = add_key(&cluster).await;
    let alpha = Actor::start(&cluster, "alpha", Script { region: "b", ..Script::new(&key, 1) });
    let epoch = alpha.wait_for_lease().await;
    eventually("the lead to move to region b", async || (cluster.leader().await == 2).then_some(())).await;
    let moved_in = term(&cluster, 2).await;
    approved(alpha.approve(&cluster, epoch, 2).await);
    sign_for(5, &alpha, &cluster, epoch).await;
    assert_eq!((cluster.leader().await, term(&cluster, 2).await), (2, moved_in), "it stays");
    assert_eq!(alpha.lease(), Some(epoch), "the lease did not move with the lead");
    let status =
        cluster.operator(2).node_status(v1::NodeStatusRequest::default()).await.unwrap().into_inner();
    assert_eq!((status.region.as_str(), status.signers[0].region.as_str()), ("b", "b"));
}

/// Bug: after a start or an election, the leader stayed in the wrong region for a minute. Each vote took a second long
/// round trip.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn after_an_election_the_lead_moves_to_the_holder_without_the_waiting_times() {
    const REGIONS: [&str; 3] = ["a", "b", "c"];
    let never = LeaderFollows { stable_ms: 3_600_000, quiet_ms: 3_600_000 };
    let cluster = in_regions(REGIONS, Some(never)).await;
    let near = (cluster.leader().await + 1) % 3;
    let key = add_key(&cluster).await;
    let alpha = Actor::start(&cluster, "alpha", Script { region: REGIONS[near], ..Script::new(&key, 1) });
    alpha.wait_for_lease().await;
    eventually("the lead to move to the holder", async || (cluster.leader().await == near).then_some(()))
        .await;
}

/// The node in the holder's region has no session with the holder. If it were the leader, the holder would lose its
/// lease.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_lead_follows_to_no_node_that_hears_fewer_signers() {
    let cluster = two_regions(true).await;
    let leader = cluster.leader().await;
    let key = add_key(&cluster).await;
    let script = |incarnation| Script { region: "b", ..Script::new(&key, incarnation) };
    let cut_off = Actor::start_towards(&cluster, [0, 1], "alpha", script(1));
    let epoch = cut_off.wait_for_lease().await;
    let before = term(&cluster, leader).await;
    sign_for(4, &cut_off, &cluster, epoch).await;
    assert_eq!((cluster.leader().await, term(&cluster, leader).await), (leader, before));
    drop(cut_off);
    let _heard = Actor::start(&cluster, "alpha", script(2));
    eventually("the lead to move to region b", async || (cluster.leader().await == 2).then_some(())).await;
}

/// Bug: an operator moved the leadership before maintenance, and it returned after the quiet time.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_leader_that_an_operator_chose_stays() {
    let cluster = two_regions(true).await;
    let key = add_key(&cluster).await;
    let alpha = Actor::start(&cluster, "alpha", Script { region: "b", ..Script::new(&key, 1) });
    let epoch = alpha.wait_for_lease().await;
    eventually("the lead to move to region b", async || (cluster.leader().await == 2).then_some(())).await;

    transfer(&cluster, Role::Operator, Some(1)).await.unwrap();
    sign_for(4, &alpha, &cluster, epoch).await;
    assert_eq!(cluster.leader().await, 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_leader_that_an_operator_confirmed_stays() {
    let cluster = two_regions(true).await;
    let key = add_key(&cluster).await;
    let leader = cluster.leader().await;
    transfer(&cluster, Role::Operator, Some(leader as u64 + 1)).await.unwrap();

    let alpha = Actor::start(&cluster, "alpha", Script { region: "b", ..Script::new(&key, 1) });
    let epoch = alpha.wait_for_lease().await;
    sign_for(4, &alpha, &cluster, epoch).await;
    assert_eq!(cluster.leader().await, leader);
}

/// An agent calls only the leader, so the node in the holder's region has no session with it.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_agent_does_not_keep_the_lead_away_from_the_holders() {
    let cluster = two_regions(true).await;
    let identity = v1::AddKeyRequest {
        lease_ttl_ms: Some(60_000),
        public_key: vec![7; 32],
        signers: vec!["gamma".into()],
        ..generic_key_request()
    };
    let agent = Caller::new("gamma", &add_key_of(&cluster, identity).await);
    agent.renew(&cluster).await;

    // Two of the three leases are in region b.
    let second = v1::AddKeyRequest { name: "second".into(), public_key: vec![8; 32], ..add_key_request() };
    let keys = [add_key(&cluster).await, add_key_of(&cluster, second).await];
    let _holders = [("alpha", &keys[0]), ("beta", &keys[1])]
        .map(|(name, key)| Actor::start(&cluster, name, Script { region: "b", ..Script::new(key, 1) }));

    eventually("the lead to move to region b", async || {
        agent.renew(&cluster).await;
        (cluster.leader().await == 2).then_some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_operator_moves_the_lead_and_hears_why_not() {
    let mut cluster = failovers::patient().await;
    let leader = cluster.leader().await;
    let to = (leader + 1) % 3;
    let answer = transfer(&cluster, Role::Operator, Some(to as u64 + 1)).await.unwrap();
    assert_eq!((answer.leader, answer.already), (to as u64 + 1, false));
    assert_eq!(cluster.leader().await, to);
    let again = transfer(&cluster, Role::Operator, Some(to as u64 + 1)).await.unwrap();
    assert_eq!((again.leader, again.already), (to as u64 + 1, true));
    let elsewhere = transfer(&cluster, Role::Operator, None).await.unwrap();
    assert_ne!(elsewhere.leader, to as u64 + 1);
    let stranger = transfer(&cluster, Role::Operator, Some(9)).await.unwrap_err();
    assert_eq!(stranger.code(), Code::FailedPrecondition, "{stranger:?}");
    assert!(stranger.message().contains("node 9 is not a voter"), "{stranger:?}");
    let viewer = transfer(&cluster, Role::Viewer, Some(1)).await.unwrap_err();
    assert_eq!(viewer.code(), Code::PermissionDenied, "{viewer:?}");
    let leader = cluster.leader().await;
    let dead = (leader + 1) % 3;
    cluster.stop(dead).await;
    let unreachable = eventually("the leader to notice", async || {
        // Until then, the transfer begins, and any voter can win the election after it.
        let status = transfer(&cluster, Role::Operator, Some(dead as u64 + 1)).await.err()?;
        (status.code() != Code::Unknown).then_some(status)
    });
    let status = unreachable.await;
    assert!(status.message().contains("cannot lead now"), "{status:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn with_the_setting_off_the_lead_stays() {
    let cluster = two_regions(false).await;
    let leader = cluster.leader().await;
    let key = add_key(&cluster).await;
    let alpha = Actor::start(&cluster, "alpha", Script { region: "b", ..Script::new(&key, 1) });
    let epoch = alpha.wait_for_lease().await;
    let before = term(&cluster, leader).await;
    sign_for(5, &alpha, &cluster, epoch).await;
    assert_eq!((cluster.leader().await, term(&cluster, leader).await), (leader, before));
}
