//! The reports of witnesses reach the status page and the metrics. A report about Ethereum freezes only on request.

use crate::support::signer::{Signer, add_key, add_key_request, committed};
use crate::support::{Cluster, eventually, free_address};
use interlock_core::Claim;
use interlock_core::ethereum::{ClaimedEpochs, EthereumClaim};
use interlock_proto::claim_to_wire;
use interlock_proto::v1::{self, witness_request::Seen};
use interlock_testkit::http;
use serde_json::{Value, json};

async fn tell(cluster: &Cluster, seen: Seen) -> v1::WitnessResponse {
    let request = v1::WitnessRequest { cluster_id: cluster.id.0.to_vec(), seen: Some(seen) };
    committed(async || cluster.signer(cluster.leader().await, "alpha").witness(request.clone()).await).await
}

async fn get(cluster: &Cluster, index: usize, path: &str) -> String {
    let address = cluster.configs[index].listen.http.unwrap();
    http::send(address, &format!("GET {path}"), "Host: 127.0.0.1\r\n", "").await.body
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_leader_shows_the_last_blocks_and_other_nodes_show_none() {
    let mut cluster = Cluster::formatted();
    for index in 0..3 {
        cluster.configs[index].listen.http = Some(free_address());
        cluster.start(index).await;
    }
    let key = add_key(&cluster).await;
    let mut alpha = Signer::connect(&cluster, "alpha", 1, &key).await;
    alpha.wait_for_lease(1).await;
    // Alpha got its lease between the times of the last two blocks.
    let blocks = [
        (5, 0, v1::BlockOutcome::Signed),
        (7, 1, v1::BlockOutcome::Missed),
        (8, 1 << 40, v1::BlockOutcome::Signed),
    ];
    let blocks = blocks.map(|(height, unix_seconds, it)| v1::SeenBlock {
        height,
        unix_seconds,
        outcome: it.into(),
        standing: None,
    });
    let standing = v1::Standing::Jailed.into();
    let report = v1::ChainReport { key_id: key, blocks: blocks.to_vec(), standing, ..Default::default() };
    let (leader, strip, metrics) = eventually("blocks on the leader", async || {
        tell(&cluster, Seen::Chain(report.clone())).await;
        let leader = cluster.leader().await;
        let keys: Value = serde_json::from_str(&get(&cluster, leader, "/page/keys").await).unwrap();
        let strip = keys["keys"][0]["blocks"].clone();
        let metrics = get(&cluster, leader, "/metrics").await;
        (strip["failovers"][0] == 7 && metrics.contains("\ninterlock_key_standing{"))
            .then_some((leader, strip, metrics))
    })
    .await;
    assert_eq!(
        (&strip["first_height"], &strip["outcomes"]),
        (&json!(5), &json!(["signed", null, "missed", "signed"]))
    );
    for series in [
        "interlock_key_witness_height{key=\"val\"} 8\n",
        "interlock_key_blocks{key=\"val\",outcome=\"signed\"} 2\n",
        "interlock_key_blocks{key=\"val\",outcome=\"missed\"} 1\n",
        "interlock_key_standing{key=\"val\",standing=\"jailed\"} 1\n",
        "kind=\"jailed\",severity=\"critical\",about=\"key val\",page=\"InterlockJailed\"} 1\n",
    ] {
        assert!(metrics.contains(series), "{series}: {metrics}");
    }
    assert!(!get(&cluster, (leader + 1) % 3, "/metrics").await.contains("\ninterlock_key_blocks{"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_live_validator_is_frozen_only_on_request_and_without_an_approval() {
    let cluster = Cluster::running().await;
    let epochs = Some(ClaimedEpochs { source_epoch: 8, target_epoch: 9 });
    let add = v1::AddKeyRequest {
        protocol: "ethereum".into(),
        chain_id: "07".repeat(32),
        public_key: vec![9; 48],
        claim: Some(claim_to_wire(&Claim::Ethereum(EthereumClaim { slot: None, epochs }))),
        ..add_key_request()
    };
    let key =
        committed(async || cluster.operator(cluster.leader().await).add_key(add.clone()).await).await.key_id;
    let selector = v1::GetKeyRequest { selector: Some(v1::get_key_request::Selector::KeyId(key.clone())) };
    for (epoch, freeze, foreign, reason) in
        [(9, true, 0, ""), (10, false, 1, ""), (10, true, 1, "witness: live in epoch 10 without an approval")]
    {
        let report = v1::LiveReport { epoch, first_slot: epoch * 32, key_ids: vec![key.clone()], freeze };
        assert_eq!(tell(&cluster, Seen::Live(report)).await.foreign_key_ids.len(), foreign, "epoch {epoch}");
        let shown =
            committed(async || cluster.operator(cluster.leader().await).show_key(selector.clone()).await);
        assert_eq!(shown.await.key.unwrap().state_reason, reason);
    }
}
