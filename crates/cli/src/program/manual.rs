//! `interlock completions` and `interlock man`: files that packages install with the program. They are generated from
//! the command definitions, so they always match.

use crate::base::error::CliError;
use crate::base::output;
use crate::program::args::Cli;
use clap::{Args, CommandFactory as _};
use interlock_command::error::CommandError;
use std::path::PathBuf;

#[derive(Debug, Args)]
pub(crate) struct CompletionsArgs {
    /// Shell
    #[arg(value_enum)]
    pub(crate) shell: clap_complete::Shell,
}

#[derive(Debug, Args)]
pub(crate) struct ManArgs {
    /// Directory for the pages; must exist
    #[arg(long, value_name = "DIR")]
    pub(crate) dir: PathBuf,
}

const NAME: &str = "interlock";

pub(crate) fn completions(args: &CompletionsArgs) -> Result<(), CliError> {
    let mut script = Vec::new();
    clap_complete::generate(args.shell, &mut Cli::command(), NAME, &mut script);
    output::data(&String::from_utf8_lossy(&script))
}

/// Writes one page for each command. The directory must exist.
pub(crate) fn man(args: &ManArgs) -> Result<(), CliError> {
    clap_mangen::generate_to(Cli::command(), &args.dir)
        .map_err(|source| CommandError::CannotWrite { path: args.dir.clone(), source }.into())
}
