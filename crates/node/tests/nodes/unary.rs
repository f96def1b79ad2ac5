//! Signers without a session. They acquire, renew, approve and release with single calls.

use crate::support::signer::{add_key, approved, committed, denied_rule, prevote};
use crate::support::{Cluster, eventually};
use interlock_core::Intent;
use interlock_proto::v1::acquire_response::Outcome as Acquired;
use interlock_proto::v1::approve_response::Outcome as Asked;
use interlock_proto::v1::release_response::Outcome as Released;
use interlock_proto::{intent_to_wire, not_committed_of, v1};
use tonic::{Code, Status};

/// With this timeout, no signer becomes unreachable during a test.
const PATIENT_MS: u64 = 120_000;
/// Long enough for a renewal on a busy machine, and short enough to wait for.
const SILENT_MS: u64 = 3_000;

async fn cluster(heartbeat_timeout_ms: u64) -> Cluster {
    let mut cluster = Cluster::formatted();
    for config in &mut cluster.configs {
        config.failover.heartbeat_timeout_ms = heartbeat_timeout_ms;
    }
    for index in 0..3 {
        cluster.start(index).await;
    }
    cluster
}

/// A signer process without a session.
struct Caller<'a> {
    cluster: &'a Cluster,
    name: &'static str,
    incarnation: Vec<u8>,
    key: Vec<u8>,
}

impl<'a> Caller<'a> {
    fn new(cluster: &'a Cluster, name: &'static str, key: &[u8]) -> Self {
        Self { cluster, name, incarnation: vec![name.as_bytes()[0]; 16], key: key.to_vec() }
    }

    fn cluster_id(&self) -> Vec<u8> {
        self.cluster.id.0.to_vec()
    }

    fn acquire_request(&self, expected_epoch: u64) -> v1::AcquireRequest {
        v1::AcquireRequest {
            cluster_id: self.cluster_id(),
            key_id: self.key.clone(),
            incarnation: self.incarnation.clone(),
            expected_epoch,
        }
    }

    async fn acquire(&self, expected_epoch: u64) -> Acquired {
        let answer = committed(async || {
            let leader = self.cluster.leader().await;
            self.cluster.signer(leader, self.name).acquire(self.acquire_request(expected_epoch)).await
        });
        answer.await.outcome.unwrap()
    }

    async fn lease(&self, expected_epoch: u64) -> u64 {
        let Acquired::Lease(lease) = self.acquire(expected_epoch).await else { panic!("no lease") };
        assert_eq!(lease.holder.unwrap().incarnation, self.incarnation);
        lease.epoch
    }

    async fn denied(&self, expected_epoch: u64) -> u32 {
        let Acquired::Denied(denied) = self.acquire(expected_epoch).await else { panic!("not denied") };
        denied.rule
    }

    fn renew_request(&self, fit: bool, asked_height: Option<u64>) -> v1::RenewRequest {
        let position = |height| v1::CometbftPosition { height, round: 0, step: v1::Step::Prevote.into() };
        let health = v1::KeyHealth {
            key_id: self.key.clone(),
            fit,
            node_connected: true,
            asked: asked_height.map(position),
            ..v1::KeyHealth::default()
        };
        v1::RenewRequest {
            cluster_id: self.cluster_id(),
            key_id: self.key.clone(),
            incarnation: self.incarnation.clone(),
            health: Some(health),
            ..v1::RenewRequest::default()
        }
    }

    async fn send(&self, request: v1::RenewRequest) -> Result<v1::RenewResponse, Status> {
        let answer = eventually("an answer", async || {
            let leader = self.cluster.leader().await;
            match self.cluster.signer(leader, self.name).renew(request.clone()).await {
                Ok(response) => Some(Ok(response.into_inner())),
                Err(status) if not_committed_of(&status).is_some() => None,
                Err(status) => Some(Err(status)),
            }
        });
        answer.await
    }

    async fn renew(&self, fit: bool) -> v1::RenewResponse {
        self.send(self.renew_request(fit, None)).await.unwrap()
    }

    async fn holder(&self, fit: bool) -> Option<String> {
        self.renew(fit).await.lease.unwrap().holder.map(|holder| holder.signer)
    }

    async fn approve(&self, epoch: u64, intent: &Intent) -> Asked {
        let answer = committed(async || {
            let request = v1::ApproveRequest {
                cluster_id: self.cluster_id(),
                key_id: self.key.clone(),
                incarnation: self.incarnation.clone(),
                epoch,
                intent: Some(intent_to_wire(intent)),
            };
            let leader = self.cluster.leader().await;
            self.cluster.signer(leader, self.name).approve(request).await
        });
        answer.await.outcome.unwrap()
    }

    async fn release(&self, epoch: u64) -> Released {
        let answer = committed(async || {
            let request = v1::ReleaseRequest {
                cluster_id: self.cluster_id(),
                key_id: self.key.clone(),
                incarnation: self.incarnation.clone(),
                epoch,
                ..v1::ReleaseRequest::default()
            };
            let leader = self.cluster.leader().await;
            self.cluster.signer(leader, self.name).release(request).await
        });
        answer.await.outcome.unwrap()
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_signer_without_a_session_acquires_renews_approves_and_releases() {
    let cluster = cluster(PATIENT_MS).await;
    let key = add_key(&cluster).await;
    let alpha = Caller::new(&cluster, "alpha", &key);
    assert_eq!(alpha.lease(0).await, 1);
    assert_eq!(alpha.lease(0).await, 1, "asking again is harmless");
    eventually("a leader that knows its holder", async || {
        assert_eq!(alpha.lease(0).await, 1);
        let leader = cluster.leader().await;
        let status =
            cluster.operator(leader).node_status(v1::NodeStatusRequest::default()).await.ok()?.into_inner();
        status.signers.iter().any(|signer| signer.incarnation == alpha.incarnation).then_some(())
    })
    .await;
    let renewed = alpha.renew(true).await;
    let lease = renewed.lease.clone().unwrap();
    assert_eq!((lease.epoch, lease.holder.unwrap().incarnation), (1, alpha.incarnation.clone()));
    assert!(renewed.active && renewed.log_index > 0, "{renewed:?}");
    assert_eq!(renewed.silent_after_ms, PATIENT_MS);
    approved(alpha.approve(1, &prevote(5, 1, 100)).await);
    assert!(approved(alpha.approve(1, &prevote(5, 1, 100)).await).repeat);
    assert_eq!(denied_rule(&alpha.approve(1, &prevote(5, 2, 100)).await), 11);
    assert!(matches!(alpha.release(1).await, Released::Done(_)));
    // A signer that returned its lease is no standby until it renews as healthy.
    assert_eq!(alpha.holder(false).await, None);
    assert_eq!(denied_rule(&alpha.approve(1, &prevote(6, 1, 100)).await), 4);
    assert_eq!(alpha.denied(0).await, 21, "an epoch of before");
    assert_eq!(alpha.lease(1).await, 2);
}

/// The signer that returned the lease is the first one in the key's order.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn whoever_gives_a_lease_back_does_not_get_it_again() {
    let cluster = cluster(PATIENT_MS).await;
    let key = add_key(&cluster).await;
    let (alpha, beta) = (Caller::new(&cluster, "alpha", &key), Caller::new(&cluster, "beta", &key));
    let epoch = alpha.lease(0).await;
    alpha.renew(true).await;
    assert!(matches!(alpha.release(epoch).await, Released::Done(_)));
    let next = eventually("a holder", async || beta.renew(true).await.lease.unwrap().holder).await;
    assert_eq!(next.signer, "beta");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_second_acquirer_is_denied_with_the_rule() {
    let cluster = cluster(PATIENT_MS).await;
    let key = add_key(&cluster).await;
    let (alpha, beta) = (Caller::new(&cluster, "alpha", &key), Caller::new(&cluster, "beta", &key));
    let epoch = alpha.lease(0).await;
    assert_eq!(beta.denied(epoch).await, 22);
    assert_eq!(beta.denied(0).await, 21);
    assert_eq!(beta.holder(true).await.as_deref(), Some("alpha"));
    let Released::Denied(denied) = beta.release(epoch).await else { panic!("released by another") };
    assert_eq!(denied.rule, 23);
    approved(alpha.approve(epoch, &prevote(5, 1, 100)).await);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn strangers_and_malformed_calls_are_turned_away() {
    let cluster = cluster(PATIENT_MS).await;
    let key = add_key(&cluster).await;
    let gamma = Caller::new(&cluster, "gamma", &key);
    let status = eventually("a refusal", async || {
        // A new leader may not have applied yet that the key exists. Then the approval rules answer.
        let leader = cluster.leader().await;
        let status = cluster.signer(leader, "gamma").acquire(gamma.acquire_request(0)).await.err()?;
        not_committed_of(&status).is_none().then_some(status)
    });
    assert_eq!(status.await.code(), Code::PermissionDenied);
    let status = gamma.send(gamma.renew_request(true, Some(1))).await.unwrap_err();
    assert_eq!(status.code(), Code::PermissionDenied, "{status:?}");
    assert!(status.message().contains("gamma"), "{status:?}");

    let alpha = Caller::new(&cluster, "alpha", &key);
    let good = alpha.renew_request(true, Some(1));
    let other_cluster = alpha.send(v1::RenewRequest { cluster_id: vec![0; 16], ..good.clone() }).await;
    let status = other_cluster.unwrap_err();
    assert_eq!(status.code(), Code::FailedPrecondition);
    assert!(status.message().contains(&cluster.id.to_string()), "{status:?}");
    let in_region = |region: &str| v1::RenewRequest { region: Some(region.to_owned()), ..good.clone() };
    assert_eq!(alpha.send(in_region("eu\nwest")).await.unwrap_err().code(), Code::InvalidArgument);
    let no_health = alpha.send(v1::RenewRequest { health: None, ..good.clone() }).await.unwrap_err();
    assert_eq!((no_health.code(), no_health.message()), (Code::InvalidArgument, "field health is missing"));
    let mut of_another_key = good.clone();
    of_another_key.health.as_mut().unwrap().key_id = vec![1; 32];
    assert_eq!(alpha.send(of_another_key).await.unwrap_err().code(), Code::InvalidArgument);
    let mut without_key_id = good.clone();
    without_key_id.health.as_mut().unwrap().key_id.clear();
    alpha.send(without_key_id).await.unwrap();
    let unknown_key = alpha.send(Caller::new(&cluster, "alpha", &[1; 32]).renew_request(true, Some(1))).await;
    assert_eq!(unknown_key.unwrap_err().code(), Code::NotFound);
    assert_eq!(Caller::new(&cluster, "alpha", &[1; 32]).denied(0).await, 1);
    let other_cluster = v1::AcquireRequest { cluster_id: vec![0; 16], ..alpha.acquire_request(0) };
    let answer = committed(async || {
        let leader = cluster.leader().await;
        cluster.signer(leader, "alpha").acquire(other_cluster.clone()).await
    });
    let Some(Acquired::Denied(denied)) = answer.await.outcome else { panic!("another cluster's lease") };
    assert_eq!(denied.rule, 2);
}

/// The answer needs a read that a majority confirms after the renewal has arrived. So only the leader can answer.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_follower_renews_nothing_and_names_the_leader() {
    let cluster = cluster(PATIENT_MS).await;
    let key = add_key(&cluster).await;
    let alpha = Caller::new(&cluster, "alpha", &key);
    eventually("a follower that names the leader", async || {
        let leader = cluster.leader().await;
        let follower = (leader + 1) % 3;
        let request = alpha.renew_request(true, Some(1));
        let status = cluster.signer(follower, "alpha").renew(request).await.err()?;
        let acquired = cluster.signer(follower, "alpha").acquire(alpha.acquire_request(9)).await.err()?;
        let named = Some(leader as u64 + 1);
        let promised = |status: &Status| not_committed_of(status).and_then(|promise| promise.leader);
        (promised(&status) == named && promised(&acquired) == named).then_some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_renewal_of_a_lost_lease_shows_the_new_holder() {
    let cluster = cluster(PATIENT_MS).await;
    let key = add_key(&cluster).await;
    let (alpha, beta) = (Caller::new(&cluster, "alpha", &key), Caller::new(&cluster, "beta", &key));
    let epoch = alpha.lease(0).await;
    let request = v1::FailoverRequest {
        name: "val".into(),
        to: Some("beta".into()),
        reason: "test".into(),
        ..v1::FailoverRequest::default()
    };
    eventually("a failover", async || {
        assert_eq!(beta.renew(true).await.lease.unwrap().epoch, epoch);
        let leader = cluster.leader().await;
        cluster.operator(leader).failover(request.clone()).await.ok()
    })
    .await;
    let lease = alpha.renew(true).await.lease.unwrap();
    assert_eq!((lease.holder.unwrap().incarnation, lease.epoch), (beta.incarnation.clone(), epoch + 1));
    assert_eq!(denied_rule(&alpha.approve(epoch, &prevote(5, 1, 100)).await), 4);
    approved(beta.approve(epoch + 1, &prevote(5, 1, 100)).await);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_silent_holder_without_a_session_is_replaced_by_a_fit_standby() {
    let cluster = cluster(SILENT_MS).await;
    let key = add_key(&cluster).await;
    let (alpha, beta) = (Caller::new(&cluster, "alpha", &key), Caller::new(&cluster, "beta", &key));
    alpha.lease(0).await;
    alpha.renew(true).await;
    assert_eq!(beta.holder(true).await.as_deref(), Some("alpha"));
    eventually("a lease that moves to the one that renews", async || {
        (beta.holder(true).await.as_deref() == Some("beta")).then_some(())
    })
    .await;
    let request = v1::AuditTailRequest { count: 10, key_id: Some(key.clone()) };
    let leader = cluster.leader().await;
    let records = cluster.operator(leader).audit_tail(request).await.unwrap().into_inner().records;
    let reason = |record: &v1::AuditRecord| record.summary.contains("heartbeats missed");
    assert!(records.iter().any(reason), "its renewals had been heard: {records:?}");
}

/// The new leader does not know callers without a session yet. They must keep their lease after the election.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lease_without_a_session_outlives_the_leader() {
    let mut cluster = cluster(PATIENT_MS).await;
    let key = add_key(&cluster).await;
    let epoch = Caller::new(&cluster, "alpha", &key).lease(0).await;
    let first = cluster.leader().await;
    cluster.stop(first).await;
    let (alpha, beta) = (Caller::new(&cluster, "alpha", &key), Caller::new(&cluster, "beta", &key));
    assert_eq!(beta.holder(true).await.as_deref(), Some("alpha"), "a fit candidate changes nothing");
    let lease = alpha.renew(true).await.lease.unwrap();
    assert_eq!((lease.holder.unwrap().signer.as_str(), lease.epoch), ("alpha", epoch));
    approved(alpha.approve(epoch, &prevote(5, 1, 100)).await);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_process_with_a_session_may_renew_as_well() {
    let cluster = cluster(PATIENT_MS).await;
    let key = add_key(&cluster).await;
    let mut session = crate::support::signer::Signer::connect(&cluster, "alpha", b'a', &key).await;
    let epoch = session.wait_for_lease(1).await;
    let alpha = Caller::new(&cluster, "alpha", &key);
    assert_eq!(alpha.lease(epoch).await, epoch, "it holds what it asks for");
    assert_eq!(alpha.holder(true).await.as_deref(), Some("alpha"));
    session.heartbeat(2).await;
    approved(session.approve(&cluster, epoch, &prevote(5, 1, 100)).await);
    // When the session ends, the process counts as dead, even if it renewed its lease. So its standby signs.
    let beta = Caller::new(&cluster, "beta", &key);
    assert_eq!(beta.send(beta.renew_request(true, Some(5))).await.unwrap().lease.unwrap().epoch, epoch);
    drop(session);
    eventually("a lease that moves", async || {
        let answer = beta.send(beta.renew_request(true, Some(5))).await.unwrap();
        (answer.lease?.holder?.signer == "beta").then_some(())
    })
    .await;
}

/// Bug: the leader waited for a drain that it could not request, and each drill failed.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_planned_failover_says_that_a_holder_without_a_session_was_not_drained() {
    let cluster = cluster(PATIENT_MS).await;
    let key = add_key(&cluster).await;
    let (alpha, beta) = (Caller::new(&cluster, "alpha", &key), Caller::new(&cluster, "beta", &key));
    alpha.lease(0).await;
    let request = v1::FailoverRequest { name: "val".into(), reason: "drill".into(), ..Default::default() };
    let moved = committed(async || {
        alpha.renew(true).await;
        beta.renew(true).await;
        cluster.operator(cluster.leader().await).failover(request.clone()).await
    });
    let moved = moved.await;
    assert_eq!((moved.drain(), moved.drain_ms), (v1::DrainOutcome::NotAsked, None));
    assert_eq!(beta.holder(true).await.as_deref(), Some("beta"));
}

/// An agent stays as a standby. Other callers return a lease because they end.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn after_a_release_only_an_agent_is_still_listed_as_connected() {
    let cluster = cluster(PATIENT_MS).await;
    let key = add_key(&cluster).await;
    let mut epoch = 0;
    for (name, is_agent) in [("alpha", true), ("beta", false)] {
        let caller = Caller::new(&cluster, name, &key);
        epoch = caller.lease(epoch).await;
        let renewal = v1::RenewRequest { takes_stop_orders: is_agent, ..caller.renew_request(false, None) };
        caller.send(renewal).await.unwrap();
        caller.release(epoch).await;

        let mut leader = cluster.operator(cluster.leader().await);
        let status = leader.node_status(v1::NodeStatusRequest::default()).await.unwrap().into_inner();
        let is_connected = status.signers.iter().any(|signer| signer.signer == name);
        let is_missed = status.disconnected_signers.iter().any(|signer| signer.signer == name);
        assert_eq!((is_connected, is_missed), (is_agent, !is_agent), "{name}");
    }
}
