//! A Cosmos SDK chain that slashes (`xtask/stakechain`), on the loopback interface. All validators have the same stake.
//!
//! The first validators are relays: they sign with their key files, and every other node connects only to them. The
//! caller starts the nodes of the other validators. It can start several nodes with one key.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use ed25519_dalek::SigningKey;
use serde_json::{Value, json};

use crate::cometbft::{ConfigError, Rpc, set_value};
use crate::files::{FilesError, file_error, public_key_text, validator_address, validator_key_file};
use crate::ports::{NoFreePort, free_port};
use crate::process::{Process, ProcessError, ProcessSpec, RunError, run_to_end};

pub const CHAIN_ID: &str = "stake-1";
/// With two, a vote has more than one way to each node, and no node receives all votes first.
pub const RELAYS: usize = 2;

#[derive(Debug, thiserror::Error)]
pub enum StakeChainError {
    #[error(transparent)]
    Command(#[from] RunError),
    #[error(transparent)]
    File(#[from] FilesError),
    #[error("the genesis is not JSON: {0}")]
    Genesis(#[from] serde_json::Error),
    #[error(transparent)]
    Config(#[from] ConfigError),
    #[error(transparent)]
    Port(#[from] NoFreePort),
    #[error(transparent)]
    Process(#[from] ProcessError),
}

/// What the commands of the SDK create. That takes seconds, so many chains can start from one genesis.
#[derive(Debug)]
pub struct Genesis {
    program: PathBuf,
    /// Its keyring `test` has the accounts `validator-0`, `validator-1` and so on, for transactions.
    pub home: PathBuf,
    /// The consensus key of each validator.
    pub keys: Vec<SigningKey>,
}

impl Genesis {
    pub fn create(program: &Path, home: &Path, validators: u8) -> Result<Self, StakeChainError> {
        let run =
            |line: &str| run_to_end(Command::new(program).args(line.split(' ')).arg("--home").arg(home));
        run(&format!("init genesis --chain-id {CHAIN_ID}"))?;
        let transactions = home.join("config/gentx");
        std::fs::create_dir_all(&transactions).map_err(file_error(&transactions))?;
        let keys: Vec<_> = (1..=validators).map(|seed| SigningKey::from_bytes(&[seed; 32])).collect();
        for (index, key) in keys.iter().enumerate() {
            let account = format!("validator-{index} --keyring-backend test");
            let public_key = json!({"@type": "/cosmos.crypto.ed25519.PubKey", "key": public_key_text(key)});
            run(&format!("keys add {account}"))?;
            run(&format!("genesis add-genesis-account {account} 1000000000stake"))?;
            // The node ID names the file of the transaction.
            run(&format!(
                "genesis gentx {account} 10000000stake --chain-id {CHAIN_ID} --ip 127.0.0.1 --pubkey {public_key} \
                 --node-id {}",
                node_id(key)
            ))?;
        }
        run("genesis collect-gentxs")?;
        Ok(Self { program: program.to_owned(), home: home.to_owned(), keys })
    }

    fn read(&self, name: &str) -> Result<String, FilesError> {
        let path = self.home.join("config").join(name);
        std::fs::read_to_string(&path).map_err(file_error(&path))
    }
}

#[derive(Debug, Clone, Copy)]
pub struct Settings {
    /// The pause after each block. The votes add to the block time.
    pub timeout_commit: Duration,
    /// A validator that misses more than a fifth of this many blocks is jailed.
    pub signed_blocks_window: u64,
}

/// Who signs for a node.
#[derive(Debug, Clone, Copy)]
pub enum Signing<'a> {
    KeyFile(&'a SigningKey),
    /// A signer that connects to [`Node::signer_address`]. It must run before the node starts.
    Remote,
}

/// Dropping it ends its process.
#[derive(Debug)]
pub struct Node {
    pub home: PathBuf,
    pub rpc: Rpc,
    pub signer_address: String,
    /// Change its program for an upgrade.
    pub spec: ProcessSpec,
    /// `None` while it is stopped.
    pub process: Option<Process>,
    p2p: SocketAddr,
}

impl Node {
    /// Starts it, for the first time or again.
    pub fn start(&mut self) -> Result<(), ProcessError> {
        self.process = Some(self.spec.start()?);
        Ok(())
    }
}

/// Dropping it ends the relays.
#[derive(Debug)]
pub struct StakeChain {
    pub relays: Vec<Node>,
    program: PathBuf,
    directory: PathBuf,
    genesis: String,
    config: String,
    peers: Vec<String>,
    /// Where the next node listens for peers.
    p2p_host: Ipv4Addr,
}

impl StakeChain {
    /// Starts the relays. The first block comes when more than two thirds of the validators run.
    pub fn start(genesis: &Genesis, directory: &Path, settings: Settings) -> Result<Self, StakeChainError> {
        Self::start_on(Ipv4Addr::LOCALHOST, genesis, directory, settings)
    }

    /// The same in a host of a [`crate::lab::Lab`], so that the other nodes can run on other hosts.
    pub fn start_on(
        host: Ipv4Addr,
        genesis: &Genesis,
        directory: &Path,
        settings: Settings,
    ) -> Result<Self, StakeChainError> {
        let mut document: Value = serde_json::from_str(&genesis.read("genesis.json")?)?;
        document["app_state"]["slashing"]["params"]["signed_blocks_window"] =
            settings.signed_blocks_window.to_string().into();
        document["app_state"]["slashing"]["params"]["min_signed_per_window"] = "0.8".into();
        let timeout = format!("\"{}ms\"", settings.timeout_commit.as_millis());
        let mut chain = Self {
            relays: Vec::new(),
            program: genesis.program.clone(),
            directory: directory.to_owned(),
            genesis: document.to_string(),
            config: set_value(&genesis.read("config.toml")?, "consensus", "timeout_commit", &timeout)?,
            peers: Vec::new(),
            p2p_host: host,
        };
        for (index, key) in genesis.keys.iter().take(RELAYS).enumerate() {
            let mut relay = chain.node(&format!("relay-{index}"), Signing::KeyFile(key))?;
            // The file of a node key has the same field for its secret.
            write(&relay.home, "config/node_key.json", &validator_key_file(key))?;
            relay.start()?;
            chain.peers.push(format!("{}@{}", node_id(key), relay.p2p));
            chain.relays.push(relay);
        }
        Ok(Self { p2p_host: Ipv4Addr::LOCALHOST, ..chain })
    }

    /// Writes the home of a node without blocks. It does not run yet.
    pub fn node(&self, name: &str, signing: Signing<'_>) -> Result<Node, StakeChainError> {
        let home = self.directory.join(name);
        let address = || free_port().map(|port| SocketAddr::from(([127, 0, 0, 1], port)));
        let p2p = SocketAddr::from((self.p2p_host, free_port()?));
        let rpc = address()?;
        let signer_address = format!("tcp://{}", address()?);
        let listen_for_signer = match signing {
            Signing::Remote => signer_address.as_str(),
            Signing::KeyFile(key) => {
                write(&home, "config/priv_validator_key.json", &validator_key_file(key))?;
                ""
            }
        };
        let mut config = self.config.clone();
        for (section, key, value) in [
            ("", "priv_validator_laddr", format!("{listen_for_signer:?}")),
            ("rpc", "laddr", format!("\"tcp://{rpc}\"")),
            ("rpc", "pprof_laddr", "\"\"".to_owned()),
            ("p2p", "laddr", format!("\"tcp://{p2p}\"")),
            ("p2p", "persistent_peers", format!("{:?}", self.peers.join(","))),
            ("p2p", "persistent_peers_max_dial_period", "\"1s\"".to_owned()),
            ("p2p", "allow_duplicate_ip", "true".to_owned()),
            ("p2p", "pex", "false".to_owned()),
        ] {
            config = set_value(&config, section, key, &value)?;
        }
        write(&home, "config/config.toml", &config)?;
        write(&home, "config/genesis.json", &self.genesis)?;
        write(&home, "data/priv_validator_state.json", r#"{"height": "0", "round": 0, "step": 0}"#)?;
        let arguments =
            "start --minimum-gas-prices 0stake --grpc.enable=false --log_no_color --home".split(' ');
        let spec = ProcessSpec::new(name, &self.program, home.join("node.log"));
        // Dozens of nodes share the processors. With one thread each, they do not spin while they wait.
        let spec = arguments.fold(spec, ProcessSpec::argument).argument(&home).environment("GOMAXPROCS", "1");
        Ok(Node { home, rpc: Rpc::new(rpc), signer_address, spec, process: None, p2p })
    }
}

fn node_id(key: &SigningKey) -> String {
    validator_address(key).to_lowercase()
}

fn write(home: &Path, name: &str, text: &str) -> Result<(), FilesError> {
    let path = home.join(name);
    std::fs::create_dir_all(path.parent().unwrap_or(home)).map_err(file_error(&path))?;
    std::fs::write(&path, text).map_err(file_error(&path))
}
