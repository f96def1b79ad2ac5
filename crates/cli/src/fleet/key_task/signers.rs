//! Reads, prepares and starts the signers of a key.
//!
//! Invariant: until [`activate`], secrets and chain files have names that no signer reads.

use super::certificate::{self, CA, Certificate};
use super::error::TaskError;
use super::machine::{CONFIG, Facts, Machine};
use super::shell::{Word, each};
use super::{OPERATOR, Task};
use crate::base::error::CliError;
use crate::base::output;
use crate::commands::pki;
use crate::fleet::script::{on_machine, printed};
use crate::fleet::setup::replace::LOST_AFTER_MS;
use crate::operator::operator_config;
use interlock_client::KeyState;
use std::path::{Path, PathBuf};

const PACKAGE: &str = "interlock.deb";

/// What one machine gets.
pub(super) struct Delivery<'a> {
    pub(super) machine: &'a Machine,
    certificate: Certificate,
    ca: Option<String>,
    /// The operator's file, and its path on the machine.
    pub(super) secret: Option<(PathBuf, String)>,
}

/// Reads one machine after the other, because a login may ask a question.
pub(super) async fn look(task: &Task) -> Result<Vec<Machine>, CliError> {
    let guards = operator_config(&OPERATOR)?.1.guard;
    let mut machines = Vec::new();
    for signer in &task.signers {
        let host = signer.host()?;
        let files = printed::files(&task.shell.call("look", &host, &[&signer.name]).await?);
        let facts = Facts::of(files.map_err(|error| TaskError::RemoteFile {
            host,
            path: on_machine(error.name),
            problem: error.problem,
        })?);
        machines.push(Machine::new(&task.name, signer, facts, &guards)?);
    }
    Ok(machines)
}

/// Decides all but the secrets, and changes nothing.
pub(super) async fn plan<'a>(
    task: &Task,
    machines: &'a [Machine],
    authority: &Path,
) -> Result<Vec<Delivery<'a>>, CliError> {
    let ca_path = operator_config(&OPERATOR)?.1.tls.ca;
    let ca = pki::read_file(&ca_path)?;

    let mut deliveries = Vec::new();
    for machine in machines {
        machine.check()?;
        if machine.new_config.is_some() {
            require_free_name(task, machine).await?;
        }
        if !machine.facts.has_package && !Path::new(PACKAGE).is_file() {
            return Err(TaskError::file(PACKAGE, "copy the package of Interlock to this directory").into());
        }

        let certificate = Certificate::find(machine, &ca_path, authority)?;
        let ca = certificate::replaces_ca(&ca, machine.facts.files.get(CA)).then(|| ca.clone());
        deliveries.push(Delivery { machine, certificate, ca, secret: None });
    }
    Ok(deliveries)
}

async fn require_free_name(task: &Task, machine: &Machine) -> Result<(), TaskError> {
    let nodes = task.client.node_status().await.into_iter().filter_map(|report| report.status.ok());
    if nodes
        .flat_map(|node| node.signers)
        .any(|it| it.signer == machine.signer && it.silent_ms < LOST_AFTER_MS)
    {
        return Err(TaskError::NameInUse { host: machine.host.clone(), signer: machine.signer.clone() });
    }
    Ok(())
}

/// Installs the machines, checks their connections, and then brings the secrets.
pub(super) async fn prepare(
    task: &Task,
    deliveries: &[Delivery<'_>],
    authority: &Path,
) -> Result<(), CliError> {
    each(deliveries, async |delivery| install(task, delivery, authority).await).await?;

    each(deliveries, async |Delivery { machine, .. }| {
        task.shell.call("probe_signer", &machine.host, &[]).await.map(drop)
    })
    .await?;

    each(deliveries, async |Delivery { machine, secret, .. }| {
        let Some((file, path)) = secret else { return Ok(()) };
        let file = file.to_string_lossy();
        let words = [Word::Quoted(&file), Word::Remote(path)];
        task.shell.call_with("stage_secret", &machine.host, &words, "").await.map(drop)
    })
    .await?;
    Ok(())
}

/// `signer.toml` comes after all that it needs, because it marks a host as installed.
async fn install(task: &Task, delivery: &Delivery<'_>, authority: &Path) -> Result<(), CliError> {
    let Delivery { machine, certificate, ca, .. } = delivery;
    let Machine { host, signer, .. } = machine;
    let shell = &task.shell;
    if !machine.facts.has_package {
        shell.call("install_package", host, &[]).await?;
    }

    if let Some(ca) = ca {
        shell.call_with("give", host, &[Word::Remote(CA)], ca).await?;
    }
    if matches!(certificate, Certificate::ToIssue) {
        certificate::issue(machine, authority)?;
    }
    if !matches!(certificate, Certificate::Installed) {
        shell.call("give_certificate", host, &[signer]).await?;
        let key = certificate::key_path(machine);
        std::fs::remove_file(&key).map_err(|error| TaskError::file(&key, error))?;
        output::note(&format!("{key} is moved to {host}, with its certificate"));
    }

    if let Some(config) = &machine.new_config {
        shell.call("own_directory", host, &[]).await?;
        shell.call_with("give", host, &[Word::Remote(CONFIG)], config).await?;
        output::note(&format!("signer {signer} is installed on {host}"));
    }
    shell.call("remember", host, &[signer]).await?;
    if let Some(text) = &machine.chain_file {
        shell.call_with("stage_chain_file", host, &[], text).await?;
    }
    Ok(())
}

/// Gives the prepared files their names. Call it only when nothing else can sign with the key.
pub(super) async fn activate(
    task: &Task,
    Delivery { machine, secret, .. }: &Delivery<'_>,
) -> Result<(), TaskError> {
    let chain_path = on_machine(machine.chain_path());
    let mut paths: Vec<&str> = secret.iter().map(|(_, path)| path.as_str()).collect();
    if machine.chain_file.is_some() {
        paths.push(&chain_path);
    }
    task.shell.call("activate", &machine.host, &paths).await.map(drop)
}

pub(super) async fn start(task: &Task, machine: &Machine, state: &KeyState) -> Result<(), TaskError> {
    if machine.facts.runs {
        task.shell.call("signer", &machine.host, &["reload"]).await?;
    } else if matches!(state, KeyState::Quarantined { .. }) {
        output::note(&format!(
            "{} is quarantined, so {} stays stopped: only the restore enrolls and starts it",
            task.name, machine.signer
        ));
    } else {
        task.shell.call("start_signer", &machine.host, &[]).await?;
    }
    Ok(())
}
