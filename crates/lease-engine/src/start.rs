//! Starts the keys of a process: their sessions with the guard nodes, their drains, and the disk probe.

use crate::health::{KeyBoard, Probe, Reporter, WatermarkLost, boards};
use crate::memory::{KeyMemory, MemoryFile};
use crate::sign::{DrainGate, Extending, KeyMetrics, LeasedSigner, SignMetrics, SignatureLog, SigningState};
use crate::timing::{Timing, Undecided};
use interlock_client::memory::Duty;
use interlock_client::{
    GuardClient, KeyView, LeaderClient, SessionIdentity, SessionSettings, Sessions, Window,
};
use interlock_core::{ChainId, ClusterId, Holder, KeyId, KeyName, SignerId};
use interlock_disk::{DirectoryLock, Disk, DiskError, LockError};
use interlock_gate::Key;
use interlock_gate::watermark::Watermark;
use interlock_proto::{Identity, Role};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Weak};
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

type Views = BTreeMap<KeyId, Followed>;

#[derive(Debug)]
struct Followed {
    view: watch::Receiver<Option<KeyView>>,
    is_split: bool,
}

/// The running parts that all keys share.
#[derive(Debug)]
pub struct Started {
    pub sessions: Sessions,
    pub reporter: Reporter,
    pub lost: Arc<watch::Sender<Option<WatermarkLost>>>,
    pub memory: Arc<MemoryFile>,
    /// What the memory learns from.
    views: Arc<interlock_host::Mutex<Views>>,
    /// Never empty.
    boards: Arc<interlock_host::Mutex<Vec<KeyBoard>>>,
    disk: Arc<interlock_host::Stopwatch>,
    metrics: Arc<SignMetrics>,
    me: Holder,
    guard: GuardClient,
    timing: Timing,
    state_lock: Weak<DirectoryLock>,
    signature_log: Option<Arc<SignatureLog>>,
}

impl Start<'_> {
    /// Returns the signers in the order of `keys`. The caller runs [`Started::follow_drains`] for each.
    pub fn run(
        self,
        disk: &Arc<dyn Disk>,
        keys: Vec<KeyToStart>,
        background: &mut JoinSet<()>,
    ) -> Result<(Started, Vec<Arc<LeasedSigner>>), StateDirError> {
        let Self { me, leader, guard, region, timing, state_dir, state_lock, signature_log } = self;
        let cluster = guard.cluster();
        let ids: Vec<KeyId> = keys.iter().map(|key| key.key.id()).collect();
        let reporter = Reporter::default();
        reporter.sender().send_modify(|report| report.takes_trials = true);
        let (boards, health) = boards(&ids, &reporter);
        let probe =
            Probe::open(&**disk, state_dir, boards.clone(), timing.probe_interval(), timing.probe_timeout())?;
        let region = region.unwrap_or_default();
        let identity = SessionIdentity { cluster, incarnation: me.incarnation, keys: ids, region };
        let settings = session_settings(&timing);
        let views = Arc::default();
        let learn = learn_from(Arc::clone(&views), me.clone(), cluster);
        let memory = MemoryFile::open(Arc::clone(disk), state_dir, state_lock, learn);
        background.spawn(Arc::clone(&memory).keep_saving());
        let started = Started {
            sessions: Sessions::start_reporting(
                leader.clone(),
                identity,
                settings,
                health,
                reporter.sender(),
            ),
            reporter,
            lost: Arc::default(),
            memory,
            views,
            boards: Arc::clone(&probe.boards),
            disk: Arc::clone(&probe.stopwatch),
            metrics: Arc::default(),
            me: me.clone(),
            guard: guard.clone(),
            timing,
            state_lock: Arc::downgrade(state_lock),
            signature_log,
        };
        background.spawn(probe.run());
        let start = |(key, board)| started.start(key, board);
        let signers = keys.into_iter().zip(boards).map(start).collect();
        Ok((started, signers))
    }
}

fn learn_from(
    views: Arc<interlock_host::Mutex<Views>>,
    me: Holder,
    cluster: ClusterId,
) -> impl Fn(&mut KeyMemory) -> bool {
    move |memory| {
        let mut has_changed = false;
        for (key, Followed { view, is_split }) in views.lock().iter() {
            if let Some(view) = &*view.borrow() {
                let takes_part = *is_split || view.holder.as_ref() == Some(&me);
                let duty = if takes_part { Duty::Signs } else { Duty::StandsBy };
                has_changed |= memory.learn(*key, cluster, duty, view);
            }
        }
        has_changed
    }
}

impl Started {
    /// Starts one more key. If it ran here before, its lease and its signer must be gone. A second signer for one key
    /// would not know what the first one signed in its reserved window.
    pub fn add(&self, key: KeyToStart) -> Arc<LeasedSigner> {
        let id = key.key.id();
        let mut boards = self.boards.lock();
        if let Some(board) = boards.iter().find(|board| board.is_of(id)) {
            board.reopen();
            return self.start(key, board.clone());
        }

        let board = boards[0].another(id);
        boards.push(board.clone());
        self.sessions.add_key(id);
        self.start(key, board)
    }

    /// The task that each signer needs.
    pub fn follow_drains(&self, signer: &Arc<LeasedSigner>) -> impl Future<Output = ()> + use<> {
        let orders =
            self.sessions.drain(signer.key.id()).expect("every key given to the sessions can be drained");
        Arc::clone(signer).follow_drains(orders)
    }

    fn start(&self, key: KeyToStart, board: KeyBoard) -> Arc<LeasedSigner> {
        let KeyToStart { name, chain_id, key, watermark, is_split, has_nodes, undecided } = key;
        let view = self.sessions.view(key.id()).expect("a view exists for every key given to the sessions");
        self.sessions.take_trials(key.id(), board.trial(Arc::clone(&self.disk)));
        let window = Window::new(self.guard.cluster(), key.id(), self.me.clone());
        let protocol = key.protocol();
        self.views.lock().insert(key.id(), Followed { view: view.clone(), is_split });
        let remembered = self.memory.at_start.0.get(&key.id()).copied();
        Arc::new(LeasedSigner {
            name,
            protocol,
            chain_id,
            key,
            is_split,
            has_nodes,
            state: Arc::new(Mutex::new(SigningState { watermark, window, unsettled: None })),
            drain_gate: Arc::new(DrainGate::new(protocol)),
            extending: Extending::default(),
            guard: self.guard.clone(),
            me: self.me.clone(),
            view,
            remembered,
            health: board,
            metrics: KeyMetrics::new(&self.metrics, protocol),
            lost: Arc::clone(&self.lost),
            signature_log: self.signature_log.clone(),
            timing: self.timing.of(protocol),
            undecided,
            state_lock: Weak::clone(&self.state_lock),
        })
    }
}
