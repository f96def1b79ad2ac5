//! Tells clients the members, and changes them for operators. `crate::consensus::membership` decides the next step.

mod change;
#[cfg(test)]
mod tests;

use crate::api::admission::caller::caller;
use crate::api::answer::Reply;
use crate::api::outlet::{EventSender, Events};
use crate::api::team::admit;
use crate::common::stopping::stopped;
use crate::consensus::cluster::Cluster;
use crate::consensus::leadership::TransferError;
use crate::consensus::membership::{Goal, Stage, highest_id, view};
use crate::consensus::proposer::Proposer;
use crate::consensus::raft::PeerAsker;
use change::{retry, step};
use interlock_core::book::Book;
use interlock_core::events::Act;
use interlock_proto::v1::change_members_request::Goal as WireGoal;
use interlock_proto::v1::membership_server::Membership;
use interlock_proto::{NotCommitted, Role, millis, not_committed, v1};
use interlock_store::{GuardNode, Mark};
use interlock_tls::host_and_port;
use openraft::async_runtime::WatchReceiver;
use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::sync::Arc;
use tokio::sync::watch;
use tonic::{Request, Response, Status};

const NOTE_TIMEOUT: std::time::Duration = std::time::Duration::from_millis(500);

pub(crate) struct MembershipService {
    pub(crate) cluster: Arc<Cluster>,
    pub(crate) asker: PeerAsker,
    pub(crate) proposer: Proposer,
    pub(crate) stopping: watch::Receiver<bool>,
}

impl MembershipService {
    fn members(&self) -> v1::MembersResponse {
        let metrics = self.cluster.raft.metrics().borrow_watched().clone();
        let membership = metrics.membership_config.membership();
        let (silent, behind) =
            (crate::consensus::membership::silence(&metrics), crate::consensus::membership::behind(&metrics));
        let marks = self.asker.peers.book.marks().into_iter().map(|(id, peer)| (id, peer.mark));
        let marks: BTreeMap<u64, Mark> = marks.collect();
        let members = membership.nodes().map(|(id, node)| v1::Member {
            node_id: *id,
            peer_address: node.peer_address.clone(),
            client_address: node.client_address.clone(),
            role: role(membership.get_joint_config(), *id).into(),
            silent_ms: silent.get(id).map(|silent| millis(*silent)),
            behind_entries: behind.get(id).copied(),
            disk: marks.get(id).map(|mark| v1::DiskMark { term: mark.term, next_index: mark.next_index }),
        });
        v1::MembersResponse {
            cluster_id: self.cluster.local.cluster.0.to_vec(),
            node_id: self.cluster.local.node_id,
            members: members.collect(),
            highest_id: highest_id(membership),
        }
    }
}

/// Sends the members now, and after each change. They are committed, so no later leader can take them back.
async fn send_members(cluster: Arc<Cluster>, mut events: EventSender<v1::MemberList>) -> Option<Infallible> {
    let mut roles = cluster.roles.clone();
    let mut sent = None;
    loop {
        let committed = Arc::clone(&roles.borrow().committed_membership_config);
        let version = committed.log_id().as_ref().map_or(0, |id| id.index + 1);
        if sent.replace(version) != Some(version) {
            let members = committed.membership();
            let list = v1::MemberList {
                cluster_id: cluster.local.cluster.0.to_vec(),
                version,
                client_addresses: members
                    .nodes()
                    .map(|(id, node)| (*id, node.client_address.clone()))
                    .collect(),
                highest_id: highest_id(members),
                ancestor_ids: cluster.state.read(|applied| ancestor_ids(applied.state.book())),
            };
            events.send(list).await.ok()?;
        }
        roles.changed().await.ok()?;
    }
}

fn ancestor_ids(book: &Book) -> Vec<Vec<u8>> {
    book.replaced_clusters().iter().map(|cluster| cluster.0.to_vec()).collect()
}

fn role(configs: &[BTreeSet<u64>], id: u64) -> v1::MemberRole {
    let old = configs.first().is_some_and(|voters| voters.contains(&id));
    let new = configs.last().is_some_and(|voters| voters.contains(&id));
    match (old, new) {
        (true, true) => v1::MemberRole::Voter,
        (false, true) => v1::MemberRole::Joining,
        (true, false) => v1::MemberRole::Leaving,
        (false, false) => v1::MemberRole::Learner,
    }
}

/// A transfer of leadership commits nothing. So the error only says whether to try again.
fn not_transferred(own: u64, error: &TransferError) -> Status {
    let message = error.to_string();
    match error {
        TransferError::NotLeader { leader, .. } => not_committed(&NotCommitted { leader: *leader, message }),
        TransferError::UnderWay => retry(own, &message),
        TransferError::NotAVoter { .. } | TransferError::NotReady { .. } | TransferError::NoCandidate => {
            Status::failed_precondition(message)
        }
        TransferError::NotTaken { .. } | TransferError::Stopped(_) => Status::unknown(message),
    }
}

fn parse_address(field: &str, address: &str) -> Result<String, Status> {
    match host_and_port(address) {
        Some(_) => Ok(address.to_owned()),
        None => Err(Status::invalid_argument(format!("{field} {address:?} is not host:port or [IPv6]:port"))),
    }
}

fn parse_member(member: &v1::NewMember) -> Result<(u64, GuardNode), Status> {
    if member.node_id == 0 {
        return Err(Status::invalid_argument("node ID 0 is not valid: IDs start at 1"));
    }
    let peer_address = parse_address("peer address", &member.peer_address)?;
    let client_address = parse_address("client address", &member.client_address)?;
    if peer_address == client_address {
        return Err(Status::invalid_argument("peers and clients need two addresses"));
    }
    Ok((member.node_id, GuardNode { peer_address, client_address, ids_used_to: 0 }))
}

fn parse_goal(request: &v1::ChangeMembersRequest) -> Result<Goal, Status> {
    let goal = request.goal.as_ref().ok_or_else(|| Status::invalid_argument("field goal is missing"))?;
    Ok(match goal {
        WireGoal::Add(member) => Goal::Voters { join: Some(parse_member(member)?), leave: None },
        WireGoal::Remove(id) => Goal::Voters { join: None, leave: Some(*id) },
        WireGoal::Replace(replace) => {
            let with =
                replace.with.as_ref().ok_or_else(|| Status::invalid_argument("field with is missing"))?;
            let (old, join) = (replace.old_node_id, parse_member(with)?);
            if join.0 == old {
                return Err(Status::invalid_argument(format!(
                    "node {old} cannot replace itself: the new node needs a new ID"
                )));
            }
            Goal::Voters { join: Some(join), leave: Some(old) }
        }
        WireGoal::SetAddress(member) => {
            let (id, node) = parse_member(member)?;
            Goal::Address { id, node }
        }
    })
}

fn stage_to_wire(stage: Stage) -> v1::ChangeMembersResponse {
    let (stage, behind_entries) = match stage {
        Stage::Prepared => (v1::ChangeStage::Prepared, 0),
        Stage::Learner => (v1::ChangeStage::Learner, 0),
        Stage::CatchingUp { behind } => (v1::ChangeStage::CatchingUp, behind),
        Stage::Joint => (v1::ChangeStage::Joint, 0),
        Stage::NewVoters => (v1::ChangeStage::NewVoters, 0),
        Stage::Done => (v1::ChangeStage::Done, 0),
    };
    let link_check = Some(v1::LinkCheck::default());
    v1::ChangeMembersResponse { stage: stage.into(), behind_entries, link_check }
}

#[tonic::async_trait]
impl Membership for MembershipService {
    type WatchMembersStream = Events<v1::MemberList>;

    async fn watch_members(
        &self,
        request: Request<v1::WatchMembersRequest>,
    ) -> Reply<Self::WatchMembersStream> {
        admit(&self.cluster, &request, &[Role::Signer, Role::Operator, Role::Viewer, Role::Backup]).await?;
        let (events, out) = EventSender::new(1);
        let (gone, stopped) = (events.gone(), stopped(self.stopping.clone()));
        let sending = send_members(Arc::clone(&self.cluster), events);
        tokio::spawn(async {
            tokio::select! { _ = sending => {}, () = gone => {}, () = stopped => {} }
        });
        Ok(Response::new(out))
    }

    async fn members(&self, request: Request<v1::MembersRequest>) -> Reply<v1::MembersResponse> {
        let who = admit(&self.cluster, &request, &[Role::Node, Role::Operator, Role::Viewer]).await?;
        if who.node_id().is_some_and(|id| self.asker.peers.is_removed(id)) {
            return Err(Status::permission_denied(format!("{who} was removed from this cluster")));
        }
        if !request.get_ref().local {
            self.cluster.linearizable().await?;
            if view(&self.cluster.raft, BTreeSet::new()).is_none() {
                return Err(retry(self.cluster.local.node_id, "committing a membership change"));
            }
        }
        Ok(Response::new(self.members()))
    }

    async fn change_members(
        &self,
        request: Request<v1::ChangeMembersRequest>,
    ) -> Reply<v1::ChangeMembersResponse> {
        let who = caller(&request, &[Role::Operator])?;
        let goal = parse_goal(request.get_ref())?;
        tracing::info!(%who, ?goal, "membership change requested");
        let stage = step(self, &who, &goal).await?;
        Ok(Response::new(stage_to_wire(stage)))
    }

    async fn transfer_leader(
        &self,
        request: Request<v1::TransferLeaderRequest>,
    ) -> Reply<v1::TransferLeaderResponse> {
        let who = caller(&request, &[Role::Operator])?;
        let (to, own) = (request.get_ref().to, self.cluster.local.node_id);
        tracing::info!(%who, ?to, "leadership transfer requested");
        if to == Some(own) {
            self.cluster.leadership.memory().record_confirmation(std::time::Instant::now());
        } else {
            let detail = format!("from guard node {own}");
            let noted = tokio::time::timeout(
                NOTE_TIMEOUT,
                self.proposer.note_act(&who, Act::LeaderTransfer, &detail),
            );
            // The operator may transfer the leadership because this node commits nothing.
            drop(noted.await);
        }
        let leader =
            self.cluster.leadership.transfer(to).await.map_err(|error| not_transferred(own, &error))?;
        Ok(Response::new(v1::TransferLeaderResponse { leader, already: leader == own }))
    }
}
