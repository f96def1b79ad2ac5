//! A local network of AvalancheGo: its keys, its genesis, and the other validators, which judge the test.

use std::fs;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::process::Command;

use interlock_testkit::http;
use interlock_testkit::process::{Process, ProcessSpec, run_to_end};
use serde_json::{Value, json};

use crate::guard::require;
use crate::identity::HOSTS;
use crate::{Outcome, go, workspace_root};

/// They have three quarters of the stake.
pub(super) const JUDGES: [&str; 3] = ["judge-1", "judge-2", "judge-3"];
/// The name of the guarded keys.
pub(super) const STAKED: &str = "staked";
const API_PORT: u16 = 9650;
const PEER_PORT: u16 = 9651;

pub(super) struct Chain {
    /// The program `avalanchego`.
    pub(super) node: PathBuf,
    /// The program of `xtask/avalanche`.
    helper: PathBuf,
    home: PathBuf,
    /// The node ID of the guarded validator.
    pub(super) identity: String,
}

/// Each host and each judge has its own address on the loopback interface.
pub(super) fn address(name: &str) -> Ipv4Addr {
    let (last, _) =
        (2..).zip(HOSTS.iter().chain(&JUDGES)).find(|(_, it)| **it == name).expect("a known name");
    Ipv4Addr::new(127, 0, 0, last)
}

pub(super) fn peer_address(name: &str) -> String {
    format!("{}:{PEER_PORT}", address(name))
}

/// Calls a method of the node at `name`, and returns its result.
pub(super) fn call(name: &str, path: &str, method: &str, params: &Value) -> Outcome<Value> {
    let request = json!({"jsonrpc": "2.0", "id": 1, "method": method, "params": params});
    let body = http::post(SocketAddr::from((address(name), API_PORT)), path, &request.to_string())?.body;
    let mut answer: Value = serde_json::from_str(&body).map_err(|_| format!("{name}: {body}"))?;
    require(!answer["result"].is_null(), format!("{name}: {body}"))?;
    Ok(answer["result"].take())
}

/// The height of the C-Chain on this node.
pub(super) fn height(name: &str) -> Outcome<u64> {
    let height = call(name, "/ext/bc/C/rpc", "eth_blockNumber", &json!([]))?;
    Ok(u64::from_str_radix(height.as_str().unwrap_or_default().trim_start_matches("0x"), 16)?)
}

impl Chain {
    /// Builds the programs, and writes the keys and the genesis. It starts no node.
    pub(super) fn create(home: &Path) -> Outcome<Self> {
        let programs = workspace_root().join("target/chains");
        let (node, helper) = (programs.join("avalanchego"), programs.join("avalanche-helper"));
        // With the JSON decoder of Go 1.27, AvalancheGo cannot read its own checkpoints, and panics at the start.
        let old_json = [("GOEXPERIMENT", "nojsonv2")];
        go::build_package("avalanche", "github.com/ava-labs/avalanchego/main", &node, &old_json)?;
        go::build_package("avalanche", ".", &helper, &old_json)?;

        // The helper would close it to the user of the nodes.
        fs::create_dir_all(home)?;
        let mut chain = Self { node, helper, home: home.to_owned(), identity: String::new() };
        chain.identity = chain.node_id(STAKED)?;
        for host in HOSTS {
            chain.node_id(host)?;
        }
        let stakers = JUDGES.into_iter().chain([STAKED]).map(|name| chain.keys(name));
        let genesis = run_to_end(Command::new(&chain.helper).arg("genesis").args(stakers))?;
        fs::write(home.join("genesis.json"), genesis)?;
        Ok(chain)
    }

    fn keys(&self, name: &str) -> PathBuf {
        self.home.join("keys").join(name)
    }

    /// Writes the keys, unless they exist.
    fn node_id(&self, name: &str) -> Outcome<String> {
        Ok(run_to_end(Command::new(&self.helper).arg("key").arg(self.keys(name)))?.trim().to_owned())
    }

    /// Writes all settings of a node, except its keys and its data directory. Its default is the main network.
    pub(super) fn configure(&self, name: &str) -> Outcome<PathBuf> {
        let seed = JUDGES[0];
        let (ids, ips) =
            if name == seed { Default::default() } else { (self.node_id(seed)?, peer_address(seed)) };
        let settings = json!({
            // As in `xtask/avalanche`.
            "network-id": 70707,
            "genesis-file": self.home.join("genesis.json"),
            "bootstrap-ids": ids,
            "bootstrap-ips": ips,
            "public-ip": address(name),
            "staking-host": address(name),
            "http-host": address(name),
            // With these, three of four validators can continue the chain.
            "snow-sample-size": 5,
            "snow-quorum-size": 3,
            "snow-commit-threshold": 4,
            "fd-limit": 4096,
            "system-tracker-disk-required-available-space-percentage": 0,
        });
        let file = self.home.join(name).join("node.json");
        fs::create_dir_all(self.home.join(name))?;
        fs::write(&file, settings.to_string())?;
        Ok(file)
    }

    /// Starts a node without an agent, at the address of `name`.
    pub(super) fn start_node(&self, name: &str, keys: &str) -> Outcome<Process> {
        let keys = self.keys(keys);
        let options = [
            ("config-file", self.configure(name)?),
            ("data-dir", self.home.join(name).join("data")),
            ("staking-tls-cert-file", keys.join("staker.crt")),
            ("staking-tls-key-file", keys.join("staker.key")),
            ("staking-signer-key-file", keys.join("signer.key")),
        ];
        let mut spec = ProcessSpec::new(name, &self.node, self.home.join(name).join("node.log"));
        for (option, path) in options {
            spec = spec.argument(format!("--{option}={}", path.display()));
        }
        Ok(spec.start()?)
    }

    /// Starts the judges, and the transactions that make them produce blocks.
    pub(super) fn start(&self) -> Outcome<Vec<Process>> {
        let judges = JUDGES.into_iter().map(|judge| self.start_node(judge, judge));
        let mut processes = judges.collect::<Outcome<Vec<_>>>()?;
        let url = format!("http://{}:{API_PORT}/ext/bc/C/rpc", address(JUDGES[0]));
        let payer = ProcessSpec::new("payer", &self.helper, self.home.join("payer.log"));
        processes.push(payer.argument("pay").argument(url).start()?);
        Ok(processes)
    }
}
