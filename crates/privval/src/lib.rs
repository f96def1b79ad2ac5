//! The protocol between a CometBFT node and its remote signer, for both sides. A signer uses it to answer a node. A toy
//! chain or a test uses it to act as the node.
//!
//! A node listens on `priv_validator_laddr`, and the signer connects. Over tcp, the bytes are in a
//! [`SecretConnection`], and over noise in a [`NoiseConnection`]. Over a unix socket, they are not encrypted. In each
//! case, they are length-delimited [`Message`]s, one request at a time.
//!
//! This crate has no rules about what may be signed. It knows the format of a vote, but never decides whether to sign
//! it. Without the feature `connection`, it has only the messages and their sign bytes, and no network.

#[cfg(feature = "connection")]
mod address;
#[cfg(feature = "connection")]
mod connection;
#[cfg(feature = "connection")]
mod framing;
mod messages;
#[cfg(feature = "connection")]
mod noise;
#[cfg(feature = "connection")]
mod peer_id;
#[cfg(feature = "connection")]
mod secret_connection;
mod sign_bytes;

#[cfg(feature = "connection")]
pub use address::{Address, AddressError};
#[cfg(feature = "connection")]
pub use connection::{AcceptError, BindError, Connection, DialError, Listener};
#[cfg(feature = "connection")]
pub use framing::{MAX_REQUEST_BYTES, MAX_RESPONSE_BYTES, MessageStream, RecvError, SendError};
pub use messages::{
    BlockId, Message, PartSetHeader, PingRequest, PingResponse, Proposal, PubKeyRequest, PubKeyResponse,
    PublicKey, PublicKeyKind, RemoteSignerError, SignBytesRequest, SignBytesResponse, SignProposalRequest,
    SignVoteRequest, SignedMsgType, SignedProposalResponse, SignedVoteResponse, Timestamp, Vote,
};
#[cfg(feature = "connection")]
pub use noise::{NoiseConnection, NoiseId, NoiseIdError};
#[cfg(feature = "connection")]
pub use peer_id::PeerId;
#[cfg(feature = "connection")]
pub use secret_connection::{HandshakeError, SecretConnection};
pub use sign_bytes::{
    CanonicalExtension, CanonicalProposal, CanonicalVote, SignBytesError, could_be_consensus_message,
    decode_canonical_extension, decode_canonical_proposal, decode_canonical_vote, decode_raw_bytes,
    proposal_sign_bytes, raw_bytes_sign_bytes, vote_extension_sign_bytes, vote_sign_bytes,
};
