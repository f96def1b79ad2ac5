//! Gives the collector what the trails have about a period, and finds what they lack.

use super::collect::{Collected, Collector, End};
use super::other_nodes::Comparison;
use super::period::{Period, rfc3339};
use crate::error::AuditError;
use crate::times::now_ms;
use crate::trail::events::{Holes, PageError, Trail};
use crate::trail::export_file::{self, Line};
use crate::trail::source::{Page, Source};
use interlock_core::events::{Event, Fact, HOUR_MS};
use std::path::Path;

/// Blocks reach the trail up to this long after their time: at the end of the first hour without a newer one.
const BLOCKS_LATE_MS: u64 = 2 * HOUR_MS;

#[derive(Default)]
pub(super) struct Reading {
    pub(super) found: Collected,
    pub(super) comparison: Comparison,
    pub(super) damage: Vec<String>,
}

pub(super) async fn of_source(
    source: &mut Source,
    collector: Collector,
    period: Period,
) -> Result<Reading, AuditError> {
    match Trail::open(source).await? {
        Some(trail) => of_events(source, &trail, collector, period).await,
        None => of_records(source, collector).await,
    }
}

fn add_page(collector: &mut Collector) -> impl FnMut(Page) -> Result<(), AuditError> {
    |page| {
        page.stored.into_iter().for_each(|stored| collector.add(stored));
        Ok(())
    }
}

/// A data directory from before rule version 8 has only the audit trail.
async fn of_records(source: &mut Source, mut collector: Collector) -> Result<Reading, AuditError> {
    let damage = source.read_all(add_page(&mut collector)).await?;
    let found = collector.finish(End { now_ms: now_ms(), is_current: false });
    Ok(Reading { found, damage, ..Reading::default() })
}

async fn of_events(
    source: &mut Source,
    trail: &Trail,
    mut collector: Collector,
    period: Period,
) -> Result<Reading, AuditError> {
    let outline = &trail.view.outline;
    let mut damage = Vec::new();
    if let Some(began_ms) = outline.began_ms.filter(|ms| outline.has_earlier_keys && period.from_ms < *ms) {
        if outline.inherited == 0 && !source.is_limited() {
            collector.records_end_at(outline.log_indexes.start);
            damage = source.read(0..outline.log_indexes.start, add_page(&mut collector)).await?;
        }
        collector.events_begin_at(began_ms);
    }

    let (mut holes, mut has_names) = (Holes::default(), false);
    for (index, label) in outline.labels().filter(|(_, label)| label.touches(&period.with_margin().range())) {
        match trail.page(index).await {
            Ok(events) => {
                for (link, event) in &events {
                    find_names(trail, &mut collector, event, &mut has_names).await;
                    collector.add_event(Some(*link), event);
                }
            }
            Err(error) if label.touches(&period.range()) => holes.add(outline, index, error),
            // Without the blocks around the period, its ends count as unknown.
            Err(_) => {}
        }
    }
    for event in &trail.view.pending {
        find_names(trail, &mut collector, event, &mut has_names).await;
        collector.add_event(None, event);
    }
    read_commands(trail, &mut collector, 0, Collector::lacks_identity).await;
    read_commands(trail, &mut collector, period.to_ms, Collector::needs_later_commands).await;
    holes.texts(PageError::Absent).into_iter().for_each(|text| collector.lacks(text));
    damage.extend(holes.texts(PageError::Damaged));

    let found = collector.finish_events(now_ms(), trail.until_ms);
    let mut comparison = Comparison::default();
    for id in trail.others.keys() {
        comparison.count(*id, trail.agrees(*id, found.last_event.unwrap_or(outline.open.end)).await);
    }
    Ok(Reading { found, comparison, damage })
}

/// The name of a validator decides whether its duties count, so it must be known first. One search is enough.
async fn find_names(trail: &Trail, collector: &mut Collector, event: &Event, has_searched: &mut bool) {
    if !*has_searched && collector.lacks_names_for(event) {
        *has_searched = true;
        read_commands(trail, collector, 0, |_| true).await;
    }
}

/// Reads the commands from a time on, while the collector `needs` them. For a key that no cluster has described, only
/// the event of its addition has the chain and the public key.
async fn read_commands(
    trail: &Trail,
    collector: &mut Collector,
    from_ms: u64,
    needs: fn(&Collector) -> bool,
) {
    for (index, _) in trail.view.outline.labels().filter(|(_, label)| label.to_ms >= from_ms) {
        if !needs(collector) {
            return;
        }
        for (_, event) in trail.page(index).await.unwrap_or_default() {
            if let Fact::Command(command, verdict) = &event.fact {
                collector.identify(command, verdict, Some(event.unix_ms));
            }
        }
    }
}

pub(super) fn of_file(
    path: &Path,
    mut collector: Collector,
    period: Period,
    note: fn(&str),
) -> Result<Reading, AuditError> {
    let (mut checkpoint, mut last_ms) = (None, None::<u64>);
    export_file::read(path, note, |line, is_after_gap| {
        let ms = match line {
            Line::Record(stored) => return collector.add(*stored),
            Line::Event { after, event, .. } => {
                collector.add_event(Some(after), &event);
                checkpoint = None;
                event.unix_ms
            }
            Line::Checkpoint(last) => checkpoint.insert(last).until_ms,
        };
        let from_ms = last_ms.replace(ms).unwrap_or(0);
        if is_after_gap && from_ms.saturating_sub(BLOCKS_LATE_MS) < period.to_ms && ms >= period.from_ms {
            collector.lacks(format!(
                "events from {} to {} are not in this file",
                rfc3339(from_ms),
                rfc3339(ms)
            ));
        }
    })?;

    let found = match (checkpoint, last_ms) {
        (Some(checkpoint), _) => {
            checkpoint
                .from_ms
                .into_iter()
                .filter(|ms| period.from_ms < *ms)
                .for_each(|ms| collector.events_begin_at(ms));
            checkpoint.pending.iter().for_each(|event| collector.add_event(None, event));
            collector.finish_events(now_ms(), checkpoint.until_ms)
        }
        (None, Some(last_ms)) => {
            collector.lacks("the export was interrupted: continue it with --append".to_owned());
            collector.finish_events(now_ms(), last_ms)
        }
        (None, None) => collector.finish(End { now_ms: now_ms(), is_current: false }),
    };
    Ok(Reading { found, ..Reading::default() })
}
