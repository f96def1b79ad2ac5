//! A guard cluster of real processes: three nodes and some signers. Tests control it only with the `interlock` program.
//!
//! Each signer is connected to each node over its own `Link`. So a test can disconnect one signer without affecting
//! anything else. Certificates contain roles and names, not addresses, so TLS works over the links.

mod files;
mod members;
mod split;
mod view;
mod web3signer;

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::io;
use std::net::{AddrParseError, SocketAddr};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use crate::json::JsonError;
use crate::link::Link;
use crate::ports::{NoFreePort, free_port};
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
    /// A file could not be written.
    #[error("{path}: {source}")]
    File { path: PathBuf, source: io::Error },
    /// A link could not be opened.
    #[error("cannot open a link: {0}")]
    Link(io::Error),
    /// No port left.
    #[error(transparent)]
    Port(#[from] NoFreePort),
    /// An address that the test created is invalid.
    #[error(transparent)]
    Address(#[from] AddrParseError),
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
    client_address: SocketAddr,
    peer_address: String,
    http_address: SocketAddr,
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
    program: PathBuf,
    directory: PathBuf,
    cluster_id: String,
    operator_config: PathBuf,
    key: Option<KeyPlan>,
    nodes: BTreeMap<u64, GuardNode>,
    signers: BTreeMap<String, SignerHome>,
    priority: Vec<String>,
}

fn file_error(path: &Path) -> impl FnOnce(io::Error) -> ClusterError {
    let path = path.to_owned();
    move |source| ClusterError::File { path, source }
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
        let (mut cluster, members) = Self::format(program, directory)?;
        for signer in signers {
            let certificate = cluster.pki().issue(program, "signer", &signer.name)?;
            let home = signer_home(program, directory, &key, &members, signer, &certificate)?;
            cluster.signers.insert(signer.name.clone(), home);
        }
        cluster.priority = signers.iter().map(|signer| signer.name.clone()).collect();
        cluster.key = Some(key);
        Ok(cluster)
    }

    /// Like [`Self::create`], but without a key and without signers.
    pub fn of_guard_nodes(program: &Path, directory: &Path) -> Result<Self, ClusterError> {
        Ok(Self::format(program, directory)?.0)
    }

    fn format(program: &Path, directory: &Path) -> Result<(Self, Vec<files::Member>), ClusterError> {
        let logs = directory.join("logs");
        std::fs::create_dir_all(&logs).map_err(file_error(&logs))?;
        let pki = files::Pki::create(program, &directory.join("pki"))?;
        let members = files::members()?;
        let mut nodes = BTreeMap::new();
        let mut cluster_id = None;
        for member in &members {
            let certificate = pki.issue(program, "node", &member.id.to_string())?;
            let config = files::write_node(directory, &members, member, &certificate)?;
            let given = cluster_id.iter().flat_map(|id: &String| ["--cluster-id", id]).collect::<Vec<_>>();
            let printed = format_node(program, &config, &given)?;
            cluster_id.get_or_insert(printed);
            nodes.insert(member.id, guard_node(program, &logs, member, &config)?);
        }
        let certificate = pki.issue(program, "operator", "tester")?;
        let cluster = Self {
            program: program.to_owned(),
            directory: directory.to_owned(),
            cluster_id: cluster_id.unwrap_or_default(),
            operator_config: files::write_operator(directory, &members, &certificate)?,
            key: None,
            nodes,
            signers: BTreeMap::new(),
            priority: Vec::new(),
        };
        Ok((cluster, members))
    }

    fn pki(&self) -> files::Pki {
        files::Pki::open(&self.directory.join("pki"))
    }

    /// Starts all nodes, waits for a leader, adds the key if there is one, then enrolls and starts all signers.
    pub fn start_all(&mut self) -> Result<(), ClusterError> {
        for id in NODE_IDS {
            self.start_node(id)?;
        }
        self.wait_for_leader(None)?;
        self.add_key()?;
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
        self.directory.join("logs").join(format!("{name}.log"))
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
        let node = self.nodes.get(&id);
        Ok(node.ok_or_else(|| unknown("guard node", &id.to_string()))?.client_address)
    }

    /// The address of a guard node for its status page and metrics.
    pub fn http_address(&self, id: u64) -> Result<SocketAddr, ClusterError> {
        let node = self.nodes.get(&id);
        Ok(node.ok_or_else(|| unknown("guard node", &id.to_string()))?.http_address)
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

    fn add_key(&self) -> Result<(), ClusterError> {
        let Some(key) = &self.key else { return Ok(()) };
        let mut arguments = vec!["key", "add", "--name", KEY_NAME, "--chain-id", &key.chain_id];
        arguments.extend(["--public-key", &key.public_key_base64, "--never-signed"]);
        for signer in &self.priority {
            arguments.extend(["--signer", signer]);
        }
        self.operate(&arguments).map(drop)
    }

    /// Enrolls a signer without a local watermark.
    pub fn enroll_signer(&self, name: &str) -> Result<(), ClusterError> {
        let mut command = Command::new(&self.program);
        command.args(["signer", "enroll", "--config"]).arg(&self.signer(name)?.config);
        run_to_end(&mut command)?;
        Ok(())
    }

    /// The output of `interlock signer doctor` for a signer and its files.
    pub fn examine_signer(&self, name: &str) -> Result<String, ClusterError> {
        let mut command = Command::new(&self.program);
        command.args(["signer", "doctor", "--output", "json", "--config"]).arg(&self.signer(name)?.config);
        Ok(run_to_end(&mut command)?)
    }

    /// Runs an operator's command and returns its output.
    pub fn operate(&self, arguments: &[&str]) -> Result<String, ClusterError> {
        let mut command = Command::new(&self.program);
        command.args(arguments).arg("--config").arg(&self.operator_config);
        Ok(run_to_end(&mut command)?)
    }

    fn operate_json(&self, arguments: &[&str]) -> Result<serde_json::Value, ClusterError> {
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

/// Formats one node. Returns the printed cluster ID.
fn format_node(program: &Path, config: &Path, options: &[&str]) -> Result<String, ClusterError> {
    let mut command = Command::new(program);
    command.args(["node", "format", "--config"]).arg(config).args(options);
    Ok(run_to_end(&mut command)?.trim().to_owned())
}

fn guard_node(
    program: &Path,
    logs: &Path,
    member: &files::Member,
    config: &Path,
) -> Result<GuardNode, ClusterError> {
    let name = format!("guard-{}", member.id);
    let spec = ProcessSpec::new(&name, program, logs.join(format!("{name}.log")));
    let files::Member { peer_address, client_address, http_address, .. } = member;
    Ok(GuardNode {
        spec: spec.argument("node").argument("start").argument("--config").argument(config),
        process: None,
        client_address: client_address.parse()?,
        peer_address: peer_address.clone(),
        http_address: http_address.parse()?,
    })
}

fn signer_home(
    program: &Path,
    directory: &Path,
    key: &KeyPlan,
    members: &[files::Member],
    signer: &SignerPlan,
    certificate: &files::Certificate,
) -> Result<SignerHome, ClusterError> {
    let mut links = Vec::new();
    for member in members {
        links.push(Link::to(member.client_address.parse()?).map_err(ClusterError::Link)?);
    }
    let addresses: Vec<SocketAddr> = links.iter().map(Link::address).collect();
    let config = files::write_signer(directory, key, signer, &addresses, certificate)?;
    let tap = directory.join(format!("{}.tap", signer.name));
    let log = directory.join("logs").join(format!("{}.log", signer.name));
    let spec = ProcessSpec::new(&signer.name, program, log)
        .argument("signer")
        .argument("start")
        .argument("--config")
        .argument(&config)
        .argument("--signature-tap")
        .argument(&tap);
    Ok(SignerHome { spec, process: None, links, config, tap })
}

fn free_address() -> Result<String, ClusterError> {
    Ok(format!("127.0.0.1:{}", free_port()?))
}
