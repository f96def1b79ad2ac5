//! What asks for signatures on one machine: a validator node, a baker, a validator client, or a program.

use crate::chain::{CHAIN_ID, GENESIS_ROOT, public_hex, public_key};
use crate::grpc::GrpcProgram;
use crate::kinds::Kind;
use interlock_gate::SchemeKey;
use interlock_lease::{Answer, Lease};
use interlock_privval::{
    BlockId, Connection, Listener, Message, PartSetHeader, PingRequest, SignVoteRequest, SignedMsgType,
    Timestamp, Vote, vote_sign_bytes,
};
use interlock_testkit::ethereum::{Attestation, sign_path};
use interlock_testkit::http::{Page, try_send};
use interlock_testkit::tezos;
use interlock_toychain::SigningKey;
use serde_json::{Value, json};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use tokio::runtime::Runtime;
use tokio::sync::Mutex;
use tokio::time::{sleep, timeout};

const SIGN_OF_LIFE: Duration = Duration::from_millis(400);
const ANSWER_MAX: Duration = Duration::from_secs(10);

/// The error says why there is no signature.
pub(crate) type Asked = Result<(), Box<dyn std::error::Error + Send + Sync>>;

pub(crate) fn runtime() -> Runtime {
    tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap()
}

/// Dropping it ends all its tasks, like a crash.
pub(crate) struct Client {
    caller: Arc<Caller>,
    signs_of_life: tokio::task::JoinHandle<()>,
    runtime: Runtime,
}

enum Caller {
    Node(Box<Mutex<ValidatorNode>>),
    Baker(SocketAddr),
    Ethereum(SocketAddr),
    LocalApi(SocketAddr),
    Library(Lease),
    Grpc(Box<GrpcProgram>),
    /// The file with the process ID of a validator that signs without asking.
    Identity(PathBuf),
}

impl Client {
    pub(crate) fn start(kind: Kind, address: SocketAddr, config: &Path) -> Self {
        let runtime = runtime();
        let caller = Arc::new(runtime.block_on(async {
            match kind {
                Kind::Tezos => Caller::Baker(address),
                Kind::Ethereum => Caller::Ethereum(address),
                Kind::LocalApi => Caller::LocalApi(address),
                Kind::Library => Caller::Library(Lease::open(config).unwrap()),
                Kind::Grpc => Caller::Grpc(Box::new(GrpcProgram::connect(config).await)),
                Kind::Identity => Caller::Identity(config.with_file_name("pid")),
                _ => {
                    let listener =
                        Listener::bind(&format!("tcp://{address}").parse().unwrap()).await.unwrap();
                    Caller::Node(Box::new(Mutex::new(ValidatorNode {
                        listener,
                        connection: None,
                        key: public_key(kind),
                    })))
                }
            }
        }));

        let living = Arc::clone(&caller);
        let signs_of_life = runtime.spawn(async move {
            loop {
                living.show_life().await;
                sleep(SIGN_OF_LIFE).await;
            }
        });
        Self { caller, signs_of_life, runtime }
    }

    pub(crate) fn ask(&self, height: u64, block: u8) -> Asked {
        self.runtime.block_on(async { timeout(ANSWER_MAX, self.caller.ask(height, block)).await? })
    }

    /// Asks for raw bytes of this length, as a Celestia node does for a block that it proposes.
    pub(crate) fn announce(&self, length: usize) -> Asked {
        let Caller::Node(node) = &*self.caller else { panic!("it is no CometBFT node") };
        let request = interlock_privval::SignBytesRequest {
            value: CHAIN_ID.into(),
            raw_bytes: vec![1; length],
            unique_id: b"compactBlock".into(),
        };
        match self
            .runtime
            .block_on(async { node.lock().await.call(Message::SignBytesRequest(request)).await })
        {
            Some(Message::SignBytesResponse(reply)) => {
                reply.error.map_or(Ok(()), |it| Err(it.description.into()))
            }
            _ => Err("the connection ended".into()),
        }
    }

    /// An orderly stop.
    pub(crate) fn close(self) {
        self.signs_of_life.abort();
        self.runtime.block_on(self.signs_of_life).unwrap_err();
        if let Caller::Library(lease) = Arc::into_inner(self.caller).unwrap() {
            self.runtime.block_on(lease.close());
        }
    }
}

impl Caller {
    /// The signer may be down, so errors are normal.
    async fn show_life(&self) {
        match self {
            Self::Node(node) => drop(node.lock().await.call(Message::PingRequest(PingRequest {})).await),
            Self::LocalApi(address) => {
                drop(post(*address, "/v1/keys/val/lease", json!({"program": "p"})).await)
            }
            Self::Library(lease) => lease.set_healthy(true),
            Self::Grpc(program) => drop(program.renew().await),
            Self::Baker(_) | Self::Ethereum(_) | Self::Identity(_) => {}
        }
    }

    async fn ask(&self, height: u64, block: u8) -> Asked {
        match self {
            Self::Node(node) => node.lock().await.precommit(height, block).await,
            Self::Baker(address) => {
                let message = hex::encode(tezos::attestation(height.try_into()?, 0, block, false));
                post(*address, &format!("/keys/{}?version=3", tezos::TZ1[1]), message.into()).await
            }
            Self::Ethereum(address) => {
                let vote = Attestation {
                    slot: height * 8,
                    head: block,
                    source: (height - 1, 0),
                    target: (height, block),
                };
                post(*address, &sign_path(&public_hex(Kind::Ethereum)), vote.request(GENESIS_ROOT)).await
            }
            Self::LocalApi(address) => {
                let body = json!({"program": "p", "position": [height], "bytes": hex::encode([block])});
                post(*address, "/v1/keys/val/permit", body).await
            }
            Self::Library(lease) => match lease.permit([height, 0, 0], &[block]).await {
                Answer::Sign => Ok(()),
                other => Err(format!("{other:?}").into()),
            },
            Self::Grpc(program) => program.ask(height, block).await,
            Self::Identity(file) => {
                let id: u32 = std::fs::read_to_string(file)?.trim().parse()?;
                Ok(std::fs::read_link(format!("/proc/{id}/exe")).map(drop)?)
            }
        }
    }
}

async fn post(address: SocketAddr, path: &str, body: Value) -> Asked {
    let headers = format!("Host: {address}\r\nContent-Type: application/json\r\n");
    match try_send(address, &format!("POST {path}"), &headers, &body.to_string()).await? {
        page if page.is_ok() => Ok(()),
        Page { status, body, .. } => Err(format!("{status}: {body}").into()),
    }
}

struct ValidatorNode {
    listener: Listener,
    connection: Option<Connection>,
    key: SchemeKey,
}

impl ValidatorNode {
    /// After a failure, the next call waits for a new connection.
    async fn call(&mut self, request: Message) -> Option<Message> {
        let mut connection = match self.connection.take() {
            Some(connection) => connection,
            None => self.listener.accept(&SigningKey::from_bytes(&[1; 32]), ANSWER_MAX).await.ok()?,
        };
        connection.send(request).await.ok()?;
        let answer = connection.recv().await.ok()?;
        self.connection = Some(connection);
        Some(answer)
    }

    async fn precommit(&mut self, height: u64, block: u8) -> Asked {
        let vote = precommit(self.key, height, block);
        let request =
            SignVoteRequest { vote: Some(vote.clone()), chain_id: CHAIN_ID.to_owned(), ..Default::default() };
        let Some(Message::SignedVoteResponse(reply)) = self.call(Message::SignVoteRequest(request)).await
        else {
            return Err("the connection ended".into());
        };
        if let Some(error) = reply.error {
            return Err(error.description.into());
        }
        assert!(self.key.verify(&vote_sign_bytes(CHAIN_ID, &vote), &reply.vote.signature));
        Ok(())
    }
}

/// What a validator node asks to sign.
pub(crate) fn precommit(key: SchemeKey, height: u64, block: u8) -> Vote {
    let part_set_header = PartSetHeader { total: 1, hash: vec![block; 32] };
    Vote {
        msg_type: SignedMsgType::Precommit.into(),
        height: height.try_into().unwrap(),
        block_id: BlockId { hash: vec![block; 32], part_set_header },
        timestamp: Some(Timestamp { seconds: 1_700_000_000, nanos: 0 }),
        validator_address: key.address().unwrap().to_vec(),
        ..Vote::default()
    }
}
