//! Runs the trials of the guard nodes, and transfers the leadership if this leader is the slow one.

use super::node_times::{NodeTime, NodeTimes, Suspicion};
use super::{ANSWER_MAX, ROUTINE};
use crate::failover::Seeker;
use crate::health::Monitor;
use crate::health::slow_parts::MEASURE_AGAIN;
use crate::raft::PeerNetwork;
use futures::StreamExt as _;
use futures::future::join_all;
use futures::stream::FuturesUnordered;
use interlock_health::{Subject, TRIAL_PART_MAX};
use interlock_proto::raft::TrialResponse;
use interlock_proto::short_millis;
use interlock_store::GuardNode;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::time::{sleep, timeout};
use tracing::warn;

/// Between two trials while the leader is suspected, but fast at the moment.
const SUSPECTED_PAUSE: Duration = Duration::from_millis(100);
/// Shortest pause after a trial that found no better leader.
const PAUSE: Duration = Duration::from_millis(500);

pub(crate) struct NodeTrials {
    pub(crate) health: Arc<Monitor>,
    pub(crate) seeker: Arc<Seeker>,
    pub(crate) network: PeerNetwork,
}

impl NodeTrials {
    pub(super) async fn watch(&self) -> Infallible {
        // The only voter has no place to move to. The trials of keys show if it is slow.
        if self.health.cluster.other_voters().is_empty() {
            return std::future::pending().await;
        }

        // The last leader may have been slow.
        let mut pause = MEASURE_AGAIN;
        loop {
            let _is_due = timeout(pause, self.health.findings.cluster_may_be_slow.notified()).await;
            let times = self.try_and_transfer().await;
            pause = if self.record(&times) { MEASURE_AGAIN } else { ROUTINE };
            sleep(PAUSE).await;
        }
    }

    /// Repeats the trial while the leader is suspected. Returns the last one.
    async fn try_and_transfer(&self) -> NodeTimes {
        let mut suspicion = Suspicion::default();
        loop {
            let began = Instant::now();
            let times = self.measure_all().await;
            match times.successor().filter(|_| self.health.settings.slow) {
                Some(to) => {
                    if suspicion.is_confirmed_by(began.elapsed()) {
                        self.transfer(&times, to).await;
                        return times;
                    }
                }
                None => {
                    if suspicion.is_cleared_by(began.elapsed() + SUSPECTED_PAUSE) {
                        return times;
                    }
                    sleep(SUSPECTED_PAUSE).await;
                }
            }
        }
    }

    async fn transfer(&self, times: &NodeTimes, to: u64) {
        let leadership = &self.health.cluster.leadership;
        warn!(to, "this leader is slow: {}", times.slowest_part(&times.leader));
        leadership.record_slow(times.leader.id);
        if let Err(error) = leadership.transfer_after_trial(to).await {
            warn!(to, %error, "leadership not moved");
            sleep(MEASURE_AGAIN).await;
        }
    }

    /// Returns whether a node is slow.
    fn record(&self, times: &NodeTimes) -> bool {
        // Without any answer, this node is cut off, which health reports itself.
        let found = if times.others.is_empty() { Vec::new() } else { times.slow_parts() };
        let mut known = self.health.memory.slow_parts.lock();
        let is_any_slow = known.record(None, found, Instant::now());
        for node in &times.others {
            if node.measured.was_slow || known.has_lasted(&Subject::Node(node.id)) {
                self.health.cluster.leadership.record_slow(node.id);
            }
        }
        is_any_slow
    }

    async fn measure_all(&self) -> NodeTimes {
        let Monitor { cluster, sessions, .. } = &*self.health;
        // An older release does not know the question.
        let ask = |(id, node): (u64, GuardNode)| async move {
            let measured = timeout(ANSWER_MAX, self.network.dial(id, &node).trial()).await.ok()?.ok()?;
            Some(NodeTime { id, measured })
        };
        let (measured, others) = tokio::join!(
            self.measure_self(),
            join_all(self.health.cluster.other_voters().into_iter().map(ask))
        );

        NodeTimes {
            leader: NodeTime { id: cluster.local.node_id, measured },
            others: others.into_iter().flatten().collect(),
            lease: Duration::from_millis(cluster.raft.config().election_timeout_max),
            has_late_keys: sessions.read(|table| {
                table.values().any(|it| it.closed_at.is_none() && it.late_keys().next().is_some())
            }),
        }
    }

    /// Measures how fast this node could commit as the leader.
    pub(crate) async fn measure_self(&self) -> TrialResponse {
        let Monitor { cluster, disk, peers, .. } = &*self.health;
        let (round_trip, sync) =
            tokio::join!(timeout(TRIAL_PART_MAX, self.ping_quorum()), disk.stopwatch.measure(TRIAL_PART_MAX));
        TrialResponse {
            round_trip_ms: short_millis(round_trip.ok().flatten().unwrap_or(TRIAL_PART_MAX)),
            sync_ms: short_millis(sync),
            heard_keys: self.seeker.heard_keys().await.of_signers,
            was_slow: cluster.leadership.was_slow(cluster.local.node_id),
            presence: Some(peers.presence()),
        }
    }

    /// The time until enough voters for a quorum have answered. `None`: too few do.
    async fn ping_quorum(&self) -> Option<Duration> {
        let began = Instant::now();
        let ping = |(id, node): (u64, GuardNode)| self.network.dial(id, &node).ping();
        let mut pings: FuturesUnordered<_> =
            self.health.cluster.other_voters().into_iter().map(ping).collect();
        let mut missing = pings.len().div_ceil(2);
        while missing > 0 {
            missing -= usize::from(pings.next().await?.is_ok());
        }
        Some(began.elapsed())
    }
}
