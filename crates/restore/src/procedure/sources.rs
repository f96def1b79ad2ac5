//! Collects what shows how far the keys signed until the loss, from the sources that an operator names.
//!
//! A time is converted to a position of the chain: at each moment, an Ethereum network is in exactly one epoch.

use super::error::ProcedureError;
use crate::{FloorSource, HEAD_MARGIN_HEIGHTS, Proof};
use futures::future::try_join_all;
use interlock_core::key::WINDOW_HEIGHTS_MAX;
use interlock_core::{ChainIdentity, Digest, KeyName, SignerId, State};
use interlock_disk::RealDisk;
use interlock_messages::ethereum::{AHEAD_MAX_S, Network};
use interlock_signer::chain_reader::ChainReader;
use interlock_signer::comet_rpc::Head;
use interlock_signer::{FoundWatermark, KeyMemory, read_watermarks};
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

/// What a restore adds to the height of a chain.
const MARGIN_HEIGHTS: u64 = WINDOW_HEIGHTS_MAX + HEAD_MARGIN_HEIGHTS;

/// What shows how far the keys signed after the record was saved. Each key needs one of these.
#[derive(Debug, Default)]
pub struct Sources {
    /// State directories of stopped signers, or files in them.
    pub watermarks: Vec<PathBuf>,
    /// State directories that count only for what they remember, each with the name of its signer or agent.
    pub memories: Vec<(SignerId, PathBuf)>,
    /// The same from hosts whose certificate is revoked. Only their stops count, because an operator can undo those.
    pub revoked_memories: Vec<(SignerId, PathBuf)>,
    /// The signers still run, as in a rehearsal. So their directories are from different moments.
    pub signers_run: bool,
    /// Signing histories from a file, and votes on the chains.
    pub histories: Evidence,
    /// URLs of CometBFT nodes.
    pub comet_rpc: Vec<String>,
    /// Chain IDs, with the heights that an operator has looked up.
    pub chain_heights: Vec<(String, u64)>,
    /// Ethereum networks that are not built in, with their present epochs.
    pub chain_epochs: Vec<(Network, u64)>,
    /// The clock of this machine gives the epochs of the built-in networks.
    pub clock: bool,
    /// A stated position may be further ahead than a chain can grow.
    pub confirm_jump: bool,
    /// These keys need no source, and stay quarantined.
    pub skipped_keys: Vec<KeyName>,
}

/// The sources that were read.
#[derive(Debug, Default)]
pub struct Evidence {
    pub sources: Vec<FloorSource>,
    /// The origin of each source, as text for people.
    pub from: Vec<String>,
}

impl Evidence {
    pub fn push(&mut self, source: FloorSource, from: String) {
        self.sources.push(source);
        self.from.push(from);
    }
}

impl Sources {
    /// Reads all sources. If one fails, the restore ends, because nothing has been created yet.
    pub async fn gather(&self, state: &State, saved_at: Option<u64>) -> Result<Evidence, ProcedureError> {
        let mut found = Evidence::default();
        for path in &self.watermarks {
            if let Some(signer) = add_watermarks(&mut found, path)?.filter(|_| path.is_dir()) {
                add_memory(&mut found, state, path, &signer, !self.signers_run)?;
            }
        }
        for (owner, path) in &self.memories {
            add_memory(&mut found, state, path, owner, !self.signers_run)?;
        }
        for (owner, path) in &self.revoked_memories {
            add_memory(&mut found, state, path, owner, false)?;
        }
        found.sources.extend_from_slice(&self.histories.sources);
        found.from.extend_from_slice(&self.histories.from);

        for Head { chain_id, height } in try_join_all(self.comet_rpc.iter().map(|url| new_head(url))).await? {
            let from = format!("{chain_id} is at height {height}, with a margin of {MARGIN_HEIGHTS}");
            found.push(FloorSource::Head { chain_id, height }, from);
        }
        for (chain_id, height) in self.chain_heights.iter().cloned() {
            let from = format!("{chain_id} was stated at height {height}, with a margin of {MARGIN_HEIGHTS}");
            found.push(FloorSource::Head { chain_id, height }, from);
        }

        for (network, epoch) in &self.chain_epochs {
            let from = format!("{} is in epoch {epoch} (--chain-epoch)", network.name());
            found.push(epoch_source(network, *epoch, true), from);
        }
        if self.clock {
            let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH);
            clock(&mut found, state, saved_at, now.map_or(0, |since| since.as_secs()))?;
        }

        for key in &self.skipped_keys {
            found.push(FloorSource::Skip { key: key.clone() }, "--skip-key".to_owned());
        }
        Ok(found)
    }
}

fn add_memory(
    found: &mut Evidence,
    state: &State,
    path: &Path,
    signer: &SignerId,
    with_heights: bool,
) -> Result<(), ProcedureError> {
    let wrong = |problem| ProcedureError::Watermarks { path: path.to_owned(), problem };
    let memory = KeyMemory::read(&RealDisk, path).map_err(|error| wrong(error.to_string()))?;
    for (key, known) in memory.0 {
        let from = || format!("the memory of {signer}");
        if known.stops(state.cluster(), state.key(key).map_or(0, |record| record.version)) {
            found.push(FloorSource::Stopped { key, signer: signer.clone() }, from());
        }
        if let Some(approved) = known.approved.filter(|_| with_heights) {
            found.push(FloorSource::Reached { key, height: approved.height, by: Proof::Memory }, from());
        }
    }
    Ok(())
}

/// A node that lags would give a height below the newest signature.
async fn new_head(url: &str) -> Result<Head, ProcedureError> {
    let read = async { ChainReader::new(url)?.new_block().await };
    let unknown = |problem| ProcedureError::ChainHead { url: url.to_owned(), problem };
    Ok(read.await.map_err(unknown)?.head)
}

fn epoch_source(network: &Network, epoch: u64, is_typed: bool) -> FloorSource {
    FloorSource::Epoch {
        genesis_validators_root: network.genesis_validators_root(),
        epoch,
        slots_per_epoch: network.slots_per_epoch(),
        is_typed,
    }
}

/// Adds the newest epoch that a signer accepts now, for each built-in network that has keys in this state.
fn clock(found: &mut Evidence, state: &State, saved_at: Option<u64>, now: u64) -> Result<(), ProcedureError> {
    let root = |chain: &ChainIdentity| match chain {
        ChainIdentity::Ethereum { genesis_validators_root } => Some(*genesis_validators_root),
        _ => None,
    };
    let roots: BTreeSet<Digest> = state.keys().filter_map(|(_, record)| root(&record.chain)).collect();
    if !roots.is_empty()
        && let Some(saved_at) = saved_at.filter(|saved_at| *saved_at > now)
    {
        return Err(ProcedureError::ClockBehindBackup { now, saved_at });
    }
    for network in roots.into_iter().filter_map(Network::of_chain) {
        let Some(slot) = network.slot_at(now.saturating_add(AHEAD_MAX_S)) else {
            return Err(ProcedureError::ClockBeforeGenesis { now, network: network.name().to_owned() });
        };
        let epoch = network.epoch_of(slot).0;
        let minutes = AHEAD_MAX_S / 60;
        let from = format!("{} will be in epoch {epoch} in {minutes} minutes, by the clock", network.name());
        found.push(epoch_source(&network, epoch, false), from);
    }
    Ok(())
}

/// Returns their signer, if they name it.
fn add_watermarks(found: &mut Evidence, path: &Path) -> Result<Option<SignerId>, ProcedureError> {
    let mut owner = None;
    let wrong = |problem: String| ProcedureError::Watermarks { path: path.to_owned(), problem };
    for watermark in read_watermarks(&RealDisk, path).map_err(|error| wrong(error.to_string()))? {
        let FoundWatermark { file, key, signer, claim, chain, clusters, .. } = watermark;
        let whose = signer.as_ref().map_or_else(|| file.display().to_string(), ToString::to_string);
        let file = file.canonicalize().map_err(|error| wrong(error.to_string()))?;
        owner = owner.or_else(|| signer.clone());
        let source = FloorSource::Watermark { key, claim, signer, file, chain, clusters };
        found.push(source, format!("local watermark of {whose}"));
    }
    Ok(owner)
}

#[cfg(test)]
#[path = "sources_tests.rs"]
mod tests;
