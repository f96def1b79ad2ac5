//! Sends alarms and other important changes to a webhook, for operators without Prometheus. Only the leader sends them.
//!
//! `halts`, `news`, `unsent` and `message` select the messages. `queue` orders them, and `deliver` sends them.
//! `test_post` sends a test. Nothing else may wait for the webhook. A slow, wrong or missing receiver costs this node
//! only one task and limited queues. A repeated message has the same ID.

mod deliver;
mod halts;
mod message;
mod news;
mod queue;
mod receiver;
mod test_post;
mod unsent;

use crate::audit_wire::summary;
use crate::cluster::Cluster;
use crate::config::Receiver;
use crate::failover::{AlarmNews, Findings};
use crate::metrics::WebhookMetrics;
use crate::sessions::KEYS_AT_ONCE;
use crate::wall_clock::unix_ms;
use halts::Halts;
use interlock_core::{AuditChain, KeyId, Verdict};
use interlock_store::{Applied, AppliedEntry};
use interlock_telemetry::post::Poster;
use message::{Message, Post};
use news::{Recent, of_alarm};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::broadcast::error::RecvError;
use tokio::sync::mpsc;
use unsent::UnsentAlarms;

pub use test_post::{TestWebhookError, test_webhook};

/// Pause between two looks at the alarms. Alarms that are raised close together are sent together.
const LOOK: Duration = Duration::from_millis(500);
/// Posts that may wait for the end of an attempt. Further messages stay in [`UnsentAlarms`].
const POSTS_MAX: usize = 64;

/// The connection to the receiver, and its kind.
pub(crate) type Connection = (Poster, Receiver);

/// Sends posts while the node runs.
pub(crate) async fn run(
    cluster: Arc<Cluster>,
    findings: Arc<Findings>,
    connection: Connection,
    first_pause: Duration,
    metrics: Arc<WebhookMetrics>,
) -> String {
    let (posts, waiting) = mpsc::channel(POSTS_MAX);
    let messages_max = connection.1.messages_max();
    let delivering = deliver::run(connection, waiting, first_pause, Arc::clone(&metrics));
    let posting = AlarmPoster::new(cluster, findings, posts, metrics, messages_max).run();
    // Both end only with the node.
    tokio::select! {
        result = posting => result,
        () = delivering => "webhook stopped".to_owned(),
    }
}

struct AlarmPoster {
    cluster: Arc<Cluster>,
    findings: Arc<Findings>,
    posts: mpsc::Sender<Post>,
    metrics: Arc<WebhookMetrics>,
    alarms: AlarmNews,
    recent: Recent,
    halts: Halts,
    /// The audit chain after the last entry that was processed.
    chain: Option<AuditChain>,
    unsent: UnsentAlarms,
    /// Largest number of messages in one post. The others wait for the next one.
    messages_max: usize,
    last_number: u64,
}

impl AlarmPoster {
    fn new(
        cluster: Arc<Cluster>,
        findings: Arc<Findings>,
        posts: mpsc::Sender<Post>,
        metrics: Arc<WebhookMetrics>,
        messages_max: usize,
    ) -> Self {
        Self {
            cluster,
            findings,
            posts,
            metrics,
            alarms: AlarmNews::default(),
            recent: Recent::default(),
            halts: Halts::default(),
            chain: None,
            unsent: UnsentAlarms::default(),
            messages_max,
            last_number: 0,
        }
    }

    async fn run(mut self) -> String {
        let mut applied = self.cluster.state.subscribe();
        // Keys that were stopped before this process started were already reported.
        self.look_at_all().await;
        self.unsent = UnsentAlarms::default();
        let mut ticks = tokio::time::interval(LOOK);
        loop {
            tokio::select! {
                entry = applied.recv() => match entry {
                    Ok(entry) => self.applied(&entry).await,
                    // The next entry will show that some were missed.
                    Err(RecvError::Lagged(_)) => {}
                    Err(RecvError::Closed) => return "no more events from the state".to_owned(),
                },
                _ = ticks.tick() => self.look().await,
            }
        }
    }

    async fn applied(&mut self, entry: &AppliedEntry) {
        for (command, verdict) in entry.batch.commands().iter().zip(&entry.verdicts.0) {
            if let Verdict::Changed { .. } = verdict {
                self.look_at(&[command.key], &summary(command, verdict));
            }
        }
        let after = entry.chain.last().copied().unwrap_or(entry.chain_before);
        if self.chain.replace(after) != Some(entry.chain_before) {
            self.look_at_all().await;
        }
    }

    fn look_at(&mut self, keys: &[KeyId], text: &str) {
        let halts = &mut self.halts;
        let news = self
            .cluster
            .state
            .read(|applied| keys.iter().flat_map(|key| halts.look(&applied.state, *key, text)).collect());
        self.add_messages(news);
    }

    fn add_messages(&mut self, mut messages: Vec<Message>) {
        for message in &mut messages {
            message.at_ms = unix_ms();
        }
        if self.unsent.add(messages, Instant::now()) {
            self.metrics.alarms.lose(deliver::TOO_MANY, Instant::now());
        }
    }

    /// Looks at all keys. This is necessary after changes that this node did not see one by one, for example in a
    /// snapshot.
    async fn look_at_all(&mut self) {
        let all = |applied: &Applied| applied.state.keys().map(|(key, _)| key).collect::<Vec<_>>();
        let mut keys = self.cluster.state.read(all);
        keys.extend(self.halts.keys());
        keys.push(KeyId::of_cluster(self.cluster.local.cluster));
        for some in keys.chunks(KEYS_AT_ONCE) {
            self.look_at(some, "noticed later");
            tokio::task::yield_now().await;
        }
    }

    async fn look(&mut self) {
        let now = Instant::now();
        if !self.cluster.raft.is_leader() {
            // Another leader may report the end of these alarms. Then their next start is news.
            self.recent = Recent::default();
            self.unsent.forget_sent(self.cluster.present_leader().await.is_some(), now);
            return;
        }
        let news = self.alarms.tick(&self.findings.alarms, None);
        let news = news.iter().filter(|news| self.recent.is_news(news, now)).map(of_alarm).collect();
        self.add_messages(news);
        self.send_waiting();
    }

    fn send_waiting(&mut self) {
        let Ok(room) = self.posts.try_reserve() else {
            return tracing::warn!("webhook too slow: {POSTS_MAX} posts wait");
        };
        let (node, run) = (self.cluster.local.node_id, self.cluster.local.run);
        let mut post = Post::new(self.cluster.local.cluster.to_string(), node);
        if !self.unsent.take(&mut post, self.messages_max) {
            return;
        }
        for message in &mut post.messages {
            self.last_number += 1;
            message.id = format!("{node}-{run:016x}-{}", self.last_number);
        }
        room.send(post);
    }
}

#[cfg(test)]
mod order_tests;
#[cfg(test)]
mod poster_tests;
