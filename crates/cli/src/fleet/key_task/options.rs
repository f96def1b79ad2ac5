//! The arguments of the scripts.

use super::error::TaskError;
use super::node::NodePlace;
use crate::base::confirm::ConfirmArgs;
use crate::base::output::OutputFormat;
use crate::commands::key::args::{OldClusterFlags, PolicyFlags};
use crate::operator::OperatorArgs;
use crate::operator::protocol_name::ProtocolName;
use crate::operator::signing_history::ClaimFlags;
use clap::error::ErrorKind;
use clap::{ArgGroup, CommandFactory as _, Parser};
use std::num::NonZeroU32;
use std::path::{Path, PathBuf};

const GOALS: [&str; 7] =
    ["comet_rpc", "fenced", "prepare", "update", "check", "copy_shares", "delete_old_shares"];

/// Move a key to its signers. Further options go to `interlock key add`: they state the signing history
#[derive(Debug, Parser)]
#[command(args_override_self = true)]
#[command(group = ArgGroup::new("goal").required(true).multiple(true).args(GOALS))]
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
    /// Copy the share of each signer to KEY.secrets
    #[arg(long, exclusive = true)]
    pub(super) copy_shares: bool,
    /// Delete the old shares on the signers and in KEY.secrets, if each new share signs and has a copy
    #[arg(long, conflicts_with_all = ["validator", "key_file", "public_key", "comet_rpc", "fenced", "service", "prepare", "update"])]
    pub(super) delete_old_shares: bool,
    /// With --delete-old-shares: where your copies of the new shares are [default: KEY.secrets]
    #[arg(long, value_name = "DIR", requires = "delete_old_shares", conflicts_with_all = ["comet_rpc", "fenced", "prepare", "update"])]
    pub(super) copy: Option<PathBuf>,
    /// The CA, for empty hosts whose certificate is not in this directory
    #[arg(long, value_name = "DIR", default_value = "cluster/authority")]
    pub(super) authority: PathBuf,
    /// Check the key, and the validator nodes in these directories
    #[arg(long, value_name = "[HOST:]HOME", num_args = 0.., exclusive = true)]
    pub(super) check: Option<Vec<String>>,
    #[arg(skip)]
    pub(super) history: History,
}

/// The options of `interlock key add` that a script does not know itself.
#[derive(Debug, Default, Parser)]
pub(super) struct History {
    #[command(flatten)]
    pub(super) operator: OperatorArgs,
    #[arg(long, value_enum)]
    pub(super) protocol: Option<ProtocolName>,
    #[arg(long, value_name = "FILE")]
    pub(super) state: Vec<PathBuf>,
    #[arg(long, value_name = "NUMBER")]
    pub(super) testnet_run: Option<NonZeroU32>,
    #[arg(long = "signer", value_name = "SIGNER")]
    pub(super) signers: Vec<String>,
    #[command(flatten)]
    pub(super) policy: PolicyFlags,
    #[command(flatten)]
    pub(super) claim: ClaimFlags,
    #[command(flatten)]
    pub(super) old_cluster: OldClusterFlags,
    #[command(flatten)]
    pub(super) confirm: ConfirmArgs,
    #[command(flatten)]
    pub(super) output: OutputFormat,
}

impl History {
    /// Whether it has a setting that a keys file gives too.
    pub(super) fn has_settings(&self) -> bool {
        self.protocol.is_some()
            || self.testnet_run.is_some()
            || !self.signers.is_empty()
            || self.policy != PolicyFlags::default()
    }
}

/// Retire a key. Delete its key files or shares from its signers, if you have a copy of each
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
    /// Where your copies of the key file or the shares are [default: KEY.secrets]
    #[arg(long, value_name = "PATH", conflicts_with = "keep_secrets")]
    pub(super) copy: Option<PathBuf>,
    /// For a key that is retired already: delete them, although they may be the last ones
    #[arg(long, conflicts_with_all = ["keep_secrets", "copy"])]
    pub(super) delete_without_copy: bool,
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

        let options = parse::<Self>(script, &own)?;
        let is_move =
            !(options.update || options.check.is_some() || options.copy_shares || options.delete_old_shares);
        match history.first() {
            Some(word) if !is_move => Err(TaskError::Usage(format!("only the move of a key takes {word:?}"))),
            _ => Ok(Self { history: parse(script, &history)?, ..options }),
        }
    }

    /// `None`: the operator vouches for the stop.
    pub(super) fn proof_rpc(&self) -> Option<&str> {
        self.comet_rpc.as_deref().filter(|_| !self.fenced)
    }
}
