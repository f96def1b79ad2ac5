//! The data directory of a restored cluster, and that of a surviving node.

use super::tests::{OLD, cometbft, state};
use super::*;

fn node_in(dir: &Path) -> FirstNode {
    let member = FoundingMember { id: 2, peer_address: "b:1".into(), client_address: "b:2".into() };
    FirstNode { data_dir: dir.join("data"), member }
}

fn head() -> [FloorSource; 1] {
    [FloorSource::Head { chain_id: "a".into(), height: 500 }]
}

#[test]
fn a_restore_that_is_refused_creates_nothing() {
    let dir = tempfile::tempdir().unwrap();
    let (node, old) = (node_in(dir.path()), state(&[cometbft("val", "a")]));
    let error = restore(RestorePurpose::Recovery, node.clone(), &old, &[], "lost").unwrap_err();
    assert!(matches!(error, RestoreError::Floors(FloorError::Uncovered { .. })));
    assert!(!node.data_dir.exists());
}

#[tokio::test]
async fn the_directory_has_the_raised_record_and_only_this_node() {
    let dir = tempfile::tempdir().unwrap();
    let (node, add) = (node_in(dir.path()), cometbft("val", "a"));
    let old = state(std::slice::from_ref(&add));
    let restored = restore(RestorePurpose::Recovery, node.clone(), &old, &head(), "lost").unwrap();
    assert_eq!((restored.before.cluster(), restored.after.cluster()), (OLD, restored.cluster));
    restore(RestorePurpose::Recovery, node.clone(), &old, &head(), "lost").unwrap_err();

    let (next, copy) = (dir.path().join("next/"), dir.path().join("next.recovering"));
    let read = survivor(&next, &node.data_dir).await.unwrap();
    assert!(!copy.exists() && !next.exists());
    assert_eq!(
        (read.state.cluster(), read.state.key(add.key).unwrap().reach_height()),
        (restored.cluster, 524)
    );
    let [member] = &read.identity.founding_members[..] else { panic!("{:?}", read.identity) };
    let own = &node.member;
    assert_eq!(
        (member.id, &member.peer_address, &member.client_address),
        (2, &own.peer_address, &own.client_address)
    );
    let again =
        restore(RestorePurpose::Recovery, FirstNode { data_dir: next, ..node }, &old, &head(), "lost")
            .unwrap();
    assert_ne!(again.cluster, restored.cluster);
}

#[tokio::test]
async fn a_working_copy_of_another_attempt_is_neither_used_nor_removed() {
    let dir = tempfile::tempdir().unwrap();
    let (next, copy) = (dir.path().join("next/"), dir.path().join("next.recovering"));
    let missing = survivor(&next, &dir.path().join("missing")).await;
    assert!(matches!(missing, Err(RestoreError::Survivor { .. })) && !copy.exists());
    std::fs::create_dir(&copy).unwrap();
    let left = survivor(&next, &dir.path().join("missing")).await;
    assert!(matches!(left, Err(RestoreError::CopyLeft { path }) if path == copy));
    assert!(copy.exists());
}
