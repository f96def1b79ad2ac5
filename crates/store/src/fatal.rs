//! If a write or a sync fails, the store is poisoned and the process stops.
//!
//! After a failed sync, it is unknown what is durable. A second sync may succeed without proving anything, because the
//! kernel has already dropped the pages. So nothing is retried, and nothing is acknowledged afterwards (S5).

use std::error::Error as StdError;
use std::io::{self, Write as _};
use std::sync::{Arc, OnceLock, mpsc};
use std::time::Duration;

use interlock_core::book::NotUnderstood;
use thiserror::Error;

/// Longest time that a stopping process waits for its last message to be written.
const LAST_WORDS_LIMIT: Duration = Duration::from_millis(500);
/// Exit code of a process that stopped because its storage failed (EX_IOERR of sysexits.h).
pub const EXIT_STORAGE_FAILED: i32 = 74;
/// Exit code of a process that found a command of a later release in its log (EX_PROTOCOL of sysexits.h).
pub const EXIT_TOO_OLD: i32 = 76;

/// Exit code of a process whose state diverged (EX_SOFTWARE).
pub const EXIT_DIVERGED: i32 = 70;

/// Why the store has stopped. Every later call returns the same error.
#[derive(Debug, Clone, Error, PartialEq, Eq)]
pub enum FatalError {
    #[error(
        "storage failed: cannot {doing}: {cause}. The last writes may be lost, so this process stops. Check the disk, then start it again"
    )]
    Storage { doing: String, cause: String },
    #[error("this node diverged: {finding}")]
    Diverged { finding: String },
    /// The log has a command of a later release. If this replica applied or skipped it, it would diverge.
    #[error(
        "this release is too old for log entry {index}: {cause}. This process stops. No data is lost: upgrade it, then start it again"
    )]
    TooOld { index: u64, cause: NotUnderstood },
}

impl FatalError {
    pub fn exit_code(&self) -> i32 {
        match self {
            FatalError::Storage { .. } => EXIT_STORAGE_FAILED,
            FatalError::TooOld { .. } => EXIT_TOO_OLD,
            FatalError::Diverged { .. } => EXIT_DIVERGED,
        }
    }
}

impl From<FatalError> for io::Error {
    fn from(error: FatalError) -> io::Error {
        io::Error::other(error)
    }
}

/// Called for a [`FatalError`]. In a real process, it exits; in a test, it records the error.
#[derive(Clone, derive_more::Debug)]
#[debug("FatalHook")]
pub struct FatalHook(Arc<dyn Fn(&FatalError) + Send + Sync>);

impl FatalHook {
    /// Calls `hook` once, on the thread of the failure, before any other part learns of it.
    pub fn new(hook: impl Fn(&FatalError) + Send + Sync + 'static) -> FatalHook {
        FatalHook(Arc::new(hook))
    }

    /// The hook of a real process: writes the reason to stderr, then exits with its code.
    pub fn stop_process() -> FatalHook {
        FatalHook::new(|error| {
            // One write, so that no other thread can write in between. The write may block, for example if the journal
            // is on the failed disk. Then the exit code still shows the reason.
            let (text, (sender, written)) = (format!("interlock: {error}\n"), mpsc::channel());
            let printer = std::thread::Builder::new().spawn(move || {
                let _ = io::stderr().write_all(text.as_bytes());
                let _ = sender.send(());
            });
            let _ = printer.map(|_| written.recv_timeout(LAST_WORDS_LIMIT));
            std::process::exit(error.exit_code());
        })
    }
}

/// Records the first failure. All parts of the store share it.
#[derive(Debug, Clone)]
pub(crate) struct Fatal {
    hook: FatalHook,
    raised: Arc<OnceLock<FatalError>>,
}

impl Fatal {
    pub(crate) fn new(hook: FatalHook) -> Fatal {
        Fatal { hook, raised: Arc::new(OnceLock::new()) }
    }

    /// Poisons the store. Returns the first failure, which may be an earlier one.
    pub(crate) fn raise(&self, doing: &str, cause: &dyn StdError) -> FatalError {
        self.stop(FatalError::Storage { doing: doing.to_owned(), cause: cause.to_string() })
    }

    /// Like [`Fatal::raise`], for any reason.
    pub(crate) fn stop(&self, error: FatalError) -> FatalError {
        // Run the hook before other threads can see the error. Otherwise, another thread could end the process in a
        // different way while the hook runs.
        let first = self.raised.get_or_init(|| {
            (self.hook.0)(&error);
            error.clone()
        });
        first.clone()
    }

    /// Poisons the store for a reason other than a failed write. The caller ends the process.
    pub(crate) fn poison(&self, error: FatalError) {
        // If the store is already poisoned, keep the earlier reason.
        let _ = self.raised.set(error);
    }

    pub(crate) fn check(&self) -> Result<(), FatalError> {
        self.raised.get().map_or(Ok(()), |error| Err(error.clone()))
    }
}
