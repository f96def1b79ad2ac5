//! Announced work: whom it covers, when it begins and ends, and that it is a part of the state.

use crate::build::{CLUSTER, Machine, key_id, reason, signer};
use crate::claims::under_rules;
use interlock_core::announcement::{Announcement, Step, Target};
use interlock_core::{Action, ClusterId, Command, KeyId, Rule, State, Verdict};

/// It lasts 100 ms.
fn work(target: Target, title: &str, at_ms: u64) -> Announcement {
    let title = reason(title);
    Announcement {
        target,
        title,
        announced_ms: at_ms,
        duration_ms: 100,
        height: None,
        began_ms: Some(at_ms),
        ends_at_first_signature: false,
    }
}

fn halt() -> Announcement {
    Announcement { height: Some(1_000), began_ms: None, ..work(Target::Key(key_id(0)), "halt", 0) }
}

fn command(announcement: &Announcement, step: Step) -> Command {
    let action = Action::Announce { announcement: Box::new(announcement.clone()), step, reason: reason("") };
    Command { cluster: CLUSTER, key: KeyId::of_cluster(CLUSTER), action }
}

/// Also checks that a duplicate changes nothing, and that a snapshot loses nothing.
fn changes(machine: &mut Machine, announcement: &Announcement, step: Step) -> bool {
    let verdict = machine.apply(&command(announcement, step));
    assert!(matches!(machine.apply(&command(announcement, step)), Verdict::AlreadyDone { .. }));
    assert_eq!(State::from_bytes(&machine.state.to_bytes()).unwrap(), machine.state);
    matches!(verdict, Verdict::Changed { .. })
}

fn covers_key(machine: &Machine, unix_ms: u64) -> bool {
    machine.state.book().announcements().covers_key(key_id(0), &[signer(0), signer(1)], unix_ms)
}

#[test]
fn an_announcement_needs_its_cluster_and_rule_version_9() {
    let add = command(&halt(), Step::Add);
    assert_eq!(under_rules(8).apply(&add).rule(), Rule::RulesInForce);
    assert!(under_rules(8).apply(&add).is_denied());
    assert_eq!(
        under_rules(9).apply(&Command { cluster: ClusterId([9; 16]), ..add }).rule(),
        Rule::ClusterMatches
    );
}

#[test]
fn the_announcement_of_a_restore_ends_at_the_first_signature_and_others_stay() {
    let restore = Announcement { ends_at_first_signature: true, ..work(Target::All, "restore", 0) };
    let mut machine = under_rules(10);
    let covers = |machine: &Machine| {
        let rest = machine.state.book().announcements().after_first_signature();
        [covers_key(machine, 50), rest.covers_key(key_id(0), &[signer(0)], 50), !rest.is_empty()]
    };
    assert!(changes(&mut machine, &restore, Step::Add));
    assert_eq!(covers(&machine), [true, false, false]);
    assert!(changes(&mut machine, &work(Target::All, "upgrade", 0), Step::Add));
    assert_eq!(covers(&machine), [true; 3]);

    let is_denied = under_rules(9).apply(&command(&restore, Step::Add)).is_denied();
    assert!(is_denied, "release 0.4.0 would lose the field");
}

#[test]
fn a_key_is_covered_only_if_none_of_its_signers_should_work() {
    let of_signer = |number| Target::Signer(signer(number));
    for (targets, has_key, has_signer) in [
        (vec![Target::Key(key_id(0))], true, false),
        (vec![Target::Key(key_id(1)), of_signer(1)], false, false),
        (vec![of_signer(0)], false, true),
        (vec![of_signer(0), of_signer(1)], true, true),
        (vec![Target::All], true, true),
    ] {
        let mut machine = under_rules(9);
        for target in &targets {
            assert!(changes(&mut machine, &work(target.clone(), "work", 0), Step::Add));
        }

        let announcements = machine.state.book().announcements();
        assert_eq!(covers_key(&machine, 99), has_key, "{targets:?}");
        assert_eq!(announcements.covers_signer(&signer(0), 99), has_signer, "{targets:?}");
        assert!(!covers_key(&machine, 100) && !announcements.covers_signer(&signer(0), 100), "{targets:?}");
    }
}

#[test]
fn a_late_step_changes_neither_a_replacement_nor_other_work() {
    let mut machine = under_rules(9);
    let [first, extended] = [0, 90].map(|at_ms| work(Target::Key(key_id(0)), "disk", at_ms));
    for announcement in [&halt(), &first, &extended] {
        assert!(changes(&mut machine, announcement, Step::Add));
    }
    assert!(!changes(&mut machine, &first, Step::End) && covers_key(&machine, 150));
    assert!(changes(&mut machine, &extended, Step::End) && !covers_key(&machine, 95));

    // The next leader cannot start the time again.
    assert!(changes(&mut machine, &halt(), Step::Begin(500)));
    assert!(!changes(&mut machine, &halt(), Step::Begin(590)));
    assert!(covers_key(&machine, 599) && !covers_key(&machine, 600));

    assert!(changes(&mut machine, &halt(), Step::End));
    assert_eq!(machine.state.book(), under_rules(9).state.book());
}

#[test]
fn work_at_a_height_ends_by_blocks_or_by_time() {
    for (began_ms, height, step) in [
        (None, None, None),
        (None, Some(989), None),
        (None, Some(990), Some(Step::Begin(500))),
        (None, Some(1_050), Some(Step::End)),
        (Some(401), None, None),
        (Some(401), Some(1_049), None),
        (Some(401), Some(1_050), Some(Step::End)),
        (Some(400), None, Some(Step::End)),
    ] {
        assert_eq!(
            Announcement { began_ms, ..halt() }.due_step(500, height),
            step,
            "{began_ms:?} {height:?}"
        );
    }
}
