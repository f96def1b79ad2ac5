//! Takes the reports of a signer after a restore. The approval rules decide what they change (R39).

use crate::api::Shared;
use crate::api::answer::no_verdict;
use interlock_core::{Command, SignerId, Verdict};
use interlock_proto::{CHANGES_MAX, report_commands, v1};
use tonic::Status;

/// Answers only if every report has an outcome. Otherwise the signer repeats the call, which is harmless.
pub(super) async fn serve(
    shared: &Shared,
    signer: &SignerId,
    request: &v1::ReportRequest,
) -> Result<v1::ReportResponse, Status> {
    let count = request.keys.len();
    if count > CHANGES_MAX || (count > 0 && request.finished) {
        return Err(Status::invalid_argument(format!(
            "{count} keys: give at most {CHANGES_MAX}, and set `finished` in a later call without keys"
        )));
    }
    shared.linearizable().await?;
    let commands = report_commands(signer, request)?;
    let takes_reports = shared.state.read(|applied| applied.state.book().takes_reports());
    let mut refusals = Vec::new();
    if takes_reports {
        refusals = propose(shared, &commands).await?;
    }
    if !commands.is_empty() {
        let implied = shared.state.read(|applied| applied.state.book().implied_reports());
        refusals.extend(propose(shared, &implied).await?);
    }
    Ok(v1::ReportResponse { cluster_id: shared.local.cluster.0.to_vec(), takes_reports, refusals })
}

/// Returns the refusals.
async fn propose(shared: &Shared, commands: &[Command]) -> Result<Vec<String>, Status> {
    let mut refusals = Vec::new();
    for commands in commands.chunks(CHANGES_MAX) {
        let keys: Vec<_> = commands.iter().map(|command| command.key).collect();
        for (key, verdict) in keys.into_iter().zip(shared.proposer.propose_each(commands.to_vec()).await) {
            if let Verdict::Denied(denial) = verdict.map_err(no_verdict)? {
                refusals.push(format!("key {key}: {denial}"));
            }
        }
    }
    Ok(refusals)
}
