//! The results of the runs, and what each scenario requires of them. It is pure.

use std::collections::BTreeMap;

use serde::Serialize;

use super::downtime::Countdown;
use super::runs::Scenario;

/// A commit is final one block later, and the witness asks once a second.
const UNREPORTED_MAX: u64 = 3;

/// All numbers without a unit are heights.
#[derive(Debug, Clone, Serialize)]
pub(super) struct Run {
    pub(super) scenario: Scenario,
    pub(super) key: String,
    /// The mean block time of its chain.
    pub(super) block_ms: u128,
    pub(super) copy_started: Option<u64>,
    /// When a watched node first had a vote of a copy that started later.
    pub(super) first_foreign: Option<u64>,
    /// The last signature of a signer.
    pub(super) last_signed: Option<u64>,
    pub(super) is_frozen: bool,
    /// The block with evidence of a double sign.
    pub(super) evidence: Option<u64>,
    /// How Interlock reports the jail.
    pub(super) jailed: Option<String>,
    pub(super) countdown: Option<Countdown>,
    pub(super) uptime: Option<Uptime>,
    pub(super) start: Option<Start>,
}

/// What followed an unfreeze or a restore beside a copy.
#[derive(Debug, Clone, Copy, Serialize)]
pub(super) struct Start {
    /// The commits with a vote of the copy.
    pub(super) copy_votes: usize,
    /// The requests of the validator node that the signer refused while the copy ran.
    pub(super) refusals: usize,
    /// Those of them that name the wait. After a freeze, the others name that.
    pub(super) refusals_by_wait: usize,
    /// The signatures of the signer up to the last height of the copy.
    pub(super) signed_beside: usize,
    /// The blocks from the last height of the copy to the first signature above it.
    pub(super) blocks_until_start: Option<u64>,
}

/// The blocks from the first one on, in the audit report and in the slashing module of the chain.
#[derive(Debug, Clone, Copy, Serialize)]
pub(super) struct Uptime {
    /// The newest blocks, which the witness had not read when its signers ended. Neither side counts them.
    pub(super) unreported: u64,
    pub(super) signed: u64,
    pub(super) missed: u64,
    pub(super) jailed: u64,
    pub(super) chain_signed: u64,
    pub(super) chain_missed: u64,
    pub(super) chain_jailed: u64,
}

#[derive(Debug, Serialize)]
pub(super) struct Summary {
    scenario: Scenario,
    runs: usize,
    passed: usize,
    without_evidence: usize,
    frozen: usize,
    /// For each number of blocks from the first foreign vote to the last signature, the number of runs.
    blocks_until_stop: BTreeMap<u64, usize>,
    /// The same up to the block with the evidence.
    blocks_until_evidence: BTreeMap<u64, usize>,
    /// The same from the stop of a copy to the first signature.
    blocks_until_start: BTreeMap<u64, usize>,
    block_ms: Option<u128>,
    #[serde(skip)]
    pub(super) problems: Vec<String>,
}

impl Run {
    fn blocks_until_stop(&self) -> Option<u64> {
        self.is_frozen.then_some(self.last_signed?.saturating_sub(self.first_foreign?))
    }

    /// Evidence after a later copy is no problem: that is a race, and the summary counts it.
    fn problem(&self, own_node_only: bool) -> Option<&'static str> {
        let names = |reason: &str| self.jailed.as_ref().is_some_and(|text| text.contains(reason));
        let is_equal = |it: Uptime| {
            it.signed == it.chain_signed && it.missed == it.chain_missed && it.jailed == it.chain_jailed
        };
        let is_in_time = self.blocks_until_stop().is_some_and(|blocks| blocks <= 1 || own_node_only);
        let checks: &[(bool, &str)] = match self.scenario {
            Scenario::CopyFirst => &[
                (self.evidence.is_none(), "the validator was slashed"),
                (self.last_signed.is_none(), "the key signed beside its copy"),
                (self.is_frozen, "the key was not frozen"),
            ],
            Scenario::CopyLater if self.first_foreign.is_none() => {
                &[(self.evidence.is_some(), "no watched node had a vote of the copy")]
            }
            Scenario::CopyLater => &[(is_in_time, "the key did not stop within one block")],
            Scenario::Control => &[
                (self.evidence.is_some(), "the copy caused no evidence"),
                (!self.is_frozen, "the key was frozen against its setting"),
                (names("double sign"), "the jail for a double sign was not reported"),
            ],
            Scenario::Uptime => &[
                (self.uptime.is_some_and(|it| it.unreported <= UNREPORTED_MAX), "the report lacks blocks"),
                (self.uptime.is_some_and(is_equal), "the report differs from the chain"),
                (!self.is_frozen, "the key was frozen without a copy"),
                (self.evidence.is_none(), "the validator was slashed"),
            ],
            Scenario::Downtime => &[
                (names("downtime"), "the jail for downtime was not reported"),
                (self.countdown.is_some_and(Countdown::was_in_time), "the warning of the jail came too late"),
                (
                    self.countdown.is_some_and(Countdown::agrees),
                    "the blocks that are left differ from the chain",
                ),
                (
                    self.uptime.is_some_and(|it| it.jailed > 0 && is_equal(it)),
                    "the report differs from the chain",
                ),
            ],
            Scenario::Unfreeze | Scenario::Restore => &[
                (self.evidence.is_none(), "the validator was slashed"),
                (self.start.is_some_and(|it| it.signed_beside == 0), "the key signed beside its copy"),
                (self.start.is_some_and(|it| it.blocks_until_start.is_some()), "the key did not begin"),
            ],
            Scenario::UnfreezeControl | Scenario::RestoreControl => {
                &[(self.evidence.is_some(), "the start beside a copy caused no evidence")]
            }
        };
        checks.iter().find(|(holds, _)| !holds).map(|(_, problem)| *problem)
    }
}

pub(super) fn summarize(scenario: Scenario, runs: &[&Run], own_node_only: bool) -> Summary {
    let problem = |run: &&Run| Some(format!("{scenario:?}, {}: {}", run.key, run.problem(own_node_only)?));
    let problems: Vec<String> = runs.iter().filter_map(problem).collect();
    let count = |blocks: fn(&Run) -> Option<u64>| {
        let mut counts = BTreeMap::new();
        for blocks in runs.iter().filter_map(|run| blocks(run)) {
            *counts.entry(blocks).or_default() += 1;
        }
        counts
    };
    Summary {
        scenario,
        runs: runs.len(),
        passed: runs.len() - problems.len(),
        without_evidence: runs.iter().filter(|run| run.evidence.is_none()).count(),
        frozen: runs.iter().filter(|run| run.is_frozen).count(),
        blocks_until_stop: count(Run::blocks_until_stop),
        blocks_until_evidence: count(|run| Some(run.evidence?.saturating_sub(run.first_foreign?))),
        blocks_until_start: count(|run| run.start?.blocks_until_start),
        block_ms: runs.iter().map(|run| run.block_ms).sum::<u128>().checked_div(runs.len() as u128),
        problems,
    }
}

#[cfg(test)]
mod tests {
    use clap::ValueEnum as _;

    use super::*;

    fn uneventful(scenario: Scenario) -> Run {
        Run {
            scenario,
            key: "val".to_owned(),
            block_ms: 1_000,
            copy_started: None,
            first_foreign: None,
            last_signed: None,
            is_frozen: false,
            evidence: None,
            jailed: None,
            countdown: None,
            uptime: None,
            start: None,
        }
    }

    #[test]
    fn a_run_in_which_nothing_happened_passes_no_scenario() {
        for scenario in Scenario::value_variants() {
            assert!(uneventful(*scenario).problem(false).is_some(), "{scenario:?}");
        }
    }

    #[test]
    fn a_key_stops_in_time_only_if_it_is_frozen_within_one_block() {
        let passes = |last_signed, is_frozen| {
            let run = uneventful(Scenario::CopyLater);
            Run { first_foreign: Some(7), last_signed: Some(last_signed), is_frozen, ..run }
                .problem(false)
                .is_none()
        };
        assert!(passes(7, true) && passes(8, true));
        assert!(!passes(9, true) && !passes(7, false));
    }
}
