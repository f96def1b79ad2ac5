//! Tells a restored guard cluster what a signer may have signed in an old one.

use crate::channels::status_text;
use crate::guard::GetKeyError;
use crate::leader::{CallLimits, CallOutcome, LeaderClient, Repeat};
use interlock_core::{Claim, ClusterId, KeyId, LocalHistory};
use interlock_proto::v1::guard_client::GuardClient as Rpc;
use interlock_proto::{CHANGES_MAX, history_to_wire, v1};
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::Instant;

/// Time limit of one call.
const CALL_TIMEOUT: Duration = Duration::from_secs(10);

/// The ID of the guard cluster, if it was restored and takes reports.
///
/// # Errors
/// If the guard cluster does not answer.
pub async fn takes_reports(leader: &LeaderClient) -> Result<Option<ClusterId>, GetKeyError> {
    let answer = call(leader, v1::ReportRequest::default(), Duration::from_secs(2)).await?;
    Ok(answer.takes_reports.then(|| interlock_proto::cluster_id(&answer.cluster_id)).transpose()?)
}

/// Reports all watermarks that this signer has from old clusters. `None` says that it has none of that key. Returns
/// the refusals. If there is one, the guard cluster continues to wait for this signer.
///
/// # Errors
/// If some reports have no outcome. It is harmless to report them again.
pub async fn report(
    leader: &LeaderClient,
    cluster: ClusterId,
    watermarks: &BTreeMap<KeyId, Option<Claim>>,
) -> Result<Vec<String>, GetKeyError> {
    let history = |claim| LocalHistory { claim, clusters: Vec::new() };
    let histories = watermarks.iter().map(|(key, claim)| (*key, claim.clone().map(history))).collect();
    report_histories(leader, cluster, &histories).await
}

/// Like [`report`], with the clusters that each watermark was enrolled in.
///
/// # Errors
/// As [`report`].
pub async fn report_histories(
    leader: &LeaderClient,
    cluster: ClusterId,
    watermarks: &BTreeMap<KeyId, Option<LocalHistory>>,
) -> Result<Vec<String>, GetKeyError> {
    let send = async |keys: &[v1::KeyReport]| {
        let request = v1::ReportRequest {
            cluster_id: cluster.0.to_vec(),
            keys: keys.to_vec(),
            finished: keys.is_empty(),
            stopped_key_ids: Vec::new(),
        };
        let answer = call(leader, request, Duration::from_secs(6)).await?;
        if answer.takes_reports {
            return Ok(answer.refusals);
        }
        let message = format!("not all guard nodes are of cluster {cluster}: check the [[guard]] addresses");
        Err(GetKeyError::Refused { message, is_key_missing: false })
    };
    let keys: Vec<_> =
        watermarks.iter().map(|(key, history)| history_to_wire(*key, history.as_ref())).collect();
    let mut refusals = Vec::new();
    for chunk in keys.chunks(CHANGES_MAX) {
        refusals.extend(send(chunk).await?);
    }
    if refusals.is_empty() { send(&[]).await } else { Ok(refusals) }
}

/// Makes the guard cluster freeze these keys, which were frozen or retired in an old one. Call it before the report,
/// which can end a quarantine.
///
/// # Errors
/// If a key may still be active. It is harmless to call this again.
pub async fn report_stops(
    leader: &LeaderClient,
    cluster: ClusterId,
    keys: &[KeyId],
) -> Result<(), GetKeyError> {
    for chunk in keys.chunks(CHANGES_MAX) {
        let stopped_key_ids = chunk.iter().map(|key| key.0.to_vec()).collect();
        let request =
            v1::ReportRequest { cluster_id: cluster.0.to_vec(), stopped_key_ids, ..Default::default() };
        if let Some(refusal) = call(leader, request, Duration::from_secs(6)).await?.refusals.first() {
            let message = format!("a freeze from before the restore was not repeated: {refusal}; retry");
            return Err(GetKeyError::Refused { message, is_key_missing: false });
        }
    }
    Ok(())
}

async fn call(
    leader: &LeaderClient,
    request: v1::ReportRequest,
    attempt_timeout: Duration,
) -> Result<v1::ReportResponse, GetKeyError> {
    let limits =
        CallLimits { deadline: Instant::now() + CALL_TIMEOUT, attempt_timeout, repeat: Repeat::Always };
    let call = |channel| async { Rpc::new(channel).report(request.clone()).await };
    match leader.call(limits, call).await {
        CallOutcome::Answered { answer, .. } => Ok(answer),
        CallOutcome::NotCommitted { message } | CallOutcome::Unknown { message } => {
            Err(GetKeyError::Unavailable { message })
        }
        CallOutcome::Rejected { status, .. } => {
            Err(GetKeyError::Refused { message: status_text(&status), is_key_missing: false })
        }
    }
}
