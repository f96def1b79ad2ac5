//! Decides which machines the restored cluster installs, and their settings.
//!
//! A guard node keeps the ID and the addresses of its host, so that clients and monitoring find it. It always gets a
//! new certificate and an empty data directory.

use super::fleet::{Fleet, Service, Unit};
use super::{Context, RestoreError};
use crate::base::error::CliError;
use crate::fleet::setup::args::{GuardArg, SetupArgs, SignerArg};
use crate::fleet::setup::config_files::COSIGNER_PORT;
use crate::fleet::setup::like::{self, Files, sections, text};
use crate::fleet::setup::one_machine::{Plan, Present, guard_section, host_of};
use crate::fleet::setup::replace::read_settings;
use interlock_node::RosterMember;
use interlock_proto::Identity;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use toml::{Table, toml};

/// What a later run must know about the cluster that an earlier one has created. It has no position of a key.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct NewCluster {
    pub(super) id: String,
    pub(super) endpoints: Vec<Endpoint>,
    /// The jobs that install guard nodes, in the order of their IDs.
    pub(super) guards: Vec<Install>,
    pub(super) signers: Vec<Install>,
    /// The new host of each signer that changes its host, by its name.
    pub(super) moved: BTreeMap<String, String>,
}

impl NewCluster {
    pub(super) fn is_named_by(&self, service: &Service) -> bool {
        text(&service.config, "cluster_id") == self.id
    }

    fn endpoint(&self, id: u64, host: &str) -> Option<&Endpoint> {
        let mut all = self.endpoints.iter().zip(&self.guards);
        all.find(|(endpoint, guard)| endpoint.id == id && guard.host == host).map(|(endpoint, _)| endpoint)
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Endpoint {
    pub(super) id: u64,
    pub(super) address: String,
    pub(super) peer_address: String,
    /// The old cluster had no guard node with this ID and this address.
    pub(super) is_new: bool,
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Install {
    pub(super) host: String,
    pub(super) owner: String,
    pub(super) arguments: Vec<String>,
}

impl Install {
    pub(super) fn job(&self) -> Vec<String> {
        [&self.host, &self.owner].into_iter().chain(&self.arguments).cloned().collect()
    }
}

pub(super) struct Layout {
    pub(super) cluster: NewCluster,
    /// The directory of each machine, by its owner.
    pub(super) directories: BTreeMap<String, Plan>,
    /// The cluster of a run that failed at its first guard node. That run may have replaced the old addresses in the
    /// data of this node and in the file `machines`, although no signer has the new ones yet.
    unstarted: NewCluster,
}

impl Layout {
    /// `now` describes the saved state. Before the cluster exists, it has any ID.
    pub(super) fn new(
        context: &Context<'_>,
        fleet: &Fleet,
        now: &mut Present<'_>,
        secrets: Option<&Path>,
    ) -> Result<Self, CliError> {
        let id = now.cluster.map(|cluster| cluster.to_string()).unwrap_or_default();
        let moved = super::args::signers(context.setup)
            .filter(|it| fleet.listed.get(&format!("signer-{}", it.name)) != it.host.as_ref())
            .map(|it| (it.name.clone(), it.host().to_owned()));
        let cluster = NewCluster { id, moved: moved.collect(), ..NewCluster::default() };
        let unstarted = context.new_cluster().ok().filter(|it| context.is_unstarted(it));

        let mut layout =
            Self { cluster, directories: BTreeMap::new(), unstarted: unstarted.unwrap_or_default() };
        for guard in guards(context.setup, fleet, &now.members, &context.issued)? {
            layout.add_guard(&guard, fleet, now, secrets)?;
        }

        for signer in super::args::signers(context.setup) {
            let is_there =
                |it: &Service| it.unit != Unit::Node && it.name() == signer.name && it.host == signer.host();
            if !fleet.current().any(is_there) {
                layout.add_signer(signer, fleet, now, secrets)?;
            }
        }

        for Install { host, owner, .. } in layout.cluster.guards.iter().chain(&layout.cluster.signers) {
            if !fleet.reached.contains(host) {
                return Err(RestoreError::Unreachable { owner: owner.clone(), host: host.clone() }.into());
            }
        }
        Ok(layout)
    }

    fn add_guard(
        &mut self,
        GuardArg { id, host, region }: &GuardArg,
        fleet: &Fleet,
        now: &Present<'_>,
        secrets: Option<&Path>,
    ) -> Result<(), CliError> {
        let owner = format!("node-{id}");
        let wrong = |problem: String| RestoreError::Settings { owner: owner.clone(), problem };
        let old = now.members.iter().find(|old| old.id == *id);
        let kept =
            old.filter(|old| fleet.listed.get(&owner) == Some(host) || host_of(&old.client_address) == host);

        let own = fleet.of(Unit::Node).find(|node| node.host == *host);
        let mut saved = saved_settings(now.args, &id.to_string())?;
        let others =
            || saved.remove("node.toml").or_else(|| Some(fleet.of(Unit::Node).next()?.config.clone()));
        let model = own.map(|node| node.config.clone()).or_else(others);
        let model = model.ok_or_else(|| wrong("no machine has a node.toml: give --like DIR".to_owned()))?;

        let mut config = model.clone();
        like::move_to(&mut config, &owner, kept.map_or(host, |old| host_of(&old.client_address)), None);
        if own.is_some() || (kept.is_some() && model.get("node_id") == Some(&id.cast_signed().into())) {
            config.extend(
                Table::clone(&model).into_iter().filter(|(name, _)| name == "listen" || name == "region"),
            );
        }
        config.extend(region.iter().map(|region| ("region".to_owned(), region.as_str().into())));

        let endpoint = match (self.unstarted.endpoint(*id, host), kept) {
            (Some(planned), _) => planned.clone(),
            (None, Some(old)) => Endpoint {
                id: *id,
                address: old.client_address.clone(),
                peer_address: old.peer_address.clone(),
                is_new: false,
            },
            (None, None) => Endpoint {
                id: *id,
                address: like::address(&config, "listen.clients", host),
                peer_address: like::address(&config, "listen.peers", host),
                is_new: true,
            },
        };
        let Endpoint { address: client_address, peer_address, .. } = endpoint.clone();
        let member = RosterMember { id: *id, peer_address, client_address, is_voter: true };
        let mut arguments =
            vec![crate::fleet::script::on_machine(text(&config, "data_dir").trim_end_matches('/'))];
        let is_first = self.cluster.guards.is_empty();
        let plan = Plan::restored_guard(now, host, config, &member, is_first).map_err(wrong)?;
        if own.is_none() {
            arguments.extend(find_secrets(secrets, &plan.owners[0], &plan.needs)?);
        }

        self.cluster.endpoints.push(endpoint);
        self.cluster.guards.push(Install { host: host.clone(), owner: owner.clone(), arguments });
        self.directories.insert(owner, plan);
        Ok(())
    }

    fn add_signer(
        &mut self,
        signer: &SignerArg,
        fleet: &Fleet,
        now: &mut Present<'_>,
        secrets: Option<&Path>,
    ) -> Result<(), CliError> {
        let owner = format!("signer-{}", signer.name);
        now.like = saved_settings(now.args, &signer.name)?;
        if !now.like.contains_key("signer.toml") {
            let keys = || now.keys.iter().filter(|key| key.signers.contains(&signer.name));
            let shared =
                |peer: &&Service| keys().filter(|key| key.signers.iter().any(|it| it == peer.name())).count();
            let peer = fleet.of(Unit::Signer).filter(|peer| shared(peer) > 0).max_by_key(shared);
            now.like = peer.map(Service::as_model).unwrap_or_default();
        }
        let Some(config) = now.like.get_mut("signer.toml") else {
            let problem = "no other signer has its keys: give --like DIR, with its signer.toml".to_owned();
            return Err(RestoreError::Settings { owner, problem }.into());
        };

        // The model lacks its own address, and has old ones of replaced machines. The last section of a name counts.
        let section =
            |name: &str, host: &str| toml! { name = name address = (format!("{host}:{COSIGNER_PORT}")) };
        let listed = fleet
            .listed
            .iter()
            .filter_map(|(owner, host)| Some(section(owner.strip_prefix("signer-")?, host)));
        let moved = self.cluster.moved.iter().map(|(name, host)| section(name, host));
        let cosigners: Vec<Table> =
            listed.chain(sections(config, "cosigner").cloned()).chain(moved).collect();
        config.insert("cosigner".to_owned(), cosigners.into());

        let guards = self.cluster.endpoints.iter().map(|it| guard_section(it.id, &it.address)).collect();
        let plan = Plan::restored_signer(now, signer, guards)
            .map_err(|problem| RestoreError::Settings { owner: owner.clone(), problem })?;
        let identity = crate::fleet::setup::identity(&signer.name, interlock_proto::Role::Signer)?;
        let arguments = find_secrets(secrets, &identity, &plan.needs)?;
        self.cluster.signers.push(Install {
            host: signer.host().to_owned(),
            owner: owner.clone(),
            arguments,
        });
        self.directories.insert(owner, plan);
        Ok(())
    }
}

/// The settings of `--like`, or of its subdirectory with this name.
fn saved_settings(setup: &SetupArgs, name: &str) -> Result<Files, CliError> {
    let Some(like) = &setup.one.like else { return Ok(Files::new()) };
    let own = format!("{like}/{name}");
    read_settings(if Path::new(&own).is_dir() { &own } else { like })
}

/// The guard nodes that `setup` names, or else the old ones whose host answers. They must join with rising IDs.
pub(super) fn guards(
    setup: &SetupArgs,
    fleet: &Fleet,
    members: &[RosterMember],
    issued: &[(Identity, Option<String>)],
) -> Result<Vec<GuardArg>, RestoreError> {
    let valid = issued.iter().filter(|(_, serial)| serial.is_some());
    let valid: BTreeSet<u64> = valid.filter_map(|(owner, _)| owner.node_id()).collect();
    let is_member = |id: &u64| members.iter().any(|it| it.id == *id) || members.iter().all(|it| it.id < *id);
    let with_host = |id: u64| Some((fleet.listed.get(&format!("node-{id}"))?.as_str(), id));
    let old: BTreeMap<&str, u64> = valid.into_iter().filter(is_member).filter_map(with_host).collect();

    let mut guards = setup.guards.clone();
    let mut highest = issued.iter().filter_map(|(owner, _)| owner.node_id()).fold(0, u64::max);
    for machine in &setup.machines {
        let id = old.get(machine.host()).copied().unwrap_or(highest + 1);
        highest = highest.max(id);
        guards.push(GuardArg { id, host: machine.host().to_owned(), region: machine.region.clone() });
    }

    if guards.is_empty() {
        for (host, id) in old {
            if fleet.reached.contains(host) && !setup.one.lost.contains(&id.to_string()) {
                guards.push(GuardArg { id, host: host.to_owned(), region: None });
            }
        }
    }
    guards.sort_by_key(|guard| guard.id);
    if guards.is_empty() { Err(RestoreError::NoGuard) } else { Ok(guards) }
}

/// The arguments `FILE:PATH` of `install`. If two paths have one file name, each copy needs its whole path.
pub(super) fn find_secrets(
    secrets: Option<&Path>,
    owner: &Identity,
    needs: &BTreeSet<String>,
) -> Result<Vec<String>, RestoreError> {
    let mut arguments = Vec::new();
    for path in needs {
        let name = path.rsplit('/').next().unwrap_or_default();
        let is_unique = needs.iter().filter(|other| Path::new(other).ends_with(name)).count() == 1;
        let shared = if is_unique { name } else { path.trim_start_matches('/') };
        let copy = format!("{}/{shared}", owner.name);

        let mut places = secrets.iter().flat_map(|directory| [directory.join(&copy), directory.join(shared)]);
        let Some(file) = places.find(|file| file.is_file()) else {
            return Err(RestoreError::SecretMissing { owner: owner.to_string(), path: path.clone(), copy });
        };
        arguments.push(format!("{}:{path}", file.display()));
    }
    crate::fleet::script::plain_line(&arguments)?;
    Ok(arguments)
}
