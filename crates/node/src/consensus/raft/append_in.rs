//! Receives a stream of append requests.
//!
//! Invariants: each request is checked like a single one before openraft sees it. If a request fails the check, the
//! stream ends after the answers to the earlier requests. An answer says how far the log is on disk, and is sent only
//! when that is true.

use crate::consensus::raft::append_out::STALL;
use crate::consensus::raft::conclude::{self, Syncs};
use crate::consensus::raft::last_sender::LastSender;
use crate::consensus::raft::peers::Peers;
use crate::consensus::raft::streams::OpenStream;
use crate::consensus::raft::wire;
use futures::{Stream, StreamExt as _, stream};
use interlock_proto::raft as proto;
use interlock_store::{LogId, Raft, TypeConfig};
use openraft::raft::AppendEntriesRequest;
use std::pin::Pin;
use std::sync::atomic::Ordering;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};
use tokio::sync::watch;
use tonic::{Status, Streaming};

pub(crate) type Answers = Pin<Box<dyn Stream<Item = Result<proto::AppendResponse, Status>> + Send>>;

/// Why this node ended the requests before the sender did.
type Failure = Arc<OnceLock<Status>>;

struct Requests {
    peers: Arc<Peers>,
    stopping: watch::Receiver<bool>,
    owner: u64,
    messages: Streaming<proto::AppendRequest>,
    last_sender: LastSender,
    failure: Failure,
    /// The sync that the newest request has announced, and when it arrived.
    announced: watch::Sender<Option<(LogId, Instant)>>,
    _counted: OpenStream,
}

/// Passes the requests of node `owner` to openraft, and returns its answers.
pub(crate) fn serve(
    raft: Raft,
    peers: Arc<Peers>,
    stopping: watch::Receiver<bool>,
    owner: u64,
    messages: Streaming<proto::AppendRequest>,
) -> Answers {
    let failure = Failure::default();
    let (announced, notices) = watch::channel(None);
    let requests = Requests {
        peers: Arc::clone(&peers),
        stopping,
        owner,
        messages,
        last_sender: LastSender::default(),
        failure,
        announced,
        _counted: peers.streams.open(owner),
    };
    let failure = Arc::clone(&requests.failure);
    let requests = stream::unfold(requests, |mut requests| async {
        let request = requests.next().await?;
        Some((request, requests))
    });
    let heartbeat = Duration::from_millis(raft.config().heartbeat_interval);
    let answers = raft.stream_append(requests).map(move |result| {
        let result = result.map_err(|fatal| Status::internal(format!("consensus stopped: {fatal}")))?;
        check_disk(&peers)?;
        // A concluded commit restarts the election timer. After a slow sync, that could hide a dead leader.
        let notice = notices.borrow().filter(|(_, at)| at.elapsed() <= heartbeat);
        if let (Some((synced, _)), Ok(reached)) = (notice, &result) {
            let syncs = Syncs { leader: Some(synced), follower: *reached };
            tokio::spawn(conclude::commit(raft.clone(), Arc::clone(&peers), syncs));
        }
        let answer = wire::append_response_to_wire(peers.presence(), &result);
        let concludes = conclude::can_conclude(&raft, owner);
        Ok(proto::AppendResponse { concludes, approvals_can_wait: peers.approvals_can_wait(), ..answer })
    });
    // This is read after all answers were sent. By then the requests have ended.
    let last = stream::once(async move { failure.get().cloned().map(Err) });
    Box::pin(answers.chain(last.filter_map(std::future::ready)))
}

/// openraft answers a heartbeat without the disk. But if the disk hangs, this node cannot commit or lead, and must not
/// count as reachable. openraft has seen the request, so this node starts no election.
fn check_disk(peers: &Peers) -> Result<(), Status> {
    match peers.flushed.sync_wait() {
        Some(waited) if waited > STALL => {
            Err(Status::unavailable(format!("an fsync of this node has taken {waited:.1?} so far")))
        }
        _ => Ok(()),
    }
}

impl Requests {
    async fn next(&mut self) -> Option<AppendEntriesRequest<TypeConfig>> {
        let message = tokio::select! {
            message = self.messages.message() => message,
            // The node stops, or the sender of `stopping` was dropped.
            _ = self.stopping.wait_for(|stopping| *stopping) => return None,
        };
        let parsed = message.and_then(|message| message.map(|message| self.accept(message)).transpose());
        parsed.unwrap_or_else(|status| {
            // This is the first failure, because the stream ends here.
            let _ = self.failure.set(status);
            None
        })
    }

    fn accept(
        &mut self,
        mut message: proto::AppendRequest,
    ) -> Result<AppendEntriesRequest<TypeConfig>, Status> {
        self.last_sender.restore(&mut message);
        let synced = message.synced.map(wire::log_id_from_wire);
        let request = accept(&self.peers, self.owner, message)?;
        self.announced.send_replace(synced.map(|synced| (synced, Instant::now())));
        Ok(request)
    }
}

/// Checks a request of node `owner`, before openraft gets it.
pub(crate) fn accept(
    peers: &Peers,
    owner: u64,
    message: proto::AppendRequest,
) -> Result<AppendEntriesRequest<TypeConfig>, Status> {
    peers.check(owner, message.sender.as_ref())?;
    peers.learn(&message.peers)?;
    if !message.entries.is_empty() {
        peers.is_distant.store(message.synced.is_some(), Ordering::Relaxed);
    }
    wire::append_from_wire(message)
}
