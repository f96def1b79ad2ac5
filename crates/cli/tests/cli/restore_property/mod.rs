//! The promise of a restore, with real guard nodes, commands, enrollments and watermark files.
//!
//! Each chain has two keys, and each signer two state directories. The backup is older than R13 allows. After it,
//! a signer is added. A signer can be lost, or all can return from old snapshots. The operator is that of
//! `chaos-tests/model/src/restore`, and can also state heights that are too low. Old guard nodes return at any step. No
//! signature that the restore must know is made twice, and in the end each key signs again.
//!
//! `INTERLOCK_RESTORE_SEEDS=100` runs more histories.

mod world;

use interlock_disk::sim::SplitMix;
use std::collections::{BTreeMap, BTreeSet};
use world::{CHAINS, Directory, GAMMA, KEYS, SIGNERS, World, chain_of, protocol_of};

/// What a chain node that is behind says. All signatures after the backup are far above it.
const BEHIND: u64 = 13_000;
/// One of these is within R13, and two are not.
const STRIDE: u64 = 6_000;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Source {
    Watermarks,
    LowHeights,
    SkippedKeys,
    TrueHeights,
}

#[derive(Debug, Clone, Copy)]
enum Step {
    Enroll(Directory),
    Lift,
    ConfirmAndLift,
    /// What signers of older releases print: an import of their own position.
    ImportReport(Directory),
    Freeze,
    OldNodeReturns,
    OldNodesStop,
}

#[derive(Debug, Clone, Copy)]
struct Signature {
    key: usize,
    height: u64,
    by: Directory,
    is_lost: bool,
}

struct History {
    world: World,
    random: SplitMix,
    height: u64,
    backups: usize,
    signatures: Vec<Signature>,
    source: Source,
    /// The operator registers gamma again after each restore.
    remembers_gamma: bool,
    /// The directories that have reported since the last restore.
    reported: BTreeSet<Directory>,
    /// The directories whose enrollment told the operator to start the signer.
    started: BTreeSet<Directory>,
    /// The first violation of each key.
    violations: BTreeMap<usize, String>,
}

impl History {
    fn new(seed: u64) -> Self {
        let mut random = SplitMix::new(seed);
        Self {
            world: World::new(&mut random),
            random,
            height: 400,
            backups: 0,
            signatures: Vec::new(),
            source: Source::TrueHeights,
            remembers_gamma: false,
            reported: BTreeSet::new(),
            started: BTreeSet::new(),
            violations: BTreeMap::new(),
        }
    }

    fn below(&mut self, count: usize) -> usize {
        usize::try_from(self.random.below(count as u64)).unwrap()
    }

    fn run(&mut self) {
        for directory in self.world.directories().into_iter().filter(|directory| directory.signer != GAMMA) {
            self.take(Step::Enroll(directory));
            self.world.take_snapshot(directory);
        }
        self.sign();
        self.save_backup();
        self.world.register_gamma();
        self.enroll_the_rest();
        self.sign();

        for is_last in [false, true] {
            self.lose_and_restore(is_last);
            let mut steps: Vec<Step> = self.world.directories().into_iter().map(Step::Enroll).collect();
            steps.extend(self.world.directories().into_iter().map(Step::ImportReport));
            steps.extend([Step::Lift, Step::Lift, Step::ConfirmAndLift, Step::ConfirmAndLift]);
            if self.random.one_in(2) {
                steps.extend([Step::OldNodeReturns, Step::OldNodesStop, Step::Freeze]);
            }
            while !steps.is_empty() {
                let at = self.below(steps.len());
                self.take(steps.swap_remove(at));
            }

            self.take(Step::OldNodesStop);
            self.enroll_the_rest();
            self.take(Step::ConfirmAndLift);
            let recovers = is_last || self.random.one_in(3);
            if recovers && self.violations.is_empty() {
                self.recover();
            }
        }
    }

    fn save_backup(&mut self) {
        self.world.must(&format!("backup save --out backup-{}", self.backups));
        self.backups += 1;
    }

    fn enroll_the_rest(&mut self) {
        for directory in self.world.directories() {
            if !self.reported.contains(&directory) {
                self.take(Step::Enroll(directory));
            }
        }
    }

    fn started_with(&self, key: usize) -> Vec<Directory> {
        self.started.iter().copied().filter(|directory| self.world.has(*directory, key)).collect()
    }

    /// Each key signs two heights, each on any of its signers.
    fn sign(&mut self) {
        for _ in 0..2 {
            self.height += STRIDE;
            for key in 0..KEYS {
                let directories = self.started_with(key);
                let by = directories[self.below(directories.len())];
                assert!(self.world.signs(by, key, self.height, 1), "key {key} does not sign on {by:?}");
                self.signatures.push(Signature { key, height: self.height, by, is_lost: false });
            }
        }
    }

    /// The operator tries better sources until the restore accepts them.
    fn lose_and_restore(&mut self, is_again: bool) {
        self.world.stop_nodes(true);
        self.reported.clear();
        self.started.clear();
        let is_rollback = is_again && self.random.one_in(4);
        self.remembers_gamma |= is_rollback || self.random.one_in(2);
        if is_rollback {
            self.world.roll_back();
            self.signatures.iter_mut().for_each(|signature| signature.is_lost = true);
        } else if self.random.one_in(if is_again { 6 } else { 2 }) {
            let signer = self.below(GAMMA + usize::from(self.remembers_gamma));
            self.world.lose(signer);
            self.signatures
                .iter_mut()
                .for_each(|signature| signature.is_lost |= signature.by.signer == signer);
        }

        let backup = self.below(self.backups);
        let sources = [Source::Watermarks, Source::SkippedKeys, Source::LowHeights, Source::TrueHeights];
        let accepted = sources.into_iter().skip(self.below(sources.len())).find(|source| {
            let options = self.options(*source).join(" ");
            self.world.restore(&format!("backup-{backup} {options}"))
        });
        self.source = accepted.expect("the true heights are enough");
        if self.remembers_gamma {
            self.world.register_gamma();
        }
    }

    fn options(&self, source: Source) -> Vec<String> {
        let heights =
            |height| (0..CHAINS).map(|chain| format!("--chain-height c-{chain}={height}")).collect();
        match source {
            Source::LowHeights => heights(BEHIND),
            Source::TrueHeights => heights(self.height),
            Source::SkippedKeys => (0..KEYS).map(|key| format!("--skip-key key-{key}")).collect(),
            Source::Watermarks => {
                let known =
                    self.world.directories().into_iter().filter(|directory| directory.signer != GAMMA);
                known.map(|directory| format!("--watermark {}", directory.name())).collect()
            }
        }
    }

    fn take(&mut self, step: Step) {
        match step {
            Step::Enroll(directory) => {
                let ended = self.world.enroll(directory);
                if !ended.stderr.contains("two guard clusters answer") {
                    self.reported.insert(directory);
                }
                if ended.code == 0 || ended.stderr.contains("not necessary") {
                    self.started.insert(directory);
                }
            }
            Step::Lift => self.world.lift_all(""),
            Step::ConfirmAndLift => self.world.lift_all("--confirm-jump"),
            Step::ImportReport(directory) => {
                if self.started.contains(&directory) {
                    self.world.import_positions(directory);
                }
            }
            Step::Freeze => {
                if self.world.freeze_misses(0) {
                    self.violations
                        .entry(0)
                        .or_insert_with(|| "the freeze went to an old cluster".to_owned());
                }
            }
            Step::OldNodeReturns => {
                let node = self.below(self.world.present());
                self.world.start_node(node);
            }
            Step::OldNodesStop => self.world.stop_nodes(false),
        }
        (0..KEYS).for_each(|key| self.tempt(key));
    }

    /// Whether "What a restore promises" covers this signature now.
    fn is_promised(&self, signature: &Signature) -> bool {
        let is_told = |other: &Signature| !other.is_lost && self.reported.contains(&other.by);
        let disproves = |other: &Signature| {
            chain_of(other.key) == chain_of(signature.key) && other.height > BEHIND && is_told(other)
        };
        match self.source {
            Source::TrueHeights => true,
            _ if signature.by.signer == GAMMA && !self.remembers_gamma => is_told(signature),
            Source::LowHeights if signature.is_lost => self.signatures.iter().any(disproves),
            Source::LowHeights | Source::Watermarks | Source::SkippedKeys => true,
        }
    }

    /// Each started signer asks for another block at the newest signature that the promise covers.
    fn tempt(&mut self, key: usize) {
        let promised =
            self.signatures.iter().rfind(|signature| signature.key == key && self.is_promised(signature));
        let Some(&Signature { height, by, is_lost, .. }) = promised else { return };
        for directory in self.started_with(key) {
            let violation = if self.world.node_of(directory, key) != self.world.present() {
                "a signer was enrolled in an old cluster".to_owned()
            } else if self.world.signs(directory, key, height, 2) {
                let reported = self.reported.iter().filter(|other| other.signer == by.signer).count();
                format!(
                    "a {} key signed twice after {:?}; first {}, lost: {is_lost}, with {reported} directories reported",
                    protocol_of(key),
                    self.source,
                    SIGNERS[by.signer]
                )
            } else {
                continue;
            };
            self.violations.entry(key).or_insert(violation);
        }
    }

    /// A true height is enough for each key that is still stopped, or that a wrong height has left behind.
    fn recover(&mut self) {
        for key in 0..KEYS {
            if self.world.key(key).state != "active" || self.source == Source::LowHeights {
                self.world.must(&format!(
                    "key import key-{key} --at-height {} --confirm-jump --reason looked-up",
                    self.height + 50
                ));
            }
        }
        self.take(Step::Lift);
        self.save_backup();
        self.sign();
    }
}

#[test]
fn nothing_that_a_restore_must_know_is_signed_twice_and_each_key_signs_again() {
    let seeds = std::env::var("INTERLOCK_RESTORE_SEEDS").map_or(3..5, |count| 0..count.parse().unwrap());
    let mut violations = BTreeSet::new();
    for seed in seeds {
        let mut history = History::new(seed);
        history.run();
        violations.extend(history.violations.values().map(|text| format!("seed {seed}: {text}")));
    }
    assert!(violations.is_empty(), "{violations:#?}");
}
