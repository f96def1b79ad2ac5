//! The commands `bench` and `chaos`. They run in the program `interlock-chaos`, so that `interlock`
//! contains no test equipment. Both programs read the same command line.
//!
//! The public items here are all that `interlock-chaos` uses of this crate.

pub use crate::base::error::CliError;
pub use crate::base::input_file::wrong as wrong_file;
pub use crate::base::output::{OutputFormat, data, note, show, table};
pub use crate::commands::{bench_args, chaos_args};
pub use crate::operator::{OperatorArgs, argument, connect, operator_config, wrong_argument};

use crate::program::args::Command;
use bench_args::BenchCommand;
use chaos_args::ChaosCommand;
use interlock_command::error::codes;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

const TOOLS: &str = "interlock-chaos";
/// Tells `interlock-chaos` which program to test, because an operator may have renamed it.
const PRODUCT_VARIABLE: &str = "INTERLOCK_CHAOS_PROGRAM";

/// The program `interlock-chaos`.
pub fn main(
    bench: impl AsyncFnOnce(&BenchCommand) -> Result<(), CliError>,
    chaos: impl FnOnce(&ChaosCommand) -> Result<(), CliError>,
) -> ExitCode {
    super::main_with(async |command| match command {
        Command::Bench(command) => bench(&command).await,
        Command::Chaos(command) => chaos(&command),
        _ => {
            let name = std::env::args_os().nth(1).unwrap_or_default();
            let problem = format!("{TOOLS} has only `bench` and `chaos`; run `interlock`");
            Err(wrong_argument("command", &name.to_string_lossy(), problem))
        }
    })
}

/// The program `interlock`, as `interlock-chaos` finds it.
pub fn product() -> std::io::Result<PathBuf> {
    match std::env::var_os(PRODUCT_VARIABLE) {
        Some(program) => Ok(program.into()),
        None => Ok(std::env::current_exe()?.with_file_name("interlock")),
    }
}

/// The ID in the configuration of a guard node.
pub fn node_id(config: &Path) -> Result<u64, CliError> {
    Ok(crate::operator::node_config::read(config)?.1.node_id)
}

/// Replaces this process by `interlock-chaos`. Returns only if that fails.
///
/// It does not search `PATH`: the program there may belong to another release.
pub(crate) fn start() -> CliError {
    let missing = |path: &Path, source| {
        CliError::caused(&codes::TOOLS_MISSING, format!("cannot start {}", path.display()), source)
    };
    let product = match std::env::current_exe() {
        Ok(product) => product,
        Err(source) => return missing(Path::new(TOOLS), source),
    };
    let path = product.with_file_name(TOOLS);
    let mut command = std::process::Command::new(&path);
    let source = command.args(std::env::args_os().skip(1)).env(PRODUCT_VARIABLE, product).exec();
    missing(&path, source)
}
