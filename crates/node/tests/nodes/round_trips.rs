//! Number of messages between nodes for each approval, counted by the senders.

use crate::support::signer::{Signer, add_key, prevote};
use crate::support::{Cluster, eventually, free_address};
use interlock_proto::intent_to_wire;
use interlock_proto::v1;
use interlock_proto::v1::approve_response::Outcome;
use interlock_testkit::http;
use std::collections::BTreeMap;

const APPROVALS: u64 = 40;

/// The metrics of a node, by series.
pub(crate) async fn page(cluster: &Cluster, index: usize) -> BTreeMap<String, f64> {
    let (_, answer) = http::ask(cluster.configs[index].listen.http.unwrap(), "GET /metrics", "").await;
    let lines = answer.lines().filter(|line| line.starts_with("interlock_"));
    let samples = lines.filter_map(|line| line.rsplit_once(' '));
    samples.map(|(series, value)| (series.to_owned(), value.parse().unwrap())).collect()
}

pub(crate) fn messages(page: &BTreeMap<String, f64>, peer: usize, carries: &str) -> f64 {
    page[&format!("interlock_append_requests_total{{peer=\"{peer}\",carries=\"{carries}\"}}")]
}

/// Requests approvals one after the other from one node. Returns false if that node is no longer the leader.
async fn approve_all(cluster: &Cluster, alpha: &Signer, leader: usize, epoch: u64, from: u64) -> bool {
    let mut guard = cluster.signer(leader, alpha.name);
    for height in from..from + APPROVALS {
        let request = v1::ApproveRequest {
            cluster_id: cluster.id.0.to_vec(),
            key_id: alpha.key.clone(),
            incarnation: alpha.incarnation.clone(),
            epoch,
            intent: Some(intent_to_wire(&prevote(height, 1, 100))),
        };
        let Ok(answer) = guard.approve(request).await else { return false };
        assert!(matches!(answer.into_inner().outcome, Some(Outcome::Approved(_))), "height {height}");
    }
    true
}

/// An approval takes exactly one round trip to a majority, and each entry is sent once to each follower. No request
/// waits for messages without entries (announced commits and heartbeats). Their number also depends on time, so it is
/// not compared.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_approval_costs_one_message_with_entries_to_each_follower() {
    let mut cluster = Cluster::formatted();
    for config in &mut cluster.configs {
        config.listen.http = Some(free_address());
        config.failover.heartbeat_timeout_ms = 60_000;
        config.failover.session_grace_ms = 60_000;
        config.timing.election_timeout_min_ms = 3_000;
        config.timing.election_timeout_max_ms = 6_000;
    }
    for index in 0..3 {
        cluster.start(index).await;
    }
    let key = add_key(&cluster).await;
    let mut alpha = Signer::connect(&cluster, "alpha", 1, &key).await;
    let epoch = alpha.wait_for_lease(1).await;
    let mut next = 5;
    let (leader, before, after) = eventually("forty approvals by one leader", async || {
        let leader = cluster.leader().await;
        let before = page(&cluster, leader).await;
        let from = next;
        next += APPROVALS;
        let led = approve_all(&cluster, &alpha, leader, epoch, from).await;
        let after = page(&cluster, leader).await;
        let same = before["interlock_term"] == after["interlock_term"];
        // Only the approvals may have written entries. Otherwise the counters show nothing about them.
        let only = after["interlock_log_last_index"] - before["interlock_log_last_index"] == APPROVALS as f64;
        (led && same && only).then_some((leader, before, after))
    })
    .await;
    let grown =
        |peer: usize, carries: &str| messages(&after, peer, carries) - messages(&before, peer, carries);
    let followers: Vec<usize> = (1..=3).filter(|id| *id != leader + 1).collect();
    let mut with_entries = 0.0;
    for peer in followers {
        let entries = grown(peer, "entries");
        assert!(entries <= APPROVALS as f64, "node {peer} was sent {entries} messages with entries");
        with_entries += entries;
    }
    assert!(
        with_entries >= APPROVALS as f64,
        "{with_entries} messages cannot have carried them to a majority"
    );
}
