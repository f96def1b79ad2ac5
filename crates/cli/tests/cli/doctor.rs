//! `signer doctor` with a healthy guard cluster, and `doctor`.

use crate::guard::Guard;
use crate::support::Scratch;
use crate::validator::{CHAIN, Validator, write_key, write_signer};
use std::io::Read as _;
use std::os::unix::fs::PermissionsExt as _;
use std::os::unix::process::CommandExt as _;
use std::process::{Command, Stdio};

#[test]
fn what_endangers_a_key_is_found_before_it_signs() {
    let guard = Guard::start();
    let public = write_key(&guard.scratch, "key.json", 7);
    let add = format!(
        "key add --config operator.toml --name val --chain-id {CHAIN} --public-key {public} --signer alpha --at-height 7"
    );
    assert_eq!(guard.scratch.run(&add).code, 0);
    let validator = Validator::bind();
    write_signer(&guard.scratch, "alpha", &guard.guards(), &validator);

    let fresh = guard.scratch.run("signer doctor --config alpha.toml");
    assert_eq!(fresh.code, 1, "not enrolled yet: {fresh:?}");
    assert!(fresh.stderr.contains("IL-0130") && fresh.stdout.contains("signer enroll"), "{fresh:?}");

    assert_eq!(guard.scratch.run("signer enroll --config alpha.toml").code, 0);
    let owner_only = std::fs::Permissions::from_mode(0o700);
    std::fs::set_permissions(guard.scratch.path("state-alpha"), owner_only).unwrap();
    let good = guard.scratch.run("signer doctor --config alpha.toml --output json");
    assert_eq!(good.code, 0, "{good:?}");
    let findings: serde_json::Value = serde_json::from_str(&good.stdout).unwrap();
    let checks: Vec<_> = findings.as_array().unwrap().iter().map(|found| &found["check"]).collect();
    assert_eq!(checks, ["state-dir", "key-file", "watermark", "certificate", "guard"]);
    assert!(findings.as_array().unwrap().iter().all(|found| found["result"] == "good"), "{findings}");

    // The state file of another signer contains a higher signature than this signer knows.
    guard.scratch.write("state.json", r#"{"height":"90","round":0,"step":3}"#);
    let line = "signer doctor --config alpha.toml --offline --cometbft-state state.json";
    let found = guard.scratch.run(line);
    assert_eq!(found.code, 1, "{found:?}");
    assert!(found.stdout.contains("WRONG") && found.stdout.contains("interlock key import"), "{found:?}");
    guard.scratch.write("tmkms.json", r#"{"height":"90","round":"0","step":2,"block_id":null}"#);
    let found = guard.scratch.run("signer doctor --config alpha.toml --offline --tmkms-state tmkms.json");
    assert!(found.code == 1 && found.stdout.contains("interlock key import"), "{found:?}");

    // Without an answer of the guard cluster, the check must be a warning, never `good`.
    drop(guard.node);
    let alone = guard.scratch.run("signer doctor --config alpha.toml --output json");
    assert_eq!(alone.code, 0, "{alone:?}");
    assert!(alone.stdout.contains(r#""result":"warning","check":"guard""#), "{alone:?}");
}

/// Bug: after the check of a running `interlock web3signer`, relative paths started in the directory of that process.
#[test]
fn the_doctor_returns_from_the_directory_of_a_process() {
    let scratch = Scratch::new();
    std::fs::create_dir(scratch.path("service")).unwrap();
    scratch.write("service/signer.toml", "of_the_service = 1");
    scratch.write("operator.toml", "of_the_operator = 1");
    // The doctor sees only the command line and the directory of a process, so a shell can stand in.
    scratch.write("service/web3signer", "echo; read -r line");
    let mut service = Command::new("sh");
    service.arg0("interlock").args(["web3signer", "--interlock-config=signer.toml"]);
    service.current_dir(scratch.path("service")).stdin(Stdio::piped()).stdout(Stdio::piped());
    let mut service = service.spawn().unwrap();
    service.stdout.take().unwrap().read_exact(&mut [0]).unwrap();
    let found = scratch.run("doctor --offline --signer service/signer.toml --operator operator.toml");
    service.wait().unwrap();
    assert!(found.stdout.contains("of_the_service") && found.stdout.contains("of_the_operator"), "{found:?}");
}
