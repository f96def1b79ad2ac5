//! Retires a key, and deletes it from its signers. Its local watermarks stay.

use super::error::TaskError;
use super::machine::Machine;
use super::options::RemoveOptions;
use super::shell::each;
use super::{Task, signers};
use crate::error::CliError;
use crate::key::in_set;
use crate::script::on_machine;
use crate::{operator, output};
use interlock_client::KeyState;
use interlock_proto::v1;

pub(super) async fn run(task: &Task, options: &RemoveOptions) -> Result<(), CliError> {
    let name = &task.name;
    operator::reason(&options.reason)?;
    let record = task.record().await?;
    let mut machines = signers::look(task).await?;
    machines.retain(|machine| machine.new_config.is_none());
    machines.iter().try_for_each(Machine::check_chain_file)?;

    let Some(record) = record else {
        each(&machines, async |machine| delete_prepared(task, machine).await).await?;
        output::note(&format!("the guard cluster has no key {name}: only prepared files are deleted"));
        return Ok(());
    };
    let state = KeyState::from(&record);
    if state != KeyState::Retired {
        if !record.signers.iter().all(|name| task.signers.iter().any(|signer| signer.name == *name)) {
            return Err(TaskError::OtherSigners { key: name.clone() }.into());
        }
        if !options.even_if_in_set && may_be_needed(task, &record).await? {
            return Err(TaskError::MayBeNeeded { key: name.clone(), chain_id: task.chain_id.clone() }.into());
        }
    }
    let secrets = if options.keep_secrets { "keep" } else { "delete" };
    options.confirm.confirm(&format!(
        "Retire key {name} of chain {}: it never signs again in this cluster. Its signers {secrets} their secrets.",
        task.chain_id
    ))?;

    let reason = format!("--reason={}", options.reason);
    if state.signs_now() {
        task.shell.announce("15m", "removal", name).await;
        task.command("freeze", std::slice::from_ref(&reason)).await?;
    }
    if state != KeyState::Retired {
        // The check and the question came before the freeze.
        task.command("retire", &[reason, "--yes".to_owned(), "--even-if-in-set".to_owned()]).await?;
    }

    each(&machines, async |machine| delete(task, machine, options).await).await?;
    output::note(&format!("{name} is removed: delete its section from the keys file, and stop its nodes"));
    Ok(())
}

/// The script also deletes the secrets. So an unknown standing must not count as one outside the set.
async fn may_be_needed(task: &Task, record: &v1::Key) -> Result<bool, CliError> {
    if matches!(in_set::standing(record), Some("not_in_set" | "jailed" | "tombstoned")) {
        return Ok(false);
    }
    Ok(KeyState::from(record).signs_now() || !in_set::was_exported(&task.client, record).await?)
}

async fn delete_prepared(task: &Task, machine: &Machine) -> Result<(), TaskError> {
    for path in machine.secret().into_iter().chain([on_machine(machine.chain_path())]) {
        task.shell.call("delete", &machine.host, &[&format!("{path}.part")]).await?;
    }
    Ok(())
}

async fn delete(task: &Task, machine: &Machine, options: &RemoveOptions) -> Result<(), TaskError> {
    let Machine { host, signer, .. } = machine;
    task.shell.call("delete", host, &[&on_machine(machine.chain_path())]).await?;
    if !machine.has_other_keys() {
        task.shell.call("signer", host, &["disable", "--now"]).await?;
        output::note(&format!(
            "signer {signer} has no other key, and is disabled. If its host leaves, revoke its certificate"
        ));
    } else if machine.facts.runs {
        task.shell.call("signer", host, &["reload"]).await?;
    }

    match machine.own_secret() {
        _ if options.keep_secrets => {}
        Some(path) => drop(task.shell.call("delete", host, &[&path]).await?),
        None => {
            output::note(&format!("signer {signer} keeps the secret: a key store or another chain has it"))
        }
    }
    Ok(())
}
