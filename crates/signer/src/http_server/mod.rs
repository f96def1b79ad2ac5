//! An HTTP server for signing protocols: connections, TLS, allowed hosts and limits. It knows no protocol.

mod https;
mod server;

pub(crate) use server::{Handler, Hosts, HttpRequest, Rejected, Reply, Server, stopped};

pub use https::HttpsError;
pub(crate) use https::fingerprints;
