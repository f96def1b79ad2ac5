//! Lifts the quarantines after the enrollment, and says what each key that waits still needs.
//!
//! The guard cluster decides whether a key may sign. This only tells it which signers are lost, and where chains are.

use super::fleet::{Fleet, Gap, Service};
use super::plan::{ATTESTATION_FILE, names};
use super::{Context, StepArgs, added};
use crate::base::error::CliError;
use crate::base::output;
use crate::commands::pki::read_file;
use crate::commands::restore::flags::FloorFlags;
use crate::fleet::setup::write;
use crate::operator::connect;
use interlock_client::{KeyState, OperatorClient, OperatorError};
use interlock_core::text::word;
use interlock_core::{ClusterId, Protocol};
use interlock_node::Backup;
use interlock_proto::v1;
use interlock_restore::chain_positions;
use std::collections::BTreeSet;

/// Ethereum keys can be thousands.
const REFUSALS_SHOWN: usize = 100;
/// R39 `HistoryStated`.
const QUARANTINE_RULE: u32 = 39;

pub(super) async fn run(context: &Context<'_>, fleet: &Fleet, args: StepArgs) -> Result<(), CliError> {
    let attestation = read_file(&context.in_run(ATTESTATION_FILE))?;
    let cluster =
        crate::operator::signing_history::parse_cluster_id("the cluster ID", &context.new_cluster()?.id)?;
    let client = connect(&context.operator).await?;
    freeze(&client, &args.frozen_keys).await?;

    let lift =
        Lift { client: &client, fleet, cluster, attestation, skipped: args.floors.skipped_keys.clone() };
    let mut refused = lift.all().await?;
    let lacking: Vec<_> = refused
        .iter()
        .filter(|(key, refusal)| lift.lacks_history(key, refusal))
        .map(|(key, _)| key)
        .collect();
    let mut waiting = Vec::new();
    if !lacking.is_empty() {
        // The other keys must start even if a chain does not answer.
        if let Err(error) = lift.state_chains(&lacking, &args.floors).await {
            waiting.push(format!("a chain was not stated: {error}\n"));
        }
        refused = lift.all().await?;
    }

    for (key, refusal) in refused.iter().take(REFUSALS_SHOWN) {
        waiting.push(format!("key {} waits: {}\n", key.name, lift.advice(key, refusal)));
    }
    let keys = client.list_keys().await?.keys;
    for key in keys.iter().filter(|key| is_quarantined(key) && lift.skipped.contains(&key.name)) {
        waiting.push(format!(
            "key {} waits: you gave --skip-key. Leave that out, or retire the key\n",
            key.name
        ));
    }
    output::note(&format!(
        "{} of {} key(s) stay quarantined",
        keys.iter().filter(|key| is_quarantined(key)).count(),
        keys.len()
    ));

    waiting.extend(left_out(fleet, &keys, &context.valid_owners()));
    Ok(write(&context.in_run("waiting"), &waiting.concat())?)
}

fn is_quarantined(key: &v1::Key) -> bool {
    matches!(KeyState::from(key), KeyState::Quarantined { .. })
}

struct Lift<'a> {
    client: &'a OperatorClient,
    fleet: &'a Fleet,
    cluster: ClusterId,
    attestation: String,
    /// The operator keeps these keys quarantined.
    skipped: Vec<String>,
}

impl Lift<'_> {
    /// Returns the keys that the cluster has refused.
    async fn all(&self) -> Result<Vec<(v1::Key, OperatorError)>, CliError> {
        let mut keys = self.client.list_keys().await?.keys;
        keys.retain(|key| is_quarantined(key) && !self.skipped.contains(&key.name));
        let requests = keys.iter().map(|key| v1::LiftQuarantineRequest {
            key_id: key.key_id.clone(),
            expected_version: key.version,
            attestation: self.attestation.clone(),
            never_in_old_cluster: false,
            lost_signers: lost_signers(self.fleet, key),
            cluster_id: Some(self.cluster.0.to_vec()),
        });
        let changes = self.client.lift_quarantines(requests.collect()).await?;
        Ok(keys.into_iter().zip(changes).filter_map(|(key, change)| Some((key, change.err()?))).collect())
    }

    /// No report and no confirmation can end this quarantine.
    fn lacks_history(&self, key: &v1::Key, refusal: &OperatorError) -> bool {
        matches!(refusal, OperatorError::Denied { rule: QUARANTINE_RULE, .. })
            && key.unconfirmed_jump.is_none()
            && lost_signers(self.fleet, key) == key.awaited_signers
    }

    async fn state_chains(&self, keys: &[&v1::Key], flags: &FloorFlags) -> Result<(), CliError> {
        let bytes = self.client.download_state().await?.into_bytes().await?;
        let state = Backup::decode(&bytes).map_err(CliError::answer)?.state;
        let jump_confirmed = flags.confirm_jump;
        let mut sources = flags.read()?;
        // They can disprove a statement.
        sources.watermarks.extend(self.fleet.state_directories(false));
        let names = keys.iter().map(|key| key.name.clone()).collect();
        let positions = chain_positions(&state, &names, sources, &self.fleet.rpcs(), output::note).await?;

        let imports = keys.iter().filter_map(|key| {
            Some(v1::ImportClaimRequest {
                key_id: key.key_id.clone(),
                expected_version: key.version,
                claim: Some(interlock_proto::claim_to_wire(positions.get(&key.name)?)),
                jump_confirmed,
                reason: "the position of its chain after the loss, with the margin of a restore".to_owned(),
            })
        });
        for change in self.client.import_claims(imports.collect()).await? {
            change?;
        }
        Ok(())
    }

    fn advice(&self, key: &v1::Key, refusal: &OperatorError) -> String {
        if key.unconfirmed_jump.is_some() {
            let command = |option| {
                format!(
                    "interlock key lift-quarantine {option} --cluster-id {} --attestation={} -- {}",
                    self.cluster,
                    word(&self.attestation),
                    word(&key.name)
                )
            };
            return format!(
                "{refusal}\n    If it is correct: {}\n    If not: {}\n    Either can end with another refusal. Then repeat this script.",
                command("--confirm-jump"),
                command("--discard-jump")
            );
        }
        if !self.lacks_history(key, refusal) {
            return refusal.to_string();
        }

        let chain = word(&key.chain_id);
        let options = if key.protocol == Protocol::Ethereum.name() {
            format!("--chain-epoch {chain}=EPOCH --network-config config.yaml")
        } else if key.protocol == Protocol::Cometbft.name() {
            format!("--comet-rpc http://HOST:PORT, or --chain-height={chain}=HEIGHT")
        } else {
            format!("--chain-height={chain}=HEIGHT")
        };
        format!("its signers do not show how far it signed. Repeat this command with {options}")
    }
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

/// The next step for each key and each signer that the machines have, and that the cluster cannot use yet.
fn left_out(fleet: &Fleet, keys: &[v1::Key], valid: &BTreeSet<String>) -> Vec<String> {
    let mut steps = Vec::new();
    for Service { owner, host, watermarks, .. } in fleet.current().filter(|it| valid.contains(&it.owner)) {
        if let Err(gap) = watermarks
            && *gap != Gap::NoState
        {
            steps.push(format!("{owner} waits: {gap}. If this lasts, move the directory away on {host}\n"));
        }
    }

    let unknown = added::keys(fleet, keys, valid);
    if !unknown.is_empty() {
        steps.push(format!(
            "these keys wait, because they are newer than the restored state: {}\n    Repeat their `interlock key add`, with all signers \
             that they had, also lost ones, and without any option about an old cluster\n",
            names(&unknown)
        ));
    }
    steps
}
