//! Messages that the leader may not have sent before it stopped, and messages that did not fit into its last post.
//! Every node keeps them. This file is pure, with time as data.

use super::message::{Message, Post, Urgency};
use std::collections::VecDeque;
use std::time::{Duration, Instant};

/// A working leader has reported a change after this time.
const SENT_WITHIN: Duration = Duration::from_secs(30);
/// Messages that may wait. If there are more, the oldest are left out and counted.
const UNSENT_MAX: usize = 10_000;

/// The oldest is first, so the end of an alarm is never sent before its start.
#[derive(Debug, Default)]
pub(super) struct UnsentAlarms {
    waiting: VecDeque<(Instant, Message)>,
    /// Number of messages that were left out since the last post.
    more: usize,
    /// Whether this node or the previous leader may have reported that messages were left out.
    is_behind: bool,
}

impl UnsentAlarms {
    /// Returns whether an alarm was left out.
    pub(super) fn add(&mut self, messages: Vec<Message>, now: Instant) -> bool {
        self.waiting.extend(messages.into_iter().map(|message| (now, message)));
        let beyond = self.waiting.len().saturating_sub(UNSENT_MAX);
        self.more += beyond;
        self.waiting.drain(..beyond).any(|(_, message)| message.urgency() == Urgency::Alarm)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }

    /// Call this if this node is the leader. It moves up to `room` messages to the post. Returns whether there is
    /// anything to send.
    pub(super) fn take(&mut self, post: &mut Post, room: usize) -> bool {
        // An alarm must not wait behind thousands of frozen keys.
        self.waiting.make_contiguous().sort_by_key(|(_, message)| message.alarm.is_none());
        let taken = self.waiting.drain(..room.min(self.waiting.len()));
        post.messages = taken.map(|(_, message)| message).collect();
        if post.messages.is_empty() {
            return false;
        }
        post.more = std::mem::take(&mut self.more);
        post.caught_up = self.is_behind && post.more == 0 && self.waiting.is_empty();
        self.is_behind = (self.is_behind || post.more > 0) && !post.caught_up;
        true
    }

    /// Removes messages that another leader has sent. `is_led`: there is another leader. Without a leader, nothing was
    /// sent, so the messages stay. Alarms are always removed, because the next leader finds them itself.
    pub(super) fn forget_sent(&mut self, is_led: bool, now: Instant) {
        self.waiting.retain(|(at, message)| {
            message.alarm.is_none() && (!is_led || now.saturating_duration_since(*at) < SENT_WITHIN)
        });
        if is_led {
            self.more = 0;
        }
        self.is_behind = true;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn message(text: String) -> Message {
        Message {
            id: String::new(),
            kind: "key_frozen",
            alarm: None,
            key: None,
            text,
            at_ms: None,
            ..Message::default()
        }
    }

    fn take(unsent: &mut UnsentAlarms, room: usize) -> (Vec<String>, usize, bool) {
        let mut post = Post::new(String::new(), 1);
        assert_eq!(unsent.take(&mut post, room), !post.messages.is_empty());
        let texts = post.messages.into_iter().map(|message| message.text).collect();
        (texts, post.more, post.caught_up)
    }

    #[test]
    fn the_next_leader_tells_what_is_new_and_what_nobody_could_tell() {
        let (mut unsent, start) = (UnsentAlarms::default(), Instant::now());
        let at = |seconds| start + Duration::from_secs(seconds);
        unsent.add(vec![message("old".to_owned())], at(0));
        unsent.add(vec![message("new".to_owned())], at(20));
        unsent.forget_sent(false, at(1000));
        unsent.forget_sent(true, at(29));
        assert_eq!(unsent.waiting.len(), 2);
        unsent.forget_sent(true, at(30));
        assert_eq!(take(&mut unsent, 9).0, ["new"]);
        assert_eq!(take(&mut unsent, 9).0.len(), 0, "once");
    }

    #[test]
    fn what_does_not_fit_waits_and_an_alarm_does_not_wait_behind_it() {
        let (mut unsent, now) = (UnsentAlarms::default(), Instant::now());
        unsent.add(["1", "2", "3"].map(|text| message(text.to_owned())).to_vec(), now);
        assert_eq!(take(&mut unsent, 1).0, ["1"]);
        let alarm = Message { alarm: Some("no_candidate"), ..message("alarm".to_owned()) };
        unsent.add(vec![alarm.clone()], now);
        assert_eq!(take(&mut unsent, 2).0, ["alarm", "2"]);
        unsent.add(vec![alarm], now);
        unsent.forget_sent(true, now);
        assert_eq!(take(&mut unsent, 2).0, ["3"], "the next leader tells of its own alarms");
    }

    #[test]
    fn messages_are_bounded_on_the_leader_too_and_the_newest_stay() {
        let (mut unsent, now) = (UnsentAlarms::default(), Instant::now());
        unsent.add((0..=UNSENT_MAX).map(|number| message(number.to_string())).collect(), now);
        assert_eq!(take(&mut unsent, 1), (vec!["1".to_owned()], 1, false));
        let (texts, more, caught_up) = take(&mut unsent, UNSENT_MAX);
        assert_eq!((texts.len(), more, caught_up), (UNSENT_MAX - 1, 0, true));
        unsent.add(vec![message("next".to_owned())], now);
        assert_eq!(take(&mut unsent, 1), (vec!["next".to_owned()], 0, false), "said once");
    }
}
