//! Identity leases on real nodes. No other process gets the lease before it has expired, under any leader and whatever
//! the failure detector finds. It moves earlier only if the holder returns it or an operator confirms a fence.

use crate::leader_follows::transfer;
use crate::support::caller::Caller;
use crate::support::signer::{add_key_request, committed};
use crate::support::{Cluster, eventually};
use interlock_core::generic::{GenericClaim, GenericIntent};
use interlock_core::{Claim, Digest, Intent};
use interlock_proto::v1::failover_response::Outcome as Moved;
use interlock_proto::{Role, claim_to_wire, intent_to_wire, v1};
use std::time::Duration;

/// Duration of a lease. The failure detector finds an unreachable holder long before it ends.
const TTL: Duration = Duration::from_secs(8);
const SILENT_MS: u64 = 2_000;

async fn add_key(cluster: &Cluster) -> Result<Vec<u8>, u32> {
    let request = v1::AddKeyRequest {
        protocol: "generic".into(),
        claim: Some(claim_to_wire(&Claim::Generic(GenericClaim::default()))),
        lease_ttl_ms: u32::try_from(TTL.as_millis()).ok(),
        ..add_key_request()
    };
    let answer = committed(async || {
        let leader = cluster.leader().await;
        cluster.operator(leader).add_key(request.clone()).await
    });
    let answer = answer.await;
    match answer.outcome.unwrap() {
        v1::change_response::Outcome::Done(_) => Ok(answer.key_id),
        v1::change_response::Outcome::Denied(denied) => Err(denied.rule),
    }
}

/// Starts three nodes with the key and two processes. Alpha has the lease with epoch 1.
async fn running() -> (Cluster, Caller, Caller) {
    let mut cluster = Cluster::formatted();
    for config in &mut cluster.configs {
        config.failover.heartbeat_timeout_ms = SILENT_MS;
    }
    for index in 0..3 {
        cluster.start(index).await;
    }
    let key = add_key(&cluster).await.unwrap();
    let (alpha, beta) = (Caller::new("alpha", &key), Caller::new("beta", &key));
    assert_eq!(alpha.acquire(&cluster, 0).await, 1);
    (cluster, alpha, beta)
}

async fn failover(cluster: &Cluster, to: &Caller, force: bool, fenced: Option<&str>) -> Moved {
    let request = v1::FailoverRequest {
        name: "val".into(),
        to: Some(to.name.into()),
        force,
        reason: "test".into(),
        expected_epoch: fenced.map(|_| 1),
        fencing_attestation: fenced.map(str::to_owned),
    };
    let answer = committed(async || {
        to.renew(cluster).await;
        cluster.operator(cluster.leader().await).failover(request.clone()).await
    });
    answer.await.outcome.unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_silent_holder_is_replaced_when_its_lease_has_run_out_and_not_before() {
    let (mut cluster, alpha, beta) = running().await;
    let (sent, answer) = alpha.renew(&cluster).await;
    assert_eq!(answer.runs_for_ms, Some(8_000));
    let moved = beta.until_it_holds(&cluster).await;
    assert!(moved - sent >= TTL, "beta has the lease after {:?}", moved - sent);
    assert_eq!(alpha.renew(&cluster).await.1.runs_for_ms, None, "the old holder is told nothing of the kind");

    // A new leader does not know earlier renewals, so it waits for a whole lease duration.
    let (sent, answer) = beta.renew(&cluster).await;
    assert_eq!(answer.runs_for_ms, Some(8_000));
    let leader = cluster.leader().await;
    cluster.stop(leader).await;
    let moved = alpha.until_it_holds(&cluster).await;
    assert!(moved - sent >= TTL, "alpha has the lease after {:?}", moved - sent);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_a_release_or_an_attestation_moves_it_at_once() {
    let (cluster, alpha, beta) = running().await;
    let (_, answer) = alpha.renew(&cluster).await;
    assert_eq!(answer.runs_for_ms, Some(8_000));
    assert_eq!(beta.renew(&cluster).await.1.runs_for_ms, None, "a standby does not run");
    for force in [false, true] {
        alpha.renew(&cluster).await;
        let Moved::NotRunOut(refused) = failover(&cluster, &beta, force, None).await else {
            panic!("force {force}: moved under a running holder");
        };
        assert_eq!(refused.holder.unwrap().signer, "alpha");
        assert!((1..=10_001).contains(&refused.left_ms), "{} ms", refused.left_ms);
    }
    let how = "power off at the PDU";
    let of_whom = v1::FailoverRequest {
        name: "val".into(),
        reason: "test".into(),
        fencing_attestation: Some(how.into()),
        ..Default::default()
    };
    eventually("a refusal of an attestation about nobody", async || {
        let answer = cluster.operator(cluster.leader().await).failover(of_whom.clone()).await;
        answer.unwrap_err().message().contains("needs the lease epoch of the fenced holder").then_some(())
    })
    .await;
    let Moved::Lease(lease) = failover(&cluster, &beta, false, Some(how)).await else { panic!("not moved") };
    assert_eq!((lease.holder.unwrap().signer.as_str(), lease.epoch), ("beta", 2));
    let leader = cluster.leader().await;
    let tail = v1::AuditTailRequest { count: 20, key_id: Some(beta.key.clone()) };
    let records = cluster.operator(leader).audit_tail(tail).await.unwrap().into_inner().records;
    assert!(records.iter().any(|record| record.summary.contains(how)), "{records:?}");

    assert_eq!(beta.renew(&cluster).await.1.runs_for_ms, Some(8_000));
    beta.release(&cluster, 2).await;
    assert_eq!(alpha.acquire(&cluster, 2).await, 3, "nobody holds it: nothing has to run out");

    let payload = Digest([1; 32]);
    let intent = Intent::Generic(GenericIntent { position: [1, 0, 0], payload });
    let request = v1::ApproveRequest {
        cluster_id: cluster.id.0.to_vec(),
        key_id: alpha.key.clone(),
        incarnation: vec![b'a'; 16],
        epoch: 3,
        intent: Some(intent_to_wire(&intent)),
    };
    let answer = committed(async || {
        let leader = cluster.leader().await;
        cluster.signer(leader, "alpha").approve(request.clone()).await
    });
    let Some(v1::approve_response::Outcome::Denied(denied)) = answer.await.outcome else {
        panic!("a key with an identity lease approved a payload");
    };
    assert_eq!(denied.rule, 17);
}

/// Bug: only the leader stored renewals of callers without a session. So a node that the holder could not reach
/// remained the leader.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_lead_goes_to_the_node_that_the_holder_of_an_identity_lease_reaches() {
    let (cluster, alpha, _) = running().await;
    let reached = (cluster.leader().await + 1) % 3;
    assert!(!alpha.renew_at(&cluster, reached).await, "a follower confirms nothing");
    eventually("the lead where the holder is heard", async || {
        alpha.renew_at(&cluster, reached).await.then_some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_transfer_avoids_a_node_that_the_holder_does_not_reach() {
    avoids_unreachable_nodes(async |cluster, _| {
        transfer(cluster, Role::Operator, None).await.ok().map(|moved| moved.leader)
    })
    .await;
}

/// Bug: a leader that stopped chose its successor without the reports of the agents.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_stopping_leader_avoids_a_node_that_the_holder_does_not_reach() {
    avoids_unreachable_nodes(async |cluster, leader| {
        cluster.nodes[leader].as_ref()?.pass_leadership_on().await;
        Some(cluster.leader().await).filter(|new| *new != leader).map(|new| new as u64 + 1)
    })
    .await;
}

/// `move_from` gets the index of the leader, and returns the ID of the new one.
async fn avoids_unreachable_nodes(move_from: impl AsyncFn(&Cluster, usize) -> Option<u64>) {
    let (cluster, alpha, _) = running().await;
    // On a busy machine, the better voter is not always ready. Chance does not give so many right moves in a row.
    let mut right_moves = 0;
    for turn in 0..60 {
        let leader = cluster.leader().await;
        let unreachable = (leader as u64 + 1 + turn % 2) % 3 + 1;
        let renewal = v1::RenewRequest { unreachable_node_ids: vec![unreachable], ..alpha.renewal(&cluster) };
        committed(async || cluster.signer(cluster.leader().await, alpha.name).renew(renewal.clone()).await)
            .await;

        match move_from(&cluster, leader).await {
            Some(new) if new != unreachable => right_moves += 1,
            _ => right_moves = 0,
        }
        if right_moves == 8 {
            return;
        }
    }
    panic!("the leadership moves to nodes that the holder does not reach");
}
