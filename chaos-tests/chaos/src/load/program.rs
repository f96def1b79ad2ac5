//! Drives a user's program: one request per line on its standard input, and one answer per line on its standard output.
//!
//! The input is a named pipe and the output is a file. So an answer is not lost if it is late, or if the program is
//! killed just after it. `docs/own-signer.md` describes the lines.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, Read as _, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use interlock_checker::signbytes::reported;

use super::answers::{Answers, Open, Reply};
use super::chain::{Chain, Step};
use super::clock::Requests;
use super::cometbft::{ANSWER_TIMEOUT, OLD_HEIGHTS, PROVOKING_FLAVOUR};
use super::validator::Life;
use crate::random::mix;

/// Pause between two reads of the output.
const READ_EVERY: Duration = Duration::from_millis(2);
/// Written to the output before each start. It separates a line that a kill interrupted from the next one.
const START: char = '\0';
/// Most characters of a wrong line in a message.
const SHOWN_MAX: usize = 200;

/// The files of one program, and what it reported.
#[derive(Debug)]
pub(crate) struct Pipes {
    /// The name of the signer on its host.
    pub(crate) signer: String,
    pub(crate) input: PathBuf,
    pub(crate) output: PathBuf,
    file: File,
    lines: Mutex<Lines>,
}

/// Parses the output.
#[derive(Debug, Default)]
pub(crate) struct Lines {
    /// Only the height of a signature is its position.
    pub(crate) has_slots: bool,
    unfinished: String,
    starts: usize,
    requests: BTreeSet<String>,
    /// Each signature as the checker reads it, with the time of its report.
    pub(crate) signed: Vec<(Instant, String)>,
    /// The first report that cannot be judged.
    pub(crate) problem: Option<String>,
}

impl Lines {
    /// Returns the answers that `text` completes, each with its request.
    fn add(&mut self, text: &str) -> Vec<(String, Reply)> {
        self.starts += text.matches(START).count();
        self.unfinished += text;
        let Some(end) = self.unfinished.rfind('\n') else { return Vec::new() };
        let complete: String = self.unfinished.drain(..=end).collect();
        complete.lines().filter_map(|line| self.parse(line.rsplit(START).next()?)).collect()
    }

    /// Other lines than answers are the program's own log.
    fn parse(&mut self, line: &str) -> Option<(String, Reply)> {
        let words: Vec<&str> = line.split_whitespace().collect();
        let join = |from: usize, to: usize| words.get(from..to).unwrap_or_default().join(" ");
        let request = join(1, 5);
        match *words.first()? {
            "refused" => Some((request, Reply::Refused(join(5, words.len())))),
            "signed" => {
                let report =
                    if self.has_slots { format!("{} 0 0 {}", join(1, 2), join(4, 6)) } else { join(1, 6) };
                let problem = match reported::read(report.as_bytes()) {
                    Err(error) => error.to_string(),
                    Ok(_) if !self.requests.contains(&request) => "it does not repeat a request".to_owned(),
                    Ok(_) => {
                        self.signed.push((Instant::now(), report));
                        return Some((request, Reply::Signature(Vec::new())));
                    }
                };
                let line: String = line.chars().take(SHOWN_MAX).collect();
                self.problem.get_or_insert(format!("cannot judge the line {line:?}: {problem}"));
                None
            }
            _ => None,
        }
    }
}

impl Pipes {
    /// Creates the file for the output. The start script of the program creates the input.
    pub(crate) fn create(signer: &str, input: PathBuf, output: PathBuf) -> io::Result<Self> {
        let file = File::options().read(true).append(true).create(true).open(&output)?;
        Ok(Self { signer: signer.to_owned(), input, output, file, lines: Mutex::default() })
    }

    pub(crate) fn lines(&self) -> MutexGuard<'_, Lines> {
        self.lines.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Reads the new output, and returns its answers.
    pub(crate) fn read(&self) -> Vec<(String, Reply)> {
        let mut lines = self.lines();
        let mut bytes = Vec::new();
        if let Err(error) = (&self.file).read_to_end(&mut bytes) {
            lines.problem.get_or_insert(format!("{}: {error}", self.output.display()));
        }
        lines.add(&String::from_utf8_lossy(&bytes))
    }

    /// Fails immediately if the program does not run, or has not read for a long time.
    fn send(&self, request: &str) -> io::Result<()> {
        self.lines().requests.insert(request.to_owned());
        let mut pipe = File::options().write(true).custom_flags(libc::O_NONBLOCK).open(&self.input)?;
        pipe.write_all(format!("{request}\n").as_bytes())
    }

    async fn exchange(&self, request: &str) -> Reply {
        self.read();
        let starts = self.lines().starts;
        if self.send(request).is_err() {
            return Reply::Nothing("the program does not read");
        }
        let deadline = Instant::now() + ANSWER_TIMEOUT;
        while Instant::now() < deadline {
            tokio::time::sleep(READ_EVERY).await;
            if let Some((_, reply)) = self.read().into_iter().find(|(answered, _)| answered == request) {
                return reply;
            }
            if self.lines().starts != starts {
                return Reply::Nothing("the program restarted");
            }
        }
        Reply::Nothing("timeout")
    }
}

/// The chain of one program.
#[derive(Debug)]
pub(crate) struct ProgramDriver {
    /// Index of the signer or clone.
    pub(crate) signer: usize,
    pub(crate) chain: Chain,
    pub(crate) pipes: Arc<Pipes>,
    pub(crate) answers: Arc<Answers>,
}

impl Life for ProgramDriver {
    fn name(&self) -> String {
        format!("program-{}", self.signer)
    }

    async fn live(&self) {
        let mut signed = 0;
        loop {
            let number = self.chain.now();
            let mut step = self.chain.step(number);
            let requests = self.chain.clock.requests();
            if requests == Requests::Old {
                step.height = step.height % OLD_HEIGHTS + 1;
            }
            if requests != Requests::None
                && self.ask(step, self.chain.flavour(step, self.signer as u64)).await
            {
                // Not left to chance: a run without these requests would pass a program with a wrong position. The
                // earlier step may have been signed on the other host, or before a restart.
                if signed % 2 == 0 {
                    let mut signed_step =
                        if signed % 4 == 0 { step } else { self.chain.step(number.earlier(mix(signed))) };
                    // With slots, a later round must not make another block acceptable.
                    signed_step.round += i32::from(self.pipes.lines().has_slots);
                    self.ask(signed_step, PROVOKING_FLAVOUR).await;
                }
                signed += 1;
            }
            tokio::time::sleep_until(self.chain.end_of(number).into()).await;
        }
    }
}

impl ProgramDriver {
    /// Returns whether the program signed.
    async fn ask(&self, step: Step, flavour: u64) -> bool {
        let request = step.request_line(flavour);
        let open = Open::new(&self.answers, 0, self.signer, step.place(), request.clone().into_bytes());
        let reply = self.pipes.exchange(&request).await;
        let is_signed = matches!(reply, Reply::Signature(_));
        open.end(reply);
        is_signed
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn after_request() -> Lines {
        Lines { requests: BTreeSet::from(["7 0 1 b".to_owned()]), ..Lines::default() }
    }

    #[test]
    fn answers_are_found_between_logs_and_interrupted_lines() {
        let output = "\0hello\n\nsigned 7 0 1 b 0\0signed 7 0 1 b 0a ff\nrefused 7 0 1 b not now\nsigned 7";
        for cut in 0..output.len() {
            let mut lines = after_request();
            let answers = [lines.add(&output[..cut]), lines.add(&output[cut..])].concat();
            let replies = [Reply::Signature(Vec::new()), Reply::Refused("not now".to_owned())];
            assert_eq!(answers, replies.map(|reply| ("7 0 1 b".to_owned(), reply)));
            assert_eq!((lines.starts, lines.signed.len(), &*lines.signed[0].1), (2, 1, "7 0 1 b 0a"));
            assert_eq!(lines.problem, None);
        }
    }

    #[test]
    fn a_signature_that_cannot_be_judged_is_a_problem() {
        for line in ["signed\n", "signed 7 0 1 b\n", "signed 7 0 1 b text\n", "signed 8 0 1 b 0a\n"] {
            let mut lines = after_request();
            assert_eq!(lines.add(line), []);
            assert!(lines.problem.is_some() && lines.signed.is_empty(), "{line}");
        }
    }
}
