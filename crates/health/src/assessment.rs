//! Collects the problems of a whole cluster into one list of limited length.

use crate::causes::link_key;
use crate::incident::Open;
use crate::key::{KeyFacts, KeyHealth};
use crate::kind::{Kind, Source};
use crate::problem::{Problem, Severity, Subject};
use crate::visibility::{KeyVisibility, describe};
use interlock_core::{KeyId, KeyName, KeyRecord, KeyState};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Most keys that are listed for each kind of problem. Further ones are counted.
pub const LISTED_MAX: usize = 200;
/// The same for what the failure detector finds, and for the names of the keys that are only counted.
const NAMED_MAX: usize = 1_000;
/// A validator node of a fast chain is often some heights behind for a moment.
const BEHIND_AFTER: Duration = Duration::from_secs(5);

/// When each present problem was first seen.
#[derive(Debug, Clone)]
pub struct FirstSeen<K>(Vec<(K, Instant)>);

impl<K> Default for FirstSeen<K> {
    fn default() -> Self {
        Self(Vec::new())
    }
}

impl<K: PartialEq> FirstSeen<K> {
    pub(crate) fn has(&self, id: &K) -> bool {
        self.0.iter().any(|(known, _)| known == id)
    }

    /// Gives a duration to each problem that has none, and forgets the problems that have ended.
    pub(crate) fn date(&mut self, problems: &mut [Problem], id: impl Fn(&Problem) -> K, now: Instant) {
        let before = std::mem::take(&mut self.0);
        for problem in problems {
            let id = id(problem);
            let since = before.iter().find(|(known, _)| *known == id).map_or(now, |(_, since)| *since);
            problem.lasted.get_or_insert(now.saturating_duration_since(since));
            self.0.push((id, since));
        }
    }
}

/// The keys with one kind of problem, at one severity.
#[derive(Debug, Default)]
struct Tally {
    count: usize,
    announced: usize,
    /// The places in the list that are taken. Each open alarm has one, so that no other key displaces it.
    listed: usize,
    /// It stands for all keys that are only counted.
    more: Option<Problem>,
    /// How many of those are not expected.
    unexpected: usize,
}

impl Tally {
    fn add_unlisted(&mut self, record: &KeyRecord, problem: &Problem) {
        let more = self.more.get_or_insert_with(|| {
            let text =
                format!("the same kind of problem ({}): see `interlock key list`", problem.kind.label());
            Problem { subject: Subject::MoreKeys(0), text, lasted: None, ..problem.clone() }
        });
        more.subject = Subject::MoreKeys(more.subject.count() + 1);
        more.is_expected &= problem.is_expected;
        more.is_announced &= problem.is_announced;
        if more.cause != problem.cause {
            more.cause = None;
        }
        if problem.is_expected {
            return;
        }

        more.lasted = more.lasted.max(problem.lasted);
        self.unexpected += 1;
        // Without names, it passes the filter of each receiver.
        if self.unexpected <= NAMED_MAX { more.keys.push(record.name.clone()) } else { more.keys.clear() }
    }
}

/// The problems of one look at the cluster.
#[derive(Debug, Default)]
pub struct Assessment {
    open: Arc<Open>,
    hosts: BTreeMap<Subject, String>,
    of_keys: Vec<Problem>,
    tallies: BTreeMap<(Kind, Severity), Tally>,
    /// A signer has each problem once, with the first key and the number of further ones.
    of_signers: BTreeMap<(Subject, Kind), (Problem, KeyName, usize)>,
    /// Those of them that also affect a key without an outage.
    of_working_keys: BTreeSet<(Subject, Kind)>,
    /// For the keys that are listed, or have something open: what was seen, and their context.
    visibilities: BTreeMap<KeyId, (KeyVisibility, String)>,
    total: usize,
    stopped: usize,
    idle: usize,
}

impl Assessment {
    /// `open`: the result of the previous look of this leader. `hosts`: the addresses of signers and guard nodes.
    pub fn new(open: Arc<Open>, hosts: BTreeMap<Subject, String>) -> Self {
        let mut tallies: BTreeMap<_, Tally> = BTreeMap::new();
        for ((_, kind), alarm) in open.alarms.iter().filter(|(_, alarm)| alarm.subject.key_name().is_some()) {
            tallies.entry((*kind, alarm.severity)).or_default().listed += 1;
        }
        Self { open, hosts, tallies, ..Self::default() }
    }

    pub fn add_key(&mut self, facts: &KeyFacts<'_>, mut health: KeyHealth) {
        if matches!(facts.record.state, KeyState::Retired { .. }) {
            return;
        }
        self.total += 1;
        self.stopped += usize::from(health.visibility.is_stopped);
        self.idle += usize::from(health.activity.is_idle);

        // What the chain last showed stays a problem until a witness sees it again.
        for (&(_, kind), alarm) in self.open.alarms_of(facts.key) {
            if health.visibility.is_blind_to(kind) && !health.problems.iter().any(|it| it.kind == kind) {
                health.problems.push(Problem::new(alarm.severity, kind, &alarm.subject, &alarm.text));
            }
        }
        link_key(&mut health.problems, &health.of_signers);

        let has_incident =
            self.open.members.get(&facts.key).is_some_and(|it| it.severity == Severity::Critical);
        let is_failing =
            health.problems.iter().any(|it| it.severity == Severity::Critical && !it.is_expected);
        if !has_incident && !is_failing {
            self.of_working_keys.extend(health.of_signers.iter().map(|it| (it.subject.clone(), it.kind)));
        }

        let listed_before = self.of_keys.len();
        for problem in health.problems.into_iter().chain(health.advice) {
            self.add_problem(facts, problem);
        }
        if self.of_keys.len() > listed_before || self.open.has(facts.key) {
            self.visibilities
                .insert(facts.key, (health.visibility, describe(facts, health.visibility, &self.hosts)));
        }

        let name = &facts.record.name;
        for problem in health.of_signers {
            let entry = self.of_signers.entry((problem.subject.clone(), problem.kind));
            let entry = entry.and_modify(|(first, first_key, more)| {
                if problem.severity < first.severity {
                    first.severity = problem.severity;
                    first.text.clone_from(&problem.text);
                    first.cause.clone_from(&problem.cause);
                    first_key.clone_from(name);
                }
                first.is_expected &= problem.is_expected;
                first.is_announced &= problem.is_announced;
                *more += 1;
                if *more < LISTED_MAX { first.keys.push(name.clone()) } else { first.keys.clear() }
            });
            entry.or_insert_with(|| (Problem { keys: vec![name.clone()], ..problem }, name.clone(), 0));
        }
    }

    fn add_problem(&mut self, facts: &KeyFacts<'_>, problem: Problem) {
        let tally = self.tallies.entry((problem.kind, problem.severity)).or_default();
        tally.count += 1;
        tally.announced += usize::from(problem.is_announced);

        let is_detected = problem.kind.source() == Source::Detector || problem.kind == Kind::SignedUnapproved;
        let listed_max = if is_detected { NAMED_MAX } else { LISTED_MAX };
        if self.open.alarms.contains_key(&(facts.key, problem.kind)) {
            self.of_keys.push(problem);
        } else if tally.listed < listed_max {
            tally.listed += 1;
            self.of_keys.push(problem);
        } else {
            tally.add_unlisted(facts.record, &problem);
        }
    }

    /// The number of keys that certainly have this problem.
    pub fn count(&self, kind: Kind) -> usize {
        self.certain(kind).map(|tally| tally.count).sum()
    }

    /// Of these, the keys for which announced work explains it.
    pub fn count_announced(&self, kind: Kind) -> usize {
        self.certain(kind).map(|tally| tally.announced).sum()
    }

    fn certain(&self, kind: Kind) -> impl Iterator<Item = &Tally> {
        self.tallies.range((kind, Severity::Critical)..=(kind, Severity::Warning)).map(|(_, tally)| tally)
    }

    /// Whether a signer has this problem only with keys that have an outage, or are still in its incident.
    pub(crate) fn is_beside_outage(&self, signer: &Subject, kind: Kind) -> bool {
        let id = (signer.clone(), kind);
        self.of_signers.contains_key(&id) && !self.of_working_keys.contains(&id)
    }

    /// Whether this look began with `open`. Otherwise it has not looked at all its keys.
    pub(crate) fn continues(&self, open: &Arc<Open>) -> bool {
        Arc::ptr_eq(&self.open, open)
    }

    /// For a subject with something open. `None`: an operator has retired or removed this key.
    pub(crate) fn visibility(&self, subject: &Subject) -> Option<KeyVisibility> {
        match subject {
            Subject::Key(_, key) => Some(self.visibilities.get(key)?.0),
            _ => Some(KeyVisibility::default()),
        }
    }

    /// Where the subject is, and what still works.
    pub(crate) fn context(&self, subject: &Subject) -> Option<String> {
        if let Subject::Key(_, key) = subject {
            return Some(self.visibilities.get(key)?.1.clone());
        }
        let keys = format!("{} of {} keys can sign", self.total - self.stopped, self.total);
        Some(match self.hosts.get(subject) {
            Some(host) => format!("host {host}, {keys}"),
            None => keys,
        })
    }

    /// The number of keys that nothing stops, but that have not signed lately.
    pub fn idle_keys(&self) -> usize {
        self.idle
    }

    /// The problems of the keys and `others`, the most serious one first. Advice comes last.
    pub fn problems(
        &self,
        mut others: Vec<Problem>,
        first_seen: &mut FirstSeen<(Kind, Subject)>,
        now: Instant,
    ) -> Vec<Problem> {
        others.extend(self.of_signers.values().map(|(problem, key, more)| {
            let more = if *more == 0 { String::new() } else { format!(" and {more} more") };
            Problem { text: format!("{} (key {key}{more})", problem.text), ..problem.clone() }
        }));
        first_seen.date(&mut others, Problem::id, now);
        others.retain(|problem| problem.kind != Kind::SignerBehind || problem.lasted >= Some(BEHIND_AFTER));
        others.extend(self.tallies.values().filter_map(|tally| tally.more.clone()));
        others.extend(self.of_keys.iter().cloned());
        others.sort();
        others
    }
}
