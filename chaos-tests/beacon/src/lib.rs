//! A beacon node for tests: it gives duties to real validator clients, and judges what they publish.
//!
//! There is no chain behind it. Each slot has an invented head, and nodes with different numbers disagree about it.

mod api;
mod block;
mod interop;
mod judge;
mod network;

pub use api::BeaconNode;
pub use interop::InteropKey;
pub use judge::{Judge, Verdict};
pub use network::{Duty, SLOTS_PER_EPOCH, TestNetwork, Work};
