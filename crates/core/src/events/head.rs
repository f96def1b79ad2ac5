//! Turns log entries into events, and keeps what must survive an election.

use super::quota::{Quota, RACES, REFUSALS, ROUTINE};
use super::{
    Act, AlarmRecord, ChainRecord, DAY_MS, EpochClock, EpochNote, Event, Fact, HOUR_MS, Note, Outline, Page,
    Sheet, Stamp, UsedCertificate, ValidatorAccount, is_race,
};
use crate::fleet::FleetChange;
use crate::witness::Standing;
use crate::{
    Action, AuditChain, Book, ClusterId, Command, Grounds, Intent, KeyId, LogPosition, Reason, Rule, Verdict,
};
use alloc::boxed::Box;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use alloc::vec::Vec;
use core::mem::take;
use minicbor::{Decode, Encode};

/// Most keys of one hour that a report names although no witness saw them.
const SIGNING_MAX: usize = 1_000;
/// Enough to tell a daily job from single backups.
const BACKUPS_KEPT: usize = 8;
/// Most sheets of one event. So no page is much larger than the others.
const SHEETS_MAX: usize = 500;

/// The key of an event, its time, and its fact.
type Draft = (Option<KeyId>, u64, Fact);

#[derive(Clone, PartialEq, Eq, Debug, Default, Encode, Decode)]
pub struct TrailHead {
    #[n(0)]
    pub outline: Outline,
    #[n(1)]
    pub chains: BTreeMap<KeyId, ChainRecord>,
    /// Those that are open, or whose end is not delivered yet.
    #[n(2)]
    pub alarms: BTreeMap<(KeyId, String), AlarmRecord>,
    /// The serial numbers that have their event.
    #[n(3)]
    pub revoked: BTreeSet<Reason>,
    /// Of operators and jobs, by their names.
    #[n(4)]
    pub certificates: BTreeMap<Reason, UsedCertificate>,
    /// The times of the newest backups, at most one of each hour.
    #[n(5)]
    pub backups_ms: Vec<u64>,
    #[n(6)]
    quotas: BTreeMap<Rule, Quota>,
    /// The CometBFT keys with a request in this hour.
    #[n(7)]
    signing: BTreeSet<KeyId>,
    /// The reason of a restore that has no event yet.
    #[n(8)]
    restore: Option<Reason>,
    #[cbor(n(9), skip_if = "BTreeMap::is_empty")]
    pub validators: BTreeMap<KeyId, ValidatorAccount>,
    /// A flood of races must hide no double sign of another key.
    #[n(10)]
    races: Option<Quota>,
    /// The cluster by which pagers know the incidents. `None`: this one.
    #[n(11)]
    pub paging_cluster: Option<ClusterId>,
}

/// What one log entry has added to the trail.
#[derive(Debug, Default)]
pub struct Recorded {
    pub events: Vec<Event>,
    /// The caller must store them before the log forgets the entry.
    pub full_pages: Vec<Page>,
}

/// All that a reader needs, except the full pages.
#[derive(Clone, PartialEq, Eq, Debug, Encode, Decode)]
pub struct TrailView {
    #[n(0)]
    pub outline: Outline,
    /// Sums that still grow. They are not in the hash chain yet.
    #[n(1)]
    pub pending: Vec<Event>,
}

impl TrailHead {
    /// `book` is that after the entry. An entry without a stamp gets the time of the one before.
    pub(crate) fn record(
        &mut self,
        book: &Book,
        log_index: u64,
        stamp: Option<&Stamp>,
        commands: &[Command],
        verdicts: &[Verdict],
        newest_record: Option<(LogPosition, AuditChain)>,
    ) -> Recorded {
        let unix_ms = stamp.map_or(self.outline.unix_ms, |stamp| stamp.unix_ms);
        let mut events = Vec::from_iter(self.take_restore(book, log_index, unix_ms));
        let mut drafts = self.advance(book, log_index, unix_ms);
        let mut items = 0_u32..;

        for ((command, verdict), item) in commands.iter().zip(verdicts).zip(&mut items) {
            if let Some(draft) = self.take_command(book, command, verdict) {
                events.push(event(book, LogPosition { log_index, item }, draft));
            }
        }
        for note in stamp.iter().flat_map(|stamp| &stamp.notes) {
            drafts.extend(self.take_note(book, note));
        }
        events.extend(
            items.zip(drafts).map(|(item, draft)| event(book, LogPosition { log_index, item }, draft)),
        );

        for event in events.iter_mut().filter(|event| matches!(event.fact, Fact::Command(..) | Fact::Act(..)))
        {
            event.author = stamp.and_then(|stamp| stamp.author.clone());
        }
        if let Some(last) = events.last_mut() {
            last.newest_record = newest_record;
        }
        let full_pages = events.iter().filter_map(|event| self.outline.append(event)).collect();
        Recorded { events, full_pages }
    }

    /// A restore came before the first entry of its cluster, also if that entry has commands.
    fn take_restore(&mut self, book: &Book, log_index: u64, unix_ms: u64) -> Option<Event> {
        let fact = Fact::Restored { since_ms: self.outline.unix_ms, reason: take(&mut self.restore)? };
        let before = LogPosition { log_index: log_index.saturating_sub(1), item: 0 };
        Some(event(book, before, (None, unix_ms, fact)))
    }

    /// Moves on to the next entry. Returns the events that are due without a command or a note.
    fn advance(&mut self, book: &Book, log_index: u64, unix_ms: u64) -> Vec<Draft> {
        let since_ms = self.outline.unix_ms;
        let mut drafts = Vec::new();
        if unix_ms / HOUR_MS != since_ms / HOUR_MS {
            drafts = self.counts();
            self.quotas.clear();
            self.races = None;
            self.signing.clear();
            let sums = self.chains.iter_mut().map(|(key, chain)| (*key, chain.end_hour()));
            drafts.extend(
                sums.filter(|(_, runs)| !runs.is_empty())
                    .map(|(key, runs)| (Some(key), since_ms, Fact::Blocks(runs))),
            );
            self.chains.retain(|key, chain| !chain.recent.is_empty() || book.key(*key).is_some());
        }
        if unix_ms / DAY_MS != since_ms / DAY_MS {
            let sheets = self.validators.values_mut().filter_map(|it| Some((it.clock, it.sheet.take()?)));
            drafts.extend(of_sheets(sheets, since_ms));
            self.validators.retain(|key, _| book.key(*key).is_some());
        }

        let outline = &mut self.outline;
        if outline.log_indexes.is_empty() {
            outline.log_indexes.start = log_index;
        }
        outline.log_indexes.end = log_index.saturating_add(1);
        outline.began_ms.get_or_insert(unix_ms);
        outline.unix_ms = unix_ms;
        drafts
    }

    /// The commands of this hour that have no event, and the keys that signed without a witness.
    fn counts(&self) -> Vec<Draft> {
        let is_unseen = |key: &&KeyId| self.chains.get(*key).is_none_or(|chain| chain.recent.is_empty());
        let unseen = self.signing.iter().filter(is_unseen);
        let unseen = unseen.map(|key| (Some(*key), self.outline.unix_ms, Fact::Blocks(Vec::new())));
        let races = self.races.iter().flat_map(|quota| quota.repeats(Rule::NoConflict, true));
        let repeats = self.quotas.iter().flat_map(|(rule, quota)| quota.repeats(*rule, false));
        repeats.chain(races).chain(unseen).collect()
    }

    fn take_command(&mut self, book: &Book, command: &Command, verdict: &Verdict) -> Option<Draft> {
        let limit = match (verdict, &command.action) {
            (Verdict::Denied(_), _) => Some(REFUSALS),
            (_, Action::Approve { intent: Intent::Cometbft(_), .. } | Action::Reserve { .. }) => {
                if self.signing.len() < SIGNING_MAX {
                    self.signing.insert(command.key);
                }
                return None;
            }
            (_, Action::Witness { .. }) => Some(ROUTINE),
            (Verdict::Approved(_) | Verdict::AlreadyDone { .. }, _) => return None,
            (_, Action::Fleet(change)) if change.label().is_none() => return None,
            (_, Action::Fleet(change)) if matches!(**change, FleetChange::SetHomes(..)) => Some(ROUTINE),
            (
                _,
                Action::Acquire { .. }
                | Action::Release { .. }
                | Action::SetShare { .. }
                | Action::Handover { grounds: Some(Grounds::Automatic), .. },
            ) => Some(ROUTINE),
            _ => None,
        };
        let key = Some(command.key).filter(|key| *key != KeyId::of_cluster(book.cluster()));
        let unix_ms = self.outline.unix_ms;

        let is_listed = match limit {
            None => true,
            Some(_) if !book.old_rules().lacks_accounts && is_race(command, verdict) => {
                self.races.get_or_insert_default().admit(None, RACES, unix_ms)
            }
            Some(limit) => self.quotas.entry(verdict.rule()).or_default().admit(key, limit, unix_ms),
        };
        is_listed.then(|| (key, unix_ms, Fact::Command(Box::new(command.clone()), Box::new(verdict.clone()))))
    }

    fn take_note(&mut self, book: &Book, note: &Note) -> Vec<Draft> {
        let unix_ms = self.outline.unix_ms;
        let (key, fact) = match note {
            Note::Blocks(key, blocks) => {
                let chain = self.chains.entry(*key).or_default();
                if !book.old_rules().lacks_accounts {
                    chain.open_account();
                }
                let full = blocks.iter().filter_map(|block| chain.add(*block));
                return full.map(|runs| (Some(*key), unix_ms, Fact::Blocks(runs))).collect();
            }
            Note::GapBlocks(key, blocks) => {
                let chain = self.chains.entry(*key).or_default();
                let full = blocks.iter().filter_map(|block| chain.fill_gap(*block));
                return full.map(|runs| (Some(*key), unix_ms, Fact::Blocks(runs))).collect();
            }
            Note::Epoch(note) => return self.take_epoch(note),
            Note::Act(act, detail) => {
                if *act == Act::Backup {
                    self.backups_ms.retain(|ms| ms / HOUR_MS < unix_ms / HOUR_MS);
                    self.backups_ms.push(unix_ms);
                    self.backups_ms.drain(..self.backups_ms.len().saturating_sub(BACKUPS_KEPT));
                }
                (None, Some(Fact::Act(*act, detail.clone())))
            }
            Note::Revoked(serial) => (
                None,
                self.revoked.insert(serial.clone()).then(|| Fact::Act(Act::Revocation, serial.clone())),
            ),
            Note::Standing(key, standing) => {
                let before = self.chains.entry(*key).or_default().standing.replace(*standing);
                let is_news = match before {
                    Some(before) => before != *standing,
                    None => !matches!(standing, Standing::InSet | Standing::Active),
                };
                (Some(*key), is_news.then_some(Fact::Standing(*standing)))
            }
            Note::Alarm(alarm) => (book.key(alarm.id.0).map(|_| alarm.id.0), self.take_alarm(alarm)),
            Note::Certificate(owner, used) => {
                self.certificates.remove(owner);
                self.certificates.extend(used.clone().map(|used| (owner.clone(), used)));
                (None, None)
            }
        };
        fact.map(|fact| (key, unix_ms, fact)).into_iter().collect()
    }

    fn take_epoch(&mut self, note: &EpochNote) -> Vec<Draft> {
        let closed = note.validators.iter().filter_map(|duties| {
            let account = self.validators.entry(duties.key);
            account.or_insert_with(|| ValidatorAccount::new(note.clock)).add(note, duties)
        });
        of_sheets(closed, self.outline.unix_ms)
    }

    fn take_alarm(&mut self, alarm: &AlarmRecord) -> Option<Fact> {
        let before = self.alarms.remove(&alarm.id).filter(|before| before.is_open);
        if alarm.is_open || alarm.is_delivered {
            self.alarms.insert(alarm.id.clone(), alarm.clone());
        }
        let is_event = match before {
            Some(before) => !alarm.is_open || before.severity != alarm.severity,
            None => alarm.is_open,
        };
        is_event.then(|| Fact::Alarm(Box::new(alarm.clone())))
    }

    /// The head for the cluster that continues `old`. Each alarm ends, and the new leader sends that end. A problem
    /// that remains begins a new alarm.
    pub(crate) fn restored(mut self, old: ClusterId, reason: &Reason) -> Self {
        self.outline.inherited = self.outline.open.end.number;
        self.outline.log_indexes = 0..0;
        self.paging_cluster.get_or_insert(old);
        for alarm in self.alarms.values_mut() {
            // A receiver may have got the start, although the saved state does not say so yet.
            (alarm.is_open, alarm.is_delivered) = (false, true);
        }
        Self { restore: Some(reason.clone()), ..self }
    }

    pub(crate) fn view(&self, book: &Book, newest_record: Option<(LogPosition, AuditChain)>) -> TrailView {
        let sums = self.chains.iter().map(|(key, chain)| (*key, chain.pending()));
        let sums = sums
            .filter(|(_, runs)| !runs.is_empty())
            .map(|(key, runs)| (Some(key), self.outline.unix_ms, Fact::Blocks(runs)));
        let sheets = self.validators.values().filter_map(|it| Some((it.clock, it.sheet.clone()?)));
        let at = |item| LogPosition { log_index: self.outline.log_indexes.end, item };
        let pending = self
            .counts()
            .into_iter()
            .chain(sums)
            .chain(of_sheets(sheets, self.outline.unix_ms))
            .zip(0..)
            .map(|(draft, item)| Event { newest_record, ..event(book, at(item), draft) })
            .collect();
        TrailView { outline: self.outline.clone(), pending }
    }
}

fn of_sheets(sheets: impl Iterator<Item = (EpochClock, Sheet)>, unix_ms: u64) -> Vec<Draft> {
    let mut by_clock: BTreeMap<EpochClock, Vec<Sheet>> = BTreeMap::new();
    sheets.for_each(|(clock, sheet)| by_clock.entry(clock).or_default().push(sheet));

    let mut drafts = Vec::new();
    for (clock, sheets) in by_clock {
        drafts.extend(
            sheets.chunks(SHEETS_MAX).map(|some| (None, unix_ms, Fact::Epochs(clock, some.to_vec()))),
        );
    }
    drafts
}

fn event(book: &Book, at: LogPosition, (key, unix_ms, fact): Draft) -> Event {
    let key_name = key.and_then(|key| Some(book.key(key)?.name.clone()));
    Event { at, unix_ms, fact, key, key_name, author: None, newest_record: None }
}
