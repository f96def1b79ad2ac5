//! Everything that an operator should fix, each with the page that helps.

use crate::cluster::status::keys::KeyStatus;
use crate::cluster::status::{ClusterView, NodeView, SignerView, certificate_warnings};
use crate::explain::shown_by;
use serde::Serialize;

/// Programs rely on the JSON names.
#[derive(Debug, PartialEq, Eq, Serialize)]
pub(super) struct Problem {
    /// The part that has it, such as `guard node 3`.
    pub(super) about: String,
    pub(super) problem: String,
    /// The command that shows the page, or the page of the manual.
    pub(super) page: String,
}

fn problem(about: &str, problem: impl Into<String>, page: &str) -> Problem {
    Problem { about: about.to_owned(), problem: problem.into(), page: shown_by(page) }
}

/// The problems that the guard cluster knows, and those of `signer`, which is on this machine.
pub(super) fn find(cluster: &ClusterView, signer: Option<&str>) -> Vec<Problem> {
    const CLUSTER: &str = "guard cluster";
    let mut found = Vec::new();
    if let Err(error) = cluster.confirm() {
        found.push(problem(CLUSTER, error.to_string(), &error.code().to_string()));
    }
    found.extend(cluster.nodes.iter().flat_map(of_node));
    match cluster.keys.as_deref() {
        // Without a leader, the first problem says so.
        None if found.is_empty() => {
            found.push(problem(CLUSTER, "its keys are not known", "InterlockNoLeader"))
        }
        None => {}
        Some([]) => found.push(problem(CLUSTER, "it has no keys: add one", "docs/operating/keys.md")),
        Some(keys) => found.extend(keys.iter().flat_map(of_key)),
    }
    found.extend(cluster.signers.iter().flat_map(of_signer));
    let silent = cluster.disconnected_signers.iter().map(|signer| signer.signer.as_str());
    let mut silent: Vec<&str> = silent.collect();
    let is_connected = |name: &str| cluster.signers.iter().any(|signer| signer.signer == name);
    silent.extend(signer.filter(|name| !is_connected(name) && !silent.contains(name)));
    let text = "not connected to the guard cluster";
    found.extend(
        silent.iter().map(|name| problem(&format!("signer {name}"), text, "InterlockSignerWithoutGuard")),
    );
    found
}

fn of_node(node: &NodeView) -> Vec<Problem> {
    let about = format!("guard node {}", node.id);
    if !node.reachable {
        return vec![problem(&about, "it does not answer", "InterlockNodeDown")];
    }
    let mut found = Vec::new();
    if node.admitted == Some(false) {
        found.push(problem(&about, "it is not admitted yet", "InterlockStateInDoubt"));
    }
    let page = match node.certificate_problem {
        Some(_) => "InterlockCertificateFilesWrong",
        None => "InterlockCertificateExpires",
    };
    found.extend(certificate_warnings(node).into_iter().map(|warning| problem(&about, warning, page)));
    found.extend(node.revocation_problem().map(|text| problem(&about, text, "IL-0096")));
    found
}

fn of_key(KeyStatus { key, .. }: &KeyStatus) -> Vec<Problem> {
    let about = format!("key {}", key.name);
    let Some(troubles) = &key.troubles else {
        return vec![problem(&about, key.troubles_text(), "docs/operating/upgrading.md")];
    };
    let page = |kind: &str| match kind {
        "frozen" | "quarantined" => "InterlockKeyStopped",
        "no_standby" => "InterlockNoStandby",
        "paused" => "InterlockAutomationPaused",
        "future_watermark" => "docs/operating/on-call.md",
        _ => "InterlockHolderInTrouble",
    };
    troubles.iter().map(|trouble| problem(&about, &trouble.text, page(&trouble.kind))).collect()
}

fn of_signer(signer: &SignerView) -> Vec<Problem> {
    let about = format!("signer {}", signer.signer);
    let mut found: Vec<Problem> =
        signer.problems.iter().map(|text| problem(&about, text, "docs/operating/on-call.md")).collect();
    found.extend(
        signer.certificate_warning().map(|text| problem(&about, text, "InterlockCertificateExpires")),
    );
    if signer.keys.iter().any(|key| !key.fit) {
        found.push(problem(&about, "its disk or a key file failed", "InterlockHolderInTrouble"));
    }
    if signer.keys.iter().any(|key| !key.node_connected) {
        found.push(problem(&about, "it has no connection to a validator node", "InterlockSignerWithoutNode"));
    }
    found
}
