//! The configurations of a world: its timing, its spare nodes and its keys.

use std::collections::BTreeMap;
use std::ops::Deref;
use std::path::{Path, PathBuf};
use std::time::Duration;

use interlock_testkit::files::{ClusterFiles, FilesError, Member, key_sections};

use super::keys::GuardedKey;
use super::plan::hosts;
use crate::error::ChaosError;
use crate::load::witness::witness_section;
use crate::scenario::Scenario;

/// Failover timing for one machine that runs everything. The default is for separate machines. Distant nodes need
/// longer times (`docs/measurements.md`).
const NEAR_TIMING: (u64, u64, u64) = (100, 600, 1_000);
const FAR_TIMING: (u64, u64, u64) = (200, 900, 1_400);
const NEAR_UP_TO: Duration = Duration::from_millis(40);
/// The same few signers fail repeatedly here. A short back-off keeps the failovers frequent.
const FAILOVER: &str = "\n[failover]\nsession_grace_ms = 300\nheartbeat_timeout_ms = 1000\nnode_grace_ms = 1000\n\
     backoff_ms = 200\nbackoff_dead_max_ms = 1000\nbackoff_max_ms = 2000\n";
/// With every kind of key, there are more processes than a small machine can serve within those times.
const PATIENT_TIMING: (u64, u64, u64) = (400, 2_000, 3_000);
const PATIENT_FAILOVER: &str =
    "\n[failover]\nheartbeat_timeout_ms = 4000\nstalled_ms = 4000\nbackoff_max_ms = 10000\n";

/// The election timing that the manual gives for a round trip.
fn timing_of_setup(rtt: Duration) -> (u64, u64, u64) {
    let heartbeat = (u64::from(rtt.subsec_millis()) * 3 / 2).max(50);
    (heartbeat, heartbeat * 3, heartbeat * 4)
}

/// Where a signer serves a user's program, on the loopback of its host.
pub(super) const LOCAL_API: &str = "127.0.0.1:7406";

pub(super) fn generic_sections(name: &str, chain_id: &str, public_key: &str) -> String {
    format!(
        "\n[generic]\nlisten = {LOCAL_API:?}\n\n[[key]]\nname = {name:?}\nprotocol = \"generic\"\n\
         chain_id = {chain_id:?}\npublic_key = {public_key:?}\n"
    )
}

/// Replaces the link to the program in one step, as a package does. Returns the link.
fn install(program: &Path, home: &Path) -> Result<PathBuf, ChaosError> {
    let program = program.canonicalize().map_err(ChaosError::file(program))?;
    let (draft, link) = (home.join("interlock.new"), home.join("interlock"));
    std::os::unix::fs::symlink(program, &draft).map_err(ChaosError::file(&draft))?;
    std::fs::rename(draft, &link).map_err(ChaosError::file(&link))?;
    Ok(link)
}

/// The directory of one world.
#[derive(Debug)]
pub(crate) struct Files {
    cluster: ClusterFiles,
    members: Vec<Member>,
    founders: usize,
    lists_spares: bool,
    adds_chain: bool,
    /// The sections `[failover]` and `[timing]` of the guard nodes.
    settings: String,
    /// The region of each host. Empty if the configurations name none.
    regions: BTreeMap<String, String>,
    /// Their sections `[[webhook]]`, by node ID.
    pub(super) webhooks: BTreeMap<u64, String>,
    /// The program under test. Before an upgrade, `program` is a link to another one.
    newest: PathBuf,
}

impl Deref for Files {
    type Target = ClusterFiles;

    fn deref(&self) -> &ClusterFiles {
        &self.cluster
    }
}

impl Files {
    /// The first `founders` members found the cluster.
    pub(super) fn create(
        program: &Path,
        home: &Path,
        members: Vec<Member>,
        founders: usize,
        scenario: &Scenario,
    ) -> Result<Self, ChaosError> {
        let cluster = match &scenario.upgrade_from {
            Some(older) => ClusterFiles::create(&install(older, home)?, home)?,
            None => ClusterFiles::create(program, home)?,
        };
        cluster.write_operator("chaos", &members)?;
        let (failover, (heartbeat, least, most)) = match scenario.load.every_kind {
            _ if scenario.load.fleet => ("", timing_of_setup(scenario.cluster.rtt)),
            true => (PATIENT_FAILOVER, PATIENT_TIMING),
            false if scenario.cluster.rtt > NEAR_UP_TO => (FAILOVER, FAR_TIMING),
            false => (FAILOVER, NEAR_TIMING),
        };
        let settings = format!(
            "{failover}\n[timing]\nheartbeat_interval_ms = {heartbeat}\nelection_timeout_min_ms = {least}\n\
             election_timeout_max_ms = {most}\n"
        );
        let settings = if scenario.cluster.default_settings { String::new() } else { settings };
        let hosts = hosts(scenario).into_iter().filter(|_| scenario.load.pairs);
        Ok(Self {
            cluster,
            regions: hosts.map(|host| (host.name, host.region)).collect(),
            members,
            founders,
            lists_spares: scenario.lists_spares(),
            adds_chain: scenario.adds_chain(),
            settings,
            webhooks: BTreeMap::new(),
            newest: program.to_owned(),
        })
    }

    /// From now on, commands and new processes use the program under test.
    pub(crate) fn install_newest(&self) -> Result<(), ChaosError> {
        install(&self.newest, &self.home).map(drop)
    }

    /// The line for a configuration on this host, if any.
    pub(super) fn region(&self, host: &str) -> String {
        self.regions.get(host).map(|region| format!("region = {region:?}\n")).unwrap_or_default()
    }

    pub(crate) fn members(&self) -> &[Member] {
        &self.members
    }

    /// The guard nodes in the configurations of signers and agents.
    pub(super) fn listed_guards(&self) -> &[Member] {
        if self.lists_spares { &self.members } else { &self.members[..self.founders] }
    }

    /// Configures a guard node with its data in `data`, and formats it. Returns the configuration and the cluster ID.
    pub(super) fn node(
        &self,
        member: Member,
        data: &Path,
        cluster_id: Option<&str>,
    ) -> Result<(PathBuf, String), FilesError> {
        let founders = &self.members[..self.founders];
        match cluster_id.filter(|_| founders.iter().all(|founder| founder.id != member.id)) {
            Some(joined) => {
                let config = self.node_config(member, data, &[])?;
                self.format_joiner(&config, joined)?;
                Ok((config, joined.to_owned()))
            }
            None => {
                let config = self.node_config(member, data, founders)?;
                let founded = self.format(&config, cluster_id)?;
                Ok((config, founded))
            }
        }
    }

    pub(super) fn node_config(
        &self,
        member: Member,
        data: &Path,
        founders: &[Member],
    ) -> Result<PathBuf, FilesError> {
        let webhooks = self.webhooks.get(&member.id).map_or("", String::as_str);
        let region = self.region(&format!("guard-{}", member.id));
        self.write_node(&member, data, founders, &format!("{region}{}{webhooks}", self.settings))
    }

    /// The configuration of a process of signer `name`. The process is called `process`, and its state is in `state`.
    /// `more` is further TOML.
    pub(crate) fn signer(
        &self,
        name: &str,
        process: &str,
        state: &Path,
        keys: &[&GuardedKey],
        more: &str,
    ) -> Result<PathBuf, FilesError> {
        // A reload adds only keys of this directory.
        let chain_dir = self.home.join(process).join("chains");
        let (mut sections, mut late) = (self.region(name), String::new());
        if self.adds_chain {
            sections += &format!("chain_dir = {chain_dir:?}\n");
        }
        for key in keys {
            if key.is_generic {
                sections += &generic_sections(&key.name, &key.chain_id, &key.public_text());
                continue;
            }
            let store = if key.is_split {
                self.share_store(name)
            } else {
                let file = self.write_private(&format!("{process}/{}-key.json", key.name), &key.file())?;
                format!("key_file = {file:?}")
            };
            let node = format!("validator-{process}-{}", key.index + 1);
            let address = format!("tcp://127.0.0.1:{}", key.port());
            let file = if key.is_late && self.adds_chain { &mut late } else { &mut sections };
            *file += &key_sections((&key.name, &key.chain_id), &store, (&node, &address));
            *file += &witness_section(key.index);
        }
        self.write(chain_dir.join(if late.is_empty() { "none" } else { "late.toml" }), &late)?;
        self.write_signer((name, process), state, self.listed_guards(), &(sections + more))
    }

    /// The section for the share of a signer.
    pub(super) fn share_store(&self, signer: &str) -> String {
        let file = self.home.join("shares").join(signer).join("share.json");
        format!("[key.store]\nkind = \"share\"\nfile = {file:?}\nthreshold = 2")
    }
}
