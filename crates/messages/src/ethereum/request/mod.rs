//! Sign requests in the form of Web3Signer's `POST /api/v1/eth2/sign/{identifier}`.

mod exact;

pub use exact::exact_message;

use super::containers;
use super::effect::{Address, Effect};
use super::forms::{Danger, FORMS, Form, Shape, Version};
use super::network::{EthereumEpoch, Network, Slot};
use super::request_error::{RequestError, shortened};
use super::signing_root::{ForkVersion, SigningRoot, domain};
use super::ssz::{Chunk, Hex, Kind, Member, Number, Path, Reader};
use interlock_core::ethereum::EthereumIntent;
use interlock_core::{Digest, Intent, PublicKey};
use serde::Deserialize;
use serde::de::{DeserializeSeed, IgnoredAny};
use std::borrow::Cow;
use std::marker::PhantomData;

/// Longest body, bytes. A payload envelope has every transaction of a block in hexadecimal.
pub const REQUEST_MAX_BYTES: usize = 32 * 1024 * 1024;

/// Length of a BLS public key, bytes.
pub const PUBLIC_KEY_BYTES: usize = 48;

/// The field with a block that is given only by its header.
const BLOCK_HEADER: &str = "block_header";

/// A request that was parsed completely.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SignRequest {
    /// A block or an attestation. It may be signed only after an approval of its intent.
    Slashable(SlashableMessage),
    /// Any other message. A second signature cannot cause slashing.
    Unslashable(UnslashableMessage),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SlashableMessage {
    pub(crate) genesis_validators_root: Digest,
    intent: EthereumIntent,
    signing_root: SigningRoot,
}

/// A message that needs no approval.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct UnslashableMessage {
    type_name: &'static str,
    effect: Effect,
    signing_root: SigningRoot,
}

#[derive(Deserialize)]
struct Header<'a> {
    #[serde(rename = "type", borrow)]
    type_name: Cow<'a, str>,
    fork_info: Option<ForkInfo>,
    signing_root: Option<Hex<32>>,
    /// Some clients send both spellings.
    #[serde(rename = "signingRoot")]
    signing_root_in_camel_case: Option<Hex<32>>,
}

#[derive(Deserialize)]
struct ForkInfo {
    fork: Fork,
    genesis_validators_root: Hex<32>,
}

#[derive(Deserialize)]
struct Fork {
    previous_version: Hex<4>,
    current_version: Hex<4>,
    epoch: Number,
}

impl<'a> Header<'a> {
    fn read(body: &'a [u8]) -> Result<Self, RequestError> {
        if body.len() > REQUEST_MAX_BYTES {
            return Err(RequestError::TooLong { bytes: body.len() });
        }
        read(body, PhantomData).map_err(RequestError::malformed)
    }

    /// Each root that the client states must be the computed one.
    fn check_root(&self, request: &SignRequest) -> Result<(), RequestError> {
        let computed = *request.signing_root();
        for Hex(given) in [&self.signing_root, &self.signing_root_in_camel_case].into_iter().flatten() {
            if given != computed.as_bytes() {
                return Err(RequestError::SigningRoot { given: Digest(*given), computed });
            }
        }
        Ok(())
    }
}

impl ForkInfo {
    /// The same network, with one version for all epochs.
    fn with_version(&self, ForkVersion(version): ForkVersion) -> Self {
        let fork = Fork { previous_version: Hex(version), current_version: Hex(version), epoch: Number(0) };
        Self { fork, genesis_validators_root: Hex(self.genesis_validators_root.0) }
    }
}

impl Fork {
    fn version_at(&self, epoch: EthereumEpoch) -> ForkVersion {
        let before = epoch < EthereumEpoch(self.epoch.0);
        ForkVersion(if before { self.previous_version.0 } else { self.current_version.0 })
    }
}

impl SignRequest {
    pub fn parse(body: &[u8], network: &Network) -> Result<Self, RequestError> {
        let header = Header::read(body)?;
        let message = Message::new(body, network, &header)?;
        let request = message.read()?;
        let Err(mismatch) = header.check_root(&request) else { return Ok(request) };

        // Prysm states the fork of slot 0 for proposer preferences, but the root with the version of Gloas. A message
        // that is new in Gloas has no earlier version, and cannot cause slashing.
        if let (Shape::SinceGloas(_), Some(stated)) = (&message.form.shape, &header.fork_info) {
            let gloas = stated.with_version(network.gloas_version());
            let request = Message { fork_info: Some(&gloas), ..message }.read()?;
            if header.check_root(&request).is_ok() {
                return Ok(request);
            }
        }
        Err(mismatch)
    }

    pub fn signing_root(&self) -> &SigningRoot {
        match self {
            Self::Slashable(message) => &message.signing_root,
            Self::Unslashable(message) => &message.signing_root,
        }
    }

    /// The request for a block has only its header, which shows no fee recipient.
    pub fn effect(&self) -> Effect {
        match self {
            Self::Slashable(_) => Effect::None,
            Self::Unslashable(message) => message.effect,
        }
    }
}

impl SlashableMessage {
    /// The request to the guard cluster. Its payload is the signing root.
    pub fn intent(&self) -> Intent {
        Intent::Ethereum(self.intent)
    }

    /// The same intent with the types of this chain.
    pub fn ethereum_intent(&self) -> EthereumIntent {
        self.intent
    }

    /// What the key signs after the approval.
    pub fn signing_root(&self) -> &SigningRoot {
        &self.signing_root
    }
}

impl UnslashableMessage {
    /// Its type, as Web3Signer names it.
    pub fn type_name(&self) -> &'static str {
        self.type_name
    }

    pub fn signing_root(&self) -> &SigningRoot {
        &self.signing_root
    }
}

/// Parses the public key in a path, in any case, with or without `0x`.
/// As in Web3Signer, any other text gets the same answer as an unknown key.
pub fn parse_identifier(identifier: &str) -> Result<PublicKey, RequestError> {
    let digits = identifier.strip_prefix("0x").unwrap_or(identifier);
    let bytes = hex::decode(digits).ok().filter(|bytes| bytes.len() == PUBLIC_KEY_BYTES);
    bytes.and_then(|bytes| PublicKey::new(&bytes).ok()).ok_or(RequestError::NoPublicKey)
}

/// Reads the whole body as one value.
fn read<'de, S: DeserializeSeed<'de>>(body: &'de [u8], seed: S) -> Result<S::Value, serde_json::Error> {
    let mut json = serde_json::Deserializer::from_slice(body);
    let value = seed.deserialize(&mut json)?;
    json.end()?;
    Ok(value)
}

/// A message whose signing root is not computed yet.
struct Message<'a> {
    body: &'a [u8],
    network: &'a Network,
    form: &'static Form,
    fork_info: Option<&'a ForkInfo>,
}

struct MessageHash {
    root: Chunk,
    /// The value that determines the fork: a slot, an epoch or a version.
    moment: Option<Chunk>,
    /// The value that a check needs: the source of an attestation, or who gets the money.
    checked: Option<Chunk>,
}

/// The fields that show the structure of an aggregate, and its fork.
#[derive(Deserialize)]
struct Outline<'a> {
    #[serde(borrow)]
    version: Option<Cow<'a, str>>,
    data: Option<OutlineData>,
    aggregate: Option<Aggregate>,
}

#[derive(Deserialize)]
struct OutlineData {
    aggregate: Option<Aggregate>,
}

#[derive(Deserialize)]
struct Aggregate {
    committee_bits: Option<IgnoredAny>,
}

impl<'a> Message<'a> {
    fn new(body: &'a [u8], network: &'a Network, header: &'a Header<'_>) -> Result<Self, RequestError> {
        let mut of_type = FORMS.iter().filter(|form| form.name.eq_ignore_ascii_case(&header.type_name));
        let first = of_type
            .next()
            .ok_or_else(|| RequestError::UnknownType { found: shortened(&header.type_name) })?;
        // Clients may put the message of one type into different fields.
        let has_field =
            |form: &&Form| read(body, Member { name: form.field, seed: PhantomData::<IgnoredAny> }).is_ok();
        let form = of_type.find(has_field).unwrap_or(first);
        Ok(Self { body, network, form, fork_info: header.fork_info.as_ref() })
    }

    fn read(&self) -> Result<SignRequest, RequestError> {
        let hashed = match self.form.shape {
            Shape::Plain(kind) => self.hash(None, kind)?,
            Shape::Block => {
                let (inner, kind) = self.block()?;
                self.hash(Some(inner), kind)?
            }
            Shape::Aggregate => self.hash_aggregate()?,
            Shape::SinceGloas(kind) => self.hash(self.gloas_wrapper()?, kind)?,
        };
        let signing_root = SigningRoot::new(&hashed.root, &self.domain(hashed.moment)?);
        let payload = signing_root.digest();
        let unslashable = |effect| {
            Ok(SignRequest::Unslashable(UnslashableMessage {
                type_name: self.form.name,
                effect,
                signing_root,
            }))
        };
        let (intent, epoch) = match self.form.danger {
            Danger::None => return unslashable(Effect::None),
            Danger::Exit => return unslashable(Effect::Exit),
            Danger::Deposit => {
                return unslashable(Effect::Deposit { withdrawal_credentials: self.found(hashed.checked)? });
            }
            Danger::Fees(_) => return unslashable(Effect::Fees { recipient: self.address(hashed.checked)? }),
            Danger::Block => {
                let slot = self.number(hashed.moment)?;
                (EthereumIntent::Block { slot, signing_root: payload }, self.network.epoch_of(Slot(slot)))
            }
            Danger::Attestation => {
                let source_epoch = self.number(hashed.checked)?;
                let target_epoch = self.number(hashed.moment)?;
                let intent =
                    EthereumIntent::Attestation { source_epoch, target_epoch, signing_root: payload };
                (intent, EthereumEpoch(target_epoch))
            }
        };
        self.check_network()?;
        let fork = self.fork()?;
        self.network.check_fork(fork.version_at(epoch), EthereumEpoch(fork.epoch.0), epoch)?;
        let genesis_validators_root = self.network.genesis_validators_root();
        Ok(SignRequest::Slashable(SlashableMessage { genesis_validators_root, intent, signing_root }))
    }

    /// Hashes the message as a value of this kind. The message is in the field of its form, or one level deeper, in
    /// `inner`.
    fn hash(&self, inner: Option<&'static str>, kind: &'static Kind) -> Result<MessageHash, RequestError> {
        let wanted = [self.form.version.path(), self.form.danger.path()];
        let (root, [moment, checked]) = self.leaves(inner, kind, wanted)?;
        Ok(MessageHash { root, moment, checked })
    }

    /// Returns the root of the message, and the leaves of the wanted values.
    fn leaves<const WANTED: usize>(
        &self,
        inner: Option<&'static str>,
        kind: &'static Kind,
        wanted: [Path; WANTED],
    ) -> Result<(Chunk, [Option<Chunk>; WANTED]), RequestError> {
        let reader = Reader::new(self.network.sizes(), wanted);
        let name = self.form.field;
        let value = reader.value(kind);
        let root = match inner {
            None => read(self.body, Member { name, seed: value }),
            Some(inner) => read(self.body, Member { name, seed: Member { name: inner, seed: value } }),
        };
        let root = root.map_err(|error| {
            let place: Vec<&str> = [name].into_iter().chain(inner).chain(reader.place_of_error()).collect();
            RequestError::Field { place: place.join("."), reason: error.to_string() }
        })?;
        Ok((root, reader.found()))
    }

    /// Unwraps a leaf. The table of the message contains its field, so it was found.
    fn found(&self, leaf: Option<Chunk>) -> Result<Chunk, RequestError> {
        leaf.ok_or(RequestError::Incomplete { field: self.form.field })
    }

    fn number(&self, leaf: Option<Chunk>) -> Result<u64, RequestError> {
        let [a, b, c, d, e, f, g, h, ..] = self.found(leaf)?;
        Ok(u64::from_le_bytes([a, b, c, d, e, f, g, h]))
    }

    fn address(&self, leaf: Option<Chunk>) -> Result<Address, RequestError> {
        let leaf = self.found(leaf)?;
        Ok(Address(std::array::from_fn(|index| leaf[index])))
    }

    fn outline(&self) -> Result<Outline<'_>, RequestError> {
        let seed = Member { name: self.form.field, seed: PhantomData };
        read(self.body, seed).map_err(RequestError::malformed)
    }

    /// The field of a block, and its kind. Web3Signer accepts this version only in capitals.
    fn block(&self) -> Result<(&'static str, &'static Kind), RequestError> {
        let version = self.outline()?.version;
        match version.as_deref() {
            Some("PHASE0") => Ok(("block", &containers::BEACON_BLOCK_PHASE0)),
            Some("ALTAIR") => Ok(("block", &containers::BEACON_BLOCK_ALTAIR)),
            Some("BELLATRIX" | "CAPELLA" | "DENEB" | "ELECTRA" | "FULU" | "GLOAS") => {
                Ok((BLOCK_HEADER, &containers::BEACON_BLOCK_HEADER))
            }
            _ => Err(self.unknown_version(version, "one from PHASE0 to GLOAS in capitals")),
        }
    }

    /// The field that has a message of Gloas. `None`: the client sends the message itself.
    fn gloas_wrapper(&self) -> Result<Option<&'static str>, RequestError> {
        match self.outline()? {
            Outline { version: None, data: None, .. } => Ok(None),
            Outline { version: Some(version), .. } if version.eq_ignore_ascii_case("GLOAS") => {
                Ok(Some("data"))
            }
            Outline { version, .. } => Err(self.unknown_version(version, "GLOAS")),
        }
    }

    /// Most clients omit the version. As in Web3Signer, a version before Gloas has no effect, so it may be wrong.
    /// Committee bits distinguish Electra from earlier forks. The fork version distinguishes Gloas from Electra.
    fn hash_aggregate(&self) -> Result<MessageHash, RequestError> {
        let Outline { version, data, aggregate } = self.outline()?;
        let inner = data.is_some().then_some("data");
        let name = version.as_deref().map(str::to_ascii_uppercase);
        match name.as_deref() {
            None | Some("PHASE0" | "ALTAIR" | "BELLATRIX" | "CAPELLA" | "DENEB" | "ELECTRA" | "FULU") => {}
            Some("GLOAS") => return self.hash(inner, &containers::AGGREGATE_AND_PROOF_GLOAS),
            Some(_) => return Err(self.unknown_version(version, "one from PHASE0 to GLOAS")),
        }
        let aggregate = data.map_or(aggregate, |data| data.aggregate);
        if aggregate.is_none_or(|aggregate| aggregate.committee_bits.is_none()) {
            return self.hash(inner, &containers::AGGREGATE_AND_PROOF_PHASE0);
        }
        let hashed = self.hash(inner, &containers::AGGREGATE_AND_PROOF_ELECTRA)?;
        let epoch = self.network.epoch_of(Slot(self.number(hashed.moment)?));
        if self.network.has_gloas(self.fork()?.version_at(epoch), epoch) {
            return self.hash(inner, &containers::AGGREGATE_AND_PROOF_GLOAS);
        }
        Ok(hashed)
    }

    fn unknown_version(&self, found: Option<Cow<'_, str>>, expected: &'static str) -> RequestError {
        let found = shortened(&found.unwrap_or_default());
        RequestError::UnknownVersion { field: self.form.field, found, expected }
    }

    fn fork_info(&self) -> Result<&ForkInfo, RequestError> {
        self.fork_info.ok_or(RequestError::Incomplete { field: "fork_info" })
    }

    fn fork(&self) -> Result<&Fork, RequestError> {
        Ok(&self.fork_info()?.fork)
    }

    fn domain(&self, moment: Option<Chunk>) -> Result<Chunk, RequestError> {
        let any_chain = Digest([0; 32]);
        let (version, genesis_validators_root) = match self.form.version {
            Version::Genesis => (self.network.genesis_version(), any_chain),
            Version::Stated(_) => {
                let [a, b, c, d, ..] = self.found(moment)?;
                (ForkVersion([a, b, c, d]), any_chain)
            }
            Version::AtSlot(_) | Version::AtEpoch(_) | Version::OfExit(_) => {
                let ForkInfo { fork, genesis_validators_root } = self.fork_info()?;
                let number = self.number(moment)?;
                let version = match self.form.version {
                    Version::AtSlot(_) => fork.version_at(self.network.epoch_of(Slot(number))),
                    Version::OfExit(_) => {
                        let newest = EthereumEpoch(number.max(fork.epoch.0));
                        self.network.exit_version(fork.version_at(EthereumEpoch(number)), newest)
                    }
                    _ => fork.version_at(EthereumEpoch(number)),
                };
                (version, Digest(genesis_validators_root.0))
            }
        };
        Ok(domain(self.form.purpose, version, genesis_validators_root))
    }

    /// The record of a key is only for one network.
    fn check_network(&self) -> Result<(), RequestError> {
        let ours = self.network.genesis_validators_root();
        let asked = Digest(self.fork_info()?.genesis_validators_root.0);
        if ours == asked { Ok(()) } else { Err(RequestError::OtherNetwork { ours, asked }) }
    }
}

impl Version {
    /// The path of the value that determines the version; empty if there is none.
    fn path(&self) -> Path {
        match self {
            Self::AtSlot(path) | Self::AtEpoch(path) | Self::OfExit(path) | Self::Stated(path) => path,
            Self::Genesis => &[],
        }
    }
}
