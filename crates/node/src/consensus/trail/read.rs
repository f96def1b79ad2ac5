//! Questions to the event trail of this node. They read files, so they never run on a thread of the runtime.

use interlock_core::events::{DAY_MS, Event, Fact, Outline, TrailView};
use interlock_core::witness::Run;
use interlock_core::{Action, KeyId, Verdict};
use interlock_health::uptime::{Counts, Duties, overlap};
use interlock_store::EventPages;
use std::collections::BTreeMap;
use std::ops::Range;

/// The newest wanted events of this cluster, oldest first. Also returns whether a missing page ended the search.
pub(crate) fn newest_events(
    pages: &EventPages,
    outline: &Outline,
    count: usize,
    is_wanted: impl Fn(&Event) -> bool,
) -> (Vec<Event>, bool) {
    let (mut found, mut is_cut) = (Vec::new(), false);
    for (index, label) in outline.labels().rev() {
        if label.end.number <= outline.inherited || found.len() >= count {
            break;
        }
        let Some(events) = pages.events(outline, index) else {
            is_cut = true;
            break;
        };
        let own = events.into_iter().rev().filter(|(link, _)| link.number > outline.inherited);
        found.extend(own.map(|(_, event)| event).filter(&is_wanted));
    }
    found.truncate(count);
    found.reverse();
    (found, is_cut)
}

/// The blocks of each key in the last 24 hours, and in the last 30 days. Empty if a page is missing. As in the report,
/// blocks that no witness saw are unknown for all the time in which the cluster had the key.
pub(crate) fn uptimes(pages: &EventPages, view: &TrailView, now_ms: u64) -> BTreeMap<KeyId, [Counts; 2]> {
    let periods = [1, 30].map(|days| now_ms.saturating_sub(days * DAY_MS)..u64::MAX);
    let mut runs: BTreeMap<KeyId, Vec<Run>> = BTreeMap::new();
    let mut served_ms: BTreeMap<KeyId, Range<u64>> = BTreeMap::new();
    let mut add = |event: &Event| match (event.key, &event.fact) {
        (Some(key), Fact::Blocks(more)) => runs.entry(key).or_default().extend(more),
        (Some(key), Fact::Command(command, verdict)) if matches!(**verdict, Verdict::Changed { .. }) => {
            match command.action {
                Action::AddKey(_) => served_ms.entry(key).or_insert(event.unix_ms..now_ms).end = now_ms,
                Action::Retire { .. } | Action::Remove { .. } => {
                    let served = served_ms.entry(key).or_insert(0..now_ms);
                    served.end = served.end.min(event.unix_ms);
                }
                _ => {}
            }
        }
        _ => {}
    };

    for (index, _) in view.outline.labels().filter(|(_, label)| label.touches(&periods[1])) {
        let Some(events) = pages.events(&view.outline, index) else { return BTreeMap::new() };
        events.iter().for_each(|(_, event)| add(event));
    }
    view.pending.iter().for_each(add);
    let count = |(key, runs): (KeyId, Vec<Run>)| {
        let served = served_ms.get(&key).cloned().unwrap_or(0..now_ms);
        let total =
            |period: &Range<u64>| Duties::new(runs.clone(), period, &overlap(period, &served)).total();
        (key, periods.each_ref().map(total))
    };
    runs.into_iter().map(count).collect()
}
