//! What this signer reports to the guard nodes: its keys, and whether its disk works. No approval depends on the
//! report.

use crate::config::{SignerConfig, Timing};
use crate::health::{Connected, KeyBoard, Probe, Reporter, boards};
use crate::run::Process;
use interlock_client::{GuardSessions, LeaderClient, SessionIdentity, Sessions};
use interlock_core::KeyId;
use interlock_disk::Disk;
use interlock_host::Mutex;
use interlock_lease_engine::start::session_settings;
use interlock_proto::SESSION_KEYS_MAX;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use tokio::task::JoinSet;

/// The sessions with the guard nodes. They start again after each change of the keys.
#[derive(Debug)]
pub(crate) struct Standing {
    disk: Arc<dyn Disk>,
    state_dir: PathBuf,
    leader: LeaderClient,
    identity: SessionIdentity,
    timing: Timing,
    pub(super) reporter: Reporter,
    running: Mutex<Option<OpenSessions>>,
    /// Keys that were not active when a session ended, with the log index of that state. A key stays here even if it is
    /// removed, because a reload can bring it back. Locked only after `running`.
    stopped: Mutex<BTreeMap<KeyId, u64>>,
}

#[derive(Debug)]
struct OpenSessions {
    sessions: Sessions,
    keys: Vec<KeyId>,
    /// Validator clients connect for single requests, so each key always counts as connected.
    _connected: Vec<Connected>,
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
            running: Mutex::new(None),
            stopped: Mutex::default(),
        }
    }

    /// The log index at which the key was not active, if that is its newest known state. New sessions know nothing at
    /// first, and their first update can come from a guard node that is behind.
    fn stopped_at(&self, running: Option<&OpenSessions>, key: KeyId) -> Option<u64> {
        let before = self.stopped.lock().get(&key).copied();
        let view = running.and_then(|run| run.sessions.view(key));
        match view.and_then(|view| view.borrow().as_ref().map(|view| (view.log_index, view.active))) {
            Some((at, is_active)) if before.is_none_or(|before| at > before) => (!is_active).then_some(at),
            _ => before,
        }
    }

    /// Keeps what these sessions know about stopped keys.
    fn remember_stopped(&self, ending: &OpenSessions) {
        for key in &ending.keys {
            match self.stopped_at(Some(ending), *key) {
                Some(log_index) => self.stopped.lock().insert(*key, log_index),
                None => self.stopped.lock().remove(key),
            };
        }
    }

    /// These keys sign from now on. Those that are `absent` should sign, but have no private key here.
    pub(crate) fn follow(&self, keys: Vec<KeyId>, absent: &[KeyId]) {
        let mut running = self.running.lock();
        if let Some(ending) = running.as_ref() {
            self.remember_stopped(ending);
        }
        // End the old sessions first, because a guard node accepts one session for each process.
        *running = None;
        self.reporter.change(|report| !std::mem::take(&mut report.keys).is_empty());
        let here = keys.len();
        let keys = with_absent(keys, absent);
        if keys.is_empty() {
            return;
        }
        let (boards, health) = boards(&keys, &self.reporter);
        boards.iter().skip(here).for_each(KeyBoard::absent);
        let connected = boards.iter().map(KeyBoard::connected).collect();
        let identity = SessionIdentity { keys: keys.clone(), ..self.identity.clone() };
        let (leader, report) = (self.leader.clone(), self.reporter.sender());
        let sessions =
            Sessions::start_reporting(leader, identity, session_settings(&self.timing), health, report);
        let mut probing = JoinSet::new();
        let (every, patience) = (self.timing.probe_interval(), self.timing.probe_timeout());
        match Probe::open(&*self.disk, &self.state_dir, boards.clone(), every, patience) {
            Ok(probe) => drop(probing.spawn(probe.run())),
            Err(error) => {
                tracing::error!("cannot write to the state directory: {error}");
                boards.iter().for_each(|board| board.set_disk_works(false));
            }
        }
        *running = Some(OpenSessions { sessions, keys, _connected: connected, _probe: probing });
    }

    /// Whether the guard cluster lets this key sign, as far as this process knows.
    pub(crate) fn is_active(&self, key: KeyId) -> bool {
        self.stopped_at(self.running.lock().as_ref(), key).is_none()
    }

    /// The log index of the newest description of the key. It changes with the state of the key.
    pub(crate) fn described_at(&self, key: KeyId) -> Option<u64> {
        let view = self.running.lock().as_ref()?.sessions.view(key)?;
        view.borrow().as_ref().map(|view| view.log_index)
    }

    /// The guard nodes that have a session with this signer.
    pub(crate) fn sessions(&self) -> Option<GuardSessions> {
        self.running.lock().as_ref().map(|run| run.sessions.open())
    }
}

/// Adds as many absent keys as fit. A guard node refuses a session with too many keys.
fn with_absent(mut keys: Vec<KeyId>, absent: &[KeyId]) -> Vec<KeyId> {
    let room = SESSION_KEYS_MAX.saturating_sub(keys.len());
    keys.extend(absent.iter().take(room));
    keys
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn absent_keys_follow_the_others_and_never_overfill_a_session() {
        let (here, absent) = (KeyId([1; 32]), [KeyId([2; 32]), KeyId([3; 32])]);
        let full = SESSION_KEYS_MAX;
        for (count, added) in [(0, 2), (full - 2, 2), (full - 1, 1), (full, 0), (full + 1, 0)] {
            assert_eq!(with_absent(vec![here; count], &absent)[count..], absent[..added], "{count}");
        }
    }
}
