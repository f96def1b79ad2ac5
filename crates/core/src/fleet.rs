//! What the guard cluster knows about the processes around it (ADR 0053). No approval and no lease depends on it.
//!
//! Certificates and lists are bytes here. The leader checks them before it proposes them, and each reader checks them
//! again. Invariant: nothing here is a secret.

use crate::denial::Denial;
use crate::ids::{Digest, Epoch};
use crate::rule::Rule;
use crate::text::{Reason, SignerId};
use crate::verdict::Verdict;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;
use minicbor::bytes::ByteVec;
use minicbor::{Decode, Encode};

/// The first rule version with a fleet.
pub const FLEET_RULES: u32 = 10;

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default, Encode, Decode)]
pub struct Fleet {
    /// Revocation lists in DER, by their IDs. A list leaves only for one that has all its entries.
    #[n(0)]
    pub lists: BTreeMap<u64, ByteVec>,
    /// Those that wait for the CA, by the digest of their public key.
    #[n(1)]
    pub requests: BTreeMap<Digest, Request>,
    /// By the digest of their public key. They stay until they expire, so that each administrator can revoke them.
    #[n(2)]
    pub certificates: BTreeMap<Digest, Certificate>,
    /// Several processes can share the name of a signer. No set is empty.
    #[n(3)]
    pub homes: BTreeMap<SignerId, BTreeSet<Home>>,
    #[n(4)]
    pub grants: BTreeMap<Process, StopGrant>,
    /// How many grants there have been. A new grant must name it, so two of them never rest on the same facts.
    #[n(5)]
    pub grants_version: u64,
}

/// Times are in ms since 1970.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Encode, Decode)]
pub struct Request {
    /// Such as `operator juno`.
    #[n(0)]
    pub asker: Reason,
    #[n(1)]
    pub until_ms: u64,
    /// A `CertificateRequest` of the API.
    #[n(2)]
    pub encoded: ByteVec,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Encode, Decode)]
pub struct Certificate {
    /// Such as `signer alpha`.
    #[n(0)]
    pub owner: Reason,
    #[n(1)]
    pub until_ms: u64,
    #[n(2)]
    pub pem: String,
}

/// Where a signer has run. A signer with a home has had data there.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Encode, Decode)]
pub struct Home {
    /// The name that the machine gives itself.
    #[n(0)]
    pub host: Reason,
    /// The IP address from which it has connected to the leader.
    #[n(1)]
    pub address: Reason,
    #[n(2)]
    pub state_dir: Reason,
}

/// An agent is a signer here.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Encode, Decode)]
pub enum Process {
    #[n(0)]
    Node(#[n(0)] u64),
    #[n(1)]
    Signer(#[n(0)] SignerId),
}

/// The permission for a planned stop.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Encode, Decode)]
pub struct StopGrant {
    /// A random number of the command that holds it.
    #[n(0)]
    pub ticket: u64,
    /// By the clock of the leader.
    #[n(1)]
    pub until_ms: u64,
    #[n(2)]
    pub reason: Reason,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Encode, Decode)]
pub enum FleetChange {
    #[n(0)]
    AddList {
        #[n(0)]
        id: u64,
        #[n(1)]
        list: ByteVec,
        /// The lists whose entries it has too.
        #[n(2)]
        replaces: Vec<u64>,
    },
    #[n(1)]
    AddRequest(#[n(0)] Digest, #[n(1)] Request),
    /// Also ends the request for this public key.
    #[n(2)]
    AddCertificate(#[n(0)] Digest, #[n(1)] Certificate),
    #[n(3)]
    SetHomes(#[n(0)] SignerId, #[n(1)] BTreeSet<Home>),
    #[n(4)]
    GrantStop {
        /// The [`Fleet::grants_version`] that the leader saw when it decided.
        #[n(0)]
        expected_version: u64,
        #[n(1)]
        process: Process,
        #[n(2)]
        grant: StopGrant,
    },
    /// Only for the grant with the same ticket, and only if no other grant has counted on its end.
    #[n(5)]
    ExtendStop(#[n(0)] Process, #[n(1)] StopGrant),
    #[n(6)]
    EndStop {
        #[n(0)]
        process: Process,
        #[n(1)]
        ticket: u64,
    },
    /// Forgets the requests, certificates and grants that have ended at this time.
    #[n(7)]
    Expire(#[n(0)] u64),
}

impl Fleet {
    /// A grant counts until the log has its end. So no decision depends on a clock.
    pub fn grant_of_signer(&self, signer: &SignerId) -> Option<&StopGrant> {
        self.grants.get(&Process::Signer(signer.clone()))
    }

    pub fn has_expired(&self, unix_ms: u64) -> bool {
        self.requests.values().any(|request| request.until_ms <= unix_ms)
            || self.certificates.values().any(|certificate| certificate.until_ms <= unix_ms)
            || self.grants.values().any(|grant| grant.until_ms <= unix_ms)
    }

    pub(crate) fn apply(&mut self, change: &FleetChange) -> Result<Verdict, Denial> {
        let has_changed = match change {
            FleetChange::AddList { id, list, replaces } => {
                self.lists.retain(|known, _| known == id || !replaces.contains(known));
                set(&mut self.lists, id, list)
            }
            FleetChange::AddRequest(key, request) => set(&mut self.requests, key, request),
            FleetChange::AddCertificate(key, certificate) => {
                self.requests.remove(key);
                set(&mut self.certificates, key, certificate)
            }
            FleetChange::SetHomes(signer, homes) => !homes.is_empty() && set(&mut self.homes, signer, homes),
            FleetChange::GrantStop { expected_version, process, grant } => {
                if *expected_version != self.grants_version {
                    let (current, expected) = (self.grants_version, *expected_version);
                    return Err(Denial::VersionMoved { current, expected });
                }
                self.grants_version = self.grants_version.saturating_add(1);
                set(&mut self.grants, process, grant)
            }
            FleetChange::ExtendStop(process, grant) => {
                self.is_held(process, grant.ticket) && set(&mut self.grants, process, grant)
            }
            FleetChange::EndStop { process, ticket } => {
                self.is_held(process, *ticket) && self.grants.remove(process).is_some()
            }
            FleetChange::Expire(unix_ms) => self.expire(*unix_ms),
        };

        let version = self.grants_version;
        if has_changed {
            return Ok(Verdict::Changed { version });
        }
        Ok(Verdict::AlreadyDone { rule: Rule::KeyChanged, epoch: Epoch(0), version })
    }

    pub fn is_held(&self, process: &Process, ticket: u64) -> bool {
        self.grants.get(process).is_some_and(|grant| grant.ticket == ticket)
    }

    fn expire(&mut self, unix_ms: u64) -> bool {
        let has_expired = self.has_expired(unix_ms);
        self.requests.retain(|_, request| unix_ms < request.until_ms);
        self.certificates.retain(|_, certificate| unix_ms < certificate.until_ms);
        self.grants.retain(|_, grant| unix_ms < grant.until_ms);
        has_expired
    }
}

/// Returns whether the map has changed.
fn set<K: Ord + Clone, V: PartialEq + Clone>(map: &mut BTreeMap<K, V>, key: &K, value: &V) -> bool {
    map.insert(key.clone(), value.clone()).as_ref() != Some(value)
}

impl FleetChange {
    /// The name in reports, which must not change. `None`: the event trail leaves it out. A revocation has an event
    /// for each certificate instead.
    pub fn label(&self) -> Option<&'static str> {
        match self {
            Self::AddCertificate(..) => Some("certificate-delivered"),
            Self::SetHomes(..) => Some("home-set"),
            Self::GrantStop { .. } => Some("stop-granted"),
            Self::EndStop { .. } => Some("stop-ended"),
            Self::AddList { .. } | Self::AddRequest(..) | Self::ExtendStop(..) | Self::Expire(_) => None,
        }
    }
}

impl fmt::Display for FleetChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::AddList { id, .. } => write!(f, "add the revocation list {id:016x}"),
            Self::AddRequest(_, request) => write!(f, "request a certificate, by {}", request.asker),
            Self::AddCertificate(_, certificate) => {
                write!(f, "deliver a certificate to {}", certificate.owner)
            }
            Self::SetHomes(signer, homes) => {
                write!(f, "signer {signer} runs")?;
                homes.iter().try_for_each(|home| write!(f, " in {} on {}", home.state_dir, home.host))
            }
            Self::GrantStop { process, grant, .. } => write!(f, "let {process} stop ({})", grant.reason),
            Self::ExtendStop(process, _) => write!(f, "extend the stop of {process}"),
            Self::EndStop { process, .. } => write!(f, "end the stop of {process}"),
            Self::Expire(_) => f.write_str("forget expired requests, certificates and stops"),
        }
    }
}

impl fmt::Display for Process {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Node(id) => write!(f, "guard node {id}"),
            Self::Signer(name) => write!(f, "signer {name}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn grant(ticket: u64, until_ms: u64) -> StopGrant {
        StopGrant { ticket, until_ms, reason: Reason::lossy("upgrade") }
    }

    #[test]
    fn two_grants_never_rest_on_the_same_facts() {
        let mut fleet = Fleet::default();
        let ask = |node| FleetChange::GrantStop {
            expected_version: 0,
            process: Process::Node(node),
            grant: grant(node, 9),
        };
        assert_eq!(fleet.apply(&ask(1)), Ok(Verdict::Changed { version: 1 }));
        assert_eq!(fleet.apply(&ask(2)), Err(Denial::VersionMoved { current: 1, expected: 0 }));
        assert_eq!(fleet.grants.keys().collect::<Vec<_>>(), [&Process::Node(1)]);
    }

    #[test]
    fn only_its_ticket_extends_or_ends_a_grant_and_none_returns_after_its_end() {
        let (mut fleet, process) = (Fleet::default(), Process::Node(1));
        let mut apply = |change| {
            fleet.apply(&change).unwrap();
            fleet.grants.get(&process).map(|grant| grant.until_ms)
        };
        let extend = |ticket, until_ms| FleetChange::ExtendStop(process.clone(), grant(ticket, until_ms));

        assert_eq!(
            apply(FleetChange::GrantStop {
                expected_version: 0,
                process: process.clone(),
                grant: grant(7, 10)
            }),
            Some(10)
        );
        assert_eq!(apply(extend(8, 20)), Some(10));
        assert_eq!(apply(FleetChange::EndStop { process: process.clone(), ticket: 8 }), Some(10));
        assert_eq!(apply(extend(7, 20)), Some(20));
        assert_eq!(apply(FleetChange::Expire(19)), Some(20));
        assert_eq!(apply(FleetChange::Expire(20)), None);
        assert_eq!(apply(extend(7, 30)), None);
    }

    #[test]
    fn a_list_leaves_only_for_one_that_replaces_it() {
        let mut fleet = Fleet::default();
        for (id, replaces) in [(1, [].into()), (2, [].into()), (3, [1, 3].into())] {
            fleet.apply(&FleetChange::AddList { id, list: Vec::new().into(), replaces }).unwrap();
        }
        fleet.apply(&FleetChange::Expire(u64::MAX)).unwrap();
        assert_eq!(fleet.lists.into_keys().collect::<Vec<_>>(), [2, 3]);
    }
}
