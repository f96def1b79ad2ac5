//! What the leader does for split keys: it records the shares of signers, and limits the pace of the holder.

use crate::api::Shared;
use crate::api::answer::no_verdict;
use crate::api::signer::pace::Pace;
use crate::common::wall_clock::unix_ms;
use crate::sessions::of_signer;
use interlock_core::{Action, Command, Denial, Intent, Protocol, SignerId, Verdict};
use interlock_proto::{cluster_id, key_id, key_to_wire, share_from_wire, v1};
use std::sync::PoisonError;
use std::time::Instant;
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
    let Action::Approve { holder, intent: intent @ Intent::Cometbft(_), .. } = &command.action else {
        return Ok(());
    };
    let split = shared.state.read(|applied| {
        let record = applied.state.key(command.key).filter(|record| record.is_split())?;
        // A new leader does not know how long the key was away, but the log does.
        let by_time = applied.state.height_by_time(command.key, unix_ms().unwrap_or(0));
        Some((record.reach_height(), record.policy.max_jump_heights, record.signers.clone(), by_time))
    });
    // A follower proposes nothing.
    let Some((reached, max_jump_heights, signers, by_time)) = split.filter(|_| shared.raft.is_leader())
    else {
        return Ok(());
    };
    let seen = shared.sessions.read(|table| {
        let others = signers.iter().filter(|signer| **signer != holder.signer);
        let sessions = others.flat_map(|signer| of_signer(table, signer));
        let reports = sessions.filter_map(|(_, session)| session.keys.get(&command.key));
        reports.filter_map(|report| report.asked.map(|at| at.height).max(report.chain_height)).max()
    });
    // A pace is consistent after each call.
    let (mut paces, now) = (shared.paces.lock().unwrap_or_else(PoisonError::into_inner), Instant::now());
    let pace = paces.entry(command.key).or_insert_with(|| Pace::new(reached, now));
    let (limit, asked_height) = (
        pace.limit(reached, seen.max(by_time).unwrap_or(0), max_jump_heights, now),
        intent.position().height(),
    );
    if asked_height <= limit {
        return Ok(());
    }
    Err(Denial::TooFast { asked_height, height_max: limit })
}
