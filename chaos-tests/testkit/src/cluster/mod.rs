//! A guard cluster of real processes: three nodes and some signers. Tests control it only with the `interlock` program.
//!
//! Each signer is connected to each node over its own `Link`. So a test can disconnect one signer without affecting
//! anything else. Certificates contain roles and names, not addresses, so TLS works over the links.

mod members;
mod split;
mod view;
mod web3signer;

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use crate::files::{ClusterFiles, FilesError, Member, RAISE_RULES, file_error, key_sections};
use crate::json::JsonError;
use crate::link::Link;
use crate::ports::NoFreePort;
use crate::process::{Process, ProcessError, ProcessSpec, RunError, run_to_end};
use crate::wait::{Seen, WaitError, wait_until};

pub use view::{ClusterView, KeyView, NodeView, SignerView};

/// Founding members of the cluster.
pub const NODE_IDS: [u64; 3] = [1, 2, 3];
pub const KEY_NAME: &str = "val";
/// Longest election on a busy test machine.
const LEADER_TIMEOUT: Duration = Duration::from_secs(20);

/// The validator's key.
#[derive(Debug, Clone)]
pub struct KeyPlan {
    pub chain_id: String,
    pub public_key_base64: String,
    /// Its `priv_validator_key.json`; every signer gets a copy.
    pub key_file: PathBuf,
}

/// One signer and its validator node.
#[derive(Debug, Clone)]
pub struct SignerPlan {
    pub name: String,
    /// Name of its validator node.
    pub node: String,
    /// The address at which that node waits for its signer: `tcp://` or `unix://`.
    pub node_address: String,
}

/// Why a test cluster could not be created, queried or changed.
#[derive(Debug, thiserror::Error)]
pub enum ClusterError {
    #[error(transparent)]
    Files(#[from] FilesError),
    /// A link could not be opened.
    #[error("cannot open a link: {0}")]
    Link(io::Error),
    /// No port left.
    #[error(transparent)]
    Port(#[from] NoFreePort),
    #[error(transparent)]
    Command(#[from] RunError),
    #[error(transparent)]
    Process(#[from] ProcessError),
    #[error("{command} did not print the JSON it should: {source}")]
    NotJson { command: String, source: serde_json::Error },
    /// The JSON lacks something.
    #[error(transparent)]
    Shape(#[from] JsonError),
    /// A condition was not fulfilled in time.
    #[error(transparent)]
    Wait(#[from] WaitError),
    /// The test cluster has nothing with this name.
    #[error("the plan has no {kind} {name}")]
    Unknown {
        /// Signer or node.
        kind: &'static str,
        name: String,
    },
    #[error("{0} is not running")]
    NotRunning(String),
}

#[derive(Debug)]
struct GuardNode {
    spec: ProcessSpec,
    process: Option<Process>,
    member: Member,
}

/// A signer with its links, one for each guard node.
#[derive(Debug)]
struct SignerHome {
    spec: ProcessSpec,
    process: Option<Process>,
    links: Vec<Link>,
    config: PathBuf,
    tap: PathBuf,
}

/// The cluster. Dropping it ends its processes.
#[derive(Debug)]
pub struct Cluster {
    files: ClusterFiles,
    cluster_id: String,
    key: Option<KeyPlan>,
    nodes: BTreeMap<u64, GuardNode>,
    signers: BTreeMap<String, SignerHome>,
    priority: Vec<String>,
}

impl Cluster {
    /// Writes certificates and configurations under `directory`, and formats three nodes. Nothing runs yet. The first
    /// of `signers` has the highest priority.
    pub fn create(
        program: &Path,
        directory: &Path,
        key: KeyPlan,
        signers: &[SignerPlan],
    ) -> Result<Self, ClusterError> {
        let mut cluster = Self::of_guard_nodes(program, directory)?;
        for signer in signers {
            cluster.add_linked_signer(&key, signer)?;
        }
        cluster.key = Some(key);
        Ok(cluster)
    }

    /// Like [`Self::create`], but without a key and without signers.
    pub fn of_guard_nodes(program: &Path, directory: &Path) -> Result<Self, ClusterError> {
        let files = ClusterFiles::create(program, directory)?;
        let members = NODE_IDS.into_iter().map(Member::on_free_ports).collect::<Result<Vec<_>, _>>()?;
        let (cluster_id, configs) = files.found(&members, |_| String::new())?;
        files.write_operator("tester", &members)?;
        let node = |(member, config): (&Member, PathBuf)| (member.id, guard_node(&files, *member, &config));
        let nodes = members.iter().zip(configs).map(node).collect();
        Ok(Self { files, cluster_id, key: None, nodes, signers: BTreeMap::new(), priority: Vec::new() })
    }

    fn add_linked_signer(&mut self, key: &KeyPlan, signer: &SignerPlan) -> Result<(), ClusterError> {
        let (mut guards, mut links) = (self.members(), Vec::new());
        for guard in &mut guards {
            let link = Link::to(guard.clients).map_err(ClusterError::Link)?;
            guard.clients = link.address();
            links.push(link);
        }
        let text = std::fs::read_to_string(&key.key_file).map_err(file_error(&key.key_file))?;
        let copy = self.files.write_private(&format!("{}/priv_validator_key.json", signer.name), &text)?;
        let store = format!("key_file = {copy:?}");
        let sections = key_sections((KEY_NAME, &key.chain_id), &store, (&signer.node, &signer.node_address));
        self.configure_signer(&signer.name, &guards, &sections)?.links = links;
        Ok(())
    }

    /// Adds a signer with the lowest priority.
    fn configure_signer(
        &mut self,
        name: &str,
        guards: &[Member],
        sections: &str,
    ) -> Result<&mut SignerHome, ClusterError> {
        let config = self.files.write_signer((name, name), &self.files.state_dir(name), guards, sections)?;
        let tap = self.files.tap(name);
        let spec = ProcessSpec::new(name, &self.files.program, self.log(name));
        let spec = spec.argument("signer").argument("start").argument("--config").argument(&config);
        let spec = spec.argument("--signature-tap").argument(&tap);
        self.priority.push(name.to_owned());
        let home = SignerHome { spec, process: None, links: Vec::new(), config, tap };
        Ok(self.signers.entry(name.to_owned()).insert_entry(home).into_mut())
    }

    fn members(&self) -> Vec<Member> {
        self.nodes.values().map(|node| node.member).collect()
    }

    fn member(&self, id: u64) -> Result<Member, ClusterError> {
        Ok(self.nodes.get(&id).ok_or_else(|| unknown("guard node", &id.to_string()))?.member)
    }

    /// Starts the guard nodes, then the signers.
    pub fn start_all(&mut self) -> Result<(), ClusterError> {
        self.start_nodes()?;
        self.start_signers()
    }

    /// Starts the founding members, and waits until they have a leader and the newest rule version.
    pub fn start_nodes(&mut self) -> Result<(), ClusterError> {
        for id in NODE_IDS {
            self.start_node(id)?;
        }
        self.wait_for_leader(None)?;
        self.operate(&RAISE_RULES).map(drop)
    }

    /// Adds the key if there is one, then enrolls and starts all signers.
    pub fn start_signers(&mut self) -> Result<(), ClusterError> {
        self.start_signers_with_history(&["--never-signed"])
    }

    /// The same for a key that has signed. `history` are the options of `key add` that say what.
    pub fn start_signers_with_history(&mut self, history: &[&str]) -> Result<(), ClusterError> {
        self.add_key(history)?;
        for name in self.priority.clone() {
            self.enroll_signer(&name)?;
            self.start_signer(&name)?;
        }
        Ok(())
    }

    /// Adds these arguments and environment variables to all later starts: the first pair for guard nodes, the second
    /// for signers.
    pub fn start_with(&mut self, nodes: (&[&str], &[(&str, &str)]), signers: (&[&str], &[(&str, &str)])) {
        let add = |spec: &mut ProcessSpec, (arguments, variables): (&[&str], &[(&str, &str)])| {
            spec.arguments.extend(arguments.iter().map(OsString::from));
            let variables = variables.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned()));
            spec.environment.extend(variables);
        };
        self.nodes.values_mut().for_each(|node| add(&mut node.spec, nodes));
        self.signers.values_mut().for_each(|signer| add(&mut signer.spec, signers));
    }

    /// The file with the output of a process.
    pub fn log(&self, name: &str) -> PathBuf {
        self.files.log(name)
    }

    /// Starts a guard node, for the first time or again.
    pub fn start_node(&mut self, id: u64) -> Result<(), ClusterError> {
        let node = self.node_mut(id)?;
        node.process = Some(node.spec.start()?);
        Ok(())
    }

    /// Kills a guard node with SIGKILL.
    pub fn kill_node(&mut self, id: u64) -> Result<(), ClusterError> {
        let process = self.node_mut(id)?.process.take();
        Ok(process.ok_or_else(|| ClusterError::NotRunning(format!("guard node {id}")))?.kill()?)
    }

    /// Starts a signer, for the first time or again.
    pub fn start_signer(&mut self, name: &str) -> Result<(), ClusterError> {
        let signer = self.signer_mut(name)?;
        signer.process = Some(signer.spec.start()?);
        Ok(())
    }

    /// Kills a signer with SIGKILL.
    pub fn kill_signer(&mut self, name: &str) -> Result<(), ClusterError> {
        let process = self.signer_mut(name)?.process.take();
        Ok(process.ok_or_else(|| ClusterError::NotRunning(name.to_owned()))?.kill()?)
    }

    /// The running process of a signer, for pausing it.
    pub fn signer_process(&mut self, name: &str) -> Result<&mut Process, ClusterError> {
        let process = self.signer_mut(name)?.process.as_mut();
        process.ok_or_else(|| ClusterError::NotRunning(name.to_owned()))
    }

    /// Disconnects a signer from every guard node, without an error.
    pub fn cut_off(&self, signer: &str) -> Result<(), ClusterError> {
        self.signer(signer)?.links.iter().for_each(Link::cut);
        Ok(())
    }

    /// Heals what `cut_off` cut.
    pub fn heal(&self, signer: &str) -> Result<(), ClusterError> {
        self.signer(signer)?.links.iter().for_each(Link::heal);
        Ok(())
    }

    /// Starts each process that was killed, and heals all links.
    pub fn repair(&mut self) -> Result<(), ClusterError> {
        for node in self.nodes.values_mut().filter(|node| node.process.is_none()) {
            node.process = Some(node.spec.start()?);
        }
        for signer in self.signers.values_mut() {
            signer.links.iter().for_each(Link::heal);
            if signer.process.is_none() {
                signer.process = Some(signer.spec.start()?);
            }
        }
        Ok(())
    }

    pub fn signer_config(&self, signer: &str) -> Result<&Path, ClusterError> {
        Ok(&self.signer(signer)?.config)
    }

    /// The file in which a signer records its signatures.
    pub fn tap(&self, signer: &str) -> Result<&Path, ClusterError> {
        Ok(&self.signer(signer)?.tap)
    }

    /// Names of the signers, highest priority first.
    pub fn signer_names(&self) -> &[String] {
        &self.priority
    }

    /// The address of a guard node for clients.
    pub fn client_address(&self, id: u64) -> Result<SocketAddr, ClusterError> {
        Ok(self.member(id)?.clients)
    }

    /// The address of a guard node for its status page and metrics.
    pub fn http_address(&self, id: u64) -> Result<SocketAddr, ClusterError> {
        self.member(id)?.http.ok_or_else(|| unknown("status page of guard node", &id.to_string()))
    }

    /// Fails if a process that should run has ended.
    pub fn must_run(&mut self) -> Result<(), ClusterError> {
        let nodes = self.nodes.values_mut().filter_map(|node| node.process.as_mut());
        let signers = self.signers.values_mut().filter_map(|signer| signer.process.as_mut());
        for process in nodes.chain(signers) {
            process.must_run()?;
        }
        Ok(())
    }

    /// `interlock cluster status`.
    pub fn view(&self) -> Result<ClusterView, ClusterError> {
        let arguments = ["cluster", "status", "--output", "json"];
        ClusterView::read(&self.operate_json(&arguments)?).map_err(ClusterError::from)
    }

    /// `interlock key show`.
    pub fn key(&self) -> Result<KeyView, ClusterError> {
        let arguments = ["key", "show", KEY_NAME, "--output", "json"];
        KeyView::read(&self.operate_json(&arguments)?).map_err(ClusterError::from)
    }

    /// The reasons of the automatic failovers in `interlock events`, oldest first.
    pub fn automatic_reasons(&self) -> Result<Vec<String>, ClusterError> {
        let events = self.operate(&["events", "--key", KEY_NAME, "--since-index", "1"])?;
        let reason = |line: &str| Some(line[line.find("automatic: ")?..].split(')').next()?.to_owned());
        Ok(events.lines().filter_map(reason).collect())
    }

    /// Waits until the cluster has a leader other than `not`, and returns it.
    pub fn wait_for_leader(&mut self, not: Option<u64>) -> Result<u64, ClusterError> {
        let found = wait_until("a leader", LEADER_TIMEOUT, || {
            if let Err(error) = self.must_run() {
                return Seen::Hopeless(error.to_string());
            }
            match self.view().map(|view| view.leader) {
                Ok(Some(leader)) if Some(leader) != not => Seen::Done(leader),
                Ok(leader) => Seen::Pending(format!("leader {leader:?}")),
                Err(error) => Seen::Pending(error.to_string()),
            }
        });
        Ok(found?)
    }

    fn add_key(&self, history: &[&str]) -> Result<(), ClusterError> {
        let Some(key) = &self.key else { return Ok(()) };
        let mut arguments = vec!["key", "add", "--name", KEY_NAME, "--chain-id", &key.chain_id];
        arguments.extend(["--public-key", &key.public_key_base64]);
        arguments.extend(history);
        for signer in &self.priority {
            arguments.extend(["--signer", signer]);
        }
        self.operate(&arguments).map(drop)
    }

    /// Enrolls a signer without a local watermark.
    pub fn enroll_signer(&self, name: &str) -> Result<(), ClusterError> {
        let mut command = Command::new(&self.files.program);
        command.args(["signer", "enroll", "--config"]).arg(&self.signer(name)?.config);
        run_to_end(&mut command)?;
        Ok(())
    }

    /// The output of `interlock signer doctor` for a signer and its files.
    pub fn examine_signer(&self, name: &str) -> Result<String, ClusterError> {
        let mut command = Command::new(&self.files.program);
        command.args(["signer", "doctor", "--output", "json", "--config"]).arg(&self.signer(name)?.config);
        Ok(run_to_end(&mut command)?)
    }

    /// Runs an operator's command and returns its output.
    pub fn operate(&self, arguments: &[&str]) -> Result<String, ClusterError> {
        let mut command = Command::new(&self.files.program);
        command.args(arguments).arg("--config").arg(self.files.operator_config());
        Ok(run_to_end(&mut command)?)
    }

    pub fn operate_json(&self, arguments: &[&str]) -> Result<serde_json::Value, ClusterError> {
        let printed = self.operate(arguments)?;
        serde_json::from_str(&printed)
            .map_err(|source| ClusterError::NotJson { command: arguments.join(" "), source })
    }

    fn node_mut(&mut self, id: u64) -> Result<&mut GuardNode, ClusterError> {
        self.nodes.get_mut(&id).ok_or_else(|| unknown("guard node", &id.to_string()))
    }

    fn signer(&self, name: &str) -> Result<&SignerHome, ClusterError> {
        self.signers.get(name).ok_or_else(|| unknown("signer", name))
    }

    fn signer_mut(&mut self, name: &str) -> Result<&mut SignerHome, ClusterError> {
        self.signers.get_mut(name).ok_or_else(|| unknown("signer", name))
    }
}

fn unknown(kind: &'static str, name: &str) -> ClusterError {
    ClusterError::Unknown { kind, name: name.to_owned() }
}

fn guard_node(files: &ClusterFiles, member: Member, config: &Path) -> GuardNode {
    GuardNode { spec: files.node_spec(member.id, config), process: None, member }
}
