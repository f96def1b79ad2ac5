//! Commands that connect to no other process, such as `config check`, `plan`, `completions` and `man`.

use crate::guard::{tls, write_node};
use crate::support::{Scratch, golden};
use crate::validator::write_key;
use std::os::unix::fs::PermissionsExt as _;

fn scratch() -> Scratch {
    let scratch = Scratch::new();
    assert_eq!(scratch.run("pki init --dir pki").code, 0);
    for (role, name) in
        [("node", "1"), ("node", "2"), ("signer", "alpha"), ("operator", "ops"), ("viewer", "eyes")]
    {
        assert_eq!(scratch.run(&format!("pki issue --dir pki --role {role} --name {name}")).code, 0);
    }
    scratch
}

fn guard() -> &'static str {
    "[[guard]]\nid = 1\naddress = \"127.0.0.1:9\"\n"
}

fn signer(owner: &str) -> String {
    let key = "[[key]]\nname = \"val\"\nchain_id = \"c\"\nkey_file = \"key.json\"\n";
    let node = "[[key.node]]\nname = \"n\"\naddress = \"tcp://127.0.0.1:9\"\n";
    format!("state_dir = \"state\"\n{}{}{key}{node}", tls(owner), guard())
}

#[test]
fn good_configurations_are_summed_up_and_nothing_is_touched() {
    let scratch = scratch();
    write_node(&scratch, "node", 1, "data", &[1, 2, 3]);
    scratch.write("signer.toml", &signer("signer-alpha"));
    write_key(&scratch, "key.json", 7);
    scratch.write("operator.toml", &format!("{}{}", tls("operator-ops"), guard()));
    scratch.write("viewer.toml", &format!("{}{}", tls("viewer-eyes"), guard()));
    let before = scratch.names(".");
    let line =
        "config check --node node.toml --signer signer.toml --operator operator.toml --operator viewer.toml";
    golden("config-check.txt", &scratch.transcript(&[line, &format!("{line} --output json")]));
    // The variable names a configuration file, or a directory with a file for each program.
    let at = |place: &str| {
        scratch.run_with("signer doctor --offline", |command| {
            command.env("INTERLOCK_CONFIG", place);
        })
    };
    assert_eq!(at("signer.toml").code, 1, "it was read, and the signer is not enrolled");
    assert_eq!(at(".").code, 1);
    assert!(at("gone").stderr.contains("cannot read the configuration gone"));
    assert_eq!(scratch.names("."), before);
}

/// Bug: the check signed in to network key stores, although it says that it connects to no other machine.
#[test]
fn a_check_does_not_contact_key_stores() {
    let scratch = scratch();
    let vault = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    vault.set_nonblocking(true).unwrap();
    let address = vault.local_addr().unwrap();
    scratch.write("token", "t");
    std::fs::set_permissions(scratch.path("token"), std::fs::Permissions::from_mode(0o600)).unwrap();
    let store = format!(
        "store = {{ kind = \"vault\", address = \"http://{address}\", key_name = \"val\", key_version = 1, \
         token_file = \"token\" }}"
    );
    scratch.write("signer.toml", &signer("signer-alpha").replace("key_file = \"key.json\"", &store));
    let checked = scratch.run("config check --signer signer.toml");
    assert_eq!(checked.code, 0, "{checked:?}");
    assert!(checked.stdout.contains("1 key(s) (1 in key stores: `interlock signer doctor` tests them)"));
    assert_eq!(vault.accept().unwrap_err().kind(), std::io::ErrorKind::WouldBlock);
}

#[test]
fn what_a_start_refuses_is_refused_before() {
    let scratch = scratch();
    write_node(&scratch, "node", 1, "data", &[1, 2, 3]);
    let text = std::fs::read_to_string(scratch.path("node.toml")).unwrap();
    scratch.write("other-node.toml", &text.replace("node-1", "node-2"));
    scratch.write("signer-as-node.toml", &text.replace("node-1", "signer-alpha"));
    scratch.write("even.toml", &text.replacen("[[member]]\nid = 3", "[[member]]\nid = 2", 1));
    scratch.write("key.json", "{}");
    scratch.write("operator-as-signer.toml", &signer("operator-ops"));
    // Bug: the check only tested whether a key file exists, and did not test tokens at all.
    scratch.write("empty.json", "");
    write_key(&scratch, "open.json", 7);
    std::fs::set_permissions(scratch.path("open.json"), std::fs::Permissions::from_mode(0o644)).unwrap();
    std::fs::set_permissions(scratch.path("empty.json"), std::fs::Permissions::from_mode(0o600)).unwrap();
    for name in ["empty", "open"] {
        let text = signer("signer-alpha").replace("key.json", &format!("{name}.json"));
        scratch.write(&format!("{name}-key.toml"), &text);
    }
    scratch.write("twice.toml", &signer("signer-alpha").replace("[[key]]", &format!("{}[[key]]", guard())));
    scratch.write("no-token.toml", &format!("{text}[metrics]\ntoken_file = \"absent\"\n"));
    scratch.write("signer-as-operator.toml", &format!("{}{}", tls("signer-alpha"), guard()));
    let lines = [
        "config check --node other-node.toml",
        "config check --node signer-as-node.toml",
        "config check --node even.toml",
        "config check --signer operator-as-signer.toml",
        "config check --operator signer-as-operator.toml",
        "config check --operator missing.toml",
        "config check --signer empty-key.toml",
        "config check --signer open-key.toml",
        "config check --signer twice.toml",
        "config check --node no-token.toml",
    ];
    let transcript = scratch.transcript(&lines);
    assert_eq!(transcript.matches("[exit 2]").count(), lines.len(), "{transcript}");
    golden("config-check-errors.txt", &transcript);
}

pub(crate) const PLAN: &str = "block_time_ms = 1000\nfsync_ms = 2\nsigners = [\"fra\", \"ams\"]\n\n[rtt_ms]\n\"fra ams\" = 8\n\
    \"fra par\" = 10\n\"ams par\" = 12\n\"fra nyc\" = 90\n\"ams nyc\" = 80\n\"par nyc\" = 85\n";

#[test]
fn a_plan_says_where_the_nodes_should_stand() {
    let scratch = Scratch::new();
    scratch.write("plan.toml", PLAN);
    scratch.write("fast.toml", &PLAN.replace("1000", "100"));
    scratch.write("many.toml", &format!("chains = 80\nnodes = [3]\n{}", PLAN.replace("1000", "2000")));
    scratch.write(
        "hosts.toml",
        &format!("chains = 80\nsigner_count = 160\nnodes = [3]\n{}", PLAN.replace("1000", "6000")),
    );
    scratch.write("incomplete.toml", &PLAN.replace("\"par nyc\" = 85\n", ""));
    let lines = [
        "plan --config plan.toml",
        "plan --config fast.toml",
        "plan --config plan.toml --output json",
        "plan --config incomplete.toml",
        "plan --config many.toml",
        "plan --config many.toml --output json",
        "plan --config hosts.toml",
    ];
    golden("plan.txt", &scratch.transcript(&lines));
}

#[test]
fn completions_and_manual_pages_know_every_command() {
    let scratch = Scratch::new();
    for shell in ["bash", "zsh", "fish"] {
        let ended = scratch.run(&format!("completions {shell}"));
        assert_eq!(ended.code, 0, "{ended:?}");
        assert!(ended.stdout.contains("lift-quarantine") && ended.stdout.contains("doctor"), "{shell}");
    }
    std::fs::create_dir(scratch.path("man")).unwrap();
    assert_eq!(scratch.run("man --dir man").code, 0);
    let pages = scratch.names("man");
    for page in ["interlock.1", "interlock-failover.1", "interlock-signer-doctor.1", "interlock-key-add.1"] {
        assert!(pages.iter().any(|found| found == page), "{page} is not among {pages:?}");
    }
    let ended = scratch.run("man --dir absent");
    assert_eq!(ended.code, 5, "{ended:?}");
    assert!(ended.stderr.contains("IL-0012") && ended.stderr.contains("absent"), "{ended:?}");
}
