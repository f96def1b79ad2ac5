//! A small record that is replaced often and durably, with one write and one sync per update.
//!
//! The file has two slots, and updates use them in turn. So an incomplete update leaves the previous record intact.
//! Each slot has two copies in separate pages. So a damaged page can be distinguished from an incomplete update, and
//! never brings back an older record. Invariant: [`RecordFile::update`] returns only after the sync. After an error,
//! the file refuses everything, because it is unknown what is durable.

use std::path::{Path, PathBuf};

use thiserror::Error;

use crate::{Disk, DiskError, DiskFile, write_zeros};

/// First bytes of each copy.
const MAGIC: [u8; 4] = *b"ILRC";
const LAYOUT_VERSION: u32 = 1;
/// magic 4, layout version 4, content version 4, length 4, sequence 8.
const HEADER_BYTES: usize = 24;
/// CRC32C behind the content.
const CHECKSUM_BYTES: usize = 4;
/// Devices lose data in units of this size. Two copies never share one.
const PAGE_BYTES: usize = 4096;
const RECORD_BYTES_MAX: usize = 1024 * 1024;
/// Updates use them in turn.
const SLOTS: u64 = 2;
const COPIES_PER_SLOT: u64 = 2;
const COPIES: u64 = SLOTS * COPIES_PER_SLOT;

#[derive(Debug, Error)]
pub enum RecordError {
    /// The file does not exist. Only an explicit command creates it.
    #[error("{} does not exist", path.display())]
    Missing { path: PathBuf },
    /// The file already exists. Creating it again would delete its content.
    #[error("{} already exists", path.display())]
    Exists { path: PathBuf },
    #[error("{} is empty: its creation was interrupted, or its content is lost", path.display())]
    Empty { path: PathBuf },
    /// No copy is whole.
    #[error("{} is damaged: {reason}", path.display())]
    Damaged { path: PathBuf, reason: String },
    #[error("{} has version {found}, but this release reads up to {known}; upgrade it", path.display())]
    NewerVersion { path: PathBuf, found: u32, known: u32 },
    #[error("a record of {bytes} bytes does not fit {}, which holds {limit}", path.display())]
    TooLarge { path: PathBuf, bytes: usize, limit: usize },
    /// An earlier update failed, so the durable content is unknown.
    #[error("{} failed earlier and is no longer written; restart the process", path.display())]
    Poisoned { path: PathBuf },
    #[error(transparent)]
    Disk(#[from] DiskError),
}

/// A durable record: its content, the version of the content's encoding, and a sequence number that grows with each
/// update.
#[derive(Debug)]
pub struct RecordFile {
    file: Box<dyn DiskFile>,
    path: PathBuf,
    copy_bytes: usize,
    content_version: u32,
    sequence: u64,
    content: Vec<u8>,
    poisoned: bool,
}

struct RecordCopy {
    content_version: u32,
    sequence: u64,
    content: Vec<u8>,
}

impl RecordFile {
    /// Creates the file with its first content. The file always has space for `bytes_max` bytes.
    ///
    /// # Errors
    /// [`RecordError::Exists`] if the file exists; [`RecordError::TooLarge`]; device errors.
    pub fn create(
        disk: &dyn Disk,
        path: &Path,
        content_version: u32,
        content: &[u8],
        bytes_max: usize,
    ) -> Result<RecordFile, RecordError> {
        match disk.open(path) {
            Ok(_) => return Err(RecordError::Exists { path: path.to_owned() }),
            Err(error) if error.is_not_found() => {}
            Err(error) => return Err(error.into()),
        }
        let limit = bytes_max.min(RECORD_BYTES_MAX);
        if content.len() > limit {
            return Err(RecordError::TooLarge { path: path.to_owned(), bytes: content.len(), limit });
        }
        let copy_bytes = (HEADER_BYTES + limit + CHECKSUM_BYTES).next_multiple_of(PAGE_BYTES);
        let temporary = path.with_extension("tmp");
        let file = disk.create_temporary(&temporary)?;
        write_zeros(file.as_ref(), 0, COPIES * copy_bytes as u64)?;
        let mut record = RecordFile {
            file,
            path: path.to_owned(),
            copy_bytes,
            content_version,
            sequence: 0,
            content: Vec::new(),
            poisoned: false,
        };
        record.update(content)?;
        disk.rename(&temporary, path)?;
        disk.sync_dir(crate::directory_of(path))?;
        Ok(record)
    }

    /// Opens the file and reads its newest content. A dead process may have left this content only in memory. So it is
    /// written again and synced before this returns. It is first written to its own slot, because the other slot may
    /// have the only record on the disk, and then to the other slot. `known_version` is the newest content version that
    /// the caller can read. A missing, empty, damaged or newer file has its own error.
    pub fn open(disk: &dyn Disk, path: &Path, known_version: u32) -> Result<RecordFile, RecordError> {
        let (file, copy_bytes, newest) = load(path, disk.open(path), known_version)?;
        disk.sync_dir(crate::directory_of(path))?;
        let mut record = RecordFile {
            file,
            path: path.to_owned(),
            copy_bytes,
            content_version: newest.content_version,
            sequence: newest.sequence,
            content: newest.content,
            poisoned: false,
        };
        let content = std::mem::take(&mut record.content);
        record.write(newest.sequence, &content)?;
        record.write(newest.sequence + 1, &content)?;
        Ok(record)
    }

    /// Replaces the content. Durable when it returns.
    /// [`RecordError::TooLarge`] changes nothing. After a device error, the file is poisoned.
    pub fn update(&mut self, content: &[u8]) -> Result<(), RecordError> {
        if self.poisoned {
            return Err(RecordError::Poisoned { path: self.path.clone() });
        }
        let limit = self.copy_bytes - HEADER_BYTES - CHECKSUM_BYTES;
        if content.len() > limit {
            return Err(RecordError::TooLarge { path: self.path.clone(), bytes: content.len(), limit });
        }
        self.write(self.sequence + 1, content)
    }

    fn write(&mut self, sequence: u64, content: &[u8]) -> Result<(), RecordError> {
        let copy = encode_copy(self.content_version, sequence, content);
        let slot = (sequence % 2) * 2 * self.copy_bytes as u64;
        self.poisoned = true;
        self.file.write_at(slot, &copy)?;
        self.file.write_at(slot + self.copy_bytes as u64, &copy)?;
        self.file.sync_data()?;
        self.poisoned = false;
        self.sequence = sequence;
        self.content.clear();
        self.content.extend_from_slice(content);
        Ok(())
    }

    /// Replaces content and content version, for a format upgrade. Durable when it returns.
    ///
    /// # Errors
    /// Like [`RecordFile::update`].
    pub fn upgrade(&mut self, content_version: u32, content: &[u8]) -> Result<(), RecordError> {
        self.content_version = content_version;
        self.update(content)
    }

    /// The newest durable content.
    pub fn content(&self) -> &[u8] {
        &self.content
    }

    /// Version of the content's encoding, as set by its writer.
    pub fn content_version(&self) -> u32 {
        self.content_version
    }

    /// Number of the update that wrote the content. It grows by one with each update, and when the file is opened.
    pub fn sequence(&self) -> u64 {
        self.sequence
    }
}

/// Reads the newest content without writing anything. No process may write the file meanwhile.
///
/// # Errors
/// Like [`RecordFile::open`].
pub fn read_record(disk: &dyn Disk, path: &Path, known_version: u32) -> Result<Vec<u8>, RecordError> {
    load(path, disk.open_to_read(path), known_version).map(|(_, _, newest)| newest.content)
}

/// The open file, the size of one copy in bytes, and the newest complete copy.
type LoadedFile = (Box<dyn DiskFile>, usize, RecordCopy);

fn load(
    path: &Path,
    opened: Result<Box<dyn DiskFile>, DiskError>,
    known_version: u32,
) -> Result<LoadedFile, RecordError> {
    let file = match opened {
        Ok(file) => file,
        Err(error) if error.is_not_found() => return Err(RecordError::Missing { path: path.to_owned() }),
        Err(error) => return Err(error.into()),
    };
    let copy_bytes = copy_bytes_of(path, file.size()?)?;
    let newest = newest_copy(path, file.as_ref(), copy_bytes)?;
    if newest.content_version > known_version {
        let found = newest.content_version;
        return Err(RecordError::NewerVersion { path: path.to_owned(), found, known: known_version });
    }
    Ok((file, copy_bytes, newest))
}

fn copy_bytes_of(path: &Path, size: u64) -> Result<usize, RecordError> {
    if size == 0 {
        return Err(RecordError::Empty { path: path.to_owned() });
    }
    let copy_bytes = usize::try_from(size / COPIES).unwrap_or(usize::MAX);
    let largest = (HEADER_BYTES + RECORD_BYTES_MAX + CHECKSUM_BYTES).next_multiple_of(PAGE_BYTES);
    let whole = size.is_multiple_of(COPIES) && copy_bytes.is_multiple_of(PAGE_BYTES);
    if !whole || copy_bytes > largest {
        let reason = format!("{size} bytes is not the size of a record file");
        return Err(RecordError::Damaged { path: path.to_owned(), reason });
    }
    Ok(copy_bytes)
}

fn newest_copy(path: &Path, file: &dyn DiskFile, copy_bytes: usize) -> Result<RecordCopy, RecordError> {
    let mut newest: Option<RecordCopy> = None;
    let mut reasons = Vec::new();
    for slot in 0..SLOTS {
        let (mut whole, mut unread) = (false, None);
        for number in slot * COPIES_PER_SLOT..(slot + 1) * COPIES_PER_SLOT {
            let mut bytes = vec![0; copy_bytes];
            let read = match file.read_at(number * copy_bytes as u64, &mut bytes) {
                Ok(read) => read,
                Err(error) => {
                    unread = Some(error);
                    continue;
                }
            };
            match decode_copy(&bytes[..read]) {
                Ok(copy) => {
                    whole = true;
                    if newest.as_ref().is_none_or(|known| known.sequence < copy.sequence) {
                        newest = Some(copy);
                    }
                }
                Err(reason) => reasons.push(format!("copy {number}: {reason}")),
            }
        }
        // The other copy in its slot has the same record. If there is none, the unreadable copy may be the newest
        // record.
        if let Some(error) = unread.filter(|_| !whole) {
            return Err(error.into());
        }
    }
    newest.ok_or_else(|| RecordError::Damaged { path: path.to_owned(), reason: reasons.join("; ") })
}

fn encode_copy(content_version: u32, sequence: u64, content: &[u8]) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(HEADER_BYTES + content.len() + CHECKSUM_BYTES);
    bytes.extend_from_slice(&MAGIC);
    bytes.extend_from_slice(&LAYOUT_VERSION.to_le_bytes());
    bytes.extend_from_slice(&content_version.to_le_bytes());
    // At most RECORD_BYTES_MAX, which fits.
    bytes.extend_from_slice(&(content.len() as u32).to_le_bytes());
    bytes.extend_from_slice(&sequence.to_le_bytes());
    bytes.extend_from_slice(content);
    let checksum = crc32c::crc32c(&bytes);
    bytes.extend_from_slice(&checksum.to_le_bytes());
    bytes
}

fn decode_copy(bytes: &[u8]) -> Result<RecordCopy, String> {
    let number = |at: usize| -> Result<u32, String> {
        let field = bytes.get(at..at + 4).and_then(|field| field.try_into().ok());
        field.map(u32::from_le_bytes).ok_or_else(|| "cut short".to_owned())
    };
    if bytes.get(..4) != Some(&MAGIC[..]) {
        return Err("no record".to_owned());
    }
    if number(4)? != LAYOUT_VERSION {
        return Err(format!("layout version {} is not known", number(4)?));
    }
    let end = HEADER_BYTES + number(12)? as usize;
    let body = bytes.get(..end).ok_or_else(|| format!("length runs to {end}, past its room"))?;
    let (stored, computed) = (number(end)?, crc32c::crc32c(body));
    if stored != computed {
        return Err(format!("checksum is {stored:08x}, contents give {computed:08x}"));
    }
    let sequence = u64::from(number(16)?) | u64::from(number(20)?) << 32;
    Ok(RecordCopy { content_version: number(8)?, sequence, content: body[HEADER_BYTES..].to_vec() })
}
