//! The duties of Ethereum validators in a report: for each network, the sum over the chosen keys. Pure.
//!
//! A duty belongs to the period in which its epoch begins. Each sheet is counted when it arrives, so the memory depends
//! only on the numbers of keys and epochs.

use super::outage::Cause;
use super::period::Period;
use super::timeline::{Span, Timeline};
use interlock_core::KeyId;
use interlock_core::events::{Absence, EpochClock, KeyPrefix, Sheet};
use interlock_core::witness::Outcome;
use interlock_health::uptime::{Counts, length, overlap};
use serde::Serialize;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

const UNKNOWN_CHAIN: &str = "unknown";

/// Programs depend on the JSON names, so they must not change.
#[derive(Debug, Default, Serialize)]
pub(super) struct ValidatorSet {
    /// The genesis validators root.
    pub(super) chain_id: String,
    /// The first and the last that are counted. Null: none is known.
    pub(super) epochs: Option<[u64; 2]>,
    /// Of the attestations, if all unknown ones were missed. Null: none was owed, or no epoch is recorded.
    pub(super) percent: Option<f64>,
    /// Null: no epoch is recorded, so even their number is unknown.
    pub(super) attestations: Option<Attestations>,
    pub(super) proposals: Option<Proposals>,
    pub(super) outages: Vec<Span>,
    pub(super) unobserved: Vec<Span>,
    pub(super) validators: Vec<ValidatorUptime>,
    #[serde(skip)]
    pub(super) days: BTreeMap<u64, Counts>,
}

#[derive(Debug, Serialize)]
pub(super) struct ValidatorUptime {
    pub(super) key_name: Option<String>,
    /// Only its first 16 digits, if neither the cluster nor these records have the key.
    pub(super) key_id: String,
    pub(super) public_key: Option<String>,
    pub(super) percent: Option<f64>,
    pub(super) attestations: Option<Attestations>,
    pub(super) proposals: Option<Proposals>,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize)]
pub(super) struct Attestations {
    pub(super) made: u64,
    pub(super) missed: u64,
    pub(super) not_owed: u64,
    pub(super) unknown: u64,
}

impl Attestations {
    /// A pending or exited validator owes nothing, so those epochs are left out.
    pub(super) fn counts(self) -> Counts {
        Counts { signed: self.made, missed: self.missed, unknown: self.unknown, ..Counts::default() }
    }
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub(super) struct Proposals {
    pub(super) made: u64,
    pub(super) missed: u64,
    pub(super) missed_slots: Vec<u64>,
    /// The epochs of single validators in which a further one may have been owed.
    pub(super) unknown_epochs: u64,
}

/// What the cluster, or the command that added it, says about a key.
pub(super) struct Identity<'a> {
    pub(super) key: KeyId,
    pub(super) chain_id: &'a str,
    pub(super) public_key: &'a [u8],
    pub(super) signers: Vec<String>,
    pub(super) is_retired: bool,
}

#[derive(Debug, Default)]
struct Tally {
    key: Option<KeyId>,
    chain_id: Option<String>,
    public_key: Option<String>,
    is_retired: bool,
    added_ms: Option<u64>,
    ended_ms: Option<u64>,
    /// Earlier epochs are counted.
    next_epoch: u64,
    is_recorded: bool,
    /// By the newest counted epoch.
    has_exited: bool,
    attestations: Attestations,
    proposals: Proposals,
}

impl Tally {
    fn chain_id(&self) -> &str {
        self.chain_id.as_deref().unwrap_or(UNKNOWN_CHAIN)
    }

    /// The part of the period in which the cluster had the key.
    fn served_ms(&self, period: Period) -> Range<u64> {
        let has_ended_before = self.is_retired && !self.is_recorded;
        let ended_ms = self.ended_ms.unwrap_or(if has_ended_before { 0 } else { u64::MAX });
        overlap(&period.range(), &(self.added_ms.unwrap_or(0)..ended_ms))
    }

    /// Counts the served epochs before `end` that no sheet has. `is_pending`: the validator owed nothing until then.
    fn skip_to(&mut self, end: u64, is_pending: bool, served: &Range<u64>, timeline: &mut Timeline) {
        let skipped = overlap(served, &(self.next_epoch..end));
        if is_pending || self.has_exited {
            self.attestations.not_owed += length(&skipped);
        } else {
            self.attestations.unknown += length(&skipped);
            self.proposals.unknown_epochs += length(&skipped);
            timeline.add(None, &skipped, 1);
        }
        self.next_epoch = self.next_epoch.max(end);
    }

    fn add(&mut self, sheet: &Sheet, clock: EpochClock, period: Period, timeline: &mut Timeline) {
        let all = sheet.epochs();
        let has = |absence, epoch| {
            sheet.exceptions().any(|(it, epochs)| it == Some(absence) && epochs.contains(&epoch))
        };
        self.is_recorded |= !overlap(&all, &clock.epochs_in(&period.range())).is_empty();
        let served = clock.epochs_in(&self.served_ms(period));

        // One wrong node can show an exit. Then the next sheet contradicts it.
        self.has_exited &= has(Absence::Exited, all.start);
        self.skip_to(all.start, has(Absence::Pending, all.start), &served, timeline);
        let new = overlap(&served, &(self.next_epoch..all.end));
        self.next_epoch = self.next_epoch.max(all.end);
        self.has_exited = has(Absence::Exited, all.end.saturating_sub(1));

        self.attestations.made += length(&new);
        timeline.add(Some(Outcome::Signed), &new, 1);
        for (absence, epochs) in sheet.exceptions() {
            let epochs = overlap(&epochs, &new);
            match absence {
                None => {
                    self.proposals.unknown_epochs += length(&epochs);
                    continue;
                }
                Some(Absence::Pending | Absence::Exited) => self.attestations.not_owed += length(&epochs),
                Some(Absence::Missed) => {
                    self.attestations.missed += length(&epochs);
                    timeline.add(Some(Outcome::Missed), &epochs, 1);
                }
            }
            self.attestations.made = self.attestations.made.saturating_sub(length(&epochs));
            timeline.add(Some(Outcome::Signed), &epochs, -1);
        }

        for proposal in sheet.proposals.iter().filter(|it| new.contains(&clock.epoch_of(it.slot))) {
            if proposal.is_made {
                self.proposals.made += 1;
            } else {
                self.proposals.missed += 1;
                self.proposals.missed_slots.push(proposal.slot);
            }
        }
    }
}

#[derive(Debug, Default)]
pub(super) struct Validators {
    chosen: BTreeMap<KeyPrefix, Tally>,
    others: BTreeSet<KeyPrefix>,
    /// By chain ID.
    timelines: BTreeMap<String, Timeline>,
    /// Those of the chosen keys.
    signers: BTreeSet<String>,
    causes: Vec<Cause>,
}

impl Validators {
    pub(super) fn identify(&mut self, identity: Identity<'_>, is_chosen: bool) {
        let prefix = identity.key.into();
        if !is_chosen {
            self.others.insert(prefix);
            return;
        }
        let tally = self.chosen.entry(prefix).or_default();
        tally.key = Some(identity.key);
        tally.public_key = Some(format!("0x{}", hex::encode(identity.public_key)));
        tally.is_retired |= identity.is_retired;
        // Its epochs must stay in one timeline.
        if tally.next_epoch == 0 {
            tally.chain_id = Some(identity.chain_id.to_owned());
        }
        self.signers.extend(identity.signers);
    }

    pub(super) fn knows(&self, key: KeyPrefix) -> bool {
        self.chosen.contains_key(&key) || self.others.contains(&key)
    }

    pub(super) fn has_signer(&self, name: &str) -> bool {
        self.signers.contains(name)
    }

    /// Such a key may have been added after the period, or retired before it.
    pub(super) fn has_unrecorded(&self) -> bool {
        self.chosen.values().any(|tally| !tally.is_recorded)
    }

    pub(super) fn set_added(&mut self, key: KeyId, ms: u64) {
        if let Some(tally) = self.chosen.get_mut(&key.into()) {
            tally.added_ms = Some(tally.added_ms.map_or(ms, |first| first.min(ms)));
            tally.ended_ms.take_if(|ended_ms| *ended_ms <= ms);
        }
    }

    pub(super) fn set_ended(&mut self, key: KeyId, ms: u64) {
        if let Some(tally) = self.chosen.get_mut(&key.into()) {
            tally.ended_ms = Some(ms);
        }
    }

    /// `key` is `None` for a cause that concerns all chosen keys.
    pub(super) fn add_cause(&mut self, key: Option<KeyId>, cause: Cause) {
        let is_ours = key.is_none_or(|key| self.chosen.contains_key(&key.into()));
        if is_ours && self.causes.last().is_none_or(|last| !last.is_like(&cause)) {
            self.causes.push(cause);
        }
    }

    /// The sheets of one key must come in their order. `is_wanted` decides about a key without an identity.
    pub(super) fn add_sheets(
        &mut self,
        period: Period,
        clock: EpochClock,
        sheets: &[Sheet],
        mut is_wanted: impl FnMut(KeyPrefix) -> bool,
    ) {
        for sheet in sheets {
            if !self.knows(sheet.key) && is_wanted(sheet.key) {
                self.chosen.insert(sheet.key, Tally::default());
            }
            let Some(tally) = self.chosen.get_mut(&sheet.key) else { continue };
            let timeline = self.timelines.entry(tally.chain_id().to_owned());
            let timeline = timeline.or_insert_with(|| Timeline::new(clock));
            // The numbers of another clock mean other times, so those epochs stay unknown.
            if timeline.clock == clock {
                tally.add(sheet, clock, period, timeline);
            }
        }
    }

    /// `period` must not reach into the future.
    pub(super) fn finish(mut self, period: Period, names: &BTreeMap<KeyId, String>) -> Vec<ValidatorSet> {
        let mut sets: BTreeMap<String, ValidatorSet> = BTreeMap::new();
        for (prefix, mut tally) in self.chosen {
            let served_ms = tally.served_ms(period);
            if served_ms.is_empty() {
                continue;
            }
            let set = sets.entry(tally.chain_id().to_owned()).or_default();
            let mut validator = ValidatorUptime {
                key_name: tally.key.and_then(|key| names.get(&key).cloned()),
                key_id: tally.key.map_or_else(|| format!("{:016x}", prefix.0), |key| key.to_string()),
                public_key: tally.public_key.take(),
                percent: None,
                attestations: None,
                proposals: None,
            };
            if let Some(timeline) = self.timelines.get_mut(tally.chain_id()) {
                tally.skip_to(u64::MAX, false, &timeline.clock.epochs_in(&served_ms), timeline);
                set.add(&tally);
                validator.percent = tally.attestations.counts().percent();
                validator.attestations = Some(tally.attestations);
                validator.proposals = Some(tally.proposals);
            }
            set.validators.push(validator);
        }

        let causes: Vec<&Cause> = self.causes.iter().collect();
        for (chain_id, set) in &mut sets {
            set.chain_id.clone_from(chain_id);
            set.percent = set.attestations.and_then(|sum| sum.counts().percent());
            set.validators.sort_by(|one, other| one.key_name.cmp(&other.key_name));
            set.proposals.iter_mut().for_each(|sum| sum.missed_slots.sort_unstable());
            if let Some(timeline) = self.timelines.get(chain_id) {
                set.epochs = timeline.epochs();
                set.days = timeline.days();
                set.outages = timeline.outages(&causes);
                set.unobserved = timeline.unobserved();
            }
        }
        sets.into_values().collect()
    }
}

impl ValidatorSet {
    fn add(&mut self, tally: &Tally) {
        let sum = self.attestations.get_or_insert_default();
        sum.made += tally.attestations.made;
        sum.missed += tally.attestations.missed;
        sum.not_owed += tally.attestations.not_owed;
        sum.unknown += tally.attestations.unknown;

        let sum = self.proposals.get_or_insert_default();
        sum.made += tally.proposals.made;
        sum.missed += tally.proposals.missed;
        sum.missed_slots.extend(&tally.proposals.missed_slots);
        sum.unknown_epochs += tally.proposals.unknown_epochs;
    }
}

#[cfg(test)]
#[path = "validators_tests.rs"]
mod tests;
