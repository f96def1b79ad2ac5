//! ML-DSA-65 (FIPS 204) as CometBFT uses it: deterministic, over the message itself, with an empty context.
//!
//! Source: `crypto/mldsa65/key.go` of CometBFT 0.40.

use crate::TRIAL;
use ml_dsa::{ExpandedSigningKey, MlDsa65, Signature, Signer as _, VerifyingKey};
use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::{Mutex, PoisonError};

const PUBLIC_KEY_BYTES: usize = 1952;
/// The secret vectors s1 and s2 in a private key. Each half of a byte is a number from 0 to 8.
const SMALL_VECTORS: Range<usize> = 128..1536;

/// It stays in memory until the process ends. Inline, it would enlarge each of 100,000 keys of other schemes.
pub(super) type PublicKey = &'static [u8; PUBLIC_KEY_BYTES];

/// Stores each key only once. All byte strings of the right length are keys.
pub(super) fn public_key(bytes: &[u8]) -> Option<PublicKey> {
    static STORED: Mutex<BTreeSet<PublicKey>> = Mutex::new(BTreeSet::new());
    let bytes: &[u8; PUBLIC_KEY_BYTES] = bytes.try_into().ok()?;
    let mut stored = STORED.lock().unwrap_or_else(PoisonError::into_inner);
    let key = stored.get(bytes).copied().unwrap_or_else(|| Box::leak(Box::new(*bytes)));
    stored.insert(key);
    Some(key)
}

pub(super) fn verify(key: PublicKey, message: &[u8], signature: &[u8]) -> bool {
    let key = VerifyingKey::<MlDsa65>::decode(key.into());
    Signature::try_from(signature).is_ok_and(|signature| key.verify_with_context(message, &[], &signature))
}

pub struct MlDsaKey {
    secret: Box<ExpandedSigningKey<MlDsa65>>,
    pub(super) public: PublicKey,
}

impl MlDsaKey {
    /// Parses the 4,032 bytes of a key file. `None`: they are no key, or its parts do not fit together.
    pub fn parse(bytes: &[u8]) -> Option<Self> {
        // The library would panic.
        if bytes.get(SMALL_VECTORS)?.iter().any(|byte| byte >> 4 > 8 || byte & 0x0f > 8) {
            return None;
        }
        #[expect(deprecated, reason = "CometBFT stores this form, not the seed")]
        let secret = Box::new(ExpandedSigningKey::<MlDsa65>::from_expanded(bytes.try_into().ok()?));
        let public = public_key(&secret.verifying_key().encode())?;
        let trial = secret.try_sign(TRIAL).ok()?.encode();
        verify(public, TRIAL, &trial).then_some(Self { secret, public })
    }

    pub(super) fn sign(&self, message: &[u8]) -> Vec<u8> {
        self.secret.sign(message).encode().to_vec()
    }
}
