//! Pure conversions: the signature request of a chain's node becomes an intent for the approval rules. The approved
//! intent becomes the bytes to sign and a reply.
//!
//! This crate has no approval rules (they are in `core`), no I/O and no keys, and creates no signatures.
//!
//! Invariant: the payload digest of an intent covers everything that would make two signatures conflict. The bytes to
//! sign come from the same message as the digest. A message is refused unless all of it is understood.

pub mod cometbft;
pub mod ethereum;
pub mod tezos;
