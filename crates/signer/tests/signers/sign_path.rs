//! Requests of a node, over the real protocol, with the real approval rules.

use crate::rig::{CHAIN, FLOOR, Node, Rig, precommit, prevote, proposal};
use interlock_client::fake_guard::{Answer, Inner};
use interlock_core::Incarnation;
use interlock_privval::{
    Message, PingRequest, PubKeyRequest, PublicKeyKind, SignVoteRequest, Timestamp, Vote,
    proposal_sign_bytes, vote_extension_sign_bytes, vote_sign_bytes,
};
use interlock_signer::{Signer, Undecided};
use interlock_testkit::wait::eventually;
use std::time::{Duration, Instant};

#[tokio::test]
async fn proposals_and_votes_are_signed_and_recorded() {
    let rig = Rig::new().await;
    let (_signer, mut node) = rig.start_holder("alpha").await;

    let asked = proposal(5, 1);
    let signed = node.proposal(asked.clone()).await.unwrap();
    rig.verify(&proposal_sign_bytes(CHAIN, &asked), &signed.signature);

    let asked = prevote(5, 1);
    let signed = node.vote(asked.clone()).await.unwrap();
    rig.verify(&vote_sign_bytes(CHAIN, &asked), &signed.signature);
    assert!(signed.extension_signature.is_empty(), "a node panics on one");

    let asked = precommit(5, 1, b"extension");
    let signed = node.vote(asked.clone()).await.unwrap();
    rig.verify(&vote_sign_bytes(CHAIN, &asked), &signed.signature);
    rig.verify(&vote_extension_sign_bytes(CHAIN, &asked), &signed.extension_signature);

    let kinds: Vec<_> = rig.tap("alpha").iter().map(|line| line["kind"].clone()).collect();
    assert_eq!(kinds, ["proposal", "vote", "vote", "extension"]);
    let last = &rig.tap("alpha")[2];
    assert_eq!(last["sign_bytes"], hex::encode(vote_sign_bytes(CHAIN, &asked)));
    assert_eq!(last["signature"], hex::encode(&signed.signature));
    assert_eq!((last["signer"].as_str(), last["height"].as_u64()), (Some("alpha"), Some(5)));
}

#[tokio::test]
async fn an_empty_extension_is_signed_too_and_nil_votes_have_none() {
    let rig = Rig::new().await;
    let (_signer, mut node) = rig.start_holder("alpha").await;
    let asked = precommit(5, 1, b"");
    let signed = node.vote(asked.clone()).await.unwrap();
    rig.verify(&vote_extension_sign_bytes(CHAIN, &asked), &signed.extension_signature);

    let nil = Vote { block_id: Default::default(), ..precommit(6, 1, b"") };
    let signed = node.vote(nil.clone()).await.unwrap();
    rig.verify(&vote_sign_bytes(CHAIN, &nil), &signed.signature);
    assert!(signed.extension_signature.is_empty());
}

#[tokio::test]
async fn a_repeat_with_another_time_gives_the_same_bytes() {
    let rig = Rig::new().await;
    let (_signer, mut node) = rig.start_holder("alpha").await;
    let first = node.vote(prevote(5, 1)).await.unwrap();
    let mut later = prevote(5, 1);
    later.timestamp = Some(Timestamp { seconds: 1_700_000_009, nanos: 0 });
    let second = node.vote(later).await.unwrap();
    assert_eq!(first.timestamp, second.timestamp);
    assert_eq!(first.signature, second.signature);
    assert_eq!(rig.tap("alpha")[0]["sign_bytes"], rig.tap("alpha")[1]["sign_bytes"]);
}

#[tokio::test]
async fn a_double_sign_and_a_step_back_are_refused_by_the_second_veto() {
    let rig = Rig::new().await;
    let (_signer, mut node) = rig.start_holder("alpha").await;
    node.vote(prevote(6, 1)).await.unwrap();
    let asked_of_guard = rig.guard.shared.inner().asked.len();

    let error = node.vote(prevote(6, 2)).await.unwrap_err();
    assert!(error.starts_with("S7 local watermark: double sign"), "{error}");
    let error = node.vote(prevote(5, 1)).await.unwrap_err();
    assert!(error.starts_with("S7 local watermark: height 5 round 0 prevote is below"), "{error}");
    let error = node.proposal(proposal(6, 1)).await.unwrap_err();
    assert!(error.contains("is below height 6"), "{error}");
    assert_eq!(rig.guard.shared.inner().asked.len(), asked_of_guard, "the guard was not even asked");
    node.vote(prevote(7, 1)).await.unwrap();
}

#[tokio::test]
async fn the_guard_refuses_what_the_local_watermark_cannot_know() {
    let rig = Rig::new().await;
    let beta_node = Node::bind().await;
    let beta = rig.start("beta", &beta_node.address()).await;
    let (_alpha, mut alpha_node) = rig.start_holder("alpha").await;
    alpha_node.vote(precommit(5, 1, b"")).await.unwrap();

    rig.grant("beta", beta.holder().incarnation);
    let mut beta_node = beta_node;
    beta_node.accept().await;
    let error = beta_node.vote(precommit(5, 2, b"")).await.unwrap_err();
    assert!(error.starts_with("R11 NoConflict: double sign"), "{error}");
    let error = beta_node.vote(prevote(5, 2)).await.unwrap_err();
    assert!(error.starts_with("R10 NoRegression"), "{error}");
    // These refusals were final, so none of them left a mark.
    let repeat = beta_node.vote(precommit(5, 1, b"")).await.unwrap();
    assert_eq!(hex::encode(repeat.signature), rig.tap("alpha")[0]["signature"]);
    let error = beta_node.vote(prevote(FLOOR as i64, 1)).await.unwrap_err();
    assert!(error.starts_with("S7"), "{error}");
}

#[tokio::test]
async fn a_standby_holds_a_request_and_signs_it_on_a_grant() {
    let rig = Rig::new().await;
    let mut node = Node::bind().await;
    let beta = rig.start("beta", &node.address()).await;
    rig.grant("alpha", Incarnation([9; 16]));
    node.accept().await;
    let granting = async {
        // Once a heartbeat reports the request, the request is on its way.
        rig.guard
            .wait("the request", |inner| {
                let heard =
                    |keys: &[interlock_proto::v1::KeyHealth]| keys.iter().any(|key| key.asked.is_some());
                inner.sessions.values().any(|(_, keys)| heard(keys)).then_some(())
            })
            .await;
        rig.grant("beta", beta.holder().incarnation);
    };
    let (signed, ()) = tokio::join!(node.vote(prevote(5, 1)), granting);
    rig.verify(&vote_sign_bytes(CHAIN, &prevote(5, 1)), &signed.unwrap().signature);
}

/// Bug: the node of a standby logged an error for every vote.
#[tokio::test]
async fn a_standby_passes_on_what_the_holder_signed_and_signs_nothing() {
    let rig = Rig::new().await;
    let mut beta_node = Node::bind().await;
    let _beta = rig.start("beta", &beta_node.address()).await;
    let (_alpha, mut alpha_node) = rig.start_holder("alpha").await;
    beta_node.accept().await;
    let later = Some(Timestamp { seconds: 1_700_000_009, nanos: 0 });

    // The node asks before the holder signs, and after it.
    let early = Vote { timestamp: later, ..prevote(5, 1) };
    let (holders, passed_on) = tokio::join!(alpha_node.vote(prevote(5, 1)), beta_node.vote(early));
    assert_eq!(passed_on.unwrap(), holders.unwrap());
    let holders = alpha_node.vote(precommit(5, 1, b"price")).await.unwrap();
    let passed_on = beta_node.vote(Vote { timestamp: later, ..precommit(5, 1, b"price") }).await.unwrap();
    assert_eq!(passed_on, holders);

    // A standby still passes on what was signed before the freeze.
    alpha_node.vote(prevote(6, 1)).await.unwrap();
    rig.wait_for_signature(6).await;
    rig.guard.freeze(rig.key_id);
    beta_node.vote(prevote(6, 1)).await.unwrap();
    // A standby learns of the freeze a moment later.
    eventually("a refusal by R3", async || {
        let error = beta_node.vote(prevote(6, 2)).await.unwrap_err();
        if error.starts_with("R3 KeyActive") { Ok(()) } else { Err(error) }
    })
    .await;

    assert!(rig.tap("beta").is_empty());
    let inner = rig.guard.shared.inner();
    let of_beta = inner.sessions.iter().filter(|((_, signer), _)| signer == "beta");
    assert!(of_beta.flat_map(|(_, (_, keys))| keys).all(|key| key.signed.is_none()), "it signed nothing");
    assert_eq!(inner.asked.len(), 3, "it asked for no approval");
}

/// The signature is available, but this signer itself has signed a later position since then.
#[tokio::test]
async fn a_standby_passes_on_nothing_that_its_own_watermark_refuses() {
    let rig = Rig::new().await;
    let mut beta_node = Node::bind().await;
    let beta = rig.start("beta", &beta_node.address()).await;
    let (alpha, mut alpha_node) = rig.start_holder("alpha").await;
    beta_node.accept().await;
    alpha_node.vote(prevote(5, 1)).await.unwrap();
    // Guard nodes accept signatures only from the holder.
    rig.wait_for_signature(5).await;
    rig.grant("beta", beta.holder().incarnation);
    beta_node.vote(prevote(6, 1)).await.unwrap();
    rig.grant("alpha", alpha.holder().incarnation);
    // Beta is a standby again, and knows it.
    let (holders, passed_on) = tokio::join!(alpha_node.vote(prevote(7, 1)), beta_node.vote(prevote(7, 1)));
    assert_eq!(passed_on.unwrap(), holders.unwrap());
    let error = beta_node.vote(prevote(5, 1)).await.unwrap_err();
    assert!(error.contains("S7"), "{error}");
}

#[tokio::test]
async fn a_standby_refuses_after_the_hold_and_names_the_holder() {
    let rig = Rig::new().await;
    let mut node = Node::bind().await;
    let mut config = rig.config("beta", &node.address());
    config.timing.hold_ms = 300;
    let _beta = rig.start_with("beta", &config).await;
    rig.grant("alpha", Incarnation([9; 16]));
    node.accept().await;
    let started = Instant::now();
    let error = node.vote(prevote(5, 1)).await.unwrap_err();
    assert!(error.starts_with("R4 HolderMatches: alpha/09090909 holds the lease (lease epoch 1)"), "{error}");
    assert!(started.elapsed() >= Duration::from_millis(300));
    assert!(rig.tap("beta").is_empty());
    assert!(rig.guard.shared.inner().asked.is_empty());
}

#[tokio::test]
async fn an_unknown_outcome_never_signs_and_stays_in_force() {
    let rig = Rig::new().await;
    let (_signer, mut node) = rig.start_holder("alpha").await;
    rig.guard.script(1, Answer::Cut { commit: true });
    rig.guard.set_leader(None);
    let started = Instant::now();
    let error = node.vote(prevote(5, 1)).await.unwrap_err();
    assert!(error.contains("unknown"), "{error}");
    assert!(started.elapsed() < Duration::from_millis(4_900), "answered before the node gives up");
    assert!(rig.tap("alpha").is_empty());

    rig.guard.set_leader(Some(1));
    let error = node.vote(prevote(5, 2)).await.unwrap_err();
    assert!(error.starts_with("S7 local watermark: double sign"), "{error}");
    node.vote(prevote(5, 1)).await.unwrap();
    assert_eq!(rig.tap("alpha").len(), 1);
}

#[tokio::test]
async fn a_denial_after_a_lost_attempt_keeps_the_mark() {
    let rig = Rig::new().await;
    let (_signer, mut node) = rig.start_holder("alpha").await;
    rig.guard.script(1, Answer::Cut { commit: false });
    rig.guard.script(2, Answer::Deny);
    let error = node.vote(prevote(6, 1)).await.unwrap_err();
    assert!(error.contains("one attempt had an unknown outcome, then R10"), "{error}");
    let error = node.vote(prevote(6, 2)).await.unwrap_err();
    assert!(error.starts_with("S7 local watermark: double sign"), "{error}");
    node.vote(prevote(6, 1)).await.unwrap();
}

/// A mark at such a height would refuse every real height permanently.
#[tokio::test]
async fn an_absurd_height_of_unknown_outcome_leaves_no_mark_here_or_on_disk() {
    let rig = Rig::new().await;
    let (signer, mut node) = rig.start_holder("alpha").await;
    for height in 5..=6 {
        rig.guard.script(1, Answer::Cut { commit: false });
        let error = node.vote(prevote(1_000_000_000_000_000, 1)).await.unwrap_err();
        assert!(error.contains("one attempt had an unknown outcome, then R13"), "{error}");
        node.vote(prevote(height, 1)).await.unwrap();
    }
    rig.guard.script(1, Answer::Cut { commit: false });
    node.vote(prevote(1_000_000_000_000_000, 1)).await.unwrap_err();
    signer.shutdown().await;

    let config = rig.config("alpha", &node.address());
    let signer = Signer::start(&config, Some(&rig.tap_path("alpha"))).await.unwrap();
    rig.grant("alpha", signer.holder().incarnation);
    node.accept().await;
    node.vote(prevote(7, 1)).await.unwrap();
    // An approved message is signed and marked, at any distance.
    node.vote(prevote(5_000, 1)).await.unwrap();
    drop(signer);
    let signer = Signer::start(&config, Some(&rig.tap_path("alpha"))).await.unwrap();
    rig.grant("alpha", signer.holder().incarnation);
    node.accept().await;
    let error = node.vote(prevote(5_000, 2)).await.unwrap_err();
    assert!(error.starts_with("S7 local watermark: double sign"), "{error}");
}

#[tokio::test]
async fn a_definite_denial_leaves_no_mark() {
    let rig = Rig::new().await;
    let (_signer, mut node) = rig.start_holder("alpha").await;
    rig.guard.script(1, Answer::Deny);
    let error = node.vote(prevote(6, 1)).await.unwrap_err();
    assert!(error.starts_with("R10 "), "{error}");
    node.vote(prevote(6, 2)).await.unwrap();
}

#[tokio::test]
async fn a_frozen_key_signs_nothing() {
    let rig = Rig::new().await;
    let (_signer, mut node) = rig.start_holder("alpha").await;
    rig.guard.freeze(rig.key_id);
    let error = node.vote(prevote(5, 1)).await.unwrap_err();
    assert!(error.starts_with("R3 KeyActive"), "{error}");
    assert!(rig.tap("alpha").is_empty());
}

#[tokio::test]
async fn an_unavailable_guard_refuses_and_leaves_no_mark() {
    let rig = Rig::new().await;
    let (_signer, mut node) = rig.start_holder("alpha").await;
    node.vote(prevote(5, 1)).await.unwrap();
    rig.guard.set_leader(None);
    let error = node.vote(prevote(6, 1)).await.unwrap_err();
    assert!(error.starts_with("guard cluster unavailable"), "{error}");
    rig.guard.set_leader(Some(2));
    node.vote(prevote(6, 2)).await.unwrap();
}

/// Bug: a refusal is final. If the signer closes the connection instead, its node loses one of 50 attempts. So a chain
/// that needs this key stopped after the guard cluster had been away for half a minute.
#[tokio::test]
async fn a_request_that_nobody_decides_is_held_while_its_node_waits_when_the_key_says_so() {
    /// More attempts than a signer makes before one answer is due.
    const MANY_ATTEMPTS: usize = 60;
    let (rig, mut node) = (Rig::new().await, Node::bind().await);
    let mut config = rig.config("alpha", &node.address());
    config.keys[0].undecided = Undecided::AskAgain;
    (config.timing.hold_ms, config.timing.attempt_timeout_ms) = (100, 200);
    config.timing.answer_deadline_ms = 200;
    let signer = rig.start_with("alpha", &config).await;
    rig.grant("alpha", signer.holder().incarnation);
    node.accept().await;
    node.vote(prevote(5, 1)).await.unwrap();
    let ask = |height| {
        let vote = SignVoteRequest {
            vote: Some(prevote(height, 1)),
            chain_id: CHAIN.to_owned(),
            ..Default::default()
        };
        Message::SignVoteRequest(vote)
    };

    rig.guard.set_leader(None);
    let asked = rig.guard.shared.inner().asked.len();
    node.send(ask(6)).await;
    let many = |inner: &Inner| (inner.asked.len() > asked + MANY_ATTEMPTS).then_some(());
    rig.guard.wait("many attempts", many).await;
    rig.guard.set_leader(Some(2));
    let Message::SignedVoteResponse(reply) = node.receive().await else { panic!("not a vote") };
    assert_eq!((reply.error, reply.vote.height), (None, 6));
    let conflict = node.vote(prevote(6, 2)).await;
    assert!(conflict.is_err(), "what is decided is refused for good");

    rig.guard.set_leader(None);
    node.send(ask(7)).await;
    node.hang_up();
    node.accept().await;
    rig.guard.set_leader(Some(2));
    node.vote(prevote(7, 1)).await.unwrap();

    rig.guard.set_leader(None);
    node.send(ask(8)).await;
    tokio::join!(signer.shutdown(), node.lost());
    assert_eq!(rig.tap("alpha").len(), 3);
}

/// Bug: the new process refused permanently, because "the holder" had signed. CometBFT's own signer would sign again.
#[tokio::test]
async fn a_vote_that_is_asked_for_again_after_a_crash_gets_the_same_signature_and_no_other_does() {
    let rig = Rig::new().await;
    // Restarted nodes cannot send the signature to the new process, so it signs again.
    rig.guard.shared.inner().withholds_signatures = true;
    let (alpha, mut node) = rig.start_holder("alpha").await;
    let first = node.vote(prevote(5, 1)).await.unwrap();
    let reported = |inner: &Inner| (!inner.signed.is_empty()).then_some(());
    rig.guard.wait("the signature to be reported", reported).await;
    drop(alpha);

    let config = rig.config("alpha", &node.address());
    let alpha = Signer::start(&config, Some(&rig.tap_path("alpha"))).await.unwrap();
    node.accept().await;
    let granting = async {
        let waits = |inner: &Inner| {
            let mut keys = inner.sessions.values().flat_map(|(_, keys)| keys);
            keys.any(|key| key.waiting.is_some()).then_some(())
        };
        rig.guard.wait("the request to wait", waits).await;
        rig.grant("alpha", alpha.holder().incarnation);
    };
    let later = Vote { timestamp: Some(Timestamp { seconds: 1_700_000_009, nanos: 0 }), ..prevote(5, 1) };
    let (again, ()) = tokio::join!(node.vote(later), granting);
    let again = again.unwrap();
    assert_eq!((again.signature, again.timestamp), (first.signature, first.timestamp));
    let error = node.vote(prevote(5, 2)).await.unwrap_err();
    assert!(error.starts_with("S7 local watermark: double sign"), "{error}");
}

#[tokio::test]
async fn a_wrong_echo_signs_nothing() {
    let rig = Rig::new().await;
    let (_signer, mut node) = rig.start_holder("alpha").await;
    rig.guard.script(1, Answer::Change(|approved| approved.payload = vec![9; 32]));
    let error = node.vote(prevote(5, 1)).await.unwrap_err();
    assert!(error.contains("payload"), "{error}");
    assert!(rig.tap("alpha").is_empty());
}

#[tokio::test]
async fn a_paused_leader_costs_one_attempt_and_not_the_vote() {
    let rig = Rig::new().await;
    let (_signer, mut node) = rig.start_holder("alpha").await;
    rig.guard.script(1, Answer::Hang { commit: false });
    let voting = node.vote(prevote(5, 1));
    let electing = async {
        rig.guard.wait("the attempt", |inner| (!inner.asked.is_empty()).then_some(())).await;
        rig.guard.set_leader(Some(3));
    };
    let (signed, ()) = tokio::join!(voting, electing);
    signed.unwrap();
}

#[tokio::test]
async fn wrong_chains_and_malformed_requests_get_the_protocols_own_error() {
    let rig = Rig::new().await;
    let (_signer, mut node) = rig.start_holder("alpha").await;
    let request = PubKeyRequest { chain_id: "chain-2".to_owned() };
    let Message::PubKeyResponse(reply) = node.ask(Message::PubKeyRequest(request)).await else { panic!() };
    let error = reply.error.unwrap().description;
    assert!(error.contains("chain-2") && error.contains(CHAIN), "{error}");
    assert_eq!(reply.pub_key.kind, None);

    let request = interlock_privval::SignVoteRequest {
        vote: Some(prevote(5, 1)),
        chain_id: "chain-2".to_owned(),
        ..Default::default()
    };
    let Message::SignedVoteResponse(reply) = node.ask(Message::SignVoteRequest(request)).await else {
        panic!()
    };
    let error = reply.error.unwrap().description;
    assert!(error.contains("chain-2") && error.contains(CHAIN), "{error}");

    let mut wrong_step = prevote(5, 1);
    wrong_step.msg_type = 32;
    assert!(node.vote(wrong_step).await.unwrap_err().contains("type 32"));
    assert!(node.vote(prevote(-5, 1)).await.unwrap_err().contains("height -5"));
    let nothing =
        interlock_privval::SignVoteRequest { vote: None, chain_id: CHAIN.to_owned(), ..Default::default() };
    let Message::SignedVoteResponse(reply) = node.ask(Message::SignVoteRequest(nothing)).await else {
        panic!()
    };
    assert!(reply.error.is_some());

    // The bytes of a vote are signed only for a vote request.
    let value = interlock_privval::vote_sign_bytes(CHAIN, &prevote(5, 2));
    let request = interlock_privval::SignBytesRequest { value, ..Default::default() };
    let Message::SignBytesResponse(reply) = node.ask(Message::SignBytesRequest(request)).await else {
        panic!()
    };
    assert!(reply.signature.is_empty() && reply.error.unwrap().description.contains("refused"));
    assert!(rig.tap("alpha").is_empty());
    node.vote(prevote(5, 1)).await.unwrap();
}

#[tokio::test]
async fn raw_bytes_are_signed_by_each_signer_and_are_never_a_vote() {
    let rig = Rig::new().await;
    let (signer, mut node) = rig.start_holder("alpha").await;
    let mut standby_node = Node::bind().await;
    let _standby = rig.start("beta", &standby_node.address()).await;
    standby_node.accept().await;
    node.vote(prevote(5, 1)).await.unwrap();

    // The worst possible request: the bytes of a vote that contradicts the one above.
    let forbidden = interlock_privval::vote_sign_bytes(CHAIN, &prevote(5, 2));
    let request = interlock_privval::SignBytesRequest {
        value: CHAIN.into(),
        raw_bytes: forbidden.clone(),
        unique_id: b"compact-block".to_vec(),
    };
    let ask = Message::SignBytesRequest(request.clone());
    let Message::SignBytesResponse(reply) = node.ask(ask.clone()).await else { panic!() };
    assert_eq!(reply.error, None);
    let signed = interlock_privval::raw_bytes_sign_bytes(&request);
    rig.verify(&signed, &reply.signature);
    let signature = ed25519_dalek::Signature::from_slice(&reply.signature).unwrap();
    assert!(rig.key.verifying_key().verify_strict(&forbidden, &signature).is_err());
    let tapped = rig.tap("alpha").pop().unwrap();
    assert_eq!((&tapped["kind"], tapped.get("height")), (&"raw_bytes".into(), None));
    assert_eq!(tapped["sign_bytes"], hex::encode(&signed));
    let asked = rig.guard.wait("the vote", |inner| Some(inner.asked.len())).await;
    assert_eq!(asked, 1, "nothing to approve");

    // The Fibre server of Celestia stays with one node. After its refused vote, the standby knows the key.
    standby_node.vote(prevote(5, 2)).await.unwrap_err();
    let Message::SignBytesResponse(reply) = standby_node.ask(ask.clone()).await else { panic!() };
    rig.verify(&signed, &reply.signature);
    assert_eq!(rig.tap("beta").len(), 1);
    // No watermark moved.
    node.vote(precommit(5, 1, b"")).await.unwrap();
    drop(signer);
}

#[tokio::test]
async fn pings_and_public_keys_are_answered_without_the_guard() {
    let rig = Rig::new().await;
    let (_signer, mut node) = rig.start_holder("alpha").await;
    (1..=3).for_each(|id| rig.guard.set_up(id, false));
    let started = Instant::now();
    let pong = node.ask(Message::PingRequest(PingRequest {})).await;
    assert!(matches!(pong, Message::PingResponse(_)));
    let request = PubKeyRequest { chain_id: CHAIN.to_owned() };
    let Message::PubKeyResponse(reply) = node.ask(Message::PubKeyRequest(request)).await else { panic!() };
    let public = rig.key.verifying_key().to_bytes().to_vec();
    assert_eq!((reply.pub_key_type.as_str(), &reply.pub_key_bytes), ("ed25519", &public));
    assert_eq!(reply.pub_key.kind, Some(PublicKeyKind::Ed25519(public)));
    assert!(started.elapsed() < Duration::from_millis(3_000));
}
