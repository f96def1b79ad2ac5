//! If a signer reports a signature that was never approved, its key is frozen.
//!
//! Invariant: an outdated state never freezes a key. First, the report is compared with the state of this node. If it
//! is higher, it is compared again after a linearizable read that started after the report arrived. An approval is
//! committed before its signature exists, and the signature exists before it is reported. So that read contains the
//! approval.

use crate::placement::View;
use crate::sessions::of_signer;
use interlock_core::cometbft::Position;
use interlock_core::{Action, ClusterId, Command, Holder, KeyId, KeyName, KeyRecord, KeyState, Reason};
use std::future::Future;

/// A reported signature above the record of its key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ReportedSignature {
    pub(crate) key: KeyId,
    pub(crate) by: Holder,
    pub(crate) signed: Position,
}

/// The freeze that follows from a confirmed report.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Freeze {
    pub(crate) name: KeyName,
    /// One line for display, with both positions.
    pub(crate) text: String,
    pub(crate) command: Command,
}

/// Whether the cluster never allowed a signature at this position. Then it is above the approvals, the floor and the
/// reserved window.
pub(crate) fn is_unapproved(record: &KeyRecord, signed: Position) -> bool {
    let Some(watermark) = record.watermark.cometbft() else { return false };
    signed.height > watermark.floor_height
        && record.window_height.is_none_or(|up_to| signed.height > up_to)
        && watermark.last.is_none_or(|last| signed > last.position)
}

/// Whether the key can sign, or could after an operator lifts its quarantine.
pub(crate) fn is_running(record: &KeyRecord) -> bool {
    matches!(record.state, KeyState::Active | KeyState::Quarantined { frozen: None, .. })
}

/// The highest report of a registered signer above the record.
pub(crate) fn reported_signature(
    view: &View<'_>,
    key: KeyId,
    record: &KeyRecord,
) -> Option<ReportedSignature> {
    let processes = record.signers.iter().flat_map(|signer| of_signer(view.sessions, signer));
    let signed = processes.filter_map(|(by, session)| Some((by, session.keys.get(&key)?.signed?)));
    let beyond = signed.filter(|(_, signed)| is_unapproved(record, *signed));
    beyond.max_by_key(|(_, signed)| *signed).map(|(by, signed)| ReportedSignature {
        key,
        by: by.clone(),
        signed,
    })
}

/// Waits for `up_to_date`, then reads the record and compares the report with it. If `up_to_date` returns false, the
/// record may be outdated, so nothing is frozen.
pub(crate) async fn confirm(
    reported: &ReportedSignature,
    cluster: ClusterId,
    up_to_date: impl Future<Output = bool>,
    record: impl FnOnce() -> Option<KeyRecord>,
) -> Option<Freeze> {
    if !up_to_date.await {
        return None;
    }
    judge(reported, cluster, &record()?)
}

/// Returns what follows from a report. The record must be up to date.
pub(super) fn judge(reported: &ReportedSignature, cluster: ClusterId, record: &KeyRecord) -> Option<Freeze> {
    let report_counts = is_running(record) && record.is_registered(&reported.by.signer);
    (report_counts && is_unapproved(record, reported.signed)).then(|| freeze(reported, cluster, record))
}

fn freeze(reported: &ReportedSignature, cluster: ClusterId, record: &KeyRecord) -> Freeze {
    let ReportedSignature { key, by, signed } = reported;
    let approved = record.watermark.cometbft().and_then(|watermark| watermark.last);
    let approved = match approved {
        Some(last) => last.position.to_string(),
        None => format!("nothing above height {}", record.reach_height()),
    };
    let text = format!("automatic: {by} reports that it signed {signed}; approved: {approved}");
    let reason = Reason::lossy(&text);
    let action = Action::Freeze { expected_version: record.version, reason, note: None };
    Freeze { name: record.name.clone(), text, command: Command { cluster, key: *key, action } }
}

#[cfg(test)]
#[path = "overrun_tests.rs"]
mod tests;
