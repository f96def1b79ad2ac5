//! Does one step of a membership change for an operator.

use crate::api::MembershipService;
use crate::api::answer::no_verdict;
use crate::consensus::membership::{Goal, Proposal, Refused, Stage, Step, commit, next_step, view};
use crate::consensus::raft::PeerAsker;
use futures::future::join_all;
use interlock_core::events::Act;
use interlock_proto::{Identity, MembersRefusal, NotCommitted, not_committed};
use interlock_store::TypeConfig;
use openraft::errors::{ChangeMembershipError, ClientWriteError, RaftError};
use std::time::Duration;
use tonic::{Code, Status};

/// Longest wait for the commit of a step. After that, its outcome is unknown. Repeating the request shows it.
const STEP_TIMEOUT: Duration = Duration::from_secs(5);

/// Does one step towards the goal. Returns what is committed now, and the voters whose links could not be checked.
pub(super) async fn step(
    MembershipService { cluster, asker, proposer, .. }: &MembershipService,
    who: &Identity,
    goal: &Goal,
) -> Result<Stage, Status> {
    cluster.linearizable().await?;
    let own = cluster.local.node_id;
    let Some((view, seen)) = view(&cluster.raft, asker.peers.steady.members()) else {
        return Err(retry(own, "committing a membership change"));
    };
    let step = next_step(&view, goal).map_err(|refused| refusal(&refused))?;
    let stage = match &step {
        Step::Stay(stage) => return Ok(*stage),
        Step::Nodes(_, stage) | Step::Voters(_, stage) => *stage,
    };
    if let Some(proposal) = Proposal::of(&view.membership, &step) {
        check_links(asker, &proposal).await.map_err(|refused| refusal(&refused))?;
    }
    let has_pages =
        cluster.state.read(|applied| applied.state.trail().is_some_and(|it| !it.outline.full.is_empty()));
    if let (Goal::Voters { join: Some((id, node)), .. }, Stage::Joint, true) = (goal, stage, has_pages) {
        // Otherwise the events would leave with the last old node.
        let behind = asker.page_source(*id, node)?.ask(None).await.map_or(u64::MAX, |it| it.pages_behind);
        if behind > 0 {
            return Ok(Stage::CatchingUp { behind });
        }
    }

    // Signers leave a node as soon as it is removed. If it still led then, they would have no leader for a while.
    // If no other voter can lead now, this node does the step itself.
    let is_leaving = matches!(goal, Goal::Voters { leave: Some(id), .. } if *id == own);
    if is_leaving
        && stage == Stage::Joint
        && let Ok(leader) = cluster.leadership.transfer(None).await
    {
        return Err(retry(leader, "this node leaves, so it has passed the leadership on"));
    }

    // The event comes first, because a leader that has removed itself can write none.
    proposer.note_act(who, Act::MembersChange, &describe(goal, stage)).await.map_err(no_verdict)?;
    tracing::info!(?step, "membership change started");
    in_time(own, commit(&cluster.raft, step, seen)).await.map(|()| stage)
}

fn describe(goal: &Goal, stage: Stage) -> String {
    let goal = match goal {
        Goal::Address { id, node } => format!("move guard node {id} to {node}"),
        Goal::Voters { join, leave } => {
            let join = join.iter().map(|(id, node)| format!("add guard node {id} at {}", node.peer_address));
            join.chain(leave.map(|id| format!("remove guard node {id}"))).collect::<Vec<_>>().join(", ")
        }
    };
    let step = match stage {
        Stage::Prepared => "prepare",
        Stage::Learner | Stage::CatchingUp { .. } => "learner",
        Stage::Joint => "old and new voters",
        Stage::NewVoters => "new voters",
        Stage::Done => "finish",
    };
    format!("{goal} (step: {step})")
}

/// Asks each future voter which addresses it reaches.
async fn check_links(asker: &PeerAsker, proposal: &Proposal) -> Result<(), Refused> {
    let reports = proposal
        .voters()
        .map(|(id, address)| async move { (id, asker.report_of(id, address, &proposal.probes).await) });
    let reports = join_all(reports).await.into_iter().collect();
    proposal.judge(&reports).inspect_err(|refused| {
        tracing::warn!(%refused, probes = ?proposal.probes, ?reports, "membership change refused");
    })
}

async fn in_time(
    own: u64,
    commit: impl Future<Output = Result<(), RaftError<TypeConfig, ClientWriteError<TypeConfig>>>>,
) -> Result<(), Status> {
    match tokio::time::timeout(STEP_TIMEOUT, commit).await {
        Ok(Ok(())) => Ok(()),
        Ok(Err(error)) => Err(failure(own, error)),
        Err(_) => Err(Status::new(Code::Unknown, format!("not committed within {STEP_TIMEOUT:?}"))),
    }
}

pub(super) fn retry(leader: u64, message: &str) -> Status {
    not_committed(&NotCommitted { leader: Some(leader), message: message.to_owned() })
}

fn refusal(refused: &Refused) -> Status {
    let kind = match refused {
        Refused::IdUsed { .. } => MembersRefusal::IdUsed,
        Refused::UnknownMember { .. } => MembersRefusal::UnknownMember,
        Refused::QuorumAtRisk { .. } | Refused::LastVoter { .. } | Refused::NoQuorum { .. } => {
            MembersRefusal::QuorumAtRisk
        }
        Refused::ChangeInProgress { .. } => MembersRefusal::ChangeInProgress,
        Refused::OtherAddress { .. }
        | Refused::AddressTaken { .. }
        | Refused::NoAnswer { .. }
        | Refused::ReachesNoMajority { .. }
        | Refused::NotReachedByMajority { .. } => MembersRefusal::Address,
    };
    kind.status(&refused.to_string())
}

/// Returns "not committed" only if openraft reports that it refused the entry before appending it.
fn failure(own: u64, error: RaftError<TypeConfig, ClientWriteError<TypeConfig>>) -> Status {
    match error {
        RaftError::APIError(ClientWriteError::ForwardToLeader(forward)) => {
            let message = "this node is not the leader".to_owned();
            not_committed(&NotCommitted { leader: forward.leader_id, message })
        }
        RaftError::APIError(
            ClientWriteError::PreconditionFailed(_)
            | ClientWriteError::ChangeMembershipError(
                ChangeMembershipError::InProgress(_) | ChangeMembershipError::UncommittedLeaderLog(_),
            ),
        ) => retry(own, "another membership change is running"),
        error => Status::new(Code::Unknown, error.to_string()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use interlock_proto::not_committed_of;
    use openraft::errors::{Fatal, ForwardToLeader};

    #[test]
    fn a_step_is_not_committed_only_if_it_was_never_appended() {
        let forward = ForwardToLeader { leader_id: Some(3), ..ForwardToLeader::empty() };
        let passed_on = failure(1, RaftError::APIError(ClientWriteError::ForwardToLeader(forward)));
        assert_eq!(not_committed_of(&passed_on).unwrap().leader, Some(3));
        let stopped = failure(1, RaftError::Fatal(Fatal::Stopped));
        assert!(stopped.code() == Code::Unknown && not_committed_of(&stopped).is_none(), "{stopped}");
    }

    #[tokio::test(start_paused = true)]
    async fn a_step_that_takes_too_long_has_an_unknown_outcome() {
        let late = in_time(1, std::future::pending()).await.unwrap_err();
        assert!(late.code() == Code::Unknown && not_committed_of(&late).is_none(), "{late}");
    }
}
