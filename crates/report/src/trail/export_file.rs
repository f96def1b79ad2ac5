//! The lines of an export. The chain covers the field `encoded`. The other fields are for people, and follow from it.

use crate::error::{AuditError, broken, unreadable};
use crate::views::RecordView;
use interlock_command::output::json_line;
use interlock_core::events::{self, Event, Link};
use interlock_core::{AuditChain, LogPosition};
use interlock_node::{
    AuditRecord, StoredRecord, describe_event, stored_record_from_wire, stored_record_to_wire,
};
use interlock_proto::v1;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};
use std::io::{BufRead as _, BufReader, Read as _};
use std::path::Path;

/// The longest line is a checkpoint, with a few kB for each key.
pub(crate) const LINE_BYTES_MAX: u64 = 16 * 1024 * 1024;
/// Another release may describe the same record in other words.
const RELEASE: &str = env!("CARGO_PKG_VERSION");

pub(crate) enum Line {
    Record(Box<StoredRecord>),
    Event { before: Link, after: Link, event: Box<Event> },
    Checkpoint(Checkpoint),
}

/// The last line of each export of events.
pub(crate) struct Checkpoint {
    pub(crate) end: Link,
    /// If the cluster is older than its event trail: when that began.
    pub(crate) from_ms: Option<u64>,
    pub(crate) until_ms: u64,
    /// See [`events::TrailView::pending`]. A later checkpoint replaces them.
    pub(crate) pending: Vec<Event>,
}

#[derive(Serialize)]
struct RecordLine {
    #[serde(flatten)]
    view: RecordView,
    release: &'static str,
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
    pub(crate) fn render(&self) -> String {
        match self {
            Self::Record(stored) => {
                let wire = stored_record_to_wire(stored);
                let (encoded, chain_before) =
                    (hex::encode(&wire.encoded), wire.chain_before.as_ref().map(hex::encode));
                json_line(&RecordLine {
                    view: RecordView::read(wire),
                    release: RELEASE,
                    encoded,
                    chain_before,
                })
            }
            Self::Event { before, after, event } => json_line(&json!({
                "kind": "event",
                "number": after.number,
                "applied_at_ms": event.unix_ms,
                "key_name": event.key_name.as_ref().map(ToString::to_string),
                "summary": describe_event(event),
                "release": RELEASE,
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
    pub(crate) fn parse(line: &[u8], place: &dyn Fn() -> String) -> Result<Self, AuditError> {
        let wrong = |problem: &str| unreadable(format!("{}: {problem}", place()));
        let line = line.strip_prefix("\u{feff}".as_bytes()).unwrap_or(line);
        let fields: Fields = serde_json::from_slice(line)
            .map_err(|_| wrong("not a whole line of `interlock audit export`"))?;
        if fields.encoded.is_none() {
            return Err(wrong("an older release wrote it without the field `encoded`: export again"));
        }
        Self::decode(&fields).ok_or_else(|| broken(&format!("{} does not match its digest", place())))
    }

    /// Compares the fields for people in `text` with what the digest covers.
    fn check_fields(
        &self,
        text: &[u8],
        place: &dyn Fn() -> String,
        note: fn(&str),
    ) -> Result<(), AuditError> {
        let rendered = self.render();
        if rendered.as_bytes() == text {
            return Ok(());
        }

        let fields_of = |text: &[u8]| serde_json::from_slice::<Map<String, Value>>(text).unwrap_or_default();
        let found = fields_of(text.strip_prefix("\u{feff}".as_bytes()).unwrap_or(text));
        let mut expected = fields_of(rendered.as_bytes());
        let is_same_release = expected.remove("release").as_ref() == found.get("release");

        for (name, value) in expected {
            if found.get(&name).is_none_or(|found| *found == value) {
                continue;
            }
            let problem = format!("{}: the field `{name}` must be {value}", place());
            if is_same_release || name != "summary" {
                return Err(broken(&problem));
            }
            note(&format!("{problem}; it was edited, or another release has other words for it"));
        }
        Ok(())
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

/// After a rotation, the new file begins with lines that the old one has. If both are joined, these lines count once.
#[derive(Default)]
struct Overlap {
    /// The place and the digest of the newest record, and the same in the event trail.
    record: Option<(LogPosition, AuditChain)>,
    event: Option<Link>,
    /// The digest after the last repeated line. They are true only if they lead to the newest digest again.
    open: Option<AuditChain>,
}

impl Overlap {
    /// Whether the line is a repeat. `None`: it contradicts the lines before.
    fn add(&mut self, line: &Line) -> Option<bool> {
        let (after, newest) = match (line, self.record, self.event) {
            (Line::Record(stored), Some((at, newest)), _) if stored.record.at <= at => {
                let AuditRecord { at, command, verdict, chain, .. } = &stored.record;
                let after = self.open.or(stored.before)?.extend(*at, command, verdict);
                (Some(after).filter(|after| after == chain)?, newest)
            }
            (Line::Event { before, after, .. }, _, Some(newest)) if after.number <= newest.number => {
                if self.open.is_some_and(|open| open != before.chain) {
                    return None;
                }
                (after.chain, newest.chain)
            }
            (Line::Checkpoint(_), ..) => return Some(self.open.is_some()),
            _ if self.open.is_some() => return None,
            (Line::Record(stored), ..) => {
                self.record = Some((stored.record.at, stored.record.chain));
                return Some(false);
            }
            (Line::Event { after, .. }, ..) => {
                self.event = Some(*after);
                return Some(false);
            }
        };
        self.open = (after != newest).then_some(after);
        Some(true)
    }
}

/// Gives each line to `take`, with whether events are missing before it. Fails at a line that contradicts itself, or
/// the one before.
pub(crate) fn read(path: &Path, note: fn(&str), mut take: impl FnMut(Line, bool)) -> Result<(), AuditError> {
    let failed = |error| unreadable(format!("{}: {error}", path.display()));
    let mut file = BufReader::new(std::fs::File::open(path).map_err(failed)?);
    let (mut bytes, mut last) = (Vec::new(), Link::start());
    let mut overlap = Overlap::default();

    for number in 1_u64.. {
        bytes.clear();
        if file.by_ref().take(LINE_BYTES_MAX).read_until(b'\n', &mut bytes).map_err(failed)? == 0 {
            break;
        }
        if bytes.trim_ascii().is_empty() {
            continue;
        }
        let place = || format!("{}, line {number}", path.display());
        let contradiction = || broken(&format!("{} does not follow from the line before", place()));
        let line = Line::parse(&bytes, &place)?;
        line.check_fields(&bytes, &place, note)?;
        if overlap.add(&line).ok_or_else(contradiction)? {
            continue;
        }

        let (before, after) = match &line {
            Line::Record(_) => (last, last),
            Line::Event { before, after, .. } => (*before, *after),
            Line::Checkpoint(checkpoint) => (checkpoint.end, checkpoint.end),
        };
        if before != last && before.number <= last.number {
            return Err(contradiction());
        }
        take(line, before != last);
        last = after;
    }

    match overlap.open {
        Some(_) => Err(broken(&format!(
            "{} ends with older lines: join the files with the oldest first",
            path.display()
        ))),
        None => Ok(()),
    }
}
