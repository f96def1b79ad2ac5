//! Reads the public keys of a folder. If possible, it does not decrypt private keys.

use super::folder::{Content, KeyFailure, KeyFolder, LoadedKeys, PasswordFile, Passwords, read_keystore};
use super::keystore::named_key;
use super::web3signer::Entry;
use interlock_core::PublicKey;
use interlock_messages::ethereum::parse_identifier;
use std::collections::BTreeSet;
use std::io;
use std::path::Path;

#[derive(Default)]
pub struct NamedKeys {
    pub keys: BTreeSet<PublicKey>,
    /// The files that gave no key.
    pub failures: Vec<KeyFailure>,
    /// Other files, and disabled validators. Nothing is wrong with them.
    pub left_out: Vec<KeyFailure>,
    /// Validators that their client has disabled.
    pub disabled: BTreeSet<PublicKey>,
}

/// The keystores that an operator wants to add to the guard cluster.
#[derive(Debug, Default)]
pub struct KeystoreFolder {
    pub keys: BTreeSet<PublicKey>,
    /// Keystores without a usable public key, and those that a running client uses. Each text names its file.
    pub unusable: Vec<String>,
    /// Other files, and disabled validators. Each text names its file.
    pub left_out: Vec<String>,
}

impl KeystoreFolder {
    /// Reads a folder by the rules of a signer, without passwords: a folder of keystores, a data folder of Lighthouse
    /// or Nimbus, or its subfolder `validators`.
    pub fn read(folder: &Path) -> io::Result<Self> {
        let of_client = folder.join("validators");
        let validators = if of_client.is_dir() { &of_client } else { folder };
        let mut read = Self::default();
        let mut disabled = BTreeSet::new();
        // `folder` may also contain the password files. They are not read here.
        let passwords = Passwords::Folder(folder.to_owned());
        for found in [Content::of_folder(folder, &passwords)?, Content::of_client(validators, folder)?] {
            for (origin, _) in found.entries {
                let file = origin.list;
                match stated_key(&file) {
                    Ok(Some(key)) => drop(read.keys.insert(key)),
                    Ok(None) => read.unusable.push(format!(
                        "{}: the keystore does not contain its public key: use --public-keys",
                        file.display()
                    )),
                    Err(failure) => read.unusable.push(failure.to_string()),
                }
            }
            read.left_out.extend(found.left_out.iter().map(ToString::to_string));
            disabled.extend(found.disabled);
        }
        read.keys.retain(|key| !disabled.contains(key));
        Ok(read)
    }
}

impl KeyFolder {
    /// Returns the public keys. If a keystore names the wrong public key, this is only found when the key is loaded to
    /// sign. Blocks: a keystore that names no key is decrypted.
    /// Fails if the folder or a list of secrets cannot be read, or if Vault or a cloud is unreachable.
    pub fn public_keys(&self) -> io::Result<NamedKeys> {
        let mut keys = BTreeSet::new();
        let mut content = self.content()?;
        content.entries.retain_mut(|(_, entry)| {
            let Ok(Entry::Keystore { file, password }) = entry else { return true };
            match check_keystore(file, password) {
                Ok(Some(key)) => {
                    keys.insert(key);
                    return false;
                }
                Ok(None) => {}
                Err(failure) => *entry = Err(failure),
            }
            true
        });
        let LoadedKeys { keys: opened, failures, left_out, disabled, outage, .. } =
            content.load(&BTreeSet::new());
        keys.extend(opened.into_keys());
        keys.retain(|key| !disabled.contains(key));
        outage.map_or(Ok(NamedKeys { keys, failures, left_out, disabled }), |why| Err(io::Error::other(why)))
    }
}

/// Returns the public key that a keystore names, and checks that its password is readable. A start needs the password.
/// So report a missing one now, while the operator can still start the old signer again.
fn check_keystore(file: &Path, password: &PasswordFile) -> Result<Option<PublicKey>, KeyFailure> {
    let key = stated_key(file)?;
    password.read()?;
    Ok(key)
}

/// The public key that a keystore, its file name or its folder names.
fn stated_key(file: &Path) -> Result<Option<PublicKey>, KeyFailure> {
    let key = named_key(&read_keystore(file)?).map_err(|error| KeyFailure::new(file, error))?;
    // Some clients use the key as the name of the file or of its folder.
    let key_in = |name: &std::ffi::OsStr| parse_identifier(name.to_str()?).ok();
    let by_name = || file.file_stem().and_then(key_in);
    let by_folder = || file.parent().and_then(Path::file_name).and_then(key_in);
    Ok(key.or_else(by_name).or_else(by_folder))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Passwords;
    use crate::keystore::tests::{PASSWORD, PBKDF2, SCRYPT};

    fn public_key(keystore: &str) -> PublicKey {
        named_key(keystore).unwrap().unwrap()
    }

    fn without_key(keystore: &str) -> String {
        keystore.replace("\"pubkey\"", "\"other\"")
    }

    /// Bug: 1,000 keystores were decrypted twice while their validators were off.
    #[test]
    fn no_keystore_is_decrypted_that_names_its_key() {
        let folder = tempfile::tempdir().unwrap();
        let write = |name: &str, text: &str| {
            let path = folder.path().join(name);
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(path, text).unwrap();
        };
        let [one, two] = [PBKDF2, SCRYPT].map(public_key);
        // This password decrypts nothing.
        write("password", "another one");
        write("keys/named.json", PBKDF2);
        write(&format!("keys/0x{}.json", hex::encode(two.as_bytes())), &without_key(SCRYPT));
        write("keys/unnamed.json", &without_key(SCRYPT));
        write("keys/other.json", "{}");
        let keys = folder.path().join("keys");
        let passwords = Passwords::File(folder.path().join("password"));
        let named = KeyFolder::Keystores { folder: keys.clone(), passwords }.public_keys().unwrap();
        assert_eq!(named.keys, BTreeSet::from([one, two.clone()]));
        let [unnamed] = &named.failures[..] else { panic!("{:?}", named.failures) };
        assert!(unnamed.to_string().ends_with("unnamed.json: wrong password"), "{unnamed}");
        assert!(named.left_out[0].to_string().contains("other.json: it is no keystore"));

        let passwords = Passwords::File(folder.path().join("absent"));
        let named = KeyFolder::Keystores { folder: keys, passwords }.public_keys().unwrap();
        assert_eq!((named.keys.len(), named.failures.len()), (0, 3), "a start would load no key");

        let name = hex::encode(two.as_bytes());
        write(&format!("client/validators/0x{name}/keystore.json"), &without_key(SCRYPT));
        write(&format!("client/secrets/0x{name}"), "another one");
        let client = KeyFolder::ValidatorClient(folder.path().join("client"));
        assert_eq!(client.public_keys().unwrap().keys, BTreeSet::from([two]));
    }

    #[test]
    fn a_keystore_without_any_name_is_decrypted() {
        let folder = tempfile::tempdir().unwrap();
        std::fs::write(folder.path().join("1.json"), without_key(PBKDF2)).unwrap();
        let password = folder.path().join("password");
        std::fs::write(&password, PASSWORD).unwrap();
        let keys =
            KeyFolder::Keystores { folder: folder.path().to_owned(), passwords: Passwords::File(password) };
        assert_eq!(keys.public_keys().unwrap().keys, BTreeSet::from([public_key(PBKDF2)]));
    }
}
