//! Each kind of private key, with each kind of message of each protocol. No check may depend on one of these kinds.

use super::samples::{PROTOCOLS, Sample, chain, randao_reveal, raw_bytes};
use super::{chain_id, permit, secret, secret_keys};
use crate::{
    Authorized, BakingKey, GENERIC_KEY_BYTES_MAX, Key, OutsideKey, Pending, Prepared, SchemeKey, SecretKey,
    SignError, Signatures, Signed, StoreError,
};
use interlock_core::{ChainId, ChainIdentity, Digest, Intent, KeyId, Protocol};
use interlock_messages::Slashable;
use interlock_messages::tezos::Curve;
use interlock_shares::WholeKey;
use std::num::NonZeroU32;
use std::pin::Pin;
use std::sync::{Arc, Mutex};

const OTHER_KEY: KeyId = KeyId([9; 32]);
const PRECOMMIT: Sample = Sample { height: 5, round: 1, kind: 2, block: 1 };

/// A key store that records the bytes that it gets.
#[derive(Debug, Default)]
struct Store {
    received: Mutex<Vec<Vec<u8>>>,
    /// Replaces the right answer.
    answer: Option<Signatures>,
}

impl Store {
    fn take_received(&self) -> Vec<Vec<u8>> {
        std::mem::take(&mut self.received.lock().unwrap())
    }
}

impl OutsideKey for Store {
    fn sign(&self, messages: Authorized) -> Pin<Box<dyn Future<Output = Signatures> + Send + '_>> {
        let messages = messages.into_messages();
        let signatures = messages.iter().map(|message| secret(1).sign(message)).collect();
        self.received.lock().unwrap().extend(messages);
        Box::pin(std::future::ready(self.answer.clone().unwrap_or(Ok(signatures))))
    }

    fn prepare(&self, messages: Vec<Vec<u8>>) -> Option<Prepared> {
        self.received.lock().unwrap().extend(messages);
        Some(Box::new(()))
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Place {
    Memory,
    Store,
    Program,
}

fn secrets(protocol: Protocol) -> Vec<SecretKey> {
    match protocol {
        Protocol::Cometbft | Protocol::Generic => {
            let joined = SecretKey::Ed25519Joined(Box::new(WholeKey::from_expanded(&[0x48; 64]).unwrap()));
            secret_keys(1).into_iter().chain([joined]).collect()
        }
        Protocol::Tezos => [Curve::Ed25519, Curve::Secp256k1, Curve::P256, Curve::Bls12381]
            .map(|curve| SecretKey::Tezos(BakingKey::new(curve, &[1; 32]).unwrap()))
            .into(),
        Protocol::Ethereum => {
            vec![SecretKey::Bls12381(blst::min_pk::SecretKey::from_bytes(&[1; 32]).unwrap())]
        }
    }
}

/// A key of each kind for each chain.
fn keys(chains: &[ChainIdentity], store: &Arc<Store>) -> Vec<(Place, Key)> {
    let mut keys = Vec::new();
    for chain in chains {
        for secret in secrets(chain.protocol()) {
            keys.push((Place::Memory, Key::in_memory(secret, chain)));
        }
        keys.push((Place::Store, Key::outside(store.clone(), secret(1).public_key(), chain)));
        if let ChainIdentity::Generic(chain_id) = chain {
            keys.push((
                Place::Program,
                Key::in_program(SchemeKey::generic(b"key").unwrap(), chain_id.clone()),
            ));
        }
    }
    keys
}

fn testnet(chain_id: ChainId) -> ChainIdentity {
    ChainIdentity::Testnet { chain_id, run: NonZeroU32::MIN }
}

fn our_chains() -> Vec<ChainIdentity> {
    PROTOCOLS.map(chain).into_iter().chain([testnet(chain_id())]).collect()
}

fn samples() -> [Sample; 3] {
    [0, 1, 2].map(|kind| Sample { kind, ..PRECOMMIT })
}

fn pending(key: KeyId, message: &Slashable) -> Pending {
    Pending { key, message: message.clone(), serial: 0 }
}

async fn sign(key: &Key, message: &Slashable, approved: &Intent) -> Result<Signed, SignError> {
    key.sign(pending(key.id(), message), permit(key.id(), approved)).await
}

async fn check_refusals(key: &Key, sample: Sample) {
    let intent = |sample: Sample| sample.message(key.protocol()).intent();
    let message = sample.message(key.protocol());

    let refused = key.sign(pending(key.id(), &message), permit(OTHER_KEY, &message.intent())).await;
    assert!(matches!(refused, Err(SignError::Key { .. })), "{key:?} {sample:?}");

    let refused = key.sign(pending(OTHER_KEY, &message), permit(key.id(), &message.intent())).await;
    assert!(matches!(refused, Err(SignError::Watermark { .. })), "{key:?} {sample:?}");

    let refused = sign(key, &message, &intent(sample.rival())).await;
    assert!(matches!(refused, Err(SignError::Payload { .. })), "{key:?} {sample:?}");

    let heights = [4, 6].map(|height| Sample { height, ..sample });
    let rounds = [0, 2].map(|round| Sample { round, ..sample });
    let neighbors = heights.into_iter().chain(rounds).chain(samples()).map(intent);
    for other in neighbors.filter(|other| *other != message.intent()) {
        let refused = sign(key, &message, &other).await;
        assert!(matches!(refused, Err(SignError::Position { .. })), "{key:?} {sample:?} {other:?}");
    }
}

/// Returns all bytes that the key signed.
async fn check_signature(key: &Key, place: Place, sample: Sample) -> Vec<Vec<u8>> {
    let approved = sample.message(key.protocol());
    let is_cometbft_vote = key.protocol() == Protocol::Cometbft && sample.kind > 0;
    let asked = if is_cometbft_vote { Slashable::Bft(sample.cometbft(999).into()) } else { approved.clone() };
    let result = sign(key, &asked, &approved.intent()).await;

    // The bytes of a generic message are not parsed, so they could be a vote of any chain. No secret signs them.
    if key.protocol() == Protocol::Generic {
        let signature = result.ok().map(|signed| signed.signature);
        assert_eq!(signature, (place == Place::Program).then(Vec::new), "{key:?}");
        return Vec::new();
    }

    let Signed { sign_bytes, signature, timestamp, mut extensions, .. } = result.unwrap();
    assert!(approved.intent().timestamp().is_none_or(|approved| approved == timestamp), "{key:?}");
    assert_eq!(sign_bytes, approved.sign_bytes(timestamp), "{key:?} {sample:?}");
    assert!(key.public_key().verify(&sign_bytes, &signature), "{key:?} {sample:?}");
    assert_eq!(extensions.len(), usize::from(is_cometbft_vote && sample.kind == 2), "{key:?} {sample:?}");

    let Some((extension, signature)) = extensions.pop() else { return vec![sign_bytes] };
    assert!(key.public_key().verify(extension.as_bytes(), &signature), "{key:?}");
    vec![sign_bytes, extension.as_bytes().to_vec()]
}

#[tokio::test]
async fn a_permit_signs_its_own_message_with_the_approved_time_and_no_other() {
    let store = Arc::default();
    for (place, key) in keys(&our_chains(), &store) {
        for sample in samples() {
            check_refusals(&key, sample).await;
            let signed = check_signature(&key, place, sample).await;

            let expected = if place == Place::Store { signed } else { Vec::new() };
            assert_eq!(store.take_received(), expected, "{key:?} {sample:?}");
            if key.protocol() == Protocol::Cometbft {
                assert_eq!(key.prepare(&sample.cometbft(1)).is_some(), place == Place::Store);
                assert_eq!(store.take_received(), expected, "a store prepares what it will sign");
            }
        }
    }
}

/// One secret may be the key of two chains. Watermark and approval of one chain know nothing of the other.
#[tokio::test]
async fn a_key_signs_no_message_of_another_chain() {
    let other_id = ChainId::parse("chain-2").unwrap();
    let other_chains = [
        ChainIdentity::Cometbft(other_id.clone()),
        testnet(other_id.clone()),
        ChainIdentity::Generic(other_id),
        ChainIdentity::Tezos(chain_id()),
        ChainIdentity::Ethereum { genesis_validators_root: Digest([7; 32]) },
    ];
    let store = Arc::default();
    let ours = keys(&our_chains(), &store);
    let others = keys(&other_chains, &store);

    for protocol in PROTOCOLS {
        for message in samples().map(|sample| sample.message(protocol)) {
            for (_, key) in ours.iter().filter(|(_, key)| key.protocol() != protocol).chain(&others) {
                let refused = sign(key, &message, &message.intent()).await;
                assert_eq!(refused.err(), Some(SignError::Chain), "{key:?} {message:?}");
            }
        }
    }
    assert!(store.take_received().is_empty());
}

#[tokio::test]
async fn bytes_are_unslashable_only_for_a_key_of_their_protocol() {
    let store = Arc::default();
    for (_, key) in keys(&PROTOCOLS.map(chain), &store) {
        for (protocol, message) in [(Protocol::Cometbft, raw_bytes()), (Protocol::Ethereum, randao_reveal())]
        {
            let result = key.sign_unslashable(&message).await;
            let received = store.take_received();
            if protocol == key.protocol() {
                assert!(key.public_key().verify(message.as_bytes(), &result.unwrap()), "{key:?}");
            } else {
                assert_eq!(result, Err(SignError::Protocol { asked: protocol, ours: key.protocol() }));
                assert!(received.is_empty(), "{key:?}");
            }
        }
    }
}

#[tokio::test]
async fn a_store_must_give_one_signature_for_each_message() {
    let message = PRECOMMIT.message(Protocol::Cometbft);
    let wrong_counts = [0, 1, 3].map(|count| Ok(vec![vec![7; 64]; count]));
    for answer in wrong_counts.into_iter().chain([Err(StoreError::Refused("wrong PIN".to_owned()))]) {
        let store = Arc::new(Store { answer: Some(answer), ..Store::default() });
        let key = Key::outside(store, secret(1).public_key(), &message.chain());
        assert!(matches!(sign(&key, &message, &message.intent()).await, Err(SignError::Store(_))));
    }
}

#[test]
fn a_key_knows_its_kind_and_only_a_tz4_key_proves_its_possession() {
    let proof = BakingKey::new(Curve::Bls12381, &[1; 32]).unwrap().prove_possession();
    for (place, key) in keys(&PROTOCOLS.map(chain), &Arc::default()) {
        let is_tz4 = key.public_key().text().starts_with("BLpk");
        assert_eq!(key.prove_possession(), proof.clone().filter(|_| is_tz4), "{key:?}");
        assert_eq!(key.is_in_memory(), place == Place::Memory);
        assert_eq!(key.id_on(&chain_id()) == key.id(), key.protocol() == Protocol::Cometbft);
    }
}

#[test]
fn a_generic_public_key_has_any_length_up_to_the_limit() {
    for length in 0..=GENERIC_KEY_BYTES_MAX + 1 {
        let bytes = vec![7; length];
        let parsed =
            SchemeKey::of_chain(&chain(Protocol::Generic), &bytes).map(|key| key.as_bytes().to_vec());
        assert_eq!(parsed, (1..=GENERIC_KEY_BYTES_MAX).contains(&length).then_some(bytes));
    }
}

/// The addresses of the secret number 1 are known from Bitcoin (BIP 173) and from Ethereum.
#[test]
fn both_forms_of_a_secp256k1_key_have_the_address_of_their_chains() {
    let one = || k256::ecdsa::SigningKey::from_bytes(&k256::Scalar::ONE.to_bytes()).unwrap();
    let compressed = SecretKey::Secp256k1(one()).public_key();
    let uncompressed = SecretKey::Secp256k1Ethereum(one()).public_key();

    assert_eq!(SchemeKey::secp256k1(uncompressed.as_bytes()), Some(compressed));
    assert_eq!(hex::encode(compressed.address().unwrap()), "751e76e8199196d454941c45d1b3a323f1433bd6");
    assert_eq!(hex::encode(uncompressed.address().unwrap()), "7e5f4552091a69125d5dfcb7b8c2659029395bdf");
}
