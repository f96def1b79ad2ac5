//! `interlock-fuzz --seconds S [--seed N] [--target NAME]`: runs each target, and prints the inputs that made it fail.
#![allow(clippy::print_stdout, clippy::print_stderr, reason = "a command line tool for developers prints")]

use interlock_fuzz::{Find, TARGETS, Target, fuzz};
use std::path::Path;
use std::process::ExitCode;
use std::time::Duration;

const USAGE: &str = "usage: interlock-fuzz --seconds S [--seed N] [--target NAME]";

struct Options {
    seconds: f64,
    seed: u64,
    target: Option<String>,
}

fn parse(mut arguments: impl Iterator<Item = String>) -> Result<Options, String> {
    let mut options = Options { seconds: 0.0, seed: 1, target: None };
    while let Some(name) = arguments.next() {
        let value = arguments.next().ok_or(USAGE)?;
        let wrong = || format!("{name} {value}: not a number\n{USAGE}");
        match name.as_str() {
            "--seconds" => options.seconds = value.parse().map_err(|_| wrong())?,
            "--seed" => options.seed = value.parse().map_err(|_| wrong())?,
            "--target" => options.target = Some(value),
            _ => return Err(USAGE.to_owned()),
        }
    }
    if !(0.1..=1e6).contains(&options.seconds) {
        return Err(USAGE.to_owned());
    }
    Ok(options)
}

fn main() -> ExitCode {
    match parse(std::env::args().skip(1)).and_then(|options| run(&options)) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("{error}");
            ExitCode::FAILURE
        }
    }
}

fn run(options: &Options) -> Result<(), String> {
    let chosen = |target: &&Target| options.target.as_ref().is_none_or(|name| name == target.name);
    let targets: Vec<&Target> = TARGETS.iter().filter(chosen).collect();
    if targets.is_empty() {
        let names: Vec<&str> = TARGETS.iter().map(|target| target.name).collect();
        return Err(format!("no such target; there are: {}", names.join(", ")));
    }
    // This program prints each failure once, so the panics themselves print nothing.
    std::panic::set_hook(Box::new(|_| {}));
    let span = Duration::from_secs_f64(options.seconds / targets.len() as f64);
    let mut finds = 0;
    println!("{:<20} {:>10} {:>9}  find", "target", "inputs", "answers");
    for target in targets {
        let report = fuzz(target, options.seed, span).map_err(|error| format!("{}: {error}", target.name))?;
        let found = match &report.find {
            None => "none".to_owned(),
            Some(find) => {
                finds += 1;
                format!("{} ({})", keep(target, find)?, find.what)
            }
        };
        println!("{:<20} {:>10} {:>9}  {found}", target.name, report.tried, report.answers);
    }
    if finds > 0 {
        let seed = options.seed;
        return Err(format!("{finds} target(s) did not bear an input (seed {seed}): make each a regression"));
    }
    Ok(())
}

/// Stores a failing input in the folder whose inputs are tried first from now on.
fn keep(target: &Target, find: &Find) -> Result<String, String> {
    let name = find.input.iter().fold(0xcbf2_9ce4_8422_2325_u64, |hash, byte| {
        (hash ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3)
    });
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("regressions").join(target.name);
    let path = directory.join(format!("{name:016x}"));
    let written = std::fs::create_dir_all(&directory).and_then(|()| std::fs::write(&path, &find.input));
    written.map_err(|error| format!("{}: {error}", path.display()))?;
    Ok(path.display().to_string())
}
