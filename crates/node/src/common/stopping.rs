//! How tasks of this node end when the node stops.

use tokio::sync::watch;

/// Returns when the node stops. A dropped sender counts too: then the node no longer runs.
pub(crate) async fn stopped(mut stopping: watch::Receiver<bool>) {
    let _ = stopping.wait_for(|stopping| *stopping).await;
}

/// Runs a task until it ends or the node stops.
pub(crate) async fn until(stopping: watch::Receiver<bool>, task: impl Future<Output = String>) -> String {
    tokio::select! {
        ended = task => ended,
        () = stopped(stopping) => "stopped".to_owned(),
    }
}
