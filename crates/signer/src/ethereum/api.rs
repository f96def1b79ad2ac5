//! The answers of a running signer to validator clients and key managers.

use super::client::ClientWatch;
use super::effects::{Effects, not_active};
use super::keys::{Keys, LoadedKey};
use super::manager::Manager;
use super::web3signer::answer::{self, Check};
use super::web3signer::key_manager::{self, ImportRequest};
use super::web3signer::{Route, route};
use super::witness::Witness;
use crate::config::EthereumConfig;
use crate::http_server::{Handler, HttpRequest, Rejected, Reply};
use crate::sign::{Refused, SignatureLog};
use axum::http::StatusCode;
use interlock_core::{Intent, KeyId, Position, Rule};
use interlock_disk::Disk;
use interlock_gate::Key;
use interlock_health::{Found, KeyCounts, RefusalCause, SignerProbeFacts, web3signer_probe};
use interlock_messages::ethereum::{
    Network, REQUEST_MAX_BYTES, SignRequest, SlashableMessage, exact_message, parse_identifier,
};
use interlock_telemetry::metrics::Counter;
use serde_json::json;
use std::fmt::Display;
use std::sync::Arc;
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;
use tokio::sync::watch;
use tokio::time::Instant;

/// Types that each loaded key signs, whatever its state. Clients ask for them in batches, and after one refusal they
/// drop the work of the other keys too. None of them can cause slashing, or makes a validator live.
const BATCHED_TYPES: [&str; 3] =
    ["AGGREGATION_SLOT", "SYNC_COMMITTEE_SELECTION_PROOF", "VALIDATOR_REGISTRATION"];
/// A wait begins and ends within an epoch, so it refuses this many more attestations than it has epochs.
const WAIT_MARGIN: u64 = 2;

/// What Web3Signer counts besides signatures.
#[derive(Debug, Default)]
pub(crate) struct Counts {
    pub(crate) malformed: Counter,
    pub(crate) missing_key: Counter,
    /// Counts blocks and attestations, as `prevented` does.
    pub(crate) permitted: Counter,
    pub(crate) prevented: Counter,
}

pub(crate) struct Api {
    pub(crate) keys: Arc<Keys>,
    pub(crate) counts: Counts,
    pub(super) witness: Option<Arc<Witness>>,
    pub(super) client: Arc<ClientWatch>,
    /// The network, with the epoch of the fork that counts now.
    network: watch::Receiver<Network>,
    /// `None`: key managers may not change keys.
    manager: Option<Arc<Manager>>,
    /// Records each signed block and attestation before the answer is sent.
    signature_log: Option<Arc<SignatureLog>>,
    effects: Arc<Effects>,
}

impl Handler for Api {
    const BODY_BYTES_MAX: usize = REQUEST_MAX_BYTES;

    fn reject(&self, why: Rejected) -> Reply {
        match why {
            Rejected::Host => answer::other_host(),
            Rejected::Origin => answer::other_origin(),
            Rejected::Body { status, cause } => answer::error(status, &cause),
        }
    }

    async fn answer(&self, http_request: HttpRequest) -> Reply {
        let route = match route(&http_request.method, &http_request.path) {
            Ok(route) => route,
            Err(status) => return answer::error(status, "this API has no such path and method"),
        };
        match (route, &self.manager) {
            (Route::Sign { identifier }, _) => self.sign(identifier, &http_request).await,
            (Route::PublicKeys, _) => answer::public_keys(self.keys.key_map().keys()),
            (Route::Upcheck, _) => answer::upcheck(),
            (Route::Healthcheck, _) => answer::health(&self.checks()),
            (Route::Reload, _) => answer::reload(self.keys.reload().await),
            (Route::ReloadStatus, _) => {
                let reload = self.keys.reload_state();
                let ended = reload.ended_at.and_then(utc);
                answer::reload_status(reload.status, ended.as_deref(), reload.error.as_deref())
            }
            (Route::HighWatermark, _) => answer::high_watermark(),
            (_, None) => answer::error(StatusCode::NOT_FOUND, "the key manager API is off: set key_manager"),
            (Route::ListKeystores, Some(manager)) => manager.listed(),
            (Route::ImportKeystores, Some(manager)) => match ImportRequest::parse(&http_request.body) {
                Ok(request) => run_to_end(Arc::clone(manager).import(request)).await,
                Err(answer) => answer,
            },
            (Route::DeleteKeystores, Some(manager)) => match key_manager::parse(&http_request.body) {
                Ok(request) => run_to_end(Arc::clone(manager).delete(request)).await,
                Err(answer) => answer,
            },
        }
    }
}

impl Api {
    pub(super) fn new(
        keys: Arc<Keys>,
        effects: Arc<Effects>,
        disk: Arc<dyn Disk>,
        config: &EthereumConfig,
        signature_log: Option<Arc<SignatureLog>>,
        witness: Option<Arc<Witness>>,
        network: watch::Receiver<Network>,
    ) -> Self {
        let folder = config.key_configurations.clone().filter(|_| config.key_manager);
        let manager = folder.map(|folder| Arc::new(Manager::new(Arc::clone(&keys), disk, folder)));
        let client = Arc::new(ClientWatch::new(&keys.shared_signer.network));
        Self { keys, counts: Counts::default(), witness, client, network, manager, signature_log, effects }
    }

    /// The checks have the same order as in Web3Signer: the body comes before the key.
    async fn sign(&self, identifier: &str, http_request: &HttpRequest) -> Reply {
        let since = Instant::now();
        let signer = &self.keys.shared_signer;
        let parsed = SignRequest::parse(&http_request.body, &self.network.borrow());
        let key = self.key(identifier);
        if key.is_some() {
            self.client.add(&http_request.body, &parsed);
        }
        let request = match parsed {
            Ok(request) => request,
            Err(error) => {
                self.counts.malformed.add_one();
                signer.metrics.malformed();
                tracing::warn!("sign request refused: {error}");
                return answer::malformed(&error);
            }
        };
        let Some(key) = key else { return self.missing_key() };
        if let Err(forbidden) = self.effects.check(&key.shared.key, request.effect(), http_request.client) {
            return answer::error(StatusCode::FORBIDDEN, &forbidden.to_string());
        }
        let waits = self.wait_refusal(&key.shared.key, &request).await;
        // The key can be removed during the wait.
        let Some(key) = self.key(identifier) else { return self.missing_key() };
        let signed = match request {
            SignRequest::Slashable(message) => {
                let signed = match waits {
                    Some(refused) => Err(refused),
                    None => signer.sign(&key.shared, message).await,
                };
                self.report(key.shared.key.id(), message.intent().position(), &signed);
                let signed = signed.and_then(|signature| {
                    self.record(&key.shared.key, &message, &http_request.body, &signature)?;
                    Ok(signature)
                });
                let counted = if signed.is_ok() { &self.counts.permitted } else { &self.counts.prevented };
                counted.add_one();
                signed
            }
            SignRequest::Unslashable(message) if is_batched(&request) => {
                signer.sign_unslashable(&key.shared, message).await
            }
            SignRequest::Unslashable(_) if let Some(refused) = waits => Err(refused),
            SignRequest::Unslashable(message) if self.keys.standing.is_active(key.shared.key.id()) => {
                signer.sign_unslashable(&key.shared, message).await
            }
            SignRequest::Unslashable(_) => Err(not_active()),
        };
        signer.metrics.decided(&signed, since.elapsed());
        match signed {
            Ok(signature) => answer::signature(&signature, http_request.accept.as_deref()),
            Err(refused) => {
                tracing::warn!(key = identifier, "sign request refused: {refused}");
                answer::refused(&refused)
            }
        }
    }

    fn missing_key(&self) -> Reply {
        self.counts.missing_key.add_one();
        answer::error(StatusCode::NOT_FOUND, "this signer does not have the key")
    }

    /// The checks that can take time.
    async fn wait_refusal(&self, private_key: &Arc<Key>, request: &SignRequest) -> Option<Refused> {
        let key = private_key.id();
        if request.effect().is_final() {
            return self.effects.confirm_active(key).await.err();
        }
        // This signer can learn of an unfreeze later than the leader, so a key that looks stopped is checked too.
        if matches!(request, SignRequest::Slashable(_)) {
            return self.witness.as_ref()?.check_start(private_key).await.err();
        }
        if is_batched(request) || !self.keys.standing.is_active(key) {
            return None;
        }

        // The key may have been stopped before this process started.
        if self.keys.standing.described_at(key).is_none()
            && let Err(refused) = self.effects.confirm_active(key).await
        {
            return Some(refused);
        }
        self.witness.as_ref()?.check_wait(key).await.err()
    }

    fn key(&self, identifier: &str) -> Option<Arc<LoadedKey>> {
        self.keys.key_map().get(&parse_identifier(identifier).ok()?).cloned()
    }

    fn record(
        &self,
        key: &Key,
        message: &SlashableMessage,
        body: &[u8],
        signature: &[u8],
    ) -> Result<(), Refused> {
        let Some(signature_log) = &self.signature_log else { return Ok(()) };
        let internal = |error: &dyn Display| Refused::Internal(error.to_string());
        let exact =
            exact_message(body, &self.keys.shared_signer.network).map_err(|error| internal(&error))?;
        let (Some(exact), Intent::Ethereum(intent)) = (exact, message.intent()) else {
            return Err(internal(&"this message has no place in the signature tap"));
        };
        let recorded = signature_log.record_ethereum(&key.public_key().to_core(), &intent, &exact, signature);
        recorded.map_err(|error| internal(&error))
    }

    /// Reports a refused attestation, until this signer signs another one. Blocks are too rare to tell anything.
    fn report(&self, key: KeyId, asked: Position, signed: &Result<Vec<u8>, Refused>) {
        let Position::EthereumAttestation { target_epoch, .. } = asked else { return };
        let reporter = &self.keys.standing.reporter;
        match signed.as_ref().map_err(|refused| (refused.is_late(), refused)) {
            Ok(_) => {
                reporter.forget_refusals(key);
                self.witness.iter().for_each(|witness| witness.last_approval.raise(target_epoch));
            }
            Err((Some(is_late), refused)) => {
                let is_harmless = is_late || self.is_planned_wait(key, refused);
                reporter.add_refusal(key, Some(asked), is_harmless, refused.cause(), &refused.to_string())
            }
            Err((None, _)) => {}
        }
    }

    fn is_planned_wait(&self, key: KeyId, refused: &Refused) -> bool {
        let report = self.keys.standing.reporter.sender();
        let refusals = report.borrow().keys.get(&key).and_then(|it| Some(it.refusals.as_ref()?.count));
        let planned = self.witness.as_ref().map_or(0, |witness| witness.wait_epochs() + WAIT_MARGIN);
        refused.cause() == RefusalCause::Rule(Rule::Witnessed.number())
            && u64::from(refusals.unwrap_or(0)) < planned
    }

    pub(crate) fn probe(&self) -> [interlock_health::Check; 4] {
        let standing = &self.keys.standing;
        let facts = standing.reporter.probe_facts(&standing.sessions().unwrap_or_default());
        let keys = KeyCounts {
            all: self.keys.key_map().len(),
            missing: self.keys.missing(),
            ..KeyCounts::default()
        };
        web3signer_probe(&SignerProbeFacts { keys, ..facts })
    }

    /// For `/healthcheck`. As in Web3Signer, one key that is not loaded makes it `DOWN`.
    fn checks(&self) -> Vec<Check> {
        let loaded = json!(self.keys.count());
        // Web3Signer has no such check.
        let missing = json!({ "keys-missing": self.keys.missing() });
        let checks = self.probe().into_iter().zip([None, None, Some(loaded), Some(missing)]);
        checks
            .map(|(check, data)| Check { id: check.name, is_up: check.found == Found::Passed, data })
            .collect()
    }
}

fn is_batched(request: &SignRequest) -> bool {
    matches!(request, SignRequest::Unslashable(message) if BATCHED_TYPES.contains(&message.type_name()))
}

/// Runs a change in its own task, so that it completes even if the client hangs up. Otherwise, files could remain of a
/// key that does not sign.
async fn run_to_end(change: impl Future<Output = Reply> + Send + 'static) -> Reply {
    let ended = tokio::spawn(change).await;
    ended.unwrap_or_else(|error| answer::error(StatusCode::INTERNAL_SERVER_ERROR, &error.to_string()))
}

/// Formats seconds since 1970, as in `2026-12-22T06:00:00Z`.
fn utc(seconds: u64) -> Option<String> {
    let time = OffsetDateTime::from_unix_timestamp(i64::try_from(seconds).ok()?).ok()?;
    time.format(&Rfc3339).ok()
}
