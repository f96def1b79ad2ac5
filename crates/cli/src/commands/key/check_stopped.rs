//! `interlock key check-stopped`: whether a validator has stopped signing, according to new blocks of its chain.
//!
//! It needs no guard cluster, because an operator runs it before the key is added.

use crate::base::error::CliError;
use crate::base::input_file;
use crate::base::output::{self, OutputFormat};
use clap::{ArgGroup, Args};
use interlock_core::PublicKey;
use interlock_document as document;
use interlock_signer::chain_reader::{ChainReader, NotStopped};
use interlock_signer::comet_rpc::Head;
use interlock_signer::{ChainKey, chain_key, parse_public_key};
use serde::Serialize;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// Far above any key file.
const FILE_BYTES_MAX: u64 = 64 * 1024;
pub(crate) const DEFAULT_WAIT_S: u64 = 60;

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
    let node = ChainReader::new(url).map_err(unclear)?.waiting(Duration::from_secs(wait_s));
    let before = node.any_block().await.map_err(unclear)?;
    let Head { chain_id, height } = before.head.clone();
    let subject = subject("the validator", &chain_id, key.as_bytes())?;
    output::note(&format!("{chain_id} is at height {height}; waiting for new blocks"));

    let heights = match node.check_stopped(&subject, &before).await {
        Ok(heights) => heights,
        Err(NotStopped::NoNewBlocks) => {
            let voting_power = node.voting_power(height, subject.address).await.map_err(unclear)?;
            return Err(unclear(no_blocks_text(wait_s, voting_power)));
        }
        Err(cause) => return Err(not_stopped(&subject, url, cause)),
    };
    let (address, (first_height, last_height)) = (hex::encode_upper(subject.address), heights.into_inner());
    Ok(StoppedView { stopped: true, address, chain_id, first_height, last_height })
}

/// The key to look for on a chain.
pub(super) fn subject(name: &str, chain_id: &str, public_key: &[u8]) -> Result<ChainKey, CliError> {
    let chain_id = chain_id.parse().map_err(CliError::answer)?;
    chain_key(name, chain_id, public_key)
        .ok_or_else(|| CliError::PublicKey("no CometBFT validator has such a key".to_owned()))
}

pub(super) fn not_stopped(key: &ChainKey, url: &str, cause: NotStopped) -> CliError {
    let (name, url) = (key.name.clone(), url.to_owned());
    match cause {
        NotStopped::Signed { height } => {
            CliError::StillSigns { name, height, address: hex::encode_upper(key.address) }
        }
        NotStopped::NoValidator { height } => CliError::NoValidator { name, height },
        NotStopped::NoNewBlocks => CliError::ChainHead { url, problem: "it shows no new blocks".to_owned() },
        NotStopped::Unclear(problem) => CliError::ChainHead { url, problem },
    }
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
