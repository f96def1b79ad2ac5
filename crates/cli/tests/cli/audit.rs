//! The commands about the audit trail, from a running node and from its files.

use crate::guard::Guard;
use interlock_testkit::wait::until;
use std::io::{BufRead as _, BufReader};
use std::path::PathBuf;
use std::process::Stdio;
use std::time::Duration;

const PATIENCE: Duration = Duration::from_secs(60);

const KEYS: [&str; 2] =
    ["jLkUSWVMpJ9OaiVN3Dr9TXmN8Pf0QHPmpKiS5kRb5TA=", "7LkUSWVMpJ9OaiVN3Dr9TXmN8Pf0QHPmpKiS5kRb5TA="];

fn add(guard: &Guard, name: &str, key: &str) {
    let line = format!(
        "key add --config operator.toml --name {name} --chain-id chain-1 --public-key {key} --signer alpha \
         --at-height 7"
    );
    let added = guard.scratch.run(&line);
    assert_eq!(added.code, 0, "{added:?}");
}

fn with_two_keys(guard: Guard) -> Guard {
    add(&guard, "one", KEYS[0]);
    add(&guard, "two", KEYS[1]);
    let frozen = guard.scratch.run("key freeze one --reason drill --config operator.toml");
    assert_eq!(frozen.code, 0, "{frozen:?}");
    guard
}

/// The number of records before the first key. They set the rule version.
fn raises(guard: &Guard) -> usize {
    let records = lines(&guard.scratch.run("audit tail --config operator.toml --output json").stdout);
    records.iter().position(|record| record["summary"].as_str().unwrap().starts_with("add key")).unwrap()
}

fn lines(text: &str) -> Vec<serde_json::Value> {
    text.lines().map(|line| serde_json::from_str(line).unwrap()).collect()
}

#[test]
fn the_newest_records_of_all_keys_and_of_one() {
    let guard = with_two_keys(Guard::start());
    let all = guard.scratch.run("audit tail --config operator.toml --output json");
    assert!(all.code == 0 && all.stderr.contains("from node 1; its index: "), "{all:?}");
    let records = lines(&all.stdout).split_off(raises(&guard));
    let summaries: Vec<&str> = records.iter().map(|record| record["summary"].as_str().unwrap()).collect();
    assert!(summaries[0].starts_with("add key one: ") && summaries[1].starts_with("add key two: "));
    assert!(summaries[2].contains("drill"), "{summaries:?}");
    assert!(records[0]["applied_at_ms"].as_u64().unwrap() > 1_700_000_000_000, "{records:?}");
    let newest = guard.scratch.run("audit tail --config viewer.toml --limit 1 --output json");
    assert_eq!(lines(&newest.stdout), records[2..]);
    let two = guard.scratch.run("audit tail --config operator.toml --key two --output json");
    assert_eq!(lines(&two.stdout), records[1..2]);
    let id = records[1]["key_id"].as_str().unwrap();
    let by_id = guard.scratch.run(&format!("audit tail --config operator.toml --key {id} --output json"));
    assert_eq!(by_id.stdout, two.stdout);
    let table = guard.scratch.run("audit tail --config operator.toml");
    assert!(
        table.stdout.starts_with("PLACE") && table.stdout.lines().count() == raises(&guard) + 4,
        "{table:?}"
    );
    guard.refused("audit tail --config operator.toml --key nobody", 1, "IL-0043");
    guard.refused("audit tail --config operator.toml --node 9", 1, "IL-0046");
    guard.refused("audit tail --config stranger.toml", 1, "IL-0044");
}

#[test]
fn events_warn_of_a_start_beyond_the_log() {
    let guard = Guard::start();
    for (index, is_beyond) in [(1, false), (999_999, true)] {
        let ended = guard.scratch.run(&format!("events --config viewer.toml --since-index {index}"));
        assert_eq!((ended.code, ended.stderr.contains("after a restore")), (0, is_beyond), "{ended:?}");
    }
}

#[test]
fn a_follower_sees_what_comes_after() {
    let guard = Guard::start();
    add(&guard, "one", KEYS[0]);
    let mut follow = guard.scratch.command("audit tail --config operator.toml --follow --output json");
    let mut child = follow.stdout(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap();
    let mut output = BufReader::new(child.stdout.take().unwrap()).lines().skip(raises(&guard));
    let first = output.next().unwrap().unwrap();
    add(&guard, "two", KEYS[1]);
    let second = output.next().unwrap().unwrap();
    child.kill().unwrap();
    child.wait().unwrap();
    assert!(first.contains("add key one") && second.contains("add key two"), "{first}\n{second}");
}

#[test]
fn the_chain_is_checked_from_a_node_and_from_its_files() {
    let mut guard = with_two_keys(Guard::start());
    let count = raises(&guard) + 3;
    let view = guard.json("audit verify");
    assert!(view["holds"] == true && view["records"] == count && view["gap_count"] == 0, "{view}");
    assert_eq!(view["node"], 1);
    let exported = guard.scratch.run("audit export --config operator.toml");
    assert_eq!((exported.code, exported.stdout.lines().count()), (0, count), "{exported:?}");
    assert_eq!(lines(&exported.stdout)[count - 1]["chain"], view["chain"]);
    let running = guard.scratch.run("audit verify --data-dir data");
    assert!(running.code == 0 && running.stdout.contains(&format!("{count} records")), "{running:?}");
    assert_eq!(guard.node.take().unwrap().end(), 0);
    let offline = guard.scratch.run("audit export --data-dir data");
    assert_eq!(offline.stdout, exported.stdout);

    let segment = segment(&guard);
    let whole = std::fs::read(&segment).unwrap();
    let length = |at: usize| 8 + u32::from_le_bytes(whole[at..at + 4].try_into().unwrap()) as usize;
    let second = 64 + length(64);
    let without_second = [&whole[..second], &whole[second + length(second)..]].concat();
    std::fs::write(&segment, without_second).unwrap();
    let broken = guard.scratch.run("audit verify --data-dir data --output json");
    assert!(broken.code == 5 && broken.stderr.contains("error IL-0060: "), "{broken:?}");
    let view: serde_json::Value = serde_json::from_str(&broken.stdout).unwrap();
    assert!(view["holds"] == false && view["records"] == count - 1, "{view}");
}

fn segment(guard: &Guard) -> PathBuf {
    let names = guard.scratch.names("data/audit");
    let [segment] = &names.iter().filter(|name| name.ends_with(".audit")).collect::<Vec<_>>()[..] else {
        panic!("one segment: {names:?}")
    };
    guard.scratch.path("data/audit").join(segment)
}

#[test]
fn a_directory_that_is_no_nodes_has_no_trail() {
    let guard = Guard::start();
    std::fs::create_dir(guard.scratch.path("empty")).unwrap();
    for (command, directory) in [("verify", "empty"), ("export", "nowhere")] {
        guard.refused(&format!("audit {command} --data-dir {directory}"), 2, "IL-0061");
    }
}

const REPORT: &str = "report --from 2020-01-01 --to 2200-01-01";

#[test]
fn a_long_trail_is_read_to_its_end_and_early_damage_is_reported() {
    let mut guard = Guard::start();
    // Each raise of the rule version is one record.
    let before = u64::from(interlock_core::book::RULES_NEWEST - 1);
    let keys: String = (0..1_010).map(|number| format!("0xa5{number:04x}{:090}\n", 0)).collect();
    guard.scratch.write("keys", &keys);
    guard.json("key add-all --network mainnet --public-keys keys --never-signed --signer alpha");
    for source in ["--config operator.toml", "--data-dir data"] {
        let run = |command: &str| guard.scratch.run(&format!("audit {command} {source}")).stdout;
        // The node writes its audit trail after it has answered.
        until(&format!("all records with {source}"), || {
            let report = run("verify --output json");
            if lines(&report)[0]["records"] == before + 1_010 { Ok(()) } else { Err(report) }
        });
        assert_eq!(run("export").lines().count() as u64, before + 1_010, "{source}");
        let report = &lines(&run(&format!("{REPORT} --output json")))[0];
        let added = report["changes"].as_array().unwrap().iter().filter(|it| it["kind"] == "added");
        assert_eq!(added.count(), 1_010, "{source}");
    }

    // The oldest segment is unreadable. Only the first of the two pages meets it.
    assert_eq!(guard.node.take().unwrap().end(), 0);
    let oldest = segment(&guard);
    let log_index: u64 = oldest.file_stem().unwrap().to_str().unwrap().parse().unwrap();
    std::fs::rename(&oldest, oldest.with_file_name(format!("{:020}.audit", log_index + 1))).unwrap();
    std::fs::write(&oldest, [7; 100]).unwrap();
    // The report reads the event trail, which is whole.
    for command in ["verify", "export"] {
        let ended = guard.scratch.run(&format!("audit {command} --data-dir data"));
        assert!(ended.code == 5 && ended.stderr.contains("do not read"), "{command}: {}", ended.stderr);
    }
}

#[test]
fn no_command_passes_over_a_damaged_record() {
    let mut guard = with_two_keys(Guard::start());
    assert_eq!(guard.node.take().unwrap().end(), 0);
    let segment = segment(&guard);
    let whole = std::fs::read(&segment).unwrap();
    let next = |at: usize| at + 8 + u32::from_le_bytes(whole[at..at + 4].try_into().unwrap()) as usize;
    let second = next(64);
    let mut damaged = whole;
    damaged[second + 20] ^= 1;
    std::fs::write(&segment, damaged).unwrap();
    for command in ["verify", "export"] {
        let ended = guard.scratch.run(&format!("audit {command} --data-dir data"));
        assert!(ended.code == 5 && ended.stderr.contains("error IL-0060: "), "{command}: {ended:?}");
    }
}

#[test]
fn a_follower_of_one_key_sees_each_of_its_records_once() {
    let guard = with_two_keys(Guard::start());
    let mut follow =
        guard.scratch.command("audit tail --config operator.toml --key one --limit 1 --follow --output json");
    let mut child = follow.stdout(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap();
    let output = BufReader::new(child.stdout.take().unwrap()).lines();
    let (sender, records) = std::sync::mpsc::channel();
    std::thread::spawn(move || output.map_while(Result::ok).try_for_each(|line| sender.send(line)));
    let mut seen = vec![records.recv_timeout(PATIENCE)];
    for (verb, reason) in [("unfreeze", "thawed"), ("retire", "ended")] {
        for key in ["two", "one"] {
            guard.scratch.run(&format!("key {verb} {key} --reason {reason}-{key} --config operator.toml"));
        }
        seen.push(records.recv_timeout(PATIENCE));
    }
    child.kill().unwrap();
    child.wait().unwrap();
    for (record, reason) in seen.into_iter().zip(["drill", "thawed-one", "ended-one"]) {
        assert!(record.as_ref().unwrap().contains(reason), "{reason}: {record:?}");
    }
}
