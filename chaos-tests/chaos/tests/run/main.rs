//! Random tests with real processes: guard nodes, signers and operators on the hosts of a simulated network, with
//! faults that a seed determines. The checker checks the history.
#![allow(clippy::unwrap_used, clippy::print_stderr, reason = "a test that prints its report")]

use std::ffi::OsString;
use std::path::PathBuf;
use std::time::Duration;

use interlock_chaos::{
    Entered, HealthRecord, Outcome, PRESETS, RunOptions, Scenario, Verdict, enter, missing, preset, run,
};
use interlock_testkit::lab::only_this_test;
use interlock_testkit::program::interlock;
use interlock_testkit::skip;

/// The chains of these runs are slower than their presets by this factor. At the full pace, the unoptimized processes
/// of `everything` need more than two slow processors, and then sign next to nothing.
const SLOWER: u32 = 4;

#[test]
fn no_promise_breaks_under_the_faults_of_smoke() {
    in_own_namespaces(|| drop(good_run("smoke", 30, 1)));
}

#[test]
fn no_promise_breaks_under_every_kind_of_fault() {
    in_own_namespaces(|| drop(good_run("everything", 45, 2)));
}

#[test]
fn no_promise_breaks_under_faults_of_ethereum_signers() {
    in_own_namespaces(|| {
        let faults = good_run("ethereum", 8, 2).faults;
        let was_hit = faults.iter().any(|fault| fault.from_ms.is_some() && fault.what.contains("-ethereum"));
        assert!(was_hit, "no fault struck a signer of Ethereum keys: choose another seed");
    });
}

/// The run itself checks the reports. This test also checks that every fault happened, and was over before the next.
#[test]
#[ignore = "needs 19 minutes"]
fn each_lasting_fault_is_named_in_time() {
    in_own_namespaces(|| {
        // With this seed, faults hit the hosts of the Tezos key and the agents, and the disk of the third share.
        let outcome = good_run("health", 1110, 12);
        let is_complete =
            |record: &&HealthRecord| record.reported_after_ms.and(record.well_after_ms).is_some();
        let reported = outcome.health.iter().filter(is_complete).count();
        assert!(reported == outcome.faults.len() || !outcome.not_possible.is_empty(), "{:?}", outcome.health);
    });
}

#[test]
#[ignore = "needs 5 minutes"]
fn each_slow_part_costs_only_a_few_blocks() {
    in_own_namespaces(|| {
        let outcome = good_run("slow", 300, 1);
        let all_happened = outcome.faults.iter().all(|fault| fault.from_ms.is_some());
        assert!(all_happened || !outcome.not_possible.is_empty(), "{:?}", outcome.faults);
    });
}

/// Bug: with the positions of the chains, an Ethereum key that the backup lacked stayed quarantined.
#[test]
#[ignore = "needs 70 s"]
fn each_source_of_a_restore_lets_all_keys_sign_again() {
    in_own_namespaces(|| {
        for (seed, source) in [(1, "the positions of the chains"), (2, "the local watermarks")] {
            let faults = good_run("restore", 8, seed).faults;
            assert!(
                faults.iter().any(|fault| fault.what.ends_with(source)),
                "choose another seed: {faults:?}"
            );
        }
    });
}

/// A new preset is tested here, until it has a test of its own.
#[test]
#[ignore = "needs 13 minutes"]
fn each_other_preset_passes() {
    const TESTED_ELSEWHERE: [&str; 8] =
        ["smoke", "everything", "ethereum", "health", "slow", "restore", "fleet", "own-signer"];
    in_own_namespaces(|| {
        for preset in PRESETS.iter().filter(|preset| !TESTED_ELSEWHERE.contains(&preset.name)) {
            good_run(preset.name, 60, 1);
        }
    });
}

/// Runs the calling test again, as the only one of a new process.
fn in_own_namespaces(test: impl FnOnce()) {
    if !interlock_testkit::software::has_or_skip(&["ip"]) {
        return;
    }
    if let Some(reason) = missing() {
        return skip(reason);
    }
    match enter(&only_this_test().map(OsString::from)).unwrap() {
        Entered::Ended(status) => assert!(status.success(), "inside its namespaces: {status}"),
        Entered::Inside => test(),
    }
}

/// Validators ask less often, so they also get fewer answers.
fn slow_down(scenario: &mut Scenario) {
    scenario.load.step *= SLOWER;
    scenario.load.height *= SLOWER;
    for floor in [&mut scenario.floors.signatures, &mut scenario.floors.refusals] {
        *floor = floor.div_ceil(SLOWER.into());
    }
}

fn good_run(name: &str, seconds: u64, seed: u64) -> Outcome {
    let mut scenario = preset(name).unwrap().scenario();
    // These are light enough, and their promises depend on the length of a height.
    if !["health", "slow", "restore"].contains(&name) {
        slow_down(&mut scenario);
    }
    let program = std::path::absolute(interlock()).unwrap();
    // Bug: every run failed if the directory of the report was a relative path.
    std::env::set_current_dir(env!("CARGO_TARGET_TMPDIR")).unwrap();
    let directory = PathBuf::from(format!("chaos-{}-{name}-{seed}", std::process::id()));
    let options = RunOptions {
        program,
        duration: Duration::from_secs(seconds),
        seed,
        directory: directory.clone(),
        keep: false,
    };
    let outcome = run(&scenario, &options, &|text| eprintln!("{text}")).unwrap();
    for fault in outcome.faults.iter().filter(|fault| fault.remark.is_some()) {
        eprintln!("fault {}, {}: {}", fault.number, fault.what, fault.remark.as_deref().unwrap_or_default());
    }
    for record in outcome.health.iter().filter(|_| name == "health") {
        eprintln!("{record:?}");
    }
    match &outcome.kept {
        Some(kept) => eprintln!("logs and state are kept in {}", kept.display()),
        None => std::fs::remove_dir_all(&directory).unwrap(),
    }
    let violations: Vec<&str> = outcome.violations.iter().map(|found| found.text.as_str()).collect();
    assert!(outcome.verdict == Verdict::Good, "{name} is {:?}: {}", outcome.verdict, violations.join("; "));
    for kind in &outcome.not_possible {
        skip(format!("the run passed without a kind of fault: {}", serde_json::json!(kind)));
    }
    outcome
}
