//! Tests of the judgment, with a clock that only the test changes.

mod cluster;
mod keys;
mod manual;
mod probes;
mod world;
