//! `interlock pki`: certificates for the guard nodes, signers and people of a cluster.

pub(crate) mod args;
mod authority;
mod publish;
mod renew;
mod request;
mod revoke;
mod show;
mod sign;

pub(crate) use authority::{create_authority, file_stem, issue_certificate, read_authority, read_file};
pub(crate) use publish::{Issuing, record_own};
pub(crate) use renew::{issue_to, issued, renew_all, revoke_serials};

use crate::base::error::{CliError, PkiError};
use crate::base::output::{self, OutputFormat};
use crate::operator::wrong_option;
use args::{PkiCommand, PkiIssueArgs};
use interlock_core::KeyPattern;
use interlock_core::text::word;
use interlock_proto::{Identity, Role};
use serde::Serialize;
use std::collections::BTreeSet;
use std::path::Path;

const DAY_SECONDS: i64 = 24 * 60 * 60;

/// The JSON answer about the certificate of a CA or an owner, as it is on the disk now. People read the notes on stderr
/// instead. Programs rely on the JSON names. It contains the path of the private key, but never the key.
#[derive(Debug, Serialize)]
pub(crate) struct MadeView {
    /// Whether the certificate is new. False if a renewal was not due.
    made: bool,
    certificate: String,
    key: String,
    /// `<name>.<role>.interlock`; null for a CA.
    owner: Option<String>,
    /// The patterns of a limited certificate; null: no limit.
    keys: Option<Vec<String>>,
    serial: String,
    fingerprint: String,
    /// Seconds since 1970.
    expires_at: i64,
    /// Path of the previous certificate. It is still valid, unless it had another limit.
    replaced: Option<String>,
    /// Serial numbers of the owner's certificates that had another limit.
    revoked: Vec<String>,
    /// Where the certificate and its key belong. Only with `--all`.
    #[serde(skip_serializing_if = "Option::is_none")]
    copy_to: Option<String>,
}

impl MadeView {
    fn read(path: &Path) -> Result<Self, CliError> {
        let facts = renew::first_facts(path)?;
        Ok(Self {
            made: true,
            certificate: path.display().to_string(),
            key: path.with_extension("key").display().to_string(),
            keys: facts.owner.as_ref().ok().and_then(Identity::patterns),
            owner: facts.owner.ok().map(|owner| owner.dns_name()),
            serial: facts.serial,
            fingerprint: facts.fingerprint,
            expires_at: facts.until_unix_seconds,
            replaced: None,
            revoked: Vec::new(),
            copy_to: None,
        })
    }
}

pub(crate) async fn run(command: &PkiCommand) -> Result<(), CliError> {
    match command {
        PkiCommand::Init { dir, valid_days, output } => init(dir, *valid_days, *output),
        PkiCommand::Issue(args) => {
            let owner = parse_identity(&args.role, &args.name)?;
            make(&args.dir, &owner, args.output, || issue(args, owner.clone())).await
        }
        PkiCommand::Renew(args) => {
            let (role, name) = (args.role.as_deref(), args.name.as_deref());
            let owner = parse_identity(role.unwrap_or_default(), name.unwrap_or_default())?;
            make(&args.dir, &owner, args.output, || renew::renew(args, &owner)).await
        }
        PkiCommand::Request(args) => request::request(args),
        PkiCommand::Submit(args) => request::submit(args).await,
        PkiCommand::Sign(args) => sign::run(args).await,
        PkiCommand::Revoke(args) => revoke::run(args).await,
        PkiCommand::Show { dir, cert, output } => show::show(dir.as_deref(), cert.as_deref(), *output),
    }
}

fn init(dir: &Path, valid_days: u32, format: OutputFormat) -> Result<(), CliError> {
    let certificate = create_authority(dir, valid_days)?;
    output::note(&format!(
        "created {}; keep ca.key offline: it can create operator certificates",
        certificate.display()
    ));
    output::show(format, &MadeView::read(&certificate)?, |_| String::new())
}

async fn make(
    directory: &Path,
    owner: &Identity,
    format: OutputFormat,
    certify: impl FnOnce() -> Result<MadeView, CliError>,
) -> Result<(), CliError> {
    let issuing = Issuing::begin(directory, Some(owner)).await;
    let view = certify()?;
    output::show(format, &view, |_| String::new())?;
    issuing.finish(&[view]).await
}

fn issue(args: &PkiIssueArgs, owner: Identity) -> Result<MadeView, CliError> {
    let identity = with_limit(owner, &args.keys)?;
    let certificate = match &args.request {
        Some(path) => {
            let csr = request::read_csr(path)?;
            if file_stem(&csr.owner) != file_stem(&identity) {
                let problem =
                    format!("{} is the request of {}, not of {identity}", path.display(), csr.owner);
                return Err(wrong_option("--request", problem));
            }
            request::write_beside(
                path,
                &authority::sign_request(&args.dir, &csr, &identity, args.valid_days)?,
            )?
        }
        None => issue_certificate(&args.dir, &identity, args.valid_days)?,
    };
    output::note(&format!("created {} for {}", certificate.display(), describe(&identity)));

    // An operator may have deleted the owner's files, but not the certificates from before a renewal.
    let revoked = renew::revoke_other_limits(&args.dir, &identity)?;
    note_other_roles(&args.dir, &identity)?;
    Ok(MadeView { revoked, ..MadeView::read(&certificate)? })
}

/// One person can need two roles, such as a viewer for a browser. So a new role replaces no other one.
fn note_other_roles(directory: &Path, owner: &Identity) -> Result<(), CliError> {
    let valid = renew::valid_for_name(directory, owner)?.into_iter().map(|(other, _)| other);
    let others = valid.filter(|other| other.role != owner.role);
    for role in others.map(|other| other.role.to_string()).collect::<BTreeSet<_>>() {
        output::note(&format!(
            "{name} keeps the role {role}; to end it, run `interlock pki revoke --dir {} --role {role} --name {name}`",
            word(directory.display()),
            name = owner.name
        ));
    }
    Ok(())
}

/// Without `--key`, the identity keeps the limit that it has.
fn with_limit(identity: Identity, keys: &[KeyPattern]) -> Result<Identity, PkiError> {
    if keys.is_empty() { Ok(identity) } else { Ok(identity.limited_to(keys.to_vec())?) }
}

fn describe(identity: &Identity) -> String {
    match identity.patterns() {
        Some(patterns) => format!("{}, with the keys {}", identity.dns_name(), patterns.join(", ")),
        None => identity.dns_name(),
    }
}

pub(crate) fn random<const N: usize>() -> Result<[u8; N], PkiError> {
    let mut bytes = [0; N];
    getrandom::fill(&mut bytes).map_err(|error| PkiError::Random(error.to_string()))?;
    Ok(bytes)
}

pub(crate) fn parse_identity(role: &str, name: &str) -> Result<Identity, PkiError> {
    let identity = Identity::new(name, role.parse()?)?;
    // "01" and "1" would be two names for one node.
    let canonical = identity.node_id().is_some_and(|id| id > 0 && id.to_string() == identity.name);
    if identity.role == Role::Node && !canonical {
        return Err(PkiError::NodeId(name.to_owned()));
    }
    Ok(identity)
}
