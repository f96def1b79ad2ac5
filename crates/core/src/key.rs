//! A validator key in the cluster: identity, state, policy, lease, watermark.

use crate::ids::{Digest, Epoch, Holder, KeyId};
use crate::intent::Watermark;
use crate::text::{ChainId, KeyName, Reason, SignerId};
use alloc::borrow::Cow;
use alloc::boxed::Box;
use alloc::string::ToString;
use alloc::sync::Arc;
use core::fmt;
use core::num::NonZeroU32;
use minicbor::{Decode, Encode};

/// Longest accepted public key, in bytes. An uncompressed BLS12-381 point has 96, an ML-DSA-65 key 1952.
pub const PUBLIC_KEY_MAX_BYTES: usize = 2048;
pub const SIGNERS_PER_KEY_MAX: usize = 16;

pub const WINDOW_HEIGHTS_MAX: u64 = 8;

/// Shortest time to live of an identity lease, in ms. With less, one lost message would cost the lease.
pub const LEASE_TTL_MS_MIN: u32 = 1_000;
/// Longest time to live of an identity lease, in ms. A new leader waits this long before it moves such a lease.
pub const LEASE_TTL_MS_MAX: u32 = 600_000;

/// Which rules apply to the messages of a key.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Encode, Decode)]
#[cbor(index_only)]
pub enum Protocol {
    /// [`crate::cometbft`].
    #[n(0)]
    Cometbft,
    /// [`crate::ethereum`].
    #[n(1)]
    Ethereum,
    /// [`crate::tezos`].
    #[n(2)]
    Tezos,
    /// [`crate::generic`].
    #[n(3)]
    Generic,
}

impl Protocol {
    /// What messages call the process that asks a signer.
    pub fn asker(self) -> &'static str {
        match self {
            Self::Generic => "program",
            Self::Cometbft | Self::Ethereum | Self::Tezos => "validator node",
        }
    }

    /// The name of the protocol as it is hashed into a key's identity.
    pub fn name(self) -> &'static str {
        match self {
            Self::Cometbft => "cometbft",
            Self::Ethereum => "ethereum",
            Self::Tezos => "tezos",
            Self::Generic => "generic",
        }
    }
}

impl fmt::Display for Protocol {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// The chain that a key signs for. One public key on two chains counts as two keys.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Encode, Decode)]
pub enum ChainIdentity {
    /// A CometBFT chain, identified by its chain ID.
    #[n(0)]
    Cometbft(#[n(0)] ChainId),
    /// An Ethereum network, identified by its genesis validators root.
    #[n(1)]
    Ethereum {
        /// Root of the validators at genesis. Every fork domain contains it.
        #[n(0)]
        genesis_validators_root: Digest,
    },
    /// A Tezos network, identified by its chain ID.
    #[n(2)]
    Tezos(#[n(0)] ChainId),
    /// Any other chain, identified by a name that the operator chooses.
    #[n(3)]
    Generic(#[n(0)] ChainId),
    /// One run of a CometBFT test network that restarts under its old chain ID.
    #[n(4)]
    Testnet {
        #[n(0)]
        chain_id: ChainId,
        #[n(1)]
        run: NonZeroU32,
    },
}

impl ChainIdentity {
    pub fn testnet_run(&self) -> Option<NonZeroU32> {
        if let Self::Testnet { run, .. } = self { Some(*run) } else { None }
    }

    pub fn protocol(&self) -> Protocol {
        match self {
            Self::Cometbft(_) | Self::Testnet { .. } => Protocol::Cometbft,
            Self::Ethereum { .. } => Protocol::Ethereum,
            Self::Tezos(_) => Protocol::Tezos,
            Self::Generic(_) => Protocol::Generic,
        }
    }

    /// Name of the chain within its protocol, as it is hashed into the key's identity.
    pub fn name(&self) -> Cow<'_, str> {
        match self {
            Self::Cometbft(name) | Self::Tezos(name) | Self::Generic(name) => Cow::Borrowed(name.as_str()),
            Self::Testnet { chain_id, .. } => Cow::Borrowed(chain_id.as_str()),
            Self::Ethereum { genesis_validators_root } => Cow::Owned(genesis_validators_root.to_string()),
        }
    }

    /// Whether a holder can reserve heights of this chain. Not for Ethereum: its keys advance in slots and epochs at
    /// once.
    pub fn has_windows(&self) -> bool {
        !matches!(self, Self::Ethereum { .. })
    }
}

impl fmt::Display for ChainIdentity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.protocol(), self.name())
    }
}

/// The public key's bytes, as the chain encodes them.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Encode, Decode)]
pub struct PublicKey(
    #[cbor(n(0), encode_with = "minicbor::bytes::encode", decode_with = "decode_public_key")] Box<[u8]>,
);

fn decode_public_key<C>(
    d: &mut minicbor::Decoder<'_>,
    _: &mut C,
) -> Result<Box<[u8]>, minicbor::decode::Error> {
    let key =
        PublicKey::new(d.bytes()?).map_err(|_| minicbor::decode::Error::message("invalid public key"))?;
    Ok(key.0)
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("a public key has 1 to {PUBLIC_KEY_MAX_BYTES} bytes, but this one has {len}")]
pub struct PublicKeyError {
    /// Length given, bytes.
    pub len: usize,
}

impl PublicKey {
    /// Creates a public key from its bytes.
    ///
    /// # Errors
    /// If there are no bytes, or more than [`PUBLIC_KEY_MAX_BYTES`].
    pub fn new(bytes: &[u8]) -> Result<Self, PublicKeyError> {
        if bytes.is_empty() || bytes.len() > PUBLIC_KEY_MAX_BYTES {
            return Err(PublicKeyError { len: bytes.len() });
        }
        Ok(Self(Box::from(bytes)))
    }

    pub fn as_bytes(&self) -> &[u8] {
        &self.0
    }
}

impl fmt::Debug for PublicKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|byte| write!(f, "{byte:02x}"))
    }
}

/// Whether a key may sign.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Encode, Decode)]
pub enum KeyState {
    /// The normal state.
    #[n(0)]
    Active,
    /// Stopped by an operator or an alarm until an operator unfreezes it.
    #[n(1)]
    Frozen {
        /// Who and why.
        #[n(0)]
        reason: Reason,
    },
    /// Stopped because the cluster was restored or recovered: the key may have signed something that this record lacks.
    #[n(2)]
    Quarantined {
        /// What happened to the cluster.
        #[n(0)]
        reason: Reason,
        /// Whether the key is also frozen. If so, it stays frozen when the quarantine is lifted.
        #[n(1)]
        frozen: Option<Reason>,
    },
    /// Never signs again. The record stays, so that the key cannot be added again with a lower claim.
    #[n(3)]
    Retired {
        /// Who and why.
        #[n(0)]
        reason: Reason,
    },
}

impl KeyState {
    pub const fn name(&self) -> StateName {
        match self {
            Self::Active => StateName::Active,
            Self::Frozen { .. } => StateName::Frozen,
            Self::Quarantined { .. } => StateName::Quarantined,
            Self::Retired { .. } => StateName::Retired,
        }
    }

    /// Whether the key is frozen or retired. The end of a quarantine does not change that.
    pub const fn stays_stopped(&self) -> bool {
        matches!(self, Self::Frozen { .. } | Self::Retired { .. } | Self::Quarantined { frozen: Some(_), .. })
    }
}

/// A [`KeyState`] without its reasons, as the API, exports and metrics name it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum StateName {
    Active,
    Frozen,
    Quarantined,
    Retired,
}

impl StateName {
    pub const ALL: [Self; 4] = [Self::Active, Self::Frozen, Self::Quarantined, Self::Retired];

    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Active => "active",
            Self::Frozen => "frozen",
            Self::Quarantined => "quarantined",
            Self::Retired => "retired",
        }
    }

    /// `None`: a state from a later release.
    pub fn parse(text: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|name| name.as_str() == text)
    }
}

impl fmt::Display for StateName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

impl fmt::Display for KeyState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Active => write!(f, "active"),
            Self::Frozen { reason } => write!(f, "frozen ({reason})"),
            Self::Quarantined { reason, frozen: None } => write!(f, "quarantined ({reason})"),
            Self::Quarantined { reason, frozen: Some(why) } => {
                write!(f, "quarantined ({reason}) and frozen ({why})")
            }
            Self::Retired { reason } => write!(f, "retired ({reason})"),
        }
    }
}

/// The operator's settings of a key.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Encode, Decode)]
pub struct Policy {
    /// Most heights that one approval, reservation or import may advance. An operator must confirm a larger jump,
    /// unless this is the default of CometBFT and an outage explains it.
    #[n(0)]
    pub max_jump_heights: u64,
    /// Whether the lock rule applies after a change of holder or validator node. CometBFT only.
    #[n(1)]
    pub lock_rule: bool,
    /// How many heights a holder may reserve, at most [`WINDOW_HEIGHTS_MAX`]. Zero: the cluster approves every payload.
    #[n(2)]
    pub window_heights: u64,
    /// Time to live of an identity lease in ms, [`LEASE_TTL_MS_MIN`] to [`LEASE_TTL_MS_MAX`] ([`crate::identity`]).
    /// `None`: a normal lease, which does not expire. Generic keys only.
    #[n(3)]
    pub lease_ttl_ms: Option<u32>,
    /// Whether all registered signers use the key at the same time. Such a key has no lease: each of its signers can
    /// get approvals. Not for CometBFT keys.
    #[cbor(n(4), skip_if = "core::ops::Not::not")]
    pub shared: bool,
}

impl Default for Policy {
    fn default() -> Self {
        Self::of(Protocol::Cometbft)
    }
}

impl Policy {
    /// The default policy for this protocol: the lock rule applies, there are no windows, and the lease does not
    /// expire.
    pub fn of(protocol: Protocol) -> Self {
        let max_jump_heights = protocol.defaults().max_jump_heights;
        Self { max_jump_heights, lock_rule: true, window_heights: 0, lease_ttl_ms: None, shared: false }
    }
}

/// Everything the cluster knows about one key.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Encode, Decode)]
pub struct KeyRecord {
    #[n(0)]
    pub name: KeyName,
    #[cbor(n(1), with = "crate::shared::one")]
    pub chain: Arc<ChainIdentity>,
    #[n(2)]
    pub public_key: PublicKey,
    #[n(3)]
    pub state: KeyState,
    #[n(4)]
    pub policy: Policy,
    /// Signers that may hold the lease, highest priority first.
    #[cbor(n(5), with = "crate::shared::list")]
    pub signers: Arc<[SignerId]>,
    /// Epoch of the newest grant. Invariant: never decreases.
    #[n(6)]
    pub epoch: Epoch,
    /// The holder of the lease; `None` after its release.
    #[n(7)]
    pub holder: Option<Holder>,
    /// Increases with each operator's change. Such a command must name the version that its sender saw.
    #[n(8)]
    pub version: u64,
    /// The approvals. Invariant: never decrease (S4).
    #[n(9)]
    pub watermark: Watermark,
    /// Last height of the window that the holder approves from memory. Invariant: only with a holder.
    #[n(10)]
    pub window_height: Option<u64>,
    /// Why automation is paused for this key; `None` while it runs.
    #[n(11)]
    pub automation_paused: Option<Reason>,
    /// Set if the key can be removed: nothing was approved or reserved for it here, nothing may repeat, and no
    /// validator ran with its lease. `None` also if this is unknown, as for keys added before rule version 4.
    #[n(12)]
    pub unused: Option<Unused>,
    /// The version at which an earlier record of this key was removed. The old record was based on an operator's claim,
    /// which signers may still store.
    #[n(13)]
    pub removed_version: Option<u64>,
    /// What is known about the key's history in the old cluster, after a restore. `None` if the key came with the
    /// restored state, or if this cluster was not restored.
    #[n(14)]
    pub old_history: Option<OldHistory>,
    /// `None`: no signer says that it has a share of the key.
    #[n(15)]
    pub shares: Option<Box<crate::HeldShares>>,
    /// Nothing was approved or reserved since the key was added, or its state changed. Its signers can then look at the
    /// chain before they sign. No rule reads this. Always `false` before rule version 7.
    #[cbor(n(16), skip_if = "core::ops::Not::not")]
    pub is_starting: bool,
    /// A CometBFT key that was added with rule version 8 or later. Its witnesses freeze it unless they are told
    /// otherwise, while older keys keep the default of their time. No rule reads this.
    #[cbor(n(17), skip_if = "core::ops::Not::not")]
    pub freezes_by_default: bool,
    /// The signer that should have the lease. Invariant: it is registered. No approval depends on it.
    #[n(18)]
    pub primary: Option<Box<Primary>>,
    /// An outage explains this height, so R13 counts from it.
    #[n(19)]
    pub explained_height: Option<u64>,
    /// Invariant: only while the key is frozen. Ask [`Self::freeze`].
    #[n(20)]
    pub freeze_note: Option<Box<crate::FreezeNote>>,
    /// Set if the key has passed to another team. Ask [`Self::name_for_teams`]. No rule reads this.
    #[n(21)]
    pub team_name: Option<Box<KeyName>>,
    /// The version with which an operator has skipped the wait of a start. Ask [`Self::skips_wait`].
    #[n(22)]
    pub wait_skipped_version: Option<u64>,
}

/// See [`KeyRecord::primary`].
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Encode, Decode)]
pub struct Primary {
    #[n(0)]
    pub signer: SignerId,
    /// An operator has moved the lease to another signer, so it does not return automatically.
    #[n(1)]
    pub is_suspended: bool,
    /// While the lease is free: the signer that has returned it.
    #[n(2)]
    pub returned_by: Option<SignerId>,
}

/// See [`KeyRecord::old_history`]. Only clusters that older releases restored have the first three.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Encode, Decode)]
#[cbor(index_only)]
pub enum OldHistory {
    /// The key was added after the restore. Its operator has not stated what it signed before.
    #[n(0)]
    Missing,
    /// The key was added after the restore. Its operator has stated what it signed before.
    #[n(1)]
    Stated,
    /// The statement was missing when the cluster was restored again, or a signer has disproved it. So the key
    /// certainly was in an old cluster.
    #[n(2)]
    MissingSince,
    /// The key was added after the restore. The facts of the book say what is known.
    #[n(3)]
    InFacts,
}

/// See [`KeyRecord::unused`].
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Encode, Decode)]
#[cbor(index_only)]
pub enum Unused {
    #[n(0)]
    Yes,
}

impl KeyRecord {
    /// The name that the patterns of a limited certificate must match.
    pub fn name_for_teams(&self) -> &str {
        self.team_name.as_deref().unwrap_or(&self.name).as_str()
    }

    /// Whether its witnesses must not wait. Each later change ends that, so a skip never applies to the next start.
    pub fn skips_wait(&self) -> bool {
        self.wait_skipped_version == Some(self.version)
    }

    /// Whether the key was added to this cluster, and still waits for its first holder.
    pub fn never_had_a_lease(&self) -> bool {
        let is_added_after_restore =
            self.old_history.is_some() && self.epoch.0.is_multiple_of(Epoch::OF_A_CLUSTER);
        self.is_starting && !self.policy.shared && (self.epoch == Epoch::NONE || is_added_after_restore)
    }

    pub fn id(&self) -> KeyId {
        KeyId::of(&self.chain, &self.public_key)
    }

    /// The epoch that an approval request must name.
    pub fn epoch_to_ask(&self) -> Epoch {
        if self.policy.shared { Epoch::NONE } else { self.epoch }
    }

    /// Whether this signer may hold the lease, or use the key if it is shared.
    pub fn is_registered(&self, signer: &SignerId) -> bool {
        self.signers.contains(signer)
    }

    /// Whether the key is still in the state that it got when it was added after a restore.
    pub(crate) fn is_as_added_after_restore(&self) -> bool {
        let added_here =
            matches!(self.old_history, Some(OldHistory::Missing | OldHistory::Stated | OldHistory::InFacts));
        added_here && matches!(self.state, KeyState::Quarantined { frozen: None, .. })
    }

    /// Highest height that may have been signed: it was approved, is excluded by the floor, or is inside the window.
    /// Exports and backups must state this height.
    pub fn reach_height(&self) -> u64 {
        self.watermark.height().max(self.window_height.unwrap_or(0))
    }

    /// Like [`crate::Claim::duty`], for all that may have been signed.
    pub(crate) fn duty(&self) -> u64 {
        match &self.watermark {
            Watermark::Ethereum(record) => record.target_epoch().unwrap_or(0),
            Watermark::Cometbft(_) | Watermark::Tezos(_) | Watermark::Generic(_) => self.reach_height(),
        }
    }

    /// Ends the lease and its window. The heights of the window are excluded permanently, because only the holder knows
    /// what it signed there.
    pub(crate) fn end_window_and_lease(&mut self) {
        if let Some(up_to) = self.window_height.take() {
            self.watermark.raise_floor(up_to);
            self.holder = None;
        }
    }
}
