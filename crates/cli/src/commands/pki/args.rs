//! Arguments of `interlock pki`.

use crate::base::output::OutputFormat;
use clap::{ArgGroup, Args, Subcommand};
use interlock_core::KeyPattern;
use std::path::PathBuf;

#[derive(Debug, Subcommand)]
pub(crate) enum PkiCommand {
    /// Create a CA: ca.pem and ca.key
    Init {
        /// Directory of the CA; created if it does not exist
        #[arg(long, value_name = "PKI")]
        dir: PathBuf,
        /// How long the CA is valid
        #[arg(long, value_name = "DAYS", default_value_t = 3650, value_parser = clap::value_parser!(u32).range(1..=36500))]
        valid_days: u32,
        #[command(flatten)]
        output: OutputFormat,
    },
    /// Issue a certificate: ROLE-NAME.pem and ROLE-NAME.key
    Issue(PkiIssueArgs),
    /// Replace a certificate by a new one with a new key; the old one stays valid, unless the limit changes
    Renew(PkiRenewArgs),
    /// Revoke certificates: ca.pem contains the list
    Revoke(PkiRevokeArgs),
    /// Show certificates: owner, expiry and revocation
    #[command(group(ArgGroup::new("where").required(true).args(["dir", "cert"])))]
    Show {
        /// Directory of the CA: all certificates in it
        #[arg(long, value_name = "PKI")]
        dir: Option<PathBuf>,
        /// The certificates in one file
        #[arg(long, value_name = "FILE")]
        cert: Option<PathBuf>,
        #[command(flatten)]
        output: OutputFormat,
    },
}

#[derive(Debug, Args)]
pub(crate) struct PkiIssueArgs {
    /// Directory of the CA
    #[arg(long, value_name = "PKI")]
    pub(crate) dir: PathBuf,
    /// What the owner may do: node, signer, operator, viewer or backup
    #[arg(long)]
    pub(crate) role: String,
    /// Name of the owner; for a node, its ID
    #[arg(long)]
    pub(crate) name: String,
    /// Limit an operator or viewer to this key; `*` stands for any text. Repeat it for more keys [default: all keys]
    #[arg(long = "key", value_name = "PATTERN")]
    pub(crate) keys: Vec<KeyPattern>,
    /// How long the certificate is valid
    #[arg(long, value_name = "DAYS", default_value_t = 365, value_parser = clap::value_parser!(u32).range(1..=3650))]
    pub(crate) valid_days: u32,
    #[command(flatten)]
    pub(crate) output: OutputFormat,
}

#[derive(Debug, Args)]
pub(crate) struct PkiRenewArgs {
    /// Directory of the CA
    #[arg(long, value_name = "PKI")]
    pub(crate) dir: PathBuf,
    /// Role of the owner: node, signer, operator, viewer or backup
    #[arg(long, required_unless_present = "all")]
    pub(crate) role: Option<String>,
    /// Name of the owner; for a node, its ID
    #[arg(long, required_unless_present = "all")]
    pub(crate) name: Option<String>,
    /// Renew every certificate in the directory that is not revoked, and show where to copy each one
    #[arg(long, conflicts_with_all = ["role", "name"])]
    pub(crate) all: bool,
    /// New limit, as in `pki issue`; it revokes certificates with another [default: the limit of the old certificate]
    #[arg(long = "key", value_name = "PATTERN", conflicts_with = "all")]
    pub(crate) keys: Vec<KeyPattern>,
    /// How long the new certificate is valid
    #[arg(long, value_name = "DAYS", default_value_t = 365, value_parser = clap::value_parser!(u32).range(1..=3650))]
    pub(crate) valid_days: u32,
    /// Do nothing while the old certificate is valid for longer than this
    #[arg(long, value_name = "DAYS")]
    pub(crate) within_days: Option<u32>,
    #[command(flatten)]
    pub(crate) output: OutputFormat,
}

#[derive(Debug, Args)]
#[command(group(ArgGroup::new("which").required(true).args(["cert", "serial", "role"])))]
pub(crate) struct PkiRevokeArgs {
    /// Directory of the CA
    #[arg(long, value_name = "PKI")]
    pub(crate) dir: PathBuf,
    /// Revoke this certificate
    #[arg(long, value_name = "FILE")]
    pub(crate) cert: Option<PathBuf>,
    /// Revoke the certificate with this serial number, in hex as `pki show` prints it
    #[arg(long, value_name = "HEX")]
    pub(crate) serial: Option<String>,
    /// Revoke every certificate of an owner that lies in the directory, those before a renewal too: its role
    #[arg(long, requires = "name")]
    pub(crate) role: Option<String>,
    /// The owner's name; for a node, its id
    #[arg(long, requires = "role", conflicts_with_all = ["cert", "serial"])]
    pub(crate) name: Option<String>,
    #[command(flatten)]
    pub(crate) output: OutputFormat,
}
