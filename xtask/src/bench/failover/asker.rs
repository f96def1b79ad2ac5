//! A simulated validator node. It requests a signature for every step that it has time for, without pauses.
//!
//! It runs on a thread inside the signer's host. Like a CometBFT node, it sends one request at a time, waits for the
//! answer, and never repeats a refused step.
//!
//! These rules are those of `privval` in CometBFT 0.38.25.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use interlock_privval::{Address, Connection, Listener, Message, PingRequest, SignVoteRequest};
use interlock_testkit::lab::Host;
use interlock_toychain::SigningKey;
use tokio::sync::watch;

use super::chain::{Chain, Step};
use super::signatures::{Answer, Answers};
use crate::Outcome;

/// Longest handshake of a signer.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(3);
/// Like a CometBFT node, it waits this long for an answer.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(5);
/// Without votes, a CometBFT node checks its connection this often.
const PING_EVERY: Duration = Duration::from_millis(3_333);
/// Pause before it tries a port again that is still in use.
const LISTEN_PAUSE: Duration = Duration::from_millis(5);

/// A running validator. Dropping it ends it.
#[derive(Debug)]
pub(super) struct Asker {
    is_up: watch::Sender<bool>,
    thread: Option<JoinHandle<()>>,
}

/// The data of a validator.
#[derive(Debug, Clone)]
pub(super) struct Work {
    /// Index of its signer.
    pub(super) signer: usize,
    /// The address of its listener, inside the host.
    pub(super) address: Address,
    pub(super) chain: Chain,
    pub(super) answers: Arc<Answers>,
    /// While set, it only sends pings.
    pub(super) is_idle: Arc<AtomicBool>,
}

impl Asker {
    /// Starts it inside `host`.
    pub(super) fn start(host: &Host, work: Work) -> Outcome<Self> {
        let (is_up, mut up) = watch::channel(true);
        let host = host.clone();
        let name = format!("validator-{}", work.signer);
        let thread = std::thread::Builder::new().name(name).spawn(move || {
            // A socket belongs to the namespace of the thread that opens it, so everything happens on this thread.
            host.enter().expect("a namespace of ours can be entered");
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
            runtime.expect("a runtime on one thread needs nothing").block_on(work.run(&mut up));
        })?;
        Ok(Self { is_up, thread: Some(thread) })
    }

    /// Kills the validator: its sockets close, and it stops listening.
    pub(super) fn kill(&self) {
        self.is_up.send_replace(false);
    }

    /// Starts it again.
    pub(super) fn revive(&self) {
        self.is_up.send_replace(true);
    }
}

impl Drop for Asker {
    fn drop(&mut self) {
        self.is_up.send_replace(false);
        // Without a sender, the thread knows that it will not be started again.
        self.is_up = watch::channel(false).0;
        if let Some(thread) = self.thread.take() {
            // If the thread panicked, the panic was already printed.
            let _ended = thread.join();
        }
    }
}

impl Work {
    async fn run(&self, up: &mut watch::Receiver<bool>) {
        // New at each start, as in CometBFT, so a signer cannot pin a node.
        let identity = SigningKey::from_bytes(&[u8::try_from(self.signer + 1).unwrap_or(u8::MAX); 32]);
        while up.wait_for(|is_up| *is_up).await.is_ok() {
            let mut down = up.clone();
            tokio::select! {
                () = self.live(&identity) => {}
                // This also ends when the owner is gone. Dropping the other future closes the sockets.
                _ = down.wait_for(|is_up| !*is_up) => {}
            }
        }
    }

    async fn live(&self, identity: &SigningKey) {
        let listener = loop {
            match Listener::bind(&self.address).await {
                Ok(listener) => break listener,
                Err(_) => tokio::time::sleep(LISTEN_PAUSE).await,
            }
        };
        loop {
            // If the handshake fails, the signer must connect again.
            if let Ok(connection) = listener.accept(identity, HANDSHAKE_TIMEOUT).await {
                self.ask(connection).await;
            }
        }
    }

    /// Sends requests until the connection ends.
    async fn ask(&self, mut connection: Connection) {
        let mut asked: Option<Step> = None;
        loop {
            if self.is_idle.load(Ordering::Relaxed) {
                let pinged = connection.send(Message::PingRequest(PingRequest {})).await;
                if pinged.is_err() || connection.recv().await.is_err() {
                    return;
                }
                tokio::time::sleep(PING_EVERY).await;
                continue;
            }
            let step = self.chain.step();
            if asked == Some(step) {
                tokio::time::sleep_until(self.chain.end_of(step).into()).await;
                continue;
            }
            asked = Some(step);
            if self.ask_one(&mut connection, step).await.is_none() {
                return;
            }
        }
    }

    /// Returns `None` if the connection is unusable.
    async fn ask_one(&self, connection: &mut Connection, step: Step) -> Option<()> {
        let vote = self.chain.vote(step, self.signer);
        let timestamp = vote.timestamp;
        let request =
            SignVoteRequest { vote: Some(vote), chain_id: self.chain.id().to_owned(), ..Default::default() };
        let asked_at = Instant::now();
        connection.send(Message::SignVoteRequest(request)).await.ok()?;
        let answer = tokio::time::timeout(ANSWER_TIMEOUT, connection.recv()).await.ok()?.ok()?;
        let heard_at = Instant::now();
        let Message::SignedVoteResponse(response) = answer else { return None };
        let is_repeat = response.error.is_none() && response.vote.timestamp != timestamp;
        let refusal = response.error.map(|error| error.description);
        // The taps of the signers later show whether the signature is valid.
        let (signer, position) = (self.signer, step.position());
        self.answers.add(Answer { signer, position, asked_at, heard_at, refusal, is_repeat });
        Some(())
    }
}
