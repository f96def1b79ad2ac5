//! Tests that need the inside of the module: which thread waits for which, and a wrong index.

use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use interlock_core::{Action, ClusterId, Command, Epoch, Holder, Incarnation, KeyId, SignerId, State};
use interlock_disk::sim::{Fault, FaultKind};
use interlock_disk::{DirectoryLock, DiskFile, LockError, RealDisk, SimDisk};
use interlock_testkit::wait::eventually;

use super::segments::Location;
use super::*;
use crate::batch::Batch;
use crate::fatal::FatalHook;
use crate::types::{LeaderId, LogId, Verdicts};

const DEADLINE: Duration = Duration::from_secs(30);

fn entry(state: &mut State, log_index: u64) -> Arc<AppliedEntry> {
    let chain_before = state.audit_chain();
    let holder = Holder { signer: SignerId::parse("alpha").unwrap(), incarnation: Incarnation([1; 16]) };
    let action = Action::Release { holder, epoch: Epoch(log_index), give_back: None };
    let command = Command { cluster: ClusterId([1; 16]), key: KeyId([3; 32]), action };
    let verdict = state.apply(LogPosition { log_index, item: 0 }, &command);
    Arc::new(AppliedEntry {
        events: Vec::new(),
        log_id: LogId::new(LeaderId { term: 1, node_id: 1 }, log_index),
        batch: Batch::new(vec![command]).unwrap(),
        verdicts: Verdicts(vec![verdict]),
        chain_before,
        chain: vec![state.audit_chain()],
        began: Instant::now(),
        ended: Instant::now(),
    })
}

fn open(directory: &Path) -> AuditTrail {
    open_with(directory, &AuditOptions::default())
}

fn open_with(directory: &Path, options: &AuditOptions) -> AuditTrail {
    let fatal = Fatal::new(FatalHook::new(|error| panic!("{error}")));
    AuditTrail::open(Arc::new(RealDisk), directory.to_owned(), options, None, fatal).unwrap()
}

async fn in_use(trail: &AuditTrail) {
    let built = |status: &IndexStatus| matches!(status, IndexStatus::Rebuilt { .. } | IndexStatus::Reopened);
    let mut status = trail.shared.status.subscribe();
    tokio::time::timeout(DEADLINE, status.wait_for(built)).await.unwrap().unwrap();
}

/// After an unclean stop. This test blocks the index build, and the trail must still accept more than its queue holds.
#[tokio::test]
#[allow(clippy::await_holding_lock, reason = "what must not wait for it is what is tested")]
async fn an_index_that_is_being_built_makes_nobody_wait() {
    let directory = tempfile::tempdir().unwrap();
    let mut state = State::genesis(ClusterId([1; 16]));
    let trail = open(directory.path());
    for log_index in 1..=3000 {
        trail.append(entry(&mut state, log_index), Some(log_index)).await.unwrap();
    }
    in_use(&trail).await;
    drop(trail);
    std::fs::remove_file(directory.path().join("index.manifest")).unwrap();

    let trail = open(directory.path());
    let held = trail.shared.hold_index();
    let mut written = 3000;
    let appended = tokio::time::timeout(DEADLINE, async {
        for log_index in 3001..=3000 + 8_192 {
            trail.append(entry(&mut state, log_index), Some(log_index)).await.unwrap();
            written = log_index;
        }
        trail.sync().await.unwrap();
    });
    assert!(appended.await.is_ok(), "the trail stood still after {written} entries");
    drop(held);
    let newest = trail.reader().tail(1).unwrap();
    assert_eq!(newest[0].at.log_index, written, "what the index does not know is answered from the segments");
    in_use(&trail).await;
}

#[tokio::test]
async fn an_index_that_names_a_wrong_place_is_not_believed_and_built_again() {
    let directory = tempfile::tempdir().unwrap();
    let trail = open(directory.path());
    in_use(&trail).await;
    let mut state = State::genesis(ClusterId([1; 16]));
    for log_index in 1..=20 {
        trail.append(entry(&mut state, log_index), Some(log_index)).await.unwrap();
    }
    trail.sync().await.unwrap();
    let reader = trail.reader();
    let expected = reader.tail(100).unwrap();
    assert_eq!(expected.len(), 20);
    let (index, _) = trail.shared.index().unwrap();
    let mut lie = index::Additions::default();
    let mut record = expected[19].clone();
    record.at.log_index = 21;
    lie.add(Location { segment: 1, offset: 77 }, &record);
    index.insert(1, lie).unwrap();
    drop(index);
    let key = expected[0].key();
    assert_eq!(reader.of_key(key, 100).unwrap(), expected);
    let built = |status: &IndexStatus| matches!(status, IndexStatus::Rebuilt { reason } if reason.contains("no such"));
    let mut status = reader.status();
    tokio::time::timeout(DEADLINE, status.wait_for(built)).await.unwrap().unwrap();
    assert_eq!(reader.of_key(key, 100).unwrap(), expected);
}

#[tokio::test]
async fn the_index_forgets_what_the_segments_forget() {
    let directory = tempfile::tempdir().unwrap();
    let options =
        AuditOptions { segment_bytes: 4 * 1024, retain_bytes: 16 * 1024, ..AuditOptions::default() };
    let trail = open_with(directory.path(), &options);
    let mut state = State::genesis(ClusterId([1; 16]));
    for log_index in 1..=500 {
        trail.append(entry(&mut state, log_index), Some(log_index)).await.unwrap();
        if log_index % 25 == 0 {
            trail.sync().await.unwrap();
            // Every segment must be indexed before it is removed.
            eventually("the index", async || {
                trail.shared.index().map(|(_, done)| done) == trail.shared.end().end
            })
            .await;
        }
    }
    let retained = trail.reader().tail(500).unwrap().len();
    assert!(retained < 200, "{retained}");
    let indexed =
        || trail.shared.index().map(|(index, _)| index.newest_of(KeyId([3; 32]), 500).unwrap().len());
    eventually("the index", async || indexed() == Some(retained)).await;
}

/// The newest segment is indexed in memory, the others in trees. The index in memory is lost when the process ends.
#[tokio::test]
async fn the_records_of_a_key_are_found_in_complete_segments_and_in_the_newest() {
    let directory = tempfile::tempdir().unwrap();
    // More records of one key than one tree entry can hold, in each of two segments, and some records in a third.
    let options = AuditOptions { segment_bytes: 96 * 1024, ..AuditOptions::default() };
    let trail = open_with(directory.path(), &options);
    let mut state = State::genesis(ClusterId([1; 16]));
    for log_index in 1..=1_500 {
        trail.append(entry(&mut state, log_index), Some(log_index)).await.unwrap();
    }
    trail.sync().await.unwrap();
    let expected = trail.reader().tail(1_500).unwrap();
    let mut trail = Some(trail);
    for _ in 0..2 {
        let open = trail.take().unwrap_or_else(|| open_with(directory.path(), &options));
        in_use(&open).await;
        eventually("the index", async || open.shared.index().map(|(_, done)| done) == open.shared.end().end)
            .await;
        let (index, _) = open.shared.index().unwrap();
        let segments = open.shared.segments.segments().unwrap();
        assert!(segments.len() >= 3, "{segments:?}");
        for count in [1, 100, 700, 1_499, 1_500] {
            let newest = index.newest_of(KeyId([3; 32]), count).unwrap();
            assert!(newest.is_sorted_by(|one, next| one > next) && newest.len() == count, "{count}");
            assert_eq!(open.reader().of_key(KeyId([3; 32]), count).unwrap(), expected[1_500 - count..]);
        }
        assert_eq!(index.newest_of(KeyId([4; 32]), 10).unwrap(), []);
    }
}

#[tokio::test]
async fn the_index_is_given_up_before_it_takes_too_much_memory() {
    let directory = tempfile::tempdir().unwrap();
    // Each segment needs an entry for its start and one for its key. This exceeds the ENTRIES_MAX of tests.
    let trail =
        open_with(directory.path(), &AuditOptions { segment_bytes: 4 * 1024, ..AuditOptions::default() });
    let mut state = State::genesis(ClusterId([1; 16]));
    for log_index in 1..=4_000 {
        trail.append(entry(&mut state, log_index), Some(log_index)).await.unwrap();
    }
    trail.sync().await.unwrap();
    let given_up = |status: &IndexStatus| matches!(status, IndexStatus::Failed { .. });
    let mut status = trail.reader().status();
    tokio::time::timeout(DEADLINE, status.wait_for(given_up)).await.unwrap().unwrap();
    assert!(trail.shared.index().is_none());
    let newest = trail.reader().of_key(KeyId([3; 32]), 2).unwrap();
    assert_eq!(newest.iter().map(|record| record.at.log_index).collect::<Vec<_>>(), [3_999, 4_000]);
}

/// Otherwise, the task that waits for a failed sync would report "its thread is gone", and the operator would not see
/// the error of the disk.
#[tokio::test]
async fn a_failed_sync_is_told_before_whoever_waits_for_it_hears_anything() {
    let disk = SimDisk::new();
    disk.create_dir("/audit".as_ref()).unwrap();
    let options = AuditOptions { index: false, ..AuditOptions::default() };
    let writer = SegmentWriter::open(Arc::new(disk.clone()), "/audit".into(), options, None).unwrap();
    let segments = SegmentReader { disk: Arc::new(disk.clone()), directory: "/audit".into() };
    let shared = Arc::new(Shared::new(segments, writer.end(), IndexStatus::Off));

    let (waiting, waits) = oneshot::channel();
    let (heard, told) = std::sync::mpsc::channel();
    let waits = std::sync::Mutex::new(waits);
    let hook = FatalHook::new(move |error| {
        heard.send((waits.lock().unwrap().try_recv(), error.to_string())).unwrap();
    });
    let (sender, jobs) = mpsc::channel(2);
    let first = entry(&mut State::genesis(ClusterId([1; 16])), 1);
    sender.send(Job::Append(first, None, None)).await.unwrap();
    sender.send(Job::Sync(waiting)).await.unwrap();
    drop(sender);
    // The start of the segment already syncs once.
    disk.inject(Fault { after: 1, ..Fault::from_now(Operation::SyncData, "/audit", FaultKind::Io) });
    super::write(writer, shared, Fatal::new(hook), jobs).await;

    let (waiting, reason) = told.try_recv().unwrap();
    assert_eq!(waiting, Err(oneshot::error::TryRecvError::Empty), "it still waits while the reason is told");
    assert!(reason.contains("cannot sync ") && reason.contains("input/output error"), "{reason}");
}

/// Bug: an unreadable sector kept the node from starting, although no verdict depends on the trail.
#[tokio::test]
async fn a_segment_that_the_device_has_lost_is_put_aside() {
    let disk = SimDisk::new();
    disk.create_dir("/audit".as_ref()).unwrap();
    let options = AuditOptions { index: false, ..AuditOptions::default() };
    let open = || SegmentWriter::open(Arc::new(disk.clone()), "/audit".into(), options.clone(), None);
    let mut state = State::genesis(ClusterId([1; 16]));
    let mut writer = open().unwrap();
    let mut append = |writer: &mut SegmentWriter, log_index| {
        writer.append(&EntryRecords::of(&entry(&mut state, log_index), None)).unwrap();
        writer.sync().unwrap();
    };
    append(&mut writer, 1);
    drop(writer);
    let segment = disk.list("/audit".as_ref()).unwrap().remove(0);
    disk.make_unreadable(&Path::new("/audit").join(&segment), 100..101);

    let mut writer = open().unwrap();
    append(&mut writer, 2);
    assert_eq!(writer.end().first_segment, Some(2));
    assert_eq!(disk.list("/audit".as_ref()).unwrap().len(), 2, "what may be read elsewhere is kept");
}

/// Each entry gets its own segment.
fn tiny_segments() -> AuditOptions {
    AuditOptions { segment_bytes: 1, index: false, ..AuditOptions::default() }
}

fn writer_on(disk: &SimDisk, options: AuditOptions) -> SegmentWriter {
    SegmentWriter::open(Arc::new(disk.clone()), "/audit".into(), options, None).unwrap()
}

/// A new trail with the first `written` of these entries, and all entries.
fn trail_of(entries: u64, written: usize) -> (SimDisk, SegmentWriter, Vec<EntryRecords>) {
    let (disk, mut state) = (SimDisk::new(), State::genesis(ClusterId([1; 16])));
    disk.create_dir("/audit".as_ref()).unwrap();
    let mut writer = writer_on(&disk, tiny_segments());
    let all: Vec<_> = (1..=entries).map(|index| EntryRecords::of(&entry(&mut state, index), None)).collect();
    for records in &all[..written] {
        writer.append(records).unwrap();
    }
    (disk, writer, all)
}

#[test]
fn a_start_removes_exactly_the_segments_beyond_the_limits() {
    let (disk, writer, _) = trail_of(9, 9);
    let end = writer.end();
    drop(writer);
    // The active segment counts with the size of a full one.
    let needed = end.bytes - end.end.unwrap().offset + 1;
    for (retain_bytes, retain_entries, first) in
        [(needed, None, 1), (needed - 1, None, 2), (needed, Some(3), 6), (0, None, 9)]
    {
        let writer = writer_on(&disk, AuditOptions { retain_bytes, retain_entries, ..tiny_segments() });
        assert_eq!(writer.end().first_segment, Some(first));
        assert_eq!(disk.list("/audit".as_ref()).unwrap().len() as u64, 10 - first);
    }
}

#[test]
fn a_new_segment_syncs_the_old_one_its_own_header_and_the_directory() {
    for (operation, after) in [(Operation::SyncData, 0), (Operation::SyncData, 1), (Operation::SyncDir, 0)] {
        let (disk, mut writer, entries) = trail_of(2, 1);
        disk.inject(Fault { after, ..Fault::from_now(operation, "/audit", FaultKind::Io) });
        assert!(writer.append(&entries[1]).is_err(), "{operation:?} {after}");
    }
}

#[test]
fn a_replay_completes_an_entry_in_its_own_segment_even_if_that_is_full() {
    let (_, mut cut, mut entries) = trail_of(2, 1);
    let (second, mut whole) = (entries.remove(1), entries.remove(0));
    whole.records.extend(second.records);
    whole.records[1].at = LogPosition { log_index: 1, item: 1 };
    let (_, mut uncut, _) = trail_of(2, 0);
    uncut.append(&whole).unwrap();
    for _ in 0..2 {
        cut.append(&whole).unwrap();
        assert_eq!((cut.end().bytes, cut.end().last), (uncut.end().bytes, Some(whole.records[1].at)));
    }
}

/// Permissions of files do not stop root, so this disk plays the read-only file system.
#[derive(Debug)]
struct ReadOnly(SimDisk);

impl Disk for ReadOnly {
    fn list(&self, path: &Path) -> Result<Vec<String>, DiskError> {
        self.0.list(path)
    }

    fn open_to_read(&self, path: &Path) -> Result<Box<dyn DiskFile>, DiskError> {
        self.0.open_to_read(path)
    }

    fn open(&self, path: &Path) -> Result<Box<dyn DiskFile>, DiskError> {
        panic!("writes {path:?}")
    }

    fn create(&self, path: &Path) -> Result<Box<dyn DiskFile>, DiskError> {
        panic!("writes {path:?}")
    }

    fn create_dir(&self, path: &Path) -> Result<(), DiskError> {
        panic!("writes {path:?}")
    }

    fn rename(&self, path: &Path, _: &Path) -> Result<(), DiskError> {
        panic!("writes {path:?}")
    }

    fn remove(&self, path: &Path) -> Result<(), DiskError> {
        panic!("writes {path:?}")
    }

    fn sync_dir(&self, path: &Path) -> Result<(), DiskError> {
        panic!("writes {path:?}")
    }

    fn lock(&self, path: &Path) -> Result<DirectoryLock, LockError> {
        panic!("writes {path:?}")
    }
}

#[test]
fn a_trail_is_read_without_the_right_to_write() {
    let (disk, writer, _) = trail_of(3, 3);
    writer.sync().unwrap();
    let reader = SegmentReader { disk: Arc::new(ReadOnly(disk)), directory: "/audit".into() };
    reader.header(1).unwrap();
    let first = Location { segment: 1, offset: segments::HEADER_BYTES as u64 };
    assert!(reader.read(&[first]).unwrap()[0].is_some());
    assert_eq!(AuditReader::of_directory(reader.disk, "/".as_ref()).unwrap().tail(9).unwrap().len(), 3);
}
