//! Watches a CometBFT chain for the signatures of one key, and prepares reports for the guard cluster.
//!
//! This crate has no private key, and cannot call the guard cluster. The leader judges the reports
//! (`interlock_core::witness`). Chain nodes are not trusted: a signature counts only if it verifies for the configured
//! chain ID. Each node is read separately, so one node cannot hide what another one shows.
//!
//! `follow` and `stream` read nodes, and `wire` parses what they read. `notes` is the pure memory between them and the
//! reports. `gaps` says which old blocks to read after an outage, `start` when a key begins, and `hold` how long it
//! must not sign. `reader` reads a chain once, for a command.

pub mod address;
mod commits;
mod credentials;
mod follow;
mod gaps;
mod hold;
mod notes;
pub mod reader;
pub mod rpc;
mod slashing;
mod start;
mod stream;
mod subscription;
#[cfg(test)]
mod testing;
mod wire;

pub use notes::{Notes, is_routine};
pub use start::Start;

use interlock_core::ChainId;
use std::path::PathBuf;
use std::sync::Arc;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, watch};
use tokio::task::JoinSet;

/// Most nodes whose old commits one signer reads at full speed.
const CATCH_UP_TURNS: usize = 4;

/// Whether the second argument is the key's signature of the first.
pub type Verify = Box<dyn Fn(&[u8], &[u8]) -> bool + Send + Sync>;

/// The key to look for.
pub struct Subject {
    /// For the log.
    pub name: String,
    pub chain_id: ChainId,
    /// Its address in commits.
    pub address: [u8; 20],
    pub verify: Verify,
}

/// A chain node to read.
#[derive(Clone, Default)]
pub struct Node {
    /// For people. The address can have a secret.
    pub name: String,
    pub address: String,
    /// It is no validator node of this signer.
    pub is_far: bool,
    /// The signer reads and dials it on its own host.
    pub is_local: bool,
    /// It is not asked for live votes.
    pub only_commits: bool,
    pub credentials_file: Option<PathBuf>,
}

/// Lets only a few nodes at a time be read at full speed. All keys of a signer share clones of it.
///
/// Otherwise a signer that starts with 80 keys would read 1,280 commits a second, just when it takes its leases.
#[derive(Debug, Clone)]
pub struct CatchUpTurns(Arc<Semaphore>);

impl Default for CatchUpTurns {
    fn default() -> Self {
        Self(Arc::new(Semaphore::new(CATCH_UP_TURNS)))
    }
}

impl CatchUpTurns {
    fn try_take(&self) -> Option<OwnedSemaphorePermit> {
        Arc::clone(&self.0).try_acquire_owned().ok()
    }
}

/// Reads the nodes until the result is dropped. They are in the order of `notes`.
pub fn watch(
    subject: Subject,
    nodes: Vec<Node>,
    notes: &watch::Sender<Notes>,
    turns: &CatchUpTurns,
) -> JoinSet<()> {
    let subject = Arc::new(subject);
    notes.send_modify(|notes| {
        for (known, node) in notes.nodes.iter_mut().zip(&nodes) {
            known.name.clone_from(&node.name);
            known.is_far = node.is_far;
            known.is_local = node.is_local;
        }
    });
    let follower = |(index, node)| follow::run(subject.clone(), notes.clone(), index, node, turns.clone());
    nodes.into_iter().enumerate().map(follower).collect()
}
