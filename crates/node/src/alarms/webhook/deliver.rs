//! Delivers the posts one after the other. After a failure, it waits and then tries again, with newer alarms first.
//! While no post waits, it checks that the receiver would get one.

use super::link::{Failure, Link};
use super::message::{Post, Ticket};
use super::queue::{Queue, QueuedPost};
use crate::common::metrics::WebhookMetrics;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::mpsc;
use tracing::{info, warn};

pub(super) const TOO_MANY: &str = "too many messages wait for the webhook";

const PAUSE_MAX: Duration = Duration::from_secs(30);

/// Longest pause that a receiver may request.
/// A connection that takes this long has lost its first packet.
const RETRANSMISSION: Duration = Duration::from_secs(1);
/// After a site has returned, its guard node knows the leader within this time.
const LEADER_KNOWN_WITHIN: Duration = Duration::from_secs(5);
const RETRY_AFTER_MAX: Duration = Duration::from_secs(300);

/// Runs until the sender is dropped and nothing waits any more.
pub(super) async fn run(
    link: Link,
    mut waiting: mpsc::Receiver<Post>,
    first_pause: Duration,
    metrics: Arc<WebhookMetrics>,
) {
    let mut delivery = Delivery::new(link, first_pause, metrics);
    loop {
        while let Ok(post) = waiting.try_recv() {
            delivery.add(&post);
        }
        let Some(next) = delivery.queue.take() else {
            delivery.ticket = None;
            tokio::select! {
                post = waiting.recv() => match post {
                    Some(post) => delivery.add(&post),
                    None => return,
                },
                () = delivery.check_receiver() => {}
            }
            continue;
        };
        let Some(pause) = delivery.deliver(next).await else { continue };
        let pause = tokio::time::sleep(pause);
        tokio::pin!(pause);
        loop {
            tokio::select! {
                () = &mut pause => break,
                Some(post) = waiting.recv() => delivery.add(&post),
            }
        }
    }
}

/// What the last connection before an alarm that may be outdated has shown.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Reach {
    Connected,
    CutOff,
    /// The alarm has waited once. It must not wait again, because the link may only be slow.
    Returned,
}

struct Delivery {
    link: Link,
    queue: Queue,
    metrics: Arc<WebhookMetrics>,
    first_pause: Duration,
    /// Failures in a row.
    failed: u32,
    reach: Reach,
    /// Its part of the late alarms in the metrics.
    late: usize,
    /// Kept while the queue has a post.
    ticket: Option<Ticket>,
    /// The newest post, without its messages.
    sender: Post,
}

impl Delivery {
    fn new(link: Link, first_pause: Duration, metrics: Arc<WebhookMetrics>) -> Self {
        let sender = Post::new(String::new(), 0);
        let (queue, reach) = (Queue::default(), Reach::Connected);
        Self { link, queue, metrics, first_pause, failed: 0, reach, late: 0, ticket: None, sender }
    }

    fn add(&mut self, post: &Post) {
        self.ticket = Some(post.ticket.clone());
        self.sender = Post {
            paging_cluster: post.paging_cluster.clone(),
            ..Post::new(post.cluster.clone(), post.node)
        };
        for post in self.link.receiver.queued_posts(post, Instant::now()) {
            for dropped in self.queue.add(post) {
                self.metrics.dropped.add_one();
                self.count_lost_alarm(&dropped, TOO_MANY);
            }
        }
    }

    /// Tries to deliver a post. Returns the pause before the next attempt, if it failed.
    async fn deliver(&mut self, (at, post): (usize, QueuedPost)) -> Option<Duration> {
        let sent = match self.has_just_returned(&post).await {
            Ok(true) => {
                self.queue.put_back((at, post));
                return Some(LEADER_KNOWN_WITHIN);
            }
            Ok(false) => self.link.post(&post.body).await,
            Err(failure) => Err(failure),
        };
        let failure = match sent {
            Ok(webhook) => {
                if self.failed > 0 {
                    info!(webhook, failed = self.failed, "webhook message sent");
                }
                self.failed = 0;
                self.metrics.delivered.add_one();
                self.count_late(None);
                return None;
            }
            Err(failure) => failure,
        };
        let error = &failure.why;
        let pause = self.pause();
        self.failed = self.failed.saturating_add(1);

        if !failure.may_pass {
            warn!(error, "webhook message rejected; dropped");
            self.give_up(&post, error);
            self.count_late(None);
            return None;
        }

        let pause = failure.retry_after.map_or(pause, |wanted| wanted.clamp(pause, RETRY_AFTER_MAX));
        warn!(error, tried = self.failed, pause_ms = pause.as_millis(), "webhook unreachable; retrying");
        if let Some(too_old) = self.queue.failed((at, post), Instant::now()) {
            warn!(error, "webhook unreachable; message dropped");
            self.give_up(&too_old, error);
        }
        self.count_late(Some(error));
        Some(pause)
    }

    /// Whether the post must wait for the end of its alarm, because this node was cut off until now.
    async fn has_just_returned(&mut self, post: &QueuedPost) -> Result<bool, Failure> {
        if !post.may_be_outdated() {
            return Ok(false);
        }
        if self.reach == Reach::Returned {
            self.reach = Reach::Connected;
            return Ok(false);
        }

        let (before, began) = (std::mem::replace(&mut self.reach, Reach::CutOff), Instant::now());
        self.link.probe().await?;
        let has_returned = before == Reach::CutOff || began.elapsed() >= RETRANSMISSION;
        self.reach = if has_returned { Reach::Returned } else { Reach::Connected };
        Ok(has_returned)
    }

    /// Waits until a check is due, and makes it. After a lost post, only another post shows that the receiver works.
    async fn check_receiver(&mut self) {
        if self.failed == 0 {
            tokio::time::sleep(self.link.probe_after()).await;
            return drop(self.link.probe().await);
        }

        tokio::time::sleep(self.pause()).await;
        for body in
            self.link.receiver.notice_of_loss(self.sender.clone(), crate::common::wall_clock::unix_ms())
        {
            match self.link.post(&body).await {
                Ok(_) => self.failed = 0,
                Err(_) => self.failed = self.failed.saturating_add(1),
            }
        }
    }

    fn pause(&self) -> Duration {
        self.first_pause.saturating_mul(1 << self.failed.min(16)).min(PAUSE_MAX)
    }

    fn give_up(&self, post: &QueuedPost, why: &str) {
        self.metrics.given_up.add_one();
        self.count_lost_alarm(post, why);
    }

    fn count_late(&mut self, why: Option<&str>) {
        let before = std::mem::replace(&mut self.late, self.queue.late_alarms());
        self.metrics.alarms.wait(before, self.late, why);
    }

    fn count_lost_alarm(&self, post: &QueuedPost, why: &str) {
        if post.is_alarm() {
            self.metrics.alarms.lose(why, Instant::now());
        }
    }
}

#[cfg(test)]
#[path = "deliver_tests.rs"]
mod tests;
