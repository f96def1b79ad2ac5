//! Format, lints and types of the examples that are not Rust.

use std::process::Command;

use interlock_testkit::process::run_to_end;
use interlock_testkit::software::has_or_skip;

use crate::{python, workspace};

#[track_caller]
fn output_in(folder: &str, command: &mut Command) -> String {
    let ran = run_to_end(command.current_dir(workspace().join("examples").join(folder)));
    ran.unwrap_or_else(|error| panic!("{error}"))
}

#[test]
#[ignore = "installs Python packages"]
fn python_is_formatted_linted_and_typed() {
    let packages = ["lint-requirements.txt", "python/requirements.txt", "grpc/requirements.txt"];
    let Some(python) = python(&packages) else { return };
    output_in("", Command::new(&python).args(["-m", "ruff", "format", "--no-cache", "--diff"]));
    output_in("", Command::new(&python).args(["-m", "ruff", "check", "--no-cache"]));
    for folder in ["python", "grpc"] {
        let cache = workspace().join("target/tools/mypy-cache").join(folder);
        output_in(
            folder,
            Command::new(&python).args(["-m", "mypy", "--strict", ".", "--cache-dir"]).arg(cache),
        );
    }
}

/// `go vet` also checks the types.
#[test]
#[ignore = "downloads Go modules"]
fn go_is_formatted_linted_and_typed() {
    if has_or_skip(&["go", "gofmt"]) {
        assert_eq!(output_in("go", Command::new("gofmt").args(["-s", "-d", "."])), "");
        output_in("go", Command::new("go").args(["vet", "-mod=readonly", "."]));
    }
}

#[test]
#[ignore = "needs shellcheck"]
fn scripts_are_linted() {
    if has_or_skip(&["shellcheck"]) {
        output_in("", Command::new("shellcheck").args(["curl/sign", "local-cluster"]));
        let scripts = ["common.sh", "cluster.sh", "machine.sh", "key.sh", "certificates.sh", "restore.sh"];
        output_in("../crates/cli/src/fleet/script", Command::new("shellcheck").args(scripts));
        output_in("../chaos-tests/testkit/src/cometbft", Command::new("shellcheck").arg("genesis.sh"));
    }
}

#[test]
fn the_code_that_asks_has_at_most_40_lines() {
    for file in ["go/interlock.go", "go/validator.go", "python/interlock.py", "curl/sign"] {
        let lines = std::fs::read_to_string(workspace().join("examples").join(file)).unwrap().lines().count();
        assert!(lines <= 40, "{file} has {lines} lines");
    }
}
