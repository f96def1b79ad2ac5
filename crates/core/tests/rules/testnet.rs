//! R30 for test networks: whatever operators add, retire, remove and restore, only runs sign a height again.

use crate::build::{COMETBFT, Machine, add_key, holder, intent, reason, signer};
use interlock_core::book::{RULES_NEWEST, Sources};
use interlock_core::cometbft::{CometbftClaim, Position, Step};
use interlock_core::command::{AddKey, OldCluster};
use interlock_core::{
    Action, ChainIdentity, Claim, ClusterId, Command, Denial, Intent, KeyId, KeyName, LocalHistory, Policy,
    State, Verdict,
};
use proptest::prelude::*;
use std::collections::BTreeSet;
use std::num::NonZeroU32;

/// Run 0 is the key without a run.
const RUNS: u32 = 4;

#[derive(Debug, Clone, Copy)]
enum Event {
    Add(u32),
    Retire(u32),
    Remove(u32),
    /// The key is removed again at once. Single events rarely give that order, and a key that has signed stays.
    AddByMistake(u32),
    Lift(u32),
    Backup,
    /// From the last backup, with or without the local watermarks as sources.
    Restore(bool),
    /// The signer reports its local watermarks.
    Report,
}

fn event() -> impl Strategy<Value = Event> {
    prop_oneof![
        5 => (0..RUNS).prop_map(Event::Add),
        3 => (0..RUNS).prop_map(Event::Retire),
        1 => (0..RUNS).prop_map(Event::Remove),
        1 => (0..RUNS).prop_map(Event::AddByMistake),
        1 => (0..RUNS).prop_map(Event::Lift),
        1 => Just(Event::Backup),
        1 => any::<bool>().prop_map(Event::Restore),
        1 => Just(Event::Report),
    ]
}

fn new_key(run: u32) -> AddKey {
    let add = add_key(COMETBFT, Policy::default());
    let chain = NonZeroU32::new(run).map_or(add.chain.clone(), |run| ChainIdentity::Testnet {
        chain_id: add.chain.name().parse().unwrap(),
        run,
    });
    let name = KeyName::parse(&format!("run-{run}")).unwrap();
    AddKey { name, chain, signers: vec![signer(0)], old_cluster: Some(OldCluster::NeverNamed), ..add }
}

fn id(run: u32) -> KeyId {
    KeyId::of(&new_key(run).chain, &new_key(run).public_key)
}

struct World {
    machine: Machine,
    backup: State,
    /// The runs that have signed. The signer has their local watermarks.
    signed: BTreeSet<u32>,
    /// The present cluster was told of the key without a run.
    is_told: bool,
    is_told_in_backup: bool,
    restores: u8,
}

impl World {
    fn with_rules(newest: u32) -> Self {
        let mut machine = Machine::at_first_version();
        let cluster = machine.state.cluster();
        for rules in 2..=newest {
            let action = Action::RaiseRules { expected_rules: rules - 1, rules };
            machine.apply(&Command { cluster, key: KeyId::of_cluster(cluster), action });
        }
        let backup = machine.state.clone();
        Self {
            machine,
            backup,
            signed: BTreeSet::new(),
            is_told: false,
            is_told_in_backup: false,
            restores: 0,
        }
    }

    fn act(&mut self, run: u32, action: Action) -> Verdict {
        self.machine.apply(&Command { cluster: self.machine.state.cluster(), key: id(run), action })
    }

    fn version(&self, run: u32) -> u64 {
        self.machine.state.key(id(run)).map_or(0, |record| record.version)
    }

    fn add(&mut self, run: u32) -> Verdict {
        let removed_version = self.machine.state.book().removed_version(id(run));
        self.act(run, Action::AddKey(AddKey { removed_version, ..new_key(run) }))
    }

    fn retire(&mut self, run: u32) -> Verdict {
        self.act(run, Action::Retire { expected_version: self.version(run), reason: reason("restart") })
    }

    fn play(&mut self, event: Event) {
        let claim = Claim::Cometbft(CometbftClaim::floor(0));
        match event {
            Event::Add(run) => self.is_told |= !self.add(run).is_denied() && run == 0,
            Event::Retire(run) => drop(self.retire(run)),
            Event::Remove(run) => {
                self.act(
                    run,
                    Action::Remove { expected_version: self.version(run), reason: reason("wrong") },
                );
            }
            Event::AddByMistake(run) => {
                self.play(Event::Add(run));
                self.play(Event::Remove(run));
            }
            Event::Lift(run) => {
                let lift = Action::LiftQuarantine {
                    expected_version: self.version(run),
                    attestation: reason("fenced"),
                    never_in_old_cluster: false,
                    lost_signers: vec![signer(0)],
                };
                self.act(run, lift);
            }
            Event::Backup => {
                (self.backup, self.is_told_in_backup) = (self.machine.state.clone(), self.is_told)
            }
            Event::Restore(has_sources) => {
                let sources =
                    self.signed.iter().filter(|run| has_sources && self.backup.key(id(**run)).is_none());
                self.restores += 1;
                let cluster = ClusterId([100 + self.restores; 16]);
                let history = LocalHistory { claim, clusters: Vec::new() };
                let watermarks = sources.map(|run| (id(*run), vec![(None, history.clone())])).collect();
                let sources = Sources { watermarks, ..Sources::default() };
                self.machine.state = self.backup.restored(cluster, &reason("lost"), sources);
                self.is_told = self.is_told_in_backup || (has_sources && self.signed.contains(&0));
            }
            Event::Report if self.restores == 0 => {}
            Event::Report => {
                for run in self.signed.clone() {
                    self.act(
                        run,
                        Action::Report {
                            signer: signer(0),
                            claim: Some(claim.clone()),
                            clusters: Vec::new(),
                        },
                    );
                    self.is_told |= run == 0;
                }
            }
        }
    }

    /// Each run asks for its own block, at the same position.
    fn sign(&mut self, run: u32) -> bool {
        let epoch = |world: &Self| world.machine.state.key(id(run)).map(|record| record.epoch);
        let Some(expected_epoch) = epoch(self) else { return false };
        self.act(run, Action::Acquire { holder: holder(0, 1), expected_epoch });
        let position = Position { height: 1, round: 0, step: Step::Prevote };
        let intent = Intent::Cometbft(intent(position, u8::try_from(run).unwrap() + 1, 0, "node"));
        let approve = Action::Approve { holder: holder(0, 1), epoch: epoch(self).unwrap(), intent };
        let is_approved = matches!(self.act(run, approve), Verdict::Approved(_));
        self.signed.extend(is_approved.then_some(run));
        is_approved
    }
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: 1024,
        failure_persistence: None,
        rng_seed: proptest::test_runner::RngSeed::Fixed(30),
        ..ProptestConfig::default()
    })]

    #[test]
    fn a_key_that_was_added_without_a_run_never_signs_in_one(
        events in prop::collection::vec((event(), prop::bool::weighted(0.7)), 1..30),
    ) {
        let mut world = World::with_rules(RULES_NEWEST);
        for (event, is_asked) in events {
            world.play(event);
            let signing: Vec<u32> = (0..RUNS).filter(|run| is_asked && world.sign(*run)).collect();
            prop_assert!(signing.len() <= 1, "{signing:?} sign at the same time");
            prop_assert!(!world.is_told || signing.iter().all(|run| *run == 0), "{signing:?}");
            let has = |run| world.machine.state.key(id(run)).is_some();
            prop_assert!(world.restores > 0 || !has(0) || !has(1), "a key is there with and without a run");
        }
    }
}

#[test]
fn each_run_begins_at_height_one_and_leaves_the_records_before_it() {
    let mut world = World::with_rules(RULES_NEWEST);
    for run in 1..RUNS {
        let before: Vec<_> = (1..run).map(|run| world.machine.state.key(id(run)).cloned()).collect();
        assert!(!world.add(run).is_denied() && world.sign(run));
        assert!(matches!(world.add(run + 1), Verdict::Denied(Denial::RunNotRetired { .. })));
        assert!(!world.retire(run).is_denied());
        assert!(matches!(world.add(0), Verdict::Denied(Denial::HasRuns { .. })));
        assert!((1..run).map(|run| world.machine.state.key(id(run)).cloned()).eq(before));
    }
}

/// Its operator must be able to protect the real key again.
#[test]
fn a_run_that_a_report_disproves_gives_way_to_the_key_without_a_run() {
    let mut world = World::with_rules(RULES_NEWEST);
    assert!(!world.add(0).is_denied() && world.sign(0));
    world.play(Event::Restore(false));
    assert!(!world.add(1).is_denied());
    world.play(Event::Report);
    assert!(!world.sign(1));
    let add = AddKey { old_cluster: Some(OldCluster::Covered), ..new_key(0) };
    assert!(!world.act(0, Action::AddKey(add)).is_denied());
}

#[test]
fn released_rules_have_no_runs_and_no_log_entry_of_one() {
    let mut world = World::with_rules(6);
    let command = AddKey { old_cluster: None, ..new_key(1) }.into_command(world.machine.state.cluster());
    let too_old = Denial::RulesTooOld { current: 6, needed: 7 };
    assert_eq!(world.machine.apply(&command), Verdict::Denied(too_old));
}
