//! Reads the command line, and runs its command.

pub(crate) mod args;
mod help;
mod manual;
pub mod tools;

use crate::base::error::CliError;
use crate::commands::config_check::ConfigCommand;
use crate::commands::node::NodeCommand;
use crate::commands::pki::args::PkiCommand;
use crate::commands::{
    agent, announce, audit, automation, backup, cluster, config_check, demo, doctor, drill, events, explain,
    failover, key, key_file, node, pki, plan, restore, status,
};
use crate::fleet::{apply, certificates, key_task, setup};
use args::{BUILD, Cli, Command};
use interlock_command::{signer, web3signer};
use std::process::ExitCode;
use tokio::runtime::{Builder, Runtime};

/// The program `interlock`.
pub fn main() -> ExitCode {
    if let Some(error) = std::env::args_os().nth(1).and_then(|word| help::for_task(word.to_str()?)) {
        return interlock_command::wrong_usage(&error);
    }
    main_with(run)
}

/// Reads the command line, runs the command, and reports its error.
fn main_with(run: impl AsyncFnOnce(Command) -> Result<(), CliError>) -> ExitCode {
    interlock_command::run_program(
        BUILD,
        |cli: &Cli| runtime(&cli.command),
        async |cli| run(cli.command).await,
    )
}

/// A guard node answers its peers and signers on one thread. Long work runs on other threads.
fn runtime(command: &Command) -> std::io::Result<Runtime> {
    match command {
        Command::Node(NodeCommand::Start(_)) => Builder::new_current_thread().enable_all().build(),
        _ => Runtime::new(),
    }
}

async fn run(command: Command) -> Result<(), CliError> {
    match command {
        Command::Setup(args) if args.one.restore => setup::restore::write_script(&args).await,
        Command::Setup(args) => match &args.one.like {
            Some(like) => setup::replace::run(&args, like).await,
            None => setup::run(&args),
        },
        Command::Status(args) => status::run(&args).await,
        Command::Pki(PkiCommand::Renew(args)) if args.all => certificates::renew_all(&args).await,
        Command::Pki(command) => pki::run(&command).await,
        Command::Node(command) => node::run(&command).await,
        Command::Signer(command) => Ok(signer::run(&command).await?),
        Command::Web3signer(args) => Ok(web3signer::run(&args).await?),
        Command::Agent(command) => agent::run(&command).await,
        Command::Key(command) => key::run(&command).await,
        Command::Apply(args) => apply::run(&args).await,
        Command::KeyFile(command) => key_file::run(&command).await,
        Command::Failover(args) => failover::run(&args).await,
        Command::Announce(args) => announce::run(&args).await,
        Command::Automation(command) => automation::run(&command).await,
        Command::Drill(args) => drill::run(&args).await,
        Command::Events(args) => events::run(&args).await,
        Command::Cluster(command) => cluster::run(&command).await,
        Command::Audit(command) => audit::run(&command).await,
        Command::Backup(command) => backup::run(&command).await,
        Command::Restore(args) => restore::run(&args).await,
        Command::RestoreStep(args) => Box::pin(setup::restore::step(args)).await,
        Command::KeyTask(args) => Box::pin(key_task::run(&args)).await,
        Command::KeyProbe(command) => key_task::probe::run(&command).await,
        Command::Doctor(args) => doctor::run(&args).await,
        Command::Config(ConfigCommand::Check(args)) => config_check::run(&args),
        Command::Plan(args) => plan::run(&args),
        Command::Bench(_) | Command::Chaos(_) => Err(tools::start()),
        Command::Explain(args) => explain::run(&args),
        Command::Demo(args) => demo::demo(&args).await,
        Command::Dev(args) => demo::dev(&args).await,
        Command::Completions(args) => manual::completions(&args),
        Command::Man(args) => manual::man(&args),
    }
}
