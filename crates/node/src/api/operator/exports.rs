//! Records exports, as events and in the records of frozen keys.
//!
//! Invariant: a viewer may call this, so its only change of a key is to remove the note of `key freeze-all`. It
//! proposes no text of the caller.

use crate::api::Shared;
use crate::api::answer::no_verdict;
use crate::api::operator::many::{self, Step};
use interlock_core::events::Act;
use interlock_core::text_forms::EXPORT_OF_KEY;
use interlock_core::{Action, Command, Denial, Freeze, KeyId, Rule, State, Verdict};
use interlock_host::Mutex;
use interlock_proto::{Identity, key_id, v1};
use std::collections::BTreeMap;
use std::time::{Duration, Instant};
use tonic::Status;

/// The same export of the same caller is one event in this time, so that a viewer cannot flood the trail.
const SAME_EXPORT: Duration = Duration::from_secs(60);
/// In that time, only so many events name their key.
const NAMED_MAX: usize = 100;

/// The caller, what it exported, and the version of that key. `key retire` looks for an export after the last change.
type Export = (String, String, Option<u64>);

#[derive(Default)]
pub(super) struct RecentExports(Mutex<BTreeMap<Export, Instant>>);

impl RecentExports {
    pub(super) async fn note(
        &self,
        shared: &Shared,
        who: &Identity,
        request: &v1::NoteExportRequest,
    ) -> Result<(), Status> {
        self.0.lock().retain(|_, at| at.elapsed() < SAME_EXPORT);
        let key =
            request.key_id.as_deref().map(key_id).transpose()?.filter(|_| self.0.lock().len() < NAMED_MAX);
        let record = shared.state.read(|applied| applied.state.key(key?).cloned());
        let what = match &record {
            _ if !request.of_histories => "the audit trail".to_owned(),
            Some(record) => format!("{EXPORT_OF_KEY}{}", record.name),
            None => "signing histories".to_owned(),
        };

        let export = (who.to_string(), what, record.map(|record| record.version));
        if !self.0.lock().contains_key(&export) {
            shared.proposer.note_act(who, Act::Export, &export.1).await.map_err(no_verdict)?;
            self.0.lock().insert(export, Instant::now());
        }
        Ok(())
    }
}

pub(super) async fn record(
    shared: &Shared,
    who: &Identity,
    request: &v1::FreezeKeysRequest,
) -> Result<v1::ChangesResponse, Status> {
    let keys = many::parse(&request.keys, |key| Ok((key_id(&key.key_id)?, key.expected_version)))?;
    shared.linearizable().await?;
    let steps: Vec<Step> = shared
        .state
        .read(|applied| keys.iter().map(|(key, version)| step(&applied.state, *key, *version)).collect());

    let keys = steps.iter().filter(|step| matches!(step, Step::Propose(_))).count();
    if keys > 0 {
        tracing::info!(%who, keys, "recording an export of frozen keys");
    }
    many::run(shared, steps).await
}

fn step(state: &State, key: KeyId, expected: u64) -> Step {
    let refuse = |denial| Step::Answer(key, Box::new(Verdict::Denied(denial)));
    let Some(record) = state.key(key) else { return refuse(Denial::UnknownKey { key }) };
    let Some(Freeze { reason, note }) = record.freeze() else {
        return refuse(Denial::StateUnfit { state: record.state.clone() });
    };

    let version = record.version;
    match note {
        Some(_) if version == expected => {
            let action = Action::Freeze { expected_version: version, reason, note: None };
            Step::Propose(Box::new(Command { cluster: state.cluster(), key, action }))
        }
        // An earlier attempt has removed the note. After a further change, the key may have signed again.
        None if matches!(version.checked_sub(expected), Some(0 | 1)) => Step::Answer(
            key,
            Box::new(Verdict::AlreadyDone { rule: Rule::KeyChanged, epoch: record.epoch, version }),
        ),
        _ => refuse(Denial::VersionMoved { current: version, expected }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::test_services::LoneNode;
    use interlock_core::{KeyState, Policy};
    use interlock_proto::Role;
    use interlock_proto::v1::change_response::Outcome;

    #[tokio::test]
    async fn a_viewer_removes_only_the_note_that_it_has_read() {
        let node = LoneNode::leader().await;
        let keys = node.add_keys(2, Policy::default()).await;
        let reason = "operator ops: incident [not exported, loaded by alpha]".parse().unwrap();
        node.apply(keys[1], super::super::keys::freeze(1, reason)).await;
        let who = Identity::new("eyes", Role::Viewer).unwrap();

        for (expected_version, is_done, entries) in
            [(1, false, 0), (3, false, 0), (2, true, 1), (2, true, 0), (1, false, 0)]
        {
            let request = |key: &KeyId| v1::FreezeKeyRequest {
                key_id: key.0.to_vec(),
                expected_version,
                reason: "other".into(),
            };
            let request = v1::FreezeKeysRequest { keys: keys.iter().map(request).collect() };
            let before = node.applied_index();
            let changes = record(&node, &who, &request).await.unwrap().changes;
            let done: Vec<bool> =
                changes.iter().map(|change| matches!(change.outcome, Some(Outcome::Done(_)))).collect();
            assert_eq!((done, node.applied_index() - before), (vec![false, is_done], entries));
        }
        assert_eq!(node.record(keys[0]).state, KeyState::Active);
        assert_eq!(node.record(keys[1]).state.to_string(), "frozen (operator ops: incident)");
    }
}
