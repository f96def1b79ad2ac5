//! Persistence Core-1, 2022-11-06: after a halt, the chain was restarted from a snapshot. Several validators
//! (Hashquark, Fox99, Smart Stake, Stakin and others) had not kept `priv_validator_state.json`. They signed heights
//! again and were tombstoned. Neutron, 2023-08-01: two validators signed again after an upgrade was rolled back (Cosmos
//! Hub proposal 818).
//!
//! The guard cluster's records are not part of the chain's data. Required: if a chain goes back to its first height,
//! the holder of the lease refuses every height that was signed. At the first unsigned height, it signs again, without
//! an operator.

use interlock_toychain::{Chain, ChainConfig, Event};

use crate::world::{CHAIN_ID, DEADLINE, World};

#[test]
fn persistence_2022_a_chain_that_goes_back_is_refused_what_was_signed() {
    let mut world = World::running();
    let first = world.take_chain();
    let before = world.runtime.block_on(first.stop());
    assert!(before.conflicts.is_empty(), "{:?}", before.conflicts);
    let signed = world.taps().iter().flat_map(|tap| world.read_tap(tap));
    let signed_height = signed.map(|entry| entry.signed.height).max().expect("heights were signed");

    let listen = (0..2).map(|node| world.address(node).clone()).collect();
    let mut config = ChainConfig::new(CHAIN_ID, world.key.verifying_key(), listen);
    // A height counts as signed only if its votes arrive in this time, also on a busy machine.
    config.precommit_wait_ms = 2_000;
    let chain = world.runtime.block_on(Chain::start(config)).unwrap();
    let mut events = chain.events();
    world.runtime.block_on(chain.wait_until_connected(DEADLINE)).unwrap();
    world.runtime.block_on(chain.begin());
    let mut refused = 0;
    let first_signed =
        world.wait_for_event(&mut events, "the first signature after the restart", |event| match event {
            // An earlier signature may be returned again for exactly the same vote.
            Event::Signed { height, is_repeat: false, .. } => Some(height),
            Event::Refused { height, .. } => {
                refused += usize::from(height <= signed_height);
                None
            }
            _ => None,
        });
    assert!(first_signed >= signed_height, "height {first_signed} was signed again");
    assert!(refused > 0, "nothing was asked for again, so nothing was tested");
    world.wait_for_event(&mut events, "a height that is signed whole", |event| {
        matches!(event, Event::HeightSigned { height } if height > signed_height).then_some(())
    });
    let after = world.runtime.block_on(chain.stop());
    assert!(after.conflicts.is_empty() && after.invalid == 0, "{after:?}");
    world.check_taps();
    world.cluster.must_run().unwrap();
}
