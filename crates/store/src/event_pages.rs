//! The full pages of the event trail, one file for each. The state has their labels, and each read checks them.
//!
//! Invariant: a page is on disk before a snapshot lets the log forget its entries. Apply never waits for that.

use interlock_core::State;
use interlock_core::events::{self, Event, Link, Outline, Page, TrailView};
use interlock_disk::{Disk, DiskError, checksummed, directory_of, read_all, replace_file, verify_checksum};
use interlock_host::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;

const DIRECTORY: &str = "events";
const SUFFIX: &str = ".events";
/// A copy of the head of the trail, for commands that read the directory. A node never reads it.
const VIEW: &str = "head";
const FILE_BYTES_MAX: u64 = 64 * 1024 * 1024;

#[derive(Debug)]
pub struct EventPages {
    disk: Arc<dyn Disk>,
    directory: PathBuf,
    unwritten: Mutex<BTreeMap<usize, Page>>,
    /// Held while a file is written.
    writing: Mutex<()>,
}

impl EventPages {
    /// Touches no file, so a start takes no longer with a long trail.
    pub fn new(disk: Arc<dyn Disk>, data: &Path) -> Self {
        Self { disk, directory: data.join(DIRECTORY), unwritten: Mutex::default(), writing: Mutex::default() }
    }

    /// Keeps the pages in memory until [`Self::write`].
    pub fn add(&self, pages: impl IntoIterator<Item = Page>) {
        for page in pages {
            self.unwritten.lock().insert(page.index, page);
        }
    }

    /// Makes all added pages durable. A retry is safe, because it writes whole new files.
    pub fn write(&self) -> Result<(), DiskError> {
        let next = || self.unwritten.lock().values().next().cloned();
        while let Some(page) = next() {
            self.replace(&self.path(page.index), &page.bytes)?;
            self.unwritten.lock().remove(&page.index);
        }
        Ok(())
    }

    /// Writes the pages of a restored node, one at a time, and returns their indexes.
    ///
    /// # Errors
    /// If the device fails. The pages are then removed, because a node cannot run on a disk that they have filled.
    pub fn import(&self, pages: impl Iterator<Item = Page>) -> Result<BTreeSet<usize>, DiskError> {
        let mut written = BTreeSet::new();
        for page in pages {
            if let Err(error) = self.replace(&self.path(page.index), &page.bytes) {
                for index in written {
                    drop(self.remove(index));
                }
                return Err(error);
            }
            written.insert(page.index);
        }
        Ok(written)
    }

    pub fn write_view(&self, view: &TrailView) -> Result<(), DiskError> {
        self.write()?;
        self.replace(&self.directory.join(VIEW), &checksummed(events::to_bytes(view)))
    }

    /// `None`: there is no event trail, or this copy of its head cannot be read.
    pub fn read_view(&self) -> Option<TrailView> {
        let bytes = read_all(&*self.disk, &self.directory.join(VIEW), FILE_BYTES_MAX).ok()?;
        events::from_bytes(verify_checksum(&bytes).ok()?)
    }

    fn replace(&self, path: &Path, bytes: &[u8]) -> Result<(), DiskError> {
        let _writing = self.writing.lock();
        match replace_file(&*self.disk, path, bytes) {
            Err(error) if error.is_not_found() => {
                self.disk.create_dir(&self.directory)?;
                self.disk.sync_dir(directory_of(&self.directory))?;
                replace_file(&*self.disk, path, bytes)
            }
            written => written,
        }
    }

    /// A full page, which the caller must check. `None`: it is absent or unreadable.
    pub fn unchecked(&self, index: usize) -> Option<Page> {
        let unwritten = self.unwritten.lock().get(&index).cloned();
        unwritten.or_else(|| {
            Some(Page { index, bytes: read_all(&*self.disk, &self.path(index), FILE_BYTES_MAX).ok()? })
        })
    }

    /// The events of a full or the open page. `None`: it is absent or damaged.
    pub fn events(&self, outline: &Outline, index: usize) -> Option<Vec<(Link, Event)>> {
        outline.read(&outline.open_page(index).or_else(|| self.unchecked(index))?)
    }

    /// The sound full pages, the newest first.
    pub fn newest_first(&self, outline: &Outline) -> impl Iterator<Item = Page> {
        let present = (0..outline.full.len()).rev().filter_map(|index| self.unchecked(index));
        present.filter(|page| outline.read(page).is_some())
    }

    /// The indexes of the pages on disk.
    pub fn list(&self) -> Result<BTreeSet<usize>, DiskError> {
        match self.disk.list(&self.directory) {
            Err(error) if error.is_not_found() => Ok(BTreeSet::new()),
            names => Ok(names?.iter().filter_map(|name| name.strip_suffix(SUFFIX)?.parse().ok()).collect()),
        }
    }

    pub fn remove(&self, index: usize) -> Result<(), DiskError> {
        self.disk.remove(&self.path(index))
    }

    fn path(&self, index: usize) -> PathBuf {
        self.directory.join(format!("{index:08}{SUFFIX}"))
    }
}

/// How much of its event trail a copy of a state has.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct EventCoverage {
    pub pages: usize,
    pub missing_pages: usize,
    /// The times of the missing pages. Neighbors are joined.
    pub gaps_ms: Vec<Range<u64>>,
}

impl EventCoverage {
    /// Pages before `first_page` have expired. If it is unknown, the oldest page that was found stands for it.
    pub fn of(state: &State, first_page: Option<usize>, found: &BTreeSet<usize>) -> Self {
        let mut coverage = Self { pages: found.len(), ..Self::default() };
        let first_page = first_page.or(found.first().copied()).unwrap_or(0);
        let labels = state.trail().into_iter().flat_map(|trail| &trail.outline.full).enumerate();

        for (index, label) in labels.skip(first_page).filter(|(index, _)| !found.contains(index)) {
            coverage.missing_pages += 1;
            match coverage.gaps_ms.last_mut() {
                Some(gap) if !found.contains(&(index - 1)) => gap.end = gap.end.max(label.to_ms),
                _ => coverage.gaps_ms.push(label.from_ms..label.to_ms),
            }
        }
        coverage
    }
}
