//! Each approval has one ID, which appears in the text log of its signer, in the JSON logs of the leader and of every
//! follower, and in the spans that all of them export to a collector.

use std::collections::{BTreeMap, BTreeSet};

use interlock_testkit::collector::Collector;
use serde_json::Value;

use crate::world::{SIGNERS, World};

const NODE_LINES: &str = "info,openraft=warn,interlock_node=debug";
const SIGNER_LINES: &str = "info,interlock_client=debug";

/// A span that the collector received.
#[derive(Debug, Clone)]
struct Span {
    service: String,
    instance: String,
    span: Value,
}

fn spans_of_trace(collector: &Collector, trace: &str) -> Vec<Span> {
    collector.posts().iter().flat_map(read).filter(|span| span.span["traceId"] == trace).collect()
}

fn read(body: &Value) -> Vec<Span> {
    let list = |value: &Value| value.as_array().cloned().unwrap_or_default();
    let mut spans = Vec::new();
    for resource in list(&body["resourceSpans"]) {
        let attribute = |name: &str| {
            let attributes = list(&resource["resource"]["attributes"]);
            let found = attributes.into_iter().find(|attribute| attribute["key"] == name);
            found.and_then(|found| Some(found["value"]["stringValue"].as_str()?.to_owned())).unwrap()
        };
        let (service, instance) = (attribute("service.name"), attribute("service.instance.id"));
        for span in list(&resource["scopeSpans"]).iter().flat_map(|scope| list(&scope["spans"])) {
            spans.push(Span { service: service.clone(), instance: instance.clone(), span });
        }
    }
    spans
}

/// IDs of the approvals in a signer's text log.
fn approved_by(world: &World, signer: &str) -> BTreeSet<String> {
    let log = std::fs::read_to_string(world.cluster.log(signer)).unwrap_or_default();
    let approved = log.lines().filter(|line| line.contains("approved"));
    let ids = approved.filter_map(|line| line.split_once("request_id=")?.1.get(..16));
    ids.map(str::to_owned).collect()
}

/// Messages about a request in a node's JSON log.
fn told_by(world: &World, node: u64, id: &str) -> BTreeSet<String> {
    let log = std::fs::read_to_string(world.cluster.log(&format!("guard-{node}"))).unwrap();
    let lines = log.lines().filter(|line| line.contains(id));
    let parsed = lines
        .map(|line| serde_json::from_str::<Value>(line).unwrap_or_else(|error| panic!("{error}: {line}")));
    let about = parsed.filter(|line| line["request_id"] == id || line["span"]["request_id"] == id);
    about.map(|line| line["message"].as_str().unwrap().to_owned()).collect()
}

#[test]
fn one_approval_is_followed_through_signer_leader_and_followers() {
    let collector = Collector::start();
    let mut world = World::created(2);
    let endpoint = ("OTEL_EXPORTER_OTLP_ENDPOINT", collector.url());
    let export = (endpoint.0, endpoint.1.as_str());
    let nodes: (&[&str], &[(&str, &str)]) = (&["--log-format", "json"], &[("RUST_LOG", NODE_LINES), export]);
    let signers: (&[&str], &[(&str, &str)]) =
        (&["--log-format", "text"], &[("RUST_LOG", SIGNER_LINES), ("NO_COLOR", "1"), export]);
    world.cluster.start_with(nodes, signers);
    world.cluster.start_all().unwrap();
    world.begin();
    world.sign_on(2);

    let id = world.wait("an approval that all nodes tell of", |world| {
        let ids: BTreeSet<String> = SIGNERS.iter().flat_map(|signer| approved_by(world, signer)).collect();
        let everywhere =
            ids.iter().find(|id| (1..=3).all(|node| told_by(world, node, id).contains("applied")));
        everywhere.cloned().ok_or_else(|| format!("{ids:?}"))
    });
    let leads: Vec<u64> = (1..=3).filter(|node| told_by(&world, *node, &id).contains("approved")).collect();
    assert_eq!(leads.len(), 1, "one node answered {id}: {leads:?}");

    let trace = format!("{:0>32}", id);
    let spans = world.wait("a whole trace at the collector", |_| {
        let spans = spans_of_trace(&collector, &trace);
        let names = |name: &str| spans.iter().filter(|span| span.span["name"] == name).count();
        let once = ["approve", "lead", "queue", "replicate", "answer"].iter().all(|name| names(name) == 1);
        let whole = once && names("apply") == 3;
        if whole { Ok(spans.clone()) } else { Err(format!("{spans:?}")) }
    });
    let mut by_name: BTreeMap<&str, Vec<&Span>> = BTreeMap::new();
    for span in &spans {
        by_name.entry(span.span["name"].as_str().unwrap()).or_default().push(span);
    }
    let root = by_name["approve"][0];
    assert_eq!(
        (root.service.as_str(), &root.span["spanId"]),
        ("interlock-signer", &Value::from(id.as_str()))
    );
    assert_eq!(root.span["parentSpanId"], Value::Null);
    assert_eq!(by_name["lead"][0].instance, leads[0].to_string());
    let instances: BTreeSet<&str> = by_name["apply"].iter().map(|span| span.instance.as_str()).collect();
    assert_eq!(instances, BTreeSet::from(["1", "2", "3"]));
    for span in by_name["lead"].iter().chain(&by_name["apply"]) {
        assert_eq!(
            (span.service.as_str(), &span.span["parentSpanId"]),
            ("interlock-node", &Value::from(id.as_str()))
        );
    }
}
