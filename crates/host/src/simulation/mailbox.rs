//! The mailbox of a worker that is a task. Each job takes the time of the disk.

use super::{is_inside, work_takes_time};
use crate::mailbox::{self as real, Silence};
use std::time::Duration;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};

#[derive(Debug)]
pub enum Sender<T> {
    Thread(real::Sender<T>),
    Task(UnboundedSender<T>),
}

#[derive(Debug)]
pub enum Mailbox<T> {
    Thread(real::Mailbox<T>),
    Task(UnboundedReceiver<T>),
}

pub fn mailbox<T>() -> (Sender<T>, Mailbox<T>) {
    if is_inside() {
        let (sender, receiver) = unbounded_channel();
        return (Sender::Task(sender), Mailbox::Task(receiver));
    }
    let (sender, mailbox) = real::mailbox();
    (Sender::Thread(sender), Mailbox::Thread(mailbox))
}

impl<T> Sender<T> {
    pub fn send(&self, job: T) -> Result<(), T> {
        match self {
            Self::Thread(sender) => sender.send(job),
            Self::Task(sender) => sender.send(job).map_err(|refused| refused.0),
        }
    }

    pub fn send_lazily(&self, job: T) -> Result<(), T> {
        match self {
            Self::Thread(sender) => sender.send_lazily(job),
            Self::Task(_) => self.send(job),
        }
    }
}

impl<T> Mailbox<T> {
    pub async fn next(&mut self) -> Option<T> {
        match self {
            Self::Thread(mailbox) => mailbox.next().await,
            Self::Task(receiver) => {
                let job = receiver.recv().await?;
                work_takes_time().await;
                Some(job)
            }
        }
    }

    pub async fn next_within(&mut self, patience: Duration) -> Result<T, Silence> {
        match self {
            Self::Thread(mailbox) => mailbox.next_within(patience).await,
            Self::Task(receiver) => {
                let job = tokio::time::timeout(patience, receiver.recv()).await;
                let job = job.map_err(|_| Silence::Quiet)?.ok_or(Silence::Gone)?;
                work_takes_time().await;
                Ok(job)
            }
        }
    }

    pub fn at_hand(&mut self) -> Option<T> {
        match self {
            Self::Thread(mailbox) => mailbox.at_hand(),
            Self::Task(receiver) => receiver.try_recv().ok(),
        }
    }
}
