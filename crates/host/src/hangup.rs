//! The signal that tells a process to read its files again.

use std::io;
use tokio::signal::unix::{Signal, SignalKind, signal};

/// SIGHUP signals since this was created. By default, and on a simulated host, none ever arrives.
#[derive(Debug, Default)]
pub struct Hangup(Option<Signal>);

impl Hangup {
    /// Listens for SIGHUP. From then on, the signal does not end the process.
    pub fn listen() -> io::Result<Hangup> {
        #[cfg(feature = "simulation")]
        if crate::simulation::is_inside() {
            return Ok(Hangup::default());
        }
        signal(SignalKind::hangup()).map(|signal| Hangup(Some(signal)))
    }

    /// Waits for the next signal.
    pub async fn received(&mut self) {
        let Some(signal) = &mut self.0 else { return std::future::pending().await };
        signal.recv().await;
    }
}
