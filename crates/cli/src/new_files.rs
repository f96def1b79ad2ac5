//! Creates several files completely or not at all. Only `replace_all` replaces existing files.
//!
//! Use this for certificates and their keys: if one is lost, a new certificate replaces it. Only the `disk` crate
//! writes the state that signing depends on.

use std::fs::{File, OpenOptions};
use std::io::{self, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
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
    File::open(directory)
        .and_then(|directory| directory.sync_all())
        .map_err(|source| NewFileError::Write { path: directory.to_owned(), source })
}

/// Creates or replaces all files. Each file is replaced completely, and all drafts are on disk before the first rename.
/// All files must be in `directory`.
pub(crate) fn replace_all(directory: &Path, files: &[NewFile<'_>]) -> Result<(), NewFileError> {
    let failed = |path: &Path, source| NewFileError::Write { path: path.to_owned(), source };
    let drafts: Vec<PathBuf> = files.iter().map(|file| draft_of(&file.path)).collect();
    let written = drafts
        .iter()
        .zip(files)
        .try_for_each(|(draft, file)| write_draft(draft, file).map_err(|source| failed(&file.path, source)));
    let placed = written.and_then(|()| {
        drafts.iter().zip(files).try_for_each(|(draft, file)| {
            std::fs::rename(draft, &file.path).map_err(|source| failed(&file.path, source))
        })
    });
    for draft in &drafts {
        // Renamed drafts no longer exist.
        let _best_effort = std::fs::remove_file(draft);
    }
    placed?;
    File::open(directory)
        .and_then(|directory| directory.sync_all())
        .map_err(|source| failed(directory, source))
}

fn draft_of(path: &Path) -> PathBuf {
    let mut draft = path.as_os_str().to_owned();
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
            Err(error)
                if matches!(error.kind(), io::ErrorKind::PermissionDenied | io::ErrorKind::Unsupported) =>
            {
                write_draft(&file.path, file)
            }
            linked => linked,
        }
    });
    let _best_effort = std::fs::remove_file(&draft);
    result.map_err(|source| {
        let path = file.path.clone();
        if source.kind() == io::ErrorKind::AlreadyExists {
            NewFileError::Exists { path }
        } else {
            NewFileError::Write { path, source }
        }
    })
}

fn write_draft(draft: &Path, file: &NewFile<'_>) -> io::Result<()> {
    let mut opened = OpenOptions::new().write(true).create_new(true).mode(file.mode).open(draft)?;
    opened.write_all(file.text.as_bytes())?;
    opened.sync_all()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn file(path: PathBuf) -> NewFile<'static> {
        NewFile { path, mode: 0o600, text: "new" }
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
}
