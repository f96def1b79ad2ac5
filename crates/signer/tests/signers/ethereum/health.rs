//! What load balancers, Prometheus and the guard nodes learn about a signer.

use super::absent::reload;
use super::support::*;
use super::*;
use interlock_disk::sim::{Fault, FaultKind};
use interlock_disk::{Disk as _, Operation};
use std::sync::Arc;

pub(super) const PROTECTION: &str = "slashing-protection-db-health-check";
pub(super) const LOADING: &str = "keys-check/config-files-loading";
pub(super) const ENROLLED: &str = "keys-check/enrolled-keys";

#[tokio::test]
async fn a_signer_is_healthy_while_the_leader_is_connected() {
    let world = World::new().await;
    let config = world.enrolled().await;
    (1..=3).for_each(|node| world.guard.set_up(node, false));
    let signer = start(&config).await;
    for node in [2, 1] {
        wait_for_checks(&signer, &[PROTECTION]).await;
        world.guard.set_leader(Some(node));
        world.guard.set_up(node, true);
        wait_for_checks(&signer, &[]).await;
        world.guard.set_up(node, false);
    }
}

#[tokio::test]
async fn a_refused_attestation_is_reported_until_the_key_signs_again() {
    let world = World::new().await;
    let signer = start(&world.enrolled().await).await;
    assert_eq!(status_of(&signer, 0, &attestation(EPOCH, 1)).await, 200);
    assert_refused_here(&signer, 0, &attestation(EPOCH, 2)).await;
    let refusals = |inner: &Inner| inner.reports.values().next()?.keys.first()?.refusals.clone();
    assert!(world.guard.wait("the refusal", refusals).await.text.starts_with("S7"));
    assert_eq!(status_of(&signer, 0, &attestation(EPOCH + 1, 1)).await, 200);
    world.guard.wait("its end", |inner| refusals(inner).is_none().then_some(())).await;
}

#[tokio::test]
async fn a_signer_is_unhealthy_while_its_disk_fails() {
    let world = World::new().await;
    let (disk, config, signer) = world.simulated().await;
    wait_for_checks(&signer, &[]).await;
    let all_report = |fit: bool| {
        move |inner: &Inner| {
            let keys = inner.sessions.values().flat_map(|(_, keys)| keys);
            (keys.filter(|key| key.fit == fit).count() == 3 * KEYS).then_some(())
        }
    };
    disk.inject(Fault::from_now(Operation::SyncData, "probe", FaultKind::Io));
    world.guard.wait("reports of the failure", all_report(false)).await;
    wait_for_checks(&signer, &[PROTECTION]).await;
    disk.clear_faults();
    wait_for_checks(&signer, &[]).await;
    world.guard.wait("reports of the recovery", all_report(true)).await;

    signer.shutdown().await;
    disk.remove(&config.state_dir.join("probe")).unwrap();
    disk.inject(Fault::from_now(Operation::Create, "probe", FaultKind::Io));
    let signer = EthereumSigner::start_on(Arc::new(disk.clone()), &config, None).await.unwrap();
    world.guard.wait("reports of the failure", all_report(false)).await;
    wait_for_checks(&signer, &[PROTECTION]).await;
    disk.clear_faults();
    wait_for_checks(&signer, &[]).await;
}

#[tokio::test]
async fn guard_nodes_hear_which_keys_are_here_and_which_are_absent() {
    let world = World::new().await;
    let signer = start(&world.enrolled().await).await;
    world.add(KEYS, NOTHING);
    world.write_key(KEYS);
    world.remove_key(1);
    world.remove_key(2);
    world.retire(2);
    reload(&signer).await;
    let expected = [(0, true), (1, false), (3, true), (4, true), (KEYS, true)];
    let expected = BTreeMap::from(expected.map(|(number, fit)| (id(number).0.to_vec(), (fit, true))));
    let is_reported = |inner: &Inner| {
        let mut sessions = inner.sessions.values().map(|(_, keys)| {
            let keys = keys.iter().map(|key| (key.key_id.clone(), (key.fit, key.node_connected)));
            keys.collect::<BTreeMap<_, _>>()
        });
        sessions.any(|keys| keys == expected).then_some(())
    };
    world.guard.wait("the report", is_reported).await;
    wait_for_checks(&signer, &[ENROLLED]).await;
}

#[tokio::test]
async fn each_file_that_gives_no_signing_key_makes_the_signer_unhealthy() {
    let world = World::new().await;
    let mut config = world.enrolled().await;
    world.write("keys/damaged.yaml", "type: file-raw\n");
    world.write("client/validators/0x01/keystore.json", "{");
    ethereum(&mut config).validator_client = Some(world.path("client"));
    // The guard cluster knows only the first of these keys. A start enrolls none.
    world.add(5, attested(EPOCH));
    (5..8).for_each(|number| world.write_key(number));
    let signer = start(&config).await;
    let counted = |loaded: usize, errors: usize| json!({"keys-loaded": loaded, "error-count": errors});
    assert_eq!(wait_for_checks(&signer, &[LOADING]).await[LOADING], counted(KEYS, 5));
    assert_eq!((status_of(&signer, 5, &attestation(EPOCH + 1, 1)).await, mark(&config, 5)), (404, None));

    let reloaded = reload(&signer).await;
    assert_eq!(reloaded["status"], "completed_with_errors");
    assert_eq!(reloaded["lastError"], "4 keys not loaded");
    assert_eq!(wait_for_checks(&signer, &[LOADING]).await[LOADING], counted(KEYS + 1, 4));
    assert_eq!([5, 6].map(|number| mark(&config, number)), [Some(attested(EPOCH)), None]);
    assert_refused_here(&signer, 5, &attestation(EPOCH, 1)).await;

    std::fs::remove_file(world.path("keys/damaged.yaml")).unwrap();
    std::fs::remove_dir_all(world.path("client/validators/0x01")).unwrap();
    (6..8).for_each(|number| world.add(number, NOTHING));
    let reloaded = reload(&signer).await;
    assert_eq!((&reloaded["status"], &reloaded["lastError"]), (&json!("completed"), &Value::Null));
    assert_eq!(wait_for_checks(&signer, &[]).await[LOADING], counted(KEYS + 3, 0));
}

/// Reads a page of the port for health and metrics, as a client that knows the signer by this name.
async fn page(address: SocketAddr, path: &str, host: &str) -> (u16, String) {
    let listens = async {
        while TcpStream::connect(address).await.is_err() {
            sleep(Duration::from_millis(20)).await;
        }
    };
    timeout(PATIENCE, listens).await.expect("the port stays closed");
    let request = format!("GET {path} HTTP/1.1\r\nHost: {host}\r\nConnection: close\r\n\r\n");
    super::server::exchange(address, &request).await
}

#[tokio::test]
async fn metrics_count_each_kind_of_request_and_are_open_only_to_their_hosts() {
    let world = World::new().await;
    let mut config = world.enrolled().await;
    let address = SocketAddr::from(([127, 0, 0, 1], interlock_testkit::ports::free_port().unwrap()));
    config.listen.http = Some(address);
    ethereum(&mut config).metrics_hosts = vec!["metrics.example".to_owned()];
    ethereum(&mut config).allowed_hosts.push("clients.example".to_owned());
    let signer = start(&config).await;
    wait_for_checks(&signer, &[]).await;
    assert_eq!(page(address, "/readyz", "localhost").await.0, 200);
    world.remove_key(4);
    reload(&signer).await;
    wait_for_checks(&signer, &[ENROLLED]).await;
    let (status, text) = page(address, "/readyz", "localhost").await;
    assert!(
        status == 200 && text.contains("[!] keys-check/enrolled-keys: 1 enrolled keys have no private key"),
        "{status} {text}"
    );

    for (number, request, times, status) in [
        (0, attestation(EPOCH, 1), 4, 200),
        (0, block(EPOCH * 32, 1), 1, 200),
        (0, attestation(EPOCH, 2), 2, 412),
        (4, attestation(EPOCH, 1), 3, 404),
        (4, json!({"type": "ATTESTATION"}), 6, 400),
    ] {
        for _ in 0..times {
            assert_eq!(status_of(&signer, number, &request).await, status);
        }
    }
    let (_, metrics) = page(address, "/metrics", "metrics.example").await;
    for expected in [
        "signing_signers_loaded_count 4",
        "interlock_signer_keys_missing 1",
        "eth2_slashingprotection_permitted_signings_total 5",
        "eth2_slashingprotection_prevented_signings_total 2",
        "signing_bls_missing_identifier_count_total 3",
        "http_bls_malformed_request_count_total 6",
        "signing_bls_signing_duration_count 5",
        "eth2_slashingprotection_database_duration_count{signingOperation=\"block\"} 1",
        "eth2_slashingprotection_database_duration_count{signingOperation=\"attestation\"} 4",
        "interlock_signer_requests_total{outcome=\"signed\"} 5",
        "interlock_signer_requests_total{outcome=\"refused_here\"} 2",
        "interlock_signer_requests_total{outcome=\"malformed\"} 6",
        "interlock_signer_watermark_write_duration_seconds_count 2",
    ] {
        assert!(metrics.lines().any(|line| line == expected), "{expected}: {metrics}");
    }
    assert!(metrics.contains("interlock_signer_guard_connected{node=\"3\"}"), "{metrics}");
    assert_eq!(page(address, "/metrics", "clients.example").await.0, 403);
}
