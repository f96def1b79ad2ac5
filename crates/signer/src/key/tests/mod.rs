//! A permit for one message never signs another. A store that is slow, broken or wrong affects only its own key. The
//! permits come from a fake guard cluster, because there is no other way to get one.

#[path = "../../../tests/signers/rig/mod.rs"]
mod rig;
mod secp256k1;
mod stores;

use super::*;
use crate::adapter::cometbft::Request;
use crate::{Signer, SignerConfig};
use ed25519_dalek::SigningKey;
use interlock_client::fake_guard::{CLUSTER, FakeGuard, PATIENCE};
use interlock_client::{ApproveOutcome, Channels, Guard, LeaderClient};
use interlock_core::{Epoch, Incarnation, NodeName};
use interlock_messages::cometbft::parse_sign_vote;
use interlock_privval::{SignVoteRequest, Timestamp as WireTime, Vote};
use interlock_proto::Role;
use rig::{CHAIN, Node, Rig, prevote};
use std::path::Path;

const ALPHA: Incarnation = Incarnation([1; 16]);

fn key(seed: u8) -> Key {
    Key::in_memory(SecretKey::Ed25519(SigningKey::from_bytes(&[seed; 32])), &chain())
}

fn chain() -> ChainIdentity {
    ChainIdentity::Cometbft(ChainId::parse(CHAIN).unwrap())
}

fn vote(height: i64, block: u8, seconds: i64) -> Request {
    let vote = Vote { timestamp: Some(WireTime { seconds, nanos: 0 }), ..prevote(height, block) };
    let request = SignVoteRequest { vote: Some(vote), chain_id: CHAIN.to_owned(), ..Default::default() };
    let node = NodeName::parse("node-a").unwrap();
    Request::Vote(parse_sign_vote(&ChainId::parse(CHAIN).unwrap(), request, &node).unwrap())
}

fn intent(message: &Request) -> Intent {
    Intent::Cometbft(message.intent().clone())
}

async fn permit_for(fake: &FakeGuard, key: KeyId, message: &Request) -> Permit {
    let tls = fake.tls("alpha", Role::Signer).load().unwrap();
    let leader = LeaderClient::new(Channels::new(&fake.endpoints, &tls).unwrap());
    let guard = Guard::new(leader, CLUSTER, ALPHA, PATIENCE);
    let deadline = tokio::time::Instant::now() + PATIENCE;
    match guard.approve(key, Epoch(1), &intent(message), deadline).await {
        ApproveOutcome::Permitted(permit) => permit,
        other => panic!("{other:?}"),
    }
}

#[tokio::test]
async fn a_permit_signs_its_own_message_with_the_approved_time_and_no_other() {
    let fake = FakeGuard::start(1).await;
    let ours = key(1);
    let id = fake.add_key("val", CHAIN, ours.public_key().as_bytes(), &["alpha"], 0);
    assert_eq!(id, ours.id());
    fake.grant(id, "alpha", ALPHA);
    let message = vote(5, 1, 100);

    let permit = permit_for(&fake, id, &message).await;
    let other = vote(5, 2, 100);
    let refused = ours.sign(permit, &intent(&other), &other).await.unwrap_err();
    let (permitted, computed) = (message.intent().payload, other.intent().payload);
    assert_eq!(refused, SignError::Payload { permitted, computed });

    let permit = permit_for(&fake, id, &message).await;
    let later = vote(6, 1, 100);
    let refused = ours.sign(permit, &intent(&later), &later).await;
    assert!(matches!(refused, Err(SignError::Position { .. })));

    let permit = permit_for(&fake, id, &message).await;
    assert!(matches!(key(2).sign(permit, &intent(&message), &message).await, Err(SignError::Key { .. })));

    let permit = permit_for(&fake, id, &message).await;
    let again = vote(5, 1, 999);
    let signed = ours.sign(permit, &intent(&again), &again).await.unwrap();
    assert_eq!(signed.timestamp.seconds, 100);
    assert_eq!(signed.sign_bytes, message.sign_bytes(signed.timestamp));
    assert!(ours.public_key().verify(&signed.sign_bytes, &signed.signature));
}

#[test]
fn a_key_prints_no_secret() {
    let printed = format!("{:?}", key(7));
    for secret in [hex::encode([7; 32]), format!("{:?}", [7_u8; 32])] {
        assert!(!printed.contains(&secret), "{printed}");
    }
}

/// `[key.store]` of the example. Its device does what `mood_file` says.
fn store(slot: u8, mood_file: &Path) -> KeyPlace {
    let text = format!("kind = 'example'\nslot = {slot}\nmood_file = {mood_file:?}");
    toml::from_str(&text).unwrap()
}

#[test]
fn a_store_must_sign_before_anything_begins() {
    let directory = tempfile::tempdir().unwrap();
    let mood = directory.path().join("mood");
    let open = || Key::open(&store(1, &mood), &chain(), PATIENCE, None);
    let away = open().unwrap_err();
    assert!(matches!(&away, KeyError::Store { source: StoreError::Unavailable(_), .. }), "{away}");
    assert!(away.to_string().starts_with("the key store example, slot 1 is unusable: the device"), "{away}");
    for broken in ["refuse", "lie"] {
        std::fs::write(&mood, broken).unwrap();
        assert!(matches!(open(), Err(KeyError::Store { source: StoreError::Refused(_), .. })), "{broken}");
    }
    std::fs::write(&mood, "sign").unwrap();
    assert_eq!(open().unwrap().id(), key(1).id());
}

/// For example, a token locks itself after a few wrong PINs.
#[tokio::test]
async fn a_store_that_refused_is_not_asked_again() {
    let directory = tempfile::tempdir().unwrap();
    let mood = directory.path().join("mood");
    std::fs::write(&mood, "sign").unwrap();
    let key = Key::open(&store(1, &mood), &chain(), PATIENCE, None).unwrap();
    for what in ["refuse", "sign", "sign"] {
        std::fs::write(&mood, what).unwrap();
        let refused = key.sign_bytes(b"message").await;
        assert_eq!(refused, Err(StoreError::Refused("wrong PIN".to_owned())), "{what}");
    }
}

async fn wait_fit(rig: &Rig, id: KeyId, fit: bool) {
    let heard = |inner: &interlock_client::fake_guard::Inner| {
        let of_key = |key: &&interlock_proto::v1::KeyHealth| key.key_id == id.0;
        let mut keys = inner.sessions.values().flat_map(|(_, keys)| keys).filter(of_key).peekable();
        (keys.peek().is_some() && keys.all(|key| key.fit == fit)).then_some(())
    };
    rig.guard.wait(&format!("the key to be fit: {fit}"), heard).await;
}

#[tokio::test]
async fn a_store_that_hangs_costs_its_own_key_alone_until_it_signs_again() {
    let rig = Rig::new().await;
    let (mood, other_mood) = (rig.path("mood"), rig.path("other-mood"));
    std::fs::write(&mood, "sign").unwrap();
    std::fs::write(&other_mood, "sign").unwrap();
    let (mut node, mut other_node) = (Node::bind().await, Node::bind().await);
    let other = rig.guard.add_key("other", CHAIN, key(7).public_key().as_bytes(), &["alpha"], rig::FLOOR);
    let mut config: SignerConfig = rig.config("alpha", &node.address());
    config.timing.key_store_timeout_ms = 1_000;
    config.keys.push(config.keys[0].clone());
    config.keys[0].place = store(42, &mood);
    config.keys[1].place = store(7, &other_mood);
    config.keys[1].name = "other".parse().unwrap();
    config.keys[1].nodes[0].address = other_node.address().parse().unwrap();
    crate::enroll(&config).await.unwrap();
    let running = Signer::start(&config, None).await.unwrap();
    rig.guard.wait_sessions("alpha").await;
    for id in [rig.key_id, other] {
        rig.guard.grant(id, "alpha", running.holder().incarnation);
    }
    node.accept().await;
    other_node.accept().await;
    let first = node.vote(prevote(5, 1)).await.unwrap();
    assert!(!first.signature.is_empty());

    std::fs::write(&mood, "hang").unwrap();
    let refused = node.vote(prevote(6, 1)).await.unwrap_err();
    assert!(refused.contains("the key store did not sign"), "{refused}");
    wait_fit(&rig, rig.key_id, false).await;
    other_node.vote(prevote(5, 1)).await.unwrap();
    wait_fit(&rig, other, true).await;

    std::fs::write(&mood, "sign").unwrap();
    wait_fit(&rig, rig.key_id, true).await;
    // The permit was consumed. So the signer asks the guard cluster again, which approves the same payload again.
    let asked = rig.guard.shared.inner().asked.len();
    node.vote(prevote(6, 1)).await.unwrap();
    assert_eq!(rig.guard.shared.inner().asked.len(), asked + 1);
    assert!(node.vote(prevote(6, 2)).await.unwrap_err().contains("S7"));

    std::fs::write(&mood, "lie").unwrap();
    let refused = node.vote(prevote(7, 1)).await.unwrap_err();
    assert!(refused.contains("signed with another key"), "{refused}");
    wait_fit(&rig, rig.key_id, false).await;
    running.shutdown().await;

    // If a store is unreachable when the signer starts, the other keys still sign.
    std::fs::remove_file(&mood).unwrap();
    let running = Signer::start(&config, None).await.unwrap();
    rig.guard.wait_sessions("alpha").await;
    wait_fit(&rig, rig.key_id, false).await;
    for id in [rig.key_id, other] {
        rig.guard.grant(id, "alpha", running.holder().incarnation);
    }
    node.accept().await;
    other_node.accept().await;
    other_node.vote(prevote(7, 1)).await.unwrap();
    std::fs::write(&mood, "sign").unwrap();
    wait_fit(&rig, rig.key_id, true).await;
    node.vote(prevote(8, 1)).await.unwrap();
    running.shutdown().await;
}
