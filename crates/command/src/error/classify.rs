//! Gives each error of a signer its code. Every variant is listed, so that a new variant does not compile without a
//! decision.

use crate::error::codes::{self, Code};
use interlock_client::{GetKeyError, TlsError};
use interlock_disk::LockError;
use interlock_signer::{
    EnrollError, EthereumError, KeyError, KeyFileError, NotGuarded, StateDirError, StoreError, WatermarkError,
};
use interlock_telemetry::http::TokenError;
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
pub fn tls_code(error: &TlsError) -> &'static Code {
    match error {
        TlsError::Permissions { .. } => &codes::PRIVATE_KEY_OPEN,
        TlsError::Unusable { .. }
        | TlsError::DoesNotConnect { .. }
        | TlsError::NotPem { .. }
        | TlsError::Malformed { .. }
        | TlsError::ForeignList { .. } => &codes::CERTIFICATES_UNUSABLE,
        TlsError::NotKept(_) => &codes::WRITE_FAILED,
        TlsError::Read { source, .. } => read_code(source, &codes::CONFIG_WRONG),
        TlsError::Identity { .. } | TlsError::WrongOwner { .. } => &codes::CONFIG_WRONG,
    }
}

pub fn token_code(error: &TokenError, wrong: &'static Code) -> &'static Code {
    match error {
        TokenError::Read { source, .. } => read_code(source, wrong),
        TokenError::Unsound { .. } | TokenError::Quoted { .. } | TokenError::NoVariable { .. } => wrong,
    }
}

pub fn guard_code(error: &GetKeyError) -> &'static Code {
    match error {
        GetKeyError::Unavailable { .. } => &codes::UNAVAILABLE,
        GetKeyError::Refused { .. } => &codes::REFUSED,
        GetKeyError::Malformed(_) => &codes::ANSWER_UNREADABLE,
    }
}

/// Enrollment can fail like an operator command, or because of a local watermark.
pub(crate) fn enroll_code(error: &EnrollError) -> &'static Code {
    match error {
        EnrollError::Start(error) => signer_code(error),
        EnrollError::Report(error) => report_code(error),
        EnrollError::Guard { source, .. } => guard_code(source),
        EnrollError::Malformed { .. } => &codes::ANSWER_UNREADABLE,
        EnrollError::NotRegistered { .. }
        | EnrollError::NotInCluster { .. }
        | EnrollError::EnrolledWithoutRun { .. }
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
        ReportError::Guard(error) => guard_code(error),
        ReportError::Unreadable(error) => watermark_code(error),
        ReportError::Memory(_) => &codes::SIGNER_FAILED,
    }
}

pub fn signer_code(error: &interlock_signer::StartError) -> &'static Code {
    use interlock_signer::StartError;
    match error {
        StartError::Tls(error) => tls_code(error),
        StartError::Config(_)
        | StartError::Channels(_)
        | StartError::SameKey { .. }
        | StartError::TooManyMlDsaKeys { .. }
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
        StartError::SignatureLog(_) | StartError::Port { .. } | StartError::Random(_) => {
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

pub fn key_code(error: &KeyError) -> &'static Code {
    match error {
        KeyError::File(error) => key_file_code(error),
        KeyError::Store { source: StoreError::Unavailable(_), .. } => &codes::KEY_STORE_UNAVAILABLE,
        KeyError::Store { .. } => &codes::KEY_STORE_REFUSED,
    }
}

pub fn key_file_code(error: &KeyFileError) -> &'static Code {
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
