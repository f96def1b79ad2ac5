//! Runs the trials of the signers of each key. Each key has its own task.

use super::ms;
use crate::placement::{Executor, View};
use crate::sessions::witnessed::Witnesses;
use crate::sessions::{KEYS_AT_ONCE, KeyHealth, Session};
use futures::future::join_all;
use interlock_core::{Holder, KeyId, KeyRecord, KeyState};
use interlock_health::{Fault, Part, REPORT_KEYS_MAX, STALLS_KEPT};
use interlock_planner::lease::{Measured, NodeLead, SignerTime, Stall, Trial};
use interlock_planner::times::{ANSWER_MAX, KEY_TRIAL_PAUSE, MEASURE_AGAIN, ROUTINE};
use interlock_proto::v1::{self, TrialResult};
use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Instant;
use tokio::sync::Notify;
use tokio::task::JoinSet;
use tokio::time::{interval_at, sleep, timeout};
use tracing::debug;

#[derive(Clone)]
pub(crate) struct KeyTrials {
    pub(crate) witnesses: Arc<Witnesses>,
    pub(crate) executor: Arc<Executor>,
}

impl KeyTrials {
    pub(super) async fn watch(&self) -> Infallible {
        let sessions = &self.executor.sessions;
        let mut due: BTreeSet<KeyId> =
            sessions.read(|table| table.values().flat_map(Session::late_keys).collect());
        due.extend(self.inherited_suspects());
        let mut routine = interval_at((Instant::now() + ROUTINE).into(), ROUTINE);
        let mut last_routine = None;
        let mut tasks = JoinSet::new();
        let mut wakers: BTreeMap<KeyId, Arc<Notify>> = BTreeMap::new();
        loop {
            for key in due.into_iter().filter(|key| self.leased(*key).is_some()) {
                let waker = wakers.entry(key).or_insert_with(|| {
                    let waker = Arc::<Notify>::default();
                    tasks.spawn(self.clone().watch_key(key, Arc::clone(&waker)));
                    waker
                });
                waker.notify_one();
            }
            due = tokio::select! {
                suspects = sessions.trials.suspects() => suspects,
                _ = routine.tick() => {
                    last_routine = self.key_after(last_routine).or_else(|| self.key_after(None));
                    last_routine.into_iter().collect()
                }
            };
        }
    }

    /// At most as many keys as a process takes trials at once.
    fn inherited_suspects(&self) -> Vec<KeyId> {
        let memories = self.executor.findings.memories.lock();
        let suspects = memories.iter().filter(|(_, memory)| memory.may_have_slow_signer());
        suspects.map(|(key, _)| *key).take(REPORT_KEYS_MAX).collect()
    }

    /// The next key with a holder, or else the last one that was read.
    fn key_after(&self, after: Option<KeyId>) -> Option<KeyId> {
        self.executor.cluster.state.read(|applied| {
            let some = || applied.state.keys_after(after).take(KEYS_AT_ONCE);
            some().find(|(_, record)| record.holder.is_some()).or_else(|| some().last()).map(|(key, _)| key)
        })
    }

    /// The record of a key whose holder signs with approvals.
    fn leased(&self, key: KeyId) -> Option<KeyRecord> {
        let record = self.executor.cluster.state.read(|applied| applied.state.key(key).cloned())?;
        let is_leased = !record.policy.shared && record.policy.lease_ttl_ms.is_none();
        (is_leased && record.state == KeyState::Active).then_some(record)
    }

    async fn watch_key(self, key: KeyId, waker: Arc<Notify>) {
        loop {
            waker.notified().await;
            let mut pause = KEY_TRIAL_PAUSE;
            while let Some(record) = self.leased(key) {
                let mut trial = self.measure(key, &record).await;
                // Among the many trials of a key that is always late, one finds a difference by chance.
                if pause >= MEASURE_AGAIN && trial.as_ref().is_some_and(Trial::has_faster_standby) {
                    trial = self.measure(key, &record).await;
                }
                let has_finding = self.record(key, trial);
                if !has_finding && !self.is_late(key) && self.not_included(key, 0).is_none() {
                    break;
                }

                sleep(KEY_TRIAL_PAUSE).await;
                let wait = if has_finding { pause.min(MEASURE_AGAIN) } else { pause };
                pause = match timeout(wait - KEY_TRIAL_PAUSE, waker.notified()).await {
                    Ok(()) => KEY_TRIAL_PAUSE,
                    Err(_) => ROUTINE.min(pause * 2),
                };
            }
        }
    }

    /// Returns whether health names a part because of this trial.
    fn record(&self, key: KeyId, trial: Option<Trial>) -> bool {
        let Executor { findings, sessions, .. } = &*self.executor;
        let slow_parts = trial.as_ref().map(Trial::slow_parts).unwrap_or_default();
        let has_finding = findings.slow_parts.lock().record(Some(key), slow_parts, Instant::now());

        if let Some(trial) = trial {
            self.record_congestion(&trial);
            findings.memories.lock().entry(key).or_default().record_trial(trial);
            sessions.check_again(key);
        }
        has_finding
    }

    fn is_late(&self, key: KeyId) -> bool {
        self.executor
            .sessions
            .read(|table| table.values().any(|it| it.closed_at.is_none() && reports_late(it, key)))
    }

    fn not_included(&self, key: KeyId, from_height: u64) -> Option<(usize, usize)> {
        self.witnesses.lock().get(&key)?.not_included(from_height)
    }

    /// Starts trials for all leases of a process that has become congested. Only the holder of a generic key knows that
    /// it is late, and its report would take the slow way.
    fn record_congestion(&self, times: &Trial) {
        let sessions = &self.executor.sessions;
        let is_late = times.all().any(SignerTime::is_late);
        for signer in times.all() {
            if signer.has_answered() {
                sessions.set_congested(&signer.process, false);
            } else if is_late && sessions.set_congested(&signer.process, true) {
                self.leases_of(&signer.process).into_iter().for_each(|key| sessions.trials.suspect(key));
            }
        }
    }

    /// Reads at most as many keys as a process takes trials at once.
    fn leases_of(&self, process: &Holder) -> Vec<KeyId> {
        let mut keys: Vec<KeyId> = self.executor.sessions.read(|table| {
            let keys = table.get(process).into_iter().flat_map(|session| session.keys.keys());
            keys.take(REPORT_KEYS_MAX).copied().collect()
        });
        keys.retain(|key| self.leased(*key).is_some_and(|record| record.holder.as_ref() == Some(process)));
        keys
    }

    /// `None`: the holder cannot take a trial. If it is dead or not healthy, the failure detector replaces it.
    async fn measure(&self, key: KeyId, record: &KeyRecord) -> Option<Trial> {
        if self.is_late(key) {
            self.executor.findings.cluster_may_be_slow.notify_one();
        }

        let holder = record.holder.as_ref()?;
        let signers = self.executor.view(|view| signers_of(&view, key, record, holder))?;
        let began = Instant::now();
        let ask = |signer: SignerTime| async move {
            let result = self.executor.sessions.trials.ask(&signer.process, key, record.epoch);
            let Ok(Ok(measured)) = timeout(ANSWER_MAX, result).await else { return signer };
            SignerTime {
                round_trip: began.elapsed().saturating_sub(ms(measured.took_ms)),
                measured: measured_of(&measured),
                ..signer
            }
        };
        let read = async {
            match timeout(ANSWER_MAX, self.executor.cluster.linearizable()).await {
                Ok(Ok(())) => began.elapsed(),
                _ => ANSWER_MAX,
            }
        };
        let (mut others, cluster) = tokio::join!(join_all(signers.into_iter().map(ask)), read);
        for SignerTime { process, round_trip, node, measured, .. } in &others {
            debug!(target: "interlock::trial", key = %record.name, %process, ?round_trip, ?cluster, ?node, ?measured, "trial");
        }

        let mut holder = others.remove(others.iter().position(|signer| signer.process == *holder)?);
        let has_share = |view: View<'_>| {
            Some(view.sessions.get(&holder.process)?.report.keys.get(&key)?.shares.is_some())
        };
        let is_split = self.executor.view(has_share) == Some(true);

        for signer in others.iter_mut().chain([&mut holder]) {
            let memory = self.executor.cluster.leadership.memory();
            // The key store of a split key is the other signers.
            signer
                .measured
                .stalls
                .retain(|stall| !(memory.explains(stall) || (is_split && stall.part == Part::KeyStore)));
        }

        let not_included = holder.measured.on_time_since.and_then(|height| self.not_included(key, height));
        Some(Trial {
            epoch: record.epoch,
            began,
            ended: Instant::now(),
            holder,
            others,
            cluster,
            is_split,
            not_included,
        })
    }
}

fn measured_of(result: &TrialResult) -> Measured {
    Measured {
        sync: ms(result.sync_ms),
        signature: ms(result.signature_ms),
        block_time: result.block_ms.map(ms),
        late_wait: result.late_wait_ms.map(ms),
        longest_wait: ms(result.longest_wait_ms),
        on_time_since: result.on_time_since,
        stalls: result.stalls.iter().take(STALLS_KEPT).filter_map(stall_of).collect(),
    }
}

/// A part is blamed if it took at least half of the time.
fn stall_of(wire: &v1::Stall) -> Option<Stall> {
    let (part, takes_ms) = if wire.sync_ms >= wire.took_ms / 2 {
        (Part::Disk, wire.sync_ms)
    } else if wire.signature_ms >= wire.took_ms / 2 {
        (Part::KeyStore, wire.signature_ms)
    } else {
        (Part::RoundTrip, wire.took_ms - wire.signature_ms)
    };
    Some(Stall {
        at: Instant::now().checked_sub(ms(wire.ago_ms))?,
        takes: ms(takes_ms),
        part,
        is_late: wire.late,
    })
}

fn reports_late(session: &Session, key: KeyId) -> bool {
    session.report.keys.get(&key).is_some_and(|report| report.is_late)
}

/// Whether a slow disk can be the reason why a key is not healthy. Such a disk exceeds its timeout only now and then.
/// It must be measured all the time, or no problem lasts long enough for the webhook.
fn may_be_its_disk(session: &Session, key: KeyId) -> bool {
    let Some(report) = session.report.keys.get(&key) else { return true };
    match report.fault {
        None => true,
        // A share waits for the sync of its watermark.
        Some(Fault::KeyStore) => report.shares.is_some(),
        Some(Fault::Watermark | Fault::NoPrivateKey) => false,
    }
}

/// The processes of a key that take trials. Each has the times of one that does
/// not answer. `None`: the holder is not among them, or not healthy.
fn signers_of(view: &View<'_>, key: KeyId, record: &KeyRecord, holder: &Holder) -> Option<Vec<SignerTime>> {
    let processes: Vec<(&Holder, &Session, &KeyHealth)> = (record.signers.iter())
        .flat_map(|signer| view.processes(signer))
        .filter_map(|(process, session)| Some((process, session, session.keys.get(&key)?)))
        .filter(|(_, session, health)| {
            session.report.takes_trials && (health.fit || may_be_its_disk(session, key))
        })
        .collect();
    let (_, _, of_holder) =
        *processes.iter().find(|(process, _, health)| *process == holder && health.fit)?;

    let unanswered = |(process, session, health): (&Holder, &Session, &KeyHealth)| SignerTime {
        process: process.clone(),
        round_trip: ANSWER_MAX,
        measured: Measured::default(),
        seems_late: reports_late(session, key) || session.is_congested,
        node: NodeLead::of(health, of_holder, view.now),
    };
    Some(processes.into_iter().map(unanswered).collect())
}
