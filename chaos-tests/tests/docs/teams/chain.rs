//! The real CometBFT chain of a team. The team's validator has 5 % of the stake, and begins with its own key file. The
//! node of the other validator says which blocks lack our vote.

use std::fs;
use std::ops::Range;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use interlock_testkit::cometbft::{Rpc, set_value};
use interlock_testkit::files::validator_key_file;
use interlock_testkit::lab::Host;
use interlock_testkit::process::run_to_end;
use interlock_testkit::wait::{Seen, wait_until};
use interlock_toychain::SigningKey;
use serde_json::{Value, json};

use super::site::Site;

/// Usual for Cosmos chains. Programs that are not optimized must start within one block, also on a busy machine.
const BLOCK_TIME: Duration = Duration::from_secs(3);
const DEADLINE: Duration = Duration::from_secs(180);

pub(super) struct Chain {
    /// Also the name of its team and its key.
    pub(super) name: &'static str,
    /// Of our validator, as in commits.
    address: String,
    observer: Host,
}

impl Chain {
    /// The first of `hosts` runs the other validator, the second one ours, and the rest run full nodes.
    pub(super) fn start(site: &Site, name: &'static str, secret: u8, hosts: &[&str]) -> Self {
        let directory = site.world().join(name);
        let mut testnet = Command::new(site.world().join("cometbft"));
        testnet.args(["testnet", "--v=2", &format!("--n={}", hosts.len() - 2)]);
        testnet.args(hosts.iter().map(|host| format!("--hostname={}", site.host(host).address())));
        run_to_end(testnet.arg("--o").arg(&directory).arg("--home").arg(directory.join("unused"))).unwrap();

        let key_file = directory.join("node1/config/priv_validator_key.json");
        fs::write(&key_file, validator_key_file(&SigningKey::from_bytes(&[secret; 32]))).unwrap();
        let key = read_json(&key_file);
        let mut genesis = read_json(&directory.join("node0/config/genesis.json"));
        genesis["chain_id"] = format!("{name}-1").into();
        genesis["validators"][0]["power"] = "95".into();
        genesis["validators"][1] =
            json!({"address": key["address"], "pub_key": key["pub_key"], "power": "5"});

        for (number, host) in hosts.iter().enumerate() {
            let config = directory.join(format!("node{number}/config"));
            fs::write(config.join("genesis.json"), genesis.to_string()).unwrap();
            configure(&config.join("config.toml"));
            site.as_root(host, &format!("sh /world/prepare.sh node {name} {number}"));
        }
        let address = key["address"].as_str().unwrap().to_owned();
        Self { name, address, observer: site.host(hosts[0]).clone() }
    }

    fn ask<T: Send>(&self, query: impl FnOnce(Rpc) -> T + Send) -> T {
        self.observer.within(|| query(Rpc::new(([127, 0, 0, 1], 26657).into()))).unwrap()
    }

    pub(super) fn height(&self) -> u64 {
        self.ask(|rpc| wait("the RPC of the chain", || rpc.status())).height
    }

    /// Waits until the commit of `height` is final. As in the Cosmos SDK, a vote for nil counts.
    pub(super) fn has_vote(&self, height: u64) -> bool {
        let commit = self.ask(|rpc| wait("a block", || rpc.commit(height)));
        commit.iter().any(|vote| vote.address == self.address)
    }

    /// Waits for a new block with our vote, and returns its height.
    pub(super) fn next_vote(&self) -> u64 {
        let first = self.height() + 1;
        let found = (first..first + 30).find(|height| self.has_vote(*height));
        found.unwrap_or_else(|| panic!("{} does not vote after height {first}", self.name))
    }

    pub(super) fn missed(&self, heights: Range<u64>) -> Vec<u64> {
        heights.filter(|height| !self.has_vote(*height)).collect()
    }

    pub(super) fn evidence(&self) -> Vec<String> {
        let heights = 1..=self.height();
        self.ask(|rpc| heights.flat_map(|height| rpc.evidence(height).unwrap()).collect())
    }
}

/// Repeats `attempt` until it succeeds. It pauses, because the chains need the processors.
pub(super) fn wait<T, E: ToString>(what: &str, attempt: impl Fn() -> Result<T, E>) -> T {
    let found = wait_until(what, DEADLINE, || match attempt() {
        Ok(found) => Seen::Done(found),
        Err(error) => {
            std::thread::sleep(BLOCK_TIME / 4);
            Seen::Pending(error.to_string())
        }
    });
    found.unwrap_or_else(|error| panic!("{error}"))
}

fn read_json(file: &Path) -> Value {
    serde_json::from_slice(&fs::read(file).unwrap()).unwrap()
}

fn configure(file: &Path) {
    let mut text = fs::read_to_string(file).unwrap();
    for (section, name, value) in [
        ("rpc", "laddr", "\"tcp://0.0.0.0:26657\""),
        ("p2p", "pex", "false"),
        ("consensus", "timeout_commit", &format!("\"{BLOCK_TIME:?}\"")),
    ] {
        text = set_value(&text, section, name, value).unwrap();
    }
    fs::write(file, text).unwrap();
}
