//! Starts the keys of a process: their sessions with the guard nodes, their drains, and the disk probe.

use crate::health::{KeyBoard, Probe, Reporter, WatermarkLost, boards};
use crate::sign::{DrainGate, Extending, KeyMetrics, LeasedSigner, SignMetrics, SignatureLog, SigningState};
use crate::timing::{Timing, Undecided};
use interlock_client::{GuardClient, LeaderClient, SessionIdentity, SessionSettings, Sessions, Window};
use interlock_core::{ChainId, Holder, KeyId, KeyName, SignerId};
use interlock_disk::{DirectoryLock, Disk, DiskError, LockError};
use interlock_gate::Key;
use interlock_gate::watermark::Watermark;
use interlock_proto::{Identity, Role};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Mutex, watch};
use tokio::task::JoinSet;

/// If a session acknowledges nothing for this long, the signer dials that guard node again.
const SESSION_STALL: Duration = Duration::from_millis(2_000);
const LOCK_FILE: &str = "lock";

/// Why the state directory cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum StateDirError {
    #[error("the state directory {} does not exist; run `interlock signer enroll` once", path.display())]
    Missing { path: PathBuf },
    /// Another process uses it, or the lock cannot be taken.
    #[error(transparent)]
    Lock(#[from] LockError),
    /// It cannot be read.
    #[error(transparent)]
    Disk(#[from] DiskError),
}

/// Only one process uses a state directory at a time.
pub fn lock_state_dir(disk: &dyn Disk, path: &Path) -> Result<DirectoryLock, StateDirError> {
    match disk.list(path) {
        Ok(_) => Ok(disk.lock(&path.join(LOCK_FILE))?),
        Err(error) if error.is_not_found() => Err(StateDirError::Missing { path: path.to_owned() }),
        Err(error) => Err(error.into()),
    }
}

/// The name in a signer's certificate.
pub fn signer_name(identity: &Identity) -> Option<SignerId> {
    // Every name in a certificate is a DNS label of at most 63 characters, and so a valid signer name.
    SignerId::parse(&identity.name).ok().filter(|_| identity.role == Role::Signer)
}

pub fn session_settings(timing: &Timing) -> SessionSettings {
    SessionSettings { heartbeat_interval: timing.heartbeat_interval(), stall_timeout: SESSION_STALL }
}

/// A key and its local watermark. [`LeasedSigner`] explains the fields.
pub struct KeyToStart {
    pub name: KeyName,
    pub chain_id: ChainId,
    pub key: Key,
    pub watermark: Watermark,
    pub is_split: bool,
    pub has_nodes: bool,
    pub undecided: Undecided,
}

/// What all keys of a process share.
pub struct Start<'a> {
    pub me: &'a Holder,
    pub leader: &'a LeaderClient,
    pub guard: &'a GuardClient,
    pub region: Option<String>,
    pub timing: Timing,
    pub state_dir: &'a Path,
    pub state_lock: &'a Arc<DirectoryLock>,
    pub signature_log: Option<Arc<SignatureLog>>,
}

pub struct Started {
    pub sessions: Sessions,
    /// In the order of the keys.
    pub signers: Vec<Arc<LeasedSigner>>,
    pub lost: Arc<watch::Sender<Option<WatermarkLost>>>,
}

impl Start<'_> {
    /// Adds the tasks of the keys to `background`.
    pub fn run(
        self,
        disk: &dyn Disk,
        keys: Vec<KeyToStart>,
        background: &mut JoinSet<()>,
    ) -> Result<Started, StateDirError> {
        let Self { me, leader, guard, region, timing, state_dir, state_lock, signature_log } = self;
        let cluster = guard.cluster();
        let ids: Vec<KeyId> = keys.iter().map(|key| key.key.id()).collect();
        let reporter = Reporter::default();
        let (boards, health) = boards(&ids, &reporter);
        let probe =
            Probe::open(disk, state_dir, boards.clone(), timing.probe_interval(), timing.probe_timeout())?;
        background.spawn(probe.run());
        let region = region.unwrap_or_default();
        let identity = SessionIdentity { cluster, incarnation: me.incarnation, keys: ids, region };
        let settings = session_settings(&timing);
        let sessions =
            Sessions::start_reporting(leader.clone(), identity, settings, health, reporter.sender());
        let lost = Arc::new(watch::channel(None).0);
        let metrics = Arc::new(SignMetrics::default());
        let start = |(key, board): (KeyToStart, KeyBoard)| {
            let KeyToStart { name, chain_id, key, watermark, is_split, has_nodes, undecided } = key;
            let view = sessions.view(key.id()).expect("a view exists for every key given to the sessions");
            let orders = sessions.drain(key.id()).expect("every key given to the sessions can be drained");
            let window = Window::new(cluster, key.id(), me.clone());
            let protocol = key.protocol();
            let signer = Arc::new(LeasedSigner {
                name,
                protocol,
                chain_id,
                key,
                is_split,
                has_nodes,
                state: Arc::new(Mutex::new(SigningState { watermark, window, unsettled: None })),
                drain_gate: Arc::new(DrainGate::new(protocol)),
                extending: Extending::default(),
                guard: guard.clone(),
                me: me.clone(),
                view,
                health: board,
                metrics: KeyMetrics::new(&metrics, protocol),
                lost: Arc::clone(&lost),
                signature_log: signature_log.clone(),
                timing: timing.of(protocol),
                undecided,
                state_lock: Arc::downgrade(state_lock),
            });
            background.spawn(Arc::clone(&signer).follow_drains(orders));
            signer
        };
        let signers = keys.into_iter().zip(boards).map(start).collect();
        Ok(Started { sessions, signers, lost })
    }
}
