//! Takes the reports of a signer after a restore. The approval rules decide what they change (R39).

use crate::api::Shared;
use crate::api::answer::no_verdict;
use interlock_core::{Action, Command, KeyId, Reason, SignerId, Verdict};
use interlock_proto::{CHANGES_MAX, cluster_id, key_id, report_commands, v1};
use tonic::Status;

/// Answers only if every report has an outcome. Otherwise the signer repeats the call, which is harmless.
pub(super) async fn serve(
    shared: &Shared,
    signer: &SignerId,
    request: &v1::ReportRequest,
) -> Result<v1::ReportResponse, Status> {
    let count = request.keys.len() + request.stopped_key_ids.len();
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
        refusals = propose(shared, &freezes(shared, signer, request)?).await?;
        refusals.extend(propose(shared, &commands).await?);
    }
    if !commands.is_empty() {
        let implied = shared.state.read(|applied| applied.state.book().implied_reports());
        refusals.extend(propose(shared, &implied).await?);
    }
    Ok(v1::ReportResponse { cluster_id: shared.local.cluster.0.to_vec(), takes_reports, refusals })
}

/// A signer can freeze its own keys, but it can neither unfreeze nor retire one. So its word does nothing final (S8).
fn freezes(shared: &Shared, signer: &SignerId, request: &v1::ReportRequest) -> Result<Vec<Command>, Status> {
    if request.stopped_key_ids.is_empty() {
        return Ok(Vec::new());
    }
    let cluster = cluster_id(&request.cluster_id)?;
    let keys: Vec<KeyId> = request.stopped_key_ids.iter().map(|key| key_id(key)).collect::<Result<_, _>>()?;
    let reason = Reason::of_remembered_stop(signer);

    Ok(shared.state.read(|applied| {
        let freeze = |key: KeyId| {
            let record =
                applied.state.key(key).filter(|it| it.is_registered(signer) && !it.state.stays_stopped())?;
            let action =
                Action::Freeze { expected_version: record.version, reason: reason.clone(), note: None };
            Some(Command { cluster, key, action })
        };
        keys.into_iter().filter_map(freeze).collect()
    }))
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
