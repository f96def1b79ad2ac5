//! The small files beside the watermarks, and what a running signer needs of a key store.

#[path = "../../tests/signers/vault.rs"]
mod vault;

use super::Signer;
use crate::config::SignerConfig;
use crate::open::known_keys::{note, recall};
use crate::open::noise_key;
use ed25519_dalek::SigningKey;
use interlock_client::fake_guard::FakeGuard;
use interlock_core::{ClusterId, KeyId};
use interlock_disk::sim::{Fault, FaultKind};
use interlock_disk::{Disk as _, Operation, SimDisk};
use interlock_gate::SchemeKey;
use interlock_gate::watermark::{NewWatermark, Watermark};
use interlock_keystores::{expiry_text, keep_token};
use interlock_privval::NoiseId;
use interlock_proto::Role;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

const PLAIN: &str = "unix:///nonexistent/node.sock";
const NOISE_KEY: &str = "/noise.key";

/// Two keys with two nodes each. The last node has this address. Nothing dials them.
fn config(address: &str, place: &str) -> SignerConfig {
    let key = |name: &str, last: &str| {
        format!(
            "[[key]]\nname = '{name}'\nchain_id = 'chain-1'\n{place}\n\
             [[key.node]]\nname = 'a'\naddress = '{PLAIN}'\n[[key.node]]\nname = 'b'\naddress = '{last}'\n"
        )
    };
    let process = "state_dir = '/'\nguard = []\n[tls]\nca = 'ca'\ncert = 'cert'\nkey = 'key'\n";
    toml::from_str(&format!("{process}{}{}", key("first", PLAIN), key("last", address))).unwrap()
}

fn plain() -> SignerConfig {
    config(PLAIN, "key_file = 'key.json'")
}

fn over_noise() -> SignerConfig {
    let id = NoiseId::of(&SigningKey::from_bytes(&[1; 32]).verifying_key());
    config(&format!("noise://{id}@127.0.0.1:1"), "key_file = 'key.json'")
}

fn durable(disk: &SimDisk) -> SimDisk {
    disk.durable_copy(Path::new("/"))
}

#[test]
fn a_noise_key_is_made_once_and_survives_a_power_cut() {
    let (disk, config) = (SimDisk::new(), over_noise());
    noise_key::open(&disk, &plain(), &plain().keys).unwrap();
    assert_eq!(disk.contents(Path::new(NOISE_KEY)), None, "no node needs it");
    let key = noise_key::open(&disk, &config, &config.keys).unwrap();
    for _ in 0..2 {
        assert_eq!(noise_key::read(&durable(&disk), &config).unwrap().as_ref(), Some(&key));
        assert_eq!(noise_key::open(&disk, &config, &config.keys).unwrap(), key);
    }
    assert_ne!(noise_key::open(&SimDisk::new(), &config, &config.keys).unwrap(), key);
}

#[test]
fn an_unfinished_noise_key_is_replaced_and_an_unreadable_one_is_not() {
    let (disk, config, path) = (SimDisk::new(), over_noise(), Path::new(NOISE_KEY));
    disk.create(path).unwrap().write_at(0, &[7; 31]).unwrap();
    let key = noise_key::open(&disk, &config, &config.keys).unwrap();
    assert_eq!(noise_key::read(&durable(&disk), &config).unwrap().as_ref(), Some(&key));
    disk.make_unreadable(path, 0..32);
    noise_key::open(&disk, &config, &config.keys).unwrap_err();
    assert_eq!(disk.contents(path).unwrap(), key.as_bytes());
}

#[test]
fn a_noise_key_that_is_not_on_disk_is_not_used() {
    for operation in [Operation::Create, Operation::Write, Operation::SyncData, Operation::SyncDir] {
        let disk = SimDisk::new();
        disk.inject(Fault::from_now(operation, "", FaultKind::Io));
        noise_key::open(&disk, &over_noise(), &over_noise().keys).unwrap_err();
    }
}

#[test]
fn a_stored_public_key_counts_only_beside_the_watermark_of_the_same_key() {
    let (disk, config) = (SimDisk::new(), plain());
    let [ours, other] = [1, 2].map(|seed| SigningKey::from_bytes(&[seed; 32]).verifying_key().to_bytes());
    let (ours, other, section) = (SchemeKey::Ed25519(ours), SchemeKey::Ed25519(other), &config.keys[1]);
    let recalled =
        |disk: &SimDisk| recall(disk, &config, section, Instant::now()).map(|known| known.public_key);
    note(&disk, &config, section, &ours);
    assert_eq!(recalled(&disk), None, "it is not enrolled");
    let (signer, key) = ("alpha".parse().unwrap(), KeyId::of(&section.chain(), &ours.to_core()));
    let (cluster, floor_height) = (ClusterId([1; 16]), 4);
    let content = NewWatermark {
        signer,
        cluster,
        key,
        floor_height,
        approved: None,
        protocol: interlock_core::Protocol::Cometbft,
    };
    Watermark::create(&disk, &config.state_dir, &section.name, content).unwrap();
    for wrong in [other, SchemeKey::Secp256k1([2; 33])] {
        note(&disk, &config, section, &wrong);
        assert_eq!(recalled(&disk), None);
        note(&disk, &config, section, &ours);
        note(&disk, &config, &config.keys[0], &other);
        assert_eq!(recalled(&durable(&disk)), Some(ours));
    }
}

#[tokio::test(start_paused = true)]
async fn a_token_is_still_renewed_after_a_failure() {
    let (directory, vault) =
        (tempfile::tempdir().unwrap(), std::net::TcpListener::bind("127.0.0.1:0").unwrap());
    let place = format!(
        "[key.store]\nkind = 'vault'\naddress = 'http://{}'\nkey_name = 'val'\nkey_version = 1\ntoken_file = '{}'",
        vault.local_addr().unwrap(),
        directory.path().join("absent").display()
    );
    let key = config(PLAIN, &place).keys.remove(0);
    let keeping =
        keep_token(key.name, key.place, |at| panic!("the known end of the token is replaced: {at:?}"));
    tokio::time::timeout(Duration::from_secs(600), keeping).await.unwrap_err();
}

#[test]
fn the_time_that_a_token_has_left_is_rounded_down() {
    for (seconds, text) in [(86_399, "in 23 hour(s)"), (86_400, "in 1 day(s)"), (1_209_599, "in 13 day(s)")] {
        assert!(expiry_text(Duration::from_secs(seconds)).contains(text), "{seconds}");
    }
}

/// A key store that cannot sign may also stop the next process, and all other keys with it.
#[tokio::test]
async fn no_new_process_would_start_while_a_key_store_fails() {
    let (guard, directory) = (FakeGuard::start(1).await, tempfile::tempdir().unwrap());
    let mood = directory.path().join("mood");
    std::fs::write(&mood, "sign").unwrap();
    let vault = vault::start(7, &mood);
    let mut config = config(PLAIN, "key_file = 'key.json'");
    config.keys[0].place = vault::place(&vault, &directory.path().join("token"));
    config.keys.truncate(1);
    config.keys[0].nodes.truncate(1);
    (config.tls, config.guards) = (guard.tls("alpha", Role::Signer), guard.endpoints.clone());
    (config.state_dir, config.timing.key_store_timeout_ms) = ("/state".into(), 4_000);
    guard.add_key(
        "first",
        "chain-1",
        SigningKey::from_bytes(&[7; 32]).verifying_key().as_bytes(),
        &["alpha"],
        4,
    );
    let disk = Arc::new(SimDisk::new());
    crate::enroll_on(&*disk, &config).await.unwrap();
    let signer = Signer::start_on(disk.clone(), &config, None).await.unwrap();
    assert!(signer.would_start().await);
    signer.shutdown().await;
    std::fs::remove_file(&mood).unwrap();
    let signer = Signer::start_on(disk, &config, None).await.unwrap();
    assert!(!signer.would_start().await);
}
