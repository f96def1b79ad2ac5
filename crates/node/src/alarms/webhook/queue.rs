//! Posts that wait for their delivery. This file is pure, with time as data.
//!
//! Alarms go first, and ends of alarms last. Invariant: messages with the same subject keep their order, so the end of
//! an alarm never arrives after its next start.

use super::message::{Message, Subject, Urgency};
use interlock_health::Kind;
use std::collections::HashSet;
use std::time::{Duration, Instant};

/// A post that was not delivered for this long is lost. An alarm that is still active then has other signs.
const KEPT: Duration = Duration::from_secs(60 * 60);
/// Total size of the waiting posts. If there are more, the least urgent are dropped.
const BYTES_MAX: usize = 8 * 1024 * 1024;

/// One request to the receiver.
#[derive(Debug, Clone)]
pub(super) struct QueuedPost {
    pub(super) body: Vec<u8>,
    urgency: Urgency,
    subjects: Vec<Subject>,
    /// It only says that this node reaches no leader, or that it reaches one again.
    is_about_leader: bool,
    since: Instant,
    tried: u32,
}

impl QueuedPost {
    /// `messages`: the content of `body`.
    pub(super) fn new(body: Vec<u8>, messages: &[Message], now: Instant) -> Self {
        let urgency = messages.iter().map(Message::urgency).min().unwrap_or(Urgency::End);
        Self {
            body,
            urgency,
            subjects: messages.iter().map(Message::subject).collect(),
            is_about_leader: matches!(messages, [only] if only.alarm == Some(Kind::NoLeader.label())),
            since: now,
            tried: 0,
        }
    }

    pub(super) fn is_alarm(&self) -> bool {
        self.urgency == Urgency::Alarm
    }

    /// A node that is cut off reaches neither a leader nor its receiver. When both return, this alarm is over.
    pub(super) fn may_be_outdated(&self) -> bool {
        self.is_about_leader && self.is_alarm()
    }

    /// The lowest rank goes first. Each failure raises it, because the receiver may reject only this post.
    fn rank(&self) -> u32 {
        let behind = match self.urgency {
            Urgency::Alarm => 0,
            Urgency::Change => 2,
            Urgency::End => 4,
        };
        self.tried.saturating_add(behind)
    }
}

/// The oldest is first.
#[derive(Debug, Default)]
pub(super) struct Queue(Vec<QueuedPost>);

impl Queue {
    /// Adds a post. Returns the posts that have no room any more.
    pub(super) fn add(&mut self, post: QueuedPost) -> Vec<QueuedPost> {
        // The end is still sent, because an attempt without an answer may have arrived.
        if post.is_about_leader && post.urgency == Urgency::End {
            self.0.retain(|waiting| !waiting.may_be_outdated());
        }
        self.0.push(post);
        let mut dropped = Vec::new();
        while self.0.iter().map(|post| post.body.len()).sum::<usize>() > BYTES_MAX {
            let least = (0..self.0.len()).max_by_key(|at| (self.0[*at].urgency, std::cmp::Reverse(*at)));
            dropped.extend(least.map(|at| self.0.remove(at)));
        }
        dropped
    }

    /// Takes the next post, with its index. Give it back with [`Self::failed`] if it was not delivered.
    pub(super) fn take(&mut self) -> Option<(usize, QueuedPost)> {
        let (mut before, mut next) = (HashSet::new(), None);
        for (at, post) in self.0.iter().enumerate() {
            let is_free = !post.subjects.iter().any(|subject| before.contains(subject));
            if is_free && next.is_none_or(|(rank, _)| post.rank() < rank) {
                next = Some((post.rank(), at));
            }
            before.extend(&post.subjects);
        }
        let (_, at) = next?;
        Some((at, self.0.remove(at)))
    }

    /// Puts a post back in its place, without an attempt.
    pub(super) fn put_back(&mut self, (at, post): (usize, QueuedPost)) {
        self.0.insert(at.min(self.0.len()), post);
    }

    /// Puts a post back in its place for another attempt. Returns it if it is too old.
    #[must_use]
    pub(super) fn failed(&mut self, (at, mut post): (usize, QueuedPost), now: Instant) -> Option<QueuedPost> {
        post.tried = post.tried.saturating_add(1);
        if now.saturating_duration_since(post.since) >= KEPT {
            return Some(post);
        }
        self.put_back((at, post));
        None
    }

    /// The number of waiting posts with alarms that failed at least once.
    pub(super) fn late_alarms(&self) -> usize {
        self.0.iter().filter(|post| post.is_alarm() && post.tried > 0).count()
    }

    #[cfg(test)]
    pub(super) fn len(&self) -> usize {
        self.0.len()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn post(kind: &'static str, key: &str, bytes: usize) -> QueuedPost {
        let alarm = kind.starts_with("alarm").then_some("no_candidate");
        let (id, key, text) = (String::new(), Some(key.to_owned()), String::new());
        let message = Message { id, kind, alarm, key, text, at_ms: None, ..Message::default() };
        let mut body = format!("{kind} {}", message.key.as_deref().unwrap()).into_bytes();
        body.resize(body.len().max(bytes), b' ');
        QueuedPost::new(body, &[message], Instant::now())
    }

    fn queue(posts: &[(&'static str, &str)]) -> Queue {
        let mut queue = Queue::default();
        for (kind, key) in posts {
            assert!(queue.add(post(kind, key, 0)).is_empty());
        }
        queue
    }

    fn order(mut queue: Queue) -> Vec<String> {
        let taken = std::iter::from_fn(|| Some(queue.take()?.1.body));
        taken.map(|body| String::from_utf8(body).unwrap()).collect()
    }

    /// Bug: an alarm waited behind the ends of others, and was lost.
    #[test]
    fn alarms_go_first_and_ends_last() {
        let queue = queue(&[("alarm_over", "a"), ("key_frozen", "b"), ("alarm", "c"), ("key_unfrozen", "d")]);
        assert_eq!(order(queue), ["alarm c", "key_frozen b", "alarm_over a", "key_unfrozen d"]);
    }

    #[test]
    fn an_alarm_that_began_again_never_arrives_before_its_last_end() {
        let queue = queue(&[("alarm", "a"), ("alarm_over", "a"), ("alarm", "a"), ("alarm", "b")]);
        assert_eq!(order(queue), ["alarm a", "alarm b", "alarm_over a", "alarm a"]);
    }

    #[test]
    fn a_post_that_always_fails_does_not_hold_the_others_up_and_is_lost_after_an_hour() {
        let mut queue = queue(&[("alarm", "a"), ("alarm", "b")]);
        let start = Instant::now();
        let taken = queue.take().unwrap();
        assert_eq!(taken.1.body, b"alarm a");
        assert!(queue.failed(taken, start).is_none());
        assert_eq!((queue.late_alarms(), queue.take().unwrap().1.body), (1, b"alarm b".to_vec()));
        let taken = queue.take().unwrap();
        assert!(
            queue.failed(taken, start + KEPT + Duration::from_secs(1)).is_some_and(|lost| lost.is_alarm())
        );
        assert!(queue.take().is_none());
    }

    /// Otherwise, the receiver would keep an alarm that is over.
    #[test]
    fn the_end_of_an_alarm_waits_for_the_alarm_even_if_that_failed() {
        let mut queue = queue(&[("alarm", "a"), ("alarm_over", "a")]);
        let taken = queue.take().unwrap();
        assert!(queue.failed(taken, Instant::now()).is_none());
        assert_eq!(order(queue), ["alarm a", "alarm_over a"]);
    }

    #[test]
    fn a_full_queue_drops_the_least_urgent() {
        let mut queue = Queue::default();
        assert!(queue.add(post("alarm", "a", BYTES_MAX / 2)).is_empty());
        assert!(queue.add(post("alarm_over", "b", BYTES_MAX / 4)).is_empty());
        let dropped = queue.add(post("alarm", "c", BYTES_MAX / 2));
        assert!(dropped.len() == 1 && dropped[0].body.starts_with(b"alarm_over b"));
    }
}
