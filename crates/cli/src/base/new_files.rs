//! Creates several files completely or not at all. Only `replace_all` replaces existing files.
//!
//! Use this for certificates and their keys: if one is lost, a new certificate replaces it. Only the `disk` crate
//! writes the state that signing depends on. A file that only its owner can read is a secret, and is kept out of git.

use crate::base::fsync::sync;
use crate::base::git_ignore;
use std::fs::{DirBuilder, File, OpenOptions};
use std::io::ErrorKind::{AlreadyExists, PermissionDenied, Unsupported};
use std::io::{self, Write as _};
use std::os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};

pub(crate) struct NewFile<'a> {
    pub(crate) path: PathBuf,
    /// Permission bits, before the umask.
    pub(crate) mode: u32,
    pub(crate) text: &'a str,
}

#[derive(Debug, thiserror::Error)]
pub enum NewFileError {
    #[error("{} exists already", path.display())]
    Exists { path: PathBuf },
    #[error("cannot write {}: {source}", path.display())]
    Write { path: PathBuf, source: io::Error },
}

/// Creates all files, or none. All must be in `directory`.
pub(crate) fn create_all(directory: &Path, files: &[NewFile<'_>]) -> Result<(), NewFileError> {
    if let Some(file) = files.iter().find(|file| file.path.symlink_metadata().is_ok()) {
        return Err(NewFileError::Exists { path: file.path.clone() });
    }
    let mut created: Vec<&Path> = Vec::new();
    for file in files {
        if let Err(error) = create(file) {
            for path in created {
                // Return the error below. A file that remains causes "exists already" at the next try.
                let _best_effort = std::fs::remove_file(path);
            }
            return Err(error);
        }
        created.push(&file.path);
    }
    sync_directory(directory).map_err(|source| NewFileError::Write { path: directory.to_owned(), source })
}

/// Creates or replaces all files. Each file is replaced completely, and all drafts are on disk before the first rename.
/// All files must be in `directory`.
pub(crate) fn replace_all(directory: &Path, files: &[NewFile<'_>]) -> Result<(), NewFileError> {
    let failed = |path: &Path, source| NewFileError::Write { path: path.to_owned(), source };
    let write =
        |file: &NewFile<'_>| write_draft(&draft_of(&file.path), file).map_err(|it| failed(&file.path, it));
    let rename = |path: &PathBuf| std::fs::rename(draft_of(path), path).map_err(|it| failed(path, it));
    let written = files.iter().try_for_each(write);
    let placed = written.and_then(|()| files.iter().try_for_each(|file| rename(&file.path)));
    for file in files {
        // Renamed drafts no longer exist.
        let _best_effort = std::fs::remove_file(draft_of(&file.path));
    }
    placed?;
    sync_directory(directory).map_err(|source| failed(directory, source))
}

/// Creates a private directory and its missing parents. A power cut does not lose them.
pub(crate) fn create_directory(path: &Path) -> io::Result<()> {
    let is_missing = |path: &&Path| !path.as_os_str().is_empty() && !path.exists();
    let missing: Vec<&Path> = path.ancestors().take_while(is_missing).collect();
    DirBuilder::new().recursive(true).mode(0o700).create(path)?;
    missing.into_iter().try_for_each(|created| sync_directory(interlock_disk::directory_of(created)))
}

pub(crate) fn sync_directory(directory: &Path) -> io::Result<()> {
    sync(&File::open(directory)?)
}

/// The draft is beside its file or directory, so that a rename completes it. A slash at the end does not count.
pub(crate) fn draft_of(path: &Path) -> PathBuf {
    let mut draft = path.components().as_path().as_os_str().to_owned();
    draft.push(format!(".{}.new", std::process::id()));
    PathBuf::from(draft)
}

fn create(file: &NewFile<'_>) -> Result<(), NewFileError> {
    let draft = draft_of(&file.path);
    let result = write_draft(&draft, file).and_then(|()| {
        // Use a hard link instead of a rename: it fails if another process has created the file meanwhile.
        match std::fs::hard_link(&draft, &file.path) {
            // USB sticks often have a file system without hard links. There, other programs can see the file half
            // written.
            Err(error) if matches!(error.kind(), PermissionDenied | Unsupported) => {
                write_draft(&file.path, file)
            }
            linked => linked,
        }
    });
    let _best_effort = std::fs::remove_file(&draft);
    result.map_err(|source| match source.kind() {
        AlreadyExists => NewFileError::Exists { path: file.path.clone() },
        _ => NewFileError::Write { path: file.path.clone(), source },
    })
}

fn write_draft(draft: &Path, file: &NewFile<'_>) -> io::Result<()> {
    if file.mode & 0o077 == 0 {
        git_ignore::add_secret(&file.path)?;
    }
    let mut opened = OpenOptions::new().write(true).create_new(true).mode(file.mode).open(draft)?;
    opened.write_all(file.text.as_bytes())?;
    sync(&opened)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::test_disk::assert_synced;

    fn file(path: PathBuf) -> NewFile<'static> {
        NewFile { path, mode: 0o644, text: "new" }
    }

    #[test]
    fn one_existing_file_prevents_all() {
        let directory = tempfile::tempdir().unwrap();
        let (first, second) = (directory.path().join("first"), directory.path().join("second"));
        std::fs::write(&second, "old").unwrap();
        let result = create_all(directory.path(), &[file(first.clone()), file(second.clone())]);
        assert!(matches!(result, Err(NewFileError::Exists { path }) if path == second));
        assert!(!first.exists());
        assert_eq!(std::fs::read_to_string(&second).unwrap(), "old");
    }

    #[test]
    fn nothing_but_the_files_is_left() {
        let directory = tempfile::tempdir().unwrap();
        create_all(directory.path(), &[file(directory.path().join("only"))]).unwrap();
        let names: Vec<_> =
            std::fs::read_dir(directory.path()).unwrap().map(|e| e.unwrap().file_name()).collect();
        assert_eq!(names, ["only"]);
    }

    #[test]
    fn a_power_cut_loses_no_new_directory_and_no_new_or_replaced_file() {
        let scratch = tempfile::tempdir().unwrap();
        let directory = scratch.path().join("outer/inner");
        create_directory(&directory).unwrap();
        let (first, second) = (directory.join("first"), directory.join("second"));
        create_all(&directory, &[file(first.clone()), file(second)]).unwrap();
        assert_synced(scratch.path());
        replace_all(&directory, &[NewFile { text: "newer", ..file(first) }]).unwrap();
        assert_synced(scratch.path());
    }

    #[test]
    fn a_failed_fsync_is_an_error() {
        // A pipe has no fsync.
        let (_reader, writer) = io::pipe().unwrap();
        sync(&File::from(std::os::fd::OwnedFd::from(writer))).unwrap_err();
    }

    #[test]
    fn a_file_that_cannot_be_written_leaves_the_others_as_they_were() {
        let scratch = tempfile::tempdir().unwrap();
        let first = scratch.path().join("first");
        let files = [file(first.clone()), file(scratch.path().join("missing/second"))];
        let count = || std::fs::read_dir(scratch.path()).unwrap().count();
        create_all(scratch.path(), &files).unwrap_err();
        assert_eq!(count(), 0);
        std::fs::write(&first, "old").unwrap();
        replace_all(scratch.path(), &files).unwrap_err();
        assert_eq!((count(), std::fs::read_to_string(&first).unwrap().as_str()), (1, "old"));
    }
}
