//! The rule that ends a quarantine keeps both properties. The same model finds the double signs of rule version 8.

use interlock_model::{RestoreSetting, Size, check_restore};

fn check_all(size: Size) {
    for setting in RestoreSetting::all(size) {
        let outcome = check_restore(setting);
        println!("{}: {} states", setting.name, outcome.unique_states);
        assert_eq!((outcome.conflict, outcome.stuck), (None, None), "{}", setting.name);
    }
}

#[test]
fn true_inputs_never_give_a_conflict_and_each_key_can_sign_again() {
    check_all(Size::Small);
}

#[test]
fn large_worlds_keep_both_properties() {
    check_all(Size::Large);
}

#[test]
fn rule_version_8_signs_twice() {
    for (mut setting, cause) in [
        (RestoreSetting::OLD_BACKUP, "DecideJump"),
        (RestoreSetting::LATE_SIGNER, "LoseDirectory(2)"),
        (RestoreSetting::OUTDATED, "are_outdated: true"),
        (RestoreSetting::IN_A_ROW, "Backup"),
    ] {
        setting.rules = 8;
        let steps = check_restore(setting).conflict.expect(setting.name);
        println!("{}: {steps}", setting.name);
        assert!(steps.contains(cause));
    }
}
