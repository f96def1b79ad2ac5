//! gRPC statuses for the outcomes without a verdict.
//!
//! `Unavailable` guarantees that nothing was committed. Only our own server code sends it, and only with a marker in
//! the metadata. The reason: a transport may also return UNAVAILABLE after it delivered the request. Every status
//! without the marker is `Unknown`: the request may have been committed. Never mix the two.

use crate::ConversionError;
use tonic::metadata::MetadataValue;
use tonic::{Code, Status};

const OUTCOME_KEY: &str = "interlock-outcome";
const NOT_COMMITTED: &str = "not-committed";
const LEADER_KEY: &str = "interlock-leader";

/// A request that was certainly not committed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NotCommitted {
    /// The node ID of the leader, if the answering node knows it.
    pub leader: Option<u64>,
    pub message: String,
}

pub fn not_committed(outcome: &NotCommitted) -> Status {
    let mut status = Status::new(Code::Unavailable, outcome.message.clone());
    let metadata = status.metadata_mut();
    metadata.insert(OUTCOME_KEY, MetadataValue::from_static(NOT_COMMITTED));
    if let Some(leader) = outcome.leader {
        metadata.insert(LEADER_KEY, MetadataValue::from(leader));
    }
    status
}

/// The status for a request that was refused because its caller sends too many. It was certainly not committed.
pub fn exhausted(message: &str) -> Status {
    let mut status = Status::new(Code::ResourceExhausted, message);
    status.metadata_mut().insert(OUTCOME_KEY, MetadataValue::from_static(NOT_COMMITTED));
    status
}

/// The request is not valid, so nothing was proposed.
impl From<ConversionError> for Status {
    fn from(error: ConversionError) -> Self {
        Self::invalid_argument(error.to_string())
    }
}

/// Reads the guarantee from a status; `None` means that the outcome is unknown.
pub fn not_committed_of(status: &Status) -> Option<NotCommitted> {
    let marker = status.metadata().get(OUTCOME_KEY)?.to_str().ok()?;
    let promised = matches!(status.code(), Code::Unavailable | Code::ResourceExhausted);
    if !promised || marker != NOT_COMMITTED {
        return None;
    }
    let leader = status.metadata().get(LEADER_KEY).and_then(|value| value.to_str().ok()?.parse().ok());
    Some(NotCommitted { leader, message: status.message().to_owned() })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_promise_survives_the_wire() {
        let outcome = NotCommitted { leader: Some(3), message: "not the leader".into() };
        assert_eq!(not_committed_of(&not_committed(&outcome)), Some(outcome));
    }

    #[test]
    fn who_asks_for_too_much_is_promised_the_same() {
        let outcome = NotCommitted { leader: None, message: "too many requests".into() };
        assert_eq!(not_committed_of(&exhausted("too many requests")), Some(outcome));
        assert_eq!(not_committed_of(&Status::resource_exhausted("message too large")), None);
    }

    #[test]
    fn a_transport_error_makes_no_promise() {
        assert_eq!(not_committed_of(&Status::unavailable("connection reset")), None);
        let mut forged = Status::unknown("timeout");
        forged.metadata_mut().insert(OUTCOME_KEY, MetadataValue::from_static(NOT_COMMITTED));
        assert_eq!(not_committed_of(&forged), None);
    }
}
