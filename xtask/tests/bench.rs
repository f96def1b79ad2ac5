//! The command line of the benchmarks.

use std::process::Command;

/// A run takes minutes, and the other products come last.
#[test]
fn rivals_names_a_missing_program_before_it_builds_or_measures() {
    for option in ["--interlock", "--other-interlock", "--cosmosigner", "--horcrux"] {
        let mut command = Command::new(env!("CARGO_BIN_EXE_xtask"));
        let output = command.args(["bench", "rivals", "--faults", "0", option, "/no/such/program"]).output();
        let output = output.expect("cargo has built xtask");
        let said = String::from_utf8_lossy(&output.stderr);
        assert!(!output.status.success() && said.contains("/no/such/program"), "{option}: {said}");
        assert_eq!(said.lines().count(), 1, "{option}: {said}");
    }
}
