//! The posts that a node makes of its applied entries and alarms.

use super::*;
use crate::config::Receiver;
use crate::placement::testing::{CLUSTER, command, freeze, reason, set_paused};
use crate::test_services::LoneNode;
use interlock_core::{Action, Policy};
use interlock_health::Kind;
use std::collections::BTreeSet;

fn poster(node: &LoneNode) -> (AlarmPoster, mpsc::Receiver<Post>) {
    let (posts, waiting) = mpsc::channel(POSTS_MAX);
    (
        AlarmPoster::new(
            Arc::clone(&node.cluster),
            Arc::clone(&node.health.alarms),
            posts,
            Arc::default(),
            &Webhook::default(),
            100,
        ),
        waiting,
    )
}

/// The kind and key of each message in the waiting posts, sorted.
fn told(waiting: &mut mpsc::Receiver<Post>) -> Vec<String> {
    let messages = std::iter::from_fn(|| waiting.try_recv().ok()).flat_map(|post| post.messages);
    let mut told: Vec<String> = messages
        .map(|message| format!("{} {}", message.kind, message.key.as_deref().unwrap_or("all")))
        .collect();
    told.sort();
    told
}

fn unfreeze(expected_version: u64) -> Action {
    Action::Unfreeze { expected_version, reason: reason("done") }
}

async fn raise(node: &LoneNode, key: KeyId) {
    raise_unlogged(node, key);
    node.log_alarms().await;
}

fn raise_unlogged(node: &LoneNode, key: KeyId) {
    node.health.alarms.find(&[(key, node.record(key).name.as_str(), Kind::NoCandidate, "no standby")]);
}

#[tokio::test]
async fn changes_in_entries_that_were_missed_are_told_with_the_next_one() {
    let (node, all) = (LoneNode::leader().await, KeyId::of_cluster(CLUSTER));
    let keys = node.add_keys(5, Policy::default()).await;
    let ((mut poster, mut waiting), mut applied) = (poster(&node), node.state.subscribe());
    for stops in [
        [(keys[0], freeze(1)), (keys[1], freeze(1))],
        [(keys[2], set_paused(1, true)), (all, set_paused(0, true))],
    ] {
        node.proposer.propose_all(stops.map(|(key, action)| command(key, action)).to_vec()).await;
        poster.applied(&applied.recv().await.unwrap()).await;
    }
    poster.look().await;
    let stopped =
        ["automation_paused all", "automation_paused key-2", "key_frozen key-0", "key_frozen key-1"];
    assert_eq!(told(&mut waiting), stopped);

    let remove = Action::Remove { expected_version: 2, reason: reason("mistyped") };
    for (key, action) in
        [(keys[0], unfreeze(2)), (keys[2], remove), (all, set_paused(1, false)), (keys[3], freeze(1))]
    {
        node.apply(key, action).await;
        applied.recv().await.unwrap();
    }
    node.apply(keys[4], freeze(1)).await;
    poster.applied(&applied.recv().await.unwrap()).await;
    poster.look().await;
    let changed = [
        "automation_resumed all",
        "automation_resumed key-2",
        "key_frozen key-3",
        "key_frozen key-4",
        "key_unfrozen key-0",
    ];
    assert_eq!(told(&mut waiting), changed);
}

#[tokio::test]
async fn the_messages_of_a_key_follow_it_to_its_new_team() {
    let node = LoneNode::leader().await;
    let key = node.add_keys(1, Policy::default()).await[0];
    let team_name = "green-juno".parse().unwrap();
    node.apply(key, Action::SetTeam { expected_version: 1, team_name, reason: reason("sold") }).await;
    raise(&node, key).await;

    let mut teams = ["key-*", "green-*"].map(|pattern| {
        let (mut poster, waiting) = poster(&node);
        poster.settings.keys = Some(vec![pattern.to_owned()]);
        (poster, waiting)
    });
    node.apply(key, freeze(2)).await;
    for (poster, _) in &mut teams {
        poster.look_at_all().await;
        poster.look().await;
    }
    assert_eq!(
        teams.map(|(_, mut waiting)| told(&mut waiting)),
        [vec![], vec!["alarm key-0", "key_frozen key-0"]]
    );
}

#[tokio::test]
async fn what_was_stopped_before_the_start_is_not_told_again_but_its_end_is() {
    let (node, all) = (LoneNode::leader().await, KeyId::of_cluster(CLUSTER));
    let keys = node.add_keys(2, Policy::default()).await;
    node.apply_all(vec![command(keys[0], freeze(1)), command(all, set_paused(0, true))]).await;
    raise(&node, keys[1]).await;
    let (poster, mut waiting) = poster(&node);
    let running = tokio::spawn(poster.run());
    let mut next = async || {
        let post = tokio::time::timeout(Duration::from_secs(60), waiting.recv()).await.unwrap().unwrap();
        post.messages.into_iter().map(|message| (message.kind, message.id)).collect::<Vec<_>>()
    };
    let mut messages = next().await;
    node.proposer.propose_all(vec![command(keys[0], unfreeze(2)), command(all, set_paused(1, false))]).await;
    messages.extend(next().await);
    let (kinds, ids): (Vec<_>, BTreeSet<_>) = messages.into_iter().unzip();
    assert_eq!((kinds, ids.len()), (vec!["alarm", "key_unfrozen", "automation_resumed"], 3));
    running.abort();
}

#[tokio::test]
async fn a_quarantined_key_that_is_frozen_is_told_once_until_it_is_unfrozen() {
    let node = LoneNode::restored().await;
    let key = node.add_keys(1, Policy::default()).await[0];
    let (mut poster, mut waiting) = poster(&node);
    let attestation = reason("fenced");
    let lift = Action::LiftQuarantine {
        expected_version: 2,
        attestation,
        never_in_old_cluster: true,
        lost_signers: Vec::new(),
    };
    for (action, expected) in
        [(freeze(1), &["key_frozen key-0"][..]), (lift, &[]), (unfreeze(3), &["key_unfrozen key-0"])]
    {
        node.apply(key, action).await;
        poster.look_at_all().await;
        poster.look().await;
        assert_eq!(told(&mut waiting), expected);
    }
}

#[tokio::test]
async fn a_change_without_a_leader_waits_for_the_next_one() {
    let node = LoneNode::leader().await;
    let key = node.add_keys(1, Policy::default()).await[0];
    let follower = node.follower().await;
    let (mut poster, mut waiting) = poster(&follower);
    node.apply(key, freeze(1)).await;
    poster.look_at_all().await;
    poster.look().await;
    assert_eq!(told(&mut waiting), [""; 0]);
    poster.cluster = Arc::clone(&node.cluster);
    poster.look().await;
    assert_eq!(told(&mut waiting), ["key_frozen key-0"]);
}

/// Bug: another leader had reported the end of the alarm. Its new start within a minute was never reported.
#[tokio::test]
async fn an_alarm_that_began_again_is_told_by_a_node_that_leads_again() {
    let node = LoneNode::leader().await;
    let key = node.add_keys(1, Policy::default()).await[0];
    let ((mut poster, mut waiting), follower) = (poster(&node), node.follower().await);
    for _ in 0..2 {
        poster.cluster = Arc::clone(&node.cluster);
        raise(&node, key).await;
        poster.look().await;
        assert_eq!(told(&mut waiting), ["alarm key-0"]);
        node.health.alarms.follow();
        poster.cluster = Arc::clone(&follower.cluster);
        poster.look().await;
    }
}

/// Bug: while an attempt took long, new alarms were dropped, and operators were not warned.
#[tokio::test]
async fn an_alarm_behind_a_slow_receiver_is_told_later_or_counted_as_lost() {
    let node = LoneNode::leader().await;
    let key = node.add_keys(1, Policy::default()).await[0];
    let frozen = Message {
        id: String::new(),
        kind: "key_frozen",
        alarm: None,
        key: None,
        text: String::new(),
        at_ms: None,
        ..Message::default()
    };
    for (later_changes, expected) in [(0, (true, 0)), (10_000, (false, 1))] {
        let (mut poster, mut waiting) = poster(&node);
        while poster.posts.try_send(Post::new(String::new(), 1)).is_ok() {}
        raise(&node, key).await;
        poster.look().await;
        poster.add_messages(vec![frozen.clone(); later_changes]);
        assert_eq!(told(&mut waiting), [""; 0]);
        poster.look().await;
        let is_told = told(&mut waiting).contains(&"alarm key-0".to_owned());
        assert_eq!((is_told, poster.metrics.alarms.read(Instant::now()).0), expected);
    }
}

#[tokio::test]
async fn only_the_log_starts_and_ends_an_alarm() {
    let node = LoneNode::leader().await;
    let key = node.add_keys(1, Policy::default()).await[0];
    let (mut poster, mut waiting) = poster(&node);
    raise_unlogged(&node, key);
    let mut look = async || {
        poster.look().await;
        told(&mut waiting)
    };
    assert_eq!(look().await, [""; 0]);
    raise(&node, key).await;
    assert_eq!(look().await, ["alarm key-0"]);

    node.health.alarms.find(&[]);
    assert_eq!(look().await, [""; 0]);
    node.log_alarms().await;
    assert_eq!(look().await, ["alarm_over key-0"]);
}

/// Bug: a chat read "Key unfrozen" and "Alarm over", although the key would never sign again.
#[tokio::test]
async fn each_end_says_that_its_key_is_retired() {
    let node = LoneNode::leader().await;
    let key = node.add_keys(1, Policy::default()).await[0];
    let (mut poster, mut waiting) = poster(&node);
    let mut chat = async || {
        poster.look_at_all().await;
        poster.look().await;
        String::from_utf8(Receiver::Slack.bodies(&waiting.try_recv().unwrap()).remove(0)).unwrap()
    };
    raise(&node, key).await;
    node.apply(key, freeze(1)).await;
    assert!(chat().await.contains("Alarm: key-0: no standby. Help: interlock explain InterlockAlarm"));

    node.apply(key, Action::Retire { expected_version: 2, reason: reason("sold") }).await;
    node.health.alarms.find(&[]);
    node.log_alarms().await;
    assert_eq!(chat().await.matches("Key retired: key-0").count(), 2);
}
