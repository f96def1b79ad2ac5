//! The errors of all commands, with their codes and texts.

pub(crate) mod classify;
pub(crate) mod start;

pub(crate) use interlock_command::error::codes;

use crate::demo::DemoError;
use crate::pki::PkiError;
use interlock_agent::{AgentError, GuardChildError, WatchdogError};
use interlock_client::OperatorError;
use interlock_command::config::ConfigError;
use interlock_command::error::classify::{key_code, signer_code};
use interlock_command::error::codes::Code;
use interlock_command::error::{CommandError, Failure};
use interlock_node::{BackupError, FormatError, RestoreError, RevocationError, StopError};
use interlock_proto::ConversionError;
use interlock_signer::{KeyError, SharesError, SplitKeyError, ValidatorError};
use std::path::{Path, PathBuf};

/// An error of a crate that only `interlock-chaos` uses.
type ToolError = Box<dyn std::error::Error + Send + Sync>;

#[derive(Debug, thiserror::Error)]
pub enum CliError {
    /// A failure that only one place reports, and that has no other error as its cause.
    #[error("{message}")]
    Plain { code: &'static Code, message: String },
    #[error(transparent)]
    Command(#[from] CommandError),
    #[error(transparent)]
    Pki(#[from] PkiError),
    #[error("{problem}")]
    ClaimMissing { problem: String },
    #[error("{}: {error}", path.display())]
    Validator {
        path: PathBuf,
        #[source]
        error: Box<ValidatorError>,
    },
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
    #[error(
        "nothing was created: it is not known how far {uncovered} of {keys} keys signed until the loss. Key {first}"
    )]
    Uncovered { uncovered: usize, keys: usize, first: String },
    #[error("{url}: {problem}")]
    ChainHead { url: String, problem: String },
    #[error("{name}: {address} signed height {height}: another process still signs with this key")]
    StillSigns { name: String, height: u64, address: String },
    #[error(
        "{name} was not a validator at height {height} (jailed or unbonded), so missing signatures prove nothing"
    )]
    NoValidator { name: String, height: u64 },
    #[error("{}: {error}", path.display())]
    Backup {
        path: PathBuf,
        #[source]
        error: Box<BackupError>,
    },
    #[error("nothing was restored: {0}")]
    Restore(#[source] Box<RestoreError>),
    #[error(transparent)]
    Operator(#[from] OperatorError),
    #[error(transparent)]
    Revocations(#[from] RevocationError),
    #[error("the test message did not reach the webhook: {0}")]
    WebhookTest(#[source] interlock_node::TestWebhookError),
    #[error("unreadable answer from the guard node: {problem}")]
    Answer { problem: String },
    #[error("cannot format the node: {0}")]
    Format(#[source] Box<FormatError>),
    #[error("cannot start the node: {0}")]
    Node(#[source] Box<interlock_node::StartError>),
    /// An error at the start of a service that may disappear without a change by an operator.
    #[error("{0}")]
    NotReady(#[source] Box<Self>),
    #[error("the node stopped: {0}")]
    NodeStopped(#[source] StopError),
    #[error("the agent failed: {0}")]
    Agent(#[source] Box<AgentError>),
    #[error(transparent)]
    Watchdog(#[from] WatchdogError),
    #[error(transparent)]
    GuardChild(#[from] GuardChildError),
    #[error("the measurement failed: {0}")]
    Bench(#[source] ToolError),
    #[error(transparent)]
    Demo(#[from] DemoError),
    #[error("the run was unsafe: {first}")]
    ChaosUnsafe { first: String },
    #[error("the cluster did not recover: {first}")]
    ChaosNotLive { first: String },
    #[error("the run was inconclusive: {first}")]
    ChaosUnproven { first: String },
    #[error("the run failed: {0}")]
    Chaos(#[source] ToolError),
    #[error("the run failed: a thread panicked, as shown above")]
    ChaosPanicked,
    #[error(transparent)]
    Scenario(ToolError),
    #[error("cannot start {}: {source}", path.display())]
    ToolsMissing { path: PathBuf, source: std::io::Error },
    #[error("no preset has the name {name:?}")]
    NoSuchPreset { name: String },
}

impl From<RestoreError> for CliError {
    fn from(error: RestoreError) -> Self {
        Self::Restore(Box::new(error))
    }
}

impl From<FormatError> for CliError {
    fn from(error: FormatError) -> Self {
        Self::Format(Box::new(error))
    }
}

impl From<interlock_node::StartError> for CliError {
    fn from(error: interlock_node::StartError) -> Self {
        Self::Node(Box::new(error))
    }
}

impl From<ConfigError> for CliError {
    fn from(error: ConfigError) -> Self {
        Self::Command(error.into())
    }
}

impl From<interlock_signer::StartError> for CliError {
    fn from(error: interlock_signer::StartError) -> Self {
        Self::Command(error.into())
    }
}

impl From<AgentError> for CliError {
    fn from(error: AgentError) -> Self {
        Self::Agent(Box::new(error))
    }
}

impl From<ConversionError> for CliError {
    fn from(error: ConversionError) -> Self {
        Self::answer(error)
    }
}

impl CliError {
    pub(crate) fn new(code: &'static Code, message: impl Into<String>) -> Self {
        Self::Plain { code, message: message.into() }
    }

    /// The answer of a guard node is unreadable.
    pub(crate) fn answer(problem: impl ToString) -> Self {
        Self::Answer { problem: problem.to_string() }
    }

    pub(crate) fn backup(path: &Path, error: BackupError) -> Self {
        Self::Backup { path: path.to_owned(), error: Box::new(error) }
    }
}

impl Failure for CliError {
    fn code(&self) -> &'static Code {
        match self {
            Self::Plain { code, .. } => code,
            Self::Command(error) => error.code(),
            Self::Pki(error) => error.code(),
            Self::ClaimMissing { .. } => &codes::CLAIM_MISSING,
            Self::Validator { .. } => &codes::VALIDATOR_UNUSABLE,
            Self::KeyFile(error) => key_code(error),
            Self::Shares(error) => classify::shares_code(error),
            Self::SplitKey(SplitKeyError::Start(error)) => signer_code(error),
            Self::SplitKey(SplitKeyError::Dealing(error)) => classify::dealing_code(error),
            Self::SplitKey(SplitKeyError::NoKey(_) | SplitKeyError::Whole(_)) => &codes::BAD_ARGUMENT,
            Self::PublicKey(_) => &codes::BAD_ARGUMENT,
            Self::NotConfirmed { .. } => &codes::NOT_CONFIRMED,
            Self::FloorsMissing | Self::Uncovered { .. } => &codes::FLOORS_MISSING,
            Self::ChainHead { .. } => &codes::CHAIN_HEAD_UNKNOWN,
            Self::StillSigns { .. } => &codes::KEY_STILL_SIGNS,
            Self::NoValidator { .. } => &codes::NO_VALIDATOR,
            Self::Backup { error, .. } => classify::backup_code(error),
            Self::Restore(error) => classify::restore_code(error),
            Self::Revocations(error) => classify::revocation_code(error),
            Self::Operator(error) => classify::operator_code(error),
            Self::WebhookTest(_) => &codes::WEBHOOK_TEST,
            Self::Answer { .. } => &codes::ANSWER_UNREADABLE,
            Self::Format(error) => classify::format_code(error),
            Self::Node(error) => classify::node_code(error),
            Self::NotReady(error) => error.code(),
            Self::NodeStopped(error) => classify::stop_code(error),
            Self::Agent(error) => classify::agent_code(error),
            Self::Watchdog(_) | Self::GuardChild(_) => &codes::AGENT_WATCHDOG,
            Self::Bench(_) => &codes::BENCH_FAILED,
            Self::Demo(_) => &codes::DEMO_FAILED,
            Self::ChaosUnsafe { .. } => &codes::CHAOS_UNSAFE,
            Self::ChaosNotLive { .. } => &codes::CHAOS_NOT_LIVE,
            Self::ChaosUnproven { .. } => &codes::CHAOS_UNPROVEN,
            Self::Chaos(_) | Self::ChaosPanicked => &codes::CHAOS_FAILED,
            Self::Scenario(_) | Self::NoSuchPreset { .. } => &codes::SCENARIO_WRONG,
            Self::ToolsMissing { .. } => &codes::TOOLS_MISSING,
        }
    }

    fn is_retried(&self) -> bool {
        match self {
            Self::Command(error) => error.is_retried(),
            _ => matches!(self, Self::NotReady(_)),
        }
    }
}
