//! One session with a fake node. It receives heartbeats and sends changes of the keys.

use super::{Inner, Shared, admission};
use interlock_core::{Holder, KeyId};
use interlock_proto::v1::{self, session_event, session_request};
use std::collections::BTreeSet;
use std::sync::Arc;
use tokio::sync::mpsc;
use tonic::{Status, Streaming};

pub async fn run_session(
    shared: Arc<Shared>,
    node_id: u64,
    holder: Holder,
    mut keys: Vec<KeyId>,
    mut requests: Streaming<v1::SessionRequest>,
    events: mpsc::Sender<Result<v1::SessionEvent, Status>>,
) {
    let (signer, incarnation) = (holder.signer.to_string(), holder.incarnation);
    let takes_key_changes = !shared.inner().ignores_key_changes;
    let cluster_id = {
        let mut inner = shared.inner();
        inner.opened += 1;
        inner.welcome_cluster.unwrap_or(inner.state.cluster()).0.to_vec()
    };
    let welcome = v1::Welcome { cluster_id, node_id, takes_key_changes };
    let mut send = vec![session_event::Kind::Welcome(welcome)];
    let mut changed = shared.changed.subscribe();
    let mut drains = shared.drains.subscribe();
    shared.inner().sessions.insert((node_id, signer.clone()), (incarnation, Vec::new()));
    shared.progress();
    let mut known = BTreeSet::new();
    send.extend(shared.updates(keys_to_update(&shared, &holder, &keys, &mut known)));
    'session: loop {
        for kind in send.drain(..) {
            if events.send(Ok(v1::SessionEvent { kind: Some(kind) })).await.is_err() {
                break 'session;
            }
        }
        tokio::select! {
            request = requests.message() => {
                let request = request.ok().flatten();
                let heartbeat = request.and_then(|request| read_heartbeat(request, &mut keys, takes_key_changes));
                let Some(heartbeat) = heartbeat else { break };
                let added = keys.iter().filter(|key| names(&heartbeat.added_key_ids, key)).copied().collect::<Vec<_>>();
                known.retain(|key| keys.contains(key));
                send.extend(shared.updates(keys_to_update(&shared, &holder, &added, &mut BTreeSet::new())));
                let (silent, leader, signed) = {
                    let mut inner = shared.inner();
                    inner.heartbeats += 1;
                    inner.reports.extend(heartbeat.report.map(|report| (signer.clone(), report)));
                    inner.mentioned += heartbeat.keys.len();
                    let is_new = take_signatures(&mut inner, &holder, &heartbeat.keys);
                    let health = inner.sessions.entry((node_id, signer.clone()));
                    let (_, known) = health.or_insert((incarnation, Vec::new()));
                    known.retain(|key| !heartbeat.removed_key_ids.contains(&key.key_id));
                    remember(known, heartbeat.keys);
                    (inner.silent.contains(&node_id), inner.leader, is_new)
                };
                shared.progress();
                if signed {
                    shared.changed.send_modify(|count| *count += 1);
                }
                if !silent {
                    let ack = v1::HeartbeatAck { sequence: heartbeat.sequence, leader, ..Default::default() };
                    send.push(session_event::Kind::HeartbeatAck(ack));
                }
            }
            _ = changed.changed() => send.extend(shared.updates(keys_to_update(&shared, &holder, &keys, &mut known))),
            Ok(drain) = drains.recv() => send.push(session_event::Kind::Drain(drain)),
        }
    }
    shared.inner().sessions.remove(&(node_id, signer));
    shared.progress();
}

/// After Hello, a signer sends only heartbeats. An invalid heartbeat ends the session. Keys that the session does not
/// have are ignored.
fn read_heartbeat(
    request: v1::SessionRequest,
    keys: &mut Vec<KeyId>,
    takes_key_changes: bool,
) -> Option<v1::Heartbeat> {
    let session_request::Kind::Heartbeat(mut heartbeat) = request.kind? else { return None };
    if !takes_key_changes {
        heartbeat.added_key_ids.clear();
        heartbeat.removed_key_ids.clear();
    }
    keys.retain(|key| !names(&heartbeat.removed_key_ids, key));
    for added in &heartbeat.added_key_ids {
        keys.push(interlock_proto::key_id(added).ok()?);
    }
    let key_ids: Result<Vec<KeyId>, _> = heartbeat.keys.iter().map(admission::health).collect();
    let mut key_ids = key_ids.ok()?.into_iter();
    heartbeat.keys.retain(|_| key_ids.next().is_some_and(|key| keys.contains(&key)));
    Some(heartbeat)
}

fn names(key_ids: &[Vec<u8>], key: &KeyId) -> bool {
    key_ids.iter().any(|id| *id == key.0)
}

/// Adds to `watched` the `keys` that the signer is registered for, and returns `watched`. The signer gets updates of
/// all these keys. No key is ever removed, so a signer that is no longer registered learns that it lost a lease.
fn keys_to_update<'a>(
    shared: &Shared,
    holder: &Holder,
    keys: &[KeyId],
    watched: &'a mut BTreeSet<KeyId>,
) -> &'a BTreeSet<KeyId> {
    let inner = shared.inner();
    let is_own = |key: &&KeyId| inner.state.key(**key).is_some_and(|key| key.is_registered(&holder.signer));
    watched.extend(keys.iter().filter(is_own));
    watched
}

/// Stores what a process reports as signed. Returns true if some of it is new.
fn take_signatures(inner: &mut Inner, holder: &Holder, keys: &[v1::KeyHealth]) -> bool {
    let mut is_new = false;
    for health in keys {
        let key = interlock_proto::key_id(&health.key_id).unwrap();
        // Only signatures of the holder count, so that no other process displaces them.
        if inner.state.key(key).is_some_and(|record| record.holder.as_ref() == Some(holder)) {
            is_new |= inner.signatures.entry(key).or_default().add_from_wire(&health.signatures);
        }
        if let Some(signed) = &health.signed {
            let signed = interlock_proto::position_from_wire(signed).unwrap();
            // A slower session may report an older position.
            let known = inner.signed.insert((key, holder.clone()), signed);
            if known > Some(signed) {
                inner.signed.extend(known.map(|known| ((key, holder.clone()), known)));
            }
            is_new |= known < Some(signed);
        }
    }
    is_new
}

/// Stores the health of each key in a heartbeat. For all other keys, the earlier report is still true.
fn remember(known: &mut Vec<v1::KeyHealth>, mentioned: Vec<v1::KeyHealth>) {
    for health in mentioned {
        match known.iter_mut().find(|key| key.key_id == health.key_id) {
            Some(key) => *key = health,
            None => known.push(health),
        }
    }
}
