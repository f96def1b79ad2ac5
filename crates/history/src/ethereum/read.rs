//! Reads an interchange file as a stream. Only the maxima of each key are kept, so a file has no size limit.
//!
//! The answer of a key manager has the whole file in one string, which stays in memory.

use super::{Claims, FORMAT_VERSION, HistoryClaims, InterchangeError};
use interlock_core::ethereum::{ClaimedEpochs, EthereumClaim};
use interlock_core::{Digest, PublicKey};
use interlock_document::{JsonError, json_stream};
use interlock_messages::ethereum::PUBLIC_KEY_BYTES;
use serde::de::{DeserializeOwned, Error as _, IgnoredAny, MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer};
use std::collections::BTreeSet;
use std::fmt;
use std::io::Read;

/// Most names of fields in the outermost object that are stored. An interchange file has two.
const NAMES_MAX: usize = 100;

pub(super) fn read(source: &mut dyn Read) -> Result<HistoryClaims, InterchangeError> {
    let parsed = json_stream(source, |parser, names| parser.deserialize_map(Outermost { names }));
    let (metadata, data) = match parsed.map_err(|reason| InterchangeError::Shape { reason })? {
        FileOrReply::Reply(text) => return read(&mut text.as_bytes()),
        FileOrReply::File(metadata, data) => (metadata, data),
    };
    if metadata.interchange_format_version != FORMAT_VERSION {
        return Err(InterchangeError::Version { found: metadata.interchange_format_version });
    }
    let network = bytes("metadata.genesis_validators_root", metadata.genesis_validators_root)?;
    Ok(HistoryClaims { genesis_validators_root: Digest(network), claims: data.maxima("data")? })
}

#[derive(Deserialize)]
struct Metadata {
    interchange_format_version: String,
    genesis_validators_root: String,
}

enum FileOrReply {
    File(Metadata, List<Record>),
    /// The answer of a key manager that deleted keys.
    Reply(String),
}

/// Reads the outermost object, and collects the names of its fields.
struct Outermost<'a> {
    names: &'a mut BTreeSet<String>,
}

impl<'de> Visitor<'de> for Outermost<'_> {
    type Value = FileOrReply;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an interchange file")
    }

    fn visit_map<M: MapAccess<'de>>(self, mut map: M) -> Result<FileOrReply, M::Error> {
        let mut metadata = None;
        let mut data = None;
        let mut reply = None;
        while let Some(name) = map.next_key::<String>()? {
            if self.names.len() < NAMES_MAX {
                self.names.insert(name.clone());
            }
            match name.as_str() {
                "metadata" if metadata.is_some() => return Err(M::Error::duplicate_field("metadata")),
                "metadata" => metadata = Some(map.next_value()?),
                "data" if data.is_some() => return Err(M::Error::duplicate_field("data")),
                "data" => data = Some(map.next_value()?),
                "slashing_protection" if reply.is_some() => {
                    return Err(M::Error::duplicate_field("slashing_protection"));
                }
                "slashing_protection" => reply = map.next_value::<Option<String>>()?,
                _ => drop(map.next_value::<IgnoredAny>()?),
            }
        }
        match (metadata, data, reply) {
            (None, _, Some(reply)) => Ok(FileOrReply::Reply(reply)),
            (None, _, None) => Err(M::Error::missing_field("metadata")),
            (Some(_), None, _) => Err(M::Error::missing_field("data")),
            (Some(metadata), Some(data), _) => Ok(FileOrReply::File(metadata, data)),
        }
    }
}

/// What is kept of a list of records, blocks or attestations.
struct List<T: Item> {
    maxima: T::Maxima,
    /// The first wrong value. Reading continues, because a truncated file or another version explains more.
    problem: Option<InterchangeError>,
}

trait Item: DeserializeOwned {
    type Maxima: Default;

    /// Checks each value of this item, and raises the maxima to it.
    fn add_to(self, maxima: &mut Self::Maxima) -> Result<(), InterchangeError>;
}

impl<T: Item> List<T> {
    fn maxima(self, field: &str) -> Result<T::Maxima, InterchangeError> {
        self.problem.map_or(Ok(self.maxima), |problem| Err(problem.inside(field)))
    }
}

impl<'de, T: Item> Deserialize<'de> for List<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_seq(Self { maxima: T::Maxima::default(), problem: None })
    }
}

impl<'de, T: Item> Visitor<'de> for List<T> {
    type Value = Self;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a list")
    }

    fn visit_seq<S: SeqAccess<'de>>(mut self, mut items: S) -> Result<Self, S::Error> {
        let mut index = 0;
        while let Some(item) = items.next_element::<T>()? {
            if let Err(problem) = item.add_to(&mut self.maxima) {
                self.problem.get_or_insert(problem.inside(&format!("[{index}].")));
            }
            index += 1;
        }
        Ok(self)
    }
}

/// The fields are optional, because records in the answer of a key manager lack them. `add_to` requires them.
#[derive(Deserialize)]
struct Record {
    #[serde(default, deserialize_with = "there")]
    pubkey: Option<String>,
    #[serde(default, deserialize_with = "there")]
    signed_blocks: Option<List<Block>>,
    #[serde(default, deserialize_with = "there")]
    signed_attestations: Option<List<Attestation>>,
}

/// Reads a field that may be absent. `null` is an error.
fn there<'de, D: Deserializer<'de>, T: Deserialize<'de>>(deserializer: D) -> Result<Option<T>, D::Error> {
    T::deserialize(deserializer).map(Some)
}

impl Item for Record {
    type Maxima = Claims;

    fn add_to(self, claims: &mut Claims) -> Result<(), InterchangeError> {
        let absent = |field| move || InterchangeError::Shape { reason: JsonError::missing(field) };
        let pubkey = self.pubkey.ok_or_else(absent("pubkey"))?;
        let blocks = self.signed_blocks.ok_or_else(absent("signed_blocks"))?;
        let attestations = self.signed_attestations.ok_or_else(absent("signed_attestations"))?;
        let key: [u8; PUBLIC_KEY_BYTES] = bytes("pubkey", pubkey)?;
        let key = PublicKey::new(&key).expect("a public key may have this length");
        let slot = blocks.maxima("signed_blocks")?;
        let epochs = attestations.maxima("signed_attestations")?;
        let claim = claims.entry(key).or_default();
        *claim = claim.joined(EthereumClaim { slot, epochs });
        Ok(())
    }
}

#[derive(Deserialize)]
struct Block {
    slot: String,
    signing_root: Option<String>,
}

impl Item for Block {
    type Maxima = Option<u64>;

    fn add_to(self, highest: &mut Option<u64>) -> Result<(), InterchangeError> {
        *highest = (*highest).max(Some(number("slot", self.slot)?));
        check_root(self.signing_root)
    }
}

#[derive(Deserialize)]
struct Attestation {
    source_epoch: String,
    target_epoch: String,
    signing_root: Option<String>,
}

impl Item for Attestation {
    type Maxima = Option<ClaimedEpochs>;

    fn add_to(self, highest: &mut Option<ClaimedEpochs>) -> Result<(), InterchangeError> {
        let source_epoch = number("source_epoch", self.source_epoch)?;
        let target_epoch = number("target_epoch", self.target_epoch)?;
        let claimed = highest.get_or_insert(ClaimedEpochs { source_epoch: 0, target_epoch: 0 });
        claimed.source_epoch = claimed.source_epoch.max(source_epoch);
        claimed.target_epoch = claimed.target_epoch.max(target_epoch).max(claimed.source_epoch);
        check_root(self.signing_root)
    }
}

fn check_root(root: Option<String>) -> Result<(), InterchangeError> {
    root.map_or(Ok(()), |root| bytes::<32>("signing_root", root).map(drop))
}

/// Accepts numbers only in the form of the specification. The parser alone would also accept `+7` and `07`.
fn number(field: &str, text: String) -> Result<u64, InterchangeError> {
    let is_plain =
        text.bytes().all(|digit| digit.is_ascii_digit()) && (text == "0" || !text.starts_with('0'));
    let number = text.parse().ok().filter(|_| is_plain);
    number.ok_or_else(|| InterchangeError::Number { field: field.to_owned(), found: text })
}

fn bytes<const BYTES: usize>(field: &str, text: String) -> Result<[u8; BYTES], InterchangeError> {
    let mut bytes = [0; BYTES];
    match text.strip_prefix("0x").map(|digits| hex::decode_to_slice(digits, &mut bytes)) {
        Some(Ok(())) => Ok(bytes),
        _ => Err(InterchangeError::Hexadecimal { field: field.to_owned(), found: text, bytes: BYTES }),
    }
}
