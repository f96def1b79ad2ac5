//! Runs blocking work for an async task.

use tokio::task::JoinError;

/// Runs `work` on a thread that may block, and waits for it.
pub async fn blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Result<T, JoinError> {
    tokio::task::spawn_blocking(work).await
}

/// Like [`crate::blocking()`], for a caller that only reports a failure. The error of `work` and its panic are both a
/// text.
pub async fn try_blocking<T: Send + 'static, E: ToString>(
    work: impl FnOnce() -> Result<T, E> + Send + 'static,
) -> Result<T, String> {
    let done = crate::blocking(move || work().map_err(|error| error.to_string())).await;
    done.map_err(|error| error.to_string())?
}
