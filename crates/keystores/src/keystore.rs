//! EIP-2335 keystores: the private key of an Ethereum validator, encrypted with a password.
//!
//! Invariant: key material and passwords are wiped from memory and never printed. Errors do not quote the file.

use crate::ValidatorKey;
use aes::cipher::{KeyIvInit as _, StreamCipher as _};
use blst::min_pk as bls;
use interlock_core::PublicKey;
use interlock_document as document;
use interlock_document::JsonError;
use interlock_host::Mutex;
use interlock_messages::ethereum::parse_identifier;
use serde::Deserialize;
use sha2::{Digest as _, Sha256};
use std::collections::HashMap;
use unicode_normalization::UnicodeNormalization as _;
use zeroize::Zeroizing;

const VERSION: u64 = 4;
/// Most memory for deriving a key from the password, bytes. Common keystores need 256 MiB.
const MEMORY_MAX: u64 = 1 << 30;
/// Most rounds for deriving a key from the password. Common keystores have 262,144.
const ROUNDS_MAX: u32 = 1 << 24;

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum KeystoreError {
    /// Not a keystore, or it uses an algorithm that is not in EIP-2335.
    #[error("it is not an EIP-2335 keystore: {0}")]
    Shape(#[from] JsonError),
    /// For example version 3, which account wallets use.
    #[error("it is a keystore of version {found}; validators need version {VERSION}")]
    Version { found: u64 },
    /// A parameter is invalid, or needs too much memory.
    #[error("its {field} is not usable")]
    Parameter { field: &'static str },
    #[error("wrong password")]
    Password,
    #[error("it does not contain a validator key")]
    NoKey,
    #[error("its pubkey does not match its private key, which belongs to 0x{computed}")]
    OtherKey { computed: String },
}

#[derive(Deserialize)]
struct Versioned {
    version: u64,
}

#[derive(Deserialize)]
struct Keystore {
    crypto: Crypto,
    pubkey: Option<String>,
}

#[derive(Deserialize)]
struct Crypto {
    kdf: Kdf,
    checksum: Checksum,
    cipher: Cipher,
}

/// How a key is derived from the password.
#[derive(Debug, Deserialize)]
#[serde(tag = "function", content = "params", rename_all = "lowercase")]
enum Kdf {
    Scrypt { dklen: usize, n: u64, r: u32, p: u32, salt: String },
    Pbkdf2 { dklen: usize, c: u32, prf: Prf, salt: String },
}

#[derive(Debug, Deserialize)]
enum Prf {
    #[serde(rename = "hmac-sha256")]
    HmacSha256,
}

#[derive(Deserialize)]
#[serde(tag = "function", rename_all = "lowercase")]
enum Checksum {
    Sha256 { message: String },
}

#[derive(Deserialize)]
#[serde(tag = "function")]
enum Cipher {
    #[serde(rename = "aes-128-ctr")]
    Aes128Ctr { params: CipherParams, message: String },
}

#[derive(Deserialize)]
struct CipherParams {
    iv: String,
}

/// The key that is derived from a password. The first half is the key of the cipher, the second half goes into the
/// checksum.
type Stretched = Zeroizing<[u8; 32]>;

/// Opens keystores. A tool often writes many keystores with the same salt. Then the password is processed only once for
/// all of them, which can take a second.
#[derive(Default)]
pub struct Keystores {
    /// By a digest of the password and the derivation parameters.
    stretched: Mutex<HashMap<[u8; 32], Stretched>>,
}

impl Keystores {
    fn stretch(&self, kdf: &Kdf, password: &str) -> Result<Stretched, KeystoreError> {
        let known = || self.stretched.lock();
        let name = Sha256::new().chain_update(format!("{kdf:?} ")).chain_update(password).finalize().into();
        if let Some(stretched) = known().get(&name) {
            return Ok(stretched.clone());
        }
        let stretched = kdf.stretch(password)?;
        known().insert(name, stretched.clone());
        Ok(stretched)
    }

    pub fn open(&self, text: &str, password: &str) -> Result<ValidatorKey, KeystoreError> {
        Ok(ValidatorKey::new(self.decrypt(text, password)?, None))
    }

    pub(super) fn decrypt(&self, text: &str, password: &str) -> Result<bls::SecretKey, KeystoreError> {
        let Keystore { crypto, pubkey } = parse(text)?;
        let Checksum::Sha256 { message: checksum } = crypto.checksum;
        let Cipher::Aes128Ctr { params: CipherParams { iv }, message } = crypto.cipher;
        let iv = bytes("crypto.cipher.params.iv", &iv)?;
        let iv = iv.try_into().map_err(|_| KeystoreError::Parameter { field: "crypto.cipher.params.iv" })?;
        let mut secret = Zeroizing::new(bytes("crypto.cipher.message", &message)?);

        let stretched = self.stretch(&crypto.kdf, &normalized(password))?;
        if bytes("crypto.checksum.message", &checksum)? != checksum_of(&stretched, &secret) {
            return Err(KeystoreError::Password);
        }
        apply_cipher(&stretched, &iv, &mut secret);
        let secret = bls::SecretKey::from_bytes(&secret).map_err(|_| KeystoreError::NoKey)?;
        let computed = hex::encode(secret.sk_to_pk().to_bytes());
        let stated = pubkey.as_deref().map(|pubkey| pubkey.strip_prefix("0x").unwrap_or(pubkey));
        if stated.is_some_and(|stated| !stated.is_empty() && !stated.eq_ignore_ascii_case(&computed)) {
            return Err(KeystoreError::OtherKey { computed });
        }
        Ok(secret)
    }
}

fn parse(text: &str) -> Result<Keystore, KeystoreError> {
    let Versioned { version: found } = document::json(text)?;
    if found != VERSION {
        return Err(KeystoreError::Version { found });
    }
    Ok(document::json(text)?)
}

/// The public key that a keystore names, if any. Only [`Keystores::decrypt`] can tell whether its private key matches.
pub(super) fn named_key(text: &str) -> Result<Option<PublicKey>, KeystoreError> {
    Ok(parse(text)?.pubkey.and_then(|named| parse_identifier(&named).ok()))
}

impl Kdf {
    fn stretch(&self, password: &str) -> Result<Stretched, KeystoreError> {
        let unusable = || KeystoreError::Parameter { field: "crypto.kdf.params" };
        let (Self::Scrypt { dklen, salt, .. } | Self::Pbkdf2 { dklen, salt, .. }) = self;
        let salt = bytes("crypto.kdf.params.salt", salt)?;
        let mut stretched = Stretched::default();
        if *dklen != stretched.len() {
            return Err(unusable());
        }
        match *self {
            Self::Scrypt { n, r, p, .. } => {
                let memory = n.checked_mul(128).and_then(|bytes| bytes.checked_mul(u64::from(r)));
                let work = memory.and_then(|bytes| bytes.checked_mul(u64::from(p)));
                if !n.is_power_of_two() || work.is_none_or(|bytes| bytes > MEMORY_MAX) {
                    return Err(unusable());
                }
                let log_n = n.trailing_zeros() as u8;
                let params = scrypt::Params::new(log_n, r, p, stretched.len()).map_err(|_| unusable())?;
                scrypt::scrypt(password.as_bytes(), &salt, &params, stretched.as_mut_slice())
                    .map_err(|_| unusable())?;
            }
            Self::Pbkdf2 { c, prf: Prf::HmacSha256, .. } => {
                if !(1..=ROUNDS_MAX).contains(&c) {
                    return Err(unusable());
                }
                pbkdf2::pbkdf2_hmac::<Sha256>(password.as_bytes(), &salt, c, stretched.as_mut_slice());
            }
        }
        Ok(stretched)
    }
}

/// NFKD without control characters, such as the line end of a password file.
fn normalized(password: &str) -> Zeroizing<String> {
    // Reserve enough memory now: if the text grew, it would leave copies of the password behind. This size is enough
    // for all characters.
    let mut normalized = Zeroizing::new(String::with_capacity(18 * password.len()));
    normalized.extend(password.nfkd().filter(|character| !character.is_control()));
    normalized
}

fn bytes(field: &'static str, text: &str) -> Result<Vec<u8>, KeystoreError> {
    hex::decode(text.strip_prefix("0x").unwrap_or(text)).map_err(|_| KeystoreError::Parameter { field })
}

fn checksum_of(stretched: &Stretched, encrypted: &[u8]) -> [u8; 32] {
    Sha256::new().chain_update(&stretched[16..]).chain_update(encrypted).finalize().into()
}

/// Encrypts or decrypts: both are the same operation.
fn apply_cipher(stretched: &Stretched, iv: &[u8; 16], secret: &mut [u8]) {
    let key = stretched.first_chunk::<16>().expect("16 of 32 bytes");
    ctr::Ctr128BE::<aes::Aes128>::new(key.into(), iv.into()).apply_keystream(secret);
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use serde_json::json;

    /// Two keys in keystores that `ethstaker-deposit` 1.3.1 wrote, with few rounds so that tests are quick.
    pub(crate) const PBKDF2: &str = r#"{"crypto": {
    "kdf": {"function": "pbkdf2", "params": {"c": 16, "dklen": 32, "prf": "hmac-sha256",
    "salt": "ec18eac8d758b1eba52d3c10d39adc6dd9806472cb4ae069635d383d9086a513"},
    "message": ""},
    "checksum": {"function": "sha256", "params": {},
    "message": "7bd70d08ca18d8d24f650cc7d0a3e802f1900aa455f5b36e840868713a44f0b7"},
    "cipher": {"function": "aes-128-ctr", "params": {"iv": "a4e167a76a05add8a8654c169b07b044"},
    "message": "d9646a892555fde3293ab50aa45bfc04d9bc95b9aef1c8dd71c5e38984bb53ed"}},
    "description": "", "pubkey": "8fc39518d798daf726f4e9c62e133a3964800f3aebcc8bfbcdddedc08ce0495a2e5a69b45c2cc2806271b7e08390953b",
    "path": "m/12381/3600/0/0/0", "uuid": "998451a6-3337-4184-a27e-325231bbb54a", "version": 4}"#;
    pub(crate) const SCRYPT: &str = r#"{"crypto": {
    "kdf": {"function": "scrypt", "params": {"dklen": 32, "n": 16, "r": 8, "p": 1,
    "salt": "e8bc163c82eee18733288c7d4ac636db3a6deb013ef2d37b68322be20edc45cc"},
    "message": ""},
    "checksum": {"function": "sha256", "params": {},
    "message": "e49317558baf7ed6c90c85108d5a48553cdd3fd4e65706db0b49269635e2731f"},
    "cipher": {"function": "aes-128-ctr", "params": {"iv": "4cd9b7672d7fbee8fb51fb1e049f6903"},
    "message": "656e717a2f5648f9d9e75bfd4735757b97616610939476aac6f8328dfe43fc87"}},
    "description": "", "pubkey": "a0d2468aefe47131ed44c027287738d5b991df029c364eac5fa7c5fbf8033e58609e35e10e756e39a007f0b19206d778",
    "path": "m/12381/3600/1/0/0", "uuid": "1295ef53-b496-466d-92f2-88b456ccc0e0", "version": 4}"#;
    pub(crate) const PASSWORD: &str = "p\u{e4}ssw\u{f6}rd \u{2460}";

    fn decrypt(text: &str, password: &str) -> Result<String, KeystoreError> {
        let key = Keystores::default().decrypt(text, password)?;
        Ok(hex::encode(key.to_bytes()))
    }

    #[test]
    fn keystores_of_another_program_open() {
        for (text, secret) in [
            (PBKDF2, "0cc853fda07c005ac8e67c7acd386f2580caf4e853d41e730c651b15e7b1fc56"),
            (SCRYPT, "0af155721f889c10273dfcdba825edd1c8415e85cc8fb7ead4b6ab11cba40828"),
        ] {
            // The password as typed, as another keyboard composes it, and with control characters from a password file.
            for password in [
                PASSWORD,
                "pa\u{308}sswo\u{308}rd 1",
                "p\u{e4}ssw\u{f6}rd \u{2460}\r\n",
                "\u{7f}p\u{e4}ssw\u{f6}rd\u{85} 1",
            ] {
                assert_eq!(decrypt(text, password).as_deref(), Ok(secret), "{password:?}");
            }
            assert_eq!(decrypt(text, "password 1"), Err(KeystoreError::Password));
        }
    }

    #[test]
    fn the_public_key_may_be_absent_but_not_another() {
        let mut json: serde_json::Value = serde_json::from_str(PBKDF2).unwrap();
        let computed = json["pubkey"].as_str().unwrap().to_owned();
        for pubkey in [json!(null), json!(""), json!(format!("0x{}", computed.to_uppercase()))] {
            json["pubkey"] = pubkey;
            assert!(decrypt(&json.to_string(), PASSWORD).is_ok(), "{}", json["pubkey"]);
        }
        json["pubkey"] = json!("ab".repeat(48));
        assert_eq!(decrypt(&json.to_string(), PASSWORD), Err(KeystoreError::OtherKey { computed }));
    }

    #[test]
    fn a_damaged_keystore_is_refused_without_being_quoted() {
        for (text, from, to, part) in [
            (PBKDF2, "\"version\": 4", "\"version\": 3", "version 3"),
            (PBKDF2, "aes-128-ctr", "sEcReT", "wrong field or value"),
            (PBKDF2, "hmac-sha256", "sEcReT", "wrong field or value"),
            (PBKDF2, "\"c\": 16", "\"c\": 0", "crypto.kdf.params"),
            (PBKDF2, "\"c\": 16", "\"c\": 4000000000", "crypto.kdf.params"),
            (PBKDF2, "\"dklen\": 32", "\"dklen\": 64", "crypto.kdf.params"),
            (PBKDF2, "\"dklen\": 32", "\"dklen\": 16", "crypto.kdf.params"),
            (SCRYPT, "\"p\": 1", "\"p\": 65537", "crypto.kdf.params"),
            (SCRYPT, "\"n\": 16", "\"n\": 9223372036854775808", "crypto.kdf.params"),
            (SCRYPT, "\"n\": 16", "\"n\": 17", "crypto.kdf.params"),
            (SCRYPT, "\"n\": 16", "\"n\": 1073741824", "crypto.kdf.params"),
            (SCRYPT, "\"iv\": \"", "\"iv\": \"00", "crypto.cipher.params.iv"),
            (SCRYPT, "\"checksum\"", "\"sEcReT\"", "checksum is missing"),
            (SCRYPT, "\"crypto\"", "\"sEcReT", "wrong JSON"),
        ] {
            assert!(text.contains(from), "{from}");
            let error = decrypt(&text.replacen(from, to, 1), PASSWORD).unwrap_err();
            let printed = format!("{error} {error:?}");
            assert!(printed.contains(part) && !printed.contains("sEcReT"), "{printed}");
        }
    }

    /// Keystores as operators have them. Runs only if the folder of the Ethereum vectors exists.
    #[test]
    #[ignore = "reads test vectors outside the repository"]
    fn keystores_of_the_vectors() {
        #[derive(Deserialize)]
        struct Vector {
            name: String,
            password: String,
            password_file: Option<String>,
            secret_key: Option<String>,
            keystore: serde_json::Value,
        }
        let Some(path) = interlock_testkit::software::outside_vectors("ethereum/keystores.json") else {
            return;
        };
        let text = std::fs::read_to_string(path).unwrap();
        for vector in serde_json::from_str::<Vec<Vector>>(&text).unwrap() {
            for password in [Some(vector.password), vector.password_file].into_iter().flatten() {
                let secret = decrypt(&vector.keystore.to_string(), &password).ok();
                let expected = vector.secret_key.as_ref().map(|secret| secret[2..].to_owned());
                assert_eq!(secret, expected, "{}", vector.name);
            }
        }
    }

    /// A keystore that opens quickly. All have the same salt.
    pub(crate) fn quick(seed: u8, password: &str, rounds: u32) -> String {
        let (key, mut stretched) = (bls::SecretKey::key_gen(&[seed; 32], &[]).unwrap(), Stretched::default());
        pbkdf2::pbkdf2_hmac::<Sha256>(password.as_bytes(), &[1], rounds, stretched.as_mut_slice());
        let mut secret = key.to_bytes();
        apply_cipher(&stretched, &[0; 16], &mut secret);
        let mut json: serde_json::Value = serde_json::from_str(PBKDF2).unwrap();
        json["pubkey"] = hex::encode(key.sk_to_pk().to_bytes()).into();
        let crypto = &mut json["crypto"];
        crypto["kdf"]["params"] = json!({"c": rounds, "dklen": 32, "prf": "hmac-sha256", "salt": "01"});
        crypto["checksum"]["message"] = hex::encode(checksum_of(&stretched, &secret)).into();
        crypto["cipher"]["params"]["iv"] = "00".repeat(16).into();
        crypto["cipher"]["message"] = hex::encode(secret).into();
        json.to_string()
    }

    #[test]
    fn keystores_with_one_salt_each_need_their_own_password() {
        let keystores = Keystores::default();
        let open = |text: &str, password| keystores.decrypt(text, password).map(drop);
        assert_eq!(open(&quick(1, "one", 2), "two"), Err(KeystoreError::Password));
        for (seed, password, rounds) in [(1, "one", 2), (2, "two", 2), (3, "one", 3), (4, " One ", 2)] {
            assert_eq!(open(&quick(seed, password, rounds), password), Ok(()), "{seed}");
        }
        assert_eq!(open(&quick(1, "one", 2), "two"), Err(KeystoreError::Password));
        let newer = PBKDF2.replace("\"version\": 4", "\"version\": 5");
        assert_eq!(open(&newer, PASSWORD), Err(KeystoreError::Version { found: 5 }));
    }
}
