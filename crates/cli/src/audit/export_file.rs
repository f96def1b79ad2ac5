//! The lines of an export. Only the field `encoded` counts: the chain covers it, and the other fields are for reading.

use super::source::unreadable;
use super::{RecordView, broken};
use crate::error::CliError;
use crate::output::json_line;
use interlock_core::events::{self, Event, Link};
use interlock_node::{StoredRecord, describe_event, stored_record_from_wire, stored_record_to_wire};
use interlock_proto::v1;
use serde::{Deserialize, Serialize};
use serde_json::json;
use std::io::{BufRead as _, BufReader, Read as _};
use std::path::Path;

/// The longest line is a checkpoint, with a few kB for each key.
pub(super) const LINE_BYTES_MAX: u64 = 16 * 1024 * 1024;

pub(super) enum Line {
    Record(Box<StoredRecord>),
    Event { before: Link, after: Link, event: Box<Event> },
    Checkpoint(Checkpoint),
}

/// The last line of each export of events.
pub(super) struct Checkpoint {
    pub(super) end: Link,
    /// If the cluster is older than its event trail: when that began.
    pub(super) from_ms: Option<u64>,
    pub(super) until_ms: u64,
    /// See [`events::TrailView::pending`]. A later checkpoint replaces them.
    pub(super) pending: Vec<Event>,
}

#[derive(Serialize)]
struct RecordLine {
    #[serde(flatten)]
    view: RecordView,
    encoded: String,
    chain_before: Option<String>,
}

#[derive(Deserialize)]
struct Fields {
    kind: Option<String>,
    encoded: Option<String>,
    chain: String,
    chain_before: Option<String>,
}

impl Line {
    pub(super) fn render(&self) -> String {
        match self {
            Self::Record(stored) => {
                let wire = stored_record_to_wire(stored);
                let (encoded, chain_before) =
                    (hex::encode(&wire.encoded), wire.chain_before.as_ref().map(hex::encode));
                json_line(&RecordLine { view: RecordView::read(wire), encoded, chain_before })
            }
            Self::Event { before, after, event } => json_line(&json!({
                "kind": "event",
                "number": after.number,
                "applied_at_ms": event.unix_ms,
                "key_name": event.key_name.as_ref().map(ToString::to_string),
                "summary": describe_event(event),
                "chain": after.chain.to_string(),
                "encoded": hex::encode(events::to_bytes(&(before, event))),
            })),
            Self::Checkpoint(Checkpoint { end, from_ms, until_ms, pending }) => {
                let bytes = events::to_bytes(&(end, from_ms, until_ms, pending));
                let chain = end.next(&bytes).chain.to_string();
                json_line(
                    &json!({ "kind": "checkpoint", "until_ms": until_ms, "chain": chain, "encoded": hex::encode(bytes) }),
                )
            }
        }
    }

    /// `place` names the line in an error.
    pub(super) fn parse(line: &[u8], place: &dyn Fn() -> String) -> Result<Self, CliError> {
        let wrong = |problem: &str| unreadable(format!("{}: {problem}", place()));
        let line = line.strip_prefix("\u{feff}".as_bytes()).unwrap_or(line);
        let fields: Fields = serde_json::from_slice(line)
            .map_err(|_| wrong("not a whole line of `interlock audit export`"))?;
        if fields.encoded.is_none() {
            return Err(wrong("an older release wrote it without the field `encoded`: export again"));
        }
        Self::decode(&fields).ok_or_else(|| broken(&format!("{} does not match its digest", place())))
    }

    fn decode(fields: &Fields) -> Option<Self> {
        let encoded = hex::decode(fields.encoded.as_ref()?).ok()?;
        let (chain, line) = match fields.kind.as_deref() {
            None => {
                let chain_before = fields.chain_before.as_ref().map(hex::decode).transpose().ok()?;
                let stored =
                    stored_record_from_wire(&v1::AuditRecord { encoded, chain_before, ..Default::default() })
                        .ok()?;
                (stored.record.chain, Self::Record(Box::new(stored)))
            }
            Some("event") => {
                let (before, event): (Link, Box<Event>) = events::from_bytes(&encoded)?;
                let after = before.next(&events::to_bytes(&event));
                (after.chain, Self::Event { before, after, event })
            }
            Some(_) => {
                let (end, from_ms, until_ms, pending): (Link, _, _, _) = events::from_bytes(&encoded)?;
                (end.next(&encoded).chain, Self::Checkpoint(Checkpoint { end, from_ms, until_ms, pending }))
            }
        };
        (chain.to_string() == fields.chain).then_some(line)
    }
}

/// Gives each line to `take`, with whether events are missing before it. Fails at an event that contradicts the one
/// before.
pub(super) fn read(path: &Path, mut take: impl FnMut(Line, bool)) -> Result<(), CliError> {
    let failed = |error| unreadable(format!("{}: {error}", path.display()));
    let mut file = BufReader::new(std::fs::File::open(path).map_err(failed)?);
    let (mut bytes, mut last) = (Vec::new(), Link::start());

    for number in 1_u64.. {
        bytes.clear();
        if file.by_ref().take(LINE_BYTES_MAX).read_until(b'\n', &mut bytes).map_err(failed)? == 0 {
            break;
        }
        if bytes.trim_ascii().is_empty() {
            continue;
        }
        let place = || format!("{}, line {number}", path.display());
        let line = Line::parse(&bytes, &place)?;
        let (before, after) = match &line {
            Line::Record(_) => (last, last),
            Line::Event { before, after, .. } => (*before, *after),
            Line::Checkpoint(checkpoint) => (checkpoint.end, checkpoint.end),
        };
        if before != last && before.number <= last.number {
            return Err(broken(&format!("{} does not follow from the line before", place())));
        }
        take(line, before != last);
        last = after;
    }
    Ok(())
}
