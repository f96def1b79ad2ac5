//! Connections for the HTTPS server. Admission control has checked their certificates.

use crate::api::admission::{AcceptedConnection, CallerInfo};
use axum::serve::Listener;
use interlock_telemetry::http::Answering;
use std::io;
use tokio::sync::mpsc;

/// Takes the connections from admission control, one at a time.
pub(super) struct Secure(pub(super) mpsc::Receiver<AcceptedConnection>);

impl Listener for Secure {
    type Io = Answering<AcceptedConnection>;
    type Addr = CallerInfo;

    async fn accept(&mut self) -> (Answering<AcceptedConnection>, CallerInfo) {
        // If admission control has ended, this server ends with it.
        let Some(connection) = self.0.recv().await else { return std::future::pending().await };
        let caller = connection.watch.info.clone();
        (Answering::counted(connection), caller)
    }

    fn local_addr(&self) -> io::Result<CallerInfo> {
        Err(io::ErrorKind::Unsupported.into())
    }
}
