//! Reads local watermarks without using them. They say what a signer may have signed, which a restored guard cluster
//! needs to know.

use super::file::{FORMAT_NEWEST, Marks, Record};
use super::journal::{self, JournalError};
use super::validators::{self, JournalContent, MarksError};
use super::{Mark, WatermarkError, renamed};
use interlock_core::cometbft::{ClaimedMessage, CometbftClaim, Step};
use interlock_core::ethereum::EthereumRecord;
use interlock_core::generic::GenericClaim;
use interlock_core::local_history::join_clusters;
use interlock_core::tezos::{LevelRound, TezosClaim};
use interlock_core::{ChainIdentity, Claim, ClusterId, KeyId, SignerId};
use interlock_disk::Disk;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

/// What a signer may have signed with one key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FoundWatermark {
    pub file: PathBuf,
    /// The cluster that it was enrolled in.
    pub cluster: ClusterId,
    /// All clusters that it was enrolled in. Empty: unknown.
    pub clusters: Vec<ClusterId>,
    pub key: KeyId,
    /// The signer that it belongs to. Absent in files of older releases.
    pub signer: Option<SignerId>,
    /// What it may have signed: what it signed, what it requested, and what it learned at its enrollment.
    pub claim: Claim,
    /// The chain of the key. Absent in files of older releases, and before the first start.
    pub chain: Option<ChainIdentity>,
    /// The key does not sign: `cluster` did not know it, or knew less than this.
    pub is_left_out: bool,
}

/// Reads the watermark file of one key: that of a signer that is stopped, or a copy.
///
/// # Errors
/// If the file is missing, damaged, or not a watermark.
pub fn read_watermark(disk: &dyn Disk, path: &Path) -> Result<FoundWatermark, WatermarkError> {
    let record = read_file(disk, path)?;
    let clusters = record.known_clusters();
    let (claim, chain) = match record.votes {
        Some(_) => (Claim::Tezos(tezos_claim(&record)), record.chain_id.map(ChainIdentity::Tezos)),
        None if record.is_generic == Some(true) => {
            (generic_claim(&record), record.chain_id.map(ChainIdentity::Generic))
        }
        None => (cometbft_claim(&record), record.chain_id.map(ChainIdentity::Cometbft)),
    };
    let Record { cluster, key, signer, .. } = record;
    Ok(FoundWatermark {
        file: path.to_owned(),
        cluster,
        clusters,
        key,
        signer,
        claim,
        chain,
        is_left_out: false,
    })
}

pub(super) fn read_file(disk: &dyn Disk, path: &Path) -> Result<Record, WatermarkError> {
    let unreadable = |reason: String| WatermarkError::Unreadable { path: path.to_owned(), reason };
    let content = interlock_disk::read_record(disk, path, FORMAT_NEWEST);
    Record::decode(&content.map_err(|error| unreadable(error.to_string()))?).map_err(unreadable)
}

/// The newest mark keeps its payload, because the chain may wait for this message.
fn cometbft_claim(record: &Record) -> Claim {
    let mut claim = Claim::Cometbft(CometbftClaim::floor(record.floor_height));
    for Mark { position, payload, .. } in record.all_marks() {
        let pending = Some(payload).filter(|payload| *payload != Mark::NO_PAYLOAD);
        let signed = Some(ClaimedMessage { pending, ..ClaimedMessage::at(position) });
        claim.join(&Claim::Cometbft(CometbftClaim { floor_height: 0, signed }));
    }
    claim
}

fn generic_claim(record: &Record) -> Claim {
    let floor_height = Some(record.floor_height).filter(|floor| *floor > 0);
    let mut claim = Claim::Generic(GenericClaim { floor_height, newest: None, pending: None });
    for Mark { numbers, payload, .. } in record.all_marks() {
        let pending = Some(payload).filter(|payload| *payload != Mark::NO_PAYLOAD);
        claim.join(&Claim::Generic(GenericClaim { floor_height, newest: numbers, pending }));
    }
    claim
}

/// Each kind has its own position, so a chain that needs the key continues in the next round.
fn tezos_claim(record: &Record) -> TezosClaim {
    let level = |height: u64| u32::try_from(height).unwrap_or(u32::MAX);
    let newest = |step| {
        let Marks { signed, pending } = record.marks(step);
        let newest = signed.into_iter().chain(pending).map(|mark| mark.position).max()?;
        Some(LevelRound { level: level(newest.height), round: newest.round })
    };
    TezosClaim {
        floor_level: Some(level(record.floor_height)),
        block: newest(Step::Proposal),
        preattestation: newest(Step::Prevote),
        attestation: newest(Step::Precommit),
    }
}

/// Reads all watermarks of a signer that is stopped, or copies of them. `path` is the file of one key, the journal of
/// Ethereum keys, or the state directory with all of them. The result has each key once.
///
/// # Errors
/// If anything is missing, damaged or cut short, or if a directory has files of several signers.
pub fn read_watermarks(disk: &dyn Disk, path: &Path) -> Result<Vec<FoundWatermark>, WatermarkError> {
    let found = match disk.list(path) {
        Ok(_) => of_one_signer(read_state_dir(disk, path)?)?,
        // Not a directory. Reading the path as a file reports anything else that is wrong.
        Err(_) if journal::is_journal(disk, path) => read_journal(disk, path)?,
        Err(_) => vec![read_watermark(disk, path)?],
    };
    if found.is_empty() {
        return Err(WatermarkError::None { path: path.to_owned() });
    }
    Ok(found)
}

/// Reads every watermark in a directory. A split key has two.
pub fn read_state_dir(disk: &dyn Disk, directory: &Path) -> Result<Vec<FoundWatermark>, WatermarkError> {
    let names = disk.list(directory);
    let names = names.map_err(|error| WatermarkError::Unreadable {
        path: directory.to_owned(),
        reason: error.to_string(),
    })?;
    let mut all = Vec::new();
    for name in names {
        let path = directory.join(&name);
        if name.ends_with(renamed::ENDING) || name.ends_with(renamed::SHARE_ENDING) {
            all.push(read_watermark(disk, &path)?);
        } else if path == validators::journal_path(directory) {
            all.extend(read_journal(disk, &path)?);
        }
    }
    Ok(all)
}

/// Checks that all files are of one signer, and joins those of each key.
fn of_one_signer(all: Vec<FoundWatermark>) -> Result<Vec<FoundWatermark>, WatermarkError> {
    // A file of another signer says nothing about this signer, and may be out of date for the other one.
    let mut signers = all.iter().filter_map(|found| Some((found.signer.as_ref()?, &found.file)));
    if let Some((signer, file)) = signers.next()
        && let Some((other, other_file)) = signers.find(|(other, _)| *other != signer)
    {
        return Err(WatermarkError::SeveralSigners {
            signer: signer.clone(),
            file: file.clone(),
            other: other.clone(),
            other_file: other_file.clone(),
        });
    }
    let mut keys = BTreeMap::<KeyId, FoundWatermark>::new();
    for found in all {
        match keys.get_mut(&found.key) {
            // The key is split, or its section was renamed.
            Some(known) => {
                known.claim.join(&found.claim);
                join_clusters(&mut known.clusters, &found.clusters);
                known.chain = known.chain.take().or(found.chain);
                known.signer = known.signer.take().or(found.signer);
            }
            None => drop(keys.insert(found.key, found)),
        }
    }
    Ok(keys.into_values().collect())
}

fn read_journal(disk: &dyn Disk, path: &Path) -> Result<Vec<FoundWatermark>, WatermarkError> {
    let JournalContent { owner, marks, noted } = validators::read_file(disk, path).map_err(|error| {
        let reason = match error {
            MarksError::Journal(JournalError::Damaged { reason, .. }) => reason.to_owned(),
            MarksError::Undecodable { reason, .. } => reason,
            error => error.to_string(),
        };
        WatermarkError::Unreadable { path: path.to_owned(), reason }
    })?;
    let found = |(key, newest): (KeyId, EthereumRecord)| FoundWatermark {
        file: path.to_owned(),
        cluster: owner.cluster,
        clusters: owner.clusters.clone(),
        key,
        signer: Some(owner.signer.clone()),
        claim: Claim::Ethereum(newest.claim()),
        chain: Some(ChainIdentity::Ethereum { genesis_validators_root: owner.genesis_validators_root }),
        is_left_out: noted.left_out.contains(&key),
    };
    Ok(marks.into_iter().map(found).collect())
}

#[cfg(test)]
#[path = "inspect_tests.rs"]
mod tests;
