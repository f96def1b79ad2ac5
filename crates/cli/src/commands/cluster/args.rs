//! Arguments of `interlock cluster`.

use crate::base::output::OutputFormat;
use crate::operator::OperatorArgs;
use clap::{ArgGroup, Args, Subcommand};

#[derive(Debug, Subcommand)]
pub(crate) enum ClusterCommand {
    /// Show the state of every guard node and signer. Exit code 3: no majority confirms it, or these are two clusters
    Status {
        #[command(flatten)]
        operator: OperatorArgs,
        /// Wait up to this long until a majority confirms the answer
        #[arg(long, value_name = "SECONDS", default_value_t = 0, value_parser = clap::value_parser!(u64).range(..=86400))]
        wait: u64,
        #[command(flatten)]
        output: OutputFormat,
    },
    /// Show the guard nodes, their roles and how far each is behind
    Members {
        #[command(flatten)]
        operator: OperatorArgs,
        #[command(flatten)]
        output: OutputFormat,
    },
    /// Show the home, version, settings and certificate of each guard node, signer and agent
    Processes {
        #[command(flatten)]
        operator: OperatorArgs,
        #[command(flatten)]
        output: OutputFormat,
    },
    /// Ask whether a process may stop now, run your command, and wait until the process is back in order
    Restart(ClusterRestartArgs),
    /// Make a node a voter; it must run and be formatted with --join
    Add(ClusterAddArgs),
    /// Remove a node permanently
    Remove {
        /// Node ID
        id: u64,
        #[command(flatten)]
        change: ChangeArgs,
    },
    /// Replace a node, running or dead, with a new one
    Replace {
        /// Node ID of the old node
        old_id: u64,
        /// Node ID of the new node, above all IDs that were ever used; it must run and be formatted with --join
        new_id: u64,
        #[command(flatten)]
        addresses: AddressArgs,
        #[command(flatten)]
        change: ChangeArgs,
    },
    /// Change the addresses of a guard node
    SetAddress(ClusterAddArgs),
    /// Put the next rule version in force, if every voter knows it
    RaiseRules(ClusterRaiseRulesArgs),
    /// Make another voter the leader
    TransferLeader {
        #[command(flatten)]
        operator: OperatorArgs,
        /// Node ID of the new leader; without it, the voter that is least behind. Exit code 3: another node leads
        #[arg(long, value_name = "ID")]
        to: Option<u64>,
        #[command(flatten)]
        output: OutputFormat,
    },
}

#[derive(Debug, Args)]
pub(crate) struct ClusterAddArgs {
    /// Node ID; for a new node, above all IDs that were ever used
    pub(crate) id: u64,
    #[command(flatten)]
    pub(crate) addresses: AddressArgs,
    #[command(flatten)]
    pub(crate) change: ChangeArgs,
}

#[derive(Debug, Args)]
pub(crate) struct AddressArgs {
    /// Address for the other guard nodes
    #[arg(long, value_name = "HOST:PORT")]
    pub(crate) peer_address: String,
    /// Address for signers and operators
    #[arg(long, value_name = "HOST:PORT")]
    pub(crate) client_address: String,
}

#[derive(Debug, Args)]
pub(crate) struct ChangeArgs {
    #[command(flatten)]
    pub(crate) operator: OperatorArgs,
    /// How long a new node may take to catch up
    #[arg(long, value_name = "SECONDS", default_value_t = 120, value_parser = clap::value_parser!(u64).range(1..=86400))]
    pub(crate) timeout: u64,
    /// Take one step only and show the stage; the same command takes the next step
    #[arg(long)]
    pub(crate) one_step: bool,
    #[command(flatten)]
    pub(crate) output: OutputFormat,
}

#[derive(Debug, Args)]
pub(crate) struct ClusterRaiseRulesArgs {
    #[command(flatten)]
    pub(crate) operator: OperatorArgs,
    /// Raise it step by step to the newest version, and print each step on stderr. Exit code 1: a voter does not know
    /// the next version
    #[arg(long)]
    pub(crate) newest: bool,
    /// Retry for up to this long while guard nodes do not answer
    #[arg(long, value_name = "SECONDS", default_value_t = 0, value_parser = clap::value_parser!(u64).range(..=86400))]
    pub(crate) wait: u64,
    #[command(flatten)]
    pub(crate) output: OutputFormat,
}

#[derive(Debug, Args)]
#[command(group(ArgGroup::new("process").required(true).args(["node", "signer"])))]
pub(crate) struct ClusterRestartArgs {
    /// A guard node
    #[arg(long, value_name = "ID")]
    pub(crate) node: Option<u64>,
    /// A signer or an agent
    #[arg(long, value_name = "NAME")]
    pub(crate) signer: Option<String>,
    /// Only say whether it may stop now. Exit code 1: it may not
    #[arg(long, conflicts_with = "command")]
    pub(crate) check: bool,
    /// Wait up to this long until it may stop
    #[arg(long, value_name = "SECONDS", default_value_t = 0, value_parser = clap::value_parser!(u64).range(..=86400))]
    pub(crate) wait: u64,
    /// How long it may take to be back in order, after your command
    #[arg(long, value_name = "SECONDS", default_value_t = 600, value_parser = clap::value_parser!(u64).range(1..=86400))]
    pub(crate) timeout: u64,
    /// Reason, for the audit trail and for a colleague who asks meanwhile
    #[arg(long, default_value = "restart")]
    pub(crate) reason: String,
    #[command(flatten)]
    pub(crate) operator: OperatorArgs,
    #[command(flatten)]
    pub(crate) output: OutputFormat,
    /// The command that restarts it, such as `ssh HOST sudo systemctl restart interlock-node` [default: you restart it]
    #[arg(last = true, value_name = "COMMAND")]
    pub(crate) command: Vec<String>,
}
