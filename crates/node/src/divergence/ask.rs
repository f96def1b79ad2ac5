//! Asks a peer for its audit chain value at one log index. It alternates between the channel for votes and the channel
//! for log entries, which keeps both open. The leader also answers with its current alarms.

use crate::failover::{AlarmKind, Findings, HeardAlarm};
use crate::metrics::Metrics;
use crate::raft::{Lane, Lanes, Peers};
use interlock_core::AuditChain;
use interlock_proto::{key_id, raft as proto};
use interlock_store::{GuardNode, StoredMembership, codec};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};
use tonic::{Request, Response, Status};

/// Longest wait for one answer.
const TIMEOUT: Duration = Duration::from_millis(1000);

pub(crate) struct ChainAsker {
    lanes: Lanes,
    peers: Arc<Peers>,
    metrics: Arc<Metrics>,
    findings: Arc<Findings>,
    by_log_lane: AtomicBool,
}

impl ChainAsker {
    pub(crate) fn new(
        lanes: Lanes,
        peers: Arc<Peers>,
        metrics: Arc<Metrics>,
        findings: Arc<Findings>,
    ) -> Self {
        Self { lanes, peers, metrics, findings, by_log_lane: AtomicBool::default() }
    }

    /// Makes the next questions use the other channel.
    pub(crate) fn change_lane(&self) {
        self.by_log_lane.fetch_xor(true, Ordering::Relaxed);
    }

    /// Asks for the peer's value after the entry at `log_index`. `None`: the peer does not know it. The request also
    /// contains the current members, in case the peer missed a membership change.
    ///
    /// # Errors
    /// If the peer does not answer, or if its certificate or data are not those of the member with this ID.
    pub(crate) async fn ask(
        &self,
        target: u64,
        node: &GuardNode,
        members: &StoredMembership,
        log_index: u64,
        ours: AuditChain,
    ) -> Result<Option<AuditChain>, Status> {
        let lane = if self.by_log_lane.load(Ordering::Relaxed) { Lane::Log } else { Lane::Talk };
        let mut client = self.lanes.client(lane, target, &node.peer_address)?;
        let sender = Some(self.peers.sender(target));
        let members = Some(codec::encode_stored_membership(members));
        let question = proto::ChainQuestion { sender, log_index, chain: ours.as_bytes().to_vec(), members };
        let mut request = Request::new(question);
        request.set_timeout(TIMEOUT);
        let asked_at = Instant::now();
        let answer = client.compare_chain(request).await;
        let answer = answer.map(Response::into_inner).inspect_err(|status| self.peers.obey_answer(status))?;
        self.metrics.round_trip(target, asked_at.elapsed());
        self.peers.hear(target, answer.presence.as_ref())?;
        if let Some(proto::LeaderAlarms { alarms }) = &answer.alarms {
            self.findings.alarms.hear(alarms.iter().filter_map(heard_alarm).collect());
        }
        let chain = answer.chain.as_deref().map(codec::decode_chain).transpose();
        chain.map_err(|error| Status::invalid_argument(format!("field chain: {error}")))
    }
}

/// Returns `None` for a kind of alarm that only a later release knows.
fn heard_alarm(alarm: &proto::LeaderAlarm) -> Option<HeardAlarm> {
    let (key, kind) = (key_id(&alarm.key_id).ok()?, AlarmKind::from_label(&alarm.kind)?);
    Some(HeardAlarm { key, kind, raised_at_ms: alarm.raised_at_ms })
}
