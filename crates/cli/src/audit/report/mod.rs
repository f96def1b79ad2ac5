//! `interlock audit report`: what happened in a period, for an audit. It also reports what the records cannot show.

mod chain;
mod collect;
mod csv;
mod document;
mod entry;
mod html;
mod other_nodes;
mod outage;
mod period;
mod read;
mod uptime;
mod view;

use super::args::{AuditReportArgs, DocumentFormat};
use super::source::Source;
use super::{broken, require_undamaged};
use crate::error::{CliError, codes};
use crate::operator::wrong_argument;
use crate::output;
use collect::{Collected, Collector, KeyChoice};
use document::Document;
use interlock_client::OperatorClient;
use interlock_core::KeyId;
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
    let choose = |text: &str| {
        hex::FromHex::from_hex(text)
            .map_or_else(|_| KeyChoice::Name(text.to_owned()), |id| KeyChoice::Id(KeyId(id)))
    };
    let collector = Collector::new(period).only(args.key.as_deref().map(choose));
    let reading = match &args.file {
        Some(file) => read::of_file(file, collector, period)?,
        None => {
            let mut source = Source::open(&args.source)?;
            if let Source::Node { client, .. } = &source {
                let client = client.clone();
                let key = super::find_key(&client, args.key.as_deref()).await?;
                let mut reading =
                    read::of_source(&mut source, collector.only(key.map(KeyChoice::Id)), period).await?;
                name_keys(&client, &mut reading.found).await;
                return Ok((reading, source.node_id()));
            }
            read::of_source(&mut source, collector, period).await?
        }
    };
    match &args.key {
        Some(key) if !reading.found.has_key => Err(wrong_argument(
            "--key",
            key,
            "these files have nothing about it: check the name, or give its ID",
        )),
        _ => Ok((reading, None)),
    }
}

/// Each configured guard node, with its status if it answers.
pub(super) async fn nodes(client: &OperatorClient) -> BTreeMap<u64, Option<v1::NodeStatusResponse>> {
    let reports = client.node_status().await;
    reports.into_iter().map(|report| (report.node_id, report.status.ok())).collect()
}

/// Adds missing key names. If a key was added before the oldest record, only the cluster has its name. The report is
/// also correct without these names, so it does not fail if the cluster does not answer.
async fn name_keys(client: &OperatorClient, found: &mut Collected) {
    let places = found.changes.iter_mut().map(|placed| &mut placed.place);
    let places = places.chain(found.moves.iter_mut().map(|placed| &mut placed.place));
    let places = places.chain(found.double_signs.iter_mut().map(|placed| &mut placed.place));
    let keys = places.map(|place| (&place.key_id, &mut place.key_name));
    let keys = keys.chain(found.uptime.iter_mut().map(|uptime| (&uptime.key_id, &mut uptime.key_name)));
    let mut unnamed = keys.filter(|(id, name)| id.is_some() && name.is_none()).peekable();
    if unnamed.peek().is_none() {
        return;
    }
    let Ok(answer) = client.list_keys().await else {
        output::note("the guard cluster does not answer: some keys are shown by their ID");
        return;
    };
    let names: BTreeMap<String, String> =
        answer.keys.into_iter().map(|key| (hex::encode(key.key_id), key.name)).collect();
    for (id, name) in unnamed {
        *name = id.as_ref().and_then(|id| names.get(id).cloned());
    }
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
