//! What the witness of a signer reads from its validator node.

use super::chain_node::{ChainNode, Standing};
use super::{ALPHA, BETA, Problem};
use crate::clients::Client;
use crate::judge::BLOCK;
use crate::kinds::Kind;
use crate::world::World;
use interlock_host::Mutex;
use interlock_testkit::wait::until;
use std::sync::Arc;

/// `settings` are further lines of `[key.witness]`.
fn watched(settings: &str) -> (World, Arc<Mutex<ChainNode>>) {
    let mut world = World::with_key(Kind::Ed25519, 1);
    let (node, url) = ChainNode::start(world.height);
    world.chain.witness = format!("rpc_address = '{url}'\nlive_votes = 'none'\n{settings}\n");
    (world, node)
}

#[test]
fn a_validator_misses_ever_more_blocks_and_is_jailed() {
    let (mut world, node) = watched("");
    let miss = |world: &mut World, blocks: u64| {
        world.height += blocks;
        node.lock().height = world.height;
    };
    let sign = |world: &mut World| {
        world.sign_next();
        node.lock().signed.insert(world.height);
        node.lock().height = world.height;
    };
    world.must("key policy val --max-jump 200 --reason test");
    world.add_machine(ALPHA);
    sign(&mut world);

    world.raises(&[Problem::LosingBlocks], |world| {
        for _ in 0..6 {
            miss(world, 1);
            sign(world);
        }
    });
    world.raises(&[Problem::MissingBlocks], |world| miss(world, 6));
    world.raises(&[Problem::NotVoting], |world| miss(world, 10));
    world.raises(&[Problem::JailNear], |world| miss(world, 100));
    world.raises(&[Problem::JumpAhead], |world| miss(world, 50));

    world.raises_by_repeating(&[Problem::Jailed], |world| {
        node.lock().standing = Standing::Jailed;
        miss(world, 1);
    });
}

#[test]
fn a_new_validator_node_is_not_ready() {
    let (mut world, node) = watched("wait_blocks = 3");
    world.raises(&[Problem::Waiting], |world| world.add_machine(ALPHA));
    world.holder();

    world.raises_by_repeating(&[Problem::NotInSet], |_| {
        node.lock().standing = Standing::Unbonded;
        node.lock().height += 1;
    });

    world.raises(&[Problem::WitnessBlind], |_| node.lock().is_down = true);
    node.lock().is_down = false;
    world.raises(&[Problem::HolderCatchingUp], |_| node.lock().is_catching_up = true);
}

/// Alpha signs, with these witness settings. Then the node of beta stops listening, but its RPC still names the key.
fn beside_a_key_file(mut world: World, settings: &str) -> (World, Arc<Mutex<ChainNode>>) {
    world.chain.witness = settings.to_owned();
    world.add_machine(ALPHA);
    world.sign_next();

    let (node, url) = ChainNode::start(world.height);
    world.chain.witness = format!("rpc_address = '{url}'\nlive_votes = 'none'\n");
    world.add_machine(BETA);
    until("a look at the node that listens", || world.must("key show val").contains("node-of-beta, by beta"));
    world.sign_next();

    world.raises(&[Problem::OwnKeyFile], |world| world.machines[BETA].client = None);
    (world, node)
}

impl World {
    /// Asks alpha for the next height.
    fn is_held(&mut self) -> bool {
        let answer = self.ask(&[ALPHA], self.height + 1, BLOCK).remove(&ALPHA).unwrap();
        answer.is_err_and(|error| error.to_string().contains("node-of-beta of signer beta runs with its own"))
    }
}

#[test]
fn a_node_with_its_own_key_file_holds_a_window_elsewhere_across_a_restart_of_the_leader() {
    let world = World::with_key(Kind::Ed25519, 1);
    world.must("key policy val --window-heights 8 --reason test");
    // It names the key too, but its word holds nothing.
    let (_far_node, url) = ChainNode::start(world.height);
    let (mut world, node) = beside_a_key_file(world, &format!("rpc_addresses = ['{url}']\n"));
    assert!(world.json("key show val")["window_up_to_height"].as_u64() > Some(world.height));

    until("the holder to stop", || world.is_held());
    let status = world.json("status");
    let first = &status["problems"][0];
    assert!(first["kind"] == "own_key_file" && first["severity"] == "critical", "{status}");
    assert!(world.must("key show val").contains("stop that node"));

    let held = &[Problem::OwnKeyFile, Problem::Waiting];
    world.nodes.clear();
    assert!(world.is_held(), "without a leader");
    world.start_nodes();
    world.wait_for(held, true, |world| assert!(world.is_held(), "under a new leader"));

    world.ends(held, |_| node.lock().is_down = true);
    world.sign_next();
    assert_eq!(world.json("key show val")["state"], "active");
}

#[test]
fn a_hold_stops_each_new_holder_without_a_witness_until_the_node_is_corrected() {
    let (mut world, _node) = beside_a_key_file(World::with_key(Kind::Ed25519, 1), "");
    assert!(world.is_held());

    // The node runs on, although no signer reports it any more.
    world.machines[BETA].kill();
    world.restart_machine(ALPHA);
    assert_eq!(world.holder(), ALPHA);
    assert!(world.is_held());

    world.start_machine(BETA);
    world.machines[BETA].client = None;
    world.wait_for(&[Problem::SignerDisconnected], false, |_| {});
    assert!(world.is_held());

    world.ends(&[Problem::OwnKeyFile], |world| {
        let config = world.files.signer_config("beta");
        world.machines[BETA].client = Some(Client::start(world.kind, world.machines[BETA].address, &config));
    });
    world.sign_next();
}
