//! What runs on the simulated hosts. A host tells the world how it fares through its [`Health`]; it never ends by
//! itself.

pub(crate) mod chain;
pub(crate) mod client;
pub(crate) mod guard;
pub(crate) mod operator;
pub(crate) mod other_client;
pub(crate) mod program;
pub(crate) mod signer;
pub(crate) mod thief;

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::runtime::{Handle, Id};
use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};

/// The clock of a host. It jumps when the world says so, as it does for a process that was stopped for a while.
#[derive(Debug, Clone, Default)]
pub(crate) struct Clock(Rc<RefCell<Option<Process>>>);

type Process = (UnboundedSender<Duration>, Id);

impl Clock {
    /// A new process begins, on its host.
    pub(crate) fn begin(&self) {
        let (jump, mut jumps) = unbounded_channel();
        *self.0.borrow_mut() = Some((jump, Handle::current().id()));
        tokio::task::spawn_local(async move {
            while let Some(by) = jumps.recv().await {
                tokio::time::advance(by).await;
            }
        });
    }

    /// The runtime of the newest process.
    pub(crate) fn runtime(&self) -> Option<Id> {
        self.0.borrow().as_ref().map(|(_, runtime)| *runtime)
    }

    pub(crate) fn jump(&self, by: Duration) {
        if let Some((jump, _)) = &*self.0.borrow() {
            // The process may have ended.
            let _ = jump.send(by);
        }
    }
}

/// When each block of a key began, and when its last vote was first signed, in simulated time.
#[derive(Debug, Clone, Default)]
pub(crate) struct Votes(Rc<RefCell<BTreeMap<u64, Vote>>>);

#[derive(Debug, Clone, Copy)]
pub(crate) struct Vote {
    pub(crate) began: Duration,
    pub(crate) signed: Option<Duration>,
}

impl Votes {
    pub(crate) fn began(&self, height: u64, began: Duration) {
        self.0.borrow_mut().entry(height).or_insert(Vote { began, signed: None });
    }

    pub(crate) fn signed(&self, height: u64) {
        if let Some(vote) = self.0.borrow_mut().get_mut(&height) {
            vote.signed.get_or_insert(now());
        }
    }

    pub(crate) fn all(&self) -> Vec<Vote> {
        self.0.borrow().values().copied().collect()
    }
}

/// The time of the simulation.
pub(crate) fn now() -> Duration {
    turmoil::sim_elapsed().unwrap_or_default()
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
