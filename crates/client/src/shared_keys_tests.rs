//! What a node learns from the heartbeats of one session.

use super::*;
use KeyPresence::{Absent, Loaded, Removed};

fn key(number: usize) -> KeyId {
    KeyId(std::array::from_fn(|at| number.to_be_bytes()[at % 8]))
}

fn session(keys: &SharedKeys) -> SentKeys {
    let mut sent = SentKeys::new(keys.clone());
    sent.hello();
    sent.node_takes_changes = true;
    sent
}

fn next(sent: &mut SentKeys) -> v1::Heartbeat {
    let mut heartbeat = v1::Heartbeat::default();
    sent.add_to(&mut heartbeat, true);
    heartbeat
}

#[tokio::test(start_paused = true)]
async fn many_changes_travel_in_parts_and_each_once() {
    let keys = SharedKeys::default();
    let mut sent = session(&keys);
    next(&mut sent);
    (0..KEY_CHANGES_MAX + 2).for_each(|number| keys.set(key(number), Loaded));
    assert_eq!(next(&mut sent).added_key_ids.len(), KEY_CHANGES_MAX);

    keys.set(key(KEY_CHANGES_MAX), Removed);
    assert!(sent.has_news(true));
    let rest = next(&mut sent);
    assert_eq!(rest.removed_key_ids, [key(KEY_CHANGES_MAX).0]);
    assert_eq!(rest.added_key_ids, [key(KEY_CHANGES_MAX + 1).0]);
    assert!(!sent.has_news(true) && sent.has_news(false));
    assert_eq!(next(&mut sent), v1::Heartbeat::default());
}

#[tokio::test(start_paused = true)]
async fn keys_take_turns_to_be_mentioned_again() {
    for count in [3, REPEATED_KEYS, 2 * REPEATED_KEYS + 1] {
        let keys = SharedKeys::default();
        (0..count).for_each(|number| keys.set(key(number), Loaded));
        let mut sent = session(&keys);
        let all = next(&mut sent).keys;
        assert_eq!(all.len(), count);

        for turn in all.chunks(REPEATED_KEYS).cycle().take(7) {
            assert_eq!(next(&mut sent).keys, []);
            tokio::time::advance(REPEAT_EVERY).await;
            assert_eq!(next(&mut sent).keys, turn);
        }
    }
}

#[test]
fn a_view_never_goes_back_and_only_a_stop_outlasts_a_removal() {
    for is_active in [false, true] {
        let (keys, known) = (SharedKeys::default(), SharedKeyView { is_active, log_index: 7 });
        keys.set(key(1), Loaded);
        keys.record(key(1), known, false);
        keys.set(key(1), Absent);
        for log_index in [6, 7] {
            keys.record(key(1), SharedKeyView { is_active: !is_active, log_index }, false);
        }
        assert_eq!(keys.view(key(1)), Some(known));

        keys.set(key(1), Removed);
        keys.record(key(1), SharedKeyView { is_active: true, log_index: 8 }, false);
        keys.set(key(1), Loaded);
        assert_eq!((keys.view(key(1)), keys.count()), ((!is_active).then_some(known), 1));
    }
}
