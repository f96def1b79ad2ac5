//! One file for the watermarks of many keys. A single fsync makes changes of any number of keys durable.
//!
//! The file begins with the records of all keys. Each write appends a frame with the changed records. Each frame is
//! written twice, and the two copies share no page. So damage to one page never brings an older record back. If no copy
//! of the last frame is whole, a crash interrupted that write, and it was never acknowledged.
//!
//! Only [`create`] makes the file. A missing, empty or damaged file is an error. A change counts after its fsync. After
//! a failed write, no further change counts. Other modules decide what the records mean, and which record may follow
//! which.
//!
//! [`create`]: Journal::create

use interlock_core::KeyId;
use interlock_disk::{Disk, DiskError, DiskFile, checksummed, read_all, verify_checksum, write_zeros};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// First bytes of a frame; the last one is the version of the format.
const MAGIC: [u8; 4] = *b"IWJ\x01";
/// The magic (4 bytes), the number of the frame (8), and the length of its records (4).
const HEADER_BYTES: usize = 16;
const CHECKSUM_BYTES: usize = 4;
/// Storage devices fail in units of this size.
const PAGE_BYTES: usize = 4096;
/// Far above the longest file that the records of 100,000 keys can cause.
const FILE_BYTES_MAX: u64 = 1024 * 1024 * 1024;

#[derive(Debug, Clone, Copy)]
struct Sizes {
    /// Zeros are written this far ahead. So an fsync does not have to store a new file size.
    room: u64,
    /// The file is compacted when it is at least this long, and four times as long as its records need.
    long: u64,
}

const SIZES: Sizes = Sizes { room: 4 * 1024 * 1024, long: 64 * 1024 * 1024 };

#[derive(Debug, thiserror::Error)]
pub enum JournalError {
    #[error("{} does not exist; only `interlock signer enroll` creates it", .0.display())]
    Missing(PathBuf),
    #[error("{} already exists", .0.display())]
    Exists(PathBuf),
    #[error("{} is damaged: {reason}", path.display())]
    Damaged { path: PathBuf, reason: &'static str },
    #[error(transparent)]
    Disk(#[from] DiskError),
    #[error("cannot write it ({0}); nothing is signed until you restart this signer")]
    Failed(String),
}

pub(crate) type Records = BTreeMap<KeyId, Vec<u8>>;

/// The file. Used by one writer.
#[derive(Debug)]
pub(crate) struct Journal {
    disk: Arc<dyn Disk>,
    path: PathBuf,
    records: Records,
    open: OpenFile,
    /// Why nothing is written any more.
    failed: Option<String>,
}

#[derive(Debug)]
struct OpenFile {
    file: Box<dyn DiskFile>,
    /// Number of the next frame.
    next: u64,
    /// Where the next frame begins.
    end: u64,
    /// Zeros were written up to here.
    room: u64,
    /// The file is compacted when its frames reach this length.
    long: u64,
    sizes: Sizes,
}

impl Journal {
    /// Creates the file. Only enrollment does this.
    pub(crate) fn create(disk: &dyn Disk, path: &Path, records: &Records) -> Result<(), JournalError> {
        match disk.open(path) {
            Ok(_) => return Err(JournalError::Exists(path.to_owned())),
            Err(error) if error.is_not_found() => {}
            Err(error) => return Err(error.into()),
        }
        let whole = OpenFile::prepare(disk, path, records, SIZES)?;
        Ok(whole.install(disk, path)?)
    }

    pub(crate) fn open(disk: Arc<dyn Disk>, path: &Path) -> Result<(Self, Records), JournalError> {
        Self::open_sized(disk, path, SIZES)
    }

    /// Writes the records that it read into a new file, for two reasons. They may have been only in the memory of the
    /// operating system, not on disk. And the rest of an unfinished write may follow them in the old file.
    fn open_sized(disk: Arc<dyn Disk>, path: &Path, sizes: Sizes) -> Result<(Self, Records), JournalError> {
        let records = read_whole(&*disk, path, sizes, Cut::MayBeACrash)?;
        let open = OpenFile::prepare(&*disk, path, &records, sizes)?;
        open.install(&*disk, path)?;
        let found = records.clone();
        Ok((Self { disk, path: path.to_owned(), records, open, failed: None }, found))
    }

    /// Makes these records durable. After an error, nothing is written any more, and the caller must not sign.
    pub(crate) fn write(&mut self, changes: Records) -> Result<(), JournalError> {
        if self.failed.is_none() {
            let written = self.open.append(&changes);
            self.records.extend(changes);
            self.failed = written.and_then(|()| self.shorten()).err().map(|error| error.to_string());
        }
        self.failed.clone().map_or(Ok(()), |reason| Err(JournalError::Failed(reason)))
    }

    pub(crate) fn record(&self, key: KeyId) -> Option<&[u8]> {
        self.records.get(&key).map(Vec::as_slice)
    }

    /// Compacts the file when it is too long. After an error, the file must not be used any more. If the disk has no
    /// space for a second file, that is not an error.
    fn shorten(&mut self) -> Result<(), DiskError> {
        let OpenFile { end, long, sizes, .. } = self.open;
        if end < long {
            return Ok(());
        }
        match OpenFile::prepare(&*self.disk, &self.path, &self.records, sizes) {
            Ok(open) => {
                open.install(&*self.disk, &self.path)?;
                self.open = open;
            }
            Err(error) => {
                tracing::warn!("cannot compact the watermark journal: {error}");
                self.open.long = end + sizes.long;
            }
        }
        Ok(())
    }
}

/// How to judge a file that is shorter than its newest write made it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Cut {
    /// A power failure during that write may be the reason. Accept the file, if nothing contradicts this.
    MayBeACrash,
    /// The file is an unfinished copy, and newer records may be missing.
    IsAnError,
}

/// Whether the file begins like a journal, or has the file extension of one.
pub(crate) fn is_journal(disk: &dyn Disk, path: &Path) -> bool {
    let mut start = [0; MAGIC.len()];
    let read = disk.open_to_read(path).and_then(|file| file.read_at(0, &mut start));
    (read.is_ok() && start == MAGIC) || path.extension().is_some_and(|ending| ending == "journal")
}

/// Reads the records, without changing the file.
pub(crate) fn read(disk: &dyn Disk, path: &Path) -> Result<Records, JournalError> {
    read_whole(disk, path, SIZES, Cut::IsAnError)
}

fn read_whole(disk: &dyn Disk, path: &Path, sizes: Sizes, cut: Cut) -> Result<Records, JournalError> {
    let bytes = match read_all(disk, path, FILE_BYTES_MAX) {
        Ok(bytes) => bytes,
        Err(error) if error.is_not_found() => return Err(JournalError::Missing(path.to_owned())),
        Err(error) => return Err(error.into()),
    };
    replay(&bytes, sizes, cut).map_err(|reason| JournalError::Damaged { path: path.to_owned(), reason })
}

fn temporary(path: &Path) -> PathBuf {
    path.with_added_extension("tmp")
}

impl OpenFile {
    /// Writes a complete file under a temporary name.
    fn prepare(disk: &dyn Disk, path: &Path, records: &Records, sizes: Sizes) -> Result<Self, DiskError> {
        let temporary = temporary(path);
        match disk.remove(&temporary) {
            Ok(()) => {}
            Err(error) if error.is_not_found() => {}
            Err(error) => return Err(error),
        }
        let file = disk.create(&temporary)?;
        let mut open = Self { file, next: 0, end: 0, room: 0, long: 0, sizes };
        open.append(records)?;
        open.long = sizes.long.max(open.end * 4);
        Ok(open)
    }

    /// Renames the file to its final name. After an error, either the old or the new file may have that name.
    fn install(&self, disk: &dyn Disk, path: &Path) -> Result<(), DiskError> {
        disk.rename(&temporary(path), path)?;
        disk.sync_dir(interlock_disk::directory_of(path))
    }

    fn append(&mut self, records: &Records) -> Result<(), DiskError> {
        let frame = frame(self.next, records);
        let second = (self.end as usize + frame.len()).next_multiple_of(PAGE_BYTES) - self.end as usize;
        let mut both = frame.clone();
        both.resize(second, 0);
        both.extend_from_slice(&frame);
        let end = self.end + both.len() as u64;
        if end > self.room {
            write_zeros(&*self.file, self.room, end + self.sizes.room)?;
            self.room = end + self.sizes.room;
        }
        self.file.write_at(self.end, &both)?;
        self.file.sync_data()?;
        (self.next, self.end) = (self.next + 1, end);
        Ok(())
    }
}

fn frame(number: u64, records: &Records) -> Vec<u8> {
    let mut bytes = [&MAGIC[..], &number.to_le_bytes(), &[0; 4]].concat();
    for (key, record) in records {
        bytes.extend_from_slice(&key.0);
        bytes.extend_from_slice(&(record.len() as u32).to_le_bytes());
        bytes.extend_from_slice(record);
    }
    let length = (bytes.len() - HEADER_BYTES) as u32;
    bytes[HEADER_BYTES - 4..HEADER_BYTES].copy_from_slice(&length.to_le_bytes());
    checksummed(bytes)
}

/// Calculates how long the writes in a file made it, by the same rule as [`OpenFile::append`].
struct ExpectedLength {
    sizes: Sizes,
    end: u64,
    /// The newest write made the file longer, and may be unfinished. The first write never counts here, because it is
    /// durable before the file gets its name.
    has_grown: bool,
}

impl ExpectedLength {
    /// Adds the write with this number, which ends at `end`.
    fn follow(&mut self, number: u64, end: usize) {
        let grows = end as u64 > self.end;
        self.has_grown = grows && number > 0;
        if grows {
            self.end = end as u64 + self.sizes.room;
        }
    }

    /// Whether a file of this length is shorter than its writes made it. `at` is the end of the newest whole write.
    fn is_cut_short(&self, length: usize, at: usize, cut: Cut) -> bool {
        let length = length as u64;
        match cut {
            Cut::MayBeACrash => length < self.end && !self.has_grown,
            // The second case: one more write made the file longer, and the copy ends inside that part.
            Cut::IsAnError => {
                length < self.end || (length > self.end && length < at as u64 + self.sizes.room)
            }
        }
    }
}

/// The number and the records of a whole frame, and where it ends.
fn frame_at(bytes: &[u8], at: usize) -> Option<(u64, &[u8], usize)> {
    let header = bytes.get(at..at + HEADER_BYTES)?.strip_prefix(&MAGIC)?;
    let (number, length) = header.split_first_chunk()?;
    let length = u32::from_le_bytes(length.try_into().ok()?) as usize;
    let end = at + HEADER_BYTES + length + CHECKSUM_BYTES;
    let body = verify_checksum(bytes.get(at..end)?).ok()?;
    Some((u64::from_le_bytes(*number), &body[HEADER_BYTES..], end))
}

/// The newest record of each key.
fn replay(bytes: &[u8], sizes: Sizes, cut: Cut) -> Result<Records, &'static str> {
    let mut records = Records::new();
    let mut at = 0;
    let mut expected_length = ExpectedLength { sizes, end: 0, has_grown: false };
    for expected in 0.. {
        let first = frame_at(bytes, at).filter(|(number, ..)| *number == expected);
        // The second copy begins at the start of a page.
        let pages = || (at.next_multiple_of(PAGE_BYTES)..bytes.len()).step_by(PAGE_BYTES);
        let second =
            || pages().filter_map(|page| frame_at(bytes, page)).find(|(number, ..)| *number >= expected);
        let (changes, end) = match first {
            Some((_, changes, end)) => (changes, end.next_multiple_of(PAGE_BYTES) + (end - at)),
            None => match second() {
                Some((number, changes, end)) if number == expected => (changes, end),
                // Each frame is durable before the next one is written, so a crash cannot be the reason.
                Some(_) => return Err("unreadable data in the middle"),
                None if expected == 0 => return Err("unreadable data at the beginning"),
                None if expected_length.is_cut_short(bytes.len(), at, cut) => {
                    return Err(
                        "it was cut short and may lack the newest records: copy the whole file again",
                    );
                }
                None => return Ok(records),
            },
        };
        read_records(changes, &mut records).ok_or("a record is malformed")?;
        at = end;
        expected_length.follow(expected, end);
    }
    unreachable!("frames end with the file")
}

fn read_records(mut bytes: &[u8], records: &mut Records) -> Option<()> {
    while !bytes.is_empty() {
        let (key, rest) = bytes.split_first_chunk()?;
        let (length, rest) = rest.split_first_chunk()?;
        let (record, rest) = rest.split_at_checked(u32::from_le_bytes(*length) as usize)?;
        records.insert(KeyId(*key), record.to_vec());
        bytes = rest;
    }
    Some(())
}

#[cfg(test)]
#[path = "journal_tests.rs"]
mod tests;
