//! A key starts although the guard cluster has forgotten something. Its signers or its chain still know it.

use super::chain_node::ChainNode;
use super::{ALPHA, BETA, Problem};
use crate::judge::{BLOCK, RIVAL};
use crate::kinds::Kind;
use crate::world::{NODE_SETTINGS, World};
use interlock_disk::RealDisk;
use interlock_signer::KeyMemory;
use interlock_testkit::process::run_to_end;
use interlock_testkit::wait::until;
use std::process::Command;

impl World {
    fn memory(&self, index: usize) -> KeyMemory {
        KeyMemory::read(&RealDisk, &self.files.state_dir(self.machines[index].name)).unwrap()
    }

    /// All processes are lost. The operator restores the backup, and follows the printed steps.
    fn restore_with(&mut self, sources: &str) {
        self.nodes.clear();
        self.machines.iter_mut().for_each(|machine| machine.kill());
        let data = self.files.home.join("restored");
        self.files.write_node(&self.members[0], &data, &self.members, NODE_SETTINGS).unwrap();
        self.must(&format!("restore backup {sources} --config guard-1/node.toml --reason lost --yes"));
        self.start_nodes();

        self.cluster_id = self.json("status")["cluster_id"].as_str().unwrap().to_owned();
        [ALPHA, BETA].into_iter().for_each(|index| self.install(index, "--repin"));
        self.must(&format!("key lift-quarantine val --attestation fenced --cluster-id {}", self.cluster_id));
    }

    /// Why this machine refuses to sign a block at this height.
    fn refusal(&mut self, index: usize, height: u64, block: u8) -> String {
        self.ask(&[index], height, block).remove(&index).unwrap().map(drop).unwrap_err().to_string()
    }
}

const BOTH_DIRECTORIES: &str = "--watermark alpha/state --watermark beta/state";

#[test]
fn a_key_that_was_stopped_after_the_backup_stays_stopped() {
    for (kind, stop, has_directories) in [
        (Kind::Ed25519, "freeze", false),
        (Kind::Ed25519, "retire", true),
        (Kind::Tezos, "freeze", false),
        (Kind::Ethereum, "freeze", true),
    ] {
        let mut world = World::with_key(kind, 1);
        world.add_machine(ALPHA);
        world.install(BETA, "");
        world.must("backup save --out backup");
        world.must("key freeze val --reason moved");
        if stop == "retire" {
            world.must("key retire val --reason moved --yes");
        }
        until("the memory", || world.memory(ALPHA).0.values().any(|key| key.is_stopped));

        let height =
            format!("--chain-height {}=1000", world.json("key show val")["chain_id"].as_str().unwrap());
        world.restore_with(if has_directories { BOTH_DIRECTORIES } else { &height });
        assert_eq!(world.json("key show val")["state"], "frozen", "{kind:?} {stop}");
        assert!(world.must("key show val").contains("signer alpha remembers"));
    }
}

#[test]
fn a_standby_that_restarts_refuses_a_guard_cluster_from_a_snapshot() {
    let mut world = World::with_key(Kind::Ed25519, 1);
    world.add_machine(ALPHA);
    world.sign_next();
    world.nodes.clear();
    let shell = |world: &World, line: &str| {
        run_to_end(Command::new("sh").args(["-c", line]).current_dir(&world.files.home)).unwrap();
    };
    shell(&world, "cp -a guard-1 snapshot");
    world.start_nodes();
    world.add_machine(BETA);
    (0..3).for_each(|_| world.sign_next());
    let height = world.height;
    until("the memory", || {
        world.memory(BETA).0.values().any(|key| key.approved.map(|at| at.height) == Some(height))
    });

    world.nodes.clear();
    world.machines.iter_mut().for_each(|machine| machine.kill());
    shell(&world, "rm -r guard-1 && mv snapshot guard-1");
    world.start_nodes();
    world.start_machine(BETA);
    until("the refusal", || {
        world.refusal(BETA, height, RIVAL).contains("the guard cluster has lost the approval")
    });
}

#[test]
fn by_default_an_unfrozen_key_waits_while_a_copy_signs() {
    let mut world = World::with_key(Kind::Ed25519, 1);
    let (node, url) = ChainNode::start(world.height);
    world.chain.witness = format!("rpc_address = '{url}'\nlive_votes = 'none'\n");
    let add_block = |world: &mut World, is_signed: bool| {
        world.height += 1;
        let mut node = node.lock();
        node.signed.extend(is_signed.then_some(world.height));
        node.height = world.height;
    };
    world.add_machine(ALPHA);
    world.sign_next();
    world.must("key freeze val --reason moved");
    (0..3).for_each(|_| add_block(&mut world, true));
    world.wait_for(&[Problem::Frozen], true, |_| {});

    world.must("key unfreeze val --reason why");
    world.wait_for(&[Problem::Waiting], true, |_| {});
    assert!(world.refusal(ALPHA, world.height + 2, BLOCK).contains("a copy signs it"));

    (0..2).for_each(|_| add_block(&mut world, false));
    world.height += 1;
    world.sign_next();
}

#[test]
fn a_mistyped_floor_of_the_backup_can_be_corrected_again_and_no_signature_is_forgotten() {
    let mut world = World::with_key(Kind::Ed25519, 1);
    world.must("key import val --at-height 12000000 --confirm-jump --reason typo");
    world.must("backup save --out backup");
    world.must("key remove val --reason typo");
    world.add_key();
    world.add_machine(ALPHA);
    world.install(BETA, "");
    (0..3).for_each(|_| world.sign_next());

    world.restore_with(BOTH_DIRECTORIES);
    assert_eq!(world.json("key show val")["reach_height"], 12_000_000);
    world.must("key remove val --reason typo");
    world.add_key();
    assert_eq!(world.json("key show val")["reach_height"], world.height);

    world.must(&format!("key lift-quarantine val --attestation fenced --cluster-id {}", world.cluster_id));
    world.start_machine(ALPHA);
    world.sign_next();
}
