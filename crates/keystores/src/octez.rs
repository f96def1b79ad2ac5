//! `secret_keys`, the key file of `octez-client` and `octez-signer`, and files with one key in the same form.
//!
//! Invariant: key material is wiped from memory and never printed.

use super::credential::read_secret;
use super::file::{KeyFileError, read_private};
use super::place::StoreFields;
use super::{Hidden, KeyError, Opened};
use crypto_secretbox::aead::{Aead as _, KeyInit as _};
use crypto_secretbox::{Nonce, XSalsa20Poly1305};
use interlock_document as document;
use interlock_gate::{BakingKey, SecretKey};
use interlock_messages::tezos::SecretKeyText;
use serde::Deserialize;
use sha2::Sha512;
use std::fmt;
use std::path::PathBuf;
use zeroize::Zeroizing;

/// How Octez stretches passwords. The file does not say it.
const ROUNDS: u32 = 32_768;
const SALT_BYTES: usize = 8;

/// `kind = "octez"`.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct OctezKey {
    file: PathBuf,
    /// The name of the key in the file. Not needed if the file has one key.
    alias: Option<String>,
    /// For an encrypted key.
    password_file: Option<PathBuf>,
}

impl OctezKey {
    /// The only key in this file, which is not encrypted.
    pub fn of_file(file: PathBuf) -> Self {
        Self { file, alias: None, password_file: None }
    }
}

impl fmt::Display for OctezKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the key file {}", self.file.display())?;
        self.alias.iter().try_for_each(|alias| write!(f, ", key {alias}"))
    }
}

#[derive(Deserialize)]
struct NamedKey {
    name: String,
    value: Hidden,
}

impl StoreFields for OctezKey {
    fn paths(&mut self) -> Vec<&mut PathBuf> {
        [&mut self.file].into_iter().chain(&mut self.password_file).collect()
    }

    fn open(&self) -> Result<Opened, KeyError> {
        let malformed = |reason| KeyFileError::Malformed { path: self.file.clone(), reason };
        let text = read_private(&self.file)?;
        let text = self.pick(&text).map_err(malformed)?;
        let text = SecretKeyText::parse(text.as_str()).map_err(|error| malformed(error.to_string()))?;
        let (curve, secret) = match text {
            SecretKeyText::Plain { curve, secret } => (curve, secret),
            SecretKeyText::Encrypted { curve, bytes } => {
                let Some(password_file) = &self.password_file else {
                    let reason =
                        "the key is encrypted: give password_file in [key.store] with kind = \"octez\"";
                    return Err(malformed(reason.to_owned()).into());
                };
                let failed = |source| KeyError::Store { place: self.to_string(), source };
                let password = read_secret(password_file).map_err(failed)?;
                let secret = decrypt(&bytes, &password);
                (curve, secret.ok_or_else(|| malformed("wrong password, or the key is damaged".to_owned()))?)
            }
        };
        let key =
            BakingKey::new(curve, &secret).ok_or_else(|| malformed("it is no private key".to_owned()))?;
        Ok(Opened::Memory(SecretKey::Tezos(key)))
    }
}

impl OctezKey {
    /// The text of the configured key.
    fn pick(&self, text: &str) -> Result<Hidden, String> {
        if !text.trim_start().starts_with('[') {
            return Ok(text.trim().into());
        }
        let keys: Vec<NamedKey> = document::json(text).map_err(|error| error.to_string())?;
        let names = || keys.iter().map(|key| key.name.as_str()).collect::<Vec<_>>().join(", ");
        let found = match &self.alias {
            Some(alias) => keys.iter().find(|key| key.name == *alias),
            None if keys.len() == 1 => keys.first(),
            None => {
                let remedy = "give alias in [key.store] with kind = \"octez\"";
                return Err(format!("it has {} keys: {remedy}, one of {}", keys.len(), names()));
            }
        };
        let found = found.ok_or_else(|| format!("it has no key of this name, only {}", names()))?;
        Ok(found.value.clone())
    }
}

/// `None`: the password is wrong.
fn decrypt(bytes: &[u8], password: &str) -> Option<Zeroizing<Vec<u8>>> {
    let (salt, sealed) = bytes.split_at_checked(SALT_BYTES)?;
    let mut key = Zeroizing::new([0; 32]);
    pbkdf2::pbkdf2_hmac::<Sha512>(password.as_bytes(), salt, ROUNDS, &mut *key);
    // Each key has its own salt, so Octez uses no other nonce.
    let opened = XSalsa20Poly1305::new((&*key).into()).decrypt(&Nonce::default(), sealed);
    opened.ok().map(Zeroizing::new)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::credential::tests::secret_file;

    fn open(text: &str, alias: Option<&str>, password: Option<&str>) -> Result<String, String> {
        let directory = tempfile::tempdir().unwrap();
        let file = secret_file(directory.path(), "secret_keys", text);
        let password_file = password.map(|password| secret_file(directory.path(), "password", password));
        let key = OctezKey { file, alias: alias.map(str::to_owned), password_file };
        match key.open() {
            Ok(Opened::Memory(SecretKey::Tezos(key))) => Ok(key.public_key().address().to_string()),
            Ok(_) => panic!("another key"),
            Err(error) => Err(error.to_string()),
        }
    }

    /// Encrypted keys and their addresses of the tests of tzgo, <https://github.com/trilitech/tzgo>,
    /// `tezos/key_test.go`.
    #[test]
    fn keys_of_octez_client_are_read() {
        let keys = [
            (
                "edesk1uiM6BaysskGto8pRtzKQqFqsy1sea1QRjTzaQYuBxYNhuN6eqEU78TGRXZocsVRJYcN7AaU9JDykwUd8KW",
                "tz1MKPxkZLfdw31LL7zi55aZEoyH9DPL7eh7",
            ),
            (
                "spesk246GnDVaqGoYZvKbjrWM1g6xUXnyETXtwZgEYFnP8BQXcaS4rfQQco7C94D1yBmcL1v46Sqy8fXrhBSM7TW",
                "tz29QkiEM1xf3chaZj6DjL5udNLbUZ8d6QJ4",
            ),
            (
                "p2esk27ocLPLp1JkTWfxByXysGyB7MBDURYJAzAGJLR3XSEV9Nq8wFFdDVXVTwvCwR7Ne2dcUveamjXbvZf3on6T",
                "tz3Qa3kjWa6B3XgvZcVe24gTfjkc5WZRz59Q",
            ),
        ];
        for (key, address) in keys {
            let text = format!(r#"[ {{ "name": "baker", "value": "encrypted:{key}" }} ]"#);
            assert_eq!(open(&text, None, Some("foo")).as_deref(), Ok(address));
            assert!(open(&text, None, Some("bar")).unwrap_err().contains("wrong password"));
            assert!(open(&text, None, None).unwrap_err().contains("give password_file"));
        }
        let plain = "unencrypted:edsk4FTF78Qf1m2rykGpHqostAiq5gYW4YZEoGUSWBTJr2njsDHSnd";
        let address = "tz1LggX2HUdvJ1tF4Fvv8fjsrzLeW4Jr9t2Q";
        assert_eq!(open(&format!("{plain}\n"), None, None).as_deref(), Ok(address));
        let ledger = "ledger://some-words/ed25519/0h/0h";
        let both =
            format!(r#"[{{"name":"ledger","value":"{ledger}"}},{{"name":"baker","value":"{plain}"}}]"#);
        assert_eq!(open(&both, Some("baker"), None).as_deref(), Ok(address));
        assert!(open(&both, None, None).unwrap_err().contains("one of ledger, baker"));
        assert!(open(&both, Some("bakr"), None).unwrap_err().contains("only ledger, baker"));
        assert!(open(&both, Some("ledger"), None).unwrap_err().contains("behind ledger"));
        let damaged = plain.replace("4FTF", "4FTG");
        let error = open(&damaged, None, None).unwrap_err();
        assert!(error.contains("must begin with") && !error.contains("4FTG"), "{error}");
    }

    #[test]
    fn an_alias_names_exactly_one_key_also_if_the_file_has_no_other() {
        let value = "unencrypted:edsk4FTF78Qf1m2rykGpHqostAiq5gYW4YZEoGUSWBTJr2njsDHSnd";
        let text = format!("\n [{{\"name\":\"baker\",\"value\":\"{value}\"}}]");
        open(&text, Some("baker"), None).unwrap();
        for alias in ["bake", "baker2", "Baker"] {
            assert!(open(&text, Some(alias), None).unwrap_err().contains("only baker"), "{alias}");
        }
    }
}
