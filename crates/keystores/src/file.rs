//! `priv_validator_key.json`, CometBFT's key file, and the file of a tmkms `softsign` key.
//!
//! Invariant: key material is wiped from memory and never printed. A signer refuses its key file if other users can
//! read it, or if its parts contradict each other.

use super::credential::is_private;
use super::place::StoreFields;
use super::{Hidden, KeyError, Opened};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use ed25519_dalek::SigningKey;
use interlock_core::text::word;
use interlock_document as document;
use interlock_gate::{MlDsaKey, SchemeKey, SecretKey};
use interlock_shares::{PublicShare, Share, WholeKey};
use k256::ecdsa;
use serde::Deserialize;
use serde::de::IgnoredAny;
use std::fs::File;
use std::io::{self, ErrorKind};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use zeroize::Zeroizing;

/// Types of private keys. Their public keys have `PubKey` instead of `PrivKey`.
const ED25519: &str = "tendermint/PrivKeyEd25519";
const SECP256K1: &str = "tendermint/PrivKeySecp256k1";
const SECP256K1_POLYGON: [&str; 2] = ["cometbft/PrivKeySecp256k1eth", "comet/PrivKeySecp256k1Uncompressed"];
const ML_DSA_65: &str = "cometbft/PrivKeyMlDsa65";
/// Interlock's own type, for a joined key whose scalar other programs would change.
pub(super) const ED25519_SCALAR: &str = "interlock/PrivKeyEd25519Scalar";
/// The largest key file, that of an ML-DSA-65 key, has 8 KiB.
const KEY_FILE_MAX_BYTES: u64 = 16 * 1024;
/// The 32 bytes that a key pair is made from, and the public key.
const KEY_PAIR_BYTES: usize = 64;
/// Polygon's public keys are not compressed. In older Polygon files, the type of the key does not show this.
const UNCOMPRESSED_BYTES: usize = 65;

/// Why a key file is not used.
#[derive(Debug, thiserror::Error)]
pub enum KeyFileError {
    #[error("cannot read the key file {}: {source}", path.display())]
    Read { path: PathBuf, source: io::Error },
    #[error(
        "the key file {} has permissions {mode:04o}, so other users can read or change it: run `chmod 600 {}`",
        path.display(), word(path.display())
    )]
    Permissions { path: PathBuf, mode: u32 },
    #[error("unusable key file {}: {reason}", path.display())]
    Malformed { path: PathBuf, reason: String },
    #[error(
        "the key file {} holds a key of type {found:?}; only Ed25519, secp256k1 and ML-DSA-65 keys are supported", path.display()
    )]
    Kind { path: PathBuf, found: String },
    #[error("damaged key file {}: its {part} is {found}, but its private key gives {computed}", path.display())]
    Contradiction { path: PathBuf, part: &'static str, found: String, computed: String },
}

/// `key_file`.
#[derive(Debug, Clone, derive_more::Display)]
#[display("the key file {}", self.0.display())]
pub struct KeyFile(pub PathBuf);

impl StoreFields for KeyFile {
    fn paths(&mut self) -> Vec<&mut PathBuf> {
        vec![&mut self.0]
    }

    fn open(&self) -> Result<Opened, KeyError> {
        Ok(Opened::Memory(load(&self.0)?))
    }
}

/// The part of a key that one cosigner of Horcrux has.
#[derive(Deserialize)]
struct Shard {
    #[serde(rename = "privateShard")]
    _private: IgnoredAny,
}

/// CometBFT needs only the private key. It computes the other fields when it loads the file.
#[derive(Deserialize)]
struct KeyJson {
    address: Option<String>,
    pub_key: Option<TypedValue>,
    priv_key: TypedValue,
}

#[derive(Deserialize)]
struct TypedValue {
    #[serde(rename = "type")]
    kind: String,
    value: Hidden,
}

/// Reads and checks the key file of this signer. Only its owner may have access to it.
pub(super) fn load(path: &Path) -> Result<SecretKey, KeyFileError> {
    parse(path, &read_private(path)?)
}

/// Reads a file that only its owner may access.
pub(super) fn read_private(path: &Path) -> Result<Zeroizing<String>, KeyFileError> {
    let file = open(path)?;
    let metadata = file.metadata().map_err(|source| KeyFileError::Read { path: path.to_owned(), source })?;
    let mode = metadata.permissions().mode() & 0o777;
    if !is_private(path, mode) {
        return Err(KeyFileError::Permissions { path: path.to_owned(), mode });
    }
    read(path, file)
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Secret {
    WholeKey,
    Share,
}

/// Which secret of which key a file has, whatever its permissions are. `None`: it is no key file, or cannot be read.
pub fn secret_in(path: &Path) -> Option<(Secret, SchemeKey)> {
    let text = read(path, open(path).ok()?).ok()?;
    match Share::parse(&text) {
        Ok(share) => Some((Secret::Share, SchemeKey::Ed25519(*share.public_key()))),
        Err(_) => Some((Secret::WholeKey, parse(path, &text).ok()?.public_key())),
    }
}

/// The public key and the public half of a share file, whatever its permissions are. `None`: it is no share, or cannot
/// be read.
pub fn share_in(path: &Path) -> Option<([u8; 32], PublicShare)> {
    let share = Share::parse(&read(path, open(path).ok()?).ok()?).ok()?;
    Some((*share.public_key(), share.public()))
}

/// Returns the public key from the key file of a validator node. The node is responsible for the permissions of that
/// file, so they are not checked.
pub fn public_half(path: &Path) -> Result<SchemeKey, KeyFileError> {
    Ok(parse(path, &read(path, open(path)?)?)?.public_key())
}

fn open(path: &Path) -> Result<File, KeyFileError> {
    document::open(path).map_err(|source| KeyFileError::Read { path: path.to_owned(), source })
}

fn read(path: &Path, file: File) -> Result<Zeroizing<String>, KeyFileError> {
    let path = path.to_owned();
    document::read_opened(&file, KEY_FILE_MAX_BYTES).map_err(|source| match source.kind() {
        ErrorKind::FileTooLarge | ErrorKind::InvalidData => {
            KeyFileError::Malformed { path, reason: source.to_string() }
        }
        _ => KeyFileError::Read { path, source },
    })
}

fn parse(path: &Path, text: &str) -> Result<SecretKey, KeyFileError> {
    let malformed = |reason: String| KeyFileError::Malformed { path: path.to_owned(), reason };
    let trimmed = text.trim();
    if !trimmed.is_empty() && trimmed.bytes().all(is_base64) {
        return softsign(trimmed).map_err(malformed);
    }
    if document::json::<Shard>(text).is_ok() {
        let reason =
            "it is one share of a split key, not the whole key: use it in [key.store] with kind = \"share\"";
        return Err(malformed(reason.to_owned()));
    }
    let json: KeyJson = document::json(text).map_err(|error| malformed(error.to_string()))?;
    let kind = json.priv_key.kind.as_str();
    let public_kind = kind.replace("PrivKey", "PubKey");
    let is_polygon = SECP256K1_POLYGON.contains(&kind);
    let is_known = is_polygon || [ED25519, ED25519_SCALAR, SECP256K1, ML_DSA_65].contains(&kind);
    if !is_known || json.pub_key.as_ref().is_some_and(|key| key.kind != public_kind) {
        return Err(KeyFileError::Kind { path: path.to_owned(), found: kind.to_owned() });
    }
    let private = decode(json.priv_key.value.as_str());
    let private = private.ok_or_else(|| malformed("priv_key is not base64".to_owned()))?;
    let check = |part, found: String, computed: String| {
        if found == computed {
            return Ok(());
        }
        Err(KeyFileError::Contradiction { path: path.to_owned(), part, found, computed })
    };
    let key = if kind == ED25519 {
        let Some(seed) = private.first_chunk().filter(|_| private.len() == KEY_PAIR_BYTES) else {
            let reason = format!("priv_key has {} bytes instead of {KEY_PAIR_BYTES}", private.len());
            return Err(malformed(reason));
        };
        let key = SigningKey::from_bytes(seed);
        let public = key.verifying_key().to_bytes();
        check("public half of priv_key", STANDARD.encode(&private[32..]), STANDARD.encode(public))?;
        SecretKey::Ed25519(key)
    } else if kind == ED25519_SCALAR {
        let key = private.as_slice().try_into().ok().and_then(WholeKey::from_any_scalar);
        let key = key.ok_or_else(|| malformed("priv_key is no joined key".to_owned()))?;
        SecretKey::Ed25519Joined(Box::new(key))
    } else if kind == ML_DSA_65 {
        let key = MlDsaKey::parse(&private);
        SecretKey::MlDsa65(
            key.ok_or_else(|| malformed("priv_key is no ML-DSA-65 key of 4032 bytes".to_owned()))?,
        )
    } else {
        let key = ecdsa::SigningKey::from_slice(&private);
        let key = key.map_err(|_| malformed("priv_key is no secp256k1 key of 32 bytes".to_owned()))?;
        let public = json.pub_key.as_ref().and_then(|key| decode(key.value.as_str()));
        let is_uncompressed = public.is_some_and(|public| public.len() == UNCOMPRESSED_BYTES);
        if is_polygon || is_uncompressed {
            SecretKey::Secp256k1Ethereum(key)
        } else {
            SecretKey::Secp256k1(key)
        }
    };
    let public = key.public_key();
    if let Some(key) = &json.pub_key {
        let found = without_line_ends(key.value.as_str()).to_string();
        check("pub_key", found, STANDARD.encode(public.as_bytes()))?;
    }
    if let (Some(found), Some(address)) = (json.address, public.address()) {
        check("address", found.to_uppercase(), hex::encode_upper(address))?;
    }
    Ok(key)
}

/// tmkms stores a key only as base64 of the 32 bytes that the key pair is made from, or in its expanded form.
fn softsign(text: &str) -> Result<SecretKey, String> {
    let bytes = decode(text).ok_or("it is not JSON and not a base64 key")?;
    let seed = bytes.first_chunk().ok_or_else(|| format!("it has {} bytes, not 32", bytes.len()))?;
    let key = SigningKey::from_bytes(seed);
    match bytes.len() {
        32 => Ok(SecretKey::Ed25519(key)),
        KEY_PAIR_BYTES if bytes[32..] == key.verifying_key().to_bytes() => Ok(SecretKey::Ed25519(key)),
        KEY_PAIR_BYTES => {
            let joined = bytes.first_chunk().and_then(WholeKey::from_expanded);
            let joined = joined.map(|key| SecretKey::Ed25519Joined(Box::new(key)));
            joined.ok_or_else(|| "it is neither a key pair nor an expanded tmkms key".to_owned())
        }
        length => Err(format!("it has {length} bytes, not 32")),
    }
}

fn is_base64(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || b"+/=\r\n".contains(&byte)
}

/// Ignores line ends inside base64, as CometBFT does.
fn decode(text: &str) -> Option<Zeroizing<Vec<u8>>> {
    STANDARD.decode(without_line_ends(text).as_bytes()).map(Zeroizing::new).ok()
}

fn without_line_ends(text: &str) -> Zeroizing<String> {
    let mut joined = Zeroizing::new(String::with_capacity(text.len()));
    joined.extend(text.chars().filter(|character| !matches!(character, '\r' | '\n')));
    joined
}

#[cfg(test)]
mod tests {
    use super::*;
    use sha2::{Digest as _, Sha256};
    use std::fs::Permissions;

    const PUBLIC: &str = "tendermint/PubKeyEd25519";

    fn json(seed: u8) -> String {
        let key = SigningKey::from_bytes(&[seed; 32]);
        let public = key.verifying_key().to_bytes();
        format!(
            r#"{{"address":"{}","pub_key":{{"type":"{PUBLIC}","value":"{}"}},"priv_key":{{"type":"{ED25519}","value":"{}"}}}}"#,
            hex::encode_upper(&Sha256::digest(public)[..20]),
            STANDARD.encode(public),
            STANDARD.encode(key.to_keypair_bytes()),
        )
    }

    fn load_text(text: &str, mode: u32) -> Result<SchemeKey, KeyFileError> {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("key.json");
        std::fs::write(&path, text).unwrap();
        std::fs::set_permissions(&path, Permissions::from_mode(mode)).unwrap();
        load(&path).map(|key| key.public_key())
    }

    fn fifth() -> SchemeKey {
        SchemeKey::Ed25519(SigningKey::from_bytes(&[5; 32]).verifying_key().to_bytes())
    }

    #[test]
    fn a_whole_file_is_read() {
        for mode in [0o600, 0o400] {
            assert_eq!(load_text(&json(5), mode).unwrap(), fifth());
        }
    }

    /// CometBFT computes the rest from the private key, and its base64 may have line ends.
    #[test]
    fn what_cometbft_and_tmkms_load_is_read() {
        let value = STANDARD.encode(SigningKey::from_bytes(&[5; 32]).to_keypair_bytes());
        let only = |value: &str| format!(r#"{{"priv_key":{{"type":"{ED25519}","value":"{value}"}}}}"#);
        let (first, rest) = value.split_at(40);
        let seed = STANDARD.encode([5; 32]);
        for text in [
            only(&value),
            only(&format!("{first}\\r\\n{rest}\\n")),
            format!("\u{feff}{}\r\n", json(5)),
            seed.clone(),
            format!("{seed}\r\n"),
            value,
        ] {
            assert_eq!(load_text(&text, 0o600).unwrap(), fifth(), "{text}");
        }
        for (length, part) in [(31, "31 bytes"), (64, "neither a key pair nor an expanded"), (96, "96 bytes")]
        {
            let text = STANDARD.encode(vec![5; length]);
            let error = load_text(&text, 0o600).unwrap_err().to_string();
            assert!(error.contains(part) && !error.contains(&text[..8]), "{error}");
        }
    }

    #[test]
    fn a_file_that_others_may_use_is_refused() {
        for mode in [0o644, 0o640, 0o604, 0o666, 0o700] {
            let error = load_text(&json(5), mode).unwrap_err();
            assert!(matches!(&error, KeyFileError::Permissions { mode: found, .. } if *found == mode));
            assert!(error.to_string().contains("chmod 600"), "{error}");
        }
    }

    #[test]
    fn every_contradiction_is_found_and_nothing_secret_is_printed() {
        let key = SigningKey::from_bytes(&[5; 32]);
        let other = SigningKey::from_bytes(&[6; 32]).verifying_key().to_bytes();
        let mut mixed = key.to_keypair_bytes();
        mixed[32..].copy_from_slice(&other);
        let public = STANDARD.encode(key.verifying_key().to_bytes());
        let whole = STANDARD.encode(key.to_keypair_bytes());
        let cases = [
            (json(5).replace(&public, &STANDARD.encode(other)), "pub_key"),
            (json(5).replace(&whole, &STANDARD.encode(mixed)), "public half of priv_key"),
            (json(5).replacen("{\"address\":\"", "{\"address\":\"00", 1), "address"),
        ];
        for (text, expected) in cases {
            let error = load_text(&text, 0o600).unwrap_err();
            assert!(
                matches!(&error, KeyFileError::Contradiction { part, .. } if *part == expected),
                "{error}"
            );
            let printed = format!("{error} {error:?}");
            assert!(!printed.contains(&whole) && !printed.contains(&STANDARD.encode([5; 32])), "{printed}");
        }
    }

    #[test]
    fn a_shard_of_horcrux_is_recognized() {
        let error = load_text(r#"{"pubKey":"CiBB","privateShard":"sEcReT","id":1}"#, 0o600).unwrap_err();
        assert!(error.to_string().contains("kind = \"share\""), "{error}");
        assert!(!format!("{error} {error:?}").contains("sEcReT"));
    }

    #[test]
    fn other_files_are_refused_without_being_quoted() {
        for (text, secret) in
            [("sEcReT", "sEcReT"), (r#"{"address": 5, "x": "sEcReT"}"#, "sEcReT"), ("", "sEcReT")]
        {
            let error = load_text(text, 0o600).unwrap_err();
            assert!(matches!(error, KeyFileError::Malformed { .. }));
            assert!(!format!("{error} {error:?}").contains(secret));
        }
        for kind in [SECP256K1, "cometbft/PrivKeyBls12_381"] {
            let other = json(5).replace(ED25519, kind);
            assert!(matches!(load_text(&other, 0o600), Err(KeyFileError::Kind { .. })), "{kind}");
        }
        assert!(matches!(load(Path::new("/absent/key.json")), Err(KeyFileError::Read { .. })));
    }
}
