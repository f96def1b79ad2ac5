//! The snapshot files of a data directory. Only the newest is kept.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use interlock_core::{ClusterId, State};
use interlock_disk::{Disk, DiskError, ReadFileError, read_checked, replace_file};
use thiserror::Error;

use super::data::SnapshotData;
use super::{SNAPSHOT_BYTES_MAX, SUFFIX, SnapshotError, TEMPORARY_SUFFIX, decode_body};
use crate::types::{LogId, Snapshot};

/// Bytes that are written and synced together. With more, the log would have to wait for the device.
const WRITE_BYTES: usize = 1024 * 1024;

#[derive(Debug, Error)]
pub enum SnapshotOpenError {
    #[error("{source}. The log no longer contains this state; replace this node with a new one")]
    File {
        #[from]
        source: ReadFileError,
    },
    /// The file can be read, but is not a snapshot for this node.
    #[error("{}: {source}", path.display())]
    Content { path: PathBuf, source: SnapshotError },
    #[error(transparent)]
    Disk(#[from] DiskError),
}

/// The files of one directory. Only the newest snapshot is kept.
#[derive(Debug)]
pub(crate) struct SnapshotFiles {
    disk: Arc<dyn Disk>,
    directory: PathBuf,
    current: Option<Snapshot>,
}

impl SnapshotFiles {
    /// Finds and verifies the newest snapshot. Returns its state too, if there is one.
    pub(crate) fn open(
        disk: Arc<dyn Disk>,
        directory: PathBuf,
        cluster: ClusterId,
    ) -> Result<(SnapshotFiles, Option<State>), SnapshotOpenError> {
        let mut names = Vec::new();
        for name in disk.list(&directory)? {
            if name.ends_with(TEMPORARY_SUFFIX) {
                disk.remove(&directory.join(name))?;
            } else if name.ends_with(SUFFIX) {
                names.push(name);
            }
        }
        let mut files = SnapshotFiles { disk, directory, current: None };
        // Names sort by log index. An older file may remain from a crash before its removal.
        let Some(newest) = names.last() else { return Ok((files, None)) };
        let path = files.directory.join(newest);
        let body = read_checked(files.disk.as_ref(), &path, SNAPSHOT_BYTES_MAX)?;
        let (meta, state) = decode_body(&body, cluster)
            .map_err(|source| SnapshotOpenError::Content { path: path.clone(), source })?;
        let snapshot = SnapshotData::of_file(&files.disk, &path)?;
        // The process may have died between the rename and the sync of the directory.
        files.disk.sync_dir(&files.directory)?;
        files.current = Some(Snapshot { meta, snapshot });
        files.remove_all_but(&path)?;
        Ok((files, Some(state)))
    }

    pub(crate) fn current(&self) -> Option<Snapshot> {
        self.current.clone()
    }

    /// Makes a snapshot durable and the current one, unless a newer one exists. Returns it as a file.
    pub(crate) fn keep(&mut self, snapshot: Snapshot) -> Result<Snapshot, DiskError> {
        let newest = self.current.as_ref().map(|current| current.meta.last_log_id);
        if newest.is_some_and(|newest| newest > snapshot.meta.last_log_id) {
            return Ok(snapshot);
        }
        let path = self.directory.join(file_name(snapshot.meta.last_log_id.as_ref()));
        match snapshot.snapshot.temporary() {
            Some((received, temporary)) => {
                received.file.sync_data()?;
                self.disk.rename(&temporary, &path)?;
                received.kept();
            }
            None => self.write(&path, &snapshot.snapshot)?,
        }
        self.disk.sync_dir(&self.directory)?;
        let kept = Snapshot { snapshot: SnapshotData::of_file(&self.disk, &path)?, meta: snapshot.meta };
        self.current = Some(kept.clone());
        self.remove_all_but(&path)?;
        Ok(kept)
    }

    /// Writes a temporary file, syncs it and renames it. The caller must sync the directory.
    fn write(&self, path: &Path, data: &SnapshotData) -> Result<(), DiskError> {
        let temporary = path.with_extension(&TEMPORARY_SUFFIX[1..]);
        let file = self.disk.create_temporary(&temporary)?;
        let mut offset = 0;
        while offset < data.size() {
            let bytes = data.read_at(offset, WRITE_BYTES)?;
            file.write_at(offset, &bytes)?;
            file.sync_data()?;
            offset += bytes.len() as u64;
        }
        self.disk.rename(&temporary, path)
    }

    fn remove_all_but(&self, kept: &Path) -> Result<(), DiskError> {
        let mut removed = false;
        for name in self.disk.list(&self.directory)? {
            let path = self.directory.join(&name);
            if name.ends_with(SUFFIX) && path != kept {
                self.disk.remove(&path)?;
                removed = true;
            }
        }
        if removed { self.disk.sync_dir(&self.directory) } else { Ok(()) }
    }
}

/// Writes the first snapshot into a directory without one. It is durable when this returns.
pub(crate) fn create(
    disk: &dyn Disk,
    directory: &Path,
    last_log_id: Option<&LogId>,
    encoded: &[u8],
) -> Result<(), DiskError> {
    replace_file(disk, &directory.join(file_name(last_log_id)), encoded)
}

fn file_name(id: Option<&LogId>) -> String {
    let (index, term, node) = id.map_or((0, 0, 0), |id| {
        (id.index(), id.committed_leader_id().term, id.committed_leader_id().node_id)
    });
    format!("{index:020}-{term:020}-{node:020}{SUFFIX}")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::{LeaderId, SnapshotMeta};
    use interlock_disk::SimDisk;

    fn log_id(index: u64) -> LogId {
        LogId::new(LeaderId { term: 1, node_id: 1 }, index)
    }

    /// A snapshot that was built slowly can be complete after a newer one was installed.
    #[test]
    fn an_older_snapshot_never_replaces_a_newer_one_and_a_large_one_is_written_whole() {
        let (disk, directory) = (Arc::new(SimDisk::new()), PathBuf::from("/data"));
        disk.create_dir(&directory).unwrap();
        let mut files = SnapshotFiles { disk, directory, current: None };
        let bytes = [vec![1; WRITE_BYTES], vec![2]].concat();
        for (index, newest) in [(9, 9), (10, 10), (8, 10)] {
            let meta = SnapshotMeta { last_log_id: Some(log_id(index)), ..SnapshotMeta::default() };
            files.keep(Snapshot { meta, snapshot: SnapshotData::from_bytes(bytes.clone()) }).unwrap();
            let current = files.current().unwrap();
            assert_eq!(current.meta.last_log_id, Some(log_id(newest)));
            assert_eq!(current.snapshot.read_at(WRITE_BYTES as u64 - 1, 9).unwrap(), [1, 2]);
            assert_eq!(files.disk.list(&files.directory).unwrap(), [file_name(Some(&log_id(newest)))]);
        }
        assert!(file_name(Some(&log_id(9))) < file_name(Some(&log_id(10))), "a start takes the last name");
    }
}
