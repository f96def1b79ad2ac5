//! The members of a cluster and its revoked certificates. A restore needs them beside the replicated state.
//!
//! Invariant: [`Revocations::revived_by`] alone decides whether a CA file makes a revoked certificate valid again.

use std::collections::{BTreeMap, BTreeSet};

use minicbor::{Decode, Encode};

use crate::types::Membership;

/// What one node knew at one time. `None` always means unknown, never empty.
#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub struct Roster {
    /// In the order of their IDs. `None`: an older release saved the backup, or the node never got its members.
    #[n(0)]
    pub members: Option<Vec<RosterMember>>,
    /// `None`: an older release wrote the data.
    #[n(1)]
    pub revocations: Option<Revocations>,
}

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct RosterMember {
    #[n(0)]
    pub id: u64,
    #[n(1)]
    pub peer_address: String,
    #[n(2)]
    pub client_address: String,
    /// False for a learner.
    #[n(3)]
    pub is_voter: bool,
}

/// The revocation list of each CA, by the digest of its name and key. A CA that revoked nothing has an empty list.
#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub struct Revocations(#[n(0)] pub BTreeMap<String, RevocationList>);

#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub struct RevocationList {
    #[n(0)]
    pub number: u64,
    /// Serial numbers of the revoked certificates, in hex.
    #[n(1)]
    pub serials: BTreeSet<String>,
}

impl Roster {
    pub fn of(membership: &Membership, revocations: Option<Revocations>) -> Roster {
        let members = membership.nodes().map(|(id, node)| RosterMember {
            id: *id,
            peer_address: node.peer_address.clone(),
            client_address: node.client_address.clone(),
            is_voter: membership.voter_ids().any(|voter| voter == *id),
        });
        let members: Vec<RosterMember> = members.collect();
        Roster { members: (!members.is_empty()).then_some(members), revocations }
    }
}

impl Revocations {
    /// Each revoked certificate, as its CA and its serial number.
    pub fn certificates(&self) -> impl Iterator<Item = (&String, &String)> {
        self.0.iter().flat_map(|(authority, list)| list.serials.iter().map(move |serial| (authority, serial)))
    }

    /// The revoked certificates that a process with this CA file accepts: it trusts their CA, and its list lacks them.
    ///
    /// The numbers of the lists do not count. A CA that was restored from an old copy can write a higher number.
    pub fn revived_by<'a>(&'a self, file: &'a Revocations) -> impl Iterator<Item = (&'a String, &'a String)> {
        self.certificates().filter(|(authority, serial)| {
            file.0.get(*authority).is_some_and(|list| !list.serials.contains(*serial))
        })
    }

    /// What a node knows after it has loaded this CA file. It keeps the list of a CA that it no longer trusts, because
    /// an old file brings that CA back. No list removes an entry: it may come from a second administrator.
    pub fn after_loading(mut self, file: &Revocations) -> Revocations {
        for (authority, loaded) in &file.0 {
            let known = self.0.entry(authority.clone()).or_default();
            known.number = known.number.max(loaded.number);
            known.serials.extend(loaded.serials.iter().cloned());
        }
        self
    }
}

#[cfg(test)]
#[path = "roster_tests.rs"]
mod tests;
