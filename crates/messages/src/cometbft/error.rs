//! Why a request is refused before any approval rule checks it.

use interlock_core::ChainId;

/// Maximum number of characters that an error repeats from a text in the request.
pub const REQUEST_TEXT_MAX_CHARS: usize = 64;

/// Why a sign request is malformed, or for another chain. No approval was requested, and nothing was signed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum RequestError {
    /// A field is missing that every node sends. With an empty or zero value, the signer might sign something else.
    #[error("the request has no {field}; it is not from a CometBFT node of v0.34 to 1.0")]
    Missing { field: &'static str },
    #[error(
        "the validator node uses chain {asked:?}, but this key is for chain \"{ours}\"; check priv_validator_laddr"
    )]
    WrongChain {
        ours: ChainId,
        /// The chain in the request, cut to [`REQUEST_TEXT_MAX_CHARS`].
        asked: String,
    },
    #[error("the message has type {found}, not {expected}")]
    WrongType { found: i32, expected: &'static str },
    #[error("height {height} is not positive")]
    HeightNotPositive { height: i64 },
    #[error("round {round} is negative")]
    NegativeRound { round: i32 },
    /// The value is neither a round nor -1, which means none.
    #[error("proof-of-lock round {pol_round} is below -1")]
    BadPolRound { pol_round: i32 },
    /// The block ID is neither complete nor empty.
    #[error(
        "the block id has a hash of {hash_len} bytes, {total} parts and a parts hash of {parts_hash_len} bytes; \
         expected 32, at least 1, 32, or for a nil vote all zero"
    )]
    MalformedBlockId { hash_len: usize, total: u32, parts_hash_len: usize },
    #[error("the proposal has no block")]
    ProposalWithoutBlock,
    /// Protobuf cannot express this time.
    #[error("the timestamp ({seconds} s, {nanos} ns) is outside the years 1 to 9999")]
    BadTimestamp { seconds: i64, nanos: i32 },
    /// `SignBytes` of 1.x.
    #[error("SignBytes is refused: the bytes could be a vote without an approval")]
    AnyBytes,
    /// Celestia's name for the purpose of the raw bytes must be text.
    #[error("the unique ID of the raw bytes is not UTF-8 text")]
    UniqueIdNotText,
    /// Only a precommit for a block can have an extension. An extension signature for any other vote makes the node
    /// panic.
    #[error("a {what} has an extension of {extension_len} bytes; only a precommit for a block can have one")]
    UnexpectedExtension { what: &'static str, extension_len: usize },
    #[error("the second vote extension has the form of a vote or a proposal; check the validator node")]
    BareExtensionLikeVote,
}
