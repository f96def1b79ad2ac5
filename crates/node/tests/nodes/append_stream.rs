//! Streams of appends between nodes: which callers may open one, and what each message must contain.

use crate::support::Cluster;
use interlock_proto::raft::{self, raft_client::RaftClient};
use interlock_proto::{Identity, Role};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Code, Status};

/// What the node at `index` answers to these messages on one stream.
async fn answers(
    cluster: &Cluster,
    index: usize,
    caller: &Identity,
    messages: Vec<raft::AppendRequest>,
) -> Result<Vec<raft::AppendResponse>, Status> {
    let (requests, stream) = mpsc::channel(messages.len().max(1));
    for message in messages {
        requests.send(message).await.unwrap();
    }
    drop(requests);
    let mut peer = RaftClient::new(cluster.peer_channel(index, caller));
    let mut answers = peer.append_stream(ReceiverStream::new(stream)).await?.into_inner();
    let mut all = Vec::new();
    while let Some(answer) = answers.message().await? {
        all.push(answer);
    }
    Ok(all)
}

/// A message with a correct sender and target. These tests never get as far as the check of its data.
fn message(cluster: &Cluster) -> raft::AppendRequest {
    let sender = raft::Sender {
        cluster_id: cluster.id.0.to_vec(),
        node_id: 1,
        target: 2,
        founders: interlock_node::founders_digest([1, 2, 3]),
        ..Default::default()
    };
    let vote = Some(raft::Vote { term: 1_000_000, node_id: 1, committed: true });
    raft::AppendRequest { sender: Some(sender), vote, ..Default::default() }
}

/// The status that ends the stream. There must be no answer before it.
async fn refusal(cluster: &Cluster, caller: &Identity, message: raft::AppendRequest) -> Status {
    answers(cluster, 1, caller, vec![message]).await.expect_err("a refusal")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_message_of_a_stream_is_checked_as_one_that_comes_alone() {
    let cluster = Cluster::running().await;
    // A node that is not admitted refuses every stream. A node that follows a leader was admitted.
    cluster.leader().await;
    let node = Identity::node(1);
    let with = |change: fn(&mut raft::Sender)| {
        let mut message = message(&cluster);
        message.sender.as_mut().map(change).unwrap();
        message
    };
    let other_cluster = refusal(&cluster, &node, with(|sender| sender.cluster_id[0] ^= 1)).await;
    assert_eq!(other_cluster.code(), Code::FailedPrecondition, "{other_cluster}");
    let other_target = refusal(&cluster, &node, with(|sender| sender.target = 3)).await;
    assert_eq!(other_target.code(), Code::FailedPrecondition, "{other_target}");
    let other_name = refusal(&cluster, &node, with(|sender| sender.node_id = 3)).await;
    assert_eq!(other_name.code(), Code::PermissionDenied, "{other_name}");
    let no_data = refusal(&cluster, &node, message(&cluster)).await;
    assert_eq!(no_data.code(), Code::InvalidArgument, "{no_data}");
    let nobody = raft::AppendRequest { sender: None, ..message(&cluster) };
    assert_eq!(refusal(&cluster, &node, nobody).await.code(), Code::InvalidArgument);
    // Each of these messages has a later term, but none of them has changed the leader.
    cluster.leader().await;
    let status =
        cluster.operator(1).node_status(interlock_proto::v1::NodeStatusRequest::default()).await.unwrap();
    assert!(status.into_inner().term < 1_000_000);
}

/// A voter lost its disk and was formatted again. Every message from it contains this new data, so openraft must not
/// see it. The voter never mentions the refusal, and that must not help it.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_a_peer_with_other_data_says_does_not_reach_consensus() {
    let cluster = Cluster::running().await;
    cluster.leader().await;
    let mut message = message(&cluster);
    let at = Some(raft::Mark { term: 1_000_000, node_id: 1, committed: true, next_index: 1 });
    let presence = raft::Presence { incarnation: vec![0xee; 16], run: 1, opened: at, flushed: at };
    message.sender.as_mut().unwrap().presence = Some(presence);
    let status = refusal(&cluster, &Identity::node(1), message).await;
    assert_eq!(status.code(), Code::FailedPrecondition, "{status}");
    assert!(status.message().contains("lost its data"), "{status}");
    cluster.leader().await;
    let status =
        cluster.operator(1).node_status(interlock_proto::v1::NodeStatusRequest::default()).await.unwrap();
    assert!(status.into_inner().term < 1_000_000);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_nodes_open_a_stream_of_appends() {
    let cluster = Cluster::running().await;
    for role in [Role::Signer, Role::Operator] {
        let caller = Identity::new("alpha", role).unwrap();
        let status = answers(&cluster, 1, &caller, Vec::new()).await.expect_err("a refusal");
        assert_eq!(status.code(), Code::PermissionDenied, "{status}");
    }
}
