//! `interlock chaos`: runs real processes of `interlock` under faults, and reports the result.
//!
//! The crate `interlock-chaos` runs them and writes the report, and `interlock-checker` judges the history. This
//! module starts the program again in its own Linux namespaces, and converts the verdict to an exit code.

use interlock_chaos::{
    ChaosError, Entered, NotPossible, Outcome, OwnProgram, PRESETS, RunOptions, Scenario, Verdict, preset,
};
use interlock_checker::{Class, check_file};
use interlock_cli::tools::chaos_args::{ChaosCommand, ChaosRunArgs};
use interlock_cli::tools::{CliError, OutputFormat, note, product, show, table, wrong_argument, wrong_file};
use interlock_command::error::{CommandError, codes};
use serde::Serialize;
use std::ffi::OsString;
use std::path::Path;
use std::process::exit;

/// How many violations the terminal shows. The report has all.
const VIOLATIONS_SHOWN: usize = 5;
/// The exit code if a signal ended the program in the namespaces.
pub(crate) const FAILED: i32 = 5;

/// A scenario that comes with the program. Programs rely on the JSON names.
#[derive(Debug, Serialize)]
struct PresetView {
    name: &'static str,
    about: String,
}

pub(crate) fn run(command: &ChaosCommand) -> Result<(), CliError> {
    match command {
        ChaosCommand::Run(args) => run_scenario(args),
        ChaosCommand::Chain(args) => crate::chain::run(args),
        ChaosCommand::Presets(output) => presets(*output),
        ChaosCommand::Check { file, output } => check(file, *output),
    }
}

fn presets(output: OutputFormat) -> Result<(), CliError> {
    let view =
        |preset: &interlock_chaos::Preset| PresetView { name: preset.name, about: preset.scenario().about };
    let views: Vec<PresetView> = PRESETS.iter().map(view).collect();
    show(output, &views, |views| {
        table(["PRESET", "WHAT IT DOES"], views.iter().map(|view| [view.name.to_owned(), view.about.clone()]))
    })
}

fn run_scenario(args: &ChaosRunArgs) -> Result<(), CliError> {
    let mut scenario = scenario(args)?;
    if let Some(command) = args.program.clone() {
        let program = OwnProgram { command, is_library: args.library, has_slots: args.slots };
        scenario = scenario.with_program(program).map_err(|error| CliError::Scenario(error.into()))?;
    }
    check_directory(&args.report)?;
    let seed = match args.seed {
        Some(seed) => seed,
        None => getrandom::u32().map_err(|error| run_failed(error.to_string()))?.into(),
    };
    // A thread of its own is necessary: the run may create tokio runtimes, and they cannot start inside the runtime of
    // this one.
    let worker = std::thread::scope(|scope| scope.spawn(|| enter_and_run(args, &scenario, seed)).join());
    let panicked =
        |_| CliError::new(&codes::CHAOS_FAILED, "the run failed: a thread panicked, as shown above");
    let outcome = worker.map_err(panicked)?.map_err(run_failed)?;
    interlock_chaos::report::write(&args.report, &outcome)
        .map_err(|error| CommandError::CannotWrite { path: error.path, source: error.source })?;
    show(args.output, &outcome, |outcome| render(outcome, &args.report))?;
    require_good(outcome.verdict, outcome.violations.first().map_or("", |first| &first.text))
}

fn enter_and_run(args: &ChaosRunArgs, scenario: &Scenario, seed: u64) -> Result<Outcome, ChaosError> {
    if let Entered::Ended(status) = interlock_chaos::enter(&arguments_with_seed(args, seed))? {
        // The program in the namespaces has already reported everything.
        exit(status.code().unwrap_or(FAILED));
    }
    let options = RunOptions {
        program: product().map_err(ChaosError::Unshare)?,
        duration: args.duration,
        seed,
        directory: args.report.clone(),
        keep: args.keep,
    };
    interlock_chaos::run(scenario, &options, &note)
}

/// The same command, with the chosen seed.
fn arguments_with_seed(args: &ChaosRunArgs, seed: u64) -> Vec<OsString> {
    let mut arguments = ["chaos", "run"].map(OsString::from).to_vec();
    arguments.extend(args.seed.is_none().then(|| format!("--seed={seed}").into()));
    arguments.extend(std::env::args_os().skip(3));
    arguments
}

fn scenario(args: &ChaosRunArgs) -> Result<Scenario, CliError> {
    if let Some(file) = &args.scenario {
        return Scenario::open(file).map_err(|error| CliError::Scenario(error.into()));
    }
    let name = args.preset.as_deref().unwrap_or_default();
    let unknown = || CliError::new(&codes::SCENARIO_WRONG, format!("no preset has the name {name:?}"));
    Ok(preset(name).ok_or_else(unknown)?.scenario())
}

/// The directory must be empty, so that a run neither overwrites an earlier report nor mixes its files with others.
pub(crate) fn check_directory(directory: &Path) -> Result<(), CliError> {
    let cannot = |source| CommandError::CannotWrite { path: directory.to_owned(), source };
    std::fs::create_dir_all(directory).map_err(cannot)?;
    if std::fs::read_dir(directory).map_err(cannot)?.next().is_none() {
        return Ok(());
    }
    let problem = "it is not empty; give an empty or new directory";
    Err(wrong_argument("--report", &directory.display().to_string(), problem))
}

pub(crate) fn run_failed(error: impl Into<Box<dyn std::error::Error + Send + Sync>>) -> CliError {
    CliError::caused(&codes::CHAOS_FAILED, "the run failed", error)
}

fn render(outcome: &Outcome, directory: &Path) -> String {
    let verdict = match outcome.verdict {
        Verdict::Good => "safe and live",
        Verdict::Unsafe => "UNSAFE",
        Verdict::NotLive => "NOT LIVE",
        Verdict::Unproven => "UNPROVEN",
    };
    let struck = outcome.faults.iter().filter(|fault| fault.from_ms.is_some()).count();
    let totals = &outcome.totals;
    let mut text = format!(
        "{}: {verdict}\nseed {}: {struck} faults, {} signatures, {} failovers, {} refusals\n",
        outcome.scenario, outcome.seed, totals.signatures, totals.failovers, totals.refusals
    );
    for violation in outcome.violations.iter().take(VIOLATIONS_SHOWN) {
        text += &format!("- {}\n", violation.text);
    }
    if let Some(more) = outcome.violations.len().checked_sub(VIOLATIONS_SHOWN).filter(|more| *more > 0) {
        text += &format!("- and {more} more\n");
    }
    for NotPossible { kind, reason } in &outcome.not_possible {
        text += &format!("not possible on this machine: {kind}: {reason}\n");
    }
    text + &format!("report: {}\nagain: {}\n", directory.join("report.html").display(), outcome.replay())
}

/// `first` is the first violation.
fn require_good(verdict: Verdict, first: &str) -> Result<(), CliError> {
    let (code, problem) = match verdict {
        Verdict::Good => return Ok(()),
        Verdict::Unsafe => (&codes::CHAOS_UNSAFE, "the run was unsafe"),
        Verdict::NotLive => (&codes::CHAOS_NOT_LIVE, "the cluster did not recover"),
        Verdict::Unproven => (&codes::CHAOS_UNPROVEN, "the run was inconclusive"),
    };
    Err(CliError::new(code, format!("{problem}: {first}")))
}

fn check(file: &Path, output: OutputFormat) -> Result<(), CliError> {
    let report = check_file(file).map_err(|error| wrong_file(file, &error))?;
    show(output, &report, ToString::to_string)?;
    let worst_first = [
        (Class::Safety, Verdict::Unsafe),
        (Class::Liveness, Verdict::NotLive),
        (Class::Evidence, Verdict::Unproven),
    ];
    for (class, verdict) in worst_first {
        if let Some(first) = report.violations.iter().find(|violation| violation.check.class() == class) {
            return require_good(verdict, first.to_string().lines().next().unwrap_or_default());
        }
    }
    // The report may count violations that are not in its list.
    let verdict = if report.is_good() { Verdict::Good } else { Verdict::Unproven };
    require_good(verdict, &format!("{} violations", report.violation_count))
}
