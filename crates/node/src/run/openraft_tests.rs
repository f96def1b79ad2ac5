//! What this crate assumes about the inside of openraft. Another version of it must pass these tests (ADR 0002).
//!
//! Node 1 is openraft with our settings and our store. The test plays nodes 2 and 3.

use super::start::raft_config;
use crate::config::Timing;
use crate::placement::testing::{CLUSTER, raise_rules};
use crate::test_nodes::{config_in, eventually};
use futures::{Stream, StreamExt as _, stream};
use interlock_disk::SimDisk;
use interlock_disk::sim::{Gate, GatedDisk};
use interlock_store::{
    Batch, Entry, Expected, FatalHook, FormatSpec, GuardNode, LeaderId, LogId, Membership, Payload, Raft,
    Snapshot, SnapshotData, Store, StoreOptions, TypeConfig, Vote,
};
use openraft::async_runtime::WatchReceiver as _;
use openraft::base::{BoxFuture, BoxStream};
use openraft::errors::{
    ClientWriteError, RPCError, RaftError, ReplicationClosed, StreamingError, Unreachable,
};
use openraft::network::{RPCOption, RaftNetworkFactory, v2::RaftNetworkV2};
use openraft::raft::{AppendEntriesRequest, ReadPolicy, SnapshotResponse, VoteRequest, VoteResponse};
use std::collections::BTreeMap;
use std::path::Path;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::time::timeout;
use tokio_stream::wrappers::UnboundedReceiverStream;

/// No timer of openraft ends during a test.
const TIMING: Timing = Timing {
    heartbeat_interval_ms: 600_000,
    election_timeout_min_ms: 1_200_000,
    election_timeout_max_ms: 2_400_000,
};
const DEADLINE: Duration = Duration::from_secs(60);
/// How long a test watches for something that must not happen.
const MOMENT: Duration = Duration::from_millis(200);
const DATA: &str = "/data";

type Append = AppendEntriesRequest<TypeConfig>;
type Answer = openraft::raft::AppendResult<TypeConfig>;
type Rpc<T> = Result<T, RPCError<TypeConfig>>;

/// A request that node 2 has received, and the stream for its answer.
struct Received {
    request: Append,
    answers: UnboundedSender<Rpc<Answer>>,
}

impl Received {
    fn last(&self) -> Option<LogId> {
        self.request.entries.last().map(|entry| entry.log_id).or(self.request.prev_log_id)
    }

    fn acknowledge(&self) {
        // openraft may have closed this stream.
        let _ = self.answers.send(Ok(Ok(self.last())));
    }
}

/// Both peers grant every vote. The test answers the appends to node 2, and those to node 3 fail.
struct ScriptedPeer(Option<UnboundedSender<Received>>);

impl RaftNetworkFactory<TypeConfig> for ScriptedPeer {
    type Network = Self;

    async fn new_client(&mut self, target: u64, _: &GuardNode) -> Self {
        Self(self.0.clone().filter(|_| target == 2))
    }
}

impl RaftNetworkV2<TypeConfig> for ScriptedPeer {
    type SnapshotData = SnapshotData;

    async fn append_entries(&mut self, _: Append, _: RPCOption) -> Rpc<Answer> {
        unreachable!("heartbeats travel in streams too")
    }

    fn stream_append<'s, S>(
        &'s mut self,
        mut input: S,
        _: RPCOption,
    ) -> BoxFuture<'s, Rpc<BoxStream<'s, Rpc<Answer>>>>
    where
        S: Stream<Item = Append> + Send + Unpin + 'static,
    {
        let Some(test) = self.0.clone() else {
            return Box::pin(async { Err(RPCError::Unreachable(Unreachable::new(&std::fmt::Error))) });
        };
        let (answers, output) = unbounded_channel();
        tokio::spawn(async move {
            while let Some(request) = input.next().await {
                let _ = test.send(Received { request, answers: answers.clone() });
            }
        });
        Box::pin(async { Ok(UnboundedReceiverStream::new(output).boxed()) })
    }

    async fn vote(
        &mut self,
        request: VoteRequest<TypeConfig>,
        _: RPCOption,
    ) -> Rpc<VoteResponse<TypeConfig>> {
        Ok(VoteResponse::new(request.vote, None, true))
    }

    async fn full_snapshot(
        &mut self,
        _: Vote,
        _: Snapshot,
        _: impl Future<Output = ReplicationClosed> + Send + 'static,
        _: RPCOption,
    ) -> Result<SnapshotResponse<TypeConfig>, StreamingError<TypeConfig>> {
        unreachable!("no entry is purged")
    }
}

struct Node {
    raft: Raft,
    disk: SimDisk,
    gate: Arc<Gate>,
    received: UnboundedReceiver<Received>,
}

/// A closed gate would keep a failed test from ending.
impl Drop for Node {
    fn drop(&mut self) {
        self.gate.set_closed(false);
    }
}

fn store_options() -> StoreOptions {
    let mut options = StoreOptions::new(FatalHook::new(|error| panic!("{error}")));
    options.audit.index = false;
    options
}

/// An entry of node 2 as the leader of this term.
fn id(term: u64, index: u64) -> LogId {
    LogId::new(LeaderId { term, node_id: 2 }, index)
}

fn blank(log_id: LogId) -> Entry {
    Entry { log_id, payload: Payload::Blank }
}

fn members(log_id: LogId, voters: u64) -> Entry {
    let members = Membership::new_with_defaults(vec![(1..=voters).collect()], []);
    Entry { log_id, payload: Payload::Membership(members) }
}

fn append(term: u64, prev_log_id: Option<LogId>, entries: Vec<Entry>) -> Append {
    Append { vote: Vote::new_committed(term, 2), prev_log_id, entries, leader_commit: None }
}

/// The request that `conclude::commit` makes.
fn conclusion(entry: LogId) -> Append {
    Append { leader_commit: Some(entry), ..append(entry.leader_id.term, None, Vec::new()) }
}

impl Node {
    async fn open(disk: SimDisk) -> Self {
        let gate = Arc::default();
        let gated = Arc::new(GatedDisk::new(disk.clone(), &gate));
        let expected = Expected { node_id: 1, cluster_id: None };
        let open = async || Store::open(gated.clone(), Path::new(DATA), expected, &store_options()).ok();
        let store = eventually("a store that no earlier node has locked", open).await;

        let mut config = config_in(Path::new("/"));
        config.timing = TIMING;
        let (test, received) = unbounded_channel();
        let raft =
            Raft::new(1, raft_config(&config).unwrap(), ScriptedPeer(Some(test)), store.log, store.machine);
        Self { raft: raft.await.unwrap(), disk, gate, received }
    }

    async fn formatted() -> Self {
        let disk = SimDisk::new();
        let spec = FormatSpec { cluster_id: CLUSTER, node_id: 1, incarnation: 1, members: Vec::new() };
        interlock_store::format(&disk, Path::new(DATA), &spec, &store_options().wal).unwrap();
        Self::open(disk).await
    }

    /// It has the entries 0 to 2 of term 1, and knows of no commit.
    async fn follower() -> Self {
        let node = Self::formatted().await;
        let entries = vec![members(id(1, 0), 3), blank(id(1, 1)), blank(id(1, 2))];
        node.ask(append(1, None, entries)).await.unwrap();
        node
    }

    /// Its entries 0 and 1 are committed.
    async fn leader() -> Self {
        let mut node = Self::formatted().await;
        node.raft.initialize(BTreeMap::from([1, 2, 3].map(|id| (id, GuardNode::default())))).await.unwrap();
        loop {
            let received = node.receive().await;
            received.acknowledge();
            if received.request.leader_commit.is_some() {
                return node;
            }
        }
    }

    async fn ask(&self, request: Append) -> Answer {
        let mut answers = pin!(self.raft.stream_append(stream::iter([request])));
        timeout(DEADLINE, answers.next()).await.unwrap().unwrap().unwrap()
    }

    async fn receive(&mut self) -> Received {
        timeout(DEADLINE, self.received.recv()).await.unwrap().unwrap()
    }

    /// The next request with entries. Those before it get no answer, as if `announce` had dropped them.
    async fn receive_entries(&mut self) -> Received {
        loop {
            let received = self.receive().await;
            if !received.request.entries.is_empty() {
                return received;
            }
        }
    }

    fn propose(
        &self,
    ) -> tokio::task::JoinHandle<Result<(), RaftError<TypeConfig, ClientWriteError<TypeConfig>>>> {
        let raft = self.raft.clone();
        tokio::spawn(async move { raft.client_write(Batch::new(raise_rules(2)).unwrap()).await.map(drop) })
    }

    async fn committed(&self) -> Option<LogId> {
        self.raft.with_raft_state(|state| state.local_committed().copied()).await.unwrap()
    }

    async fn wait_for_entry(&self, index: u64) {
        self.raft.wait(Some(DEADLINE)).log_index(Some(index), "the entry").await.unwrap();
    }
}

/// `append_in` takes each answer as a sync of the follower. The notice of a sync names an entry without carrying it.
#[tokio::test]
async fn a_follower_acknowledges_an_entry_only_after_its_sync() {
    let node = Node::follower().await;
    node.gate.set_closed(true);
    let mut with_entry = pin!(node.ask(append(1, Some(id(1, 2)), vec![blank(id(1, 3))])));
    timeout(MOMENT, &mut with_entry).await.unwrap_err();
    node.wait_for_entry(3).await;
    let mut notice = pin!(node.ask(append(1, Some(id(1, 3)), Vec::new())));
    timeout(MOMENT, &mut notice).await.unwrap_err();

    node.gate.set_closed(false);
    assert_eq!(with_entry.await, Ok(Some(id(1, 3))));
    assert_eq!(notice.await, Ok(Some(id(1, 3))));
}

/// The leader counts this answer as a sync of all that the snapshot covers.
#[tokio::test]
async fn a_follower_acknowledges_a_snapshot_of_committed_entries_only_after_their_sync() {
    let request =
        Append { leader_commit: Some(id(1, 3)), ..append(1, Some(id(1, 2)), vec![blank(id(1, 3))]) };
    let other = Node::follower().await;
    other.ask(request.clone()).await.unwrap();
    other.raft.wait(Some(DEADLINE)).applied_index(Some(3), "the commit").await.unwrap();
    other.raft.trigger().snapshot().await.unwrap();
    let snapshot = eventually("a snapshot", async || other.raft.get_snapshot().await.unwrap()).await;

    let node = Node::follower().await;
    node.gate.set_closed(true);
    let mut appended = pin!(node.ask(request.clone()));
    timeout(MOMENT, &mut appended).await.unwrap_err();
    node.wait_for_entry(3).await;
    let mut installed = pin!(node.raft.install_full_snapshot(request.vote, snapshot));
    timeout(MOMENT, &mut installed).await.unwrap_err();

    node.gate.set_closed(false);
    timeout(DEADLINE, installed).await.unwrap().unwrap();
}

#[tokio::test]
async fn a_conclusion_commits_exactly_its_entry_and_cuts_no_log() {
    let node = Node::follower().await;
    node.ask(conclusion(id(1, 1))).await.unwrap();
    node.raft.wait(Some(DEADLINE)).applied_index(Some(1), "the commit").await.unwrap();
    assert_eq!(node.committed().await, Some(id(1, 1)));

    // The leader knows less than its follower now.
    let heartbeat = Append { leader_commit: Some(id(1, 0)), ..append(1, Some(id(1, 2)), Vec::new()) };
    assert_eq!(node.ask(heartbeat).await, Ok(Some(id(1, 2))));
    assert_eq!(node.committed().await, Some(id(1, 1)));
}

#[tokio::test]
async fn a_conclusion_that_arrives_after_the_next_leader_commits_none_of_its_entries() {
    let node = Node::follower().await;
    node.ask(append(2, Some(id(1, 1)), vec![blank(id(2, 2))])).await.unwrap();

    node.ask(conclusion(id(1, 1))).await.unwrap_err();
    assert!(node.committed().await <= Some(id(1, 1)));
    assert_eq!(node.ask(append(2, Some(id(2, 2)), Vec::new())).await, Ok(Some(id(2, 2))));
}

/// `conclude::commit` must see a change of members that is not committed.
#[tokio::test]
async fn the_state_has_new_members_as_soon_as_their_entry_is_acknowledged() {
    let node = Node::follower().await;
    node.ask(append(1, Some(id(1, 2)), vec![members(id(1, 3), 4)])).await.unwrap();
    let newest = node.raft.with_raft_state(|state| *state.membership_state.effective().log_id());
    assert_eq!(newest.await.unwrap(), Some(id(1, 3)));
}

/// `announce` drops requests, and `syncs` adds some. So openraft gets fewer or more answers than it has requests.
#[tokio::test]
async fn a_leader_counts_the_entry_that_an_answer_names_and_not_the_answers() {
    let mut node = Node::leader().await;
    let first = node.propose();
    let earlier = node.receive_entries().await;
    earlier.acknowledge();
    timeout(DEADLINE, first).await.unwrap().unwrap().unwrap();

    let mut second = node.propose();
    let later = node.receive_entries().await;
    for _ in 0..3 {
        earlier.acknowledge();
    }
    timeout(MOMENT, &mut second).await.unwrap_err();

    later.acknowledge();
    timeout(DEADLINE, second).await.unwrap().unwrap().unwrap();
}

/// A leader that was paused finds old answers in its connections, while another node may lead.
#[tokio::test]
async fn only_the_answer_to_a_later_request_confirms_a_read() {
    let mut node = Node::leader().await;
    node.propose();
    let first = node.receive_entries().await;
    node.propose();
    let second = node.receive_entries().await;

    let raft = node.raft.clone();
    let mut read = tokio::spawn(async move { raft.ensure_linearizable(ReadPolicy::ReadIndex).await });
    let heartbeat = node.receive().await;
    // The notice of this commit is newer than the read, and ends at the same entry as the second request.
    first.acknowledge();
    assert_eq!(node.receive().await.last(), second.last());
    second.acknowledge();
    second.acknowledge();
    timeout(MOMENT, &mut read).await.unwrap_err();

    heartbeat.acknowledge();
    drop(heartbeat);
    timeout(DEADLINE, read).await.unwrap().unwrap().unwrap();
}

/// The proposer reports `ForwardToLeader` as "not committed". But another node may still commit an entry that was sent.
#[tokio::test]
async fn a_proposal_is_forwarded_only_if_it_was_never_appended() {
    let mut node = Node::leader().await;
    let proposal = node.propose();
    let sent = node.receive_entries().await;
    node.ask(append(9, sent.request.prev_log_id, vec![blank(id(9, 2))])).await.unwrap();
    let replaced = timeout(DEADLINE, proposal).await.unwrap().unwrap().unwrap_err();
    assert!(matches!(replaced, RaftError::APIError(ClientWriteError::LogEntryDiscarded(_))), "{replaced}");

    let refused = node.propose().await.unwrap().unwrap_err();
    assert!(matches!(refused, RaftError::APIError(ClientWriteError::ForwardToLeader(_))), "{refused}");
    assert_eq!(node.raft.metrics().borrow_watched().last_log_index, Some(2));
}

/// It may have sent an entry that its disk lost. In the same term, another entry would get the same log ID.
#[tokio::test]
async fn a_restarted_leader_appends_nothing_in_its_old_term() {
    let before = Node::leader().await;
    let disk = before.disk.clone();
    before.raft.shutdown().await.unwrap();
    drop(before);

    let node = Node::open(disk).await;
    timeout(DEADLINE, node.propose()).await.unwrap().unwrap().unwrap_err();
    assert!(!node.raft.is_leader());
}
