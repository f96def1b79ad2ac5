//! Finds secrets that defeat a split key: the whole key, and other shares of it. It reads the content of each file, so
//! the name does not matter.

use crate::config::SignerConfig;
use crate::doctor::{Finding, OwnKey};
use interlock_disk::RealDisk;
use interlock_gate::watermark::{read_record, share_path_of};
use interlock_keystores::{KeyPlace, Secret, secret_in};
use std::collections::{BTreeSet, VecDeque};
use std::path::{Path, PathBuf};

const KEY_LEFT: &str = "key-left";
/// `key-file split` writes `DIR/SIGNER/share.json`.
const DEPTH_MAX: usize = 2;
/// Most files and directories that are read.
const ENTRIES_MAX: usize = 10_000;

/// Searches the directories of the shares and of the certificate, and the state directory.
pub(super) fn check(config: &SignerConfig, keys: &[OwnKey], findings: &mut Vec<Finding>) {
    let mut split = Vec::new();
    for (key, own) in config.keys.iter().zip(keys) {
        if let (KeyPlace::Share(share), Some(public_key)) = (&key.place, own.public_key) {
            split.push((&key.name, public_key, share.file.as_path()));
        }
    }
    if split.is_empty() {
        return;
    }
    let in_use: BTreeSet<PathBuf> = split.iter().filter_map(|(.., file)| file.canonicalize().ok()).collect();
    let beside = split.iter().map(|(.., file)| *file).chain([config.tls.key.as_path()]);
    let roots = beside.map(interlock_disk::directory_of).chain([config.state_dir.as_path()]);
    let (files, is_complete) = files_below(roots);
    for file in files.difference(&in_use) {
        let Some((secret, public_key)) = secret_in(file) else { continue };
        let Some((name, ..)) = split.iter().find(|(_, ours, _)| *ours == public_key) else { continue };
        let (message, fix) = match secret {
            Secret::WholeKey => (
                format!("it is the whole key {name}: who takes this machine needs no other share"),
                "when the split key signs, destroy this file: see docs/operating/split-keys.md",
            ),
            Secret::Share => (
                format!(
                    "it is a second share of key {name}: with a share of the same split, it can be the key"
                ),
                "when all signers sign with their present shares, destroy this file",
            ),
        };
        // Until the first signature, the file may be the only way back.
        let shares = read_record(&RealDisk, &share_path_of(&config.state_dir, name));
        let has_signed = shares.is_ok_and(|record| record.newest.is_some());
        let finding = if has_signed { Finding::wrong } else { Finding::warning };
        findings.push(finding(KEY_LEFT, file.display(), message, fix));
    }
    if !is_complete {
        let message = format!("only {ENTRIES_MAX} files were searched for copies of the split keys");
        let fix = "keep the shares in a directory of their own";
        findings.push(Finding::warning(KEY_LEFT, "shares", message, fix));
    }
}

/// The regular files with their real paths, and whether these are all. Links to directories are not followed.
fn files_below<'a>(roots: impl Iterator<Item = &'a Path>) -> (BTreeSet<PathBuf>, bool) {
    let roots: BTreeSet<PathBuf> = roots.filter_map(|root| root.canonicalize().ok()).collect();
    let mut directories: VecDeque<_> = roots.into_iter().map(|root| (root, 0)).collect();
    let (mut files, mut count) = (BTreeSet::new(), 0);
    while let Some((directory, depth)) = directories.pop_front() {
        for entry in std::fs::read_dir(directory).into_iter().flatten().flatten() {
            count += 1;
            if count > ENTRIES_MAX {
                return (files, false);
            }
            if entry.file_type().is_ok_and(|kind| kind.is_dir()) {
                directories.extend((depth < DEPTH_MAX).then(|| (entry.path(), depth + 1)));
            } else {
                files.extend(entry.path().canonicalize().ok().filter(|file| file.is_file()));
            }
        }
    }
    (files, true)
}
