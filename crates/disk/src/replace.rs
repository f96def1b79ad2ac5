//! Small files that rarely change. They are replaced as a whole, and checked when they are read.
//!
//! Invariant: after a power cut, the file has either the old or the new content, never a mixture.

use std::path::{Path, PathBuf};

use thiserror::Error;

use crate::{Disk, DiskError, directory_of, read_all};

const CHECKSUM_BYTES: usize = 4;
/// Suffix of an incomplete file. After opening a directory, a process may remove such files.
pub const TEMPORARY_SUFFIX: &str = "tmp";

#[derive(Debug, Error)]
pub enum ReadFileError {
    #[error("{} does not exist", path.display())]
    Missing { path: PathBuf },
    #[error("{} is empty: it was damaged or never completed", path.display())]
    Empty { path: PathBuf },
    /// The checksum does not match.
    #[error("{} is damaged: {reason}", path.display())]
    Damaged { path: PathBuf, reason: String },
    #[error(transparent)]
    Disk(#[from] DiskError),
}

/// Replaces `path` with `bytes`: temporary file, sync, rename, sync of the directory. It is durable when this returns.
/// After an error, the file has either the old or the new content.
pub fn replace_file(disk: &dyn Disk, path: &Path, bytes: &[u8]) -> Result<(), DiskError> {
    // Append the suffix to the full name, because two files may differ only in their extension.
    replace_through(disk, &path.with_added_extension(TEMPORARY_SUFFIX), path, bytes)
}

/// Like [`replace_file`], for a file that several processes replace without a lock. The last one wins.
pub fn replace_shared_file(disk: &dyn Disk, path: &Path, bytes: &[u8]) -> Result<(), DiskError> {
    let temporary = path.with_added_extension(format!("{}.{TEMPORARY_SUFFIX}", std::process::id()));
    replace_through(disk, &temporary, path, bytes)
}

/// [`replace_file`] or [`replace_shared_file`].
pub type Replace = fn(&dyn Disk, &Path, &[u8]) -> Result<(), DiskError>;

fn replace_through(disk: &dyn Disk, temporary: &Path, path: &Path, bytes: &[u8]) -> Result<(), DiskError> {
    let file = disk.create_temporary(temporary)?;
    file.write_at(0, bytes)?;
    file.sync_data()?;
    disk.rename(temporary, path)?;
    disk.sync_dir(directory_of(path))
}

/// `body` followed by its CRC32C.
pub fn checksummed(mut body: Vec<u8>) -> Vec<u8> {
    let checksum = crc32c::crc32c(&body);
    body.extend_from_slice(&checksum.to_le_bytes());
    body
}

/// The body of bytes from [`checksummed`]. The error says what does not match.
pub fn verify_checksum(bytes: &[u8]) -> Result<&[u8], String> {
    let Some((body, checksum)) = bytes.split_last_chunk::<CHECKSUM_BYTES>() else {
        return Err(format!("{} bytes are too few to hold a checksum", bytes.len()));
    };
    let (stored, computed) = (u32::from_le_bytes(*checksum), crc32c::crc32c(body));
    if stored != computed {
        return Err(format!("checksum is {stored:08x}, contents give {computed:08x}"));
    }
    Ok(body)
}

/// Reads a file in the format of [`checksummed`], and checks it. A missing, empty or damaged file has its own error.
pub fn read_checked(disk: &dyn Disk, path: &Path, bytes_max: u64) -> Result<Vec<u8>, ReadFileError> {
    let bytes = match read_all(disk, path, bytes_max) {
        Ok(bytes) => bytes,
        Err(error) if error.is_not_found() => return Err(ReadFileError::Missing { path: path.to_owned() }),
        Err(error) => return Err(error.into()),
    };
    if bytes.is_empty() {
        return Err(ReadFileError::Empty { path: path.to_owned() });
    }
    match verify_checksum(&bytes) {
        Ok(body) => Ok(body.to_vec()),
        Err(reason) => Err(ReadFileError::Damaged { path: path.to_owned(), reason }),
    }
}
