//! Data directories of restored clusters, and reading the directory of a dead node.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::common::{CLUSTER, Directory, directory, entry, files_below, log_id, options, spec, write};
use interlock_core::{ClusterId, State};
use interlock_disk::{LockError, RealDisk};
use interlock_store::{
    Entry, Expected, FIRST_INDEX, FormatError, GuardNode, IdentityError, Membership, Payload, RestoreError,
    RestorePurpose, RevocationList, Revocations, Store, Survivor, SurvivorError, read_survivor, restore,
};
use openraft::StorageHelper;
use openraft::storage::{RaftLogStorage as _, RaftLogStorageExt as _, RaftSnapshotBuilder as _};

const NEW: ClusterId = ClusterId([8; 16]);

async fn old_state() -> State {
    let data = directory();
    data.format();
    let mut store = data.start().await;
    write(&mut store, 0..5).await;
    store.state.read(|applied| applied.state.clone())
}

fn make(data: &Directory, state: &State) -> Result<interlock_store::Identity, RestoreError> {
    let node = spec(NEW).members.remove(0);
    restore(RestorePurpose::Recovery, data.disk.as_ref(), &data.path, node, 0x77, state, &options().wal)
}

#[tokio::test]
async fn a_restored_directory_begins_with_its_snapshot_and_one_voter() {
    let data = directory();
    let state = old_state().await.restored(NEW, &"restored".parse().unwrap(), Default::default());
    let identity = make(&data, &state).unwrap();
    assert_eq!((identity.cluster_id, identity.founding_members.len()), (NEW, 1));
    // The second start must work with what the first one purged.
    for _ in 0..2 {
        let expected = Expected { node_id: 1, cluster_id: Some(NEW) };
        let mut store = Store::open(Arc::clone(&data.disk), &data.path, expected, &options()).unwrap();
        StorageHelper::new(&mut store.log, &mut store.machine).with_id(1).get_initial_state().await.unwrap();
        let held = store.log.get_log_state().await.unwrap();
        assert_eq!(held.last_log_id.map(|id| id.index()), Some(FIRST_INDEX), "it founds no empty cluster");
        let voters: Vec<u64> =
            store.state.read(|applied| applied.membership.membership().voter_ids().collect());
        assert_eq!(voters, [1]);
        assert_eq!(store.state.read(|applied| applied.state.clone()), state);
        assert_eq!(store.state.read(|applied| applied.last_applied.map(|id| id.index())), Some(FIRST_INDEX));
    }
    let old = data.open();
    assert!(old.is_err(), "it is no data of the old cluster: {old:?}");
}

#[tokio::test]
async fn a_directory_with_anything_in_it_is_not_restored_into() {
    let data = directory();
    data.format();
    let error = make(&data, &State::genesis(NEW)).unwrap_err();
    assert!(matches!(error, RestoreError::Format(FormatError::NotEmpty { .. })), "{error}");
    data.open().unwrap();
}

fn contents(root: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    files_below(root).into_iter().map(|path| (path.clone(), std::fs::read(path).unwrap())).collect()
}

async fn survivor(data: &Directory) -> Result<Survivor, SurvivorError> {
    let copy = data.path.with_extension("copy");
    let read = read_survivor(Arc::new(RealDisk), &data.path, &copy).await;
    if copy.exists() {
        std::fs::remove_dir_all(copy).unwrap();
    }
    read
}

/// The nodes that are gone may have acknowledged an entry that this log does not show as committed.
#[tokio::test]
async fn a_survivor_gives_everything_in_its_log_and_stays_as_it_was() {
    let data = directory();
    data.format();
    let mut store = data.start().await;
    write(&mut store, 0..20).await;
    store.machine_snapshot().await;
    store.log.purge(log_id(14)).await.unwrap();
    store.log.blocking_append([entry(20), entry(21)]).await.unwrap();
    drop(store);
    let before = contents(&data.path);
    let found = survivor(&data).await.unwrap();
    assert_eq!(found.identity.cluster_id, CLUSTER);
    assert_eq!((found.state.keys().len(), found.last), (22, Some(log_id(21))));
    assert!(contents(&data.path) == before, "the old directory is untouched");
    assert_eq!(data.start().await.state.read(|applied| applied.last_applied), Some(log_id(19)));
}

trait TakeSnapshot {
    async fn machine_snapshot(&mut self);
}

impl TakeSnapshot for Store {
    async fn machine_snapshot(&mut self) {
        use openraft::storage::RaftStateMachine as _;
        self.machine.get_snapshot_builder().await.build_snapshot().await.unwrap();
    }
}

#[tokio::test]
async fn a_node_that_runs_is_no_survivor() {
    let data = directory();
    data.format();
    let _running = data.open().unwrap();
    let error = survivor(&data).await.unwrap_err();
    let held = matches!(&error, SurvivorError::Identity(IdentityError::Lock(LockError::Held { .. })));
    assert!(held, "{error}");
}

/// Bug: the state of a node that a majority had contradicted was used for the new cluster without a warning.
#[tokio::test]
async fn a_node_that_diverged_is_no_survivor_and_one_in_doubt_says_so() {
    let data = directory();
    data.format();
    data.open().unwrap().divergence.stop_in_doubt("node 2 has another chain").unwrap();
    assert_eq!(survivor(&data).await.unwrap().doubt.as_deref(), Some("node 2 has another chain"));
    data.open().unwrap().divergence.stop("nodes 1 and 2 have another chain").unwrap();
    let error = survivor(&data).await.unwrap_err();
    assert!(
        matches!(&error, SurvivorError::Diverged { finding } if finding.starts_with("nodes 1")),
        "{error}"
    );
}

#[tokio::test]
async fn a_survivor_whose_snapshot_is_gone_is_refused() {
    let data = directory();
    data.format();
    let mut store = data.start().await;
    write(&mut store, 0..20).await;
    store.machine_snapshot().await;
    store.log.purge(log_id(14)).await.unwrap();
    drop(store);
    for file in files_below(&data.path.join("snapshot")) {
        std::fs::remove_file(file).unwrap();
    }
    let error = survivor(&data).await.unwrap_err();
    assert!(matches!(error, SurvivorError::Gap { first: 15, needed: None }), "{error}");
}

#[tokio::test]
async fn a_survivor_has_the_newest_members_of_its_snapshot_and_its_log() {
    let data = directory();
    data.format();
    assert_eq!(survivor(&data).await.unwrap().roster.members, None, "it never started");
    let data = directory();
    make(&data, &State::genesis(CLUSTER)).unwrap();
    let members = async || {
        let members = survivor(&data).await.unwrap().roster.members.unwrap();
        members.into_iter().map(|member| (member.id, member.is_voter)).collect::<Vec<_>>()
    };
    assert_eq!(members().await, [(1, true)]);
    let mut store = data.start().await;
    let nodes = BTreeMap::from([1, 4].map(|id| (id, GuardNode::default())));
    let payload = Payload::Membership(Membership::new(vec![[1].into()], nodes).unwrap());
    store.log.blocking_append([Entry { log_id: log_id(FIRST_INDEX + 1), payload }]).await.unwrap();
    drop(store);
    assert_eq!(members().await, [(1, true), (4, false)]);
}

#[tokio::test]
async fn missing_revocations_are_unknown_and_damaged_ones_are_refused() {
    let data = directory();
    data.format();
    assert_eq!(survivor(&data).await.unwrap().roster.revocations, None);
    data.open().unwrap().revocations.record(&Revocations::default()).unwrap();
    assert_eq!(survivor(&data).await.unwrap().roster.revocations, Some(Revocations::default()));
    let list = RevocationList { number: 3, serials: ["01".to_owned()].into() };
    let revocations = Revocations([("a".to_owned(), list)].into());
    data.open().unwrap().revocations.record(&revocations).unwrap();
    assert_eq!(survivor(&data).await.unwrap().roster.revocations, Some(revocations));

    let file = data.path.join("revocations");
    let mut bytes = std::fs::read(&file).unwrap();
    assert_eq!(bytes[..bytes.len() - 4], *b"\x01\0\0\0\x81\xa1\x61a\x82\x03\x81\x6201", "format 1");
    bytes[9] ^= 1;
    std::fs::write(&file, bytes).unwrap();
    for error in [survivor(&data).await.unwrap_err().to_string(), data.open().unwrap_err().to_string()] {
        assert!(error.contains("is damaged") && error.contains("then remove"), "{error}");
    }
}
