//! Keys with old settings, and keys that do not sign in time or at all.

use super::{ALPHA, BETA, Problem};
use crate::chain::{history_options, key_options};
use crate::judge::BLOCK;
use crate::kinds::Kind;
use crate::world::World;
use interlock_core::Policy;
use std::time::Duration;

/// With blocks of this length, a part may take a whole second. So a busy machine is not slow.
const BLOCK_TIME: Duration = Duration::from_secs(2);
/// A guard node learns the rhythm of a key from five blocks. On a busy machine, it may not see each one.
const BLOCKS_FOR_RHYTHM: usize = 8;

#[test]
fn a_new_cluster_gets_a_key_with_an_old_default() {
    let mut world = World::formatted(Kind::Ed25519, 1);
    let add = |name, kind| {
        format!(
            "key add --yes --name {name} --signer beta {} {}",
            key_options(kind),
            history_options(kind, 1)
        )
    };
    world.start_nodes();
    world.ends(&[Problem::NoKeys], |world| world.add_key());

    world.must(&add("baker", Kind::Tezos));
    world.raises(&[Problem::OldDefaults], |world| {
        let old_default = Policy::default().max_jump_heights;
        world.must(&format!("key policy baker --max-jump {old_default} --reason test"));
    });
}

#[test]
fn a_validator_node_jumps_and_a_copy_signs() {
    let mut world = World::with_key(Kind::Ed25519, 1);
    world.add_machine(ALPHA);
    world.sign_next();

    let mut far_height = world.height + Policy::default().max_jump_heights;
    world.raises_by_repeating(&[Problem::Refused], |world| {
        far_height += 1;
        world.ask(&[ALPHA], far_height, BLOCK);
    });

    world.raises_by_repeating(&[Problem::ForeignSignature, Problem::Frozen], |world| {
        world.chain.copy_signs(world.height + 2);
    });
}

#[test]
fn a_standby_is_asked_late_and_the_chain_halts() {
    let mut world = World::with_key(Kind::Ed25519, 1);
    world.add_machine(ALPHA);
    world.sign_next();
    world.must("automation pause val --reason test");
    world.add_machine(BETA);

    world.raises(&[Problem::Slow, Problem::Silent], |world| {
        for _ in 0..BLOCKS_FOR_RHYTHM {
            world.sign_next();
            std::thread::sleep(BLOCK_TIME);
            world.sign_on(BETA);
        }
    });
}
