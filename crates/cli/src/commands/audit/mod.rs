//! `interlock audit`: the requests to the cluster and their results, as one node recorded them.

pub(crate) mod args;
mod report;

use crate::base::error::CliError;
use crate::base::output::{self, OutputFormat, table};
use crate::operator::{connect, find_key, note_export};
use args::{AuditCommand, AuditExportArgs, AuditSourceArgs, AuditTailArgs};
use interlock_client::OperatorClient;
use interlock_core::LogPosition;
use interlock_proto::v1;
use interlock_report::{
    BEGINNING, Destination, RecordView, Source, TrailKind, Verification, VerifyView, require_undamaged,
    time_of,
};
use std::path::Path;
use std::time::Duration;

/// Pause between two requests for new records.
const FOLLOW_INTERVAL: Duration = Duration::from_millis(300);

pub(crate) async fn run(command: &AuditCommand) -> Result<(), CliError> {
    match command {
        AuditCommand::Tail(args) => tail(args).await,
        AuditCommand::Verify { source, file, output } => verify(source, file.as_deref(), *output).await,
        AuditCommand::Export(args) => export(args).await,
        AuditCommand::Report(args) => report::run(args).await,
    }
}

async fn tail(args: &AuditTailArgs) -> Result<(), CliError> {
    let client = connect(&args.operator).await?;
    let key = find_key(&client, args.key.as_deref()).await?;
    let node = match args.node {
        Some(node) => node,
        // The first node that answers.
        None => client.audit_page(None, &v1::AuditPageRequest { count: 1, ..Default::default() }).await?.0,
    };
    let records = client.audit_tail(Some(node), args.limit, key).await?;
    print_source(&client, node).await;
    let mut from = records.last().map_or(BEGINNING, place_after);
    let with_header = true;
    show(args.output, records, with_header)?;
    if !args.follow {
        return Ok(());
    }
    let mut source = Source::Node { client, id: Some(node) };
    loop {
        let page = source.page(from, key).await?;
        from = page.next;
        let with_header = false;
        show(args.output, page.records, with_header)?;
        if page.end {
            tokio::time::sleep(FOLLOW_INTERVAL).await;
        }
    }
}

async fn print_source(client: &OperatorClient, node: u64) {
    let status = client.node_status().await.into_iter().find(|report| report.node_id == node);
    let status = status.and_then(|report| report.status.ok());
    if status.as_ref().is_some_and(|status| status.leader_heard == Some(false)) {
        output::note(&format!("UNCONFIRMED: node {node} knows no leader; newer records may be missing"));
    }
    let status = status.and_then(|status| status.audit);
    let index = status.map_or_else(|| "unknown".to_owned(), |status| status.index);
    output::note(&format!("from node {node}; its index: {index}"));
}

fn place_after(record: &v1::AuditRecord) -> LogPosition {
    LogPosition { log_index: record.log_index, item: record.item.saturating_add(1) }
}

fn show(format: OutputFormat, records: Vec<v1::AuditRecord>, with_header: bool) -> Result<(), CliError> {
    let views: Vec<RecordView> = records.into_iter().map(RecordView::read).collect();
    match format {
        OutputFormat::Json => output::data(&views.iter().map(output::json_line).collect::<String>()),
        OutputFormat::Table => output::data(&render(&views, with_header)),
    }
}

async fn verify(args: &AuditSourceArgs, file: Option<&Path>, format: OutputFormat) -> Result<(), CliError> {
    let verification = match file {
        Some(file) => Verification::of_file(file, output::note)?,
        None => Verification::of_source(&mut open(args).await?).await?,
    };
    output::show(format, &verification.view(), VerifyView::render)?;
    Ok(verification.require_intact()?)
}

async fn export(args: &AuditExportArgs) -> Result<(), CliError> {
    let mut source = open(&args.source).await?;
    let kind = if args.events { TrailKind::Events } else { TrailKind::Records };
    let destination = match &args.append {
        Some(path) => Destination::File(path),
        None => Destination::Stream(interlock_command::output::data),
    };
    let damage = interlock_report::export(&mut source, kind, destination, output::note).await?;

    if let Source::Node { client, .. } = &source {
        note_export(client, v1::NoteExportRequest::default()).await;
    }
    Ok(require_undamaged(&damage)?)
}

async fn open(args: &AuditSourceArgs) -> Result<Source, CliError> {
    Ok(match &args.data_dir {
        Some(directory) => Source::of_directory(directory)?,
        None => Source::Node { client: connect(&args.operator).await?, id: args.node },
    })
}

fn render(views: &[RecordView], head: bool) -> String {
    let rows = views.iter().map(|view| {
        [
            format!("{}.{}", view.log_index, view.item),
            output::cell(view.applied_at_ms.map(time_of)),
            view.key_id.chars().take(12).collect(),
            view.summary.clone(),
        ]
    });
    let text = table(["PLACE", "APPLIED", "KEY", "WHAT"], rows);
    if head { text } else { text.lines().skip(1).map(|line| format!("{line}\n")).collect() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_follower_continues_inside_the_same_log_entry() {
        let record = v1::AuditRecord { log_index: 7, item: 2, ..v1::AuditRecord::default() };
        assert_eq!(place_after(&record), LogPosition { log_index: 7, item: 3 });
    }
}
