//! The calls and sessions of signers, on one node.

use super::GuardService;
use crate::api::admission::CallerInfo;
use crate::placement::testing::{CLUSTER, acquire, command, freeze, holder, position, reason};
use crate::test_nodes::eventually;
use crate::test_services::{LoneNode, from};
use interlock_core::generic::GenericIntent;
use interlock_core::{Action, Digest, Epoch, Grounds, Holder, Intent, KeyId, Policy};
use interlock_planner::times::DRAIN;
use interlock_proto::v1::guard_client::GuardClient;
use interlock_proto::v1::guard_server::{Guard as _, GuardServer};
use interlock_proto::v1::item_outcome::Outcome;
use interlock_proto::v1::{session_event::Kind as Told, session_request::Kind as Said};
use interlock_proto::{
    APPROVE_BATCH_MAX, Identity, Role, intent_to_wire, key_id, not_committed_of, position_to_wire, v1,
};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Code, Request, Status, Streaming};

fn guard(node: &LoneNode) -> GuardService {
    GuardService::new(Arc::clone(&node.shared))
}

/// The signer's end of a session.
struct Session {
    requests: mpsc::Sender<v1::SessionRequest>,
    events: Streaming<v1::SessionEvent>,
}

impl Session {
    async fn open(node: &LoneNode, process: &Holder, keys: &[KeyId]) -> Self {
        let (requests, stream) = mpsc::channel(4);
        let hello = v1::Hello {
            cluster_id: CLUSTER.0.to_vec(),
            incarnation: process.incarnation.0.to_vec(),
            key_ids: keys.iter().map(|key| key.0.to_vec()).collect(),
            region: "eu".to_owned(),
        };
        requests.send(v1::SessionRequest { kind: Some(Said::Hello(hello)) }).await.unwrap();
        let mut request = Request::new(ReceiverStream::new(stream));
        request
            .extensions_mut()
            .insert(CallerInfo::of(Identity::new(process.signer.as_str(), Role::Signer).unwrap()));
        let events =
            GuardClient::new(GuardServer::new(guard(node))).session(request).await.unwrap().into_inner();
        Self { requests, events }
    }

    async fn next(&mut self) -> Told {
        let event = tokio::time::timeout(Duration::from_secs(60), self.events.message()).await;
        event.expect("an event").unwrap().unwrap().kind.unwrap()
    }

    async fn next_update(&mut self) -> v1::KeyUpdate {
        let Told::KeyUpdate(update) = self.next().await else { panic!("another event") };
        update
    }

    /// Sends a heartbeat. Returns the key updates that arrive before its acknowledgment.
    async fn beat(&mut self, keys: Vec<v1::KeyHealth>) -> Vec<v1::KeyUpdate> {
        let (certificate_expires_at, key_store_token_expires_at) = (Some(70), Some(50));
        let heartbeat = v1::Heartbeat {
            sequence: 7,
            keys,
            certificate_expires_at,
            key_store_token_expires_at,
            ..Default::default()
        };
        self.requests.send(v1::SessionRequest { kind: Some(Said::Heartbeat(heartbeat)) }).await.unwrap();
        let mut updates = Vec::new();
        loop {
            match self.next().await {
                Told::KeyUpdate(update) => updates.push(update),
                Told::HeartbeatAck(v1::HeartbeatAck { sequence: 7, leader: Some(1), .. }) => return updates,
                Told::Welcome(_) => {}
                other => panic!("{other:?}"),
            }
        }
    }
}

fn health(key: KeyId) -> v1::KeyHealth {
    v1::KeyHealth { key_id: key.0.to_vec(), fit: true, node_connected: true, ..Default::default() }
}

/// A report of a signature at this height, whose bytes are the height too.
fn signed(key: KeyId, height: u8) -> v1::KeyHealth {
    let position = Some(position_to_wire(position(height.into())));
    let (signature, timestamp) = (vec![height; 64], Some(v1::Timestamp::default()));
    let signatures = vec![v1::HolderSignature { position, signature, timestamp, ..Default::default() }];
    v1::KeyHealth { signed: position, signatures, ..health(key) }
}

#[tokio::test]
async fn a_session_covers_all_its_keys_and_no_others_and_answers_meanwhile() {
    let (node, alpha) = (LoneNode::leader().await, holder("alpha", 1));
    let all = node.add_keys(2_101, Policy::default()).await;
    let mut session = Session::open(&node, &alpha, &all[1..]).await;
    let mut updates = session.beat(all.iter().map(|key| health(*key)).collect()).await;
    assert!(updates.len() < 2_100, "the first heartbeat waited for the updates of all keys");
    while updates.len() < 2_100 {
        updates.push(session.next_update().await);
    }
    let updated: BTreeSet<_> = updates.iter().map(|update| key_id(&update.key_id).unwrap()).collect();
    assert_eq!(updated, all[1..].iter().copied().collect());
    let known = node.sessions.snapshot()[&alpha].clone();
    assert_eq!(
        (known.keys.len(), known.keys.contains_key(&all[0]), known.region.as_str()),
        (2_100, false, "eu")
    );
    assert_eq!(node.sessions.certificates(9, known.heard_at), [(alpha.signer.clone(), 70)]);
    assert_eq!(node.sessions.tokens(9, known.heard_at), [(alpha.signer.clone(), 50)]);
    session.beat(Vec::new()).await;
    assert!(node.sessions.snapshot()[&alpha].heard_at > known.heard_at, "a heartbeat needs no keys");
    node.apply_all(all.iter().map(|key| command(*key, freeze(1))).collect()).await;
    for _ in 0..2_100 {
        let update = session.next_update().await;
        assert!(!update.active && update.key_id != all[0].0, "{update:?}");
    }
    drop(session);
    eventually("the end of the session", async || node.sessions.snapshot()[&alpha].closed_at).await;
}

#[tokio::test]
async fn the_status_shows_each_value_of_a_heartbeat() {
    let node = LoneNode::leader().await;
    let key = node.add_keys(1, Policy::default()).await[0];
    let mut session = Session::open(&node, &holder("alpha", 1), &[key]).await;
    let [asked, signed, waiting] = [3, 1, 2].map(|height| Some(position_to_wire(position(height))));
    for (fit, node_connected, catching_up) in
        [(true, false, false), (false, true, false), (false, false, true)]
    {
        let (chain_height, drained_epoch) = (Some(4), Some(5));
        let said = v1::KeyHealth {
            fit,
            node_connected,
            asked,
            signed,
            catching_up,
            chain_height,
            drained_epoch,
            waiting,
            ..health(key)
        };
        session.beat(vec![said.clone()]).await;
        assert_eq!(crate::api::operator::status::status(&node, None, false, None).signers[0].keys, [said]);
    }
}

#[tokio::test]
async fn a_standby_gets_each_signature_of_the_holder_once_and_none_of_another_process() {
    let (node, alpha) = (LoneNode::leader().await, holder("alpha", 1));
    let keys = node.add_keys(2, Policy::default()).await;
    node.apply(keys[1], acquire(&alpha)).await;
    let mut of_holder = Session::open(&node, &alpha, &keys).await;
    let mut of_copy = Session::open(&node, &holder("alpha", 2), &keys).await;
    let mut of_standby = Session::open(&node, &holder("beta", 1), &keys).await;
    of_standby.beat(Vec::new()).await;
    of_copy.beat(vec![signed(keys[1], 9)]).await;
    for height in [5, 6] {
        of_holder.beat(vec![signed(keys[0], 8), signed(keys[1], height)]).await;
        let (update, expected) = (of_standby.next_update().await, signed(keys[1], height));
        assert_eq!(
            (update.key_id, update.signed, update.signatures),
            (expected.key_id, expected.signed, expected.signatures)
        );
    }
    assert_eq!(node.sessions.signatures_of(keys[0]).at(position(8)), None, "it does not hold this key");
    assert_eq!(of_holder.beat(Vec::new()).await, [], "it knows its own signatures");

    // The last vote of a holder that stops is still needed.
    node.apply(keys[1], Action::Release { holder: alpha, epoch: Epoch(1), give_back: None }).await;
    let updates = Session::open(&node, &holder("beta", 2), &keys[1..]).await.beat(Vec::new()).await;
    assert_eq!(updates[0].signatures.len(), 2);
}

#[tokio::test]
async fn a_signer_hears_only_of_keys_that_it_is_registered_for_and_of_the_loss_of_its_lease() {
    let (node, alpha) = (LoneNode::leader().await, holder("alpha", 1));
    let keys = node.add_keys(2, Policy { window_heights: 3, ..Policy::default() }).await;
    node.apply(keys[0], acquire(&alpha)).await;
    assert_eq!(Session::open(&node, &holder("gamma", 1), &keys).await.beat(Vec::new()).await, []);
    let mut session = Session::open(&node, &alpha, &keys).await;
    let updates = session.beat(Vec::new()).await;
    assert!(
        updates
            .iter()
            .all(|update| (update.active, update.shared, update.window_heights) == (true, false, 3))
    );
    let signers = vec![holder("beta", 1).signer];
    node.apply(keys[0], Action::SetSigners { expected_version: 1, signers, reason: reason("moved") }).await;
    assert_eq!(session.next_update().await.lease.unwrap().holder, None);
    node.apply(keys[0], freeze(2)).await;
    node.apply(keys[1], freeze(1)).await;
    assert_eq!(session.next_update().await.key_id, keys[1].0);
}

#[tokio::test]
async fn only_the_holder_is_asked_to_drain_and_its_answer_or_its_end_ends_the_drain() {
    let (node, alpha, copy) = (LoneNode::leader().await, holder("alpha", 1), holder("alpha", 2));
    let keys = node.add_keys(2, Policy::default()).await;
    let (mut session, mut other) =
        (Session::open(&node, &alpha, &keys).await, Session::open(&node, &copy, &keys).await);
    session.beat(Vec::new()).await;
    other.beat(Vec::new()).await;
    let moving = node.drains.begin(keys[1], "ops", &copy).unwrap();
    // Time stands still while a blocking task runs, so the drain cannot time out.
    tokio::time::pause();
    let (_hold, held) = std::sync::mpsc::channel::<()>();
    tokio::task::spawn_blocking(move || held.recv_timeout(Duration::from_secs(60)));
    let finish = async {
        assert!(
            matches!(session.next().await, Told::Drain(drain) if drain.key_id == keys[1].0 && drain.epoch == 4)
        );
        session
            .beat(vec![health(keys[0]), v1::KeyHealth { drained_epoch: Some(4), ..health(keys[1]) }])
            .await;
    };
    assert_eq!(
        tokio::join!(moving.drain(&alpha, Epoch(4), DRAIN, std::future::pending()), finish).0,
        v1::DrainOutcome::Finished
    );
    let end = async move { drop(session.next().await) };
    assert_eq!(
        tokio::join!(moving.drain(&alpha, Epoch(5), DRAIN, std::future::pending()), end).0,
        v1::DrainOutcome::Gone
    );
    assert_eq!(other.beat(Vec::new()).await, []);
}

fn item(keys: &[KeyId], epoch: u64, height: u64) -> v1::ApproveItem {
    let intent = Intent::Generic(GenericIntent { position: [height, 0, 0], payload: Digest([1; 32]) });
    let further_key_ids = keys[1..].iter().map(|key| key.0.to_vec()).collect();
    v1::ApproveItem {
        key_id: keys[0].0.to_vec(),
        epoch,
        intent: Some(intent_to_wire(&intent)),
        further_key_ids,
    }
}

async fn approve(node: &LoneNode, signer: &str, items: Vec<v1::ApproveItem>) -> Result<Vec<Outcome>, Status> {
    let request = v1::ApproveBatchRequest { cluster_id: CLUSTER.0.to_vec(), incarnation: vec![1; 16], items };
    let answer = guard(node).approve_batch(from(signer, Role::Signer, request)).await?;
    Ok(answer.into_inner().outcomes.into_iter().map(|item| item.outcome.unwrap()).collect())
}

#[tokio::test]
async fn a_short_approval_always_refers_to_a_whole_one_for_the_same_message() {
    let node = LoneNode::leader().await;
    let keys = node.add_keys(3, Policy { shared: true, ..Policy::default() }).await;
    approve(&node, "beta", vec![item(&keys[..1], 0, 9), item(&keys[2..], 0, 5)]).await.unwrap();
    let items = vec![item(&keys[1..], 0, 5), item(&keys, 0, 6), item(&keys[1..], 0, 6)];
    let words = approve(&node, "alpha", items).await.unwrap().into_iter().map(|outcome| {
        let number = |id: &[u8]| keys.iter().position(|key| key.0 == id).unwrap();
        match outcome {
            Outcome::Approved(whole) => format!("whole {} {}", number(&whole.key_id), whole.repeat),
            Outcome::ApprovedAlike(alike) => format!("alike {} {}", number(&alike.key_id), alike.repeat),
            Outcome::Denied(_) => "denied".to_owned(),
            other => panic!("{other:?}"),
        }
    });
    let expected = [
        "whole 1 false",
        "alike 2 true",
        "denied",
        "whole 1 false",
        "alike 2 false",
        "whole 1 true",
        "alike 2 true",
    ];
    assert_eq!(words.collect::<Vec<_>>(), expected);
}

#[tokio::test]
async fn further_keys_count_for_the_limit_of_a_call_and_have_no_lease() {
    let node = LoneNode::leader().await;
    let keys = node.add_keys(2, Policy { shared: true, ..Policy::default() }).await;
    let most = item(&vec![keys[0]; APPROVE_BATCH_MAX], 0, 5);
    for wrong in [vec![most.clone(), item(&keys[1..], 0, 5)], vec![item(&keys, 0, 5), item(&keys, 1, 6)]] {
        assert_eq!(approve(&node, "alpha", wrong).await.unwrap_err().code(), Code::InvalidArgument);
    }
    assert_eq!(node.record(keys[0]).reach_height(), 0);
    assert_eq!(approve(&node, "alpha", vec![most]).await.unwrap().len(), APPROVE_BATCH_MAX);
}

/// A refusal is final, and this node may not have applied the registration yet.
#[tokio::test]
async fn only_the_leader_refuses_a_signer_that_is_not_registered() {
    let node = LoneNode::leader().await;
    let keys = node.add_keys(1, Policy { shared: true, ..Policy::default() }).await;
    let refused = approve(&node, "gamma", vec![item(&keys, 0, 5)]).await.unwrap_err();
    assert_eq!(refused.code(), Code::PermissionDenied);
    let passed_on = approve(&node.follower().await, "gamma", vec![item(&keys, 0, 5)]).await.unwrap_err();
    assert!(not_committed_of(&passed_on).is_some(), "{passed_on}");
}

#[tokio::test]
async fn a_renewal_lets_only_the_holder_of_an_active_key_run_and_only_on_the_leader() {
    let (node, alpha) = (LoneNode::leader().await, holder("alpha", 1));
    let key = node.add_keys(1, Policy { lease_ttl_ms: Some(9_000), ..Policy::default() }).await[0];
    node.apply(key, acquire(&alpha)).await;
    let renew = async |node: &LoneNode, process: &Holder| {
        let request = v1::RenewRequest {
            cluster_id: CLUSTER.0.to_vec(),
            key_id: key.0.to_vec(),
            incarnation: process.incarnation.0.to_vec(),
            health: Some(health(key)),
            ..v1::RenewRequest::default()
        };
        let answer = guard(node).renew(from(process.signer.as_str(), Role::Signer, request)).await;
        answer.map(|answer| (answer.get_ref().active, answer.get_ref().runs_for_ms))
    };
    assert_eq!(renew(&node, &alpha).await.unwrap(), (true, Some(9_000)));
    assert_eq!(renew(&node, &holder("alpha", 2)).await.unwrap(), (true, None));
    let follower = node.follower().await;
    for process in [alpha.clone(), holder("gamma", 1)] {
        assert!(not_committed_of(&renew(&follower, &process).await.unwrap_err()).is_some());
    }
    assert_eq!(
        follower.sessions.snapshot().keys().collect::<Vec<_>>(),
        [&alpha],
        "a stranger gets no session"
    );
    node.apply(key, freeze(1)).await;
    assert_eq!(renew(&node, &alpha).await.unwrap(), (false, None));
}

#[tokio::test]
async fn a_renewal_lets_no_validator_run_while_its_lease_is_being_moved() {
    let (node, alpha) = (LoneNode::leader().await, holder("alpha", 1));
    let key = node.add_keys(1, Policy { lease_ttl_ms: Some(9_000), ..Policy::default() }).await[0];
    node.apply(key, acquire(&alpha)).await;
    let grounds = Some(Grounds::Fenced(reason("off")));
    let take = Action::Handover {
        expected_epoch: Epoch(1),
        to: holder("beta", 1),
        reason: reason("drill"),
        grounds,
        cause: None,
    };
    let identity = node.proposer.identity();
    let _moving = identity.admit(identity.leadership(), &command(key, take)).unwrap();
    let request = v1::RenewRequest {
        cluster_id: CLUSTER.0.to_vec(),
        key_id: key.0.to_vec(),
        incarnation: alpha.incarnation.0.to_vec(),
        health: Some(health(key)),
        ..v1::RenewRequest::default()
    };
    let answer = guard(&node).renew(from("alpha", Role::Signer, request)).await.unwrap();
    assert_eq!(answer.get_ref().runs_for_ms, None);
}

#[tokio::test]
async fn a_caller_that_awaits_approvals_gets_only_the_outcomes_of_its_own_request() {
    let node = LoneNode::leader().await;
    tokio::spawn(crate::consensus::raft::join(node.network(), node.raft.clone()));
    eventually("the admission", async || node.peers.admission.check().ok()).await;
    let keys = node.add_keys(2, Policy { shared: true, ..Policy::default() }).await;
    let service = guard(&node);
    let awaiting = |height| {
        let (cluster_id, items) = (CLUSTER.0.to_vec(), vec![item(&keys, 0, height)]);
        let request = v1::ApproveBatchRequest { cluster_id, incarnation: vec![1; 16], items };
        let mut answer = service.await_approvals(from("alpha", Role::Signer, request));
        assert!(futures::FutureExt::now_or_never(&mut answer).is_none());
        answer
    };
    let (before, answer) = (node.applied_index(), awaiting(6));
    approve(&node, "alpha", vec![item(&keys, 0, 5)]).await.unwrap();
    approve(&node, "beta", vec![item(&keys, 0, 6)]).await.unwrap();
    let proposed = approve(&node, "alpha", vec![item(&keys, 0, 6)]).await.unwrap();
    let awaited = answer.await.unwrap().into_inner().outcomes;
    assert_eq!(awaited.into_iter().filter_map(|item| item.outcome).collect::<Vec<_>>(), proposed);
    assert_eq!(node.applied_index(), before + 3, "it proposes nothing");

    let answer = awaiting(7);
    approve(&node, "alpha", vec![item(&keys, 0, 7)]).await.unwrap();
    node.peers.admission.refuse("an older disk");
    let status = answer.await.expect_err("a node that is not admitted tells nothing");
    assert!(not_committed_of(&status).is_none(), "{status}");
}
