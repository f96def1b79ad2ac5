//! Keeps the log equal to what the leader knows: alarms, blocks, standings, certificates and revocations. It compares
//! the two, so a failed entry needs no retry of its own.

use super::leaderless::LastLeader;
use crate::alarms::health::Monitor;
use crate::consensus::proposer::{ProposeError, Proposer};
use interlock_core::Reason;
use interlock_core::events::{AlarmRecord, Note, TrailHead, UsedCertificate};
use interlock_health::Kind;
use interlock_proto::{Identity, Role};
use std::sync::Arc;
use std::time::{Duration, Instant};

const ALARMS_EVERY: Duration = Duration::from_millis(250);
/// The strip of blocks on a follower is at most this old.
const BLOCKS_EVERY: Duration = Duration::from_secs(2);
/// So many of the largest notes fit into one entry.
const NOTES_MAX: usize = 80;
const WEEK_SECONDS: i64 = 7 * 86_400;

pub(crate) struct Recorder {
    pub(crate) health: Arc<Monitor>,
    pub(crate) proposer: Proposer,
}

impl Recorder {
    /// Never returns. The type of its result is that of other tasks, which say why they ended.
    pub(crate) async fn run(self) -> String {
        let Monitor { cluster, alarms, witnesses, .. } = &*self.health;
        let mut blocks_at = Instant::now();
        let mut last_leader = LastLeader::new(cluster);
        loop {
            tokio::time::sleep(ALARMS_EVERY).await;
            if cluster.leader_with_quorum() != Some(cluster.local.node_id) {
                alarms.set_logged(self.logged_alarms().unwrap_or_default());
                if !cluster.raft.is_leader() {
                    witnesses.lock().values_mut().for_each(|key| key.forget_chain());
                    self.health.sessions.key_files.forget();
                    self.health.admission.certificates.lock().retain(|owner, _| !is_client(owner));
                }
                last_leader.follow(cluster).await;
                continue;
            }
            if alarms.must_take_over() && !self.take_over().await {
                continue;
            }

            if let Err(error) = last_leader.lead(&self.proposer).await {
                tracing::debug!(%error, "the time without a leader is not recorded yet");
            }

            let with_blocks = blocks_at.elapsed() >= BLOCKS_EVERY;
            if with_blocks {
                blocks_at = Instant::now();
            }
            if let Err(error) = self.record(with_blocks).await {
                tracing::debug!(%error, "notes for the event trail are not committed yet");
            }
        }
    }

    /// `None`: the event trail has not begun. Its first entry has no notes.
    fn logged_alarms(&self) -> Option<Vec<AlarmRecord>> {
        self.health
            .cluster
            .state
            .read(|applied| Some(applied.state.trail()?.alarms.values().cloned().collect()))
    }

    /// Returns false if no majority confirms this leader.
    async fn take_over(&self) -> bool {
        let Monitor { cluster, alarms, witnesses, .. } = &*self.health;
        if cluster.linearizable().await.is_err() {
            return false;
        }
        alarms.take_over(self.logged_alarms().unwrap_or_default(), Instant::now());

        // No witness reports a copy again that has stopped. An operator must still answer it.
        for (key, text) in alarms.texts(Kind::ForeignSignature) {
            if let Some(record) = cluster.state.read(|applied| applied.state.key(key).cloned()) {
                witnesses.lock().entry(key).or_default().add_finding(
                    &record,
                    text,
                    record.version,
                    Instant::now(),
                );
            }
        }
        true
    }

    async fn record(&self, with_blocks: bool) -> Result<(), ProposeError> {
        let Monitor { cluster, alarms, witnesses, .. } = &*self.health;
        let Some(logged) = self.logged_alarms() else { return self.proposer.note(Vec::new()).await };
        let mut notes: Vec<Note> =
            alarms.unlogged(&logged).into_iter().map(|it| Note::Alarm(Box::new(it))).collect();
        if with_blocks {
            cluster.state.read(|applied| {
                notes.extend(applied.state.trail().into_iter().flat_map(|it| self.unlogged(it)))
            });
        }

        for notes in notes.chunks(NOTES_MAX) {
            self.proposer.note(notes.to_vec()).await?;
            for note in notes {
                if let Note::Blocks(key, blocks) = note {
                    witnesses.lock().entry(*key).or_default().set_recorded(blocks);
                }
            }
        }
        Ok(())
    }

    /// Nodes and signers report their own certificates. One that is issued for a single task needs no warning.
    fn certificates(&self, trail: &TrailHead) -> Vec<Note> {
        let now = (trail.outline.unix_ms / 1000).cast_signed();
        let matters =
            |it: &UsedCertificate| it.until - it.from > WEEK_SECONDS && now < it.until + WEEK_SECONDS;
        let ended = trail.certificates.iter().filter(|(_, it)| !matters(it));
        let mut notes: Vec<Note> = ended.map(|(owner, _)| Note::Certificate(owner.clone(), None)).collect();

        self.health.admission.certificates.lock().retain(|owner, used| {
            let name = Reason::lossy(&owner.to_string());
            let is_new = is_client(owner) && matters(used) && trail.certificates.get(&name) != Some(used);
            notes.extend(is_new.then(|| Note::Certificate(name, Some(used.clone()))));
            is_new || !is_client(owner)
        });
        notes
    }

    fn unlogged(&self, trail: &TrailHead) -> Vec<Note> {
        let lists = self.health.tls.revocation_lists().borrow().clone();
        let serials = lists.iter().flat_map(|list| &list.serials).map(|serial| Reason::lossy(serial));
        let mut notes: Vec<Note> =
            serials.filter(|serial| !trail.revoked.contains(serial)).map(Note::Revoked).collect();

        notes.extend(self.certificates(trail));
        for (key, witnessed) in self.health.witnesses.lock().iter_mut() {
            let logged = trail.chains.get(key).and_then(|chain| chain.standing);
            let standing = witnessed.standing(Instant::now()).filter(|standing| Some(*standing) != logged);
            notes.extend(standing.map(|standing| Note::Standing(*key, standing)));
            notes.extend(
                Some(witnessed.unrecorded()).filter(|it| !it.is_empty()).map(|it| Note::Blocks(*key, it)),
            );
            let gap_blocks = witnessed.take_gap_blocks();
            if !gap_blocks.is_empty() {
                notes.push(Note::GapBlocks(*key, gap_blocks));
            }
        }
        // The witnesses are in a hash map, and a simulation must repeat itself.
        notes.sort_by_cached_key(interlock_core::events::to_bytes);
        notes
    }
}

fn is_client(owner: &Identity) -> bool {
    !matches!(owner.role, Role::Node | Role::Signer)
}
