//! Threads, signals and random bytes of a simulated host.

use super::{is_inside, repeats_random_bytes, work_takes_time};
use crate::{hangup, worker};
use std::io;
use std::time::Duration;
use tokio::task::JoinError;

/// Runs `work` as a task that takes the time of the disk, because a thread would end at a different time in each run.
pub async fn blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Result<T, JoinError> {
    if !is_inside() {
        return crate::blocking::blocking(work).await;
    }
    let work = async move {
        work_takes_time().await;
        work()
    };
    tokio::spawn(work).await
}

/// `None`: a task, which ends together with its host.
#[derive(Debug)]
pub struct Worker(Option<worker::Worker>);

impl Worker {
    pub fn start(name: &str, work: impl Future<Output = ()> + Send + 'static) -> io::Result<Worker> {
        if !is_inside() {
            return worker::Worker::start(name, work).map(Some).map(Worker);
        }
        drop(tokio::spawn(work));
        Ok(Worker(None))
    }

    /// A task always rests for its whole time.
    pub fn wake(&self) {
        self.0.iter().for_each(worker::Worker::wake);
    }

    pub fn join(self) -> std::thread::Result<()> {
        self.0.map_or(Ok(()), worker::Worker::join)
    }
}

/// A simulated host has one, so that a seed gives the same run on every machine.
pub fn processors() -> usize {
    if is_inside() { 1 } else { worker::processors() }
}

pub async fn disk_takes_time() {
    if is_inside() { work_takes_time().await } else { worker::disk_takes_time().await }
}

pub async fn rest(time: Duration) {
    if is_inside() { tokio::time::sleep(time).await } else { worker::rest(time).await }
}

pub fn yield_to_others() {
    if !is_inside() {
        worker::yield_to_others();
    }
}

/// A simulated host never gets the signal.
#[derive(Debug, Default)]
pub struct Hangup(hangup::Hangup);

impl Hangup {
    pub fn listen() -> io::Result<Hangup> {
        if is_inside() { Ok(Hangup::default()) } else { hangup::Hangup::listen().map(Hangup) }
    }

    pub async fn received(&mut self) {
        self.0.received().await;
    }
}

/// A simulation can repeat them, as a cloned virtual machine does.
pub fn random_bytes() -> Result<[u8; 32], getrandom::Error> {
    if repeats_random_bytes() { Ok([0; 32]) } else { crate::random::random_bytes() }
}
