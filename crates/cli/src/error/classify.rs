//! Gives each error of the other crates its code. Every variant is listed, so that a new variant does not compile
//! without a decision.

use crate::error::codes::{self, Code};
use interlock_agent::{
    AgentError, ConfigError as AgentConfigError, ControlError, LockError as AgentLockError,
};
use interlock_client::{GetKeyError, OperatorError, TlsError};
use interlock_disk::LockError;
use interlock_node::config::WebhookError;
use interlock_node::{
    BackupError, DirectoryError, FormatError, IdentityError, RestoreError, StoreOpenError, SurvivorError,
    TokenError,
};
use interlock_proto::MembersRefusal;
use interlock_signer::{
    DealingError, EnrollError, EthereumError, KeyError, KeyFileError, NotGuarded, SharesError, StateDirError,
    StoreError, WatermarkError,
};
use std::io::{self, ErrorKind};

/// Whether a file that cannot be read may become readable without a change by an operator, for example when its volume
/// returns. A file that is missing, forbidden to this user or of another kind stays unreadable. An error without a
/// number of the operating system is about the content.
pub(crate) fn may_be_temporary(error: &io::Error) -> bool {
    use ErrorKind::{IsADirectory, NotADirectory, NotFound, PermissionDenied};
    let lasts = matches!(error.kind(), NotFound | NotADirectory | IsADirectory | PermissionDenied);
    error.raw_os_error().is_some() && !lasts
}

/// The code of a file that cannot be read. `lasting` is the code if the file stays unreadable.
pub(crate) fn read_code(error: &io::Error, lasting: &'static Code) -> &'static Code {
    if may_be_temporary(error) { &codes::READ_FAILED } else { lasting }
}

/// Separates temporary errors from lasting ones. Temporary: files that do not match, because they may be half copied.
/// Lasting: the certificate of another owner, or a key that other users can read.
fn tls_code(error: &TlsError) -> &'static Code {
    match error {
        TlsError::Permissions { .. } => &codes::PRIVATE_KEY_OPEN,
        TlsError::Unusable { .. }
        | TlsError::DoesNotConnect { .. }
        | TlsError::NotPem { .. }
        | TlsError::Malformed { .. }
        | TlsError::ForeignList { .. }
        | TlsError::ListWentBack { .. } => &codes::CERTIFICATES_UNUSABLE,
        TlsError::Read { source, .. } => read_code(source, &codes::CONFIG_WRONG),
        TlsError::Identity { .. } | TlsError::WrongOwner { .. } => &codes::CONFIG_WRONG,
    }
}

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
        RestoreError::Config(_) | RestoreError::ClusterNamed(_) => &codes::CONFIG_WRONG,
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
        StartError::Webhook(WebhookError::Token { source: error, .. }) => {
            token_code(error, &codes::WEBHOOK_WRONG)
        }
        StartError::Webhook(WebhookError::Target(_)) => &codes::WEBHOOK_WRONG,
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

fn token_code(error: &TokenError, wrong: &'static Code) -> &'static Code {
    match error {
        TokenError::Read { source, .. } => read_code(source, wrong),
        TokenError::Unsound { .. } | TokenError::NoVariable { .. } => wrong,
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

/// Enrollment can fail like an operator command, or because of a local watermark.
pub(crate) fn enroll_code(error: &EnrollError) -> &'static Code {
    match error {
        EnrollError::Start(error) => signer_code(error),
        EnrollError::Report(error) => report_code(error),
        EnrollError::Guard { source: GetKeyError::Unavailable { .. }, .. } => &codes::UNAVAILABLE,
        EnrollError::Guard { source: GetKeyError::Refused { .. }, .. } => &codes::REFUSED,
        EnrollError::Guard { source: GetKeyError::Malformed(_), .. } | EnrollError::Malformed { .. } => {
            &codes::ANSWER_UNREADABLE
        }
        EnrollError::NotRegistered { .. }
        | EnrollError::NotInCluster { .. }
        | EnrollError::KnowsLess { .. } => &codes::REFUSED,
        EnrollError::WrongKey { .. } => &codes::WRONG_KEY_FILE,
        EnrollError::AlreadyPinned { .. } | EnrollError::NothingAgain => &codes::SIGNER_ALREADY_ENROLLED,
        EnrollError::Watermark(error) => watermark_code(error),
        EnrollError::CreateStateDir(_) => &codes::WRITE_FAILED,
        EnrollError::Differs { .. } | EnrollError::OtherChain { .. } | EnrollError::OtherCluster { .. } => {
            &codes::SIGNER_MISMATCH
        }
    }
}

fn report_code(error: &interlock_signer::ReportError) -> &'static Code {
    use interlock_signer::ReportError;
    match error {
        ReportError::Guard(GetKeyError::Unavailable { .. }) => &codes::UNAVAILABLE,
        ReportError::Guard(GetKeyError::Refused { .. }) => &codes::REFUSED,
        ReportError::Guard(GetKeyError::Malformed(_)) => &codes::ANSWER_UNREADABLE,
        ReportError::Unreadable(error) => watermark_code(error),
    }
}

pub(crate) fn signer_code(error: &interlock_signer::StartError) -> &'static Code {
    use interlock_signer::StartError;
    match error {
        StartError::Tls(error) => tls_code(error),
        StartError::Config(_)
        | StartError::Channels(_)
        | StartError::SameKey { .. }
        | StartError::OwnCosigner { .. } => &codes::CONFIG_WRONG,
        StartError::StateDir(error) => state_dir_code(error),
        StartError::Watermark(error) => watermark_code(error),
        StartError::WrongKey { .. } => &codes::WRONG_KEY_FILE,
        StartError::Key { source, .. } => key_code(source),
        StartError::NotASigner { .. } | StartError::OtherChain { .. } | StartError::TwoClusters { .. } => {
            &codes::SIGNER_MISMATCH
        }
        StartError::MetricsToken(error) => token_code(error, &codes::METRICS_TOKEN_WRONG),
        StartError::BakerHttps(_) => &codes::CONFIG_WRONG,
        StartError::SignatureLog(_) | StartError::BakerPort { .. } | StartError::Random(_) => {
            &codes::SIGNER_FAILED
        }
    }
}

pub(crate) fn ethereum_code(error: &EthereumError) -> &'static Code {
    match error {
        EthereumError::Start(error) => signer_code(error),
        EthereumError::Report(error) => report_code(error),
        EthereumError::Https(_) | EthereumError::Folder { .. } => &codes::CONFIG_WRONG,
        EthereumError::NotGuarded {
            reason: NotGuarded::NoAnswer(GetKeyError::Unavailable { .. }), ..
        } => &codes::UNAVAILABLE,
        EthereumError::NoKeys { .. } | EthereumError::NotGuarded { .. } => &codes::VALIDATOR_KEYS_UNUSABLE,
        EthereumError::NotEnrolled { .. } => &codes::SIGNER_NOT_ENROLLED,
        EthereumError::AlreadyEnrolled { .. } | EthereumError::NothingAgain => {
            &codes::SIGNER_ALREADY_ENROLLED
        }
        EthereumError::OtherOwner { .. } | EthereumError::OtherCluster { .. } => &codes::SIGNER_MISMATCH,
        EthereumError::CreateStateDir(_) => &codes::WRITE_FAILED,
        EthereumError::Watermarks { .. }
        | EthereumError::Listen { .. }
        | EthereumError::Lost { .. }
        | EthereumError::Task(_) => &codes::SIGNER_FAILED,
    }
}

pub(crate) fn key_code(error: &KeyError) -> &'static Code {
    match error {
        KeyError::File(error) => key_file_code(error),
        KeyError::Store { source: StoreError::Unavailable(_), .. } => &codes::KEY_STORE_UNAVAILABLE,
        KeyError::Store { .. } => &codes::KEY_STORE_REFUSED,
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

fn key_file_code(error: &KeyFileError) -> &'static Code {
    match error {
        KeyFileError::Read { source, .. } => read_code(source, &codes::SIGNER_MISMATCH),
        KeyFileError::Permissions { .. }
        | KeyFileError::Malformed { .. }
        | KeyFileError::Kind { .. }
        | KeyFileError::Contradiction { .. } => &codes::SIGNER_MISMATCH,
    }
}

fn state_dir_code(error: &StateDirError) -> &'static Code {
    match error {
        StateDirError::Missing { .. } => &codes::SIGNER_NOT_ENROLLED,
        StateDirError::Lock(LockError::Held { .. }) => &codes::DIRECTORY_IN_USE,
        StateDirError::Lock(LockError::Disk(_)) | StateDirError::Disk(_) => &codes::SIGNER_FAILED,
    }
}

fn watermark_code(error: &WatermarkError) -> &'static Code {
    match error {
        WatermarkError::Missing { .. } => &codes::SIGNER_NOT_ENROLLED,
        WatermarkError::Exists { .. } => &codes::SIGNER_ALREADY_ENROLLED,
        WatermarkError::OtherKey { .. } => &codes::WRONG_KEY_FILE,
        WatermarkError::Unusable { .. }
        | WatermarkError::Undecodable { .. }
        | WatermarkError::Unreadable { .. }
        | WatermarkError::MayBeRenamed { .. }
        | WatermarkError::SeveralFiles { .. }
        | WatermarkError::None { .. }
        | WatermarkError::SeveralSigners { .. } => &codes::SIGNER_FAILED,
    }
}

pub(crate) fn agent_code(error: &AgentError) -> &'static Code {
    match error {
        AgentError::Config(AgentConfigError::Timeline(_)) => &codes::AGENT_TIMES,
        AgentError::Tls(error) => tls_code(error),
        AgentError::Config(_) | AgentError::Channels(_) => &codes::CONFIG_WRONG,
        AgentError::NotASigner { .. } => &codes::SIGNER_MISMATCH,
        AgentError::Lock(AgentLockError::Held { .. }) => &codes::AGENT_LOCKED,
        AgentError::Guard(GetKeyError::Unavailable { .. }) => &codes::UNAVAILABLE,
        AgentError::Guard(GetKeyError::Refused { .. }) => &codes::REFUSED,
        AgentError::Guard(GetKeyError::Malformed(_)) | AgentError::Malformed(_) => &codes::ANSWER_UNREADABLE,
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

#[cfg(test)]
mod tests {
    use super::*;
    use rustix::io::Errno;

    #[test]
    fn only_what_the_system_says_and_nobody_has_to_correct_may_pass() {
        let lasting = [Errno::NOENT, Errno::ACCESS, Errno::PERM, Errno::NOTDIR, Errno::ISDIR];
        assert!(!lasting.map(io::Error::from).iter().any(may_be_temporary));
        assert!([Errno::IO, Errno::STALE, Errno::NOTCONN].map(io::Error::from).iter().all(may_be_temporary));
        assert!(!may_be_temporary(&io::Error::new(ErrorKind::InvalidData, "no UTF-8")));
        assert!(!may_be_temporary(&io::Error::other("it has too many bytes")));
    }
}
