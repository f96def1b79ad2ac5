//! Numbered keys, and short ways to change them in the guard cluster, in folders and with a key manager.
//!
//! The keys below [`KEYS`] have a file and are in the guard cluster from the beginning.

use super::shares::{PASSWORD, keystore};
use super::*;
use blst::min_pk::SecretKey;
use interlock_client::fake_guard::new_state;
use interlock_core::{ClusterId, State};
use interlock_disk::{RealDisk, SimDisk};
use interlock_signer::{EthereumConfig, enroll_ethereum_on, read_validator_marks};
use interlock_testkit::wait::eventually;
use std::path::PathBuf;
use std::sync::Arc;

/// An Ethereum epoch in the past of mainnet.
pub(super) const EPOCH: u64 = 450_000;
pub(super) const OTHER_CLUSTER: ClusterId = ClusterId([8; 16]);
pub(super) const NOTHING: EthereumClaim = EthereumClaim { slot: None, epochs: None };

pub(super) fn secret(number: usize) -> SecretKey {
    let mut secret = Sha256::digest(format!("interlock test key {number}"));
    secret[0] &= 0x3f;
    SecretKey::from_bytes(&secret).unwrap()
}

pub(super) fn hex_key(number: usize) -> String {
    format!("0x{}", hex::encode(secret(number).sk_to_pk().to_bytes()))
}

pub(super) fn id(number: usize) -> KeyId {
    KeyId::of(&mainnet(), &PublicKey::new(&secret(number).sk_to_pk().to_bytes()).unwrap())
}

pub(super) fn reason() -> Reason {
    Reason::parse("test").unwrap()
}

/// The history of a key whose newest message is [`attestation`] with this target.
pub(super) fn attested(target_epoch: u64) -> EthereumClaim {
    EthereumClaim { slot: None, epochs: Some(ClaimedEpochs { source_epoch: target_epoch - 1, target_epoch }) }
}

pub(super) fn block(slot: u64, root: u8) -> Value {
    let [parent, body] = [1, root].map(|byte| format!("0x{}", hex::encode([byte; 32])));
    json!({
        "type": "BLOCK_V2",
        "fork_info": attestation(1, 1)["fork_info"],
        "beacon_block": {"version": "FULU", "block_header": {
            "slot": slot.to_string(), "proposer_index": "7", "parent_root": parent, "state_root": parent,
            "body_root": body,
        }},
    })
}

pub(super) fn ethereum(config: &mut SignerConfig) -> &mut EthereumConfig {
    config.ethereum.as_mut().unwrap()
}

pub(super) async fn start(config: &SignerConfig) -> EthereumSigner {
    EthereumSigner::start(config, None).await.unwrap()
}

/// The local watermark of a key on disk.
pub(super) fn mark(config: &SignerConfig, number: usize) -> Option<EthereumClaim> {
    let marks = read_validator_marks(&RealDisk, &config.state_dir).unwrap();
    marks.get(&id(number)).map(interlock_core::ethereum::EthereumRecord::claim)
}

impl World {
    /// The configuration of alpha. On a busy machine, it waits for an answer instead of asking again.
    pub(super) fn patient(&self) -> SignerConfig {
        let mut config = self.config("alpha");
        config.timing.attempt_timeout_ms = 2_000;
        config.timing.probe_timeout_ms = 60_000;
        config
    }

    pub(super) async fn enrolled(&self) -> SignerConfig {
        let config = self.patient();
        enroll_ethereum(&config, false).await.unwrap();
        config
    }

    /// Enrolls and starts alpha with its state on a simulated disk.
    pub(super) async fn simulated(&self) -> (SimDisk, SignerConfig, EthereumSigner) {
        let (disk, mut config) = (SimDisk::new(), self.patient());
        config.state_dir = "/state".into();
        config.timing.probe_interval_ms = 50;
        enroll_ethereum_on(Arc::new(disk.clone()), &config, false).await.unwrap();
        let signer = EthereumSigner::start_on(Arc::new(disk.clone()), &config, None).await.unwrap();
        (disk, config, signer)
    }

    /// A request of this type for mainnet.
    pub(super) fn request(&self, type_name: &str) -> &Value {
        let is_it = |vector: &&Value| {
            vector["request"]["type"] == type_name && vector["name"].as_str().unwrap().contains("mainnet")
        };
        &self.vectors.iter().find(is_it).unwrap()["request"]
    }

    pub(super) fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    pub(super) fn write(&self, name: &str, text: &str) {
        std::fs::create_dir_all(self.path(name).parent().unwrap()).unwrap();
        std::fs::write(self.path(name), text).unwrap();
    }

    pub(super) fn write_key(&self, number: usize) {
        let text = format!("type: file-raw\nprivateKey: \"0x{}\"\n", hex::encode(secret(number).to_bytes()));
        self.write(&format!("keys/{number}.yaml"), &text);
    }

    pub(super) fn remove_key(&self, number: usize) {
        std::fs::remove_file(self.path(&format!("keys/{number}.yaml"))).unwrap();
    }

    /// Writes a keystore into the data folder `client` of Nimbus. Returns the file that would disable it.
    pub(super) fn write_client_key(&self, number: usize) -> PathBuf {
        let key = hex_key(number);
        self.write(&format!("client/validators/{key}/keystore.json"), &keystore(&secret(number)).to_string());
        self.write(&format!("client/secrets/{key}"), PASSWORD);
        self.path(&format!("client/validators/{key}/.disable"))
    }

    /// A file that the key manager writes for a key.
    pub(super) fn managed(&self, number: usize, ending: &str) -> PathBuf {
        self.path(&format!("keys/{}.{ending}", hex_key(number)))
    }

    pub(super) fn add(&self, number: usize, claim: EthereumClaim) {
        self.add_changed(number, |add| add.claim = Claim::Ethereum(claim));
    }

    pub(super) fn add_changed(&self, number: usize, change: impl FnOnce(&mut AddKey)) {
        let mut add = addition(&format!("eth-{number}"), &hex_key(number)[2..]);
        add.removed_version = self.guard.shared.inner().state.book().removed_version(id(number));
        change(&mut add);
        changed(&self.guard, &add.into_command(self.guard.cluster()));
    }

    fn change(&self, number: usize, action: impl FnOnce(u64) -> Action) {
        let version = self.guard.shared.inner().state.key(id(number)).unwrap().version;
        changed(
            &self.guard,
            &Command { cluster: self.guard.cluster(), key: id(number), action: action(version) },
        );
    }

    /// Tells the guard cluster what a key signed elsewhere.
    pub(super) fn raise(&self, number: usize, claim: EthereumClaim) {
        let (claim, reason) = (Claim::Ethereum(claim), reason());
        self.change(number, |expected_version| Action::Import {
            expected_version,
            claim,
            jump_confirmed: true,
            reason,
        });
    }

    pub(super) fn retire(&self, number: usize) {
        self.change(number, |expected_version| Action::Retire { expected_version, reason: reason() });
    }

    pub(super) fn remove(&self, number: usize) {
        self.change(number, |expected_version| Action::Remove { expected_version, reason: reason() });
    }

    pub(super) fn backup(&self) -> State {
        self.guard.shared.inner().state.clone()
    }

    /// The guard nodes return with older disks.
    pub(super) fn go_back(&self, backup: State) {
        self.guard.shared.inner().state = backup;
    }

    /// The guard nodes become another cluster. It has these keys, without any history.
    pub(super) fn replace_cluster(&self, numbers: impl IntoIterator<Item = usize>) {
        self.go_back(new_state(OTHER_CLUSTER));
        self.guard.add_shared_key("other", &[1; 48], &["alpha"]);
        for number in numbers {
            self.add(number, NOTHING);
        }
    }
}

pub(super) async fn status_of(signer: &EthereumSigner, number: usize, request: &Value) -> u16 {
    sign(signer, &hex_key(number), request).await.0
}

/// Waits until a session has described the key. Before that, the signer asks the leader for its state.
pub(super) async fn wait_for_description(world: &World, signer: &EthereumSigner, number: usize) {
    eventually("an answer without a leader", async || {
        world.guard.set_leader(None);
        let status = status_of(signer, number, world.request("RANDAO_REVEAL")).await;
        world.guard.set_leader(Some(1));
        (status != 500).then_some(())
    })
    .await;
}

/// Asks for each type of message in the vectors of mainnet. Returns the types that get a signature, sorted.
pub(super) async fn signed_types<'a>(
    world: &'a World,
    signer: &EthereumSigner,
    number: usize,
) -> Vec<&'a str> {
    let of_mainnet =
        world.vectors.iter().filter(|vector| vector["name"].as_str().unwrap().contains("mainnet"));
    let by_type: BTreeMap<&str, &Value> =
        of_mainnet.map(|vector| (vector["request"]["type"].as_str().unwrap(), &vector["request"])).collect();

    let mut signed = Vec::new();
    for (name, request) in by_type {
        if status_of(signer, number, request).await == 200 {
            signed.push(name);
        }
    }
    signed
}

/// Checks that the local watermark refuses the request, whatever the guard cluster would say.
pub(super) async fn assert_refused_here(signer: &EthereumSigner, number: usize, request: &Value) {
    let (status, refusal) = sign(signer, &hex_key(number), request).await;
    assert!(status == 412 && refusal.contains("S7"), "key {number}: {status} {refusal}");
}

pub(super) async fn ask_json(signer: &EthereumSigner, what: &str, body: &Value) -> (u16, Value) {
    let (status, answer) = ask(signer.address(), what, &body.to_string()).await;
    (status, serde_json::from_str(&answer).unwrap())
}

pub(super) fn import_request(numbers: &[usize]) -> Value {
    let keystores: Vec<String> =
        numbers.iter().map(|number| keystore(&secret(*number)).to_string()).collect();
    json!({"keystores": keystores, "passwords": vec![PASSWORD; numbers.len()]})
}

/// Returns the result for this key.
pub(super) async fn import(signer: &EthereumSigner, number: usize) -> Value {
    ask_json(signer, "POST /eth/v1/keystores", &import_request(&[number])).await.1["data"][0].clone()
}

/// Returns the result for this key, and the records of the history.
pub(super) async fn delete(signer: &EthereumSigner, number: usize) -> (Value, Value) {
    let (_, answer) =
        ask_json(signer, "DELETE /eth/v1/keystores", &json!({"pubkeys": [hex_key(number)]})).await;
    (answer["data"][0].clone(), records(&answer))
}

pub(super) fn records(deleted: &Value) -> Value {
    serde_json::from_str::<Value>(deleted["slashing_protection"].as_str().unwrap()).unwrap()["data"].clone()
}

pub(super) fn assert_error(result: &Value, part: &str) {
    assert_eq!(result["status"], "error", "{result}");
    assert!(result["message"].as_str().unwrap().contains(part), "{result}");
}

/// Waits until exactly these checks fail. Returns the data of all checks by their names.
pub(super) async fn wait_for_checks(signer: &EthereumSigner, failing: &[&str]) -> BTreeMap<String, Value> {
    eventually(&format!("the failing checks {failing:?}"), async || {
        let (status, health) = ask_json(signer, "GET /healthcheck", &Value::Null).await;
        let checks = health["checks"].as_array().unwrap();
        let name = |check: &Value| check["id"].as_str().unwrap().to_owned();
        let down: Vec<String> = checks.iter().filter(|check| check["status"] != "UP").map(name).collect();
        if down != failing {
            return Err(health.to_string());
        }
        assert_eq!(status, if failing.is_empty() { 200 } else { 503 }, "{health}");
        Ok(checks.iter().map(|check| (name(check), check["data"].clone())).collect())
    })
    .await
}

/// Moves the clock of this runtime forward.
pub(super) async fn skip(time: Duration) {
    tokio::time::pause();
    tokio::time::advance(time).await;
    tokio::time::resume();
}

/// Lets time pass quickly, for work that waits until its time is over.
pub(super) async fn hurry<T>(work: impl Future<Output = T>) -> T {
    let mut work = Box::pin(work);
    loop {
        if let Ok(done) = timeout(Duration::from_millis(2), &mut work).await {
            return done;
        }
        skip(Duration::from_millis(250)).await;
    }
}
