//! The signal that tells a process to read its files again.

use std::io;
use tokio::signal::unix::{Signal, SignalKind, signal};

/// SIGHUP signals since this was created. By default, none ever arrives.
#[derive(Debug, Default)]
pub struct Hangup(Option<Signal>);

impl Hangup {
    /// Listens for SIGHUP. From then on, the signal does not end the process.
    pub fn listen() -> io::Result<Hangup> {
        signal(SignalKind::hangup()).map(|signal| Hangup(Some(signal)))
    }

    /// Waits for the next signal.
    pub async fn received(&mut self) {
        let Some(signal) = &mut self.0 else { return std::future::pending().await };
        signal.recv().await;
    }
}
