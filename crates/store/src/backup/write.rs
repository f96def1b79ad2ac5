//! Encodes backups, and writes their files.
//!
//! Invariant: a file gets its name when its state is verified and durable. Pages follow, so no failure of theirs can
//! cost the state.

use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use interlock_core::events::{Page, to_bytes};
use interlock_disk::{Disk, DiskError, DiskFile, TEMPORARY_SUFFIX, checksummed, directory_of};

use super::read::Source;
use super::{Backup, BackupError, BackupFile, FORMAT_VERSION, LABEL_WITH_PAGES, MAGIC};
use crate::event_pages::EventPages;

/// A backup has the newest pages, about 256 MiB.
const PAGES_MAX: usize = 2_048;

impl Backup {
    /// Format 1, without pages.
    pub fn encode(&self) -> Vec<u8> {
        let label = to_bytes(&self.label);
        checksummed([header(1, label.len()), label, self.state.to_bytes()].concat())
    }

    /// The start of a file to which the pages from `first_page` on belong. If the trail has no full page, this is
    /// format 1, which older releases read too.
    pub fn encode_head(&self, first_page: usize) -> Vec<u8> {
        let inner = self.encode();
        if self.full_pages() == 0 {
            return inner;
        }
        let first_page = first_page.max(self.full_pages().saturating_sub(PAGES_MAX)) as u32;
        checksummed([header(FORMAT_VERSION, inner.len()), inner, first_page.to_le_bytes().to_vec()].concat())
    }

    /// Format 1 with its pages, in parts. It begins with their total size, so each page is read twice.
    pub fn encode_with_pages(&self, pages: Arc<EventPages>) -> impl Iterator<Item = Vec<u8>> + Send + use<> {
        let sound = self.state.trail().into_iter().flat_map(|trail| pages.newest_first(&trail.outline));
        let mut sizes = Vec::new();
        let mut pages_bytes = 0;
        for page in sound.take(PAGES_MAX) {
            sizes.push((page.index, page.bytes.len()));
            pages_bytes += to_bytes(&page).len();
        }

        let mut label = to_bytes(&self.label);
        if !sizes.is_empty() {
            label[0] = LABEL_WITH_PAGES;
            minicbor::Encoder::new(&mut label)
                .array(sizes.len() as u64)
                .expect("a number encodes into memory");
        }
        let start = [header(1, label.len() + pages_bytes), label].concat();
        let encoded_pages = sizes.into_iter().map(move |(index, size)| {
            // A page that was lost meanwhile keeps its room. Readers skip it.
            let mut bytes = pages.unchecked(index).map(|page| page.bytes).unwrap_or_default();
            bytes.resize(size, 0);
            to_bytes(&Page { index, bytes })
        });
        with_checksum([start].into_iter().chain(encoded_pages).chain([self.state.to_bytes()]))
    }

    fn full_pages(&self) -> usize {
        self.state.trail().map_or(0, |trail| trail.outline.full.len())
    }
}

fn header(format: u32, length: usize) -> Vec<u8> {
    // Far below 4 GiB, because the label, the state and the pages have a maximum length.
    [&MAGIC[..], &format.to_le_bytes(), &(length as u32).to_le_bytes()].concat()
}

/// Like [`checksummed`], for bytes in parts.
fn with_checksum(mut parts: impl Iterator<Item = Vec<u8>>) -> impl Iterator<Item = Vec<u8>> {
    let mut checksum = Some(0_u32);
    std::iter::from_fn(move || {
        let so_far = checksum.take()?;
        let Some(part) = parts.next() else { return Some(so_far.to_le_bytes().to_vec()) };
        checksum = Some(crc32c::crc32c_append(so_far, &part));
        Some(part)
    })
}

/// A new backup file. It is removed if this is dropped before [`Self::publish`].
#[derive(Debug)]
pub struct BackupWriter<'a> {
    disk: &'a dyn Disk,
    path: PathBuf,
    file: Box<dyn DiskFile>,
    size: u64,
}

impl<'a> BackupWriter<'a> {
    /// # Errors
    /// If a file with this name exists, or the device fails.
    pub fn create(disk: &'a dyn Disk, path: &Path) -> Result<Self, BackupError> {
        // A name without a directory has an empty parent path, which cannot be listed or synced.
        let path =
            if path.parent() == Some(Path::new("")) { Path::new(".").join(path) } else { path.to_owned() };
        require_unused(disk, &path)?;
        let file = disk.create_temporary(&temporary(&path))?;
        Ok(Self { disk, path, file, size: 0 })
    }

    /// Appends bytes of an encoded [`Backup`].
    pub fn write(&mut self, bytes: &[u8]) -> Result<(), DiskError> {
        self.file.write_at(self.size, bytes)?;
        self.size += bytes.len() as u64;
        Ok(())
    }

    /// Verifies what was written, and makes it durable under its name. Also returns which pages are to be added.
    ///
    /// # Errors
    /// If the name is used by now, the device fails, or the bytes are not a backup.
    pub fn publish(&self) -> Result<(Backup, Range<usize>), BackupError> {
        self.sync()?;
        let (backup, layout) = Source::File(&*self.file).parse_proven()?;
        require_unused(self.disk, &self.path)?;
        self.disk.rename(&temporary(&self.path), &self.path)?;
        self.disk.sync_dir(directory_of(&self.path))?;

        let wanted = layout.first_page.map_or(0..0, |first| first..backup.full_pages());
        Ok((backup, wanted))
    }

    /// The page is durable after [`Self::sync`].
    pub fn add_page(&mut self, page: &Page) -> Result<(), DiskError> {
        self.write(&to_bytes(page))
    }

    pub fn sync(&self) -> Result<(), DiskError> {
        self.file.sync_data()
    }

    /// Opens the file by its name.
    pub fn read_back(self, published: &Backup) -> Result<BackupFile, BackupError> {
        let found = BackupFile::open(self.disk, &self.path)?;
        // Another process may have chosen the same name at the same moment.
        if found.backup == *published {
            Ok(found)
        } else {
            Err(BackupError::Exists { path: self.path.clone() })
        }
    }
}

impl Drop for BackupWriter<'_> {
    fn drop(&mut self) {
        // Each backup has a new name, so no later one would remove the rest of this one.
        drop(self.disk.remove(&temporary(&self.path)));
    }
}

fn temporary(path: &Path) -> PathBuf {
    path.with_added_extension(TEMPORARY_SUFFIX)
}

fn require_unused(disk: &dyn Disk, path: &Path) -> Result<(), BackupError> {
    match disk.open_to_read(path) {
        Ok(_) => Err(BackupError::Exists { path: path.to_owned() }),
        Err(error) if error.is_not_found() => Ok(()),
        Err(error) => Err(error.into()),
    }
}
