//! One tick of the failure detector: from the data of this node to decisions about leases. Time is data, and nothing
//! here waits for input or output.
//!
//! The driver and the tests call [`Detector::tick`]. It selects the keys that need a check, and gives their facts to
//! the planner. It removes no move.

use crate::config::Failover;
use crate::consensus::proposer::IdentityLeases;
use crate::placement::Detections;
use crate::placement::View;
use crate::placement::attention::Attention;
use crate::placement::blocked::BlockedLog;
use crate::placement::drain::Drains;
use crate::placement::lease_checker::{CheckedKeys, LeaseChecker};
use crate::placement::view::dropped_together;
use crate::placement::watch::Watch;
use crate::sessions::{KEYS_AT_ONCE, Sessions};
use interlock_core::{KeyId, State};
use interlock_health::Kind;
use interlock_planner::SlowParts;
use interlock_planner::leader::{Response, Suspicion};
use interlock_planner::lease::Obstacle;
use interlock_planner::times::ROUND;
use interlock_store::StateHandle;
use std::collections::BTreeSet;
use std::time::{Duration, Instant};

/// Reads the state of the keys. It may change between two reads.
pub(super) trait ReadState {
    fn read_state<T>(&self, read: impl FnOnce(&State) -> T) -> T;
}

impl ReadState for StateHandle {
    fn read_state<T>(&self, read: impl FnOnce(&State) -> T) -> T {
        self.read(|applied| read(&applied.state))
    }
}

pub(super) struct TickInput<'a, S> {
    pub(super) sessions: &'a Sessions,
    pub(super) state: &'a S,
    /// Planned failovers by operators. The failure detector ignores their keys.
    pub(super) drains: &'a Drains,
    /// Knows which identity leases have expired. `None` in a test that checks this itself.
    pub(super) identity: Option<&'a IdentityLeases>,
    pub(super) detections: &'a Detections,
    pub(super) is_leader: bool,
    /// Whether a majority has answered this leader recently.
    pub(super) hears_majority: bool,
    /// How long an entry has waited for its commit so far.
    pub(super) commit_wait: Duration,
    /// Whether all entries since the last tick were processed.
    pub(super) is_complete: bool,
}

/// The decisions of one tick. Call [`LeaseChecker::answered`] for each key with a lease move or a reported signature.
#[derive(Debug, Default)]
pub(super) struct Decisions {
    pub(super) checked: CheckedKeys,
    /// This leader may itself be disconnected. It must transfer its leadership before it replaces holders whose
    /// sessions ended.
    pub(super) transfer_leadership: bool,
    /// For some keys, this node has no session with a signer that could sign. Another node may have one.
    pub(super) seek_signers: bool,
}

/// The failure detector of one node. It runs on every node, so a new leader knows the failovers under the previous one.
#[derive(Debug)]
pub(super) struct Detector {
    pub(super) settings: Failover,
    pub(super) checker: LeaseChecker,
    pub(super) slow_parts: SlowParts,
    watch: Watch,
    suspicion: Suspicion,
    blocked_log: BlockedLog,
    leading_since: Option<Instant>,
    forgot_at: Instant,
}

impl Detector {
    pub(super) fn new(settings: Failover, now: Instant) -> Self {
        Self {
            settings,
            checker: LeaseChecker::default(),
            slow_parts: SlowParts::default(),
            watch: Watch::new(now),
            suspicion: Suspicion::default(),
            blocked_log: BlockedLog::default(),
            leading_since: None,
            forgot_at: now,
        }
    }

    /// Plans the next tick, if nothing happens before.
    pub(super) fn next_tick(&mut self, sessions: &Sessions, last_tick: Instant) -> Instant {
        let timeout = Duration::from_millis(self.settings.heartbeat_timeout_ms);
        let silence = self.leading_since.and_then(|_| sessions.next_silence(timeout));
        let due = silence.into_iter().chain(self.checker.attention.next_at()).min();
        self.watch.plan(last_tick, silence.is_some(), due)
    }

    /// No other node can become the leader, so there is no reason to wait.
    pub(super) fn transfer_failed(&mut self, now: Instant) {
        self.suspicion.transfer_failed(now, &self.settings);
    }

    /// Does one tick. Between many keys it yields to other tasks, but it waits for nothing else.
    pub(super) async fn tick<S: ReadState>(&mut self, input: &TickInput<'_, S>, now: Instant) -> Decisions {
        let timeout = Duration::from_millis(self.settings.heartbeat_timeout_ms);
        let news = input.sessions.take_news(now, timeout);
        if now.saturating_duration_since(self.forgot_at) >= ROUND {
            self.forgot_at = now;
            self.checker.forget(now);
            self.blocked_log.forget_old(now);
        }
        let Some(watching_since) = self.watch.tick(input.is_leader, now) else {
            self.stop_checking(input.detections);
            return Decisions::default();
        };
        let all_keys = || input.state.read_state(|state| state.keys().map(|(key, _)| key).collect());
        let is_new_leader = self.leading_since.is_none();
        let leading_since = *self.leading_since.get_or_insert(now);
        if is_new_leader || !input.is_complete {
            self.checker.attention.check_all(all_keys(), now);
        } else if self.checker.attention.round_is_over(now) {
            self.checker.attention.begin_round(all_keys(), now);
        }
        for (number, key) in news.into_iter().enumerate() {
            self.checker.attention.check(key, now);
            give_way(number).await;
        }
        self.checker.cluster_failure.observe(&self.settings, input.hears_majority, input.commit_wait, now);
        let are_lost = input.sessions.read(|table| dropped_together(table, &self.settings, now));
        let response = self.suspicion.respond(are_lost, &self.settings, leading_since, now);

        let mut checked =
            self.check_due_keys(input, watching_since, response != Response::ReplaceHolders, now).await;
        checked.ended_alarms.iter().for_each(|(key, kind)| input.detections.clear(*key, *kind));
        let waits_for_leader =
            checked.blocked_keys.iter().any(|blocked| blocked.by == Obstacle::LeaderSuspected);
        let transfer_leadership = waits_for_leader && response == Response::TransferLeadership;
        if transfer_leadership {
            self.suspicion.transfer_began(now);
        }
        let seek_signers = lacks_signers(&checked);
        checked.reported.retain(|reported| self.checker.mark_in_flight(reported.key));
        for lease_move in &checked.lease_moves {
            self.checker.mark_in_flight(lease_move.key);
        }
        Decisions { checked, transfer_leadership, seek_signers }
    }

    /// Another node is the leader and takes care of the keys.
    fn stop_checking(&mut self, detections: &Detections) {
        if self.leading_since.take().is_some() {
            detections.clear_all();
            self.checker.stop_leading();
        }
        self.checker.attention = Attention::default();
    }

    /// Checks the keys that have changed, or whose time limit has ended.
    async fn check_due_keys<S: ReadState>(
        &mut self,
        input: &TickInput<'_, S>,
        watching_since: Instant,
        is_leader_suspected: bool,
        now: Instant,
    ) -> CheckedKeys {
        let mut all = CheckedKeys::default();
        loop {
            let mut keys = self.checker.attention.take(now, KEYS_AT_ONCE);
            let taken = keys.len();
            if taken == 0 {
                return all;
            }
            input.drains.skip_moving(&mut keys, &mut self.checker.attention, now);
            let expired = match input.identity {
                Some(identity) => identity.expired(&keys),
                None => keys.iter().copied().collect(),
            };
            let (settings, checker) = (&self.settings, &mut self.checker);
            let checked = input.sessions.read(|sessions| {
                input.state.read_state(|state| {
                    let slow_parts = self.slow_parts.clone();
                    let held_at = input.sessions.key_files.held_at(now);
                    let view = View {
                        slow_parts,
                        held_at,
                        expired,
                        is_leader_suspected,
                        watching_since,
                        ..View::new(sessions, settings, state, now)
                    };
                    checker.tick(&view, state, &keys)
                })
            });
            let paused = checked.blocked_keys.iter().filter(|blocked| blocked.pause.is_some());
            let paused: BTreeSet<KeyId> = paused.map(|blocked| blocked.key).collect();
            for key in keys.into_iter().filter(|key| !paused.contains(key)) {
                input.detections.clear(key, Kind::AutomationPaused);
            }
            for blocked in &checked.blocked_keys {
                self.blocked_log.report(blocked, input.detections, now);
            }
            all.add(checked);
            if taken == KEYS_AT_ONCE {
                tokio::task::yield_now().await;
            }
        }
    }
}

/// Whether this node has no session with a process that could sign for some key. A pause keeps leases in place, but not
/// the leadership.
fn lacks_signers(checked: &CheckedKeys) -> bool {
    let stuck = checked.stuck_keys.iter().map(|stuck| stuck.cause);
    let blocked =
        checked.blocked_keys.iter().filter(|key| !key.has_standby && key.by != Obstacle::LeaderSuspected);
    stuck.chain(blocked.map(|key| key.cause)).any(|cause| cause.has_no_process())
}

/// Yields after each [`KEYS_AT_ONCE`] keys, because the answers to peers and signers need the same thread.
pub(super) async fn give_way(number: usize) {
    if number % KEYS_AT_ONCE == KEYS_AT_ONCE - 1 {
        tokio::task::yield_now().await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::placement::testing::{holder, report};
    use crate::sessions::KeyReport;
    use futures::FutureExt as _;
    use interlock_core::cometbft::CometbftClaim;
    use interlock_core::command::AddKey;
    use interlock_core::{ChainId, ChainIdentity, Claim, ClusterId, KeyName, LogPosition, Policy, PublicKey};

    const CLUSTER: ClusterId = ClusterId([1; 16]);

    #[test]
    fn a_lease_is_moved_once_until_that_is_answered_and_only_by_the_leader() {
        let add = AddKey {
            name: KeyName::parse("val").unwrap(),
            chain: ChainIdentity::Cometbft(ChainId::parse("c").unwrap()),
            public_key: PublicKey::new(&[1; 32]).unwrap(),
            signers: vec![holder("alpha", 1).signer],
            claim: Claim::Cometbft(CometbftClaim::floor(0)),
            policy: Policy::default(),
            removed_version: None,
            old_cluster: None,
        };
        let (add, mut state) = (add.into_command(CLUSTER), State::genesis(CLUSTER));
        state.apply(LogPosition { log_index: 1, item: 0 }, &add);
        let (key, alpha, start) = (add.key, holder("alpha", 1), Instant::now());
        let at = |after_ms| start + Duration::from_millis(after_ms);
        let (sessions, drains, detections) = (Sessions::default(), Drains::default(), Detections::default());
        let mut detector = Detector::new(Failover::default(), start);
        let hear = |at_ms| sessions.heard(&alpha, 1, &[KeyReport { key, ..report(None) }], at(at_ms));
        let mut moves = |is_leader, at_ms| {
            let input = TickInput {
                sessions: &sessions,
                state: &state,
                drains: &drains,
                identity: None,
                detections: &detections,
                is_leader,
                hears_majority: true,
                commit_wait: Duration::ZERO,
                is_complete: true,
            };
            if at_ms == 2_000 {
                detector.checker.answered(key, at(at_ms));
            }
            let decided = detector.tick(&input, at(at_ms)).now_or_never();
            decided.expect("a tick at one key waits for nobody").checked.lease_moves.len()
        };
        sessions.open(&alpha, 1, "", start).unwrap();
        hear(0);
        assert_eq!(moves(false, 1), 0, "another node leads");
        assert_eq!(moves(true, 2), 1);
        hear(1_000);
        assert_eq!(moves(true, 1_000), 0, "it is on its way");
        hear(2_000);
        assert_eq!(moves(true, 2_000), 1, "it was not committed");
    }
}
