//! The private keys of a running signer. They can change while it runs.
//!
//! Invariant: a key signs only with marks that are in the journal. While the process runs, each key has only one set of
//! marks, even if it is removed and added again. Only enrollment creates marks: `signer enroll`, a reload, or an added
//! keystore. A start creates none.
//!
//! Invariant: a reload removes a key only if each place that had it could be read, and has it no more.

use super::absent::{self, Absent};
use super::guarded::{Guarded, NotGuarded, read};
use super::load::{LoadedFolder, load_all};
use super::web3signer::answer::{LoadedCount, ReloadStatus};
use super::{EthereumError, Standing};
use crate::run::Process;
use crate::sign::{SharedKey, SharedSigner};
use interlock_client::LeaderClient;
use interlock_core::ethereum::EthereumRecord;
use interlock_core::{ChainIdentity, ClusterId, KeyId, PublicKey, SignerId};
use interlock_host::Mutex as Lock;
use interlock_keystores::{KeyFolder, LoadedKeys, Origin, ValidatorKey};
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::{Arc, PoisonError, RwLock};
use std::time::Duration;
use tokio::sync::{Mutex, OwnedMutexGuard};

/// An idle key without a private key here can become active, for example when its deposit is accepted.
const CHECK_ABSENT_EVERY: Duration = Duration::from_secs(3600);
/// After a start without its keys, the pauses between two attempts grow from the first to the second time.
const RETRY_PAUSES: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(60));

/// A key that signs.
#[derive(Debug)]
pub(crate) struct LoadedKey {
    pub(crate) shared: Arc<SharedKey>,
    /// Its keystore, if it has one.
    pub(crate) keystore: Option<PathBuf>,
    origins: Vec<Origin>,
}

pub(crate) type KeyMap = BTreeMap<PublicKey, Arc<LoadedKey>>;

#[derive(Debug, Clone)]
pub(crate) struct Reload {
    pub(crate) status: ReloadStatus,
    pub(crate) ended_at: Option<u64>,
    pub(crate) error: Option<String>,
}

#[derive(Debug)]
pub(crate) struct Keys {
    pub(crate) shared_signer: Arc<SharedSigner>,
    pub(crate) chain: ChainIdentity,
    pub(crate) folders: Vec<KeyFolder>,
    pub(crate) signer: SignerId,
    pub(crate) cluster: ClusterId,
    pub(crate) leader: LeaderClient,
    pub(crate) standing: Standing,
    key_map: RwLock<Arc<KeyMap>>,
    /// Validators that their client has disabled.
    disabled: Lock<BTreeSet<PublicKey>>,
    failures: Lock<usize>,
    absent: Lock<Absent>,
    /// The folders when their keys were loaded.
    loaded_folders: Lock<Vec<LoadedFolder>>,
    reload: Lock<Reload>,
    /// Locked during a whole [`Change`].
    changing: Arc<Mutex<()>>,
}

/// The right to change the keys. Only one import, deletion or reload has it at a time.
///
/// If a key manager gets the answer `not_found`, it uses the key elsewhere. So a deletion must wait for earlier
/// changes, which may still add the key.
#[derive(Debug)]
pub(crate) struct Change {
    _held: OwnedMutexGuard<()>,
}

impl Keys {
    /// The keys at a start: those in the folders that have marks.
    pub(crate) fn new(
        process: &Process,
        shared_signer: Arc<SharedSigner>,
        folders: Vec<KeyFolder>,
        standing: Standing,
        given_up: BTreeSet<KeyId>,
        (loaded, loaded_folders): (LoadedKeys, Vec<LoadedFolder>),
    ) -> Self {
        let genesis_validators_root = shared_signer.network.genesis_validators_root();
        let keys = Self {
            shared_signer,
            chain: ChainIdentity::Ethereum { genesis_validators_root },
            folders,
            signer: process.me.signer.clone(),
            cluster: process.guard.cluster(),
            leader: process.leader.clone(),
            standing,
            key_map: RwLock::default(),
            disabled: Lock::default(),
            failures: Lock::default(),
            absent: Lock::new(Absent::new(given_up)),
            loaded_folders: Lock::new(loaded_folders),
            reload: Lock::new(Reload { status: ReloadStatus::Idle, ended_at: None, error: None }),
            changing: Arc::default(),
        };
        keys.give_up(&loaded.disabled);
        keys.add_enrolled(loaded);
        keys
    }

    /// Adds the keys that have marks, as a start does. It removes no key, and enrolls none.
    fn add_enrolled(&self, loaded: LoadedKeys) {
        let mut key_map = KeyMap::clone(&self.key_map());
        let mut unknown = 0;
        for (public_key, secret) in loaded.keys {
            match self.enrolled(secret) {
                Ok(key) => drop(key_map.entry(public_key).or_insert(key)),
                Err(_) => unknown += 1,
            }
        }
        if unknown > 0 {
            tracing::error!(
                "{unknown} keys are not enrolled and do not sign: stop this signer and run `interlock signer enroll`, or reload its keys"
            );
        }
        *self.failures.lock() = loaded.failures.len() + unknown;
        self.install(key_map);
        self.report_load(self.reload_state().status == ReloadStatus::Failed);
    }

    /// After a start, loads again while enrolled keys are absent, and a folder is empty or was not read completely.
    pub(crate) async fn finish_start(self: Arc<Self>) {
        let mut pause = RETRY_PAUSES.0;
        while self.lacks_keys() {
            tokio::time::sleep(pause).await;
            pause = (pause * 2).min(RETRY_PAUSES.1);
            let _change = self.change().await;
            if !self.lacks_keys() {
                return;
            }
            let here = self.key_map().values().flat_map(|key| key.origins.clone()).collect();
            match load_all(&self.folders, here).await {
                Ok((mut loaded, folders)) => {
                    // A key manager may have given a key away whose copy is still here.
                    loaded.keys.retain(|key, _| !self.absent.lock().is_given_up(self.id(key)));
                    self.update_folders(folders, true);
                    self.add_enrolled(loaded);
                    tracing::info!(keys = self.key_map().len(), "tried again to load absent keys");
                }
                Err(error) => tracing::error!("key not loaded: {error}"),
            }
        }
    }

    fn lacks_keys(&self) -> bool {
        let is_incomplete = self.loaded_folders.lock().iter().any(LoadedFolder::is_incomplete);
        is_incomplete && !self.absent.lock().keys().is_empty()
    }

    fn update_folders(&self, folders: Vec<LoadedFolder>, has_skipped: bool) {
        for (before, now) in self.loaded_folders.lock().iter_mut().zip(folders) {
            before.update(now, has_skipped);
        }
    }

    /// Reports why keys were not loaded. Anyone may read this text, so it has no details.
    fn report_load(&self, has_reload_failed: bool) {
        let failures = *self.failures.lock();
        let text = if has_reload_failed {
            Some("its last reload failed, so the keys from before still sign: see its log".to_owned())
        } else {
            (failures > 0).then(|| format!("{failures} keys are not loaded: see its log"))
        };
        let reporter = &self.standing.reporter;
        reporter.change(|report| std::mem::replace(&mut report.load_error, text) != report.load_error);
    }

    pub(super) fn id(&self, key: &PublicKey) -> KeyId {
        KeyId::of(&self.chain, key)
    }

    /// Returns the key with its marks. If it has no marks, returns the secret.
    fn enrolled(&self, secret: ValidatorKey) -> Result<Arc<LoadedKey>, Box<ValidatorKey>> {
        let id = self.id(&secret.public_key());
        let Some(watermark) = self.shared_signer.watermarks.get(id) else { return Err(Box::new(secret)) };
        let keystore = secret.keystore.clone();
        let origins = secret.origins.clone();
        let key = Arc::new(secret.into_key(&self.chain));
        Ok(Arc::new(LoadedKey { shared: Arc::new(SharedKey { key, watermark }), keystore, origins }))
    }

    /// Replaces all keys. This takes time for each key, so a key manager uses [`Self::edit`].
    fn install(&self, key_map: KeyMap) {
        let here: BTreeSet<KeyId> = key_map.values().map(|key| key.shared.key.id()).collect();
        let absent = {
            let mut absent = self.absent.lock();
            absent.compare(self.shared_signer.watermarks.enrolled().into_iter(), &here);
            absent.keys()
        };
        self.standing.follow(&here, &absent);
        *self.key_map.write().unwrap_or_else(PoisonError::into_inner) = Arc::new(key_map);
    }

    /// Changes the keys in place. They are copied only if a reader has them at this moment.
    fn edit<T>(&self, edit: impl FnOnce(&mut KeyMap) -> T) -> T {
        edit(Arc::make_mut(&mut self.key_map.write().unwrap_or_else(PoisonError::into_inner)))
    }

    /// The client of these validators has disabled them, so this signer need not have them.
    fn give_up(&self, disabled: &BTreeSet<PublicKey>) {
        self.absent.lock().give_up(disabled.iter().map(|key| self.id(key)));
        self.disabled.lock().clone_from(disabled);
    }

    /// Checks absent keys at the start, and then from time to time.
    pub(crate) async fn keep_looking_for_absent(self: Arc<Self>) {
        loop {
            let change = self.change().await;
            self.check_absent(&change).await;
            drop(change);
            tokio::time::sleep(CHECK_ABSENT_EVERY).await;
        }
    }

    /// Asks the guard cluster which of the enrolled keys without a private key this signer should have. Returns how
    /// many of them should sign now.
    async fn check_absent(&self, _: &Change) -> usize {
        let asked = self.absent.lock().keys();
        if asked.is_empty() {
            return 0;
        }
        let mut findings =
            absent::check(&self.leader, &self.signer, &self.shared_signer.network, asked).await;
        let (missing, idle) = (std::mem::take(&mut findings.missing), findings.idle.len());
        if self.absent.lock().apply(findings) {
            self.install(KeyMap::clone(&self.key_map()));
        }
        if let Some(example) = missing.first() {
            tracing::error!(
                "{} enrolled keys have no private key on this machine, such as {example}: bring their files back (is a volume not mounted?) and \
                 reload the keys. For a key that you removed on purpose, run `interlock key retire` or `interlock key signers --remove`",
                missing.len()
            );
        }
        if idle > 0 {
            tracing::info!(
                "{idle} enrolled keys have no private key on this machine, and no signer used them for a day: if their validators have exited, run \
                 `interlock key retire`"
            );
        }
        missing.len()
    }

    /// Number of enrolled keys that should sign here, but have no private key.
    pub(crate) fn missing(&self) -> usize {
        // After an outage of a day, all keys look idle.
        let has_none = self.key_map().is_empty();
        let absent = {
            let absent = self.absent.lock();
            if has_none { absent.keys() } else { absent.used() }
        };
        absent.into_iter().filter(|key| self.standing.is_active(*key)).count()
    }

    /// The keys that sign now.
    pub(crate) fn key_map(&self) -> Arc<KeyMap> {
        Arc::clone(&self.key_map.read().unwrap_or_else(PoisonError::into_inner))
    }

    pub(crate) fn count(&self) -> LoadedCount {
        LoadedCount { keys_loaded: self.key_map().len(), error_count: *self.failures.lock() }
    }

    pub(crate) fn reload_state(&self) -> Reload {
        self.reload.lock().clone()
    }

    /// Waits until all earlier changes have ended.
    pub(crate) async fn change(&self) -> Change {
        Change { _held: Arc::clone(&self.changing).lock_owned().await }
    }

    /// Loads the folders again in the background. `false`: a reload is already running.
    pub(crate) async fn reload(self: &Arc<Self>) -> bool {
        let keys = Arc::clone(self);
        let mut change = Box::pin(async move { (keys.change().await, keys) });
        // The reload is in the queue before the answer is sent. So a deletion that is sent after the answer waits for
        // it.
        let begun = tokio::select! {
            biased;
            begun = &mut change => Some(begun),
            () = std::future::ready(()) => None,
        };
        // There is no `await` from here on. Otherwise, a client that hangs up could leave the status `Running` forever.
        {
            let mut reload = self.reload.lock();
            if reload.status == ReloadStatus::Running {
                return false;
            }
            reload.status = ReloadStatus::Running;
        }
        tokio::spawn(async move {
            let (change, keys) = match begun {
                Some(begun) => begun,
                None => change.await,
            };
            let loaded = keys.load_again(&change).await;
            keys.report_load(loaded.is_err());
            let (status, error) = match loaded {
                Ok((0, 0)) => (ReloadStatus::Completed, None),
                Ok((failures, 0)) => {
                    (ReloadStatus::CompletedWithErrors, Some(format!("{failures} keys not loaded")))
                }
                Ok((failures, missing)) => {
                    let error = format!("{failures} keys not loaded, {missing} enrolled keys without a file");
                    (ReloadStatus::CompletedWithErrors, Some(error))
                }
                Err(error) => (ReloadStatus::Failed, Some(error.to_string())),
            };
            tracing::info!(?status, keys = keys.key_map().len(), error, "keys reloaded");
            let ended_at = Some(interlock_client::unix_seconds(std::time::SystemTime::now()).unsigned_abs());
            *keys.reload.lock() = Reload { status, ended_at, error };
        });
        true
    }

    /// Returns how many keys failed, and how many enrolled keys are missing.
    ///
    /// A key without a file stops signing: in Web3Signer, an operator removes a key in this way, and may use it
    /// elsewhere afterwards. But the signer is then unhealthy, unless the guard cluster knows that the key was removed.
    async fn load_again(&self, change: &Change) -> Result<(usize, usize), EthereumError> {
        let (loaded, folders) = load_all(&self.folders, BTreeSet::new()).await?;
        for (before, now) in self.loaded_folders.lock().iter().zip(&folders) {
            before.check_is_mounted(now)?;
        }
        let mut failures = loaded.failures.len();
        let known = self.key_map();
        let (mut key_map, unread) = kept_keys(&known, &loaded);
        let mut fresh = Vec::new();
        for (public_key, secret) in loaded.keys {
            match known.get(&public_key) {
                Some(key) if key.keystore == secret.keystore && key.origins == secret.origins => {
                    drop(key_map.insert(public_key, Arc::clone(key)))
                }
                _ => match self.enrolled(secret) {
                    Ok(key) => drop(key_map.insert(public_key, key)),
                    Err(secret) => fresh.push((public_key, *secret)),
                },
            }
        }
        let ids = fresh.iter().map(|(key, _)| self.id(key)).collect();
        let mut guarded = self.guarded(ids).await;
        for (public_key, secret) in fresh {
            let id = self.id(&public_key);
            let found = guarded.remove(&id).unwrap_or_else(|| Err("was not asked for".to_owned()));
            match found.and_then(|found| self.check_left_out(id, &found.newest).map(|()| found)) {
                Ok(found) => drop(key_map.insert(public_key, self.enroll(secret, found.newest).await?)),
                Err(problem) => {
                    failures += 1;
                    tracing::error!("key 0x{} {problem}", hex::encode(public_key.as_bytes()));
                }
            }
        }
        self.give_up(&loaded.disabled);
        self.install(key_map);
        *self.failures.lock() = failures;
        self.update_folders(folders, false);
        let missing = self.check_absent(change).await;
        unread.map_or(Ok((failures, missing)), Err)
    }

    /// Reads keys from the guard cluster of this signer.
    pub(crate) async fn guarded(&self, keys: Vec<KeyId>) -> BTreeMap<KeyId, Result<Guarded, String>> {
        let found = read(&self.leader, &self.signer, keys).await;
        let ours = |found: Result<Guarded, NotGuarded>| match found {
            Ok(found) if found.cluster != self.cluster => {
                Err(format!("is in cluster {}, this signer is enrolled in {}", found.cluster, self.cluster))
            }
            other => other.map_err(|error| error.to_string()),
        };
        found.into_iter().map(|(key, found)| (key, ours(found))).collect()
    }

    /// A key that was left out signs again only when the guard cluster knows everything that was signed here.
    fn check_left_out(&self, key: KeyId, guarded: &EthereumRecord) -> Result<(), String> {
        match self.shared_signer.watermarks.left_out(key) {
            Some(known) if !guarded.covers(&known.claim()) => Err(
                "signed more here than the guard cluster knows: stop this signer and run `interlock signer enroll --repin`, which says how to tell it"
                    .to_owned(),
            ),
            _ => Ok(()),
        }
    }

    /// Creates the marks of a new key, or raises those of a key that was here before.
    async fn enroll(
        &self,
        secret: ValidatorKey,
        newest: EthereumRecord,
    ) -> Result<Arc<LoadedKey>, EthereumError> {
        let written = self.shared_signer.raise(self.id(&secret.public_key()), newest).await;
        written.map_err(|refused| EthereumError::Lost { reason: refused.to_string() })?;
        self.enrolled(secret).map_err(|_| EthereumError::Task("a key lost its marks".to_owned()))
    }

    /// Adds a key. Before the key signs, `store` saves it for the next start.
    pub(crate) async fn add(
        &self,
        _: &Change,
        secret: ValidatorKey,
        newest: EthereumRecord,
        store: impl FnOnce() -> Result<(), String> + Send + 'static,
    ) -> Result<(), String> {
        let public_key = secret.public_key();
        if self.disabled.lock().contains(&public_key) {
            return Err(
                "the validator is disabled in its client: enable it there, then reload the keys".to_owned()
            );
        }
        let id = self.id(&public_key);
        let was_expected = self.absent.lock().contains(id);
        self.check_left_out(id, &newest)?;
        let key = self.enroll(secret, newest).await.map_err(|error| error.to_string())?;
        let stored = interlock_host::blocking(store).await.unwrap_or_else(|error| Err(error.to_string()));
        // The key has marks now, but it did not arrive. So it must not count as missing.
        if stored.is_err() && !was_expected {
            self.absent.lock().give_up([id]);
            self.shared_signer.give_up(id).await.map_err(|refused| refused.to_string())?;
        }
        stored?;
        if self.standing.try_add(id) {
            self.absent.lock().arrived(id);
            self.edit(|key_map| key_map.insert(public_key, key));
        } else {
            let mut key_map = KeyMap::clone(&self.key_map());
            key_map.insert(public_key, key);
            self.install(key_map);
        }
        Ok(())
    }

    /// Removes a key, and waits for its last signature. `store` deletes its files, so that the next start does not load
    /// it.
    pub(crate) async fn remove(
        &self,
        _: &Change,
        key: &PublicKey,
        store: impl FnOnce() -> Result<(), String> + Send + 'static,
    ) -> Result<(), String> {
        interlock_host::blocking(store).await.map_err(|error| error.to_string())??;
        let id = self.id(key);
        self.absent.lock().give_up([id]);
        let removed = self.edit(|key_map| key_map.remove(key));
        self.standing.remove(id);
        if let Some(removed) = removed {
            drop(removed.shared.watermark.lock().await);
        }
        self.shared_signer.give_up(id).await.map_err(|refused| refused.to_string())
    }

    /// The marks of a key that was ever enrolled.
    pub(crate) async fn newest(&self, key: &PublicKey) -> Option<EthereumRecord> {
        let id = self.id(key);
        // In this order, because a key that is left out can become enrolled meanwhile.
        if let Some(known) = self.shared_signer.watermarks.left_out(id) {
            return Some(known);
        }
        let watermark = self.shared_signer.watermarks.get(id)?;
        Some(watermark.lock().await.newest())
    }
}

/// The keys that stay because their place could not be read. If there is one, the reload must not look successful.
fn kept_keys(known: &KeyMap, loaded: &LoadedKeys) -> (KeyMap, Option<EthereumError>) {
    let mut kept = known.clone();
    let mut failure = None;
    kept.retain(|public_key, key| {
        let why = loaded.why_unknown(public_key, &key.origins);
        failure = failure.or(why);
        why.is_some()
    });
    let error = failure.map(|failure| EthereumError::Folder {
        path: failure.file.clone(),
        source: std::io::Error::other(format!("{}; {} keys stay loaded", failure.reason, kept.len())),
    });
    (kept, error)
}
