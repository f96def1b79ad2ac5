//! Shows the demo on stderr. A terminal is redrawn in place; other outputs get one line for each event.

use std::io::{IsTerminal as _, Write as _};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, Instant};

/// A hexadecimal word with at least this many digits is a digest, and is shortened.
const DIGEST_DIGITS_MIN: usize = 32;
const DIGEST_DIGITS_SHOWN: usize = 8;
/// Every terminal has at least this size.
const ROWS: usize = 24;
const COLUMNS: usize = 80;
/// Width of the time before each event.
const TIME_COLUMNS: usize = 9;
const REDRAW_INTERVAL: Duration = Duration::from_millis(100);
const HIDE_CURSOR_AND_WRAPPING: &str = "\x1b[?25l\x1b[?7l";
const SHOW_CURSOR_AND_WRAPPING: &str = "\x1b[?25h\x1b[?7h";

/// The present state of a demo.
pub(super) trait Status: Default + Send + 'static {
    /// Whether a terminal shows the state below the events.
    const IS_REDRAWN: bool = true;

    /// The lines that the screen always shows.
    fn lines(&mut self) -> Vec<String>;
}

pub(super) struct Screen<S> {
    is_terminal: bool,
    started_at: Instant,
    board: Mutex<S>,
    shown: Mutex<Shown>,
}

#[derive(Default)]
struct Shown {
    /// The lines about all events so far.
    story: Vec<String>,
    /// How many lines are on the terminal. The next frame replaces them.
    lines: usize,
}

impl<S: Status> Screen<S> {
    pub(super) fn new() -> Self {
        let is_terminal = S::IS_REDRAWN && std::io::stderr().is_terminal();
        if is_terminal {
            print(HIDE_CURSOR_AND_WRAPPING);
        }
        Self { is_terminal, started_at: Instant::now(), board: Mutex::default(), shown: Mutex::default() }
    }

    pub(super) fn board(&self) -> MutexGuard<'_, S> {
        self.board.lock().expect("no thread panics while it holds the board")
    }

    pub(super) fn say(&self, text: &str) {
        let lines = timed(self.started_at.elapsed().as_secs_f64(), &shorten_digests(text));
        if !self.is_terminal {
            print(&(lines.join("\n") + "\n"));
        }
        self.shown().story.extend(lines);
        self.tick();
    }

    pub(super) async fn redraw(self: Arc<Self>) {
        loop {
            tokio::time::sleep(REDRAW_INTERVAL).await;
            self.tick();
        }
    }

    /// Shows the present state again. Only a terminal is redrawn.
    pub(super) fn tick(&self) {
        if !self.is_terminal {
            return;
        }
        let status = self.board().lines();
        let mut shown = self.shown();
        let lines = frame(self.started_at.elapsed().as_secs_f64(), status, &shown.story);
        let mut text = if shown.lines > 0 { format!("\x1b[{}A", shown.lines) } else { String::new() };
        text.extend(lines.iter().map(|line| format!("\r\x1b[2K{line}\n")));
        shown.lines = lines.len();
        print(&text);
    }

    fn shown(&self) -> MutexGuard<'_, Shown> {
        self.shown.lock().expect("no thread panics while it draws")
    }
}

impl<S> Drop for Screen<S> {
    fn drop(&mut self) {
        if self.is_terminal {
            print(SHOW_CURSOR_AND_WRAPPING);
        }
    }
}

fn print(text: &str) {
    // The events on stderr are optional: the result is on stdout.
    let mut stderr = std::io::stderr().lock();
    let _nobody_watches = stderr.write_all(text.as_bytes()).and_then(|()| stderr.flush());
}

/// The present state and the newest events, as many as fit above the cursor line.
fn frame(seconds: f64, status: Vec<String>, story: &[String]) -> Vec<String> {
    let mut lines = vec![format!("\x1b[1minterlock demo\x1b[0m  {seconds:.1} s"), String::new()];
    lines.extend(status);
    lines.push(String::new());
    let room = ROWS - 1 - lines.len();
    lines.extend_from_slice(&story[story.len().saturating_sub(room)..]);
    lines
}

/// The time and the text, with line breaks between words if the text is too long for a terminal.
fn timed(seconds: f64, text: &str) -> Vec<String> {
    let indent = text.len() - text.trim_start().len();
    let mut words = text.split_whitespace();
    let mut line = format!("{seconds:5.1} s  {:indent$}{}", "", words.next().unwrap_or_default());
    let mut lines = Vec::new();
    for word in words {
        if line.chars().count() + 1 + word.chars().count() > COLUMNS {
            lines.push(std::mem::replace(&mut line, " ".repeat(TIME_COLUMNS + indent)));
        } else {
            line.push(' ');
        }
        line.push_str(word);
    }
    lines.push(line);
    lines
}

/// Keeps the first digits of each digest.
fn shorten_digests(text: &str) -> String {
    let shorten = |word: &str| {
        let digits = word.chars().take_while(char::is_ascii_hexdigit).count();
        if digits >= DIGEST_DIGITS_MIN {
            format!("{}..{}", &word[..DIGEST_DIGITS_SHOWN], &word[digits..])
        } else {
            word.to_owned()
        }
    };
    text.split(' ').map(shorten).collect::<Vec<_>>().join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_text_is_broken_between_words() {
        let text = format!("  {}", "seven77 ".repeat(12).trim_end());
        let lines = timed(5.84, &text);
        assert_eq!(lines[0], format!("  5.8 s    {}", "seven77 ".repeat(8).trim_end()));
        assert_eq!(lines[1..], [format!("           {}", "seven77 ".repeat(4).trim_end())]);
        assert_eq!(timed(12.0, "short"), [" 12.0 s  short"]);
    }

    #[test]
    fn the_live_screen_fits_the_smallest_terminal_and_shows_refusals() {
        let mut board = super::super::board::Board::default();
        board.double_signs = 2;
        let story: Vec<_> = (0..40).flat_map(|piece| timed(f64::from(piece), &"piece ".repeat(9))).collect();
        let lines = frame(0.0, board.lines(), &story);
        assert_eq!(lines.len(), ROWS - 1);
        assert!(lines.iter().any(|line| line.contains("2 tried, 2 refused")), "{lines:#?}");
        assert!(lines.last().unwrap().starts_with(" 39.0 s"), "the newest piece is in view");
        let plain = |line: &String| line.replace("\x1b[1m", "").replace("\x1b[0m", "").chars().count();
        assert!(lines.iter().all(|line| plain(line) <= COLUMNS), "{lines:#?}");
    }

    #[test]
    fn only_digests_are_shortened() {
        let digest = "ab".repeat(32);
        let text = format!("payload {digest} was approved, {digest}, not deadbeef");
        assert_eq!(shorten_digests(&text), "payload abababab.. was approved, abababab.., not deadbeef");
    }
}
