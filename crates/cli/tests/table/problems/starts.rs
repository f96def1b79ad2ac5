//! A key starts although the guard cluster has forgotten something. Its signers or its chain still know it.

use super::chain_node::ChainNode;
use super::{ALPHA, BETA, Problem};
use crate::judge::{BLOCK, RIVAL};
use crate::kinds::Kind;
use crate::world::{NODE_SETTINGS, World};
use interlock_disk::RealDisk;
use interlock_signer::KeyMemory;
use interlock_testkit::http_server::{Server, response};
use interlock_testkit::process::run_to_end;
use interlock_testkit::wait::until;
use std::collections::BTreeSet;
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
        let before = self.read("guard-1/node.toml");
        let receiver = before.find("[webhook]").map_or("", |start| &before[start..]);
        self.members.truncate(1);
        self.files
            .write_node(&self.members[0], &data, &self.members, &[NODE_SETTINGS, receiver].concat())
            .unwrap();
        self.files.write_operator("ops", &self.members).unwrap();
        self.must(&format!("restore backup {sources} --config guard-1/node.toml --reason lost --yes"));
        self.start_nodes();

        self.cluster_id = self.json("status")["cluster_id"].as_str().unwrap().to_owned();
        [ALPHA, BETA].into_iter().for_each(|index| self.install(index, "--repin"));
        self.must(&format!("key lift-quarantine val --attestation fenced --cluster-id {}", self.cluster_id));
    }

    /// Alpha knows of the freeze, and could not begin. An unfreeze could overtake a request, so it sends none.
    fn wait_for_own_refusal(&mut self) {
        until("the own refusal", || {
            self.refusal(ALPHA, self.height + 1, BLOCK).contains("frozen, quarantined or retired")
        });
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
fn an_agent_repeats_a_freeze_from_before_the_restore() {
    let mut world = World::with_key(Kind::Identity, 1);
    world.add_machine(ALPHA);
    world.sign_next();
    world.must("backup save --out backup");
    world.must("key freeze val --reason moved");
    until("the memory", || world.memory(ALPHA).0.values().any(|key| key.is_stopped));

    world.restore_with("");
    world.start_machine(ALPHA);
    until("the freeze", || world.must("key show val").contains("signer alpha remembers"));

    world.must("key unfreeze val --reason checked");
    world.sign_next();
    until("the memory", || world.memory(ALPHA).0.is_empty());
}

/// The log has the incident of the first lost node. Only the last node has sent the one without a leader.
#[test]
fn a_restored_cluster_ends_each_incident_of_the_old_one_at_the_pager() {
    let mut world = World::formatted(Kind::Ed25519, 3);
    let pager = Server::start(|_| response("202 Accepted", ""));
    let alerts = |action: &str| -> BTreeSet<String> {
        let events = pager.requests().into_iter().map(|request| request.json());
        events
            .filter(|event| event["event_action"] == action)
            .map(|event| event["dedup_key"].to_string())
            .collect()
    };
    world.files.write("token", "0123456789abcdef0123456789abcdef").unwrap();
    let receiver =
        format!("[webhook]\nformat = 'pagerduty'\nurl = '{}'\ntoken_file = '../token'\n", pager.url());
    (1..=3).for_each(|id| world.edit(&format!("guard-{id}/node.toml"), |text| text + &receiver));
    world.start_nodes();
    world.add_key();
    world.add_machine(ALPHA);
    world.add_machine(BETA);
    world.sign_next();

    world.nodes.remove(&3);
    until("the first incident", || alerts("trigger").iter().any(|alert| alert.contains("node_down")));
    world.must("backup save --out backup");
    world.nodes.remove(&2);
    until("the second incident", || alerts("trigger").iter().any(|alert| alert.contains("no_leader")));

    let old = alerts("trigger");
    world.restore_with(BOTH_DIRECTORIES);
    until("their ends", || match old.difference(&alerts("resolve")).next() {
        Some(open) => Err(format!("{open} is open")),
        None => Ok(()),
    });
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

    world.wait_for_own_refusal();

    world.must("key unfreeze val --reason why");
    world.wait_for(&[Problem::Waiting], true, |_| {});
    assert!(world.refusal(ALPHA, world.height + 2, BLOCK).contains("a copy signs it"));

    (0..2).for_each(|_| add_block(&mut world, false));
    world.height += 1;
    world.sign_next();
}

/// Bug: the holder had no address of a chain node. It signed beside the copy that `status` showed.
#[test]
fn a_holder_without_a_witness_waits_for_the_copy_that_its_standby_sees() {
    let mut world = World::with_key(Kind::Ed25519, 1);
    world.add_machine(ALPHA);
    world.sign_next();
    let (node, url) = ChainNode::start(world.height);
    node.lock().has_new_votes = true;
    world.chain.witness = format!("rpc_addresses = ['{url}']\nlive_votes = 'none'\n");
    world.add_machine(BETA);
    let add_block = |world: &mut World, is_signed: bool| {
        world.height += 1;
        let mut node = node.lock();
        node.signed.extend(is_signed.then_some(world.height));
        node.height = world.height;
    };
    world.must("key freeze val --reason moved");
    world.wait_for(&[Problem::ForeignSignature], true, |world| add_block(world, true));

    // The copy is between two votes, so no witness freezes the key again.
    world.wait_for(&[Problem::Waiting], true, |world| drop(world.must("key unfreeze val --reason why")));
    assert!(world.refusal(ALPHA, world.height + 2, RIVAL).contains("signer beta has seen a copy"));

    (0..2).for_each(|_| add_block(&mut world, false));
    world.height += 1;
    world.sign_next();
}

/// Bugs: votes from before the key was added held no other signer. A new leader had forgotten the copy.
#[test]
fn a_new_leader_keeps_a_new_key_waiting_for_the_copy_that_its_standby_sees() {
    let mut world = World::with_key(Kind::Ed25519, 3);
    let (node, url) = ChainNode::start(world.height);
    world.height += 3;
    node.lock().signed.insert(world.height);
    node.lock().height = world.height;
    let unwatched = std::mem::replace(
        &mut world.chain.witness,
        format!("rpc_addresses = ['{url}']\nlive_votes = 'none'\n"),
    );
    world.add_machine(BETA);
    world.wait_for(&[Problem::Waiting], true, |_| {});
    world.chain.witness = unwatched;
    world.add_machine(ALPHA);
    let refuses = |world: &mut World, height, why: &str| {
        world.must("failover val --to alpha --force --reason test");
        until(why, || world.refusal(ALPHA, height, RIVAL).contains(why));
    };

    let leader = world.json("cluster status")["leader"].as_u64().unwrap();
    world.nodes.remove(&leader);
    let height = world.height;
    refuses(&mut world, height + 1, "signer beta has seen a copy");

    world.must("key unfreeze val --skip-wait --reason checked");
    refuses(&mut world, height, "a vote of a copy of the key at height");
    world.sign_next();
}

#[test]
fn a_skip_ends_one_wait_and_is_in_the_audit_trail() {
    let mut world = World::with_key(Kind::Ed25519, 1);
    let (node, url) = ChainNode::start(world.height);
    node.lock().is_down = true;
    world.chain.witness = format!("rpc_addresses = ['{url}']\nlive_votes = 'none'\nwait_blocks = 3\n");
    world.add_machine(ALPHA);
    world.wait_for(&[Problem::Waiting], true, |_| {});

    world.must("key unfreeze val --skip-wait --reason checked");
    world.sign_next();
    assert!(world.must("audit tail --key val").contains("skip the wait for a copy (operator ops: checked)"));

    world.must("key freeze val --reason moved");
    world.wait_for(&[Problem::Frozen], true, |_| {});
    world.must("key unfreeze val --reason back");
    world.wait_for(&[Problem::Waiting], true, |_| {});
}

/// Bug: one failed request counted as the look at the chain.
#[test]
fn a_node_that_fails_once_still_shows_the_copy() {
    let mut world = World::with_key(Kind::Ed25519, 1);
    let (node, url) = ChainNode::start(world.height);
    world.chain.witness = format!("rpc_addresses = ['{url}']\nlive_votes = 'none'\n");
    node.lock().is_down = true;
    world.add_machine(ALPHA);
    world.sign_next();
    world.must("key freeze val --reason moved");
    world.wait_for_own_refusal();
    world.must("key unfreeze val --reason back");
    world.wait_for(&[Problem::Frozen], false, |_| {});

    let height = world.height + 3;
    let mut state = node.lock();
    (state.signed, state.height) = ((world.height..=height).collect(), height);
    (state.is_down, state.failures) = (false, 1);
    drop(state);
    until("the wait", || world.refusal(ALPHA, height + 2, BLOCK).contains("a copy signs it"));
}

/// A CometBFT node never repeats a refused vote, so the refusal would halt its chain.
#[test]
fn by_default_a_key_with_a_third_of_the_power_keeps_a_request_until_the_guard_cluster_is_back() {
    let mut world = World::with_key(Kind::Ed25519, 1);
    let (node, url) = ChainNode::start(world.height);
    node.lock().is_essential = true;
    world.chain.witness = format!("rpc_addresses = ['{url}']\nlive_votes = 'none'\n");
    world.add_machine(ALPHA);
    world.sign_next();
    until("the voting power", || node.lock().has_shown_power);

    world.nodes.clear();
    let (log, height) = (world.files.log("alpha"), world.height + 1);
    let client = world.machines[ALPHA].client.take().unwrap();
    std::thread::scope(|scope| {
        let answer = scope.spawn(|| client.ask(height, BLOCK).map_err(|error| error.to_string()));
        let is_kept = || std::fs::read_to_string(&log).unwrap().contains("sign request waiting");
        until("the decision", || answer.is_finished() || is_kept());
        world.start_nodes();
        answer.join().unwrap().unwrap();
    });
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
