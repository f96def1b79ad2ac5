//! Real processes send traces of approvals to a collector. Each trace contains every stage, under one ID.

use crate::guard::{Guard, Running};
use crate::support::Scratch;
use crate::validator::{CHAIN, Validator, write_key, write_signer};
use interlock_testkit::collector::Collector;
use interlock_testkit::wait::until;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// All traces by ID. Each contains its spans by name.
fn traces(collector: &Collector) -> BTreeMap<String, BTreeMap<String, Value>> {
    let mut traces: BTreeMap<String, BTreeMap<String, Value>> = BTreeMap::new();
    for post in collector.posts() {
        for span in post["resourceSpans"][0]["scopeSpans"][0]["spans"].as_array().unwrap() {
            let text = |field: &str| span[field].as_str().unwrap().to_owned();
            traces.entry(text("traceId")).or_default().insert(text("name"), span.clone());
        }
    }
    traces
}

fn exporting(scratch: &Scratch, line: &str, log: &str, collector: &Collector, rate: &str) -> Running {
    let line = format!("{line} --otlp-endpoint {} --otlp-sample-rate {rate}", collector.url());
    Running::start(scratch, &line, log)
}

/// A guard cluster and a signer that export with this sample rate, after some heights were approved.
fn approved(rate: &str, heights: i64) -> (Collector, Guard, Running) {
    let (collector, mut guard) = (Collector::start(), Guard::start());
    guard.node.take().unwrap().end();
    let node = exporting(&guard.scratch, "node start --config node.toml", "node.log", &collector, rate);
    guard.node = Some(node);
    guard.wait_for_leader();
    let public = write_key(&guard.scratch, "key.json", 3);
    let add = format!("key add --config operator.toml --name val --chain-id {CHAIN} --public-key {public}");
    assert_eq!(guard.scratch.run(&format!("{add} --signer alpha --never-signed")).code, 0);
    let mut validator = Validator::bind();
    write_signer(&guard.scratch, "alpha", &guard.guards(), &validator);
    assert_eq!(guard.scratch.run("signer enroll --config alpha.toml").code, 0);
    let signer = exporting(&guard.scratch, "signer start --config alpha.toml", "alpha.log", &collector, rate);
    validator.accept();
    guard.wait_for_holder("alpha");
    for height in 1..=heights {
        validator.prevote(height, 1).unwrap();
    }
    (collector, guard, signer)
}

#[test]
fn every_stage_of_an_approval_reaches_a_collector() {
    let (collector, _guard, _signer) = approved("1", 1);
    let names = ["answer", "apply", "approve", "lead", "queue", "replicate"];
    let trace = until("a whole trace", || {
        let traces = traces(&collector);
        let whole = traces.values().find(|trace| trace.keys().eq(names));
        whole.cloned().ok_or_else(|| format!("{traces:?}"))
    });
    let time = |name: &str, end: &str| -> u64 { trace[name][end].as_str().unwrap().parse().unwrap() };
    let (began, ended) = ("startTimeUnixNano", "endTimeUnixNano");
    for name in names {
        assert!(time(name, began) <= time(name, ended), "{name}: {trace:?}");
    }
    // Each stage starts when the one before it ends. But the clock is read separately for each, and may be corrected in
    // between.
    let apart = |one: u64, other: u64| Duration::from_nanos(one.abs_diff(other));
    for (one, next) in [("queue", "replicate"), ("replicate", "answer")] {
        let apart = apart(time(one, ended), time(next, began));
        assert!(apart < Duration::from_millis(50), "{one}, {next}: {apart:?} of {trace:?}");
    }
    assert!(time("replicate", ended) > time("replicate", began), "it takes a sync of the log: {trace:?}");
}

#[test]
fn a_sample_has_the_same_approvals_from_every_process() {
    let (collector, _guard, _signer) = approved("0.25", 40);
    let traces = until("whole traces only", || {
        let traces = traces(&collector);
        let lengths: BTreeSet<usize> = traces.values().map(BTreeMap::len).collect();
        if lengths == BTreeSet::from([6]) { Ok(traces) } else { Err(format!("{traces:?}")) }
    });
    // With a rate of a quarter, only the lowest quarter of all IDs is exported.
    for trace in traces.keys() {
        let (before, id) = trace.split_at(16);
        assert!(before == "0".repeat(16) && id.starts_with(['0', '1', '2', '3']), "{trace}");
    }
}
