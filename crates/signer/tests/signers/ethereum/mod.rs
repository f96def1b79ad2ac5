//! Validator clients of Ethereum ask two signers that share their keys, over HTTP.

mod absent;
mod beacon_node;
mod costs;
mod enrollment;
mod folders;
mod health;
mod imports;
mod kept;
mod key_manager;
mod permissions;
mod reloads;
mod server;
mod shares;
mod signing;
mod sources;
mod stopped;
mod support;
mod witness;

use interlock_checker::{Begin, Bytes, Check, Clock, Event, FORMAT, Floors, History, Scheme, Signed};
use interlock_client::fake_guard::{CLUSTER, FakeGuard, Inner, PATIENCE};
use interlock_core::command::AddKey;
use interlock_core::ethereum::{ClaimedEpochs, EthereumClaim};
use interlock_core::{
    Action, ChainIdentity, Claim, Command, Digest, KeyId, KeyName, Policy, Protocol, PublicKey, Reason,
    SignerId,
};
use interlock_proto::Role;
use interlock_signer::{EthereumError, EthereumSigner, SignerConfig, enroll_ethereum, enroll_ethereum_again};
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::time::Duration;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};

const MAINNET: &str = "4b363db94e286120d76eb905340fdd4e54bfe9f06bf33ff6cf5ad27f511bfe95";
const VECTORS: &str = include_str!("../../../../messages/tests/ethereum/vectors/requests.json");
const KEYS: usize = 5;
/// A keystore with another key, and with few rounds.
const KEYSTORE: &str = r#"{"crypto": {
"kdf": {"function": "pbkdf2", "params": {"c": 16, "dklen": 32, "prf": "hmac-sha256",
"salt": "ec18eac8d758b1eba52d3c10d39adc6dd9806472cb4ae069635d383d9086a513"}, "message": ""},
"checksum": {"function": "sha256", "params": {},
"message": "ca05c6597ba7d50e6af482e32c8ae15516b622411b66be3189d0a68948781d85"},
"cipher": {"function": "aes-128-ctr", "params": {"iv": "a4e167a76a05add8a8654c169b07b044"},
"message": "e3798c62fd77e9656d8e2ec14696f0a1f2a99072cbe3dfcc4dbb9274ab012f93"}},
"path": "m/12381/3600/0/0/0", "uuid": "998451a6-3337-4184-a27e-325231bbb54a", "version": 4}"#;
const OF_KEYSTORE: &str =
    "840201d189443164b2a148e5e27f8bbcc6364d4e75f3be914d5b683901bf50bbb715c0ff79ecbcd395e689476db2fa39";

struct World {
    guard: FakeGuard,
    directory: tempfile::TempDir,
    vectors: Vec<Value>,
}

impl World {
    /// A guard cluster with the keys of the vectors, for the signers alpha and beta.
    async fn new() -> Self {
        let guard = FakeGuard::start(3).await;
        // This activates the rules for shared keys.
        guard.add_shared_key("other", &[1; 48], &["alpha"]);
        let directory = tempfile::tempdir().unwrap();
        let vectors: Vec<Value> = serde_json::from_str(VECTORS).unwrap();
        std::fs::create_dir(directory.path().join("keys")).unwrap();
        for (number, vector) in vectors.iter().enumerate().take(KEYS) {
            let mut secret = Sha256::digest(format!("interlock test key {number}"));
            secret[0] &= 0x3f;
            let text = format!("type: file-raw\nprivateKey: \"0x{}\"\n", hex::encode(secret));
            std::fs::write(directory.path().join(format!("keys/{number}.yaml")), text).unwrap();
            add_key(&guard, &format!("eth-{number}"), &vector["public_key"].as_str().unwrap()[2..]);
        }
        Self { guard, directory, vectors }
    }

    fn config(&self, signer: &str) -> SignerConfig {
        let tls = self.guard.tls(signer, Role::Signer);
        let [ca, cert, key] = [&tls.ca, &tls.cert, &tls.key].map(|path| path.display());
        let mut text = format!(
            "state_dir = 'state-{signer}'\n[tls]\nca = '{ca}'\ncert = '{cert}'\nkey = '{key}'\n\
             [ethereum]\nlisten = '127.0.0.1:0'\nkey_configurations = 'keys'\nkey_manager = true\n\
             voluntary_exits = 'allow'\ndeposits = 'allow'\n"
        );
        for guard in &self.guard.endpoints {
            text.push_str(&format!("[[guard]]\nid = {}\naddress = '{}'\n", guard.id, guard.address));
        }
        let mut config: SignerConfig = toml::from_str(&text).unwrap();
        config.resolve_paths(self.directory.path());
        config
    }

    /// The same for mainnet from a file, which does not have the time of slot 0. Some vectors are from the future.
    fn config_without_time(&self, signer: &str) -> SignerConfig {
        let file = self.directory.path().join("mainnet.yaml");
        let network = "PRESET_BASE: mainnet\nGENESIS_FORK_VERSION: '0x00000000'\nCAPELLA_FORK_VERSION: '0x03000000'\n\
                       DENEB_FORK_EPOCH: 269568\nGLOAS_FORK_VERSION: '0x07000000'\nSECONDS_PER_SLOT: 12\n";
        std::fs::write(&file, network).unwrap();
        let mut config = self.config(signer);
        let ethereum = config.ethereum.as_mut().unwrap();
        ethereum.network = file.to_str().unwrap().to_owned();
        ethereum.genesis_validators_root = Some(MAINNET.to_owned());
        config
    }

    async fn start(&self, signer: &str) -> EthereumSigner {
        EthereumSigner::start(&self.config(signer), None).await.unwrap()
    }

    fn key(&self, number: usize) -> &str {
        self.vectors[number]["public_key"].as_str().unwrap()
    }

    fn key_id(&self, number: usize) -> KeyId {
        KeyId::of(&mainnet(), &PublicKey::new(&hex::decode(&self.key(number)[2..]).unwrap()).unwrap())
    }
}

fn mainnet() -> ChainIdentity {
    let root = hex::decode(MAINNET).unwrap().try_into().unwrap();
    ChainIdentity::Ethereum { genesis_validators_root: Digest(root) }
}

fn add_key(guard: &FakeGuard, name: &str, public_key: &str) {
    changed(guard, &addition(name, public_key).into_command(CLUSTER));
}

fn changed(guard: &FakeGuard, command: &Command) {
    let verdict = guard.shared.apply(command);
    assert!(!verdict.is_denied(), "{verdict:?}");
}

fn addition(name: &str, public_key: &str) -> AddKey {
    AddKey {
        name: KeyName::parse(name).unwrap(),
        chain: mainnet(),
        public_key: PublicKey::new(&hex::decode(public_key).unwrap()).unwrap(),
        signers: ["alpha", "beta"].map(|signer| SignerId::parse(signer).unwrap()).into_iter().collect(),
        claim: Claim::Ethereum(EthereumClaim::default()),
        // The vectors cover the whole history of the chain.
        policy: Policy { shared: true, max_jump_heights: u64::MAX, ..Policy::of(Protocol::Ethereum) },
        removed_version: None,
        old_cluster: None,
    }
}

/// Sends a request. Returns status and body of the answer.
async fn ask(address: SocketAddr, what: &str, body: &str) -> (u16, String) {
    let exchange = async {
        let mut stream = TcpStream::connect(address).await.unwrap();
        let length = body.len();
        let request = format!(
            "{what} HTTP/1.1\r\nHost: {address}\r\nConnection: close\r\nContent-Length: {length}\r\n\r\n{body}"
        );
        stream.write_all(request.as_bytes()).await.unwrap();
        let mut answer = String::new();
        stream.read_to_string(&mut answer).await.unwrap();
        answer
    };
    let answer = timeout(PATIENCE, exchange).await.expect("no answer");
    let (head, body) = answer.split_once("\r\n\r\n").unwrap();
    (head.split(' ').nth(1).unwrap().parse().unwrap(), body.to_owned())
}

async fn sign(signer: &EthereumSigner, key: &str, request: &Value) -> (u16, String) {
    ask(signer.address(), &format!("POST /api/v1/eth2/sign/{key}"), &request.to_string()).await
}

fn attestation(target: u64, root: u8) -> Value {
    json!({
        "type": "ATTESTATION",
        "fork_info": {
            "fork": {"previous_version": "0x06000000", "current_version": "0x06000000", "epoch": "0"},
            "genesis_validators_root": format!("0x{MAINNET}"),
        },
        "attestation": {
            "slot": (target * 32).to_string(), "index": "0", "beacon_block_root": format!("0x{}", hex::encode([root; 32])),
            "source": {"epoch": (target - 1).to_string(), "root": format!("0x{}", "01".repeat(32))},
            "target": {"epoch": target.to_string(), "root": format!("0x{}", "02".repeat(32))},
        },
    })
}

#[tokio::test]
async fn every_type_of_request_is_signed_over_http() {
    let world = World::new().await;
    let config = world.config_without_time("alpha");
    std::fs::create_dir(&config.state_dir).unwrap();
    let error = EthereumSigner::start(&config, None).await.unwrap_err();
    assert!(matches!(error, EthereumError::NotEnrolled { .. }), "{error}");
    let enrolled = enroll_ethereum(&config, false).await.unwrap();
    assert_eq!((enrolled.cluster, enrolled.enrolled, enrolled.failures), (CLUSTER, KEYS, 0));
    let again = enroll_ethereum(&config, false).await.unwrap_err();
    assert!(matches!(again, EthereumError::AlreadyEnrolled { keys: KEYS }), "{again}");
    let signer = EthereumSigner::start(&config, None).await.unwrap();

    let mut signed = BTreeSet::new();
    for vector in world.vectors.iter().filter(|vector| vector["name"].as_str().unwrap().contains("mainnet")) {
        let (name, request) = (vector["name"].as_str().unwrap(), &vector["request"]);
        let kind = request["type"].as_str().unwrap();
        let answer = sign(&signer, vector["public_key"].as_str().unwrap(), request).await;
        // The same key has just attested a later epoch.
        if kind == "ATTESTATION" && name.contains("before the fork") {
            assert_eq!(answer.0, 412, "{name}: {}", answer.1);
        } else {
            assert_eq!(answer, (200, vector["signature"].as_str().unwrap().to_owned()), "{name}");
            signed.insert(kind);
        }
    }
    assert!(signed.len() > 15 && signed.contains("BLOCK_V2") && signed.contains("ATTESTATION"), "{signed:?}");
    let address = signer.address();
    let (status, keys) = ask(address, "GET /api/v1/eth2/publicKeys", "").await;
    let keys: BTreeSet<String> = serde_json::from_str(&keys).unwrap();
    assert_eq!((status, keys), (200, (0..KEYS).map(|number| world.key(number).to_owned()).collect()));
    assert_eq!(ask(address, "GET /upcheck", "").await, (200, "OK".to_owned()));
    assert_eq!(sign(&signer, &format!("0x{OF_KEYSTORE}"), &attestation(9, 1)).await.0, 404);
    assert_eq!(sign(&signer, world.key(0), &json!({"type": "ATTESTATION"})).await.0, 400);
    signer.shutdown().await;
}

/// An independent reader checks the tap. It must have every signature of a block or an attestation.
#[tokio::test]
async fn the_tap_has_what_was_signed_before_its_answer_leaves() {
    let world = World::new().await;
    enroll_ethereum(&world.config_without_time("alpha"), false).await.unwrap();
    let tap = world.directory.path().join("tap");
    let signer = EthereumSigner::start(&world.config_without_time("alpha"), Some(&tap)).await.unwrap();
    let mut answered = Vec::new();
    for vector in world.vectors.iter().filter(|vector| vector["name"].as_str().unwrap().contains("mainnet")) {
        let (key, request) = (vector["public_key"].as_str().unwrap(), &vector["request"]);
        let (status, signature) = sign(&signer, key, request).await;
        if status == 200 && ["BLOCK", "BLOCK_V2", "ATTESTATION"].contains(&request["type"].as_str().unwrap())
        {
            answered.push((key[2..].to_owned(), signature[2..].to_owned()));
        }
    }
    assert!(answered.len() > 5, "{answered:?}");

    let begin = Begin {
        format: FORMAT,
        what: "the tap".to_owned(),
        clock: Clock::AppliedAnytime,
        floors: Floors::default(),
    };
    let mut history = History::default();
    history.push(0, "test", Event::Begin(begin));
    for number in 0..KEYS {
        let public_key = Bytes(hex::decode(&world.key(number)[2..]).unwrap());
        history.push(
            0,
            "test",
            Event::Key(interlock_checker::Key {
                key: public_key.to_string(),
                public_key,
                scheme: Scheme::EthereumBls,
                chain: "mainnet".to_owned(),
                windows: false,
                within_ns: None,
            }),
        );
    }
    let text = std::fs::read_to_string(&tap).unwrap();
    for (line, (key, signature)) in text.lines().zip(&answered) {
        let line: Value = serde_json::from_str(line).unwrap();
        assert_eq!((&line["public_key"], &line["signature"]), (&json!(key), &json!(signature)));
        assert_eq!(line["incarnation"], signer.holder().incarnation.to_string());
        let bytes = |name: &str| Bytes(hex::decode(line[name].as_str().unwrap()).unwrap());
        let sign_bytes = bytes("sign_bytes");
        let holder = signer.holder().to_string();
        let signed = Signed { key: key.clone(), holder, sign_bytes, signature: bytes("signature") };
        history.push(1, "tap", Event::Signed(signed));
    }
    history.push(2, "test", Event::End {});
    let report = history.check();
    assert_eq!(report.counts.signatures, answered.len() as u64, "{report}");
    assert!(report.violations.iter().all(|violation| violation.check == Check::Unapproved), "{report}");

    // If a signature cannot be recorded, it is not sent.
    signer.shutdown().await;
    let signer =
        EthereumSigner::start(&world.config_without_time("alpha"), Some("/dev/full".as_ref())).await.unwrap();
    let (status, answer) = sign(&signer, world.key(0), &attestation(900_000, 1)).await;
    assert_eq!(status, 500, "{answer}");
    assert!(answer.contains("/dev/full"), "{answer}");
}

#[tokio::test]
async fn two_signers_of_a_key_never_sign_two_votes_and_a_killed_one_comes_back() {
    let world = World::new().await;
    for signer in ["alpha", "beta"] {
        enroll_ethereum(&world.config(signer), false).await.unwrap();
    }
    let (alpha, beta) = (world.start("alpha").await, world.start("beta").await);
    let key = world.key(0);
    let (status, signature) = sign(&alpha, key, &attestation(400_000, 1)).await;
    assert_eq!(status, 200, "{signature}");
    let (status, refusal) = sign(&beta, key, &attestation(400_000, 2)).await;
    assert!(status == 412 && refusal.contains("R11"), "{refusal}");
    // A refused message leaves no mark that would stop the approved message.
    assert_eq!(sign(&beta, key, &attestation(400_000, 1)).await, (200, signature.clone()));

    // This is like a crash. The marks of alpha are on its disk, whatever the guard cluster says.
    drop(alpha);
    assert_eq!(sign(&beta, key, &attestation(400_001, 1)).await.0, 200);
    let alpha = world.start("alpha").await;
    let (status, refusal) = sign(&alpha, key, &attestation(400_000, 2)).await;
    assert!(status == 412 && refusal.contains("S7"), "{refusal}");

    // All attesters of a slot ask at once, while no guard node leads.
    world.guard.set_leader(None);
    let asked = world.guard.shared.inner().asked.len();
    let request = attestation(400_002, 1);
    let ask_all = async {
        let answers = (0..KEYS).map(|number| sign(&alpha, world.key(number), &request));
        futures(answers).await
    };
    let elect = async {
        world.guard.wait("a request", |inner| (inner.asked.len() > asked).then_some(())).await;
        world.guard.set_leader(Some(2));
    };
    let (answers, ()) = tokio::join!(ask_all, elect);
    let statuses: BTreeMap<u16, usize> = answers.iter().fold(BTreeMap::new(), |mut counts, (status, _)| {
        *counts.entry(*status).or_default() += 1;
        counts
    });
    assert_eq!(statuses, BTreeMap::from([(200, KEYS)]), "{answers:?}");
    world.guard.set_leader(None);
    assert_eq!(sign(&alpha, key, &attestation(400_003, 1)).await.0, 500);
    world.guard.set_leader(Some(1));
    // The outcome of this request is unknown, so no other message is signed there.
    assert_eq!(sign(&alpha, key, &attestation(400_003, 1)).await.0, 200);

    world.guard.freeze(world.key_id(0));
    assert_eq!(sign(&alpha, key, &attestation(400_004, 1)).await.0, 412);
}

/// Waits for all futures at the same time.
async fn futures<T>(all: impl Iterator<Item = impl Future<Output = T>>) -> Vec<T> {
    let mut all: Vec<_> = all.map(|one| (Box::pin(one), None)).collect();
    std::future::poll_fn(|context| {
        for (one, done) in &mut all {
            if done.is_none()
                && let std::task::Poll::Ready(answer) = one.as_mut().poll(context)
            {
                *done = Some(answer);
            }
        }
        if all.iter().all(|(_, done)| done.is_some()) {
            std::task::Poll::Ready(())
        } else {
            std::task::Poll::Pending
        }
    })
    .await;
    all.into_iter().filter_map(|(_, done)| done).collect()
}

/// Bug: after a mistyped `--epoch`, the key never signed again on the signers that were enrolled with it.
#[tokio::test]
async fn a_mistyped_epoch_has_a_way_out_on_signers_too() {
    let world = World::new().await;
    let add_again = |expected_version, target_epoch| {
        let (cluster, key, reason) = (CLUSTER, world.key_id(0), Reason::parse("mistyped").unwrap());
        changed(&world.guard, &Command { cluster, key, action: Action::Remove { expected_version, reason } });
        let epochs = ClaimedEpochs { source_epoch: 0, target_epoch };
        let add = AddKey {
            claim: Claim::Ethereum(EthereumClaim { slot: None, epochs: Some(epochs) }),
            removed_version: Some(expected_version + 1),
            ..addition("eth-0", &world.key(0)[2..])
        };
        changed(&world.guard, &add.into_command(CLUSTER));
    };
    add_again(1, 70_000_000);
    let config = world.config("alpha");
    enroll_ethereum(&config, false).await.unwrap();
    let signer = world.start("alpha").await;
    let request = attestation(400_000, 1);
    let (status, refusal) = sign(&signer, world.key(0), &request).await;
    assert!(status == 412 && refusal.contains("S7"), "{refusal}");
    assert_eq!(sign(&signer, world.key(1), &request).await.0, 200);
    drop(signer);
    let nothing = enroll_ethereum_again(&config).await.unwrap_err();
    assert!(matches!(nothing, EthereumError::NothingAgain), "{nothing}");

    add_again(3, 399_999);
    let again = enroll_ethereum_again(&config).await.unwrap();
    assert_eq!((again.enrolled, again.already), (1, KEYS - 1));
    let signer = world.start("alpha").await;
    assert_eq!(sign(&signer, world.key(0), &request).await.0, 200);
    let (status, refusal) = sign(&signer, world.key(1), &attestation(400_000, 2)).await;
    assert!(status == 412 && refusal.contains("S7"), "{refusal}");
}
