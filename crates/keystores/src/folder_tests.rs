//! Folders of keys in all layouts, with good and bad files.

use super::*;
use crate::KeystoreFolder;
use crate::keystore::tests::{PASSWORD, PBKDF2, SCRYPT, quick};
use tempfile::TempDir;

fn folder(files: &[(&str, &str)]) -> TempDir {
    let folder = tempfile::tempdir().unwrap();
    for (name, text) in files {
        let path = folder.path().join(name);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(path, text).unwrap();
    }
    folder
}

fn public_key(keystore: &str) -> PublicKey {
    let json: serde_json::Value = serde_json::from_str(keystore).unwrap();
    PublicKey::new(&hex::decode(json["pubkey"].as_str().unwrap()).unwrap()).unwrap()
}

/// Loads a folder, and checks that it has the two keys, each with a keystore.
fn load_both(source: &KeyFolder) -> LoadedKeys {
    let loaded = source.load().unwrap();
    let expected = BTreeMap::from([PBKDF2, SCRYPT].map(|text| (public_key(text), true)));
    let found = loaded.keys.iter().map(|(name, key)| (name.clone(), key.keystore.is_some()));
    assert_eq!(found.collect::<BTreeMap<_, _>>(), expected, "{:?}", loaded.failures);
    loaded
}

fn reasons(loaded: &LoadedKeys) -> Vec<String> {
    let reason = |failure: &KeyFailure| format!("{}: {}", name(&failure.file), failure.reason);
    loaded.failures.iter().map(reason).collect()
}

#[test]
fn keystores_with_their_passwords_in_a_folder_or_in_one_file() {
    let files = [
        ("keys/keystore-m_12381_3600_0_0_0-1700000000.json", PBKDF2),
        ("keys/keystore-m_12381_3600_1_0_0-1700000000.json", SCRYPT),
        ("keys/keystore-m_12381_3600_1_0_0-1700000001.json", SCRYPT),
        ("keys/deposit_data-1700000000.json", "[]"),
        ("keys/.hidden.json", "-"),
        ("keys/notes.txt", "-"),
        ("passwords/keystore-m_12381_3600_0_0_0-1700000000.txt", PASSWORD),
        ("passwords/keystore-m_12381_3600_1_0_0-1700000000.txt", &format!("{PASSWORD}\n")),
        ("password", &format!("{PASSWORD}\r\n")),
    ];
    let folder = folder(&files);
    let keys = |passwords| KeyFolder::Keystores { folder: folder.path().join("keys"), passwords };
    let loaded = load_both(&keys(Passwords::File(folder.path().join("password"))));
    assert_eq!(reasons(&loaded), [""; 0]);

    let loaded = load_both(&keys(Passwords::Folder(folder.path().join("passwords"))));
    let [failure] = &reasons(&loaded)[..] else { panic!("{:?}", loaded.failures) };
    assert!(
        failure.starts_with("keystore-m_12381_3600_1_0_0-1700000001.txt: it cannot be read"),
        "{failure}"
    );
}

#[test]
fn data_folders_of_lighthouse_and_nimbus() {
    let folder = folder(&[
        ("validators/0x01/voting-keystore.json", PBKDF2),
        ("validators/0x02/keystore.json", SCRYPT),
        ("validators/0x03/other", ""),
        ("validators/slashing_protection.sqlite", "-"),
        ("secrets/0x01", PASSWORD),
        ("secrets/0x02", PASSWORD),
    ]);
    let loaded = load_both(&KeyFolder::ValidatorClient(folder.path().to_owned()));
    assert_eq!(reasons(&loaded), [""; 0]);
    assert_eq!(left_out(&loaded), ["0x03: it has no keystore"]);
}

fn left_out(loaded: &LoadedKeys) -> Vec<String> {
    let reason = |file: &KeyFailure| format!("{}: {}", name(&file.file), file.reason);
    loaded.left_out.iter().map(reason).collect()
}

/// An entry in the list of Lighthouse. The folder was copied, so its paths are of another machine.
fn listed(keystore: &str, is_enabled: bool, file: &str, password: &str) -> String {
    let key = hex::encode(public_key(keystore).as_bytes());
    format!(
        "- enabled: {is_enabled}\n  voting_public_key: \"0x{key}\"\n  description: \"\"\n  type: local_keystore\n  \
         voting_keystore_path: /gone/validators/0x{key}/{file}\n  {password}\n"
    )
}

/// Bug: keys of the launchpad had "no keystore" beside their keystores.
#[test]
fn the_list_of_lighthouse_names_files_and_passwords() {
    let [one, two] = [PBKDF2, SCRYPT].map(|text| format!("0x{}", hex::encode(public_key(text).as_bytes())));
    let of_launchpad = "keystore-m_12381_3600_0_0_0-1700000000.json";
    let list = format!(
        "---\n{}{}",
        listed(PBKDF2, true, of_launchpad, &format!("voting_keystore_password: \"{PASSWORD}\"")),
        listed(SCRYPT, true, "voting-keystore.json", "voting_keystore_password_path: /gone/secrets/of-two"),
    );
    let folder = folder(&[
        ("validators/validator_definitions.yml", &list),
        (&format!("validators/{one}/{of_launchpad}"), PBKDF2),
        (&format!("validators/{two}/voting-keystore.json"), SCRYPT),
        ("secrets/of-two", PASSWORD),
    ]);
    let loaded = load_both(&KeyFolder::ValidatorClient(folder.path().to_owned()));
    assert_eq!((reasons(&loaded), left_out(&loaded)), (Vec::new(), Vec::new()));
}

/// Bug: a validator that had moved to another machine was disabled in Lighthouse, but signed here.
#[test]
fn a_validator_that_its_client_disabled_does_not_sign() {
    let [one, two] = [PBKDF2, SCRYPT].map(|text| format!("0x{}", hex::encode(public_key(text).as_bytes())));
    let list = listed(SCRYPT, false, "voting-keystore.json", "");
    let files = |of_two: &str, list: &str| {
        folder(&[
            ("validators/validator_definitions.yml", list),
            (&format!("validators/{one}/voting-keystore.json"), PBKDF2),
            (&format!("validators/{of_two}/voting-keystore.json"), SCRYPT),
            (&format!("secrets/{one}"), PASSWORD),
            ("secrets/0xother", PASSWORD),
        ])
    };
    for of_two in [two.as_str(), "0xother"] {
        let folder = files(of_two, &list);
        let source = KeyFolder::ValidatorClient(folder.path().to_owned());
        let loaded = source.load().unwrap();
        assert_eq!(loaded.keys.keys().collect::<Vec<_>>(), [&public_key(PBKDF2)]);
        assert_eq!(loaded.disabled, BTreeSet::from([public_key(SCRYPT)]));
        assert_eq!((reasons(&loaded).len(), left_out(&loaded).len()), (0, 1), "{:?}", loaded.left_out);
        assert_eq!(source.public_keys().unwrap().keys, BTreeSet::from([public_key(PBKDF2)]));
        let added = KeystoreFolder::read(&folder.path().join("validators")).unwrap();
        assert_eq!(added.keys, BTreeSet::from([public_key(PBKDF2)]), "{added:?}");
    }
    // A list that cannot be read may disable any of them.
    let folder = files(&two, "- enabled: sEcReT");
    let unknown = KeyFolder::ValidatorClient(folder.path().to_owned()).load().err().unwrap();
    assert!(unknown.to_string().contains("unknown which validators are disabled"), "{unknown}");
    assert!(!format!("{unknown:?}").contains("sEcReT"), "{unknown:?}");
    // Nimbus has no list.
    std::fs::write(folder.path().join("validators/validator_definitions.yml"), "").unwrap();
    std::fs::write(folder.path().join(format!("validators/{one}/.disable")), "").unwrap();
    std::fs::write(folder.path().join(format!("secrets/{two}")), PASSWORD).unwrap();
    let loaded = KeyFolder::ValidatorClient(folder.path().to_owned()).load().unwrap();
    assert_eq!(loaded.keys.keys().collect::<Vec<_>>(), [&public_key(SCRYPT)]);
}

/// Bug: a slashing protection file beside the keystores made a healthy signer unhealthy.
#[test]
fn other_files_beside_keystores_are_left_out() {
    let folder = folder(&[
        ("keys/1.json", PBKDF2),
        ("keys/2.json", SCRYPT),
        ("keys/slashing_protection.json", r#"{"metadata": {}, "data": []}"#),
        ("keys/large.json", &" ".repeat(2 << 20)),
        ("keys/deposits.json", r#"[{"pubkey": "00"}]"#),
        ("keys/lost+found/x", ""),
        ("keys/cut.json", &PBKDF2[..100]),
        ("password", PASSWORD),
    ]);
    let passwords = Passwords::File(folder.path().join("password"));
    let loaded = load_both(&KeyFolder::Keystores { folder: folder.path().join("keys"), passwords });
    let [cut] = &reasons(&loaded)[..] else { panic!("{:?}", loaded.failures) };
    assert!(cut.starts_with("cut.json") && cut.contains("incomplete"), "{cut}");
    let [deposits, large, history] = &left_out(&loaded)[..] else { panic!("{:?}", loaded.left_out) };
    assert!(deposits.starts_with("deposits.json: it is no keystore"), "{deposits}");
    assert!(large.starts_with("large.json: it is no keystore"), "{large}");
    assert!(
        history.ends_with("it looks like the slashing protection history of an Ethereum client"),
        "{history}"
    );
}

/// Bug: a keystore that a running client had locked signed here too.
#[test]
fn a_keystore_that_a_running_client_uses_does_not_sign() {
    let folder = folder(&[("1.json", PBKDF2), ("2.json", SCRYPT), ("password", PASSWORD)]);
    std::fs::write(folder.path().join("2.json.lock"), u64::from(std::process::id()).to_ne_bytes()).unwrap();
    let passwords = Passwords::File(folder.path().join("password"));
    let source = KeyFolder::Keystores { folder: folder.path().to_owned(), passwords };
    let loaded = source.load().unwrap();
    assert_eq!(loaded.keys.keys().collect::<Vec<_>>(), [&public_key(PBKDF2)]);
    let [locked] = &reasons(&loaded)[..] else { panic!("{:?}", loaded.failures) };
    assert!(locked.contains("2.json: a running validator client"), "{locked}");
    assert_eq!(source.public_keys().unwrap().failures, loaded.failures);
    assert!(KeystoreFolder::read(folder.path()).unwrap().unusable[0].contains("2.json.lock"));
}

#[test]
fn configuration_files_of_web3signer() {
    let secret = "0x25295f0d1d592a90b333e26e85149708208e9f8e8bc18f6c77bd62f8ad7a6866";
    let keystore = |name: &str| {
        format!(
            "type: \"file-keystore\"\nkeyType: BLS\nkeystoreFile: {name}\nkeystorePasswordFile: password\n"
        )
    };
    let folder = folder(&[
        ("1.yaml", &format!("---\n{}---\n{}", keystore("one.json"), keystore("two.json"))),
        (
            "2.yml",
            &format!(
                "type: file-raw\nprivateKey: {secret}\n---\ntype: file-raw\nprivateKey: \"{}\"\n",
                &secret[2..]
            ),
        ),
        (
            "3.yaml",
            "type: hashicorp\nserverHost: 127.0.0.1\nkeyPath: key\ntoken: sEcReT\ntlsKnownServersPath: known\n",
        ),
        ("4.yaml", "type: aws-secret\nregion: r\nsecretAccessKey: sEcReT\n---\ntype: sEcReT\n"),
        ("5.yaml", "type: file-raw\nprivateKey: sEcReT\n"),
        ("6.yaml", "type: file-raw\nprivateKey: [sEcReT]\n"),
        ("7.yaml", &keystore("one.json").replace(": password", ": blank")),
        ("8.yaml", "type: file-raw\nkeyType: SECP256K1\nprivateKey: sEcReT\n"),
        (".9.yaml", "-"),
        ("one.json", PBKDF2),
        ("two.json", SCRYPT),
        ("password", &format!("{PASSWORD}\nsecond line\n")),
        ("blank", " \n"),
    ]);
    let loaded = KeyFolder::Configurations(folder.path().to_owned()).load().unwrap();
    let raw = hex::decode(
        "a99a76ed7796f7be22d5b7e85deeb7c5677e88e511e0b337618f8c4eb61349b4bf2d153f649f7b53359fe8b94a38e44c",
    );
    let raw = PublicKey::new(&raw.unwrap()).unwrap();
    let keys = loaded.keys.iter().map(|(name, key)| (name.clone(), key.keystore.clone()));
    let path = |name| Some(folder.path().join(name));
    let expected =
        [(public_key(PBKDF2), path("one.json")), (public_key(SCRYPT), path("two.json")), (raw, None)];
    assert_eq!(keys.collect::<BTreeMap<_, _>>(), BTreeMap::from(expected), "{:?}", loaded.failures);

    let expected = [
        "4.yaml: accessKeyId is missing",
        "4.yaml: keys of this type are not supported: use file-raw, file-keystore, hashicorp, aws-secret or azure-secret",
        "5.yaml: privateKey is not a validator key in hex digits",
        "6.yaml: it is not a key configuration: a value is missing or has the wrong type: see line 2",
        "blank: its first line is blank; it must be the password",
        "key: tlsKnownServersPath is not supported: add the CA of Vault to the trusted CAs of this machine",
    ];
    assert_eq!(reasons(&loaded), expected);
    assert!(!format!("{:?}", loaded.failures).contains("sEcReT"));
}

#[test]
fn loaded_keys_can_be_skipped_and_a_missing_folder_is_an_error() {
    let folder = folder(&[("1.json", PBKDF2), ("2.json", "-"), ("3.json", SCRYPT), ("password", PASSWORD)]);
    let passwords = Passwords::File(folder.path().join("password"));
    let keys = |folder: PathBuf| KeyFolder::Keystores { folder, passwords: passwords.clone() };
    let loaded = keys(folder.path().to_owned()).load().unwrap();
    assert_eq!((loaded.keys.len(), reasons(&loaded).len()), (2, 1));
    let skipped = loaded.keys[&public_key(SCRYPT)].origins.iter().cloned().collect();
    let others = keys(folder.path().to_owned()).load_except(&skipped).unwrap();
    assert_eq!(others.keys.into_keys().collect::<Vec<_>>(), [public_key(PBKDF2)]);
    assert!(keys(folder.path().join("absent")).load().is_err());
}

fn hex_name(keystore: &str) -> String {
    format!("0x{}", hex::encode(public_key(keystore).as_bytes()))
}

/// The keys of a client's data folder. A start, an enrollment and `key add-all` must find the same ones.
fn keys_of_client(folder: &Path) -> BTreeSet<PublicKey> {
    let source = KeyFolder::ValidatorClient(folder.to_owned());
    let loaded = source.load().unwrap();
    assert_eq!(reasons(&loaded), [""; 0]);
    let keys = loaded.keys.into_keys().collect();
    assert_eq!(source.public_keys().unwrap().keys, keys);
    assert_eq!(KeystoreFolder::read(folder).unwrap().keys, keys);
    keys
}

#[test]
fn no_copy_of_a_disabled_validator_signs() {
    let stores = [1, 2, 3, 4, 5].map(|seed| quick(seed, "pw", 2));
    let names = stores.each_ref().map(|text| hex_name(text));
    // The first and the last stay enabled. Nimbus disabled the fourth, although the list has it.
    let list = [
        listed(&stores[0], true, "keystore.json", ""),
        listed(&stores[1], false, "keystore.json", ""),
        format!("- enabled: false\n  voting_public_key: \"{}\"\n  type: web3signer\n", names[2]),
        listed(&stores[3], true, "keystore.json", ""),
    ];
    let mut files = vec![
        ("validators/validator_definitions.yml".to_owned(), list.concat()),
        (format!("validators/{}/.disable", names[3]), String::new()),
    ];
    for (at, (name, text)) in names.iter().zip(&stores).enumerate() {
        for name in [name.clone(), format!("0x0{at}")] {
            files.push((format!("validators/{name}/keystore.json"), text.clone()));
            files.push((format!("secrets/{name}"), "pw".to_owned()));
        }
        files.push((format!("copy-{at}.json"), text.clone()));
    }
    let folder = folder(&files.iter().map(|(name, text)| (name.as_str(), text.as_str())).collect::<Vec<_>>());
    assert_eq!(keys_of_client(folder.path()), [0, 4].map(|at| public_key(&stores[at])).into());
    let loaded = KeyFolder::ValidatorClient(folder.path().to_owned()).load().unwrap();
    assert_eq!(loaded.disabled, [1, 2, 3].map(|at| public_key(&stores[at])).into());
}

#[test]
fn no_key_signs_while_it_is_unknown_which_validators_are_disabled() {
    let (good, one) = (listed(PBKDF2, true, "keystore.json", ""), hex_name(PBKDF2));
    let folder = folder(&[
        (&format!("validators/{one}/keystore.json"), PBKDF2),
        (&format!("secrets/{one}"), PASSWORD),
    ]);
    let (source, list) = (
        KeyFolder::ValidatorClient(folder.path().to_owned()),
        folder.path().join("validators/validator_definitions.yml"),
    );
    let fails = || {
        let named = source.public_keys();
        [source.load().is_err(), named.is_err(), KeystoreFolder::read(folder.path()).is_err()]
    };
    assert_eq!(fails(), [false; 3]);
    for text in [
        format!("{good}- enabled: false\n  voting_public_key: \"0x12\"\n").into_bytes(),
        good.replace("enabled: true", "other: true").into_bytes(),
        [good.as_bytes(), b"# \xc3\x28\n"].concat(),
    ] {
        std::fs::write(&list, &text).unwrap();
        assert_eq!(fails(), [true; 3], "{}", String::from_utf8_lossy(&text));
    }
    std::fs::remove_file(&list).unwrap();
    std::os::unix::fs::symlink(&list, &list).unwrap();
    assert_eq!(fails(), [true; 3], "a link to itself");
}

#[test]
fn the_files_of_a_copied_folder_count_before_those_that_its_list_names() {
    let stores =
        [(1, "here"), (2, "there"), (3, " given "), (4, "by key")].map(|(seed, it)| quick(seed, it, 2));
    let names = stores.each_ref().map(|text| hex_name(text));
    let original = folder(&[
        (&format!("validators/{}/k.json", names[0]), "{"),
        (&format!("validators/{}/k.json", names[1]), &stores[1]),
        ("secrets/one", "outdated"),
        ("secrets/two", "there"),
    ]);
    let list = [
        listed(&stores[0], true, "k.json", "voting_keystore_password_path: /gone/secrets/one"),
        listed(&stores[1], true, "k.json", "voting_keystore_password_path: /gone/secrets/two"),
        listed(&stores[2], true, "k.json", "voting_keystore_password: \" given \""),
        listed(&stores[3], true, "k.json", ""),
    ];
    let list = list.concat().replace("/gone", original.path().to_str().unwrap());
    let copy = folder(&[
        ("validators/validator_definitions.yml", &list),
        (&format!("validators/{}/k.json", names[0]), &stores[0]),
        (&format!("validators/{}/k.json", names[2]), &stores[2]),
        (&format!("validators/{}/k.json", names[3]), &stores[3]),
        ("secrets/one", "here"),
        (&format!("secrets/{}", names[3]), "by key"),
    ]);
    assert_eq!(keys_of_client(copy.path()), stores.each_ref().map(|text| public_key(text)).into());
}

#[test]
fn a_client_folder_has_one_keystore_for_each_validator() {
    let [one, two, other] = [1, 2, 3].map(|seed| quick(seed, "pw ", 2));
    let folder = folder(&[
        ("validators/0x01/deposit_data.json", "[]"),
        ("validators/0x01/keystore-m_1.json", &one),
        ("validators/0x02/keystore-withdrawal.json", &other),
        ("validators/0x02/voting-keystore.json", &two),
        ("validators/moved-away/keystore.json", &other),
        ("validators/0x03.tar", ""),
        ("secrets/0x01", "pw \n"),
        ("secrets/0x02", "pw "),
        ("secrets/moved-away", "pw "),
    ]);
    assert_eq!(keys_of_client(folder.path()), [public_key(&one), public_key(&two)].into());
}

#[test]
fn the_first_file_of_a_key_counts_and_each_has_its_own_password() {
    let [one, two] = [(1, "one"), (2, "two")].map(|(seed, password)| quick(seed, password, 2));
    let files = [
        ("a.1.json", &*one),
        ("a.1.txt", "one"),
        ("a.2.JSON", &two),
        ("a.2.txt", "two"),
        ("b.json", &one),
        ("b.txt", "one"),
    ];
    let folder = folder(&files);
    let passwords = Passwords::Folder(folder.path().to_owned());
    let loaded = KeyFolder::Keystores { folder: folder.path().to_owned(), passwords }.load().unwrap();
    let file_of = |text: &str| name(loaded.keys[&public_key(text)].keystore.as_deref().unwrap());
    assert_eq!([file_of(&one), file_of(&two)], ["a.1.json", "a.2.JSON"]);
}

#[test]
fn each_raw_key_signs_under_its_own_public_key_and_a_locked_keystore_does_not() {
    let raw = |number: u8| format!("---\ntype: file-raw\nprivateKey: \"0x{}\"\n", hex::encode([number; 32]));
    let folder = folder(&[
        ("1.yaml", &(1..=12).map(raw).collect::<String>()),
        ("2.yaml", "type: file-keystore\nkeystoreFile: k.json\nkeystorePasswordFile: password\n"),
        ("3.yaml", "type: file-raw\nprivateKey: wrong\n"),
        ("k.json", PBKDF2),
        ("password", PASSWORD),
    ]);
    std::fs::write(folder.path().join("k.json.lock"), u64::from(std::process::id()).to_ne_bytes()).unwrap();
    let source = KeyFolder::Configurations(folder.path().to_owned());
    let loaded = source.load().unwrap();
    assert!(loaded.keys.iter().all(|(name, key)| key.secret.sk_to_pk().to_bytes() == name.as_bytes()));
    assert_eq!((loaded.keys.len(), loaded.failures.len()), (12, 2), "{:?}", loaded.failures);
    let named = source.public_keys().unwrap();
    assert_eq!((named.keys, named.failures.len()), (loaded.keys.into_keys().collect(), 2));
}

#[test]
fn the_public_key_in_a_keystore_counts_before_its_names_and_without_any_it_is_reported() {
    let (unnamed, other) = (PBKDF2.replace("\"pubkey\"", "\"other\""), hex_name(SCRYPT));
    let folder = folder(&[
        (&format!("{other}/{other}.json"), PBKDF2),
        (&format!("by-name/{other}/{}.json", hex_name(PBKDF2)), &unnamed),
        ("unnamed/1.json", &unnamed),
        ("unnamed/2.json", "{"),
        ("unnamed/3.json", "{}"),
    ]);
    let read = |name: &str| KeystoreFolder::read(&folder.path().join(name)).unwrap();
    for name in [other.clone(), format!("by-name/{other}")] {
        assert_eq!(read(&name).keys, [public_key(PBKDF2)].into(), "{name}");
    }
    let read = read("unnamed");
    assert_eq!((read.keys.len(), read.unusable.len(), read.left_out.len()), (0, 2, 1), "{read:?}");
}

#[test]
fn a_later_line_is_no_password_and_a_huge_file_is_not_read_in_part() {
    let folder = folder(&[("password", "\npw\n")]);
    let file = folder.path().join("password");
    assert!(PasswordFile::FirstLine(file.clone()).read().is_err_and(|it| it.reason.contains("blank")));
    std::fs::File::create(&file).unwrap().set_len(FILE_MAX_BYTES + 1).unwrap();
    assert!(read_text(&file).is_err_and(|it| it.reason.contains("more than")));
}

/// Such a key may sign elsewhere, so it must stop even if its password is missing too.
#[test]
fn a_reload_keeps_no_key_that_is_locked_or_disabled() {
    let folder = folder(&[("1.json", PBKDF2), ("password", PASSWORD)]);
    let passwords = Passwords::File(folder.path().join("password"));
    let source = KeyFolder::Keystores { folder: folder.path().to_owned(), passwords };
    let key = public_key(PBKDF2);
    let origins = source.load().unwrap().keys[&key].origins.clone();
    std::fs::remove_file(folder.path().join("password")).unwrap();
    let mut loaded = source.load().unwrap();
    assert!(loaded.why_unknown(&key, &origins).is_some());
    loaded.append(LoadedKeys { disabled: BTreeSet::from([key.clone()]), ..LoadedKeys::default() });
    assert_eq!(loaded.why_unknown(&key, &origins), None);
    std::fs::write(folder.path().join("1.json.lock"), u64::from(std::process::id()).to_ne_bytes()).unwrap();
    assert_eq!(source.load().unwrap().why_unknown(&key, &origins), None);
}
