//! A running node writes down what it knows of its peers, and stops if they reject its data.

use super::{RunningNode, StopError};
use crate::test_nodes::{eventually, nodes};
use futures::FutureExt as _;
use interlock_proto::raft::{Mark, Presence};
use std::path::Path;

/// Lets a known peer report a longer log. Returns a check whether the list of peers on disk has changed since.
fn hear_of_progress(node: &RunningNode, dir: &Path) -> impl Fn() -> bool + use<> {
    let hear = |next_index| {
        let mark = Some(Mark { next_index, ..Mark::default() });
        let presence = Presence { incarnation: vec![7; 16], run: 1, opened: mark, flushed: mark };
        node.network.peers.accept_presence(2, Some(&presence)).unwrap();
    };
    let file = dir.join("node-1/peers");
    hear(1);
    let before = std::fs::read(&file).unwrap();
    hear(2);
    move || std::fs::read(&file).unwrap() != before
}

#[tokio::test]
async fn the_progress_of_a_peer_is_written_while_the_node_runs() {
    let (mut nodes, dir) = nodes(1).await;
    let is_written = hear_of_progress(&nodes[0], dir.path());
    eventually("a new list of peers", async || is_written().then_some(())).await;
    nodes.remove(0).shutdown().await;
}

#[tokio::test]
async fn the_progress_of_a_peer_is_written_when_the_node_stops() {
    let (mut nodes, dir) = nodes(1).await;
    let is_written = hear_of_progress(&nodes[0], dir.path());
    nodes.remove(0).shutdown().await;
    assert!(is_written());
}

#[tokio::test]
async fn a_node_whose_data_was_rejected_stops() {
    let (mut nodes, _dir) = nodes(1).await;
    let mut node = nodes.remove(0);
    node.network.peers.admission.refuse("an older disk");
    assert!(matches!(node.stopped().now_or_never(), Some(Err(StopError::Refused(_)))));
    node.shutdown().await;
}
