//! Requests of a node: which are refused, which payloads are equal, and whether the requesting node accepts the reply.

#![allow(clippy::unwrap_used, reason = "a test stops at the first surprise")]

mod bare_extension;
mod build;
mod chains;
mod cosigned;
mod payload;
mod replies;
mod requests;
