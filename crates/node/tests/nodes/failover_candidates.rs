//! Signers that cannot get a lease from an operator, and the text of the refusal. Also processes with a false identity.

use crate::support::actor::{Actor, Script};
use crate::support::signer::{Signer, add_key, approved, committed, denied_rule};
use crate::support::{Cluster, eventually, failovers};
use interlock_proto::v1::failover_response::Outcome;
use interlock_proto::v1::get_key_request::Selector;
use interlock_proto::{not_committed_of, v1};
use std::time::Duration;
use tokio::time::timeout;

async fn failover(cluster: &Cluster, to: Option<&str>, force: bool) -> Result<Outcome, String> {
    let request = v1::FailoverRequest {
        name: "val".into(),
        to: to.map(str::to_owned),
        force,
        reason: "drill".into(),
        expected_epoch: None,
        fencing_attestation: None,
    };
    eventually("a verdict on a failover", async || {
        let leader = cluster.leader().await;
        match cluster.operator(leader).failover(request.clone()).await {
            Ok(response) => Some(Ok(response.into_inner().outcome.unwrap())),
            Err(status) if not_committed_of(&status).is_some() => None,
            Err(status) => Some(Err(status.message().to_owned())),
        }
    })
    .await
}

async fn refused(cluster: &Cluster, to: Option<&str>, force: bool, parts: &[&str]) {
    let message = failover(cluster, to, force).await.unwrap_err();
    for part in parts {
        assert!(message.contains(part), "{to:?}: {message:?} lacks {part:?}");
    }
}

async fn key_now(cluster: &Cluster, key: &[u8]) -> v1::Key {
    let selector = Some(Selector::KeyId(key.to_vec()));
    let answer = committed(async || {
        let leader = cluster.leader().await;
        cluster.operator(leader).show_key(v1::GetKeyRequest { selector: selector.clone() }).await
    });
    answer.await.key.unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_unfit_target_is_refused_with_what_is_wrong_with_it() {
    let cluster = failovers::patient().await;
    let key = add_key(&cluster).await;
    let alpha = Actor::start(&cluster, "alpha", Script::new(&key, 1));
    let epoch = alpha.wait_for_lease().await;
    approved(alpha.approve(&cluster, epoch, 50).await);
    alpha.wait_until_known(&cluster).await;
    refused(&cluster, Some("nobody"), true, &["nobody is not registered for key val", "alpha, beta"]).await;
    refused(&cluster, Some("No Name"), true, &["signer name"]).await;
    for force in [false, true] {
        let Outcome::Lease(lease) = failover(&cluster, Some("alpha"), force).await.unwrap() else {
            panic!("alpha holds the lease: nothing has to move")
        };
        assert_eq!((lease.holder.unwrap().signer, lease.epoch), ("alpha".to_owned(), epoch));
    }
    refused(&cluster, Some("beta"), true, &["beta is not connected", "(start it)"]).await;
    refused(&cluster, None, true, &["no standby is ready", "alpha holds the lease", "beta is not connected"])
        .await;
    let beta =
        Actor::start(&cluster, "beta", Script { asked_height: 50, fit: false, ..Script::new(&key, 2) });
    beta.wait_until_known(&cluster).await;
    refused(&cluster, Some("beta"), false, &["is not healthy", "--force"]).await;
    beta.change(|script| (script.fit, script.node_connected) = (true, false));
    beta.wait_until_known(&cluster).await;
    refused(&cluster, Some("beta"), false, &["without its validator node", "--force"]).await;
    beta.change(|script| (script.asked_height, script.node_connected) = (3, true));
    beta.wait_until_known(&cluster).await;
    refused(
        &cluster,
        Some("beta"),
        false,
        &["validator node is behind", "height 3 round 0", "height 50 round 0", "--force"],
    )
    .await;
    refused(
        &cluster,
        None,
        false,
        &["no standby is ready", "beta is connected with val, but its validator node is behind"],
    )
    .await;
    assert_eq!(key_now(&cluster, &key).await.lease.unwrap().epoch, epoch, "no refusal changed anything");
    let forced = failover(&cluster, None, true).await.unwrap();
    let Outcome::Lease(lease) = forced else { panic!("{forced:?}") };
    assert_eq!((lease.holder.unwrap().signer, lease.epoch), ("beta".to_owned(), epoch + 1));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_standby_with_the_wrong_key_file_is_never_chosen_and_it_is_said_why() {
    let cluster = failovers::patient().await;
    let key = add_key(&cluster).await;
    let alpha = Actor::start(&cluster, "alpha", Script::new(&key, 1));
    let epoch = alpha.wait_for_lease().await;
    let wrong = Actor::start(&cluster, "beta", Script::new(&[0xab; 32], 2));
    wrong.wait_until_known(&cluster).await;
    for force in [false, true] {
        let beta = ["beta is connected, but not with this key", "check its key file"];
        refused(&cluster, Some("beta"), force, &beta).await;
        refused(&cluster, None, force, &beta).await;
    }
    let leader = cluster.leader().await;
    let status =
        cluster.operator(leader).node_status(v1::NodeStatusRequest::default()).await.unwrap().into_inner();
    let problems =
        |name: &str| status.signers.iter().find(|signer| signer.signer == name).unwrap().problems.join("; ");
    assert_eq!(problems("alpha"), "");
    assert!(problems("beta").contains("which this cluster does not know"), "{}", problems("beta"));
    drop(alpha);
    // No long wait is necessary. It is enough that the failure detector had to decide once without alpha.
    eventually("alpha to be seen gone by the leader", async || {
        let leader = cluster.leader().await;
        let status =
            cluster.operator(leader).node_status(v1::NodeStatusRequest::default()).await.ok()?.into_inner();
        status.signers.iter().all(|signer| signer.signer != "alpha").then_some(())
    })
    .await;
    let right = Actor::start(&cluster, "beta", Script::new(&key, 3));
    assert_eq!(right.wait_for_lease().await, epoch + 1, "the first that could take it was the right one");
    assert_eq!(wrong.lease(), None);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_key_that_is_frozen_or_retired_is_not_moved_and_it_is_said_why() {
    let cluster = failovers::patient().await;
    let key = add_key(&cluster).await;
    let alpha = Actor::start(&cluster, "alpha", Script::new(&key, 1));
    alpha.wait_for_lease().await;
    let beta = Actor::start(&cluster, "beta", Script::new(&key, 2));
    beta.wait_until_known(&cluster).await;
    let change = async |retire: bool| {
        let version = key_now(&cluster, &key).await.version;
        let request = v1::FreezeKeyRequest {
            key_id: key.clone(),
            expected_version: version,
            reason: "stolen laptop".into(),
        };
        let changed = committed(async || {
            let mut operator = cluster.operator(cluster.leader().await);
            match retire {
                true => operator.retire_key(request.clone()).await,
                false => operator.freeze_key(request.clone()).await,
            }
        });
        assert!(matches!(changed.await.outcome, Some(v1::change_response::Outcome::Done(_))));
    };
    for (retire, word) in [(false, "frozen"), (true, "retired")] {
        change(retire).await;
        let before = key_now(&cluster, &key).await;
        for force in [false, true] {
            let Outcome::Denied(denied) = failover(&cluster, Some("beta"), force).await.unwrap() else {
                panic!("a {word} key was moved")
            };
            assert_eq!(denied.rule, 3, "{denied:?}");
            assert!(denied.message.contains(word) && denied.message.contains("stolen laptop"), "{denied:?}");
        }
        assert_eq!(key_now(&cluster, &key).await, before);
    }
    assert_eq!(alpha.heard().drains, [], "nobody was asked to finish for nothing");
}

/// The name of a signer comes only from its certificate. A holder is a name with an incarnation. So a process with the
/// incarnation of another signer is not that signer.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_session_under_anothers_incarnation_is_not_the_others() {
    let cluster = failovers::patient().await;
    let key = add_key(&cluster).await;
    let alpha = Actor::start(&cluster, "alpha", Script::new(&key, 1));
    let epoch = alpha.wait_for_lease().await;
    alpha.wait_until_known(&cluster).await;
    let impostor = Actor::start(&cluster, "beta", Script { fit: false, ..Script::new(&key, 1) });
    impostor.wait_until_known(&cluster).await;
    let leader = cluster.leader().await;
    let status =
        cluster.operator(leader).node_status(v1::NodeStatusRequest::default()).await.unwrap().into_inner();
    let mut signers: Vec<(&str, bool)> =
        status.signers.iter().map(|signer| (signer.signer.as_str(), signer.keys[0].fit)).collect();
    signers.sort_unstable();
    assert_eq!(signers, [("alpha", true), ("beta", false)], "two processes, each with its own health");
    assert_eq!(denied_rule(&impostor.approve(&cluster, epoch, 2).await), 4);
    approved(alpha.approve(&cluster, epoch, 2).await);
    assert_eq!(key_now(&cluster, &key).await.lease.unwrap().epoch, epoch, "its health moved no lease");
}

/// A disconnected signer tries to connect again and again. When the network works again, these attempts arrive in any
/// order. An attempt that the signer gave up must not replace the session in use.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_old_attempt_to_connect_that_arrives_late_ends_no_session() {
    let cluster = failovers::patient().await;
    let key = add_key(&cluster).await;
    let mut alpha = Signer::connect(&cluster, "alpha", 1, &key).await;
    alpha.wait_for_lease(1).await;
    let soon = Duration::from_millis(50);
    while let Ok(event) = timeout(soon, alpha.sessions[0].1.message()).await {
        event.unwrap().expect("the session goes on");
    }
    let late = alpha.session(&mut cluster.signer(0, "alpha"), cluster.id).await.unwrap();
    // A signer does not repeat its messages, so none may be lost while the late session is open.
    for late in [Some(late), None] {
        alpha.heartbeat(1).await;
        eventually("an acknowledgement", async || {
            let event = timeout(soon, alpha.sessions[0].1.message()).await.ok()?;
            let kind = event.unwrap().expect("the session goes on").kind;
            matches!(kind, Some(v1::session_event::Kind::HeartbeatAck(_))).then_some(())
        })
        .await;
        drop(late);
    }
}

/// A machine was cloned while its signer ran. So two processes have the same certificate and incarnation. The cluster
/// cannot know which one is the original, but it approves each position only once.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn two_processes_with_one_incarnation_are_told_so_and_sign_nothing_twice() {
    let cluster = failovers::patient().await;
    let key = add_key(&cluster).await;
    let alpha = Actor::start(&cluster, "alpha", Script::new(&key, 1));
    let epoch = alpha.wait_for_lease().await;
    let clone = Actor::start(&cluster, "alpha", Script::new(&key, 1));
    eventually("one of the two to be told", async || {
        let told = |actor: &Actor| {
            actor
                .heard()
                .ends
                .values()
                .any(|end| end.message().contains("two processes have the same incarnation"))
        };
        (told(&alpha) || told(&clone)).then_some(())
    })
    .await;
    approved(alpha.approve(&cluster, epoch, 7).await);
    let other = crate::support::signer::Signer {
        name: "alpha",
        incarnation: vec![1; 16],
        key: key.clone(),
        sessions: Vec::new(),
    };
    let conflicting = crate::support::signer::prevote(7, 2, 100);
    assert_eq!(denied_rule(&other.approve(&cluster, epoch, &conflicting).await), 11);
    assert_eq!(key_now(&cluster, &key).await.lease.unwrap().epoch, epoch);
}
