//! R39 from rule version 7 on: what the report of a signer changes, and what a quarantine waits for. The property over
//! whole sequences of restores is in `crates/restore`.

use crate::build::{COMETBFT, GENERIC, Machine, add_key, holder, intent, key_id, reason, signer};
use interlock_core::book::Findings;
use interlock_core::cometbft::{ClaimedMessage, CometbftClaim, Position, Step, Timestamp};
use interlock_core::command::{AddKey, OldCluster};
use interlock_core::{
    Action, Claim, ClusterId, Command, Denial, Intent, KeyId, KeyRecord, Policy, Rule, StateName, Verdict,
};

const RESTORED: ClusterId = ClusterId([8; 16]);
const LATE: u8 = 4;
const ALPHA: u8 = 0;
const BETA: u8 = 1;
const GAMMA: u8 = 2;

/// A restored cluster with one key of alpha and beta. A CometBFT key has the floor 100.
struct Restored {
    machine: Machine,
    key: u8,
}

impl Restored {
    fn with(key: u8) -> Self {
        let mut machine = Machine::new();
        machine.apply(&add_key(key, Policy::default()).into_command(machine.state.cluster()));
        machine.import(key, floor(100));
        machine.state = machine.state.restored_with(RESTORED, &reason("lost"), Findings::default());
        Self { machine, key }
    }

    /// Restores the CometBFT key under rule version 8.
    fn under_rules_8(findings: Findings) -> Self {
        let mut world = Self::with(COMETBFT);
        let action = Action::RaiseRules { expected_rules: 7, rules: 8 };
        world.machine.apply(&Command { cluster: RESTORED, key: KeyId::of_cluster(RESTORED), action });
        let between = world.machine.state.restored_with(ClusterId([9; 16]), &reason("lost"), findings);
        world.machine.state = between.restored_with(RESTORED, &reason("lost"), Findings::default());
        world
    }

    fn record(&self) -> &KeyRecord {
        self.machine.state.key(key_id(self.key)).unwrap()
    }

    fn act(&mut self, action: Action) -> Verdict {
        self.machine.apply(&Command { cluster: self.machine.state.cluster(), key: key_id(self.key), action })
    }

    fn report(&mut self, by: u8, claim: Claim) -> Verdict {
        self.act(Action::Report { signer: signer(by), claim: Some(claim), clusters: Vec::new() })
    }

    fn finish(&mut self, by: u8) {
        let action = Action::Report { signer: signer(by), claim: None, clusters: Vec::new() };
        self.machine.apply(&Command { cluster: RESTORED, key: KeyId::of_cluster(RESTORED), action });
    }

    fn lift(&mut self, lost: &[u8]) -> Result<(), Denial> {
        let (expected_version, attestation) = (self.record().version, reason("fenced"));
        let lost_signers = lost.iter().copied().map(signer).collect();
        match self.act(Action::LiftQuarantine {
            expected_version,
            attestation,
            never_in_old_cluster: false,
            lost_signers,
        }) {
            Verdict::Denied(denial) => Err(denial),
            _ => Ok(()),
        }
    }

    fn awaited(&mut self) -> Vec<String> {
        let Err(Denial::ReportsMissing { signers, .. }) = self.lift(&[]) else {
            panic!("it waits for no signer")
        };
        signers.iter().map(ToString::to_string).collect()
    }

    fn add_late(&mut self, stated: OldCluster) -> Verdict {
        self.key = LATE;
        self.act(Action::AddKey(AddKey { old_cluster: Some(stated), ..add_key(LATE, Policy::default()) }))
    }

    /// Asks for the prevote at height 120 for this block, at this time.
    fn prevote(&mut self, block: u8, seconds: i64) -> Verdict {
        self.act(Action::Acquire { holder: holder(BETA, 1), expected_epoch: self.record().epoch });
        let intent = Intent::Cometbft(intent(PREVOTE, block, seconds, "node"));
        self.act(Action::Approve { holder: holder(BETA, 1), epoch: self.record().epoch, intent })
    }
}

const PREVOTE: Position = Position { height: 120, round: 0, step: Step::Prevote };

fn floor(height: u64) -> Claim {
    Claim::Cometbft(CometbftClaim::floor(height))
}

fn pending(block: u8) -> Claim {
    let pending = Some(intent(PREVOTE, block, 0, "node").payload);
    Claim::Cometbft(CometbftClaim {
        floor_height: 0,
        signed: Some(ClaimedMessage { pending, ..ClaimedMessage::at(PREVOTE) }),
    })
}

#[test]
fn each_restore_waits_for_new_reports() {
    let mut world = Restored::with(COMETBFT);
    world.finish(ALPHA);
    let next = world.machine.state.restored_with(ClusterId([9; 16]), &reason("again"), Findings::default());
    world.machine.state = next;
    assert_eq!(world.awaited(), ["alpha", "beta"]);
}

#[test]
fn a_quarantine_waits_for_each_signer_that_the_key_had_or_has() {
    let mut world = Restored::with(COMETBFT);
    let (expected_version, signers) = (world.record().version, vec![signer(ALPHA), signer(GAMMA)]);
    world.act(Action::SetSigners { expected_version, signers, reason: reason("") });
    assert_eq!(world.awaited(), ["alpha", "beta", "gamma"]);
    world.report(ALPHA, floor(90));
    world.finish(GAMMA);
    assert_eq!(world.awaited(), ["beta"]);
    world.lift(&[BETA]).unwrap();
    assert_eq!(world.record().state.name(), StateName::Active);
    Restored::with(GENERIC).lift(&[]).unwrap();
}

#[test]
fn a_report_above_the_record_needs_all_watermarks_or_a_new_statement() {
    for is_beta_lost in [false, true] {
        let mut world = Restored::with(COMETBFT);
        world.report(ALPHA, floor(200));
        assert!(matches!(world.lift(&[BETA]), Err(Denial::OldHistoryMissing { above: 200, .. })));
        if is_beta_lost {
            // An enrollment with an empty directory shows no more than the word of the operator.
            world.act(Action::Report { signer: signer(BETA), claim: None, clusters: Vec::new() });
            world.lift(&[]).unwrap_err();
            let expected_version = world.record().version;
            world.act(Action::Import {
                expected_version,
                claim: floor(300),
                jump_confirmed: false,
                reason: reason(""),
            });
        } else {
            world.report(BETA, floor(150));
        }
        world.lift(&[]).unwrap();
    }
}

#[test]
fn a_lost_signer_that_returns_with_more_stops_the_key_again() {
    let mut world = Restored::with(COMETBFT);
    world.lift(&[ALPHA, BETA]).unwrap();
    assert!(matches!(world.report(ALPHA, floor(100)), Verdict::AlreadyDone { .. }));
    world.report(BETA, floor(101));
    assert_eq!((world.record().state.name(), world.record().reach_height()), (StateName::Quarantined, 101));
}

#[test]
fn a_signer_raises_only_its_own_keys_and_within_the_limit_of_a_jump() {
    let mut world = Restored::with(COMETBFT);
    assert_eq!(world.report(ALPHA, floor(10_101)).rule(), Rule::JumpBounded);
    world.report(GAMMA, floor(500));
    world.finish(GAMMA);
    assert_eq!(world.record().reach_height(), 100);
    assert_eq!(world.awaited(), ["alpha", "beta", "gamma"]);
    world.lift(&[ALPHA, BETA, GAMMA]).unwrap();
    world.report(GAMMA, floor(500));
    assert_eq!((world.record().state.name(), world.record().reach_height()), (StateName::Active, 100));
}

#[test]
fn the_pending_vote_is_approved_once_and_then_repeats_with_that_time() {
    let mut world = Restored::with(COMETBFT);
    world.report(ALPHA, pending(1));
    world.report(BETA, pending(1));
    world.lift(&[]).unwrap();
    assert_eq!(world.prevote(2, 5).rule(), Rule::NoConflict);
    assert_eq!(world.prevote(1, 6).rule(), Rule::Advance);
    world.report(ALPHA, pending(1));
    let Verdict::Approved(again) = world.prevote(1, 7) else {
        panic!("a late copy of a report ended the repeat")
    };
    assert_eq!(again.timestamp, Some(Timestamp { seconds: 6, nanos: 0 }));
}

#[test]
fn the_pending_vote_is_refused_if_another_source_may_have_signed_there() {
    for other in [pending(2), floor(120)] {
        let mut joined = pending(1);
        joined.join(&other);
        for reports in [[pending(1), other.clone()], [other.clone(), pending(1)], [joined, floor(0)]] {
            let mut world = Restored::with(COMETBFT);
            for (by, claim) in (0..).zip(reports) {
                world.report(by, claim);
            }
            world.lift(&[]).unwrap();
            assert!([1, 2].into_iter().all(|block| world.prevote(block, 5).rule() == Rule::AboveFloor));
        }
    }
}

#[test]
fn a_key_is_new_if_the_statement_names_the_cluster_or_its_signers_confirm_it() {
    let mut named = Restored::with(COMETBFT);
    named.add_late(OldCluster::NeverNamed);
    assert_eq!(named.record().state.name(), StateName::Active);

    for (claim, state) in [(None, StateName::Active), (Some(floor(0)), StateName::Quarantined)] {
        let mut world = Restored::with(COMETBFT);
        world.finish(ALPHA);
        world.add_late(OldCluster::Never);
        assert!(matches!(world.add_late(OldCluster::Never), Verdict::AlreadyDone { .. }));
        assert_eq!(world.record().state.name(), StateName::Quarantined);
        world.act(Action::Report { signer: signer(BETA), claim, clusters: Vec::new() });
        assert_eq!(world.record().state.name(), state);
    }

    let mut seen = Restored::with(COMETBFT);
    seen.key = LATE;
    seen.report(ALPHA, floor(50));
    assert!(matches!(
        seen.add_late(OldCluster::NeverNamed),
        Verdict::Denied(Denial::SeenInOldCluster { .. })
    ));
}

#[test]
fn a_stored_lift_takes_effect_with_the_last_report_unless_the_history_is_missing_then() {
    for (heights, state) in [
        ([Some(90), Some(100)], StateName::Active),
        ([Some(101), Some(90)], StateName::Active),
        ([Some(90), Some(101)], StateName::Active),
        // The statement was too low, and one signer has no watermark.
        ([Some(101), None], StateName::Quarantined),
        ([None, Some(101)], StateName::Quarantined),
    ] {
        let mut world = Restored::under_rules_8(Findings::default());
        assert!(matches!(world.lift(&[ALPHA]), Err(Denial::ReportsMissing { .. })));
        world.lift(&[]).unwrap();
        for (by, height) in (0..).zip(heights) {
            assert_eq!(world.record().state.name(), StateName::Quarantined);
            world.act(Action::Report { signer: signer(by), claim: height.map(floor), clusters: Vec::new() });
        }
        assert_eq!(
            (world.record().state.name(), world.record().is_starting),
            (state, state == StateName::Active)
        );
    }
}

#[test]
fn a_stored_lift_outlasts_neither_a_restore_nor_the_removal_of_its_key() {
    for is_removed in [false, true] {
        let mut world = Restored::under_rules_8(Findings::default());
        world.add_late(OldCluster::Covered);
        world.lift(&[]).unwrap();
        if is_removed {
            assert!(!world.act(Action::Remove { expected_version: 1, reason: reason("") }).is_denied());
            world.act(Action::AddKey(AddKey {
                old_cluster: Some(OldCluster::Covered),
                removed_version: Some(2),
                ..add_key(LATE, Policy::default())
            }));
        } else {
            world.machine.state =
                world.machine.state.restored_with(ClusterId([10; 16]), &reason("again"), Findings::default());
        }

        world.report(ALPHA, floor(0));
        world.report(BETA, floor(0));
        assert_eq!(world.record().state.name(), StateName::Quarantined);
    }
}

#[test]
fn a_jump_outlasts_restores_and_lower_imports_and_also_stops_added_keys() {
    let mut findings = Findings::default();
    findings.jumps.add_key(key_id(COMETBFT), floor(50_000));
    findings.jumps.add_chain(crate::build::chain(COMETBFT), floor(50_000));
    let mut world = Restored::under_rules_8(findings);
    for by in [ALPHA, BETA] {
        world.report(by, floor(0));
        world.finish(by);
    }
    for height in [49_999, 50_000] {
        assert!(matches!(world.lift(&[]), Err(Denial::JumpUnconfirmed { .. })));
        let expected_version = world.record().version;
        world.act(Action::Import {
            expected_version,
            claim: floor(height),
            jump_confirmed: true,
            reason: reason(""),
        });
    }
    world.lift(&[]).unwrap();

    world.add_late(OldCluster::Never);
    assert!(matches!(world.lift(&[]), Err(Denial::JumpUnconfirmed { .. })));
    let discard = |expected_version| Action::DiscardJump { expected_version, reason: reason("typo") };
    assert_eq!(world.act(discard(7)).rule(), Rule::VersionExpected);
    world.act(discard(1));
    assert!(matches!(world.act(discard(1)), Verdict::AlreadyDone { .. }));
    assert!(matches!(world.lift(&[]), Err(Denial::OldHistoryMissing { .. })));
    assert_eq!(Restored::with(COMETBFT).act(discard(2)).rule(), Rule::RulesInForce);
}

#[path = "kept_reports.rs"]
mod kept;
