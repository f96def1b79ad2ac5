//! What an alarm is about.

use crate::ids::KeyId;
use crate::text::{KeyName, SignerId};
use alloc::borrow::ToOwned;
use alloc::string::{String, ToString};
use core::fmt;
use minicbor::{Decode, Encode};
use sha2::{Digest as _, Sha256};

/// The part that has a problem.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Encode, Decode)]
pub enum Subject {
    #[n(0)]
    Cluster,
    #[n(1)]
    Node(#[n(0)] u64),
    #[n(2)]
    Signer(#[n(0)] SignerId),
    #[n(3)]
    Key(#[n(0)] KeyName, #[n(1)] KeyId),
    /// Keys with the same kind of problem that are only counted.
    #[n(4)]
    MoreKeys(#[n(0)] usize),
    /// Many subjects with the problem of this label, in one incident.
    #[n(5)]
    Group(#[n(0)] String),
    /// The owner of a certificate, such as `operator ops`.
    #[n(6)]
    Owner(#[n(0)] String),
    /// The machines of one region.
    #[n(7)]
    Site(#[n(0)] String),
}

impl Subject {
    /// Its text form, without a number that changes while a problem lasts.
    pub fn stable_name(&self) -> String {
        if let Self::MoreKeys(_) = self { "more keys".to_owned() } else { self.to_string() }
    }

    /// The ID of a key, or the digest of another subject. The log stores it.
    pub fn id(&self) -> KeyId {
        match self {
            Self::Key(_, key) => *key,
            other => KeyId(Sha256::digest(other.stable_name()).into()),
        }
    }

    pub fn key_name(&self) -> Option<&KeyName> {
        if let Self::Key(name, _) = self { Some(name) } else { None }
    }

    /// How many parts it stands for.
    pub fn count(&self) -> usize {
        if let Self::MoreKeys(count) = self { *count } else { 1 }
    }
}

impl fmt::Display for Subject {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Cluster => f.write_str("guard cluster"),
            Self::Node(id) => write!(f, "guard node {id}"),
            Self::Signer(name) => write!(f, "signer {name}"),
            Self::Key(name, _) => write!(f, "key {name}"),
            Self::Group(label) => write!(f, "group {label}"),
            Self::Owner(owner) => f.write_str(owner),
            Self::Site(region) => write!(f, "site {region}"),
            Self::MoreKeys(1) => f.write_str("1 more key"),
            Self::MoreKeys(count) => write!(f, "{count} more keys"),
        }
    }
}
