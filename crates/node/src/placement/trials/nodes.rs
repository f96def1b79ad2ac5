//! Runs the trials of the guard nodes.

use super::ms;
use crate::consensus::raft::PeerNetwork;
use crate::data::DiskProbe;
use crate::placement::{Executor, Surveyor};
use futures::StreamExt as _;
use futures::future::join_all;
use futures::stream::FuturesUnordered;
use interlock_health::Subject;
use interlock_health::times::TRIAL_PART_MAX;
use interlock_planner::leader::{NodeTime, NodeTrial};
use interlock_planner::times::{ANSWER_MAX, MEASURE_AGAIN, NODE_TRIAL_PAUSE, ROUTINE};
use interlock_proto::raft::TrialResponse;
use interlock_proto::short_millis;
use interlock_store::GuardNode;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::time::{sleep, timeout};

pub(crate) struct NodeTrials {
    pub(crate) executor: Arc<Executor>,
    pub(crate) disk: Arc<DiskProbe>,
    pub(crate) surveyor: Arc<Surveyor>,
    pub(crate) network: PeerNetwork,
}

impl NodeTrials {
    pub(super) async fn watch(&self) -> Infallible {
        // The only voter has no place to move to. The trials of keys show if it is slow.
        if self.executor.cluster.other_voters().is_empty() {
            std::future::pending::<()>().await;
        }

        // The last leader may have been slow.
        let mut pause = MEASURE_AGAIN;
        loop {
            let _is_due = timeout(pause, self.executor.findings.cluster_may_be_slow.notified()).await;
            let times = self.try_leader().await;
            pause = if self.record(&times) { MEASURE_AGAIN } else { ROUTINE };
            sleep(NODE_TRIAL_PAUSE).await;
        }
    }

    /// Repeats the trial while the leader is suspected. Returns the last one.
    async fn try_leader(&self) -> NodeTrial {
        let Executor { cluster, settings, .. } = &*self.executor;
        loop {
            let began = Instant::now();
            let trial = self.measure_all().await;
            let pause = cluster.leadership.memory().record_trial(settings, &trial, began.elapsed());
            match pause {
                Some(Duration::ZERO) => {}
                Some(pause) => sleep(pause).await,
                None => {
                    cluster.leadership.news.notify_one();
                    return trial;
                }
            }
        }
    }

    /// Returns whether a node is slow.
    fn record(&self, times: &NodeTrial) -> bool {
        // Without any answer, this node is cut off, which health reports itself.
        let found = if times.others.is_empty() { Vec::new() } else { times.slow_parts() };
        let mut known = self.executor.findings.slow_parts.lock();
        let is_any_slow = known.record(None, found, Instant::now());
        for node in &times.others {
            if node.was_slow || known.has_lasted(&Subject::Node(node.id)) {
                self.executor.cluster.leadership.record_slow(node.id);
            }
        }
        is_any_slow
    }

    async fn measure_all(&self) -> NodeTrial {
        let Executor { cluster, sessions, .. } = &*self.executor;
        let ask = |(id, node): (u64, GuardNode)| async move {
            let measured = timeout(ANSWER_MAX, self.network.dial(id, &node).trial()).await.ok()?.ok()?;
            Some(node_time(id, &measured))
        };
        let (measured, others) = tokio::join!(
            self.measure_self(),
            join_all(self.executor.cluster.other_voters().into_iter().map(ask))
        );

        NodeTrial {
            leader: node_time(cluster.local.node_id, &measured),
            others: others.into_iter().flatten().collect(),
            lease: Duration::from_millis(cluster.raft.config().election_timeout_max),
            has_late_keys: sessions.read(|table| {
                table.values().any(|it| it.closed_at.is_none() && it.late_keys().next().is_some())
            }),
        }
    }

    /// Measures how fast this node could commit as the leader.
    pub(crate) async fn measure_self(&self) -> TrialResponse {
        let cluster = &self.executor.cluster;
        let (round_trip, sync) = tokio::join!(
            timeout(TRIAL_PART_MAX, self.ping_quorum()),
            self.disk.stopwatch.measure(TRIAL_PART_MAX)
        );
        TrialResponse {
            round_trip_ms: short_millis(round_trip.ok().flatten().unwrap_or(TRIAL_PART_MAX)),
            sync_ms: short_millis(sync),
            heard_keys: self.surveyor.heard_keys().await.of_signers,
            was_slow: cluster.leadership.was_slow(cluster.local.node_id),
            loses_large_packets_to: self.executor.findings.loses_large_packets_to.lock().clone(),
            presence: Some(self.network.peers.presence()),
        }
    }

    /// The time until enough voters for a quorum have answered. `None`: too few do.
    async fn ping_quorum(&self) -> Option<Duration> {
        let began = Instant::now();
        let ping = |(id, node): (u64, GuardNode)| self.network.dial(id, &node).ping();
        let mut pings: FuturesUnordered<_> =
            self.executor.cluster.other_voters().into_iter().map(ping).collect();
        let mut missing = pings.len().div_ceil(2);
        while missing > 0 {
            missing -= usize::from(pings.next().await?.is_ok());
        }
        Some(began.elapsed())
    }
}

fn node_time(id: u64, answer: &TrialResponse) -> NodeTime {
    NodeTime {
        id,
        round_trip: ms(answer.round_trip_ms),
        sync: ms(answer.sync_ms),
        heard_keys: answer.heard_keys,
        was_slow: answer.was_slow,
        loses_large_packets_to: answer.loses_large_packets_to.clone(),
    }
}
