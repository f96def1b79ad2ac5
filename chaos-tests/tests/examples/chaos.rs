//! `interlock chaos run --program` passes the examples, and fails each of their broken copies.

use std::fs;
use std::path::Path;
use std::process::Command;

use interlock_testkit::process::run_to_end;
use interlock_testkit::program::{cargo, interlock};
use interlock_testkit::skip;
use interlock_testkit::software::has_or_skip;

use crate::workspace;

/// One fault is enough for a mistake that does not depend on faults.
const SHORT: &str = "name = \"short\"\n[load]\nstep = \"150ms\"\n[[fault]]\nat = \"2s\"\nkind = \"kill\"\ntarget = \"holder\"\n";
const SHORT_RUN: [&str; 4] = ["--scenario", "short.toml", "--duration", "5s"];
const PERMIT: &str = "interlock.permit(position, message)";

/// A directory with a copy of the Python example, and its key.
struct Project {
    directory: tempfile::TempDir,
    path: String,
}

impl Project {
    /// `changes` are replacements in the example.
    fn with(changes: &[(&str, &str)]) -> Option<Self> {
        if let Some(reason) = interlock_chaos::missing() {
            skip(reason);
            return None;
        }
        let python =
            crate::python(&["python/requirements.txt"]).filter(|_| has_or_skip(&["ip", "openssl"]))?;
        let directory = tempfile::tempdir().unwrap();
        let example = workspace().join("examples/python");
        fs::copy(example.join("interlock.py"), directory.path().join("interlock.py")).unwrap();
        let mut text = fs::read_to_string(example.join("signer.py")).unwrap();
        for (old, new) in changes {
            assert_eq!(text.matches(old).count(), 1, "{old}");
            text = text.replace(old, new);
        }
        fs::write(directory.path().join("signer.py"), text).unwrap();
        fs::write(directory.path().join("short.toml"), SHORT).unwrap();
        let mut openssl = Command::new("openssl");
        run_to_end(
            openssl.args(["genpkey", "-algorithm", "ed25519", "-out", "key.pem"]).current_dir(&directory),
        )
        .unwrap();
        let folder = |program: &Path| program.parent().unwrap().display().to_string();
        let path = format!("{}:{}:{}", folder(&python), folder(interlock()), std::env::var("PATH").unwrap());
        Some(Self { directory, path })
    }

    /// Checks the exit code, and a part of the output.
    #[track_caller]
    fn expect(&self, command: &mut Command, code: i32, text: &str) {
        let ended = command.current_dir(&self.directory).env("PATH", &self.path).output().unwrap();
        let printed = String::from_utf8_lossy(&[ended.stderr, ended.stdout].concat()).into_owned();
        eprintln!("{printed}");
        assert!(
            ended.status.code() == Some(code) && printed.contains(text),
            "{}, without {text:?}?",
            ended.status
        );
    }
}

fn run(program: &str) -> Command {
    let mut command = Command::new(interlock());
    command.args(["chaos", "run", "--seed", "1", "--report", "report", "--program", program]);
    command
}

/// The run and a later check of its history must both find the violation.
#[track_caller]
fn is_unsafe(changes: &[(&str, &str)], violation: &str) {
    let Some(project) = Project::with(changes) else { return };
    project.expect(
        run("python3 signer.py key.pem").args(SHORT_RUN).args(["--output", "json"]),
        10,
        violation,
    );
    project.expect(Command::new(interlock()).args(["chaos", "check", "report/history.jsonl"]), 10, violation);
}

#[test]
#[ignore = "installs Python packages"]
fn the_job_of_the_page_passes_with_the_python_example() {
    let Some(project) = Project::with(&[]) else { return };
    let page = fs::read_to_string(workspace().join("docs/own-signer.md")).unwrap();
    let job = page.lines().find(|line| line.contains("run: sudo interlock")).expect("the page has a job");
    let command = &job[job.find("interlock chaos run").unwrap()..];
    project.expect(Command::new("sh").args(["-c", &format!("{command} --seed 1")]), 0, "safe and live");
}

#[test]
#[ignore = "installs Python packages"]
fn a_program_with_the_library_passes() {
    let Some(project) = Project::with(&[]) else { return };
    let target = Path::new(env!("CARGO_TARGET_TMPDIR")).parent().unwrap();
    // With a test, cargo selects the features that the tests were built with.
    let mut build = cargo();
    build.args(["build", "--workspace", "--example", "votes", "--test", "examples", "--target-dir"]);
    run_to_end(build.arg(target)).unwrap();

    let program = format!("'{}'", target.join("debug/examples/votes").display());
    project.expect(
        run(&program).args(["--library", "--preset", "own-signer"]),
        0,
        "' --library --duration 60s",
    );
}

#[test]
#[ignore = "installs Python packages"]
fn a_correct_program_passes_the_short_run() {
    let Some(project) = Project::with(&[]) else { return };
    project.expect(run("python3 signer.py key.pem").args(SHORT_RUN), 0, "safe and live");
}

#[test]
#[ignore = "installs Python packages"]
fn a_holder_that_signs_without_a_permit_is_unsafe() {
    is_unsafe(&[(PERMIT, "interlock.lease()")], "signed without approval");
}

#[test]
#[ignore = "installs Python packages"]
fn a_position_from_a_counter_is_unsafe() {
    let counter = ("[int(height), int(round_), int(step)]", "[next(COUNTER)]");
    is_unsafe(
        &[counter, ("import os\n", "import itertools, os\nCOUNTER = itertools.count(1)\n")],
        "double sign",
    );
}

#[test]
#[ignore = "installs Python packages"]
fn a_program_that_signs_while_its_signer_is_down_is_unsafe() {
    let refuse = "return f\"refused {request} {reason}\"";
    is_unsafe(
        &[(refuse, &format!("if 'no answer' not in str(reason): {refuse}"))],
        "signed without approval",
    );
}

#[test]
#[ignore = "installs Python packages"]
fn a_program_that_reports_nothing_does_not_pass() {
    let Some(project) = Project::with(&[("flush=True", "file=sys.stderr")]) else { return };
    fs::write(project.directory.path().join("short.toml"), format!("{SHORT}[budget]\nliveness = \"3s\"\n"))
        .unwrap();
    project.expect(
        run("python3 signer.py key.pem").args(SHORT_RUN),
        5,
        "reported no signature: no line `signed` within 3 s",
    );
    fs::remove_dir_all(project.directory.path().join("report")).unwrap();
    project.expect(
        run("./no-such-program").args(["--preset", "own-signer"]),
        5,
        "no-such-program: not found",
    );
}

#[test]
#[ignore = "installs Python packages"]
fn with_slots_a_position_with_round_and_step_is_unsafe() {
    let message = ("{height}/{round_}/{step}/", "{height}/");
    let position = (", int(round_), int(step)]", "]");
    for (changes, code, text) in
        [(&[message][..], 10, "double sign"), (&[message, position], 0, "safe and live")]
    {
        let Some(project) = Project::with(changes) else { return };
        project.expect(run("python3 signer.py key.pem").args(SHORT_RUN).args(["--slots"]), code, text);
    }
}
