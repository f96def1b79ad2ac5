//! `interlock doctor`: what it finds on a machine, and what it says about each part.

use crate::guard::{Guard, tls, write_node};
use crate::support::{Ended, Scratch};
use crate::validator::{CHAIN, Validator, write_key, write_signer};
use serde_json::Value;

/// The findings about one part, as result and check.
fn about(ended: &Ended, part: &str) -> Vec<(String, String)> {
    let findings: Value = serde_json::from_str(&ended.stdout).unwrap_or_else(|_| panic!("{ended:?}"));
    let text = |finding: &Value, field: &str| finding[field].as_str().unwrap().to_owned();
    let ours = findings.as_array().unwrap().iter().filter(|finding| finding["part"] == part);
    ours.map(|finding| (text(finding, "result"), text(finding, "check"))).collect()
}

fn good(checks: &[&str]) -> Vec<(String, String)> {
    checks.iter().map(|check| ("good".to_owned(), (*check).to_owned())).collect()
}

#[test]
fn every_part_of_a_machine_is_checked_as_a_start_would() {
    let mut guard = Guard::start();
    let scratch = &guard.scratch;
    let public = write_key(scratch, "key.json", 7);
    let add = format!("key add --config operator.toml --name val --chain-id {CHAIN} --public-key {public}");
    assert_eq!(scratch.run(&format!("{add} --signer alpha --at-height 7")).code, 0);
    write_signer(scratch, "alpha", &guard.guards(), &Validator::bind());
    let all = "doctor --node node.toml --signer alpha.toml --operator operator.toml --output json";

    // The signer is not enrolled.
    let fresh = scratch.run(all);
    assert!(fresh.code == 1 && fresh.stderr.contains("IL-0130"), "{fresh:?}");
    assert_eq!(about(&fresh, "node"), good(&["configuration", "data", "process"]));
    let mut of_operator = about(&fresh, "operator");
    of_operator.dedup();
    assert_eq!(of_operator[..2], good(&["configuration", "guard"]));
    assert_eq!(of_operator[2..], [("warning".to_owned(), "health".to_owned())], "the key has no holder");
    let wrong = about(&fresh, "signer").into_iter().filter(|(result, _)| result == "WRONG");
    assert_eq!(wrong.map(|(_, check)| check).collect::<Vec<_>>(), ["state-dir", "watermark"], "{fresh:?}");
    assert!(fresh.stdout.contains("\"page\":\"interlock explain IL-0030\""), "{fresh:?}");

    assert_eq!(scratch.run("signer enroll --config alpha.toml").code, 0);
    let enrolled = scratch.run(all);
    assert_eq!(enrolled.code, 0, "{enrolled:?}");
    assert!(
        about(&enrolled, "signer").contains(&("warning".to_owned(), "process".to_owned())),
        "{enrolled:?}"
    );

    // A stopped node: another process has its port, and its data directory belongs to another node.
    drop(guard.node.take());
    let scratch = &guard.scratch;
    let _other = std::net::TcpListener::bind(&guard.clients).unwrap();
    let stopped = scratch.run("doctor --node node.toml --operator operator.toml");
    assert!(stopped.code == 1 && stopped.stdout.contains("cannot listen"), "{stopped:?}");
    assert!(stopped.stdout.contains("page: interlock explain IL-0041"), "no guard node answers: {stopped:?}");
    assert_eq!(scratch.run("pki issue --dir pki --role node --name 2").code, 0);
    write_node(scratch, "second", 2, "data", &[1, 2, 3]);
    let foreign = scratch.run("doctor --node second.toml");
    assert!(foreign.code == 1 && foreign.stdout.contains("page: interlock explain IL-0022"), "{foreign:?}");
}

#[test]
fn the_parts_are_found_without_a_file() {
    let guard = Guard::start();
    let found = guard.scratch.run_with("doctor --output json --offline", |command| {
        command.env("INTERLOCK_CONFIG", guard.scratch.path("."));
    });
    // Other processes of this machine may be found, too.
    let findings: Value = serde_json::from_str(&found.stdout).unwrap();
    let is_good = |part: &str, check: &str, about: &str| {
        findings.as_array().unwrap().iter().any(|finding| {
            let is_it = finding["part"] == part && finding["check"] == check && finding["result"] == "good";
            is_it && finding["about"].as_str().unwrap().ends_with(about)
        })
    };
    let process = guard.node.as_ref().unwrap().id().to_string();
    assert!(is_good("node", "process", &process), "{findings}");
    assert!(is_good("operator", "configuration", "operator.toml"), "{findings}");
}

#[test]
fn a_configuration_that_no_start_takes_names_its_page() {
    let scratch = Scratch::new();
    scratch.write("node.toml", "node_id = 1\n");
    scratch.write("signer.toml", &format!("state_dir = \"state\"\nguard = []\n{}", tls("signer-alpha")));
    let found = scratch.run("doctor --node node.toml --signer signer.toml --agent gone.toml");
    assert_eq!(found.code, 1, "{found:?}");
    for part in ["IL-0002", "IL-0001", "it has no keys: it is for `interlock web3signer`"] {
        assert!(found.stdout.contains(part), "{part}: {found:?}");
    }
}

#[test]
fn status_fails_with_a_problem_and_never_skips_the_signer_of_this_machine() {
    let guard = Guard::start();
    let scratch = &guard.scratch;
    let status = || scratch.run("status --config viewer.toml");
    let without_keys = status();
    assert!(without_keys.code == 1 && !without_keys.stdout.contains("on this machine"), "{without_keys:?}");

    write_signer(scratch, "alpha", &guard.guards(), &Validator::bind());
    std::fs::rename(scratch.path("alpha.toml"), scratch.path("signer.toml")).unwrap();
    let stopped = status();
    assert!(stopped.stdout.contains("signer alpha on this machine: not connected\n"), "{stopped:?}");

    scratch.write("signer.toml", "broken");
    let broken = status();
    assert!(broken.code == 2 && broken.stderr.contains("signer.toml"), "{broken:?}");
}
