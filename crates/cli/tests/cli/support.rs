//! Runs the binary in a scratch directory and compares with golden files.

use std::fmt::Write as _;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

/// A command that hangs must not block the tests. The longest one is the demo, which gives up after four minutes.
const TIMEOUT: Duration = Duration::from_secs(270);

/// A scratch directory that commands run in.
pub(crate) struct Scratch {
    directory: tempfile::TempDir,
}

/// How a command ended.
#[derive(Debug)]
pub(crate) struct Ended {
    pub(crate) code: i32,
    pub(crate) stdout: String,
    pub(crate) stderr: String,
}

impl Scratch {
    pub(crate) fn new() -> Self {
        Self { directory: tempfile::tempdir().unwrap() }
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    pub(crate) fn write(&self, name: &str, text: &str) {
        std::fs::write(self.path(name), text).unwrap();
    }

    pub(crate) fn names(&self, directory: &str) -> Vec<String> {
        let entries = std::fs::read_dir(self.path(directory)).unwrap();
        let mut names: Vec<_> =
            entries.map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect();
        names.sort();
        names
    }

    /// Runs `interlock` with the words of `line`, or `interlock-signer` if that is the first word.
    pub(crate) fn run(&self, line: &str) -> Ended {
        self.run_with(line, |_| {})
    }

    pub(crate) fn run_with(&self, line: &str, change: impl FnOnce(&mut Command)) -> Ended {
        let mut command = self.command(line);
        change(&mut command);
        let mut child = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
        // Read the output while the command runs. Otherwise a command with a long output would wait on a full pipe.
        let (stdout, stderr) = (drain(child.stdout.take()), drain(child.stderr.take()));
        let deadline = Instant::now() + TIMEOUT;
        while child.try_wait().unwrap().is_none() {
            if Instant::now() > deadline {
                child.kill().unwrap();
                panic!(
                    "`interlock {line}` did not end: {}",
                    String::from_utf8_lossy(&stderr.join().unwrap())
                );
            }
            std::thread::sleep(Duration::from_millis(5));
        }
        let status = child.wait().unwrap();
        let text = |bytes: Vec<u8>| self.neutral(&String::from_utf8(bytes).unwrap());
        let ended = Ended {
            code: status.code().expect("it ended by itself"),
            stdout: text(stdout.join().unwrap()),
            stderr: text(stderr.join().unwrap()),
        };
        if line.contains("--output json") {
            crate::json_form::check(line, &ended);
        }
        assert!(!shows_rust(&ended.stderr), "{line}: for people, and not for developers: {}", ended.stderr);
        ended
    }

    pub(crate) fn command(&self, line: &str) -> Command {
        let (program, line) = match line.strip_prefix("interlock-signer ") {
            Some(line) => (env!("CARGO_BIN_EXE_interlock-signer"), line),
            None => (env!("CARGO_BIN_EXE_interlock"), line),
        };
        let mut command = Command::new(program);
        command.args(line.split_whitespace()).current_dir(self.directory.path());
        command.env_remove("RUST_LOG").env("NO_COLOR", "1").stdin(Stdio::null());
        // A command without `--config` must not find the configuration of the machine that runs the tests.
        command.env("INTERLOCK_CONFIG", "nowhere.toml");
        command
    }

    /// Replaces the name of the scratch directory, which differs each time.
    fn neutral(&self, text: &str) -> String {
        text.replace(&*self.directory.path().to_string_lossy(), "[DIR]")
    }

    /// Runs each line and returns a transcript.
    pub(crate) fn transcript(&self, lines: &[&str]) -> String {
        let mut transcript = String::new();
        for line in lines {
            let ended = self.run(line);
            writeln!(transcript, "$ interlock {line}\n[exit {}]", ended.code).unwrap();
            for (name, text) in [("stdout", &ended.stdout), ("stderr", &ended.stderr)] {
                for line in text.lines() {
                    let line = without_field_list(line);
                    writeln!(transcript, "{}", format!("{name}: {line}").trim_end()).unwrap();
                }
            }
            transcript.push('\n');
        }
        transcript
    }
}

/// Whether a text contains the debug form of a Rust value, such as `Status { code: .. }` or `Some(..)`.
fn shows_rust(text: &str) -> bool {
    let is_type = |word: &str| word.starts_with(|first: char| first.is_ascii_uppercase());
    let is_structure = |before: &str, after: &str| {
        let field = after.split_once(": ").map_or("", |(field, _)| field);
        is_type(before.rsplit([' ', '(', '"']).next().unwrap_or_default())
            && !field.is_empty()
            && field.chars().all(|letter| letter.is_ascii_lowercase() || letter == '_')
    };
    text.match_indices(" { ").any(|(at, brace)| is_structure(&text[..at], &text[at + brace.len()..]))
        || ["Some(", "Err(", "Ok("].iter().any(|value| text.contains(value))
}

fn drain(pipe: Option<impl Read + Send + 'static>) -> JoinHandle<Vec<u8>> {
    let mut pipe = pipe.expect("it was asked for");
    std::thread::spawn(move || {
        let mut bytes = Vec::new();
        pipe.read_to_end(&mut bytes).unwrap();
        bytes
    })
}

/// Removes the list of fields. A new setting must not change the golden files of wrong configurations.
fn without_field_list(line: &str) -> String {
    match line.split_once("expected one of `") {
        Some((before, _)) => format!("{before}expected one of [FIELDS]"),
        None => line.to_owned(),
    }
}

/// Compares with `tests/golden/<name>`, or rewrites it.
pub(crate) fn golden(name: &str, actual: &str) {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/golden").join(name);
    if std::env::var_os("INTERLOCK_REWRITE").is_some() {
        std::fs::write(&path, actual).unwrap();
        return;
    }
    let expected = std::fs::read_to_string(&path).unwrap_or_default();
    assert!(
        expected == actual,
        "{name} differs; if that is meant, run with INTERLOCK_REWRITE=1 and read the difference\n\
         --- expected\n{expected}\n--- actual\n{actual}"
    );
}
