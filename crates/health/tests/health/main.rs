//! Tests of the judgment, with a clock that only the test changes.
#![allow(clippy::unwrap_used, reason = "a test")]

mod cluster;
mod ethereum;
mod expiry;
mod fleet;
mod keys;
mod manual;
mod pager;
mod probes;
mod real_causes;
mod stops;
mod world;
