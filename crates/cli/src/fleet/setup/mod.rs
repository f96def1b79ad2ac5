//! `interlock setup`: creates certificates and configurations for a whole cluster, one directory for each machine.
//!
//! It creates all files or none, and overwrites nothing. It writes to a draft directory first, and renames it at the
//! end.

pub(crate) mod args;
mod config_files;
mod key_stores;
mod keys;
mod like;
mod machines;
mod nodes;
mod one_machine;
mod other_signer;
pub(crate) mod replace;
pub(crate) mod restore;
mod scripts;

use crate::base::error::{CliError, PkiError};
use crate::base::new_files::{NewFile, NewFileError, replace_all, sync_directory};
use crate::base::output;
use crate::commands::pki::{self, file_stem, read_file};
use crate::operator::wrong_option;
use args::{GuardArg, SetupArgs, SignerArg};
use interlock_core::ClusterId;
use interlock_core::text::word;
use interlock_disk::directory_of;
use interlock_proto::{Identity, Role};
use interlock_signer::SignerConfig;
use keys::Keys;
use nodes::Row;
use serde_json::json;
use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::Path;

/// The CA is valid for longer than the certificates that it issues.
const AUTHORITY_DAYS: u32 = 3_650;
/// Directory of the CA, inside the directory of the cluster.
const AUTHORITY: &str = "authority";

/// A configuration and its certificate, for a machine or a person.
struct Share {
    /// Name of the directory to copy. The parts of one machine can share it.
    directory: String,
    identity: Identity,
    /// `None`: the arguments do not say it, or the owner is a person.
    host: Option<String>,
    file: &'static str,
    text: String,
}

pub(crate) fn run(args: &SetupArgs) -> Result<(), CliError> {
    let cluster = ClusterId(pki::random()?);
    let signers = [&args.machines[..], &args.signers].concat();
    let keys = keys::plan(args, &signers)?;
    let shares = shares(args, cluster, &signers, &keys)?;
    let scripts = scripts::files(args, &shares)?;
    require_new(&args.dir)?;
    create_directory(&args.dir, |draft| {
        make(draft, &shares, args.valid_days)?;
        Ok(scripts.iter().try_for_each(|(name, text)| write(&draft.join(name), text))?)
    })?;
    // The next step copies the key of the operator to the working directory.
    if args.dir.is_relative() {
        crate::base::git_ignore::protect(Path::new("."));
    }
    report_created(args, &shares, &signers, &keys);
    let path = |name: &str| args.dir.join(name).display().to_string();
    // Programs rely on the JSON names.
    let share = |Share { identity, directory, file, .. }: &Share| {
        let owner = identity.dns_name();
        json!({ "owner": owner, "directory": path(directory), "configuration": file })
    };
    let shares: Vec<_> = shares.iter().map(share).collect();
    let cluster_id = cluster.to_string();
    let view = json!({ "cluster_id": cluster_id, "authority": path(AUTHORITY), "shares": shares, "nodes": keys.nodes });
    output::show(args.output, &view, |_| table(&keys.nodes))
}

/// Which signer got which validator node.
fn table(nodes: &[Row]) -> String {
    let row = |Row { chain_id, signer, address, note }: &Row| {
        let cells = [chain_id.as_deref(), signer.as_deref(), address.as_deref(), *note];
        cells.map(|cell| cell.unwrap_or("-").escape_debug().to_string())
    };
    let table = output::table(["CHAIN", "SIGNER", "VALIDATOR NODE", "NOTE"], nodes.iter().map(row));
    if nodes.is_empty() { String::new() } else { table }
}

/// The files of all owners, or an error about the arguments.
fn shares(
    args: &SetupArgs,
    cluster: ClusterId,
    signers: &[SignerArg],
    keys: &Keys,
) -> Result<Vec<Share>, CliError> {
    let guards =
        &if args.machines.is_empty() { args.guards.clone() } else { machines::guards(&args.machines) };
    check_guards(guards)?;
    // Machines with a guard node and a signer come first, and have one directory for both.
    let homes: Vec<String> = args.machines.iter().map(machines::directory).collect();
    let mut shares = Vec::new();
    for (place, guard) in guards.iter().enumerate() {
        shares.push(Share {
            directory: homes.get(place).cloned().unwrap_or_else(|| format!("guard-{}", guard.id)),
            identity: identity(&guard.id.to_string(), Role::Node)?,
            host: Some(guard.host.clone()),
            file: "node.toml",
            text: config_files::node(guard, guards, cluster, args),
        });
    }
    for (place, (signer, sections)) in signers.iter().zip(&keys.sections).enumerate() {
        let cosigners = if keys.is_split { config_files::cosigners(signer, signers) } else { String::new() };
        shares.push(Share {
            directory: homes.get(place).cloned().unwrap_or_else(|| format!("signer-{}", signer.name)),
            identity: identity(&signer.name, Role::Signer)?,
            host: signer.host.clone(),
            file: "signer.toml",
            text: config_files::signer(signer, guards, &cosigners, sections, args),
        });
    }
    // A machine can read the state of the guard cluster, and change nothing.
    let people = args.operators.iter().map(|name| (name, Role::Operator, None));
    let people = people.chain(args.viewers.iter().map(|name| (name, Role::Viewer, None)));
    let on_machines = args.machines.iter().zip(homes).map(|(on, home)| (&on.name, Role::Viewer, Some(home)));
    let job = "daily".to_owned();
    for (name, role, home) in people.chain(on_machines).chain([(&job, Role::Backup, None)]) {
        let certificate = format!("{role}-{name}");
        shares.push(Share {
            identity: identity(name, role)?,
            host: args
                .machines
                .iter()
                .find(|on| home.is_some() && on.name == *name)
                .and_then(|on| on.host.clone()),
            file: "operator.toml",
            text: config_files::operator(&certificate, guards),
            directory: home.unwrap_or(certificate),
        });
    }
    let names: BTreeSet<String> = shares.iter().map(|share| file_stem(&share.identity)).collect();
    if names.len() < shares.len() {
        return Err(argument("--machine, --signer, --operator, --viewer", "a name is repeated"));
    }
    if args.data_dir.is_relative()
        || args.data_dir.to_str().is_none_or(|path| path.contains(['"', '\\', '\n']))
    {
        return Err(argument("--data-dir", "give an absolute path of letters, digits and / . _ -"));
    }
    // A file without a key, or with a key store that a remark asks to complete, cannot be checked yet.
    let configs = shares.iter().filter_map(|share| toml::from_str::<SignerConfig>(&share.text).ok());
    for config in configs.filter(|config| !config.keys.is_empty()) {
        config.check().map_err(|error| argument("--key, --split, --from", &error.to_string()))?;
    }
    Ok(shares)
}

/// An even number of guard nodes tolerates no more failures than one node less. Two nodes tolerate none.
fn check_guards(guards: &[GuardArg]) -> Result<(), CliError> {
    if !matches!(guards.len(), 1 | 3 | 5) {
        let problem = format!(
            "there are {}: give 3 or 5 (1 only for tests); give further signers with --signer",
            guards.len()
        );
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
    wrong_option(argument, problem)
}

fn require_new(path: &Path) -> Result<(), PkiError> {
    path.symlink_metadata().map_or(Ok(()), |_| Err(NewFileError::Exists { path: path.to_owned() }.into()))
}

/// Creates a directory with all that `fill` writes into it, or nothing.
fn create_directory(path: &Path, fill: impl FnOnce(&Path) -> Result<(), CliError>) -> Result<(), CliError> {
    let draft = crate::base::new_files::draft_of(path);
    let rename = |()| fs::rename(&draft, path).map_err(|source| write_error(path, source));
    let filled = make_directory(&draft).and_then(|()| fill(&draft)).and_then(|()| sync(&draft));
    if let Err(error) = filled.and_then(rename) {
        // If this fails, the draft remains. Its name shows what it is, and the next attempt uses another name.
        let _best_effort = fs::remove_dir_all(&draft);
        return Err(error);
    }
    sync(directory_of(path))
}

fn make(directory: &Path, shares: &[Share], valid_days: u32) -> Result<(), CliError> {
    let authority = directory.join(AUTHORITY);
    let ca = read_file(&pki::create_authority(&authority, AUTHORITY_DAYS)?)?;
    for share in shares {
        let home = directory.join(&share.directory);
        if !home.exists() {
            make_directory(&home)?;
            write(&home.join("ca.pem"), &ca)?;
        }
        write(&home.join(share.file), &share.text)?;
        pki::issue_to(&authority, &share.identity, valid_days, &home)?;
    }
    Ok(())
}

fn write(path: &Path, text: &str) -> Result<(), PkiError> {
    Ok(replace_all(directory_of(path), &[NewFile { path: path.to_owned(), mode: 0o644, text }])?)
}

fn sync(directory: &Path) -> Result<(), CliError> {
    sync_directory(directory).map_err(|source| write_error(directory, source))
}

fn make_directory(path: &Path) -> Result<(), CliError> {
    fs::DirBuilder::new().mode(0o700).create(path).map_err(|source| write_error(path, source))
}

fn write_error(path: &Path, source: std::io::Error) -> CliError {
    PkiError::Directory { path: path.to_owned(), source }.into()
}

fn report_created(args: &SetupArgs, shares: &[Share], signers: &[SignerArg], keys: &Keys) {
    let directory = args.dir.display();
    for share in shares {
        output::note(&format!("created {directory}/{}/{}", share.directory, share.file));
    }
    output::note(&format!(
        "each directory becomes /etc/interlock of its machine; keep {directory}/{AUTHORITY} offline: its ca.key can create operator certificates"
    ));
    // The files of all cosigners give the same remarks.
    let mut seen = BTreeSet::new();
    let key_script = scripts::first_key(args, shares);
    if key_script.is_none() {
        keys.remarks.iter().filter(|remark| seen.insert(*remark)).for_each(|remark| output::note(remark));
    }
    if keys.is_split {
        output::note("open port 7405 between the signers");
        for SignerArg { name, .. } in signers.iter().filter(|signer| signer.host.is_none()) {
            output::note(&format!(
                "made up: the [[cosigner]] address {name}:7405; correct it, or give --signer {name}=HOST"
            ));
        }
    }

    let Some(operator) = shares.iter().find(|share| share.identity.role == Role::Operator) else { return };
    let directory = word(directory);
    let second = match key_script {
        Some(key) => format!(
            "Move the key. This script prepares the signers, and stops the validator last:\n\n\
             sh {directory}/{} --validator HOST:HOME --service UNIT --comet-rpc http://OTHER_NODE:26657",
            key.file_name()
        ),
        None if signers.is_empty() => "Add each chain with its hosts: docs/guide/add-a-chain.md".to_owned(),
        None if args.from.is_empty() => {
            "Add the keys and start the signers: docs/operating/keys.md".to_owned()
        }
        None => "Add the keys and start the signers: docs/operating/moving-in.md".to_owned(),
    };
    output::note(&format!(
        "\nNext steps:\n\n1. Install all machines, with the package of Interlock as interlock.deb:\n\n\
         cp {directory}/{}/* .\nsh {directory}/install\n\n2. {second}\n",
        operator.directory
    ));
}

#[cfg(test)]
mod contents_tests;
#[cfg(test)]
mod layout_tests;
#[cfg(test)]
mod replace_tests;
#[cfg(test)]
pub(crate) mod tests;
