//! What a replay of old log entries needs, and nothing else.
//!
//! Each release must get the same state from a log, so this code never changes a verdict. Only the files that apply a
//! command may call it, and `cargo xtask tidy` checks that. `tests/rules/replay.rs` has recorded logs of each version.

pub(crate) mod quarantine;
mod versions;

pub(crate) use versions::{FIRST_VERSION, check_known, rules_of};
