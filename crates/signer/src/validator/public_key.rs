//! Parses the public key of a CometBFT validator, in every form that operators have.
//!
//! An error never repeats the input, because operators sometimes paste a private key here.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use ed25519_dalek::VerifyingKey;
use interlock_core::PublicKey;
use interlock_document as document;
use interlock_gate::SchemeKey;
use serde::Deserialize;

/// The first bytes of a public key in protobuf, as Horcrux writes it.
const PROTOBUF_HEAD: [u8; 2] = [0x0a, 0x20];
/// Names of the kinds of keys, as `show-validator` and key files write them.
const TYPES: [&str; 8] = [
    "/cosmos.crypto.ed25519.PubKey",
    "tendermint/PubKeyEd25519",
    "/cosmos.crypto.secp256k1.PubKey",
    "tendermint/PubKeySecp256k1",
    "cometbft/PubKeySecp256k1eth",
    "comet/PubKeySecp256k1Uncompressed",
    "/cosmos.crypto.mldsa65.PubKey",
    "cometbft/PubKeyMlDsa65",
];

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum PublicKeyError {
    /// A private key, or a file with one.
    #[error(
        "this is a private key. Interlock did not send or store it, but your shell history may contain it: clear the history. Then use the public key"
    )]
    Private,
    #[error(
        "it is not a public key: use the output of `show-validator`, or pub_key.value of priv_validator_key.json"
    )]
    Form,
    #[error("wrong key type: only ed25519, secp256k1 and ML-DSA-65 keys are supported")]
    Kind,
    #[error("it has {0} bytes, not 32, or 33 or 65 for a secp256k1 key, or 1952 for an ML-DSA-65 key")]
    Length(usize),
    /// No validator can have it.
    #[error("it is not a valid public key: copy it again")]
    NoPoint,
}

/// `show-validator` names the type `@type` and the value `key`; a key file has `type` and `value`.
#[derive(Deserialize)]
struct PublicKeyJson {
    #[serde(rename = "@type", alias = "type")]
    kind: String,
    #[serde(alias = "value")]
    key: String,
}

/// Reads base64, the output of `show-validator`, or `pub_key` of a key file.
pub fn parse_public_key(text: &str) -> Result<PublicKey, PublicKeyError> {
    let text = text.trim().trim_start_matches('\u{feff}');
    if text.contains("priv_key") || text.contains("PrivKey") {
        return Err(PublicKeyError::Private);
    }
    if !text.starts_with('{') {
        return of_base64(text);
    }
    let PublicKeyJson { kind, key } = document::json(text).map_err(|_| PublicKeyError::Form)?;
    if TYPES.contains(&kind.as_str()) { of_base64(&key) } else { Err(PublicKeyError::Kind) }
}

fn of_base64(text: &str) -> Result<PublicKey, PublicKeyError> {
    let joined: String = text.chars().filter(|character| !character.is_whitespace()).collect();
    let bytes = BASE64.decode(joined).map_err(|_| PublicKeyError::Form)?;
    let key = match bytes.len() {
        34 => bytes.strip_prefix(&PROTOBUF_HEAD).unwrap_or(&bytes),
        // The private keys of Ed25519 and ML-DSA-65.
        64 | 4032 => return Err(PublicKeyError::Private),
        _ => &bytes,
    };
    let key = match SchemeKey::from_bytes(key) {
        None | Some(SchemeKey::Bls12381(_)) => return Err(PublicKeyError::Length(bytes.len())),
        Some(key) => key,
    };
    let is_point = match &key {
        SchemeKey::Ed25519(key) => VerifyingKey::from_bytes(key).is_ok_and(|point| !point.is_weak()),
        SchemeKey::MlDsa65(_) => true,
        key => SchemeKey::secp256k1(key.as_bytes()).is_some(),
    };
    if is_point { Ok(key.to_core()) } else { Err(PublicKeyError::NoPoint) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use ed25519_dalek::SigningKey;

    #[test]
    fn every_form_that_people_have_is_read() {
        let ed25519 = SigningKey::from_bytes(&[5; 32]).verifying_key().to_bytes();
        let key = PublicKey::new(&ed25519).unwrap();
        let text = BASE64.encode(ed25519);
        for given in [
            text.clone(),
            format!("{text}\r\n"),
            format!(r#"{{"@type":"/cosmos.crypto.ed25519.PubKey","key":"{text}"}}"#),
            format!("\u{feff}{{\"type\": \"tendermint/PubKeyEd25519\", \"value\": \"{text}\"}}\n"),
            BASE64.encode([&PROTOBUF_HEAD[..], &ed25519].concat()),
        ] {
            assert_eq!(parse_public_key(&given).as_ref(), Ok(&key), "{given}");
        }
    }

    #[test]
    fn an_ml_dsa_key_is_read_but_not_its_private_key() {
        let text = BASE64.encode([7; 1952]);
        for given in [
            format!(r#"{{"@type":"/cosmos.crypto.mldsa65.PubKey","key":"{text}"}}"#),
            format!(r#"{{"type":"cometbft/PubKeyMlDsa65","value":"{text}"}}"#),
            text,
        ] {
            assert_eq!(parse_public_key(&given).unwrap().as_bytes(), [7; 1952]);
        }
        assert_eq!(parse_public_key(&BASE64.encode([7; 4032])), Err(PublicKeyError::Private));
    }

    #[test]
    fn what_is_no_public_key_is_refused() {
        let pair = BASE64.encode(SigningKey::from_bytes(&[5; 32]).to_keypair_bytes());
        let no_point =
            (0..=u8::MAX).map(|byte| [byte; 32]).find(|key| VerifyingKey::from_bytes(key).is_err());
        let bls = r#"{"type":"cometbft/PubKeyBls12_381","value":"AAAA"}"#;
        for (given, expected) in [
            (pair.as_str(), PublicKeyError::Private),
            (r#"{"priv_key":{"type":"t","value":"v"}}"#, PublicKeyError::Private),
            ("cosmosvalconspub1zcjduepq", PublicKeyError::Form),
            ("", PublicKeyError::Length(0)),
            (bls, PublicKeyError::Kind),
            (&BASE64.encode([7; 31]), PublicKeyError::Length(31)),
            (&BASE64.encode([0; 32]), PublicKeyError::NoPoint),
            (&BASE64.encode([7; 33]), PublicKeyError::NoPoint),
            (&BASE64.encode([4; 65]), PublicKeyError::NoPoint),
            (&BASE64.encode([4; 48]), PublicKeyError::Length(48)),
            (&BASE64.encode(no_point.unwrap()), PublicKeyError::NoPoint),
        ] {
            assert_eq!(parse_public_key(given), Err(expected), "{given}");
        }
    }
}
