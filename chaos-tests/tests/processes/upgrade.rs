//! Replaces the processes one at a time while the chain signs, as described in `docs/operating/upgrading.md`. Old and
//! new ones work together meanwhile.
//!
//! `INTERLOCK_UPGRADE_FROM` is the path of the old program. `cargo xtask upgrade` builds it from an older commit.
//! Without it, all processes are replaced with the same program, like a rolling restart.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use interlock_checker::Floors;
use interlock_core::book::RULES_NEWEST;
use interlock_testkit::cluster::{KEY_NAME, NODE_IDS};
use interlock_testkit::program::interlock;
use interlock_toychain::Event;
use serde_json::Value;
use tokio::sync::broadcast;
use tokio::task::JoinHandle;

use crate::world::{SIGNERS, World};

/// More steps than there are rule versions.
const RAISES_MAX: usize = 20;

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
    new: &'static Path,
    /// `None` if the run started with the new program.
    old: Option<PathBuf>,
    seen: JoinHandle<Seen>,
    /// Epoch of the lease, counting the failovers of this test.
    epoch: u64,
}

impl Upgrade {
    /// Starts everything with the old program, and waits until heights pass.
    fn begun() -> Self {
        let old = older();
        let new = interlock();
        let mut world = World::created_by(old.as_deref().unwrap_or(new), SIGNERS.len());
        world.cluster.start_nodes_with_oldest_rules().unwrap();
        world.cluster.start_signers().unwrap();
        let seen = world.runtime.spawn(watch(world.chain().events()));
        world.begin();
        world.sign_on(3);
        let epoch = world.lease().1;
        Self { world, new, old, seen, epoch }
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

    fn node(&mut self, id: u64) {
        self.world.cluster.upgrade_node(id, self.new).unwrap();
        self.settle();
    }

    /// Transfers the leadership, with a command of either program.
    fn lead(&mut self, id: u64) {
        self.world.cluster.operate(&["cluster", "transfer-leader", "--to", &id.to_string()]).unwrap();
        assert_eq!(self.world.cluster.wait_for_leader(None).unwrap(), id);
        self.settle();
    }

    /// Replaces the standby, then moves the lease to it.
    fn standby(&mut self) {
        let holder = self.world.lease().0;
        let standby = SIGNERS.into_iter().find(|name| *name != holder).unwrap();
        self.world.cluster.upgrade_signer(standby, self.new).unwrap();
        self.world.wait_until_healthy(standby);
        self.settle();
        self.world.cluster.operate(&["failover", KEY_NAME, "--reason", "upgrade"]).unwrap();
        let (now, epoch) = self.world.lease();
        assert_eq!(now, standby);
        self.epoch = epoch;
        self.settle();
    }

    /// Raises the rule version as far as every node supports it. Returns the version.
    fn raise_rules(&mut self) -> u64 {
        let mut rules = 0;
        for _ in 0..RAISES_MAX {
            match self.world.cluster.operate(&["cluster", "raise-rules", "--output", "json"]) {
                Ok(printed) => {
                    let view: Value = serde_json::from_str(&printed).unwrap();
                    rules = view["rules"].as_u64().unwrap();
                    if view["already"] == true {
                        return rules;
                    }
                }
                Err(error) => {
                    assert!(error.to_string().contains("upgrade it first"), "{error}");
                    return rules;
                }
            }
            self.world.sign_on(2);
        }
        panic!("the rules have no last version");
    }

    /// If a node is started with the older program, it must say why it cannot run. With the new program, it must work
    /// again.
    fn refuse_older(&mut self, id: u64) {
        let old = self.old.clone().expect("only an older program holds the rule version back");
        self.world.cluster.upgrade_node(id, &old).unwrap();
        let (code, log) = self.world.cluster.wait_for_end(id).unwrap();
        assert!(code.is_some_and(|code| code != 0), "{code:?}: {log}");
        // It meets either the rule version or a newer encoding first.
        assert!(log.contains("upgrade it") || log.contains("upgrade this node"), "{log}");
        self.world.cluster.upgrade_node(id, self.new).unwrap();
        self.settle();
    }

    /// Every request was signed, or refused for a reason, and the checker finds no violation.
    fn finish(mut self) {
        self.settle();
        self.world.stop_chain();
        let seen = self.world.runtime.block_on(self.seen).unwrap();
        eprintln!("heights: {} signed, {} missed; refusals: {:#?}", seen.signed, seen.missed, seen.refusals);
        assert!(seen.unanswered.is_empty(), "{:?}", seen.unanswered);
        self.world.cluster.must_run().unwrap();
        self.world.judge_trails(Floors { signatures: 50, failovers: 2, refusals: 0 });
    }
}

/// Records events until the chain ends.
async fn watch(mut events: broadcast::Receiver<Event>) -> Seen {
    let mut seen = Seen::default();
    loop {
        match events.recv().await {
            Ok(Event::HeightSigned { .. }) => seen.signed += 1,
            Ok(Event::HeightMissed { .. }) => seen.missed += 1,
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

/// The old program, if it is a different one.
fn older() -> Option<PathBuf> {
    std::env::var_os("INTERLOCK_UPGRADE_FROM").map(PathBuf::from)
}

#[test]
fn processes_are_replaced_one_at_a_time_while_the_chain_signs() {
    nodes_and_then_signers();
    if older().is_some() {
        signers_and_then_nodes();
    }
}

#[test]
fn status_says_if_the_leader_is_too_old_to_judge_keys() {
    let mut run = Upgrade::begun();
    // `cargo xtask upgrade` names each program after its commit.
    let is_first_release = run.old.as_ref().is_some_and(|old| old.to_string_lossy().contains("/44eeead"));

    run.world.wait("the right status", |world| {
        let mut status = std::process::Command::new(interlock());
        status.args(["status", "--output", "json", "--config"]).arg(world.directory().join("operator.toml"));
        let printed = String::from_utf8(status.output().unwrap().stdout).unwrap();

        let is_right = printed.contains("problems") && printed.contains("older_release") == is_first_release;
        if is_right { Ok(()) } else { Err(printed) }
    });
}

#[test]
fn no_release_takes_a_limited_certificate_for_a_full_one() {
    let mut world = World::created_by(older().as_deref().unwrap_or(interlock()), SIGNERS.len());
    world.cluster.start_nodes_with_oldest_rules().unwrap();
    let run = |line: &str| {
        let mut command = std::process::Command::new(interlock());
        let ended = command.args(line.split(' ')).current_dir(world.directory()).output().unwrap();
        (ended.status.success(), String::from_utf8(ended.stderr).unwrap())
    };
    assert!(run("pki renew --dir pki --role operator --name tester --key other-*").0);

    for line in [&format!("key show {KEY_NAME}"), "cluster raise-rules", "backup save --out team.backup"] {
        let (is_done, error) = run(&format!("{line} --config operator.toml"));
        assert!(!is_done && error.contains("IL-0044") && error.contains("limited to"), "{line}: {error}");
    }
}

/// The order of the documentation: followers, the leader, the standby, and after a failover the other signer.
fn nodes_and_then_signers() {
    let mut run = Upgrade::begun();
    let leader = run.world.cluster.wait_for_leader(None).unwrap();
    let followers: Vec<u64> = NODE_IDS.into_iter().filter(|id| *id != leader).collect();
    run.node(followers[0]);
    // A new leader with old followers, then the reverse.
    run.lead(followers[0]);
    let rules = run.raise_rules();
    run.lead(leader);
    run.node(followers[1]);
    run.node(leader);
    run.standby();
    run.standby();
    run.world.cluster.operate_with(run.new);
    let raised = run.raise_rules();
    assert_eq!(raised, u64::from(RULES_NEWEST));
    // A release need not have a new rule version.
    if raised > rules {
        run.refuse_older(leader);
    }
    run.finish();
}

/// New signers with old nodes.
fn signers_and_then_nodes() {
    let mut run = Upgrade::begun();
    run.standby();
    run.standby();
    run.world.cluster.operate_with(run.new);
    NODE_IDS.into_iter().for_each(|id| run.node(id));
    run.raise_rules();
    run.finish();
}
