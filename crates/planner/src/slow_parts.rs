//! The slow parts that the trials of this leader have found: one for each signer and guard node.

use crate::lease::loses_blocks;
use crate::times::{FINDING_LASTS, LOSS_LASTS, MEASURE_AGAIN};
use interlock_core::{KeyId, SignerId};
use interlock_health::{Part, Problem, SlowPart, Subject, allowed_wait};
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

#[derive(Debug, Clone)]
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
fn harm(part: &SlowPart) -> (bool, bool, bool) {
    // Not the shortest block time: that is often one of a validator node that catches up.
    let has_short_blocks = allowed_wait(part.block_time) < allowed_wait(None);
    (part.loses_blocks, has_short_blocks, part.is_split)
}

#[derive(Debug, Clone, Default)]
pub struct SlowParts(BTreeMap<Subject, Finding>);

impl SlowParts {
    /// Replaces what the last trial of this key has found. `None`: a trial of the guard nodes. Returns whether a
    /// finding depends on this trial, which must then be repeated within [`MEASURE_AGAIN`].
    pub fn record(&mut self, key: Option<KeyId>, found: Vec<SlowPart>, now: Instant) -> bool {
        self.0.retain(|subject, finding| {
            let has_ended = finding.key == key && found.iter().all(|part| part.subject != *subject);
            !has_ended && now < finding.confirmed_at + FINDING_LASTS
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

    pub fn has_lasted(&self, subject: &Subject) -> bool {
        self.0.get(subject).is_some_and(Finding::has_lasted)
    }

    /// The problem of a signer, as far as it affects this key.
    pub(crate) fn of_signer(
        &self,
        signer: &SignerId,
        key: KeyId,
        block_time: Option<Duration>,
        now: Instant,
    ) -> Option<SlowPart> {
        let finding = self.0.get(&Subject::Signer(signer.clone()))?;
        if !finding.has_lasted() || now >= finding.confirmed_at + FINDING_LASTS {
            return None;
        }

        let mut part = finding.part.clone();
        if finding.key == Some(key) {
            return Some(part);
        }

        // The keys of a signer share its disk and its link, but not their block time.
        if !matches!(part.part, Part::Disk | Part::RoundTrip) {
            return None;
        }
        part.block_time = block_time;
        part.loses_blocks = loses_blocks(part.takes, block_time);
        Some(part)
    }

    pub fn problems(&self, now: Instant) -> Vec<Problem> {
        let shown = self
            .0
            .values()
            .filter(|finding| finding.has_lasted() && now < finding.confirmed_at + FINDING_LASTS);
        shown.map(|finding| finding.part.problem(now.saturating_duration_since(finding.since))).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use interlock_health::Kind;
    use proptest::prelude::*;

    fn slow_disk(sync_ms: u64, loses_blocks: bool) -> SlowPart {
        let takes = Duration::from_millis(sync_ms);
        SlowPart {
            subject: Subject::Node(4),
            part: Part::Disk,
            takes,
            block_time: None,
            is_split: false,
            loses_blocks,
        }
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
