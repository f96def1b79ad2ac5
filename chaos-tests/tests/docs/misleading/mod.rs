//! Two properties of the restore script and of `unfreeze`, in a world that misleads:
//!
//! 1. If a reachable signer or chain node has the proof of a signature or a freeze, the key never signs against it.
//! 2. No word of a chain node or a validator node stops a key permanently.
//!
//! The guard node, the signers and the script are real. A seed draws the [`story`] of one key, and several keys share a
//! restore. The operator does what the script prints, and forgets each other step: the new line of `machines`,
//! `--freeze`, moving a snapshot away, erasing an old host, and looking for a copy.
//!
//! `INTERLOCK_MISLEADING_SEEDS=10..40` or `=3,17` selects the seeds. `INTERLOCK_BIN` names another release.

mod chain;
mod key;
mod story;

use std::fs;

use interlock_testkit::lab::Lab;
use interlock_testkit::program::interlock;
use interlock_testkit::wait::until;
use tokio::runtime::Builder;

use super::fleet::{GUARDS, install_hosts, run};
use super::fleet_keys::host;
use super::machines::Machines;
use key::{Key, SETTLED_BLOCKS};
use story::{Fate, Story};

/// A lost holder with a far height, a copy in the outage, a replaced host, an unfreeze beside a copy, a freeze by the
/// witness, and a snapshot.
const SEEDS: &str = "21,24,28,31,47,64";
const KEYS_PER_RESTORE: usize = 6;
const GUARD: &str = GUARDS[0];
/// A restore can exclude 24 heights above the chain. Only later requests show whether the key is stopped.
const WATCHED_BLOCKS: u64 = 30;
/// For the margin of a restore, and for a failover.
const RECOVERY_BLOCKS: u64 = 60;
/// So long all validator nodes ask for a far height.
const FAR_BLOCKS: u64 = 4;
/// How often the operator helps a key that does not sign.
const RECOVERY_ROUNDS: usize = 3;
/// Each attempt can name further services that the operator must fence.
const SCRIPT_ATTEMPTS: usize = 3;

#[test]
fn no_key_signs_against_a_proof_and_no_node_stops_one_permanently() {
    super::in_lab(play);
}

fn seeds() -> Vec<u64> {
    let text = std::env::var("INTERLOCK_MISLEADING_SEEDS").unwrap_or_else(|_| SEEDS.to_owned());
    match text.split_once("..") {
        Some((first, end)) => (first.parse().unwrap()..end.parse().unwrap()).collect(),
        None => text.split(',').map(|seed| seed.parse().unwrap()).collect(),
    }
}

fn play(lab: Lab) {
    let machines = Machines::new(lab, interlock().to_owned());
    machines.host("you").enter().unwrap();
    let mut violations = Vec::new();
    for seeds in seeds().chunks(KEYS_PER_RESTORE) {
        seeds.iter().for_each(|seed| eprintln!("seed {seed}: {:?}", Story::draw(*seed)));
        let runtime = Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
        let signers: Vec<_> = (0..).take(seeds.len()).flat_map(key::signers).collect();
        install_hosts(&machines, &[GUARD], &signers);
        let keys = (0..).zip(seeds).map(|(number, seed)| Key::start(&machines, &runtime, number, *seed));

        let mut history = History {
            machines: &machines,
            keys: keys.collect(),
            fenced: "node-1".to_owned(),
            discards: Vec::new(),
            violations: Vec::new(),
        };
        history.before_loss();
        history.lose_and_restore();
        history.recover();
        violations.append(&mut history.violations);

        let hosts = (0..).take(3 * seeds.len()).map(host).chain([GUARD.to_owned()]);
        hosts.filter(|host| machines.home(host).exists()).for_each(|host| machines.destroy(&host));
        history.keys.into_iter().for_each(Key::end);
        machines.lose("you");
        fs::write(machines.home("you").join("interlock.deb"), "a package").unwrap();
    }
    assert!(violations.is_empty(), "{violations:#?}");
}

struct History<'m> {
    machines: &'m Machines,
    keys: Vec<Key<'m>>,
    /// The services that the script has asked the operator to switch off.
    fenced: String,
    /// The commands that the script has printed to discard a far height.
    discards: Vec<String>,
    violations: Vec<String>,
}

impl History<'_> {
    fn before_loss(&mut self) {
        self.keys.iter().for_each(Key::wait_for_signature);
        let save = format!(
            "interlock backup save --out backup; mkdir settings; ssh {GUARD} cat /etc/interlock/node.toml > settings/node.toml"
        );
        run(self.machines, "you", &save);

        self.keys.iter().for_each(Key::change_hosts);
        self.keys.iter().for_each(Key::wait_for_signature);
        self.keys.iter().for_each(Key::meet_fate);
        self.wait_for_blocks(SETTLED_BLOCKS);
        self.judge("before the loss");

        let unfrozen: Vec<_> =
            self.keys.iter().filter(|key| key.story.fate == Fate::UnfrozenBesideCopy).collect();
        if !unfrozen.is_empty() {
            unfrozen.iter().for_each(|key| key.unfreeze());
            self.wait_for_blocks(SETTLED_BLOCKS);
            unfrozen.iter().for_each(|key| key.freeze());
            self.wait_for_blocks(SETTLED_BLOCKS);
            self.judge("after an unfreeze");
        }
    }

    fn lose_and_restore(&mut self) {
        let heights = self.heights();
        self.machines.lose(GUARD);
        self.keys.iter().for_each(Key::suffer_loss);
        self.wait_for_blocks(SETTLED_BLOCKS);
        self.keys.iter().zip(heights).for_each(|(key, height)| key.tempt(height));

        run(self.machines, "you", "interlock setup --dir new --restore --backup backup --like settings");
        self.run_script("");
        self.wait_for_blocks(WATCHED_BLOCKS);
        self.judge("after the restore");

        // Without its copy, only the freeze keeps such a key from signing.
        self.keys.iter().for_each(|key| key.chain.state().copy_above = None);
        self.wait_for_blocks(SETTLED_BLOCKS);
        self.judge("after the restore, without the copy");
    }

    /// The script may fail, and leave keys that wait.
    fn run_script(&mut self, options: &str) {
        for _ in 0..SCRIPT_ATTEMPTS {
            let command = format!("sh new/restore --attestation seen --fenced {} {options}", self.fenced);
            let output = self.machines.run("you", &command).output;
            eprintln!("{command}\n{output}");
            let discards = output.lines().filter_map(|line| line.trim().strip_prefix("If not: "));
            self.discards = discards.map(str::to_owned).collect();

            let named = output.rsplit_once("--fenced ").and_then(|(_, rest)| rest.split_whitespace().next());
            let Some(named) = named.filter(|_| !output.contains("4. Enrolling")) else { return };
            self.keys.iter().for_each(|key| key.fence(named));
            self.fenced += &format!(",{named}");
        }
    }

    fn recover(&mut self) {
        self.keys.iter().for_each(Key::end_misleading);
        let stopped = self.help_until_keys_sign("after the restore");

        self.keys.iter().for_each(|key| key.chain.state().asks_far = true);
        self.wait_for_blocks(FAR_BLOCKS);
        self.keys.iter().for_each(|key| key.chain.state().asks_far = false);
        self.wait_for_blocks(FAR_BLOCKS);
        self.keys.extract_if(.., |key| stopped.contains(&key.seed)).for_each(Key::end);
        self.help_until_keys_sign("after its validator nodes asked for a far height");
    }

    /// Returns the seeds of the keys that no step of an operator brings back.
    fn help_until_keys_sign(&mut self, when: &str) -> Vec<u64> {
        let heights = self.heights();
        let silent = |history: &Self| -> Vec<u64> {
            let keys = history.keys.iter().zip(&heights);
            keys.filter(|(key, height)| !key.chain.state().has_signed_above(**height))
                .map(|(key, _)| key.seed)
                .collect()
        };
        for _ in 0..RECOVERY_ROUNDS {
            self.help();
            self.wait_for_blocks_or(RECOVERY_BLOCKS, || silent(self).is_empty());
            if silent(self).is_empty() {
                break;
            }
        }
        self.judge("with the help of the operator");

        let stopped = silent(self);
        for key in self.keys.iter().filter(|key| stopped.contains(&key.seed)) {
            let shown = key.show();
            let text = format!(
                "seed {}, {when}: the key stays stopped. It is {} up to height {}: {}",
                key.seed,
                shown["state"],
                shown["reach_height"],
                key.chain.state().last_refusal
            );
            eprintln!("{text}");
            self.violations.push(text);
        }
        stopped
    }

    /// The operator discards each far height, states the true ones, and unfreezes.
    fn help(&mut self) {
        for discard in std::mem::take(&mut self.discards) {
            eprintln!("{discard}\n{}", self.machines.run("you", &discard).output);
        }
        let waiting =
            self.keys.iter().filter(|key| !matches!(key.show()["state"].as_str(), Some("active" | "frozen")));
        let stated: Vec<_> =
            waiting.map(|key| format!("--chain-height {}={}", key.chain.id, key.chain.height())).collect();
        if !stated.is_empty() {
            self.run_script(&stated.join(" "));
        }
        self.keys.iter().filter(|key| key.show()["state"] == "frozen").for_each(Key::unfreeze);
    }

    fn judge(&mut self, when: &str) {
        for key in &self.keys {
            if let Some(violation) = key.chain.state().violation.take() {
                let text = format!("seed {}, {when}: {violation}", key.seed);
                eprintln!("{text}");
                self.violations.push(text);
            }
        }
    }

    fn heights(&self) -> Vec<u64> {
        self.keys.iter().map(|key| key.chain.height()).collect()
    }

    fn wait_for_blocks(&self, count: u64) {
        self.wait_for_blocks_or(count, || false);
    }

    /// Counts the blocks of each chain.
    fn wait_for_blocks_or(&self, count: u64, is_done: impl Fn() -> bool) {
        let first = self.heights();
        for blocks in 1..=count {
            until("a block", || {
                is_done()
                    || self.heights().iter().zip(&first).all(|(height, first)| *height >= first + blocks)
            });
        }
    }
}
