//! Combines simultaneous approval requests of one process into one call.
//!
//! A separate call for each payload costs both sides several times as much as the approval itself, so a burst of
//! requests would be slow. A single request is sent immediately, in its own call. A request that arrives during other
//! calls waits for further ones, as long as they keep arriving, but at most for [`GATHER`]. No request waits for the
//! answer to another one, so a distant guard cluster costs no second round trip.
//!
//! Invariants: each item has its own outcome, from its own position in the answer. A combined request runs to its end,
//! even if one of its callers is gone. A caller without an answer before its deadline gets an unknown outcome.

use crate::approve::{ApproveOutcome, BatchItem, unknown};
use crate::guard::{GuardClient, UnknownCause};
use interlock_proto::APPROVE_BATCH_MAX;
use std::collections::VecDeque;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::sync::oneshot;
use tokio::time::Instant;

/// Longest wait for further requests. It is far shorter than a round trip, and than a sync of a good disk.
const GATHER: Duration = Duration::from_micros(500);

/// A payload that waits for the next combined call.
#[derive(Debug)]
struct QueuedRequest {
    item: BatchItem,
    deadline: Instant,
    answer: oneshot::Sender<ApproveOutcome>,
}

#[derive(Debug, Default)]
struct Queue {
    waiting: VecDeque<QueuedRequest>,
    /// A caller is collecting requests, and will send all that wait.
    gathering: bool,
}

/// The calls of one [`GuardClient`] and its clones.
#[derive(Debug, Default)]
pub(crate) struct SharedCalls {
    running: AtomicUsize,
    queue: Mutex<Queue>,
}

/// A running call, until this is dropped.
pub(crate) struct RunningCall {
    together: Arc<SharedCalls>,
    /// No other call was running when it started.
    pub(crate) alone: bool,
}

impl Drop for RunningCall {
    fn drop(&mut self) {
        self.together.running.fetch_sub(1, Ordering::Relaxed);
    }
}

impl SharedCalls {
    fn queue(&self) -> MutexGuard<'_, Queue> {
        // Each statement leaves the queue consistent, so it can be used after a panic.
        self.queue.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn begin(self: &Arc<Self>) -> RunningCall {
        let others = self.running.fetch_add(1, Ordering::Relaxed);
        RunningCall { together: Arc::clone(self), alone: others == 0 }
    }

    /// Adds a payload to the queue. Returns true if no other caller is collecting, so this one must.
    fn enqueue(&self, waiting: QueuedRequest) -> bool {
        let mut queue = self.queue();
        queue.waiting.push_back(waiting);
        !std::mem::replace(&mut queue.gathering, true)
    }

    fn waiting(&self) -> usize {
        self.queue().waiting.len()
    }

    /// Takes the waiting requests whose callers still exist, up to the limit of one call. Also returns whether there
    /// are more. After the last ones, collecting is over.
    fn take(&self) -> (Vec<QueuedRequest>, bool) {
        let mut queue = self.queue();
        let count = queue.waiting.len().min(APPROVE_BATCH_MAX);
        let taken = queue.waiting.drain(..count).filter(|waiting| !waiting.answer.is_closed()).collect();
        queue.gathering = !queue.waiting.is_empty();
        (taken, queue.gathering)
    }
}

/// Sends the waiting requests when it is dropped, even if the collecting caller was canceled.
struct Gathering(GuardClient);

impl Drop for Gathering {
    fn drop(&mut self) {
        let Ok(runtime) = tokio::runtime::Handle::try_current() else {
            // The runtime is shutting down, and all callers with it.
            self.0.together.queue().waiting.clear();
            return;
        };
        loop {
            let (taken, more) = self.0.together.take();
            runtime.spawn(send(self.0.clone(), taken));
            if !more {
                return;
            }
        }
    }
}

impl GuardClient {
    /// Requests an approval: immediately if no call is running, otherwise together with the other current requests.
    pub(crate) async fn approve_together(&self, item: BatchItem, deadline: Instant) -> ApproveOutcome {
        let running = self.together.begin();
        if running.alone {
            let mut outcome = ApproveOutcome::Unknown(UnknownCause::Empty);
            self.decide(&[item], deadline, |_, decided| outcome = decided).await;
            return outcome;
        }
        let (answer, outcome) = oneshot::channel();
        if self.together.enqueue(QueuedRequest { item, deadline, answer }) {
            let gathering = Gathering(self.clone());
            self.gather().await;
            drop(gathering);
        }
        match tokio::time::timeout_at(deadline, outcome).await {
            Ok(Ok(outcome)) => outcome,
            Ok(Err(_)) => unknown("the client is shutting down".to_owned()),
            Err(_) => unknown("no decision before the deadline".to_owned()),
        }
    }

    /// Gives other tasks the chance to add their requests.
    async fn gather(&self) {
        let until = Instant::now() + GATHER;
        let mut before = 0;
        loop {
            tokio::task::yield_now().await;
            let waiting = self.together.waiting();
            if waiting == before || waiting >= APPROVE_BATCH_MAX || Instant::now() >= until {
                return;
            }
            before = waiting;
        }
    }
}

/// Sends one call for all requests, until the latest deadline. Callers that are gone need no answer.
async fn send(guard: GuardClient, taken: Vec<QueuedRequest>) {
    let Some(deadline) = taken.iter().map(|waiting| waiting.deadline).max() else { return };
    let (items, mut answers): (Vec<_>, Vec<_>) =
        taken.into_iter().map(|waiting| (waiting.item, Some(waiting.answer))).unzip();
    let report = |index: usize, outcome| {
        if let Some(answer) = answers.get_mut(index).and_then(Option::take) {
            let _caller_has_gone = answer.send(outcome);
        }
    };
    guard.decide(&items, deadline, report).await;
}
