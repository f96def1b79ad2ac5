//! The client for a thread that may block.

use crate::client::{Answer, Client, HttpError, Request};
use std::io;
use tokio::runtime::{Builder, Runtime};

/// A client that blocks its thread during a request. Threads can share it. Do not use it in a task: tokio panics if a
/// task blocks like this.
#[derive(Debug)]
pub struct BlockingClient {
    client: Client,
    runtime: Runtime,
}

impl BlockingClient {
    /// Runs the exchanges of `client` on the calling thread.
    pub fn new(client: Client) -> io::Result<Self> {
        Ok(Self { client, runtime: Builder::new_current_thread().enable_all().build()? })
    }

    pub fn send(&self, request: Request) -> Result<Answer, HttpError> {
        self.runtime.block_on(self.client.send(request))
    }
}
