//! `interlock key lift-quarantine`: lifts a quarantine because an operator states that it is safe, or because recent
//! blocks have no signature of the key.
//!
//! Nothing is sent unless all heights were checked. The command has the record version from before the check.

use crate::base::error::CliError;
use crate::base::output;
use crate::commands::key::all::{AllView, names};
use crate::commands::key::args::KeyLiftArgs;
use crate::commands::key::change::{ChangeView, note_halted_chain, read_after};
use crate::commands::key::check_stopped::{not_stopped, subject};
use crate::operator::{argument, connect, read_key, wrong_argument, wrong_option};
use interlock_client::{KeyState, OperatorClient};
use interlock_core::{ClusterId, Reason, SignerId};
use interlock_proto::v1;
use interlock_signer::chain_reader::ChainReader;
use interlock_signer::comet_rpc::Head;
use serde::Serialize;
use std::ops::RangeInclusive;

/// Programs rely on the JSON names. The state and the signers are null if the key cannot be read after the lift.
#[derive(Debug, Serialize)]
struct LiftView<'a> {
    #[serde(flatten)]
    change: ChangeView<'a>,
    state: Option<&'a str>,
    awaited_signers: Option<&'a [String]>,
}

pub(crate) async fn lift_quarantine(args: &KeyLiftArgs) -> Result<(), CliError> {
    let node = check(args)?;
    let client = connect(&args.operator).await?;
    check_cluster(&client, args.cluster_id).await?;
    let Some(name) = &args.name else { return lift_all(args, &client).await };
    let mut key = read_key(&client, name).await?;
    let attestation = match (&node, &args.attestation) {
        (Some((url, node)), _) => {
            let heights = absence(&key, url, node, args.blocks).await?;
            let evidence = evidence(node, args.blocks, &heights);
            output::note(&evidence);
            evidence
        }
        (None, Some(attestation)) => attestation.clone(),
        (None, None) if args.never_in_old_cluster => NEVER_IN_OLD_CLUSTER.to_owned(),
        (None, None) => return Err(wrong_argument("key lift-quarantine", name, NO_PROOF)),
    };
    decide_jumps(args, &client, std::slice::from_mut(&mut key), &attestation).await?;
    let change = client.lift_quarantine(request(args, &key, attestation)).await?;
    note_halted_chain(&key);

    let after = read_after(&client, name).await;
    let state = after.as_ref().map_or_else(|| "changed".to_owned(), state_text);
    output::note(&format!("{name} is {state} (version {})", change.version));
    let view = LiftView {
        change: ChangeView::of(Some(name), &change),
        state: after.as_ref().map(|key| key.state.as_str()),
        awaited_signers: after.as_ref().map(|key| key.awaited_signers.as_slice()),
    };
    output::show(args.output, &view, |_| String::new())
}

fn state_text(key: &v1::Key) -> String {
    if key.awaited_signers.is_empty() {
        return key.state.clone();
    }
    format!(
        "still quarantined. The lift is stored, and takes effect when these signers have run `interlock signer enroll --repin`: {}. If the \
         state directory of a signer is lost, repeat this command with --lost-signer NAME and --cluster-id",
        key.awaited_signers.join(", ")
    )
}

/// Confirms or discards the positions that the restore has not applied, if the operator says so. Updates the versions.
async fn decide_jumps(
    args: &KeyLiftArgs,
    client: &OperatorClient,
    keys: &mut [v1::Key],
    reason: &str,
) -> Result<(), CliError> {
    let waiting: Vec<&mut v1::Key> = keys.iter_mut().filter(|key| key.unconfirmed_jump.is_some()).collect();
    let changes = if args.confirm_jump {
        let imports = waiting.iter().map(|key| v1::ImportClaimRequest {
            key_id: key.key_id.clone(),
            expected_version: key.version,
            claim: key.unconfirmed_jump.clone(),
            jump_confirmed: true,
            reason: reason.to_owned(),
        });
        client.import_claims(imports.collect()).await?
    } else if args.discard_jump {
        let discards = waiting.iter().map(|key| v1::FreezeKeyRequest {
            key_id: key.key_id.clone(),
            expected_version: key.version,
            reason: reason.to_owned(),
        });
        client.discard_jumps(discards.collect()).await?
    } else {
        return Ok(());
    };

    let done = if args.confirm_jump { "confirmed" } else { "discarded" };
    for (key, change) in waiting.into_iter().zip(changes) {
        key.version = change?.version;
        output::note(&format!("{}: the jump was {done}", key.name));
    }
    Ok(())
}

async fn lift_all(args: &KeyLiftArgs, client: &OperatorClient) -> Result<(), CliError> {
    let attestation = args.attestation.as_ref().ok_or_else(|| wrong_option("--all", "give --attestation"))?;
    let mut keys = client.list_keys().await?.keys;
    keys.retain(|key| matches!(KeyState::from(key), KeyState::Quarantined { .. }));
    decide_jumps(args, client, &mut keys, attestation).await?;
    let requests = keys.iter().map(|key| request(args, key, attestation.clone())).collect();
    let mut all = AllView::default();
    all.add(&names(&keys), client.lift_quarantines(requests).await?);
    all.show(args.output, "lifted")
}

fn request(args: &KeyLiftArgs, key: &v1::Key, attestation: String) -> v1::LiftQuarantineRequest {
    v1::LiftQuarantineRequest {
        key_id: key.key_id.clone(),
        expected_version: key.version,
        attestation,
        never_in_old_cluster: args.never_in_old_cluster,
        lost_signers: args.lost_signers.clone(),
        cluster_id: args.cluster_id.map(|cluster| cluster.0.to_vec()),
    }
}

/// Refuses a statement that is for another cluster. The approval rules check this too, but only after the operator
/// has confirmed the command, and once for each key.
pub(super) async fn check_cluster(client: &OperatorClient, named: Option<ClusterId>) -> Result<(), CliError> {
    let Some(named) = named else { return Ok(()) };
    let answered = interlock_proto::cluster_id(&client.members().await?.cluster_id)?;
    if answered == named {
        return Ok(());
    }
    let problem = format!(
        "this is cluster {answered}. If it was restored since you wrote this command, check that its statements are still true"
    );
    Err(wrong_argument("--cluster-id", &named.to_string(), problem))
}

const NO_PROOF: &str = "give --attestation, --comet-rpc or --never-in-old-cluster";
const NEVER_IN_OLD_CLUSTER: &str = "it never was in the old cluster";

/// Checks that the audit trail accepts the texts, before any request is sent. Returns the node to ask, and its address
/// as the operator gave it.
fn check(args: &KeyLiftArgs) -> Result<Option<(&str, ChainReader)>, CliError> {
    if let Some(text) = &args.attestation {
        argument("--attestation", text, Reason::parse(text))?;
    }
    for signer in &args.lost_signers {
        argument("--lost-signer", signer, SignerId::parse(signer))?;
    }
    let Some(url) = args.comet_rpc.as_deref() else { return Ok(None) };
    let node = ChainReader::new(url);
    let node = node.map_err(|problem| CliError::ChainHead { url: url.to_owned(), problem })?;
    let longest = evidence(&node, args.blocks, &(u64::MAX..=u64::MAX));
    argument("--comet-rpc", url, Reason::parse(&longest))?;
    Ok(Some((url, node)))
}

fn evidence(node: &ChainReader, blocks: u64, heights: &RangeInclusive<u64>) -> String {
    let (first, last) = (heights.start(), heights.end());
    format!("no signature in {blocks} blocks, heights {first} to {last}, checked with {node}")
}

/// The heights that the key did not sign.
async fn absence(
    key: &v1::Key,
    url: &str,
    node: &ChainReader,
    blocks: u64,
) -> Result<RangeInclusive<u64>, CliError> {
    if key.protocol != "cometbft" {
        let problem = format!("{} is a {} key, which has no CometBFT node", key.name, key.protocol);
        return Err(wrong_argument("--comet-rpc", url, problem));
    }
    if !matches!(KeyState::from(key), KeyState::Quarantined { .. }) {
        return Err(wrong_argument("NAME", &key.name, format!("it is {}, not quarantined", key.state)));
    }
    let subject = subject(&key.name, &key.chain_id, &key.public_key)?;
    let unclear = |problem| CliError::ChainHead { url: url.to_owned(), problem };

    let Head { chain_id, height } = node.new_block().await.map_err(unclear)?.head;
    if chain_id != key.chain_id {
        let problem = format!("the node is of chain {chain_id:?}, but the key is for {:?}", key.chain_id);
        return Err(wrong_argument("--comet-rpc", url, problem));
    }
    let before = height.checked_sub(blocks);
    let before =
        before.ok_or_else(|| unclear(format!("the chain has only {height} blocks, not {blocks}")))?;
    node.check_absent(&subject, before + 1..=height)
        .await
        .map_err(|cause| not_stopped(&subject, url, cause))?;
    Ok(before + 1..=height)
}
