//! `interlock audit`: the requests to the cluster and their results, as one node recorded them.

pub(crate) mod args;
mod export;
mod export_file;
mod report;
pub(crate) mod source;
mod trail;

pub(crate) use export::note_export;
pub(crate) use trail::newest_event;

use crate::error::{CliError, codes};
use crate::operator::{connect, read_key};
use crate::output::{self, OutputFormat, table};
use args::{AuditCommand, AuditSourceArgs, AuditTailArgs};
use export_file::Line;
use interlock_client::OperatorClient;
use interlock_core::events::Link;
use interlock_core::{KeyId, LogPosition};
use interlock_node::{ChainCheck, ChainReport};
use interlock_proto::v1;
use serde::Serialize;
use source::{BEGINNING, Source};
use std::path::Path;
use std::time::{Duration, SystemTime};
use time::OffsetDateTime;
use trail::{Holes, PageError, Trail};

/// Pause between two requests for new records.
const FOLLOW_INTERVAL: Duration = Duration::from_millis(300);

/// A record in the output. Programs depend on the JSON names, so they must not change.
#[derive(Debug, Serialize)]
struct RecordView {
    log_index: u64,
    item: u32,
    /// In ms since 1970.
    applied_at_ms: Option<u64>,
    key_id: String,
    rule: u32,
    rule_name: String,
    summary: String,
    /// The signer, with the first digits of its incarnation.
    holder: Option<String>,
    holder_signer: Option<String>,
    chain: String,
}

/// The result of a check of the digest chain.
#[derive(Debug, Serialize)]
struct VerifyView {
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
#[derive(Debug, Default, Serialize)]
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
    async fn check(&mut self, source: &mut Source) -> Result<Vec<String>, CliError> {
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

fn now_ms() -> u64 {
    interlock_proto::millis(SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default())
}

#[derive(Debug, Clone, Copy, Serialize)]
struct PlaceView {
    log_index: u64,
    item: u32,
}

pub(crate) async fn run(command: &AuditCommand) -> Result<(), CliError> {
    match command {
        AuditCommand::Tail(args) => tail(args).await,
        AuditCommand::Verify { source, file, output } => verify(source, file.as_deref(), *output).await,
        AuditCommand::Export(args) => export::run(args).await,
        AuditCommand::Report(args) => report::run(args).await,
    }
}

async fn tail(args: &AuditTailArgs) -> Result<(), CliError> {
    let client = connect(&args.operator)?;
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

/// The ID of the key in `--key`. `text` is the ID itself, or the name of the key.
pub(crate) async fn find_key(client: &OperatorClient, text: Option<&str>) -> Result<Option<KeyId>, CliError> {
    let Some(text) = text else { return Ok(None) };
    Ok(Some(match hex::FromHex::from_hex(text) {
        Ok(id) => KeyId(id),
        Err(_) => interlock_proto::key_id(&read_key(client, text).await?.key_id)?,
    }))
}

async fn print_source(client: &OperatorClient, node: u64) {
    let status = report::nodes(client).await.remove(&node).flatten();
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
    let (mut check, mut events) = (ChainCheck::default(), EventsView::default());
    let (mut node, mut damage) = (None, Vec::new());
    if let Some(file) = file {
        export_file::read(file, |line, is_after_gap| {
            events.gaps.extend(
                is_after_gap.then(|| format!("events after number {} are not in this file", events.last)),
            );
            match line {
                Line::Record(stored) => check.add(&stored),
                Line::Event { after, .. } => events.add(after),
                Line::Checkpoint(_) => {}
            }
        })?;
    } else {
        let mut source = Source::open(args)?;
        let reading = source.read_all(|page| {
            page.stored.iter().for_each(|stored| check.add(stored));
            Ok(())
        });
        damage = reading.await?;
        damage.extend(events.check(&mut source).await?);
        node = source.node_id();
    }

    let report = check.finish();
    let render = |view: &VerifyView| view.events.to_string() + &render_verified(view);
    output::show(format, &VerifyView { events, ..VerifyView::read(node, &report) }, render)?;
    if let Some(first) = report.breaks.first() {
        let problem = format!(
            "at {} the chain is {}, but the previous record gives {} ({} such places)",
            first.at, first.found, first.expected, report.break_count
        );
        return Err(broken(&problem));
    }
    require_undamaged(&damage)
}

fn require_undamaged(damage: &[String]) -> Result<(), CliError> {
    let Some(first) = damage.first() else { return Ok(()) };
    Err(broken(&format!("{first} ({} such places)", damage.len())))
}

fn broken(problem: &str) -> CliError {
    CliError::new(&codes::AUDIT_BROKEN, format!("the audit trail is broken: {problem}"))
}

impl RecordView {
    fn read(record: v1::AuditRecord) -> Self {
        let unless_empty = |text: &str| (!text.is_empty()).then(|| text.to_owned());
        Self {
            log_index: record.log_index,
            item: record.item,
            applied_at_ms: record.applied_at_ms,
            key_id: hex::encode(record.key_id),
            rule: record.rule,
            rule_name: record.rule_name,
            summary: record.summary,
            holder_signer: record.holder.split('/').next().and_then(unless_empty),
            holder: unless_empty(&record.holder),
            chain: hex::encode(record.chain),
        }
    }
}

impl VerifyView {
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

impl From<LogPosition> for PlaceView {
    fn from(LogPosition { log_index, item }: LogPosition) -> Self {
        Self { log_index, item }
    }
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

/// Formats a time as `2026-11-24 05:38:07.123Z`. A time outside the calendar is shown as its number.
pub(crate) fn time_of(ms: u64) -> String {
    let at = i128::from(ms) * 1_000_000;
    let Ok(at) = OffsetDateTime::from_unix_timestamp_nanos(at) else { return ms.to_string() };
    let (date, time, ms) = (at.date(), at.time(), at.millisecond());
    format!("{date} {:02}:{:02}:{:02}.{ms:03}Z", time.hour(), time.minute(), time.second())
}

fn render_verified(view: &VerifyView) -> String {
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
    fn times_are_shown_in_utc() {
        assert_eq!(time_of(0), "1970-01-01 00:00:00.000Z");
        assert_eq!(time_of(1_795_498_687_123), "2026-11-24 05:38:07.123Z");
        assert_eq!(time_of(u64::MAX), u64::MAX.to_string());
    }

    #[test]
    fn a_follower_continues_inside_the_same_log_entry() {
        let record = v1::AuditRecord { log_index: 7, item: 2, ..v1::AuditRecord::default() };
        assert_eq!(place_after(&record), LogPosition { log_index: 7, item: 3 });
    }

    #[test]
    fn a_record_names_the_signer_of_its_holder_or_none() {
        let read = |holder: &str| {
            let view = RecordView::read(v1::AuditRecord { holder: holder.into(), ..Default::default() });
            (view.holder, view.holder_signer)
        };
        assert_eq!(read("alpha/0303"), (Some("alpha/0303".to_owned()), Some("alpha".to_owned())));
        assert_eq!(read(""), (None, None));
    }

    #[test]
    fn a_check_shows_its_ends_its_gaps_and_a_broken_chain() {
        let at = |log_index| Some(LogPosition { log_index, item: 0 });
        let chain = Some(interlock_core::AuditChain::start());
        let report = ChainReport { records: 4, first: at(2), last: at(9), chain, ..ChainReport::default() };
        assert!(render_verified(&VerifyView::read(None, &report)).ends_with("the chain is complete\n"));
        let mut view = VerifyView::read(Some(3), &ChainReport { break_count: 1, gap_count: 2, ..report });
        let ends = [view.first_record, view.last_record].map(|place| place.unwrap().log_index);
        assert_eq!((ends, view.gap_count), ([2, 9], 2));
        view.gaps = vec![["3.0".to_owned(), "5.0".to_owned()]];
        let text = render_verified(&view);
        for part in
            ["node 3: 4 records from 2.0 to 9.0\n", "gap between 3.0 and 5.0", "the chain is broken\n"]
        {
            assert!(text.contains(part), "{part}: {text}");
        }
    }
}
