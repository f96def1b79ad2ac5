//! Feeds damaged bytes to every parser of data from the network or from files.
//!
//! This crate has one target for each parser, start inputs, a seeded mutator, and the loop. It needs no instrumented
//! build, because the answers of the target guide it: an input that gets a new answer is kept and damaged further.
//!
//! Every target checks these invariants: no panic, no overflow, and an answer within a second. If a parser accepts an
//! input, it must write it and read it back unchanged.

mod corpus;
mod mutate;
mod run;
mod targets;

pub use corpus::{corpus_of, regressions_of};
pub use mutate::Random;
pub use run::{Find, Report, fuzz, try_one};
pub use targets::{TARGETS, Target};
