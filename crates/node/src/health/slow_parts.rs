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
/// A part loses blocks until no trial has found that for this long. The times of one slow part vary widely, and each
/// change of this verdict ends or starts an alarm.
const LOSS_LASTS: Duration = Duration::from_secs(30);

#[derive(Debug)]
struct Finding {
    part: SlowPart,
    /// Only a trial of this key ends it, because other keys have other stores and block times.
    key: Option<KeyId>,
    since: Instant,
    confirmed_at: Instant,
    /// The last trial of any key which found that the part loses blocks.
    loss_found_at: Option<Instant>,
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
            let new = Finding { part: part.clone(), key, since: now, confirmed_at: now, loss_found_at: None };
            let finding = self.0.entry(part.subject.clone()).or_insert(new);
            if part.loses_blocks {
                finding.loss_found_at = Some(now);
            }

            let takes_over = finding.key != key && harm(&part) > harm(&finding.part);
            if finding.key == key || takes_over {
                (finding.key, finding.confirmed_at) = (key, now);
                let loses_blocks = finding.loss_found_at.is_some_and(|at| now < at + LOSS_LASTS);
                let part = SlowPart { loses_blocks, ..part };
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

#[cfg(test)]
mod tests {
    use super::*;
    use interlock_health::{Kind, Part};
    use proptest::prelude::*;

    fn slow_disk(sync_ms: u64, loses_blocks: bool) -> SlowPart {
        let takes = Duration::from_millis(sync_ms);
        SlowPart { subject: Subject::Node(4), part: Part::Disk, takes, block_time: None, loses_blocks }
    }

    proptest! {
        /// Each trial has its pause in seconds, its time of a sync, and whether it finds that the part loses blocks.
        #[test]
        fn a_part_is_too_slow_until_no_trial_has_found_that_for_30_seconds(
            trials in prop::collection::vec((1..7_u64, 300..1_000_u64, prop::bool::weighted(0.2)), 0..60),
        ) {
            let (mut known, start) = (SlowParts::default(), Instant::now());
            let (mut second, mut too_slow_until) = (0, 0);

            for (pause, sync_ms, loses_blocks) in trials {
                second += pause;
                if loses_blocks {
                    too_slow_until = second + 30;
                }
                let now = start + Duration::from_secs(second);
                known.record(None, vec![slow_disk(sync_ms, loses_blocks)], now);

                if known.has_lasted(&Subject::Node(4)) {
                    let kinds: Vec<Kind> = known.problems(now).iter().map(|problem| problem.kind).collect();
                    let expected = if second < too_slow_until { Kind::TooSlow } else { Kind::Slow };
                    prop_assert_eq!(kinds, [expected], "after {} s", second);
                }
            }
        }
    }
}
