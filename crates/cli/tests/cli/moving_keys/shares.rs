//! A key moves into shares, and out of them.

use crate::guard::{Guard, tls};
use crate::support::Scratch;
use crate::validator::{CHAIN, write_key};
use interlock_testkit::ports::free_port;
use serde_json::{Value, json};
use std::os::unix::fs::PermissionsExt as _;
use std::process::{Child, Stdio};

const SPLIT: &str = "key-file split --threshold 2 --signer alpha --signer beta --signer gamma";

fn json(scratch: &Scratch, line: &str) -> Value {
    let ended = scratch.run(&format!("{line} --output json"));
    assert_eq!(ended.code, 0, "{line}: {ended:?}");
    serde_json::from_str(&ended.stdout).unwrap()
}

#[test]
fn the_shares_are_private_and_give_the_same_key_again() {
    let scratch = Scratch::new();
    let key = write_key(&scratch, "key.json", 1);
    std::fs::create_dir_all(scratch.path("used/gamma")).unwrap();
    let refused = scratch.run(&format!("{SPLIT} --key-file key.json --out used"));
    assert!(
        refused.code != 0 && refused.stderr.contains("destroying key.json cannot be undone"),
        "{refused:?}"
    );
    assert_eq!(scratch.names("used"), ["gamma"], "shares of two splits are never mixed");

    let split = json(&scratch, &format!("{SPLIT} --key-file key.json --out shares"));
    let shares = ["alpha", "beta", "gamma"]
        .map(|signer| json!({"signer": signer, "file": format!("shares/{signer}/share.json")}));
    let fingerprint = split["fingerprint"].as_str().unwrap();
    assert_eq!(
        split,
        json!({"public_key": key, "fingerprint": fingerprint, "threshold": 2, "shares": shares})
    );
    for path in
        ["shares", "shares/alpha", "shares/gamma", "shares/alpha/share.json", "shares/gamma/share.json"]
    {
        assert_eq!(std::fs::metadata(scratch.path(path)).unwrap().permissions().mode() & 0o077, 0, "{path}");
    }
    let join = "key-file join --share shares/gamma/share.json --share shares/beta/share.json --out";
    let whole = std::fs::read(scratch.path("key.json")).unwrap();
    assert_ne!(scratch.run(&format!("{join} key.json")).code, 0);
    assert_eq!(std::fs::read(scratch.path("key.json")).unwrap(), whole);
    let joined = json(&scratch, &format!("{join} joined"));
    assert_eq!(joined, json!({"file": "joined", "public_key": key, "fingerprint": fingerprint}));
    assert_eq!(json(&scratch, &format!("{SPLIT} --key-file joined --out again"))["public_key"], key);
}

/// A command that ends with the test.
struct Waiting(Child);

impl Drop for Waiting {
    fn drop(&mut self) {
        let _ended = self.0.kill();
        let _status = self.0.wait();
    }
}

#[test]
fn a_check_of_shares_fails_if_one_set_is_missing_or_does_not_fit() {
    let guard = Guard::start();
    let scratch = &guard.scratch;
    assert_eq!(scratch.run("pki issue --dir pki --role signer --name beta").code, 0);
    write_key(scratch, "key.json", 1);
    for out in ["first", "second"] {
        json(scratch, &format!("{SPLIT} --key-file key.json --out {out}"));
    }
    let [alpha, beta, gamma] = ["alpha", "beta", "gamma"].map(|name| (name, free_port().unwrap()));
    let check = |(me, port): (&str, u16), others: &[(&str, u16)], split: &str, seconds: u64| {
        let section = |(name, port): &(&str, u16)| {
            format!("[[cosigner]]\nname = '{name}'\naddress = '127.0.0.1:{port}'\n")
        };
        let parts = [
            format!("state_dir = 'state-{me}'\n{}{}", tls(&format!("signer-{me}")), guard.guards()),
            format!("[listen]\ncosigners = '127.0.0.1:{port}'\n"),
            others.iter().map(section).collect(),
            format!("[[key]]\nname = 'val'\nchain_id = '{CHAIN}'\n"),
            format!("[key.store]\nkind = 'share'\nfile = '{split}/{me}/share.json'\nthreshold = 2\n"),
        ];
        scratch.write(&format!("{me}.toml"), &parts.concat());
        format!("key-file check-shares --key val --config {me}.toml --wait {seconds} --output json")
    };
    // Gamma never starts. So beta waits for it, and answers alpha meanwhile.
    let mut waits = scratch.command(&check(beta, &[gamma, alpha], "first", 300));
    let waiting = Waiting(waits.stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap());

    let wrong = scratch.run(&check(alpha, &[beta], "second", 50));
    assert!(wrong.code == 2 && wrong.stderr.contains("IL-0214"), "{wrong:?}");
    assert!(wrong.stdout.contains(r#""signers":["alpha","beta"],"valid":false"#), "{wrong:?}");
    let limits = std::fs::read_to_string(format!("/proc/{}/limits", waiting.0.id())).unwrap();
    let core = limits.lines().find_map(|line| line.strip_prefix("Max core file size")).unwrap();
    assert_eq!(core.split_whitespace().collect::<Vec<_>>(), ["0", "0", "bytes"]);
    let missing = scratch.run(&check(alpha, &[beta, gamma], "first", 1));
    assert!(missing.code == 3 && missing.stderr.contains("IL-0213"), "{missing:?}");
    assert!(missing.stdout.contains(r#""signers":["alpha","gamma"],"valid":false"#), "{missing:?}");
}
