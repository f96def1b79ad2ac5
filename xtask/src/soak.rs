//! `cargo xtask soak`: runs real processes with random faults for the given time. It repeats all presets with
//! increasing seeds, and also runs the simulation.
//!
//! Each run uses its own command, like a user. A failed run keeps its report. The soak test fails only at the end and
//! lists all failures, so a long run can find several bugs.

use std::collections::BTreeMap;
use std::fmt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use interlock_testkit::program::{self, Profile};

use crate::{Outcome, workspace_root};

/// Duration of the faults in one run, in seconds.
const RUN_SECONDS: u64 = 60;
/// The simulation gets this fraction of the time.
const SHARE: u64 = 6;
/// More seeds than any run can reach.
const SEEDS_MAX: u64 = 1_000_000;

#[derive(Debug, clap::Args)]
pub(crate) struct Options {
    #[arg(long, value_name = "M", default_value_t = 10, value_parser = clap::value_parser!(u64).range(1..))]
    minutes: u64,
    /// The first seed
    #[arg(long, value_name = "N", default_value_t = 1)]
    seed: u64,
    /// Only these presets of `interlock chaos`
    #[arg(long, value_name = "A,B", value_delimiter = ',')]
    presets: Vec<String>,
    /// Build without optimisation
    #[arg(long)]
    dev: bool,
}

/// Runs the soak test with these options.
pub(crate) fn run(options: &Options) -> Outcome<()> {
    let profile = if options.dev { Profile::Dev } else { Profile::Release };
    eprintln!("building interlock");
    let program = program::build("interlock", profile)?;
    let simulation = program::build("interlock-turmoil", profile)?;
    let presets = if options.presets.is_empty() { presets(&program)? } else { options.presets.clone() };
    let directory = workspace_root().join("target/soak").join(std::process::id().to_string());
    let until = Instant::now() + Duration::from_secs(60 * options.minutes);
    let mut bad: Vec<String> = simulate(&simulation, options)?.into_iter().collect();
    let (mut runs, mut sum) = (0, Sum::default());
    for (seed, preset) in (options.seed..).zip(presets.iter().cycle()) {
        // Always run at least one: builds and simulations may have used all the time.
        if runs > 0 && Instant::now() >= until {
            break;
        }
        runs += 1;
        bad.extend(one(&program, preset, seed, &directory, &mut sum)?);
    }
    println!("{runs} runs of {RUN_SECONDS} s, {} of all were not good\n{sum}", bad.len());
    match bad.first() {
        None => Ok(()),
        Some(first) => Err(format!("{} were not good; the first: {first}", bad.len()).into()),
    }
}

/// The totals of all runs.
#[derive(Debug, Default)]
struct Sum {
    faults: BTreeMap<String, u64>,
    signatures: u64,
    failovers: u64,
    refusals: u64,
}

impl Sum {
    /// Adds the output of a run, which is the `result.json` of its report.
    fn add(&mut self, result: &[u8]) -> Outcome<()> {
        let totals = serde_json::from_slice::<serde_json::Value>(result)?["totals"].take();
        let number =
            |name: &str| totals[name].as_u64().ok_or_else(|| format!("no number of {name}: {totals}"));
        self.signatures += number("signatures")?;
        self.failovers += number("failovers")?;
        self.refusals += number("refusals")?;
        for (kind, count) in serde_json::from_value::<Vec<(String, u64)>>(totals["faults"].clone())? {
            *self.faults.entry(kind).or_default() += count;
        }
        Ok(())
    }
}

impl fmt::Display for Sum {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { faults, signatures, failovers, refusals } = self;
        let kinds: Vec<String> = faults.iter().map(|(kind, count)| format!("{kind} {count}")).collect();
        writeln!(f, "{signatures} signatures, {failovers} failovers, {refusals} refusals")?;
        write!(f, "{} faults: {}", faults.values().sum::<u64>(), kinds.join(", "))
    }
}

/// The names of all presets, from the program.
fn presets(program: &Path) -> Outcome<Vec<String>> {
    let output = Command::new(program).args(["chaos", "presets", "--output", "json"]).output()?;
    if !output.status.success() {
        return Err(format!("chaos presets: {}", String::from_utf8_lossy(&output.stderr)).into());
    }
    let listed: serde_json::Value = serde_json::from_slice(&output.stdout)?;
    let listed = listed.as_array().ok_or("chaos presets did not print a list")?;
    let names = listed.iter().map(|preset| {
        let name = preset.get("name").unwrap_or(preset).as_str();
        name.map(str::to_owned).ok_or_else(|| format!("a preset without a name: {preset}").into())
    });
    names.collect()
}

/// One run. If it failed, returns how to repeat it and the path of its report.
fn one(program: &Path, preset: &str, seed: u64, directory: &Path, sum: &mut Sum) -> Outcome<Option<String>> {
    let report: PathBuf = directory.join(format!("{preset}-{seed}"));
    let duration = format!("{RUN_SECONDS}s");
    let arguments = ["chaos", "run", "--preset", preset, "--duration", &duration, "--seed"];
    let mut command = Command::new(program);
    command.args(arguments).arg(seed.to_string()).arg("--report").arg(&report).args(["--output", "json"]);
    let ended = command.stdin(Stdio::null()).stderr(Stdio::inherit()).output()?;
    let status = ended.status;
    eprintln!("{preset} seed {seed}: {status}");
    // A run that could not start has no result.
    if !ended.stdout.is_empty() {
        sum.add(&ended.stdout)?;
    }
    if status.success() {
        std::fs::remove_dir_all(&report)?;
        return Ok(None);
    }
    if let Some(why) = impossible(&ended.stdout) {
        interlock_testkit::skip(format!("{preset}: {why}"));
        return Ok(None);
    }
    let replay = format!("interlock {} {seed} --report DIR", arguments.join(" "));
    Ok(Some(format!("{preset} seed {seed} ended with {status}; `{replay}`; report in {}", report.display())))
}

/// The reason, if all faults of a run are impossible on this machine.
fn impossible(result: &[u8]) -> Option<String> {
    let result: serde_json::Value = serde_json::from_slice(result).ok()?;
    let struck = result["totals"]["faults"].as_array()?;
    let first = result["not_possible"].as_array()?.first()?;
    struck.is_empty().then(|| format!("{}: {}", first["kind"], first["reason"]))
}

/// Runs the simulation for its share of the time. Returns its problem, if there is one.
fn simulate(program: &Path, options: &Options) -> Outcome<Option<String>> {
    let (from, to) = (options.seed, options.seed + SEEDS_MAX);
    let (seeds, seconds) = (format!("{from}..{to}"), (60 * options.minutes / SHARE).to_string());
    let mut command = Command::new(program);
    command.args(["run", "--seeds", &seeds, "--within", &seconds]).current_dir(workspace_root());
    // Its summary shows how much was simulated.
    let status = command.stdin(Stdio::null()).status()?;
    eprintln!("simulated hosts from seed {from} for {seconds} s: {status}");
    Ok((!status.success()).then(|| format!("simulated hosts from seed {from} ended with {status}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn results_add_up_and_one_without_numbers_is_an_error() {
        let mut sum = Sum::default();
        let result =
            br#"{"totals":{"signatures":5,"failovers":1,"refusals":2,"faults":[["kill",3],["pause",1]]}}"#;
        sum.add(result).unwrap();
        sum.add(result).unwrap();
        let text = sum.to_string();
        assert_eq!(text, "10 signatures, 2 failovers, 4 refusals\n8 faults: kill 6, pause 2");
        assert!(sum.add(b"{}").is_err());
        assert_eq!(impossible(result), None);
        let nothing = br#"{"totals":{"faults":[]},"not_possible":[{"kind":"power-cut","reason":"no fuse"}]}"#;
        assert!(impossible(nothing).unwrap().contains("no fuse"));
    }
}
