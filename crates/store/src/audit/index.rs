//! The sled index over the audit segments. It contains the records of each key, and some positions of each segment.
//!
//! The index only repeats what the segments contain. Each segment has its own pair of trees, so when retention removes
//! a segment, its part of the index goes without a search. sled 0.34 uses several times its cache size in memory, and
//! more with batches and a large cache (measured under load). So the cache and the batches stay small, and the index
//! contains only what makes queries fast. Adding a record to a tree costs more than deciding its command did. So the
//! index of the newest segment stays in memory. When the segment is complete, the index enters the tree, once for each
//! key.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use interlock_core::{KeyId, LogPosition};
use interlock_disk::DiskError;
use interlock_host::Mutex;
use thiserror::Error;

use super::record::AuditRecord;
use super::segments::Location;

const CACHE_BYTES: u64 = 1024 * 1024;
/// One position is indexed for each part of a segment with this size. A reader continues from there.
const PLACE_EVERY_BYTES: u64 = 64 * 1024;
/// sled flushes at this interval. That saves work at the next build of the index, but nothing depends on it.
const FLUSH_EVERY_MS: u64 = 10_000;
const POSITION_BYTES: usize = 12;
/// Records of one key in one entry of the tree. sled would put a larger value into its own file.
const OFFSETS_PER_ENTRY: usize = 256;
const BY_PLACE: &str = "place-";
const BY_KEY: &str = "key-";

/// Why the index cannot be used. It is then rebuilt.
#[derive(Debug, Error)]
pub(super) enum IndexError {
    #[error(transparent)]
    Sled(#[from] sled::Error),
    #[error(transparent)]
    Disk(#[from] DiskError),
    #[error("{}: {source}", path.display())]
    Files { path: std::path::PathBuf, source: std::io::Error },
    #[error("a location in it has the wrong length")]
    Location,
}

/// The open index. Clones share it.
#[derive(Debug, Clone)]
pub(super) struct Index {
    database: sled::Db,
    trees: Arc<Mutex<BTreeMap<u64, Trees>>>,
    newest: Arc<Mutex<Newest>>,
}

/// The records of the incomplete segment, in the order of the trail.
#[derive(Debug, Default)]
struct Newest {
    segment: u64,
    offsets: Vec<(KeyId, u64)>,
}

#[derive(Debug, Clone)]
struct Trees {
    by_place: sled::Tree,
    /// Maps a key and the first of several records to the offsets of these records.
    by_key: sled::Tree,
}

type Place = [u8; POSITION_BYTES];
type Offset = [u8; 8];

/// Consecutive records of one segment that enter the index together.
#[derive(Debug, Default)]
pub(super) struct Additions {
    by_place: Vec<(Place, Offset)>,
    pub(super) by_key: Vec<(KeyId, u64)>,
    part: Option<u64>,
}

impl Additions {
    pub(super) fn add(&mut self, location: Location, record: &AuditRecord) {
        let part = location.offset / PLACE_EVERY_BYTES;
        if self.part != Some(part) {
            self.part = Some(part);
            self.by_place.push((place_bytes(record.at), location.offset.to_be_bytes()));
        }
        self.by_key.push((record.key(), location.offset));
    }
}

impl Index {
    pub(super) fn open(path: &Path) -> Result<Index, IndexError> {
        let config = sled::Config::new().path(path).cache_capacity(CACHE_BYTES);
        let database = config.flush_every_ms(Some(FLUSH_EVERY_MS)).open()?;
        let index = Index { database, trees: Arc::default(), newest: Arc::default() };
        for name in index.database.tree_names() {
            let number = std::str::from_utf8(&name).ok().and_then(|name| name.strip_prefix(BY_PLACE));
            if let Some(segment) = number.and_then(|number| number.parse().ok()) {
                index.trees_of(segment)?;
            }
        }
        Ok(index)
    }

    /// Passes everything to the operating system. This is not durable, and nothing depends on it.
    pub(super) fn flush(&self) -> Result<(), IndexError> {
        self.database.flush()?;
        Ok(())
    }

    /// Adds records of the newest segment. Returns how many entries the trees took.
    pub(super) fn insert(&self, segment: u64, mut additions: Additions) -> Result<usize, IndexError> {
        let (trees, entries) = (self.trees_of(segment)?, additions.by_place.len());
        for (place, offset) in additions.by_place {
            trees.by_place.insert(place, &offset)?;
        }
        let mut newest = self.newest.lock();
        newest.segment = segment;
        newest.offsets.append(&mut additions.by_key);
        Ok(entries)
    }

    /// Closes the newest segment: the next records belong to another one. Returns how many entries the trees took.
    pub(super) fn complete(&self) -> Result<usize, IndexError> {
        let (segment, mut offsets) = {
            let newest = self.newest.lock();
            (newest.segment, newest.offsets.clone())
        };
        if offsets.is_empty() {
            return Ok(0);
        }
        offsets.sort_unstable();
        let (by_key, mut entries) = (self.trees_of(segment)?.by_key, 0);
        let of_keys = offsets.chunk_by(|(one, _), (other, _)| one == other);
        for some in of_keys.flat_map(|of_key| of_key.chunks(OFFSETS_PER_ENTRY)) {
            let value: Vec<u8> = some.iter().flat_map(|(_, offset)| offset.to_be_bytes()).collect();
            by_key.insert([&some[0].0.0[..], &value[..size_of::<Offset>()]].concat(), value)?;
            entries += 1;
        }
        // Not earlier: a query must find each record either in memory or in the trees, and in only one of them.
        self.newest.lock().offsets = Vec::new();
        Ok(entries)
    }

    pub(super) fn forget_before(&self, first: u64) -> Result<(), IndexError> {
        let mut trees = self.trees.lock();
        let kept = trees.split_off(&first);
        let old = std::mem::replace(&mut *trees, kept);
        drop(trees);
        let mut newest = self.newest.lock();
        if newest.segment < first {
            newest.offsets = Vec::new();
        }
        drop(newest);
        for segment in old.into_keys() {
            self.database.drop_tree(tree_name(BY_PLACE, segment))?;
            self.database.drop_tree(tree_name(BY_KEY, segment))?;
        }
        Ok(())
    }

    /// Where to start reading this segment for records from `at` on; `None` if the index has no better position than
    /// the start of the segment.
    pub(super) fn at_or_before(&self, segment: u64, at: LogPosition) -> Result<Option<Location>, IndexError> {
        let Some(trees) = self.trees.lock().get(&segment).cloned() else { return Ok(None) };
        match trees.by_place.range(..=place_bytes(at)).next_back() {
            Some(found) => location(segment, &found?.1).map(Some),
            None => Ok(None),
        }
    }

    /// Locations of a key's newest records, newest first.
    pub(super) fn newest_of(&self, key: KeyId, count: usize) -> Result<Vec<Location>, IndexError> {
        let (incomplete, mut locations) = {
            let Newest { segment, offsets } = &*self.newest.lock();
            let of_key = offsets.iter().rev().filter(|(of, _)| *of == key).take(count);
            let locations: Vec<Location> =
                of_key.map(|(_, offset)| Location { segment: *segment, offset: *offset }).collect();
            ((!offsets.is_empty()).then_some(*segment), locations)
        };
        let newest_first: Vec<(u64, Trees)> =
            self.trees.lock().iter().rev().map(|(segment, trees)| (*segment, trees.clone())).collect();
        for (segment, trees) in newest_first.into_iter().filter(|(segment, _)| Some(*segment) != incomplete) {
            for found in trees.by_key.scan_prefix(key.0).rev() {
                for offset in found?.1.rchunks(size_of::<Offset>()) {
                    if locations.len() == count {
                        return Ok(locations);
                    }
                    locations.push(location(segment, offset)?);
                }
            }
        }
        Ok(locations)
    }

    fn trees_of(&self, segment: u64) -> Result<Trees, IndexError> {
        if let Some(trees) = self.trees.lock().get(&segment) {
            return Ok(trees.clone());
        }
        let trees = Trees {
            by_place: self.database.open_tree(tree_name(BY_PLACE, segment))?,
            by_key: self.database.open_tree(tree_name(BY_KEY, segment))?,
        };
        self.trees.lock().insert(segment, trees.clone());
        Ok(trees)
    }
}

fn tree_name(prefix: &str, segment: u64) -> String {
    format!("{prefix}{segment:020}")
}

fn location(segment: u64, value: &[u8]) -> Result<Location, IndexError> {
    let offset = value.try_into().map(u64::from_be_bytes).map_err(|_| IndexError::Location)?;
    Ok(Location { segment, offset })
}

fn place_bytes(at: LogPosition) -> Place {
    let mut bytes = [0; POSITION_BYTES];
    bytes[..8].copy_from_slice(&at.log_index.to_be_bytes());
    bytes[8..].copy_from_slice(&at.item.to_be_bytes());
    bytes
}
