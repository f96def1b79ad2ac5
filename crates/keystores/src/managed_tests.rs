//! Keystores that a key manager adds and removes.

use super::*;
use crate::keystore::tests::{PASSWORD, PBKDF2, SCRYPT, quick};
use crate::{KeyFolder, LoadedKeys};
use interlock_disk::sim::{Fault, FaultKind};
use interlock_disk::{Operation, RealDisk, SimDisk};
use std::collections::{BTreeMap, BTreeSet};

fn public_key(keystore: &str) -> PublicKey {
    let json: serde_json::Value = serde_json::from_str(keystore).unwrap();
    PublicKey::new(&hex::decode(json["pubkey"].as_str().unwrap()).unwrap()).unwrap()
}

fn name(key: &PublicKey) -> String {
    format!("0x{}", hex::encode(key.as_bytes()))
}

fn load(folder: &Path) -> LoadedKeys {
    KeyFolder::Configurations(folder.to_owned()).load().unwrap()
}

/// Writes the three files as another program does, and returns whether the key is managed here. Then it removes them.
fn adopt(folder: &Path, key: &PublicKey, name: &str, configuration: &str) -> bool {
    std::fs::write(folder.join(format!("{name}.json")), PBKDF2).unwrap();
    std::fs::write(folder.join(format!("{name}.password")), PASSWORD).unwrap();
    std::fs::write(folder.join(format!("{name}.yaml")), configuration).unwrap();
    let loaded = load(folder);
    let keystore = loaded.keys[key].keystore.clone().unwrap();
    let is_adopted = is_managed(folder, key, &keystore) && !has_other_configuration(folder, key);
    remove_keystore(&RealDisk, folder, key).unwrap();
    std::fs::remove_file(folder.join(format!("{name}.json.deleted"))).unwrap();
    assert_eq!(std::fs::read_dir(folder).unwrap().count(), 0);
    is_adopted
}

/// Bug: keys that were imported with Web3Signer's API were read-only here, and could not be deleted.
#[test]
fn keys_that_web3signer_or_an_earlier_release_imported_are_managed() {
    let (folder, key) = (tempfile::tempdir().unwrap(), public_key(PBKDF2));
    let folder = folder.path();
    let name = name(&key);
    let place = folder.join(&name).display().to_string();
    let of_web3signer = format!(
        "---\ntype: \"file-keystore\"\nkeyType: \"BLS\"\nkeystoreFile: \"{place}.json\"\nkeystorePasswordFile: \"{place}.password\"\n"
    );
    assert!(adopt(folder, &key, &name, &of_web3signer));
    let bare = &name[2..];
    let earlier = format!(
        "type: file-keystore\nkeyType: BLS\nkeystoreFile: {bare}.json\nkeystorePasswordFile: {bare}.password\n"
    );
    assert!(adopt(folder, &key, bare, &earlier));
}

/// Web3Signer finds a key only by this name, and opens its files from another working directory.
#[test]
fn web3signer_manages_keys_that_are_imported_here() {
    let (folder, key) = (tempfile::tempdir().unwrap(), public_key(PBKDF2));
    // YAML reads this `#` as the start of a comment if the path is not in quotes.
    let folder = folder.path().join("my keys #1");
    std::fs::create_dir(&folder).unwrap();
    let password = serde_json::from_value(serde_json::json!(PASSWORD)).unwrap();
    add_keystore(&RealDisk, &folder, &key, PBKDF2, &password).unwrap();
    let text = std::fs::read_to_string(folder.join(name(&key) + ".yaml")).unwrap();
    let fields: BTreeMap<String, String> = serde_saphyr::from_str(&text).unwrap();
    let place = folder.join(name(&key)).display().to_string();
    let expected = [
        ("type", "file-keystore"),
        ("keyType", "BLS"),
        ("keystoreFile", &format!("{place}.json")),
        ("keystorePasswordFile", &format!("{place}.password")),
    ];
    assert_eq!(fields, BTreeMap::from(expected.map(|(name, value)| (name.to_owned(), value.to_owned()))));
    assert_eq!(load(&folder).keys[&key].keystore.as_deref(), Some(&*keystore_file(&folder, &key)));
}

#[test]
fn a_keystore_that_a_key_manager_adds_is_loaded_until_it_is_removed() {
    let (folder, disk) = (tempfile::tempdir().unwrap(), RealDisk);
    let keys = [PBKDF2, SCRYPT].map(public_key);
    for (key, (keystore, password)) in
        keys.iter().zip([(PBKDF2, PASSWORD), (SCRYPT, &format!("\n{PASSWORD}\n"))])
    {
        let password = serde_json::from_value(serde_json::json!(password)).unwrap();
        add_keystore(&disk, folder.path(), key, keystore, &password).unwrap();
    }
    let loaded = load(folder.path());
    assert!(loaded.failures.is_empty(), "{:?}", loaded.failures);
    assert!(loaded.keys.values().all(|key| key.keystore.is_some()));
    assert_eq!(loaded.keys.into_keys().collect::<BTreeSet<_>>(), BTreeSet::from(keys.clone()));
    for _ in 0..2 {
        remove_keystore(&disk, folder.path(), &keys[0]).unwrap();
        assert_eq!(load(folder.path()).keys.into_keys().collect::<Vec<_>>(), [keys[1].clone()]);
    }
    assert_eq!(std::fs::read_dir(folder.path()).unwrap().count(), 3 + 1, "one key, and one kept keystore");
}

/// The file can contain the only copy of another private key. So it must not be removed with the key above.
#[test]
fn a_file_to_which_an_operator_added_a_key_is_the_operators() {
    let (folder, key) = (tempfile::tempdir().unwrap(), public_key(PBKDF2));
    let password = serde_json::from_value(serde_json::json!(PASSWORD)).unwrap();
    add_keystore(&RealDisk, folder.path(), &key, PBKDF2, &password).unwrap();
    assert!(!has_other_configuration(folder.path(), &key));
    let file = folder.path().join(name(&key) + ".yaml");
    let written = std::fs::read_to_string(&file).unwrap();
    // Loading ignores documents with other types of keys.
    for own in ["type: file-raw", "type: file-raw\nkeyType: SECP256K1"] {
        std::fs::write(&file, format!("{written}---\n{own}\nprivateKey: \"0x01\"\n")).unwrap();
        assert!(has_other_configuration(folder.path(), &key), "{own}");
    }
}

/// It can contain the only copy of the key.
#[test]
fn a_file_that_an_operator_named_like_a_managed_key_is_the_operators() {
    let (folder, key) = (tempfile::tempdir().unwrap(), public_key(PBKDF2));
    let name = name(&key);
    for name in [&name, &name[2..]] {
        let file = folder.path().join(format!("{name}.yaml"));
        std::fs::write(&file, "type: file-raw\nprivateKey: \"0x01\"\n").unwrap();
        assert!(has_other_configuration(folder.path(), &key), "{name}");
        std::fs::remove_file(&file).unwrap();
    }
    assert!(!has_other_configuration(folder.path(), &key));
}

/// Another signer may use the key by then.
#[test]
fn a_keystore_that_was_removed_stays_so_after_a_power_cut() {
    let (folder, key) = (Path::new("/keys"), public_key(PBKDF2));
    for seed in 0..20 {
        let disk = SimDisk::new();
        disk.create_dir(folder).unwrap();
        disk.sync_dir(Path::new("/")).unwrap();
        let password = serde_json::from_value(serde_json::json!(PASSWORD)).unwrap();
        add_keystore(&disk, folder, &key, PBKDF2, &password).unwrap();
        remove_keystore(&disk, folder, &key).unwrap();
        disk.power_cut(seed);
        let found = disk.open(&folder.join(name(&key) + ".yaml"));
        assert!(found.is_err_and(|error| error.is_not_found()), "seed {seed}");
    }
}

#[test]
fn an_added_keystore_opens_with_the_spaces_of_its_password() {
    for password in ["secret ", " secret", "two  words", "\"secret\""] {
        let (folder, keystore) = (tempfile::tempdir().unwrap(), quick(1, password, 2));
        let key = public_key(&keystore);
        add_keystore(&RealDisk, folder.path(), &key, &keystore, &password.into()).unwrap();
        let loaded = load(folder.path());
        assert_eq!(loaded.keys.into_keys().collect::<Vec<_>>(), [key], "{password:?}: {:?}", loaded.failures);
    }
}

#[test]
fn only_files_that_a_key_manager_could_have_written_are_managed() {
    let (folder, key) = (tempfile::tempdir().unwrap(), public_key(PBKDF2));
    let (folder, ours) = (folder.path(), format!("{}.json", name(&key)));
    let relative = Path::new("keys");
    assert!(is_managed(relative, &key, &relative.join(&ours)));
    assert!(keystore_file(relative, &key).is_absolute());
    for other in
        [folder.join("mine.json"), folder.join("sub").join(&ours), keystore_file(folder, &public_key(SCRYPT))]
    {
        assert!(!is_managed(folder, &key, &other), "{}", other.display());
    }
    let file = folder.join(name(&key) + ".yaml");
    let managed = format!("type: file-keystore\nkeystoreFile: {ours}\nkeystorePasswordFile: p\n");
    for (text, is_other) in [
        (managed.clone(), false),
        (managed.replace(&ours, "mine.json"), true),
        (managed.replace(&ours, &format!("sub/{ours}")), true),
        (managed.replace("file-keystore", "file-raw"), true),
        (format!("{managed}privateKey: \"0x01\"\n"), true),
    ] {
        std::fs::write(&file, &text).unwrap();
        assert_eq!(has_other_configuration(folder, &key), is_other, "{text}");
    }
    std::fs::remove_file(&file).unwrap();
    std::os::unix::fs::symlink(&file, &file).unwrap();
    assert!(has_other_configuration(folder, &key), "it cannot be read");
}

const KEYS: &str = "/keys";

fn disk_with_folder() -> SimDisk {
    let disk = SimDisk::new();
    disk.create_dir(Path::new(KEYS)).unwrap();
    disk.sync_dir(Path::new("/")).unwrap();
    disk
}

fn add(disk: &SimDisk) -> Result<(), DiskError> {
    add_keystore(disk, Path::new(KEYS), &public_key(PBKDF2), PBKDF2, &PASSWORD.into())
}

fn remove(disk: &SimDisk) -> Result<(), DiskError> {
    remove_keystore(disk, Path::new(KEYS), &public_key(PBKDF2))
}

/// Whether the configuration, the whole keystore and the whole password exist.
fn present(disk: &SimDisk) -> [bool; 3] {
    let files = Files::new(Path::new(KEYS), &public_key(PBKDF2));
    let has = |file: &Path, text: &str| disk.contents(file).is_some_and(|found| found == text.as_bytes());
    [
        disk.contents(&files.configuration).is_some(),
        has(&files.keystore, PBKDF2),
        has(&files.password, PASSWORD),
    ]
}

#[test]
fn after_a_power_cut_no_configuration_names_a_missing_file_and_each_success_counts() {
    for (cut, seed) in (0..30).flat_map(|cut| (0..4).map(move |seed| (cut, seed))) {
        for adds in [true, false] {
            let disk = disk_with_folder();
            if !adds {
                add(&disk).unwrap();
            }
            disk.cut_after(cut);
            let is_done = if adds { add(&disk) } else { remove(&disk) }.is_ok();
            disk.power_cut(seed);
            let (found, case) = (present(&disk), format!("adds: {adds}, cut {cut}, seed {seed}"));
            assert!(!found[0] || found == [true; 3], "{case}: {found:?}");
            assert!(!is_done || found == [adds; 3], "{case}: {found:?}");
            assert!(is_done || cut < 29, "{case}");

            let kept = Path::new(KEYS).join(name(&public_key(PBKDF2)) + ".json.deleted");
            let is_kept = disk.contents(&kept).is_some_and(|text| text == PBKDF2.as_bytes());
            assert!(adds || found[1] || is_kept, "{case}: the last copy of the key is lost");
        }
    }
}

#[test]
fn each_failure_of_the_disk_is_reported_and_a_second_removal_is_durable() {
    let once =
        |operation, after| Fault { after, once: true, ..Fault::from_now(operation, "", FaultKind::Io) };
    for after in 0..3 {
        let disk = disk_with_folder();
        disk.inject(once(Operation::Rename, after));
        add(&disk).unwrap_err();
        assert!(!present(&disk)[0], "file {after}");
        for operation in [Operation::Remove, Operation::SyncDir] {
            let disk = disk_with_folder();
            add(&disk).unwrap();
            disk.inject(once(operation, after));
            remove(&disk).unwrap_err();
            remove(&disk).unwrap();
            assert_eq!(present(&disk.durable_copy(Path::new(KEYS))), [false; 3], "{operation} {after}");
        }
    }
}

fn keystore_file(folder: &Path, key: &PublicKey) -> PathBuf {
    Files::new(folder, key).keystore
}
