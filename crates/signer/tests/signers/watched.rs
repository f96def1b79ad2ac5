//! What a signer shows on its HTTP port after real requests: names that do not change, and plausible values.

use crate::rig::{Node, Rig, precommit, prevote, proposal};
use interlock_client::fake_guard::Answer;
use interlock_signer::Signer;
use interlock_testkit::http;
use interlock_testkit::ports::free_port;
use interlock_testkit::wait::eventually;
use std::net::SocketAddr;
use std::path::Path;
use tokio::net::TcpListener;

/// A signer with the lease. Returns the address of its HTTP port, too.
async fn watched(rig: &Rig) -> (Signer, Node, SocketAddr) {
    let mut node = Node::bind().await;
    let mut config = rig.config("alpha", &node.address());
    // The port is in use at first. The signer signs anyway, and opens the port later.
    let address = SocketAddr::from(([127, 0, 0, 1], free_port().unwrap()));
    let taken = TcpListener::bind(address).await.unwrap();
    config.listen.http = Some(address);
    let signer = rig.start_with("alpha", &config).await;
    rig.grant("alpha", signer.holder().incarnation);
    node.accept().await;
    node.vote(prevote(5, 1)).await.unwrap();
    drop(taken);
    (signer, node, address)
}

/// Waits until the port is open, and sends a request. Returns status and body.
async fn get(address: SocketAddr, path: &str) -> (u16, String) {
    http::wait_for_port(address).await;
    http::ask(address, &format!("GET {path}"), "").await
}

/// Waits until a path answers with this line.
async fn wait_for(address: SocketAddr, path: &str, line: &str) {
    eventually(&format!("{line:?} in {path}"), async || {
        let (_, page) = get(address, path).await;
        if page.lines().any(|found| found == line) { Ok(()) } else { Err(page) }
    })
    .await;
}

/// Run this with `INTERLOCK_REWRITE=1` to record the current names. Commit only changes that you understand, because
/// dashboards and alerts use these names.
#[tokio::test]
async fn a_signer_shows_what_it_signs_refuses_and_lacks() {
    let rig = Rig::new().await;
    let (_signer, mut node, address) = watched(&rig).await;
    assert_eq!(get(address, "/livez").await, (200, "ok\n".to_owned()));
    wait_for(address, "/readyz", "ok").await;

    node.vote(precommit(5, 1, b"")).await.unwrap();
    node.proposal(proposal(6, 1)).await.unwrap();
    node.vote(prevote(6, 1)).await.unwrap();
    node.vote(prevote(6, 2)).await.unwrap_err();
    (1..=3).for_each(|guard| rig.guard.script(guard, Answer::Deny));
    node.vote(prevote(7, 1)).await.unwrap_err();
    let page = get(address, "/metrics").await.1;
    for line in [
        "interlock_signer_signatures_total{key=\"val\",kind=\"proposal\"} 1",
        "interlock_signer_signatures_total{key=\"val\",kind=\"prevote\"} 2",
        "interlock_signer_signatures_total{key=\"val\",kind=\"precommit\"} 1",
        "interlock_signer_requests_total{outcome=\"signed\"} 4",
        "interlock_signer_requests_total{outcome=\"refused_here\"} 1",
        "interlock_signer_requests_total{outcome=\"refused\"} 1",
        "interlock_signer_refusals_total{rule=\"S7\",name=\"Conflict\"} 1",
        "interlock_signer_refusals_total{rule=\"R8\",name=\"Repeat\"} 1",
        "interlock_signer_signature_duration_seconds_count 4",
        "interlock_signer_last_signed_height{key=\"val\"} 6",
        "interlock_signer_lease_held{key=\"val\"} 1",
        "interlock_signer_node_connected{key=\"val\"} 1",
        "interlock_signer_guard_connected{node=\"3\"} 1",
    ] {
        assert!(page.lines().any(|found| found == line), "no {line} in\n{page}");
    }
    assert!(!page.contains("interlock_signer_chain_height{"), "nobody said how high the chain is:\n{page}");
    check_names(&page);

    node.hang_up();
    drop(node);
    wait_for(address, "/readyz", "[-] node_connected: 1 of 1 keys have no validator node connected").await;
    (1..=3).for_each(|guard| rig.guard.set_up(guard, false));
    wait_for(address, "/metrics", "interlock_signer_guard_connected{node=\"1\"} 0").await;
    wait_for(address, "/readyz", "[-] guard_connected: 0 of 3 guard nodes are connected").await;
}

/// The names must not change, and the page for operators must list each of them.
fn check_names(page: &str) {
    let names: String = page
        .lines()
        .filter_map(|line| line.strip_prefix("# TYPE "))
        .map(|line| format!("{line}\n"))
        .collect();
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let file = root.join("tests/golden/metrics.txt");
    if std::env::var_os("INTERLOCK_REWRITE").is_some() {
        std::fs::write(&file, &names).unwrap();
    }
    assert_eq!(names, std::fs::read_to_string(&file).unwrap());
    let listed = std::fs::read_to_string(root.join("../../docs/operating/metrics.md")).unwrap();
    for name in names.lines() {
        let (name, kind) = name.split_once(' ').unwrap();
        assert!(
            listed.contains(&format!("\n| `{name}` | {kind} |")),
            "docs/operating/metrics.md lacks {name}"
        );
    }
}
