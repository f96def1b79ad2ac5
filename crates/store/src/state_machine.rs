//! openraft's state machine: the replicated state in memory, changed by committed entries and saved in snapshots.
//!
//! It restarts from the newest snapshot and the log. Invariants: entries are applied in order, and so are the commands
//! of a batch. A response is sent only after its entry is applied. The state never goes back (S4).

use std::fmt;
use std::io;
use std::sync::{Arc, RwLock};
use std::time::{Instant, SystemTime};

use futures::{Stream, StreamExt as _};
use interlock_core::book::NotUnderstood;
use interlock_core::events::{Event, Recorded};
use interlock_core::{AuditChain, ClusterId, LogPosition, State};
use interlock_disk::DirectoryLock;
use interlock_host::Mutex;
use openraft::OptionalSend;
use openraft::storage::{EntryResponder, RaftSnapshotBuilder, RaftStateMachine};
use tokio::sync::{broadcast, oneshot, watch};

use crate::audit::AuditTrail;
use crate::batch::Batch;
use crate::chain_history::ChainHistory;
use crate::event_pages::EventPages;
use crate::fatal::{Fatal, FatalError};
use crate::reading::Reading;
use crate::shadow::{Shadow, StatePosition};
use crate::snapshot::{self, SnapshotData, SnapshotError, SnapshotFiles};
use crate::subscription::{CHANNEL_ENTRIES, Subscription};
use crate::timing::TimingHook;
use crate::types::{LogId, Payload, Snapshot, SnapshotMeta, StoredMembership, TypeConfig, Verdicts};

/// Commands that are applied before other tasks of this thread can run.
const COMMANDS_AT_ONCE: usize = 256;

/// The state and its log position.
#[derive(Debug)]
pub struct Applied {
    pub state: State,
    pub last_applied: Option<LogId>,
    /// The newest applied membership.
    pub membership: StoredMembership,
    /// The audit chain after each of the newest entries.
    pub chains: ChainHistory,
}

impl Applied {
    /// The state from a snapshot.
    fn covering(meta: SnapshotMeta, state: State) -> Applied {
        let mut chains = ChainHistory::default();
        if let Some(last) = &meta.last_log_id {
            chains.push(last.index(), state.audit_chain());
        }
        Applied { state, last_applied: meta.last_log_id, membership: meta.last_membership, chains }
    }
}

/// An applied entry with commands, for subscribers.
#[derive(Debug, Clone)]
pub struct AppliedEntry {
    pub log_id: LogId,
    pub batch: Batch,
    pub verdicts: Verdicts,
    /// The audit chain before the first command.
    pub chain_before: AuditChain,
    /// The audit chain after each command.
    pub chain: Vec<AuditChain>,
    pub events: Vec<Event>,
    /// When this node started to apply it.
    pub began: Instant,
    /// When this node finished applying it.
    pub ended: Instant,
}

impl AppliedEntry {
    /// The time that the leader gave the entry. Under older rule versions: the present time of this node.
    pub fn unix_ms(&self) -> Option<u64> {
        self.batch.stamp().map(|stamp| stamp.unix_ms).or_else(wall_clock_ms)
    }
}

/// openraft's state machine. Clones share it.
#[derive(Debug, Clone)]
pub struct StateMachine {
    shared: Arc<Shared>,
}

/// Reads the applied state and reports its changes. Cheap to clone.
#[derive(Clone)]
pub struct StateHandle {
    shared: Arc<Shared>,
}

impl fmt::Debug for StateHandle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("StateHandle")
            .field("applied", &*self.shared.progress.borrow())
            .finish_non_exhaustive()
    }
}

/// Builds a snapshot of the state at the time when this builder was created.
#[derive(Debug)]
pub struct SnapshotBuilder {
    shared: Arc<Shared>,
    /// The snapshot from the second copy of the state, or the error of that copy.
    encoded: Option<Result<oneshot::Receiver<Snapshot>, FatalError>>,
}

#[derive(Debug)]
struct Shared {
    cluster: ClusterId,
    applied: RwLock<Applied>,
    progress: watch::Sender<Option<LogId>>,
    entries: broadcast::Sender<Arc<AppliedEntry>>,
    /// Held while a snapshot is written.
    snapshots: Mutex<SnapshotFiles>,
    /// The newest snapshot. openraft asks for it between two entries, and must not wait while another one is written.
    current: Mutex<Option<Snapshot>>,
    fatal: Fatal,
    shadow: Shadow,
    audit: AuditTrail,
    pages: Arc<EventPages>,
    timing: TimingHook,
    /// Released after the audit trail has closed, because fields are dropped in order.
    _lock: Arc<DirectoryLock>,
}

impl StateMachine {
    /// Starts with the newest snapshot, or with the state of a new cluster.
    pub(crate) fn new(
        cluster: ClusterId,
        snapshots: SnapshotFiles,
        state: Option<State>,
        (audit, pages): (AuditTrail, Arc<EventPages>),
        fatal: Fatal,
        timing: TimingHook,
        lock: Arc<DirectoryLock>,
    ) -> io::Result<StateMachine> {
        let shadow = Shadow::start(cluster, snapshots.current(), fatal.clone())?;
        let meta = snapshots.current().map(|current| current.meta).unwrap_or_default();
        let state = state.unwrap_or_else(|| State::genesis(cluster));
        let applied = Applied::covering(meta, state);
        let shared = Shared {
            cluster,
            progress: watch::Sender::new(applied.last_applied),
            applied: RwLock::new(applied),
            entries: broadcast::Sender::new(CHANNEL_ENTRIES),
            current: Mutex::new(snapshots.current()),
            snapshots: Mutex::new(snapshots),
            fatal,
            shadow,
            audit,
            pages,
            timing,
            _lock: lock,
        };
        Ok(StateMachine { shared: Arc::new(shared) })
    }

    pub fn handle(&self) -> StateHandle {
        StateHandle { shared: Arc::clone(&self.shared) }
    }
}

impl StateHandle {
    /// Calls `read` with the state, which does not change meanwhile. `read` must be short, because apply waits for it.
    /// It must not take a lock ([`crate::assert_no_state_is_read`]).
    pub fn read<T>(&self, read: impl FnOnce(&Applied) -> T) -> T {
        let _reading = Reading::begin();
        read(&self.shared.applied.read().expect(NOT_POISONED))
    }

    /// A copy of the state with at least everything that is applied now. It takes long, but apply does not wait for it.
    pub async fn copy(&self) -> Result<State, FatalError> {
        let at_least = self.read(|applied| applied.last_applied);
        loop {
            if let Some(state) = self.shared.shadow.copy(at_least).await? {
                return Ok(state);
            }
            // The newest entry was just applied here, and will reach the second copy soon.
            tokio::task::yield_now().await;
        }
    }

    pub fn event_pages(&self) -> Arc<EventPages> {
        Arc::clone(&self.shared.pages)
    }

    /// The newest applied entry, with its changes.
    pub fn progress(&self) -> watch::Receiver<Option<LogId>> {
        self.shared.progress.subscribe()
    }

    /// Receives each entry with commands after it was applied, from now on. Entries in another node's snapshot are
    /// missing. If a subscriber lags, or [`StateHandle::progress`] jumps, it must read the state instead.
    pub fn subscribe(&self) -> Subscription<Arc<AppliedEntry>> {
        Subscription::to(&self.shared.entries)
    }
}

/// After a panic, the state may be half changed. Do not use it.
const NOT_POISONED: &str = "no thread panicked while it changed the state";

impl Shared {
    /// Applies an entry. A command of a later release stops this node: nothing after it is applied or answered.
    fn apply(
        &self,
        log_id: LogId,
        payload: Payload,
    ) -> Result<(Verdicts, Option<Arc<AppliedEntry>>), FatalError> {
        let mut applied = self.applied.write().expect(NOT_POISONED);
        assert!(applied.last_applied < Some(log_id), "entries are applied in order, each once");
        let entry = match payload {
            Payload::Blank => None,
            Payload::Membership(membership) => {
                applied.membership = StoredMembership::new(Some(log_id), membership);
                None
            }
            Payload::Normal(batch) => match apply_batch(&mut applied.state, log_id, batch, &self.pages) {
                Ok(entry) => Some(entry),
                Err(cause) => {
                    drop(applied);
                    return Err(self.fatal.stop(FatalError::TooOld { index: log_id.index(), cause }));
                }
            },
        };
        applied.last_applied = Some(log_id);
        let chain = applied.state.audit_chain();
        applied.chains.push(log_id.index(), chain);
        drop(applied);
        self.progress.send_replace(Some(log_id));
        let verdicts = entry.as_ref().map(|entry| entry.verdicts.clone()).unwrap_or_default();
        Ok((verdicts, entry.map(Arc::new)))
    }

    async fn install(
        self: &Arc<Self>,
        announced: &SnapshotMeta,
        data: SnapshotData,
    ) -> Result<(), io::Error> {
        let (shared, announced) = (Arc::clone(self), announced.clone());
        // This takes long, because it reads and writes the whole state. The node must answer its peers meanwhile.
        let taken = interlock_host::blocking(move || shared.check_and_save(&announced, data)).await;
        let (meta, state, copy) = taken.map_err(io::Error::other)??;
        self.shadow.replace(meta.clone(), copy).await?;
        let (last_applied, installed) = (meta.last_log_id, Applied::covering(meta, state));
        let old = std::mem::replace(&mut *self.applied.write().expect(NOT_POISONED), installed);
        // Dropping the old state takes long too, and nothing needs to wait for it.
        drop(tokio::spawn(interlock_host::blocking(move || drop(old))));
        self.progress.send_replace(last_applied);
        let log_index = last_applied.map(|last| last.index());
        tracing::info!(log_index, "a snapshot of another node is installed");
        Ok(())
    }

    /// Checks another node's snapshot and makes it durable. Returns both copies of its state, for the caller to
    /// install. openraft waits, so nothing is applied meanwhile.
    fn check_and_save(
        &self,
        announced: &SnapshotMeta,
        data: SnapshotData,
    ) -> Result<(SnapshotMeta, State, State), io::Error> {
        let (meta, state) = snapshot::decode(&data, self.cluster).map_err(io::Error::other)?;
        if meta != *announced {
            let (found, announced) = (meta.last_log_id, announced.last_log_id);
            return Err(io::Error::other(SnapshotError::NotAsAnnounced { found, announced }));
        }
        self.check_not_back(meta.last_log_id)?;
        self.check_same_chain(meta.last_log_id, state.audit_chain())?;
        self.keep(Snapshot { meta: meta.clone(), snapshot: data })?;
        let copy = state.clone();
        Ok((meta, state, copy))
    }

    fn check_not_back(&self, found: Option<LogId>) -> Result<(), io::Error> {
        let applied = self.applied.read().expect(NOT_POISONED).last_applied;
        if found < applied {
            return Err(io::Error::other(SnapshotError::GoesBack { found, applied }));
        }
        Ok(())
    }

    /// Refuses a snapshot that contradicts what this node applied. One of them is wrong. The comparison with all nodes
    /// decides which.
    fn check_same_chain(&self, found: Option<LogId>, chain: AuditChain) -> Result<(), io::Error> {
        let Some(log_index) = found.map(|found| found.index()) else { return Ok(()) };
        match self.applied.read().expect(NOT_POISONED).chains.at(log_index) {
            Some(ours) if ours != chain => {
                Err(io::Error::other(SnapshotError::OtherChain { log_index, ours, found: chain }))
            }
            _ => Ok(()),
        }
    }

    /// Makes a snapshot durable and the current one, unless a newer one exists. A failed write stops the store.
    fn keep(&self, snapshot: Snapshot) -> Result<Snapshot, io::Error> {
        self.pages.write().map_err(|error| self.fatal.raise("write the event trail", &error))?;
        let mut files = self.snapshots.lock();
        let kept = files.keep(snapshot).map_err(|error| self.fatal.raise("write a snapshot", &error))?;
        *self.current.lock() = files.current();
        Ok(kept)
    }
}

pub(crate) fn apply_batch(
    state: &mut State,
    log_id: LogId,
    batch: Batch,
    pages: &EventPages,
) -> Result<AppliedEntry, NotUnderstood> {
    let began = Instant::now();
    let count = batch.commands().len();
    let chain_before = state.audit_chain();
    let (mut verdicts, mut chain) = (Vec::with_capacity(count), Vec::with_capacity(count));
    // A batch has far fewer than 2^32 items.
    for (item, command) in (0_u32..).zip(batch.commands()) {
        // Check this after the previous commands of the batch were applied.
        state.book().understands(command)?;
        verdicts.push(state.apply(LogPosition { log_index: log_id.index(), item }, command));
        chain.push(state.audit_chain());
    }
    let Recorded { events, full_pages } =
        state.record(log_id.index(), batch.stamp(), batch.commands(), &verdicts);
    pages.add(full_pages);
    let (verdicts, ended) = (Verdicts(verdicts), Instant::now());
    Ok(AppliedEntry { log_id, batch, verdicts, chain_before, chain, events, began, ended })
}

/// The current time by this machine's clock, in ms since 1970; `None` before 1970. Only for operators.
fn wall_clock_ms() -> Option<u64> {
    let since = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).ok()?;
    u64::try_from(since.as_millis()).ok()
}

impl RaftStateMachine<TypeConfig> for StateMachine {
    type SnapshotData = SnapshotData;
    type SnapshotBuilder = SnapshotBuilder;

    async fn applied_state(&mut self) -> Result<(Option<LogId>, StoredMembership), io::Error> {
        let applied = self.shared.applied.read().expect(NOT_POISONED);
        Ok((applied.last_applied, applied.membership.clone()))
    }

    async fn apply<Strm>(&mut self, mut entries: Strm) -> Result<(), io::Error>
    where
        Strm: Stream<Item = Result<EntryResponder<TypeConfig>, io::Error>> + Unpin + OptionalSend,
    {
        while let Some(next) = entries.next().await {
            self.shared.fatal.check()?;
            let (entry, responder) = next?;
            let (log_id, payload) = (entry.log_id, entry.payload.clone());
            let started = Instant::now();
            let (verdicts, applied) = self.shared.apply(entry.log_id, entry.payload)?;
            self.shared.timing.applied(started.elapsed());
            let is_leader = responder.is_some();
            if let Some(responder) = responder {
                responder.send(verdicts);
            }
            self.shared.shadow.apply(log_id, payload).await?;
            let Some(applied) = applied else { continue };
            let many = applied.batch.commands().len() >= COMMANDS_AT_ONCE;
            let applied_at_ms = applied.unix_ms();
            // There may be no subscriber.
            let _ = self.shared.entries.send(Arc::clone(&applied));
            // No approval waits for the audit trail. It gets a gap instead, which the other nodes do not have.
            if !is_leader || self.shared.audit.has_room() {
                self.shared.audit.append(applied, applied_at_ms).await?;
            }
            if many {
                tokio::task::yield_now().await;
            }
        }
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> SnapshotBuilder {
        let at = {
            let applied = self.shared.applied.read().expect(NOT_POISONED);
            StatePosition { last_applied: applied.last_applied, chain: applied.state.audit_chain() }
        };
        let encoded = self.shared.shadow.encode(at).await;
        SnapshotBuilder { shared: Arc::clone(&self.shared), encoded: Some(encoded) }
    }

    async fn install_snapshot(
        &mut self,
        meta: &SnapshotMeta,
        snapshot: SnapshotData,
    ) -> Result<(), io::Error> {
        self.shared.fatal.check()?;
        // The log then forgets the entries in the snapshot. So the audit trail must be durable first.
        self.shared.audit.sync().await?;
        self.shared.install(meta, snapshot).await
    }

    async fn get_current_snapshot(&mut self) -> Result<Option<Snapshot>, io::Error> {
        Ok(self.shared.current.lock().clone())
    }
}

impl RaftSnapshotBuilder<TypeConfig> for SnapshotBuilder {
    type SnapshotData = SnapshotData;

    async fn build_snapshot(&mut self) -> Result<Snapshot, io::Error> {
        self.shared.fatal.check()?;
        let encoded =
            self.encoded.take().ok_or_else(|| io::Error::other("a builder builds one snapshot"))??;
        // The log may then forget the entries in the snapshot. So the audit trail must be durable first.
        self.shared.audit.sync().await?;
        let snapshot = encoded.await.map_err(|_| self.shared.shadow.gone())?;
        let shared = Arc::clone(&self.shared);
        let kept = interlock_host::blocking(move || shared.keep(snapshot)).await;
        kept.map_err(io::Error::other)?
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    impl StateMachine {
        pub(crate) fn shadow(&self) -> &Shadow {
            &self.shared.shadow
        }
    }
}
