//! A simulated disk for one process: a file system in memory with strict durability. It can be slow, full or failing,
//! and its power can be cut.
//!
//! It guarantees no more than POSIX. A file's bytes are durable after the file was synced. A name is durable after its
//! directory was synced. A power cut loses everything else, or keeps random parts, because a real disk may also have
//! written some of it. A thread of this process serves the file system (FUSE), and it disappears with the mount
//! namespace of this process.
//!
//! This module knows nothing about the content of the files.

mod content;
mod control;
mod server;
mod tree;

use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use fuser::{BackgroundSession, Config, MountOption};

use control::Control;
use server::Server;

/// Size of a disk. It is in memory, and must be large enough for a run of several hours.
const BYTES_MAX: u64 = 4 * 1024 * 1024 * 1024;

/// A mounted disk. Dropping it unmounts it and deletes its files.
pub(crate) struct Disk {
    directory: PathBuf,
    control: Control,
    _session: BackgroundSession,
}

impl std::fmt::Debug for Disk {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        out.debug_struct("Disk").field("directory", &self.directory).finish_non_exhaustive()
    }
}

impl Disk {
    /// Mounts an empty disk at `directory`, which must be an empty directory.
    pub(crate) fn mount(directory: &Path) -> io::Result<Self> {
        // Open this first, because an error of the mount does not say which part was refused.
        File::options().read(true).write(true).open("/dev/fuse")?;
        let control = Control::new(BYTES_MAX);
        let mut config = Config::default();
        config.mount_options =
            vec![MountOption::FSName("interlock-chaos".to_owned()), MountOption::DefaultPermissions];
        let session = fuser::spawn_mount(Server::new(control.clone()), directory, &config)?;
        Ok(Self { directory: directory.to_owned(), control, _session: session })
    }

    /// Delays every sync by this time from now on.
    pub(crate) fn set_slow(&self, sync: Duration) {
        self.control.set(|trouble| trouble.sync_takes = sync);
    }

    /// Delays only the next sync.
    pub(crate) fn set_stall(&self, stall: Duration) {
        self.control.set(|trouble| trouble.stall = stall);
    }

    pub(crate) fn set_full(&self, is_full: bool) {
        self.control.set(|trouble| trouble.is_full = is_full);
    }

    pub(crate) fn set_failing_writes(&self, fail: bool) {
        self.control.set(|trouble| trouble.writes_fail = fail);
    }

    pub(crate) fn set_failing_syncs(&self, fail: bool) {
        self.control.set(|trouble| trouble.syncs_fail = fail);
    }

    /// Cuts the power. Data that is not durable is lost, or partly kept as `draw` decides. The processes that use the
    /// disk must have ended.
    pub(crate) fn cut(&self, draw: u64) {
        self.control.tree().cut(draw);
    }

    /// Makes everything durable, as after a long idle time.
    pub(crate) fn settle(&self) {
        self.control.tree().settle();
    }
}

#[cfg(test)]
mod tests;
