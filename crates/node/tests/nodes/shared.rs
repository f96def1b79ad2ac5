//! Shared keys on real nodes: they are added together, approved for each of their signers, and never moved.

use crate::support::Cluster;
use crate::support::signer::committed;
use interlock_core::ethereum::{ClaimedEpochs, EthereumClaim, EthereumIntent};
use interlock_core::{Claim, Digest, Intent};
use interlock_proto::v1::change_response::Outcome as Change;
use interlock_proto::v1::item_outcome::Outcome;
use interlock_proto::{claim_to_wire, intent_to_wire, v1};

/// The request that adds an Ethereum key without signatures.
pub(crate) fn ethereum_key(number: u8) -> v1::AddKeyRequest {
    v1::AddKeyRequest {
        name: format!("eth-{number}"),
        protocol: "ethereum".into(),
        chain_id: "4b".repeat(32),
        public_key: vec![number; 48],
        signers: vec!["alpha".into(), "beta".into()],
        claim: Some(claim_to_wire(&Claim::Ethereum(EthereumClaim::default()))),
        ..v1::AddKeyRequest::default()
    }
}

/// Adds three shared keys in one call. Returns for each key its ID, and the rule that refused it or 0.
pub(crate) async fn add_keys(cluster: &Cluster, max_jump_heights: Option<u64>) -> Vec<(u32, Vec<u8>)> {
    let key = |number| v1::AddKeyRequest { max_jump_heights, ..ethereum_key(number) };
    let request = v1::AddKeysRequest { keys: (1..=3).map(key).collect(), shared: true };
    let added = async || cluster.operator(cluster.leader().await).add_keys(request.clone()).await;
    let changes = committed(added).await.changes;
    let rule = |change: v1::ChangeResponse| match change.outcome.unwrap() {
        Change::Done(_) => (0, change.key_id),
        Change::Denied(denied) => (denied.rule, change.key_id),
    };
    changes.into_iter().map(rule).collect()
}

/// Requests one attestation for all keys, in one item. Returns for each key "+" (approved), "=" (approved again) or the
/// rule.
pub(crate) async fn attest(
    cluster: &Cluster,
    signer: &str,
    keys: &[Vec<u8>],
    target_epoch: u64,
    root: u8,
) -> String {
    let signing_root = Digest([root; 32]);
    let intent = EthereumIntent::Attestation { source_epoch: 3, target_epoch, signing_root };
    let item = v1::ApproveItem {
        key_id: keys[0].clone(),
        epoch: 0,
        intent: Some(intent_to_wire(&Intent::Ethereum(intent))),
        further_key_ids: keys[1..].to_vec(),
    };
    let (cluster_id, incarnation) = (cluster.id.0.to_vec(), vec![1; 16]);
    let request = v1::ApproveBatchRequest { cluster_id, incarnation, items: vec![item] };
    let ask = async || cluster.signer(cluster.leader().await, signer).approve_batch(request.clone()).await;
    let told = committed(ask).await.outcomes.into_iter().map(|told| match told.outcome.unwrap() {
        Outcome::Approved(v1::Approved { repeat, .. })
        | Outcome::ApprovedAlike(v1::ApprovedAlike { repeat, .. }) => if repeat { "=" } else { "+" }.into(),
        Outcome::Denied(denied) => format!("{} ", denied.rule),
        other => panic!("no verdict: {other:?}"),
    });
    told.collect()
}

/// Two signers use the keys at the same time. The cluster must have the newest rule version.
pub(crate) async fn are_used_by_all_their_signers(cluster: &Cluster) {
    let added = add_keys(cluster, Some(10_000)).await;
    assert!(added.iter().all(|(rule, _)| *rule == 0), "{added:?}");
    assert_eq!(add_keys(cluster, None).await, added, "again is harmless, and the default may have changed");
    let keys: Vec<Vec<u8>> = added.into_iter().map(|(_, key)| key).collect();
    assert_eq!(attest(cluster, "alpha", &keys[..2], 4, 1).await, "++");
    assert_eq!(attest(cluster, "beta", &keys, 4, 1).await, "==+");
    assert_eq!(attest(cluster, "beta", &keys, 4, 2).await, "11 11 11 ");

    // One import for all keys. The record of the second key has changed since it was read.
    let epochs = Some(ClaimedEpochs { source_epoch: 3, target_epoch: 9 });
    let claim = claim_to_wire(&Claim::Ethereum(EthereumClaim { slot: None, epochs }));
    let import = |(key, expected_version): (&Vec<u8>, u64)| v1::ImportClaimRequest {
        key_id: key.clone(),
        expected_version,
        claim: Some(claim.clone()),
        jump_confirmed: false,
        reason: "moved".into(),
    };
    let request = v1::ImportClaimsRequest { claims: keys.iter().zip([1, 7, 1]).map(import).collect() };
    let imported = async || cluster.operator(cluster.leader().await).import_claims(request.clone()).await;
    let changes = committed(imported).await.changes;
    let changed = |change: &v1::ChangeResponse| matches!(change.outcome, Some(Change::Done(_)));
    assert_eq!(changes.iter().map(changed).collect::<Vec<_>>(), [true, false, true]);
    assert_eq!(attest(cluster, "alpha", &keys, 9, 1).await, "9 +9 ");

    let failover = v1::FailoverRequest { name: "eth-1".into(), reason: "drill".into(), ..Default::default() };
    let moved = async || cluster.operator(cluster.leader().await).failover(failover.clone()).await;
    let Some(v1::failover_response::Outcome::Denied(denied)) = committed(moved).await.outcome else {
        panic!("there is no lease to move")
    };
    assert_eq!(denied.rule, 18);

    // An older client changes one setting. It also sends all other settings that it knows.
    for (unshare, expected) in [(false, "+"), (true, "4 ")] {
        let policy = v1::Policy {
            max_jump_heights: Some(20_000),
            lock_rule: Some(false),
            window_heights: Some(0),
            lease: Some(v1::policy::Lease::SignPath(v1::Nothing {})),
        };
        let request = v1::SetPolicyRequest {
            key_id: keys[1].clone(),
            expected_version: if unshare { 2 } else { 1 },
            policy: Some(policy),
            reason: "longer pauses".into(),
            unshare,
        };
        let set = async || cluster.operator(cluster.leader().await).set_policy(request.clone()).await;
        let change = committed(set).await;
        assert!(changed(&change), "{change:?}");
        let target_epoch = if unshare { 11 } else { 10 };
        assert_eq!(attest(cluster, "beta", &keys[1..2], target_epoch, 1).await, expected);
    }
}
