//! Decides which errors at the start of a service may disappear without a change to its configuration.
//!
//! systemd restarts a service after exit code 5, and never after 2. So 2 is for errors that only a person can fix:
//! wrong values in a configuration, and files of another owner. A missing file may still appear: its disk is mounted
//! late, another program writes it, or an operator creates it.

use crate::config::ConfigError;
use crate::error::{CommandError, Failure as _};
use interlock_client::TlsError;
use interlock_signer::{EthereumError, KeyError, KeyFileError, StateDirError, StoreError, WatermarkError};
use interlock_telemetry::http::TokenError;
use std::io::{self, ErrorKind};

/// The error of a `start` command, with the exit code that tells systemd whether to restart the service.
pub fn at_start(error: impl Into<CommandError>) -> CommandError {
    let error = error.into();
    let is_retried = error.exit().prevents_restart() && may_be_temporary(&error);
    if is_retried { CommandError::NotReady(Box::new(error)) } else { error }
}

fn may_be_temporary(error: &CommandError) -> bool {
    match error {
        CommandError::Config(error) => config(error),
        CommandError::Signer(error) => signer(error),
        CommandError::Ethereum(error) => ethereum(error),
        _ => false,
    }
}

/// Whether the file is missing or forbidden. A forbidden file may become readable soon: a mount point without its disk
/// is often closed, and a copied file may get its owner after the copy.
fn is_absent(error: &io::Error) -> bool {
    matches!(error.kind(), ErrorKind::NotFound | ErrorKind::PermissionDenied)
}

fn config(error: &ConfigError) -> bool {
    match error {
        ConfigError::NowhereFound { .. } | ConfigError::DirectoryMissing { .. } => true,
        ConfigError::Unreadable { source, .. } | ConfigError::FileMissing { source, .. } => is_absent(source),
        ConfigError::TooLarge { .. }
        | ConfigError::Wrong { .. }
        | ConfigError::NotADirectory { .. }
        | ConfigError::NoCredentials { .. } => false,
    }
}

/// Whether the certificates may become usable.
pub fn tls(error: &TlsError) -> bool {
    match error {
        TlsError::Read { source, .. } => is_absent(source),
        // A half-copied renewal is soon complete, and a certificate becomes valid when the clock is corrected.
        TlsError::NotPem { .. }
        | TlsError::Malformed { .. }
        | TlsError::Unusable { .. }
        | TlsError::DoesNotConnect { .. }
        | TlsError::ForeignList { .. }
        | TlsError::NotKept(_) => true,
        // Another user may have read the key, or the certificate has another owner.
        TlsError::Permissions { .. } | TlsError::Identity { .. } | TlsError::WrongOwner { .. } => false,
    }
}

/// Whether the token may become readable.
pub fn token(error: &TokenError) -> bool {
    match error {
        TokenError::Read { source, .. } => is_absent(source),
        TokenError::Unsound { .. } | TokenError::Quoted { .. } | TokenError::NoVariable { .. } => false,
    }
}

fn signer(error: &interlock_signer::StartError) -> bool {
    use interlock_signer::StartError;
    match error {
        StartError::Tls(error) => tls(error),
        StartError::MetricsToken(error) => token(error),
        StartError::Key { source: KeyError::File(KeyFileError::Read { source, .. }), .. } => {
            is_absent(source)
        }
        StartError::Key { source: KeyError::Store { source: StoreError::Unavailable(_), .. }, .. } => true,
        // The disk may not be mounted yet, as with a guard node. The signer signs nothing without its watermark.
        StartError::StateDir(StateDirError::Missing { .. })
        | StartError::Watermark(WatermarkError::Missing { .. }) => true,
        StartError::Config(_)
        | StartError::NotASigner { .. }
        | StartError::StateDir(_)
        | StartError::Key { .. }
        | StartError::SameKey { .. }
        | StartError::TooManyMlDsaKeys { .. }
        | StartError::WrongKey { .. }
        | StartError::OtherChain { .. }
        | StartError::Watermark(_)
        | StartError::TwoClusters { .. }
        | StartError::OwnCosigner { .. }
        | StartError::Channels(_)
        | StartError::SignatureLog(_)
        | StartError::Port { .. }
        | StartError::BakerHttps(_)
        | StartError::Random(_) => false,
    }
}

fn ethereum(error: &EthereumError) -> bool {
    match error {
        EthereumError::Start(error) => signer(error),
        EthereumError::Folder { source, .. } => is_absent(source),
        // The disk may not be mounted yet, as with other signers.
        EthereumError::NotEnrolled { .. } => true,
        _ => false,
    }
}
