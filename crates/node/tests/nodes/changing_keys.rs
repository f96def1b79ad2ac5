//! The shared keys of a signer change while its sessions with real nodes stay open.

use crate::shared::ethereum_key;
use crate::support::signer::{Signer, committed};
use crate::support::{Cluster, eventually};
use interlock_client::{
    Channels, GuardEndpoint, KeyPresence, LeaderClient, SessionIdentity, SessionSettings, Sessions,
    SharedKeys,
};
use interlock_core::{Incarnation, KeyId};
use interlock_disk::sim::SplitMix;
use interlock_health::SignerReport;
use interlock_proto::{Identity, Role, v1};
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::sync::watch;

const PRESENCES: [KeyPresence; 3] = [KeyPresence::Loaded, KeyPresence::Absent, KeyPresence::Removed];

/// What is true of a key.
struct Key {
    id: KeyId,
    presence: KeyPresence,
    is_active: bool,
    version: u64,
}

async fn add_keys(cluster: &Cluster, count: u8) -> Vec<Key> {
    let request = v1::AddKeysRequest { keys: (1..=count).map(ethereum_key).collect(), shared: true };
    let added = async || cluster.operator(cluster.leader().await).add_keys(request.clone()).await;
    let key = |change: v1::ChangeResponse| {
        let id = KeyId(change.key_id.try_into().unwrap());
        Key { id, presence: KeyPresence::Removed, is_active: true, version: 1 }
    };
    committed(added).await.changes.into_iter().map(key).collect()
}

async fn freeze_or_unfreeze(cluster: &Cluster, key: &mut Key) {
    let request = v1::FreezeKeyRequest {
        key_id: key.id.0.to_vec(),
        expected_version: key.version,
        reason: "test".into(),
    };
    let changed = committed(async || {
        let mut operator = cluster.operator(cluster.leader().await);
        match key.is_active {
            true => operator.freeze_key(request.clone()).await,
            false => operator.unfreeze_key(request.clone()).await,
        }
    })
    .await;
    assert!(matches!(changed.outcome, Some(v1::change_response::Outcome::Done(_))), "{changed:?}");
    (key.is_active, key.version) = (!key.is_active, key.version + 1);
}

/// Each call is the same process.
fn start_sessions(cluster: &Cluster, keys: &SharedKeys, report: &watch::Sender<SignerReport>) -> Sessions {
    let endpoint = |config: &interlock_node::config::NodeConfig| GuardEndpoint {
        id: config.node_id,
        address: config.listen.clients.to_string(),
    };
    let endpoints: Vec<GuardEndpoint> = cluster.configs.iter().map(endpoint).collect();
    let name = Identity::new("alpha", Role::Signer).unwrap().dns_name();
    let material = cluster.authority.issue_until(&name, "alpha", Duration::from_secs(86_400)).load().unwrap();
    let leader = LeaderClient::new(Channels::new(&endpoints, &material).unwrap());
    let incarnation = Incarnation([1; 16]);
    let identity =
        SessionIdentity { cluster: cluster.id, incarnation, keys: Vec::new(), region: String::new() };
    let second = Duration::from_secs(1);
    let settings = SessionSettings { heartbeat_interval: second / 50, stall_timeout: second * 60 };
    Sessions::start_shared(leader, identity, settings, keys.clone(), report.clone())
}

/// Waits until each node knows exactly the keys of the signer with their health, and the signer their states.
async fn wait_for_agreement(cluster: &Cluster, shared: &SharedKeys, keys: &[Key], disk_works: bool) {
    let named = || keys.iter().filter(|key| key.presence != KeyPresence::Removed);
    let health = |key: &Key| (key.id.0.to_vec(), disk_works && key.presence == KeyPresence::Loaded);
    let expected: BTreeMap<_, _> = named().map(health).collect();
    for node in 0..3 {
        eventually("the keys of the signer", async || {
            let status = cluster.operator(node).node_status(v1::NodeStatusRequest::default()).await.ok()?;
            let signer = status.into_inner().signers.into_iter().find(|it| it.signer == "alpha")?;
            let known: BTreeMap<_, _> = signer.keys.into_iter().map(|key| (key.key_id, key.fit)).collect();
            (known == expected).then_some(())
        })
        .await;
    }
    let is_known = |key: &Key| shared.view(key.id).is_some_and(|view| view.is_active == key.is_active);
    eventually("the states of the keys", async || named().all(is_known).then_some(())).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nodes_and_signer_agree_after_any_changes_of_shared_keys() {
    let cluster = Cluster::running().await;
    let mut keys = add_keys(&cluster, 6).await;
    // Otherwise, the signer would pass this test with a new session for each change.
    let mut beta = Signer::connect(&cluster, "beta", 2, &keys[0].id.0).await;
    let first = beta.sessions[0].1.message().await.unwrap().unwrap().kind.unwrap();
    assert!(matches!(first, v1::session_event::Kind::Welcome(v1::Welcome { takes_key_changes: true, .. })));

    let (shared, report) = (SharedKeys::default(), watch::Sender::new(SignerReport::default()));
    let (mut random, mut sessions) = (SplitMix::new(1), None);
    for _ in 0..40 {
        if random.one_in(8) {
            sessions = None;
        }
        for _ in 0..=random.below(6) {
            let key = &mut keys[random.below(6) as usize];
            match random.below(8) {
                0 => report.send_modify(|report| report.disk_failed = !report.disk_failed),
                1 | 2 => freeze_or_unfreeze(&cluster, key).await,
                // The signer forgets the state, but the node sees no difference in the keys.
                3 => [KeyPresence::Removed, key.presence].into_iter().for_each(|it| shared.set(key.id, it)),
                _ => {
                    key.presence = PRESENCES[random.below(3) as usize];
                    shared.set(key.id, key.presence);
                }
            }
        }
        sessions.get_or_insert_with(|| start_sessions(&cluster, &shared, &report));
        let disk_works = !report.borrow().disk_failed;
        wait_for_agreement(&cluster, &shared, &keys, disk_works).await;
    }
}
