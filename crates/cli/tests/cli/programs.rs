//! What each program contains, and that `interlock-signer` answers as `interlock` does.

use crate::guard::{Guard, Running};
use crate::support::Scratch;
use crate::validator::{CHAIN, Validator, write_key, write_signer};
use serde_json::Value;
use std::process::Command;

const INTERLOCK: &str = env!("CARGO_BIN_EXE_interlock");
const SIGNER: &str = env!("CARGO_BIN_EXE_interlock-signer");
const CHAOS: &str = env!("CARGO_BIN_EXE_interlock-chaos");

/// Checks that `program` has no symbol of these crates. `larger` must have them, or the search would prove nothing.
fn assert_lacks(program: &str, larger: &str, crates: &[&str]) {
    let (own, of_larger) = (symbols(program), symbols(larger));
    for name in crates {
        let path = format!("{name}::");
        assert!(of_larger.contains(&path), "{name} proves nothing");
        assert!(!own.contains(&path), "{program} contains {name}");
    }
}

/// A mangled name also has the crate that first used a generic function of another one.
fn symbols(program: &str) -> String {
    let listed = Command::new("nm").args(["--demangle", program]).output().unwrap();
    assert!(listed.status.success(), "nm {program}");
    String::from_utf8(listed.stdout).unwrap()
}

#[test]
fn only_interlock_chaos_contains_test_equipment() {
    for program in [INTERLOCK, SIGNER] {
        assert_lacks(program, CHAOS, &["interlock_bench", "interlock_checker", "interlock_testkit", "fuser"]);
    }
}

#[test]
fn the_program_beside_the_keys_has_no_guard_node_ca_agent_or_demo() {
    assert_lacks(SIGNER, INTERLOCK, &["interlock_node", "interlock_store", "openraft", "sled", "rcgen"]);
    assert_lacks(SIGNER, INTERLOCK, &["interlock_agent", "interlock_toychain", "interlock_cli"]);
}

#[test]
fn both_programs_give_the_same_errors_and_exit_codes() {
    let scratch = Scratch::new();
    scratch.write("wrong.toml", "state_dri = 1\n");
    for (line, code) in [
        ("signer start", 5),
        ("signer start --config wrong.toml", 2),
        ("signer enroll --config wrong.toml --output json", 2),
        ("signer doctor --no-such-option --output json", 2),
        ("web3signer --version", 0),
        ("web3signer --no-such-option eth2", 2),
        ("web3signer --interlock-config gone.toml eth2", 5),
    ] {
        let expected = scratch.run(line);
        let ended = scratch.run(&format!("interlock-signer {}", line.trim_start_matches("signer ")));
        assert_eq!((ended.code, expected.code), (code, code), "{line}: {ended:?}");
        assert_eq!((ended.stdout, ended.stderr), (expected.stdout, expected.stderr), "{line}");
    }
}

#[test]
fn interlock_signer_signs_and_the_doctor_finds_its_process() {
    let guard = Guard::start();
    let scratch = &guard.scratch;
    let public = write_key(scratch, "key.json", 7);
    let key = format!("--name val --chain-id {CHAIN} --public-key {public} --never-signed --signer alpha");
    assert_eq!(scratch.run(&format!("key add --config operator.toml {key}")).code, 0);
    let mut validator = Validator::bind();
    write_signer(scratch, "alpha", &guard.guards(), &validator);
    assert_eq!(scratch.run("interlock-signer enroll --config alpha.toml").code, 0);
    let signer =
        Running::start(scratch, "interlock-signer start --config alpha.toml --log-format json", "alpha.log");
    validator.accept();
    guard.wait_for_holder("alpha");
    interlock_testkit::wait::until("a signature", || validator.prevote(1, 1));
    assert!(validator.prevote(1, 2).is_err(), "another block at the same position");

    let checked = scratch.run("doctor --signer alpha.toml --output json");
    let findings: Vec<Value> = serde_json::from_str(&checked.stdout).unwrap();
    let process = findings.iter().find(|finding| finding["check"] == "process").unwrap();
    assert!(process["about"].as_str().unwrap().ends_with(&signer.id().to_string()), "{process}");

    assert_eq!(signer.end(), 0);
    guard.wait_for_log(
        "alpha.log",
        r#""message":"shutting down after the end of stdin","target":"interlock_cli::logging""#,
    );
}
