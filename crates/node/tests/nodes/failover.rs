//! What causes an automatic failover and what must not, with real nodes and sessions.

use crate::support::process::{Process, at};
use crate::support::signer::{Signer, add_key, add_key_request, approved, committed, prevote};
use crate::support::{Cluster, eventually};
use interlock_node::config::Failover;
use interlock_proto::v1;

/// Long timeouts, because on a busy machine a healthy process could seem dead.
fn settings() -> Failover {
    Failover { session_grace_ms: 300, heartbeat_timeout_ms: 5_000, ..Failover::default() }
}

async fn running(settings: &Failover) -> Cluster {
    let mut cluster = Cluster::formatted();
    for config in &mut cluster.configs {
        config.failover = settings.clone();
    }
    for index in 0..3 {
        cluster.start(index).await;
    }
    cluster
}

async fn add_keys(cluster: &Cluster, count: u8, signers: &[&str]) -> Vec<Vec<u8>> {
    let mut keys = Vec::new();
    for number in 0..count {
        let request = v1::AddKeyRequest {
            name: format!("val-{number}"),
            public_key: vec![number; 32],
            signers: signers.iter().map(|signer| (*signer).to_owned()).collect(),
            ..add_key_request()
        };
        let response = committed(async || {
            let leader = cluster.leader().await;
            cluster.operator(leader).add_key(request.clone()).await
        })
        .await;
        keys.push(response.key_id);
    }
    keys
}

/// Number of automatic failovers for this cause, on all nodes together.
fn moves(cluster: &Cluster, cause: &str) -> u64 {
    let nodes = cluster.nodes.iter().flatten();
    nodes.filter_map(|node| node.failovers().get(cause).copied()).sum()
}

async fn key(cluster: &Cluster, key: &[u8]) -> v1::Key {
    committed(async || {
        let selector = Some(v1::get_key_request::Selector::KeyId(key.to_vec()));
        let leader = cluster.leader().await;
        cluster.operator(leader).show_key(v1::GetKeyRequest { selector }).await
    })
    .await
    .key
    .unwrap()
}

async fn shut_down(mut cluster: Cluster) {
    for index in 0..3 {
        if cluster.nodes[index].is_some() {
            cluster.stop(index).await;
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_holder_that_stalls_is_replaced_by_the_standby_whose_node_asks() {
    let cluster = running(&settings()).await;
    let keys = vec![add_key(&cluster).await];
    let alpha = Process::start(&cluster, "alpha", 1, &keys, 5);
    alpha.wait_for_leases(&keys).await;
    let beta = Process::start(&cluster, "beta", 2, &keys, 5);
    let asks = Signer { name: "alpha", incarnation: vec![1; 16], key: keys[0].clone(), sessions: Vec::new() };
    approved(asks.approve(&cluster, alpha.lease(&keys[0]).epoch, &prevote(5, 1, 100)).await);
    alpha.say(|health| health.signed = Some(at(5, v1::Step::Prevote)));
    beta.heard().await;
    assert!(alpha.holds(&keys[0]), "nobody asks for more");
    let prevote = Some(at(6, v1::Step::Prevote));
    beta.say(|health| (health.asked, health.waiting) = (prevote, prevote));
    beta.heard().await;
    beta.say(|health| health.waiting = None);
    beta.wait_for_leases(&keys).await;
    eventually("the count", async || (moves(&cluster, "holder stalled") > 0).then_some(())).await;
    shut_down(cluster).await;
}

/// Two of three signers lose only the leader. So the leader is disconnected, not the signers.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_whose_sessions_drop_together_gives_way_and_replaces_nobody() {
    let settings = Failover { suspicion_ms: 400, ..settings() };
    let cluster = running(&settings).await;
    let keys = add_keys(&cluster, 1, &["alpha", "beta", "gamma"]).await;
    let alpha = Process::start(&cluster, "alpha", 1, &keys, 5);
    alpha.wait_for_leases(&keys).await;
    let beta = Process::start(&cluster, "beta", 2, &keys, 5);
    let gamma = Process::start(&cluster, "gamma", 3, &keys, 5);
    // Each process waits for ten heartbeats, which is half a second. After that, no leader counts as newly elected.
    let leader = eventually("a leader that stays", async || {
        let leader = cluster.leader().await;
        beta.heard().await;
        gamma.heard().await;
        (cluster.leader().await == leader).then_some(leader)
    })
    .await;
    let before = alpha.lease(&keys[0]);
    alpha.cut(leader);
    beta.cut(leader);
    eventually("another leader", async || (cluster.leader().await != leader).then_some(())).await;
    gamma.heard().await;
    gamma.heard().await;
    let after = key(&cluster, &keys[0]).await.lease.unwrap();
    assert_eq!(after, before, "the holder is well, as all other nodes see");
    assert_eq!(moves(&cluster, "session closed"), 0);
    shut_down(cluster).await;
}

/// Bug: a single lost session does not show whether the leader is disconnected. So the node remained the leader, and
/// only raised an alarm that no standby was ready.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_key_whose_only_signer_reaches_all_but_the_leader_goes_on_under_another() {
    let cluster = running(&Failover { heartbeat_timeout_ms: 1_000, ..settings() }).await;
    let keys = add_keys(&cluster, 1, &["alpha"]).await;
    let alpha = Process::start(&cluster, "alpha", 1, &keys, 5);
    alpha.wait_for_leases(&keys).await;
    let (leader, before) = (cluster.leader().await, alpha.lease(&keys[0]));
    alpha.cut(leader);
    eventually("a leader that hears it", async || (cluster.leader().await != leader).then_some(())).await;
    assert_eq!(key(&cluster, &keys[0]).await.lease, Some(before), "it holds its lease all the time");
    let alarms = || cluster.nodes.iter().flatten().flat_map(|node| node.alarms()).collect::<Vec<_>>();
    eventually("the end of the alarm", async || alarms().is_empty().then_some(())).await;
    shut_down(cluster).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_key_whose_signer_outran_its_approvals_is_frozen() {
    let cluster = running(&settings()).await;
    let keys = vec![add_key(&cluster).await];
    let gamma = Process::start(&cluster, "gamma", 3, &keys, 5);
    gamma.say(|health| health.signed = Some(at(70, v1::Step::Precommit)));
    let alpha = Process::start(&cluster, "alpha", 1, &keys, 5);
    alpha.wait_for_leases(&keys).await;
    gamma.heard().await;
    assert_eq!(key(&cluster, &keys[0]).await.state, "active", "gamma is not registered for the key");
    alpha.say(|health| health.signed = Some(at(50, v1::Step::Precommit)));
    let frozen = eventually("a freeze", async || {
        let key = key(&cluster, &keys[0]).await;
        (key.state == "frozen").then_some(key)
    })
    .await;
    let reason = &frozen.state_reason;
    assert!(
        reason.contains("alpha") && reason.contains("height 50") && reason.contains("height 0"),
        "{reason}"
    );
    let alarms = || cluster.nodes.iter().flatten().flat_map(|node| node.alarms()).collect::<Vec<_>>();
    eventually("an alarm", async || alarms().iter().any(|alarm| alarm.contains("height 50")).then_some(()))
        .await;
    shut_down(cluster).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_leases_of_a_dead_signer_move_in_one_entry_and_an_alarm_says_when_nobody_is_left() {
    let cluster = running(&settings()).await;
    let keys = add_keys(&cluster, 40, &["alpha", "beta"]).await;
    let alpha = Process::start(&cluster, "alpha", 1, &keys, 5);
    alpha.wait_for_leases(&keys).await;
    let beta = Process::start(&cluster, "beta", 2, &keys, 5);
    beta.heard().await;
    drop(alpha);
    beta.wait_for_leases(&keys).await;
    let request = v1::AuditTailRequest { count: 40, key_id: None };
    let leader = cluster.leader().await;
    let records = cluster.operator(leader).audit_tail(request).await.unwrap().into_inner().records;
    let entries: std::collections::BTreeSet<u64> = records.iter().map(|record| record.log_index).collect();
    assert!(records.iter().all(|record| record.holder.starts_with("beta")), "{records:?}");
    assert_eq!((records.len(), entries.len()), (40, 1), "one entry for all");
    drop(beta);
    let alarms = || cluster.nodes.iter().flatten().flat_map(|node| node.alarms()).collect::<Vec<_>>();
    eventually("an alarm for each key", async || (alarms().len() == 40).then_some(())).await;
    assert!(alarms()[0].contains("session closed, and no standby is ready"), "{:?}", alarms());
    let _returned = Process::start(&cluster, "alpha", 9, &keys, 5);
    eventually("the end of the alarms", async || alarms().is_empty().then_some(())).await;
    shut_down(cluster).await;
}
