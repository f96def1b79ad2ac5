//! Retires a key, and removes it from its signers. Its local watermarks stay.
//!
//! Invariant: the run that retires a key deletes a secret only if it has read a copy of it.

use super::copies::{Copies, NoCopy, Original};
use super::error::TaskError;
use super::machine::{Machine, threshold_of};
use super::options::RemoveOptions;
use super::secrets::{Secrets, original};
use super::shell::each;
use super::{Task, signers};
use crate::base::error::CliError;
use crate::base::output;
use crate::commands::key::change::{freeze_key, retire_key};
use crate::commands::key::in_set;
use crate::fleet::script::on_machine;
use crate::operator;
use interlock_client::KeyState;
use interlock_proto::v1;
use std::path::PathBuf;

pub(super) async fn run(task: &Task, options: &RemoveOptions) -> Result<(), CliError> {
    let name = &task.name;
    operator::reason(&options.reason)?;
    let record = task.record().await?;
    let mut machines = signers::look(task).await?;
    machines.retain(|machine| machine.new_config.is_none());
    machines.iter().try_for_each(Machine::check_chain_file)?;

    let Some(record) = record else { return Ok(remove_prepared(task, &machines, options).await?) };
    let state = KeyState::from(&record);
    if state != KeyState::Retired {
        if options.delete_without_copy {
            return Err(TaskError::NotRetired { key: name.clone() }.into());
        }
        if !record.signers.iter().all(|name| task.signers.iter().any(|signer| signer.name == *name)) {
            return Err(TaskError::OtherSigners { key: name.clone() }.into());
        }
        if !options.even_if_in_set && may_be_needed(task, &record).await? {
            return Err(TaskError::MayBeNeeded { key: name.clone(), chain_id: task.chain_id.clone() }.into());
        }
    }
    let paths = |machine: &Machine| {
        machine.own_secret().into_iter().flat_map(|path| [prepared(&path), path]).collect()
    };
    let plan = SecretsPlan::decide(task, &machines, options, paths).await?;
    let secrets = match plan {
        SecretsPlan::Delete(_) if options.delete_without_copy => {
            "delete their secrets, which can destroy the key"
        }
        SecretsPlan::Delete(_) => "delete their secrets, of which you have copies",
        SecretsPlan::Keep | SecretsPlan::KeepForLackOfCopy(..) => "keep their secrets",
    };
    options.confirm.confirm(&format!(
        "Retire key {name} of chain {}: it never signs again in this cluster. Its signers {secrets}.",
        task.chain_id
    ))?;

    if state.signs_now() {
        task.shell.announce("15m", "removal", name).await;
        freeze_key(&task.client, name, &options.reason).await?;
    }
    if state != KeyState::Retired {
        // The check and the question came before the freeze.
        retire_key(&task.client, &task.added_record().await?, &options.reason).await?;
    }

    each(&machines, async |machine| close(task, machine).await).await?;
    if plan.apply(task, &machines).await? {
        output::note(&format!(
            "{name} is removed: delete its section from the keys file, and stop its nodes"
        ));
    }
    Ok(())
}

/// A retirement is final. So an unknown standing must not count as one outside the set.
async fn may_be_needed(task: &Task, record: &v1::Key) -> Result<bool, CliError> {
    if matches!(in_set::standing(record), Some("not_in_set" | "jailed" | "tombstoned")) {
        return Ok(false);
    }
    Ok(KeyState::from(record).signs_now() || !in_set::was_exported(&task.client, record).await?)
}

/// What happens to the key files or shares of all signers.
enum SecretsPlan {
    Keep,
    KeepForLackOfCopy(PathBuf, NoCopy),
    Delete(Vec<Original>),
}

impl SecretsPlan {
    /// `paths` gives the secrets of a machine.
    async fn decide(
        task: &Task,
        machines: &[Machine],
        options: &RemoveOptions,
        paths: impl Fn(&Machine) -> Vec<String>,
    ) -> Result<Self, TaskError> {
        if options.keep_secrets {
            return Ok(Self::Keep);
        }
        let places =
            machines.iter().flat_map(|machine| paths(machine).into_iter().map(move |path| (machine, path)));
        let found = each(places, async |(machine, path)| original(task, &machine.host, &path).await).await?;
        let originals: Vec<_> = found.into_iter().flatten().collect();

        let secrets = Secrets::new(task, machines, None);
        let place = options.copy.clone().unwrap_or(secrets.directory);
        Ok(match Copies::read(&place, &originals).cover(&originals, secrets.threshold) {
            Err(cause) if !options.delete_without_copy => Self::KeepForLackOfCopy(place, cause),
            Ok(_) if !originals.is_empty() => {
                output::note(&format!(
                    "{} has a copy of each secret: keep it if you need the key again",
                    place.display()
                ));
                Self::Delete(originals)
            }
            _ => Self::Delete(originals),
        })
    }

    /// Returns whether the task is complete.
    async fn apply(self, task: &Task, machines: &[Machine]) -> Result<bool, TaskError> {
        let originals = match self {
            Self::Keep => return Ok(true),
            Self::Delete(originals) => originals,
            Self::KeepForLackOfCopy(place, cause) => {
                output::note(&format!(
                    "the signers keep the secrets of {}, which may be the last ones: {} {cause}. To delete them, run \
                     this command again with --copy PATH. To destroy the key, run it again with --delete-without-copy",
                    task.name,
                    place.display()
                ));
                return Ok(false);
            }
        };

        let is_split = machines.iter().any(|machine| threshold_of(&machine.section).is_some());
        each(&originals, async |Original { host, path, .. }| {
            let old =
                if is_split { task.shell.call("old_shares", host, &[path]).await? } else { String::new() };
            // The share goes last, because the next run finds the old ones through it.
            task.shell.call("delete", host, &old.lines().chain([path.as_str()]).collect::<Vec<_>>()).await
        })
        .await?;
        Ok(true)
    }
}

fn prepared(path: &str) -> String {
    format!("{path}.part")
}

async fn remove_prepared(
    task: &Task,
    machines: &[Machine],
    options: &RemoveOptions,
) -> Result<(), TaskError> {
    let paths = |machine: &Machine| machine.secret().iter().map(|path| prepared(path)).collect();
    let plan = SecretsPlan::decide(task, machines, options, paths).await?;
    each(machines, async |machine| {
        task.shell.call("delete", &machine.host, &[&prepared(&on_machine(machine.chain_path()))]).await
    })
    .await?;

    output::note(&format!("the guard cluster has no key {}: only prepared files are deleted", task.name));
    plan.apply(task, machines).await.map(drop)
}

async fn close(task: &Task, machine: &Machine) -> Result<(), TaskError> {
    let Machine { host, signer, .. } = machine;
    let chain_file = on_machine(machine.chain_path());
    task.shell.call("delete", host, &[&chain_file, &prepared(&chain_file)]).await?;
    if !machine.has_other_keys() {
        task.shell.call("signer", host, &["disable", "--now"]).await?;
        output::note(&format!(
            "signer {signer} has no other key, and is disabled. If its host leaves, revoke its certificate"
        ));
    } else if machine.facts.runs {
        task.shell.call("signer", host, &["reload"]).await?;
    }

    if machine.own_secret().is_none() {
        output::note(&format!("signer {signer} keeps the secret: a key store or another chain has it"));
    }
    Ok(())
}
