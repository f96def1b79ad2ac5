//! Ethereum: sign requests of every type, fork and form.

#![allow(clippy::unwrap_used, reason = "a test stops at the first surprise")]

mod ethereum_vectors;
mod forks;
mod forms;
mod lenient;
mod requests;
