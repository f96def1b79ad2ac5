//! The keys of a fleet: their settings, and the validator nodes, bakers and clients that ask for their signatures.

use std::fs;
use std::net::SocketAddr;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use interlock_privval::{
    BlockId, Connection, Listener, Message, PartSetHeader, PingRequest, SignVoteRequest, SignedMsgType,
    Timestamp, Vote,
};
use interlock_testkit::ethereum::{Attestation, MAINNET_ROOT, SLOTS_PER_EPOCH, sign_path};
use interlock_testkit::files::{public_key_text, validator_key_file};
use interlock_testkit::http::try_send;
use interlock_testkit::tezos;
use interlock_toychain::SigningKey;
use tokio::sync::Mutex;
use tokio::time::{sleep, timeout};

use super::machines::Machines;

/// The four bytes of each ID are its index.
const TEZOS_CHAINS: [&str; 4] = ["NetXH12Aer3be93", "NetXHAm3eV53HD2", "NetXHLVveAN27Ay", "NetXHWEodtdPBW8"];
const MAINNET_GENESIS_UNIX_S: u64 = 1_606_824_023;
const EPOCH_S: u64 = 384;
/// The kinds of keys repeat after this many.
const KINDS_PERIOD: u8 = 20;
/// A key signs this often in a day of its chain, so that no step is above its `max_jump`.
const STEPS_PER_DAY: u64 = 9;
const ANSWER_MAX: Duration = Duration::from_secs(10);
const PAUSE: Duration = Duration::from_millis(200);
const PING_INTERVAL: Duration = Duration::from_secs(3);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    /// The first signer of the next key has its third share.
    Split,
    Cometbft,
    Ethereum,
    Tezos,
    Identity,
}

pub(crate) struct Key {
    number: u8,
    pub(crate) kind: Kind,
    /// The height, level or epoch that it signed last.
    pub(crate) height: u64,
    /// The numbers of its signers.
    pub(crate) signers: Vec<u8>,
    nodes: Vec<Arc<Mutex<ValidatorNode>>>,
    /// A validator with an identity lease writes its process ID there.
    pid_file: PathBuf,
}

pub(crate) fn host(signer: u8) -> String {
    format!("127.1.{signer}.1")
}

fn address(signer: u8, port: u16) -> SocketAddr {
    (host(signer).parse::<std::net::IpAddr>().unwrap(), port).into()
}

pub(crate) fn append(path: &Path, text: &str) {
    fs::create_dir_all(path.parent().unwrap()).unwrap();
    fs::write(path, fs::read_to_string(path).unwrap_or_default() + text).unwrap();
    fs::set_permissions(path, fs::Permissions::from_mode(0o600)).unwrap();
}

impl Key {
    /// `pair` chooses the signers, and with them the kind.
    pub(crate) fn new(machines: &Machines, number: u8, pair: u8) -> Self {
        let kinds = [Kind::Split, Kind::Cometbft, Kind::Ethereum, Kind::Tezos, Kind::Identity];
        let kind = kinds.get(usize::from(pair % KINDS_PERIOD)).copied().unwrap_or(Kind::Cometbft);
        let signers = (2 * pair..).take(if kind == Kind::Split { 3 } else { 2 }).collect();
        let epoch = (SystemTime::UNIX_EPOCH.elapsed().unwrap().as_secs() - MAINNET_GENESIS_UNIX_S) / EPOCH_S;
        // Two days pass in the test, and a signer refuses epochs of the future.
        let height = if kind == Kind::Ethereum { epoch - 460 } else { 100 };
        let pid_file = machines.home("you").join(format!("validator-{number}"));
        Self { number, kind, height, signers, nodes: Vec::new(), pid_file }
    }

    fn secret(&self) -> [u8; 32] {
        [self.number + 1; 32]
    }

    pub(crate) fn ed25519(&self) -> SigningKey {
        SigningKey::from_bytes(&self.secret())
    }

    fn bls(&self) -> String {
        hex::encode(blst::min_pk::SecretKey::from_bytes(&self.secret()).unwrap().sk_to_pk().to_bytes())
    }

    pub(crate) fn name(&self) -> String {
        format!("key-{}", self.number)
    }

    pub(crate) fn chain_id(&self) -> String {
        match self.kind {
            Kind::Tezos => TEZOS_CHAINS[usize::from(self.number / KINDS_PERIOD)].to_owned(),
            _ => format!("chain-{}", self.number),
        }
    }

    fn signer_options(&self) -> String {
        self.signers.iter().map(|signer| format!("--signer s{signer}")).collect::<Vec<_>>().join(" ")
    }

    pub(crate) fn add_command(&self) -> String {
        let (chain, height) = (self.chain_id(), self.height);
        let options = match self.kind {
            Kind::Split | Kind::Cometbft => {
                format!(
                    "--chain-id {chain} --public-key {} --at-height {height}",
                    public_key_text(&self.ed25519())
                )
            }
            Kind::Tezos => format!(
                "--protocol tezos --chain-id {chain} --public-key {} --at-level {height}",
                tezos::TZ1[2]
            ),
            Kind::Ethereum => format!(
                "--protocol ethereum --genesis-validators-root {MAINNET_ROOT} --public-key {} --shared on --at-slot none \
                 --at-epochs {}/{height}",
                self.bls(),
                height - 1
            ),
            Kind::Identity => format!(
                "--protocol generic --chain-id {chain} --public-key {} --never-signed --lease-ttl 10000",
                hex::encode(self.secret())
            ),
        };
        // A split key jumps further than this only if its other signers see the same heights.
        let jump = if self.kind == Kind::Split { "--max-jump 200000" } else { "" };
        format!("interlock key add --yes --name {} {options} {jump} {}", self.name(), self.signer_options())
    }

    /// Adds the key to the settings of its signers, and starts its validator nodes.
    pub(crate) async fn install(&mut self, machines: &Machines, cluster: &str) {
        let (name, chain) = (self.name(), self.chain_id());
        let section = format!("[[key]]\nname = '{name}'\nchain_id = '{chain}'\n");
        if self.kind == Kind::Split {
            append(&machines.home("you").join(&name), &validator_key_file(&self.ed25519()));
            let split =
                format!("interlock key-file split --threshold 2 --key-file {name} --out {name}.shares");
            super::fleet::run(machines, "you", &format!("{split} {}", self.signer_options()));
        }

        for signer in self.signers.clone() {
            let etc = machines.directory(&host(signer));
            let add = |file: &str, text: &str| append(&etc.join(file), text);
            let listen = address(signer, 9000);
            match self.kind {
                Kind::Cometbft => {
                    add(&name, &validator_key_file(&self.ed25519()));
                    let node = self.start_node(signer).await;
                    add(&format!("chains/{name}.toml"), &format!("{section}key_file = '{name}'\n{node}"));
                }
                Kind::Split => {
                    let share = machines.home("you").join(format!("{name}.shares/s{signer}/share.json"));
                    fs::copy(share, etc.join(&name)).unwrap();
                    let store = format!("store = {{ kind = 'share', file = '{name}', threshold = 2 }}");
                    add("signer.toml", &format!("{section}{store}\n{}", self.start_node(signer).await));
                    add("signer.toml", &format!("[listen]\ncosigners = '{listen}'\n"));
                    for other in self.signers.iter().filter(|other| **other != signer) {
                        add(
                            "signer.toml",
                            &format!(
                                "[[cosigner]]\nname = 's{other}'\naddress = '{}'\n",
                                address(*other, 9000)
                            ),
                        );
                    }
                }
                Kind::Tezos => {
                    add(
                        &name,
                        &format!(r#"[{{"name": "{name}", "value": "unencrypted:{}"}}]"#, tezos::TZ1[3]),
                    );
                    add(
                        "signer.toml",
                        &format!(
                            "{section}protocol = 'tezos'\nkey_file = '{name}'\n[tezos]\nlisten = '{listen}'\n"
                        ),
                    );
                }
                Kind::Ethereum => {
                    add(
                        "keys/key.yaml",
                        &format!("type: file-raw\nprivateKey: '0x{}'\n", hex::encode(self.secret())),
                    );
                    add(
                        "signer.toml",
                        &format!(
                            "[ethereum]\nnetwork = 'mainnet'\ngloas_epoch = 9000000\nlisten = '{listen}'\nkey_configurations = 'keys'\n"
                        ),
                    );
                    super::fleet::run(
                        machines,
                        &host(signer),
                        "sed -i /^chain_dir/d /etc/interlock/signer.toml",
                    );
                }
                Kind::Identity => self.install_agent(machines, signer, cluster),
            }
        }
    }

    fn install_agent(&self, machines: &Machines, signer: u8, cluster: &str) {
        let head = format!(
            "key = '{}'\ncluster_id = '{cluster}'\nmode = 'run'\nlease.ttl_ms = 10000\n\
             process = {{ command = ['sh', '-c', 'echo $$ > {}; exec sleep 3600'], stop_ms = 500 }}\n",
            self.name(),
            self.pid_file.display()
        );
        append(&machines.directory(&host(signer)).join("agent.toml"), &head);
        let rest = "mkdir -m 700 /var/lib/interlock/signer; cd /etc/interlock
            sed '/^chain_dir/d; /^.timing/,$d' signer.toml >> agent.toml; rm signer.toml";
        super::fleet::run(machines, &host(signer), rest);
    }

    /// Returns its `[[key.node]]` section.
    async fn start_node(&mut self, signer: u8) -> String {
        let address = format!("tcp://{}", address(signer, 20_000 + u16::from(self.number)));
        let node = Arc::new(Mutex::new(ValidatorNode::listen(&address).await));
        self.nodes.push(Arc::clone(&node));
        tokio::spawn(async move {
            loop {
                node.lock().await.call(Message::PingRequest(PingRequest {})).await;
                sleep(PING_INTERVAL).await;
            }
        });
        format!("[[key.node]]\nname = 'node-{signer}'\naddress = '{address}'\n")
    }

    /// Blocks take 1 s, or 6 s with Tezos.
    pub(crate) async fn sign_for_a_day(&mut self) {
        let seconds = match self.kind {
            Kind::Ethereum => EPOCH_S,
            Kind::Tezos => 6,
            _ => 1,
        };
        for _ in 0..STEPS_PER_DAY {
            self.sign(86_400 / seconds / STEPS_PER_DAY).await;
        }
    }

    /// Asks each signer in turn, until one signs this many heights above the last signature.
    pub(crate) async fn sign(&mut self, ahead: u64) {
        self.height += ahead;
        let mut refusals = vec![String::new(); self.signers.len()];
        let asking = async {
            while let Err(refusal) = self.ask_first().await {
                refusals[0] = refusal;
                refusals.rotate_left(1);
                self.signers.rotate_left(1);
                if !self.nodes.is_empty() {
                    self.nodes.rotate_left(1);
                }
                sleep(PAUSE).await;
            }
        };
        let signed = timeout(2 * super::DEADLINE, asking).await;
        assert!(signed.is_ok(), "{} does not sign {}: {refusals:#?}", self.name(), self.height);
    }

    async fn ask_first(&self) -> Result<(), String> {
        let height = self.height;
        let (path, body) = match self.kind {
            Kind::Split | Kind::Cometbft => {
                return self.nodes[0].lock().await.precommit(self.chain_id(), height).await;
            }
            Kind::Identity => {
                let id = fs::read_to_string(&self.pid_file).unwrap_or_default();
                return fs::read_link(format!("/proc/{}/exe", id.trim()))
                    .map(drop)
                    .map_err(|error| error.to_string());
            }
            Kind::Tezos => {
                let mut message = tezos::attestation(height.try_into().unwrap(), 0, 1, false);
                message[1..5].fill(self.number / KINDS_PERIOD);
                (format!("/keys/{}?version=3", tezos::TZ1[1]), hex::encode(message).into())
            }
            Kind::Ethereum => {
                let vote = Attestation {
                    slot: height * SLOTS_PER_EPOCH,
                    head: 1,
                    source: (height - 1, 1),
                    target: (height, 1),
                };
                (sign_path(&self.bls()), vote.request(MAINNET_ROOT))
            }
        };

        let headers = "Host: localhost\r\nContent-Type: application/json\r\n";
        match try_send(address(self.signers[0], 9000), &format!("POST {path}"), headers, &body.to_string())
            .await
        {
            Ok(page) if page.is_ok() => Ok(()),
            Ok(page) => Err(page.body),
            Err(error) => Err(error.to_string()),
        }
    }
}

pub(crate) struct ValidatorNode {
    listener: Listener,
    connection: Option<Connection>,
}

impl ValidatorNode {
    pub(crate) async fn listen(address: &str) -> Self {
        Self { listener: Listener::bind(&address.parse().unwrap()).await.unwrap(), connection: None }
    }

    /// After a failure, the next call waits for a new connection.
    async fn call(&mut self, request: Message) -> Option<Message> {
        let mut connection = match self.connection.take() {
            Some(connection) => connection,
            None => timeout(PING_INTERVAL, self.accept()).await.ok()?,
        };
        connection.send(request).await.ok()?;
        let answer = connection.recv().await.ok()?;
        self.connection = Some(connection);
        Some(answer)
    }

    /// Skips the connections that the signer has given up. With one attempt for each call, their queue would only grow.
    async fn accept(&mut self) -> Connection {
        let identity = SigningKey::from_bytes(&[1; 32]);
        loop {
            if let Ok(connection) = self.listener.accept(&identity, ANSWER_MAX).await {
                return connection;
            }
        }
    }

    async fn precommit(&mut self, chain_id: String, height: u64) -> Result<(), String> {
        let vote = Vote {
            msg_type: SignedMsgType::Precommit.into(),
            height: height.try_into().unwrap(),
            block_id: BlockId {
                hash: vec![1; 32],
                part_set_header: PartSetHeader { total: 1, hash: vec![1; 32] },
            },
            timestamp: Some(Timestamp { seconds: 1_700_000_000, nanos: 0 }),
            validator_address: vec![1; 20],
            ..Vote::default()
        };
        self.sign(chain_id, vote).await.ok_or("the connection ended")?.map(drop)
    }

    /// The signed vote, or the refusal. `None`: the connection has ended.
    pub(crate) async fn sign(&mut self, chain_id: String, vote: Vote) -> Option<Result<Vote, String>> {
        let request = SignVoteRequest { vote: Some(vote), chain_id, ..Default::default() };
        let Message::SignedVoteResponse(reply) = self.call(Message::SignVoteRequest(request)).await? else {
            return None;
        };
        Some(reply.error.map_or(Ok(reply.vote), |error| Err(error.description)))
    }
}
