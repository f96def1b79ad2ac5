//! Gives each error of the other crates its code. Every variant is listed, so that a new variant does not compile
//! without a decision.

use interlock_agent::{
    AgentError, ConfigError as AgentConfigError, ControlError, LockError as AgentLockError,
};
use interlock_client::OperatorError;
use interlock_command::error::classify::{guard_code, key_code, key_file_code, tls_code, token_code};
use interlock_command::error::codes::{self, Code};
use interlock_disk::LockError;
use interlock_node::{
    BackupError, DirectoryError, FormatError, IdentityError, StoreOpenError, SurvivorError,
};
use interlock_proto::MembersRefusal;
use interlock_restore::RestoreError;
use interlock_signer::{DealingError, SharesError};

pub(crate) fn operator_code(error: &OperatorError) -> &'static Code {
    match error {
        OperatorError::Denied { .. } => &codes::REFUSED,
        OperatorError::Unavailable { .. } => &codes::UNAVAILABLE,
        OperatorError::Unknown { .. } => &codes::OUTCOME_UNKNOWN,
        OperatorError::NotAuthorised { .. } => &codes::NOT_PERMITTED,
        OperatorError::Invalid { .. } => &codes::NOT_POSSIBLE,
        OperatorError::NotRunOut { .. } => &codes::IDENTITY_MAY_RUN,
        OperatorError::MembersRefused { refusal, .. } => match refusal {
            MembersRefusal::IdUsed => &codes::MEMBER_ID_USED,
            MembersRefusal::UnknownMember => &codes::NO_SUCH_MEMBER,
            MembersRefusal::QuorumAtRisk => &codes::QUORUM_AT_RISK,
            MembersRefusal::ChangeInProgress => &codes::CHANGE_IN_PROGRESS,
            MembersRefusal::Address => &codes::NOT_POSSIBLE,
        },
    }
}

pub(crate) fn format_code(error: &FormatError) -> &'static Code {
    match error {
        FormatError::Config(_) => &codes::CONFIG_WRONG,
        FormatError::Random(_) => &codes::NODE_FAILED,
        FormatError::Directory(error) => directory_code(error),
    }
}

fn directory_code(error: &DirectoryError) -> &'static Code {
    match error {
        DirectoryError::NotEmpty { .. } => &codes::NODE_ALREADY_FORMATTED,
        DirectoryError::Lock(LockError::Held { .. }) => &codes::DIRECTORY_IN_USE,
        DirectoryError::NotAMember { .. } | DirectoryError::UnsoundMembers { .. } => &codes::CONFIG_WRONG,
        DirectoryError::Options(_) | DirectoryError::Lock(LockError::Disk(_)) | DirectoryError::Disk(_) => {
            &codes::WRITE_FAILED
        }
    }
}

pub(crate) fn backup_code(error: &BackupError) -> &'static Code {
    match error {
        BackupError::Exists { .. } => &codes::BACKUP_EXISTS,
        BackupError::Damaged(_)
        | BackupError::NotABackup
        | BackupError::NewerFormat { .. }
        | BackupError::State(_)
        | BackupError::Differs { .. } => &codes::BACKUP_UNUSABLE,
        BackupError::Disk(error) if error.is_not_found() => &codes::INPUT_FILE_WRONG,
        BackupError::Disk(_) => &codes::WRITE_FAILED,
    }
}

pub(crate) fn restore_code(error: &RestoreError) -> &'static Code {
    match error {
        RestoreError::Floors(_) | RestoreError::Refused { .. } => &codes::FLOORS_MISSING,
        RestoreError::Reason(_) => &codes::BAD_ARGUMENT,
        RestoreError::Directory(interlock_node::RestoreDirectoryError::Format(error)) => {
            directory_code(error)
        }
        RestoreError::Survivor { source, .. } => survivor_code(source),
        RestoreError::Directory(_) | RestoreError::Random(_) | RestoreError::CopyLeft { .. } => {
            &codes::RECOVERY_FAILED
        }
    }
}

fn survivor_code(error: &SurvivorError) -> &'static Code {
    match error {
        SurvivorError::Identity(IdentityError::Lock(LockError::Held { .. }))
        | SurvivorError::Lock(LockError::Held { .. }) => &codes::DIRECTORY_IN_USE,
        SurvivorError::Identity(IdentityError::NotFormatted { .. }) => &codes::NODE_NOT_FORMATTED,
        SurvivorError::Diverged { .. } => &codes::NODE_DIVERGED,
        SurvivorError::Identity(_)
        | SurvivorError::Lock(_)
        | SurvivorError::Snapshot(_)
        | SurvivorError::Log(_)
        | SurvivorError::Revocations(_)
        | SurvivorError::Entry(_)
        | SurvivorError::Gap { .. }
        | SurvivorError::NotUnderstood(_)
        | SurvivorError::Disk(_) => &codes::RECOVERY_FAILED,
    }
}

pub(crate) fn node_code(error: &interlock_node::StartError) -> &'static Code {
    use interlock_node::StartError;
    match error {
        StartError::Tls(error) => tls_code(error),
        StartError::Config(_) => &codes::CONFIG_WRONG,
        StartError::Open(StoreOpenError::Identity(error)) => match error {
            IdentityError::NotFormatted { .. } => &codes::NODE_NOT_FORMATTED,
            IdentityError::OtherNode { .. } | IdentityError::OtherCluster { .. } => &codes::NODE_FOREIGN_DATA,
            IdentityError::Lock(LockError::Held { .. }) => &codes::DIRECTORY_IN_USE,
            IdentityError::Lock(LockError::Disk(_))
            | IdentityError::Disk(_)
            | IdentityError::Incomplete { .. }
            | IdentityError::Unreadable { .. }
            | IdentityError::Malformed { .. }
            | IdentityError::NewerFormat { .. } => &codes::NODE_FAILED,
        },
        StartError::Open(StoreOpenError::Diverged { .. }) => &codes::NODE_DIVERGED,
        StartError::MetricsToken(error) => token_code(error, &codes::METRICS_TOKEN_WRONG),
        StartError::Webhook(_) => &codes::WEBHOOK_WRONG,
        StartError::Open(_)
        | StartError::Reflection(_)
        | StartError::Listen { .. }
        | StartError::Random(_)
        | StartError::Consensus(_) => &codes::NODE_FAILED,
    }
}

pub(crate) fn revocation_code(error: &interlock_node::RevocationError) -> &'static Code {
    use interlock_node::RevocationError;
    match error {
        RevocationError::Revived { .. } => &codes::REVOCATIONS_MISSING,
        RevocationError::Tls(error) => tls_code(error),
        RevocationError::NotStored { .. } => &codes::WRITE_FAILED,
    }
}

pub(crate) fn stop_code(error: &interlock_node::StopError) -> &'static Code {
    use interlock_node::StopError;
    match error {
        StopError::Diverged { .. } => &codes::NODE_DIVERGED,
        StopError::Refused(_) => &codes::NODE_REFUSED,
        StopError::Consensus(_) | StopError::Task(_) => &codes::NODE_FAILED,
    }
}

pub(crate) fn shares_code(error: &SharesError) -> &'static Code {
    match error {
        SharesError::Key(error) => key_code(error),
        SharesError::Kind => &codes::INPUT_FILE_WRONG,
        SharesError::Shares(_) => &codes::SHARES_DO_NOT_FIT,
    }
}

pub(crate) fn dealing_code(error: &DealingError) -> &'static Code {
    match error {
        DealingError::File(error) => key_file_code(error),
        DealingError::Missing { .. } => &codes::COSIGNERS_MISSING,
        DealingError::Shares(_) | DealingError::NoOldShare => &codes::SHARES_DO_NOT_FIT,
        DealingError::Unconfirmed { .. } => &codes::NEW_SHARES_UNCONFIRMED,
        _ => &codes::NO_NEW_SHARES,
    }
}

pub(crate) fn agent_code(error: &AgentError) -> &'static Code {
    match error {
        AgentError::Config(AgentConfigError::Timeline(_)) => &codes::AGENT_TIMES,
        AgentError::Tls(error) => tls_code(error),
        AgentError::Config(_) | AgentError::Channels(_) => &codes::CONFIG_WRONG,
        AgentError::NotASigner { .. } => &codes::SIGNER_MISMATCH,
        AgentError::Lock(AgentLockError::Held { .. }) => &codes::AGENT_LOCKED,
        AgentError::Guard(error) => guard_code(error),
        AgentError::Malformed(_) => &codes::ANSWER_UNREADABLE,
        AgentError::OtherCluster { .. }
        | AgentError::NotRegistered { .. }
        | AgentError::SignPath { .. }
        | AgentError::OtherTtl { .. } => &codes::AGENT_KEY,
        AgentError::Unit(_) | AgentError::NoUnit { .. } | AgentError::UnitEnabled { .. } => {
            &codes::AGENT_UNIT
        }
        AgentError::Control(ControlError::Watchdog(_)) => &codes::AGENT_WATCHDOG,
        AgentError::Control(ControlError::NotGone { .. }) => &codes::AGENT_NOT_GONE,
        AgentError::Lock(AgentLockError::System { .. })
        | AgentError::Random(_)
        | AgentError::Thread(_)
        | AgentError::Vanished => &codes::AGENT_FAILED,
    }
}
