//! The rule version rises for the whole cluster, and only if every voter knows the new version.

use crate::shared;
use crate::support::signer::{add_key, add_key_of, committed, generic_key_request};
use crate::support::{Cluster, eventually};
use interlock_proto::v1;
use interlock_proto::v1::change_response::Outcome;
use interlock_proto::v1::raise_rules_response::Outcome as Raised;
use tonic::{Code, Status};

async fn raise(cluster: &Cluster) -> Result<v1::RulesInForce, Status> {
    let mut operator = cluster.operator(cluster.leader().await);
    match operator.raise_rules(v1::RaiseRulesRequest {}).await?.into_inner().outcome.unwrap() {
        Raised::InForce(rules) => Ok(rules),
        Raised::Denied(denied) => panic!("{denied:?}"),
    }
}

/// The rule that refused, or `None` if the reserved window was allowed.
async fn allow_windows(cluster: &Cluster, key: &[u8]) -> Option<u32> {
    let mut operator = cluster.operator(cluster.leader().await);
    let policy = v1::Policy {
        max_jump_heights: Some(100),
        lock_rule: Some(true),
        window_heights: Some(4),
        lease: Some(v1::policy::Lease::SignPath(v1::Nothing {})),
    };
    let request = v1::SetPolicyRequest {
        key_id: key.to_vec(),
        expected_version: 1,
        policy: Some(policy),
        reason: "windows".into(),
        unshare: false,
    };
    let answer = committed(async || operator.set_policy(request.clone()).await).await;
    match answer.outcome.unwrap() {
        Outcome::Done(_) => None,
        Outcome::Denied(denied) => Some(denied.rule),
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rules_are_raised_when_every_voter_knows_them_and_not_before() {
    let mut cluster = Cluster::running_with_rules(1).await;
    let key = add_key(&cluster).await;
    assert_eq!(allow_windows(&cluster, &key).await, Some(41), "windows need rules of version 2");
    let follower = (cluster.leader().await + 1) % 3;
    cluster.stop(follower).await;
    let refused = eventually("an answer of a leader", async || match raise(&cluster).await {
        Err(status) if status.code() == Code::FailedPrecondition => Some(status),
        Err(_) => None,
        Ok(rules) => panic!("raised without node {}: {rules:?}", follower + 1),
    })
    .await;
    let name = format!("node {} did not report its rule version", follower + 1);
    assert!(refused.message().contains(&name), "{refused}");
    assert_eq!(allow_windows(&cluster, &key).await, Some(41), "nothing was raised");

    cluster.start(follower).await;
    let raised = eventually("the rules of version 2", async || raise(&cluster).await.ok()).await;
    assert_eq!(raised.rules, 2);
    let again = eventually("an answer", async || raise(&cluster).await.ok()).await;
    assert_eq!(again, v1::RulesInForce { rules: 3, already: false }, "one step at a time");
    let again = eventually("an answer", async || raise(&cluster).await.ok()).await;
    assert_eq!(again, v1::RulesInForce { rules: 4, already: false });
    let refused = shared::add_keys(&cluster, None).await;
    assert!(refused.iter().all(|(rule, _)| *rule == 41), "shared keys need rules of version 5: {refused:?}");
    let again = eventually("an answer", async || raise(&cluster).await.ok()).await;
    assert_eq!(again, v1::RulesInForce { rules: 5, already: false });
    let newest = interlock_core::book::RULES_NEWEST;
    for rules in 6..=newest {
        let again = eventually("an answer", async || raise(&cluster).await.ok()).await;
        assert_eq!(again, v1::RulesInForce { rules, already: false });
    }
    let again = eventually("an answer", async || raise(&cluster).await.ok()).await;
    assert_eq!(again, v1::RulesInForce { rules: newest, already: true }, "nobody knows more");
    assert_eq!(allow_windows(&cluster, &key).await, None);
    shared::are_used_by_all_their_signers(&cluster).await;
    a_late_copy_adds_no_removed_key(&cluster).await;
}

/// Bug: a repeated or delayed copy of the first request added a removed key again, with its old signing history.
async fn a_late_copy_adds_no_removed_key(cluster: &Cluster) {
    let mut add = v1::AddKeyRequest { chain_id: "bridge".into(), ..generic_key_request() };
    let key_id = add_key_of(cluster, add.clone()).await;
    let remove = v1::FreezeKeyRequest { key_id, expected_version: 1, reason: "mistyped".into() };
    let removed =
        committed(async || cluster.operator(cluster.leader().await).remove_key(remove.clone()).await).await;
    assert!(matches!(removed.outcome, Some(Outcome::Done(_))), "{removed:?}");
    let again = |add: v1::AddKeyRequest| async move {
        committed(async || cluster.operator(cluster.leader().await).add_key(add.clone()).await).await.outcome
    };
    let late = again(add.clone()).await;
    assert!(matches!(&late, Some(Outcome::Denied(denied)) if denied.rule == 36), "{late:?}");
    let look = v1::RemovedVersionsRequest { keys: vec![add.clone()] };
    let seen =
        committed(async || cluster.operator(cluster.leader().await).removed_versions(look.clone()).await)
            .await;
    add.removed_version = seen.keys[0].version;
    let on_purpose = again(add).await;
    assert!(matches!(&on_purpose, Some(Outcome::Done(done)) if done.version == 3), "{on_purpose:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_new_cluster_raises_its_rules_to_the_configured_version_when_all_voters_run() {
    let mut cluster = Cluster::formatted();
    cluster.configs[0].raise_rules_to = Some(99);
    assert!(cluster.configs[0].check().unwrap_err().to_string().contains("raise_rules_to is 99"));
    cluster.configs.iter_mut().for_each(|config| config.raise_rules_to = Some(4));
    cluster.start(0).await;
    cluster.start(1).await;
    let leader = cluster.leader_of(&[0, 1]).await;
    let in_force = async |cluster: &Cluster| {
        let status = cluster.operator(leader).node_status(v1::NodeStatusRequest::default()).await;
        status.unwrap().into_inner().rule_version
    };
    let is_refused = async || {
        let refused = cluster.operator(leader).raise_rules(v1::RaiseRulesRequest {}).await.unwrap_err();
        (refused.code() == Code::FailedPrecondition).then_some(())
    };
    eventually("a leader that misses node 3", is_refused).await;
    assert_eq!(in_force(&cluster).await, Some(1));

    cluster.start(2).await;
    eventually("rule version 4", async || (in_force(&cluster).await == Some(4)).then_some(())).await;
    let raised = eventually("an answer", async || raise(&cluster).await.ok()).await;
    assert_eq!(raised, v1::RulesInForce { rules: 5, already: false }, "only an operator goes further");
}
