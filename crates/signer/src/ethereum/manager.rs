//! The keystores that a key manager adds and removes while the signer runs.

use super::guarded::Guarded;
use super::keys::{Change, Keys, LoadedKey};
use super::web3signer::answer;
use super::web3signer::key_manager::{self, DeleteRequest, DeleteResult, ImportRequest, ImportResult};
use crate::http_server::Reply;
use axum::http::StatusCode;
use interlock_core::PublicKey;
use interlock_core::ethereum::{EthereumClaim, EthereumRecord};
use interlock_core::text::word;
use interlock_disk::Disk;
use interlock_gate::watermark::validators::raised;
use interlock_history::ethereum::{HistoryClaims, Interchange};
use interlock_keystores::{
    Hidden, Keystores, add_keystore, has_other_configuration, is_managed, note_added, remove_keystore,
};
use interlock_messages::ethereum::parse_identifier;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

const NOT_MANAGED: &str = "the key was not added with this API: retire it with `interlock key retire`, remove its file, then reload the keys";

pub(crate) struct Manager {
    keys: Arc<Keys>,
    disk: Arc<dyn Disk>,
    /// The folder of the keystores that this key manager added.
    folder: PathBuf,
    keystores: Arc<Keystores>,
}

impl Manager {
    pub(crate) fn new(keys: Arc<Keys>, disk: Arc<dyn Disk>, folder: PathBuf) -> Self {
        Self { keys, disk, folder, keystores: Arc::default() }
    }

    pub(crate) fn listed(&self) -> Reply {
        key_manager::listed(self.keys.key_map().iter().map(|(key, held)| (key, self.manages(key, held))))
    }

    fn manages(&self, key: &PublicKey, held: &LoadedKey) -> bool {
        held.keystore.as_deref().is_some_and(|keystore| is_managed(&self.folder, key, keystore))
    }

    pub(crate) async fn import(self: Arc<Self>, request: ImportRequest) -> Reply {
        let root = self.keys.shared_signer.network.genesis_validators_root();
        let claims = |text: &str| HistoryClaims::read(text.as_bytes())?.of_network(root);
        let history = match request.slashing_protection.as_deref().map(claims).transpose() {
            Ok(history) => history.unwrap_or_default(),
            Err(error) => return answer::error(StatusCode::BAD_REQUEST, &error.to_string()),
        };
        let change = self.keys.change().await;
        let mut results = Vec::with_capacity(request.keystores.len());
        for (keystore, password) in request.keystores {
            let imported = self.import_one(&change, keystore, password, &history).await;
            results.push(imported.unwrap_or_else(ImportResult::Error));
        }
        key_manager::imported(&results)
    }

    async fn import_one(
        &self,
        change: &Change,
        keystore: String,
        password: Hidden,
        history: &BTreeMap<PublicKey, EthereumClaim>,
    ) -> Result<ImportResult, String> {
        let keystores = Arc::clone(&self.keystores);
        let open = move || {
            let secret = keystores.open(&keystore, password.as_str()).map_err(|error| error.to_string());
            secret.map(|secret| (secret, keystore, password))
        };
        let opened = interlock_host::blocking(open).await.map_err(|error| error.to_string())?;
        let (mut secret, keystore, password) = opened?;
        let public_key = secret.public_key();
        let is_here = self.keys.key_map().contains_key(&public_key);
        let claim = history.get(&public_key);
        if is_here && claim.is_none() {
            return Ok(ImportResult::Duplicate);
        }
        let guarded = self.guarded(&public_key).await?;
        // Check this even if the key is already here: after a success, the key manager assumes that the signer knows
        // this history.
        if claim.is_some_and(|claim| !guarded.newest.covers(claim)) {
            return Err(format!(
                "slashing_protection is ahead of the guard cluster for key {}: run `interlock key import-all` first",
                guarded.name
            ));
        }
        if is_here {
            return Ok(ImportResult::Duplicate);
        }
        note_added(&self.folder, &mut secret);
        let (disk, folder) = (Arc::clone(&self.disk), self.folder.clone());
        let store = move || {
            if has_other_configuration(&folder, &public_key) {
                return Err(NOT_MANAGED.to_owned());
            }
            let stored = add_keystore(&*disk, &folder, &public_key, &keystore, &password);
            stored.map_err(|error| error.to_string())
        };
        self.keys.add(change, secret, guarded.newest, store).await?;
        Ok(ImportResult::Imported)
    }

    async fn guarded(&self, key: &PublicKey) -> Result<Guarded, String> {
        let found = self.keys.guarded(vec![self.keys.id(key)]).await.into_values().next();
        let found = found.unwrap_or_else(|| Err("was not asked for".to_owned()));
        found.map_err(|problem| format!("the key {problem}"))
    }

    /// After this answer, another signer may use the key. So no signer of the guard cluster may sign with it any more.
    pub(crate) async fn delete(self: Arc<Self>, request: DeleteRequest) -> Reply {
        let change = self.keys.change().await;
        let (mut results, mut records) = (Vec::with_capacity(request.pubkeys.len()), Vec::new());
        for text in &request.pubkeys {
            let Ok(key) = parse_identifier(text) else {
                results.push(DeleteResult::Error("this is not a public key".to_owned()));
                continue;
            };
            results.push(match self.delete_one(&change, &key).await {
                Ok((result, newest)) => {
                    records.extend(newest.map(|newest| (key, newest)));
                    result
                }
                Err(problem) => DeleteResult::Error(problem),
            });
        }
        let root = self.keys.shared_signer.network.genesis_validators_root();
        let history = Interchange::of_records(root, records.iter().map(|(key, newest)| (key, newest)));
        key_manager::deleted(&results, &history.to_json())
    }

    async fn delete_one(
        &self,
        change: &Change,
        key: &PublicKey,
    ) -> Result<(DeleteResult, Option<EthereumRecord>), String> {
        let held = self.keys.key_map().get(key).cloned();
        if held.is_none() && self.keys.newest(key).await.is_none() {
            return Ok((DeleteResult::NotFound, None));
        }
        if held.as_ref().is_some_and(|held| !self.manages(key, held)) {
            return Err(NOT_MANAGED.to_owned());
        }
        let guarded = self.guarded(key).await?;
        if !guarded.state.stays_stopped() {
            let (name, state) = (word(guarded.name), guarded.state);
            return Err(format!(
                "the key is {state}: run `interlock key freeze {name} --reason TEXT` first, which stops all its signers"
            ));
        }
        // Delete the files even if the key does not sign: an interrupted import can have left them.
        let (disk, folder, removed) = (Arc::clone(&self.disk), self.folder.clone(), key.clone());
        let store = move || {
            if has_other_configuration(&folder, &removed) {
                return Err(NOT_MANAGED.to_owned());
            }
            remove_keystore(&*disk, &folder, &removed).map_err(|error| error.to_string())
        };
        self.keys.remove(change, key, store).await?;
        let result = if held.is_some() { DeleteResult::Deleted } else { DeleteResult::NotActive };
        let here = self.keys.newest(key).await.unwrap_or_default();
        Ok((result, Some(raised(&guarded.newest, &here))))
    }
}
