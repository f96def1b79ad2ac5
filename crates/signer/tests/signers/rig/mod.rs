//! Fake guard nodes, a validator node and signers, in one process.
#![allow(dead_code, unreachable_pub, clippy::unwrap_used)]

use ed25519_dalek::{Signature, SigningKey, Verifier as _};
use interlock_client::fake_guard::{FakeGuard, Inner, PATIENCE};
use interlock_core::{Incarnation, KeyId};
use interlock_keystores::{KeyFile, KeyPlace};
use interlock_privval::{
    Address, BlockId, Connection, Listener, Message, PartSetHeader, Proposal, SignProposalRequest,
    SignVoteRequest, SignedMsgType, Timestamp, Vote,
};
use interlock_proto::Role;
use interlock_signer::{Signer, SignerConfig, enroll};
use interlock_testkit::files::validator_key_file;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

pub const CHAIN: &str = "chain-1";
/// No height up to and including this one may be signed.
pub const FLOOR: u64 = 4;

pub fn key_file(path: PathBuf) -> KeyPlace {
    KeyPlace::File(KeyFile(path))
}

pub struct Rig {
    pub guard: FakeGuard,
    pub directory: tempfile::TempDir,
    pub key: SigningKey,
    pub key_id: KeyId,
}

impl Rig {
    /// Three guard nodes that know the key `val`, with the signers alpha and beta.
    pub async fn new() -> Self {
        let guard = FakeGuard::start(3).await;
        let key = SigningKey::from_bytes(&[42; 32]);
        let public = key.verifying_key().to_bytes();
        let key_id = guard.add_key("val", CHAIN, &public, &["alpha", "beta"], FLOOR);
        let directory = tempfile::tempdir().unwrap();
        write_key_file(&directory.path().join("key.json"), &key, 0o600);
        Self { guard, directory, key, key_id }
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    /// Parses the configuration of a signer from its file format. Its times are longer than the defaults, because a
    /// busy machine may delay the news of a grant.
    pub fn config(&self, signer: &str, node: &str) -> SignerConfig {
        let tls = self.guard.tls(signer, Role::Signer);
        let mut text = format!(
            "state_dir = 'state-{signer}'\n[tls]\nca = '{}'\ncert = '{}'\nkey = '{}'\n",
            tls.ca.display(),
            tls.cert.display(),
            tls.key.display()
        );
        for guard in &self.guard.endpoints {
            text.push_str(&format!("[[guard]]\nid = {}\naddress = '{}'\n", guard.id, guard.address));
        }
        text.push_str(&format!(
            "[[key]]\nname = 'val'\nchain_id = '{CHAIN}'\nkey_file = 'key.json'\n\
             [[key.node]]\nname = 'node-{signer}'\naddress = '{node}'\n"
        ));
        text.push_str("[timing]\nanswer_deadline_ms = 4000\nhold_ms = 2000\n");
        let mut config: SignerConfig = toml::from_str(&text).unwrap();
        config.resolve_paths(self.directory.path());
        config
    }

    /// Enrolls and starts a signer for this node, and waits until the guard nodes know it.
    pub async fn start(&self, signer: &str, node: &str) -> Signer {
        self.start_with(signer, &self.config(signer, node)).await
    }

    pub async fn start_with(&self, signer: &str, config: &SignerConfig) -> Signer {
        enroll(config).await.unwrap();
        let running = Signer::start(config, Some(&self.tap_path(signer))).await.unwrap();
        self.guard.wait_sessions(signer).await;
        running
    }

    /// Like [`Rig::start`], with the lease granted and the node connected.
    pub async fn start_holder(&self, signer: &str) -> (Signer, Node) {
        let mut node = Node::bind().await;
        let running = self.start(signer, &node.address()).await;
        self.guard.grant(self.key_id, signer, running.holder().incarnation);
        node.accept().await;
        (running, node)
    }

    pub fn grant(&self, signer: &str, incarnation: Incarnation) {
        self.guard.grant(self.key_id, signer, incarnation);
    }

    /// Waits until the guard nodes have a signature of the holder. They accept signatures only from the holder, and
    /// send them to standbys.
    pub async fn wait_for_signature(&self, height: u64) {
        let signed = |inner: &Inner| {
            let signatures = inner.signatures.get(&self.key_id)?.to_wire_since(None);
            signatures.iter().any(|made| made.position.unwrap().height == height).then_some(())
        };
        self.guard.wait("the signature of the holder", signed).await;
    }

    pub fn tap_path(&self, signer: &str) -> PathBuf {
        self.path(&format!("tap-{signer}.jsonl"))
    }

    /// Everything that a signer signed, as the tap recorded it.
    pub fn tap(&self, signer: &str) -> Vec<serde_json::Value> {
        let text = std::fs::read_to_string(self.tap_path(signer)).unwrap();
        text.lines().map(|line| serde_json::from_str(line).unwrap()).collect()
    }

    #[track_caller]
    pub fn verify(&self, sign_bytes: &[u8], signature: &[u8]) {
        let signature = Signature::from_slice(signature).unwrap();
        self.key.verifying_key().verify(sign_bytes, &signature).unwrap();
    }
}

pub fn write_key_file(path: &Path, key: &SigningKey, mode: u32) {
    std::fs::write(path, validator_key_file(key)).unwrap();
    std::fs::set_permissions(path, std::fs::Permissions::from_mode(mode)).unwrap();
}

/// The side of a validator node: it listens, accepts its signer and sends requests.
///
/// The protocol is that of `privval` in CometBFT 0.38.25. Unlike a real node, this one repeats no request
/// automatically.
pub struct Node {
    listener: Listener,
    identity: SigningKey,
    connection: Option<Connection>,
}

impl Node {
    pub async fn bind() -> Self {
        Self::bind_at("tcp://127.0.0.1:0").await
    }

    pub async fn bind_at(address: &str) -> Self {
        let address: Address = address.parse().unwrap();
        let listener = Listener::bind(&address).await.unwrap();
        Self { listener, identity: SigningKey::from_bytes(&[1; 32]), connection: None }
    }

    pub fn address(&self) -> String {
        self.listener.local_address().to_string()
    }

    /// Accepts the next signer that connects, and completes the handshake.
    pub async fn accept(&mut self) {
        self.connection = None;
        let accepted = async {
            loop {
                // If the signer gave up this connection while it waited, the handshake fails. The next connection is
                // new.
                if let Ok(connection) = self.listener.accept(&self.identity, PATIENCE).await {
                    return connection;
                }
            }
        };
        let connection = tokio::time::timeout(PATIENCE, accepted).await.expect("no signer dialled");
        self.connection = Some(connection);
    }

    /// Sends a request without waiting for an answer.
    pub async fn send(&mut self, message: Message) {
        self.connection.as_mut().expect("accept first").send(message).await.unwrap();
    }

    /// Waits until the signer closes the connection without an answer.
    pub async fn lost(&mut self) {
        let connection = self.connection.as_mut().expect("accept first");
        let received = tokio::time::timeout(PATIENCE, connection.recv()).await.expect("it goes on");
        assert!(received.is_err(), "{received:?}");
    }

    pub fn hang_up(&mut self) {
        self.connection = None;
    }

    pub async fn ask(&mut self, message: Message) -> Message {
        self.send(message).await;
        self.receive().await
    }

    /// The next answer.
    pub async fn receive(&mut self) -> Message {
        let connection = self.connection.as_mut().expect("accept first");
        tokio::time::timeout(PATIENCE, connection.recv()).await.expect("no answer").unwrap()
    }

    /// Requests a vote. Returns the signed vote, or the error.
    pub async fn vote(&mut self, vote: Vote) -> Result<Vote, String> {
        let request = SignVoteRequest { vote: Some(vote), chain_id: CHAIN.to_owned(), ..Default::default() };
        match self.ask(Message::SignVoteRequest(request)).await {
            Message::SignedVoteResponse(reply) => match reply.error {
                None => Ok(reply.vote),
                Some(error) => {
                    assert!(reply.vote.signature.is_empty() && reply.vote.extension_signature.is_empty());
                    Err(error.description)
                }
            },
            other => panic!("a vote was answered with {other:?}"),
        }
    }

    pub async fn proposal(&mut self, proposal: Proposal) -> Result<Proposal, String> {
        let request = SignProposalRequest { proposal: Some(proposal), chain_id: CHAIN.to_owned() };
        match self.ask(Message::SignProposalRequest(request)).await {
            Message::SignedProposalResponse(reply) => match reply.error {
                None => Ok(reply.proposal),
                Some(error) => Err(error.description),
            },
            other => panic!("a proposal was answered with {other:?}"),
        }
    }
}

pub fn block(number: u8) -> BlockId {
    let part_set_header = PartSetHeader { total: 1, hash: vec![number; 32] };
    BlockId { hash: vec![number; 32], part_set_header }
}

pub fn prevote(height: i64, number: u8) -> Vote {
    Vote {
        msg_type: SignedMsgType::Prevote.into(),
        height,
        block_id: block(number),
        timestamp: Some(Timestamp { seconds: 1_700_000_000, nanos: 5 }),
        validator_address: vec![1; 20],
        ..Vote::default()
    }
}

pub fn precommit(height: i64, number: u8, extension: &[u8]) -> Vote {
    let msg_type = SignedMsgType::Precommit.into();
    Vote { msg_type, extension: extension.to_vec(), ..prevote(height, number) }
}

pub fn proposal(height: i64, number: u8) -> Proposal {
    Proposal {
        msg_type: SignedMsgType::Proposal.into(),
        height,
        round: 0,
        pol_round: -1,
        block_id: block(number),
        timestamp: Some(Timestamp { seconds: 1_700_000_000, nanos: 5 }),
        signature: Vec::new(),
    }
}
