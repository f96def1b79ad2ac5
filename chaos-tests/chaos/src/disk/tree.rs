//! Files and directories by number: the current names, and those that remain after a power cut.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::{OsStr, OsString};

use fuser::Errno;

use super::content::{Content, Keep};

/// The number of the root, fixed by FUSE.
pub(super) const ROOT: u64 = 1;

/// A file or a directory.
#[derive(Debug)]
pub(super) struct Node {
    pub(super) kind: Kind,
    pub(super) mode: u32,
    /// Number of open handles.
    opened: u64,
}

/// Whether it is a file or a directory, with its content.
#[derive(Debug)]
pub(super) enum Kind {
    File(Content),
    Directory(Names),
}

/// What a directory names.
#[derive(Debug, Clone, Default)]
pub(super) struct Names {
    pub(super) now: BTreeMap<OsString, u64>,
    durable: BTreeMap<OsString, u64>,
}

/// The whole disk.
#[derive(Debug)]
pub(super) struct Tree {
    nodes: BTreeMap<u64, Node>,
    next: u64,
}

impl Default for Tree {
    fn default() -> Self {
        let root = Node { kind: Kind::Directory(Names::default()), mode: 0o755, opened: 0 };
        Self { nodes: BTreeMap::from([(ROOT, root)]), next: ROOT + 1 }
    }
}

impl Tree {
    pub(super) fn node(&self, number: u64) -> Result<&Node, Errno> {
        self.nodes.get(&number).ok_or(Errno::ENOENT)
    }

    pub(super) fn node_mut(&mut self, number: u64) -> Result<&mut Node, Errno> {
        self.nodes.get_mut(&number).ok_or(Errno::ENOENT)
    }

    pub(super) fn content(&mut self, number: u64) -> Result<&mut Content, Errno> {
        match &mut self.node_mut(number)?.kind {
            Kind::File(content) => Ok(content),
            Kind::Directory(_) => Err(Errno::EISDIR),
        }
    }

    pub(super) fn names(&self, number: u64) -> Result<&Names, Errno> {
        match &self.node(number)?.kind {
            Kind::Directory(names) => Ok(names),
            Kind::File(_) => Err(Errno::ENOTDIR),
        }
    }

    fn names_mut(&mut self, number: u64) -> Result<&mut Names, Errno> {
        match &mut self.node_mut(number)?.kind {
            Kind::Directory(names) => Ok(names),
            Kind::File(_) => Err(Errno::ENOTDIR),
        }
    }

    pub(super) fn find(&self, parent: u64, name: &OsStr) -> Result<u64, Errno> {
        self.names(parent)?.now.get(name).copied().ok_or(Errno::ENOENT)
    }

    /// Creates a file or a directory that does not exist yet.
    pub(super) fn make(&mut self, parent: u64, name: &OsStr, kind: Kind, mode: u32) -> Result<u64, Errno> {
        if self.names(parent)?.now.contains_key(name) {
            return Err(Errno::EEXIST);
        }
        let number = self.next;
        self.next += 1;
        self.nodes.insert(number, Node { kind, mode, opened: 0 });
        self.names_mut(parent)?.now.insert(name.to_owned(), number);
        Ok(number)
    }

    pub(super) fn remove(&mut self, parent: u64, name: &OsStr, is_directory: bool) -> Result<(), Errno> {
        let number = self.find(parent, name)?;
        match (&self.node(number)?.kind, is_directory) {
            (Kind::Directory(names), true) if !names.now.is_empty() => return Err(Errno::ENOTEMPTY),
            (Kind::Directory(_), false) => return Err(Errno::EISDIR),
            (Kind::File(_), true) => return Err(Errno::ENOTDIR),
            _ => {}
        }
        self.names_mut(parent)?.now.remove(name);
        Ok(())
    }

    pub(super) fn rename(&mut self, from: (u64, &OsStr), to: (u64, &OsStr)) -> Result<(), Errno> {
        let number = self.find(from.0, from.1)?;
        if let Ok(replaced) = self.find(to.0, to.1)
            && matches!(&self.node(replaced)?.kind, Kind::Directory(names) if !names.now.is_empty())
        {
            return Err(Errno::ENOTEMPTY);
        }
        self.names(to.0)?;
        self.names_mut(from.0)?.now.remove(from.1);
        self.names_mut(to.0)?.now.insert(to.1.to_owned(), number);
        Ok(())
    }

    pub(super) fn opened(&mut self, number: u64) -> Result<(), Errno> {
        self.node_mut(number)?.opened += 1;
        Ok(())
    }

    pub(super) fn released(&mut self, number: u64) {
        if let Ok(node) = self.node_mut(number) {
            node.opened = node.opened.saturating_sub(1);
        }
        self.forget_unreachable();
    }

    /// Makes a file's bytes, or a directory's names, durable.
    pub(super) fn sync(&mut self, number: u64) -> Result<(), Errno> {
        match &mut self.node_mut(number)?.kind {
            Kind::File(content) => content.sync(),
            Kind::Directory(names) => names.durable = names.now.clone(),
        }
        Ok(())
    }

    /// A sync that fails.
    pub(super) fn fail_sync(&mut self, number: u64) {
        if let Ok(Node { kind: Kind::File(content), .. }) = self.node_mut(number) {
            content.fail_sync();
        }
    }

    pub(super) fn settle(&mut self) {
        let all: Vec<u64> = self.nodes.keys().copied().collect();
        for number in all {
            // Each was just listed.
            let _there = self.sync(number);
        }
    }

    /// Cuts the power. A directory keeps either all or none of its new names: the journals of real file systems keep
    /// the order of changes, and a rename is never half done.
    pub(super) fn cut(&mut self, draw: u64) {
        let keep = Keep::drawn(draw);
        for (number, node) in &mut self.nodes {
            node.opened = 0;
            match &mut node.kind {
                Kind::File(content) => content.cut(draw ^ number, keep),
                Kind::Directory(names) if keep.keeps(draw, *number) => names.durable = names.now.clone(),
                Kind::Directory(names) => names.now = names.durable.clone(),
            }
        }
        self.forget_unreachable();
    }

    /// Bytes on the disk.
    pub(super) fn used(&self) -> u64 {
        let size = |node: &Node| match &node.kind {
            Kind::File(content) => content.size() as u64,
            Kind::Directory(_) => 0,
        };
        self.nodes.values().map(size).sum()
    }

    /// Removes nodes without a current name, a durable name or a handle.
    fn forget_unreachable(&mut self) {
        let mut named: BTreeSet<u64> = BTreeSet::from([ROOT]);
        for node in self.nodes.values() {
            if let Kind::Directory(names) = &node.kind {
                named.extend(names.now.values().chain(names.durable.values()));
            }
        }
        self.nodes.retain(|number, node| node.opened > 0 || named.contains(number));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Draws that keep nothing, parts, or all of the unsynced data.
    const NOTHING: u64 = 0;
    const ALL: u64 = 7;

    fn file() -> Kind {
        Kind::File(Content::default())
    }

    fn names(tree: &Tree) -> Vec<String> {
        let names = &tree.names(ROOT).unwrap().now;
        names.keys().map(|name| name.to_string_lossy().into_owned()).collect()
    }

    #[test]
    fn a_synced_file_without_a_synced_name_is_lost() {
        for (draw, expected) in [(NOTHING, vec![]), (ALL, vec!["a"])] {
            let mut tree = Tree::default();
            let number = tree.make(ROOT, "a".as_ref(), file(), 0o600).unwrap();
            tree.content(number).unwrap().write(0, b"x");
            tree.sync(number).unwrap();
            tree.cut(draw);
            assert_eq!(names(&tree), expected);
        }
    }

    #[test]
    fn a_rename_without_a_sync_of_its_directory_did_not_happen() {
        let mut tree = Tree::default();
        for name in ["new", "old"] {
            let number = tree.make(ROOT, name.as_ref(), file(), 0o600).unwrap();
            tree.content(number).unwrap().write(0, name.as_bytes());
            tree.sync(number).unwrap();
        }
        tree.sync(ROOT).unwrap();
        tree.rename((ROOT, "new".as_ref()), (ROOT, "old".as_ref())).unwrap();
        assert_eq!(names(&tree), ["old"]);
        tree.cut(NOTHING);
        assert_eq!(names(&tree), ["new", "old"]);
        let old = tree.find(ROOT, "old".as_ref()).unwrap();
        assert_eq!(tree.content(old).unwrap().read(0, 9), b"old");
        tree.remove(ROOT, "old".as_ref(), false).unwrap();
        tree.sync(ROOT).unwrap();
        tree.cut(NOTHING);
        assert_eq!(names(&tree), ["new"]);
        assert_eq!(tree.nodes.len(), 2, "what nobody can reach is forgotten");
    }

    #[test]
    fn a_file_without_a_name_lives_as_long_as_it_is_open() {
        let mut tree = Tree::default();
        let number = tree.make(ROOT, "a".as_ref(), file(), 0o600).unwrap();
        tree.opened(number).unwrap();
        tree.remove(ROOT, "a".as_ref(), false).unwrap();
        tree.released(ROOT);
        assert!(tree.node(number).is_ok());
        tree.released(number);
        assert_eq!(tree.node(number).err(), Some(Errno::ENOENT));
    }

    #[test]
    fn what_cannot_be_is_refused_as_by_any_file_system() {
        let mut tree = Tree::default();
        let directory = tree.make(ROOT, "d".as_ref(), Kind::Directory(Names::default()), 0o700).unwrap();
        let file_in_it = tree.make(directory, "f".as_ref(), file(), 0o600).unwrap();
        assert_eq!(tree.make(ROOT, "d".as_ref(), file(), 0o600), Err(Errno::EEXIST));
        assert_eq!(tree.remove(ROOT, "d".as_ref(), true), Err(Errno::ENOTEMPTY));
        assert_eq!(tree.remove(directory, "f".as_ref(), true), Err(Errno::ENOTDIR));
        assert_eq!(tree.find(file_in_it, "x".as_ref()), Err(Errno::ENOTDIR));
        assert_eq!(tree.content(directory).err(), Some(Errno::EISDIR));
    }
}
