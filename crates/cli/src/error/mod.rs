//! The errors of all commands, with their codes and texts.

pub(crate) mod classify;
pub(crate) mod start;

use crate::demo::DemoError;
use crate::pki::PkiError;
use classify::{
    agent_code, backup_code, dealing_code, format_code, node_code, operator_code, restore_code, shares_code,
    stop_code,
};
use interlock_agent::{AgentError, GuardChildError, WatchdogError};
use interlock_client::{KeyState, OperatorError};
use interlock_command::config::ConfigError;
use interlock_command::error::classify::{key_code, signer_code};
use interlock_command::error::codes::{self, Code};
use interlock_command::error::{CommandError, Failure};
use interlock_node::{BackupError, FormatError, RestoreError, RevocationError, StopError};
use interlock_proto::ConversionError;
use interlock_signer::{KeyError, SharesError, SplitKeyError, ValidatorError};
use std::path::{Path, PathBuf};

/// An error of a crate that only `interlock-chaos` uses.
type ToolError = Box<dyn std::error::Error + Send + Sync>;

/// Why a command failed.
#[derive(Debug, thiserror::Error)]
pub enum CliError {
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
    #[error("in {missing} set(s), a signer did not answer, as listed above")]
    CosignersMissing { missing: usize },
    #[error("{wrong} set(s) of shares failed the check, as listed above")]
    SharesWrong { wrong: usize },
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
    #[error("{message}")]
    NoSuchKey { message: String },
    #[error("{problem}")]
    Unconfirmed { problem: String },
    #[error("{problem}")]
    SplitCluster { problem: String },
    #[error("the test message did not reach the webhook: {0}")]
    WebhookTest(#[source] interlock_node::TestWebhookError),
    #[error("node {to} did not become the leader: node {leader} leads")]
    OtherLeader { to: u64, leader: u64 },
    #[error("{holder} holds the lease of {name}, not {expected}")]
    OtherHolder { name: String, holder: String, expected: String },
    #[error(
        "key {name} is {state}: the file would miss later signatures, and another signer could sign twice; freeze the key first"
    )]
    StillInUse { name: String, state: KeyState },
    #[error(
        "{holder} holds the lease of {name} and may be signing. You cannot undo `retire`. If this is the right key, freeze it first"
    )]
    StillHeld { name: String, holder: String },
    #[error("cluster ID missing: give --cluster-id; `interlock cluster members` shows it")]
    JoinsNothing,
    #[error(
        "node {node_id} did not catch up within {seconds} s ({}) and is still a learner",
        crate::cluster::members::behind_text(*behind)
    )]
    NotCaughtUp { node_id: u64, behind: u64, seconds: u64 },
    #[error("the steps above are committed, but the command could not finish: {cause}")]
    ChangeUnfinished { cause: String },
    #[error(
        "the clock of this machine is {minutes} minutes ahead of the guard nodes, so the keys would not sign for {minutes} minutes: correct the clock"
    )]
    ClockAhead { minutes: u64 },
    #[error(
        "{in_use} of {keys} keys are not frozen: the file would miss later signatures, and another signer could sign twice; run `interlock key \
            freeze-all` first"
    )]
    SomeInUse { in_use: usize, keys: usize },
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
    #[error("the audit trail is broken: {problem}")]
    AuditBroken { problem: String },
    #[error("cannot read the audit trail: {problem}")]
    AuditUnreadable { problem: String },
    #[error("the report does not cover the whole period: {missing}")]
    ReportIncomplete { missing: String },
    #[error("{problems} problem(s), as listed above")]
    NotWell { problems: usize },
    #[error("{differences} difference(s) remain, as listed above")]
    Differs { differences: usize },
    #[error("the drill failed: {problem}")]
    Drill { problem: String },
    #[error("no guard node sends events after log index {after}: {problem}")]
    EventsLost { after: u64, problem: String },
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
        Self::Answer { problem: error.to_string() }
    }
}

impl CliError {
    pub(crate) fn backup(path: &Path, error: BackupError) -> Self {
        Self::Backup { path: path.to_owned(), error: Box::new(error) }
    }
}

impl Failure for CliError {
    fn code(&self) -> &'static Code {
        match self {
            Self::Command(error) => error.code(),
            Self::Pki(error) => error.code(),
            Self::ClaimMissing { .. } => &codes::CLAIM_MISSING,
            Self::Validator { .. } => &codes::VALIDATOR_UNUSABLE,
            Self::KeyFile(error) => key_code(error),
            Self::Shares(error) => shares_code(error),
            Self::SplitKey(SplitKeyError::Start(error)) => signer_code(error),
            Self::SplitKey(SplitKeyError::Dealing(error)) => dealing_code(error),
            Self::SplitKey(SplitKeyError::NoKey(_) | SplitKeyError::Whole(_)) => &codes::BAD_ARGUMENT,
            Self::CosignersMissing { .. } => &codes::COSIGNERS_MISSING,
            Self::SharesWrong { .. } => &codes::SHARES_DO_NOT_FIT,
            Self::PublicKey(_) => &codes::BAD_ARGUMENT,
            Self::NotConfirmed { .. } => &codes::NOT_CONFIRMED,
            Self::FloorsMissing | Self::Uncovered { .. } => &codes::FLOORS_MISSING,
            Self::ChainHead { .. } => &codes::CHAIN_HEAD_UNKNOWN,
            Self::StillSigns { .. } => &codes::KEY_STILL_SIGNS,
            Self::NoValidator { .. } => &codes::NO_VALIDATOR,
            Self::OtherHolder { .. }
            | Self::StillInUse { .. }
            | Self::SomeInUse { .. }
            | Self::StillHeld { .. }
            | Self::ClockAhead { .. } => &codes::NOT_POSSIBLE,
            Self::Backup { error, .. } => backup_code(error),
            Self::Restore(error) => restore_code(error),
            Self::Revocations(error) => classify::revocation_code(error),
            Self::Operator(error) => operator_code(error),
            Self::Unconfirmed { .. } => &codes::UNCONFIRMED,
            Self::SplitCluster { .. } => &codes::SPLIT_CLUSTER,
            Self::WebhookTest(_) => &codes::WEBHOOK_TEST,
            Self::OtherLeader { .. } => &codes::OTHER_LEADER,
            Self::NoSuchKey { .. } => &codes::NO_SUCH_KEY,
            Self::JoinsNothing => &codes::BAD_ARGUMENT,
            Self::NotCaughtUp { .. } => &codes::NOT_CAUGHT_UP,
            Self::ChangeUnfinished { .. } => &codes::CHANGE_UNFINISHED,
            Self::Answer { .. } => &codes::ANSWER_UNREADABLE,
            Self::Format(error) => format_code(error),
            Self::Node(error) => node_code(error),
            Self::NotReady(error) => error.code(),
            Self::NodeStopped(error) => stop_code(error),
            Self::Agent(error) => agent_code(error),
            Self::Watchdog(_) | Self::GuardChild(_) => &codes::AGENT_WATCHDOG,
            Self::Bench(_) => &codes::BENCH_FAILED,
            Self::Demo(_) => &codes::DEMO_FAILED,
            Self::ChaosUnsafe { .. } => &codes::CHAOS_UNSAFE,
            Self::ChaosNotLive { .. } => &codes::CHAOS_NOT_LIVE,
            Self::ChaosUnproven { .. } => &codes::CHAOS_UNPROVEN,
            Self::Chaos(_) | Self::ChaosPanicked => &codes::CHAOS_FAILED,
            Self::Scenario(_) | Self::NoSuchPreset { .. } => &codes::SCENARIO_WRONG,
            Self::ToolsMissing { .. } => &codes::TOOLS_MISSING,
            Self::AuditBroken { .. } => &codes::AUDIT_BROKEN,
            Self::AuditUnreadable { .. } => &codes::AUDIT_UNREADABLE,
            Self::ReportIncomplete { .. } => &codes::REPORT_INCOMPLETE,
            Self::NotWell { .. } => &codes::NOT_WELL,
            Self::Differs { .. } => &codes::DIFFERS,
            Self::Drill { .. } => &codes::DRILL_FAILED,
            Self::EventsLost { .. } => &codes::EVENTS_LOST,
        }
    }

    fn is_retried(&self) -> bool {
        match self {
            Self::Command(error) => error.is_retried(),
            _ => matches!(self, Self::NotReady(_)),
        }
    }
}
