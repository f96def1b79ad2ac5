//! Runs the trials of the signers of each key, and moves its lease. Each key has its own task.
//!
//! Invariant: no fence is lifted here. Identity leases are left alone, and a lease with a reserved window moves only
//! after its drain.

use super::key_times::{KeyTimes, NodeLead, SignerTime};
use super::moves::{Move, Moves};
use super::{ANSWER_MAX, ROUTINE, ms};
use crate::failover::detector::View;
use crate::failover::drain::{Drains, given_back};
use crate::failover::{AUTOMATIC, Cause};
use crate::health::Monitor;
use crate::health::slow_parts::MEASURE_AGAIN;
use crate::proposer::Proposer;
use crate::sessions::{KEYS_AT_ONCE, KeyHealth, Session};
use futures::future::join_all;
use interlock_core::{Action, Command, Grounds, Holder, KeyId, KeyRecord, KeyState, Reason, Verdict};
use interlock_health::{Fault, REPORT_KEYS_MAX};
use interlock_proto::v1::{DrainOutcome, TrialResult};
use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::Notify;
use tokio::task::JoinSet;
use tokio::time::{interval_at, sleep, timeout};
use tracing::{debug, info, warn};

/// Pause after the first trial of a late key. It doubles up to [`ROUTINE`] while trials find no faster signer.
const FIRST_PAUSE: Duration = Duration::from_millis(200);

#[derive(Clone)]
pub(crate) struct KeyTrials {
    pub(crate) health: Arc<Monitor>,
    pub(crate) proposer: Proposer,
    pub(crate) drains: Arc<Drains>,
}

/// The result of one trial.
struct Tried {
    chosen: Option<Move>,
    /// Its votes are late, or not included.
    is_troubled: bool,
    /// Health names a part because of this trial.
    has_finding: bool,
}

impl KeyTrials {
    pub(super) async fn watch(&self) -> Infallible {
        let sessions = &self.health.sessions;
        let mut due: BTreeSet<KeyId> =
            sessions.read(|table| table.values().flat_map(Session::late_keys).collect());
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

    /// The next key with a holder, or else the last one that was read.
    fn key_after(&self, after: Option<KeyId>) -> Option<KeyId> {
        self.health.cluster.state.read(|applied| {
            let some = || applied.state.keys_after(after).take(KEYS_AT_ONCE);
            some().find(|(_, record)| record.holder.is_some()).or_else(|| some().last()).map(|(key, _)| key)
        })
    }

    /// The record of a key whose holder signs with approvals.
    fn leased(&self, key: KeyId) -> Option<KeyRecord> {
        let record = self.health.cluster.state.read(|applied| applied.state.key(key).cloned())?;
        let is_leased = !record.policy.shared && record.policy.lease_ttl_ms.is_none();
        (is_leased && record.state == KeyState::Active).then_some(record)
    }

    async fn watch_key(self, key: KeyId, waker: Arc<Notify>) {
        let mut moves = Moves::default();
        loop {
            waker.notified().await;
            let mut pause = FIRST_PAUSE;
            while let Some(record) = self.leased(key) {
                let began = Instant::now();
                let Tried { mut chosen, is_troubled, has_finding } =
                    self.try_key(key, &record, &mut moves).await;
                // Among the many trials of a key that is always late, one finds a difference by chance.
                if chosen.is_some() && pause >= MEASURE_AGAIN {
                    chosen = self.try_key(key, &record, &mut moves).await.chosen;
                }
                if let Some((chosen, from)) = chosen.zip(record.holder.as_ref())
                    && self.may_move(key, &record, &chosen.to)
                {
                    // An attempt counts too, so that no chain node can cause drains without end.
                    if self.health.settings.backoff_ms > 0 || chosen.cause == Cause::NotIncluded {
                        moves.record(from.signer.clone(), chosen.cause, began);
                    }
                    self.move_lease((key, &record), from, chosen, began).await;
                }
                if !is_troubled && !has_finding {
                    break;
                }

                sleep(FIRST_PAUSE).await;
                let wait = if has_finding { pause.min(MEASURE_AGAIN) } else { pause };
                pause = match timeout(wait - FIRST_PAUSE, waker.notified()).await {
                    Ok(()) => FIRST_PAUSE,
                    Err(_) => ROUTINE.min(pause * 2),
                };
            }
        }
    }

    async fn try_key(&self, key: KeyId, record: &KeyRecord, moves: &mut Moves) -> Tried {
        let Monitor { memory, findings, sessions, .. } = &*self.health;
        let is_late = |session: &Session| session.closed_at.is_none() && reports_late(session, key);
        let has_late_reports = || sessions.read(|table| table.values().any(is_late));
        if has_late_reports() {
            findings.cluster_may_be_slow.notify_one();
        }
        let times = self.measure(key, record).await;
        if let Some(times) = &times {
            self.record_congestion(times);
        }

        let not_included = |from_height| memory.witnesses.lock().get(&key)?.not_included(from_height);
        let slow_parts = times.as_ref().map(KeyTimes::slow_parts).unwrap_or_default();
        let has_finding = memory.slow_parts.lock().record(Some(key), slow_parts, Instant::now());
        let chosen = times.and_then(|times| {
            moves.choose(&times, times.holder.measured.on_time_since.and_then(not_included), Instant::now())
        });
        Tried { chosen, is_troubled: has_late_reports() || not_included(0).is_some(), has_finding }
    }

    /// Starts trials for all leases of a process that has become congested. Only the holder of a generic key knows that
    /// it is late, and its report would take the slow way.
    fn record_congestion(&self, times: &KeyTimes) {
        let sessions = &self.health.sessions;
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
        let mut keys: Vec<KeyId> = self.health.sessions.read(|table| {
            let keys = table.get(process).into_iter().flat_map(|session| session.keys.keys());
            keys.take(REPORT_KEYS_MAX).copied().collect()
        });
        keys.retain(|key| self.leased(*key).is_some_and(|record| record.holder.as_ref() == Some(process)));
        keys
    }

    /// `None`: the holder cannot take a trial. If it is dead or not healthy, the failure detector replaces it.
    async fn measure(&self, key: KeyId, record: &KeyRecord) -> Option<KeyTimes> {
        let holder = record.holder.as_ref()?;
        let signers = self.view(|view| signers_of(view, key, record, holder))?;
        let began = Instant::now();
        let ask = |signer: SignerTime| async move {
            let result = self.health.sessions.trials.ask(&signer.process, key, record.epoch);
            let Ok(Ok(measured)) = timeout(ANSWER_MAX, result).await else { return signer };
            SignerTime {
                round_trip: began.elapsed().saturating_sub(ms(measured.took_ms)),
                measured,
                ..signer
            }
        };
        let read = async {
            match timeout(ANSWER_MAX, self.health.cluster.linearizable()).await {
                Ok(Ok(())) => began.elapsed(),
                _ => ANSWER_MAX,
            }
        };
        let (mut others, cluster) = tokio::join!(join_all(signers.into_iter().map(ask)), read);
        for SignerTime { process, round_trip, node, measured, .. } in &others {
            debug!(target: "interlock::trial", key = %record.name, %process, ?round_trip, ?cluster, ?node, ?measured, "trial");
        }

        let holder = others.remove(others.iter().position(|signer| signer.process == *holder)?);
        let has_share = |view: &View<'_>| {
            Some(view.sessions.get(&holder.process)?.report.keys.get(&key)?.shares.is_some())
        };
        let is_split = self.view(has_share) == Some(true);
        Some(KeyTimes { holder, others, cluster, is_split })
    }

    fn view<T>(&self, read: impl FnOnce(&View<'_>) -> T) -> T {
        let Monitor { cluster, sessions, settings, .. } = &*self.health;
        let in_maintenance =
            cluster.state.read(|applied| applied.state.book().settings().in_maintenance().to_vec());
        let now = Instant::now();
        sessions.read(|sessions| read(&View { sessions, settings, in_maintenance, now, watching_since: now }))
    }

    /// Whether the lease is still the one that was tried, automatic failover is not paused, and the standby is ready.
    fn may_move(&self, key: KeyId, tried: &KeyRecord, to: &Holder) -> bool {
        let Monitor { cluster, settings, .. } = &*self.health;
        let Some(record) = self.leased(key).filter(|record| record.epoch == tried.epoch) else {
            return false;
        };
        let is_all_paused =
            cluster.state.read(|applied| applied.state.book().settings().automation_paused().is_some());
        let is_ready = self.view(|view| {
            view.ready_process(key, &record, &to.signer, None).is_some_and(|(process, _)| process == to)
        });
        settings.replaces_slow_holders() && !is_all_paused && record.automation_paused.is_none() && is_ready
    }

    async fn move_lease(
        &self,
        (key, record): (KeyId, &KeyRecord),
        from: &Holder,
        chosen: Move,
        began: Instant,
    ) {
        let Move { to, cause, detail, is_urgent } = chosen;
        let Monitor { cluster, findings, .. } = &*self.health;
        let Ok(moving) = self.drains.begin(key, "automatic failover", &to) else { return };

        let has_window = record.window_height.is_some() || record.policy.window_heights > 0;
        if !is_urgent || has_window {
            let drained = moving.drain(from, record.epoch, given_back(&cluster.state, key, from)).await;
            let has_finished = matches!(drained, DrainOutcome::Finished | DrainOutcome::GaveBack);
            let must_finish = has_window || cause == Cause::NotIncluded;
            if (must_finish && !has_finished) || !self.may_move(key, record, &to) {
                return warn!(key = %record.name, %to, %cause, detail, ?drained, "lease not moved");
            }
        }

        let reason = Reason::lossy(&format!("{AUTOMATIC}{cause}: {detail}"));
        let grounds =
            cluster.state.read(|applied| applied.state.book().settings().grounds(Grounds::Automatic));
        let action = Action::Handover { expected_epoch: record.epoch, to: to.clone(), reason, grounds };
        match self.proposer.propose(Command { cluster: cluster.local.cluster, key, action }).await {
            Ok(Verdict::Granted(grant)) => {
                findings.counts.moved(cause, began.elapsed());
                info!(%key, %from, %to, epoch = %grant.epoch, %cause, detail, "lease moved");
            }
            Ok(verdict) => info!(%key, rule = %verdict.rule(), "lease not moved"),
            Err(error) => warn!(%key, %to, %cause, %error, "lease not moved yet"),
        }
    }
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

/// The processes of a key that take trials, in the order in which they get a lease. Each has the times of one that does
/// not answer. `None`: the holder is not among them, or not healthy.
fn signers_of(view: &View<'_>, key: KeyId, record: &KeyRecord, holder: &Holder) -> Option<Vec<SignerTime>> {
    let mut processes: Vec<(&Holder, &Session, &KeyHealth)> = (record.signers.iter())
        .flat_map(|signer| view.processes(signer))
        .filter_map(|(process, session)| Some((process, session, session.keys.get(&key)?)))
        .filter(|(_, session, health)| {
            session.report.takes_trials && (health.fit || may_be_its_disk(session, key))
        })
        .collect();
    processes.sort_by_key(|(_, session, _)| view.region_rank(session));
    let (_, _, of_holder) =
        *processes.iter().find(|(process, _, health)| *process == holder && health.fit)?;

    let unanswered = |(process, session, health): (&Holder, &Session, &KeyHealth)| SignerTime {
        process: process.clone(),
        round_trip: ANSWER_MAX,
        measured: TrialResult::default(),
        seems_late: reports_late(session, key) || session.is_congested,
        is_ready: view
            .ready_process(key, record, &process.signer, None)
            .is_some_and(|(ready, _)| ready == process),
        node: node_lead(health, of_holder, view.now).unwrap_or(NodeLead::Unknown),
    };
    Some(processes.into_iter().map(unanswered).collect())
}

fn node_lead(standby: &KeyHealth, holder: &KeyHealth, now: Instant) -> Option<NodeLead> {
    let (standby_at, holder_at) = (standby.height_at?, holder.height_at?);
    Some(match standby.asked?.height.checked_sub(holder.asked?.height)? {
        0 if standby_at <= holder_at => NodeLead::Ahead(holder_at - standby_at),
        0 => NodeLead::Behind(standby_at - holder_at),
        1 => NodeLead::Ahead(now - standby_at),
        _ => NodeLead::Ahead(ANSWER_MAX),
    })
}
