//! The directory with one file for each chain.

use crate::config::{ConfigError, ConfigFile};
use interlock_signer::{KEYS_MAX, KeyConfig};
use serde::Deserialize;
use std::path::{Path, PathBuf};

/// The `chain_dir` that `interlock setup` writes.
pub(super) const OF_SETUP: &str = "chains";

/// A file without a key is an error: it may be half written.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct ChainFile {
    key: Vec<KeyConfig>,
}

/// The chain files, in the order of their names.
pub(super) fn list(config: &ConfigFile, chain_dir: Option<&Path>) -> Result<Vec<PathBuf>, ConfigError> {
    let Some(chain_dir) = chain_dir else { return Ok(Vec::new()) };
    let directory = &*config.directory().join(chain_dir);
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
    paths.retain(|path| is_chain_file(path));
    if paths.len() > KEYS_MAX {
        return Err(config.wrong(format!("chain_dir has {} files: give at most {KEYS_MAX}", paths.len())));
    }
    paths.sort();
    Ok(paths)
}

/// The sections of one file. Their paths start in `base`.
pub fn read(path: &Path, base: &Path) -> Result<Vec<KeyConfig>, ConfigError> {
    let mut keys = ConfigFile::read::<ChainFile>(path)?.1.key;
    keys.iter_mut().for_each(|key| key.resolve_paths(base));
    Ok(keys)
}

/// Lock files of editors do not count, and neither do the files that macOS adds to archives.
pub fn is_chain_file(path: &Path) -> bool {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    name.ends_with(".toml") && !name.starts_with(".#") && !name.starts_with("._")
}
