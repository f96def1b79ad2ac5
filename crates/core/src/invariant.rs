//! Postconditions: what must hold between the records before and after a command, for every command.
//!
//! They are checked before the new record replaces the old one, also in release builds. A broken invariant is a bug in
//! this code. It becomes a refusal ([`Denial::Broken`](crate::Denial::Broken)), equal on every replica, and the record
//! does not change. So nothing is approved and other commands continue. No replica stops, which it would do again at
//! every restart when it replays the command.

use crate::key::{KeyRecord, KeyState};
use minicbor::{Decode, Encode};

/// What must never happen.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Encode, Decode, thiserror::Error)]
#[cbor(index_only)]
pub enum Invariant {
    /// S3: a lease epoch decreased, or the holder changed without a new epoch.
    #[n(0)]
    #[error("S3: a new holder needs a new epoch, and epochs never fall")]
    EpochRises,
    /// S4: a watermark or floor decreased.
    #[n(1)]
    #[error("S4: a watermark never falls")]
    WatermarkRises,
    /// There is a window without a holder, or a window ended without excluding its heights.
    #[n(2)]
    #[error("a window belongs to a holder and leaves no height open")]
    WindowSettled,
    /// The identity or protocol of the record changed.
    #[n(3)]
    #[error("a key's identity never changes")]
    ProtocolFixed,
    /// A retired key became usable again, or the version decreased.
    #[n(4)]
    #[error("versions never fall and a retired key stays so")]
    VersionRises,
    /// An identity lease lost its holder without a release or a new holder, or its time to live changed while it was
    /// held.
    #[n(5)]
    #[error("an identity lease ends by a release or a grant, and its time to live stays")]
    IdentityKept,
    /// A shared key has a holder or a window.
    #[n(6)]
    #[error("a shared key has no holder and no window")]
    SharedFree,
}

/// Compares the record before a command with the record after it.
pub(crate) fn check(before: &KeyRecord, after: &KeyRecord) -> Result<(), Invariant> {
    let new_holder = after.holder.is_some() && after.holder != before.holder;
    if after.epoch < before.epoch || (new_holder && after.epoch == before.epoch) {
        return Err(Invariant::EpochRises);
    }
    if !after.watermark.is_at_least(&before.watermark) {
        return Err(Invariant::WatermarkRises);
    }
    check_window(before, after)?;
    if after.public_key != before.public_key || after.chain != before.chain || after.name != before.name {
        return Err(Invariant::ProtocolFixed);
    }
    if after.policy.shared && (after.holder.is_some() || after.window_height.is_some()) {
        return Err(Invariant::SharedFree);
    }
    let revived =
        matches!(before.state, KeyState::Retired { .. }) && !matches!(after.state, KeyState::Retired { .. });
    if after.version < before.version || revived {
        return Err(Invariant::VersionRises);
    }
    check_identity(before, after)
}

/// An operator's change raises the version, and must keep the holder of an identity lease. Retiring is the exception: a
/// retired key has no holder.
fn check_identity(before: &KeyRecord, after: &KeyRecord) -> Result<(), Invariant> {
    let (ttl, changed) = (before.policy.lease_ttl_ms, after.version != before.version);
    let retired = matches!(after.state, KeyState::Retired { .. });
    let dropped = ttl.is_some() && changed && !retired && after.holder != before.holder;
    if before.holder.is_some() && (dropped || after.policy.lease_ttl_ms != ttl) {
        return Err(Invariant::IdentityKept);
    }
    Ok(())
}

/// Only a release may end a window without excluding its heights.
fn check_window(before: &KeyRecord, after: &KeyRecord) -> Result<(), Invariant> {
    let same_lease = after.epoch == before.epoch && after.holder == before.holder;
    let released = after.epoch == before.epoch
        && after.holder.is_none()
        && (after.version, &after.state) == (before.version, &before.state);
    let settled = match (before.window_height, after.window_height) {
        (Some(was), Some(is)) if same_lease => is >= was,
        (Some(was), None) => released || after.watermark.floor_height() >= Some(was),
        (Some(_), Some(_)) => false,
        (None, _) => true,
    };
    if settled && (after.window_height.is_none() || after.holder.is_some()) {
        return Ok(());
    }
    Err(Invariant::WindowSettled)
}

#[cfg(test)]
#[path = "invariant_tests.rs"]
pub(crate) mod tests;
