//! Operators' changes to a key (R32 to R37): state, settings, signers, and signing history.
//!
//! Each command names the record version that its sender saw and the complete new value, so a duplicate changes
//! nothing. Every change ends an open window, because its holder uses the settings from when the window was opened. The
//! exceptions are a pause of automation and the primary: they do not affect approvals, so the window stays open.

use crate::book::quarantined;
use crate::denial::Denial;
use crate::ethereum;
use crate::freeze::FreezeNote;
use crate::intent::Claim;
use crate::key::{ChainIdentity, KeyRecord, KeyState, OldHistory, Policy, Primary, Protocol};
use crate::key::{LEASE_TTL_MS_MAX, LEASE_TTL_MS_MIN, SIGNERS_PER_KEY_MAX, WINDOW_HEIGHTS_MAX};
use crate::rule::Rule;
use crate::rule_version::OldRules;
use crate::split;
use crate::text::{Reason, SignerId};
use crate::verdict::Verdict;
use alloc::boxed::Box;
use alloc::collections::BTreeSet;
use alloc::sync::Arc;

pub(crate) fn already_done(record: &KeyRecord) -> Verdict {
    Verdict::AlreadyDone { rule: Rule::KeyChanged, epoch: record.epoch, version: record.version }
}

pub(crate) fn check_version(record: &KeyRecord, expected: u64) -> Result<(), Denial> {
    if record.version == expected {
        Ok(())
    } else {
        Err(Denial::VersionMoved { current: record.version, expected })
    }
}

pub(crate) fn check_not_retired(record: &KeyRecord) -> Result<(), Denial> {
    match &record.state {
        KeyState::Active | KeyState::Frozen { .. } | KeyState::Quarantined { .. } => Ok(()),
        state @ KeyState::Retired { .. } => Err(Denial::StateUnfit { state: state.clone() }),
    }
}

/// Raises the record version. If a window is open, this also ends the window and its lease.
pub(crate) fn finish_change(record: &mut KeyRecord) -> Verdict {
    record.end_window_and_lease();
    record.version = record.version.saturating_add(1);
    Verdict::Changed { version: record.version }
}

/// The note belongs to one freeze. So each new state replaces it.
fn set_state(
    record: &mut KeyRecord,
    expected_version: u64,
    state: KeyState,
    note: Option<Box<FreezeNote>>,
) -> Result<Verdict, Denial> {
    if record.state == state && record.freeze_note == note {
        return Ok(already_done(record));
    }
    check_version(record, expected_version)?;
    (record.state, record.freeze_note) = (state, note);
    Ok(finish_change(record))
}

pub(crate) fn freeze(
    record: &mut KeyRecord,
    expected: u64,
    reason: &Reason,
    note: &Option<Box<FreezeNote>>,
) -> Result<Verdict, Denial> {
    check_not_retired(record)?;
    let state = frozen(&record.state, reason);
    set_state(record, expected, state, note.clone())
}

fn frozen(state: &KeyState, reason: &Reason) -> KeyState {
    match state {
        KeyState::Quarantined { reason: quarantined, .. } => {
            KeyState::Quarantined { reason: quarantined.clone(), frozen: Some(reason.clone()) }
        }
        _ => KeyState::Frozen { reason: reason.clone() },
    }
}

pub(crate) fn unfreeze(record: &mut KeyRecord, expected: u64) -> Result<Verdict, Denial> {
    check_not_retired(record)?;
    let state = match &record.state {
        KeyState::Quarantined { reason, .. } => {
            KeyState::Quarantined { reason: reason.clone(), frozen: None }
        }
        _ => KeyState::Active,
    };
    set_state(record, expected, state, None)
}

/// A key that is also frozen stays frozen.
pub(crate) fn end_quarantine(record: &mut KeyRecord) -> Verdict {
    if let KeyState::Quarantined { frozen, .. } = &record.state {
        record.state = frozen.clone().map_or(KeyState::Active, |reason| KeyState::Frozen { reason });
    }
    finish_change(record)
}

/// Why older rules quarantined a key after a report.
pub(crate) const DISPROVED: &str = "a signer has signed more than the restore excluded";

/// Why a key is quarantined after a report that has not raised it.
const REPORTED_LATE: &str =
    "a signer has reported after the lift: the key may have signed more in the old cluster";

/// Quarantines a key again, because a report shows that its history may be incomplete.
pub(crate) fn stop_by_report(record: &mut KeyRecord) {
    let state = quarantined_again(&record.state, REPORTED_LATE);
    if state != record.state {
        record.state = state;
        finish_change(record);
    }
}

impl KeyRecord {
    /// Why a report has stopped this key after its quarantine had ended. `None`: no report has.
    pub fn stopped_by_report(&self) -> Option<&Reason> {
        match &self.state {
            KeyState::Quarantined { reason, .. } if [DISPROVED, REPORTED_LATE].contains(&reason.as_str()) => {
                Some(reason)
            }
            _ => None,
        }
    }
}

/// The refusal of R39: the key's signing history in the old cluster was not stated.
pub(crate) fn old_history_missing(record: &KeyRecord) -> Denial {
    Denial::OldHistoryMissing {
        name: record.name.clone(),
        protocol: record.chain.protocol(),
        above: record.watermark.newest_duty().unwrap_or(0),
        was_there: record.old_history == Some(OldHistory::MissingSince),
    }
}

/// Retires a key permanently. This also ends its lease.
pub(crate) fn retire(record: &mut KeyRecord, expected: u64, reason: &Reason) -> Result<Verdict, Denial> {
    if matches!(record.state, KeyState::Retired { .. }) {
        return Ok(already_done(record));
    }
    check_version(record, expected)?;
    record.state = KeyState::Retired { reason: reason.clone() };
    record.freeze_note = None;
    let verdict = finish_change(record);
    record.holder = None;
    Ok(verdict)
}

/// Why a key is frozen when it stops using identity leases.
const SIGNED_UNSEEN: &str = "left its identity lease: import its signing history, then unfreeze it";

/// Replaces the policy. A key that becomes shared loses its lease: the old holder then requests approvals like every
/// other signer. A key that stops using identity leases is frozen, because the record does not contain what its
/// validator signed (S6).
pub(crate) fn set_policy(
    record: &mut KeyRecord,
    expected: u64,
    policy: Policy,
    reason: &Reason,
    old: OldRules,
) -> Result<Verdict, Denial> {
    check_policy(&record.chain, policy, old)?;
    check_not_retired(record)?;
    if record.policy == policy {
        return Ok(already_done(record));
    }
    if record.is_split() && policy.window_heights > record.policy.window_heights {
        return Err(Denial::SplitHasNoWindows);
    }
    // The holder and the leader must use the same time to live until the lease ends.
    if let Some(holder) = record.holder.as_ref().filter(|_| policy.lease_ttl_ms != record.policy.lease_ttl_ms)
    {
        return Err(Denial::IdentityHeld { holder: holder.clone(), epoch: record.epoch });
    }
    check_version(record, expected)?;
    check_windows_known(policy, old)?;
    let signed_unseen =
        record.unused.is_none() && record.policy.lease_ttl_ms.is_some() && policy.lease_ttl_ms.is_none();
    if signed_unseen && !old.ignores_identity_history {
        // Replace the reason of an older freeze too: the operator who unfreezes the key must read what is missing.
        let missing = Reason::parse(SIGNED_UNSEEN).unwrap_or_else(|_| reason.clone());
        record.state = frozen(&record.state, &missing);
        record.freeze_note = None;
    }
    record.policy = policy;
    let verdict = finish_change(record);
    if policy.shared {
        record.holder = None;
    }
    Ok(verdict)
}

/// Quarantines the key again. A frozen key also stays frozen.
pub(crate) fn quarantined_again(state: &KeyState, why: &'static str) -> KeyState {
    match state {
        KeyState::Frozen { reason } => frozen(&quarantined(why), reason),
        KeyState::Active => quarantined(why),
        KeyState::Quarantined { .. } | KeyState::Retired { .. } => state.clone(),
    }
}

/// Pauses or resumes automation for one key. The holder and its window stay.
pub(crate) fn set_automation(
    record: &mut KeyRecord,
    expected: u64,
    paused: Option<&Reason>,
) -> Result<Verdict, Denial> {
    check_not_retired(record)?;
    if record.automation_paused.as_ref() == paused {
        return Ok(already_done(record));
    }
    check_version(record, expected)?;
    record.automation_paused = paused.cloned();
    record.version = record.version.saturating_add(1);
    Ok(Verdict::Changed { version: record.version })
}

/// A retired key can pass too, because its trail belongs to a team.
pub(crate) fn set_team(
    record: &mut KeyRecord,
    expected: u64,
    team_name: &crate::KeyName,
) -> Result<Verdict, Denial> {
    if record.name_for_teams() == team_name.as_str() {
        return Ok(already_done(record));
    }
    check_version(record, expected)?;

    record.team_name = (*team_name != record.name).then(|| Box::new(team_name.clone()));
    record.version = record.version.saturating_add(1);
    Ok(Verdict::Changed { version: record.version })
}

/// A stopped key has no wait yet, and a key that has signed has none any more.
pub(crate) fn skip_wait(record: &mut KeyRecord, expected: u64) -> Result<Verdict, Denial> {
    if record.state != KeyState::Active {
        return Err(Denial::StateUnfit { state: record.state.clone() });
    }
    if !record.is_starting || record.skips_wait() {
        return Ok(already_done(record));
    }
    check_version(record, expected)?;

    record.version = record.version.saturating_add(1);
    record.wait_skipped_version = Some(record.version);
    Ok(Verdict::Changed { version: record.version })
}

/// Naming the same primary again ends its suspension.
pub(crate) fn set_primary(
    record: &mut KeyRecord,
    expected: u64,
    signer: Option<&SignerId>,
) -> Result<Verdict, Denial> {
    if let Some(signer) = signer
        && !record.is_registered(signer)
    {
        return Err(Denial::NotRegistered { signer: signer.clone() });
    }
    check_not_retired(record)?;

    let returned_by = record.primary.as_ref().and_then(|old| old.returned_by.clone());
    let primary =
        signer.map(|signer| Box::new(Primary { signer: signer.clone(), is_suspended: false, returned_by }));
    if record.primary == primary {
        return Ok(already_done(record));
    }
    check_version(record, expected)?;

    record.primary = primary;
    record.version = record.version.saturating_add(1);
    Ok(Verdict::Changed { version: record.version })
}

/// Refuses a list without the holder of an identity lease, because that holder signs until the lease expires. So an
/// identity lease becomes free only by a release.
fn check_identity_holder_stays(record: &KeyRecord, signers: &[SignerId]) -> Result<(), Denial> {
    match &record.holder {
        Some(holder) if record.policy.lease_ttl_ms.is_some() && !signers.contains(&holder.signer) => {
            Err(Denial::IdentityHeld { holder: holder.clone(), epoch: record.epoch })
        }
        Some(_) | None => Ok(()),
    }
}

/// Replaces the list of signers. A holder that is no longer registered loses its lease.
pub(crate) fn set_signers(
    record: &mut KeyRecord,
    expected: u64,
    signers: &[SignerId],
) -> Result<Verdict, Denial> {
    check_signers(signers)?;
    check_not_retired(record)?;
    if *record.signers == *signers {
        return Ok(already_done(record));
    }
    check_identity_holder_stays(record, signers)?;
    check_version(record, expected)?;
    split::keep_only(record, signers)?;
    record.signers = Arc::from(signers);
    record.primary.take_if(|primary| !signers.contains(&primary.signer));
    let verdict = finish_change(record);
    record.holder = record.holder.take().filter(|holder| signers.contains(&holder.signer));
    Ok(verdict)
}

/// Raises the watermark to a claim. A claim that the record already covers changes nothing.
pub(crate) fn import(
    record: &mut KeyRecord,
    expected: u64,
    claim: &Claim,
    jump_confirmed: bool,
    old: OldRules,
) -> Result<Verdict, Denial> {
    let mut raised = record.watermark.clone();
    raised.raise_under(claim, old)?;
    check_not_retired(record)?;
    if raised == record.watermark {
        return Ok(already_done(record));
    }
    check_version(record, expected)?;
    if !jump_confirmed {
        record.watermark.judge_import_jump(&raised, record.reach_height(), record.policy, old)?;
    }
    record.watermark = raised;
    if record.watermark.may_repeat() {
        record.unused = None;
    }
    Ok(finish_change(record))
}

/// R32: a key has 1 to [`SIGNERS_PER_KEY_MAX`] signers, all different.
pub(crate) fn check_signers(signers: &[SignerId]) -> Result<(), Denial> {
    let distinct: BTreeSet<_> = signers.iter().collect();
    if distinct.is_empty() || distinct.len() != signers.len() || distinct.len() > SIGNERS_PER_KEY_MAX {
        return Err(Denial::UnsoundSigners { count: u32::try_from(signers.len()).unwrap_or(u32::MAX) });
    }
    Ok(())
}

/// R33: the settings must be within their limits, and fit each other and the key's protocol.
pub(crate) fn check_policy(chain: &ChainIdentity, policy: Policy, old: OldRules) -> Result<(), Denial> {
    let Policy { max_jump_heights, lock_rule: _, window_heights, lease_ttl_ms, shared } = policy;
    let can_be_shared = match chain {
        ChainIdentity::Cometbft(_) | ChainIdentity::Testnet { .. } => false,
        ChainIdentity::Tezos(_) => !old.lacks_bakers,
        ChainIdentity::Ethereum { .. } | ChainIdentity::Generic(_) => true,
    };
    if shared && (!can_be_shared || window_heights != 0 || lease_ttl_ms.is_some()) {
        return Err(Denial::UnsoundShared { lease_ttl_ms, window_heights, protocol: chain.protocol() });
    }
    if let Some(lease_ttl_ms) = lease_ttl_ms {
        let generic = matches!(chain, ChainIdentity::Generic(_));
        let bounded = (LEASE_TTL_MS_MIN..=LEASE_TTL_MS_MAX).contains(&lease_ttl_ms);
        if !generic || !bounded || window_heights != 0 {
            return Err(Denial::UnsoundLease { lease_ttl_ms, window_heights, protocol: chain.protocol() });
        }
    }
    let windows_fit = window_heights <= WINDOW_HEIGHTS_MAX && (window_heights == 0 || chain.has_windows());
    let jump_min = match chain.protocol() {
        Protocol::Ethereum => ethereum::MAX_JUMP_SLOTS_MIN,
        Protocol::Cometbft | Protocol::Tezos | Protocol::Generic => 1,
    };
    if windows_fit && max_jump_heights >= window_heights.max(jump_min) {
        return Ok(());
    }
    Err(Denial::UnsoundPolicy { window_heights, max_jump_heights, protocol: chain.protocol() })
}

/// R41, in a replay of rule version 1.
pub(crate) fn check_windows_known(policy: Policy, old: OldRules) -> Result<(), Denial> {
    if old.lacks_windows && policy.window_heights > 0 {
        return Err(Denial::RulesTooOld { current: 1, needed: 2 });
    }
    Ok(())
}

#[cfg(test)]
#[path = "operator_tests.rs"]
mod tests;
