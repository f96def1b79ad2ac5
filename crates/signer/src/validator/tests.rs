//! Validators as CometBFT leaves them when it stops, and input that must be refused.

use super::*;
use ed25519_dalek::{Signer as _, SigningKey};
use interlock_core::NodeName;
use interlock_core::cometbft::{ClaimedMessage, CometbftClaim, Step};
use interlock_history::state_files::claim_of;
use interlock_messages::cometbft::parse_sign_vote;
use interlock_privval::{
    BlockId, PartSetHeader, SignVoteRequest, SignedMsgType, Timestamp, Vote, vote_sign_bytes,
};
use serde_json::json;
use std::fs;

const CHAIN: &str = "chain-1";

fn vote() -> Vote {
    let part_set_header = PartSetHeader { total: 1, hash: vec![8; 32] };
    Vote {
        msg_type: SignedMsgType::Precommit.into(),
        height: 4711,
        round: 1,
        block_id: BlockId { hash: vec![9; 32], part_set_header },
        timestamp: Some(Timestamp { seconds: 1_700_000_000, nanos: 5 }),
        ..Vote::default()
    }
}

/// A home directory with the key of one seed, and the state file that the key of another seed left.
fn home(key: u8, state_of: u8) -> tempfile::TempDir {
    let home = tempfile::tempdir().unwrap();
    fs::create_dir(home.path().join("config")).unwrap();
    fs::create_dir(home.path().join("data")).unwrap();
    let write = |name: &str, text: &str| fs::write(home.path().join(name), text).unwrap();
    write("config/config.toml", "priv_validator_laddr = \"\"\n");
    write("config/genesis.json", &json!({"genesis_time": "x", "chain_id": CHAIN}).to_string());
    let pair = BASE64.encode(SigningKey::from_bytes(&[key; 32]).to_keypair_bytes());
    let key = json!({"priv_key": {"type": "tendermint/PrivKeyEd25519", "value": pair}});
    write("config/priv_validator_key.json", &key.to_string());
    let bytes = vote_sign_bytes(CHAIN, &vote());
    let signature = SigningKey::from_bytes(&[state_of; 32]).sign(&bytes).to_bytes();
    let state = json!({
        "height": "4711", "round": 1, "step": 3,
        "signature": BASE64.encode(signature), "signbytes": hex::encode_upper(bytes),
    });
    write("data/priv_validator_state.json", &state.to_string());
    home
}

fn refused(home: &Path) -> ValidatorError {
    Validator::read(home).unwrap_err()
}

#[test]
fn a_stopped_validator_is_read_as_a_whole_and_travels_without_its_private_key() {
    let home = home(5, 5);
    let read = Validator::read(home.path()).unwrap();
    assert_eq!(read.public_key.as_bytes(), SigningKey::from_bytes(&[5; 32]).verifying_key().as_bytes());
    let file = home.path().join("validator.json");
    fs::write(&file, read.to_json()).unwrap();
    assert_eq!(Validator::read(&file).unwrap(), read);
    for part in [&[5; 32][..], &SigningKey::from_bytes(&[5; 32]).to_keypair_bytes()] {
        assert!(!read.to_json().contains(&BASE64.encode(part)[..40]));
    }
}

/// When the node starts again with a remote signer, it requests its last vote again.
#[test]
fn the_last_message_may_repeat_exactly_when_the_key_itself_proves_it() {
    let read = Validator::read(home(5, 5).path()).unwrap();
    let last = read.last_signed.unwrap();
    let claim = claim_of(&last, read.public_key.as_bytes(), CHAIN);
    let request = SignVoteRequest { vote: Some(vote()), chain_id: CHAIN.to_owned(), ..Default::default() };
    let asked = parse_sign_vote(&read.chain_id, request, &NodeName::parse("n").unwrap()).unwrap();
    let intent = asked.cometbft_intent();
    let signed = claim.signed.unwrap();
    assert_eq!((claim.floor_height, signed.position, signed.block), (4710, intent.position, intent.block));
    assert_eq!(signed.content.map(|content| content.payload), Some(intent.payload));

    let closed = Some(ClaimedMessage { position: last.position, content: None, block: None, pending: None });
    assert_eq!(claim_of(&last, &[6; 32], CHAIN).signed, closed);
    assert_eq!(claim_of(&last, read.public_key.as_bytes(), "chain-2").signed, closed);
    let late = LastSigned { signature: None, may_be_late: true, ..last };
    assert_eq!(
        claim_of(&late, read.public_key.as_bytes(), CHAIN),
        CometbftClaim { floor_height: 4712, signed: closed }
    );
}

/// CometBFT makes a new key when it starts without one.
#[test]
fn key_and_state_belong_together() {
    assert!(matches!(refused(home(6, 5).path()), ValidatorError::OtherKey));
    let fresh = home(6, 5);
    let state = fresh.path().join("data/priv_validator_state.json");
    fs::write(&state, r#"{"height":"0","round":0,"step":0}"#).unwrap();
    assert_eq!(Validator::read(fresh.path()).unwrap().last_signed, None);
    fs::write(&state, "").unwrap();
    assert!(matches!(refused(fresh.path()), ValidatorError::State { .. }), "an empty file is not height 0");
    fs::remove_file(&state).unwrap();
    assert!(matches!(refused(fresh.path()), ValidatorError::Read { .. }));
}

#[test]
fn a_node_that_tells_nothing_about_its_key_is_refused() {
    let home = home(5, 5);
    let path = |name: &str| home.path().join(name);
    let open = fs::File::create_new({
        fs::create_dir(path("data/state.db")).unwrap();
        path("data/state.db/LOCK")
    });
    let open = open.unwrap();
    open.lock().unwrap();
    assert!(matches!(refused(home.path()), ValidatorError::Runs { .. }));
    drop(open);
    fs::write(path("config/config.toml"), "priv_validator_laddr = \"tcp://127.0.0.1:26659\"\n").unwrap();
    assert!(matches!(refused(home.path()), ValidatorError::RemoteSigner { .. }));
    fs::write(path("config/config.toml"), "").unwrap();
    fs::rename(path("config/priv_validator_key.json"), path("moved.json")).unwrap();
    assert!(matches!(refused(home.path()), ValidatorError::KeyMoved { .. }));
    let error = refused(&path("moved.json")).to_string();
    assert!(error.contains("looks like a private key file"), "{error}");
}

#[test]
fn every_step_travels_to_another_machine_unchanged() {
    let (home, mut steps) = (home(5, 5), Vec::new());
    let (state, file) = (home.path().join("data/priv_validator_state.json"), home.path().join("v.json"));
    for (height, round, step) in [("0", 0, 0), ("7", 2, 1), ("8", 3, 2), ("9", 4, 3)] {
        fs::write(&state, json!({"height": height, "round": round, "step": step}).to_string()).unwrap();
        let read = Validator::read(home.path()).unwrap();
        fs::write(&file, read.to_json()).unwrap();
        assert_eq!(Validator::read(&file).unwrap(), read);
        steps.push(read.last_signed.map(|last| last.position.step));
    }
    assert_eq!(steps, [None, Some(Step::Proposal), Some(Step::Prevote), Some(Step::Precommit)]);
}

#[test]
fn a_file_that_was_changed_on_its_way_is_refused() {
    let home = home(5, 5);
    let whole: Value = serde_json::from_str(&Validator::read(home.path()).unwrap().to_json()).unwrap();
    let file = home.path().join("validator.json");
    let with = |field: &str, value: Option<Value>| {
        let mut changed = whole.as_object().unwrap().clone();
        changed.remove(field);
        changed.extend(value.map(|value| (field.to_owned(), value)));
        fs::write(&file, Value::Object(changed).to_string()).unwrap();
        refused(&file)
    };
    let other = BASE64.encode(SigningKey::from_bytes(&[6; 32]).verifying_key().as_bytes());
    assert!(matches!(with("public_key", Some(other.into())), ValidatorError::OtherKey));
    assert!(matches!(with("last_signed", Some(json!({"height": "x"}))), ValidatorError::LastSigned(_)));
    assert!(matches!(with("last_signed", None), ValidatorError::File(_)), "absent is not never");
    assert!(matches!(with("height", Some(9.into())), ValidatorError::File(_)));
    fs::write(&file, whole.to_string() + &" ".repeat(4 * 1024 * 1024)).unwrap();
    assert!(matches!(refused(&file), ValidatorError::Read { .. }));
}

#[test]
fn a_signature_proves_only_its_own_position_and_key() {
    let read = Validator::read(home(5, 5).path()).unwrap();
    let (last, key) = (read.last_signed.unwrap(), read.public_key);
    let (kept, other) = (last.signature.clone().unwrap(), SigningKey::from_bytes(&[6; 32]).verifying_key());
    assert!(is_by(&kept, key.as_bytes()) && !is_by(&kept, other.as_bytes()) && !is_by(&kept, &[5; 7]));
    for (height, round, step) in
        [(4712, 1, Step::Precommit), (4711, 2, Step::Precommit), (4711, 1, Step::Prevote)]
    {
        let position = interlock_core::cometbft::Position { height, round, step };
        let claim = claim_of(&LastSigned { position, ..last.clone() }, key.as_bytes(), CHAIN);
        let signed = Some(ClaimedMessage { position, content: None, block: None, pending: None });
        assert_eq!(claim, CometbftClaim { floor_height: height - 1, signed });
    }
    let late = claim_of(&LastSigned { may_be_late: true, ..last }, key.as_bytes(), CHAIN);
    assert_eq!(late.floor_height, 4712, "a signature does not show that the file is the newest");
}

/// Files at the default places may be left from an earlier time.
#[test]
fn the_settings_of_cometbft_and_of_sei_say_where_the_files_are() {
    let common = "genesis_file = 'g.json'\ndb_dir = 'databases'\n";
    for (files, remote) in [
        (
            "priv_validator_key_file = 'k.json'\npriv_validator_state_file = 's.json'\n",
            "priv_validator_laddr",
        ),
        ("[priv-validator]\nkey-file = 'k.json'\nstate-file = 's.json'\n", "laddr"),
    ] {
        let (moved, home) = (home(6, 6), home(5, 5));
        let (expected, path) = (Validator::read(moved.path()).unwrap(), |name: &str| home.path().join(name));
        fs::rename(moved.path().join("config/priv_validator_key.json"), path("k.json")).unwrap();
        fs::rename(moved.path().join("data/priv_validator_state.json"), path("s.json")).unwrap();
        fs::rename(moved.path().join("config/genesis.json"), path("g.json")).unwrap();
        fs::write(path("config/genesis.json"), r#"{"chain_id":"chain-2"}"#).unwrap();
        fs::write(path("config/config.toml"), format!("{common}{files}")).unwrap();
        assert_eq!(Validator::read(home.path()).unwrap(), expected);

        let databases = ["a.db", "m.db", "z.db"].map(|name| path("databases").join(name));
        let locks = databases.map(|database| {
            fs::create_dir_all(&database).unwrap();
            fs::File::create(database.join("LOCK")).unwrap()
        });
        for lock in locks {
            lock.lock().unwrap();
            assert!(matches!(refused(home.path()), ValidatorError::Runs { .. }));
            lock.unlock().unwrap();
        }
        fs::write(path("config/config.toml"), format!("{common}{files}{remote} = 'unix://s'\n")).unwrap();
        assert!(matches!(refused(home.path()), ValidatorError::RemoteSigner { .. }));
    }
}

#[test]
fn an_empty_setting_is_the_default_and_unreadable_settings_are_not() {
    let home = home(5, 5);
    let (expected, settings) =
        (Validator::read(home.path()).unwrap(), home.path().join("config/config.toml"));
    fs::write(&settings, "priv_validator_state_file = ''\ngenesis_file = ''\n").unwrap();
    assert_eq!(Validator::read(home.path()).unwrap(), expected);
    fs::write(home.path().join("config/genesis.json"), "{}").unwrap();
    assert!(matches!(refused(home.path()), ValidatorError::Genesis { .. }));
    fs::write(&settings, "priv_validator_laddr = ").unwrap();
    assert!(matches!(refused(home.path()), ValidatorError::NoHome(_)));
    fs::remove_file(&settings).unwrap();
    assert!(matches!(refused(home.path()), ValidatorError::NoHome(_)));
}

#[test]
fn secp256k1_keys_are_read_and_lookalikes_are_not() {
    let key = k256::ecdsa::SigningKey::from_slice(&[5; 32]).unwrap();
    for (kind, is_compressed) in [
        ("/cosmos.crypto.secp256k1.PubKey", true),
        ("tendermint/PubKeySecp256k1", true),
        ("comet/PubKeySecp256k1Uncompressed", false),
    ] {
        let point = key.verifying_key().to_encoded_point(is_compressed);
        let text = json!({"type": kind, "value": BASE64.encode(point.as_bytes())}).to_string();
        assert_eq!(parse_public_key(&text).unwrap().as_bytes(), point.as_bytes());
    }
    let private = json!({"type": "tendermint/PrivKeySecp256k1", "value": BASE64.encode([5; 32])});
    assert_eq!(parse_public_key(&private.to_string()), Err(PublicKeyError::Private));
    let longer = [&[1, 2][..], SigningKey::from_bytes(&[5; 32]).verifying_key().as_bytes()].concat();
    assert_eq!(parse_public_key(&BASE64.encode(longer)), Err(PublicKeyError::Length(34)));
}

#[test]
fn state_and_chain_belong_together() {
    let home = home(5, 5);
    let file = home.path().join("validator.json");
    fs::write(&file, Validator::read(home.path()).unwrap().to_json().replace(CHAIN, "chain-2")).unwrap();
    fs::write(home.path().join("config/genesis.json"), r#"{"chain_id":"chain-2"}"#).unwrap();
    for path in [home.path(), &file] {
        let error = refused(path).to_string();
        assert!(error.contains(r#"for chain "chain-1", but the key is for chain "chain-2""#), "{error}");
    }
}
