//! A network with only loopback, for programs of others: whatever their defaults are, they reach nothing.

use std::process::Command;

use crate::lab::error::LabError;
use crate::lab::namespace::Namespace;
use crate::process::run_to_end;

/// Runs `work` on another thread. Its sockets, threads and processes are in a new network.
///
/// # Errors
/// If this process may not create a network, or `work` panics.
pub fn with_only_loopback<T: Send>(work: impl FnOnce() -> T + Send) -> Result<T, LabError> {
    let inside = || {
        run_to_end(Command::new("ip").args(["link", "set", "lo", "up"]))
            .map_err(|error| LabError::Loopback { host: "loopback".to_owned(), reason: error.to_string() })?;
        Ok(work())
    };
    Namespace::create().and_then(|namespace| namespace.within(inside)).map_err(LabError::Namespace)?
}
