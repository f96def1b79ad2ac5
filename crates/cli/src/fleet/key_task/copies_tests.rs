//! Draws what hosts and operator have. `key-file join` judges whether a deletion would lose the key.

use super::*;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use interlock_signer::{join_share_files, split_key_file};
use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use std::os::unix::fs::PermissionsExt as _;

fn write(directory: &Path, name: &str, text: &str) -> PathBuf {
    let path = directory.join(name);
    std::fs::write(&path, text).unwrap();
    std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o600)).unwrap();
    path
}

fn original(path: &str, text: &str) -> Original {
    Original { host: "host".to_owned(), path: path.to_owned(), digest: digest_of(text.as_bytes()) }
}

/// Two splits of one key with three shares each, a split of another key, and a file that is no share.
fn texts() -> Vec<String> {
    let scratch = tempfile::tempdir().unwrap();
    let split =
        |seed| split_key_file(&write(scratch.path(), "key", &BASE64.encode([seed; 32])), 2, 3).unwrap();
    let shares = [5, 5, 6].into_iter().flat_map(|seed| split(seed).texts);
    shares.map(|text| text.to_string()).chain(["damaged".to_owned()]).collect()
}

#[test]
fn shares_may_go_exactly_if_their_copies_give_the_key() {
    let texts = texts();
    let any_file = prop_oneof![4 => 0..3_usize, 1 => 0..texts.len()];
    let inputs = (
        prop::collection::vec(any_file, 1..=3),
        prop::collection::vec(prop::bool::weighted(0.7), texts.len()),
    );
    let config = ProptestConfig {
        cases: 64,
        rng_seed: RngSeed::Fixed(1),
        failure_persistence: None,
        ..ProptestConfig::default()
    };

    proptest!(config, |((on_hosts, is_copied) in inputs)| {
        let scratch = tempfile::tempdir().unwrap();
        let directory = scratch.path().canonicalize().unwrap();
        let copied = (0..texts.len()).filter(|at| is_copied[*at]);
        let files: Vec<_> = copied.map(|at| (at, write(&directory, &at.to_string(), &texts[at]))).collect();
        let originals: Vec<_> = on_hosts.iter().map(|at| original("/absent", &texts[*at])).collect();
        let copies = Copies::read(&directory, &originals);
        let covered = copies.cover(&originals, Some(2));

        let split = on_hosts[0] / 3;
        let of_split: Vec<_> = files.iter().filter(|(at, _)| at / 3 == split).map(|(_, path)| path.clone()).collect();
        let are_copied = on_hosts.iter().all(|at| is_copied[*at] && at / 3 == split);
        prop_assert_eq!(covered.is_ok(), are_copied && join_share_files(&of_split).is_ok());

        if let Ok(Some(present)) = covered {
            let old = files.iter().filter(|(at, _)| *at < 6 && split < 2 && at / 3 != split);
            prop_assert_eq!(copies.old_shares(&present), old.map(|(_, path)| path.as_path()).collect::<Vec<_>>());
        }
    });
}

#[test]
fn a_file_is_no_copy_of_itself() {
    let scratch = tempfile::tempdir().unwrap();
    let path = write(scratch.path(), "key", "secret");
    let originals = [original(&path.to_string_lossy(), "secret")];
    let is_covered = || Copies::read(scratch.path(), &originals).cover(&originals, None).is_ok();

    std::os::unix::fs::symlink(&path, scratch.path().join("link")).unwrap();
    write(scratch.path(), "other", "another secret");
    assert!(!is_covered());
    write(scratch.path(), "copy", "secret");
    assert!(is_covered());
}

#[test]
fn a_link_to_the_mounted_disk_of_a_host_is_no_copy() {
    let [mounted, own] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let path = write(mounted.path(), "key", "secret");
    std::os::unix::fs::symlink(path, own.path().join("key")).unwrap();

    let originals = [original("/etc/interlock/key", "secret")];
    assert!(Copies::read(own.path(), &originals).cover(&originals, None).is_err());
}
