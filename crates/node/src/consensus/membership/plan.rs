//! Chooses the next step towards a goal. It is pure: the same membership and the same goal give the same step.

use interlock_store::{GuardNode, Membership};
use openraft::ChangeMembers;
use std::collections::{BTreeMap, BTreeSet};

/// If a new node lacks more entries than this, it does not become a voter yet. A majority that needs it would have to
/// wait.
const BEHIND_ENTRIES_MAX: u64 = 200;

/// The result that the operator wants.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Goal {
    /// `join` becomes a voter, and `leave` is no longer a member.
    Voters { join: Option<(u64, GuardNode)>, leave: Option<u64> },
    /// The member `id` gets the addresses in `node`.
    Address { id: u64, node: GuardNode },
}

/// What the leader knows.
#[derive(Debug, Clone)]
pub(crate) struct View {
    /// The committed members.
    pub(crate) membership: Membership,
    /// Entries that each other member lacks.
    pub(crate) behind: BTreeMap<u64, u64>,
    /// Reachable members, including the leader.
    pub(crate) heard: BTreeSet<u64>,
    /// Members that have been reachable for a while. Only they can become voters.
    pub(crate) steady: BTreeSet<u64>,
}

/// The state of the membership after a step.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Stage {
    Prepared,
    Learner,
    /// [`u64::MAX`]: the node does not answer.
    CatchingUp {
        behind: u64,
    },
    Joint,
    NewVoters,
    Done,
}

/// What to commit next.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Step {
    Stay(Stage),
    /// Changes the records of members, or the learners.
    Nodes(ChangeMembers<u64, GuardNode>, Stage),
    Voters(Membership, Stage),
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Refused {
    #[error(
        "a new node cannot have ID {id}: this cluster used IDs up to {highest}. Format the new node with an ID above {highest}"
    )]
    IdUsed { id: u64, highest: u64 },
    #[error("this cluster has no node {id}; its nodes are {}", listed(members))]
    UnknownMember { id: u64, members: Vec<u64> },
    #[error(
        "the guard cluster would lose its quorum: of the remaining voters {}, only {} can be reached. Start the others again, or replace them one \
            at a time",
        listed(wanted),
        listed(heard)
    )]
    QuorumAtRisk { wanted: Vec<u64>, heard: Vec<u64> },
    #[error("node {id} is the only voter: add another voter before you remove it")]
    LastVoter { id: u64 },
    #[error(
        "another change is unfinished, from voters {} to {}: repeat that command until it succeeds, then retry",
        listed(from),
        listed(to)
    )]
    ChangeInProgress { from: Vec<u64>, to: Vec<u64> },
    #[error("node {id} has the address {known}, not {asked}: change it with `cluster set-address`")]
    OtherAddress { id: u64, known: String, asked: String },
    #[error("node {id} already has the address {address}")]
    AddressTaken { id: u64, address: String },
    #[error(
        "node {id} does not answer at the {port} address {address} ({cause}): start the node there, or give the \
         right address to `cluster set-address`"
    )]
    NoAnswer { id: u64, port: &'static str, address: String, cause: String },
    #[error(
        "node {id} reaches no majority: it cannot connect to voters {}. Check that they run, and the firewalls",
        listed(missing)
    )]
    ReachesNoMajority { id: u64, missing: Vec<u64> },
    #[error(
        "no majority reaches node {id}: voters {} cannot connect to it. Check that they run, and the firewalls",
        listed(missing)
    )]
    NotReachedByMajority { id: u64, missing: Vec<u64> },
    #[error("the voters could not elect a leader after this change: {links}. Repair the missing links first")]
    NoQuorum { links: String },
}

/// Formats IDs for messages.
pub(crate) fn listed(ids: &[u64]) -> String {
    ids.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ")
}

/// The highest ID that any member ever had.
pub(crate) fn highest_id(membership: &Membership) -> u64 {
    membership.nodes().map(|(id, node)| node.ids_used_to.max(*id)).max().unwrap_or(0)
}

pub(crate) fn next_step(view: &View, goal: &Goal) -> Result<Step, Refused> {
    match goal {
        Goal::Voters { join, leave } => voters_step(view, join.as_ref(), *leave),
        Goal::Address { id, node } => address_step(&view.membership, *id, node),
    }
}

/// The step that completes an unfinished change.
pub(crate) fn end_of_joint(membership: &Membership) -> Option<Membership> {
    let configs = membership.get_joint_config();
    let [old, .., new] = configs.as_slice() else { return None };
    let stays = |id: &u64| new.contains(id) || !old.contains(id);
    let nodes = membership.nodes().filter(|(id, _)| stays(id));
    let nodes: BTreeMap<u64, GuardNode> = nodes.map(|(id, node)| (*id, node.clone())).collect();
    // This cannot fail: there are new voters, and the joint membership has a record of each.
    Membership::new(vec![new.clone()], nodes).ok()
}

fn voters_step(view: &View, join: Option<&(u64, GuardNode)>, leave: Option<u64>) -> Result<Step, Refused> {
    let membership = &view.membership;
    let configs = membership.get_joint_config();
    let voters = configs.last().cloned().unwrap_or_default();
    let joins = join.iter().map(|(id, _)| *id);
    let wanted: BTreeSet<u64> = voters.iter().copied().filter(|id| leave != Some(*id)).chain(joins).collect();
    check_ids(membership, join, leave)?;
    if let Some(uniform) = end_of_joint(membership) {
        if wanted != voters {
            let (from, to) = (ids(&configs[0]), ids(&voters));
            return Err(Refused::ChangeInProgress { from, to });
        }
        return Ok(Step::Voters(uniform, Stage::NewVoters));
    }
    if wanted != voters {
        check_quorum(view, &wanted, join.map(|(id, _)| *id), leave)?;
    }
    if let Some(step) = join.and_then(|(id, node)| learner_step(view, *id, node)) {
        return Ok(step);
    }
    if wanted != voters {
        if let Some(step) = record_highest_id(membership, highest_id(membership)) {
            return Ok(step);
        }
        let nodes: BTreeMap<u64, GuardNode> =
            membership.nodes().map(|(id, node)| (*id, node.clone())).collect();
        let (from, to) = (ids(&voters), ids(&wanted));
        let joint = Membership::new(vec![voters, wanted], nodes);
        return joint
            .map(|joint| Step::Voters(joint, Stage::Joint))
            .map_err(|_| Refused::ChangeInProgress { from, to });
    }
    match leave.filter(|id| membership.get_node(id).is_some()) {
        Some(learner) => {
            // Its ID must stay used after its record is removed.
            let record_first = record_highest_id(membership, highest_id(membership));
            let remove = ChangeMembers::RemoveNodes(BTreeSet::from([learner]));
            Ok(record_first.unwrap_or(Step::Nodes(remove, Stage::NewVoters)))
        }
        None => Ok(Step::Stay(Stage::Done)),
    }
}

fn check_ids(
    membership: &Membership,
    join: Option<&(u64, GuardNode)>,
    leave: Option<u64>,
) -> Result<(), Refused> {
    let highest = highest_id(membership);
    if let Some((id, node)) = join {
        match membership.get_node(id) {
            Some(known) => same_address(*id, known, node)?,
            None if *id <= highest => return Err(Refused::IdUsed { id: *id, highest }),
            None => address_free(membership, *id, node, leave)?,
        }
    }
    match leave {
        Some(id) if id > highest => {
            let members = membership.nodes().map(|(id, _)| *id).collect();
            Err(Refused::UnknownMember { id, members })
        }
        _ => Ok(()),
    }
}

fn same_address(id: u64, known: &GuardNode, asked: &GuardNode) -> Result<(), Refused> {
    let same = known.peer_address == asked.peer_address && known.client_address == asked.client_address;
    if same {
        return Ok(());
    }
    Err(Refused::OtherAddress { id, known: known.to_string(), asked: asked.to_string() })
}

/// The addresses of `leaving` are free: a new node may take the place of a dead one.
fn address_free(
    membership: &Membership,
    id: u64,
    node: &GuardNode,
    leaving: Option<u64>,
) -> Result<(), Refused> {
    for (other, taken) in membership.nodes().filter(|(other, _)| **other != id && Some(**other) != leaving) {
        for address in [&node.peer_address, &node.client_address] {
            if [&taken.peer_address, &taken.client_address].contains(&address) {
                return Err(Refused::AddressTaken { id: *other, address: address.clone() });
            }
        }
    }
    Ok(())
}

/// A joining node counts as reachable here. [`learner_step`] waits until it really is, before it becomes a voter.
fn check_quorum(
    view: &View,
    wanted: &BTreeSet<u64>,
    join: Option<u64>,
    leave: Option<u64>,
) -> Result<(), Refused> {
    if let (Some(id), true) = (leave, wanted.is_empty()) {
        return Err(Refused::LastVoter { id });
    }
    let votes = |id: &u64| view.membership.voter_ids().any(|voter| voter == *id);
    let will_be_heard = |id: &u64| view.heard.contains(id) || (join == Some(*id) && !votes(id));
    let heard: Vec<u64> = wanted.iter().copied().filter(will_be_heard).collect();
    if heard.len() > wanted.len() / 2 {
        return Ok(());
    }
    Err(Refused::QuorumAtRisk { wanted: ids(wanted), heard })
}

/// What is necessary before this node can become a voter, if anything.
fn learner_step(view: &View, id: u64, node: &GuardNode) -> Option<Step> {
    let membership = &view.membership;
    if membership.get_node(&id).is_none() {
        let used = id.max(highest_id(membership));
        let node = GuardNode { ids_used_to: used, ..node.clone() };
        let changes = vec![
            ChangeMembers::SetNodes(updated_records(membership, used)),
            ChangeMembers::AddNodes(BTreeMap::from([(id, node)])),
        ];
        return Some(Step::Nodes(ChangeMembers::Batch(changes), Stage::Learner));
    }
    if membership.voter_ids().any(|voter| voter == id) {
        return None;
    }
    let is_heard = view.heard.contains(&id);
    let behind = view.behind.get(&id).copied().filter(|_| is_heard).unwrap_or(u64::MAX);
    let follows = is_heard && view.steady.contains(&id) && behind <= BEHIND_ENTRIES_MAX;
    (!follows).then_some(Step::Stay(Stage::CatchingUp { behind }))
}

/// New versions of the records that do not have the highest used ID yet.
fn updated_records(membership: &Membership, used: u64) -> BTreeMap<u64, GuardNode> {
    let stale = membership.nodes().filter(|(_, node)| node.ids_used_to < used);
    stale.map(|(id, node)| (*id, GuardNode { ids_used_to: used, ..node.clone() })).collect()
}

/// The step that writes the highest used ID into the record of each member. `None`: all records have it.
fn record_highest_id(membership: &Membership, used: u64) -> Option<Step> {
    let nodes = updated_records(membership, used);
    (!nodes.is_empty()).then_some(Step::Nodes(ChangeMembers::SetNodes(nodes), Stage::Prepared))
}

fn address_step(membership: &Membership, id: u64, node: &GuardNode) -> Result<Step, Refused> {
    let Some(known) = membership.get_node(&id) else {
        let members = membership.nodes().map(|(id, _)| *id).collect();
        return Err(Refused::UnknownMember { id, members });
    };
    let node = GuardNode { ids_used_to: known.ids_used_to, ..node.clone() };
    if node == *known {
        return Ok(Step::Stay(Stage::Done));
    }
    if let [old, .., new] = membership.get_joint_config().as_slice() {
        return Err(Refused::ChangeInProgress { from: ids(old), to: ids(new) });
    }
    address_free(membership, id, &node, None)?;
    Ok(Step::Nodes(ChangeMembers::SetNodes(BTreeMap::from([(id, node)])), Stage::NewVoters))
}

pub(super) fn ids(set: &BTreeSet<u64>) -> Vec<u64> {
    set.iter().copied().collect()
}

#[cfg(test)]
#[path = "plan_tests.rs"]
pub(super) mod tests;
