//! The directory with one file for each chain, and its reload.

use crate::config::{ConfigError, ConfigFile};
use crate::error::CommandError;
use interlock_signer::{KEYS_MAX, KeyConfig, Signer};
use serde::Deserialize;
use std::path::{Path, PathBuf};
use tokio::signal::unix::Signal;

/// The `chain_dir` that `interlock setup` writes.
const OF_SETUP: &str = "chains";

/// A file without a key is an error: it may be half written.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct ChainFile {
    key: Vec<KeyConfig>,
}

/// The sections of all files `*.toml`, in the order of their names. Lock files of editors do not count.
pub(super) fn read(config: &ConfigFile, directory: &Path) -> Result<Vec<KeyConfig>, ConfigError> {
    // `interlock setup` names this directory before the first chain file exists. Any other name may be a typing error.
    let is_absent =
        directory.symlink_metadata().is_err_and(|error| error.kind() == std::io::ErrorKind::NotFound);
    if is_absent && directory == config.directory().join(OF_SETUP) {
        return Ok(Vec::new());
    }
    config.require_directory("chain_dir", directory)?;
    let entries =
        std::fs::read_dir(directory).and_then(|entries| entries.map(|entry| Ok(entry?.path())).collect());
    let mut paths: Vec<PathBuf> =
        entries.map_err(|source| ConfigError::Unreadable { path: directory.into(), source })?;
    paths.retain(|path| {
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        name.ends_with(".toml") && !name.starts_with(".#")
    });
    if paths.len() > KEYS_MAX {
        return Err(config.wrong(format!("chain_dir has {} files: give at most {KEYS_MAX}", paths.len())));
    }
    paths.sort();
    let mut keys = Vec::new();
    for path in paths {
        keys.extend(ConfigFile::read::<ChainFile>(&path)?.1.key);
    }
    Ok(keys)
}

/// Reloads the keys at each of the `hangups`, until the signer must end.
pub(super) async fn follow(signer: &mut Signer, path: &Path, mut hangups: Option<Signal>) -> CommandError {
    let directory = path.with_file_name(OF_SETUP);
    let mut existed = directory.exists();
    loop {
        tokio::select! {
            lost = signer.lost() => return CommandError::SignerStopped(lost),
            Some(()) = async { hangups.as_mut()?.recv().await } => {}
        }
        let mut sections =
            super::read(path).map(|(_, config)| config.keys).map_err(|error| error.to_string());
        let exists = directory.exists();
        if existed && !exists {
            sections = Err(format!("{} is gone: put it back, or create it empty", directory.display()));
        }
        existed |= exists;
        if let Err(problem) = signer.reload(sections).await {
            tracing::error!("keys not reloaded, the old ones stay: {problem}");
        }
    }
}
