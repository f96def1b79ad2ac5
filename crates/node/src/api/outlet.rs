//! The sending end of a stream whose reader may stop reading.
//!
//! While a task waits for the reader, applied entries stay in memory for it. So the wait is limited. After that, the
//! stream ends with an error that gives the reason.

use std::time::Duration;
use tokio::sync::mpsc::{self, OwnedPermit, error::SendTimeoutError};
use tokio_stream::wrappers::ReceiverStream;
use tonic::Status;

/// How long a reader with a full buffer may read nothing.
const UNREAD_MAX: Duration = Duration::from_secs(10);

pub(super) type Events<T> = ReceiverStream<Result<T, Status>>;

pub(super) struct EventSender<T> {
    events: mpsc::Sender<Result<T, Status>>,
    /// Reserved for the reason why the stream ends, even if the buffer is full.
    last: Option<OwnedPermit<Result<T, Status>>>,
}

pub(super) struct Gone;

impl<T: Send + 'static> EventSender<T> {
    /// Creates a stream. At most `waiting_max` events may wait for the reader.
    pub(super) fn new(waiting_max: usize) -> (Self, Events<T>) {
        let (events, out) = mpsc::channel(waiting_max + 1);
        let last = events.clone().try_reserve_owned().ok();
        (Self { events, last }, ReceiverStream::new(out))
    }

    pub(super) async fn send(&mut self, event: T) -> Result<(), Gone> {
        match self.events.send_timeout(Ok(event), UNREAD_MAX).await {
            Ok(()) => Ok(()),
            Err(SendTimeoutError::Closed(_)) => Err(Gone),
            Err(SendTimeoutError::Timeout(_)) => {
                let text = format!("this stream was not read for {UNREAD_MAX:?}: open it again");
                self.end(Status::resource_exhausted(text));
                Err(Gone)
            }
        }
    }

    /// Ends the stream with this reason. Only the first call has an effect.
    pub(super) fn end(&mut self, why: Status) {
        if let Some(last) = self.last.take() {
            last.send(Err(why));
        }
    }

    pub(super) fn gone(&self) -> impl Future<Output = ()> + Send + use<T> {
        let events = self.events.clone();
        async move { events.closed().await }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::StreamExt as _;
    use tokio::time::{Instant, timeout};

    const WAITING_MAX: u32 = 3;

    /// Bug: such a stream waited forever, and kept thousands of applied entries in memory.
    #[tokio::test(start_paused = true)]
    async fn a_stream_that_is_not_read_ends_and_says_why() {
        let (mut outlet, mut out) = EventSender::new(WAITING_MAX as usize);
        let started = Instant::now();
        for event in 0..WAITING_MAX {
            assert!(outlet.send(event).await.is_ok());
        }
        assert_eq!(started.elapsed(), Duration::ZERO);
        let sent = timeout(2 * UNREAD_MAX, outlet.send(WAITING_MAX)).await;
        assert!(matches!(sent, Ok(Err(Gone))) && started.elapsed() >= UNREAD_MAX);
        drop(outlet);
        for event in 0..WAITING_MAX {
            assert_eq!(out.next().await.unwrap().unwrap(), event);
        }
        let why = out.next().await.unwrap().unwrap_err();
        assert!(why.message().contains("was not read for 10s"), "{why}");
        assert!(out.next().await.is_none());
    }

    #[tokio::test(start_paused = true)]
    async fn a_reader_that_is_only_slow_reads_everything() {
        let (mut outlet, mut out) = EventSender::new(WAITING_MAX as usize);
        let writing = tokio::spawn(async move {
            for event in 0..10 {
                assert!(outlet.send(event).await.is_ok());
            }
        });
        for event in 0..10 {
            tokio::time::sleep(UNREAD_MAX / 2).await;
            assert_eq!(out.next().await.unwrap().unwrap(), event);
        }
        assert!(out.next().await.is_none());
        writing.await.unwrap();
    }
}
