//! Converts messages between openraft's types and our own API types. So a change of openraft's types never changes the
//! messages.

use interlock_proto::raft as wire;
use interlock_store::codec;
use interlock_store::{LogId, Mark, PeerMark, Presence, TypeConfig, Vote};
use openraft::raft::{
    AppendEntriesRequest, AppendError, AppendResult, ConflictHint, TransferLeaderRequest, VoteRequest,
    VoteResponse,
};
use tonic::Status;

fn missing(field: &'static str) -> Status {
    Status::invalid_argument(format!("field {field} is missing"))
}

pub(super) fn mark_to_wire(mark: Mark) -> wire::Mark {
    let Mark { term, node_id, committed, next_index } = mark;
    wire::Mark { term, node_id, committed, next_index }
}

fn mark_from_wire(mark: Option<wire::Mark>, field: &'static str) -> Result<Mark, Status> {
    let wire::Mark { term, node_id, committed, next_index } = mark.ok_or_else(|| missing(field))?;
    Ok(Mark { term, node_id, committed, next_index })
}

fn incarnation_from_wire(bytes: &[u8]) -> Result<u128, Status> {
    let bytes = bytes.try_into();
    bytes.map(u128::from_be_bytes).map_err(|_| Status::invalid_argument("field incarnation has not 16 bytes"))
}

pub(super) fn presence_from_wire(presence: Option<&wire::Presence>) -> Result<Presence, Status> {
    let presence = presence.ok_or_else(|| missing("presence"))?;
    Ok(Presence {
        incarnation: incarnation_from_wire(&presence.incarnation)?,
        run: presence.run,
        opened: mark_from_wire(presence.opened, "presence.opened")?,
        flushed: mark_from_wire(presence.flushed, "presence.flushed")?,
    })
}

pub(super) fn peer_mark_to_wire(node_id: u64, peer: &PeerMark) -> wire::PeerMark {
    let incarnation = peer.incarnation.to_be_bytes().to_vec();
    wire::PeerMark { node_id, incarnation, run: peer.run, mark: Some(mark_to_wire(peer.mark)) }
}

pub(super) fn peer_mark_from_wire(peer: &wire::PeerMark) -> Result<PeerMark, Status> {
    let incarnation = incarnation_from_wire(&peer.incarnation)?;
    Ok(PeerMark { incarnation, run: peer.run, mark: mark_from_wire(peer.mark, "peers.mark")? })
}

pub(crate) fn vote_to_wire(vote: &Vote) -> wire::Vote {
    wire::Vote { term: vote.leader_id.term, node_id: vote.leader_id.node_id, committed: vote.is_committed() }
}

pub(crate) fn vote_from_wire(vote: Option<wire::Vote>) -> Result<Vote, Status> {
    let vote = vote.ok_or_else(|| missing("vote"))?;
    Ok(if vote.committed {
        Vote::new_committed(vote.term, vote.node_id)
    } else {
        Vote::new(vote.term, vote.node_id)
    })
}

pub(super) fn log_id_to_wire(log_id: &LogId) -> wire::LogId {
    wire::LogId { term: log_id.leader_id.term, node_id: log_id.leader_id.node_id, index: log_id.index }
}

pub(super) fn log_id_from_wire(log_id: wire::LogId) -> LogId {
    LogId::new(interlock_store::LeaderId { term: log_id.term, node_id: log_id.node_id }, log_id.index)
}

pub(super) fn append_to_wire(
    sender: wire::Sender,
    request: &AppendEntriesRequest<TypeConfig>,
    peers: Vec<wire::PeerMark>,
) -> wire::AppendRequest {
    wire::AppendRequest {
        sender: Some(sender),
        vote: Some(vote_to_wire(&request.vote)),
        previous: request.prev_log_id.as_ref().map(log_id_to_wire),
        entries: request.entries.iter().map(codec::encode_entry).collect(),
        leader_commit: request.leader_commit.as_ref().map(log_id_to_wire),
        peers,
        synced: None,
        sender_flushed: None,
    }
}

pub(crate) fn append_from_wire(
    request: wire::AppendRequest,
) -> Result<AppendEntriesRequest<TypeConfig>, Status> {
    let vote = vote_from_wire(request.vote)?;
    let leader_commit = request.leader_commit.map(log_id_from_wire);
    // The sender may have lost its leadership and won it again between the two. Then its old log may lack entries that
    // were committed in between. A follower with that log would apply other entries instead of the committed ones.
    if leader_commit.is_some_and(|commit| commit.leader_id > vote.leader_id) {
        return Err(Status::invalid_argument("field leader_commit is of a later leader than the request"));
    }
    let prev_log_id = request.previous.map(log_id_from_wire);
    let entries: Result<_, _> = request.entries.iter().map(|bytes| codec::decode_entry(bytes)).collect();
    let entries = entries.map_err(|error| Status::invalid_argument(format!("log entry: {error}")))?;
    Ok(AppendEntriesRequest { vote, prev_log_id, entries, leader_commit })
}

/// Reports each success as partial, because only that variant says how far the log matches. The sender counts entries
/// only up to there.
pub(crate) fn append_response_to_wire(
    presence: wire::Presence,
    result: &AppendResult<TypeConfig>,
) -> wire::AppendResponse {
    use wire::append_response::Outcome;
    let outcome = match result {
        Ok(matching) => {
            Outcome::PartialSuccess(wire::PartialSuccess { matching: matching.as_ref().map(log_id_to_wire) })
        }
        Err(AppendError::Conflict { hint, .. }) => {
            let hint = hint.iter().flat_map(|hint| &hint.log_ids).map(log_id_to_wire).collect();
            Outcome::Conflict(wire::Conflict { hint })
        }
        Err(AppendError::HigherVote(vote)) => Outcome::HigherVote(vote_to_wire(vote)),
    };
    wire::AppendResponse { outcome: Some(outcome), presence: Some(presence), ..Default::default() }
}

/// The answer to a request with the entries after `previous`, up to `last`.
pub(super) fn append_response_from_wire(
    response: wire::AppendResponse,
    previous: Option<LogId>,
    last: Option<LogId>,
) -> Result<AppendResult<TypeConfig>, Status> {
    use wire::append_response::Outcome;
    Ok(match response.outcome.ok_or_else(|| missing("outcome"))? {
        Outcome::Success(_) => Ok(last),
        Outcome::PartialSuccess(partial) => Ok(partial.matching.map(log_id_from_wire)),
        Outcome::Conflict(conflict) => {
            let log_id = previous.ok_or_else(|| Status::internal("a conflict before the first entry"))?;

            // Without a hint, a new leader halves its whole log, with one round trip each time. No key signs meanwhile.
            let log_ids = Vec::from_iter(conflict.hint.into_iter().map(log_id_from_wire));
            let hint = (!log_ids.is_empty()).then(|| ConflictHint::new(log_ids));
            Err(AppendError::Conflict { log_id, hint })
        }
        Outcome::HigherVote(vote) => Err(AppendError::HigherVote(vote_from_wire(Some(vote))?)),
    })
}

pub(super) fn vote_request_to_wire(
    sender: wire::Sender,
    request: &VoteRequest<TypeConfig>,
) -> wire::VoteRequest {
    wire::VoteRequest {
        sender: Some(sender),
        vote: Some(vote_to_wire(&request.vote)),
        last_log: request.last_log_id.as_ref().map(log_id_to_wire),
        leadership_transfer: request.leadership_transfer_from.is_some(),
    }
}

/// `own` is the vote of the receiver. The message does not name the leader that began a transfer, but its target stands
/// for the next term. So a delayed request of an earlier transfer does not end the lease of a later leader.
pub(crate) fn vote_request_from_wire(
    request: wire::VoteRequest,
    own: Vote,
) -> Result<VoteRequest<TypeConfig>, Status> {
    let vote = vote_from_wire(request.vote)?;
    let mut parsed = VoteRequest::new(vote, request.last_log.map(log_id_from_wire));
    if request.leadership_transfer && vote.leader_id.term > own.leader_id.term {
        parsed.leadership_transfer_from = Some(own);
    }
    Ok(parsed)
}

pub(crate) fn vote_response_to_wire(
    presence: wire::Presence,
    response: &VoteResponse<TypeConfig>,
) -> wire::VoteResponse {
    wire::VoteResponse {
        vote: Some(vote_to_wire(&response.vote)),
        granted: response.vote_granted,
        last_log: response.last_log_id.as_ref().map(log_id_to_wire),
        presence: Some(presence),
    }
}

pub(super) fn vote_response_from_wire(
    response: wire::VoteResponse,
) -> Result<VoteResponse<TypeConfig>, Status> {
    let vote = vote_from_wire(response.vote)?;
    Ok(VoteResponse::new(vote, response.last_log.map(log_id_from_wire), response.granted))
}

pub(super) fn transfer_to_wire(
    sender: wire::Sender,
    request: &TransferLeaderRequest<TypeConfig>,
) -> wire::TransferLeaderRequest {
    wire::TransferLeaderRequest {
        sender: Some(sender),
        from: Some(vote_to_wire(request.from_leader())),
        to: *request.to_node_id(),
        last_log: request.last_log_id().map(log_id_to_wire),
    }
}

pub(crate) fn transfer_from_wire(
    request: wire::TransferLeaderRequest,
) -> Result<TransferLeaderRequest<TypeConfig>, Status> {
    let from = vote_from_wire(request.from)?;
    Ok(TransferLeaderRequest::new(from, request.to, request.last_log.map(log_id_from_wire)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn leader(term: u64, node_id: u64) -> wire::Vote {
        wire::Vote { term, node_id, committed: true }
    }

    #[test]
    fn only_a_transfer_to_a_later_term_ends_the_lease_of_the_leader() {
        let own = Vote::new_committed(5, 1);
        for (term, leadership_transfer, from) in [(6, true, Some(own)), (5, true, None), (6, false, None)] {
            let vote = Some(vote_to_wire(&Vote::new(term, 2)));
            let request = wire::VoteRequest { vote, leadership_transfer, ..Default::default() };
            assert_eq!(vote_request_from_wire(request, own).unwrap().leadership_transfer_from, from);
        }
    }

    /// To openraft, an empty hint is an empty log. But release 0.4.0 always sends that.
    #[test]
    fn a_conflict_keeps_its_hint_unless_that_is_empty() {
        let id = |index| log_id_from_wire(wire::LogId { term: 1, node_id: 1, index });
        let conflict = |log_ids: Option<Vec<LogId>>| {
            Err(AppendError::Conflict { log_id: id(9), hint: log_ids.map(ConflictHint::new) })
        };
        for (sent, received) in [(vec![id(5), id(7)], Some(vec![id(5), id(7)])), (Vec::new(), None)] {
            let response = append_response_to_wire(wire::Presence::default(), &conflict(Some(sent)));
            assert_eq!(append_response_from_wire(response, Some(id(9)), None).unwrap(), conflict(received));
        }
    }

    /// A node can send such a request if it lost its leadership and won it again while its old stream was delayed.
    #[test]
    fn a_commit_of_a_later_leader_than_the_request_never_reaches_consensus() {
        let parsed = |vote: wire::Vote, term, node_id| {
            let leader_commit = Some(wire::LogId { term, node_id, index: 9 });
            append_from_wire(wire::AppendRequest { vote: Some(vote), leader_commit, ..Default::default() })
        };
        for (term, node_id) in [(3, 1), (2, 3)] {
            let refused = parsed(leader(2, 1), term, node_id).unwrap_err();
            assert!(refused.message().contains("leader_commit"), "{refused}");
        }
        // Commits of earlier leaders stay valid.
        for (term, node_id) in [(2, 1), (1, 3), (0, 1)] {
            assert!(parsed(leader(2, 1), term, node_id).is_ok(), "term {term}, node {node_id}");
        }
    }
}
