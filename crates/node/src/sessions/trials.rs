//! Carries trials to the sessions of signers, and their results back. Also knows which keys need a trial.

use interlock_core::{Epoch, Holder, KeyId};
use interlock_host::Mutex;
use interlock_proto::v1;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use tokio::sync::{Notify, broadcast, oneshot};

/// Trials that a session may still have to read. One that it misses gets no answer.
const WAITING_MAX: usize = 4_096;

/// A trial, and the process that must get it.
pub(crate) type TrialRequest = Arc<(Holder, v1::Trial)>;

#[derive(Debug)]
pub(crate) struct Trials {
    requests: broadcast::Sender<TrialRequest>,
    next_number: AtomicU64,
    open: Mutex<BTreeMap<(Holder, u64), oneshot::Sender<v1::TrialResult>>>,
    suspects: Mutex<BTreeSet<KeyId>>,
    has_suspects: Notify,
}

impl Default for Trials {
    fn default() -> Self {
        Self {
            requests: broadcast::Sender::new(WAITING_MAX),
            next_number: AtomicU64::default(),
            open: Mutex::default(),
            suspects: Mutex::default(),
            has_suspects: Notify::new(),
        }
    }
}

impl Trials {
    /// Asks a process for a trial. The caller must limit its wait.
    pub(crate) fn ask(
        &self,
        process: &Holder,
        key: KeyId,
        epoch: Epoch,
    ) -> oneshot::Receiver<v1::TrialResult> {
        let number = self.next_number.fetch_add(1, Ordering::Relaxed);
        let (answer, result) = oneshot::channel();
        let mut open = self.open.lock();
        open.retain(|_, answer| !answer.is_closed());
        open.insert((process.clone(), number), answer);

        let trial = v1::Trial { number, key_id: key.0.to_vec(), epoch: epoch.0 };
        let _no_session = self.requests.send(Arc::new((process.clone(), trial)));
        result
    }

    pub(crate) fn subscribe(&self) -> broadcast::Receiver<TrialRequest> {
        self.requests.subscribe()
    }

    /// A result counts only from the process that was asked.
    pub(crate) fn answer(&self, process: &Holder, result: v1::TrialResult) {
        if let Some(answer) = self.open.lock().remove(&(process.clone(), result.number)) {
            let _too_late = answer.send(result);
        }
    }

    /// Call this when the votes of a key begin to be late, or to miss the commits.
    pub(crate) fn suspect(&self, key: KeyId) {
        self.suspects.lock().insert(key);
        self.has_suspects.notify_one();
    }

    /// Waits for suspected keys, and returns each once.
    pub(crate) async fn suspects(&self) -> BTreeSet<KeyId> {
        self.has_suspects.notified().await;
        std::mem::take(&mut self.suspects.lock())
    }
}
