//! The API of Web3Signer for Ethereum validator clients, from a request to its answer.
//!
//! [`route()`] finds what a request wants. [`interlock_messages::ethereum::SignRequest`] reads the message to sign.
//! [`answer`] renders the result. Its status codes, content types and bodies are those of Web3Signer 26.10, because
//! clients use them to decide whether to retry. [`crate::http_server`] handles connections.

pub(crate) mod answer;
pub(crate) mod key_manager;
mod route;

pub(crate) use route::{Route, route};
