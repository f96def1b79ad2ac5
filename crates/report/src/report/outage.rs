//! Joins the blocks that a key has lost into outages, and finds the cause of each among the events of its time. Pure.
//!
//! A cause began after the last good block, and before the first lost vote. It was recorded before the outage ended.

use super::entry::{Entry, Move, MoveCause};
use super::period::rfc3339;
use interlock_core::witness::Outcome;
use interlock_health::uptime::{Counts, Stretch};
use serde::Serialize;
use std::ops::RangeInclusive;

/// A fault has lasted at most this long when a failover records it.
const FAILOVER_AFTER_MS: u64 = 15_000;
/// The same for an alarm. That of a key without requests waits for several blocks first.
const ALARM_AFTER_MS: u64 = 60_000;
/// The times of blocks are rounded down to seconds.
const ROUNDING_MS: u64 = 1_000;

#[derive(Debug, Serialize)]
pub(super) struct Outage {
    /// The first and the last.
    pub(super) heights: [u64; 2],
    pub(super) from: String,
    pub(super) to: String,
    /// How many of the blocks the validator spent in jail.
    pub(super) jailed: u64,
    /// For people. Null: nothing was recorded at that time.
    pub(super) cause: Option<String>,
    pub(super) cause_kind: Option<CauseKind>,
    #[serde(skip)]
    pub(super) span_ms: RangeInclusive<u64>,
}

/// The first one explains most.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, derive_more::Display)]
#[serde(rename_all = "snake_case")]
pub(super) enum CauseKind {
    #[display("signing was stopped, because another copy of the key signed")]
    Copy,
    #[display("signing was stopped by an operator")]
    Stopped,
    #[display("the guard cluster was lost, and was restored")]
    Restored,
    #[display("the validator was moving to Interlock")]
    Added,
    #[display("the guard cluster was unavailable")]
    NoLeader,
    #[display("a fault")]
    Alarm,
    #[display("a drill")]
    Drill,
    #[display("a failover by an operator")]
    Failover,
    #[display("the votes were signed, but did not reach the blocks")]
    Late,
    #[display("a fault that led to a failover")]
    HolderFault,
    #[display("votes were refused to keep the key safe")]
    Refused,
}

/// What may have made a key miss blocks.
#[derive(Debug, Clone)]
pub(super) struct Cause {
    kind: CauseKind,
    detail: Option<String>,
    /// From its earliest possible start to its record.
    span_ms: RangeInclusive<u64>,
}

impl Cause {
    pub(super) fn of(entry: &Entry, ms: u64) -> Option<Self> {
        let (kind, detail) = match entry {
            Entry::Change(change) => match change.kind {
                "frozen" if change.by.as_deref() == Some("witness") => (CauseKind::Copy, None),
                "frozen" | "retired" => (CauseKind::Stopped, None),
                "added" => (CauseKind::Added, None),
                _ => return None,
            },
            Entry::Alarm(text) => (CauseKind::Alarm, Some(text.clone())),
            Entry::Move(Move { from: Some(_), cause, reason, fault, .. }) => match cause {
                MoveCause::Automatic => (CauseKind::HolderFault, fault.map(str::to_owned)),
                MoveCause::Operator => (CauseKind::Failover, reason.clone()),
                MoveCause::Drill => (CauseKind::Drill, None),
                MoveCause::Free => return None,
            },
            Entry::Refusal(_) | Entry::DoubleSign { .. } => (CauseKind::Refused, None),
            Entry::Move(_) | Entry::Repeats(..) | Entry::Races(_) | Entry::Routine => return None,
        };

        let since_ms = match kind {
            // The old signer is stopped first.
            CauseKind::Added => 0,
            CauseKind::Alarm => ms.saturating_sub(ALARM_AFTER_MS),
            CauseKind::HolderFault => ms.saturating_sub(FAILOVER_AFTER_MS),
            _ => ms,
        };
        Some(Self { kind, detail, span_ms: since_ms..=ms })
    }

    /// The cluster was lost between its backup and its restore.
    pub(super) fn restore(span_ms: RangeInclusive<u64>) -> Self {
        Self { kind: CauseKind::Restored, detail: None, span_ms }
    }

    /// The guard nodes notice a lost leader no later than a lost holder.
    pub(super) fn no_leader(since_ms: u64, until_ms: u64) -> Self {
        let span_ms = since_ms.saturating_sub(FAILOVER_AFTER_MS)..=until_ms;
        Self { kind: CauseKind::NoLeader, detail: None, span_ms }
    }

    /// A command for many keys makes many such causes.
    pub(super) fn is_like(&self, next: &Self) -> bool {
        self.kind == next.kind && self.span_ms.end().abs_diff(*next.span_ms.end()) < ROUNDING_MS
    }

    fn text(&self) -> String {
        match &self.detail {
            Some(detail) => format!("{} ({detail})", self.kind),
            None => self.kind.to_string(),
        }
    }
}

pub(super) fn outages(stretches: &[Stretch], causes: &[&Cause]) -> Vec<Outage> {
    let is_lost =
        |it: &Stretch| matches!(it.outcome, Some(Outcome::Missed | Outcome::NotIncluded | Outcome::Jailed));
    let mut outages = Vec::new();
    let mut good_ms = 0;

    let continues =
        |one: &Stretch, next: &Stretch| is_lost(one) && is_lost(next) && !is_stopped(one, next, causes);
    let mut groups = stretches.chunk_by(continues).peekable();
    while let Some(group) = groups.next() {
        let (first, last) = (&group[0], &group[group.len() - 1]);
        if !is_lost(first) {
            good_ms = first.last_ms;
            continue;
        }

        let next_ms = groups.peek().map_or(last.last_ms, |next| next[0].first_ms);
        let cause = cause_of(group, good_ms, next_ms, causes);
        outages.push(Outage {
            heights: [first.heights.start, last.heights.end - 1],
            from: rfc3339(first.first_ms),
            to: rfc3339(last.last_ms),
            span_ms: first.first_ms..=last.last_ms,
            jailed: Counts::of(group).jailed,
            cause: cause.as_ref().map(Cause::text),
            cause_kind: cause.map(|cause| cause.kind),
        });
    }
    outages
}

/// Whether the key was stopped between these stretches. Then the second one has a cause of its own.
fn is_stopped(one: &Stretch, next: &Stretch, causes: &[&Cause]) -> bool {
    let cause = cause_of(std::slice::from_ref(next), one.last_ms, next.last_ms, causes);
    next.outcome == Some(Outcome::Missed)
        && cause.is_some_and(|cause| matches!(cause.kind, CauseKind::Copy | CauseKind::Stopped))
}

/// `good_ms` and `next_ms` are the times of the blocks around the lost ones.
fn cause_of(lost: &[Stretch], good_ms: u64, next_ms: u64, causes: &[&Cause]) -> Option<Cause> {
    // The votes for a block give the next block its time.
    let first = lost.first()?;
    let first_vote_ms = match first.heights.end - first.heights.start {
        1 => lost.get(1).map_or(next_ms, |second| second.first_ms),
        count => first.first_ms + (first.last_ms - first.first_ms).div_ceil(count - 1),
    };

    let late = Cause { kind: CauseKind::Late, detail: None, span_ms: first_vote_ms..=first_vote_ms };
    let recorded = causes.iter().copied().filter(|cause| {
        // The next leader records that cause at its end, and the next block or epoch can be older than its vote.
        let delay_ms = if cause.kind == CauseKind::NoLeader { ALARM_AFTER_MS } else { ROUNDING_MS };
        *cause.span_ms.start() < first_vote_ms.saturating_add(ROUNDING_MS)
            && (good_ms..next_ms.saturating_add(delay_ms)).contains(cause.span_ms.end())
    });
    let candidates = recorded.chain((first.outcome == Some(Outcome::NotIncluded)).then_some(&late));
    candidates.min_by_key(|cause| cause.kind).cloned()
}

#[cfg(test)]
mod tests {
    use super::super::entry::Change;
    use super::*;

    /// Each has 20 blocks of 5 s.
    fn stretches(outcomes: [Outcome; 3]) -> Vec<Stretch> {
        let stretch = |(first, outcome): (u64, Outcome)| Stretch {
            heights: first..first + 20,
            first_ms: first * 5_000,
            last_ms: (first + 19) * 5_000,
            outcome: Some(outcome),
        };
        [0, 20, 40].into_iter().zip(outcomes).map(stretch).collect()
    }

    /// The votes of the heights 20 to 39 are lost, the first one at 105 s.
    fn kind_of(outcome: Outcome, causes: &[&Cause]) -> Option<CauseKind> {
        outages(&stretches([Outcome::Signed, outcome, Outcome::Signed]), causes)[0].cause_kind
    }

    fn change(kind: &'static str) -> Entry {
        Entry::Change(Change { kind, by: None, reason: None, detail: None })
    }

    fn moved(cause: MoveCause) -> Entry {
        Entry::Move(Move {
            cause,
            from: Some("a".into()),
            to: "b".into(),
            epoch: 2,
            by: None,
            reason: None,
            fenced: None,
            fault: None,
        })
    }

    #[test]
    fn an_event_is_a_cause_only_if_it_can_have_cost_the_first_vote() {
        for (entry, kind, seconds) in [
            (change("frozen"), CauseKind::Stopped, 95..=105),
            (moved(MoveCause::Drill), CauseKind::Drill, 95..=105),
            (moved(MoveCause::Operator), CauseKind::Failover, 95..=105),
            (moved(MoveCause::Automatic), CauseKind::HolderFault, 95..=120),
            (Entry::Alarm("down".into()), CauseKind::Alarm, 95..=165),
            (change("added"), CauseKind::Added, 95..=200),
        ] {
            for second in 0..300 {
                let found = kind_of(Outcome::Missed, &[&Cause::of(&entry, second * 1_000).unwrap()]);
                assert_eq!(found, seconds.contains(&second).then_some(kind), "{entry:?} at {second} s");
            }
        }
    }

    #[test]
    fn an_alarm_explains_more_than_a_drill_just_before() {
        let drill = Cause::of(&moved(MoveCause::Drill), 96_000).unwrap();
        let alarm = Cause::of(&Entry::Alarm("down".into()), 112_000).unwrap();
        assert_eq!(kind_of(Outcome::Missed, &[&drill, &alarm]), Some(CauseKind::Alarm));
    }

    #[test]
    fn a_freeze_during_late_votes_begins_another_outage() {
        let stretches = stretches([Outcome::Signed, Outcome::NotIncluded, Outcome::Missed]);
        let freeze = Cause::of(&change("frozen"), 202_000).unwrap();
        let kinds = |causes| outages(&stretches, causes).iter().map(|it| it.cause_kind).collect::<Vec<_>>();

        assert_eq!(kinds(&[]), [Some(CauseKind::Late)]);
        assert_eq!(kinds(&[&freeze]), [Some(CauseKind::Late), Some(CauseKind::Stopped)]);
    }

    #[test]
    fn a_reaction_is_no_cause() {
        let failover = Cause::of(&moved(MoveCause::Automatic), 110_000).unwrap();
        assert_eq!(kind_of(Outcome::NotIncluded, &[&failover]), Some(CauseKind::Late));
        assert_eq!(
            kind_of(Outcome::Missed, &[&failover, &Cause::restore(0..=150_000)]),
            Some(CauseKind::Restored)
        );
        assert_eq!(kind_of(Outcome::Missed, &[&Cause::restore(130_000..=150_000)]), None);
    }
}
