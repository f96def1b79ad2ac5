//! The report that tells operators why this signer does not sign.

use interlock_client::GuardSessions;
use interlock_core::{KeyId, Position};
use interlock_health::{KeyReport, RefusalCause, SignerProbeFacts, SignerReport};
use tokio::sync::watch;

/// Changes the report that all sessions send. Cheap to clone.
#[derive(Debug, Clone, Default)]
pub struct Reporter(watch::Sender<SignerReport>);

impl Reporter {
    pub fn sender(&self) -> watch::Sender<SignerReport> {
        self.0.clone()
    }

    /// `change` returns whether it changed something.
    pub fn change(&self, change: impl FnOnce(&mut SignerReport) -> bool) {
        self.0.send_if_modified(change);
    }

    pub fn set_disk_works(&self, works: bool) {
        self.change(|report| std::mem::replace(&mut report.disk_failed, !works) == works);
    }

    pub fn change_key(&self, key: KeyId, change: impl FnOnce(&mut KeyReport)) {
        self.change(|report| report.change(key, change));
    }

    /// `position` is `None` for a malformed request.
    pub fn add_refusal(
        &self,
        key: KeyId,
        position: Option<Position>,
        is_late: bool,
        cause: RefusalCause,
        text: &str,
    ) {
        self.change_key(key, |report| {
            report.refusals.get_or_insert_default().add(position, is_late, cause, text)
        });
    }

    /// Call this when the key has signed a new height, or when another signer holds its lease.
    pub fn forget_refusals(&self, key: KeyId) {
        let has_refusals = self.0.borrow().keys.get(&key).is_some_and(|report| report.refusals.is_some());
        if has_refusals {
            self.change_key(key, |report| report.refusals = None);
        }
    }

    /// The first cause stays, so that the report does not change with each request.
    pub(crate) fn add_too_long(&self, key: KeyId, cause: String) {
        self.change_key(key, |report| report.too_long = report.too_long.take().or(Some(cause)));
    }

    pub(super) fn set_late(&self, key: KeyId, is_late: bool) {
        let was_late = self.0.borrow().keys.get(&key).is_some_and(|report| report.is_late);
        if was_late != is_late {
            self.change_key(key, |report| report.is_late = is_late);
        }
    }

    /// The facts for a probe, without those about keys and certificates.
    pub fn probe_facts(&self, sessions: &GuardSessions) -> SignerProbeFacts {
        let (nodes, report) = (sessions.read(), self.0.borrow());
        SignerProbeFacts {
            sessions: (nodes.iter().filter(|(_, is_open)| *is_open).count(), nodes.len()),
            leader_silent_for: sessions.leader_silent_for(),
            disk_failed: report.disk_failed,
            load_error: report.load_error.clone(),
            ..SignerProbeFacts::default()
        }
    }
}
