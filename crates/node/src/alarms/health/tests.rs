//! The facts that a real node gathers, and the alarms that it makes of problems.

use super::*;
use crate::placement::testing::{acquire, holder, intent, position, report};
use crate::sessions::KeyReport;
use crate::sessions::witnessed;
use crate::test_services::LoneNode;
use interlock_core::command::AddKey;
use interlock_core::generic::GenericClaim;
use interlock_core::{Action, ChainIdentity, Claim, Epoch, Policy};
use interlock_disk::SimDisk;
use interlock_health::{ForkReport, Refusals, SignerReport};
use std::path::Path;
use std::time::Duration;

/// A leader with one key. Alpha holds its lease, and beta is a standby.
async fn with_key() -> (LoneNode, KeyId) {
    let node = LoneNode::leader().await;
    let key = node.add_keys(1, Policy::default()).await[0];
    node.apply(key, acquire(&holder("alpha", 1))).await;
    for name in ["alpha", "beta"] {
        node.connect(&holder(name, 1), &[key], report(Some(9)));
    }
    (node, key)
}

fn problems_at(node: &LoneNode, key: KeyId, now: Instant) -> Vec<Problem> {
    let mut found = Vec::new();
    KeyLook::new(&node.health, Viewpoint::Leader).check_at(now, &[key], |_, health| found = health.problems);
    found
}

#[tokio::test]
async fn the_heartbeats_of_the_signers_are_the_facts() {
    let (node, key) = with_key().await;
    let well = KeyReport { key, ..report(Some(9)) };
    let unfit = KeyReport { fit: false, ..well };
    for (own, standby, expected) in [
        (well, well, &[][..]),
        (well, unfit, &[Kind::NoStandby]),
        (unfit, unfit, &[Kind::HolderUnfit, Kind::NoStandby]),
        (KeyReport { catching_up: true, ..well }, well, &[Kind::HolderCatchingUp]),
        (KeyReport { chain_height: Some(20), signed: Some(position(9)), ..well }, well, &[Kind::NotVoting]),
    ] {
        let now = Instant::now();
        node.sessions.heard(&holder("alpha", 1), 1, &[own], now);
        node.sessions.heard(&holder("beta", 1), 1, &[standby], now);
        let kinds: Vec<Kind> = problems_at(&node, key, now).iter().map(|problem| problem.kind).collect();
        assert_eq!(kinds, expected);
    }
}

/// Its session ends before the lease is free, and begins again one round trip after that.
#[tokio::test]
async fn an_agent_that_returns_its_lease_is_missed_only_if_it_does_not_renew_in_time() {
    let (node, alpha, beta) = (LoneNode::leader().await, holder("alpha", 1), holder("beta", 1));
    let key = node.add_keys(1, Policy { lease_ttl_ms: Some(600_000), ..Policy::default() }).await[0];
    node.apply(key, acquire(&alpha)).await;
    let renew = |agent, at| node.sessions.renewed(agent, Some(&KeyReport { key, ..report(None) }), at);
    let kinds_at = |at| {
        let mut kinds = Vec::new();
        KeyLook::new(&node.health, Viewpoint::Leader).check_at(at, &[key], |_, health| {
            kinds.extend(health.problems.iter().chain(&health.of_signers).map(|problem| problem.kind));
        });
        kinds
    };
    let now = Instant::now();
    renew(&alpha, now).unwrap();
    renew(&beta, now).unwrap();
    node.sessions.agent_reported(&alpha, None);

    node.sessions.withdrawn(&alpha, now);
    assert_eq!(kinds_at(now), []);

    node.apply(key, Action::Release { holder: alpha.clone(), epoch: Epoch(1), give_back: None }).await;
    node.apply(key, Action::Acquire { holder: beta.clone(), expected_epoch: Epoch(1) }).await;
    assert_eq!(kinds_at(now), []);

    let late = now + node.health.settings.heartbeat_timeout();
    renew(&beta, late).unwrap();
    assert_eq!(kinds_at(late), [Kind::NoStandby, Kind::SignerDisconnected]);
}

#[tokio::test]
async fn an_agent_that_stops_for_a_planned_failover_is_no_problem_until_that_ends() {
    let (node, alpha, beta) = (LoneNode::leader().await, holder("alpha", 1), holder("beta", 1));
    let key = node.add_keys(1, Policy { lease_ttl_ms: Some(600_000), ..Policy::default() }).await[0];
    node.apply(key, acquire(&alpha)).await;
    let now = Instant::now();
    for (agent, fit) in [(&alpha, false), (&beta, true)] {
        node.sessions.renewed(agent, Some(&KeyReport { key, fit, ..report(None) }), now).unwrap();
    }
    let kinds = || problems_at(&node, key, now).iter().map(|problem| problem.kind).collect::<Vec<_>>();

    let moving = node.drains.begin(key, "operator", &beta).unwrap();
    assert_eq!(kinds(), []);
    drop(moving);
    assert_eq!(kinds(), [Kind::HolderUnfit]);

    node.apply(key, Action::Release { holder: alpha.clone(), epoch: Epoch(1), give_back: None }).await;
    assert!(kinds().contains(&Kind::NoHolder));
    let _moving = node.drains.begin(key, "operator", &beta).unwrap();
    assert!(!kinds().contains(&Kind::NoHolder));
}

#[tokio::test]
async fn a_key_that_stops_signing_becomes_an_alarm_although_all_are_connected() {
    let ((node, key), start) = (with_key().await, Instant::now());
    let at = |seconds| start + Duration::from_secs(seconds);
    for height in 1..=6 {
        let signed = KeyReport { key, signed: Some(position(height)), ..report(Some(height)) };
        for name in ["alpha", "beta"] {
            node.sessions.heard(&holder(name, 1), 1, &[signed], at(height * 3));
        }
        assert_eq!(problems_at(&node, key, at(height * 3)), []);
    }
    let problems = problems_at(&node, key, at(18 + 21));
    assert!(matches!(&problems[..], [only] if only.kind == Kind::Silent && only.is_due()), "{problems:?}");
}

#[tokio::test]
async fn another_process_of_a_signer_does_not_hide_that_one_has_gone() {
    let (node, key) = with_key().await;
    let (now, second) = (Instant::now(), Duration::from_secs(1));
    let of_beta = || {
        let mut found = Vec::new();
        KeyLook::new(&node.health, Viewpoint::Leader).check(&[key], |_, health| found = health.of_signers);
        found.iter().map(|problem| problem.kind).collect::<Vec<_>>()
    };
    node.sessions.open(&holder("beta", 2), 1, "", now).unwrap();
    node.sessions.heard(&holder("beta", 1), 1, &[KeyReport { key, ..report(Some(9)) }], now + second);
    node.sessions.closed(&holder("beta", 1), 1, now + second);
    assert_eq!(of_beta(), [Kind::SignerDisconnected]);
    node.sessions.open(&holder("beta", 3), 1, "", now + second * 2).unwrap();
    assert_eq!(of_beta(), [Kind::SignerUnfit], "it restarted without the key");
}

#[tokio::test]
async fn the_refusals_of_a_signer_are_a_problem_of_its_key() {
    let (node, key) = with_key().await;
    let refusals = Refusals { count: 3, lost: 3, position: None, text: "S7 too low".into(), cause: None };
    let mut report = SignerReport::default();
    report.change(key, |key| key.refusals = Some(refusals));
    node.sessions.report(&holder("alpha", 1), report);
    let health = node.health.look().await;
    let texts: Vec<&str> = health.problems.iter().map(|problem| problem.text.as_str()).collect();
    assert!(texts.contains(&"signer alpha refuses its requests: S7 too low"), "{texts:?}");
}

#[tokio::test]
async fn a_disk_that_fails_is_an_error_until_it_works_again() {
    let disk = Arc::new(SimDisk::new());
    let probe = DiskProbe::new(disk.clone(), Path::new("/"));
    disk.cut_after(0);
    probe.probe(1).await;
    assert!(probe.error(Instant::now()).is_some());
    disk.power_cut(1);
    probe.probe(2).await;
    assert_eq!(probe.error(Instant::now() + Duration::from_secs(60)), None);
}

#[tokio::test]
async fn advice_is_no_problem_and_that_about_a_fork_reaches_the_webhook() {
    let node = LoneNode::with_previous_rules().await;
    let alpha = holder("alpha", 1);
    node.connect(&alpha, &[], report(None));
    let fork = ForkReport {
        at_unix_seconds: None,
        advice: Some("set it".into()),
        conflict: Some("it differs".into()),
    };
    node.sessions.report(&alpha, SignerReport { fork, ..SignerReport::default() });

    let health = node.health.look().await;
    let kinds = |found: &[Problem]| found.iter().map(|it| it.kind).collect::<Vec<_>>();
    assert_eq!(kinds(&health.advice), [Kind::OldRules, Kind::ForkUnprepared]);
    assert!(kinds(&health.problems).contains(&Kind::ForkEpochDiffers));
    assert!(!health.problems.iter().any(Problem::is_advice));
    assert!(health.advice.iter().any(|it| it.text == "set it"));
}

/// Bug: with an open window, a program that waits for the lease never counted as a ready standby.
#[tokio::test]
async fn a_program_without_requests_is_no_problem() {
    let node = LoneNode::leader().await;
    let record = crate::placement::testing::record(None, None);
    let add = AddKey {
        name: "own".parse().unwrap(),
        chain: ChainIdentity::Generic(record.chain.name().parse().unwrap()),
        public_key: record.public_key,
        signers: record.signers.to_vec(),
        claim: Claim::Generic(GenericClaim::default()),
        policy: Policy { window_heights: 4, ..Policy::default() },
        removed_version: None,
        old_cluster: None,
    };
    let key = KeyId::of(&add.chain, &add.public_key);
    node.apply(key, Action::AddKey(add)).await;
    node.apply(key, acquire(&holder("alpha", 2))).await;
    node.apply(
        key,
        Action::Reserve { holder: holder("alpha", 2), epoch: Epoch(1), height: 50, up_to_height: 54 },
    )
    .await;

    let now = Instant::now();
    for name in ["alpha", "beta"] {
        node.connect(&holder(name, 2), &[key], report(None));
    }
    assert_eq!(problems_at(&node, key, now), []);
}

/// A script can add a key, and get its first signature, between two looks.
#[tokio::test]
async fn blocks_from_before_a_key_was_added_page_no_one() {
    use interlock_core::witness::{Block, Outcome, Standing};
    for is_new in [true, false] {
        let (node, alpha) = (LoneNode::leader().await, holder("alpha", 1));
        if is_new {
            node.health.look().await;
        }
        let key = node.add_keys(1, Policy::default()).await[0];
        node.apply(key, acquire(&alpha)).await;
        let approve =
            Action::Approve { holder: alpha.clone(), epoch: Epoch(1), intent: intent(position(20)) };
        node.apply(key, approve).await;
        node.connect(&alpha, &[key], report(Some(20)));

        let view = witnessed::ChainView {
            at: Instant::now(),
            height: 19,
            standing: Some(Standing::InSet),
            waiting: None,
            blind: None,
            response: None,
            is_unwatched: false,
            downtime: None,
            nodes: Vec::new(),
        };
        let missed = (9..20).map(|height| Block { height, unix_seconds: 0, outcome: Outcome::Missed });
        let mut witnessed = witnessed::WitnessedKey::default();
        witnessed.views.insert(alpha.signer, view);
        witnessed.add_blocks(&missed.collect::<Vec<_>>());
        node.health.witnesses.lock().insert(key, witnessed);

        let problems = problems_at(&node, key, Instant::now());
        let missing = problems.iter().find(|problem| problem.kind == Kind::MissingBlocks);
        assert_eq!(missing.map(|problem| problem.is_expected), Some(is_new), "{problems:?}");
    }
}

#[tokio::test]
async fn the_next_leader_keeps_the_alarm_of_an_unapproved_signature_until_the_key_is_unfrozen() {
    use crate::placement::testing::{freeze, reason};
    let node = LoneNode::leader().await;
    let key = node.add_keys(1, Policy::default()).await[0];
    node.health.alarms.find(&[(key, "key-0", Kind::SignedUnapproved, "it signed")]);
    let has_it =
        || problems_at(&node, key, Instant::now()).iter().any(|it| it.kind == Kind::SignedUnapproved);

    node.apply(key, freeze(1)).await;
    assert!(has_it());
    node.apply(key, Action::Unfreeze { expected_version: 2, reason: reason("checked") }).await;
    assert!(!has_it());
}
