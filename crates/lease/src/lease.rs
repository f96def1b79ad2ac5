//! What a program with its own key can ask. The local API of the signer calls the same functions.

use crate::open::{OpenError, Process, open};
use interlock_lease_engine::health::Presence;
use interlock_lease_engine::sign::{LeasedSigner, Refused};
use interlock_messages::BftMessage;
use interlock_messages::generic::GenericMessage;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinSet;

/// One generic key, as holder or as standby. Tasks can share it in an [`Arc`].
///
/// The program must call [`permit`](Self::permit), [`wait_until_holder`](Self::wait_until_holder) or
/// [`set_healthy`](Self::set_healthy) at least every `timing.program_timeout_ms` (3 s by default). Otherwise it counts
/// as stuck, and a standby gets the lease.
#[derive(Debug)]
pub struct Lease {
    signer: Arc<LeasedSigner>,
    presence: Presence,
    _following: JoinSet<()>,
    /// `None` in a signer, which has one process for all its keys.
    _process: Option<Process>,
}

/// The answer to [`Lease::permit`]. Each text gives the reason, for your log.
#[derive(Debug, Clone, PartialEq, Eq)]
#[must_use = "sign only after `Answer::Sign`"]
pub enum Answer {
    /// Sign exactly these bytes.
    Sign,
    /// Never sign this message: it conflicts with another one, or its position is too low or too far ahead.
    Never(String),
    /// Do not sign: this process does not have the lease.
    NotHolder(String),
    /// Do not sign yet, and ask again with the same bytes. Other bytes may be refused at this position.
    Retry(String),
}

/// What this process knows now. It can be out of date, so it never allows a signature.
#[derive(Debug, Clone, Copy, PartialEq, Eq, serde::Serialize)]
#[non_exhaustive]
pub struct State {
    /// The key is active, and this process has its lease or the key is shared.
    pub holder: bool,
    /// The key is not frozen, quarantined or retired. `None`: no guard node has answered yet.
    pub active: Option<bool>,
    /// All signers use the key at the same time. `None`: no guard node has answered yet.
    pub shared: Option<bool>,
    /// The disk works, and the program has not said that it is not healthy.
    pub healthy: bool,
}

impl Lease {
    /// Locks the state directory of this `signer.toml`, and starts to connect to the guard nodes.
    ///
    /// # Errors
    /// If the file is wrong, the key is not enrolled, or another process uses the state directory.
    ///
    /// # Panics
    /// Outside a tokio runtime.
    pub fn open(path: impl AsRef<Path>) -> Result<Self, OpenError> {
        let (signer, process) = open(path.as_ref())?;
        Ok(Self { _process: Some(process), ..Self::of(signer) })
    }

    /// For the local API of the signer.
    #[doc(hidden)]
    pub fn of(signer: Arc<LeasedSigner>) -> Self {
        let presence = Presence::new(signer.health.clone(), signer.timing.program_timeout());
        Self { _following: JoinSet::from_iter([presence.follow()]), signer, presence, _process: None }
    }

    /// Asks whether the program may sign these bytes. Positions are compared in order, and their first number starts at
    /// one.
    ///
    /// It answers within `timing.answer_deadline_ms`. A standby waits up to `timing.hold_ms` for the lease. If you drop
    /// the future, treat that like [`Answer::Retry`].
    pub async fn permit(&self, position: [u64; 3], bytes: &[u8]) -> Answer {
        self.presence.note();
        let message = GenericMessage::new(self.signer.chain_id.clone(), position, bytes.to_vec());
        let (signed, report) = self.signer.sign(Arc::new(BftMessage::Generic(message))).await;
        self.presence.note();
        // The report wakes the sessions, which would delay the answer.
        let signer = Arc::clone(&self.signer);
        tokio::spawn(async move { signer.report_signed(report) });
        let Err(refused) = signed else { return Answer::Sign };
        let text = refused.to_string();
        match refused {
            Refused::NoLease { .. } => Answer::NotHolder(text),
            Refused::Denied(refusal) if interlock_lease_engine::sign::is_about_the_lease(refusal.rule) => {
                Answer::NotHolder(text)
            }
            Refused::Local(_) if !refused.is_undecided() => Answer::Never(text),
            Refused::Denied(_) if !self.signer.is_stopped(&refused) => Answer::Never(text),
            _ => Answer::Retry(text),
        }
    }

    /// Waits until [`State::holder`] is true. Each signature still needs its permit.
    pub async fn wait_until_holder(&self) {
        let mut view = self.signer.view.clone();
        self.presence.note();
        while !self.state().holder {
            tokio::select! {
                Ok(()) = view.changed() => {}
                () = tokio::time::sleep(self.call_interval()) => {}
            }
            self.presence.note();
        }
    }

    /// Says whether the program could sign now. While it could not, a ready standby gets the lease.
    pub fn set_healthy(&self, is_healthy: bool) {
        self.presence.note();
        self.signer.health.set_store_works(is_healthy);
    }

    /// The state of the key. This call does not wait, and is no sign of life.
    pub fn state(&self) -> State {
        let (active, shared) =
            self.signer.view.borrow().as_ref().map(|view| (view.active, view.shared)).unzip();
        let holder = self.signer.may_sign() || active.zip(shared) == Some((true, true));
        State { holder, active, shared, healthy: self.signer.health.is_fit() }
    }

    /// How often a program should call, so that one late call does not cost its lease.
    pub fn call_interval(&self) -> Duration {
        self.signer.timing.program_timeout() / 3
    }

    /// Returns the lease, so that a standby signs at once. A drop is safe too, but looks like a crash.
    pub async fn close(self) {
        Arc::clone(&self.signer).leave().await;
    }
}
