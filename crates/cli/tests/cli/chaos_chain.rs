//! `interlock chaos chain`: what it refuses, how it isolates a program, and that a bad chain fails. `cargo xtask
//! real-chain` gives it good chains.

use crate::support::{Ended, Scratch};
use interlock_testkit::cometbft::{self, GENESIS_SCRIPT};
use interlock_testkit::tools::or_skip;
use serde_json::Value;
use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

fn write_script(scratch: &Scratch, name: &str, text: &str) {
    scratch.write(name, text);
    fs::set_permissions(scratch.path(name), Permissions::from_mode(0o755)).unwrap();
}

/// `None`: the test is skipped.
fn steps(ended: &Ended) -> Option<Vec<Value>> {
    if ended.stderr.contains("allow user namespaces") {
        interlock_testkit::skip("neither root nor user namespaces");
        return None;
    }
    let outcome: Value = serde_json::from_str(&ended.stdout).unwrap_or_else(|_| panic!("{ended:?}"));
    outcome["steps"].as_array().cloned()
}

#[test]
fn wrong_arguments_name_their_remedy_and_leave_nothing() {
    let scratch = Scratch::new();
    scratch.write("plain", "#!/bin/sh\n");
    write_script(&scratch, "windows", "#!/bin/sh\r\n");
    for (arguments, remedy) in [
        ("no-such-program --report report", "give the path of a program"),
        ("./plain --report report", "chmod +x"),
        ("true --genesis plain --report report", "chmod +x"),
        ("true --genesis windows --report report", "dos2unix"),
        ("true --only dril --report report", "doctor,proposals,drill,"),
        ("true --only new-shares --report report", "give steps of this list"),
        ("true --report report/a:b", "without a colon"),
        ("true --report .", "not empty"),
    ] {
        let ended = scratch.run(&format!("chaos chain {arguments}"));
        assert!(ended.code == 2 && ended.stderr.contains(remedy), "{arguments}: {ended:?}");
        assert_eq!(scratch.names("."), ["plain", "windows"], "{arguments}");
    }
}

#[test]
fn a_program_gets_only_loopback_and_no_home_of_the_user() {
    let scratch = Scratch::new();
    let looks_around = r#"#!/bin/sh
        {
            ip -o link show up | cut -d ' ' -f 2
            echo "${GAIAD_HOME-unset}"
            printf '%s\n' "$HOME" ~root "$OLDPWD" "$PWD" | grep -v '^$' | sed 's|.*/report/world/.*|inside|' | sort -u
        } >"${0%/*}/seen"
        cp "${0%/*}/report/result.json" "${0%/*}/so-far.json"
        echo "libwasmvm.so: cannot open" >&2
        exit 127
    "#;
    write_script(&scratch, "chain", looks_around);
    let users = fs::read("/etc/passwd").unwrap();
    let ended = scratch.run_with("chaos chain ./chain --report report --output json", |command| {
        command.env("GAIAD_HOME", scratch.path("real")).env("HOME", scratch.path("real"));
    });
    let Some(steps) = steps(&ended) else { return };

    assert_eq!(fs::read_to_string(scratch.path("seen")).unwrap(), "lo:\nunset\ninside\n");
    assert_eq!(fs::read("/etc/passwd").unwrap(), users);

    // An interrupted run would leave this report.
    let so_far: Value = serde_json::from_slice(&fs::read(scratch.path("so-far.json")).unwrap()).unwrap();
    assert_eq!(so_far["verdict"], "unproven");

    // It is no chain, so nothing is known.
    assert_eq!(ended.code, 12, "{ended:?}");
    assert!(steps.len() > 10 && steps.iter().all(|step| step["result"] == "unknown"), "{steps:?}");
    assert!(ended.stderr.contains("step network: libwasmvm.so: cannot open"), "{ended:?}");
    assert!(steps[0]["remedy"].as_str().unwrap().contains("--genesis"), "{steps:?}");
    assert_eq!(fs::read_to_string(scratch.path("report/genesis.sh")).unwrap(), GENESIS_SCRIPT);
}

#[test]
#[ignore = "builds CometBFT"]
fn a_node_without_live_votes_fails_only_that_step() {
    let chains = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../target/chains");
    let Some(program) = or_skip(cometbft::install(&chains, cometbft::VERSION)) else { return };
    let scratch = Scratch::new();
    let change =
        "sed -i 's/^max_subscription_clients = .*/max_subscription_clients = 0/' node?/config/config.toml";
    write_script(&scratch, "genesis.sh", &format!("{GENESIS_SCRIPT}{change}\n"));

    let mut command =
        scratch.command("chaos chain --genesis genesis.sh --only witness,copy --report report --output json");
    let output = command.arg(program).output().unwrap();
    let outcome: Value = serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{output:?}"));
    let results: Vec<_> = outcome["steps"].as_array().unwrap().iter().map(|step| &step["result"]).collect();

    assert_eq!(results, ["works", "works", "fails", "works", "works"], "{outcome}");
    let witness = &outcome["steps"][2];
    assert!(witness["text"].as_str().unwrap().contains("refused or canceled the subscription"), "{outcome}");
    assert!(witness["remedy"].as_str().unwrap().contains("max_subscription_clients"), "{outcome}");
    assert_eq!(output.status.code(), Some(11));
}
