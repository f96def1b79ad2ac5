//! Tezos: converts the sign requests of a baker to intents, and reads its keys in text form.
//!
//! Formats: the sources of Octez, <https://gitlab.com/tezos/tezos>, `src/lib_crypto/base58.ml` and `src/bin_signer`.

mod base58;
mod key;
mod message;
mod secret_key;

pub use base58::{format_chain_id, parse_chain_id};
pub use key::{Address, Curve, KeyTextError, PublicKey, parse_signature};
pub use message::{MESSAGE_MAX_BYTES, MessageError, MessageToSign};
pub use secret_key::{SecretKeyError, SecretKeyText};

use blake2::{Blake2b256, Digest as _};

/// What a baker signs instead of the message, except with a tz4 key.
pub fn digest(message: &[u8]) -> [u8; 32] {
    Blake2b256::digest(message).into()
}

#[cfg(test)]
mod tests;
