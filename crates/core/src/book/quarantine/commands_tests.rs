//! Which facts each command notes, and which of them outlast another restore.

use super::*;
use Protocol::{Cometbft, Ethereum, Generic};

const BOTH: &[&str] = &["alpha", "beta"];

fn skipped(protocol: Protocol) -> World {
    let mut world = World::new(protocol);
    world.restore(Sources::default());
    world
}

fn set_signers(world: &mut World, signers: &[&str]) {
    world.change(|expected_version, reason| Action::SetSigners {
        expected_version,
        signers: names(signers),
        reason,
    });
}

fn set_lease_ttl(world: &mut World, lease_ttl_ms: Option<u32>) {
    let policy = Policy { lease_ttl_ms, ..world.record().policy };
    world.change(|expected_version, reason| Action::SetPolicy { expected_version, policy, reason });
}

fn awaited(world: &World) -> Vec<&str> {
    world.book.awaited_signers(world.id()).into_iter().map(SignerId::as_str).collect()
}

#[test]
fn an_early_lift_waits_for_the_last_report_about_its_key() {
    let mut world = World::stated(Cometbft, 200);
    assert!(world.book.takes_reports() && !World::new(Cometbft).book.takes_reports());
    let lift = world.lift_command(false, &[]);
    assert!(matches!(world.lift(&["alpha"]), Err(Denial::ReportsMissing { .. })));
    assert!(world.book.check_lift(&lift, true).is_err() && world.book.check_lift(&lift, false).is_ok());
    world.lift(&[]).unwrap();

    world.report("alpha", 150);
    world.finish("beta");
    assert_eq!(awaited(&world), ["beta"]);
    assert!(world.book.check_lift(&lift, false).is_err(), "it waits only for a signer that has enrolled");
    world.report_nothing("beta");
    assert!(world.is_active());
    world.lift(&[]).unwrap();
}

#[test]
fn a_lift_waits_only_while_reports_can_make_it_pass() {
    let mut world = skipped(Cometbft);
    assert_eq!(world.needs_import(&[]), Some(100));
    world.report("alpha", 150);
    world.lift(&[]).unwrap();
    let mut exact = world.clone();
    exact.report("beta", 160);
    assert!(exact.is_active());

    world.report_nothing("beta");
    world.import(300);
    world.report("alpha", 150);
    assert!(!world.is_active());
}

#[test]
fn a_lift_and_a_discard_name_the_version_that_their_sender_saw() {
    let mut world = World::stated(Cometbft, 200);
    let lift = world.lift_command(false, BOTH);
    let discard =
        world.command(Action::DiscardJump { expected_version: world.record().version, reason: reason() });
    world.report("gamma", 300);
    for command in [lift, discard] {
        assert!(matches!(world.apply(&command), Err(Denial::VersionMoved { .. })));
        assert!(matches!(
            world.apply(&Command { cluster: OLD, ..command }),
            Err(Denial::WrongCluster { .. })
        ));
    }
}

#[test]
fn each_signer_that_a_quarantined_key_ever_had_must_answer() {
    let mut world = World::new(Cometbft);
    world.restore(world.directories(BOTH, FAR, &[OLD]));
    let mut lifted = world.clone();
    assert_eq!(lifted.needs_import(BOTH), None, "they have reported before they were lost");
    set_signers(&mut lifted, &["alpha", "gamma"]);
    lifted.report_nothing("gamma");
    assert!(lifted.is_active());
    lifted.report("beta", FAR + 1);
    assert_eq!(lifted.unconfirmed(), Some(FAR + 1));

    world.report_nothing("gamma");
    set_signers(&mut world, &["gamma"]);
    set_signers(&mut world, &["alpha"]);
    assert_eq!(awaited(&world), ["gamma"]);
    assert_eq!(world.needs_import(&["gamma"]), Some(FAR));
    world.report("gamma", FAR + 1);
    assert_eq!(world.needs_import(&[]), None);
}

#[test]
fn outdated_copies_are_no_reports() {
    let mut world = World::new(Cometbft);
    world.restore(world.directories(BOTH, 98, &[OLD]));
    assert_eq!(awaited(&world), BOTH);

    world.report("alpha", 150);
    world.restore(world.directories(BOTH, 148, &[OLD]));
    assert_eq!(awaited(&world), BOTH);
}

#[test]
fn a_signature_above_the_stated_chain_stops_each_key_that_relies_on_the_statement() {
    for (protocol, is_exact) in [(Cometbft, false), (Ethereum, false), (Cometbft, true)] {
        let mut world = World::stated(protocol, 200);
        world.report("alpha", 150);
        if is_exact {
            world.report("beta", 150);
        }
        world.lift(&["beta"]).unwrap();

        for (duty, stays) in [(200, true), (201, is_exact)] {
            world.key = 1;
            world.report("alpha", duty);
            world.key = 0;
            assert_eq!(world.is_active(), stays);
        }
        assert_eq!(world.needs_import(&[]), (!is_exact).then_some(201));
    }
}

#[test]
fn false_reports_cost_one_jump_and_are_no_statement() {
    for (liar, raised) in [("beta", 5_000), ("gamma", 200)] {
        let mut world = World::stated(Cometbft, 200);
        world.lift(BOTH).unwrap();
        for duty in [5_000, 6_000] {
            world.report(liar, duty);
            assert!(world.record().stopped_by_report().is_some());
        }
        assert_eq!((world.record().duty(), world.unconfirmed()), (raised, Some(6_000)));

        world.discard();
        world.report(liar, FAR);
        assert_eq!(world.needs_import(&[]), None);
    }

    let mut world = skipped(Cometbft);
    world.report("alpha", 150);
    world.report("beta", 5_000);
    world.report("beta", FAR);
    world.discard();
    assert_eq!(world.needs_import(&[]), Some(5_000));

    let claim = Some(Claim::Generic(GenericClaim::default()));
    world.act(Action::Report { signer: "alpha".parse().unwrap(), claim, clusters: Vec::new() }).unwrap_err();
    world.change(|expected_version, reason| Action::Retire { expected_version, reason });
    world.report("alpha", 7_000);
    assert_eq!(world.record().duty(), 5_000);
}

#[test]
fn one_signer_raises_a_split_key_only_before_the_lift() {
    for (is_lifted, duty) in [(false, 5_001), (true, 200)] {
        let mut world = World::stated(Cometbft, 200);
        for (id, signer) in (1_u8..).zip(names(BOTH)) {
            let share = Some(HeldShare { threshold: 2, id: id.into(), public_half: Digest([id; 32]) });
            world.act(Action::SetShare { signer, share }).unwrap();
        }
        if is_lifted {
            world.lift(BOTH).unwrap();
        }
        world.report("alpha", 5_000);
        world.report("beta", 5_001);
        assert_eq!((world.record().duty(), world.is_active()), (duty, false));
    }
}

/// Bug: the operator imported the newest height, but the lost signer had voted at the next one.
#[test]
fn the_advised_import_has_the_margin_of_a_restore() {
    for (protocol, margin) in
        [(Cometbft, "height plus 24"), (Protocol::Tezos, "level plus 24"), (Ethereum, "epoch plus 3")]
    {
        assert!(format!("{}", skipped(protocol).lift(BOTH).unwrap_err()).contains(margin));
    }
}

#[test]
fn a_mistyped_height_stops_added_keys_until_it_is_discarded() {
    let mut world = World::stated(Cometbft, FAR);
    world.key = 2;
    world.add(Some(OldCluster::Covered), 300).unwrap();
    assert_eq!(world.unconfirmed(), Some(FAR));
    world.discard();
    assert_eq!(world.needs_import(BOTH), None);

    world.key = 3;
    world.add(None, 90).unwrap();
    assert_eq!(world.needs_import(BOTH), Some(90));
}

#[test]
fn a_generic_key_waits_from_its_first_report_on_unless_it_has_signed_here() {
    for has_signed in [false, true] {
        let mut world = World::stated(Generic, 200);
        assert_eq!(world.needs_import(&[]), None, "programs that use only gRPC never report");
        if has_signed {
            world.sign(201).unwrap();
        }
        world.report_nothing("alpha");
        assert_eq!(world.is_active(), has_signed);
        world.report("beta", 150);
        assert!(world.is_active());
    }
}

#[test]
fn an_added_key_needs_a_statement_when_it_leaves_its_identity_lease() {
    for (key, old_cluster, is_stopped) in
        [(0, None, false), (2, None, true), (2, Some(OldCluster::Covered), false)]
    {
        let mut world = World::stated(Generic, FAR);
        world.key = key;
        if key == 0 {
            world.discard();
            set_lease_ttl(&mut world, Some(5_000));
        } else {
            let mut add = world.add_key(old_cluster, 90);
            add.policy.lease_ttl_ms = Some(5_000);
            world.act(Action::AddKey(add)).unwrap();
        }
        world.report_nothing("alpha");
        assert_eq!(world.needs_import(&[]), None);
        set_lease_ttl(&mut world, Some(6_000));
        assert!(world.is_active());
        set_lease_ttl(&mut world, None);
        assert_eq!(is_quarantined(world.record()), is_stopped);
    }
}

#[test]
fn a_key_is_new_if_its_signers_or_the_cluster_id_confirm_it_and_no_watermark_disproves_it() {
    for protocol in [Cometbft, Generic] {
        let mut world = skipped(protocol);
        assert!(matches!(world.apply(&world.lift_command(true, BOTH)), Err(Denial::WasInOldCluster { .. })));

        world.key = 2;
        world.add(Some(OldCluster::NeverNamed), 500).unwrap();
        assert!(world.is_active());
        world.report("alpha", 400);
        assert_eq!(awaited(&world), ["beta"]);
        assert_eq!(world.needs_import(&["beta"]), Some(500));

        world.key = 3;
        for signer in BOTH {
            world.add(Some(OldCluster::Never), 90).unwrap();
            assert!(!world.is_active());
            world.finish(signer);
        }
        assert!(world.is_active());

        world.key = 4;
        world.add(None, 90).unwrap();
        world.add(Some(OldCluster::Never), 90).unwrap_err();
        world.add(Some(OldCluster::Covered), 90).unwrap_err();
        world.apply(&world.lift_command(true, &[])).unwrap();
        assert!(world.is_active());

        world.key = 5;
        world.report("gamma", 400);
        assert!(matches!(world.add(Some(OldCluster::NeverNamed), 90), Err(Denial::SeenInOldCluster { .. })));
    }
}

#[test]
fn an_added_key_gets_its_sources_and_the_statement_about_its_chain() {
    let mut world = World::new(Cometbft);
    world.key = 2;
    let chain = world.statement(Scope::Chain, 200);
    world.restore(Sources { watermarks: world.directories(&["alpha"], 300, &[OLD]).watermarks, ..chain });
    world.add(Some(OldCluster::Covered), 90).unwrap();
    assert_eq!(world.needs_import(&["beta"]), Some(300));

    world.key = 3;
    world.add(None, 90).unwrap();
    assert_eq!((world.needs_import(BOTH), world.record().duty()), (None, 200));
}

#[test]
fn a_removal_withdraws_the_statement_of_its_record() {
    let mut world = skipped(Ethereum);
    world.key = 2;
    world.add(Some(OldCluster::Covered), FAR).unwrap();
    world.add(Some(OldCluster::Covered), FAR).unwrap();
    world.change(|expected_version, reason| Action::Remove { expected_version, reason });
    world.add(None, 90).unwrap();
    assert_eq!(world.needs_import(BOTH), Some(90));

    world.report("alpha", 150);
    assert_eq!(world.record().unused, None);
}

#[test]
fn another_restore_keeps_each_position_but_no_answer_statement_or_lift() {
    let mut world = World::stated(Ethereum, 200);
    set_signers(&mut world, &["alpha"]);
    world.report("alpha", 150);
    world.lift(&[]).unwrap();
    world.report("gamma", 300);
    world.restore(Sources::default());
    assert_eq!((awaited(&world), world.unconfirmed()), (BOTH.to_vec(), Some(300)));
    assert_eq!(world.book.open_history(world.id()), OpenHistory { since: OLD, approved_duty: 100 });

    world.discard();
    assert_eq!(world.needs_import(BOTH), Some(200));
    world.report("alpha", 150);
    world.report("beta", 150);
    assert!(!world.is_active());
    assert_eq!(world.needs_import(&[]), None);
    assert_eq!(world.book.open_history(world.id()).since, world.book.cluster());

    world.key = 2;
    assert_eq!(world.book.open_history(world.id()).since, OLD);
    world.add(None, 90).unwrap();
    assert_eq!(world.needs_import(BOTH), Some(200));
}

#[test]
fn a_restore_replaces_each_later_cluster_that_a_local_watermark_names() {
    let [earlier, second, third, other] = [50, 51, 52, 53].map(|byte| ClusterId([byte; 16]));
    let mut world = World::new(Cometbft);
    world.restore(world.directories(&["alpha"], 150, &[earlier, OLD, second]));
    world.report_on(world.id(), "beta", Some(150), &[third, world.book.cluster()]);
    world.report_on(world.id(), "gamma", Some(150), &[OLD, other]);
    world.key = 2;
    world.add(None, 90).unwrap();
    world.report_on(world.id(), "alpha", Some(150), &[other]);
    assert_eq!(world.book.replaced_clusters(), [OLD, second, third]);

    world.key = 1;
    let invented: Vec<_> = (100..200).map(|byte| ClusterId([byte; 16])).collect();
    world.report_on(world.id(), "alpha", Some(150), &invented);
    assert_eq!(world.book.replaced_clusters().len(), 1 + SIBLINGS_MAX);
}
