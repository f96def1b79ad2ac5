//! A validator or a hook runs only while its watchdog lives. A shell takes the place of the watchdog.

use std::io::{BufRead as _, BufReader};
use std::process::{Child, Command, Stdio};

/// The guarded program prints a line at its start, and another one when its input ends.
fn start(expected_parent: &str) -> Child {
    let program = "echo started; read -r line; echo survived";
    let script = format!("\"$0\" agent guard-child --parent {expected_parent} -- sh -c '{program}'; exit");
    let mut shell = Command::new("sh");
    shell.args(["-c", &script, env!("CARGO_BIN_EXE_interlock")]);
    shell.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap()
}

#[test]
fn a_program_is_killed_when_its_watchdog_dies() {
    let mut shell = start("$$");
    let input = shell.stdin.take();
    let mut lines = BufReader::new(shell.stdout.take().unwrap()).lines().map(Result::unwrap);
    assert_eq!(lines.next().unwrap(), "started");
    shell.kill().unwrap();
    shell.wait().unwrap();
    drop(input);
    assert_eq!(lines.next(), None);
}

#[test]
fn a_program_does_not_start_if_its_watchdog_has_died_before() {
    let output = start("$PPID").wait_with_output().unwrap();
    assert!(!output.status.success() && output.stdout.is_empty(), "{output:?}");
}
