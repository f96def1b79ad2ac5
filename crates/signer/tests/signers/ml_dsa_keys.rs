//! An ML-DSA-65 key, from the key file to the answer that a node gets. The expected values come from `crypto/mldsa65`
//! of CometBFT 0.40.0, for a seed of 32 fives.

use crate::rig::{CHAIN, Node, Rig};
use crate::secp256k1::vote;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use interlock_keystores::public_half;
use interlock_privval::{Message, PubKeyRequest, PublicKeyKind};
use ml_dsa::{ExpandedSigningKey, MlDsa65};
use sha2::{Digest as _, Sha256};
use std::os::unix::fs::PermissionsExt as _;

const ADDRESS: &str = "DB0229DF233110413DA2C2031249E0A28300B682";
const PRIVATE_KEY_SHA256: &str = "65b8329163b90c3074b985076dc879dbe0bec6be6f499194b76f436ef188519f";
const SIGNATURE_SHA256: &str = "44632b5037278d6417416bf0563f52d2369ad7b17cb33ef87fdbfde017705efc";
const EXTENSION_SIGNATURE_SHA256: &str = "f9ecd6097b9df8d10269091674dfe0b0e9b48b02e231da35929179c11c8280de";

#[tokio::test]
async fn a_node_gets_the_key_and_the_signatures_that_cometbft_would_make() {
    let digest = |bytes: &[u8]| hex::encode(Sha256::digest(bytes));
    #[expect(deprecated, reason = "the form of key files")]
    let private = ExpandedSigningKey::<MlDsa65>::from_seed(&[5; 32].into()).to_expanded();
    assert_eq!(digest(&private), PRIVATE_KEY_SHA256);
    let rig = Rig::new().await;
    let path = rig.path("key.json");
    let private = serde_json::json!({"type": "cometbft/PrivKeyMlDsa65", "value": STANDARD.encode(private)});
    std::fs::write(&path, serde_json::json!({"address": ADDRESS, "priv_key": private}).to_string()).unwrap();
    std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o600)).unwrap();
    let public_key = public_half(&path).unwrap().as_bytes().to_vec();
    let key = rig.guard.add_key("other", CHAIN, &public_key, &["alpha"], 4_710);
    let mut node = Node::bind().await;
    let mut config = rig.config("alpha", &node.address());
    config.keys[0].name = "other".parse().unwrap();
    let running = rig.start_with("alpha", &config).await;
    rig.guard.grant(key, "alpha", running.holder().incarnation);
    node.accept().await;

    let asked = Message::PubKeyRequest(PubKeyRequest { chain_id: CHAIN.to_owned() });
    let Message::PubKeyResponse(reply) = node.ask(asked).await else { panic!("no public key") };
    assert_eq!(reply.pub_key.kind, Some(PublicKeyKind::MlDsa65(public_key)));
    let signed = node.vote(vote()).await.unwrap();
    assert_eq!(digest(&signed.signature), SIGNATURE_SHA256);
    assert_eq!(digest(&signed.extension_signature), EXTENSION_SIGNATURE_SHA256);
    running.shutdown().await;
}
