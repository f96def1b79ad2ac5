//! A running signer of Ethereum validators: keys without a lease, and the server for validator clients.
//!
//! Signing itself is in [`crate::sign`], the protocol in [`web3signer`].

mod absent;
mod api;
mod client;
mod effects;
mod enroll;
mod fork;
pub(crate) mod guarded;
mod keys;
mod load;
mod manager;
mod page;
mod permissions;
mod standing;
mod web3signer;
mod witness;

pub use enroll::{EnrolledKeys, RefusedKey, enroll_ethereum, enroll_ethereum_again, enroll_ethereum_on};
pub use guarded::{Newest, NotGuarded};
pub use interlock_gate::watermark::validators::read as read_validator_marks;
pub use permissions::Permissions;
pub(crate) use witness::check_beacon_node;
pub use witness::fuzzing;

use crate::config::{ConfigError, HttpsConfig, SignerConfig};
use crate::http_server::{Hosts, HttpsError, Server};
use crate::open::{StartError, StateDirError, check_process};
use crate::run::{LocalState, Process};
use crate::sign::{Bulk, SharedSigner, SignMetrics, SignatureLogError, Times};
use api::Api;
use effects::Effects;
use interlock_client::{Channels, ChannelsError};
use interlock_core::{ClusterId, Digest, Holder, SignerId};
use interlock_disk::{DirectoryLock, Disk, DiskError, RealDisk};
use interlock_gate::watermark::JournalError;
use interlock_gate::watermark::validators::{Journal, MarksError, Opened, Owner, write_together};
use interlock_host::{Listener, Worker, disk_takes_time};
use interlock_lease_engine::memory::MemoryFile;
use interlock_messages::ethereum::Network;
use keys::Keys;
use load::load_all;
use page::SharedKeys;
use standing::Standing;
use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::sync::watch;
use tokio::task::JoinSet;
use witness::{LastApproval, Witness};

/// Why a signer of Ethereum validators is not enrolled, does not start, or has stopped.
#[derive(Debug, thiserror::Error)]
pub enum EthereumError {
    #[error(transparent)]
    Start(#[from] StartError),
    #[error(transparent)]
    Report(#[from] crate::enroll::ReportError),
    #[error("cannot create the state directory: {0}; make its parent directory first")]
    CreateStateDir(DiskError),
    #[error("[ethereum.https]: {0}")]
    Https(#[from] HttpsError),
    #[error("keys in {}: {source}", path.display())]
    Folder { path: PathBuf, source: std::io::Error },
    #[error("no key was loaded; {failures} files have unusable keys; see the log")]
    NoKeys { failures: usize },
    #[error("{} does not exist: run `interlock signer enroll` once", path.display())]
    NotEnrolled { path: PathBuf },
    #[error("all {keys} keys are already enrolled")]
    AlreadyEnrolled { keys: usize },
    #[error(
        "nothing changed: no key was removed and added again since the enrollment, or this signer may have signed with it; see \
            docs/operating/keys.md, \"The height was mistyped\""
    )]
    NothingAgain,
    #[error("unusable local watermarks: {reason}")]
    Watermarks { reason: String },
    #[error(
        "the local watermarks belong to {what} {found}, but this signer has {ours}; correct state_dir, the certificate or the network"
    )]
    OtherOwner { what: &'static str, found: String, ours: String },
    #[error(
        "the guard nodes are of cluster {answered}, but this signer is enrolled in {pinned}; after a restore, use `interlock signer enroll --repin`"
    )]
    OtherCluster { pinned: ClusterId, answered: ClusterId },
    #[error("cannot enroll {count} of {keys} keys, such as 0x{example}, which {reason}")]
    NotGuarded { count: usize, keys: usize, example: String, reason: NotGuarded },
    #[error("cannot listen on {address}: {source}")]
    Listen { address: SocketAddr, source: std::io::Error },
    #[error("no key signs: cannot write a local watermark: {reason}")]
    Lost { reason: String },
    #[error("{0}")]
    Task(String),
}

macro_rules! refused_at_start {
    ($($error:ty)*) => {$(
        impl From<$error> for EthereumError {
            fn from(error: $error) -> Self {
                Self::Start(error.into())
            }
        }
    )*};
}

refused_at_start! { ConfigError StateDirError ChannelsError SignatureLogError }

impl From<MarksError> for EthereumError {
    fn from(error: MarksError) -> Self {
        match error {
            MarksError::Journal(JournalError::Missing(path)) => Self::NotEnrolled { path },
            other => Self::Watermarks { reason: other.to_string() },
        }
    }
}

/// A running signer. Dropping it stops everything at once, as a crash would.
#[derive(Debug)]
pub struct EthereumSigner {
    keys: Arc<Keys>,
    effects: Arc<Effects>,
    address: SocketAddr,
    server: JoinSet<()>,
    memory: Arc<MemoryFile>,
    process: Process,
}

/// Makes the checks of a start that need neither the state directory nor the keys. Must be called inside a tokio
/// runtime.
pub fn check_start_ethereum(config: &SignerConfig) -> Result<(), EthereumError> {
    let ethereum = config.check_ethereum()?;
    Permissions::load(ethereum)?;
    check_process(config)?;
    Ok(ethereum.https.iter().try_for_each(|https| https.load().map(drop))?)
}

/// The checks that a running signer repeats. They read no key and no list of fee recipients, because those can be many.
pub fn check_restart_ethereum(config: &SignerConfig) -> Result<(), EthereumError> {
    let ethereum = config.check_ethereum()?;
    check_process(config)?;
    for path in ethereum.folders()?.iter().filter_map(|folder| folder.directory()) {
        std::fs::read_dir(&path).map_err(|source| EthereumError::Folder { path, source })?;
    }
    Ok(ethereum.https.iter().try_for_each(|https| https.load().map(drop))?)
}

/// Opens the journal of local watermarks, and starts the thread that writes it.
fn open_journal(
    disk: Arc<dyn Disk>,
    state_dir: &Path,
    lock: Weak<DirectoryLock>,
) -> Result<Opened, MarksError> {
    Journal::open(disk, state_dir, lock, |writer| {
        Worker::start("validator-marks", write_together(writer, disk_takes_time)).map(drop)
    })
}

/// Also returns the real address: if `address` has port 0, the system chooses a port.
async fn listen(address: SocketAddr) -> Result<(Listener, SocketAddr), EthereumError> {
    let failed = |source| EthereumError::Listen { address, source };
    let listener = Listener::bind(address).await.map_err(failed)?;
    let address = listener.local_addr().map_err(failed)?;
    Ok((listener, address))
}

fn start_witness(
    disk: &Arc<dyn Disk>,
    config: &SignerConfig,
    keys: &Arc<Keys>,
    schedule: &watch::Receiver<Network>,
    process: &mut Process,
) -> Result<Option<Arc<Witness>>, ConfigError> {
    let Some(settings) = config.ethereum.as_ref().and_then(|it| it.witness.clone()) else { return Ok(None) };
    let last_approval =
        LastApproval::open(Arc::clone(disk), &config.state_dir, &process.state_lock, keys.cluster);
    let witness = Witness::start(keys, settings, schedule.clone(), last_approval, &mut process.background);
    witness.map(Some).map_err(|problem| ConfigError::Ethereum { problem })
}

impl EthereumSigner {
    /// Starts a signer on this machine's disk. With a tap, every signature of a block or an attestation is appended to
    /// that file before it is sent.
    pub async fn start(config: &SignerConfig, signature_log: Option<&Path>) -> Result<Self, EthereumError> {
        Self::start_on(Arc::new(RealDisk), config, signature_log).await
    }

    /// Does the same with the state directory on another disk.
    pub async fn start_on(
        disk: Arc<dyn Disk>,
        config: &SignerConfig,
        signature_log: Option<&Path>,
    ) -> Result<Self, EthereumError> {
        let ethereum = config.check_ethereum()?;
        let permissions = Permissions::load(ethereum)?;
        let local = LocalState::open(&disk, config)?;
        let https = ethereum.https.as_ref().map(HttpsConfig::load).transpose()?;
        let network = ethereum.network()?;
        let mut opened = open_journal(Arc::clone(&disk), &config.state_dir, Arc::downgrade(&local.lock))?;
        check_owner(&opened.owner, &local.signer, network.genesis_validators_root())?;
        let folders = ethereum.folders()?;
        let loaded = load_all(&folders, BTreeSet::new()).await?;
        absent::give_up_at_first_start(&*disk, &config.state_dir, &mut opened, &loaded.0).await?;
        let cluster = opened.owner.cluster;
        let given_up = std::mem::take(&mut opened.noted.given_up);
        let mut process = local.connect(&disk, config, cluster, signature_log)?;
        let shared_signer = Arc::new(SharedSigner {
            guard: process.guard.clone(),
            watermarks: opened.into(),
            yield_time: Duration::from_millis(ethereum.yield_ms),
            bulk: Bulk::start().map_err(|error| EthereumError::Task(error.to_string()))?,
            lost: watch::channel(None).0,
            metrics: SignMetrics::default(),
            times: Times::default(),
            network: network.clone(),
        });
        let standing = Standing::new(Arc::clone(&disk), config, &process);
        let memory = MemoryFile::open(
            Arc::clone(&disk),
            &config.state_dir,
            &process.state_lock,
            standing.learn_stops(),
        );
        process.background.spawn(Arc::clone(&memory).keep_saving());
        let keys = Arc::new(Keys::new(&process, shared_signer, folders, standing, given_up, loaded));
        let schedule =
            fork::follow(&network, ethereum, keys.standing.reporter.clone(), &mut process.background);
        let schedule = schedule.map_err(|problem| ConfigError::Ethereum { problem })?;
        let witness = start_witness(&disk, config, &keys, &schedule, &mut process)?;
        let effects = Arc::new(Effects::new(Arc::clone(&keys), permissions));
        process.background.spawn(Arc::clone(&effects).report());
        let api = Arc::new(Api::new(
            Arc::clone(&keys),
            Arc::clone(&effects),
            disk,
            ethereum,
            process.signature_log.clone(),
            witness,
            schedule,
        ));
        let (listener, address) = listen(ethereum.listen).await?;
        let (hosts, origins) = (Hosts::new(&ethereum.allowed_hosts), ethereum.allowed_origins.clone());
        let server = Server { https, hosts, origins, idle: Duration::from_secs(ethereum.idle_timeout_s) };
        let server = JoinSet::from_iter([server.run(listener, Arc::clone(&api), process.stop.subscribe())]);
        process.background.spawn(Arc::clone(&api.client).report(keys.standing.reporter.clone()));
        process.serve_page(config, SharedKeys { api, hosts: Hosts::new(&ethereum.metrics_hosts) });
        process.background.spawn(Arc::clone(&keys).keep_looking_for_absent());
        process.background.spawn(Arc::clone(&keys).finish_start());
        tracing::info!(
            holder = %process.me, %cluster, keys = keys.key_map().len(), network = network.name(), %address,
            "Ethereum signer starts"
        );
        Ok(Self { keys, effects, address, server, memory, process })
    }

    /// This process as the guard cluster knows it.
    pub fn holder(&self) -> &Holder {
        &self.process.me
    }

    /// The channels to the guard nodes. They follow changes of the configuration.
    pub fn channels(&self) -> &Channels {
        &self.process.channels
    }

    /// What this signer reports about itself.
    pub fn check_in(&self) -> &interlock_client::CheckIn {
        &self.process.check_in
    }

    /// The address of the server for validator clients.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    pub fn key_count(&self) -> usize {
        self.keys.key_map().len()
    }

    /// Replaces the allowed exits, deposits and fee recipients.
    pub fn set_permissions(&self, permissions: Permissions) {
        self.effects.set_permissions(permissions);
    }

    /// Call this if changed settings cannot be read. No exit or deposit is signed until new permissions are set.
    pub fn mark_permissions_outdated(&self) {
        self.effects.mark_permissions_outdated();
    }

    /// Waits until a write to the local watermarks fails. Then nothing is signed any more, until this process restarts.
    pub async fn lost(&self) -> EthereumError {
        let mut lost = self.keys.shared_signer.lost.subscribe();
        match lost.wait_for(Option::is_some).await.map(|lost| lost.clone()) {
            Ok(Some(reason)) => EthereumError::Lost { reason },
            _ => unreachable!("the sender lives in this signer, and there is one when the wait ends"),
        }
    }

    /// Completes the running requests, then stops.
    pub async fn shutdown(mut self) {
        self.process.stop_adapters();
        while self.server.join_next().await.is_some() {}
        self.memory.save_at_end().await;
    }
}

fn check_owner(found: &Owner, signer: &SignerId, network: Digest) -> Result<(), EthereumError> {
    let other = |what, found: String, ours: String| Err(EthereumError::OtherOwner { what, found, ours });
    if found.signer != *signer {
        return other("signer", found.signer.to_string(), signer.to_string());
    }
    let found = found.genesis_validators_root;
    if found == network { Ok(()) } else { other("network", found.to_string(), network.to_string()) }
}
