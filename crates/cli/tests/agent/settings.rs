//! The shipped hooks with wrong settings: `verify` names the mistake, no hook calls an active node passive, and no hook
//! deletes the only copy of a key.

use crate::examples::{adapted, example};
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::process::Command;
use tempfile::TempDir;

/// The public key in `staked`: a zero byte, then the bytes 1 to 31.
const STAKED: &str = "1thX6LZfHDZZKUs92febYZhYRcXddmzfzF2NvTkPNE";
/// Has the identity in the file `identity`, and confirms each switch without making it.
const DEAF_NODE: &str = "node() { case $* in get-identity) cat identity ;; *contact-info) echo \"Identity: $(cat identity)\" ;; esac; }\n";

fn host() -> TempDir {
    let directory = tempfile::tempdir().unwrap();
    let path = |name: &str| directory.path().join(name);
    for folder in ["keys", "keystore", "history"] {
        std::fs::create_dir(path(folder)).unwrap();
    }
    let key_file = |public: Vec<u8>| format!("{:?}", [vec![7; 32], public].concat());
    for (file, text) in [
        ("staked", key_file((0..32).collect())),
        ("unstaked", key_file(vec![9; 32])),
        ("identity", STAKED.to_owned()),
        ("log", String::new()),
        ("keys/session", "secret".to_owned()),
        ("keystore/rotated", "new secret".to_owned()),
    ] {
        std::fs::write(path(file), text).unwrap();
    }
    symlink(path("keys"), path("link")).unwrap();
    directory
}

/// Runs a hook with correct settings, followed by `mistake`. Returns its exit code and its message.
fn run(host: &TempDir, chain: &str, script: &str, mistake: &str) -> (Option<i32>, String) {
    let values = format!(
        "{DEAF_NODE}curl() {{ :; }}\nIDENTITY={STAKED} STAKED=staked UNSTAKED=unstaked \
         FIREDANCER=node VALIDATOR=node LOG=log\n\
         FILES=record HISTORY=history LEDGER=history MARK=mark SYSTEMCTL=true GETH=true \
         KEY=keys/session PLACE=place KEYS=keys \
         KEYSTORE=keystore SLOT_S=0 ROUNDS=0\n\
         NODE_USER=$(id -un) VALIDATOR_KEY=keys FOLLOWER_KEY=keystore COMMAND='ls $KEY'\n{mistake}\n"
    );
    std::fs::write(host.path().join("hooks.conf"), adapted(&format!("{chain}/{chain}.conf"), &values))
        .unwrap();
    let mut command = Command::new(example(script));
    let output = command.args(["./hooks.conf", chain]).current_dir(host.path()).output().unwrap();
    (output.status.code(), String::from_utf8(output.stderr).unwrap())
}

/// `start` needs mounts. Without them, the test is skipped.
fn can_start() -> bool {
    let tried = Command::new("unshare").args(["--map-root-user", "--mount", "true"]).status();
    let is_allowed = tried.is_ok_and(|status| status.success());
    if !is_allowed {
        interlock_testkit::skip("no user namespaces");
    }
    is_allowed
}

/// Starts the node of `keyfile` with the settings of the last `run`. Returns what it printed.
fn start(host: &TempDir, role: &str) -> Result<String, String> {
    // Only root can set the groups.
    let setpriv = host.path().join("setpriv");
    std::fs::write(&setpriv, "#!/bin/sh\nshift 3\nexec \"$@\"\n").unwrap();
    std::fs::set_permissions(setpriv, std::fs::Permissions::from_mode(0o755)).unwrap();

    let mut command = Command::new("unshare");
    command.arg("--map-root-user").arg(example("keyfile/start.sh"));
    command.env("PATH", format!("{}:{}", host.path().display(), std::env::var("PATH").unwrap()));
    let output = command.args(["./hooks.conf", role]).current_dir(host.path()).output().unwrap();
    let text = |bytes| String::from_utf8(bytes).unwrap();
    if output.status.success() { Ok(text(output.stdout)) } else { Err(text(output.stderr)) }
}

#[test]
fn verify_names_each_mistake() {
    let host = host();
    for chain in
        ["agave", "firedancer", "bnb", "near", "substrate", "sui", "aptos", "avalanche", "hyperliquid"]
    {
        assert_eq!(run(&host, chain, "common/verify.sh", ""), (Some(0), String::new()), "{chain}");
    }
    for (chain, mistake, message) in [
        ("agave", "IDENTITY=CHANGE_ME", "IDENTITY still has the placeholder"),
        ("agave", "IDENTITY=VoteAccount111", "has the public key '1thX"),
        ("agave", "UNSTAKED=staked", "an identity without stake"),
        ("agave", "VALIDATOR=no-such-program", "cannot run"),
        ("agave", "SHARED=./history/", "the same place"),
        ("agave", "SHARED=keys; echo testnet > keys/.$IDENTITY.key", "the records of key testnet"),
        ("firedancer", "STAKED=nowhere", "cannot read nowhere"),
        ("firedancer", "unset TAKEN", "TAKEN is missing"),
        ("bnb", "GETH=/no/geth", "/no/geth is missing"),
        ("bnb", "GETH=true\r", "CRLF"),
        ("near", "PLACE=link/session", "the same file"),
        ("substrate", "KEYSTORE=link", "the same file"),
        ("sui", "FOLLOWER=sui@validator.service", "the unit of the validator"),
        ("keyfile", "NODE_USER=no-such-user", "does not exist"),
        ("keyfile", "VALIDATOR_KEY=history", "has no key"),
        ("keyfile", "FOLLOWER_KEY=nowhere", "cannot read nowhere"),
        ("keyfile", "COMMAND='/no/node $KEY'", "/no/node is missing"),
        ("keyfile", "block_time() { date +%s000; }", "must print seconds"),
        ("keyfile", "FOLLOWER_COMMAND='/no/follower $KEY'", "/no/follower is missing"),
        ("keyfile", "PLACE=/no/place", "the directory of /no/place is missing"),
        ("keyfile", "NODE_USER=nobody; touch keys/closed; chmod 0 keys/closed", "nobody cannot read"),
        ("keyfile", "rm keys/closed; block_time() { echo 12345; }", "must print seconds"),
        ("keyfile", "block_time() { date -I; }", "must print seconds"),
        ("keyfile", "block_time() { date +%s; }", "identity prints nothing"),
        ("monad", "", "ADDRESS still has the placeholder"),
    ] {
        let (code, text) = run(&host, chain, "common/verify.sh", mistake);
        assert!(code == Some(1) && text.contains(message), "{mistake}: {text}");
    }
}

#[test]
fn the_follower_of_a_key_file_never_starts_with_the_key_with_stake() {
    if !can_start() {
        return;
    }
    let host = host();
    for settings in ["unset PLACE; COMMAND='ls\n $KEY'", "COMMAND='ls place/'"] {
        assert_eq!(run(&host, "keyfile", "common/verify.sh", settings), (Some(0), String::new()));
        for (role, key) in [("validator", "session\n"), ("follower", "rotated\n")] {
            assert_eq!(start(&host, role).as_deref(), Ok(key), "{settings}");
        }
    }

    run(
        &host,
        "keyfile",
        "common/verify.sh",
        "FOLLOWER_KEY= COMMAND='ls place/' FOLLOWER_COMMAND='test ! -e place'",
    );
    assert!(start(&host, "validator").is_ok() && start(&host, "follower").is_ok());

    for (mistake, message) in [
        ("FOLLOWER_KEY=link", "has a copy"),
        ("cp keys/session copy; FOLLOWER_KEY=copy", "has a copy"),
        ("unset PLACE; COMMAND='ls keys'", "does not use $KEY"),
        ("PLACE=staked", "so it is kept"),
        ("FOLLOWER_COMMAND='ls keys/session'", "names the key with stake"),
        ("COMMAND='ls $KEY $VALIDATOR_KEY'", "names the key with stake"),
    ] {
        assert!(run(&host, "keyfile", "common/verify.sh", mistake).1.contains(message), "{mistake}");
        assert!(start(&host, "follower").unwrap_err().contains(message), "{mistake}");
    }
}

/// Bug: the settings of Bor named the key, so both hosts made blocks, and no check saw it.
#[test]
fn a_follower_that_finds_the_key_with_stake_by_itself_cannot_read_it() {
    if !can_start() {
        return;
    }
    let host = host();
    std::fs::write(host.path().join("node"), "cat keys/session link/session; ls \"$1\"").unwrap();
    for key in ["keys", "keys/session", "link"] {
        run(&host, "keyfile", "common/verify.sh", &format!("VALIDATOR_KEY={key} COMMAND='sh node $KEY'"));
        assert_eq!(start(&host, "follower").as_deref(), Ok("rotated\n"), "{key}");
        assert!(start(&host, "validator").unwrap().starts_with("secretsecret"), "{key}");
    }
}

#[test]
fn only_the_holder_of_a_key_file_may_show_the_identity_with_stake() {
    if !can_start() {
        return;
    }
    let host = host();
    let units = "SYSTEMCTL=units\nunits() { echo \"$*\" >> log; echo ActiveState=$STATE; }\nblock_time() { date +%s; }";
    let log = || std::fs::read_to_string(host.path().join("log")).unwrap();
    // The lease epoch, the node's identity, the state of the validator's unit, the exit code, and whether the follower
    // is stopped.
    for (epoch, identity, state, code, is_stopped) in [
        (0, "other", "inactive", 0, false),
        (0, "", "inactive", 1, false),
        (3, STAKED, "active", 0, false),
        (3, "other", "active", 1, false),
        (0, STAKED, "active", 110, false),
        (0, STAKED, "inactive", 110, true),
    ] {
        let values =
            format!("{units}\nINTERLOCK_EPOCH={epoch} STATE={state}\nidentity() {{ echo {identity}; }}");
        assert_eq!(run(&host, "keyfile", "keyfile/check.sh", &values).0, Some(code), "{values}");
        assert_eq!(log().contains("SIGKILL keyfile@follower"), is_stopped, "{values}");
        assert_eq!(start(&host, "follower").is_err(), is_stopped, "{values}");
    }
}

/// Bug: a follower that failed five times in a row stayed down, so its host was never ready again.
#[test]
fn systemd_never_gives_up_a_shipped_node() {
    let folders = std::fs::read_dir(example("")).unwrap().flatten();
    let files = folders.flat_map(|folder| std::fs::read_dir(folder.path()).into_iter().flatten().flatten());
    let units: Vec<_> =
        files.map(|file| file.path()).filter(|it| it.extension() == Some("service".as_ref())).collect();
    assert!(!units.is_empty());
    for unit in units {
        assert!(
            std::fs::read_to_string(&unit).unwrap().contains("\nStartLimitIntervalSec=0\n"),
            "{}",
            unit.display()
        );
    }
}

#[test]
fn verify_names_an_encoding_that_the_shell_cannot_read() {
    let host = host();
    for bytes in [&b"\xef\xbb\xbf# a"[..], b"\xff\xfe#\0", b"#\0 \0"] {
        std::fs::write(host.path().join("c"), bytes).unwrap();
        let mut command = Command::new(example("common/verify.sh"));
        let output = command.args(["./c", "sui"]).current_dir(host.path()).output().unwrap();
        assert!(String::from_utf8_lossy(&output.stderr).contains("byte-order mark"), "{output:?}");
    }
}

/// systemd starts the node without the agent, so no `verify` has run before.
#[test]
fn the_start_of_a_node_names_line_ends_that_the_shell_cannot_read() {
    let host = host();
    std::fs::write(host.path().join("c"), "NODE_USER=node\r\n\r\n").unwrap();
    let mut command = Command::new(example("keyfile/start.sh"));
    let output = command.args(["./c", "follower"]).current_dir(host.path()).output().unwrap();
    assert!(String::from_utf8_lossy(&output.stderr).contains("CRLF line ends"), "{output:?}");
}

/// Bug: a hook took each identity but `IDENTITY` for passive.
#[test]
fn a_node_with_the_staked_identity_is_never_called_passive() {
    let host = host();
    for mistake in
        ["", "IDENTITY=VoteAccount111", "IDENTITY=VoteAccount111 UNSTAKED=staked", "UNSTAKED=nowhere"]
    {
        for chain in ["agave", "firedancer"] {
            let (code, text) = run(&host, chain, &format!("{chain}/lose.sh"), mistake);
            assert_eq!(code, Some(1), "{chain}, {mistake}: {text}");
        }
    }
    for mistake in ["", "IDENTITY=VoteAccount111"] {
        assert_eq!(run(&host, "firedancer", "firedancer/check.sh", mistake).0, Some(110), "{mistake}");
    }
}

#[test]
fn after_an_interrupted_activation_no_answer_proves_the_passive_state() {
    let host = host();
    let geth = "CLOCK_S=0\nblock_time() { date +%s; }\nconsole() { [ $1 != 'miner.start()' ] || kill -9 $$; echo false; }";
    assert_eq!(run(&host, "bnb", "bnb/gain.sh", geth).0, None);
    assert_eq!(run(&host, "bnb", "bnb/lose.sh", geth).0, Some(1));
    assert_eq!(run(&host, "bnb", "bnb/lose.sh", geth).0, Some(0), "the agent has killed the node since");
}

#[test]
fn a_halted_chain_makes_a_standby_unready_but_leaves_the_holder_healthy() {
    let host = host();
    for (values, code) in [
        ("block_time() { echo 100; }", 1),
        ("INTERLOCK_EPOCH=3\nblock_time() { echo 100; }", 0),
        ("INTERLOCK_EPOCH=3\nblock_time() { :; }", 1),
        ("INTERLOCK_EPOCH=3\nblock_time() { echo 100; }\nreference_time() { echo 200; }", 1),
    ] {
        assert_eq!(run(&host, "sui", "common/check.sh", values).0, Some(code), "{values}");
    }
}

#[test]
fn no_hook_deletes_or_replaces_the_only_copy_of_a_key() {
    let host = host();
    let now = "CLOCK_S=0\nblock_time() { date +%s; }\n";
    for (chain, script, mistake) in [
        ("near", "lose", "PLACE=link/session"),
        ("near", "lose", "PLACE=keystore/rotated"),
        ("near", "before-start", "PLACE=keys/session KEY=nowhere"),
        ("near", "gain", "PLACE=keystore/rotated"),
        ("substrate", "standby", "KEYSTORE=link"),
        ("substrate", "standby", ""),
    ] {
        let (code, text) = run(&host, chain, &format!("{chain}/{script}.sh"), &format!("{now}{mistake}"));
        assert!(code == Some(1) && text.contains("so it is kept"), "{script}, {mistake}: {text}");
        let keys = ["keys/session", "keystore/rotated"]
            .map(|key| std::fs::read_to_string(host.path().join(key)).unwrap());
        assert_eq!(keys, ["secret", "new secret"]);
    }
}
