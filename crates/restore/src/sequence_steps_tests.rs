//! The random sequences for the simulation of restores.

use super::*;

/// One step, or a few that are rare by chance.
fn steps() -> impl Strategy<Value = Vec<Step>> {
    let given = || {
        prop::sample::select(&[
            Given::Nothing,
            Given::Nothing,
            Given::Present,
            Given::Present,
            Given::OldCopy,
        ])
    };
    let stated = prop_oneof![
        2 => Just(Stated::Nothing),
        2 => Just(Stated::Right),
        5 => (1..200_u64).prop_map(Stated::Behind),
        1 => Just(Stated::Mistyped),
    ];
    let never = Some(OldCluster::Never);
    let add = prop::sample::select(vec![
        None,
        never,
        never,
        Some(OldCluster::Covered),
        Some(OldCluster::NeverNamed),
    ])
    .prop_map(Step::Add);
    let restore = (any::<prop::sample::Index>(), [given(), given()], stated)
        .prop_map(|(backup, given, stated)| Step::Restore(backup, given, stated));
    let one = prop_oneof![
        6 => (0..2_usize, 1..80_u64).prop_map(|(signer, heights)| Step::Sign(signer, heights)),
        1 => Just(Step::Backup),
        1 => Just(Step::Idle),
        3 => Just(Step::CheckJumps),
        2 => restore.clone(),
        1 => (0..2_usize).prop_map(Step::LoseSigner),
        6 => (0..2_usize).prop_map(Step::Enroll),
        2 => add.clone(),
        4 => any::<bool>().prop_map(|is_old| Step::Lift { is_old }),
    ];
    prop_oneof![
        10 => one.prop_map(|step| vec![step]),
        // An old script runs before anything else.
        2 => (restore, add.clone()).prop_map(|(restore, add)| vec![restore, add]),
        // The late key starts to sign.
        1 => (add, 0..2_usize)
            .prop_map(|(add, signer)| vec![add, Step::Enroll(0), Step::Enroll(1), Step::Sign(signer, 60)]),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 1000, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn nothing_known_is_signed_twice_and_the_chain_continues(
        steps in prop::collection::vec(steps(), 10..40),
        enrolled in 0..3_usize,
    ) {
        let mut world = World::new();
        for step in steps.iter().flatten() {
            world.take(step);
            world.tempt();
        }
        world.continue_by_height(enrolled);
        world.continue_after_loss();
    }
}
