//! Only an unsynced tail is cut off. Afterwards, a new record must not bring back the data behind the cut.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::mpsc::channel;

use interlock_disk::SimDisk;

use super::life::{OWNER, create_log, wal_options};
use super::support::recording_hook;
use crate::fatal::{Fatal, FatalError};
use crate::wal::{Kind, PlantedBug, Record, ReplayedRecord, Submission, Wal, WalOpenError};

const SEGMENT: &str = "/log/00000000000000000001.wal";

/// The log, and the votes that it was opened with.
fn open(disk: &SimDisk) -> (Wal, Vec<u8>) {
    try_open(disk).unwrap()
}

fn try_open(disk: &SimDisk) -> Result<(Wal, Vec<u8>), WalOpenError> {
    let mut votes = Vec::new();
    let mut visit = |record: ReplayedRecord<'_>| {
        votes.extend(record.payload.first().filter(|_| record.kind == Kind::Vote));
        Ok(())
    };
    let (options, fatal) = (wal_options(PlantedBug::None), Fatal::new(recording_hook().0));
    let (directory, disk) = (PathBuf::from("/log"), Arc::new(disk.clone()));
    let wal = Wal::open(disk, directory, OWNER, &options, fatal, &mut visit, channel().0)?;
    Ok((wal, votes))
}

/// Writes votes of the same length together, and waits for their sync.
fn write(wal: &Wal, votes: &[u8]) -> Result<(), FatalError> {
    let record =
        |vote: &u8| Record { kind: Kind::Vote, index: 0, head: vec![*vote; 24], body: None, ticket: 0 };
    let (sender, synced) = channel();
    let done = Box::new(move |result| sender.send(result).unwrap());
    let records = votes.iter().map(record).collect();
    wal.submit(Submission { records, done: Some(done), room: None }).unwrap();
    synced.recv().unwrap()
}

#[test]
fn a_vote_behind_a_cut_does_not_return_with_the_next_record() {
    let mut cut_off = 0;
    for seed in 0..20 {
        let disk = SimDisk::new();
        create_log(&disk, &wal_options(PlantedBug::None));
        let (wal, _) = open(&disk);
        write(&wal, &[1]).unwrap();
        // The power fails during the sync. So the writes may have reached the disk completely or partly.
        disk.cut_after(2);
        write(&wal, &[2, 3]).unwrap_err();
        drop(wal);
        disk.power_cut(seed);
        let bytes = disk.contents(Path::new(SEGMENT)).unwrap();
        let at = |vote: u8| bytes.windows(24).position(|bytes| bytes == [vote; 24]);
        let (Some(second), Some(_)) = (at(2), at(3)) else { continue };
        disk.damage(Path::new(SEGMENT), second as u64, &[0; 24]);

        let (wal, votes) = open(&disk);
        assert_eq!(votes, [1]);
        // A marker may come before the next record, which then overwrites the old vote by chance.
        let after_cut = disk.contents(Path::new(SEGMENT)).unwrap();
        assert!(
            !after_cut.windows(24).any(|bytes| bytes == [3; 24]),
            "the vote behind the cut is still there"
        );
        // The power fails again, so nothing follows the next record.
        disk.cut_after(3);
        let written = write(&wal, &[4]);
        drop(wal);
        disk.power_cut(seed);
        let (_wal, votes) = open(&disk);
        assert!(!votes.contains(&3), "{votes:?}");
        // The idle writer may have written something else before it.
        cut_off += u32::from(written.is_ok());
    }
    assert!(cut_off > 0, "no crash left what this is about");
}

/// The second vote states that the first is durable. Nothing states that of the second.
#[test]
fn the_last_record_that_is_stated_to_be_durable_is_never_cut_off() {
    let damaged = |vote: u8| {
        let disk = SimDisk::new();
        create_log(&disk, &wal_options(PlantedBug::None));
        let (wal, _) = open(&disk);
        write(&wal, &[1]).unwrap();
        write(&wal, &[2]).unwrap();
        drop(wal);
        let bytes = disk.contents(Path::new(SEGMENT)).unwrap();
        let at = |vote: u8| bytes.windows(24).rposition(|bytes| bytes == [vote; 24]).unwrap();
        // As after a power cut: the markers behind the second vote are missing.
        let end = at(2) + 24;
        disk.damage(Path::new(SEGMENT), end as u64, &vec![0; bytes.len() - end]);
        disk.damage(Path::new(SEGMENT), at(vote) as u64, &[9]);
        disk
    };
    let refused = try_open(&damaged(1)).map(|(_, votes)| votes);
    assert!(matches!(refused, Err(WalOpenError::AcknowledgedDamaged { .. })), "{refused:?}");
    assert_eq!(open(&damaged(2)).1, [1]);
}

#[test]
fn an_older_record_in_the_place_of_a_newer_one_is_damage() {
    let disk = SimDisk::new();
    create_log(&disk, &wal_options(PlantedBug::None));
    let (wal, _) = open(&disk);
    write(&wal, &[1, 2]).unwrap();
    write(&wal, &[3]).unwrap();
    drop(wal);
    let bytes = disk.contents(Path::new(SEGMENT)).unwrap();
    let end_of = |vote: u8| bytes.windows(24).position(|bytes| bytes == [vote; 24]).unwrap() + 24;
    let length = end_of(2) - end_of(1);
    disk.damage(Path::new(SEGMENT), end_of(1) as u64, &bytes[end_of(1) - length..end_of(1)]);
    assert!(matches!(try_open(&disk), Err(WalOpenError::AcknowledgedDamaged { .. })));
}
