//! Announcements of planned work, as an operator makes, sees and ends them.

use crate::guard::{Guard, Running};
use interlock_testkit::wait::until;
use serde_json::{Value, json};
use time::format_description::well_known::Rfc3339;

const ADD: &str = "key add --signer alpha --protocol generic --chain-id net --never-signed";

fn listed(guard: &Guard) -> Vec<Value> {
    let status = guard.scratch.run("status --config viewer.toml --output json").stdout;
    serde_json::from_str::<Value>(&status).unwrap()["announcements"].as_array().unwrap().clone()
}

#[test]
fn announced_work_is_seen_and_audited_and_outlasts_its_leader() {
    let mut guard = Guard::start();
    guard.json(&format!("{ADD} --name val --public-key 01"));
    let soon = (time::OffsetDateTime::now_utc() + time::Duration::hours(2)).format(&Rfc3339).unwrap();
    assert_eq!(guard.json("announce val --at-height 900 --reason upgrade"), json!({"changed": ["key val"]}));
    let again = guard.scratch.run("announce val --at-height 900 --reason upgrade --config operator.toml");
    assert!(again.stderr.contains("warning: no witness of val reads a node in `rpc_addresses`"), "{again:?}");
    guard.json(&format!("announce val --until {soon} --reason disk"));
    guard.json("failover --all-from alpha --reason kernel");

    let before = listed(&guard);
    let [halt, disk, maintenance] = &before[..] else { panic!("{before:?}") };
    assert_eq!(
        *halt,
        json!({"about": "key val", "reason": "upgrade", "duration_ms": 3_600_000, "height": 900, "until_ms": null})
    );
    assert!((7_000_000..=7_200_000).contains(&disk["duration_ms"].as_u64().unwrap()), "{disk}");
    assert_eq!(maintenance["about"], "signer alpha");
    let status = guard.scratch.run("status --config viewer.toml").stdout;
    assert!(status.contains("work on key val is announced from height 890 to 950"), "{status}");

    guard.node = None;
    guard.node = Some(Running::start(&guard.scratch, "node start --config node.toml", "node.log"));
    guard.wait_for_leader();
    until("the same announcements", || (listed(&guard) == before).then_some(()));

    guard.json("failover --allow alpha --reason done");
    guard.json("announce val --for 1s --reason disk");
    until("the end of the shortened work", || (listed(&guard) == before[..1]).then_some(()));
    assert_eq!(guard.json("announce val --end"), json!({"changed": ["key val"]}));
    assert_eq!(guard.json("announce val --end"), json!({"changed": []}));
    assert!(listed(&guard).is_empty());

    let events = guard.scratch.run("events --config viewer.toml").stdout;
    for event in [
        "announce work at height 900 for 3600 s (operator ops: upgrade)",
        "announce work on signer alpha for 3600 s (operator ops: maintenance)",
        "end the announced work for 1 s (automatic: disk)",
    ] {
        assert!(events.contains(event), "{event}: {events}");
    }
}

#[test]
fn a_wrong_announcement_changes_nothing() {
    let guard = Guard::start();
    guard.json(&format!("{ADD} --name val --public-key 01"));
    guard.json(&format!("{ADD} --name sol --public-key 02 --lease-ttl 8000"));
    // The last one replaces the first one, so it needs no room.
    for number in 0..=8 {
        guard.json(&format!("announce --all --reason {}", number % 8));
    }
    let before = listed(&guard);

    guard.refused("announce val --reason r --config viewer.toml", 1, "IL-0044");
    for (options, remedy) in [
        ("val typo", "unknown key typo"),
        ("--signer alpha --signer typo", "no key has this signer"),
        ("val --for 30", "from 1s to 7d"),
        ("val --for 0s", "from 1s to 7d"),
        ("val --for 8d", "from 1s to 7d"),
        ("val --until 18:00", "time zone"),
        ("val --until 2020-01-01T00:00:00Z", "next 7 days"),
        ("--signer alpha --at-height 5", "cannot be used with"),
        ("sol --at-height 5", "announce a time instead"),
        ("--all", "end one first"),
        ("--all --end", "none to end all"),
    ] {
        let ended = guard.scratch.run(&format!("announce {options} --reason r --config operator.toml"));
        assert!(matches!(ended.code, 1 | 2) && ended.stderr.contains(remedy), "{options}: {ended:?}");
    }
    assert_eq!(listed(&guard), before);
}
