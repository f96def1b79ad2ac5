//! `cargo xtask test`: runs every check. The summary shows what ran, how long it took, and what could not run.
//!
//! Tests with processes mostly wait for timers. Tasks that only compute run at the same time with the lowest priority,
//! so they do not delay the tests.

use std::fs::File;
use std::process::{Command, Stdio};
use std::sync::atomic::Ordering;
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant, SystemTime};

use interlock_testkit::program::{self, Profile};
use interlock_testkit::{cometbft, software};

use crate::power_cut::{self, PowerCutLayer};
use crate::{
    Format, Outcome, binaries, cargo, deadline, ethereum, helm, no_std, packages, real_chain, solana, tidy,
    upgrade, watch, workspace_root,
};

/// Set for tests that need a chain. A missing toolchain is then a failure.
const REQUIRE_CHAINS: &str = "INTERLOCK_REQUIRE_CHAINS";
/// Set to run tests that take minutes each.
const FULL: &str = "INTERLOCK_FULL";

/// Longest time of a step. An idle machine needs a quarter of it.
const LIMIT: Duration = Duration::from_secs(45 * 60);
/// The same for a task with the lowest priority. On a slow machine, it first waits half an hour for the other steps.
const BESIDE_LIMIT: Duration = Duration::from_secs(55 * 60);
/// The same with `--full`.
const FULL_LIMIT: Duration = Duration::from_secs(6 * 3600);

/// Most lines of a failure in the summary. A CI may keep only the end of the output.
const REASON_LINES_MAX: usize = 10;

/// Prefix of the names of steps with a real chain.
const CHAIN: &str = "chain";
/// Versions besides 0.38. Only a full run has more than the first.
const VERSIONS: [(&str, &str); 4] = [
    ("chain: 1.0", "1.0.1"),
    ("chain: 0.37", "0.37.18"),
    ("chain: 0.39", "0.39.4"),
    ("chain: 0.40", "0.40.0"),
];

/// Number of simulation seeds that run each day.
const SEEDS_PER_DAY: u64 = 20;
const DAYS: u64 = 50;
const SECONDS_PER_DAY: u64 = 86_400;

#[derive(Debug, Clone, Copy, clap::Args)]
pub(crate) struct Options {
    /// A chain that did not run is an error
    #[arg(long)]
    require_chains: bool,
    /// Run all seeds and all planted bugs, not only today's share: takes hours
    #[arg(long)]
    full: bool,
}

enum Verdict {
    Passed,
    Failed(String),
    /// The step could not run on this machine, and was not required.
    NotRun(String),
}

struct Step {
    name: &'static str,
    took: Duration,
    verdict: Verdict,
}

/// Runs every step even after a failure, so that one run shows all problems.
pub(crate) fn run(options: &Options) -> Outcome<()> {
    let started = Instant::now();
    let limit = if options.full { FULL_LIMIT } else { BESIDE_LIMIT };
    let mut steps = vec![
        step("format", || cargo_step(&["fmt", "--all", "--check"], &[])),
        step("tidy", tidy::run),
        step("lints", || {
            cargo_step(&["clippy", "--workspace", "--all-targets", "--", "-D", "warnings"], &[])
        }),
        step("documentation", || {
            let arguments = ["doc", "--workspace", "--no-deps", "--document-private-items"];
            cargo_step(&arguments, &[("RUSTDOCFLAGS", "-D warnings")])
        }),
        step("no_std: core", no_std::run),
    ];
    steps.extend(key_stores(&software::missing()));
    let mut built = Vec::new();
    steps.push(step("build", || {
        let mut command = cargo();
        // Examples in comments are only texts, so there are no doc tests.
        built = binaries::build(command.current_dir(workspace_root()), &["--lib", "--bins", "--tests"])?;
        Ok(())
    }));
    let today = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH)?.as_secs() / SECONDS_PER_DAY;
    let waiting = Mutex::new(computing(options.full, today).into_iter());
    let compute = || {
        let next = || waiting.lock().unwrap_or_else(PoisonError::into_inner).next();
        std::iter::from_fn(next).map(|(name, words)| beside(name, &words, limit)).collect::<Vec<_>>()
    };
    std::thread::scope(|scope| {
        let beside = scope.spawn(compute);
        steps.push(step("tests", || {
            let wanted = [(REQUIRE_CHAINS, options.require_chains), (FULL, options.full)];
            let wanted = wanted.into_iter().filter(|(_, is_wanted)| *is_wanted);
            // Otherwise each binary asks cargo for the program, and waits while another cargo builds something.
            let program = program::build("interlock", Profile::Dev)?;
            let program = program.to_str().ok_or("the path of the program is no text")?;
            let environment = wanted.map(|(name, _)| (name, "1")).chain([("INTERLOCK_BIN", program)]);
            binaries::run_all(built, &environment.collect::<Vec<_>>())
        }));
        steps.push(partly("packages", packages::run));
        steps.push(partly("helm", helm::run));
        steps.push(partly("watching", || watch::run(None)));
        if options.full {
            steps.push(step("upgrade", || upgrade::run(&upgrade::Options::default())));
        }
        steps.extend(chains(options, today));
        let mut cuts = |name, layers: &[_]| steps.push(partly(name, || power_cut::bounded(layers)));
        cuts("power cuts", &[PowerCutLayer::Simulated, PowerCutLayer::Kills]);
        cuts("power cuts: ext4", &[PowerCutLayer::Ext4]);
        cuts("power cuts: xfs", &[PowerCutLayer::Xfs]);
        // Planted bugs run one at a time, so they leave a processor for the other tasks.
        steps.extend(compute());
        steps.extend(beside.join().expect("a step that runs beside others does not panic"));
    });
    if options.full {
        // Last and alone, because four validators need all processors.
        steps.push(partly_within(FULL_LIMIT, "Solana", || solana::run(&solana::Options::default())));
    }
    let (summary, outcome) = summarise(&steps, started.elapsed(), options.require_chains);
    println!("\n{summary}");
    outcome
}

/// Tasks of this program that only compute. Each runs its own programs.
fn computing(full: bool, today: u64) -> [(&'static str, Vec<String>); 3] {
    let words = |line: &str| line.split(' ').map(str::to_owned).collect();
    let first = 1 + today % DAYS * SEEDS_PER_DAY;
    let simulate = if full {
        format!("simulate --seeds 1..{} --jobs 2", 1 + DAYS * SEEDS_PER_DAY)
    } else {
        format!("simulate --seeds {first}..{} --within 120 --jobs 2", first + SEEDS_PER_DAY)
    };
    [
        ("planted bugs", words(if full { "mutation" } else { "mutation --share" })),
        ("simulated hosts", words(&simulate)),
        ("fuzz", words(if full { "fuzz --seconds 600" } else { "fuzz --seconds 45" })),
    ]
}

/// Runs a task at the same time as other steps. Its output is shown at the end.
fn beside(name: &'static str, words: &[String], limit: Duration) -> Step {
    let started = Instant::now();
    let run = || -> Outcome<bool> {
        let path = workspace_root().join("target").join(format!("{}.log", name.replace(' ', "-")));
        let log = File::create(&path)?;
        let mut command = Command::new("nice");
        command.args(["-n", "19"]).arg(std::env::current_exe()?).args(words).stdin(Stdio::null());
        let mut child = command.stdout(log.try_clone()?).stderr(log).spawn()?;
        deadline::BESIDE.store(child.id(), Ordering::Relaxed);
        let (status, overdue) = deadline::within(limit, child.id(), || child.wait());
        deadline::BESIDE.store(0, Ordering::Relaxed);
        let status = status?;
        let said = std::fs::read_to_string(&path)?;
        eprintln!("\n==> {name}, beside the others\n{}", said.trim_end());
        let last = said.trim_end().lines().next_back().unwrap_or_default();
        if status.success() || overdue { Ok(overdue) } else { Err(format!("{status}\n{last}").into()) }
    };
    let verdict = match run() {
        Ok(false) => Verdict::Passed,
        Ok(true) => Verdict::Failed(format!("not done after {} s", limit.as_secs())),
        Err(error) => Verdict::Failed(error.to_string()),
    };
    let took = started.elapsed();
    eprintln!("<== {name}: {:.0} s", took.as_secs_f64());
    Step { name, took, verdict }
}

fn step(name: &'static str, task: impl FnOnce() -> Outcome<()>) -> Step {
    step_within(LIMIT, name, task)
}

fn step_within(limit: Duration, name: &'static str, task: impl FnOnce() -> Outcome<()>) -> Step {
    eprintln!("\n==> {name}");
    let started = Instant::now();
    let verdict = match deadline::within(limit, std::process::id(), task) {
        (_, true) => Verdict::Failed(format!("not done after {} s", limit.as_secs())),
        (Ok(()), false) => Verdict::Passed,
        (Err(error), false) => {
            eprintln!("{name} failed: {error}");
            Verdict::Failed(error.to_string())
        }
    };
    let took = started.elapsed();
    eprintln!("<== {name}: {:.0} s", took.as_secs_f64());
    Step { name, took, verdict }
}

/// The tests of key stores run with all others. If their software is missing, they do nothing, and this step reports
/// it.
fn key_stores(missing: &[String]) -> Option<Step> {
    let reason = format!("not on this machine: {}", missing.join(", "));
    let step = Step { name: "key stores", took: Duration::ZERO, verdict: Verdict::NotRun(reason) };
    (!missing.is_empty()).then_some(step)
}

/// A step that may need something that this machine lacks, such as root or loop devices. It then names what is missing.
fn partly(name: &'static str, task: impl FnOnce() -> Outcome<Option<String>>) -> Step {
    partly_within(LIMIT, name, task)
}

fn partly_within(
    limit: Duration,
    name: &'static str,
    task: impl FnOnce() -> Outcome<Option<String>>,
) -> Step {
    let mut not_run = None;
    let done = step_within(limit, name, || task().map(|reason| not_run = reason));
    match not_run {
        Some(reason) => Step { verdict: Verdict::NotRun(first_line(&reason)), ..done },
        None => done,
    }
}

/// Steps that need Go.
fn chains(options: &Options, today: u64) -> Vec<Step> {
    let name = "chain: 0.38";
    if let Err(error) = cometbft::go_is_there()
        && !options.require_chains
    {
        let reason = first_line(&error.to_string());
        return vec![Step { name, took: Duration::ZERO, verdict: Verdict::NotRun(reason) }];
    }
    let versions = if options.full { &VERSIONS[..] } else { &VERSIONS[..1] };
    let mut runs = vec![(name, real_chain::Options::default())];
    runs.extend(versions.iter().map(|(name, version)| (*name, real_chain::Options::short(version))));
    let split = [
        ("chain: split 0.38", real_chain::Options::split(cometbft::VERSION)),
        ("chain: split 1.0", real_chain::Options::split(VERSIONS[0].1)),
        ("chain: Horcrux", real_chain::Options::horcrux()),
    ];
    // One of them each day.
    let days = split.len() as u64;
    runs.extend((0..).zip(split).filter(|(day, _)| options.full || *day == today % days).map(|(_, run)| run));
    // One at a time: with two chains on two slow processors, votes come too late for their commits.
    let run = |(name, options)| step(name, || real_chain::run(&options));
    let mut steps: Vec<Step> = runs.into_iter().map(run).collect();
    steps.push(step("chain: Ethereum", || ethereum::run(&ethereum::Options { output: Format::Table })));
    steps
}

fn cargo_step(arguments: &[&str], environment: &[(&str, &str)]) -> Outcome<()> {
    let mut command = cargo();
    command.args(arguments).envs(environment.iter().copied()).current_dir(workspace_root());
    let status = command.status()?;
    if status.success() { Ok(()) } else { Err(format!("cargo {} ({status})", arguments.join(" ")).into()) }
}

/// The summary, and whether the run was successful. The last line is `N passed, N failed`.
fn summarise(steps: &[Step], whole: Duration, chains_required: bool) -> (String, Outcome<()>) {
    let mut lines = vec![format!("{:<18} {:>8}  result", "step", "seconds")];
    for Step { name, took, verdict } in steps {
        let seconds = took.as_secs_f64();
        lines.push(match verdict {
            Verdict::Passed => format!("{name:<18} {seconds:>8.1}  passed"),
            Verdict::Failed(reason) => {
                let reason: Vec<&str> = reason.lines().take(REASON_LINES_MAX).collect();
                format!("{name:<18} {seconds:>8.1}  FAILED: {}", reason.join("\n    "))
            }
            Verdict::NotRun(reason) => format!("{name:<18} {:>8}  NOT RUN: {reason}", "-"),
        });
    }
    lines.push(format!("{:<18} {:>8.1}", "all", whole.as_secs_f64()));
    let count = |matches: fn(&Step) -> bool| steps.iter().filter(|step| matches(step)).count();
    let passed = count(|step| matches!(step.verdict, Verdict::Passed));
    let failed = count(|step| matches!(step.verdict, Verdict::Failed(_)));
    let not_run = count(|step| matches!(step.verdict, Verdict::NotRun(_)));
    let chains = count(|step| step.name.starts_with(CHAIN) && matches!(step.verdict, Verdict::Passed));
    lines.push(format!("chains run to the end: {chains}"));
    if not_run > 0 {
        lines.push(format!(
            "WARNING: {not_run} step(s) could not run on this machine; they prove nothing here"
        ));
    }
    lines.push(format!("{passed} passed, {failed} failed"));
    let outcome = if failed > 0 {
        Err(format!("{failed} step(s) failed").into())
    } else if chains_required && chains == 0 {
        Err("no chain ran to the end although chains are required".into())
    } else {
        Ok(())
    };
    (lines.join("\n"), outcome)
}

fn first_line(text: &str) -> String {
    text.lines().next().unwrap_or_default().to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    const WHOLE: Duration = Duration::from_secs(2);

    fn steps(verdicts: [Verdict; 2]) -> Vec<Step> {
        let names = ["tests", "chain: CometBFT"];
        let steps = names.into_iter().zip(verdicts);
        steps.map(|(name, verdict)| Step { name, took: Duration::from_millis(1_500), verdict }).collect()
    }

    #[test]
    fn what_passed_ends_the_summary() {
        let (summary, outcome) = summarise(&steps([Verdict::Passed, Verdict::Passed]), WHOLE, true);
        outcome.unwrap();
        let lines: Vec<&str> = summary.lines().collect();
        assert_eq!(lines[1], "tests                   1.5  passed");
        assert_eq!(lines[3], "all                     2.0");
        assert_eq!(lines[lines.len() - 2..], ["chains run to the end: 1", "2 passed, 0 failed"]);
    }

    #[test]
    fn a_chain_that_could_not_run_is_named_and_is_an_error_when_required() {
        let verdicts = || steps([Verdict::Passed, Verdict::NotRun("no Go".to_owned())]);
        let (summary, outcome) = summarise(&verdicts(), WHOLE, false);
        outcome.unwrap();
        assert!(summary.contains("NOT RUN: no Go") && summary.contains("WARNING: 1 step(s)"), "{summary}");
        assert!(
            summary.ends_with(
                "chains run to the end: 0\nWARNING: 1 step(s) could not run on this machine; they prove \
            nothing here\n1 passed, 0 failed"
            ),
            "{summary}"
        );
        assert!(summarise(&verdicts(), WHOLE, true).1.is_err());
    }

    #[test]
    fn software_of_key_stores_that_is_missing_is_named() {
        assert!(key_stores(&[]).is_none());
        let step = key_stores(&["softhsm2-util (package softhsm2)".to_owned()]).unwrap();
        let (summary, _) = summarise(&[step], WHOLE, false);
        let expected =
            "key stores                -  NOT RUN: not on this machine: softhsm2-util (package softhsm2)";
        assert!(summary.contains(expected), "{summary}");
    }

    #[test]
    fn a_failure_fails_the_whole_and_shows_its_reason() {
        let (summary, outcome) =
            summarise(&steps([Verdict::Failed("3 tests\nwhy".to_owned()), Verdict::Passed]), WHOLE, false);
        assert!(summary.contains("FAILED: 3 tests\n    why\n"), "{summary}");
        assert!(summary.ends_with("1 passed, 1 failed"), "{summary}");
        assert_eq!(outcome.unwrap_err().to_string(), "1 step(s) failed");
    }
}
