//! `cargo xtask bench gate`: compares counts that do not depend on the load of the machine with a table in the
//! repository.
//!
//! It compares no times. callgrind counts the instructions of the hot path (encode, decode, apply, audit chain), as the
//! difference between two runs of different length. On three real nodes, the tracer counts the syncs per approval, and
//! the nodes count the messages between them. `failover/counts.rs` counts whole votes on three sites.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Command;

use interlock_testkit::json;
use interlock_testkit::process::run_to_end;
use serde::{Deserialize, Serialize};

use super::failover::counts;
use super::{Profile, Programs, build, need_strace};
use crate::{Outcome, cargo, workspace_root};

const TABLE: &str = "xtask/bench-gate.json";
/// Number of approvals in the two runs with callgrind.
const FEW: u64 = 200;
const MANY: u64 = 1200;

/// The limit of a count.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Limit {
    /// The value when the table was written.
    value: f64,
    /// The allowed increase, as a share of the value.
    tolerance: f64,
}

type Limits = BTreeMap<String, Limit>;
type Counts = BTreeMap<String, f64>;

/// With `write`, the counts of this run are written into the table. The tolerances stay.
pub(super) fn run(write: bool) -> Outcome<()> {
    let path = workspace_root().join(TABLE);
    let mut limits: Limits = serde_json::from_str(&std::fs::read_to_string(&path)?)?;
    let counts = count()?;
    println!("{}", serde_json::to_string(&counts)?);
    if !write {
        return check(&limits, &counts);
    }
    for (name, limit) in &mut limits {
        limit.value = *counts.get(name).ok_or_else(|| format!("{name} was not counted"))?;
    }
    Ok(std::fs::write(path, serde_json::to_string_pretty(&limits)? + "\n")?)
}

/// Prints the counts of votes for any build, such as an earlier release.
pub(super) fn print_votes(program: &Path) -> Outcome<()> {
    need_strace()?;
    let program = program.canonicalize().map_err(|error| format!("{}: {error}", program.display()))?;
    println!("{}", serde_json::to_string(&counts::of_votes(&program)?)?);
    Ok(())
}

fn need_valgrind() -> Outcome<()> {
    let found = run_to_end(Command::new("valgrind").arg("--version"));
    found.map(drop).map_err(|error| format!("valgrind is needed (Debian: valgrind): {error}").into())
}

fn count() -> Outcome<Counts> {
    need_strace()?;
    need_valgrind()?;
    // Syncs and messages do not depend on the compiler settings, so this uses the program of the tests.
    let programs = build(Profile::Dev)?;
    let mut counts = of_nodes(&programs)?;
    counts.extend(counts::of_votes(&programs.interlock)?);
    let instructions = instructions()?;
    counts.insert("instructions_per_approval".to_owned(), instructions);
    Ok(counts)
}

fn check(limits: &Limits, counts: &Counts) -> Outcome<()> {
    let mut wrong = Vec::new();
    for (name, Limit { value, tolerance }) in limits {
        match counts.get(name) {
            None => wrong.push(format!("{name} was not counted")),
            Some(count) if *count > value * (1.0 + tolerance) => {
                wrong.push(format!(
                    "{name} is {count:.2}, the table has {value:.2} + {:.0} %",
                    tolerance * 100.0
                ));
            }
            Some(_) => {}
        }
    }
    for name in counts.keys().filter(|name| !limits.contains_key(*name)) {
        wrong.push(format!("{name} is not in {TABLE}"));
    }
    if wrong.is_empty() { Ok(()) } else { Err(wrong.join("\n").into()) }
}

/// Syncs and messages per approval, counted on three nodes.
fn of_nodes(programs: &Programs) -> Outcome<Counts> {
    let directory = workspace_root().join("target/bench");
    std::fs::create_dir_all(&directory)?;
    let mut command = Command::new(&programs.compare);
    command.args(["gate", "--interlock"]).arg(&programs.interlock).arg("--directory").arg(directory);
    Ok(serde_json::from_str(&run_to_end(&mut command)?)?)
}

fn instructions() -> Outcome<f64> {
    eprintln!("counting instructions");
    let mut command = cargo();
    command.args(["build", "--release", "-p", "interlock-store", "--example", "hot_path"]);
    command.args(["--message-format", "json"]);
    let messages = run_to_end(command.current_dir(workspace_root()))?;
    let program = executable(&messages).ok_or("cargo named no program for the example hot_path")?;
    let (few, many) = (callgrind(&program, FEW)?, callgrind(&program, MANY)?);
    Ok((many - few) as f64 / (MANY - FEW) as f64)
}

fn executable(messages: &str) -> Option<PathBuf> {
    let artifact = |line: &str| {
        let message: serde_json::Value = serde_json::from_str(line).ok()?;
        let is_it = json::text(&message, "/target/name").ok()? == "hot_path";
        is_it.then(|| json::text(&message, "/executable").ok().map(PathBuf::from)).flatten()
    };
    messages.lines().find_map(artifact)
}

fn callgrind(program: &Path, approvals: u64) -> Outcome<u64> {
    let mut command = Command::new("valgrind");
    command.args(["--tool=callgrind", "--callgrind-out-file=/dev/null"]);
    let output = command.arg(program).arg(approvals.to_string()).output();
    let output = output?;
    let text = String::from_utf8_lossy(&output.stderr);
    if !output.status.success() {
        return Err(format!("callgrind failed ({}): {text}", output.status).into());
    }
    collected(&text).ok_or_else(|| format!("callgrind did not say what it collected: {text}").into())
}

/// Parses the line `==PID== Collected : NUMBER`.
fn collected(text: &str) -> Option<u64> {
    let line = text.lines().find_map(|line| line.split_once("Collected :"))?;
    line.1.trim().parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn table(value: f64) -> Limits {
        Limits::from([("a".to_owned(), Limit { value, tolerance: 0.05 })])
    }

    fn counted(name: &str, value: f64) -> Counts {
        Counts::from([(name.to_owned(), value)])
    }

    #[test]
    fn only_growth_beyond_the_tolerance_fails() {
        assert!(check(&table(100.0), &counted("a", 104.9)).is_ok());
        assert!(check(&table(100.0), &counted("a", 20.0)).is_ok());
        assert!(check(&table(100.0), &counted("a", 105.1)).is_err());
    }

    #[test]
    fn what_was_not_counted_or_is_not_in_the_table_fails() {
        let error = check(&table(100.0), &counted("b", 1.0)).unwrap_err().to_string();
        assert!(error.contains("a was not counted") && error.contains("b is not in"), "{error}");
    }

    #[test]
    fn what_callgrind_collected_is_read() {
        assert_eq!(collected("==7== \n==7== Collected : 123456\n==7== \n"), Some(123_456));
        assert_eq!(collected("==7== nothing"), None);
    }

    #[test]
    fn the_table_in_the_project_reads() {
        let text = std::fs::read_to_string(workspace_root().join(TABLE)).unwrap();
        let limits: Limits = serde_json::from_str(&text).unwrap();
        assert_eq!(limits.len(), 22);
    }
}
