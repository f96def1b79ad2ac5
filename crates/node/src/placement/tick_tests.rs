//! Whole looks of the failure detector at several keys, one every 100 ms.

use super::Cause;
use super::Detections;
use super::drain::Drains;
use super::testing::{
    CLUSTER, World, acquire, add_key, command, freeze, holder, position, raise_rules, reason, report,
    set_paused,
};
use super::tick::{Decisions, Detector, TickInput};
use crate::sessions::KeyReport;
use interlock_core::book::RULES_NEWEST;
use interlock_core::generic::GenericIntent;
use interlock_core::{Action, Command, Digest, Epoch, Holder, Intent, KeyId, Policy, State, Verdict};
use interlock_health::Kind;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

const STEP_MS: u64 = 100;

struct Node {
    world: World,
    state: State,
    keys: Vec<KeyId>,
    drains: Arc<Drains>,
    detections: Detections,
    detector: Detector,
    /// The processes that send heartbeats, and what they say about every key.
    talking: BTreeMap<Holder, KeyReport>,
    now_ms: u64,
    is_leader: bool,
    hears_majority: bool,
    is_complete: bool,
}

fn alpha() -> Holder {
    holder("alpha", 1)
}

fn beta() -> Holder {
    holder("beta", 1)
}

fn well() -> KeyReport {
    report(Some(9))
}

fn unfit() -> KeyReport {
    KeyReport { fit: false, ..well() }
}

impl Node {
    /// A node that has led for two seconds. Alpha has all leases, and beta is ready.
    async fn new(keys: u16) -> Self {
        let world = World::new();
        let mut node = Self {
            detector: Detector::new(world.settings.clone(), world.start),
            world,
            state: State::genesis(CLUSTER),
            keys: Vec::new(),
            drains: Arc::default(),
            detections: Detections::default(),
            talking: BTreeMap::new(),
            now_ms: 0,
            is_leader: true,
            hears_majority: true,
            is_complete: true,
        };
        for raise in raise_rules(RULES_NEWEST) {
            node.apply(raise.key, raise.action);
        }
        for number in 0..keys {
            let Command { key, action, .. } = add_key(number, Policy::default());
            node.apply(key, action);
            node.apply(key, acquire(&alpha()));
            node.keys.push(key);
        }
        node.says(alpha(), well());
        node.says(beta(), well());
        assert_eq!(node.moves_within(2_000).await, []);
        node
    }

    /// Changes the state, but the failure detector misses the entry.
    fn apply_unseen(&mut self, command: &Command) -> Verdict {
        let log_index = self.state.applied().map_or(1, |at| at.log_index + 1);
        let verdict = self.state.apply_batch(log_index, std::slice::from_ref(command)).remove(0);
        assert!(!verdict.is_denied(), "{verdict:?}");
        verdict
    }

    fn apply(&mut self, key: KeyId, action: Action) {
        let command = command(key, action);
        let verdict = self.apply_unseen(&command);
        self.detector.checker.applied(&self.world.settings, &command, &verdict, self.world.at(self.now_ms));
    }

    fn says(&mut self, process: Holder, report: KeyReport) {
        if !self.talking.contains_key(&process) {
            self.world.sessions.open(&process, 1, "", self.world.at(self.now_ms)).unwrap();
        }
        self.talking.insert(process, report);
    }

    fn ends(&mut self, process: &Holder) {
        self.talking.remove(process);
        self.world.sessions.closed(process, 1, self.world.at(self.now_ms));
    }

    async fn tick(&mut self) -> Decisions {
        self.now_ms += STEP_MS;
        let now = self.world.at(self.now_ms);
        for (process, report) in &self.talking {
            let reports: Vec<_> = self.keys.iter().map(|key| KeyReport { key: *key, ..*report }).collect();
            self.world.sessions.heard(process, 1, &reports, now);
        }
        let input = TickInput {
            sessions: &self.world.sessions,
            state: &self.state,
            drains: &self.drains,
            identity: None,
            detections: &self.detections,
            is_leader: self.is_leader,
            hears_majority: self.hears_majority,
            commit_wait: std::time::Duration::ZERO,
            is_complete: self.is_complete,
        };
        self.detector.tick(&input, now).await
    }

    /// The number of each key whose lease should move in this time, with the cause.
    async fn moves_within(&mut self, span_ms: u64) -> Vec<(usize, Cause)> {
        let mut moves = Vec::new();
        for _ in 0..span_ms / STEP_MS {
            let decided = self.tick().await;
            moves.extend(decided.checked.lease_moves.iter().map(|it| (self.number(it.key), it.step.cause)));
        }
        moves.sort_unstable();
        moves
    }

    fn number(&self, key: KeyId) -> usize {
        self.keys.iter().position(|known| *known == key).unwrap()
    }

    fn alarms(&self) -> Vec<(usize, Kind)> {
        let mut all: Vec<_> =
            self.detections.list().iter().map(|(key, kind)| (self.number(*key), *kind)).collect();
        all.sort_unstable();
        all
    }

    fn raise(&self, number: usize, kind: Kind) {
        self.detections.set(self.keys[number], kind, "found".to_owned(), self.world.at(self.now_ms));
    }

    /// Moves the first lease to the other signer. The reason tells whether that was automatic.
    fn hand_over(&mut self, why: &str) {
        let record = self.state.key(self.keys[0]).unwrap();
        let to = if record.holder == Some(alpha()) { beta() } else { alpha() };
        let action = Action::Handover {
            expected_epoch: record.epoch,
            to,
            reason: reason(why),
            grounds: None,
            cause: None,
        };
        self.apply(self.keys[0], action);
    }
}

#[tokio::test]
async fn a_pause_of_one_key_keeps_only_its_lease_and_its_alarm_ends_with_the_problem() {
    let mut node = Node::new(3).await;
    node.apply(node.keys[1], set_paused(1, true));
    node.says(alpha(), unfit());
    assert_eq!(node.moves_within(1_000).await, [(0, Cause::Unfit), (2, Cause::Unfit)]);
    assert_eq!(node.alarms(), [(1, Kind::AutomationPaused)]);
    node.ends(&beta());
    node.moves_within(1_000).await;
    assert_eq!(node.alarms(), [(1, Kind::AutomationPaused)]);
    node.says(alpha(), well());
    assert_eq!((node.moves_within(100).await, node.alarms()), (vec![], vec![]));
}

/// The end of this pause is an entry about the cluster, not about a key.
#[tokio::test]
async fn all_leases_move_soon_after_a_pause_of_all_keys_has_ended() {
    let (mut node, all) = (Node::new(2).await, KeyId::of_cluster(CLUSTER));
    node.apply(all, set_paused(0, true));
    node.says(alpha(), unfit());
    assert_eq!(node.moves_within(1_000).await, []);
    assert_eq!(node.alarms(), [(0, Kind::AutomationPaused), (1, Kind::AutomationPaused)]);
    node.apply(all, set_paused(1, false));
    assert_eq!(node.moves_within(300).await, [(0, Cause::Unfit), (1, Cause::Unfit)]);
    assert_eq!(node.alarms(), []);
}

#[tokio::test]
async fn what_was_not_signed_during_a_pause_of_all_keys_or_without_a_majority_does_not_count() {
    let all = KeyId::of_cluster(CLUSTER);
    for is_paused in [true, false] {
        let mut node = Node::new(1).await;
        if is_paused {
            node.apply(all, set_paused(0, true));
        }
        node.hears_majority = is_paused;
        for height in 10..40 {
            node.says(beta(), report(Some(height)));
            assert_eq!(node.moves_within(100).await, [], "{is_paused}");
        }
        if is_paused {
            node.apply(all, set_paused(1, false));
        }
        node.hears_majority = true;
        node.says(beta(), report(Some(40)));
        assert_eq!(node.moves_within(1_200).await, [], "{is_paused}");
        assert_eq!(node.moves_within(600).await, [(0, Cause::Stalled)], "{is_paused}");
    }
}

/// The validator node of the standby can be one step behind that of the holder.
#[tokio::test]
async fn a_request_right_after_an_unfreeze_does_not_count_against_the_holder() {
    let mut node = Node::new(1).await;
    node.apply(node.keys[0], freeze(1));
    node.moves_within(500).await;
    node.apply(node.keys[0], Action::Unfreeze { expected_version: 2, reason: reason("done") });
    node.moves_within(400).await;
    node.says(beta(), report(Some(10)));
    assert_eq!(node.moves_within(3_000).await, []);
    node.says(beta(), KeyReport { waiting: report(Some(11)).asked, ..report(Some(11)) });
    assert_eq!(node.moves_within(1_400).await, [(0, Cause::Stalled)]);
}

#[tokio::test]
async fn a_shared_key_without_signers_is_an_alarm_also_during_a_pause() {
    let mut node = Node::new(0).await;
    let Command { key, action, .. } = add_key(0, Policy { shared: true, ..Policy::default() });
    node.keys.push(key);
    node.apply(key, action);
    let intent = Intent::Generic(GenericIntent { position: [1, 0, 0], payload: Digest([1; 32]) });
    node.apply(key, Action::Approve { holder: alpha(), epoch: Epoch::NONE, intent });
    node.apply(KeyId::of_cluster(CLUSTER), set_paused(0, true));
    node.says(alpha(), unfit());
    assert_eq!(node.tick().await.checked.stuck_keys.len(), 0, "beta can sign");
    node.says(beta(), unfit());
    let decided = node.tick().await;
    let causes: Vec<Cause> = decided.checked.stuck_keys.iter().map(|stuck| stuck.cause).collect();
    assert_eq!((causes, decided.seek_signers, node.alarms()), (vec![Cause::NoSigner], true, vec![]));
    node.raise(0, Kind::NoCandidate);
    node.says(alpha(), well());
    assert_eq!((node.moves_within(100).await, node.alarms()), (vec![], vec![]));
}

#[tokio::test]
async fn another_leader_is_sought_if_any_key_has_no_process() {
    let mut node = Node::new(1).await;
    node.says(alpha(), unfit());
    node.says(beta(), unfit());
    let decided = node.tick().await;
    assert_eq!((decided.checked.stuck_keys.len(), decided.seek_signers), (1, false), "the holder is here");
    let Command { key, action, .. } = add_key(1, Policy::default());
    node.apply(key, action);
    node.says(beta(), KeyReport { catching_up: true, ..well() });
    let decided = node.tick().await;
    assert_eq!((decided.checked.stuck_keys.len(), decided.seek_signers), (2, true));
}

#[tokio::test]
async fn sessions_that_end_together_delay_only_the_leases_of_lost_holders() {
    for transfer_fails in [false, true] {
        let (mut node, others) = (Node::new(2).await, [holder("gamma", 1), holder("delta", 1)]);
        let action = Action::Release { holder: alpha(), epoch: Epoch(1), give_back: None };
        node.apply(node.keys[1], action);
        for other in &others {
            node.says(other.clone(), well());
            node.ends(other);
        }
        node.ends(&alpha());
        let decided = node.tick().await;
        let causes: Vec<Cause> = decided.checked.lease_moves.iter().map(|it| it.step.cause).collect();
        assert_eq!((decided.transfer_leadership, causes), (true, vec![Cause::NoHolder]));
        if transfer_fails {
            node.detector.transfer_failed(node.world.at(node.now_ms));
        } else {
            assert!(!node.tick().await.transfer_leadership, "one transfer is enough");
            assert_eq!(node.moves_within(800).await, []);
        }
        assert_eq!(node.moves_within(100).await, [(0, Cause::SessionClosed)]);
    }
}

#[tokio::test]
async fn a_leader_that_lost_all_sessions_raises_no_alarm_before_it_tried_to_give_way() {
    let mut node = Node::new(1).await;
    node.ends(&alpha());
    node.ends(&beta());
    let decided = node.tick().await;
    assert_eq!((decided.transfer_leadership, decided.checked.stuck_keys.len()), (true, 0));
    node.moves_within(900).await;
    assert_eq!(node.tick().await.checked.stuck_keys.len(), 1);
}

#[tokio::test]
async fn a_key_that_an_operator_moves_is_left_alone_and_checked_right_afterwards() {
    let mut node = Node::new(2).await;
    let moving = node.drains.begin(node.keys[0], "ops", &beta()).unwrap();
    node.says(alpha(), unfit());
    assert_eq!(node.moves_within(500).await, [(1, Cause::Unfit)]);
    drop(moving);
    assert_eq!(node.moves_within(100).await, [(0, Cause::Unfit)]);
}

#[tokio::test]
async fn a_missed_entry_is_found_at_once_if_that_is_known_and_else_in_the_next_round() {
    for (is_complete, within_ms) in [(false, 100), (true, 20_000)] {
        let mut node = Node::new(2).await;
        for key in node.keys.clone() {
            node.apply_unseen(&command(
                key,
                Action::Release { holder: alpha(), epoch: Epoch(1), give_back: None },
            ));
        }
        node.is_complete = is_complete;
        assert_eq!(node.moves_within(within_ms).await, [(0, Cause::NoHolder), (1, Cause::NoHolder)]);
    }
}

#[tokio::test]
async fn one_tick_finds_the_problems_of_more_keys_than_one_lock_covers() {
    let mut node = Node::new(1_100).await;
    node.says(alpha(), unfit());
    let moved: BTreeSet<KeyId> = node.tick().await.checked.lease_moves.iter().map(|step| step.key).collect();
    assert_eq!(moved.len(), 1_100);
}

#[tokio::test]
async fn a_new_leader_checks_all_keys_and_knows_the_failovers_before_it() {
    let mut node = Node::new(2).await;
    node.raise(0, Kind::SignerTwice);
    node.hand_over("automatic: heartbeats missed");
    node.hand_over("automatic: heartbeats missed");
    node.is_leader = false;
    node.says(alpha(), unfit());
    assert_eq!(node.moves_within(500).await, []);
    assert_eq!(node.alarms(), []);
    node.is_leader = true;
    assert_eq!(node.moves_within(100).await, [(1, Cause::Unfit)]);
    assert_eq!(node.moves_within(1_300).await, [], "the third failover waits for two seconds");
    assert_eq!(node.moves_within(100).await, [(0, Cause::Unfit)]);
}

#[tokio::test]
async fn failovers_are_remembered_for_minutes_even_if_a_signer_takes_the_lease_itself() {
    let mut node = Node::new(1).await;
    node.hand_over("automatic: heartbeats missed");
    node.moves_within(30_000).await;
    node.apply(node.keys[0], Action::Release { holder: beta(), epoch: Epoch(2), give_back: None });
    node.apply(node.keys[0], Action::Acquire { holder: beta(), expected_epoch: Epoch(2) });
    node.hand_over("automatic: heartbeats missed");
    node.says(alpha(), unfit());
    assert_eq!(node.moves_within(1_900).await, []);
    assert_eq!(node.moves_within(100).await, [(0, Cause::Unfit)]);
}

#[tokio::test]
async fn a_second_process_of_any_signer_is_found_and_its_alarm_ends_with_it() {
    for name in ["alpha", "beta"] {
        let (mut node, copy) = (Node::new(1).await, holder(name, 2));
        node.says(copy.clone(), well());
        node.moves_within(5_000).await;
        node.says(copy.clone(), KeyReport { chain_height: Some(9), ..well() });
        let found = node.tick().await.checked.duplicates;
        let pairs: Vec<[Holder; 2]> = found.into_iter().map(|found| found.processes).collect();
        assert_eq!(pairs, [[holder(name, 1), copy.clone()]]);
        node.raise(0, Kind::SignerTwice);
        node.moves_within(11_000).await;
        assert_eq!(node.alarms(), [(0, Kind::SignerTwice)]);
        node.ends(&copy);
        assert_eq!((node.moves_within(100).await, node.alarms()), (vec![], vec![]));
    }
}

#[tokio::test]
async fn the_highest_signature_without_an_approval_is_reported_even_by_a_process_that_ended() {
    let mut node = Node::new(1).await;
    let (key, signed) = (node.keys[0], |height| KeyReport { signed: Some(position(height)), ..well() });
    node.says(alpha(), signed(5));
    node.says(beta(), signed(7));
    node.says(holder("stranger", 1), signed(9));
    let reported = async |node: &mut Node| {
        let reported = node.tick().await.checked.reported;
        reported.into_iter().map(|found| (found.by, found.signed.height)).collect::<Vec<_>>()
    };
    assert_eq!(reported(&mut node).await, [(beta(), 7)]);
    node.ends(&beta());
    assert_eq!(reported(&mut node).await, [], "it is being checked");
    node.detector.checker.answered(key, node.world.at(node.now_ms));
    assert_eq!(reported(&mut node).await, [(beta(), 7)]);
    node.raise(0, Kind::SignedUnapproved);
    node.apply(key, freeze(1));
    node.detector.checker.answered(key, node.world.at(node.now_ms));
    assert_eq!(reported(&mut node).await, []);
    assert_eq!(node.alarms(), [(0, Kind::SignedUnapproved)], "a freeze does not end the alarm");
}

#[tokio::test]
async fn the_next_tick_is_no_later_than_the_next_time_limit() {
    let mut node = Node::new(1).await;
    let next_ms = |node: &mut Node, after_ms| {
        let next = node.detector.next_tick(&node.world.sessions, node.world.at(node.now_ms + after_ms));
        (next - node.world.at(node.now_ms)).as_millis()
    };
    assert_eq!(next_ms(&mut node, 450), 500, "then the signers are unreachable");
    node.detector.checker.attention.check(node.keys[0], node.world.at(node.now_ms + 30));
    assert_eq!(next_ms(&mut node, 0), 30);
}
