//! Finds a position that the holder left unsigned although a standby's own validator node requested it. It is pure,
//! with time as data.
//!
//! A standby holds such a request for a short time and then refuses it. Its validator node then continues with the next
//! step. So a single request shows little. What counts is how long the holder has not signed the first of them. It does
//! not matter whether the position was approved: an approval that was never used must not hide that the key does not
//! sign. If a validator is jailed or its chain has stopped, no signature is requested, so nothing is unsigned.
//!
//! Positions do not count if the holder cannot sign them:
//! - those that were approved before it got the lease
//! - those that its own validator node requested before that, and does not repeat
//! - those up to the floor
//! - those too far ahead for an approval
//!
//! Requests do not count either if the holder could not sign at that time. Then it did not have the lease yet, the key
//! was frozen or quarantined, or the cluster had no leader or no majority.

use crate::failover::candidates::is_ready;
use crate::failover::detector::View;
use crate::sessions::{KeyHealth, Session, of_signer};
use interlock_core::cometbft::{Position, Step};
use interlock_core::{Epoch, Holder, KeyId, KeyRecord};
use std::time::{Duration, Instant};

/// The validator nodes of one chain reach the same step within this time. So a standby's validator node may request a
/// step after an unfreeze that the holder's validator node requested before it.
const SAME_STEP: Duration = Duration::from_millis(500);

/// Limits which unsigned positions count against the holder.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Blame {
    /// The newest approval at the time when the holder got the lease.
    pub(crate) granted_above: Option<Position>,
    /// Since when the holder can get approvals, as far as this node knows.
    pub(crate) since: Instant,
    /// When the key was last unfrozen or left its quarantine. `None`: this node did not see that.
    pub(crate) unfrozen_at: Option<Instant>,
}

/// The first position that a standby's own validator node requested and the holder has not signed since.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Unsigned {
    pub(crate) position: Position,
    /// Since when it is requested under this lease.
    pub(crate) since: Instant,
    by: Holder,
    epoch: Epoch,
}

impl Unsigned {
    /// Since when the holder counts as stalled. While it still signs, it is only slow, and a trial must show that the
    /// standby is faster. Older signers take no trials.
    pub(crate) fn stalled_since(&self, view: &View<'_>, holder: &Session, health: &KeyHealth) -> Instant {
        let standby_takes_trials = view.sessions.get(&self.by).is_some_and(|it| it.report.takes_trials);
        let has_trials = view.settings.slow && holder.report.takes_trials && standby_takes_trials;
        health.signed_at.filter(|_| has_trials).map_or(self.since, |signed_at| signed_at.max(self.since))
    }

    /// Whether this process's own validator node has reached the position.
    pub(crate) fn is_asked_by(&self, health: &KeyHealth, record: &KeyRecord) -> bool {
        health.asked.is_some_and(|asked| asked >= self.position && is_in_reach(asked, record))
    }
}

/// Whether the cluster would approve a step this far ahead. No signer can sign beyond it. A validator node that
/// requests more may be on the wrong chain.
fn is_in_reach(asked: Position, record: &KeyRecord) -> bool {
    asked.height.saturating_sub(record.reach_height()) <= record.policy.max_jump_heights
}

/// Returns the unsigned position after this tick. `before` is the result of the last tick.
pub(crate) fn unsigned(
    view: &View<'_>,
    key: KeyId,
    record: &KeyRecord,
    before: Option<Unsigned>,
    blame: &Blame,
) -> Option<Unsigned> {
    let of_holder = view.sessions.get(record.holder.as_ref()?).and_then(|session| session.keys.get(&key));
    let asked_too_early = |health: &&KeyHealth| health.asked_at.is_some_and(|at| at < blame.since);
    let passed = of_holder.filter(asked_too_early).and_then(|health| health.asked);
    let is_passed =
        |position: Position| passed.is_some_and(|at| at.height == position.height && position <= at);
    // A Tezos key without a floor can sign level 0, which is never requested.
    let floor_height = record.watermark.floor_height().unwrap_or(0);
    let signed = signed(view, key, record);
    let must_be_signed = |position: Position| {
        let settled = signed.max(blame.granted_above);
        Some(position) > settled
            && !is_passed(position)
            && position.height > floor_height
            && is_in_reach(position, record)
    };
    let still = before.filter(|unsigned| {
        unsigned.epoch == record.epoch
            && unsigned.since >= blame.since
            && must_be_signed(unsigned.position)
            && health(view, key, &unsigned.by).is_some_and(|health| unsigned.is_asked_by(health, record))
    });
    still.or_else(|| {
        let (by, position) = asked(view, key, record, blame)
            .filter(|(_, position)| must_be_signed(*position))
            .min_by_key(|(_, at)| *at)?;
        Some(Unsigned { position, since: view.now, by: by.clone(), epoch: record.epoch })
    })
}

/// The newest approved position, in the form of heartbeats.
pub(crate) fn newest_approval(record: &KeyRecord) -> Option<Position> {
    let positions = record.watermark.marks().filter_map(|(position, _)| match position {
        interlock_core::Position::Cometbft(position) => Some(position),
        interlock_core::Position::Tezos(position) => Some(position.into()),
        // Heartbeats have no exact generic position, so the whole height counts as approved.
        interlock_core::Position::Generic([height, ..]) => {
            Some(Position { height, round: u32::MAX, step: Step::Precommit })
        }
        _ => None,
    });
    positions.max()
}

/// The newest position that any process signed, including processes that have ended.
fn signed(view: &View<'_>, key: KeyId, record: &KeyRecord) -> Option<Position> {
    let processes = record.signers.iter().flat_map(|signer| of_signer(view.sessions, signer));
    processes.filter_map(|(_, session)| session.keys.get(&key)?.signed).max()
}

/// Returns the requests to processes other than the holder, if these are ready to take the lease. A refused request
/// counts too: either it waited too long, or the cluster had already approved its position. A request from before this
/// node observed the key does not count. The process that signed it may have ended, and its report is gone. Requests
/// from before an unfreeze do not count either. The holder of a frozen key refuses each request, and its validator node
/// does not repeat it.
fn asked<'a>(
    view: &View<'a>,
    key: KeyId,
    record: &KeyRecord,
    blame: &Blame,
) -> impl Iterator<Item = (&'a Holder, Position)> {
    let Blame { since, unfrozen_at, .. } = *blame;
    let processes = record.signers.iter().flat_map(|signer| view.processes(signer));
    processes.filter(|(holder, _)| record.holder.as_ref() != Some(*holder)).filter_map(
        move |(holder, session)| {
            let health = session.keys.get(&key).filter(|health| is_ready(health, record))?;
            let asked_since = |since: Instant| health.asked_at.is_some_and(|at| at >= since);
            if !unfrozen_at.is_none_or(|at| asked_since(at + SAME_STEP)) {
                return None;
            }
            Some((holder, health.waiting.or(health.asked.filter(|_| asked_since(since)))?))
        },
    )
}

/// The health of a key at a connected and reachable process.
fn health<'a>(view: &View<'a>, key: KeyId, holder: &Holder) -> Option<&'a KeyHealth> {
    view.sessions.get(holder).filter(|session| view.is_live(session))?.keys.get(&key)
}
