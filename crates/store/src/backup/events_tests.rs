//! Whatever happens to the pages of a backup, it costs only those pages.

use super::*;
use crate::EventPages;
use interlock_core::events::{Page, to_bytes};
use interlock_disk::sim::{Fault, FaultKind};
use interlock_disk::{Operation, SimDisk};
use std::ops::Range;
use std::sync::Arc;

/// Version 0.3.0 saved this file in format 1. It has three full pages.
const RELEASED: &[u8] = include_bytes!("../../tests/golden/with-events.backup");

fn open(bytes: &[u8]) -> Result<BackupFile, BackupError> {
    let disk = SimDisk::new();
    disk.create(Path::new("/file"))?.write_at(0, bytes)?;
    BackupFile::open(&disk, Path::new("/file"))
}

fn released() -> (Backup, Vec<Page>) {
    let file = open(RELEASED).unwrap();
    let pages: Vec<Page> = file.pages().collect();
    assert!(pages.len() == 3 && file.is_label_proven());
    (file.backup, pages)
}

fn format_2(backup: &Backup, first_page: usize, pages: &[Page]) -> Vec<u8> {
    [backup.encode_head(first_page)]
        .into_iter()
        .chain(pages.iter().map(to_bytes))
        .collect::<Vec<_>>()
        .concat()
}

fn place(page: &Page, file: &[u8]) -> Range<usize> {
    let encoded = to_bytes(page);
    let start = file.windows(encoded.len()).position(|window| window == encoded).unwrap();
    start..start + encoded.len()
}

fn flipped(whole: &[u8], at: usize) -> Vec<u8> {
    let mut bytes = whole.to_vec();
    bytes[at] ^= 1 << (at % 8);
    bytes
}

#[test]
fn damage_in_a_page_costs_only_that_page_and_other_damage_is_refused() {
    let (backup, pages) = released();
    for (whole, has_own_checksum) in [(RELEASED.to_vec(), false), (format_2(&backup, 0, &pages), true)] {
        let places: Vec<_> = pages.iter().map(|page| place(page, &whole)).collect();
        let edges = places.iter().flat_map(|place| place.start - 2..place.start + 8);
        let spread = (0..whole.len()).rev().step_by(50_021).chain((0..300).step_by(7));

        for at in edges.chain(spread).chain([whole.len() - 100]) {
            let opened = open(&flipped(&whole, at));
            let Some(hit) = places.iter().position(|place| place.contains(&at)) else {
                assert!(opened.is_err(), "byte {at}");
                continue;
            };
            let file = opened.unwrap();
            let others = pages.iter().filter(|page| page.index != pages[hit].index).cloned();
            assert!(file.backup == backup && file.pages().eq(others), "byte {at}");
            assert_eq!(file.is_label_proven(), has_own_checksum, "byte {at}");
            assert_eq!(file.check_events().missing_pages, 1, "byte {at}");
        }
    }
}

#[test]
fn a_damaged_page_does_not_excuse_a_damaged_state() {
    let damaged = flipped(RELEASED, 10_000);
    open(&damaged).unwrap();
    open(&flipped(&damaged, damaged.len() - 100)).unwrap_err();
}

#[test]
fn only_pages_that_belong_into_the_file_are_missing() {
    let (backup, pages) = released();
    for (first_page, missing) in [(0, 2), (1, 1), (2, 0)] {
        let events = open(&format_2(&backup, first_page, &pages[..1])).unwrap().check_events();
        assert_eq!((events.pages, events.missing_pages), (1, missing));
        assert_eq!(events.gaps_ms.len(), missing.min(1));
    }
}

#[test]
fn a_power_cut_or_a_full_disk_among_the_pages_leaves_the_state() {
    let (backup, pages) = released();
    let disk = SimDisk::new();
    disk.create_dir(Path::new("/b")).unwrap();
    disk.sync_dir(Path::new("/")).unwrap();
    let mut writer = BackupWriter::create(&disk, Path::new("/b/file")).unwrap();
    writer.write(&backup.encode_head(0)).unwrap();
    assert_eq!(writer.publish().unwrap().1, 0..3);
    writer.add_page(&pages[0]).unwrap();
    assert!(Backup::read(&disk.durable_copy(Path::new("/b")), Path::new("/b/file")).unwrap() == backup);

    disk.inject(Fault::from_now(Operation::Write, "", FaultKind::Short));
    writer.add_page(&pages[1]).unwrap_err();
    let events = writer.read_back(&backup).unwrap().check_events();
    assert_eq!((events.pages, events.missing_pages), (1, 2));
}

#[test]
fn an_older_program_gets_the_bytes_that_its_release_wrote() {
    let (backup, pages) = released();
    let stored = Arc::new(EventPages::new(Arc::new(SimDisk::new()), Path::new("/")));
    stored.import(pages.into_iter()).unwrap();
    assert!(backup.encode_with_pages(Arc::clone(&stored)).collect::<Vec<_>>().concat() == RELEASED);

    let parts = backup.encode_with_pages(Arc::clone(&stored));
    stored.remove(1).unwrap();
    let file = open(&parts.collect::<Vec<_>>().concat()).unwrap();
    assert!(file.is_label_proven() && file.check_events().missing_pages == 1);
}

#[test]
fn pages_that_do_not_fit_leave_their_room_to_the_restored_node() {
    let disk = SimDisk::new();
    disk.inject(Fault::from_now(Operation::Write, "00000000.events", FaultKind::Full));
    let stored = EventPages::new(Arc::new(disk), Path::new("/"));
    stored.import(released().1.into_iter()).unwrap_err();
    assert!(stored.list().unwrap().is_empty());
}
