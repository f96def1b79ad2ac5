//! The present state of the demo, for the screen. The chain sends its events. The guard cluster is asked regularly, as
//! an operator would ask it.

use super::files::NODE_COUNT;
use super::screen::{Screen, Status};
use super::stage::{Stage, leader_of};
use super::world::key_of;
use interlock_client::OperatorClient;
use interlock_toychain::{Chain, Event};
use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::broadcast::error::RecvError;

/// Rates and latencies are calculated over this time.
const WINDOW: Duration = Duration::from_secs(2);
const LEASE_INTERVAL: Duration = Duration::from_millis(100);
const LEADER_INTERVAL: Duration = Duration::from_millis(300);

#[derive(Default)]
pub(super) struct Board {
    leader: Option<u64>,
    pub(super) dead_nodes: BTreeSet<u64>,
    holder: Option<String>,
    epoch: u64,
    height: i64,
    signed: u64,
    missed: u64,
    /// Recent signatures: the time of each, and how long the validator node waited for it, in µs.
    latencies: VecDeque<(Instant, u64)>,
    /// Attempted double signs that were refused. If one succeeds, the demo fails.
    pub(super) double_signs: u64,
}

/// Starts the tasks that update the board.
pub(super) fn watch(stage: &mut Stage<Board>, chain: &Chain) {
    let screen = Arc::clone(&stage.screen);
    let mut events = chain.events();
    stage.watchers.spawn(async move {
        loop {
            match events.recv().await {
                Ok(event) => screen.board().record(&event),
                // Numbers on the screen may now be too low. The result comes from the ledger of the chain.
                Err(RecvError::Lagged(_)) => {}
                Err(RecvError::Closed) => return,
            }
        }
    });
    stage.watchers.spawn(watch_lease(Arc::clone(&stage.screen), stage.operator.clone()));
    stage.watchers.spawn(watch_leader(Arc::clone(&stage.screen), stage.operator.clone()));
}

async fn watch_lease(screen: Arc<Screen<Board>>, operator: OperatorClient) {
    loop {
        // During an election there is no answer. Then the screen keeps the last state.
        if let Some(lease) = key_of(&operator).await.and_then(|key| key.lease) {
            let mut board = screen.board();
            board.holder = lease.holder.map(|holder| holder.signer);
            board.epoch = lease.epoch;
        }
        tokio::time::sleep(LEASE_INTERVAL).await;
    }
}

async fn watch_leader(screen: Arc<Screen<Board>>, operator: OperatorClient) {
    loop {
        let leader = leader_of(&operator).await;
        screen.board().leader = leader.map(|leader| leader.node_id);
        tokio::time::sleep(LEADER_INTERVAL).await;
    }
}

impl Board {
    fn record(&mut self, event: &Event) {
        match event {
            Event::HeightStarted { height } => self.height = *height,
            Event::HeightSigned { .. } => self.signed += 1,
            Event::HeightMissed { .. } => self.missed += 1,
            Event::Signed { latency_us, is_repeat: false, .. } => {
                self.latencies.push_back((Instant::now(), *latency_us));
            }
            _ => {}
        }
    }

    fn pace(&mut self) -> String {
        let now = Instant::now();
        while self.latencies.front().is_some_and(|(at, _)| now.duration_since(*at) > WINDOW) {
            self.latencies.pop_front();
        }
        let mut latencies: Vec<u64> = self.latencies.iter().map(|(_, latency_us)| *latency_us).collect();
        latencies.sort_unstable();
        let Some(last) = latencies.len().checked_sub(1) else {
            return "none in the last 2 s".to_owned();
        };
        let at = |part: f64| latencies[(last as f64 * part).round() as usize] as f64 / 1000.0;
        let rate = latencies.len() as f64 / WINDOW.as_secs_f64();
        format!("{rate:.1} approved and signed per s, p50 {:.1} ms, p99 {:.1} ms", at(0.5), at(0.99))
    }
}

impl Status for Board {
    fn lines(&mut self) -> Vec<String> {
        let holder = self.holder.as_deref().unwrap_or("none");
        vec![
            nodes(self.leader, &self.dead_nodes),
            format!("lease        {holder}, epoch {}", self.epoch),
            format!("chain        height {}, signed {}, missed {}", self.height, self.signed, self.missed),
            format!("signatures   {}", self.pace()),
            format!("double signs {0} tried, {0} refused", self.double_signs),
        ]
    }
}

/// The line about the guard nodes.
pub(super) fn nodes(leader: Option<u64>, dead: &BTreeSet<u64>) -> String {
    let nodes = (1..=NODE_COUNT).map(|id| {
        let role = match leader {
            _ if dead.contains(&id) => "killed",
            Some(leader) if leader == id => "leader",
            _ => "follower",
        };
        format!("{id} {role}")
    });
    format!("guard nodes  {}", nodes.collect::<Vec<_>>().join("   "))
}
