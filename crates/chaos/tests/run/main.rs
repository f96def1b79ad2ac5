//! Random tests with real processes: guard nodes, signers and operators on the hosts of a simulated network, with
//! faults that a seed determines. The checker checks the history.
//!
//! Without arguments, it runs some presets for a short time. `--preset NAME --seconds N --seed N` runs one preset, and
//! `--keep` keeps logs and state. It prints one JSON line per run. Without namespaces, it prints NOT RUN. If
//! `INTERLOCK_REQUIRE_LAB` is set, that is a failure.
#![allow(
    clippy::unwrap_used,
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "a test that prints its report"
)]

use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use interlock_chaos::{Entered, Outcome, RunOptions, Scenario, Verdict, enter, missing, preset, run};
use interlock_testkit::program::interlock;

/// The runs that test each change. Together they take about two and a half minutes.
const SHORT: [(&str, u64, u64); 3] = [("smoke", 30, 1), ("everything", 45, 2), ETHEREUM];
/// With this seed, a fault affects a signer of Ethereum keys.
const ETHEREUM: (&str, u64, u64) = ("ethereum", 8, 2);
/// The chains of the short runs are slower than their presets by this factor. At the full pace, the unoptimized
/// processes of `everything` need more than two slow processors, and then sign next to nothing.
const SLOWER: u32 = 4;

struct Arguments {
    runs: Vec<(String, u64, u64)>,
    is_short: bool,
    keep: bool,
}

fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    if let Some(reason) = missing() {
        assert!(std::env::var_os("INTERLOCK_REQUIRE_LAB").is_none(), "required, but: {reason}");
        eprintln!("NOT RUN: chaos: {reason}");
        return ExitCode::SUCCESS;
    }
    match enter(&arguments.iter().map(Into::into).collect::<Vec<_>>()).unwrap() {
        Entered::Ended(status) if status.success() => return ExitCode::SUCCESS,
        Entered::Ended(_) => return ExitCode::FAILURE,
        Entered::Inside => {}
    }
    let Arguments { runs, is_short, keep } = read(&arguments);
    let program = std::path::absolute(interlock()).unwrap();
    // Bug: every run failed if the directory of the report was a relative path.
    std::env::set_current_dir(env!("CARGO_TARGET_TMPDIR")).unwrap();
    let mut problems = Vec::new();
    for (name, seconds, seed) in runs {
        let mut scenario = preset(&name).unwrap_or_else(|| panic!("no preset is called {name}")).scenario();
        if is_short {
            slow_down(&mut scenario);
        }
        let outcome = one(&program, &scenario, seconds, seed, keep);
        if outcome.verdict != Verdict::Good {
            let violations: Vec<&str> = outcome.violations.iter().map(|found| found.text.as_str()).collect();
            problems.push(format!("{name} is {:?}: {}", outcome.verdict, violations.join("; ")));
        }
        println!("{}", line(&outcome));
        if (name.as_str(), seconds, seed) == ETHEREUM && !strikes_ethereum_signer(&outcome) {
            problems.push("no fault struck a signer of Ethereum keys: choose another seed".to_owned());
        }
    }
    assert!(problems.is_empty(), "{}", problems.join(". "));
    ExitCode::SUCCESS
}

/// Arguments that cargo passes to every test are ignored.
fn read(arguments: &[String]) -> Arguments {
    let value = |name: &str| {
        let at = arguments.iter().position(|argument| argument == name)?;
        Some(arguments.get(at + 1).unwrap_or_else(|| panic!("{name} needs a value")).clone())
    };
    let number = |name: &str, usual: u64| value(name).map_or(usual, |text| text.parse().unwrap());
    let runs = match value("--preset") {
        Some(name) => vec![(name, number("--seconds", 60), number("--seed", 1))],
        None => SHORT.map(|(name, seconds, seed)| (name.to_owned(), seconds, seed)).to_vec(),
    };
    let is_short = value("--preset").is_none();
    Arguments { runs, is_short, keep: arguments.iter().any(|argument| argument == "--keep") }
}

/// Validators ask less often, so they also get fewer answers.
fn slow_down(scenario: &mut Scenario) {
    scenario.load.step *= SLOWER;
    scenario.load.height *= SLOWER;
    for floor in [&mut scenario.floors.signatures, &mut scenario.floors.refusals] {
        *floor = floor.div_ceil(SLOWER.into());
    }
}

fn one(program: &Path, scenario: &Scenario, seconds: u64, seed: u64, keep: bool) -> Outcome {
    let name = &scenario.name;
    let directory = PathBuf::from(format!("chaos-{}-{name}-{seed}", std::process::id()));
    let options = RunOptions {
        program: program.to_owned(),
        duration: Duration::from_secs(seconds),
        seed,
        directory: directory.clone(),
        keep,
    };
    let outcome = run(scenario, &options, &|text| eprintln!("{text}")).unwrap();
    for fault in outcome.faults.iter().filter(|fault| fault.remark.is_some()) {
        eprintln!("fault {}, {}: {}", fault.number, fault.what, fault.remark.as_deref().unwrap_or_default());
    }
    for violation in &outcome.violations {
        eprintln!("{:?} {}: {}", violation.promise, violation.key.as_deref().unwrap_or("-"), violation.text);
    }
    match &outcome.kept {
        Some(kept) => eprintln!("logs and state are kept in {}", kept.display()),
        None => std::fs::remove_dir_all(&directory).unwrap(),
    }
    outcome
}

fn strikes_ethereum_signer(outcome: &Outcome) -> bool {
    outcome.faults.iter().any(|fault| fault.from_ms.is_some() && fault.what.contains("-ethereum"))
}

fn line(outcome: &Outcome) -> serde_json::Value {
    let struck = outcome.faults.iter().filter(|fault| fault.from_ms.is_some()).count();
    serde_json::json!({
        "scenario": outcome.scenario,
        "seed": outcome.seed,
        "seconds": outcome.duration_ms / 1_000,
        "verdict": outcome.verdict,
        "violations": outcome.violations.len(),
        "planned": outcome.faults.len(),
        "struck": struck,
        "not_possible": outcome.not_possible,
        "totals": outcome.totals,
        "recovered_ms": outcome.keys.iter().map(|key| key.recovered_after_ms).collect::<Vec<_>>(),
    })
}
