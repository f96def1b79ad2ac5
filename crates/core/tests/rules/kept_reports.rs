//! R39 in a cluster that was restored under rule version 8, and R30 across protocols.

use super::*;
use crate::build::{CLUSTER, chain};
use interlock_core::generic::{GenericClaim, GenericIntent};
use interlock_core::{ChainIdentity, Digest, HeldShare, LocalHistory, State};
use proptest::prelude::*;
use std::num::NonZeroU32;

impl Restored {
    /// The keys `COMETBFT` and `LATE` are on one chain, which is stated at height 100.
    fn keeping(key: u8) -> Self {
        let mut machine = Machine::new();
        for key in [COMETBFT, LATE, GENERIC] {
            machine.apply(&add_key(key, Policy::default()).into_command(CLUSTER));
            machine.import(key, floor(100));
        }
        let findings =
            Findings { rules: 8, chains: vec![(chain(COMETBFT), floor(100))], ..Findings::default() };
        machine.state = machine.state.restored_with(RESTORED, &reason("lost"), findings);
        Self { machine, key }
    }

    fn is_active(&self) -> bool {
        self.record().state.name() == StateName::Active
    }

    fn import(&mut self, height: u64) {
        let expected_version = self.record().version;
        self.act(Action::Import {
            expected_version,
            claim: floor(height),
            jump_confirmed: true,
            reason: reason(""),
        });
    }

    /// As the leader does after each report.
    fn apply_implied(&mut self, by: u8) {
        for command in self.machine.state.book().implied_reports(&signer(by)) {
            assert!(!self.machine.apply(&command).is_denied());
        }
    }
}

fn generic(payload: u8) -> Claim {
    Claim::Generic(GenericClaim {
        floor_height: None,
        newest: Some([7, 0, 3]),
        pending: Some(Digest([payload; 32])),
    })
}

#[test]
fn only_a_report_about_the_key_ends_its_wait() {
    let mut world = Restored::keeping(COMETBFT);
    world.finish(BETA);
    assert!(matches!(world.lift(&[ALPHA]), Err(Denial::ReportsMissing { .. })));
}

#[test]
fn a_disproved_height_stops_each_key_of_the_chain_that_relies_on_it() {
    for is_exact in [false, true] {
        let mut world = Restored::keeping(LATE);
        world.report(ALPHA, floor(90));
        let clusters = vec![if is_exact { CLUSTER } else { ClusterId([99; 16]) }];
        world.act(Action::Report { signer: signer(BETA), claim: Some(floor(90)), clusters });
        world.lift(&[]).unwrap();

        world.key = COMETBFT;
        world.report(ALPHA, pending(1));
        world.apply_implied(ALPHA);
        world.key = LATE;
        assert_eq!(world.is_active(), is_exact);
        world.import(120);
        assert_eq!(world.lift(&[]).is_ok(), is_exact);
        world.import(121);
        world.lift(&[]).unwrap();
        assert!(world.is_active());
    }
}

#[test]
fn a_generic_key_waits_once_a_signer_enrolls_and_then_repeats_only_an_undisputed_message() {
    for of_beta in [1, 2] {
        let mut world = Restored::keeping(GENERIC);
        world.lift(&[]).unwrap();
        assert!(world.is_active(), "programs that use only gRPC never report");
        world.report(ALPHA, Claim::Generic(GenericClaim::default()));
        assert!(world.record().stopped_by_report().is_some());
        world.report(ALPHA, generic(1));
        world.report(BETA, generic(of_beta));

        world.act(Action::Acquire { holder: holder(BETA, 1), expected_epoch: world.record().epoch });
        let approved = [1, 2].map(|payload| {
            let intent =
                Intent::Generic(GenericIntent { position: [7, 0, 3], payload: Digest([payload; 32]) });
            !world
                .act(Action::Approve { holder: holder(BETA, 1), epoch: world.record().epoch, intent })
                .is_denied()
        });
        assert_eq!((world.is_active(), approved), (true, [of_beta == 1, false]));
    }
}

#[test]
fn a_stored_report_and_the_ancestors_outlast_another_restore() {
    let mut world = Restored::keeping(COMETBFT);
    world.lift(&[ALPHA, BETA]).unwrap();
    world.report(GAMMA, floor(500));
    world.machine.state =
        world.machine.state.restored_with(ClusterId([9; 16]), &reason("again"), Findings::default());
    assert_eq!(world.machine.state.book().ancestors(), [CLUSTER, RESTORED]);
    assert_eq!(world.machine.state.book().open_history(key_id(COMETBFT)).since, CLUSTER);
    assert!(matches!(world.lift(&[ALPHA, BETA]), Err(Denial::ReportUnconfirmed { .. })));
}

#[test]
fn a_signer_that_is_removed_during_the_quarantine_still_reports() {
    let mut world = Restored::keeping(COMETBFT);
    let expected_version = world.record().version;
    world.act(Action::SetSigners { expected_version, signers: vec![signer(ALPHA)], reason: reason("") });
    world.report(GAMMA, floor(120));
    assert_eq!(world.record().reach_height(), 100, "a stranger raises nothing");
    world.report(BETA, floor(130));
    assert_eq!(world.record().reach_height(), 130);
}

#[test]
fn a_watermark_disproves_that_a_key_is_new_before_and_after_it_is_added() {
    let without_keys = |world: &mut Restored| {
        world.machine.state = Machine::new().state.restored_with(
            RESTORED,
            &reason("lost"),
            Findings { rules: 8, ..Findings::default() },
        );
    };
    let mut world = Restored::keeping(LATE);
    without_keys(&mut world);
    world.report(ALPHA, floor(500));
    assert!(matches!(
        world.add_late(OldCluster::NeverNamed),
        Verdict::Denied(Denial::SeenInOldCluster { .. })
    ));
    world.add_late(OldCluster::Covered);
    assert!(matches!(world.lift(&[ALPHA, BETA]), Err(Denial::ReportUnconfirmed { .. })));

    without_keys(&mut world);
    world.finish(ALPHA);
    world.finish(BETA);
    world.add_late(OldCluster::Never);
    assert!(world.is_active());
    world.report(ALPHA, floor(0));
    assert!(!world.is_active(), "beta may have the key in another state directory too");
}

#[test]
fn a_skipped_key_keeps_what_is_known_and_needs_a_history() {
    let mut world = Restored::keeping(COMETBFT);
    let findings =
        Findings { skipped_keys: [(key_id(COMETBFT), vec![floor(150)])].into(), ..Findings::default() };
    world.machine.state = world.machine.state.restored_with(ClusterId([9; 16]), &reason("again"), findings);
    assert_eq!(world.record().reach_height(), 150);
    assert!(matches!(world.lift(&[ALPHA, BETA]), Err(Denial::OldHistoryMissing { .. })));
}

#[test]
fn a_stored_lift_ends_if_the_last_report_leaves_the_history_missing() {
    let mut world = Restored::keeping(COMETBFT);
    world.lift(&[]).unwrap();
    world.report(ALPHA, floor(120));
    world.act(Action::Report { signer: signer(BETA), claim: None, clusters: Vec::new() });
    world.import(130);
    world.report(ALPHA, floor(120));
    assert!(!world.is_active(), "the operator must lift it again");
}

#[test]
fn a_report_above_the_source_of_an_unknown_key_is_kept() {
    for (height, is_covered) in [(200, true), (201, false)] {
        let findings = Findings {
            rules: 8,
            unknown_keys: [(key_id(LATE), floor(200))].into(),
            watermarks: vec![(key_id(LATE), signer(ALPHA))],
            ..Findings::default()
        };
        let mut world = Restored { machine: Machine::new(), key: LATE };
        world.machine.state = world.machine.state.restored_with(RESTORED, &reason("lost"), findings);
        assert!(matches!(world.report(ALPHA, floor(height)), Verdict::Changed { .. }));
        world.add_late(OldCluster::Covered);
        assert_eq!(world.machine.state.book().unconfirmed_jump(key_id(LATE)).is_none(), is_covered);
    }
}

#[test]
fn one_signer_raises_a_split_key_only_before_the_lift() {
    for (is_lifted, height) in [(false, 5_000), (true, 100)] {
        let mut world = Restored::keeping(COMETBFT);
        for by in [ALPHA, BETA] {
            let share =
                Some(HeldShare { threshold: 2, id: u16::from(by) + 1, public_half: Digest([by; 32]) });
            world.act(Action::SetShare { signer: signer(by), share });
        }
        if is_lifted {
            world.lift(&[ALPHA, BETA]).unwrap();
        }
        assert!(matches!(world.report(ALPHA, floor(5_000)), Verdict::Changed { .. }));
        assert!(matches!(world.report(ALPHA, floor(5_000)), Verdict::AlreadyDone { .. }));
        assert_eq!((world.record().reach_height(), world.is_active()), (height, false));
    }
}

#[test]
fn the_files_of_one_directory_count_together() {
    let mut history = LocalHistory { claim: floor(5), clusters: vec![CLUSTER] };
    history.join(&LocalHistory { claim: floor(9), clusters: vec![RESTORED] });
    assert_eq!(history, LocalHistory { claim: floor(9), clusters: vec![CLUSTER, RESTORED] });
    history.join(&LocalHistory { claim: floor(7), clusters: Vec::new() });
    assert_eq!(history, LocalHistory { claim: floor(9), clusters: Vec::new() });
}

#[test]
fn an_unconfirmed_jump_is_in_each_snapshot() {
    let mut findings = Findings::default();
    findings.jumps.add_key(key_id(COMETBFT), floor(50_000));
    let state = State::from_bytes(&Restored::under_rules_8(findings).machine.state.to_bytes()).unwrap();
    assert_eq!(state.book().unconfirmed_jump(key_id(COMETBFT)), Some(floor(50_000)));
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 200, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn each_late_report_counts_and_false_ones_cost_at_most_one_jump(
        liar in BETA..=GAMMA,
        steps in prop::collection::vec(1..15_000_u64, 1..8),
    ) {
        let mut world = Restored::keeping(COMETBFT);
        world.lift(&[ALPHA, BETA]).unwrap();
        for step in steps {
            world.report(liar, floor(world.record().reach_height() + step));
            prop_assert!(world.record().stopped_by_report().is_some());
            prop_assert!(world.lift(&[]).is_err());
        }
        world.report(liar, floor(1 << 40));
        world.apply_implied(liar);
        world.machine.state = State::from_bytes(&world.machine.state.to_bytes()).unwrap();
        let limit = if liar == GAMMA { 100 } else { 10_100 };
        prop_assert!(world.record().reach_height() <= limit);

        world.act(Action::DiscardJump { expected_version: world.record().version, reason: reason("false") });
        world.import(limit + 1);
        world.lift(&[]).unwrap();
        world.report(liar, floor(1 << 40));
        prop_assert!(world.is_active());
        world.key = LATE;
        world.lift(&[ALPHA, BETA]).unwrap();
    }
}

#[test]
fn a_public_key_gets_another_protocol_on_its_chain_only_after_it_was_retired() {
    let id = || "one-chain".parse().unwrap();
    let kinds = [
        (ChainIdentity::Cometbft(id()), floor(1)),
        (ChainIdentity::Testnet { chain_id: id(), run: NonZeroU32::MIN }, floor(1)),
        (ChainIdentity::Tezos(id()), Claim::Tezos(interlock_core::tezos::TezosClaim::default())),
        (ChainIdentity::Generic(id()), Claim::Generic(GenericClaim::default())),
    ];
    let add = |name: &str, (chain, claim): (ChainIdentity, Claim)| {
        AddKey { name: name.parse().unwrap(), chain, claim, ..add_key(COMETBFT, Policy::default()) }
            .into_command(RESTORED)
    };

    for first in &kinds {
        for second in kinds.iter().filter(|second| second.0.protocol() != first.0.protocol()) {
            let [first, second] = [add("first", first.clone()), add("second", second.clone())];
            let mut old_rules = Restored::with(COMETBFT).machine;
            assert!(!old_rules.apply(&first).is_denied() && !old_rules.apply(&second).is_denied());

            let mut machine = Restored::keeping(COMETBFT).machine;
            machine.apply(&first);
            assert!(matches!(machine.apply(&second), Verdict::Denied(Denial::TwoProtocols { .. })));
            machine.apply(&Command {
                action: Action::Retire { expected_version: 1, reason: reason("moved") },
                ..first
            });
            assert!(!machine.apply(&second).is_denied());
        }
    }
}
