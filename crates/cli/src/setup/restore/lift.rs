//! Lifts the quarantines after the enrollment, and says what each key that waits still needs.
//!
//! The guard cluster decides whether a key may sign. This only tells it which signers are lost.

use super::fleet::{Fleet, Gap, Service, Unit};
use super::plan::{ATTESTATION_FILE, names};
use super::{Context, StepArgs};
use crate::error::CliError;
use crate::operator::connect;
use crate::output;
use crate::pki::read_file;
use crate::setup::like::text;
use crate::setup::write;
use interlock_client::{KeyState, OperatorClient};
use interlock_core::Protocol;
use interlock_core::text::word;
use interlock_proto::v1;
use std::collections::BTreeSet;

/// Ethereum keys can be thousands.
const REFUSALS_SHOWN: usize = 100;

pub(super) async fn run(context: &Context<'_>, fleet: &Fleet, args: &StepArgs) -> Result<(), CliError> {
    let attestation = read_file(&context.in_run(ATTESTATION_FILE))?;
    let cluster = crate::signing_history::parse_cluster_id("the cluster ID", &context.new_cluster()?.id)?;
    let client = connect(&context.operator)?;
    freeze(&client, &args.frozen_keys).await?;

    let keys = client.list_keys().await?.keys;
    let valid = context.valid_owners();
    let mut quarantined: Vec<_> =
        keys.iter().filter(|key| matches!(KeyState::from(*key), KeyState::Quarantined { .. })).collect();
    let count = quarantined.len();
    quarantined.retain(|key| !has_unknown_signer(fleet, key, &valid));
    let requests = quarantined.iter().map(|key| v1::LiftQuarantineRequest {
        key_id: key.key_id.clone(),
        expected_version: key.version,
        attestation: attestation.clone(),
        never_in_old_cluster: false,
        lost_signers: lost_signers(fleet, key),
        cluster_id: Some(cluster.0.to_vec()),
    });
    let changes = client.lift_quarantines(requests.collect()).await?;

    let mut waiting = Vec::new();
    for (key, change) in quarantined.iter().zip(changes) {
        if let Err(refusal) = change {
            waiting.push(format!("key {} waits: {refusal}\n    {}\n", key.name, import_advice(key)));
        }
    }
    output::note(&format!("lifted {} of {count} quarantine(s)", quarantined.len() - waiting.len()));
    if waiting.len() > REFUSALS_SHOWN {
        waiting.truncate(REFUSALS_SHOWN);
        waiting.push("more keys wait: see `interlock key list`\n".to_owned());
    }

    waiting.extend(left_out(fleet, &keys, &valid));
    Ok(write(&context.in_run("waiting"), &waiting.concat())?)
}

async fn freeze(client: &OperatorClient, names: &[String]) -> Result<(), CliError> {
    let mut keys = client.list_keys().await?.keys;
    keys.retain(|key| names.contains(&key.name) && KeyState::from(key) != KeyState::Retired);
    let requests = keys.into_iter().map(|key| v1::FreezeKeyRequest {
        key_id: key.key_id,
        expected_version: key.version,
        reason: "it changed after the restored state was saved".to_owned(),
    });
    for change in client.freeze_keys(requests.collect()).await? {
        change?;
    }
    Ok(())
}

fn has_watermark(service: &Service, key: &v1::Key) -> bool {
    service.watermarks.iter().flatten().any(|watermark| key.key_id == watermark.key.0)
}

/// A signer that has a watermark of the key is never lost, even if its enrollment has failed.
pub(super) fn lost_signers(fleet: &Fleet, key: &v1::Key) -> Vec<String> {
    let is_lost = |name: &&String| !fleet.current().any(|it| it.name() == *name && has_watermark(it, key));
    key.awaited_signers.iter().filter(is_lost).cloned().collect()
}

/// The cluster does not wait for a signer that got the key after the saved state. Only its settings show that it may
/// have signed.
pub(super) fn has_unknown_signer(fleet: &Fleet, key: &v1::Key, valid: &BTreeSet<String>) -> bool {
    fleet.current().filter(|signer| valid.contains(&signer.owner)).any(|signer| {
        signer.keys.iter().any(|section| text(section, "name") == key.name)
            && !key.signers.iter().any(|it| it == signer.name())
            && !has_watermark(signer, key)
    })
}

fn import_advice(key: &v1::Key) -> String {
    let position = if key.protocol == Protocol::Ethereum.name() {
        "--at-slot SLOT --at-epochs SOURCE/TARGET"
    } else if key.protocol == Protocol::Tezos.name() {
        "--at-level LEVEL"
    } else {
        "--at-height HEIGHT"
    };
    format!(
        "If its history is missing, state a position above the present one of its chain: interlock key import {position} \
         --reason \"looked up after the loss\" -- {}",
        word(&key.name)
    )
}

/// The next step for each key and each signer that the machines have, and that the cluster cannot use yet.
fn left_out(fleet: &Fleet, keys: &[v1::Key], valid: &BTreeSet<String>) -> Vec<String> {
    let ids: BTreeSet<_> = keys.iter().map(|key| key.key_id.as_slice()).collect();
    let mut steps = Vec::new();
    let mut unknown = BTreeSet::new();
    for service in fleet.current().filter(|service| valid.contains(&service.owner)) {
        let signer = service.name();
        let agent_key = (service.unit == Unit::Agent).then(|| text(&service.config, "key"));
        for name in service.keys.iter().map(|key| text(key, "name")).chain(agent_key) {
            match keys.iter().find(|key| key.name == name) {
                None => drop(unknown.insert(word(name))),
                Some(key) if key.signers.iter().any(|it| it == signer) || KeyState::from(key) == KeyState::Retired => {}
                Some(_) => steps.push(format!(
                    "signer {signer} waits: it is not registered for {name}. If it never had that key, remove it from its settings. Otherwise run: \
                     interlock key signers --add={} --reason \"added after the backup\" -- {}\n",
                    word(signer),
                    word(name)
                )),
            }
        }

        match &service.watermarks {
            // These keys have no sections.
            Ok(watermarks) if service.config.contains_key("ethereum") => {
                let newer = watermarks.iter().filter(|it| !ids.contains(it.key.0.as_slice()));
                unknown.extend(newer.map(|it| it.key.to_string()));
            }
            Ok(_) | Err(Gap::NoState) => {}
            Err(gap) => steps.push(format!(
                "signer {signer} waits: {gap}. If this lasts, move the directory away on {}\n",
                service.host
            )),
        }
    }

    if !unknown.is_empty() {
        steps.push(format!(
            "these keys wait, because they are newer than the restored state: {}\n    Repeat their `interlock key add`, with all signers \
             that they had. If one is lost, give the present position of the chain, and --covers-old-cluster\n",
            names(&unknown)
        ));
    }
    steps
}
