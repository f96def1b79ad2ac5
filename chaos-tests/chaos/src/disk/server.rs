//! Serves the kernel's file system requests. Each request is one operation on the tree. This module only decides which
//! requests fail because of an injected fault.

use std::ffi::OsStr;
use std::time::{Duration, Instant, UNIX_EPOCH};

use fuser::{
    Errno, FileAttr, FileHandle, FileType, Filesystem, FopenFlags, Generation, INodeNo, LockOwner, Mode,
    OpenFlags, Owner, RenameFlags, ReplyAttr, ReplyCreate, ReplyData, ReplyDirectory, ReplyEmpty, ReplyEntry,
    ReplyOpen, ReplyStatfs, ReplyWrite, Request, SecurityContext, SetAttr, WriteFlags,
};

use super::content::Content;
use super::control::Control;
use super::tree::{Kind, Names, Node, ROOT, Tree};

/// The kernel must not cache anything, because a power cut changes files without its knowledge.
const CACHED: Duration = Duration::ZERO;
const BLOCK: u32 = 4_096;

/// Serves one disk.
#[derive(Debug)]
pub(super) struct Server {
    control: Control,
}

impl Server {
    pub(super) fn new(control: Control) -> Self {
        Self { control }
    }

    /// Whether a change is allowed now.
    fn may_write(&self, more: u64) -> Result<(), Errno> {
        let trouble = self.control.trouble();
        if trouble.writes_fail {
            return Err(Errno::EIO);
        }
        let is_full =
            trouble.is_full || (more > 0 && self.control.tree().used() + more > self.control.bytes_max);
        if is_full { Err(Errno::ENOSPC) } else { Ok(()) }
    }

    fn change<T>(&self, more: u64, change: impl FnOnce(&mut Tree) -> Result<T, Errno>) -> Result<T, Errno> {
        self.may_write(more)?;
        change(&mut self.control.tree())
    }

    fn sync(&self, number: u64) -> Result<(), Errno> {
        // This thread serves only this disk. While it sleeps, the whole disk is busy with the sync. It wakes up
        // regularly, because the fault may end.
        let (began, mut stall) = (Instant::now(), Duration::ZERO);
        self.control.set(|trouble| stall = std::mem::take(&mut trouble.stall));
        while let Some(left) = self
            .control
            .trouble()
            .sync_takes
            .max(stall)
            .checked_sub(began.elapsed())
            .filter(|left| !left.is_zero())
        {
            std::thread::sleep(left.min(Duration::from_millis(100)));
        }
        let trouble = self.control.trouble();
        if trouble.syncs_fail || trouble.writes_fail {
            self.control.tree().fail_sync(number);
            return Err(Errno::EIO);
        }
        self.control.tree().sync(number)
    }

    fn entry(&self, number: u64, reply: ReplyEntry) {
        match attributes(&self.control.tree(), number) {
            Ok(attributes) => reply.entry(&CACHED, &attributes, Generation(0)),
            Err(errno) => reply.error(errno),
        }
    }
}

fn attributes(tree: &Tree, number: u64) -> Result<FileAttr, Errno> {
    let Node { kind, mode, .. } = tree.node(number)?;
    let (kind, size, links) = match kind {
        Kind::File(content) => (FileType::RegularFile, content.size() as u64, 1),
        Kind::Directory(_) => (FileType::Directory, 0, 2),
    };
    Ok(FileAttr {
        ino: INodeNo(number),
        size,
        blocks: size.div_ceil(512),
        atime: UNIX_EPOCH,
        mtime: UNIX_EPOCH,
        ctime: UNIX_EPOCH,
        crtime: UNIX_EPOCH,
        kind,
        perm: u16::try_from(mode & 0o7777).unwrap_or(0o600),
        nlink: links,
        uid: rustix::process::geteuid().as_raw(),
        gid: rustix::process::getegid().as_raw(),
        rdev: 0,
        blksize: BLOCK,
        flags: 0,
    })
}

fn answered(done: Result<(), Errno>, reply: ReplyEmpty) {
    match done {
        Ok(()) => reply.ok(),
        Err(errno) => reply.error(errno),
    }
}

fn place(offset: u64) -> Result<usize, Errno> {
    usize::try_from(offset).map_err(|_| Errno::EINVAL)
}

impl Filesystem for Server {
    fn lookup(&self, _: &Request, INodeNo(parent): INodeNo, name: &OsStr, reply: ReplyEntry) {
        let found = self.control.tree().find(parent, name);
        match found {
            Ok(number) => self.entry(number, reply),
            Err(errno) => reply.error(errno),
        }
    }

    fn getattr(&self, _: &Request, INodeNo(number): INodeNo, _: Option<FileHandle>, reply: ReplyAttr) {
        match attributes(&self.control.tree(), number) {
            Ok(attributes) => reply.attr(&CACHED, &attributes),
            Err(errno) => reply.error(errno),
        }
    }

    fn setattr(
        &self,
        _: &Request,
        INodeNo(number): INodeNo,
        SetAttr { mode, size, .. }: SetAttr,
        _: Option<FileHandle>,
        _: bool,
        reply: ReplyAttr,
    ) {
        let changed = self.change(0, |tree| {
            if let Some(size) = size {
                tree.content(number)?.resize(usize::try_from(size).map_err(|_| Errno::EFBIG)?);
            }
            if let Some(mode) = mode {
                tree.node_mut(number)?.mode = mode.bits().into();
            }
            attributes(tree, number)
        });
        match changed {
            Ok(attributes) => reply.attr(&CACHED, &attributes),
            Err(errno) => reply.error(errno),
        }
    }

    fn mkdir(
        &self,
        _: &Request,
        INodeNo(parent): INodeNo,
        name: &OsStr,
        mode: Mode,
        umask: Mode,
        _: Owner,
        _: &[SecurityContext<'_>],
        reply: ReplyEntry,
    ) {
        let kind = Kind::Directory(Names::default());
        match self.change(0, |tree| tree.make(parent, name, kind, (mode - umask).bits().into())) {
            Ok(number) => self.entry(number, reply),
            Err(errno) => reply.error(errno),
        }
    }

    fn create(
        &self,
        _: &Request,
        INodeNo(parent): INodeNo,
        name: &OsStr,
        mode: Mode,
        umask: Mode,
        _: OpenFlags,
        _: bool,
        _: Owner,
        _: &[SecurityContext<'_>],
        reply: ReplyCreate,
    ) {
        let made = self.change(0, |tree| {
            let number =
                tree.make(parent, name, Kind::File(Content::default()), (mode - umask).bits().into())?;
            tree.opened(number)?;
            attributes(tree, number)
        });
        match made {
            Ok(attributes) => {
                reply.created(&CACHED, &attributes, Generation(0), FileHandle(0), FopenFlags::empty())
            }
            Err(errno) => reply.error(errno),
        }
    }

    fn unlink(&self, _: &Request, INodeNo(parent): INodeNo, name: &OsStr, reply: ReplyEmpty) {
        // Removing files works on a full disk too.
        answered(self.control.tree().remove(parent, name, false), reply);
    }

    fn rmdir(&self, _: &Request, INodeNo(parent): INodeNo, name: &OsStr, reply: ReplyEmpty) {
        answered(self.control.tree().remove(parent, name, true), reply);
    }

    fn rename(
        &self,
        _: &Request,
        INodeNo(parent): INodeNo,
        name: &OsStr,
        INodeNo(new_parent): INodeNo,
        new_name: &OsStr,
        flags: RenameFlags,
        _: Option<Owner>,
        reply: ReplyEmpty,
    ) {
        let renamed = match flags.bits() {
            0 => self.change(0, |tree| tree.rename((parent, name), (new_parent, new_name))),
            _ => Err(Errno::EINVAL),
        };
        answered(renamed, reply);
    }

    fn open(&self, _: &Request, INodeNo(number): INodeNo, _: OpenFlags, _: bool, reply: ReplyOpen) {
        match self.control.tree().opened(number) {
            Ok(()) => reply.opened(FileHandle(0), FopenFlags::empty()),
            Err(errno) => reply.error(errno),
        }
    }

    fn release(
        &self,
        _: &Request,
        INodeNo(number): INodeNo,
        _: FileHandle,
        _: OpenFlags,
        _: Option<LockOwner>,
        _: bool,
        reply: ReplyEmpty,
    ) {
        self.control.tree().released(number);
        reply.ok();
    }

    fn read(
        &self,
        _: &Request,
        INodeNo(number): INodeNo,
        _: FileHandle,
        offset: u64,
        size: u32,
        _: OpenFlags,
        _: Option<LockOwner>,
        reply: ReplyData,
    ) {
        let mut tree = self.control.tree();
        let content = place(offset).and_then(|from| Ok((tree.content(number)?, from)));
        match content {
            Ok((content, from)) => reply.data(content.read(from, size as usize)),
            Err(errno) => reply.error(errno),
        }
    }

    fn write(
        &self,
        _: &Request,
        INodeNo(number): INodeNo,
        _: FileHandle,
        offset: u64,
        bytes: &[u8],
        _: WriteFlags,
        _: OpenFlags,
        _: Option<LockOwner>,
        reply: ReplyWrite,
    ) {
        let written = self.change(bytes.len() as u64, |tree| {
            tree.content(number)?.write(place(offset)?, bytes);
            Ok(())
        });
        match (written, u32::try_from(bytes.len())) {
            (Ok(()), Ok(length)) => reply.written(length),
            (Ok(()), Err(_)) => reply.error(Errno::EINVAL),
            (Err(errno), _) => reply.error(errno),
        }
    }

    fn fsync(&self, _: &Request, INodeNo(number): INodeNo, _: FileHandle, _: bool, reply: ReplyEmpty) {
        answered(self.sync(number), reply);
    }

    fn fsyncdir(&self, _: &Request, INodeNo(number): INodeNo, _: FileHandle, _: bool, reply: ReplyEmpty) {
        answered(self.sync(number), reply);
    }

    fn readdir(
        &self,
        _: &Request,
        INodeNo(number): INodeNo,
        _: FileHandle,
        offset: u64,
        mut reply: ReplyDirectory,
    ) {
        let tree = self.control.tree();
        let (names, from) = match tree.names(number).and_then(|names| Ok((names, place(offset)?))) {
            Ok(found) => found,
            Err(errno) => return reply.error(errno),
        };
        let own =
            [(number, FileType::Directory, OsStr::new(".")), (ROOT, FileType::Directory, OsStr::new(".."))];
        let others = names.now.iter().map(|(name, number)| {
            let is_file = tree.node(*number).is_ok_and(|node| matches!(node.kind, Kind::File(_)));
            let kind = if is_file { FileType::RegularFile } else { FileType::Directory };
            (*number, kind, name.as_os_str())
        });
        for (next, (number, kind, name)) in (1_u64..).zip(own.into_iter().chain(others)).skip(from) {
            if reply.add(INodeNo(number), next, kind, name) {
                break;
            }
        }
        reply.ok();
    }

    fn statfs(&self, _: &Request, _: INodeNo, reply: ReplyStatfs) {
        let blocks = self.control.bytes_max / u64::from(BLOCK);
        let used = self.control.tree().used().div_ceil(u64::from(BLOCK));
        let free = if self.control.trouble().is_full { 0 } else { blocks.saturating_sub(used) };
        reply.statfs(blocks, free, free, 1 << 20, 1 << 20, BLOCK, 255, BLOCK);
    }
}
