//! Delivers the posts one after the other. After a failure, it waits and then tries again, with newer alarms first.

use super::message::Post;
use super::queue::{Queue, QueuedPost};
use crate::config::Receiver;
use crate::metrics::WebhookMetrics;
use interlock_telemetry::post::{PostError, Poster};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::mpsc;
use tracing::{info, warn};

pub(super) const TOO_MANY: &str = "too many messages wait for the webhook";

const PAUSE_MAX: Duration = Duration::from_secs(30);

/// Longest pause that a receiver may request.
const RETRY_AFTER_MAX: Duration = Duration::from_secs(300);

/// Runs until the sender is dropped and nothing waits any more.
pub(super) async fn run(
    (poster, receiver): (Poster, Receiver),
    mut waiting: mpsc::Receiver<Post>,
    first_pause: Duration,
    metrics: Arc<WebhookMetrics>,
) {
    let mut delivery = Delivery {
        poster,
        receiver,
        queue: Queue::default(),
        metrics,
        first_pause,
        failed: 0,
        late: 0,
        ticket: None,
    };
    loop {
        while let Ok(post) = waiting.try_recv() {
            delivery.add(&post);
        }
        let Some(next) = delivery.queue.take() else {
            delivery.ticket = None;
            match waiting.recv().await {
                Some(post) => delivery.add(&post),
                None => return,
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

struct Delivery {
    poster: Poster,
    receiver: Receiver,
    queue: Queue,
    metrics: Arc<WebhookMetrics>,
    first_pause: Duration,
    /// Failures in a row.
    failed: u32,
    /// Its part of the late alarms in the metrics.
    late: usize,
    /// See [`Post::ticket`].
    ticket: Option<Arc<()>>,
}

impl Delivery {
    fn add(&mut self, post: &Post) {
        self.ticket = Some(Arc::clone(&post.ticket));
        for post in self.receiver.queued_posts(post, Instant::now()) {
            for dropped in self.queue.add(post) {
                self.metrics.dropped.add_one();
                self.count_lost_alarm(&dropped, TOO_MANY);
            }
        }
    }

    /// Tries to deliver a post. Returns the pause before the next attempt, if it failed.
    async fn deliver(&mut self, (at, post): (usize, QueuedPost)) -> Option<Duration> {
        let error = match self.poster.post_json(post.body.clone()).await {
            Ok(()) => {
                if self.failed > 0 {
                    info!(webhook = %self.poster, failed = self.failed, "webhook message sent");
                }
                self.failed = 0;
                self.metrics.delivered.add_one();
                self.count_late(None);
                return None;
            }
            Err(error) => error,
        };
        let reason = self.receiver.reason_of(&error);
        let (wanted, moved) = match &error {
            PostError::Refused { status, retry_after, body } => {
                let wanted = retry_after.or_else(|| self.receiver.retry_after(status.as_u16(), body));
                (wanted, self.receiver.update_chat(body))
            }
            PostError::Http(_) => (None, false),
        };
        let why = self.receiver.why(&error);
        if moved {
            // The chat has another ID now, in all posts.
            self.keep((at, post), &error);
            self.queue.bodies().for_each(|body| self.receiver.readdress(body));
            let chat_id = self.receiver.chat();
            warn!(webhook = %self.poster, chat_id, "the chat has a new ID: change chat_id in node.toml");
            return None;
        }
        if !error.may_pass() {
            warn!(webhook = %self.poster, %error, reason, "webhook message rejected; dropped");
            self.metrics.given_up.add_one();
            self.count_lost_alarm(&post, &why);
            return None;
        }
        let pause = self.first_pause.saturating_mul(1 << self.failed.min(16)).min(PAUSE_MAX);
        self.failed += 1;
        let pause = wanted.map_or(pause, |wanted| wanted.clamp(pause, RETRY_AFTER_MAX));
        let (tried, pause_ms) = (self.failed, pause.as_millis());
        warn!(webhook = %self.poster, %error, reason, tried, pause_ms, "webhook unreachable; retrying");
        self.keep((at, post), &error);
        self.count_late(Some(&why));
        Some(pause)
    }

    /// Puts a post back for another attempt, unless it is too old.
    fn keep(&mut self, failed: (usize, QueuedPost), error: &PostError) {
        let Some(lost) = self.queue.failed(failed, Instant::now()) else { return };
        let reason = self.receiver.reason_of(error);
        warn!(webhook = %self.poster, %error, reason, "webhook unreachable; message dropped");
        self.metrics.given_up.add_one();
        self.count_lost_alarm(&lost, &self.receiver.why(error));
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
