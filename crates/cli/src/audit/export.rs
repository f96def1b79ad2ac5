//! `interlock audit export`: writes one of the two trails, and can continue a file.

use super::args::AuditExportArgs;
use super::export_file::{Checkpoint, LINE_BYTES_MAX, Line};
use super::require_undamaged;
use super::source::{Source, unreadable};
use super::trail::{Holes, PageError, Trail};
use crate::error::CliError;
use crate::operator::wrong_argument;
use crate::output;
use interlock_client::OperatorClient;
use interlock_core::events::Link;
use interlock_node::AuditRecord;
use interlock_proto::v1;
use std::fs::File;
use std::io::{Read as _, Seek as _, SeekFrom, Write as _};
use std::path::Path;
use std::time::Duration;

/// An export must also work without a quorum.
const NOTE_TIMEOUT: Duration = Duration::from_secs(2);
const OTHER_TRAIL: &str = "this trail does not continue the file: it is restored, behind, or of another cluster. Use a new file, or another node";

/// The file of `--append`, or else standard output.
struct Sink<'a> {
    path: &'a Path,
    file: Option<File>,
    /// Where an incomplete last line begins. The first write removes it.
    cut_at: Option<u64>,
}

pub(super) async fn run(args: &AuditExportArgs) -> Result<(), CliError> {
    let mut source = Source::open(&args.source)?;
    source.require_all_keys()?;
    let mut sink = Sink { path: args.append.as_deref().unwrap_or(Path::new("")), file: None, cut_at: None };
    let last = if args.append.is_some() { sink.open()? } else { None };

    let damage = match (last, args.events) {
        (None, false) => records(&mut source, None, &mut sink).await?,
        (Some(Line::Record(last)), false) => records(&mut source, Some(last.record), &mut sink).await?,
        (None, true) => events(&mut source, Link::start(), &mut sink).await?,
        (Some(Line::Event { after: end, .. } | Line::Checkpoint(Checkpoint { end, .. })), true) => {
            events(&mut source, end, &mut sink).await?
        }
        (Some(_), _) => {
            return Err(
                sink.error("it has the other trail: use --events with a file of events, and only then")
            );
        }
    };
    sink.file.as_ref().map_or(Ok(()), File::sync_all).map_err(|error| sink.error(error))?;
    if let Source::Node { client, .. } = &source {
        note_export(client, v1::NoteExportRequest::default()).await;
    }
    require_undamaged(&damage)
}

pub(crate) async fn note_export(client: &OperatorClient, request: v1::NoteExportRequest) {
    if !matches!(tokio::time::timeout(NOTE_TIMEOUT, client.note_export(&request)).await, Ok(Ok(()))) {
        output::note("no leader answers, so the event trail does not show this export");
    }
}

async fn records(
    source: &mut Source,
    last: Option<AuditRecord>,
    sink: &mut Sink<'_>,
) -> Result<Vec<String>, CliError> {
    if let Some(last) = &last {
        match source.page(last.at, None).await?.stored.first() {
            Some(first) if first.record.chain == last.chain || first.before == Some(last.chain) => {}
            Some(first)
                if first.record.at > last.at && first.record.command.cluster == last.command.cluster =>
            {
                output::note(&format!(
                    "the records between {} and {} are not on this node",
                    last.at, first.record.at
                ));
            }
            _ => return Err(sink.error(OTHER_TRAIL)),
        }
    }
    let last = last.map(|last| last.at);
    let reading = source.read(last.map_or(0, |at| at.log_index)..u64::MAX, |page| {
        let new = page.stored.into_iter().filter(|stored| Some(stored.record.at) > last);
        sink.write(new.map(|stored| Line::Record(Box::new(stored))))
    });
    reading.await
}

async fn events(source: &mut Source, last: Link, sink: &mut Sink<'_>) -> Result<Vec<String>, CliError> {
    let trail = Trail::open(source).await?;
    let trail = trail.ok_or_else(|| unreadable("no guard node answers with an event trail"))?;
    let (outline, mut holes) = (&trail.view.outline, Holes::default());
    if last.number > outline.open.end.number {
        return Err(sink.error(OTHER_TRAIL));
    }

    for (index, _) in outline.labels().filter(|(_, label)| label.end.number >= last.number) {
        let events = trail.page(index).await.inspect_err(|error| holes.add(outline, index, *error));
        let (mut before, mut lines) = (outline.start_of(index), Vec::new());
        for (after, event) in events.unwrap_or_default() {
            if after.number > last.number {
                lines.push(Line::Event { before, after, event: Box::new(event) });
            } else if after.number == last.number && after != last {
                return Err(sink.error(OTHER_TRAIL));
            }
            before = after;
        }
        sink.write(lines)?;
    }

    sink.write([Line::Checkpoint(Checkpoint {
        end: outline.open.end,
        from_ms: outline.began_ms.filter(|_| outline.has_earlier_keys),
        until_ms: trail.until_ms,
        pending: trail.view.pending.clone(),
    })])?;
    holes.texts(PageError::Absent).iter().for_each(|text| output::note(text));
    Ok(holes.texts(PageError::Damaged))
}

impl Sink<'_> {
    fn error(&self, problem: impl ToString) -> CliError {
        wrong_argument("--append", &self.path.display().to_string(), problem.to_string())
    }

    /// Returns the last whole line.
    fn open(&mut self) -> Result<Option<Line>, CliError> {
        let mut file = File::options()
            .read(true)
            .append(true)
            .create(true)
            .open(self.path)
            .map_err(|it| self.error(it))?;
        file.try_lock().map_err(|_| self.error("another export writes to it: wait for its end"))?;
        let (start, tail) = read_tail(&mut file).map_err(|error| self.error(error))?;
        self.file = Some(file);
        if tail.is_empty() {
            return Ok(None);
        }

        let whole = tail.iter().rposition(|byte| *byte == b'\n').map_or(0, |at| at + 1);
        self.cut_at = Some(start + whole as u64);
        let last = tail[..whole].trim_ascii().rsplit(|byte| *byte == b'\n').next().unwrap_or_default();
        Line::parse(last, &|| format!("{}, last line", self.path.display())).map(Some)
    }

    fn write(&mut self, lines: impl IntoIterator<Item = Line>) -> Result<(), CliError> {
        let text: String = lines.into_iter().map(|line| line.render()).collect();
        let Some(file) = &mut self.file else { return output::data(&text) };
        let cut = self.cut_at.take().map_or(Ok(()), |length| file.set_len(length));
        cut.and_then(|()| file.write_all(text.as_bytes())).map_err(|error| self.error(error))
    }
}

/// Also returns where the bytes begin.
fn read_tail(file: &mut File) -> std::io::Result<(u64, Vec<u8>)> {
    let start = file.seek(SeekFrom::Start(file.metadata()?.len().saturating_sub(LINE_BYTES_MAX)))?;
    let mut tail = Vec::new();
    file.take(LINE_BYTES_MAX).read_to_end(&mut tail)?;
    Ok((start, tail))
}
