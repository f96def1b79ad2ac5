//! Encrypts the messages of signers that make new shares, inside TLS. So their secrecy does not depend on the CA.
//!
//! Each signer makes an X25519 key for one run. The dealers sign the digest of all these keys with their old shares.
//! Invariant: each key of the cipher encrypts one message, so the nonce can be constant.

use super::deal::DealingError;
use super::rounds::Exchange;
use chacha20poly1305::aead::{Aead as _, Payload};
use chacha20poly1305::{ChaCha20Poly1305, KeyInit as _, Nonce};
use hkdf::Hkdf;
use interlock_core::SignerId;
use sha2::{Digest as _, Sha256};
use std::collections::BTreeMap;
use x25519_dalek::x25519;
use zeroize::Zeroizing;

pub(super) type Plain = Zeroizing<Vec<u8>>;

/// The rounds after the first one.
pub(super) struct Sealed<'a, E> {
    rounds: &'a mut E,
    me: &'a SignerId,
    secrets: BTreeMap<SignerId, Hkdf<Sha256>>,
    round: u8,
    /// The digest of everything that all signers must have seen alike. Each message names it.
    pub(super) agreed: [u8; 32],
}

impl<'a, E: Exchange> Sealed<'a, E> {
    /// `seen` must contain the public `keys` of all signers. `code` is a secret of the operator, or empty.
    pub(super) fn new(
        rounds: &'a mut E,
        (me, secret): (&'a SignerId, &[u8; 32]),
        keys: impl Iterator<Item = (SignerId, [u8; 32])>,
        (seen, code): (&[u8], &str),
    ) -> Self {
        let hash = Sha256::new_with_prefix(b"interlock new shares v1").chain_update(Sha256::digest(code));
        let salt = hash.chain_update(seen).finalize();
        let shared = |key| Hkdf::new(Some(&salt), &*Zeroizing::new(x25519(*secret, key)));
        let secrets = keys.map(|(signer, key)| (signer, shared(key))).collect();
        Self { rounds, me, secrets, round: 1, agreed: Sha256::digest(salt).into() }
    }

    /// The next round fails unless all signers have seen the same bytes.
    pub(super) fn agree_on(&mut self, seen: &[u8]) {
        self.agreed = Sha256::new_with_prefix(self.agreed).chain_update(seen).finalize().into();
    }

    pub(super) async fn exchange<'m>(
        &mut self,
        message_for: impl Fn(&SignerId) -> &'m [u8],
    ) -> Result<BTreeMap<SignerId, Plain>, DealingError> {
        self.round += 1;
        let Self { rounds, me, secrets, round, agreed } = self;
        let cipher = |other: &SignerId, sender: &SignerId| {
            let mut key = Zeroizing::new([0; 32]);
            let expanded =
                secrets[other].expand_multi_info(&[&[*round], sender.as_str().as_bytes()], &mut *key);
            expanded.expect("HKDF gives 32 bytes");
            ChaCha20Poly1305::new((&*key).into())
        };
        let seal = |to: &SignerId| {
            let sealed =
                cipher(to, me).encrypt(&Nonce::default(), Payload { msg: message_for(to), aad: agreed });
            vec![agreed.to_vec(), sealed.expect("the message is short")]
        };
        let open = |(from, items): (SignerId, Vec<Vec<u8>>)| {
            let opened = match &items[..] {
                [theirs, _] if theirs != agreed => return Err(DealingError::NotTheSame),
                [_, msg] => {
                    cipher(&from, &from).decrypt(&Nonce::default(), Payload { msg, aad: agreed }).ok()
                }
                _ => None,
            };
            Ok((from.clone(), Plain::new(opened.ok_or(DealingError::Wrong(from))?)))
        };
        rounds.exchange(seal).await?.into_iter().map(open).collect()
    }
}
