//! The share files of one `[[key]]` section while new shares are made: `FILE` is in use, `FILE.new` is pending, and
//! `FILE.old`, `FILE.old2` and so on wait until the operator has proved the new share.
//!
//! Invariant: no share file is overwritten. Only [`ShareFiles::withdraw`] deletes one.

use super::offline::read_share;
use super::place::ShareFile;
use crate::{KeyFileError, share_in};
use interlock_disk::{Disk, DiskError, directory_of, read_all, replace_file};
use interlock_shares::Share;
use std::io;
use std::path::{Path, PathBuf};
use zeroize::Zeroizing;

const LINKS_MAX: usize = 40;
const FILE_BYTES_MAX: u64 = 16 * 1024;

impl ShareFile {
    /// Replaces a link with its target, so that the new share takes the place of the old one. Checks the file there.
    pub(super) fn follow_links(&mut self) -> Result<(), KeyFileError> {
        let link = self.file.clone();
        for _ in 0..LINKS_MAX {
            let Ok(target) = self.file.read_link() else { break };
            self.file = directory_of(&self.file).join(target);
        }
        let exists = |path: &Path| path.symlink_metadata().is_ok();
        // Otherwise a link without a target means that a volume is not mounted.
        let was_interrupted = ["new", "old"].iter().any(|end| exists(&self.file.with_added_extension(end)));
        if exists(&self.file) || (exists(&link) && !was_interrupted) {
            read_share(&link)?;
        }
        Ok(())
    }
}

/// The shares that `reshare` has left beside this share file. A file with such a name but another content could be the
/// last copy of another key, so it does not count.
pub fn old_shares(file: &Path) -> io::Result<Vec<PathBuf>> {
    let file = file.canonicalize()?;
    let is_old =
        |end: &str| end.strip_prefix("old").is_some_and(|rest| rest.bytes().all(|it| it.is_ascii_digit()));
    let key_of = |path: &Path| share_in(path).map(|(public_key, _)| public_key);

    let mut found = Vec::new();
    for entry in directory_of(&file).read_dir()? {
        let path = entry?.path();
        let end = path.extension().and_then(|end| end.to_str()).unwrap_or_default();
        let has_name = path.with_extension("") == file && (end == "new" || is_old(end));
        if has_name && key_of(&path).is_some_and(|key| Some(key) == key_of(&file)) {
            found.push(path);
        }
    }
    found.sort();
    Ok(found)
}

/// A section with its shares, as they were at the start of the command.
pub(super) struct ShareFiles<'a> {
    disk: &'a dyn Disk,
    pub(super) name: &'a str,
    pub(super) section: &'a ShareFile,
    new_file: PathBuf,
    pub(super) in_use: Option<Share>,
    pub(super) pending: Option<Share>,
}

impl<'a> ShareFiles<'a> {
    pub(super) fn read(disk: &'a dyn Disk, (name, section): &'a (&str, ShareFile)) -> Self {
        let new_file = section.file.with_added_extension("new");
        let [in_use, pending] = [&section.file, &new_file].map(|path| read(disk, path));
        Self { disk, name, section, new_file, in_use, pending }
    }

    pub(super) fn public_key(&self) -> Option<&[u8; 32]> {
        self.in_use.as_ref().or(self.pending.as_ref()).map(Share::public_key)
    }

    /// The same for all sections that name this file.
    pub(super) fn real_path(&self) -> PathBuf {
        let file = &self.section.file;
        let real = directory_of(file).canonicalize().ok().zip(file.file_name());
        real.map_or_else(|| file.clone(), |(directory, name)| directory.join(name))
    }

    /// It uses the name of the temporary file of [`Self::stage`], and so removes the rest of an interrupted write.
    pub(super) fn test_write(&self) -> Result<(), DiskError> {
        let temporary = self.new_file.with_added_extension("tmp");
        replace_file(self.disk, &temporary, b"test")?;
        self.disk.remove(&temporary)
    }

    /// Stores the pending share. Returns false if the disk then gives something else.
    pub(super) fn stage(&self, share: &Share) -> Result<bool, DiskError> {
        self.set_aside(&self.new_file)?;
        replace_file(self.disk, &self.new_file, share.to_text().as_bytes())?;
        Ok(self.is_pending(share))
    }

    fn is_pending(&self, share: &Share) -> bool {
        read(self.disk, &self.new_file).is_some_and(|stored| stored.public() == share.public())
    }

    /// Deletes this pending share. Call it only if this signer never confirmed it: then no signer uses its split.
    pub(super) fn withdraw(&self, share: &Share) -> Result<(), DiskError> {
        if self.is_pending(share) { self.disk.remove(&self.new_file) } else { Ok(()) }
    }

    /// Puts the pending share into use. Returns where the previous one is now.
    pub(super) fn install(&self) -> Result<Option<PathBuf>, DiskError> {
        let old_file = self.set_aside(&self.section.file)?;
        self.rename(&self.new_file, &self.section.file)?;
        Ok(old_file)
    }

    pub(super) fn old_files(&self) -> Result<Vec<String>, DiskError> {
        let start = format!("{}.old", self.section.file.display());
        let all = self.neighbors()?.into_iter().map(|path| path.display().to_string());
        Ok(all.filter(|path| path.starts_with(&start)).collect())
    }

    fn set_aside(&self, path: &Path) -> Result<Option<PathBuf>, DiskError> {
        let taken = self.neighbors()?;
        let ends = ["old".to_owned()].into_iter().chain((2..=taken.len() + 1).map(|at| format!("old{at}")));
        let free = ends.map(|end| self.section.file.with_added_extension(end)).find(|it| !taken.contains(it));
        let target = free.filter(|_| taken.iter().any(|it| it == path));
        target.map(|target| self.rename(path, &target).map(|()| target)).transpose()
    }

    fn rename(&self, from: &Path, to: &Path) -> Result<(), DiskError> {
        self.disk.rename(from, to)?;
        self.disk.sync_dir(directory_of(to))
    }

    fn neighbors(&self) -> Result<Vec<PathBuf>, DiskError> {
        let names = self.disk.list(directory_of(&self.section.file))?;
        Ok(names.iter().map(|name| self.section.file.with_file_name(name)).collect())
    }
}

fn read(disk: &dyn Disk, path: &Path) -> Option<Share> {
    let bytes = Zeroizing::new(read_all(disk, path, FILE_BYTES_MAX).ok()?);
    Share::parse(&interlock_document::decode(&bytes).ok()?).ok()
}
