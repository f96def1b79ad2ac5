//! `interlock demo --ethereum`: two validator clients with the same keys are active at the same time. Each has its own
//! signer.
//!
//! Epochs are shorter than on any real network. In each, both clients ask for one attestation of every validator. The
//! [`clients`] count signatures and conflicts. They do not know the rules of the guard cluster.

mod clients;

use super::DemoError;
use super::board::nodes;
use super::files::{PAIR, free_addresses, signer_options};
use super::screen::Status;
use super::stage::Stage;
use clients::{Clients, Epoch};
use serde::Serialize;
use std::collections::BTreeSet;

const NETWORK: &str = "hoodi";
const VALIDATORS: usize = 8;
/// Pause between two epochs.
const PAUSE_MS: u64 = 150;
/// Both beacon nodes see the same block.
const ONE_HEAD: [u8; 2] = [0xaa, 0xaa];
/// The beacon nodes see different blocks.
const TWO_HEADS: [u8; 2] = [0xaa, 0xbb];

/// What the demo saw. Programs rely on the JSON names.
#[derive(Debug, Serialize)]
pub struct Summary {
    /// Attestations that were due: one for each validator and epoch.
    duties: usize,
    /// Attestations that no signer signed.
    missed: usize,
    signatures: usize,
    conflicts: usize,
    refused_double_votes: usize,
}

/// The present state, for the screen.
#[derive(Default)]
struct Board {
    leader: Option<u64>,
    epoch: u64,
    killed: Option<usize>,
    total: Epoch,
}

impl Status for Board {
    fn lines(&mut self) -> Vec<String> {
        let signer = |(index, name): (usize, &str)| {
            let how = if self.killed == Some(index) { "killed" } else { "active" };
            format!("{name} {how}, {} signatures", self.total.signed[index])
        };
        let signers: Vec<String> = PAIR.iter().copied().enumerate().map(signer).collect();
        let Epoch { duties, missed, refused, .. } = self.total;
        vec![
            nodes(self.leader, &BTreeSet::new()),
            format!("signers      {}", signers.join("   ")),
            format!("validators   {VALIDATORS}, epoch {}", self.epoch),
            format!("attestations {duties} due, {missed} missed"),
            format!("double votes {refused} tried, {refused} refused"),
        ]
    }
}

struct Story {
    stage: Stage<Board>,
    clients: Clients,
}

pub(super) async fn run_all() -> Result<Summary, DemoError> {
    let mut story = Story::set_up().await?;
    let result = story.run_steps().await;
    story.stage.end().await?;
    result?;
    let Epoch { duties, missed, signed, conflicts, refused, .. } = story.stage.screen.board().total;
    let signatures = signed.iter().sum();
    let summary = Summary { duties, missed, signatures, conflicts, refused_double_votes: refused };
    if summary.conflicts > 0 || summary.missed > 0 || summary.refused_double_votes == 0 {
        return Err(DemoError::Other(render(&summary)));
    }
    Ok(summary)
}

/// The text for people.
pub fn render(summary: &Summary) -> String {
    let Summary { duties, missed, signatures, conflicts, refused_double_votes } = summary;
    format!(
        "attestations due {duties}, missed {missed}\nsignatures {signatures}, conflicting {conflicts}, double votes \
         refused {refused_double_votes}\n"
    )
}

impl Story {
    async fn set_up() -> Result<Self, DemoError> {
        let mut stage = Stage::<Board>::create().await?;
        let addresses = free_addresses(PAIR.len())?;
        let clients = Clients::new(NETWORK, VALIDATORS, &addresses)?;
        stage.files.write("keys.txt", &clients.public_keys())?;
        std::fs::create_dir(stage.files.path("keys")).map_err(DemoError::Scratch)?;
        stage.files.write("keys/keys.yaml", &clients.key_configuration())?;
        stage.say(&format!("made certificates, configurations and {VALIDATORS} validator keys"));
        let leader = stage.start_nodes().await?;
        stage.screen.board().leader = Some(leader);
        let keys =
            format!("--network {NETWORK} --public-keys keys.txt --never-signed --epoch {}", clients.epoch);
        stage.run(&format!("key add-all --config operator.toml {keys} {}", signer_options(PAIR))).await?;
        let mut story = Self { stage, clients };
        for (signer, address) in addresses.iter().enumerate() {
            let keys = format!(
                "\n[ethereum]\nnetwork = {NETWORK:?}\nlisten = {address:?}\nkey_configurations = \"keys\"\n"
            );
            story.stage.enroll(PAIR[signer], &keys).await?;
            story.start_signer(signer).await?;
        }
        story.stage.say("signers alpha and beta have the same keys, and both are active");
        Ok(story)
    }

    /// Starts a signer, and waits until it answers.
    async fn start_signer(&mut self, signer: usize) -> Result<(), DemoError> {
        self.stage.start("signer", PAIR[signer])?;
        self.stage
            .wait_for("the signer answers", async |_| self.clients.is_served(signer).await.then_some(()))
            .await
    }

    async fn run_steps(&mut self) -> Result<(), DemoError> {
        let signed = self.epochs(8, ONE_HEAD).await?.signed;
        self.stage.say(&format!(
            "two validator clients asked for the same attestations: alpha signed {}, beta {}",
            signed[0], signed[1]
        ));
        self.disagree().await?;
        self.epochs(3, ONE_HEAD).await?;
        self.stage.say("kill -9 of signer alpha");
        self.stage.kill("signer-alpha").await?;
        self.stage.screen.board().killed = Some(0);
        let alone = self.epochs(8, ONE_HEAD).await?;
        self.stage.say(&format!(
            "beta went on alone: {} attestations due, {} missed, no failover",
            alone.duties, alone.missed
        ));
        self.start_signer(0).await?;
        self.stage.screen.board().killed = None;
        self.stage.say("started alpha again; it signs at once");
        self.epochs(5, ONE_HEAD).await?;
        self.disagree().await
    }

    /// Runs an epoch in which the clients ask for different votes.
    async fn disagree(&mut self) -> Result<(), DemoError> {
        self.stage.say("the beacon nodes disagree: each client asks for another vote");
        let Epoch { signed, refused, refusal, .. } = self.epochs(1, TWO_HEADS).await?;
        self.stage.say(&format!(
            "one vote of each validator was signed: {} by alpha, {} by beta; {refused} refused",
            signed[0], signed[1]
        ));
        self.stage.say(&format!("  {}", refusal.unwrap_or_default()));
        Ok(())
    }

    /// Runs several epochs. Returns the sum of their results.
    async fn epochs(&mut self, count: usize, heads: [u8; 2]) -> Result<Epoch, DemoError> {
        let mut sum = Epoch::default();
        for _ in 0..count {
            let epoch = self.clients.attest(heads).await?;
            self.stage.screen.board().epoch = self.clients.epoch;
            self.stage.screen.board().total.add(&epoch);
            sum.add(&epoch);
            self.stage.keep_running(PAUSE_MS).await?;
        }
        Ok(sum)
    }
}
