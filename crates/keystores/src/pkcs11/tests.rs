//! Keys in SoftHSM. It finds its tokens through an environment variable, so these tests run in their own process.

use super::*;
use crate::credential::tests::secret_file;
use crate::stand_in::{refused, unavailable};
use cryptoki::context::{CInitializeArgs, CInitializeFlags};
use cryptoki::session::UserType;
use cryptoki::types::AuthPin;
use interlock_testkit::software;
use std::env;
use std::fs;
use std::path::Path;
use std::process::Command;

const CONFIGURATION: &str = "SOFTHSM2_CONF";
const PIN: &str = "1234";
const ED25519: &str = "ed25519";
const SECP256K1: &str = "secp256k1";

/// A token with a key of each type.
struct Machine {
    directory: PathBuf,
    module: &'static Path,
}

#[test]
fn keys_in_softhsm() {
    let Some(module) = software::softhsm() else { return };
    if let Some(configuration) = env::var_os(CONFIGURATION) {
        let directory = Path::new(&configuration).parent().unwrap().to_owned();
        let machine = Machine { directory, module };
        machine.make_token();
        machine.both_kinds_of_keys_sign();
        machine.a_logout_and_a_restart_of_the_module_are_survived();
        machine.a_lost_token_comes_back();
        machine.what_only_an_operator_can_correct_is_told_apart();
        machine.a_key_is_the_only_match_in_its_own_token();
        // This test is last, because it changes the PIN of the token.
        machine.a_refused_pin_is_never_tried_again();
        return;
    }
    let directory = tempfile::tempdir().unwrap();
    let (tokens, configuration) = (directory.path().join("tokens"), directory.path().join("softhsm2.conf"));
    fs::create_dir(&tokens).unwrap();
    fs::write(&configuration, format!("directories.tokendir = {}\n", tokens.display())).unwrap();
    let mut tests = Command::new(env::current_exe().unwrap());
    tests.args(["--exact", "pkcs11::tests::keys_in_softhsm"]).env(CONFIGURATION, configuration);
    let output = tests.output().unwrap();
    let said = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.success() && said.contains("1 passed"), "{said}");
}

impl Machine {
    fn run(&self, program: &str, arguments: &[&str]) {
        let output = Command::new(program).args(arguments).current_dir(&self.directory).output().unwrap();
        assert!(output.status.success(), "{arguments:?}: {}", String::from_utf8_lossy(&output.stderr));
    }

    /// Creates a token as an operator does.
    fn make_token(&self) {
        let softhsm = |arguments: &[&str]| self.run("softhsm2-util", arguments);
        softhsm(&["--init-token", "--free", "--label", "validators", "--pin", PIN, "--so-pin", "5678"]);
        let ed25519 = &["-algorithm", "ED25519"][..];
        let secp256k1 = &["-algorithm", "EC", "-pkeyopt", "ec_paramgen_curve:secp256k1"][..];
        for (label, id, kind) in [(ED25519, "01", ed25519), (SECP256K1, "02", secp256k1)] {
            self.run("openssl", &[&["genpkey", "-out", "key.pem"][..], kind].concat());
            let key = ["--import", "key.pem", "--label", label, "--id", id];
            softhsm(&[&key[..], &["--token", "validators", "--pin", PIN]].concat());
        }
    }

    fn key(&self, label: &str) -> Pkcs11Key {
        Pkcs11Key {
            module: self.module.to_owned(),
            token: Token::Label("validators".to_owned()),
            label: Some(label.to_owned()),
            id: None,
            pin: Pin::File(secret_file(&self.directory, "pin", &format!("{PIN}\n"))),
            crypto_user: false,
        }
    }

    fn store(&self, label: &str) -> Box<dyn KeyStore> {
        open(&self.key(label))
    }

    fn both_kinds_of_keys_sign(&self) {
        for label in [ED25519, SECP256K1] {
            let mut store = self.store(label);
            let public = store.public_key().unwrap();
            // About half of the secp256k1 signatures have a high S.
            for text in 0..20 {
                let signature = store.sign(&[text; 100]).unwrap();
                assert!(public.verify(&[text; 100], &signature), "{label} {text}");
            }
            let by_id = Pkcs11Key {
                label: None,
                id: Some(vec![1 + u8::from(label == SECP256K1)]),
                ..self.key(label)
            };
            assert_eq!(open(&by_id).public_key().unwrap(), public);
        }
    }

    fn a_logout_and_a_restart_of_the_module_are_survived(&self) {
        let (mut one, mut other) = (self.store(ED25519), self.store(SECP256K1));
        one.sign(b"text").unwrap();
        other.sign(b"text").unwrap();
        // The whole process has only one login.
        let library = Pkcs11::new(self.module).unwrap();
        let (slot, _) = self.key(ED25519).slot(&library).unwrap();
        library.open_ro_session(slot).unwrap().logout().unwrap();
        one.sign(b"text").unwrap();
        other.sign(b"text").unwrap();
        library.finalize().unwrap();
        one.sign(b"text").unwrap();
        other.sign(b"text").unwrap();
    }

    fn a_lost_token_comes_back(&self) {
        let mut store = self.store(ED25519);
        store.sign(b"text").unwrap();
        let (there, away) = (self.directory.join("tokens"), self.directory.join("away"));
        fs::rename(&there, &away).unwrap();
        fs::create_dir(&there).unwrap();
        for _ in 0..2 {
            let found = store.sign(b"text");
            assert!(matches!(&found, Err(StoreError::Unavailable(_))), "{found:?}");
        }
        fs::remove_dir(&there).unwrap();
        fs::rename(&away, &there).unwrap();
        store.sign(b"text").unwrap();
    }

    fn what_only_an_operator_can_correct_is_told_apart(&self) {
        let missing = open(&self.key("typo")).public_key().unwrap_err();
        assert!(
            matches!(&missing, StoreError::Refused(problem) if problem.contains("does not have this private key"))
        );
        // An operator may connect the token later.
        let away = Pkcs11Key { token: Token::Label("typo".to_owned()), ..self.key(ED25519) };
        let away = open(&away).public_key().unwrap_err();
        assert!(
            matches!(&away, StoreError::Unavailable(problem) if problem.contains("\"validators\"")),
            "{away}"
        );
        let module = Pkcs11Key { module: self.directory.join("typo.so"), ..self.key(ED25519) };
        let module = open(&module).public_key().unwrap_err();
        assert!(
            matches!(&module, StoreError::Unavailable(problem) if problem.contains("typo.so")),
            "{module}"
        );
    }

    /// Adds a second token with another PIN, and with two keys of one label.
    fn a_key_is_the_only_match_in_its_own_token(&self) {
        let softhsm = |arguments: &[&str]| self.run("softhsm2-util", arguments);
        softhsm(&["--init-token", "--free", "--label", "validators-2", "--pin", "2222", "--so-pin", "5678"]);
        for id in ["01", "02"] {
            self.run("openssl", &["genpkey", "-out", "key.pem", "-algorithm", "ED25519"]);
            softhsm(&[
                "--import",
                "key.pem",
                "--label",
                ED25519,
                "--id",
                id,
                "--token",
                "validators-2",
                "--pin",
                "2222",
            ]);
        }
        let second = |id: Option<u8>, pin: &str| Pkcs11Key {
            token: Token::Label("validators-2".to_owned()),
            id: id.map(|id| vec![id]),
            pin: Pin::File(secret_file(&self.directory, "second-pin", pin)),
            ..self.key(ED25519)
        };
        let found = |key: Pkcs11Key| open(&key).public_key();
        assert!(refused(found(second(Some(1), PIN))).contains("PinIncorrect"));
        // That PIN is still tried for the first token, and the corrected one for the second.
        let first = found(self.key(ED25519)).unwrap();
        let [one, two] = [1, 2].map(|id| found(second(Some(id), "2222")).unwrap());
        assert!(first != one && first != two && one != two);
        assert!(refused(found(second(None, "2222"))).contains("several matching"));
        assert!(
            refused(found(Pkcs11Key { id: Some(vec![2]), ..self.key(ED25519) })).contains("does not have")
        );

        let module = Module::enter(self.module).unwrap();
        let slot_of = |key: Pkcs11Key| key.slot(&module.library).unwrap().0;
        let (of_first, of_second) = (slot_of(self.key(ED25519)), slot_of(second(None, "2222")));
        assert_eq!(found(Pkcs11Key { token: Token::Slot(of_first.id()), ..self.key(ED25519) }), Ok(first));
        let by_slot = Pkcs11Key { token: Token::Slot(of_second.id()), ..second(Some(1), "2222") };
        assert_eq!(found(by_slot.clone()), Ok(one));

        // The keys above have ended, but this test still uses the module.
        let (mut store, session) = (open(&by_slot), module.library.open_rw_session(of_second).unwrap());
        store.sign(b"text").unwrap();
        session.destroy_object(by_slot.objects(&session, ObjectClass::PRIVATE_KEY).unwrap()[0]).unwrap();
        assert!(unavailable(store.sign(b"text")).contains("no longer has the key"));
    }

    /// The test makes the refused PIN the PIN of the token. So a second try would succeed.
    fn a_refused_pin_is_never_tried_again(&self) {
        let wrong = "4321";
        let with_pin = |pin: &str| {
            let pin = Pin::File(secret_file(&self.directory, "other-pin", pin));
            open(&Pkcs11Key { pin, ..self.key(ED25519) })
        };
        let refused = |pin| match with_pin(pin).public_key() {
            Err(StoreError::Refused(problem)) => problem,
            other => panic!("{other:?}"),
        };
        let problem = refused(wrong);
        assert!(problem.contains("PinIncorrect") && !problem.contains(wrong), "{problem}");

        let library = Pkcs11::new(self.module).unwrap();
        library.initialize(CInitializeArgs::new(CInitializeFlags::OS_LOCKING_OK)).unwrap();
        let (slot, _) = self.key(ED25519).slot(&library).unwrap();
        let session = library.open_rw_session(slot).unwrap();
        session.login(UserType::User, Some(&AuthPin::from(PIN))).unwrap();
        session.set_pin(&AuthPin::from(PIN), &AuthPin::from(wrong)).unwrap();
        session.logout().unwrap();
        session.close().unwrap();
        library.finalize().unwrap();

        assert!(refused(wrong).contains("does not try it again"));
        // SoftHSM does not have this role, and reports what a NetHSM reports for a wrong PIN.
        let pin = Pin::File(secret_file(&self.directory, "crypto-user-pin", "9876"));
        let other = Pkcs11Key { crypto_user: true, pin, ..self.key(ED25519) };
        for part in ["UserTypeInvalid", "does not try it again"] {
            let problem = open(&other).public_key().unwrap_err().to_string();
            assert!(problem.contains(part), "{problem}");
        }
        assert!(refused(PIN).contains("PinIncorrect"));
    }
}

fn open(key: &Pkcs11Key) -> Box<dyn KeyStore> {
    match key.open() {
        Ok(Opened::Outside(store)) => store,
        Ok(Opened::Memory(_) | Opened::Split(_)) => panic!("a token keeps its keys"),
        Err(error) => panic!("{error}"),
    }
}

#[test]
fn the_fields_are_those_of_cosmos_kms_without_a_pin_in_the_open() {
    let good = "module = \"m.so\"\ntoken_label = \"validators\"\nkey_label = \"example\"\nkey_id = \"01\"\npin_file = \"pin\"";
    let parse = |text: &str| toml::from_str::<Pkcs11Key>(text).map_err(|error| error.to_string());
    let mut key = parse(good).unwrap();
    key.resolve_paths(Path::new("/etc/interlock"));
    assert_eq!(
        (key.id.as_deref(), key.pin.clone()),
        (Some(&[1][..]), Pin::File("/etc/interlock/pin".into()))
    );
    assert_eq!(key.to_string(), "the key store pkcs11, token validators, key example, id 01");
    for (from, to, part) in [
        ("key_label", "slot = 3\nkey_label", "either token_label or slot"),
        ("pin_file", "pin_env = \"PIN\"\npin_file", "either pin_file or pin_env"),
        ("pin_file", "pin", "`pin`"),
        ("\"01\"", "\"1\"", "not hex"),
        ("key_label = \"example\"\nkey_id = \"01\"", "", "give key_label"),
    ] {
        let problem = parse(&good.replace(from, to)).unwrap_err();
        assert!(problem.contains(part), "{problem}");
    }
}

#[test]
fn keys_with_the_older_numbers_of_luna_sign_with_them() {
    let kind = KeyType::new_vendor_defined(0x8000_0012).unwrap();
    assert_eq!(scheme_key(kind, &[7; 32]), Some(SchemeKey::Ed25519([7; 32])));
    assert_eq!(eddsa(kind).mechanism_type(), MechanismType::new_vendor_defined(0x8000_0C03).unwrap());
    assert_eq!(eddsa(KeyType::EC_EDWARDS).mechanism_type(), MechanismType::EDDSA);
}

#[test]
fn both_forms_of_a_point_are_read() {
    // This key begins like an octet string.
    let key: [u8; 32] = [&[0x04, 30][..], &[7; 30]].concat().try_into().unwrap();
    let in_der = [&[0x04, 32][..], &key].concat();
    for point in [&key[..], &in_der] {
        assert_eq!(scheme_key(KeyType::EC_EDWARDS, point), Some(SchemeKey::Ed25519(key)));
    }
    let public = k256::ecdsa::SigningKey::from_slice(&[5; 32]).unwrap();
    let public = public.verifying_key().to_encoded_point(false);
    let in_der = [&[0x04, 65][..], public.as_bytes()].concat();
    let compressed = SchemeKey::secp256k1(public.compress().as_bytes());
    for point in [public.as_bytes(), &in_der] {
        assert!(compressed.is_some() && scheme_key(KeyType::EC, point) == compressed);
    }
    // A key of Ed448, a key of another curve, and a key without a curve.
    assert_eq!(scheme_key(KeyType::EC_EDWARDS, &[7; 57]), None);
    assert_eq!(scheme_key(KeyType::EC, &[&[0x04][..], &[7; 64]].concat()), None);
    assert_eq!(scheme_key(KeyType::RSA, &key), None);
}

#[test]
fn only_an_answer_about_the_pin_ends_the_logins() {
    let is_final = |code| refuses_pin(&Error::Pkcs11(code, cryptoki::context::Function::Login));
    for code in [
        RvError::PinIncorrect,
        RvError::PinInvalid,
        RvError::PinLenRange,
        RvError::PinExpired,
        RvError::PinLocked,
        RvError::UserPinNotInitialized,
        RvError::UserTypeInvalid,
    ] {
        assert!(is_final(code), "{code:?}");
    }
    for code in [RvError::DeviceError, RvError::DeviceRemoved, RvError::GeneralError, RvError::SessionClosed]
    {
        assert!(!is_final(code), "{code:?}");
    }
}
