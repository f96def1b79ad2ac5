//! Sends a stream of append requests, without waiting for each answer.
//!
//! Otherwise each approval would wait for the round trip of the request before it, even if that only announces a
//! commit. Invariants: answers arrive in the order of their requests. An answer counts only if the peer's data is
//! accepted, and only for the entries that are on the peer's disk. After anything but a complete success, the stream
//! ends, and openraft starts another one at the peer's position.

use crate::common::metrics::Appends;
use crate::consensus::raft::lanes::Lane;
use crate::consensus::raft::last_sender::LastSender;
use crate::consensus::raft::network::{Peer, unreachable};
use crate::consensus::raft::peers::Peers;
use crate::consensus::raft::syncs::{self, Announced};
use crate::consensus::raft::{CONNECT_TIMEOUT, announce, wire};
use futures::{Stream, stream};
use interlock_host::Mutex;
use interlock_proto::raft as proto;
use interlock_store::{LogId, TypeConfig};
use openraft::base::BoxStream;
use openraft::errors::RPCError;
use openraft::raft::{AppendEntriesRequest, AppendResult};
use std::collections::VecDeque;
use std::pin::Pin;
use std::sync::Arc;
use std::task::Poll;
use std::time::{Duration, Instant};
use tokio::sync::mpsc;
use tokio_stream::StreamExt as _;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Status, Streaming};

/// Longest wait for an answer. After that, the stream ends, and openraft sends the entries again on another one.
pub(super) const STALL: Duration = Duration::from_secs(2);

/// Pings for one overdue heartbeat, within the longest election timeout.
const PINGS_MAX: u32 = 3;

pub(super) type AppendAnswers<'s> = BoxStream<'s, Result<AppendResult<TypeConfig>, RPCError<TypeConfig>>>;

/// One request without an answer.
struct SentRequest {
    previous: Option<LogId>,
    last: Option<LogId>,
    with_entries: bool,
    at: Instant,
}

impl SentRequest {
    /// Returns the result of this request, and whether it is a complete success.
    fn result(&self, response: proto::AppendResponse) -> Result<(AppendResult<TypeConfig>, bool), Status> {
        let result = wire::append_response_from_wire(response, self.previous, self.last)?;
        let is_complete = result.as_ref().is_ok_and(|reached| *reached == self.last);
        Ok((result, is_complete))
    }
}

/// Requests without an answer, oldest first. Openraft and the transport limit their number.
#[derive(Clone, Default)]
struct Outstanding {
    queue: Arc<Mutex<VecDeque<SentRequest>>>,
}

impl Outstanding {
    fn push(&self, request: &AppendEntriesRequest<TypeConfig>) {
        let previous = request.prev_log_id;
        let last = request.entries.last().map(|entry| entry.log_id).or(previous);
        let with_entries = !request.entries.is_empty();
        self.queue.lock().push_back(SentRequest { previous, last, with_entries, at: Instant::now() });
    }

    fn pop(&self) -> Result<SentRequest, Status> {
        self.queue.lock().pop_front().ok_or_else(|| Status::internal("an answer to nothing that was asked"))
    }

    fn has_stalled(&self) -> bool {
        self.queue.lock().front().is_some_and(|oldest| oldest.at.elapsed() >= STALL)
    }
}

impl Peer {
    /// Opens a stream of append requests to the peer, once there is a first request.
    pub(super) async fn open_appends<S>(&mut self, mut input: S) -> Result<AppendAnswers<'static>, Status>
    where
        S: Stream<Item = AppendEntriesRequest<TypeConfig>> + Send + Unpin + 'static,
    {
        let Some(first) = input.next().await else { return Ok(Box::pin(stream::empty())) };
        let mut input = futures::StreamExt::peekable(input);
        if first.entries.is_empty()
            && matches!(futures::poll!(Pin::new(&mut input).peek()), Poll::Ready(None))
        {
            return self.heartbeat(first).await;
        }
        let (notices, synced) = (Arc::clone(&self.peers.sync_notices), self.peers.flushed.synced());
        let input = syncs::announce(stream::iter([first]).chain(input), notices, self.target, synced);
        // This comes last, so that a notice that no one needs starts no timer.
        let answers = self.open(Lane::Log, announce::with_entries(input)).await?;
        Ok(Box::pin(stream::unfold(Some(answers), next_answer)))
    }

    async fn open<S>(&mut self, lane: Lane, input: S) -> Result<Answers, Status>
    where
        S: Stream<Item = Announced> + Send + Unpin + 'static,
    {
        let outstanding = Outstanding::default();
        let (peers, appends) = (Arc::clone(&self.peers), Arc::clone(&self.appends));
        let requests = requests(input, peers, self.target, outstanding.clone(), appends);
        let mut client = self.client(lane)?;
        let opening = client.append_stream(Request::new(requests));
        let answers = match tokio::time::timeout(CONNECT_TIMEOUT, opening).await {
            Ok(opened) => self.peers.answer(opened)?,
            Err(_) => return Err(Status::deadline_exceeded("no stream of appends in time")),
        };
        let (peers, appends) = (Arc::clone(&self.peers), Arc::clone(&self.appends));
        Ok(Answers { answers, peers, target: self.target, outstanding, appends })
    }

    /// Sends a heartbeat, which openraft passes as a stream of one request. They all use one stream of the peer. A new
    /// stream for each would wake both nodes several times.
    ///
    /// If this call ends without an answer, the stream is closed. Otherwise a late answer could be mistaken for the
    /// answer to the next heartbeat, and confirm a read.
    async fn heartbeat(
        &mut self,
        request: AppendEntriesRequest<TypeConfig>,
    ) -> Result<AppendAnswers<'static>, Status> {
        self.peers.quorum_loss.check()?;
        let used = self.heartbeats.take().filter(|open| open.requests.try_send(request.clone()).is_ok());
        let answered = match used {
            // If this stream has ended, the peer may have restarted.
            Some(mut open) => self.with_pings(open.answers.receive()).await.ok().flatten().zip(Some(open)),
            None => None,
        };
        let ((result, is_complete), open) = match answered {
            Some(answered) => answered,
            None => {
                let (requests, input) = mpsc::channel(1);
                // The channel is new, so it has room.
                let _ = requests.try_send(request);
                let input = ReceiverStream::new(input).map(|request| (request, None));
                let mut answers = self.open(Lane::Talk, input).await?;
                let Some(answer) = answers.receive().await? else { return Ok(Box::pin(stream::empty())) };
                (answer, Heartbeats { requests, answers })
            }
        };
        self.heartbeats = is_complete.then_some(open);
        Ok(Box::pin(stream::iter([Ok(result)])))
    }

    /// Waits for the answer to a heartbeat, and sends pings while it is overdue. TCP repeats a lost packet quickly only
    /// if a later one arrives. Otherwise, two losses in a row would cause an election.
    async fn with_pings<T>(&self, answer: impl Future<Output = T>) -> T {
        let mut answer = std::pin::pin!(answer);
        for _ in 0..PINGS_MAX {
            if let Ok(answer) = tokio::time::timeout(self.lanes.patience / PINGS_MAX, &mut answer).await {
                return answer;
            }
            tokio::spawn(tokio::time::timeout(STALL, self.ping()));
        }
        answer.await
    }
}

/// The open stream of heartbeats to a peer. It is kept only while every heartbeat on it has been answered.
pub(super) struct Heartbeats {
    requests: mpsc::Sender<AppendEntriesRequest<TypeConfig>>,
    answers: Answers,
}

/// Converts requests to messages, and adds each to `outstanding`. The stream ends if this node is no longer admitted,
/// because then it may send nothing.
fn requests<S>(
    input: S,
    peers: Arc<Peers>,
    target: u64,
    outstanding: Outstanding,
    appends: Arc<Appends>,
) -> impl Stream<Item = proto::AppendRequest> + Send + 'static
where
    S: Stream<Item = Announced> + Send + Unpin + 'static,
{
    let mut last_sender = LastSender::default();
    input.map_while(move |(request, synced)| {
        peers.admission.check().ok()?;
        outstanding.push(&request);
        // Heartbeats and notices of commits carry what this leader knows about the data of the other nodes.
        let (carries, marks) = match request.entries.is_empty() {
            true if synced.is_some() => (&appends.without_entries, Vec::new()),
            true => (&appends.without_entries, peers.marks()),
            false => (&appends.with_entries, Vec::new()),
        };
        carries.add_one();
        let synced = synced.as_ref().map(wire::log_id_to_wire);
        let mut message =
            proto::AppendRequest { synced, ..wire::append_to_wire(peers.sender(target), &request, marks) };
        last_sender.shorten(&mut message);
        Some(message)
    })
}

struct Answers {
    answers: Streaming<proto::AppendResponse>,
    peers: Arc<Peers>,
    target: u64,
    outstanding: Outstanding,
    appends: Arc<Appends>,
}

type Next = (Result<AppendResult<TypeConfig>, RPCError<TypeConfig>>, Option<Answers>);

async fn next_answer(answers: Option<Answers>) -> Option<Next> {
    let mut answers = answers?;
    match answers.receive().await {
        Ok(None) => None,
        Ok(Some((result, is_complete))) => Some((Ok(result), is_complete.then_some(answers))),
        Err(status) => Some((Err(unreachable(status)), None)),
    }
}

impl Answers {
    /// Returns the next result, and whether it is a complete success. `None`: the peer has ended the stream.
    async fn receive(&mut self) -> Result<Option<(AppendResult<TypeConfig>, bool)>, Status> {
        let message = loop {
            match tokio::time::timeout(STALL, self.answers.message()).await {
                Ok(message) => {
                    break message.inspect_err(|status| self.peers.stop_if_answer_refuses(status))?;
                }
                Err(_) if self.outstanding.has_stalled() => {
                    return Err(Status::deadline_exceeded(format!(
                        "no answer to an append within {STALL:?}"
                    )));
                }
                // No request has waited for that long. An idle leader announces no commits, and heartbeats use another
                // channel.
                Err(_) => {}
            }
        };
        let Some(message) = message else { return Ok(None) };
        self.peers.accept_presence(self.target, message.presence.as_ref())?;
        if let Some(presence) = &message.presence {
            self.peers.steady.record(self.target, presence.run);
        }
        let sent = self.outstanding.pop()?;
        self.peers.sync_notices.record_answer(self.target, &message, sent.at.elapsed());
        if sent.with_entries {
            self.appends.answered.observe(sent.at.elapsed());
        }
        sent.result(message).map(Some)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::test_nodes::{eventually, nodes};
    use interlock_store::{Entry, LeaderId, Payload, Vote};

    /// If two followers cannot reach each other, only the leader can tell them about each other's disks.
    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn a_message_without_entries_says_how_far_the_others_have_come() {
        let (nodes, _dir) = nodes(3).await;
        let peers = Arc::clone(&nodes[0].network.peers);
        let ready = async || (peers.admission.check().is_ok() && peers.marks().len() >= 2).then_some(());
        eventually("a node that is admitted and knows two others", ready).await;
        let leader = LeaderId { term: 1, node_id: 1 };
        let entry = Entry { log_id: LogId::new(leader, 1), payload: Payload::Blank };
        let request = |entries| AppendEntriesRequest {
            vote: Vote { leader_id: leader, committed: true },
            prev_log_id: None,
            entries,
            leader_commit: None,
        };
        let input = stream::iter([(request(vec![]), None), (request(vec![entry]), None)]);
        let sent = requests(input, Arc::clone(&peers), 2, Outstanding::default(), Arc::default());
        let told: Vec<usize> = sent.map(|message| message.peers.len()).collect().await;
        assert!(told[0] >= 2, "a heartbeat tells of two others");
        assert_eq!(told[1], 0, "what carries entries is as small as can be");
        for node in nodes {
            node.shutdown().await;
        }
    }

    fn log_id(index: u64) -> LogId {
        LogId::new(LeaderId { term: 1, node_id: 1 }, index)
    }

    /// Three open requests: with the entries 0 and 1, with the entries 2 and 3, and without entries.
    fn three_requests() -> Outstanding {
        let outstanding = Outstanding::default();
        for indexes in [0_u64..2, 2..4, 4..4] {
            outstanding.push(&AppendEntriesRequest {
                vote: Vote::new_committed(1, 1),
                prev_log_id: indexes.start.checked_sub(1).map(log_id),
                entries: indexes
                    .map(|index| Entry { log_id: log_id(index), payload: Payload::Blank })
                    .collect(),
                leader_commit: None,
            });
        }
        outstanding
    }

    #[test]
    fn an_answer_counts_for_the_oldest_request_and_only_a_complete_one_continues_the_stream() {
        use proto::Empty;
        use proto::append_response::Outcome::{Conflict, HigherVote, PartialSuccess, Success};
        let answer = |outcome| proto::AppendResponse { outcome: Some(outcome), ..Default::default() };
        let outstanding = three_requests();
        let [first, second, empty] = std::array::from_fn(|_| outstanding.pop().unwrap());
        assert!(outstanding.pop().is_err());
        let reached = |sent: &SentRequest, outcome| {
            let (result, is_complete) = sent.result(answer(outcome)).unwrap();
            (result.ok().flatten().map(|id| id.index), is_complete)
        };
        assert_eq!(reached(&first, Success(Empty {})), (Some(1), true));
        assert_eq!(reached(&second, Success(Empty {})), (Some(3), true));
        assert_eq!(reached(&empty, Success(Empty {})), (Some(3), true));
        let partial = proto::PartialSuccess { matching: Some(wire::log_id_to_wire(&log_id(2))) };
        assert_eq!(reached(&second, PartialSuccess(partial)), (Some(2), false));
        assert_eq!(reached(&second, Conflict(proto::Conflict::default())), (None, false));
        assert_eq!(reached(&second, HigherVote(wire::vote_to_wire(&Vote::new(2, 2)))), (None, false));
        assert!(first.result(answer(Conflict(proto::Conflict::default()))).is_err(), "openraft would panic");
    }

    #[test]
    fn a_stream_has_stalled_if_its_oldest_request_is_late_and_never_while_it_is_idle() {
        assert!(!Outstanding::default().has_stalled());
        let outstanding = three_requests();
        outstanding.queue.lock().iter_mut().for_each(|sent| sent.at += STALL * 1000);
        assert!(!outstanding.has_stalled());
        outstanding.queue.lock()[0].at = Instant::now().checked_sub(STALL).unwrap();
        assert!(outstanding.has_stalled());
    }
}
