//! Keys of every protocol, their settings, and their imports and exports: runs each command on a healthy guard cluster.

use crate::guard::{Guard, Running, guard_section, tls, write_node};
use crate::support::Ended;
use serde_json::json;
use std::process::Command;

const KEY: &str = "jLkUSWVMpJ9OaiVN3Dr9TXmN8Pf0QHPmpKiS5kRb5TA=";

fn cometbft(name: &str, claim: &str) -> String {
    let key = format!("--chain-id chain-1 --public-key {KEY} --signer alpha {claim}");
    format!("key add --config operator.toml --name {name} {key}")
}

fn ethereum(claim: &str) -> String {
    let (root, key) = ("4b".repeat(32), "0a".repeat(48));
    let key = format!("--protocol ethereum --genesis-validators-root 0x{root} --public-key 0x{key}");
    format!("key add --config operator.toml --name eth {key} --signer alpha {claim}")
}

fn done(guard: &Guard, line: &str) -> String {
    let ended = guard.scratch.run(line);
    assert_eq!(ended.code, 0, "{line}: {ended:?}");
    ended.stdout
}

#[test]
fn a_key_of_every_protocol_needs_its_claim() {
    let guard = Guard::start();
    for line in [
        cometbft("val", ""),
        cometbft("val", "--at-level 3"),
        cometbft("val", "--at-height 3 --never-signed"),
        ethereum(""),
        ethereum("--at-slot 10"),
        ethereum("--at-epochs 3/4"),
    ] {
        guard.refused(&line, 2, "IL-0006");
    }
    guard.refused(&ethereum("--at-slot 10 --at-epochs 4"), 2, "IL-0005");
    assert_eq!(guard.json("key list"), json!([]), "nothing was added");

    done(&guard, &cometbft("val", "--at-height 7 --max-jump 50 --lock-rule off"));
    done(&guard, &ethereum("--at-slot 300 --at-epochs 9/10"));
    let generic = "--public-key 0102 --signer alpha --chain-id net";
    done(
        &guard,
        &format!("key add --config operator.toml --name baker --protocol tezos {generic} --at-level 5"),
    );
    let other = format!("--name other --protocol generic {generic}-1 --at-position 4/2");
    done(&guard, &format!("key add --config operator.toml {other}"));
    let fresh = format!("--name fresh --protocol generic {generic}2 --never-signed");
    done(&guard, &format!("key add --config operator.toml {}", fresh.replace("net2", "net-2")));

    let val = guard.json("key show val");
    assert_eq!((&val["reach_height"], &val["max_jump_heights"]), (&json!(7), &json!(50)));
    assert_eq!((&val["lock_rule"], &val["window_heights"]), (&json!(false), &json!(0)));
    let eth = guard.json("key show eth");
    assert_eq!(eth["chain_id"], "4b".repeat(32));
    let marks = json!([
        {"position": "block slot 300", "at": {"slot": 300}, "payload": null},
        {
            "position": "attestation source epoch 9 target epoch 10", "payload": null,
            "at": {"source_epoch": 9, "target_epoch": 10},
        },
    ]);
    assert_eq!((&eth["marks"], &eth["reach_height"]), (&marks, &json!(320)));
    assert_eq!(guard.json("key show baker")["floor_height"], 5);
    let (position, at) = (format!("position 4/2/{}", u64::MAX), json!({"numbers": [4, 2, u64::MAX]}));
    assert_eq!(
        guard.json("key show other")["marks"],
        json!([{"position": position, "at": at, "payload": null}])
    );
    assert_eq!(guard.json("key show fresh")["marks"], json!([]));

    // An export says from which state it is, because a restore checks how old it is.
    let export = |name: &str, signed: &str| {
        let line = done(&guard, &format!("key export {name} --config operator.toml"));
        let dated = format!(",\"state\":\"active\",\"cluster_id\":\"{}\",\"log_index\":", guard.cluster_id);
        let index = line.strip_prefix(&format!("{{\"name\":\"{name}\",{signed}{dated}")).expect(&line);
        assert!(index.trim_end().trim_end_matches('}').parse::<u64>().is_ok(), "{line}");
    };
    export("val", "\"protocol\":\"cometbft\",\"at_height\":7");
    export("eth", "\"protocol\":\"ethereum\",\"at_slot\":\"300\",\"at_epochs\":\"9/10\"");
    export("baker", "\"protocol\":\"tezos\",\"at_level\":5");
    guard.refused("key export eth --form cometbft --config operator.toml", 2, "IL-0006");
}

#[test]
fn policy_and_rules_and_signers() {
    let guard = Guard::start();
    done(&guard, &cometbft("val", "--at-height 7"));
    let windows = "key policy val --window-heights 4 --reason w --config operator.toml";
    guard.refused("cluster raise-rules --config viewer.toml", 1, "IL-0044");
    for line in ["cluster raise-rules", "cluster raise-rules --newest"] {
        assert_eq!(guard.json(line), json!({"rules": interlock_core::book::RULES_NEWEST, "already": true}));
    }
    done(&guard, windows);
    let key = guard.json("key show val");
    assert_eq!((&key["window_heights"], &key["max_jump_heights"]), (&json!(4), &json!(10_000)));
    assert_eq!(key["version"], 2);
    done(&guard, "key policy val --max-jump 20 --lock-rule off --reason w --config operator.toml");
    let key = guard.json("key show val");
    assert_eq!((&key["window_heights"], &key["max_jump_heights"]), (&json!(4), &json!(20)), "kept");
    guard.refused("key policy val --reason nothing --config operator.toml", 2, "IL-0005");
    let message =
        guard.refused("key policy val --max-jump 0 --reason r --config operator.toml", 1, "IL-0040");
    assert!(message.contains("R33 PolicySound"), "{message}");

    done(&guard, "key signers val --signer beta --signer alpha --reason swap --config operator.toml");
    assert_eq!(guard.json("key show val")["signers"], json!(["beta", "alpha"]));
    let twice = "key signers val --signer beta --signer beta --reason r --config operator.toml";
    assert!(guard.refused(twice, 1, "IL-0040").contains("R32 SignersSound"));
    done(&guard, "key signers val --add delta --remove beta --reason moved --config operator.toml");
    assert_eq!(guard.json("key show val")["signers"], json!(["alpha", "delta"]));
    guard.refused("key signers val --remove beta --reason moved --config operator.toml", 2, "IL-0005");
    shared_keys(&guard);
}

/// One command adds all keys of a validator client, even if they need several calls. One file exports them.
fn shared_keys(guard: &Guard) {
    const KEYS: usize = 1_200;
    let network = format!("--genesis-validators-root 0x{}", "4b".repeat(32));
    let public_key = |number: usize| format!("0xa5{number:014x}{}", "0".repeat(80));
    let public_keys: Vec<String> = (0..KEYS).map(public_key).collect();
    guard.scratch.write("keys.json", &json!(public_keys).to_string());
    let add = format!("key add-all {network} --public-keys keys.json --signer alpha --signer beta");
    guard.refused(&format!("{add} --never-signed --config operator.toml"), 2, "IL-0006");
    let add = format!("{add} --epoch 1000");
    let attested = json!({"source_epoch": "5", "target_epoch": "1010"});
    let history = json!({
        "metadata": {"interchange_format_version": "5", "genesis_validators_root": format!("0x{}", "4b".repeat(32))},
        "data": [{"pubkey": public_keys[7], "signed_blocks": [], "signed_attestations": [attested]}],
    });
    guard.scratch.write("history.json", &history.to_string());
    let message =
        guard.refused(&format!("{add} --eip3076 history.json --config operator.toml"), 2, "IL-0006");
    assert!(message.contains("missing for 1199 of 1200 keys"), "{message}");
    let add = format!("{add} --eip3076 history.json --never-signed");
    assert_eq!(guard.json(&add), json!({"keys": KEYS, "changed": KEYS, "already": 0, "refused": []}));
    assert_eq!(guard.json(&add), json!({"keys": KEYS, "changed": 0, "already": KEYS, "refused": []}));
    assert_eq!(guard.json(&format!("key show {}", public_keys[7]))["name"], "eth-a500000000000007");
    guard.refused(&format!("key show {} --config operator.toml", public_key(KEYS)), 1, "IL-0043");
    // The keys exist already, but one signed elsewhere since then. The command must report this signing history.
    guard.scratch.write("history.json", &history.to_string().replace("1010", "1020"));
    let message = guard.refused(&format!("{add} --config operator.toml"), 1, "IL-0250");
    assert!(message.contains("run `interlock key import-all`"), "{message}");
    let mainnet = "key add-all --network mainnet --public-keys keys.json --signer alpha --never-signed";
    let message = guard.refused(&format!("{mainnet} --epoch 13000000 --config operator.toml"), 2, "IL-0005");
    assert!(message.contains("the network is in epoch"), "{message}");
    let key =
        guard.json("key list").as_array().unwrap().iter().find(|key| key["protocol"] == "ethereum").cloned();
    let key = key.unwrap();
    assert_eq!(
        (&key["shared"], &key["max_jump_heights"], &key["holder"]),
        (&json!(true), &json!(262_144), &json!(null))
    );

    let export = format!("key export-all {network} --config operator.toml");
    guard.refused(&export, 1, "IL-0046");
    let frozen = guard.json(&format!("key freeze-all {network} --reason moving"));
    assert_eq!((&frozen["changed"], &frozen["refused"]), (&json!(KEYS), &json!([])));
    let exported = done(guard, &export);
    assert_eq!(exported.matches("\"target_epoch\": \"999\"").count(), KEYS - 1);
    assert_eq!(exported.matches("\"target_epoch\": \"1010\"").count(), 1);
    guard.scratch.write("exported.json", &exported.replace("\"999\"", "\"1001\""));
    let import = format!("key import-all {network} --eip3076 exported.json --reason back");
    let imported = guard.json(&import);
    assert_eq!((&imported["changed"], &imported["already"]), (&json!(KEYS - 1), &json!(1)));
    let unfreeze =
        |why: &str| guard.json(&format!("key unfreeze-all {network} --frozen-for {why} --reason back"));
    assert_eq!(unfreeze("alarm")["keys"], 0, "frozen for another reason");
    // For one key, the file has no newer signing history. The operator has not said that it signed nothing elsewhere.
    let back = format!("key unfreeze-all {network} --frozen-for moving --reason back");
    let message = guard.refused(&format!("{back} --config operator.toml"), 1, "IL-0250");
    assert!(
        message.contains("1 keys stay frozen") && message.contains("--signed-nothing-elsewhere"),
        "{message}"
    );
    assert!(message.contains("1200 keys: 1199 unfrozen"), "{message}");
    assert_eq!(guard.json(&format!("{back} --signed-nothing-elsewhere"))["changed"], 1);

    // A file of another client may lack keys.
    let mut other: serde_json::Value = serde_json::from_str(&exported).unwrap();
    other["data"].as_array_mut().unwrap().remove(0);
    guard.scratch.write("exported.json", &other.to_string());
    let imported = guard.json(&import);
    assert_eq!(imported["keys"], KEYS - 1);
    assert_eq!(imported["not_in_file"].as_array().unwrap().len(), 1);
}

/// Bug: quarantined keys counted as frozen. After an operator lifted the quarantine, they could sign here and in the
/// next client.
#[test]
fn quarantined_keys_are_frozen_before_they_are_given_away() {
    let mut guard = Guard::start();
    let keys = ["a5", "b5"].map(|digits| format!("0x{}", digits.repeat(48)));
    guard.scratch.write("keys.json", &json!(keys).to_string());
    guard.json("key add-all --network mainnet --public-keys keys.json --signer alpha --never-signed");
    guard.json("backup save --out backup");
    drop(guard.node.take());
    guard.clients = write_node(&guard.scratch, "restored", 1, "data-restored", &[1]);
    let restore = "backup restore backup --config restored.toml --reason disaster --bump-heights 100";
    done(&guard, restore);
    guard.scratch.write("operator.toml", &(tls("operator-ops") + &guard_section(&guard.clients)));
    guard.node = Some(Running::start(&guard.scratch, "node start --config restored.toml", "restored.log"));
    guard.wait_for_leader();

    let export_all = "key export-all --network mainnet --config operator.toml";
    let export = "key export eth-a5a5a5a5a5a5a5a5 --form eip3076 --config operator.toml";
    assert!(guard.refused(export_all, 1, "IL-0046").contains("2 of 2 keys are not frozen"));
    assert!(guard.refused(export, 1, "IL-0046").contains("is quarantined"));
    let freeze = "key freeze-all --network mainnet --reason moving";
    assert_eq!(guard.json(freeze)["changed"], 2);
    assert_eq!(guard.json(freeze)["already"], 2);
    let again =
        done(&guard, "key freeze eth-a5a5a5a5a5a5a5a5 --reason other --config operator.toml --output json");
    assert!(again.contains("\"already\":true"), "the first reason stays: {again}");
    done(&guard, export_all);
    done(&guard, export);
    let lift = "key lift-quarantine eth-a5a5a5a5a5a5a5a5 --attestation fenced --config operator.toml";
    done(&guard, &format!("{lift} {}", guard.lost_signers()));
    assert_eq!(guard.json("key show eth-a5a5a5a5a5a5a5a5")["state"], "frozen");
}

/// A key that was frozen for another reason stays frozen, even if that reason ends with the same word.
#[test]
fn unfreeze_all_starts_only_what_was_frozen_for_exactly_this_reason() {
    let guard = Guard::start();
    let network = format!("--genesis-validators-root 0x{}", "4b".repeat(32));
    let keys = ["a5", "b5"].map(|digits| format!("0x{}", digits.repeat(48)));
    guard.scratch.write("keys.json", &json!(keys).to_string());
    let add = "key add-all --public-keys keys.json --signer alpha --never-signed --epoch 1000";
    assert_eq!(guard.json(&format!("{add} {network}"))["changed"], 2);
    let name = guard.json("key list")[0]["name"].as_str().unwrap().to_owned();
    done(&guard, &format!("key freeze {name} --reason double-sign-while-moving --config operator.toml"));
    assert_eq!(guard.json(&format!("key freeze-all {network} --reason moving"))["already"], 1);
    let unfreeze = "key unfreeze-all --frozen-for moving --reason back --signed-nothing-elsewhere";
    let unfrozen = guard.json(&format!("{unfreeze} {network}"));
    assert_eq!(
        (&unfrozen["keys"], &guard.json(&format!("key show {name}"))["state"]),
        (&json!(1), &json!("frozen"))
    );
}

#[test]
fn imports_only_raise_and_a_jump_is_confirmed() {
    let guard = Guard::start();
    let scratch = &guard.scratch;
    done(&guard, &cometbft("val", "--at-height 7"));
    let import = "key import val --reason moved --config operator.toml";
    scratch.write("comet.json", r#"{"height":"36","round":1,"step":2,"signature":"N8==","signbytes":"76"}"#);
    guard.refused(&format!("{import} --tmkms-state comet.json"), 2, "IL-0007");
    guard.refused(&format!("{import} --cometbft-state nothing.json"), 2, "IL-0007");
    guard.refused(import, 2, "IL-0006");
    guard.refused(&format!("{import} --cometbft-state comet.json --at-height 3"), 2, "IL-0006");
    done(&guard, &format!("{import} --cometbft-state comet.json"));
    let key = guard.json("key show val");
    assert_eq!(key["approved"], json!({"height": 36, "round": 1, "step": "prevote"}));
    scratch.write("tmkms.json", r#"{"height":"36","round":"1","step":2,"block_id":null}"#);
    done(&guard, &format!("{import} --tmkms-state tmkms.json"));
    let raised = guard.json("key show val");
    assert_eq!(raised["approved"], json!({"height": 36, "round": 1, "step": "precommit"}));
    assert_eq!(raised["floor_height"], 37, "tmkms may have signed more than its file says");
    done(&guard, &format!("{import} --at-height 3"));
    assert_eq!(guard.json("key show val"), raised, "what is lower changes nothing");

    let far = format!("{import} --at-height 99999999");
    assert!(guard.refused(&far, 1, "IL-0040").contains("R13 JumpBounded"));
    done(&guard, &format!("{far} --confirm-jump"));
    assert_eq!(guard.json("key show val")["reach_height"], 99_999_999);
    let export = "key export val --form tmkms --config operator.toml";
    let refused = guard.refused(export, 1, "IL-0046");
    assert!(refused.contains("freeze the key first"), "another signer would start from it: {refused}");
    done(&guard, "key freeze val --reason leaving --config operator.toml");
    let file = done(&guard, export);
    let expected = json!({"height": "99999999", "round": "2147483647", "step": 2, "block_id": null});
    assert_eq!(serde_json::from_str::<serde_json::Value>(&file).unwrap(), expected);
}

/// Bug: the state of one cosigner counted as the state of the key, although this cosigner had been down for days.
#[test]
fn state_files_of_other_signers_are_recognized() {
    let guard = Guard::start();
    let scratch = &guard.scratch;
    let horcrux = |height| format!(r#"{{"height":"{height}","round":"0","step":3,"nonce_public":null}}"#);
    scratch.write("behind.json", &horcrux(50));
    scratch.write("newest.json", &horcrux(60));
    scratch.write("tmkms.json", r#"{"height":"70","round":"0","step":1,"block_id":null}"#);
    scratch.write("anyone.json", r#"{"height":"70","round":"0","step":1}"#);
    scratch.write("never.json", r#"{"height":"0","round":0,"step":0}"#);

    let uncertain = guard.refused(&cometbft("val", "--state anyone.json"), 2, "IL-0007");
    assert!(uncertain.contains("--tmkms-state"), "{uncertain}");
    assert!(guard.refused(&cometbft("val", "--state never.json"), 2, "IL-0006").contains("--never-signed"));
    let vote = interlock_privval::Vote { msg_type: 2, height: 90, ..Default::default() };
    let sign_bytes = hex::encode(interlock_privval::vote_sign_bytes("provider-4", &vote));
    scratch.write(
        "other.json",
        &format!(r#"{{"height":"90","round":"0","step":3,"signbytes":"{sign_bytes}"}}"#),
    );
    let other = guard.refused(&cometbft("val", "--state newest.json --state other.json"), 2, "IL-0007");
    assert!(other.contains(r#"other.json: its last signature is for chain "provider-4""#), "{other}");
    assert_eq!(guard.json("key list"), json!([]), "nothing was added");
    let ended = scratch.run(&cometbft("val", "--state newest.json --state behind.json"));
    assert_eq!(ended.code, 0, "{ended:?}");
    for part in ["newest.json: state of Horcrux, last signature at height 60", "so height 61 is excluded"] {
        assert!(ended.stderr.contains(part), "{ended:?}");
    }
    assert_eq!(guard.json("key show val")["floor_height"], 61);

    let import = "key import val --reason moved --config operator.toml --state";
    guard.refused(&format!("{import} anyone.json"), 2, "IL-0007");
    for import in [import, &import.replace("--state", "--cometbft-state")] {
        assert!(guard.refused(&format!("{import} other.json"), 2, "IL-0007").contains("provider-4"));
    }
    done(&guard, &format!("{import} tmkms.json"));
    let key = guard.json("key show val");
    assert_eq!(key["approved"], json!({"height": 70, "round": 0, "step": "prevote"}));
    assert_eq!(key["floor_height"], 71);
}

#[test]
fn the_interchange_of_an_ethereum_client_comes_in_and_goes_out() {
    let guard = Guard::start();
    let scratch = &guard.scratch;
    done(&guard, &ethereum("--at-slot 300 --at-epochs 9/10"));
    let file = |root: &str, key: &str| {
        let attestation = json!({"source_epoch": "11", "target_epoch": "12"});
        json!({
            "metadata": {"interchange_format_version": "5", "genesis_validators_root": format!("0x{}", root.repeat(32))},
            "data": [{
                "pubkey": format!("0x{}", key.repeat(48)),
                "signed_blocks": [{"slot": "299"}],
                "signed_attestations": [attestation],
            }],
        })
        .to_string()
    };
    let import = "key import eth --reason moved --config operator.toml --eip3076";
    for (name, root, key) in [("other-network", "4c", "0a"), ("other-key", "4b", "0b")] {
        scratch.write(name, &file(root, key));
        guard.refused(&format!("{import} {name}"), 2, "IL-0007");
    }
    scratch.write("history", &file("4b", "0a"));
    done(&guard, &format!("{import} history"));
    let marks = json!([
        {"position": "block slot 300", "at": {"slot": 300}, "payload": null},
        {
            "position": "attestation source epoch 11 target epoch 12", "payload": null,
            "at": {"source_epoch": 11, "target_epoch": 12},
        },
    ]);
    assert_eq!(guard.json("key show eth")["marks"], marks, "maxima of both");
    let export = "key export eth --form eip3076 --config operator.toml";
    guard.refused(export, 1, "IL-0046");
    done(&guard, "key freeze eth --reason leaving --config operator.toml");
    let exported = done(&guard, export);
    let exported: serde_json::Value = serde_json::from_str(&exported).unwrap();
    let data = &exported["data"][0];
    assert_eq!(data["pubkey"], format!("0x{}", "0a".repeat(48)));
    assert_eq!(data["signed_blocks"], json!([{"slot": "300"}]));
    assert_eq!(data["signed_attestations"], json!([{"source_epoch": "11", "target_epoch": "12"}]));
    let before = guard.json("key show eth");
    scratch.write("again", &exported.to_string());
    done(&guard, &format!("{import} again"));
    assert_eq!(guard.json("key show eth"), before, "what we say is covered already");
}

/// Runs a command on a terminal, as a person does. If it asks a question, the answer is no.
pub(crate) fn answered_no(guard: &Guard, line: &str) -> Ended {
    guard.scratch.run_with(line, |command| {
        let mut terminal = Command::new("sh");
        terminal.args(["-c", "echo n | script --quiet --return --command \"$*\" /dev/null", "sh"]);
        terminal.arg(command.get_program()).args(command.get_args());
        terminal.current_dir(command.get_current_dir().unwrap()).env("NO_COLOR", "1");
        *command = terminal;
    })
}

/// Runs a command that must ask for a confirmation, and does not get it.
pub(crate) fn declined(guard: &Guard, line: &str) -> String {
    let ended = answered_no(guard, line);
    assert!(ended.code == 2 && ended.stdout.contains("error IL-0150: "), "{line}: {ended:?}");
    ended.stdout
}

#[test]
fn a_retired_key_is_known_for_ever() {
    let guard = Guard::start();
    let told = declined(&guard, &cometbft("val", "--at-height 7"));
    assert!(told.contains("not sign at height 7 or below") && told.contains("Continue? [y/N]"), "{told}");
    assert_eq!(guard.json("key list"), json!([]), "nothing was added");
    done(&guard, &cometbft("val", "--at-height 7"));
    declined(&guard, "key retire val --reason moved --config operator.toml");
    assert_eq!(guard.json("key show val")["state"], "active");
    done(&guard, "key retire val --reason moved --config operator.toml");
    let key = guard.json("key show val");
    assert_eq!(key["state"], "retired");
    assert!(key["state_reason"].as_str().unwrap().ends_with(": moved"), "{key}");
    for line in [
        "key unfreeze val --reason r --config operator.toml",
        "key lift-quarantine val --attestation r --config operator.toml",
        "key signers val --signer beta --reason r --config operator.toml",
        "key import val --at-height 9 --reason r --config operator.toml",
    ] {
        assert!(guard.refused(line, 1, "IL-0040").contains("R35 StateFits"), "{line}");
    }
    guard.refused(&cometbft("val", "--at-height 9"), 1, "IL-0040");
}

#[test]
fn only_operators_change_anything() {
    let guard = Guard::start();
    done(&guard, &cometbft("val", "--at-height 7"));
    let before = guard.json("key show val");
    for line in [
        "key policy val --max-jump 5 --reason r",
        "key signers val --signer beta --reason r",
        "key retire val --reason r",
        "key lift-quarantine val --attestation r",
        "key import val --at-height 9 --reason r",
        "cluster raise-rules",
        "backup save --out backup",
    ] {
        guard.refused(&format!("{line} --config viewer.toml"), 1, "IL-0044");
        guard.refused(&format!("{line} --config stranger.toml"), 1, "IL-0044");
    }
    assert_eq!(guard.json("key show val"), before);
    assert_eq!(done(&guard, "key export val --config viewer.toml").lines().count(), 1);
}
