//! The jobs of a worker, in order. Sending never waits. The worker waits, and can limit its wait.

use crate::Mutex;
use std::collections::VecDeque;
use std::sync::{Arc, Condvar, PoisonError};
use std::time::{Duration, Instant};

/// The sending side.
#[derive(Debug)]
pub struct Sender<T>(Arc<Queue<T>>);

/// The worker's side.
#[derive(Debug)]
pub struct Mailbox<T>(Arc<Queue<T>>);

/// The queue between the senders and a thread.
#[derive(Debug)]
struct Queue<T> {
    inner: Mutex<Inner<T>>,
    changed: Condvar,
}

#[derive(Debug)]
struct Inner<T> {
    jobs: VecDeque<T>,
    /// Whether the other side still exists.
    open: bool,
    worker: Activity,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Activity {
    Works,
    /// The worker waits with a time limit, so it will check the queue soon.
    WaitsForAWhile,
    Waits,
}

impl<T> Queue<T> {
    fn send(&self, job: T, urgent: bool) -> Result<(), T> {
        let mut inner = self.inner.lock();
        if !inner.open {
            return Err(job);
        }
        inner.jobs.push_back(job);
        let must_wake = match inner.worker {
            Activity::Works => false,
            Activity::WaitsForAWhile => urgent,
            Activity::Waits => true,
        };
        drop(inner);
        if must_wake {
            self.changed.notify_one();
        }
        Ok(())
    }

    fn next(&self, until: Option<Instant>) -> Result<T, Silence> {
        let mut inner = self.inner.lock();
        let mut quiet = false;
        loop {
            inner.worker = Activity::Works;
            if let Some(job) = inner.jobs.pop_front() {
                return Ok(job);
            }
            if !inner.open || quiet {
                return Err(if inner.open { Silence::Quiet } else { Silence::Gone });
            }
            let Some(until) = until else {
                inner.worker = Activity::Waits;
                inner = self.changed.wait(inner).unwrap_or_else(PoisonError::into_inner);
                continue;
            };
            inner.worker = Activity::WaitsForAWhile;
            let patience = until.saturating_duration_since(Instant::now());
            let waited = self.changed.wait_timeout(inner, patience).unwrap_or_else(PoisonError::into_inner);
            (inner, quiet) = (waited.0, waited.1.timed_out());
        }
    }

    fn close(&self) {
        self.inner.lock().open = false;
        self.changed.notify_one();
    }
}

impl<T> Drop for Sender<T> {
    fn drop(&mut self) {
        self.0.close();
    }
}

impl<T> Drop for Mailbox<T> {
    fn drop(&mut self) {
        self.0.close();
        // Drop the queued jobs, so that their senders get an error instead of waiting.
        let left = std::mem::take(&mut self.0.inner.lock().jobs);
        drop(left);
    }
}

/// Why the worker got no job.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Silence {
    /// No job arrived within the time limit.
    Quiet,
    /// There will be no more jobs, because every sender is gone.
    Gone,
}

/// Creates a mailbox for a [`crate::Worker`].
pub fn mailbox<T>() -> (Sender<T>, Mailbox<T>) {
    let inner = Inner { jobs: VecDeque::new(), open: true, worker: Activity::Works };
    let queue = Arc::new(Queue { inner: Mutex::new(inner), changed: Condvar::new() });
    (Sender(Arc::clone(&queue)), Mailbox(queue))
}

impl<T> Sender<T> {
    /// Sends `job`. Returns it if the worker is gone.
    pub fn send(&self, job: T) -> Result<(), T> {
        self.0.send(job, true)
    }

    /// Like [`Self::send`], for a job that is not urgent: it does not wake a worker that will check its queue soon
    /// anyway.
    pub fn send_lazily(&self, job: T) -> Result<(), T> {
        self.0.send(job, false)
    }
}

impl<T> Mailbox<T> {
    /// Waits for the next job; `None` if there will be none. This blocks the worker's thread.
    pub async fn next(&mut self) -> Option<T> {
        self.0.next(None).ok()
    }

    /// Like [`Mailbox::next`], but waits at most for `patience`.
    pub async fn next_within(&mut self, patience: Duration) -> Result<T, Silence> {
        self.0.next(Some(Instant::now() + patience))
    }

    /// The next job, if there is one now.
    pub fn at_hand(&mut self) -> Option<T> {
        self.0.inner.lock().jobs.pop_front()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::executor::block_on;

    #[test]
    fn jobs_come_in_order_and_the_end_after_the_last() {
        let (sender, mut mailbox) = mailbox();
        for job in 0..3 {
            sender.send(job).unwrap();
        }
        assert_eq!(block_on(mailbox.next()), Some(0));
        assert_eq!(mailbox.at_hand(), Some(1));
        drop(sender);
        assert_eq!(block_on(mailbox.next_within(Duration::ZERO)), Ok(2));
        assert_eq!(block_on(mailbox.next_within(Duration::from_secs(60))), Err(Silence::Gone));
        assert_eq!(block_on(mailbox.next()), None);
    }

    #[test]
    fn silence_is_told_and_a_worker_that_is_gone_too() {
        let (sender, mut mailbox) = mailbox();
        assert_eq!(block_on(mailbox.next_within(Duration::ZERO)), Err(Silence::Quiet));
        assert_eq!(mailbox.at_hand(), None);
        drop(mailbox);
        assert_eq!(sender.send(7), Err(7));
    }

    #[test]
    fn a_job_that_was_not_taken_ends_with_the_worker() {
        let (sender, mailbox) = mailbox();
        let (done, waits) = std::sync::mpsc::channel::<()>();
        sender.send(done).unwrap();
        drop(mailbox);
        let heard = waits.recv_timeout(Duration::from_secs(60));
        assert_eq!(
            heard,
            Err(std::sync::mpsc::RecvTimeoutError::Disconnected),
            "nobody will do it, and says so"
        );
    }

    /// Shown by the order of the jobs: the urgent job wakes the worker, which finds the lazy job before it.
    #[test]
    fn a_lazy_job_keeps_its_place_and_wakes_only_a_worker_that_would_sleep_on() {
        let (sender, mut mailbox) = mailbox();
        let (seen, sees) = std::sync::mpsc::channel();
        let worker = std::thread::spawn(move || {
            while let Ok(job) = block_on(mailbox.next_within(Duration::from_secs(3600))) {
                seen.send(job).unwrap();
            }
            // The sender is gone, so a wait without a limit also ends.
            assert_eq!(block_on(mailbox.next()), None);
        });
        while sender.0.inner.lock().worker != Activity::WaitsForAWhile {
            std::thread::yield_now();
        }
        sender.send_lazily(1).unwrap();
        assert_eq!(
            sees.recv_timeout(Duration::from_millis(20)),
            Err(std::sync::mpsc::RecvTimeoutError::Timeout)
        );
        sender.send(2).unwrap();
        assert_eq!((sees.recv().unwrap(), sees.recv().unwrap()), (1, 2));
        drop(sender);
        worker.join().unwrap();

        let (sender, mut mailbox) = super::mailbox();
        let worker = std::thread::spawn(move || block_on(mailbox.next()));
        while sender.0.inner.lock().worker != Activity::Waits {
            std::thread::yield_now();
        }
        sender.send_lazily(3).unwrap();
        assert_eq!(worker.join().unwrap(), Some(3));
    }
}
