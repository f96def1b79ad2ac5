//! Converts results and errors of commands to answers. All services use this one conversion.

use crate::consensus::proposer::ProposeError;
use interlock_core::Verdict;
use interlock_proto::v1::change_response::Outcome;
use interlock_proto::{NotCommitted, not_committed, v1};
use tonic::{Code, Response, Status};

pub(super) type Reply<T> = Result<Response<T>, Status>;

pub(super) fn internal(error: impl std::fmt::Display) -> Status {
    Status::internal(error.to_string())
}

/// There is no result. The two kinds of errors stay separate: only `NotCommitted` promises that the command was not
/// committed.
pub(super) fn no_verdict(error: ProposeError) -> Status {
    match error {
        ProposeError::NotCommitted { leader, message } => not_committed(&NotCommitted { leader, message }),
        ProposeError::Unknown(message) => Status::new(Code::Unknown, message),
    }
}

/// The result does not fit the command. That is a bug in the approval rules, and the caller gets an unknown outcome.
pub(super) fn unexpected_verdict(verdict: &Verdict) -> Status {
    tracing::error!(?verdict, "internal error: the decision does not match its command");
    Status::new(Code::Unknown, "internal error: the decision does not match the request")
}

/// Converts the result of any command except an approval.
pub(super) fn changed(verdict: &Verdict) -> Result<Outcome, Status> {
    let done = |already, epoch, version| Outcome::Done(v1::Done { already, epoch, version });
    match verdict {
        Verdict::Changed { version } => Ok(done(false, 0, *version)),
        Verdict::Granted(grant) => Ok(done(false, grant.epoch.0, 0)),
        Verdict::Released { epoch } => Ok(done(false, epoch.0, 0)),
        Verdict::AlreadyDone { epoch, version, .. } => Ok(done(true, epoch.0, *version)),
        Verdict::Denied(denial) => Ok(Outcome::Denied(interlock_proto::denied_to_wire(denial))),
        Verdict::RulesRaised { rules } => Ok(done(false, 0, u64::from(*rules))),
        Verdict::Approved(_) | Verdict::Reserved(_) => Err(unexpected_verdict(verdict)),
    }
}

/// If no item was committed, returns the first reason.
pub(super) fn none_committed(verdicts: &[Result<Verdict, ProposeError>]) -> Option<ProposeError> {
    let is_not_committed = |verdict: &Result<_, _>| matches!(verdict, Err(ProposeError::NotCommitted { .. }));
    verdicts.first().filter(|_| verdicts.iter().all(is_not_committed)).cloned()?.err()
}
