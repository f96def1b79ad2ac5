//! Checks exits, deposits and fee recipients for a running signer, and reports what it refuses.

use super::guarded::read_one;
use super::keys::Keys;
use super::permissions::{Forbidden, Permissions, RecipientRefusals};
use super::web3signer::answer::prefixed;
use crate::sign::Refused;
use interlock_client::{KeyState, Refusal};
use interlock_core::{KeyId, Rule};
use interlock_gate::Key;
use interlock_host::Mutex;
use interlock_messages::ethereum::Effect;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};

const TICK: Duration = Duration::from_secs(1);
/// Clients repeat a refused registration at least once in this many epochs.
const REPEAT_EPOCHS: u32 = 2;
/// Longest wait for the state of a key. The client with the shortest timeout gives up after 3 s.
const STATE_TIMEOUT: Duration = Duration::from_millis(2_500);

#[derive(Debug)]
pub(super) struct Effects {
    keys: Arc<Keys>,
    permissions: Mutex<Permissions>,
    /// Locked only after `permissions`.
    refusals: Mutex<RecipientRefusals>,
}

impl Effects {
    pub(super) fn new(keys: Arc<Keys>, permissions: Permissions) -> Self {
        let repeat_time = Duration::from_millis(keys.shared_signer.network.epoch_ms()) * REPEAT_EPOCHS;
        let refusals = Mutex::new(RecipientRefusals::new(repeat_time));
        Self { keys, permissions: Mutex::new(permissions), refusals }
    }

    pub(super) fn set_permissions(&self, permissions: Permissions) {
        permissions.log();
        *self.permissions.lock() = permissions;
        self.report_settings(false);
    }

    pub(super) fn mark_permissions_outdated(&self) {
        self.permissions.lock().mark_outdated();
        self.report_settings(true);
    }

    fn report_settings(&self, are_wrong: bool) {
        let reporter = &self.keys.standing.reporter;
        reporter.change(|report| std::mem::replace(&mut report.has_wrong_settings, are_wrong) != are_wrong);
    }

    /// Checks a request against the settings. Some clients hide the answer, so the log has the remedy too.
    pub(super) fn check(&self, key: &Key, effect: Effect, client: Option<[u8; 32]>) -> Result<(), Forbidden> {
        if effect == Effect::None {
            return Ok(());
        }
        let public_key = key.public_key().to_core();
        let checked = self.permissions.lock().check(&public_key, effect, client);
        let allowed = checked.is_ok();

        let key = || prefixed(public_key.as_bytes());
        let client = client.map(hex::encode);
        match effect {
            Effect::None => {}
            Effect::Exit => tracing::warn!(key = key(), client, allowed, "voluntary exit requested"),
            Effect::Deposit { .. } => tracing::warn!(key = key(), client, allowed, "deposit requested"),
            Effect::Fees { .. } if allowed => self.refusals.lock().add_allowed(&public_key),
            Effect::Fees { recipient } => {
                self.refusals.lock().add_refused(&public_key, recipient, Instant::now())
            }
        }
        checked.inspect_err(|forbidden| tracing::warn!(key = key(), "sign request refused: {forbidden}"))
    }

    /// Asks the leader whether the key is active now. A signer that is cut off misses a freeze, so what it remembers is
    /// not enough for a final message. After a start, it knows no state at all.
    pub(super) async fn confirm_active(&self, key: KeyId) -> Result<(), Refused> {
        if !self.keys.standing.is_active(key) {
            return Err(not_active());
        }
        let unknown = |cause: &str| {
            Refused::Unavailable(format!(
                "the state of the key is unknown, so it does not sign this: {cause}"
            ))
        };

        let read = timeout(STATE_TIMEOUT, read_one(&self.keys.leader, &self.keys.signer, key)).await;
        match read.map_err(|_| unknown("no leader answers"))? {
            Ok(found) if found.cluster != self.keys.cluster => Err(unknown("another cluster answers")),
            Ok(found) if found.state == KeyState::Active => Ok(()),
            Ok(_) => Err(not_active()),
            Err(error) if error.is_unanswered() => Err(unknown(&format!("it {error}"))),
            Err(error) => Err(denied(&error.to_string())),
        }
    }

    /// Keeps the refused fee recipients in the report of this signer up to date.
    pub(super) async fn report(self: Arc<Self>) {
        loop {
            let text = self.describe_refusals();
            let reporter = &self.keys.standing.reporter;
            reporter.change(|report| {
                std::mem::replace(&mut report.refused_recipient, text) != report.refused_recipient
            });
            sleep(TICK).await;
        }
    }

    fn describe_refusals(&self) -> Option<String> {
        let loaded = self.keys.key_map();
        let permissions = self.permissions.lock();
        let mut refusals = self.refusals.lock();
        refusals.forget_ended(&permissions, |key| loaded.contains_key(key), Instant::now());
        refusals.describe(&permissions)
    }
}

pub(super) fn not_active() -> Refused {
    denied("is not active in the guard cluster")
}

/// `cause` continues a sentence that begins with "the key".
fn denied(cause: &str) -> Refused {
    let rule = Rule::KeyActive;
    Refused::Denied(Refusal { rule: rule.number(), message: format!("{rule}: the key {cause}") })
}
