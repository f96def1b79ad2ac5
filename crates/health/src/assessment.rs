//! Collects the problems of a whole cluster into one list of limited length.

use crate::causes::link_key;
use crate::key::KeyHealth;
use crate::problem::{Kind, Problem, Severity, Subject};
use interlock_core::KeyName;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

/// Most keys that are listed for each kind of problem. Further ones are counted.
pub const LISTED_MAX: usize = 200;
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

/// The problems of one look at the cluster.
#[derive(Debug, Default)]
pub struct Assessment {
    of_keys: Vec<Problem>,
    counts: BTreeMap<(Kind, Severity), usize>,
    /// A signer has each problem once, with the first key and the number of further ones.
    of_signers: BTreeMap<(Subject, Kind), (Problem, KeyName, usize)>,
    idle: usize,
}

impl Assessment {
    pub fn add_key(&mut self, name: &KeyName, mut health: KeyHealth) {
        link_key(&mut health.problems, &health.of_signers);
        self.idle += usize::from(health.activity.is_idle);
        for problem in health.problems.into_iter().chain(health.advice) {
            let count = self.counts.entry((problem.kind, problem.severity)).or_default();
            *count += 1;
            if *count <= LISTED_MAX {
                self.of_keys.push(problem);
            }
        }
        for problem in health.of_signers {
            let entry = self.of_signers.entry((problem.subject.clone(), problem.kind));
            let entry = entry.and_modify(|(first, _, more)| {
                first.is_expected &= problem.is_expected;
                *more += 1;
                if *more < LISTED_MAX { first.keys.push(name.clone()) } else { first.keys.clear() }
            });
            entry.or_insert_with(|| (Problem { keys: vec![name.clone()], ..problem }, name.clone(), 0));
        }
    }

    /// The number of keys that certainly have this problem.
    pub fn count(&self, kind: Kind) -> usize {
        let known = [Severity::Critical, Severity::Warning];
        known.iter().filter_map(|severity| self.counts.get(&(kind, *severity))).sum()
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
        for ((kind, severity), count) in self.counts.iter().filter(|(_, count)| **count > LISTED_MAX) {
            let text = format!("the same kind of problem ({}): see `interlock key list`", kind.label());
            others.push(Problem::new(*severity, *kind, &Subject::MoreKeys(count - LISTED_MAX), text));
        }
        others.extend(self.of_keys.iter().cloned());
        others.sort();
        others
    }
}
