//! The options that show how far the keys signed until the loss.

use crate::base::error::CliError;
use crate::base::input_file::wrong;
use crate::operator::signing_history::{CLAIMS_BYTES_MAX, KeyClaim, parse_root};
use crate::operator::{argument, wrong_argument};
use clap::Args;
use interlock_core::KeyName;
use interlock_document::{self as document, read_text};
use interlock_messages::ethereum::Network;
use interlock_restore::{ClaimOrigin, FloorSource};
use interlock_restore::{Evidence, Sources};
use std::path::{Path, PathBuf};

/// Far above any network's configuration.
const NETWORK_BYTES_MAX: u64 = 1024 * 1024;

/// What shows how far the keys signed after the record was saved. Each key needs one of these.
#[derive(Debug, Args)]
#[command(next_help_heading = "How far the keys signed until the loss; at least one for each key")]
pub(crate) struct FloorFlags {
    /// Local watermarks of a stopped signer: its state directory, or a file of it. Repeat for every signer
    #[arg(long = "watermark", value_name = "PATH")]
    pub(crate) watermarks: Vec<PathBuf>,
    /// RPC of a CometBFT node that is not catching up; repeat for every chain
    #[arg(long = "comet-rpc", value_name = "URL")]
    pub(crate) comet_rpc: Vec<String>,
    /// Newest height of a chain, looked up after all signers stopped; repeat for every chain. Not for Ethereum
    #[arg(long = "chain-height", value_name = "CHAIN=HEIGHT")]
    pub(crate) chain_heights: Vec<String>,
    /// For Ethereum keys: exclude everything that a signer accepts now. The clock of this machine must be right
    #[arg(long)]
    pub(crate) clock: bool,
    /// For an Ethereum network that is not built in: its present epoch, after its genesis validators root
    #[arg(long = "chain-epoch", value_name = "ROOT=EPOCH", requires = "network_config")]
    pub(crate) chain_epochs: Vec<String>,
    /// config.yaml of the network in --chain-epoch
    #[arg(long, value_name = "FILE")]
    pub(crate) network_config: Option<PathBuf>,
    /// Signing histories, one line of JSON for each key, with "by_hand": true for positions looked up after the loss
    #[arg(long, value_name = "FILE")]
    pub(crate) claims: Option<PathBuf>,
    /// Only for Ethereum keys, and the same as --clock: other keys need the height of their chain
    #[arg(long, value_name = "HEIGHTS")]
    pub(crate) bump_heights: Option<u64>,
    /// Accept a stated position that is further above the known one than a chain can grow since then
    #[arg(long)]
    pub(crate) confirm_jump: bool,
    /// Restore the other keys even if nothing covers this one. It stays quarantined until its history is known
    #[arg(long = "skip-key", value_name = "NAME")]
    pub(crate) skipped_keys: Vec<String>,
}

impl FloorFlags {
    /// Whether the operator named no source.
    pub(crate) fn is_empty(&self) -> bool {
        self.watermarks.is_empty()
            && self.claims.is_none()
            && self.comet_rpc.is_empty()
            && self.chain_heights.is_empty()
            && self.chain_epochs.is_empty()
            && self.skipped_keys.is_empty()
            && !self.clock
            && self.bump_heights.is_none()
    }

    /// Checks the values, and reads the files of `--claims` and `--network-config`.
    pub(crate) fn read(&self) -> Result<Sources, CliError> {
        let mut sources = Sources {
            watermarks: self.watermarks.clone(),
            comet_rpc: self.comet_rpc.clone(),
            clock: self.clock || self.bump_heights.is_some(),
            confirm_jump: self.confirm_jump,
            skipped_keys: self.skipped()?,
            ..Sources::default()
        };
        if let Some(file) = &self.claims {
            add_claims(&mut sources.histories, file)?;
        }
        for text in &self.chain_heights {
            let (chain_id, height) = parse_pair("--chain-height", text)?;
            sources.chain_heights.push((chain_id.to_owned(), height));
        }
        for text in &self.chain_epochs {
            sources.chain_epochs.push(self.epoch(text)?);
        }
        Ok(sources)
    }

    pub(crate) fn skipped(&self) -> Result<Vec<KeyName>, CliError> {
        self.skipped_keys.iter().map(|name| argument("--skip-key", name, KeyName::parse(name))).collect()
    }

    fn epoch(&self, text: &str) -> Result<(Network, u64), CliError> {
        const FLAG: &str = "--chain-epoch";
        let (name, epoch) = parse_pair(FLAG, text)?;
        if Network::named(name).is_some() {
            return Err(wrong_argument(FLAG, text, "this network is built in: use --clock"));
        }
        let genesis_validators_root = parse_root(name)
            .ok_or_else(|| wrong_argument(FLAG, text, "use ROOT=EPOCH, with a root of 64 hex digits"))?;
        if let Some(network) = Network::of_chain(genesis_validators_root) {
            return Err(wrong_argument(FLAG, text, format!("{} is built in: use --clock", network.name())));
        }
        let file = self.network_config.as_deref().ok_or_else(|| {
            wrong_argument(FLAG, text, "it needs --network-config, for the number of slots in an epoch")
        })?;
        let config = read_text(file, NETWORK_BYTES_MAX).map_err(|error| wrong(file, &error))?;
        let network =
            Network::from_config(&config, genesis_validators_root).map_err(|error| wrong(file, &error))?;
        Ok((network, epoch))
    }
}

/// Parses `NAME=NUMBER`.
fn parse_pair<'a>(flag: &'static str, text: &'a str) -> Result<(&'a str, u64), CliError> {
    let wrong = || wrong_argument(flag, text, "use CHAIN=NUMBER, such as cosmoshub-4=21000000");
    let (name, number) = text.rsplit_once('=').filter(|(name, _)| !name.is_empty()).ok_or_else(wrong)?;
    Ok((name, number.parse().map_err(|_| wrong())?))
}

fn add_claims(found: &mut Evidence, file: &Path) -> Result<(), CliError> {
    let text = read_text(file, CLAIMS_BYTES_MAX).map_err(|error| wrong(file, &error))?;
    let entries = document::json_entries::<KeyClaim>(&text).map_err(|error| wrong(file, &error))?;
    if entries.is_empty() {
        return Err(wrong(file, &"it has no signing history"));
    }
    for (place, line) in entries {
        let wrong = |problem: String| wrong(file, &format!("{place}: {problem}"));
        let key = argument("name", &line.name, KeyName::parse(&line.name))?;
        let claim = line.claim().map_err(|error| wrong(error.to_string()))?;
        let origin = line.origin().map_err(|error| wrong(error.to_string()))?;
        let by_hand = if origin == ClaimOrigin::ByHand { ", by hand" } else { "" };
        let from = format!("{}, {place}{by_hand}", file.display());
        found.push(FloorSource::Claim { key, claim, origin }, from);
    }
    Ok(())
}

#[cfg(test)]
#[path = "flags_tests.rs"]
mod tests;
