//! Power cuts at every step, and damage to every page.

use super::*;
use interlock_disk::sim::{Fault, FaultKind, SplitMix};
use interlock_disk::{Operation, SimDisk};

const SMALL: Sizes = Sizes { room: 8 * 1024, long: 64 * 1024 };
const KEYS: u8 = 3;

fn path() -> &'static Path {
    Path::new("/journal")
}

fn record(key: u8, value: u64) -> Records {
    // Records have different lengths, so that new frames do not start where old frames did.
    let record = [&value.to_le_bytes()[..], &vec![key; (value % 7) as usize * 40]].concat();
    Records::from([(KeyId([key; 32]), record)])
}

fn first() -> Records {
    (0..KEYS).flat_map(|key| record(key, 0)).collect()
}

fn value(records: &Records, key: u8) -> u64 {
    let (value, rest) = records[&KeyId([key; 32])].split_first_chunk().unwrap();
    assert!(rest.iter().all(|byte| *byte == key));
    u64::from_le_bytes(*value)
}

fn open(disk: &SimDisk) -> Result<(Journal, Records), JournalError> {
    Journal::open_sized(Arc::new(disk.clone()), path(), SMALL)
}

/// Writes for one key after the other until the power fails. Returns what was acknowledged, and whether all was.
fn run(disk: &SimDisk, known: &mut [u64; KEYS as usize], asked: &mut [u64; KEYS as usize]) -> bool {
    let Ok((mut journal, found)) = open(disk) else { return false };
    for key in 0..KEYS {
        let (found, at) = (value(&found, key), usize::from(key));
        assert!((known[at]..=asked[at]).contains(&found), "key {key}: {found}, acknowledged {known:?}");
        known[at] = found;
    }
    for step in 0..24 {
        let key = step % KEYS;
        let at = usize::from(key);
        asked[at] = known[at] + 1;
        if journal.write(record(key, asked[at])).is_err() {
            return false;
        }
        known[at] = asked[at];
    }
    true
}

#[test]
fn a_power_cut_at_any_step_loses_nothing_that_was_acknowledged() {
    let mut random = SplitMix::new(7);
    for cut in 1.. {
        let disk = SimDisk::new();
        Journal::create(&disk, path(), &first()).unwrap();
        let (mut known, mut asked) = ([0; KEYS as usize], [0; KEYS as usize]);
        disk.cut_after(cut);
        let is_whole = run(&disk, &mut known, &mut asked);
        // The second power cut comes soon after the first, so it finds what the first one left behind.
        disk.power_cut(random.next_u64());
        disk.cut_after(1 + cut % 9);
        run(&disk, &mut known, &mut asked);
        disk.power_cut(random.next_u64());
        assert!(run(&disk, &mut known, &mut asked), "it opens, and is written again");
        if is_whole {
            return;
        }
    }
}

#[test]
fn damage_to_one_page_never_brings_an_older_record_back() {
    let disk = SimDisk::new();
    Journal::create(&disk, path(), &first()).unwrap();
    let (mut journal, _) = open(&disk).unwrap();
    for value in 1..=6 {
        journal.write(record(1, value)).unwrap();
    }
    let whole = disk.contents(path()).unwrap();
    for page in (0..whole.len()).step_by(PAGE_BYTES) {
        let length = PAGE_BYTES.min(whole.len() - page);
        let mut damaged = whole.clone();
        damaged[page..page + length].fill(0xa5);
        assert_eq!(value(&replay(&damaged, SMALL, Cut::MayBeACrash).unwrap(), 1), 6, "page {page}");
    }
    // Damages both copies of a frame that is not the last one.
    let (_, _, end) = frame_at(&whole, 0).unwrap();
    let third = end.next_multiple_of(PAGE_BYTES) + end;
    let mut damaged = whole.clone();
    damaged[third..third + 2 * PAGE_BYTES].fill(0);
    assert!(replay(&damaged, SMALL, Cut::MayBeACrash).unwrap_err().contains("unreadable data"));
    damaged.clear();
    assert!(replay(&damaged, SMALL, Cut::MayBeACrash).unwrap_err().contains("beginning"));
}

/// Bug: an unfinished copy was read as an older journal.
#[test]
fn a_cut_file_never_reads_as_an_older_one() {
    let disk = SimDisk::new();
    Journal::create(&disk, path(), &first()).unwrap();
    let (mut journal, _) = open(&disk).unwrap();
    for value in 1..=6 {
        journal.write(record(1, value)).unwrap();
    }
    let whole = disk.contents(path()).unwrap();
    assert_eq!(value(&replay(&whole, SMALL, Cut::IsAnError).unwrap(), 1), 6);
    for length in (0..whole.len()).step_by(512) {
        assert!(replay(&whole[..length], SMALL, Cut::IsAnError).is_err(), "{length} of {}", whole.len());
    }
    // When the signer itself opens a cut file, a power failure during the last write can explain it.
    let lost = (0..whole.len()).step_by(512).filter_map(|length| {
        let records = replay(&whole[..length], SMALL, Cut::MayBeACrash).ok()?;
        Some((length, value(&records, 1)))
    });
    for (length, newest) in lost {
        assert!(newest >= 1, "{length}: {newest}");
    }
}

#[test]
fn a_journal_is_made_once_and_never_by_opening_it() {
    let disk = SimDisk::new();
    assert!(matches!(open(&disk), Err(JournalError::Missing(_))));
    Journal::create(&disk, path(), &first()).unwrap();
    assert!(matches!(Journal::create(&disk, path(), &first()), Err(JournalError::Exists(_))));
    disk.damage(path(), 0, &[0; 2 * PAGE_BYTES]);
    assert!(matches!(open(&disk), Err(JournalError::Damaged { .. })));
}

#[test]
fn after_a_failed_write_nothing_is_written_any_more() {
    for operation in [Operation::Write, Operation::SyncData] {
        let disk = SimDisk::new();
        Journal::create(&disk, path(), &first()).unwrap();
        let (mut journal, _) = open(&disk).unwrap();
        disk.inject(Fault { once: true, ..Fault::from_now(operation, "journal", FaultKind::Io) });
        for value in 1..3 {
            let error = journal.write(record(1, value)).unwrap_err();
            assert!(matches!(&error, JournalError::Failed(reason) if reason.contains("injected")), "{error}");
        }
    }
}

/// A new journal, and its writer.
fn created() -> (SimDisk, Journal) {
    let disk = SimDisk::new();
    Journal::create(&disk, path(), &first()).unwrap();
    let (journal, _) = open(&disk).unwrap();
    (disk, journal)
}

/// The value of each key after a power cut.
fn durable(disk: &SimDisk) -> [u64; 3] {
    let (_, records) = open(&disk.durable_copy(Path::new("/"))).unwrap();
    [0, 1, 2].map(|key| value(&records, key))
}

fn cut_to(disk: &SimDisk, length: u64) {
    disk.open(path()).unwrap().set_size(length).unwrap();
}

#[test]
fn a_copy_that_ends_after_a_write_that_grew_the_file_is_refused() {
    let disk = SimDisk::new();
    Journal::create(&disk, path(), &first()).unwrap();
    let (mut journal, _) = Journal::open(Arc::new(disk.clone()), path()).unwrap();
    journal.write(Records::from([(KeyId([9; 32]), vec![9; 2_200_000])])).unwrap();
    let grown = journal.open.end;
    journal.write(record(1, 6)).unwrap();
    assert_eq!(value(&read(&disk, path()).unwrap(), 1), 6);
    cut_to(&disk, grown);
    assert!(matches!(read(&disk, path()), Err(JournalError::Damaged { .. })));
    // A power cut during that write leaves the same file, so the signer itself starts with it.
    assert!(Journal::open(Arc::new(disk), path()).unwrap().1.contains_key(&KeyId([9; 32])));
}

#[test]
fn a_signer_refuses_a_cut_file_that_no_power_cut_explains() {
    let (disk, mut journal) = created();
    journal.write(record(1, 1)).unwrap();
    let whole = disk.contents(path()).unwrap().len() as u64;
    for length in (0..whole).rev().step_by(512) {
        cut_to(&disk, length);
        assert!(matches!(open(&disk), Err(JournalError::Damaged { .. })), "{length} of {whole}");
    }
}

#[test]
fn frames_count_only_in_their_order() {
    let (disk, mut journal) = created();
    journal.write(record(1, 5)).unwrap();
    journal.open.next -= 1;
    journal.write(record(1, 4)).unwrap();
    assert_eq!(durable(&disk), [0, 5, 0], "an older frame is not the newest");

    let (disk, mut journal) = created();
    journal.open.next += 1;
    journal.write(record(1, 5)).unwrap();
    assert!(matches!(open(&disk), Err(JournalError::Damaged { .. })), "a frame is missing");
}

#[test]
fn a_whole_frame_with_an_incomplete_record_is_damage() {
    let body = [&[1; 32][..], &9_u32.to_le_bytes(), &[0; 4]].concat();
    let frame = checksummed([&MAGIC[..], &0_u64.to_le_bytes(), &40_u32.to_le_bytes(), &body].concat());
    assert_eq!(replay(&frame, SMALL, Cut::MayBeACrash), Err("a record is malformed"));
}

#[test]
fn a_file_that_cannot_be_read_is_not_missing() {
    let (disk, _) = created();
    disk.make_unreadable(path(), 0..3 * PAGE_BYTES);
    assert!(matches!(open(&disk), Err(JournalError::Disk(_))));
}

#[test]
fn what_a_start_has_read_is_on_disk() {
    let (disk, mut journal) = created();
    disk.inject(Fault { once: true, ..Fault::from_now(Operation::SyncData, "journal", FaultKind::Io) });
    journal.write(record(1, 1)).unwrap_err();
    let before = disk.operations();
    journal.write(record(1, 2)).unwrap_err();
    assert_eq!(disk.operations(), before);
    disk.kill_process();
    assert_eq!(value(&open(&disk).unwrap().1, 1), 1);
    assert_eq!(durable(&disk), [0, 1, 0]);
}

#[test]
fn the_file_stays_short_and_keeps_the_keys_that_do_not_change() {
    let (disk, mut journal) = created();
    journal.write(record(0, 7).into_iter().chain(record(2, 8)).collect()).unwrap();
    for value in 1..=60 {
        journal.write(record(1, value)).unwrap();
        assert_eq!(durable(&disk), [7, value, 8]);
        assert!(disk.contents(path()).unwrap().len() < 128 * 1024, "after {value} writes");
    }
}

#[test]
fn without_room_for_a_second_file_writes_go_on_and_compaction_follows_later() {
    let (disk, mut journal) = created();
    let length = || disk.contents(path()).unwrap().len();
    disk.inject(Fault::from_now(Operation::Create, "tmp", FaultKind::Full));
    for value in 1..=40 {
        journal.write(record(1, value)).unwrap();
    }
    let long = length();
    assert_eq!(durable(&disk), [0, 40, 0]);
    disk.clear_faults();
    for value in 41..=60 {
        journal.write(record(1, value)).unwrap();
    }
    assert!(length() < long);
    assert_eq!(durable(&disk), [0, 60, 0]);
}

/// It is unknown which of both files has the name after a power cut.
#[test]
fn a_compacted_file_that_does_not_get_its_name_stops_all_writes() {
    for operation in [Operation::Rename, Operation::SyncDir] {
        let (disk, mut journal) = created();
        disk.inject(Fault { once: true, ..Fault::from_now(operation, "", FaultKind::Io) });
        let failed = (1..=40).find(|value| journal.write(record(1, *value)).is_err()).unwrap();
        journal.write(record(1, 99)).unwrap_err();
        assert_eq!(durable(&disk), [0, failed, 0]);
    }
}

#[test]
fn a_copy_that_ends_inside_the_part_which_a_lost_write_added_is_cut_short() {
    let expected = ExpectedLength { sizes: SMALL, end: 20_000, has_grown: false };
    let lengths = [19_999, 20_000, 20_001, 24_191, 24_192];
    let are_cut = lengths.map(|length| expected.is_cut_short(length, 16_000, Cut::IsAnError));
    assert_eq!(are_cut, [true, false, true, true, false]);
}

/// The simulated disk fails to open a path only if it is a directory.
#[test]
fn a_journal_that_cannot_be_opened_is_not_replaced() {
    let disk = SimDisk::new();
    disk.create_dir(path()).unwrap();
    let before = disk.operations();
    Journal::create(&disk, path(), &Records::new()).unwrap_err();
    assert_eq!(disk.operations(), before);
}

/// A reader computes the length of a whole file. With other room, the files of each release would seem cut short.
#[test]
fn the_room_after_the_frames_is_part_of_the_format() {
    let disk = SimDisk::new();
    Journal::create(&disk, path(), &Records::new()).unwrap();
    assert_eq!(disk.contents(path()).unwrap().len(), 4_198_420);

    // A write that fills the room exactly does not add room.
    let (disk, mut journal) = created();
    let length = journal.open.room;
    for _ in 0..2 {
        journal.write(first()).unwrap();
    }
    assert_eq!((journal.open.end, disk.contents(path()).unwrap().len() as u64), (length, length));
}
