//! Private keys as `octez-client` writes them. This module only reads their text. Decryption and signing belong to the
//! signer.

use super::Curve;
use super::base58::decode;
use zeroize::Zeroizing;

/// Bytes of a private key, on every curve.
const SECRET_BYTES: usize = 32;
/// Salt 8, checksum 16, and the private key.
const ENCRYPTED_BYTES: usize = 8 + 16 + SECRET_BYTES;
/// `edsk` with 98 characters: the private key, and then the public key.
const ED25519_PAIR: &[u8] = &[43, 246, 78, 7];

// One entry for each curve, from tz1 to tz4.
const PLAIN_PREFIX: [&[u8]; 4] =
    [&[13, 15, 58, 7], &[17, 162, 224, 201], &[16, 81, 238, 189], &[3, 150, 192, 40]];
const ENCRYPTED_PREFIX: [&[u8]; 4] =
    [&[7, 90, 60, 179, 41], &[9, 237, 241, 174, 150], &[9, 48, 57, 115, 171], &[2, 5, 30, 53, 25]];

/// How the texts of private keys begin.
const BEGINNINGS: [&str; 8] = ["edsk", "spsk", "p2sk", "BLsk", "edesk", "spesk", "p2esk", "BLesk"];

/// A private key. Its bytes are wiped when it is dropped.
pub enum SecretKeyText {
    Plain {
        curve: Curve,
        secret: Zeroizing<Vec<u8>>,
    },
    /// Salt, checksum and encrypted key.
    Encrypted {
        curve: Curve,
        bytes: Zeroizing<Vec<u8>>,
    },
}

/// No variant repeats the text.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum SecretKeyError {
    /// Another program or device has the key.
    #[error(
        "the private key is not in the file, but behind {scheme}: Interlock cannot use it there; give the key itself, or [key.store] of a supported \
            key store"
    )]
    Elsewhere { scheme: String },
    #[error("it is not a private key of octez-client: it must begin with unencrypted: or encrypted:")]
    Form,
}

pub(super) fn is_secret(text: &str) -> bool {
    let text = text.rsplit(':').next().unwrap_or(text);
    BEGINNINGS.iter().any(|beginning| text.starts_with(beginning))
}

impl SecretKeyText {
    /// Parses `unencrypted:…` or `encrypted:…`, or the key without these words.
    pub fn parse(text: &str) -> Result<Self, SecretKeyError> {
        let key = match text.trim().split_once(':') {
            Some(("unencrypted" | "encrypted", key)) => key,
            Some((scheme, _)) => {
                let scheme = scheme.chars().take(16).collect();
                return Err(SecretKeyError::Elsewhere { scheme });
            }
            None => text.trim(),
        };
        let read = |curve| {
            let plain = decode(PLAIN_PREFIX[curve as usize], key, SECRET_BYTES);
            let plain = plain.map(|secret| Self::Plain { curve, secret });
            let encrypted = || decode(ENCRYPTED_PREFIX[curve as usize], key, ENCRYPTED_BYTES);
            plain.or_else(|| Some(Self::Encrypted { curve, bytes: encrypted()? }))
        };
        let pair = || {
            let pair = decode(ED25519_PAIR, key, 2 * SECRET_BYTES)?;
            let secret = Zeroizing::new(pair[..SECRET_BYTES].to_vec());
            Some(Self::Plain { curve: Curve::Ed25519, secret })
        };
        Curve::ALL.into_iter().find_map(read).or_else(pair).ok_or(SecretKeyError::Form)
    }
}
