//! No text of an operator keeps a key from being frozen.

use crate::guard::Guard;
use crate::validator::{CHAIN, write_key};

fn add_key(guard: &Guard, name: &str, public_key: &str) {
    guard.json(&format!(
        "key add --name {name} --chain-id {CHAIN} --public-key {public_key} --signer alpha --never-signed"
    ));
}

#[test]
fn the_long_text_of_an_alert_stops_no_freeze_and_no_failover() {
    let guard = Guard::start();
    add_key(&guard, "val", &write_key(&guard.scratch, "key.json", 1));
    let run = |command: &str| {
        guard.scratch.run_with(&format!("{command} val --config operator.toml --reason"), |command| {
            command.arg("alert\n".repeat(100));
        })
    };

    let failover = run("failover");
    assert!(failover.stderr.contains("IL-0046"), "only a standby is missing: {failover:?}");
    assert_eq!(run("key freeze").code, 0);
    assert_eq!(run("key unfreeze").code, 2);

    let key = guard.json("key show val");
    let reason = key["state_reason"].as_str().unwrap();
    assert!(reason.starts_with("operator ops: alert alert") && reason.ends_with("..."), "{key}");
}
