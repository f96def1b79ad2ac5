//! Signing histories: what a key signed outside the guard cluster, in the files of other signers.
//!
//! A history becomes the floor of a key. If it is read too low, the key can sign a position twice. Invariant: a missing
//! or unclear value is an error, and never means "nothing signed" (S6).

pub mod cometbft;
pub mod ethereum;
pub mod tezos;
