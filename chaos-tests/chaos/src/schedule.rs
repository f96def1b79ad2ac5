//! The schedule of faults. It depends only on the scenario, the seed and the duration, and is fixed before the run.
//!
//! Roles such as "the leader" are resolved when the fault happens. If there are several candidates, a random number
//! from here selects one.

use std::time::Duration;

use serde::Serialize;

use crate::random::{Random, is_chance};
use crate::scenario::{Fault, Scenario, Task};

/// An upgrade comes first, and delays all other faults by this time.
const UPGRADE_TIME: Duration = Duration::from_secs(90);
/// With pairs, it needs this much more for each signer.
const UPGRADE_TIME_OF_SIGNER: Duration = Duration::from_secs(3);

/// A fault with its time.
#[derive(Debug, Clone, PartialEq)]
pub struct Scheduled {
    /// From 1.
    pub number: u32,
    /// Since the beginning.
    pub at: Duration,
    /// How long it lasts. Some faults end immediately.
    pub lasts: Duration,
    pub fault: Fault,
    /// Draws among candidates.
    pub draw: u64,
}

/// One line of the schedule as it is printed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Line {
    /// From 1.
    pub number: u32,
    /// Milliseconds since the beginning.
    pub at_ms: u128,
    pub for_ms: u128,
    pub what: String,
}

#[must_use]
pub fn schedule(scenario: &Scenario, seed: u64, duration: Duration) -> Vec<Scheduled> {
    let mut random = Random::new(seed);
    let mut planned: Vec<(Duration, Duration, Fault)> = Vec::new();
    let fixed = scenario.fixed.iter().filter(|fixed| fixed.at < duration);
    planned.extend(fixed.map(|fixed| (fixed.at, fixed.lasts, fixed.fault.clone())));
    if let Some(faults) = &scenario.random {
        let mut at = between(&mut random, faults.pause);
        while at < duration {
            let first = draw(&mut random, faults.weighted.iter());
            let lasts = between(&mut random, faults.lasts);
            planned.extend(first.map(|fault| (at, lasts, fault.clone())));

            let may_overlap = faults.overlap > 0.0 && first.is_some_and(|fault| !fault.is_planned());
            if may_overlap && is_chance(random.next(), faults.overlap) && at + lasts / 3 < duration {
                let second =
                    draw(&mut random, faults.weighted.iter().filter(|(_, fault)| !fault.is_planned()));
                planned.extend(second.map(|fault| (at + lasts / 3, lasts / 3, fault.clone())));
            }
            at += between(&mut random, faults.pause);
        }
    }
    planned.sort_by_key(|(at, _, _)| *at);
    if scenario.upgrade_from.is_some() {
        let signers =
            if scenario.load.pairs { u32::try_from(scenario.load.signers).unwrap_or(u32::MAX) } else { 0 };
        planned.iter_mut().for_each(|(at, ..)| *at += UPGRADE_TIME + UPGRADE_TIME_OF_SIGNER * signers);
        planned.retain(|(at, ..)| *at < duration);
        planned.insert(0, (Duration::ZERO, Duration::ZERO, Fault::Task(Task::Upgrade)));
    }
    let numbered = (1..).zip(planned);
    numbered
        .map(|(number, (at, lasts, fault))| Scheduled { number, at, lasts, fault, draw: random.next() })
        .collect()
}

impl Scheduled {
    /// As it is printed.
    #[must_use]
    pub fn line(&self) -> Line {
        let what = format!("{:?}", self.fault);
        Line { number: self.number, at_ms: self.at.as_millis(), for_ms: self.lasts.as_millis(), what }
    }
}

fn draw<'a>(
    random: &mut Random,
    mut weighted: impl Iterator<Item = &'a (u32, Fault)> + Clone,
) -> Option<&'a Fault> {
    let mut drawn = random.below(weighted.clone().map(|(weight, _)| u64::from(*weight)).sum());
    let found = weighted.find(|(weight, _)| {
        let is_it = drawn < u64::from(*weight);
        drawn = drawn.saturating_sub(u64::from(*weight));
        is_it
    });
    found.map(|(_, fault)| fault)
}

fn between(random: &mut Random, (from, to): (Duration, Duration)) -> Duration {
    let ms = |time: Duration| u64::try_from(time.as_millis()).unwrap_or(u64::MAX);
    Duration::from_millis(random.between(ms(from), ms(to)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::scenario::PRESETS;

    const MINUTE: Duration = Duration::from_secs(60);

    #[test]
    fn a_seed_gives_one_schedule_and_another_seed_another() {
        for preset in PRESETS.iter().filter(|preset| preset.scenario().random.is_some()) {
            let scenario = preset.scenario();
            let time = if scenario.load.fleet { MINUTE * 10 } else { MINUTE };
            let one = schedule(&scenario, 5, time);
            assert!(one.len() >= 5, "{}: {}", preset.name, one.len());
            assert_eq!(one, schedule(&scenario, 5, time), "{}", preset.name);
            assert_ne!(one, schedule(&scenario, 6, time), "{}", preset.name);
        }
    }

    #[test]
    fn a_longer_run_begins_as_the_shorter_one() {
        let scenario = crate::scenario::preset("everything").unwrap().scenario();
        let times = |faults: Vec<Scheduled>| -> Vec<(Duration, Fault)> {
            faults.into_iter().map(|fault| (fault.at, fault.fault)).collect()
        };
        let (short, long) = (schedule(&scenario, 9, MINUTE), schedule(&scenario, 9, MINUTE * 3));
        assert_eq!(times(long)[..short.len()], times(short));
    }

    #[test]
    fn heavy_faults_are_drawn_more_often_and_none_is_forgotten() {
        let scenario = crate::scenario::preset("everything").unwrap().scenario();
        let kinds = |kind: &str| {
            let all = schedule(&scenario, 1, MINUTE * 600);
            all.iter().filter(|scheduled| scheduled.fault.kind() == kind).count()
        };
        assert!(kinds("kill") > 3 * kinds("members"), "{} {}", kinds("kill"), kinds("members"));
        let elsewhere = [
            "failing-disk",
            "lose-guard",
            "halt",
            "old-requests",
            "slow-link",
            "stalling-disk",
            "slow-processor",
            "slow-validator",
            "add-chain",
            "maintenance",
            "renew-certificates",
            "backup",
        ];
        for kind in Fault::KINDS.into_iter().filter(|kind| !elsewhere.contains(kind)) {
            assert!(kinds(kind) > 0, "{kind}");
        }
    }

    #[test]
    fn faults_at_fixed_times_come_in_their_order_and_end_with_the_run() {
        let scenario = crate::scenario::preset("smoke").unwrap().scenario();
        let all = schedule(&scenario, 1, MINUTE);
        assert_eq!(all.len(), scenario.fixed.len());
        assert!(all.windows(2).all(|pair| pair[0].at <= pair[1].at));
        assert_eq!(schedule(&scenario, 1, Duration::from_secs(10)).len(), 2);
    }

    #[test]
    fn an_upgrade_comes_first_and_alone() {
        let fleet = crate::scenario::preset("fleet").unwrap().scenario();
        let delay = 90 + 3 * fleet.load.signers as u64;
        let duration = MINUTE + Duration::from_secs(delay);
        let all = schedule(&Scenario { upgrade_from: Some("old".into()), ..fleet }, 1, duration);
        let starts: Vec<_> = all.iter().map(|it| (it.at.as_secs(), it.fault.kind())).collect();
        assert_eq!(starts, [(0, "upgrade"), (delay + 5, "add-chain")]);
    }

    #[test]
    fn a_second_fault_lies_within_the_first_and_neither_is_planned() {
        let all = schedule(&crate::scenario::preset("fleet").unwrap().scenario(), 1, MINUTE * 600);
        let overlapping: Vec<_> = all.windows(2).filter(|two| two[1].at < two[0].at + two[0].lasts).collect();
        assert!((10..all.len() / 4).contains(&overlapping.len()), "{} of {}", overlapping.len(), all.len());
        for two in overlapping {
            assert!(two[1].at + two[1].lasts < two[0].at + two[0].lasts, "{two:?}");
            assert!(two.iter().all(|it| !it.fault.is_planned()), "{two:?}");
        }
    }
}
