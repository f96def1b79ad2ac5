//! Ethereum keys, which all signers use at the same time. The host of each signer also runs a second signer process for
//! them, and a validator client that uses it.

use std::fmt::Write as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use blst::min_pk::SecretKey;
use interlock_core::{ChainIdentity, Digest};

use super::keys::key_id;
use super::plan::SIGNER_NAMES;
use super::start::signer_station;
use super::station::Station;
use super::{PlacedValidator, World};
use crate::error::ChaosError;
use crate::load::{
    ClientKey, FIRST_EPOCH, GENESIS_VALIDATORS_ROOT, Network, NetworkPlan, Validator, ValidatorClient,
};
use crate::scenario::Scenario;

/// The address of each of these signers for its client, on the loopback interface of their host.
const ADDRESS: &str = "127.0.0.1:9000";
/// The name of such a key in the guard cluster consists of the first digits of its public key.
const NAME_DIGITS: usize = 16;

/// A test key without any value, which all signers use at the same time.
#[derive(Debug)]
pub(crate) struct EthereumKey {
    /// Index among all keys of the world. Ethereum keys come after the keys with a lease.
    pub(crate) index: usize,
    pub(crate) name: String,
    /// Its key ID in the guard cluster, in hex.
    pub(crate) id: String,
    pub(crate) public_key: [u8; 48],
    secret: SecretKey,
    /// Whether it is added during the run.
    pub(crate) is_late: bool,
}

impl EthereumKey {
    pub(super) fn new(number: usize, scenario: &Scenario) -> Self {
        let index = scenario.load.keys + number;
        let seed = [u8::try_from(index).unwrap_or(u8::MAX); 32];
        let secret = SecretKey::key_gen(&seed, &[]).expect("a seed of 32 bytes is long enough");
        let public_key = secret.sk_to_pk().to_bytes();
        let name = format!("eth-{}", &hex::encode(public_key)[..NAME_DIGITS]);
        let mut root = [0; 32];
        hex::decode_to_slice(GENESIS_VALIDATORS_ROOT, &mut root).expect("64 hex digits");
        let id = key_id(&ChainIdentity::Ethereum { genesis_validators_root: Digest(root) }, &public_key);
        let is_late = scenario.is_late(number, scenario.load.ethereum_keys);
        Self { index, name, id, public_key, secret, is_late }
    }

    pub(crate) fn public_text(&self) -> String {
        hex::encode(self.public_key)
    }

    /// As a signer does.
    #[cfg(test)]
    pub(crate) fn sign(&self, signing_root: &[u8]) -> [u8; 96] {
        self.secret.sign(signing_root, b"BLS_SIG_BLS12381G2_XMD:SHA-256_SSWU_RO_POP_", &[]).to_bytes()
    }
}

/// Shared data of the second signers and their clients.
#[derive(Debug)]
pub(crate) struct Ethereum {
    pub(crate) keys: Vec<EthereumKey>,
    pub(crate) network: Network,
    /// By the index of the signer on the same host.
    pub(crate) signers: Vec<Station>,
}

impl Ethereum {
    pub(crate) fn new(scenario: &Scenario, seed: u64) -> Self {
        let load = &scenario.load;
        let plan = NetworkPlan { slot: load.slot, disagreement: load.disagreement, seed };
        Self {
            keys: (0..load.ethereum_keys).map(|key| EthereumKey::new(key, scenario)).collect(),
            network: Network::begin(plan),
            signers: Vec::new(),
        }
    }
}

/// Adds the keys to the guard cluster, and starts a signer and a client for them on the host of each signer.
pub(super) fn start(world: &mut World, scenario: &Scenario) -> Result<(), ChaosError> {
    if world.ethereum.keys.is_empty() {
        return Ok(());
    }
    world.files.write("network.yaml", &world.ethereum.network.config())?;
    let early: Vec<&EthereumKey> = world.ethereum.keys.iter().filter(|key| !key.is_late).collect();
    write_keys(world, &early)?;
    add_keys(world, &early)?;
    for (index, name) in SIGNER_NAMES.into_iter().enumerate().take(scenario.load.signers) {
        let signer = signer(world, name)?;
        signer.start(&world.lab)?;
        world.ethereum.signers.push(signer);
        let validator = world.start_client(name, index)?;
        world.validators.push(PlacedValidator { signer: index, validator });
    }
    Ok(())
}

/// Sets the keys that the signers use from their next start on.
pub(super) fn write_keys(world: &World, keys: &[&EthereumKey]) -> Result<(), ChaosError> {
    let folder = key_folder(world);
    std::fs::create_dir_all(&folder).map_err(ChaosError::file(&folder))?;
    let configuration = keys.iter().fold(String::new(), |mut text, key| {
        let secret = hex::encode(key.secret.to_bytes());
        let _infallible = write!(text, "---\ntype: file-raw\nprivateKey: \"0x{secret}\"\n");
        text
    });
    world.files.write("ethereum-keys/keys.yaml", &configuration)?;
    Ok(())
}

fn key_folder(world: &World) -> PathBuf {
    world.files.home.join("ethereum-keys")
}

/// Adds keys that never signed.
pub(super) fn add_keys(world: &World, keys: &[&EthereumKey]) -> Result<(), ChaosError> {
    let public_keys: String = keys.iter().map(|key| key.public_text() + "\n").collect();
    let (file, root) = (world.files.write("ethereum-keys.txt", &public_keys)?, GENESIS_VALIDATORS_ROOT);
    let (file, epoch) = (file.to_string_lossy(), FIRST_EPOCH.to_string());
    let mut arguments = vec!["key", "add-all", "--public-keys", &file, "--never-signed", "--epoch", &epoch];
    arguments.extend(["--genesis-validators-root", root]);
    arguments.extend(world.signer_names().flat_map(|name| ["--signer", name]));
    world.insist("a leader who takes Ethereum keys", &arguments).map(drop)
}

/// A signer of all these keys. It is enrolled, but not started.
fn signer(world: &mut World, host: &str) -> Result<Station, ChaosError> {
    let name = format!("{host}-ethereum");
    signer_station(world, host, &name, |world, state| world.ethereum_config(host, &name, state))
}

impl World {
    /// Adds one key as soon as there is a leader. `claim` states what the key may have signed.
    pub(crate) fn add_ethereum_key(&self, key: &EthereumKey, claim: &[&str]) -> Result<(), ChaosError> {
        let public_key = key.public_text();
        let mut arguments = vec!["key", "add", "--name", &key.name, "--public-key", &public_key];
        arguments.extend(["--protocol", "ethereum", "--shared", "on"]);
        arguments.extend(["--genesis-validators-root", GENESIS_VALIDATORS_ROOT]);
        arguments.extend(claim);
        arguments.extend(self.signer_names().flat_map(|name| ["--signer", name]));
        self.insist("a leader who takes an Ethereum key", &arguments).map(drop)
    }

    /// The configuration of a process of signer `name` for all Ethereum keys. The process is called `process`, and its
    /// state is in `state`.
    pub(crate) fn ethereum_config(
        &self,
        name: &str,
        process: &str,
        state: &Path,
    ) -> Result<PathBuf, ChaosError> {
        let (network, keys) = (self.files.home.join("network.yaml"), key_folder(self));
        let ethereum = format!(
            "\n[ethereum]\nnetwork = {network:?}\ngenesis_validators_root = {GENESIS_VALIDATORS_ROOT:?}\nlisten = {ADDRESS:?}\n\
             key_configurations = {keys:?}\n"
        );
        Ok(self.files.write_signer(
            (name, process),
            state,
            self.files.listed_guards(),
            &(self.files.region(name) + &ethereum),
        )?)
    }

    /// Starts a client for all Ethereum keys on a host. `index` is the signer or clone on that host.
    pub(super) fn start_client(&self, host: &str, index: usize) -> Result<Validator, ChaosError> {
        let key = |key: &EthereumKey| ClientKey { index: key.index, public_key: key.public_text() };
        let work = ValidatorClient {
            signer: index,
            target: format!("http://{ADDRESS}").parse().expect("the address of a signer"),
            network: self.ethereum.network.clone(),
            keys: self.ethereum.keys.iter().map(key).collect(),
            provocation: self.plan.provocation,
            answers: Arc::clone(&self.answers),
        };
        Validator::start(self.lab.host(host)?, work)
    }
}
