//! A small installation for each test: guard nodes, signers, validator nodes.
//!
//! All waits are for conditions, with one long time limit. The failure detector has longer timeouts than by default, so
//! that a busy test machine alone causes no failover. `real-chain` and the demo run with the defaults.

use std::io::Write as _;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use interlock_testkit::cluster::{Cluster, KEY_NAME, KeyPlan, KeyView, NODE_IDS, SignerPlan};
use interlock_testkit::files::validator_key_file;
use interlock_testkit::history::{Entry, read_tap};
use interlock_testkit::wait::{Seen, wait_until};
use interlock_toychain::{Address, Chain, ChainConfig, DoubleSignOutcome, Event, SigningKey};
use tempfile::TempDir;
use tokio::runtime::Runtime;
use tokio::sync::broadcast;

use interlock_testkit::program::interlock;

/// A condition that takes this long never becomes true.
pub(crate) const DEADLINE: Duration = Duration::from_secs(40);
pub(crate) const CHAIN_ID: &str = "chaos-1";
/// The signers, highest priority first. Each serves the validator node with the same index.
pub(crate) const SIGNERS: [&str; 2] = ["alpha", "beta"];
/// The signers of a split key.
pub(crate) const THREE_SIGNERS: [&str; 3] = ["alpha", "beta", "gamma"];

pub(crate) const PATIENT_SETTINGS: &str = "\n[failover]\nsession_grace_ms = 1000\nheartbeat_timeout_ms = 2000\nnode_grace_ms = 1000\n\
     \n[timing]\nheartbeat_interval_ms = 100\nelection_timeout_min_ms = 600\nelection_timeout_max_ms = 1200\n";
/// The chain waits only briefly for our vote, so heights also pass in tests in which the key stops signing.
const PRECOMMIT_WAIT_MS: u64 = 400;

/// Everything that runs. Dropping it ends all processes. After a failure, its files are kept.
pub(crate) struct World {
    chain: Option<Chain>,
    pub(crate) cluster: Cluster,
    pub(crate) runtime: Runtime,
    pub(crate) key: SigningKey,
    addresses: Vec<Address>,
    taps: Vec<PathBuf>,
    directory: TempDir,
}

impl Drop for World {
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.directory.disable_cleanup(true);
            eprintln!("logs and state of this test are kept in {}", self.directory.path().display());
        }
    }
}

impl World {
    /// Starts everything, and waits until heights pass.
    pub(crate) fn running() -> Self {
        let mut world = Self::created(SIGNERS.len());
        world.cluster.start_all().unwrap();
        world.begin();
        world.sign_on(2);
        world
    }

    /// Writes the files and starts the validator nodes, but neither guard nodes nor signers.
    pub(crate) fn created(validator_nodes: usize) -> Self {
        Self::created_with(interlock(), validator_nodes, &SIGNERS)
    }

    /// Like [`Self::created`], with another program and other signers.
    pub(crate) fn created_with(program: &Path, validator_nodes: usize, names: &[&str]) -> Self {
        // On a busy machine, the chain passes a holder that is well. That must not move the lease.
        Self::configured(program, validator_nodes, names, "stalled_ms = 0", |_| {})
    }

    /// Like [`Self::created_with`], with further settings of `[failover]`, and another chain.
    pub(crate) fn configured(
        program: &Path,
        validator_nodes: usize,
        names: &[&str],
        failover: &str,
        change_chain: impl FnOnce(&mut ChainConfig),
    ) -> Self {
        let directory = TempDir::new_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
        let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build();
        let runtime = runtime.unwrap();
        let key = SigningKey::from_bytes(&[42; 32]);
        let any_port = Address::Tcp { peer_id: None, host: "127.0.0.1".to_owned(), port: 0 };
        let mut config = chain_config(&key, vec![any_port; validator_nodes]);
        change_chain(&mut config);
        let chain = runtime.block_on(Chain::start(config)).unwrap();
        let addresses = chain.addresses().to_vec();
        let plan = KeyPlan {
            chain_id: CHAIN_ID.to_owned(),
            public_key_base64: BASE64.encode(key.verifying_key().as_bytes()),
            key_file: write_key_file(directory.path(), &key),
        };
        let signers: Vec<SignerPlan> = names
            .iter()
            .zip(&addresses)
            .map(|(name, address)| SignerPlan {
                name: (*name).to_owned(),
                node: format!("node-of-{name}"),
                node_address: address.to_string(),
            })
            .collect();
        let cluster = Cluster::create(program, directory.path(), plan, &signers).unwrap();
        let settings = PATIENT_SETTINGS.replace("[failover]", &format!("[failover]\n{failover}"));
        for id in NODE_IDS {
            append(&directory.path().join(format!("guard-{id}/node.toml")), &settings);
        }
        let taps = names.iter().map(|name| cluster.tap(name).unwrap().to_owned()).collect();
        Self { chain: Some(chain), cluster, runtime, key, addresses, taps, directory }
    }

    /// Starts the heights when every validator node is connected to its signer.
    pub(crate) fn begin(&self) {
        self.runtime.block_on(self.chain().wait_until_connected(DEADLINE)).unwrap();
        self.runtime.block_on(self.chain().begin());
    }

    pub(crate) fn chain(&self) -> &Chain {
        self.chain.as_ref().expect("the test has not stopped the chain")
    }

    pub(crate) fn take_chain(&mut self) -> Chain {
        self.chain.take().expect("the test has not stopped the chain")
    }

    pub(crate) fn directory(&self) -> &Path {
        self.directory.path()
    }

    /// The address at which a validator node listens for its signer.
    pub(crate) fn address(&self, node: usize) -> &Address {
        &self.addresses[node]
    }

    /// All taps for the checks at the end.
    pub(crate) fn taps(&self) -> &[PathBuf] {
        &self.taps
    }

    pub(crate) fn add_tap(&mut self, tap: PathBuf) {
        self.taps.push(tap);
    }

    /// Every signature in a tap so far, in the order of the file.
    pub(crate) fn read_tap(&self, tap: &Path) -> Vec<Entry> {
        read_tap(tap, &self.key.verifying_key().into()).unwrap()
    }

    /// Every signature of a signer so far.
    pub(crate) fn tap(&self, signer: &str) -> Vec<Entry> {
        self.read_tap(self.cluster.tap(signer).unwrap())
    }

    /// Waits until `condition` returns a value. Fails if a process that should run has ended.
    pub(crate) fn wait<T>(&mut self, what: &str, mut condition: impl FnMut(&Self) -> Result<T, String>) -> T {
        let waited = wait_until(what, DEADLINE, || {
            if let Err(error) = self.cluster.must_run() {
                return Seen::Hopeless(error.to_string());
            }
            match condition(self) {
                Ok(found) => Seen::Done(found),
                Err(seen) => Seen::Pending(seen),
            }
        });
        waited.unwrap_or_else(|error| panic!("{error}"))
    }

    /// The lease, as soon as it has a holder.
    pub(crate) fn lease(&mut self) -> (String, u64) {
        self.wait("a holder of the lease", |world| match world.cluster.key() {
            Ok(KeyView { holder: Some(holder), epoch }) => Ok((holder, epoch)),
            other => Err(format!("{other:?}")),
        })
    }

    /// Waits until this signer is ready to take the lease.
    pub(crate) fn wait_until_healthy(&mut self, signer: &str) {
        self.wait(&format!("{signer} to be healthy"), |world| {
            let view = world.cluster.view().map_err(|error| error.to_string())?;
            let healthy = view.signers.iter().any(|seen| seen.name == signer && seen.healthy);
            if healthy { Ok(()) } else { Err(format!("{view:?}")) }
        });
    }

    /// Waits until every guard node answers and one is the leader.
    pub(crate) fn wait_until_whole(&mut self) {
        self.wait("a whole guard", |world| match world.cluster.view() {
            Ok(view) if view.is_whole() => Ok(()),
            other => Err(format!("{other:?}")),
        });
    }

    /// The newest height for which a node has a signature.
    fn signed_height(&self) -> i64 {
        let nodes = 0..self.addresses.len();
        let newest = nodes.filter_map(|node| self.chain().last_signature(node));
        newest.map(|signature| signature.height).max().unwrap_or(0)
    }

    /// Waits for a signature `heights` above the current height of the chain, which no node has requested yet.
    pub(crate) fn sign_on(&mut self, heights: i64) {
        let wanted = self.chain().height() + heights;
        self.wait(&format!("a signature at height {wanted}"), |world| match world.signed_height() {
            height if height >= wanted => Ok(()),
            height => Err(format!("signed up to {height}, the chain is at {}", world.chain().height())),
        });
    }

    /// Injects a fault, and waits for a signature of another signer than `holder`. Returns its name.
    pub(crate) fn takeover_from(&mut self, holder: &str, fault: impl FnOnce(&mut Self)) -> &'static str {
        let (node, struck_at) = (node_of(holder), Instant::now());
        fault(self);
        let found = self.chain().first_signature_elsewhere(node, struck_at, DEADLINE);
        let found = self.runtime.block_on(found);
        let first = found
            .unwrap_or_else(|| panic!("no other signer took over from {holder}: {:?}", self.cluster.key()));
        SIGNERS[first.node]
    }

    /// Waits for the first event that `pick` accepts.
    pub(crate) fn wait_for_event<T>(
        &self,
        events: &mut broadcast::Receiver<Event>,
        what: &str,
        mut pick: impl FnMut(Event) -> Option<T>,
    ) -> T {
        let search = async {
            loop {
                let event =
                    events.recv().await.expect("the chain lives, and a test keeps up with its events");
                if let Some(found) = pick(event) {
                    return found;
                }
            }
        };
        let found = self.runtime.block_on(async { tokio::time::timeout(DEADLINE, search).await });
        found.unwrap_or_else(|_| panic!("no event in time: {what}"))
    }

    /// Makes a validator node request a vote that conflicts with the newest one, until its signer refuses with one of
    /// `rules`. Before that, the signer may answer that it does not hold the lease or cannot reach the guard cluster.
    pub(crate) fn wait_until_refused(&mut self, node: usize, rules: &[&str]) {
        self.wait(&format!("a double sign refused by one of {rules:?}"), |world| {
            match world.runtime.block_on(world.chain().attempt_double_sign(node)) {
                Ok(DoubleSignOutcome::Refused { description, .. }) => {
                    let by_rule = rules.iter().any(|rule| description.starts_with(rule));
                    if by_rule { Ok(()) } else { Err(description) }
                }
                Ok(signed @ DoubleSignOutcome::Signed { .. }) => panic!("a double sign: {signed:?}"),
                Err(error) => Err(error.to_string()),
            }
        });
    }

    /// Starts a signer that must end with an error. Returns the end of its log.
    pub(crate) fn refuses_to_start(&mut self, signer: &str) -> String {
        self.cluster.start_signer(signer).unwrap();
        let ended = wait_until("its end", DEADLINE, || {
            match self.cluster.signer_process(signer).unwrap().exit_status().unwrap() {
                Some(status) => Seen::Done(status),
                None => Seen::Pending("it runs".to_owned()),
            }
        });
        assert!(!ended.unwrap().success());
        let log = self.cluster.signer_process(signer).unwrap().log_tail();
        // Forgets the process. An error here means that it had already ended, as expected.
        self.cluster.kill_signer(signer).unwrap_err();
        log
    }

    /// A planned failover. It is repeated until the standby is ready.
    pub(crate) fn move_the_lease_to(&mut self, signer: &str) {
        self.wait(&format!("a handover to {signer}"), |world| {
            let arguments = ["failover", KEY_NAME, "--to", signer, "--reason", "maintenance"];
            let answer = world.cluster.operate(&arguments).map(drop).map_err(|error| error.to_string());
            match world.cluster.key().map(|key| key.holder) {
                Ok(Some(holder)) if holder == signer => Ok(()),
                other => Err(format!("{answer:?}; {other:?}")),
            }
        });
    }
}

/// The validator node of a signer.
pub(crate) fn node_of(signer: &str) -> usize {
    SIGNERS.iter().position(|name| *name == signer).expect("one of the two signers")
}

/// Appends lines to a configuration file.
pub(crate) fn append(file: &Path, text: &str) {
    let mut file = std::fs::OpenOptions::new().append(true).open(file).unwrap();
    file.write_all(text.as_bytes()).unwrap();
}

fn chain_config(key: &SigningKey, listen: Vec<Address>) -> ChainConfig {
    let mut config = ChainConfig::new(CHAIN_ID, key.verifying_key(), listen);
    config.precommit_wait_ms = PRECOMMIT_WAIT_MS;
    config
}

/// The key in the file format of CometBFT.
fn write_key_file(directory: &Path, key: &SigningKey) -> PathBuf {
    let path = directory.join("priv_validator_key.json");
    let file = std::fs::OpenOptions::new().write(true).create_new(true).mode(0o600).open(&path);
    file.unwrap().write_all(validator_key_file(key).as_bytes()).unwrap();
    path
}
