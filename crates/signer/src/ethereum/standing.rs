//! What this signer reports to the guard nodes: its keys, and whether its disk works. No approval depends on the
//! report.

use crate::config::{SignerConfig, Timing};
use crate::health::{Probe, Reporter};
use crate::run::Process;
use interlock_client::{GuardSessions, KeyPresence, LeaderClient, SessionIdentity, Sessions, SharedKeys};
use interlock_core::KeyId;
use interlock_disk::Disk;
use interlock_health::{Fault, KeyReport};
use interlock_lease_engine::memory::KeyMemory;
use interlock_lease_engine::start::session_settings;
use interlock_proto::SESSION_KEYS_MAX;
use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};
use tokio::task::JoinSet;
use tokio::time::sleep;

/// The sessions with the guard nodes. They start with the first key, and stay open while keys change.
#[derive(Debug)]
pub(crate) struct Standing {
    disk: Arc<dyn Disk>,
    state_dir: PathBuf,
    leader: LeaderClient,
    identity: SessionIdentity,
    timing: Timing,
    pub(super) reporter: Reporter,
    keys: SharedKeys,
    running: OnceLock<OpenSessions>,
}

#[derive(Debug)]
struct OpenSessions {
    sessions: Sessions,
    _probe: JoinSet<()>,
}

impl Standing {
    pub(crate) fn new(disk: Arc<dyn Disk>, config: &SignerConfig, process: &Process) -> Self {
        let cluster = process.guard.cluster();
        let incarnation = process.me.incarnation;
        let region = config.region.clone().unwrap_or_default();
        let reporter = Reporter::default();
        reporter.sender().send_modify(|report| report.takes_no_lease = true);
        Self {
            disk,
            state_dir: config.state_dir.clone(),
            leader: process.leader.clone(),
            identity: SessionIdentity { cluster, incarnation, keys: Vec::new(), region },
            timing: config.timing,
            reporter,
            keys: SharedKeys::default(),
            running: OnceLock::new(),
        }
    }

    /// These keys sign from now on. Those that are `absent` should sign, but have no private key here. The guard nodes
    /// get only the differences.
    pub(crate) fn follow(&self, here: &BTreeSet<KeyId>, absent: &[KeyId]) {
        let absent = fitting(here.len(), absent);
        for key in self.keys.named().into_iter().filter(|key| !here.contains(key) && !absent.contains(key)) {
            self.remove(key);
        }
        here.iter().for_each(|key| self.set(*key, KeyPresence::Loaded));
        absent.iter().for_each(|key| self.set(*key, KeyPresence::Absent));
        self.open();
    }

    /// One more key signs from now on. `false`: the sessions are full, so only [`Self::follow`] can make room.
    pub(crate) fn try_add(&self, key: KeyId) -> bool {
        let has_room = self.keys.count() < SESSION_KEYS_MAX;
        if has_room {
            self.set(key, KeyPresence::Loaded);
            self.open();
        }
        has_room
    }

    pub(crate) fn remove(&self, key: KeyId) {
        self.set(key, KeyPresence::Removed);
    }

    fn set(&self, key: KeyId, presence: KeyPresence) {
        self.reporter.change_key(key, |report| match presence {
            KeyPresence::Loaded => report.fault = None,
            KeyPresence::Absent => {
                *report = KeyReport { fault: Some(Fault::NoPrivateKey), ..KeyReport::default() }
            }
            KeyPresence::Removed => *report = KeyReport::default(),
        });
        self.keys.set(key, presence);
    }

    fn open(&self) {
        if self.keys.count() == 0 {
            return;
        }
        self.running.get_or_init(|| {
            let (leader, identity) = (self.leader.clone(), self.identity.clone());
            let (settings, report) = (session_settings(&self.timing), self.reporter.sender());
            let sessions = Sessions::start_shared(leader, identity, settings, self.keys.clone(), report);
            let probe =
                probe(Arc::clone(&self.disk), self.state_dir.clone(), self.timing, self.reporter.clone());
            OpenSessions { sessions, _probe: JoinSet::from_iter([probe]) }
        });
    }

    /// Whether the guard cluster lets this key sign, as far as this process knows.
    pub(crate) fn is_active(&self, key: KeyId) -> bool {
        self.keys.view(key).is_none_or(|view| view.is_active)
    }

    /// The log index of the newest description of the key. It changes with the state of the key.
    pub(crate) fn described_at(&self, key: KeyId) -> Option<u64> {
        self.keys.view(key).map(|view| view.log_index)
    }

    /// Lets a memory learn which keys are stopped.
    pub(crate) fn learn_stops(&self) -> impl Fn(&mut KeyMemory) -> bool + use<> {
        let (keys, cluster) = (self.keys.clone(), self.identity.cluster);
        move |memory| {
            let mut has_changed = false;
            for (key, is_stopped) in keys.take_stops() {
                has_changed |= memory.learn_stop(key, cluster, is_stopped);
            }
            has_changed
        }
    }

    /// The guard nodes that have a session with this signer.
    pub(crate) fn sessions(&self) -> Option<GuardSessions> {
        self.running.get().map(|run| run.sessions.open())
    }
}

/// Probes the disk. While the file of the probe cannot be opened, the disk counts as failed.
async fn probe(disk: Arc<dyn Disk>, state_dir: PathBuf, timing: Timing, reporter: Reporter) {
    let (every, patience) = (timing.probe_interval(), timing.probe_timeout());
    loop {
        match Probe::open(&*disk, &state_dir, Vec::new(), every, patience) {
            Ok(probe) => {
                reporter.set_disk_works(true);
                return probe.with_reporter(reporter).run().await;
            }
            Err(_) if reporter.sender().borrow().disk_failed => {}
            Err(error) => tracing::error!("cannot write to the state directory: {error}"),
        }
        reporter.set_disk_works(false);
        sleep(every).await;
    }
}

/// As many absent keys as fit beside the others. A guard node refuses a session with too many keys.
fn fitting(others: usize, absent: &[KeyId]) -> BTreeSet<KeyId> {
    absent.iter().take(SESSION_KEYS_MAX.saturating_sub(others)).copied().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn absent_keys_never_overfill_a_session() {
        let absent = [KeyId([2; 32]), KeyId([3; 32])];
        let full = SESSION_KEYS_MAX;
        for (count, added) in [(0, 2), (full - 2, 2), (full - 1, 1), (full, 0), (full + 1, 0)] {
            assert_eq!(Vec::from_iter(fitting(count, &absent)), absent[..added], "{count}");
        }
    }
}
