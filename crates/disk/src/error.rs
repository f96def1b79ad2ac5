//! The error of a disk operation: which operation failed, on which path, and why.

use std::io;
use std::path::{Path, PathBuf};

use thiserror::Error;

/// A disk operation, as named in errors and in injected faults.
#[derive(Debug, Clone, Copy, PartialEq, Eq, derive_more::Display)]
pub enum Operation {
    #[display("create directory")]
    CreateDir,
    #[display("list directory")]
    List,
    #[display("create")]
    Create,
    #[display("open")]
    Open,
    #[display("read")]
    Read,
    #[display("write")]
    Write,
    /// Cut or grow.
    #[display("resize")]
    SetSize,
    /// fdatasync.
    #[display("sync")]
    SyncData,
    #[display("rename")]
    Rename,
    #[display("remove")]
    Remove,
    /// fsync of a directory.
    #[display("sync directory")]
    SyncDir,
    #[display("lock")]
    Lock,
}

#[derive(Debug, Error)]
#[error("cannot {operation} {}: {source}", path.display())]
pub struct DiskError {
    pub operation: Operation,
    pub path: PathBuf,
    pub source: io::Error,
}

impl DiskError {
    pub(crate) fn new(operation: Operation, path: &Path, source: io::Error) -> DiskError {
        DiskError { operation, path: path.to_owned(), source }
    }

    pub fn is_not_found(&self) -> bool {
        self.source.kind() == io::ErrorKind::NotFound
    }

    pub fn is_already_exists(&self) -> bool {
        self.source.kind() == io::ErrorKind::AlreadyExists
    }

    /// The device could not read a part of an open file.
    pub fn is_unreadable(&self) -> bool {
        self.operation == Operation::Read
    }

    /// The disk is full, and nothing else is wrong. This is never true for a failed sync: the data that it should have
    /// made durable may be lost.
    pub fn is_only_full(&self) -> bool {
        let is_sync = matches!(self.operation, Operation::SyncData | Operation::SyncDir);
        !is_sync && matches!(self.source.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded)
    }
}
