//! Damaged and missing events cost a backup only those events, and each command says so.

use crate::guard::{Guard, Running, guard_section, member, tls, write_member, write_node};
use interlock_core::Reason;
use interlock_core::events::{Act, Note, Stamp, to_bytes};
use interlock_node::Backup;
use serde_json::Value;
use std::time::SystemTime;

/// Returns the JSON and the notes.
fn succeed(guard: &Guard, line: &str) -> (Value, String) {
    let ended = guard.scratch.run(&format!("{line} --output json"));
    assert_eq!(ended.code, 0, "{line}: {ended:?}");
    (serde_json::from_str(&ended.stdout).unwrap(), ended.stderr)
}

fn damage(guard: &Guard, file: &str) {
    let mut bytes = std::fs::read(guard.scratch.path(file)).unwrap();
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    std::fs::write(guard.scratch.path(file), bytes).unwrap();
}

/// Writes the file `aged`: a backup of this cluster with three full pages.
fn save_aged(guard: &Guard) {
    guard.json("backup save --out young");
    let mut backup = Backup::decode(&std::fs::read(guard.scratch.path("young")).unwrap()).unwrap();
    let stamp = Stamp {
        unix_ms: SystemTime::UNIX_EPOCH.elapsed().unwrap().as_secs() * 1000,
        author: None,
        notes: vec![Note::Act(Act::Export, Reason::lossy(&"x".repeat(250))); 10],
    };
    let record = |log_index| backup.state.record(log_index, Some(&stamp), &[], &[]).full_pages;
    let pages: Vec<Vec<u8>> = (100..).flat_map(record).take(3).map(|page| to_bytes(&page)).collect();
    backup.label.state_digest = backup.state.digest();
    std::fs::write(guard.scratch.path("aged"), [backup.encode_head(0), pages.concat()].concat()).unwrap();
}

fn add_node(guard: &Guard, cluster_id: &str) -> Running {
    let scratch = &guard.scratch;
    let second = member(2);
    assert_eq!(scratch.run("pki issue --dir pki --role node --name 2").code, 0);
    write_member(scratch, "second", &second, "data-2", &[]);
    assert_eq!(
        scratch.run(&format!("node format --join --cluster-id {cluster_id} --config second.toml")).code,
        0
    );
    let node = Running::start(scratch, "node start --config second.toml", "second.log");
    guard.json(&format!("cluster add 2 --peer-address {} --client-address {}", second.peers, second.clients));
    node
}

#[test]
fn a_page_is_missing_only_if_no_copy_is_sound() {
    let mut guard = Guard::start();
    save_aged(&guard);
    drop(guard.node.take());
    let lacks_one_page = |(view, notes): (Value, String)| {
        assert!(view["event_pages"] == 2 && view["missing_event_pages"] == 1, "{view}");
        assert!(notes.contains("warning: 1 of 3 pages"), "{notes}");
    };
    damage(&guard, "aged");
    lacks_one_page(succeed(&guard, "backup verify aged"));

    guard.clients = write_node(&guard.scratch, "restored", 1, "data-1", &[1]);
    let (restored, notes) = succeed(&guard, "restore aged --config restored.toml --reason lost --yes");
    assert!(notes.contains("warning: 1 of 3 pages"), "{notes}");
    assert_eq!(guard.scratch.run("pki issue --dir pki --role backup --name daily").code, 0);
    for (file, owner) in [("operator.toml", "operator-ops"), ("job.toml", "backup-daily")] {
        guard.scratch.write(file, &(tls(owner) + &guard_section(&guard.clients)));
    }
    guard.node = Some(Running::start(&guard.scratch, "node start --config restored.toml", "node.log"));
    guard.wait_for_leader();
    let _second = add_node(&guard, restored["cluster_id"].as_str().unwrap());

    // Whichever node leads, it needs a page of the other one.
    damage(&guard, "data-1/events/00000000.events");
    damage(&guard, "data-2/events/00000002.events");
    lacks_one_page(succeed(&guard, "backup save --out saved --config job.toml"));
    interlock_testkit::wait::until("the event of the backup", || {
        guard.scratch.run("events --config operator.toml").stdout.contains("without 1 page(s)").then_some(())
    });
}

#[test]
fn a_backup_that_cannot_be_stored_does_not_count() {
    let guard = Guard::start();
    for (file, is_saved) in [("absent/backup", false), ("backup", true)] {
        let ended = guard.scratch.run(&format!("backup save --out {file} --config operator.toml"));
        let events = guard.scratch.run("events --config operator.toml").stdout;
        assert_eq!((ended.code == 0, events.contains("from guard node 1")), (is_saved, is_saved), "{events}");
    }
}
