//! Refused commands of operators and signers on a healthy guard cluster. A refusal must change nothing.

use crate::backup::rpc;
use crate::guard::{Guard, Running, guard_section, tls};
use crate::validator::write_key;

const KEY: &str = "jLkUSWVMpJ9OaiVN3Dr9TXmN8Pf0QHPmpKiS5kRb5TA=";

fn add(name: &str, key: &str) -> String {
    format!(
        "key add --config operator.toml --name {name} --chain-id chain-1 --public-key {key} --signer alpha \
         --signer beta --at-height 7"
    )
}

#[test]
fn the_life_of_a_key() {
    let guard = Guard::start();
    let added = guard.scratch.run(&add("val", KEY));
    assert!(added.code == 0 && added.stdout.trim().len() == 64, "{added:?}");
    let again = guard.scratch.run(&add("val", KEY));
    assert!(again.code == 0 && again.stdout == added.stdout, "the same again is done already: {again:?}");

    let mut key = guard.json("key show val");
    assert_eq!(key["key_id"], added.stdout.trim());
    assert_eq!((&key["public_key"], &key["floor_height"]), (&KEY.into(), &7.into()));
    assert_eq!(key["signers"], serde_json::json!(["alpha", "beta"]));
    assert!(key["holder"].is_null() && key["approved"].is_null(), "{key}");
    assert!(key["plan"].take().is_string() && key["ranking"].take().is_array(), "only `key show` has them");
    assert_eq!(guard.json("key list"), serde_json::json!([key]));

    let frozen = guard.json("key freeze val --reason drill");
    let expected = serde_json::json!({
        "key": "val", "key_name": "val", "key_id": key["key_id"], "already": false, "version": 2,
    });
    assert_eq!(frozen, expected, "programs hear of each change in one form");
    assert_eq!(guard.json("key show val")["state"], "frozen");
    let again = guard.json("key freeze val --reason maintenance");
    assert_eq!((&again["already"], &again["version"]), (&true.into(), &2.into()));
    let reason = guard.json("key show val")["state_reason"].to_string();
    assert!(
        reason.contains("drill"),
        "whoever unfreezes after maintenance must see why it was frozen: {reason}"
    );
    let failover = "failover val --to alpha --force --reason r --config operator.toml";
    let message = guard.refused(failover, 1, "IL-0040");
    assert!(
        message.contains("R3 KeyActive") && message.contains("frozen") && message.contains("drill"),
        "{message}"
    );
    assert_eq!(guard.scratch.run("key unfreeze val --reason over --config operator.toml").code, 0);
    let unfrozen = guard.json("key show val");
    assert_eq!((&unfrozen["state"], &unfrozen["epoch"]), (&"active".into(), &key["epoch"]));
}

#[test]
fn refusals_name_the_rule_and_change_nothing() {
    let guard = Guard::start();
    assert_eq!(guard.scratch.run(&add("val", KEY)).code, 0);
    let before = guard.json("key show val");
    let other_key = "7LkUSWVMpJ9OaiVN3Dr9TXmN8Pf0QHPmpKiS5kRb5TA=";
    let message = guard.refused(&add("val", other_key), 1, "IL-0040");
    assert!(message.contains("R31 NameFree"), "{message}");
    let message = guard.refused(&add("other", KEY), 1, "IL-0040");
    assert!(message.contains("R30 KeyNew"), "{message}");
    guard.refused("key show nobody --config operator.toml", 1, "IL-0043");
    guard.refused("key freeze nobody --reason r --config operator.toml", 1, "IL-0043");
    guard.refused("failover nobody --reason r --config operator.toml", 1, "IL-0043");
    let message =
        guard.refused("failover val --to gamma --force --reason r --config operator.toml", 1, "IL-0046");
    assert!(message.contains("gamma"), "{message}");
    assert_eq!(guard.json("key show val"), before);
}

#[test]
fn roles_are_kept_apart() {
    let guard = Guard::start();
    assert_eq!(guard.scratch.run(&add("val", KEY)).code, 0);
    let before = guard.json("key show val");
    assert_eq!(guard.scratch.run("key show val --config viewer.toml").code, 0);
    guard.refused("key freeze val --reason r --config viewer.toml", 1, "IL-0044");
    guard.refused(&add("second", KEY).replace("operator.toml", "viewer.toml"), 1, "IL-0044");
    guard.refused("failover val --reason r --config viewer.toml", 1, "IL-0044");
    guard.refused("key freeze val --reason r --config stranger.toml", 1, "IL-0044");
    assert_eq!(guard.json("key show val"), before);
}

/// No command lowers a height. So a key with a mistyped height must be removed and added again.
#[test]
fn a_mistyped_height_has_a_way_out_while_nothing_was_approved() {
    let guard = Guard::start();
    let public = write_key(&guard.scratch, "key.json", 1);
    let mistyped = format!("{} --at-height 1797895000", add_without_claim(&public));
    let remove = "key remove val --reason typing --config operator.toml";
    // The height of a chain node shows the mistake. Without a terminal for a confirmation, the command fails.
    for (chain, exit, code, part) in
        [("chain-1", 2, "IL-0150", "is at height 1797"), ("chain-2", 2, "IL-0005", "chain-2")]
    {
        let (url, node) = rpc(chain, 1797, false);
        let error = guard.refused(&format!("{mistyped} --comet-rpc {url}"), exit, code);
        assert!(error.contains(part), "{error}");
        node.end();
    }
    assert_eq!(guard.scratch.run(&mistyped).code, 0);
    write_signer(&guard, "signer.toml", "alpha", "chain-1", "key.json");
    assert_eq!(guard.scratch.run("signer enroll --config signer.toml").code, 0);
    guard.refused("signer enroll --again --config signer.toml", 2, "IL-0031");
    let removed = guard.scratch.run(remove);
    assert!(removed.code == 0 && removed.stderr.contains("signer enroll --again"), "{removed:?}");
    guard.refused("key show val --config operator.toml", 1, "IL-0043");
    let (url, node) = rpc("chain-1", 9000, false);
    let add = format!("{} --at-height 1797 --comet-rpc {url}", add_without_claim(&public));
    let added = guard.scratch.run(&add);
    node.end();
    assert!(added.code == 0 && added.stderr.contains("the chain is at height 9000"), "{added:?}");
    let again = guard.scratch.run("signer enroll --again --config signer.toml");
    assert!(again.code == 0 && again.stderr.contains("floor height 1797,"), "{again:?}");
    assert_eq!(guard.json("key show val")["reach_height"], 1797);
}

/// The home directory of a CometBFT node that signed at height 40 with the key of `key.json`, and then stopped.
fn write_home(guard: &Guard, state: &str) {
    for directory in ["home/config", "home/data"] {
        std::fs::create_dir_all(guard.scratch.path(directory)).unwrap();
    }
    guard.scratch.write("home/config/config.toml", "");
    guard.scratch.write("home/config/genesis.json", r#"{"chain_id":"chain-1"}"#);
    guard.scratch.write("home/data/priv_validator_state.json", state);
}

#[test]
fn a_validator_comes_under_guard_as_a_whole() {
    let guard = Guard::start();
    let public = write_key(&guard.scratch, "key.json", 1);
    write_home(&guard, r#"{"height":"0","round":0,"step":0}"#);
    std::fs::rename(
        guard.scratch.path("key.json"),
        guard.scratch.path("home/config/priv_validator_key.json"),
    )
    .unwrap();
    let add = "key add --config operator.toml --name val --signer alpha --validator";
    // CometBFT writes this state if it starts after its key was moved.
    for line in ["key read-validator --home home", &format!("{add} home")] {
        let error = guard.refused(line, 2, "IL-0006");
        assert!(error.contains("--never-signed"), "{error}");
    }
    assert_eq!(guard.scratch.run("key read-validator --home home --never-signed").code, 0);
    guard.refused(&format!("{} --at-height 0", add_without_claim(&public)), 2, "IL-0006");
    write_home(&guard, r#"{"height":"40","round":0,"step":3}"#);
    let read = guard.scratch.run("key read-validator --home home");
    assert_eq!(read.code, 0, "{read:?}");
    guard.scratch.write("validator.json", &read.stdout);
    let other = guard.refused(&format!("{add} validator.json --chain-id chain-2"), 2, "IL-0005");
    assert!(other.contains("chain-1"), "{other}");
    let added = guard.scratch.run(&format!("{add} validator.json"));
    assert!(
        added.code == 0 && added.stderr.contains("it continues after height 40 round 0 precommit"),
        "{added:?}"
    );
    let key = guard.json("key show val");
    assert_eq!((&key["public_key"], &key["reach_height"]), (&public.into(), &40.into()));
    assert_eq!(key["approved"], serde_json::json!({"height": 40, "round": 0, "step": "precommit"}));
    assert_eq!(guard.scratch.run(&format!("{add} home")).stdout, added.stdout, "the same again");
}

fn add_without_claim(public: &str) -> String {
    format!(
        "key add --config operator.toml --name val --chain-id chain-1 --signer alpha --public-key {public}"
    )
}

fn write_signer(guard: &Guard, file: &str, signer: &str, chain_id: &str, key_file: &str) {
    let head = format!("state_dir = \"state-{signer}\"\n{}", tls(&format!("signer-{signer}")));
    let key = format!("[[key]]\nname = \"val\"\nchain_id = \"{chain_id}\"\nkey_file = \"{key_file}\"\n");
    let node = "[[key.node]]\nname = \"n\"\naddress = \"tcp://127.0.0.1:9\"\n";
    guard.scratch.write(file, &(head + &guard_section(&guard.clients) + &key + node));
}

#[test]
fn a_signer_is_enrolled_once_and_runs_once() {
    let guard = Guard::start();
    let public = write_key(&guard.scratch, "key.json", 1);
    write_signer(&guard, "signer.toml", "alpha", "chain-1", "key.json");
    guard.refused("signer start --config signer.toml", 5, "IL-0030");
    assert_eq!(guard.scratch.run(&add("val", &public)).code, 0);
    assert_eq!(guard.scratch.run("signer enroll --config signer.toml").code, 0);
    guard.refused("signer enroll --config signer.toml", 2, "IL-0031");

    let signer = Running::start(&guard.scratch, "signer start --config signer.toml", "signer.log");
    guard.wait_for_signer("alpha");
    guard.refused("signer start --config signer.toml", 5, "IL-0023");
    guard.refused("signer enroll --config signer.toml", 5, "IL-0023");
    let typing_error = "key signers val --signer alpha --signer gama --reason r --config operator.toml";
    let warned = guard.scratch.run(typing_error).stderr;
    assert!(warned.contains("knows no signer gama") && warned.contains("without beta"), "{warned}");
    assert_eq!(signer.end(), 0);

    // The chain restarts with another ID. The key file is still the right one.
    write_signer(&guard, "signer.toml", "alpha", "chain-2", "key.json");
    for verb in ["start", "enroll"] {
        let error = guard.refused(&format!("signer {verb} --config signer.toml"), 2, "IL-0033");
        assert!(
            ["chain-1", "chain-2", "A chain with a new chain id"].iter().all(|part| error.contains(part))
        );
    }
}

#[test]
fn paths_in_a_configuration_start_where_it_lies() {
    let guard = Guard::start();
    let public = write_key(&guard.scratch, "key.json", 1);
    assert_eq!(guard.scratch.run(&add("val", &public)).code, 0);
    write_signer(&guard, "signer.toml", "alpha", "chain-1", "key.json");
    std::fs::create_dir(guard.scratch.path("etc")).unwrap();
    for name in ["signer.toml", "operator.toml", "node.toml"] {
        let text = std::fs::read_to_string(guard.scratch.path(name)).unwrap();
        let text = text.replace("\"pki/", "\"../pki/").replace("\"key.json", "\"../key.json");
        guard.scratch.write(&format!("etc/{name}"), &text);
    }
    let enrolled = guard.scratch.run("signer enroll --config etc/signer.toml");
    assert_eq!(enrolled.code, 0, "{enrolled:?}");
    assert!(guard.scratch.path("etc/state-alpha").is_dir());
    assert_eq!(guard.scratch.run("key list --config etc/operator.toml").code, 0);
    assert_eq!(guard.scratch.run("node format --config etc/node.toml").code, 0);
    assert!(guard.scratch.path("etc/data").is_dir());
}

#[test]
fn what_does_not_belong_together_is_not_enrolled() {
    let guard = Guard::start();
    let public = write_key(&guard.scratch, "key.json", 1);
    write_key(&guard.scratch, "other.json", 2);
    write_signer(&guard, "unknown.toml", "alpha", "chain-1", "key.json");
    guard.refused("signer enroll --config unknown.toml", 1, "IL-0040");
    assert_eq!(guard.scratch.run(&add("val", &public)).code, 0);
    write_signer(&guard, "wrong-chain.toml", "alpha", "chain-2", "key.json");
    write_signer(&guard, "wrong-key.toml", "alpha", "chain-1", "other.json");
    write_signer(&guard, "not-registered.toml", "gamma", "chain-1", "key.json");
    let message = guard.refused("signer enroll --config wrong-chain.toml", 2, "IL-0033");
    assert!(message.contains("chain-1") && message.contains("chain-2"), "{message}");
    let message = guard.refused("signer enroll --config wrong-key.toml", 2, "IL-0095");
    assert!(message.contains(&public) && message.contains("other.json"), "{message}");
    let message = guard.refused("signer enroll --config not-registered.toml", 1, "IL-0040");
    assert!(message.contains("gamma"), "{message}");
    for state in ["state-alpha", "state-gamma"] {
        let left: Vec<_> = guard.scratch.names(state).into_iter().filter(|name| name != "lock").collect();
        assert_eq!(left, [""; 0], "{state} holds no watermark");
    }
}

impl Guard {
    fn wait_for_signer(&self, name: &str) {
        let deadline = std::time::Instant::now() + std::time::Duration::from_secs(30);
        loop {
            let status = self.json("cluster status");
            if status["signers"].as_array().unwrap().iter().any(|signer| signer["signer"] == name) {
                return;
            }
            assert!(std::time::Instant::now() < deadline, "{status}");
        }
    }
}
