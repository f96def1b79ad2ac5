//! The calls between guard nodes. Every request is checked before openraft sees it. The certificate must be that of a
//! node, and the request must be for this cluster and this node. The sender must match its certificate and still have
//! its data.

#[cfg(test)]
mod tests;

use crate::api::Shared;
use crate::api::admission::caller::caller;
use crate::api::answer::{Reply, internal};
use crate::consensus::divergence::PeerReports;
use crate::consensus::leadership::answer_lost;
use crate::consensus::raft::{append_in, snapshot_in, wire};
use crate::placement::trials::NodeTrials;
use interlock_core::book::RULES_NEWEST;
use interlock_proto::Role;
use interlock_proto::raft as proto;
use interlock_proto::raft::raft_server::Raft;
use interlock_store::{SnapshotInbox, Vote, codec};
use std::sync::Arc;
use std::time::Instant;
use tonic::{Request, Response, Status, Streaming};

/// Serves the calls of Raft.
pub(crate) struct PeerService {
    pub(crate) shared: Arc<Shared>,
    pub(crate) heard: PeerReports,
    pub(crate) inbox: SnapshotInbox,
    pub(crate) trials: NodeTrials,
}

fn calling_node<T>(request: &Request<T>) -> Result<u64, Status> {
    let owner = caller(request, &[Role::Node])?;
    owner.node_id().ok_or_else(|| Status::unauthenticated(format!("{owner} has no node ID")))
}

fn fatal(error: impl std::fmt::Display) -> Status {
    Status::internal(format!("consensus stopped: {error}"))
}

impl PeerService {
    /// Asks the core, because the metrics show only the vote on disk.
    async fn own_vote(&self) -> Result<Vote, Status> {
        self.shared.raft.with_raft_state(|state| *state.vote_ref()).await.map_err(fatal)
    }
}

#[tonic::async_trait]
impl Raft for PeerService {
    type AppendStreamStream = append_in::Answers;

    async fn append(&self, request: Request<proto::AppendRequest>) -> Reply<proto::AppendResponse> {
        let parsed = append_in::accept(&self.shared.peers, calling_node(&request)?, request.into_inner())?;
        let response = self.shared.raft.append_entries(parsed).await.map_err(fatal)?;
        Ok(Response::new(wire::append_response_to_wire(self.shared.peers.presence(), &response)))
    }

    async fn append_stream(
        &self,
        request: Request<Streaming<proto::AppendRequest>>,
    ) -> Reply<append_in::Answers> {
        let owner = calling_node(&request)?;
        self.shared.peers.admission.check()?;
        let (raft, peers) = (self.shared.raft.clone(), Arc::clone(&self.shared.peers));
        let stopping = self.shared.stopping.clone();
        Ok(Response::new(append_in::serve(raft, peers, stopping, owner, request.into_inner())))
    }

    async fn vote(&self, request: Request<proto::VoteRequest>) -> Reply<proto::VoteResponse> {
        self.shared.peers.check(calling_node(&request)?, request.get_ref().sender.as_ref())?;
        let parsed = wire::vote_request_from_wire(request.into_inner(), self.own_vote().await?)?;
        let response = self.shared.raft.vote(parsed).await.map_err(fatal)?;
        Ok(Response::new(wire::vote_response_to_wire(self.shared.peers.presence(), &response)))
    }

    async fn pre_vote(&self, request: Request<proto::VoteRequest>) -> Reply<proto::VoteResponse> {
        self.shared.peers.check(calling_node(&request)?, request.get_ref().sender.as_ref())?;
        let parsed = wire::vote_request_from_wire(request.into_inner(), self.own_vote().await?)?;
        let response = self.shared.raft.pre_vote(parsed).await.map_err(fatal)?;
        Ok(Response::new(wire::vote_response_to_wire(self.shared.peers.presence(), &response)))
    }

    async fn leader_lost(&self, request: Request<proto::VoteRequest>) -> Reply<proto::VoteResponse> {
        self.shared.peers.check(calling_node(&request)?, request.get_ref().sender.as_ref())?;
        let vote = wire::vote_from_wire(request.into_inner().vote)?;
        let response = answer_lost(&self.shared.raft, &self.shared.asker, vote).await.map_err(fatal)?;
        Ok(Response::new(wire::vote_response_to_wire(self.shared.peers.presence(), &response)))
    }

    async fn snapshot_offset(
        &self,
        request: Request<proto::SnapshotHeader>,
    ) -> Reply<proto::SnapshotOffsetResponse> {
        self.shared.peers.check(calling_node(&request)?, request.get_ref().sender.as_ref())?;
        let received = self.inbox.received(&snapshot_in::transfer_id(request.get_ref()));
        let presence = Some(self.shared.peers.presence());
        Ok(Response::new(proto::SnapshotOffsetResponse { received, presence }))
    }

    async fn install_snapshot(
        &self,
        request: Request<Streaming<proto::SnapshotChunk>>,
    ) -> Reply<proto::SnapshotResponse> {
        let owner = calling_node(&request)?;
        let mut chunks = request.into_inner();
        let header = match chunks.message().await?.and_then(|chunk| chunk.kind) {
            Some(proto::snapshot_chunk::Kind::Header(header)) => header,
            _ => return Err(Status::invalid_argument("a snapshot begins with its header")),
        };
        self.shared.peers.check(owner, header.sender.as_ref())?;
        let vote = wire::vote_from_wire(header.vote)?;
        let snapshot =
            snapshot_in::receive(&self.inbox, self.shared.peers.local.cluster, &header, &mut chunks).await?;
        let response = self.shared.raft.install_full_snapshot(vote, snapshot).await.map_err(fatal)?;
        Ok(Response::new(proto::SnapshotResponse {
            vote: Some(wire::vote_to_wire(&response.vote)),
            presence: Some(self.shared.peers.presence()),
        }))
    }

    async fn transfer_leader(
        &self,
        request: Request<proto::TransferLeaderRequest>,
    ) -> Reply<proto::TransferLeaderResponse> {
        self.shared.peers.check(calling_node(&request)?, request.get_ref().sender.as_ref())?;
        let parsed = wire::transfer_from_wire(request.into_inner())?;
        self.shared.leadership.note_transfer(*parsed.to_node_id(), parsed.from_leader().leader_id.term);
        let answer = self.shared.raft.handle_transfer_leader(parsed).await.map_err(fatal)?;
        let reason = answer.as_ref().err().map(ToString::to_string).unwrap_or_default();
        Ok(Response::new(proto::TransferLeaderResponse { accepted: answer.is_ok(), reason }))
    }

    async fn known_rules(
        &self,
        request: Request<proto::KnownRulesRequest>,
    ) -> Reply<proto::KnownRulesResponse> {
        self.shared.peers.check(calling_node(&request)?, request.get_ref().sender.as_ref())?;
        let presence = Some(self.shared.peers.presence());
        Ok(Response::new(proto::KnownRulesResponse { newest: RULES_NEWEST, presence }))
    }

    async fn region(&self, request: Request<proto::RegionRequest>) -> Reply<proto::RegionResponse> {
        self.shared.peers.check(calling_node(&request)?, request.get_ref().sender.as_ref())?;
        let heard = self.shared.surveyor.heard_keys().await;
        Ok(Response::new(proto::RegionResponse {
            region: self.shared.region.clone(),
            presence: Some(self.shared.peers.presence()),
            heard_keys: Some(heard.of_signers + heard.of_agents),
            heard_agent_keys: heard.of_agents,
        }))
    }

    async fn trial(&self, request: Request<proto::TrialRequest>) -> Reply<proto::TrialResponse> {
        self.shared.peers.check(calling_node(&request)?, request.get_ref().sender.as_ref())?;
        Ok(Response::new(self.trials.measure_self().await))
    }

    /// Works even while this node is not admitted itself, because it still remembers the data of its peers.
    async fn introduce(&self, request: Request<proto::IntroduceRequest>) -> Reply<proto::IntroduceResponse> {
        let caller = calling_node(&request)?;
        self.shared.peers.check_sender(caller, request.get_ref().sender.as_ref())?;
        if let Some((_, node)) = self.shared.other_voters().iter().find(|(id, _)| *id == caller) {
            self.trials.network.dial(caller, node).open_lanes();
        }

        let results = self.shared.asker.probe(&request.get_ref().probes).await;
        Ok(Response::new(proto::IntroduceResponse { presence: Some(self.shared.peers.presence()), results }))
    }

    async fn compare_chain(&self, request: Request<proto::ChainQuestion>) -> Reply<proto::ChainAnswer> {
        let asking = calling_node(&request)?;
        self.shared.peers.check_sender(asking, request.get_ref().sender.as_ref())?;
        if let Some(members) = &request.get_ref().members {
            let members = codec::decode_stored_membership(members)
                .map_err(|error| Status::invalid_argument(format!("field members: {error}")))?;
            self.shared.peers.admission.hear_of(members);
        }
        self.shared.peers.admission.check()?;
        let log_index = request.get_ref().log_index;
        let theirs = codec::decode_chain(&request.get_ref().chain)
            .map_err(|error| Status::invalid_argument(format!("field chain: {error}")))?;
        self.heard.note(log_index, asking, theirs);
        let chain = self.shared.state.read(|applied| applied.chains.at(log_index));
        let chain = chain.map(|chain| chain.as_bytes().to_vec());
        let (presence, disk_error) =
            (Some(self.shared.peers.presence()), self.shared.health.disk.error(Instant::now()));
        let problems = self.shared.health.own_problems().into_iter().map(|problem| proto::NodeProblem {
            kind: problem.kind.label().to_owned(),
            severity: problem.severity.name().to_owned(),
            text: problem.text,
        });
        let (problems, region) = (problems.collect(), self.shared.region.clone());
        Ok(Response::new(proto::ChainAnswer { chain, presence, disk_error, problems, region }))
    }

    async fn check_in(&self, request: Request<proto::CheckInQuestion>) -> Reply<proto::CheckInAnswer> {
        let (peer, question) = (calling_node(&request)?, request.get_ref());
        self.shared.peers.check(peer, question.sender.as_ref())?;
        crate::api::fleet::answer_peer(&self.shared, peer, question.request.as_deref())
            .await
            .map(Response::new)
    }

    async fn event_page(&self, request: Request<proto::EventPageRequest>) -> Reply<proto::EventPageResponse> {
        self.shared.peers.check(calling_node(&request)?, request.get_ref().sender.as_ref())?;
        let page = match request.get_ref().index {
            Some(index) => self.shared.keeper.page(index).await.map_err(internal)?,
            None => None,
        };
        let (presence, pages_behind) =
            (Some(self.shared.peers.presence()), self.shared.keeper.pages_behind());
        Ok(Response::new(proto::EventPageResponse { presence, page, pages_behind }))
    }
}
