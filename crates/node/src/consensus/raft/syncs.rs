//! The leader announces its own syncs to distant followers, so that they can conclude commits (ADR 0041).
//!
//! The notice of a sync replaces the notice of the commit, so the number of messages stays the same. A near follower
//! would gain nothing, and gets none. Invariant: [`SyncNotices::newest`] has each sync before it is sent.
//!
//! If no signer waits at a follower, it gets neither notice for approvals. The next request has the commit.

use futures::{Stream, StreamExt as _, stream};
use interlock_host::Mutex;
use interlock_proto::raft::AppendResponse;
use interlock_store::{Entry, LogId, Payload, TypeConfig};
use openraft::raft::AppendEntriesRequest;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::Instant;

/// A follower is near if one of its answers was this fast.
const NEAR: Duration = Duration::from_millis(4);
/// It stays near for this long, because load and slow syncs delay answers too.
const NEAR_FOR: Duration = Duration::from_secs(10);

type Append = AppendEntriesRequest<TypeConfig>;

/// A request, and the sync that it announces.
pub(super) type Announced = (Append, Option<LogId>);

/// Which followers get notices, and what they may have heard.
#[derive(Default)]
pub(crate) struct SyncNotices {
    followers: Mutex<BTreeMap<u64, Follower>>,
    newest: Mutex<Option<LogId>>,
}

#[derive(Default)]
struct Follower {
    concludes: bool,
    approvals_can_wait: bool,
    near_at: Option<Instant>,
}

impl SyncNotices {
    pub(super) fn record_answer(&self, node_id: u64, answer: &AppendResponse, took: Duration) {
        let mut followers = self.followers.lock();
        let follower = followers.entry(node_id).or_default();
        follower.concludes = answer.concludes;
        follower.approvals_can_wait = answer.approvals_can_wait;
        if took < NEAR {
            follower.near_at = Some(Instant::now());
        }
    }

    fn is_wanted(&self, node_id: u64) -> bool {
        let is_distant = |follower: &Follower| follower.near_at.is_none_or(|at| at.elapsed() > NEAR_FOR);
        self.followers.lock().get(&node_id).is_some_and(|follower| follower.concludes && is_distant(follower))
    }

    fn can_wait(&self, node_id: u64) -> bool {
        self.followers.lock().get(&node_id).is_some_and(|follower| follower.approvals_can_wait)
    }

    /// The newest sync that this process has announced. A follower may have applied the log up to there.
    pub(crate) fn newest(&self) -> Option<LogId> {
        *self.newest.lock()
    }
}

/// One stream of requests to a follower.
struct Announcer<S> {
    input: S,
    notices: Arc<SyncNotices>,
    target: u64,
    synced: watch::Receiver<Option<LogId>>,
    /// A request without entries that continues the last one.
    notice: Option<Append>,
    announced: Option<LogId>,
    /// The entries after this one are only approvals.
    urgent: Option<LogId>,
}

/// Returns the requests of `input` for node `target`, with notices of syncs instead of notices of commits.
pub(super) fn announce(
    input: impl Stream<Item = Append> + Send + Unpin + 'static,
    notices: Arc<SyncNotices>,
    target: u64,
    synced: watch::Receiver<Option<LogId>>,
) -> impl Stream<Item = Announced> + Send + Unpin + 'static {
    let announcer = Announcer { input, notices, target, synced, notice: None, announced: None, urgent: None };
    stream::unfold(announcer, |mut announcer| async { Some((announcer.next().await?, announcer)) }).boxed()
}

impl<S: Stream<Item = Append> + Unpin> Announcer<S> {
    async fn next(&mut self) -> Option<Announced> {
        loop {
            let announced = self.announced;
            let is_open = self.notice.as_ref().is_some_and(|notice| notice.prev_log_id > announced);
            let is_awaited = self.urgent > announced || !self.notices.can_wait(self.target);
            let is_due = is_open && is_awaited && self.notices.is_wanted(self.target);
            let has_synced = async { self.synced.wait_for(|synced| *synced > announced).await.is_ok() };
            let request = tokio::select! {
                biased;
                request = self.input.next() => request?,
                true = has_synced, if is_due => self.notice.clone()?,
            };
            let Append { vote, leader_commit, .. } = request;
            let prev_log_id = request.entries.last().map(|entry| entry.log_id).or(request.prev_log_id);
            let before =
                self.notice.replace(Append { vote, prev_log_id, entries: Vec::new(), leader_commit });
            if before.is_none() || !request.entries.iter().all(only_approves) {
                self.urgent = prev_log_id;
            }

            let known_commit = before.map_or(leader_commit, |before| before.leader_commit);
            let is_commit_notice = request.entries.is_empty() && known_commit < leader_commit;
            if is_commit_notice && self.urgent <= known_commit && self.notices.can_wait(self.target) {
                continue;
            }
            if !self.notices.is_wanted(self.target) {
                return Some((request, None));
            }
            // The follower concludes this commit. If it does not, the next heartbeat has it.
            if is_commit_notice && leader_commit <= announced {
                continue;
            }
            self.announced = *self.synced.borrow();
            let mut newest = self.notices.newest.lock();
            *newest = self.announced.max(*newest);
            return Some((request, self.announced));
        }
    }
}

fn only_approves(entry: &Entry) -> bool {
    matches!(&entry.payload, Payload::Normal(batch) if batch.only_approves())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::placement::testing::{KEY, holder, intent, position};
    use futures::FutureExt as _;
    use interlock_core::{Action, ClusterId, Command, Epoch};
    use interlock_store::{Batch, LeaderId, Vote};
    use tokio::sync::mpsc::unbounded_channel;
    use tokio_stream::wrappers::UnboundedReceiverStream;

    fn id(index: u64) -> LogId {
        LogId::new(LeaderId { term: 1, node_id: 1 }, index)
    }

    /// The number of entries, the commit and the sync of a message.
    type Message = (usize, u64, Option<u64>);

    /// The messages after each step of one approval: entry 5 is proposed, synced and committed. Then openraft repeats
    /// its last request.
    fn messages(notices: SyncNotices) -> ([Vec<Message>; 4], Option<LogId>) {
        let action =
            Action::Approve { holder: holder("alpha", 1), epoch: Epoch(1), intent: intent(position(5)) };
        let batch = Batch::new(vec![Command { cluster: ClusterId([1; 16]), key: KEY, action }]).unwrap();
        messages_of(notices, &Payload::Normal(batch))
    }

    fn messages_of(notices: SyncNotices, payload: &Payload) -> ([Vec<Message>; 4], Option<LogId>) {
        let (notices, (requests, input)) = (Arc::new(notices), unbounded_channel());
        let (disk, synced) = watch::channel(Some(id(4)));
        let mut output = announce(UnboundedReceiverStream::new(input), Arc::clone(&notices), 2, synced);
        let request = |previous, entries, commit| {
            let (vote, prev_log_id) = (Vote::new_committed(1, 1), Some(id(previous)));
            requests.send(Append { vote, prev_log_id, entries, leader_commit: Some(id(commit)) }).unwrap();
        };
        request(4, Vec::new(), 4);
        output.next().now_or_never().unwrap();
        let steps = std::array::from_fn(|step| {
            match step {
                0 => request(4, vec![Entry { log_id: id(5), payload: payload.clone() }], 4),
                1 => drop(disk.send_replace(Some(id(5)))),
                _ => request(5, Vec::new(), 5),
            }
            let sent = std::iter::from_fn(|| output.next().now_or_never().flatten());
            sent.take(3)
                .map(|(request, synced)| {
                    assert_eq!(request.prev_log_id, Some(id(5 - request.entries.len() as u64)));
                    (request.entries.len(), request.leader_commit.unwrap().index, synced.map(|id| id.index))
                })
                .collect()
        });
        (steps, notices.newest())
    }

    fn after_answers(answers: &[(bool, Duration)]) -> SyncNotices {
        let notices = SyncNotices::default();
        for &(concludes, took) in answers {
            notices.record_answer(2, &AppendResponse { concludes, ..Default::default() }, took);
        }
        notices
    }

    #[tokio::test(start_paused = true)]
    async fn a_distant_follower_hears_of_the_sync_instead_of_the_commit() {
        let expected = [vec![(1, 4, Some(4))], vec![(0, 4, Some(5))], vec![], vec![(0, 5, Some(5))]];
        assert_eq!(messages(after_answers(&[(true, NEAR)])), (expected.clone(), Some(id(5))));
        let once_near = after_answers(&[(true, NEAR / 2)]);
        tokio::time::advance(NEAR_FOR * 2).await;
        assert_eq!(messages(once_near).0, expected);
    }

    #[tokio::test(start_paused = true)]
    async fn a_follower_that_is_near_or_does_not_conclude_gets_only_the_requests_of_openraft() {
        let expected = [vec![(1, 4, None)], vec![], vec![(0, 5, None)], vec![(0, 5, None)]];
        for answers in [&[][..], &[(true, NEAR), (false, NEAR)], &[(true, NEAR / 2), (true, NEAR * 9)]] {
            assert_eq!(messages(after_answers(answers)), (expected.clone(), None), "{answers:?}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_follower_without_a_waiting_signer_gets_notices_of_everything_but_approvals() {
        for took in [NEAR / 2, NEAR] {
            let patient = || {
                let notices = SyncNotices::default();
                let answer =
                    AppendResponse { concludes: true, approvals_can_wait: true, ..Default::default() };
                notices.record_answer(2, &answer, took);
                notices
            };
            assert_eq!(messages(patient()).0.map(|sent| sent.len()), [1, 0, 0, 1]);
            assert_eq!(messages_of(patient(), &Payload::Blank), messages(after_answers(&[(true, took)])));
        }
    }
}
