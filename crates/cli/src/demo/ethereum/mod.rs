//! `interlock demo --ethereum`: two validator clients with the same keys are active at the same time. Each has its own
//! signer.
//!
//! Epochs are shorter than on any real network. In each, both clients ask for one attestation of every validator. The
//! [`clients`] count signatures and conflicts. They do not know the rules of the guard cluster.

mod clients;

use super::board::nodes;
use super::children::Children;
use super::files::{Files, PAIR};
use super::nodes::{connect, leader_of, start_nodes};
use super::ports::free_ports;
use super::screen::{Screen, Status};
use super::watch::redraw;
use super::{DemoError, STEP_TIMEOUT};
use clients::{Clients, Epoch};
use serde::Serialize;
use std::collections::BTreeSet;
use std::time::{Duration, Instant};
use tokio::task::JoinSet;

const NETWORK: &str = "hoodi";
const VALIDATORS: usize = 8;
/// Pause between two epochs.
const PAUSE: Duration = Duration::from_millis(150);
/// Pause between two checks of a condition.
const LOOK_INTERVAL: Duration = Duration::from_millis(20);
/// Both beacon nodes see the same block.
const ONE_HEAD: [u8; 2] = [0xaa, 0xaa];
/// The beacon nodes see different blocks.
const TWO_HEADS: [u8; 2] = [0xaa, 0xbb];

/// What the demo saw. Programs rely on the JSON names.
#[derive(Debug, Default, Clone, Serialize)]
pub(crate) struct Summary {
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
    signed: [usize; 2],
    summary: Summary,
}

impl Status for Board {
    fn lines(&mut self) -> Vec<String> {
        let signer = |(index, name): (usize, &str)| {
            let how = if self.killed == Some(index) { "killed" } else { "active" };
            format!("{name} {how}, {} signatures", self.signed[index])
        };
        let signers: Vec<String> = PAIR.iter().copied().enumerate().map(signer).collect();
        let Summary { duties, missed, refused_double_votes, .. } = self.summary;
        vec![
            nodes(self.leader, &BTreeSet::new()),
            format!("signers      {}", signers.join("   ")),
            format!("validators   {VALIDATORS}, epoch {}", self.epoch),
            format!("attestations {duties} due, {missed} missed"),
            format!("double votes {refused_double_votes} tried, {refused_double_votes} refused"),
        ]
    }
}

/// Everything that runs. Rust drops the fields in this order: the watcher, the processes, the files.
struct Story {
    _watcher: JoinSet<()>,
    children: Children,
    clients: Clients,
    screen: Screen<Board>,
    files: Files,
}

/// Runs all steps. Returns what happened.
pub(super) async fn run_all() -> Result<Summary, DemoError> {
    let mut story = Story::set_up().await?;
    let result = story.run_steps().await;
    story.children.end_all().await?;
    result?;
    story.screen.tick();
    let summary = story.screen.board().summary.clone();
    if summary.conflicts > 0 || summary.missed > 0 || summary.refused_double_votes == 0 {
        return Err(DemoError::MustNotHappen(render(&summary)));
    }
    Ok(summary)
}

pub(super) fn render(summary: &Summary) -> String {
    let Summary { duties, missed, signatures, conflicts, refused_double_votes } = summary;
    format!(
        "attestations due {duties}, missed {missed}\nsignatures {signatures}, conflicting {conflicts}, double votes \
         refused {refused_double_votes}\n"
    )
}

impl Story {
    async fn set_up() -> Result<Self, DemoError> {
        let screen = Screen::new(Board::default());
        let watcher = JoinSet::from_iter([redraw(screen.clone())]);
        let files = Files::create()?;
        let ports = free_ports(PAIR.len())?;
        let clients = Clients::new(NETWORK, VALIDATORS, &ports)?;
        screen.say(&format!("made certificates, configurations and {VALIDATORS} validator keys"));
        let mut children = Children::default();
        start_nodes(&files, &mut children).await?;
        let mut story = Self { _watcher: watcher, children, clients, screen, files };
        let leader = story.add_keys().await?;
        story.screen.board().leader = Some(leader);
        story.screen.say(&format!("started three guard nodes; node {leader} is the leader"));
        story.start_signers(&ports).await?;
        story.screen.say("signers alpha and beta have the same keys, and both are active");
        Ok(story)
    }

    /// Adds the keys to the guard cluster. Returns its leader.
    async fn add_keys(&mut self) -> Result<u64, DemoError> {
        let operator = connect(&self.files)?;
        let deadline = Instant::now() + STEP_TIMEOUT;
        let leader = loop {
            match leader_of(&operator).await {
                Some(leader) => break leader,
                None => self.wait_to_retry("the guard nodes have a leader", deadline).await?,
            }
        };
        // A new cluster starts with the oldest rule version. A newer one needs an answer of every node.
        loop {
            match operator.raise_rules().await {
                Ok(rules) if rules.already => break,
                Ok(_) => {}
                Err(error) if Instant::now() > deadline => return Err(error.into()),
                Err(_) => self.wait_to_retry("the guard nodes allow the newest rules", deadline).await?,
            }
        }
        self.files.write("keys.txt", &self.clients.public_keys())?;
        let epoch = self.clients.epoch().to_string();
        let mut arguments = vec!["key", "add-all", "--config", "operator.toml", "--network", NETWORK];
        arguments.extend(["--public-keys", "keys.txt", "--never-signed", "--epoch", &epoch]);
        arguments.extend(PAIR.iter().flat_map(|name| ["--signer", name]));
        Children::run(&self.files, "key add-all", &arguments).await?;
        Ok(leader)
    }

    async fn start_signers(&mut self, ports: &[u16]) -> Result<(), DemoError> {
        let keys = self.files.path("keys");
        std::fs::create_dir(&keys).map_err(DemoError::Scratch)?;
        self.files.write("keys/keys.yaml", &self.clients.key_configuration())?;
        for (name, port) in PAIR.iter().zip(ports) {
            let ethereum = format!(
                "\n[ethereum]\nnetwork = {NETWORK:?}\nlisten = \"127.0.0.1:{port}\"\nkey_configurations = {keys:?}\n"
            );
            let config = self.files.write_signer(name, &ethereum)?;
            Children::run(&self.files, "signer enroll", &["signer", "enroll", "--config", &config]).await?;
        }
        for signer in 0..PAIR.len() {
            self.start_signer(signer).await?;
        }
        Ok(())
    }

    /// Starts a signer, and waits until it answers.
    async fn start_signer(&mut self, signer: usize) -> Result<(), DemoError> {
        let name = format!("signer-{}", PAIR[signer]);
        let config = format!("{name}.toml");
        self.children.start(&self.files, &name, &["signer", "start", "--config", &config])?;
        let deadline = Instant::now() + STEP_TIMEOUT;
        while !self.clients.is_served(signer).await {
            self.wait_to_retry("the signer answers", deadline).await?;
        }
        Ok(())
    }

    async fn run_steps(&mut self) -> Result<(), DemoError> {
        let signed = self.epochs(8, ONE_HEAD).await?.signed;
        self.screen.say(&format!(
            "two validator clients asked for the same attestations: alpha signed {}, beta {}",
            signed[0], signed[1]
        ));
        self.disagree().await?;
        self.epochs(3, ONE_HEAD).await?;
        self.screen.say("kill -9 of signer alpha");
        self.children.kill("signer-alpha").await?;
        self.screen.board().killed = Some(0);
        let alone = self.epochs(8, ONE_HEAD).await?;
        self.screen.say(&format!(
            "beta went on alone: {} attestations due, {} missed, no failover",
            alone.duties, alone.missed
        ));
        self.start_signer(0).await?;
        self.screen.board().killed = None;
        self.screen.say("started alpha again; it signs at once");
        self.epochs(5, ONE_HEAD).await?;
        self.disagree().await
    }

    /// Runs an epoch in which the clients ask for different votes.
    async fn disagree(&mut self) -> Result<(), DemoError> {
        self.screen.say("the beacon nodes disagree: each client asks for another vote");
        let Epoch { signed, refused, refusal, .. } = self.epochs(1, TWO_HEADS).await?;
        self.screen.say(&format!(
            "one vote of each validator was signed: {} by alpha, {} by beta; {refused} refused",
            signed[0], signed[1]
        ));
        self.screen.say(&format!("  {}", refusal.unwrap_or_default()));
        Ok(())
    }

    /// Runs several epochs. Returns the sum of their results.
    async fn epochs(&mut self, count: usize, heads: [u8; 2]) -> Result<Epoch, DemoError> {
        let mut sum = Epoch::default();
        for _ in 0..count {
            self.children.require_running(&self.files)?;
            let epoch = self.clients.attest(heads).await?;
            {
                let mut board = self.screen.board();
                board.epoch = self.clients.epoch();
                for (all, signed) in board.signed.iter_mut().zip(epoch.signed) {
                    *all += signed;
                }
                board.summary.duties += epoch.duties;
                board.summary.missed += epoch.missed;
                board.summary.signatures += epoch.signed.iter().sum::<usize>();
                board.summary.conflicts += epoch.conflicts;
                board.summary.refused_double_votes += epoch.refused;
            }
            sum.add(epoch);
            tokio::time::sleep(PAUSE).await;
        }
        Ok(sum)
    }

    async fn wait_to_retry(&mut self, step: &'static str, deadline: Instant) -> Result<(), DemoError> {
        self.children.require_running(&self.files)?;
        if Instant::now() > deadline {
            let seen = "nothing".to_owned();
            return Err(DemoError::Late { step, waited_ms: STEP_TIMEOUT.as_millis(), seen });
        }
        tokio::time::sleep(LOOK_INTERVAL).await;
        Ok(())
    }
}
