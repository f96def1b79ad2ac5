//! Identities and counters: cluster, key, signer process, lease epoch, position in the log.

use crate::key::{ChainIdentity, Protocol, PublicKey};
use crate::text::SignerId;
use core::cmp::Ordering;
use core::fmt;
use core::num::NonZeroU32;
use core::ops::RangeInclusive;
use minicbor::{Decode, Encode};
use sha2::{Digest as _, Sha256};

macro_rules! fixed_bytes {
    ($(#[$doc:meta])* $name:ident, $len:literal) => {
        $(#[$doc])*
        #[derive(Clone, Copy, PartialEq, Eq, Hash, Encode, Decode)]
        #[cbor(transparent)]
        pub struct $name(#[cbor(n(0), with = "minicbor::bytes")] pub [u8; $len]);

        impl Ord for $name {
            /// Compares the bytes in order. The first eight bytes, compared as one number, nearly always decide,
            /// without a call.
            #[inline]
            fn cmp(&self, other: &Self) -> Ordering {
                self.prefix().cmp(&other.prefix()).then_with(|| self.0.cmp(&other.0))
            }
        }

        impl PartialOrd for $name {
            fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
                Some(self.cmp(other))
            }
        }

        impl $name {
            /// The first eight bytes as a number with the same order.
            #[inline]
            pub(crate) fn prefix(&self) -> u64 {
                self.0.first_chunk().map_or(0, |bytes| u64::from_be_bytes(*bytes))
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                self.0.iter().try_for_each(|byte| write!(f, "{byte:02x}"))
            }
        }

        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(f, "{self}")
            }
        }
    };
}

fixed_bytes!(
    /// Random identity of a cluster, made once by `node format`. A key belongs to exactly one cluster.
    ClusterId,
    16
);
fixed_bytes!(
    /// Identity of a key: a digest of its chain identity and public key.
    KeyId,
    32
);
fixed_bytes!(
    /// SHA-256 of something that is compared, never interpreted.
    Digest,
    32
);
fixed_bytes!(
    /// Random value that a signer process creates at its start. So a restarted signer is another holder.
    Incarnation,
    16
);

impl KeyId {
    /// The range of all keys whose ID starts with this prefix.
    pub(crate) fn starting_with(prefix: u64) -> RangeInclusive<Self> {
        let [mut first, mut last] = [[0; 32], [u8::MAX; 32]];
        for id in [&mut first, &mut last] {
            id[..8].copy_from_slice(&prefix.to_be_bytes());
        }
        Self(first)..=Self(last)
    }

    /// The ID of a key on a chain. One public key on two chains has two IDs.
    pub fn of(chain: &ChainIdentity, public_key: &PublicKey) -> Self {
        Self::without_run(chain, public_key).in_run(chain.testnet_run())
    }

    /// The ID of this key in a run of a test network.
    #[must_use]
    pub fn in_run(self, run: Option<NonZeroU32>) -> Self {
        let Some(run) = run else { return self };
        let hash = Sha256::new_with_prefix(b"interlock testnet run v1").chain_update(self.0);
        Self(hash.chain_update(run.get().to_be_bytes()).finalize().into())
    }

    pub(crate) fn without_run(chain: &ChainIdentity, public_key: &PublicKey) -> Self {
        Self::under(chain.protocol(), &chain.name(), public_key)
    }

    /// The ID of a key on the chain with this protocol and name.
    pub(crate) fn under(protocol: Protocol, name: &str, public_key: &PublicKey) -> Self {
        let mut hash = Sha256::new();
        hash.update(b"interlock key v1");
        let parts = [protocol.name().as_bytes(), name.as_bytes(), public_key.as_bytes()];
        for part in parts {
            hash.update((part.len() as u64).to_be_bytes());
            hash.update(part);
        }
        Self(hash.finalize().into())
    }

    /// The key ID in commands about a whole cluster. No key has this ID.
    pub fn of_cluster(cluster: ClusterId) -> Self {
        let mut hash = Sha256::new();
        hash.update(b"interlock cluster v1");
        hash.update(cluster.0);
        Self(hash.finalize().into())
    }
}

/// Number of a lease. It strictly increases per key, also in a new cluster after a restore.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Encode, Decode)]
#[cbor(transparent)]
pub struct Epoch(#[n(0)] pub u64);

impl Epoch {
    /// No lease: before the first grant, and for all approvals of a shared key.
    pub const NONE: Self = Self(0);

    /// How many epochs each cluster has, in a series of restored clusters. No cluster grants that many leases of a key.
    /// Epochs stay below 2^53, which scripts can read, for more than 30,000 restores.
    pub(crate) const OF_A_CLUSTER: u64 = 1_000_000_000;

    /// Whether the key has not had a lease in this cluster yet.
    pub fn is_before_first(self) -> bool {
        self.0.is_multiple_of(Self::OF_A_CLUSTER)
    }

    /// The epoch of the next grant. `None` after 2^64 grants of one key, which cannot happen in practice.
    pub fn next(self) -> Option<Self> {
        self.0.checked_add(1).map(Self)
    }
}

impl fmt::Display for Epoch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.0)
    }
}

/// A lease holder: one process of one signer.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Encode, Decode)]
pub struct Holder {
    #[n(0)]
    pub signer: SignerId,
    /// Which process of it.
    #[n(1)]
    pub incarnation: Incarnation,
}

impl fmt::Display for Holder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Incarnation(bytes) = self.incarnation;
        write!(f, "{}/{:02x}{:02x}{:02x}{:02x}", self.signer, bytes[0], bytes[1], bytes[2], bytes[3])
    }
}

/// Position of a command in the log. One log entry contains a batch of commands.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Encode, Decode)]
pub struct LogPosition {
    #[n(0)]
    pub log_index: u64,
    /// Index of the command inside the entry, from zero.
    #[n(1)]
    pub item: u32,
}

impl fmt::Display for LogPosition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.log_index, self.item)
    }
}
