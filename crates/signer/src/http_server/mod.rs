//! An HTTP server for signing protocols: connections, TLS, allowed hosts and limits. It knows no protocol.

mod https;
mod server;

pub(crate) use server::{Accept, Handler, Hosts, HttpRequest, Origins, Rejected, Reply, Server};

pub use https::HttpsError;
