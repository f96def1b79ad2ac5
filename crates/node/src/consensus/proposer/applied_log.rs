//! Logs each approval when this node applies it, with the request ID. So a request can be followed from its signer
//! through the leader to every follower. This runs only if log level `debug` is enabled or spans are exported.
//!
//! `apply` must never wait for this. If the reader is too slow, it loses lines and reports that.

use crate::consensus::proposer::nanos;
use interlock_core::{Action, Command, Verdict};
use interlock_proto::{RequestId, intent_to_wire};
use interlock_store::{AppliedEntry, StateHandle};
use interlock_telemetry::otlp::is_exported;
use tokio::sync::broadcast::error::RecvError;
use tracing::{Level, debug, debug_span};

pub(crate) fn is_wanted() -> bool {
    tracing::enabled!(Level::DEBUG)
}

/// Runs until the node stops.
pub(crate) async fn run(state: StateHandle, node_id: u64) -> String {
    let mut applied = state.subscribe();
    loop {
        match applied.recv().await {
            Ok(entry) => {
                let items = entry.batch.commands().iter().zip(&entry.verdicts.0);
                for (item, (command, verdict)) in (0_u32..).zip(items) {
                    log_command(node_id, &entry, item, command, verdict);
                }
            }
            Err(RecvError::Lagged(lost)) => debug!(lost, "lost events: entries were applied too fast"),
            Err(RecvError::Closed) => return "no more events from the state".to_owned(),
        }
    }
}

/// The request ID of a command, if it is an approval.
pub(crate) fn request_id(command: &Command) -> Option<RequestId> {
    let Action::Approve { holder, intent, .. } = &command.action else { return None };
    Some(RequestId::of_approval(command.key, holder.incarnation, &intent_to_wire(intent)))
}

/// The span covers the whole entry, because its commands are applied together.
fn log_command(node_id: u64, entry: &AppliedEntry, item: u32, command: &Command, verdict: &Verdict) {
    let Some(request_id) = request_id(command) else { return };
    let exported = is_exported(request_id.0);
    let ago_ns = exported.then(|| nanos(entry.began.elapsed()));
    let took_ns = exported.then(|| nanos(entry.ended - entry.began));
    let span = debug_span!("apply", %request_id, node_id, key = %command.key, ago_ns, took_ns);
    let rule = verdict.rule();
    span.in_scope(|| debug!(log_index = entry.log_id.index, item, %rule, "applied"));
}
