//! The data directory of a restored cluster, and that of a surviving node.

use super::tests::{OLD, cometbft, state};
use super::*;
use crate::test_nodes::config_in;

fn head() -> [FloorSource; 1] {
    [FloorSource::Head { chain_id: "a".into(), height: 500, is_typed: true }]
}

#[test]
fn a_restore_that_is_refused_creates_nothing() {
    let dir = tempfile::tempdir().unwrap();
    let (good, old) = (config_in(dir.path()), state(&[cometbft("val", "a")]));
    let refused = |config: &NodeConfig, sources: &[FloorSource]| {
        let error = restore(RestorePurpose::Recovery, config, &old, sources, "lost").unwrap_err();
        assert!(!config.data_dir.exists(), "{error}");
        error
    };
    assert!(matches!(refused(&good, &[]), RestoreError::Floors(FloorError::Uncovered { .. })));
    let named = NodeConfig { cluster_id: Some(OLD.to_string()), ..good.clone() };
    assert!(matches!(refused(&named, &head()), RestoreError::ClusterNamed(_)));
    let stranger = NodeConfig { node_id: 3, ..good.clone() };
    assert!(matches!(refused(&stranger, &head()), RestoreError::Config(ConfigError::NotAMember { .. })));
    let mut unreachable = good.clone();
    unreachable.member[1].peer_address = "no port".to_owned();
    assert!(matches!(
        refused(&unreachable, &head()),
        RestoreError::Config(ConfigError::MemberAddress { .. })
    ));
    let mut wrong = good;
    wrong.storage.snapshot_every_entries = 0;
    assert!(matches!(refused(&wrong, &head()), RestoreError::Config(ConfigError::NoSnapshots)));
}

#[tokio::test]
async fn the_directory_has_the_raised_record_and_only_this_node() {
    let dir = tempfile::tempdir().unwrap();
    let (config, add) = (config_in(dir.path()), cometbft("val", "a"));
    let old = state(std::slice::from_ref(&add));
    let restored = restore(RestorePurpose::Recovery, &config, &old, &head(), "lost").unwrap();
    assert_eq!((restored.before.cluster(), restored.after.cluster()), (OLD, restored.cluster));
    restore(RestorePurpose::Recovery, &config, &old, &head(), "lost").unwrap_err();

    let (next, copy) = (dir.path().join("next/"), dir.path().join("next.recovering"));
    let read = survivor(&next, &config.data_dir).await.unwrap();
    assert!(!copy.exists() && !next.exists());
    assert_eq!(
        (read.state.cluster(), read.state.key(add.key).unwrap().reach_height()),
        (restored.cluster, 524)
    );
    let [member] = &read.identity.founding_members[..] else { panic!("{:?}", read.identity) };
    let own = &config.member[1];
    assert_eq!(
        (member.id, &member.peer_address, &member.client_address),
        (2, &own.peer_address, &own.client_address)
    );
    let again =
        restore(RestorePurpose::Recovery, &NodeConfig { data_dir: next, ..config }, &old, &head(), "lost")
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
