//! Reads both formats of a backup. Only the state and one page are in memory at a time.

use std::collections::BTreeSet;
use std::ops::Range;
use std::path::Path;

use interlock_core::State;
use interlock_core::events::{Outline, Page};
use interlock_disk::{Disk, DiskFile, verify_checksum};
use minicbor::Decoder;

use super::{Backup, BackupError, BackupLabel, FORMAT_VERSION, LABEL_WITH_PAGES, LABEL_WITHOUT_PAGES, MAGIC};
use crate::event_pages::EventCoverage;
use crate::snapshot::SNAPSHOT_BYTES_MAX;

/// Both formats begin with the magic, the version and a length.
const HEADER_BYTES: u64 = 16;
const CHECKSUM_BYTES: u64 = 4;
const BLOCK_BYTES: u64 = 4096;
/// Each full page has a size in this range.
const PAGE_BYTES: Range<u64> = 64 * 1024..4 * 1024 * 1024;
/// The most bytes of an encoded page before its events.
const PAGE_HEADER_BYTES: u64 = 16;

/// A backup whose state is verified. Its pages are verified when they are read.
#[derive(Debug)]
pub struct BackupFile {
    pub backup: Backup,
    file: Box<dyn DiskFile>,
    layout: Layout,
}

#[derive(Debug)]
pub(super) struct Layout {
    pages: Range<u64>,
    /// The oldest page that belongs into the file. `None`: the oldest sound one.
    pub(super) first_page: Option<usize>,
    is_label_proven: bool,
}

impl BackupFile {
    /// # Errors
    /// If the file is no backup, is from a later release, or is damaged outside its pages.
    pub fn open(disk: &dyn Disk, path: &Path) -> Result<Self, BackupError> {
        let file = disk.open_to_read(path)?;
        let (backup, layout) = Source::File(&*file).parse()?;
        Ok(Self { backup, file, layout })
    }

    /// False if a page in format 1 is damaged. The one checksum then says nothing about members, revocations and date.
    pub fn is_label_proven(&self) -> bool {
        self.layout.is_label_proven
    }

    /// The sound pages.
    pub fn pages(&self) -> impl Iterator<Item = Page> {
        Source::File(&*self.file).pages(&self.backup.state, self.layout.pages.clone())
    }

    /// What these pages are of all that belong into this file.
    pub fn coverage(&self, found: &BTreeSet<usize>) -> EventCoverage {
        EventCoverage::of(&self.backup.state, self.layout.first_page, found)
    }

    /// Reads all pages.
    pub fn check_events(&self) -> EventCoverage {
        self.coverage(&self.pages().map(|page| page.index).collect())
    }
}

#[derive(Clone, Copy)]
pub(super) enum Source<'a> {
    Memory(&'a [u8]),
    File(&'a dyn DiskFile),
}

impl Source<'_> {
    /// Also fails if only the state is proven, and not the label.
    pub(super) fn parse_proven(self) -> Result<(Backup, Layout), BackupError> {
        let (backup, layout) = self.parse()?;
        if !layout.is_label_proven {
            return Err(BackupError::Damaged("a page of its events is wrong".to_owned()));
        }
        Ok((backup, layout))
    }

    fn parse(self) -> Result<(Backup, Layout), BackupError> {
        if self.size()? < 8 || self.read(0..8)? != MAGIC {
            return Err(BackupError::NotABackup);
        }
        let found = self.number_at(8)?;
        if found > FORMAT_VERSION {
            return Err(BackupError::NewerFormat { found, known: FORMAT_VERSION });
        }
        if found == FORMAT_VERSION { self.parse_format_2() } else { self.parse_format_1() }
    }

    fn parse_format_2(self) -> Result<(Backup, Layout), BackupError> {
        let inner_end = HEADER_BYTES + u64::from(self.number_at(12)?);
        let head_end = inner_end + 4 + CHECKSUM_BYTES;
        let head = self.read(0..head_end)?;
        verify_checksum(&head).map_err(BackupError::Damaged)?;

        let (backup, _) =
            Source::Memory(&head[HEADER_BYTES as usize..inner_end as usize]).parse_format_1()?;
        let first_page = Some(Source::Memory(&head).number_at(inner_end)? as usize);
        Ok((backup, Layout { pages: head_end..self.size()?, first_page, is_label_proven: true }))
    }

    fn parse_format_1(self) -> Result<(Backup, Layout), BackupError> {
        let label_end = HEADER_BYTES + u64::from(self.number_at(12)?);
        let state_end = self.size()?.saturating_sub(CHECKSUM_BYTES);
        let contents = self.label_and_state(label_end, state_end);

        let checked = self.check_sum(state_end);
        let is_label_proven = checked.is_ok();
        let (backup, pages) = match (checked, contents) {
            (Ok(()), contents) => contents?,
            // The digest in the label has proven the state, and the page explains the wrong checksum.
            (Err(_), Ok((backup, pages))) if self.has_damaged_page(&backup.state, &pages) => (backup, pages),
            (Err(error), _) => return Err(error),
        };
        let first_page = if is_label_proven { None } else { self.damaged_first_page(&backup.state, &pages) };
        Ok((backup, Layout { pages, first_page, is_label_proven }))
    }

    /// Format 1 has the newest page first, and does not say which pages have expired. If there is room for a page
    /// after the oldest sound one, at least that page is lost.
    fn damaged_first_page(self, state: &State, range: &Range<u64>) -> Option<usize> {
        let outline = &state.trail()?.outline;
        let mut rest = range.clone();
        let mut oldest = self.next_page(outline, &mut rest)?.index;
        let mut room = range.end - rest.start;
        while let Some(page) = self.next_page(outline, &mut rest) {
            (oldest, room) = (page.index, range.end - rest.start);
        }
        oldest.checked_sub(1).filter(|_| room >= PAGE_BYTES.start)
    }

    /// Also returns where the pages are.
    fn label_and_state(self, label_end: u64, state_end: u64) -> Result<(Backup, Range<u64>), BackupError> {
        let state = State::from_bytes(&self.read(label_end..state_end)?)?;
        let (label, pages_start) = self.label(label_end)?;
        let backup = Backup { label, state };
        backup.check_label()?;
        Ok((backup, pages_start..label_end))
    }

    /// Decodes the fields before the pages, and returns where they end.
    fn label(self, label_end: u64) -> Result<(BackupLabel, u64), BackupError> {
        let mut end = BLOCK_BYTES;
        loop {
            let mut bytes = self.read(HEADER_BYTES..end.min(label_end))?;
            if bytes.first() == Some(&LABEL_WITH_PAGES) {
                bytes[0] = LABEL_WITHOUT_PAGES;
            }
            let mut decoder = Decoder::new(&bytes);
            match decoder.decode() {
                Ok(label) => return Ok((label, HEADER_BYTES + decoder.position() as u64)),
                Err(error) if error.is_end_of_input() && end < label_end => end *= 2,
                Err(error) => return Err(BackupError::Damaged(error.to_string())),
            }
        }
    }

    fn check_sum(self, end: u64) -> Result<(), BackupError> {
        let mut computed = 0;
        for start in (0..end).step_by(PAGE_BYTES.start as usize) {
            computed = crc32c::crc32c_append(computed, &self.read(start..end.min(start + PAGE_BYTES.start))?);
        }
        let stored = self.number_at(end)?;
        if stored != computed {
            return Err(BackupError::Damaged(format!(
                "checksum is {stored:08x}, contents give {computed:08x}"
            )));
        }
        Ok(())
    }

    /// Whether there is room for one more page beside the sound ones.
    fn has_damaged_page(self, state: &State, range: &Range<u64>) -> bool {
        let sizes = self.pages(state, range.clone()).map(|page| PAGE_HEADER_BYTES + page.bytes.len() as u64);
        range.start + sizes.sum::<u64>() + PAGE_BYTES.start <= range.end
    }

    fn pages(self, state: &State, mut rest: Range<u64>) -> impl Iterator<Item = Page> {
        std::iter::from_fn(move || self.next_page(&state.trail()?.outline, &mut rest))
    }

    /// Searches for the next page that the outline proves. So a wrong length or a bad block hides no other page.
    fn next_page(self, outline: &Outline, rest: &mut Range<u64>) -> Option<Page> {
        while !rest.is_empty() {
            let block_end = rest.end.min(rest.start + BLOCK_BYTES + PAGE_HEADER_BYTES);
            let block = self.read(rest.start..block_end).unwrap_or_default();
            for at in 0..block.len() {
                let Some((index, events)) = page_header(&block[at..], rest.start + at as u64) else {
                    continue;
                };
                let Ok(bytes) = self.read(events.clone()) else { continue };
                let page = Page { index, bytes };
                if outline.read(&page).is_some() {
                    rest.start = events.end;
                    return Some(page);
                }
            }
            rest.start += BLOCK_BYTES;
        }
        None
    }

    fn size(self) -> Result<u64, BackupError> {
        match self {
            Self::Memory(bytes) => Ok(bytes.len() as u64),
            Self::File(file) => Ok(file.size()?),
        }
    }

    fn number_at(self, start: u64) -> Result<u32, BackupError> {
        Ok(u32::from_le_bytes(self.read(start..start + 4)?.try_into().map_err(|_| cut_short())?))
    }

    fn read(self, Range { start, end }: Range<u64>) -> Result<Vec<u8>, BackupError> {
        if start > end || end > self.size()? {
            return Err(cut_short());
        }
        if end - start > SNAPSHOT_BYTES_MAX {
            return Err(BackupError::Damaged(format!("its state has more than {SNAPSHOT_BYTES_MAX} bytes")));
        }
        match self {
            Self::Memory(bytes) => Ok(bytes[start as usize..end as usize].to_vec()),
            Self::File(file) => {
                let mut bytes = vec![0; (end - start) as usize];
                if file.read_at(start, &mut bytes)? == bytes.len() { Ok(bytes) } else { Err(cut_short()) }
            }
        }
    }
}

/// If these bytes at `offset` begin like an encoded [`Page`]: its index, and where its events are.
fn page_header(bytes: &[u8], offset: u64) -> Option<(usize, Range<u64>)> {
    /// How CBOR begins an array of two items, and a byte string whose length has four bytes.
    const PAIR: u8 = 0x82;
    const LONG_BYTES: u8 = 0x5a;

    let fields = bytes.strip_prefix(&[PAIR])?;
    let mut decoder = Decoder::new(fields);
    let index = decoder.decode().ok()?;
    let (length, events) =
        fields.get(decoder.position()..)?.strip_prefix(&[LONG_BYTES])?.split_first_chunk()?;
    let length = u64::from(u32::from_be_bytes(*length));
    let start = offset + (bytes.len() - events.len()) as u64;
    PAGE_BYTES.contains(&length).then_some((index, start..start + length))
}

fn cut_short() -> BackupError {
    BackupError::Damaged("it is cut short".to_owned())
}
