//! What every demo has: the screen, the files, and the processes of guard nodes and signers. All run this program.
//!
//! It ends only processes that it has started. All of them end with the demo, even if the demo fails.

use super::files::{Files, NODE_COUNT};
use super::screen::{Screen, Status};
use super::{DemoError, STEP_TIMEOUT};
use interlock_client::OperatorClient;
use interlock_proto::v1;
use std::collections::BTreeMap;
use std::fs::File;
use std::process::Stdio;
use std::sync::Arc;
use std::time::Duration;
use tokio::process::Child;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

/// How long a process may take for an orderly end before it is killed.
const END_TIMEOUT: Duration = Duration::from_secs(3);
/// Pause between two checks of a condition.
const LOOK_INTERVAL: Duration = Duration::from_millis(20);
/// How many log lines an error shows.
const LOG_TAIL_LINES: usize = 12;

/// Rust drops the fields in this order: the tasks, the processes, the files.
pub(super) struct Stage<S> {
    /// They keep the screen up to date.
    pub(super) watchers: JoinSet<()>,
    /// By name, such as `node-1` or `signer-alpha`.
    pub(super) running: BTreeMap<String, Child>,
    pub(super) operator: OperatorClient,
    pub(super) screen: Arc<Screen<S>>,
    pub(super) files: Files,
}

impl<S: Status> Stage<S> {
    /// Writes the files. No process runs yet.
    pub(super) async fn create() -> Result<Self, DemoError> {
        let screen = Arc::new(Screen::new());
        let files = Files::create().await?;
        let operator = files.connect()?;
        let watchers = JoinSet::from_iter([Arc::clone(&screen).redraw()]);
        Ok(Self { watchers, running: BTreeMap::new(), operator, screen, files })
    }

    pub(super) fn say(&self, text: &str) {
        self.screen.say(text);
    }

    /// Formats and starts all guard nodes. Returns their leader.
    pub(super) async fn start_nodes(&mut self) -> Result<u64, DemoError> {
        let cluster_id = self.run("node format --config node-1.toml").await?;
        for id in 2..=NODE_COUNT {
            self.run(&format!("node format --config node-{id}.toml --cluster-id {cluster_id}")).await?;
        }
        for id in 1..=NODE_COUNT {
            self.start("node", &id.to_string())?;
        }

        let leader = self.wait_for_leader(None).await?;
        self.say(&format!("started three guard nodes; node {leader} is the leader"));
        Ok(leader)
    }

    /// See [`Files::run`].
    pub(super) async fn run(&self, line: &str) -> Result<String, DemoError> {
        self.files.run(line).await
    }

    /// Starts a `node` or a `signer`. Its stdin is a pipe from this process. When the pipe closes, it ends.
    pub(super) fn start(&mut self, kind: &str, name: &str) -> Result<(), DemoError> {
        let name = format!("{kind}-{name}");
        let spawn = || {
            let log = File::options().create(true).append(true).open(self.files.path(&format!("{name}.log")));
            let mut command =
                self.files.command(&format!("{kind} start --config {name}.toml --end-with-stdin"))?;
            command.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(log?).spawn()
        };
        let child = spawn().map_err(|source| DemoError::Spawn { name: name.clone(), source })?;
        self.running.insert(name, child);
        Ok(())
    }

    /// Writes the configuration of a signer, and enrolls it. `keys` contains the sections about its keys.
    pub(super) async fn enroll(&self, name: &str, keys: &str) -> Result<(), DemoError> {
        self.files.write_signer(name, keys)?;
        self.run(&format!("signer enroll --config signer-{name}.toml")).await.map(drop)
    }

    /// Kills a process with SIGKILL.
    pub(super) async fn kill(&mut self, name: &str) -> Result<(), DemoError> {
        let killed = match self.running.remove(name) {
            Some(mut child) => child.kill().await,
            None => Err(std::io::ErrorKind::NotFound.into()),
        };
        killed.map_err(|source| DemoError::Kill { name: name.to_owned(), source })
    }

    /// Waits until `look` finds something. Fails if a process ends meanwhile.
    pub(super) async fn wait_for<T>(
        &mut self,
        step: &'static str,
        look: impl AsyncFn(&OperatorClient) -> Option<T>,
    ) -> Result<T, DemoError> {
        let deadline = Instant::now() + STEP_TIMEOUT;
        while Instant::now() < deadline {
            self.require_running()?;
            if let Some(found) = look(&self.operator).await {
                return Ok(found);
            }
            sleep(LOOK_INTERVAL).await;
        }
        Err(self.late(step))
    }

    pub(super) async fn wait_for_leader(&mut self, not: Option<u64>) -> Result<u64, DemoError> {
        let leader = async |operator: &OperatorClient| {
            leader_of(operator).await.map(|leader| leader.node_id).filter(|id| Some(*id) != not)
        };
        self.wait_for("the guard nodes have a leader", leader).await
    }

    /// Lets the chain run for this time. Fails if a process ends meanwhile.
    pub(super) async fn keep_running(&mut self, milliseconds: u64) -> Result<(), DemoError> {
        sleep(Duration::from_millis(milliseconds)).await;
        self.require_running()
    }

    pub(super) fn late(&self, step: &'static str) -> DemoError {
        let seen = self.screen.board().lines().join("\n");
        DemoError::Other(format!("{step}: not within {} ms; last seen:\n{seen}", STEP_TIMEOUT.as_millis()))
    }

    /// Closes the pipes of all processes, so that they shut down. Then kills each process that still runs after the
    /// time limit.
    pub(super) async fn end(&mut self) -> Result<(), DemoError> {
        self.watchers.shutdown().await;
        self.screen.tick();
        for child in self.running.values_mut() {
            drop(child.stdin.take());
        }
        let deadline = Instant::now() + END_TIMEOUT;
        while let Some((name, mut child)) = self.running.pop_first() {
            if tokio::time::timeout_at(deadline, child.wait()).await.is_err() {
                child.kill().await.map_err(|source| DemoError::Kill { name, source })?;
            }
        }
        Ok(())
    }

    fn require_running(&mut self) -> Result<(), DemoError> {
        for (name, child) in &mut self.running {
            let status = child.try_wait().map_err(|source| DemoError::Kill { name: name.clone(), source })?;
            if let Some(status) = status {
                let log = std::fs::read(self.files.path(&format!("{name}.log"))).unwrap_or_default();
                return Err(DemoError::Ended { name: name.clone(), status, log: last_lines(&log) });
            }
        }
        Ok(())
    }
}

/// The leader, as it reports itself. If several nodes do, the one in the newest term.
pub(super) async fn leader_of(operator: &OperatorClient) -> Option<v1::NodeStatusResponse> {
    let answers = operator.node_status().await.into_iter().filter_map(|report| report.status.ok());
    answers.filter(|status| status.leader == Some(status.node_id)).max_by_key(|status| status.term)
}

fn last_lines(log: &[u8]) -> String {
    let log = String::from_utf8_lossy(log);
    let lines: Vec<&str> = log.lines().collect();
    lines[lines.len().saturating_sub(LOG_TAIL_LINES)..].join("\n")
}
