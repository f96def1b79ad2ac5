//! The commands of a signer, and what the commands of all programs share: configuration files, logging, errors, output
//! and shutdown.
//!
//! This crate runs beside the keys. It must not depend on Raft, the CA, the agent or the demo.

pub mod config;
pub mod error;
pub mod logging;
pub mod output;
pub mod position;
pub mod service;
pub mod shutdown;
pub mod signer;
pub mod web3signer;

use clap::Parser;
use error::{Failure, report};
use std::process::ExitCode;
use std::time::Duration;
use tokio::runtime::Runtime;

/// How long the runtime waits at the end for files that are being written. If the disk no longer answers, the process
/// would otherwise never end, and the service manager would not start a new one.
const END_TIMEOUT: Duration = Duration::from_secs(10);

/// Reads the command line, runs the command, and reports its error. `--version` shows `build` on stderr.
pub fn run_program<Arguments: Parser, Error: Failure>(
    build: &str,
    runtime: impl FnOnce(&Arguments) -> std::io::Result<Runtime>,
    run: impl AsyncFnOnce(Arguments) -> Result<(), Error>,
) -> ExitCode {
    let form = report::form(std::env::args_os());
    let arguments = match Arguments::try_parse() {
        Ok(arguments) => arguments,
        Err(error) => return report::usage(&error, form, build),
    };
    let runtime = runtime(&arguments).expect("the system gives threads and file descriptors");
    let exit = match runtime.block_on(run(arguments)) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => report::error(&error, form),
    };
    runtime.shutdown_timeout(END_TIMEOUT);
    exit
}

/// Reports a command line that is wrong, as [`run_program`] does.
pub fn wrong_usage(error: &clap::Error) -> ExitCode {
    report::usage(error, report::form(std::env::args_os()), "")
}
