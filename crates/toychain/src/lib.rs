//! A toy chain: full nodes that share one validator and request its signatures like CometBFT nodes, and a ledger of all
//! signatures.
//!
//! Three simulated validators always vote, so the chain always advances. The fourth validator is tested: its signer is
//! real and connects with the real protocol. Every node sends the same requests to its own signer at the same time,
//! like two full nodes with one key. Interlock must prevent double signs in exactly this case.
//!
//! This crate must not depend on `core`, directly or indirectly, so that it detects conflicts independently.

mod block;
mod chain;
mod config;
mod error;
mod event;
mod ledger;
mod node;
mod request;
mod rpc;
mod shared;

pub use chain::Chain;
pub use config::ChainConfig;
pub use error::ChainError;
pub use event::{DoubleSignOutcome, Event, Step};
pub use ledger::{Conflict, Report, SignatureRecord};
pub use rpc::{Rpc, VoteEvents, websocket_answer};

// Types of the configuration, so that users of this crate need neither of the two other crates.
pub use ed25519_dalek::{Signer, SigningKey, VerifyingKey};
pub use interlock_privval::Address;
