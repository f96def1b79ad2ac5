//! The only crate that makes bytes durable.
//!
//! All data that must survive a power cut is written through [`Disk`]. So the same code runs on real files
//! ([`RealDisk`]) and on a disk in memory that loses unsynced data ([`SimDisk`]). Invariants: bytes are durable only
//! after [`DiskFile::sync_data`]. A created, renamed or removed name is durable only after [`Disk::sync_dir`]. No error
//! is ignored. A missing, an empty and a damaged file are three different errors, never a default value.

mod error;
mod lock;
mod real;
mod record;
mod replace;
pub mod sim;

pub use error::{DiskError, Operation};
pub use lock::{DirectoryLock, LockError};
pub use real::RealDisk;
pub use record::{RecordError, RecordFile, read_record};
pub use replace::{
    ReadFileError, Replace, TEMPORARY_SUFFIX, checksummed, read_checked, replace_file, replace_shared_file,
    verify_checksum,
};
pub use sim::SimDisk;

use std::fmt;
use std::path::Path;

/// Bytes per write when a range is filled with zeros.
const ZERO_CHUNK_BYTES: usize = 256 * 1024;

/// Stores files. Directories are created with mode 0700 and files with mode 0600.
pub trait Disk: fmt::Debug + Send + Sync {
    /// Creates one directory. Durable once its parent is synced. Fails if it exists.
    fn create_dir(&self, path: &Path) -> Result<(), DiskError>;

    /// Names in a directory, sorted.
    fn list(&self, path: &Path) -> Result<Vec<String>, DiskError>;

    /// Creates an empty file. Durable once its directory is synced. Fails if it exists.
    fn create(&self, path: &Path) -> Result<Box<dyn DiskFile>, DiskError>;

    /// Like [`Disk::create`], but first removes the file that an interrupted attempt may have left.
    fn create_temporary(&self, path: &Path) -> Result<Box<dyn DiskFile>, DiskError> {
        match self.remove(path) {
            Err(error) if !error.is_not_found() => Err(error),
            _ => self.create(path),
        }
    }

    /// Opens an existing file for reading and writing.
    fn open(&self, path: &Path) -> Result<Box<dyn DiskFile>, DiskError>;

    /// Opens an existing file only for reading. This also works if the process may not write it, or on a read-only file
    /// system.
    fn open_to_read(&self, path: &Path) -> Result<Box<dyn DiskFile>, DiskError> {
        self.open(path)
    }

    /// Renames within one directory, replacing the target. Durable once the directory is synced.
    fn rename(&self, from: &Path, to: &Path) -> Result<(), DiskError>;

    /// Removes a file. Durable once its directory is synced. Fails if it does not exist.
    fn remove(&self, path: &Path) -> Result<(), DiskError>;

    /// Makes creations, renames and removals in this directory durable. After an error, it is unknown what is durable.
    fn sync_dir(&self, path: &Path) -> Result<(), DiskError>;

    /// Locks the file at `path` for this process, and creates it if necessary. Dropping the result releases the lock.
    ///
    /// # Errors
    /// [`LockError::Held`] if another process has the lock.
    fn lock(&self, path: &Path) -> Result<DirectoryLock, LockError>;
}

/// An open file. All positions are bytes from its start.
pub trait DiskFile: fmt::Debug + Send + Sync {
    /// Reads into `buffer` until it is full or the file ends; returns how many bytes were read.
    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> Result<usize, DiskError>;

    /// Writes all of `bytes`, and grows the file if necessary. Not durable.
    /// After an error, a part of the bytes may have been written.
    fn write_at(&self, offset: u64, bytes: &[u8]) -> Result<(), DiskError>;

    /// Size in bytes.
    fn size(&self) -> Result<u64, DiskError>;

    /// Truncates the file, or grows it with a hole. Not durable.
    fn set_size(&self, size: u64) -> Result<(), DiskError>;

    /// Makes contents and size durable (fdatasync).
    ///
    /// # Errors
    /// If the device fails. Data written since the last sync may then be lost, and a second sync proves nothing. So the
    /// caller must stop.
    fn sync_data(&self) -> Result<(), DiskError>;
}

/// The directory that contains this path. For a bare name it is `.`, because an empty path cannot be listed or synced.
pub fn directory_of(path: &Path) -> &Path {
    path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

/// Writes zeros from `start` to `end`. Unlike a hole, written zeros let later syncs skip the metadata.
pub fn write_zeros(file: &dyn DiskFile, start: u64, end: u64) -> Result<(), DiskError> {
    let zeros = vec![0; ZERO_CHUNK_BYTES];
    let mut offset = start;
    while offset < end {
        let length = (end - offset).min(ZERO_CHUNK_BYTES as u64);
        // The chunk is at most ZERO_CHUNK_BYTES, so it fits any usize.
        file.write_at(offset, &zeros[..length as usize])?;
        offset += length;
    }
    Ok(())
}

/// Reads a whole file. Refuses a file larger than `bytes_max`.
///
/// # Errors
/// If it does not exist, cannot be read, is too large, or changes while it is read.
pub fn read_all(disk: &dyn Disk, path: &Path, bytes_max: u64) -> Result<Vec<u8>, DiskError> {
    let file = disk.open_to_read(path)?;
    let size = file.size()?;
    if size > bytes_max {
        let text = format!("file of {size} bytes is over the limit of {bytes_max}");
        return Err(DiskError::new(Operation::Read, path, std::io::Error::other(text)));
    }
    let mut bytes = vec![0; size as usize];
    let read = file.read_at(0, &mut bytes)?;
    if read != bytes.len() {
        let text = format!("file of {size} bytes ended after {read}");
        return Err(DiskError::new(Operation::Read, path, std::io::Error::other(text)));
    }
    Ok(bytes)
}
