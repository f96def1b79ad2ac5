//! Starts a signer from its parts, and stops it in order.

mod bakers;
mod close;
mod leased_keys;
mod page;
mod ports;
mod process;
mod programs;
mod reach;
mod reload;
mod share_commands;
mod split_keys;

pub(crate) use page::KeysPage;
pub(crate) use process::{LocalState, Process};
pub use reach::{ReachError, check_reach};
pub use reload::{ReloadError, needs_restart};
pub use share_commands::{CheckedSet, SplitKeyError, check_shares, make_shares};

use crate::config::{KeyConfig, SignerConfig};
use crate::health::WatermarkLost;
use crate::open::{self, KeyFailures, KeyParts, StartError, one_cluster, open_keys, open_private_key};
use crate::sign::LeasedSigner;
use close::WatermarkUses;
use interlock_client::{Channels, Closed};
use interlock_core::{Holder, KeyName};
use interlock_disk::{Disk, RealDisk};
use interlock_gate::watermark::{Watermark, path_of, read_record, share_path_of};
use interlock_keystores::{Cosigner, KeyPlace, StoredKey, keep_token};
use interlock_lease_engine::start::{Start, Started};
use leased_keys::LeasedKeys;
use ports::{Adapters, Port, Ports};
use split_keys::Cosigning;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until, timeout};

/// At shutdown, running requests get this much time.
const DRAIN_TIMEOUT: Duration = Duration::from_millis(5_000);

/// After a local watermark failed, the process checks this often whether it can end.
const LOOK_FOR_END_EVERY: Duration = Duration::from_secs(1);

/// A running signer. Dropping it stops everything immediately, like a crash. [`Signer::shutdown`] finishes requests and
/// returns leases.
#[derive(derive_more::Debug)]
#[debug("Signer({:?})", self.process)]
pub struct Signer {
    disk: Arc<dyn Disk>,
    /// As it was at the start. `keys` has the present sections.
    config: SignerConfig,
    keys: Vec<RunningKey>,
    /// The keys that ran here, and were removed.
    closed: BTreeMap<KeyName, WatermarkUses>,
    /// The keys that health and metrics show.
    shown: watch::Sender<Vec<Arc<LeasedSigner>>>,
    started: Started,
    cosigning: Cosigning,
    ports: Ports,
    /// When the first failed watermark was noticed.
    lost_at: OnceLock<Instant>,
    process: Process,
}

struct RunningKey {
    section: KeyConfig,
    signer: Arc<LeasedSigner>,
    stored: StoredKey,
    cosigners: Vec<Arc<Cosigner>>,
    /// `None`: a reload has removed the key.
    adapters: Option<Adapters>,
    tasks: JoinSet<()>,
    watermark_uses: WatermarkUses,
}

/// Which keys must start, so that the signer does.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Needed {
    All,
    Any,
}

impl Needed {
    /// Fails with the first failure, unless enough keys are left.
    fn check(self, left: usize, failures: &mut KeyFailures) -> Result<(), StartError> {
        if failures.is_empty() || (self == Self::Any && left > 0) {
            Ok(())
        } else {
            Err(failures.remove(0).1)
        }
    }
}

impl Signer {
    /// Starts all keys or none, on this machine's disk. If `signature_log` is given, every signature is appended to
    /// that file before it leaves.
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
        Ok(Self::start_keys(disk, config, signature_log, Needed::All).await?.0)
    }

    /// As [`Signer::start`], but a key with an error stops no other key. Also returns those errors.
    ///
    /// # Errors
    /// If something is wrong that all keys share, or no key can start.
    pub async fn start_whole_keys(
        config: &SignerConfig,
        signature_log: Option<&Path>,
    ) -> Result<(Self, KeyFailures), StartError> {
        config.check_key_count()?;
        config.check_shared()?;
        Self::start_keys(Arc::new(RealDisk), config, signature_log, Needed::Any).await
    }

    async fn start_keys(
        disk: Arc<dyn Disk>,
        config: &SignerConfig,
        signature_log: Option<&Path>,
        needed: Needed,
    ) -> Result<(Self, KeyFailures), StartError> {
        let local = LocalState::open(&disk, config)?;
        let (keys, mut failures) = open_keys(&*disk, config, &local.signer);
        needed.check(keys.len(), &mut failures)?;
        let cluster = one_cluster(&keys)?;
        let mut process = local.connect(&disk, config, cluster, signature_log)?;
        tracing::info!(holder = %process.me, %cluster, keys = keys.len(), "signer starts");

        let mut ports = Ports::default();
        let mut whole = Vec::new();
        let mut cosigning = Cosigning::default();
        for key in keys {
            let connect = async {
                let cosigners = cosigning.open(config, key.config, &mut process)?;
                Ok((ports.open(&*disk, config, key.config, process.stop.subscribe()).await?, cosigners))
            };
            match connect.await {
                Ok(connections) => whole.push((key.into_parts(), connections)),
                Err(error) => failures.push((key.config.name.clone(), error)),
            }
        }
        needed.check(whole.len(), &mut failures)?;

        let ((to_start, parts), key_ports): ((Vec<_>, Vec<_>), Vec<_>) = whole.into_iter().unzip();
        let Process { me, leader, guard, signature_log, state_lock, background, .. } = &mut process;
        let start = Start {
            me,
            leader,
            guard,
            region: config.region.clone(),
            timing: config.timing,
            state_dir: &config.state_dir,
            state_lock,
            signature_log: signature_log.clone(),
        };
        let (started, signers) = start.run(&disk, to_start, background)?;
        let shown = watch::Sender::new(signers.clone());
        let page = LeasedKeys {
            signers: shown.subscribe(),
            reporter: started.reporter.clone(),
            metrics: Arc::clone(&signers[0].metrics.all),
            sessions: started.sessions.open(),
            cosigning: cosigning.clone(),
        };
        process.serve_page(config, page);

        let config = config.clone();
        let (keys, closed, lost_at) = Default::default();
        let mut signer =
            Self { disk, config, keys, closed, shown, started, cosigning, ports, lost_at, process };
        for ((leased, parts), (port, cosigners)) in signers.into_iter().zip(parts).zip(key_ports) {
            signer.run_key(leased, parts, port, cosigners);
        }
        signer.show_keys();
        Ok((signer, failures))
    }

    /// Starts the tasks of a key.
    fn run_key(
        &mut self,
        signer: Arc<LeasedSigner>,
        parts: KeyParts,
        port: Port,
        cosigners: Vec<Arc<Cosigner>>,
    ) {
        let KeyParts { section, stored, shares } = parts;
        let mut tasks = JoinSet::from_iter([self.started.follow_drains(&signer)]);
        if let Some(works) = stored.store_works() {
            tasks.spawn(signer.health.clone().follow_store(works));
            let store = stored.clone();
            signer.health.time_store_with(Box::new(move || Box::pin(store.clone().signature_time())));
            let board = signer.health.clone();
            tasks.spawn(keep_token(signer.name.clone(), section.place.clone(), move |at| {
                board.token_expires(at)
            }));
        }
        if !signer.has_nodes {
            signer.health.set_cosigner_only();
        }
        if let KeyPlace::Share(share) = &section.place {
            let board = signer.health.clone();
            tasks.spawn(split_keys::report_old_shares(share.file.clone(), move |any| {
                board.set_old_shares(any)
            }));
        }

        let shares = shares.map(|watermark| Arc::new(Mutex::new(watermark)));
        let mut watermark_uses = vec![signer.watermark_use()];
        if let Some(shares) = &shares {
            watermark_uses.push(Arc::<Mutex<Watermark>>::downgrade(shares));
        }
        Cosigning::connect(&cosigners, &signer, &stored, shares, self.started.sessions.open(), &mut tasks);

        self.closed.remove(&section.name);
        let adapters = Some(port.connect(&section, &signer));
        self.keys.push(RunningKey { section, signer, stored, cosigners, adapters, tasks, watermark_uses });
    }

    /// The keys that no reload has removed.
    fn active(&self) -> impl Iterator<Item = &RunningKey> {
        self.keys.iter().filter(|key| key.adapters.is_some())
    }

    /// Gives the active keys to the ports, the page and the other signers.
    fn show_keys(&mut self) {
        self.ports.serve();
        self.shown.send_replace(self.active().map(|key| Arc::clone(&key.signer)).collect());
        let split = |key: &RunningKey| Some((key.signer.key.id(), Arc::clone(key.stored.split()?)));
        self.cosigning.served.send_replace(self.active().filter_map(split).collect());
    }

    /// The address for bakers. `None`: this signer has no Tezos key.
    pub fn baker_address(&self) -> Option<SocketAddr> {
        self.ports.bakers.as_ref().map(|(_, address)| *address)
    }

    /// The number of keys that run.
    pub fn key_count(&self) -> usize {
        self.active().count()
    }

    /// This process, as the guard cluster knows it.
    pub fn holder(&self) -> &Holder {
        &self.process.me
    }

    /// What this signer reports about itself.
    pub fn check_in(&self) -> &interlock_client::CheckIn {
        &self.process.check_in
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
        let mut lost = self.started.lost.subscribe();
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
        while self.active().any(|key| key.signer.held().is_some() && !key.signer.health.is_lost()) {
            sleep(LOOK_FOR_END_EVERY).await;
        }
    }

    async fn could_start_again(&self) {
        let lost_at = *self.lost_at.get_or_init(Instant::now);
        sleep_until(lost_at + Duration::from_millis(self.config.timing.restart_after_ms)).await;
        // One healthy key shows that the disk works: the disk probe reports to all keys, and only those with a failed
        // watermark stay unhealthy.
        while !(self.active().any(|key| key.signer.health.is_fit()) && self.would_start().await) {
            sleep(LOOK_FOR_END_EVERY).await;
        }
    }

    async fn would_start(&self) -> bool {
        let (disk, config) = (Arc::clone(&self.disk), self.config.clone());
        let keys: Vec<_> = self
            .active()
            .map(|key| (key.section.clone(), Arc::clone(&key.signer), key.stored.clone()))
            .collect();
        let state_lock = Arc::clone(&self.process.state_lock);
        let look = move || {
            let _state_lock = state_lock;
            is_startable(&*disk, &config, &keys)
        };
        interlock_host::blocking(look).await.unwrap_or(false)
    }

    /// Finishes the running requests, returns the leases, then ends.
    pub async fn shutdown(mut self) {
        self.process.stop_adapters();
        let servers = timeout(DRAIN_TIMEOUT, std::mem::take(&mut self.ports.servers).join_all());
        let ((), _has_answered_all) = tokio::join!(self.stop_keys(|_| true), servers);
        self.started.memory.save_at_end().await;
    }

    async fn stop_keys(&mut self, must_stop: impl Fn(&KeyConfig) -> bool) {
        let keys = self.keys.iter_mut().filter(|key| must_stop(&key.section));
        let leaving = keys.filter_map(|key| Some(leave(Arc::clone(&key.signer), key.adapters.take()?)));
        for (signer, closed) in leaving.collect::<JoinSet<_>>().join_all().await.into_iter().flatten() {
            self.process.background.spawn(async move { signer.give_back_until_gone(&closed).await });
        }
    }
}

/// Time for the heartbeat that reports the disconnected nodes. Without it, the leader would grant a returned lease to
/// this process again.
const HEARTBEAT_LEAD: Duration = Duration::from_millis(25);

/// Ends the work for one key. Keys do not wait for each other. The validator nodes of this key are disconnected, so the
/// guard cluster would soon move its lease, and exclude the rest of its window. `Some`: the lease is not returned yet.
async fn leave(
    signer: Arc<LeasedSigner>,
    Adapters { mut tasks, stop }: Adapters,
) -> Option<(Arc<LeasedSigner>, Closed)> {
    stop.send_replace(true);
    let drained = timeout(DRAIN_TIMEOUT, async { while tasks.join_next().await.is_some() {} }).await;
    if drained.is_err() {
        tracing::warn!(key = %signer.name, "request timeout at shutdown; connection dropped");
        tasks.shutdown().await;
    }
    tokio::time::sleep(HEARTBEAT_LEAD).await;
    Arc::clone(&signer).leave().await.map(|closed| (signer, closed))
}

/// Whether a new process could start now.
///
/// Failed watermarks are opened like at a start, which writes to them. That is safe, because this process never writes
/// to them again. The others are only read, because this process still writes to them. During such a write, a file may
/// look damaged. At the next check it is whole again.
fn is_startable(
    disk: &dyn Disk,
    config: &SignerConfig,
    keys: &[(KeyConfig, Arc<LeasedSigner>, StoredKey)],
) -> bool {
    let would_open = |(key, signer, stored): &(KeyConfig, Arc<LeasedSigner>, StoredKey)| {
        // A start needs only the share file of a split key, and no trial signature.
        let public = match stored.store_works().filter(|_| !signer.is_split) {
            // The key store is not opened a second time, because many devices allow only one connection.
            Some(works) if *works.borrow() => signer.key.id(),
            Some(_) => return false,
            None => match open_private_key(config, key, None) {
                Ok(ours) => ours.id(),
                Err(_) => return false,
            },
        };
        if signer.is_split && signer.health.is_lost() && !signer.health.has_lost_shares() {
            // This process still gives its share to other holders.
            Watermark::open(disk, &config.state_dir, &key.name, public).is_ok()
                && read_record(disk, &share_path_of(&config.state_dir, &key.name)).is_ok()
        } else if signer.health.is_lost() {
            Watermark::open(disk, &config.state_dir, &key.name, public).is_ok()
                && open::open_shares(disk, config, key, stored).is_ok()
        } else {
            let found = read_record(disk, &path_of(&config.state_dir, &key.name));
            found.is_ok_and(|found| found.key == public)
        }
    };
    keys.iter().all(would_open) && open::open_certificate(config).is_ok()
}

#[cfg(test)]
mod tests;
