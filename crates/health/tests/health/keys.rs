//! Every fault of every type of key is named in time, and nothing is reported without a fault.

use crate::world::{Fault, KeyType, Sessions, World, position};
use interlock_core::tezos::{LevelRound, TezosMark, TezosRecord};
use interlock_core::{Digest, KeyState, Reason, Watermark};
use interlock_health::{
    Assessment, FirstSeen, KeyHistory, Kind, LISTED_MAX, Problem, Severity, Subject, Viewpoint,
};
use proptest::prelude::*;
use proptest::sample::select;
use std::time::{Duration, Instant};

const TYPES: [KeyType; 5] =
    [KeyType::Cometbft, KeyType::Split, KeyType::Tezos, KeyType::Ethereum, KeyType::Generic];

/// A world whose duties come after these intervals, again and again.
struct Run {
    world: World,
    intervals: std::iter::Cycle<std::vec::IntoIter<Duration>>,
    next_duty: Instant,
}

impl Run {
    fn new(key_type: KeyType, intervals: Vec<Duration>) -> Self {
        let world = World::new(key_type);
        Self { next_duty: world.now, world, intervals: intervals.into_iter().cycle() }
    }

    /// A key that has signed every 6 s for five minutes.
    fn steady(key_type: KeyType) -> Self {
        let mut run = Self::new(key_type, vec![Duration::from_secs(6)]);
        assert_eq!(run.until(Duration::from_secs(300), |found| !found.is_empty()), None);
        run
    }

    /// The problems of the first look that `accepts`, if there is one within `time`.
    fn until(&mut self, time: Duration, accepts: impl Fn(&[Problem]) -> bool) -> Option<Vec<Problem>> {
        let end = self.world.now + time;
        while self.world.now < end {
            let found = self.world.step(&mut self.next_duty, || self.intervals.next().unwrap());
            if accepts(&found) {
                return Some(found);
            }
        }
        None
    }

    fn after(&mut self, seconds: u64) -> Vec<(Kind, Severity)> {
        self.until(Duration::from_secs(seconds), |_| false);
        self.world.look().problems.iter().map(|problem| (problem.kind, problem.severity)).collect()
    }
}

proptest! {
    #[test]
    fn each_fault_is_named_in_time_and_ends_in_time(
        key_type in select(&TYPES[..]),
        usual_ms in prop_oneof![20 => 200..3_000_u64, 20 => 3_000..20_000_u64, 1 => Just(384_000)],
        percents in prop::collection::vec(85..=115_u64, 1..9),
        faults in prop::collection::vec((select(&Fault::ALL[..]), 0..3_u32), 1..4),
    ) {
        let intervals = percents.iter().map(|percent| Duration::from_millis(usual_ms * percent / 100));
        let mut run = Run::new(key_type, intervals.collect());
        let promised = Duration::from_millis(usual_ms * 10).max(Duration::from_secs(30));
        for (fault, longer) in faults {
            let Some((kind, words)) = fault.expected(key_type) else { continue };
            prop_assert_eq!(run.until(promised * 2, |found| !found.is_empty()), None, "no fault");
            run.world.fault = Some(fault);
            let is_named = |found: &[Problem]| found.iter().any(|it| it.kind == kind && it.text.contains(words));
            let named = run.until(promised, is_named);
            prop_assert!(named.is_some(), "{fault:?}: {:?}", run.world.look());
            prop_assert_eq!(run.until(promised * longer, |found| !is_named(found)), None, "it lasts");
            run.world.fault = None;
            prop_assert!(run.until(promised, <[Problem]>::is_empty).is_some(), "{fault:?} has ended");
        }
        prop_assert_eq!(run.until(promised, |found| !found.is_empty()), None, "no fault");
    }
}

proptest! {
    /// An agent has its session only with the leader. A new leader has none with it, or the one that closed when it
    /// last lost the leadership.
    #[test]
    fn a_new_leader_waits_for_its_agents_and_reports_those_that_stay_away(
        terms in prop::collection::vec((0..600_u64, any::<bool>(), 1..=4_u64, any::<bool>()), 1..6),
    ) {
        let is_due = |found: &[Problem]| found.iter().any(Problem::is_due);
        let mut run = Run::new(KeyType::Generic, vec![Duration::from_secs(3_600)]);
        run.world.record.policy.lease_ttl_ms = Some(15_000);

        for (follows_seconds, has_old_sessions, looks_without_agents, agents_connect) in terms {
            run.world.viewpoint = Viewpoint::Follower;
            run.world.sessions = if has_old_sessions { Sessions::ClosedAt(run.world.now) } else { Sessions::None };
            run.after(follows_seconds);

            run.world.viewpoint = Viewpoint::Leader;
            prop_assert_eq!(run.until(Duration::from_secs(2 * looks_without_agents), is_due), None);

            if agents_connect {
                run.world.sessions = Sessions::Open;
                prop_assert_eq!(run.until(Duration::from_secs(60), |found| !found.is_empty()), None);
            } else {
                prop_assert!(run.until(Duration::from_secs(10), is_due).is_some());
            }
        }
    }
}

proptest! {
    // Each case has thousands of looks.
    #![proptest_config(ProptestConfig::with_cases(24))]

    /// An attestation is due in a random slot of each epoch.
    #[test]
    fn the_duties_of_an_ethereum_key_are_no_problem(slots in prop::collection::vec(0..32_u64, 30)) {
        let gap = |pair: &[u64]| Duration::from_secs((32 + pair[1] - pair[0]) * 12);
        let mut run = Run::new(KeyType::Ethereum, slots.windows(2).map(gap).collect());
        prop_assert_eq!(run.until(Duration::from_secs(29 * 384), |found| !found.is_empty()), None);
    }

    #[test]
    fn a_key_that_is_used_now_and_then_is_no_problem(
        key_type in select(&TYPES[..]),
        minutes in prop::collection::vec(3..20_u64, 1..12),
    ) {
        let mut run = Run::new(key_type, minutes.iter().map(|it| Duration::from_secs(it * 60)).collect());
        prop_assert_eq!(run.until(Duration::from_secs(4 * 3_600), |found| !found.is_empty()), None);
    }
}

#[test]
fn a_key_that_never_signed_is_idle() {
    for key_type in TYPES {
        let mut run = Run::new(key_type, vec![Duration::from_secs(6)]);
        run.world.fault = Some(Fault::ChainHalts);
        assert_eq!(run.after(3_600), [], "{key_type:?}");
        assert!(run.world.look().activity.is_idle, "{key_type:?}");
    }
    assert!(!Run::steady(KeyType::Cometbft).world.look().activity.is_idle);
}

#[test]
fn a_known_cause_is_not_also_reported_as_silence() {
    let mut run = Run::steady(KeyType::Tezos);
    run.world.fault = Some(Fault::HolderDies);
    assert_eq!(run.after(600), [(Kind::HolderGone, Severity::Critical)]);
    run.world.fault = Some(Fault::ChainHalts);
    assert_eq!(run.after(10), [], "it gets some time for its next duty");
    assert_eq!(run.after(10), [(Kind::Silent, Severity::Critical)]);
}

#[test]
fn only_the_leader_knows_that_a_signer_is_missing() {
    let mut run = Run::steady(KeyType::Tezos);
    (run.world.viewpoint, run.world.fault) = (Viewpoint::Follower, Some(Fault::HolderDies));
    assert_eq!(run.after(600), [(Kind::HolderNotHeard, Severity::Unknown)]);
    run.world.fault = Some(Fault::StandbysDie);
    assert_eq!(run.after(60), [(Kind::NoStandby, Severity::Unknown)]);
    (run.world.viewpoint, run.world.fault) = (Viewpoint::Detached, Some(Fault::ChainHalts));
    assert_eq!(run.after(600), [], "it does not see the signatures");
}

#[test]
fn a_restart_of_all_nodes_does_not_end_a_silence() {
    let mut run = Run::steady(KeyType::Cometbft);
    run.world.fault = Some(Fault::ChainHalts);
    run.world.history = KeyHistory::default();
    run.world.signature.as_mut().unwrap().at = None;
    assert_eq!(run.after(60), []);
    run.world.has_silence_alarm = true;
    assert_eq!(run.after(2), [(Kind::Silent, Severity::Critical)]);
    run.world.fault = None;
    assert_eq!(run.after(8), []);
}

#[test]
fn the_last_signature_never_goes_backwards() {
    let mut world = Run::steady(KeyType::Cometbft).world;
    let last = world.look().activity.last_signature;
    world.signature.as_mut().unwrap().position = position(1);
    assert_eq!(world.look().activity.last_signature, last);
    world.signature = None;
    assert_eq!(world.look().activity.last_signature, last);
}

#[test]
fn late_requests_are_a_problem_only_far_below_a_key_that_stands_still() {
    for (below, is_problem) in [(1, false), (50, true)] {
        let mut run = Run::steady(KeyType::Tezos);
        let signed = run.world.signature.unwrap().position.height();
        run.world.fault = Some(Fault::ChainHalts);
        for height in signed - below - 2..=signed - below {
            run.world.refusals.get_or_insert_default().add(
                Some(position(height)),
                true,
                interlock_health::RefusalCause::Rule(10),
                "R10 too old",
            );
        }
        assert_eq!(run.after(10).len(), usize::from(is_problem), "{below}");
    }
}

#[test]
fn the_states_of_a_key_have_their_severities() {
    use Severity::{Critical, Warning};
    let why = Reason::parse("test").unwrap();
    let mut run = Run::steady(KeyType::Cometbft);
    run.world.record.automation_paused = Some(why.clone());
    assert_eq!(run.after(0), [(Kind::Paused, Warning)]);
    run.world.record.holder = None;
    assert_eq!(run.after(0), [(Kind::NoHolder, Critical), (Kind::Paused, Warning)]);
    run.world.record.state = KeyState::Quarantined { reason: why, frozen: None };
    assert_eq!(run.after(0), [(Kind::Quarantined, Critical)]);
}

#[test]
fn the_list_is_limited_and_hides_no_kind_behind_another() {
    let mut all = Assessment::default();
    for (fault, count) in [(Fault::StandbysDie, LISTED_MAX + 5), (Fault::Frozen, 1)] {
        let mut world = World::new(KeyType::Cometbft);
        world.fault = Some(fault);
        world.look_with(|facts, health| (0..count).for_each(|_| all.add_key(facts, health.clone())));
    }
    let found = all.problems(Vec::new(), &mut FirstSeen::default(), Instant::now());
    assert_eq!((found[0].kind, all.count(Kind::NoStandby)), (Kind::Frozen, LISTED_MAX + 5));
    assert_eq!(found.iter().filter(|problem| problem.subject == Subject::MoreKeys(5)).count(), 1);
    let last = found.last().unwrap();
    assert_eq!(found.len(), 1 + LISTED_MAX + 1 + 2, "each signer is named once");
    assert_eq!(
        last.text,
        format!("not connected to the guard cluster (key val and {} more)", LISTED_MAX + 4)
    );
}

/// An agent waits after it has returned its lease. It then reports the same as for a failed check.
#[test]
fn an_agent_that_is_not_ready_is_named_with_both_causes() {
    let mut world = World::new(KeyType::Generic);
    world.record.policy.lease_ttl_ms = Some(15_000);
    world.fault = Some(Fault::AgentNotReady);
    let found = world.look().of_signers;
    assert_eq!(found[0].kind, Kind::SignerUnfit);
    assert!(found[0].text.contains("validator is not ready, or it has just returned the lease"), "{found:?}");
}

#[test]
fn old_defaults_are_only_advice_and_it_fits_the_policy() {
    for window_heights in [0, 4] {
        let mut world = World::new(KeyType::Tezos);
        world.record.policy.max_jump_heights = 10_000;
        world.record.policy.window_heights = window_heights;

        let health = world.look();
        assert_eq!((health.severity(), health.of_signers.len()), (Severity::Well, 0));
        let text = &health.advice[0].text;
        assert!(text.contains("`interlock key policy val --max-jump 524288 "), "{text}");
        assert_eq!(text.contains("--shared on"), window_heights == 0);

        world.record.policy.max_jump_heights = 9_000;
        assert_eq!(world.look().advice, [], "an operator chose this");
    }
}

#[test]
fn a_signer_of_a_shared_tezos_key_lacks_a_baker_only_if_another_has_one() {
    let mut world = World::new(KeyType::Tezos);
    (world.record.policy.shared, world.record.holder) = (true, None);
    for (fault, expected) in
        [(Fault::NoBakerAsks, vec![]), (Fault::StandbyLosesNode, vec![Kind::SignerWithoutNode])]
    {
        world.fault = Some(fault);
        let health = world.look();
        let found: Vec<Kind> = health.problems.iter().chain(&health.of_signers).map(|it| it.kind).collect();
        assert_eq!(found, expected, "{fault:?}");
    }
}

/// Bug: the last signature stayed the one from the time of the lease, so the key seemed silent.
#[test]
fn the_approvals_of_a_key_count_after_it_became_shared() {
    let mut world = Run::steady(KeyType::Tezos).world;
    (world.record.policy.shared, world.record.holder) = (true, None);
    let attestation =
        Some(TezosMark { at: LevelRound { level: 900, round: 0 }, payload: Some(Digest([1; 32])) });
    world.record.watermark = Watermark::Tezos(TezosRecord { attestation, ..TezosRecord::default() });
    assert_eq!(world.look().activity.last_signature.map(|position| position.height()), Some(900));
}

/// Bug: the advised import had no margin, and counted as the statement about a lost signer.
#[test]
fn a_key_is_told_to_import_the_height_of_its_chain_only_if_that_is_needed_and_safe() {
    use interlock_core::witness::{Block, Outcome};
    use interlock_health::{ChainFacts, Standing};
    let quarantined = KeyState::Quarantined { reason: "lost".parse().unwrap(), frozen: None };
    for (state, height_by_time, is_told) in [
        (KeyState::Active, None, true),
        (KeyState::Active, Some(800_000), true),
        (KeyState::Active, Some(900_000), false),
        (quarantined, None, false),
    ] {
        let mut world = World::new(KeyType::Cometbft);
        let blocks = [Block { height: 900_000, unix_seconds: 0, outcome: Outcome::NotIncluded }].into();
        world.chain = Some(ChainFacts {
            blocks,
            standing: Some(Standing::InSet),
            height_by_time,
            ..ChainFacts::default()
        });
        world.record.state = state;
        assert_eq!(world.look().problems.iter().any(|problem| problem.kind == Kind::JumpAhead), is_told);
    }
}

#[test]
fn what_the_chain_shows_is_named_once() {
    use interlock_core::witness::{Block, Outcome};
    use interlock_health::{ChainFacts, Standing};
    let in_set = |marks: &str| {
        let outcome = |mark| if mark == '+' { Outcome::Signed } else { Outcome::NotIncluded };
        let blocks = (1..).zip(marks.chars()).map(|(height, mark)| Block {
            height,
            unix_seconds: 0,
            outcome: outcome(mark),
        });
        ChainFacts { blocks: blocks.collect(), standing: Some(Standing::InSet), ..ChainFacts::default() }
    };
    let (text, missing) = (|| Some("why".to_owned()), || in_set("++-+-+---"));
    for (chain, fault, expected) in [
        (in_set("-----++++++----"), None, vec![]),
        (in_set("---------+"), None, vec![]),
        (missing(), None, vec![Kind::MissingBlocks]),
        (ChainFacts { waiting: text(), ..missing() }, None, vec![Kind::Waiting]),
        (ChainFacts { standing: Some(Standing::Tombstoned), ..missing() }, None, vec![Kind::Jailed]),
        (ChainFacts { standing: Some(Standing::NotInSet), ..missing() }, None, vec![Kind::NotInSet]),
        (ChainFacts { standing: None, blind: text(), ..missing() }, None, vec![Kind::WitnessBlind]),
        (
            ChainFacts { foreign: text(), ..missing() },
            Some(Fault::Frozen),
            vec![Kind::ForeignSignature, Kind::Frozen],
        ),
    ] {
        let mut world = World::new(KeyType::Cometbft);
        world.duty();
        (world.chain, world.fault, world.record.is_starting) = (Some(chain), fault, true);
        let problems = world.look().problems;
        assert_eq!(problems.iter().map(|problem| problem.kind).collect::<Vec<_>>(), expected);
        assert!(problems.iter().all(|problem| problem.is_due() == (problem.kind == Kind::ForeignSignature)));
    }
}

#[test]
fn an_installation_explains_only_what_was_missing_before_the_first_signature() {
    let blind = || Some(interlock_health::ChainFacts { blind: Some("why".to_owned()), ..Default::default() });
    let is_expected = |world: &mut World| world.look().problems[0].is_expected;
    let new_key = || {
        let mut world = World::new(KeyType::Cometbft);
        (world.chain, world.record.unused) = (blind(), Some(interlock_core::key::Unused::Yes));
        assert!(is_expected(&mut world));
        world
    };

    let mut world = new_key();
    world.record.unused = None;
    assert!(is_expected(&mut world));
    world.chain = None;
    world.look();
    world.chain = blind();
    assert!(!is_expected(&mut world), "it worked in between");

    let mut world = World::new(KeyType::Cometbft);
    (world.chain, world.record.is_starting) = (blind(), true);
    assert!(!is_expected(&mut world), "it was unfrozen");
    world.record.epoch = interlock_core::Epoch::NONE;
    assert!(is_expected(&mut world), "it came with its last signature");

    let mut world = new_key();
    world.now += interlock_health::INSTALLATION_TIME / 2;
    assert!(!world.look().problems[0].is_due());
    world.now += interlock_health::INSTALLATION_TIME / 2;
    assert!(world.look().problems[0].is_due());
}

/// The witness is some blocks behind the signer, so its first report can come after the first signature.
#[test]
fn blocks_from_before_the_first_signature_page_no_one() {
    use interlock_core::witness::{Block, Outcome, Standing};
    let mut world = World::new(KeyType::Cometbft);
    world.record.unused = Some(interlock_core::key::Unused::Yes);
    world.look();
    world.record.unused = None;
    world.record.watermark = Watermark::Cometbft(interlock_core::cometbft::CometbftRecord::new(100));
    world.look();

    for (newest, is_expected) in [(99, true), (100, true), (101, false)] {
        let blocks =
            (90..=newest).map(|height| Block { height, unix_seconds: 0, outcome: Outcome::Missed }).collect();
        world.chain = Some(interlock_health::ChainFacts {
            blocks,
            standing: Some(Standing::InSet),
            ..Default::default()
        });
        let problem = &world.look().problems[0];
        assert_eq!((problem.kind, problem.is_expected), (Kind::MissingBlocks, is_expected), "{newest}");
    }
}
