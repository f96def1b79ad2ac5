//! The process tests: three guard nodes, the signers alpha and beta, and a toy chain. All processes and protocols are
//! real, and each test injects faults.
//!
//! Every test ends with the same checks (`checks`). No two signatures conflict in the signers' taps or in the chain's
//! ledger, every signature is approved in the audit trail, and signing continues. Faults of single crates are tested
//! there: data directories in `crates/node/tests`, invalid frames and wrong chains in `crates/signer/tests`.
//!
//! `INTERLOCK_BIN` selects another `interlock` program. By default, this workspace's is built.

#![allow(
    clippy::unwrap_used,
    clippy::print_stderr,
    reason = "a failed step is a failed test; a failed test says where its logs are"
)]

mod bad_input;
mod checks;
mod guard_nodes;
mod holders;
mod members;
mod renewal;
mod second_process;
mod slow;
mod split;
mod tezos;
mod traces;
mod trails;
mod upgrade;
mod world;
