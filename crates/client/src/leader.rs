//! Finds the leader, and classifies the outcome of a call.
//!
//! Invariant: a request counts as not committed only if a server guarantees it, or if the request never left this
//! process. After a timeout, a broken connection or any other status, the outcome is unknown.

use crate::channels::{Channels, OTHER_PORT, is_other_port, status_text};
use futures::future::select_all;
use interlock_proto::not_committed_of;
use std::collections::BTreeMap;
use std::pin::Pin;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::Instant;
use tonic::transport::Channel;
use tonic::{Code, Response, Status};

/// First pause between two attempts. It doubles up to [`BACKOFF_MAX`].
const BACKOFF_MIN: Duration = Duration::from_millis(10);
const BACKOFF_MAX: Duration = Duration::from_millis(50);
/// If a node did not answer, it gets no requests for this many times the wait for its answer. This is longer than an
/// election, so a lost leader is not asked again while the other nodes elect the next one. A node that refused the
/// connection cost no time, so it is asked again soon: it may have started meanwhile.
const SUSPICION_ATTEMPTS: u32 = 3;
/// Hints that are followed without a pause. The limit prevents a fast loop if nodes disagree about the leader.
const HINTS_AT_ONCE_MAX: u32 = 2;

/// When a call may be repeated.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Repeat {
    /// Repeat the call even after an unknown outcome, because applying it twice is harmless.
    Always,
    /// Repeat the call only if it was certainly not committed.
    IfNotCommitted,
}

/// Time limits of one call, for all attempts together.
#[derive(Debug, Clone, Copy)]
pub struct CallLimits {
    pub deadline: Instant,
    /// After this wait for one node, other nodes are asked too, if the call may be repeated.
    pub attempt_timeout: Duration,
    pub repeat: Repeat,
}

#[derive(Debug)]
pub enum CallOutcome<T> {
    Answered {
        answer: T,
        /// An earlier attempt of this call may also have been committed.
        after_unknown: bool,
    },
    /// Certainly not committed.
    NotCommitted {
        /// The reason, from the last attempt.
        message: String,
    },
    /// A node refused the call: not permitted, malformed, or not found.
    Rejected {
        status: Status,
        /// An earlier attempt of this call may have been committed.
        after_unknown: bool,
    },
    /// The call may have been committed.
    Unknown {
        /// The reason, from the newest attempt with an unknown outcome.
        message: String,
    },
}

#[derive(Clone)]
enum Failure {
    NotCommitted {
        leader: Option<u64>,
        message: String,
    },
    NeverSent {
        message: String,
    },
    Rejected(Status),
    Unknown {
        message: String,
    },
    /// No answer yet. The node may be only slow, so other calls still begin there.
    Timeout,
}

/// Sends calls to the current leader. Cheap to clone. Clones share what they learn about the leader.
#[derive(Debug, Clone)]
pub struct LeaderClient {
    channels: Channels,
    leader: watch::Sender<Option<u64>>,
}

impl LeaderClient {
    /// A client that does not know the leader yet.
    pub fn new(channels: Channels) -> Self {
        Self { channels, leader: watch::Sender::default() }
    }

    pub fn channels(&self) -> &Channels {
        &self.channels
    }

    pub fn leader(&self) -> Option<u64> {
        *self.leader.borrow()
    }

    /// Stores a node that reports to be the leader.
    pub(crate) fn remember(&self, leader: u64) {
        self.leader.send_if_modified(|known| known.replace(leader) != Some(leader));
    }

    fn forget(&self, node_id: u64) {
        self.leader.send_if_modified(|known| known.take_if(|leader| *leader == node_id).is_some());
    }

    /// Waits until a session or another call finds a new leader that is not this node.
    async fn other_leader(&self, node_id: u64) {
        let mut leader = self.leader.subscribe();
        while leader.changed().await.is_ok() && self.leader().is_none_or(|leader| leader == node_id) {}
    }

    /// Calls the leader until it answers or the deadline passes. `call` gets the channel of one node and runs once for
    /// each attempt. Every attempt must send the same request.
    ///
    /// No attempt is given up before the deadline. If one takes long and the call may be repeated, other nodes are
    /// asked in addition. The first answer counts.
    pub async fn call<T, F, Fut>(&self, limits: CallLimits, call: F) -> CallOutcome<T>
    where
        F: Fn(Channel) -> Fut,
        Fut: Future<Output = Result<Response<T>, Status>>,
    {
        if let Err(message) = self.channels.wait_for_cluster(limits.deadline).await {
            return CallOutcome::NotCommitted { message };
        }
        let mut search = Search::new(self);
        let mut attempts = Attempts { client: self, open: Vec::new(), failures: Failures::default() };

        while attempts.may_add(limits.repeat) {
            let next = tokio::select! {
                biased;
                next = search.next(limits) => next,
                Some(answer) = attempts.first_answer() => return attempts.answered(answer),
            };
            let Some((node_id, channel)) = next else { break };

            let asked_at = Instant::now();
            let may_overlap = limits.repeat == Repeat::Always;
            let until = if may_overlap {
                limits.deadline.min(asked_at + limits.attempt_timeout)
            } else {
                limits.deadline
            };
            let was_leader = self.leader() == Some(node_id);
            attempts.open.push((node_id, Box::pin(call(channel))));
            let failure = tokio::select! {
                biased;
                ended = attempts.answer_or_failure_of(node_id) => match ended {
                    Ok(answer) => return attempts.answered(answer),
                    Err(failure) => failure,
                },
                () = tokio::time::sleep_until(until) => Failure::Timeout,
                () = self.other_leader(node_id), if may_overlap && was_leader => Failure::Timeout,
            };
            tracing::debug!(node = node_id, outcome = failure.word(), "attempt failed");
            search.learn(node_id, &failure, asked_at.elapsed());
        }

        match tokio::time::timeout_at(limits.deadline, attempts.first_answer()).await {
            Ok(Some(answer)) => attempts.answered(answer),
            Ok(None) | Err(_) => attempts.unanswered(),
        }
    }
}

/// The attempts of one call.
struct Attempts<'a, Fut> {
    client: &'a LeaderClient,
    /// Each with its node. Any of them may be committed.
    open: Vec<(u64, Pin<Box<Fut>>)>,
    failures: Failures,
}

impl<T, Fut: Future<Output = Result<Response<T>, Status>>> Attempts<'_, Fut> {
    fn may_be_committed(&self) -> bool {
        self.failures.unknown.is_some() || !self.open.is_empty()
    }

    fn may_add(&self, repeat: Repeat) -> bool {
        self.failures.rejected.is_none() && (repeat == Repeat::Always || !self.may_be_committed())
    }

    /// Waits for the end of an open attempt. There must be one. If this wait is canceled, all stay open.
    async fn next_end(&mut self) -> Result<T, (u64, Failure)> {
        let (result, index, _) = select_all(self.open.iter_mut().map(|(_, attempt)| attempt)).await;
        let (node_id, _) = self.open.remove(index);
        match result {
            Ok(response) => {
                self.client.remember(node_id);
                Ok(response.into_inner())
            }
            Err(status) => {
                let failure = classify(node_id, self.client.channels.address(node_id).as_deref(), status);
                self.failures.record(node_id, failure.clone());
                Err((node_id, failure))
            }
        }
    }

    /// `None`: all attempts have failed.
    async fn first_answer(&mut self) -> Option<T> {
        while !self.open.is_empty() {
            if let Ok(answer) = self.next_end().await {
                return Some(answer);
            }
        }
        None
    }

    /// Waits for an answer of any node, or for a failure of this one. It must have an open attempt.
    async fn answer_or_failure_of(&mut self, node_id: u64) -> Result<T, Failure> {
        loop {
            match self.next_end().await {
                Ok(answer) => return Ok(answer),
                Err((failed, failure)) if failed == node_id => return Err(failure),
                Err(_) => {}
            }
        }
    }

    fn answered(&self, answer: T) -> CallOutcome<T> {
        CallOutcome::Answered { answer, after_unknown: self.may_be_committed() }
    }

    fn unanswered(mut self) -> CallOutcome<T> {
        for (node_id, _) in self.open {
            self.client.forget(node_id);
            self.failures.record(node_id, Failure::Timeout);
        }
        let Failures { rejected, unknown, not_committed } = self.failures;
        match (rejected, unknown) {
            (Some(status), unknown) => CallOutcome::Rejected { status, after_unknown: unknown.is_some() },
            (None, Some(message)) => CallOutcome::Unknown { message },
            (None, None) => CallOutcome::NotCommitted { message: join_reasons(not_committed) },
        }
    }
}

/// How the attempts of one call have failed.
#[derive(Default)]
struct Failures {
    rejected: Option<Status>,
    unknown: Option<String>,
    /// The newest error of each node. So one wrongly configured node cannot hide why the others did not answer.
    not_committed: BTreeMap<u64, String>,
}

impl Failures {
    fn record(&mut self, node_id: u64, failure: Failure) {
        match failure {
            Failure::NotCommitted { message, .. } | Failure::NeverSent { message } => {
                self.not_committed.insert(node_id, message);
            }
            Failure::Rejected(status) => self.rejected = Some(status),
            Failure::Unknown { message } => self.unknown = Some(message),
            Failure::Timeout => self.unknown = Some(format!("guard node {node_id}: timeout")),
        }
    }
}

impl Failure {
    fn word(&self) -> &'static str {
        match self {
            Self::NotCommitted { .. } => "not committed",
            Self::NeverSent { .. } => "never sent",
            Self::Rejected(_) => "rejected",
            Self::Unknown { .. } => "unknown",
            Self::Timeout => "timeout",
        }
    }
}

fn join_reasons(reasons: BTreeMap<u64, String>) -> String {
    let reasons: Vec<String> = reasons.into_values().collect();
    if reasons.is_empty() {
        "no guard node was asked before the deadline".to_owned()
    } else {
        reasons.join("; ")
    }
}

fn classify(node_id: u64, address: Option<&str>, status: Status) -> Failure {
    if let Some(promise) = not_committed_of(&status) {
        let message = format!("guard node {node_id}: {}", promise.message);
        return Failure::NotCommitted { leader: promise.leader, message };
    }
    if never_sent(&status) {
        let message = format!("guard node {node_id} is unreachable: {}", status_text(&status));
        return Failure::NeverSent { message };
    }
    if is_other_port(&status) {
        let address = address.unwrap_or("its address");
        let message = format!("guard node {node_id}: {address} {OTHER_PORT}");
        return Failure::NeverSent { message };
    }
    match status.code() {
        Code::InvalidArgument
        | Code::NotFound
        | Code::AlreadyExists
        | Code::PermissionDenied
        | Code::Unauthenticated
        | Code::FailedPrecondition
        | Code::OutOfRange
        | Code::Unimplemented => Failure::Rejected(status),
        _ => Failure::Unknown { message: format!("guard node {node_id}: {}", status_text(&status)) },
    }
}

/// Whether there was no connection for the request. The connector's own error means exactly that.
fn never_sent(status: &Status) -> bool {
    let mut causes = std::iter::successors(std::error::Error::source(status), |&error| error.source());
    causes.any(|error| error.is::<tonic::ConnectError>())
}

/// Selects the next node to ask, within one call.
struct Search<'a> {
    client: &'a LeaderClient,
    hint: Option<u64>,
    last: Option<u64>,
    /// Nodes that did not answer, and until when they get no requests.
    suspects: BTreeMap<u64, Instant>,
    hints_at_once: u32,
    backoff: Duration,
    pause: bool,
}

impl<'a> Search<'a> {
    fn new(client: &'a LeaderClient) -> Self {
        let hint = client.leader().or_else(|| client.channels.members.borrow().answering_node());
        Self {
            client,
            hint,
            last: None,
            suspects: BTreeMap::new(),
            hints_at_once: 0,
            backoff: BACKOFF_MIN,
            pause: false,
        }
    }

    /// The next node, after a pause if necessary. `None` if too little time is left or no node may be asked. An attempt
    /// that the deadline interrupts has an unknown outcome, so it is better to stop earlier, with a certain one.
    async fn next(&mut self, limits: CallLimits) -> Option<(u64, Channel)> {
        let deadline = match self.last {
            None => limits.deadline,
            Some(_) => limits.deadline - limits.attempt_timeout / 2,
        };
        if std::mem::take(&mut self.pause) {
            tokio::time::sleep_until(deadline.min(Instant::now() + self.backoff)).await;
            self.backoff = (self.backoff * 2).min(BACKOFF_MAX);
        }
        let now = Instant::now();
        if now >= deadline {
            return None;
        }
        self.suspects.retain(|_, until| *until > now);
        let channels = &self.client.channels;
        let usable: Vec<u64> = channels.node_ids().filter(|id| channels.is_usable(*id)).collect();
        let trusted = |id: &u64| usable.contains(id) && !self.suspects.contains_key(id);
        let hinted = self.hint.take().filter(trusted);
        let node_id = hinted.or_else(|| {
            // Ask the nodes in turn, starting after the last one.
            let start = usable.iter().position(|id| Some(*id) > self.last).unwrap_or(0);
            let mut ring = usable[start..].iter().chain(&usable[..start]);

            // A spare machine can cost a whole attempt. If it leads, the members say so.
            let member = ring.clone().find(|id| trusted(id) && !channels.members.borrow().is_spare(**id));
            member.or_else(|| ring.clone().find(|id| trusted(id))).or_else(|| ring.next()).copied()
        })?;
        self.last = Some(node_id);
        channels.channel(node_id).map(|channel| (node_id, channel))
    }

    /// After a failed attempt, decides which node to ask next, which to avoid, and whether to pause first.
    fn learn(&mut self, node_id: u64, failure: &Failure, took: Duration) {
        if matches!(failure, Failure::Timeout) {
            self.hint = self.client.leader();
        } else {
            self.client.forget(node_id);
        }
        match failure {
            Failure::NotCommitted { leader: Some(leader), .. }
                if *leader != node_id
                    && !self.suspects.contains_key(leader)
                    && self.hints_at_once < HINTS_AT_ONCE_MAX =>
            {
                self.hint = Some(*leader);
                self.hints_at_once += 1;
            }
            Failure::NotCommitted { leader, .. } => {
                self.hint = leader.filter(|leader| *leader != node_id);
                self.hints_at_once = 0;
                self.pause = true;
            }
            Failure::NeverSent { .. } | Failure::Unknown { .. } | Failure::Timeout => {
                let until = Instant::now() + took.max(BACKOFF_MAX) * SUSPICION_ATTEMPTS;
                let first = self.suspects.insert(node_id, until).is_none();
                // Ask the other nodes immediately, but pause before a second round.
                self.pause = !first || self.suspects.len() >= self.client.channels.node_ids().count();
            }
            Failure::Rejected(_) => {}
        }
    }
}

#[cfg(test)]
#[path = "leader_tests.rs"]
mod tests;
