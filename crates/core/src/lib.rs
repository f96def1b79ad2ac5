//! The approval rules: one total, deterministic function from (state, command) to verdict.
//!
//! This crate contains the replicated state, the commands that change it, their verdicts, and the rules that decide
//! ([`Rule`] has the same numbers as `docs/spec/rules.md`). It must not contain I/O, clocks, randomness, async code,
//! hash maps, floats, or anything of `std`. Time enters only as data in a command.
//!
//! It keeps: S1 no conflict, S3 one holder, S4 monotone watermarks, S6 absent means refuse.
#![no_std]
#![deny(clippy::float_arithmetic)] // Rounding may differ between machines; verdicts may not.

extern crate alloc;
#[cfg(test)]
extern crate std;

pub mod announcement;
pub mod audit;
pub mod book;
mod cause;
pub mod cometbft;
pub mod command;
mod defaults;
pub mod denial;
mod denial_rule;
mod denial_text;
pub mod ethereum;
pub mod events;
pub mod fleet;
mod floor;
mod foresee;
mod freeze;
pub mod generic;
pub mod identity;
pub mod ids;
pub mod intent;
#[cfg(test)]
mod intent_tests;
pub mod invariant;
pub mod key;
mod key_pattern;
mod lease;
pub mod local_history;
mod names;
mod old;
mod operator;
mod outage;
pub mod pace;
mod refusal;
pub mod rule;
mod rule_version;
mod shared;
mod signing;
mod split;
pub mod state;
pub mod text;
pub mod text_forms;
pub mod tezos;
pub mod verdict;
pub mod window;
pub mod witness;

pub use audit::AuditChain;
pub use book::Book;
pub use cause::{Cause, MoveCause};
pub use command::{Action, Command, Grounds};
pub use defaults::Defaults;
pub use denial::Denial;
pub use foresee::Foreseen;
pub use freeze::{Freeze, FreezeNote};
pub use ids::{ClusterId, Digest, Epoch, Holder, Incarnation, KeyId, LogPosition};
pub use intent::{Claim, Intent, Position, Watermark};
pub use invariant::Invariant;
pub use key::{ChainIdentity, KeyRecord, KeyState, Policy, Protocol, PublicKey, StateName};
pub use key_pattern::{KeyPattern, KeyPatternError};
pub use local_history::LocalHistory;
pub use refusal::Refusal;
pub use rule::Rule;
pub use split::{HeldShare, HeldShares};
pub use state::State;
pub use text::{ChainId, KeyName, NodeName, Reason, Region, SignerId};
pub use verdict::{Approval, Approved, Grant, Reserved, Verdict};
pub use window::Windows;
