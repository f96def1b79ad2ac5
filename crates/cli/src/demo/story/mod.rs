//! The steps of the demo. It waits for conditions, each with a deadline. Pauses only let the chain produce more blocks.

mod split;

use super::board::Board;
use super::children::Children;
use super::files::SIGNERS;
use super::gaps::longest_silence;
use super::nodes::{connect, leader_of, start_nodes};
use super::screen::Screen;
use super::world::{CHAIN_ID, KEY_NAME, World};
use super::{DemoError, Failover, STEP_TIMEOUT, Summary, watch};
use interlock_client::{KeySelector, OperatorClient};
use interlock_core::Rule;
use interlock_proto::{millis, v1};
use interlock_toychain::{Address, Chain, ChainConfig, DoubleSignOutcome, Report};
use std::time::{Duration, Instant};
use tokio::task::JoinSet;

/// Time between two blocks.
const BLOCK_INTERVAL_MS: u64 = 100;
/// A chain with other validators does not wait long for one of them.
const PRECOMMIT_WAIT_MS: u64 = 400;
/// After a failover, how often the new holder may answer that it does not have the lease yet.
const ATTEMPTS_MAX: u32 = 5;
/// Longer than a standby keeps a request waiting, so that no request is open while the chain is paused.
const STANDSTILL: Duration = Duration::from_millis(900);
/// Pause between two checks of a condition.
const LOOK_INTERVAL: Duration = Duration::from_millis(20);
/// Pause between two checks that all processes still run.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// Everything that runs. Rust drops the fields in this order: the watchers, the processes, the chain, the files.
struct Story {
    watchers: JoinSet<()>,
    children: Children,
    chain: Chain,
    operator: OperatorClient,
    screen: Screen<Board>,
    failovers: Vec<Failover>,
    world: World,
}

/// Runs all steps. Returns what happened.
pub(super) async fn run_all(is_split: bool) -> Result<Summary, DemoError> {
    let mut story = Story::set_up(is_split).await?;
    let result = if is_split { story.faults_of_split_key().await } else { story.faults().await };
    let (report, failovers) = story.end().await?;
    result?;
    judge(&report, failovers)
}

impl Story {
    async fn set_up(is_split: bool) -> Result<Self, DemoError> {
        let screen = Screen::new(Board::default());
        let mut world = World::create()?;
        screen.say("made certificates, configurations and one validator key");
        if is_split {
            world.split_key().await?;
            screen.say(
                "split the key for machines alpha, beta and gamma, and deleted it; any two sign together",
            );
        }
        let mut children = Children::default();
        start_nodes(&world.files, &mut children).await?;
        let operator = connect(&world.files)?;
        let chain = Chain::start(chain_config(&world)).await?;
        let watchers = watch::start(&screen, &chain, &operator);
        let mut story = Self { watchers, children, chain, operator, screen, failovers: Vec::new(), world };
        let leader = story.wait_for_leader(None).await?;
        story.screen.say(&format!("started three guard nodes; node {leader} is the leader"));
        story.start_signers().await?;
        story.chain.begin().await;
        let holder = SIGNERS[story.holder().await?];
        let others = if is_split { "the others add their shares" } else { "beta is the standby" };
        story.screen.say(&format!("signer {holder} holds the lease, {others}; the chain begins"));
        Ok(story)
    }

    async fn start_signers(&mut self) -> Result<(), DemoError> {
        let public_key = self.world.public_key_text();
        let mut arguments = vec!["key", "add", "--config", "operator.toml", "--name", KEY_NAME];
        arguments.extend(["--chain-id", CHAIN_ID, "--public-key", &public_key, "--never-signed"]);
        let signers = self.world.signers();
        arguments.extend(signers.iter().flat_map(|name| ["--signer", name]));
        Children::run(&self.world.files, "key add", &arguments).await?;
        for node in 0..signers.len() {
            let config = self.world.write_signer(node, &self.chain.addresses()[node])?;
            Children::run(&self.world.files, "signer enroll", &["signer", "enroll", "--config", &config])
                .await?;
            self.start_signer(node)?;
            // The last signer starts late, so that it does not get the lease first.
            if node + 2 == signers.len() {
                self.wait_for_holder().await?;
            }
        }
        self.chain.wait_until_connected(STEP_TIMEOUT).await?;
        Ok(())
    }

    /// The steps with faults.
    async fn faults(&mut self) -> Result<(), DemoError> {
        self.keep_running(Duration::from_millis(2_000)).await?;
        self.try_double_sign_on_holder().await?;
        self.keep_running(Duration::from_millis(500)).await?;
        let killed = self.kill_holder().await?;
        self.keep_running(Duration::from_millis(1_500)).await?;
        self.start_signer(killed)?;
        self.wait_for_health(SIGNERS[killed]).await?;
        self.screen.say(&format!("restarted {}; it is the standby now", SIGNERS[killed]));
        self.kill_leader().await?;
        self.planned_failover(SIGNERS[killed]).await?;
        self.keep_running(Duration::from_millis(800)).await?;
        self.try_double_sign_after_failover().await?;
        self.keep_running(Duration::from_millis(500)).await
    }

    /// Asks the holder to sign against its own vote. Its local watermark prevents that.
    async fn try_double_sign_on_holder(&mut self) -> Result<(), DemoError> {
        let node = self.holder().await?;
        self.request_double_sign(node).await.map(drop)
    }

    /// Asks a signer to sign against the newest vote of any signer. Returns its refusal.
    async fn request_double_sign(&mut self, node: usize) -> Result<String, DemoError> {
        let signer = SIGNERS[node];
        match self.chain.attempt_double_sign(node).await? {
            DoubleSignOutcome::Refused { height, step, description } => {
                self.screen.board().double_signs += 1;
                self.screen.say(&format!(
                    "asked {signer} for a second, different {step} at height {height}: refused"
                ));
                self.screen.say(&format!("  {description}"));
                Ok(description)
            }
            DoubleSignOutcome::Signed { height, step } => Err(DemoError::MustNotHappen(format!(
                "{signer} signed two different {step}s at height {height}"
            ))),
        }
    }

    /// Kills the holder. Returns its index.
    async fn kill_holder(&mut self) -> Result<usize, DemoError> {
        let node = self.holder().await?;
        self.screen.say(&format!("kill -9 of signer {}, the holder", SIGNERS[node]));
        let fault_at = Instant::now();
        self.children.kill(&format!("signer-{}", SIGNERS[node])).await?;
        self.wait_for_successor(node, fault_at, "signer killed").await?;
        Ok(node)
    }

    async fn wait_for_successor(
        &mut self,
        node: usize,
        fault_at: Instant,
        cause: &'static str,
    ) -> Result<(), DemoError> {
        let found = self.chain.first_signature_elsewhere(node, fault_at, STEP_TIMEOUT).await;
        let first = found.ok_or_else(|| self.late("the standby signs"))?;
        let gap_ms = millis(first.at.duration_since(fault_at));
        let (signer, step, height) = (SIGNERS[first.node], first.step, first.height);
        self.screen
            .say(&format!("{signer} took over: {step} at height {height}, {gap_ms} ms after the kill"));
        self.failovers.push(Failover { cause, gap_ms });
        Ok(())
    }

    async fn kill_leader(&mut self) -> Result<(), DemoError> {
        let old = self.wait_for_leader(None).await?;
        self.screen.say(&format!("kill -9 of guard node {old}, the leader"));
        let fault_at = Instant::now();
        self.children.kill(&format!("node-{old}")).await?;
        self.screen.board().dead_nodes.insert(old);
        let new = self.wait_for_leader(Some(old)).await?;
        let elected_at = Instant::now();
        let found = self.chain.first_signature_elsewhere(usize::MAX, elected_at, STEP_TIMEOUT).await;
        found.ok_or_else(|| self.late("signing continues under the new leader"))?;
        self.keep_running(Duration::from_millis(1_000)).await?;
        let signed = self.chain.signatures().into_iter().map(|signature| signature.at);
        let gap_ms = millis(longest_silence(signed, fault_at, Instant::now()));
        self.screen.say(&format!("node {new} is the leader; signing continued, longest gap {gap_ms} ms"));
        self.failovers.push(Failover { cause: "guard leader killed", gap_ms });
        Ok(())
    }

    /// A planned failover, as `interlock failover val --to SIGNER` does it.
    async fn planned_failover(&mut self, to: &str) -> Result<(), DemoError> {
        let node = self.holder().await?;
        self.screen.say(&format!("interlock failover {KEY_NAME} --to {to} --reason \"back to the primary\""));
        let asked_at = Instant::now();
        let epoch = self.fail_over(to, "back to the primary").await?;
        let found = self.chain.first_signature_elsewhere(node, asked_at, STEP_TIMEOUT).await;
        let first = found.ok_or_else(|| self.late("the new holder signs"))?;
        let signed = self.chain.signatures().into_iter().map(|signature| signature.at);
        let gap_ms = millis(longest_silence(signed, asked_at, first.at));
        self.screen
            .say(&format!("{to} holds the lease (lease epoch {epoch}) and signs, longest gap {gap_ms} ms"));
        self.failovers.push(Failover { cause: "planned failover", gap_ms });
        Ok(())
    }

    /// Moves the lease between two heights. Then asks the new holder to sign against the last vote of the old one. Its
    /// local watermark does not contain that vote, but the guard cluster does.
    async fn try_double_sign_after_failover(&mut self) -> Result<(), DemoError> {
        let node = self.holder().await?;
        let is_running = |other: &usize| self.children.is_running(&format!("signer-{}", SIGNERS[*other]));
        let successor = (0..SIGNERS.len()).filter(|other| *other != node).find(is_running);
        let successor = successor.ok_or_else(|| self.late("a standby runs"))?;
        let (from, to) = (SIGNERS[node], SIGNERS[successor]);
        self.chain.pause().await;
        self.keep_running(STANDSTILL).await?;
        let epoch = self.fail_over(to, "to see whether it contradicts the other").await?;
        self.screen
            .say(&format!("the lease moved from {from} to {to} between two heights (lease epoch {epoch})"));
        for _ in 0..ATTEMPTS_MAX {
            // The new holder may not know yet that it has the lease.
            if !self.request_double_sign(successor).await?.starts_with(&Rule::HolderMatches.to_string()) {
                break;
            }
        }
        self.chain.resume();
        Ok(())
    }

    /// Moves the lease; returns its new epoch.
    async fn fail_over(&self, to: &str, reason: &str) -> Result<u64, DemoError> {
        let request = v1::FailoverRequest {
            name: KEY_NAME.to_owned(),
            to: Some(to.to_owned()),
            force: false,
            reason: reason.to_owned(),
            expected_epoch: None,
            fencing_attestation: None,
        };
        Ok(self.operator.failover(request).await?.epoch.0)
    }

    fn start_signer(&mut self, node: usize) -> Result<(), DemoError> {
        let name = format!("signer-{}", SIGNERS[node]);
        let config = format!("{name}.toml");
        self.children.start(&self.world.files, &name, &["signer", "start", "--config", &config])
    }

    /// Lets the chain run for this time, and checks that all processes still run.
    async fn keep_running(&mut self, duration: Duration) -> Result<(), DemoError> {
        let end = Instant::now() + duration;
        while Instant::now() < end {
            self.children.require_running(&self.world.files)?;
            tokio::time::sleep(CHECK_INTERVAL).await;
        }
        Ok(())
    }

    /// Index of the holder.
    async fn holder(&self) -> Result<usize, DemoError> {
        let answer = self.operator.show_key(&KeySelector::Name(KEY_NAME.to_owned())).await?;
        let holder = answer.key.and_then(|key| key.lease).and_then(|lease| lease.holder);
        let name = holder.map_or_else(|| "no signer".to_owned(), |holder| holder.signer);
        let index = SIGNERS.iter().position(|signer| *signer == name);
        index.ok_or_else(|| DemoError::MustNotHappen(format!("{name} holds the lease")))
    }

    async fn wait_for_holder(&mut self) -> Result<(), DemoError> {
        let deadline = Instant::now() + STEP_TIMEOUT;
        while self.holder().await.is_err() {
            self.wait_to_retry("a signer holds the lease", deadline).await?;
        }
        Ok(())
    }

    async fn wait_for_leader(&mut self, not: Option<u64>) -> Result<u64, DemoError> {
        let deadline = Instant::now() + STEP_TIMEOUT;
        loop {
            if let Some(leader) = leader_of(&self.operator).await.filter(|leader| Some(*leader) != not) {
                return Ok(leader);
            }
            self.wait_to_retry("the guard nodes have a leader", deadline).await?;
        }
    }

    /// Waits until the guard cluster would give the lease to this signer.
    async fn wait_for_health(&mut self, name: &str) -> Result<(), DemoError> {
        let deadline = Instant::now() + STEP_TIMEOUT;
        loop {
            let reports = self.operator.node_status().await;
            let mut leaders = reports.iter().filter_map(|report| report.status.as_ref().ok());
            let leader = leaders.find(|status| status.leader == Some(status.node_id));
            let signer = leader.and_then(|status| status.signers.iter().find(|signer| signer.signer == name));
            if signer.is_some_and(|signer| signer.keys.iter().any(|key| key.fit && key.node_connected)) {
                return Ok(());
            }
            self.wait_to_retry("the signer is healthy again", deadline).await?;
        }
    }

    async fn wait_to_retry(&mut self, step: &'static str, deadline: Instant) -> Result<(), DemoError> {
        self.children.require_running(&self.world.files)?;
        if Instant::now() > deadline {
            return Err(self.late(step));
        }
        tokio::time::sleep(LOOK_INTERVAL).await;
        Ok(())
    }

    fn late(&self, step: &'static str) -> DemoError {
        let seen = self.screen.board().line();
        DemoError::Late { step, waited_ms: STEP_TIMEOUT.as_millis(), seen }
    }

    /// Ends the chain, the watchers and the processes, in this order.
    async fn end(mut self) -> Result<(Report, Vec<Failover>), DemoError> {
        let report = self.chain.stop().await;
        self.watchers.shutdown().await;
        self.screen.tick();
        self.children.end_all().await?;
        Ok((report, self.failovers))
    }
}

/// The first validator node listens on TCP, the others on Unix sockets, so that the demo uses both.
fn chain_config(world: &World) -> ChainConfig {
    let tcp = Address::Tcp { peer_id: None, host: "127.0.0.1".to_owned(), port: 0 };
    let unix = |node| Address::Unix { path: world.files.path(&format!("validator-{node}.sock")) };
    let addresses = [tcp].into_iter().chain((1..world.signers().len()).map(unix));
    let mut config = ChainConfig::new(CHAIN_ID, world.public_key(), addresses.collect());
    config.block_interval_ms = BLOCK_INTERVAL_MS;
    config.precommit_wait_ms = PRECOMMIT_WAIT_MS;
    config
}

fn judge(report: &Report, failovers: Vec<Failover>) -> Result<Summary, DemoError> {
    if let Some(conflict) = report.conflicts.first() {
        let (first, second) = (&conflict.first, &conflict.second);
        return Err(DemoError::MustNotHappen(format!(
            "{} pairs of conflicting signatures; the first by {} and {} at height {}, {}",
            report.conflicts.len(),
            SIGNERS[first.node],
            SIGNERS[second.node],
            first.height,
            first.step
        )));
    }
    if report.invalid > 0 {
        return Err(DemoError::MustNotHappen(format!(
            "{} answers were not valid signatures",
            report.invalid
        )));
    }
    if report.refused_double_signs == 0 {
        return Err(DemoError::MustNotHappen("no attempted double sign was refused".to_owned()));
    }
    Ok(Summary {
        signatures: report.signatures,
        conflicts: report.conflicts.len(),
        refused_double_signs: report.refused_double_signs,
        failovers,
    })
}
