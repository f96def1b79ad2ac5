//! Backup files: the complete state of a cluster at one log position, with a label that operators can read.
//!
//! Invariants: the state is verified before it is used: checksum, format, canonical encoding, and that the label
//! matches it. It never depends on the pages of the event trail, each of which it proves. A backup never replaces
//! another file. A restore creates another cluster ([`crate::restore()`]).
//!
//! | Format | After the magic, the version, and the length of the first part |
//! |---|---|
//! | 1 | the label with the pages as its last field, the state, a checksum |
//! | 2 | format 1 without pages, the index of the oldest page that belongs here, a checksum, the pages |

#[cfg(test)]
mod events_tests;
mod read;
mod write;

pub use read::BackupFile;
pub use write::BackupWriter;

use std::path::{Path, PathBuf};

use interlock_core::state::StateError;
use interlock_core::{ClusterId, Digest, LogPosition, State};
use interlock_disk::{Disk, DiskError};
use minicbor::{Decode, Encode};
use thiserror::Error;

use crate::roster::Roster;
use read::Source;

const MAGIC: [u8; 8] = *b"INTLKBKP";
const FORMAT_VERSION: u32 = 2;
/// The first byte of a label, which is a CBOR array. In format 1, the pages are its eleventh field.
const LABEL_WITHOUT_PAGES: u8 = 0x8a;
const LABEL_WITH_PAGES: u8 = 0x8b;

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct BackupLabel {
    #[n(0)]
    pub cluster: ClusterId,
    /// The newest applied command in the state; `None` if there is none.
    #[n(1)]
    pub applied: Option<LogPosition>,
    #[n(2)]
    pub rules: u32,
    #[n(3)]
    pub keys: u64,
    /// SHA-256 of the state.
    #[n(4)]
    pub state_digest: Digest,
    /// The node that saved it.
    #[n(5)]
    pub node_id: u64,
    /// When it was saved, in seconds since the Unix epoch by that node's clock. Only for operators.
    #[n(6)]
    pub saved_at_unix_seconds: u64,
    /// Who asked for it.
    #[n(7)]
    pub saved_by: String,
    /// Version of the program that saved it.
    #[n(8)]
    pub program: String,
    /// Members and revocations, as that node knew them. Older releases do not write this field, and skip it.
    #[cbor(n(9), default)]
    pub roster: Roster,
}

/// A verified backup.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Backup {
    pub label: BackupLabel,
    pub state: State,
}

/// Which node saved a backup, and when. The fields are those of [`BackupLabel`].
#[derive(Debug, Clone)]
pub struct BackupOrigin {
    pub node_id: u64,
    pub saved_at_unix_seconds: u64,
    pub saved_by: String,
    pub program: String,
}

#[derive(Debug, Error)]
pub enum BackupError {
    /// Checksum, lengths or encoding are wrong.
    #[error("the backup is damaged: {0}")]
    Damaged(String),
    #[error("this file is not an Interlock backup")]
    NotABackup,
    #[error("the backup has format {found}, but this release reads up to {known}; upgrade it")]
    NewerFormat { found: u32, known: u32 },
    #[error("malformed state in the backup: {0}")]
    State(#[from] StateError),
    /// Label and state do not match.
    #[error("the backup has {what} {label}, but its state has {state}")]
    Differs { what: &'static str, label: String, state: String },
    #[error("{} already exists; nothing was overwritten", path.display())]
    Exists { path: PathBuf },
    /// The device failed, or the file does not exist.
    #[error(transparent)]
    Disk(#[from] DiskError),
}

impl Backup {
    pub fn of(state: State, origin: BackupOrigin) -> Backup {
        let BackupOrigin { node_id, saved_at_unix_seconds, saved_by, program } = origin;
        let label = BackupLabel {
            cluster: state.cluster(),
            applied: state.applied(),
            rules: state.rule_version(),
            keys: state.keys().len() as u64,
            state_digest: state.digest(),
            node_id,
            saved_at_unix_seconds,
            saved_by,
            program,
            roster: Roster::default(),
        };
        Backup { label, state }
    }

    /// Decodes and verifies the label and the state. [`BackupFile`] also gives the pages.
    ///
    /// # Errors
    /// If the bytes are something else, damaged, or from a later release.
    pub fn decode(bytes: &[u8]) -> Result<Backup, BackupError> {
        Ok(Source::Memory(bytes).parse_proven()?.0)
    }

    fn check_label(&self) -> Result<(), BackupError> {
        let Backup { label, state } = self;
        let position = |at: Option<LogPosition>| at.map_or("nothing applied".to_owned(), |at| at.to_string());
        let pairs = [
            ("cluster", label.cluster.to_string(), state.cluster().to_string()),
            ("log position", position(label.applied), position(state.applied())),
            ("rule version", label.rules.to_string(), state.rule_version().to_string()),
            ("number of keys", label.keys.to_string(), state.keys().len().to_string()),
            ("state digest", label.state_digest.to_string(), state.digest().to_string()),
        ];
        match pairs.into_iter().find(|(_, label, state)| label != state) {
            Some((what, label, state)) => Err(BackupError::Differs { what, label, state }),
            None => Ok(()),
        }
    }

    pub fn read(disk: &dyn Disk, path: &Path) -> Result<Backup, BackupError> {
        Ok(Source::File(&*disk.open_to_read(path)?).parse_proven()?.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use interlock_disk::SimDisk;

    fn backup() -> Backup {
        let origin = BackupOrigin {
            node_id: 1,
            saved_at_unix_seconds: 7,
            saved_by: "operator ops".to_owned(),
            program: "0.1.0".to_owned(),
        };
        Backup::of(State::genesis(ClusterId([3; 16])), origin)
    }

    fn write_backup(disk: &SimDisk, path: &Path, bytes: &[u8]) -> Result<Backup, BackupError> {
        let mut writer = BackupWriter::create(disk, path)?;
        writer.write(bytes)?;
        let (published, _) = writer.publish()?;
        Ok(writer.read_back(&published)?.backup)
    }

    #[test]
    fn a_label_can_be_long() {
        let mut saved = backup();
        let serials = (0..1_000).map(|serial| format!("{serial:040}")).collect();
        let list = crate::RevocationList { number: 1, serials };
        saved.label.roster.revocations = Some(crate::Revocations([("ca".to_owned(), list)].into()));
        assert_eq!(Backup::decode(&saved.encode()).unwrap(), saved);
    }

    #[test]
    fn a_backup_reads_back_as_it_was_saved() {
        let disk = SimDisk::new();
        disk.create_dir(Path::new("/b")).unwrap();
        let path = Path::new("/b/file");
        assert_eq!(write_backup(&disk, path, &backup().encode()).unwrap(), backup());
        let again = write_backup(&disk, path, &backup().encode());
        assert!(matches!(again, Err(BackupError::Exists { .. })), "{again:?}");
    }

    #[test]
    fn a_backup_to_a_full_disk_leaves_no_file() {
        use interlock_disk::sim::{Fault, FaultKind};
        let disk = SimDisk::new();
        disk.create_dir(Path::new("/b")).unwrap();
        disk.inject(Fault::from_now(interlock_disk::Operation::Write, "", FaultKind::Full));
        write_backup(&disk, Path::new("/b/file"), &backup().encode()).unwrap_err();
        assert!(disk.list(Path::new("/b")).unwrap().is_empty());
    }

    /// Release 3159e506 saved this file.
    #[test]
    fn an_older_backup_has_unknown_members_and_revocations() {
        let label = Backup::decode(include_bytes!("../../tests/golden/without-roster.backup")).unwrap().label;
        assert!(label.keys > 0 && label.roster == Roster { members: None, revocations: None }, "{label:?}");
    }

    #[test]
    fn an_older_release_skips_members_and_revocations() {
        #[derive(Decode)]
        struct OlderLabel {
            #[n(8)]
            program: String,
        }
        let mut saved = backup();
        saved.label.roster =
            Roster { members: Some(Vec::new()), revocations: Some(crate::Revocations::default()) };
        assert_eq!(Backup::decode(&saved.encode()).unwrap(), saved);
        let older: OlderLabel = minicbor::decode(&minicbor::to_vec(&saved.label).unwrap()).unwrap();
        assert_eq!(older.program, saved.label.program);
    }

    #[test]
    fn every_damaged_byte_is_noticed() {
        let whole = backup().encode();
        for at in 0..whole.len() {
            let mut bytes = whole.clone();
            bytes[at] ^= 1;
            assert!(Backup::decode(&bytes).is_err(), "byte {at}");
            assert!(Backup::decode(&whole[..at]).is_err(), "cut at {at}");
        }
    }

    #[test]
    fn a_label_of_another_state_and_a_later_format_are_refused() {
        let mut swapped = backup();
        swapped.label.cluster = ClusterId([4; 16]);
        let error = Backup::decode(&swapped.encode()).unwrap_err();
        assert!(matches!(error, BackupError::Differs { what: "cluster", .. }), "{error}");
        let mut later = backup().encode();
        later[8] = 3;
        assert!(matches!(Backup::decode(&later), Err(BackupError::NewerFormat { found: 3, known: 2 })));
    }
}
