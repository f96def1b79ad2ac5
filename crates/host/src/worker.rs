//! A separate thread for work that blocks as long as the process runs.

use std::future::Future;
use std::io;
use std::thread::JoinHandle;
use std::time::Duration;

/// With this priority, it gets a tenth of the processor next to one busy normal thread. So it does not hold locks for
/// long.
#[cfg(target_os = "linux")]
const BACKGROUND_NICE: i32 = 10;

/// A worker. It continues to run if this is dropped.
#[derive(Debug)]
pub struct Worker(JoinHandle<()>);

impl Worker {
    /// Starts `work` on a thread with this name. It may block at any time.
    pub fn start(name: &str, work: impl Future<Output = ()> + Send + 'static) -> io::Result<Worker> {
        let thread = std::thread::Builder::new().name(name.to_owned());
        thread.spawn(move || futures::executor::block_on(work)).map(Worker)
    }

    /// Ends its present or next [`rest`].
    pub fn wake(&self) {
        self.0.thread().unpark();
    }

    /// Waits until the work has ended.
    pub fn join(self) -> std::thread::Result<()> {
        self.wake();
        self.0.join()
    }
}

/// How many workers can use all processors.
pub fn processors() -> usize {
    std::thread::available_parallelism().map_or(1, usize::from)
}

/// For a [`Worker`] with its own queue: call this before it writes its queue to disk. On a simulated host, this takes
/// time, as with a [`crate::Mailbox`]. On a real host, it returns immediately, because the write itself takes time.
pub async fn disk_takes_time() {}

/// Pauses a worker, so that the requests in the meantime wake it only once. Only for a [`Worker`], because it blocks
/// the thread. It can end early.
pub async fn rest(time: Duration) {
    std::thread::park_timeout(time);
}

/// Gives the calling thread, and those that it starts, a low priority. This is for work that is not urgent. If the
/// system refuses, the priority stays normal. Only for a [`Worker`].
pub fn yield_to_others() {
    // On Linux, this priority applies to a single thread, not to its process.
    #[cfg(target_os = "linux")]
    if rustix::process::getpriority_process(None).is_ok_and(|nice| nice < BACKGROUND_NICE) {
        let _refused = rustix::process::setpriority_process(None, BACKGROUND_NICE);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::mpsc::channel;

    #[test]
    fn a_worker_blocks_on_a_thread_of_its_name_and_is_waited_for() {
        let (sender, receiver) = channel::<()>();
        let (answer, answered) = channel();
        let worker = Worker::start("a-worker", async move {
            let ended = receiver.recv();
            answer.send((std::thread::current().name().map(str::to_owned), ended.is_err())).unwrap();
        });
        let worker = worker.unwrap();
        drop(sender);
        worker.join().unwrap();
        assert_eq!(answered.recv().unwrap(), (Some("a-worker".to_owned()), true));
    }

    #[cfg(target_os = "linux")]
    #[test]
    fn only_the_thread_that_yields_is_less_urgent() {
        let nice = || rustix::process::getpriority_process(None).unwrap();
        let before = nice();
        let (answer, answered) = channel();
        let work = async move {
            yield_to_others();
            answer.send(nice()).unwrap();
        };
        Worker::start("a-worker", work).unwrap().join().unwrap();
        assert_eq!((answered.recv().unwrap(), nice()), (before.max(BACKGROUND_NICE), before));
    }

    #[test]
    fn a_panic_of_a_worker_is_told_to_whoever_waits() {
        let worker = Worker::start("a-worker", async { panic!("told") }).unwrap();
        assert!(worker.join().is_err());
    }
}
