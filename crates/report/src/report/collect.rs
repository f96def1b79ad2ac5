//! Reads records and events in order, and collects what a report says about them. Pure.
//!
//! Approvals are only counted. So the memory depends on the changes in the period, not on the length of the trail.

use super::chain::PeriodChain;
use super::choice::KeyChoice;
use super::clock::ClockCheck;
use super::entry::{Change, Entry, Move};
use super::outage::Cause;
use super::period::{Period, rfc3339};
use super::uptime::{Uptime, Uptimes};
use super::validators::{Identity, ValidatorSet, Validators};
use crate::views::AtView;
use interlock_core::events::{AlarmRecord, EpochClock, Event, Fact, KeyPrefix, Link, Sheet};
use interlock_core::{
    Action, AuditChain, Command, KeyId, LogPosition, Position, Protocol, Rule, StateName, Verdict,
};
use interlock_health::{Kind, Source, Subject};
use interlock_node::{ChainReport, StoredRecord, audit_record_to_wire, describe_event};
use interlock_proto::v1;
use serde::Serialize;
use std::collections::{BTreeMap, BTreeSet};

/// Most refused positions that are listed. A signer can request any number of them, so the others are only counted.
const DOUBLE_SIGNS_MAX: usize = 1000;
/// In a stored audit trail, the event trail begins with the raise to this rule version or a later one.
const FIRST_RULES_WITH_EVENTS: u32 = 8;

/// Where and when a record was applied.
#[derive(Debug, Clone, Serialize)]
pub(super) struct Place {
    pub(super) log_index: u64,
    pub(super) item: u32,
    /// Null: not recorded.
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
    /// Null: no event is known to have a wrong time.
    pub(super) wrong_clock: Option<String>,
    pub(super) records: u64,
    pub(super) changes: Vec<Placed<Change>>,
    #[serde(rename = "failovers")]
    pub(super) moves: Vec<Placed<Move>>,
    pub(super) double_signs: Vec<Placed<DoubleSign>>,
    pub(super) double_sign_requests: u64,
    /// Requests at positions that are not listed, because there were too many.
    #[serde(rename = "unlisted_requests")]
    pub(super) unlisted: u64,
    /// Automatic failovers that the trail only counts.
    pub(super) unlisted_failovers: u64,
    #[serde(skip)]
    pub(super) is_from_events: bool,
    /// The choices that have matched a key.
    #[serde(skip)]
    pub(super) matched: BTreeSet<KeyChoice>,
    pub(super) refusals: Vec<RefusalCount>,
    pub(super) uptime: Vec<Uptime>,
    pub(super) ethereum: Vec<ValidatorSet>,
    /// Requests of Ethereum stacks that were refused because another stack was first.
    pub(super) races: u64,
    /// `None`: the period has no record.
    #[serde(skip)]
    pub(super) chain: Option<ChainReport>,
    /// Place and digest of the newest record of the period.
    #[serde(skip)]
    pub(super) newest: Option<(LogPosition, AuditChain)>,
    /// The same in the event trail.
    #[serde(skip)]
    pub(super) last_event: Option<Link>,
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
    /// Empty: all keys.
    only: Vec<KeyChoice>,
    clock: ClockCheck,
    names: BTreeMap<KeyId, String>,
    found: Collected,
    double_signs: BTreeMap<(Option<KeyId>, Position), Placed<DoubleSign>>,
    refusals: BTreeMap<Rule, u64>,
    uptimes: Uptimes,
    validators: Validators,
    chain: PeriodChain,
    /// Place and time of the oldest record, and whether the cluster began with it.
    oldest: Option<(LogPosition, Option<u64>, bool)>,
    newest_ms: Option<u64>,
    has_later_record: bool,
    events_index: Option<u64>,
    /// The records go up to the start of the event trail.
    reaches_events: bool,
}

impl Collector {
    pub(super) fn new(period: Period) -> Self {
        Self { period, ..Self::default() }
    }

    /// Lists nothing about other keys, or about the whole cluster: a reason there can name another customer.
    pub(super) fn only(self, only: Vec<KeyChoice>) -> Self {
        Self { only, ..self }
    }

    fn is_chosen(&mut self, key: Option<KeyId>) -> bool {
        let mut is_chosen = self.only.is_empty();
        let Some(key) = key else { return is_chosen };
        for choice in self.only.iter().filter(|choice| choice.matches(key, self.names.get(&key))) {
            self.found.matched.insert(choice.clone());
            is_chosen = true;
        }
        is_chosen
    }

    /// A key of the cluster. It may be older than all records.
    pub(super) fn add_key(&mut self, key: &v1::Key) {
        let Ok(id) = interlock_proto::key_id(&key.key_id) else { return };
        self.names.insert(id, key.name.clone());
        let is_chosen = self.is_chosen(Some(id));
        if key.protocol == Protocol::Ethereum.name() {
            let identity = Identity {
                key: id,
                chain_id: &key.chain_id,
                public_key: &key.public_key,
                signers: key.signers.clone(),
                is_retired: key.state == StateName::Retired.as_str(),
            };
            self.validators.identify(identity, is_chosen);
        } else if is_chosen {
            self.uptimes.identify(id, key.chain_id.clone(), &key.public_key);
        }
    }

    /// Takes any command, also from outside the period.
    pub(super) fn identify(&mut self, command: &Command, verdict: &Verdict, ms: Option<u64>) {
        let key = command.key;
        if let Action::AddKey(add) = &command.action {
            self.names.entry(key).or_insert_with(|| add.name.to_string());
            let (chain_id, public_key) = (add.chain.name(), add.public_key.as_bytes());
            if add.chain.protocol() != Protocol::Ethereum {
                self.uptimes.identify(key, chain_id.into_owned(), public_key);
            } else if !verdict.is_denied() {
                let signers = add.signers.iter().map(ToString::to_string).collect();
                let identity = Identity { key, chain_id: &chain_id, public_key, signers, is_retired: false };
                let is_chosen = self.is_chosen(Some(key));
                self.validators.identify(identity, is_chosen);
            }
        }

        match (&command.action, verdict, ms) {
            (Action::AddKey(_), Verdict::Changed { .. }, Some(ms)) => self.validators.set_added(key, ms),
            (Action::Retire { .. } | Action::Remove { .. }, Verdict::Changed { .. }, Some(ms)) => {
                self.validators.set_ended(key, ms);
            }
            _ => {}
        }
    }

    /// Whether the event has the duties of a validator that nothing has named yet.
    pub(super) fn lacks_names_for(&self, event: &Event) -> bool {
        matches!(&event.fact, Fact::Epochs(_, sheets) if sheets.iter().any(|it| !self.validators.knows(it.key)))
    }

    /// See [`Validators::has_unrecorded`].
    pub(super) fn needs_later_commands(&self) -> bool {
        self.validators.has_unrecorded()
    }

    pub(super) fn lacks_identity(&self) -> bool {
        self.uptimes.lacks_identity()
    }

    pub(super) fn lacks(&mut self, text: String) {
        self.found.missing.push(text);
    }

    /// The event trail has the entries from this log index on.
    pub(super) fn records_end_at(&mut self, log_index: u64) {
        self.events_index = Some(log_index);
    }

    /// Call this after the records, if the period begins before the event trail.
    pub(super) fn events_begin_at(&mut self, ms: u64) {
        if self.oldest.is_none() {
            return self.lacks(format!("the records before {} are not in this audit trail", rfc3339(ms)));
        }
        self.found.missing.extend(self.missing_start());
        if !self.has_later_record && !self.reaches_events {
            let last = self.newest_ms.map_or_else(|| "unknown".to_owned(), rfc3339);
            self.lacks(format!("the records from {last} to {} are not in this audit trail", rfc3339(ms)));
        }
    }

    /// Adds the next record of the audit trail. Begin with the oldest one.
    pub(super) fn add(&mut self, stored: StoredRecord) {
        let record = &stored.record;
        if self.events_index.is_some_and(|first| record.at.log_index >= first) {
            return;
        }
        let begins_cluster = stored.before == Some(AuditChain::start());
        self.oldest.get_or_insert((record.at, record.applied_at_ms, begins_cluster));
        self.newest_ms = record.applied_at_ms.or(self.newest_ms);
        self.reaches_events |=
            matches!(record.verdict, Verdict::RulesRaised { rules: FIRST_RULES_WITH_EVENTS.. });
        self.identify(&record.command, &record.verdict, record.applied_at_ms);
        // A record without a time gets the time of the record before it. If there is none, the record is listed,
        // because it may belong to the period.
        let is_inside = self.newest_ms.is_none_or(|ms| self.period.contains(ms));
        self.has_later_record |= self.newest_ms.is_some_and(|ms| ms >= self.period.to_ms);
        let key = Some(record.key()).filter(|key| *key != KeyId::of_cluster(record.command.cluster));
        if self.is_chosen(key) {
            self.uptimes.add_command(self.period, &record.command, &record.verdict, is_inside);
            let entry = Entry::read(&record.command, &record.verdict);
            if is_inside && entry != Entry::Routine {
                self.list(entry, key, record.at, record.applied_at_ms, audit_record_to_wire(record).summary);
            }
        }
        if is_inside {
            self.found.records += 1;
            self.found.newest = Some((record.at, record.chain));
        }
        self.chain.add(stored, is_inside);
    }

    /// Adds an event that its reader has checked. One that is pending has no link.
    pub(super) fn add_event(&mut self, link: Option<Link>, event: &Event) {
        if event.unix_ms < self.period.to_ms {
            self.found.last_event = link.or(self.found.last_event);
            self.found.newest = event.newest_record.or(self.found.newest);
            if let Fact::Alarm(alarm) = &event.fact {
                self.uptimes.add_alarm(alarm);
            }
        }
        match &event.fact {
            Fact::Command(command, verdict) => self.identify(command, verdict, Some(event.unix_ms)),
            Fact::Epochs(clock, sheets) => self.add_sheets(*clock, sheets),
            Fact::Alarm(alarm) if alarm.id.1 == Kind::NoLeader.label() => {
                if let Some(since_ms) = alarm.raised_at_ms.filter(|_| !alarm.is_open) {
                    self.add_cause_of_all(Cause::no_leader(since_ms, event.unix_ms));
                }
            }
            Fact::Alarm(alarm) => self.add_signer_alarm(alarm, event.unix_ms),
            _ => {}
        }
        if let (Some(key), Some(name)) = (event.key, &event.key_name) {
            self.names.insert(key, name.to_string());
        }
        for misdated in self.clock.add(self.period, event) {
            self.add_misdated(&misdated, event.unix_ms);
        }

        let span = event.span_ms();
        if *span.start() < self.period.to_ms && *span.end() >= self.period.from_ms {
            self.add_of_period(event);
        } else if let (Fact::Blocks(runs), Some(key)) = (&event.fact, event.key)
            && !runs.is_empty()
            && self.is_chosen(event.key)
        {
            self.uptimes.add_runs(self.period, key, runs);
        }
    }

    fn add_sheets(&mut self, clock: EpochClock, sheets: &[Sheet]) {
        let (only, matched) = (&self.only, &mut self.found.matched);
        self.validators.add_sheets(self.period, clock, sheets, |prefix| {
            let choice =
                only.iter().find(|it| matches!(it, KeyChoice::Id(id) if KeyPrefix::from(*id) == prefix));
            matched.extend(choice.cloned());
            only.is_empty() || choice.is_some()
        });
    }

    fn add_cause_of_all(&mut self, cause: Cause) {
        self.uptimes.causes_of_all.push(cause.clone());
        self.validators.add_cause(None, cause);
    }

    /// The text of such an alarm can name the key of another customer, so it is replaced.
    fn add_signer_alarm(&mut self, alarm: &AlarmRecord, ms: u64) {
        let Subject::Signer(name) = alarm.subject() else { return };
        let text = match Kind::from_label(&alarm.id.1) {
            Some(kind) if kind.source() == Source::Link => "was not connected",
            Some(Kind::SignerUnfit) => "could not sign",
            Some(Kind::SignerCannotRead) => "could not read the requests of its validator client",
            Some(Kind::SignerWithoutNode) => "got no requests from its validator client",
            _ => return,
        };
        let cause = Cause::of(&Entry::Alarm(format!("signer {name} {text}")), ms);
        if let Some(cause) = cause.filter(|_| alarm.is_open && self.validators.has_signer(name.as_str())) {
            self.validators.add_cause(None, cause);
        }
    }

    /// It happened before `until_ms`, and is listed without a time.
    fn add_misdated(&mut self, event: &Event, until_ms: u64) {
        self.found.records += 1;
        let entry = Entry::of_event(event);
        if matches!(entry, Entry::Alarm(_) | Entry::Routine) || !self.is_chosen(event.key) {
            return;
        }

        self.list(entry, event.key, event.at, None, String::new());
        let [wrong, until] = [event.unix_ms, until_ms].map(rfc3339);
        self.found.wrong_clock.get_or_insert(format!(
            "before {until}, the clock of a guard node showed {wrong}: the times of some events are unknown"
        ));
    }

    fn add_of_period(&mut self, event: &Event) {
        self.found.records += 1;
        if let Fact::Restored { since_ms, .. } = event.fact {
            let [from, to] = [since_ms.max(self.period.from_ms), event.unix_ms].map(rfc3339);
            self.lacks(format!("the events from {from} to {to} were lost in a restore"));
            self.add_cause_of_all(Cause::restore(event.span_ms()));
        }
        if !self.is_chosen(event.key) {
            return;
        }

        match (&event.fact, event.key) {
            (Fact::Blocks(runs), Some(key)) => return self.uptimes.add_runs(self.period, key, runs),
            (Fact::Command(command, verdict), _) => {
                self.uptimes.add_command(self.period, command, verdict, true)
            }
            _ => {}
        }
        self.list(Entry::of_event(event), event.key, event.at, Some(event.unix_ms), describe_event(event));
    }

    fn list(&mut self, entry: Entry, key: Option<KeyId>, at: LogPosition, ms: Option<u64>, text: String) {
        if let (Some(key), Some(ms)) = (key, ms) {
            self.uptimes.note(key, ms, &entry, text);
            // A set has refusals at any time, so they explain nothing.
            if let Some(cause) = Cause::of(&entry, ms).filter(|_| !matches!(entry, Entry::Refusal(_))) {
                self.validators.add_cause(Some(key), cause);
            }
        }
        let place = Place {
            log_index: at.log_index,
            item: at.item,
            applied_at_ms: ms,
            applied_at: ms.map(rfc3339),
            key_name: key.and_then(|key| self.names.get(&key).cloned()),
            key_id: key.map(|key| key.to_string()),
        };
        match entry {
            Entry::Change(what) => self.found.changes.push(Placed { place, what }),
            Entry::Move(what) => self.found.moves.push(Placed { place, what }),
            Entry::DoubleSign { position, signer } => {
                self.found.double_sign_requests += 1;
                if let Some(known) = self.double_signs.get_mut(&(key, position)) {
                    known.what.requests += 1;
                } else if self.double_signs.len() < DOUBLE_SIGNS_MAX {
                    let signer = signer.to_string();
                    let what = DoubleSign { at: position.into(), position, signer, requests: 1 };
                    self.double_signs.insert((key, position), Placed { place, what });
                } else {
                    self.found.unlisted += 1;
                }
            }
            Entry::Races(count) => self.found.races += count,
            Entry::Refusal(rule) => *self.refusals.entry(rule).or_default() += 1,
            Entry::Repeats(Rule::NoConflict, count) => {
                self.found.double_sign_requests += count;
                self.found.unlisted += count;
            }
            Entry::Repeats(Rule::LeaseGranted, count) => self.found.unlisted_failovers += count,
            Entry::Repeats(Rule::LeaseReleased | Rule::KeyChanged | Rule::Witnessed, _)
            | Entry::Alarm(_)
            | Entry::Routine => {}
            Entry::Repeats(rule, count) => *self.refusals.entry(rule).or_default() += count,
        }
    }

    /// Returns what was found in the audit trail alone, and what it does not show about the period.
    pub(super) fn finish(mut self, end: End) -> Collected {
        self.found.missing.extend(self.missing_start());
        self.found.missing.extend(self.missing_end(end));
        self.sum_up(end.now_ms)
    }

    /// The same with an event trail that is complete up to `until_ms`.
    pub(super) fn finish_events(mut self, now_ms: u64, until_ms: u64) -> Collected {
        self.newest_ms = Some(until_ms);
        self.found
            .missing
            .extend(self.missing_end(End { now_ms, is_current: until_ms >= self.period.to_ms }));
        self.found.is_from_events = self.oldest.is_none();
        let mut found = self.sum_up(now_ms);
        found.chain.get_or_insert_default();
        found
    }

    fn sum_up(self, now_ms: u64) -> Collected {
        let mut found = self.found;
        let until_now = Period { to_ms: self.period.to_ms.min(now_ms), ..self.period };
        found.uptime = self.uptimes.finish(until_now, &self.names);
        found.ethereum = self.validators.finish(until_now, &self.names);
        found.chain = self.chain.finish();
        if let Some(chain) = found.chain.as_ref().filter(|chain| chain.gap_count > 0) {
            let places: Vec<String> =
                chain.gaps.iter().map(|gap| format!("{} and {}", gap.after, gap.before)).collect();
            let places = places.join(", between ");
            found.missing.push(format!("{} gap(s) in the records, between {places}", chain.gap_count));
        }
        found.double_signs = self.double_signs.into_values().collect();
        found
            .double_signs
            .sort_by_key(|found| (found.place.applied_at_ms, found.place.log_index, found.place.item));
        let counted = |(rule, requests): (Rule, u64)| RefusalCount {
            rule: rule.number(),
            rule_name: rule.name(),
            requests,
        };
        found.refusals = self.refusals.into_iter().map(counted).collect();
        found
    }

    fn missing_start(&self) -> Option<String> {
        match self.oldest {
            None => Some("this audit trail has no records".to_owned()),
            Some((at, ms, false)) if ms.is_none_or(|ms| ms > self.period.from_ms) => {
                let when = ms.map_or_else(|| "unknown".to_owned(), rfc3339);
                Some(format!("the records before {at} (time: {when}) are not in this audit trail"))
            }
            Some(_) => None,
        }
    }

    fn missing_end(&self, end: End) -> Option<String> {
        if self.period.to_ms > end.now_ms {
            return Some(format!("the period has not ended; the records end at {}", rfc3339(end.now_ms)));
        }
        let when = self.newest_ms.map_or_else(|| "unknown".to_owned(), rfc3339);
        (!self.has_later_record && !end.is_current)
            .then(|| format!("newer records than the last one here (time: {when}) may exist"))
    }
}

#[cfg(test)]
#[path = "collect_tests.rs"]
mod tests;
