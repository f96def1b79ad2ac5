//! Knows the present leader (`present`), replaces one that has ended (`lost`), and transfers leadership to another
//! voter within a time limit.
//!
//! From the start of a transfer, the leader in openraft refuses every proposal and sends no heartbeats. If the
//! target starts no election within an election timeout, any voter may win the next one, including the old leader.
//!
//! Invariants: leadership is transferred only to a voter that answers and lacks almost no entries. Only one transfer
//! runs at a time.

mod agents;
mod lost;
#[cfg(test)]
mod lost_tests;
mod present;

pub(crate) use lost::answer_lost;
pub(crate) use present::{hears_majority, is_sole_voter, present_leader, wait_for_quorum};

use crate::consensus::membership::{behind, listed, silence};
use agents::AgentReports;
use interlock_core::KeyId;
use interlock_host::Mutex;
use interlock_planner::leader::{Memory, Sign};
use interlock_planner::times::TICK;
use interlock_proto::millis;
use interlock_store::{Raft, TypeConfig};
use openraft::async_runtime::WatchReceiver;
use openraft::metrics::WaitError;
use openraft::{RaftMetrics, ServerState};
use std::sync::{Arc, MutexGuard};
use std::time::Duration;
use tokio::sync::{Notify, Semaphore};
use tokio::time::Instant;
use tracing::{info, warn};

/// A voter that lacks more entries than this does not get the leadership, because no proposal is possible while it
/// fetches them.
const BEHIND_ENTRIES_MAX: u64 = 200;
/// The last answer of the new leader may be at most this old, in heartbeat intervals.
const SILENT_HEARTBEATS_MAX: u32 = 4;
/// A transfer has failed after this many of the longest election timeouts. The voters start an election after at most
/// two.
const TRANSFER_TIMEOUTS: u32 = 3;

/// Why the transfer failed, or may have failed. Nothing was done, except after `NotTaken` and `Stopped`.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum TransferError {
    /// Only the leader can transfer its leadership.
    #[error("node {node_id} is not the leader{}", leader.map_or_else(String::new, |id| format!("; node {id} is")))]
    NotLeader { node_id: u64, leader: Option<u64> },
    #[error("the leadership is already moving")]
    UnderWay,
    #[error("node {to} is not a voter; the voters are {}", listed(voters))]
    NotAVoter { to: u64, voters: Vec<u64> },
    #[error(
        "node {to} cannot lead now: its last answer came {} ms ago{}, and it is {} entries \
         behind (at most {BEHIND_ENTRIES_MAX})",
        known(*.silent_ms), limit(*.silent_max), known(*.behind)
    )]
    NotReady {
        to: u64,
        /// Log entries that it lacks. `None`: unknown.
        behind: Option<u64>,
        /// Time since its last answer. `None`: it has never answered.
        silent_ms: Option<u64>,
        /// Longest allowed time since the last answer.
        silent_max: Duration,
    },
    #[error("no other voter is reachable and caught up")]
    NoCandidate,
    /// Leadership was transferred, but no other node became the leader in time. The voters elect.
    #[error("node {to} did not become the leader within {waited_ms} ms; the voters elect a new leader")]
    NotTaken { to: u64, waited_ms: u64 },
    /// Raft has stopped, or this process ends. The result of the transfer is unknown.
    #[error("consensus stopped: {0}")]
    Stopped(String),
}

fn known(number: Option<u64>) -> String {
    number.map_or_else(|| "an unknown number of".to_owned(), |number| number.to_string())
}

fn limit(time: Duration) -> String {
    if time == Duration::MAX { String::new() } else { format!(" (at most {})", millis(time)) }
}

/// The leader of `term` has asked this node to replace it, or this node has lost it.
#[derive(Clone, Copy)]
struct Takeover {
    term: u64,
    /// If no leader is elected by then, the election has probably failed.
    until: Instant,
}

/// Transfers the leadership. Clones share the one transfer that may be running.
#[derive(Clone)]
pub(crate) struct Leadership {
    raft: Raft,
    /// A running transfer has the only permit.
    turn: Arc<Semaphore>,
    takeover: Arc<Mutex<Option<Takeover>>>,
    memory: Arc<Mutex<Memory>>,
    /// Wakes the planner.
    pub(crate) news: Arc<Notify>,
    agents: Arc<Mutex<AgentReports>>,
}

impl Leadership {
    pub(crate) fn new(raft: Raft) -> Self {
        Self {
            raft,
            turn: Arc::new(Semaphore::new(1)),
            takeover: Arc::default(),
            memory: Arc::default(),
            news: Arc::default(),
            agents: Arc::default(),
        }
    }

    /// Records the start of a transfer. Call this for the transfers of other leaders too: they tell all voters.
    pub(crate) fn note_transfer(&self, to: u64, term: u64) {
        self.memory().record_transfer(Instant::now().into_std());

        if to == self.raft.metrics().borrow_watched().id {
            self.expect_takeover(term);
        }
    }

    fn expect_takeover(&self, term: u64) {
        let until = Instant::now() + Duration::from_millis(self.raft.config().election_timeout_max);
        *self.takeover.lock() = Some(Takeover { term, until });
    }

    /// Waits for the end of the election, if the leadership is moving to this node, or its leader is lost. If this node
    /// refused the callers, they would ask the other nodes in turn, for several round trips.
    pub(crate) async fn wait_for_takeover(&self) {
        let Some(Takeover { term, until }) = self.takeover.lock().take() else { return };
        let has_leader = |metrics: &RaftMetrics<TypeConfig>| {
            metrics.current_term > term && metrics.current_leader.is_some()
        };

        let left = until.saturating_duration_since(Instant::now());
        let _still_none = self.raft.wait(Some(left)).metrics(has_leader, "a new leader").await;
    }

    /// What the planner remembers. Take no other lock while you hold it.
    pub(crate) fn memory(&self) -> MutexGuard<'_, Memory> {
        self.memory.lock()
    }

    /// Tells the planner that another node may be a better leader.
    pub(crate) fn report(&self, sign: Sign) {
        self.memory().record_sign(sign);
        self.news.notify_one();
    }

    /// Whether a transfer is running. Then this node proposes nothing. It may also be the last to know the new leader,
    /// because it receives no messages while its disk hangs.
    pub(crate) fn is_given_away(&self) -> bool {
        self.turn.available_permits() == 0
    }

    pub(crate) fn record_slow(&self, node_id: u64) {
        self.memory().record_slow(node_id, Instant::now().into_std());
    }

    /// Whether a node was slow lately.
    pub(crate) fn was_slow(&self, node_id: u64) -> bool {
        self.memory().was_slow(node_id, Instant::now().into_std())
    }

    /// Records which nodes the holder of an identity lease does not reach.
    pub(crate) fn record_unreachable(&self, key: KeyId, node_ids: &[u64], lease_end: std::time::Instant) {
        let members = Arc::clone(&self.raft.metrics().borrow_watched().membership_config);
        let voters = members.membership().voter_ids().filter(|id| node_ids.contains(id)).collect();
        self.agents.lock().record(key, voters, lease_end);
    }

    /// How many validators with an identity lease would stop if this node led. Only callers that name the nodes which
    /// they miss count.
    pub(crate) fn stranded_keys(&self, node_id: u64) -> usize {
        self.agents.lock().stranded_keys(node_id, std::time::Instant::now())
    }

    /// The voters that could lead immediately, best first. Empty if this node is not the leader.
    pub(crate) fn candidates(&self) -> Vec<u64> {
        let mut ready = ready_voters(&self.raft.metrics().borrow_watched(), self.silent_max());
        ready.sort_by_key(|node_id| (self.stranded_keys(*node_id), self.was_slow(*node_id)));
        ready
    }

    /// Like [`Self::transfer`], to a voter that has just answered a trial. A slow leader has no newer answer of it.
    pub(crate) async fn transfer_after_trial(&self, to: u64) -> Result<u64, TransferError> {
        let metrics = self.raft.metrics().borrow_watched().clone();
        self.give_to(choose(&metrics, Some(to), Duration::MAX)?, metrics.current_term).await
    }

    /// Transfers the leadership to `to`, or to the best candidate. Returns the new leader. That is usually `to`, but
    /// the voters may have elected another node. The transfer continues even if the caller stops waiting.
    pub(crate) async fn transfer(&self, to: Option<u64>) -> Result<u64, TransferError> {
        // Wait briefly for voters that do not answer now. That happens after an election or on a busy machine.
        let until = Instant::now() + self.silent_max() * 2;
        loop {
            let metrics = self.raft.metrics().borrow_watched().clone();
            let to = to.or_else(|| self.candidates().first().copied());
            match choose(&metrics, to, self.silent_max()) {
                Err(TransferError::NoCandidate | TransferError::NotReady { .. })
                    if Instant::now() < until =>
                {
                    tokio::time::sleep(TICK).await;
                }
                chosen => return self.give_to(chosen?, metrics.current_term).await,
            }
        }
    }

    /// Like [`Self::transfer`], but without checking that `to` is ready.
    async fn give_to(&self, to: u64, term: u64) -> Result<u64, TransferError> {
        let turn = Arc::clone(&self.turn).try_acquire_owned().map_err(|_| TransferError::UnderWay)?;
        let raft = self.raft.clone();
        let bound =
            Duration::from_millis(raft.config().election_timeout_max).saturating_mul(TRANSFER_TIMEOUTS);
        self.note_transfer(to, term);
        let transfer = tokio::spawn(async move {
            let _turn = turn;
            give(&raft, to, term, bound).await
        });
        transfer.await.unwrap_or_else(|error| Err(TransferError::Stopped(error.to_string())))
    }

    fn silent_max(&self) -> Duration {
        Duration::from_millis(self.raft.config().heartbeat_interval).saturating_mul(SILENT_HEARTBEATS_MAX)
    }
}

fn ready_voters(metrics: &RaftMetrics<TypeConfig>, silent_max: Duration) -> Vec<u64> {
    if metrics.state != ServerState::Leader {
        return Vec::new();
    }
    let (behind, silence) = (behind(metrics), silence(metrics));
    let others = metrics.membership_config.membership().voter_ids().filter(|id| *id != metrics.id);
    let mut ready: Vec<u64> = others.collect();
    ready.retain(|id| behind.get(id).is_some_and(|behind| *behind <= BEHIND_ENTRIES_MAX));
    ready.retain(|id| silence.get(id).is_some_and(|silent| *silent <= silent_max));
    ready.sort_unstable_by_key(|id| (behind.get(id), silence.get(id), *id));
    ready
}

fn choose(
    metrics: &RaftMetrics<TypeConfig>,
    to: Option<u64>,
    silent_max: Duration,
) -> Result<u64, TransferError> {
    if metrics.state != ServerState::Leader {
        return Err(TransferError::NotLeader { node_id: metrics.id, leader: metrics.current_leader });
    }
    let ready = ready_voters(metrics, silent_max);
    let Some(to) = to else {
        return ready.first().copied().ok_or(TransferError::NoCandidate);
    };
    let voters: Vec<u64> = metrics.membership_config.membership().voter_ids().collect();
    if !voters.contains(&to) {
        return Err(TransferError::NotAVoter { to, voters });
    }
    // The target may be this node. It already leads, and the answer is its own ID.
    if to == metrics.id || ready.contains(&to) {
        return Ok(to);
    }
    Err(TransferError::NotReady {
        to,
        behind: behind(metrics).get(&to).copied(),
        silent_ms: silence(metrics).get(&to).map(|silent| millis(*silent)),
        silent_max,
    })
}

/// Transfers the leadership to `to` and returns the new leader. Fails after `bound`, or if this node is elected again.
async fn give(raft: &Raft, to: u64, term: u64, bound: Duration) -> Result<u64, TransferError> {
    let own = raft.metrics().borrow_watched().id;
    if to == own {
        return Ok(own);
    }
    info!(to, "moving the leadership");
    raft.trigger().transfer_leader(to).await.map_err(|error| TransferError::Stopped(error.to_string()))?;

    let began = Instant::now();
    let is_decided = |metrics: &RaftMetrics<TypeConfig>| match metrics.current_leader {
        Some(leader) => leader != own || metrics.current_term > term,
        None => false,
    };
    let waited = raft.wait(Some(bound)).metrics(is_decided, "a new leader").await;
    match waited.map(|metrics| metrics.current_leader) {
        Ok(Some(leader)) if leader != own => {
            info!(leader, "leadership moved");
            Ok(leader)
        }
        Err(WaitError::ShuttingDown) => Err(TransferError::Stopped("its task has ended".to_owned())),
        _ => {
            warn!(to, "leadership not moved: no other node was elected");
            Err(TransferError::NotTaken { to, waited_ms: millis(began.elapsed()) })
        }
    }
}

#[cfg(test)]
mod tests;
