//! Which process gets the lease in a failover by an operator.

use super::candidates::{check_still_there, placement};
use super::failover::{failover, failover_to_the_end};
use crate::api::signer::unary;
use crate::placement::testing::{CLUSTER, acquire, command, freeze, holder, reason, report};
use crate::sessions::KeyReport;
use crate::test_nodes::eventually;
use crate::test_services::LoneNode;
use interlock_core::{Action, Epoch, Holder, KeyId, Policy};
use interlock_health::{Part, SlowPart, Subject};
use interlock_planner::times::MEASURE_AGAIN;
use interlock_proto::v1::failover_response::Outcome;
use interlock_proto::{Identity, Role, not_committed_of, v1};
use std::time::{Duration, Instant};
use tonic::{Code, Status};

/// The first process of alpha has the lease, but no session.
async fn held(policy: Policy) -> (LoneNode, KeyId) {
    let node = LoneNode::leader().await;
    let key = node.add_keys(1, policy).await[0];
    node.apply(key, acquire(&holder("alpha", 1))).await;
    (node, key)
}

fn request(to: Option<&str>, force: bool) -> v1::FailoverRequest {
    let (name, to, reason) = ("key-0".to_owned(), to.map(str::to_owned), "drill".to_owned());
    v1::FailoverRequest { name, to, force, reason, expected_epoch: Some(1), fencing_attestation: None }
}

async fn ask(node: &LoneNode, request: v1::FailoverRequest) -> Result<v1::FailoverResponse, Status> {
    failover(node, &Identity::new("ops", Role::Operator).unwrap(), &request).await
}

#[tokio::test]
async fn a_lease_goes_to_a_ready_process_and_only_with_force_to_one_that_is_just_connected() {
    let (old, new, beta) = (holder("alpha", 1), holder("alpha", 2), holder("beta", 1));
    let (well, unfit) = (report(None), KeyReport { fit: false, ..report(None) });
    // The connected processes, the requested signer, force, and the holder afterwards. `None`: it is refused.
    for (connected, to, force, expected) in [
        (vec![(&old, well)], Some("alpha"), false, Some(&old)),
        (vec![(&old, well)], Some("alpha"), true, Some(&old)),
        (vec![(&old, well), (&new, well)], Some("alpha"), false, Some(&old)),
        (vec![(&old, well), (&new, well)], Some("alpha"), true, Some(&new)),
        (vec![(&new, well)], Some("alpha"), false, Some(&new)),
        (vec![(&beta, well)], Some("alpha"), true, None),
        (vec![(&old, well)], None, true, None),
        (vec![(&new, unfit), (&beta, well)], None, true, Some(&beta)),
        (vec![(&beta, unfit)], None, false, None),
        (vec![(&old, well), (&beta, unfit)], None, true, Some(&beta)),
        (vec![(&new, well), (&beta, unfit)], Some("beta"), false, None),
        (vec![(&new, well), (&beta, unfit)], Some("beta"), true, Some(&beta)),
    ] {
        let (node, key) = held(Policy::default()).await;
        for (process, report) in &connected {
            node.connect(process, &[key], *report);
        }
        let answer = ask(&node, request(to, force)).await;
        let case = format!("{connected:?} {to:?} {force}: {answer:?}");
        let already = expected.map(|after| *after == old).ok_or(Code::FailedPrecondition);
        assert_eq!(answer.map(|answer| answer.already).map_err(|status| status.code()), already, "{case}");
        assert_eq!(node.record(key).holder.as_ref(), expected.or(Some(&old)), "{case}");
    }
}

#[tokio::test]
async fn a_node_that_does_not_lead_answers_no_failover_from_its_own_record() {
    let (node, key) = held(Policy::default()).await;
    let follower = node.follower().await;
    follower.connect(&holder("alpha", 1), &[key], report(None));
    let is_passed_on =
        async |request| not_committed_of(&ask(&follower, request).await.unwrap_err()).is_some();
    assert!(is_passed_on(request(Some("alpha"), false)).await);
    assert!(is_passed_on(request(Some("beta"), false)).await);
    node.apply(key, freeze(1)).await;
    assert!(is_passed_on(request(Some("beta"), false)).await);
}

#[tokio::test]
async fn a_lease_stays_if_the_chosen_process_ends_during_the_drain() {
    let ((node, key), alpha, beta) = (held(Policy::default()).await, holder("alpha", 1), holder("beta", 1));
    node.connect(&alpha, &[key], report(None));
    node.connect(&beta, &[key], report(None));
    let mut drains = node.drains.subscribe();
    let meanwhile = async {
        drains.recv().await.unwrap();
        node.sessions.closed(&beta, 1, Instant::now());
        node.connect(&holder("beta", 2), &[key], report(None));
        node.drains.finished(&alpha, key, Epoch(1));
    };
    let (answer, ()) = tokio::join!(ask(&node, request(Some("beta"), false)), meanwhile);
    assert!(answer.unwrap_err().message().contains("became unavailable"));
    assert_eq!((node.record(key).holder, node.drains.any()), (Some(alpha), false));
    check_still_there(&node, key, &node.record(key), &holder("beta", 3)).unwrap_err();
}

#[tokio::test]
async fn a_lease_that_moved_during_the_drain_is_not_taken_from_its_new_holder() {
    let ((node, key), other) = (held(Policy::default()).await, holder("alpha", 2));
    node.connect(&holder("alpha", 1), &[key], report(None));
    node.connect(&holder("beta", 1), &[key], report(None));
    let mut drains = node.drains.subscribe();
    let meanwhile = async {
        drains.recv().await.unwrap();
        let (expected_epoch, to) = (Epoch(1), other.clone());
        node.apply(
            key,
            Action::Handover { expected_epoch, to, reason: reason("forced"), grounds: None, cause: None },
        )
        .await;
    };
    let (answer, ()) = tokio::join!(ask(&node, request(Some("beta"), false)), meanwhile);
    let answer = answer.unwrap();
    assert!(matches!(answer.outcome, Some(Outcome::Denied(_))) && !answer.already, "{answer:?}");
    assert_eq!(node.record(key).holder, Some(other));
}

#[tokio::test]
async fn only_a_complete_attestation_takes_an_identity_lease_before_its_time() {
    let (node, key) = held(Policy { lease_ttl_ms: Some(600_000), ..Policy::default() }).await;
    let (alpha, beta): (Holder, Holder) = (holder("alpha", 1), holder("beta", 1));
    node.proposer.identity().look();
    node.connect(&beta, &[key], report(None));
    let forced = ask(&node, request(Some("beta"), true)).await.unwrap();
    assert!(matches!(forced.outcome, Some(Outcome::NotRunOut(_))), "{forced:?}");
    let fenced = |text: &str, expected_epoch| v1::FailoverRequest {
        fencing_attestation: Some(text.to_owned()),
        expected_epoch,
        ..request(Some("beta"), false)
    };
    for incomplete in [fenced(" ", Some(1)), fenced("power off", None)] {
        assert_eq!(ask(&node, incomplete).await.unwrap_err().code(), Code::InvalidArgument);
    }
    assert_eq!(node.record(key).holder, Some(alpha));
    let moved = ask(&node, fenced("power off", Some(1))).await.unwrap();
    assert_eq!((moved.drain(), node.record(key).holder), (v1::DrainOutcome::NotAsked, Some(beta)));
}

fn renewal(key: KeyId, agent: &Holder, fit: bool, obeys: bool) -> v1::RenewRequest {
    v1::RenewRequest {
        cluster_id: CLUSTER.0.to_vec(),
        key_id: key.0.to_vec(),
        incarnation: agent.incarnation.0.to_vec(),
        health: Some(v1::KeyHealth { fit, node_connected: fit, ..Default::default() }),
        takes_stop_orders: obeys,
        ..Default::default()
    }
}

/// Returns whether the agent must stop.
async fn renew(node: &LoneNode, key: KeyId, agent: &Holder, fit: bool, obeys: bool) -> bool {
    let request = renewal(key, agent, fit, obeys);
    unary::renew(node, agent.signer.clone(), &request, Instant::now()).await.unwrap().must_stop
}

/// Without the region, a lost site pages once more for its agents. Without the version, no operator sees which agent
/// needs an upgrade.
#[tokio::test]
async fn an_agent_has_the_region_and_the_version_of_its_renewal() {
    let ((node, key), alpha) = (held(Policy::default()).await, holder("alpha", 1));
    let (region, version) = (Some("par".to_owned()), Some("1\n2".to_owned()));
    let request = v1::RenewRequest { region, version, ..renewal(key, &alpha, true, true) };
    unary::renew(&node, alpha.signer.clone(), &request, Instant::now()).await.unwrap();
    node.sessions.read(|table| {
        let session = table.get(&alpha).unwrap();
        assert_eq!((session.region.as_str(), session.report.version.as_deref()), ("par", Some("1 2")));
    });
}

#[tokio::test]
async fn an_identity_lease_stays_without_a_ready_standby_or_a_confirmed_stop() {
    let (alpha, beta) = (holder("alpha", 1), holder("beta", 1));
    // The time limit, whether alpha obeys an order to stop, whether beta is ready, force, and the cause.
    for (ttl_ms, obeys, is_ready, force, cause) in [
        (600_000, true, false, false, "see the log of its agent"),
        (600_000, true, false, true, "see the log of its agent"),
        (600_000, false, true, false, "takes no order to stop"),
        (600_000, false, true, true, "takes no order to stop"),
        (2_000, true, true, true, "did not confirm its stop"),
    ] {
        let (node, key) = held(Policy { lease_ttl_ms: Some(ttl_ms), ..Policy::default() }).await;
        renew(&node, key, &alpha, true, obeys).await;
        renew(&node, key, &beta, is_ready, true).await;
        let agents = async {
            loop {
                tokio::time::sleep(Duration::from_millis(50)).await;
                assert!(!renew(&node, key, &beta, is_ready, true).await);
                assert!(!renew(&node, key, &alpha, true, obeys).await || (obeys && is_ready));
            }
        };
        let answer = tokio::select! {
            answer = ask(&node, request(Some("beta"), force)) => answer,
            () = agents => unreachable!(),
        };
        assert!(format!("{answer:?}").contains(cause), "{answer:?}");
        assert_eq!((node.record(key).holder, node.drains.any()), (Some(alpha.clone()), false));
    }
}

#[tokio::test]
async fn a_returned_identity_lease_goes_to_the_chosen_agent_only_if_it_is_still_ready() {
    let (alpha, beta) = (holder("alpha", 1), holder("beta", 1));
    for stays_ready in [true, false] {
        let (node, key) = held(Policy { lease_ttl_ms: Some(600_000), ..Policy::default() }).await;
        renew(&node, key, &alpha, true, true).await;
        renew(&node, key, &beta, true, true).await;
        let (released, on_release) = tokio::sync::oneshot::channel();
        let stop = async {
            assert!(renew(&node, key, &alpha, true, true).await);
            renew(&node, key, &beta, false, true).await;
            assert!(!renew(&node, key, &alpha, true, true).await, "no standby is ready");
            renew(&node, key, &beta, stays_ready, true).await;
            assert_eq!(node.record(key).holder.as_ref(), Some(&alpha));
            node.apply(key, Action::Release { holder: alpha.clone(), epoch: Epoch(1), give_back: None })
                .await;
            released.send(()).unwrap();

            let action = Action::Acquire { holder: alpha.clone(), expected_epoch: Epoch(1) };
            unary::acquire(&node, &alpha, command(key, action), Instant::now()).await.unwrap();
        };
        // The failover continues only after the old holder has asked for the free lease.
        let slow_failover = async {
            let mut failover = std::pin::pin!(ask(&node, request(Some("beta"), false)));
            assert!(futures::poll!(&mut failover).is_pending() && node.drains.any());
            on_release.await.unwrap();
            failover.await
        };
        let (answer, ()) = tokio::join!(slow_failover, stop);
        let expected = if stays_ready { (Some(v1::DrainOutcome::GaveBack), &beta) } else { (None, &alpha) };
        assert_eq!((answer.ok().map(|it| it.drain()), &node.record(key).holder.unwrap()), expected);
    }
}

/// Bug: after Ctrl-C the holder stopped, but any host got the lease, and it returned to the primary.
#[tokio::test]
async fn a_failover_ends_as_ordered_although_its_caller_is_gone() {
    let (alpha, beta) = (holder("alpha", 1), holder("beta", 1));
    let (node, key) = held(Policy { lease_ttl_ms: Some(600_000), ..Policy::default() }).await;
    renew(&node, key, &alpha, true, true).await;
    renew(&node, key, &beta, true, true).await;

    let who = Identity::new("ops", Role::Operator).unwrap();
    let must_stop =
        eventually("an order to stop", async || renew(&node, key, &alpha, true, true).await.then_some(()));
    tokio::select! {
        answer = failover_to_the_end(node.shared.clone(), who, request(Some("beta"), false)) => panic!("{answer:?}"),
        () = must_stop => {}
    }

    renew(&node, key, &beta, true, true).await;
    node.apply(key, Action::Release { holder: alpha, epoch: Epoch(1), give_back: None }).await;
    assert_eq!(eventually("a new holder", async || node.record(key).holder).await, beta);
}

/// Bug: a standby whose validator node was catching up was called healthy.
#[tokio::test]
async fn a_refusal_names_what_the_standby_lacks() {
    let well = report(None);
    for (report, cause) in [
        (KeyReport { fit: false, ..well }, "is not healthy"),
        (KeyReport { node_connected: false, ..well }, "without its validator node"),
        (KeyReport { catching_up: true, ..well }, "is catching up"),
    ] {
        let (node, key) = held(Policy::default()).await;
        node.connect(&holder("beta", 1), &[key], report);
        let status = ask(&node, request(Some("beta"), false)).await.unwrap_err();
        assert!(status.message().contains(cause), "{status}");
    }
}

/// Bug: maintenance gave all leases to a standby that `status` called too slow.
#[tokio::test]
async fn a_standby_that_would_lose_blocks_needs_force_only_while_the_holder_works() {
    for (is_holder_well, force) in [(true, false), (true, true), (false, false)] {
        let (node, key) = held(Policy::default()).await;
        let beta = holder("beta", 1);
        node.connect(&holder("alpha", 1), &[key], KeyReport { fit: is_holder_well, ..report(None) });
        node.connect(&beta, &[key], report(None));

        let subject = Subject::Signer(beta.signer);
        let part = SlowPart {
            subject,
            part: Part::Disk,
            takes: Duration::from_millis(900),
            block_time: None,
            is_split: false,
            loses_blocks: true,
        };
        for turn in 0..20 {
            let at = Instant::now() + MEASURE_AGAIN * turn;
            node.findings.slow_parts.lock().record(Some(KeyId([9; 32])), vec![part.clone()], at);
        }

        let text = "beta would lose blocks: a sync on beta takes 900 ms";
        assert_eq!(placement(&node, key, &node.record(key)).unwrap().ranking[0].text, text);
        let answer = ask(&node, request(None, force)).await;
        if is_holder_well && !force {
            assert!(answer.unwrap_err().message().starts_with(text));
        } else {
            assert_eq!(answer.unwrap().warnings, [text]);
        }
    }
}
