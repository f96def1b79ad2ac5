//! What this node remembers of each peer: the identity of its data, and how far its disk had come.
//!
//! A voter may lose its disk, or restart with an older copy of it. Then it has forgotten what it acknowledged and whom
//! it voted for. It could help to elect a leader without all committed entries (S5). So a node ID belongs to the first
//! data directory that used it. A process that starts with a lower mark than its predecessor does not count.
//! Invariants:
//! - A new ID is durable before it is accepted.
//! - A remembered mark was on the peer's disk when the peer reported it. So a normal restart is never below it.
//! - `format` creates the list of peers, and a missing list is an error.
//!
//! Marks rise with every entry, but are written only sometimes ([`PeerBook::save`]). If this node crashes, it forgets
//! some marks. That makes the check weaker, but never wrong.
//!
//! Each process is checked once, with its mark when it opened its disk. Later marks prove nothing: a vote granted after
//! the disk was reset is higher than every mark. The leader sends the marks with its heartbeats, so all voters know
//! them, including those that did not take part in a commit. `SAFETY.md` lists what peers cannot detect.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Arc, MutexGuard};

use interlock_disk::{Disk, DiskError, ReadFileError, checksummed, read_checked, replace_file};
use interlock_host::Mutex;
use thiserror::Error;

use crate::flushed::Mark;
use crate::pause;
use crate::peers_format::{decode, encode};

/// Most peers in the list. It includes removed nodes, because node IDs are never reused.
pub const PEERS_MAX: usize = 1024;
const FILE: &str = "peers";
const FILE_BYTES_MAX: u64 = 256 * 1024;

/// What a node reports about itself in every message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Presence {
    /// Identity of its data directory.
    pub incarnation: u128,
    /// Identity of its process, random.
    pub run: u64,
    /// The mark of its disk when the process opened it.
    pub opened: Mark,
    /// A lower limit of its disk's current mark.
    pub flushed: Mark,
}

/// What is remembered of a peer: its data, the process that reported the mark, and the mark.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PeerMark {
    /// Identity of its data directory, from its first message.
    pub incarnation: u128,
    /// The process that reported the mark.
    pub run: u64,
    /// The highest reported mark.
    pub mark: Mark,
}

#[derive(Debug, Error)]
pub enum PeerBookError {
    /// Missing, empty or damaged.
    #[error("{0}. This node needs its list of peers; replace it with a new node")]
    File(#[from] ReadFileError),
    /// The file can be read, but is not a list of peers, or is from a newer release.
    #[error("unreadable list of peers {}: {reason}", path.display())]
    Malformed { path: PathBuf, reason: String },
}

#[derive(Debug, Error)]
pub enum PeerRefused {
    #[error(
        "node {node_id} lost its data: it returns as {found:032x}, but its ID belongs to data {known:032x}. A node without its data needs a new ID"
    )]
    OtherData { node_id: u64, known: u128, found: u128 },
    #[error(
        "the disk of node {node_id} is an older copy of itself: it had {known}, but now has {found}. Writes that it acknowledged are lost, so it \
            cannot vote; replace it with a new node under a new ID"
    )]
    RolledBack { node_id: u64, known: Mark, found: Mark },
    #[error("node {node_id} is one peer too many: {PEERS_MAX} IDs were used")]
    Full { node_id: u64 },
    /// The peer could not be written to the list, so it does not count.
    #[error("cannot write node {node_id} to the list of peers: {source}")]
    Disk { node_id: u64, source: DiskError },
}

/// All peers that ever sent a message.
#[derive(Debug)]
pub struct PeerBook {
    disk: Arc<dyn Disk>,
    path: PathBuf,
    book: Mutex<Book>,
    /// Held while the file is written, so that an older list never replaces a newer one.
    writing: Mutex<()>,
}

#[derive(Debug, Clone, Default)]
struct Book {
    known: BTreeMap<u64, PeerMark>,
    /// Whether the file is out of date.
    changed: bool,
}

impl PeerBook {
    pub(crate) fn create(disk: &dyn Disk, directory: &Path) -> Result<(), DiskError> {
        replace_file(disk, &directory.join(FILE), &checksummed(encode(&BTreeMap::new())))
    }

    pub(crate) fn open(disk: Arc<dyn Disk>, directory: &Path) -> Result<PeerBook, PeerBookError> {
        let path = directory.join(FILE);
        let body = read_checked(disk.as_ref(), &path, FILE_BYTES_MAX)?;
        let known =
            decode(&body).map_err(|reason| PeerBookError::Malformed { path: path.clone(), reason })?;
        let book = Mutex::new(Book { known, changed: false });
        Ok(PeerBook { disk, path, book, writing: Mutex::new(()) })
    }

    /// Accepts a message from a peer if it has the data that first used its ID, and its disk is not older than before.
    /// A new ID is durable when this returns. That happens once per peer, so callers that should not block may call
    /// this too. After an error, the peer must not count for anything.
    pub fn hear(&self, node_id: u64, presence: &Presence) -> Result<(), PeerRefused> {
        let mut book = self.book();
        if let Some(peer) = book.known.get_mut(&node_id) {
            let changed = peer.hear(node_id, presence)?;
            book.changed |= changed;
            return Ok(());
        }
        drop(book);
        let Presence { incarnation, run, opened, flushed } = *presence;
        self.add_new_peer(node_id, PeerMark { incarnation, run, mark: opened.max(flushed) })
    }

    /// Adopts another node's mark of a peer, if it is higher than ours.
    ///
    /// # Errors
    /// If the peer is known with other data, or a new peer could not be written to the list.
    pub fn learn(&self, node_id: u64, received: PeerMark) -> Result<(), PeerRefused> {
        let mut book = self.book();
        if let Some(peer) = book.known.get_mut(&node_id) {
            let changed = peer.learn(node_id, received)?;
            book.changed |= changed;
            return Ok(());
        }
        drop(book);
        self.add_new_peer(node_id, received)
    }

    /// All marks, to send them to other nodes.
    pub fn marks(&self) -> Vec<(u64, PeerMark)> {
        self.book().known.iter().map(|(id, peer)| (*id, *peer)).collect()
    }

    /// Writes the marks, if they have risen since the last call. Blocks for two syncs of the disk.
    /// After an error, the marks stay in memory, and the next call writes them.
    pub fn save(&self) -> Result<(), DiskError> {
        let _writing = self.writing.lock();
        let bytes = {
            let mut book = self.book();
            if !book.changed {
                return Ok(());
            }
            book.changed = false;
            checksummed(encode(&book.known))
        };
        replace_file(self.disk.as_ref(), &self.path, &bytes).inspect_err(|_| self.book().changed = true)
    }

    fn add_new_peer(&self, node_id: u64, mark: PeerMark) -> Result<(), PeerRefused> {
        let _writing = self.writing.lock();
        let bytes = {
            let mut book = self.book();
            if let Some(meanwhile) = book.known.get(&node_id) {
                return meanwhile.check_same_data(node_id, mark.incarnation);
            }
            if book.known.len() >= PEERS_MAX {
                return Err(PeerRefused::Full { node_id });
            }
            let mut with_peer = book.known.clone();
            with_peer.insert(node_id, mark);
            book.changed = false;
            checksummed(encode(&with_peer))
        };
        // Not under the lock of the list, because every message from a known peer takes that lock.
        let written = replace_file(self.disk.as_ref(), &self.path, &bytes);
        let mut book = self.book();
        if let Err(source) = written {
            book.changed = true;
            return Err(PeerRefused::Disk { node_id, source });
        }
        book.known.insert(node_id, mark);
        Ok(())
    }

    fn book(&self) -> MutexGuard<'_, Book> {
        pause::point();
        self.book.lock()
    }
}

impl PeerMark {
    fn check_same_data(&self, node_id: u64, found: u128) -> Result<(), PeerRefused> {
        let known = self.incarnation;
        if known == found { Ok(()) } else { Err(PeerRefused::OtherData { node_id, known, found }) }
    }

    /// Checks a peer's report about itself, and raises the mark to it. Returns whether anything changed.
    fn hear(&mut self, node_id: u64, presence: &Presence) -> Result<bool, PeerRefused> {
        let Presence { incarnation, run, opened, flushed } = *presence;
        self.check_same_data(node_id, incarnation)?;
        if run != self.run && opened < self.mark {
            return Err(PeerRefused::RolledBack { node_id, known: self.mark, found: opened });
        }
        let before = *self;
        *self = PeerMark { incarnation, run, mark: self.mark.max(opened).max(flushed) };
        Ok(*self != before)
    }

    fn learn(&mut self, node_id: u64, received: PeerMark) -> Result<bool, PeerRefused> {
        self.check_same_data(node_id, received.incarnation)?;
        if received.mark <= self.mark {
            return Ok(false);
        }
        // Adopt the run too: the peer's next message comes from that process, or from one that must not be below its
        // mark.
        *self = received;
        Ok(true)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::{LeaderId, LogId, Vote};
    use interlock_disk::sim::{Fault, FaultKind, Gate, GatedDisk};
    use interlock_disk::{Operation, RealDisk, SimDisk};
    use std::time::Duration;

    fn mark(term: u64, index: u64) -> Mark {
        let leader_id = LeaderId { term, node_id: 1 };
        Mark::new(Some(Vote::new_committed(term, 1)), Some(LogId::new(leader_id, index)))
    }

    fn process(run: u64, opened: Mark, flushed: Mark) -> Presence {
        Presence { incarnation: 22, run, opened, flushed }
    }

    fn new(incarnation: u128) -> Presence {
        Presence { incarnation, run: 1, opened: Mark::default(), flushed: Mark::default() }
    }

    struct Fixture {
        directory: tempfile::TempDir,
        book: PeerBook,
    }

    impl Fixture {
        fn new() -> Fixture {
            let directory = tempfile::tempdir().unwrap();
            PeerBook::create(&RealDisk, directory.path()).unwrap();
            let book = PeerBook::open(Arc::new(RealDisk), directory.path()).unwrap();
            Fixture { directory, book }
        }

        fn reopen(self) -> Fixture {
            let book = PeerBook::open(Arc::new(RealDisk), self.directory.path()).unwrap();
            Fixture { book, ..self }
        }
    }

    #[test]
    fn an_id_belongs_to_the_first_data_heard_under_it() {
        let fixture = Fixture::new();
        fixture.book.hear(2, &new(22)).unwrap();
        fixture.book.hear(2, &new(22)).unwrap();
        let other = |book: &PeerBook| {
            matches!(book.hear(2, &new(23)), Err(PeerRefused::OtherData { known: 22, found: 23, .. }))
        };
        assert!(other(&fixture.book));
        let fixture = fixture.reopen();
        assert!(other(&fixture.book));
        fixture.book.hear(3, &new(33)).unwrap();
    }

    /// Bug: a disk that was slow to write a new peer delayed the messages of all other peers.
    #[test]
    fn a_peer_that_is_known_is_heard_while_a_new_one_is_written_down() {
        let directory = tempfile::tempdir().unwrap();
        PeerBook::create(&RealDisk, directory.path()).unwrap();
        let gate = Arc::new(Gate::default());
        let disk = GatedDisk::new(RealDisk, &gate);
        let book = Arc::new(PeerBook::open(Arc::new(disk), directory.path()).unwrap());
        book.hear(2, &new(22)).unwrap();
        gate.set_closed(true);
        let hear = |node_id, presence| {
            let (book, (done, heard)) = (Arc::clone(&book), std::sync::mpsc::channel());
            std::thread::spawn(move || done.send(book.hear(node_id, &presence).is_ok()));
            heard
        };
        let slow = hear(3, new(33));
        gate.wait_for_a_sync();
        let known = hear(2, process(1, mark(3, 5), mark(3, 9))).recv_timeout(Duration::from_secs(30));
        let heard: Vec<u64> = book.marks().into_iter().map(|(id, _)| id).collect();
        assert_eq!(heard, [2], "a power cut now would make this node forget the other one");
        gate.set_closed(false);
        assert_eq!((known, slow.recv()), (Ok(true), Ok(true)));
        let marks = book.marks();
        assert_eq!(
            marks.iter().map(|(id, peer)| (*id, peer.mark)).collect::<Vec<_>>(),
            [(2, mark(3, 9)), (3, Mark::default())]
        );
    }

    #[test]
    fn a_process_that_starts_below_its_predecessor_is_refused() {
        let Fixture { directory: _kept, book } = Fixture::new();
        book.hear(2, &process(1, mark(3, 5), mark(3, 9))).unwrap();
        let older = book.hear(2, &process(2, mark(3, 8), mark(3, 8))).unwrap_err();
        assert!(matches!(older, PeerRefused::RolledBack { known, found, .. }
            if (known, found) == (mark(3, 9), mark(3, 8))));
        assert!(older.to_string().contains("replace it with a new node"), "{older}");
        // It opened its disk below the mark, so its later marks do not matter.
        assert!(book.hear(2, &process(2, mark(3, 8), mark(4, 20))).is_err());
        book.hear(2, &process(3, mark(3, 9), mark(3, 9))).unwrap();
        book.hear(2, &process(3, mark(3, 9), mark(3, 12))).unwrap();
        // A delayed message of the same process.
        book.hear(2, &process(3, mark(3, 9), mark(3, 10))).unwrap();
        assert!(book.hear(2, &process(4, mark(3, 10), mark(3, 10))).is_err());
    }

    #[test]
    fn marks_survive_a_restart_once_they_were_saved() {
        let fixture = Fixture::new();
        fixture.book.hear(2, &process(1, mark(1, 1), mark(1, 1))).unwrap();
        // The second message brings nothing new, but the first one must still be saved.
        for _ in 0..2 {
            fixture.book.hear(2, &process(1, mark(1, 1), mark(3, 9))).unwrap();
        }
        fixture.book.save().unwrap();
        let Fixture { directory: _kept, book } = fixture.reopen();
        assert!(matches!(
            book.hear(2, &process(2, mark(3, 8), mark(3, 8))),
            Err(PeerRefused::RolledBack { .. })
        ));
        book.hear(2, &process(1, mark(1, 1), mark(3, 9))).unwrap();
    }

    #[test]
    fn what_another_node_remembers_counts_as_heard() {
        let Fixture { directory: _kept, book } = Fixture::new();
        let received = |run, mark| PeerMark { incarnation: 22, run, mark };
        book.hear(2, &process(1, mark(1, 1), mark(1, 2))).unwrap();
        book.learn(2, received(1, mark(3, 9))).unwrap();
        book.learn(2, received(1, mark(2, 1))).unwrap();
        assert!(book.hear(2, &process(2, mark(3, 8), mark(3, 8))).is_err());
        // The process that the other node knows. It opened below the mark, but reported the mark itself.
        book.learn(2, received(5, mark(3, 20))).unwrap();
        book.hear(2, &process(5, mark(3, 9), mark(3, 15))).unwrap();
        assert!(matches!(
            book.learn(2, PeerMark { incarnation: 23, run: 1, mark: mark(9, 9) }),
            Err(PeerRefused::OtherData { .. })
        ));
        book.learn(4, PeerMark { incarnation: 44, run: 1, mark: mark(1, 1) }).unwrap();
        assert!(book.hear(4, &new(45)).is_err());
    }

    #[test]
    fn a_missing_or_damaged_book_is_not_an_empty_one() {
        let directory = tempfile::tempdir().unwrap();
        let open = || PeerBook::open(Arc::new(RealDisk), directory.path());
        assert!(matches!(open(), Err(PeerBookError::File(_))));
        PeerBook::create(&RealDisk, directory.path()).unwrap();
        let path = directory.path().join(FILE);
        let mut bytes = std::fs::read(&path).unwrap();
        bytes[0] ^= 1;
        std::fs::write(&path, bytes).unwrap();
        assert!(matches!(open(), Err(PeerBookError::File(_))));
    }

    #[test]
    fn the_number_of_peers_is_bounded() {
        let Fixture { directory: _kept, book } = Fixture::new();
        let peer = PeerMark { incarnation: 1, run: 1, mark: Mark::default() };
        book.book().known = (1..=PEERS_MAX as u64).map(|id| (id, peer)).collect();
        assert!(matches!(book.hear(5000, &new(1)), Err(PeerRefused::Full { node_id: 5000 })));
        assert!(encode(&book.book().known).len() < FILE_BYTES_MAX as usize);
    }

    #[test]
    fn a_failed_write_accepts_no_new_peer_and_the_next_save_writes_the_marks() {
        let (disk, directory) = (Arc::new(SimDisk::new()), Path::new("/data"));
        disk.create_dir(directory).unwrap();
        PeerBook::create(&*disk, directory).unwrap();
        let open = || PeerBook::open(Arc::<SimDisk>::clone(&disk), directory).unwrap();
        let book = open();
        book.hear(2, &new(22)).unwrap();
        for (index, with_new_peer) in [(1, false), (2, true)] {
            let learned = PeerMark { incarnation: 22, run: 1, mark: mark(3, index) };
            book.learn(2, learned).unwrap();
            disk.inject(Fault::from_now(Operation::Write, "", FaultKind::Full));
            if with_new_peer {
                assert!(matches!(book.hear(3, &new(33)), Err(PeerRefused::Disk { node_id: 3, .. })));
            } else {
                assert!(book.save().is_err());
            }
            disk.clear_faults();
            book.save().unwrap();
            assert_eq!(open().marks(), [(2, learned)]);
        }
        let before = disk.operations();
        book.save().unwrap();
        assert_eq!(disk.operations(), before, "nothing has changed");
    }
}
