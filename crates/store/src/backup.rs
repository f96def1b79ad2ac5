//! Backup files: the complete state of a cluster at one log position, with a label that operators can read.
//!
//! Invariants: a backup is completely verified before it is used: checksum, format, canonical state, and that the label
//! matches the state. It never replaces another file. A restore creates another cluster ([`crate::restore()`]).

use std::path::{Path, PathBuf};

use interlock_core::events::Page;
use interlock_core::state::StateError;
use interlock_core::{ClusterId, Digest, LogPosition, State};
use interlock_disk::{
    Disk, DiskError, TEMPORARY_SUFFIX, checksummed, read_all, replace_file, verify_checksum,
};
use minicbor::{Decode, Encode};
use thiserror::Error;

use crate::roster::Roster;
use crate::snapshot::SNAPSHOT_BYTES_MAX;

const MAGIC: [u8; 8] = *b"INTLKBKP";
const FORMAT_VERSION: u32 = 1;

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
    /// The full pages of the event trail that this node had.
    #[cbor(n(10), skip_if = "Vec::is_empty")]
    pub event_pages: Vec<Page>,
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
            event_pages: Vec::new(),
        };
        Backup { label, state }
    }

    pub fn encode(&self) -> Vec<u8> {
        let mut label = Vec::new();
        minicbor::encode(&self.label, &mut label).expect("integers and strings encode into memory");
        let state = self.state.to_bytes();
        let mut bytes = Vec::with_capacity(MAGIC.len() + 8 + label.len() + state.len());
        bytes.extend_from_slice(&MAGIC);
        bytes.extend_from_slice(&FORMAT_VERSION.to_le_bytes());
        // Far below 4 GiB, because its texts, the CA files and the event pages have a maximum length.
        bytes.extend_from_slice(&(label.len() as u32).to_le_bytes());
        bytes.extend_from_slice(&label);
        bytes.extend_from_slice(&state);
        checksummed(bytes)
    }

    /// Decodes and verifies the bytes from [`Backup::encode`].
    ///
    /// # Errors
    /// If the bytes are something else, damaged, or from a later release.
    pub fn decode(bytes: &[u8]) -> Result<Backup, BackupError> {
        let cut_short = || BackupError::Damaged("it is cut short".to_owned());
        let Some(rest) = bytes.strip_prefix(&MAGIC) else { return Err(BackupError::NotABackup) };
        let (version, _) = rest.split_first_chunk::<4>().ok_or_else(cut_short)?;
        let found = u32::from_le_bytes(*version);
        if found > FORMAT_VERSION {
            return Err(BackupError::NewerFormat { found, known: FORMAT_VERSION });
        }
        let body = verify_checksum(bytes).map_err(BackupError::Damaged)?;
        let rest = body.get(MAGIC.len() + 4..).ok_or_else(cut_short)?;
        let (length, rest) = rest.split_first_chunk::<4>().ok_or_else(cut_short)?;
        let (label, state) =
            rest.split_at_checked(u32::from_le_bytes(*length) as usize).ok_or_else(cut_short)?;
        let label: BackupLabel =
            minicbor::decode(label).map_err(|error| BackupError::Damaged(error.to_string()))?;
        let backup = Backup { label, state: State::from_bytes(state)? };
        backup.check_label()?;
        Ok(backup)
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
        Backup::decode(&read_all(disk, path, SNAPSHOT_BYTES_MAX)?)
    }
}

/// Writes a backup under an unused name, and reads it back. It is durable when this returns.
///
/// # Errors
/// If a file with this name exists, the device fails, or the bytes are not a backup.
pub fn write_backup(disk: &dyn Disk, path: &Path, bytes: &[u8]) -> Result<Backup, BackupError> {
    let backup = Backup::decode(bytes)?;
    // A name without a directory has an empty parent path, which cannot be listed or synced.
    let path = if path.parent() == Some(Path::new("")) { Path::new(".").join(path) } else { path.to_owned() };
    match disk.open_to_read(&path) {
        Ok(_) => return Err(BackupError::Exists { path }),
        Err(error) if error.is_not_found() => {}
        Err(error) => return Err(error.into()),
    }
    // Each backup has a new name, so no later one would remove the rest of this one.
    replace_file(disk, &path, bytes)
        .inspect_err(|_| drop(disk.remove(&path.with_added_extension(TEMPORARY_SUFFIX))))?;
    let found = Backup::read(disk, &path)?;
    // Another process may have chosen the same name at the same moment.
    if found == backup { Ok(found) } else { Err(BackupError::Exists { path }) }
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
        let label = Backup::decode(include_bytes!("../tests/golden/without-roster.backup")).unwrap().label;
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
        later[8] = 2;
        assert!(matches!(Backup::decode(&later), Err(BackupError::NewerFormat { found: 2, known: 1 })));
    }
}
