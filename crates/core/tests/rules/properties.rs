//! Random command sequences. Every verdict must match the oracle, and S1, S3 and S4 must hold after every command.
//!
//! Every run uses the same sequences. `INTERLOCK_PROPERTY_SEED` (a number) selects others, `PROPTEST_CASES` runs more.

use crate::build::{CLUSTER, COMETBFT, ETHEREUM, GENERIC, Machine, add_key, holder, key_id, reason};
use crate::steps::{JUMP_HEIGHTS, Step, bound_step, operator_step, step};
use crate::world::World;
use interlock_core::book::RULES_NEWEST;
use interlock_core::{Action, Command, Epoch, KeyId, Policy, Rule};
use proptest::prelude::*;
use proptest::test_runner::{Config, RngAlgorithm, TestRng, TestRunner};
use std::cell::RefCell;
use std::collections::BTreeSet;

const SEQUENCES: u32 = 800;
/// With some seeds, one round of sequences misses a rare rule.
const ROUNDS_MAX: usize = 5;
const COMMANDS_MAX: usize = 120;

fn raise_rules(world: &mut World, to: u32) {
    for expected_rules in 1..to {
        let raise = Action::RaiseRules { expected_rules, rules: expected_rules + 1 };
        world.apply(&Command { cluster: CLUSTER, key: KeyId::of_cluster(CLUSTER), action: raise });
    }
}

/// Most sequences start with a cluster that can sign: windows are in force, and two keys each have a holder or are
/// shared. Some sequences have a backup from before the keys were added.
fn prepare(world: &mut World, keys: [u8; 2], (window_heights, shared, has_backup): (u64, bool, bool)) {
    raise_rules(world, RULES_NEWEST);
    if has_backup {
        world.back_up();
    }
    for (process, key) in (1..).zip(keys) {
        let shared = shared && matches!(key, ETHEREUM | GENERIC);
        let max_jump_heights = if key == ETHEREUM { 200 } else { 20 };
        let window_heights = if shared || key == ETHEREUM { 0 } else { window_heights };
        let policy = Policy { max_jump_heights, window_heights, shared, ..Policy::default() };
        world.apply(&add_key(key, policy).into_command(CLUSTER));
        let acquire = Action::Acquire { holder: holder(0, process), expected_epoch: Epoch(0) };
        world.apply(&Command { cluster: CLUSTER, key: key_id(key), action: acquire });
    }
}

/// Runs one sequence. Returns the rules that decided.
fn run(keys: [u8; 2], prepared: Option<(u64, bool, bool)>, steps: &[Step]) -> BTreeSet<Rule> {
    let mut world = World::new();
    if let Some(how) = prepared {
        prepare(&mut world, keys, how);
    }
    for step in steps {
        world.take(keys[usize::from(step.second_key)], step);
    }
    world.finish();
    world.reached
}

pub(crate) fn seed() -> [u8; 32] {
    let number: u64 = std::env::var("INTERLOCK_PROPERTY_SEED").map_or(0, |text| text.parse().unwrap());
    let mut seed = [0; 32];
    seed[..8].copy_from_slice(&number.to_be_bytes());
    seed
}

/// Runs rounds of `cases` sequences until each wanted rule has decided. Returns all rules that decided.
fn reach<S: Strategy>(
    wanted: &BTreeSet<Rule>,
    cases: u32,
    sequences: &S,
    run: impl Fn(S::Value) -> BTreeSet<Rule>,
) -> BTreeSet<Rule> {
    let reached = RefCell::new(BTreeSet::new());
    let run = |sequence| {
        reached.borrow_mut().extend(run(sequence));
        Ok(())
    };
    let mut random = TestRng::from_seed(RngAlgorithm::ChaCha, &seed());
    for _ in 0..ROUNDS_MAX {
        let config = Config { cases, failure_persistence: None, ..Config::default() };
        let mut runner = TestRunner::new_with_rng(config, random);
        runner.run(sequences, run).unwrap();
        if reached.borrow().is_superset(wanted) {
            break;
        }
        random = runner.new_rng();
    }
    reached.into_inner()
}

#[test]
fn random_commands_get_the_verdicts_of_the_oracle() {
    let cases = std::env::var("PROPTEST_CASES").map_or(SEQUENCES, |text| text.parse().unwrap());
    let keys = (prop_oneof![3 => Just(COMETBFT), 3 => 0_u8..4], 1_u8..4)
        .prop_map(|(one, further)| [one, (one + further) % 4]);
    let windows = prop_oneof![1 => Just(0_u64), 2 => 3_u64..9];
    let prepared = prop::option::weighted(0.93, (windows, prop::bool::weighted(0.3), any::<bool>()));
    let steps = prop::collection::vec(step(), 1..COMMANDS_MAX);
    let run = |(keys, prepared, steps): ([u8; 2], _, Vec<Step>)| run(keys, prepared, &steps);
    // `split.rs` has the random commands of split keys, and `witness.rs` those of witnesses.
    let elsewhere = [Rule::InvariantKept, Rule::SplitKept, Rule::Witnessed];
    let all: BTreeSet<_> = Rule::ALL.iter().copied().filter(|rule| !elsewhere.contains(rule)).collect();
    let reached = reach(&all, cases, &(keys, prepared, steps), run);
    assert_eq!(reached, all, "a rule that no sequence reaches is not tested");
}

#[test]
fn commands_of_operators_get_the_verdicts_of_the_oracle_under_each_rule_version() {
    let key = prop_oneof![Just(GENERIC), 0_u8..4];
    let steps = prop::collection::vec(operator_step(), 1..60);
    let run = |(key, rules, steps): (u8, u32, Vec<Step>)| {
        let mut world = World::new();
        raise_rules(&mut world, rules);
        for step in &steps {
            world.take((key + u8::from(step.second_key)) % 4, step);
        }
        world.finish();
        world.reached
    };
    let wanted = [Rule::HistoryStated, Rule::KeyUnused, Rule::StateFits, Rule::RulesInForce, Rule::Advance];
    let reached = reach(&wanted.into(), SEQUENCES, &(key, 1..=RULES_NEWEST, steps), run);
    for rule in wanted {
        assert!(reached.contains(&rule), "{rule}");
    }
}

#[test]
fn positions_at_each_bound_get_the_verdicts_of_the_oracle_for_each_protocol_and_rule_version() {
    for key in 0..4 {
        let run = |(rules, steps): (u32, Vec<Step>)| {
            let mut world = World::new();
            raise_rules(&mut world, rules);
            let window_heights = if key == ETHEREUM || rules == 1 { 0 } else { 3 };
            let policy =
                Policy { max_jump_heights: JUMP_HEIGHTS as u64, window_heights, ..Policy::default() };
            world.apply(&add_key(key, policy).into_command(CLUSTER));

            steps.iter().for_each(|step| world.take(key, step));
            world.finish();
            world.reached
        };

        let sequences =
            (prop_oneof![Just(RULES_NEWEST), 1..RULES_NEWEST], prop::collection::vec(bound_step(), 1..60));
        let wanted =
            [Rule::Advance, Rule::Repeat, Rule::AboveFloor, Rule::NoConflict, Rule::JumpBounded].into();
        assert!(reach(&wanted, SEQUENCES / 4, &sequences, run).is_superset(&wanted), "key {key}");
    }
}

/// The audit chain differs if two histories end in the same records.
#[test]
fn the_audit_chain_covers_denials_and_order() {
    let frozen = |machine: &mut Machine, expected_version| {
        machine.act(0, Action::Freeze { expected_version, reason: reason("x"), note: None })
    };
    let mut one = Machine::holding(0, Policy::default());
    let mut two = Machine::holding(0, Policy::default());
    assert_eq!(one.state.audit_chain(), two.state.audit_chain());
    assert!(frozen(&mut one, 8).is_denied() && frozen(&mut two, 9).is_denied());
    assert_eq!(one.state.book(), two.state.book());
    assert_ne!(one.state.audit_chain(), two.state.audit_chain());
}
