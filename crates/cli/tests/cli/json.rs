//! JSON answers of commands that need no cluster. They have the names that `docs/json.md` promises, and contain no
//! secret.

use crate::guard::{Guard, tls, write_node};
use crate::support::Scratch;
use crate::validator::{CHAIN, Validator, write_key, write_signer};
use serde_json::Value;

/// Runs a command and reads its only line.
fn answer(scratch: &Scratch, line: &str) -> Value {
    let ended = scratch.run(&format!("{line} --output json"));
    assert_eq!((ended.code, ended.stdout.matches('\n').count()), (0, 1), "{line}: {ended:?}");
    assert!(!ended.stdout.contains("PRIVATE KEY"), "{line}: {ended:?}");
    serde_json::from_str(&ended.stdout).unwrap()
}

fn names(value: &Value) -> Vec<&str> {
    let mut names: Vec<&str> = value.as_object().unwrap().keys().map(String::as_str).collect();
    names.sort_unstable();
    names
}

#[test]
fn a_wrong_command_line_is_told_in_json_too() {
    let scratch = Scratch::new();
    for line in ["key show --output json", "cluster statu --output json", "explain IL-9999 --output=json"] {
        let ended = scratch.run(line);
        assert_eq!((ended.code, ended.stdout.as_str()), (2, ""), "{line}: {ended:?}");
        let error: Value = serde_json::from_str(ended.stderr.lines().last().unwrap()).unwrap();
        assert_eq!(error["code"], "IL-0005", "{line}: {ended:?}");
        assert!(!error["message"].as_str().unwrap().contains("Usage"), "{line}: {ended:?}");
    }
}

#[test]
fn pages_are_in_the_program() {
    let scratch = Scratch::new();
    let list = answer(&scratch, "explain");
    let kinds = |kind: &str| list.as_array().unwrap().iter().filter(|page| page["kind"] == kind).count();
    assert!(kinds("error") > 60 && kinds("alert") > 20 && kinds("rule") > 20, "{list}");
    let page = answer(&scratch, "explain noleader");
    assert_eq!((&page["name"], &page["kind"]), (&"InterlockNoLeader".into(), &"alert".into()));
    let shown = scratch.run("explain il-0046").stdout;
    assert!(shown.starts_with("IL-0046: ") && !shown.contains("##"), "{shown}");
}

#[test]
fn the_version_is_alone_on_stdout_and_the_commit_on_stderr() {
    let scratch = Scratch::new();
    let (short, long) = (scratch.run("-V"), scratch.run("--version"));
    // Bug: scripts that read the version of `--version` got the commit, too.
    for told in [&short, &long] {
        assert_eq!(told.stdout, format!("interlock {}\n", env!("CARGO_PKG_VERSION")));
    }
    assert_eq!(short.stderr, "");
    assert!(long.stderr.contains("commit") && long.stderr.lines().count() == 1, "{long:?}");
}

#[test]
fn certificates_answer_with_their_files_and_numbers() {
    let scratch = Scratch::new();
    let authority = answer(&scratch, "pki init --dir pki");
    let all = [
        "certificate",
        "expires_at",
        "fingerprint",
        "key",
        "keys",
        "made",
        "owner",
        "replaced",
        "revoked",
        "serial",
    ];
    assert_eq!(names(&authority), all);
    assert_eq!((&authority["certificate"], &authority["owner"]), (&"pki/ca.pem".into(), &Value::Null));
    let first = answer(&scratch, "pki issue --dir pki --role signer --name alpha");
    assert_eq!((names(&first), &first["key"]), (all.to_vec(), &"pki/signer-alpha.key".into()));
    assert_eq!(first["owner"], "alpha.signer.interlock");

    let renew = "pki renew --dir pki --role signer --name alpha";
    let idle = answer(&scratch, &format!("{renew} --within-days 5"));
    assert_eq!((&idle["made"], &idle["serial"]), (&false.into(), &first["serial"]));
    let second = answer(&scratch, renew);
    assert_ne!(second["serial"], first["serial"]);
    let replaced = second["replaced"].as_str().unwrap();
    assert!(scratch.path(replaced).exists() && replaced.contains(first["serial"].as_str().unwrap()));

    let revoke = "pki revoke --dir pki --role signer --name alpha";
    let revoked = answer(&scratch, revoke);
    assert_eq!(names(&revoked), ["already", "in_force", "list", "revoked"]);
    assert_eq!((revoked["revoked"].as_array().unwrap().len(), &revoked["list"]), (2, &"pki/ca.pem".into()));
    let again = answer(&scratch, revoke);
    assert_eq!((&again["revoked"], &again["already"]), (&Value::Array(Vec::new()), &revoked["revoked"]));
}

#[test]
fn a_format_answers_with_the_cluster_and_a_setup_with_every_share() {
    let scratch = Scratch::new();
    scratch.run("pki init --dir pki");
    scratch.run("pki issue --dir pki --role node --name 1");
    write_node(&scratch, "node", 1, "data", &[1]);
    let formatted = answer(&scratch, "node format --config node.toml");
    assert_eq!(names(&formatted), ["cluster_id", "data_dir", "joins", "node_id"]);
    assert_eq!((formatted["cluster_id"].as_str().unwrap().len(), &formatted["node_id"]), (32, &1.into()));

    let setup = answer(&scratch, "setup --dir made --guard 1=127.0.0.1 --signer alpha");
    assert_eq!(names(&setup), ["authority", "cluster_id", "nodes", "shares"]);
    let shares = setup["shares"].as_array().unwrap();
    assert_eq!(shares.len(), 4, "{setup}");
    for share in shares {
        assert_eq!(names(share), ["configuration", "directory", "owner"]);
        let directory = scratch.path(share["directory"].as_str().unwrap());
        assert!(directory.join(share["configuration"].as_str().unwrap()).exists(), "{share}");
    }
}

/// The steps of `docs/operating/keys.md` for one more key on running signers.
#[test]
fn an_enrolment_answers_with_the_keys_that_were_new() {
    let guard = Guard::start();
    let scratch = &guard.scratch;
    let enrol = |name: &str, file: &str, seed| {
        let public = write_key(scratch, file, seed);
        let add = format!("key add --name {name} --chain-id {CHAIN} --public-key {public} --signer alpha");
        guard.json(&format!("{add} --at-height 7"));
        let enrolled = answer(scratch, "signer enroll --config alpha.toml");
        let [key] = enrolled.as_array().unwrap().as_slice() else { panic!("{enrolled}") };
        assert_eq!(names(key), ["approved", "cluster_id", "floor_height", "key", "key_name"]);
        assert_eq!((&key["key"], &key["floor_height"]), (&name.into(), &7.into()));
    };
    write_signer(scratch, "alpha", &guard.guards(), &Validator::bind());
    enrol("val", "key.json", 1);
    let one_more = format!(
        "[[key]]\nname = \"cosmos\"\nchain_id = \"{CHAIN}\"\nkey_file = \"cosmos.json\"\n\
         [[key.node]]\nname = \"other\"\naddress = \"tcp://127.0.0.1:9\"\n"
    );
    let config = std::fs::read_to_string(scratch.path("alpha.toml")).unwrap();
    scratch.write("alpha.toml", &(config + &one_more));
    enrol("cosmos", "cosmos.json", 2);
}

#[test]
fn an_agents_times_are_the_same_for_people_and_programs() {
    let scratch = Scratch::new();
    scratch.run("pki init --dir pki");
    scratch.run("pki issue --dir pki --role signer --name alpha");
    std::fs::create_dir(scratch.path("state")).unwrap();
    let head = format!("key = \"val\"\ncluster_id = \"{}\"\nstate_dir = \"state\"\n", "0".repeat(32));
    let guard = "[[guard]]\nid = 1\naddress = \"127.0.0.1:9\"\n";
    let run = "mode = \"run\"\n[lease]\nttl_ms = 15000\n[process]\ncommand = [\"true\"]\n";
    scratch.write("agent.toml", &(head + run + &tls("signer-alpha") + guard));
    let times = answer(&scratch, "agent check --config agent.toml");
    let table = scratch.run("agent check --config agent.toml").stdout;
    assert_eq!((&times["key"], &times["ttl_ms"]), (&"val".into(), &15_000.into()));
    for name in ["renew_every_ms", "demote_after_ms", "fence_after_ms", "kill_margin_ms", "ttl_ms"] {
        assert!(table.contains(&format!("{} ms", times[name])), "{name}: {times}\n{table}");
    }
}
