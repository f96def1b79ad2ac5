//! The arguments of the scripts.

use super::error::TaskError;
use super::node::NodePlace;
use crate::confirm::ConfirmArgs;
use clap::error::ErrorKind;
use clap::{ArgGroup, CommandFactory as _, Parser};
use std::path::{Path, PathBuf};

/// Move a key to its signers. Further options go to `interlock key add`: they state the signing history
#[derive(Debug, Parser)]
#[command(args_override_self = true)]
#[command(group = ArgGroup::new("goal").required(true).multiple(true).args(["comet_rpc", "fenced", "prepare", "update", "check"]))]
#[command(group = ArgGroup::new("homes").multiple(true).args(["validator", "home"]))]
pub(super) struct Options {
    /// The validator node that has the key
    #[arg(long, value_name = "HOST:HOME", conflicts_with = "key_file")]
    pub(super) validator: Option<NodePlace>,
    /// The key, if no validator node has it
    #[arg(long, value_name = "FILE")]
    pub(super) key_file: Option<PathBuf>,
    /// Its public key, if neither a key file nor a keys file has it
    #[arg(long, value_name = "KEY")]
    pub(super) public_key: Option<String>,
    /// Another synced node of the chain; it shows that the old signer has stopped
    #[arg(long, value_name = "URL")]
    pub(super) comet_rpc: Option<String>,
    /// You have made sure that nothing else signs with the key
    #[arg(long)]
    pub(super) fenced: bool,
    /// The systemd unit of the nodes: stop the validator last, and connect the node beside each signer
    #[arg(long, value_name = "UNIT", requires = "homes")]
    pub(super) service: Option<String>,
    /// Home directory of the node beside each signer [default: that of --validator]
    #[arg(long, value_name = "DIR", requires = "service")]
    pub(super) home: Option<String>,
    /// End before the stop; the validator signs on
    #[arg(long)]
    pub(super) prepare: bool,
    /// For a key that runs: install new hosts, chain files and certificates
    #[arg(long, conflicts_with_all = ["validator", "key_file", "public_key", "comet_rpc", "fenced", "prepare"])]
    pub(super) update: bool,
    /// With --update: stop all signers of the key, and make new shares
    #[arg(long, requires = "update", conflicts_with_all = ["comet_rpc", "fenced", "prepare"])]
    pub(super) new_shares: bool,
    /// The CA, for empty hosts whose certificate is not in this directory
    #[arg(long, value_name = "DIR", default_value = "cluster/authority")]
    pub(super) authority: PathBuf,
    /// Check the key, and the validator nodes in these directories
    #[arg(long, value_name = "[HOST:]HOME", num_args = 0.., exclusive = true)]
    pub(super) check: Option<Vec<String>>,
    #[arg(skip)]
    pub(super) history: Vec<String>,
}

/// Retire a key, and delete it from its signers
#[derive(Debug, Parser)]
pub(super) struct RemoveOptions {
    /// Reason, for the audit trail
    #[arg(long)]
    pub(super) reason: String,
    /// Retire the key although its validator is in the validator set, and will miss every block
    #[arg(long)]
    pub(super) even_if_in_set: bool,
    /// Leave the key files or shares on the signers
    #[arg(long)]
    pub(super) keep_secrets: bool,
    #[command(flatten)]
    pub(super) confirm: ConfirmArgs,
}

pub(super) fn parse<T: Parser>(script: &Path, words: &[String]) -> Result<T, TaskError> {
    match T::try_parse_from([&script.display().to_string()].into_iter().chain(words)) {
        Err(help) if help.kind() == ErrorKind::DisplayHelp => help.exit(),
        parsed => Ok(parsed?),
    }
}

impl Options {
    pub(super) fn read(script: &Path, words: &[String]) -> Result<Self, TaskError> {
        let command = Self::command();
        let mut own = Vec::new();
        let mut history = Vec::new();
        let mut is_own = true;
        for word in words {
            // A value follows its option.
            if let Some(option) = word.strip_prefix("--") {
                let long = option.split('=').next();
                is_own = option == "help" || command.get_arguments().any(|it| it.get_long() == long);
            }
            if is_own { own.push(word.clone()) } else { history.push(word.clone()) }
        }

        let options = Self { history, ..parse(script, &own)? };
        match options.history.first() {
            Some(word) if options.update || options.check.is_some() => {
                Err(TaskError::Usage(format!("--update and --check do not take {word:?}")))
            }
            _ => Ok(options),
        }
    }

    /// `None`: the operator vouches for the stop.
    pub(super) fn proof_rpc(&self) -> Option<&str> {
        self.comet_rpc.as_deref().filter(|_| !self.fenced)
    }
}
