//! `interlock chaos`: runs real processes of `interlock` under faults, and reports the result.
//!
//! The crate `interlock-chaos` runs them and writes the report, and `interlock-checker` judges the history. This
//! module starts the program again in its own Linux namespaces, and converts the verdict to an exit code.

use interlock_chaos::{
    ChaosError, Entered, NotPossible, Outcome, OwnProgram, PRESETS, RunOptions, Scenario, Verdict, preset,
};
use interlock_checker::{Class, Report, check_file};
use interlock_cli::tools::chaos_args::{ChaosCheckArgs, ChaosCommand, ChaosPresetsArgs, ChaosRunArgs};
use interlock_cli::tools::{CliError, note, product, show, table};
use interlock_command::error::CommandError;
use serde::Serialize;
use std::ffi::OsString;
use std::path::Path;
use std::process::exit;

/// How many violations the terminal shows. The report has all.
const VIOLATIONS_SHOWN: usize = 5;
/// The exit code if a signal ended the program in the namespaces.
const FAILED: i32 = 5;

/// A scenario that comes with the program. Programs rely on the JSON names.
#[derive(Debug, Serialize)]
struct PresetView {
    name: &'static str,
    about: String,
}

pub(crate) fn run(command: &ChaosCommand) -> Result<(), CliError> {
    match command {
        ChaosCommand::Run(args) => run_scenario(args),
        ChaosCommand::Presets(args) => presets(args),
        ChaosCommand::Check(args) => check(args),
    }
}

fn presets(args: &ChaosPresetsArgs) -> Result<(), CliError> {
    let view =
        |preset: &interlock_chaos::Preset| PresetView { name: preset.name, about: preset.scenario().about };
    let views: Vec<PresetView> = PRESETS.iter().map(view).collect();
    show(args.output, &views, |views| {
        table(["PRESET", "WHAT IT DOES"], views.iter().map(|view| [view.name.to_owned(), view.about.clone()]))
    })
}

fn run_scenario(args: &ChaosRunArgs) -> Result<(), CliError> {
    let mut scenario = scenario(args)?;
    if let Some(command) = args.program.clone() {
        let program = OwnProgram { command, is_library: args.library };
        scenario = scenario.with_program(program).map_err(|error| CliError::Scenario(error.into()))?;
    }
    check_directory(&args.report)?;
    let seed = match args.seed {
        Some(seed) => seed,
        None => new_seed()?,
    };
    // A thread of its own is necessary: the run may create tokio runtimes, and they cannot start inside the runtime of
    // this one.
    let worker = std::thread::scope(|scope| scope.spawn(|| enter_and_run(args, &scenario, seed)).join());
    let outcome =
        worker.map_err(|_| CliError::ChaosPanicked)?.map_err(|error| CliError::Chaos(error.into()))?;
    interlock_chaos::report::write(&args.report, &outcome)
        .map_err(|error| CommandError::CannotWrite { path: error.path, source: error.source })?;
    show(args.output, &outcome, |outcome| render(outcome, &args.report))?;
    verdict(&outcome)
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
    match (&args.scenario, &args.preset) {
        (Some(file), _) => Scenario::open(file).map_err(|error| CliError::Scenario(error.into())),
        (None, Some(name)) => {
            let found = preset(name).ok_or_else(|| CliError::NoSuchPreset { name: name.clone() })?;
            Ok(found.scenario())
        }
        (None, None) => Err(CliError::NoSuchPreset { name: String::new() }),
    }
}

/// The directory must be empty, so that a run neither overwrites an earlier report nor mixes its files with others.
fn check_directory(directory: &Path) -> Result<(), CliError> {
    let cannot = |source| CommandError::CannotWrite { path: directory.to_owned(), source };
    std::fs::create_dir_all(directory).map_err(cannot)?;
    if std::fs::read_dir(directory).map_err(cannot)?.next().is_none() {
        return Ok(());
    }
    Err(CommandError::Argument {
        argument: "--report",
        value: directory.display().to_string(),
        problem: "it is not empty; give an empty or new directory".to_owned(),
    }
    .into())
}

fn new_seed() -> Result<u64, CliError> {
    let mut bytes = [0; 4];
    getrandom::fill(&mut bytes).map_err(|error| CliError::Chaos(error.to_string().into()))?;
    Ok(u32::from_le_bytes(bytes).into())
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

fn verdict(outcome: &Outcome) -> Result<(), CliError> {
    let first = || outcome.violations.first().map(|first| first.text.clone()).unwrap_or_default();
    match outcome.verdict {
        Verdict::Good => Ok(()),
        Verdict::Unsafe => Err(CliError::ChaosUnsafe { first: first() }),
        Verdict::NotLive => Err(CliError::ChaosNotLive { first: first() }),
        Verdict::Unproven => Err(CliError::ChaosUnproven { first: first() }),
    }
}

fn check(args: &ChaosCheckArgs) -> Result<(), CliError> {
    let report = check_file(&args.file)
        .map_err(|error| CommandError::InputFile { path: args.file.clone(), problem: error.to_string() })?;
    show(args.output, &report, ToString::to_string)?;
    let first = |class: Class| {
        let found = report.violations.iter().find(|violation| violation.check.class() == class);
        found.map(|violation| violation.to_string().lines().next().unwrap_or_default().to_owned())
    };
    match (first(Class::Safety), first(Class::Liveness), first(Class::Evidence)) {
        (Some(first), ..) => Err(CliError::ChaosUnsafe { first }),
        (None, Some(first), _) => Err(CliError::ChaosNotLive { first }),
        (None, None, Some(first)) => Err(CliError::ChaosUnproven { first }),
        (None, None, None) => require_good(&report),
    }
}

/// Fails if the report counts violations that are not in its list.
fn require_good(report: &Report) -> Result<(), CliError> {
    if report.is_good() {
        return Ok(());
    }
    Err(CliError::ChaosUnproven { first: format!("{} violations", report.violation_count) })
}
