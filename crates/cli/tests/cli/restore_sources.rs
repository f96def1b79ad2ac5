//! What the commands that restore a cluster make of their sources, and what they write into the new cluster.

use crate::backup::rpc;
use crate::guard::{Guard, Running, guard_section, tls, write_node};
use crate::support::Scratch;
use interlock_core::cometbft::CometbftClaim;
use interlock_core::command::AddKey;
use interlock_core::ethereum::EthereumClaim;
use interlock_core::{ChainIdentity, Claim, ClusterId, LogPosition, Policy, PublicKey, State, Verdict};
use interlock_disk::{RealDisk, RecordFile};
use interlock_node::{Backup, BackupOrigin};
use serde_json::{Value, json};

const OLD: ClusterId = ClusterId([1; 16]);
const SAVED_AT: u64 = 1_700_000_000;
const RESTORE: &str = "restore backup --config new.toml";

/// A key of the chain `chain-<name>` that signed up to this height.
fn comet(name: &str, height: u64) -> (&str, ChainIdentity, Claim) {
    let chain = ChainIdentity::Cometbft(format!("chain-{name}").parse().unwrap());
    (name, chain, Claim::Cometbft(CometbftClaim::floor(height)))
}

/// A directory with the file `backup`, and `new.toml` for a new node. Each key has the signers alpha and beta.
fn lost(keys: Vec<(&str, ChainIdentity, Claim)>, saved_at_unix_seconds: u64) -> (Scratch, State) {
    let mut state = State::genesis(OLD);
    for (log_index, (name, chain, claim)) in (11..).zip(keys) {
        let add = AddKey {
            name: name.parse().unwrap(),
            chain,
            public_key: PublicKey::new(&[7; 32]).unwrap(),
            signers: vec!["alpha".parse().unwrap(), "beta".parse().unwrap()],
            claim,
            policy: Policy::default(),
            removed_version: None,
            old_cluster: None,
        };
        let verdict = state.apply(LogPosition { log_index, item: 0 }, &add.into_command(OLD));
        assert!(!matches!(verdict, Verdict::Denied(_)), "{verdict:?}");
    }
    let (saved_by, program) = ("operator ops".to_owned(), "0.1.0".to_owned());
    let origin = BackupOrigin { node_id: 3, saved_at_unix_seconds, saved_by, program };
    let scratch = Scratch::new();
    std::fs::write(scratch.path("backup"), Backup::of(state.clone(), origin).encode()).unwrap();
    assert_eq!(scratch.run("pki init --dir pki").code, 0);
    assert_eq!(scratch.run("pki issue --dir pki --role node --name 1").code, 0);
    write_node(&scratch, "new", 1, "data-new", &[1]);
    (scratch, state)
}

fn answer(scratch: &Scratch, line: &str, exit: i32) -> Value {
    let ended = scratch.run(&format!("{line} --output json"));
    assert_eq!(ended.code, exit, "{line}: {ended:?}");
    serde_json::from_str(&ended.stdout).unwrap()
}

/// One field of each key, in the order of their names.
fn column(view: &Value, field: &str) -> Value {
    let mut keys: Vec<&Value> = view["keys"].as_array().unwrap().iter().collect();
    keys.sort_by_key(|key| key["key_name"].as_str());
    keys.into_iter().map(|key| key[field].clone()).collect()
}

#[test]
fn a_script_creates_a_cluster_only_with_a_reason_and_yes() {
    let (scratch, _) = lost(vec![comet("a", 7)], SAVED_AT);
    let covered = format!("{RESTORE} --chain-height chain-a=100");
    let asked = scratch.run(&format!("{covered} --reason flood"));
    assert!(asked.code == 2 && asked.stderr.contains("IL-0150"), "{asked:?}");
    assert!(asked.stderr.contains("All signers are stopped: alpha, beta"), "{asked:?}");
    let looked = answer(&scratch, &format!("{covered} --yes"), 0);
    assert!(looked["covered"] == true && looked["cluster_id"].is_null(), "{looked}");
    let from = json!({
        "kind": "backup", "cluster_id": OLD.to_string(), "log_index": 11, "saved_at_unix_seconds": SAVED_AT,
        "doubt": null,
    });
    assert_eq!(looked["from"], from);
    let long = scratch.run(&format!("{covered} --yes --reason {}", "x".repeat(300)));
    assert!(long.code == 2 && long.stderr.contains("IL-0005") && long.stdout.is_empty(), "{long:?}");
    assert!(!scratch.path("data-new").exists());

    let create = format!("{covered} --reason flood --yes");
    let made = scratch.run(&create);
    assert!(made.code == 0 && made.stdout.contains("interlock key lift-quarantine --all "), "{made:?}");
    let again = scratch.run(&create);
    assert!(
        again.code == 2 && again.stderr.contains("IL-0021") && !again.stdout.contains("Next steps"),
        "{again:?}"
    );
}

#[test]
fn the_new_cluster_has_the_floor_of_every_chain_and_can_be_restored_again() {
    let (scratch, _) = lost(vec![comet("a", 7), comet("b", 8)], SAVED_AT);
    let [(first, one), (second, other)] = [rpc("chain-a", 100, false), rpc("chain-b", 200, false)];
    let create = format!("{RESTORE} --comet-rpc {first} --comet-rpc {second} --reason flood --yes");
    let made = answer(&scratch, &create, 0);
    one.end();
    other.end();

    write_node(&scratch, "next", 1, "data-next", &[1]);
    scratch.write("data-new/doubt", "two nodes disagree\n");
    let survivor = "restore data-new --config next.toml";
    let found = answer(&scratch, survivor, 2);
    assert_eq!(column(&found, "known_position"), json!(["height 124", "height 224"]));
    assert_eq!(column(&found, "state"), json!(["quarantined", "quarantined"]));
    let from = &found["from"];
    assert!(from["kind"] == "survivor" && from["doubt"] == "two nodes disagree", "{from}");
    assert_eq!((&from["cluster_id"], &from["saved_at_unix_seconds"]), (&made["cluster_id"], &Value::Null));
    let table = scratch.run(survivor).stdout;
    assert!(table.contains("This data may be wrong") && table.contains("two nodes disagree"), "{table}");
}

#[test]
fn a_source_that_fails_ends_the_restore_although_another_covers_the_key() {
    let (scratch, _) = lost(vec![comet("a", 7)], SAVED_AT);
    let (url, node) = rpc("chain-a", 5_000, true);
    for (source, exit) in
        [(&*format!("--comet-rpc {url}"), 3), ("--watermark absent", 2), ("--claims absent", 2)]
    {
        let ended =
            scratch.run(&format!("{RESTORE} --chain-height chain-a=100 {source} --reason flood --yes"));
        assert_eq!(ended.code, exit, "{ended:?}");
    }
    node.end();
    assert!(!scratch.path("data-new").exists());
}

#[test]
fn no_command_trusts_a_clock_that_is_behind_the_backup() {
    let genesis_validators_root =
        interlock_messages::ethereum::Network::named("mainnet").unwrap().genesis_validators_root();
    let key = (
        "eth",
        ChainIdentity::Ethereum { genesis_validators_root },
        Claim::Ethereum(EthereumClaim::default()),
    );
    let (scratch, _) = lost(vec![key], SAVED_AT * 10);
    for line in [
        format!("{RESTORE} --yes --clock"),
        format!("backup {RESTORE} --clock"),
        format!("backup {RESTORE} --bump-heights 5"),
    ] {
        let ended = scratch.run(&format!("{line} --reason flood"));
        assert!(ended.code == 2 && ended.stderr.contains("set the clock"), "{line}: {ended:?}");
    }
    assert!(!scratch.path("data-new").exists());
}

/// Watermarks of older releases do not name their signer.
#[test]
fn one_watermark_under_two_names_is_not_that_of_two_signers() {
    let (scratch, state) = lost(vec![comet("a", 7)], SAVED_AT);
    let (key, _) = state.keys().next().unwrap();
    for (name, height) in [("one", 30), ("two", 40)] {
        // The cluster, the key and the floor, in CBOR.
        let record = [&[0x83, 0x50][..], &OLD.0, &[0x58, 0x20], &key.0, &[0x18, height]].concat();
        RecordFile::create(&RealDisk, &scratch.path(name), 1, &record, 1024).unwrap();
    }
    std::os::unix::fs::symlink("one", scratch.path("link")).unwrap();
    let twice = answer(&scratch, &format!("{RESTORE} --watermark ./one --watermark ./link"), 2);
    assert_eq!(column(&twice, "covered"), json!([false]));
    let both = answer(&scratch, &format!("{RESTORE} --watermark ./one --watermark ./two"), 0);
    assert_eq!(column(&both, "new_position"), json!(["height 40"]));
}

#[test]
fn a_backup_and_its_restore_show_each_value_in_its_place() {
    let (scratch, state) = lost(vec![comet("a", 7), comet("b", 8)], SAVED_AT);
    let expected = json!({
        "cluster_id": OLD.to_string(), "keys": 2, "log_index": 12, "rules": 1,
        "state_digest": state.digest().to_string(), "node_id": 3, "saved_at_unix_seconds": SAVED_AT,
        "saved_by": "operator ops", "program": "0.1.0", "members": null, "revocations": null,
        "event_pages": 0, "missing_event_pages": 0, "label_verified": true,
    });
    assert_eq!(answer(&scratch, "backup verify backup", 0), expected);

    let clients = write_node(&scratch, "new", 1, "data-new", &[1]);
    let heights = "--chain-height chain-a=100 --chain-height chain-b=200";
    let ended = scratch.run(&format!("backup {RESTORE} {heights} --reason flood --output json"));
    for part in
        ["key a: reached height 7, now 124; quarantined", "key b: reached height 8, now 224; quarantined"]
    {
        assert!(ended.stderr.contains(part), "{part}: {ended:?}");
    }
    let made: Value = serde_json::from_str(&ended.stdout).unwrap();
    assert_eq!(
        (column(&made, "reach_height_before"), column(&made, "reach_height")),
        (json!([7, 8]), json!([124, 224]))
    );
    assert_eq!(column(&made, "state_reason"), json!(["flood", "flood"]));

    // The new audit trail has no record that names the keys.
    assert_eq!(scratch.run("pki issue --dir pki --role operator --name ops").code, 0);
    scratch.write("operator.toml", &(tls("operator-ops") + &guard_section(&clients)));
    let node = Some(Running::start(&scratch, "node start --config new.toml", "node.log"));
    let guard = Guard { scratch, cluster_id: String::new(), clients, node };
    guard.wait_for_leader();
    assert_eq!(guard.json("cluster status")["cluster_id"], made["cluster_id"]);
    guard.json(&format!("key lift-quarantine b --attestation fenced {}", guard.lost_signers()));
    let report =
        answer(&guard.scratch, "audit report --from 2020-01-01 --to 2200-01-01 --config operator.toml", 5);
    let change = report["changes"].as_array().unwrap().last().unwrap();
    assert!(change["kind"] == "quarantine-lifted" && change["key_name"] == "b", "{report}");
}

#[test]
fn a_shell_reads_the_printed_option_for_any_chain_id() {
    for chain_id in ["-a", "a b;$(exit 7)'", "a\u{202e}b"] {
        let (name, _, claim) = comet("-val", 7);
        let (scratch, _) =
            lost(vec![(name, ChainIdentity::Cometbft(chain_id.parse().unwrap()), claim)], SAVED_AT);
        let view: Value =
            serde_json::from_str(&scratch.run(&format!("{RESTORE} --output json")).stdout).unwrap();
        let option = view["keys"][0]["missing"][1].as_str().unwrap().replace("HEIGHT", "100");
        let line = format!("\"$0\" {RESTORE} {option} --reason flood --yes");
        let mut shell = std::process::Command::new("bash");
        let ended =
            shell.args(["-c", &line, env!("CARGO_BIN_EXE_interlock")]).current_dir(scratch.path("")).output();
        assert!(ended.as_ref().unwrap().status.success(), "{line}: {ended:?}");
    }
}

/// Bug: the export of a key with the same name on another network raised the key permanently.
#[test]
fn an_export_of_another_cluster_is_checked_like_a_typed_height() {
    let (scratch, _) = lost(vec![comet("a", 7)], SAVED_AT);
    let export = json!({"name": "a", "protocol": "cometbft", "at_height": 900_000_000_000_u64, "state": "active",
        "cluster_id": "02".repeat(16), "log_index": 5});
    scratch.write("claims", &export.to_string());
    let made = answer(
        &scratch,
        &format!("{RESTORE} --chain-height chain-a=100 --claims claims --reason flood --yes"),
        0,
    );
    assert_eq!(column(&made, "new_position"), json!(["height 124"]));
    assert_eq!(column(&made, "unconfirmed_position"), json!(["height 900000000000"]));
}

#[test]
fn a_node_that_never_started_is_not_called_an_older_release() {
    let (scratch, _) = lost(Vec::new(), SAVED_AT);
    write_node(&scratch, "unused", 1, "data-unused", &[1]);
    assert_eq!(scratch.run("node format --config unused.toml").code, 0);
    let looked = scratch.run("restore data-unused --config new.toml");
    assert!(
        looked.stderr.contains("never started") && !looked.stderr.contains("older release"),
        "{looked:?}"
    );
}
