//! The local watermark (S7): this signer's own durable record of what it may have signed.
//!
//! `signed` is the newest position whose signature left this signer. `pending` is a position whose approval was
//! requested, and which may have been approved. Both count the same against a request. Only enrollment creates the
//! file. A missing or damaged file is an error, and never means "nothing signed yet". Nothing is signed before
//! `pending` is on disk. After a failed write, nothing is signed at all.
//!
//! **Inside a reserved window**, marks are kept in memory. So the last height W of the window is on disk before the
//! first signature in it. A new process that finds W excludes every height up to W, because it does not know what the
//! process before it signed. To the guard cluster, the new process is another holder. When the guard cluster replaces
//! the holder of an open window, it also excludes every height up to W. So the file never says less than was signed,
//! and never more than the guard cluster.
//!
//! When a window ends normally, the newest mark is written and W is removed *before* the lease is returned. Nothing is
//! signed in the window after that, so this mark covers everything. After a crash at any moment, the file is at or
//! below the record of the guard cluster.
//!
//! Invariant: what memory has as `signed` is on disk as `signed`, as `pending`, or at or below W.

mod file;
mod inspect;
mod journal;
mod renamed;
pub(crate) mod validators;

pub(crate) use journal::JournalError;
pub(crate) use renamed::{find_renamed, take_over};

pub(crate) use inspect::read_state_dir;
pub use inspect::{FoundWatermark, read_watermark, read_watermarks};

use file::{Durable, FORMAT_NEWEST, Marks, RECORD_MAX_BYTES, Record, Votes};
use interlock_core::cometbft::Position;
use interlock_core::{ChainId, ClusterId, Digest, KeyId, KeyName, Position as AnyPosition, SignerId};
use interlock_disk::{Disk, RecordError, RecordFile};
use minicbor::{Decode, Encode};
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// A position, and the payload that was or may have been signed there.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Mark {
    #[n(0)]
    pub(crate) position: Position,
    #[n(1)]
    pub(crate) payload: Digest,
}

impl Mark {
    /// The payload of a position that the guard cluster imported without one. No message has it, so nothing is signed
    /// there.
    pub(crate) const NO_PAYLOAD: Digest = Digest([0; 32]);
}

/// What the guard cluster knows about a key. Enrollment creates the local watermark from it.
#[derive(Debug, Clone)]
pub(crate) struct NewWatermark {
    /// The signer that uses this watermark.
    pub(crate) signer: SignerId,
    pub(crate) cluster: ClusterId,
    pub(crate) key: KeyId,
    pub(crate) floor_height: u64,
    /// The newest position that the guard cluster approved. It counts as signed.
    pub(crate) approved: Option<Mark>,
    /// Whether each kind of message advances independently of the others, as for Tezos.
    pub(crate) by_kind: bool,
}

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
        "the local watermark of key {name} belongs to key {found}, but key file and chain ID give {configured}; correct key_file or chain_id"
    )]
    OtherKey { name: KeyName, found: KeyId, configured: KeyId, enrolled_chain: Option<ChainId> },
}

/// Why the local watermark refuses a request.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum LocalRefusal {
    #[error("S7 local watermark: {asked} is not above the floor, height {floor_height}")]
    BelowFloor { floor_height: u64, asked: Position },
    #[error("S7 local watermark: {asked} is below {newest}, which this signer may have signed")]
    Below { newest: Position, asked: Position },
    #[error("S7 local watermark: double sign: at {at} this signer may have signed {recorded}, not {asked}")]
    Conflict { at: Position, recorded: Digest, asked: Digest },
    #[error("S7 local watermark: {asked} conflicts with {newest}, which this signer may have signed")]
    Slashable { newest: AnyPosition, asked: AnyPosition },
    #[error(
        "S7 local watermark: {asked} lies {minutes} minutes ahead of this machine's clock; if it were signed, the key could not sign before then. \
            Check the clocks of the beacon node and of this machine"
    )]
    FarAhead { asked: AnyPosition, minutes: u64 },
    #[error(
        "S7 local watermark: cannot write it ({reason}); nothing is signed until you restart this signer"
    )]
    Failed { reason: String },
}

/// A mark that [`Watermark::begin`] made durable, until its outcome is known. Dropping it keeps the mark pending.
#[derive(Debug)]
pub(crate) struct Attempt {
    mark: Mark,
    /// What was pending before, if this attempt replaced it. `None`: the mark was there already.
    replaced: Option<Option<Mark>>,
}

#[derive(Debug)]
pub(crate) struct Watermark {
    durable: Arc<Durable>,
    record: Record,
}

/// How far a local watermark is above the record of a guard cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Excess {
    /// This position may have been signed.
    Position(Position),
    /// Any message up to and including this height may have been signed.
    Height(u64),
}

pub(crate) fn path_of(state_dir: &Path, key: &KeyName) -> PathBuf {
    state_dir.join(format!("{key}{}", renamed::ENDING))
}

/// A second watermark of a split key: what this signer gave its share for, as the holder or for another holder.
pub(crate) fn share_path_of(state_dir: &Path, key: &KeyName) -> PathBuf {
    state_dir.join(format!("{key}{}", renamed::SHARE_ENDING))
}

impl Watermark {
    /// Creates the file. Only enrollment does this.
    pub(crate) fn create(
        disk: &dyn Disk,
        state_dir: &Path,
        name: &KeyName,
        new_watermark: NewWatermark,
    ) -> Result<(), WatermarkError> {
        Self::create_at(disk, &path_of(state_dir, name), name, new_watermark)
    }

    pub(crate) fn create_at(
        disk: &dyn Disk,
        path: &Path,
        name: &KeyName,
        new_watermark: NewWatermark,
    ) -> Result<(), WatermarkError> {
        let NewWatermark { signer, cluster, key, floor_height, approved, by_kind } = new_watermark;
        let (pending, window_height, signer) = (None, None, Some(signer));
        // The first start writes the chain ID.
        let (signed, chain_id, may_have_signed_height) = (approved, None, Some(0));
        let record = Record {
            cluster,
            key,
            floor_height,
            signed,
            pending,
            window_height,
            signer,
            chain_id,
            may_have_signed_height,
            votes: by_kind.then(Votes::default),
        };
        let (version, bytes) = record.encode();
        match RecordFile::create(disk, path, version, &bytes, RECORD_MAX_BYTES) {
            Ok(_) => Ok(()),
            Err(RecordError::Exists { path }) => Err(WatermarkError::Exists { key: name.clone(), path }),
            Err(source) => Err(WatermarkError::Unusable { key: name.clone(), source }),
        }
    }

    pub(crate) fn open(
        disk: &dyn Disk,
        state_dir: &Path,
        name: &KeyName,
        key: KeyId,
    ) -> Result<Self, WatermarkError> {
        Self::open_at(disk, &path_of(state_dir, name), name, key)
    }

    pub(crate) fn open_at(
        disk: &dyn Disk,
        path: &Path,
        name: &KeyName,
        key: KeyId,
    ) -> Result<Self, WatermarkError> {
        let file = match RecordFile::open(disk, path, FORMAT_NEWEST) {
            Ok(file) => file,
            Err(RecordError::Missing { path }) => {
                return Err(WatermarkError::Missing { key: name.clone(), path });
            }
            Err(source) => return Err(WatermarkError::Unusable { key: name.clone(), source }),
        };
        let record = Record::decode(file.content()).map_err(|reason| WatermarkError::Undecodable {
            key: name.clone(),
            path: path.to_owned(),
            reason,
        })?;
        if record.key != key {
            let (name, found, enrolled_chain) = (name.clone(), record.key, record.chain_id);
            return Err(WatermarkError::OtherKey { name, found, configured: key, enrolled_chain });
        }
        Ok(Self { durable: Arc::new(Durable::new(file)), record })
    }

    /// The cluster that this watermark is pinned to.
    pub(crate) fn cluster(&self) -> ClusterId {
        self.record.cluster
    }

    /// Writes the signer and the chain into the file, if it does not have them. Reasons: an older release wrote the
    /// file, or the directory belonged to another signer.
    pub(crate) fn belong_to(
        &mut self,
        name: &KeyName,
        signer: &SignerId,
        chain_id: &ChainId,
    ) -> Result<(), WatermarkError> {
        let (signer, chain_id) = (Some(signer.clone()), Some(chain_id.clone()));
        if self.record.signer == signer && self.record.chain_id == chain_id {
            return Ok(());
        }
        let record = Record { signer, chain_id, ..self.record.clone() };
        self.replace(name, record)
    }

    fn replace(&mut self, name: &KeyName, record: Record) -> Result<(), WatermarkError> {
        let (version, bytes) = record.encode();
        let written = self.durable.lock().upgrade(version, &bytes);
        written.map_err(|source| WatermarkError::Unusable { key: name.clone(), source })?;
        self.record = record;
        Ok(())
    }

    /// Pins another cluster, because an operator said that the guard cluster was restored. What this signer signed, or
    /// may have signed, stays. It learns the newest signature from the new cluster (S4), but no floor: an operator has
    /// stated that floor, and a new restore must be able to correct it.
    pub(crate) fn repin(
        &mut self,
        name: &KeyName,
        new_watermark: NewWatermark,
    ) -> Result<(), WatermarkError> {
        let mut record = self.record.clone();
        // The new cluster may not know what the old one knew, and its newest position may replace a signature below. So
        // this height is kept separately.
        record.may_have_signed_height = Some(self.reach_height());
        record.cluster = new_watermark.cluster;
        record.signer = Some(new_watermark.signer);
        if let Some(approved) = new_watermark.approved.filter(|mark| mark.payload != Mark::NO_PAYLOAD)
            && record.signed.is_none_or(|signed| approved.position > signed.position)
        {
            record.signed = Some(approved);
        }
        self.replace(name, record)
    }

    /// How far this watermark is above `guard`, the record of a guard cluster. `None`: that cluster excludes all that
    /// this signer may have signed, or learned from a guard cluster.
    pub(crate) fn excess(&self, guard: &NewWatermark) -> Option<Excess> {
        let floor_height = self.record.floor_height;
        if self.record.votes.is_some() {
            // The guard cluster has a position for each kind. Its floor here is above all of them.
            return Some(Excess::Height(self.reach_height()))
                .filter(|_| self.reach_height() > guard.floor_height);
        }
        let newest = self.record.all_marks().map(|mark| mark.position).max();
        let approved = guard.approved.map(|mark| mark.position);
        let newest = newest
            .filter(|newest| newest.height > guard.floor_height && approved.is_none_or(|at| at < *newest));
        // Our floor may cover signatures of other signers. If the guard cluster does not have that floor, it does not
        // exclude them.
        let is_floor_known =
            floor_height <= guard.floor_height || approved.is_some_and(|at| at.height > floor_height);
        match newest {
            Some(newest) if newest.height > floor_height => Some(Excess::Position(newest)),
            _ => (!is_floor_known).then_some(Excess::Height(floor_height)),
        }
    }

    /// Resets the watermark of a key that was removed before its first approval, and then added again. `false`: this
    /// signer signed with the key, or may have, so nothing changes.
    pub(crate) fn begin_again(
        &mut self,
        name: &KeyName,
        new_watermark: NewWatermark,
    ) -> Result<bool, WatermarkError> {
        let NewWatermark { signer, cluster, key, floor_height, approved, by_kind } = new_watermark;
        let Record { signed, pending, .. } = self.record;
        if by_kind && self.record.all_marks().next().is_some() {
            return Ok(false);
        }
        let signature = signed.filter(|mark| mark.payload != Mark::NO_PAYLOAD);
        if pending.is_some() || (signature.is_some() && signature != approved) {
            return Ok(false);
        }
        let may_have_signed = self.record.may_have_signed_height.unwrap_or_else(|| self.reach_height());
        let below_approved = approved.map_or(0, |mark| mark.position.height.saturating_sub(1));
        if floor_height.max(below_approved) < may_have_signed {
            return Ok(false);
        }
        let record = Record {
            cluster,
            key,
            floor_height,
            signed: approved,
            pending: None,
            window_height: None,
            signer: Some(signer),
            chain_id: self.record.chain_id.clone(),
            may_have_signed_height: Some(may_have_signed),
            votes: by_kind.then(Votes::default),
        };
        self.replace(name, record)?;
        Ok(true)
    }

    /// Returns an error after a failed write: then nothing is signed any more.
    pub(crate) fn check_writable(&self) -> Result<(), LocalRefusal> {
        self.durable.check()
    }

    /// Whether this signer may request an approval for this payload, and sign it.
    pub(crate) fn check(&self, asked: Mark) -> Result<(), LocalRefusal> {
        self.durable.check()?;
        let mut known = false;
        let Marks { signed, pending } = self.record.marks(asked.position.step);
        for mark in signed.into_iter().chain(pending) {
            if asked.position < mark.position {
                return Err(LocalRefusal::Below { newest: mark.position, asked: asked.position });
            }
            if asked.position == mark.position && asked.payload != mark.payload {
                let (recorded, asked) = (mark.payload, asked);
                return Err(LocalRefusal::Conflict { at: asked.position, recorded, asked: asked.payload });
            }
            known |= asked == mark;
        }
        if !known && asked.position.height <= self.record.floor_height {
            let floor_height = self.record.floor_height;
            return Err(LocalRefusal::BelowFloor { floor_height, asked: asked.position });
        }
        Ok(())
    }

    /// The highest height that was signed, may have been signed, or is excluded.
    pub(crate) fn reach_height(&self) -> u64 {
        let marks = self.record.all_marks();
        marks.map(|mark| mark.position.height).fold(self.record.floor_height, u64::max)
    }

    /// Makes the mark durable, as pending. After an error nothing is signed any more.
    pub(crate) fn begin(&mut self, mark: Mark) -> Result<Attempt, LocalRefusal> {
        self.check(mark)?;
        // A mark that is `signed` in memory is on disk as `signed`, as `pending` or inside a window. So it is always
        // durable.
        let mut marks = self.record.marks(mark.position.step);
        if marks.signed == Some(mark) || marks.pending == Some(mark) {
            return Ok(Attempt { mark, replaced: None });
        }
        let replaced = marks.pending.replace(mark);
        self.record.set_marks(mark.position.step, marks);
        self.write()?;
        Ok(Attempt { mark, replaced: Some(replaced) })
    }

    /// Notes in memory that the mark was signed. This needs no write: on disk the mark is pending, which counts the
    /// same. The next write stores it as signed.
    pub(crate) fn signed(&mut self, attempt: Attempt) {
        self.note_signed(attempt.mark);
    }

    fn note_signed(&mut self, mark: Mark) {
        self.record.set_marks(mark.position.step, Marks { signed: Some(mark), pending: None });
    }

    /// Takes a mark back that was certainly not approved: the mark that was pending before is pending again.
    pub(crate) fn withdraw(&mut self, attempt: Attempt) -> Result<(), LocalRefusal> {
        let Some(pending) = attempt.replaced else { return Ok(()) };
        let step = attempt.mark.position.step;
        self.record.set_marks(step, Marks { pending, ..self.record.marks(step) });
        self.write()
    }

    /// Notes in memory a mark that is about to be signed inside the window. The end of the window is already on disk.
    pub(crate) fn sign_in_window(&mut self, mark: Mark) {
        self.note_signed(mark);
    }

    /// Notes the end of a window in memory. Write the result to disk before anything is signed in the window.
    pub(crate) fn enter_window(&mut self, up_to_height: u64) -> WindowNote {
        self.record.window_height = self.record.window_height.max(Some(up_to_height));
        WindowNote { durable: Arc::clone(&self.durable), record: self.record.clone() }
    }

    /// Notes in memory that no window is open any more. The next write removes it from the file.
    pub(crate) fn leave_window(&mut self) {
        self.record.window_height = None;
    }

    /// Writes the record in memory to disk. Blocks.
    pub(crate) fn write(&mut self) -> Result<(), LocalRefusal> {
        let mut file = self.durable.lock();
        self.durable.write(&mut file, &self.record)
    }
}

/// A window that is not on disk yet.
#[derive(Debug)]
pub(crate) struct WindowNote {
    durable: Arc<Durable>,
    record: Record,
}

impl WindowNote {
    /// Writes it. Blocks. `turn` is the lock under which the note was made. It is released after the file is locked,
    /// but before the write. So requests inside an older window do not wait for the disk, and this older record cannot
    /// overwrite a later one.
    pub(crate) fn write<T>(self, turn: T) -> Result<(), LocalRefusal> {
        let mut file = self.durable.lock();
        drop(turn);
        self.durable.write(&mut file, &self.record)
    }
}

/// The content of a watermark file that is only read.
pub(crate) struct Summary {
    pub(crate) cluster: ClusterId,
    pub(crate) key: KeyId,
    pub(crate) floor_height: u64,
    /// The newest mark that was signed or may have been signed.
    pub(crate) newest: Option<Mark>,
}

/// Reads a watermark file without writing to it.
pub(crate) fn read_record(disk: &dyn Disk, path: &Path) -> Result<Summary, WatermarkError> {
    let record = inspect::read_file(disk, path)?;
    let newest = record.all_marks().max_by_key(|mark| mark.position);
    let Record { cluster, key, floor_height, .. } = record;
    Ok(Summary { cluster, key, floor_height, newest })
}

#[cfg(test)]
mod change_tests;
#[cfg(test)]
mod tests;
#[cfg(test)]
mod validators_tests;
