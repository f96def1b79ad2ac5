//! Admission control: all checks between a socket and a handler.
//!
//! Each connection is counted and must finish its handshake in time. Then the owner of its certificate identifies the
//! caller. A table of all methods says which roles may call them. Each caller has limits for requests per second and
//! for open requests. Invariant: a request that is rejected here has reached no handler. It is certainly not committed,
//! and the error says so.
//!
//! Requests between guard nodes have no rate limit, because it could stop Raft. Handlers check roles again, so one
//! missing check is not enough. Rejected alternative: the limits of `tower`. They queue requests and do not know
//! callers.

mod accept;
mod access;
mod account;
mod admit;
mod body;
mod bucket;
pub(crate) mod caller;

pub(crate) use accept::{AcceptedConnection, Port};
pub(crate) use account::CallerInfo;
pub(crate) use admit::Admit;
