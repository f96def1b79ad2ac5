//! The commands with a certificate that is limited to keys, and the life of such a certificate.

use crate::audit_report::now;
use crate::guard::{Guard, guard_section, tls};
use crate::support::Scratch;
use interlock_testkit::wait::until;
use serde_json::{Value, json};

const JUNO: &str = "[[key]]\nname = 'juno-1'\nchain_id = 'juno'\nsigners = ['juno-a']\n\
                    public_key = 'jLkUSWVMpJ9OaiVN3Dr9TXmN8Pf0QHPmpKiS5kRb5TA='\n";
const OSMO: &str =
    "--name osmo-1 --chain-id osmo --signer osmo-a --public-key 11qYAYKxCrfVS/7TyWQHOg7hcvPapiMlrwIaaPcHURo=";
const OWNER: &str = "--dir pki --role operator --name team";

fn done(scratch: &Scratch, line: &str) -> String {
    let ended = scratch.run(line);
    assert_eq!(ended.code, 0, "{line}: {ended:?}");
    ended.stdout
}

fn two_teams() -> Guard {
    let guard = Guard::start();
    done(&guard.scratch, &format!("pki issue {OWNER} --key juno-* --key stars"));
    guard.scratch.write("team.toml", &(tls("operator-team") + &guard_section(&guard.clients)));
    guard.scratch.write("keys.toml", JUNO);
    guard.json(&format!("key add {OSMO} --never-signed"));
    done(&guard.scratch, "key add --from keys.toml --name juno-1 --never-signed --config team.toml");
    guard
}

#[test]
fn a_team_sees_and_changes_only_its_keys() {
    let guard = two_teams();
    assert_eq!(done(&guard.scratch, "apply keys.toml --check --output json --config team.toml"), "[]\n");
    done(&guard.scratch, "key freeze juno-1 --reason test --config team.toml");
    guard.json("key freeze osmo-1 --reason test");

    let report = format!("audit report --from 2026-01-01 --to {}", now());
    for (line, exit) in [("key list", 0), ("events", 0), ("audit tail", 0), (&report, 0), ("status", 1)] {
        for output in ["table", "json"] {
            let ended = guard.scratch.run(&format!("{line} --output {output} --config team.toml"));
            assert!(ended.code == exit && ended.stdout.contains("juno-1"), "{line}: {ended:?}");
            assert!(!format!("{ended:?}").contains("osmo"), "{line}: {ended:?}");
        }
    }

    for line in [
        "key retire osmo-1 --reason test",
        "failover osmo-1 --reason test",
        "key signers juno-1 --add osmo-a --reason test",
        "key signers juno-1 --add osmo-new --reason test",
        "cluster raise-rules",
        "backup save --out team.backup",
        "audit verify",
        "audit export --events",
    ] {
        let error = guard.refused(&format!("{line} --config team.toml"), 1, "IL-0044");
        assert!(error.contains("is limited to the keys"), "{line}: {error}");
    }
    assert_eq!(guard.json("key show osmo-1")["state"], "frozen");
}

#[test]
fn a_renewal_keeps_the_limit_and_a_revocation_ends_all_certificates() {
    let guard = two_teams();
    let json = |line: &str| -> Value {
        serde_json::from_str(&done(&guard.scratch, &format!("{line} --output json"))).unwrap()
    };
    for renewal in [OWNER, "--all --dir pki"] {
        json(&format!("pki renew {renewal}"));
        assert_eq!(json("pki show --cert pki/operator-team.pem")[0]["keys"], json!(["juno-*", "stars"]));
        guard.refused("key show osmo-1 --config team.toml", 1, "IL-0044");
    }

    assert_eq!(json(&format!("pki renew {OWNER} --key osmo-1 --within-days 1"))["keys"], json!(["osmo-1"]));
    json("key show osmo-1 --config team.toml");
    guard.refused("key show juno-1 --config team.toml", 1, "IL-0044");

    // The team keeps the old list, so only the guard node can refuse it.
    std::fs::copy(guard.scratch.path("pki/ca.pem"), guard.scratch.path("pki/old.ca")).unwrap();
    let config = tls("operator-team").replace("ca.pem", "old.ca") + &guard_section(&guard.clients);
    guard.scratch.write("team.toml", &config);
    json("key list --config team.toml");
    assert_eq!(json(&format!("pki revoke {OWNER}"))["revoked"].as_array().unwrap().len(), 1);
    until("a refusal", || (guard.scratch.run("key list --config team.toml").code != 0).then_some(()));
    guard.json("key list");
}

#[test]
fn the_old_certificate_loses_its_access_when_the_limit_changes() {
    let guard = two_teams();
    for (file, copy) in
        [("ca.pem", "old.ca"), ("operator-team.pem", "old.pem"), ("operator-team.key", "old.key")]
    {
        let [file, copy] = [file, copy].map(|name| guard.scratch.path("pki").join(name));
        std::fs::copy(file, copy).unwrap();
    }
    guard
        .scratch
        .write("old.toml", &(tls("old").replace("ca.pem", "old.ca") + &guard_section(&guard.clients)));
    done(&guard.scratch, "key show juno-1 --config old.toml");

    let renewed = guard.scratch.run(&format!("pki renew {OWNER} --key osmo-1"));
    until("a refusal", || (guard.scratch.run("key show juno-1 --config old.toml").code != 0).then_some(()));
    done(&guard.scratch, "key show osmo-1 --config team.toml");
    assert!(renewed.stderr.contains("until you copy pki/ca.pem to a guard node"), "{renewed:?}");
}

#[test]
fn a_wrong_limit_creates_no_certificate() {
    let scratch = Scratch::new();
    done(&scratch, "pki init --dir pki");
    for (options, cause) in [
        ("--role signer --key val", "use the role operator or viewer"),
        ("--role backup --key val", "use the role operator or viewer"),
        ("--role viewer --key a,b", "contains ','"),
        ("--role viewer --key=", "is empty"),
    ] {
        let ended = scratch.run(&format!("pki issue --dir pki --name team {options}"));
        assert!(ended.code == 2 && ended.stderr.contains(cause), "{options}: {ended:?}");
        assert_eq!(scratch.names("pki"), [".gitignore", "ca.key", "ca.pem"]);
    }
}

#[test]
fn a_key_passes_to_another_team_with_its_signers() {
    let guard = two_teams();
    guard.json("key team osmo-1 --as juno-osmo --reason sold");
    guard.json("key team juno-1 --as green-1 --reason sold");
    assert_eq!(guard.json("key show juno-1")["team_name"], "green-1");
    guard.refused("key show juno-1 --config team.toml", 1, "IL-0044");
    guard.refused("key team osmo-1 --as stars --reason test --config team.toml", 1, "IL-0044");
    done(&guard.scratch, "key freeze osmo-1 --reason test --config team.toml");

    let processes = done(&guard.scratch, "cluster processes --output json --config team.toml");
    assert!(processes.contains("osmo-a") && !processes.contains("juno-a"), "{processes}");
    for signer in ["juno-a", "juno-b"] {
        done(&guard.scratch, &format!("pki request --role signer --name {signer} --output json"));
    }
    guard.refused("pki submit signer-juno-a.csr --config team.toml", 1, "IL-0044");
    done(&guard.scratch, "pki submit signer-juno-b.csr --output json --config team.toml");
    assert_eq!(guard.json("pki sign --dir pki")["signed"][0]["owner"], "juno-b.signer.interlock");
    assert_eq!(guard.json("cluster restart --signer osmo-a --check")["restarted"], false);
}
