//! Takes approvals from a follower that is much nearer than the leader. It has them a round trip earlier (ADR 0041).
//!
//! Invariants: the leader is asked as always, and nothing waits for the follower. A follower can only give a permit, by
//! the same checks as the leader. Refusals and all other outcomes come from the leader, because those of a follower
//! could belong to an earlier call.

use crate::approve::{ApproveOutcome, BatchItem};
use crate::guard::GuardClient;
use interlock_proto::v1;
use interlock_proto::v1::guard_client::GuardClient as Rpc;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::MutexGuard;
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

/// What the clients of one set of channels know about the followers. So a thousand clients measure only once.
#[derive(Debug, Default)]
pub(crate) struct Followers {
    round_trips: BTreeMap<u64, Duration>,
    measured_at: Option<Instant>,
    misses: u32,
    /// The highest log index of an approval so far. The entries of later calls are above it.
    newest_index: u64,
}

impl Followers {
    /// Beside the leader, no follower can be near. With many signers, measuring them would cost more than the votes.
    fn must_measure(&self, node_id: u64, leader: Option<u64>) -> bool {
        match leader.and_then(|leader| self.round_trips.get(&leader)) {
            Some(took) if *took < MARGIN => leader == Some(node_id),
            _ => true,
        }
    }
}

impl GuardClient {
    fn followers(&self) -> MutexGuard<'_, Followers> {
        self.leader.channels().followers.lock()
    }

    pub(crate) fn record_approval(&self, log_index: u64) {
        let mut known = self.followers();
        known.newest_index = known.newest_index.max(log_index);
    }

    /// The follower to ask together with the leader.
    pub(crate) fn near_follower(&self) -> Option<Channel> {
        let leader = self.leader.leader()?;
        let known = self.followers();
        let (nearest, took) = known.round_trips.iter().min_by_key(|(_, took)| **took)?;
        let is_near = *took * 2 + MARGIN <= *known.round_trips.get(&leader)?;
        (is_near && known.misses < MISSES_MAX).then(|| self.usable_channel(*nearest))?
    }

    fn usable_channel(&self, node_id: u64) -> Option<Channel> {
        self.leader.channels().channel(node_id).filter(|_| self.leader.channels().is_usable(node_id))
    }

    /// Measures in the background, if a call took long. A follower gets no round trip if it concludes no commits.
    pub(crate) fn measure_if_slow(&self, took: Duration) {
        let leader = self.leader.leader();
        let mut known = self.followers();
        if took < SLOW || known.measured_at.is_some_and(|at| at.elapsed() < MEASURE_EVERY) {
            return;
        }
        known.measured_at = Some(Instant::now());
        known.misses = 0;
        for node_id in self.leader.channels().node_ids().filter(|id| known.must_measure(*id, leader)) {
            let client = self.clone();
            tokio::spawn(async move {
                // The first call may have to connect.
                client.round_trip(node_id).await;
                let took = client.round_trip(node_id).await;
                let round_trips = &mut client.followers().round_trips;
                round_trips.remove(&node_id);
                round_trips.extend(took.map(|took| (node_id, took)));
            });
        }
    }

    async fn round_trip(&self, node_id: u64) -> Option<Duration> {
        let mut rpc = Rpc::new(self.usable_channel(node_id)?);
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
        // It gets one message for each item.
        let (outcomes, mut from_leader) = mpsc::unbounded_channel();
        let (client, asked) = (self.clone(), items.to_vec());
        // The call is never canceled, because the leader would count its outcome as unknown.
        let asking = async move {
            let report = |index, outcome| drop(outcomes.send((index, outcome)));
            client.ask_leader(&asked, deadline, || !outcomes.is_closed(), report).await;
        };
        tokio::spawn(asking.in_current_span());
        let mut first = tokio::select! {
            biased;
            outcome = from_leader.recv() => {
                self.followers().misses += 1;
                Vec::from_iter(outcome)
            }
            Some(permits) = self.permits(follower, items) => {
                tracing::trace!(target: "interlock::follower", permits = permits.len(), "follower answered");
                self.followers().misses = 0;
                permits
            }
        };
        let mut reported = BTreeSet::new();
        while reported.len() < items.len() {
            let next = if first.is_empty() { from_leader.recv().await } else { first.pop() };
            let Some((index, outcome)) = next else { return };
            if reported.insert(index) {
                report(index, outcome);
            }
        }
    }

    /// The permits that a follower gives, each with the index of its item. `None`: it gives none.
    async fn permits(&self, follower: Channel, items: &[BatchItem]) -> Option<Vec<(usize, ApproveOutcome)>> {
        // A follower that is behind can still apply an earlier call with the same items.
        let known_index = self.followers().newest_index;
        let answer = Rpc::new(follower).await_approvals(self.request(items.iter())).await.ok()?;
        let answered = Some(answer.into_inner().outcomes).filter(|answered| answered.len() == items.len())?;
        let mut whole = None;
        let outcomes =
            items.iter().zip(answered).map(|(item, it)| self.outcome(item, it.outcome, &mut whole));
        let is_new_permit = |(_, outcome): &(usize, ApproveOutcome)| match outcome {
            ApproveOutcome::Permitted(permit) => permit.approved_at().log_index > known_index,
            _ => false,
        };
        Some(outcomes.enumerate().filter(is_new_permit).collect::<Vec<_>>()).filter(|all| !all.is_empty())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn followers_are_measured_unless_the_signer_is_beside_the_leader() {
        let round_trips = BTreeMap::from([(1, MARGIN / 2), (2, MARGIN)]);
        let known = Followers { round_trips, ..Followers::default() };
        let measured = |leader| [1, 2, 3].map(|node_id| known.must_measure(node_id, leader));
        assert_eq!(measured(Some(1)), [true, false, false]);
        assert_eq!([Some(2), Some(3), None].map(measured), [[true; 3]; 3]);
    }
}
