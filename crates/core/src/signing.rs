//! Approvals and windows: what the holder of a lease may ask for (R3 to R16).

use crate::denial::{Denial, Floor};
use crate::ids::{ClusterId, Epoch, KeyId, LogPosition};
use crate::intent::{Intent, Judgement, Watermark};
use crate::invariant::Invariant;
use crate::key::{KeyRecord, Policy};
use crate::rule_version::OldRules;
use crate::verdict::{Approval, Approved, Reserved, Verdict};

/// The lease epoch of a request, and its position in the log.
#[derive(Clone, Copy)]
pub(crate) struct LeaseContext {
    pub(crate) cluster: ClusterId,
    pub(crate) key: KeyId,
    pub(crate) epoch: Epoch,
    pub(crate) at: LogPosition,
    pub(crate) old: OldRules,
}

/// Approves one payload (R17, R6 to R14). Only this command changes a record in place. That is safe, because it changes
/// only the watermark, and the watermark itself refuses to decrease.
pub(crate) fn approve(
    record: &mut KeyRecord,
    context: LeaseContext,
    intent: &Intent,
) -> Result<Approved, Denial> {
    check_no_identity_lease(record)?;
    if let Some(up_to_height) = record.window_height {
        return Err(Denial::WindowOpen { up_to_height, asked: intent.position() });
    }
    let policy = record.policy_from(record.watermark.height());
    let approved = judge_and_advance(&mut record.watermark, policy, context, intent)?;
    record.unused = None;
    record.is_starting &= approved.approval != Approval::Fresh;
    Ok(approved)
}

/// R17: a key with an identity lease gets no approvals and no windows. Checked before the content of the request.
fn check_no_identity_lease(record: &KeyRecord) -> Result<(), Denial> {
    match record.policy.lease_ttl_ms {
        Some(lease_ttl_ms) => Err(Denial::LeaseOnly { lease_ttl_ms }),
        None => Ok(()),
    }
}

/// The only function that approves a payload, for the cluster and for the holder of a window (R7 to R14).
pub(crate) fn judge_and_advance(
    watermark: &mut Watermark,
    policy: Policy,
    context: LeaseContext,
    intent: &Intent,
) -> Result<Approved, Denial> {
    let (approval, timestamp) = match watermark.judge(intent, context.epoch, policy, context.old)? {
        Judgement::Repeat(timestamp) => (Approval::Repeat, timestamp),
        Judgement::Advance => {
            let advanced = watermark.advance(intent, context.epoch);
            advanced.map_err(|invariant| Denial::Broken { invariant })?;
            (Approval::Fresh, intent.timestamp())
        }
    };
    Ok(Approved {
        approval,
        cluster: context.cluster,
        key: context.key,
        position: intent.position(),
        payload: intent.payload(),
        timestamp,
        epoch: context.epoch,
        at: context.at,
    })
}

/// Reserves a window for a request at `height` (R17, R9, R10, R13, R15, R16). A repeated request gets the same answer.
/// A request for a later end extends the window.
pub(crate) fn reserve(
    record: &mut KeyRecord,
    context: LeaseContext,
    height: u64,
    up_to_height: u64,
) -> Result<Verdict, Denial> {
    check_no_identity_lease(record)?;
    let before = record.window_height;
    check_window_start(record, height)?;
    let window_heights = record.policy.window_heights;
    if window_heights == 0 {
        return Err(Denial::WindowsOff);
    }
    if record.is_split() {
        return Err(Denial::SplitHasNoWindows);
    }
    let beyond_numbers = up_to_height > record.watermark.height_max();
    if up_to_height < height || up_to_height - height > window_heights || beyond_numbers {
        return Err(Denial::WindowUnsound { height, up_to_height, window_heights });
    }
    let reserved = before.map_or(up_to_height, |before| before.max(up_to_height));
    let holder = record.holder.clone().ok_or(Denial::Broken { invariant: Invariant::WindowSettled })?;
    record.window_height = Some(reserved);
    record.unused = None;
    record.is_starting = false;
    Ok(Verdict::Reserved(Reserved {
        cluster: context.cluster,
        key: context.key,
        holder,
        epoch: context.epoch,
        up_to_height: reserved,
        watermark: record.watermark.clone(),
        policy: record.policy_from(record.watermark.height()),
        at: context.at,
        repeat: before == Some(reserved),
    }))
}

/// The request that needs the window must be above the floor, not below an approved height, and not too far ahead.
fn check_window_start(record: &KeyRecord, height: u64) -> Result<(), Denial> {
    let watermark: &Watermark = &record.watermark;
    if let Some(floor) = watermark.floor_height().filter(|floor| height <= *floor) {
        return Err(Denial::HeightBelowFloor { floor: Floor::Height(floor), height });
    }
    let settled_height = watermark.height();
    if height < settled_height {
        return Err(Denial::WindowBelow { settled_height, height });
    }
    let reach_height = record.reach_height();
    let max_jump_heights = record.policy_from(reach_height).max_jump_heights;
    if height.saturating_sub(reach_height) > max_jump_heights {
        return Err(Denial::Jump { settled_height: reach_height, asked_height: height, max_jump_heights });
    }
    Ok(())
}
