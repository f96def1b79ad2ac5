//! The promises about health: an outage and a lasting fault are reported in time, and nothing else is. It is pure.

use std::time::Duration;

use super::{Look, PLACES, Shown};
use crate::outcome::{FaultRecord, HealthRecord, KeyOutcome, Promise, Violation};
use crate::scenario::{DiskTrouble, Fault, LoadPlan, Shape, Target};
use crate::schedule::Scheduled;

/// A disk hangs if each sync takes this long.
const HANGS_AFTER: Duration = Duration::from_secs(30);

pub(crate) struct Facts<'a> {
    pub(crate) looks: &'a [Look],
    pub(crate) planned: &'a [Scheduled],
    pub(crate) faults: &'a [FaultRecord],
    pub(crate) keys: &'a [KeyOutcome],
    pub(crate) promised_ms: u64,
}

/// The time until a fault is reported, and until all is well again: 30 s, or ten usual intervals.
pub(crate) fn promised(load: &LoadPlan) -> Duration {
    let slot = if load.ethereum_keys == 0 { Duration::ZERO } else { load.slot };
    (load.height.max(slot) * 10).max(Duration::from_secs(30))
}

/// The kinds of problems that name a fault. None: the cluster may have no problem with it.
fn kinds(fault: &Fault) -> &'static [&'static str] {
    use Target::{
        AllNodes, AllSigners, Everything, Holder, Leader, LeaderAndHolder, Node, Signer, Validator,
    };
    match fault {
        Fault::Kill(target) | Fault::Pause(target) | Fault::PowerCut(target) => match target {
            Leader | Node | LeaderAndHolder => &["node_down"],
            AllNodes | Everything => &["no_leader"],
            Holder | Signer | AllSigners => &["signer_disconnected"],
            Validator => &["signer_without_node"],
        },
        Fault::Disk(_, DiskTrouble::Slow(sync)) if *sync < HANGS_AFTER => &[],
        Fault::Disk(Leader | Node, DiskTrouble::Slow(_)) => &["node_stalled"],
        Fault::Disk(Holder | Signer | AllSigners, DiskTrouble::Slow(_)) => &["signer_unfit", "holder_unfit"],
        // A process stops if a write that it needs fails.
        Fault::Disk(Leader | Node, _) => &["node_stalled", "node_down"],
        Fault::Disk(Holder | Signer | AllSigners, _) => {
            &["signer_unfit", "holder_unfit", "signer_disconnected"]
        }
        Fault::Partition(Shape::IsolateNode | Shape::IsolateLeader | Shape::DeafNode | Shape::MuteNode) => {
            &["node_down"]
        }
        Fault::Partition(Shape::IsolateSigner) => &["signer_disconnected"],
        Fault::Halt => &["silent"],
        Fault::OldRequests => &["refused"],
        _ => &[],
    }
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
    let is_quiet = |at_ms: u64| {
        at_ms >= promised_ms && facts.spans().all(|(_, from, to)| at_ms < from || at_ms >= to + promised_ms)
    };
    if let Some(look) = facts.looks.iter().find(|look| is_quiet(look.at_ms) && !look.is_well()) {
        let text = look.problems().next().map_or_else(|| "no answer".to_owned(), Shown::line);
        add(None, format!("there was no fault at {} ms, but not all was well: {text}", look.at_ms));
    }
    let record = |(fault, from_ms, to_ms): (&FaultRecord, u64, u64)| {
        let planned = facts.planned.iter().find(|planned| planned.number == fault.number);
        let kinds = planned.map_or(&[][..], |planned| kinds(&planned.fault));
        let names = |problem: &Shown| {
            (kinds.is_empty() || kinds.contains(&&*problem.kind)) && is_about(problem, fault)
        };
        let named = facts.first_shown(from_ms, to_ms.min(from_ms + promised_ms), names);
        // Another fault can hide this one. Without a leader, for example, nothing is known about signers.
        let is_alone = facts.spans().filter(|(_, from, to)| *from < to_ms && *to > from_ms).count() == 1;
        if let Err(place) = named
            && is_alone
            && !kinds.is_empty()
            && to_ms >= from_ms + promised_ms
        {
            add(None, format!("{place} did not name fault {} ({}) in time", fault.number, fault.what));
        }
        let next_ms = facts.spans().map(|(_, from, _)| from).filter(|from| *from > to_ms).min();
        let well = facts.looks.iter().find(|look| look.at_ms >= to_ms && look.is_well());
        let well = well.filter(|look| next_ms.is_none_or(|next_ms| look.at_ms < next_ms));
        HealthRecord {
            fault: fault.number,
            reported_after_ms: named.as_ref().ok().map(|(at_ms, _)| at_ms - from_ms),
            text: named.ok().map(|(_, text)| text),
            well_after_ms: well.map(|look| look.at_ms - to_ms),
        }
    };
    facts.spans().map(record).collect()
}

impl Facts<'_> {
    /// The faults that happened, each with its start and its end.
    fn spans(&self) -> impl Iterator<Item = (&FaultRecord, u64, u64)> {
        self.faults.iter().filter_map(|fault| Some((fault, fault.from_ms?, fault.to_ms?)))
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
    fn line(&self) -> String {
        format!("{}: {}", self.about, self.text)
    }
}
