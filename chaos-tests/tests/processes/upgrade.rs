//! Replaces the processes one at a time while the chain signs, as described in `docs/guide/upgrade.md`. Old and new
//! ones work together meanwhile.
//!
//! `INTERLOCK_UPGRADE_FROM` is the path of the old program. `cargo xtask upgrade` builds it from the last release.
//! Without it, all processes are replaced with the same program, like a rolling restart.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use interlock_checker::Floors;
use interlock_core::book::RULES_NEWEST;
use interlock_testkit::cluster::{KEY_NAME, NODE_IDS};
use interlock_testkit::files::RAISE_RULES;
use interlock_testkit::program::interlock;
use interlock_toychain::Event;
use serde_json::Value;
use tokio::sync::broadcast;
use tokio::task::JoinHandle;

use crate::world::{SIGNERS, World};

/// As long as the commit timeout of CometBFT. A vote that comes later is missed.
const PRECOMMIT_WAIT_MS: u64 = 1_000;

/// The observations of the validator nodes.
#[derive(Debug, Default)]
struct Seen {
    signed: u64,
    /// Heights without our precommit.
    missed: u64,
    /// The reasons of refusals, and their numbers.
    refusals: BTreeMap<String, u64>,
    /// Requests that were neither signed nor refused.
    unanswered: Vec<String>,
}

/// A run in which the processes are replaced.
struct Upgrade {
    world: World,
    seen: JoinHandle<Seen>,
    /// Epoch of the lease, counting the failovers of this test.
    epoch: u64,
}

impl Upgrade {
    /// Starts everything with this program, and waits until heights pass.
    fn begun(program: &Path) -> Self {
        // On a busy machine, the chain passes a holder that is well. That must not move the lease.
        let mut world = World::configured(program, SIGNERS.len(), &SIGNERS, "stalled_ms = 0", |chain| {
            chain.precommit_wait_ms = PRECOMMIT_WAIT_MS;
        });
        world.cluster.start_all().unwrap();
        world.begin();
        world.sign_on(3);
        let seen = world.runtime.spawn(watch(world.chain().events()));
        let epoch = world.lease().1;
        Self { world, seen, epoch }
    }

    /// Waits until heights pass again, and checks that the state has not changed.
    fn settle(&mut self) {
        self.world.wait_until_whole();
        self.world.wait("followers that are not behind", |world| {
            let printed = world.cluster.operate(&["cluster", "members", "--output", "json"]);
            let view: Value =
                printed.map(|text| serde_json::from_str(&text).unwrap()).map_err(|e| e.to_string())?;
            let members = view["members"].as_array().unwrap();
            let behind =
                members.iter().any(|member| member["behind_entries"].as_u64().is_none_or(|count| count > 2));
            if behind { Err(view.to_string()) } else { Ok(()) }
        });
        self.world.sign_on(3);
        assert_eq!(self.world.lease().1, self.epoch, "the lease moved although its holder was healthy");
    }

    fn node(&mut self, id: u64, program: &Path) {
        eprintln!("node {id} gets {}", program.display());
        self.world.cluster.upgrade_node(id, program).unwrap();
        self.settle();
    }

    /// Transfers the leadership, with a command of either program.
    fn lead(&mut self, id: u64) {
        eprintln!("node {id} gets the leadership");
        self.world.cluster.operate(&["cluster", "transfer-leader", "--to", &id.to_string()]).unwrap();
        assert_eq!(self.world.cluster.wait_for_leader(None).unwrap(), id);
        self.settle();
    }

    /// Replaces the standby, then moves the lease to it.
    fn standby(&mut self, program: &Path) {
        let holder = self.world.lease().0;
        let standby = SIGNERS.into_iter().find(|name| *name != holder).unwrap();
        eprintln!("signer {standby} gets {}, and then the lease", program.display());
        self.world.cluster.upgrade_signer(standby, program).unwrap();
        self.world.wait_until_healthy(standby);
        self.settle();
        self.world.cluster.operate(&["failover", KEY_NAME, "--reason", "upgrade"]).unwrap();
        let (now, epoch) = self.world.lease();
        assert_eq!(now, standby);
        self.epoch = epoch;
        self.settle();
    }

    /// Replaces both signers, and the program of the operator.
    fn signers(&mut self, program: &Path) {
        self.standby(program);
        self.standby(program);
        self.world.cluster.operate_with(program);
    }

    /// The order of the guide: followers, then the leader.
    fn nodes(&mut self, program: &Path) {
        let leader = self.world.cluster.wait_for_leader(None).unwrap();
        let followers: Vec<u64> = NODE_IDS.into_iter().filter(|id| *id != leader).collect();
        self.node(followers[0], program);
        // A replaced leader with the other followers, then the reverse.
        self.lead(followers[0]);
        self.lead(leader);
        self.node(followers[1], program);
        self.node(leader, program);
    }

    /// The rule version in force.
    fn rules(&self) -> u64 {
        let file = self.world.directory().join("rules.backup");
        let save = ["backup", "save", "--output", "json", "--out", file.to_str().unwrap()];
        let saved: Value = serde_json::from_str(&self.world.cluster.operate(&save).unwrap()).unwrap();
        std::fs::remove_file(file).unwrap();
        saved["rules"].as_u64().unwrap()
    }

    /// A node that is started with the old program must say why it cannot run. With the new one, it must work again.
    fn refuse_old(&mut self, old: &Path, new: &Path) {
        let leader = self.world.cluster.wait_for_leader(None).unwrap();
        let id = NODE_IDS.into_iter().find(|id| *id != leader).unwrap();
        self.world.cluster.upgrade_node(id, old).unwrap();
        let (code, log) = self.world.cluster.wait_for_end(id).unwrap();
        assert!(code.is_some_and(|code| code != 0), "{code:?}: {log}");
        // It meets either the rule version or a newer encoding first.
        assert!(log.contains("upgrade it") || log.contains("upgrade this node"), "{log}");
        self.node(id, new);
    }

    /// Every request was signed, or refused for a reason, and the checker finds no violation.
    fn finish(mut self) -> Seen {
        self.settle();
        self.world.stop_chain();
        let seen = self.world.runtime.block_on(self.seen).unwrap();
        eprintln!("heights: {} signed, {} missed; refusals: {:#?}", seen.signed, seen.missed, seen.refusals);
        assert!(seen.unanswered.is_empty(), "{:?}", seen.unanswered);
        self.world.cluster.must_run().unwrap();
        self.world.judge_trails(Floors { signatures: 50, failovers: 2, refusals: 0 });
        seen
    }
}

/// Records events until the chain ends.
async fn watch(mut events: broadcast::Receiver<Event>) -> Seen {
    let mut seen = Seen::default();
    loop {
        match events.recv().await {
            Ok(Event::HeightSigned { .. }) => seen.signed += 1,
            Ok(Event::HeightMissed { height }) => {
                eprintln!("height {height} is missed");
                seen.missed += 1;
            }
            Ok(Event::Refused { description, .. }) => {
                let reason = description.split(':').next().unwrap_or_default().to_owned();
                *seen.refusals.entry(reason).or_default() += 1;
            }
            Ok(Event::Disconnected { reason, .. }) if reason.starts_with("no answer") => {
                seen.unanswered.push(reason);
            }
            Ok(_) => {}
            Err(broadcast::error::RecvError::Closed) => return seen,
            Err(error) => panic!("events were lost: {error}"),
        }
    }
}

#[test]
fn processes_are_replaced_one_at_a_time_while_the_chain_signs() {
    match std::env::var_os("INTERLOCK_UPGRADE_FROM") {
        Some(old) => upgrade_and_go_back(&PathBuf::from(old), interlock()),
        None => restart_all(interlock()),
    }
}

/// Other tests share the processors with this one, so it does not count missed heights.
fn restart_all(program: &Path) {
    let mut run = Upgrade::begun(program);
    run.nodes(program);
    run.signers(program);
    run.finish();
}

fn upgrade_and_go_back(old: &Path, new: &Path) {
    let mut run = Upgrade::begun(old);
    let old_rules = run.rules();
    run.nodes(new);
    run.signers(new);
    assert_eq!(run.rules(), old_rules, "only an operator ends the way back");

    // Old nodes serve new signers meanwhile.
    run.nodes(old);
    run.signers(old);

    run.nodes(new);
    run.signers(new);
    run.world.cluster.operate(&RAISE_RULES).unwrap();
    run.settle();
    assert_eq!(run.rules(), u64::from(RULES_NEWEST));
    // A release need not have a new rule version.
    if u64::from(RULES_NEWEST) > old_rules {
        run.refuse_old(old, new);
    }

    assert_eq!(run.finish().missed, 0, "heights were missed");
}
