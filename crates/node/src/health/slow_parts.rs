//! The slow parts that the trials of this leader have found: one for each signer and guard node. It is pure, with time
//! as data.

use interlock_core::KeyId;
use interlock_health::{Problem, SlowPart, Subject, allowed_wait};
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

/// While a part is slow, it is measured at least this often.
pub(crate) const MEASURE_AGAIN: Duration = Duration::from_secs(5);
/// A finding ends if no trial has confirmed it for this long.
const LASTS: Duration = Duration::from_secs(10);

#[derive(Debug)]
struct Finding {
    part: SlowPart,
    /// Only a trial of this key ends it, because other keys have other stores and block times.
    key: Option<KeyId>,
    since: Instant,
    confirmed_at: Instant,
}

impl Finding {
    /// One slow sync is no slow disk.
    fn has_lasted(&self) -> bool {
        self.confirmed_at >= self.since + MEASURE_AGAIN
    }
}

/// A finding belongs to the key that the part harms most. For that key, it ends last.
fn harm(part: &SlowPart) -> (bool, bool) {
    // Not the shortest block time: that is often one of a validator node that catches up.
    let has_short_blocks = allowed_wait(part.block_time) < allowed_wait(None);
    (part.loses_blocks, has_short_blocks)
}

#[derive(Debug, Default)]
pub(crate) struct SlowParts(BTreeMap<Subject, Finding>);

impl SlowParts {
    /// Replaces what the last trial of this key has found. `None`: a trial of the guard nodes. Returns whether a
    /// finding depends on this trial, which must then be repeated within [`MEASURE_AGAIN`].
    pub(crate) fn record(&mut self, key: Option<KeyId>, found: Vec<SlowPart>, now: Instant) -> bool {
        self.0.retain(|subject, finding| {
            let has_ended = finding.key == key && found.iter().all(|part| part.subject != *subject);
            !has_ended && now < finding.confirmed_at + LASTS
        });

        for part in found {
            let new = Finding { part: part.clone(), key, since: now, confirmed_at: now };
            let finding = self.0.entry(part.subject.clone()).or_insert(new);
            let takes_over = finding.key != key && harm(&part) > harm(&finding.part);
            if finding.key == key || takes_over {
                (finding.key, finding.confirmed_at) = (key, now);
                if takes_over || !finding.part.is_like(&part) {
                    finding.part = part;
                }
            }
        }
        self.0.values().any(|finding| finding.key == key)
    }

    pub(crate) fn has_lasted(&self, subject: &Subject) -> bool {
        self.0.get(subject).is_some_and(Finding::has_lasted)
    }

    pub(crate) fn problems(&self, now: Instant) -> Vec<Problem> {
        let shown =
            self.0.values().filter(|finding| finding.has_lasted() && now < finding.confirmed_at + LASTS);
        shown.map(|finding| finding.part.problem(now.saturating_duration_since(finding.since))).collect()
    }
}
