//! Limits repeated warnings and errors. The first is logged at once. Then a summary says how often it was repeated, and
//! another one that the repeats have ended.
//!
//! A line is held back only if an identical line, field by field, was logged within the last interval. Levels below a
//! warning are never held back: an operator who enables them wants every line.

use std::collections::HashMap;
use std::fmt::{self, Write as _};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};
use tracing::field::{Field, Visit};
use tracing::span::{Attributes, Id, Record};
use tracing::{Event, Level, Subscriber};
use tracing_subscriber::Layer;
use tracing_subscriber::layer::Context;

/// Repeats are summed up once in this time.
const INTERVAL: Duration = Duration::from_secs(60);
/// How many different lines are remembered. If there are more, each further line is logged.
const LINES_MAX: usize = 1_000;
/// How many bytes of a line its summary quotes.
const QUOTED_MAX: usize = 200;
/// The log target of summaries. Filters and searches of operators contain it.
pub(crate) const SUMMARIES: &str = "interlock::repeated";

/// A line that was logged, and its repeats since then.
#[derive(Debug)]
struct LoggedLine {
    level: Level,
    /// The end of the interval.
    until: Instant,
    /// Repeats in this interval.
    repeats: u64,
    /// Repeats in the intervals before.
    before: u64,
}

/// The lines of the last interval.
#[derive(Debug, Default)]
struct Lines(HashMap<String, LoggedLine>);

impl Lines {
    /// Whether a line is logged now.
    fn is_new(&mut self, level: Level, line: String, now: Instant) -> bool {
        if let Some(seen) = self.0.get_mut(&line) {
            seen.repeats += 1;
            return false;
        }
        if self.0.len() < LINES_MAX {
            self.0.insert(line, LoggedLine { level, until: now + INTERVAL, repeats: 0, before: 0 });
        }
        true
    }

    /// Returns the summaries of all intervals that have ended.
    fn due(&mut self, now: Instant) -> Vec<(Level, String)> {
        let mut due = Vec::new();
        let seconds = INTERVAL.as_secs();
        self.0.retain(|line, seen| {
            if seen.until > now {
                return true;
            }
            let summary = match (seen.repeats, seen.before) {
                (0, 0) => return false,
                (0, before) => format!("not repeated for {seconds} s, after {before} repeats"),
                (repeats, _) => format!("repeated {repeats} times within {seconds} s"),
            };
            let quoted = &line[..line.floor_char_boundary(QUOTED_MAX)];
            let cut = if quoted.len() < line.len() { " …" } else { "" };
            due.push((seen.level, format!("{summary}: {quoted}{cut}")));
            let repeats = std::mem::take(&mut seen.repeats);
            seen.before += repeats;
            seen.until = now + INTERVAL;
            repeats > 0
        });
        due
    }
}

/// Shared by the layer and the thread that writes summaries.
#[derive(Debug, Default)]
struct Shared(Mutex<Lines>);

impl Shared {
    fn lines(&self) -> MutexGuard<'_, Lines> {
        // A panic cannot leave the table inconsistent, because each statement keeps it consistent.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Writes summaries until the process ends.
    fn summarise(&self) {
        loop {
            // All intervals have the same length, so no line that is added during this pause is due before its end.
            let now = Instant::now();
            let next_due = self.lines().0.values().map(|seen| seen.until).min();
            std::thread::sleep(next_due.map_or(INTERVAL, |due| due.saturating_duration_since(now)));
            // Without the lock: the summaries pass through the layer too.
            let due = self.lines().due(Instant::now());
            due.into_iter().for_each(log_summary);
        }
    }
}

fn log_summary((level, text): (Level, String)) {
    match level {
        Level::ERROR => tracing::error!(target: SUMMARIES, "{text}"),
        _ => tracing::warn!(target: SUMMARIES, "{text}"),
    }
}

pub(crate) struct WithoutRepeats<L> {
    lines: L,
    shared: Arc<Shared>,
}

impl<L> WithoutRepeats<L> {
    /// Holds repeats back, and starts the thread that writes their summaries. Summaries pass through the same filter as
    /// all lines, so the filter must let [`SUMMARIES`] through.
    pub(crate) fn new(lines: L) -> Self {
        let shared = Arc::new(Shared::default());
        let summaries = Arc::clone(&shared);
        let thread = std::thread::Builder::new().name("log-summaries".to_owned());
        thread.spawn(move || summaries.summarise()).expect("a process that starts has room for a thread");
        Self { lines, shared }
    }

    fn is_new<S: Subscriber>(&self, event: &Event<'_>, context: &Context<'_, S>) -> bool {
        let metadata = event.metadata();
        if *metadata.level() > Level::WARN || metadata.target() == SUMMARIES {
            return true;
        }
        let mut line = Line(format!("{}: ", metadata.target()));
        event.record(&mut line);
        if let Some(span) = context.current_span().id() {
            // The same text in another span is about something else, so it is not a repeat.
            let _writing_to_memory = write!(line.0, " in {}", span.into_u64());
        }
        self.shared.lines().is_new(*metadata.level(), line.0, Instant::now())
    }
}

/// The text of a line: repeats are found by it, and summaries quote it.
struct Line(String);

impl Visit for Line {
    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        let _writing_to_memory = match field.name() {
            "message" => write!(self.0, "{value:?}"),
            name => write!(self.0, " {name}={value:?}"),
        };
    }
}

impl<S: Subscriber, L: Layer<S>> Layer<S> for WithoutRepeats<L> {
    fn on_event(&self, event: &Event<'_>, context: Context<'_, S>) {
        if self.is_new(event, &context) {
            self.lines.on_event(event, context);
        }
    }

    fn on_new_span(&self, attributes: &Attributes<'_>, id: &Id, context: Context<'_, S>) {
        self.lines.on_new_span(attributes, id, context);
    }

    fn on_record(&self, id: &Id, values: &Record<'_>, context: Context<'_, S>) {
        self.lines.on_record(id, values, context);
    }

    fn on_enter(&self, id: &Id, context: Context<'_, S>) {
        self.lines.on_enter(id, context);
    }

    fn on_exit(&self, id: &Id, context: Context<'_, S>) {
        self.lines.on_exit(id, context);
    }

    fn on_close(&self, id: Id, context: Context<'_, S>) {
        self.lines.on_close(id, context);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tracing_subscriber::layer::SubscriberExt as _;
    use tracing_subscriber::{EnvFilter, fmt, registry};

    #[derive(Clone, Default)]
    struct Log(Arc<Mutex<Vec<u8>>>);

    impl std::io::Write for Log {
        fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
            self.0.lock().unwrap().write(bytes)
        }

        fn flush(&mut self) -> std::io::Result<()> {
            Ok(())
        }
    }

    /// Bug: because of one dead node, its leader wrote 18 lines per second.
    #[test]
    fn a_warning_that_repeats_is_logged_once_and_summed_up() {
        let (log, shared) = (Log::default(), Arc::new(Shared::default()));
        let writer = log.clone();
        let lines = fmt::layer().with_writer(move || writer.clone()).with_ansi(false).without_time();
        let lines = WithoutRepeats { lines, shared: Arc::clone(&shared) };
        let filter = EnvFilter::new(format!("off,dead=info,{SUMMARIES}=warn"));
        tracing::subscriber::with_default(registry().with(lines.with_filter(filter)), || {
            for _ in 0..100 {
                tracing::warn!(target: "dead", node = 2, "no heartbeat");
            }
            tracing::warn!(target: "dead", node = 3, "no heartbeat");
            for _ in 0..2 {
                tracing::info!(target: "dead", "heard again");
            }
            let (now, later) = (Instant::now(), INTERVAL + Duration::from_secs(1));
            assert!(shared.lines().due(now).is_empty());
            shared.lines().due(now + later).into_iter().for_each(log_summary);
            tracing::warn!(target: "dead", node = 3, "no heartbeat");
            shared.lines().due(now + later * 2).into_iter().for_each(log_summary);
            tracing::warn!(target: "dead", node = 2, "no heartbeat");
        });
        let text = String::from_utf8(log.0.lock().unwrap().clone()).unwrap();
        let lines: Vec<&str> = text.lines().map(str::trim).collect();
        let expected = [
            "WARN dead: no heartbeat node=2",
            "WARN dead: no heartbeat node=3",
            "INFO dead: heard again",
            "INFO dead: heard again",
            "WARN interlock::repeated: repeated 99 times within 60 s: dead: no heartbeat node=2",
            "WARN dead: no heartbeat node=3",
            "WARN interlock::repeated: not repeated for 60 s, after 99 repeats: dead: no heartbeat node=2",
            "WARN dead: no heartbeat node=2",
        ];
        assert_eq!(lines, expected);
    }

    /// Lines that exceed the limit are logged, not lost.
    #[test]
    fn too_many_different_lines_are_all_logged() {
        let (mut lines, now) = (Lines::default(), Instant::now());
        let mut is_new = |number: usize| lines.is_new(Level::WARN, number.to_string(), now);
        assert!((0..2 * LINES_MAX).all(&mut is_new));
        assert!(!is_new(0) && is_new(LINES_MAX));
    }
}
