//! The files of keys that a key manager adds to a folder of configuration files, and removes again.
//!
//! Names and contents are those of Web3Signer's key manager. So each program can manage the keys that the other one
//! added.

use super::folder::{Origin, ValidatorKey, name, read_text};
use super::web3signer::Hidden;
use interlock_core::PublicKey;
use interlock_disk::{Disk, DiskError, replace_file};
use serde::Deserialize;
use std::path::{Path, PathBuf, absolute};
use zeroize::Zeroizing;

/// The three files that a key manager writes for a key.
struct Files {
    configuration: PathBuf,
    keystore: PathBuf,
    password: PathBuf,
}

impl Files {
    fn new(folder: &Path, key: &PublicKey) -> Self {
        Self::named(folder, &format!("0x{}", hex::encode(key.as_bytes())))
    }

    /// The files that may exist. Earlier releases left out the `0x`.
    fn of_all_releases(folder: &Path, key: &PublicKey) -> [Self; 2] {
        [Self::new(folder, key), Self::named(folder, &hex::encode(key.as_bytes()))]
    }

    fn named(folder: &Path, name: &str) -> Self {
        let file = |ending| full_path(&folder.join(format!("{name}.{ending}")));
        Self { configuration: file("yaml"), keystore: file("json"), password: file("password") }
    }
}

/// Returns an absolute path. Web3Signer writes absolute paths, but a folder can be configured with a relative path.
fn full_path(path: &Path) -> PathBuf {
    absolute(path).unwrap_or_else(|_| path.to_owned())
}

/// Notes in a key where [`add_keystore`] puts it, as a load of the folder would.
pub fn note_added(folder: &Path, key: &mut ValidatorKey) {
    let Files { configuration, keystore, .. } = Files::new(folder, &key.public_key());
    key.origins = vec![Origin::of(&folder.join(name(&configuration))).entry(&keystore.to_string_lossy())];
    key.keystore = Some(keystore);
}

/// Whether a key manager added the key, with this keystore.
pub fn is_managed(folder: &Path, key: &PublicKey, keystore: &Path) -> bool {
    let keystore = full_path(keystore);
    Files::of_all_releases(folder, key).iter().any(|files| files.keystore == keystore)
}

/// The only fields that a key manager writes into a configuration file. If a file has anything else, it belongs to the
/// operator.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct ManagedFile {
    r#type: String,
    #[serde(rename = "keyType")]
    _key_type: Option<String>,
    keystore_file: PathBuf,
    #[serde(rename = "keystorePasswordFile")]
    _keystore_password_file: PathBuf,
}

/// Whether the configuration file with the name of a managed key belongs to the operator. Such a file can contain the
/// only copy of a private key.
pub fn has_other_configuration(folder: &Path, key: &PublicKey) -> bool {
    let is_other = |files: &Files| {
        let text = read_text(&files.configuration).ok();
        let managed_file = text.and_then(|text| serde_saphyr::from_str::<ManagedFile>(&text).ok());
        let is_written_here = managed_file.is_some_and(|managed_file| {
            managed_file.r#type == "file-keystore"
                && full_path(&folder.join(managed_file.keystore_file)) == files.keystore
        });
        !is_written_here && files.configuration.try_exists().unwrap_or(true)
    };
    Files::of_all_releases(folder, key).iter().any(is_other)
}

/// Adds a keystore to a folder of configuration files. Durable when it returns.
pub fn add_keystore(
    disk: &dyn Disk,
    folder: &Path,
    key: &PublicKey,
    keystore: &str,
    password: &Hidden,
) -> Result<(), DiskError> {
    let files = Files::new(folder, key);
    // Control characters are not part of a password. Without them, the password is one line, and only the first line is
    // read.
    let mut line = Zeroizing::new(String::with_capacity(password.as_str().len()));
    line.extend(password.as_str().chars().filter(|character| !character.is_control()));
    replace_file(disk, &files.keystore, keystore.as_bytes())?;
    replace_file(disk, &files.password, line.as_bytes())?;
    // Write this file last, because keys are loaded only if it names them.
    replace_file(disk, &files.configuration, configuration(&files).as_bytes())
}

fn configuration(files: &Files) -> String {
    // If a path is not valid text, use only the file name. The file is found that way, too.
    let quoted = |file: &Path| {
        let name = || file.file_name().map(|name| name.display().to_string()).unwrap_or_default();
        // A JSON string is also valid YAML.
        serde_json::Value::from(file.to_str().map_or_else(name, str::to_owned))
    };
    format!(
        "type: \"file-keystore\"\nkeyType: \"BLS\"\nkeystoreFile: {}\nkeystorePasswordFile: {}\n",
        quoted(&files.keystore),
        quoted(&files.password),
    )
}

/// Removes the files that a key manager wrote for a key, if they exist. Durable when it returns.
///
/// The keystore may be the last copy of the key. So it only gets a name that no program loads. Without its password, it
/// cannot sign here.
pub fn remove_keystore(disk: &dyn Disk, folder: &Path, key: &PublicKey) -> Result<(), DiskError> {
    let make_durable = |change: Result<(), DiskError>| match change {
        Err(error) if !error.is_not_found() => Err(error),
        _ => disk.sync_dir(folder),
    };
    for Files { configuration, keystore, password } in Files::of_all_releases(folder, key) {
        make_durable(disk.remove(&configuration))?;
        make_durable(disk.rename(&keystore, &keystore.with_extension("json.deleted")))?;
        make_durable(disk.remove(&password))?;
    }
    Ok(())
}

#[cfg(test)]
#[path = "managed_tests.rs"]
mod tests;
