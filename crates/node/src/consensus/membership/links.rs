//! Decides whether the voters could communicate after a step. It is pure: it names the addresses to try, and judges
//! what the voters report.
//!
//! Invariants of an accepted step: each new voter, and each voter with a new address, has answered at both addresses.
//! It reaches a majority, and a majority reaches it. The resulting voters could elect a leader even after a restart.

use crate::consensus::membership::plan::{Refused, Step, end_of_joint, ids, listed};
use interlock_proto::raft::Probe;
use interlock_store::{GuardNode, Membership};
use openraft::ChangeMembers;
use std::collections::{BTreeMap, BTreeSet};

/// What one voter answered when the leader asked it to run the probes.
#[derive(Debug)]
pub(crate) enum Report {
    /// The leader got no answer, for this reason.
    Unreachable(String),
    /// One result for each probe, in the same order.
    Results(Vec<Result<(), String>>),
}

/// A step that changes the voters or their addresses.
pub(crate) struct Proposal {
    before: Membership,
    after: Membership,
    /// The peer address of each voter after the step, and the client address of each new or moved voter.
    pub(crate) probes: Vec<Probe>,
}

impl Proposal {
    /// `None`: the step needs no check. Learners count for nothing, and the end of a joint membership was checked
    /// together with its beginning.
    pub(crate) fn of(before: &Membership, step: &Step) -> Option<Self> {
        let after = match step {
            Step::Stay(_) => return None,
            Step::Voters(after, _) => after.clone(),
            Step::Nodes(changes, _) => {
                let mut records = before.nodes().map(|(id, node)| (*id, node.clone())).collect();
                set_records(&mut records, changes);
                // This cannot fail: each voter had a record, and none was removed.
                Membership::new(before.get_joint_config().clone(), records).ok()?
            }
        };
        let known: Vec<_> = addresses_of_voters(before).collect();
        let mut probes = Vec::new();
        for voter @ (node_id, peer_address, client_address) in addresses_of_voters(&after) {
            let is_new = !known.contains(&voter);
            let probe = |address: &str, is_client_address| Probe {
                node_id,
                address: address.to_owned(),
                is_client_address,
                is_new,
            };
            probes.push(probe(peer_address, false));
            probes.extend(is_new.then(|| probe(client_address, true)));
        }
        let needs_check = after.get_joint_config().len() > 1 || probes.iter().any(|probe| probe.is_new);
        needs_check.then(|| Self { before: before.clone(), after, probes })
    }

    /// The ID and peer address of each voter that the leader must ask.
    pub(crate) fn voters(&self) -> impl Iterator<Item = (u64, &str)> {
        let peer_probes = self.probes.iter().filter(|probe| !probe.is_client_address);
        peer_probes.map(|probe| (probe.node_id, probe.address.as_str()))
    }

    /// Accepts or refuses the step.
    pub(crate) fn judge(&self, reports: &BTreeMap<u64, Report>) -> Result<(), Refused> {
        let links: Links = reports.keys().map(|id| (*id, self.reached_by(*id, reports))).collect();
        for (index, probe) in self.probes.iter().enumerate().filter(|(_, probe)| probe.is_new) {
            check_answer(index, probe, reports)?;
            self.check_links(probe.node_id, &links)?;
        }
        let last = end_of_joint(&self.after).unwrap_or_else(|| self.after.clone());
        // If the present voters would not survive a restart, the operator must still be able to remove the cause.
        let is_worse = can_elect(&self.before, &links) && !can_elect(&self.after, &links);
        if is_worse || !can_elect(&last, &links) {
            let describe = |(id, reached)| format!("node {id} reaches [{}]", listed(&ids(reached)));
            return Err(Refused::NoQuorum {
                links: links.iter().map(describe).collect::<Vec<_>>().join(", "),
            });
        }
        Ok(())
    }

    /// The voters that node `id` reaches, including itself. Empty if it did not answer the leader.
    fn reached_by(&self, id: u64, reports: &BTreeMap<u64, Report>) -> BTreeSet<u64> {
        match reports.get(&id) {
            None | Some(Report::Unreachable(_)) => BTreeSet::new(),
            Some(Report::Results(results)) => {
                let results = self.probes.iter().zip(results);
                let reached = results.filter(|(probe, result)| !probe.is_client_address && result.is_ok());
                reached.map(|(probe, _)| probe.node_id).chain([id]).collect()
            }
        }
    }

    fn check_links(&self, id: u64, links: &Links) -> Result<(), Refused> {
        let missing =
            |found: &BTreeSet<u64>| self.after.voter_ids().filter(|id| !found.contains(id)).collect();
        let outgoing = links.get(&id).cloned().unwrap_or_default();
        if !is_majority(&self.after, &outgoing) {
            return Err(Refused::ReachesNoMajority { id, missing: missing(&outgoing) });
        }
        let incoming = links.iter().filter(|(_, reached)| reached.contains(&id)).map(|(id, _)| *id).collect();
        if !is_majority(&self.after, &incoming) {
            return Err(Refused::NotReachedByMajority { id, missing: missing(&incoming) });
        }
        Ok(())
    }
}

/// For each voter, the voters to which it can connect.
type Links = BTreeMap<u64, BTreeSet<u64>>;

/// The ID, peer address and client address of each voter.
fn addresses_of_voters(membership: &Membership) -> impl Iterator<Item = (u64, &str, &str)> {
    let voters = membership.nodes().filter(|(id, _)| membership.voter_ids().any(|voter| voter == **id));
    voters.map(|(id, node)| (*id, node.peer_address.as_str(), node.client_address.as_str()))
}

/// Only these changes can alter the record of a voter.
fn set_records(records: &mut BTreeMap<u64, GuardNode>, changes: &ChangeMembers<u64, GuardNode>) {
    match changes {
        ChangeMembers::SetNodes(nodes) => records.extend(nodes.clone()),
        ChangeMembers::Batch(batch) => batch.iter().for_each(|changes| set_records(records, changes)),
        _ => {}
    }
}

/// One answer is enough. A firewall may close the client port to other guard nodes, so the node's own probe counts too.
fn check_answer(index: usize, probe: &Probe, reports: &BTreeMap<u64, Report>) -> Result<(), Refused> {
    let id = probe.node_id;
    let answered =
        |report: &Report| matches!(report, Report::Results(all) if all.get(index) == Some(&Ok(())));
    let cause = match reports.get(&id) {
        Some(Report::Unreachable(cause)) => Some(cause.clone()),
        Some(Report::Results(_)) if reports.values().any(answered) => return Ok(()),
        Some(Report::Results(own)) => own.get(index).cloned().and_then(Result::err),
        None => None,
    };
    let port = if probe.is_client_address { "client" } else { "peer" };
    Err(Refused::NoAnswer { id, port, address: probe.address.clone(), cause: cause.unwrap_or_default() })
}

/// A joint membership needs a majority in both of its halves.
pub(crate) fn is_majority(membership: &Membership, accepted: &BTreeSet<u64>) -> bool {
    membership
        .get_joint_config()
        .iter()
        .all(|voters| voters.intersection(accepted).count() > voters.len() / 2)
}

/// Whether the voters could elect a leader after all of them restarted. A node is admitted only if it reaches a
/// majority. A candidate must then reach a majority of admitted nodes.
fn can_elect(membership: &Membership, links: &Links) -> bool {
    let is_admitted = |id: &u64| links.get(id).is_some_and(|reached| is_majority(membership, reached));
    let admitted: BTreeSet<u64> = membership.voter_ids().filter(is_admitted).collect();
    admitted
        .iter()
        .filter_map(|id| links.get(id))
        .any(|reached| is_majority(membership, &(reached & &admitted)))
}

#[cfg(test)]
#[path = "links_tests.rs"]
mod tests;
