//! One tick of the failure detector: from the data of this node to decisions about leases. Time is data, and nothing
//! here waits for input or output.
//!
//! The driver and the tests call [`Detector::tick`]. It decides which keys need a check, and whether this leader itself
//! may be disconnected. It also respects planned failovers and pauses by operators.

use crate::config::Failover;
use crate::consensus::proposer::IdentityLeases;
use crate::placement::Cause;
use crate::placement::Detections;
use crate::placement::View;
use crate::placement::attention::Attention;
use crate::placement::blocked::BlockedMoves;
use crate::placement::drain::Drains;
use crate::placement::signer_health::{CheckedKeys, SignerHealth};
use crate::placement::suspicion::dropped_together;
use crate::placement::watch::Watch;
use crate::sessions::{KEYS_AT_ONCE, Sessions};
use interlock_core::{KeyId, State};
use interlock_health::Kind;
use interlock_planner::SlowParts;
use interlock_planner::leader::{Response, Suspicion};
use interlock_planner::times::{BLOCKED_AGAIN, ROUND, TICK};
use interlock_store::StateHandle;
use std::collections::BTreeMap;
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
    /// Whether a majority has answered this leader recently, and commits in time.
    pub(super) hears_majority: bool,
    /// Whether all entries since the last tick were processed.
    pub(super) is_complete: bool,
}

/// The decisions of one tick. Call [`SignerHealth::answered`] for each key with a lease move or a reported signature.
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
    pub(super) health: SignerHealth,
    pub(super) slow_parts: SlowParts,
    watch: Watch,
    suspicion: Suspicion,
    blocked_moves: BlockedMoves,
    leading_since: Option<Instant>,
    forgot_at: Instant,
}

impl Detector {
    pub(super) fn new(settings: Failover, now: Instant) -> Self {
        Self {
            settings,
            health: SignerHealth::default(),
            slow_parts: SlowParts::default(),
            watch: Watch::new(now),
            suspicion: Suspicion::default(),
            blocked_moves: BlockedMoves::default(),
            leading_since: None,
            forgot_at: now,
        }
    }

    /// Plans the next tick, if nothing happens before.
    pub(super) fn next_tick(&mut self, sessions: &Sessions, last_tick: Instant) -> Instant {
        let timeout = Duration::from_millis(self.settings.heartbeat_timeout_ms);
        let silence = self.leading_since.and_then(|_| sessions.next_silence(timeout));
        let due = silence.into_iter().chain(self.health.attention.next_at()).min();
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
            self.health.forget(now);
            self.blocked_moves.forget_old(now);
        }
        let Some(watching_since) = self.watch.tick(input.is_leader, now) else {
            self.stop_checking(input.detections);
            return Decisions::default();
        };
        let all_keys = || input.state.read_state(|state| state.keys().map(|(key, _)| key).collect());
        if self.leading_since.is_none() || !input.is_complete {
            self.leading_since.get_or_insert(now);
            self.health.attention.check_all(all_keys(), now);
        } else if self.health.attention.round_is_over(now) {
            self.health.attention.begin_round(all_keys(), now);
        }
        for (number, key) in news.into_iter().enumerate() {
            self.health.attention.check(key, now);
            give_way(number).await;
        }
        if !input.hears_majority {
            self.health.hears_no_majority(now);
        }
        let mut checked = self.check_due_keys(input, watching_since, now).await;
        checked.ended_alarms.iter().for_each(|(key, kind)| input.detections.clear(*key, *kind));
        let transfer_leadership = self.must_transfer_leadership(input.sessions, &mut checked, now);
        // Do this before paused keys are removed. A pause keeps leases in place, not the leadership.
        let seek_signers = checked.stuck_keys.iter().any(|stuck| stuck.cause.has_no_process());
        self.remove_blocked(input, &mut checked, now).await;
        checked.reported.retain(|reported| self.health.mark_in_flight(reported.key));
        for lease_move in &checked.lease_moves {
            self.health.mark_in_flight(lease_move.key);
        }
        Decisions { checked, transfer_leadership, seek_signers }
    }

    /// Another node is the leader and takes care of the keys.
    fn stop_checking(&mut self, detections: &Detections) {
        if self.leading_since.take().is_some() {
            detections.clear_all();
            self.health.stop_leading();
        }
        self.health.attention = Attention::default();
    }

    /// Checks the keys that have changed, or whose time limit has ended.
    async fn check_due_keys<S: ReadState>(
        &mut self,
        input: &TickInput<'_, S>,
        watching_since: Instant,
        now: Instant,
    ) -> CheckedKeys {
        let mut all = CheckedKeys::default();
        loop {
            let mut keys = self.health.attention.take(now, KEYS_AT_ONCE);
            let taken = keys.len();
            if taken == 0 {
                return all;
            }
            input.drains.skip_moving(&mut keys, &mut self.health.attention, now);
            let (settings, health) = (&self.settings, &mut self.health);
            let checked = input.sessions.read(|sessions| {
                input.state.read_state(|state| {
                    let slow_parts = self.slow_parts.clone();
                    let held_at = input.sessions.key_files.held_at(now);
                    let view = View {
                        slow_parts,
                        held_at,
                        watching_since,
                        ..View::new(sessions, settings, state, now)
                    };
                    health.tick(&view, state, &keys)
                })
            });
            let troubled: BTreeMap<KeyId, Cause> = checked.troubled().collect();
            for key in keys.into_iter().filter(|key| !troubled.contains_key(key)) {
                input.detections.clear(key, Kind::AutomationPaused);
            }
            all.add(checked);
            if taken == KEYS_AT_ONCE {
                tokio::task::yield_now().await;
            }
        }
    }

    /// Whether this leader may itself be disconnected, and must transfer its leadership now. Until that is decided, it
    /// removes the keys from `checked` whose signers may be healthy, and checks them again soon.
    fn must_transfer_leadership(
        &mut self,
        sessions: &Sessions,
        checked: &mut CheckedKeys,
        now: Instant,
    ) -> bool {
        let uncertain: Vec<KeyId> =
            checked.troubled().filter(|(_, cause)| cause.may_be_leader_fault()).map(|(key, _)| key).collect();
        if uncertain.is_empty() {
            return false;
        }
        let Some(leading_since) = self.leading_since else { return false };

        let are_lost = sessions.read(|table| dropped_together(table, &self.settings, now));
        let response = self.suspicion.respond(are_lost, &self.settings, leading_since, now);
        if response == Response::ReplaceHolders {
            return false;
        }
        uncertain.into_iter().for_each(|key| self.health.attention.check(key, now + TICK));
        checked.lease_moves.retain(|lease_move| !lease_move.step.cause.may_be_leader_fault());
        checked.stuck_keys.retain(|stuck| !stuck.cause.may_be_leader_fault());
        response == Response::TransferLeadership
    }

    /// Removes leases that may not move now, and plans a new check. Either automatic failover is paused, or an identity
    /// lease has not expired.
    async fn remove_blocked<S: ReadState>(
        &mut self,
        input: &TickInput<'_, S>,
        checked: &mut CheckedKeys,
        now: Instant,
    ) {
        for (number, lease_move) in std::mem::take(&mut checked.lease_moves).into_iter().enumerate() {
            // After its drain, an identity lease is free. So it need not expire.
            let identity = input.identity.filter(|_| lease_move.step.drain.is_none());
            let may_move = self.may_move(input, identity, lease_move.key, lease_move.step.cause, now);
            checked.lease_moves.extend(may_move.then_some(lease_move));
            give_way(number).await;
        }
        for (number, stuck) in std::mem::take(&mut checked.stuck_keys).into_iter().enumerate() {
            // A shared key has no lease, so a pause does not matter.
            let needs_alarm = stuck.cause == Cause::NoSigner
                || self.may_move(input, input.identity, stuck.key, stuck.cause, now);
            checked.stuck_keys.extend(needs_alarm.then_some(stuck));
            give_way(number).await;
        }
    }

    /// Whether the lease of this key may move now.
    fn may_move<S: ReadState>(
        &mut self,
        input: &TickInput<'_, S>,
        identity: Option<&IdentityLeases>,
        key: KeyId,
        cause: Cause,
        now: Instant,
    ) -> bool {
        let with_pause = input.state.read_state(|state| {
            let record = state.key(key)?.clone();
            let for_all_keys = state.book().settings().automation_paused();
            let paused = record.automation_paused.as_ref().or(for_all_keys).cloned();
            Some((record, paused))
        });
        let blocked = with_pause.filter(|(record, paused)| {
            self.blocked_moves.blocks((key, record), paused.clone(), identity, (cause, now))
        });
        match &blocked {
            Some((_, Some(why))) => {
                let text = format!("{cause}, and automatic failover is paused ({why})");
                input.detections.set(key, Kind::AutomationPaused, text, now);
            }
            _ => input.detections.clear(key, Kind::AutomationPaused),
        }
        if blocked.is_some() {
            self.health.attention.check(key, now + BLOCKED_AGAIN);
        }
        blocked.is_none()
    }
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
                is_complete: true,
            };
            if at_ms == 2_000 {
                detector.health.answered(key, at(at_ms));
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
