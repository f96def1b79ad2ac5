//! `interlock audit report`: what happened in a period, for an audit. It also reports what the records cannot show.

mod chain;
mod choice;
mod clock;
mod collect;
mod csv;
mod document;
mod entry;
mod html;
mod other_nodes;
mod outage;
mod period;
mod read;
mod timeline;
mod uptime;
mod validators;
mod view;

use super::args::{AuditReportArgs, DocumentFormat};
use super::source::Source;
use super::{broken, require_undamaged};
use crate::error::{CliError, codes};
use crate::operator::wrong_argument;
use crate::output;
use choice::KeyChoice;
use collect::{Collected, Collector};
use document::Document;
use interlock_client::OperatorClient;
use interlock_proto::v1;
use other_nodes::Comparison;
use period::Period;
use read::Reading;
use std::collections::BTreeMap;
use view::{ReportView, render};

pub(super) async fn run(args: &AuditReportArgs) -> Result<(), CliError> {
    let period = match &args.month {
        Some(month) => Period::of_month(month)?,
        None => {
            Period::parse(args.from.as_deref().unwrap_or_default(), args.to.as_deref().unwrap_or_default())?
        }
    };
    let (Reading { found, comparison, damage }, node_id) = read(args, period).await?;
    let result =
        require_intact(&found, &comparison).and(require_undamaged(&damage)).and(require_complete(&found));
    let document =
        || Document::new(period, args.target, &found, result.as_ref().err().map(ToString::to_string));
    match args.format {
        Some(DocumentFormat::Html) => output::data(&html::render(&document()))?,
        Some(DocumentFormat::Csv) => output::data(&csv::render(&document()))?,
        None => output::show(args.output, &ReportView::new(period, node_id, found, comparison), render)?,
    }
    result
}

/// Also returns the node that was read.
async fn read(args: &AuditReportArgs, period: Period) -> Result<(Reading, Option<u64>), CliError> {
    let mut choices = args.key.iter().map(|text| KeyChoice::parse(text)).collect::<Result<Vec<_>, _>>()?;
    let (reading, node_id) = if let Some(file) = &args.file {
        (read::of_file(file, Collector::new(period).only(choices.clone()), period)?, None)
    } else {
        let mut source = Source::open(&args.source)?;
        let collector = match &source {
            Source::Node { client, .. } => collector_of_cluster(client, &mut choices, period).await?,
            Source::Directory(..) => Collector::new(period).only(choices.clone()),
        };
        (read::of_source(&mut source, collector, period).await?, source.node_id())
    };

    if let Some(choice) = choices.iter().find(|choice| !reading.found.matched.contains(choice)) {
        return Err(wrong_argument(
            "--key",
            &choice.to_string(),
            "it matches no key: check the name, or give the ID",
        ));
    }
    Ok((reading, node_id))
}

/// Leaves only the patterns in `choices`. A name means the key that has it now, not a removed key of another customer.
async fn collector_of_cluster(
    client: &OperatorClient,
    choices: &mut Vec<KeyChoice>,
    period: Period,
) -> Result<Collector, CliError> {
    let mut only = Vec::new();
    for choice in std::mem::take(choices) {
        let text = choice.to_string();
        if text.contains('*') {
            choices.push(choice.clone());
            only.push(choice);
        } else {
            only.extend(super::find_key(client, Some(&text)).await?.map(KeyChoice::Id));
        }
    }

    // The records are also correct without this list, so a report needs no quorum.
    let mut collector = Collector::new(period).only(only);
    match client.list_keys().await {
        Ok(answer) => answer.keys.iter().for_each(|key| collector.add_key(key)),
        Err(_) => {
            output::note("the guard cluster does not answer: old keys may lack their name and their chain")
        }
    }
    Ok(collector)
}

/// Each configured guard node, with its status if it answers.
pub(super) async fn nodes(client: &OperatorClient) -> BTreeMap<u64, Option<v1::NodeStatusResponse>> {
    let reports = client.node_status().await;
    reports.into_iter().map(|report| (report.node_id, report.status.ok())).collect()
}

/// The error is the first evidence that records were changed.
fn require_intact(found: &Collected, comparison: &Comparison) -> Result<(), CliError> {
    if let Some(first) = found.chain.as_ref().and_then(|chain| chain.breaks.first()) {
        return Err(broken(&format!("the record at {} does not follow from the previous one", first.at)));
    }
    let Some(differs) = comparison.differs_on.first() else { return Ok(()) };
    Err(broken(&format!("guard node {differs} has another digest at the end of the period")))
}

fn require_complete(found: &Collected) -> Result<(), CliError> {
    let problem = format!("the report does not cover the whole period: {}", found.missing.join("; "));
    if found.missing.is_empty() { Ok(()) } else { Err(CliError::new(&codes::REPORT_INCOMPLETE, problem)) }
}
