//! The driver carries out the decisions of the failure detector. The test chooses the time of each tick.

use super::*;
use crate::consensus::proposer::{ProposeError, not_proposed};
use crate::placement::testing::{CLUSTER, acquire, holder, intent, position, reason, report, set_paused};
use crate::sessions::KeyReport;
use crate::test_nodes::eventually;
use crate::test_services::LoneNode;
use interlock_core::{Action, Epoch, KeyId, KeyState, Policy};
use interlock_planner::leader::HeardKeys;
use interlock_planner::lease::Move;
use interlock_planner::times::PROBATION;

const DEADLINE: Duration = Duration::from_secs(60);

fn running(node: &LoneNode) -> (Running, mpsc::UnboundedReceiver<Event>) {
    Running::new(Arc::clone(&node.executor), Arc::clone(&node.peers))
}

async fn next(results: &mut mpsc::UnboundedReceiver<Event>) -> Event {
    tokio::time::timeout(DEADLINE, results.recv()).await.expect("the result of a task").unwrap()
}

fn alarms(node: &LoneNode) -> Vec<(KeyId, Kind)> {
    node.findings.detections.list()
}

#[tokio::test]
async fn every_key_gets_its_alarm_for_each_kind_of_problem() {
    let (node, alpha) = (LoneNode::leader().await, holder("alpha", 1));
    let mut keys = node.add_keys(2, Policy::default()).await;
    keys.sort_unstable();
    for key in &keys {
        node.apply(*key, acquire(&alpha)).await;
        let approve = Action::Approve { holder: alpha.clone(), epoch: Epoch(1), intent: intent(position(9)) };
        node.apply(*key, approve).await;
    }
    let unwell = KeyReport { fit: false, ..report(Some(9)) };
    node.connect(&alpha, &keys, unwell);
    node.connect(&holder("alpha", 2), &keys, unwell);
    let ((mut running, _results), start) = (running(&node), Instant::now());
    for seconds in [0, 61, 72] {
        running.tick(start + Duration::from_secs(seconds)).await;
    }
    let kinds = [Kind::NoCandidate, Kind::SignerTwice];
    let expected: Vec<_> = keys.iter().flat_map(|key| kinds.map(|kind| (*key, kind))).collect();
    assert_eq!(alarms(&node), expected);
}

#[tokio::test]
async fn all_leases_of_a_tick_move_and_only_failovers_are_counted() {
    let (node, alpha, beta) = (LoneNode::leader().await, holder("alpha", 1), holder("beta", 1));
    let keys = node.add_keys(1_030, Policy::default()).await;
    node.apply(keys[0], acquire(&beta)).await;
    node.connect(&alpha, &keys, report(None));
    node.connect(&beta, &keys[..1], KeyReport { fit: false, ..report(None) });
    let (mut running, mut results) = running(&node);
    running.tick(Instant::now()).await;
    running.handle(next(&mut results).await, Instant::now()).await;
    assert!(keys.iter().all(|key| node.record(*key).holder.as_ref() == Some(&alpha)));
    let counts = node.findings.counts.all().into_iter();
    assert_eq!(counts.collect::<Vec<_>>(), [(Cause::Unfit, 1)]);

    node.apply(keys[1], Action::Release { holder: alpha, epoch: Epoch(1), give_back: None }).await;
    running.tick(Instant::now()).await;
    next(&mut results).await;
    assert_eq!(node.record(keys[1]).epoch, Epoch(2), "the detector goes on with this key");
}

/// The approval rules refuse the failover, because the command says that it is automatic.
#[tokio::test]
async fn a_pause_stops_a_failover_that_was_decided_before_it() {
    let (node, alpha) = (LoneNode::leader().await, holder("alpha", 1));
    let key = node.add_keys(1, Policy::default()).await[0];
    node.apply(key, acquire(&alpha)).await;
    node.apply(KeyId::of_cluster(CLUSTER), set_paused(0, true)).await;
    let ((mut running, mut results), since) = (running(&node), Instant::now());
    running.move_leases(vec![LeaseMove {
        protocol: interlock_core::Protocol::Cometbft,
        key,
        epoch: Epoch(1),
        step: Move { to: holder("beta", 1), cause: Cause::Unfit, since, evidence: None, drain: None },
    }]);
    running.handle(next(&mut results).await, since).await;
    assert_eq!((node.record(key).holder, node.findings.counts.all().len()), (Some(alpha), 0));
}

#[tokio::test]
async fn a_failover_that_failed_is_tried_again_after_a_pause() {
    let node = LoneNode::leader().await;
    let key = node.add_keys(1, Policy::default()).await[0];
    let ((mut running, _results), since) = (running(&node), Instant::now());
    let step = LeaseMove {
        protocol: interlock_core::Protocol::Cometbft,
        key,
        epoch: Epoch(0),
        step: Move { to: holder("beta", 1), cause: Cause::Unfit, since, evidence: None, drain: None },
    };
    for error in [not_proposed("refused"), ProposeError::Unknown("late".to_owned())] {
        assert!(running.detector.checker.mark_in_flight(key));
        running.handle(Event::Moved(vec![(step.clone(), Err(error))]), since).await;
        let attention = &mut running.detector.checker.attention;
        assert_eq!(
            (attention.take(since, 9), attention.take(since + Duration::from_secs(2), 9)),
            (vec![], vec![key])
        );
    }
    assert_eq!(node.findings.counts.all().len(), 0);
}

#[tokio::test]
async fn every_key_with_an_unapproved_signature_is_frozen_and_checked_again_later() {
    let (node, alpha) = (LoneNode::leader().await, holder("alpha", 1));
    let mut keys = node.add_keys(2, Policy::default()).await;
    keys.sort_unstable();
    for key in &keys {
        node.apply(*key, acquire(&alpha)).await;
        node.apply(*key, set_paused(1, true)).await;
    }
    node.connect(&alpha, &keys, KeyReport { signed: Some(position(3)), ..report(Some(3)) });
    let follower = node.follower().await;
    let reported = ReportedSignature { key: keys[0], by: alpha, signed: position(3) };
    let behind = Executor {
        cluster: Arc::clone(&follower.cluster),
        sessions: Arc::default(),
        settings: node.settings.clone(),
        proposer: node.proposer.clone(),
        findings: Arc::clone(&node.findings),
        drains: Arc::default(),
    };
    freeze_if_unapproved(&behind, &reported).await;
    assert_eq!((node.record(keys[0]).state, alarms(&node)), (KeyState::Active, vec![]), "it may be behind");

    let (mut running, mut results) = running(&node);
    running.tick(Instant::now()).await;
    for _ in &keys {
        running.handle(next(&mut results).await, Instant::now()).await;
    }
    assert_eq!(alarms(&node), [keys[0], keys[1]].map(|key| (key, Kind::SignedUnapproved)));
    for key in keys {
        assert!(matches!(node.record(key).state, KeyState::Frozen { .. }));
        assert!(running.detector.checker.mark_in_flight(key), "no command is in flight any more");
    }
}

#[tokio::test]
async fn a_node_counts_all_keys_that_a_connected_signer_could_sign_with() {
    let node = LoneNode::leader().await;
    let keys = node.add_keys(1_100, Policy::default()).await;
    node.connect(&holder("alpha", 1), &keys[..1_090], report(None));
    node.connect(&holder("beta", 1), &keys[1_000..], KeyReport { fit: false, ..report(None) });
    assert_eq!(node.surveyor.heard_keys().await, HeardKeys { of_signers: 1_090, of_agents: 0 });
}

#[tokio::test]
async fn the_return_to_a_primary_does_not_wait_for_the_end_of_an_identity_lease() {
    let (node, alpha, beta) = (LoneNode::leader().await, holder("alpha", 1), holder("beta", 1));
    let key = node.add_keys(1, Policy { lease_ttl_ms: Some(600_000), ..Policy::default() }).await[0];
    node.apply(key, acquire(&alpha)).await;
    let (expected_version, signer) = (node.record(key).version, Some(beta.signer.clone()));
    node.apply(key, Action::SetPrimary { expected_version, signer, reason: reason("wish") }).await;

    let ((mut running, mut results), start) = (running(&node), Instant::now());
    for now in [start, start + PROBATION] {
        for agent in [&alpha, &beta] {
            node.sessions.renewed(agent, Some(&KeyReport { key, ..report(None) }), now).unwrap();
            node.sessions.agent_reported(agent, None);
        }
        running.tick(now).await;
    }
    eventually("the order to stop", async || node.executor.must_stop(key, &alpha).then_some(())).await;
    assert_eq!(node.record(key).holder.as_ref(), Some(&alpha));

    node.apply(key, Action::Release { holder: alpha, epoch: Epoch(1), give_back: None }).await;
    next(&mut results).await;
    assert_eq!(node.record(key).holder, Some(beta));
}

/// An agent calls only the leader. If a trial counted its key, no voter could replace a slow leader.
#[tokio::test]
async fn a_trial_does_not_count_the_keys_of_agents() {
    let node = LoneNode::leader().await;
    let key = node.add_keys(1, Policy { lease_ttl_ms: Some(9_000), ..Policy::default() }).await;
    node.connect(&holder("alpha", 1), &key, report(None));
    assert_eq!(node.surveyor.heard_keys().await, HeardKeys { of_signers: 0, of_agents: 1 });

    let (trials, stopwatch) = (node.node_trials(node.network()), &node.health.disk.stopwatch);
    let probe = async {
        stopwatch.wanted().await;
        stopwatch.record(Duration::ZERO);
    };
    let (measured, ()) = tokio::join!(trials.measure_self(), probe);
    assert_eq!(measured.heard_keys, 0);
}
