//! What the local watermark knows inside a reserved window, and after it.

use super::tests::End::{Signed, Withdrawn};
use super::tests::{Says, enrolled, enter_window, in_window, mark, name, open, run, says};
use super::*;
use interlock_disk::sim::{Fault, FaultKind};
use interlock_disk::{Operation, SimDisk};

#[test]
fn inside_a_window_memory_says_what_was_signed_and_nothing_is_written() {
    let disk = enrolled(None);
    let mut watermark = open(&disk);
    enter_window(&mut watermark, 12);
    let before = disk.contents(&path_of(Path::new("/state"), &name()));
    in_window(&mut watermark, mark(8, 1));
    in_window(&mut watermark, mark(9, 1));
    assert_eq!(disk.contents(&path_of(Path::new("/state"), &name())), before);
    assert_eq!((says(&watermark, mark(8, 1)), says(&watermark, mark(9, 2))), (Says::Below, Says::Conflict));
    assert_eq!((says(&watermark, mark(9, 1)), says(&watermark, mark(10, 2))), (Says::Passes, Says::Passes));
}

/// The crash lost the marks in memory. So every height that may have been signed in the window is excluded, and no
/// height above it.
#[test]
fn after_a_crash_an_open_window_is_excluded_whole() {
    for seed in 0..20 {
        let disk = enrolled(None);
        let mut watermark = open(&disk);
        run(&mut watermark, mark(7, 1), Signed);
        enter_window(&mut watermark, 12);
        in_window(&mut watermark, mark(8, 1));
        drop(watermark);
        disk.power_cut(seed);
        let watermark = open(&disk);
        for height in 8..=12 {
            assert_eq!(says(&watermark, mark(height, 1)), Says::Floor);
        }
        assert_eq!(says(&watermark, mark(13, 1)), Says::Passes);
        assert_eq!(read_record(&disk, &path_of(Path::new("/state"), &name())).unwrap().floor_height, 12);
    }
}

/// Answers to extensions can arrive in the wrong order. Then a late answer has a lower end than the window in use.
#[test]
fn the_end_of_a_window_never_falls() {
    let disk = enrolled(None);
    let mut watermark = open(&disk);
    enter_window(&mut watermark, 12);
    enter_window(&mut watermark, 9);
    drop(watermark);
    disk.kill_process();
    assert_eq!(says(&open(&disk), mark(12, 1)), Says::Floor);
}

/// Otherwise the next request could write first, and this older record would overwrite its record.
#[test]
fn the_lock_is_released_only_with_a_place_in_the_queue_of_writes() {
    struct Lock<'a>(Watermark, &'a std::cell::Cell<bool>);
    impl std::ops::Deref for Lock<'_> {
        type Target = Watermark;
        fn deref(&self) -> &Watermark {
            &self.0
        }
    }
    impl DerefMut for Lock<'_> {
        fn deref_mut(&mut self) -> &mut Watermark {
            &mut self.0
        }
    }
    impl Drop for Lock<'_> {
        fn drop(&mut self) {
            self.1.set(self.0.durable.is_locked());
        }
    }
    let has_place = std::cell::Cell::new(false);
    Watermark::enter_window(Lock(open(&enrolled(None)), &has_place), 12).unwrap();
    assert!(has_place.get());
}

#[test]
fn after_an_orderly_end_the_newest_mark_says_all() {
    let disk = enrolled(None);
    let mut watermark = open(&disk);
    enter_window(&mut watermark, 12);
    in_window(&mut watermark, mark(8, 1));
    watermark.leave_window();
    watermark.write().unwrap();
    drop(watermark);
    disk.power_cut(3);
    let watermark = open(&disk);
    assert_eq!((says(&watermark, mark(8, 2)), says(&watermark, mark(7, 1))), (Says::Conflict, Says::Below));
    assert_eq!((says(&watermark, mark(8, 1)), says(&watermark, mark(9, 2))), (Says::Passes, Says::Passes));
}

/// Marks inside a window are not written one by one. The first mark after the window also writes the newest of them.
#[test]
fn the_first_mark_after_a_window_takes_along_what_was_signed_in_it() {
    let disk = enrolled(None);
    let mut watermark = open(&disk);
    enter_window(&mut watermark, 12);
    in_window(&mut watermark, mark(8, 1));
    watermark.leave_window();
    run(&mut watermark, mark(9, 1), Withdrawn);
    drop(watermark);
    disk.power_cut(5);
    let watermark = open(&disk);
    assert_eq!(says(&watermark, mark(8, 2)), Says::Conflict);
    assert_eq!(says(&watermark, mark(9, 2)), Says::Passes);
}

/// Releases without windows can still read a file that has no open window.
#[test]
fn only_an_open_window_needs_the_newer_format() {
    let version = |disk: &SimDisk| {
        RecordFile::open(disk, &path_of(Path::new("/state"), &name()), 9).unwrap().content_version()
    };
    let disk = enrolled(None);
    let mut watermark = open(&disk);
    assert_eq!(version(&disk), 1);
    enter_window(&mut watermark, 12);
    assert_eq!(version(&disk), 2);
    watermark.leave_window();
    watermark.write().unwrap();
    assert_eq!(version(&disk), 1);
}

#[test]
fn a_window_that_cannot_be_written_lets_nothing_be_signed() {
    let disk = enrolled(None);
    let mut watermark = open(&disk);
    disk.inject(Fault::from_now(Operation::SyncData, "watermark", FaultKind::Io));
    assert!(matches!(Watermark::enter_window(&mut watermark, 12), Err(LocalRefusal::Failed { .. })));
    disk.clear_faults();
    assert!(matches!(watermark.check(mark(8, 1)), Err(LocalRefusal::Failed { .. })));
}
