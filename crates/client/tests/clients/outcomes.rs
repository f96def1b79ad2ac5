//! Requests of a signer with every kind of answer. Refused, not committed and unknown must never be mixed.

use crate::scripted::{Nodes, denied, lost, not_leader, until};
use futures::{FutureExt as _, StreamExt as _, stream};
use interlock_client::fake_guard::{CLUSTER, PATIENCE};
use interlock_client::{
    AcquireOutcome, ApproveOutcome, BatchItem, CallLimits, GetKeyError, Guard, KeyHealth, KeySelector,
    LeaderClient, ReleaseOutcome, RenewOutcome, Renewed, Repeat, ReserveOutcome, get_key,
};
use interlock_core::cometbft::{Position, Step};
use interlock_core::generic::GenericIntent;
use interlock_core::{
    Approval, Approved, Digest, Epoch, Holder, Incarnation, Intent, KeyId, LogPosition, SignerId,
};
use interlock_proto::v1::item_outcome::Outcome;
use interlock_proto::v1::{acquire_response, release_response, reserve_response};
use interlock_proto::{APPROVE_BATCH_MAX, Role, approved_to_wire, lease_to_wire, position_to_wire, v1};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use tokio::time::Instant;
use tonic::{Status, Streaming};

const ALPHA: Incarnation = Incarnation([1; 16]);
const KEY: KeyId = KeyId([4; 32]);

/// A client that is connected already, because some tests have time for only one attempt.
async fn leader(nodes: &Nodes) -> LeaderClient {
    let leader = LeaderClient::new(nodes.channels(Role::Signer, &nodes.endpoints));
    let limits = CallLimits { deadline: deadline(), attempt_timeout: PATIENCE / 2, repeat: Repeat::Always };
    let no_method = get_key(&leader, &KeySelector::Id(KEY), limits).await;
    assert!(matches!(no_method, Err(GetKeyError::Refused { .. })), "{no_method:?}");
    leader
}

async fn world() -> (Nodes, Guard) {
    let nodes = Nodes::start(1).await;
    let guard = Guard::new(leader(&nodes).await, CLUSTER, ALPHA, PATIENCE / 2);
    (nodes, guard)
}

fn deadline() -> Instant {
    Instant::now() + PATIENCE
}

fn item(key: u8, epoch: u64, payload: u8) -> BatchItem {
    let intent = Intent::Generic(GenericIntent { position: [5, 0, 0], payload: Digest([payload; 32]) });
    BatchItem { key: KeyId([key; 32]), epoch: Epoch(epoch), intent }
}

fn approved(item: &BatchItem) -> Outcome {
    Outcome::Approved(approved_to_wire(&Approved {
        approval: Approval::Fresh,
        cluster: CLUSTER,
        key: item.key,
        position: item.intent.position(),
        payload: item.intent.payload(),
        timestamp: None,
        epoch: item.epoch,
        at: LogPosition { log_index: 8, item: 0 },
    }))
}

fn answer(outcomes: impl IntoIterator<Item = Outcome>) -> v1::ApproveBatchResponse {
    let outcomes = outcomes.into_iter().map(|outcome| v1::ItemOutcome { outcome: Some(outcome) });
    v1::ApproveBatchResponse { outcomes: outcomes.collect() }
}

fn words(outcomes: &[ApproveOutcome]) -> Vec<&'static str> {
    let words = outcomes.iter().map(|outcome| match outcome {
        ApproveOutcome::Permitted(_) => "permitted",
        ApproveOutcome::Denied { after_unknown: false, .. } => "refused",
        ApproveOutcome::Denied { after_unknown: true, .. } => "refused, perhaps approved",
        ApproveOutcome::Unavailable { .. } => "not committed",
        ApproveOutcome::Unknown(_) => "unknown",
    });
    words.collect()
}

fn no() -> Outcome {
    Outcome::Denied(denied(11))
}

fn discarded() -> Outcome {
    Outcome::Unknown("discarded".to_owned())
}

fn deposed() -> Outcome {
    Outcome::NotCommitted("deposed".to_owned())
}

#[tokio::test]
async fn each_item_remembers_every_attempt_that_may_have_approved_it() {
    const PERHAPS: &str = "refused, perhaps approved";
    let (nodes, guard) = world().await;
    let items = [item(1, 1, 1), item(2, 1, 2), item(3, 1, 3)];
    let all = |outcome: fn() -> Outcome| Ok(answer([outcome(), outcome(), outcome()]));
    let with_first = |first| Ok(answer([first, deposed(), discarded()]));
    let (yes, two) = (|at: usize| approved(&items[at]), |one, other| Ok(answer([one, other])));
    for (answers, expected) in [
        (vec![all(deposed), all(no)], ["refused"; 3]),
        (vec![Err(lost()), all(no)], [PERHAPS; 3]),
        (vec![Err(lost()), all(deposed), all(no)], [PERHAPS; 3]),
        (vec![all(discarded), all(deposed), all(no)], [PERHAPS; 3]),
        (vec![with_first(no()), two(no(), no())], ["refused", "refused", PERHAPS]),
        (vec![with_first(yes(0)), two(yes(1), no())], ["permitted", "permitted", PERHAPS]),
        (vec![with_first(no()), Err(lost()), two(no(), yes(2))], ["refused", PERHAPS, "permitted"]),
        (vec![with_first(yes(0)), Err(Status::permission_denied("no"))], ["permitted", "unknown", "unknown"]),
        // Outcomes belong to items by their order, so too few or too many decide nothing.
        (vec![two(yes(0), no())], ["unknown"; 3]),
        (vec![Ok(answer([yes(0), no(), no(), no()]))], ["unknown"; 3]),
        // An approval of another request is an error, and is not requested again.
        (
            vec![Ok(answer([yes(1), yes(0), yes(2)])), two(yes(0), yes(1))],
            ["unknown", "unknown", "permitted"],
        ),
    ] {
        let script = format!("{answers:?}");
        nodes.in_turn::<v1::ApproveBatchRequest, _>("ApproveBatch", answers);
        assert_eq!(words(&guard.approve_batch(&items, deadline()).await), expected, "{script}");
    }
}

/// The deadline would interrupt a second attempt, and make a certain outcome unknown.
#[tokio::test]
async fn shortly_before_the_deadline_no_item_is_asked_for_again() {
    let nodes = Nodes::start(1).await;
    let guard = Guard::new(leader(&nodes).await, CLUSTER, ALPHA, 2 * PATIENCE);
    let answers = vec![Ok(answer([deposed(), discarded()])), Ok(answer([no(), no()]))];
    let asked = nodes.in_turn::<v1::ApproveBatchRequest, _>("ApproveBatch", answers);
    let outcomes = guard.approve_batch(&[item(1, 1, 1), item(2, 1, 2)], deadline()).await;
    assert_eq!((words(&outcomes), asked.nodes().len()), (vec!["not committed", "unknown"], 1));
}

#[tokio::test]
async fn a_shortened_approval_repeats_the_newest_whole_one_before_it() {
    let (nodes, guard) = world().await;
    let items = [item(1, 0, 1), item(2, 0, 1), item(3, 0, 2), item(4, 0, 2), item(5, 0, 2)];
    let alike = |key| Outcome::ApprovedAlike(v1::ApprovedAlike { key_id: vec![key; 32], repeat: false });
    let yes = |at: usize| approved(&items[at]);
    for (outcomes, permitted) in [
        ([yes(0), alike(2), yes(2), no(), alike(5)], vec![0, 1, 2, 4]),
        ([alike(1), yes(1), alike(3), yes(3), alike(4)], vec![1, 3]),
    ] {
        nodes.in_turn::<v1::ApproveBatchRequest, _>("ApproveBatch", vec![Ok(answer(outcomes))]);
        let found = words(&guard.approve_batch(&items, deadline()).await);
        assert_eq!((0..5).filter(|at| found[*at] == "permitted").collect::<Vec<_>>(), permitted);
    }
}

#[tokio::test]
async fn only_shared_keys_with_the_same_payload_travel_as_one_item() {
    let (nodes, guard) = world().await;
    let asked = nodes.on("ApproveBatch", |_, request: &v1::ApproveBatchRequest| {
        let keys = request.items.iter().map(|item| 1 + item.further_key_ids.len()).sum();
        Ok(answer(vec![no(); keys]))
    });
    let given = [(0, 1), (0, 1), (0, 2), (0, 2), (0, 1), (7, 1), (7, 1), (0, 1)];
    let items: Vec<BatchItem> =
        (1..).zip(given).map(|(key, (epoch, payload))| item(key, epoch, payload)).collect();
    guard.approve_batch(&items, deadline()).await;
    let sent = |item: &v1::ApproveItem| (item.key_id[0], item.epoch, item.further_key_ids.len());
    let sent: Vec<_> = asked.last().items.iter().map(sent).collect();
    assert_eq!(sent, [(1, 0, 1), (3, 0, 1), (5, 0, 0), (6, 7, 0), (7, 7, 0), (8, 0, 0)]);

    for (count, expected) in [(APPROVE_BATCH_MAX, "refused"), (APPROVE_BATCH_MAX + 1, "not committed")] {
        let outcomes = guard.approve_batch(&vec![item(1, 0, 1); count], deadline()).await;
        assert_eq!(words(&outcomes), vec![expected; count]);
    }
    assert_eq!(asked.nodes().len(), 2, "too many are not sent");
}

/// The combined call runs on for the other request, so it may still be approved.
#[tokio::test]
async fn a_request_that_ends_before_its_combined_call_has_an_unknown_outcome() {
    let (nodes, guard) = world().await;
    let calls = Arc::new(AtomicUsize::new(0));
    let counted = Arc::clone(&calls);
    nodes.on_stream::<_, v1::ApproveResponse, _>("Approve", move |_, _: Streaming<v1::ApproveRequest>| {
        counted.fetch_add(1, Ordering::Relaxed);
        std::future::pending().boxed()
    });
    nodes.on_stream::<_, v1::ApproveBatchResponse, _>(
        "ApproveBatch",
        |_, _: Streaming<v1::ApproveBatchRequest>| std::future::pending().boxed(),
    );
    let ask = |key: u8, deadline: Instant| {
        let (guard, item) = (guard.clone(), item(key, 1, 1));
        tokio::spawn(async move { guard.approve(item.key, item.epoch, &item.intent, deadline).await })
    };
    let _first = ask(1, deadline());
    until("the first call", || calls.load(Ordering::Relaxed) > 0).await;
    let (_patient, hurried) = (ask(2, deadline()), ask(3, Instant::now() + Duration::from_millis(200)));
    assert_eq!(words(&[hurried.await.unwrap()]), ["unknown"]);
}

#[tokio::test]
async fn a_reservation_without_a_certain_refusal_may_have_opened_a_window() {
    let (nodes, guard) = world().await;
    let refusal = || Ok(v1::ReserveResponse { outcome: Some(reserve_response::Outcome::Denied(denied(15))) });
    for (answers, expected) in [
        (vec![Err(not_leader(None)), refusal()], Some(false)),
        (vec![Err(lost()), refusal()], Some(true)),
        (vec![Err(lost()), Err(Status::permission_denied("no"))], None),
        (vec![Ok(v1::ReserveResponse::default())], None),
    ] {
        let asked = nodes.in_turn::<v1::ReserveRequest, _>("Reserve", answers);
        let after_unknown = match guard.reserve(KEY, Epoch(3), 10, 14, deadline()).await {
            ReserveOutcome::Denied { after_unknown, .. } => Some(after_unknown),
            ReserveOutcome::Unknown(_) => None,
            other => panic!("{other:?}"),
        };
        assert_eq!(after_unknown, expected);
        assert_eq!((asked.last().epoch, asked.last().height, asked.last().up_to_height), (3, 10, 14));
    }
}

fn process(incarnation: Incarnation) -> Holder {
    Holder { signer: SignerId::parse("alpha").unwrap(), incarnation }
}

#[tokio::test]
async fn a_lease_is_acquired_or_given_back_only_by_an_answer_that_says_so() {
    let (nodes, guard) = world().await;
    let lease = |holder: Option<&Holder>| {
        let outcome = Some(acquire_response::Outcome::Lease(lease_to_wire(holder, Epoch(4))));
        Ok(v1::AcquireResponse { outcome })
    };
    let (another, forbidden) = (process(Incarnation([2; 16])), || Status::permission_denied("no"));
    for second in [lease(Some(&another)), lease(None), Ok(v1::AcquireResponse::default()), Err(forbidden())] {
        nodes.in_turn::<v1::AcquireRequest, _>("Acquire", vec![Err(lost()), second]);
        let outcome = guard.acquire(KEY, Epoch(3), deadline()).await;
        assert!(matches!(outcome, AcquireOutcome::Unknown { .. }), "{outcome:?}");
    }
    let release = |outcome| Ok(v1::ReleaseResponse { outcome });
    for second in [release(None), Err(forbidden())] {
        nodes.in_turn::<v1::ReleaseRequest, _>("Release", vec![Err(lost()), second]);
        let outcome = guard.release(KEY, Epoch(3), deadline()).await;
        assert!(matches!(outcome, ReleaseOutcome::Unknown { .. }), "{outcome:?}");
    }
    let done = release(Some(release_response::Outcome::Done(v1::Done::default())));
    nodes.in_turn::<v1::ReleaseRequest, _>("Release", vec![Err(lost()), done]);
    assert_eq!(guard.release(KEY, Epoch(3), deadline()).await, ReleaseOutcome::Released);
}

/// The first attempt may have been committed, and there is no time for a second one.
#[tokio::test]
async fn a_lost_answer_about_a_lease_or_a_window_stays_unknown() {
    let nodes = Nodes::start(1).await;
    let guard = Guard::new(leader(&nodes).await, CLUSTER, ALPHA, 2 * PATIENCE);
    nodes.in_turn::<v1::AcquireRequest, v1::AcquireResponse>("Acquire", vec![Err(lost())]);
    nodes.in_turn::<v1::ReleaseRequest, v1::ReleaseResponse>("Release", vec![Err(lost())]);
    nodes.in_turn::<v1::ReserveRequest, v1::ReserveResponse>("Reserve", vec![Err(lost())]);
    nodes.in_turn::<v1::RenewRequest, v1::RenewResponse>("Renew", vec![Err(lost())]);
    assert!(matches!(guard.acquire(KEY, Epoch(3), deadline()).await, AcquireOutcome::Unknown { .. }));
    assert!(matches!(guard.release(KEY, Epoch(3), deadline()).await, ReleaseOutcome::Unknown { .. }));
    assert!(matches!(guard.reserve(KEY, Epoch(3), 10, 14, deadline()).await, ReserveOutcome::Unknown(_)));
    assert!(matches!(
        guard.renew(&KeyHealth::fresh(KEY), deadline()).await,
        RenewOutcome::Unconfirmed { .. }
    ));
    nodes.in_turn::<v1::ReleaseRequest, v1::ReleaseResponse>("Release", vec![Err(not_leader(None))]);
    assert!(matches!(guard.release(KEY, Epoch(3), deadline()).await, ReleaseOutcome::Unavailable { .. }));
}

#[tokio::test]
async fn a_renewal_lets_only_the_holder_run() {
    let (nodes, guard) = world().await;
    let renew = async |lease, active| {
        let answer = v1::RenewResponse {
            lease,
            active,
            log_index: 9,
            silent_after_ms: 500,
            runs_for_ms: Some(6_000),
            must_stop: false,
        };
        nodes.in_turn::<v1::RenewRequest, _>("Renew", vec![Ok(answer)]);
        guard.renew(&KeyHealth::fresh(KEY), deadline()).await
    };
    for (holder, is_ours, active) in [
        (Some(process(ALPHA)), true, true),
        (Some(process(ALPHA)), true, false),
        (Some(process(Incarnation([2; 16]))), false, true),
        (None, false, true),
    ] {
        let outcome = renew(Some(lease_to_wire(holder.as_ref(), Epoch(4))), active).await;
        let (silent_after, runs_for) =
            (Duration::from_millis(500), is_ours.then_some(Duration::from_secs(6)));
        let expected =
            Renewed { holder, is_ours, epoch: Epoch(4), active, log_index: 9, silent_after, runs_for };
        assert_eq!(outcome, RenewOutcome::Confirmed(expected));
    }
    assert!(matches!(renew(None, true).await, RenewOutcome::Unconfirmed { .. }));
}

/// Guard nodes choose the next holder by these values.
#[tokio::test]
async fn each_value_of_the_health_arrives_in_its_own_field() {
    let (nodes, guard) = world().await;
    let asked = nodes.in_turn::<v1::RenewRequest, _>("Renew", vec![Ok(v1::RenewResponse::default())]);
    let at = |height| Some(Position { height, round: 0, step: Step::Prevote });
    for [fit, node_connected, catching_up] in
        [[true, false, false], [false, true, false], [false, false, true]]
    {
        let health = KeyHealth {
            fit,
            node_connected,
            catching_up,
            asked: at(13),
            signed: at(11),
            waiting: at(12),
            chain_height: Some(14),
            drained_epoch: Some(Epoch(3)),
            ..KeyHealth::fresh(KEY)
        };
        guard.renew(&health, deadline()).await;
        let expected = v1::KeyHealth {
            key_id: KEY.0.to_vec(),
            fit,
            node_connected,
            catching_up,
            asked: at(13).map(position_to_wire),
            signed: at(11).map(position_to_wire),
            waiting: at(12).map(position_to_wire),
            chain_height: Some(14),
            drained_epoch: Some(3),
            signatures: Vec::new(),
        };
        assert_eq!(asked.last().health, Some(expected));
        assert_ne!(asked.last().certificate_expires_at, None);
    }
}

#[tokio::test]
async fn a_renewal_names_the_nodes_that_do_not_answer() {
    let nodes = Nodes::start(3).await;
    let client_addresses = nodes.endpoints.iter().map(|node| (node.id, node.address.clone())).collect();
    let list = v1::MemberList { cluster_id: CLUSTER.0.to_vec(), client_addresses, ..Default::default() };
    nodes.on_stream("WatchMembers", move |node, _: Streaming<v1::WatchMembersRequest>| {
        let lists = stream::iter([Ok(list.clone())]).chain(stream::pending()).boxed();
        std::future::ready(if node == 2 { Err(lost()) } else { Ok(lists) }).boxed()
    });
    let asked = nodes.in_turn::<v1::RenewRequest, _>("Renew", vec![Ok(v1::RenewResponse::default())]);
    let channels = nodes.channels(Role::Signer, &nodes.endpoints).following(Some(CLUSTER), None);
    let guard = Guard::new(LeaderClient::new(channels), CLUSTER, ALPHA, PATIENCE);

    let end = Instant::now() + 3 * PATIENCE;
    while !asked.requests().iter().any(|request| request.unreachable_node_ids == [2]) {
        assert!(Instant::now() < end, "{:?}", asked.last());
        guard.renew(&KeyHealth::fresh(KEY), deadline()).await;
    }
}

/// A signer stops serving a key that the cluster does not have. No other failure may look like that.
#[tokio::test]
async fn a_key_is_missing_only_if_the_cluster_says_so() {
    let nodes = Nodes::start(1).await;
    let leader = leader(&nodes).await;
    let without_key = v1::GetKeyResponse { cluster_id: CLUSTER.0.to_vec(), ..Default::default() };
    for (answer, expected) in [
        (Err(Status::not_found("unknown key")), "missing"),
        (Err(Status::permission_denied("not registered")), "refused"),
        (Err(Status::invalid_argument("no name")), "refused"),
        (Err(lost()), "unavailable"),
        (Err(not_leader(None)), "unavailable"),
        (Ok(without_key), "malformed"),
    ] {
        nodes.in_turn::<v1::GetKeyRequest, _>("GetKey", vec![answer]);
        // There is time for one attempt.
        let limits =
            CallLimits { deadline: deadline(), attempt_timeout: 2 * PATIENCE, repeat: Repeat::Always };
        let found = match get_key(&leader, &KeySelector::Id(KEY), limits).await.unwrap_err() {
            GetKeyError::Refused { is_key_missing: true, .. } => "missing",
            GetKeyError::Refused { is_key_missing: false, .. } => "refused",
            GetKeyError::Unavailable { .. } => "unavailable",
            GetKeyError::Malformed(_) => "malformed",
        };
        assert_eq!(found, expected);
    }
}

/// The approval of an item, from an entry with this index.
fn approved_at(item: &BatchItem, log_index: u64) -> Outcome {
    let Outcome::Approved(whole) = approved(item) else { unreachable!() };
    Outcome::Approved(v1::Approved { log_index, ..whole })
}

/// Node 1 leads and is far away. Node 2 is near. `None`: that node never answers.
fn script_sites(
    nodes: &Nodes,
    of_leader: Option<Vec<Outcome>>,
    of_follower: Option<Vec<Outcome>>,
) -> Arc<AtomicUsize> {
    let follower_calls = Arc::new(AtomicUsize::new(0));
    for (method, outcomes) in [("ApproveBatch", of_leader), ("AwaitApprovals", of_follower)] {
        let calls = Arc::clone(&follower_calls);
        nodes.on_stream(method, move |node, mut requests: Streaming<v1::ApproveBatchRequest>| {
            let (mut outcomes, calls) = (outcomes.clone(), Arc::clone(&calls));
            async move {
                if requests.message().await?.unwrap().items.is_empty() {
                    outcomes = Some(Vec::new());
                } else if node == 2 {
                    calls.fetch_add(1, Ordering::Relaxed);
                }
                if node == 1 {
                    tokio::time::sleep(Duration::from_millis(100)).await;
                }
                let Some(outcomes) = outcomes else { return std::future::pending().await };
                Ok(futures::StreamExt::boxed(futures::stream::iter([Ok(answer(outcomes))])))
            }
            .boxed()
        });
    }
    follower_calls
}

#[tokio::test]
async fn a_near_follower_gives_only_permits_for_this_call_and_the_leader_decides_all_else() {
    let nodes = Nodes::start(2).await;
    let guard = Guard::new(leader(&nodes).await, CLUSTER, ALPHA, PATIENCE / 2);
    let items = [item(1, 1, 1), item(2, 1, 1)];
    let both = |log_index| Some(items.iter().map(|item| approved_at(item, log_index)).collect::<Vec<_>>());
    let refusals = || Some(vec![Outcome::Denied(denied(3)); 2]);
    let ask = async || {
        let outcomes = guard.approve_batch(&items, deadline()).await;
        let index = |outcome: &ApproveOutcome| match outcome {
            ApproveOutcome::Permitted(permit) => Some(permit.approved_at().log_index),
            ApproveOutcome::Denied { after_unknown: false, .. } => None,
            other => panic!("{other:?}"),
        };
        outcomes.iter().map(index).collect::<Vec<_>>()
    };
    // Each script follows a call in which the follower was the first, so the client has not given up on it.
    let mut log_index = 10;
    let mut with = async |of_leader: Option<Vec<Outcome>>,
                          of_follower: &dyn Fn(u64) -> Option<Vec<Outcome>>| {
        interlock_testkit::wait::eventually("permits from the follower", async || {
            log_index += 1;
            script_sites(&nodes, refusals(), both(log_index));
            ask().await == [Some(log_index); 2]
        })
        .await;
        let calls = script_sites(&nodes, of_leader, of_follower(log_index));
        (ask().await.iter().map(|index| index.map(|index| index > log_index)).collect::<Vec<_>>(), calls)
    };
    assert_eq!(with(None, &|known| both(known + 1)).await.0, [Some(true); 2], "the leader is not waited for");
    let one_refused = |known| Some(vec![Outcome::Denied(denied(3)), approved_at(&items[1], known + 1)]);
    assert_eq!(with(both(1), &one_refused).await.0[0], Some(false), "only the leader refuses");
    let useless: [&dyn Fn(u64) -> Option<Vec<Outcome>>; 5] = [
        &both,
        &|known| Some(vec![approved_at(&item(1, 1, 2), known + 1), approved_at(&item(2, 2, 1), known + 1)]),
        &|known| Some(vec![approved_at(&items[0], known + 1)]),
        &|_| Some(vec![Outcome::NotCommitted(String::new()), Outcome::Unknown(String::new())]),
        &|_| None,
    ];
    for (number, of_follower) in useless.into_iter().enumerate() {
        assert_eq!(with(refusals(), of_follower).await.0, [None; 2], "answer {number}");
    }
    let (_, calls) = with(refusals(), &|_| None).await;
    for _ in 0..8 {
        ask().await;
    }
    // Three calls, and three more if a measurement falls among them.
    assert!(calls.load(Ordering::Relaxed) <= 6, "a follower that never helps is no longer asked");
}

/// Bug: each of 1,000 clients measured the distances itself, which cost much of the throughput.
#[tokio::test]
async fn clients_of_the_same_channels_share_their_measurement() {
    let nodes = Nodes::start(2).await;
    let leader = leader(&nodes).await;
    let items = [item(1, 1, 1), item(2, 1, 1)];
    let mut log_index = 10;
    interlock_testkit::wait::eventually("a first call that asks the follower", async || {
        log_index += 1;
        let approvals = items.iter().map(|item| approved_at(item, log_index)).collect();
        let calls = script_sites(&nodes, Some(vec![Outcome::Denied(denied(3)); 2]), Some(approvals));
        Guard::new(leader.clone(), CLUSTER, ALPHA, PATIENCE / 2).approve_batch(&items, deadline()).await;
        calls.load(Ordering::Relaxed) > 0
    })
    .await;
}
