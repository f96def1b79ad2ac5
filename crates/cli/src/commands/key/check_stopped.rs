//! `interlock key check-stopped`: whether a validator has stopped signing, according to new blocks of its chain.
//!
//! It needs no guard cluster, because an operator runs it before the key is added.

use crate::base::error::CliError;
use crate::base::input_file;
use crate::base::output::{self, OutputFormat};
use crate::commands::key::lift_quarantine::recent_blocks::{CometAddress, Presence, check_absent};
use clap::{ArgGroup, Args};
use interlock_core::PublicKey;
use interlock_document as document;
use interlock_signer::comet_rpc::{CometNode, Head};
use interlock_signer::parse_public_key;
use serde::Serialize;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

/// A vote for the first new block may have been on its way when the validator stopped.
const IN_FLIGHT_BLOCKS: u64 = 1;
/// Blocks that must not have a signature of the key.
const BLOCKS: u64 = 2;
/// Far above any key file.
const FILE_BYTES_MAX: u64 = 64 * 1024;
pub(crate) const DEFAULT_WAIT_S: u64 = 60;
const LOOK_EVERY: Duration = Duration::from_millis(200);

#[derive(Debug, Args)]
#[command(group(ArgGroup::new("whose").required(true).args(["validator", "public_key"])))]
#[command(
    after_help = "Exit codes: 0 it has stopped; 1 it still signs, or it is no validator now; 3 unknown, for example \
because the chain makes no blocks."
)]
pub(crate) struct KeyCheckStoppedArgs {
    /// RPC of a synced node of the chain, not of the stopped validator
    #[arg(long, value_name = "URL")]
    comet_rpc: String,
    /// Key file or home directory of the validator, or the output of `key read-validator`; only the public key is used
    #[arg(long, value_name = "PATH")]
    validator: Option<PathBuf>,
    /// Public key: the output of `show-validator`, or its base64
    #[arg(long, value_name = "KEY")]
    public_key: Option<String>,
    /// How long to wait for new blocks
    #[arg(long, value_name = "SECONDS", default_value_t = DEFAULT_WAIT_S, value_parser = clap::value_parser!(u64).range(1..=3600))]
    wait: u64,
    #[command(flatten)]
    output: OutputFormat,
}

/// Programs rely on the JSON names.
#[derive(Debug, Serialize)]
pub(crate) struct StoppedView {
    /// Always true: any other result is an error.
    stopped: bool,
    address: String,
    chain_id: String,
    /// The new blocks without a signature of the key.
    first_height: u64,
    last_height: u64,
}

pub(crate) async fn check_stopped(args: &KeyCheckStoppedArgs) -> Result<(), CliError> {
    let key = match (&args.validator, &args.public_key) {
        (Some(path), _) => key_in(path)?,
        (None, text) => parse_public_key(text.as_deref().unwrap_or_default())
            .map_err(|error| CliError::PublicKey(error.to_string()))?,
    };
    let view = wait_for_stop(&args.comet_rpc, &key, args.wait).await?;
    output::show(args.output, &view, StoppedView::render)
}

impl StoppedView {
    pub(crate) fn render(&self) -> String {
        format!(
            "stopped: {} did not sign heights {} and {}\n",
            self.address, self.first_height, self.last_height
        )
    }
}

/// Waits for new blocks at the node of `url`. Fails unless they show that the key no longer signs.
pub(crate) async fn wait_for_stop(url: &str, key: &PublicKey, wait_s: u64) -> Result<StoppedView, CliError> {
    let unclear = |problem: String| CliError::ChainHead { url: url.to_owned(), problem };
    let no_address = || CliError::PublicKey("no CometBFT validator has such a key".to_owned());
    let address = CometAddress::of(key.as_bytes()).ok_or_else(no_address)?;
    let node = CometNode::at(url).map_err(unclear)?;
    let status = node.status().await.map_err(unclear)?;
    if status.catching_up {
        return Err(unclear("it is still catching up".to_owned()));
    }
    let Head { chain_id, height: before } = status.head;
    output::note(&format!("{chain_id} is at height {before}; waiting for new blocks"));
    let wait = Duration::from_secs(wait_s);
    if !wait_for_height(&node, before.saturating_add(IN_FLIGHT_BLOCKS + BLOCKS), wait)
        .await
        .map_err(unclear)?
    {
        let voting_power = node.voting_power(Some(before), address.0).await.map_err(unclear)?;
        return Err(unclear(no_blocks_text(wait_s, voting_power)));
    }
    let absent = check_absent(&node, &chain_id, address, BLOCKS).await;
    let heights = absent.map_err(|presence| match presence {
        Presence::Signed { height } => {
            CliError::StillSigns { name: "the validator".to_owned(), height, address: address.to_string() }
        }
        Presence::NoValidator { height } => CliError::NoValidator { name: address.to_string(), height },
        Presence::OtherChain { chain_id } => unclear(format!("it belongs to chain {chain_id} now")),
        Presence::Unclear { problem } => unclear(problem),
    })?;
    let (first_height, last_height) = (*heights.start(), *heights.end());
    Ok(StoppedView { stopped: true, address: address.to_string(), chain_id, first_height, last_height })
}

/// The public key in a file of a validator.
fn key_in(path: &Path) -> Result<PublicKey, CliError> {
    let file = if path.is_dir() { path.join("config/priv_validator_key.json") } else { path.to_owned() };
    let wrong = |problem: String| input_file::wrong(&file, &problem);
    let text = document::read_text(&file, FILE_BYTES_MAX).map_err(|error| wrong(error.to_string()))?;
    let json: serde_json::Value = document::json(&text).map_err(|error| wrong(error.to_string()))?;
    let key = json.get("pub_key").map(ToString::to_string);
    let key = key.or_else(|| json.get("public_key")?.as_str().map(str::to_owned));
    let key = key.ok_or_else(|| wrong("it has no public key: give priv_validator_key.json".to_owned()))?;
    parse_public_key(&key).map_err(|error| wrong(error.to_string()))
}

/// Waits until the chain has reached a height. False: it took too long.
async fn wait_for_height(node: &CometNode, height: u64, wait: Duration) -> Result<bool, String> {
    let until = Instant::now() + wait;
    while node.status().await?.head.height < height {
        if Instant::now() >= until {
            return Ok(false);
        }
        tokio::time::sleep(LOOK_EVERY).await;
    }
    Ok(true)
}

/// The text for a chain without new blocks. That is no proof: this node may be disconnected from its chain. Only an
/// operator can know that it is connected.
fn no_blocks_text(seconds: u64, (own, all): (u64, u64)) -> String {
    let still = format!("no new blocks within {seconds} s");
    if u128::from(own) * 3 < u128::from(all) || all == 0 {
        return format!("{still}: wait until the chain continues, or ask another node");
    }
    format!(
        "{still}. The key has {own} of {all} voting power, so the chain stands still without it. If this node is connected to its \
            chain, the validator has stopped"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_chain_that_needs_the_key_is_told_apart() {
        assert!(no_blocks_text(60, (10, 10)).contains("has 10 of 10 voting power"));
        assert!(no_blocks_text(60, (34, 100)).contains("stands still without it"));
        assert!(no_blocks_text(60, (1, 3)).contains("stands still"), "a block needs more than two thirds");
        for other in [(33, 100), (0, 0), (0, 7)] {
            assert!(no_blocks_text(60, other).ends_with("ask another node"));
        }
    }
}
