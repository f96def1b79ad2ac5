//! Each request and each answer between guard nodes is checked before it counts.

use super::PeerService;
use crate::api::GuardService;
use crate::api::admission::{CallerInfo, Port};
use crate::config::Limits;
use crate::consensus::divergence::{ChainAsker, PeerReports};
use crate::consensus::raft::{Peers, append_in, join, wire};
use crate::test_nodes::eventually;
use crate::test_services::{LoneNode, from, store};
use futures::stream::{self, BoxStream, StreamExt as _};
use interlock_core::book::RULES_NEWEST;
use interlock_host::Listener;
use interlock_proto::raft::raft_client::RaftClient;
use interlock_proto::raft::raft_server::{Raft, RaftServer};
use interlock_proto::v1::guard_server::Guard as _;
use interlock_proto::{Identity, Role, raft as proto, v1};
use interlock_store::{
    Entry, GuardNode, LeaderId, LogId, Payload, Snapshot, SnapshotData, SnapshotMeta, StoredMembership, Vote,
    codec,
};
use interlock_tls::Speaks;
use openraft::network::{RPCOption, v2::RaftNetworkV2 as _};
use openraft::raft::{AppendEntriesRequest, VoteRequest};
use std::sync::Arc;
use std::time::Duration;
use tonic::transport::Server;
use tonic::{Request, Response, Status, Streaming};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Call {
    Append,
    AppendStream,
    Vote,
    PreVote,
    LeaderLost,
    SnapshotOffset,
    InstallSnapshot,
    Introduce,
    CompareChain,
    KnownRules,
    Region,
    Trial,
    TransferLeader,
}

/// The answer to a transfer does not describe the disk of the peer.
const CALLS_WITH_PRESENCE: [Call; 12] = [
    Call::Append,
    Call::AppendStream,
    Call::Vote,
    Call::PreVote,
    Call::LeaderLost,
    Call::SnapshotOffset,
    Call::InstallSnapshot,
    Call::Introduce,
    Call::CompareChain,
    Call::KnownRules,
    Call::Region,
    Call::Trial,
];

const OLDER_DISK: &str = "is an older copy";
const NOT_ADMITTED: &str = "not admitted yet";

fn presence(run: u64, next_index: u64) -> proto::Presence {
    let mark = Some(proto::Mark { next_index, ..Default::default() });
    proto::Presence { incarnation: vec![7; 16], run, opened: mark, flushed: mark }
}

fn known_disk() -> proto::Presence {
    presence(1, 10)
}

fn older_disk() -> proto::Presence {
    presence(2, 9)
}

async fn admitted_node() -> LoneNode {
    let node = LoneNode::leader().await;
    tokio::spawn(join(node.network(), node.raft.clone()));
    eventually("the admission", async || node.peers.admission.check().ok()).await;
    node
}

fn is_rejected(peers: &Peers) -> bool {
    peers.admission.check().is_err_and(|status| status.message().contains(OLDER_DISK))
}

/// Answers one kind of call with `answer`, and all others with the known disk.
struct FakePeer {
    call: Call,
    answer: Result<proto::Presence, Status>,
    newest_rules: u32,
}

type Answer<T> = Result<Response<T>, Status>;

impl FakePeer {
    fn new(call: Call, answer: Result<proto::Presence, Status>) -> Self {
        Self { call, answer, newest_rules: RULES_NEWEST }
    }

    fn presence(&self, call: Call) -> Result<Option<proto::Presence>, Status> {
        if call == self.call { self.answer.clone().map(Some) } else { Ok(Some(known_disk())) }
    }

    fn appended(&self, call: Call) -> Result<proto::AppendResponse, Status> {
        Ok(wire::append_response_to_wire(self.presence(call)?.unwrap(), &Ok(None)))
    }

    fn voted(&self, call: Call) -> Answer<proto::VoteResponse> {
        let vote = Some(proto::Vote::default());
        Ok(Response::new(proto::VoteResponse {
            vote,
            granted: true,
            last_log: None,
            presence: self.presence(call)?,
        }))
    }

    /// The peer uses the certificate of `node`, so it has ID 1 too.
    async fn serve(self, node: &LoneNode) -> GuardNode {
        node.peers.accept_presence(1, Some(&known_disk())).unwrap();
        let listener = Listener::bind(([127, 0, 0, 1], 0).into()).await.unwrap();
        let peer_address = listener.local_addr().unwrap().to_string();
        let port = Port::new("peer", listener, &node.tls, Limits::default(), &Arc::default());
        let (accepting, incoming) = port.accept(Speaks::Http2);
        let incoming = tokio_stream::wrappers::ReceiverStream::new(incoming).map(Ok::<_, Status>);
        tokio::spawn(accepting);
        tokio::spawn(Server::builder().add_service(RaftServer::new(self)).serve_with_incoming(incoming));
        GuardNode { peer_address, ..GuardNode::default() }
    }
}

#[tonic::async_trait]
impl Raft for FakePeer {
    type AppendStreamStream = BoxStream<'static, Result<proto::AppendResponse, Status>>;

    async fn append(&self, _: Request<proto::AppendRequest>) -> Answer<proto::AppendResponse> {
        self.appended(Call::Append).map(Response::new)
    }

    async fn append_stream(
        &self,
        requests: Request<Streaming<proto::AppendRequest>>,
    ) -> Answer<Self::AppendStreamStream> {
        let answer = self.appended(Call::AppendStream);
        Ok(Response::new(requests.into_inner().map(move |_| answer.clone()).boxed()))
    }

    async fn vote(&self, _: Request<proto::VoteRequest>) -> Answer<proto::VoteResponse> {
        self.voted(Call::Vote)
    }

    async fn pre_vote(&self, _: Request<proto::VoteRequest>) -> Answer<proto::VoteResponse> {
        self.voted(Call::PreVote)
    }

    async fn leader_lost(&self, _: Request<proto::VoteRequest>) -> Answer<proto::VoteResponse> {
        self.voted(Call::LeaderLost)
    }

    async fn snapshot_offset(
        &self,
        _: Request<proto::SnapshotHeader>,
    ) -> Answer<proto::SnapshotOffsetResponse> {
        let presence = self.presence(Call::SnapshotOffset)?;
        Ok(Response::new(proto::SnapshotOffsetResponse { received: 0, presence }))
    }

    async fn install_snapshot(
        &self,
        _: Request<Streaming<proto::SnapshotChunk>>,
    ) -> Answer<proto::SnapshotResponse> {
        let presence = self.presence(Call::InstallSnapshot)?;
        Ok(Response::new(proto::SnapshotResponse { vote: Some(proto::Vote::default()), presence }))
    }

    async fn check_in(&self, _: Request<proto::CheckInQuestion>) -> Answer<proto::CheckInAnswer> {
        Err(Status::unimplemented("as in release 0.4.0"))
    }

    async fn introduce(&self, _: Request<proto::IntroduceRequest>) -> Answer<proto::IntroduceResponse> {
        Ok(Response::new(proto::IntroduceResponse {
            presence: self.presence(Call::Introduce)?,
            results: Vec::new(),
        }))
    }

    async fn compare_chain(&self, _: Request<proto::ChainQuestion>) -> Answer<proto::ChainAnswer> {
        Ok(Response::new(proto::ChainAnswer {
            presence: self.presence(Call::CompareChain)?,
            ..Default::default()
        }))
    }

    async fn known_rules(&self, _: Request<proto::KnownRulesRequest>) -> Answer<proto::KnownRulesResponse> {
        Ok(Response::new(proto::KnownRulesResponse {
            newest: self.newest_rules,
            presence: self.presence(Call::KnownRules)?,
        }))
    }

    async fn event_page(&self, _: Request<proto::EventPageRequest>) -> Answer<proto::EventPageResponse> {
        Err(Status::unimplemented("no test asks for a page"))
    }

    async fn trial(&self, _: Request<proto::TrialRequest>) -> Answer<proto::TrialResponse> {
        Ok(Response::new(proto::TrialResponse {
            presence: self.presence(Call::Trial)?,
            ..Default::default()
        }))
    }

    async fn region(&self, _: Request<proto::RegionRequest>) -> Answer<proto::RegionResponse> {
        Ok(Response::new(proto::RegionResponse {
            presence: self.presence(Call::Region)?,
            ..Default::default()
        }))
    }

    async fn transfer_leader(
        &self,
        _: Request<proto::TransferLeaderRequest>,
    ) -> Answer<proto::TransferLeaderResponse> {
        Ok(Response::new(proto::TransferLeaderResponse { accepted: true, reason: String::new() }))
    }
}

fn error_text<T>(result: Result<T, impl std::fmt::Debug>) -> Option<String> {
    result.err().map(|error| format!("{error:?}"))
}

/// Makes a call as the node itself does. Returns its error.
async fn send(node: &LoneNode, to: &GuardNode, call: Call) -> Option<String> {
    let mut peer = node.network().dial(1, to);
    let option = RPCOption::new(Duration::from_secs(60));
    let vote = Vote::new_committed(1, 1);
    let append = AppendEntriesRequest { vote, prev_log_id: None, entries: Vec::new(), leader_commit: None };
    match call {
        Call::Append => error_text(peer.append_entries(append, option).await),
        Call::AppendStream => match peer.stream_append(stream::iter([append]), option).await {
            Ok(mut answers) => error_text(answers.next().await?),
            failed => error_text(failed),
        },
        Call::Vote => error_text(peer.vote(VoteRequest::new(vote, None), option).await),
        Call::PreVote => error_text(peer.pre_vote(VoteRequest::new(vote, None), option).await),
        Call::LeaderLost => {
            error_text(peer.leader_lost(&VoteRequest::new(vote, None), option.soft_ttl()).await)
        }
        Call::SnapshotOffset | Call::InstallSnapshot => {
            let snapshot =
                Snapshot { meta: SnapshotMeta::default(), snapshot: SnapshotData::from_bytes(Vec::new()) };
            error_text(peer.full_snapshot(vote, snapshot, std::future::pending(), option).await)
        }
        Call::Introduce => error_text(peer.introduce().await),
        Call::CompareChain => {
            let asker = ChainAsker::new(node.network());
            let chain = node.state.read(|applied| applied.state.audit_chain());
            error_text(asker.ask(1, to, &StoredMembership::default(), 0, chain).await)
        }
        Call::KnownRules => error_text(node.asker.rules_of(1, to).await),
        Call::Trial => error_text(peer.trial().await),
        Call::Region => error_text(node.asker.region(1, to).await),
        Call::TransferLeader => unreachable!("its answer has nothing to check"),
    }
}

/// The call never succeeds. On a busy machine, it may time out before it fails for this reason.
async fn assert_call_fails(node: &LoneNode, to: &GuardNode, call: Call, reason: &str) {
    eventually(reason, async || {
        let error = Box::pin(send(node, to, call)).await;
        error.unwrap_or_else(|| panic!("{call:?} succeeded")).contains(reason).then_some(())
    })
    .await;
}

#[tokio::test]
async fn no_answer_of_a_peer_with_an_older_disk_counts() {
    let node = admitted_node().await;
    for call in CALLS_WITH_PRESENCE {
        let peer = FakePeer::new(call, Ok(older_disk())).serve(&node).await;
        assert_call_fails(&node, &peer, call, OLDER_DISK).await;
    }
}

#[tokio::test]
async fn a_peer_before_release_0_4_is_refused_until_it_restarts_and_no_node_stops() {
    const TOO_OLD: &str = "guard node 1 runs a release before 0.4.0: upgrade all";
    for first_call in [Call::Introduce, Call::CompareChain] {
        let node = admitted_node().await;
        let old = FakePeer { newest_rules: 8, ..FakePeer::new(first_call, Ok(known_disk())) };
        let old = old.serve(&node).await;
        let is_refused =
            async || Box::pin(send(&node, &old, first_call)).await?.contains(TOO_OLD).then_some(());
        eventually("the refusal", is_refused).await;
        for call in CALLS_WITH_PRESENCE {
            assert_call_fails(&node, &old, call, TOO_OLD).await;
        }

        // The peer gets this answer to each of its requests.
        let refusal = node.peers.accept_presence(1, Some(&known_disk())).unwrap_err();
        assert!(refusal.message().starts_with(TOO_OLD), "{refusal:?}");
        node.peers.stop_if_answer_refuses(&refusal);
        node.peers.admission.check().unwrap();

        node.peers.accept_presence(1, Some(&presence(2, 10))).unwrap();
    }
}

#[tokio::test]
async fn a_node_stops_if_any_answer_rejects_its_data() {
    for call in CALLS_WITH_PRESENCE {
        let node = admitted_node().await;
        node.peers.accept_presence(2, Some(&known_disk())).unwrap();
        let rejection = node.peers.accept_presence(2, Some(&older_disk())).unwrap_err();
        let peer = FakePeer::new(call, Err(rejection)).serve(&node).await;
        assert_call_fails(&node, &peer, call, OLDER_DISK).await;
        assert!(is_rejected(&node.peers), "{call:?}");
    }
}

#[tokio::test]
async fn a_probe_checks_the_data_of_both_nodes() {
    let node = admitted_node().await;
    let assert_error = async |answer, reason: &str| {
        let address = FakePeer::new(Call::Introduce, answer).serve(&node).await.peer_address;
        let probes = [proto::Probe { node_id: 1, address, ..Default::default() }];
        eventually(reason, async || {
            let result = node.asker.probe(&probes).await.remove(0);
            assert!(!result.answered);
            result.error.contains(reason).then_some(())
        })
        .await;
    };
    assert_error(Ok(older_disk()), OLDER_DISK).await;
    assert_error(node.peers.accept_presence(1, Some(&older_disk())).map(|()| known_disk()), OLDER_DISK).await;
    assert!(is_rejected(&node.peers));
}

#[tokio::test]
async fn a_node_that_is_not_admitted_sends_no_message_of_consensus() {
    let node = LoneNode::leader().await;
    let peer = FakePeer::new(Call::Append, Ok(known_disk())).serve(&node).await;
    for call in [Call::Append, Call::AppendStream, Call::Vote, Call::PreVote, Call::InstallSnapshot] {
        assert_call_fails(&node, &peer, call, NOT_ADMITTED).await;
    }
}

#[tokio::test]
async fn an_open_stream_sends_nothing_after_the_node_was_rejected() {
    let node = admitted_node().await;
    let to = FakePeer::new(Call::Append, Ok(known_disk())).serve(&node).await;
    let mut peer = node.network().dial(1, &to);
    let mut heartbeat = async || {
        let vote = Vote::new_committed(1, 1);
        let append =
            AppendEntriesRequest { vote, prev_log_id: None, entries: Vec::new(), leader_commit: None };
        let answers =
            peer.stream_append(stream::iter([append]), RPCOption::new(Duration::from_secs(60))).await;
        answers.ok()?.next().await?.ok()
    };
    let _answer = eventually("an open stream", &mut heartbeat).await;
    node.peers.admission.refuse(OLDER_DISK);
    assert!(heartbeat().await.is_none());
}

fn node_2(node: &LoneNode, presence: proto::Presence) -> proto::Sender {
    proto::Sender { node_id: 2, presence: Some(presence), ..node.peers.sender(1) }
}

/// A request with the certificate of node 2.
fn request<T>(message: T) -> Request<T> {
    let mut request = Request::new(message);
    request.extensions_mut().insert(CallerInfo::of(Identity::node(2)));
    request
}

fn service(node: &LoneNode) -> PeerService {
    PeerService {
        shared: Arc::clone(&node.shared),
        heard: PeerReports::default(),
        inbox: store(None).inbox,
        trials: node.node_trials(node.network()),
    }
}

/// The node gets a request that has only a sender. Returns its error.
async fn receive(node: &LoneNode, sender: proto::Sender, call: Call) -> Option<String> {
    let mut client = RaftClient::new(RaftServer::new(service(node)));
    let sender = Some(sender);
    let append = proto::AppendRequest { sender: sender.clone(), ..Default::default() };
    let vote = proto::VoteRequest { sender: sender.clone(), ..Default::default() };
    let header = proto::SnapshotHeader { sender: sender.clone(), ..Default::default() };
    match call {
        Call::Append => error_text(client.append(request(append)).await),
        Call::AppendStream => match client.append_stream(request(stream::iter([append]))).await {
            Ok(answers) => error_text(answers.into_inner().message().await),
            failed => error_text(failed),
        },
        Call::Vote => error_text(client.vote(request(vote)).await),
        Call::PreVote => error_text(client.pre_vote(request(vote)).await),
        Call::LeaderLost => error_text(client.leader_lost(request(vote)).await),
        Call::SnapshotOffset => error_text(client.snapshot_offset(request(header)).await),
        Call::InstallSnapshot => {
            let chunk = proto::SnapshotChunk { kind: Some(proto::snapshot_chunk::Kind::Header(header)) };
            error_text(client.install_snapshot(request(stream::iter([chunk]))).await)
        }
        Call::Introduce => error_text(
            client.introduce(request(proto::IntroduceRequest { sender, probes: Vec::new() })).await,
        ),
        Call::CompareChain => {
            let question = proto::ChainQuestion { sender, ..Default::default() };
            error_text(client.compare_chain(request(question)).await)
        }
        Call::KnownRules => error_text(
            client.known_rules(request(proto::KnownRulesRequest { sender, padding: Vec::new() })).await,
        ),
        Call::Trial => error_text(client.trial(request(proto::TrialRequest { sender })).await),
        Call::Region => error_text(client.region(request(proto::RegionRequest { sender })).await),
        Call::TransferLeader => {
            let transfer = proto::TransferLeaderRequest { sender, ..Default::default() };
            error_text(client.transfer_leader(request(transfer)).await)
        }
    }
}

async fn assert_refused(node: &LoneNode, sender: proto::Sender, call: Call, reason: &str) {
    let error = Box::pin(receive(node, sender, call)).await;
    assert!(error.as_ref().is_some_and(|error| error.contains(reason)), "{call:?}: {error:?}");
}

#[tokio::test]
async fn no_request_of_a_peer_with_an_older_disk_is_handled() {
    let node = admitted_node().await;
    node.peers.accept_presence(2, Some(&known_disk())).unwrap();
    for call in CALLS_WITH_PRESENCE.into_iter().chain([Call::TransferLeader]) {
        assert_refused(&node, node_2(&node, older_disk()), call, OLDER_DISK).await;
    }
}

#[tokio::test]
async fn a_node_that_is_not_admitted_answers_only_introductions() {
    let node = LoneNode::leader().await;
    for call in CALLS_WITH_PRESENCE.into_iter().chain([Call::TransferLeader]) {
        if call != Call::Introduce {
            assert_refused(&node, node_2(&node, known_disk()), call, NOT_ADMITTED).await;
        }
    }
}

#[tokio::test]
async fn a_request_counts_only_from_the_owner_of_the_certificate_in_this_cluster_for_this_node() {
    let node = LoneNode::leader().await;
    let sender = || node_2(&node, known_disk());
    let introduce = async |sender| Box::pin(receive(&node, sender, Call::Introduce)).await;
    assert_eq!(introduce(sender()).await, None);
    for wrong in [
        proto::Sender { cluster_id: vec![0xee; 16], ..sender() },
        proto::Sender { founders: node.local.founders + 1, ..sender() },
        proto::Sender { target: 3, ..sender() },
        proto::Sender { node_id: 3, ..sender() },
    ] {
        assert!(introduce(wrong.clone()).await.is_some(), "{wrong:?}");
    }
}

#[tokio::test]
async fn a_node_stops_if_a_request_rejects_its_data_or_remembers_more_of_it() {
    let node = admitted_node().await;
    let refusal = Some(proto::Refusal { run: node.local.run, reason: OLDER_DISK.to_owned() });
    assert_refused(&node, proto::Sender { refusal, ..node_2(&node, known_disk()) }, Call::Vote, OLDER_DISK)
        .await;
    assert!(is_rejected(&node.peers));

    let node = admitted_node().await;
    let earlier_process = proto::PeerMark {
        node_id: 1,
        incarnation: node.local.incarnation.to_vec(),
        run: node.local.run + 1,
        mark: Some(proto::Mark { term: 99, ..Default::default() }),
    };
    let sender = Some(node_2(&node, known_disk()));
    let append = proto::AppendRequest { sender, peers: vec![earlier_process], ..Default::default() };
    service(&node).append(request(append)).await.unwrap_err();
    assert!(is_rejected(&node.peers));
}

/// A diverged peer may stop before this node asks it.
#[tokio::test]
async fn the_state_in_the_question_of_a_peer_is_kept_for_the_comparison() {
    let node = admitted_node().await;
    let heard = PeerReports::default();
    let chain = node.state.read(|applied| applied.state.audit_chain());
    let sender = Some(node_2(&node, known_disk()));
    let question =
        proto::ChainQuestion { sender, log_index: 5, chain: chain.as_bytes().to_vec(), members: None };
    PeerService { heard: heard.clone(), ..service(&node) }.compare_chain(request(question)).await.unwrap();
    assert_eq!(heard.all().get(&5).and_then(|reports| reports.get(&2)), Some(&chain));
}

/// Bug: under load, signers took a busy leader for a distant one. Their calls to followers added to the load.
#[tokio::test]
async fn only_a_follower_that_hears_of_the_syncs_of_its_leader_lets_signers_wait() {
    let node = admitted_node().await;
    let (guard, entry) =
        (GuardService::new(Arc::clone(&node.shared)), LogId::new(LeaderId { term: 99, node_id: 2 }, 1));
    let vote = Some(proto::Vote { term: 99, node_id: 2, committed: true });
    let sender = Some(node_2(&node, known_disk()));
    let heartbeat = proto::AppendRequest { sender, vote, ..Default::default() };
    service(&node).append(request(heartbeat.clone())).await.unwrap();
    eventually("a follower", async || (!node.raft.is_leader()).then_some(())).await;
    for is_announced in [false, true, false] {
        let entries = vec![codec::encode_entry(&Entry { log_id: entry, payload: Payload::Blank })];
        let synced = is_announced.then(proto::LogId::default);
        for message in [proto::AppendRequest { entries, synced, ..heartbeat.clone() }, heartbeat.clone()] {
            append_in::accept(&node.peers, 2, message).unwrap();
            let probe = from("alpha", Role::Signer, v1::ApproveBatchRequest::default());
            assert_eq!(guard.await_approvals(probe).await.is_ok(), is_announced);
        }
    }
}
