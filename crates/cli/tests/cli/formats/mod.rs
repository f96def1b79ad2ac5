//! Readers of other projects read each format, from the real output of the programs.
//!
//! The lines of `commands.txt` and the running services write into one directory. `read.py` reads each file in it, and
//! fails if it has no reader for one. The help of the program says which lines `commands.txt` needs.

mod answers;
mod help;
mod services;

use crate::audit_report::now;
use crate::support::Scratch;
use interlock_testkit::software::has_or_skip;
use interlock_testkit::tools;
use services::Services;
use std::path::{Path, PathBuf};
use std::process::Command;

/// Text of a user, with characters that are special in some format. Each reader must get it back unchanged.
const TEXT: &str = "a,\"b\"<i>&lt;'c'\\n$(d)#é\u{200b}z";
const PROGRAMS: [&str; 9] =
    ["git", "bash", "dash", "elvish", "fish", "groff", "openssl", "shellcheck", "zsh"];
const PACKAGES: [&str; 6] = [
    "html5lib==1.1",
    "jsonschema==4.26.0",
    "opentelemetry-proto==1.46.2",
    "prometheus_client==0.27.0",
    "tree-sitter==0.27.0",
    "tree-sitter-powershell==0.26.4",
];

/// A line of `commands.txt` or `answers.txt`.
struct Step {
    command: String,
    /// The file that gets stdout.
    file: Option<String>,
    may_fail: bool,
}

impl Step {
    fn all(file: &str) -> Vec<Self> {
        let text = std::fs::read_to_string(source(file)).unwrap();
        text.lines().filter(|line| !line.is_empty() && !line.starts_with('#')).map(Self::parse).collect()
    }

    fn parse(line: &str) -> Self {
        let mut parts = line.trim_start_matches("? ").split(" > ").map(str::to_owned);
        Self { command: parts.next().unwrap(), file: parts.next(), may_fail: line.starts_with("? ") }
    }

    /// Returns stdout.
    fn run(&self, scratch: &Scratch) -> String {
        let line = self.command.replace("{text}", TEXT).replace("{now}", &now());
        let ended = scratch.run_with(&line, |command| {
            command.env("INTERLOCK_CONFIG", "operator.toml");
        });
        assert!(ended.code == 0 || self.may_fail, "{line}: {ended:?}");

        let Some(file) = &self.file else { return ended.stdout };
        assert!(!ended.stdout.is_empty(), "{line}: {ended:?}");
        scratch.write(file, &ended.stdout);
        if ended.code != 0 && line.contains("--output json") {
            scratch.write(&format!("{file}.error.json"), ended.stderr.lines().last().unwrap());
        }
        ended.stdout
    }
}

fn source(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/cli/formats").join(name)
}

/// `None`: this machine lacks a reader.
fn python() -> Option<PathBuf> {
    if !has_or_skip(&PROGRAMS) {
        return None;
    }
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../target/tools");
    tools::or_skip(tools::python(&directory, "python-formats", &PACKAGES))
}

#[test]
fn each_output_in_the_help_goes_to_a_reader() {
    let steps = Step::all("commands.txt");
    let mut outputs = help::outputs(&Scratch::new());
    for known in ["audit report --format csv", "key export --form tmkms", "completions zsh", "man --dir"] {
        assert!(
            outputs.iter().any(|output| output.to_string() == known),
            "the help has a new layout: {known}"
        );
    }

    outputs.retain(|output| !steps.iter().any(|step| output.is_written_by(step)));
    let missing: Vec<String> = outputs.iter().map(ToString::to_string).collect();
    assert!(
        missing.is_empty(),
        "add these to formats/commands.txt, or to a list in formats/help.rs: {missing:#?}"
    );
}

#[test]
#[ignore = "installs Python packages"]
fn readers_of_other_projects_accept_each_output() {
    let Some(python) = python() else { return };
    let services = Services::start();
    let scratch = &services.guard.scratch;

    services.save_pages();
    services.save_webhooks();
    scratch.write("machines", "node-1 127.0.0.1\n");
    for step in Step::all("commands.txt") {
        step.run(scratch);
    }
    // `apply --add` writes into the working directory.
    std::fs::rename(scratch.path("add-new"), scratch.path("out/text/add-new")).unwrap();
    services.save_logs_and_traces();

    let mut reader = Command::new(python);
    reader.arg(source("read.py")).args(["out", TEXT]).current_dir(scratch.path(""));
    let read = reader.output().unwrap();
    assert!(read.status.success(), "{}", String::from_utf8_lossy(&read.stderr));
}
