//! Folders of validator keys in the layouts of Web3Signer and of validator clients, and lists of secrets in a cloud.
//!
//! Invariant: one bad file does not stop others. Its report has its name, but not its content. A failure
//! counts as "the key is gone" only if [`KeyFailure::gone`] says so. After any other failure, a reload keeps the key.

use super::cloud::{self, CloudSecrets};
use super::in_use::why_locked;
use super::keystore::Keystores;
use super::keystore_files::files;
use super::parallel::{Progress, on_all_processors};
use super::web3signer::{self, Entry, Hidden};
use blst::min_pk as bls;
use interlock_core::{ChainIdentity, PublicKey};
use interlock_document as document;
use interlock_gate::{Key, SchemeKey, SecretKey};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;
use std::io;
use std::path::{Path, PathBuf};
use zeroize::Zeroizing;

/// Largest file that is read, bytes. One configuration file may name thousands of keys.
const FILE_MAX_BYTES: u64 = 100 * 1024 * 1024;

/// Where keys are, and in the layout of which program.
#[derive(Debug, Clone)]
#[allow(clippy::large_enum_variant, reason = "a signer has six at most")]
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

#[derive(Debug, Clone)]
pub enum Passwords {
    /// `NAME.txt` in this folder for each `NAME.json`.
    Folder(PathBuf),
    /// One file for all keystores.
    File(PathBuf),
}

#[derive(Default)]
pub struct LoadedKeys {
    pub keys: BTreeMap<PublicKey, ValidatorKey>,
    /// The files that gave no key.
    pub failures: Vec<KeyFailure>,
    /// Other files, and disabled validators. Nothing is wrong with them.
    pub left_out: Vec<KeyFailure>,
    /// Validators that their client has disabled.
    pub disabled: BTreeSet<PublicKey>,
    /// What could not be read, and why. It may still have its keys.
    pub unread: BTreeMap<Origin, KeyFailure>,
    /// Why a store was unreachable or overloaded, or did not list its secrets.
    pub(crate) outage: Option<String>,
}

/// What names a key. It stays the same from one load to the next.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Origin {
    /// A configuration file, a keystore, or the name of a cloud.
    pub(crate) list: PathBuf,
    /// One of its entries. Empty: all of it.
    entry: String,
}

impl Origin {
    pub(crate) fn of(list: &Path) -> Self {
        Self { list: list.to_owned(), entry: String::new() }
    }

    pub(crate) fn entry(&self, entry: &str) -> Self {
        Self { list: self.list.clone(), entry: entry.to_owned() }
    }
}

/// A private key that was loaded. A reload has all keys twice, so it does not use the larger types for any scheme.
pub struct ValidatorKey {
    pub(crate) secret: bls::SecretKey,
    /// Stored, because computing it takes half as long as a signature.
    pub(crate) public_key: [u8; 48],
    /// Its keystore. A key manager can remove only keys that have one.
    pub keystore: Option<PathBuf>,
    /// All places that have it.
    pub origins: Vec<Origin>,
}

impl ValidatorKey {
    pub(crate) fn new(secret: bls::SecretKey, keystore: Option<PathBuf>) -> Self {
        Self { public_key: secret.sk_to_pk().to_bytes(), secret, keystore, origins: Vec::new() }
    }

    pub fn public_key(&self) -> PublicKey {
        SchemeKey::Bls12381(self.public_key).to_core()
    }

    pub fn into_key(self, chain: &ChainIdentity) -> Key {
        Key::with_public_key(SecretKey::Bls12381(self.secret), SchemeKey::Bls12381(self.public_key), chain)
    }
}

/// The entries of a folder, before any key is opened.
#[derive(Default)]
pub(super) struct Content {
    pub(super) entries: Vec<(Origin, Result<Entry, KeyFailure>)>,
    pub(super) left_out: Vec<KeyFailure>,
    pub(super) disabled: BTreeSet<PublicKey>,
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{}: {reason}", file.display())]
pub struct KeyFailure {
    pub file: PathBuf,
    /// What is wrong; never contains key material.
    pub reason: String,
    is_gone: bool,
}

impl KeyFailure {
    pub(super) fn new(file: &Path, reason: impl Display) -> Self {
        Self { file: file.to_owned(), reason: reason.to_string(), is_gone: false }
    }

    /// It is certain that this place has no key for this signer now. So a key that was here stops signing.
    pub(super) fn gone(file: &Path, reason: impl Display) -> Self {
        Self { is_gone: true, ..Self::new(file, reason) }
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
    /// Loads the keys on all processors, but opens no keystore and reads no secret that `skipped` names. Blocks:
    /// opening a keystore can take a second and 256 MiB of memory.
    pub fn load_except(&self, skipped: &BTreeSet<Origin>) -> io::Result<LoadedKeys> {
        Ok(self.content()?.load(skipped))
    }

    /// The directory that has the keys. It may be a mount point.
    pub fn directory(&self) -> Option<PathBuf> {
        match self {
            Self::Cloud(_) => None,
            Self::ValidatorClient(folder) => Some(folder.join("validators")),
            Self::Configurations(_) | Self::Keystores { .. } => Some(self.path().to_owned()),
        }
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
        let entries = match self {
            Self::Keystores { folder, passwords } => return Content::of_folder(folder, passwords),
            Self::ValidatorClient(folder) => {
                return Content::of_client(&folder.join("validators"), &folder.join("secrets"));
            }
            Self::Cloud(secrets) => {
                vec![(Origin::of(self.path()), Ok(Entry::Cloud(Box::new(secrets.clone()))))]
            }
            Self::Configurations(folder) => {
                let files = files(folder, &["yaml", "yml"])?;
                let entries = on_all_processors(&files, |file| web3signer::read(folder, file));
                entries.into_iter().flatten().collect()
            }
        };
        Ok(Content { entries, ..Content::default() })
    }
}

impl Passwords {
    pub(super) fn of(&self, keystore: &Path) -> PathBuf {
        match self {
            Self::Folder(folder) => folder.join(Path::new(name(keystore)).with_extension("txt")),
            Self::File(file) => file.clone(),
        }
    }
}

impl Content {
    pub(super) fn load(self, skipped: &BTreeSet<Origin>) -> LoadedKeys {
        let mut loaded =
            LoadedKeys { left_out: self.left_out, disabled: self.disabled, ..LoadedKeys::default() };
        let mut secrets = Vec::new();
        let mut keystores = Vec::new();
        let mut in_vault = Vec::new();
        let mut in_clouds = Vec::new();
        for (origin, entry) in self.entries {
            match entry {
                Ok(_) if skipped.contains(&origin) => {}
                Ok(Entry::Key(secret)) => secrets.push((origin, secret)),
                Ok(Entry::Vault(key)) => in_vault.push((origin, *key)),
                Ok(Entry::Cloud(secret)) => in_clouds.push((origin, *secret)),
                Ok(Entry::Keystore { file, password }) => keystores.push((origin, file, password)),
                Err(failure) => loaded.add(&origin, Err(failure)),
            }
        }
        let public_keys = on_all_processors(&secrets, |(_, secret)| secret.sk_to_pk().to_bytes());
        for ((origin, secret), public_key) in secrets.into_iter().zip(public_keys) {
            loaded.add(&origin, Ok(ValidatorKey { secret, public_key, keystore: None, origins: Vec::new() }));
        }
        let opener = Keystores::default();
        let progress = Progress::new("opened", keystores.len(), "keystores");
        let keys = on_all_processors(&keystores, |(origin, file, password)| {
            let key = open(&opener, origin, file, password);
            progress.count_one();
            key
        });
        keystores.iter().zip(keys).for_each(|((origin, ..), key)| loaded.add(origin, key));
        loaded.add_from_vault(&in_vault);
        loaded.add_from_clouds(&in_clouds, skipped, &cloud::variable);
        // A keystore can be in a folder that has another name than its key.
        loaded.keys.retain(|key, _| !loaded.disabled.contains(key));
        loaded
    }
}

impl LoadedKeys {
    pub(super) fn add(&mut self, origin: &Origin, key: Result<ValidatorKey, KeyFailure>) {
        match key {
            Ok(key) => self.insert(ValidatorKey { origins: vec![origin.clone()], ..key }),
            Err(failure) => {
                if !failure.is_gone {
                    self.unread.insert(origin.clone(), failure.clone());
                }
                self.failures.push(failure);
            }
        }
    }

    /// If a key is in two files, the first one counts.
    fn insert(&mut self, mut key: ValidatorKey) {
        let first = self.keys.entry(key.public_key());
        first.and_modify(|first| first.origins.append(&mut key.origins)).or_insert(key);
    }

    pub fn append(&mut self, other: Self) {
        other.keys.into_values().for_each(|key| self.insert(key));
        self.failures.extend(other.failures);
        self.left_out.extend(other.left_out);
        self.unread.extend(other.unread);
        self.disabled.extend(other.disabled);
        // A disabled validator may sign elsewhere, so its copy in another folder must not sign either.
        self.keys.retain(|key, _| !self.disabled.contains(key));
    }

    /// Why it is unknown whether a key from an earlier load still exists. `None`: it was loaded again, or is gone.
    pub fn why_unknown(&self, key: &PublicKey, origins: &[Origin]) -> Option<&KeyFailure> {
        let unread = |origin: &Origin| self.unread.get(origin).or_else(|| self.unread.get(&origin.entry("")));
        let is_settled = self.keys.contains_key(key) || self.disabled.contains(key);
        origins.iter().find_map(unread).filter(|_| !is_settled)
    }
}

fn open(
    keystores: &Keystores,
    origin: &Origin,
    file: &Path,
    password: &PasswordFile,
) -> Result<ValidatorKey, KeyFailure> {
    let text = read_keystore(file).map_err(|failure| {
        let is_gone = failure.is_gone || was_deleted(origin, file);
        KeyFailure { is_gone, ..failure }
    })?;
    let password = password.read()?;
    let secret = keystores.decrypt(&text, &password).map_err(|error| KeyFailure::new(file, error))?;
    Ok(ValidatorKey::new(secret, Some(file.to_owned())))
}

/// A configuration file can name a keystore on another volume. If that directory is empty, it may not be mounted.
fn was_deleted(origin: &Origin, keystore: &Path) -> bool {
    let has_files = |folder: &Path| folder.read_dir().is_ok_and(|mut files| files.next().is_some());
    keystore.symlink_metadata().is_err_and(|error| error.kind() == io::ErrorKind::NotFound)
        && (origin.list == keystore || keystore.parent().is_some_and(has_files))
}

/// Reads a keystore, unless a running validator client signs with it.
pub(super) fn read_keystore(file: &Path) -> Result<Zeroizing<String>, KeyFailure> {
    let text = read_text(file)?;
    why_locked(file).map_or(Ok(text), |why| Err(KeyFailure::gone(file, why)))
}

/// Reads a file that may contain a secret.
pub(super) fn read_text(path: &Path) -> Result<Zeroizing<String>, KeyFailure> {
    document::read_text(path, FILE_MAX_BYTES)
        .map_err(|error| KeyFailure::new(path, format!("it cannot be read: {error}")))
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
