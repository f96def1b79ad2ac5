//! `interlock setup --like`: writes the directory of one machine of an existing cluster, and revokes lost machines.
//!
//! Everything is checked before the first change. It reads and writes no validator key and no share: its script
//! copies them from the operator to the machine.

use super::args::{OneMachineArgs, SetupArgs};
use super::like::{Files, text};
use super::one_machine::{Plan, Present};
use super::{create_directory, make_directory, write};
use crate::base::error::CliError;
use crate::base::input_file::{FILE_BYTES_MAX, wrong};
use crate::base::output;
use crate::commands::pki::{self, read_file};
use crate::fleet::script::printed;
use crate::operator::hosts::CHAIN_DIR;
use crate::operator::keys_file;
use crate::operator::keys_file::chain_files;
use crate::operator::{OperatorArgs, connect, operator_config, wrong_argument};
use interlock_client::TlsFiles;
use interlock_command::config::location::ConfigKind;
use interlock_core::text::word;
use interlock_document::read_text;
use interlock_node::{Backup, RevocationCheck, check_revocations};
use interlock_restore::old_cluster;
use interlock_tls::certificates_in;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

/// A signer counts as lost if it was unreachable for this long.
pub(crate) const LOST_AFTER_MS: u64 = 2_000;
/// Prints the name and the text of each configuration in the working directory.
const PRINT_SETTINGS: &str = r#"for f in node.toml signer.toml */*.toml; do
    [ ! -f "$f" ] || { printf "%s\0" "$f" && base64 -w0 <"$f" && printf "\0"; } || exit; done"#;
/// Only root and the group of the services can read the settings.
const SUDO_IF_NEEDED: &str = "$(test -r /etc/interlock || echo sudo -n)";

pub(crate) async fn run(args: &SetupArgs, like: &str) -> Result<(), CliError> {
    let OneMachineArgs { authority, config, keys_file, backup, .. } = &args.one;
    super::require_new(&args.dir)?;
    let operator = OperatorArgs { config: Some(ConfigKind::Operator.path(config.as_deref())?) };
    let tls = operator_config(&operator)?.1.tls;
    let (ca, own_ca) = (check_authority(authority, &tls)?, tls.ca.clone());
    let (Backup { label, state }, running) = read_state(&args.one, &operator).await?;
    let checked = check_revocations(&label.roster, &state, &TlsFiles { ca: ca.clone(), ..tls })?;
    crate::commands::pki::record_own(
        authority,
        state.book().fleet().certificates.values().map(|it| it.pem.as_str()),
    )?;
    if checked == RevocationCheck::Unknown {
        output::note(&checked.to_string());
    }
    let present = Present {
        args,
        cluster: backup.is_none().then_some(label.cluster),
        members: label.roster.members.unwrap_or_default(),
        keys: state.keys().map(|(id, record)| interlock_proto::key_to_wire(id, record)).collect(),
        running,
        issued: pki::issued(authority)?,
        wanted: keys_file.as_deref().map(keys_file::read).transpose()?,
        like: read_settings(like)?,
        local: vec![
            ("ca", Some(&ca)),
            ("operator", operator.config.as_deref()),
            ("backup", backup.as_deref()),
        ],
    };
    let plan = Plan::new(&present).map_err(|problem| wrong_argument("--like", like, problem))?;
    plan.notes.iter().for_each(|note| output::note(note));
    if args.one.rehearse {
        let count = plan.revoked.len();
        output::note(&format!(
            "the rehearsal passed; nothing was changed. A real run revokes {count} certificate(s)"
        ));
        let view = serde_json::json!({ "directory": null, "revoked": [], "needs": plan.needs });
        return output::show(args.output, &view, |_| String::new());
    }

    pki::revoke_serials(authority, &plan.revoked)?;
    write(&own_ca, &read_file(&ca)?)?;
    create_directory(&args.dir, |draft| write_machine(args, &plan, draft))?;
    let (directory, count) = (word(args.dir.display()), plan.revoked.len());
    let needs: String = plan.needs.iter().map(|file| format!("\n    with your copy of {file}")).collect();
    output::note(&format!(
        "revoked {count} certificate(s), and created {directory} with the settings of {like}. Check them, then run:\nsh {directory}/install{needs}"
    ));
    let view = serde_json::json!({ "directory": directory, "revoked": plan.revoked, "needs": plan.needs });
    output::show(args.output, &view, |_| String::new())
}

/// Returns the path of its `ca.pem`.
pub(crate) fn check_authority(authority: &Path, operator: &TlsFiles) -> Result<PathBuf, CliError> {
    let ca = authority.join("ca.pem");
    let trusted = |path: &Path| certificates_in(read_file(path).ok()?.as_bytes()).ok();
    pki::read_authority(authority)?;
    if trusted(&ca) != trusted(&operator.ca) {
        return Err(wrong(&ca, &"it has other CAs than your operator.toml trusts: correct --authority"));
    }
    Ok(ca)
}

/// Writes the files of one machine, with new certificates.
pub(super) fn write_machine(args: &SetupArgs, plan: &Plan, directory: &Path) -> Result<(), CliError> {
    let authority = &args.one.authority;
    make_directory(&directory.join(CHAIN_DIR))?;
    write(&directory.join("ca.pem"), &read_file(&authority.join("ca.pem"))?)?;
    plan.files.iter().try_for_each(|(name, text)| write(&directory.join(name), text))?;
    Ok(plan
        .owners
        .iter()
        .try_for_each(|owner| pki::issue_to(authority, owner, args.valid_days, directory))?)
}

/// The state of the cluster, and the guard nodes and signers that answer.
async fn read_state(
    args: &OneMachineArgs,
    operator: &OperatorArgs,
) -> Result<(Backup, BTreeSet<String>), CliError> {
    let mut running = BTreeSet::new();
    if let Some(file) = &args.backup {
        let backup = crate::operator::backup_file::open(file)?.backup;
        let (_, config) = operator_config(operator)?;
        let nodes = old_cluster::find(&backup.label.roster, config.guard, &config.tls, output::note).await;
        if !args.rehearse {
            old_cluster::require_no_quorum(&nodes)?;
            running.extend(nodes.ids.iter().map(u64::to_string));
        }
        return Ok((backup, running));
    }
    let client = connect(operator).await?;
    let backup =
        Backup::decode(&client.download_state().await?.into_bytes().await?).map_err(CliError::answer)?;
    for node in client.node_status().await.into_iter().filter_map(|report| report.status.ok()) {
        let signers = node.signers.into_iter().filter(|signer| signer.silent_ms < LOST_AFTER_MS);
        running.extend(signers.map(|signer| signer.signer).chain([node.node_id.to_string()]));
    }
    Ok((backup, running))
}

/// Reads the configurations in a directory, or in `/etc/interlock` of `USER@HOST`.
pub(super) fn read_settings(like: &str) -> Result<Files, CliError> {
    let is_remote = like.contains('@') && !like.contains('/') && !like.starts_with('-');
    let texts = if is_remote { remote_texts(like)? } else { local_texts(Path::new(like))? };

    let mut files = Files::new();
    for (name, content) in texts {
        let chain_dir = files.get("signer.toml").map_or("", |signer| text(signer, "chain_dir"));
        let is_used =
            name.split_once('/').is_none_or(|(directory, _)| Path::new(chain_dir).ends_with(directory));
        // `apply` writes its files again from the keys file, where each signer has its own section.
        if is_used && !content.starts_with(chain_files::HEADER) {
            let file =
                content.parse().map_err(|_| wrong(Path::new(like), &format!("{name:?} is not TOML")))?;
            files.insert(name, file);
        }
    }
    Ok(files)
}

/// The name and the text of each configuration on a machine. `signer.toml` comes before its chain files.
fn remote_texts(login: &str) -> Result<Vec<(String, String)>, CliError> {
    let failed = |problem: &dyn std::fmt::Display| wrong(Path::new(login), problem);
    let ended = Command::new("ssh")
        .args([login, SUDO_IF_NEEDED, "sh -c", &format!("'cd /etc/interlock && {PRINT_SETTINGS}'")])
        .stderr(Stdio::inherit())
        .output()
        .map_err(|error| failed(&error))?;
    if !ended.status.success() {
        return Err(failed(&"cannot read its settings: give a machine that runs, or a directory"));
    }

    printed::files(&String::from_utf8_lossy(&ended.stdout)).map_err(|error| failed(&error))
}

/// The same in a directory.
fn local_texts(directory: &Path) -> Result<Vec<(String, String)>, CliError> {
    let mut names = vec!["node.toml".to_owned(), "signer.toml".to_owned()];
    for inner in visible_names(directory).map_err(|error| wrong(directory, &error))? {
        let files = visible_names(&directory.join(&inner)).unwrap_or_default();
        names.extend(
            files.iter().filter(|name| name.ends_with(".toml")).map(|name| format!("{inner}/{name}")),
        );
    }

    let mut texts = Vec::new();
    for name in names {
        let path = directory.join(&name);
        if path.is_file() {
            let text = read_text(&path, FILE_BYTES_MAX).map_err(|error| wrong(&path, &error))?;
            texts.push((name, text.as_str().to_owned()));
        }
    }
    Ok(texts)
}

fn visible_names(directory: &Path) -> std::io::Result<BTreeSet<String>> {
    let mut names = BTreeSet::new();
    for entry in directory.read_dir()? {
        names.insert(entry?.file_name().to_string_lossy().into_owned());
    }
    names.retain(|name| !name.starts_with('.'));
    Ok(names)
}
