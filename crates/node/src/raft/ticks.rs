//! Keeps openraft's timer off while neither an election nor a heartbeat can be due. Otherwise, it would wake an
//! idle node a hundred times a second.
//!
//! While this node leads, [`run`] sends the heartbeats. While its leader sends messages, no election can be due. At all
//! other times the timer runs, and openraft alone decides about elections. Invariant: the timer is on before the
//! earliest possible election.
//!
//! A heartbeat as a single request instead of a stream was not better: it arrives in two parts, and wakes the follower
//! twice.

use crate::raft::Peers;
use interlock_store::{Raft, Vote};
use openraft::ServerState;
use openraft::async_runtime::WatchReceiver as _;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};

/// Under load, the time of a leader's last message is updated at most this often.
const NOTED_EVERY: Duration = Duration::from_millis(20);

/// The last message of a leader, as its vote and the time of arrival.
#[derive(Debug, Default)]
pub(crate) struct LeaderHeard {
    last: watch::Sender<Option<(Vote, Instant)>>,
}

impl LeaderHeard {
    /// Call this before openraft gets the message, because it counts the election timeout from then.
    pub(crate) fn note(&self, vote: Vote) {
        let now = Instant::now();
        self.last.send_if_modified(|last| {
            let is_news = last.is_none_or(|(known, at)| known != vote || now >= at + NOTED_EVERY);
            if is_news {
                *last = Some((vote, now));
            }
            is_news
        });
    }
}

/// Until when openraft's timer can be off. `None`: it has to be on.
fn timer_off_until(
    heard: Option<(Vote, Instant)>,
    vote: Vote,
    election: Duration,
    now: Instant,
) -> Option<Instant> {
    // openraft accepts a leader exactly if it adopts its vote. So messages of an earlier leader do not count.
    let (_, at) = heard.filter(|(leader, _)| *leader == vote)?;
    // Earlier than necessary, because a timer that was off needs a moment to start.
    Some(at + election * 3 / 4).filter(|until| *until > now)
}

/// Turns the timer on when it is dropped. A node that stops needs the timer to finish its open requests.
struct TimerOnAtDrop<'a>(&'a Raft);

impl Drop for TimerOnAtDrop<'_> {
    fn drop(&mut self) {
        self.0.runtime_config().tick(true);
    }
}

/// Runs until openraft has stopped.
pub(crate) async fn run(raft: Raft, peers: Arc<Peers>) -> String {
    let _timer_on_at_drop = TimerOnAtDrop(&raft);
    let config = raft.config();
    let heartbeat = Duration::from_millis(config.heartbeat_interval);
    // A follower waits for the lease of its leader, which is the longest timeout, and then for its own timeout.
    let election = Duration::from_millis(config.election_timeout_max + config.election_timeout_min);
    let lease = Duration::from_millis(config.election_timeout_max);
    let mut without_quorum = Duration::ZERO;
    let mut heard = peers.leader_heard.last.subscribe();
    let mut consensus = raft.server_metrics();
    let mut next_heartbeat = Instant::now();
    loop {
        let (state, vote) = {
            let seen = consensus.borrow_watched();
            (seen.state, seen.vote)
        };
        let now = Instant::now();
        let due = if state == ServerState::Leader {
            if now >= next_heartbeat {
                next_heartbeat = now + heartbeat;
                // Count heartbeats instead of time: a leader that was paused must first try to reach its quorum.
                let counts = peers.quorum_loss.needs_pause(&raft.metrics().borrow_watched(), lease);
                without_quorum = if counts { without_quorum + heartbeat } else { Duration::ZERO };
                peers.quorum_loss.record(without_quorum, lease);
                if raft.trigger().heartbeat().await.is_err() {
                    break;
                }
            }
            Some(next_heartbeat)
        } else {
            without_quorum = Duration::ZERO;
            peers.quorum_loss.record(without_quorum, lease);
            timer_off_until(*heard.borrow_and_update(), vote, election, now)
        };
        raft.runtime_config().tick(due.is_none());
        tokio::select! {
            // The sender lives in `peers`.
            _ = heard.changed() => {}
            changed = consensus.changed() => if changed.is_err() { break },
            () = sleep_until(due.unwrap_or(now)), if due.is_some() => {}
        }
    }
    "consensus stopped".to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;
    use interlock_store::LeaderId;

    const ELECTION: Duration = Duration::from_millis(400);

    fn vote(term: u64) -> Vote {
        Vote { leader_id: LeaderId { term, node_id: 1 }, committed: true }
    }

    #[test]
    fn the_timer_runs_before_any_election_can_be_due() {
        let start = Instant::now();
        let at = |after_ms| start + Duration::from_millis(after_ms);
        let rests = |heard, now| timer_off_until(heard, vote(2), ELECTION, now);
        assert_eq!(rests(None, start), None, "no leader yet");
        let until = rests(Some((vote(2), start)), at(1)).unwrap();
        assert!(until > at(200), "two heartbeats may be late");
        assert!(until < at(360), "two ticks are left before the earliest election");
        assert_eq!(rests(Some((vote(2), start)), until), None);
        assert_eq!(rests(Some((vote(1), start)), at(1)), None, "the leader of an earlier term");
    }

    #[tokio::test(start_paused = true)]
    async fn under_load_a_leader_is_noted_rarely_and_a_new_one_immediately() {
        let heard = LeaderHeard::default();
        let mut noted = heard.last.subscribe();
        let mut note = |term| {
            heard.note(vote(term));
            noted.has_changed().is_ok_and(|changed| changed) && noted.borrow_and_update().is_some()
        };
        assert!(note(1));
        assert!(!note(1));
        assert!(note(2));
        tokio::time::advance(NOTED_EVERY).await;
        assert!(note(2));
    }
}
