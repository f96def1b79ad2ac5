//! The calls of operators about keys, on one node.

use super::OperatorService;
use super::keys::KeyChange as _;
use crate::placement::testing::{CLUSTER, acquire, freeze, holder, reason, report, set_paused};
use crate::sessions::KeyReport;
use crate::test_services::{LoneNode, from};
use interlock_core::generic::GenericClaim;
use interlock_core::{Action, Claim, KeyId, KeyState, Policy};
use interlock_proto::v1::change_response::Outcome;
use interlock_proto::v1::operator_server::Operator as _;
use interlock_proto::{
    CHANGES_MAX, Identity, Role, claim_to_wire, key_id, not_committed_of, policy_to_wire, v1,
};
use std::sync::Arc;
use std::time::Instant;
use tonic::{Code, Request};

fn operator(node: &LoneNode) -> OperatorService {
    OperatorService::new(Arc::clone(&node.shared))
}

fn ops<T>(message: T) -> Request<T> {
    from("ops", Role::Operator, message)
}

fn floor(height: u64) -> v1::Claim {
    claim_to_wire(&Claim::Generic(GenericClaim { floor_height: Some(height), newest: None, pending: None }))
}

fn add(number: u8) -> v1::AddKeyRequest {
    v1::AddKeyRequest {
        name: format!("new-{number}"),
        protocol: "generic".into(),
        chain_id: "g".into(),
        public_key: vec![number; 32],
        signers: vec!["alpha".into(), "beta".into()],
        claim: Some(floor(7)),
        ..v1::AddKeyRequest::default()
    }
}

fn change(key: KeyId, expected_version: u64) -> v1::FreezeKeyRequest {
    v1::FreezeKeyRequest { key_id: key.0.to_vec(), expected_version, reason: "works".into() }
}

fn is_done(change: &v1::ChangeResponse) -> bool {
    matches!(change.outcome, Some(Outcome::Done(_)))
}

async fn added(node: &LoneNode, request: v1::AddKeyRequest) -> KeyId {
    let change = operator(node).add_key(ops(request)).await.unwrap().into_inner();
    assert!(is_done(&change), "{change:?}");
    key_id(&change.key_id).unwrap()
}

#[test]
fn a_new_key_has_the_given_settings_and_else_those_of_its_protocol() {
    let policy = |request: v1::AddKeyRequest| {
        let command = request.parse(&Identity::new("ops", Role::Operator).unwrap(), CLUSTER).unwrap();
        let Action::AddKey(add) = command.action else { panic!("{command:?}") };
        add.policy
    };
    assert_eq!(policy(add(1)), Policy::default());
    let ethereum = v1::AddKeyRequest { protocol: "ethereum".into(), chain_id: "4b".repeat(32), ..add(1) };
    assert_eq!(policy(ethereum), Policy::of(interlock_core::Protocol::Ethereum));
    let (max_jump_heights, lock_rule, window_heights, lease_ttl_ms) =
        (Some(5), Some(false), Some(3), Some(9_000));
    assert_eq!(
        policy(v1::AddKeyRequest { max_jump_heights, lock_rule, window_heights, lease_ttl_ms, ..add(1) }),
        Policy { max_jump_heights: 5, lock_rule: false, window_heights: 3, lease_ttl_ms, shared: false }
    );
}

#[tokio::test]
async fn a_key_that_is_added_after_a_restore_signs_only_after_a_statement_about_the_old_cluster() {
    let node = LoneNode::restored().await;
    let lift = async |key: KeyId, never_in_old_cluster| {
        let (key_id, attestation) = (key.0.to_vec(), "fenced".to_owned());
        let request = v1::LiftQuarantineRequest {
            key_id,
            expected_version: 1,
            attestation,
            never_in_old_cluster,
            ..Default::default()
        };
        operator(&node).lift_quarantine(ops(request)).await.unwrap();
        node.record(key).state == KeyState::Active
    };
    let never = added(&node, v1::AddKeyRequest { never_in_old_cluster: true, ..add(1) }).await;
    assert_eq!(node.record(never).state, KeyState::Active);
    let covered = added(&node, v1::AddKeyRequest { covers_old_cluster: true, ..add(2) }).await;
    assert_ne!(node.record(covered).state, KeyState::Active);
    assert!(lift(covered, false).await);
    let silent = added(&node, add(3)).await;
    assert!(!lift(silent, false).await);
    assert!(lift(silent, true).await);
}

#[tokio::test]
async fn a_statement_about_an_old_cluster_keeps_no_key_out_of_a_first_cluster() {
    let node = LoneNode::leader().await;
    added(&node, v1::AddKeyRequest { covers_old_cluster: true, ..add(1) }).await;
    added(&node, v1::AddKeyRequest { never_in_old_cluster: true, ..add(2) }).await;
}

#[tokio::test]
async fn a_removed_key_is_added_again_only_with_its_own_version() {
    let node = LoneNode::leader().await;
    let key = added(&node, add(2)).await;
    operator(&node).remove_key(ops(change(key, 1))).await.unwrap();
    let asked = ops(v1::RemovedVersionsRequest { keys: vec![add(1), add(2), add(3)] });
    let seen = operator(&node).removed_versions(asked).await.unwrap().into_inner().keys;
    assert_eq!(seen.iter().map(|key| key.version.is_some()).collect::<Vec<_>>(), [false, true, false]);
    assert!(!is_done(operator(&node).add_key(ops(add(2))).await.unwrap().get_ref()));
    added(&node, v1::AddKeyRequest { removed_version: seen[1].version, ..add(2) }).await;
}

#[tokio::test]
async fn a_repeated_request_is_done_unless_it_names_another_limit_for_jumps() {
    let node = LoneNode::leader().await;
    for (max_jump_heights, expected) in [(Some(50), true), (None, true), (Some(60), false)] {
        let change = operator(&node).add_key(ops(v1::AddKeyRequest { max_jump_heights, ..add(1) })).await;
        assert_eq!(is_done(change.unwrap().get_ref()), expected, "{max_jump_heights:?}");
    }
}

/// A script that repeats `key add` must also work after the key got the policy that `status` recommends.
#[tokio::test]
async fn a_tezos_key_is_shared_only_on_request_and_stays_shared_if_it_is_added_again() {
    let node = LoneNode::leader().await;
    let claim = Some(claim_to_wire(&Claim::Tezos(interlock_core::tezos::TezosClaim::default())));
    for (number, shared) in [(1, false), (2, true)] {
        let request = v1::AddKeyRequest { protocol: "tezos".into(), claim: claim.clone(), ..add(number) };
        let key = added(&node, v1::AddKeyRequest { shared, ..request.clone() }).await;
        let policy = node.record(key).policy;
        assert_eq!((policy.shared, policy.max_jump_heights), (shared, 524_288));
        assert!(is_done(operator(&node).add_key(ops(request)).await.unwrap().get_ref()));
        assert_eq!(node.record(key).policy, policy);
    }
}

#[tokio::test]
async fn keys_are_shared_only_if_the_request_says_so_and_stay_shared_until_one_does() {
    let node = LoneNode::leader().await;
    let identity = Policy { lease_ttl_ms: Some(9_000), ..Policy::default() };
    let other = Policy { max_jump_heights: 5, ..Policy::default() };
    for (number, shared, policy, unshare, stays) in [
        (10, true, other, false, true),
        (20, true, other, true, false),
        (30, true, identity, false, false),
        (40, false, other, false, false),
        (50, false, Policy { shared: true, ..other }, false, true),
    ] {
        let request = v1::AddKeysRequest { keys: vec![add(number), add(number + 1)], shared };
        let changes = operator(&node).add_keys(ops(request)).await.unwrap().into_inner().changes;
        for v1::ChangeResponse { key_id: bytes, .. } in changes {
            let key = key_id(&bytes).unwrap();
            assert_eq!(node.record(key).policy.shared, shared);
            let (wire, reason) = (Some(policy_to_wire(policy)), "works".to_owned());
            let request =
                v1::SetPolicyRequest { key_id: bytes, expected_version: 1, policy: wire, reason, unshare };
            let change = operator(&node).set_policy(ops(request)).await.unwrap().into_inner();
            assert_eq!(node.record(key).policy, Policy { shared: stays, ..policy }, "{number}: {change:?}");
        }
    }
}

#[tokio::test]
async fn many_keys_are_changed_each_with_its_own_outcome_and_none_if_one_request_is_wrong() {
    let node = LoneNode::leader().await;
    let keys = node.add_keys(3, Policy::default()).await;
    let request = |versions: [u64; 3]| v1::FreezeKeysRequest {
        keys: keys.iter().zip(versions).map(|(key, version)| change(*key, version)).collect(),
    };
    let active = || keys.iter().map(|key| node.record(*key).state == KeyState::Active).collect::<Vec<_>>();
    let mut no_reason = request([1, 1, 1]);
    no_reason.keys[2].reason.clear();
    let too_many = v1::FreezeKeysRequest { keys: vec![change(keys[0], 1); CHANGES_MAX + 1] };
    for wrong in [no_reason, too_many, v1::FreezeKeysRequest::default()] {
        assert_eq!(operator(&node).freeze_keys(ops(wrong)).await.unwrap_err().code(), Code::InvalidArgument);
    }
    assert_eq!(active(), [true; 3]);
    let changes = operator(&node).freeze_keys(ops(request([1, 7, 1]))).await.unwrap().into_inner().changes;
    let outcomes: Vec<_> =
        changes.iter().map(|change| (key_id(&change.key_id).unwrap(), is_done(change))).collect();
    assert_eq!(outcomes, [(keys[0], true), (keys[1], false), (keys[2], true)]);
    assert_eq!(active(), [false, true, false]);
    operator(&node).unfreeze_keys(ops(request([7, 1, 2]))).await.unwrap();
    assert_eq!(active(), [false, true, true]);
    let most = v1::FreezeKeysRequest { keys: vec![change(keys[0], 1); CHANGES_MAX] };
    assert_eq!(operator(&node).freeze_keys(ops(most)).await.unwrap().get_ref().changes.len(), CHANGES_MAX);
}

#[tokio::test]
async fn an_import_jumps_far_only_if_that_is_confirmed_for_its_key() {
    let node = LoneNode::leader().await;
    let keys = [added(&node, add(1)).await, added(&node, add(2)).await];
    let import = |key: KeyId, jump_confirmed| {
        let (key_id, claim, reason) = (key.0.to_vec(), Some(floor(9_000_000)), "moved".to_owned());
        v1::ImportClaimRequest { key_id, expected_version: 1, claim, jump_confirmed, reason }
    };
    let claims = vec![import(keys[0], true), import(keys[1], false)];
    operator(&node).import_claims(ops(v1::ImportClaimsRequest { claims })).await.unwrap();
    assert_eq!(keys.map(|key| node.record(key).reach_height()), [9_000_000, 7]);
}

/// Its state may be older than what another operator has seen.
#[tokio::test]
async fn a_node_that_does_not_lead_reads_and_changes_no_key() {
    let node = LoneNode::leader().await;
    let key = added(&node, add(1)).await;
    let follower = node.follower().await;
    let service = operator(&follower);
    let by_name = v1::GetKeyRequest { selector: Some(v1::get_key_request::Selector::Name("new-1".into())) };
    let explain = v1::ExplainKeyRequest { key: Some(by_name.clone()), ..Default::default() };
    let refusals = [
        service.show_key(ops(by_name)).await.err(),
        service.explain_key(ops(explain)).await.err(),
        service.list_keys(ops(v1::ListKeysRequest::default())).await.err(),
        service.removed_versions(ops(v1::RemovedVersionsRequest { keys: vec![add(1)] })).await.err(),
        service.save_backup(ops(v1::SaveBackupRequest::default())).await.err(),
        service.raise_rules(ops(v1::RaiseRulesRequest {})).await.err(),
        service.freeze_key(ops(change(key, 1))).await.err(),
        service.freeze_keys(ops(v1::FreezeKeysRequest { keys: vec![change(key, 1); 2] })).await.err(),
    ];
    for (index, refusal) in refusals.iter().enumerate() {
        assert!(refusal.as_ref().and_then(not_committed_of).is_some(), "call {index}: {refusal:?}");
    }
}

#[tokio::test]
async fn a_follower_saves_no_backup() {
    let follower = LoneNode::leader().await.follower().await;
    let refusal = operator(&follower).save_backup(ops(v1::SaveBackupRequest::default())).await.err();
    assert!(refusal.as_ref().and_then(not_committed_of).is_some(), "{refusal:?}");
}

/// Admission control rejects a viewer first. So a call from outside cannot test the check in the handlers.
#[tokio::test]
async fn the_handlers_for_many_keys_refuse_a_viewer() {
    fn viewer<T: Default>() -> Request<T> {
        from("eyes", Role::Viewer, T::default())
    }
    let node = LoneNode::leader().await;
    let service = operator(&node);
    let refusals = [
        service.add_key(viewer()).await.err(),
        service.add_keys(viewer()).await.err(),
        service.import_claims(viewer()).await.err(),
        service.freeze_keys(viewer()).await.err(),
        service.unfreeze_keys(viewer()).await.err(),
        service.set_policy(viewer()).await.err(),
        service.remove_key(viewer()).await.err(),
    ];
    assert_eq!(refusals.map(|refusal| refusal.unwrap().code()), [Code::PermissionDenied; 7]);
}

#[tokio::test]
async fn each_listed_key_has_its_own_problems_with_the_worst_first() {
    let (node, alpha) = (LoneNode::leader().await, holder("alpha", 1));
    let keys = node.add_keys(3, Policy::default()).await;
    node.apply(keys[0], freeze(1)).await;
    for key in &keys[1..] {
        node.apply(*key, acquire(&alpha)).await;
    }
    let intent = crate::placement::testing::intent(crate::placement::testing::position(9));
    node.apply(keys[1], Action::Approve { holder: alpha.clone(), epoch: interlock_core::Epoch(1), intent })
        .await;
    node.apply(KeyId::of_cluster(CLUSTER), set_paused(0, true)).await;
    node.connect(&alpha, &keys, KeyReport { chain_height: Some(50), ..report(Some(9)) });
    node.connect(&holder("beta", 1), &keys[2..], report(Some(9)));
    let problems = |key: &v1::Key| {
        let troubles = key.condition.as_ref().unwrap().troubles.iter();
        troubles.map(|found| format!("{} {}", found.severity, found.kind)).collect::<Vec<_>>().join(", ")
    };
    let listed =
        operator(&node).list_keys(ops(v1::ListKeysRequest::default())).await.unwrap().into_inner().keys;
    let expected =
        ["critical frozen", "critical not_voting, warning no_standby, warning paused", "warning paused"];
    for (key, expected) in keys.iter().zip(expected) {
        assert_eq!(problems(listed.iter().find(|listed| listed.key_id == key.0).unwrap()), expected);
        let selector = Some(v1::get_key_request::Selector::KeyId(key.0.to_vec()));
        let shown = operator(&node).show_key(ops(v1::GetKeyRequest { selector })).await.unwrap().into_inner();
        assert_eq!(problems(&shown.key.unwrap()), expected);
    }
}

#[tokio::test]
async fn the_status_counts_all_keys_of_a_signer_whose_session_has_ended() {
    let (node, beta) = (LoneNode::leader().await, holder("beta", 1));
    let keys = node.add_keys(1_030, Policy::default()).await;
    node.apply(keys[0], Action::Retire { expected_version: 1, reason: reason("sold") }).await;
    node.apply(keys[1], freeze(1)).await;
    node.connect(&holder("alpha", 1), &[keys[1], KeyId([9; 32])], report(None));
    node.connect(&holder("gamma", 1), &keys[1..2], report(None));
    node.connect(&beta, &keys, report(None));
    node.sessions.closed(&beta, 1, Instant::now());
    let status =
        operator(&node).node_status(ops(v1::NodeStatusRequest::default())).await.unwrap().into_inner();
    let [missing] = &status.disconnected_signers[..] else { panic!("{:?}", status.disconnected_signers) };
    assert_eq!((missing.signer.as_str(), missing.key_count, missing.key_ids.len()), ("beta", 1_029, 16));
    let [alpha, gamma] = &status.signers[..] else { panic!("{:?}", status.signers) };
    assert!(alpha.problems.len() == 1 && alpha.problems[0].contains("does not know"), "{alpha:?}");
    assert!(gamma.problems.len() == 1 && gamma.problems[0].contains("not registered"), "{gamma:?}");
    assert_eq!((status.leader_heard, status.admitted), (Some(true), Some(false)));
}

#[tokio::test]
async fn a_reader_of_one_key_gets_only_its_events_and_alarms_also_those_that_ended() {
    use futures::TryStreamExt as _;
    use interlock_health::Kind;
    use v1::EventKind::{Alarm, AlarmOver, Change};
    let node = LoneNode::leader().await;
    let (keys, alarms) = (node.add_keys(2, Policy::default()).await, &node.health.alarms);
    let found = |kind: Kind| [(keys[0], "key-0", kind, kind.label()), (keys[1], "key-1", kind, kind.label())];
    for found in
        [[found(Kind::NoCandidate), found(Kind::SignerTwice)].concat(), found(Kind::SignerTwice).to_vec()]
    {
        alarms.find(&found);
        node.log_alarms().await;
    }
    for (since_log_index, expected) in
        [(Some(0), &[Change, Alarm, AlarmOver][..]), (Some(node.applied_index() + 1), &[Alarm])]
    {
        let request = v1::EventsRequest { since_log_index, key_id: Some(keys[1].0.to_vec()), follow: false };
        let stream = operator(&node).events(ops(request)).await.unwrap().into_inner();
        let events: Vec<v1::Event> = stream.try_collect().await.unwrap();
        assert!(events.iter().all(|event| event.key_name == "key-1"), "{events:?}");
        let mut kinds: Vec<_> = events.iter().map(v1::Event::kind).collect();
        kinds.sort();
        assert_eq!(kinds, expected);
    }
}

#[tokio::test]
async fn events_of_several_pages_and_later_ones_are_told_once_and_in_order() {
    use futures::{StreamExt as _, TryStreamExt as _};
    let node = LoneNode::leader().await;
    let since_log_index = Some(node.applied_index() + 1);
    let keys = node.add_keys(1_100, Policy::default()).await;
    let is_written = || node.audit.summary().last.is_some_and(|last| last.log_index == node.applied_index());
    crate::test_nodes::eventually("the audit trail", async || is_written().then_some(())).await;
    let request = v1::EventsRequest { since_log_index, key_id: None, follow: true };
    let mut stream = operator(&node).events(ops(request)).await.unwrap().into_inner();
    let mut next = async |count| {
        let events = stream.by_ref().take(count).map_ok(|event| key_id(&event.key_id).unwrap()).try_collect();
        let keys: Vec<KeyId> =
            tokio::time::timeout(std::time::Duration::from_secs(60), events).await.unwrap().unwrap();
        keys
    };
    assert_eq!(next(1_100).await, keys);
    for key in &keys[..2] {
        node.apply(*key, freeze(1)).await;
    }
    assert_eq!(next(2).await, keys[..2]);
}
