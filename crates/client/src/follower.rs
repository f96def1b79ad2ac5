//! Takes approvals from a follower that is much nearer than the leader. It has them a round trip earlier (ADR 0041).
//!
//! Invariants: the leader is asked as always, and nothing waits for the follower. A follower can only give a permit, by
//! the same checks as the leader. Refusals and all other outcomes come from the leader, because those of a follower
//! could belong to an earlier call.

use crate::approve::{ApproveOutcome, BatchItem};
use crate::guard::GuardClient;
use interlock_proto::v1;
use interlock_proto::v1::guard_client::GuardClient as Rpc;
use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::time::{Instant, timeout};
use tonic::transport::Channel;
use tracing::Instrument as _;

/// After an approval that took this long, the round trips to the guard nodes are measured.
const SLOW: Duration = Duration::from_millis(10);
/// Shortest time between two measurements.
const MEASURE_EVERY: Duration = Duration::from_secs(10);
/// A follower is near if the leader is twice as far away, and this much more.
const MARGIN: Duration = Duration::from_millis(4);
/// After this many calls in a row without a permit from it, no follower is asked until the next measurement. It may be
/// slow, or one of five voters.
const MISSES_MAX: u32 = 3;

/// What one client knows about the followers.
#[derive(Default)]
pub(crate) struct NearFollower(Mutex<Known>);

#[derive(Default)]
struct Known {
    round_trips: BTreeMap<u64, Duration>,
    measured_at: Option<Instant>,
    misses: u32,
    /// The highest log index of an approval so far. The entries of later calls are above it.
    newest_index: u64,
}

impl NearFollower {
    fn known(&self) -> MutexGuard<'_, Known> {
        // Each statement leaves it consistent, so it can be used after a panic.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn record_approval(&self, log_index: u64) {
        let mut known = self.known();
        known.newest_index = known.newest_index.max(log_index);
    }
}

impl Known {
    fn nearer_than(&self, leader: u64) -> Option<u64> {
        let (nearest, took) = self.round_trips.iter().min_by_key(|(_, took)| **took)?;
        (self.misses < MISSES_MAX && *took * 2 + MARGIN <= *self.round_trips.get(&leader)?)
            .then_some(*nearest)
    }
}

impl GuardClient {
    /// The follower to ask together with the leader.
    pub(crate) fn near_follower(&self) -> Option<Channel> {
        let (leader, channels) = (self.leader.leader()?, self.leader.channels());
        let follower = self.together.follower.known().nearer_than(leader)?;
        channels.channel(follower).filter(|_| channels.is_usable(follower))
    }

    /// Measures in the background, if a call took long. A node of an older release gets no round trip.
    pub(crate) fn measure_if_slow(&self, took: Duration) {
        let mut known = self.together.follower.known();
        if took < SLOW || known.measured_at.is_some_and(|at| at.elapsed() < MEASURE_EVERY) {
            return;
        }
        known.measured_at = Some(Instant::now());
        known.misses = 0;
        for node_id in self.leader.channels().node_ids() {
            let client = self.clone();
            tokio::spawn(async move {
                // The first call may have to connect.
                client.round_trip(node_id).await;
                let took = client.round_trip(node_id).await;
                let round_trips = &mut client.together.follower.known().round_trips;
                round_trips.remove(&node_id);
                round_trips.extend(took.map(|took| (node_id, took)));
            });
        }
    }

    async fn round_trip(&self, node_id: u64) -> Option<Duration> {
        let channels = self.leader.channels();
        let mut rpc = Rpc::new(channels.channel(node_id).filter(|_| channels.is_usable(node_id))?);
        let began = Instant::now();
        let answer = timeout(self.attempt_timeout, rpc.await_approvals(v1::ApproveBatchRequest::default()));
        answer.await.ok()?.ok().map(|_| began.elapsed())
    }

    /// Reports the first outcome of each item.
    pub(crate) async fn ask_both(
        &self,
        follower: Channel,
        items: &[BatchItem],
        deadline: Instant,
        mut report: impl FnMut(usize, ApproveOutcome) + Send,
    ) {
        let mut from_follower = pin!(self.permits(follower, items));
        // It gets one message for each item.
        let (outcomes, mut from_leader) = mpsc::unbounded_channel();
        let (client, asked) = (self.clone(), items.to_vec());
        // The call is never canceled, because the leader would count its outcome as unknown.
        let asking = async move {
            let report = |index, outcome| drop(outcomes.send((index, outcome)));
            client.ask_leader(&asked, deadline, || !outcomes.is_closed(), report).await;
        };
        tokio::spawn(asking.in_current_span());
        let mut is_open = vec![true; items.len()];
        let mut open = items.len();
        let mut has_permits = None;
        while open > 0 {
            let decided = tokio::select! {
                biased;
                outcome = from_leader.recv() => match outcome {
                    Some(outcome) => vec![outcome],
                    None => return,
                },
                permits = &mut from_follower, if has_permits.is_none() => {
                    tracing::trace!(target: "interlock::follower", permits = permits.len(), "follower answered");
                    has_permits = Some(!permits.is_empty());
                    permits
                }
            };
            for (index, outcome) in decided {
                if std::mem::take(&mut is_open[index]) {
                    open -= 1;
                    report(index, outcome);
                }
            }
        }
        let mut known = self.together.follower.known();
        known.misses = if has_permits == Some(true) { 0 } else { known.misses + 1 };
    }

    /// The permits that a follower gives, each with the index of its item.
    async fn permits(&self, follower: Channel, items: &[BatchItem]) -> Vec<(usize, ApproveOutcome)> {
        // A follower that is behind can still apply an earlier call with the same items.
        let known_index = self.together.follower.known().newest_index;
        let answer = Rpc::new(follower).await_approvals(self.request(items.iter())).await;
        let answered = answer.map(|answer| answer.into_inner().outcomes).ok();
        let answered = answered.filter(|answered| answered.len() == items.len()).unwrap_or_default();
        let mut whole = None;
        let outcomes =
            items.iter().zip(answered).map(|(item, it)| self.outcome(item, it.outcome, &mut whole));
        let is_new_permit = |(_, outcome): &(usize, ApproveOutcome)| match outcome {
            ApproveOutcome::Permitted(permit) => permit.approved_at().log_index > known_index,
            _ => false,
        };
        outcomes.enumerate().filter(is_new_permit).collect()
    }
}
