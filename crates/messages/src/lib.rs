//! Parses the sign requests of validator nodes into what can cause slashing ([`Slashable`]) and what cannot
//! ([`Unslashable`]). The gate signs only these two types.
//!
//! This crate has no approval rules (they are in `core`), no I/O and no keys, and creates no signatures.
//!
//! Invariant: the payload digest of an intent covers everything that would make two signatures conflict. The bytes to
//! sign come from the same message as the digest. A message is refused unless all of it is understood.

mod classes;
pub mod cometbft;
pub mod ethereum;
pub mod generic;
pub mod tezos;

pub use classes::{BftMessage, Slashable, Unslashable};
