//! Split keys: signers with one share each. As many as the threshold sign, and fewer do not.

mod new_shares;

use crate::rig::{CHAIN, FLOOR, Node, Rig, key_file, precommit, prevote, write_key_file};
use ed25519_dalek::{Signature, SigningKey};
use interlock_client::fake_guard::{Answer, Inner};
use interlock_core::{KeyId, KeyName};
use interlock_disk::RealDisk;
use interlock_gate::watermark::{read_record, share_path_of};
use interlock_privval::{Timestamp, Vote, vote_extension_sign_bytes, vote_sign_bytes};
use interlock_proto::Role;
use interlock_signer::{Signer, SignerConfig, StartError, WatermarkError, enroll};
use interlock_testkit::ports::free_port;
use interlock_testkit::wait::eventually;
use rand_core::OsRng;
use std::os::unix::fs::PermissionsExt as _;

const SIGNERS: [&str; 5] = ["alpha", "beta", "gamma", "delta", "epsilon"];

struct World {
    rig: Rig,
    whole: SigningKey,
    key: KeyId,
    ports: [u16; 5],
    threshold: u16,
    signers: &'static [&'static str],
}

impl World {
    async fn new() -> Self {
        Self::of(2, 3).await
    }

    async fn of(threshold: u16, signers: usize) -> Self {
        let rig = Rig::new().await;
        let (whole, signers) = (SigningKey::from_bytes(&[43; 32]), &SIGNERS[..signers]);
        let key = rig.guard.add_key("hub", CHAIN, &whole.verifying_key().to_bytes(), signers, FLOOR);
        let ports = [(); 5].map(|()| free_port().unwrap());
        let world = Self { rig, whole, key, ports, threshold, signers };
        world.split_for(signers);
        world
    }

    /// Splits the key again, but only these signers get their new share.
    fn split_for(&self, receivers: &[&str]) {
        let scalar = self.whole.to_scalar().to_bytes();
        let shares =
            interlock_shares::split(&scalar, self.threshold, self.signers.len(), &mut OsRng).unwrap();
        for (signer, share) in self.signers.iter().zip(shares).filter(|(name, _)| receivers.contains(name)) {
            std::fs::write(self.share(signer), share.to_text().as_bytes()).unwrap();
            std::fs::set_permissions(self.share(signer), std::fs::Permissions::from_mode(0o600)).unwrap();
        }
    }

    fn share(&self, signer: &str) -> std::path::PathBuf {
        self.rig.path(&format!("{signer}_shard.json"))
    }

    /// The configuration of a signer with one share, from its file format. Without a node, it only helps the others.
    fn config(&self, signer: &str, node: Option<&Node>) -> SignerConfig {
        let tls = self.rig.guard.tls(signer, Role::Signer);
        let (ca, cert, key) = (tls.ca.display(), tls.cert.display(), tls.key.display());
        let mut text =
            format!("state_dir = 'state-{signer}'\n[tls]\nca = '{ca}'\ncert = '{cert}'\nkey = '{key}'\n");
        for guard in &self.rig.guard.endpoints {
            text.push_str(&format!("[[guard]]\nid = {}\naddress = '{}'\n", guard.id, guard.address));
        }
        for (name, port) in self.signers.iter().zip(self.ports) {
            text.push_str(&if *name == signer {
                format!("[listen]\ncosigners = '127.0.0.1:{port}'\n")
            } else {
                format!("[[cosigner]]\nname = '{name}'\naddress = '127.0.0.1:{port}'\n")
            });
        }
        text.push_str(&format!(
            "[[key]]\nname = 'hub'\nchain_id = '{CHAIN}'\n\
             [key.store]\nkind = 'share'\nfile = '{signer}_shard.json'\nthreshold = {}\n",
            self.threshold
        ));
        if let Some(node) = node {
            text.push_str(&format!("[[key.node]]\nname = 'node-{signer}'\naddress = '{}'\n", node.address()));
        }
        text.push_str("[timing]\nanswer_deadline_ms = 4000\nhold_ms = 2000\nkey_store_timeout_ms = 3000\n");
        let mut config: SignerConfig = toml::from_str(&text).unwrap();
        config.resolve_paths(self.rig.directory.path());
        config
    }

    async fn start(&self, signer: &str, node: Option<&Node>) -> Signer {
        let config = self.config(signer, node);
        // A signer that starts again is enrolled already.
        if !config.state_dir.exists() {
            enroll(&config).await.unwrap();
        }
        let running = Signer::start(&config, Some(&self.rig.tap_path(signer))).await.unwrap();
        self.rig.guard.wait_sessions(signer).await;
        running
    }

    /// Waits until a signer reports whether it can sign with the others.
    async fn wait_fit(&self, signer: &str, fit: bool) {
        let reported = |inner: &Inner| {
            let sessions = inner.sessions.iter().filter(|((_, name), _)| name == signer);
            let mut keys = sessions.flat_map(|(_, (_, keys))| keys).peekable();
            (keys.peek().is_some() && keys.all(|key| key.fit == fit)).then_some(())
        };
        self.rig.guard.wait(&format!("{signer} to report fit: {fit}"), reported).await;
    }

    #[track_caller]
    fn verify(&self, sign_bytes: &[u8], signature: &[u8]) {
        let signature = Signature::from_slice(signature).unwrap();
        self.whole.verifying_key().verify_strict(sign_bytes, &signature).unwrap();
    }

    #[track_caller]
    fn verify_vote(&self, vote: &Vote) {
        self.verify(&vote_sign_bytes(CHAIN, vote), &vote.signature);
    }
}

#[tokio::test]
async fn any_two_of_three_signers_sign_and_one_alone_does_not() {
    let (world, mut node) = (World::new().await, Node::bind().await);
    world.rig.guard.allow_windows(world.key, 4);
    let alpha = world.start("alpha", Some(&node)).await;
    world.wait_fit("alpha", false).await;
    let beta = world.start("beta", None).await;
    let gamma = world.start("gamma", None).await;
    for signer in world.signers {
        world.wait_fit(signer, true).await;
    }
    world.rig.guard.grant(world.key, "alpha", alpha.holder().incarnation);
    node.accept().await;
    world.verify_vote(&node.vote(prevote(5, 1)).await.unwrap());
    let asked = precommit(5, 1, b"price");
    let signed = node.vote(asked.clone()).await.unwrap();
    world.verify_vote(&signed);
    world.verify(&vote_extension_sign_bytes(CHAIN, &asked), &signed.extension_signature);

    // Each of the others dies once, and the key signs on.
    drop(beta);
    world.verify_vote(&node.vote(prevote(6, 1)).await.unwrap());
    let beta = world.start("beta", None).await;
    world.wait_fit("beta", true).await;
    drop(gamma);
    world.verify_vote(&node.vote(precommit(6, 1, b"")).await.unwrap());

    drop(beta);
    let refused = node.vote(prevote(7, 1)).await.unwrap_err();
    assert!(refused.contains("too few cosigners answer"), "{refused}");
    world.wait_fit("alpha", false).await;
    let _gamma = world.start("gamma", None).await;
    world.wait_fit("alpha", true).await;
    assert!(node.vote(prevote(7, 2)).await.unwrap_err().contains("S7"), "another block");
    world.verify_vote(&node.vote(prevote(7, 1)).await.unwrap());
    assert!(world.rig.guard.shared.inner().reserved.is_empty(), "a split key has no reserved window");
    alpha.shutdown().await;
}

#[tokio::test]
async fn a_key_uses_only_its_own_cosigners_and_a_reload_moves_them() {
    let (world, mut node) = (World::new().await, Node::bind().await);
    let _beta = world.start("beta", None).await;
    let mut config = world.config("alpha", Some(&node));
    config.keys[0].cosigners = config.cosigners.clone();
    let right = config.keys.clone();
    config.keys[0].cosigners[0].address = format!("127.0.0.1:{}", world.ports[4]);
    enroll(&config).await.unwrap();
    let mut alpha = Signer::start(&config, None).await.unwrap();
    world.wait_fit("beta", true).await;
    world.wait_fit("alpha", false).await;

    assert!(alpha.reload(&right).await.is_empty());
    world.wait_fit("alpha", true).await;
    world.rig.guard.grant(world.key, "alpha", alpha.holder().incarnation);
    node.accept().await;
    world.verify_vote(&node.vote(prevote(5, 1)).await.unwrap());

    config.keys[0].cosigners[0].name = "delta".parse().unwrap();
    assert!(alpha.reload(&config.keys).await[0].1.to_string().contains("restart needed"));
    alpha.shutdown().await;
}

#[tokio::test]
async fn a_standby_signs_the_same_vote_with_the_old_holder_as_its_cosigner() {
    let (world, mut node, mut other) = (World::new().await, Node::bind().await, Node::bind().await);
    let alpha = world.start("alpha", Some(&node)).await;
    let beta = world.start("beta", Some(&other)).await;
    world.wait_fit("alpha", true).await;
    world.wait_fit("beta", true).await;
    world.rig.guard.grant(world.key, "alpha", alpha.holder().incarnation);
    node.accept().await;
    other.accept().await;
    let first = node.vote(prevote(5, 1)).await.unwrap();
    world.rig.guard.grant(world.key, "beta", beta.holder().incarnation);
    let later = Vote { timestamp: Some(Timestamp { seconds: 1_800_000_000, nanos: 0 }), ..prevote(5, 1) };
    let second = other.vote(later).await.unwrap();
    assert_eq!(second.timestamp, first.timestamp, "the time of the first approval");
    world.verify_vote(&second);
    assert!(other.vote(prevote(5, 2)).await.is_err());
    world.verify_vote(&other.vote(prevote(6, 1)).await.unwrap());
}

/// The guard cluster approves, but the holder gets no answer.
#[tokio::test]
async fn a_cosigner_is_asked_with_the_approval_but_the_share_of_the_holder_waits_for_its_permit() {
    let (world, mut node) = (World::new().await, Node::bind().await);
    let mut config = world.config("alpha", Some(&node));
    config.timing.attempt_timeout_ms = config.timing.answer_deadline_ms;
    enroll(&config).await.unwrap();
    let alpha = Signer::start(&config, None).await.unwrap();
    let _beta = world.start("beta", None).await;
    world.wait_fit("alpha", true).await;
    world.rig.guard.grant(world.key, "alpha", alpha.holder().incarnation);
    node.accept().await;
    world.verify_vote(&node.vote(prevote(5, 1)).await.unwrap());

    let given_at = |signer: &str| {
        let path = share_path_of(&world.config(signer, None).state_dir, &KeyName::parse("hub").unwrap());
        Some(read_record(&RealDisk, &path).ok()?.newest?.position.height)
    };
    world.rig.guard.script(1, Answer::Hang { commit: true });
    let has_given = async || given_at("beta").filter(|height| *height == 6).ok_or("an older height");
    tokio::select! {
        answer = node.vote(precommit(6, 1, b"price")) => panic!("beta was not asked before {answer:?}"),
        _ = eventually("the part of beta", has_given) => assert_eq!(given_at("alpha"), Some(5)),
    }
}

#[tokio::test]
async fn a_signer_of_the_whole_key_enrolls_again_for_its_share() {
    let (world, node) = (World::new().await, Node::bind().await);
    let split = world.config("alpha", Some(&node));
    let mut whole = split.clone();
    whole.cosigners.clear();
    whole.listen.cosigners = None;
    write_key_file(&world.rig.path("whole.json"), &world.whole, 0o600);
    whole.keys[0].place = key_file(world.rig.path("whole.json"));
    enroll(&whole).await.unwrap();
    let error = Signer::start(&split, None).await.unwrap_err();
    assert!(matches!(error, StartError::Watermark(WatermarkError::Missing { .. })), "{error}");
    enroll(&split).await.unwrap();
    Signer::start(&split, None).await.unwrap().shutdown().await;
    assert!(enroll(&split).await.unwrap_err().to_string().contains("already has a local watermark"));
}

#[tokio::test]
async fn any_three_of_five_signers_sign_and_two_do_not() {
    let (world, mut node) = (World::of(3, 5).await, Node::bind().await);
    let alpha = world.start("alpha", Some(&node)).await;
    let mut height = FLOOR as i64;
    for pair in interlock_shares::sets_of(&SIGNERS[1..], 2) {
        let running = (world.start(pair[0], None).await, world.start(pair[1], None).await);
        world.wait_fit("alpha", true).await;
        if height == FLOOR as i64 {
            world.rig.guard.grant(world.key, "alpha", alpha.holder().incarnation);
            node.accept().await;
        }
        height += 1;
        let asked = precommit(height, 1, b"price");
        let signed = node.vote(asked.clone()).await.unwrap();
        world.verify_vote(&signed);
        world.verify(&vote_extension_sign_bytes(CHAIN, &asked), &signed.extension_signature);
        running.0.shutdown().await;
        if pair == [&"delta", &"epsilon"] {
            let refused = node.vote(prevote(height + 1, 1)).await.unwrap_err();
            assert!(refused.contains("too few cosigners answer"), "{refused}");
        }
        running.1.shutdown().await;
    }
}

/// A signer in the middle of a set, or at its end, has a share of another split.
#[tokio::test]
async fn a_wrong_share_stops_no_signature_and_is_in_none() {
    let (world, mut node) = (World::of(3, 5).await, Node::bind().await);
    world.split_for(&["gamma"]);
    let alpha = world.start("alpha", Some(&node)).await;
    let _others = (world.start("beta", None).await, world.start("gamma", None).await);
    let delta = world.start("delta", None).await;
    world.wait_fit("alpha", true).await;
    world.rig.guard.grant(world.key, "alpha", alpha.holder().incarnation);
    node.accept().await;
    for height in 5..10 {
        world.verify_vote(&node.vote(prevote(height, 1)).await.unwrap());
    }
    delta.shutdown().await;
    let refused = node.vote(prevote(10, 1)).await.unwrap_err();
    assert!(refused.contains("too few cosigners answer"), "{refused}");
}

#[tokio::test]
async fn an_idle_signer_reports_which_cosigner_has_a_wrong_share() {
    use interlock_proto::v1::ShareAnswer::{Invalid, Valid};
    let world = World::new().await;
    world.split_for(&["gamma"]);
    let _others = (world.start("beta", None).await, world.start("gamma", None).await);
    let _alpha = world.start("alpha", None).await;
    let is_named = |inner: &Inner| {
        let cosigners = inner.reports.get("alpha")?.keys.first()?.cosigners.iter();
        let answers = cosigners.map(|cosigner| (cosigner.signer.as_str(), cosigner.answer()));
        answers.eq([("beta", Valid), ("gamma", Invalid)]).then_some(())
    };
    world.rig.guard.wait("a report of the wrong share", is_named).await;
}
