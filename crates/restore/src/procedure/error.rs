//! Why the procedure of a restore has ended without a new cluster.

use super::scripted::ChoiceError;
use crate::RestoreError;
use interlock_node::RevocationError;
use interlock_node::config::ConfigError;
use std::path::PathBuf;

#[derive(Debug, thiserror::Error)]
pub enum ProcedureError {
    #[error(transparent)]
    Restore(#[from] RestoreError),
    #[error(transparent)]
    Revocations(#[from] RevocationError),
    /// The settings do not fit the first node of a new cluster.
    #[error(transparent)]
    Config(ConfigError),
    #[error("{}: {problem}", .path.display())]
    Watermarks { path: PathBuf, problem: String },
    #[error("{url}: {problem}")]
    ChainHead { url: String, problem: String },
    #[error("the clock of this machine is {} s behind the time when the backup was saved: set the clock", .saved_at - .now)]
    ClockBehindBackup { now: u64, saved_at: u64 },
    #[error("it is before the first slot of {network}: set the clock")]
    ClockBeforeGenesis { now: u64, network: String },
    #[error(
        "nothing was created: it is not known how far {uncovered} of {keys} keys signed until the loss. Key {first}"
    )]
    Uncovered { uncovered: usize, keys: usize, first: String },
    #[error(
        "{} was restored while the old guard cluster ran, so it can lack later signatures: delete it, then restore again",
        .data_dir.display()
    )]
    TestRestore { data_dir: PathBuf },
    #[error("the old guard cluster still answers, and can approve signatures: guard node(s) {ids} run")]
    OldClusterRuns { ids: String },
    #[error("cannot create a temporary directory: {0}")]
    Scratch(std::io::Error),
    #[error("it never joined its cluster")]
    NeverJoined,
    #[error(transparent)]
    Choice(#[from] ChoiceError),
    #[error("cannot register the signers of {key}: {problem}")]
    Register { key: String, problem: String },
}
