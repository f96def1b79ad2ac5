//! The bytes of one file: the current ones, and those that remain after a power cut.

use std::collections::{BTreeMap, BTreeSet};

use crate::random::mix;

/// A disk writes complete pages. A power cut keeps or loses each unsynced page separately.
const PAGE: usize = 4_096;

#[derive(Debug, Clone, Default)]
pub(super) struct Content {
    now: Vec<u8>,
    /// For each page that was written since the last sync: its durable bytes. They may be shorter than a page.
    durable: BTreeMap<usize, Vec<u8>>,
    durable_size: usize,
    /// Pages whose sync failed. The system treats them as written, so later syncs skip them until they change again.
    doomed: BTreeSet<usize>,
}

impl Content {
    pub(super) fn size(&self) -> usize {
        self.now.len()
    }

    pub(super) fn read(&self, offset: usize, length: usize) -> &[u8] {
        let from = offset.min(self.now.len());
        let to = offset.saturating_add(length).min(self.now.len());
        &self.now[from..to]
    }

    pub(super) fn write(&mut self, offset: usize, bytes: &[u8]) {
        let end = offset + bytes.len();
        // If there is a hole before the write, it counts as written too.
        self.remember(offset.min(self.now.len())..end);
        if self.now.len() < end {
            self.now.resize(end, 0);
        }
        self.now[offset..end].copy_from_slice(bytes);
    }

    pub(super) fn resize(&mut self, size: usize) {
        self.remember(size.min(self.now.len())..size.max(self.now.len()));
        self.now.resize(size, 0);
    }

    /// Makes all bytes durable, except those that an earlier failed sync lost.
    pub(super) fn sync(&mut self) {
        let doomed = &self.doomed;
        self.durable.retain(|page, _| doomed.contains(page));
        self.durable_size = self.now.len();
    }

    /// Simulates a failed sync: the bytes can still be read, but the next power cut loses them.
    pub(super) fn fail_sync(&mut self) {
        self.doomed.extend(self.durable.keys());
    }

    /// Simulates a power cut: `draw` decides for each unsynced page, and for the new size, whether it is kept.
    pub(super) fn cut(&mut self, draw: u64, keep: Keep) {
        let lost = self.durable.iter().filter(|(page, _)| !keep.keeps(draw, **page as u64));
        let lost: Vec<(usize, Vec<u8>)> = lost.map(|(page, bytes)| (*page, bytes.clone())).collect();
        let size = if keep.keeps(draw, u64::MAX) { self.now.len() } else { self.durable_size };
        for (page, bytes) in lost {
            let from = page * PAGE;
            if self.now.len() < from + PAGE {
                self.now.resize(from + PAGE, 0);
            }
            self.now[from..from + bytes.len()].copy_from_slice(&bytes);
            self.now[from + bytes.len()..from + PAGE].fill(0);
        }
        self.now.resize(size, 0);
        self.doomed.clear();
        self.sync();
    }

    /// Stores the durable bytes of the pages in `range` before they change.
    fn remember(&mut self, range: std::ops::Range<usize>) {
        for page in range.start / PAGE..range.end.div_ceil(PAGE) {
            let from = (page * PAGE).min(self.now.len());
            let to = (page * PAGE + PAGE).min(self.now.len());
            let now = &self.now;
            self.durable.entry(page).or_insert_with(|| now[from..to].to_vec());
            self.doomed.remove(&page);
        }
    }
}

/// How much unsynced data a power cut keeps.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Keep {
    Nothing,
    /// Each part is kept or lost at random.
    Some,
    All,
}

impl Keep {
    /// One of the three: half of the power cuts keep nothing.
    pub(super) fn drawn(draw: u64) -> Self {
        match draw % 8 {
            0..=3 => Self::Nothing,
            4..=6 => Self::Some,
            _ => Self::All,
        }
    }

    pub(super) fn keeps(self, draw: u64, part: u64) -> bool {
        match self {
            Self::Nothing => false,
            Self::Some => mix(draw ^ mix(part)) & 1 == 1,
            Self::All => true,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn synced(bytes: &[u8]) -> Content {
        let mut content = Content::default();
        content.write(0, bytes);
        content.sync();
        content
    }

    #[test]
    fn what_was_not_synced_is_lost_and_the_rest_is_as_it_was() {
        let mut content = synced(&[1; 10_000]);
        content.write(5_000, &[2; 9_000]);
        content.resize(20_000);
        assert_eq!(content.size(), 20_000);
        content.cut(1, Keep::Nothing);
        assert_eq!(content.read(0, usize::MAX), [1; 10_000]);
    }

    #[test]
    fn a_file_that_was_cut_short_comes_back_whole() {
        let mut content = synced(&[7; 9_000]);
        content.resize(100);
        content.write(50, &[8; 10]);
        content.cut(1, Keep::Nothing);
        assert_eq!(content.read(0, usize::MAX), [7; 9_000]);
    }

    #[test]
    fn by_chance_pages_are_kept_whole_or_not_at_all() {
        let seen: std::collections::BTreeSet<Vec<u8>> = (0..64)
            .map(|draw| {
                let mut content = synced(&[1; 3 * PAGE]);
                content.write(0, &[2; 3 * PAGE]);
                content.cut(draw, Keep::Some);
                content.read(0, usize::MAX).chunks(PAGE).map(|page| page[PAGE / 2]).collect()
            })
            .collect();
        assert_eq!(seen.len(), 8, "{seen:?}");
    }

    #[test]
    fn a_sync_after_a_failed_one_does_not_bring_back_what_that_lost() {
        let mut content = synced(&[1; 2 * PAGE]);
        content.write(0, &[2; 2 * PAGE]);
        content.fail_sync();
        assert_eq!(content.read(0, 1), [2], "it reads as it was written");
        content.write(PAGE, &[3; PAGE]);
        content.sync();
        content.cut(1, Keep::Nothing);
        assert_eq!([content.read(0, PAGE), content.read(PAGE, PAGE)], [[1; PAGE], [3; PAGE]]);
    }

    #[test]
    fn a_hole_reads_as_zeros() {
        let mut content = Content::default();
        content.write(6_000, &[3]);
        assert_eq!(content.read(5_999, 10), [0, 3]);
        assert!(content.read(7_000, 10).is_empty());
        content.sync();
        content.cut(3, Keep::Nothing);
        assert_eq!(content.size(), 6_001);
    }
}
