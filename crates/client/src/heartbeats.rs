//! Decides when a session sends a heartbeat, and what it contains.
//!
//! Each message wakes a process, which costs more than the work for it. So a guard node that follows a leader gets
//! fewer heartbeats, and so does the leader from a standby. Most heartbeats ask for no answer.

use crate::key_health::{KeyHealth, first_token_end};
use interlock_health::{REPORT_KEYS_MAX, SignerReport};
use interlock_proto::v1;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::Instant;

/// Heartbeats contain the keys whose health has changed. At this interval, they contain all keys. The node remembers
/// the rest, so nothing depends on the interval. Otherwise, a signer with 500 keys would send five thousand unchanged
/// values per second.
const MENTION_ALL_EVERY: Duration = Duration::from_secs(10);
/// Shortest time between two reports. A report is sent whole, and changes with each refusal.
const REPORT_SPACING: Duration = Duration::from_millis(500);
/// Longest rest that is obeyed. So a wrong value cannot make this process unreachable.
const REST_MAX: Duration = Duration::from_millis(500);
/// Shortest time between two looks at the health. Urgent changes are sent immediately, within this limit.
const SPACING: Duration = Duration::from_millis(10);
/// The same while several keys change at once, so that they share a message.
const BUSY_SPACING: Duration = Duration::from_millis(30);

/// What one session has sent, and what it has still to send.
pub(crate) struct Heartbeats {
    /// Shows when there may be urgent news.
    pub(crate) changes: watch::Receiver<Vec<KeyHealth>>,
    /// The results that the next heartbeat carries.
    pub(crate) trials: Vec<v1::TrialResult>,
    health: watch::Receiver<Vec<KeyHealth>>,
    report: watch::Receiver<SignerReport>,
    sequence: u64,
    sent_at: Instant,
    /// The longest pause that the node allows. Zero: it needs all changes immediately.
    rest: Duration,
    /// The same while there is no news.
    idle: Duration,
    needs_signatures: bool,
    /// The last heartbeat had several keys.
    is_busy: bool,
    /// The health values that this node already has. Empty: none in this session.
    reported: Vec<KeyHealth>,
    all_reported_at: Instant,
    /// Earliest end of a token among all keys.
    token_expires_at: Option<i64>,
    /// `None`: this session has sent no report yet.
    report_sent_at: Option<Instant>,
}

impl Heartbeats {
    pub(crate) fn new(
        health: watch::Receiver<Vec<KeyHealth>>,
        report: watch::Receiver<SignerReport>,
    ) -> Self {
        let now = Instant::now();
        Self {
            changes: health.clone(),
            trials: Vec::new(),
            health,
            report,
            sequence: 0,
            sent_at: now,
            rest: Duration::ZERO,
            idle: Duration::ZERO,
            needs_signatures: true,
            is_busy: false,
            reported: Vec::new(),
            all_reported_at: now,
            token_expires_at: None,
            report_sent_at: None,
        }
    }

    pub(crate) fn record_ack(&mut self, ack: &v1::HeartbeatAck) {
        if ack.rest_ms == 0 && self.is_resting() {
            self.changes.mark_changed();
        }
        self.rest = Duration::from_millis(ack.rest_ms).min(REST_MAX);
        self.idle = Duration::from_millis(ack.idle_ms);
        self.needs_signatures = !ack.needs_no_signatures;
    }

    /// A resting node decides no failover, so no change wakes its session.
    pub(crate) fn is_resting(&self) -> bool {
        !self.rest.is_zero()
    }

    pub(crate) fn spacing(&self) -> Duration {
        if self.is_busy { BUSY_SPACING } else { SPACING }
    }

    /// Whether the next heartbeat can wait for this long.
    pub(crate) fn can_wait(&self, time: Duration) -> bool {
        self.sent_at.elapsed() + time < self.rest && !self.has_urgent_news()
    }

    /// Whether there is no news, and the node needs no sign of life for this long.
    pub(crate) fn can_idle(&self, time: Duration) -> bool {
        self.sent_at.elapsed() + time < self.idle && !self.has_news()
    }

    /// A follower that passes on no signatures needs only each new height. That shows which standbys are ready.
    fn has_news(&self) -> bool {
        if self.has_urgent_news() || !self.trials.is_empty() || self.report.has_changed().unwrap_or(false) {
            return true;
        }

        let height = |key: &KeyHealth| key.asked.map(|at| at.height);
        let differs = || self.health.borrow().iter().map(height).ne(self.reported.iter().map(height));
        self.health.has_changed().unwrap_or(false) && (self.needs_signatures || differs())
    }

    /// Whether the node needs a change before the next regular heartbeat.
    pub(crate) fn has_urgent_news(&self) -> bool {
        let condition = |key: &KeyHealth| (key.fit, key.node_connected, key.catching_up, key.drained_epoch);
        let differs = || self.health.borrow().iter().map(condition).ne(self.reported.iter().map(condition));
        self.health.has_changed().unwrap_or(false) && (self.rest.is_zero() || differs())
    }

    /// The next heartbeat. It must be sent, because later ones omit its content.
    pub(crate) fn next(&mut self) -> v1::Heartbeat {
        self.sequence += 1;
        self.sent_at = Instant::now();
        let mut keys = self.new_keys(self.sent_at);
        self.is_busy = keys.len() > 1;
        if !self.needs_signatures {
            keys.iter_mut().for_each(|key| key.signatures.clear());
        }

        let report = self.new_report(self.sent_at);
        // A cosigner gives its share only after it has learned of the approval.
        let newest = self.report.borrow();
        let approvals_can_wait = newest.keys.values().all(|key| key.shares.is_none());
        let node_knows_split_keys = !newest.has_changed() && newest.keys.len() < REPORT_KEYS_MAX;
        v1::Heartbeat {
            sequence: self.sequence,
            keys,
            key_store_token_expires_at: self.token_expires_at,
            report,
            approvals_can_wait,
            whole_keys_can_wait: node_knows_split_keys,
            trials: std::mem::take(&mut self.trials),
            ..Default::default()
        }
    }

    fn new_keys(&mut self, now: Instant) -> Vec<v1::KeyHealth> {
        let mention_all = self.reported.is_empty() || now - self.all_reported_at >= MENTION_ALL_EVERY;
        if mention_all {
            self.all_reported_at = now;
        } else if !self.health.has_changed().unwrap_or(false) {
            // With 50,000 keys, the copy and the comparisons would take a tenth of the signer's time.
            return Vec::new();
        }
        let before = std::mem::replace(&mut self.reported, self.health.borrow_and_update().clone());
        self.token_expires_at = first_token_end(&self.reported);
        let news =
            self.reported.iter().enumerate().filter(|(at, key)| mention_all || before.get(*at) != Some(*key));
        news.map(|(at, key)| key.to_wire(before.get(at))).collect()
    }

    fn new_report(&mut self, now: Instant) -> Option<v1::SignerReport> {
        let is_due = |sent_at| now - sent_at >= REPORT_SPACING && self.report.has_changed().unwrap_or(false);
        self.report_sent_at.is_none_or(is_due).then(|| {
            self.report_sent_at = Some(now);
            let report = interlock_proto::signer_report_to_wire(&self.report.borrow_and_update());
            v1::SignerReport { version: Some(env!("CARGO_PKG_VERSION").to_owned()), ..report }
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use interlock_core::cometbft::{Position, Step};
    use interlock_core::{Epoch, KeyId};

    const KEY: KeyId = KeyId([1; 32]);
    const AT: Option<Position> = Some(Position { height: 5, round: 0, step: Step::Prevote });

    #[test]
    fn a_resting_node_gets_progress_with_the_next_heartbeat_and_a_new_condition_ends_the_pause() {
        let fresh = || KeyHealth::fresh(KEY);
        for (changed, is_condition) in [
            (KeyHealth { fit: false, ..fresh() }, true),
            (KeyHealth { node_connected: true, ..fresh() }, true),
            (KeyHealth { catching_up: true, ..fresh() }, true),
            (KeyHealth { drained_epoch: Some(Epoch(1)), ..fresh() }, true),
            (KeyHealth { asked: AT, signed: AT, waiting: AT, chain_height: Some(4), ..fresh() }, false),
        ] {
            let (health, receiver) = watch::channel(vec![fresh()]);
            let mut heartbeats = Heartbeats::new(receiver, watch::Sender::default().subscribe());
            heartbeats.next();
            assert!(!heartbeats.has_urgent_news());
            health.send_replace(vec![changed.clone()]);
            for (rest_ms, expected) in [(250, is_condition), (0, true)] {
                heartbeats.record_ack(&v1::HeartbeatAck { rest_ms, ..Default::default() });
                assert_eq!(heartbeats.has_urgent_news(), expected, "{rest_ms} ms, {changed:?}");
                assert!(!expected || !heartbeats.can_wait(Duration::ZERO));
            }
            assert_eq!(heartbeats.next().keys, [changed.to_wire(None)]);
            assert!(!heartbeats.has_urgent_news());
        }
    }

    #[tokio::test(start_paused = true)]
    async fn no_pause_is_longer_than_the_node_allows_and_none_is_needlessly_short() {
        let (_health, receiver) = watch::channel(vec![KeyHealth::fresh(KEY)]);
        let mut heartbeats = Heartbeats::new(receiver, watch::Sender::default().subscribe());
        let interval = Duration::from_millis(100);
        for (rest_ms, expected) in [(0, 60), (75, 60), (199, 60), (250, 30), (u64::MAX, 15)] {
            heartbeats.record_ack(&v1::HeartbeatAck { rest_ms, ..Default::default() });
            let first = heartbeats.next().sequence;
            for _ in 0..60 {
                tokio::time::advance(interval).await;
                if !heartbeats.can_wait(interval) {
                    heartbeats.next();
                }
            }
            assert_eq!(heartbeats.sequence - first, expected, "{rest_ms} ms");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn only_heartbeats_without_news_are_left_out_and_only_as_many_as_the_node_allows() {
        let (health, report) = (watch::Sender::new(vec![KeyHealth::fresh(KEY)]), watch::Sender::default());
        let mut heartbeats = Heartbeats::new(health.subscribe(), report.subscribe());
        let interval = Duration::from_millis(100);
        for (idle_ms, expected) in [(0, 90), (350, 30), (950, 10)] {
            heartbeats.record_ack(&v1::HeartbeatAck { idle_ms, ..Default::default() });
            let first = heartbeats.next().sequence;
            for _ in 0..90 {
                tokio::time::advance(interval).await;
                if !heartbeats.can_idle(interval) {
                    heartbeats.next();
                }
            }
            assert_eq!(heartbeats.sequence - first, expected, "{idle_ms} ms");
        }

        for (rest_ms, needs_no_signatures) in [(0, false), (250, false), (250, true)] {
            heartbeats.record_ack(&v1::HeartbeatAck {
                rest_ms,
                idle_ms: 950,
                needs_no_signatures,
                ..Default::default()
            });
            for (changed, can_idle) in [
                (KeyHealth { asked: AT, ..KeyHealth::fresh(KEY) }, false),
                (KeyHealth { fit: false, ..KeyHealth::fresh(KEY) }, false),
                (KeyHealth { signed: AT, ..KeyHealth::fresh(KEY) }, needs_no_signatures),
            ] {
                health.send_replace(vec![KeyHealth::fresh(KEY)]);
                heartbeats.next();
                health.send_replace(vec![changed.clone()]);
                assert_eq!(heartbeats.can_idle(interval), can_idle, "{rest_ms} ms, {changed:?}");
            }
        }
        report.send_modify(|report| report.disk_failed = true);
        assert!(!heartbeats.can_idle(interval));
    }

    #[test]
    fn changes_wait_for_each_other_only_while_several_keys_change() {
        let (health, receiver) = watch::channel([KEY, KeyId([2; 32])].map(KeyHealth::fresh).to_vec());
        let mut heartbeats = Heartbeats::new(receiver, watch::Sender::default().subscribe());
        for (count, expected) in [(2, BUSY_SPACING), (1, SPACING), (2, BUSY_SPACING), (0, SPACING)] {
            health.send_modify(|keys| keys[..count].iter_mut().for_each(|key| key.fit = !key.fit));
            heartbeats.next();
            assert_eq!(heartbeats.spacing(), expected);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn approvals_cannot_wait_for_a_signer_with_a_share() {
        let (report, receiver) = watch::channel(SignerReport::default());
        let mut heartbeats = Heartbeats::new(watch::Sender::default().subscribe(), receiver);
        assert!(heartbeats.next().approvals_can_wait);
        let shares = interlock_health::Shares { threshold: 2, cosigners: Default::default() };
        report.send_if_modified(|report| report.change(KEY, |key| key.shares = Some(shares)));
        for is_reported in [false, true] {
            let heartbeat = heartbeats.next();
            assert!(!heartbeat.approvals_can_wait);
            assert_eq!([heartbeat.report.is_some(), heartbeat.whole_keys_can_wait], [is_reported; 2]);
            tokio::time::advance(REPORT_SPACING).await;
        }
    }
}
