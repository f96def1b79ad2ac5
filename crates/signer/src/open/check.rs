//! Finds out whether files would start a key. It writes nothing and contacts no key store, so it can run beside a
//! signer.

use super::{Sections, StartError, check_process, open_baker_https, open_private_key};
use crate::config::{KeyConfig, SignerConfig};
use interlock_disk::{Disk, RealDisk};
use interlock_gate::StoreError;
use interlock_gate::watermark::{path_of, read_record, share_path_of};
use interlock_keystores::{KeyError, KeyPlace, StoredKey};
use std::fs::File;
use std::io::ErrorKind;
use std::path::PathBuf;

/// The files of one key, if none of them is wrong.
pub(crate) struct KeyFiles {
    /// `None`: it is in a key store.
    pub(crate) key: Option<StoredKey>,
    /// A local watermark that cannot be found. Before the enrollment, that is normal.
    pub(crate) missing_watermark: Option<PathBuf>,
}

/// Checks all that a start needs on this machine, except that the keys are enrolled. Returns the number of keys in key
/// stores. Call it inside a tokio runtime.
///
/// # Errors
/// As [`crate::Signer::start`].
pub fn check_start(config: &SignerConfig) -> Result<usize, StartError> {
    config.check()?;
    check_process(config)?;
    open_baker_https(config)?;

    let mut sections = Sections::default();
    let mut in_stores = 0;
    for section in &config.keys {
        match check_files(&RealDisk, config, section)?.key {
            Some(key) => sections.add(&section.name, &key)?,
            None => in_stores += 1,
        }
    }
    Ok(in_stores)
}

pub(crate) fn check_files(
    disk: &dyn Disk,
    config: &SignerConfig,
    section: &KeyConfig,
) -> Result<KeyFiles, StartError> {
    config.check_key(section)?;
    let name = &section.name;
    let key = open_here(config, section).map_err(|source| StartError::Key { key: name.clone(), source })?;

    let mut missing_watermark = None;
    for path in watermark_files(config, section) {
        // During a write of a running signer, the file can look damaged for a moment.
        let read = || read_record(disk, &path);
        match (read().or_else(|_| read()).or_else(|_| read()), &key) {
            (Err(_), _) if !path.exists() => missing_watermark = Some(path),
            (Err(error), _) => return Err(error.into()),
            (Ok(found), Some(key)) if found.key != key.id() => {
                let place = section.place.to_string();
                return Err(StartError::WrongKey {
                    key: name.clone(),
                    place,
                    public_key: key.public_key().text(),
                });
            }
            (Ok(_), _) => {}
        }
    }
    Ok(KeyFiles { key, missing_watermark })
}

/// The local watermarks that a start of this key needs.
pub fn watermark_files(config: &SignerConfig, section: &KeyConfig) -> Vec<PathBuf> {
    let mut files = vec![path_of(&config.state_dir, &section.name)];
    if matches!(section.place, KeyPlace::Share(_)) {
        files.push(share_path_of(&config.state_dir, &section.name));
    }
    files
}

fn open_here(config: &SignerConfig, section: &KeyConfig) -> Result<Option<StoredKey>, KeyError> {
    let place = &section.place;
    if matches!(place, KeyPlace::Program(_)) {
        return open_private_key(config, section, None).map(Some);
    }
    let key = StoredKey::open_here(place, &section.chain())?;

    // A key store reads its token later. The file may be absent until then, because another service writes it.
    for path in place.files().into_iter().filter(|path| path.is_file()) {
        if File::open(&path).is_err_and(|error| error.kind() == ErrorKind::PermissionDenied) {
            let source = StoreError::Declined(format!("{}: permission denied", path.display()));
            return Err(KeyError::Store { place: place.to_string(), source });
        }
    }
    Ok(key)
}
