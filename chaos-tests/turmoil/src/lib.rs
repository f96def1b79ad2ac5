//! Real guard nodes, clients and signers on simulated hosts: network, disks and clocks are simulated, and one seed
//! makes one run.
//!
//! Nodes (openraft, store, services, sessions, failure detector), the client and the signers are the product's own,
//! with mutual TLS; only threads, sockets and files are exchanged, in `interlock-host` and `interlock-disk`. A toy
//! chain asks every signer for the same steps and tempts them to sign twice. In every second seed two further signers
//! share the keys of Ethereum validators. The client of each asks for the same duties, but not always for the same
//! block. Phases: a beginning, faults, healing with a bound on the time until every key signs again, and a judgement of
//! what came out.
//!
//! May not: change what the product does. One process runs one seed: chance and the clock of the standard library
//! belong to the process.

#![allow(clippy::print_stdout, clippy::print_stderr, reason = "a command line tool for developers prints")]

mod applied;
mod dials;
mod entropy;
pub mod events;
mod faults;
mod hosts;
mod judge;
mod keys;
mod left_behind;
mod loss;
mod outcome;
mod pki;
mod plan;
mod restored;
mod second_veto;
mod seeds;
pub mod slow;
mod taken_over;
mod taps;
mod trace;
mod world;

pub use outcome::{Outcome, Summary};
pub use seeds::{Asked, run_seeds};
pub use world::{Files, WorldError, run};
