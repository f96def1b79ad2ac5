//! `cargo xtask bench compare`: the bare floor, etcd and the guard in one run on one machine.
//!
//! Data goes to standard output, progress to standard error. Nothing here is part of the product, and nothing here is
//! a gate: times on a shared machine are compared with each other, within one run, and with nothing else.
#![allow(clippy::print_stdout, clippy::print_stderr, reason = "a command line tool for developers prints")]

mod contest;
mod etcd;
mod etcd_messages;
mod ethereum;
mod figures;
mod floor;
mod gate;
mod guard;
mod key_counts;
mod options;
mod permit;
mod rows;
mod servers;
mod site;
mod slow_sync;

use options::{Options, Task};
use std::process::ExitCode;

/// What a step returns; the error is printed with its causes in its text.
type Outcome<T> = Result<T, Box<dyn std::error::Error + Send + Sync>>;

fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let arguments: Vec<&str> = arguments.iter().map(String::as_str).collect();
    match run(&arguments) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("error: {error}");
            ExitCode::FAILURE
        }
    }
}

fn run(arguments: &[&str]) -> Outcome<()> {
    if let [floor::CHILD, directory, count] = arguments {
        return floor::child(directory, count);
    }
    let options = Options::of_arguments(arguments)?;
    let runtime = tokio::runtime::Runtime::new;
    match options.task {
        Task::Compare => {
            let mut rows = runtime()?.block_on(contest::run(&options))?;
            rows.extend(contest::over_network(&options)?);
            contest::finish(&options, &rows)
        }
        Task::Ethereum => runtime()?.block_on(ethereum::run(&options)),
        Task::Figures => runtime()?.block_on(figures::run(&options)),
        Task::Gate => runtime()?.block_on(gate::run(&options)),
        Task::Permit => runtime()?.block_on(permit::run(&options)),
    }
}

/// Tells the person who waits what happens.
fn say(text: &str) {
    eprintln!("{text}");
}
