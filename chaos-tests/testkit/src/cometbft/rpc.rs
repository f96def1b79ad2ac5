//! The few RPC queries that the tests send to a node.

use std::io;
use std::net::SocketAddr;

use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use serde_json::Value;

use crate::http;
use crate::json::{self, JsonError};

/// Why a node gave no usable answer.
#[derive(Debug, thiserror::Error)]
pub enum RpcError {
    /// No connection, or it broke.
    #[error("http://{address}{path}: {source}")]
    Connection { address: SocketAddr, path: String, source: io::Error },
    /// The answer is not HTTP with a JSON body.
    #[error("http://{address}{path}: answer is not JSON over HTTP: {answer}")]
    Malformed {
        address: SocketAddr,
        path: String,
        /// The start of the answer.
        answer: String,
    },
    /// The node answered with an error.
    #[error("http://{address}{path}: the node says {error}")]
    Refused { address: SocketAddr, path: String, error: String },
    /// The answer lacks something.
    #[error(transparent)]
    Shape(#[from] JsonError),
    /// A signature is not base64.
    #[error("the signature in the commit of height {height} is not base64")]
    Signature { height: u64 },
    /// The commit of this height is not final yet.
    #[error("the commit of height {height} is not canonical yet")]
    NotCanonical { height: u64 },
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Status {
    /// Its newest committed height; 0 before the first block.
    pub height: u64,
    /// Whether it is still replaying blocks.
    pub catching_up: bool,
}

/// What a node says about itself. An application need not give a name or a version.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Program {
    pub cometbft: String,
    pub application: String,
}

/// The vote of a validator in a commit (CometBFT `BlockIDFlag`).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum VoteFlag {
    /// The commit does not contain its vote.
    Absent,
    /// It voted for the block.
    Block,
    /// It voted nil.
    Nil,
}

/// A validator's entry in a commit.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CommitVote {
    pub flag: VoteFlag,
    /// Its address in upper-case hex; empty if its vote is missing.
    pub address: String,
    /// Its signature; empty if its vote is missing.
    pub signature: Vec<u8>,
}

/// What the slashing module of the Cosmos SDK knows about a validator.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct SigningInfo {
    /// How many commits it has counted.
    pub blocks: u64,
    /// How many of them lack its vote, within the window of the chain.
    pub missed: u64,
    pub was_jailed: bool,
}

impl SigningInfo {
    /// Decodes `cosmos.slashing.v1beta1.ValidatorSigningInfo`.
    fn decode(bytes: &[u8]) -> Option<Self> {
        let mut bytes = bytes.iter();
        let mut info = Self::default();
        while let Some(tag) = bytes.next() {
            let number = varint(&mut bytes)?;
            match tag >> 3 {
                3 => info.blocks = number,
                // `jailed_until`. The time 0 has no bytes.
                4 => info.was_jailed = number > 0,
                6 => info.missed = number,
                _ => {}
            }
            // The number was a length.
            if tag & 7 == 2 {
                bytes = bytes.as_slice().get(usize::try_from(number).ok()?..)?.iter();
            }
        }
        Some(info)
    }
}

fn varint(bytes: &mut std::slice::Iter<'_, u8>) -> Option<u64> {
    let byte = u64::from(*bytes.next()?);
    Some(if byte < 0x80 { byte } else { byte & 0x7f | varint(bytes)? << 7 })
}

/// The RPC endpoint of one node.
#[derive(Debug, Clone, Copy)]
pub struct Rpc {
    address: SocketAddr,
}

impl Rpc {
    pub fn new(address: SocketAddr) -> Self {
        Self { address }
    }

    pub fn address(&self) -> SocketAddr {
        self.address
    }

    pub fn status(&self) -> Result<Status, RpcError> {
        let result = self.ask("/status")?;
        Ok(Status {
            height: json::number(&result, "/sync_info/latest_block_height")?,
            catching_up: json::truth(&result, "/sync_info/catching_up")?,
        })
    }

    pub fn program(&self) -> Result<Program, RpcError> {
        let cometbft = json::text(&self.ask("/status")?, "/node_info/version")?.to_owned();
        let about = self.ask("/abci_info")?;
        let words = ["/response/data", "/response/version"].map(|word| json::text(&about, word).ok());
        // The example application of CometBFT has JSON in place of its name.
        let words: Vec<&str> = words.into_iter().flatten().filter(|word| !word.starts_with('{')).collect();
        Ok(Program { cometbft, application: words.join(" ") })
    }

    /// The address of the validator that made the block at `height`, in upper-case hex.
    pub fn proposer(&self, height: u64) -> Result<String, RpcError> {
        let result = self.ask(&format!("/commit?height={height}"))?;
        Ok(json::text(&result, "/signed_header/header/proposer_address")?.to_owned())
    }

    /// The canonical commit of `height`, with one entry per validator. An error if a later height has not made it final
    /// yet.
    pub fn commit(&self, height: u64) -> Result<Vec<CommitVote>, RpcError> {
        let result = self.ask(&format!("/commit?height={height}"))?;
        if !json::truth(&result, "/canonical")? {
            return Err(RpcError::NotCanonical { height });
        }
        let signatures = json::array(&result, "/signed_header/commit/signatures")?;
        signatures.iter().map(|signature| commit_vote(signature, height)).collect()
    }

    /// The evidence in the block at `height`, each entry as JSON text.
    pub fn evidence(&self, height: u64) -> Result<Vec<String>, RpcError> {
        let result = self.ask(&format!("/block?height={height}"))?;
        let shown = json::number(&result, "/block/header/height")?;
        if shown != height {
            let answer = format!("block {shown} instead of {height}");
            return Err(RpcError::Malformed { address: self.address, path: "/block".into(), answer });
        }
        let items = json::array(&result, "/block/evidence/evidence")?;
        Ok(items.iter().map(Value::to_string).collect())
    }

    /// The record of a validator after the block at `height`. `address` is hex.
    pub fn signing_info(&self, address: &str, height: u64) -> Result<SigningInfo, RpcError> {
        let path = format!("/abci_query?path=%22/store/slashing/key%22&data=0x0114{address}&height={height}");
        let result = self.ask(&path)?;
        let bytes = BASE64.decode(json::text(&result, "/response/value")?).ok();
        let info = bytes.as_deref().and_then(SigningInfo::decode);
        info.ok_or_else(|| RpcError::Malformed { address: self.address, path, answer: result.to_string() })
    }

    fn ask(&self, path: &str) -> Result<Value, RpcError> {
        let Self { address } = *self;
        let page = http::get(address, path).map_err(|source| RpcError::Connection {
            address,
            path: path.to_owned(),
            source,
        })?;
        // An error of the node is also JSON, but has another status.
        let mut document: Value = serde_json::from_str(&page.body).map_err(|_| RpcError::Malformed {
            address,
            path: path.to_owned(),
            answer: format!("{}: {}", page.status, page.body.chars().take(400).collect::<String>()),
        })?;
        match document.get_mut("result").map(Value::take) {
            Some(result) => Ok(result),
            None => {
                let error = document.get("error").unwrap_or(&document).to_string();
                Err(RpcError::Refused { address, path: path.to_owned(), error })
            }
        }
    }
}

fn commit_vote(signature: &Value, height: u64) -> Result<CommitVote, RpcError> {
    let flag = match json::number(signature, "/block_id_flag")? {
        1 => VoteFlag::Absent,
        2 => VoteFlag::Block,
        3 => VoteFlag::Nil,
        _ => return Err(RpcError::Signature { height }),
    };
    if flag == VoteFlag::Absent {
        return Ok(CommitVote { flag, address: String::new(), signature: Vec::new() });
    }
    let bytes = BASE64.decode(json::text(signature, "/signature")?);
    Ok(CommitVote {
        flag,
        address: json::text(signature, "/validator_address")?.to_owned(),
        signature: bytes.map_err(|_| RpcError::Signature { height })?,
    })
}
