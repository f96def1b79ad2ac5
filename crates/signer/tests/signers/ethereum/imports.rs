//! Imports and deletions of a key manager: many keys at once, their histories, and failures.

use super::absent::reload;
use super::reloads::assert_missing;
use super::support::*;
use super::*;
use interlock_disk::sim::{Fault, FaultKind};
use interlock_disk::{Disk as _, Operation};

fn statuses(answer: &Value) -> Vec<&str> {
    answer["data"].as_array().unwrap().iter().map(|result| result["status"].as_str().unwrap()).collect()
}

/// An EIP-3076 file with one block and one attestation of each key: slot, source and target.
fn history(root: &str, keys: &[(usize, [u64; 3])]) -> String {
    let record = |(number, signed): &(usize, [u64; 3])| {
        let [slot, source, target] = signed.map(|number| number.to_string());
        json!({
            "pubkey": hex_key(*number), "signed_blocks": [{"slot": slot}],
            "signed_attestations": [{"source_epoch": source, "target_epoch": target}],
        })
    };
    let metadata = json!({"interchange_format_version": "5", "genesis_validators_root": format!("0x{root}")});
    json!({"metadata": metadata, "data": keys.iter().map(record).collect::<Vec<_>>()}).to_string()
}

/// The keys that the key manager may remove.
async fn removable(signer: &EthereumSigner) -> BTreeSet<String> {
    let (_, listed) = ask_json(signer, "GET /eth/v1/keystores", &Value::Null).await;
    let listed = listed["data"].as_array().unwrap();
    assert_eq!(listed.len(), signer.key_count());
    let removable = listed.iter().filter(|key| key["readonly"] == false);
    removable.map(|key| key["validating_pubkey"].as_str().unwrap().to_owned()).collect()
}

/// Starts alpha, and imports one more key.
async fn with_imported(world: &World, claim: EthereumClaim) -> (SignerConfig, EthereumSigner) {
    let config = world.enrolled().await;
    let signer = start(&config).await;
    world.add(KEYS, claim);
    assert_eq!(import(&signer, KEYS).await["status"], "imported");
    (config, signer)
}

async fn give_away(world: &World, signer: &EthereumSigner) {
    world.guard.freeze(id(KEYS));
    assert_eq!(delete(signer, KEYS).await.0["status"], "deleted");
    world.guard.unfreeze(id(KEYS));
}

#[tokio::test]
async fn without_the_setting_no_client_manages_keys() {
    let world = World::new().await;
    let mut config = world.enrolled().await;
    ethereum(&mut config).key_manager = false;
    let signer = start(&config).await;
    world.add(KEYS, NOTHING);
    let mut body = import_request(&[KEYS]);
    body["pubkeys"] = json!([hex_key(0)]);
    for method in ["GET", "POST", "DELETE"] {
        assert_eq!(ask_json(&signer, &format!("{method} /eth/v1/keystores"), &body).await.0, 404, "{method}");
    }
    assert_eq!(signer.key_count(), KEYS);
}

#[tokio::test]
async fn each_key_of_a_request_has_its_own_result_and_history() {
    let world = World::new().await;
    let config = world.enrolled().await;
    let signer = start(&config).await;
    for (number, epoch) in (5..9).zip(EPOCH..) {
        world.add(number, EthereumClaim { slot: Some(epoch * 32), ..attested(epoch) });
    }
    world.add_changed(10, |add| add.signers = vec![SignerId::parse("beta").unwrap()]);
    world.add_changed(11, |add| add.policy.shared = false);
    let mut request = import_request(&[8, 5, 9, 10, 11, 6, 5, 0, 7]);
    request["passwords"][0] = "another password".into();
    let (_, answer) = ask_json(&signer, "POST /eth/v1/keystores", &request).await;
    let expected = "error imported error error error imported duplicate duplicate imported";
    assert_eq!(statuses(&answer).join(" "), expected);
    assert_eq!(removable(&signer).await, [5, 6, 7].map(hex_key).into());
    assert_eq!([8, 9, 10, 11].map(|number| mark(&config, number)), [None; 4]);
    assert_refused_here(&signer, 6, &attestation(EPOCH + 1, 1)).await;

    world.guard.freeze(id(0));
    world.guard.freeze(id(5));
    world.raise(7, attested(EPOCH + 9));
    world.retire(7);
    let keys = ["0x12".to_owned(), hex_key(8), hex_key(5), hex_key(6), hex_key(0), hex_key(7)];
    let (_, answer) = ask_json(&signer, "DELETE /eth/v1/keystores", &json!({ "pubkeys": keys })).await;
    assert_eq!(statuses(&answer), ["error", "not_found", "deleted", "error", "error", "deleted"]);
    let expected = [(5, [EPOCH * 32, EPOCH - 1, EPOCH]), (7, [(EPOCH + 2) * 32, EPOCH + 8, EPOCH + 9])];
    let exported: Value = serde_json::from_str(answer["slashing_protection"].as_str().unwrap()).unwrap();
    assert_eq!(exported, serde_json::from_str::<Value>(&history(MAINNET, &expected)).unwrap());
    assert_eq!(signer.key_count(), KEYS + 1);
    drop(signer);
    assert_eq!(removable(&start(&config).await).await, [hex_key(6)].into());
}

#[tokio::test]
async fn a_key_is_imported_only_if_the_guard_cluster_knows_its_whole_history() {
    let world = World::new().await;
    let config = world.enrolled().await;
    let signer = start(&config).await;
    world.add(KEYS, EthereumClaim { slot: Some(700), ..attested(20) });
    let import_with = async |history: String| {
        let mut request = import_request(&[KEYS]);
        request["slashing_protection"] = history.into();
        ask_json(&signer, "POST /eth/v1/keystores", &request).await
    };
    let known = [700, 19, 20];
    for unusable in ["{".to_owned(), history(&"07".repeat(32), &[(KEYS, known)])] {
        assert_eq!(import_with(unusable).await.0, 400);
    }
    for ahead in [[701, 19, 20], [700, 20, 20], [700, 19, 21]] {
        let (_, answer) =
            import_with(history(MAINNET, &[(0, [1, 1, 2]), (KEYS, ahead), (1, [1, 1, 2])])).await;
        assert_error(&answer["data"][0], "interlock key import-all");
    }
    assert_eq!((signer.key_count(), mark(&config, KEYS)), (KEYS, None));
    assert!(!world.managed(KEYS, "yaml").exists());
    for status in ["imported", "duplicate"] {
        let (_, answer) = import_with(history(MAINNET, &[(0, [999, 98, 99]), (KEYS, known)])).await;
        assert_eq!(statuses(&answer), [status]);
    }
}

#[tokio::test]
async fn a_key_that_comes_back_has_the_marks_of_this_signer_and_of_the_guard_cluster() {
    let world = World::new().await;
    let (config, mut signer) = with_imported(&world, NOTHING).await;
    let older = world.backup();
    assert_eq!(status_of(&signer, KEYS, &block(EPOCH * 32, 1)).await, 200);
    give_away(&world, &signer).await;
    world.go_back(older);
    world.raise(KEYS, attested(EPOCH));
    assert_eq!(import(&signer, KEYS).await["status"], "imported");
    for _ in 0..2 {
        assert_refused_here(&signer, KEYS, &block(EPOCH * 32, 2)).await;
        assert_refused_here(&signer, KEYS, &attestation(EPOCH, 1)).await;
        drop(signer);
        signer = start(&config).await;
    }
}

#[tokio::test]
async fn a_deleted_key_is_missed_again_only_after_it_was_imported_again() {
    let world = World::new().await;
    let (config, signer) = with_imported(&world, NOTHING).await;
    give_away(&world, &signer).await;
    assert_missing(&signer, 0).await;
    assert_eq!(import(&signer, KEYS).await["status"], "imported");
    std::fs::remove_file(world.managed(KEYS, "yaml")).unwrap();
    assert_missing(&signer, 1).await;
    drop(signer);
    let signer = start(&config).await;
    assert_missing(&signer, 1).await;
}

#[tokio::test]
async fn a_failed_import_changes_neither_what_signs_nor_what_is_missed() {
    let world = World::new().await;
    let config = world.enrolled().await;
    start(&config).await.shutdown().await;
    world.remove_key(0);
    let signer = start(&config).await;
    world.add(KEYS, NOTHING);
    // The first key is new here. The second key is missed.
    for number in [KEYS, 0] {
        std::fs::create_dir(world.managed(number, "password")).unwrap();
        assert_error(&import(&signer, number).await, ".password");
        assert_eq!(status_of(&signer, number, &attestation(EPOCH, 1)).await, 404);
        assert_missing(&signer, 1).await;
    }
    drop(signer);
    let signer = start(&config).await;
    assert_missing(&signer, 1).await;
    std::fs::remove_dir(world.managed(KEYS, "password")).unwrap();
    assert_eq!(import(&signer, KEYS).await["status"], "imported");
}

/// An import signs nothing. So it must not close the way out of a mistyped epoch.
#[tokio::test]
async fn a_mistyped_epoch_can_be_corrected_after_the_key_was_imported_twice() {
    let world = World::new().await;
    let (config, signer) = with_imported(&world, attested(70_000_000)).await;
    let unused = world.backup();
    give_away(&world, &signer).await;
    assert_eq!(import(&signer, KEYS).await["status"], "imported");
    drop(signer);
    world.go_back(unused);
    world.remove(KEYS);
    world.add(KEYS, attested(EPOCH));
    assert_eq!(enroll_ethereum_again(&config).await.unwrap().enrolled, 1);
    assert_eq!(mark(&config, KEYS), Some(attested(EPOCH)));
}

/// The raised marks no longer show that this signer signed with the key.
#[tokio::test]
async fn a_key_that_signed_keeps_its_marks_however_often_it_is_imported() {
    let world = World::new().await;
    let (config, signer) = with_imported(&world, NOTHING).await;
    let unused = world.backup();
    assert_eq!(status_of(&signer, KEYS, &attestation(EPOCH, 1)).await, 200);
    world.raise(KEYS, attested(EPOCH + 1));
    for _ in 0..2 {
        give_away(&world, &signer).await;
        assert_eq!(import(&signer, KEYS).await["status"], "imported");
    }
    drop(signer);
    world.go_back(unused);
    world.remove(KEYS);
    world.add(KEYS, NOTHING);
    let error = enroll_ethereum_again(&config).await.unwrap_err();
    assert!(matches!(error, EthereumError::NothingAgain), "{error}");
}

#[tokio::test]
async fn a_key_that_was_left_out_is_imported_only_when_the_new_cluster_knows_what_it_signed() {
    let world = World::new().await;
    let (config, signer) = with_imported(&world, NOTHING).await;
    assert_eq!(status_of(&signer, KEYS, &attestation(EPOCH, 1)).await, 200);
    drop(signer);
    world.replace_cluster(0..=KEYS);
    assert_eq!(enroll_ethereum(&config, true).await.unwrap().refused.len(), 1);
    let signer = start(&config).await;
    assert_error(&import(&signer, KEYS).await, "signed more here than the guard cluster knows");
    assert_eq!(status_of(&signer, KEYS, &attestation(EPOCH, 2)).await, 404);

    world.guard.freeze(id(KEYS));
    let (result, records) = delete(&signer, KEYS).await;
    assert_eq!(result["status"], "not_active");
    assert_eq!(records[0]["signed_attestations"][0]["target_epoch"], EPOCH.to_string());
    assert!(!world.managed(KEYS, "yaml").exists());
    world.raise(KEYS, attested(EPOCH));
    world.guard.unfreeze(id(KEYS));
    assert_eq!(import(&signer, KEYS).await["status"], "imported");
    assert_refused_here(&signer, KEYS, &attestation(EPOCH, 2)).await;

    // From now on, the history has the new marks, and a start loads the key.
    let older = world.backup();
    assert_eq!(status_of(&signer, KEYS, &attestation(EPOCH + 1, 1)).await, 200);
    world.go_back(older);
    world.guard.freeze(id(KEYS));
    let (_, records) = delete(&signer, KEYS).await;
    assert_eq!(records[0]["signed_attestations"][0]["target_epoch"], (EPOCH + 1).to_string());
    assert_eq!(import(&signer, KEYS).await["status"], "imported");
    drop(signer);
    assert_eq!(start(&config).await.key_count(), KEYS + 1);
}

#[tokio::test]
async fn a_deletion_that_fails_gives_no_history_and_the_key_stays() {
    let world = World::new().await;
    let (_, signer) = with_imported(&world, attested(EPOCH)).await;
    world.guard.freeze(id(KEYS));
    let assert_failed = |(result, records): (Value, Value), part: &str| {
        assert_error(&result, part);
        assert_eq!((records, signer.key_count()), (json!([]), KEYS + 1));
    };
    world.guard.set_leader(None);
    assert_failed(hurry(delete(&signer, KEYS)).await, "no guard node answered");
    assert!(world.managed(KEYS, "yaml").exists());
    world.guard.set_leader(Some(1));
    std::fs::remove_file(world.managed(KEYS, "password")).unwrap();
    std::fs::create_dir(world.managed(KEYS, "password")).unwrap();
    assert_failed(delete(&signer, KEYS).await, ".password");
    std::fs::remove_dir(world.managed(KEYS, "password")).unwrap();
    assert_eq!(delete(&signer, KEYS).await.0["status"], "deleted");
}

#[tokio::test]
async fn no_change_succeeds_if_the_marks_cannot_be_written() {
    let world = World::new().await;
    let (disk, _, signer) = world.simulated().await;
    let folder = world.path("keys");
    for directory in folder.ancestors().collect::<Vec<_>>().into_iter().rev().skip(1) {
        disk.create_dir(directory).unwrap();
    }
    world.add(KEYS, NOTHING);
    assert_eq!(import(&signer, KEYS).await["status"], "imported");
    world.guard.freeze(id(KEYS));
    disk.inject(Fault::from_now(Operation::SyncData, "validators.journal", FaultKind::Io));
    assert_error(&delete(&signer, KEYS).await.0, "injected");
    world.raise(KEYS, attested(EPOCH));
    assert_error(&import(&signer, KEYS).await, "injected");
    assert_eq!((signer.key_count(), disk.contents(&world.managed(KEYS, "yaml"))), (KEYS, None));
}

#[tokio::test]
async fn a_key_is_managed_only_while_it_is_loaded_from_the_files_of_the_key_manager() {
    let world = World::new().await;
    let mut config = world.enrolled().await;
    std::fs::create_dir_all(world.path("client/validators")).unwrap();
    ethereum(&mut config).validator_client = Some(world.path("client"));
    let signer = start(&config).await;
    world.add(KEYS, NOTHING);
    assert_eq!(import(&signer, KEYS).await["status"], "imported");
    reload(&signer).await;
    assert_eq!(removable(&signer).await, [hex_key(KEYS)].into());
    std::fs::remove_file(world.managed(KEYS, "yaml")).unwrap();
    world.write_client_key(KEYS);
    reload(&signer).await;
    assert_eq!(removable(&signer).await, BTreeSet::new());
    world.guard.freeze(id(KEYS));
    assert_error(&delete(&signer, KEYS).await.0, "not added with this API");
    assert_eq!(signer.key_count(), KEYS + 1);
}

#[tokio::test]
async fn a_deletion_goes_on_when_its_client_hangs_up() {
    let world = World::new().await;
    let (_, signer) = with_imported(&world, NOTHING).await;
    world.guard.freeze(id(KEYS));
    world.guard.set_leader(None);
    timeout(Duration::from_millis(100), delete(&signer, KEYS)).await.expect_err("it waits for a leader");
    // The server handles the closed connection before it answers later ones.
    for _ in 0..3 {
        assert_eq!(ask(signer.address(), "GET /upcheck", "").await.0, 200);
    }
    world.guard.set_leader(Some(1));
    let deleted = async {
        while signer.key_count() > KEYS {
            sleep(Duration::from_millis(20)).await;
        }
    };
    timeout(PATIENCE, deleted).await.expect("the key stays");
    assert!(!world.managed(KEYS, "yaml").exists());
}
