//! A simulated CometBFT node. It requests a signature for every step that it has time for, without pauses. Sometimes it
//! sends a request that no correct node would send.
//!
//! Like a CometBFT node, it sends one request at a time, waits for the answer, and never repeats a refused step.
//!
//! The timeouts are those of `privval` in CometBFT 0.38.25. After a lost connection, a real node repeats its request up
//! to 50 times. This one continues with the step that is due.

use std::sync::Arc;
use std::time::{Duration, Instant};

use interlock_privval::{
    Address, Connection, Listener, Message, PingRequest, SignProposalRequest, SignVoteRequest,
};
use interlock_toychain::SigningKey;

use super::answers::{Answers, Open, Reply};
use super::chain::{Chain, Number, Payload, Step};
use super::clock::Requests;
use super::validator::Life;
use crate::random::{is_chance, mix};

const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(3);
/// Like a CometBFT node, it waits this long for an answer.
pub(super) const ANSWER_TIMEOUT: Duration = Duration::from_secs(5);
/// An idle CometBFT node sends a ping after this time.
const PING_AFTER: Duration = Duration::from_millis(3_333);
/// Pause before it tries a port again that is still in use.
const LISTEN_PAUSE: Duration = Duration::from_millis(5);
/// A block that no validator requests normally.
pub(super) const PROVOKING_FLAVOUR: u64 = 1 << 40;

/// A node that was reset repeats this many heights.
pub(super) const OLD_HEIGHTS: i64 = 3;

/// A validator node of one key.
#[derive(Debug, Clone)]
pub(crate) struct CometbftNode {
    /// Index of its key.
    pub(crate) key: usize,
    /// Index of its signer.
    pub(crate) signer: usize,
    /// The address of its listener, inside the host.
    pub(crate) address: Address,
    pub(crate) chain: Chain,
    /// How often it repeats a signed request with another block.
    pub(crate) provocation: f64,
    pub(crate) answers: Arc<Answers>,
}

impl Life for CometbftNode {
    fn name(&self) -> String {
        format!("validator-{}-{}", self.signer, self.key)
    }

    async fn live(&self) {
        // New at each start, as in CometBFT, so a signer cannot pin a node.
        let identity = SigningKey::from_bytes(&[u8::try_from(self.signer + 1).unwrap_or(u8::MAX); 32]);
        let listener = loop {
            match Listener::bind(&self.address).await {
                Ok(listener) => break listener,
                Err(_) => tokio::time::sleep(LISTEN_PAUSE).await,
            }
        };
        loop {
            // If the handshake fails, the signer must connect again.
            if let Ok(connection) = listener.accept(&identity, HANDSHAKE_TIMEOUT).await {
                self.ask(connection).await;
            }
        }
    }
}

async fn answers_ping(connection: &mut Connection) -> bool {
    connection.send(Message::PingRequest(PingRequest {})).await.is_ok() && connection.recv().await.is_ok()
}

impl CometbftNode {
    /// Sends requests until the connection ends.
    async fn ask(&self, mut connection: Connection) {
        let validator = self.signer as u64;
        let mut asked: Option<Number> = None;
        loop {
            let lag = self.chain.lag(self.signer);
            let number = self.chain.at(Instant::now().checked_sub(lag).unwrap_or(self.chain.clock.began));
            // A node that becomes late does not go back.
            if asked == Some(number) || (asked > Some(number) && !lag.is_zero()) {
                let next_step = self.chain.end_of(self.chain.now());
                let wake_at = next_step.min(self.chain.end_of(number) + lag);
                let ping_at = Instant::now() + PING_AFTER;
                tokio::time::sleep_until(wake_at.min(ping_at).into()).await;
                if ping_at < wake_at && !answers_ping(&mut connection).await {
                    return;
                }
                continue;
            }
            asked = Some(number);
            let mut step = self.chain.step(number);
            match self.chain.clock.requests() {
                Requests::Usual if !self.chain.is_ours(step) => continue,
                Requests::Usual => {}
                Requests::Old => step.height = step.height % OLD_HEIGHTS + 1,
                Requests::None if answers_ping(&mut connection).await => continue,
                Requests::None => return,
            }
            let flavour = self.chain.flavour(step, validator);
            let Some(is_signed) = self.ask_one(&mut connection, step, flavour).await else { return };
            let draw =
                mix(mix(step.height.unsigned_abs()) ^ mix(step.round.unsigned_abs().into()) ^ validator);
            if is_signed && is_chance(draw, self.provocation) {
                let asked_again = self.ask_one(&mut connection, step, PROVOKING_FLAVOUR).await;
                if asked_again.is_none() {
                    return;
                }
            }
        }
    }

    /// Whether the message was signed; `None` if the connection is unusable.
    async fn ask_one(&self, connection: &mut Connection, step: Step, flavour: u64) -> Option<bool> {
        let payload = self.chain.payload(step, flavour, self.signer as u64);
        let sign_bytes = payload.sign_bytes(&self.chain.chain_id);
        let open = Open::new(&self.answers, self.key, self.signer, step.place(), sign_bytes);
        let reply = self.exchange(connection, payload).await;
        let is_signed = matches!(reply, Reply::Signature(_));
        let is_lost = matches!(reply, Reply::Nothing(_));
        open.end(reply);
        (!is_lost).then_some(is_signed)
    }

    async fn exchange(&self, connection: &mut Connection, payload: Payload) -> Reply {
        let chain_id = self.chain.chain_id.clone();
        let request = match payload {
            Payload::Vote(vote) => {
                Message::SignVoteRequest(SignVoteRequest { vote: Some(vote), chain_id, ..Default::default() })
            }
            Payload::Proposal(proposal) => {
                Message::SignProposalRequest(SignProposalRequest { proposal: Some(proposal), chain_id })
            }
        };
        if connection.send(request).await.is_err() {
            return Reply::Nothing("the connection ended before the question");
        }
        let answer = match tokio::time::timeout(ANSWER_TIMEOUT, connection.recv()).await {
            Err(_) => return Reply::Nothing("timeout"),
            Ok(Err(_)) => return Reply::Nothing("the connection ended before the answer"),
            Ok(Ok(answer)) => answer,
        };
        if let Message::SignedVoteResponse(response) = &answer
            && response.error.is_none()
        {
            self.chain.rpc.add_vote(response.vote.clone());
        }
        let (error, signature) = match answer {
            Message::SignedVoteResponse(response) => (response.error, response.vote.signature),
            Message::SignedProposalResponse(response) => (response.error, response.proposal.signature),
            _ => return Reply::Nothing("the answer does not match the request"),
        };
        match error {
            Some(error) => Reply::Refused(error.description),
            None => Reply::Signature(signature),
        }
    }
}
