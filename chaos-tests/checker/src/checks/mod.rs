//! The checks, each in its own file. They do not depend on each other. Shared code is here.

pub(crate) mod answers;
pub(crate) mod approvals;
pub(crate) mod calls;
pub(crate) mod leases;
pub(crate) mod linear;
pub(crate) mod liveness;
pub(crate) mod replay;
pub(crate) mod signatures;
pub(crate) mod trails;

use crate::history::{Key, LeaseSeen};
use crate::position::Position;
use crate::report::{Check, Evidence, Violation};
use crate::signbytes::Message;
use std::sync::Arc;

/// The position of an event in the history.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Seen {
    pub(crate) line: u64,
    pub(crate) at_ns: u64,
    pub(crate) source: Arc<str>,
}

impl Seen {
    pub(crate) fn evidence(&self, what: impl Into<String>) -> Evidence {
        Evidence {
            line: self.line,
            at_ns: self.at_ns,
            source: self.source.as_ref().to_owned(),
            what: what.into(),
        }
    }
}

/// A signature that verified.
#[derive(Debug, Clone)]
pub(crate) struct Signature {
    pub(crate) seen: Seen,
    pub(crate) holder: Arc<str>,
    pub(crate) message: Message,
    /// See [`crate::Event::SignedElsewhere`].
    pub(crate) is_elsewhere: bool,
}

impl Signature {
    pub(crate) fn evidence(&self) -> Evidence {
        let what = match self.message {
            Message::Guarded { position, payload } => format!("{position}, payload {payload}"),
            Message::Reported { position, payload, .. } => format!("{position}, payload {payload}"),
            Message::Extension { height, round } => format!("extension of height {height} round {round}"),
            Message::Free => "a message that no chain punishes".to_owned(),
        };
        self.seen.evidence(format!("{} signed {what}", self.holder))
    }
}

/// Everything that is known about one key.
#[derive(Debug)]
pub(crate) struct KeyHistory {
    pub(crate) key: Key,
    pub(crate) seen: Seen,
    pub(crate) signatures: Vec<Signature>,
    pub(crate) signatures_elsewhere: Vec<Signature>,
    pub(crate) leases: Vec<(Seen, LeaseSeen)>,
}

impl KeyHistory {
    pub(crate) fn violation(
        &self,
        check: Check,
        position: Option<Position>,
        message: String,
        evidence: Vec<Evidence>,
    ) -> Violation {
        Violation { check, key: Some(self.key.key.clone()), position, message, evidence }
    }
}

pub(crate) fn of_no_key(check: Check, message: String, evidence: Vec<Evidence>) -> Violation {
    Violation { check, key: None, position: None, message, evidence }
}
