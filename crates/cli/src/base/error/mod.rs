//! The errors of all commands, with their codes and texts.

pub(crate) mod classify;
mod pki;
pub(crate) mod start;

pub(crate) use interlock_command::error::codes;
pub(crate) use pki::PkiError;

use interlock_agent::{AgentError, GuardChildError, WatchdogError};
use interlock_client::OperatorError;
use interlock_command::config::ConfigError;
use interlock_command::error::classify::{key_code, signer_code};
use interlock_command::error::codes::Code;
use interlock_command::error::{CommandError, Failure};
use interlock_demos::DemoError;
use interlock_node::{BackupError, FormatError, RevocationError};
use interlock_proto::ConversionError;
use interlock_report::AuditError;
use interlock_restore::ProcedureError;
use interlock_restore::RestoreError;
use interlock_signer::{KeyError, SharesError, SplitKeyError};
use std::fmt::Display;
use std::path::Path;

type AnyError = Box<dyn std::error::Error + Send + Sync>;

#[derive(Debug, thiserror::Error, derive_more::From)]
pub enum CliError {
    /// A failure that only one place reports, and that has no other error as its cause.
    #[error("{message}")]
    Plain { code: &'static Code, message: String },
    /// A failure that only one place reports, with the error that caused it.
    #[error("{context}: {source}")]
    Caused { code: &'static Code, context: String, source: AnyError },
    #[error(transparent)]
    #[from(CommandError, ConfigError, interlock_signer::StartError)]
    Command(CommandError),
    #[error(transparent)]
    Pki(#[from] PkiError),
    #[error("{problem}")]
    ClaimMissing { problem: String },
    #[error(transparent)]
    KeyFile(Box<KeyError>),
    #[error(transparent)]
    Shares(SharesError),
    #[error(transparent)]
    SplitKey(SplitKeyError),
    #[error("--public-key: {0}")]
    PublicKey(String),
    #[error("not confirmed: {about}")]
    NotConfirmed { about: String },
    #[error("nothing was restored: signing history after this backup is missing")]
    FloorsMissing,
    #[error("{url}: {problem}")]
    ChainHead { url: String, problem: String },
    #[error("{name}: {address} signed height {height}: another process still signs with this key")]
    StillSigns { name: String, height: u64, address: String },
    #[error(
        "{name} was not a validator at height {height} (jailed or unbonded), so missing signatures prove nothing"
    )]
    NoValidator { name: String, height: u64 },
    #[error("nothing was restored: {0}")]
    #[from(RestoreError)]
    Restore(#[source] Box<RestoreError>),
    #[error(transparent)]
    Operator(#[from] OperatorError),
    #[error(transparent)]
    Revocations(#[from] RevocationError),
    #[error("cannot format the node: {0}")]
    #[from(FormatError)]
    Format(#[source] Box<FormatError>),
    #[error("cannot start the node: {0}")]
    #[from(interlock_node::StartError)]
    Node(#[source] Box<interlock_node::StartError>),
    /// An error at the start of a service that may disappear without a change by an operator.
    #[error("{0}")]
    NotReady(#[source] Box<Self>),
    #[error("the agent failed: {0}")]
    #[from(AgentError)]
    Agent(#[source] Box<AgentError>),
    #[error(transparent)]
    Watchdog(#[from] WatchdogError),
    #[error(transparent)]
    GuardChild(#[from] GuardChildError),
    #[error(transparent)]
    Demo(#[from] DemoError),
    #[error(transparent)]
    Scenario(AnyError),
}

impl From<ConversionError> for CliError {
    fn from(error: ConversionError) -> Self {
        Self::answer(error)
    }
}

impl From<AuditError> for CliError {
    fn from(error: AuditError) -> Self {
        let code = match error {
            AuditError::Unreadable(_) => &codes::AUDIT_UNREADABLE,
            AuditError::Broken(_) => &codes::AUDIT_BROKEN,
            AuditError::Incomplete { .. } => &codes::REPORT_INCOMPLETE,
            AuditError::LimitedCertificate => &codes::NOT_PERMITTED,
            AuditError::Answer(problem) => return Self::answer(problem),
            AuditError::Append { path, problem } => {
                let value = path.display().to_string();
                return CommandError::Argument { argument: "--append", value, problem }.into();
            }
            AuditError::Operator(error) => return error.into(),
            AuditError::Output(error) => return error.into(),
        };
        Self::new(code, error.to_string())
    }
}

impl From<ProcedureError> for CliError {
    fn from(error: ProcedureError) -> Self {
        let code = match error {
            ProcedureError::Restore(error) => return error.into(),
            ProcedureError::Revocations(error) => return error.into(),
            ProcedureError::Config(error) => {
                return Self::caused(&codes::CONFIG_WRONG, "nothing was restored", error);
            }
            ProcedureError::Watermarks { path, problem } => {
                return CommandError::InputFile { path, problem }.into();
            }
            ProcedureError::ClockBehindBackup { now, .. }
            | ProcedureError::ClockBeforeGenesis { now, .. } => {
                let problem = error.to_string();
                return CommandError::Argument { argument: "--clock", value: now.to_string(), problem }
                    .into();
            }
            ProcedureError::ChainHead { .. } => &codes::CHAIN_HEAD_UNKNOWN,
            ProcedureError::Uncovered { .. } => &codes::FLOORS_MISSING,
            ProcedureError::TestRestore { .. } | ProcedureError::OldClusterRuns { .. } => {
                &codes::OLD_CLUSTER_RUNS
            }
            ProcedureError::Scratch(_)
            | ProcedureError::NeverJoined
            | ProcedureError::Choice(_)
            | ProcedureError::Register { .. } => &codes::RECOVERY_FAILED,
        };
        Self::new(code, error.to_string())
    }
}

impl CliError {
    pub fn new(code: &'static Code, message: impl Into<String>) -> Self {
        Self::Plain { code, message: message.into() }
    }

    pub fn caused(code: &'static Code, context: impl Display, source: impl Into<AnyError>) -> Self {
        Self::Caused { code, context: context.to_string(), source: source.into() }
    }

    /// The answer of a guard node is unreadable.
    pub(crate) fn answer(problem: impl Display) -> Self {
        Self::new(&codes::ANSWER_UNREADABLE, format!("unreadable answer from the guard node: {problem}"))
    }

    pub(crate) fn backup(path: &Path, error: BackupError) -> Self {
        Self::caused(classify::backup_code(&error), path.display(), error)
    }
}

impl Failure for CliError {
    fn code(&self) -> &'static Code {
        match self {
            Self::Plain { code, .. } | Self::Caused { code, .. } => code,
            Self::Command(error) => error.code(),
            Self::Pki(error) => error.code(),
            Self::ClaimMissing { .. } => &codes::CLAIM_MISSING,
            Self::KeyFile(error) => key_code(error),
            Self::Shares(error) => classify::shares_code(error),
            Self::SplitKey(SplitKeyError::Start(error)) => signer_code(error),
            Self::SplitKey(SplitKeyError::Dealing(error)) => classify::dealing_code(error),
            Self::SplitKey(SplitKeyError::NoKey(_) | SplitKeyError::Whole(_)) => &codes::BAD_ARGUMENT,
            Self::PublicKey(_) => &codes::BAD_ARGUMENT,
            Self::NotConfirmed { .. } => &codes::NOT_CONFIRMED,
            Self::FloorsMissing => &codes::FLOORS_MISSING,
            Self::ChainHead { .. } => &codes::CHAIN_HEAD_UNKNOWN,
            Self::StillSigns { .. } => &codes::KEY_STILL_SIGNS,
            Self::NoValidator { .. } => &codes::NO_VALIDATOR,
            Self::Restore(error) => classify::restore_code(error),
            Self::Revocations(error) => classify::revocation_code(error),
            Self::Operator(error) => classify::operator_code(error),
            Self::Format(error) => classify::format_code(error),
            Self::Node(error) => classify::node_code(error),
            Self::NotReady(error) => error.code(),
            Self::Agent(error) => classify::agent_code(error),
            Self::Watchdog(_) | Self::GuardChild(_) => &codes::AGENT_WATCHDOG,
            Self::Demo(_) => &codes::DEMO_FAILED,
            Self::Scenario(_) => &codes::SCENARIO_WRONG,
        }
    }

    fn is_finding(&self) -> bool {
        self.code() == &codes::NOT_WELL
    }

    fn is_retried(&self) -> bool {
        match self {
            Self::Command(error) => error.is_retried(),
            _ => matches!(self, Self::NotReady(_)),
        }
    }
}
