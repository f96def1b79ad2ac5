//! Returns the result of a proposal to its caller. One end sends the result, the other waits for it. Both record times
//! and results in the metrics.

use crate::common::metrics::{Ending, ProposalMetrics};
use crate::consensus::proposer::ProposeError;
use crate::consensus::proposer::trace::{ApprovalTrace, Stages};
use interlock_core::{Action, Command, Epoch, Verdict};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::oneshot;

type Outcome = Result<Verdict, ProposeError>;

/// The message between the ends.
#[derive(Debug)]
struct Delivery {
    outcome: Outcome,
    /// When a batch took the proposal.
    taken: Instant,
    at: Instant,
}

/// Creates both ends for one proposal.
pub(super) fn open(metrics: &Arc<ProposalMetrics>, command: &Command) -> (VerdictSender, PendingVerdict) {
    let (sender, receiver) = oneshot::channel();
    let (is_approval, since) = (matches!(command.action, Action::Approve { .. }), Instant::now());
    metrics.pending.rise();
    let is_shared = matches!(command.action, Action::Approve { epoch: Epoch::NONE, .. });
    let answer = VerdictSender { sender, metrics: Arc::clone(metrics), is_approval, is_shared, since };
    let metrics = Arc::clone(metrics);
    let verdicts = PendingVerdict { receiver, metrics, is_approval, since, counted: false, trace: None };
    (answer, verdicts)
}

fn ending(outcome: &Outcome) -> Ending {
    match outcome {
        Ok(verdict) if verdict.is_denied() => Ending::Denied,
        Ok(_) => Ending::Approved,
        Err(ProposeError::NotCommitted { .. }) => Ending::NotCommitted,
        Err(ProposeError::Unknown(_)) => Ending::Unknown,
    }
}

/// The end that sends the result.
#[derive(Debug)]
pub(super) struct VerdictSender {
    sender: oneshot::Sender<Delivery>,
    metrics: Arc<ProposalMetrics>,
    is_approval: bool,
    /// An approval without a lease, for a shared key.
    is_shared: bool,
    since: Instant,
}

impl VerdictSender {
    /// Whether the caller still waits for the result.
    pub(super) fn is_awaited(&self) -> bool {
        !self.sender.is_closed()
    }

    /// Call this when a batch takes the proposal.
    pub(super) fn taken(&mut self) {
        let now = Instant::now();
        if self.is_approval {
            self.metrics.queue.observe(now.duration_since(self.since));
        }
        self.since = now;
    }

    /// Records the time to encode the whole batch.
    pub(super) fn encoded(&self, took: Duration) {
        if self.is_approval {
            self.metrics.encode.observe(took);
        }
    }

    /// Sends the result. Returns false if the caller has stopped waiting.
    pub(super) fn send(self, outcome: Outcome) -> bool {
        let now = Instant::now();
        if let Ok(verdict) = &outcome {
            if self.is_approval {
                self.metrics.commit.observe(now.duration_since(self.since));
            }
            if let Verdict::Denied(denial) = verdict {
                self.metrics.refused(denial.rule(), self.is_shared);
            }
        }
        self.sender.send(Delivery { outcome, taken: self.since, at: now }).is_ok()
    }
}

/// The end that waits. If it is dropped without a result, the outcome is unknown.
#[derive(Debug)]
pub(super) struct PendingVerdict {
    receiver: oneshot::Receiver<Delivery>,
    metrics: Arc<ProposalMetrics>,
    is_approval: bool,
    since: Instant,
    counted: bool,
    /// Set if the stages of this approval are logged or exported.
    pub(super) trace: Option<Box<ApprovalTrace>>,
}

impl PendingVerdict {
    /// Waits for the result, and records it in the metrics and the trace.
    pub(super) async fn wait(mut self) -> Result<Outcome, oneshot::error::RecvError> {
        let Delivery { outcome, taken, at } = (&mut self.receiver).await?;
        self.counted = true;
        self.metrics.ended(self.is_approval, ending(&outcome));
        if self.is_approval && outcome.is_ok() {
            self.metrics.answer.observe(at.elapsed());
            self.metrics.whole.observe(self.since.elapsed());
        }
        if let Some(trace) = &self.trace {
            trace.answered(&outcome, &Stages { queued: self.since, taken, decided: at });
        }
        Ok(outcome)
    }
}

impl Drop for PendingVerdict {
    fn drop(&mut self) {
        self.metrics.pending.fall();
        if !self.counted {
            self.metrics.ended(self.is_approval, Ending::Unknown);
            if let Some(trace) = &self.trace {
                trace.given_up();
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use interlock_core::ethereum::EthereumIntent;
    use interlock_core::{ClusterId, Denial, Digest, Holder, Incarnation, Intent, KeyId, Rule, SignerId};

    fn raise() -> Command {
        let cluster = ClusterId([1; 16]);
        let action = Action::RaiseRules { expected_rules: 1, rules: 2 };
        Command { cluster, key: KeyId::of_cluster(cluster), action }
    }

    #[tokio::test]
    async fn every_proposal_ends_in_one_class_and_leaves_nothing_pending() {
        let metrics = Arc::new(ProposalMetrics::default());
        let (answer, verdicts) = open(&metrics, &raise());
        assert_eq!(metrics.pending.get(), 1);
        assert!(answer.send(Ok(Verdict::RulesRaised { rules: 2 })));
        verdicts.wait().await.unwrap().unwrap();
        let (answer, verdicts) = open(&metrics, &raise());
        assert!(answer.send(Err(ProposeError::Unknown("test".into()))));
        verdicts.wait().await.unwrap().unwrap_err();
        let (late, caller_that_has_gone) = open(&metrics, &raise());
        drop(caller_that_has_gone);
        assert!(!late.send(Ok(Verdict::RulesRaised { rules: 2 })), "nobody waits");
        let (answer, verdicts) = open(&metrics, &raise());
        assert!(answer.send(Err(ProposeError::NotCommitted { leader: None, message: "test".into() })));
        verdicts.wait().await.unwrap().unwrap_err();
        let counted = &metrics.proposals;
        assert_eq!((counted.approved.get(), counted.not_committed.get(), counted.unknown.get()), (1, 1, 2));
        assert_eq!(metrics.pending.get(), 0);
        assert_eq!(metrics.whole.read().count, 0, "these were no approvals");
    }

    /// Several validator clients with a shared key cause such refusals all the time. They must not wake an operator.
    #[tokio::test]
    async fn a_double_sign_with_a_shared_key_is_also_counted_apart() {
        let metrics = Arc::new(ProposalMetrics::default());
        for (epoch, apart) in [(Epoch(1), 0), (Epoch::NONE, 1)] {
            let intent = Intent::Ethereum(EthereumIntent::Block { slot: 7, signing_root: Digest([1; 32]) });
            let holder =
                Holder { signer: SignerId::parse("alpha").unwrap(), incarnation: Incarnation([1; 16]) };
            let (at, recorded, asked) = (intent.position(), Digest([2; 32]), Digest([1; 32]));
            let action = Action::Approve { holder, epoch, intent };
            let command = Command { cluster: ClusterId([1; 16]), key: KeyId([1; 32]), action };
            let (answer, _waits) = open(&metrics, &command);
            assert!(answer.send(Ok(Verdict::Denied(Denial::Conflict { at, recorded, asked }))));
            assert_eq!(metrics.shared_conflicts.get(), apart);
        }
        assert!(metrics.refusals().any(|counted| counted == (Rule::NoConflict, 2)));
    }
}
