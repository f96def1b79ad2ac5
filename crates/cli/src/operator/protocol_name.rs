//! The protocol of a key, and its public key, as operators write them.

use crate::base::error::CliError;
use clap::ValueEnum;
use interlock_core::PublicKey;
use interlock_messages::tezos;
use interlock_signer::parse_public_key;
use serde::{Deserialize, Serialize};

/// Bytes of a compressed BLS12-381 public key, as Ethereum writes it.
const BLS_PUBLIC_KEY_BYTES: usize = 48;

/// The rules that a key's messages follow.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, ValueEnum, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum ProtocolName {
    /// Proposals, prevotes, precommits
    #[default]
    Cometbft,
    /// Blocks and attestations
    Ethereum,
    /// Blocks, preattestations, attestations
    Tezos,
    /// Up to three numbers, compared in order
    Generic,
}

impl ProtocolName {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Cometbft => "cometbft",
            Self::Ethereum => "ethereum",
            Self::Tezos => "tezos",
            Self::Generic => "generic",
        }
    }
}

/// Errors never repeat the text, because it may be a private key.
pub(crate) fn public_key(protocol: ProtocolName, text: &str) -> Result<Vec<u8>, CliError> {
    let wrong = |problem: String| CliError::PublicKey(problem);
    let expected = match protocol {
        ProtocolName::Cometbft => {
            return parse_public_key(text)
                .map(|key| key.as_bytes().to_vec())
                .map_err(|error| wrong(error.to_string()));
        }
        ProtocolName::Ethereum => Some(BLS_PUBLIC_KEY_BYTES),
        // Hex digits of any length were accepted before bakers could sign.
        ProtocolName::Tezos if hex::decode(text.trim()).is_err() => {
            let key = text.parse::<tezos::PublicKey>();
            return key.map(|key| key.as_bytes().to_vec()).map_err(|error| wrong(error.to_string()));
        }
        ProtocolName::Tezos | ProtocolName::Generic => None,
    };
    let digits = text.trim();
    let bytes = hex::decode(digits.strip_prefix("0x").unwrap_or(digits));
    let bytes = bytes.map_err(|_| wrong("use hex digits, two for each byte".to_owned()))?;
    let len = bytes.len();
    match expected {
        Some(expected) if expected != len => Err(wrong(format!("it has {len} bytes, not {expected}"))),
        _ => PublicKey::new(&bytes).map(|_| bytes).map_err(|error| wrong(error.to_string())),
    }
}
