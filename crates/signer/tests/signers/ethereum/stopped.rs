//! A signer does not forget that a key is stopped when its keys change.

use super::absent::reload;
use super::support::*;
use super::*;

/// Asks for a voluntary exit, which needs no approval. Returns the status.
async fn exit(world: &World, signer: &EthereumSigner, number: usize) -> u16 {
    let is_exit = |vector: &&Value| {
        vector["request"]["type"] == "VOLUNTARY_EXIT" && vector["name"].as_str().unwrap().contains("mainnet")
    };
    status_of(signer, number, &world.vectors.iter().find(is_exit).unwrap()["request"]).await
}

async fn wait_for_exit(world: &World, signer: &EthereumSigner, number: usize, status: u16) {
    let answered = async {
        while exit(world, signer, number).await != status {
            sleep(Duration::from_millis(20)).await;
        }
    };
    timeout(PATIENCE, answered).await.unwrap_or_else(|_| panic!("key {number} does not get {status}"));
}

fn set_reachable(world: &World, is_up: bool) {
    (1..=3).for_each(|node| world.guard.set_up(node, is_up));
}

#[tokio::test]
async fn a_frozen_key_signs_no_exit_after_a_reload_until_it_is_unfrozen() {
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
    let older = save();
    world.guard.freeze(id(2));
    world.guard.freeze(id(0));
    wait_for_exit(&world, &signer, 0, 412).await;
    set_reachable(&world, false);
    for _ in 0..2 {
        assert_eq!(reload(&signer).await["status"], "completed");
        assert_eq!((exit(&world, &signer, 0).await, exit(&world, &signer, 1).await), (412, 200));
    }

    // The first nodes that answer are behind. The second key shows when their updates have arrived.
    let newer = save();
    restore(older);
    world.guard.freeze(id(1));
    set_reachable(&world, true);
    wait_for_exit(&world, &signer, 1, 412).await;
    assert_eq!(exit(&world, &signer, 0).await, 412);
    reload(&signer).await;
    assert_eq!(exit(&world, &signer, 0).await, 412);

    restore(newer);
    world.guard.unfreeze(id(0));
    wait_for_exit(&world, &signer, 0, 200).await;
    set_reachable(&world, false);
    reload(&signer).await;
    assert_eq!(exit(&world, &signer, 0).await, 200);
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
    wait_for_exit(&world, &signer, KEYS, 412).await;
    assert_eq!(delete(&signer, KEYS).await.0["status"], "deleted");
    set_reachable(&world, false);
    reload(&signer).await;
    assert_eq!(exit(&world, &signer, KEYS).await, 412);
    set_reachable(&world, true);
    let refused = async { while status_of(&signer, KEYS, &attestation(EPOCH, 1)).await == 500 {} };
    timeout(PATIENCE, refused).await.expect("the guard cluster does not answer");
    assert_eq!(status_of(&signer, KEYS, &attestation(EPOCH, 1)).await, 412);
}
