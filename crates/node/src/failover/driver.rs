//! Runs the failure detector on the leader, and proposes the failovers that it decides.

use crate::cluster::Cluster;
use crate::config::Failover;
use crate::failover::AlarmKind;
use crate::failover::Findings;
use crate::failover::cause::Cause;
use crate::failover::commit_wait::CommitWait;
use crate::failover::drain::Drains;
use crate::failover::outcome::{Event, FailedMoves, log_moves, log_stuck_keys};
use crate::failover::overrun::{Freeze, ReportedSignature, confirm};
use crate::failover::seek::Seeker;
use crate::failover::signer_health::{DuplicateSigner, LeaseMove, StuckKey};
use crate::failover::tick::{Decisions, Detector, TickInput, give_way};
use crate::leadership::hears_majority;
use crate::proposer::{Proposer, not_proposed};
use crate::sessions::{KEYS_AT_ONCE, Sessions};
use interlock_core::{Command, Grounds, Verdict};
use interlock_health::REPORT_KEYS_MAX;
use interlock_store::{AppliedEntry, Subscription};
use openraft::Instant as _;
use openraft::async_runtime::WatchReceiver as _;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::{broadcast, mpsc};
use tokio::task::JoinSet;
use tracing::{error, warn};

/// Shortest pause between two ticks. Changes that arrive close together are handled in one tick.
const SPACING: Duration = Duration::from_millis(2);
/// Longest wait for a linearizable read, which is needed to check a reported signature.
const READ_TIMEOUT: Duration = Duration::from_secs(2);

pub(crate) struct Driver {
    pub(crate) cluster: Arc<Cluster>,
    pub(crate) sessions: Arc<Sessions>,
    pub(crate) proposer: Proposer,
    pub(crate) findings: Arc<Findings>,
    /// Planned failovers by operators. The failure detector ignores their keys.
    pub(crate) drains: Arc<Drains>,
    pub(crate) seeker: Arc<Seeker>,
}

/// Runs until its task is aborted.
pub(crate) async fn run(driver: Driver, settings: Failover) -> String {
    let (events, mut results) = mpsc::unbounded_channel();
    let applied = driver.cluster.state.subscribe();
    let detector = Detector::new(settings, Instant::now());
    let (seeking, failed_moves) = (JoinSet::new(), FailedMoves::default());
    let mut running = Running {
        driver: Arc::new(driver),
        applied,
        events,
        detector,
        seeking,
        failed_moves,
        commit_wait: CommitWait::default(),
    };
    let mut consensus = running.driver.cluster.roles.clone();
    loop {
        let last_tick = Instant::now();
        let next_tick = running.detector.next_tick(&running.driver.sessions, last_tick);
        tokio::select! {
            () = running.driver.sessions.changed() => {}
            // A new leader looks immediately.
            Ok(()) = consensus.changed() => {}
            Some(event) = results.recv() => running.handle(event, Instant::now()).await,
            () = tokio::time::sleep_until(next_tick.into()) => {}
        }
        if last_tick.elapsed() < SPACING {
            tokio::time::sleep_until((last_tick + SPACING).into()).await;
        }
        let now = Instant::now();
        while let Ok(event) = results.try_recv() {
            running.handle(event, now).await;
        }
        running.driver.proposer.identity().look();
        running.tick(now).await;
    }
}

struct Running {
    driver: Arc<Driver>,
    applied: Subscription<Arc<AppliedEntry>>,
    events: mpsc::UnboundedSender<Event>,
    detector: Detector,
    /// Searches for a node that more signers can reach. At most one task, which ends with the driver.
    seeking: JoinSet<()>,
    failed_moves: FailedMoves,
    commit_wait: CommitWait,
}

impl Running {
    async fn tick(&mut self, now: Instant) {
        let (is_complete, is_leader) = (self.read_applied(now), self.driver.cluster.raft.is_leader());
        if !is_leader {
            self.failed_moves = FailedMoves::default();
        }
        let commits_in_time = !is_leader || self.check_commits(now);
        let driver = &self.driver;
        // If this is still unknown, the first answers are on their way.
        let has_majority =
            hears_majority(&driver.cluster.raft.metrics().borrow_watched(), driver.cluster.leader_patience);
        let input = TickInput {
            sessions: &driver.sessions,
            state: &driver.cluster.state,
            drains: &driver.drains,
            identity: Some(driver.proposer.identity()),
            alarms: &driver.findings.alarms,
            is_leader,
            hears_majority: has_majority.unwrap_or(true) && commits_in_time,
            is_complete,
        };
        let Decisions { checked, transfer_leadership, seek_signers } = self.detector.tick(&input, now).await;
        if transfer_leadership {
            self.transfer_leadership();
        }
        if seek_signers {
            self.seek_signers();
        }
        self.raise_no_standby(checked.stuck_keys, now);
        self.raise_duplicates(checked.duplicates, now);
        checked.reported.into_iter().for_each(|reported| self.check_reported(reported));
        if !checked.lease_moves.is_empty() {
            self.move_leases(checked.lease_moves);
        }
    }

    /// Whether this leader commits fast enough to blame a holder for an unsigned position. At the first sign of a
    /// delay, it asks for a trial of the guard nodes.
    fn check_commits(&mut self, now: Instant) -> bool {
        let raft = &self.driver.cluster.raft;
        let (appended, applied, answered_at) = {
            let metrics = raft.metrics();
            let metrics = metrics.borrow_watched();
            (metrics.last_log_index, metrics.last_applied.map(|at| at.index), metrics.last_quorum_acked)
        };
        let sync_wait = self.driver.seeker.asker.peers.flushed.sync_wait().unwrap_or_default();
        let waited = self.commit_wait.look(appended, applied, now).max(sync_wait);

        let lease = Duration::from_millis(raft.config().election_timeout_max);
        if waited > lease || answered_at.is_some_and(|at| at.elapsed() > lease) {
            self.driver.findings.cluster_may_be_slow.notify_one();
        }
        waited * 3 <= Duration::from_millis(self.detector.settings.stalled_ms)
    }

    /// Processes the entries that were applied since the last tick. Returns false if some were missed.
    fn read_applied(&mut self, now: Instant) -> bool {
        let mut complete = true;
        loop {
            match self.applied.try_recv() {
                Ok(entry) => {
                    for (command, verdict) in entry.batch.commands().iter().zip(&entry.verdicts.0) {
                        self.detector.health.applied(&self.detector.settings, command, verdict, now);
                        self.driver.findings.note_denial(command, verdict);
                    }
                }
                Err(broadcast::error::TryRecvError::Lagged(_)) => complete = false,
                Err(_) => return complete,
            }
        }
    }

    fn transfer_leadership(&self) {
        warn!("more than half of the sessions ended together: moving the leadership before any lease");
        let (leadership, events) = (self.driver.cluster.leadership.clone(), self.events.clone());
        tokio::spawn(async move {
            if let Err(error) = leadership.transfer(None).await {
                // This fails only if the driver has ended.
                let _ = events.send(Event::LeadershipNotMoved(error.to_string()));
            }
        });
    }

    fn seek_signers(&mut self) {
        while self.seeking.try_join_next().is_some() {}
        if self.seeking.is_empty() {
            let seeker = Arc::clone(&self.driver.seeker);
            self.seeking.spawn(async move { seeker.seek().await });
        }
    }

    fn raise_no_standby(&self, stuck: Vec<StuckKey>, now: Instant) {
        let alarms = &self.driver.findings.alarms;
        let news: Vec<StuckKey> = stuck
            .into_iter()
            .filter(|StuckKey { key, name, protocol, cause, is_expected }| {
                !is_expected
                    && alarms.raise(
                        *key,
                        AlarmKind::NoCandidate,
                        name,
                        cause.without_candidate(*protocol),
                        now,
                    )
            })
            .collect();
        log_stuck_keys(&news);
    }

    fn raise_duplicates(&self, duplicates: Vec<DuplicateSigner>, now: Instant) {
        for DuplicateSigner { key, name, processes: [one, other] } in duplicates {
            let signer = &one.signer;
            let text = format!(
                "two processes of signer {signer} serve this key, {one} and {other}: stop one of them"
            );
            if self.driver.findings.alarms.raise(key, AlarmKind::SignerTwice, &name, text, now) {
                warn!(key = %name, %one, %other, "two processes of one signer serve this key: stop one of them");
            }
        }
    }

    /// Proposes all leases of one tick together.
    fn move_leases(&mut self, lease_moves: Vec<LeaseMove>) {
        let (cluster, grounds) = self.driver.cluster.state.read(|applied| {
            let state = &applied.state;
            (state.cluster(), state.book().settings().grounds(Grounds::Automatic))
        });
        let (proposer, events) = (self.driver.proposer.clone(), self.events.clone());
        tokio::spawn(async move {
            let (mut moved, mut rest) = (Vec::with_capacity(lease_moves.len()), lease_moves.into_iter());
            while !rest.as_slice().is_empty() {
                let some: Vec<LeaseMove> = rest.by_ref().take(KEYS_AT_ONCE).collect();
                let command =
                    |it: &LeaseMove| Command { cluster, key: it.key, action: it.action(grounds.clone()) };
                let outcomes = proposer.propose_all(some.iter().map(command).collect()).await;
                let all_failed = outcomes.iter().all(Result::is_err);
                moved.extend(some.into_iter().zip(outcomes));
                if all_failed {
                    let not_tried = not_proposed("failover not attempted: earlier ones failed");
                    moved.extend(rest.by_ref().map(|lease_move| (lease_move, Err(not_tried.clone()))));
                }
            }
            // This fails only if the driver has ended.
            let _ = events.send(Event::Moved(moved));
        });
    }

    fn check_reported(&self, reported: ReportedSignature) {
        let (driver, events) = (Arc::clone(&self.driver), self.events.clone());
        tokio::spawn(async move {
            freeze_if_unapproved(&driver, &reported).await;
            // This fails only if the driver has ended.
            let _ = events.send(Event::ReportChecked(reported.key));
        });
    }

    async fn handle(&mut self, event: Event, now: Instant) {
        match event {
            Event::Moved(moved) => {
                let again = self.failed_moves.note(moved.iter().all(|(_, outcome)| outcome.is_err()), now);
                log_moves(&moved, again);
                let pause = self.failed_moves.pause();
                for (number, (lease_move, outcome)) in moved.into_iter().enumerate() {
                    give_way(number).await;
                    let granted = matches!(outcome, Ok(Verdict::Granted(_)));
                    if granted && lease_move.cause != Cause::NoHolder {
                        let took = now.saturating_duration_since(lease_move.since);
                        self.driver.findings.counts.moved(lease_move.cause, took);
                    }
                    // A trial names the part that was too slow.
                    let may_be_slow = matches!(lease_move.cause, Cause::Unfit | Cause::Stalled);
                    if granted && may_be_slow && number < REPORT_KEYS_MAX {
                        self.driver.sessions.trials.suspect(lease_move.key);
                    }
                    // A failover that is not committed, or has an unknown outcome, is decided again. The pause prevents
                    // more attempts than the log can take.
                    self.detector
                        .health
                        .answered(lease_move.key, if outcome.is_ok() { now } else { now + pause });
                }
            }
            // If the check was not conclusive, the next tick checks again.
            Event::ReportChecked(key) => self.detector.health.answered(key, now + READ_TIMEOUT),
            Event::LeadershipNotMoved(why) => {
                warn!(why, "the leadership did not move: continuing with failovers");
                self.detector.transfer_failed(now);
            }
        }
    }
}

/// Checks a report again after a linearizable read. If the signature had no approval, raises an alarm and freezes
/// the key.
async fn freeze_if_unapproved(driver: &Driver, reported: &ReportedSignature) {
    let Driver { cluster, proposer, findings, .. } = driver;
    let (state, read) = (&cluster.state, Box::pin(cluster.linearizable()));
    let up_to_date = async { read.await.is_ok() };
    let cluster = state.read(|applied| applied.state.cluster());
    let record = || state.read(|applied| applied.state.key(reported.key).cloned());
    let Some(Freeze { name, text, command }) = confirm(reported, cluster, up_to_date, record).await else {
        return;
    };
    if findings.alarms.raise(reported.key, AlarmKind::SignedUnapproved, &name, text.clone(), Instant::now()) {
        error!(key = %name, text, "a signer signed without an approval: key frozen");
    }
    match proposer.propose(command).await {
        Ok(Verdict::Changed { .. } | Verdict::AlreadyDone { .. }) => {}
        Ok(verdict) => warn!(key = %name, rule = %verdict.rule(), "key not frozen yet"),
        // If it was not committed or the outcome is unknown, the signature is checked again.
        Err(error) => warn!(key = %name, %error, "key not frozen yet"),
    }
}

#[cfg(test)]
#[path = "driver_tests.rs"]
mod tests;
