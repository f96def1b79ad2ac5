//! Arguments of the commands about all keys of an Ethereum network.

use crate::base::confirm::ConfirmArgs;
use crate::base::output::OutputFormat;
use crate::commands::key::args::OldClusterFlags;
use crate::operator::OperatorArgs;
use clap::{ArgGroup, Args};
use std::path::PathBuf;

/// Which network.
#[derive(Debug, Args)]
#[command(group(ArgGroup::new("which_network").required(true).args(["network", "genesis_validators_root"])))]
pub(crate) struct NetworkArgs {
    /// Ethereum network of the keys: mainnet, hoodi, sepolia, gnosis or chiado
    #[arg(long, value_name = "NAME")]
    pub(crate) network: Option<String>,
    /// Genesis validators root of any other Ethereum network, 64 hex digits
    #[arg(long, value_name = "HEX")]
    pub(crate) genesis_validators_root: Option<String>,
}

#[derive(Debug, Args)]
#[command(group(ArgGroup::new("which_keys").required(true).multiple(true).args(["keystores", "public_keys"])))]
#[command(group(ArgGroup::new("history").required(true).multiple(true).args(["eip3076", "never_signed"])))]
pub(crate) struct KeyAddAllArgs {
    #[command(flatten)]
    pub(crate) operator: OperatorArgs,
    /// Directory with EIP-2335 keystores, also in subdirectories named after the keys. Only public keys are read
    #[arg(long, value_name = "DIR")]
    pub(crate) keystores: Option<PathBuf>,
    /// File with the public keys: a list, deposit data, or the answer of a signer or key manager
    #[arg(long, value_name = "FILE")]
    pub(crate) public_keys: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) network: NetworkArgs,
    /// A signer that may use the keys; repeat for every signer. All of them sign at the same time
    #[arg(long = "signer", value_name = "SIGNER", required = true)]
    pub(crate) signers: Vec<String>,
    /// Signing history of the keys: slashing protection interchange of an Ethereum client (EIP-3076)
    #[arg(long, value_name = "FILE")]
    pub(crate) eip3076: Option<PathBuf>,
    /// The keys never signed anything, anywhere; with --eip3076, only those that are not in the file
    #[arg(long)]
    pub(crate) never_signed: bool,
    #[command(flatten)]
    pub(crate) old_cluster: OldClusterFlags,
    /// Current epoch of the network; no earlier epoch will be attested. Not needed with --network
    #[arg(long, value_name = "EPOCH")]
    pub(crate) epoch: Option<u64>,
    /// Prefix of the key names; the first 16 digits of the public key follow
    #[arg(long, value_name = "TEXT", default_value = "eth-")]
    pub(crate) name_prefix: String,
    #[command(flatten)]
    pub(crate) confirm: ConfirmArgs,
    #[command(flatten)]
    pub(crate) output: OutputFormat,
}

#[derive(Debug, Args)]
pub(crate) struct KeyImportAllArgs {
    #[command(flatten)]
    pub(crate) operator: OperatorArgs,
    #[command(flatten)]
    pub(crate) network: NetworkArgs,
    /// Slashing protection interchange of an Ethereum client (EIP-3076)
    #[arg(long, value_name = "FILE")]
    pub(crate) eip3076: PathBuf,
    /// Allow larger steps than max jump; watermarks never decrease again
    #[arg(long)]
    pub(crate) confirm_jump: bool,
    /// Reason, for the audit trail
    #[arg(long)]
    pub(crate) reason: String,
    #[command(flatten)]
    pub(crate) output: OutputFormat,
}

#[derive(Debug, Args)]
pub(crate) struct KeyFreezeAllArgs {
    #[command(flatten)]
    pub(crate) operator: OperatorArgs,
    #[command(flatten)]
    pub(crate) network: NetworkArgs,
    /// Reason, for the audit trail
    #[arg(long)]
    pub(crate) reason: String,
    #[command(flatten)]
    pub(crate) output: OutputFormat,
}

#[derive(Debug, Args)]
pub(crate) struct KeyUnfreezeAllArgs {
    #[command(flatten)]
    pub(crate) all: KeyFreezeAllArgs,
    /// Only keys that were frozen with exactly this reason
    #[arg(long, value_name = "REASON")]
    pub(crate) frozen_for: String,
    /// The keys signed nothing elsewhere since they were frozen, or you imported it. Without this option, a key that
    /// a signer gave up, or whose signing history was exported, stays frozen until an import raises it
    #[arg(long)]
    pub(crate) signed_nothing_elsewhere: bool,
}
