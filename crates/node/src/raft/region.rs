//! Asks voters for their region, and for how many keys they have sessions. This helps to move leadership near the lease
//! holders.

use crate::raft::CONNECT_TIMEOUT;
use crate::raft::network::lazy_client;
use crate::raft::peers::Peers;
use interlock_proto::raft as proto;
use interlock_store::GuardNode;
use interlock_tls::TlsMaterial;
use std::sync::Arc;
use std::time::Duration;
use tonic::{Request, Response, Status};

/// Longest wait for the answer of one voter.
const ANSWER_TIMEOUT: Duration = Duration::from_millis(1000);

pub(crate) struct RegionAsker {
    tls: TlsMaterial,
    peers: Arc<Peers>,
}

impl RegionAsker {
    pub(crate) fn new(tls: TlsMaterial, peers: Arc<Peers>) -> Self {
        Self { tls, peers }
    }

    /// Returns the region of a node. Empty: its configuration has none.
    pub(crate) async fn ask(&self, node_id: u64, node: &GuardNode) -> Result<String, Status> {
        self.answer(node_id, node).await.map(|answer| answer.region)
    }

    /// Returns for how many keys a node has a session with a signer that could sign.
    pub(crate) async fn heard_keys(&self, node_id: u64, node: &GuardNode) -> Result<u64, Status> {
        let heard = self.answer(node_id, node).await?.heard_keys;
        heard.ok_or_else(|| Status::unimplemented("its release does not count them"))
    }

    async fn answer(&self, node_id: u64, node: &GuardNode) -> Result<proto::RegionResponse, Status> {
        let address = self.peers.addresses.resolve(node_id, &node.peer_address);
        let mut client =
            lazy_client(&self.tls, node_id, address, CONNECT_TIMEOUT).map_err(Status::invalid_argument)?;
        let mut request = Request::new(proto::RegionRequest { sender: Some(self.peers.sender(node_id)) });
        request.set_timeout(ANSWER_TIMEOUT);
        let asked = tokio::time::timeout(ANSWER_TIMEOUT, client.region(request)).await;
        let answered = asked.map_err(|_| Status::deadline_exceeded("no answer in time"))?;
        let answer = answered
            .map(Response::into_inner)
            .inspect_err(|status| self.peers.stop_if_answer_refuses(status))?;
        self.peers.accept_presence(node_id, answer.presence.as_ref())?;
        Ok(answer)
    }
}
