//! Checks that each record and each event follows from the previous one.

use super::events::{Holes, PageError, Trail};
use super::export_file::{self, Line};
use super::source::Source;
use crate::error::{AuditError, broken, require_undamaged};
use crate::views::PlaceView;
use interlock_core::LogPosition;
use interlock_core::events::Link;
use interlock_node::{ChainCheck, ChainReport};
use serde::Serialize;
use std::path::Path;

/// What a check of both trails has found.
#[derive(Debug)]
pub struct Verification {
    /// The node that was read.
    node_id: Option<u64>,
    records: ChainReport,
    events: EventsView,
    damage: Vec<String>,
}

impl Verification {
    /// Checks the file of an export.
    pub fn of_file(path: &Path, note: fn(&str)) -> Result<Self, AuditError> {
        let mut check = ChainCheck::default();
        let mut events = EventsView::default();
        export_file::read(path, note, |line, is_after_gap| {
            if is_after_gap {
                events.gaps.push(format!("events after number {} are not in this file", events.last));
            }
            match line {
                Line::Record(stored) => check.add(&stored),
                Line::Event { after, .. } => events.add(after),
                Line::Checkpoint(_) => {}
            }
        })?;
        Ok(Self { node_id: None, records: check.finish(), events, damage: Vec::new() })
    }

    pub async fn of_source(source: &mut Source) -> Result<Self, AuditError> {
        let mut check = ChainCheck::default();
        let reading = source.read_all(|page| {
            page.stored.iter().for_each(|stored| check.add(stored));
            Ok(())
        });
        let mut damage = reading.await?;

        let mut events = EventsView::default();
        damage.extend(events.check(source).await?);
        Ok(Self { node_id: source.node_id(), records: check.finish(), events, damage })
    }

    pub fn view(&self) -> VerifyView {
        VerifyView { events: self.events.clone(), ..VerifyView::read(self.node_id, &self.records) }
    }

    pub fn require_intact(&self) -> Result<(), AuditError> {
        if let Some(first) = self.records.breaks.first() {
            return Err(broken(&format!(
                "at {} the chain is {}, but the previous record gives {} ({} such places)",
                first.at, first.found, first.expected, self.records.break_count
            )));
        }
        require_undamaged(&self.damage)
    }
}

/// The result of a check of the digest chain.
#[derive(Debug, Serialize)]
pub struct VerifyView {
    node: Option<u64>,
    node_id: Option<u64>,
    records: u64,
    first: Option<String>,
    last: Option<String>,
    /// The same, in a form for programs.
    first_record: Option<PlaceView>,
    last_record: Option<PlaceView>,
    chain: Option<String>,
    /// Places in the log between which records are missing. The node got them inside a snapshot, or removed them.
    gaps: Vec<[String; 2]>,
    gap_count: u64,
    holds: bool,
    events: EventsView,
}

/// The result of a check of the event trail.
#[derive(Debug, Clone, Default, Serialize)]
struct EventsView {
    count: u64,
    /// The number of the last event, and the digest after it.
    last: u64,
    chain: Option<String>,
    gaps: Vec<String>,
}

impl EventsView {
    fn add(&mut self, link: Link) {
        self.count += 1;
        (self.last, self.chain) = (link.number, Some(link.chain.to_string()));
    }

    /// Returns the damage.
    async fn check(&mut self, source: &mut Source) -> Result<Vec<String>, AuditError> {
        let Some(trail) = Trail::open(source).await? else { return Ok(Vec::new()) };
        let mut holes = Holes::default();
        for (index, _) in trail.view.outline.labels() {
            match trail.own_page(index).await {
                Ok(events) => events.into_iter().for_each(|(link, _)| self.add(link)),
                Err(error) => holes.add(&trail.view.outline, index, error),
            }
        }
        self.gaps = [PageError::Absent, PageError::Damaged].map(|error| holes.texts(error)).concat();
        Ok(holes.texts(PageError::Damaged))
    }
}

impl std::fmt::Display for EventsView {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        if let Some(chain) = &self.chain {
            writeln!(f, "{} events; digest after number {}: {chain}", self.count, self.last)?;
        }
        self.gaps.iter().try_for_each(|gap| writeln!(f, "gap: {gap}"))
    }
}

impl VerifyView {
    /// The text for people.
    pub fn render(&self) -> String {
        self.events.to_string() + &render_records(self)
    }

    fn read(node: Option<u64>, report: &ChainReport) -> Self {
        let text = |at: Option<LogPosition>| at.map(|at| at.to_string());
        Self {
            node,
            node_id: node,
            records: report.records,
            first: text(report.first),
            last: text(report.last),
            first_record: report.first.map(PlaceView::from),
            last_record: report.last.map(PlaceView::from),
            chain: report.chain.map(|chain| chain.to_string()),
            gaps: report.gaps.iter().map(|gap| [gap.after.to_string(), gap.before.to_string()]).collect(),
            gap_count: report.gap_count,
            holds: report.holds(),
            events: EventsView::default(),
        }
    }
}

fn render_records(view: &VerifyView) -> String {
    let (Some(first), Some(last), Some(chain)) = (&view.first, &view.last, &view.chain) else {
        return if view.events.count > 0 { String::new() } else { "no records are kept\n".to_owned() };
    };
    let from = view.node.map_or_else(String::new, |id| format!("node {id}: "));
    let mut text = format!("{from}{} records from {first} to {last}\nchain {chain}\n", view.records);
    for [after, before] in &view.gaps {
        text += &format!("gap between {after} and {before}: removed, or inside a snapshot\n");
    }
    text += if view.holds { "the chain is complete\n" } else { "the chain is broken\n" };
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_check_shows_its_ends_its_gaps_and_a_broken_chain() {
        let at = |log_index| Some(LogPosition { log_index, item: 0 });
        let chain = Some(interlock_core::AuditChain::start());
        let report = ChainReport { records: 4, first: at(2), last: at(9), chain, ..ChainReport::default() };
        assert!(render_records(&VerifyView::read(None, &report)).ends_with("the chain is complete\n"));
        let mut view = VerifyView::read(Some(3), &ChainReport { break_count: 1, gap_count: 2, ..report });
        let ends = [view.first_record, view.last_record].map(|place| place.unwrap().log_index);
        assert_eq!((ends, view.gap_count), ([2, 9], 2));
        view.gaps = vec![["3.0".to_owned(), "5.0".to_owned()]];
        let text = render_records(&view);
        for part in
            ["node 3: 4 records from 2.0 to 9.0\n", "gap between 3.0 and 5.0", "the chain is broken\n"]
        {
            assert!(text.contains(part), "{part}: {text}");
        }
    }
}
