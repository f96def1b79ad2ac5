//! A guard cluster, two signers, and clients with their beacon nodes.

use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use interlock_beacon::{BeaconNode, Judge, TestNetwork};
use interlock_testkit::cluster::Cluster;
use interlock_testkit::http;
use interlock_testkit::link::Link;
use interlock_testkit::ports::free_port;
use interlock_testkit::process::Process;
use interlock_testkit::wait::{Seen, wait_until};
use tokio::runtime::Runtime;

use super::prysm;
use crate::Outcome;

/// The shortest in which a change of leader fits.
const SLOT: Duration = Duration::from_secs(3);
const VALIDATORS: usize = 16;
const SIGNERS: [&str; 2] = ["alpha", "beta"];
/// How long a signer may take until it lists its keys, and the clients until they publish.
const START_TIMEOUT: Duration = Duration::from_secs(120);

/// Who asks whom.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Layout {
    /// One client asks both signers through a load balancer.
    OneClient,
    /// Two clients with the same keys, each with a signer and a beacon node of its own.
    TwoClients,
}

pub(super) struct World {
    pub(super) cluster: Cluster,
    pub(super) judge: Arc<Judge>,
    network: Arc<TestNetwork>,
    clients: Vec<Process>,
    _balancers: Vec<Link>,
    _beacons: Vec<BeaconNode>,
    _runtime: Runtime,
}

impl World {
    /// Sets everything up as `docs/operating/ethereum.md` says, and waits until each client publishes.
    pub(super) fn start(interlock: &Path, client: &Path, directory: &Path, layout: Layout) -> Outcome<Self> {
        let mut cluster = Cluster::of_guard_nodes(interlock, directory)?;
        cluster.start_all()?;
        let network = Arc::new(TestNetwork::new(SLOT, VALIDATORS));
        let signers = start_signers(&mut cluster, &network, directory)?;
        let balanced = match layout {
            Layout::OneClient => vec![signers],
            Layout::TwoClients => signers.into_iter().map(|signer| vec![signer]).collect(),
        };
        let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build()?;
        let judge = Arc::new(Judge::new(Arc::clone(&network))?);
        let (mut clients, mut balancers, mut beacons) = (Vec::new(), Vec::new(), Vec::new());
        for (number, signers) in (0..).zip(balanced) {
            let beacon = BeaconNode::start(number, Arc::clone(&network), Arc::clone(&judge));
            let beacon = runtime.block_on(beacon)?;
            let balancer = Link::to_any(signers)?;
            let home = directory.join(format!("client-{number}"));
            let config = directory.join("network.yaml");
            clients.push(prysm::start(client, &home, &config, beacon.address(), balancer.address())?);
            beacons.push(beacon);
            balancers.push(balancer);
        }
        let mut world = Self {
            cluster,
            judge,
            network,
            clients,
            _balancers: balancers,
            _beacons: beacons,
            _runtime: runtime,
        };
        world.wait("each client to publish", START_TIMEOUT, |world| {
            let published = world.published();
            if published.iter().all(|count| *count > 0) { Ok(()) } else { Err(format!("{published:?}")) }
        })?;
        Ok(world)
    }

    /// Good messages of each client so far.
    pub(super) fn published(&self) -> Vec<usize> {
        (0..).zip(&self.clients).map(|(number, _)| self.judge.good(number)).collect()
    }

    /// Waits until the present slot is over, and so many more. Returns the one that begins then.
    pub(super) fn pass_slots(&mut self, count: u64) -> Outcome<u64> {
        let slot = self.network.slot() + count;
        let patience = SLOT * u32::try_from(count + 2)?;
        self.wait(&format!("slot {slot}"), patience, |world| {
            let now = world.network.slot();
            if now >= slot { Ok(()) } else { Err(format!("slot {now}")) }
        })?;
        Ok(slot)
    }

    fn wait(
        &mut self,
        what: &str,
        patience: Duration,
        look: impl Fn(&Self) -> Result<(), String>,
    ) -> Outcome<()> {
        let waited = wait_until(what, patience, || {
            if let Err(error) = self.cluster.must_run() {
                return Seen::Hopeless(error.to_string());
            }
            if let Some(error) = self.clients.iter_mut().find_map(|client| client.must_run().err()) {
                return Seen::Hopeless(error.to_string());
            }
            look(self).map_or_else(Seen::Pending, Seen::Done)
        });
        Ok(waited?)
    }
}

/// Adds the keys to the guard cluster, and starts both signers with all of them.
fn start_signers(cluster: &mut Cluster, network: &TestNetwork, directory: &Path) -> Outcome<Vec<SocketAddr>> {
    let (keys, config, list) =
        (directory.join("keys"), directory.join("network.yaml"), directory.join("public-keys"));
    std::fs::create_dir(&keys)?;
    std::fs::write(&config, network.config())?;
    std::fs::write(&list, network.public_keys().collect::<Vec<_>>().join("\n"))?;
    for (number, key) in network.private_keys().enumerate() {
        std::fs::write(
            keys.join(format!("{number}.yaml")),
            format!("type: file-raw\nprivateKey: \"{key}\"\n"),
        )?;
    }
    let (root, epoch) = (network.chain_identity(), TestNetwork::epoch_of(network.slot()).to_string());
    let mut add = vec!["key", "add-all", "--genesis-validators-root", &root, "--epoch", &epoch];
    add.extend(["--never-signed", "--yes", "--public-keys", list.to_str().ok_or("the path is not UTF-8")?]);
    add.extend(SIGNERS.iter().flat_map(|signer| ["--signer", signer]));
    cluster.operate(&add)?;
    let mut addresses = Vec::new();
    for signer in SIGNERS {
        let port = free_port()?;
        let options = [
            format!("--http-listen-port={port}"),
            format!("--key-config-path={}", keys.display()),
            "eth2".to_owned(),
            format!("--network={}", config.display()),
        ];
        cluster.add_web3signer(signer, &format!("genesis_validators_root = {root:?}"), &options)?;
        cluster.start_signer(signer)?;
        let address = SocketAddr::from(([127, 0, 0, 1], port));
        wait_for_keys(cluster, address)?;
        addresses.push(address);
    }
    Ok(addresses)
}

/// Prysm exits if its first request for the keys fails.
fn wait_for_keys(cluster: &mut Cluster, signer: SocketAddr) -> Outcome<()> {
    let waited = wait_until("a signer to list its keys", START_TIMEOUT, || {
        if let Err(error) = cluster.must_run() {
            return Seen::Hopeless(error.to_string());
        }
        match http::get(signer, "/api/v1/eth2/publicKeys") {
            Ok(page) if page.is_ok() => Seen::Done(()),
            Ok(page) => Seen::Pending(page.status),
            Err(error) => Seen::Pending(error.to_string()),
        }
    });
    Ok(waited?)
}
