//! The protobuf messages of the privval protocol (package `tendermint.privval`), written by hand for prost.
//!
//! One set of types reads all versions from v0.34 to v0.40 and 1.x: unknown fields are skipped, and missing ones become
//! zero. We write exactly the same bytes as the code of a v0.38 node. A field is declared `required` here if Go always
//! writes it, even when it is empty. Only [`PubKeyResponse`] has additional fields, for 1.x.

/// One message of the protocol. A node sends requests, and its signer responses. The numbers are part of the format.
#[derive(Clone, PartialEq, prost::Oneof)]
pub enum Message {
    /// Sent once, at the start.
    #[prost(message, tag = "1")]
    PubKeyRequest(PubKeyRequest),
    #[prost(message, tag = "2")]
    PubKeyResponse(PubKeyResponse),
    #[prost(message, tag = "3")]
    SignVoteRequest(SignVoteRequest),
    #[prost(message, tag = "4")]
    SignedVoteResponse(SignedVoteResponse),
    #[prost(message, tag = "5")]
    SignProposalRequest(SignProposalRequest),
    #[prost(message, tag = "6")]
    SignedProposalResponse(SignedProposalResponse),
    /// Sent when the connection has been idle.
    #[prost(message, tag = "7")]
    PingRequest(PingRequest),
    #[prost(message, tag = "8")]
    PingResponse(PingResponse),
    /// In 1.x and in Celestia: sign these bytes, which are not a consensus message.
    #[prost(message, tag = "9")]
    SignBytesRequest(SignBytesRequest),
    #[prost(message, tag = "10")]
    SignBytesResponse(SignBytesResponse),
}

impl Message {
    /// The message's name in the protocol, for logs and errors.
    pub fn name(&self) -> &'static str {
        match self {
            Self::PubKeyRequest(_) => "PubKeyRequest",
            Self::PubKeyResponse(_) => "PubKeyResponse",
            Self::SignVoteRequest(_) => "SignVoteRequest",
            Self::SignedVoteResponse(_) => "SignedVoteResponse",
            Self::SignProposalRequest(_) => "SignProposalRequest",
            Self::SignedProposalResponse(_) => "SignedProposalResponse",
            Self::PingRequest(_) => "PingRequest",
            Self::PingResponse(_) => "PingResponse",
            Self::SignBytesRequest(_) => "SignBytesRequest",
            Self::SignBytesResponse(_) => "SignBytesResponse",
        }
    }
}

/// The outer message, with one member of the oneof. After decoding, `None` means an unknown message.
#[derive(Clone, PartialEq, prost::Message)]
#[cfg_attr(not(feature = "connection"), allow(dead_code, reason = "only connections send it"))]
pub(crate) struct Envelope {
    #[prost(oneof = "Message", tags = "1, 2, 3, 4, 5, 6, 7, 8, 9, 10")]
    pub(crate) message: Option<Message>,
}

/// Asks for the public key that signs on a chain.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct PubKeyRequest {
    #[prost(string, tag = "1")]
    pub chain_id: String,
}

/// Answers with a key, or with an error and an empty key.
///
/// The answer contains the key twice. Nodes up to v0.40 read `pub_key` and skip unknown fields. Nodes of 1.x read
/// `pub_key_bytes` and `pub_key_type`, and skip `pub_key`.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct PubKeyResponse {
    /// The key. Its `kind` is missing if there is an `error`.
    #[prost(message, required, tag = "1")]
    pub pub_key: PublicKey,
    /// Why there is no key.
    #[prost(message, optional, tag = "2")]
    pub error: Option<RemoteSignerError>,
    #[prost(bytes = "vec", tag = "3")]
    pub pub_key_bytes: Vec<u8>,
    /// The type of the key, with its name in 1.x.
    #[prost(string, tag = "4")]
    pub pub_key_type: String,
}

impl PubKeyResponse {
    pub fn found(pub_key: PublicKey) -> Self {
        let (pub_key_type, pub_key_bytes) = match &pub_key.kind {
            Some(PublicKeyKind::Ed25519(bytes)) => ("ed25519", bytes.clone()),
            Some(PublicKeyKind::Secp256k1(bytes) | PublicKeyKind::Secp256k1Uncompressed(bytes)) => {
                ("secp256k1", bytes.clone())
            }
            Some(PublicKeyKind::MlDsa65(bytes)) => ("ml_dsa_65", bytes.clone()),
            None => ("", Vec::new()),
        };
        Self { pub_key, error: None, pub_key_bytes, pub_key_type: pub_key_type.to_owned() }
    }

    pub fn refused(error: RemoteSignerError) -> Self {
        Self { error: Some(error), ..Self::default() }
    }
}

/// Requests a signature for a vote, and for its extension if it is a precommit for a block.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct SignVoteRequest {
    /// The vote. A request without a vote is malformed and must be refused.
    #[prost(message, optional, tag = "1")]
    pub vote: Option<Vote>,
    #[prost(string, tag = "2")]
    pub chain_id: String,
    /// Since 1.0: whether the node needs no extension signature, because the chain has no vote extensions. Older nodes
    /// never set this, and need one for every precommit for a block.
    #[prost(bool, tag = "3")]
    pub skip_extension_signing: bool,
}

/// The vote with its signatures, or an error with an empty vote.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct SignedVoteResponse {
    /// The node uses only its signature, its extension signature and its timestamp.
    #[prost(message, required, tag = "1")]
    pub vote: Vote,
    /// Why there is no signature. The node does not request this step again.
    #[prost(message, optional, tag = "2")]
    pub error: Option<RemoteSignerError>,
}

impl SignedVoteResponse {
    /// An answer with signatures. It omits the extension, because the node has it. Nodes before v0.40 cut answers at
    /// [`crate::MAX_RESPONSE_BYTES`], and an extension could exceed that.
    pub fn signed(mut vote: Vote) -> Self {
        vote.extension.clear();
        Self { vote, error: None }
    }

    pub fn refused(error: RemoteSignerError) -> Self {
        let vote = Vote { timestamp: Some(Timestamp::GO_ZERO), ..Vote::default() };
        Self { vote, error: Some(error) }
    }
}

#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct SignProposalRequest {
    /// The proposal. A request without a proposal is malformed and must be refused.
    #[prost(message, optional, tag = "1")]
    pub proposal: Option<Proposal>,
    #[prost(string, tag = "2")]
    pub chain_id: String,
}

/// The proposal with its signature, or an error with an empty proposal.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct SignedProposalResponse {
    /// The node uses only its signature. Unlike for a vote, it ignores the timestamp.
    #[prost(message, required, tag = "1")]
    pub proposal: Proposal,
    /// Why there is no signature. The node does not request this step again.
    #[prost(message, optional, tag = "2")]
    pub error: Option<RemoteSignerError>,
}

impl SignedProposalResponse {
    pub fn signed(proposal: Proposal) -> Self {
        Self { proposal, error: None }
    }

    pub fn refused(error: RemoteSignerError) -> Self {
        let proposal = Proposal { timestamp: Some(Timestamp::GO_ZERO), ..Proposal::default() };
        Self { proposal, error: Some(error) }
    }
}

#[derive(Clone, Copy, PartialEq, Eq, prost::Message)]
pub struct PingRequest {}

#[derive(Clone, Copy, PartialEq, Eq, prost::Message)]
pub struct PingResponse {}

/// Requests a signature for any bytes. Two protocols use the same number for this message. `SignBytes` of 1.x has only
/// `value`, and `SignRawBytes` of Celestia has all three fields.
///
/// All fields are bytes here, so that a text that is not UTF-8 also gets an answer.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct SignBytesRequest {
    /// 1.x: the bytes to sign, unchanged. Celestia: the chain ID.
    #[prost(bytes = "vec", tag = "1")]
    pub value: Vec<u8>,
    /// Celestia: the bytes to sign, in the format of [`crate::raw_bytes_sign_bytes`].
    #[prost(bytes = "vec", tag = "2")]
    pub raw_bytes: Vec<u8>,
    /// Celestia: a name for the purpose of the bytes.
    #[prost(bytes = "vec", tag = "3")]
    pub unique_id: Vec<u8>,
}

/// The signature, or an error.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct SignBytesResponse {
    /// Empty when `error` is present.
    #[prost(bytes = "vec", tag = "1")]
    pub signature: Vec<u8>,
    /// Why there is no signature. The node does not ask again.
    #[prost(message, optional, tag = "2")]
    pub error: Option<RemoteSignerError>,
}

impl SignBytesResponse {
    pub fn signed(signature: Vec<u8>) -> Self {
        Self { signature, error: None }
    }

    pub fn refused(error: RemoteSignerError) -> Self {
        Self { signature: Vec::new(), error: Some(error) }
    }
}

/// A final refusal: the node does not request this step again.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct RemoteSignerError {
    /// Any value: nodes never use it.
    #[prost(int32, tag = "1")]
    pub code: i32,
    /// The text for the node's log.
    #[prost(string, tag = "2")]
    pub description: String,
}

#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct PublicKey {
    /// `None` for an unknown type.
    #[prost(oneof = "PublicKeyKind", tags = "1, 2, 3, 4")]
    pub kind: Option<PublicKeyKind>,
}

impl PublicKey {
    pub fn ed25519(bytes: [u8; 32]) -> Self {
        Self { kind: Some(PublicKeyKind::Ed25519(bytes.to_vec())) }
    }
}

/// The key types of v0.38, one of Polygon's fork, and one of v0.40.
#[derive(Clone, PartialEq, Eq, prost::Oneof)]
pub enum PublicKeyKind {
    /// 32 bytes.
    #[prost(bytes, tag = "1")]
    Ed25519(Vec<u8>),
    /// 33 bytes, compressed.
    #[prost(bytes, tag = "2")]
    Secp256k1(Vec<u8>),
    /// 65 bytes. Only Polygon's fork has this type under this number.
    #[prost(bytes, tag = "3")]
    Secp256k1Uncompressed(Vec<u8>),
    /// 1,952 bytes.
    #[prost(bytes, tag = "4")]
    MlDsa65(Vec<u8>),
}

/// Which step of a round a message belongs to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, prost::Enumeration)]
#[repr(i32)]
pub enum SignedMsgType {
    /// Not set; never signable.
    Unknown = 0,
    /// First vote of a round.
    Prevote = 1,
    /// Second vote of a round. Only this vote can have an extension.
    Precommit = 2,
    Proposal = 32,
}

/// A prevote or a precommit.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct Vote {
    /// A [`SignedMsgType`] as received. `msg_type()` returns `Unknown` for an unknown number.
    #[prost(enumeration = "SignedMsgType", tag = "1")]
    pub msg_type: i32,
    /// Starts at 1 on a chain, but a message can contain any value.
    #[prost(int64, tag = "2")]
    pub height: i64,
    /// Starts at 0.
    #[prost(int32, tag = "3")]
    pub round: i32,
    /// Empty for a vote for no block.
    #[prost(message, required, tag = "4")]
    pub block_id: BlockId,
    /// Absent reads as [`Timestamp::GO_ZERO`].
    #[prost(message, optional, tag = "5")]
    pub timestamp: Option<Timestamp>,
    /// First 20 bytes of the SHA-256 of the public key. Not signed.
    #[prost(bytes = "vec", tag = "6")]
    pub validator_address: Vec<u8>,
    /// Not signed.
    #[prost(int32, tag = "7")]
    pub validator_index: i32,
    /// 64 bytes once signed.
    #[prost(bytes = "vec", tag = "8")]
    pub signature: Vec<u8>,
    /// Since v0.38, what the application adds to a precommit for a block.
    #[prost(bytes = "vec", tag = "9")]
    pub extension: Vec<u8>,
    /// Present in every signed precommit for a block, even if the extension is empty. Never present otherwise.
    #[prost(bytes = "vec", tag = "10")]
    pub extension_signature: Vec<u8>,
    /// `non_rp_extension` of Polygon's fork: a second extension, which is signed without height, round or chain ID.
    #[prost(bytes = "vec", tag = "11")]
    pub bare_extension: Vec<u8>,
    /// In that fork, it is present together with `extension_signature`.
    #[prost(bytes = "vec", tag = "12")]
    pub bare_extension_signature: Vec<u8>,
}

impl Vote {
    /// Whether a signer must add an extension signature: only for a precommit for a block. In any other vote, it would
    /// make the node panic. A request can still state that none is needed: [`SignVoteRequest::skip_extension_signing`].
    pub fn needs_extension_signature(&self) -> bool {
        self.msg_type() == SignedMsgType::Precommit && !self.block_id.is_nil()
    }
}

#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct Proposal {
    /// A [`SignedMsgType`] as received. The signed bytes always contain `Proposal`.
    #[prost(enumeration = "SignedMsgType", tag = "1")]
    pub msg_type: i32,
    /// Starts at 1 on a chain, but a message can contain any value.
    #[prost(int64, tag = "2")]
    pub height: i64,
    /// Starts at 0.
    #[prost(int32, tag = "3")]
    pub round: i32,
    /// The round whose prevotes lock this block, or -1.
    #[prost(int32, tag = "4")]
    pub pol_round: i32,
    #[prost(message, required, tag = "5")]
    pub block_id: BlockId,
    /// Absent reads as [`Timestamp::GO_ZERO`].
    #[prost(message, optional, tag = "6")]
    pub timestamp: Option<Timestamp>,
    /// 64 bytes once signed.
    #[prost(bytes = "vec", tag = "7")]
    pub signature: Vec<u8>,
}

/// Identifies a block: its hash, and the hash of its parts.
#[derive(Clone, PartialEq, Eq, Hash, prost::Message)]
pub struct BlockId {
    /// 32 bytes, or empty for no block.
    #[prost(bytes = "vec", tag = "1")]
    pub hash: Vec<u8>,
    /// Zero for no block.
    #[prost(message, required, tag = "2")]
    pub part_set_header: PartSetHeader,
}

impl BlockId {
    /// Whether this means "no block": all its fields are empty.
    pub fn is_nil(&self) -> bool {
        self.hash.is_empty() && self.part_set_header.total == 0 && self.part_set_header.hash.is_empty()
    }
}

/// The number of parts of a block, and their root hash.
#[derive(Clone, PartialEq, Eq, Hash, prost::Message)]
pub struct PartSetHeader {
    #[prost(uint32, tag = "1")]
    pub total: u32,
    /// 32 bytes, or empty.
    #[prost(bytes = "vec", tag = "2")]
    pub hash: Vec<u8>,
}

/// A moment since the Unix epoch.
#[derive(Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord, prost::Message)]
pub struct Timestamp {
    /// Seconds, negative before 1970.
    #[prost(int64, tag = "1")]
    pub seconds: i64,
    /// 0 to 999,999,999, counted forward from `seconds`.
    #[prost(int32, tag = "2")]
    pub nanos: i32,
}

impl Timestamp {
    /// Midnight of the first day of year 1. In Go, this is the value of an unset time.
    pub const GO_ZERO: Self = Self { seconds: -62_135_596_800, nanos: 0 };
}

#[cfg(test)]
#[path = "messages_tests.rs"]
mod tests;
