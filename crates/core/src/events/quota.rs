//! Limits the events that programs can cause in an hour. The rest is counted. What an operator changes has no limit.

use super::Fact;
use crate::{KeyId, Rule};
use alloc::collections::BTreeMap;
use minicbor::{Decode, Encode};

/// Keys with a count of their own, for each rule. Further ones share a count.
const KEYS_MAX: usize = 200;

/// Events for each rule and hour.
#[derive(Clone, Copy)]
pub(super) struct Limit {
    of_key: u32,
    of_all: u32,
}

pub(super) const REFUSALS: Limit = Limit { of_key: 20, of_all: 100 };
/// Two stacks race for each block. Their quota has no counts of single keys.
pub(super) const RACES: Limit = Limit { of_key: 0, of_all: 10 };
/// Automatic failovers, and the reports of signers.
pub(super) const ROUTINE: Limit = Limit { of_key: 100, of_all: 2_000 };

/// Each rule has its own, so that a flood of late votes hides no double sign.
#[derive(Clone, PartialEq, Eq, Debug, Default, Encode, Decode)]
pub(super) struct Quota {
    #[n(0)]
    listed: u32,
    #[n(1)]
    keys: BTreeMap<Option<KeyId>, Count>,
}

#[derive(Clone, PartialEq, Eq, Debug, Default, Encode, Decode)]
struct Count {
    #[n(0)]
    listed: u32,
    #[n(1)]
    unlisted: u64,
    /// The times of the first and the last unlisted one.
    #[n(2)]
    span_ms: Option<(u64, u64)>,
}

impl Quota {
    /// Whether the command gets an event. If not, it is counted.
    pub(super) fn admit(&mut self, key: Option<KeyId>, limit: Limit, unix_ms: u64) -> bool {
        let key = key.filter(|_| self.keys.len() < KEYS_MAX || self.keys.contains_key(&key));
        let count = self.keys.entry(key).or_default();

        if self.listed < limit.of_all && (key.is_none() || count.listed < limit.of_key) {
            self.listed += 1;
            count.listed = count.listed.saturating_add(1);
            return true;
        }
        count.unlisted = count.unlisted.saturating_add(1);
        count.span_ms = Some((count.span_ms.map_or(unix_ms, |(first, _)| first), unix_ms));
        false
    }

    /// Each count, with its key and its last time.
    pub(super) fn repeats(
        &self,
        rule: Rule,
        are_races: bool,
    ) -> impl Iterator<Item = (Option<KeyId>, u64, Fact)> {
        self.keys.iter().filter_map(move |(key, count)| {
            let (since_ms, last_ms) = count.span_ms?;
            Some((*key, last_ms, Fact::Repeats { rule, count: count.unlisted, since_ms, are_races }))
        })
    }
}
