//! A simulated validator. It runs on a thread inside a host until it is killed, and can be started again.

use std::thread::JoinHandle;

use interlock_testkit::lab::Host;
use tokio::sync::watch;

use crate::error::ChaosError;

/// The behavior of a validator while it runs. If the validator is killed, this future is dropped, which closes its
/// sockets.
pub(crate) trait Life: Send + 'static {
    /// Name of its thread.
    fn name(&self) -> String;

    /// Never returns.
    fn live(&self) -> impl Future<Output = ()>;
}

/// A running validator. Dropping it ends it.
#[derive(Debug)]
pub(crate) struct Validator {
    is_up: watch::Sender<bool>,
    thread: Option<JoinHandle<()>>,
}

impl Validator {
    /// Starts it inside `host`.
    pub(crate) fn start(host: &Host, life: impl Life) -> Result<Self, ChaosError> {
        let (is_up, mut up) = watch::channel(true);
        let host = host.clone();
        let thread = std::thread::Builder::new().name(life.name()).spawn(move || {
            // A socket belongs to the namespace of the thread that opens it, so everything happens on this thread.
            host.enter().expect("a namespace of ours can be entered");
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
            runtime.expect("a runtime on one thread needs nothing").block_on(run(&life, &mut up));
        });
        Ok(Self { is_up, thread: Some(thread.map_err(ChaosError::Thread)?) })
    }

    /// Kills the validator: its sockets close, and it stops listening.
    pub(crate) fn kill(&self) {
        self.is_up.send_replace(false);
    }

    pub(crate) fn revive(&self) {
        self.is_up.send_replace(true);
    }
}

impl Drop for Validator {
    fn drop(&mut self) {
        self.is_up.send_replace(false);
        // Without a sender, the thread knows that it will not be started again.
        self.is_up = watch::channel(false).0;
        if let Some(thread) = self.thread.take() {
            // If the thread panicked, the panic was already printed.
            let _ended = thread.join();
        }
    }
}

async fn run(life: &impl Life, up: &mut watch::Receiver<bool>) {
    while up.wait_for(|is_up| *is_up).await.is_ok() {
        let mut down = up.clone();
        tokio::select! {
            () = life.live() => {}
            // This also ends when the owner is gone. Dropping the other future closes the sockets.
            _ = down.wait_for(|is_up| !*is_up) => {}
        }
    }
}
