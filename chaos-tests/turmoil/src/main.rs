//! `interlock-turmoil run --seeds A..B` and `interlock-turmoil one --seed N`.
#![allow(clippy::print_stdout, clippy::print_stderr, reason = "a command line tool for developers prints")]

use interlock_turmoil::{Asked, Files, run, run_seeds, slow};
use std::collections::BTreeMap;
use std::num::NonZeroUsize;
use std::path::Path;
use std::process::ExitCode;
use std::time::Duration;

const USAGE: &str = "\
usage: interlock-turmoil run --seeds A..B [--jobs N] [--within SECONDS] [--keep DIR] [--output json]
       interlock-turmoil one --seed N [--trace FILE] [--history FILE]
       interlock-turmoil slow --case 'PART PLACE DELAY_MS COURSE [five] [events SEED]' [--trace FILE]
       interlock-turmoil sweep [--only TEXT] [--every N] [--jobs N] [--plot FILE]
       interlock-turmoil events --seed N [--trace FILE]

run   many seeds, each in a process of its own; a failing one leaves its trace and its history in DIR
one   one seed; its outcome is one line of JSON
slow  one slow part; its outcome is one line of JSON
sweep the slow parts at all delays, or each Nth of those with this text
events the event trail through faults, replacements and restores
";

type Outcome<T> = Result<T, Box<dyn std::error::Error>>;

fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let done = match arguments.split_first() {
        Some((verb, rest)) if verb == "run" => many(rest),
        Some((verb, rest)) if verb == "one" => one(rest),
        Some((verb, rest)) if verb == "slow" => one_slow_part(rest),
        Some((verb, rest)) if verb == "sweep" => sweep(rest),
        Some((verb, rest)) if verb == "events" => events(rest),
        _ => Err(USAGE.into()),
    };
    match done {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::FAILURE,
        Err(error) => {
            eprintln!("error: {error}");
            ExitCode::from(2)
        }
    }
}

fn options<'a>(arguments: &'a [String], known: &[&str]) -> Outcome<BTreeMap<&'a str, &'a str>> {
    let mut options = BTreeMap::new();
    for pair in arguments.chunks(2) {
        match pair {
            [name, value] if known.contains(&name.as_str()) => options.insert(name.as_str(), value.as_str()),
            _ => return Err(format!("unknown option or no value: {}\n\n{USAGE}", pair.join(" ")).into()),
        };
    }
    Ok(options)
}

fn one(arguments: &[String]) -> Outcome<bool> {
    let options = options(arguments, &["--seed", "--trace", "--history"])?;
    let seed = options.get("--seed").ok_or(USAGE)?.parse()?;
    let path = |name| options.get(name).map(Path::new);
    let outcome = run(seed, &Files { trace: path("--trace"), history: path("--history") })?;
    println!("{}", serde_json::json!(outcome));
    Ok(outcome.violations.is_empty())
}

fn one_slow_part(arguments: &[String]) -> Outcome<bool> {
    let options = options(arguments, &["--case", "--trace"])?;
    let outcome =
        slow::run(options.get("--case").ok_or(USAGE)?.parse()?, options.get("--trace").map(Path::new))?;
    println!("{}", serde_json::json!(outcome));
    Ok(outcome.violations.is_empty())
}

fn events(arguments: &[String]) -> Outcome<bool> {
    let options = options(arguments, &["--seed", "--trace"])?;
    interlock_turmoil::events::run(
        options.get("--seed").ok_or(USAGE)?.parse()?,
        options.get("--trace").map(Path::new),
    )?;
    Ok(true)
}

fn sweep(arguments: &[String]) -> Outcome<bool> {
    let options = options(arguments, &["--only", "--every", "--jobs", "--plot"])?;
    let number = |name| options.get(name).map_or(Ok(NonZeroUsize::MIN), |text| text.parse());
    let is_chosen =
        |case: &slow::Case| options.get("--only").is_none_or(|text| case.to_string().contains(text));
    let cases: Vec<_> =
        slow::Case::all().into_iter().filter(is_chosen).step_by(number("--every")?.get()).collect();

    let outcomes = slow::sweep(&std::env::current_exe()?, &cases, number("--jobs")?.get());
    if let Some(path) = options.get("--plot") {
        std::fs::write(path, slow::plot(&outcomes))?;
    }
    let failed = outcomes.iter().filter(|(_, outcome)| !outcome.violations.is_empty()).count();
    println!("{} passed, {failed} failed", outcomes.len() - failed);
    Ok(!outcomes.is_empty() && failed == 0)
}

fn many(arguments: &[String]) -> Outcome<bool> {
    let options = options(arguments, &["--seeds", "--jobs", "--within", "--keep", "--output"])?;
    let seeds = options.get("--seeds").and_then(|text| text.split_once("..")).ok_or(USAGE)?;
    let seeds = seeds.0.parse()?..seeds.1.parse()?;
    let within: Option<u64> = options.get("--within").map(|text| text.parse()).transpose()?;
    let keep =
        options.get("--keep").map_or_else(|| std::env::temp_dir().join("interlock-turmoil"), Into::into);
    let asked = Asked {
        program: std::env::current_exe()?,
        seeds,
        at_once: options.get("--jobs").map_or(Ok(1), |text| text.parse())?,
        within: within.map(Duration::from_secs),
        keep,
    };
    let summary = run_seeds(&asked)?;
    if options.get("--output") == Some(&"json") {
        println!("{}", summary.to_json());
    } else {
        println!("{summary}");
        for failed in summary.failed() {
            println!("seed {}: {}", failed.seed, failed.violations.join("\n  "));
        }
    }
    Ok(!summary.outcomes.is_empty() && summary.failed().next().is_none())
}
