//! Starts a signer from its parts, and stops it in order.

mod bakers;
mod known_keys;
mod leased_keys;
pub(crate) mod noise_key;
mod open;
mod page;
mod process;
mod share_commands;
mod split_keys;

pub(crate) use open::{
    Sections, check_process, lock_state_dir, open, open_certificate, open_key, open_shares,
};
pub use open::{StartError, StateDirError, check_start};
pub(crate) use page::KeysPage;
pub(crate) use process::{LocalState, Process};
pub use share_commands::{CheckedSet, SplitKeyError, check_shares, make_shares};

use crate::adapter::cometbft;
use crate::config::{KeyConfig, KeyProtocol, SignerConfig};
use crate::health::{KeyBoard, Probe, Reporter, WatermarkLost, boards};
use crate::sign::{DrainGate, Extending, KeyMetrics, LeasedSigner, SignMetrics, SigningState};
use bakers::BakerPort;
use interlock_client::{Channels, SessionIdentity, SessionSettings, Sessions, Window};
use interlock_core::{Holder, KeyId};
use interlock_disk::{Disk, RealDisk};
use interlock_gate::watermark::{Watermark, path_of, read_record, share_path_of};
use interlock_keystores::keep_token;
use leased_keys::LeasedKeys;
use open::{OpenKey, one_cluster, open_keys, open_private_key};
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Mutex, watch};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};

/// If a session acknowledges nothing for this long, the signer dials that guard node again.
const SESSION_STALL: Duration = Duration::from_millis(2_000);
/// At shutdown, running requests get this much time.
const DRAIN_TIMEOUT: Duration = Duration::from_millis(5_000);
/// At shutdown, the signer tries for this long to return the lease of each key.
const RELEASE_TIMEOUT: Duration = Duration::from_millis(2_000);

/// After a local watermark failed, the process checks this often whether it can end.
const LOOK_FOR_END_EVERY: Duration = Duration::from_secs(1);

/// A running signer. Dropping it stops everything immediately, like a crash. [`Signer::shutdown`] finishes requests and
/// returns leases.
#[derive(Debug)]
pub struct Signer {
    disk: Arc<dyn Disk>,
    config: SignerConfig,
    signers: Vec<Arc<LeasedSigner>>,
    lost: Arc<watch::Sender<Option<WatermarkLost>>>,
    /// The connections to the validator nodes of each key, in the order of `signers`.
    adapters: Vec<JoinSet<()>>,
    sessions: Sessions,
    baker_address: Option<SocketAddr>,
    process: Process,
}

impl Signer {
    /// Starts a signer on this machine's disk. If `signature_log` is given, every signature is appended to that file
    /// before it leaves.
    ///
    /// # Errors
    /// See [`StartError`]. No validator node was dialed then.
    pub async fn start(config: &SignerConfig, signature_log: Option<&Path>) -> Result<Self, StartError> {
        Self::start_on(Arc::new(RealDisk), config, signature_log).await
    }

    /// As [`Signer::start`], with the state directory on another disk.
    ///
    /// # Errors
    /// See [`StartError`]. No validator node was dialed then.
    pub async fn start_on(
        disk: Arc<dyn Disk>,
        config: &SignerConfig,
        signature_log: Option<&Path>,
    ) -> Result<Self, StartError> {
        config.check()?;
        let local = LocalState::open(&*disk, config)?;
        let mut keys = open_keys(&*disk, config, &local.signer)?;
        let cluster = one_cluster(&keys)?;
        let mut process = local.connect(config, cluster, signature_log)?;
        tracing::info!(holder = %process.me, %cluster, keys = keys.len(), "signer starts");
        let bakers = BakerPort::open(config).await?;
        let shares = keys.iter_mut().map(|key| key.shares.take()).collect();
        let SignerParts { sessions, signers, lost } = assemble(config, &process, keys);
        start_background(&*disk, config, &sessions, &signers, &mut process.background)?;
        let cosigning = split_keys::connect(config, &mut process, &signers, &sessions.open(), shares)?;
        process.serve_page(
            config,
            LeasedKeys { signers: signers.clone(), sessions: sessions.open(), cosigning },
        );
        let stopped = process.stop.subscribe();
        let mut adapters = start_adapters(&*disk, config, &signers, &stopped)?;
        let baker_address = bakers.map(|port| port.serve(&signers, &mut adapters, stopped));
        Ok(Self { disk, config: config.clone(), signers, lost, adapters, sessions, baker_address, process })
    }

    /// The address for bakers. `None`: this signer has no Tezos key.
    pub fn baker_address(&self) -> Option<SocketAddr> {
        self.baker_address
    }

    /// This process, as the guard cluster knows it.
    pub fn holder(&self) -> &Holder {
        &self.process.me
    }

    /// The channels to the guard nodes. After a change of the configuration, call [`Channels::set_endpoints`].
    pub fn channels(&self) -> &Channels {
        &self.process.channels
    }

    /// Waits until the watermark of a key could not be written, and this process may end because of that. This process
    /// signs nothing more with that key. The caller must then call [`Signer::shutdown`] and start a new process.
    ///
    /// While other keys sign, this waits for `restart_after_ms`, and then until a new process could start. If the
    /// process ended while no new one could start, the other keys would stay stopped too.
    pub async fn lost(&self) -> WatermarkLost {
        let mut lost = self.lost.subscribe();
        let lost = match lost.wait_for(Option::is_some).await.map(|lost| lost.clone()) {
            Ok(Some(lost)) => lost,
            _ => unreachable!("the sender lives in this signer, and there is one when the wait ends"),
        };
        // Both run at the same time. If the disk hangs, the second never ends, but the first still can.
        tokio::select! {
            biased;
            () = self.signs_no_more() => {}
            () = self.could_start_again() => {}
        }
        lost
    }

    async fn signs_no_more(&self) {
        while self.signers.iter().any(|signer| signer.held().is_some() && !signer.health.is_lost()) {
            sleep(LOOK_FOR_END_EVERY).await;
        }
    }

    async fn could_start_again(&self) {
        sleep(Duration::from_millis(self.config.timing.restart_after_ms)).await;
        // One healthy key shows that the disk works: the disk probe reports to all keys, and only those with a failed
        // watermark stay unhealthy.
        while !(self.signers.iter().any(|signer| signer.health.is_fit()) && self.would_start().await) {
            sleep(LOOK_FOR_END_EVERY).await;
        }
    }

    async fn would_start(&self) -> bool {
        let (disk, config) = (Arc::clone(&self.disk), self.config.clone());
        let signers = self.signers.clone();
        let state_lock = Arc::clone(&self.process.state_lock);
        let look = move || {
            let _state_lock = state_lock;
            is_startable(&*disk, &config, &signers)
        };
        interlock_host::blocking(look).await.unwrap_or(false)
    }

    /// Finishes the running requests, returns the leases, then ends.
    pub async fn shutdown(self) {
        self.process.stop_adapters();
        let keys = self.signers.into_iter().zip(self.adapters);
        let mut leaving: JoinSet<()> = keys.map(|(signer, adapters)| leave(signer, adapters)).collect();
        while leaving.join_next().await.is_some() {}
        drop(self.sessions);
    }
}

/// Ends the work for one key. Keys do not wait for each other. The validator nodes of this key are disconnected, so the
/// guard cluster would soon move its lease, and exclude the rest of its window.
async fn leave(signer: Arc<LeasedSigner>, mut adapters: JoinSet<()>) {
    let drained = timeout(DRAIN_TIMEOUT, async { while adapters.join_next().await.is_some() {} }).await;
    if drained.is_err() {
        tracing::warn!(key = %signer.name, "request timeout at shutdown; connection dropped");
        adapters.shutdown().await;
    }
    if let Some(epoch) = signer.lease() {
        signer.give_back_at_exit(epoch, Instant::now() + RELEASE_TIMEOUT).await;
    }
}

pub(crate) fn session_settings(config: &SignerConfig) -> SessionSettings {
    SessionSettings { heartbeat_interval: config.timing.heartbeat_interval(), stall_timeout: SESSION_STALL }
}

fn random<const N: usize>() -> Result<[u8; N], StartError> {
    let mut bytes = [0; N];
    getrandom::fill(&mut bytes).map_err(StartError::Random)?;
    Ok(bytes)
}

/// Whether a new process could start now.
///
/// Failed watermarks are opened like at a start, which writes to them. That is safe, because this process never writes
/// to them again. The others are only read, because this process still writes to them. During such a write, a file may
/// look damaged. At the next check it is whole again.
fn is_startable(disk: &dyn Disk, config: &SignerConfig, signers: &[Arc<LeasedSigner>]) -> bool {
    let would_open = |(key, signer): (&KeyConfig, &Arc<LeasedSigner>)| {
        // A start needs only the share file of a split key, and no trial signature.
        let is_split = signer.key.split().is_some();
        let public = match signer.key.store_works().filter(|_| !is_split) {
            // The key store is not opened a second time, because many devices allow only one connection.
            Some(works) if *works.borrow() => signer.key.id(),
            Some(_) => return false,
            None => match open_private_key(config, key, None) {
                Ok(ours) => ours.id(),
                Err(_) => return false,
            },
        };
        if is_split && signer.health.is_lost() && !signer.health.has_lost_shares() {
            // This process still gives its share to other holders.
            Watermark::open(disk, &config.state_dir, &key.name, public).is_ok()
                && read_record(disk, &share_path_of(&config.state_dir, &key.name)).is_ok()
        } else if signer.health.is_lost() {
            Watermark::open(disk, &config.state_dir, &key.name, public).is_ok()
                && open_shares(disk, config, key, &signer.key).is_ok()
        } else {
            let found = read_record(disk, &path_of(&config.state_dir, &key.name));
            found.is_ok_and(|found| found.key == public)
        }
    };
    config.keys.iter().zip(signers).all(would_open) && config.tls.load().is_ok()
}

struct SignerParts {
    sessions: Sessions,
    signers: Vec<Arc<LeasedSigner>>,
    lost: Arc<watch::Sender<Option<WatermarkLost>>>,
}

fn assemble(config: &SignerConfig, process: &Process, keys: Vec<OpenKey<'_>>) -> SignerParts {
    let Process { me, leader, guard, signature_log, state_lock, .. } = process;
    let cluster = guard.cluster();
    let ids: Vec<KeyId> = keys.iter().map(|key| key.key.id()).collect();
    let reporter = Reporter::default();
    let (boards, health) = boards(&ids, &reporter);
    let region = config.region.clone().unwrap_or_default();
    let identity = SessionIdentity { cluster, incarnation: me.incarnation, keys: ids, region };
    let sessions = Sessions::start_reporting(
        leader.clone(),
        identity,
        session_settings(config),
        health,
        reporter.sender(),
    );
    let (lost, metrics) = (Arc::new(watch::channel(None).0), Arc::new(SignMetrics::default()));
    let signer = |(key, board): (OpenKey<'_>, KeyBoard)| {
        let view = sessions.view(key.key.id()).expect("a view exists for every key given to the sessions");
        let window = Window::new(cluster, key.key.id(), me.clone());
        let state = |watermark| SigningState { watermark, window, unsettled: None };
        let protocol = key.config.chain().protocol();
        Arc::new(LeasedSigner {
            name: key.config.name.clone(),
            protocol,
            chain_id: key.config.chain_id.clone(),
            has_nodes: key.config.protocol == KeyProtocol::Tezos || !key.config.nodes.is_empty(),
            key: key.key,
            state: Arc::new(Mutex::new(state(key.watermark))),
            drain_gate: Arc::new(DrainGate::new()),
            extending: Extending::default(),
            guard: guard.clone(),
            me: me.clone(),
            view,
            health: board,
            metrics: KeyMetrics::new(&metrics, protocol),
            lost: Arc::clone(&lost),
            signature_log: signature_log.clone(),
            timing: config.timing.of(protocol),
            undecided: key.config.undecided,
            state_lock: Arc::downgrade(state_lock),
        })
    };
    let signers = keys.into_iter().zip(boards).map(signer).collect();
    SignerParts { sessions, signers, lost }
}

/// Starts the background tasks: drain orders, health of key stores, and the disk probe.
fn start_background(
    disk: &dyn Disk,
    config: &SignerConfig,
    sessions: &Sessions,
    signers: &[Arc<LeasedSigner>],
    background: &mut JoinSet<()>,
) -> Result<(), StartError> {
    for (key, signer) in config.keys.iter().zip(signers) {
        let orders = sessions.drain(signer.key.id()).expect("every key given to the sessions can be drained");
        background.spawn(Arc::clone(signer).follow_drains(orders));
        if let Some(works) = signer.key.store_works() {
            background.spawn(signer.health.clone().follow_store(works));
            let board = signer.health.clone();
            background
                .spawn(keep_token(signer.name.clone(), key.place.clone(), move |at| board.token_expires(at)));
        }
        if let Some(split) = signer.key.split() {
            background.spawn(signer.health.clone().follow_shares(split.shares()));
        }
        if !signer.has_nodes {
            signer.health.set_cosigner_only();
        }
    }
    let boards = signers.iter().map(|signer| signer.health.clone()).collect();
    let (every, patience) = (config.timing.probe_interval(), config.timing.probe_timeout());
    let probe = Probe::open(disk, &config.state_dir, boards, every, patience).map_err(StateDirError::Disk)?;
    background.spawn(probe.run());
    Ok(())
}

fn start_adapters(
    disk: &dyn Disk,
    config: &SignerConfig,
    signers: &[Arc<LeasedSigner>],
    stop: &watch::Receiver<bool>,
) -> Result<Vec<JoinSet<()>>, StartError> {
    let connection_key = Arc::new(noise_key::open(disk, config)?);
    let redial = Duration::from_millis(config.timing.redial_ms);
    let open = |(key, signer)| cometbft::start(key, signer, &connection_key, redial, stop);
    Ok(config.keys.iter().zip(signers).map(open).collect())
}

#[cfg(test)]
mod tests;
