//! `--copy-shares` and `--delete-old-shares`: the steps after new shares.

use super::copies::{Copies, Original};
use super::error::TaskError;
use super::machine::Machine;
use super::secrets::{Secrets, original};
use super::shell::each;
use super::{Task, signers};
use crate::base::error::CliError;
use crate::base::output;
use std::path::Path;

/// The share of each signer.
struct Present {
    machines: Vec<Machine>,
    originals: Vec<Original>,
    secrets: Secrets,
}

async fn look(task: &Task) -> Result<Present, CliError> {
    let record = task.added_record().await?;
    let machines = signers::look(task).await?;
    let secrets = Secrets::new(task, &machines, None);
    if secrets.threshold.is_none() {
        return Err(TaskError::usage("this option is only for split keys").into());
    }
    // A signer that the script does not know would keep its old share, and have no copy of its new one.
    if !record.signers.iter().all(|name| machines.iter().any(|machine| machine.signer == *name)) {
        return Err(TaskError::OtherSigners { key: task.name.clone() }.into());
    }

    let originals = each(&machines, async |machine| {
        let path = machine.secret().unwrap_or_default();
        let found = original(task, &machine.host, &path).await?;
        found.ok_or_else(|| TaskError::NoShare { host: machine.host.clone(), path })
    })
    .await?;
    Ok(Present { machines, originals, secrets })
}

pub(super) async fn copy(task: &Task) -> Result<(), CliError> {
    let Present { machines, originals, secrets } = look(task).await?;
    let shares = secrets.fetch_shares(task, &machines, &originals).await?;
    output::note(&format!(
        "{} has a copy of each share, and together they give the key. Store each one encrypted, at another place",
        shares.display()
    ));
    Ok(())
}

pub(super) async fn delete_old(task: &Task, copy: Option<&Path>) -> Result<(), CliError> {
    let Present { originals, secrets, .. } = look(task).await?;
    let place = copy.unwrap_or(&secrets.directory);
    let split = Copies::read(place, &originals).cover(&originals, secrets.threshold);
    let split = split.map_err(|cause| TaskError::SharesNotCopied { place: place.to_owned(), cause })?;

    // Each signer first signs with all others, so one wrong share keeps the old shares on all.
    each(&originals, async |Original { host, digest, .. }| {
        task.shell.call("delete_old_shares", host, &[digest]).await
    })
    .await?;

    let own = Copies::read(&secrets.directory, &originals);
    for path in split.iter().flat_map(|split| own.old_shares(split)) {
        std::fs::remove_file(path).map_err(|error| TaskError::file(path, error))?;
        output::note(&format!("deleted {}", path.display()));
    }
    output::note(&format!(
        "the signers of {} have no old shares. Destroy those in your offline storage, and on signers that you removed",
        task.name
    ));
    Ok(())
}
