//! Messages and keys in which no two values are equal.

use super::base58::encode;
use super::*;
use interlock_core::tezos::{Kind, Position};
use sha2::Sha256;

const CHAIN: [u8; 4] = [0x7a, 0x06, 0xa7, 0x70];
const LEVEL: u32 = 0x0102_0304;
const ROUND: u32 = 0x0105;

fn item(bytes: &[u8]) -> Vec<u8> {
    [&u32::try_from(bytes.len()).unwrap().to_be_bytes(), bytes].concat()
}

/// A block header up to the hash of its payload.
fn block(fitness: &[&[u8]]) -> Vec<u8> {
    let fitness: Vec<u8> = fitness.iter().copied().flat_map(item).collect();
    [&[0x11][..], &CHAIN, &LEVEL.to_be_bytes(), &[1; 74], &item(&fitness), &[2; 64]].concat()
}

/// A block with a locked round, after a block of round 3.
fn block_of_round(round: &[u8]) -> Vec<u8> {
    block(&[&[2], &LEVEL.to_be_bytes(), &[0, 0, 0, 1], &(-4_i32).to_be_bytes(), round])
}

fn vote(kind: u8, contents: u8, slot: &[u8], rest: &[u8]) -> Vec<u8> {
    let (level, round) = (LEVEL.to_be_bytes(), ROUND.to_be_bytes());
    [&[kind][..], &CHAIN, &[9; 32], &[contents], slot, &level, &round, &[8; 32], rest].concat()
}

fn position(bytes: &[u8]) -> Result<Position, MessageError> {
    MessageToSign::parse(bytes, CHAIN).map(|message| message.intent().position)
}

fn messages() -> [(Kind, Vec<u8>); 6] {
    [
        // The round of the payload follows. It may be lower than the round of the block.
        (Kind::Block, [block_of_round(&ROUND.to_be_bytes()), vec![0, 0, 0, 1, 7, 7]].concat()),
        (Kind::Preattestation, vote(0x12, 20, &[0, 7], &[])),
        (Kind::Preattestation, vote(0x12, 40, &[], &[])),
        (Kind::Attestation, vote(0x13, 21, &[0, 7], &[])),
        (Kind::Attestation, vote(0x13, 23, &[0, 7], &[5])),
        (Kind::Attestation, vote(0x13, 41, &[], &[])),
    ]
}

#[test]
fn an_intent_has_the_position_of_its_message_and_the_digest_of_all_its_bytes() {
    for (kind, bytes) in messages() {
        let intent = MessageToSign::parse(&bytes, CHAIN).unwrap().intent();
        assert_eq!(intent.position, Position { kind, level: LEVEL, round: ROUND });
        assert_eq!(intent.payload.0, <[u8; 32]>::from(<Sha256 as sha2::Digest>::digest(&bytes)));
    }
}

#[test]
fn a_round_has_the_order_of_its_messages() {
    let at = |bytes: &[u8]| crate::BftMessage::Tezos(MessageToSign::parse(bytes, CHAIN).unwrap()).position();
    let [block, preattestation, _, attestation, ..] = messages().map(|(_, bytes)| at(&bytes));
    assert!(block < preattestation && preattestation < attestation);
    assert_eq!((block.height, block.round), (LEVEL.into(), ROUND));
}

#[test]
fn a_message_of_another_type_or_chain_is_refused() {
    for (_, bytes) in messages() {
        for found in (0..=u8::MAX).filter(|found| *found != bytes[0]) {
            assert!(position(&[&[found], &bytes[1..]].concat()).is_err(), "{} as {found}", bytes[0]);
        }
        for at in 1..=4 {
            let mut other = bytes.clone();
            other[at] ^= 1;
            assert!(matches!(position(&other), Err(MessageError::OtherChain { .. })), "{at}");
        }
    }
}

#[test]
fn a_vote_has_exactly_the_contents_of_its_kind() {
    let mut accepted = Vec::new();
    for (kind, contents) in [0x12, 0x13].into_iter().flat_map(|kind| (0..=u8::MAX).map(move |it| (kind, it)))
    {
        for (slot, rest) in [(0, 0), (0, 1), (2, 0), (2, 1)] {
            if position(&vote(kind, contents, &[0, 7][..slot], &[5][..rest])).is_ok() {
                accepted.push((kind, contents, slot, rest));
            }
        }
    }
    let expected = [(0x12, 20, 2, 0), (0x12, 40, 0, 0), (0x13, 21, 2, 0), (0x13, 23, 2, 1), (0x13, 41, 0, 0)];
    assert_eq!(accepted, expected);
    // Any more bytes could be a second operation.
    for (slots, is_one_number) in [
        (&[0x00][..], true),
        (&[0x81, 0xff, 0x7f], true),
        (&[0x81], false),
        (&[0x81, 0x81], false),
        (&[0x01, 0x81, 0x01], false),
        (&[0x81, 0x01, 0x01], false),
    ] {
        assert_eq!(position(&vote(0x13, 23, &[0, 7], slots)).is_ok(), is_one_number, "{slots:?}");
    }
}

#[test]
fn a_block_without_a_clear_round_is_refused() {
    let (level, round) = (LEVEL.to_be_bytes(), ROUND.to_be_bytes());
    let shortest = block_of_round(&round);
    assert_eq!(position(&shortest).unwrap().round, ROUND);
    for wrong in [
        shortest[..shortest.len() - 1].to_vec(),
        block_of_round(&[]),
        block_of_round(&[0, 0, 1]),
        block_of_round(&[0, 0, 0, 0, 1]),
        block_of_round(&[0x80, 0, 0, 1]),
        block(&[&[2], &level, &[], &round]),
        block(&[&[2], &level, &[], &round, &round, &round]),
        block(&[&[2], &[1, 2, 3, 4, 5], &[], &round, &round]),
        block(&[&[2], &(LEVEL + 1).to_be_bytes(), &[], &round, &round]),
        block(&[&[2], &(LEVEL - 1).to_be_bytes(), &[], &round, &round]),
    ] {
        assert!(matches!(position(&wrong), Err(MessageError::Malformed { .. })), "{wrong:?}");
    }
}

#[test]
fn each_curve_has_the_forms_of_octez() {
    // BLAKE2b with 256 bits.
    assert_eq!(
        hex::encode(digest(b"abc")),
        "bddd813c634239723171ef3fee98579b94964e3bb1cb3e427262c8c068d52319"
    );
    for (curve, number, point, beginning, length) in [
        (Curve::Ed25519, 0, 32, "edsig", 64),
        (Curve::Secp256k1, 1, 33, "spsig1", 64),
        (Curve::P256, 2, 33, "p2sig", 64),
        (Curve::Bls12381, 3, 48, "BLsig", 96),
    ] {
        let key = PublicKey::new(curve, &vec![7; point]).unwrap();
        assert_eq!(key.as_bytes(), [vec![number], vec![7; point]].concat());
        assert_eq!(PublicKey::new(curve, &vec![7; point - 1]), None);
        assert_eq!(format!(" {key}\n").parse(), Ok(key));
        let address = bs58::decode(key.address().to_string()).with_check(None).into_vec().unwrap();
        assert_eq!(key.address().to_bytes(), [&[number], &address[3..]].concat());
        assert!(key.signature_text(&vec![7; length]).starts_with(beginning), "{beginning}");
        assert_eq!(parse_signature(&key.signature_text(&vec![7; length + 1])), None);
    }
    let generic = encode(&[4, 130, 43], &[7; 64]);
    assert!(generic.starts_with("sig"), "{generic}");
    assert_eq!(parse_signature(&generic), Some(vec![7; 64]));
}

#[test]
fn every_form_of_a_private_key_is_read_and_never_taken_for_a_public_key() {
    for (beginning, prefix, length, expected) in [
        ("edsk", &[13, 15, 58, 7][..], 32, Curve::Ed25519),
        ("edsk", &[43, 246, 78, 7], 64, Curve::Ed25519),
        ("spsk", &[17, 162, 224, 201], 32, Curve::Secp256k1),
        ("p2sk", &[16, 81, 238, 189], 32, Curve::P256),
        ("BLsk", &[3, 150, 192, 40], 32, Curve::Bls12381),
        ("edesk", &[7, 90, 60, 179, 41], 56, Curve::Ed25519),
        ("spesk", &[9, 237, 241, 174, 150], 56, Curve::Secp256k1),
        ("p2esk", &[9, 48, 57, 115, 171], 56, Curve::P256),
        ("BLesk", &[2, 5, 30, 53, 25], 56, Curve::Bls12381),
    ] {
        let content: Vec<u8> = (1..=length).collect();
        let key = encode(prefix, &content);
        assert!(key.starts_with(beginning), "{key}");
        let scheme = if length == 56 { "encrypted" } else { "unencrypted" };
        for text in [format!("{scheme}:{key}\n"), format!(" {key}\n")] {
            assert_eq!(text.parse::<PublicKey>(), Err(KeyTextError::Private), "{text}");
            match SecretKeyText::parse(&text).unwrap() {
                SecretKeyText::Plain { curve, secret } => {
                    assert_eq!((scheme, curve, &secret[..]), ("unencrypted", expected, &content[..32]));
                }
                SecretKeyText::Encrypted { curve, bytes } => {
                    assert_eq!((scheme, curve, &bytes[..]), ("encrypted", expected, &content[..]));
                }
            }
        }
        assert!(matches!(SecretKeyText::parse(&encode(prefix, &content[1..])), Err(SecretKeyError::Form)));
    }
    let Err(error) = SecretKeyText::parse("https://signer.example/sEcReT") else { panic!("it is no key") };
    assert_eq!(error, SecretKeyError::Elsewhere { scheme: "https".to_owned() });
}
