//! `docs/json.md` has a row for each command with JSON, and no row or field that the commands lack.
//!
//! `json_form` compares each answer that any test gets. It cannot notice a row or an object that never appears. So the
//! lines of `answers.txt` must show all of the page, except the places of [`ELSEWHERE`].

use super::services::Services;
use super::{Step, help};
use crate::guard::{Guard, tls, write_node};
use crate::json_page::PAGE;
use crate::offline::PLAN;
use crate::support::Scratch;
use interlock_testkit::http_server::{Server, response};
use serde_json::Deserializer;
use std::collections::BTreeSet;

/// Rows and fields, with all below them, that need more than one guard node and two signers, or another history.
const ELSEWHERE: [&str; 31] = [
    // Further guard nodes or signers.
    "bench failover",
    "bench restart",
    "cluster add",
    "cluster remove",
    "cluster replace",
    "cluster set-address",
    "drill",
    "failover",
    "move",
    "signer enroll",
    "status: signer",
    // A split key.
    "key show: split",
    "key-file check-shares",
    "key-file create-shares",
    "key-file reshare",
    // Clusters of their own.
    "chaos chain",
    "chaos check",
    "chaos run",
    "demo",
    "demo --ethereum",
    "dev",
    // Another history of the cluster, or of its chains.
    "audit report: double_signs",
    "audit report: refusals",
    "backup verify: revocations",
    "duties",
    "key check-stopped",
    "key lift-quarantine",
    "restore: unknown_keys",
    "span",
    "uptime: outages",
    "bench approve: stages",
];

fn is_within(place: &str, outer: &str) -> bool {
    place == outer || place.starts_with(&format!("{outer}: "))
}

#[test]
fn each_command_with_json_has_a_row() {
    let mut commands = help::commands(&Scratch::new(), "");
    // This one has no option, because it always answers in JSON.
    commands.retain(|command, help| help.contains("--output <") || command == "key read-validator");

    let rows: BTreeSet<&str> = PAGE.commands().filter(|row| !row.contains(" --")).collect();
    assert_eq!(rows, commands.keys().map(String::as_str).collect());
}

#[test]
fn each_documented_field_is_answered() {
    let services = Services::start();
    let scratch = &services.guard.scratch;
    let receiver = Server::start(|_| response("200 OK", "{}"));
    write_inputs(&services.guard, &receiver);

    let mut unseen = PAGE.places();
    for mut step in Step::all("answers.txt") {
        // Commands that are meant to write a file have no option for that.
        if step.file.is_none() {
            step.command += " --output json";
        }
        let printed = step.run(scratch);
        for answer in Deserializer::from_str(&printed).into_iter() {
            // `json_form` has reported each difference already.
            let shown = PAGE.compare(&step.command, &answer.unwrap()).unwrap_or_default();
            unseen.retain(|place| !shown.contains(place));
        }
    }

    unseen.retain(|place| !ELSEWHERE.iter().any(|outer| is_within(place, outer)));
    assert!(unseen.is_empty(), "remove these from docs/json.md, or add a line to answers.txt: {unseen:#?}");
}

fn write_inputs(guard: &Guard, receiver: &Server) {
    let scratch = &guard.scratch;
    for directory in ["backups", "state-agent"] {
        std::fs::create_dir(scratch.path(directory)).unwrap();
    }
    for name in ["new", "restored", "copy"] {
        write_node(scratch, name, 1, &format!("data-{name}"), &[1]);
    }
    let node = std::fs::read_to_string(scratch.path("node.toml")).unwrap();
    scratch.write("webhook.toml", &format!("{node}\n[webhook]\nurl = '{}'\n", receiver.url()));

    let agent = format!(
        "key = 'val'\ncluster_id = '{}'\nstate_dir = 'state-agent'\nmode = 'run'\n",
        guard.cluster_id
    );
    let process = "[lease]\nttl_ms = 15000\n[process]\ncommand = ['true']\n";
    scratch.write("agent.toml", &format!("{agent}{process}{}{}", tls("signer-alpha"), guard.guards()));

    let public_key = blst::min_pk::SecretKey::from_bytes(&[9; 32]).unwrap().sk_to_pk();
    scratch.write("public-keys", &format!("0x{}\n", hex::encode(public_key.to_bytes())));
    let keys = std::fs::read_to_string(scratch.path("out/text/keys.toml")).unwrap();
    scratch.write("hosts.toml", &format!("{keys}[signer.alpha]\nhost = '127.0.0.1'\n"));
    scratch.write("machines", "node-1 127.0.0.1\n");
    scratch.write("plan.toml", &format!("chains = 80\n{PLAN}"));
}
