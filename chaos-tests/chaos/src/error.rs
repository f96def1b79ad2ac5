//! Why a run could not start or continue. Problems of the product are in the outcome, never here.

use std::io;
use std::path::PathBuf;

use interlock_testkit::cluster::ClusterError;
use interlock_testkit::cometbft::{LayoutError, NetworkError, RpcError};
use interlock_testkit::files::FilesError;
use interlock_testkit::history::HistoryError;
use interlock_testkit::json::JsonError;
use interlock_testkit::lab::LabError;
use interlock_testkit::ports::NoFreePort;
use interlock_testkit::process::{ProcessError, RunError};
use interlock_testkit::stakechain::StakeChainError;
use interlock_testkit::wait::WaitError;

use crate::scenario::ScenarioError;

#[derive(Debug, thiserror::Error)]
pub enum ChaosError {
    #[error(transparent)]
    Scenario(#[from] ScenarioError),
    /// This process could not restart itself in its own namespaces.
    #[error("cannot start inside its own namespaces (unshare): {0}")]
    Unshare(io::Error),
    /// The network could not be created or changed.
    #[error("the network of the run: {0}")]
    Lab(#[from] LabError),
    /// A thread could not be started.
    #[error("cannot start a thread: {0}")]
    Thread(io::Error),
    /// A file of the run could not be written or read.
    #[error("{path}: {source}")]
    File { path: PathBuf, source: io::Error },
    #[error(transparent)]
    Files(#[from] FilesError),
    /// A process could not be started or signaled.
    #[error(transparent)]
    Process(#[from] ProcessError),
    #[error(transparent)]
    Command(#[from] RunError),
    /// A command printed unexpected output.
    #[error("unreadable JSON from {command}: {source}")]
    NotJson { command: String, source: serde_json::Error },
    /// Its JSON lacks something.
    #[error(transparent)]
    Shape(#[from] JsonError),
    /// A condition was not fulfilled in time.
    #[error(transparent)]
    Wait(#[from] WaitError),
    #[error("the SDK chain: {0}")]
    SdkChain(#[from] StakeChainError),
    #[error(transparent)]
    Cluster(#[from] ClusterError),
    /// The files of a real chain.
    #[error(transparent)]
    Layout(#[from] LayoutError),
    /// A node of a real chain.
    #[error(transparent)]
    Node(#[from] NetworkError),
    #[error(transparent)]
    Rpc(#[from] RpcError),
    #[error(transparent)]
    Port(#[from] NoFreePort),
    /// A tap cannot be read.
    #[error(transparent)]
    Tap(#[from] HistoryError),
    /// The audit trail of a node is unusable.
    #[error("the audit trail of node {node}: {problem}")]
    Trail { node: u64, problem: String },
    /// Something is not as required.
    #[error("{0}")]
    Other(String),
}

impl ChaosError {
    pub(crate) fn file(path: impl Into<PathBuf>) -> impl FnOnce(io::Error) -> Self {
        let path = path.into();
        move |source| Self::File { path, source }
    }
}
