//! Keys of chains that sign with secp256k1, from the key file to the answer that a node gets. All values come from
//! other libraries: CometBFT's own for Story, and that of go-ethereum, which Polygon's nodes use.

use crate::rig::{CHAIN, Node, Rig};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use interlock_gate::SchemeKey;
use interlock_keystores::{KeyFileError, public_half};
use interlock_privval::{
    BlockId, PartSetHeader, PubKeyRequest, PublicKeyKind, SignedMsgType, Timestamp, Vote,
    vote_extension_sign_bytes, vote_sign_bytes,
};
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

const SECRET: &str = "BQUFBQUFBQUFBQUFBQUFBQUFBQUFBQUFBQUFBQUFBQU=";

struct Expected {
    kinds: &'static [&'static str],
    address: &'static str,
    public_key: &'static str,
    /// Signature of [`vote`].
    signature: &'static str,
}

const STORY: Expected = Expected {
    kinds: &["tendermint/PrivKeySecp256k1"],
    address: "9D695474A303AC6D74D1796D3752F07895918BD2",
    public_key: "A2LAoEbazOht3QNDxtPHx5wiCLoNnJzySm0EbSHSH5D3",
    signature: "e2123bf9e1fc927de278b5e4977f13b7f15e7bf44e418d4528669b46a8f983414a21b3068463d2b21731e5933eec3aaba37e\
                7f3b38cc5c8ed749f8e9cac447b4",
};
const POLYGON: Expected = Expected {
    kinds: &[
        "cometbft/PrivKeySecp256k1eth",
        "comet/PrivKeySecp256k1Uncompressed",
        "tendermint/PrivKeySecp256k1",
    ],
    address: "D09AD14080D4B257A819A4F579B8485BE88F086C",
    public_key: "BGLAoEbazOht3QNDxtPHx5wiCLoNnJzySm0EbSHSH5D3bYP2pv8t+GZOx7gEqxNizJVAPkN00YGeCEC9iogXgA0=",
    signature: "c874cd2f9c2f2bbd774afe776022df13d12f93788faee1f19491057bbc0db67471b6351c86897a889b042cc2ae50ca00b0f7\
                828e2161ae330f61ed3e32f3255f01",
};

impl Expected {
    fn write(&self, path: &Path, kind: &str) {
        let text = serde_json::json!({
            "address": self.address,
            "pub_key": {"type": kind.replace("PrivKey", "PubKey"), "value": self.public_key},
            "priv_key": {"type": kind, "value": SECRET},
        });
        std::fs::write(path, text.to_string()).unwrap();
        std::fs::set_permissions(path, std::fs::Permissions::from_mode(0o600)).unwrap();
    }

    fn public_key(&self) -> Vec<u8> {
        STANDARD.decode(self.public_key).unwrap()
    }
}

pub(crate) fn vote() -> Vote {
    let part_set_header = PartSetHeader { total: 1, hash: vec![8; 32] };
    Vote {
        msg_type: SignedMsgType::Precommit.into(),
        height: 4711,
        round: 1,
        block_id: BlockId { hash: vec![9; 32], part_set_header },
        timestamp: Some(Timestamp { seconds: 1_700_000_000, nanos: 5 }),
        extension: b"price".to_vec(),
        ..Vote::default()
    }
}

#[test]
fn key_files_of_story_and_polygon_are_read() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("key.json");
    for expected in [STORY, POLYGON] {
        for kind in expected.kinds {
            expected.write(&path, kind);
            assert_eq!(public_half(&path).unwrap().as_bytes(), expected.public_key(), "{kind}");
        }
        let text = std::fs::read_to_string(&path).unwrap();
        std::fs::write(&path, text.replace(expected.address, &"0".repeat(40))).unwrap();
        let error = public_half(&path).unwrap_err();
        assert!(matches!(error, KeyFileError::Contradiction { part: "address", .. }), "{error}");
        std::fs::write(&path, text.replace(SECRET, "BQUF")).unwrap();
        let error = public_half(&path).unwrap_err();
        assert!(matches!(error, KeyFileError::Malformed { .. }) && !error.to_string().contains("BQUF"));
    }
}

#[tokio::test]
async fn a_node_gets_the_key_and_the_signatures_that_its_chain_accepts() {
    for expected in [STORY, POLYGON] {
        let rig = Rig::new().await;
        let public_key = expected.public_key();
        let key = rig.guard.add_key("other", CHAIN, &public_key, &["alpha"], 4_710);
        expected.write(&rig.path("key.json"), expected.kinds[0]);
        let mut node = Node::bind().await;
        let mut config = rig.config("alpha", &node.address());
        config.keys[0].name = "other".parse().unwrap();
        let running = rig.start_with("alpha", &config).await;
        rig.guard.grant(key, "alpha", running.holder().incarnation);
        node.accept().await;

        let asked = PubKeyRequest { chain_id: CHAIN.to_owned() };
        let interlock_privval::Message::PubKeyResponse(reply) =
            node.ask(interlock_privval::Message::PubKeyRequest(asked)).await
        else {
            panic!("no public key")
        };
        let is_polygon = expected.address == POLYGON.address;
        let kind = if is_polygon { PublicKeyKind::Secp256k1Uncompressed } else { PublicKeyKind::Secp256k1 };
        assert_eq!(reply.pub_key.kind, Some(kind(public_key.clone())));
        assert_eq!((reply.pub_key_type.as_str(), &reply.pub_key_bytes), ("secp256k1", &public_key));

        let signed = node.vote(vote()).await.unwrap();
        assert_eq!(hex::encode(&signed.signature), expected.signature);
        let extension = vote_extension_sign_bytes(CHAIN, &vote());
        let ours = SchemeKey::from_bytes(&public_key).unwrap();
        assert!(ours.verify(&extension, &signed.extension_signature));
        assert_eq!(ours.verify(b"", &signed.bare_extension_signature), is_polygon);

        // The worst possible request: the bytes of a vote that contradicts the one above.
        let bare_extension = vote_sign_bytes(CHAIN, &Vote { block_id: BlockId::default(), ..vote() });
        let answer = node.vote(Vote { bare_extension, ..vote() }).await;
        assert_eq!(answer.ok().map(|signed| signed.bare_extension_signature), (!is_polygon).then(Vec::new));
        running.shutdown().await;
    }
}
