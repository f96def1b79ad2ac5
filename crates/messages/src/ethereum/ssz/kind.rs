//! The kinds of values. The tables of containers consist of them.

use super::tree::Width;

/// The kind of a value in JSON. It determines how the value is hashed.
#[derive(Debug)]
pub(in crate::ethereum) enum Kind {
    Boolean,
    Uint64,
    Uint256,
    /// Exactly this many bytes.
    Bytes(usize),
    /// Any number of bytes up to a limit.
    ByteList(Limit),
    /// Exactly this many bits.
    Bitvector(Size),
    /// Any number of bits up to a limit. One more bit marks the end.
    Bitlist(Limit),
    /// Exactly this many elements.
    Vector(&'static Self, usize),
    /// Any number of elements up to a limit.
    List(&'static Self, Limit),
    /// Named fields.
    Container(&'static [Field]),
    /// Named fields in a progressive tree (EIP-7495).
    ProgressiveContainer(&'static [Field]),
    /// Read, but not hashed: a value next to the signed content.
    Beside(&'static Self),
}

/// Name and kind, in the order of the specification.
pub(in crate::ethereum) type Field = (&'static str, Kind);

/// A root, or any other 32 bytes.
pub(in crate::ethereum) const ROOT: Kind = Kind::Bytes(32);

/// Most elements of a list. This also determines the width of its tree.
#[derive(Clone, Copy, Debug)]
pub(in crate::ethereum) enum Limit {
    AtMost(Size),
    /// As many as fit into a body, in a progressive tree (EIP-7916).
    Progressive,
}

/// A number that may depend on the preset.
#[derive(Clone, Copy, Debug)]
pub(in crate::ethereum) struct Size {
    /// In the presets `mainnet` and `gnosis`.
    pub(in crate::ethereum) mainnet: usize,
    /// In the preset `minimal`, which test networks use.
    pub(in crate::ethereum) minimal: usize,
}

/// At most this many in every preset.
pub(in crate::ethereum) const fn at_most(elements: usize) -> Limit {
    Limit::AtMost(Size { mainnet: elements, minimal: elements })
}

/// Which of the two sizes counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::ethereum) enum Sizes {
    /// Those of live networks.
    Mainnet,
    /// Those of small test networks.
    Minimal,
}

impl Size {
    pub(super) fn of(self, sizes: Sizes) -> usize {
        match sizes {
            Sizes::Mainnet => self.mainnet,
            Sizes::Minimal => self.minimal,
        }
    }
}

impl Limit {
    /// Most elements; `None` without a limit.
    pub(super) fn of(self, sizes: Sizes) -> Option<usize> {
        match self {
            Self::AtMost(size) => Some(size.of(sizes)),
            Self::Progressive => None,
        }
    }

    /// Width of the tree, if `per_leaf` elements fill a leaf.
    pub(super) fn width(self, sizes: Sizes, per_leaf: usize) -> Width {
        self.of(sizes).map_or(Width::Progressive, |limit| Width::Leaves(limit.div_ceil(per_leaf)))
    }
}
