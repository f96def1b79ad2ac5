//! Shares of a split Ed25519 key, and signatures from them, with FROST (RFC 9591).
//!
//! This crate only calculates. It has no input and output, takes random bytes from its caller, and does not decide what
//! may be signed. Invariants: fewer shares than the threshold reveal nothing about the key. Nonces are used for one
//! message and one set of signers, and are never stored. A share is wiped from memory and never printed.
//!
//! The schedule differs from RFC 9591 in one point. The last signer of a set makes its nonces when it answers. So it
//! returns its commitment and its part of the signature in one message, and keeps nothing:
//!
//! 1. The first signer calls [`Share::begin`], and sends the message with its [`Commitment`].
//! 2. Each further signer does the same, and adds its own.
//! 3. From the last signer back to the first, each calls [`Share::add`] with the commitments of the whole set.
//! 4. The first signer calls [`Share::join_parts`], which verifies the signature.

mod deal;
mod description;
mod file;
mod share;
mod sign;
mod together;
mod whole;

pub use deal::{DealError, check_sets, check_threshold, join, sets_of, split};
pub use description::{Description, Fingerprint, PublicShare};
pub use file::FileError;
pub use share::{Share, ShareError};
pub use sign::{Commitment, Nonces, Part, SignError};
pub use together::{Collector, Dealer, NewSplit, Piece, Public, fingerprint_of};
pub use whole::WholeKey;

/// Most signers of one split key.
pub const SIGNERS_MAX: u16 = 7;

#[cfg(test)]
mod tests;
