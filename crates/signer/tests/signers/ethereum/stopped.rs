//! A signer does not forget that a key is stopped when its keys change.

use super::absent::reload;
use super::reloads::assert_missing;
use super::support::*;
use super::*;
use crate::states::{lift_quarantine, one_in_each_state};
use interlock_core::Watermark;

/// Asks for a message that needs no guard node, so the answer shows what the signer knows. Returns the status.
async fn reveal(world: &World, signer: &EthereumSigner, number: usize) -> u16 {
    status_of(signer, number, world.request("RANDAO_REVEAL")).await
}

async fn exit(world: &World, signer: &EthereumSigner, number: usize) -> u16 {
    status_of(signer, number, world.request("VOLUNTARY_EXIT")).await
}

async fn wait_for_reveal(world: &World, signer: &EthereumSigner, number: usize, status: u16) {
    wait_for_description(world, signer, number).await;
    let answered = async {
        while reveal(world, signer, number).await != status {
            sleep(Duration::from_millis(20)).await;
        }
    };
    timeout(PATIENCE, answered).await.unwrap_or_else(|_| panic!("key {number} does not get {status}"));
}

fn set_reachable(world: &World, is_up: bool) {
    (1..=3).for_each(|node| world.guard.set_up(node, is_up));
}

#[tokio::test]
async fn a_frozen_key_signs_nothing_after_a_reload_until_it_is_unfrozen() {
    let world = World::new().await;
    let signer = start(&world.enrolled().await).await;
    let save = || {
        let inner = world.guard.shared.inner();
        (inner.state.clone(), inner.log_index)
    };
    let restore = |saved| {
        let inner = &mut *world.guard.shared.inner();
        (inner.state, inner.log_index) = saved;
    };
    world.add(KEYS, NOTHING);
    world.guard.freeze(id(KEYS));
    let older = save();
    wait_for_reveal(&world, &signer, 1, 200).await;
    world.guard.freeze(id(2));
    world.guard.freeze(id(0));
    wait_for_reveal(&world, &signer, 0, 412).await;
    set_reachable(&world, false);
    for _ in 0..2 {
        assert_eq!(reload(&signer).await["status"], "completed");
        assert_eq!((reveal(&world, &signer, 0).await, reveal(&world, &signer, 1).await), (412, 200));
    }

    // The first nodes that answer are behind. A new key shows when their updates have arrived.
    let newer = save();
    restore(older);
    set_reachable(&world, true);
    world.write_key(KEYS);
    assert_eq!(reload(&signer).await["status"], "completed");
    wait_for_reveal(&world, &signer, KEYS, 412).await;
    assert_eq!(reveal(&world, &signer, 0).await, 412);
    reload(&signer).await;
    assert_eq!(reveal(&world, &signer, 0).await, 412);

    restore(newer);
    world.guard.unfreeze(id(0));
    wait_for_reveal(&world, &signer, 0, 200).await;
    set_reachable(&world, false);
    reload(&signer).await;
    assert_eq!(reveal(&world, &signer, 0).await, 200);
}

#[tokio::test]
async fn a_frozen_key_signs_no_exit_directly_after_a_start() {
    let world = World::new().await;
    let config = world.enrolled().await;
    world.guard.freeze(id(0));
    let signer = start(&config).await;
    assert_eq!((exit(&world, &signer, 0).await, exit(&world, &signer, 1).await), (412, 200));
}

/// Bug: after a restart without the guard cluster, each key signed the duties that need no approval.
#[tokio::test]
async fn after_a_restart_no_key_signs_a_duty_until_its_state_is_known() {
    let world = World::new().await;
    let config = world.enrolled().await;
    let signer = start(&config).await;
    one_in_each_state(&world.guard, CLUSTER, std::array::from_fn(id));
    wait_for_reveal(&world, &signer, KEYS - 1, 412).await;
    signer.shutdown().await;

    // The signer misses this freeze, so its own files cannot know it.
    world.guard.freeze(id(0));
    set_reachable(&world, false);
    let signer = start(&config).await;
    let statuses = futures((0..KEYS).map(|number| reveal(&world, &signer, number))).await;
    assert_eq!(statuses, [500; KEYS]);
    assert_eq!(status_of(&signer, 0, world.request("AGGREGATION_SLOT")).await, 200);

    world.guard.unfreeze(id(0));
    set_reachable(&world, true);
    for (number, status) in [200, 412, 412, 412, 412].into_iter().enumerate() {
        wait_for_reveal(&world, &signer, number, status).await;
    }
}

#[tokio::test]
async fn the_copy_of_a_deleted_key_signs_nothing_while_the_key_is_frozen() {
    let world = World::new().await;
    let mut config = world.enrolled().await;
    std::fs::create_dir_all(world.path("client/validators")).unwrap();
    ethereum(&mut config).validator_client = Some(world.path("client"));
    let signer = start(&config).await;
    world.add(KEYS, NOTHING);
    assert_eq!(import(&signer, KEYS).await["status"], "imported");
    world.write_client_key(KEYS);
    world.guard.freeze(id(KEYS));
    wait_for_reveal(&world, &signer, KEYS, 412).await;
    assert_eq!(delete(&signer, KEYS).await.0["status"], "deleted");
    set_reachable(&world, false);
    reload(&signer).await;
    assert_eq!(reveal(&world, &signer, KEYS).await, 412);
    set_reachable(&world, true);
    let refused = async { while status_of(&signer, KEYS, &attestation(EPOCH, 1)).await == 500 {} };
    timeout(PATIENCE, refused).await.expect("the guard cluster does not answer");
    assert_eq!(status_of(&signer, KEYS, &attestation(EPOCH, 1)).await, 412);
}

#[tokio::test]
async fn in_each_state_but_active_a_key_signs_neither_an_exit_nor_a_vote() {
    let world = World::new().await;
    let config = world.enrolled().await;
    one_in_each_state(&world.guard, CLUSTER, std::array::from_fn(id));
    let signer = start(&config).await;
    for (number, status) in [200, 412, 412, 412, 412].into_iter().enumerate().rev() {
        assert_eq!(exit(&world, &signer, number).await, status, "key {number}");
        wait_for_reveal(&world, &signer, number, status).await;
        assert_eq!(status_of(&signer, number, &attestation(EPOCH, 1)).await, status, "key {number}");
    }
}

/// Lodestar attests with no key after one refused proof, and registers no key of a batch after one refused
/// registration.
#[tokio::test]
async fn in_each_state_but_active_a_key_signs_only_what_clients_need_for_their_other_keys() {
    let world = World::new().await;
    let config = world.enrolled().await;
    one_in_each_state(&world.guard, CLUSTER, std::array::from_fn(id));
    let signer = start(&config).await;

    for number in 1..KEYS {
        wait_for_reveal(&world, &signer, number, 412).await;
        let signed = signed_types(&world, &signer, number).await;
        assert_eq!(
            signed,
            ["AGGREGATION_SLOT", "SYNC_COMMITTEE_SELECTION_PROOF", "VALIDATOR_REGISTRATION"],
            "key {number}"
        );
    }
}

#[tokio::test]
async fn in_each_state_a_key_is_deleted_only_if_it_is_frozen_or_retired() {
    let world = World::new().await;
    let signer = start(&world.enrolled().await).await;
    for number in KEYS..KEYS + 5 {
        world.add(number, attested(EPOCH));
        assert_eq!(import(&signer, number).await["status"], "imported");
    }
    one_in_each_state(&world.guard, CLUSTER, std::array::from_fn(|index| id(KEYS + index)));
    for (number, is_deleted) in (KEYS..).zip([false, true, false, true, true]) {
        let (result, history) = delete(&signer, number).await;
        if is_deleted {
            assert_eq!(result["status"], "deleted", "key {number}: {result}");
        } else {
            assert_error(&result, "key freeze");
        }
        assert_eq!(history.as_array().unwrap().len(), usize::from(is_deleted), "key {number}");
    }
    assert_eq!(signer.key_count(), KEYS + 2);
}

#[tokio::test]
async fn in_each_state_an_absent_key_is_missed_only_once_it_is_active() {
    let world = World::new().await;
    world.add(KEYS, NOTHING);
    world.write_key(KEYS);
    let config = world.enrolled().await;
    start(&config).await.shutdown().await;
    one_in_each_state(&world.guard, CLUSTER, std::array::from_fn(id));
    (0..5).for_each(|number| world.remove_key(number));
    let signer = start(&config).await;
    assert_missing(&signer, 1).await;
    lift_quarantine(&world.guard, id(2));
    lift_quarantine(&world.guard, id(3));
    assert_missing(&signer, 2).await;
    world.guard.unfreeze(id(1));
    world.guard.unfreeze(id(3));
    assert_missing(&signer, 4).await;
}

#[tokio::test]
async fn in_each_state_but_retired_a_repin_tells_the_cluster_what_a_key_has_signed() {
    let world = World::new().await;
    let backup = world.backup();
    (0..5).for_each(|number| world.raise(number, attested(EPOCH)));
    let config = world.enrolled().await;
    world.go_back(backup);
    one_in_each_state(&world.guard, OTHER_CLUSTER, std::array::from_fn(id));
    assert_eq!(enroll_ethereum(&config, true).await.unwrap().refused, []);
    for number in 0..4 {
        let state = &world.guard.shared.inner().state;
        let Watermark::Ethereum(known) = &state.key(id(number)).unwrap().watermark else {
            panic!("{number}")
        };
        assert_eq!(known.claim(), attested(EPOCH), "key {number}");
    }
    (0..5).for_each(|number| assert_eq!(mark(&config, number), Some(attested(EPOCH))));
}
