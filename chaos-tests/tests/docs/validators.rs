//! The validator nodes of the page. There is one on the host of each signer, including the one that is added later, at
//! the address in the page. They belong to the toy chain.

use std::fs;
use std::sync::Arc;

use interlock_testkit::files::validator_key_file;
use interlock_testkit::validator_key::ValidatorKey;
use interlock_toychain::{Address, Chain, ChainConfig, Rpc, SigningKey};
use tokio::sync::oneshot;

use super::machines::Machines;

/// The address at which a node listens for its signer, from the page.
pub(crate) const ADDRESS: &str = "127.0.0.1:26659";
/// The node that the pages ask about the chain.
const OTHER_NODE: (&str, &str) = ("delta", "10.2.8.1");
/// The chain of the page.
pub(crate) const CHAIN_ID: &str = "my-chain-1";
/// The chain starts above the height in the state file.
const SIGNED_BEFORE: i64 = 40;

/// The key of the validator.
pub(crate) struct Key(SigningKey);

impl Key {
    /// Writes the home directories of the validators that the pages use, and the state file that they import.
    pub(crate) fn write(machines: &Machines, host: &str) -> Self {
        let key = SigningKey::from_bytes(&[7; 32]);
        fs::write(machines.home("you").join("priv_validator_state.json"), state(SIGNED_BEFORE)).unwrap();
        fs::write(machines.home("you").join("priv_validator_key.json"), validator_key_file(&key)).unwrap();
        for (home, chain_id) in [("my-chain", CHAIN_ID), ("my-chain-3", "my-chain-3")] {
            write_home(machines, (host, home), chain_id, &validator_key_file(&key), SIGNED_BEFORE);
        }
        Self(key)
    }

    pub(crate) fn public(&self) -> ValidatorKey {
        self.0.verifying_key().into()
    }
}

fn state(signed_height: i64) -> String {
    serde_json::json!({"height": signed_height.to_string(), "round": 0, "step": 3}).to_string()
}

/// Writes the home directory of a validator that signed with its own key file, at the path in the pages.
pub(crate) fn write_home(
    machines: &Machines,
    (host, name): (&str, &str),
    chain_id: &str,
    key_file: &str,
    signed_height: i64,
) {
    let home = machines.home(host).join("var/lib").join(name);
    fs::create_dir_all(home.join("config")).unwrap();
    fs::create_dir(home.join("data")).unwrap();
    fs::write(home.join("config/config.toml"), "").unwrap();
    let genesis = serde_json::json!({ "chain_id": chain_id }).to_string();
    fs::write(home.join("config/genesis.json"), genesis).unwrap();
    fs::write(home.join("config/priv_validator_key.json"), key_file).unwrap();
    fs::write(home.join("data/priv_validator_state.json"), state(signed_height)).unwrap();
}

/// Sets `priv_validator_laddr` in the home directory `name` of these hosts, as the pages say.
pub(crate) fn use_signers(machines: &Machines, hosts: &[&str], name: &str) {
    for host in hosts {
        let config = machines.home(host).join("var/lib").join(name).join("config");
        fs::create_dir_all(&config).unwrap();
        fs::write(config.join("config.toml"), format!("priv_validator_laddr = \"tcp://{ADDRESS}\"\n"))
            .unwrap();
    }
}

/// The background tasks of one chain's nodes. Dropping this stops them.
pub(crate) struct Validators {
    stop: Option<oneshot::Sender<()>>,
    thread: Option<std::thread::JoinHandle<()>>,
}

/// Starts the nodes. They belong to one chain, so they send the same requests. Each listens inside its host, because a
/// socket belongs to the namespace of the thread that opens it.
pub(crate) fn start(machines: &Machines, key: &Key) -> Validators {
    start_on(machines, key, &["alpha", "beta", "delta"])
}

/// Starts the nodes on these hosts.
pub(crate) fn start_on(machines: &Machines, key: &Key, hosts: &[&str]) -> Validators {
    start_chain(machines, (CHAIN_ID, &key.0, SIGNED_BEFORE), hosts, ADDRESS)
}

/// Starts any chain above the height that its key has signed, with a node at `address` of each host.
pub(crate) fn start_chain(
    machines: &Machines,
    (chain_id, key, signed): (&str, &SigningKey, i64),
    hosts: &[&str],
    address: &str,
) -> Validators {
    let doors: Vec<_> = hosts.iter().map(|name| listen(machines, name, address)).collect();
    let anywhere = vec!["tcp://127.0.0.1:0".parse().unwrap(); hosts.len()];
    let mut config = ChainConfig::new(chain_id, key.verifying_key(), anywhere);
    (config.first_height, config.block_interval_ms) = (signed + 1, 300);
    let rpc = Arc::clone(config.rpc.insert(Rpc::new(chain_id, &key.verifying_key(), 4)));
    // As with the usual ports.
    let rpc_port = address.parse::<std::net::SocketAddr>().unwrap().port() - 2;
    let rpc_hosts = hosts.iter().map(|name| (*name, "127.0.0.1")).chain([OTHER_NODE]);
    let rpc_doors: Vec<_> =
        rpc_hosts.map(|(name, ip)| listen(machines, name, &format!("{ip}:{rpc_port}"))).collect();
    in_background(async move {
        for door in rpc_doors {
            door.set_nonblocking(true).unwrap();
            tokio::spawn(Arc::clone(&rpc).serve(tokio::net::TcpListener::from_std(door).unwrap()));
        }
        let chain = Chain::start(config).await.unwrap();
        for (door, address) in doors.into_iter().zip(chain.addresses()) {
            let Address::Tcp { port, .. } = address else { panic!("{address}") };
            tokio::spawn(pass_on(door, *port));
        }
        chain.begin().await;
        std::future::pending().await
    })
}

/// Makes ports of this machine available at addresses of hosts.
pub(crate) fn connect(machines: &Machines, doors: &[(&str, &str, u16)]) -> Validators {
    let doors: Vec<_> =
        doors.iter().map(|(host, address, port)| (listen(machines, host, address), *port)).collect();
    in_background(async move {
        for (door, port) in doors {
            tokio::spawn(pass_on(door, port));
        }
        std::future::pending().await
    })
}

fn listen(machines: &Machines, host: &str, address: &str) -> std::net::TcpListener {
    machines.host(host).within(|| std::net::TcpListener::bind(address)).unwrap().unwrap()
}

fn in_background(work: impl Future<Output = ()> + Send + 'static) -> Validators {
    let (stop, stopped) = oneshot::channel();
    let thread = std::thread::spawn(move || {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        runtime.block_on(async {
            tokio::select! {
                () = work => {}
                // This also ends when the test is gone.
                _gone = stopped => {}
            }
        });
    });
    Validators { stop: Some(stop), thread: Some(thread) }
}

/// Forwards every connection at `door` to the node at `port`.
async fn pass_on(door: std::net::TcpListener, port: u16) {
    door.set_nonblocking(true).unwrap();
    let door = tokio::net::TcpListener::from_std(door).unwrap();
    while let Ok((mut signer, _)) = door.accept().await {
        tokio::spawn(async move {
            if let Ok(mut node) = tokio::net::TcpStream::connect(("127.0.0.1", port)).await {
                // Either side may close the connection. Then the signer connects again.
                let _ended = tokio::io::copy_bidirectional(&mut signer, &mut node).await;
            }
        });
    }
}

impl Drop for Validators {
    fn drop(&mut self) {
        drop(self.stop.take());
        if let Some(thread) = self.thread.take() {
            // If the thread panicked, it has already printed the panic.
            let _ended = thread.join();
        }
    }
}
