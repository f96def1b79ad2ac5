//! SSZ hash tree roots of values in JSON. Tables describe these values.
//!
//! Invariant: only values that a table describes are read, and nothing is stored on the way. So a body of many
//! megabytes needs no more memory than itself.

mod kind;
mod leaf;
mod member;
mod reader;
mod tree;

pub(super) use kind::{Kind, Limit, ROOT, Size, Sizes, at_most};
pub(super) use leaf::{Hex, Number, bytes_exactly};
pub(super) use member::Member;
pub(super) use reader::{Path, Reader};
pub(super) use tree::{Chunk, hash};
