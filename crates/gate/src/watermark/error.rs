//! Why a local watermark cannot be opened, and why it refuses a request.

use interlock_core::cometbft::Position;
use interlock_core::{ChainId, Digest, KeyId, KeyName, Position as AnyPosition, SignerId};
use interlock_disk::RecordError;
use std::path::PathBuf;

#[derive(Debug, thiserror::Error)]
pub enum WatermarkError {
    #[error(
        "key {key} has no local watermark at {}; if this signer never signed with it, or its state is permanently lost, run `interlock signer \
            enroll`",
        path.display()
    )]
    Missing { key: KeyName, path: PathBuf },
    #[error("key {key} already has a local watermark at {}", path.display())]
    Exists { key: KeyName, path: PathBuf },
    /// The file cannot be read or written.
    #[error(
        "unusable local watermark of key {key}: {source}; repair the disk, or move the file away and run `interlock signer enroll`, which reads \
            the position from the guard cluster"
    )]
    Unusable { key: KeyName, source: RecordError },
    #[error("malformed local watermark of key {key} at {}: {reason}", path.display())]
    Undecodable { key: KeyName, path: PathBuf, reason: String },
    /// A file that was read without a configuration is not a watermark that this program can read.
    #[error("{} is not a readable local watermark: {reason}", path.display())]
    Unreadable { path: PathBuf, reason: String },
    /// The key has no file under the name of its `[[key]]` section. An unreadable file may be the missing one, under an
    /// older name.
    #[error(
        "key {key} has no local watermark, and {} may be it, under an older name of its [[key]] section, but is unusable ({reason}): repair the \
            disk, or move the file away if it is of another key",
        path.display()
    )]
    MayBeRenamed { key: KeyName, path: PathBuf, reason: String },
    /// The key has no file under the name of its `[[key]]` section, but several under older names.
    #[error(
        "key {key} has two local watermarks under older names of its [[key]] section, {} and {}: move the older one out of the directory",
        first.display(), second.display()
    )]
    SeveralFiles { key: KeyName, first: PathBuf, second: PathBuf },
    /// A directory or a journal without any watermark.
    #[error(
        "{} has no local watermark; give the state directory of a signer, or a KEY.watermark or validators.journal in it",
        path.display()
    )]
    None { path: PathBuf },
    /// The directory has files of several signers: another signer used it before, or files were copied into it.
    #[error(
        "{} is of signer {signer}, but {} is of signer {other}: give the files of each signer in a command of their own",
        file.display(), other_file.display()
    )]
    SeveralSigners { signer: SignerId, file: PathBuf, other: SignerId, other_file: PathBuf },
    #[error(
        "the local watermark of key {name} belongs to key {found}, but signer.toml gives {configured}; correct chain_id, and key_file or public_key"
    )]
    OtherKey { name: KeyName, found: KeyId, configured: KeyId, enrolled_chain: Option<ChainId> },
}

/// Why the local watermark refuses a request.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum LocalRefusal {
    #[error("S7 local watermark: {asked} is not above the floor, height {floor_height}")]
    BelowFloor { floor_height: u64, asked: AnyPosition },
    #[error("S7 local watermark: {asked} is below {newest}, which this signer may have signed")]
    Below { newest: AnyPosition, asked: AnyPosition },
    #[error("S7 local watermark: double sign: at {at} this signer may have signed {recorded}, not {asked}")]
    Conflict { at: AnyPosition, recorded: Digest, asked: Digest },
    #[error("S7 local watermark: {asked} conflicts with {newest}, which this signer may have signed")]
    Slashable { newest: AnyPosition, asked: AnyPosition },
    #[error(
        "S7 local watermark: {asked} lies {minutes} minutes ahead of this machine's clock; if it were signed, the key could not sign before then. \
            Check the clocks of the beacon node and of this machine"
    )]
    FarAhead { asked: AnyPosition, minutes: u64 },
    /// A defect of this program: the caller used a reserved window before its end was written.
    #[error("S7 local watermark: {asked} is not inside a reserved window that is on disk")]
    OutsideWindow { asked: Position },
    #[error(
        "S7 local watermark: cannot write it ({reason}); nothing is signed until you restart this signer"
    )]
    Failed { reason: String },
}
