//! `--update`: makes the machines of a key that runs match the keys file, and gives them new certificates.

use super::error::TaskError;
use super::machine::{Change, Machine};
use super::node::Switch;
use super::options::Options;
use super::secrets::{Secrets, Source};
use super::shell::each;
use super::{Task, signers};
use crate::base::error::CliError;
use crate::base::output;
use interlock_client::KeyState;

const NEW_SHARES: &str = "new shares";

pub(super) async fn run(task: &Task, options: &Options) -> Result<(), CliError> {
    let key = task.name.clone();
    let record = task.added_record().await?;
    let state = KeyState::from(&record);
    if state == KeyState::Retired {
        return Err(TaskError::NotActive { key, state: record.state }.into());
    }
    if !task.signers.iter().all(|signer| record.signers.contains(&signer.name)) {
        return Err(TaskError::OtherSigners { key }.into());
    }

    let machines = signers::look(task).await?;
    // After a move that was interrupted, the old node may still have the key.
    if !machines.iter().any(Machine::has_key) {
        return Err(TaskError::NotAdded { key }.into());
    }
    for machine in &machines {
        match machine.change() {
            Change::OtherForm => return Err(TaskError::OtherForm { key }.into()),
            Change::NewShares if !options.new_shares => return Err(TaskError::NeedsShares { key }.into()),
            _ => {}
        }
    }

    let mut deliveries = signers::plan(task, &machines, &options.authority).await?;
    let switches = Switch::plan(task, &machines, options, &record.public_key).await?;
    let secrets = Secrets::new(task, &machines, None);
    if !options.new_shares {
        each(&mut deliveries, async |it| secrets.assign(task, it, Source::CopyIfMissing).await).await?;
    } else if secrets.threshold.is_none() {
        return Err(TaskError::usage("--new-shares is only for split keys").into());
    }

    signers::prepare(task, &deliveries, &options.authority).await?;
    each(&switches, async |switch| switch.prepare(task).await).await?;
    each(&deliveries, async |delivery| signers::activate(task, delivery).await).await?;
    if options.new_shares {
        secrets.outdate_shares()?;
        reshare(task, &machines).await?;
    }

    // One after the other: a key with new settings stops for a moment.
    for machine in &machines {
        signers::start(task, machine, &state).await?;
    }
    each(&switches, async |switch| switch.start(task).await).await?;
    report(&key, &machines, options);
    Ok(())
}

/// A restart stops the other keys of a signer too, so the operator chooses its time.
fn report(key: &str, machines: &[Machine], options: &Options) {
    let mut is_in_force = true;
    for machine in machines.iter().filter(|machine| machine.facts.runs && !options.new_shares) {
        if let Change::Restart(setting) = machine.change() {
            output::note(&format!(
                "restart the signer on {}: a reload cannot change {setting}",
                machine.host
            ));
            is_in_force = false;
        }
    }
    if is_in_force {
        output::note(&format!("the signers of {key} are up to date"));
    }
}

async fn reshare(task: &Task, machines: &[Machine]) -> Result<(), TaskError> {
    let shell = &task.shell;
    let command_running = async |command| {
        let running = machines.iter().filter(|machine| machine.facts.runs);
        each(running, async |machine| shell.call("signer", &machine.host, &[command]).await).await
    };

    shell.announce("15m", NEW_SHARES, &task.name).await;
    let printed = match command_running("stop").await {
        Ok(_) => each(machines, async |machine| shell.call("reshare", &machine.host, &[]).await).await,
        failed => failed,
    };
    // After an error too: if no new shares were made, the old ones sign again.
    let started = command_running("start").await;
    shell.announce("2m", NEW_SHARES, &task.name).await;

    let fingerprint = |text: &String| {
        Some(serde_json::from_str::<serde_json::Value>(text).ok()?.get("fingerprint")?.clone())
    };
    let mut fingerprints: Vec<_> = printed?.iter().map(fingerprint).collect();
    fingerprints.dedup();
    if !matches!(fingerprints[..], [Some(_)]) {
        return Err(TaskError::SharesDiffer);
    }
    output::note(&format!(
        "the old shares are still on the signers. Next, run `sh {0} --copy-shares` and `sh {0} --delete-old-shares`",
        shell.script.display()
    ));
    started.map(drop)
}
