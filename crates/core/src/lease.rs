//! Lease transitions. Only the functions here and [`KeyRecord::end_window_and_lease`] change a holder or an epoch.
//!
//! They keep S3: at every log index a key has at most one holder, and epochs strictly increase.

use crate::book::Settings;
use crate::command::Grounds;
use crate::denial::Denial;
use crate::ids::{Epoch, Holder};
use crate::intent::Watermark;
use crate::invariant::Invariant;
use crate::key::KeyRecord;
use crate::rule::Rule;
use crate::rule_version::OldRules;
use crate::verdict::{Grant, Verdict};

fn already_done(record: &KeyRecord, rule: Rule) -> Verdict {
    Verdict::AlreadyDone { rule, epoch: record.epoch, version: record.version }
}

fn check_registered(record: &KeyRecord, holder: &Holder) -> Result<(), Denial> {
    if record.is_registered(&holder.signer) {
        Ok(())
    } else {
        Err(Denial::NotRegistered { signer: holder.signer.clone() })
    }
}

fn check_epoch(record: &KeyRecord, expected: Epoch) -> Result<(), Denial> {
    if record.epoch == expected {
        Ok(())
    } else {
        Err(Denial::EpochMoved { current: record.epoch, expected })
    }
}

/// Whether `holder` already has the lease, in the epoch `expected` or in the next one. In the next one, the request is
/// a repeat.
fn holds_already(record: &KeyRecord, holder: &Holder, expected: Epoch) -> bool {
    let seen = expected == record.epoch || expected.next() == Some(record.epoch);
    record.holder.as_ref() == Some(holder) && seen
}

/// Revokes the old lease and excludes the heights of its window, because only the old holder knows what it signed
/// there.
fn grant(record: &mut KeyRecord, to: &Holder) -> Result<Verdict, Denial> {
    let next = record.epoch.next().ok_or(Denial::Broken { invariant: Invariant::EpochRises })?;
    let previous = record.holder.clone();
    record.end_window_and_lease();
    if record.policy.lease_ttl_ms.is_some() {
        // The validator of the new holder now runs and signs without approvals.
        record.unused = None;
    }
    record.holder = Some(to.clone());
    record.epoch = next;
    if let Some(primary) = &mut record.primary {
        primary.returned_by = None;
        if primary.signer == to.signer {
            primary.is_suspended = false;
        }
    }
    Ok(Verdict::Granted(Grant { holder: to.clone(), epoch: next, previous }))
}

/// R18: refuses a shared key, because it has no lease. Does not check whether the lease is held.
pub(crate) fn check_leased(record: &KeyRecord) -> Result<(), Denial> {
    if record.policy.shared { Err(Denial::Shared) } else { Ok(()) }
}

/// Takes a free lease (R18, R20 to R22, R25).
pub(crate) fn acquire(record: &mut KeyRecord, holder: &Holder, expected: Epoch) -> Result<Verdict, Denial> {
    check_leased(record)?;
    check_registered(record, holder)?;
    if holds_already(record, holder, expected) {
        return Ok(already_done(record, Rule::LeaseGranted));
    }
    check_epoch(record, expected)?;
    match &record.holder {
        Some(held_by) => Err(Denial::LeaseHeld { holder: held_by.clone(), epoch: record.epoch }),
        None => grant(record, holder),
    }
}

/// Revokes and grants in one step (R18, R20, R21, R27, R25). Changes nothing if `to` already holds the lease.
pub(crate) fn handover(
    record: &mut KeyRecord,
    to: &Holder,
    expected: Epoch,
    grounds: Option<&Grounds>,
    cluster: &Settings,
) -> Result<Verdict, Denial> {
    check_leased(record)?;
    check_registered(record, to)?;
    if holds_already(record, to, expected) {
        return Ok(already_done(record, Rule::LeaseGranted));
    }
    check_epoch(record, expected)?;
    if let Some(grounds) = grounds {
        check_automation(record, grounds, cluster)?;
    }

    // A drain can end with the return of the lease.
    let from = match &record.holder {
        Some(holder) => Some(&holder.signer),
        None => record.primary.as_ref().and_then(|primary| primary.returned_by.as_ref()),
    };
    let in_maintenance = cluster.in_maintenance();
    let is_evacuated = matches!(from, Some(signer) if in_maintenance.contains(signer));
    let verdict = grant(record, to)?;

    // The choice of an operator stands. Maintenance is no choice of a place, and has its own end.
    if let Some(primary) = &mut record.primary
        && primary.signer != to.signer
        && grounds != Some(&Grounds::Automatic)
        && !is_evacuated
        && !in_maintenance.contains(&primary.signer)
    {
        primary.is_suspended = true;
    }
    Ok(verdict)
}

/// R27. The key's own pause is checked before the pause of all keys.
fn check_automation(record: &KeyRecord, grounds: &Grounds, cluster: &Settings) -> Result<(), Denial> {
    match (grounds, record.automation_paused.as_ref().or(cluster.automation_paused())) {
        (Grounds::Automatic, Some(paused)) => Err(Denial::AutomationPaused { paused: paused.clone() }),
        (Grounds::Automatic | Grounds::Fenced(_), _) => Ok(()),
    }
}

/// Releases a lease (R23, R24, R26). The epoch stays the same until the next grant.
pub(crate) fn release(
    record: &mut KeyRecord,
    holder: &Holder,
    epoch: Epoch,
    give_back: Option<&Watermark>,
    old: OldRules,
) -> Result<Verdict, Denial> {
    if record.epoch == epoch && record.holder.is_none() {
        return Ok(already_done(record, Rule::LeaseReleased));
    }
    if record.epoch != epoch || record.holder.as_ref() != Some(holder) {
        return Err(Denial::NotReleasable {
            holder: record.holder.clone(),
            epoch: record.epoch,
            asked: holder.clone(),
            asked_epoch: epoch,
        });
    }
    // Cosigners take the watermark for an approval, so the holder of a split key must not write it.
    if let Some(given) = give_back.filter(|_| !record.is_split()) {
        check_give_back(record, given)?;
        if !old.ignores_floor_of_returns {
            check_above_floor(&record.watermark, given)?;
        }
        record.watermark = given.clone();
        record.window_height = None;
    }
    record.end_window_and_lease();
    record.holder = None;
    if let Some(primary) = &mut record.primary {
        primary.returned_by = Some(holder.signer.clone());
    }
    Ok(Verdict::Released { epoch })
}

/// A holder can only have raised its record, and only inside its window.
fn check_give_back(record: &KeyRecord, given: &Watermark) -> Result<(), Denial> {
    let recorded = &record.watermark;
    let continues = given.is_at_least(recorded)
        && given.is_consistent()
        && given.floor_height() == recorded.floor_height()
        && given.height() <= record.window_height.unwrap_or(recorded.height());
    if continues && (record.window_height.is_some() || given == recorded) {
        return Ok(());
    }
    Err(Denial::GiveBackUnsound {
        up_to_height: record.window_height,
        recorded_height: recorded.height(),
        given_height: given.height(),
    })
}

/// A window starts above the floor, so its holder cannot have approved anything at or below it.
fn check_above_floor(recorded: &Watermark, given: &Watermark) -> Result<(), Denial> {
    let new = given.marks().filter(|mark| !recorded.marks().any(|known| known == *mark));
    match (new.map(|(position, _)| position.height()).min(), recorded.floor_height()) {
        (Some(height), Some(floor_height)) if height <= floor_height => {
            Err(Denial::GiveBackBelowFloor { floor_height, given_height: height })
        }
        _ => Ok(()),
    }
}

/// Who can get approvals: the holder of the lease, or every registered signer of a shared key. A request for a shared
/// key must name no lease. So requests from before the key became shared are refused (R18, R20).
pub(crate) fn check_asker(record: &KeyRecord, asked: &Holder, epoch: Epoch) -> Result<(), Denial> {
    if !record.policy.shared {
        return check_holder(record, asked, epoch);
    }
    if epoch != Epoch::NONE {
        return Err(Denial::Shared);
    }
    check_registered(record, asked)
}

/// Accepts only the holder, and only under the current epoch (R4, R5).
pub(crate) fn check_holder(record: &KeyRecord, asked: &Holder, epoch: Epoch) -> Result<(), Denial> {
    if record.holder.as_ref() != Some(asked) {
        return Err(Denial::NotHolder {
            holder: record.holder.clone(),
            epoch: record.epoch,
            asked: asked.clone(),
        });
    }
    if record.epoch != epoch {
        return Err(Denial::StaleEpoch { current: record.epoch, asked: epoch });
    }
    Ok(())
}

#[cfg(test)]
#[path = "lease_tests.rs"]
mod tests;
