//! Decides whether the operator has copies of the secrets that hosts have. Only the content of a file counts.
//!
//! It compares the public halves of shares, so the whole key is never in memory.

use super::secrets::digest_of;
use crate::base::input_file::{FILE_BYTES_MAX, read_bytes};
use interlock_signer::{Description, PublicShare, sets_of, share_in};
use std::path::{Path, PathBuf};

/// A share is three levels below `KEY.secrets`.
const DEPTH_MAX: usize = 5;
/// Most further shares that are tried for a set.
const OTHERS_MAX: usize = 16;

/// A secret on a host.
#[derive(Debug)]
pub(super) struct Original {
    pub(super) host: String,
    pub(super) path: String,
    pub(super) digest: String,
}

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum NoCopy {
    #[error("has no copy of {host}:{path}")]
    Missing { host: String, path: String },
    #[error("has copies of the shares, but they do not give the key")]
    DoNotFit,
}

struct OwnFile {
    path: PathBuf,
    digest: String,
    /// The public key, and the public half.
    share: Option<([u8; 32], PublicShare)>,
}

/// Files on the operator's machine.
pub(super) struct Copies(Vec<OwnFile>);

/// The shares that were made together.
pub(super) struct Split {
    public_key: [u8; 32],
    description: Description,
}

impl Copies {
    /// Reads a file, or all files below a directory. A link in it, or an unreadable file, is no copy.
    pub(super) fn read(place: &Path, originals: &[Original]) -> Self {
        let mut paths = Vec::new();
        list(place, DEPTH_MAX, &mut paths);
        paths.sort();
        paths.dedup();
        // The script may run on a signer, where an original would count as its own copy.
        let originals: Vec<_> =
            originals.iter().filter_map(|it| Path::new(&it.path).canonicalize().ok()).collect();
        paths.retain(|path| !originals.contains(path));

        let read = |path: PathBuf| {
            Some(OwnFile { digest: digest_of(&read_bytes(&path).ok()?), share: share_in(&path), path })
        };
        Self(paths.into_iter().filter_map(read).collect())
    }

    /// Each original needs an exact copy. With a threshold, the copies must also give the key: returns their split.
    pub(super) fn cover(
        &self,
        originals: &[Original],
        threshold: Option<u16>,
    ) -> Result<Option<Split>, NoCopy> {
        let mut shares = Vec::new();
        for Original { host, path, digest } in originals {
            let copy = self.0.iter().find(|file| file.digest == *digest);
            shares
                .push(copy.ok_or_else(|| NoCopy::Missing { host: host.clone(), path: path.clone() })?.share);
        }
        let Some(threshold) = threshold.filter(|_| !shares.is_empty()) else { return Ok(None) };

        let shares: Option<Vec<_>> = shares.into_iter().collect();
        shares.and_then(|shares| self.split_of(&shares, threshold)).map(Some).ok_or(NoCopy::DoNotFit)
    }

    /// After an interrupted run, fewer hosts than the threshold have a share. Further copies then complete the set.
    fn split_of(&self, shares: &[([u8; 32], PublicShare)], threshold: u16) -> Option<Split> {
        let (public_key, _) = *shares.first()?;
        let of_key = self.0.iter().filter_map(|file| file.share).filter(|(key, _)| *key == public_key);
        let mut halves = Vec::new();
        let mut others = Vec::new();
        for (_, half) in shares {
            if !halves.contains(half) {
                halves.push(*half);
            }
        }
        for (_, half) in of_key {
            if !halves.contains(&half) && !others.contains(&half) && others.len() < OTHERS_MAX {
                others.push(half);
            }
        }

        let missing = usize::from(threshold).saturating_sub(halves.len());
        let derive = |more: Vec<&PublicShare>| {
            let set: Vec<_> = halves.iter().chain(more).copied().collect();
            Description::derive(&public_key, threshold, &set)
        };
        let description = sets_of(&others, missing).find_map(derive)?;
        halves.iter().all(|half| description.contains(half)).then_some(Split { public_key, description })
    }

    /// The shares of the same key that are of another split.
    pub(super) fn old_shares(&self, split: &Split) -> Vec<&Path> {
        let is_old = |(key, half): ([u8; 32], PublicShare)| {
            key == split.public_key && !split.description.contains(&half)
        };
        self.0.iter().filter(|file| file.share.is_some_and(is_old)).map(|file| file.path.as_path()).collect()
    }
}

fn list(place: &Path, depth: usize, found: &mut Vec<PathBuf>) {
    let Ok(metadata) = place.metadata() else { return };
    if metadata.is_file() && metadata.len() <= FILE_BYTES_MAX {
        found.extend(place.canonicalize());
    } else if metadata.is_dir() && depth > 0 {
        // A link may lead to an original under another name, for example on a mounted disk of a signer.
        let entries = place.read_dir().into_iter().flatten().flatten();
        for entry in entries.filter(|entry| !entry.path().is_symlink()) {
            list(&entry.path(), depth - 1, found);
        }
    }
}

#[cfg(test)]
#[path = "copies_tests.rs"]
mod tests;
