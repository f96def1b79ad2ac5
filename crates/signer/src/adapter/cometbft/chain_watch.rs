//! Asks the validator nodes of a key about their chain once a second, if their RPC address is configured.
//!
//! If a node does not answer, or is on another chain, its state is unknown. Unknown never counts as "caught up". It
//! does not count as disconnected either: the signing connection of the node shows that.

use super::rpc::{CometNode, NodeStatus};
use crate::config::KeyConfig;
use crate::health::{ChainHealth, KeyBoard};
use interlock_core::{ChainId, KeyName, NodeName};
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::{Instant, MissedTickBehavior, interval, timeout_at};

/// How often the nodes are asked.
const INTERVAL: Duration = Duration::from_secs(1);
/// Time limit for their answers.
const ANSWER_TIMEOUT: Duration = Duration::from_millis(900);

/// One node to ask.
#[derive(Debug)]
struct WatchedNode {
    name: NodeName,
    /// An error says why the node cannot be asked.
    node: Result<Arc<CometNode>, String>,
    /// At most one request.
    running: JoinSet<Result<NodeStatus, String>>,
}

impl WatchedNode {
    /// Sends a request, unless the last one is still running. `false`: it is running, and its answer would be too old.
    fn ask(&mut self) -> bool {
        while self.running.try_join_next().is_some() {}
        let is_free = self.running.is_empty();
        if is_free {
            let node = self.node.clone();
            self.running.spawn(async move { node?.status().await });
        }
        is_free
    }

    async fn answer(&mut self, until: Instant) -> Result<NodeStatus, String> {
        match timeout_at(until, self.running.join_next()).await {
            Ok(Some(Ok(answer))) => answer,
            Ok(_) => Err("the question was dropped".to_owned()),
            Err(_) => Err(timeout_text()),
        }
    }
}

fn timeout_text() -> String {
    "timeout".to_owned()
}

/// The nodes of one key that can be asked.
#[derive(Debug)]
pub(crate) struct ChainWatch {
    key: KeyName,
    chain_id: ChainId,
    nodes: Vec<WatchedNode>,
    board: KeyBoard,
    has_warned: bool,
}

impl ChainWatch {
    /// `None` when no node of the key has an RPC address.
    pub(crate) fn new(config: &KeyConfig, board: KeyBoard) -> Option<Self> {
        let nodes: Vec<WatchedNode> = config
            .nodes
            .iter()
            .filter_map(|node| {
                let asked = CometNode::at(node.rpc_address.as_deref()?).map(Arc::new);
                Some(WatchedNode { name: node.name.clone(), node: asked, running: JoinSet::new() })
            })
            .collect();
        let (key, chain_id) = (config.name.clone(), config.chain_id.clone());
        (!nodes.is_empty()).then_some(Self { key, chain_id, nodes, board, has_warned: false })
    }

    /// Asks until its task is aborted.
    pub(crate) async fn run(mut self) {
        let mut ticks = interval(INTERVAL);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            ticks.tick().await;
            let statuses = self.ask_all().await;
            self.board.chain(combined(&statuses));
        }
    }

    async fn ask_all(&mut self) -> Vec<NodeStatus> {
        let until = Instant::now() + ANSWER_TIMEOUT;
        let were_asked: Vec<bool> = self.nodes.iter_mut().map(WatchedNode::ask).collect();
        let (mut statuses, mut failure) = (Vec::new(), None);
        for (watched, was_asked) in self.nodes.iter_mut().zip(were_asked) {
            let answer = if was_asked { watched.answer(until).await } else { Err(timeout_text()) };
            let node = watched.name.clone();
            match answer {
                Ok(status) if status.head.chain_id == self.chain_id.as_str() => statuses.push(status),
                Ok(status) => {
                    failure = Some((node, format!("it belongs to chain {:?}", status.head.chain_id)))
                }
                Err(problem) => failure = Some((node, problem)),
            }
        }
        match &failure {
            Some((node, problem)) if !self.has_warned => {
                tracing::warn!(key = %self.key, %node, "cannot read the height of the validator node: {problem}");
            }
            _ => {}
        }
        self.has_warned = failure.is_some();
        statuses
    }
}

/// Combines the states of all nodes. If no state is known, the result says nothing.
fn combined(statuses: &[NodeStatus]) -> ChainHealth {
    ChainHealth {
        catching_up: !statuses.is_empty() && statuses.iter().all(|status| status.catching_up),
        height: statuses.iter().map(|status| status.head.height).max(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::comet_rpc::Head;

    fn status(height: u64, catching_up: bool) -> NodeStatus {
        NodeStatus { head: Head { chain_id: "c-1".into(), height }, catching_up }
    }

    #[test]
    fn one_node_that_keeps_up_is_enough_and_silence_says_nothing() {
        let health = |catching_up, height| ChainHealth { catching_up, height };
        assert_eq!(combined(&[]), health(false, None));
        assert_eq!(combined(&[status(5, true)]), health(true, Some(5)));
        assert_eq!(combined(&[status(5, true), status(9, false)]), health(false, Some(9)));
        assert_eq!(combined(&[status(5, true), status(9, true)]), health(true, Some(9)));
        assert_eq!(combined(&[status(9, false), status(5, true)]), health(false, Some(9)));
    }

    /// The node of this watch cannot be asked, so only an earlier request can answer.
    #[tokio::test(start_paused = true)]
    async fn the_answer_to_an_earlier_request_is_too_old_and_the_node_is_asked_again() {
        for delay in [Duration::ZERO, ANSWER_TIMEOUT / 2] {
            let mut running = JoinSet::new();
            running.spawn(async move {
                tokio::time::sleep(delay).await;
                Ok(status(5, false))
            });
            let node = WatchedNode { name: "node".parse().unwrap(), node: Err("absent".to_owned()), running };
            let mut watch = ChainWatch {
                key: "val".parse().unwrap(),
                chain_id: "c-1".parse().unwrap(),
                nodes: vec![node],
                board: crate::health::boards(&[interlock_core::KeyId([1; 32])], &Default::default())
                    .0
                    .remove(0),
                has_warned: false,
            };
            tokio::time::sleep(Duration::from_millis(10)).await;
            assert_eq!(watch.ask_all().await, [], "{delay:?}");
            tokio::time::sleep(INTERVAL).await;
            assert!(watch.nodes[0].ask(), "{delay:?}");
        }
    }
}
