//! Clients with simulated guard nodes, whose answers each test chooses.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod approvals;
mod leases;
mod many_keys;
mod members;
mod operators;
mod outcomes;
mod scripted;
mod session_messages;
mod sessions;
mod together;
mod values;
mod windows;
