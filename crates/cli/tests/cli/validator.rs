//! The validator node of a test, which asks a signer for votes. Also writes key files and configurations of signers.

use crate::guard::{Guard, guard_section, tls};
use crate::support::Scratch;
use interlock_privval::{
    Address, BlockId, Connection, Listener, Message, PartSetHeader, PingRequest, SignVoteRequest,
    SignedMsgType, Timestamp, Vote,
};
use interlock_testkit::files::{public_key_text, validator_key_file};
use interlock_testkit::wait::until;
use interlock_toychain::SigningKey;
use std::os::unix::fs::PermissionsExt as _;
use std::sync::Arc;
use std::time::Duration;
use tokio::runtime::Runtime;
use tokio::sync::Mutex;

pub(crate) const CHAIN: &str = "chain-1";
/// Longest wait for a signer to dial or to answer.
const PATIENCE: Duration = Duration::from_secs(30);
/// As in CometBFT.
const PING_EVERY: Duration = Duration::from_millis(3_300);

/// Listens for the connection of one signer.
pub(crate) struct Validator {
    runtime: Runtime,
    listener: Listener,
    identity: SigningKey,
    connection: Arc<Mutex<Option<Connection>>>,
    /// The signature of the newest vote.
    pub(crate) signature: Vec<u8>,
}

impl Validator {
    pub(crate) fn bind() -> Self {
        let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build();
        let runtime = runtime.unwrap();
        let address: Address = "tcp://127.0.0.1:0".parse().unwrap();
        let listener = runtime.block_on(Listener::bind(&address)).unwrap();
        let connection = Arc::default();
        runtime.spawn(send_pings(Arc::clone(&connection)));
        Self {
            runtime,
            listener,
            identity: SigningKey::from_bytes(&[1; 32]),
            connection,
            signature: Vec::new(),
        }
    }

    pub(crate) fn address(&self) -> String {
        self.listener.local_address().to_string()
    }

    /// Accepts the connection of the signer.
    pub(crate) fn accept(&mut self) {
        let accepted = async {
            loop {
                // If the signer has given up a connection meanwhile, its handshake fails. The next one is new.
                if let Ok(connection) = self.listener.accept(&self.identity, PATIENCE).await {
                    return connection;
                }
            }
        };
        let within = self.runtime.block_on(async { tokio::time::timeout(PATIENCE, accepted).await });
        *self.connection.blocking_lock() = Some(within.expect("no signer dialled"));
    }

    /// If the signer has closed the connection, this waits for its next one.
    fn ask(&mut self, request: &Message) -> Message {
        loop {
            let answer = self.runtime.block_on(async {
                let mut connection = self.connection.lock().await;
                let answer = exchange(connection.as_mut().expect("accept first"), request.clone());
                tokio::time::timeout(PATIENCE, answer).await.expect("no answer")
            });
            match answer {
                Some(answer) => return answer,
                None => self.accept(),
            }
        }
    }

    /// Asks for a prevote for block number `block`. Returns the text of the refusal if there is no signature.
    pub(crate) fn prevote(&mut self, height: i64, block: u8) -> Result<(), String> {
        let part_set_header = PartSetHeader { total: 1, hash: vec![block; 32] };
        let vote = Vote {
            msg_type: SignedMsgType::Prevote.into(),
            height,
            block_id: BlockId { hash: vec![block; 32], part_set_header },
            timestamp: Some(Timestamp { seconds: 1_700_000_000, nanos: 5 }),
            validator_address: vec![1; 20],
            ..Vote::default()
        };
        let request = SignVoteRequest { vote: Some(vote), chain_id: CHAIN.to_owned(), ..Default::default() };
        match self.ask(&Message::SignVoteRequest(request)) {
            Message::SignedVoteResponse(reply) => match reply.error {
                None => {
                    assert!(!reply.vote.signature.is_empty());
                    self.signature = reply.vote.signature;
                    Ok(())
                }
                Some(error) => Err(error.description),
            },
            other => panic!("a vote was answered with {other:?}"),
        }
    }
}

/// `None`: the connection is closed.
async fn exchange(connection: &mut Connection, request: Message) -> Option<Message> {
    connection.send(request).await.ok()?;
    connection.recv().await.ok()
}

/// A signer closes a silent connection. So without pings, a long wait of a test would make the key lose its node.
async fn send_pings(connection: Arc<Mutex<Option<Connection>>>) {
    loop {
        tokio::time::sleep(PING_EVERY).await;
        if let Some(connection) = connection.lock().await.as_mut() {
            exchange(connection, Message::PingRequest(PingRequest {})).await;
        }
    }
}

/// A key pair in a file as CometBFT writes it; returns its public part.
pub(crate) fn write_key(scratch: &Scratch, name: &str, seed: u8) -> String {
    let signing = SigningKey::from_bytes(&[seed; 32]);
    scratch.write(name, &validator_key_file(&signing));
    let owner_only = std::fs::Permissions::from_mode(0o600);
    std::fs::set_permissions(scratch.path(name), owner_only).unwrap();
    public_key_text(&signing)
}

/// Writes `<signer>.toml` for a signer of the key `val` in `key.json` that serves this validator.
pub(crate) fn write_signer(scratch: &Scratch, signer: &str, guards: &str, validator: &Validator) {
    let head = format!("state_dir = \"state-{signer}\"\n{}", tls(&format!("signer-{signer}")));
    let key = format!("[[key]]\nname = \"val\"\nchain_id = \"{CHAIN}\"\nkey_file = \"key.json\"\n");
    let node = format!("[[key.node]]\nname = \"node-{signer}\"\naddress = \"{}\"\n", validator.address());
    // On a busy machine, the signer may learn late that it has the lease.
    let timing = "[timing]\nanswer_deadline_ms = 4000\nhold_ms = 2000\n";
    scratch.write(&format!("{signer}.toml"), &(head + guards + &key + &node + timing));
}

impl Guard {
    /// The options of `key lift-quarantine` that declare alpha and beta lost.
    pub(crate) fn lost_signers(&self) -> String {
        let status = self.json("cluster status");
        format!(
            "--lost-signer alpha --lost-signer beta --cluster-id {}",
            status["cluster_id"].as_str().unwrap()
        )
    }

    /// Waits until this signer holds the lease of `val`.
    pub(crate) fn wait_for_holder(&self, signer: &str) {
        until(&format!("{signer} to hold the lease"), || {
            let key = self.json("key show val");
            (key["holder"] == signer)
                .then_some(())
                .ok_or_else(|| format!("{key}\n{}", self.json("cluster status")))
        });
    }

    pub(crate) fn guards(&self) -> String {
        guard_section(&self.clients)
    }
}
