//! The trace: what every host, link and disk did, one line each, in the order in which it happened.
//!
//! A line has the simulated time in ms, the host, and what happened there. Two runs of one seed give the same bytes.

use crate::dials::{Dials, Most};
use sha2::{Digest as _, Sha256};
use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::{self, Write as _};
use std::fs::File;
use std::io::{BufWriter, Write as _};
use std::path::Path;
use tracing::field::{Field, Visit};
use tracing::span::{Attributes, Id, Record};
use tracing::{Event, Level, Metadata, Subscriber};

/// What a node says when it goes on from the snapshot of another one.
const INSTALLED: &str = "a snapshot of another node is installed";
/// Signers log here each part of a signature that they make with a share, and its nonces.
const PARTS: &str = "interlock::parts";
/// Followers log here each commit that they conclude, and signers each answer of a follower that gave permits.
const FOLLOWER: &str = "interlock::follower";
/// The leader logs here what each signer has measured.
const TRIAL: &str = "interlock::trial";
/// Longest value of a field in a line, characters.
const VALUE_CHARS_MAX: usize = 160;

#[derive(Default)]
struct Trace {
    file: Option<BufWriter<File>>,
    digest: Sha256,
    lines: u64,
    now_ms: u64,
    hosts: Vec<String>,
    host: usize,
    failed: bool,
    dials: Dials,
    installed: u64,
    /// The lines about leases that moved.
    moves: Vec<String>,
    follower_commits: u64,
    follower_approvals: u64,
    /// The parts that each pair of nonces made.
    parts: BTreeMap<String, BTreeSet<String>>,
}

thread_local! {
    static TRACE: RefCell<Trace> = RefCell::new(Trace::default());
    static HAS_NETWORK: Cell<bool> = const { Cell::new(true) };
}

/// Begins the trace of this process, in a file if one is given.
///
/// # Errors
/// When the file cannot be created.
///
/// # Panics
/// When the process has a trace already.
pub(crate) fn begin(path: Option<&Path>) -> std::io::Result<()> {
    let file = path.map(File::create).transpose()?.map(BufWriter::new);
    TRACE.with_borrow_mut(|trace| trace.file = file);
    tracing::subscriber::set_global_default(Collector).expect("a process has one trace");
    Ok(())
}

/// Leaves the messages of the network out, which saves time. Call it before the first one.
pub(crate) fn skip_network() {
    HAS_NETWORK.set(false);
}

/// The leases that moved since the last call.
pub(crate) fn take_moves() -> Vec<String> {
    TRACE.with_borrow_mut(|trace| std::mem::take(&mut trace.moves))
}

/// The simulated time of the lines to come, ms.
pub(crate) fn at(now_ms: u64) {
    TRACE.with_borrow_mut(|trace| trace.now_ms = now_ms);
}

/// A line of the simulation's own.
pub(crate) fn note(text: fmt::Arguments<'_>) {
    TRACE.with_borrow_mut(|trace| trace.line("-", text));
}

/// Ends the trace: its digest and how many lines it has.
///
/// # Errors
/// When the file could not be written.
pub(crate) fn end() -> std::io::Result<(String, u64)> {
    TRACE.with_borrow_mut(|trace| {
        if let Some(file) = &mut trace.file {
            file.flush()?;
        }
        if trace.failed {
            return Err(std::io::Error::other("the trace could not be written"));
        }
        Ok((hex::encode(trace.digest.clone().finalize()), trace.lines))
    })
}

/// The busiest second so far in which one host dialled another.
pub(crate) fn most_dials() -> Option<Most> {
    TRACE.with_borrow(|trace| trace.dials.most())
}

/// How many snapshots were installed so far.
pub(crate) fn installed_snapshots() -> u64 {
    TRACE.with_borrow(|trace| trace.installed)
}

/// How many commits followers concluded so far, and how many of their answers gave permits before the leader did.
pub(crate) fn by_followers() -> (u64, u64) {
    TRACE.with_borrow(|trace| (trace.follower_commits, trace.follower_approvals))
}

/// The most parts that one pair of nonces made so far. More than one can reveal a share.
pub(crate) fn most_parts_of_nonces() -> usize {
    TRACE.with_borrow(|trace| trace.parts.values().map(BTreeSet::len).max().unwrap_or(0))
}

impl Trace {
    fn line(&mut self, host: &str, text: fmt::Arguments<'_>) {
        let line = format!("{} {host} {text}\n", self.now_ms);
        self.digest.update(line.as_bytes());
        self.lines += 1;
        if let Some(file) = &mut self.file {
            self.failed |= file.write_all(line.as_bytes()).is_err();
        }
    }

    fn line_of_host(&mut self, text: fmt::Arguments<'_>) {
        let host = self.host();
        self.line(&host, text);
    }

    fn host(&self) -> String {
        let known = self.host.checked_sub(1).and_then(|index| self.hosts.get(index));
        known.cloned().unwrap_or_else(|| "-".to_owned())
    }

    fn network_sends(&mut self, fields: &str) {
        let host = self.host();
        self.dials.sent(self.now_ms, &host, fields);
    }
}

/// Takes what the simulated network and the product say.
struct Collector;

fn is_of_network(metadata: &Metadata<'_>) -> bool {
    metadata.target() == "turmoil" || metadata.target().starts_with("turmoil::")
}

impl Subscriber for Collector {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        if is_of_network(metadata) {
            return (metadata.is_event() && HAS_NETWORK.get()) || metadata.name() == "node";
        }
        let is_wanted =
            *metadata.level() <= Level::INFO || [PARTS, FOLLOWER, TRIAL].contains(&metadata.target());
        metadata.is_event() && metadata.target().starts_with("interlock") && is_wanted
    }

    fn new_span(&self, attributes: &Attributes<'_>) -> Id {
        let mut fields = Fields::default();
        attributes.record(&mut fields);
        TRACE.with_borrow_mut(|trace| {
            let name = fields.rest.trim_start_matches(" name=").trim_matches('"').to_owned();
            let known = trace.hosts.iter().position(|known| *known == name);
            let index = known.unwrap_or_else(|| {
                trace.hosts.push(name);
                trace.hosts.len() - 1
            });
            Id::from_u64(index as u64 + 1)
        })
    }

    fn record(&self, _: &Id, _: &Record<'_>) {}

    fn record_follows_from(&self, _: &Id, _: &Id) {}

    fn event(&self, event: &Event<'_>) {
        let mut fields = Fields { of_network: is_of_network(event.metadata()), ..Fields::default() };
        event.record(&mut fields);
        // Not in the trace: shares differ from run to run.
        if event.metadata().target() == PARTS {
            let (nonces, part) = fields.rest.split_once(" part=").expect("a part is logged with its nonces");
            TRACE.with_borrow_mut(|trace| {
                trace.parts.entry(nonces.to_owned()).or_default().insert(part.to_owned())
            });
            return;
        }
        // What arrives was sent; the step of the simulation is in every line.
        let is_echo = fields.of_network && !matches!(fields.message.as_str(), "Send" | "Drop" | "Hold");
        if is_echo {
            return;
        }
        // Whoever logs while the trace is written would be the trace itself.
        TRACE.with_borrow_mut(|trace| {
            if fields.of_network && fields.message == "Send" {
                trace.network_sends(&fields.rest);
            }
            trace.installed += u64::from(!fields.of_network && fields.message == INSTALLED);
            if fields.message == "lease moved" {
                trace.moves.extend(fields.rest.split_once(" cause=").map(|(_, cause)| cause.to_owned()));
            }
            if event.metadata().target() == FOLLOWER {
                trace.follower_commits += u64::from(fields.message == "commit concluded");
                trace.follower_approvals += u64::from(fields.message == "follower answered");
            }
            trace.line_of_host(format_args!("{}{}", fields.message, fields.rest));
        });
    }

    fn enter(&self, span: &Id) {
        let host = usize::try_from(span.into_u64()).unwrap_or(0);
        TRACE.with_borrow_mut(|trace| trace.host = host);
    }

    fn exit(&self, _: &Id) {
        TRACE.with_borrow_mut(|trace| trace.host = 0);
    }
}

#[derive(Default)]
struct Fields {
    of_network: bool,
    message: String,
    rest: String,
}

impl Visit for Fields {
    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        let mut text = Bounded { text: String::new(), no_bytes: self.of_network };
        // Cut short on purpose: bytes on the wire are long, and those of TLS differ from run to run.
        let _cut = write!(text, "{value:?}");
        if field.name() == "message" {
            self.message = text.text;
        } else {
            let _written = write!(self.rest, " {}={}", field.name(), text.text);
        }
    }
}

/// Stops where bytes begin, and in any case somewhere.
struct Bounded {
    text: String,
    no_bytes: bool,
}

impl fmt::Write for Bounded {
    fn write_str(&mut self, more: &str) -> fmt::Result {
        for character in more.chars() {
            let at_bytes = self.no_bytes && character == '[';
            if at_bytes || self.text.len() >= VALUE_CHARS_MAX {
                return Err(fmt::Error);
            }
            self.text.push(if character == '\n' { ' ' } else { character });
        }
        Ok(())
    }
}
