//! What runs on the simulated hosts. A host tells the world how it fares through its [`Health`]; it never ends by
//! itself.

pub(crate) mod chain;
pub(crate) mod client;
pub(crate) mod guard;
pub(crate) mod operator;
pub(crate) mod other_client;
pub(crate) mod signer;
pub(crate) mod thief;

use std::cell::RefCell;
use std::rc::Rc;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};

/// The clock of a host. It jumps when the world says so, as it does for a process that was stopped for a while.
#[derive(Debug, Clone, Default)]
pub(crate) struct Clock(Rc<RefCell<Option<UnboundedSender<Duration>>>>);

impl Clock {
    /// A new process begins, on its host.
    pub(crate) fn begin(&self) {
        let (jump, mut jumps) = unbounded_channel();
        *self.0.borrow_mut() = Some(jump);
        tokio::task::spawn_local(async move {
            while let Some(by) = jumps.recv().await {
                tokio::time::advance(by).await;
            }
        });
    }

    pub(crate) fn jump(&self, by: Duration) {
        if let Some(jump) = &*self.0.borrow() {
            // The process may have ended.
            let _ = jump.send(by);
        }
    }
}

/// How the process on a host fares. Shared with hooks that may be called from anywhere.
#[derive(Debug, Clone, Default)]
pub(crate) struct Health {
    state: Arc<Mutex<State>>,
}

/// What became of a process.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) enum State {
    /// It is starting.
    #[default]
    Starting,
    /// It works.
    Running,
    /// A write failed, and it stops.
    StorageFailed(String),
    /// It did not start, or stopped for another reason.
    Ended(String),
}

impl Health {
    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn get(&self) -> State {
        self.state().clone()
    }

    /// A new process begins.
    pub(crate) fn begin(&self) {
        *self.state() = State::Starting;
    }

    pub(crate) fn runs(&self) {
        *self.state() = State::Running;
    }

    pub(crate) fn storage_failed(&self, why: &str) {
        *self.state() = State::StorageFailed(why.to_owned());
    }

    /// A storage that failed is the reason for whatever follows.
    pub(crate) fn ended(&self, why: String) {
        let mut state = self.state();
        if !matches!(*state, State::StorageFailed(_)) {
            *state = State::Ended(why);
        }
    }
}
