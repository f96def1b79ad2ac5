//! Records the times in which the cluster had no leader, for the causes in reports. Only the next leader can do that.

use crate::common::wall_clock::unix_ms;
use crate::consensus::cluster::Cluster;
use crate::consensus::proposer::{ProposeError, Proposer};
use interlock_core::events::{AlarmRecord, Note};
use interlock_health::incident::{Alarm, AlarmId};
use interlock_health::{Kind, Problem, Subject};
use interlock_proto::millis;
use interlock_store::Roster;
use std::time::Instant;

/// An election takes less.
const RECORDED_FROM_MS: u64 = 5_000;

/// What a guard node sends while it reaches no leader. No log has this alarm.
pub(super) fn alarm_of(node: u64, raised_at_ms: Option<u64>) -> (AlarmId, Alarm) {
    let text = "it reaches no leader: if the other guard nodes have none either, no key signs";
    let subject = Subject::Node(node);
    ((subject.id(), Kind::NoLeader), Alarm::of(&Problem::of(Kind::NoLeader, &subject, text), raised_at_ms))
}

/// The alarms that these guard nodes may have sent after they lost their majority. A single node sends none.
pub fn alarms_of_lost_cluster(roster: &Roster) -> Vec<AlarmRecord> {
    let members = roster.members.iter().filter(|members| members.len() > 1).flatten();
    let alarms = members.map(|member| alarm_of(member.id, None));
    alarms.map(|(id, alarm)| alarm.to_record(id)).collect()
}

/// When the cluster last had a leader, as far as this node knows.
pub(super) struct LastLeader {
    started_at: Instant,
    /// The time of the newest entry. It counts until this process has seen a leader.
    logged_ms: Option<u64>,
    seen_at: Option<Instant>,
}

impl LastLeader {
    pub(super) fn new(cluster: &Cluster) -> Self {
        Self { started_at: Instant::now(), logged_ms: newest_entry_ms(cluster), seen_at: None }
    }

    /// Call this often while this node does not lead.
    pub(super) async fn follow(&mut self, cluster: &Cluster) {
        let logged_ms = newest_entry_ms(cluster);
        if !cluster.raft.is_leader() {
            self.logged_ms = logged_ms;
        }

        // Raft counts its own start as a message from the old leader. And this node may just have been elected.
        let is_another_node = |leader| leader != cluster.local.node_id;
        if self.started_at.elapsed() > cluster.leader_patience
            && cluster.present_leader().await.is_some_and(is_another_node)
        {
            self.seen_at = Some(Instant::now());
        }
    }

    /// Call this often while it leads. The trail gets an alarm together with its end, so no receiver gets a message.
    pub(super) async fn lead(&mut self, proposer: &Proposer) -> Result<(), ProposeError> {
        if let Some(since_ms) = self.leaderless_since_ms() {
            let problem = Problem::of(Kind::NoLeader, &Subject::Cluster, "it had no leader");
            let open = Alarm::of(&problem, Some(since_ms)).to_record((Subject::Cluster.id(), Kind::NoLeader));
            let ended = AlarmRecord { is_open: false, ..open.clone() };
            proposer.note(vec![Note::Alarm(Box::new(open)), Note::Alarm(Box::new(ended))]).await?;
        }
        self.seen_at = Some(Instant::now());
        Ok(())
    }

    /// `None`: that time is too short, or unknown.
    fn leaderless_since_ms(&self) -> Option<u64> {
        let now_ms = unix_ms()?;
        let lasted_ms = match self.seen_at {
            Some(at) => millis(at.elapsed()),
            None => now_ms.saturating_sub(self.logged_ms?),
        };
        (lasted_ms >= RECORDED_FROM_MS).then(|| now_ms.saturating_sub(lasted_ms))
    }
}

/// `None`: this cluster has logged no time yet. A restore has an event of its own.
fn newest_entry_ms(cluster: &Cluster) -> Option<u64> {
    cluster.state.read(|applied| {
        let outline = &applied.state.trail()?.outline;
        (!outline.log_indexes.is_empty()).then_some(outline.unix_ms)
    })
}
