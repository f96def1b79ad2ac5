//! Each test prepares files with a problem that the doctor must find.

use super::*;
use crate::open::open_key;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use ed25519_dalek::SigningKey;
use interlock_client::TlsFiles;
use interlock_client::fake_guard::Pki;
use interlock_core::cometbft::{Position, Step};
use interlock_core::{Digest, SignerId};
use interlock_disk::RealDisk;
use interlock_gate::watermark::{Mark, NewWatermark, Watermark};
use interlock_proto::Role;
use sha2::Digest as _;
use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

struct Machine {
    directory: tempfile::TempDir,
    tls: TlsFiles,
    pki: Pki,
}

impl Machine {
    /// A signer that is enrolled at floor height 100, and a node with a correct configuration.
    fn new() -> Self {
        let pki = Pki::new();
        let tls = pki.files("alpha", Role::Signer);
        let machine = Self { directory: tempfile::tempdir().unwrap(), tls, pki };
        for directory in ["state", "home/config", "home/data"] {
            fs::create_dir_all(machine.path(directory)).unwrap();
        }
        fs::set_permissions(machine.path("state"), fs::Permissions::from_mode(0o700)).unwrap();
        machine.write("key.json", &key_json(5), 0o600);
        machine.enroll(100, Some(at(120, Step::Precommit)));
        let node =
            "priv_validator_laddr = \"tcp://127.0.0.1:26659\"\n[consensus]\ndouble_sign_check_height = 0\n";
        machine.write("home/config/config.toml", node, 0o644);
        machine.write(
            "home/config/genesis.json",
            r#"{"genesis_time":"x","chain_id":"chain-1","n":[1]}"#,
            0o644,
        );
        machine
    }

    fn enroll(&self, floor_height: u64, approved: Option<Position>) {
        let config = self.config();
        let key = open_key(&config, &config.keys[0]).unwrap().id();
        let approved = approved.map(|position| Mark::new(position, Digest([1; 32])));
        let (signer, cluster) = (SignerId::parse("alpha").unwrap(), ClusterId([1; 16]));
        let protocol = interlock_core::Protocol::Cometbft;
        let new_watermark = NewWatermark { signer, cluster, key, floor_height, approved, protocol };
        Watermark::create(&RealDisk, &self.path("state"), &config.keys[0].name, new_watermark).unwrap();
    }

    fn forget_watermarks(&self) {
        for file in fs::read_dir(self.path("state")).unwrap() {
            fs::remove_file(file.unwrap().path()).unwrap();
        }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    fn write(&self, name: &str, text: &str, mode: u32) {
        fs::write(self.path(name), text).unwrap();
        fs::set_permissions(self.path(name), fs::Permissions::from_mode(mode)).unwrap();
    }

    fn change(&self, name: &str, from: &str, to: &str) {
        let text = fs::read_to_string(self.path(name)).unwrap();
        assert!(text.contains(from), "{name} has no {from:?}");
        fs::write(self.path(name), text.replace(from, to)).unwrap();
    }

    fn config(&self) -> SignerConfig {
        let text = r#"
            state_dir = "state"
            [tls]
            ca = "ca.pem"
            cert = "alpha.pem"
            key = "alpha.key"
            [[guard]]
            id = 1
            address = "127.0.0.1:1"
            [[key]]
            name = "val"
            chain_id = "chain-1"
            key_file = "key.json"
            [[key.node]]
            name = "node-a"
            address = "tcp://10.0.0.5:26659"
        "#;
        let mut config: SignerConfig = toml::from_str(text).unwrap();
        config.resolve_paths(self.directory.path());
        config.tls = self.tls.clone();
        config
    }

    /// All findings that are not good: severity, check and message.
    async fn complaints(&self, states: &[(StateForm, &str)]) -> Vec<(Severity, &'static str, String)> {
        let state_files = states.iter().map(|(form, name)| (*form, self.path(name))).collect();
        let surroundings =
            Surroundings { node_homes: vec![self.path("home")], state_files, ask_guard: false };
        let found = examine(&self.config(), &surroundings).await;
        assert!(found.iter().all(|finding| (finding.severity == Severity::Good) == finding.fix.is_empty()));
        let bad = found.into_iter().filter(|finding| finding.severity > Severity::Good);
        bad.map(|finding| (finding.severity, finding.check, finding.message)).collect()
    }

    async fn only_complaint(&self, states: &[(StateForm, &str)]) -> (Severity, &'static str, String) {
        let mut complaints = self.complaints(states).await;
        assert_eq!(complaints.len(), 1, "{complaints:?}");
        complaints.remove(0)
    }
}

fn at(height: u64, step: Step) -> Position {
    Position { height, round: 0, step }
}

fn key_json(seed: u8) -> String {
    let key = SigningKey::from_bytes(&[seed; 32]);
    let public = key.verifying_key().to_bytes();
    let address = hex::encode_upper(&sha2::Sha256::digest(public)[..20]);
    let (public, private) = (STANDARD.encode(public), STANDARD.encode(key.to_keypair_bytes()));
    let part = |kind: &str, value: String| serde_json::json!({ "type": format!("tendermint/{kind}Ed25519"), "value": value });
    let parts = (part("PubKey", public), part("PrivKey", private));
    serde_json::json!({ "address": address, "pub_key": parts.0, "priv_key": parts.1 }).to_string()
}

#[tokio::test]
async fn a_machine_that_is_set_up_well_has_no_complaint() {
    assert_eq!(Machine::new().complaints(&[]).await, []);
}

#[tokio::test]
async fn a_node_that_would_sign_by_itself_is_found() {
    let machine = Machine::new();
    machine.change("home/config/config.toml", "tcp://127.0.0.1:26659", "");
    let (severity, check, message) = machine.only_complaint(&[]).await;
    assert_eq!((severity, check), (Severity::Wrong, "node-listens"));
    assert!(message.contains("signs with its own key file"), "{message}");
}

#[tokio::test]
async fn a_node_that_nobody_dials_is_a_warning() {
    let machine = Machine::new();
    machine.change("home/config/config.toml", ":26659", ":26660");
    let (severity, check, _) = machine.only_complaint(&[]).await;
    assert_eq!((severity, check), (Severity::Warning, "node-listens"));
}

#[tokio::test]
async fn a_double_sign_check_of_the_node_is_found() {
    let machine = Machine::new();
    machine.change("home/config/config.toml", "height = 0", "height = 10");
    let (severity, check, message) = machine.only_complaint(&[]).await;
    assert_eq!((severity, check), (Severity::Wrong, "double-sign-check"));
    assert!(message.contains("is 10"), "{message}");
}

#[tokio::test]
async fn a_key_left_on_the_node_is_found_and_another_key_is_not() {
    let machine = Machine::new();
    machine.write("home/config/priv_validator_key.json", &key_json(6), 0o600);
    assert_eq!(machine.complaints(&[]).await, []);
    machine.write("home/config/priv_validator_key.json", &key_json(5), 0o600);
    machine.write("home/data/priv_validator_state.json", r#"{"height":"0","round":0,"step":0}"#, 0o600);
    let (severity, check, message) = machine.only_complaint(&[]).await;
    assert_eq!((severity, check), (Severity::Wrong, "key-left"));
    assert!(!message.contains(&STANDARD.encode([5; 32])), "{message}");
}

#[tokio::test]
async fn what_the_node_signed_above_the_watermark_is_found() {
    let machine = Machine::new();
    let state = |height: u64| format!(r#"{{"height":"{height}","round":0,"step":3}}"#);
    machine.write("home/data/priv_validator_state.json", &state(120), 0o600);
    assert_eq!(machine.complaints(&[]).await, []);
    machine.write("home/data/priv_validator_state.json", &state(121), 0o600);
    let (severity, check, message) = machine.only_complaint(&[]).await;
    assert_eq!((severity, check), (Severity::Wrong, "state-file"));
    assert!(message.contains("121") && message.contains("120"), "{message}");
}

/// Bug: if CometBFT starts after its key was moved away, it writes height 0. The doctor read this as "the key never
/// signed".
#[tokio::test]
async fn a_state_at_height_zero_is_found_where_the_record_begins_there_too() {
    let machine = Machine::new();
    machine.write("home/data/priv_validator_state.json", r#"{"height":"0","round":0,"step":0}"#, 0o600);
    assert_eq!(machine.complaints(&[]).await, []);
    machine.forget_watermarks();
    machine.enroll(0, None);
    let (severity, check, message) = machine.only_complaint(&[]).await;
    assert_eq!((severity, check), (Severity::Warning, "state-file"));
    assert!(message.contains("a node without a key file writes such a state"), "{message}");
}

#[tokio::test]
async fn steps_of_the_wrong_signer_are_found() {
    let machine = Machine::new();
    machine.write("tmkms.json", r#"{"height":"90","round":"0","step":3}"#, 0o600);
    let (severity, check, message) = machine.only_complaint(&[(StateForm::Tmkms, "tmkms.json")]).await;
    assert_eq!((severity, check), (Severity::Wrong, "state-file"));
    assert!(message.contains('3'), "{message}");
}

#[tokio::test]
async fn another_chain_is_found() {
    let machine = Machine::new();
    machine.change("home/config/genesis.json", "chain-1", "chain-2");
    let (severity, check, message) = machine.only_complaint(&[]).await;
    assert_eq!((severity, check), (Severity::Wrong, "chain-id"));
    assert!(message.contains("chain-2") && message.contains("chain-1"), "{message}");
}

#[tokio::test]
async fn permissions_that_let_others_in_are_found() {
    let machine = Machine::new();
    fs::set_permissions(machine.path("state"), fs::Permissions::from_mode(0o777)).unwrap();
    assert_eq!(machine.only_complaint(&[]).await.1, "state-dir");
    fs::set_permissions(machine.path("state"), fs::Permissions::from_mode(0o700)).unwrap();
    fs::set_permissions(machine.path("key.json"), fs::Permissions::from_mode(0o644)).unwrap();
    let (severity, check, message) = machine.only_complaint(&[]).await;
    assert_eq!((severity, check), (Severity::Wrong, "key-file"));
    assert!(message.contains("0644"), "{message}");
}

/// Bug: without the guard cluster, the doctor did not check the certificate.
#[tokio::test]
async fn a_certificate_that_a_start_refuses_is_found_without_the_guard() {
    let mut machine = Machine::new();
    machine.tls = machine.pki.files("ops", Role::Operator);
    let (severity, check, message) = machine.only_complaint(&[]).await;
    assert_eq!((severity, check), (Severity::Wrong, "certificate"));
    assert!(message.contains("operator ops"), "{message}");
}

#[tokio::test]
async fn a_missing_watermark_and_that_of_another_key_are_found() {
    let machine = Machine::new();
    machine.write("key.json", &key_json(6), 0o600);
    let (severity, check, _) = machine.only_complaint(&[]).await;
    assert_eq!((severity, check), (Severity::Wrong, "watermark"));
    machine.forget_watermarks();
    let (severity, check, message) = machine.only_complaint(&[]).await;
    assert_eq!((severity, check), (Severity::Wrong, "watermark"));
    assert!(message.contains("val"), "{message}");
}

#[tokio::test]
async fn what_cannot_be_looked_at_is_never_good() {
    let machine = Machine::new();
    fs::remove_file(machine.path("home/config/genesis.json")).unwrap();
    assert_eq!(machine.only_complaint(&[]).await.0, Severity::Warning);
    fs::remove_file(machine.path("home/config/config.toml")).unwrap();
    assert_eq!(machine.only_complaint(&[]).await.1, "node-config");
    assert!(!Path::new(&machine.path("home/config/config.toml")).exists());
}

#[tokio::test]
async fn a_second_section_and_a_renamed_one_are_found() {
    let machine = Machine::new();
    let mut config = machine.config();
    config.keys.push(config.keys[0].clone());
    config.keys[1].name = "renamed".parse().unwrap();
    let wrong = async |config: &SignerConfig| {
        let mut found = examine(config, &Surroundings::default()).await;
        found.retain(|finding| finding.severity == Severity::Wrong && finding.about == "renamed");
        found.into_iter().map(|finding| finding.message).collect::<Vec<_>>().join("; ")
    };
    let found = wrong(&config).await;
    assert!(found.contains("section val is for the same key"), "{found}");
    config.keys.remove(0);
    let found = wrong(&config).await;
    assert!(found.contains("still called") && found.contains("val.watermark"), "{found}");
}

#[test]
fn a_state_directory_is_wrong_if_it_is_absent_or_another_user_can_write_to_it() {
    let directory = tempfile::tempdir().unwrap();
    let looked = |path: &Path| {
        let mut findings = Vec::new();
        own_files::check_state_dir(path, &mut findings);
        findings[0].severity
    };
    for (mode, expected) in [(0o755, Severity::Good), (0o720, Severity::Wrong), (0o702, Severity::Wrong)] {
        fs::set_permissions(directory.path(), fs::Permissions::from_mode(mode)).unwrap();
        assert_eq!(looked(directory.path()), expected, "{mode:o}");
    }
    assert_eq!(looked(&directory.path().join("absent")), Severity::Wrong);
}

#[test]
fn all_keys_are_compared_also_behind_one_that_does_not_open() {
    let key = |name: &str, chain_id: &str, cluster: Option<u8>| OwnKey {
        name: name.to_owned(),
        chain_id: chain_id.to_owned(),
        public_key: cluster.map(|_| SchemeKey::Ed25519([1; 32])),
        watermark: cluster.map(|cluster| OwnWatermark {
            cluster: ClusterId([cluster; 16]),
            key: KeyId([1; 32]),
            floor_height: 0,
            newest: None,
        }),
    };
    let keys = [
        key("closed", "one", None),
        key("first", "one", Some(1)),
        key("other-chain", "two", Some(1)),
        key("other-cluster", "three", Some(2)),
        key("twice", "one", Some(1)),
    ];
    let mut findings = Vec::new();
    own_files::check_sections(&keys, &mut findings);
    own_files::check_clusters(&keys, &mut findings);
    let found: Vec<_> = findings.iter().map(|found| (found.severity, found.about.as_str())).collect();
    assert_eq!(found, [(Severity::Wrong, "twice"), (Severity::Wrong, "other-cluster")]);
}

/// A new enrollment forgets what only this signer knows.
#[tokio::test]
async fn a_damaged_watermark_is_not_reported_as_missing() {
    let machine = Machine::new();
    machine.write("state/val.watermark", "damaged", 0o600);
    let found = examine(&machine.config(), &Surroundings::default()).await;
    let found = found.iter().find(|finding| finding.check == "watermark").unwrap();
    assert!(found.severity == Severity::Wrong && found.fix.starts_with("do not enroll again"), "{found:?}");
}

/// Bug: the doctor said that the watermark covers the file, or advised to import it.
#[tokio::test]
async fn a_state_file_of_another_chain_is_not_compared() {
    let machine = Machine::new();
    let state = |chain: &str| {
        let msg_type = interlock_privval::SignedMsgType::Precommit.into();
        let vote = interlock_privval::Vote { msg_type, height: 7, ..Default::default() };
        let sign_bytes = hex::encode(interlock_privval::vote_sign_bytes(chain, &vote));
        format!(r#"{{"height":"7","round":0,"step":3,"signbytes":"{sign_bytes}"}}"#)
    };
    let given = [(StateForm::Cometbft, "old.json")];
    machine.write("old.json", &state("chain-1"), 0o600);
    assert_eq!(machine.complaints(&given).await, []);
    machine.write("old.json", &state("chain-2"), 0o600);
    let (severity, _, message) = machine.only_complaint(&given).await;
    assert!(
        severity == Severity::Wrong && message.contains("chain-1") && message.contains("chain-2"),
        "{message}"
    );
    machine.write("home/data/priv_validator_state.json", &state("chain-2"), 0o600);
    let (severity, _, message) = machine.only_complaint(&[]).await;
    assert!(severity == Severity::Warning && message.contains("chain-2"), "{message}");
}

#[tokio::test]
async fn a_whole_key_and_another_share_beside_a_share_are_found_by_their_content() {
    let machine = Machine::new();
    let shares = interlock_keystores::split_key_file(&machine.path("key.json"), 2, 3).unwrap().texts;
    machine.write("share.json", &shares[0], 0o600);
    machine.write("state/notes.txt", &shares[1], 0o600);
    machine.write("other-key.json", &key_json(6), 0o600);
    let mut config = machine.config();
    let store = format!("file = {:?}\nthreshold = 2", machine.path("share.json"));
    config.keys[0].place = interlock_keystores::KeyPlace::Share(toml::from_str(&store).unwrap());
    let left = async || {
        let surroundings = Surroundings { node_homes: Vec::new(), state_files: Vec::new(), ask_guard: false };
        let found = examine(&config, &surroundings).await.into_iter();
        found.filter(|finding| finding.check == "key-left").map(|finding| finding.message).collect::<Vec<_>>()
    };
    let found = left().await;
    assert!(
        found.len() == 2 && found[0].contains("whole key") && found[1].contains("second share"),
        "{found:?}"
    );
    for file in ["key.json", "state/notes.txt"] {
        fs::remove_file(machine.path(file)).unwrap();
    }
    assert_eq!(left().await, [""; 0]);
}

/// The files are those of sei-chain 6.6.2, and of the sources that the table of chains names.
#[tokio::test]
async fn the_traps_of_chains_are_found() {
    use Severity::{Warning, Wrong};
    const SEI: &str = "[priv-validator]\nladdr = 'tcp://127.0.0.1:26659'\n[consensus]\n";
    let sei = |mode, height| {
        ("home/config/config.toml", format!("mode = '{mode}'\n{SEI}double-sign-check-height = {height}"))
    };
    let namada = |laddr| ("config.toml", format!("[ledger.cometbft]\npriv_validator_laddr = '{laddr}'"));
    let key = |seed| ("home/config/priv_validator_key.json", key_json(seed));
    let needs = |severity| (severity, "chain-needs");

    for (chain_id, file, expected) in [
        ("pacific-1", Some(sei("validator", 0)), vec![]),
        ("pacific-1", Some(sei("full", 0)), vec![needs(Wrong)]),
        ("pacific-1", Some(sei("validator", 10)), vec![(Wrong, "double-sign-check")]),
        ("namada.5f", Some(namada("tcp://127.0.0.1:26659")), vec![]),
        ("namada.5f", Some(namada("")), vec![needs(Wrong)]),
        ("namada.5f", None, vec![needs(Warning)]),
        ("story-1", None, vec![needs(Wrong), needs(Warning)]),
        ("story-1", Some(key(6)), vec![needs(Warning)]),
        ("story-1", Some(key(5)), vec![(Wrong, "key-left"), needs(Warning)]),
        ("heimdallv2-137", None, vec![needs(Wrong)]),
        ("heimdallv2-137", Some(key(6)), vec![needs(Wrong)]),
        ("heimdallv2-137", Some(key(5)), vec![(Warning, "key-left")]),
        ("bbn-1", None, vec![needs(Warning)]),
        ("dydx-mainnet-1", None, vec![needs(Warning)]),
    ] {
        let machine = Machine::new();
        machine.change("home/config/genesis.json", "chain-1", chain_id);
        file.iter().for_each(|(name, text)| machine.write(name, text, 0o600));

        let found = machine.complaints(&[]).await.into_iter().map(|(severity, check, _)| (severity, check));
        // The signer of this machine has another chain ID, and the node has no state file.
        let found: Vec<_> = found.filter(|(_, check)| !["chain-id", "state-file"].contains(check)).collect();
        assert_eq!(found, expected, "{chain_id} {file:?}");
    }
}

#[test]
fn a_key_store_that_is_too_small_for_the_raw_bytes_of_its_chain_is_named() {
    let mut key = Machine::new().config().keys.remove(0);
    let file = key.place.clone();
    let kms =
        "kind = 'aws_kms'\nkey_arn = 'arn:aws:kms:eu-central-1:123456789012:key/1'\ncredentials_file = 'c'";
    let kms: interlock_keystores::KeyPlace = toml::from_str(kms).unwrap();

    for (chain_id, place, is_named) in
        [("celestia", &kms, true), ("celestia", &file, false), ("chain-1", &kms, false)]
    {
        (key.chain_id, key.place) = (chain_id.parse().unwrap(), place.clone());
        let found = chain_needs::check_store(&key);
        assert_eq!(found.is_some_and(|found| found.message.contains("4096")), is_named, "{chain_id} {place}");
    }
}
