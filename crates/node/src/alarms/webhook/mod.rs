//! Sends alarms and other important changes to a webhook, for operators without Prometheus. The leader sends them, or
//! a follower if the leader lacks that receiver. Each receiver has its own task.
//!
//! `halts`, `news`, `unsent` and `message` select the messages. `queue` orders them, and `deliver` sends them.
//! `test_post` sends a test. Nothing else may wait for the webhook. A slow, wrong or missing receiver costs this node
//! only one task and limited queues. A repeated message has the same ID.

mod deliver;
mod halts;
mod heartbeat;
mod link;
mod message;
mod news;
mod queue;
mod receiver;
mod test_post;
mod unsent;

use crate::alarms::Alarms;
use crate::common::audit_wire::summary;
use crate::common::metrics::WebhookMetrics;
use crate::common::wall_clock::unix_ms;
use crate::config::Webhook;
use crate::consensus::cluster::Cluster;
use crate::sessions::KEYS_AT_ONCE;
use halts::Halts;
use interlock_core::{AuditChain, KeyId, Verdict};
use interlock_health::Severity;
use interlock_health::incident::{Change, Notice, Notifier, Open, Style};
use interlock_store::{Applied, AppliedEntry};
use link::Link;
use message::{Message, Post, PostsInFlight};
use news::TeamNames;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::broadcast::error::RecvError;
use tokio::sync::mpsc;
use unsent::UnsentAlarms;

pub(crate) use heartbeat::beat;
pub(crate) use test_post::test_receivers;
pub use test_post::{TestWebhookError, test_webhook};

/// Pause between two looks at the alarms. Alarms that are raised close together are sent together.
const LOOK: Duration = Duration::from_millis(500);
/// Posts that may wait for the end of an attempt. Further messages stay in [`UnsentAlarms`].
const POSTS_MAX: usize = 64;

/// Sends posts to one receiver while the node runs.
pub(crate) fn run(
    cluster: Arc<Cluster>,
    alarms: Arc<Alarms>,
    settings: &Webhook,
    metrics: Arc<WebhookMetrics>,
) -> impl Future<Output = String> + use<> {
    let (posts, waiting) = mpsc::channel(POSTS_MAX);
    let link = Link::new(settings, &metrics);
    let messages_max = link.receiver.messages_max();
    let first_pause = Duration::from_millis(settings.retry_first_ms);
    let delivering = deliver::run(link, waiting, first_pause, Arc::clone(&metrics));
    let posting = AlarmPoster::new(cluster, alarms, posts, metrics, settings, messages_max).run();
    // Both end only with the node.
    async {
        tokio::select! {
            result = posting => result,
            () = delivering => "webhook stopped".to_owned(),
        }
    }
}

struct AlarmPoster {
    cluster: Arc<Cluster>,
    alarms: Arc<Alarms>,
    posts: mpsc::Sender<Post>,
    metrics: Arc<WebhookMetrics>,
    settings: Webhook,
    team_names: TeamNames,
    /// Its index among the receivers.
    receiver: usize,
    /// For the leadership after this number of step-downs.
    notifier: Option<(u64, Notifier)>,
    leaderless: Notifier,
    /// While the leader lacks this receiver.
    stand_in: Option<Notifier>,
    posts_in_flight: PostsInFlight,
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
        alarms: Arc<Alarms>,
        posts: mpsc::Sender<Post>,
        metrics: Arc<WebhookMetrics>,
        settings: &Webhook,
        messages_max: usize,
    ) -> Self {
        let team_names = TeamNames::default();
        let leaderless = settings.as_audience(&team_names, |audience| {
            Notifier::new(&alarms.leaderless.lock(), audience, Instant::now())
        });
        Self {
            receiver: alarms.add_receiver(),
            cluster,
            alarms,
            posts,
            metrics,
            settings: settings.clone(),
            team_names,
            notifier: None,
            leaderless,
            stand_in: None,
            posts_in_flight: PostsInFlight::default(),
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
        let mut news: Vec<Message> = self.cluster.state.read(|Applied { state, .. }| {
            for record in keys.iter().filter_map(|key| state.key(*key)) {
                self.team_names.update(record);
            }
            keys.iter().flat_map(|key| self.halts.look(state, *key, text)).collect()
        });
        news.retain(|message| {
            let severity = match message.topic() {
                // A pager gets the incident of a frozen key instead.
                "frozen" if self.settings.style() == Style::Pager => return false,
                "frozen" => Severity::Critical,
                _ => Severity::Warning,
            };
            self.settings.wants(severity, message.key.as_deref().map(|key| self.team_names.of(key)))
        });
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
        if self.posts.capacity() > 0 {
            let open = self.alarms.leaderless.lock().clone();
            let news = self
                .settings
                .as_audience(&self.team_names, |audience| self.leaderless.tick(&open, audience, now));
            self.send(Post { messages: self.messages(news), ..self.new_post() });
        }
        let messages = if self.cluster.raft.is_leader() {
            self.stand_in = None;
            self.alarm_messages(now)
        } else if self.alarms.stands_in(self.receiver) {
            self.messages_for_leader(now)
        } else {
            self.stand_in = None;
            return self.unsent.forget_sent(self.cluster.present_leader().await.is_some(), now);
        };
        self.add_messages(messages);
        if self.posts.capacity() == 0 {
            return tracing::warn!("webhook too slow: {POSTS_MAX} posts wait");
        }
        let mut post = self.new_post();
        self.unsent.take(&mut post, self.messages_max);
        self.send(post);
    }

    fn alarm_messages(&mut self, now: Instant) -> Vec<Message> {
        let alarms = &self.alarms;
        let step_downs = alarms.step_downs();
        if self.notifier.as_ref().is_none_or(|(since, _)| *since != step_downs) {
            let notifier = self.settings.as_audience(&self.team_names, |audience| {
                alarms.with_incidents(|it| it.notifier(audience, now))
            });
            self.notifier = notifier.map(|notifier| (step_downs, notifier));
        }

        // Only the log starts and ends an alarm, because the next leader knows nothing else. A leader that is cut off
        // finds all signers silent, and no one would end those alarms. It reports only that it has no majority.
        let open = alarms.with_incidents(|it| Arc::clone(it.logged()));
        let (Some((_, notifier)), Some(open)) = (&mut self.notifier, open) else { return Vec::new() };

        let news =
            self.settings.as_audience(&self.team_names, |audience| notifier.tick(&open, audience, now));
        if news.is_empty() && self.unsent.is_empty() && self.posts_in_flight.is_empty() {
            alarms.with_incidents(|incidents| incidents.set_delivered(self.receiver, &open));
        }
        self.messages(news)
    }

    /// The receiver may have got none of the open alarms.
    fn messages_for_leader(&mut self, now: Instant) -> Vec<Message> {
        let open = self.alarms.known();
        let news = self.settings.as_audience(&self.team_names, |audience| {
            let notifier =
                self.stand_in.get_or_insert_with(|| Notifier::new(&Open::default(), audience, now));
            notifier.tick(&open, audience, now)
        });
        self.messages(news)
    }

    fn messages(&self, news: Vec<(Change, Notice)>) -> Vec<Message> {
        let style = self.settings.style();
        self.cluster.state.read(|applied| {
            news.into_iter()
                .map(|(change, notice)| news::message(change, notice, style, &applied.state))
                .collect()
        })
    }

    fn new_post(&self) -> Post {
        let local = self.cluster.local;
        let paging_cluster = self.cluster.state.read(|applied| applied.state.trail()?.paging_cluster);
        Post {
            paging_cluster: paging_cluster.unwrap_or(local.cluster).to_string(),
            ticket: self.posts_in_flight.add(),
            ..Post::new(local.cluster.to_string(), local.node_id)
        }
    }

    /// The channel must have room.
    fn send(&mut self, mut post: Post) {
        let (node, run) = (self.cluster.local.node_id, self.cluster.local.run);
        for message in &mut post.messages {
            self.last_number += 1;
            message.id =
                format!("{node}-{:016x}-{}", run.wrapping_add(self.receiver as u64), self.last_number);
            message.at_ms = message.at_ms.or_else(unix_ms);
        }
        if !post.messages.is_empty() {
            drop(self.posts.try_send(post));
        }
    }
}

#[cfg(test)]
mod order_tests;
#[cfg(test)]
mod poster_tests;
