//! Collects what shows how far the keys signed until the loss, from the sources that an operator names.
//!
//! A time is converted to a position of the chain: at each moment, an Ethereum network is in exactly one epoch.

use crate::error::CliError;
use crate::input_file::wrong;
use crate::operator::{argument, wrong_argument};
use crate::signing_history::{CLAIMS_BYTES_MAX, KeyClaim, parse_root};
use clap::Args;
use interlock_core::key::WINDOW_HEIGHTS_MAX;
use interlock_core::{ChainIdentity, Digest, KeyName, State};
use interlock_disk::RealDisk;
use interlock_document::{self as document, read_text};
use interlock_messages::ethereum::{AHEAD_MAX_S, Network};
use interlock_restore::{ClaimOrigin, FloorSource, HEAD_MARGIN_HEIGHTS};
use interlock_signer::{FoundWatermark, comet_rpc, read_watermarks};
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

/// What a restore adds to the height of a chain.
const MARGIN_HEIGHTS: u64 = WINDOW_HEIGHTS_MAX + HEAD_MARGIN_HEIGHTS;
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

/// The sources that were read.
#[derive(Debug, Default)]
pub(crate) struct Evidence {
    pub(crate) sources: Vec<FloorSource>,
    /// The origin of each source, as text for people.
    pub(crate) from: Vec<String>,
}

impl Evidence {
    pub(super) fn push(&mut self, source: FloorSource, from: String) {
        self.sources.push(source);
        self.from.push(from);
    }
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

    /// Reads all sources. If one fails, the command ends, because nothing has been created yet.
    pub(crate) async fn gather(&self, state: &State, saved_at: Option<u64>) -> Result<Evidence, CliError> {
        let mut found = Evidence::default();
        for path in &self.watermarks {
            add_watermarks(&mut found, path)?;
        }
        if let Some(file) = &self.claims {
            add_claims(&mut found, file)?;
        }
        for url in &self.comet_rpc {
            let unknown = |problem| CliError::ChainHead { url: url.clone(), problem };
            let comet_rpc::Head { chain_id, height } = comet_rpc::head(url).await.map_err(unknown)?;
            let from = format!("{chain_id} is at height {height}, with a margin of {MARGIN_HEIGHTS}");
            found.push(FloorSource::Head { chain_id, height, is_typed: false }, from);
        }
        for text in &self.chain_heights {
            let (chain_id, height) = parse_pair("--chain-height", text)?;
            let from = format!("{chain_id} was stated at height {height}, with a margin of {MARGIN_HEIGHTS}");
            found.push(FloorSource::Head { chain_id: chain_id.to_owned(), height, is_typed: true }, from);
        }
        for text in &self.chain_epochs {
            self.epoch(&mut found, text)?;
        }
        if self.clock || self.bump_heights.is_some() {
            let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH);
            clock(&mut found, state, saved_at, now.map_or(0, |since| since.as_secs()))?;
        }
        for name in &self.skipped_keys {
            let key = argument("--skip-key", name, KeyName::parse(name))?;
            found.push(FloorSource::Skip { key }, "--skip-key".to_owned());
        }
        Ok(found)
    }

    fn epoch(&self, found: &mut Evidence, text: &str) -> Result<(), CliError> {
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
        let slots_per_epoch = network.slots_per_epoch();
        let from = format!("{} is in epoch {epoch} ({FLAG})", network.name());
        let source = FloorSource::Epoch { genesis_validators_root, epoch, slots_per_epoch, is_typed: true };
        found.push(source, from);
        Ok(())
    }
}

/// Parses `NAME=NUMBER`.
fn parse_pair<'a>(flag: &'static str, text: &'a str) -> Result<(&'a str, u64), CliError> {
    let wrong = || wrong_argument(flag, text, "use CHAIN=NUMBER, such as cosmoshub-4=21000000");
    let (name, number) = text.rsplit_once('=').filter(|(name, _)| !name.is_empty()).ok_or_else(wrong)?;
    Ok((name, number.parse().map_err(|_| wrong())?))
}

/// Adds the newest epoch that a signer accepts now, for each built-in network that has keys in this state.
fn clock(found: &mut Evidence, state: &State, saved_at: Option<u64>, now: u64) -> Result<(), CliError> {
    let root = |chain: &ChainIdentity| match chain {
        ChainIdentity::Ethereum { genesis_validators_root } => Some(*genesis_validators_root),
        _ => None,
    };
    let roots: BTreeSet<Digest> = state.keys().filter_map(|(_, record)| root(&record.chain)).collect();
    if !roots.is_empty()
        && let Some(saved_at) = saved_at.filter(|saved_at| *saved_at > now)
    {
        let problem = format!(
            "the clock of this machine is {} s behind the time when the backup was saved: set the clock",
            saved_at - now
        );
        return Err(wrong_argument("--clock", &now.to_string(), problem));
    }
    for network in roots.into_iter().filter_map(Network::of_chain) {
        let Some(slot) = network.slot_at(now.saturating_add(AHEAD_MAX_S)) else {
            let problem = format!("it is before the first slot of {}: set the clock", network.name());
            return Err(wrong_argument("--clock", &now.to_string(), problem));
        };
        let epoch = network.epoch_of(slot).0;
        let genesis_validators_root = network.genesis_validators_root();
        let slots_per_epoch = network.slots_per_epoch();
        let minutes = AHEAD_MAX_S / 60;
        let from = format!("{} will be in epoch {epoch} in {minutes} minutes, by the clock", network.name());
        let source = FloorSource::Epoch { genesis_validators_root, epoch, slots_per_epoch, is_typed: false };
        found.push(source, from);
    }
    Ok(())
}

fn add_watermarks(found: &mut Evidence, path: &Path) -> Result<(), CliError> {
    for watermark in read_watermarks(&RealDisk, path).map_err(|error| wrong(path, &error))? {
        let FoundWatermark { file, key, signer, claim, chain, clusters, .. } = watermark;
        let whose = signer.as_ref().map_or_else(|| file.display().to_string(), ToString::to_string);
        let file = file.canonicalize().map_err(|error| wrong(path, &error))?;
        let source = FloorSource::Watermark { key, claim, signer, file, chain, clusters };
        found.push(source, format!("local watermark of {whose}"));
    }
    Ok(())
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
#[path = "sources_tests.rs"]
mod tests;
