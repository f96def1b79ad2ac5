//! Asks a peer for its audit chain value at one log index. It alternates between the channel for votes and the channel
//! for log entries, which keeps both open. The leader also answers with its current alarms.

use crate::failover::{Alarms, Findings};
use crate::raft::{Lane, PeerNetwork, with_timeout};
use interlock_core::AuditChain;
use interlock_core::events::{self, AlarmRecord};
use interlock_health::incident::Alarm;
use interlock_health::{Kind, Problem, Severity, Subject, one_line};
use interlock_proto::{key_id, raft as proto};
use interlock_store::{GuardNode, StoredMembership, codec};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};
use tonic::Status;

/// Longest wait for one answer.
const TIMEOUT: Duration = Duration::from_millis(1000);

pub(crate) struct ChainAsker {
    network: PeerNetwork,
    findings: Arc<Findings>,
    by_log_lane: AtomicBool,
}

impl ChainAsker {
    pub(crate) fn new(network: PeerNetwork, findings: Arc<Findings>) -> Self {
        Self { network, findings, by_log_lane: AtomicBool::default() }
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
        self.findings.alarms.hear_answer(&answer);
        let problems = answer.problems.iter().filter_map(|problem| {
            let (severity, kind) = (Severity::from_name(&problem.severity), Kind::from_label(&problem.kind)?);
            Some(Problem::new(severity, kind, &Subject::Node(target), one_line(&problem.text)))
        });
        self.findings.peers.lock().insert(target, (one_line(&answer.region), problems.collect()));
        let chain = answer.chain.as_deref().map(codec::decode_chain).transpose();
        chain.map_err(|error| Status::invalid_argument(format!("field chain: {error}")))
    }
}

impl Alarms {
    /// Stores the alarms in an answer of the leader. Answers of other nodes have no list.
    fn hear_answer(&self, answer: &proto::ChainAnswer) {
        if let Some(proto::LeaderAlarms { alarms }) = &answer.alarms {
            self.hear(alarms.iter().filter_map(heard_alarm).collect());
        }
    }
}

/// An older leader says only that it has an alarm. `None`: this release does not know its kind.
fn heard_alarm(alarm: &proto::LeaderAlarm) -> Option<AlarmRecord> {
    if let Some(record) = events::from_bytes(&alarm.record) {
        return Some(record);
    }
    let (key, kind) = (key_id(&alarm.key_id).ok()?, Kind::from_label(&alarm.kind)?);
    let severity = if kind.is_listed() { Severity::Critical } else { kind.severity().max(Severity::Warning) };
    let problem = Problem::new(severity, kind, &Subject::Cluster, "raised by the leader before this one");
    Some(AlarmRecord { is_delivered: true, ..Alarm::of(&problem, alarm.raised_at_ms).to_record((key, kind)) })
}

#[cfg(test)]
mod tests {
    use super::*;
    use interlock_core::{KeyId, KeyName};

    /// What a node inherits after these answers. Each has the labels of the leader's alarms, or is from a follower.
    fn inherited(answers: &[Option<Vec<&str>>]) -> Vec<(KeyId, Kind, Option<u64>)> {
        let alarm = |kind: &&str| proto::LeaderAlarm {
            key_id: vec![7; 32],
            kind: (*kind).to_owned(),
            raised_at_ms: Some(5),
            record: Vec::new(),
        };
        let known = Alarms::default();
        for kinds in answers {
            let alarms =
                kinds.as_ref().map(|kinds| proto::LeaderAlarms { alarms: kinds.iter().map(alarm).collect() });
            known.hear_answer(&proto::ChainAnswer { alarms, ..proto::ChainAnswer::default() });
        }
        known.lead(|_| KeyName::parse("val").ok());
        known.take_over(None, Instant::now());
        known.list().0.into_iter().map(|(key, kind, alarm)| (key, kind, alarm.raised_at_ms)).collect()
    }

    #[test]
    fn each_list_of_the_leader_replaces_the_alarms_even_if_it_is_empty() {
        let first = || Some(vec!["no_candidate"]);
        let only = |kind| [(KeyId([7; 32]), kind, Some(5))];
        assert_eq!(inherited(&[first(), Some(vec![])]), []);
        assert_eq!(inherited(&[first(), None]), only(Kind::NoCandidate));
        for kind in crate::failover::DETECTED_KINDS {
            assert_eq!(inherited(&[first(), Some(vec!["of_a_later_release", kind.label()])]), only(kind));
        }
    }
}
