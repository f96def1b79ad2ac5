//! While automatic failover is paused, no lease moves automatically, under any leader. Operators can still move leases.

use crate::leader_follows::transfer;
use crate::support::Cluster;
use crate::support::caller::Caller;
use crate::support::eventually;
use crate::support::process::Process;
use crate::support::signer::{add_key, committed};
use interlock_proto::v1::change_response::Outcome;
use interlock_proto::v1::set_automation_request::{Change, Subject};
use interlock_proto::{Role, v1};
use std::time::Duration;

/// After this time, an unreachable holder is replaced. It is long enough for a renewal on a busy machine.
const SILENT: Duration = Duration::from_secs(3);
/// Long enough for a lease to move, if anything would move it.
const LONG: Duration = Duration::from_secs(6);

/// Bug: during a pause for all keys, one leader could not reach a key's signer, but all other nodes could. It remained
/// the leader, and the key did not sign.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_pause_does_not_keep_the_lead_where_the_signer_is_not_heard() {
    let cluster = cluster().await;
    let keys = vec![add_key(&cluster).await];
    let alpha = Process::start(&cluster, "alpha", 1, &keys, 5);
    alpha.wait_for_leases(&keys).await;
    assert!(!done(&set(&cluster, Subject::All(v1::Nothing {}), pause(), 0).await).already);
    // The first leader searched for a better node when the key was added, because there was no signer yet. Its next
    // search is only after a pause, so use another leader.
    let next = (cluster.leader().await + 1) % 3;
    transfer(&cluster, Role::Operator, Some(next as u64 + 1)).await.unwrap();
    let (leader, before) = (cluster.leader().await, alpha.lease(&keys[0]));
    alpha.cut(leader);
    eventually("a leader that hears it", async || (cluster.leader().await != leader).then_some(())).await;
    assert_eq!(alpha.lease(&keys[0]), before, "it holds its lease all the time");
}

async fn cluster() -> Cluster {
    let mut cluster = Cluster::formatted();
    for config in &mut cluster.configs {
        config.failover.heartbeat_timeout_ms = u64::try_from(SILENT.as_millis()).unwrap();
    }
    for index in 0..3 {
        cluster.start(index).await;
    }
    cluster
}

async fn set(cluster: &Cluster, subject: Subject, change: Change, expected_version: u64) -> Outcome {
    let (subject, change, reason) = (Some(subject), Some(change), "works on the network".to_owned());
    let request = v1::SetAutomationRequest { subject, change, expected_version, reason };
    let answer = committed(async || {
        let leader = cluster.leader().await;
        cluster.operator(leader).set_automation(request.clone()).await
    });
    answer.await.outcome.unwrap()
}

fn of_key(key: &[u8]) -> Subject {
    Subject::KeyId(key.to_vec())
}

fn pause() -> Change {
    Change::Pause(v1::Nothing {})
}

fn resume() -> Change {
    Change::Resume(v1::Nothing {})
}

fn done(outcome: &Outcome) -> v1::Done {
    match outcome {
        Outcome::Done(done) => *done,
        Outcome::Denied(denied) => panic!("{denied:?}"),
    }
}

/// The pause of the key and that of all keys, as operators see them.
async fn shown(cluster: &Cluster) -> (Option<String>, Option<String>) {
    let answer = committed(async || {
        let leader = cluster.leader().await;
        cluster.operator(leader).list_keys(v1::ListKeysRequest::default()).await
    });
    let mut answer = answer.await;
    (answer.keys.remove(0).automation_paused, answer.automation.unwrap().paused)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_paused_key_stays_where_it_is_until_automation_is_resumed() {
    let mut cluster = cluster().await;
    let key = add_key(&cluster).await;
    let (alpha, beta) = (Caller::new("alpha", &key), Caller::new("beta", &key));
    alpha.acquire(&cluster, 0).await;
    assert!(!done(&set(&cluster, of_key(&key), pause(), 1).await).already);
    assert!(done(&set(&cluster, of_key(&key), pause(), 1).await).already, "a second copy is harmless");
    let (paused, for_all) = shown(&cluster).await;
    assert!(paused.as_ref().unwrap().contains("works on the network"), "{paused:?}");
    assert_eq!(for_all, None);

    // The holder is dead, and the standby is ready.
    assert_eq!(beta.renew_for(&cluster, LONG).await.as_deref(), Some("alpha"));
    let leader = cluster.leader().await;
    cluster.stop(leader).await;
    assert_eq!(beta.renew_for(&cluster, LONG).await.as_deref(), Some("alpha"), "under a new leader as well");

    let request = v1::FailoverRequest {
        name: "val".into(),
        to: Some("beta".into()),
        reason: "I see that alpha is dead".into(),
        ..v1::FailoverRequest::default()
    };
    let moved = committed(async || {
        beta.renew(&cluster).await;
        cluster.operator(cluster.leader().await).failover(request.clone()).await
    });
    let moved = moved.await.outcome.unwrap();
    assert!(matches!(moved, v1::failover_response::Outcome::Lease(_)), "an operator moves it: {moved:?}");

    // The pause for all keys must continue after that of the one key has ended.
    let all = || Subject::All(v1::Nothing {});
    assert!(!done(&set(&cluster, all(), pause(), 0).await).already);
    assert!(!done(&set(&cluster, of_key(&key), resume(), 2).await).already);
    assert_eq!(alpha.renew_for(&cluster, LONG).await.as_deref(), Some("beta"), "paused for all");
    assert!(matches!(shown(&cluster).await, (None, Some(_))));
    let stale = set(&cluster, all(), resume(), 0).await;
    assert!(matches!(stale, Outcome::Denied(v1::Denied { rule: 36, .. })), "{stale:?}");
    assert!(!done(&set(&cluster, all(), resume(), 1).await).already);
    alpha.until_it_holds(&cluster).await;
}
