//! Limits the open connections of a port. Every port of a signer accepts its connections in this way.

use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// Pause after a failed accept.
const ACCEPT_PAUSE: Duration = Duration::from_millis(50);

/// The connections that a port may have open.
#[derive(Debug)]
pub struct Slots {
    free: Arc<Semaphore>,
    /// The log line after a failed accept.
    failure: &'static str,
}

/// One open connection. Dropping it allows another one.
#[derive(Debug)]
pub struct Slot {
    _taken: OwnedSemaphorePermit,
}

impl Slots {
    pub fn new(connections_max: usize, failure: &'static str) -> Self {
        Self { free: Arc::new(Semaphore::new(connections_max)), failure }
    }

    /// Waits for a free slot, and then for a connection. Meanwhile, clients wait in the backlog of the port.
    pub async fn accept<T, F: Future<Output = io::Result<T>>>(&self, accept: impl Fn() -> F) -> (T, Slot) {
        let taken = Arc::clone(&self.free).acquire_owned().await.expect("the semaphore is never closed");
        loop {
            match accept().await {
                Ok(connection) => return (connection, Slot { _taken: taken }),
                Err(error) => tracing::warn!(%error, "{}", self.failure),
            }
            tokio::time::sleep(ACCEPT_PAUSE).await;
        }
    }
}
