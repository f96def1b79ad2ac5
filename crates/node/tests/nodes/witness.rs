//! What real nodes do with the reports of witnesses. `core` tests the judgement itself.

use crate::shared::ethereum_key;
use crate::support::signer::{Signer, add_key, add_key_of, approved, committed, prevote};
use crate::support::{Cluster, eventually};
use interlock_core::Intent;
use interlock_core::cometbft::Content;
use interlock_proto::v1::{self, witness_request::Seen};
use interlock_proto::{content_to_wire, not_committed_of, position_to_wire};
use tonic::Code;

/// A timestamp after the start of each leader.
const LATER: i64 = 1 << 40;

fn seen(height: u64, seconds: i64) -> v1::SeenVote {
    let Intent::Cometbft(vote) = prevote(height, 1, seconds) else { unreachable!() };
    v1::SeenVote {
        position: Some(position_to_wire(vote.position)),
        content: Some(content_to_wire(Content { payload: vote.payload, timestamp: vote.timestamp })),
        sign_bytes: vec![0xcd; 512],
        signature: vec![0xab; 65],
        in_commit: true,
        own: None,
    }
}

fn request(cluster: &Cluster, key: &[u8], report: v1::ChainReport) -> v1::WitnessRequest {
    let seen = Some(Seen::Chain(v1::ChainReport { key_id: key.to_vec(), ..report }));
    v1::WitnessRequest { cluster_id: cluster.id.0.to_vec(), seen }
}

async fn tell(cluster: &Cluster, signer: &str, key: &[u8], report: v1::ChainReport) -> v1::WitnessResponse {
    let request = request(cluster, key, report);
    committed(async || cluster.signer(cluster.leader().await, signer).witness(request.clone()).await).await
}

async fn is_foreign(cluster: &Cluster, key: &[u8], vote: v1::SeenVote, freeze: bool) -> bool {
    let report = v1::ChainReport { votes: vec![vote], freeze, ..Default::default() };
    !tell(cluster, "beta", key, report).await.foreign_key_ids.is_empty()
}

async fn show(cluster: &Cluster, key: &[u8]) -> (v1::Key, bool) {
    let request = v1::GetKeyRequest { selector: Some(v1::get_key_request::Selector::KeyId(key.to_vec())) };
    let shown = committed(async || cluster.operator(cluster.leader().await).show_key(request.clone()).await);
    let key = shown.await.key.unwrap();
    let has_alarm = key.condition.iter().flat_map(|it| &it.troubles).any(|it| it.kind == "foreign_signature");
    (key, has_alarm)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_foreign_vote_raises_an_alarm_freezes_on_request_and_is_recorded() {
    let cluster = Cluster::running().await;
    let key = add_key(&cluster).await;
    let mut alpha = Signer::connect(&cluster, "alpha", 1, &key).await;
    let epoch = alpha.wait_for_lease(1).await;
    for height in 1..=3 {
        approved(alpha.approve(&cluster, epoch, &prevote(height, 1, LATER)).await);
        assert!(!is_foreign(&cluster, &key, seen(height, LATER), true).await, "ours");
    }
    assert!(!is_foreign(&cluster, &key, seen(4, 1), true).await, "from before the key came here");

    let copy = request(
        &cluster,
        &key,
        v1::ChainReport { votes: vec![seen(9, LATER)], freeze: true, ..Default::default() },
    );
    let leader = cluster.leader().await;
    assert!(
        not_committed_of(&cluster.signer((leader + 1) % 3, "beta").witness(copy.clone()).await.unwrap_err())
            .is_some()
    );
    assert_eq!(
        cluster.signer(leader, "gamma").witness(copy).await.unwrap_err().code(),
        Code::PermissionDenied
    );

    eventually("a finding", async || {
        is_foreign(&cluster, &key, seen(2, LATER + 1), false).await.then_some(())
    })
    .await;
    let (shown, has_alarm) = show(&cluster, &key).await;
    assert_eq!((&*shown.state, has_alarm), ("active", true));
    assert!(is_foreign(&cluster, &key, seen(4, LATER), true).await);
    let (shown, has_alarm) = show(&cluster, &key).await;
    let reason = format!("witness: foreign signature at height 4 round 0 prevote: {}", "ab".repeat(65));
    assert_eq!((&*shown.state, shown.state_reason, has_alarm), ("frozen", reason, true));

    let unfreeze =
        v1::FreezeKeyRequest { key_id: key.clone(), expected_version: shown.version, reason: "found".into() };
    committed(async || cluster.operator(cluster.leader().await).unfreeze_key(unfreeze.clone()).await).await;
    let (shown, has_alarm) = show(&cluster, &key).await;
    assert_eq!((&*shown.state, shown.starting, has_alarm), ("active", true, false));

    blocks_and_proof_are_recorded_once(&cluster, key, leader).await;
}

async fn blocks_and_proof_are_recorded_once(cluster: &Cluster, key: Vec<u8>, leader: usize) {
    let block = |height, outcome: v1::BlockOutcome| v1::SeenBlock {
        height,
        unix_seconds: 0,
        outcome: outcome.into(),
        standing: None,
    };
    let blocks = [v1::BlockOutcome::Signed, v1::BlockOutcome::Signed, v1::BlockOutcome::Missed];
    let blocks: Vec<_> = (5..).zip(blocks).map(|(height, outcome)| block(height, outcome)).collect();
    let report = v1::ChainReport { blocks, record: true, ..Default::default() };
    for signer in ["alpha", "beta"] {
        tell(cluster, signer, &key, report.clone()).await;
    }
    tell(cluster, "beta", &key, v1::ChainReport { votes: vec![seen(6, LATER)], ..report }).await;
    let proof = format!("{} over {}", "ab".repeat(65), "cd".repeat(512));
    let newest =
        format!("witness beta saw a foreign signature at height 6 round 0 prevote: {proof}: R29 Witnessed");
    let records = eventually("the proof", async || {
        let tail = v1::AuditTailRequest { count: 100, key_id: Some(key.clone()) };
        let records = cluster.operator(leader).audit_tail(tail).await.ok()?.into_inner().records;
        let count = records.iter().filter(|record| record.summary == newest).count();
        (count > 0).then_some(count)
    });
    assert_eq!(records.await, 1);
    let chain = show(cluster, &key).await.0.condition.unwrap().activity.unwrap().chain.unwrap();
    assert_eq!((chain.signed, chain.missed, chain.foreign, chain.newest_height), (1, 1, 1, Some(7)));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn without_a_setting_a_key_is_frozen_or_blind() {
    let cluster = Cluster::running().await;
    let key = add_key(&cluster).await;

    let silent = v1::ChainReport { uses_default: true, ..Default::default() };
    let blind = v1::ChainReport { blind_by_default: Some("why".into()), ..silent.clone() };
    tell(&cluster, "beta", &key, blind).await;
    let troubles = show(&cluster, &key).await.0.condition.unwrap().troubles;
    assert!(troubles.iter().any(|it| it.kind == "witness_blind"));

    assert!(is_foreign(&cluster, &key, seen(4, LATER), false).await);
    assert_eq!(show(&cluster, &key).await.0.state, "active", "the operator chose the alarm");
    tell(&cluster, "beta", &key, v1::ChainReport { votes: vec![seen(5, LATER)], ..silent }).await;
    let shown = show(&cluster, &key).await.0;
    let on_foreign = shown.condition.unwrap().activity.unwrap().chain.unwrap().on_foreign.unwrap();
    assert_eq!((&*shown.state, &*on_foreign), ("frozen", "freeze"));
}

fn missed(heights: std::ops::Range<u64>) -> Vec<v1::SeenBlock> {
    let outcome = v1::BlockOutcome::Missed.into();
    heights.map(|height| v1::SeenBlock { height, unix_seconds: 0, outcome, standing: None }).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_witness_is_asked_for_the_gaps_that_it_can_read_until_they_are_recorded() {
    let cluster = Cluster::running().await;
    let key = add_key(&cluster).await;
    let gaps_after = async |blocks, gap_blocks| {
        let readable = Some(v1::Heights { start: 200, end: 600 });
        let report = v1::ChainReport { blocks, gap_blocks, readable, record: true, ..Default::default() };
        tell(&cluster, "alpha", &key, report).await.gaps
    };
    gaps_after(missed(1..10), Vec::new()).await;
    gaps_after(missed(690..700), Vec::new()).await;
    assert_eq!(gaps_after(missed(700..701), Vec::new()).await, [v1::Heights { start: 200, end: 600 }]);
    eventually("a smaller gap", async || {
        (gaps_after(Vec::new(), missed(200..400)).await == [v1::Heights { start: 400, end: 600 }])
            .then_some(())
    })
    .await;

    let chain = show(&cluster, &key).await.0.condition.unwrap().activity.unwrap().chain.unwrap();
    assert_eq!((chain.missed, chain.newest_height), (11, Some(700)), "only the newest 100 heights");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_an_answer_of_the_chain_ends_a_jail() {
    let cluster = Cluster::running().await;
    let key = add_key(&cluster).await;
    let shown_after = async |standing: v1::Standing, standing_unexplained| {
        let report =
            v1::ChainReport { standing: standing.into(), standing_unexplained, ..Default::default() };
        tell(&cluster, "alpha", &key, report).await;
        show(&cluster, &key).await.0.condition?.activity?.chain?.standing
    };

    shown_after(v1::Standing::Jailed, false).await;
    assert_eq!(shown_after(v1::Standing::NotInSet, true).await.as_deref(), Some("jailed"));
    assert_eq!(shown_after(v1::Standing::NotInSet, false).await.as_deref(), Some("not_in_set"));
}

/// Signer alpha tells the only node that the keys have attested in an epoch of mainnet.
pub(crate) async fn report_epoch(cluster: &Cluster, keys: &[Vec<u8>], epoch: u64) -> Result<(), Code> {
    let made = |key: &Vec<u8>| v1::ValidatorDuties {
        key_id: key.clone(),
        attestation: v1::AttestationOutcome::Made.into(),
        ..Default::default()
    };
    let report = v1::EpochReport {
        epoch,
        genesis_seconds: 1_606_824_023,
        epoch_ms: 384_000,
        slots_per_epoch: 32,
        has_proposals: true,
        validators: keys.iter().map(made).collect(),
    };
    let request = v1::WitnessRequest { cluster_id: cluster.id.0.to_vec(), seen: Some(Seen::Epoch(report)) };
    cluster.signer(0, "alpha").witness(request).await.map(drop).map_err(|status| status.code())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_epoch_of_the_future_is_refused() {
    let mut cluster = Cluster::formatted_with(1);
    cluster.start(0).await;
    let keys = [add_key_of(&cluster, ethereum_key(1)).await];

    assert_eq!(report_epoch(&cluster, &keys, 100_000_000).await, Err(Code::InvalidArgument));
    assert_eq!(report_epoch(&cluster, &keys, 100).await, Ok(()));
}
