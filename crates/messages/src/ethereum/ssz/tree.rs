//! The hash trees of SSZ: binary with a fixed width, and progressive (EIP-7916), which grows with its content.
//!
//! Leaves arrive one by one, and only one node per level is stored. So a long request needs more time, but never more
//! memory.

use sha2::{Digest as _, Sha256};
use std::sync::LazyLock;

/// One node or leaf.
pub(in crate::ethereum) type Chunk = [u8; 32];

/// Levels below the root of the widest tree. No body has enough bytes to fill it.
const DEPTH_MAX: usize = 40;

/// Roots of trees without content, by depth.
static EMPTY: LazyLock<[Chunk; DEPTH_MAX + 1]> = LazyLock::new(|| {
    let mut roots = [[0; 32]; DEPTH_MAX + 1];
    for depth in 1..=DEPTH_MAX {
        roots[depth] = hash(&roots[depth - 1], &roots[depth - 1]);
    }
    roots
});

/// The parent of two nodes.
pub(in crate::ethereum) fn hash(left: &Chunk, right: &Chunk) -> Chunk {
    Sha256::new().chain_update(left).chain_update(right).finalize().into()
}

pub(in crate::ethereum) fn number(number: u64) -> Chunk {
    let mut chunk = [0; 32];
    chunk[..8].copy_from_slice(&number.to_le_bytes());
    chunk
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Width {
    /// Wide enough for this many leaves, even if fewer come.
    Leaves(usize),
    /// A row of binary trees for 1, 4, 16 … leaves, as many as the content needs.
    Progressive,
}

/// A tree that is being filled.
pub(super) struct Tree {
    width: Width,
    /// The binary tree that takes the next leaf.
    open: Binary,
    /// Roots of the binary trees before it; empty unless the tree is progressive.
    full: Vec<Chunk>,
}

impl Tree {
    pub(super) fn new(width: Width) -> Self {
        let depth = match width {
            Width::Leaves(leaves) => leaves.max(1).next_power_of_two().trailing_zeros() as usize,
            Width::Progressive => 0,
        };
        Self { width, open: Binary::new(depth), full: Vec::new() }
    }

    /// Adds a leaf. The caller has checked that there is room: it counts the elements of a list, or the length of
    /// bytes.
    pub(super) fn push(&mut self, leaf: Chunk) {
        if self.width == Width::Progressive && self.open.is_full() {
            let next = Binary::new(self.open.depth + 2);
            self.full.push(std::mem::replace(&mut self.open, next).root());
        }
        self.open.push(leaf);
    }

    /// Adds bytes. The last leaf is filled up with zeros.
    pub(super) fn push_bytes(&mut self, bytes: &[u8]) {
        for part in bytes.chunks(32) {
            let mut leaf = [0; 32];
            leaf[..part.len()].copy_from_slice(part);
            self.push(leaf);
        }
    }

    pub(super) fn root(self) -> Chunk {
        match self.width {
            Width::Leaves(_) => self.open.root(),
            Width::Progressive => {
                let last = (self.open.leaves > 0).then(|| self.open.root());
                let trees = self.full.into_iter().chain(last);
                trees.rev().fold([0; 32], |after, tree| hash(&tree, &after))
            }
        }
    }
}

struct Binary {
    depth: usize,
    leaves: u64,
    /// The newest left child of each level. It counts only if the bit of its level is set in `leaves`.
    left: Vec<Chunk>,
}

impl Binary {
    fn new(depth: usize) -> Self {
        Self { depth, leaves: 0, left: Vec::new() }
    }

    fn is_full(&self) -> bool {
        self.leaves >> self.depth == 1
    }

    fn push(&mut self, leaf: Chunk) {
        debug_assert!(!self.is_full(), "a leaf beyond the width of its tree");
        let levels = self.leaves.trailing_ones() as usize;
        let node = self.left[..levels].iter().fold(leaf, |node, left| hash(left, &node));
        self.leaves += 1;
        match self.left.get_mut(levels) {
            Some(left) => *left = node,
            None => self.left.push(node),
        }
    }

    fn root(&self) -> Chunk {
        if self.is_full() {
            return self.left[self.depth];
        }
        // The right edge, from the first level where a node has no neighbor.
        let mut edge = None;
        for level in 0..self.depth {
            edge = match (self.leaves >> level & 1 == 1, edge) {
                (true, Some(right)) => Some(hash(&self.left[level], &right)),
                (true, None) => Some(hash(&self.left[level], &EMPTY[level])),
                (false, Some(left)) => Some(hash(&left, &EMPTY[level])),
                (false, None) => None,
            };
        }
        edge.unwrap_or(EMPTY[self.depth])
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The definition of a binary tree, without optimizations.
    fn plain(mut nodes: Vec<Chunk>, width: usize) -> Chunk {
        nodes.resize(width, [0; 32]);
        while nodes.len() > 1 {
            nodes = nodes.chunks(2).map(|pair| hash(&pair[0], &pair[1])).collect();
        }
        nodes[0]
    }

    fn plain_progressive(leaves: &[Chunk], width: usize) -> Chunk {
        if leaves.is_empty() {
            return [0; 32];
        }
        let (here, after) = leaves.split_at(width.min(leaves.len()));
        hash(&plain(here.to_vec(), width), &plain_progressive(after, width * 4))
    }

    #[test]
    fn leaves_that_come_one_by_one_give_the_defined_root() {
        for count in 0..=90 {
            let leaves: Vec<Chunk> = (1..=count).map(number).collect();
            let root = |width| {
                let mut tree = Tree::new(width);
                leaves.iter().for_each(|leaf| tree.push(*leaf));
                tree.root()
            };
            for width in [leaves.len(), 90, 128, 129] {
                let whole = width.max(1).next_power_of_two();
                assert_eq!(root(Width::Leaves(width)), plain(leaves.clone(), whole), "{count} of {width}");
            }
            assert_eq!(root(Width::Progressive), plain_progressive(&leaves, 1), "{count}");
        }
    }
}
