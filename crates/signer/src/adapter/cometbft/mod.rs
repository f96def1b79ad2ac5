//! The CometBFT adapter: one task for each validator node, which dials it and answers its requests.
//!
//! The adapter itself answers pings and requests for the public key, immediately, even if the guard cluster is
//! unavailable. If a peer sends invalid data, only its connection ends.

mod request;
mod witness;

pub use interlock_witness::rpc;

use crate::config::{KeyConfig, NodeConfig};
use crate::health::Connected;
use crate::http_server::stopped;
use crate::sign::{LeasedSigner, Refused};
use ed25519_dalek::SigningKey;
use interlock_core::NodeName;
use interlock_host::Mutex;
use interlock_privval::{Address, Connection, DialError, Message, NoiseId, RecvError, SendError};
use interlock_witness::CatchUpTurns;
use request::{Outcome, answer};
use std::io::ErrorKind;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until, timeout};
use witness::Witness;

/// If a node already has a signer, it leaves other connections in its backlog without an answer.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_millis(2_000);
/// A node sends a ping after 3.3 s without traffic. If it sends nothing for three times as long, it is gone.
const SILENCE_MAX: Duration = Duration::from_millis(10_000);
/// Shortest wait after a failed lookup. In Kubernetes, a pod that does not run has no name, and each lookup costs up to
/// ten requests to the DNS servers.
const LOOKUP_PAUSE: Duration = Duration::from_millis(1_000);
/// If a node does not read an answer for this long, it is gone.
const SEND_TIMEOUT: Duration = Duration::from_millis(5_000);

/// Starts the tasks of one key: one for each validator node, and its witness. They end after `stop` becomes true.
pub(crate) fn start(
    key: &KeyConfig,
    signer: &Arc<LeasedSigner>,
    connection_key: &Arc<SigningKey>,
    turns: CatchUpTurns,
    stop: &watch::Receiver<bool>,
    tasks: &mut JoinSet<()>,
) {
    let (witness, watching) = Witness::new(key, signer, turns, stop.clone()).unzip();
    let adapter = |node: &NodeConfig| CometAdapter {
        signer: Arc::clone(signer),
        witness: witness.clone(),
        node: node.name.clone(),
        address: node.address.clone(),
        connection_key: Arc::clone(connection_key),
        redial: Duration::from_millis(signer.timing.redial_ms),
        stop: stop.clone(),
        wrong_chain: Mutex::default(),
    };
    tasks.extend(key.nodes.iter().map(|node| adapter(node).run()));
    tasks.extend(watching);
}

/// One node to sign for.
#[derive(Debug)]
struct CometAdapter {
    signer: Arc<LeasedSigner>,
    witness: Option<Witness>,
    node: NodeName,
    address: Address,
    /// Identifies this signer to the node. Over `noise://`, the node expects this key. A SecretConnection accepts any
    /// key.
    connection_key: Arc<SigningKey>,
    redial: Duration,
    /// Becomes true when the process shuts down.
    stop: watch::Receiver<bool>,
    /// Why the node was refused when it last asked for the public key. It exits then, and each dial fails.
    wrong_chain: Mutex<Option<String>>,
}

/// Why a connection ended.
#[derive(Debug, thiserror::Error)]
enum ConnectionEnd {
    #[error("{0}")]
    Recv(#[from] RecvError),
    #[error("{0}")]
    Send(#[from] SendError),
    #[error("the validator node sent nothing for {} ms", SILENCE_MAX.as_millis())]
    Silent,
    #[error("the validator node read no answer for {} ms", SEND_TIMEOUT.as_millis())]
    NotReading,
    #[error("the validator node sent an answer, not a request")]
    NotARequest,
    #[error("no decision before the validator node repeated its request: {0}")]
    Undecided(Refused),
    #[error("the signer is shutting down")]
    Stopping,
}

impl CometAdapter {
    /// Dials the node and serves it until the process shuts down. A running request is answered first.
    async fn run(mut self) {
        let (mut has_warned, mut refused) = (false, false);
        while !*self.stop.borrow() {
            let mut pause = self.redial;
            let dial = Connection::dial(&self.address, &self.connection_key, HANDSHAKE_TIMEOUT);
            let dialled = tokio::select! {
                dialled = dial => dialled,
                () = stopped(&mut self.stop) => return,
            };
            if let Some(witness) = &self.witness {
                witness.dialed(&self.node, dialled.as_ref().err().map(|error| error as _));
            }
            match dialled {
                Ok(connection) => {
                    has_warned = false;
                    refused = self.serve(connection, refused).await;
                }
                Err(error) => {
                    pause = pause_after(&error, self.redial);
                    self.report_error(&error);
                    if has_warned {
                        tracing::debug!(node = %self.node, "{error}");
                    } else {
                        (has_warned, refused) = (true, false);
                        tracing::warn!(key = %self.signer.name, node = %self.node, "{error}; retrying");
                    }
                }
            }
            tokio::select! {
                () = tokio::time::sleep(pause) => {}
                () = stopped(&mut self.stop) => return,
            }
        }
    }

    /// Serves one connection until it ends. Returns whether the node refused this signer. A node then refuses every
    /// connection until its configuration changes. `refused` is the previous result, so that the refusal is logged only
    /// once.
    async fn serve(&mut self, connection: Connection, refused: bool) -> bool {
        // Over a unix socket and over `noise://`, the connection exists before the node accepts this signer. Only a
        // first request shows that it did.
        let connected = connection.remote_id().map(|_| self.signer.health.connected());
        let mut link = NodeConnection { connection, connected, next_request: None, is_logged: !refused };
        if link.is_logged {
            self.log_connected();
        }
        let ended = loop {
            if let Err(ended) = self.serve_one(&mut link).await {
                break ended;
            }
        };
        let is_noise = matches!(self.address, Address::Noise { .. });
        if is_noise && link.connected.is_none() && matches!(ended, ConnectionEnd::Recv(_)) {
            if !refused {
                let ours = NoiseId::of(&self.connection_key.verifying_key());
                tracing::warn!(
                    key = %self.signer.name, node = %self.node,
                    "the validator node closed the connection before any request: check that its priv_validator_laddr \
                     starts with noise://{ours}@"
                );
            }
            return true;
        }
        self.report_error(&ended);
        match ended {
            ConnectionEnd::Stopping | ConnectionEnd::Recv(RecvError::Closed) => {
                tracing::info!(key = %self.signer.name, node = %self.node, "connection ended: {ended}");
            }
            _ => tracing::warn!(key = %self.signer.name, node = %self.node, "connection dropped: {ended}"),
        }
        false
    }

    /// The guard cluster shows it only while no node is connected.
    fn report_error(&self, error: &impl ToString) {
        let cause = self.wrong_chain.lock().clone().unwrap_or_else(|| error.to_string());
        self.signer.health.set_node_error(&cause);
    }

    fn log_connected(&self) {
        tracing::info!(key = %self.signer.name, node = %self.node, address = %self.address, "connected");
    }

    async fn serve_one(&mut self, link: &mut NodeConnection) -> Result<(), ConnectionEnd> {
        let request = match link.next_request.take() {
            Some(_) if *self.stop.borrow() => return Err(ConnectionEnd::Stopping),
            Some(request) => request,
            None => tokio::select! {
                received = timeout(SILENCE_MAX, link.connection.recv()) => {
                    received.map_err(|_| ConnectionEnd::Silent)??
                }
                () = stopped(&mut self.stop) => return Err(ConnectionEnd::Stopping),
            },
        };
        link.connected.get_or_insert_with(|| self.signer.health.connected());
        if !std::mem::replace(&mut link.is_logged, true) {
            self.log_connected();
        }
        // An answer may take a round trip to the guard cluster, or wait for a lease. If the node disconnects meanwhile,
        // stop waiting and dial it again, because it will repeat its request. The work for the old request still runs
        // to its end.
        let answer = tokio::select! {
            biased;
            answer = self.answer_when_decided(request) => answer,
            lost = link.lost() => return Err(ConnectionEnd::Recv(lost)),
        };
        let Outcome { reply, report } = answer.ok_or(ConnectionEnd::NotARequest)?;
        let sent = match reply {
            Ok(reply) => link.send(reply).await,
            Err(undecided) => Err(ConnectionEnd::Undecided(undecided)),
        };
        if let Some(report) = report {
            // If the answer did not reach the node, standbys must not learn of a signature: they would refuse the
            // position.
            self.signer.report_signed(if sent.is_ok() { report } else { report.without_signature() });
        }
        sent
    }

    /// Returns the answer to a request. If the chain needs the key, an undecided request is held and tried again,
    /// until its node gives up. So is a request for a frozen key, because a node never repeats a refused vote, and its
    /// chain could stand still after the key is unfrozen. A CometBFT node gives up after 5 s, connects again and
    /// repeats the request, 50 times in all. If this signer closed connections early, it would use up these attempts
    /// sooner.
    async fn answer_when_decided(&self, request: Message) -> Option<Outcome> {
        let began = Instant::now();
        let mut is_held = false;
        loop {
            let next = Instant::now() + self.redial;
            let answer = answer(self, request.clone()).await?;
            let (key, node) = (&self.signer.name, &self.node);
            match &answer.reply {
                Ok(_) => {
                    if is_held {
                        let held_ms = began.elapsed().as_millis();
                        tracing::info!(%key, %node, held_ms, "sign request decided");
                    }
                    return Some(answer);
                }
                Err(_) if *self.stop.borrow() => return Some(answer),
                Err(refused) if is_held => {
                    tracing::debug!(%key, %node, "sign request still waiting: {refused}")
                }
                Err(refused) => {
                    tracing::warn!(%key, %node, "sign request waiting for the guard cluster: {refused}");
                    is_held = true;
                }
            }
            sleep_until(next).await;
            // The guard cluster records each refusal, so a frozen key does not ask again before it may sign.
            let mut stop = self.stop.clone();
            tokio::select! {
                () = self.signer.active() => {}
                () = stopped(&mut stop) => {}
            }
        }
    }
}

fn pause_after(error: &DialError, redial: Duration) -> Duration {
    match error {
        // The error of a lookup has no number. On a simulated host, that of a refused connection has none either.
        DialError::Connect { address: Address::Tcp { .. } | Address::Noise { .. }, source }
            if source.raw_os_error().is_none() && source.kind() != ErrorKind::ConnectionRefused =>
        {
            redial.max(LOOKUP_PAUSE)
        }
        _ => redial,
    }
}

/// The connection to a node.
struct NodeConnection {
    connection: Connection,
    /// The node counts as connected until this value is dropped.
    connected: Option<Connected>,
    /// A request that arrived before the previous one was answered. No known node does that, so room for one is enough.
    next_request: Option<Message>,
    /// The log says that the node is connected. After a refusal, this is logged only at a first request.
    is_logged: bool,
}

impl NodeConnection {
    async fn send(&mut self, reply: Message) -> Result<(), ConnectionEnd> {
        match timeout(SEND_TIMEOUT, self.connection.send(reply)).await {
            Ok(sent) => sent.map_err(ConnectionEnd::Send),
            Err(_) => Err(ConnectionEnd::NotReading),
        }
    }

    /// Waits until the connection is lost, and then reports the node as disconnected immediately. Reads at most one
    /// request ahead. Cancel safe.
    async fn lost(&mut self) -> RecvError {
        while self.next_request.is_none() {
            match self.connection.recv().await {
                Ok(request) => self.next_request = Some(request),
                Err(lost) => {
                    self.connected = None;
                    return lost;
                }
            }
        }
        std::future::pending().await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_name_without_an_address_is_looked_up_less_often() {
        let redial = Duration::from_millis(100);
        // This label is too long for DNS, so no server is asked.
        let unknown = format!("tcp://{}:1", "a".repeat(64));
        // Nothing listens there any more.
        let closed = std::net::TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap();
        let closed = format!("tcp://{closed}");
        for (address, expected) in
            [(&*unknown, LOOKUP_PAUSE), (&*closed, redial), ("unix:///no/such/socket", redial)]
        {
            let (address, key) = (address.parse().unwrap(), SigningKey::from_bytes(&[1; 32]));
            let error = Connection::dial(&address, &key, HANDSHAKE_TIMEOUT).await.unwrap_err();
            assert_eq!(pause_after(&error, redial), expected, "{error}");
        }
    }

    #[test]
    fn over_noise_too_only_a_failed_lookup_makes_the_pause_longer() {
        let redial = Duration::from_millis(100);
        let peer_id = NoiseId::of(&SigningKey::from_bytes(&[1; 32]).verifying_key());
        for (kind, expected) in [(ErrorKind::Other, LOOKUP_PAUSE), (ErrorKind::ConnectionRefused, redial)] {
            let address = Address::Noise { peer_id, host: "node".to_owned(), port: 1 };
            assert_eq!(pause_after(&DialError::Connect { address, source: kind.into() }, redial), expected);
        }
    }
}
