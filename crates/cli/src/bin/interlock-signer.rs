//! The program `interlock-signer`: only what a signer needs. It must not use the library of this package, which has
//! Raft, the CA, the agent and the demo.

use clap::Parser;
use interlock_command::signer::args::SignerCommand;
use interlock_command::web3signer::Web3signerArgs;
use interlock_command::{run_program, signer, web3signer};
use std::process::ExitCode;
use tokio::runtime::Runtime;

/// Runs a signer, as `interlock signer` and `interlock web3signer` do, with less code beside the keys.
#[derive(Debug, Parser)]
#[command(name = "interlock-signer", version, propagate_version = true)]
#[command(after_help = "`interlock --help` lists the exit codes and all other commands.")]
enum Command {
    #[command(flatten)]
    Signer(SignerCommand),
    /// Run an Ethereum signer with the options of Web3Signer, to replace it
    // Scripts read the name in the output of `--version`.
    #[command(display_name = "interlock-web3signer")]
    Web3signer(Web3signerArgs),
}

fn main() -> ExitCode {
    let run = async |command| match command {
        Command::Signer(command) => signer::run(&command).await,
        Command::Web3signer(args) => web3signer::run(&args).await,
    };
    run_program(env!("INTERLOCK_BUILD"), |_| Runtime::new(), run)
}
