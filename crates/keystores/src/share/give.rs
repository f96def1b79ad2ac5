//! Waits for what the gate needs before it uses a share: the report of a guard node, and the disk.
//!
//! Only this signer and its configured cosigners may ask. [`interlock_gate::cosign`] makes all other checks.

use super::ask::EarlyRequests;
use super::cosigner::{Asked, Cosigner};
use super::survey::Answers;
use crate::worker::TIMEOUTS_WAITED;
use interlock_client::KeyView;
use interlock_core::{ChainId, KeyId, KeyName, SignerId};
use interlock_disk::DirectoryLock;
use interlock_gate::cosign::{
    APPROVAL_TIMEOUT, Allowed, Judgment, KeyReport, KeyShare, NoShare, ShareRequest,
};
use interlock_gate::watermark::{LocalRefusal, Watermark};
use interlock_shares::{Commitment, Description, Nonces, Share};
use std::sync::{Arc, Mutex, OnceLock, PoisonError, Weak};
use std::time::Duration;
use tokio::sync::{Notify, watch};
use tokio::time::timeout;

/// The share of this signer, and what decides about its use.
#[derive(derive_more::Debug)]
#[debug("SplitKey({:?})", self.share)]
pub struct SplitKey {
    pub(super) share: Arc<KeyShare>,
    /// How many signers sign together, with this one. The configuration ensures at least 2.
    pub threshold: u16,
    /// Whether enough cosigners answer, as far as this process knows.
    pub(crate) works: watch::Sender<bool>,
    /// Starts a trial after a request was refused.
    pub(super) declined: Notify,
    pub(super) answers: Arc<Answers>,
    pub(super) prepared: EarlyRequests,
    /// The split of this share, if the guard cluster has enough public halves of it.
    pub(super) description: watch::Sender<Option<Description>>,
    /// Set when the signer runs. Without it, the share is not used.
    link: OnceLock<Link>,
}

/// What a running signer adds to its share.
pub struct Link {
    pub name: KeyName,
    pub key: KeyId,
    pub chain_id: ChainId,
    /// The key, as the guard nodes describe it to this signer.
    pub view: watch::Receiver<Option<KeyView>>,
    /// Whether the leader has answered lately, so that the view is current.
    pub hears_leader: Box<dyn Fn() -> bool + Send + Sync>,
    /// What this signer gave its share for. Without it, the share signs only trials.
    pub watermark: Option<Arc<Mutex<Watermark>>>,
    pub cosigners: Vec<Arc<Cosigner>>,
    /// Time limit for a signature.
    pub timeout: Duration,
    /// Each write holds this lock. So a write that hangs cannot end after another process has started.
    pub state_lock: Weak<DirectoryLock>,
    /// Called when the watermark could not be written.
    pub lost: Box<dyn Fn(&str) + Send + Sync>,
}

/// Who asks for a part of a signature.
#[derive(Debug, Clone, Copy)]
pub(super) enum Caller<'a> {
    ThisSigner,
    /// It begins the set.
    Cosigner(&'a SignerId),
    /// It passes on the request of an earlier signer of the set.
    Relay(&'a SignerId),
}

impl SplitKey {
    pub(super) fn new(share: Share, threshold: u16) -> Self {
        Self {
            share: Arc::new(KeyShare::new(share, threshold, interlock_host::random_bytes)),
            threshold,
            works: watch::Sender::new(false),
            declined: Notify::new(),
            answers: Arc::new(Answers::new(threshold)),
            prepared: EarlyRequests::default(),
            description: watch::Sender::new(None),
            link: OnceLock::new(),
        }
    }

    pub fn public_key(&self) -> [u8; 32] {
        self.share.public_key()
    }

    /// Lets a running signer use the share. Returns false if one uses it already.
    pub fn connect(&self, link: Link) -> bool {
        self.link.set(link).is_ok()
    }

    pub(super) fn link(&self) -> Result<&Link, NoShare> {
        self.link.get().ok_or(NoShare::NotRunning)
    }

    /// Makes nonces for each message, and the request for the next signer of the set.
    pub(super) fn begin(
        &self,
        messages: &[Vec<u8>],
        before: &[Vec<Commitment>],
    ) -> Result<(Vec<(Nonces, Commitment)>, Asked), NoShare> {
        let begin = |(message, before): (&Vec<u8>, &Vec<Commitment>)| {
            let (nonces, ours) = self.share.begin(message, before)?;
            Ok(((nonces, ours), (message.clone(), [&before[..], &[ours]].concat())))
        };
        messages.iter().zip(before).map(begin).collect()
    }

    /// Checks messages that are signed together: one message, or a precommit and its extension.
    pub(super) async fn allow(&self, caller: Caller<'_>, messages: Vec<Vec<u8>>) -> Result<Allowed, NoShare> {
        let link = self.link()?;
        if let Caller::Cosigner(name) | Caller::Relay(name) = caller
            && !link.cosigners.iter().any(|cosigner| cosigner.name == *name)
        {
            return Err(NoShare::Stranger(name.clone()));
        }
        let begun_by = if let Caller::Cosigner(name) = caller { Some(name.clone()) } else { None };
        let request = ShareRequest::parse(&link.chain_id, messages, begun_by)?;
        let report = link.wait_for_report(&request).await?;
        link.write(Arc::clone(&self.share), request, report).await
    }
}

impl Link {
    /// How long the signer at this place of a set waits for the next one. Each waits less than the one before it, so
    /// that the first learns which signer did not answer.
    pub(super) fn timeout_at_place(&self, place: usize) -> Duration {
        (0..place).fold(self.timeout * TIMEOUTS_WAITED, |timeout, _| timeout.mul_f64(0.9))
    }

    /// False if the last report already contradicts the messages. The cosigners would only log a refusal.
    pub(super) fn may_be_approved(&self, messages: &[Vec<u8>]) -> bool {
        let report = self.view.borrow().as_ref().map(|view| self.report_of(view));
        let request = ShareRequest::parse(&self.chain_id, messages.to_vec(), None);
        request.is_ok_and(|request| !matches!(request.judge(report.as_ref()), Judgment::No(_)))
    }

    /// Waits until a guard node confirms what the message needs: an active key, or an approval. Fails if the guard
    /// node contradicts it, or after [`APPROVAL_TIMEOUT`].
    async fn wait_for_report(&self, request: &ShareRequest) -> Result<Option<KeyReport>, NoShare> {
        let mut view = self.view.clone();
        let mut missing = NoShare::NotDescribed;
        let confirmed = async {
            loop {
                let report = view.borrow_and_update().as_ref().map(|view| self.report_of(view));
                match request.judge(report.as_ref()) {
                    Judgment::Yes => return Ok(report),
                    Judgment::No(reason) => return Err(reason),
                    Judgment::NotYet(reason) => missing = reason,
                }
                view.changed().await.map_err(|_| NoShare::NotRunning)?;
            }
        };
        let in_time = timeout(APPROVAL_TIMEOUT, confirmed).await;
        in_time.unwrap_or(Err(missing))
    }

    /// Runs [`KeyShare::allow`] on a thread that may block.
    async fn write(
        &self,
        share: Arc<KeyShare>,
        request: ShareRequest,
        report: Option<KeyReport>,
    ) -> Result<Allowed, NoShare> {
        let Some(watermark) = self.watermark.clone() else {
            return share.allow(request, report.as_ref(), None);
        };
        let state_lock = self.state_lock.upgrade().ok_or(NoShare::NotRunning)?;
        let written = interlock_host::blocking(move || {
            let _state_lock = state_lock;
            // The watermark is consistent after each call, so a poisoned lock can still be used.
            let mut watermark = watermark.lock().unwrap_or_else(PoisonError::into_inner);
            share.allow(request, report.as_ref(), Some(&mut watermark))
        });
        let written = written.await.map_err(|error| NoShare::Broken(error.to_string()))?;
        if let Err(NoShare::Watermark(LocalRefusal::Failed { reason })) = &written {
            (self.lost)(reason);
        }
        written
    }

    fn report_of(&self, view: &KeyView) -> KeyReport {
        KeyReport {
            active: view.active,
            holder: view.holder.as_ref().map(|holder| holder.signer.clone()),
            is_current: (self.hears_leader)(),
            approved: view.approved,
            content: view.content,
        }
    }
}

#[cfg(test)]
#[path = "give_tests.rs"]
pub(super) mod tests;
