//! A real Prometheus with our rules. It scrapes the cluster.

use std::net::SocketAddr;
use std::path::Path;
use std::process::Command;

use interlock_testkit::ports::free_port;
use interlock_testkit::process::{Process, ProcessSpec, run_to_end};
use interlock_testkit::{http, json};
use serde_json::Value;

use super::file;
use super::mentions::{Query, alert_tests, queries};
use crate::guard::{require, wait};
use crate::{Outcome, workspace_root};

/// Queries without a result here. Every key has its own series, there is no Ethereum signer, and the chain jails no
/// validator.
const MAY_BE_EMPTY: [&str; 3] = [
    "min by (key) (interlock_key_blocks_to_jail{cluster=\"$cluster\"} / \
     interlock_key_blocks_allowed{cluster=\"$cluster\"})",
    "max(interlock_keys_unlisted_height_max{cluster=\"$cluster\"})",
    "count by (version) (process_release{cluster=\"$cluster\"})",
];

/// The label of all targets. The dashboard has a variable for it.
const CLUSTER: &str = "watched";

/// Checks with `promtool` that the rules are valid, and that each alert fires when it should.
pub(super) fn check_rules() -> Outcome<()> {
    let promtool = || Command::new("promtool");
    let rules = [file("deploy/prometheus/rules.yml"), file("deploy/prometheus/alerts.yml")];
    run_to_end(promtool().args(["check", "rules"]).args(&rules))?;
    // The token of the example does not exist here.
    let config = file("deploy/prometheus/prometheus.yml");
    run_to_end(promtool().args(["check", "config", "--syntax-only"]).arg(config))?;
    run_to_end(promtool().args(["test", "rules"]).args(alert_tests(&workspace_root())?))?;
    Ok(())
}

/// Dropping it ends it.
pub(crate) struct Prometheus {
    address: SocketAddr,
    _process: Process,
}

impl Prometheus {
    pub(crate) fn start(
        directory: &Path,
        nodes: &[SocketAddr],
        signers: &[SocketAddr],
        alertmanagers: &[SocketAddr],
    ) -> Outcome<Self> {
        let [nodes, signers, alertmanagers] = [nodes, signers, alertmanagers].map(|addresses| {
            addresses.iter().map(|address| format!("\"{address}\"")).collect::<Vec<_>>().join(", ")
        });
        let labels = format!("labels: {{ cluster: {CLUSTER} }}");
        let config = format!(
            "global: {{ scrape_interval: 1s, evaluation_interval: 1s }}\nrule_files: [{:?}, {:?}]\nscrape_configs:\n  \
             - job_name: interlock\n    static_configs: [{{ targets: [{nodes}], {labels} }}]\n  \
             - job_name: interlock-signer\n    static_configs: [{{ targets: [{signers}], {labels} }}]\n\
             alerting: {{ alertmanagers: [{{ static_configs: [{{ targets: [{alertmanagers}] }}] }}] }}\n",
            file("deploy/prometheus/rules.yml"),
            file("deploy/prometheus/alerts.yml"),
        );
        let path = directory.join("prometheus.yml");
        std::fs::write(&path, config)?;
        let address = SocketAddr::from(([127, 0, 0, 1], free_port()?));
        let process = ProcessSpec::new("prometheus", "prometheus", directory.join("prometheus.log"))
            .argument(format!("--config.file={}", path.display()))
            .argument(format!("--storage.tsdb.path={}", directory.join("series").display()))
            .argument(format!("--web.listen-address={address}"))
            .start()?;
        Ok(Self { address, _process: process })
    }

    /// The series in the answer to a query.
    pub(crate) fn ask(&self, query: &str) -> Outcome<Vec<Value>> {
        let page = http::get(self.address, &format!("/api/v1/query?query={}", encoded(query)))?;
        if !page.is_ok() {
            return Err(format!("{}: {}", page.status, page.body).into());
        }
        let answer: Value = serde_json::from_str(&page.body)?;
        match json::text(&answer, "/data/resultType")? {
            "vector" => Ok(json::array(&answer, "/data/result")?.clone()),
            _ => Ok(vec![answer["data"]["result"].clone()]),
        }
    }

    /// Waits until a query has a result.
    pub(crate) fn wait_for(&self, query: &str) -> Outcome<()> {
        wait(query, || require(!self.ask(query)?.is_empty(), "nothing"))
    }

    /// Every query must be valid, and must have a result unless it has a condition.
    pub(super) fn ask_everything(&self) -> Outcome<()> {
        let mut wrong = Vec::new();
        let all = queries(&workspace_root())?;
        for Query { place, text, always_answers } in &all {
            match self.ask(&text.replace("$cluster", CLUSTER)) {
                Err(error) => wrong.push(format!("{place}: {text}: {error}")),
                Ok(series)
                    if series.is_empty() && *always_answers && !MAY_BE_EMPTY.contains(&text.as_str()) =>
                {
                    wrong.push(format!("{place}: {text}: answers nothing"));
                }
                Ok(_) => {}
            }
        }
        eprintln!("{} queries asked", all.len());
        if wrong.is_empty() { Ok(()) } else { Err(wrong.join("\n").into()) }
    }
}

/// Encodes a text as a query parameter.
fn encoded(text: &str) -> String {
    let encode = |byte: u8| match byte {
        b'a'..=b'z' | b'A'..=b'Z' | b'0'..=b'9' | b'-' | b'_' | b'.' => char::from(byte).to_string(),
        other => format!("%{other:02X}"),
    };
    text.bytes().map(encode).collect()
}
