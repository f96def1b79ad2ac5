//! Runs each model. One program, because each would optimize the generic code of the model checker again.
#![allow(clippy::print_stdout, reason = "bounds and counts belong to the result; `--nocapture` shows them")]

mod follower_commit;
mod identity;
mod planted;
mod restore;
mod worlds;
