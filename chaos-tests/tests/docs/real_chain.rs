//! A real CometBFT network whose fourth validator is the one in the pages. Its nodes run on this machine, but answer at
//! the addresses in the pages.

use std::path::Path;
use std::time::Duration;

use interlock_testkit::cometbft::{self, GUARDED_NODES, Layout, Network, PLAIN_NODES, Rpc};
use interlock_testkit::ports::free_port;
use interlock_testkit::validator_key::ValidatorKey;
use interlock_testkit::wait::{Seen, wait_until};

use super::machines::Machines;
use super::validators::{self, ADDRESS, CHAIN_ID, Validators};

/// The last height in the old validator's state file.
const SIGNED_BEFORE: u64 = 2;
/// The timeouts of a new CometBFT node. They are long enough for votes on a busy machine.
const TIMEOUTS: [(&str, &str); 4] = [
    ("timeout_propose", "\"3s\""),
    ("timeout_prevote", "\"1s\""),
    ("timeout_precommit", "\"1s\""),
    ("timeout_commit", "\"1s\""),
];

/// A running chain. Dropping it stops its nodes.
pub(crate) struct RealChain {
    network: Network,
    _doors: Validators,
}

impl RealChain {
    /// Starts the validators that sign without Interlock. Three of four validators are enough for the chain. `None` on
    /// a machine without Go.
    pub(crate) fn start(machines: &Machines, directory: &Path) -> Option<Self> {
        let chains = Path::new(env!("CARGO_MANIFEST_DIR")).join("../target/chains");
        let program = interlock_testkit::tools::or_skip(cometbft::install(&chains, cometbft::VERSION))?;
        let ports = [(); 2].map(|()| free_port().unwrap());
        let addresses = ports.map(|port| Some(format!("tcp://127.0.0.1:{port}")));
        let layout = Layout::create(&program, directory, addresses).unwrap();
        for home in layout.homes() {
            let genesis = home.directory.join("config/genesis.json");
            let text = std::fs::read_to_string(&genesis).unwrap();
            std::fs::write(&genesis, text.replace(&layout.chain_id, CHAIN_ID)).unwrap();
            let config = home.directory.join("config/config.toml");
            let text = std::fs::read_to_string(&config).unwrap();
            let text = TIMEOUTS.iter().fold(text, |text, (name, value)| {
                cometbft::set_value(&text, "consensus", name, value).unwrap()
            });
            std::fs::write(&config, text).unwrap();
        }
        let key_file = std::fs::read_to_string(&layout.identity.key_file).unwrap();
        validators::write_home(
            machines,
            ("alpha", "my-chain"),
            CHAIN_ID,
            &key_file,
            SIGNED_BEFORE.cast_signed(),
        );
        let mut network = Network::new(layout);
        let rpc = |name: &str| network.rpc(name).unwrap().address().port();
        let doors = [
            ("alpha", ADDRESS, ports[0]),
            ("beta", ADDRESS, ports[1]),
            ("alpha", "127.0.0.1:26657", rpc(GUARDED_NODES[0])),
            ("beta", "127.0.0.1:26657", rpc(GUARDED_NODES[1])),
            // Another node of the chain.
            ("delta", "0.0.0.0:26657", rpc(PLAIN_NODES[0])),
        ];
        let doors = validators::connect(machines, &doors);
        PLAIN_NODES.into_iter().for_each(|name| network.start(name).unwrap());
        let mut chain = Self { network, _doors: doors };
        chain.wait_for_height(SIGNED_BEFORE + 1);
        Some(chain)
    }

    /// Starts the two nodes of the validator in the pages. Their signers must be running, because such a node waits
    /// only three seconds for its signer.
    pub(crate) fn start_guarded(&mut self) {
        GUARDED_NODES.into_iter().for_each(|name| self.network.start(name).unwrap());
    }

    pub(crate) fn key(&self) -> ValidatorKey {
        self.network.layout().identity.public_key
    }

    /// A node that signs without Interlock.
    pub(crate) fn observer(&self) -> Rpc {
        self.network.rpc(PLAIN_NODES[0]).unwrap()
    }

    pub(crate) fn height(&self) -> u64 {
        self.observer().status().unwrap().height
    }

    pub(crate) fn wait_for_height(&mut self, height: u64) {
        wait_until(&format!("height {height}"), super::DEADLINE, || {
            if let Err(error) = self.network.must_run() {
                return Seen::Hopeless(error.to_string());
            }
            match self.observer().status() {
                Ok(status) if status.height >= height => Seen::Done(()),
                status => Seen::Pending(format!("{status:?}")),
            }
        })
        .unwrap();
    }

    /// Waits for a block above `height` with a vote of the validator in the pages. Returns its height.
    pub(crate) fn wait_for_our_vote_above(
        &mut self,
        machines: &Machines,
        height: u64,
        patience: Duration,
    ) -> u64 {
        let address = self.network.layout().identity.address.clone();
        let mut next = height + 1;
        wait_until(&format!("a vote of the key above height {height}"), patience, || {
            if let Err(error) = self.network.must_run() {
                return Seen::Hopeless(error.to_string());
            }
            while let Ok(commit) = self.observer().commit(next) {
                if commit.iter().any(|vote| vote.address == address) {
                    return Seen::Done(next);
                }
                next += 1;
            }
            Seen::Pending(format!("none up to height {}", next - 1))
        })
        .unwrap_or_else(|error| panic!("{error}\n{}\n{}", super::status(machines), machines.logs()))
    }

    /// All evidence on the chain, against any validator.
    pub(crate) fn evidence(&self) -> Vec<String> {
        (1..=self.height()).flat_map(|height| self.observer().evidence(height).unwrap()).collect()
    }
}
