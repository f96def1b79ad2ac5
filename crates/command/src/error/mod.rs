//! The errors of a signer's commands and of the shared parts, with their codes and texts.

pub mod classify;
pub mod codes;
pub(crate) mod report;
pub mod start;

use crate::config::ConfigError;
use classify::{enroll_code, ethereum_code, signer_code};
use codes::{Code, Exit};
use interlock_signer::{EnrollError, EthereumError, WatermarkLost};
use std::path::PathBuf;

/// An error that ends a command.
pub trait Failure: std::error::Error {
    fn code(&self) -> &'static Code;

    /// Whether systemd must retry the start of a service, although the code alone would prevent that.
    fn is_retried(&self) -> bool;

    /// Whether the command did its work, and has already printed what it found.
    fn is_finding(&self) -> bool {
        false
    }

    /// The exit code of the process.
    fn exit(&self) -> Exit {
        if self.is_retried() { Exit::Failed } else { self.code().exit }
    }

    /// What the operator can do.
    fn hint(&self) -> String {
        let again = if self.is_retried() { "; systemd retries the start until then" } else { "" };
        format!("{}{again}", self.code().hint)
    }
}

/// Why a command of a signer failed, or a part that all commands share.
#[derive(Debug, thiserror::Error, derive_more::From)]
pub enum CommandError {
    #[error(transparent)]
    Config(#[from] ConfigError),
    #[error("{argument} {value:?}: {problem}")]
    Argument { argument: &'static str, value: String, problem: String },
    #[error("{}: {problem}", path.display())]
    InputFile { path: PathBuf, problem: String },
    #[error("{refused} of {keys} keys were refused, as listed above")]
    SomeRefused { refused: usize, keys: usize },
    #[error("cannot enroll: {0}")]
    #[from(EnrollError)]
    Enroll(#[source] Box<EnrollError>),
    #[error("cannot start the signer: {0}")]
    #[from(interlock_signer::StartError)]
    Signer(#[source] Box<interlock_signer::StartError>),
    #[error("Ethereum signer: {0}")]
    #[from(EthereumError)]
    Ethereum(#[source] Box<EthereumError>),
    #[error("the signer stopped: {0}")]
    SignerStopped(#[source] WatermarkLost),
    #[error("--otlp-endpoint: {0}")]
    Export(#[source] interlock_telemetry::otlp::ExportError),
    #[error("cannot wait for signals: {0}")]
    Signals(#[source] std::io::Error),
    #[error("{wrong} check(s) failed, as listed above")]
    DoctorFound { wrong: usize },
    #[error("cannot write into {}: {source}", path.display())]
    CannotWrite { path: PathBuf, source: std::io::Error },
    #[error("cannot write the result: {0}")]
    Output(#[source] std::io::Error),
    /// An error at the start of a service that may disappear without a change by an operator.
    #[error("{0}")]
    NotReady(#[source] Box<Self>),
}

impl Failure for CommandError {
    fn code(&self) -> &'static Code {
        match self {
            Self::Config(error) => error.code(),
            Self::Argument { .. } => &codes::BAD_ARGUMENT,
            Self::InputFile { .. } => &codes::INPUT_FILE_WRONG,
            Self::SomeRefused { .. } => &codes::SOME_KEYS_REFUSED,
            Self::Enroll(error) => enroll_code(error),
            Self::Signer(error) => signer_code(error),
            Self::Ethereum(error) => ethereum_code(error),
            Self::Export(_) => &codes::EXPORT_WRONG,
            Self::Signals(_) | Self::SignerStopped(_) => &codes::SIGNER_FAILED,
            Self::DoctorFound { .. } => &codes::DOCTOR_FOUND,
            Self::CannotWrite { .. } => &codes::WRITE_FAILED,
            Self::Output(_) => &codes::OUTPUT_FAILED,
            Self::NotReady(error) => error.code(),
        }
    }

    fn is_retried(&self) -> bool {
        matches!(self, Self::NotReady(_))
    }
}
