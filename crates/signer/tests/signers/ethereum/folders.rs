//! Key folders that change between two reloads.

use super::absent::reload;
use super::support::*;
use super::*;
use std::ops::Range;

/// How an operator gives the folder `keys` another content.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Way {
    InPlace,
    NewDirectory,
    NewLink,
}

/// The old directory stays, under a name with `step`, so that the new one cannot get its inode.
fn fill(world: &World, way: Way, step: usize, numbers: Range<usize>) {
    let (keys, target) = (world.path("keys"), world.path(&format!("target-{step}")));
    if way == Way::InPlace {
        for file in std::fs::read_dir(&keys).unwrap() {
            std::fs::remove_file(file.unwrap().path()).unwrap();
        }
    } else {
        std::fs::rename(&keys, world.path(&format!("aside-{step}"))).unwrap();
        std::fs::create_dir(&target).unwrap();
        if way == Way::NewLink {
            std::os::unix::fs::symlink(target, keys)
        } else {
            std::fs::rename(target, keys)
        }
        .unwrap();
    }
    numbers.for_each(|number| world.write_key(number));
}

async fn assert_only_these_sign(signer: &EthereumSigner, numbers: Range<usize>, case: &str) {
    for number in 0..=KEYS {
        let expected = if numbers.contains(&number) { 200 } else { 404 };
        assert_eq!(status_of(signer, number, &attestation(EPOCH, 1)).await, expected, "key {number}: {case}");
    }
}

#[tokio::test]
async fn after_a_reload_exactly_the_keys_in_the_folder_sign_unless_it_is_new_and_empty() {
    for way in [Way::NewDirectory, Way::NewLink, Way::InPlace] {
        let world = World::new().await;
        let signer = start(&world.enrolled().await).await;
        world.add(KEYS, NOTHING);
        let mut signing = 0..KEYS;
        // Fewer, the same, as many others, more, one, none, and some again.
        for (step, numbers) in [0..2, 0..2, 2..4, 0..KEYS + 1, 1..2, 0..0, 3..5].into_iter().enumerate() {
            fill(&world, way, step, numbers.clone());
            let (reloaded, case) = (reload(&signer).await, format!("{way:?} {numbers:?}"));
            let is_unmounted = numbers.is_empty() && way != Way::InPlace;
            assert_eq!(reloaded["status"] == "failed", is_unmounted, "{case}: {reloaded}");
            if !is_unmounted {
                signing = numbers;
            }
            assert_only_these_sign(&signer, signing.clone(), &case).await;
        }
    }
}

#[tokio::test]
async fn neither_other_files_nor_the_keys_of_another_folder_hide_a_missing_volume() {
    let world = World::new().await;
    let mut config = world.patient();
    world.write_client_key(KEYS);
    world.add(KEYS, NOTHING);
    ethereum(&mut config).validator_client = Some(world.path("client"));
    enroll_ethereum(&config, false).await.unwrap();
    let signer = start(&config).await;
    fill(&world, Way::NewDirectory, 0, 0..0);
    for file in ["keys/README", "keys/damaged.yaml"] {
        world.write(file, "no key");
        assert_eq!(reload(&signer).await["status"], "failed", "{file}");
        assert_only_these_sign(&signer, 0..KEYS + 1, file).await;
    }
}
