//! What a report says about a trail of the real approval rules, and what it reports as missing.

use super::super::entry::MoveCause;
use super::*;
use interlock_core::cometbft::{CometbftClaim, CometbftIntent, Step, Timestamp};
use interlock_core::command::AddKey;
use interlock_core::witness::{Outcome, Run};
use interlock_core::{
    ChainId, ChainIdentity, Claim, ClusterId, Command, Digest, Grounds, Holder, Incarnation, Intent, KeyName,
    NodeName, Policy, PublicKey, Reason, SignerId, State,
};
use interlock_health::incident::Alarm;
use interlock_node::AuditRecord;

const CLUSTER: ClusterId = ClusterId([1; 16]);
const PERIOD: Period = Period { from_ms: 1_000, to_ms: 2_000 };
const CURRENT: End = End { now_ms: 9_000, is_current: true };

/// A node that applies commands and records them.
struct Node {
    state: State,
    trail: Vec<StoredRecord>,
    key: KeyId,
}

fn holder(signer: &str) -> Holder {
    Holder { signer: SignerId::parse(signer).unwrap(), incarnation: Incarnation([1; 16]) }
}

fn reason(text: &str) -> Reason {
    Reason::parse(text).unwrap()
}

fn intent(height: u64, block: u8) -> CometbftIntent {
    CometbftIntent {
        position: interlock_core::cometbft::Position { height, round: 0, step: Step::Prevote },
        block: Some(Digest([block; 32])),
        payload: Digest([block; 32]),
        timestamp: Timestamp { seconds: 3, nanos: 0 },
        node: NodeName::parse("node").unwrap(),
    }
}

impl Node {
    fn new() -> Self {
        let add = AddKey {
            name: KeyName::parse("val").unwrap(),
            chain: ChainIdentity::Cometbft(ChainId::parse("chain-1").unwrap()),
            public_key: PublicKey::new(&[7; 32]).unwrap(),
            signers: vec![holder("alpha").signer, holder("beta").signer],
            claim: Claim::Cometbft(CometbftClaim::floor(10)),
            policy: Policy::default(),
            removed_version: None,
            old_cluster: None,
        };
        let command = add.into_command(CLUSTER);
        let mut node = Self { state: State::genesis(CLUSTER), trail: Vec::new(), key: command.key };
        node.apply(100, &command);
        node
    }

    fn apply(&mut self, ms: u64, command: &Command) {
        let at = LogPosition { log_index: self.trail.len() as u64 + 1, item: 0 };
        let before = self.trail.is_empty().then(|| self.state.audit_chain());
        let verdict = self.state.apply(at, command);
        let chain = self.state.audit_chain();
        let record = AuditRecord { at, command: command.clone(), verdict, chain, applied_at_ms: Some(ms) };
        self.trail.push(StoredRecord { record, before });
    }

    fn act(&mut self, ms: u64, action: Action) {
        self.apply(ms, &Command { cluster: CLUSTER, key: self.key, action });
    }

    fn version(&self) -> u64 {
        self.state.key(self.key).unwrap().version
    }

    fn freeze(&mut self, ms: u64, why: &str) {
        let expected_version = self.version();
        self.act(ms, Action::Freeze { expected_version, reason: reason(why), note: None });
    }

    fn unfreeze(&mut self, ms: u64, why: &str) {
        let expected_version = self.version();
        self.act(ms, Action::Unfreeze { expected_version, reason: reason(why) });
    }

    fn grant(&mut self, ms: u64, to: &str, why: &str, grounds: Option<Grounds>) {
        let expected_epoch = self.state.key(self.key).unwrap().epoch;
        self.act(
            ms,
            Action::Handover { expected_epoch, to: holder(to), reason: reason(why), grounds, cause: None },
        );
    }

    fn sign(&mut self, ms: u64, signer: &str, height: u64, block: u8) {
        let epoch = self.state.key(self.key).unwrap().epoch;
        let intent = Intent::Cometbft(intent(height, block));
        self.act(ms, Action::Approve { holder: holder(signer), epoch, intent });
    }

    fn report(&self, end: End) -> Collected {
        report(&self.trail, end)
    }
}

fn report(trail: &[StoredRecord], end: End) -> Collected {
    let mut collector = Collector::new(PERIOD);
    trail.iter().for_each(|stored| collector.add(stored.clone()));
    collector.finish(end)
}

/// Bug: a failover and its return counted as drills if their reason had that word.
#[test]
fn a_failover_and_its_return_are_no_drill() {
    let mut node = Node::new();
    node.grant(900, "alpha", "automatic: no signer holds the lease", None);
    node.grant(1_100, "beta", "operator ops: this is not a drill", None);
    node.grant(1_200, "alpha", "operator ops: this is not a drill", None);

    let causes: Vec<_> = node.report(CURRENT).moves.iter().map(|moved| moved.what.cause).collect();
    assert_eq!(causes, [MoveCause::Operator; 2]);
}

#[test]
fn a_period_has_its_changes_failovers_and_double_signs_and_no_others() {
    let mut node = Node::new();
    node.freeze(900, "operator ops: before");
    node.unfreeze(1_000, "operator ops: on: time");
    node.grant(1_010, "alpha", "automatic: no signer holds the lease", None);
    node.sign(1_020, "alpha", 11, 1);
    for block in [2, 3] {
        node.sign(1_030, "alpha", 11, block);
    }
    node.sign(1_035, "beta", 12, 1);
    node.grant(1_040, "beta", "operator ops: drill", None);
    node.grant(1_999, "alpha", "operator ops: kernel", None);
    node.freeze(2_000, "operator ops: after");
    let found = node.report(CURRENT);

    assert_eq!((found.records, &*found.missing), (8, &[][..]));
    let [change] = &found.changes[..] else { panic!("one change: {:?}", found.changes) };
    assert_eq!((change.what.kind, change.what.by.as_deref()), ("unfrozen", Some("operator ops")));
    assert_eq!(change.what.reason.as_deref(), Some("on: time"));
    assert_eq!(change.place.key_name.as_deref(), Some("val"), "it was added before the period");
    let moves: Vec<_> = found
        .moves
        .iter()
        .map(|moved| (moved.what.cause, moved.what.from.as_deref(), &*moved.what.to))
        .collect();
    assert_eq!(
        moves,
        [
            (MoveCause::Automatic, None, "alpha"),
            (MoveCause::Drill, Some("alpha"), "beta"),
            (MoveCause::Operator, Some("beta"), "alpha")
        ]
    );
    let [double_sign] = &found.double_signs[..] else { panic!("one position: {:?}", found.double_signs) };
    assert_eq!((&*double_sign.what.signer, double_sign.what.requests), ("alpha", 2));
    assert_eq!((found.double_sign_requests, found.unlisted), (2, 0));
    let [refusal] = found.refusals[..] else { panic!("one rule: {:?}", found.refusals) };
    assert_eq!((refusal.rule, refusal.requests), (4, 1), "beta had no lease");
    let chain = found.chain.unwrap();
    assert!(
        chain.holds() && chain.gap_count == 0 && chain.last == node.trail.get(9).map(|last| last.record.at)
    );
    assert_eq!(found.newest.map(|(at, _)| at), chain.last);
}

#[test]
fn a_changed_record_breaks_the_chain_only_of_its_own_period() {
    let mut node = Node::new();
    for (ms, why) in [(500, "a"), (1_100, "b"), (1_200, "c"), (2_500, "d"), (2_600, "e")] {
        if node.trail.len() % 2 == 1 { node.freeze(ms, why) } else { node.unfreeze(ms, why) }
    }
    let breaks = |place: usize| {
        let mut trail = node.trail.clone();
        trail[place].record.command.action =
            Action::Freeze { expected_version: 1, reason: reason("other"), note: None };
        report(&trail, CURRENT).chain.unwrap().break_count
    };
    assert_eq!([0, 1, 2, 3, 4, 5].map(breaks), [0, 0, 1, 1, 0, 0]);
    let mut without = node.trail.clone();
    without.remove(2);
    assert_eq!(report(&without, CURRENT).chain.unwrap().break_count, 1, "a record was taken out");
}

#[test]
fn what_the_records_do_not_cover_is_said() {
    let mut node = Node::new();
    node.freeze(1_500, "a");
    let missing = |trail: &[StoredRecord], end| report(trail, end).missing;
    assert_eq!(missing(&node.trail, CURRENT), [""; 0], "the cluster began before the period");
    let stale = missing(&node.trail, End { is_current: false, ..CURRENT });
    assert!(stale.len() == 1 && stale[0].contains("newer records"), "{stale:?}");
    let running = missing(&node.trail, End { now_ms: 1_600, ..CURRENT });
    assert!(running.len() == 1 && running[0].contains("has not ended"), "{running:?}");
    let mut removed = node.trail[1..].to_vec();
    removed[0].before = Some(node.trail[0].record.chain);
    let removed = missing(&removed, CURRENT);
    assert!(
        removed.len() == 1 && removed[0].contains("before 2.0 (time: 1970-01-01T00:00:01.500Z)"),
        "{removed:?}"
    );
    assert!(missing(&[], CURRENT)[0].contains("no records"));

    node.unfreeze(2_100, "b");
    assert_eq!(
        missing(&node.trail, End { is_current: false, ..CURRENT }),
        [""; 0],
        "a later record is there"
    );
}

#[test]
fn a_gap_inside_the_period_is_missing_and_one_outside_is_not() {
    let mut node = Node::new();
    for (ms, why) in [(1_100, "a"), (1_200, "b"), (1_300, "c"), (2_100, "d"), (2_200, "e"), (2_300, "f")] {
        if node.trail.len() % 2 == 1 { node.freeze(ms, why) } else { node.unfreeze(ms, why) }
    }
    let without = |place: usize| {
        let mut trail = node.trail.clone();
        // The node got this record inside a snapshot, so it recorded the digest before the next one.
        let removed = trail.remove(place);
        trail[place].before = Some(removed.record.chain);
        report(&trail, CURRENT).missing
    };
    let missing = without(2);
    assert!(
        missing.len() == 1 && missing[0].contains("1 gap(s) in the records, between 2.0 and 4.0"),
        "{missing:?}"
    );
    assert_eq!(without(5), [""; 0]);
}

#[test]
fn a_record_without_a_time_is_never_left_out() {
    let mut node = Node::new();
    node.freeze(1_500, "a");
    node.trail.iter_mut().for_each(|stored| stored.record.applied_at_ms = None);
    let found = node.report(CURRENT);
    let kinds: Vec<_> =
        found.changes.iter().map(|change| (change.what.kind, change.place.applied_at_ms)).collect();
    assert_eq!(kinds, [("added", None), ("frozen", None)]);
    // The oldest record that is left may be from inside the period.
    let first = node.trail.remove(0);
    node.trail[0].before = Some(first.record.chain);
    let missing = node.report(CURRENT).missing;
    assert!(missing.iter().any(|text| text.contains("before 2.0 (time: unknown)")), "{missing:?}");
}

#[test]
fn any_number_of_double_signs_takes_little_memory_and_is_counted() {
    let mut node = Node::new();
    node.grant(1_000, "alpha", "operator ops: start", None);
    let heights = DOUBLE_SIGNS_MAX as u64 + 5;
    for height in 11..11 + heights {
        node.sign(1_100, "alpha", height, 1);
        node.sign(1_100, "alpha", height, 2);
    }
    let found = node.report(CURRENT);
    assert_eq!((found.double_signs.len(), found.unlisted), (DOUBLE_SIGNS_MAX, 5));
    assert_eq!(found.double_sign_requests, heights);
}

/// A node whose key was added at 100 ms, and then frozen and unfrozen at these times.
fn changed_at(times: &[u64]) -> Node {
    let mut node = Node::new();
    for ms in times {
        if node.trail.len() % 2 == 1 { node.freeze(*ms, "a") } else { node.unfreeze(*ms, "b") }
    }
    node
}

#[test]
fn the_ends_of_the_period_are_exact() {
    let is_complete = |times: &[u64], end| {
        let mut trail = changed_at(times).trail;
        let removed = trail.remove(0);
        trail[0].before = Some(removed.record.chain);
        report(&trail, end).missing.is_empty()
    };
    assert_eq!([1_000, 1_001].map(|oldest| is_complete(&[oldest], CURRENT)), [true, false]);
    assert_eq!([2_000, 1_999].map(|now_ms| is_complete(&[900], End { now_ms, ..CURRENT })), [true, false]);
    let stale = End { is_current: false, ..CURRENT };
    assert_eq!([2_000, 1_999, 950].map(|newest| is_complete(&[900, newest], stale)), [true, false, false]);
    assert!(is_complete(&[900, 2_100, 1_900], stale), "the clock was set back after the period");
}

#[test]
fn a_clock_that_was_set_back_hides_no_record_from_the_check() {
    let node = changed_at(&[1_100, 2_500, 1_200, 2_600, 2_700]);
    let breaks = |place: usize| {
        let mut trail = node.trail.clone();
        trail[place].record.command.action =
            Action::Freeze { expected_version: 1, reason: reason("other"), note: None };
        report(&trail, CURRENT).chain.unwrap().break_count
    };
    assert_eq!([1, 2, 3, 4, 5].map(breaks), [1, 1, 1, 0, 0]);
    let found = node.report(CURRENT);
    let newest = &node.trail[3].record;
    assert_eq!((found.records, found.newest), (2, Some((newest.at, newest.chain))));
}

#[test]
fn a_record_without_a_time_belongs_to_the_period_of_the_one_before() {
    let mut node = changed_at(&[0, 1_500, 0, 2_500, 0]);
    for place in [1, 3, 5] {
        node.trail[place].record.applied_at_ms = None;
    }
    let found = node.report(CURRENT);
    assert_eq!(found.changes.iter().map(|change| change.place.log_index).collect::<Vec<_>>(), [3, 4]);
}

#[test]
fn double_signs_of_two_keys_are_listed_apart_in_the_order_of_the_log() {
    let mut node = Node::new();
    node.grant(1_000, "alpha", "operator ops: start", None);
    for (height, block) in [(11, 1), (11, 2), (12, 1), (12, 2), (12, 3)] {
        node.sign(1_100, "alpha", height, block);
    }
    node.sign(1_200, "beta", 13, 1);
    node.sign(1_200, "beta", 14, 1);
    let mut other = node.trail[3].clone();
    (other.record.command.key, other.record.at.log_index) = (KeyId([0; 32]), 20);
    node.trail.push(other);
    let found = node.report(CURRENT);
    let listed: Vec<_> = found
        .double_signs
        .iter()
        .map(|found| (found.place.log_index, found.place.key_name.as_deref(), found.what.requests))
        .collect();
    assert_eq!(listed, [(4, Some("val"), 1), (6, Some("val"), 2), (20, None, 1)]);
    assert_eq!((found.double_sign_requests, found.refusals[0].requests), (4, 2));
}

#[test]
fn a_broken_chain_and_refused_double_signs_reach_the_reader() {
    use crate::report::other_nodes::Comparison;
    use crate::report::require_intact;
    use crate::report::view::{ReportView, render};
    let mut node = Node::new();
    node.grant(1_000, "alpha", "operator ops: start", None);
    for block in [1, 2, 3] {
        node.sign(1_100, "alpha", 11, block);
    }
    let others = |differs_on: &[u64]| Comparison {
        same_on: vec![2],
        differs_on: differs_on.into(),
        unknown_on: vec![4],
    };
    let problem =
        |found: &Collected, others: &Comparison| Some(require_intact(found, others).err()?.to_string());
    assert_eq!(problem(&node.report(CURRENT), &others(&[])), None);
    assert!(problem(&node.report(CURRENT), &others(&[3])).unwrap().contains("guard node 3"));

    node.trail.remove(2);
    let found = node.report(CURRENT);
    assert!(problem(&found, &others(&[])).unwrap().contains("the record at 4.0"));
    let view = ReportView::new(PERIOD, Some(1), found, others(&[3]));
    let json = serde_json::to_value(&view).unwrap();
    let chain = &json["chain"];
    assert!(chain["holds"] == false && chain["break_count"] == 1 && chain["gap_count"] == 0, "{json}");
    assert!(json["double_sign_requests"] == 2 && json["unlisted_requests"] == 0, "{json}");
    let text = render(&view).split_whitespace().collect::<Vec<_>>().join(" ");
    for part in
        ["BROKEN at 1 place(s)", "ANOTHER DIGEST on guard node 3", "val height 11 round 0 prevote alpha 2"]
    {
        assert!(text.contains(part), "{part}: {text}");
    }
}

#[test]
fn each_gap_of_the_uptime_has_the_records_of_its_time() {
    use interlock_core::witness::{Outcome, Run, Witnessed};
    let mut node = Node::new();
    for rules in node.state.rule_version()..interlock_core::book::RULES_NEWEST {
        let action = Action::RaiseRules { expected_rules: rules, rules: rules + 1 };
        node.apply(100, &Command { cluster: CLUSTER, key: KeyId::of_cluster(CLUSTER), action });
    }
    // A block every 10 s.
    let saw = |signer: &str, first_height: u32, count: u32, outcome| {
        let [first_unix_seconds, last_unix_seconds] =
            [first_height, first_height + count - 1].map(|it| i64::from(it) * 10);
        let run =
            Run { first_height: first_height.into(), count, first_unix_seconds, last_unix_seconds, outcome };
        Action::Witness { signer: holder(signer).signer, seen: Witnessed::Blocks(vec![run]) }
    };
    let period = Period { from_ms: 100_000, to_ms: 1_000_000 };
    let report = |node: &Node| {
        let mut collector = Collector::new(period);
        node.trail.iter().for_each(|stored| collector.add(stored.clone()));
        collector.finish(End { now_ms: 2_000_000, is_current: true })
    };
    node.grant(100_000, "alpha", "automatic: no signer holds the lease", None);
    node.sign(110_000, "alpha", 11, 1);
    let unseen = report(&node).uptime.remove(0);
    assert!(unseen.percent.is_none() && unseen.gaps[0].heights.is_none(), "{unseen:?}");

    node.act(500_000, saw("alpha", 5, 45, Outcome::Signed));
    (0..3).for_each(|_| node.sign(505_000, "beta", 50, 1));
    node.grant(510_000, "beta", "automatic: session closed", None);
    node.act(520_000, saw("beta", 50, 2, Outcome::Missed));
    node.act(530_000, saw("stranger", 50, 30, Outcome::Signed));
    node.act(900_000, Action::Witness { signer: holder("beta").signer, seen: Witnessed::Live { epoch: 3 } });
    node.act(1_100_000, saw("beta", 70, 40, Outcome::Signed));
    let found = report(&node);
    let key = &found.uptime[0];
    assert_eq!(
        (key.chain_id.as_deref(), key.validator_address.as_deref()),
        (Some("chain-1"), Some("4BB06F8E4E3A7715D201D573D0AA423762E55DAB"))
    );
    assert_eq!((key.percent, key.percent_of_seen), (Some(77.777), Some(97.222)));
    let [missed, unknown] = &key.gaps[..] else { panic!("{key:?}") };
    assert_eq!((missed.heights, unknown.heights), (Some([50, 51]), Some([52, 69])));
    let records = &missed.recorded;
    assert!(
        records.len() == 3 && records[0].contains("refused") && records[1].contains("session closed"),
        "{key:?}"
    );
    assert_eq!(
        (key.outages[0].cause.as_deref(), found.changes[0].what.kind),
        (Some("a fault that led to a failover (the signer had stopped)"), "copy-seen")
    );
}

#[test]
fn the_report_of_one_key_lists_nothing_about_another() {
    let mut node = Node::new();
    node.grant(1_010, "alpha", "operator ops: why", None);
    node.sign(1_020, "alpha", 11, 1);
    node.sign(1_030, "alpha", 11, 2);
    node.freeze(1_040, "operator ops: why");
    for (key, count) in [(&*node.key.to_string(), 1), (&"09".repeat(32), 0), ("v*", 1), ("v", 0)] {
        let mut collector = Collector::new(PERIOD)
            .only(KeyChoice::parse("x*").into_iter().chain(KeyChoice::parse(key)).collect());
        node.trail.iter().for_each(|stored| collector.add(stored.clone()));
        let found = collector.finish(CURRENT);
        assert_eq!(
            [found.moves.len(), found.uptime.len(), found.double_signs.len(), found.changes.len()],
            [count; 4]
        );
        assert!(found.missing.is_empty() && found.chain.unwrap().holds());
    }
}

#[test]
fn a_wrong_clock_hides_no_event() {
    use interlock_core::events::{Act, DAY_MS};
    let period = Period { from_ms: 50 * DAY_MS, to_ms: 60 * DAY_MS };
    for (day, listed_day) in [(52, Some(52)), (92, None), (12, None)] {
        let mut collector = Collector::new(period);
        for (log_index, day) in (1..).zip([40, 51, day, 53, 70]) {
            let at = LogPosition { log_index, item: 0 };
            let fact = Fact::Act(Act::Backup, reason("x"));
            collector.add_event(
                None,
                &Event {
                    at,
                    unix_ms: day * DAY_MS,
                    fact,
                    key: None,
                    key_name: None,
                    author: None,
                    newest_record: None,
                },
            );
        }

        let found = collector.finish_events(70 * DAY_MS, 70 * DAY_MS);
        let days: Vec<_> = found.changes.iter().map(|it| Some(it.place.applied_at_ms? / DAY_MS)).collect();
        assert_eq!(
            (days, found.wrong_clock.is_some()),
            (vec![Some(51), listed_day, Some(53)], listed_day.is_none())
        );
    }
}

fn event(unix_ms: u64, key: Option<KeyId>, fact: Fact) -> Event {
    let at = LogPosition { log_index: 1, item: 0 };
    Event { at, unix_ms, fact, key, key_name: None, author: None, newest_record: None }
}

/// Blocks take 10 s. The votes of the heights 20 to 39 are lost, and the next one is signed at 410 s.
#[test]
fn a_time_without_a_leader_is_the_cause_of_the_blocks_that_it_cost() {
    let run = |(first, outcome): (u32, Outcome)| {
        let [first_unix_seconds, last_unix_seconds] = [first, first + 19].map(|it| i64::from(it) * 10);
        Run { first_height: first.into(), count: 20, first_unix_seconds, last_unix_seconds, outcome }
    };
    let runs = [(0, Outcome::Signed), (20, Outcome::Missed), (40, Outcome::Signed)].map(run);

    for (from_ms, to_ms, kind) in
        [(202_000, 409_000, Some("no_leader")), (300_000, 409_000, None), (100_000, 150_000, None)]
    {
        let problem = interlock_health::Problem::of(Kind::NoLeader, &Subject::Cluster, "no leader");
        let record = Alarm::of(&problem, Some(from_ms)).to_record((Subject::Cluster.id(), Kind::NoLeader));
        let ended = Fact::Alarm(Box::new(AlarmRecord { is_open: false, ..record }));

        let key = KeyId([1; 32]);
        let mut collector = Collector::new(Period { from_ms: 0, to_ms: 600_000 })
            .only(KeyChoice::parse(&key.to_string()).into_iter().collect());
        collector.add_event(None, &event(to_ms, None, ended));
        collector.add_event(None, &event(590_000, Some(key), Fact::Blocks(runs.into())));
        let uptime = serde_json::to_value(&collector.finish_events(600_000, 600_000).uptime[0]).unwrap();
        assert_eq!(uptime["outages"][0]["cause_kind"].as_str(), kind, "{from_ms} to {to_ms}");
        assert_eq!(uptime["heights"], serde_json::json!([0, 59]));
    }
}

/// Bug: 40 s after the death of both signers, the report said "100.000 %: target met".
#[test]
fn the_unseen_end_of_a_period_is_unknown_while_its_key_cannot_sign() {
    let key = KeyId([1; 32]);
    let (first_unix_seconds, last_unix_seconds) = (0, 560);
    let run =
        Run { first_height: 1, count: 57, first_unix_seconds, last_unix_seconds, outcome: Outcome::Signed };

    for (kind, ended_ms, unknown) in
        [(Kind::HolderGone, 600_000, 4), (Kind::HolderGone, 590_000, 0), (Kind::NoStandby, 600_000, 0)]
    {
        let problem = interlock_health::Problem::of(kind, &Subject::Cluster, "text");
        let record = Alarm::of(&problem, Some(570_000)).to_record((key, kind));
        let alarm = |is_open| Fact::Alarm(Box::new(AlarmRecord { is_open, ..record.clone() }));

        let mut collector = Collector::new(Period { from_ms: 0, to_ms: 600_000 });
        collector.add_event(None, &event(565_000, Some(key), Fact::Blocks(vec![run])));
        collector.add_event(None, &event(570_000, Some(key), alarm(true)));
        collector.add_event(None, &event(ended_ms, Some(key), alarm(false)));
        let found = collector.finish_events(600_000, 600_000);
        assert_eq!(found.uptime[0].unknown_estimated, unknown, "{kind:?} until {ended_ms}");
    }
}
