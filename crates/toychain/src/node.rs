//! A full node: it listens for its signer and sends one request at a time, like CometBFT.
//!
//! A refusal is final for its step. After a transport error, the node waits until its signer connects again, and
//! repeats the request, until the chain has advanced or there were too many retries.

use crate::Step;
use crate::block;
use crate::error::ChainError;
use crate::event::{DoubleSignOutcome, Event};
use crate::request::{Answer, Request};
use crate::shared::Shared;
use ed25519_dalek::SigningKey;
use interlock_privval::{Connection, Listener, Message, PeerId, PingRequest, PubKeyRequest, PublicKey};
use rand_core::OsRng;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::{mpsc, oneshot, watch};
use tokio::task::JoinSet;

const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(3);
/// Most retries after transport errors. There is a pause before each.
const RETRIES_MAX: u32 = 50;
const RETRY_PAUSE: Duration = Duration::from_millis(100);

/// Receives the outcome of an attempted double sign.
type Attempt = oneshot::Sender<Result<DoubleSignOutcome, ChainError>>;

/// Controls a node. Dropping it ends the node.
pub(crate) struct RunningNode {
    pub(crate) task: JoinSet<()>,
    pub(crate) attempts: mpsc::Sender<Attempt>,
}

/// Dropping it closes its sockets.
struct Node {
    index: usize,
    shared: Arc<Shared>,
    listener: Listener,
    /// New at each start, as in CometBFT, so a signer cannot pin a node.
    identity: SigningKey,
    link: Option<Connection>,
    /// The node requests the public key once, at its start.
    is_key_checked: bool,
    heights: watch::Receiver<i64>,
    attempts: mpsc::Receiver<Attempt>,
    last_exchange: Instant,
}

impl RunningNode {
    pub(crate) fn start(index: usize, shared: &Arc<Shared>, listener: Listener) -> Self {
        let (attempts, incoming) = mpsc::channel(1);
        let node = Node {
            index,
            shared: shared.clone(),
            listener,
            identity: SigningKey::generate(&mut OsRng),
            link: None,
            is_key_checked: false,
            heights: shared.height.subscribe(),
            attempts: incoming,
            last_exchange: Instant::now(),
        };
        Self { task: JoinSet::from_iter([node.run()]), attempts }
    }
}

impl Node {
    /// Runs until its task is canceled.
    async fn run(mut self) {
        loop {
            self.ensure_link().await;
            let next_ping = self.last_exchange + Duration::from_millis(self.shared.config.ping_interval_ms);
            tokio::select! {
                Ok(()) = self.heights.changed() => self.sign_height().await,
                Some(attempt) = self.attempts.recv() => {
                    let outcome = self.attempt_double_sign().await;
                    // The caller may have stopped waiting. The ledger has the outcome anyway.
                    let _sent = attempt.send(outcome);
                }
                () = tokio::time::sleep_until(next_ping.into()) => self.ping().await,
            }
        }
    }

    async fn sign_height(&mut self) {
        let height = *self.heights.borrow_and_update();
        let began = Instant::now();
        for step in block::steps_at(height) {
            if *step == Step::Precommit {
                self.pause_before_precommit(height, began).await;
            }

            let request = block::request(height, *step, self.index, &self.validator_address());
            for _ in 0..RETRIES_MAX {
                self.ensure_link().await;
                if *self.heights.borrow() != height {
                    return;
                }
                let asked_at = Instant::now();
                if let Ok(answer) = self.ask(&request).await {
                    self.shared.settle(self.index, &request, answer, asked_at.elapsed());
                    break;
                }
                tokio::time::sleep(RETRY_PAUSE).await;
            }
        }
    }

    async fn pause_before_precommit(&self, height: i64, began: Instant) {
        let config = &self.shared.config;
        let is_hasty = config.hasty_node == Some(self.index) && height % 2 == 0;
        if config.precommit_pause_ms > 0 && !is_hasty {
            tokio::time::sleep_until((began + Duration::from_millis(config.precommit_pause_ms)).into()).await;
        }
    }

    /// Requests a vote that conflicts with the newest vote of any node.
    async fn attempt_double_sign(&mut self) -> Result<DoubleSignOutcome, ChainError> {
        let last_vote = self.shared.ledger.borrow().last_vote;
        let (msg_type, height) = last_vote.ok_or(ChainError::NothingSigned)?;
        let request = block::rival_vote(msg_type, height, self.index, &self.validator_address());
        let step = request.step();
        let asked_at = Instant::now();
        match self.ask(&request).await.map_err(|reason| ChainError::NoAnswer { reason })? {
            Answer::Refused(error) => {
                self.shared.count(|report| report.refused_double_signs += 1);
                Ok(DoubleSignOutcome::Refused { height, step, description: error.description })
            }
            answer @ Answer::Signed { .. } => {
                self.shared.settle(self.index, &request, answer, asked_at.elapsed());
                Ok(DoubleSignOutcome::Signed { height, step })
            }
            Answer::Invalid(fault) => Err(ChainError::InvalidAnswer { reason: fault.to_string() }),
        }
    }

    /// Requests a signature, and checks the answer. Without an answer, it closes the connection.
    async fn ask(&mut self, request: &Request) -> Result<Answer, String> {
        let answer = self.exchange(request.to_message(&self.shared.config.chain_id)).await;
        let answer = answer.inspect_err(|reason| self.drop_link(reason))?;
        Ok(request.check(&self.shared.config.chain_id, &self.shared.config.validator_key, answer))
    }

    async fn ping(&mut self) {
        match self.exchange(Message::PingRequest(PingRequest {})).await {
            Ok(Message::PingResponse(_)) => {}
            Ok(other) => self.drop_link(&format!("a ping was answered with a {}", other.name())),
            Err(reason) => self.drop_link(&reason),
        }
    }

    /// Waits until a signer with the right key is connected.
    async fn ensure_link(&mut self) {
        while self.link.is_none() {
            // If the handshake fails, the signer must connect again.
            let Ok(connection) = self.listener.accept(&self.identity, HANDSHAKE_TIMEOUT).await else {
                continue;
            };
            self.link = Some(connection);
            if self.is_key_checked || self.check_key().await {
                self.is_key_checked = true;
                self.shared.set_connected(self.index, true);
                self.shared.emit(Event::Connected { node: self.index });
            } else {
                self.link = None;
            }
        }
    }

    async fn check_key(&mut self) -> bool {
        let chain_id = self.shared.config.chain_id.clone();
        let expected = PublicKey::ed25519(self.shared.config.validator_key.to_bytes());
        let answer = match self.exchange(Message::PubKeyRequest(PubKeyRequest { chain_id })).await {
            Ok(Message::PubKeyResponse(response)) => match response.error {
                None if response.pub_key == expected => return true,
                None => format!("the key {:?}", response.pub_key.kind),
                Some(error) => format!("an error: {}", error.description),
            },
            Ok(other) => format!("a {}", other.name()),
            Err(reason) => reason,
        };
        self.shared.emit(Event::WrongKey { node: self.index, answer });
        false
    }

    /// Sends one request. Returns its answer, or why there is none.
    async fn exchange(&mut self, request: Message) -> Result<Message, String> {
        let timeout = Duration::from_millis(self.shared.config.answer_timeout_ms);
        let Some(link) = self.link.as_mut() else {
            return Err("no signer is connected".to_owned());
        };
        let ask = async {
            link.send(request).await.map_err(|error| error.to_string())?;
            link.recv().await.map_err(|error| error.to_string())
        };
        let answer = tokio::time::timeout(timeout, ask).await;
        self.last_exchange = Instant::now();
        answer.unwrap_or_else(|_| Err(format!("no answer within {} ms", timeout.as_millis())))
    }

    fn drop_link(&mut self, reason: &str) {
        if self.link.take().is_some() {
            self.shared.set_connected(self.index, false);
            self.shared.emit(Event::Disconnected { node: self.index, reason: reason.to_owned() });
        }
    }

    fn validator_address(&self) -> Vec<u8> {
        PeerId::of(&self.shared.config.validator_key).as_bytes().to_vec()
    }
}
