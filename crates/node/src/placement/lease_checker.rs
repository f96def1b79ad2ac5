//! Checks some keys: asks the planner about their leases, and finds their alarms. It has no input or output, and time
//! is data.

use crate::config::Failover;
use crate::placement::attention::Attention;
use crate::placement::blocked::BlockedKey;
use crate::placement::overrun::{ReportedSignature, is_running, reported_signature};
use crate::placement::{Cause, DETECTED_KINDS, Memories, View};
use crate::sessions::side_by_side;
use interlock_core::{
    Action, Command, Epoch, Grounds, Holder, KeyId, KeyName, KeyRecord, KeyState, MoveCause, Protocol, State,
    Verdict,
};
use interlock_health::{INSTALLATION_TIME, Kind, is_new_key};
use interlock_planner::lease::{ClusterFailure, Decision, Facts, Memory, Move, Plan, plan};
use std::collections::{HashMap, HashSet};
use std::time::{Duration, Instant};

/// A lease that should move.
#[derive(Debug, Clone)]
pub(crate) struct LeaseMove {
    pub(crate) key: KeyId,
    pub(crate) protocol: Protocol,
    pub(crate) epoch: Epoch,
    pub(crate) step: Move,
}

impl LeaseMove {
    /// The command that moves the lease.
    pub(crate) fn action(&self) -> Action {
        let reason = self.step.reason(self.protocol);
        Action::Handover {
            expected_epoch: self.epoch,
            to: self.step.to.clone(),
            reason,
            grounds: Some(Grounds::Automatic),
            cause: Some(MoveCause::Automatic(self.step.cause)),
        }
    }
}

/// A key whose lease should move, but no standby is ready. If the key is shared: none of its signers is ready.
#[derive(Debug, Clone)]
pub(crate) struct StuckKey {
    /// An operator is still installing the key, so no alarm is due.
    pub(crate) is_expected: bool,
    pub(crate) key: KeyId,
    pub(crate) name: KeyName,
    pub(crate) protocol: Protocol,
    pub(crate) cause: Cause,
}

/// Two processes of one signer that serve a key at the same time.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct DuplicateSigner {
    pub(crate) key: KeyId,
    pub(crate) name: KeyName,
    pub(crate) processes: [Holder; 2],
}

/// The result of checking some keys.
#[derive(Debug, Default)]
pub(crate) struct CheckedKeys {
    pub(crate) lease_moves: Vec<LeaseMove>,
    pub(crate) stuck_keys: Vec<StuckKey>,
    pub(crate) blocked_keys: Vec<BlockedKey>,
    /// Keys whose alarm of this kind has ended.
    pub(crate) ended_alarms: Vec<(KeyId, Kind)>,
    /// Reported signatures without an approval, as far as this node knows.
    pub(crate) reported: Vec<ReportedSignature>,
    pub(crate) duplicates: Vec<DuplicateSigner>,
    /// Keys whose decision needs a trial.
    pub(crate) to_try: Vec<KeyId>,
}

impl CheckedKeys {
    /// Adds the result for other keys.
    pub(crate) fn add(
        &mut self,
        Self { lease_moves, stuck_keys, blocked_keys, ended_alarms, reported, duplicates, to_try }: Self,
    ) {
        self.lease_moves.extend(lease_moves);
        self.stuck_keys.extend(stuck_keys);
        self.blocked_keys.extend(blocked_keys);
        self.ended_alarms.extend(ended_alarms);
        self.reported.extend(reported);
        self.duplicates.extend(duplicates);
        self.to_try.extend(to_try);
    }
}

#[derive(Debug, Default, PartialEq)]
struct AlarmMemory {
    /// Since when a new key has waited for its first holder.
    installing_since: Option<Instant>,
    /// No standby was ready at the last tick.
    no_standby: bool,
    /// Two processes of one signer served the key at the last tick.
    has_duplicate: bool,
    /// A signature without an approval was reported at the last tick, while the key was not stopped.
    signed_unapproved: bool,
}

impl AlarmMemory {
    /// `None`: the key has a holder, or should have one by now.
    fn installation_ends(&mut self, record: &KeyRecord, now: Instant) -> Option<Instant> {
        if !is_new_key(record) || record.policy.shared || record.holder.is_some() {
            self.installing_since = None;
            return None;
        }
        let end = *self.installing_since.get_or_insert(now) + INSTALLATION_TIME;
        (now < end).then_some(end)
    }
}

/// What the failure detector remembers.
#[derive(Debug, Default)]
pub(crate) struct LeaseChecker {
    pub(crate) attention: Attention,
    pub(super) memories: Memories,
    keys: HashMap<KeyId, AlarmMemory>,
    /// Keys with a proposed command. Each command is proposed once. A repetition would be harmless, because the command
    /// contains the expected state.
    in_flight: HashSet<KeyId>,
    pub(super) cluster_failure: ClusterFailure,
}

impl LeaseChecker {
    pub(crate) fn tick(&mut self, view: &View<'_>, state: &State, keys: &[KeyId]) -> CheckedKeys {
        let mut checked = CheckedKeys::default();
        for key in keys {
            let Some(record) = state.key(*key) else {
                // The key was removed, so its alarms end.
                self.keys.remove(key);
                self.memories.lock().remove(key);
                checked.ended_alarms.extend(DETECTED_KINDS.map(|kind| (*key, kind)));
                continue;
            };
            if !self.in_flight.contains(key) {
                self.check(view, (*key, record), &mut checked);
            }
        }
        checked
    }

    fn check(&mut self, view: &View<'_>, (key, record): (KeyId, &KeyRecord), checked: &mut CheckedKeys) {
        let mut memory = self.keys.remove(&key).unwrap_or_default();
        check_approvals(view, key, record, &mut memory, checked);
        check_duplicates(view, key, record, &mut memory, checked);
        let installed_by = memory.installation_ends(record, view.now);
        let protocol = record.chain.protocol();
        let cluster_failed_at = self.cluster_failure.at.max(view.held_at.get(&key).copied());
        let judged = self.plan(&Facts { cluster_failed_at, ..view.facts(key, record) });
        let had_no_standby = std::mem::replace(&mut memory.no_standby, false);
        match judged.decision {
            // A silent signer that then disconnects gets a new grace time. That ends no outage.
            Decision::Keep(_) => {
                let session = record.holder.as_ref().and_then(|holder| view.sessions.get(holder));
                let is_absent = session.is_none_or(|session| !view.is_live(session));
                memory.no_standby = had_no_standby && is_absent && judged.again_at.is_some();
            }
            Decision::Wait { cause, to, wait } => {
                let left = wait.until - view.now;
                tracing::debug!(key = %record.name, %cause, %to, ?left, "failover waits because {}", wait.reason);
            }
            Decision::Probation { .. } => {}
            Decision::Measure { .. } => checked.to_try.push(key),
            Decision::Move(step) => {
                checked.lease_moves.push(LeaseMove { key, protocol, epoch: record.epoch, step });
            }
            Decision::Blocked { by, cause, to } => {
                memory.no_standby = to.is_none();
                let (name, holder) = (record.name.clone(), record.holder.clone());
                let pause = record.automation_paused.as_ref().or(view.all_paused.as_ref()).cloned();
                checked.blocked_keys.push(BlockedKey {
                    key,
                    name,
                    holder,
                    cause,
                    by,
                    pause,
                    has_standby: to.is_some(),
                });
            }
            Decision::NoCandidate { cause } => {
                memory.no_standby = true;
                checked.stuck_keys.push(StuckKey {
                    key,
                    name: record.name.clone(),
                    cause,
                    protocol,
                    is_expected: installed_by.is_some(),
                });
            }
        }
        if had_no_standby && !memory.no_standby {
            checked.ended_alarms.push((key, Kind::NoCandidate));
        }
        if let Some(again_at) = judged.again_at.or(installed_by) {
            self.attention.check(key, again_at);
        }
        if memory != AlarmMemory::default() {
            self.keys.insert(key, memory);
        }
    }

    /// Call this when a command for a key is proposed. The key is not checked again until [`Self::answered`].
    /// Returns false if a command for it is already in flight.
    pub(crate) fn mark_in_flight(&mut self, key: KeyId) -> bool {
        self.in_flight.insert(key)
    }

    /// Call this when the result of the command is known.
    pub(crate) fn answered(&mut self, key: KeyId, check_again_at: Instant) {
        self.in_flight.remove(&key);
        self.attention.check(key, check_again_at);
    }

    /// Processes an applied command. Every node does this, so a new leader knows the failovers under the previous one.
    pub(crate) fn applied(
        &mut self,
        settings: &Failover,
        command: &Command,
        verdict: &Verdict,
        now: Instant,
    ) {
        // Skip approvals: they do not change signer health.
        if !matches!(command.action, Action::Approve { .. }) {
            self.change_memory(command.key, |memory| memory.apply(settings, &command.action, verdict, now));
            self.attention.check(command.key, now);
        }
    }

    fn plan(&self, facts: &Facts<'_>) -> Plan {
        self.change_memory(facts.key, |memory| {
            memory.observe(facts);
            plan(facts, memory)
        })
    }

    /// Most keys have nothing to remember, and need no room.
    pub(super) fn change_memory<T>(&self, key: KeyId, change: impl FnOnce(&mut Memory) -> T) -> T {
        let mut memories = self.memories.lock();
        if let Some(memory) = memories.get_mut(&key) {
            return change(memory);
        }

        let mut memory = Memory::default();
        let result = change(&mut memory);
        if !memory.is_empty() {
            memories.insert(key, memory);
        }
        result
    }

    /// Removes data that has no effect any more.
    pub(crate) fn forget(&mut self, now: Instant) {
        self.memories.lock().retain(|_, memory| {
            memory.forget_old(now);
            !memory.is_empty()
        });
    }

    /// This node is no longer the leader. It keeps the history of failovers, and removes its other data.
    pub(crate) fn stop_leading(&mut self) {
        self.memories.lock().values_mut().for_each(Memory::stop_leading);
        self.keys.retain(|_, memory| {
            *memory = AlarmMemory { installing_since: memory.installing_since, ..AlarmMemory::default() };
            memory.installing_since.is_some()
        });
    }
}

/// Finds signatures without an approval. A stopped key is not checked again, whatever stopped it. For a retired key,
/// the alarm ends.
fn check_approvals(
    view: &View<'_>,
    key: KeyId,
    record: &KeyRecord,
    memory: &mut AlarmMemory,
    checked: &mut CheckedKeys,
) {
    let is_retired = matches!(record.state, KeyState::Retired { .. });
    if !is_running(record) && !is_retired {
        return;
    }
    let reported = reported_signature(view, key, record).filter(|_| !is_retired);
    if std::mem::replace(&mut memory.signed_unapproved, reported.is_some()) && reported.is_none() {
        checked.ended_alarms.push((key, Kind::SignedUnapproved));
    }
    checked.reported.extend(reported);
}

/// Finds two processes with the same certificate. The machine may have been copied, or an old process was not stopped.
fn check_duplicates(
    view: &View<'_>,
    key: KeyId,
    record: &KeyRecord,
    memory: &mut AlarmMemory,
    checked: &mut CheckedKeys,
) {
    let silence = Duration::from_millis(view.settings.heartbeat_timeout_ms);
    let pair = |signer| side_by_side(view.sessions, (signer, key), silence, view.now);
    let pair = record.signers.iter().find_map(pair);
    if std::mem::replace(&mut memory.has_duplicate, pair.is_some()) && pair.is_none() {
        checked.ended_alarms.push((key, Kind::SignerTwice));
    }
    let duplicate = |processes: [&Holder; 2]| DuplicateSigner {
        key,
        name: record.name.clone(),
        processes: processes.map(Clone::clone),
    };
    checked.duplicates.extend(pair.map(duplicate));
}
