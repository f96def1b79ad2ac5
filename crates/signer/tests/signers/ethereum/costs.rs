//! What the guard nodes get when the keys of a signer change.

use super::absent::reload;
use super::support::*;
use super::*;

/// Waits until each node has exactly these keys. Returns the numbers of opened sessions and of mentioned keys.
async fn wait_for_keys(world: &World, numbers: impl IntoIterator<Item = usize>) -> (usize, usize) {
    let expected: BTreeSet<Vec<u8>> = numbers.into_iter().map(|number| id(number).0.to_vec()).collect();
    let has_them = |inner: &Inner| {
        let known =
            inner.sessions.values().map(|(_, keys)| keys.iter().map(|key| key.key_id.clone()).collect());
        let count = known.filter(|keys: &BTreeSet<_>| *keys == expected).count();
        (count == 3).then_some((inner.opened, inner.mentioned))
    };
    world.guard.wait("the keys in all sessions", has_them).await
}

/// Imports a key, adds one with a reload, and deletes the first. Returns what [`wait_for_keys`] does, before and after.
async fn change_keys(world: &World) -> [(usize, usize); 2] {
    let signer = start(&world.enrolled().await).await;
    let before = wait_for_keys(world, 0..KEYS).await;
    let (imported, written) = (KEYS + 1, KEYS);

    world.add(imported, NOTHING);
    assert_eq!(import(&signer, imported).await["status"], "imported");
    wait_for_keys(world, (0..KEYS).chain([imported])).await;
    world.add(written, NOTHING);
    world.write_key(written);
    assert_eq!(reload(&signer).await["status"], "completed");
    wait_for_keys(world, 0..=imported).await;

    // The signer learns of this only if its sessions follow the new key.
    world.guard.freeze(id(imported));
    interlock_testkit::wait::eventually("the freeze", async || {
        let signed = signed_types(world, &signer, imported).await;
        if signed.contains(&"RANDAO_REVEAL") { Err(signed.join(" ")) } else { Ok(()) }
    })
    .await;
    assert_eq!(delete(&signer, imported).await.0["status"], "deleted");
    [before, wait_for_keys(world, 0..=written).await]
}

/// Bug: each keystore opened new sessions, and sent all keys again.
#[tokio::test]
async fn a_change_of_the_keys_sends_only_the_changed_keys() {
    let world = World::new().await;
    let began = tokio::time::Instant::now();
    let [(opened, mentioned), after] = change_keys(&world).await;
    assert_eq!(after.0, opened);
    // On a busy machine, the keys get their turn to be mentioned again.
    let repeated = began.elapsed().as_secs() as usize / 10 * (KEYS + 2);
    assert!(after.1 - mentioned <= 3 * (2 + repeated), "{mentioned} {after:?}");
}

#[tokio::test]
async fn nodes_that_take_no_key_changes_get_changed_keys_in_a_new_session() {
    let world = World::new().await;
    world.guard.shared.inner().ignores_key_changes = true;
    let [before, after] = change_keys(&world).await;
    assert!(after.0 >= before.0 + 3 * 3, "{before:?} {after:?}");
}
