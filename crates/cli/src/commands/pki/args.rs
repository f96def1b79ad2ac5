//! Arguments of `interlock pki`.

use crate::base::output::OutputFormat;
use crate::operator::OperatorArgs;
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
    /// Create a private key on the machine that will use it, and a request for its certificate
    Request(PkiRequestArgs),
    /// Give requests to the guard cluster; repeat it to get their certificates
    Submit(PkiSubmitArgs),
    /// Sign the submitted requests; with --all, also renew every guard node, signer and agent
    Sign(PkiSignArgs),
    /// Revoke certificates, in ca.pem and in the guard cluster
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
    /// Make no key, but sign this file of `pki request`, and write the certificate beside it
    #[arg(long, value_name = "FILE")]
    pub(crate) request: Option<PathBuf>,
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
    /// Revoke every certificate of an owner, those before a renewal too: its role
    #[arg(long, requires = "name")]
    pub(crate) role: Option<String>,
    /// The owner's name; for a node, its id
    #[arg(long, requires = "role", conflicts_with_all = ["cert", "serial"])]
    pub(crate) name: Option<String>,
    /// Change only ca.pem, and do not contact the guard cluster
    #[arg(long, conflicts_with = "config")]
    pub(crate) offline: bool,
    #[command(flatten)]
    pub(crate) operator: OperatorArgs,
    #[command(flatten)]
    pub(crate) output: OutputFormat,
}

#[derive(Debug, Args)]
pub(crate) struct PkiRequestArgs {
    /// Where ROLE-NAME.key and ROLE-NAME.csr are created
    #[arg(long, value_name = "DIR", default_value = ".")]
    pub(crate) dir: PathBuf,
    /// What the owner may do: node, signer, operator, viewer or backup
    #[arg(long)]
    pub(crate) role: String,
    /// Name of the owner; for a node, its ID
    #[arg(long)]
    pub(crate) name: String,
    #[command(flatten)]
    pub(crate) output: OutputFormat,
}

#[derive(Debug, Args)]
pub(crate) struct PkiSubmitArgs {
    /// Files of `pki request`: for signers within your keys, or for your own next certificate
    #[arg(value_name = "FILE", required = true)]
    pub(crate) files: Vec<PathBuf>,
    #[command(flatten)]
    pub(crate) operator: OperatorArgs,
    #[command(flatten)]
    pub(crate) output: OutputFormat,
}

#[derive(Debug, Args)]
#[command(group(ArgGroup::new("ca").required(true).args(["dir", "with"])))]
pub(crate) struct PkiSignArgs {
    /// Directory of the CA
    #[arg(long, value_name = "PKI")]
    pub(crate) dir: Option<PathBuf>,
    /// Your own CA: this program gets the names as arguments and a request on stdin, and prints the certificate
    #[arg(long, value_name = "PROGRAM", conflicts_with = "valid_days")]
    pub(crate) with: Option<PathBuf>,
    /// Also renew every guard node, signer and agent, and your own certificate. Exit code 3: one is not renewed
    #[arg(long)]
    pub(crate) all: bool,
    /// Renew only the certificates that expire within this time
    #[arg(long, value_name = "DAYS", requires = "all")]
    pub(crate) within_days: Option<u32>,
    /// How long the new certificates are valid
    #[arg(long, value_name = "DAYS", default_value_t = 365, value_parser = clap::value_parser!(u32).range(1..=3650))]
    pub(crate) valid_days: u32,
    /// How long each process may take to use its new certificate
    #[arg(long, value_name = "SECONDS", default_value_t = 90, value_parser = clap::value_parser!(u64).range(..=86400))]
    pub(crate) wait: u64,
    #[command(flatten)]
    pub(crate) operator: OperatorArgs,
    #[command(flatten)]
    pub(crate) output: OutputFormat,
}
