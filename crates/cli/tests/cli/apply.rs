//! `interlock apply` with a real guard node.

use crate::guard::{Guard, guard_section, tls};
use crate::support::Scratch;

const FILE: &str =
    "[[key]]\nname = 'val'\nchain_id = 'c-1'\npublic_key = 'jLkUSWVMpJ9OaiVN3Dr9TXmN8Pf0QHPmpKiS5kRb5TA='\n";

#[test]
fn a_key_waits_for_its_history_and_then_follows_the_file() {
    let guard = Guard::start();
    let run = |line: &str| guard.scratch.run(&format!("{line} --config operator.toml"));
    guard.scratch.write("keys.toml", &format!("{FILE}signers = ['alpha']\nmax_jump = 50\n"));
    let waits = run("apply keys.toml");
    assert!(waits.code == 7 && waits.stdout.contains("key add --from keys.toml --name=val"), "{waits:?}");
    assert_eq!(guard.json("key list"), serde_json::json!([]));
    guard.refused("key add --from keys.toml --name val --config operator.toml", 2, "IL-0006");
    assert_eq!(run("key add --from keys.toml --name val --at-height 9 --max-jump 5").code, 2);
    guard.json("key add --from keys.toml --name val --at-height 9");
    assert_eq!(guard.json("apply keys.toml --check"), serde_json::json!([]));

    guard.json("key freeze val --reason test");
    guard.scratch.write("keys.toml", &format!("{FILE}signers = ['gamma', 'alpha']\n"));
    let before = guard.json("key show val")["version"].clone();
    let check = run("apply keys.toml --check");
    let plan = "update val\n    signers: alpha -> gamma, alpha\n    max_jump: 50 -> 10000\n";
    assert_eq!((check.code, check.stdout.as_str()), (7, plan));
    assert_eq!(guard.json("key show val")["version"], before);
    assert_eq!(guard.json("apply keys.toml")[0]["action"], "update");
    let after = guard.json("key show val");
    assert_eq!(after["signers"], serde_json::json!(["gamma", "alpha"]));
    assert_eq!((&after["state"], &after["floor_height"]), (&"frozen".into(), &9.into()));
    assert_eq!(guard.json("apply keys.toml"), serde_json::json!([]));

    guard.scratch.write("printed.toml", &run("apply --print").stdout);
    assert_eq!(guard.json("apply printed.toml --check"), serde_json::json!([]));
    guard.scratch.write("empty.toml", "");
    assert_eq!(run("apply empty.toml --check").code, 7);
    assert_eq!(guard.json("apply empty.toml")[0]["action"], "unlisted");
    assert_eq!(guard.json("key show val")["version"], after["version"]);
}

#[test]
fn a_keys_file_with_a_new_name_deletes_a_key_that_moved_and_names_the_files_that_stay() {
    let scratch = Scratch::new();
    let key = |name: &str, signer: &str| {
        let head = FILE.replace("val", name).replace("c-1", name);
        let node = format!("node = [{{ name = 'n', address = 'unix:///{name}' }}]");
        format!("{head}signers = ['{signer}']\n[key.on.{signer}]\nkey_file = 'k.json'\n{node}\n")
    };
    let apply = |rest: &str| scratch.run(&format!("apply {rest} --signer alpha --chain-dir chains"));
    std::fs::create_dir(scratch.path("chains")).unwrap();
    scratch.write("chains/manual.toml", "# by hand");
    scratch.write("41.toml", &["val", "moved", "other"].map(|name| key(name, "alpha")).concat());
    scratch.write("42.toml", &[key("val", "alpha"), key("moved", "beta"), key("manual", "beta")].concat());
    assert_eq!(apply("41.toml").code, 0);

    for (rest, code) in [("42.toml --check", 7), ("42.toml", 0)] {
        let ended = apply(rest);
        assert_eq!((ended.code, ended.stdout.as_str()), (code, "delete chains/moved.toml\n"));
        assert!(ended.stderr.contains("chains/other.toml stays"), "{ended:?}");
    }
    assert_eq!(scratch.names("chains"), ["manual.toml", "other.toml", "val.toml"]);
    assert_eq!(apply("42.toml --check").code, 0);

    // Only the signer's certificate tells the loss of its last key from a wrong name.
    scratch.write("43.toml", &key("val", "beta"));
    assert_eq!(apply("43.toml").code, 2);
    assert_eq!(scratch.run("pki init --dir pki").code, 0);
    assert_eq!(scratch.run("pki issue --dir pki --role signer --name alpha").code, 0);
    let sections = tls("signer-alpha") + &guard_section("127.0.0.1:1");
    scratch.write("signer.toml", &format!("state_dir = 'state'\nchain_dir = 'chains'\n{sections}"));

    scratch.write("44.toml", &[key("val", "alpha"), key("moved", "beta")].concat());
    let mistaken = scratch.run("apply 44.toml --signer beta --chain-dir chains");
    assert!(mistaken.code == 2 && mistaken.stderr.contains("of the signer alpha"), "{mistaken:?}");
    assert_eq!(scratch.names("chains"), ["manual.toml", "other.toml", "val.toml"]);
    assert_eq!(apply("43.toml").stdout, "delete chains/val.toml\n");
}

#[test]
fn a_host_without_a_key_gets_a_warning() {
    let scratch = Scratch::new();
    std::fs::create_dir(scratch.path("chains")).unwrap();
    let hosts = "[signer.alpha]\nhost = 'a.example'\n[signer.betta]\nhost = 'b.example'\n";
    let rest = "signers = ['alpha', 'beta']\nnode = { address = 'tcp://127.0.0.1:1' }\n";
    scratch.write("keys.toml", &format!("{hosts}{FILE}{rest}"));

    let ended = scratch.run("apply keys.toml --signer alpha --chain-dir chains");
    let warnings: Vec<&str> = ended.stderr.lines().filter(|line| line.contains("warning")).collect();
    assert!(ended.code == 0 && warnings.len() == 1, "{ended:?}");
    assert!(warnings[0].contains("keys.toml: line 3: no key has the signer betta"), "{ended:?}");
}
