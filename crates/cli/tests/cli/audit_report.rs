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
    let changes: Vec<_> = view["changes"].as_array().unwrap().iter().collect();
    let expected = [("added", Value::Null, Value::Null), ("frozen", json!("operator ops"), json!("stolen"))];
    assert_eq!(changes.len(), expected.len(), "{view}");
    for (change, (kind, by, reason)) in changes.into_iter().zip(expected) {
        assert_eq!((&change["kind"], &change["by"], &change["reason"]), (&json!(kind), &by, &reason));
        assert_eq!(change["key_name"], "val");
        assert!(change["applied_at"].as_str().unwrap().ends_with('Z'), "{change}");
    }
    assert_eq!((&view["complete"], &view["node_id"], &view["records"]), (&json!(true), &json!(1), &json!(2)));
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
        "- backups: `backup saved` in the logs of the guard nodes",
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
    let after = now();
    assert_eq!(guard.node.take().unwrap().end(), 0);
    // The files do not show whether this node had everything when it stopped.
    let (view, _) = incomplete(&guard, &format!("{FROM} --to {after} --data-dir data"));
    assert_eq!(
        (&view["node_id"], &view["complete"], &view["records"]),
        (&Value::Null, &json!(false), &json!(2))
    );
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
