//! Shows the plan of a restore, takes the attestation, creates the cluster, and writes the jobs that install it.

use super::fleet::{Fleet, Gap, Service, Unit};
use super::layout::{Install, Layout, NewCluster};
use super::services::{self, Action};
use super::{CLUSTER_FILE, CONTINUES_FILE, Context, RestoreError, StepArgs, added, attestation};
use crate::base::error::CliError;
use crate::base::output;
use crate::commands::pki::{self, read_file};
use crate::commands::restore::NOTES;
use crate::fleet::script::on_machine;
use crate::fleet::setup::like::{Files, text};
use crate::fleet::setup::one_machine::Present;
use crate::fleet::setup::{create_directory, make_directory, replace, write, write_error};
use crate::operator::backup_file;
use crate::operator::{connect, operator_config};
use interlock_client::KeyState;
use interlock_node::NodeConfig;
use interlock_proto::{Role, v1};
use interlock_restore::SavedState;
use std::collections::{BTreeMap, BTreeSet};

/// In `run`: what the operator has attested.
pub(super) const ATTESTATION_FILE: &str = "attestation";
const ADDED_REASON: &str = "added after the restored state was saved";
const NAMES_SHOWN: usize = 10;

pub(super) async fn run(context: &Context<'_>, fleet: &Fleet, mut args: StepArgs) -> Result<(), CliError> {
    if context.in_run(CONTINUES_FILE).exists() {
        return resume(context, fleet, &args).await;
    }

    let mut saved = newest_state(context, fleet).await?;
    let added = added::signers(&args, fleet, &present(context, &saved)?.keys, &context.valid_owners())?;
    added.iter().try_for_each(|(key, signers)| saved.register(key, signers, ADDED_REASON))?;

    let mut now = present(context, &saved)?;
    let members = now.members.iter().map(|member| format!("node-{}", member.id));
    let gaps = fleet.gaps(owners(context, &now.keys).chain(members), !args.rehearse)?;
    let layout = Layout::new(context, fleet, &mut now, args.secrets.as_deref())?;
    let config = first_config(context, &layout)?;

    let mut sources = args.floors.read()?;
    sources.watermarks.extend(fleet.state_directories(!args.rehearse));
    sources.memories.extend(fleet.memories());
    sources.revoked_memories.extend(fleet.revoked_memories());
    sources.signers_run = args.rehearse;
    saved.add_statements(&mut sources, &fleet.rpcs()).await?;
    let (survey, waiting) = saved.survey(&config, &sources).await?;
    output::data(&format!("\n{survey}"))?;
    let newer = added::keys(fleet, &now.keys, &context.valid_owners());
    if !newer.is_empty() {
        output::data(&format!("These keys are newer than this state, and will wait: {}\n", names(&newer)))?;
    }
    output::data(
        &(render(context, &layout, &waiting)
            + &added::render(&added)
            + &attestation::render(fleet, &gaps, &now.keys)),
    )?;
    args.floors.skipped_keys.extend(waiting);
    sources.skipped_keys = args.floors.skipped()?;
    if args.rehearse {
        saved.rehearse(&config, &sources).await?;
        return end_rehearsal(&gaps, &args.floors.skipped_keys);
    }

    let attestation = attestation::take(&args, &gaps)?;
    now.cluster = Some(saved.create(&config, &sources, &attestation).await?);
    let layout = Layout::new(context, fleet, &mut now, args.secrets.as_deref())?;
    write_directories(context, &layout)?;
    update_operator(context, &layout.cluster)?;

    // The certificates have changed.
    let context = Context::read(context.setup)?;
    context.write_jobs("stop", [])?;
    write_jobs(&context, fleet, &layout.cluster, &now.keys, &attestation)
}

/// Does what an earlier run has left. Services that run in the new cluster are not disturbed.
async fn resume(context: &Context<'_>, fleet: &Fleet, args: &StepArgs) -> Result<(), CliError> {
    let cluster = context.new_cluster()?;
    let client = connect(&context.operator).await?;
    let mut keys = client.list_keys().await?.keys;
    let mut added = added::signers(args, fleet, &keys, &context.valid_owners())?;
    for key in &mut keys {
        let Some(signers) = added.get(&key.name) else { continue };
        if matches!(KeyState::from(&*key), KeyState::Quarantined { .. }) {
            key.signers.extend(signers.iter().map(ToString::to_string));
        } else if args
            .added_signers
            .iter()
            .any(|(name, signer)| *name == key.name && signers.contains(signer))
        {
            return Err(RestoreError::LiftedAlready(key.name.clone()).into());
        } else {
            output::note(&format!(
                "WARNING: the settings of {} list {}, whose quarantine has ended without them. If they have signed with it, freeze it now",
                signers.iter().map(ToString::to_string).collect::<Vec<_>>().join(", "),
                key.name
            ));
            added.remove(&key.name);
        }
    }

    let is_new_guard = |owner: &String| cluster.guards.iter().any(|guard| guard.owner == *owner);
    let gaps = fleet.gaps(owners(context, &keys).filter(|owner| !is_new_guard(owner)), false)?;

    let mut changed = actions(context, fleet, &cluster, &keys);
    changed.retain(|(_, action)| *action != Action::Leave);
    let (stopped, restarted): (Vec<_>, Vec<_>) =
        changed.iter().partition(|(_, action)| *action == Action::KeepStopped);
    let quarantined = keys.iter().filter(|key| matches!(KeyState::from(*key), KeyState::Quarantined { .. }));
    output::data(&format!(
        "\nCluster {} runs already, so this run continues its restore.\nQuarantines to lift: {}\nTo enroll and restart: {}\n\
         To stop, or to keep stopped: {}\n{}",
        cluster.id,
        names(quarantined.map(|key| &key.name)),
        names(restarted.iter().map(|(service, _)| &service.owner)),
        names(stopped.iter().map(|(service, _)| &service.owner)),
        added::render(&added) + &attestation::render(fleet, &gaps, &keys)
    ))?;
    if args.floors.claims.is_some() {
        output::note(
            "--claims covers a key only in the run that creates the cluster: state the chain instead",
        );
    }

    let attestation = attestation::take(args, &gaps)?;
    for key in keys.iter().filter(|key| added.contains_key(&key.name)) {
        let v1::Key { key_id, version: expected_version, signers, .. } = key.clone();
        client
            .set_signers(v1::SetSignersRequest {
                key_id,
                expected_version,
                signers,
                reason: ADDED_REASON.into(),
            })
            .await?;
    }
    context.write_jobs("stop", changed.iter().map(|(service, _)| service.stop_job()))?;
    write_jobs(context, fleet, &cluster, &keys, &attestation)
}

fn end_rehearsal(gaps: &BTreeMap<String, Gap>, waiting: &[String]) -> Result<(), CliError> {
    if gaps.is_empty() && waiting.is_empty() {
        output::note("the rehearsal passed; nothing was stopped or changed");
        return Ok(());
    }
    let message = format!(
        "the rehearsal has restored the state, but it could not read {} service(s), and {} key(s) would wait. If a service no \
         longer exists, remove it from its keys, and revoke its certificate",
        gaps.len(),
        waiting.len()
    );
    Err(CliError::new(&crate::base::error::codes::RECOVERY_FAILED, message))
}

async fn newest_state(context: &Context<'_>, fleet: &Fleet) -> Result<SavedState, CliError> {
    let setup = &context.setup.one;
    let mut all = Vec::new();
    if let Some(file) = &setup.backup {
        all.push(SavedState::backup(backup_file::open(file)?, file.display().to_string(), NOTES));
    }
    for node in fleet.of(Unit::Node) {
        let has_data = node.copy.read_dir().is_ok_and(|mut files| files.next().is_some());
        if !has_data || setup.lost.iter().any(|lost| lost == node.name()) {
            continue;
        }
        let name = format!("{} on {}", node.owner, node.host);
        match SavedState::survivor(&node.copy, name.clone(), NOTES).await {
            Ok(saved) => all.push(saved),
            Err(error) => output::note(&format!("{name} has no usable data: {error}")),
        }
    }
    Ok(SavedState::newest(all)?)
}

fn present<'a>(context: &'a Context<'_>, saved: &SavedState) -> Result<Present<'a>, CliError> {
    Ok(Present {
        args: context.setup,
        cluster: Some(saved.state().cluster()),
        members: saved.roster().members.clone().unwrap_or_default(),
        keys: saved.state().keys().map(|(id, record)| interlock_proto::key_to_wire(id, record)).collect(),
        running: BTreeSet::new(),
        issued: context.issued.clone(),
        wanted: context.setup.one.keys_file.as_deref().map(crate::operator::keys_file::read).transpose()?,
        like: Files::new(),
        local: vec![
            ("ca", Some(&context.tls.ca)),
            ("operator", context.operator.config.as_deref()),
            ("backup", None),
        ],
    })
}

/// Who may sign or approve. The CA also knows the machines that are newer than the saved state.
fn owners(context: &Context<'_>, keys: &[v1::Key]) -> impl Iterator<Item = String> + use<> {
    let mut owners = context.valid_owners();
    let used = keys.iter().filter(|key| KeyState::from(*key) != KeyState::Retired);
    owners.extend(used.flat_map(|key| &key.signers).map(|name| format!("signer-{name}")));
    owners.into_iter()
}

/// The configuration that creates the data of the first guard node, on the operator's machine.
fn first_config(context: &Context<'_>, layout: &Layout) -> Result<NodeConfig, RestoreError> {
    let owner = &layout.cluster.guards[0].owner;
    let config: NodeConfig =
        toml::from_str(&layout.directories[owner].files["node.toml"]).map_err(|error| {
            RestoreError::Settings {
                owner: owner.clone(),
                problem: format!("{}: correct --like", error.message()),
            }
        })?;
    let data_dir = context.in_run(&format!("data-of-{owner}"));
    Ok(NodeConfig { data_dir, cluster_id: None, tls: context.tls.clone(), ..config })
}

pub(super) fn names<'a>(all: impl IntoIterator<Item = &'a String>) -> String {
    let all: Vec<_> = all.into_iter().map(String::as_str).collect();
    match all.len() {
        0 => "none".to_owned(),
        1..=NAMES_SHOWN => all.join(", "),
        count => format!("{} and {} more", all[..NAMES_SHOWN].join(", "), count - NAMES_SHOWN),
    }
}

fn render(context: &Context<'_>, layout: &Layout, waiting: &BTreeSet<String>) -> String {
    let NewCluster { guards, signers, endpoints, .. } = &layout.cluster;
    let mut text = String::new();
    if !waiting.is_empty() {
        text += &format!(
            "Without such an option, these keys stay quarantined, and the others sign: {}\n",
            names(waiting)
        );
    }

    let rows = guards.iter().chain(signers).map(|it| [it.owner.clone(), it.host.clone()]);
    text += &format!("\n{}", output::table(["TO INSTALL", "HOST"], rows));
    text += "They get new certificates. Their old ones, and those of all old guard nodes, are revoked.\n";
    if !context.setup.one.lost.is_empty() {
        text += &format!("Also revoked: {}\n", names(&context.setup.one.lost));
    }
    if guards.len() < 3 {
        text += "With fewer than three guard nodes, one failure stops all keys. Add more with `interlock setup --like`.\n";
    }
    if endpoints.iter().all(|endpoint| endpoint.is_new) {
        text += "No guard node keeps its address. Afterwards, give the [[guard]] sections of your operator.toml to all other \
                 operators and to the backup job.\n";
    }
    text.extend(layout.directories.values().flat_map(|plan| &plan.notes).map(|note| format!("{note}\n")));
    text
}

/// Issues the new certificates, and then revokes the old ones. So each guard node has a valid one after any failure.
fn write_directories(context: &Context<'_>, layout: &Layout) -> Result<(), CliError> {
    let setup = context.setup;
    let path = context.in_cluster("");
    if path.exists() {
        std::fs::remove_dir_all(&path).map_err(|source| write_error(&path, source))?;
    }
    create_directory(&path, |draft| {
        for (owner, plan) in &layout.directories {
            make_directory(&draft.join(owner))?;
            replace::write_machine(setup, plan, &draft.join(owner))?;
        }
        Ok(write(&draft.join(CLUSTER_FILE), &serde_json::json!(layout.cluster).to_string())?)
    })?;

    let mut revoked = BTreeSet::new();
    for (owner, serial) in &context.issued {
        let is_lost =
            matches!(owner.role, Role::Signer | Role::Viewer) && setup.one.lost.contains(&owner.name);
        if is_lost
            || owner.role == Role::Node
            || layout.directories.values().any(|plan| plan.owners.contains(owner))
        {
            revoked.extend(serial.clone());
        }
    }
    pki::revoke_serials(&setup.one.authority, &revoked).map(drop)
}

fn update_operator(context: &Context<'_>, cluster: &NewCluster) -> Result<(), CliError> {
    let (file, config) = operator_config(&context.operator)?;
    write(&config.tls.ca, &read_file(&context.tls.ca)?)?;

    let old = read_file(file.path())?;
    if let Some(new) = services::updated_config(&old, cluster) {
        write(&file.path().with_added_extension(format!("before-{}", cluster.id)), &old)?;
        write(file.path(), &new)?;
    }
    Ok(())
}

fn actions<'a>(
    context: &Context<'_>,
    fleet: &'a Fleet,
    cluster: &NewCluster,
    keys: &[v1::Key],
) -> Vec<(&'a Service, Action)> {
    let valid = context.valid_owners();
    let action = |service: &'a Service| {
        let new = cluster.signers.iter().find(|signer| signer.owner == service.owner);
        let host = new.map(|signer| &signer.host).or(fleet.listed.get(&service.owner));
        let is_here = service.left_behind.is_none() && host.is_none_or(|host| *host == service.host);
        let is_wanted = is_here && valid.contains(&service.owner);
        (service, services::action(service, cluster, keys, is_wanted))
    };
    fleet.services.iter().map(action).collect()
}

fn write_jobs(
    context: &Context<'_>,
    fleet: &Fleet,
    cluster: &NewCluster,
    keys: &[v1::Key],
    attestation: &str,
) -> Result<(), CliError> {
    let pending = |installs: &[Install]| -> Vec<_> {
        installs.iter().filter(|it| context.in_cluster(&it.owner).exists()).map(Install::job).collect()
    };
    context.write_jobs("first-guard", pending(&cluster.guards[..1]))?;
    context.write_jobs("other-guards", pending(&cluster.guards[1..]))?;
    context.write_jobs("new-signers", pending(&cluster.signers))?;

    let mut enroll = Vec::new();
    let mut started = Vec::new();
    for (service, action) in actions(context, fleet, cluster, keys) {
        let ca = on_machine(text(&service.config, "tls.ca"));
        enroll.push(match action {
            Action::KeepStopped if service.unit != Unit::Node => {
                let Service { owner, host, .. } = service;
                output::note(&format!("{owner} on {host} stays stopped: it is revoked, disabled or replaced, or the cluster has no key for it"));
                continue;
            }
            Action::Leave | Action::KeepStopped => continue,
            Action::Enroll => service.job(&[&ca, "enroll"]),
            Action::Repin => service.job(&[&ca, "enroll", "--repin"]),
            Action::Configure => service.job(&[&ca]),
        });
        started.push(service);
        if let Some(config) = services::updated_config(&service.config.to_string(), cluster) {
            write(&service.copy.with_added_extension("toml"), &config)?;
        }
    }
    context.write_jobs("enroll", enroll)?;

    let holders = services::holders(fleet, keys);
    let (first, others): (Vec<_>, Vec<_>) = started.into_iter().partition(|it| holders.contains(it.name()));
    context.write_jobs("holders", first.iter().map(|service| service.job(&[])))?;
    context.write_jobs("standbys", others.iter().map(|service| service.job(&[])))?;

    write(&context.in_run(ATTESTATION_FILE), attestation)?;
    Ok(write(&context.in_run("cluster-id"), &cluster.id)?)
}
