//! One network: the home directories of its nodes, and the running nodes.
//!
//! `Layout::create` writes all files. `Network` starts, kills and restarts nodes. The ports of a home never change, so
//! that a restarted node is the same node for its peers and its signer.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Command;

use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use serde_json::Value;

use super::config::{ConfigError, move_ports, set_value};
use super::rpc::{Rpc, RpcError};
use crate::json::{self, JsonError};
use crate::ports::{NoFreePort, free_port};
use crate::process::{Process, ProcessError, ProcessSpec, RunError, run_to_end};
use crate::validator_key::ValidatorKey;

/// The two full nodes that can run validator 0.
pub const GUARDED_NODES: [&str; 2] = ["node0a", "node0b"];
/// The validators that sign with their own key files.
pub const PLAIN_NODES: [&str; 3] = ["node1", "node2", "node3"];

/// Writes the homes of a network, with the commands of CometBFT or of the Cosmos SDK.
pub const GENESIS_SCRIPT: &str = include_str!("genesis.sh");

const KEY_FILE: &str = "config/priv_validator_key.json";
/// The key of the node that is no validator. No other node accepts its signatures.
const UNUSED_KEY: &str = "unused_key.json";

#[derive(Debug, thiserror::Error)]
pub enum LayoutError {
    /// A node command failed.
    #[error(transparent)]
    Command(#[from] RunError),
    /// A file could not be read, written or moved.
    #[error("{path}: {source}")]
    File { path: PathBuf, source: std::io::Error },
    /// A node's configuration does not have this setting.
    #[error(transparent)]
    Config(#[from] ConfigError),
    /// No port left.
    #[error(transparent)]
    Port(#[from] NoFreePort),
    /// A JSON file has an unexpected structure.
    #[error(transparent)]
    Shape(#[from] JsonError),
    /// A key file has no key of a known type.
    #[error("{0} holds no ed25519 or secp256k1 public key")]
    Key(PathBuf),
    #[error(transparent)]
    Node(#[from] NetworkError),
}

/// A node could not be started or killed.
#[derive(Debug, thiserror::Error)]
pub enum NetworkError {
    #[error("no node is called {0}")]
    UnknownNode(String),
    #[error("{0} is not running")]
    NotRunning(String),
    /// A killed node left its socket, which cannot be removed.
    #[error("cannot remove the socket {socket} that a killed node left behind: {source}")]
    StaleSocket { socket: String, source: std::io::Error },
    #[error(transparent)]
    Process(#[from] ProcessError),
}

/// The validator that Interlock protects.
#[derive(Debug, Clone)]
pub struct Identity {
    /// Its `priv_validator_key.json`, outside the homes of all nodes.
    pub key_file: PathBuf,
    pub public_key: ValidatorKey,
    pub public_key_base64: String,
    /// Its address in upper-case hex, as in commits.
    pub address: String,
}

#[derive(Debug, Clone)]
pub struct NodeHome {
    pub name: String,
    pub directory: PathBuf,
    pub rpc: Rpc,
    /// The address at which it waits for its remote signer; `None` if it signs with its own key file.
    pub signer_address: Option<String>,
    p2p_port: u16,
    rpc_address: SocketAddr,
}

/// A network on disk.
#[derive(Debug)]
pub struct Layout {
    pub identity: Identity,
    pub chain_id: String,
    program: PathBuf,
    /// Further options of `start`.
    options: Vec<String>,
    directory: PathBuf,
    homes: BTreeMap<String, NodeHome>,
}

/// A running network. Dropping it ends its nodes.
#[derive(Debug)]
pub struct Network {
    layout: Layout,
    running: BTreeMap<String, Process>,
}

fn file_error(path: &Path) -> impl FnOnce(std::io::Error) -> LayoutError {
    let path = path.to_owned();
    move |source| LayoutError::File { path, source }
}

impl Layout {
    /// Writes the homes of a new network under `directory`. `signer_addresses` are the addresses at which `node0a` and
    /// `node0b` wait for their signers. With `None`, a node keeps an unused key, whose signatures do not count.
    pub fn create(
        program: &Path,
        directory: &Path,
        signer_addresses: [Option<String>; 2],
    ) -> Result<Self, LayoutError> {
        std::fs::create_dir_all(directory).map_err(file_error(directory))?;
        run_to_end(Command::new("sh").args(["-c", GENESIS_SCRIPT, "sh"]).arg(program).arg(directory))?;
        let mut layout = Self::of_homes(program, directory)?;
        for (name, address) in GUARDED_NODES.into_iter().zip(signer_addresses) {
            layout.set_signer(name, address)?;
        }
        Ok(layout)
    }

    /// Connects the homes that a script like [`GENESIS_SCRIPT`] has written. No node has the key of validator 0.
    pub fn of_homes(program: &Path, directory: &Path) -> Result<Self, LayoutError> {
        let identity = take_identity(directory)?;
        let genesis = read_json(&directory.join("node0/config/genesis.json"))?;
        let chain_id = json::text(&genesis, "/chain_id")?.to_owned();
        let options = read(&directory.join("options"))?;
        let options = options.lines().filter(|line| !line.is_empty()).map(str::to_owned).collect();

        let mut homes = BTreeMap::new();
        let guarded = [(GUARDED_NODES[0], "node0"), (GUARDED_NODES[1], "node4")];
        for (name, folder) in guarded.into_iter().chain(PLAIN_NODES.map(|name| (name, name))) {
            homes.insert(name.to_owned(), home(directory, name, folder)?);
        }
        let program = program.to_owned();
        let layout = Self { identity, chain_id, program, options, directory: directory.to_owned(), homes };
        layout.configure()?;
        layout.take_key_from(GUARDED_NODES[0])?;
        Ok(layout)
    }

    /// Copies the key file of validator 0 into the homes of `nodes`, which then sign without Interlock. One node gives
    /// a network for comparisons, and two give a network with double signs.
    pub fn with_key_on(self, nodes: &[&str]) -> Result<Self, LayoutError> {
        nodes.iter().try_for_each(|name| self.give_key_to(name))?;
        Ok(self)
    }

    pub fn give_key_to(&self, name: &str) -> Result<(), LayoutError> {
        copy(&self.identity.key_file, &self.home(name)?.directory.join(KEY_FILE))
    }

    /// The node gets an unused key instead.
    pub fn take_key_from(&self, name: &str) -> Result<(), LayoutError> {
        copy(&self.directory.join(UNUSED_KEY), &self.home(name)?.directory.join(KEY_FILE))
    }

    /// From its next start on, the node waits for a signer at this address. With `None`, it uses its key file.
    pub fn set_signer(&mut self, name: &str, address: Option<String>) -> Result<(), LayoutError> {
        let home = self.homes.get_mut(name).ok_or_else(|| NetworkError::UnknownNode(name.to_owned()))?;
        let path = home.directory.join("config/config.toml");
        let text = read(&path)?;
        let value = format!("{:?}", address.as_deref().unwrap_or_default());
        // Sei has a section for it.
        let changed = set_value(&text, "priv-validator", "laddr", &value)
            .or_else(|_| set_value(&text, "", "priv_validator_laddr", &value))?;
        home.signer_address = address;
        std::fs::write(&path, changed).map_err(file_error(&path))
    }

    pub fn genesis(&self) -> Result<Value, LayoutError> {
        read_json(&self.home(PLAIN_NODES[0])?.directory.join("config/genesis.json"))
    }

    pub fn home(&self, name: &str) -> Result<&NodeHome, NetworkError> {
        self.homes.get(name).ok_or_else(|| NetworkError::UnknownNode(name.to_owned()))
    }

    pub fn homes(&self) -> impl Iterator<Item = &NodeHome> {
        self.homes.values()
    }

    fn configure(&self) -> Result<(), LayoutError> {
        let mut peers = BTreeMap::new();
        for home in self.homes.values() {
            let id = read(&home.directory.join("id"))?;
            peers.insert(home.name.as_str(), format!("{}@127.0.0.1:{}", id.trim(), home.p2p_port));
        }
        for home in self.homes.values() {
            let others = peers.iter().filter(|(name, _)| **name != home.name);
            let others: Vec<&str> = others.map(|(_, peer)| peer.as_str()).collect();
            home.configure(&others.join(","))?;
        }
        Ok(())
    }
}

impl NodeHome {
    fn configure(&self, persistent_peers: &str) -> Result<(), LayoutError> {
        self.move_ports()?;
        let path = self.directory.join("config/config.toml");
        let mut text = read(&path)?;
        let quoted = |value: &str| format!("\"{value}\"");
        let settings = [
            ("", "moniker", quoted(&self.name)),
            ("rpc", "laddr", quoted(&format!("tcp://{}", self.rpc_address))),
            ("p2p", "laddr", quoted(&format!("tcp://127.0.0.1:{}", self.p2p_port))),
            ("p2p", "persistent_peers", quoted(persistent_peers)),
            ("p2p", "pex", "false".to_owned()),
        ];
        for (section, key, value) in settings {
            text = set_value(&text, section, key, &value)?;
        }

        // Not each fork has these. By default, the pause before a node connects again grows to minutes.
        for (key, value) in [("persistent_peers_max_dial_period", "\"1s\""), ("allow_duplicate_ip", "true")] {
            text = set_value(&text, "p2p", key, value).unwrap_or(text);
        }
        std::fs::write(&path, text).map_err(file_error(&path))
    }

    fn move_ports(&self) -> Result<(), LayoutError> {
        let config = self.directory.join("config");
        let mut moved = BTreeMap::new();
        for entry in std::fs::read_dir(&config).map_err(file_error(&config))? {
            let path = entry.map_err(file_error(&config))?.path();
            if path.extension().is_some_and(|extension| extension == "toml") {
                std::fs::write(&path, move_ports(&read(&path)?, &mut moved)?).map_err(file_error(&path))?;
            }
        }
        Ok(())
    }
}

/// Copies the key of validator 0, and that of the extra node, out of their homes.
fn take_identity(directory: &Path) -> Result<Identity, LayoutError> {
    let key_file = directory.join("guarded_validator_key.json");
    copy(&directory.join("node0").join(KEY_FILE), &key_file)?;
    copy(&directory.join("node4").join(KEY_FILE), &directory.join(UNUSED_KEY))?;
    let document = read_json(&key_file)?;
    let public_key_base64 = json::text(&document, "/pub_key/value")?.to_owned();
    let bytes = BASE64.decode(&public_key_base64).unwrap_or_default();
    let public_key = ValidatorKey::from_bytes(&bytes);
    let public_key = public_key.ok_or_else(|| LayoutError::Key(key_file.clone()))?;
    let address = json::text(&document, "/address")?.to_owned();
    Ok(Identity { key_file, public_key, public_key_base64, address })
}

fn copy(from: &Path, to: &Path) -> Result<(), LayoutError> {
    std::fs::copy(from, to).map(drop).map_err(file_error(from))
}

fn read(path: &Path) -> Result<String, LayoutError> {
    std::fs::read_to_string(path).map_err(file_error(path))
}

fn read_json(path: &Path) -> Result<Value, LayoutError> {
    serde_json::from_str(&read(path)?)
        .map_err(|error| LayoutError::File { path: path.to_owned(), source: error.into() })
}

fn home(directory: &Path, name: &str, folder: &str) -> Result<NodeHome, LayoutError> {
    let rpc_address = SocketAddr::from(([127, 0, 0, 1], free_port()?));
    let mut home = directory.join(folder);
    if folder != name {
        let renamed = directory.join(name);
        std::fs::rename(&home, &renamed).map_err(file_error(&home))?;
        home = renamed;
    }
    Ok(NodeHome {
        name: name.to_owned(),
        directory: home,
        rpc: Rpc::new(rpc_address),
        signer_address: None,
        p2p_port: free_port()?,
        rpc_address,
    })
}

impl Network {
    /// A network without running nodes.
    pub fn new(layout: Layout) -> Self {
        Self { layout, running: BTreeMap::new() }
    }

    pub fn layout(&self) -> &Layout {
        &self.layout
    }

    pub fn layout_mut(&mut self) -> &mut Layout {
        &mut self.layout
    }

    pub fn rpc(&self, name: &str) -> Result<Rpc, NetworkError> {
        Ok(self.layout.home(name)?.rpc)
    }

    /// Starts a node, also after it was killed. A killed node leaves the file of its unix socket and would not start
    /// with it. So the file is removed first, as an operator's service unit must do.
    pub fn start(&mut self, name: &str) -> Result<(), NetworkError> {
        let home = self.layout.home(name)?;
        if let Some(socket) =
            home.signer_address.as_deref().and_then(|address| address.strip_prefix("unix://"))
        {
            match std::fs::remove_file(socket) {
                Err(source) if source.kind() != std::io::ErrorKind::NotFound => {
                    return Err(NetworkError::StaleSocket { socket: socket.to_owned(), source });
                }
                _ => {}
            }
        }
        let log = self.layout.directory.join(format!("{name}.log"));
        let spec = ProcessSpec::new(name, &self.layout.program, log);
        let spec = spec.argument("start").argument("--home").argument(&home.directory);
        let spec = self.layout.options.iter().fold(spec, ProcessSpec::argument);
        self.running.insert(name.to_owned(), spec.start()?);
        Ok(())
    }

    /// Starts each node that does not run. Those of validator 0 come first, so that it misses no height.
    pub fn start_stopped(&mut self) -> Result<(), NetworkError> {
        for name in GUARDED_NODES.into_iter().chain(PLAIN_NODES) {
            if !self.running.contains_key(name) {
                self.start(name)?;
            }
        }
        Ok(())
    }

    /// The process of a running node, for pausing it.
    pub fn process(&mut self, name: &str) -> Result<&mut Process, NetworkError> {
        self.running.get_mut(name).ok_or_else(|| NetworkError::NotRunning(name.to_owned()))
    }

    /// Kills a running node with SIGKILL.
    pub fn kill(&mut self, name: &str) -> Result<(), NetworkError> {
        self.layout.home(name)?;
        let mut process =
            self.running.remove(name).ok_or_else(|| NetworkError::NotRunning(name.to_owned()))?;
        Ok(process.kill()?)
    }

    /// Fails if a started node has ended. The error has the end of its log.
    pub fn must_run(&mut self) -> Result<(), NetworkError> {
        for process in self.running.values_mut() {
            process.must_run()?;
        }
        Ok(())
    }

    /// Each evidence of a double sign in the blocks so far, with its height.
    pub fn evidence(&self) -> Result<Vec<String>, RpcError> {
        let observer = self.layout.homes[PLAIN_NODES[0]].rpc;
        let mut found = Vec::new();
        for height in 1..=observer.status()?.height {
            found.extend(observer.evidence(height)?.iter().map(|item| format!("height {height}: {item}")));
        }
        Ok(found)
    }
}
