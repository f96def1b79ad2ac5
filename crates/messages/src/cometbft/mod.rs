//! CometBFT: converts the sign requests of a node (v0.34 to v0.40 and 1.0) to intents.

pub mod chains;
mod check;
mod cosigned;
mod error;
mod proposal;
mod raw_bytes;
mod reply;
mod sign_bytes;
mod signed_before;
mod time;
mod vote;

pub use cosigned::{Cosigned, parse_cosigned};
pub use error::{REQUEST_TEXT_MAX_CHARS, RequestError};
pub use proposal::{ProposalToSign, parse_sign_proposal};
pub use raw_bytes::parse_sign_bytes;
pub use reply::{ERROR_TEXT_MAX_BYTES, ReplyError, RequestKind, error_reply};
pub use sign_bytes::{ExtensionSignBytes, RawSignBytes, SignBytes};
pub use signed_before::claimed_message;
pub use vote::{VoteToSign, parse_sign_vote};
