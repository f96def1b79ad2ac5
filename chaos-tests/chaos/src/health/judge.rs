//! The promises about health: an outage and a lasting fault are reported in time, and nothing else is. It is pure.

use std::time::Duration;

use super::expected::{Expected, JudgedKey, KeyKind, expected, slow_in_fleet};
use super::messages::{self, Message};
use super::{Look, PLACES, Shown, pages};
use crate::outcome::{FaultRecord, HealthRecord, KeyOutcome, Promise, Violation};
use crate::scenario::{Fault, LoadPlan};
use crate::schedule::Scheduled;

/// A disk that stalls is still named for this long. It may only be between two stalls.
const STALL_SHOWN_MS: u64 = 60_000;
/// The former holder of an identity lease is a standby only after its next check. That takes less than this.
const HANDOVER_MS: u64 = 2_000;

/// A signer got a lease.
pub(crate) struct Grant {
    pub(crate) signer: String,
    pub(crate) at_ms: u64,
}

pub(crate) struct Facts<'a> {
    pub(crate) looks: &'a [Look],
    /// `None`: the scenario has no webhook.
    pub(crate) messages: Option<&'a [Message]>,
    /// `None`: it has no receiver of incidents.
    pub(crate) incidents: Option<&'a [Message]>,
    pub(crate) planned: &'a [Scheduled],
    pub(crate) faults: &'a [FaultRecord],
    pub(crate) keys: &'a [KeyOutcome],
    pub(crate) judged_keys: &'a [JudgedKey],
    pub(crate) grants: &'a [Grant],
    pub(crate) promised_ms: u64,
    pub(crate) is_fleet: bool,
}

/// The time until a fault is reported, and until all is well again: 30 s, or ten usual intervals.
pub(crate) fn promised(load: &LoadPlan) -> Duration {
    let slot = if load.ethereum_keys == 0 { Duration::ZERO } else { load.slot };
    (load.height.max(slot) * 10).max(Duration::from_secs(30))
}

/// Whether a problem is about the cluster, a key, or a machine that has this fault.
fn is_about(problem: &Shown, fault: &FaultRecord) -> bool {
    let node = problem.about.strip_prefix("guard node ").map(|id| format!("guard-{id}"));
    let machine = node.as_deref().or_else(|| problem.about.strip_prefix("signer "));
    machine.is_none_or(|machine| fault.what.contains(machine))
}

/// Returns one record for each fault that happened, and adds the broken promises.
pub(crate) fn judge(facts: &Facts<'_>, violations: &mut Vec<Violation>) -> Vec<HealthRecord> {
    let mut add = |key: Option<&str>, text: String| {
        violations.push(Violation { promise: Promise::Liveness, key: key.map(str::to_owned), text });
    };
    let promised_ms = facts.promised_ms;
    for key in facts.keys {
        for gap in key.gaps.iter().filter(|gap| gap.to_ms > gap.from_ms + promised_ms) {
            if let Err(place) = facts.first_shown(gap.from_ms, gap.from_ms + promised_ms, |_| true) {
                add(
                    Some(&key.name),
                    format!("no signature after {} ms, but {place} showed no problem", gap.from_ms),
                );
            }
        }
    }
    for text in facts.messages.iter().flat_map(|sent| messages::judge(sent, facts)) {
        add(None, text);
    }
    for text in facts.incidents.iter().flat_map(|sent| pages::judge(sent, facts)) {
        add(None, text);
    }
    let mut quiet_looks = facts.looks.iter().filter(|look| facts.is_quiet(look.at_ms));
    if let Some((at_ms, text)) = quiet_looks.find_map(|look| Some((look.at_ms, facts.unexplained(look)?))) {
        add(None, format!("there was no fault at {at_ms} ms, but not all was well: {text}"));
    }
    let record = |(fault, from_ms, to_ms): (&FaultRecord, u64, u64)| {
        let expected = facts.expected(fault);
        let until_ms = to_ms.min(from_ms + promised_ms);
        let is_judged = facts.is_alone(from_ms, to_ms) && to_ms >= from_ms + promised_ms;
        let mut named = Vec::new();
        for expected in &expected {
            let shown = facts.first_shown(from_ms, until_ms, |problem| expected.accepts(problem));
            let missing = shown.as_ref().err().copied().or_else(|| facts.dropped_by(until_ms, expected));
            if let Some(place) = missing.filter(|_| is_judged) {
                add(None, expected.missing(place, fault));
            }
            named.extend(shown);
        }
        if expected.is_empty() {
            named.extend(facts.first_shown(from_ms, until_ms, |problem| is_about(problem, fault)));
        }
        let (times, lines): (Vec<u64>, Vec<String>) = named.into_iter().unzip();
        let next_ms = facts.spans().map(|(_, from, _)| from).filter(|from| *from > to_ms).min();
        let well = facts.looks.iter().find(|look| look.at_ms >= to_ms && look.is_well());
        let well = well.filter(|look| next_ms.is_none_or(|next_ms| look.at_ms < next_ms));
        HealthRecord {
            fault: fault.number,
            reported_after_ms: times.iter().max().map(|at_ms| at_ms - from_ms),
            text: (!lines.is_empty()).then(|| lines.join("\n")),
            well_after_ms: well.map(|look| look.at_ms - to_ms),
        }
    };
    facts.spans().map(record).collect()
}

impl Facts<'_> {
    /// The faults that happened, each with its start and its end.
    pub(super) fn spans(&self) -> impl Iterator<Item = (&FaultRecord, u64, u64)> {
        self.faults.iter().filter_map(|fault| Some((fault, fault.from_ms?, fault.to_ms?)))
    }

    /// The faults that may still be shown at this time.
    fn recent(&self, at_ms: u64) -> impl Iterator<Item = &FaultRecord> {
        self.spans().filter_map(move |(fault, from_ms, to_ms)| {
            let is_stall = matches!(self.planned(fault), Some(Fault::StallingDisk(..)));
            let over_ms = if is_stall { to_ms + STALL_SHOWN_MS } else { to_ms };
            (from_ms..over_ms + self.promised_ms).contains(&at_ms).then_some(fault)
        })
    }

    pub(super) fn is_quiet(&self, at_ms: u64) -> bool {
        at_ms >= self.promised_ms && self.recent(at_ms).next().is_none()
    }

    /// What is wrong with a look at a time without a fault.
    fn unexplained(&self, look: &Look) -> Option<String> {
        if let Some(problem) = look.problems().find(|problem| !self.is_handover(problem, look.at_ms)) {
            return Some(problem.line());
        }
        look.shown.contains(&None).then(|| "no answer".to_owned())
    }

    /// Whether an identity lease has just returned to its primary, and the problem says that the other host is not
    /// ready yet. Such a return comes long after the fault.
    fn is_handover(&self, problem: &Shown, at_ms: u64) -> bool {
        let mut keys = self.judged_keys.iter().filter(|key| key.kind == KeyKind::IdentityLease);
        keys.any(|key| {
            let [primary, standby] = &key.signers[..] else { return false };
            let is_return =
                |grant: &Grant| grant.signer == primary.name && grant.at_ms.abs_diff(at_ms) < HANDOVER_MS;
            let about = match problem.kind.as_str() {
                "no_standby" => format!("key {}", key.name),
                "signer_unfit" => format!("signer {}", standby.name),
                _ => return false,
            };
            problem.about == about && self.grants.iter().any(is_return)
        })
    }

    /// Whether all that happened shortly before was the planned work of an operator.
    pub(super) fn follows_only_tasks(&self, at_ms: u64) -> bool {
        at_ms >= self.promised_ms
            && self.recent(at_ms).all(|fault| self.planned(fault).is_some_and(Fault::is_planned))
    }

    /// Another fault can hide this one. Without a leader, for example, nothing is known about signers.
    pub(super) fn is_alone(&self, from_ms: u64, to_ms: u64) -> bool {
        self.spans().filter(|(_, from, to)| *from < to_ms && *to > from_ms).count() == 1
    }

    pub(super) fn planned(&self, fault: &FaultRecord) -> Option<&Fault> {
        self.planned.iter().find(|planned| planned.number == fault.number).map(|planned| &planned.fault)
    }

    pub(super) fn expected(&self, fault: &FaultRecord) -> Vec<Expected> {
        let Some(planned) = self.planned(fault) else { return Vec::new() };
        let mut all = expected(planned, &fault.what, self.judged_keys);
        if self.is_fleet {
            all.extend(slow_in_fleet(planned, &fault.what, self.judged_keys));
        }
        all
    }

    /// A place whose last answer until this time lacks the problem. A problem that appears only briefly pages no one.
    fn dropped_by(&self, until_ms: u64, expected: &Expected) -> Option<&'static str> {
        let lacks_it = |place: &usize| {
            let looks = self.looks.iter().filter(|look| look.at_ms <= until_ms);
            let last = looks.rev().find_map(|look| look.shown[*place].as_ref());
            last.is_none_or(|problems| !problems.iter().any(|problem| expected.accepts(problem)))
        };
        (0..PLACES.len()).find(lacks_it).map(|place| PLACES[place])
    }

    /// When the last place showed such a problem, and the text of `status`. The error is a place that did not.
    fn first_shown(
        &self,
        from_ms: u64,
        to_ms: u64,
        accepts: impl Fn(&Shown) -> bool,
    ) -> Result<(u64, String), &'static str> {
        let first = |place: usize| {
            let mut looks = self.looks.iter().filter(|look| (from_ms..=to_ms).contains(&look.at_ms));
            let found = looks.find_map(|look| {
                Some((look.at_ms, look.shown[place].as_ref()?.iter().find(|it| accepts(it))?))
            });
            found.ok_or(PLACES[place])
        };
        let (status, page, metrics) = (first(0)?, first(1)?, first(2)?);
        Ok((status.0.max(page.0).max(metrics.0), status.1.line()))
    }
}

impl Shown {
    pub(super) fn line(&self) -> String {
        format!("{}: {}", self.about, self.text)
    }
}
