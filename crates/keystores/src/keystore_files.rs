//! Finds the keystores in a folder. The signer and `interlock key add-all` both use these rules.
//!
//! A folder on a real machine also has other files, and validators that its client must not sign for. They are left
//! out, and the reason is reported. Only a keystore that should sign but is unusable counts as a failure.

use super::client_list::{self, Definition};
use super::folder::{Content, KeyFailure, Origin, PasswordFile, Passwords, name, read_text, sorted};
use super::parallel::on_all_processors;
use super::web3signer::Entry;
use interlock_document as document;
use interlock_messages::ethereum::parse_identifier;
use serde::de::IgnoredAny;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};

/// Far more than a keystore has.
const KEYSTORE_BYTES_MAX: u64 = 1024 * 1024;
/// Names of keystores in the folders of Lighthouse and Nimbus.
const CLIENT_NAMES: [&str; 2] = ["voting-keystore.json", "keystore.json"];
/// Beginning of the names that the launchpad's tool gives to keystores.
const LAUNCHPAD_NAME: &str = "keystore-";
/// Nimbus puts this file beside the keystore of a disabled validator.
const DISABLED_BY_NIMBUS: &str = ".disable";

impl Content {
    fn add_keystore(&mut self, file: PathBuf, password: PasswordFile) {
        self.entries.push((Origin::of(&file), Ok(Entry::Keystore { file, password })));
    }

    fn leave_out(&mut self, file: &Path, why: &str) {
        self.left_out.push(KeyFailure::new(file, why));
    }

    /// Finds `*.json` in this folder, but not in its subfolders.
    pub(super) fn of_folder(folder: &Path, passwords: &Passwords) -> io::Result<Self> {
        let files = files(folder, &["json"])?;
        let others = on_all_processors(&files, |file| why_no_keystore(file));
        let mut found = Self::default();
        for (file, other) in files.into_iter().zip(others) {
            let password = PasswordFile::Whole(passwords.of(&file));
            match other {
                Some(why) => found.leave_out(&file, &why),
                None => found.add_keystore(file, password),
            }
        }
        Ok(found)
    }

    /// Finds the keystores of Lighthouse or Nimbus: one in each subfolder that has the name of a key. If Lighthouse has
    /// a list of its validators, the list decides.
    pub(super) fn of_client(validators: &Path, secrets: &Path) -> io::Result<Self> {
        let mut found = Self::default();
        let mut listed_files = BTreeSet::new();
        for (key, listed) in client_list::read(validators)? {
            let key_name = format!("0x{}", hex::encode(key.as_bytes()));
            let file = listed.voting_keystore_path.as_deref().map(|keystore| locate(validators, keystore));
            listed_files.extend(file.clone());
            if !listed.enabled {
                let why = "the validator is disabled in validator_definitions.yml";
                found.leave_out(&validators.join(key_name), why);
                found.disabled.insert(key);
            } else if let Some(file) = file {
                found.add_keystore(file, password(listed, secrets, &key_name));
            }
        }
        for folder in sorted(validators)? {
            if !name(&folder).starts_with("0x") || !folder.is_dir() {
                continue;
            }
            let is_disabled = parse_identifier(name(&folder)).is_ok_and(|key| found.disabled.contains(&key));
            if is_disabled {
                continue;
            }
            if folder.join(DISABLED_BY_NIMBUS).try_exists()? {
                found.leave_out(&folder, "the validator is disabled: it has a file .disable");
                found.disabled.extend(parse_identifier(name(&folder)).ok());
                continue;
            }
            match keystore_in(&folder)? {
                Some(file) if listed_files.contains(&file) => {}
                Some(file) => found.add_keystore(file, PasswordFile::Whole(secrets.join(name(&folder)))),
                None => found.leave_out(&folder, "it has no keystore"),
            }
        }
        Ok(found)
    }
}

/// Where a listed keystore is now. Prefers the file inside `validators`: the list has absolute paths, so a copied
/// folder would name the files of the original.
fn locate(validators: &Path, listed: &Path) -> PathBuf {
    let folder = listed.parent().map(name).unwrap_or_default();
    let here = validators.join(folder).join(name(listed));
    if here.exists() { here } else { validators.join(listed) }
}

fn password(listed: Definition, secrets: &Path, key_name: &str) -> PasswordFile {
    match (listed.voting_keystore_password, listed.voting_keystore_password_path) {
        (Some(password), _) => PasswordFile::Given(password),
        (None, None) => PasswordFile::Whole(secrets.join(key_name)),
        (None, Some(file)) => {
            let here = secrets.join(name(&file));
            PasswordFile::Whole(if here.exists() { here } else { file })
        }
    }
}

fn keystore_in(folder: &Path) -> io::Result<Option<PathBuf>> {
    match CLIENT_NAMES.map(|name| folder.join(name)).into_iter().find(|file| file.exists()) {
        Some(file) => Ok(Some(file)),
        None => Ok(files(folder, &["json"])?.into_iter().find(|file| name(file).starts_with(LAUNCHPAD_NAME))),
    }
}

/// Why a JSON file is not meant to be a keystore. `None`: it is one, or it is damaged.
fn why_no_keystore(file: &Path) -> Option<String> {
    let metadata = file.metadata().ok()?;
    if metadata.is_dir() {
        return Some("it is a directory".to_owned());
    }
    if metadata.len() > KEYSTORE_BYTES_MAX {
        return Some(format!("it is no keystore: it has more than {KEYSTORE_BYTES_MAX} bytes"));
    }
    let text = read_text(file).ok()?;
    let is_other = match serde_json::from_str::<BTreeMap<String, IgnoredAny>>(&text) {
        Ok(fields) => !fields.contains_key("crypto"),
        // A list, such as the deposit data of the launchpad's tool. Damaged JSON is another kind of error.
        Err(error) => error.is_data(),
    };
    let found = || document::what_is(&text).map(|found| format!("; it looks like {found}"));
    is_other.then(|| format!("it is no keystore{}", found().unwrap_or_default()))
}

/// Lists the files with one of these extensions, except hidden files.
pub(super) fn files(folder: &Path, endings: &[&str]) -> io::Result<Vec<PathBuf>> {
    let mut files = sorted(folder)?;
    files.retain(|file| {
        let ending = file.extension().and_then(|ending| ending.to_str()).map(str::to_ascii_lowercase);
        ending.is_some_and(|ending| endings.contains(&ending.as_str())) && !name(file).starts_with('.')
    });
    Ok(files)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::keystore::named_key;
    use crate::keystore::tests::PBKDF2;
    use crate::{KeyFolder, KeystoreFolder, Passwords};
    use std::fs::{create_dir, create_dir_all, write};
    use std::os::unix::fs::symlink;

    /// Otherwise, a validator would be missing after a load without a failure.
    #[test]
    fn each_kind_of_damaged_keystore_is_a_failure_and_not_another_file() {
        let damaged = [
            Vec::new(),
            vec![0; 512],
            PBKDF2.as_bytes()[..100].to_vec(),
            PBKDF2.replacen(',', ";", 1).into_bytes(),
            format!("{PBKDF2}}}").into_bytes(),
            PBKDF2.replace("\"version\"", "\"other\"").into_bytes(),
            br#"{"crypto": null}"#.to_vec(),
            b"{\"\xc3\x28\": 1}".to_vec(),
        ];
        let folder = tempfile::tempdir().unwrap();
        let path = |name: &str| folder.path().join(name);
        for (at, bytes) in damaged.iter().enumerate() {
            write(path(&format!("{at}.json")), bytes).unwrap();
        }
        symlink(path("not-mounted"), path("link.json")).unwrap();
        create_dir(path("directory.json")).unwrap();
        write(path("password"), "pw").unwrap();
        let passwords = Passwords::File(path("password"));
        let source = KeyFolder::Keystores { folder: folder.path().to_owned(), passwords };
        let expected = (damaged.len() + 1, 1);
        let loaded = source.load().unwrap();
        assert_eq!((loaded.failures.len(), loaded.left_out.len()), expected, "{:?}", loaded.left_out);
        let named = source.public_keys().unwrap();
        assert_eq!((named.failures.len(), named.left_out.len()), expected);
        let added = KeystoreFolder::read(folder.path()).unwrap();
        assert_eq!((added.unusable.len(), added.left_out.len()), expected);
    }

    #[test]
    fn no_key_signs_while_it_is_unknown_whether_nimbus_disabled_it() {
        let (folder, key) = (tempfile::tempdir().unwrap(), named_key(PBKDF2).unwrap().unwrap());
        let validator = folder.path().join(format!("validators/0x{}", hex::encode(key.as_bytes())));
        create_dir_all(&validator).unwrap();
        write(validator.join("keystore.json"), PBKDF2).unwrap();
        let (source, mark) =
            (KeyFolder::ValidatorClient(folder.path().to_owned()), validator.join(".disable"));
        write(&mark, "").unwrap();
        let named = source.public_keys().unwrap();
        assert_eq!(
            (named.disabled, named.left_out.len(), named.failures.len()),
            (BTreeSet::from([key]), 1, 0)
        );
        std::fs::remove_file(&mark).unwrap();
        symlink(&mark, &mark).unwrap();
        assert!(source.load().is_err());
    }

    #[test]
    fn an_enabled_validator_whose_keystore_is_missing_is_a_failure() {
        let (folder, key) = (tempfile::tempdir().unwrap(), named_key(PBKDF2).unwrap().unwrap());
        create_dir(folder.path().join("validators")).unwrap();
        let list = format!(
            "- enabled: true\n  voting_public_key: \"0x{}\"\n  voting_keystore_path: gone/k.json\n",
            hex::encode(key.as_bytes())
        );
        write(folder.path().join("validators/validator_definitions.yml"), list).unwrap();
        let loaded = KeyFolder::ValidatorClient(folder.path().to_owned()).load().unwrap();
        let [missing] = &loaded.failures[..] else { panic!("{:?}", loaded.failures) };
        assert_eq!(missing.file, folder.path().join("validators/gone/k.json"));
    }
}
