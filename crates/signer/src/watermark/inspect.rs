//! Reads local watermarks without using them. They say what a signer may have signed, which a restored guard cluster
//! needs to know.

use super::journal::{self, JournalError};
use super::validators::{self, MarksError};
use super::{WatermarkError, read_record, renamed};
use interlock_core::cometbft::{ClaimedMessage, CometbftClaim};
use interlock_core::ethereum::EthereumRecord;
use interlock_core::tezos::TezosClaim;
use interlock_core::{Claim, ClusterId, KeyId, SignerId};
use interlock_disk::Disk;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

/// What a signer may have signed with one key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FoundWatermark {
    pub file: PathBuf,
    /// The cluster that it was enrolled in.
    pub cluster: ClusterId,
    pub key: KeyId,
    /// The signer that it belongs to. Absent in files of older releases.
    pub signer: Option<SignerId>,
    /// What it may have signed: what it signed, what it requested, and what it learned at its enrollment.
    pub claim: Claim,
}

/// Reads the watermark file of one key: that of a signer that is stopped, or a copy.
///
/// # Errors
/// If the file is missing, damaged, or not a watermark.
pub fn read_watermark(disk: &dyn Disk, path: &Path) -> Result<FoundWatermark, WatermarkError> {
    let found = read_record(disk, path)?;
    let signed =
        found.newest.map(|mark| ClaimedMessage { position: mark.position, content: None, block: None });
    let claim = if found.by_kind {
        let level = found.newest.map_or(0, |mark| mark.position.height).max(found.floor_height);
        let floor_level = Some(u32::try_from(level).unwrap_or(u32::MAX));
        Claim::Tezos(TezosClaim { floor_level, ..TezosClaim::default() })
    } else {
        Claim::Cometbft(CometbftClaim { floor_height: found.floor_height, signed })
    };
    let (cluster, key, signer) = (found.cluster, found.key, found.signer);
    Ok(FoundWatermark { file: path.to_owned(), cluster, key, signer, claim })
}

/// Reads all watermarks of a signer that is stopped, or copies of them. `path` is the file of one key, the journal of
/// Ethereum keys, or the state directory with all of them. The result has each key once.
///
/// # Errors
/// If anything is missing, damaged or cut short, or if a directory has files of several signers.
pub fn read_watermarks(disk: &dyn Disk, path: &Path) -> Result<Vec<FoundWatermark>, WatermarkError> {
    let found = match disk.list(path) {
        Ok(names) => read_directory(disk, path, &names)?,
        // Not a directory. Reading the path as a file reports anything else that is wrong.
        Err(_) if journal::is_journal(disk, path) => read_journal(disk, path)?,
        Err(_) => vec![read_watermark(disk, path)?],
    };
    if found.is_empty() {
        return Err(WatermarkError::None { path: path.to_owned() });
    }
    Ok(found)
}

fn read_directory(
    disk: &dyn Disk,
    directory: &Path,
    names: &[String],
) -> Result<Vec<FoundWatermark>, WatermarkError> {
    let mut all = Vec::new();
    for name in names {
        let path = directory.join(name);
        if name.ends_with(renamed::ENDING) {
            all.push(read_watermark(disk, &path)?);
        } else if path == validators::journal_path(directory) {
            all.extend(read_journal(disk, &path)?);
        }
    }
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
            // The section of this key was renamed, and both files are there.
            Some(known) => {
                known.claim = merge_claims(&known.claim, &found.claim);
                known.signer = known.signer.take().or(found.signer);
            }
            None => drop(keys.insert(found.key, found)),
        }
    }
    Ok(keys.into_values().collect())
}

/// Combines what two files of one key say. A key is for one chain, so both claims are of the same type.
fn merge_claims(one: &Claim, other: &Claim) -> Claim {
    match (one, other) {
        (Claim::Cometbft(one), Claim::Cometbft(other)) => Claim::Cometbft(CometbftClaim {
            floor_height: one.floor_height.max(other.floor_height),
            signed: one.signed.into_iter().chain(other.signed).max_by_key(|signed| signed.position),
        }),
        (Claim::Tezos(one), Claim::Tezos(other)) => {
            Claim::Tezos(TezosClaim { floor_level: one.floor_level.max(other.floor_level), ..*one })
        }
        _ => one.clone(),
    }
}

fn read_journal(disk: &dyn Disk, path: &Path) -> Result<Vec<FoundWatermark>, WatermarkError> {
    let (owner, marks) = validators::read_file(disk, path).map_err(|error| {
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
        key,
        signer: Some(owner.signer.clone()),
        claim: Claim::Ethereum(newest.claim()),
    };
    Ok(marks.into_iter().map(found).collect())
}

#[cfg(test)]
#[path = "inspect_tests.rs"]
mod tests;
