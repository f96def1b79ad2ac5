//! Sends requests to peers. Each kind of message has its own channel, so a snapshot or a large append never delays a
//! heartbeat.

use crate::common::metrics::{Appends, Metrics};
use crate::consensus::raft::append_out::{AppendAnswers, Heartbeats};
use crate::consensus::raft::lanes::{Lane, Lanes};
use crate::consensus::raft::peers::Peers;
use crate::consensus::raft::{CONNECT_TIMEOUT, MESSAGE_BYTES_MAX, wire, with_timeout};
use futures::Stream;
use interlock_host::closes_unconfirmed;
use interlock_proto::Identity;
use interlock_proto::raft as proto;
use interlock_proto::raft::raft_client::RaftClient;
use interlock_store::{GuardNode, Snapshot, SnapshotData, TypeConfig, Vote};
use interlock_tls::TlsMaterial;
use openraft::base::BoxFuture;
use openraft::errors::{RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::{Backoff, RPCOption, RaftNetworkFactory, v2::RaftNetworkV2};
use openraft::raft::{
    AppendEntriesRequest, AppendResult, SnapshotResponse, TransferLeaderRequest, TransferLeaderResponse,
    VoteRequest, VoteResponse,
};
use std::sync::Arc;
use std::time::Duration;
use tonic::transport::{Channel, Endpoint};
use tonic::{Code, Request, Response, Status};

/// Pause between two attempts to reach a peer that does not answer.
const BACKOFF: Duration = Duration::from_millis(100);
/// Pause of a channel after a failed dial. Each confirmed read asks each peer, so without it the dials to a stopped
/// peer would grow with the number of keys. It is shorter than the default pause between heartbeats.
const DIAL_PAUSE: Duration = Duration::from_millis(40);
/// Longest wait until a peer has entries on disk. Openraft suggests three quarters of a heartbeat interval. A distant
/// peer or a slow fsync would always exceed that, and nothing would be committed.
const APPEND_TIMEOUT: Duration = Duration::from_millis(1000);

/// Pause between keep-alive pings, if the operating system closes dead connections. Then pings only have to detect a
/// peer process that hangs. They are rare, because each one wakes both nodes.
const IDLE_PING_EVERY: Duration = Duration::from_secs(5);

/// Creates the clients for openraft.
#[derive(Clone)]
pub(crate) struct PeerNetwork {
    pub(crate) lanes: Lanes,
    pub(crate) peers: Arc<Peers>,
    pub(crate) metrics: Arc<Metrics>,
}

impl PeerNetwork {
    pub(crate) fn dial(&self, target: u64, node: &GuardNode) -> Peer {
        let (lanes, address) = (self.lanes.clone(), node.peer_address.clone());
        let appends = self.metrics.appends.of(target);
        Peer { lanes, target, address, peers: Arc::clone(&self.peers), appends, heartbeats: None }
    }
}

impl RaftNetworkFactory<TypeConfig> for PeerNetwork {
    type Network = Peer;

    async fn new_client(&mut self, target: u64, node: &GuardNode) -> Peer {
        self.dial(target, node)
    }
}

/// Creates a client on a new [`lazy_channel`].
pub(super) fn lazy_client(
    tls: &TlsMaterial,
    target: u64,
    address: &str,
    patience: Duration,
) -> Result<RaftClient<Channel>, Status> {
    Ok(RaftClient::new(lazy_channel(tls, target, address, patience)?)
        .max_decoding_message_size(MESSAGE_BYTES_MAX)
        .max_encoding_message_size(MESSAGE_BYTES_MAX))
}

/// Creates a channel that connects at first use, and again after an interruption. It uses the certificates that are
/// current then.
///
/// `patience` limits the time to connect. If the peer's machine does not answer for three times as long, the connection
/// is closed.
pub(super) fn lazy_channel(
    tls: &TlsMaterial,
    target: u64,
    address: &str,
    patience: Duration,
) -> Result<Channel, Status> {
    // The connector does TLS, so the address of the channel is plain HTTP.
    let uri = format!("http://{address}");
    let endpoint = Endpoint::from_shared(uri)
        .map_err(|error| Status::invalid_argument(format!("address {address:?} of node {target}: {error}")))?
        .connect_timeout(patience)
        .tcp_nodelay(true)
        .http2_keep_alive_interval(if closes_unconfirmed() { IDLE_PING_EVERY } else { patience })
        .keep_alive_timeout(patience * 2)
        .keep_alive_while_idle(true);
    let connector =
        tls.connector(&Identity::node(target)).unconfirmed_max(patience * 3).pause_after_failure(DIAL_PAUSE);
    Ok(endpoint.connect_with_connector_lazy(connector))
}

/// Calls one peer. If its address changes, openraft creates another client.
pub(crate) struct Peer {
    pub(super) lanes: Lanes,
    pub(super) target: u64,
    address: String,
    pub(super) peers: Arc<Peers>,
    pub(super) appends: Arc<Appends>,
    pub(super) heartbeats: Option<Heartbeats>,
}

/// Asks a second time if the connection broke during the first question. After a network failure, the old connection is
/// often found dead only then. Without the second attempt, the candidate would wait a whole election timeout. A request
/// for a vote may safely arrive twice.
async fn ask_with_one_retry<T, Fut>(ask: impl Fn() -> Fut) -> Result<T, Status>
where
    Fut: Future<Output = Result<T, Status>>,
{
    match ask().await {
        Err(status) if is_connection_broken(&status) => ask().await,
        answer => answer,
    }
}

/// Whether the connection broke. An answer of the peer and a timeout do not count.
pub(super) fn is_connection_broken(status: &Status) -> bool {
    std::error::Error::source(status).is_some() && status.code() != Code::Cancelled
}

pub(super) fn unreachable(status: Status) -> RPCError<TypeConfig> {
    RPCError::Unreachable(Unreachable::new(&status))
}

impl Peer {
    /// Returns the channel to the peer, if this node is admitted.
    pub(super) fn client(&self, lane: Lane) -> Result<RaftClient<Channel>, Status> {
        self.peers.admission.check()?;
        self.lane(lane)
    }

    fn lane(&self, lane: Lane) -> Result<RaftClient<Channel>, Status> {
        self.lanes.client(lane, self.target, self.peers.addresses.resolve(self.target, &self.address))
    }

    pub(super) fn sender(&self) -> proto::Sender {
        self.peers.sender(self.target)
    }

    /// Checks what the peer says about its data. See [`Peers::accept_presence`].
    pub(super) fn accept_presence(&self, presence: Option<&proto::Presence>) -> Result<(), Status> {
        self.peers.accept_presence(self.target, presence)
    }

    async fn ask_for_vote<Fut: Future<Output = Result<Response<proto::VoteResponse>, Status>>>(
        &mut self,
        rpc: &VoteRequest<TypeConfig>,
        limit: Duration,
        send: impl Fn(RaftClient<Channel>, Request<proto::VoteRequest>) -> Fut,
    ) -> Result<VoteResponse<TypeConfig>, Status> {
        let client = self.client(Lane::Talk)?;
        let message = wire::vote_request_to_wire(self.sender(), rpc);
        let ask = || send(client.clone(), with_timeout(message.clone(), limit));
        let answer = ask_with_one_retry(ask).await;
        let response = self.peers.answer(answer)?;
        self.accept_presence(response.presence.as_ref())?;
        wire::vote_response_from_wire(response)
    }

    /// Asks whether the peer has lost the leader of this vote too.
    pub(crate) async fn leader_lost(
        &mut self,
        question: &VoteRequest<TypeConfig>,
        limit: Duration,
    ) -> Result<VoteResponse<TypeConfig>, Status> {
        self.ask_for_vote(
            question,
            limit,
            |mut client, request| async move { client.leader_lost(request).await },
        )
        .await
    }

    /// One round trip on the open channel, with a question that costs the peer nothing. The caller limits the wait.
    pub(crate) fn ping(&self) -> impl Future<Output = Result<(), Status>> + use<> {
        let question = proto::KnownRulesRequest { sender: Some(self.sender()), padding: Vec::new() };
        let (client, peers, target) = (self.client(Lane::Talk), Arc::clone(&self.peers), self.target);
        async move {
            let known = peers.answer(client?.known_rules(question).await)?;
            peers.accept_presence(target, known.presence.as_ref())
        }
    }

    /// Connects the channels that an election needs, without waiting. Call this when either process is new.
    pub(crate) fn open_lanes(&self) {
        for mut client in [Lane::Talk, Lane::Log].into_iter().filter_map(|lane| self.lane(lane).ok()) {
            let question = proto::KnownRulesRequest { sender: Some(self.sender()), padding: Vec::new() };
            // A refusal opens the channel too.
            tokio::spawn(async move { client.known_rules(with_timeout(question, CONNECT_TIMEOUT)).await });
        }
    }

    /// Asks how fast the peer could commit. The caller limits the wait.
    pub(crate) async fn trial(&self) -> Result<proto::TrialResponse, Status> {
        let question = proto::TrialRequest { sender: Some(self.sender()) };
        let measured = self.peers.answer(self.client(Lane::Talk)?.trial(question).await)?;
        self.accept_presence(measured.presence.as_ref())?;
        Ok(measured)
    }

    /// Asks whether the peer accepts this node's data.
    pub(crate) async fn introduce(&mut self) -> Result<(), Status> {
        let request = proto::IntroduceRequest { sender: Some(self.sender()), probes: Vec::new() };
        // Until this node is admitted, the caller may know newer members than its log. After that, the peer may move.
        if self.peers.admission.check().is_ok()
            && let Some(address) = self.peers.addresses.of(self.target)
        {
            self.address = address;
        }
        let answer = self.lane(Lane::Talk)?.introduce(with_timeout(request, CONNECT_TIMEOUT)).await;
        let response = self.peers.answer(answer)?;
        self.accept_presence(response.presence.as_ref())?;
        self.check_release(response.presence.as_ref()).await
    }

    /// Asks each process of the peer once for its release. Call this with the presence in an accepted answer.
    pub(crate) async fn check_release(&self, presence: Option<&proto::Presence>) -> Result<(), Status> {
        if self.peers.newest_rules(self.target, wire::presence_from_wire(presence)?.run).is_some() {
            return Ok(());
        }
        let question = proto::KnownRulesRequest { sender: Some(self.sender()), padding: Vec::new() };
        match self.lane(Lane::Talk)?.known_rules(with_timeout(question, CONNECT_TIMEOUT)).await {
            Ok(known) => self.peers.accept_release(self.target, known.get_ref()),
            // A peer answers only after its admission, which may need this node. So it is asked again later.
            Err(_) => Ok(()),
        }
    }
}

impl RaftNetworkV2<TypeConfig> for Peer {
    type SnapshotData = SnapshotData;

    async fn append_entries(
        &mut self,
        rpc: AppendEntriesRequest<TypeConfig>,
        _option: RPCOption,
    ) -> Result<AppendResult<TypeConfig>, RPCError<TypeConfig>> {
        let call = async {
            // Heartbeats also carry what this leader knows about the data of the other nodes.
            let marks = if rpc.entries.is_empty() { self.peers.marks() } else { Vec::new() };
            let lane = if rpc.entries.is_empty() { Lane::Talk } else { Lane::Log };
            let message = wire::append_to_wire(self.sender(), &rpc, marks);
            let answer = self.client(lane)?.append(with_timeout(message, APPEND_TIMEOUT)).await;
            let response = self.peers.answer(answer)?;
            self.accept_presence(response.presence.as_ref())?;
            let last = rpc.entries.last().map(|entry| entry.log_id).or(rpc.prev_log_id);
            wire::append_response_from_wire(response, rpc.prev_log_id, last)
        };
        call.await.map_err(unreachable)
    }

    /// Sends requests without waiting for each answer.
    fn stream_append<'s, S>(
        &'s mut self,
        input: S,
        _option: RPCOption,
    ) -> BoxFuture<'s, Result<AppendAnswers<'s>, RPCError<TypeConfig>>>
    where
        S: Stream<Item = AppendEntriesRequest<TypeConfig>> + Send + Unpin + 'static,
    {
        Box::pin(async move { self.open_appends(input).await.map_err(unreachable) })
    }

    async fn vote(
        &mut self,
        rpc: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RPCError<TypeConfig>> {
        let call = self.ask_for_vote(&rpc, option.soft_ttl(), |mut client, request| async move {
            client.vote(request).await
        });
        call.await.map_err(unreachable)
    }

    /// Really asks the peer. The default of openraft would always grant the vote.
    async fn pre_vote(
        &mut self,
        rpc: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RPCError<TypeConfig>> {
        let call = self.ask_for_vote(&rpc, option.soft_ttl(), |mut client, request| async move {
            client.pre_vote(request).await
        });
        call.await.map_err(unreachable)
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: Snapshot,
        cancel: impl Future<Output = ReplicationClosed> + Send + 'static,
        _option: RPCOption,
    ) -> Result<SnapshotResponse<TypeConfig>, StreamingError<TypeConfig>> {
        tokio::select! {
            closed = cancel => Err(StreamingError::Closed(closed)),
            sent = self.send_snapshot(vote, &snapshot) => {
                sent.map_err(|status| StreamingError::Unreachable(Unreachable::new(&status)))
            }
        }
    }

    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<TransferLeaderResponse<TypeConfig>, RPCError<TypeConfig>> {
        let call = async {
            let message = wire::transfer_to_wire(self.sender(), &request);
            let answer =
                self.client(Lane::Talk)?.transfer_leader(with_timeout(message, option.soft_ttl())).await;
            self.peers.answer(answer)
        };
        let response = call.await.map_err(unreachable)?;
        if response.accepted {
            Ok(Ok(()))
        } else {
            Err(unreachable(Status::failed_precondition(response.reason)))
        }
    }

    fn backoff(&self) -> Option<Backoff> {
        Some(Backoff::new(std::iter::repeat(BACKOFF)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::atomic::{AtomicUsize, Ordering};

    /// The error of a call whose connection cannot be opened, because no server listens there.
    async fn broken() -> Status {
        let nowhere = Endpoint::from_static("http://127.0.0.1:1").connect_lazy();
        RaftClient::new(nowhere).region(proto::RegionRequest::default()).await.unwrap_err()
    }

    async fn questions(first: Status) -> usize {
        let asked = AtomicUsize::new(0);
        let ask = || {
            let answer = if asked.fetch_add(1, Ordering::Relaxed) == 0 { Err(first.clone()) } else { Ok(()) };
            async move { answer }
        };
        let _answer = ask_with_one_retry(ask).await;
        asked.into_inner()
    }

    /// Bug: of three nodes two were left, and the connection between them was dead after an earlier network failure.
    /// Each asked for the other's vote over it, and could try again only an election timeout later.
    #[tokio::test]
    async fn a_vote_is_asked_for_again_when_the_connection_broke_and_not_when_the_peer_refused() {
        assert_eq!(questions(broken().await).await, 2);
        assert_eq!(questions(Status::unavailable("not admitted")).await, 1);
        assert_eq!(questions(Status::cancelled("Timeout expired")).await, 1);
    }
}
