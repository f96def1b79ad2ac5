//! Finds the leader, and classifies the outcome of a call.
//!
//! Invariant: a request counts as not committed only if a server guarantees it, or if the request never left this
//! process. After a timeout, a broken connection or any other status, the outcome is unknown.

use crate::channels::{Channels, OTHER_PORT, is_other_port, status_text};
use interlock_proto::not_committed_of;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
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
    /// Longest wait for one node.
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

enum Failure {
    NotCommitted { leader: Option<u64>, message: String },
    NeverSent { message: String },
    Rejected(Status),
    Unknown { message: String },
}

/// Sends calls to the current leader. Cheap to clone. Clones share what they learn about the leader.
#[derive(Debug, Clone)]
pub struct LeaderClient {
    channels: Channels,
    leader: Arc<Mutex<Option<u64>>>,
}

impl LeaderClient {
    /// A client that does not know the leader yet.
    pub fn new(channels: Channels) -> Self {
        Self { channels, leader: Arc::default() }
    }

    pub fn channels(&self) -> &Channels {
        &self.channels
    }

    pub fn leader(&self) -> Option<u64> {
        *self.leader.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Stores a node that reports to be the leader.
    pub(crate) fn remember(&self, leader: u64) {
        *self.leader.lock().unwrap_or_else(PoisonError::into_inner) = Some(leader);
    }

    fn forget(&self, node_id: u64) {
        let mut leader = self.leader.lock().unwrap_or_else(PoisonError::into_inner);
        if *leader == Some(node_id) {
            *leader = None;
        }
    }

    /// Calls the leader until it answers or the deadline passes. `call` gets the channel of one node and runs once for
    /// each attempt. Every attempt must send the same request.
    pub async fn call<T, F, Fut>(&self, limits: CallLimits, call: F) -> CallOutcome<T>
    where
        F: Fn(Channel) -> Fut,
        Fut: Future<Output = Result<Response<T>, Status>>,
    {
        // After the deadline, the search asks no node.
        let _late = tokio::time::timeout_at(limits.deadline, self.channels.ready()).await;
        let mut search = Search::new(self);
        let mut unknown: Option<String> = None;
        // The newest error of each node. So one wrongly configured node cannot hide why the others did not answer.
        let mut not_committed: BTreeMap<u64, String> = BTreeMap::new();
        loop {
            let Some((node_id, channel)) = search.next(limits).await else {
                return match unknown {
                    Some(message) => CallOutcome::Unknown { message },
                    None => CallOutcome::NotCommitted { message: join_reasons(not_committed) },
                };
            };
            let asked_at = Instant::now();
            let until = limits.deadline.min(asked_at + limits.attempt_timeout);
            let failure = match tokio::time::timeout_at(until, call(channel)).await {
                Ok(Ok(response)) => {
                    self.remember(node_id);
                    let after_unknown = unknown.is_some();
                    return CallOutcome::Answered { answer: response.into_inner(), after_unknown };
                }
                Ok(Err(status)) => classify(node_id, self.channels.address(node_id).as_deref(), status),
                Err(_) => Failure::Unknown { message: format!("guard node {node_id}: timeout") },
            };
            tracing::debug!(node = node_id, outcome = failure.word(), "attempt failed");
            search.learn(node_id, &failure, asked_at.elapsed());
            match failure {
                Failure::NotCommitted { message, .. } | Failure::NeverSent { message } => {
                    not_committed.insert(node_id, message);
                }
                Failure::Rejected(status) => {
                    return CallOutcome::Rejected { status, after_unknown: unknown.is_some() };
                }
                Failure::Unknown { message } if limits.repeat == Repeat::IfNotCommitted => {
                    return CallOutcome::Unknown { message };
                }
                Failure::Unknown { message } => unknown = Some(message),
            }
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
            let ring = usable[start..].iter().chain(&usable[..start]);
            ring.clone().find(|id| trusted(id)).or_else(|| ring.clone().next()).copied()
        })?;
        self.last = Some(node_id);
        channels.channel(node_id).map(|channel| (node_id, channel))
    }

    /// After a failed attempt, decides which node to ask next, which to avoid, and whether to pause first.
    fn learn(&mut self, node_id: u64, failure: &Failure, took: Duration) {
        self.client.forget(node_id);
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
            Failure::NeverSent { .. } | Failure::Unknown { .. } => {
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
mod tests {
    use super::*;
    use crate::config::GuardEndpoint;

    fn client() -> LeaderClient {
        let guard = |id| GuardEndpoint { id, address: format!("127.0.0.1:{}", 7400 + id) };
        LeaderClient::new(Channels::plaintext(&[guard(1), guard(2), guard(3)]).unwrap())
    }

    /// Bug: an unreachable leader was asked again during the election of the next one.
    #[tokio::test(start_paused = true)]
    async fn a_silent_leader_is_not_asked_again_while_the_others_elect() {
        let client = client();
        client.remember(2);
        let (started, attempt_timeout) = (Instant::now(), Duration::from_millis(400));
        let deadline = started + Duration::from_millis(2_000);
        let limits = CallLimits { deadline, attempt_timeout, repeat: Repeat::Always };
        let mut search = Search::new(&client);
        let mut asked = Vec::new();
        while started.elapsed() < Duration::from_millis(1_200) {
            let (node_id, _) = search.next(limits).await.unwrap();
            asked.push(node_id);
            let failure = if node_id == 2 {
                tokio::time::sleep(attempt_timeout).await;
                Failure::Unknown { message: "silent".to_owned() }
            } else {
                // Until the election ends, followers name the old leader.
                Failure::NotCommitted { leader: Some(2), message: "not the leader".to_owned() }
            };
            search.learn(node_id, &failure, attempt_timeout);
        }
        assert_eq!(asked[0], 2);
        assert!(asked.len() > 5 && !asked[1..].contains(&2), "{asked:?}");
    }

    /// The port for peers does not have the services for clients, and its error does not say so.
    #[test]
    fn a_wrong_port_of_a_node_is_named_and_is_no_refusal() {
        let failure = classify(1, Some("127.0.0.1:7400"), Status::unimplemented(""));
        let Failure::NeverSent { message } = failure else { panic!("{}", failure.word()) };
        assert!(message.contains("127.0.0.1:7400 is not its client port"), "{message}");
        let lacks_method = classify(1, None, Status::unimplemented("unknown method \"x\""));
        assert!(matches!(lacks_method, Failure::Rejected(_)), "{}", lacks_method.word());
    }

    /// Bug: an operator's command failed directly after the start of a cluster. The last node to start refused the
    /// connection, so the client stopped asking it for too long. But the other nodes named exactly this node as the
    /// leader.
    #[tokio::test(start_paused = true)]
    async fn a_node_that_refused_the_connection_is_asked_again_when_others_say_that_it_leads() {
        let client = client();
        client.remember(3);
        let (started, attempt_timeout) = (Instant::now(), Duration::from_millis(1_500));
        let deadline = started + Duration::from_secs(5);
        let limits = CallLimits { deadline, attempt_timeout, repeat: Repeat::IfNotCommitted };
        let mut search = Search::new(&client);
        let (first, _) = search.next(limits).await.unwrap();
        search.learn(first, &Failure::NeverSent { message: "refused".to_owned() }, Duration::from_millis(1));
        assert_eq!(first, 3);
        loop {
            let (node_id, _) = search.next(limits).await.expect("node 3 is asked again in time");
            if node_id == 3 {
                break;
            }
            let failure = Failure::NotCommitted { leader: Some(3), message: "not the leader".to_owned() };
            search.learn(node_id, &failure, Duration::from_millis(2));
        }
        assert!(started.elapsed() < Duration::from_secs(1));
    }
}
