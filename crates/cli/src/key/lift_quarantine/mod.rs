//! `interlock key lift-quarantine`: lifts a quarantine because an operator states that it is safe, or because recent
//! blocks have no signature of the key.
//!
//! Nothing is sent unless all heights were checked. The command has the record version from before the check.

pub(super) mod recent_blocks;

use crate::error::CliError;
use crate::key::args::KeyLiftArgs;
use crate::key::change::{changed, note_halted_chain, state_after};
use crate::operator::{argument, connect, read_key, wrong_argument};
use crate::output;
use interlock_client::KeyState;
use interlock_core::Reason;
use interlock_proto::v1;
use interlock_signer::comet_rpc::CometNode;
use recent_blocks::{CometAddress, Presence, check_absent};
use std::ops::RangeInclusive;

pub(crate) async fn lift_quarantine(args: &KeyLiftArgs) -> Result<(), CliError> {
    let node = check(args)?;
    let client = connect(&args.operator)?;
    let key = read_key(&client, &args.name).await?;
    let attestation = match (&node, &args.attestation) {
        (Some((url, node)), _) => {
            let heights = absence(&key, url, node, args.blocks).await?;
            let evidence = evidence(node, args.blocks, &heights);
            output::note(&evidence);
            evidence
        }
        (None, Some(attestation)) => attestation.clone(),
        (None, None) if args.never_in_old_cluster => NEVER_IN_OLD_CLUSTER.to_owned(),
        (None, None) => return Err(wrong_argument("key lift-quarantine", &args.name, NO_PROOF)),
    };
    let request = v1::LiftQuarantineRequest {
        key_id: key.key_id.clone(),
        expected_version: key.version,
        attestation,
        never_in_old_cluster: args.never_in_old_cluster,
    };
    let change = client.lift_quarantine(request).await?;
    note_halted_chain(&key);
    changed(args.output, &args.name, &state_after(&client, &args.name).await, &change)
}

const NO_PROOF: &str = "give --attestation, --comet-rpc or --never-in-old-cluster";
const NEVER_IN_OLD_CLUSTER: &str = "it never was in the old cluster";

/// Checks that the audit trail accepts the texts, before any request is sent. Returns the node to ask, and its address
/// as the operator gave it.
fn check(args: &KeyLiftArgs) -> Result<Option<(&str, CometNode)>, CliError> {
    if let Some(text) = &args.attestation {
        argument("--attestation", text, Reason::parse(text))?;
    }
    let Some(url) = args.comet_rpc.as_deref() else { return Ok(None) };
    let node = CometNode::at(url);
    let node = node.map_err(|problem| CliError::ChainHead { url: url.to_owned(), problem })?;
    let longest = evidence(&node, args.blocks, &(u64::MAX..=u64::MAX));
    argument("--comet-rpc", url, Reason::parse(&longest))?;
    Ok(Some((url, node)))
}

fn evidence(node: &CometNode, blocks: u64, heights: &RangeInclusive<u64>) -> String {
    let (first, last) = (heights.start(), heights.end());
    format!("no signature in {blocks} blocks, heights {first} to {last}, checked with {node}")
}

/// The heights that the key did not sign.
async fn absence(
    key: &v1::Key,
    url: &str,
    node: &CometNode,
    blocks: u64,
) -> Result<RangeInclusive<u64>, CliError> {
    if key.protocol != "cometbft" {
        let problem = format!("{} is a {} key, which has no CometBFT node", key.name, key.protocol);
        return Err(wrong_argument("--comet-rpc", url, problem));
    }
    if !matches!(KeyState::of(key), KeyState::Quarantined { .. }) {
        return Err(wrong_argument("NAME", &key.name, format!("it is {}, not quarantined", key.state)));
    }
    let address = CometAddress::of(&key.public_key).ok_or_else(|| CliError::Answer {
        problem: format!("a public key of {} bytes has no address on its chain", key.public_key.len()),
    })?;
    check_absent(node, &key.chain_id, address, blocks).await.map_err(|presence| match presence {
        Presence::Signed { height } => {
            CliError::StillSigns { name: key.name.clone(), height, address: address.to_string() }
        }
        Presence::NoValidator { height } => CliError::NoValidator { name: key.name.clone(), height },
        Presence::OtherChain { chain_id } => {
            let problem = format!("the node is of chain {chain_id:?}, but the key is for {:?}", key.chain_id);
            wrong_argument("--comet-rpc", url, problem)
        }
        Presence::Unclear { problem } => CliError::ChainHead { url: url.to_owned(), problem },
    })
}
