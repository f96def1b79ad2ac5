//! Why a sign request is refused before any rule checks it.

use super::request::REQUEST_MAX_BYTES;
use super::signing_root::SigningRoot;
use interlock_core::Digest;

/// Most characters that an error keeps of a text from a request.
const TEXT_MAX_CHARS: usize = 64;

/// Why nothing is signed. Neither the guard cluster nor a key was asked.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum RequestError {
    /// Longer than any message of the protocol.
    #[error("the request has {bytes} bytes, the limit is {REQUEST_MAX_BYTES}")]
    TooLong { bytes: usize },
    /// Not JSON, or a field is missing that every request has.
    #[error("malformed sign request: {reason}")]
    Malformed { reason: String },
    #[error("unknown request type {found:?}")]
    UnknownType { found: String },
    /// An unknown fork, or a fork without this message.
    #[error("{field}.version is {found:?}, expected {expected}")]
    UnknownVersion {
        field: &'static str,
        /// As received, but shortened; empty if it is missing.
        found: String,
        expected: &'static str,
    },
    /// A field is missing that this type of request needs.
    #[error("the request has no {field}")]
    Incomplete { field: &'static str },
    /// A part of the message is missing, or violates the specification.
    #[error("{place}: {reason}")]
    Field {
        /// For example `attestation.target.epoch`.
        place: String,
        reason: String,
    },
    /// The client stated the signing root of another message.
    #[error("signingRoot is 0x{given}, but the message has {computed}")]
    SigningRoot { given: Digest, computed: SigningRoot },
    /// The client uses another network than the keys. Both values are genesis validators roots.
    #[error("the request is for the network 0x{asked}, but the keys are for 0x{ours}")]
    OtherNetwork { ours: Digest, asked: Digest },
    /// The client does not know the fork of the message's epoch, or its date.
    #[error(
        "fork version 0x{} does not fit epoch {epoch}: Gloas begins at epoch {gloas_epoch}. Upgrade the client. If the \
        network moved the fork, set gloas_epoch in [ethereum] of signer.toml",
        hex::encode(version)
    )]
    OtherFork { version: [u8; 4], epoch: u64, gloas_epoch: u64 },
    #[error("the path must end with a public key of 48 bytes in hex digits")]
    NoPublicKey,
}

impl RequestError {
    /// Status code of the answer, as in Web3Signer.
    pub fn status(&self) -> u16 {
        match self {
            Self::NoPublicKey => 404,
            Self::OtherNetwork { .. } | Self::OtherFork { .. } => 412,
            Self::TooLong { .. } => 413,
            Self::Malformed { .. }
            | Self::UnknownType { .. }
            | Self::UnknownVersion { .. }
            | Self::Incomplete { .. }
            | Self::Field { .. }
            | Self::SigningRoot { .. } => 400,
        }
    }

    pub(super) fn malformed(error: serde_json::Error) -> Self {
        Self::Malformed { reason: error.to_string() }
    }
}

pub(super) fn shortened(text: &str) -> String {
    text.chars().take(TEXT_MAX_CHARS).collect()
}
