//! The chain: it advances heights. Its user can kill nodes and attempt double signs.

use crate::block;
use crate::config::ChainConfig;
use crate::error::ChainError;
use crate::event::{DoubleSignOutcome, Event, Step};
use crate::ledger::{Report, SignatureRecord};
use crate::node::RunningNode;
use crate::shared::Shared;
use ed25519_dalek::{Signer as _, SigningKey};
use interlock_privval::{Address, Listener, PeerId};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::{Mutex, OwnedMutexGuard, broadcast, oneshot};
use tokio::task::JoinSet;
use tokio::time::timeout;

/// The chain ends at this height, because its ledger keeps every signature in memory.
const HEIGHTS_MAX: i64 = 100_000;

/// Longest time for an attempted double sign. The node may be waiting for an answer, or for a signer.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(10);

const NO_PANIC: &str = "nothing panics under this lock";

/// A chain with its nodes. Dropping it stops everything.
pub struct Chain {
    shared: Arc<Shared>,
    /// `None` while a node is stopped.
    nodes: Mutex<Vec<Option<RunningNode>>>,
    addresses: Vec<Address>,
    /// The clock, and the copies of the key.
    tasks: JoinSet<()>,
    /// The clock holds this lock during each height. The lock is fair, so a pause gets it before the next height.
    turn: Arc<Mutex<()>>,
    /// That lock, while the chain is paused.
    pause: std::sync::Mutex<Option<OwnedMutexGuard<()>>>,
}

impl Chain {
    /// Starts the nodes, which listen for their signers. No height starts before [`Chain::begin`].
    pub async fn start(config: ChainConfig) -> Result<Self, ChainError> {
        if config.listen.is_empty() {
            return Err(ChainError::NoNodes);
        }
        if config.block_interval_ms == 0 {
            return Err(ChainError::NoBlockInterval);
        }
        let shared = Arc::new(Shared::new(config));
        let mut nodes = Vec::new();
        let mut addresses = Vec::new();
        for (index, address) in shared.config.listen.iter().enumerate() {
            let listener = Listener::bind(address).await?;
            addresses.push(listener.local_address());
            nodes.push(Some(RunningNode::start(index, &shared, listener)));
        }
        let turn = Arc::<Mutex<()>>::default();
        let pause = Some(turn.clone().lock_owned().await).into();
        let tasks = JoinSet::from_iter([pass_heights(shared.clone(), turn.clone())]);
        Ok(Self { shared, nodes: Mutex::new(nodes), addresses, tasks, turn, pause })
    }

    /// The addresses of the nodes, in the order of the configuration, with the chosen ports.
    pub fn addresses(&self) -> &[Address] {
        &self.addresses
    }

    /// All events from now on. If a receiver is thousands of events behind, it loses the oldest ones and gets an error.
    pub fn events(&self) -> broadcast::Receiver<Event> {
        self.shared.events.subscribe()
    }

    /// Waits until every node has a signer with the right key.
    pub async fn wait_until_connected(&self, limit: Duration) -> Result<(), ChainError> {
        let mut connected = self.shared.connected.subscribe();
        if timeout(limit, connected.wait_for(|nodes| !nodes.contains(&false))).await.is_ok() {
            return Ok(());
        }
        let nodes = self.shared.connected.borrow();
        let missing = (0..nodes.len()).filter(|node| !nodes[*node]);
        Err(ChainError::NotConnected { nodes: missing.collect(), waited_ms: limit.as_millis() })
    }

    /// Starts the heights, at the configured first one.
    pub async fn begin(&self) {
        self.resume();
    }

    /// Stops after the current height, and returns when it has ended. Nodes and signers stay connected.
    pub async fn pause(&self) {
        if self.pause.lock().expect(NO_PANIC).is_none() {
            let turn = self.turn.clone().lock_owned().await;
            *self.pause.lock().expect(NO_PANIC) = Some(turn);
        }
    }

    pub fn resume(&self) {
        *self.pause.lock().expect(NO_PANIC) = None;
    }

    /// The current height; one less than the first before [`Chain::begin`].
    pub fn height(&self) -> i64 {
        *self.shared.height.borrow()
    }

    pub fn report(&self) -> Report {
        self.shared.ledger.borrow().report.clone()
    }

    /// Every signature so far, in order.
    pub fn signatures(&self) -> Vec<SignatureRecord> {
        self.shared.ledger.borrow().records.clone()
    }

    pub fn last_signature(&self, node: usize) -> Option<SignatureRecord> {
        self.shared.ledger.borrow().last_of(node).cloned()
    }

    /// Waits for the first signature after `after` that was created for another node than `node`. This is the end of a
    /// failover away from that node. Repeats do not count, because a standby's node also gets the holder's signatures.
    /// `None` if there is none within `limit` from now.
    pub async fn first_signature_elsewhere(
        &self,
        node: usize,
        after: Instant,
        limit: Duration,
    ) -> Option<SignatureRecord> {
        let mut ledger = self.shared.ledger.subscribe();
        let found = ledger.wait_for(|ledger| ledger.first_of_others(node, after).is_some());
        timeout(limit, found).await.ok()?.ok()?.first_of_others(node, after).cloned()
    }

    /// Requests a vote for another block from a node's signer, at the position of the newest vote of any node.
    pub async fn attempt_double_sign(&self, node: usize) -> Result<DoubleSignOutcome, ChainError> {
        let attempts = running(&mut self.nodes.lock().await, node)?.attempts.clone();
        let (sender, outcome) = oneshot::channel();
        let no_answer = |reason: &str| ChainError::NoAnswer { reason: reason.to_owned() };
        let attempt = async {
            attempts.send(sender).await.map_err(|_| no_answer("the node was stopped"))?;
            outcome.await.map_err(|_| no_answer("the node was stopped"))?
        };
        let outcome = timeout(ATTEMPT_TIMEOUT, attempt).await;
        outcome.map_err(|_| no_answer("the node was busy or without signer for too long"))?
    }

    /// Kills a node, and returns when its sockets are closed.
    pub async fn stop_node(&self, node: usize) -> Result<(), ChainError> {
        let mut nodes = self.nodes.lock().await;
        running(&mut nodes, node)?.task.shutdown().await;
        nodes[node] = None;
        self.shared.set_connected(node, false);
        Ok(())
    }

    /// Starts a stopped node again, on the same address.
    pub async fn start_node(&self, node: usize) -> Result<(), ChainError> {
        let mut nodes = self.nodes.lock().await;
        match running(&mut nodes, node) {
            Err(ChainError::Stopped { .. }) => {}
            Err(error) => return Err(error),
            Ok(_) => return Err(ChainError::Running { node }),
        }
        let listener = Listener::bind(&self.addresses[node]).await?;
        nodes[node] = Some(RunningNode::start(node, &self.shared, listener));
        Ok(())
    }

    /// Starts a node that signs the votes for the common blocks with a copy of the key. Its index is the number of
    /// nodes. Returns its first height.
    pub fn start_copy(&mut self, key: SigningKey) -> i64 {
        let shared = self.shared.clone();
        let node = self.addresses.len();
        let mut heights = shared.height.subscribe();
        let first_height = *heights.borrow_and_update() + 1;
        self.tasks.spawn(async move {
            while heights.changed().await.is_ok() {
                let height = *heights.borrow_and_update();
                for step in [Step::Prevote, Step::Precommit] {
                    let request =
                        block::request(height, step, node, PeerId::of(&key.verifying_key()).as_bytes());
                    let sign_bytes = request.sign_bytes(&shared.config.chain_id);
                    let signature = key.sign(&sign_bytes).to_vec();
                    shared.record(node, &request, sign_bytes, signature, false);
                }
            }
        });
        first_height
    }

    /// Stops everything and returns the final report.
    pub async fn stop(mut self) -> Report {
        self.tasks.shutdown().await;
        for running in self.nodes.get_mut().iter_mut().flatten() {
            running.task.shutdown().await;
        }
        self.report()
    }
}

fn running(nodes: &mut [Option<RunningNode>], node: usize) -> Result<&mut RunningNode, ChainError> {
    let count = nodes.len();
    let slot = nodes.get_mut(node).ok_or(ChainError::NoSuchNode { node, count })?;
    slot.as_mut().ok_or(ChainError::Stopped { node })
}

async fn pass_heights(shared: Arc<Shared>, turn: Arc<Mutex<()>>) {
    let ChainConfig { first_height, block_interval_ms, precommit_wait_ms, .. } = shared.config;
    let mut ledger = shared.ledger.subscribe();
    for height in first_height..first_height.saturating_add(HEIGHTS_MAX) {
        let _turn = turn.lock().await;
        let started_at = tokio::time::Instant::now();
        shared.height.send_replace(height);
        shared.emit(Event::HeightStarted { height });
        tokio::time::sleep_until(started_at + Duration::from_millis(block_interval_ms)).await;
        let deadline = started_at + Duration::from_millis(precommit_wait_ms);
        let ours = ledger.wait_for(|ledger| ledger.precommitted >= Some(height));
        let is_signed = tokio::time::timeout_at(deadline, ours).await.is_ok();
        shared.end_height(height, is_signed);
    }
}
