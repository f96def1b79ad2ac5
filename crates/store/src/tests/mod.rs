//! Tests that need private items: openraft's storage tests, power cuts, planted bugs, damage.

mod batches;
mod cut_tail;
mod damage;
mod interleavings;
mod life;
mod marks;
mod on_disk;
mod power_cut;
mod quiet;
mod snapshots;
mod suite;
mod support;
