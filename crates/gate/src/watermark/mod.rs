//! The local watermark (S7): this signer's own durable record of what it may have signed.
//!
//! `signed` is the newest position whose signature left this signer. `pending` is a position whose approval was
//! requested, and which may have been approved. Both count the same against a request. Only enrollment creates the
//! file. A missing or damaged file is an error, and never means "nothing signed yet". Nothing is signed before
//! `pending` is on disk. After a failed write, the watermark refuses every request.
//!
//! **Inside a reserved window**, marks are kept in memory. So the last height W of the window is on disk before the
//! first signature in it. A new process that finds W allows no new mark up to W, because it does not know what the
//! process before it signed. To the guard cluster, the new process is another holder. When the guard cluster replaces
//! the holder of an open window, it also excludes every height up to W. So the file never says less than was signed,
//! and never more than the guard cluster.
//!
//! When a window ends normally, the newest mark is written and W is removed *before* the lease is returned. Nothing is
//! signed in the window after that, so this mark covers everything. After a crash at any moment, the file is at or
//! below the record of the guard cluster.
//!
//! Invariant: what memory has as `signed` is on disk as `signed`, as `pending`, or at or below W.

mod enroll;
mod error;
mod file;
mod inspect;
mod journal;
mod renamed;
mod shared;
pub mod validators;

pub use enroll::{Excess, NewWatermark};
pub use error::{LocalRefusal, WatermarkError};
pub use inspect::{FoundWatermark, read_state_dir, read_watermark, read_watermarks};
pub use journal::JournalError;
pub use renamed::{find_renamed, take_over};
pub use shared::{LockedWatermark, SharedWatermark, SharedWatermarks};

use crate::key::Signed;
use crate::pending::{NewestPending, Pending};
use file::{Durable, FORMAT_NEWEST, Marks, Record};
use interlock_core::cometbft::Position;
use interlock_core::{ClusterId, Digest, Intent, KeyId, KeyName, Position as AnyPosition};
use interlock_disk::{Disk, RecordError, RecordFile};
use interlock_messages::generic::progress;
use interlock_messages::{BftMessage, Slashable};
use minicbor::{Decode, Encode};
use std::ops::DerefMut;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// A position, and the payload that was or may have been signed there.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub struct Mark {
    #[n(0)]
    pub position: Position,
    #[n(1)]
    pub payload: Digest,
    /// The exact position of a generic message. `position` is then only its [`progress`].
    #[n(2)]
    numbers: Option<[u64; 3]>,
}

impl Mark {
    /// The payload of a position that the guard cluster imported without one. No message has it, so nothing is signed
    /// there.
    pub const NO_PAYLOAD: Digest = Digest([0; 32]);

    pub const fn new(position: Position, payload: Digest) -> Self {
        Self { position, payload, numbers: None }
    }

    pub fn generic(numbers: [u64; 3], payload: Digest) -> Self {
        Self { position: progress(numbers), payload, numbers: Some(numbers) }
    }

    /// The position by which marks are compared.
    pub fn exact(&self) -> AnyPosition {
        self.numbers.map_or(AnyPosition::Cometbft(self.position), AnyPosition::Generic)
    }
}

impl From<&BftMessage> for Mark {
    fn from(message: &BftMessage) -> Self {
        match message.intent() {
            Intent::Generic(intent) => Self::generic(intent.position, intent.payload),
            intent => Self::new(message.position(), intent.payload()),
        }
    }
}

/// A mark that is durable, until its outcome is known.
#[derive(Debug)]
pub(crate) struct Attempt {
    mark: Mark,
    /// What was pending before, if this attempt replaced it. `None`: the mark was there already.
    replaced: Option<Option<Mark>>,
}

/// The local watermark of one key with a lease.
#[derive(Debug)]
pub struct Watermark {
    durable: Arc<Durable>,
    record: Record,
    newest: NewestPending<Attempt>,
}

impl AsMut<Self> for Watermark {
    fn as_mut(&mut self) -> &mut Self {
        self
    }
}

pub fn path_of(state_dir: &Path, key: &KeyName) -> PathBuf {
    state_dir.join(format!("{key}{}", renamed::ENDING))
}

/// A second watermark of a split key: what this signer gave its share for, as the holder or for another holder.
pub fn share_path_of(state_dir: &Path, key: &KeyName) -> PathBuf {
    state_dir.join(format!("{key}{}", renamed::SHARE_ENDING))
}

impl Watermark {
    pub fn open(
        disk: &dyn Disk,
        state_dir: &Path,
        name: &KeyName,
        key: KeyId,
    ) -> Result<Self, WatermarkError> {
        Self::open_at(disk, &path_of(state_dir, name), name, key)
    }

    pub fn open_at(disk: &dyn Disk, path: &Path, name: &KeyName, key: KeyId) -> Result<Self, WatermarkError> {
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
            let name = name.clone();
            let found = record.key;
            let enrolled_chain = record.chain_id;
            return Err(WatermarkError::OtherKey { name, found, configured: key, enrolled_chain });
        }
        Ok(Self { durable: Arc::new(Durable::new(file)), record, newest: NewestPending::NONE })
    }

    pub(crate) fn key(&self) -> KeyId {
        self.record.key
    }

    /// The cluster that this watermark is pinned to.
    pub fn cluster(&self) -> ClusterId {
        self.record.cluster
    }

    /// Returns an error after a failed write: then nothing is signed any more.
    pub(crate) fn check_writable(&self) -> Result<(), LocalRefusal> {
        self.durable.check()
    }

    /// Whether this signer may request an approval for this payload, and sign it.
    pub fn check(&self, asked: Mark) -> Result<(), LocalRefusal> {
        self.durable.check()?;
        let mut known = false;
        let Marks { signed, pending } = self.record.marks(asked.position.step);
        for mark in signed.into_iter().chain(pending) {
            if asked.exact() < mark.exact() {
                return Err(LocalRefusal::Below { newest: mark.exact(), asked: asked.exact() });
            }
            if asked.exact() == mark.exact() && asked.payload != mark.payload {
                let recorded = mark.payload;
                return Err(LocalRefusal::Conflict { at: asked.exact(), recorded, asked: asked.payload });
            }
            known |= asked == mark;
        }
        if !known && asked.position.height <= self.record.floor_height {
            let floor_height = self.record.floor_height;
            return Err(LocalRefusal::BelowFloor { floor_height, asked: asked.exact() });
        }
        Ok(())
    }

    /// The highest height that was signed, may have been signed, or is excluded.
    pub fn reach_height(&self) -> u64 {
        let marks = self.record.all_marks();
        marks.map(|mark| mark.position.height).fold(self.record.floor_height, u64::max)
    }

    /// Checks the message, and makes its mark durable, as pending. Blocks. After a failed write, nothing is signed any
    /// more.
    pub fn begin(&mut self, message: Arc<BftMessage>) -> Result<Pending, LocalRefusal> {
        let attempt = self.begin_mark(Mark::from(&*message))?;
        Ok(self.newest.create(self.record.key, Slashable::Bft(message), attempt))
    }

    pub(crate) fn begin_mark(&mut self, mark: Mark) -> Result<Attempt, LocalRefusal> {
        self.check(mark)?;
        // An earlier request must not take back a mark that this one depends on.
        self.newest = NewestPending::NONE;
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
    pub fn signed(&mut self, signed: &Signed) {
        if let Some(attempt) = self.newest.take(signed.serial) {
            self.note_signed(attempt.mark);
        }
    }

    fn note_signed(&mut self, mark: Mark) {
        self.record.set_marks(mark.position.step, Marks { signed: Some(mark), pending: None });
    }

    /// Takes a mark back that was certainly not approved: the mark that was pending before is pending again.
    pub fn withdraw(&mut self, pending: Pending) -> Result<(), LocalRefusal> {
        match self.newest.take(pending.serial) {
            Some(attempt) => self.withdraw_mark(attempt),
            None => Ok(()),
        }
    }

    fn withdraw_mark(&mut self, attempt: Attempt) -> Result<(), LocalRefusal> {
        let Some(pending) = attempt.replaced else { return Ok(()) };
        let step = attempt.mark.position.step;
        self.record.set_marks(step, Marks { pending, ..self.record.marks(step) });
        self.write()
    }

    /// Like [`Self::begin`], inside a reserved window. It does not write, because the end of the window on disk covers
    /// the message. The mark counts as signed at once.
    pub fn begin_in_window(&mut self, message: Arc<BftMessage>) -> Result<Pending, LocalRefusal> {
        let mark = Mark::from(&*message);
        self.check(mark)?;

        // The window in memory can be wider than the one on disk, or closed already. Both must cover the message.
        let is_covered = match (self.record.window_height, self.durable.window_height()) {
            (Some(in_memory), Some(on_disk)) => mark.position.height <= in_memory.min(on_disk),
            _ => false,
        };
        if !is_covered {
            return Err(LocalRefusal::OutsideWindow { asked: mark.position });
        }
        self.note_signed(mark);
        Ok(self.newest.create(self.record.key, Slashable::Bft(message), Attempt { mark, replaced: None }))
    }

    /// Writes the end of a reserved window. Blocks. `lock` is released after the file is locked, but before the write.
    /// So requests inside an older window do not wait for the disk, and this record cannot overwrite a later one.
    pub fn enter_window(
        mut lock: impl DerefMut<Target: AsMut<Self>>,
        up_to_height: u64,
    ) -> Result<(), LocalRefusal> {
        let watermark = (*lock).as_mut();
        watermark.record.window_height = watermark.record.window_height.max(Some(up_to_height));
        let record = watermark.record.clone();
        let durable = Arc::clone(&watermark.durable);
        let mut file = durable.lock();
        drop(lock);
        durable.write(&mut file, &record)
    }

    /// Notes in memory that no window is open any more. The next write removes it from the file.
    pub fn leave_window(&mut self) {
        self.record.window_height = None;
    }

    /// Writes the record in memory to disk. Blocks.
    pub fn write(&mut self) -> Result<(), LocalRefusal> {
        let mut file = self.durable.lock();
        self.durable.write(&mut file, &self.record)
    }
}

/// The content of a watermark file that is only read.
pub struct Summary {
    pub cluster: ClusterId,
    pub key: KeyId,
    pub floor_height: u64,
    /// The newest mark that was signed or may have been signed.
    pub newest: Option<Mark>,
}

/// Reads a watermark file without writing to it.
pub fn read_record(disk: &dyn Disk, path: &Path) -> Result<Summary, WatermarkError> {
    let record = inspect::read_file(disk, path)?;
    let newest = record.all_marks().max_by_key(Mark::exact);
    let Record { cluster, key, floor_height, .. } = record;
    Ok(Summary { cluster, key, floor_height, newest })
}

#[cfg(test)]
mod change_tests;
#[cfg(test)]
mod tests;
#[cfg(test)]
mod validators_tests;
#[cfg(test)]
mod window_tests;
