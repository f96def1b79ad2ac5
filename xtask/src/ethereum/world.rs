//! A guard cluster, and two stacks whose stand-in beacon nodes disagree.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use interlock_beacon::{BeaconNode, Judge, TestNetwork};
use interlock_testkit::cluster::Cluster;
use interlock_testkit::process::Process;
use interlock_testkit::wait::{Seen, wait_until};
use tokio::runtime::Runtime;

use super::prysm::{Prysm, remote_keys};
use super::stacks::{Setup, start_signers};
use crate::Outcome;

const SLOT: Duration = Duration::from_secs(3);
const VALIDATORS: usize = 16;
/// How long the clients may take until they publish.
const START_TIMEOUT: Duration = Duration::from_secs(120);

pub(super) struct World {
    cluster: Cluster,
    pub(super) judge: Arc<Judge>,
    network: Arc<TestNetwork>,
    clients: Vec<Process>,
    _beacons: Vec<BeaconNode>,
    _runtime: Runtime,
}

impl World {
    /// Waits until each client publishes.
    pub(super) fn start(interlock: &Path, prysm: &Prysm, directory: &Path) -> Outcome<Self> {
        let mut cluster = Cluster::of_guard_nodes(interlock, directory)?;
        cluster.start_all()?;
        let network = Arc::new(TestNetwork::new(SLOT, VALIDATORS));
        let config = directory.join("network.yaml");
        std::fs::write(&config, network.config())?;
        let setup = Setup {
            network: &config,
            genesis_validators_root: &network.chain_identity(),
            epoch: TestNetwork::epoch_of(network.slot()),
            keys: network.private_keys().zip(network.public_keys()).collect(),
            settings: "",
        };
        let signers = start_signers(&mut cluster, directory, &setup)?;

        let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build()?;
        let judge = Arc::new(Judge::new(Arc::clone(&network))?);
        let (mut clients, mut beacons) = (Vec::new(), Vec::new());
        for (number, signer) in (0..).zip(signers) {
            let beacon = BeaconNode::start(number, Arc::clone(&network), Arc::clone(&judge));
            let beacon = runtime.block_on(beacon)?;
            let home = directory.join(format!("client-{number}"));
            clients.push(prysm.client(&home, &config, beacon.address(), remote_keys(signer)).start()?);
            beacons.push(beacon);
        }

        let mut world = Self { cluster, judge, network, clients, _beacons: beacons, _runtime: runtime };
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
