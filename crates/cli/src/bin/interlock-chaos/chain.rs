//! `interlock chaos chain`: checks the arguments, starts the program again in its own namespaces, and shows the result.

use crate::chaos::{FAILED, check_directory, run_failed};
use interlock_chaos::chain::{ChainOutcome, Plan, STEPS, Step};
use interlock_chaos::{Entered, Verdict};
use interlock_cli::tools::chaos_args::ChaosChainArgs;
use interlock_cli::tools::{CliError, note, product, show, table, wrong_argument};
use interlock_command::error::{CommandError, codes};
use std::fs::File;
use std::io::{BufRead as _, BufReader, Read as _};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf, absolute};

pub(crate) fn run(args: &ChaosChainArgs) -> Result<(), CliError> {
    let steps = steps(args)?;
    let plan = Plan {
        interlock: product().map_err(run_failed)?,
        program: executable("PROGRAM", &in_path(&args.program))?,
        genesis: args.genesis.as_deref().map(|script| executable("--genesis", script)).transpose()?,
        directory: report_directory(&args.report)?,
        is_split: args.split,
        has_noise: args.noise,
    };

    let arguments: Vec<_> = std::env::args_os().skip(1).collect();
    if let Entered::Ended(status) =
        interlock_chaos::enter_with_home(&arguments, &plan.home()).map_err(run_failed)?
    {
        // The program in the namespaces has already reported everything.
        std::process::exit(status.code().unwrap_or(FAILED));
    }
    let outcome = interlock_chaos::chain::run(&plan, &steps, args.keep, &note).map_err(run_failed)?;
    interlock_chaos::report::write_chain(&plan.directory, &outcome)
        .map_err(|error| CommandError::CannotWrite { path: error.path, source: error.source })?;
    show(args.output, &outcome, |outcome| render(outcome, &args.report))?;

    let Some(worst) = outcome.worst() else { return Ok(()) };
    let code = match outcome.verdict {
        Verdict::Unsafe => &codes::CHAOS_UNSAFE,
        Verdict::NotLive => &codes::CHAOS_NOT_LIVE,
        Verdict::Good | Verdict::Unproven => &codes::CHAOS_UNPROVEN,
    };
    Err(CliError::new(code, format!("step {}: {}", worst.step, worst.headline())))
}

fn steps(args: &ChaosChainArgs) -> Result<Vec<&'static Step>, CliError> {
    let mut steps: Vec<&Step> = STEPS.iter().filter(|step| args.split || !step.needs_split_key).collect();
    let names: Vec<&str> = steps.iter().map(|step| step.name).collect();
    if let Some(unknown) = args.only.iter().find(|name| !names.contains(&name.as_str())) {
        return Err(wrong_argument(
            "--only",
            unknown,
            format!("give steps of this list; --split adds more: {}", names.join(",")),
        ));
    }

    steps.retain(|step| args.only.is_empty() || args.only.iter().any(|name| name == step.name));
    Ok(steps)
}

/// Looks for a plain name as a shell does.
fn in_path(program: &Path) -> PathBuf {
    if program.components().count() > 1 {
        return program.to_owned();
    }
    let path = std::env::var_os("PATH").unwrap_or_default();
    let found =
        std::env::split_paths(&path).map(|directory| directory.join(program)).find(|file| file.is_file());
    found.unwrap_or_else(|| program.to_owned())
}

/// The absolute path, because the run has another working directory.
fn executable(argument: &'static str, file: &Path) -> Result<PathBuf, CliError> {
    let problem = match file.metadata() {
        Ok(found) if found.is_file() && is_script_with_crlf(file) => {
            "it has CRLF line ends; convert it with dos2unix".to_owned()
        }
        Ok(found) if found.is_file() && found.permissions().mode() & 0o111 != 0 => {
            return absolute(file).map_err(run_failed);
        }
        Ok(found) if found.is_file() => "it is not executable; run `chmod +x` on it".to_owned(),
        Ok(_) => "it is not a file; give the path of a program or script".to_owned(),
        Err(error) => format!("{error}; give the path of a program or script"),
    };
    Err(wrong_argument(argument, &file.display().to_string(), problem))
}

/// The system would say that such a file does not exist.
fn is_script_with_crlf(file: &Path) -> bool {
    let first =
        File::open(file).ok().and_then(|file| BufReader::new(file.take(256)).split(b'\n').next()?.ok());
    first.is_some_and(|line| line.starts_with(b"#!") && line.ends_with(b"\r"))
}

/// Its path goes into the list of users, and into the settings of the nodes.
fn report_directory(given: &Path) -> Result<PathBuf, CliError> {
    let directory = absolute(given).map_err(run_failed)?;
    if directory.to_str().is_none_or(|path| path.contains(|sign: char| sign == ':' || sign.is_control())) {
        let problem = "give a path in UTF-8, without a colon or a control character";
        return Err(wrong_argument("--report", &directory.display().to_string(), problem));
    }
    check_directory(given)?;
    Ok(directory)
}

fn render(outcome: &ChainOutcome, directory: &Path) -> String {
    let rows = outcome
        .steps
        .iter()
        .map(|finding| [finding.step.to_owned(), finding.result.to_string(), finding.headline().to_owned()]);
    let mut text = table(["STEP", "RESULT", "SEEN"], rows);

    for finding in &outcome.steps {
        if let Some(remedy) = &finding.remedy {
            text += &format!("\n{}: {}\nWhat to do: {remedy}\n", finding.step, finding.text);
        }
    }

    text += &format!("\n{}: {}\n", outcome.chain_program.display(), outcome.summary());
    text += &format!("report: {}\n", directory.join("report.html").display());
    if outcome.kept.is_some() {
        text += &format!("logs: {}\n", directory.join("world").display());
    }
    text
}
