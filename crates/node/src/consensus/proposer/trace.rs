//! Follows one approval through the leader. It logs the result and creates a span for each stage, with the request ID.
//!
//! If log level `debug` is disabled and no spans are exported, this costs only one comparison for each approval.

use crate::consensus::proposer::ProposeError;
use crate::consensus::proposer::applied_log;
use interlock_core::{Command, KeyId, Verdict};
use interlock_proto::RequestId;
use interlock_telemetry::otlp::is_exported;
use std::time::{Duration, Instant};
use tracing::{Span, debug, debug_span, field::display};

/// When an approval reached each stage.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Stages {
    pub(crate) queued: Instant,
    /// When a batch took it.
    pub(crate) taken: Instant,
    /// When its result was known.
    pub(crate) decided: Instant,
}

/// An open approval whose stages are logged or exported.
#[derive(Debug)]
pub(crate) struct ApprovalTrace {
    id: RequestId,
    key: KeyId,
    lead: Span,
}

impl ApprovalTrace {
    /// Starts when the command is received. Returns `None` if no log or span is needed, or if the command is not an
    /// approval. The caller may pass its own request ID.
    pub(crate) fn begin(id: Option<RequestId>, command: &Command) -> Option<Box<Self>> {
        if !applied_log::is_wanted() {
            return None;
        }
        let (id, key) = (id.or_else(|| applied_log::request_id(command))?, command.key);
        Some(Box::new(Self { id, key, lead: debug_span!("lead", request_id = %id, %key) }))
    }

    /// Logs that the answer is sent now. For an approval, the log index identifies its entry in the audit trail of
    /// every node.
    pub(crate) fn answered(&self, outcome: &Result<Verdict, ProposeError>, stages: &Stages) {
        let (request_id, key) = (display(self.id), self.key);
        self.lead.in_scope(|| match outcome {
            Ok(Verdict::Approved(approved)) => {
                let (position, log_index) = (approved.position, approved.at.log_index);
                debug!(request_id, %key, %position, log_index, "approved");
            }
            Ok(Verdict::Denied(denial)) => {
                debug!(request_id, %key, rule = %denial.rule(), %denial, "denied");
            }
            Ok(verdict) => debug!(request_id, %key, ?verdict, "not a verdict on an approval"),
            Err(error) => debug!(request_id, %key, %error, "no verdict"),
        });
        if outcome.is_ok() && is_exported(self.id.0) {
            self.export_stages(stages);
        }
    }

    /// Call this if the caller stopped waiting, or if no batch took the command.
    pub(crate) fn given_up(&self) {
        let request_id = display(self.id);
        self.lead.in_scope(|| debug!(request_id, key = %self.key, "no verdict: given up"));
    }

    fn export_stages(&self, Stages { queued, taken, decided }: &Stages) {
        let (request_id, now) = (self.id, Instant::now());
        let between = |from: Instant, to: Instant| (nanos(now - from), nanos(to - from));
        let (ago_ns, took_ns) = between(*queued, *taken);
        drop(debug_span!("queue", %request_id, ago_ns, took_ns));
        let (ago_ns, took_ns) = between(*taken, *decided);
        drop(debug_span!("replicate", %request_id, ago_ns, took_ns));
        let (ago_ns, took_ns) = between(*decided, now);
        drop(debug_span!("answer", %request_id, ago_ns, took_ns));
    }
}

pub(crate) fn nanos(duration: Duration) -> u64 {
    u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX)
}
