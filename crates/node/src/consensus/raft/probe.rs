//! Tries addresses before a membership change, and asks other nodes to try them.
//!
//! Each probe opens a new connection. An open one would hide a firewall rule that is newer than it.

use crate::consensus::membership::Report;
use crate::consensus::raft::PeerAsker;
use crate::consensus::raft::network::lazy_channel;
use futures::future::join_all;
use interlock_proto::v1::membership_client::MembershipClient;
use interlock_proto::{raft as proto, v1};
use std::error::Error;
use std::time::Duration;
use tonic::{Code, Status};

/// Longest time for one probe. A dead voter costs this time, and an operator's client waits 2.5 s for a step.
const PROBE_TIMEOUT: Duration = Duration::from_millis(1500);

impl PeerAsker {
    /// Asks the node at `address` to run the probes.
    pub(crate) async fn report_of(&self, node_id: u64, address: &str, probes: &[proto::Probe]) -> Report {
        let results = if node_id == self.peers.local.node_id {
            Ok(self.probe(probes).await)
        } else {
            within(PROBE_TIMEOUT * 2, self.introduce(node_id, address, probes)).await
        };
        let result = |result: proto::ProbeResult| if result.answered { Ok(()) } else { Err(result.error) };
        match results {
            Ok(results) => Report::Results(results.into_iter().map(result).collect()),
            Err(error) => Report::Unreachable(error),
        }
    }

    /// Runs the probes from this node.
    pub(crate) async fn probe(&self, probes: &[proto::Probe]) -> Vec<proto::ProbeResult> {
        let results = probes.iter().map(|probe| async {
            let error = within(PROBE_TIMEOUT, self.probe_one(probe)).await.err();
            proto::ProbeResult { answered: error.is_none(), error: error.unwrap_or_default() }
        });
        join_all(results).await
    }

    async fn probe_one(&self, probe: &proto::Probe) -> Result<(), Status> {
        let (node_id, address) = (probe.node_id, probe.address.as_str());
        if probe.is_client_address {
            return self.check_client_address(node_id, address).await;
        }
        if probe.is_new && self.peers.addresses.resolve(node_id, address) != address {
            return Err(Status::failed_precondition("a [[peer_override]] replaces this address"));
        }
        self.introduce(node_id, address, &[]).await.map(drop)
    }

    /// TLS checks the ID of the node. The node checks the cluster, and both check the data of the other.
    async fn introduce(
        &self,
        node_id: u64,
        address: &str,
        probes: &[proto::Probe],
    ) -> Result<Vec<proto::ProbeResult>, Status> {
        let mut client = self.client(node_id, address, PROBE_TIMEOUT)?;
        let request =
            proto::IntroduceRequest { sender: Some(self.peers.sender(node_id)), probes: probes.to_vec() };
        let answer = self.peers.answer(client.introduce(request).await)?;
        self.peers.accept_presence(node_id, answer.presence.as_ref())?;
        Ok(answer.results)
    }

    async fn check_client_address(&self, node_id: u64, address: &str) -> Result<(), Status> {
        let channel = lazy_channel(&self.tls, node_id, address, PROBE_TIMEOUT)?;
        let answer = MembershipClient::new(channel).members(v1::MembersRequest { local: true }).await?;
        if answer.get_ref().cluster_id != self.peers.local.cluster.0 {
            return Err(Status::failed_precondition("the node there belongs to another cluster"));
        }
        Ok(())
    }
}

/// Limits the time of a call. The error is the cause, as text for the operator.
async fn within<T>(limit: Duration, call: impl Future<Output = Result<T, Status>>) -> Result<T, String> {
    let answer =
        tokio::time::timeout(limit, call).await.map_err(|_| format!("no answer within {limit:?}"))?;
    answer.map_err(|status| match std::iter::successors(status.source(), |&error| error.source()).last() {
        Some(cause) => cause.to_string(),
        None if status.code() == Code::Unimplemented => "this is another port of the node".to_owned(),
        None => status.message().to_owned(),
    })
}
