//! The HTTP client for servers that are not part of Interlock: webhooks, collectors, the RPC of a chain, key stores.
//!
//! This crate has addresses, trust, and one exchange with its limits. The callers decide what to request, and how
//! often. An answer with an error status is an answer.
//!
//! Each exchange ends in time, even if the server sends byte by byte. The length of an answer is limited. The client
//! follows no redirect, and can use the proxy that the environment names. No error and no text of an address shows a
//! path, a header or a body, because each may be a secret.

mod blocking;
mod client;
mod proxy;
mod target;
mod trust;

pub use blocking::BlockingClient;
pub use client::{Answer, Client, HttpError, Request, Settings, secret_header};
pub use hyper::StatusCode;
pub use hyper::header;
pub use target::{Target, TargetError};
pub use trust::ClientCertificate;
