//! One run: what happens to one validator. It fails if it does not reach the situation of its scenario.
//!
//! The chain and the taps of the signers show who signed what. The witness is never asked about that.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::{Duration, SystemTime};

use interlock_testkit::cometbft::{SeenVote, VoteLog};
use interlock_testkit::files::{key_sections, validator_address};
use interlock_testkit::history::{Entry, read_tap};
use interlock_testkit::json;
use interlock_testkit::process::Process;
use interlock_testkit::stakechain::{CHAIN_ID, Node, Signing};
use interlock_toychain::SigningKey;
use serde_json::Value;
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

use super::downtime::{self, Countdown};
use super::runs::Scenario;
use super::verdict::{Run, Uptime};
use super::world::World;
use crate::Outcome;
use crate::guard::{DEADLINE, require, wait, wait_until_current};

/// What `interlock setup` suggests.
const WAIT_BLOCKS: u64 = 3;
const OUTAGE_BLOCKS: u64 = 3;
/// Two nodes with one key differ when they propose, but not each time does a node get both votes. A run waits for this
/// many proposals.
pub(super) const PROPOSALS_MAX: u64 = 20;
/// Longest time from a change on the chain to its report.
const REPORT_BLOCKS: u64 = 15;

pub(super) struct Trial<'w> {
    pub(super) name: String,
    world: &'w World<'w>,
    index: usize,
    key: &'w SigningKey,
    address: String,
    /// The setting that names the key file, after the key was added.
    store: String,
    /// The first signer, then the standby.
    sites: Vec<Site>,
    copy: Node,
    /// The votes of the key that the watched nodes accepted since the copy started.
    seen: Vec<SeenVote>,
    copy_started: Option<u64>,
    /// What `key show` said about the jail, while the witness still had a node to read.
    jailed: Option<String>,
    countdown: Option<Countdown>,
}

/// A signer with its validator node.
struct Site {
    signer: Process,
    node: Node,
    tap: PathBuf,
}

impl<'w> Trial<'w> {
    /// No validator node runs yet.
    pub(super) fn prepare(world: &'w World<'w>, index: usize) -> Outcome<Self> {
        let key = &world.genesis.keys[index];
        let mut trial = Self {
            name: format!("val-{index}"),
            world,
            index,
            key,
            address: validator_address(key),
            store: String::new(),
            sites: Vec::new(),
            copy: world.chain.node(&format!("copy-{index}"), Signing::KeyFile(key))?,
            seen: Vec::new(),
            copy_started: None,
            jailed: None,
            countdown: None,
        };
        if world.scenario != Scenario::CopyFirst {
            trial.add_key("--never-signed")?;
        }
        Ok(trial)
    }

    pub(super) fn start(&mut self) -> Outcome<()> {
        Ok(self.sites.first_mut().map_or(&mut self.copy, |site| &mut site.node).start()?)
    }

    /// Waits until the newest commit has a vote of the key.
    pub(super) fn wait_for_vote(&self) -> Outcome<()> {
        wait("a vote of the key in a commit", || {
            let height = self.world.height()?.saturating_sub(1).max(1);
            let commit = self.world.relay().commit(height)?;
            require(commit.iter().any(|vote| vote.address == self.address), format!("none at {height}"))
        })
    }

    pub(super) fn play(&mut self) -> Outcome<()> {
        match self.world.scenario {
            Scenario::CopyFirst => self.add_key_beside_copy(),
            Scenario::CopyLater | Scenario::Control => self.start_copy(),
            Scenario::Uptime => self.outage_and_failovers(),
            Scenario::Downtime => self.lose_blocks(),
            other => Err(format!("{other:?} is a scenario of `starts`").into()),
        }
    }

    fn add_key_beside_copy(&mut self) -> Outcome<()> {
        let world = self.world;
        let turn = world.turn(self.index);
        self.wait_for_vote()?;
        self.add_key(&format!("--at-height {}", world.height()?))?;
        self.sites[0].node.start()?;
        wait_until_current(self.sites[0].node.rpc, world.relay())?;
        drop(turn);
        // The validator proposes once in this time.
        world.wait_for_blocks(WAIT_BLOCKS + u64::from(world.options.validators))?;
        let log = std::fs::read_to_string(&self.sites[0].node.spec.log)?;
        let was_asked = log.contains("failed signing vote") || !self.signatures()?.is_empty();
        self.stop_node()?;
        require(was_asked, "the validator node never requested a signature")
    }

    fn start_copy(&mut self) -> Outcome<()> {
        let world = self.world;
        let turn = world.turn(self.index);
        self.wait_for_vote()?;
        require(!self.is_frozen()?, "the key was frozen before its copy started")?;
        let mut logs = vec![VoteLog::start(self.sites[0].node.rpc, &self.address)?];
        if !world.options.own_node_only {
            logs.push(VoteLog::start(world.relay(), &self.address)?);
        }
        self.copy_started = Some(world.height()?);
        self.copy.start()?;
        wait("a signature of the copy", || {
            let state = std::fs::read_to_string(self.copy.home.join("data/priv_validator_state.json"))?;
            require(json::number(&serde_json::from_str(&state)?, "/height")? > 0, state)
        })?;
        drop(turn);
        let end = world.height()? + PROPOSALS_MAX * u64::from(world.options.validators);
        while world.wait_for_blocks(1)? < end && world.evidence_against(&self.address)?.is_none() {
            if world.scenario == Scenario::CopyLater && self.is_frozen()? {
                break;
            }
        }
        // A signer that ignores the freeze would sign in these blocks.
        world.wait_for_blocks(3)?;
        for log in logs {
            self.seen.extend(log.end()?);
        }
        if world.scenario == Scenario::Control {
            self.wait_for_report_of_jail()?;
            self.copy.process = None;
        }
        self.stop_node()
    }

    fn outage_and_failovers(&mut self) -> Outcome<()> {
        let world = self.world;
        let _turn = world.turn(self.index);
        self.wait_for_vote()?;
        self.sites[0].signer.kill()?;
        world.wait_for_blocks(OUTAGE_BLOCKS)?;
        self.add_site("beta")?;
        self.sites[1].node.start()?;
        self.wait_for_signature_of(1)?;
        self.sites[0].signer = self.sites[0].signer.spec().start()?;
        wait_until_current(self.sites[0].node.rpc, world.relay())?;
        world.guard.insist(&format!("failover {} --to alpha-{} --reason test", self.name, self.index))?;
        self.wait_for_signature_of(0)?;
        self.sites[1].node.process = None;
        Ok(())
    }

    /// The validator node runs on, so the witness can read the chain without another node.
    fn lose_blocks(&mut self) -> Outcome<()> {
        let _turn = self.world.turn(self.index);
        self.wait_for_vote()?;
        let loss_percent = [100, 25][self.index % 2];
        self.countdown = Some(downtime::lose_blocks(self.world, &self.name, &self.address, loss_percent)?);
        self.wait_for_report_of_jail()
    }

    /// Reads the results. It ends the signers, so the chain halts.
    pub(super) fn finish(&mut self, block_ms: u128) -> Outcome<Run> {
        let world = self.world;
        self.copy.process.as_mut().map_or(Ok(()), Process::must_run)?;
        let shown = world.guard.show_key(&self.name)?;
        let ended_at = world.height()?;
        for site in &mut self.sites {
            // A signer that ends in order records the blocks that it has seen.
            site.signer.terminate(DEADLINE)?;
        }
        let signatures = self.signatures()?;
        Ok(Run {
            scenario: world.scenario,
            key: self.name.clone(),
            block_ms,
            copy_started: self.copy_started,
            first_foreign: self.first_foreign(&signatures)?,
            last_signed: signatures.iter().map(|entry| entry.signed.height.unsigned_abs()).max(),
            is_frozen: json::text(&shown, "/state")?.starts_with("frozen"),
            evidence: world.evidence_against(&self.address)?,
            jailed: self.jailed.take(),
            countdown: self.countdown,
            uptime: matches!(world.scenario, Scenario::Uptime | Scenario::Downtime)
                .then(|| self.uptime(ended_at))
                .transpose()?,
            start: None,
        })
    }

    /// The first height at which a watched node had a vote of the copy. A commit arrives with the next block.
    fn first_foreign(&self, signatures: &[Entry]) -> Outcome<Option<u64>> {
        let Some(started) = self.copy_started else { return Ok(None) };
        let ours: BTreeSet<&Vec<u8>> = signatures.iter().map(|entry| &entry.signature).collect();
        let foreign = self.seen.iter().filter(|vote| !ours.contains(&vote.signature));
        let first = foreign.map(|vote| vote.height).min();
        for height in started..first.unwrap_or(self.world.height()?) {
            let commit = self.world.relay().commit(height)?;
            if commit.iter().any(|vote| vote.address == self.address && !ours.contains(&vote.signature)) {
                return Ok(Some(height + 1));
            }
        }
        Ok(first)
    }

    fn uptime(&self, ended_at: u64) -> Outcome<Uptime> {
        // A report is complete only for a period that has ended.
        let to = OffsetDateTime::from(SystemTime::now() + Duration::from_secs(1)).replace_nanosecond(0)?;
        let to = to.format(&Rfc3339)?;
        let report =
            self.world.guard.insist(&format!("audit report --from 2020-01-01 --to {to} --output json"))?;
        let report: Value = serde_json::from_str(&report)?;
        let of_key = json::array(&report, "/uptime")?.iter().find(|it| it["key_name"] == self.name.as_str());
        let of_key = of_key.ok_or("the report has no uptime of the key")?;
        let blocks = |outcome: &str| json::number(of_key, &format!("/blocks/{outcome}"));
        let signed = blocks("signed")?;
        let missed = blocks("missed")? + blocks("not_included")?;
        // The validator is in the set from the first block on. The chain counts a commit in the next block.
        let jailed = blocks("jailed")?;
        let last_height = signed + missed + jailed + blocks("not_in_set")? + blocks("unknown")?;
        let [chain_signed, chain_missed, chain_jailed] = if self.countdown.is_some() {
            let page = self
                .world
                .guard
                .insist(&format!("audit report --from {}-01 --to {to} --format html", &to[..7]))?;
            std::fs::write(crate::workspace_root().join("target/witness/report.html"), page)?;
            downtime::count_commits(self.world, &self.address, last_height)?
        } else {
            let counted = self.world.relay().signing_info(&self.address, last_height + 1)?;
            [counted.blocks - counted.missed, counted.missed, 0]
        };
        require(chain_missed > 0, "the outage cost no block")?;
        let unreported = ended_at.saturating_sub(last_height);
        Ok(Uptime { unreported, signed, missed, jailed, chain_signed, chain_missed, chain_jailed })
    }

    /// Adds the key, and starts its first signer.
    fn add_key(&mut self, history: &str) -> Outcome<()> {
        let options =
            format!("--chain-id {CHAIN_ID} {history} --signer alpha-{0} --signer beta-{0}", self.index);
        self.store = self.world.guard.add_key(&self.name, self.key, &options)?;
        self.add_site("alpha")
    }

    /// Starts a signer, but not its validator node.
    fn add_site(&mut self, signer: &str) -> Outcome<()> {
        let world = self.world;
        let name = format!("{signer}-{}", self.index);
        let node = world.chain.node(&name, Signing::Remote)?;
        let mut keys = key_sections((&self.name, CHAIN_ID), &self.store, (&name, &node.signer_address));
        keys += &format!("rpc_address = \"http://{}\"\n", node.rpc.address());
        if matches!(world.scenario, Scenario::Control | Scenario::Downtime) {
            keys += "\n[key.witness]\non_foreign = \"alarm\"\n";
        } else {
            keys += &format!("\n[key.witness]\non_foreign = \"freeze\"\nwait_blocks = {WAIT_BLOCKS}\n");
            if !world.options.own_node_only {
                keys += &format!("rpc_addresses = [\"http://{}\"]\n", world.relay().address());
            }
        }
        let tap = world.guard.files.tap(&name);
        let signer = world.guard.signer(&name, &keys)?.argument("--signature-tap").argument(&tap).start()?;
        self.sites.push(Site { signer, node, tap });
        Ok(())
    }

    /// Frees the processors for the next runs. The node must have run until now.
    fn stop_node(&mut self) -> Outcome<()> {
        Ok(self.sites[0].node.process.take().ok_or("the validator node was not started")?.kill()?)
    }

    /// Waits until a new commit has a signature that this site made.
    fn wait_for_signature_of(&self, site: usize) -> Outcome<()> {
        let first = self.world.height()?;
        wait("a vote of the new holder in a commit", || {
            let height = (self.world.height()? - 1).max(first);
            let commit = self.world.relay().commit(height)?;
            let made = read_tap(&self.sites[site].tap, &self.key.verifying_key().into())?;
            let is_in_commit = |entry: &Entry| commit.iter().any(|vote| vote.signature == entry.signature);
            require(made.iter().any(is_in_commit), format!("none at {height}"))
        })
    }

    /// A missing report is a result of the run, not an error.
    fn wait_for_report_of_jail(&mut self) -> Outcome<()> {
        for _ in 0..REPORT_BLOCKS {
            self.jailed = jail_text(&self.world.guard.show_key(&self.name)?);
            if self.jailed.is_some() {
                break;
            }
            self.world.wait_for_blocks(1)?;
        }
        Ok(())
    }

    fn is_frozen(&self) -> Outcome<bool> {
        Ok(json::text(&self.world.guard.show_key(&self.name)?, "/state")?.starts_with("frozen"))
    }

    fn signatures(&self) -> Outcome<Vec<Entry>> {
        let taps = self.sites.iter().map(|site| read_tap(&site.tap, &self.key.verifying_key().into()));
        Ok(taps.collect::<Result<Vec<_>, _>>()?.concat())
    }
}

/// What `key show` says about the jail.
fn jail_text(shown: &Value) -> Option<String> {
    let trouble = shown["troubles"].as_array()?.iter().find(|trouble| trouble["kind"] == "jailed")?;
    Some(trouble["text"].as_str()?.to_owned())
}
