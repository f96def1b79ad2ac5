//! Combines announcements of commits with the log entries that follow.
//!
//! After each commit, openraft informs the followers. If it has no entries to send, it uses a separate request. Under
//! load, the next entries follow within a moment and contain the same information, so half of all requests would be
//! useless. Therefore a request without entries waits a moment. If a request with entries follows, only that one is
//! sent. Invariants: requests keep their order, and a request is dropped only if the next one repeats its content. The
//! first request of a stream may be a question about the follower's log, so it is sent immediately. If openraft repeats
//! a request during such a search, the repetition is sent too. The notice of a sync never waits, because an approval
//! waits for it.

use crate::consensus::raft::syncs::Announced;
use futures::{Stream, StreamExt as _, stream};
use std::time::Duration;

/// Longest time that the announcement of a commit waits for entries. This does not delay approvals, because the leader
/// answers them. It may delay a read at a follower.
const PATIENCE: Duration = Duration::from_millis(2);

/// Returns the requests of `input`, without announcements that are followed by entries.
pub(super) fn with_entries<S>(input: S) -> impl Stream<Item = Announced> + Send + Unpin + 'static
where
    S: Stream<Item = Announced> + Send + Unpin + 'static,
{
    let has_entries = |(request, _): &Announced| !request.entries.is_empty();
    let state = (input.enumerate().fuse(), None);
    stream::unfold(state, move |(mut input, held_back)| async move {
        if let Some((_, held_back)) = held_back {
            return Some((held_back, (input, None)));
        }
        let (number, request) = input.next().await?;
        let (_, sync) = &request;
        if number == 0 || has_entries(&request) || sync.is_some() {
            return Some((request, (input, None)));
        }
        match tokio::time::timeout(PATIENCE, input.next()).await {
            Ok(Some((_, next))) if has_entries(&next) => Some((next, (input, None))),
            Ok(next) => Some((request, (input, next))),
            Err(_) => Some((request, (input, None))),
        }
    })
    .boxed()
}

#[cfg(test)]
mod tests {
    use super::*;
    use interlock_store::{Entry, LeaderId, LogId, Payload, Vote};
    use openraft::raft::AppendEntriesRequest;
    use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};
    use tokio::time::Instant;
    use tokio_stream::wrappers::UnboundedReceiverStream;

    const LEADER: LeaderId = LeaderId { term: 1, node_id: 1 };

    fn request(entries: &[u64], committed: u64) -> Announced {
        let entry = |index: &u64| Entry { log_id: LogId::new(LEADER, *index), payload: Payload::Blank };
        let request = AppendEntriesRequest {
            vote: Vote { leader_id: LEADER, committed: true },
            prev_log_id: None,
            entries: entries.iter().map(entry).collect(),
            leader_commit: Some(LogId::new(LEADER, committed)),
        };
        (request, None)
    }

    fn stream_of(
        requests: Vec<Announced>,
    ) -> (UnboundedSender<Announced>, impl Stream<Item = (usize, u64)> + Unpin) {
        let (asks, asked) = unbounded_channel();
        for request in requests {
            asks.send(request).unwrap();
        }
        let said = |(request, _): Announced| (request.entries.len(), request.leader_commit.unwrap().index());
        (asks, with_entries(UnboundedReceiverStream::new(asked)).map(said))
    }

    #[tokio::test(start_paused = true)]
    async fn a_commit_travels_with_the_entries_after_it() {
        let (asks, mut sent) = stream_of(vec![request(&[4], 2), request(&[], 3), request(&[5, 6], 3)]);
        let started = Instant::now();
        assert_eq!(sent.next().await, Some((1, 2)));
        assert_eq!(sent.next().await, Some((2, 3)));
        assert_eq!(started.elapsed(), Duration::ZERO, "nothing waited");
        drop(asks);
        assert_eq!(sent.next().await, None);
    }

    #[tokio::test(start_paused = true)]
    async fn a_commit_that_nothing_follows_is_told_soon() {
        let (asks, mut sent) = stream_of(vec![request(&[], 3), request(&[], 4)]);
        let started = Instant::now();
        assert_eq!(sent.next().await, Some((0, 3)));
        assert_eq!(started.elapsed(), Duration::ZERO, "the first may ask for a place");
        assert_eq!(sent.next().await, Some((0, 4)));
        assert!(started.elapsed() <= PATIENCE * 2, "{:?}", started.elapsed());
        asks.send(request(&[], 5)).unwrap();
        drop(asks);
        assert_eq!(sent.next().await, Some((0, 5)), "the end of the requests loses none");
        assert_eq!(sent.next().await, None);
    }

    #[tokio::test(start_paused = true)]
    async fn the_notice_of_a_sync_does_not_wait() {
        let notice = (request(&[], 3).0, Some(LogId::new(LEADER, 4)));
        let (_asks, sent) = stream_of(vec![request(&[4], 3), notice]);
        let started = Instant::now();
        assert_eq!(sent.take(2).collect::<Vec<_>>().await, [(1, 3), (0, 3)]);
        assert_eq!(started.elapsed(), Duration::ZERO);
    }

    /// Openraft repeats a request without entries while it searches for the last common log entry of a returning
    /// follower. Bug: the code waited until a different request came, which never happened. After a restart in the
    /// middle of a membership change, no leader could make progress.
    #[tokio::test(start_paused = true)]
    async fn a_question_that_is_repeated_for_ever_is_asked() {
        let same = stream::repeat_with(|| request(&[], 7));
        let asked = with_entries(same).take(100).collect::<Vec<_>>();
        assert_eq!(asked.await.len(), 100);
    }
}
