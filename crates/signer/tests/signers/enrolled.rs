//! What was signed belongs to the key. It does not depend on the name of the section, or on the guard cluster that
//! approved it.

use crate::rig::{CHAIN, FLOOR, Node, Rig, key_file, prevote, write_key_file};
use crate::states::add_to_new_cluster;
use ed25519_dalek::SigningKey;
use interlock_client::fake_guard::{CLUSTER, new_state};
use interlock_core::cometbft::{ClaimedMessage, CometbftClaim, Position, Step};
use interlock_core::{Action, Claim, ClusterId, Command, Reason};
use interlock_disk::RealDisk;
use interlock_signer::{
    EnrollError, Signer, StartError, check_start, enroll, enroll_again, read_watermark, repin,
};

const SIGNED: Position = Position { height: 7, round: 0, step: Step::Prevote };

/// Bug: with a window each, both sections signed at the same height.
#[tokio::test]
async fn two_sections_for_one_key_are_refused() {
    let rig = Rig::new().await;
    let mut config = rig.config("alpha", "unix:///nonexistent/node.sock");
    enroll(&config).await.unwrap();
    let mut second = config.keys[0].clone();
    second.name = "second".parse().unwrap();
    write_key_file(&rig.path("copy.json"), &rig.key, 0o600);
    second.place = key_file(rig.path("copy.json"));
    second.nodes[0].address = "unix:///nonexistent/other.sock".parse().unwrap();
    config.keys.push(second);
    let [first, second] = ["val", "second"].map(|name| config.state_dir.join(format!("{name}.watermark")));
    std::fs::copy(first, second).unwrap();
    for error in [check_start(&config).unwrap_err(), Signer::start(&config, None).await.unwrap_err()] {
        assert!(matches!(error, StartError::SameKey { .. }), "{error}");
        assert!(error.to_string().contains("val and second"), "{error}");
    }
    let errors = [enroll(&config).await.err(), repin(&config).await.err(), enroll_again(&config).await.err()];
    for error in errors {
        assert!(matches!(error, Some(EnrollError::Start(StartError::SameKey { .. }))), "{error:?}");
    }
}

/// Bug: under the new name, the watermark began with what the guard cluster knew. The old file of the key was ignored.
#[tokio::test]
async fn a_renamed_section_keeps_its_watermark() {
    let rig = Rig::new().await;
    let (signer, mut node) = rig.start_holder("alpha").await;
    node.vote(prevote(7, 1)).await.unwrap();
    signer.shutdown().await;
    // The guard cluster has the key under another name, and knows nothing of what it signed.
    rig.guard.shared.inner().state = new_state(CLUSTER);
    let public = rig.key.verifying_key().to_bytes();
    rig.guard.add_key("renamed", CHAIN, &public, &["alpha"], FLOOR);
    let mut config = rig.config("alpha", &node.address());
    config.keys[0].name = "renamed".parse().unwrap();
    let old = config.state_dir.join("val.watermark");
    let enrolled = enroll(&config).await.unwrap();
    assert_eq!(enrolled[0].taken_over.as_ref(), Some(&old));
    assert!(!old.exists());
    let found = read_watermark(&RealDisk, &config.state_dir.join("renamed.watermark")).unwrap();
    let Claim::Cometbft(claim) = found.claim else { panic!("{found:?}") };
    assert_eq!(claim.signed.unwrap().position, SIGNED);
    Signer::start(&config, None).await.unwrap();

    // A file that cannot be read may be the watermark of this key.
    config.keys[0].name = "again".parse().unwrap();
    std::fs::write(&old, "damaged").unwrap();
    let error = enroll(&config).await.unwrap_err().to_string();
    assert!(error.contains("val.watermark") && error.contains("move the file away"), "{error}");
}

/// Bug: one key that the new cluster did not know stopped all others. A key of which it knew less was accepted.
#[tokio::test]
async fn in_a_new_cluster_each_key_is_enrolled_or_refused_by_itself() {
    let rig = Rig::new().await;
    let (node, mut config) = (Node::bind().await, rig.config("alpha", "unix:///nonexistent/node.sock"));
    let mut add = |name: &str, seed: u8| {
        let key = SigningKey::from_bytes(&[seed; 32]);
        let file = rig.path(&format!("{name}.json"));
        write_key_file(&file, &key, 0o600);
        rig.guard.add_key(name, CHAIN, &key.verifying_key().to_bytes(), &["alpha"], FLOOR);
        let mut section = config.keys[0].clone();
        section.name = name.parse().unwrap();
        section.place = key_file(file);
        section.nodes[0].address = format!("unix:///nonexistent/{name}.sock").parse().unwrap();
        config.keys.push(section);
    };
    add("idle", 50);
    let backup = rig.guard.shared.inner().state.clone();
    add("later", 51);
    config.keys[0].nodes[0].address = node.address().parse().unwrap();
    let (signer, mut node) = (rig.start_with("alpha", &config).await, node);
    rig.grant("alpha", signer.holder().incarnation);
    node.accept().await;
    node.vote(prevote(7, 1)).await.unwrap();
    signer.shutdown().await;

    let (cluster, reason) = (ClusterId([8; 16]), Reason::parse("disks lost").unwrap());
    add_to_new_cluster(&rig.guard, &backup, cluster);
    let repinned = repin(&config).await.unwrap();
    assert_eq!(repinned.enrolled.iter().map(|key| key.key.as_str()).collect::<Vec<_>>(), ["idle"]);
    let [less, unknown] = &repinned.refused[..] else { panic!("{repinned:?}") };
    assert!(matches!(unknown, EnrollError::NotInCluster { key, .. } if key.as_str() == "later"), "{unknown}");
    let less = less.to_string();
    for part in [
        "signed height 7 round 0 prevote",
        "only floor height 4",
        r#"echo '{"height":"7","round":0,"step":2}' | interlock key import val"#,
    ] {
        assert!(less.contains(part), "{less}");
    }
    let watermark = config.state_dir.join("val.watermark");
    assert_eq!(read_watermark(&RealDisk, &watermark).unwrap().cluster, CLUSTER, "it trusts the old one");

    let signed = Some(ClaimedMessage { position: SIGNED, content: None, block: None, pending: None });
    let claim = Claim::Cometbft(CometbftClaim { floor_height: 6, signed });
    let action = Action::Import { expected_version: 1, claim, jump_confirmed: false, reason };
    let verdict = rig.guard.shared.apply(&Command { cluster, key: rig.key_id, action });
    assert!(!verdict.is_denied(), "{verdict:?}");
    let repinned = repin(&config).await.unwrap();
    assert_eq!((repinned.enrolled[0].key.as_str(), repinned.refused.len()), ("val", 1));
}
