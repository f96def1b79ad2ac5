//! The test binaries of the workspace. cargo builds them, and several run at the same time, because most tests wait for
//! timers.

use crate::{Outcome, cargo};
use serde_json::Value;
use std::collections::VecDeque;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::{Mutex, PoisonError};
use std::time::Instant;

/// The longest ones start first, so that none of them runs alone at the end.
const LONGEST: [&str; 10] =
    ["nodes", "seeds", "docs", "agent", "processes", "cli", "run", "incidents", "kills", "signers"];

/// Its clock is that of simulated hosts.
const SIMULATION: &str = "seeds";

/// One of them.
pub(crate) struct Binary {
    /// Cargo's ID of the package. It ends with the package's name and version.
    pub(crate) package: String,
    /// `None` for the unit tests of a library or a program.
    pub(crate) name: Option<String>,
    pub(crate) program: PathBuf,
    /// The directory in which cargo would run it.
    pub(crate) directory: PathBuf,
}

/// Builds the test binaries of all packages, so that the features do not depend on the selection.
pub(crate) fn build(command: &mut Command, selection: &[&str]) -> Outcome<Vec<Binary>> {
    command.args(["test", "--workspace", "--no-run", "--message-format=json-render-diagnostics"]);
    let output = command.args(selection).stderr(Stdio::inherit()).output()?;
    if !output.status.success() {
        return Err("the tests do not build: see above".into());
    }
    Ok(String::from_utf8(output.stdout)?.lines().filter_map(binary).collect())
}

/// Parses one line of cargo's output about a test binary.
fn binary(line: &str) -> Option<Binary> {
    let said: Value = serde_json::from_str(line).ok()?;
    let program = PathBuf::from(said["executable"].as_str()?);
    said["profile"]["test"].as_bool().filter(|is_test| *is_test)?;
    let target = &said["target"];
    let name = (target["kind"][0] == "test").then(|| target["name"].as_str().map(str::to_owned)).flatten();
    let directory = Path::new(said["manifest_path"].as_str()?).parent()?.to_owned();
    Some(Binary { package: said["package_id"].as_str()?.to_owned(), name, program, directory })
}

impl Binary {
    /// The command to run it like cargo.
    pub(crate) fn command(&self) -> Command {
        let mut command = Command::new(&self.program);
        command
            .current_dir(&self.directory)
            .env("CARGO_MANIFEST_DIR", &self.directory)
            .env("CARGO", cargo().get_program());
        command.stdin(Stdio::null());
        if self.name.as_deref() == Some(SIMULATION) {
            // With several threads, the harness waits with a time limit. The clock stands still there, so it would wait
            // in a busy loop, and use a third of a processor.
            command.env("RUST_TEST_THREADS", "1");
        }
        command
    }

    /// For people.
    fn shown(&self) -> String {
        let package = self.directory.file_name().unwrap_or_default().to_string_lossy();
        format!("{package} {}", self.name.as_deref().unwrap_or("unit tests"))
    }
}

/// Runs all binaries, and prints how long each took. The output of a binary is shown if it failed or skipped something.
pub(crate) fn run_all(mut binaries: Vec<Binary>, environment: &[(&str, &str)]) -> Outcome<()> {
    let place = |binary: &Binary| LONGEST.iter().position(|name| binary.name.as_deref() == Some(*name));
    binaries.sort_by_key(|binary| place(binary).unwrap_or(LONGEST.len()));
    // At most as many as there are processors, because planted bugs and simulated hosts run at the same time.
    let at_once = std::thread::available_parallelism().map_or(1, usize::from);
    let (waiting, failed) = (Mutex::new(VecDeque::from(binaries)), Mutex::new(Vec::new()));
    let next = || waiting.lock().unwrap_or_else(PoisonError::into_inner).pop_front();
    std::thread::scope(|scope| {
        for _ in 0..at_once {
            scope.spawn(|| {
                while let Some(binary) = next() {
                    let (started, name) = (Instant::now(), binary.shown());
                    let ended = binary.command().envs(environment.iter().copied()).output();
                    let (passed, said) = match ended {
                        Ok(output) => (output.status.success(), [output.stdout, output.stderr].concat()),
                        Err(error) => (false, error.to_string().into_bytes()),
                    };
                    let said = format!("\n{}", String::from_utf8_lossy(&said).trim_end());
                    let result = if passed { "passed" } else { "FAILED" };
                    let shown = if passed && !said.contains("NOT RUN") { "" } else { said.as_str() };
                    eprintln!("{:>6.1} s  {result}  {name}{shown}", started.elapsed().as_secs_f64());
                    if !passed {
                        failed.lock().unwrap_or_else(PoisonError::into_inner).push((name, panics(&said)));
                    }
                }
            });
        }
    });
    let failed = failed.into_inner().unwrap_or_else(PoisonError::into_inner);
    let (names, panics): (Vec<String>, Vec<Vec<String>>) = failed.into_iter().unzip();
    let lines = [vec![format!("failed: {}", names.join(", "))], panics.concat()].concat();
    if names.is_empty() { Ok(()) } else { Err(lines.join("\n").into()) }
}

/// Each panic in the output of a binary, on one line: the test, the place, and the first line of the message.
fn panics(said: &str) -> Vec<String> {
    let with_next = said.lines().zip(said.lines().skip(1));
    let panics = with_next.filter(|(line, _)| line.contains(" panicked at "));
    panics.map(|(place, message)| format!("{place} {message}")).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_binary_runs_and_those_that_fail_are_named() {
        let binary = |program: &str| Binary {
            package: "x".to_owned(),
            name: Some(program.to_owned()),
            program: PathBuf::from(program),
            directory: std::env::temp_dir(),
        };
        run_all(vec![binary("true"), binary("true")], &[]).unwrap();
        let failed = run_all(vec![binary("true"), binary("false"), binary("true")], &[]).unwrap_err();
        assert!(failed.to_string().starts_with("failed: ") && failed.to_string().ends_with(" false"));
    }

    #[test]
    fn a_panic_is_told_with_its_test_and_its_message() {
        let said = "test a ... FAILED\n\nthread 'a' (7) panicked at x.rs:1:2:\nno leader\nnote: more\n";
        assert_eq!(panics(said), ["thread 'a' (7) panicked at x.rs:1:2: no leader"]);
    }

    #[test]
    fn a_test_binary_is_found_in_what_cargo_says() {
        let line = |kind: &str, test: bool| {
            format!(
                r#"{{"package_id":"path+file:///w/crates/node#interlock-node@0.1.0","manifest_path":
                "/w/crates/node/Cargo.toml","target":{{"kind":["{kind}"],"name":"nodes"}},"profile":{{"test":{test}}},
                "executable":"/w/nodes-1"}}"#
            )
        };
        assert_eq!(binary(&line("test", true)).unwrap().shown(), "node nodes");
        assert_eq!(binary(&line("lib", true)).unwrap().shown(), "node unit tests");
        assert!(binary(&line("bin", false)).is_none() && binary("Compiling").is_none());
    }
}
