//! The rules for Ethereum marks against their definition, and the journal that many tasks write to.

use super::LocalRefusal;
use super::journal::{self, Records};
use super::validators::{
    Journal, KeyNotes, Marks, MarksError, Opened, Owner, check, journal_path, raised, read, with,
};
use crate::tests::start_writer;
use interlock_core::ethereum::{AttestationMark, BlockMark, EthereumIntent, EthereumRecord};
use interlock_core::{ClusterId, Digest, KeyId};
use interlock_disk::sim::{Fault, FaultKind, Gate, GatedDisk};
use interlock_disk::{DirectoryLock, Disk as _, LockError, Operation, SimDisk};
use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;

const KEYS: [KeyId; 3] = [KeyId([1; 32]), KeyId([2; 32]), KeyId([3; 32])];

fn block(slot: u8, variant: u8) -> EthereumIntent {
    EthereumIntent::Block { slot: slot.into(), signing_root: Digest([slot * 2 + variant; 32]) }
}

fn attestation(source: u8, target: u8, variant: u8) -> EthereumIntent {
    let signing_root = Digest([100 + source * 20 + target * 2 + variant; 32]);
    EthereumIntent::Attestation { source_epoch: source.into(), target_epoch: target.into(), signing_root }
}

fn messages() -> Vec<EthereumIntent> {
    let mut all = Vec::new();
    for variant in 0..2 {
        all.extend((4..=6).map(|slot| block(slot, variant)));
        all.extend(
            (1..=3).flat_map(|source| (4..=6).map(move |target| attestation(source, target, variant))),
        );
    }
    all
}

fn after(message: EthereumIntent) -> EthereumRecord {
    with(&EthereumRecord::default(), &message)
}

/// The same positions, as an operator states them.
fn imported(record: EthereumRecord) -> EthereumRecord {
    EthereumRecord {
        block: record.block.map(|mark| BlockMark { signing_root: None, ..mark }),
        attestation: record.attestation.map(|mark| AttestationMark { signing_root: None, ..mark }),
    }
}

/// Whether `asked` is of another kind than `newest`, or lies above it and does not surround it.
fn follows(newest: EthereumIntent, asked: EthereumIntent) -> bool {
    use EthereumIntent::{Attestation, Block};
    match (newest, asked) {
        (Block { slot: old, .. }, Block { slot, .. }) => slot > old,
        (
            Attestation { source_epoch: source, target_epoch: target, .. },
            Attestation { source_epoch, target_epoch, .. },
        ) => target_epoch > target && source_epoch >= source,
        _ => true,
    }
}

#[test]
fn a_message_must_follow_the_newest_one_or_repeat_it_with_its_root() {
    for (newest, asked) in
        messages().into_iter().flat_map(|one| messages().into_iter().map(move |to| (one, to)))
    {
        let (record, follows) = (after(newest), follows(newest, asked));
        assert_eq!(check(&record, &asked).is_ok(), follows || asked == newest, "{newest:?} {asked:?}");
        assert_eq!(check(&imported(record), &asked).is_ok(), follows, "imported {newest:?} {asked:?}");
    }
    let both = with(&after(block(5, 0)), &attestation(2, 5, 0));
    assert_eq!(both, with(&after(attestation(2, 5, 0)), &block(5, 0)));
    assert!(both.block.is_some() && both.attestation.is_some());
}

#[test]
fn two_records_together_allow_exactly_what_both_allow() {
    let messages = messages();
    let records = messages.iter().flat_map(|message| [after(*message), imported(after(*message))]);
    let records: Vec<_> = records.chain([EthereumRecord::default()]).collect();
    for (one, other) in records.iter().flat_map(|one| records.iter().map(move |other| (one, other))) {
        let both = raised(one, other);
        for asked in &messages {
            let is_allowed = check(one, asked).is_ok() && check(other, asked).is_ok();
            assert_eq!(check(&both, asked).is_ok(), is_allowed, "{one:?} {other:?} {asked:?}");
        }
    }
}

fn root() -> &'static Path {
    Path::new("/")
}

fn owner(cluster: u8) -> Owner {
    let (cluster, signer) = (ClusterId([cluster; 16]), "alpha".parse().unwrap());
    Owner { cluster, signer, genesis_validators_root: Digest([2; 32]), clusters: Vec::new() }
}

fn blocks(key: KeyId, slot: u8) -> Marks {
    Marks::from([(key, after(block(slot, 0)))])
}

/// An open journal with three keys that never signed.
struct World {
    disk: SimDisk,
    gate: Arc<Gate>,
    lock: Arc<DirectoryLock>,
    journal: Journal,
}

impl World {
    fn new() -> Self {
        let (disk, gate) = (SimDisk::new(), Arc::new(Gate::default()));
        let marks = Marks::from(KEYS.map(|key| (key, EthereumRecord::default())));
        Journal::create(&disk, root(), &owner(1), &marks).unwrap();
        let lock = Arc::new(disk.lock(Path::new("/lock")).unwrap());
        let gated = Arc::new(GatedDisk::new(disk.clone(), &gate));
        let journal = Journal::open(gated, root(), Arc::downgrade(&lock), start_writer).unwrap().journal;
        Self { disk, gate, lock, journal }
    }

    /// What a start finds after a power cut.
    fn durable(&self) -> Opened {
        Journal::open(
            Arc::new(self.disk.durable_copy(root())),
            root(),
            Arc::downgrade(&self.lock),
            start_writer,
        )
        .unwrap()
    }

    /// Sends `changes` while another write waits for the disk. So they are written together.
    async fn together<T>(&self, changes: impl Future<Output = T>) -> T {
        self.gate.set_closed(true);
        let (nothing, gate) = (Marks::new(), Arc::clone(&self.gate));
        let later = async {
            interlock_host::blocking(move || gate.wait_for_a_sync()).await.unwrap();
            tokio::join!(biased; changes, async { self.gate.set_closed(false) }).0
        };
        let (first, later) = tokio::join!(self.journal.write(&nothing), later);
        first.unwrap();
        later
    }
}

#[tokio::test]
async fn changes_that_are_written_together_all_count() {
    let (world, [one, two, three]) = (World::new(), KEYS);
    let (journal, [of_one, of_two, of_three]) =
        (&world.journal, [blocks(one, 4), blocks(two, 5), blocks(three, 6)]);
    journal.write(&of_three).await.unwrap();
    let changes = async {
        let (first, second) = (journal.write(&of_one), journal.write(&of_two));
        tokio::join!(biased; first, journal.give_up(one), second, journal.give_up(three))
    };
    assert_eq!(Box::pin(world.together(changes)).await, (Ok(()), Ok(()), Ok(()), Ok(())));
    let Opened { marks, noted, .. } = world.durable();
    assert_eq!(marks, of_one.into_iter().chain(of_two).chain(of_three).collect::<Marks>());
    assert_eq!((noted.given_up, noted.used), (BTreeSet::from([one, three]), BTreeSet::from(KEYS)));
}

#[tokio::test]
async fn all_who_wait_hear_of_a_failed_write_and_none_succeeds_after_it() {
    let (world, [one, two, three]) = (World::new(), KEYS);
    let (journal, of_one, of_two) = (&world.journal, blocks(one, 4), blocks(two, 5));
    world.disk.inject(Fault {
        after: 1,
        once: true,
        ..Fault::from_now(Operation::SyncData, "", FaultKind::Io)
    });
    let changes = async { tokio::join!(journal.write(&of_one), journal.write(&of_two)) };
    let (first, second) = Box::pin(world.together(changes)).await;
    let enrolled = journal.enroll(None, &of_one, &KeyNotes::default()).await;
    for result in [first, second, enrolled, journal.give_up(three).await] {
        assert!(matches!(result, Err(LocalRefusal::Failed { .. })), "{result:?}");
    }
}

#[tokio::test]
async fn a_write_keeps_the_next_process_out_and_none_begins_after_the_stop() {
    let World { disk, gate, lock, journal } = World::new();
    gate.set_closed(true);
    let (marks, closed) = (blocks(KEYS[0], 4), Arc::clone(&gate));
    let stop = async {
        interlock_host::blocking(move || closed.wait_for_a_sync()).await.unwrap();
        drop(lock);
        let next = disk.lock(Path::new("/lock"));
        gate.set_closed(false);
        next
    };
    let (written, next) = tokio::join!(journal.write(&marks), stop);
    assert!(written.is_ok() && matches!(next, Err(LockError::Held { .. })), "{written:?} {next:?}");
    journal.write(&blocks(KEYS[0], 5)).await.unwrap_err();
    assert_eq!(read(&disk, root()).unwrap()[&KEYS[0]], marks[&KEYS[0]]);
}

#[tokio::test]
async fn an_enrollment_writes_its_own_notes_for_each_key_and_an_owner_only_if_it_has_one() {
    let (world, [one, two, three]) = (World::new(), KEYS);
    let stated = imported(with(&after(block(5, 0)), &attestation(2, 5, 0)));
    let marks = Marks::from([(one, after(attestation(2, 5, 0))), (two, stated), (three, stated)]);
    let mut noted = KeyNotes { used: [two].into(), left_out: [one].into(), given_up: [three].into() };
    world.journal.enroll(None, &marks, &noted).await.unwrap();
    // Its attestation may be repeated without a write.
    noted.used.insert(one);
    let found = world.durable();
    assert_eq!((found.owner, &found.marks, &found.noted), (owner(1), &marks, &noted));
    world.journal.enroll(Some(&owner(2)), &Marks::new(), &KeyNotes::default()).await.unwrap();
    let found = world.durable();
    assert_eq!((found.owner, found.marks, found.noted), (owner(2), marks, noted));
}

#[test]
fn a_journal_without_an_owner_or_with_a_malformed_record_is_refused() {
    let (of_owner, owner) = (KeyId([0; 32]), minicbor::to_vec(owner(1)).unwrap());
    let unused = minicbor::to_vec(EthereumRecord::default()).unwrap();
    for records in [
        Records::from([(KEYS[0], unused.clone())]),
        Records::from([(of_owner, vec![0xff]), (KEYS[0], unused.clone())]),
        Records::from([(of_owner, owner), (KEYS[0], unused), (KEYS[1], vec![0xff])]),
    ] {
        let disk = SimDisk::new();
        journal::Journal::create(&disk, &journal_path(root()), &records).unwrap();
        assert!(matches!(read(&disk, root()), Err(MarksError::Undecodable { .. })), "{records:?}");
    }
}
