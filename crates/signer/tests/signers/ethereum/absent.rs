//! A signer whose enrolled keys have no private key on its machine.

use super::*;

/// Waits until the signer is healthy or not, with this number of missing keys.
pub(super) async fn wait_for_health(signer: &EthereumSigner, status: u16, missing: usize) {
    let expected = format!(r#""keys-missing":{missing}"#);
    let settled = async {
        loop {
            let answer = ask(signer.address(), "GET /healthcheck", "").await;
            if answer.0 == status && answer.1.contains(&expected) {
                return;
            }
            sleep(Duration::from_millis(50)).await;
        }
    };
    if timeout(PATIENCE, settled).await.is_err() {
        panic!("{status} {missing}: {:?}", ask(signer.address(), "GET /healthcheck", "").await);
    }
}

/// Reloads the keys. Returns the status of the reload.
pub(super) async fn reload(signer: &EthereumSigner) -> Value {
    assert_eq!(ask(signer.address(), "POST /reload", "").await.0, 202);
    let ended = async {
        loop {
            let (_, status) = ask(signer.address(), "GET /reload", "").await;
            let status: Value = serde_json::from_str(&status).unwrap();
            if status["status"] != "running" {
                return status;
            }
            sleep(Duration::from_millis(20)).await;
        }
    };
    timeout(PATIENCE, ended).await.expect("the reload does not end")
}

/// Bug: the volume with the keys was not mounted, the signer was healthy, and a load balancer sent it half of the
/// duties.
#[tokio::test]
async fn a_signer_without_its_keys_is_not_healthy() {
    let world = World::new().await;
    enroll_ethereum(&world.config("alpha"), false).await.unwrap();
    let [keys, aside] = ["keys", "aside"].map(|name| world.directory.path().join(name));
    std::fs::rename(&keys, &aside).unwrap();
    std::fs::create_dir(&keys).unwrap();
    let signer = world.start("alpha").await;
    wait_for_health(&signer, 503, KEYS).await;
    // The guard cluster learns of it too.
    let is_unfit = |inner: &Inner| {
        let keys: Vec<_> = inner.sessions.values().flat_map(|(_, keys)| keys).collect();
        (!keys.is_empty() && keys.iter().all(|key| !key.fit)).then_some(())
    };
    world.guard.wait("reports of absent keys", is_unfit).await;
    std::fs::remove_dir(&keys).unwrap();
    std::fs::rename(&aside, &keys).unwrap();
    assert_eq!(reload(&signer).await["status"], "completed");
    wait_for_health(&signer, 200, 0).await;

    // The volume is gone again. Its mount point is another directory.
    std::fs::rename(&keys, &aside).unwrap();
    std::fs::create_dir(&keys).unwrap();
    let failed = reload(&signer).await;
    assert_eq!(failed["status"], "failed");
    assert!(failed["lastError"].as_str().unwrap().contains("mount its volume"), "{failed}");
    assert_eq!(signer.key_count(), KEYS, "they keep signing");
}

/// The operator of Web3Signer removes a key with its file, and may use it elsewhere. So it must stop signing.
#[tokio::test]
async fn a_key_without_a_file_stops_and_is_missed_until_the_guard_cluster_knows_why() {
    let world = World::new().await;
    let config = world.config("alpha");
    enroll_ethereum(&config, false).await.unwrap();
    let signer = world.start("alpha").await;
    wait_for_health(&signer, 200, 0).await;
    for number in 0..3 {
        std::fs::remove_file(world.directory.path().join(format!("keys/{number}.yaml"))).unwrap();
    }
    let reloaded = reload(&signer).await;
    assert_eq!(reloaded["status"], "completed_with_errors");
    assert!(reloaded["lastError"].as_str().unwrap().contains("3 enrolled keys without a file"), "{reloaded}");
    assert_eq!(sign(&signer, world.key(0), &attestation(9, 1)).await.0, 404);
    wait_for_health(&signer, 503, 3).await;

    let reason = || Reason::parse("moved away").unwrap();
    let change = |number, action| {
        changed(&world.guard, &Command { cluster: CLUSTER, key: world.key_id(number), action });
    };
    world.guard.freeze(world.key_id(0));
    change(1, Action::Retire { expected_version: 1, reason: reason() });
    wait_for_health(&signer, 503, 1).await;
    let signers = vec![SignerId::parse("beta").unwrap()];
    change(2, Action::SetSigners { expected_version: 1, signers, reason: reason() });
    assert_eq!(reload(&signer).await["status"], "completed");
    wait_for_health(&signer, 200, 0).await;
    drop(signer);
    let signer = world.start("alpha").await;
    wait_for_health(&signer, 200, 0).await;
}

/// Bug: after an upgrade, a key file that was deleted long ago took every signer out of its load balancer.
#[tokio::test]
async fn a_key_that_was_gone_before_the_first_start_is_not_missed() {
    let world = World::new().await;
    world.raise(0, support::attested(support::EPOCH));
    let config = world.enrolled().await;
    let before = support::mark(&config, 0);
    // A start without any key does not count.
    (0..KEYS).for_each(|number| world.remove_key(number));
    wait_for_health(&support::start(&config).await, 503, KEYS).await;
    (2..KEYS).for_each(|number| world.write_key(number));
    for _ in 0..2 {
        let signer = support::start(&config).await;
        wait_for_health(&signer, 200, 0).await;
        assert_eq!(reload(&signer).await["status"], "completed");
    }
    assert_eq!(support::mark(&config, 0), before);
    world.remove_key(2);
    wait_for_health(&support::start(&config).await, 503, 1).await;
}

/// A key manager removed the key from this signer. Afterwards, the key signs on another one.
#[tokio::test]
async fn a_key_that_a_key_manager_removed_is_not_missed() {
    let world = World::new().await;
    add_key(&world.guard, "eth-new", OF_KEYSTORE);
    enroll_ethereum(&world.config("alpha"), false).await.unwrap();
    let signer = world.start("alpha").await;
    let import = json!({"keystores": [KEYSTORE], "passwords": ["p\u{e4}ssw\u{f6}rd \u{2460}"]}).to_string();
    let (_, imported) = ask(signer.address(), "POST /eth/v1/keystores", &import).await;
    assert!(imported.contains("imported"), "{imported}");
    let public_key = PublicKey::new(&hex::decode(OF_KEYSTORE).unwrap()).unwrap();
    let key = KeyId::of(&mainnet(), &public_key);
    world.guard.freeze(key);
    let delete = json!({"pubkeys": [OF_KEYSTORE]}).to_string();
    let (_, deleted) = ask(signer.address(), "DELETE /eth/v1/keystores", &delete).await;
    assert!(deleted.contains("deleted"), "{deleted}");
    world.guard.unfreeze(key);
    drop(signer);
    let signer = world.start("alpha").await;
    wait_for_health(&signer, 200, 0).await;
    assert_eq!(signer.key_count(), KEYS);
}
