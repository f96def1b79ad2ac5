//! Writes one of the two trails, and can continue a file.

use super::events::{Holes, PageError, Trail};
use super::export_file::{Checkpoint, LINE_BYTES_MAX, Line};
use super::source::Source;
use crate::error::{AuditError, unreadable};
use interlock_command::error::CommandError;
use interlock_core::events::Link;
use interlock_node::AuditRecord;
use std::fmt::Display;
use std::fs::File;
use std::io::{Read as _, Seek as _, SeekFrom, Write as _};
use std::path::Path;

const OTHER_TRAIL: &str = "this trail does not continue the file: it is restored, behind, or of another cluster. Use a new file, or another node";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TrailKind {
    /// The audit trail.
    Records,
    Events,
}

#[derive(Debug, Clone, Copy)]
pub enum Destination<'a> {
    /// The export continues after the last line of this file.
    File(&'a Path),
    Stream(fn(&str) -> Result<(), CommandError>),
}

enum Sink<'a> {
    File(AppendedFile<'a>),
    Stream(fn(&str) -> Result<(), CommandError>),
}

struct AppendedFile<'a> {
    path: &'a Path,
    file: File,
    /// Where an incomplete last line begins. The first write removes it.
    cut_at: Option<u64>,
}

/// Returns the damage that was found. All that is intact is written.
pub async fn export(
    source: &mut Source,
    kind: TrailKind,
    destination: Destination<'_>,
    note: fn(&str),
) -> Result<Vec<String>, AuditError> {
    source.require_all_keys()?;
    let (mut sink, last) = match destination {
        Destination::File(path) => AppendedFile::open(path).map(|(file, last)| (Sink::File(file), last))?,
        Destination::Stream(write) => (Sink::Stream(write), None),
    };

    let damage = match (last, kind) {
        (None, TrailKind::Records) => records(source, None, &mut sink, note).await?,
        (Some(Line::Record(last)), TrailKind::Records) => {
            records(source, Some(last.record), &mut sink, note).await?
        }
        (None, TrailKind::Events) => events(source, Link::start(), &mut sink, note).await?,
        (
            Some(Line::Event { after: end, .. } | Line::Checkpoint(Checkpoint { end, .. })),
            TrailKind::Events,
        ) => events(source, end, &mut sink, note).await?,
        (Some(_), _) => {
            return Err(
                sink.error("it has the other trail: use --events with a file of events, and only then")
            );
        }
    };
    if let Sink::File(AppendedFile { path, file, .. }) = &sink {
        file.sync_all().map_err(|error| cannot_append(path, error))?;
    }
    Ok(damage)
}

async fn records(
    source: &mut Source,
    last: Option<AuditRecord>,
    sink: &mut Sink<'_>,
    note: fn(&str),
) -> Result<Vec<String>, AuditError> {
    if let Some(last) = &last {
        match source.page(last.at, None).await?.stored.first() {
            Some(first) if first.record.chain == last.chain || first.before == Some(last.chain) => {}
            Some(first)
                if first.record.at > last.at && first.record.command.cluster == last.command.cluster =>
            {
                note(&format!(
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

async fn events(
    source: &mut Source,
    last: Link,
    sink: &mut Sink<'_>,
    note: fn(&str),
) -> Result<Vec<String>, AuditError> {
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
    holes.texts(PageError::Absent).iter().for_each(|text| note(text));
    Ok(holes.texts(PageError::Damaged))
}

fn cannot_append(path: &Path, problem: impl Display) -> AuditError {
    AuditError::Append { path: path.to_owned(), problem: problem.to_string() }
}

impl Sink<'_> {
    fn error(&self, problem: &str) -> AuditError {
        match self {
            Self::File(file) => cannot_append(file.path, problem),
            Self::Stream(_) => unreadable(problem),
        }
    }

    fn write(&mut self, lines: impl IntoIterator<Item = Line>) -> Result<(), AuditError> {
        let text: String = lines.into_iter().map(|line| line.render()).collect();
        match self {
            Self::File(file) => file.write(&text).map_err(|error| cannot_append(file.path, error)),
            Self::Stream(write) => Ok(write(&text)?),
        }
    }
}

impl<'a> AppendedFile<'a> {
    /// Also returns the last whole line.
    fn open(path: &'a Path) -> Result<(Self, Option<Line>), AuditError> {
        let failed = |error| cannot_append(path, error);
        let mut file = File::options().read(true).append(true).create(true).open(path).map_err(failed)?;
        file.try_lock().map_err(|_| cannot_append(path, "another export writes to it: wait for its end"))?;
        let (start, tail) = read_tail(&mut file).map_err(failed)?;
        if tail.is_empty() {
            return Ok((Self { path, file, cut_at: None }, None));
        }

        let whole = tail.iter().rposition(|byte| *byte == b'\n').map_or(0, |at| at + 1);
        let last = tail[..whole].trim_ascii().rsplit(|byte| *byte == b'\n').next().unwrap_or_default();
        let last = Line::parse(last, &|| format!("{}, last line", path.display()))?;
        Ok((Self { path, file, cut_at: Some(start + whole as u64) }, Some(last)))
    }

    fn write(&mut self, text: &str) -> std::io::Result<()> {
        if let Some(length) = self.cut_at.take() {
            self.file.set_len(length)?;
        }
        self.file.write_all(text.as_bytes())
    }
}

/// Also returns where the bytes begin.
fn read_tail(file: &mut File) -> std::io::Result<(u64, Vec<u8>)> {
    let start = file.seek(SeekFrom::Start(file.metadata()?.len().saturating_sub(LINE_BYTES_MAX)))?;
    let mut tail = Vec::new();
    file.take(LINE_BYTES_MAX).read_to_end(&mut tail)?;
    Ok((start, tail))
}
