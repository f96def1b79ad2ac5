//! No restore makes a revoked certificate valid again: from a backup, from a surviving node, or the second time.

use crate::guard::{Guard, Running, write_node};
use crate::support::{Ended, Scratch};
use interlock_testkit::wait::until;
use serde_json::{Value, json};

/// Each command that restores, with each origin.
const RESTORES: [&str; 4] =
    ["restore backup --yes", "backup restore backup", "restore data --yes", "node recover --from data"];

fn restore(scratch: &Scratch, command: &str, data: &str) -> Ended {
    write_node(scratch, data, 1, data, &[1]);
    scratch.run(&format!("{command} --config {data}.toml --chain-height chain-1=100 --reason flood"))
}

/// A cluster with one key, whose node has loaded one revocation. Also returns the serial number and the first `ca.pem`.
fn with_revocation() -> (Guard, String, String) {
    let guard = Guard::start();
    let scratch = &guard.scratch;
    let key = crate::validator::write_key(scratch, "key.json", 1);
    guard.json(&format!(
        "key add --name val --chain-id chain-1 --public-key {key} --at-height 7 --signer alpha"
    ));
    let first = std::fs::read_to_string(scratch.path("pki/ca.pem")).unwrap();
    let stored = || std::fs::read(scratch.path("data/revocations")).unwrap();
    let before = stored();
    let revoked = scratch.run("pki revoke --dir pki --role viewer --name eyes --output json");
    let revoked: Value = serde_json::from_str(&revoked.stdout).unwrap();
    let hangup = format!("kill -s HUP {}", guard.node.as_ref().unwrap().id());
    assert!(std::process::Command::new("sh").args(["-c", &hangup]).status().unwrap().success());
    until("the revocation in the data directory", || (stored() != before).then_some(()));
    (guard, revoked["revoked"][0].as_str().unwrap().to_owned(), first)
}

/// Bug: `cluster/guard-1` has the `ca.pem` of the first day, and a revoked operator lifted a quarantine with it.
#[test]
fn each_restore_refuses_an_older_ca_file() {
    let (mut guard, serial, first) = with_revocation();
    let saved = guard.json("backup save --out backup");
    assert_eq!(
        (&saved["revocations"][0]["serial"], &saved["members"][0]["client_address"]),
        (&json!(serial), &json!(guard.clients))
    );
    drop(guard.node.take());
    let scratch = &guard.scratch;
    let shown = scratch.run("backup verify backup").stdout;
    assert!(shown.contains(&format!("serial {serial}")) && shown.contains("node 1, voter"), "{shown}");

    let newest = std::fs::read_to_string(scratch.path("pki/ca.pem")).unwrap();
    for (number, command) in RESTORES.iter().enumerate() {
        let data = format!("new-{number}");
        scratch.write("pki/ca.pem", &first);
        let refused = restore(scratch, command, &data);
        assert!(
            refused.code == 2 && refused.stderr.contains("IL-0096") && refused.stderr.contains(&serial),
            "{refused:?}"
        );
        assert!(!scratch.path(&data).exists(), "{command}");
        scratch.write("pki/ca.pem", &newest);
        let made = restore(scratch, command, &data);
        assert!(made.code == 0 && made.stderr.contains("none becomes valid again"), "{made:?}");
        assert!(scratch.path(&data).join("revocations").exists(), "{command}");
    }

    // A node starts with an older file too, but it keeps the revocation, and so do its backups.
    scratch.write("pki/ca.pem", &first);
    let _node = Running::start(scratch, "node start --config node.toml", "node.log");
    guard.wait_for_leader();
    let status = scratch.run("status --config operator.toml");
    assert!(status.stdout.contains("node 1 leads") && !status.stdout.contains(&serial), "{status:?}");
    assert_eq!(guard.json("backup save --out later")["revocations"], saved["revocations"]);
}

#[test]
fn a_new_ca_is_accepted_and_a_second_restore_still_knows_the_old_one() {
    let (mut guard, serial, first) = with_revocation();
    drop(guard.node.take());
    let scratch = &guard.scratch;
    std::fs::rename(scratch.path("pki"), scratch.path("old-pki")).unwrap();
    for line in ["init", "issue --role node --name 1"] {
        assert_eq!(scratch.run(&format!("pki {line} --dir pki")).code, 0);
    }
    assert_eq!(restore(scratch, "restore data --yes", "second").code, 0);
    let new = std::fs::read_to_string(scratch.path("pki/ca.pem")).unwrap();
    scratch.write("pki/ca.pem", &(new + &first));
    let refused = restore(scratch, "restore second --yes", "third");
    assert!(refused.code == 2 && refused.stderr.contains(&serial), "{refused:?}");

    // As an older release leaves the directory.
    std::fs::remove_file(scratch.path("data/revocations")).unwrap();
    let unchecked = restore(scratch, "restore data --yes", "third");
    assert!(unchecked.code == 0 && unchecked.stderr.contains("could not check revocations"), "{unchecked:?}");
}
