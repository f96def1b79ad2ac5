//! Each way to give a signer a feature, with each thing that the leader can know about that signer.

use crate::api::OperatorService;
use crate::placement::testing::{holder, report};
use crate::test_services::{LoneNode, from};
use interlock_core::cometbft::CometbftClaim;
use interlock_core::tezos::TezosClaim;
use interlock_core::{Claim, KeyId, Policy};
use interlock_health::SignerReport;
use interlock_proto::v1::change_response::Outcome;
use interlock_proto::v1::operator_server::Operator as _;
use interlock_proto::{Role, claim_to_wire, key_id, policy_to_wire, v1};
use std::sync::Arc;
use std::time::Instant;
use tonic::{Request, Response, Status};

type Answer = Result<Response<v1::ChangeResponse>, Status>;

fn ops<T>(message: T) -> Request<T> {
    from("ops", Role::Operator, message)
}

fn tezos(number: u8, signer: &str, shared: bool) -> v1::AddKeyRequest {
    v1::AddKeyRequest {
        name: format!("key-{number}"),
        protocol: "tezos".into(),
        chain_id: "NetXdQprcVkpaWU".into(),
        public_key: vec![number; 32],
        signers: vec![signer.into()],
        claim: Some(claim_to_wire(&Claim::Tezos(TezosClaim::default()))),
        shared,
        ..v1::AddKeyRequest::default()
    }
}

fn cometbft(number: u8) -> v1::AddKeyRequest {
    let claim = Some(claim_to_wire(&Claim::Cometbft(CometbftClaim::floor(7))));
    v1::AddKeyRequest { protocol: "cometbft".into(), claim, ..tezos(number, "beta", false) }
}

async fn set_policy(service: &OperatorService, key: KeyId, expected_version: u64, shared: bool) -> Answer {
    let request = v1::SetPolicyRequest {
        key_id: key.0.to_vec(),
        expected_version,
        policy: Some(policy_to_wire(Policy { shared, ..Policy::default() })),
        reason: "test".into(),
        unshare: !shared,
    };
    service.set_policy(ops(request)).await
}

#[track_caller]
fn changed(answer: Answer) -> KeyId {
    let change = answer.unwrap().into_inner();
    assert!(matches!(change.outcome, Some(Outcome::Done(_))), "{change:?}");
    key_id(&change.key_id).unwrap()
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Beta {
    Absent,
    BeforeFirstHeartbeat,
    Old,
    Upgraded,
}

fn connect(node: &LoneNode, beta: Beta, key: KeyId) {
    let [first, second] = [1, 2].map(|run| holder("beta", run));
    match beta {
        Beta::Absent => {}
        Beta::BeforeFirstHeartbeat => node.sessions.open(&first, 1, "", Instant::now()).unwrap(),
        Beta::Old => node.connect(&first, &[key], report(None)),
        Beta::Upgraded => {
            node.connect(&first, &[key], report(None));
            node.sessions.closed(&first, 1, Instant::now());
            node.connect(&second, &[key], report(None));
            node.sessions
                .report(&second, SignerReport { version: Some("0.2.0".into()), ..SignerReport::default() });
        }
    }
}

#[tokio::test]
async fn a_feature_is_refused_exactly_if_a_signer_is_known_to_lack_it() {
    for beta in [Beta::Absent, Beta::BeforeFirstHeartbeat, Beta::Old, Beta::Upgraded] {
        let node = LoneNode::leader().await;
        let service = OperatorService::new(Arc::clone(&node.shared));
        let leased = changed(service.add_key(ops(tezos(1, "beta", false))).await);
        connect(&node, beta, leased);
        let of_alpha = changed(service.add_key(ops(tezos(2, "alpha", true))).await);
        changed(service.add_key(ops(cometbft(3))).await);

        let signers = v1::SetSignersRequest {
            key_id: of_alpha.0.to_vec(),
            expected_version: 1,
            signers: vec!["alpha".into(), "beta".into()],
            reason: "test".into(),
        };
        let many = v1::AddKeysRequest { keys: vec![tezos(4, "beta", false)], shared: true };
        let testnet =
            v1::AddKeyRequest { protocol: "cometbft-testnet".into(), testnet_run: 1, ..cometbft(6) };
        for answer in [
            set_policy(&service, leased, 1, true).await,
            service.set_signers(ops(signers)).await,
            service.add_keys(ops(many)).await.map(|answer| answer.map(|mut all| all.changes.remove(0))),
            service.add_key(ops(tezos(5, "beta", true))).await,
            service.add_key(ops(testnet)).await,
            service.add_key(ops(v1::AddKeyRequest { public_key: vec![7; 1952], ..cometbft(7) })).await,
        ] {
            if beta == Beta::Old {
                assert!(answer.unwrap_err().message().starts_with("signer beta is too old"));
            } else {
                changed(answer);
            }
        }
    }
}

#[tokio::test]
async fn a_wrong_key_can_be_corrected_and_a_restart_does_not_hide_an_old_signer() {
    let node = LoneNode::leader().await;
    let service = OperatorService::new(Arc::clone(&node.shared));
    let key = changed(service.add_key(ops(tezos(1, "beta", true))).await);
    connect(&node, Beta::Old, key);

    changed(set_policy(&service, key, 1, true).await);
    changed(set_policy(&service, key, 2, false).await);

    node.sessions.closed(&holder("beta", 1), 1, Instant::now());
    set_policy(&service, key, 3, true).await.unwrap_err();
}
