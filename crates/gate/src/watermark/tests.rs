//! The local watermark's rules as a table, and what disks and crashes do to it.

use super::*;
use interlock_core::cometbft::Step;
use interlock_core::{ChainId, Claim, SignerId};
use interlock_disk::sim::{Fault, FaultKind};
use interlock_disk::{Operation, SimDisk};

pub(super) const KEY: KeyId = KeyId([4; 32]);
pub(super) const FLOOR: u64 = 5;

pub(super) const fn mark(height: u64, payload: u8) -> Mark {
    Mark::new(Position { height, round: 0, step: Step::Prevote }, Digest([payload; 32]))
}

pub(super) fn name() -> KeyName {
    KeyName::parse("val").unwrap()
}

pub(super) fn new_watermark(cluster: u8, floor_height: u64, approved: Option<Mark>) -> NewWatermark {
    let (signer, cluster) = (SignerId::parse("alpha").unwrap(), ClusterId([cluster; 16]));
    NewWatermark {
        signer,
        cluster,
        key: KEY,
        floor_height,
        approved,
        protocol: interlock_core::Protocol::Cometbft,
    }
}

pub(super) fn enrolled(approved: Option<Mark>) -> SimDisk {
    let disk = SimDisk::new();
    disk.create_dir(Path::new("/state")).unwrap();
    disk.sync_dir(Path::new("/")).unwrap();
    let new_watermark = new_watermark(1, FLOOR, approved);
    Watermark::create(&disk, Path::new("/state"), &name(), new_watermark).unwrap();
    disk
}

pub(super) fn open(disk: &SimDisk) -> Watermark {
    Watermark::open(disk, Path::new("/state"), &name(), KEY).unwrap()
}

#[derive(Clone, Copy)]
pub(super) enum End {
    Signed,
    Withdrawn,
    Kept,
}

pub(super) fn run(watermark: &mut Watermark, mark: Mark, end: End) {
    let attempt = watermark.begin_mark(mark).unwrap();
    match end {
        End::Signed => watermark.note_signed(attempt.mark),
        End::Withdrawn => watermark.withdraw_mark(attempt).unwrap(),
        End::Kept => {}
    }
}

#[derive(Debug, PartialEq)]
pub(super) enum Says {
    Passes,
    Below,
    Conflict,
    Floor,
}

pub(super) fn says(watermark: &Watermark, asked: Mark) -> Says {
    match watermark.check(asked) {
        Ok(()) => Says::Passes,
        Err(LocalRefusal::Below { .. }) => Says::Below,
        Err(LocalRefusal::Conflict { .. }) => Says::Conflict,
        Err(LocalRefusal::BelowFloor { .. }) => Says::Floor,
        Err(refusal) => panic!("{refusal}"),
    }
}

use End::{Kept, Signed, Withdrawn};
use Says::{Below, Conflict, Floor, Passes};

type Row = (&'static [(Mark, End)], Mark, Says);

/// Each row has the earlier marks with their outcomes, the requested mark, and the expected answer.
const ROWS: [Row; 18] = [
    (&[], mark(FLOOR, 1), Floor),
    (&[], mark(FLOOR + 1, 1), Passes),
    (&[(mark(8, 1), Signed)], mark(7, 1), Below),
    (&[(mark(8, 1), Signed)], mark(8, 1), Passes),
    (&[(mark(8, 1), Signed)], mark(8, 2), Conflict),
    (&[(mark(8, 1), Signed)], mark(9, 2), Passes),
    (&[(mark(8, 1), Kept)], mark(7, 1), Below),
    (&[(mark(8, 1), Kept)], mark(8, 1), Passes),
    (&[(mark(8, 1), Kept)], mark(8, 2), Conflict),
    (&[(mark(8, 1), Withdrawn)], mark(7, 1), Passes),
    (&[(mark(8, 1), Withdrawn)], mark(8, 2), Passes),
    (&[(mark(7, 1), Signed), (mark(8, 1), Withdrawn)], mark(7, 2), Conflict),
    (&[(mark(7, 1), Signed), (mark(8, 1), Withdrawn)], mark(8, 2), Passes),
    // A mark with an unknown outcome stays when a later mark is taken back.
    (&[(mark(7, 1), Kept), (mark(8, 1), Withdrawn)], mark(7, 2), Conflict),
    (&[(mark(7, 1), Kept), (mark(8, 1), Withdrawn)], mark(6, 1), Below),
    // If a request is repeated after an unknown outcome, a refusal says nothing about the first attempt.
    (&[(mark(8, 1), Kept), (mark(8, 1), Withdrawn)], mark(8, 2), Conflict),
    (&[(mark(8, 1), Signed), (mark(8, 1), Withdrawn)], mark(8, 2), Conflict),
    (&[(mark(7, 1), Kept), (mark(8, 1), Signed), (mark(9, 1), Kept)], mark(8, 1), Below),
];

#[test]
fn the_table_holds_before_and_after_a_restart() {
    for (number, (history, asked, expected)) in ROWS.into_iter().enumerate() {
        let disk = enrolled(None);
        let mut watermark = open(&disk);
        history.iter().for_each(|(mark, end)| run(&mut watermark, *mark, *end));
        assert_eq!(says(&watermark, asked), expected, "row {number}");
        drop(watermark);
        disk.kill_process();
        assert_eq!(says(&open(&disk), asked), expected, "row {number} after a restart");
    }
}

#[test]
fn what_was_approved_before_enrolment_counts_as_signed() {
    let watermark = open(&enrolled(Some(mark(9, 1))));
    assert_eq!(says(&watermark, mark(8, 1)), Says::Below);
    assert_eq!(says(&watermark, mark(9, 2)), Says::Conflict);
    assert_eq!(says(&watermark, mark(9, 1)), Says::Passes);
}

#[test]
fn after_a_power_cut_pending_counts_as_signed() {
    for seed in 0..20 {
        let disk = enrolled(None);
        let mut watermark = open(&disk);
        let _attempt = watermark.begin_mark(mark(8, 1)).unwrap();
        disk.power_cut(seed);
        let watermark = open(&disk);
        assert_eq!(says(&watermark, mark(8, 2)), Says::Conflict);
        assert_eq!(says(&watermark, mark(8, 1)), Says::Passes);
    }
}

#[test]
fn after_a_failed_write_nothing_passes_until_a_restart() {
    for operation in [Operation::Write, Operation::SyncData] {
        let disk = enrolled(None);
        let mut watermark = open(&disk);
        run(&mut watermark, mark(8, 1), End::Signed);
        disk.inject(Fault::from_now(operation, "watermark", FaultKind::Io));
        assert!(matches!(watermark.begin_mark(mark(9, 1)), Err(LocalRefusal::Failed { .. })));
        disk.clear_faults();
        for asked in [mark(8, 1), mark(9, 1), mark(10, 1)] {
            assert!(matches!(watermark.begin_mark(asked), Err(LocalRefusal::Failed { .. })));
        }
        drop(watermark);
        disk.kill_process();
        let watermark = open(&disk);
        assert_eq!(says(&watermark, mark(8, 2)), Says::Conflict);
        assert_eq!(says(&watermark, mark(10, 1)), Says::Passes);
    }
}

#[test]
fn missing_damaged_foreign_and_double_files_are_errors() {
    let disk = SimDisk::new();
    disk.create_dir(Path::new("/state")).unwrap();
    let missing = Watermark::open(&disk, Path::new("/state"), &name(), KEY).unwrap_err();
    assert!(matches!(missing, WatermarkError::Missing { .. }));
    assert!(missing.to_string().contains("interlock signer enroll"), "{missing}");

    let disk = enrolled(None);
    let other = Watermark::open(&disk, Path::new("/state"), &name(), KeyId([9; 32])).unwrap_err();
    assert!(matches!(other, WatermarkError::OtherKey { .. }));

    let new_watermark = new_watermark(1, 0, None);
    let twice = Watermark::create(&disk, Path::new("/state"), &name(), new_watermark).unwrap_err();
    assert!(matches!(twice, WatermarkError::Exists { .. }));

    let path = path_of(Path::new("/state"), &name());
    let size = disk.contents(&path).unwrap().len();
    disk.damage(&path, 0, &vec![0x5a; size]);
    let damaged = Watermark::open(&disk, Path::new("/state"), &name(), KEY).unwrap_err();
    assert!(matches!(damaged, WatermarkError::Unusable { .. }));
    assert!(damaged.to_string().contains("interlock signer enroll"), "{damaged}");
}

/// A restored guard cluster may know less than this signer. It may also know more.
#[test]
fn pinning_a_restored_guard_keeps_the_local_watermark_and_only_raises_it() {
    let repin = |approved, floor_height| {
        let disk = enrolled(None);
        let mut watermark = open(&disk);
        run(&mut watermark, mark(20, 1), End::Signed);
        run(&mut watermark, mark(21, 1), End::Kept);
        let new_watermark = new_watermark(2, floor_height, approved);
        let cluster = new_watermark.cluster;
        watermark.repin(&name(), new_watermark).unwrap();
        drop(watermark);
        let watermark = open(&disk);
        assert_eq!(watermark.cluster(), cluster);
        watermark
    };
    let less = repin(Some(mark(9, 1)), 3);
    assert_eq!((says(&less, mark(19, 1)), says(&less, mark(20, 2))), (Says::Below, Says::Conflict));
    assert_eq!(says(&less, mark(21, 2)), Says::Conflict, "what was asked for counts as signed");
    assert_eq!((says(&less, mark(21, 1)), says(&less, mark(22, 2))), (Says::Passes, Says::Passes));
    let more = repin(Some(mark(30, 1)), 25);
    assert_eq!((says(&more, mark(29, 1)), says(&more, mark(30, 2))), (Says::Below, Says::Conflict));
    let stated = repin(Some(mark(30, 0)), 25);
    assert_eq!(says(&stated, mark(22, 1)), Says::Passes, "a new restore can correct what an operator stated");

    let disk = enrolled(None);
    let low = new_watermark(2, FLOOR - 2, None);
    open(&disk).repin(&name(), low).unwrap();
    assert_eq!(says(&open(&disk), mark(FLOOR, 1)), Says::Floor, "a lower floor lowers nothing");
}

pub(super) fn begins_again(disk: &SimDisk, cluster: u8, floor_height: u64, approved: Option<Mark>) -> bool {
    open(disk).begin_again(&name(), new_watermark(cluster, floor_height, approved)).unwrap()
}

/// The part of the floor that came from the guard cluster may fall. The part that replaced a window with unknown
/// signatures must not.
#[test]
fn a_key_that_begins_again_keeps_what_may_have_been_signed() {
    let disk = enrolled(None);
    assert!(begins_again(&disk, 1, 3, None));
    assert_eq!((says(&open(&disk), mark(3, 1)), says(&open(&disk), mark(4, 1))), (Floor, Passes));

    let mut watermark = open(&disk);
    enter_window(&mut watermark, 12);
    in_window(&mut watermark, mark(8, 1));
    drop(watermark);
    disk.kill_process();
    // The first write of the next process removes the open window from the file.
    let chain_id = ChainId::parse("chain-1").unwrap();
    open(&disk).belong_to(&name(), &SignerId::parse("alpha").unwrap(), &chain_id).unwrap();
    assert!(!begins_again(&disk, 1, 3, None), "heights were signed from memory");
    assert!(!begins_again(&disk, 1, 3, Some(mark(12, 0))));
    assert_eq!(says(&open(&disk), mark(8, 2)), Floor);
    assert!(begins_again(&disk, 1, 20, None), "a higher floor excludes them too");
    assert!(!begins_again(&disk, 1, 11, None), "they are remembered below it");
    assert!(begins_again(&disk, 1, 12, None));
}

#[test]
fn a_key_that_begins_again_keeps_what_the_guard_before_the_restored_one_knew() {
    let disk = enrolled(None);
    open(&disk).repin(&name(), new_watermark(2, 3, None)).unwrap();
    assert!(!begins_again(&disk, 2, 3, None));
    assert_eq!(says(&open(&disk), mark(FLOOR, 1)), Floor);

    let disk = enrolled(None);
    let mut watermark = open(&disk);
    run(&mut watermark, mark(8, 1), Signed);
    // The newest signature of the new cluster replaces this signer's own.
    watermark.repin(&name(), new_watermark(2, 3, Some(mark(30, 1)))).unwrap();
    assert!(!begins_again(&disk, 2, 7, None));
    assert!(begins_again(&disk, 2, 8, Some(mark(30, 1))));
}

/// Bug: a position that was imported without a payload counted as a signature of this signer.
#[test]
fn a_key_with_a_wrong_import_begins_again() {
    let disk = enrolled(Some(mark(900, 0)));
    assert_eq!(says(&open(&disk), mark(899, 1)), Below);
    assert!(begins_again(&disk, 1, 3, Some(mark(9, 0))));
    assert_eq!((says(&open(&disk), mark(8, 1)), says(&open(&disk), mark(9, 1))), (Below, Conflict));
    assert_eq!(says(&open(&disk), mark(10, 1)), Passes);
    run(&mut open(&disk), mark(10, 1), Kept);
    assert!(!begins_again(&disk, 1, 3, Some(mark(9, 0))), "this signer may have signed");
    let disk = enrolled(Some(mark(900, 1)));
    assert!(!begins_again(&disk, 1, 3, None), "a payload was signed by a signer");
}

/// What releases without `chain_id` and `may_have_signed_height` read and write.
#[derive(Encode, Decode)]
struct OldRecord {
    #[n(0)]
    cluster: ClusterId,
    #[n(1)]
    key: KeyId,
    #[n(2)]
    floor_height: u64,
    #[n(3)]
    signed: Option<Mark>,
    #[n(4)]
    pending: Option<Mark>,
    #[n(5)]
    window_height: Option<u64>,
    #[n(6)]
    signer: Option<SignerId>,
}

/// An older release does not store which part of a floor was an open window. This also matters after a downgrade.
#[test]
fn a_watermark_of_an_older_release_never_begins_lower() {
    for (version, window_height, reach) in [(1, None, FLOOR), (2, Some(12), 12)] {
        let disk = enrolled(None);
        let path = path_of(Path::new("/state"), &name());
        let mut file = RecordFile::open(&disk, &path, FORMAT_NEWEST).unwrap();
        let read: OldRecord = minicbor::decode(file.content()).unwrap();
        assert_eq!((read.floor_height, read.signed), (FLOOR, None), "it reads what this one writes");
        let old = OldRecord { window_height, ..read };
        file.upgrade(version, &minicbor::to_vec(old).unwrap()).unwrap();
        drop(file);
        assert_eq!(says(&open(&disk), mark(reach, 1)), Floor);
        assert!(!begins_again(&disk, 1, reach - 1, None));
        assert!(begins_again(&disk, 1, reach, None));
        assert!(!begins_again(&disk, 1, reach - 1, None));
    }
}

#[test]
fn a_watermark_is_read_with_what_was_asked_for() {
    let disk = enrolled(Some(mark(9, 1)));
    let path = path_of(Path::new("/state"), &name());
    let found = read_record(&disk, &path).unwrap();
    assert_eq!((found.floor_height, found.newest), (FLOOR, Some(mark(9, 1))));
    run(&mut open(&disk), mark(12, 1), End::Kept);
    assert_eq!(read_record(&disk, &path).unwrap().newest, Some(mark(12, 1)));
    let none = read_record(&disk, Path::new("/state/none"));
    assert!(matches!(none, Err(WatermarkError::Unreadable { .. })));
}

pub(super) fn in_window(watermark: &mut Watermark, mark: Mark) {
    watermark.check(mark).unwrap();
    watermark.note_signed(mark);
}

pub(super) fn enter_window(watermark: &mut Watermark, up_to_height: u64) {
    Watermark::enter_window(watermark, up_to_height).unwrap();
}

/// A restored guard cluster counts the signers whose watermarks it has. This must include signers that enrolled before
/// files had a signer name.
#[test]
fn a_watermark_says_whose_it_is_once_that_signer_has_started() {
    let disk = enrolled(Some(mark(9, 1)));
    let says = || read_watermark(&disk, &path_of(Path::new("/state"), &name())).unwrap();
    let (alpha, beta) = (SignerId::parse("alpha").unwrap(), SignerId::parse("beta").unwrap());
    assert_eq!(says().signer, Some(alpha));
    open(&disk).belong_to(&name(), &beta, &ChainId::parse("chain-1").unwrap()).unwrap();
    assert_eq!((says().signer, says().claim.reach_height()), (Some(beta), 9));
}

/// A baker signs the next block while it still votes for older ones.
#[test]
fn kinds_of_a_tezos_key_advance_independently_and_survive_a_restart() {
    let disk = SimDisk::new();
    disk.create_dir(Path::new("/state")).unwrap();
    let by_kind = NewWatermark { protocol: interlock_core::Protocol::Tezos, ..new_watermark(1, FLOOR, None) };
    Watermark::create(&disk, Path::new("/state"), &name(), by_kind).unwrap();
    let at = |height, step, payload| Mark::new(Position { height, round: 0, step }, Digest([payload; 32]));
    let mut watermark = open(&disk);
    assert!(matches!(watermark.check(at(5, Step::Precommit, 1)), Err(LocalRefusal::BelowFloor { .. })));
    run(&mut watermark, at(9, Step::Proposal, 1), End::Signed);
    run(&mut watermark, at(8, Step::Precommit, 1), End::Signed);
    run(&mut watermark, at(8, Step::Prevote, 1), End::Kept);
    run(&mut watermark, at(9, Step::Prevote, 1), End::Withdrawn);
    for mut watermark in [watermark, open(&disk)] {
        let is_conflict = |mark| matches!(watermark.check(mark), Err(LocalRefusal::Conflict { .. }));
        assert!(is_conflict(at(9, Step::Proposal, 2)) && is_conflict(at(8, Step::Precommit, 2)));
        assert!(is_conflict(at(8, Step::Prevote, 2)), "it may have been signed");
        assert!(matches!(watermark.check(at(7, Step::Precommit, 1)), Err(LocalRefusal::Below { .. })));
        assert_eq!((watermark.check(at(8, Step::Prevote, 1)), watermark.reach_height()), (Ok(()), 9));
        let guard = |floor_height| NewWatermark {
            protocol: interlock_core::Protocol::Tezos,
            ..new_watermark(2, floor_height, None)
        };
        assert_eq!(
            (watermark.excess(&guard(8)), watermark.excess(&guard(9))),
            (Some(Excess::Height(9)), None)
        );
        assert!(!watermark.begin_again(&name(), guard(9)).unwrap(), "it signed with the key");
    }
    let Claim::Tezos(claim) = read_watermark(&disk, &path_of(Path::new("/state"), &name())).unwrap().claim
    else {
        panic!("a restore would refuse it")
    };
    assert_eq!((claim.floor_level, Claim::Tezos(claim).reach_height()), (Some(5), 9));
}

/// The guard cluster may know only the first votes of the height of our floor.
#[test]
fn an_approval_at_the_height_of_the_floor_is_not_all_of_that_height() {
    let at = |height| open(&enrolled(None)).excess(&new_watermark(2, FLOOR - 1, Some(mark(height, 1))));
    assert_eq!((at(FLOOR), at(FLOOR + 1)), (Some(Excess::Height(FLOOR)), None));
}
