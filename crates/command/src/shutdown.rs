//! What ends a long-running process: a signal, or, with `--end-with-stdin`, the end of the process that started it.

use std::io::Read as _;
use std::time::Duration;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::oneshot;

/// From now on SIGHUP does not end this process. A service can be reloaded while it is still starting, and must not
/// stop. Call this before the service reads its files for the first time.
pub fn survive_hangup() -> Result<(), std::io::Error> {
    // The handler stays installed after its receiver is dropped.
    signal(SignalKind::hangup()).map(drop)
}

/// Waits for a signal, or for the end of stdin. Returns which of them came.
pub async fn wait_for_shutdown(end_with_stdin: bool) -> Result<&'static str, std::io::Error> {
    let mut terminate = signal(SignalKind::terminate())?;
    let mut interrupt = signal(SignalKind::interrupt())?;
    let closed = async { if end_with_stdin { stdin_closed().await } else { std::future::pending().await } };
    tokio::select! {
        _ = terminate.recv() => Ok("SIGTERM"),
        _ = interrupt.recv() => Ok("SIGINT"),
        () = closed => Ok("the end of stdin"),
    }
}

/// Ends this process with `code` if it still runs after `limit`. A disk that hangs can block the one thread of a guard
/// node. Then no other code of the node can end it.
pub fn end_within(limit: Duration, code: i32) {
    let waiting = std::thread::Builder::new().spawn(move || {
        std::thread::sleep(limit);
        std::process::exit(code);
    });
    // If the system gives no thread, the service manager kills the process a little later.
    drop(waiting);
}

/// Reads on a thread of its own: a task that reads stdin would keep the runtime from ending.
async fn stdin_closed() {
    let (closed, when_closed) = oneshot::channel::<()>();
    std::thread::spawn(move || {
        let mut ignored = [0; 64];
        // An error means the same as the end of stdin.
        while matches!(std::io::stdin().read(&mut ignored), Ok(count) if count > 0) {}
        drop(closed);
    });
    // The thread sends nothing. It drops the sender when stdin ends.
    let _dropped = when_closed.await;
}
