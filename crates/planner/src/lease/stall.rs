//! Finds a position that the holder left unsigned although the validator node of a standby requested it.
//!
//! A standby holds such a request for a short time, and then refuses it. Its validator node continues with the next
//! step. What counts is how long the holder has not signed the first of them, approved or not. A jailed validator and
//! a halted chain request nothing, so nothing is unsigned.

use super::{Facts, KeyHealth, Process};
use crate::times::SAME_STEP;
use interlock_core::cometbft::{Position, Step};
use interlock_core::{Epoch, Holder, KeyRecord};
use std::time::{Duration, Instant};

/// The first position that a standby was asked for, and that the holder has not signed since.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Unsigned {
    position: Position,
    since: Instant,
    by: Holder,
    epoch: Epoch,
    /// The holder's node began this height more than `stalled_ms` after the standby's.
    began_late: bool,
}

impl Unsigned {
    /// While the holder still signs, it is only slow, and a trial must show that the standby is faster.
    pub(super) fn stalled_since(
        &self,
        facts: &Facts<'_>,
        holder: &Process<'_>,
        health: &KeyHealth,
    ) -> Instant {
        let standby_takes_trials = facts.processes.iter().any(|it| *it.id == self.by && it.takes_trials);
        match health.signed_at {
            Some(at) if facts.settings.slow && holder.takes_trials && standby_takes_trials => {
                at.max(self.since)
            }
            _ => self.since,
        }
    }

    /// How long after `since` the holder counts as stalled.
    pub(super) fn patience(&self, facts: &Facts<'_>, holder: &KeyHealth, since: Instant) -> Duration {
        // The standby still has an open request, so a move saves a vote. That of another standby may be just on time.
        // A node that began the height late has had its time, and would be late with this step too.
        let stalled = Duration::from_millis(facts.settings.stalled_ms);
        if facts.others().any(|standby| *standby.id == self.by && self.is_open_at(standby, facts.record)) {
            return if self.began_late && holder.asked < Some(self.position) {
                Duration::ZERO
            } else {
                stalled
            };
        }

        // The standby has refused. If its node was only early, the holder's node asks within this block. After a move,
        // that request would be refused too.
        let block = stalled.max(facts.block_time().unwrap_or_default());
        if holder.asked < Some(self.position) {
            return block;
        }

        // The holder was asked too.
        let asked_after = holder.asked_at.unwrap_or(since) - since;
        block.min(asked_after + stalled)
    }

    /// The processes that can do better than the holder.
    pub(super) fn rescuers<'a>(&self, facts: &Facts<'a>) -> Vec<Process<'a>> {
        let mut asked: Vec<Process<'a>> = facts.others().copied().collect();
        asked
            .retain(|it| self.is_asked_at(it, facts.record) && !facts.in_maintenance.contains(&it.id.signer));
        if asked.iter().any(|standby| self.is_open_at(standby, facts.record)) {
            asked.retain(|standby| self.is_open_at(standby, facts.record));
        }
        asked
    }

    fn is_asked_at(&self, process: &Process<'_>, record: &KeyRecord) -> bool {
        let Some(KeyHealth { asked: Some(asked), .. }) = process.health else { return false };
        *asked >= self.position && is_in_reach(*asked, record)
    }

    fn is_open_at(&self, process: &Process<'_>, record: &KeyRecord) -> bool {
        let Some(health) = process.health else { return false };
        health.waiting >= Some(self.position) && self.is_asked_at(process, record)
    }
}

/// Limits which requests count against the holder.
#[derive(Debug, Clone, Copy)]
pub(super) struct Blame {
    /// The newest approval at the time when the holder got the lease.
    pub(super) granted_above: Option<Position>,
    /// Since when the holder can get approvals, as far as this node knows.
    pub(super) since: Instant,
    /// When the key was last unfrozen, or left its quarantine.
    pub(super) unfrozen_at: Option<Instant>,
    /// What one signature of the holder took in its newest trial.
    pub(super) signing_takes: Duration,
}

impl Blame {
    /// The unsigned position now. `before` is the last result.
    pub(super) fn unsigned(&self, facts: &Facts<'_>, before: Option<Unsigned>) -> Option<Unsigned> {
        let record = facts.record;
        record.holder.as_ref()?;

        if let Some(before) = before
            && before.epoch == record.epoch
            && before.since >= self.since
            && self.is_owed(facts, before.position)
            && let Some(by) = facts.processes.iter().find(|process| *process.id == before.by)
            && facts.is_live(by)
            && before.is_asked_at(by, record)
        {
            return Some(before);
        }

        let requests = facts.others().filter_map(|standby| Some((self.request(standby.health?)?, standby)));
        let owed = requests.filter(|(position, _)| self.is_owed(facts, *position));
        let (position, by) = owed.min_by_key(|(position, _)| *position)?;
        let began_late = self.lead_of(facts, by) > Some(Duration::from_millis(facts.settings.stalled_ms));
        Some(Unsigned { position, since: facts.now, by: by.id.clone(), epoch: record.epoch, began_late })
    }

    /// How much earlier the standby's node began the height that the holder's node is in.
    fn lead_of(&self, facts: &Facts<'_>, standby: &Process<'_>) -> Option<Duration> {
        let holder = facts.holder()?.health?;
        let standby = standby.health?;
        if holder.asked?.height != standby.asked?.height || standby.height_at? < self.since {
            return None;
        }

        // A holder reports a request only with its answer.
        holder.height_at?.checked_duration_since(standby.height_at? + self.signing_takes)
    }

    /// The request to a standby that counts, open or refused.
    fn request(&self, standby: &KeyHealth) -> Option<Position> {
        // The holder may have refused the same step just before the unfreeze. Its node does not repeat it.
        if let Some(unfrozen_at) = self.unfrozen_at
            && standby.asked_at < Some(unfrozen_at + SAME_STEP)
        {
            return None;
        }

        // The process that signed an older request may have ended, and its report is gone.
        if standby.asked_at < Some(self.since) {
            return standby.waiting;
        }
        standby.waiting.or(standby.asked)
    }

    /// Whether the position is unsigned, and the holder can sign it.
    fn is_owed(&self, facts: &Facts<'_>, position: Position) -> bool {
        let signed = facts.processes.iter().filter_map(|process| process.health?.signed).max();
        if Some(position) <= signed.max(self.granted_above) {
            return false;
        }

        // The holder's node requested it before the holder could sign, and does not repeat it.
        if let Some(holder) = facts.holder()
            && let Some(KeyHealth { asked: Some(asked), asked_at: Some(asked_at), .. }) = holder.health
            && *asked_at < self.since
            && asked.height == position.height
            && position <= *asked
        {
            return false;
        }

        // A Tezos key without a floor can sign level 0, which is never requested.
        let floor_height = facts.record.watermark.floor_height().unwrap_or(0);
        position.height > floor_height && is_in_reach(position, facts.record)
    }
}

/// Whether the cluster would approve a step this far ahead. A node that requests more may be on the wrong chain.
fn is_in_reach(asked: Position, record: &KeyRecord) -> bool {
    asked.height.saturating_sub(record.reach_height()) <= record.policy.max_jump_heights
}

/// The newest approved position, in the form of heartbeats.
pub(super) fn newest_approval(record: &KeyRecord) -> Option<Position> {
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
