//! Starts, runs and stops a node.

#[cfg(test)]
mod idle_tests;
#[cfg(test)]
mod openraft_tests;
#[cfg(test)]
mod peers_tests;
mod running;
mod serving;
mod start;

pub use running::{RunningNode, StopError};
pub use start::{StartError, check_data, check_restart, check_start, start, start_on};
