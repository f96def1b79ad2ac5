//! The sources of a restore, and the reasons why one may not show how far a key signed.

use interlock_core::{ChainIdentity, Claim, ClusterId, Digest, KeyId, KeyName, SignerId, StateName};
use std::path::PathBuf;

pub use interlock_core::local_history::HEAD_MARGIN_HEIGHTS;

/// Like [`HEAD_MARGIN_HEIGHTS`] for Ethereum, in epochs above the present one.
pub const EPOCH_MARGIN: u64 = 1;

/// A source that shows what keys may have signed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum FloorSource {
    Claim {
        key: KeyName,
        claim: Claim,
        origin: ClaimOrigin,
    },
    Watermark {
        key: KeyId,
        claim: Claim,
        /// The signer that wrote the watermark. Files of older releases do not contain it.
        signer: Option<SignerId>,
        /// The file, with all links resolved. So one file is never counted twice.
        file: PathBuf,
        /// The chain of the key, if the file names it.
        chain: Option<ChainIdentity>,
        /// See [`interlock_core::LocalHistory::clusters`].
        clusters: Vec<ClusterId>,
    },
    /// The restore does not wait for a source of this key. If it has none, its history is missing in the new cluster.
    Skip {
        key: KeyName,
    },
    /// The newest height of a chain other than Ethereum, looked up after the loss.
    Head {
        chain_id: String,
        /// Its newest height or level. For generic chains: the first number of the position.
        height: u64,
    },
    /// The key has come at least this far. So local watermarks below it are outdated.
    Reached {
        key: KeyId,
        height: u64,
        by: Proof,
    },
    /// A signer remembers that the key was frozen or retired.
    Stopped {
        key: KeyId,
        signer: SignerId,
    },
    /// The present epoch of an Ethereum network.
    Epoch {
        genesis_validators_root: Digest,
        epoch: u64,
        slots_per_epoch: u64,
        /// An operator typed the epoch. Otherwise, it is from the clock.
        is_typed: bool,
    },
    /// The time since the restored state was saved. It limits how far a stated position can be ahead without a
    /// confirmation. Without this source, all positions count as confirmed.
    Age {
        seconds: u64,
    },
}

/// What shows that a key has reached a height.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Proof {
    /// The chain has a vote with a valid signature.
    Vote,
    /// A standby remembers an approval. That is only its word.
    Memory,
}

/// Where a signing history comes from.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ClaimOrigin {
    /// An operator looked up the position after the loss.
    ByHand,
    /// `interlock key export`.
    Export {
        cluster: ClusterId,
        /// The exported state is the one after this log entry.
        log_index: u64,
        state: StateName,
    },
    /// Unknown. An export of an older release does not name its origin, and it was made before the loss.
    Unknown,
}

/// Why a source does not cover a key.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Doubt {
    /// See [`ClaimOrigin::Unknown`].
    #[error(
        "the signing history does not say when it was written, and an export from before the loss misses later signatures. If you looked up \
            the position after the loss, add \"by_hand\": true to its line"
    )]
    Undated,
    /// The key could still sign after the export.
    #[error(
        "the signing history was exported at log index {log_index}, when the key was {state}, and nothing shows that it signed nothing later. \
            If you looked up the position after the loss, add \"by_hand\": true to its line"
    )]
    MayHaveGoneOn { log_index: u64, state: StateName },
    /// The export is from a cluster that this record does not continue.
    #[error("the signing history is from cluster {0}, not from the cluster that is restored")]
    OtherCluster(ClusterId),
    /// The history is not above the record, so it proves nothing about later signatures.
    #[error("the signing history is not above the known position, so it says nothing about later signatures")]
    RaisesNothing,
    /// A chain cannot be below what was signed on it, so the given position is wrong.
    #[error(
        "the key signed above this position of the chain: the chain node is behind, the height is too old, or the clock is slow"
    )]
    ChainBelow,
    /// Another source knows of a higher signature, so this statement is wrong.
    #[error(
        "this is wrong: key {key} signed at {signed}, according to {witness}. Look up the position again"
    )]
    Disproved {
        /// Its name. The ID, if the restored state does not have the key.
        key: String,
        signed: String,
        witness: String,
    },
    /// Watermarks of some signers are missing. Those signers may have signed more.
    #[error("the local watermarks of {found} of {signers} signers were given: it takes all")]
    SignersMissing { found: usize, signers: usize },
    /// The watermarks are older than the record. The cluster had approved more before the record was saved.
    #[error(
        "the local watermarks are older than this state: copy them again from the state directories of the stopped signers"
    )]
    OldWatermarks,
    /// A state directory is lost, or from a snapshot, or from a host that was replaced.
    #[error("the key has reached height {height}, above all local watermarks, and may have signed more")]
    Passed { height: u64 },
    /// The watermark replaces one that was lost.
    #[error("{} was never enrolled in cluster {since}, so it does not show what its signer signed there", file.display())]
    NewWatermark { file: PathBuf, since: ClusterId },
}
