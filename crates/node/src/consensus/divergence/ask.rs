//! Asks a peer for its audit chain value at one log index. It alternates between the channel for votes and the channel
//! for log entries, which keeps both open. The answer also has the region and the problems of the peer.

use crate::consensus::raft::{Lane, PeerHealth, PeerNetwork, with_timeout};
use interlock_core::AuditChain;
use interlock_health::{Kind, Problem, Severity, Subject, one_line};
use interlock_proto::raft as proto;
use interlock_store::{GuardNode, StoredMembership, codec};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};
use tonic::Status;

/// Longest wait for one answer.
const TIMEOUT: Duration = Duration::from_millis(1000);

pub(crate) struct ChainAsker {
    network: PeerNetwork,
    by_log_lane: AtomicBool,
}

impl ChainAsker {
    pub(crate) fn new(network: PeerNetwork) -> Self {
        Self { network, by_log_lane: AtomicBool::default() }
    }

    /// Makes the next questions use the other channel.
    pub(crate) fn change_lane(&self) {
        self.by_log_lane.fetch_xor(true, Ordering::Relaxed);
    }

    /// Asks for the peer's value after the entry at `log_index`. `None`: the peer does not know it. The request also
    /// contains the current members, in case the peer missed a membership change.
    pub(crate) async fn ask(
        &self,
        target: u64,
        node: &GuardNode,
        members: &StoredMembership,
        log_index: u64,
        ours: AuditChain,
    ) -> Result<Option<AuditChain>, Status> {
        let PeerNetwork { lanes, peers, metrics } = &self.network;
        let lane = if self.by_log_lane.load(Ordering::Relaxed) { Lane::Log } else { Lane::Talk };
        let address = peers.addresses.resolve(target, &node.peer_address);
        let mut client = lanes.client(lane, target, address)?;
        let sender = Some(peers.sender(target));
        let members = Some(codec::encode_stored_membership(members));
        let question = proto::ChainQuestion { sender, log_index, chain: ours.as_bytes().to_vec(), members };
        let asked_at = Instant::now();
        let answer = peers.answer(client.compare_chain(with_timeout(question, TIMEOUT)).await)?;
        metrics.round_trip(target, asked_at.elapsed(), answer.disk_error.as_deref().map(one_line));
        peers.accept_presence(target, answer.presence.as_ref())?;
        self.network.dial(target, node).check_release(answer.presence.as_ref()).await?;
        let problems = answer.problems.iter().filter_map(|problem| {
            let (severity, kind) = (Severity::from_name(&problem.severity), Kind::from_label(&problem.kind)?);
            Some(Problem::new(severity, kind, &Subject::Node(target), one_line(&problem.text)))
        });
        let health = PeerHealth { region: one_line(&answer.region), problems: problems.collect() };
        peers.health.lock().insert(target, health);
        let chain = answer.chain.as_deref().map(codec::decode_chain).transpose();
        chain.map_err(|error| Status::invalid_argument(format!("field chain: {error}")))
    }
}
