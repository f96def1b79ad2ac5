//! Which messages are sent, and in which order, if several keys and topics are involved.

use super::message::{Message, Post};
use super::queue::{Queue, QueuedPost};
use super::unsent::UnsentAlarms;
use std::time::{Duration, Instant};

fn message(kind: &'static str, key: &str) -> Message {
    let alarm = kind.starts_with("alarm").then_some("no_candidate");
    Message {
        id: String::new(),
        kind,
        alarm,
        key: Some(key.to_owned()),
        text: String::new(),
        at_ms: None,
        ..Message::default()
    }
}

/// The body of each post is its index.
fn queue(posts: &[&[(&'static str, &str)]], now: Instant) -> Queue {
    let mut queue = Queue::default();
    for (index, post) in (0..).zip(posts) {
        let messages: Vec<Message> = post.iter().map(|(kind, key)| message(kind, key)).collect();
        queue.add(QueuedPost::new(vec![index], &messages, now));
    }
    queue
}

#[test]
fn a_post_is_as_urgent_as_its_most_urgent_message_and_waits_for_each_of_its_subjects() {
    let order = |posts: &[&[(&'static str, &str)]]| {
        let mut queue = queue(posts, Instant::now());
        std::iter::from_fn(|| Some(queue.take()?.1.body[0])).collect::<Vec<_>>()
    };
    assert_eq!(order(&[&[("key_frozen", "a")], &[("alarm_over", "b"), ("alarm", "c")]]), [1, 0]);
    assert_eq!(order(&[&[("alarm_over", "a")], &[("alarm", "b"), ("alarm", "a")]]), [0, 1]);
    assert_eq!(order(&[&[("alarm_over", "a"), ("alarm_over", "b")], &[("alarm", "b")]]), [0, 1]);
    let chain: [&[_]; 3] =
        [&[("alarm_over", "a")], &[("alarm", "a"), ("alarm_over", "b")], &[("alarm", "b")]];
    assert_eq!(order(&chain), [0, 1, 2]);
    assert_eq!(order(&[&[("key_unfrozen", "a")], &[("alarm", "a")]]), [1, 0], "another topic");
    assert_eq!(order(&[&[("key_unfrozen", "a")], &[("key_frozen", "a")]]), [0, 1]);
    assert_eq!(order(&[&[("automation_resumed", "a")], &[("automation_paused", "a")]]), [0, 1]);
}

#[test]
fn an_alarm_that_fails_for_almost_an_hour_is_kept_and_its_end_never_overtakes_it() {
    let start = Instant::now();
    let mut queue = queue(&[&[("alarm", "a")], &[("alarm_over", "a")], &[("key_unfrozen", "b")]], start);
    assert_eq!(queue.late_alarms(), 0);
    let mut tried = Vec::new();
    for _ in 0..20 {
        let taken = queue.take().unwrap();
        tried.push(taken.1.body[0]);
        assert!(queue.failed(taken, start + Duration::from_secs(3_599)).is_none());
    }
    assert!(tried.contains(&2) && !tried.contains(&1), "{tried:?}");
    assert_eq!(queue.late_alarms(), 1);
}

#[test]
fn a_full_queue_drops_the_oldest_of_the_least_urgent_until_all_fit() {
    const MIB: usize = 1024 * 1024;
    let mut queue = Queue::default();
    let mut add = |number, kind, mib: usize| {
        let dropped =
            queue.add(QueuedPost::new(vec![number; mib * MIB], &[message(kind, "a")], Instant::now()));
        dropped.iter().map(|post| post.body[0]).collect::<Vec<_>>()
    };
    for (number, kind) in (0..).zip(["alarm", "key_frozen", "key_frozen", "alarm_over"]) {
        assert_eq!(add(number, kind, 2), [0; 0]);
    }
    assert_eq!(add(4, "alarm", 3), [3, 1]);
}

#[test]
fn messages_keep_their_order_when_alarms_go_first() {
    let (mut unsent, mut post) = (UnsentAlarms::default(), Post::new(String::new(), 1));
    let kinds = ["key_unfrozen", "alarm_over", "key_frozen", "alarm"];
    let all: Vec<Message> =
        (0..25).flat_map(|key| kinds.map(|kind| message(kind, &key.to_string()))).collect();
    unsent.add(all.clone(), Instant::now());
    assert!(unsent.take(&mut post, 100));
    let (alarms, changes): (Vec<_>, Vec<_>) = all.into_iter().partition(|message| message.alarm.is_some());
    assert_eq!(post.messages, [alarms, changes].concat());
}

/// The alert about left out messages may be from the leader before, so each new leader ends it.
#[test]
fn a_new_leader_reports_left_out_messages_only_if_no_other_could() {
    for is_led in [true, false] {
        let (mut unsent, now) = (UnsentAlarms::default(), Instant::now());
        unsent.add(vec![message("key_frozen", "a"); 10_001], now);
        unsent.add(vec![message("key_frozen", "a"); 2], now);
        unsent.forget_sent(is_led, now);
        let mut take = |room| {
            let mut post = Post::new(String::new(), 1);
            assert!(unsent.take(&mut post, room));
            (post.more, post.caught_up)
        };
        let more = if is_led { 0 } else { 3 };
        assert_eq!([take(1), take(1), take(10_000)], [(more, false), (0, false), (0, true)]);
    }
}
