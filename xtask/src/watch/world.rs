//! The monitored cluster: three guard nodes, two signers with one validator node each, a chain, and a second key.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use interlock_testkit::cluster::{Cluster, KeyPlan, NODE_IDS, SignerPlan};
use interlock_testkit::files::validator_key_file;
use interlock_testkit::ports::free_port;
use interlock_testkit::wait::{Seen, wait_until};
use interlock_toychain::{Address, Chain, ChainConfig, Rpc, SigningKey};
use tokio::runtime::Runtime;

use crate::Outcome;

/// A condition that takes this long never becomes true.
pub(super) const DEADLINE: Duration = Duration::from_secs(60);
/// A reason that would run as code if a page did not treat it as plain text.
pub(super) const HOSTILE: &str = "<img src=x onerror=alert(1)>";
const CHAIN_ID: &str = "watch-1";
const SIGNERS: [&str; 2] = ["alpha", "beta"];
/// Timeouts that are long enough for a busy machine.
const SETTINGS: &str = "\n[failover]\nsession_grace_ms = 500\nheartbeat_timeout_ms = 4000\nnode_grace_ms = 4000\n\
    stalled_ms = 0\n\n[timing]\nheartbeat_interval_ms = 100\nelection_timeout_min_ms = 1000\n\
    election_timeout_max_ms = 2000\n";

/// Everything that runs. Dropping it ends it.
pub(super) struct World {
    /// The addresses of the signers' metrics.
    pub(super) signers: Vec<SocketAddr>,
    chain: Chain,
    cluster: Cluster,
    runtime: Runtime,
}

impl World {
    /// Starts everything, and waits until heights pass.
    pub(super) fn running(interlock: &Path, directory: &Path) -> Outcome<Self> {
        std::fs::create_dir_all(directory)?;
        let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build()?;
        let key = SigningKey::from_bytes(&[42; 32]);
        let any_port = || Address::Tcp { peer_id: None, host: "127.0.0.1".to_owned(), port: 0 };
        let mut config = ChainConfig::new(CHAIN_ID, key.verifying_key(), vec![any_port(), any_port()]);
        let rpc = config.rpc.insert(Rpc::new(CHAIN_ID, &key.verifying_key(), 4)).clone();
        let listener = runtime.block_on(tokio::net::TcpListener::bind("127.0.0.1:0"))?;
        let witness = format!(
            "rpc_address = \"http://{0}\"\n[key.witness]\nrpc_addresses = [\"http://{0}\"]\non_foreign = \"freeze\"\n",
            listener.local_addr()?
        );
        runtime.spawn(rpc.serve(listener));
        let chain = runtime.block_on(Chain::start(config))?;
        let plan = KeyPlan {
            chain_id: CHAIN_ID.to_owned(),
            public_key_base64: BASE64.encode(key.verifying_key().as_bytes()),
            key_file: write_key_file(directory, &key)?,
        };
        let signers = SIGNERS.iter().zip(chain.addresses()).map(|(name, address)| SignerPlan {
            name: (*name).to_owned(),
            node: format!("node-of-{name}"),
            node_address: address.to_string(),
        });
        let cluster = Cluster::create(interlock, directory, plan, &signers.collect::<Vec<_>>())?;
        for (id, region) in NODE_IDS.into_iter().zip(["eu-west", "eu-north", "us-east"]) {
            let file = directory.join(format!("guard-{id}/node.toml"));
            let text = std::fs::read_to_string(&file)?;
            std::fs::write(&file, format!("region = \"{region}\"\n{text}{SETTINGS}"))?;
        }
        let mut addresses = Vec::new();
        for name in SIGNERS {
            let file = directory.join(name).join("signer.toml");
            let address = SocketAddr::from(([127, 0, 0, 1], free_port()?));
            let text = std::fs::read_to_string(&file)?;
            std::fs::write(&file, format!("{text}\n{witness}[listen]\nhttp = \"{address}\"\n"))?;
            addresses.push(address);
        }
        let mut world = Self { signers: addresses, chain, cluster, runtime };
        world.cluster.start_all()?;
        world.runtime.block_on(world.chain.wait_until_connected(DEADLINE))?;
        world.runtime.block_on(world.chain.begin());
        world.sign_on(2)?;
        Ok(world)
    }

    /// The addresses of the nodes' status pages, by node ID.
    pub(super) fn pages(&self) -> Outcome<Vec<(u64, SocketAddr)>> {
        let page = |id| -> Outcome<(u64, SocketAddr)> { Ok((id, self.cluster.http_address(id)?)) };
        NODE_IDS.into_iter().map(page).collect()
    }

    pub(super) fn leader(&mut self) -> Outcome<u64> {
        Ok(self.cluster.wait_for_leader(None)?)
    }

    pub(super) fn sign_on(&mut self, heights: i64) -> Outcome<()> {
        let wanted = self.chain.height() + heights;
        wait_until("signatures", DEADLINE, || {
            let nodes = 0..SIGNERS.len();
            let newest =
                nodes.filter_map(|node| self.chain.last_signature(node)).map(|signed| signed.height).max();
            match newest {
                Some(height) if height >= wanted => Seen::Done(()),
                height => Seen::Pending(format!("signed up to {height:?}")),
            }
        })?;
        Ok(())
    }

    /// Kills the holder of the lease, and waits until the other signer signs.
    pub(super) fn kill_holder(&mut self) -> Outcome<()> {
        let holder = self.cluster.key()?.holder.ok_or("nobody holds the lease")?;
        let holder =
            SIGNERS.into_iter().find(|name| holder.starts_with(name)).ok_or("a stranger holds the lease")?;
        self.cluster.kill_signer(holder)?;
        self.sign_on(3)
    }

    /// Adds a second key and freezes it. Its reason must be shown as plain text everywhere.
    pub(super) fn freeze_spare(&mut self) -> Outcome<()> {
        let public = BASE64.encode(SigningKey::from_bytes(&[43; 32]).verifying_key().as_bytes());
        let add = ["key", "add", "--name", "spare", "--chain-id", CHAIN_ID, "--public-key", &public];
        self.cluster.operate(&[&add[..], &["--never-signed", "--signer", "alpha"]].concat())?;
        self.cluster.operate(&["key", "freeze", "spare", "--reason", HOSTILE])?;
        Ok(())
    }

    pub(super) fn must_run(&mut self) -> Outcome<()> {
        Ok(self.cluster.must_run()?)
    }
}

/// The key in the file format of CometBFT, readable only for its owner.
pub(crate) fn write_key_file(directory: &Path, key: &SigningKey) -> Outcome<PathBuf> {
    let path = directory.join("priv_validator_key.json");
    std::fs::write(&path, validator_key_file(key))?;
    std::fs::set_permissions(&path, std::os::unix::fs::PermissionsExt::from_mode(0o600))?;
    Ok(path)
}
