//! `interlock audit report`: what happened in a period, for an audit. It also reports what the records cannot show.

mod chain;
mod collect;
mod csv;
mod document;
mod entry;
mod html;
mod other_nodes;
mod period;
mod uptime;
mod view;

use super::args::{AuditReportArgs, DocumentFormat};
use super::source::Source;
use super::{broken, require_undamaged};
use crate::error::{CliError, codes};
use crate::operator::wrong_argument;
use crate::output;
use collect::{Collected, Collector, End};
use document::Document;
use interlock_client::OperatorClient;
use interlock_core::KeyId;
use interlock_proto::{millis, v1};
use other_nodes::Comparison;
use period::Period;
use std::collections::BTreeMap;
use std::time::{SystemTime, UNIX_EPOCH};
use view::{ReportView, render};

pub(super) async fn run(args: &AuditReportArgs) -> Result<(), CliError> {
    let period = match &args.month {
        Some(month) => Period::of_month(month)?,
        None => {
            Period::parse(args.from.as_deref().unwrap_or_default(), args.to.as_deref().unwrap_or_default())?
        }
    };
    let mut source = Source::open(&args.source)?;
    let mut collector = Collector::new(period).only(find_key(&source, args.key.as_deref()).await?);

    let damage = source.read_all(|page| {
        page.stored.into_iter().for_each(|stored| collector.add(stored));
        Ok(())
    });
    let damage = damage.await?;
    let now_ms = millis(SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default());
    let node_id = source.node_id();
    let (found, comparison) = match &source {
        Source::Directory(_) => (collector.finish(End { now_ms, is_current: false }), Comparison::default()),
        Source::Node { client, .. } => {
            let nodes = nodes(client).await;
            let is_current = node_id
                .and_then(|id| nodes.get(&id)?.as_ref())
                .is_some_and(|it| it.leader_heard == Some(true));
            let mut found = collector.finish(End { now_ms, is_current });
            name_keys(client, &mut found).await;
            let others = nodes.into_keys().filter(|id| Some(*id) != node_id);
            let comparison = match found.newest {
                Some(newest) => Comparison::ask(client, others, newest).await,
                None => Comparison::default(),
            };
            (found, comparison)
        }
    };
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

async fn find_key(source: &Source, key: Option<&str>) -> Result<Option<KeyId>, CliError> {
    match (source, key) {
        (Source::Node { client, .. }, _) => super::find_key(client, key).await,
        (Source::Directory(_), None) => Ok(None),
        (Source::Directory(_), Some(text)) => match hex::FromHex::from_hex(text) {
            Ok(id) => Ok(Some(KeyId(id))),
            Err(_) => {
                Err(wrong_argument("--key", text, "with --data-dir, give the ID that `key show` prints"))
            }
        },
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
