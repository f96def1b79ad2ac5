//! What happened in a period, for an audit. It also reports what the records cannot show.

mod chain;
pub(crate) mod choice;
mod clock;
mod collect;
mod csv;
mod document;
pub(crate) mod entry;
mod html;
mod joined;
mod other_nodes;
mod outage;
pub(crate) mod period;
mod read;
mod timeline;
mod uptime;
mod validators;
pub(crate) mod view;

use crate::error::{AuditError, broken, require_undamaged};
use crate::trail::source::Source;
use choice::KeyChoice;
use collect::{Collected, Collector};
use document::Document;
use interlock_proto::v1;
use other_nodes::Comparison;
use period::Period;
use read::Reading;
use std::path::Path;
use view::ReportView;

pub struct Report {
    period: Period,
    /// The node that was read.
    node_id: Option<u64>,
    reading: Reading,
}

impl Report {
    /// Reads the file of an export. Without a choice in `only`, the report has all keys.
    pub fn of_file(
        path: &Path,
        period: Period,
        only: Vec<KeyChoice>,
        note: fn(&str),
    ) -> Result<Self, AuditError> {
        let reading = read::of_file(path, Collector::new(period).only(only), period, note)?;
        Ok(Self { period, node_id: None, reading })
    }

    /// `keys`: the keys of the cluster, which can be older than all records.
    pub async fn of_source(
        source: &mut Source,
        period: Period,
        only: Vec<KeyChoice>,
        keys: &[v1::Key],
    ) -> Result<Self, AuditError> {
        let mut collector = Collector::new(period).only(only);
        keys.iter().for_each(|key| collector.add_key(key));
        let reading = read::of_source(source, collector, period).await?;
        Ok(Self { period, node_id: source.node_id(), reading })
    }

    /// Whether this choice has matched a key.
    pub fn has_matched(&self, choice: &KeyChoice) -> bool {
        self.reading.found.matched.contains(choice)
    }

    /// Fails if records were changed, are damaged, or do not cover the period.
    pub fn check(&self) -> Result<(), AuditError> {
        let Reading { found, comparison, damage } = &self.reading;
        require_intact(found, comparison)?;
        require_undamaged(damage)?;
        if found.missing.is_empty() {
            Ok(())
        } else {
            Err(AuditError::Incomplete { missing: found.missing.clone() })
        }
    }

    /// A document for a customer. It compares the uptime with `target_percent`.
    pub fn html(&self, target_percent: f64) -> String {
        html::render(&self.document(target_percent))
    }

    /// The same document as a table.
    pub fn csv(&self, target_percent: f64) -> String {
        csv::render(&self.document(target_percent))
    }

    fn document(&self, target_percent: f64) -> Document {
        let warning = self.check().err().map(|error| error.to_string());
        Document::new(self.period, target_percent, &self.reading.found, warning)
    }

    pub fn into_view(self) -> ReportView {
        ReportView::new(self.period, self.node_id, self.reading.found, self.reading.comparison)
    }
}

/// The error is the first evidence that records were changed.
fn require_intact(found: &Collected, comparison: &Comparison) -> Result<(), AuditError> {
    if let Some(first) = found.chain.as_ref().and_then(|chain| chain.breaks.first()) {
        return Err(broken(&format!("the record at {} does not follow from the previous one", first.at)));
    }
    let Some(differs) = comparison.differs_on.first() else { return Ok(()) };
    Err(broken(&format!("guard node {differs} has another digest at the end of the period")))
}
