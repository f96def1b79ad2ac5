//! The events of a node: first the history of keys and leases, then new changes.

use crate::support::actor::{Actor, Script};
use crate::support::signer::{Signer, add_key, add_key_request, approved, committed, denied_rule, prevote};
use crate::support::{Cluster, DEADLINE, eventually, failovers};
use interlock_core::events::{self, Fact, TrailView};
use interlock_node::config::Storage;
use interlock_proto::v1::{EventKind, operator_client::OperatorClient};
use interlock_proto::{Identity, Role, v1};
use std::time::Duration;
use tonic::{Code, Streaming};

async fn open(cluster: &Cluster, index: usize, request: v1::EventsRequest) -> Streaming<v1::Event> {
    // A viewer may read events.
    let viewer = cluster.channel(index, &Identity::new("eyes", Role::Viewer).unwrap());
    OperatorClient::new(viewer).events(request).await.unwrap().into_inner()
}

fn everything(follow: bool) -> v1::EventsRequest {
    v1::EventsRequest { since_log_index: Some(0), key_id: None, follow }
}

/// The next event that is no alarm.
async fn next(events: &mut Streaming<v1::Event>) -> v1::Event {
    loop {
        let event = tokio::time::timeout(DEADLINE, events.message()).await.expect("an event");
        let event = event.unwrap().expect("the stream goes on");
        if !matches!(event.kind(), EventKind::Alarm | EventKind::AlarmOver) {
            return event;
        }
    }
}

/// All events of a stream without `follow`. Alarms are left out, because they are not in the log and have their own
/// tests.
async fn all(mut events: Streaming<v1::Event>) -> Vec<v1::Event> {
    let mut told = Vec::new();
    loop {
        let event = tokio::time::timeout(DEADLINE, events.message()).await.expect("the end of the stream");
        match event.unwrap() {
            Some(event) if matches!(event.kind(), EventKind::Alarm | EventKind::AlarmOver) => {}
            Some(event) => told.push(event),
            None => return told,
        }
    }
}

fn places(events: &[v1::Event]) -> Vec<(EventKind, u64, u32)> {
    events.iter().map(|event| (event.kind(), event.log_index, event.item)).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_was_and_what_happens_is_told_once_and_in_order_by_every_node() {
    let cluster = failovers::patient().await;
    let key = add_key(&cluster).await;
    // The cluster has events of its own, such as each new rule version.
    let everything = |follow| v1::EventsRequest { key_id: Some(key.clone()), ..everything(follow) };
    let alpha = Actor::start(&cluster, "alpha", Script::new(&key, 1));
    let epoch = alpha.wait_for_lease().await;
    let mut streams = Vec::new();
    for index in 0..3 {
        let mut events = open(&cluster, index, everything(true)).await;
        let (added, granted) = (next(&mut events).await, next(&mut events).await);
        assert_eq!((added.kind(), added.key_name.as_str()), (EventKind::Change, "val"));
        assert_eq!((granted.kind(), granted.epoch), (EventKind::Grant, Some(epoch)));
        assert_eq!((granted.holder.unwrap().signer.as_str(), &granted.previous), ("alpha", &None));
        assert!(granted.applied_at_ms.is_some());
        streams.push((events, granted.log_index));
    }
    approved(alpha.approve(&cluster, epoch, 3).await);
    assert_eq!(denied_rule(&alpha.approve(&cluster, epoch, 2).await), 10);
    let beta = Actor::start(&cluster, "beta", Script { asked_height: 3, ..Script::new(&key, 2) });
    beta.wait_until_known(&cluster).await;
    let failover = v1::FailoverRequest { name: "val".into(), reason: "drill".into(), ..Default::default() };
    committed(async || {
        let leader = cluster.leader().await;
        cluster.operator(leader).failover(failover.clone()).await
    })
    .await;
    let mut of_nodes = Vec::new();
    for (mut events, granted_at) in streams {
        let (refused, moved) = (next(&mut events).await, next(&mut events).await);
        assert_eq!(
            (refused.kind(), refused.rule),
            (EventKind::Refusal, 10),
            "approvals are no events: {refused:?}"
        );
        assert_eq!((moved.kind(), moved.epoch), (EventKind::Grant, Some(epoch + 1)));
        let holders = (moved.holder.clone().unwrap().signer, moved.previous.clone().unwrap().signer);
        assert_eq!(holders, ("beta".to_owned(), "alpha".to_owned()));
        assert!(moved.text.contains("ops: drill"), "{moved:?}");
        assert!(granted_at < refused.log_index && refused.log_index < moved.log_index);
        of_nodes.push(places(&[refused, moved]));
    }
    assert_eq!(of_nodes[0], of_nodes[1]);
    assert_eq!(of_nodes[0], of_nodes[2]);
    let leader = cluster.leader().await;
    let again = all(open(&cluster, leader, everything(false)).await).await;
    assert_eq!(again.len(), 4, "what was followed is what is kept: {again:?}");
    assert_eq!(places(&again[2..]), of_nodes[0]);
    let since = v1::EventsRequest { since_log_index: Some(again[3].log_index), ..everything(false) };
    assert_eq!(all(open(&cluster, leader, since).await).await, again[3..]);
    let newest = v1::EventsRequest { since_log_index: None, ..everything(false) };
    assert_eq!(all(open(&cluster, leader, newest).await).await, again);
    let future = v1::EventsRequest { since_log_index: Some(1_000_000), ..everything(false) };
    assert_eq!(all(open(&cluster, leader, future).await).await, []);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_key_is_told_alone_and_the_number_of_readers_is_bounded() {
    let cluster = failovers::patient().await;
    let key = add_key(&cluster).await;
    let other = v1::AddKeyRequest { name: "other".into(), public_key: vec![8; 32], ..add_key_request() };
    committed(async || {
        let leader = cluster.leader().await;
        cluster.operator(leader).add_key(other.clone()).await
    })
    .await;
    let leader = cluster.leader().await;
    let of_key = v1::EventsRequest { key_id: Some(key.clone()), ..everything(false) };
    let told = all(open(&cluster, leader, of_key).await).await;
    assert_eq!(told.iter().map(|event| event.key_name.as_str()).collect::<Vec<_>>(), ["val"]);
    let malformed = v1::EventsRequest { key_id: Some(vec![1; 31]), ..everything(false) };
    let status = cluster.operator(leader).events(malformed).await.unwrap_err();
    assert_eq!(status.code(), Code::InvalidArgument, "{status:?}");
    let signer = cluster.channel(leader, &Identity::new("alpha", Role::Signer).unwrap());
    let status = OperatorClient::new(signer).events(everything(true)).await.unwrap_err();
    assert_eq!(status.code(), Code::PermissionDenied, "{status:?}");
    let mut reader = cluster.operator(leader);
    let mut open = Vec::new();
    let status = loop {
        match reader.events(everything(true)).await {
            Ok(events) => open.push(events),
            Err(status) => break status,
        }
        assert!(open.len() <= 64, "no bound");
    };
    assert_eq!((open.len(), status.code()), (64, Code::ResourceExhausted), "{status:?}");
    drop(open);
    eventually("a place that is free again", async || reader.events(everything(true)).await.ok().map(drop))
        .await;
}

/// The event trail lists 20 refusals of a key in an hour. One node gets the others only as a count, in a snapshot.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_reader_with_a_start_gets_each_refusal_or_a_gap() {
    let mut cluster = Cluster::formatted();
    for config in &mut cluster.configs {
        config.storage = Storage { snapshot_every_entries: 20, keep_entries: 5, ..Storage::default() };
        config.failover.heartbeat_timeout_ms = 10_000;
    }
    for index in 0..3 {
        cluster.start(index).await;
    }
    let key = add_key(&cluster).await;
    let mut alpha = Signer::connect(&cluster, "alpha", 1, &key).await;
    let epoch = alpha.wait_for_lease(1).await;
    approved(alpha.approve(&cluster, epoch, &prevote(100, 1, 100)).await);

    let leader = cluster.leader().await;
    let behind = (leader + 1) % 3;
    cluster.stop(behind).await;
    for height in 1..=70 {
        assert_eq!(denied_rule(&alpha.approve(&cluster, epoch, &prevote(height, 1, 100)).await), 10);
    }

    let refusals = eventually("each refusal", async || {
        let mut events = all(open(&cluster, leader, everything(false)).await).await;
        let is_whole = events.iter().all(|event| event.kind() != EventKind::Gap);
        events.retain(|event| event.rule == 10);
        (is_whole && events.len() >= 70).then_some(events)
    })
    .await;
    assert!(refusals.is_sorted_by(|left, right| (left.log_index, left.item) < (right.log_index, right.item)));
    assert!(refusals.iter().all(|event| event.key_name == "val" && event.text.contains("prevote")));

    for follow in [false, true] {
        let since = v1::EventsRequest { since_log_index: Some(refusals[65].log_index), ..everything(follow) };
        let mut events = open(&cluster, leader, since).await;
        assert_eq!(next(&mut events).await, refusals[65]);
    }

    cluster.start(behind).await;
    eventually("a gap for the refusals in the snapshot", async || {
        let events = all(open(&cluster, behind, everything(false)).await).await;
        events.into_iter().find(|event| event.kind() == EventKind::Gap && event.rule == 10)
    })
    .await;
}

/// No node can record that while it lasts.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_trail_has_the_time_in_which_all_guard_nodes_were_down() {
    const DOWN_MS: u64 = 5_500;
    let mut cluster = Cluster::running().await;
    let key = add_key(&cluster).await;
    // Any node can be the next leader, and it knows only the time of an entry that it has applied.
    for index in 0..3 {
        let request = v1::EventsRequest { key_id: Some(key.clone()), ..everything(true) };
        next(&mut open(&cluster, index, request).await).await;
    }
    for index in 0..3 {
        cluster.stop(index).await;
    }
    tokio::time::sleep(Duration::from_millis(DOWN_MS)).await;
    for index in 0..3 {
        cluster.start(index).await;
    }

    eventually("the ended alarm", async || {
        let answer = cluster.operator(0).event_trail(v1::EventTrailRequest { page: None }).await.ok()?;
        let TrailView { outline, .. } = events::from_bytes(&answer.into_inner().encoded?)?;
        outline.read(&outline.open_page(0)?)?.into_iter().find(|(_, event)| {
            let Fact::Alarm(alarm) = &event.fact else { return false };
            let is_long = alarm.raised_at_ms.is_some_and(|ms| ms + DOWN_MS <= event.unix_ms);
            alarm.id.1 == "no_leader" && !alarm.is_open && is_long
        })
    })
    .await;
}
