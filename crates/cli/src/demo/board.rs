//! The present state of the demo, for the screen.

use super::files::NODE_COUNT;
use super::screen::Status;
use interlock_toychain::Event;
use std::collections::{BTreeSet, VecDeque};
use std::time::{Duration, Instant};

/// Rates and latencies are calculated over this time.
const WINDOW: Duration = Duration::from_secs(2);

/// The state that is shown.
#[derive(Default)]
pub(super) struct Board {
    pub(super) leader: Option<u64>,
    pub(super) dead_nodes: BTreeSet<u64>,
    pub(super) holder: Option<String>,
    pub(super) epoch: u64,
    height: i64,
    signed: u64,
    missed: u64,
    /// Recent signatures: the time of each, and how long the validator node waited for it, in µs.
    latencies: VecDeque<(Instant, u64)>,
    /// Attempted double signs that were refused. If one succeeds, the demo fails.
    pub(super) double_signs: u64,
}

impl Board {
    pub(super) fn record(&mut self, event: &Event) {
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

    /// The state on one line.
    pub(super) fn line(&mut self) -> String {
        let holder = self.holder.clone().unwrap_or_else(|| "none".to_owned());
        let pace = self.pace();
        format!("height {}, lease {holder} (epoch {}), {pace}", self.height, self.epoch)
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
        let role = if dead.contains(&id) {
            "killed"
        } else if leader == Some(id) {
            "leader"
        } else {
            "follower"
        };
        format!("{id} {role}")
    });
    format!("guard nodes  {}", nodes.collect::<Vec<_>>().join("   "))
}
