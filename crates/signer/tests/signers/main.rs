//! Tests of signers with fake guard nodes. A validator node sends requests over its socket.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod baker_requests;
mod doors;
mod drain;
mod enrolled;
mod ethereum;
mod health;
mod key_stores;
mod ml_dsa_keys;
mod programs;
mod rig;
mod secp256k1;
mod several;
mod sign_path;
mod slow_disk;
mod split;
mod start;
mod states;
mod stopped;
mod vault;
mod watched;
mod windows;
