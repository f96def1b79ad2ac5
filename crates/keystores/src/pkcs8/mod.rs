//! Encrypted key files: PKCS#8, as OpenSSL and `interlock key-file encrypt` write them.
//!
//! Invariant: if the passphrase of a file can be guessed quickly, the file is refused. The error has the command that
//! makes the file strong. A key is wiped from memory and never printed.

use super::credential::read_secret;
use super::file::{KeyFileError, load, read_private};
use super::place::StoreFields;
use super::{KeyError, Opened};
use ed25519_dalek::SigningKey;
use interlock_core::text::word;
use interlock_gate::SecretKey;
use k256::pkcs8::EncodePrivateKey as _;
use pkcs8::pkcs5::pbes2::{Kdf, Parameters};
use pkcs8::pkcs5::scrypt;
use pkcs8::{
    AlgorithmIdentifierRef, EncryptedPrivateKeyInfo, LineEnding, ObjectIdentifier, PrivateKeyInfo,
    SecretDocument,
};
use serde::Deserialize;
use std::path::{Path, PathBuf};
use zeroize::Zeroizing;

const ENCRYPTED: &str = "ENCRYPTED PRIVATE KEY";
/// Fewest rounds that OWASP recommends.
const PBKDF2_ROUNDS_MIN: u32 = 600_000;
/// Product of cost, block size and lanes that `openssl pkcs8 -scrypt` writes.
const SCRYPT_WORK_MIN: u64 = 16_384 * 8;
/// Product of cost and block size, in units of 128 bytes: 1 GiB.
const SCRYPT_MEMORY_MAX: u64 = 8 * 1024 * 1024;
/// OWASP recommends these parameters for the most memory that OpenSSL allows for a key file.
const SCRYPT_LOG_COST: u8 = 14;
const SCRYPT_BLOCK_SIZE: u32 = 8;
const SCRYPT_LANES: u32 = 5;
const DERIVED_KEY_BYTES: usize = 32;
const ED25519: AlgorithmIdentifierRef<'_> =
    AlgorithmIdentifierRef { oid: ObjectIdentifier::new_unwrap("1.3.101.112"), parameters: None };
/// An Ed25519 key inside the file begins like this: an octet string of 32 bytes.
const OCTET_STRING_32: [u8; 2] = [0x04, 32];

/// `kind = "pkcs8"`.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize, derive_more::Display)]
#[serde(deny_unknown_fields)]
#[display("the encrypted key file {}", self.file.display())]
pub struct Pkcs8Key {
    file: PathBuf,
    passphrase_file: PathBuf,
}

impl StoreFields for Pkcs8Key {
    fn paths(&mut self) -> Vec<&mut PathBuf> {
        vec![&mut self.file, &mut self.passphrase_file]
    }

    fn open(&self) -> Result<Opened, KeyError> {
        self.decrypt().map(Opened::Memory)
    }
}

impl Pkcs8Key {
    fn passphrase(&self) -> Result<Zeroizing<String>, KeyError> {
        let failed = |source| KeyError::Store { place: self.to_string(), source };
        read_secret(&self.passphrase_file).map_err(failed)
    }

    fn decrypt(&self) -> Result<SecretKey, KeyError> {
        let text = read_private(&self.file)?;
        let malformed = |reason| KeyFileError::Malformed { path: self.file.clone(), reason };
        Ok(decrypt(&text, &self.passphrase()?, &self.file).map_err(malformed)?)
    }
}

/// An encrypted key file that is not written yet.
pub struct EncryptedKey {
    pub text: Zeroizing<String>,
    /// Its public key. Compare it with that of the finished file.
    pub public_key: Vec<u8>,
}

/// Encrypts a plain key file, as `key_file` names it, with the passphrase from another file.
pub fn encrypt_key_file(key_file: &Path, passphrase_file: &Path) -> Result<EncryptedKey, KeyError> {
    let key = load(key_file)?;
    let place = Pkcs8Key { file: key_file.to_owned(), passphrase_file: passphrase_file.to_owned() };
    let malformed = |reason| KeyFileError::Malformed { path: key_file.to_owned(), reason };
    let text = encrypt(&key, &place.passphrase()?).map_err(malformed)?;
    Ok(EncryptedKey { text, public_key: key.public_key().as_bytes().to_vec() })
}

/// Opens an encrypted key file as a signer does, and returns its public key.
pub fn open_encrypted_key_file(file: &Path, passphrase_file: &Path) -> Result<Vec<u8>, KeyError> {
    let key = Pkcs8Key { file: file.to_owned(), passphrase_file: passphrase_file.to_owned() }.decrypt()?;
    Ok(key.public_key().as_bytes().to_vec())
}

fn encrypt(key: &SecretKey, passphrase: &str) -> Result<Zeroizing<String>, String> {
    let mut random = [[0; 16]; 2];
    getrandom::fill(random.as_flattened_mut())
        .map_err(|error| format!("the operating system gives no random bytes: {error}"))?;
    let [salt, iv] = &random;
    let cost = scrypt::Params::new(SCRYPT_LOG_COST, SCRYPT_BLOCK_SIZE, SCRYPT_LANES, DERIVED_KEY_BYTES);
    let failed = |error: pkcs8::Error| error.to_string();
    let parameters = Parameters::scrypt_aes256cbc(cost.expect("they are in range"), salt, iv);
    let parameters = parameters.map_err(|error| error.to_string())?;
    let plain = match key {
        SecretKey::Ed25519(key) => {
            let private = Zeroizing::new([&OCTET_STRING_32[..], key.as_bytes()].concat());
            SecretDocument::try_from(PrivateKeyInfo::new(ED25519, &private)).map_err(failed)?
        }
        SecretKey::Secp256k1(key) => k256::SecretKey::from(key).to_pkcs8_der().map_err(failed)?,
        SecretKey::Secp256k1Ethereum(_)
        | SecretKey::Bls12381(_)
        | SecretKey::MlDsa65(_)
        | SecretKey::Tezos(_)
        | SecretKey::Ed25519Joined(_) => {
            return Err("only Ed25519 keys with their seed and secp256k1 keys have this form".to_owned());
        }
    };
    let plain = PrivateKeyInfo::try_from(plain.as_bytes()).map_err(failed)?;
    let encrypted = plain.encrypt_with_params(parameters, passphrase).map_err(failed)?;
    encrypted.to_pem(ENCRYPTED, LineEnding::LF).map_err(|error| error.to_string())
}

/// Errors name the fix, and do not quote the file.
fn decrypt(text: &str, passphrase: &str, path: &Path) -> Result<SecretKey, String> {
    let remedy = |problem: &str| {
        let path = word(path.display());
        format!(
            "{problem}: run `openssl pkcs8 -topk8 -scrypt -in {path} -out NEW_FILE`, and configure NEW_FILE"
        )
    };
    let document = match SecretDocument::from_pem(text) {
        Ok((ENCRYPTED, document)) => document,
        Ok((label, _)) if label.ends_with("PRIVATE KEY") => return Err(remedy("it is not encrypted")),
        _ => {
            let problem = "it is not an encrypted PEM key: create one with `interlock key-file encrypt`";
            return Err(problem.to_owned());
        }
    };
    let info = EncryptedPrivateKeyInfo::try_from(document.as_bytes())
        .map_err(|_| remedy("its encryption is outdated or unknown"))?;
    let parameters = info.encryption_algorithm.pbes2();
    let parameters = parameters.ok_or_else(|| remedy("its encryption is outdated"))?;
    if let Some(problem) = weakness(&parameters.kdf) {
        return Err(remedy(&problem));
    }
    let wrong = "wrong passphrase, or a damaged file";
    let plain = info.decrypt(passphrase).map_err(|_| wrong.to_owned())?;
    let plain = PrivateKeyInfo::try_from(plain.as_bytes()).map_err(|_| wrong.to_owned())?;
    let seed = plain.private_key.strip_prefix(&OCTET_STRING_32).and_then(|seed| seed.try_into().ok());
    if let Some(seed) = seed.filter(|_| plain.algorithm == ED25519) {
        return Ok(SecretKey::Ed25519(SigningKey::from_bytes(seed)));
    }
    match k256::SecretKey::try_from(plain) {
        Ok(key) => Ok(SecretKey::Secp256k1(key.into())),
        Err(_) => Err("it has no Ed25519 or secp256k1 key".to_owned()),
    }
}

/// Why the passphrase could be guessed too quickly, or why it cannot be tried at all.
fn weakness(derivation: &Kdf<'_>) -> Option<String> {
    match derivation {
        Kdf::Pbkdf2(found) if found.iteration_count < PBKDF2_ROUNDS_MIN => Some(format!(
            "weak encryption: it has {} rounds of PBKDF2, but needs {PBKDF2_ROUNDS_MIN}",
            found.iteration_count
        )),
        Kdf::Pbkdf2(_) => None,
        Kdf::Scrypt(found) => {
            let memory = found.cost_parameter.saturating_mul(found.block_size.into());
            let work = memory.saturating_mul(found.parallelization.into());
            let memory_of_lanes = u64::from(found.block_size) * u64::from(found.parallelization);
            if work < SCRYPT_WORK_MIN {
                Some("weak encryption: its scrypt cost is too low".to_owned())
            } else if memory > SCRYPT_MEMORY_MAX || memory_of_lanes > SCRYPT_MEMORY_MAX {
                Some("its scrypt needs more than 1 GiB of memory".to_owned())
            } else {
                None
            }
        }
        _ => Some("its key derivation is unknown".to_owned()),
    }
}

#[cfg(test)]
mod tests;
