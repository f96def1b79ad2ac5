//! Runs the failure detector on the leader, and proposes the failovers that it decides.

use crate::consensus::leadership::{hears_majority, is_sole_voter};
use crate::consensus::raft::Peers;
use crate::placement::Cause;
use crate::placement::Executor;
use crate::placement::commit_wait::CommitWait;
use crate::placement::lease_checker::{DuplicateSigner, LeaseMove, StuckKey};
use crate::placement::outcome::{Event, FailedMoves, log_moves, log_stuck_keys};
use crate::placement::overrun::{Freeze, ReportedSignature, confirm};
use crate::placement::tick::{Decisions, Detector, TickInput, give_way};
use interlock_core::Verdict;
use interlock_core::events::{Act, Note};
use interlock_health::{Kind, REPORT_KEYS_MAX};
use interlock_planner::leader::Sign;
use interlock_planner::times::SPACING;
use interlock_store::{AppliedEntry, Subscription};
use openraft::Instant as _;
use openraft::async_runtime::WatchReceiver as _;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};
use tokio::sync::{broadcast, mpsc};
use tracing::{error, warn};

/// Longest wait for a linearizable read, which is needed to check a reported signature.
const READ_TIMEOUT: Duration = Duration::from_secs(2);

/// Runs until its task is aborted.
pub(crate) async fn run(executor: Arc<Executor>, peers: Arc<Peers>) -> String {
    let (mut running, mut results) = Running::new(executor, peers);
    let mut consensus = running.executor.cluster.roles.clone();
    loop {
        let last_tick = Instant::now();
        let next_tick = running.detector.next_tick(&running.executor.sessions, last_tick);
        tokio::select! {
            () = running.executor.sessions.changed() => {}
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
        running.executor.proposer.identity().look();
        running.tick(now).await;
    }
}

struct Running {
    executor: Arc<Executor>,
    applied: Subscription<Arc<AppliedEntry>>,
    events: mpsc::UnboundedSender<Event>,
    detector: Detector,
    peers: Arc<Peers>,
    failed_moves: FailedMoves,
    commit_wait: CommitWait,
}

impl Running {
    fn new(executor: Arc<Executor>, peers: Arc<Peers>) -> (Self, mpsc::UnboundedReceiver<Event>) {
        let (events, results) = mpsc::unbounded_channel();
        let mut detector = Detector::new(executor.settings.clone(), Instant::now());
        detector.checker.memories = Arc::clone(&executor.findings.memories);
        let running = Self {
            applied: executor.cluster.state.subscribe(),
            executor,
            events,
            detector,
            peers,
            failed_moves: FailedMoves::default(),
            commit_wait: CommitWait::default(),
        };
        (running, results)
    }

    async fn tick(&mut self, now: Instant) {
        let (is_complete, is_leader) = (self.read_applied(now), self.executor.cluster.raft.is_leader());
        if !is_leader {
            self.failed_moves = FailedMoves::default();
        }
        let commit_wait = if is_leader { self.measure_commits(now) } else { Duration::ZERO };
        let executor = &self.executor;
        if executor.findings.must_lead_on.swap(false, Ordering::Relaxed) {
            self.detector.transfer_failed(now);
        }
        self.detector.slow_parts = executor.findings.slow_parts.lock().clone();

        // If this is still unknown, the first answers are on their way.
        let has_majority = hears_majority(
            &executor.cluster.raft.metrics().borrow_watched(),
            executor.cluster.leader_patience,
        );
        let input = TickInput {
            sessions: &executor.sessions,
            state: &executor.cluster.state,
            drains: &executor.drains,
            identity: Some(executor.proposer.identity()),
            detections: &executor.findings.detections,
            is_leader,
            hears_majority: has_majority.unwrap_or(true),
            commit_wait,
            is_complete,
        };
        let Decisions { checked, transfer_leadership, seek_signers } = self.detector.tick(&input, now).await;
        if transfer_leadership {
            executor.cluster.leadership.report(Sign::SessionsLost);
        }
        if seek_signers {
            executor.cluster.leadership.report(Sign::KeyWithoutSigner);
        }
        checked.to_try.into_iter().for_each(|key| executor.sessions.trials.suspect(key));
        self.record_no_standby(checked.stuck_keys, now);
        self.record_duplicates(checked.duplicates, now);
        checked.reported.into_iter().for_each(|reported| self.check_reported(reported));
        if !checked.lease_moves.is_empty() {
            self.move_leases(checked.lease_moves);
        }
    }

    /// Returns how long an entry has waited for its commit so far. At the first sign of a delay, it asks for a trial of
    /// the guard nodes.
    fn measure_commits(&mut self, now: Instant) -> Duration {
        let raft = &self.executor.cluster.raft;
        let (appended, applied, answered_at) = {
            let metrics = raft.metrics();
            let metrics = metrics.borrow_watched();
            let answered_at = metrics.last_quorum_acked.filter(|_| !is_sole_voter(&metrics));
            (metrics.last_log_index, metrics.last_applied.map(|at| at.index), answered_at)
        };
        let sync_wait = self.peers.flushed.sync_wait().unwrap_or_default();
        let waited = self.commit_wait.look(appended, applied, now).max(sync_wait);

        let lease = Duration::from_millis(raft.config().election_timeout_max);
        // Without a recent answer of a quorum, requests wait before they become entries.
        let unanswered = answered_at.map(|at| at.elapsed()).filter(|age| *age > lease);
        let delay = waited.max(unanswered.unwrap_or_default());
        self.executor.cluster.leadership.memory().record_delay(delay, now);
        if delay > lease {
            self.executor.findings.cluster_may_be_slow.notify_one();
        }
        waited
    }

    /// Processes the entries that were applied since the last tick. Returns false if some were missed.
    fn read_applied(&mut self, now: Instant) -> bool {
        let mut complete = true;
        loop {
            match self.applied.try_recv() {
                Ok(entry) => {
                    self.note_operators_transfer(&entry);
                    for (command, verdict) in entry.batch.commands().iter().zip(&entry.verdicts.0) {
                        self.detector.checker.applied(&self.detector.settings, command, verdict, now);
                        self.executor.findings.note_denial(command, verdict);
                    }
                }
                Err(broadcast::error::TryRecvError::Lagged(_)) => complete = false,
                Err(_) => return complete,
            }
        }
    }

    /// The next leader is the choice of an operator.
    fn note_operators_transfer(&self, entry: &AppliedEntry) {
        if let Some(stamp) = entry.batch.stamp()
            && stamp.notes.iter().any(|note| matches!(note, Note::Act(Act::LeaderTransfer, _)))
        {
            self.executor
                .cluster
                .leadership
                .memory()
                .record_operator(entry.log_id.leader_id.term, entry.ended);
        }
    }

    fn record_no_standby(&self, mut stuck: Vec<StuckKey>, now: Instant) {
        stuck.retain(|StuckKey { key, protocol, cause, is_expected, .. }| {
            let text = cause.without_candidate(*protocol);
            !is_expected && self.executor.findings.detections.set(*key, Kind::NoCandidate, text, now)
        });
        log_stuck_keys(&stuck);
    }

    fn record_duplicates(&self, duplicates: Vec<DuplicateSigner>, now: Instant) {
        for DuplicateSigner { key, name, processes: [one, other] } in duplicates {
            let signer = &one.signer;
            let text = format!(
                "two processes of signer {signer} serve this key, {one} and {other}: stop one of them"
            );
            if self.executor.findings.detections.set(key, Kind::SignerTwice, text, now) {
                warn!(key = %name, %one, %other, "two processes of one signer serve this key: stop one of them");
            }
        }
    }

    /// Each drain has its own task. All other leases of one tick are proposed together.
    fn move_leases(&mut self, lease_moves: Vec<LeaseMove>) {
        let mut at_once = Vec::new();
        for lease_move in lease_moves {
            let executor = Arc::clone(&self.executor);
            match lease_move.step.drain {
                Some(drain) => self.spawn(async move { executor.drain_and_grant(lease_move, drain).await }),
                None => at_once.push(lease_move),
            }
        }

        if !at_once.is_empty() {
            let executor = Arc::clone(&self.executor);
            self.spawn(async move { executor.grant(at_once).await });
        }
    }

    fn spawn(&self, task: impl Future<Output = Event> + Send + 'static) {
        let events = self.events.clone();
        tokio::spawn(async move {
            // This fails only if the driver has ended.
            let _ = events.send(task.await);
        });
    }

    fn check_reported(&self, reported: ReportedSignature) {
        let executor = Arc::clone(&self.executor);
        self.spawn(async move {
            freeze_if_unapproved(&executor, &reported).await;
            Event::ReportChecked(reported.key)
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
                    if granted && Cause::COUNTED.contains(&lease_move.step.cause) {
                        let took = now.saturating_duration_since(lease_move.step.since);
                        self.executor.findings.counts.moved(lease_move.step.cause, took);
                    }
                    // A trial names the part that was too slow.
                    let may_be_slow = matches!(lease_move.step.cause, Cause::Unfit | Cause::Stalled);
                    if granted && may_be_slow && number < REPORT_KEYS_MAX {
                        self.executor.sessions.trials.suspect(lease_move.key);
                    }
                    // A failover that is not committed, or has an unknown outcome, is decided again. The pause prevents
                    // more attempts than the log can take.
                    self.detector
                        .checker
                        .answered(lease_move.key, if outcome.is_ok() { now } else { now + pause });
                }
            }
            // If the check was not conclusive, the next tick checks again.
            Event::ReportChecked(key) => self.detector.checker.answered(key, now + READ_TIMEOUT),
            Event::NotDrained(key) => {
                self.detector.checker.change_memory(key, |memory| memory.record_failed_drain(now));
                self.detector.checker.answered(key, now);
            }
        }
    }
}

/// Checks a report again after a linearizable read. If the signature had no approval, raises an alarm and freezes
/// the key.
async fn freeze_if_unapproved(executor: &Executor, reported: &ReportedSignature) {
    let Executor { cluster, proposer, findings, .. } = executor;
    let (state, read) = (&cluster.state, Box::pin(cluster.linearizable()));
    let up_to_date = async { read.await.is_ok() };
    let cluster = state.read(|applied| applied.state.cluster());
    let record = || state.read(|applied| applied.state.key(reported.key).cloned());
    let Some(Freeze { name, text, command }) = confirm(reported, cluster, up_to_date, record).await else {
        return;
    };
    if findings.detections.set(reported.key, Kind::SignedUnapproved, text.clone(), Instant::now()) {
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
