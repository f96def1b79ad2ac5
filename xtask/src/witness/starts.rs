//! Unfreezes and restores of one key, each while a copy of it signs. Then the copy stops, and the key must begin.
//!
//! A run fails if the copy does not sign, or if the validator node does not ask. The chain, the log of that node and
//! the tap of the signer show this. The witness is never asked.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Instant;

use interlock_testkit::files::{key_sections, validator_address};
use interlock_testkit::history::{Entry, read_tap};
use interlock_testkit::json;
use interlock_testkit::process::{Process, run_to_end};
use interlock_testkit::stakechain::{CHAIN_ID, Node, RELAYS, Signing};

use super::runs::Scenario;
use super::trial::PROPOSALS_MAX;
use super::verdict::{Run, Start};
use super::world::{EVIDENCE_BLOCKS, World};
use crate::Outcome;
use crate::guard::{DEADLINE, require, wait, wait_until_current};

/// The fewest with which the chain goes on without the key. So its validator proposes as often as possible.
pub(super) const VALIDATORS: u8 = 4;
const KEY: &str = "val";
const SIGNER: &str = "alpha";
/// The freeze alone would stop the key within a block, mostly before its two nodes differ.
const NO_CHECK: &str = "wait_blocks = 0\non_foreign = \"alarm\"\n";
/// In the log of a validator node.
const REFUSED: &str = "failed signing vote";
const WAITS: &str = "blocks without a signature of this key";

struct Validator<'w> {
    world: World<'w>,
    address: String,
    signer: Process,
    tap: PathBuf,
    node: Node,
    copy: Node,
}

/// Stops after the first evidence, because the validator is then jailed permanently.
pub(super) fn play(world: World<'_>, count: usize) -> Outcome<Vec<Run>> {
    let _others = world.start_plain_validators(RELAYS + 1)?;
    let mut validator = Validator::start(world)?;
    let mut runs: Vec<Run> = Vec::new();
    while runs.len() < count && runs.iter().all(|run| run.evidence.is_none()) {
        let number = runs.len() + 1;
        runs.push(validator.run(number).map_err(|error| format!("run {number}: {error}"))?);
    }

    if let Some(last) = runs.last_mut() {
        validator.world.wait_for_blocks(EVIDENCE_BLOCKS)?;
        last.evidence = validator.evidence()?;
    }
    Ok(runs)
}

impl<'w> Validator<'w> {
    /// Returns when the key signs.
    fn start(world: World<'w>) -> Outcome<Self> {
        let key = &world.genesis.keys[RELAYS];
        let options = format!("--chain-id {CHAIN_ID} --never-signed --signer {SIGNER}");
        let store = world.guard.add_key(KEY, key, &options)?;
        let mut node = world.chain.node(SIGNER, Signing::Remote)?;

        let mut keys = key_sections((KEY, CHAIN_ID), &store, (SIGNER, &node.signer_address));
        keys += &format!("rpc_address = \"http://{}\"\n\n[key.witness]\n", node.rpc.address());
        if !world.options.own_node_only {
            keys += &format!("rpc_addresses = [\"http://{}\"]\n", world.relay().address());
        }
        if world.scenario.is_start_control() {
            keys += NO_CHECK;
        }
        let tap = world.guard.files.tap(SIGNER);
        let signer = world.guard.signer(SIGNER, &keys)?.argument("--signature-tap").argument(&tap).start()?;
        node.start()?;

        let copy = world.chain.node("copy", Signing::KeyFile(key))?;
        let validator = Self { address: validator_address(key), world, signer, tap, node, copy };
        validator.wait_for_own_vote()?;
        Ok(validator)
    }

    fn run(&mut self, number: usize) -> Outcome<Run> {
        let began = Instant::now();
        let first_height = self.world.height()?;
        let is_restore = matches!(self.world.scenario, Scenario::Restore | Scenario::RestoreControl);
        let backup = self.world.guard.files.home.join(format!("backup-{number}"));
        if is_restore {
            self.world.guard.insist(&format!("backup save --out {}", backup.display()))?;
            self.wait_for_own_vote()?;
            self.world.guard.nodes.clear();
            self.signer.terminate(DEADLINE)?;
        } else {
            self.world.guard.insist(&format!("key freeze {KEY} --reason moved"))?;
        }
        let copy_started = self.start_copy()?;

        let signed_before = self.signatures()?.len();
        let logged_before = self.log()?.len();
        if is_restore {
            self.restore(&backup)?;
        } else {
            self.unfreeze()?;
        }
        let copy_votes = self.run_beside_copy(logged_before, signed_before)?;
        let logged = self.log()?.split_off(logged_before);
        let refusals: Vec<_> = logged.lines().filter(|line| line.contains(REFUSED)).collect();
        let is_frozen = self.is_frozen()?;

        let copy_height = self.stop_copy()?;
        if !self.world.scenario.is_start_control() && self.evidence()?.is_none() {
            self.wait_for_start()?;
        }
        let signatures = self.signatures()?;
        let heights = || signatures[signed_before..].iter().map(|entry| entry.signed.height.unsigned_abs());
        let first_above = heights().filter(|height| *height > copy_height).min();
        Ok(Run {
            scenario: self.world.scenario,
            key: format!("{KEY}, run {number}"),
            block_ms: began.elapsed().as_millis() / u128::from(self.world.height()? - first_height),
            copy_started: Some(copy_started),
            first_foreign: None,
            last_signed: heights().max(),
            is_frozen,
            evidence: self.evidence()?,
            jailed: None,
            countdown: None,
            uptime: None,
            start: Some(Start {
                copy_votes,
                refusals: refusals.len(),
                refusals_by_wait: refusals.iter().filter(|line| line.contains(WAITS)).count(),
                signed_beside: heights().filter(|height| *height <= copy_height).count(),
                blocks_until_start: first_above.map(|height| height - copy_height),
            }),
        })
    }

    /// Returns the height at its start, when a commit has its vote.
    fn start_copy(&mut self) -> Outcome<u64> {
        // A copy that starts at the last height of the signer could cause evidence by itself.
        let signed = self.signatures()?.iter().map(|entry| entry.signed.height.unsigned_abs()).max();
        wait("a block above the last signature", || require(Some(self.world.height()?) > signed, "none"))?;

        let started = self.world.height()?;
        self.copy.start()?;
        wait("a vote of the copy in a commit", || {
            let height = self.world.height()? - 1;
            require(height > started && self.has_copy_vote(height)?, format!("none at {height}"))
        })?;
        Ok(started)
    }

    /// Returns the last height that it has signed.
    fn stop_copy(&mut self) -> Outcome<u64> {
        let mut process = self.copy.process.take().ok_or("the copy was not started")?;
        process.must_run()?;
        process.kill()?;
        let state = std::fs::read_to_string(self.copy.home.join("data/priv_validator_state.json"))?;
        Ok(json::number(&serde_json::from_str(&state)?, "/height")?)
    }

    fn unfreeze(&self) -> Outcome<()> {
        self.world.guard.insist(&format!("key unfreeze {KEY} --reason test")).map(drop)
    }

    /// The operator knows nothing of the copy, and gives no node of the chain. So only the signer can notice it.
    fn restore(&mut self, backup: &Path) -> Outcome<()> {
        let guard = &mut self.world.guard;
        let state = guard.files.state_dir(SIGNER);
        guard.restore(backup, &["--watermark".as_ref(), state.as_os_str()])?;

        let mut enroll = Command::new(&guard.files.program);
        enroll.args(["signer", "enroll", "--repin", "--config"]).arg(guard.files.signer_config(SIGNER));
        wait("an enrolled signer", || Ok(run_to_end(&mut enroll)?))?;
        guard.insist(&format!(
            "key lift-quarantine {KEY} --attestation test --cluster-id {}",
            guard.cluster_id
        ))?;
        require(json::text(&guard.show_key(KEY)?, "/state")? == "active", "the restored key is not active")?;
        self.signer = self.signer.spec().start()?;
        Ok(())
    }

    /// Waits until the validator has proposed, because only then do its two nodes differ. A control waits for the
    /// evidence. Returns the number of commits with a vote of the copy.
    fn run_beside_copy(&self, logged_before: usize, signed_before: usize) -> Outcome<usize> {
        let world = &self.world;
        wait_until_current(self.node.rpc, world.relay())?;
        let first = world.height()? + 1;
        let end = first + PROPOSALS_MAX * u64::from(VALIDATORS);
        let mut has_proposed = false;
        let mut copy_votes = 0;
        for height in first..end {
            wait("a final commit", || require(world.height()? > height, format!("none at {height}")))?;
            has_proposed |= world.relay().proposer(height)? == self.address;
            copy_votes += usize::from(self.has_copy_vote(height)?);
            let is_enough = has_proposed && copy_votes > 0 && !world.scenario.is_start_control();
            if is_enough || self.evidence()?.is_some() {
                break;
            }
        }

        let was_asked =
            self.log()?[logged_before..].contains(REFUSED) || self.signatures()?.len() > signed_before;
        require(was_asked, "the validator node never requested a signature")?;
        require(
            (has_proposed && copy_votes > 0) || self.evidence()?.is_some(),
            "the copy did not take part",
        )?;
        Ok(copy_votes)
    }

    /// If the witness has frozen the key, the operator unfreezes it after stopping the copy.
    fn wait_for_start(&self) -> Outcome<()> {
        wait("a vote of the signer in a commit", || {
            if self.is_frozen()? {
                self.unfreeze()?;
            }
            self.require_own_vote(0)
        })
    }

    fn wait_for_own_vote(&self) -> Outcome<()> {
        let first = wait("a chain", || self.world.height())?;
        wait("a vote of the signer in a commit", || self.require_own_vote(first))
    }

    /// Looks at the newest final commit, but at none up to `above`.
    fn require_own_vote(&self, above: u64) -> Outcome<()> {
        let height = self.world.height()?.saturating_sub(1).max(above + 1);
        let signature = self.vote_at(height)?.ok_or_else(|| format!("no vote at {height}"))?;
        require(self.is_own(&signature)?, format!("the copy signed {height}"))
    }

    fn has_copy_vote(&self, height: u64) -> Outcome<bool> {
        self.vote_at(height)?.map_or(Ok(false), |signature| Ok(!self.is_own(&signature)?))
    }

    /// The signature of the key in this commit.
    fn vote_at(&self, height: u64) -> Outcome<Option<Vec<u8>>> {
        let commit = self.world.relay().commit(height)?;
        Ok(commit.into_iter().find(|vote| vote.address == self.address).map(|vote| vote.signature))
    }

    fn is_own(&self, signature: &[u8]) -> Outcome<bool> {
        Ok(self.signatures()?.iter().any(|entry| entry.signature == signature))
    }

    fn signatures(&self) -> Outcome<Vec<Entry>> {
        Ok(read_tap(&self.tap, &self.world.genesis.keys[RELAYS].verifying_key().into())?)
    }

    fn is_frozen(&self) -> Outcome<bool> {
        Ok(json::text(&self.world.guard.show_key(KEY)?, "/state")?.starts_with("frozen"))
    }

    fn evidence(&self) -> Outcome<Option<u64>> {
        self.world.evidence_against(&self.address)
    }

    fn log(&self) -> Outcome<String> {
        Ok(std::fs::read_to_string(&self.node.spec.log)?)
    }
}
