//! `interlock audit report` on a healthy cluster: what it reports, and what it reports as missing.

use crate::guard::Guard;
use serde_json::{Value, json};

const PUBLIC_KEY: &str = "jLkUSWVMpJ9OaiVN3Dr9TXmN8Pf0QHPmpKiS5kRb5TA=";
/// This date is before the start of every test cluster.
const FROM: &str = "--from 2026-01-01";

/// The current time, in a form that the command reads.
pub(crate) fn now() -> String {
    let now = time::OffsetDateTime::now_utc();
    now.format(&time::format_description::well_known::Rfc3339).unwrap()
}

fn report(guard: &Guard) -> Value {
    guard.json(&format!("audit report {FROM} --to {}", now()))
}

/// The answer, and the code of the error that came with it.
fn incomplete(guard: &Guard, line: &str) -> (Value, Value) {
    let ended = guard.scratch.run(&format!("audit report {line} --output json"));
    assert_eq!(ended.code, 5, "{line}: {ended:?}");
    let error: Value = serde_json::from_str(ended.stderr.lines().last().unwrap()).unwrap();
    assert_eq!(error["code"], "IL-0062", "{line}: {ended:?}");
    (serde_json::from_str(&ended.stdout).unwrap(), error)
}

fn guard_with_a_frozen_key() -> Guard {
    let guard = Guard::start();
    let key = format!("--name val --chain-id chain-1 --public-key {PUBLIC_KEY} --signer alpha --at-height 7");
    guard.json(&format!("key add {key}"));
    guard.json("key freeze val --reason stolen");
    guard
}

#[test]
fn who_changed_which_key_and_when() {
    let guard = guard_with_a_frozen_key();
    let view = report(&guard);
    let changes: Vec<_> =
        view["changes"].as_array().unwrap().iter().filter(|it| it["key_name"] == "val").collect();
    let expected =
        [("added", json!("operator ops"), Value::Null), ("frozen", json!("operator ops"), json!("stolen"))];
    assert_eq!(changes.len(), expected.len(), "{view}");
    for (change, (kind, by, reason)) in changes.into_iter().zip(expected) {
        assert_eq!((&change["kind"], &change["by"], &change["reason"]), (&json!(kind), &by, &reason));
        assert!(change["applied_at"].as_str().unwrap().ends_with('Z'), "{change}");
    }
    assert_eq!((&view["complete"], &view["node_id"]), (&json!(true), &json!(1)));
    let chain = &view["chain"];
    assert_eq!((&chain["holds"], &chain["gap_count"]), (&json!(true), &json!(0)), "{chain}");
    assert_eq!(chain["digest"], guard.json("audit verify")["chain"]);

    let table = guard.scratch.run(&format!("audit report {FROM} --to {} --config viewer.toml", now()));
    assert_eq!(table.code, 0, "{table:?}");
    for part in [
        "frozen  operator ops  stolen\n",
        "\nFailovers and drills\nno such record\n",
        "intact: each record follows from the previous one\n",
        "not compared with another guard node\n",
        "- certificate changes: ",
    ] {
        assert!(table.stdout.contains(part), "{part:?} is missing: {}", table.stdout);
    }
    assert!(!table.stdout.contains("INCOMPLETE"), "{}", table.stdout);
}

#[test]
fn a_report_that_cannot_know_everything_says_so() {
    let mut guard = guard_with_a_frozen_key();
    let (view, _) = incomplete(&guard, &format!("{FROM} --to 2100-01-01 --config operator.toml"));
    assert!(view["missing"][0].as_str().unwrap().contains("has not ended"), "{view}");
    assert_eq!(guard.node.take().unwrap().end(), 0);
    let after = now();
    // The files do not show whether this node had everything when it stopped.
    let (view, _) = incomplete(&guard, &format!("{FROM} --to {after} --data-dir data"));
    assert_eq!((&view["node_id"], &view["complete"]), (&Value::Null, &json!(false)));
    assert!(view["missing"][0].as_str().unwrap().contains("newer records"), "{view}");
    let table = guard.scratch.run(&format!("audit report {FROM} --to {after} --data-dir data"));
    assert!(table.stdout.contains("\nINCOMPLETE: newer records"), "{table:?}");
    assert!(table.stderr.contains("error IL-0062: "), "{table:?}");
}

#[test]
fn a_wrong_period_is_refused_before_anything_is_read() {
    let guard = Guard::start();
    let refused =
        |period: &str| guard.refused(&format!("audit report {period} --config operator.toml"), 2, "IL-0005");
    assert!(refused("--from 2026-02-01 --to 2026-01-31").contains("give a --to that is later than --from"));
    assert!(refused("--from lately --to 2026-01-31").contains("give a date such as 2026-12-31"));
    let open = guard.scratch.run("audit report --from 2026-02-01 --config operator.toml");
    assert!(open.code == 2 && open.stderr.contains("--to <TIME>"), "{open:?}");
}

/// For a test that has moved a lease with `interlock failover` and `interlock drill`.
pub(crate) fn has_the_failovers_and_the_drill(guard: &Guard) {
    let view = report(guard);
    let failovers = view["failovers"].as_array().unwrap();
    let moves: Vec<_> =
        failovers.iter().map(|moved| (&moved["cause"], &moved["from"], &moved["to"])).collect();
    let (operator, drill) = (json!("operator"), json!("drill"));
    let (alpha, beta) = (json!("alpha"), json!("beta"));
    assert_eq!(
        moves[1..],
        [(&operator, &alpha, &beta), (&drill, &beta, &alpha), (&drill, &alpha, &beta)],
        "{view}"
    );
    assert_eq!(
        (&failovers[1]["by"], &failovers[1]["reason"]),
        (&json!("operator ops"), &json!("kernel-update"))
    );
    assert_eq!((&view["chain"]["holds"], &view["double_signs"]), (&json!(true), &json!([])), "{view}");
}

fn succeed(guard: &Guard, line: &str) -> String {
    let ended = guard.scratch.run(line);
    assert_eq!(ended.code, 0, "{line}: {ended:?}");
    ended.stdout
}

/// The kind and the author of each change, without the steps of the rule version that have none.
fn acts(view: &Value) -> Vec<String> {
    let changes = view["changes"].as_array().unwrap().iter();
    changes.filter_map(|it| Some(format!("{} {}", it["kind"].as_str()?, it["by"].as_str()?))).collect()
}

#[test]
fn each_privileged_act_has_its_author() {
    let guard = guard_with_a_frozen_key();
    succeed(&guard, "pki issue --dir pki --role backup --name daily");
    let operator = std::fs::read_to_string(guard.scratch.path("operator.toml")).unwrap();
    guard.scratch.write("job.toml", &operator.replace("operator-ops", "backup-daily"));

    guard.json(&format!(
        "key add --name two --chain-id chain-2 --public-key {PUBLIC_KEY} --signer alpha --at-height 7"
    ));
    succeed(&guard, "backup save --out saved --config job.toml");
    for _ in 0..2 {
        succeed(&guard, "key export val --config viewer.toml");
    }
    for forbidden in ["key freeze two --reason x", "key list"] {
        assert!(guard.scratch.run(&format!("{forbidden} --config job.toml")).stderr.contains("may not call"));
    }

    let view = report(&guard);
    let found = acts(&view);
    assert_eq!(
        found[..4],
        ["added operator ops", "frozen operator ops", "added operator ops", "backup-saved backup daily"]
    );
    assert!(found.len() == 5 && found[4].starts_with("exported viewer"), "{found:?}");
    assert_eq!(view["chain"]["digest"], guard.json("audit verify")["chain"]);
    let events = succeed(&guard, "events --config viewer.toml");
    assert!(events.contains("stolen") && events.contains("by backup daily"), "{events}");

    succeed(&guard, "pki revoke --dir pki --role backup --name daily");
    guard.wait_for_log("node.log", "reloaded");
    let deadline = std::time::Instant::now() + std::time::Duration::from_secs(60);
    while !report(&guard).to_string().contains("certificate-revoked") {
        assert!(std::time::Instant::now() < deadline, "no event about the revocation");
    }
}

#[test]
fn an_export_continues_after_any_interruption_and_no_change_of_it_passes() {
    let guard = guard_with_a_frozen_key();
    let read = |file: &str| std::fs::read_to_string(guard.scratch.path(file)).unwrap();
    for (file, flag) in [("events", " --events"), ("records", "")] {
        let (export, from) = (format!("audit export{flag} --append {file} --config viewer.toml"), now());
        for (verb, lost_bytes) in [("unfreeze", 0), ("freeze", 1), ("unfreeze", 100), ("freeze", 1_000)] {
            guard.json(&format!("key {verb} val --reason round-{lost_bytes}"));
            succeed(&guard, &export);
            let text = read(file);
            guard.scratch.write(file, &text[..text.len() - lost_bytes]);
        }
        let period = format!("audit report --key val --from {from} --to {}", now());
        for verb in ["unfreeze", "freeze"] {
            guard.json(&format!("key {verb} val --reason after-{file}"));
        }
        guard.json("audit verify");
        succeed(&guard, &export);

        let of_file: Value =
            serde_json::from_str(&succeed(&guard, &format!("{period} --file {file} --output json"))).unwrap();
        assert_eq!((&of_file["changes"], acts(&of_file).len()), (&guard.json(&period)["changes"], 4));
        succeed(&guard, &format!("audit verify --file {file}"));

        let text = read(file);
        let rotated = succeed(&guard, &format!("audit export{flag} --config viewer.toml"));
        guard.scratch.write("joined", &format!("{text}{rotated}"));
        succeed(&guard, "audit verify --file joined");
        let joined = succeed(&guard, &format!("{period} --key v*,*l --file joined --output json"));
        assert_eq!(serde_json::from_str::<Value>(&joined).unwrap()["changes"], of_file["changes"]);
        guard.refused(&format!("{period} --key x* --config viewer.toml"), 2, "IL-0005");

        let without: Vec<&str> = text.lines().filter(|line| !line.contains("round-100)")).collect();
        for changed in [
            text.replace(&hex::encode("round-100"), &hex::encode("round-999")),
            without.join("\n"),
            text.replace("round-100", "round-999"),
            text.clone() + &without.join("\n"),
            text.clone() + without[0],
        ] {
            guard.scratch.write("changed", &changed);
            assert_ne!(guard.scratch.run(&format!("{period} --file changed")).code, 0, "{changed}");
        }
    }

    let other = guard_with_a_frozen_key();
    for (file, flag) in
        [("events", " --events"), ("records", ""), ("records", " --events"), ("operator.toml", "")]
    {
        other.scratch.write("foreign", &read(file));
        assert_ne!(
            other.scratch.run(&format!("audit export{flag} --append foreign --config viewer.toml")).code,
            0
        );
        assert_eq!(std::fs::read_to_string(other.scratch.path("foreign")).unwrap(), read(file));
    }
}
