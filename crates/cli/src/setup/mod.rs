//! `interlock setup`: creates certificates and configurations for a whole cluster, one directory for each machine.
//!
//! It creates all files or none, and overwrites nothing. It writes to a draft directory first, and renames it at the
//! end.

pub(crate) mod args;
mod config_files;
mod key_stores;
mod machines;
mod other_signer;

use crate::error::CliError;
use crate::new_files::{NewFile, NewFileError, create_all, sync_directory};
use crate::operator::wrong_argument;
use crate::output;
use crate::pki::{self, PkiError};
use args::{GuardArg, SetupArgs, SignerArg};
use interlock_core::ClusterId;
use interlock_disk::directory_of;
use interlock_proto::{Identity, Role};
use other_signer::ConvertedConfig;
use serde::Serialize;
use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};

/// The CA is valid for longer than the certificates that it issues.
const AUTHORITY_DAYS: u32 = 3_650;
/// Directory of the CA, inside the directory of the cluster.
const AUTHORITY: &str = "authority";

/// A configuration and its certificate, for a machine or a person.
struct Share {
    /// Name of the directory to copy. The parts of one machine can share it.
    directory: String,
    identity: Identity,
    file: &'static str,
    text: String,
}

pub(crate) fn run(args: &SetupArgs) -> Result<(), CliError> {
    let mut cluster = [0; 16];
    getrandom::fill(&mut cluster).map_err(|error| PkiError::Random(error.to_string()))?;
    let cluster = ClusterId(cluster);
    let from = args.from.as_deref();
    let signers = args.machines.len() + args.signers.len();
    let converted = from.map(|path| other_signer::read(path, args.key.as_ref(), signers)).transpose()?;
    let shares = shares(args, cluster, converted.as_ref())?;
    if args.dir.symlink_metadata().is_ok() {
        return Err(PkiError::from(NewFileError::Exists { path: args.dir.clone() }).into());
    }
    let draft = draft_of(&args.dir);
    let made = make(&draft, &shares, args.valid_days)
        .and_then(|()| fs::rename(&draft, &args.dir).map_err(|source| write_error(&args.dir, source)));
    if let Err(error) = made {
        // If this fails, the draft remains. Its name shows what it is, and the next attempt uses another name.
        let _best_effort = fs::remove_dir_all(&draft);
        return Err(error);
    }
    sync(directory_of(&args.dir))?;
    report_created(args, &shares);
    converted.iter().flat_map(|converted| &converted.remarks).for_each(|remark| output::note(remark));
    output::show(args.output, &SetupView::of(args, cluster, &shares), |_| String::new())
}

/// The created files. Programs rely on the JSON names.
#[derive(Debug, Serialize)]
struct SetupView {
    cluster_id: String,
    /// Directory of the CA. Keep it offline.
    authority: String,
    shares: Vec<ShareView>,
}

#[derive(Debug, Serialize)]
struct ShareView {
    /// `<name>.<role>.interlock`.
    owner: String,
    /// Directory to copy to the owner's machine.
    directory: String,
    /// Name of the configuration file in it.
    configuration: &'static str,
}

impl SetupView {
    fn of(args: &SetupArgs, cluster: ClusterId, shares: &[Share]) -> Self {
        let path = |name: &str| args.dir.join(name).display().to_string();
        let share = |share: &Share| ShareView {
            owner: share.identity.dns_name(),
            directory: path(&share.directory),
            configuration: share.file,
        };
        Self {
            cluster_id: cluster.to_string(),
            authority: path(AUTHORITY),
            shares: shares.iter().map(share).collect(),
        }
    }
}

/// The draft is beside the final directory, so that a rename completes it.
fn draft_of(directory: &Path) -> PathBuf {
    // Remove a slash at the end. With it, the draft would be inside the final directory.
    let mut draft = directory.components().as_path().as_os_str().to_owned();
    draft.push(format!(".{}.new", std::process::id()));
    PathBuf::from(draft)
}

/// The sections about the other signers, for the signer at this place.
fn cosigners(args: &SetupArgs, signers: &[SignerArg], place: usize) -> String {
    // Only machines have a known host.
    let host = |place: usize| args.machines.get(place).map_or(&*signers[place].name, |machine| &machine.host);
    let others = (0..signers.len()).filter(|other| *other != place);
    config_files::cosigners(host(place), others.map(|other| (&*signers[other].name, host(other))))
}

/// The files of all owners, or an error about the arguments.
fn shares(
    args: &SetupArgs,
    cluster: ClusterId,
    converted: Option<&ConvertedConfig>,
) -> Result<Vec<Share>, CliError> {
    let guards =
        &if args.machines.is_empty() { args.guards.clone() } else { machines::guards(&args.machines) };
    check_guards(guards)?;
    // Machines with a guard node and a signer come first, and have one directory for both.
    let homes: Vec<String> = args.machines.iter().map(machines::directory).collect();
    let mut shares = Vec::new();
    for (place, guard) in guards.iter().enumerate() {
        let text = config_files::node(guard, guards, cluster, &args.data_dir, args.longest_rtt_ms);
        shares.push(Share {
            directory: homes.get(place).cloned().unwrap_or_else(|| format!("guard-{}", guard.id)),
            identity: identity(&guard.id.to_string(), Role::Node)?,
            file: "node.toml",
            text,
        });
    }
    let signers = args.machines.iter().map(machines::signer).chain(args.signers.iter().cloned());
    let signers: Vec<SignerArg> = signers.collect();
    for (place, signer) in signers.iter().enumerate() {
        let keys = match converted {
            Some(converted) => converted.sections(&signer.name, place, signers.len()),
            None => config_files::key(signer, args.key.as_ref()),
        };
        let is_split = converted.is_some_and(|converted| converted.is_split);
        let cosigners = if is_split { cosigners(args, &signers, place) } else { String::new() };
        shares.push(Share {
            directory: homes.get(place).cloned().unwrap_or_else(|| format!("signer-{}", signer.name)),
            identity: identity(&signer.name, Role::Signer)?,
            file: "signer.toml",
            text: config_files::signer(
                signer,
                guards,
                &cosigners,
                &keys,
                &args.data_dir,
                args.longest_rtt_ms,
            ),
        });
    }
    // A machine can read the state of the guard cluster, and change nothing.
    let people = args.operators.iter().map(|name| (name, Role::Operator, None));
    let people = people.chain(args.viewers.iter().map(|name| (name, Role::Viewer, None)));
    let on_machines = args.machines.iter().zip(homes).map(|(on, home)| (&on.name, Role::Viewer, Some(home)));
    for (name, role, home) in people.chain(on_machines) {
        let certificate = format!("{role}-{name}");
        shares.push(Share {
            identity: identity(name, role)?,
            file: "operator.toml",
            text: config_files::operator(&certificate, guards),
            directory: home.unwrap_or(certificate),
        });
    }
    let names: BTreeSet<String> = shares.iter().map(Share::certificate).collect();
    if names.len() < shares.len() {
        return Err(argument("--machine, --signer, --operator, --viewer", "a name is repeated"));
    }
    if args.data_dir.is_relative()
        || args.data_dir.to_str().is_none_or(|path| path.contains(['"', '\\', '\n']))
    {
        return Err(argument("--data-dir", "give an absolute path of letters, digits and / . _ -"));
    }
    Ok(shares)
}

/// An even number of guard nodes tolerates no more failures than one node less. Two nodes tolerate none.
fn check_guards(guards: &[GuardArg]) -> Result<(), CliError> {
    if !matches!(guards.len(), 1 | 3 | 5) {
        let problem = format!("there are {}: give 3 or 5 (1 only for tests)", guards.len());
        return Err(argument("--guard, --machine", &problem));
    }
    let ids: BTreeSet<u64> = guards.iter().map(|guard| guard.id).collect();
    let hosts: BTreeSet<&str> = guards.iter().map(|guard| guard.host.as_str()).collect();
    if ids.len() < guards.len() || hosts.len() < guards.len() {
        return Err(argument("--guard, --machine", "each needs its own ID and host"));
    }
    Ok(())
}

fn identity(name: &str, role: Role) -> Result<Identity, CliError> {
    Ok(Identity::new(name, role).map_err(PkiError::from)?)
}

fn argument(argument: &'static str, problem: &str) -> CliError {
    wrong_argument(argument, "", problem)
}

impl Share {
    fn certificate(&self) -> String {
        format!("{}-{}", self.identity.role, self.identity.name)
    }
}

fn make(directory: &Path, shares: &[Share], valid_days: u32) -> Result<(), CliError> {
    make_directory(directory)?;
    let authority = directory.join(AUTHORITY);
    let certificate = pki::create_authority(&authority, AUTHORITY_DAYS)?;
    let authority_pem = read(&certificate)?;
    for share in shares {
        let certificate = pki::issue_certificate(&authority, &share.identity, valid_days)?;
        let home = directory.join(&share.directory);
        if !home.exists() {
            make_directory(&home)?;
            let ca = NewFile { path: home.join("ca.pem"), mode: 0o644, text: &authority_pem };
            create_all(&home, &[ca]).map_err(PkiError::from)?;
        }
        let stem = share.certificate();
        let (pem, key) = (read(&certificate)?, read(&certificate.with_extension("key"))?);
        let file = |name: &str, mode, text| NewFile { path: home.join(name), mode, text };
        create_all(
            &home,
            &[
                file(&format!("{stem}.pem"), 0o644, &pem),
                file(&format!("{stem}.key"), 0o600, &key),
                file(share.file, 0o644, &share.text),
            ],
        )
        .map_err(PkiError::from)?;
        // The owner's directory has the key now. Fewer copies are harder to steal.
        let copy = certificate.with_extension("key");
        fs::remove_file(&copy).map_err(|source| write_error(&copy, source))?;
    }
    sync(&authority)?;
    sync(directory)
}

fn sync(directory: &Path) -> Result<(), CliError> {
    sync_directory(directory).map_err(|source| write_error(directory, source))
}

fn make_directory(path: &Path) -> Result<(), CliError> {
    let made = fs::DirBuilder::new().mode(0o700).create(path);
    made.map_err(|source| PkiError::Directory { path: path.to_owned(), source }.into())
}

fn read(path: &Path) -> Result<String, CliError> {
    fs::read_to_string(path).map_err(|source| PkiError::Read { path: path.to_owned(), source }.into())
}

fn write_error(path: &Path, source: std::io::Error) -> CliError {
    PkiError::Directory { path: path.to_owned(), source }.into()
}

/// Reports what was created, and the next steps.
fn report_created(args: &SetupArgs, shares: &[Share]) {
    let directory = args.dir.display();
    for share in shares {
        output::note(&format!("created {directory}/{}/{}", share.directory, share.file));
    }
    output::note(&format!(
        "copy each directory to its machine, as /etc/interlock, and keep {directory}/{AUTHORITY} offline: its ca.key can create operator certificates"
    ));
    let is_operator = |share: &&Share| share.identity.role == Role::Operator;
    let Some(operator) = shares.iter().find(is_operator).filter(|_| !args.machines.is_empty()) else {
        return;
    };
    output::note(&format!(
        "\nNext steps:\n\n1. Install all machines. interlock.deb is the package of Interlock:\n\n{}\n2. Add the key and start the signers: \
         docs/operating/three-machines.md",
        machines::installation(&args.dir, &args.machines, &operator.directory)
    ));
}

#[cfg(test)]
mod contents_tests;
#[cfg(test)]
mod tests;
