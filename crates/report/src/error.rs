//! Why a trail cannot be read, or a report cannot be trusted.

use interlock_client::OperatorError;
use interlock_command::error::CommandError;
use std::fmt::Display;
use std::path::PathBuf;

#[derive(Debug, thiserror::Error)]
pub enum AuditError {
    #[error("cannot read the audit trail: {0}")]
    Unreadable(String),
    #[error("the audit trail is broken: {0}")]
    Broken(String),
    #[error("the report does not cover the whole period: {}", .missing.join("; "))]
    Incomplete { missing: Vec<String> },
    #[error("this needs the trail of all keys, but the certificate is limited to the keys of a team")]
    LimitedCertificate,
    /// The answer of a guard node is unreadable.
    #[error("{0}")]
    Answer(String),
    /// An export cannot continue this file.
    #[error("{}: {problem}", .path.display())]
    Append { path: PathBuf, problem: String },
    #[error(transparent)]
    Operator(#[from] OperatorError),
    #[error(transparent)]
    Output(#[from] CommandError),
}

pub(crate) fn unreadable(error: impl Display) -> AuditError {
    AuditError::Unreadable(error.to_string())
}

pub(crate) fn broken(problem: &str) -> AuditError {
    AuditError::Broken(problem.to_owned())
}

/// `damage`: the damaged places that a reader has found.
pub fn require_undamaged(damage: &[String]) -> Result<(), AuditError> {
    let Some(first) = damage.first() else { return Ok(()) };
    Err(broken(&format!("{first} ({} such places)", damage.len())))
}
