//! Results of proposals, and the time that approvals spend in each stage.

use interlock_core::Rule;
use interlock_telemetry::metrics::{Counter, Histogram, Level};

#[derive(Debug, Clone, Copy)]
pub(crate) enum Ending {
    /// For commands other than approvals: done.
    Approved,
    Denied,
    NotCommitted,
    Unknown,
}

/// Number of proposals by result.
#[derive(Debug, Default)]
pub(crate) struct Outcomes {
    pub(crate) approved: Counter,
    pub(crate) denied: Counter,
    pub(crate) not_committed: Counter,
    pub(crate) unknown: Counter,
}

impl Outcomes {
    fn count(&self, ending: Ending) {
        match ending {
            Ending::Approved => self.approved.add_one(),
            Ending::Denied => self.denied.add_one(),
            Ending::NotCommitted => self.not_committed.add_one(),
            Ending::Unknown => self.unknown.add_one(),
        }
    }
}

#[derive(Debug, Default)]
pub(crate) struct ProposalMetrics {
    pub(crate) pending: Level,
    /// All kinds of commands. `approved` counts the commands that were done.
    pub(crate) proposals: Outcomes,
    pub(crate) approvals: Outcomes,
    /// Refusals of any command.
    refusals: ByRule,
    /// Refused double signs with shared keys. They are normal while several validator clients are active.
    pub(crate) shared_conflicts: Counter,
    /// Approvals: time in the queue, until a batch takes them.
    pub(crate) queue: Histogram,
    /// Approvals: time to encode their batch.
    pub(crate) encode: Histogram,
    /// Approvals: time from the queue to the result. It contains replication, the fsyncs of a majority, and `apply`.
    pub(crate) commit: Histogram,
    /// Approvals: time from the result until the waiting call continues.
    pub(crate) answer: Histogram,
    /// Approvals: total time.
    pub(crate) whole: Histogram,
}

/// A counter for each rule, by its position in [`Rule::ALL`].
#[derive(Debug)]
struct ByRule(Vec<Counter>);

impl Default for ByRule {
    fn default() -> Self {
        Self(Rule::ALL.iter().map(|_| Counter::default()).collect())
    }
}

impl ProposalMetrics {
    /// A proposal has its result, or its caller stopped waiting.
    pub(crate) fn ended(&self, is_approval: bool, ending: Ending) {
        self.proposals.count(ending);
        if is_approval {
            self.approvals.count(ending);
        }
    }

    pub(crate) fn refusals(&self) -> impl Iterator<Item = (Rule, u64)> + '_ {
        Rule::ALL.iter().copied().zip(self.refusals.0.iter().map(Counter::get))
    }

    pub(crate) fn refused(&self, rule: Rule, is_shared: bool) {
        if is_shared && rule == Rule::NoConflict {
            self.shared_conflicts.add_one();
        }
        if let Some(at) = Rule::ALL.iter().position(|known| *known == rule) {
            self.refusals.0[at].add_one();
        }
    }
}
