//! Reads the records in order, and collects what a report says about them. Pure.
//!
//! Approvals are only counted. So the memory depends on the changes in the period, not on the length of the trail.

use super::chain::PeriodChain;
use super::entry::{Change, Entry, Move};
use super::period::{Period, rfc3339};
use super::uptime::{Uptime, Uptimes};
use crate::key::view::AtView;
use interlock_core::{Action, AuditChain, KeyId, LogPosition, Position, Rule};
use interlock_node::{ChainReport, StoredRecord};
use serde::Serialize;
use std::collections::BTreeMap;

/// Most refused positions that are listed. A signer can request any number of them, so the others are only counted.
const DOUBLE_SIGNS_MAX: usize = 1000;

/// Where and when a record was applied.
#[derive(Debug, Clone, Serialize)]
pub(super) struct Place {
    pub(super) log_index: u64,
    pub(super) item: u32,
    /// By the clock of the node; null: not recorded.
    pub(super) applied_at_ms: Option<u64>,
    pub(super) applied_at: Option<String>,
    /// Null: unknown, or about all keys.
    pub(super) key_name: Option<String>,
    /// Null: about all keys.
    pub(super) key_id: Option<String>,
}

#[derive(Debug, Clone, Serialize)]
pub(super) struct Placed<T> {
    #[serde(flatten)]
    pub(super) place: Place,
    #[serde(flatten)]
    pub(super) what: T,
}

/// Requests to sign another payload at a position where the cluster had already approved one.
#[derive(Debug, Clone, Serialize)]
pub(super) struct DoubleSign {
    pub(super) at: AtView,
    #[serde(skip)]
    pub(super) position: Position,
    /// The first signer that requested it.
    pub(super) signer: String,
    pub(super) requests: u64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub(super) struct RefusalCount {
    pub(super) rule: u32,
    pub(super) rule_name: &'static str,
    pub(super) requests: u64,
}

/// What the records of the period show. Programs depend on the JSON names, so they must not change.
#[derive(Debug, Default, Serialize)]
pub(super) struct Collected {
    /// What the records cannot show about the period, as text.
    pub(super) missing: Vec<String>,
    pub(super) records: u64,
    pub(super) changes: Vec<Placed<Change>>,
    #[serde(rename = "failovers")]
    pub(super) moves: Vec<Placed<Move>>,
    pub(super) double_signs: Vec<Placed<DoubleSign>>,
    pub(super) double_sign_requests: u64,
    /// Requests at positions that are not listed, because there were too many.
    #[serde(rename = "unlisted_requests")]
    pub(super) unlisted: u64,
    pub(super) refusals: Vec<RefusalCount>,
    pub(super) uptime: Vec<Uptime>,
    /// `None`: the period has no record.
    #[serde(skip)]
    pub(super) chain: Option<ChainReport>,
    /// Place and digest of the newest record of the period, for a comparison with other nodes.
    #[serde(skip)]
    pub(super) newest: Option<(LogPosition, AuditChain)>,
}

/// What is known about the source after the last record was read.
#[derive(Debug, Clone, Copy)]
pub(super) struct End {
    pub(super) now_ms: u64,
    /// Whether the source has everything that the cluster had applied by then.
    pub(super) is_current: bool,
}

#[derive(Debug, Default)]
pub(super) struct Collector {
    period: Period,
    /// `None`: all keys.
    only: Option<KeyId>,
    names: BTreeMap<KeyId, String>,
    found: Collected,
    double_signs: BTreeMap<(KeyId, Position), Placed<DoubleSign>>,
    refusals: BTreeMap<Rule, u64>,
    uptimes: Uptimes,
    chain: PeriodChain,
    /// Place and time of the oldest record, and whether the cluster began with it.
    oldest: Option<(LogPosition, Option<u64>, bool)>,
    newest_ms: Option<u64>,
    has_later_record: bool,
}

impl Collector {
    pub(super) fn new(period: Period) -> Self {
        Self { period, ..Self::default() }
    }

    /// Lists nothing about other keys, or about the whole cluster: a reason there can name another customer.
    pub(super) fn only(self, only: Option<KeyId>) -> Self {
        Self { only, ..self }
    }

    /// Adds the next record of the trail. Begin with the oldest one.
    pub(super) fn add(&mut self, stored: StoredRecord) {
        let record = &stored.record;
        let begins_cluster = stored.before == Some(AuditChain::start());
        self.oldest.get_or_insert((record.at, record.applied_at_ms, begins_cluster));
        self.newest_ms = record.applied_at_ms.or(self.newest_ms);
        if let Action::AddKey(add) = &record.command.action {
            self.names.insert(record.key(), add.name.to_string());
        }
        // A record without a time gets the time of the record before it. If there is none, the record is listed,
        // because it may belong to the period.
        let is_inside = self.newest_ms.is_none_or(|ms| self.period.contains(ms));
        self.has_later_record |= self.newest_ms.is_some_and(|ms| ms >= self.period.to_ms);
        if self.only.is_none_or(|only| only == record.key()) {
            self.uptimes.add(self.period, record, is_inside);
            if is_inside {
                self.list_or_count(&stored);
            }
        }
        if is_inside {
            self.found.records += 1;
            self.found.newest = Some((record.at, record.chain));
        }
        self.chain.add(stored, is_inside);
    }

    fn list_or_count(&mut self, stored: &StoredRecord) {
        let record = &stored.record;
        let entry = Entry::read(&record.command, &record.verdict);
        if entry != Entry::Routine {
            self.uptimes.note(record);
        }
        match entry {
            Entry::Change(what) => self.found.changes.push(Placed { place: self.place(stored), what }),
            Entry::Move(what) => self.found.moves.push(Placed { place: self.place(stored), what }),
            Entry::DoubleSign { position, signer } => {
                self.found.double_sign_requests += 1;
                let at = (record.key(), position);
                if let Some(known) = self.double_signs.get_mut(&at) {
                    known.what.requests += 1;
                } else if self.double_signs.len() < DOUBLE_SIGNS_MAX {
                    let signer = signer.to_string();
                    let what = DoubleSign { at: position.into(), position, signer, requests: 1 };
                    self.double_signs.insert(at, Placed { place: self.place(stored), what });
                } else {
                    self.found.unlisted += 1;
                }
            }
            Entry::Refusal(rule) => *self.refusals.entry(rule).or_default() += 1,
            Entry::Routine => {}
        }
    }

    fn place(&self, stored: &StoredRecord) -> Place {
        let record = &stored.record;
        let is_about_all = record.key() == KeyId::of_cluster(record.command.cluster);
        Place {
            log_index: record.at.log_index,
            item: record.at.item,
            applied_at_ms: record.applied_at_ms,
            applied_at: record.applied_at_ms.map(rfc3339),
            key_name: self.names.get(&record.key()).cloned(),
            key_id: (!is_about_all).then(|| record.key().to_string()),
        }
    }

    /// Returns what was found, and what the records do not show about the period.
    pub(super) fn finish(self, end: End) -> Collected {
        let mut found = Collected { missing: self.missing(end), ..self.found };
        let until_now = Period { to_ms: self.period.to_ms.min(end.now_ms), ..self.period };
        found.uptime = self.uptimes.finish(until_now, &self.names);
        found.chain = self.chain.finish();
        if let Some(chain) = found.chain.as_ref().filter(|chain| chain.gap_count > 0) {
            let places: Vec<String> =
                chain.gaps.iter().map(|gap| format!("{} and {}", gap.after, gap.before)).collect();
            let places = places.join(", between ");
            found.missing.push(format!("{} gap(s) in the records, between {places}", chain.gap_count));
        }
        found.double_signs = self.double_signs.into_values().collect();
        found.double_signs.sort_by_key(|found| (found.place.log_index, found.place.item));
        let counted = |(rule, requests): (Rule, u64)| RefusalCount {
            rule: rule.number(),
            rule_name: rule.name(),
            requests,
        };
        found.refusals = self.refusals.into_iter().map(counted).collect();
        found
    }

    fn missing(&self, end: End) -> Vec<String> {
        let Period { from_ms, to_ms } = self.period;
        let mut missing = Vec::new();
        match self.oldest {
            None => missing.push("this audit trail has no records".to_owned()),
            Some((_, _, true)) => {}
            Some((at, ms, false)) if ms.is_none_or(|ms| ms > from_ms) => {
                let when = ms.map_or_else(|| "unknown".to_owned(), rfc3339);
                missing.push(format!("the records before {at} (time: {when}) are not in this audit trail"));
            }
            Some(_) => {}
        }
        if to_ms > end.now_ms {
            missing.push(format!("the period has not ended; the records end at {}", rfc3339(end.now_ms)));
        } else if !self.has_later_record && !end.is_current {
            let when = self.newest_ms.map_or_else(|| "unknown".to_owned(), rfc3339);
            missing.push(format!("newer records than the last one here (time: {when}) may exist"));
        }
        missing
    }
}

#[cfg(test)]
#[path = "collect_tests.rs"]
mod tests;
