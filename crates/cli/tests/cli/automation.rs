//! Pauses of automatic failover, and identity leases, as an operator sets and sees them.

use crate::guard::Guard;
use serde_json::json;

fn done(guard: &Guard, line: &str) -> (String, String) {
    let ended = guard.scratch.run(line);
    assert_eq!(ended.code, 0, "{line}: {ended:?}");
    (ended.stdout, ended.stderr)
}

fn add(name: &str, rest: &str) -> String {
    format!("key add --config operator.toml --name {name} --signer alpha {rest}")
}

#[test]
fn a_pause_is_set_seen_and_lifted() {
    let guard = Guard::start();
    done(&guard, &add("val", "--protocol generic --public-key 0102 --chain-id net --never-signed"));
    let pause = "automation pause val --reason works --config operator.toml";
    done(&guard, pause);
    let (_, again) = done(&guard, pause);
    assert!(again.contains("already"), "{again}");
    let key = guard.json("key show val");
    assert!(key["automation_paused"].as_str().unwrap().contains("works"), "{key}");
    assert_eq!(key["automation_paused_for_all"], json!(null));
    assert_eq!(guard.json("cluster status")["automation"], json!({"paused": null, "in_maintenance": []}));
    let (list, _) = done(&guard, "key list --config viewer.toml");
    assert!(list.contains("automatic failover is paused"), "{list}");

    done(&guard, "automation pause --all --reason flood --config operator.toml");
    let (status, _) = done(&guard, "cluster status --config viewer.toml");
    assert!(
        status.contains("automatic failover is paused for all keys") && status.contains("flood"),
        "{status}"
    );
    let (shown, _) = done(&guard, "key show val --config viewer.toml");
    assert!(shown.contains("flood") && shown.contains("works"), "both pauses: {shown}");
    let (_, resumed) = done(&guard, "automation resume val --reason done --config operator.toml");
    assert!(resumed.contains("stays paused for all keys") && resumed.contains("flood"), "{resumed}");
    assert_eq!(guard.json("key show val")["automation_paused"], json!(null));
    assert!(guard.json("key show val")["automation_paused_for_all"].is_string());
    done(&guard, "automation resume --all --reason done --config operator.toml");
    assert_eq!(guard.json("cluster status")["automation"], json!({"paused": null, "in_maintenance": []}));

    guard.refused("automation pause --all --reason r --config viewer.toml", 1, "IL-0044");
    guard.refused("automation pause nobody --reason r --config operator.toml", 1, "IL-0043");
    for subject in ["", "val --all"] {
        let line = format!("automation pause {subject} --reason r --config operator.toml");
        assert_eq!(guard.scratch.run(&line).code, 2, "{line}");
    }
}

#[test]
fn an_identity_lease_is_a_setting_of_a_generic_key() {
    let guard = Guard::start();
    let key = "--protocol generic --public-key 0102 --chain-id sol --never-signed";
    let refused = guard.refused(&add("sol", &format!("{key} --lease-ttl 10")), 1, "IL-0040");
    assert!(refused.contains("R33 PolicySound"), "{refused}");
    done(&guard, &add("sol", &format!("{key} --lease-ttl 8000")));
    assert_eq!(guard.json("key show sol")["lease_ttl_ms"], 8000);
    done(&guard, "key policy sol --max-jump 7 --reason r --config operator.toml");
    assert_eq!(guard.json("key show sol")["lease_ttl_ms"], 8000, "what is not given stays");
    done(&guard, "key policy sol --lease-ttl 9000 --reason r --config operator.toml");
    assert_eq!(guard.json("key show sol")["lease_ttl_ms"], 9000);
    let of_whom = guard.scratch.run("failover sol --fenced unplugged --reason r --config operator.toml");
    assert!(of_whom.code == 2 && of_whom.stderr.contains("--holder"), "{of_whom:?}");
    let of_alpha = "failover sol --holder alpha --fenced unplugged --reason r --config operator.toml";
    let refused = guard.refused(of_alpha, 1, "IL-0046");
    assert!(refused.contains("no signer holds the lease of sol, not alpha"), "{refused}");
}
