//! The rule that ends a quarantine keeps both properties. With a false statement, the model finds a conflict.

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
fn a_false_statement_and_a_lost_directory_give_a_conflict() {
    let mut setting = RestoreSetting::OLD_BACKUP;
    setting.has_false_statements = true;
    let steps = check_restore(setting).conflict.expect("a conflict");
    assert!(steps.contains("LoseDirectory") && steps.contains("stated: Chain"), "{steps}");
}
