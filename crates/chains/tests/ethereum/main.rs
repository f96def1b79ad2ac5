//! Ethereum: sign requests, interchange files, and the conformance suite of EIP-3076.

#![allow(clippy::unwrap_used, reason = "a test stops at the first surprise")]

mod conformance;
mod ethereum_vectors;
mod files;
mod forks;
mod forms;
mod lenient;
mod requests;
mod streams;
