//! The slashing protection interchange format, version 5 (EIP-3076). With such files, clients and Interlock tell each
//! other what a key has signed.
//!
//! The parser is strict where a tolerant one could allow too many signatures. An invalid number, a root of another
//! network, another version or a repeated field makes the whole file invalid. Unknown fields are ignored, as the schema
//! allows. If several records have the same public key, all of them count. When a key manager deletes keys, its answer
//! contains such a file as text. This answer can be read, too.
//!
//! Claims follow the advice of EIP-3076 for minimal databases: they have the maxima of each key, and no signing roots.
//! [`HistoryClaims`] keeps nothing else, because the history of thousands of keys has hundreds of megabytes.

mod read;

use interlock_core::ethereum::{AttestationMark, BlockMark, EthereumClaim, EthereumRecord};
use interlock_core::{Digest, PublicKey};
use interlock_document::JsonError;
use serde::Serialize;
use std::collections::BTreeMap;
use std::fmt::Display;
use std::io::Read;

/// The version that Interlock reads and writes.
pub const FORMAT_VERSION: &str = "5";

type Claims = BTreeMap<PublicKey, EthereumClaim>;

/// Why a file is refused. Nothing in it was used.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum InterchangeError {
    /// Not JSON, or a field is missing, repeated or of another type.
    #[error("the file is not a slashing protection interchange of version {FORMAT_VERSION}: {reason}")]
    Shape { reason: JsonError },
    #[error("metadata.interchange_format_version is {found:?}, but this release reads {FORMAT_VERSION:?}")]
    Version { found: String },
    #[error(
        "the file is for another network: its genesis_validators_root is {found}, but the keys are for {ours}"
    )]
    OtherNetwork { ours: Digest, found: Digest },
    /// Not a decimal number below 2^64. The format requires quotes, and only digits.
    #[error("{field} is {found:?}, expected a number below 2^64 in plain digits")]
    Number {
        /// Which field, such as `data[0].signed_blocks[2].slot`.
        field: String,
        found: String,
    },
    #[error("{field} is not 0x and {bytes} bytes in hexadecimal")]
    Hexadecimal {
        /// Which field, such as `data[0].pubkey`.
        field: String,
        /// The text in the file. The error does not print it, because it may be a private key in the wrong place.
        found: String,
        bytes: usize,
    },
}

impl InterchangeError {
    /// Puts the name of the outer field before the field in this error.
    fn inside(mut self, place: &str) -> Self {
        if let Self::Number { field, .. } | Self::Hexadecimal { field, .. } = &mut self {
            field.insert_str(0, place);
        }
        self
    }
}

/// What the keys of a file may have signed: the maxima of each key, over all its records. In a valid attestation, the
/// source is never after the target. If a file has a source after every target, the target is raised to it. So the
/// claim is valid, and excludes no less.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HistoryClaims {
    genesis_validators_root: Digest,
    claims: Claims,
}

impl HistoryClaims {
    /// Reads a file of any length. Memory is needed only for the keys, not for the file.
    pub fn read(mut source: impl Read) -> Result<Self, InterchangeError> {
        read::read(&mut source)
    }

    /// Returns the claims if they are for the network of our keys.
    pub fn of_network(self, ours: Digest) -> Result<Claims, InterchangeError> {
        let found = self.genesis_validators_root;
        if found == ours { Ok(self.claims) } else { Err(InterchangeError::OtherNetwork { ours, found }) }
    }
}

/// A file for other programs.
#[derive(Serialize)]
pub struct Interchange {
    metadata: Metadata,
    data: Vec<Record>,
}

#[derive(Serialize)]
struct Metadata {
    interchange_format_version: &'static str,
    genesis_validators_root: String,
}

#[derive(Serialize)]
struct Record {
    pubkey: String,
    signed_blocks: Vec<Block>,
    signed_attestations: Vec<Attestation>,
}

#[derive(Serialize)]
struct Block {
    slot: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    signing_root: Option<String>,
}

#[derive(Serialize)]
struct Attestation {
    source_epoch: String,
    target_epoch: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    signing_root: Option<String>,
}

impl Interchange {
    /// Creates a file that says what these keys may have signed here.
    pub fn of_records<'a>(
        genesis_validators_root: Digest,
        records: impl IntoIterator<Item = (&'a PublicKey, &'a EthereumRecord)>,
    ) -> Self {
        let metadata = Metadata {
            interchange_format_version: FORMAT_VERSION,
            genesis_validators_root: prefixed(genesis_validators_root),
        };
        Self { metadata, data: records.into_iter().map(|(key, record)| to_record(key, record)).collect() }
    }

    pub fn to_json(&self) -> String {
        serde_json::to_string_pretty(self).expect("strings and lists have an encoding")
    }
}

fn to_record(key: &PublicKey, record: &EthereumRecord) -> Record {
    let block = |block: &BlockMark| Block {
        slot: block.slot.to_string(),
        signing_root: block.signing_root.map(prefixed),
    };
    let attestation = |attestation: &AttestationMark| Attestation {
        source_epoch: attestation.source_epoch.to_string(),
        target_epoch: attestation.target_epoch.to_string(),
        signing_root: attestation.signing_root.map(prefixed),
    };
    Record {
        pubkey: prefixed(hex::encode(key.as_bytes())),
        signed_blocks: record.block.iter().map(block).collect(),
        signed_attestations: record.attestation.iter().map(attestation).collect(),
    }
}

fn prefixed(hexadecimal: impl Display) -> String {
    format!("0x{hexadecimal}")
}

#[cfg(test)]
mod tests {
    use super::*;
    use interlock_core::ethereum::ClaimedEpochs;
    use interlock_messages::ethereum::PUBLIC_KEY_BYTES;

    #[test]
    fn all_records_of_a_key_count() {
        let key = "07".repeat(PUBLIC_KEY_BYTES);
        let text = serde_json::json!({
            "metadata": {
                "interchange_format_version": FORMAT_VERSION,
                "genesis_validators_root": format!("0x{}", "04".repeat(32)),
            },
            "data": [
                {
                    "pubkey": format!("0x{key}"),
                    "signed_blocks": [],
                    "signed_attestations": [{ "source_epoch": "7", "target_epoch": "9" }],
                },
                {
                    "pubkey": format!("0x{key}"),
                    "signed_blocks": [{ "slot": "50" }],
                    "signed_attestations": [{ "source_epoch": "3", "target_epoch": "4" }],
                },
            ],
        });
        let history = HistoryClaims::read(text.to_string().as_bytes()).unwrap();
        let claims = history.of_network(Digest([4; 32])).unwrap();
        let epochs = Some(ClaimedEpochs { source_epoch: 7, target_epoch: 9 });
        let key = PublicKey::new(&[7; PUBLIC_KEY_BYTES]).unwrap();
        assert_eq!(claims, BTreeMap::from([(key, EthereumClaim { slot: Some(50), epochs })]));
    }
}
