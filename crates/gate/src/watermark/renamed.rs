//! A watermark file has the name of its `[[key]]` section, but belongs to the key. After an operator renames the
//! section, the file is found by its key, and gets the new name.
//!
//! A key never has two files that disagree. An unreadable file may be the missing one, so it is an error.

use super::{WatermarkError, path_of, read_record, share_path_of};
use interlock_core::{KeyId, KeyName};
use interlock_disk::{Disk, DiskError, RecordError};
use std::path::{Path, PathBuf};

/// Ending of the file of one key.
pub(super) const ENDING: &str = ".watermark";
/// Ending of the second file of a split key.
pub(super) const SHARE_ENDING: &str = ".share-watermark";

fn unusable(name: &KeyName) -> impl Fn(DiskError) -> WatermarkError {
    |error| WatermarkError::Unusable { key: name.clone(), source: RecordError::Disk(error) }
}

/// Renames the watermark of this key to the name of its section, which has no file yet. Returns the old path. `None`:
/// this directory has no watermark of this key.
pub fn take_over(
    disk: &dyn Disk,
    state_dir: &Path,
    name: &KeyName,
    key: KeyId,
) -> Result<Option<PathBuf>, WatermarkError> {
    let found = find_renamed(disk, state_dir, name, key)?;
    if let Some(file) = &found {
        // Rename the share watermark first. After a crash, this runs again only if the main file has its old name.
        let share_file = file.with_extension(&SHARE_ENDING[1..]);
        match disk.rename(&share_file, &share_path_of(state_dir, name)) {
            Err(error) if !error.is_not_found() => return Err(unusable(name)(error)),
            _ => {}
        }
        // Without this, a power cut may keep the second rename and lose the first.
        disk.sync_dir(state_dir).map_err(unusable(name))?;
        disk.rename(file, &path_of(state_dir, name)).map_err(unusable(name))?;
        disk.sync_dir(state_dir).map_err(unusable(name))?;
    }
    Ok(found)
}

/// Finds the watermark of this key under any name.
pub fn find_renamed(
    disk: &dyn Disk,
    state_dir: &Path,
    name: &KeyName,
    key: KeyId,
) -> Result<Option<PathBuf>, WatermarkError> {
    let mut found: Option<PathBuf> = None;
    for file in disk.list(state_dir).map_err(unusable(name))?.iter().filter(|file| file.ends_with(ENDING)) {
        let path = state_dir.join(file);
        let record = read_record(disk, &path).map_err(|error| {
            let key = name.clone();
            let reason = error.to_string();
            WatermarkError::MayBeRenamed { key, path: path.clone(), reason }
        })?;
        if record.key != key {
            continue;
        }
        if let Some(first) = found.replace(path.clone()) {
            return Err(WatermarkError::SeveralFiles { key: name.clone(), first, second: path });
        }
    }
    Ok(found)
}

#[cfg(test)]
#[path = "renamed_tests.rs"]
mod tests;
