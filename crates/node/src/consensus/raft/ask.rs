//! Rare questions to peers, each on a new connection. `probe` has those before a membership change.

use crate::consensus::raft::network::{is_connection_broken, lazy_client};
use crate::consensus::raft::peers::Peers;
use crate::consensus::raft::{CONNECT_TIMEOUT, with_timeout};
use futures::future::join_all;
use interlock_core::book::RULES_NEWEST;
use interlock_host::Stream;
use interlock_proto::raft as proto;
use interlock_proto::raft::raft_client::RaftClient;
use interlock_store::GuardNode;
use interlock_tls::{TlsMaterial, host_and_port};
use std::sync::Arc;
use std::time::Duration;
use tonic::transport::Channel;
use tonic::{Response, Status};

/// Longest wait for the answer of one voter.
const ANSWER_TIMEOUT: Duration = Duration::from_millis(1000);
/// TCP can repeat a lost packet three times within this time.
const PADDED_TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Clone)]
pub(crate) struct PeerAsker {
    pub(crate) tls: TlsMaterial,
    pub(crate) peers: Arc<Peers>,
}

/// A voter that did not answer.
pub(crate) struct SilentVoter {
    pub(crate) node_id: u64,
    pub(crate) why: String,
}

/// Longest wait for a page of the event trail.
const PAGE_TIMEOUT: Duration = Duration::from_secs(5);

/// A connection for pages of the event trail. It delays no entry of the log.
pub(crate) struct PageSource {
    peers: Arc<Peers>,
    node_id: u64,
    client: RaftClient<Channel>,
}

impl PageSource {
    pub(crate) async fn ask(&mut self, index: Option<u64>) -> Result<proto::EventPageResponse, Status> {
        let question = proto::EventPageRequest { sender: Some(self.peers.sender(self.node_id)), index };
        let answer = tokio::time::timeout(PAGE_TIMEOUT, self.client.event_page(question)).await;
        let answer =
            self.peers.answer(answer.map_err(|_| Status::deadline_exceeded("no answer in time"))?)?;
        self.peers.accept_presence(self.node_id, answer.presence.as_ref())?;
        Ok(answer)
    }
}

impl PeerAsker {
    pub(crate) fn page_source(&self, node_id: u64, node: &GuardNode) -> Result<PageSource, Status> {
        let client = self.client(node_id, &node.peer_address, CONNECT_TIMEOUT)?;
        Ok(PageSource { peers: Arc::clone(&self.peers), node_id, client })
    }

    /// Returns the region of a node (empty: none is configured), and for how many keys it has a signer that could sign.
    pub(crate) async fn region(
        &self,
        node_id: u64,
        node: &GuardNode,
    ) -> Result<proto::RegionResponse, Status> {
        let mut client = self.client(node_id, &node.peer_address, CONNECT_TIMEOUT)?;
        let question = proto::RegionRequest { sender: Some(self.peers.sender(node_id)) };
        let answer = self.answer(client.region(with_timeout(question, ANSWER_TIMEOUT))).await?;
        self.peers.accept_presence(node_id, answer.presence.as_ref())?;
        Ok(answer)
    }

    /// Returns the newest rule version that each of these voters knows, with its node ID. The version is raised only if
    /// every voter knows it, because a voter must stop if it reads an unknown command.
    pub(crate) async fn rules(&self, voters: &[(u64, GuardNode)]) -> Result<Vec<(u64, u32)>, SilentVoter> {
        let answers = voters.iter().map(|&(node_id, ref node)| async move {
            let is_own = node_id == self.peers.local.node_id;
            let newest = if is_own { Ok(RULES_NEWEST) } else { self.rules_of(node_id, node).await };
            Ok((node_id, newest.map_err(|status| SilentVoter { node_id, why: status.message().to_owned() })?))
        });
        join_all(answers).await.into_iter().collect()
    }

    pub(crate) async fn rules_of(&self, node_id: u64, node: &GuardNode) -> Result<u32, Status> {
        let mut client = self.client(node_id, &node.peer_address, CONNECT_TIMEOUT)?;
        let question =
            proto::KnownRulesRequest { sender: Some(self.peers.sender(node_id)), padding: Vec::new() };
        let answer = self.answer(client.known_rules(with_timeout(question, ANSWER_TIMEOUT))).await?;
        self.peers.accept_presence(node_id, answer.presence.as_ref())?;
        Ok(answer.newest)
    }

    /// Whether a question gets an answer, but the same question with this padding then gets none. `None`: the first
    /// one failed too.
    pub(crate) async fn loses_padded(&self, node_id: u64, node: &GuardNode, bytes: usize) -> Option<bool> {
        let mut client = self.client(node_id, &node.peer_address, PADDED_TIMEOUT).ok()?;
        let mut is_answered = async |padding| {
            let question = proto::KnownRulesRequest { sender: Some(self.peers.sender(node_id)), padding };
            matches!(tokio::time::timeout(PADDED_TIMEOUT, client.known_rules(question)).await, Ok(Ok(_)))
        };

        if !is_answered(Vec::new()).await {
            return None;
        }
        Some(!is_answered(vec![0; bytes]).await)
    }

    /// Whether the machine of the node accepts a TCP connection in time. That needs no work of its process.
    pub(crate) async fn machine_accepts(&self, node_id: u64, node: &GuardNode, limit: Duration) -> bool {
        let address = self.peers.addresses.resolve(node_id, &node.peer_address);
        let Some((host, port)) = host_and_port(address) else { return false };
        matches!(tokio::time::timeout(limit, Stream::connect_to_verify(host, port, limit)).await, Ok(Ok(_)))
    }

    /// Whether a new connection to the node fails. A node that is only slow, or that refuses the question, still runs.
    pub(crate) async fn cannot_connect(&self, node_id: u64, node: &GuardNode) -> bool {
        self.rules_of(node_id, node).await.is_err_and(|status| is_connection_broken(&status))
    }

    pub(super) fn client(
        &self,
        node_id: u64,
        address: &str,
        patience: Duration,
    ) -> Result<RaftClient<Channel>, Status> {
        lazy_client(&self.tls, node_id, self.peers.addresses.resolve(node_id, address), patience)
    }

    async fn answer<T>(&self, call: impl Future<Output = Result<Response<T>, Status>>) -> Result<T, Status> {
        let answer = tokio::time::timeout(ANSWER_TIMEOUT, call).await;
        self.peers.answer(answer.map_err(|_| Status::deadline_exceeded("no answer in time"))?)
    }
}
