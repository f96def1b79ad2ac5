//! Test equipment: supervised processes, links that can be disconnected, real CometBFT networks, guard clusters,
//! checkers.
//!
//! This crate must not use `core` or any other crate of the product (`interlock-checker` is not one). It has its own
//! decoders for what it checks, so a bug in the product cannot hide here. Functions block unless they are `async`, and
//! each test manages its own threads.

pub mod cluster;
pub mod collector;
pub mod cometbft;
pub mod container;
pub mod ethereum;
pub mod files;
pub mod history;
pub mod horcrux;
pub mod http;
pub mod http_server;
pub mod json;
pub mod lab;
pub mod link;
mod node_files;
pub mod percentile;
pub mod ports;
pub mod process;
pub mod program;
mod skip;
pub mod software;
pub mod stakechain;
pub mod tezos;
pub mod tools;
pub mod validator_key;
pub mod vault;
pub mod wait;

pub use node_files::NodeFiles;
pub use skip::{skip, skip_reasons};

/// Parses signed bytes, with the checker's own parser.
pub use interlock_checker::signbytes::cometbft as signbytes;
