//! A key store that is slow, broken or wrong affects only its own key.

use crate::rig::{self, CHAIN, Node, Rig, prevote};
use crate::vault;
use ed25519_dalek::SigningKey;
use interlock_core::KeyId;
use interlock_signer::{Signer, SignerConfig};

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
    let vaults = [vault::start(42, &mood), vault::start(7, &other_mood)];
    let other_key = SigningKey::from_bytes(&[7; 32]).verifying_key();
    let other = rig.guard.add_key("other", CHAIN, other_key.as_bytes(), &["alpha"], rig::FLOOR);
    let mut config: SignerConfig = rig.config("alpha", &node.address());
    config.timing.key_store_timeout_ms = 1_000;
    config.keys.push(config.keys[0].clone());
    config.keys[0].place = vault::place(&vaults[0], &rig.path("token"));
    config.keys[1].place = vault::place(&vaults[1], &rig.path("token"));
    config.keys[1].name = "other".parse().unwrap();
    config.keys[1].nodes[0].address = other_node.address().parse().unwrap();
    interlock_signer::enroll(&config).await.unwrap();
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
