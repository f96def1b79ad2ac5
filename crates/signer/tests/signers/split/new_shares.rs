//! Signers check their shares, and make new ones, without a guard cluster.

use super::{SIGNERS, World};
use interlock_core::KeyName;
use interlock_shares::{Share, check_sets};
use interlock_signer::{
    NewShare, SignerConfig, SplitKeyError, TrialError, Wanted, check_shares, make_shares,
};
use std::time::Duration;
use tokio::task::JoinSet;

const PATIENCE: Duration = Duration::from_secs(60);

fn hub() -> KeyName {
    KeyName::parse("hub").unwrap()
}

/// Runs a command with each configuration at the same time. The results have the same order.
async fn on_all<T: 'static, F: Future<Output = T> + 'static>(
    configs: Vec<SignerConfig>,
    command: impl Fn(SignerConfig) -> F,
) -> Vec<T> {
    let (local, mut running) = (tokio::task::LocalSet::new(), JoinSet::new());
    for (at, command) in configs.into_iter().map(command).enumerate() {
        running.spawn_local_on(async move { (at, command.await) }, &local);
    }
    let mut results = local.run_until(running.join_all()).await;
    results.sort_by_key(|(at, _)| *at);
    results.into_iter().map(|(_, result)| result).collect()
}

async fn make(
    configs: Vec<SignerConfig>,
    wanted: Wanted,
    patience: Duration,
) -> Vec<Result<NewShare, SplitKeyError>> {
    on_all(configs, |config| async move { make_shares(&config, &hub(), wanted, patience).await }).await
}

impl World {
    fn configs(&self) -> Vec<SignerConfig> {
        self.signers.iter().map(|signer| self.config(signer, None)).collect()
    }

    fn shares(&self) -> Vec<Share> {
        let read =
            |signer: &&str| Share::parse(&std::fs::read_to_string(self.share(signer)).unwrap()).unwrap();
        self.signers.iter().map(read).collect()
    }

    /// Each file whose name begins like a share file, with its contents.
    fn files(&self) -> Vec<(std::path::PathBuf, Vec<u8>)> {
        let paths = std::fs::read_dir(self.rig.directory.path()).unwrap().map(|entry| entry.unwrap().path());
        let shares = paths.filter(|path| path.to_string_lossy().contains("_shard.json"));
        let mut files: Vec<_> = shares.map(|path| (path.clone(), std::fs::read(path).unwrap())).collect();
        files.sort();
        files
    }

    /// Each signer must fail with this text, and no file may change.
    async fn refuses(&self, configs: Vec<SignerConfig>, wanted: Wanted, patience: Duration, expected: &str) {
        let before = self.files();
        for result in make(configs, wanted, patience).await {
            let error = result.unwrap_err().to_string();
            assert!(error.contains(expected), "{error}");
        }
        assert_eq!(self.files(), before);
    }
}

#[tokio::test]
async fn two_of_three_become_three_of_five_with_the_same_key() {
    let mut world = World::of(3, 5).await;
    SIGNERS.iter().for_each(|signer| std::fs::remove_file(world.share(signer)).unwrap());
    (world.threshold, world.signers) = (2, &SIGNERS[..3]);
    world.split_for(world.signers);
    let old = world.files();
    (world.threshold, world.signers) = (3, &SIGNERS);
    for (at, made) in make(world.configs(), Wanted::SameKey, PATIENCE).await.into_iter().enumerate() {
        let NewShare { public_key, old_file, .. } = made.unwrap();
        assert_eq!(public_key, world.whole.verifying_key().to_bytes());
        assert_eq!(
            old_file.map(|file| std::fs::read(file).unwrap()),
            old.get(at).map(|(_, text)| text.clone())
        );
    }
    let shares = world.shares();
    check_sets(&shares, 3).unwrap();
    assert!(check_sets(&shares[..3], 2).is_err(), "two new shares give the key");
    assert_eq!(
        shares.iter().map(Share::signer).collect::<Vec<_>>(),
        [1, 2, 3, 4, 5],
        "old signers keep their id"
    );
    let _first = world.start("delta", None).await;
    let _others = (world.start("epsilon", None).await, world.start("beta", None).await);
    world.wait_fit("delta", true).await;
}

#[tokio::test]
async fn a_new_key_is_made_once() {
    let world = World::new().await;
    world.signers.iter().for_each(|signer| std::fs::remove_file(world.share(signer)).unwrap());
    world.refuses(world.configs(), Wanted::SameKey, PATIENCE, "no signer has an old share").await;
    let made = make(world.configs(), Wanted::NewKey, PATIENCE).await;
    let shares = world.shares();
    check_sets(&shares, 2).unwrap();
    assert!(made.into_iter().all(|made| made.unwrap().public_key == *shares[0].public_key()));
    world.refuses(world.configs(), Wanted::NewKey, PATIENCE, "exists already").await;
}

#[tokio::test]
async fn no_share_changes_unless_all_signers_agree() {
    let mut world = World::new().await;
    let (mut configs, short) = (world.configs(), Duration::from_secs(1));
    world.refuses(configs[..2].to_vec(), Wanted::SameKey, short, "did not take part").await;
    world.threshold = 3;
    configs[2] = world.config("gamma", None);
    world.threshold = 2;
    world.refuses(configs, Wanted::SameKey, PATIENCE, "3 of alpha, beta, gamma").await;
    world.split_for(&["beta"]);
    world.refuses(world.configs(), Wanted::SameKey, PATIENCE, "they were not made together").await;
    std::fs::write(world.share("alpha").with_added_extension("new"), "").unwrap();
    world
        .refuses(vec![world.config("alpha", None)], Wanted::SameKey, PATIENCE, "left from an earlier run")
        .await;
}

/// A share file does not say its threshold.
#[tokio::test]
async fn a_threshold_that_is_too_high_or_too_low_is_found() {
    let check = |config| async move { check_shares(&config, &hub(), PATIENCE).await.unwrap() };
    let mut world = World::new().await;
    world.threshold = 3;
    for sets in on_all(world.configs(), check).await {
        let found: Vec<_> = sets.iter().map(|set| (set.signers.len(), set.found.clone())).collect();
        assert_eq!(found, [(3, Ok(())), (2, Err(TrialError::ThresholdTooHigh))]);
    }
    let mut world = World::of(3, 3).await;
    world.threshold = 2;
    for sets in on_all(world.configs(), check).await {
        assert!(
            sets.len() == 2 && sets.iter().all(|set| matches!(set.found, Err(TrialError::Invalid(_)))),
            "{sets:?}"
        );
    }
}
