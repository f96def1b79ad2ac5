//! Signs for one CometBFT, Tezos or generic key, and answers each request before its deadline.

use super::approve::approve;
use super::drain_gate::{DrainGate, InFlight};
use super::lease::LeaseWait;
use super::metrics::KeyMetrics;
use super::signature_log::{SignatureLog, kind_of};
use super::signing_state::{Asking, SigningState};
use super::window::{Extending, HeldLease};
use super::{ANSWER_MARGIN, Refused, finish_by, is_about_the_lease};
use crate::health::{AskedLater, KeyBoard, Wait, WatermarkLost};
use crate::timing::{Timing, Undecided};
use interlock_client::memory::Remembered;
use interlock_client::{GuardClient, KeyView, Permit};
use interlock_core::cometbft::Position;
use interlock_core::{ChainId, Holder, Intent, KeyName, Protocol, Rule};
use interlock_disk::DirectoryLock;
use interlock_gate::watermark::{LocalRefusal, Mark};
use interlock_gate::{Key, Pending, Prepared, Signed, StoreError};
use interlock_messages::{BftMessage, Unslashable};
use interlock_proto::HolderSignature;
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::sync::{Mutex, OwnedMutexGuard, watch};
use tokio::time::{Instant, timeout_at};

/// If a height is at most this far above all known heights, its mark is written while the guard cluster decides.
/// `approve.rs` gives the reason.
const NEAR_HEIGHTS: u64 = 8;

/// Everything that signs for one key that has a lease, or can get one at any time.
#[derive(Debug)]
pub struct LeasedSigner {
    pub name: KeyName,
    pub protocol: Protocol,
    pub chain_id: ChainId,
    pub key: Key,
    pub is_split: bool,
    /// Without a validator node, this signer only gives its share of the key.
    pub has_nodes: bool,
    /// One request locks it at a time, from the check of the local watermark to the signature.
    pub(crate) state: Arc<Mutex<SigningState>>,
    pub(crate) drain_gate: Arc<DrainGate>,
    pub(crate) extending: Extending,
    pub guard: GuardClient,
    pub(crate) me: Holder,
    pub view: watch::Receiver<Option<KeyView>>,
    /// What earlier processes of this signer knew.
    pub(crate) remembered: Option<Remembered>,
    pub health: KeyBoard,
    pub metrics: KeyMetrics,
    /// Shared by all keys of the process: the first local watermark that failed.
    pub(crate) lost: Arc<watch::Sender<Option<WatermarkLost>>>,
    /// `--signature-signature_log`: each signature is written there before it leaves this process.
    pub(crate) signature_log: Option<Arc<SignatureLog>>,
    pub timing: Timing,
    pub undecided: Undecided,
    /// Each write holds this lock. So a write that hangs cannot end after another process has started.
    pub state_lock: Weak<DirectoryLock>,
}

/// A message to sign, and its intent.
#[derive(Debug)]
pub(super) struct SignRequest {
    pub(super) intent: Intent,
    /// What the local watermark compares.
    pub(super) mark: Mark,
    pub(super) message: Arc<BftMessage>,
}

/// The signature for a request.
#[derive(Debug)]
pub(crate) struct SignatureFound {
    pub(crate) signature: HolderSignature,
    /// This process signed. Otherwise the holder signed, and this standby returns the holder's signature.
    pub(crate) is_own: bool,
}

/// What this signer reports to the guard cluster about an answer. The answer is sent first, because the report wakes
/// sessions that would delay it.
#[derive(Debug)]
pub struct SignedReport {
    asked: Position,
    /// The signature, if this process made one.
    made: Option<HolderSignature>,
    /// The request itself, if it is not reported yet.
    unreported: Option<AskedLater>,
    /// `None`: no guard node had described the key.
    wait: Option<Wait>,
}

impl SignedReport {
    /// The same report without the signature, because the answer did not reach the validator node.
    pub fn without_signature(self) -> Self {
        Self { made: None, ..self }
    }
}

impl LeasedSigner {
    /// Signs the message, or returns the reason for not signing.
    pub async fn sign(
        self: &Arc<Self>,
        message: Arc<BftMessage>,
    ) -> (Result<HolderSignature, Refused>, SignedReport) {
        let since = Instant::now();
        let epoch = self.view.borrow().as_ref().map(|view| view.epoch);
        let intent = message.intent();
        let mark = Mark::from(&*message);
        let position = mark.position;
        let asked = intent.position();
        let request = SignRequest { intent, mark, message };
        let wait = epoch.map(|epoch| Wait { asked, position, epoch, began: since, ended: since });
        if let Some(wait) = wait {
            self.health.begin_wait(wait);
        }
        // A heartbeat would delay the approval. So a holder reports the request with its answer, others do it now.
        let report = self.health.asked_later(position);
        let unreported = self.may_sign().then_some(report);
        let found = match self.sign_at_once(&request).await {
            Some(found) => found,
            None => {
                let deadline = self.deadline();
                finish_by(deadline, Arc::clone(self).decide(request, deadline - ANSWER_MARGIN)).await
            }
        };
        self.metrics.decided(position, &found, since.elapsed());
        self.report_refusal(asked, &found);
        let wait = wait.map(|wait| Wait { ended: Instant::now(), ..wait });
        let made = found.as_ref().ok().filter(|found| found.is_own).map(|found| found.signature.clone());
        (found.map(|found| found.signature), SignedReport { asked: position, made, unreported, wait })
    }

    fn report_refusal(&self, asked: interlock_core::Position, found: &Result<SignatureFound, Refused>) {
        let reporter = &self.health.reporter;
        let key = self.key.id();
        match found {
            Ok(SignatureFound { is_own: true, .. }) => {}
            // A standby is not supposed to sign.
            Ok(_) | Err(Refused::NoLease { .. }) => reporter.forget_refusals(key),
            Err(refused) => {
                if let Some(is_late) = refused.is_late() {
                    reporter.add_refusal(key, Some(asked), is_late, refused.cause(), &refused.to_string());
                }
            }
        }
    }

    /// Counts and reports a request for a signature that cannot be parsed, such as one for another chain.
    pub fn report_malformed(&self, problem: &impl ToString) {
        self.metrics.all.malformed();
        self.health.reporter.add_refusal(
            self.key.id(),
            None,
            false,
            interlock_health::RefusalCause::Malformed,
            &problem.to_string(),
        );
    }

    /// Whether the key was stopped when this refusal was made. An operator can let it sign again.
    pub fn is_stopped(&self, refused: &Refused) -> bool {
        let by_rule = matches!(refused, Refused::Denied(refusal) if refusal.is(Rule::KeyActive));
        by_rule || self.view.borrow().as_ref().is_some_and(|view| !view.active)
    }

    /// Waits until the key may sign, as far as this process knows.
    pub async fn active(&self) {
        let mut view = self.view.clone();
        // If the sender is gone, this process stops.
        let _gone = view.wait_for(|view| view.as_ref().is_none_or(|view| view.active)).await;
    }

    /// The last height of the open reserved window. `None` also while a request has the state.
    pub fn window_height(&self) -> Option<u64> {
        self.state.try_lock().ok()?.window.up_to_height()
    }

    /// The deadline of work that starts now.
    pub(super) fn deadline(&self) -> Instant {
        Instant::now() + Duration::from_millis(self.timing.answer_deadline_ms)
    }

    /// Reports an answer to the guard cluster.
    pub fn report_signed(&self, report: SignedReport) {
        let is_own = report.unreported.is_some() && report.made.is_some();
        drop(report.unreported);
        tracing::debug!(key = %self.name, asked = %report.asked, signed = report.made.is_some(), "answered");
        if let Some(made) = report.made {
            self.health.signed(made);
        }
        if let Some(wait) = report.wait {
            self.health.record_wait(wait, is_own);
        }
    }

    /// Signs immediately, if the reserved window is open and the key is in memory. `None`: the request would have to
    /// wait, and nothing was signed or marked.
    async fn sign_at_once(
        self: &Arc<Self>,
        request: &SignRequest,
    ) -> Option<Result<SignatureFound, Refused>> {
        let held = self.held().filter(|_| self.key.is_in_memory())?;
        let mut state = self.state.try_lock().ok()?;
        if !state.window.covers(held.epoch, request.mark.position.height) {
            return None;
        }
        let mut in_flight = self.drain_gate.enter(request.mark.position, held.epoch)?;
        Some(self.sign_in_window(&mut state, request, &mut in_flight, held).await)
    }

    async fn decide(
        self: Arc<Self>,
        request: SignRequest,
        deadline: Instant,
    ) -> Result<SignatureFound, Refused> {
        let until = deadline.min(Instant::now() + Duration::from_millis(self.timing.hold_ms));
        let mut after = None;
        let mut has_retried = false;
        loop {
            let me = &self.me;
            let position = request.mark.position;
            let board = &self.health;
            let wait = LeaseWait { me, asked: position, until, drained_until: deadline, after, board };
            let waited = tokio::select! {
                biased;
                // Checked before the wait: the same update can bring the holder's signature and end the wait with a
                // refusal.
                passed_on = self.pass_on(&request) => return passed_on,
                waited = wait.run(self.view.clone(), self.drain_gate.state()) => waited,
            };
            let epoch = waited?;
            let Some(mut in_flight) = self.drain_gate.enter(position, epoch) else { continue };
            let state = timeout_at(deadline, Arc::clone(&self.state).lock_owned());
            let state = state.await.map_err(|_| Refused::Busy)?;
            match self.attempt(state, &request, &mut in_flight, deadline).await {
                // The lease moved, but the view does not show it yet. The new lease may belong to this process, under a
                // new lease epoch.
                Err(Refused::Denied(refusal))
                    if is_about_the_lease(refusal.rule) && Instant::now() < until =>
                {
                    tracing::debug!(key = %self.name, %epoch, "lease lost: {refusal}");
                    after = Some(epoch);
                }
                // The guard cluster has a window open for this process, but this process missed the answer to that
                // reservation. The next attempt reserves the window again.
                Err(Refused::Denied(refusal)) if refusal.is(Rule::WindowRespected) && !has_retried => {
                    has_retried = true;
                }
                result => return result,
            }
        }
    }

    /// Signs under a lease of this process, if the local watermark and the guard cluster allow it.
    async fn attempt(
        self: &Arc<Self>,
        mut state: OwnedMutexGuard<SigningState>,
        request: &SignRequest,
        in_flight: &mut InFlight,
        deadline: Instant,
    ) -> Result<SignatureFound, Refused> {
        let epoch = in_flight.epoch();
        let mark = request.mark;
        let height = mark.position.height;
        state.watermark.check(mark).inspect_err(|refusal| self.note_failure(refusal))?;
        self.check_cluster()?;
        if let Some(other) = state.window.epoch().filter(|open| *open < epoch) {
            state.lose_window(other);
        }
        // Cosigners give no share for messages that the guard cluster has not approved, so a split key has no window.
        let may_reserve = |held: &HeldLease| held.epoch == epoch && !self.is_split;
        let ahead = self.held().filter(may_reserve).map_or(0, |held| held.ahead);
        let held = HeldLease { epoch, ahead };
        if !state.window.covers(epoch, height) && (ahead > 0 || state.may_have_window(epoch)) {
            state = self.open_window(state, held, height, deadline).await?;
        }
        let is_late = || Instant::now() >= deadline;
        if state.window.covers(epoch, height) {
            return if is_late() {
                Err(Refused::Late)
            } else {
                self.sign_in_window(&mut state, request, in_flight, held).await
            };
        }
        let is_far = self.is_far(&state, height);
        let approval = self.guard.approve(self.key.id(), epoch, &request.intent, deadline);
        let asking = Asking { signer: self, state, epoch, message: &request.message };
        // Without a signature, `_prepared` cancels the requests to the cosigners.
        let (approved, _prepared) = tokio::join!(approve(asking, is_far, approval), self.prepare(request));
        let (Asking { mut state, .. }, pending, permit) = approved?;
        if is_late() {
            return Err(Refused::Late);
        }
        self.sign_approved(&mut state, pending, permit, request, in_flight).await
    }

    /// Refuses a guard cluster that has gone back. A view with a lease of this process is newer than all that earlier
    /// processes knew. So it needs no confirmed read. A shared key has no such view.
    fn check_cluster(&self) -> Result<(), Refused> {
        let view = self.view.borrow();
        let own = view.as_ref().filter(|view| view.holder.as_ref() == Some(&self.me));
        let Some((remembered, view)) = self.remembered.zip(own) else { return Ok(()) };
        match remembered.lost_by(self.guard.cluster(), view) {
            Some(lost) => Err(Refused::ClusterWentBack { lost }),
            None => Ok(()),
        }
    }

    /// Asks the cosigners of a split key, so that their round trip runs beside that of the approval.
    async fn prepare(&self, request: &SignRequest) -> Option<Prepared> {
        if !self.is_split {
            return None;
        }
        // The request to the guard cluster leaves first.
        tokio::task::yield_now().await;
        self.key.prepare(&request.message)
    }

    async fn sign_in_window(
        self: &Arc<Self>,
        state: &mut SigningState,
        request: &SignRequest,
        in_flight: &mut InFlight,
        held: HeldLease,
    ) -> Result<SignatureFound, Refused> {
        let (pending, permit) = self.permit_in_window(state, request)?;
        let found = self.sign_approved(state, pending, permit, request, in_flight).await?;
        self.extend_when_near(state, held, request.mark.position.height);
        Ok(found)
    }

    /// Signs the approved message. Writes the signature to the signature log before it returns.
    async fn sign_approved(
        &self,
        state: &mut SigningState,
        pending: Pending,
        permit: Permit,
        request: &SignRequest,
        in_flight: &mut InFlight,
    ) -> Result<SignatureFound, Refused> {
        let position = request.mark.position;
        let since = Instant::now();
        let signed = self.key.sign(pending, permit).await?;
        self.health.record_signature(since.elapsed());
        state.watermark.signed(&signed);
        let Signed { sign_bytes, signature, timestamp, extensions, .. } = signed;
        self.record(kind_of(&request.intent), Some(position), &sign_bytes, &signature)?;
        let mut extension_signature = Vec::new();
        for (kind, (extension, signature)) in ["extension", "bare_extension"].into_iter().zip(extensions) {
            self.record(kind, Some(position), extension.as_bytes(), &signature)?;
            extension_signature.extend(signature);
        }
        in_flight.signed(position);
        let signature = HolderSignature { position, signature, timestamp, extension_signature };
        Ok(SignatureFound { signature, is_own: true })
    }

    /// Whether this process holds the lease of an active key, and no drain has ended its use.
    pub fn may_sign(&self) -> bool {
        let held_back = self.drain_gate.state().borrow().held_back;
        self.held().is_some_and(|held| held_back < Some(held.epoch))
    }

    /// Signs bytes that need no approval and belong to no height. Any signer of an active key does so, because the
    /// program that asks stays with its validator node when the lease moves.
    pub async fn sign_raw_bytes(&self, message: &Unslashable) -> Result<Vec<u8>, Refused> {
        let since = Instant::now();
        let signed = self.sign_without_approval(message).await;
        if signed.is_err() {
            self.metrics.all.decided(&signed, since.elapsed());
        }
        // Each other failure also stops votes, or ends with the state of the key.
        if let Err(Refused::KeyStore(error @ StoreError::TooLong { .. })) = &signed {
            self.health.reporter.add_too_long(self.key.id(), error.to_string());
        }
        signed
    }

    async fn sign_without_approval(&self, message: &Unslashable) -> Result<Vec<u8>, Refused> {
        let refused =
            |rule: Rule, text| Refused::NoLease { text: format!("{rule}: {text}"), may_change: true };
        // Guard nodes report the state to this process, so a disconnected signer learns of a freeze later.
        if !self.view.borrow().as_ref().is_some_and(|view| view.active) {
            return Err(refused(Rule::KeyActive, "no guard node has said that the key is active"));
        }
        // The cosigners would refuse (S8).
        if self.is_split && !self.may_sign() {
            return Err(refused(Rule::HolderMatches, "only the holder of a split key signs raw bytes"));
        }

        let signature = self.key.sign_unslashable(message).await?;
        self.record(message.kind(), None, message.as_bytes(), &signature)?;
        Ok(signature)
    }

    fn record(
        &self,
        kind: &'static str,
        position: Option<Position>,
        sign_bytes: &[u8],
        signature: &[u8],
    ) -> Result<(), Refused> {
        let Some(signature_log) = &self.signature_log else { return Ok(()) };
        let recorded = signature_log.record(&self.chain_id, kind, position, sign_bytes, signature);
        recorded.map_err(|error| Refused::Internal(error.to_string()))
    }

    /// Whether the height is more than [`NEAR_HEIGHTS`] above what this signer and the guard cluster have reached. In
    /// normal operation, a chain does not advance that far between two requests.
    fn is_far(&self, state: &SigningState, height: u64) -> bool {
        let approved = self.view.borrow().as_ref().and_then(|view| view.approved);
        let reached = state.watermark.reach_height().max(approved.map_or(0, |position| position.height));
        height.saturating_sub(reached) > NEAR_HEIGHTS
    }

    /// Runs `work` on a thread that may block. The locked state moves there, and comes back with the result.
    pub(super) async fn on_disk<T: Send + 'static>(
        &self,
        mut state: OwnedMutexGuard<SigningState>,
        work: impl FnOnce(&mut SigningState) -> Result<T, LocalRefusal> + Send + 'static,
    ) -> Result<(OwnedMutexGuard<SigningState>, T), Refused> {
        self.write(move || work(&mut state).map(|value| (state, value))).await
    }

    /// Runs a durable change of the watermark on a thread that may block. After a failure, this process must end: see
    /// [`Self::lose_watermark`].
    pub(super) async fn write<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> Result<T, LocalRefusal> + Send + 'static,
    ) -> Result<T, Refused> {
        let ended = || Refused::Internal("this signer stopped".to_owned());
        let state_lock = self.state_lock.upgrade().ok_or_else(ended)?;
        let since = Instant::now();
        let written = interlock_host::blocking(move || {
            let _state_lock = state_lock;
            work()
        });
        let written = written.await;
        self.metrics.all.watermark_written.observe(since.elapsed());
        self.health.record_sync(since.elapsed());
        match written {
            Ok(result) => Ok(result.inspect_err(|refusal| self.note_failure(refusal))?),
            Err(error) => {
                self.lose_watermark(&error.to_string());
                Err(Refused::Internal(error.to_string()))
            }
        }
    }

    pub(super) fn note_failure(&self, refusal: &LocalRefusal) {
        if let LocalRefusal::Failed { reason } = refusal {
            tracing::error!(key = %self.name, "{refusal}");
            self.lose_watermark(reason);
        }
    }

    /// Reports the key as not healthy until this process ends. The signer then decides when the process
    /// should end.
    pub fn lose_watermark(&self, reason: &str) {
        self.health.unfit();
        self.lost.send_if_modified(|lost| {
            let is_first = lost.is_none();
            lost.get_or_insert_with(|| WatermarkLost { key: self.name.clone(), reason: reason.to_owned() });
            is_first
        });
    }
}
