//! Proposes commands and returns their results. Waiting commands are combined into batches. Errors have two classes
//! that callers must separate: not committed, and unknown.
//!
//! Invariants: `NotCommitted` is returned only in two cases. Either the error variant of openraft says that the entry
//! was never appended, or the command was never sent to openraft. A command takes an identity lease from its holder
//! only if the leader of this term has admitted it ([`IdentityLeases`]). The log has the commands of the queue in the
//! order of the queue.

pub(crate) mod applied_log;
mod first_rules;
mod identity;
mod notes;
mod own_disk;
mod reply;
mod trace;

pub(crate) use identity::IdentityLeases;
pub(crate) use trace::nanos;

use crate::common::metrics::ProposalMetrics;
use crate::consensus::leadership::{Leadership, wait_for_quorum};
use crate::consensus::proposer::first_rules::FirstRules;
use crate::consensus::proposer::own_disk::OwnDisk;
use crate::consensus::proposer::reply::{PendingVerdict, VerdictSender};
use crate::consensus::proposer::trace::ApprovalTrace;
use crate::sessions::key_files::KeyFiles;
use futures::future::join_all;
use interlock_core::book::{NotUnderstood, RULES_NEWEST};
use interlock_core::identity::Move;
use interlock_core::{Action, Command, Reason, Verdict};
use interlock_proto::RequestId;
use interlock_store::{Batch, LeaderId, Raft, StateHandle, TypeConfig};
use openraft::errors::{ClientWriteError, Fatal, ForwardReason, ForwardToLeader};
use openraft::impls::ProgressResponder;

use std::pin::{Pin, pin};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, oneshot};
use tokio::time::Instant;

/// Commands that may wait. If the queue is full, new ones are rejected immediately.
const QUEUE_COMMANDS_MAX: usize = 32_768;
/// Commands in one batch. This is enough for the attesters of one slot with 50,000 keys. An approval has about 200
/// bytes, so a full batch of them is below the size limit of an entry. If a batch is too large, it is split into
/// several entries.
const BATCH_COMMANDS_MAX: usize = 2048;
/// Batches that are not on this node's own disk yet. During an fsync, more commands arrive, and they travel together in
/// the next batch. Batches do not wait for the followers' answers here, because that would add a second round trip.
const BATCHES_UNSYNCED_MAX: usize = 4;
/// Batches without a result, including those that wait only for followers.
const BATCHES_IN_FLIGHT_MAX: usize = 256;
/// Longest wait for a result. After that, the outcome is unknown.
const VERDICT_TIMEOUT: Duration = Duration::from_secs(5);

/// Why there is no result.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum ProposeError {
    /// Certainly not committed.
    #[error("not committed: {message}")]
    NotCommitted { leader: Option<u64>, message: String },
    /// The command may have been committed.
    #[error("outcome unknown: {0}")]
    Unknown(String),
}

/// The error for a command that never reached openraft.
pub(crate) fn not_proposed(why: impl ToString) -> ProposeError {
    ProposeError::NotCommitted { leader: None, message: why.to_string() }
}

/// A command in the queue, and where its result goes.
struct Waiting {
    command: Command,
    answer: VerdictSender,
}

/// What this node keeps of a command that was sent.
struct SentCommand {
    answer: VerdictSender,
    /// The admitted move of an identity lease. It must be settled when its result is known.
    moved: Option<Move>,
}

/// What is necessary to check and append commands.
#[derive(Clone)]
struct Appender {
    raft: Raft,
    own_disk: OwnDisk,
    identity: Arc<IdentityLeases>,
    first_rules: Arc<FirstRules>,
    state: StateHandle,
    /// See [`Proposer::by`].
    author: Option<Reason>,
}

/// Handle for proposing commands. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Proposer {
    queue: mpsc::Sender<Waiting>,
    appender: Appender,
    metrics: Arc<ProposalMetrics>,
    key_files: Arc<KeyFiles>,
}

impl Proposer {
    /// Starts the task that builds batches. It ends when the last handle is dropped.
    pub(crate) fn start(
        raft: Raft,
        leadership: Leadership,
        state: StateHandle,
        metrics: Arc<ProposalMetrics>,
        key_files: Arc<KeyFiles>,
        first_rules: Option<u32>,
    ) -> Self {
        let (queue, waiting) = mpsc::channel(QUEUE_COMMANDS_MAX);
        let identity = Arc::new(IdentityLeases::new(raft.clone(), state.clone()));
        let appender = Appender {
            identity,
            raft,
            own_disk: OwnDisk::new(leadership.clone()),
            first_rules: Arc::new(FirstRules::new(first_rules)),
            state,
            author: None,
        };
        let in_flight = Arc::new(Semaphore::new(BATCHES_IN_FLIGHT_MAX));
        tokio::spawn(run(appender.clone(), leadership, waiting, in_flight));
        Self { queue, appender, metrics, key_files }
    }

    pub(crate) fn identity(&self) -> &IdentityLeases {
        &self.appender.identity
    }

    /// Proposes one command and waits for its result. A command that this release does not understand is rejected: in
    /// the log, it would stop every node that reads it.
    pub(crate) async fn propose(&self, command: Command) -> Result<Verdict, ProposeError> {
        self.propose_as(None, command).await
    }

    /// Like [`Self::propose`], with the request ID of the caller.
    pub(crate) async fn propose_as(
        &self,
        id: Option<RequestId>,
        command: Command,
    ) -> Result<Verdict, ProposeError> {
        let verdict = self.submit(id, command, |waiting| self.queue.try_send(waiting).is_ok())?;
        decided(verdict, Instant::now() + VERDICT_TIMEOUT).await
    }

    /// Proposes many commands in this order and waits for the result of each. They use the same queue and the same
    /// batches as other commands, unless they have an author.
    pub(crate) async fn propose_each(&self, commands: Vec<Command>) -> Vec<Result<Verdict, ProposeError>> {
        let mut signed = Vec::new();
        let mut enqueue = |waiting| match self.appender.author {
            Some(_) => {
                signed.push(waiting);
                true
            }
            None => self.queue.try_send(waiting).is_ok(),
        };
        let submitted: Vec<_> =
            commands.into_iter().map(|command| self.submit(None, command, &mut enqueue)).collect();
        self.send_apart(signed);

        let deadline = Instant::now() + VERDICT_TIMEOUT;
        let mut verdicts = Vec::with_capacity(submitted.len());
        for verdict in submitted {
            verdicts.push(match verdict {
                Ok(verdict) => decided(verdict, deadline).await,
                Err(error) => Err(error),
            });
        }
        verdicts
    }

    fn submit(
        &self,
        id: Option<RequestId>,
        command: Command,
        enqueue: impl FnOnce(Waiting) -> bool,
    ) -> Result<PendingVerdict, ProposeError> {
        if let Some(reason) = self.hold_reason(&command) {
            return Err(not_proposed(reason));
        }
        check_understood(&command)?;
        let (answer, mut verdict) = reply::open(&self.metrics, &command);
        verdict.trace = ApprovalTrace::begin(id, &command);
        if !enqueue(Waiting { command, answer }) {
            return Err(not_proposed(format!(
                "overloaded: {QUEUE_COMMANDS_MAX} commands are waiting; retry"
            )));
        }
        Ok(verdict)
    }

    /// This also stops a signer that has no witness, or has not learned of the hold yet.
    fn hold_reason(&self, command: &Command) -> Option<String> {
        let (key, now) = (command.key, std::time::Instant::now());
        let (holder, height) = command.action.asked_height()?;
        if let Some(hold) = self.key_files.hold(key, now) {
            return Some(hold.reason);
        }

        let reports = self.key_files.copies.of_others(key, &holder.signer, now);
        let state = &self.appender.state;
        reports
            .iter()
            .find_map(|report| state.read(|applied| report.refusal(applied.state.key(key)?, height)))
    }
}

/// Waits for the result until `deadline`. Without a result, the outcome is unknown.
async fn decided(verdict: PendingVerdict, deadline: Instant) -> Result<Verdict, ProposeError> {
    match tokio::time::timeout_at(deadline, verdict.wait()).await {
        Ok(Ok(outcome)) => outcome,
        Ok(Err(_)) => Err(ProposeError::Unknown("the node is shutting down".into())),
        Err(_) => Err(ProposeError::Unknown(format!("no decision within {VERDICT_TIMEOUT:?}"))),
    }
}

impl Proposer {
    /// Proposes commands that belong together. They do not wait in the queue, and share one entry or as few as
    /// possible. Returns one result for each command, in order.
    pub(crate) async fn propose_all(&self, commands: Vec<Command>) -> Vec<Result<Verdict, ProposeError>> {
        if let Err(error) = commands.iter().try_for_each(check_understood) {
            return commands.iter().map(|_| Err(error.clone())).collect();
        }
        let open = |command| {
            let (answer, verdict) = reply::open(&self.metrics, &command);
            (Waiting { command, answer }, verdict)
        };
        let (waiting, verdicts): (Vec<_>, Vec<_>) = commands.into_iter().map(open).unzip();
        self.send_apart(waiting);
        let deadline = Instant::now() + VERDICT_TIMEOUT;
        join_all(verdicts.into_iter().map(|verdict| decided(verdict, deadline))).await
    }

    fn send_apart(&self, mut waiting: Vec<Waiting>) {
        if waiting.is_empty() {
            return;
        }
        let appender = self.appender.clone();
        // The task continues after a timeout. So the admitted moves are settled when their result is known,
        // however late.
        tokio::spawn(async move {
            while !waiting.is_empty() {
                let rest = waiting.split_off(waiting.len().min(BATCH_COMMANDS_MAX));
                send_all(appender.clone(), std::mem::replace(&mut waiting, rest), None).await;
            }
        });
    }
}

/// This check is stricter than the log needs. The command must be understood in every state in which it may be applied.
fn check_understood(command: &Command) -> Result<(), ProposeError> {
    match command.action {
        Action::RaiseRules { rules, .. } if rules > RULES_NEWEST => {
            Err(not_proposed(NotUnderstood { asked: rules }))
        }
        _ => Ok(()),
    }
}

/// Limits how many batches are open at the same time.
struct Slots {
    /// Freed when the batch is on this node's disk, or has its result.
    unsynced: OwnedSemaphorePermit,
    /// Freed when the batch has its result.
    in_flight: OwnedSemaphorePermit,
}

/// What later batches of the queue wait for.
struct Ahead {
    /// Dropped when openraft has the batch.
    turn: oneshot::Sender<()>,
    unsynced: OwnedSemaphorePermit,
}

/// Combines waiting commands into batches, and sends each batch as soon as it has its slots.
async fn run(
    appender: Appender,
    leadership: Leadership,
    mut waiting: mpsc::Receiver<Waiting>,
    in_flight: Arc<Semaphore>,
) {
    let unsynced = Arc::new(Semaphore::new(BATCHES_UNSYNCED_MAX));
    let patience = Duration::from_millis(appender.raft.config().election_timeout_max);
    let mut batch = Vec::new();
    let (_, mut last_turn) = oneshot::channel();
    loop {
        let mut free = pin!(free_slots(&in_flight, &unsynced));
        let slots = match tokio::time::timeout(patience, &mut free).await {
            Ok(slots) => slots,
            Err(_) => reject_until_free(free, &mut waiting).await,
        };
        let Some(slots) = slots else { return };
        if waiting.recv_many(&mut batch, BATCH_COMMANDS_MAX).await == 0 {
            return;
        }
        leadership.wait_for_takeover().await;
        batch.retain(|item: &Waiting| item.answer.is_awaited());
        if batch.is_empty() {
            continue;
        }
        batch.iter_mut().for_each(|item| item.answer.taken());

        // Tasks run in any order, so each one waits for the turn of the one before it to end.
        let (turn, ended) = oneshot::channel();
        let turn_before = std::mem::replace(&mut last_turn, ended);
        let (appender, waiting) = (appender.clone(), std::mem::take(&mut batch));
        tokio::spawn(async move {
            let _ended = turn_before.await;
            send_all(appender, waiting, Some(Ahead { turn, unsynced: slots.unsynced })).await;
            drop(slots.in_flight);
        });
    }
}

async fn free_slots(in_flight: &Arc<Semaphore>, unsynced: &Arc<Semaphore>) -> Option<Slots> {
    let in_flight = Arc::clone(in_flight).acquire_owned().await.ok()?;
    let unsynced = Arc::clone(unsynced).acquire_owned().await.ok()?;
    Some(Slots { unsynced, in_flight })
}

/// Rejects waiting commands until a slot is free. Call this if no open batch got a result for a whole election timeout:
/// then a majority is unreachable or far too slow. The waiting commands were never sent to openraft, so their callers
/// may ask another node. Returns `None` if the proposer has stopped.
async fn reject_until_free(
    mut free: Pin<&mut impl Future<Output = Option<Slots>>>,
    waiting: &mut mpsc::Receiver<Waiting>,
) -> Option<Slots> {
    let mut rejected = Vec::new();
    loop {
        tokio::select! {
            biased;
            slots = &mut free => return slots,
            taken = waiting.recv_many(&mut rejected, BATCH_COMMANDS_MAX) => {
                if taken == 0 {
                    return None;
                }
            }
        }
        let answers = rejected.drain(..).map(|item| item.answer).collect();
        answer_all(answers, Err(not_proposed("no commits: this node may have lost its quorum")));
    }
}

/// Appends the commands and answers their callers. If they need more than one batch, the last one frees `ahead`.
async fn send_all(appender: Appender, mut waiting: Vec<Waiting>, mut ahead: Option<Ahead>) {
    if let Err(error) = appender.ensure_first_rules().await {
        return answer_all(waiting.into_iter().map(|item| item.answer).collect(), Err(error));
    }

    if waiting.iter().any(|item| item.command.action.has_types()) && !appender.stores_types() {
        waiting.iter_mut().for_each(|item| item.command.action.remove_types());
    }

    let stamp = appender.stamp();
    let Appender { raft, own_disk, identity, .. } = appender;
    let leader = identity.leadership();
    let (mut commands, mut sent) = admit_all(&identity, leader, waiting);
    while !sent.is_empty() {
        let begun = Instant::now();
        let batch = Batch::of_front(&mut commands, Some(stamp.clone()));
        // A command that cannot be encoded is rejected alone.
        let rest = sent.split_off(batch.as_ref().map_or(1, |batch| batch.commands().len()));
        let these = std::mem::replace(&mut sent, rest);
        let took = begun.elapsed();
        these.iter().for_each(|item| item.answer.encoded(took));
        // Commands that were admitted in this term may be appended only in this term.
        let in_term = leader.filter(|_| these.iter().any(|item| item.moved.is_some()));
        let outcome = match batch {
            Ok(batch) => {
                let (turn, unsynced) =
                    ahead.take_if(|_| sent.is_empty()).map(|it| (it.turn, it.unsynced)).unzip();
                let mut writing = pin!(write_in_turn(&raft, batch.clone(), in_term, turn));
                let written = tokio::select! {
                    biased;
                    written = &mut writing => written,
                    () = batch.on_disk() => {
                        drop(unsynced);
                        writing.await
                    }
                };
                if written.is_ok() {
                    own_disk.committed(batch, begun.elapsed());
                }
                written
            }
            Err(error) => Err(not_proposed(error)),
        };
        settle_all(&identity, &these, &outcome);
        answer_all(these.into_iter().map(|item| item.answer).collect(), outcome);
    }
}

/// Rejects commands that would take an identity lease from a holder that may still run.
fn admit_all(
    identity: &IdentityLeases,
    leader: Option<LeaderId>,
    waiting: Vec<Waiting>,
) -> (Vec<Command>, Vec<SentCommand>) {
    let (mut commands, mut sent) = (Vec::with_capacity(waiting.len()), Vec::with_capacity(waiting.len()));
    for Waiting { command, answer } in waiting {
        match identity.admit(leader, &command) {
            Ok(moved) => {
                commands.push(command);
                sent.push(SentCommand { answer, moved });
            }
            Err(refused) => answer_all(vec![answer], Err(not_proposed(refused))),
        }
    }
    (commands, sent)
}

/// Settles the moves of identity leases in a batch, unless its outcome is unknown. Then they stay open until the term
/// ends, because the entry can be committed only in this term.
fn settle_all(identity: &IdentityLeases, sent: &[SentCommand], outcome: &Result<Vec<Verdict>, ProposeError>) {
    if !matches!(outcome, Err(ProposeError::Unknown(_))) {
        sent.iter().filter_map(|item| item.moved).for_each(|moved| identity.settle(moved));
    }
}

async fn write(raft: &Raft, batch: Batch, in_term: Option<LeaderId>) -> Result<Vec<Verdict>, ProposeError> {
    write_in_turn(raft, batch, in_term, None).await
}

/// With `in_term`, appends the batch only if this node still leads in that term.
async fn write_in_turn(
    raft: &Raft,
    batch: Batch,
    in_term: Option<LeaderId>,
    turn: Option<oneshot::Sender<()>>,
) -> Result<Vec<Verdict>, ProposeError> {
    wait_for_quorum(raft).await;

    let (responder, completed) = ProgressResponder::complete_only();
    let mut request = raft.write(batch).responder(responder);
    if let Some(leader) = in_term {
        request = request.with_leader(leader);
    }
    let written = async {
        request.await?;
        drop(turn);
        completed.await.map_err(|_| Fatal::<TypeConfig>::Stopped)
    };

    match written.await {
        Ok(Ok(response)) => Ok(response.data.0),
        Ok(Err(ClientWriteError::ForwardToLeader(forward))) => {
            Err(ProposeError::NotCommitted { leader: forward.leader_id, message: not_leader_text(&forward) })
        }
        Ok(Err(error)) => Err(ProposeError::Unknown(error.to_string())),
        Err(error) => Err(ProposeError::Unknown(error.to_string())),
    }
}

/// Why this node does not propose: said to signers and operators.
fn not_leader_text(forward: &ForwardToLeader<TypeConfig>) -> String {
    match (forward.leader_id, &forward.reason) {
        (Some(leader), _) => format!("node {leader} is the leader"),
        // This leader, or its network, is too slow. No other node is elected while the voters still receive its
        // messages.
        (None, ForwardReason::LeaseExpired) => {
            "this node is the leader, but a majority of the voters answers too late: check the load of machines and network"
                .to_owned()
        }
        (None, _) => "no leader is known".to_owned(),
    }
}

/// Sends each caller its result. If a caller has stopped waiting, its channel is closed. That is not an error.
fn answer_all(answers: Vec<VerdictSender>, outcome: Result<Vec<Verdict>, ProposeError>) {
    match outcome {
        Ok(verdicts) => {
            assert_eq!(verdicts.len(), answers.len(), "one verdict for each command of a batch");
            for (answer, verdict) in answers.into_iter().zip(verdicts) {
                let _ = answer.send(Ok(verdict));
            }
        }
        Err(error) => {
            for answer in answers {
                let _ = answer.send(Err(error.clone()));
            }
        }
    }
}

#[cfg(test)]
mod commands_tests;
#[cfg(test)]
mod tests;
