//! Decides which errors at the start of a guard node or an agent may disappear without a change to its configuration.
//! [`interlock_command::error::start`] explains the exit codes, and decides for a signer.

use crate::base::error::CliError;
use interlock_agent::AgentError;
use interlock_client::GetKeyError;
use interlock_command::error::Failure as _;
use interlock_command::error::start::{self, tls, token};
use interlock_node::{IdentityError, StoreOpenError};

/// The error of a `start` command, with the exit code that tells systemd whether to restart the service.
pub(crate) fn at_start(error: impl Into<CliError>) -> CliError {
    match error.into() {
        CliError::Command(error) => start::at_start(error).into(),
        error if error.exit().prevents_restart() && may_be_temporary(&error) => {
            CliError::NotReady(Box::new(error))
        }
        error => error,
    }
}

fn may_be_temporary(error: &CliError) -> bool {
    match error {
        CliError::Node(error) => node(error),
        CliError::Agent(error) => agent(error),
        _ => false,
    }
}

fn node(error: &interlock_node::StartError) -> bool {
    use interlock_node::StartError;
    match error {
        StartError::Tls(error) => tls(error),
        StartError::MetricsToken(error) => token(error),
        // An unmounted disk leaves an empty mount point. The node creates nothing in it.
        StartError::Open(StoreOpenError::Identity(IdentityError::NotFormatted { .. })) => true,
        StartError::Config(_)
        | StartError::Webhook(_)
        | StartError::Open(_)
        | StartError::Listen { .. }
        | StartError::Reflection(_)
        | StartError::Random(_)
        | StartError::Consensus(_) => false,
    }
}

fn agent(error: &AgentError) -> bool {
    match error {
        AgentError::Tls(error) => tls(error),
        // An operator can add the key or register the signer without a change on this machine.
        AgentError::Guard(GetKeyError::Refused { .. }) | AgentError::NotRegistered { .. } => true,
        // The service manager may be busy, or a package with the unit may be installed next.
        AgentError::Unit(_) | AgentError::NoUnit { .. } => true,
        AgentError::Config(_)
        | AgentError::Channels(_)
        | AgentError::NotASigner { .. }
        | AgentError::Lock(_)
        | AgentError::Guard(_)
        | AgentError::Malformed(_)
        | AgentError::OtherCluster { .. }
        | AgentError::SignPath { .. }
        | AgentError::OtherTtl { .. }
        | AgentError::UnitEnabled { .. }
        | AgentError::Random(_)
        | AgentError::Thread(_)
        | AgentError::Control(_)
        | AgentError::Vanished => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use interlock_client::TlsError;
    use interlock_command::config::ConfigError;
    use interlock_core::{ClusterId, KeyName, SignerId};
    use interlock_node::TokenError;
    use interlock_proto::{Identity, Role};
    use interlock_signer::{KeyError, KeyFileError, StateDirError, WatermarkError};
    use std::io::{self, ErrorKind};
    use std::path::PathBuf;

    fn path() -> PathBuf {
        PathBuf::from("/srv/file")
    }

    fn io(kind: ErrorKind) -> io::Error {
        io::Error::from(kind)
    }

    fn key() -> KeyName {
        "val".parse().unwrap()
    }

    fn unreadable(kind: ErrorKind) -> ConfigError {
        ConfigError::Unreadable { path: path(), source: io(kind) }
    }

    fn certificate(kind: ErrorKind) -> TlsError {
        TlsError::Read { what: "certificate", path: path(), source: io(kind) }
    }

    fn of_somebody_else() -> TlsError {
        let identity = |name| Identity::new(name, Role::Signer).unwrap();
        TlsError::WrongOwner { path: path(), found: identity("alpha"), expected: identity("beta") }
    }

    /// After exit code 5 systemd restarts the service, after 2 it does not.
    #[test]
    fn what_may_still_appear_is_tried_again_and_a_typo_is_not() {
        use interlock_node::StartError as Node;
        use interlock_signer::StartError as Signer;
        let wrong = || ConfigError::Wrong { path: path(), problem: "unknown field".to_owned() };
        let directory = ConfigError::DirectoryMissing { path: path(), field: "data_dir", directory: path() };
        let file = ConfigError::FileMissing {
            path: path(),
            field: "tls.cert",
            file: path(),
            source: io(ErrorKind::NotFound),
        };
        let identity = |error| Node::Open(StoreOpenError::Identity(error));
        let unformatted = identity(IdentityError::NotFormatted { path: path() });
        let foreign = identity(IdentityError::OtherNode { path: path(), found: 2, expected: 1 });
        let token = |kind| TokenError::Read { path: path(), source: io(kind) };
        let key_file = |source| Signer::Key { key: key(), source: KeyError::File(source) };
        let no_key_file = KeyFileError::Read { path: path(), source: io(ErrorKind::NotFound) };
        let open_key_file = KeyFileError::Permissions { path: path(), mode: 0o644 };
        let expired =
            TlsError::DoesNotConnect { path: path(), role: "client", reason: "it has expired".to_owned() };
        let open_key = TlsError::Permissions { path: path(), mode: 0o644 };
        let not_enrolled = WatermarkError::Missing { key: key(), path: path() };
        let cluster = ClusterId([1; 16]);
        let signer = SignerId::parse("alpha").unwrap();
        let unit = || "val.service".to_owned();
        let unknown = GetKeyError::Refused { message: "no such key".to_owned(), is_key_missing: true };
        let table: Vec<(CliError, u8)> = vec![
            (unreadable(ErrorKind::NotFound).into(), 5),
            (unreadable(ErrorKind::PermissionDenied).into(), 5),
            (unreadable(ErrorKind::InvalidData).into(), 2),
            (ConfigError::NowhereFound { name: "node.toml", places: vec![path()] }.into(), 5),
            (wrong().into(), 2),
            (directory.into(), 5),
            (ConfigError::NotADirectory { path: path(), field: "data_dir", directory: path() }.into(), 2),
            (file.into(), 5),
            (Node::Tls(certificate(ErrorKind::NotFound)).into(), 5),
            (Node::Tls(expired).into(), 5),
            (Node::Tls(open_key).into(), 2),
            (Node::Tls(of_somebody_else()).into(), 2),
            (Node::MetricsToken(token(ErrorKind::NotFound)).into(), 5),
            (Node::MetricsToken(TokenError::Unsound { path: path(), found: 3 }).into(), 2),
            (unformatted.into(), 5),
            (foreign.into(), 2),
            (Signer::Tls(certificate(ErrorKind::PermissionDenied)).into(), 5),
            (Signer::Tls(of_somebody_else()).into(), 2),
            (Signer::StateDir(StateDirError::Missing { path: path() }).into(), 5),
            (Signer::Watermark(not_enrolled).into(), 5),
            (key_file(no_key_file).into(), 5),
            (key_file(open_key_file).into(), 2),
            (Signer::TwoClusters { key: key(), pinned: cluster, found: ClusterId([2; 16]) }.into(), 2),
            (AgentError::Tls(certificate(ErrorKind::NotFound)).into(), 5),
            (AgentError::Guard(unknown).into(), 5),
            (AgentError::NotRegistered { signer, key: key() }.into(), 5),
            (AgentError::NoUnit { unit: unit(), state: "not-found".to_owned() }.into(), 5),
            (AgentError::UnitEnabled { unit: unit() }.into(), 2),
            (AgentError::OtherCluster { pinned: cluster, answered: ClusterId([2; 16]) }.into(), 2),
            (AgentError::OtherTtl { key: key(), configured: 1, registered: 2 }.into(), 2),
        ];
        for (error, exit) in table {
            let (text, code) = (error.to_string(), error.code());
            let error = at_start(error);
            assert_eq!((error.exit() as u8, error.to_string(), error.code()), (exit, text, code));
        }
    }
}
