//! Folders of validator keys in the layouts of Web3Signer and of validator clients, and lists of secrets in a cloud.
//!
//! Invariant: one bad file does not stop others. Its report has its name, but not its content.

use super::cloud::{self, CloudSecrets};
use super::in_use::why_locked;
use super::keystore::Keystores;
use super::keystore_files::{FoundFiles, KeystoreFile, files};
use super::parallel::on_all_processors;
use super::vault_secret;
use super::web3signer::{self, Entry, Hidden};
use interlock_core::{ChainIdentity, PublicKey};
use interlock_document as document;
use interlock_gate::{Key, SchemeKey, SecretKey};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;
use std::fs::File;
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicUsize, Ordering};
use zeroize::Zeroizing;

/// Largest file that is read, bytes. One configuration file may name thousands of keys.
const FILE_MAX_BYTES: u64 = 100 * 1024 * 1024;

/// Where keys are, and in the layout of which program.
#[derive(Debug, Clone)]
pub enum KeyFolder {
    /// Web3Signer's `--key-config-path`: YAML files that name keys, one or many in each.
    Configurations(PathBuf),
    /// Web3Signer's `--keystores-path`: `*.json`. The deposit tool writes this layout, and Teku reads it.
    Keystores { folder: PathBuf, passwords: Passwords },
    /// A data folder of Lighthouse or Nimbus: `validators/KEY/*keystore*.json` with `secrets/KEY`, or with the
    /// passwords in the list of Lighthouse.
    ValidatorClient(PathBuf),
    /// Web3Signer's options that load many secrets at once.
    Cloud(CloudSecrets),
}

/// Where the passwords of a folder of keystores are.
#[derive(Debug, Clone)]
pub enum Passwords {
    /// `NAME.txt` in this folder for each `NAME.json`.
    Folder(PathBuf),
    /// One file for all keystores.
    File(PathBuf),
}

/// The keys of a folder.
#[derive(Default)]
pub struct LoadedKeys {
    pub keys: BTreeMap<PublicKey, ValidatorKey>,
    /// The files that gave no key.
    pub failures: Vec<KeyFailure>,
    /// Other files, and disabled validators. Nothing is wrong with them.
    pub left_out: Vec<KeyFailure>,
    /// Validators that their client has disabled.
    pub disabled: BTreeSet<PublicKey>,
}

/// A private key that was loaded.
pub struct ValidatorKey {
    pub(crate) secret: SecretKey,
    /// Stored, because computing it takes half as long as a signature.
    pub(crate) public_key: SchemeKey,
    /// Its keystore. A key manager can remove only keys that have one.
    pub keystore: Option<PathBuf>,
}

impl ValidatorKey {
    pub(crate) fn new(secret: SecretKey, keystore: Option<PathBuf>) -> Self {
        Self { public_key: secret.public_key(), secret, keystore }
    }

    pub fn public_key(&self) -> PublicKey {
        self.public_key.to_core()
    }

    pub fn into_key(self, chain: &ChainIdentity) -> Key {
        Key::with_public_key(self.secret, self.public_key, chain)
    }
}

/// The entries of a folder, before any key is opened.
#[derive(Default)]
pub(super) struct Content {
    pub(super) entries: Vec<Result<Entry, KeyFailure>>,
    pub(super) left_out: Vec<KeyFailure>,
    pub(super) disabled: BTreeSet<PublicKey>,
}

/// A file that gave no key.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{}: {reason}", file.display())]
pub struct KeyFailure {
    pub file: PathBuf,
    /// What is wrong; never contains key material.
    pub reason: String,
}

impl KeyFailure {
    pub(super) fn new(file: &Path, reason: impl Display) -> Self {
        Self { file: file.to_owned(), reason: reason.to_string() }
    }
}

/// Which part of a file is the password.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum PasswordFile {
    /// The whole file. A line end after the password does not matter: control characters are not part of a password.
    Whole(PathBuf),
    /// The first line, which must not be blank.
    FirstLine(PathBuf),
    /// The list of a validator client has the password itself.
    Given(Hidden),
}

impl PasswordFile {
    pub(super) fn read(&self) -> Result<Zeroizing<String>, KeyFailure> {
        match self {
            Self::Whole(path) => read_text(path),
            Self::Given(password) => Ok(Zeroizing::new(password.as_str().to_owned())),
            Self::FirstLine(path) => {
                let text = read_text(path)?;
                let line = text.lines().next().filter(|line| !line.trim().is_empty());
                let blank = || KeyFailure::new(path, "its first line is blank; it must be the password");
                line.map(|line| Zeroizing::new(line.to_owned())).ok_or_else(blank)
            }
        }
    }
}

impl KeyFolder {
    /// Loads all keys, on all processors. Blocks: opening a keystore can take a second and 256 MiB of memory. After
    /// each keystore, `progress` is called with the number of finished keystores and of all keystores.
    ///
    /// # Errors
    /// If the folder itself, or a list of secrets, cannot be read, or if Vault or a cloud is unreachable.
    pub fn load(&self, progress: impl Fn(usize, usize) + Sync) -> io::Result<LoadedKeys> {
        let Content { entries, left_out, disabled } = self.content()?;
        let mut loaded = Self::load_entries(entries, progress)?;
        // A keystore can be in a folder that has another name than its key.
        loaded.keys.retain(|key, _| !disabled.contains(key));
        Ok(LoadedKeys { left_out, disabled, ..loaded })
    }

    /// Loads only these entries, as [`KeyFolder::load`] does.
    pub(super) fn load_entries(
        entries: Vec<Result<Entry, KeyFailure>>,
        progress: impl Fn(usize, usize) + Sync,
    ) -> io::Result<LoadedKeys> {
        let mut loaded = LoadedKeys::default();
        let mut secrets = Vec::new();
        let mut keystores = Vec::new();
        let mut in_vault = Vec::new();
        let mut in_clouds = Vec::new();
        for entry in entries {
            match entry {
                Ok(Entry::Key(secret)) => secrets.push(secret),
                Ok(Entry::Vault(key)) => in_vault.push(key),
                Ok(Entry::Cloud(secret)) => in_clouds.push(secret),
                Ok(Entry::Keystore { file, password }) => keystores.push((file, password)),
                Err(failure) => loaded.failures.push(failure),
            }
        }
        let public_keys = on_all_processors(&secrets, SecretKey::public_key);
        for (secret, public_key) in secrets.into_iter().zip(public_keys) {
            loaded.add(ValidatorKey { secret, public_key, keystore: None });
        }
        let opener = Keystores::default();
        let done = AtomicUsize::new(0);
        let keys = on_all_processors(&keystores, |(file, password)| {
            let key = open(&opener, file, password);
            progress(done.fetch_add(1, Ordering::Relaxed) + 1, keystores.len());
            key
        });
        let of_vault = vault_secret::load(&in_vault)?;
        let of_clouds = cloud::load(&in_clouds)?;
        for key in keys.into_iter().chain(of_vault).chain(of_clouds) {
            match key {
                Ok(key) => loaded.add(key),
                Err(failure) => loaded.failures.push(failure),
            }
        }
        Ok(loaded)
    }

    /// The folder with the keys; for a cloud, its name.
    pub fn path(&self) -> &Path {
        match self {
            Self::Configurations(folder) | Self::Keystores { folder, .. } | Self::ValidatorClient(folder) => {
                folder
            }
            Self::Cloud(secrets) => Path::new(secrets.store.name()),
        }
    }

    pub(super) fn content(&self) -> io::Result<Content> {
        let (found, passwords) = match self {
            Self::Cloud(secrets) => {
                return Ok(Content {
                    entries: vec![Ok(Entry::Cloud(secrets.clone()))],
                    ..Content::default()
                });
            }
            Self::Configurations(folder) => {
                let files = files(folder, &["yaml", "yml"])?;
                let entries = on_all_processors(&files, |file| web3signer::read(folder, file));
                return Ok(Content {
                    entries: entries.into_iter().flatten().collect(),
                    ..Content::default()
                });
            }
            Self::Keystores { folder, passwords } => (FoundFiles::of_folder(folder)?, passwords.clone()),
            Self::ValidatorClient(folder) => {
                let secrets = folder.join("secrets");
                let found = FoundFiles::of_client(&folder.join("validators"), &secrets)?;
                (found, Passwords::Folder(secrets))
            }
        };
        let FoundFiles { keystores, left_out, disabled } = found;
        let entry = |KeystoreFile { file, password }| {
            let password = password.unwrap_or_else(|| PasswordFile::Whole(passwords.of(&file)));
            Ok(Entry::Keystore { file, password })
        };
        Ok(Content { entries: keystores.into_iter().map(entry).collect(), left_out, disabled })
    }
}

impl Passwords {
    fn of(&self, keystore: &Path) -> PathBuf {
        match self {
            Self::Folder(folder) => folder.join(Path::new(name(keystore)).with_extension("txt")),
            Self::File(file) => file.clone(),
        }
    }
}

impl LoadedKeys {
    /// If a key is in two files, the first one counts.
    fn add(&mut self, key: ValidatorKey) {
        self.keys.entry(key.public_key.to_core()).or_insert(key);
    }
}

fn open(keystores: &Keystores, file: &Path, password: &PasswordFile) -> Result<ValidatorKey, KeyFailure> {
    let text = read_keystore(file)?;
    let password = password.read()?;
    let secret = keystores.decrypt(&text, &password).map_err(|error| KeyFailure::new(file, error))?;
    Ok(ValidatorKey::new(secret, Some(file.to_owned())))
}

/// Reads a keystore, unless a running validator client signs with it.
pub(super) fn read_keystore(file: &Path) -> Result<Zeroizing<String>, KeyFailure> {
    match why_locked(file) {
        Some(why) => Err(KeyFailure::new(file, why)),
        None => read_text(file),
    }
}

/// Reads a file that may contain a secret.
pub(super) fn read_text(path: &Path) -> Result<Zeroizing<String>, KeyFailure> {
    let failed = |error: io::Error| KeyFailure::new(path, format!("it cannot be read: {error}"));
    let file = File::open(path).map_err(failed)?;
    let length = file.metadata().map_err(failed)?.len();
    if length > FILE_MAX_BYTES {
        return Err(KeyFailure::new(path, format!("it has more than {FILE_MAX_BYTES} bytes")));
    }
    // Reserve enough memory now: if the buffer grew, it would leave copies of the secret behind.
    let mut bytes = Zeroizing::new(Vec::with_capacity(length as usize + 1));
    file.take(FILE_MAX_BYTES).read_to_end(&mut bytes).map_err(failed)?;
    let text = document::decode(&bytes).map_err(|error| KeyFailure::new(path, error))?;
    Ok(Zeroizing::new(text.into_owned()))
}

pub(super) fn sorted(folder: &Path) -> io::Result<Vec<PathBuf>> {
    let mut paths: Vec<PathBuf> =
        std::fs::read_dir(folder)?.map(|entry| entry.map(|entry| entry.path())).collect::<Result<_, _>>()?;
    paths.sort();
    Ok(paths)
}

/// The last part of a path; empty if it is not valid text.
pub(super) fn name(path: &Path) -> &str {
    path.file_name().and_then(|name| name.to_str()).unwrap_or_default()
}

#[cfg(test)]
#[path = "folder_tests.rs"]
mod tests;
