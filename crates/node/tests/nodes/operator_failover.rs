//! Failovers by operators: planned, forced, repeated, and two at the same time.

use crate::support::actor::{Actor, Script};
use crate::support::signer::{add_key, add_key_request, approved, committed};
use crate::support::{Cluster, eventually, failovers};
use interlock_proto::v1::failover_response::Outcome;
use interlock_proto::v1::get_key_request::Selector;
use interlock_proto::v1::{DrainOutcome, guard_client::GuardClient};
use interlock_proto::{Identity, Role, not_committed_of, v1};
use tonic::{Code, Status};

fn request(to: Option<&str>, force: bool) -> v1::FailoverRequest {
    v1::FailoverRequest {
        name: "val".into(),
        to: to.map(str::to_owned),
        force,
        reason: "drill".into(),
        expected_epoch: None,
        fencing_attestation: None,
    }
}

/// Repeats the request until it may have been committed. Returns the result or the refusal.
async fn failover(cluster: &Cluster, request: v1::FailoverRequest) -> Result<v1::FailoverResponse, Status> {
    eventually("a verdict on a failover", async || {
        let leader = cluster.leader().await;
        match cluster.operator(leader).failover(request.clone()).await {
            Ok(response) => Some(Ok(response.into_inner())),
            Err(status) if not_committed_of(&status).is_some() => None,
            Err(status) => Some(Err(status)),
        }
    })
    .await
}

fn lease(response: &v1::FailoverResponse) -> (String, u64) {
    let Some(Outcome::Lease(lease)) = &response.outcome else { panic!("{response:?}") };
    (lease.holder.clone().unwrap().signer, lease.epoch)
}

async fn show(cluster: &Cluster, key: &[u8]) -> v1::Key {
    let selector = Some(Selector::KeyId(key.to_vec()));
    let answer = committed(async || {
        let leader = cluster.leader().await;
        cluster.operator(leader).show_key(v1::GetKeyRequest { selector: selector.clone() }).await
    });
    answer.await.key.unwrap()
}

/// The records of this key in the leader's audit trail, oldest first.
async fn trail(cluster: &Cluster, key: &[u8]) -> Vec<v1::AuditRecord> {
    let leader = cluster.leader().await;
    let request = v1::AuditTailRequest { count: 1000, key_id: Some(key.to_vec()) };
    cluster.operator(leader).audit_tail(request).await.unwrap().into_inner().records
}

/// Creates a key. Alpha has its lease, and beta is ready.
async fn held() -> (Cluster, Vec<u8>, Actor, Actor, u64) {
    let cluster = failovers::patient().await;
    let key = add_key(&cluster).await;
    let alpha = Actor::start(&cluster, "alpha", Script::new(&key, 1));
    let epoch = alpha.wait_for_lease().await;
    let beta = Actor::start(&cluster, "beta", Script::new(&key, 2));
    beta.wait_until_known(&cluster).await;
    (cluster, key, alpha, beta, epoch)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_planned_failover_waits_for_the_holder_and_takes_one_commit() {
    let (cluster, key, alpha, beta, epoch) = held().await;
    approved(alpha.approve(&cluster, epoch, 1).await);
    let before = trail(&cluster, &key).await.len();
    let moved = failover(&cluster, request(None, false)).await.unwrap();
    assert_eq!(lease(&moved), ("beta".to_owned(), epoch + 1));
    assert_eq!((moved.drain(), moved.already), (DrainOutcome::Finished, false));
    assert_eq!(moved.previous.unwrap().signer, "alpha");
    assert!(moved.drain_ms.is_some() && moved.grant_ms.is_some());
    assert_eq!(alpha.heard().drains, [(epoch, 2_000)]);
    assert_eq!(beta.heard().drains, [], "only the holder is asked");
    let after = eventually("the audit record", async || {
        let records = trail(&cluster, &key).await;
        (records.len() > before).then_some(records)
    });
    let new = after.await.split_off(before);
    assert_eq!(new.len(), 1, "one commit: {new:?}");
    assert!(new[0].summary.contains("ops: drill") && new[0].summary.contains("failover to beta/"), "{new:?}");
    assert_eq!(beta.wait_for_lease().await, epoch + 1);
    approved(beta.approve(&cluster, epoch + 1, 2).await);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_holder_that_does_not_finish_loses_the_lease_all_the_same_and_force_does_not_ask() {
    let (cluster, _key, alpha, _beta, epoch) = held().await;
    alpha.change(|script| script.drains = false);
    let moved = failover(&cluster, request(Some("beta"), false)).await.unwrap();
    assert_eq!((lease(&moved), moved.drain()), (("beta".to_owned(), epoch + 1), DrainOutcome::TimedOut));
    assert!(moved.drain_ms.unwrap() >= 2_000, "{moved:?}");
    let asked = alpha.heard().drains.len();
    let back = failover(&cluster, request(Some("alpha"), true)).await.unwrap();
    assert_eq!((lease(&back), back.drain()), (("alpha".to_owned(), epoch + 2), DrainOutcome::NotAsked));
    assert_eq!(back.drain_ms, None);
    let forced = failover(&cluster, request(Some("beta"), true)).await.unwrap();
    assert_eq!(lease(&forced), ("beta".to_owned(), epoch + 3));
    assert_eq!(alpha.heard().drains.len(), asked, "a forced failover asks nobody");
}

/// If a holder returns its lease during a planned failover, it looks dead. The failure detector would immediately grant
/// the lease to the first signer of the key, which is the one that returned it.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_holder_that_gives_back_is_not_granted_the_lease_again_behind_the_operators_back() {
    let (cluster, key, alpha, _beta, epoch) = held().await;
    alpha.change(|script| script.drains = false);
    let before = trail(&cluster, &key).await.len();
    let moving = failover(&cluster, request(Some("beta"), false));
    let giving_back = async {
        eventually("a drain", async || (!alpha.heard().drains.is_empty()).then_some(())).await;
        let leader = cluster.leader().await;
        let caller = Identity::new("alpha", Role::Signer).unwrap();
        let release = v1::ReleaseRequest {
            cluster_id: cluster.id.0.to_vec(),
            key_id: key.clone(),
            incarnation: vec![1; 16],
            epoch,
            ..v1::ReleaseRequest::default()
        };
        GuardClient::new(cluster.channel(leader, &caller)).release(release).await.unwrap();
    };
    let (moved, ()) = tokio::join!(moving, giving_back);
    let moved = moved.unwrap();
    assert_eq!((lease(&moved), moved.drain()), (("beta".to_owned(), epoch + 1), DrainOutcome::GaveBack));
    let after = eventually("both audit records", async || {
        let records = trail(&cluster, &key).await;
        (records.len() >= before + 2).then_some(records)
    });
    let what: Vec<String> =
        after.await.split_off(before).into_iter().map(|record| record.rule_name).collect();
    assert_eq!(what, ["LeaseReleased", "LeaseGranted"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_holder_that_is_gone_is_not_waited_for() {
    let mut cluster = Cluster::formatted();
    for config in &mut cluster.configs {
        // In this test, the operator must be faster than the failure detector.
        config.failover.session_grace_ms = 60_000;
        config.failover.heartbeat_timeout_ms = 60_000;
        config.failover.stalled_ms = 0;
    }
    for index in 0..3 {
        cluster.start(index).await;
    }
    let key = add_key(&cluster).await;
    let alpha = Actor::start(&cluster, "alpha", Script::new(&key, 1));
    let epoch = alpha.wait_for_lease().await;
    let beta = Actor::start(&cluster, "beta", Script::new(&key, 2));
    beta.wait_until_known(&cluster).await;
    drop(alpha);
    eventually("alpha's sessions to be closed", async || {
        for index in 0..3 {
            let status = cluster.operator(index).node_status(v1::NodeStatusRequest::default()).await.ok()?;
            let connected = status.into_inner().signers;
            connected.iter().all(|signer| signer.signer != "alpha").then_some(())?;
        }
        Some(())
    })
    .await;
    let moved = failover(&cluster, request(None, false)).await.unwrap();
    assert_eq!((lease(&moved), moved.drain()), (("beta".to_owned(), epoch + 1), DrainOutcome::Gone));
    // A restarted process with the same name is a new holder, so it may take the lease.
    let alpha = Actor::start(&cluster, "alpha", Script::new(&key, 3));
    alpha.wait_until_known(&cluster).await;
    let back = failover(&cluster, request(Some("alpha"), false)).await.unwrap();
    assert_eq!((lease(&back), back.drain()), (("alpha".to_owned(), epoch + 2), DrainOutcome::Finished));
}

async fn three_signers() -> (Cluster, Vec<u8>, [Actor; 3], u64) {
    let cluster = failovers::patient().await;
    let add = v1::AddKeyRequest {
        signers: vec!["alpha".into(), "beta".into(), "gamma".into()],
        ..add_key_request()
    };
    let added = committed(async || {
        let leader = cluster.leader().await;
        cluster.operator(leader).add_key(add.clone()).await
    });
    let key = added.await.key_id;
    let alpha = Actor::start(&cluster, "alpha", Script::new(&key, 1));
    let epoch = alpha.wait_for_lease().await;
    let beta = Actor::start(&cluster, "beta", Script::new(&key, 2));
    let gamma = Actor::start(&cluster, "gamma", Script::new(&key, 3));
    beta.wait_until_known(&cluster).await;
    gamma.wait_until_known(&cluster).await;
    (cluster, key, [alpha, beta, gamma], epoch)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn two_operators_at_once_one_moves_the_lease_and_the_other_is_told() {
    let (cluster, key, signers, mut epoch) = three_signers().await;
    for force in [true, false] {
        let expected =
            |to: &str| v1::FailoverRequest { expected_epoch: Some(epoch), ..request(Some(to), force) };
        let (one, other) =
            tokio::join!(failover(&cluster, expected("beta")), failover(&cluster, expected("gamma")));
        let moved = |answer: &Result<v1::FailoverResponse, Status>| match answer {
            Ok(response) if matches!(response.outcome, Some(Outcome::Lease(_))) => Some(lease(response)),
            _ => None,
        };
        let refusal = |answer: &Result<v1::FailoverResponse, Status>| match answer {
            Ok(v1::FailoverResponse { outcome: Some(Outcome::Denied(denied)), .. }) => {
                assert_eq!(denied.rule, 21, "{denied:?}");
                denied.message.clone()
            }
            Err(status) => status.message().to_owned(),
            other => panic!("{other:?}"),
        };
        let (winner, loser) = match (moved(&one), moved(&other)) {
            (Some(winner), None) => (winner, refusal(&other)),
            (None, Some(winner)) => (winner, refusal(&one)),
            both => panic!("not exactly one success: {both:?} of {one:?} and {other:?}"),
        };
        assert!(
            loser.contains("R21 EpochExpected") || loser.contains("already started a failover"),
            "{loser}"
        );
        assert_eq!(winner.1, epoch + 1);
        let now = show(&cluster, &key).await.lease.unwrap();
        assert_eq!((now.holder.unwrap().signer, now.epoch), winner, "the state is what the winner was told");
        let back = failover(&cluster, request(Some("alpha"), true)).await.unwrap();
        epoch = lease(&back).1;
        eventually("alpha to hear of it", async || (signers[0].lease() == Some(epoch)).then_some(())).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_failover_that_is_asked_twice_happens_once() {
    let (cluster, key, _alpha, _beta, epoch) = held().await;
    let once = v1::FailoverRequest { expected_epoch: Some(epoch), ..request(Some("beta"), false) };
    let first = failover(&cluster, once.clone()).await.unwrap();
    let second = failover(&cluster, once).await.unwrap();
    assert_eq!((lease(&first), lease(&second)), (("beta".into(), epoch + 1), ("beta".into(), epoch + 1)));
    assert_eq!((first.already, second.already), (false, true));
    let outdated = v1::FailoverRequest { expected_epoch: Some(epoch), ..request(Some("alpha"), true) };
    let refused = failover(&cluster, outdated).await.unwrap().outcome.unwrap();
    assert!(matches!(&refused, Outcome::Denied(denied) if denied.rule == 21), "{refused:?}");
    assert_eq!(show(&cluster, &key).await.lease.unwrap().epoch, epoch + 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn without_a_majority_nothing_is_promised_and_nobody_waits_for_ever() {
    let (mut cluster, key, _alpha, _beta, epoch) = held().await;
    let leader = cluster.leader().await;
    for index in (0..3).filter(|index| *index != leader) {
        cluster.stop(index).await;
    }
    for force in [false, true] {
        let mut operator = cluster.operator(leader);
        let refused = operator.failover(request(Some("beta"), force));
        let answer =
            tokio::time::timeout(crate::support::DEADLINE, refused).await.expect("an answer in bounded time");
        let status = answer.unwrap_err();
        assert!(not_committed_of(&status).is_some(), "certainly nothing was done: {status:?}");
    }
    for index in (0..3).filter(|index| *index != leader) {
        cluster.start(index).await;
    }
    let now = show(&cluster, &key).await.lease.unwrap();
    assert_eq!(now.epoch, epoch, "nothing was done: {now:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_an_operator_moves_a_lease_and_only_of_a_key_that_is_there() {
    let (cluster, _key, _alpha, _beta, _epoch) = held().await;
    let leader = cluster.leader().await;
    for (name, role) in [("eyes", Role::Viewer), ("alpha", Role::Signer)] {
        let channel = cluster.channel(leader, &Identity::new(name, role).unwrap());
        let mut caller = v1::operator_client::OperatorClient::new(channel);
        let status = caller.failover(request(Some("beta"), false)).await.unwrap_err();
        assert_eq!(status.code(), Code::PermissionDenied, "{status:?}");
        assert!(status.message().contains("operator"), "{status:?}");
    }
    let unknown = v1::FailoverRequest { name: "vla".into(), ..request(None, false) };
    let status = failover(&cluster, unknown).await.unwrap_err();
    assert_eq!(status.code(), Code::NotFound, "{status:?}");
    assert!(status.message().contains("unknown key vla"), "{status:?}");
}
