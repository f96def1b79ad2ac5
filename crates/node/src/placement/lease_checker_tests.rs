//! What a node remembers from the log, and how that affects the next tick.

use super::Cause;
use super::DETECTED_KINDS;
use super::View;
use super::lease_checker::{CheckedKeys, LeaseChecker};
use super::testing::{World, holder, position, report};
use crate::sessions::KeyReport;
use interlock_core::cometbft::CometbftClaim;
use interlock_core::command::AddKey;
use interlock_core::tezos::{LevelRound, TezosClaim};
use interlock_core::{
    Action, ChainId, ChainIdentity, Claim, ClusterId, Command, Epoch, Holder, KeyId, KeyName, LogPosition,
    Policy, PublicKey, Reason, State,
};
use interlock_health::Kind;
use interlock_planner::lease::Obstacle;
use interlock_proto::v1;

const CLUSTER: ClusterId = ClusterId([1; 16]);

/// A node with its applied state, its memory and its sessions.
struct Node {
    world: World,
    state: State,
    checker: LeaseChecker,
    key: KeyId,
    log_index: u64,
}

impl Node {
    /// Creates one key with the signers alpha and beta, and without a holder.
    fn new() -> Self {
        Self::on(
            ChainIdentity::Cometbft(ChainId::parse("c").unwrap()),
            Claim::Cometbft(CometbftClaim::floor(0)),
        )
    }

    /// The same with a Tezos key that has attested level 9.
    fn of_baker() -> Self {
        let claim =
            TezosClaim { attestation: Some(LevelRound { level: 9, round: 0 }), ..TezosClaim::default() };
        Self::on(ChainIdentity::Tezos(ChainId::parse("c").unwrap()), Claim::Tezos(claim))
    }

    fn on(chain: ChainIdentity, claim: Claim) -> Self {
        let add = AddKey {
            name: KeyName::parse("val").unwrap(),
            chain,
            public_key: PublicKey::new(&[1; 32]).unwrap(),
            signers: vec![holder("alpha", 1).signer, holder("beta", 1).signer],
            claim,
            policy: Policy::default(),
            removed_version: None,
            old_cluster: None,
        };
        let add = add.into_command(CLUSTER);
        let (key, state) = (add.key, State::genesis(CLUSTER));
        let mut node =
            Self { world: World::new(), state, checker: LeaseChecker::default(), key, log_index: 0 };
        node.apply(0, add);
        node
    }

    fn apply(&mut self, at_ms: u64, command: Command) {
        self.log_index += 1;
        let verdict = self.state.apply(LogPosition { log_index: self.log_index, item: 0 }, &command);
        self.checker.applied(&self.world.settings, &command, &verdict, self.world.at(at_ms));
    }

    fn hand_over(&mut self, at_ms: u64, to: &Holder, reason: &str) {
        let expected_epoch = self.state.key(self.key).unwrap().epoch;
        let reason = Reason::parse(reason).unwrap();
        let action = Action::Handover { expected_epoch, to: to.clone(), reason, grounds: None, cause: None };
        self.apply(at_ms, Command { cluster: CLUSTER, key: self.key, action });
    }

    fn hear(&self, holder: &Holder, at_ms: u64, report: KeyReport) {
        if !self.world.sessions.snapshot().contains_key(holder) {
            self.world.sessions.open(holder, 1, "", self.world.at(at_ms)).unwrap();
        }
        self.world.hear(holder, at_ms, KeyReport { key: self.key, ..report });
    }

    fn tick(&mut self, at_ms: u64) -> CheckedKeys {
        let keys = [self.key];
        let world = &self.world;
        world.sessions.read(|sessions| {
            let view = View::new(sessions, &world.settings, &self.state, world.at(at_ms));
            let held_at = world.sessions.key_files.held_at(view.now);
            let view = View { held_at, watching_since: world.watching_since, ..view };
            self.checker.tick(&view, &self.state, &keys)
        })
    }
}

fn moves(found: &CheckedKeys) -> Vec<(String, Cause)> {
    found.lease_moves.iter().map(|it| (it.step.to.to_string(), it.step.cause)).collect()
}

/// A follower that becomes the leader knows how often the lease moved under earlier leaders.
#[test]
fn moves_are_remembered_from_the_log_and_an_operators_move_clears_them() {
    let mut node = Node::new();
    let (alpha, beta) = (holder("alpha", 1), holder("beta", 1));
    node.hand_over(0, &alpha, "automatic: no signer holds the lease");
    node.hear(&alpha, 0, KeyReport { fit: false, ..report(Some(9)) });
    node.hear(&beta, 0, report(Some(9)));
    assert_eq!(moves(&node.tick(1)), [(beta.to_string(), Cause::Unfit)], "the first grant was no move");
    node.hand_over(10, &beta, "automatic: signer not healthy");
    node.hand_over(20, &alpha, "automatic: signer not healthy");
    assert_eq!(moves(&node.tick(30)), [], "it waits");
    node.hand_over(40, &beta, "ops.operator: maintenance");
    node.hand_over(50, &alpha, "ops.operator: and back");
    assert_eq!(moves(&node.tick(60)), [(beta.to_string(), Cause::Unfit)]);
}

#[test]
fn nothing_is_decided_about_a_key_while_a_command_about_it_is_on_its_way() {
    let mut node = Node::new();
    node.hear(&holder("alpha", 1), 0, report(None));
    let key = node.key;
    assert_eq!(node.tick(1).lease_moves.len(), 1);
    assert!(node.checker.mark_in_flight(key));
    assert!(!node.checker.mark_in_flight(key), "one at a time");
    assert_eq!(node.tick(2).lease_moves.len(), 0);
    node.checker.answered(key, node.world.at(3));
    assert_eq!(node.tick(3).lease_moves.len(), 1);
    assert_eq!(node.checker.attention.take(node.world.at(3), 10), [key]);
}

#[test]
fn a_new_key_without_a_signer_raises_its_alarm_only_if_it_is_forgotten() {
    let mut node = Node::new();
    let (cluster, key) = (CLUSTER, KeyId::of_cluster(CLUSTER));
    let record = node.state.key(node.key).unwrap().clone();
    for rules in node.state.rule_version() + 1..=interlock_core::book::RULES_NEWEST {
        node.apply(
            0,
            Command { cluster, key, action: Action::RaiseRules { expected_rules: rules - 1, rules } },
        );
    }
    let add = AddKey {
        name: KeyName::parse("new").unwrap(),
        chain: ChainIdentity::clone(&record.chain),
        public_key: PublicKey::new(&[2; 32]).unwrap(),
        signers: record.signers.to_vec(),
        claim: Claim::Cometbft(CometbftClaim::floor(9)),
        policy: record.policy,
        removed_version: None,
        old_cluster: None,
    };
    let add = add.into_command(cluster);
    node.key = add.key;
    node.apply(0, add);

    assert!(node.tick(0).stuck_keys[0].is_expected);
    node.checker.attention.take(node.world.at(1), 10);
    assert!(node.tick(899_999).stuck_keys[0].is_expected);
    assert_eq!(node.checker.attention.take(node.world.at(900_000), 10), [node.key]);
    assert!(!node.tick(900_000).stuck_keys[0].is_expected);
}

#[test]
fn an_alarm_ends_when_somebody_can_take_over_and_a_claim_is_made_while_the_key_runs() {
    let mut node = Node::new();
    let (alpha, key) = (holder("alpha", 1), node.key);
    assert_eq!(node.tick(1).stuck_keys.len(), 1);
    node.hear(&alpha, 2, KeyReport { signed: Some(position(3)), ..report(Some(3)) });
    let found = node.tick(3);
    assert_eq!(found.ended_alarms, [(key, Kind::NoCandidate)]);
    assert_eq!((found.reported.len(), found.reported[0].signed), (1, position(3)));
    let reason = Reason::parse("looked into").unwrap();
    let version = |node: &Node| node.state.key(key).unwrap().version;
    let freeze = Action::Freeze { expected_version: version(&node), reason: reason.clone(), note: None };
    node.apply(4, Command { cluster: CLUSTER, key, action: freeze });
    assert_eq!(node.tick(5).reported, [], "it is stopped");
    let claim = Claim::Cometbft(CometbftClaim::floor(3));
    let import = Action::Import {
        expected_version: version(&node),
        claim,
        jump_confirmed: false,
        reason: reason.clone(),
    };
    node.apply(6, Command { cluster: CLUSTER, key, action: import });
    let unfreeze = Action::Unfreeze { expected_version: version(&node), reason };
    node.apply(7, Command { cluster: CLUSTER, key, action: unfreeze });
    let found = node.tick(8);
    assert_eq!((found.reported, found.ended_alarms), (vec![], vec![(key, Kind::SignedUnapproved)]));
}

/// Bug: a connected signer took the lease by a single call, but its heartbeats contained only other keys. It kept the
/// lease permanently.
#[test]
fn a_holder_that_says_nothing_of_its_key_is_replaced_after_the_timeout() {
    let mut node = Node::new();
    let (alpha, beta, key) = (holder("alpha", 1), holder("beta", 1), node.key);
    node.world.sessions.open(&alpha, 1, "", node.world.at(0)).unwrap();
    let acquire = Action::Acquire { holder: alpha.clone(), expected_epoch: Epoch(0) };
    node.tick(1000);
    node.apply(1000, Command { cluster: CLUSTER, key, action: acquire });
    for at_ms in (1010..=1510).step_by(100) {
        node.world.sessions.heard(&alpha, 1, &[], node.world.at(at_ms));
        node.hear(&beta, at_ms, report(Some(9)));
        let expected = if at_ms < 1510 { vec![] } else { vec![(beta.to_string(), Cause::Unfit)] };
        assert_eq!(moves(&node.tick(at_ms)), expected, "{at_ms}");
    }
    node.hear(&alpha, 1511, report(None));
    assert_eq!(moves(&node.tick(1511)), [], "late, but it says so");
}

/// Beta gets the lease at a position that alpha had approved, and alpha's validator node requests that position again.
#[test]
fn a_successor_is_not_blamed_for_what_was_approved_before_it_came() {
    let mut node = Node::new();
    let (alpha, beta) = (holder("alpha", 1), holder("beta", 1));
    node.hand_over(0, &alpha, "automatic: no signer holds the lease");
    let approve = Action::Approve {
        holder: alpha.clone(),
        epoch: Epoch(1),
        intent: super::testing::intent(position(9)),
    };
    let key = node.key;
    node.apply(1, Command { cluster: CLUSTER, key, action: approve });
    node.hand_over(2, &beta, "ops.operator: drill");
    let keep_talking = |node: &Node, at_ms, asked| {
        node.hear(&alpha, at_ms, KeyReport { asked: Some(asked), ..report(None) });
        node.hear(&beta, at_ms, report(Some(9)));
    };
    for at_ms in (100..=3000).step_by(100) {
        keep_talking(&node, at_ms, position(9));
        assert_eq!(moves(&node.tick(at_ms)), []);
    }
    for at_ms in (3100..=4300).step_by(100) {
        keep_talking(&node, at_ms, position(10));
        assert_eq!(moves(&node.tick(at_ms)), []);
    }
    keep_talking(&node, 4400, position(10));
    assert_eq!(moves(&node.tick(4400)), [(alpha.to_string(), Cause::Stalled)]);
}

/// Bug: the chain halted after a request that was not signed. A baker does not ask again, so the lease moved back and
/// forth until the halt ended.
#[test]
fn a_request_from_before_the_grant_moves_the_lease_only_once() {
    // The key cannot sign level 3, whichever signer has the lease.
    for (level, expected) in [(10, 1), (3, 0)] {
        let mut node = Node::of_baker();
        let signers = [holder("alpha", 1), holder("beta", 1)];
        node.hand_over(0, &signers[0], "automatic: no signer holds the lease");
        let mut count = 0;
        for at_ms in (0..120_000).step_by(100) {
            let asked = (at_ms > 0).then(|| position(level));
            for signer in &signers {
                node.hear(signer, at_ms, KeyReport { asked, ..report(None) });
            }
            for moved in node.tick(at_ms).lease_moves {
                node.hand_over(at_ms, &moved.step.to, "automatic: stalled");
                count += 1;
            }
        }
        assert_eq!(count, expected, "level {level}");
    }
}

#[test]
fn a_shared_tezos_key_without_requests_has_a_signer() {
    let mut node = Node::of_baker();
    for command in super::testing::raise_rules(interlock_core::book::RULES_NEWEST) {
        node.apply(0, command);
    }
    let policy = Policy { shared: true, ..Policy::default() };
    change(&mut node, 0, |expected_version, reason| Action::SetPolicy { expected_version, policy, reason });
    for (at_ms, fit) in [(5_000, true), (6_000, false)] {
        node.hear(&holder("alpha", 1), at_ms, KeyReport { fit, node_connected: false, ..report(None) });
        assert_eq!(node.tick(at_ms).stuck_keys.is_empty(), fit);
    }
}

/// Alpha has the lease and has signed height 9. Both validator nodes requested it.
fn signing() -> (Node, Holder, Holder) {
    let mut node = Node::new();
    let (alpha, beta) = (holder("alpha", 1), holder("beta", 1));
    node.hand_over(0, &alpha, "automatic: no signer holds the lease");
    node.hear(&alpha, 0, KeyReport { signed: Some(position(9)), ..report(Some(9)) });
    node.hear(&beta, 0, report(Some(9)));
    node.tick(0);
    (node, alpha, beta)
}

/// Both processes send heartbeats for some time, and the key is checked. Returns the failovers.
fn pass(node: &mut Node, (from_ms, to_ms): (u64, u64), asked: u64, signed: u64) -> Vec<(String, Cause)> {
    let mut found = Vec::new();
    for at_ms in (from_ms..to_ms).step_by(100) {
        let own = KeyReport { signed: Some(position(signed)), ..report(Some(asked)) };
        node.hear(&holder("alpha", 1), at_ms, own);
        node.hear(&holder("beta", 1), at_ms, report(Some(asked)));
        found.extend(moves(&node.tick(at_ms)));
    }
    found
}

fn change(node: &mut Node, at_ms: u64, action: impl FnOnce(u64, Reason) -> Action) {
    let (key, reason) = (node.key, Reason::parse("works").unwrap());
    let action = action(node.state.key(key).unwrap().version, reason);
    node.apply(at_ms, Command { cluster: CLUSTER, key, action });
    node.tick(at_ms);
}

/// Bug: the lease moved after each unfreeze, because the validator node of a standby had requested signatures all the
/// time.
#[test]
fn what_was_not_signed_while_the_key_was_frozen_is_held_against_nobody() {
    let (mut node, ..) = signing();
    change(&mut node, 50, |expected_version, reason| Action::Freeze { expected_version, reason, note: None });
    assert_eq!(pass(&mut node, (100, 5_000), 10, 9), []);
    change(&mut node, 5_000, |expected_version, reason| Action::Unfreeze { expected_version, reason });
    assert_eq!(pass(&mut node, (5_100, 9_000), 10, 9), [], "the chain needs some time to the next height");
    assert_eq!(pass(&mut node, (9_000, 10_300), 11, 9), []);
    let stalled = pass(&mut node, (10_300, 10_400), 11, 9);
    assert_eq!(stalled, [("beta/01010101".to_owned(), Cause::Stalled)], "what it does not sign now counts");
}

#[test]
fn what_was_not_signed_while_automation_was_paused_counts_from_its_end_on() {
    let (mut node, ..) = signing();
    for rules in [2, 3] {
        let raise = Action::RaiseRules { expected_rules: rules - 1, rules };
        node.apply(10, Command { cluster: CLUSTER, key: KeyId::of_cluster(CLUSTER), action: raise });
    }
    let pause = |paused: Option<Reason>| {
        |expected_version, reason| Action::SetAutomation { expected_version, paused, reason }
    };
    change(&mut node, 50, pause(Some(Reason::parse("works").unwrap())));
    assert_eq!(pass(&mut node, (100, 5_000), 10, 9), []);
    let blocked: Vec<_> = node.tick(4_999).blocked_keys.iter().map(|key| (key.cause, key.by)).collect();
    assert_eq!(blocked, [(Cause::Stalled, Obstacle::Paused)], "the alarm says what is held back");
    change(&mut node, 5_000, pause(None));
    assert_eq!(pass(&mut node, (5_000, 6_300), 10, 9), []);
    assert_eq!(pass(&mut node, (6_300, 6_400), 10, 9).len(), 1);
}

#[test]
fn what_was_not_signed_while_the_guard_had_no_majority_is_held_against_nobody() {
    let (mut node, ..) = signing();
    for at_ms in (100..5_000).step_by(100) {
        node.checker.cluster_failure.at = Some(node.world.at(at_ms));
        assert_eq!(pass(&mut node, (at_ms, at_ms + 100), 10, 9), []);
    }
    assert_eq!(pass(&mut node, (5_000, 9_000), 10, 9), []);
    assert_eq!(pass(&mut node, (9_000, 10_300), 11, 9), []);
    assert_eq!(pass(&mut node, (10_300, 10_400), 11, 9).len(), 1);
}

#[test]
fn a_holder_is_stalled_only_by_a_request_after_the_hold() {
    let (mut node, _, beta) = signing();
    let found = v1::ChainReport { confirmed_key_file: Some("node".to_owned()), ..Default::default() };
    for report in [found, v1::ChainReport::default()] {
        node.world.sessions.key_files.record(node.key, &beta.signer, &report, node.world.at(0));
    }

    assert_eq!(pass(&mut node, (100, 14_000), 10, 9), []);
    assert_eq!(pass(&mut node, (14_000, 15_300), 11, 9), []);
    assert_eq!(pass(&mut node, (15_300, 15_400), 11, 9).len(), 1);
}

/// Bug: the first signer that connected got the lease, and kept it.
#[test]
fn the_first_grant_waits_a_moment_for_the_signer_that_is_named_first() {
    let (alpha, beta) = (holder("alpha", 1), holder("beta", 1));
    let granted = |node: &mut Node, at_ms| {
        node.hear(&beta, at_ms, report(None));
        moves(&node.tick(at_ms)).into_iter().map(|(to, _)| to).collect::<Vec<_>>()
    };
    let mut node = Node::new();
    assert_eq!(granted(&mut node, 1_000), [""; 0]);
    node.hear(&alpha, 2_900, report(None));
    assert_eq!(granted(&mut node, 2_900), [alpha.to_string()]);
    let mut node = Node::new();
    for at_ms in (1_000..3_000).step_by(100) {
        assert_eq!(granted(&mut node, at_ms), [""; 0]);
    }
    assert_eq!(granted(&mut node, 3_000), [beta.to_string()], "it is absent");
    node.hand_over(3_000, &beta, "automatic: no signer holds the lease");
    let release = Action::Release { holder: beta.clone(), epoch: Epoch(1), give_back: None };
    let key = node.key;
    node.apply(3_100, Command { cluster: CLUSTER, key, action: release });
    assert_eq!(granted(&mut node, 3_100), [beta.to_string()], "only the first grant waits");
}

#[test]
fn two_processes_of_one_signer_are_told_and_a_restart_is_not() {
    let (mut node, alpha, _) = signing();
    let other = holder("alpha", 2);
    let both = |node: &mut Node, from_ms: u64, to_ms: u64, old: bool| {
        let mut last = CheckedKeys::default();
        for at_ms in (from_ms..to_ms).step_by(100) {
            if old {
                node.hear(&alpha, at_ms, report(Some(9)));
            }
            node.hear(&other, at_ms, report(Some(9)));
            last = node.tick(at_ms);
            assert!(last.duplicates.is_empty() || at_ms >= from_ms + 5_000, "{at_ms}");
        }
        last
    };
    assert_eq!(both(&mut node, 1_000, 20_000, false).duplicates, [], "the old one fell silent");
    let (mut node, ..) = signing();
    let found = both(&mut node, 1_000, 6_100, true);
    assert_eq!(found.duplicates.len(), 1);
    assert_eq!(found.duplicates[0].processes, [alpha.clone(), other.clone()]);
    node.world.sessions.closed(&other, 1, node.world.at(6_100));
    let found = node.tick(6_100);
    assert_eq!((found.duplicates, found.ended_alarms), (vec![], vec![(node.key, Kind::SignerTwice)]));
}

#[test]
fn the_alarms_of_a_key_end_when_it_is_retired_or_removed() {
    let mut node = Node::new();
    let key = node.key;
    node.hear(&holder("alpha", 1), 0, KeyReport { signed: Some(position(3)), ..report(Some(3)) });
    assert_eq!(node.tick(1).reported.len(), 1);
    let reason = Reason::parse("sold").unwrap();
    let action = Action::Retire { expected_version: node.state.key(key).unwrap().version, reason };
    node.apply(2, Command { cluster: CLUSTER, key, action });
    let found = node.tick(3);
    assert_eq!((found.reported, found.ended_alarms), (vec![], vec![(key, Kind::SignedUnapproved)]));
    node.key = KeyId([9; 32]);
    assert_eq!(
        node.tick(4).ended_alarms,
        DETECTED_KINDS.map(|kind| (node.key, kind)),
        "nobody knows this key"
    );
}

#[test]
fn an_alarm_does_not_end_when_a_silent_holder_disconnects() {
    let (mut node, alpha, _) = signing();
    assert_eq!(node.tick(10_000).stuck_keys.len(), 1);
    node.world.sessions.closed(&alpha, 1, node.world.at(10_001));
    assert_eq!(node.tick(10_002).ended_alarms, []);

    node.hear(&holder("alpha", 2), 11_000, report(Some(9)));
    assert_eq!(node.tick(11_000).ended_alarms, [(node.key, Kind::NoCandidate)]);
}
