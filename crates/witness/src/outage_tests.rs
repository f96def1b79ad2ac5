//! For any outage of any part, the uptime equals the chain's own count. What no node keeps never makes it better.
//!
//! The memory of the witness, the state of the guard cluster and the count are real. A round is one second.

use super::tests::head_at;
use super::*;
use crate::testing::{check, commit_json, vote_json};
use crate::wire::{SeenCommit, Verified};
use interlock_core::book::RULES_NEWEST;
use interlock_core::events::{ChainRecord, Fact, Note, Stamp};
use interlock_core::witness::Run;
use interlock_core::{Action, ClusterId, Command, KeyId, State};
use interlock_health::uptime::{Counts, stretches};
use interlock_proto::{block_from_wire, v1};
use proptest::prelude::*;
use std::ops::Range;

const CLUSTER: ClusterId = ClusterId([1; 16]);
const KEY: KeyId = KeyId([2; 32]);

#[derive(Debug, Clone, Copy, PartialEq)]
enum Fault {
    /// It loses its memory.
    SignerDown,
    NodesDown,
    /// The first node has a status, but answers no commit.
    CommitsFail,
    GuardsDown,
    /// A leader takes the blocks of gaps, and is replaced before they are in the log.
    Elections,
    /// The guard cluster returns with its state from the start of the outage before.
    Restore,
}

const FAULTS: [Fault; 6] = [
    Fault::SignerDown,
    Fault::NodesDown,
    Fault::CommitsFail,
    Fault::GuardsDown,
    Fault::Elections,
    Fault::Restore,
];

/// Whether a block has the vote, and the standing there.
type Duty = (bool, Standing);
const SIGNED: Duty = (true, Standing::InSet);
const DUTIES: [Duty; 4] =
    [SIGNED, (false, Standing::InSet), (false, Standing::Jailed), (false, Standing::NotInSet)];

#[derive(Clone)]
struct Guards {
    state: State,
    log_index: u64,
    runs: Vec<Run>,
}

impl Guards {
    fn new() -> Self {
        let mut state = State::genesis(CLUSTER);
        for rules in state.rule_version()..RULES_NEWEST {
            let action = Action::RaiseRules { expected_rules: rules, rules: rules + 1 };
            state.apply_batch(
                rules.into(),
                &[Command { cluster: CLUSTER, key: KeyId::of_cluster(CLUSTER), action }],
            );
        }
        Self { state, log_index: RULES_NEWEST.into(), runs: Vec::new() }
    }

    fn chain(&self) -> &ChainRecord {
        &self.state.trail().unwrap().chains[&KEY]
    }

    fn answer(&mut self, report: &v1::ChainReport, unix_ms: u64) -> v1::WitnessResponse {
        let read = |blocks: &[v1::SeenBlock]| blocks.iter().filter_map(block_from_wire).collect();
        let notes =
            vec![Note::Blocks(KEY, read(&report.blocks)), Note::GapBlocks(KEY, read(&report.gap_blocks))];
        self.log_index += 1;
        let recorded =
            self.state.record(self.log_index, Some(&Stamp { unix_ms, author: None, notes }), &[], &[]);
        self.runs.extend(recorded.events.into_iter().flat_map(|event| runs_of(event.fact)));

        let readable = report.readable.unwrap_or_default();
        let gaps = self.chain().account.as_ref().unwrap().gaps(readable.start..readable.end);
        v1::WitnessResponse {
            gaps: gaps.map(|Range { start, end }| v1::Heights { start, end }).collect(),
            ..Default::default()
        }
    }

    fn counts(mut self) -> Counts {
        self.runs.extend(
            self.state.trail_view().unwrap().pending.into_iter().flat_map(|event| runs_of(event.fact)),
        );
        Counts::of(&stretches(self.runs, &(0..u64::MAX)))
    }
}

fn runs_of(fact: Fact) -> Vec<Run> {
    if let Fact::Blocks(runs) = fact { runs } else { Vec::new() }
}

struct World {
    /// From height 1 on, 2 s apart.
    chain: Vec<Duty>,
    /// How many blocks each node keeps. The status of the first one promises all.
    kept: [u64; 2],
    vote: Verified,
    notes: Notes,
    progress: [Progress; 2],
    guards: Guards,
}

impl World {
    fn new(kept: [u64; 2]) -> Self {
        let vote = check(commit_json(1, Some(vote_json("c-1", 1, true))), 1).unwrap().vote.unwrap();
        Self {
            chain: Vec::new(),
            kept,
            vote,
            notes: Notes::new(2, Some(0)),
            progress: Default::default(),
            guards: Guards::new(),
        }
    }

    fn head(&self) -> u64 {
        self.chain.len() as u64 + 1
    }

    fn commit(&self, node: usize, height: u64, faults: &[Fault]) -> Option<(SeenCommit, Standing)> {
        if self.head() - height > self.kept[node] || node == 0 && faults.contains(&Fault::CommitsFail) {
            return None;
        }
        let (has_vote, standing) = self.chain[height as usize - 1];
        let vote = has_vote.then(|| self.vote.clone());
        Some((
            SeenCommit { unix_seconds: height.cast_signed() * 2, validators_hash: String::new(), vote },
            standing,
        ))
    }

    fn read(&mut self, node: usize, faults: &[Fault]) {
        if faults.contains(&Fault::NodesDown) {
            return self.notes.set_head(node, Err("down".to_owned()));
        }
        let earliest = [1, self.head().saturating_sub(self.kept[1])][node];
        let head = NodeHead { earliest, ..head_at(self.head()) };
        self.notes.set_head(node, Ok(head));

        let due = self.progress[node].begin_round(Some(head), &CatchUpTurns::default());
        for _ in 0..due.min(COMMITS_AT_ONCE) {
            let Some((height, _)) = self.progress[node].open.pop_last() else { break };
            let Some((commit, standing)) = self.commit(node, height, faults) else { break };
            self.notes.add_commit(node, height, commit, standing, true);
        }
        for _ in 0..GAP_COMMITS_AT_ONCE {
            let Some(heights) = self.notes.next_gap(node) else { break };
            let read = self.commit(node, heights.start, faults);
            let has_failed = read.is_none();
            self.notes.add_gap_commit(node, heights, read);
            if has_failed {
                break;
            }
        }
    }

    fn round(&mut self, blocks: usize, duty: Duty, faults: &[Fault]) {
        self.chain.extend(vec![duty; blocks]);
        if faults.contains(&Fault::SignerDown) {
            self.notes = Notes::new(2, Some(0));
            self.progress = Default::default();
            return;
        }
        (0..2).for_each(|node| self.read(node, faults));

        let mut report = self.notes.report(true);
        if faults.contains(&Fault::Elections) {
            report.gap_blocks.clear();
        }
        let unix_ms = self.head() * 2_000;
        let answer = (!faults.contains(&Fault::GuardsDown)).then(|| self.guards.answer(&report, unix_ms));
        self.notes.answered(&report, answer.as_ref());
    }
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: 24,
        rng_seed: proptest::test_runner::RngSeed::Fixed(96),
        ..ProptestConfig::default()
    })]

    /// Each outage has its faults, its rounds, the blocks in each round, and what these have of the key.
    #[test]
    fn after_any_outages_the_uptime_is_that_of_the_chain_or_worse_by_pruned_blocks(
        kept in prop::array::uniform2(prop::sample::select(&[150, 600, u64::MAX][..])),
        outages in prop::collection::vec(
            (prop::sample::subsequence(&FAULTS[..], 0..3), 1..30, 0..70_usize, prop::sample::select(&DUTIES[..])),
            1..7,
        ),
    ) {
        let mut world = World::new(kept);
        world.round(5, SIGNED, &[]);
        let mut backup = world.guards.clone();
        for (faults, rounds, blocks, duty) in outages {
            if faults.contains(&Fault::Restore) {
                world.guards = backup;
            }
            backup = world.guards.clone();
            (0..rounds).for_each(|_| world.round(blocks, duty, &faults));
        }
        (0..400).for_each(|_| world.round(1, SIGNED, &[]));

        let [signed, missed, jailed, not_in_set] =
            DUTIES.map(|duty| world.chain.iter().filter(|it| **it == duty).count() as u64);
        let truth = Counts { signed, missed, jailed, not_in_set, unknown: 0 };
        let found = world.guards.counts();
        if kept.contains(&u64::MAX) {
            prop_assert_eq!(found, truth);
        }
        prop_assert!(found.percent() <= truth.percent(), "{found:?} {truth:?}");
        let all = found.signed + found.missed + found.jailed + found.not_in_set + found.unknown;
        prop_assert_eq!(all, world.chain.len() as u64);
    }
}

/// Bug: the blocks that were read first were dropped first, so `status` showed "in 87 of 100 blocks".
#[test]
fn old_blocks_push_out_none_of_the_newest() {
    for fault in [Fault::SignerDown, Fault::NodesDown] {
        let mut world = World::new([u64::MAX; 2]);
        world.round(5, SIGNED, &[]);
        world.round(1_500, SIGNED, &[fault]);
        (0..8).for_each(|_| world.round(1, SIGNED, &[]));

        for _ in 0..100 {
            world.round(1, SIGNED, &[]);
            let newest =
                world.guards.chain().recent.iter().filter(|block| block.height >= world.head() - 100);
            assert_eq!(newest.count(), 100, "{fault:?}");
        }
    }
}
