//! The steps of the demo. It waits for conditions, each with a deadline. Pauses only let the chain produce more blocks.

mod copy;
mod split;

use super::board::{self, Board};
use super::files::{SIGNERS, free_addresses};
use super::stage::{Stage, leader_of};
use super::world::{CHAIN_ID, KEY_NAME, Validator, key_of};
use super::{DemoError, Failover, ForgottenCopy, STEP_TIMEOUT, Scenario, Summary};
use interlock_client::OperatorClient;
use interlock_core::Rule;
use interlock_proto::{millis, v1};
use interlock_toychain::{
    Address, Chain, ChainConfig, Conflict, DoubleSignOutcome, Report, Rpc, SignatureRecord,
};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::net::TcpListener;

/// Time between two blocks.
const BLOCK_INTERVAL_MS: u64 = 100;
/// A chain with other validators does not wait long for one of them.
const PRECOMMIT_WAIT_MS: u64 = 400;
/// After a failover, how often the new holder may answer that it does not have the lease yet.
const ATTEMPTS_MAX: u32 = 5;
/// Longer than a standby keeps a request waiting, so that no request is open while the chain is paused.
const STANDSTILL_MS: u64 = 900;

struct Story {
    stage: Stage<Board>,
    chain: Chain,
    failovers: Vec<Failover>,
}

pub(super) async fn run_all(scenario: Scenario) -> Result<Summary, DemoError> {
    let stage = Stage::create().await?;
    let mut validator = Validator::create(&stage)?;
    stage.say("made certificates, configurations and one validator key");
    if scenario == Scenario::SplitKey {
        validator.split(&stage).await?;
        stage.say("split the key for machines alpha, beta and gamma, and deleted it; any two sign together");
    }
    let mut story = Story::set_up(stage, &validator, scenario).await?;
    let result = match scenario {
        Scenario::Failovers => story.faults().await.map(|()| None),
        Scenario::SplitKey => story.faults_of_split_key().await.map(|()| None),
        Scenario::ForgottenCopy => story.forgotten_copy(validator.key).await.map(Some),
    };
    let report = story.chain.stop().await;
    story.stage.end().await?;
    judge(&report, story.failovers, result?)
}

impl Story {
    async fn set_up(
        mut stage: Stage<Board>,
        validator: &Validator,
        scenario: Scenario,
    ) -> Result<Self, DemoError> {
        stage.start_nodes().await?;
        let mut config = chain_config(&stage, validator);
        let mut witness = String::new();
        if scenario == Scenario::ForgottenCopy {
            let address = free_addresses(1)?.concat();
            let listener = TcpListener::bind(&address).await;
            let listener =
                listener.map_err(|source| DemoError::Spawn { name: "the RPC".to_owned(), source })?;
            let rpc = config.rpc.insert(Rpc::new(CHAIN_ID, &config.validator_key, 4));
            stage.watchers.spawn(Arc::clone(rpc).serve(listener));
            witness =
                format!("rpc_address = \"http://{address}\"\n\n[key.witness]\non_foreign = \"freeze\"\n");
        }
        let chain = Chain::start(config).await?;
        board::watch(&mut stage, &chain);
        let mut story = Self { stage, chain, failovers: Vec::new() };
        story.start_signers(validator, &witness).await?;
        story.chain.begin().await;
        let holder = SIGNERS[story.holder().await?];
        let others = if scenario == Scenario::SplitKey {
            "the others add their shares"
        } else {
            "beta is the standby"
        };
        story.stage.say(&format!("signer {holder} holds the lease, {others}; the chain begins"));
        Ok(story)
    }

    /// `witness` is further TOML, after the section of the validator node.
    async fn start_signers(&mut self, validator: &Validator, witness: &str) -> Result<(), DemoError> {
        self.stage.run(&validator.add_command()).await?;
        let signers = validator.signers();
        for (node, name) in signers.iter().enumerate() {
            // The last signer starts late, so that it does not get the lease first.
            if node + 1 == signers.len() {
                self.holder().await?;
            }
            self.stage
                .enroll(name, &(validator.sections(node, &self.chain.addresses()[node]) + witness))
                .await?;
            self.stage.start("signer", name)?;
        }
        Ok(self.chain.wait_until_connected(STEP_TIMEOUT).await?)
    }

    async fn faults(&mut self) -> Result<(), DemoError> {
        self.stage.keep_running(2_000).await?;
        self.try_double_sign_on_holder().await?;
        self.stage.keep_running(500).await?;
        let killed = SIGNERS[self.kill_holder().await?];
        self.stage.keep_running(1_500).await?;
        self.stage.start("signer", killed)?;
        self.wait_for_health(killed).await?;
        self.stage.say(&format!("restarted {killed}; it is the standby now"));
        self.kill_leader().await?;
        self.planned_failover(killed).await?;
        self.stage.keep_running(800).await?;
        self.try_double_sign_after_failover().await?;
        self.stage.keep_running(500).await
    }

    /// Asks the holder to sign against its own vote. Its local watermark prevents that.
    async fn try_double_sign_on_holder(&mut self) -> Result<(), DemoError> {
        let node = self.holder().await?;
        self.request_double_sign(node).await.map(drop)
    }

    /// Asks a signer to sign against the newest vote of any signer. Returns its refusal.
    async fn request_double_sign(&mut self, node: usize) -> Result<String, DemoError> {
        let signer = SIGNERS[node];
        match self.chain.attempt_double_sign(node).await.map_err(DemoError::DoubleSign)? {
            DoubleSignOutcome::Refused { height, step, description } => {
                self.stage.screen.board().double_signs += 1;
                self.stage.say(&format!(
                    "asked {signer} for a second, different {step} at height {height}: refused"
                ));
                self.stage.say(&format!("  {description}"));
                Ok(description)
            }
            DoubleSignOutcome::Signed { height, step } => {
                Err(DemoError::Other(format!("{signer} signed two different {step}s at height {height}")))
            }
        }
    }

    /// Kills the holder. Returns its index.
    async fn kill_holder(&mut self) -> Result<usize, DemoError> {
        let node = self.holder().await?;
        self.stage.say(&format!("kill -9 of signer {}, the holder", SIGNERS[node]));
        let fault_at = Instant::now();
        self.stage.kill(&format!("signer-{}", SIGNERS[node])).await?;
        self.wait_for_successor(node, fault_at, "signer killed").await?;
        Ok(node)
    }

    async fn wait_for_successor(
        &mut self,
        node: usize,
        fault_at: Instant,
        cause: &'static str,
    ) -> Result<(), DemoError> {
        let first = self.signature_elsewhere(node, fault_at, "the standby signs").await?;
        let gap_ms = millis(first.at.duration_since(fault_at));
        let SignatureRecord { step, height, .. } = first;
        let signer = SIGNERS[first.node];
        self.stage.say(&format!("{signer} took over: {step} at height {height}, {gap_ms} ms after the kill"));
        self.failovers.push(Failover { cause, gap_ms });
        Ok(())
    }

    async fn kill_leader(&mut self) -> Result<(), DemoError> {
        let old = self.stage.wait_for_leader(None).await?;
        self.stage.say(&format!("kill -9 of guard node {old}, the leader"));
        let fault_at = Instant::now();
        self.stage.kill(&format!("node-{old}")).await?;
        self.stage.screen.board().dead_nodes.insert(old);
        let new = self.stage.wait_for_leader(Some(old)).await?;
        self.signature_elsewhere(usize::MAX, Instant::now(), "signing continues under the new leader")
            .await?;
        self.stage.keep_running(1_000).await?;
        let gap_ms = self.record_gap("guard leader killed", fault_at, Instant::now());
        self.stage.say(&format!("node {new} is the leader; signing continued, longest gap {gap_ms} ms"));
        Ok(())
    }

    /// A planned failover, as `interlock failover val --to SIGNER` does it.
    async fn planned_failover(&mut self, to: &str) -> Result<(), DemoError> {
        let node = self.holder().await?;
        self.stage.say(&format!("interlock failover {KEY_NAME} --to {to} --reason \"back to the primary\""));
        let asked_at = Instant::now();
        let epoch = self.fail_over(to, "back to the primary").await?;
        let first = self.signature_elsewhere(node, asked_at, "the new holder signs").await?;
        let gap_ms = self.record_gap("planned failover", asked_at, first.at);
        self.stage
            .say(&format!("{to} holds the lease (lease epoch {epoch}) and signs, longest gap {gap_ms} ms"));
        Ok(())
    }

    /// Moves the lease between two heights. Then asks the new holder to sign against the last vote of the old one. Its
    /// local watermark does not contain that vote, but the guard cluster does.
    async fn try_double_sign_after_failover(&mut self) -> Result<(), DemoError> {
        let node = self.holder().await?;
        let is_running =
            |other: &usize| self.stage.running.contains_key(&format!("signer-{}", SIGNERS[*other]));
        let successor = (0..SIGNERS.len()).filter(|other| *other != node).find(is_running);
        let successor = successor.ok_or_else(|| self.stage.late("a standby runs"))?;
        let from = SIGNERS[node];
        let to = SIGNERS[successor];
        self.chain.pause().await;
        self.stage.keep_running(STANDSTILL_MS).await?;
        let epoch = self.fail_over(to, "to see whether it contradicts the other").await?;
        self.stage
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
            reason: reason.to_owned(),
            ..Default::default()
        };
        Ok(self.stage.operator.failover(request).await?.epoch.0)
    }

    /// The first signature since `after` that was not created for `node`.
    async fn signature_elsewhere(
        &self,
        node: usize,
        after: Instant,
        step: &'static str,
    ) -> Result<SignatureRecord, DemoError> {
        let found = self.chain.first_signature_elsewhere(node, after, STEP_TIMEOUT).await;
        found.ok_or_else(|| self.stage.late(step))
    }

    /// Records the longest time without a signature, and returns it.
    fn record_gap(&mut self, cause: &'static str, from: Instant, to: Instant) -> u64 {
        let signed = self.chain.signatures().into_iter().map(|signature| signature.at);
        let gap_ms = millis(longest_silence(signed, from, to));
        self.failovers.push(Failover { cause, gap_ms });
        gap_ms
    }

    /// Waits for a holder, and returns its index.
    async fn holder(&mut self) -> Result<usize, DemoError> {
        let holder = async |operator: &OperatorClient| {
            let holder = key_of(operator).await?.lease?.holder?;
            SIGNERS.iter().position(|signer| *signer == holder.signer)
        };
        self.stage.wait_for("a signer holds the lease", holder).await
    }

    /// Waits until the guard cluster would give the lease to this signer.
    async fn wait_for_health(&mut self, name: &str) -> Result<(), DemoError> {
        let is_healthy = async |operator: &OperatorClient| {
            let signer =
                leader_of(operator).await?.signers.into_iter().find(|signer| signer.signer == name)?;
            signer.keys.iter().any(|key| key.fit && key.node_connected).then_some(())
        };
        self.stage.wait_for("the signer is healthy again", is_healthy).await
    }
}

/// The first validator node listens on TCP, the others on Unix sockets, so that the demo uses both.
fn chain_config(stage: &Stage<Board>, validator: &Validator) -> ChainConfig {
    let tcp = Address::Tcp { peer_id: None, host: "127.0.0.1".to_owned(), port: 0 };
    let unix = |node| Address::Unix { path: stage.files.path(&format!("validator-{node}.sock")) };
    let addresses = [tcp].into_iter().chain((1..validator.signers().len()).map(unix));
    let mut config = ChainConfig::new(CHAIN_ID, validator.key.verifying_key(), addresses.collect());
    config.block_interval_ms = BLOCK_INTERVAL_MS;
    config.precommit_wait_ms = PRECOMMIT_WAIT_MS;
    config
}

fn judge(
    report: &Report,
    failovers: Vec<Failover>,
    forgotten_copy: Option<ForgottenCopy>,
) -> Result<Summary, DemoError> {
    if let Some(Conflict { first, second }) = report.conflicts.first() {
        return Err(DemoError::Other(format!(
            "{} pairs of conflicting signatures; the first by {} and {} at height {}, {}",
            report.conflicts.len(),
            SIGNERS[first.node],
            SIGNERS[second.node],
            first.height,
            first.step
        )));
    }
    if report.invalid > 0 {
        return Err(DemoError::Other(format!("{} answers were not valid signatures", report.invalid)));
    }
    if report.refused_double_signs == 0 && forgotten_copy.is_none() {
        return Err(DemoError::Other("no attempted double sign was refused".to_owned()));
    }
    Ok(Summary {
        signatures: report.signatures,
        conflicts: report.conflicts.len(),
        refused_double_signs: report.refused_double_signs,
        failovers,
        forgotten_copy,
    })
}

/// The longest time without a signature between `from` and `to`. `signatures` must be in order of time.
fn longest_silence(signatures: impl Iterator<Item = Instant>, from: Instant, to: Instant) -> Duration {
    let mut longest = Duration::ZERO;
    let mut last = from;
    for at in signatures.filter(|at| (from..=to).contains(at)).chain([to]) {
        longest = longest.max(at.duration_since(last));
        last = at;
    }
    longest
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn silence_counts_at_both_ends_and_between() {
        let start = Instant::now();
        let at = |ms: u64| start + Duration::from_millis(ms);
        let longest =
            |signed: &[u64]| longest_silence(signed.iter().map(|ms| at(*ms)), at(100), at(1000)).as_millis();
        assert_eq!(longest(&[50, 150, 600, 900]), 450);
        assert_eq!(longest(&[50, 700, 900]), 600);
        assert_eq!(longest(&[50, 150]), 850);
        assert_eq!(longest(&[]), 900);
        assert_eq!(longest(&[150, 2000]), 850, "what comes after the end does not shorten the silence");
    }
}
