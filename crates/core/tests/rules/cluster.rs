//! What holds for a whole cluster: its rule version, and the signers in maintenance.

use crate::build::{CLUSTER, COMETBFT, GENERIC, add_key, key_id, reason, signer};
use crate::claims::under_rules;
use interlock_core::book::RULES_NEWEST;
use interlock_core::command::AddKey;
use interlock_core::fleet::FleetChange;
use interlock_core::{Action, ClusterId, Command, KeyId, Policy};

/// A node stops at a command that it does not understand. So a command that every release refuses must not count.
#[test]
fn only_a_valid_raise_beyond_the_newest_rules_is_not_understood() {
    let machine = under_rules(RULES_NEWEST);
    let subject = KeyId::of_cluster(CLUSTER);
    for (cluster, key, expected_rules, rules, is_understood) in [
        (CLUSTER, subject, RULES_NEWEST, RULES_NEWEST + 1, false),
        (ClusterId([9; 16]), subject, RULES_NEWEST, RULES_NEWEST + 1, true),
        (CLUSTER, key_id(COMETBFT), RULES_NEWEST, RULES_NEWEST + 1, true),
        (CLUSTER, subject, RULES_NEWEST - 1, RULES_NEWEST + 1, true),
        (CLUSTER, subject, RULES_NEWEST, RULES_NEWEST + 2, true),
    ] {
        let command = Command { cluster, key, action: Action::RaiseRules { expected_rules, rules } };
        assert_eq!(machine.state.book().understands(&command).is_ok(), is_understood, "{command:?}");
    }
}

#[test]
fn a_signer_is_in_maintenance_once_and_until_its_own_end() {
    let mut machine = under_rules(RULES_NEWEST);
    for (number, begins, expected) in
        [(0, true, &[0][..]), (0, true, &[0]), (1, true, &[0, 1]), (0, false, &[1])]
    {
        let expected_version = machine.state.book().settings().automation_version();
        let action =
            Action::SetMaintenance { expected_version, signer: signer(number), begins, reason: reason("") };
        let command = Command { cluster: CLUSTER, key: KeyId::of_cluster(CLUSTER), action };
        assert!(machine.apply(&Command { cluster: ClusterId([9; 16]), ..command.clone() }).is_denied());
        machine.apply(&command);

        let expected: Vec<_> = expected.iter().copied().map(signer).collect();
        assert_eq!(machine.state.book().settings().in_maintenance(), expected);
    }
}

#[test]
fn only_a_change_for_this_cluster_reaches_its_fleet() {
    let mut machine = under_rules(RULES_NEWEST);
    let change = FleetChange::AddList { id: 1, list: Vec::new().into(), replaces: [].into() };
    let action = Action::Fleet(Box::new(change));
    for (cluster, lists) in [(ClusterId([9; 16]), 0), (CLUSTER, 1)] {
        machine.apply(&Command { cluster, key: KeyId::of_cluster(cluster), action: action.clone() });
        assert_eq!(machine.state.book().fleet().lists.len(), lists);
    }
}

#[test]
fn a_replay_before_rule_version_8_still_adds_a_key_under_a_second_protocol() {
    for (rules, is_denied) in [(7, false), (8, true)] {
        let mut machine = under_rules(rules);
        let first = add_key(COMETBFT, Policy::default());
        let second = AddKey { public_key: first.public_key.clone(), ..add_key(GENERIC, Policy::default()) };
        assert!(!machine.apply(&first.into_command(CLUSTER)).is_denied());
        assert_eq!(machine.apply(&second.into_command(CLUSTER)).is_denied(), is_denied, "{rules}");
    }
}
