//! Exhaustive model checking of the approval rules: visits every state that a small world can reach exactly once.
//!
//! The cluster is [`interlock_core::Book`] and a signer's windows are [`interlock_core::Windows`], the same code as in
//! the product. Around them, the world has signer processes that crash, pause, retry and forget, and a network that
//! loses, delays, reorders and repeats messages. It also has a failure detector that makes errors, and an operator.
//! This crate has that world, its invariants (one file each), and planted bugs that each invariant must detect. It uses
//! no random numbers, clocks or samples. Limits exclude all other states, and the result lists these limits.
//!
//! A pause of any length is a process that takes no step while others do, and every such order is visited. A lost
//! message is never delivered, and a repeated one is delivered again, because messages stay in the network.
//!
//! These simplifications keep the worlds small, without losing a problem:
//! - A log position does not affect any decision, so all commands have the same one.
//! - A request without an answer is given up when its signer takes its next step. Until then, it is equal to a request
//!   with a late answer.
//! - If a delivery changes neither the cluster nor the network, the invariants check it, but it creates no new state.
//! - An answer is dropped if its process can never use it again.
//! - Commands of operators and of the failure detector arrive immediately, except in the world that tests late ones.
//! - The verdict for the same command and the same book is computed once and stored.
//!
//! States are compared by 64-bit fingerprints. With ten million states, the probability that two different ones have
//! the same fingerprint is about 3 in a million.

mod actions;
mod behaviour;
mod cluster;
mod identity;
mod invariants;
mod local;
mod memo;
mod operator;
mod plant;
mod probe;
mod protocol;
mod report;
mod restore;
mod run;
mod setting;
mod signer;
mod world;
mod worlds;

pub use identity::{Clause, IdentityOutcome, IdentitySetting, check_identity};
pub use invariants::Invariant;
pub use plant::Plant;
pub use report::page;
pub use restore::{RestoreOutcome, RestoreSetting, check_restore};
pub use run::{Outcome, check, check_planted};
pub use setting::Setting;
pub use worlds::{Size, World as WorldName, setting};
