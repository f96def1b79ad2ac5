//! Runs blocking work for an async task.

use tokio::task::JoinError;

/// Runs `work` on a thread that may block, and waits for it. In a simulation, it runs as a task that takes the time of
/// the disk, because a thread would end at a different time in each run.
pub async fn blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Result<T, JoinError> {
    #[cfg(feature = "simulation")]
    if crate::simulation::is_inside() {
        let work = async move {
            crate::simulation::work_takes_time().await;
            work()
        };
        return tokio::spawn(work).await;
    }
    tokio::task::spawn_blocking(work).await
}

/// Like [`blocking`], for a caller that only reports a failure. The error of `work` and its panic are both a text.
pub async fn try_blocking<T: Send + 'static, E: ToString>(
    work: impl FnOnce() -> Result<T, E> + Send + 'static,
) -> Result<T, String> {
    let done = blocking(move || work().map_err(|error| error.to_string())).await;
    done.map_err(|error| error.to_string())?
}
