//! What one run of the script has found on the machines.
//!
//! Invariant: a service counts as stopped only if its machine has said so in this run.

use super::RestoreError;
use super::layout::NewCluster;
use crate::base::output::note;
use crate::base::toml_file::TomlFile;
use crate::fleet::script::machines::is_service;
use crate::fleet::script::{on_machine, printed};
use crate::fleet::setup::args::SetupArgs;
use crate::fleet::setup::like::{Files, sections, text};
use interlock_core::SignerId;
use interlock_disk::RealDisk;
use interlock_signer::{FoundWatermark, KeyMemory, WatermarkError, read_watermarks};
use interlock_tls::{certificates_in, facts_of, revoked_in};
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use toml::Table;

/// The name of the job that reads the settings of a host.
pub(super) const SETTINGS: &str = "settings";

#[derive(Debug, Clone, Copy, PartialEq, Eq, derive_more::Display)]
pub(super) enum Unit {
    #[display("node")]
    Node,
    #[display("signer")]
    Signer,
    #[display("agent")]
    Agent,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Stop {
    Unknown,
    Failed,
    Confirmed,
}

/// Why the operator must attest that a service is off.
#[derive(Debug, Clone, PartialEq, Eq, derive_more::Display)]
pub(super) enum Gap {
    #[display("the file `machines` has no host for it")]
    NoHost,
    #[display("the host does not answer")]
    Unreachable,
    #[display("the host has no readable settings of it")]
    NotInstalled,
    #[display("its certificate on this host is revoked, so it may run on another one")]
    Replaced,
    #[display(
        "its unit is disabled, so it may run on another host; if not, enable the unit there, and repeat"
    )]
    Disabled,
    #[display("the host has not confirmed the stop")]
    NotStopped,
    #[display("its state directory could not be copied")]
    NotCopied,
    #[display("its state directory is missing or empty")]
    NoState,
    #[display("its state directory is damaged: {_0}")]
    Damaged(String),
}

pub(super) struct Service {
    pub(super) unit: Unit,
    pub(super) host: String,
    /// As in the file `machines`, such as `signer-alpha`.
    pub(super) owner: String,
    pub(super) config: TomlFile,
    /// The `[[key]]` sections of a signer, also those of its chain files.
    pub(super) keys: Vec<Table>,
    /// It ran when the script began.
    pub(super) was_active: bool,
    /// Why another host may have taken the name of this signer or agent. It then reports nothing, and is not started.
    pub(super) left_behind: Option<Gap>,
    pub(super) stop: Stop,
    /// Where the script puts the copy of its directory.
    pub(super) copy: PathBuf,
    /// Empty for a guard node and an agent.
    pub(super) watermarks: Result<Vec<FoundWatermark>, Gap>,
}

impl Service {
    /// The ID of a guard node, or the name of a signer.
    pub(super) fn name(&self) -> &str {
        self.owner.split_once('-').map_or(&self.owner, |(_, name)| name)
    }

    pub(super) fn job(&self, arguments: &[&str]) -> Vec<String> {
        let arguments = arguments.iter().map(|argument| (*argument).to_owned());
        [self.host.clone(), self.unit.to_string()].into_iter().chain(arguments).collect()
    }

    fn directory(&self) -> String {
        on_machine(text(&self.config, if self.unit == Unit::Node { "data_dir" } else { "state_dir" }))
    }

    pub(super) fn stop_job(&self) -> Vec<String> {
        let lock = if self.unit == Unit::Agent { "agent.lock" } else { "lock" };
        self.job(&[&format!("{}/{lock}", self.directory())])
    }

    pub(super) fn copy_job(&self) -> Vec<String> {
        self.job(&[&self.directory()])
    }

    /// The settings of a signer, as the model for another one.
    pub(super) fn as_model(&self) -> Files {
        let mut config = self.config.clone();
        config.insert("key".to_owned(), self.keys.clone().into());
        Files::from([("signer.toml".to_owned(), config)])
    }
}

pub(super) struct Fleet {
    /// The host of each guard node, signer and agent in the file `machines`.
    pub(super) listed: BTreeMap<String, String>,
    /// Those hosts, and the new ones.
    pub(super) hosts: BTreeSet<String>,
    pub(super) reached: BTreeSet<String>,
    pub(super) services: Vec<Service>,
}

impl Fleet {
    pub(super) fn new(listed: BTreeMap<String, String>, setup: &SetupArgs) -> Self {
        let mut hosts: BTreeSet<_> = listed.values().cloned().collect();
        hosts.extend(setup.guards.iter().map(|guard| guard.host.clone()));
        hosts.extend(super::args::signers(setup).map(|signer| signer.host().to_owned()));
        Self { listed, hosts, reached: BTreeSet::new(), services: Vec::new() }
    }

    /// Reads the results of the jobs that are done. `ca` is the text of our `ca.pem`.
    pub(super) fn read(&mut self, run: &Path, ca: &str) {
        let ours = certificates_in(ca.as_bytes()).unwrap_or_default();
        let (revoked, _) = revoked_in(ca.as_bytes()).unwrap_or_default();
        let revoked: BTreeSet<String> = revoked.into_iter().map(|entry| entry.serial).collect();
        for host in &self.hosts {
            let Ok(output) = std::fs::read(run.join(format!("{SETTINGS}@{host}"))) else { continue };
            let files = match printed::files(&String::from_utf8_lossy(&output)) {
                Ok(files) => BTreeMap::from_iter(files),
                Err(error) => {
                    note(&format!("{host} counts as a host that does not answer, because of {error}"));
                    continue;
                }
            };

            // The host may serve another installation by now.
            let theirs =
                certificates_in(files.get("ca.pem").map_or(&[], String::as_bytes)).unwrap_or_default();
            if !theirs.is_empty() && !theirs.iter().any(|authority| ours.contains(authority)) {
                note(&format!("{host} trusts another CA, so it counts as a host that does not answer"));
                continue;
            }

            self.reached.insert(host.clone());
            for unit in [Unit::Node, Unit::Signer, Unit::Agent] {
                self.services.extend(read_service(run, host, unit, &files, &revoked));
            }
        }
    }

    pub(super) fn of(&self, unit: Unit) -> impl Iterator<Item = &Service> {
        self.services.iter().filter(move |service| service.unit == unit)
    }

    /// The services without those whose owner has moved to another host. Their state says nothing about that owner.
    pub(super) fn current(&self) -> impl Iterator<Item = &Service> {
        let is_listed =
            |service: &&Service| self.listed.get(&service.owner).is_none_or(|host| *host == service.host);
        self.services.iter().filter(|service| service.left_behind.is_none()).filter(is_listed)
    }

    /// The operator's machine may be the only one that does not reach a healthy cluster of `size` guard nodes.
    pub(super) fn require_no_cluster(
        &self,
        size: usize,
        earlier: Option<&NewCluster>,
    ) -> Result<(), RestoreError> {
        let active: Vec<_> = self.of(Unit::Node).filter(|node| node.was_active).collect();
        let runs_restored =
            earlier.is_some_and(|cluster| active.iter().any(|node| cluster.is_named_by(node)));
        if runs_restored || active.len() > size / 2 {
            let hosts: Vec<_> = active.iter().map(|node| node.host.as_str()).collect();
            return Err(RestoreError::GuardsRun(hosts.join(", ")));
        }
        Ok(())
    }

    /// What the script cannot show about these owners, and about the services that it has found.
    pub(super) fn gaps(
        &self,
        owners: impl IntoIterator<Item = String>,
        needs_stop: bool,
    ) -> Result<BTreeMap<String, Gap>, RestoreError> {
        let mut gaps = BTreeMap::new();
        for owner in owners.into_iter().filter(|owner| is_service(owner)) {
            let mut own = self.services.iter().filter(|service| service.owner == owner);
            let gap = match self.listed.get(&owner) {
                _ if self.current().any(|service| service.owner == owner) => continue,
                _ if let Some(gap) = own.find_map(|service| service.left_behind.clone()) => gap,
                None => Gap::NoHost,
                Some(host) if self.reached.contains(host) => Gap::NotInstalled,
                Some(_) => Gap::Unreachable,
            };
            gaps.insert(owner, gap);
        }

        for Service { owner, host, stop, watermarks, .. } in &self.services {
            let gap = match (stop, watermarks) {
                (Stop::Failed, _) => {
                    return Err(RestoreError::StillRuns { owner: owner.clone(), host: host.clone() });
                }
                (Stop::Unknown, _) if needs_stop => Gap::NotStopped,
                (_, Err(gap)) => gap.clone(),
                (_, Ok(_)) => continue,
            };
            gaps.insert(owner.clone(), gap);
        }
        Ok(gaps)
    }

    /// The copies that show all that their signer has signed.
    pub(super) fn state_directories(&self, needs_stop: bool) -> impl Iterator<Item = PathBuf> {
        let signers =
            self.current().filter(|service| service.unit == Unit::Signer && service.watermarks.is_ok());
        signers
            .filter(move |signer| !needs_stop || signer.stop == Stop::Confirmed)
            .map(|signer| signer.copy.clone())
    }

    /// The copies that count only for what they remember, each with the name of its owner: those of agents, and those
    /// of disabled signers. A memory can only make a key more careful.
    pub(super) fn memories(&self) -> impl Iterator<Item = (SignerId, PathBuf)> {
        let agents = self.current().filter(|service| service.unit == Unit::Agent);
        let disabled = self.services.iter().filter(|service| service.left_behind == Some(Gap::Disabled));
        agents.chain(disabled).filter_map(memory_of)
    }

    /// The same for signers and agents on hosts that were replaced.
    pub(super) fn revoked_memories(&self) -> impl Iterator<Item = (SignerId, PathBuf)> {
        let replaced = self.services.iter().filter(|service| service.left_behind == Some(Gap::Replaced));
        replaced.filter(|service| service.unit != Unit::Node).filter_map(memory_of)
    }

    /// Chain IDs, each with the URL of a node that a witness uses. Validator nodes do not count: they stand still
    /// without their signer.
    pub(super) fn rpcs(&self) -> BTreeSet<(&str, &str)> {
        let keys = || self.current().flat_map(|service| &service.keys);
        let nodes = keys().flat_map(|key| sections(key, "node"));
        let validators: BTreeSet<_> = nodes.map(|node| text(node, "rpc_address")).collect();

        let mut rpcs = BTreeSet::new();
        for key in keys() {
            let urls = key.get("witness").and_then(|witness| witness.get("rpc_addresses")?.as_array());
            for url in urls.into_iter().flatten().filter_map(toml::Value::as_str) {
                let is_local =
                    ["//127.", "//localhost", "//[::1]", "//0.0.0.0"].iter().any(|host| url.contains(host));
                if !is_local && !validators.contains(url) {
                    rpcs.insert((text(key, "chain_id"), url));
                }
            }
        }
        rpcs
    }
}

/// A memory counts also beside a damaged watermark.
fn memory_of(service: &Service) -> Option<(SignerId, PathBuf)> {
    KeyMemory::read(&RealDisk, &service.copy).ok()?;
    Some((service.name().parse().ok()?, service.copy.clone()))
}

fn read_service(
    run: &Path,
    host: &str,
    unit: Unit,
    files: &BTreeMap<String, String>,
    revoked: &BTreeSet<String>,
) -> Option<Service> {
    let config: TomlFile = files.get(format!("{unit}.toml").as_str())?.parse().ok()?;
    let owner = Path::new(text(&config, "tls.cert")).file_stem()?.to_str()?.escape_debug().to_string();

    let mut keys: Vec<_> = sections(&config, "key").cloned().collect();
    for (name, content) in files {
        if let Some((directory, _)) = name.split_once('/')
            && Path::new(text(&config, "chain_dir")).ends_with(directory)
        {
            keys.extend(sections(&content.parse().unwrap_or_default(), "key").cloned());
        }
    }

    let copy = run.join(format!("{unit}@{host}"));
    let said = std::fs::read_to_string(copy.with_added_extension("stop")).unwrap_or_default();
    let stop = match said.lines().last() {
        Some("stopped") => Stop::Confirmed,
        Some("runs") => Stop::Failed,
        _ => Stop::Unknown,
    };
    let watermarks = read_copy(unit, &copy);
    let was_active = files.contains_key(unit.to_string().as_str());
    let serial = files.get(&format!("{owner}.pem")).and_then(|pem| serial_in(pem));
    let left_behind = if serial.is_some_and(|serial| revoked.contains(&serial)) {
        Some(Gap::Replaced)
    } else if unit != Unit::Node && files.contains_key(&format!("{unit}.disabled")) {
        Some(Gap::Disabled)
    } else {
        None
    };
    Some(Service {
        unit,
        host: host.to_owned(),
        owner,
        config,
        keys,
        was_active,
        left_behind,
        stop,
        copy,
        watermarks,
    })
}

fn serial_in(pem: &str) -> Option<String> {
    Some(facts_of(certificates_in(pem.as_bytes()).ok()?.first()?).ok()?.serial)
}

fn read_copy(unit: Unit, copy: &Path) -> Result<Vec<FoundWatermark>, Gap> {
    if unit == Unit::Node {
        return Ok(Vec::new());
    }
    if !copy.exists() {
        return Err(Gap::NotCopied);
    }
    KeyMemory::read(&RealDisk, copy).map_err(|error| Gap::Damaged(error.to_string()))?;
    if unit == Unit::Agent {
        return Ok(Vec::new());
    }
    read_watermarks(&RealDisk, copy).map_err(|error| match error {
        WatermarkError::None { .. } => Gap::NoState,
        error => Gap::Damaged(error.to_string()),
    })
}
