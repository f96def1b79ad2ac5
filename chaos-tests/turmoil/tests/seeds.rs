//! A few seeds, as `cargo xtask simulate` runs many: they are good, and each makes one run and no other.
#![allow(clippy::unwrap_used)]

use interlock_turmoil::{Asked, Outcome, run_seeds};
use std::collections::BTreeSet;
use std::ops::Range;
use std::path::Path;
use std::process::Command;

const PROGRAM: &str = env!("CARGO_BIN_EXE_interlock-turmoil");

fn run(seed: u64, trace: &Path) -> Outcome {
    let seed = seed.to_string();
    let ran = Command::new(PROGRAM).args(["one", "--seed", &seed, "--trace"]).arg(trace).output().unwrap();
    let said = String::from_utf8(ran.stdout).unwrap();
    let outcome: Outcome = serde_json::from_str(said.trim()).unwrap();
    assert_eq!(ran.status.success(), outcome.violations.is_empty(), "{said}");
    outcome
}

fn summary_of(seeds: Range<u64>) -> interlock_turmoil::Summary {
    let keep = tempfile::tempdir().unwrap();
    let asked =
        Asked { program: PROGRAM.into(), seeds, at_once: 1, within: None, keep: keep.path().to_owned() };
    run_seeds(&asked).unwrap()
}

/// One with validators, on links that lose messages.
#[test]
fn a_seed_makes_one_trace() {
    let directory = tempfile::tempdir().unwrap();
    let (first, second) = (directory.path().join("first"), directory.path().join("second"));
    let (one, again) = (run(18, &first), run(18, &second));
    let (text, same) = (std::fs::read_to_string(&first).unwrap(), std::fs::read_to_string(&second).unwrap());
    let differs = text.lines().zip(same.lines()).enumerate().find(|(_, (a, b))| a != b);
    assert_eq!(differs, None, "the two traces of seed 18 part here");
    assert_eq!((text.len(), &one), (same.len(), &again));
    assert!(one.lost > 0, "this seed has links that lose messages: {one:?}");
    assert!(one.trace_lines > 10_000, "a trace of {} lines is none", one.trace_lines);
}

#[test]
fn seeds_are_safe_and_live() {
    let summary = summary_of(1..4);
    assert_eq!(summary.outcomes.len(), 3);
    let failed: Vec<&Outcome> = summary.failed().collect();
    assert!(failed.is_empty(), "{failed:#?}");
    for outcome in &summary.outcomes {
        assert!(outcome.faults > 5 && outcome.failovers > 0 && outcome.signatures > 40, "{outcome:?}");
    }
    let with_sites = &summary.outcomes[1];
    assert!(with_sites.follower_commits > 20 && with_sites.follower_approvals > 5, "{with_sites:?}");
    let traces: BTreeSet<&str> = summary.outcomes.iter().map(|outcome| &*outcome.trace).collect();
    assert_eq!(traces.len(), 3, "each seed makes its own trace");
}

/// In every fourth seed a node is away until the others no longer have the log that it needs.
#[test]
fn a_node_that_was_left_behind_comes_back_by_a_snapshot() {
    let outcome = &summary_of(8..9).outcomes[0];
    assert!(outcome.violations.is_empty(), "{outcome:?}");
    assert!(outcome.snapshots > 0, "nobody fell behind the log: {outcome:?}");
}

/// In every second seed from 5 on a key is split, the random bytes of its signers repeat, and one is taken over.
#[test]
fn a_split_key_is_safe_and_live() {
    let outcome = &summary_of(5..6).outcomes[0];
    assert!(outcome.violations.is_empty(), "{outcome:?}");
}

#[test]
fn each_node_has_the_events_that_an_observer_saw() {
    for seed in ["1", "2"] {
        let mut program = std::process::Command::new(env!("CARGO_BIN_EXE_interlock-turmoil"));
        let ended = program.args(["events", "--seed", seed]).output().unwrap();
        assert!(ended.status.success(), "seed {seed}: {ended:?}");
    }
}
