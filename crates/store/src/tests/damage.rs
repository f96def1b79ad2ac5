//! Damage to a closed or idle log must be refused or harmless. It must never lose data silently.

use std::path::{Path, PathBuf};

use interlock_disk::{Disk as _, SimDisk};
use openraft::storage::{RaftLogStorage as _, RaftLogStorageExt as _};
use openraft::{RaftLogReader as _, impls};

use super::life::{Contents, batch, contents, create_log, open_log, wal_options};
use crate::wal::PlantedBug;
use crate::{LeaderId, LogId, LogReader, Payload, Vote};

const FIRST_SEGMENT: &str = "/log/00000000000000000001.wal";

pub(super) fn log_id(index: u64) -> LogId {
    LogId::new(LeaderId { term: 1, node_id: 1 }, index)
}

pub(super) async fn written_log(entries: u64) -> (SimDisk, Contents) {
    let disk = SimDisk::new();
    let options = wal_options(PlantedBug::None);
    create_log(&disk, &options);
    let mut log = open_log(&disk, &options).unwrap();
    log.save_vote(&Vote { leader_id: LeaderId { term: 1, node_id: 1 }, committed: true }).await.unwrap();
    for index in 0..entries {
        let payload = Payload::Normal(batch(index, 3));
        log.blocking_append([impls::Entry { log_id: log_id(index), payload }]).await.unwrap();
    }
    let written = contents(&mut log).await.unwrap();
    (disk, written)
}

/// Oldest first. Their number depends on when the writer was idle.
fn segments(disk: &SimDisk) -> Vec<PathBuf> {
    let directory = Path::new("/log");
    disk.list(directory).unwrap().iter().map(|name| directory.join(name)).collect()
}

/// Damages a copy of the log and opens it. `Err` means that the log refused to open.
async fn opened_after(
    disk: &SimDisk,
    damage: impl FnOnce(&SimDisk),
    restore: impl FnOnce(&SimDisk),
) -> Result<Contents, String> {
    damage(disk);
    let opened = match open_log(disk, &wal_options(PlantedBug::None)) {
        Ok(mut log) => contents(&mut log).await.map_err(|error| error.to_string()),
        Err(refused) => Err(refused),
    };
    restore(disk);
    opened
}

#[tokio::test]
async fn no_damaged_byte_loses_an_acknowledged_record() {
    let (disk, written) = written_log(12).await;
    let path = Path::new(FIRST_SEGMENT);
    let original = disk.contents(path).unwrap();
    let used = original.iter().rposition(|byte| *byte != 0).unwrap();
    let (mut refused, mut harmless) = (0, 0);
    for at in 0..=used {
        let flipped = [original[at] ^ 0x40];
        let opened = opened_after(
            &disk,
            |disk| disk.damage(path, at as u64, &flipped),
            |disk| disk.damage(path, 0, &original),
        );
        match opened.await {
            Ok(found) => {
                assert_eq!(found, written, "byte {at}");
                harmless += 1;
            }
            Err(_) => refused += 1,
        }
    }
    assert!(refused > harmless, "{refused} refused, {harmless} harmless: padding and markers only");
}

#[tokio::test]
async fn no_zeroed_sector_loses_an_acknowledged_record() {
    let (disk, written) = written_log(12).await;
    let path = Path::new(FIRST_SEGMENT);
    let original = disk.contents(path).unwrap();
    for sector in (0..original.len()).step_by(512) {
        let opened = opened_after(
            &disk,
            |disk| disk.damage(path, sector as u64, &[0; 512]),
            |disk| disk.damage(path, 0, &original),
        );
        if let Ok(found) = opened.await {
            assert_eq!(found, written, "sector at {sector}");
        }
    }
}

#[tokio::test]
async fn damage_before_the_last_sync_says_what_was_lost_and_what_to_do() {
    let (disk, _) = written_log(12).await;
    disk.damage(Path::new(FIRST_SEGMENT), 300, &[0xff; 4]);
    let refused = open_log(&disk, &wal_options(PlantedBug::None)).unwrap_err();
    assert!(refused.contains("the disk lost record") && refused.contains("Replace this node"), "{refused}");
}

#[tokio::test]
async fn a_missing_segment_is_refused() {
    for position in 0.. {
        // Even a refused start may add a segment, so each case has its own log.
        let (disk, _) = written_log(100).await;
        let paths = segments(&disk);
        assert!(paths.len() > 3, "{paths:?}");
        let newest = paths.len() - 1;
        let path = &paths[position.min(newest)];

        let copy = disk.contents(path).unwrap();
        disk.remove(path).unwrap();
        let refused = open_log(&disk, &wal_options(PlantedBug::None)).unwrap_err();
        assert!(refused.contains("missing"), "without {path:?}: {refused}");

        disk.create(path).unwrap().write_at(0, &copy).unwrap();
        open_log(&disk, &wal_options(PlantedBug::None)).unwrap();
        if position >= newest {
            break;
        }
    }
}

/// The last record of a segment says that another one follows. After a crash before that record, a start writes it.
#[tokio::test]
async fn the_loss_of_the_newest_segment_is_noticed_also_after_a_crash_at_its_beginning() {
    for has_crashed in [false, true] {
        let (disk, _) = written_log(100).await;
        let kept = segments(&disk).len() - 1;
        let before = segments(&disk).remove(kept - 1);
        if has_crashed {
            let last_byte = disk.contents(&before).unwrap().iter().rposition(|byte| *byte != 0).unwrap();
            disk.damage(&before, last_byte as u64, &[0]);
            drop(open_log(&disk, &wal_options(PlantedBug::None)).unwrap());
        }

        // That start may have added a segment.
        for lost in &segments(&disk)[kept..] {
            disk.remove(lost).unwrap();
        }
        assert!(open_log(&disk, &wal_options(PlantedBug::None)).is_err(), "{has_crashed}");
    }
}

#[tokio::test]
async fn a_segment_that_was_cut_short_is_refused() {
    for is_newest in [false, true] {
        let (disk, _) = written_log(100).await;
        let paths = segments(&disk);
        let path = if is_newest { paths.last() } else { paths.first() };
        disk.open(path.unwrap()).unwrap().set_size(512).unwrap();
        assert!(open_log(&disk, &wal_options(PlantedBug::None)).is_err(), "{is_newest}");
    }
}

#[tokio::test]
async fn purged_segments_are_removed_and_the_rest_opens() {
    let (disk, _) = written_log(100).await;
    let options = wal_options(PlantedBug::None);
    let mut log = open_log(&disk, &options).unwrap();
    let before = disk.list(Path::new("/log")).unwrap().len();
    log.purge(log_id(95)).await.unwrap();
    let written = contents(&mut log).await.unwrap();
    drop(log);
    let after = disk.list(Path::new("/log")).unwrap();
    assert!(after.len() < before, "{before} segments before, {after:?} after");
    let mut log = open_log(&disk, &options).unwrap();
    assert_eq!(contents(&mut log).await.unwrap(), written);
    drop(log);

    // The number of segments depends on how often the writer was idle. But the oldest one must have an entry.
    let remove_oldest = |disk: &SimDisk| disk.remove(&Path::new("/log").join(&after[0])).unwrap();
    assert_ne!(opened_after(&disk, remove_oldest, |_| ()).await, Ok(written));
}

/// Bug: a follower that was behind the purged part got the rest of the log as if it continued its own entries.
#[tokio::test]
async fn a_read_for_a_peer_begins_where_it_was_asked_to_or_gives_nothing() {
    let (disk, _) = written_log(100).await;
    let mut log = open_log(&disk, &wal_options(PlantedBug::None)).unwrap();
    let mut reader = log.get_log_reader().await;
    let first = async |reader: &mut LogReader, from| {
        let entries = reader.limited_get_log_entries(from, from + 5).await.unwrap();
        entries.first().map(|entry| entry.log_id.index())
    };
    assert_eq!((first(&mut reader, 48).await, first(&mut reader, 51).await), (Some(48), Some(51)));
    log.purge(log_id(50)).await.unwrap();
    assert_eq!((first(&mut reader, 48).await, first(&mut reader, 51).await), (None, Some(51)));
}

#[tokio::test]
async fn a_log_that_is_only_opened_and_closed_stays_whole() {
    let disk = SimDisk::new();
    let options = wal_options(PlantedBug::None);
    create_log(&disk, &options);
    for index in 0..8_u64 {
        for _ in 0..3 {
            drop(open_log(&disk, &options).unwrap());
        }
        let mut log = open_log(&disk, &options).unwrap();
        assert_eq!(log.get_log_state().await.unwrap().last_log_id, index.checked_sub(1).map(log_id));
        let entry = impls::Entry { log_id: log_id(index), payload: Payload::Blank };
        log.blocking_append([entry]).await.unwrap();
    }
}
