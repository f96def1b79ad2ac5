//! Decides whether a process may stop for planned work. It protects only availability.
//!
//! Invariant: a process counts only if it is known to be in order now, and has no grant to stop.

use crate::key::KeyFacts;
use crate::shares::share_fault;
use crate::signers::{Link, SignerFacts, assess_signer_of_key};
use interlock_core::SignerId;
use interlock_core::fleet::{Fleet, Process};
use std::collections::{BTreeMap, BTreeSet};

/// Why a guard node may not stop. `voters` has two sets during a membership change. `troubles` has an entry for each
/// node that was asked: `None` if it is in order.
pub fn node_objection(
    node: u64,
    voters: &[BTreeSet<u64>],
    troubles: &BTreeMap<u64, Option<String>>,
    fleet: &Fleet,
) -> Option<String> {
    let why_missing = |id: u64| match (fleet.grants.get(&Process::Node(id)), troubles.get(&id)) {
        (Some(grant), _) => Some(format!("guard node {id} may stop already ({})", grant.reason)),
        (None, Some(None)) => None,
        (None, Some(Some(trouble))) => Some(format!("guard node {id} is not in order: {trouble}")),
        (None, None) => Some(format!("guard node {id} was not asked")),
    };

    for voters in voters.iter().filter(|voters| voters.contains(&node)) {
        let missing: Vec<String> =
            voters.iter().filter(|id| **id != node).filter_map(|id| why_missing(*id)).collect();
        let left = voters.len() - 1 - missing.len();
        if left <= voters.len() / 2 {
            let summary = format!("{left} of {} voters would remain, which is no majority", voters.len());
            return Some([vec![summary], missing].concat().join("; "));
        }
    }
    None
}

/// Why a signer may not stop, because of this key. A key that does not sign loses nothing.
pub fn signer_objection(facts: &KeyFacts<'_>, signer: &SignerId, fleet: &Fleet) -> Option<String> {
    if !facts.is_active() {
        return None;
    }

    let (mut left, mut missing) = (Vec::new(), Vec::new());
    for other in facts.holder.iter().chain(facts.others).filter(|other| other.name != signer) {
        let name = other.name;
        match (fleet.grant_of_signer(name), trouble(facts, other)) {
            (Some(grant), _) => missing.push(format!("signer {name} may stop already ({})", grant.reason)),
            (None, Some(trouble)) => missing.push(format!("signer {name} is not in order: {trouble}")),
            (None, None) if other.is_in_maintenance => {
                missing.push(format!("signer {name} is in maintenance"))
            }
            (None, None) => left.push(other),
        }
    }

    let key = &facts.record.name;
    let summary = match shares_needed(facts) {
        Some(needed) if left.len() < needed => {
            format!("key {key} would have {} of the {needed} shares that it needs", left.len())
        }
        _ if left.iter().all(|other| other.is_cosigner_only()) => {
            format!("no signer would remain for key {key}")
        }
        _ => return None,
    };
    Some([vec![summary], missing].concat().join("; "))
}

/// `None`: the key is not split. If no signer says how many it needs, it needs all.
fn shares_needed(facts: &KeyFacts<'_>) -> Option<usize> {
    let signers = facts.holder.iter().chain(facts.others);
    let threshold =
        signers.filter_map(|signer| Some(usize::from(signer.report?.shares.as_ref()?.threshold))).max();
    threshold.or(facts.record.shares.is_some().then_some(facts.record.signers.len()))
}

/// Why this signer is not in order for the key. An operator has chosen its maintenance, so that is no trouble.
pub fn signer_trouble(facts: &KeyFacts<'_>, signer: &SignerId) -> Option<String> {
    let signer = facts.holder.iter().chain(facts.others).find(|other| other.name == signer)?;
    trouble(facts, signer).map(|trouble| format!("{trouble} (key {})", facts.record.name))
}

fn trouble(facts: &KeyFacts<'_>, signer: &SignerFacts<'_>) -> Option<String> {
    if signer.link == Link::Returning {
        return Some("it has just returned the lease".to_owned());
    }
    if let Some(fault) = share_fault(facts, signer.name) {
        return Some(format!("as a cosigner, it {fault}"));
    }

    // Only a standby can be ready. A holder that is behind a ready standby loses its lease.
    let is_holder = facts.holder.is_some_and(|holder| holder.name == signer.name);
    let signer =
        SignerFacts { is_ready: signer.is_ready || signer.is_in_maintenance || is_holder, ..*signer };
    assess_signer_of_key(facts, &signer).map(|problem| problem.text)
}
