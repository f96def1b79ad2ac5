//! Reads the key folders of a signer: with private keys for signing, without them for enrollment.

use super::EthereumError;
use interlock_core::PublicKey;
use interlock_host::Mutex;
use interlock_keystores::{KeyFailure, KeyFolder, LoadedKeys, NamedKeys};
use std::collections::BTreeSet;
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::PathBuf;
use std::time::{Duration, Instant};

/// Most failures that are logged one by one.
const FAILURES_LOGGED: usize = 10;
/// How often the progress of a long load is logged.
const PROGRESS_EVERY: Duration = Duration::from_secs(5);

/// Called with the number of finished keystores, and of all keystores.
type Progress<'a> = &'a (dyn Fn(usize, usize) + Sync);

/// A folder at the time when its keys were loaded.
#[derive(Debug, Clone)]
pub(super) struct LoadedFolder {
    path: PathBuf,
    /// Device and inode of the directory. `None`: it has none, as for keys in a cloud.
    directory: Option<(u64, u64)>,
    keys: usize,
}

impl LoadedFolder {
    fn new(folder: &KeyFolder, loaded: &LoadedKeys) -> Self {
        let directory = folder.path().metadata().ok().map(|directory| (directory.dev(), directory.ino()));
        Self { path: folder.path().to_owned(), directory, keys: loaded.keys.len() }
    }

    /// If a volume is not mounted, its mount point is another directory, and empty. An operator who removes the last
    /// key changes only the content of the same directory.
    pub(super) fn check_is_mounted(&self, now: &Self) -> Result<(), EthereumError> {
        if self.keys == 0 || now.keys > 0 || self.directory == now.directory {
            return Ok(());
        }
        let source = io::Error::other(
            "it is not the directory that had the keys, and it has none: mount its volume. The keys stay loaded",
        );
        Err(EthereumError::Folder { path: now.path.clone(), source })
    }
}

/// Loads all folders, which takes minutes with many strong keystores. Also returns the state of each folder.
pub(super) async fn load_all(
    folders: &[KeyFolder],
) -> Result<(LoadedKeys, Vec<LoadedFolder>), EthereumError> {
    let loaded = read_each(folders, |folder, progress| folder.load(progress)).await?;
    let states = folders.iter().zip(&loaded).map(|(folder, loaded)| LoadedFolder::new(folder, loaded));
    let states = states.collect();
    let mut all = LoadedKeys::default();
    for loaded in loaded {
        for (key, secret) in loaded.keys {
            all.keys.entry(key).or_insert(secret);
        }
        all.failures.extend(loaded.failures);
        all.left_out.extend(loaded.left_out);
        all.disabled.extend(loaded.disabled);
    }
    // A disabled validator may sign elsewhere, so its copy in another folder must not sign either.
    all.keys.retain(|key, _| !all.disabled.contains(key));
    log_files(&all.failures, &all.left_out);
    Ok((all, states))
}

/// Returns the public keys of all folders, and the number of files and entries without a usable key. Validators are
/// offline during enrollment. To save time, a keystore that names its key is not decrypted.
pub(super) async fn public_keys(
    folders: &[KeyFolder],
) -> Result<(BTreeSet<PublicKey>, usize), EthereumError> {
    let named = read_each(folders, |folder, progress| folder.public_keys(progress)).await?;
    let (mut keys, mut failures, mut left_out) = (BTreeSet::new(), Vec::new(), Vec::new());
    let mut all_disabled = BTreeSet::new();
    for named in named {
        let NamedKeys { keys: found, failures: failed, left_out: others, disabled } = named;
        keys.extend(found);
        failures.extend(failed);
        left_out.extend(others);
        all_disabled.extend(disabled);
    }
    keys.retain(|key| !all_disabled.contains(key));
    log_files(&failures, &left_out);
    Ok((keys, failures.len()))
}

async fn read_each<T: Send + 'static>(
    folders: &[KeyFolder],
    read: fn(&KeyFolder, Progress<'_>) -> io::Result<T>,
) -> Result<Vec<T>, EthereumError> {
    let folders = folders.to_vec();
    let read_all = move || {
        let last_logged = Mutex::new(Instant::now());
        let progress = |done: usize, of: usize| {
            let mut last_logged = last_logged.lock();
            if last_logged.elapsed() >= PROGRESS_EVERY {
                *last_logged = Instant::now();
                tracing::info!("opened {done} of {of} keystores");
            }
        };
        let read = |folder: &KeyFolder| {
            let failed = |source| EthereumError::Folder { path: folder.path().to_owned(), source };
            read(folder, &progress).map_err(failed)
        };
        folders.iter().map(read).collect()
    };
    interlock_host::blocking(read_all).await.map_err(|error| EthereumError::Task(error.to_string()))?
}

/// `left_out`: files that are no keystores, and disabled validators.
fn log_files(failures: &[KeyFailure], left_out: &[KeyFailure]) {
    for failure in failures.iter().take(FAILURES_LOGGED) {
        tracing::error!("key not loaded: {failure}");
    }
    for file in left_out.iter().take(FAILURES_LOGGED) {
        tracing::info!("left out: {file}");
    }
}
