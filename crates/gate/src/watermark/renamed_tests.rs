//! Both files of a key follow its section to a new name.

use super::*;
use crate::watermark::tests::{KEY, enrolled, mark, name, new_watermark};
use crate::watermark::{NewWatermark, Watermark};
use interlock_disk::sim::{Fault, FaultKind};
use interlock_disk::{Operation, SimDisk};

fn state() -> &'static Path {
    Path::new("/state")
}

fn renamed() -> KeyName {
    KeyName::parse("renamed").unwrap()
}

fn add(disk: &SimDisk, file: &str, key: KeyId, height: u64) {
    let content = NewWatermark { key, ..new_watermark(1, 3, Some(mark(height, 1))) };
    Watermark::create_at(disk, &state().join(file), &name(), content).unwrap();
}

/// A split key `val` between two other keys.
fn split() -> SimDisk {
    let disk = enrolled(Some(mark(9, 1)));
    add(&disk, "val.share-watermark", KEY, 11);
    add(&disk, "a.watermark", KeyId([1; 32]), 20);
    add(&disk, "z.watermark", KeyId([2; 32]), 30);
    disk
}

/// The heights in both files under the new name.
fn heights(disk: &SimDisk) -> [Option<u64>; 2] {
    let height = |path: PathBuf| Some(read_record(disk, &path).ok()?.newest?.position.height);
    [path_of(state(), &renamed()), share_path_of(state(), &renamed())].map(height)
}

#[test]
fn only_the_files_of_this_key_get_the_new_name_and_keep_it() {
    let disk = split();
    assert_eq!(take_over(&disk, state(), &renamed(), KeyId([3; 32])).unwrap(), None);
    assert_eq!(take_over(&disk, state(), &renamed(), KEY).unwrap(), Some(path_of(state(), &name())));
    let disk = disk.durable_copy(state());
    assert_eq!(heights(&disk), [Some(9), Some(11)]);
    let mut names = disk.list(state()).unwrap();
    names.sort();
    assert_eq!(names, ["a.watermark", "renamed.share-watermark", "renamed.watermark", "z.watermark"]);
}

/// Bug: a power cut kept the new name of the first file only. The next enrollment made a new share watermark.
#[test]
fn a_power_cut_never_leaves_the_share_watermark_behind() {
    for (cut, seed) in (1..=4).flat_map(|cut| (0..24).map(move |seed| (cut, seed))) {
        let disk = split();
        disk.cut_after(cut);
        let _interrupted = take_over(&disk, state(), &renamed(), KEY);
        disk.power_cut(seed);
        if heights(&disk)[0].is_none() {
            take_over(&disk, state(), &renamed(), KEY).unwrap();
        }
        assert_eq!(heights(&disk), [Some(9), Some(11)], "cut {cut}, seed {seed}");
    }
}

#[test]
fn a_step_that_fails_is_an_error() {
    for (operation, path, after) in [
        (Operation::Rename, "val.share-watermark", 0),
        (Operation::Rename, "val.watermark", 0),
        (Operation::SyncDir, "", 0),
        (Operation::SyncDir, "", 1),
    ] {
        let disk = split();
        disk.inject(Fault { after, once: true, ..Fault::from_now(operation, path, FaultKind::Io) });
        let error = take_over(&disk, state(), &renamed(), KEY).unwrap_err();
        assert!(matches!(error, WatermarkError::Unusable { .. }), "{error}");
        assert_ne!(heights(&disk), [Some(9), None]);
    }
    let error = take_over(&split(), Path::new("/absent"), &renamed(), KEY).unwrap_err();
    assert!(matches!(error, WatermarkError::Unusable { .. }), "{error}");
}

#[test]
fn nothing_is_renamed_while_another_file_may_be_the_right_one() {
    let disk = split();
    add(&disk, "x.watermark", KEY, 15);
    let error = take_over(&disk, state(), &renamed(), KEY).unwrap_err();
    assert!(matches!(error, WatermarkError::SeveralFiles { .. }), "{error}");
    disk.damage(&state().join("x.watermark"), 0, &[0; 16 * 1024]);
    let error = take_over(&disk, state(), &renamed(), KEY).unwrap_err();
    assert!(matches!(error, WatermarkError::MayBeRenamed { .. }), "{error}");
    assert_eq!(heights(&disk), [None, None]);
}
