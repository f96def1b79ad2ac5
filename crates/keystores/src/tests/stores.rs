//! What all key stores have in common.

use super::super::credential::tests::secret_file;
use super::super::credential::{read_private, read_secret};
use super::super::parallel::on_threads;
use super::super::repeat::spread;
use super::super::server::failure;
use super::*;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use interlock_http::StatusCode;
use interlock_shares::WholeKey;
use k256::ecdsa;
use sha2::{Digest as _, Sha256};
use std::os::unix::fs::PermissionsExt as _;

/// A service starts in another directory than its configuration file.
#[test]
fn each_relative_path_of_each_store_starts_at_the_configuration() {
    for text in [
        "kind = 'vault'\naddress = 'http://127.0.0.1'\nkey_name = 'k'\nkey_version = 1\ntoken_file = '@1'\n\
         ca_file = '@2'\nclient_cert_file = '@3'\nclient_key_file = '@4'",
        "kind = 'aws_kms'\nkey_arn = 'arn:aws:kms:r:1:key/k'\ncredentials_file = '@1'",
        "kind = 'pkcs8'\nfile = '@1'\npassphrase_file = '@2'",
        "kind = 'pkcs11'\nmodule = '@1'\nslot = 1\nkey_label = 'k'\npin_file = '@2'",
        "kind = 'yubihsm'\nadapter = { type = 'usb' }\nauth = { key = 1, password_file = '@1' }\nkey = 2",
        "kind = 'octez'\nfile = '@1'\npassword_file = '@2'",
        "kind = 'share'\nfile = '@1'\nthreshold = 2",
    ] {
        let mut place: KeyPlace = toml::from_str(text).unwrap();
        place.resolve_paths(Path::new("/etc"));
        for number in 1..=text.matches('@').count() {
            assert!(format!("{place:?}").contains(&format!("\"/etc/@{number}\"")), "{place:?}");
        }
    }
}

#[test]
fn no_store_reads_a_secret_that_others_can_read_or_change() {
    let directory = tempfile::tempdir().unwrap();
    let path = secret_file(
        directory.path(),
        "secret",
        "unencrypted:edsk4FTF78Qf1m2rykGpHqostAiq5gYW4YZEoGUSWBTJr2njsDHSnd",
    );
    let places = [
        format!("kind = 'octez'\nfile = {path:?}"),
        format!("kind = 'pkcs11'\nmodule = 'm'\nslot = 1\nkey_label = 'k'\npin_file = {path:?}"),
        format!(
            "kind = 'yubihsm'\nadapter = {{ type = 'usb' }}\nauth = {{ key = 1, password_file = {path:?} }}\nkey = 2"
        ),
        format!("kind = 'share'\nfile = {path:?}\nthreshold = 2"),
    ];
    for mode in [0o640, 0o620, 0o604, 0o602, 0o440, 0o404] {
        std::fs::set_permissions(&path, std::fs::Permissions::from_mode(mode)).unwrap();
        assert!(matches!(read_secret(&path), Err(StoreError::Refused(_))), "{mode:o}");
        assert!(matches!(read_private(&path), Err(StoreError::Refused(_))), "{mode:o}");
        for text in &places {
            let opened = toml::from_str::<KeyPlace>(text).unwrap().fields().open();
            assert!(opened.is_err_and(|error| error.to_string().contains("chmod 600")), "{mode:o}: {text}");
        }
    }
    let longest = format!(" {}", "x".repeat(16 * 1024 - 1));
    assert_eq!(*read_secret(&secret_file(directory.path(), "long", &longest)).unwrap(), longest);
    read_secret(&secret_file(directory.path(), "long", &format!("{longest}x"))).unwrap_err();
}

#[test]
fn only_an_answer_that_may_pass_is_repeated_and_none_needs_a_restart() {
    for status in [307, 400, 401, 403, 404, 408, 410, 412, 429, 500, 501, 502, 503, 504] {
        let is_repeated = [408, 412, 429, 500, 502, 503, 504].contains(&status);
        let expected = if is_repeated { StoreError::Interrupted } else { StoreError::Unavailable };
        assert_eq!(
            failure(StatusCode::from_u16(status).unwrap(), String::new()),
            expected(String::new()),
            "{status}"
        );
    }
    let pause = Duration::from_secs(2);
    assert!((0..100).all(|_| (pause / 2..=pause).contains(&spread(pause))));
}

#[test]
fn results_of_many_threads_have_the_order_of_their_items() {
    let items: Vec<usize> = (0..12).collect();
    // Each thread gets one of three items in a row.
    let barrier = std::sync::Barrier::new(3);
    let work = |item: &usize| (barrier.wait(), *item).1;
    assert_eq!(on_threads(3, &items, work), items);
}

#[test]
fn a_tezos_baker_gets_only_keys_that_it_can_use() {
    let tezos = ChainIdentity::Tezos(ChainId::parse("NetXdQprcVkpaWU").unwrap());
    let secp256k1 = || ecdsa::SigningKey::from_slice(&[5; 32]).unwrap();
    let Ok(Opened::Memory(key)) = tezos::fit(Opened::Memory(SecretKey::Secp256k1(secp256k1())), &tezos)
    else {
        panic!("a tz2 key")
    };
    let public_key = key.public_key();
    assert!(public_key.text().starts_with("sppk"));
    assert_eq!(SchemeKey::of_chain(&tezos, public_key.as_bytes()), Some(public_key));
    for key in [
        SecretKey::Secp256k1Ethereum(secp256k1()),
        SecretKey::Ed25519Joined(Box::new(WholeKey::from_expanded(&[0x48; 64]).unwrap())),
        SecretKey::Bls12381(blst::min_pk::SecretKey::key_gen(&[5; 32], &[]).unwrap()),
    ] {
        assert_eq!(SchemeKey::of_chain(&chain(), key.public_key().as_bytes()), Some(key.public_key()));
        assert!(matches!(tezos::fit(Opened::Memory(key), &tezos), Err(StoreError::Refused(_))));
    }

    let directory = tempfile::tempdir().unwrap();
    let whole = secret_file(directory.path(), "whole", &BASE64.encode([5; 32]));
    let share = secret_file(directory.path(), "share", &split_key_file(&whole, 3, 4).unwrap().texts[0]);
    let share: KeyPlace =
        toml::from_str(&format!("kind = 'share'\nfile = {share:?}\nthreshold = 3")).unwrap();
    StoredKey::open(&share, &tezos, PATIENCE, None).unwrap_err();
    StoredKey::open_here(&share, &tezos).unwrap_err();
    let whole = KeyPlace::File(KeyFile(whole));
    for chain in [chain(), tezos] {
        let here = StoredKey::open_here(&whole, &chain).unwrap().unwrap();
        assert_eq!(here.id(), StoredKey::open(&whole, &chain, PATIENCE, None).unwrap().id());
    }
    let split = StoredKey::open_here(&share, &chain()).unwrap().unwrap();
    assert_eq!((split.id(), split.split().unwrap().threshold), (super::key(5).id(), 3));
    assert!(!split.is_in_memory() && !*split.store_works().unwrap().borrow());
}

#[test]
fn a_key_file_is_read_as_its_type_says() {
    let directory = tempfile::tempdir().unwrap();
    let read = |kind: &str, value: &[u8], more: &str| {
        let text = format!(r#"{{{more}"priv_key":{{"type":"{kind}","value":"{}"}}}}"#, BASE64.encode(value));
        public_half(&secret_file(directory.path(), "key.json", &text)).map(|key| key.as_bytes().len()).ok()
    };
    assert_eq!(read("comet/PrivKeySecp256k1Uncompressed", &[5; 32], ""), Some(65));
    assert_eq!(read("tendermint/PrivKeySecp256k1", &[5; 32], ""), Some(33));
    assert_eq!(read("cometbft/PrivKeyBls12_381", &[5; 32], ""), None);
    let (ed25519, pair) = ("tendermint/PrivKeyEd25519", SigningKey::from_bytes(&[5; 32]).to_keypair_bytes());
    let address = format!(r#""address":"{}","#, hex::encode(&Sha256::digest(&pair[32..])[..20]));
    assert_eq!(read(ed25519, &pair, &address), Some(32));
    assert_eq!(read(ed25519, &pair[..32], ""), None);
}
