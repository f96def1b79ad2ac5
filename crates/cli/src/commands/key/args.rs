//! Arguments of `interlock key`.

use crate::base::confirm::ConfirmArgs;
use crate::base::output::OutputFormat;
use crate::commands::key::all::args::{
    KeyAddAllArgs, KeyFreezeAllArgs, KeyImportAllArgs, KeyUnfreezeAllArgs, NetworkArgs,
};
use crate::commands::key::check_stopped::KeyCheckStoppedArgs;
use crate::commands::key::explain::args::KeyExplainArgs;
use crate::operator::protocol_name::ProtocolName;
use crate::operator::signing_history::ClaimFlags;
use crate::operator::{OperatorArgs, key_name};
use clap::{ArgGroup, Args, Subcommand, ValueEnum};
use interlock_core::ClusterId;
use std::path::PathBuf;

#[derive(Debug, Subcommand)]
pub(crate) enum KeyCommand {
    /// Add a key
    Add(KeyAddArgs),
    /// Read public key, chain ID and last signature of a stopped CometBFT validator, for `key add --validator`
    ReadValidator {
        /// Home directory of the stopped node, which contains `config` and `data`
        #[arg(long, value_name = "DIR")]
        home: PathBuf,
        /// The key never signed anything, anywhere
        #[arg(long)]
        never_signed: bool,
    },
    /// Check in new blocks of a CometBFT chain that a validator has stopped signing
    CheckStopped(KeyCheckStoppedArgs),
    /// List all keys
    List {
        #[command(flatten)]
        operator: OperatorArgs,
        #[command(flatten)]
        output: OutputFormat,
    },
    /// Show one key
    Show {
        /// Name of the key, or the public key of an Ethereum validator
        #[arg(value_parser = key_name)]
        name: String,
        #[command(flatten)]
        operator: OperatorArgs,
        #[command(flatten)]
        output: OutputFormat,
    },
    /// Show whether the next request of a key would be approved, by which rule, and what to do
    Explain(KeyExplainArgs),
    /// Change the settings of a key
    Policy(KeyPolicyArgs),
    /// Set the signers that may hold a key's lease
    Signers(KeySignersArgs),
    /// Pass a key to another team; it keeps its name
    Team(super::team::KeyTeamArgs),
    /// Stop a key until `key unfreeze`
    Freeze(KeyReasonArgs),
    /// Let a frozen key sign again
    Unfreeze(KeyUnfreezeArgs),
    /// Stop a key permanently
    Retire(KeyRetireArgs),
    /// Remove a key that never signed here, to add it again with other settings
    Remove(KeyRemoveArgs),
    /// Let a quarantined key sign again after a restore
    LiftQuarantine(KeyLiftArgs),
    /// Raise the watermark of a key to what it signed elsewhere
    Import(KeyImportArgs),
    /// Print the signing history of a key, for another cluster or signer
    Export(KeyExportArgs),
    /// Add all keys of Ethereum validators, shared by their signers
    AddAll(KeyAddAllArgs),
    /// Raise the watermarks of all keys of an Ethereum network from one file
    ImportAll(KeyImportAllArgs),
    /// Print the signing history of all keys of an Ethereum network as one file (EIP-3076)
    ExportAll {
        #[command(flatten)]
        operator: OperatorArgs,
        #[command(flatten)]
        network: NetworkArgs,
    },
    /// Stop all keys of an Ethereum network until `key unfreeze-all`
    FreezeAll(KeyFreezeAllArgs),
    /// Let frozen keys of an Ethereum network sign again
    UnfreezeAll(KeyUnfreezeAllArgs),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum OnOff {
    On,
    Off,
}

fn cluster_id(text: &str) -> Result<ClusterId, &'static str> {
    let id = hex::FromHex::from_hex(text).map(ClusterId);
    id.map_err(|_| "use the 32 hex digits that `interlock cluster status` shows")
}

/// What is said of a key that is added after a restore.
#[derive(Debug, Clone, Copy, Default, Args)]
pub(crate) struct OldClusterFlags {
    /// After a restore of the guard cluster: the key never was in the old cluster, so it can sign immediately.
    /// Otherwise, it begins quarantined
    #[arg(long, conflicts_with = "covers_old_cluster")]
    pub(crate) never_in_old_cluster: bool,
    /// After a restore of the guard cluster: the signing history includes everything that the key signed in the old
    /// cluster, until the loss
    #[arg(long)]
    pub(crate) covers_old_cluster: bool,
    /// ID of the restored cluster that these statements are for; any other cluster refuses them. Without it, a key
    /// with --never-in-old-cluster is quarantined until each of its signers has enrolled there
    #[arg(long, value_name = "HEX", value_parser = cluster_id)]
    pub(crate) cluster_id: Option<ClusterId>,
}

/// Settings; what is not given keeps its value, or the default of a new key.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Args)]
pub(crate) struct PolicyFlags {
    /// Largest step of the height in one approval or import
    #[arg(long, value_name = "HEIGHTS")]
    pub(crate) max_jump: Option<u64>,
    /// CometBFT keys: whether another signer or validator node must respect the locked block
    #[arg(long, value_enum)]
    pub(crate) lock_rule: Option<OnOff>,
    /// Heights in a reserved window, 0 to 8
    #[arg(long, value_name = "HEIGHTS")]
    pub(crate) window_heights: Option<u64>,
    /// Use an identity lease, for a chain that signs inside its node. It ends this long after the last renewal, 1000
    /// to 600000. Generic keys only
    #[arg(long, value_name = "MS")]
    pub(crate) lease_ttl: Option<u32>,
    /// Whether all signers use the key at the same time, without a lease. Not for CometBFT keys
    #[arg(long, value_enum, conflicts_with_all = ["lease_ttl", "window_heights"])]
    pub(crate) shared: Option<OnOff>,
}

#[derive(Debug, Clone, Args)]
pub(crate) struct KeyAddArgs {
    #[command(flatten)]
    pub(crate) operator: OperatorArgs,
    #[command(flatten)]
    pub(crate) key: NewKey,
    #[command(flatten)]
    pub(crate) output: OutputFormat,
}

/// A key, and where its signing history is.
#[derive(Debug, Clone, Default, Args)]
pub(crate) struct NewKey {
    /// Name of the key in this cluster
    #[arg(long)]
    pub(crate) name: String,
    /// Keys file of `interlock apply`. It gives all but the signing history
    #[arg(long, value_name = "FILE")]
    #[arg(conflicts_with_all = ["protocol", "chain_id", "genesis_validators_root", "public_key", "signers", "PolicyFlags"])]
    pub(crate) from: Option<PathBuf>,
    /// Signing protocol of the key
    #[arg(long, value_enum, default_value = "cometbft")]
    pub(crate) protocol: ProtocolName,
    /// The stopped CometBFT validator that signed until now: its home directory, or the output of `interlock key
    /// read-validator`. Contains the public key, the chain ID and the signing history
    #[arg(long, value_name = "PATH", conflicts_with = "genesis_validators_root")]
    pub(crate) validator: Option<PathBuf>,
    /// State file of the old signer: CometBFT, tmkms, Horcrux or cosmos/kms. Repeat for each cosigner of Horcrux;
    /// the newest counts. Tezos keys: the directory of octez-signer or Signatory, or its watermark files
    #[arg(long, value_name = "FILE", conflicts_with_all = ["validator", "genesis_validators_root"])]
    pub(crate) state: Vec<PathBuf>,
    /// Chain ID, exactly as in the chain's genesis
    #[arg(long, required_unless_present_any = ["genesis_validators_root", "validator", "from"])]
    pub(crate) chain_id: Option<String>,
    /// Only for a CometBFT test network that restarts under its old chain ID: 1, and one more after each restart.
    /// You cannot set it later
    #[arg(long, value_name = "NUMBER", conflicts_with = "from")]
    pub(crate) testnet_run: Option<std::num::NonZeroU32>,
    /// Genesis validators root of the Ethereum network, 64 hex digits
    #[arg(long, value_name = "HEX", conflicts_with = "chain_id")]
    pub(crate) genesis_validators_root: Option<String>,
    /// Public key. CometBFT: what `show-validator` prints, or its base64; Tezos: as `octez-client show address` prints
    /// it; others: hex digits
    #[arg(long, value_name = "KEY", required_unless_present_any = ["validator", "from"])]
    pub(crate) public_key: Option<String>,
    /// A signer that may hold the lease; repeat, highest priority first
    #[arg(long = "signer", value_name = "SIGNER", required_unless_present = "from")]
    pub(crate) signers: Vec<String>,
    #[command(flatten)]
    pub(crate) policy: PolicyFlags,
    #[command(flatten)]
    pub(crate) claim: ClaimFlags,
    #[command(flatten)]
    pub(crate) old_cluster: OldClusterFlags,
    /// CometBFT keys: RPC of a node of the chain, to check height and chain ID
    #[arg(long, value_name = "http://HOST:PORT")]
    pub(crate) comet_rpc: Option<String>,
    #[command(flatten)]
    pub(crate) confirm: ConfirmArgs,
}

#[derive(Debug, Args)]
pub(crate) struct KeyReasonArgs {
    /// Name of the key
    #[arg(value_parser = key_name)]
    pub(crate) name: String,
    #[command(flatten)]
    pub(crate) operator: OperatorArgs,
    /// Reason, for the audit trail
    #[arg(long)]
    pub(crate) reason: String,
    #[command(flatten)]
    pub(crate) output: OutputFormat,
}

#[derive(Debug, Args)]
pub(crate) struct KeyUnfreezeArgs {
    #[command(flatten)]
    pub(crate) key: KeyReasonArgs,
    /// Sign without waiting for the chain; also for a key that waits already. If a copy still runs, both sign
    #[arg(long)]
    pub(crate) skip_wait: bool,
}

#[derive(Debug, Args)]
pub(crate) struct KeyRetireArgs {
    #[command(flatten)]
    pub(crate) key: KeyReasonArgs,
    /// Retire the key although its validator is in the validator set, and will miss every block
    #[arg(long)]
    pub(crate) even_if_in_set: bool,
    #[command(flatten)]
    pub(crate) confirm: ConfirmArgs,
}

#[derive(Debug, Args)]
pub(crate) struct KeyRemoveArgs {
    #[command(flatten)]
    pub(crate) key: KeyReasonArgs,
    #[command(flatten)]
    pub(crate) confirm: ConfirmArgs,
}

#[derive(Debug, Args)]
pub(crate) struct KeyPolicyArgs {
    /// Name of the key
    #[arg(value_parser = key_name)]
    pub(crate) name: String,
    #[command(flatten)]
    pub(crate) operator: OperatorArgs,
    #[command(flatten)]
    pub(crate) policy: PolicyFlags,
    /// Reason, for the audit trail
    #[arg(long)]
    pub(crate) reason: String,
    #[command(flatten)]
    pub(crate) output: OutputFormat,
}

#[derive(Debug, Args)]
pub(crate) struct KeySignersArgs {
    /// Name of the key
    #[arg(value_parser = key_name)]
    pub(crate) name: String,
    #[command(flatten)]
    pub(crate) operator: OperatorArgs,
    /// A signer that may hold the lease; repeat, highest priority first. A holder that is not listed loses the lease
    #[arg(long = "signer", value_name = "SIGNER", required_unless_present_any = ["add", "remove", "primary", "no_primary"])]
    pub(crate) signers: Vec<String>,
    /// Add this signer with the lowest priority
    #[arg(long, value_name = "SIGNER", conflicts_with = "signers")]
    pub(crate) add: Vec<String>,
    /// Remove this signer. If it is the holder, it loses the lease
    #[arg(long, value_name = "SIGNER", conflicts_with = "signers")]
    pub(crate) remove: Vec<String>,
    /// The lease returns to this signer once it has been ready for a while
    #[arg(long, value_name = "SIGNER", conflicts_with_all = ["signers", "add", "remove"])]
    pub(crate) primary: Option<String>,
    /// The lease no longer returns to any signer
    #[arg(long, conflicts_with_all = ["signers", "add", "remove", "primary"])]
    pub(crate) no_primary: bool,
    /// Reason, for the audit trail
    #[arg(long)]
    pub(crate) reason: String,
    #[command(flatten)]
    pub(crate) confirm: ConfirmArgs,
    #[command(flatten)]
    pub(crate) output: OutputFormat,
}

/// What speaks for the lifting: a person's word, or the chain's.
#[derive(Debug, Args)]
#[command(group(ArgGroup::new("proof").required(true).args(["attestation", "comet_rpc", "never_in_old_cluster"])))]
pub(crate) struct KeyLiftArgs {
    /// Name of the key
    #[arg(required_unless_present = "all", value_parser = key_name)]
    pub(crate) name: Option<String>,
    /// Lift the quarantines of all keys. Frozen keys stay frozen
    #[arg(long, requires = "cluster_id", conflicts_with_all = ["name", "comet_rpc", "never_in_old_cluster"])]
    pub(crate) all: bool,
    /// ID of the restored cluster that this command is for; any other cluster refuses it
    #[arg(long, value_name = "HEX", value_parser = cluster_id)]
    pub(crate) cluster_id: Option<ClusterId>,
    /// A signer whose state directory is lost, so that it cannot report what it signed; repeat for each
    #[arg(long = "lost-signer", value_name = "NAME", requires = "cluster_id")]
    pub(crate) lost_signers: Vec<String>,
    /// The unconfirmed position of the restore or of a report is correct: apply it. Watermarks never decrease again
    #[arg(long)]
    pub(crate) confirm_jump: bool,
    /// That position was wrong. If you stated it, the key then needs the watermarks of all its signers, or `key import`
    #[arg(long, requires = "cluster_id", conflicts_with = "confirm_jump")]
    pub(crate) discard_jump: bool,
    #[command(flatten)]
    pub(crate) operator: OperatorArgs,
    /// How you fenced the old nodes and signers, and how you know that the key was not frozen, retired or moved
    /// elsewhere after the backup; stays in the audit trail
    #[arg(long, value_name = "TEXT")]
    pub(crate) attestation: Option<String>,
    /// Only for a key that was added after the restore: it never was in the old cluster
    #[arg(long)]
    pub(crate) never_in_old_cluster: bool,
    /// CometBFT keys: RPC of a node of the chain, to check that the newest blocks lack signatures of the key. This
    /// cannot detect a paused signer: fence the old nodes and signers too
    #[arg(long, value_name = "http://HOST:PORT")]
    pub(crate) comet_rpc: Option<String>,
    /// How many of the newest blocks to check, 10 to 1000
    #[arg(
        long,
        value_name = "N",
        default_value_t = 100,
        conflicts_with = "attestation",
        value_parser = clap::value_parser!(u64).range(10..=1000)
    )]
    pub(crate) blocks: u64,
    #[command(flatten)]
    pub(crate) output: OutputFormat,
}

#[derive(Debug, Args)]
pub(crate) struct KeyImportArgs {
    /// Name of the key
    #[arg(value_parser = key_name)]
    pub(crate) name: String,
    #[command(flatten)]
    pub(crate) operator: OperatorArgs,
    /// State file of the old signer: CometBFT, tmkms, Horcrux or cosmos/kms. Repeat for each cosigner of Horcrux;
    /// the newest counts. Tezos keys: the directory of octez-signer or Signatory, or its watermark files
    #[arg(long, value_name = "FILE", group = "state_file")]
    pub(crate) state: Vec<PathBuf>,
    /// priv_validator_state.json of a CometBFT node, or the state file of Horcrux or cosmos/kms
    #[arg(long, value_name = "FILE", group = "state_file")]
    pub(crate) cometbft_state: Option<PathBuf>,
    /// State file of tmkms
    #[arg(long, value_name = "FILE", group = "state_file")]
    pub(crate) tmkms_state: Option<PathBuf>,
    /// Slashing protection interchange of an Ethereum client (EIP-3076)
    #[arg(long, value_name = "FILE", group = "state_file")]
    pub(crate) eip3076: Option<PathBuf>,
    /// Allow a larger step than max jump; watermarks never decrease again
    #[arg(long)]
    pub(crate) confirm_jump: bool,
    /// Reason, for the audit trail
    #[arg(long)]
    pub(crate) reason: String,
    #[command(flatten)]
    pub(crate) claim: ClaimFlags,
    #[command(flatten)]
    pub(crate) output: OutputFormat,
}

/// Form of an export.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, ValueEnum)]
pub(crate) enum ExportForm {
    /// One line of JSON, for `backup restore --claims`
    #[default]
    Claim,
    /// priv_validator_state.json of a CometBFT node
    Cometbft,
    /// State file of tmkms
    Tmkms,
    /// Slashing protection interchange for an Ethereum client (EIP-3076)
    Eip3076,
}

#[derive(Debug, Args)]
pub(crate) struct KeyExportArgs {
    /// Name of the key
    #[arg(value_parser = key_name)]
    pub(crate) name: String,
    #[command(flatten)]
    pub(crate) operator: OperatorArgs,
    /// Form of the export. Files for other signers are only written of a key that is frozen or retired
    #[arg(long, value_enum, default_value_t)]
    pub(crate) form: ExportForm,
}
