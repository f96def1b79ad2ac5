//! Kusama, 2020-07-31: a leak of file descriptors prevented validators from storing their votes. After a restart they
//! voted again, and many were slashed (reverted later by governance).
//!
//! If a write fails, there must be no signature. Required: a signer that cannot open files signs nothing that is not on
//! disk. The lease moves to the other signer. When file descriptors are available again, the first one becomes a
//! standby without a restart. A guard node whose writes fail ends and reports the reason, and the other nodes continue
//! to approve.

use crate::stage::other;
use crate::world::{World, node_of};

/// Lower than the number of open files of any process. Open files stay open, but no new ones are possible.
const NOTHING_MORE: u64 = 1;

#[test]
fn kusama_2020_descriptors_run_out() {
    let mut world = World::running();
    let (holder, _) = world.lease();
    world.wait_until_healthy(other(&holder));
    let before = world.cluster.signer_process(&holder).unwrap().limit_open_files(NOTHING_MORE).unwrap();
    let successor = world.takeover_from(&holder, |world| {
        // The validator node restarts, so the signer needs a new connection.
        world.runtime.block_on(world.chain().stop_node(node_of(&holder))).unwrap();
        world.runtime.block_on(world.chain().start_node(node_of(&holder))).unwrap();
    });
    assert_eq!(successor, other(&holder));
    let signed = world.tap(&holder).len();
    world.sign_on(3);
    assert_eq!(world.tap(&holder).len(), signed, "it signs on a connection that it cannot have");
    world.cluster.signer_process(&holder).unwrap().limit_open_files(before).unwrap();
    world.wait_until_healthy(&holder);

    let leader = world.cluster.wait_for_leader(None).unwrap();
    world.cluster.node_process(leader).unwrap().limit_open_files(NOTHING_MORE).unwrap();
    let (code, log) = world.cluster.wait_for_end(leader).unwrap();
    assert!(code != Some(0) && log.contains("Too many open files"), "{code:?}: {log}");
    world.sign_on(2);
    world.cluster.start_node(leader).unwrap();
    world.wait_until_whole();
    world.finish();
}
