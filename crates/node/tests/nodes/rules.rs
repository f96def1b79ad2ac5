//! A cluster begins with its first rule version as soon as a majority runs. A later raise needs every voter.

use crate::shared;
use crate::support::signer::{add_key_of, committed, generic_key_request};
use crate::support::{Cluster, eventually};
use interlock_core::book::{RULES_NEWEST, RULES_PREVIOUS};
use interlock_proto::v1;
use interlock_proto::v1::change_response::Outcome;
use interlock_proto::v1::raise_rules_response::Outcome as Raised;
use interlock_store::{FormatSpec, RealDisk, WalOptions, identity};
use tonic::{Code, Status};

async fn raise(cluster: &Cluster) -> Result<v1::RulesInForce, Status> {
    let mut operator = cluster.operator(cluster.leader().await);
    match operator.raise_rules(v1::RaiseRulesRequest {}).await?.into_inner().outcome.unwrap() {
        Raised::InForce(rules) => Ok(rules),
        Raised::Denied(denied) => panic!("{denied:?}"),
    }
}

async fn wait_for_version(cluster: &Cluster, index: usize, version: u32) {
    eventually(&format!("rule version {version}"), async || {
        let status = cluster.operator(index).node_status(v1::NodeStatusRequest::default()).await.ok()?;
        (status.into_inner().rule_version == Some(version)).then_some(())
    })
    .await;
}

/// Three data directories as a plain `node format` of an older release made them.
fn formatted_by_an_older_release() -> Cluster {
    let cluster = Cluster::formatted();
    for config in &cluster.configs {
        let new = identity::read(&RealDisk, &config.data_dir).unwrap();
        std::fs::remove_dir_all(&config.data_dir).unwrap();
        let (node_id, incarnation, members) = (new.node_id, new.incarnation, new.founding_members);
        let spec = FormatSpec { cluster_id: cluster.id, node_id, incarnation, members };
        identity::format(&RealDisk, &config.data_dir, &spec, &WalOptions::default()).unwrap();
    }
    cluster
}

/// Bug: the rules waited for the third node. A key that was added meanwhile could never be removed.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_first_key_of_a_new_cluster_has_the_newest_rules_although_a_founder_is_late() {
    let mut cluster = Cluster::formatted();
    cluster.start(0).await;
    cluster.start(1).await;
    a_late_copy_adds_no_removed_key(&cluster).await;
    wait_for_version(&cluster, 0, RULES_NEWEST).await;

    cluster.start(2).await;
    wait_for_version(&cluster, 2, RULES_NEWEST).await;
    shared::are_used_by_all_their_signers(&cluster).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_older_cluster_raises_itself_to_the_previous_rules_and_an_operator_to_the_newest() {
    let mut cluster = formatted_by_an_older_release();
    cluster.start(0).await;
    cluster.start(1).await;
    wait_for_version(&cluster, 0, RULES_PREVIOUS).await;

    let refused = eventually("an answer of a leader", async || match raise(&cluster).await {
        Err(status) if status.code() == Code::FailedPrecondition => Some(status),
        Err(_) => None,
        Ok(rules) => panic!("raised without node 3: {rules:?}"),
    })
    .await;
    assert!(refused.message().contains("node 3 did not report its rule version"), "{refused}");

    cluster.start(2).await;
    wait_for_version(&cluster, 2, RULES_PREVIOUS).await;
    for already in [false, true] {
        let raised = eventually("an answer", async || raise(&cluster).await.ok()).await;
        assert_eq!(raised, v1::RulesInForce { rules: RULES_NEWEST, already });
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_setting_raises_the_rules_when_all_voters_run() {
    let mut cluster = formatted_by_an_older_release();
    cluster.configs[0].raise_rules_to = Some(99);
    assert!(cluster.configs[0].check().unwrap_err().to_string().contains("raise_rules_to is 99"));

    cluster.configs.iter_mut().for_each(|config| config.raise_rules_to = Some(RULES_NEWEST));
    cluster.start(0).await;
    cluster.start(1).await;
    wait_for_version(&cluster, 0, RULES_PREVIOUS).await;
    cluster.start(2).await;
    wait_for_version(&cluster, 0, RULES_NEWEST).await;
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
