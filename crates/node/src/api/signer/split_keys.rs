//! What the leader does for split keys: it records the shares of signers, and limits the pace of the holder.

use crate::api::Shared;
use crate::api::answer::no_verdict;
use crate::common::wall_clock::unix_ms;
use crate::sessions::of_signer;
use interlock_core::{Action, Command, Denial, Intent, Protocol, SignerId, Verdict};
use interlock_proto::{cluster_id, key_id, key_to_wire, share_from_wire, v1};
use std::sync::PoisonError;
use tonic::Status;

/// Signers repeat this call, so it writes to the log only if something changes.
pub(super) async fn set_share(
    shared: &Shared,
    signer: SignerId,
    request: &v1::SetShareRequest,
) -> Result<v1::SetShareResponse, Status> {
    let share = request.share.as_ref().map(share_from_wire).transpose()?;
    let cluster = cluster_id(&request.cluster_id)?;
    let key = key_id(&request.key_id)?;
    shared.linearizable().await?;
    let read = || {
        let found = shared.state.read(|applied| {
            let record = applied.state.key(key)?;
            let has_key = record.is_registered(&signer) && record.chain.protocol() == Protocol::Cometbft;
            has_key.then(|| record.clone())
        });
        found.ok_or_else(|| Status::permission_denied(format!("signer {signer} has no CometBFT key {key}")))
    };
    if read()?.share_of(&signer) != share {
        let command = Command { cluster, key, action: Action::SetShare { signer: signer.clone(), share } };
        if let Verdict::Denied(denial) = shared.proposer.propose(command).await.map_err(no_verdict)? {
            return Err(Status::failed_precondition(denial.to_string()));
        }
    }
    Ok(v1::SetShareResponse { key: Some(key_to_wire(key, &read()?)) })
}

/// Refuses an approval of a split key that is too far ahead. It is not proposed then.
pub(super) fn check_pace(shared: &Shared, command: &Command) -> Result<(), Denial> {
    // Only a CometBFT key can be split. Other approvals avoid the state, because reading it can wait for `apply`.
    if !matches!(command.action, Action::Approve { intent: Intent::Cometbft(_), .. }) {
        return Ok(());
    }

    let unix_ms = unix_ms().unwrap_or(0);
    let request = shared.state.read(|applied| applied.state.paced_request(command, unix_ms));
    // A follower proposes nothing.
    let Some(request) = request.filter(|_| shared.raft.is_leader()) else { return Ok(()) };

    let seen_height = shared.sessions.read(|table| {
        let sessions = request.other_signers.iter().flat_map(|signer| of_signer(table, signer));
        let reports = sessions.filter_map(|(_, session)| session.keys.get(&request.key));
        reports.filter_map(|report| report.asked.map(|at| at.height).max(report.chain_height)).max()
    });

    // The paces are consistent after each call.
    let mut paces = shared.paces.lock().unwrap_or_else(PoisonError::into_inner);
    paces.check(&request, seen_height, shared.started_at.elapsed())
}
