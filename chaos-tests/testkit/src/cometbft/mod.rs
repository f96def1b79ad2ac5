//! Real CometBFT networks on the loopback interface: installs the node, creates homes, starts and kills nodes, and
//! queries them over RPC.
//!
//! The network has four equal validators. Interlock protects validator 0: two full nodes, `node0a` and `node0b`, can
//! run it. Neither has its key on disk, so neither can sign alone.

mod config;
mod install;
mod network;
mod rpc;
mod votes;

pub use config::{ConfigError, set_value};
pub use install::{VERSION, go_is_there, install};
pub use network::{
    GENESIS_SCRIPT, GUARDED_NODES, Identity, Layout, LayoutError, Network, NetworkError, NodeHome,
    PLAIN_NODES,
};
pub use rpc::{CommitVote, Program, Rpc, RpcError, SigningInfo, Status, VoteFlag};
pub use votes::{SeenVote, VoteLog};
