//! Signers check their shares, and make new ones, without a guard cluster.

use super::{SIGNERS, World};
use base64::prelude::{BASE64_STANDARD, Engine as _};
use interlock_core::KeyName;
use interlock_disk::{Disk as _, RealDisk, replace_file};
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
    on_all(configs, |config| async move { make_shares(&config, &hub(), (wanted, None), patience).await })
        .await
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
        assert_eq!(public_key, BASE64_STANDARD.encode(world.whole.verifying_key()));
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
    assert!(
        made.into_iter()
            .all(|made| made.unwrap().public_key == BASE64_STANDARD.encode(shares[0].public_key()))
    );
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
    world.split_for(&["gamma"]);
    world.refuses(world.configs(), Wanted::SameKey, PATIENCE, "they were not made together").await;
}

/// With `ca.key`, an attacker could pose as the three new signers.
#[tokio::test]
async fn as_many_new_signers_as_the_threshold_need_a_code() {
    let mut world = World::of(3, 5).await;
    SIGNERS.iter().for_each(|signer| std::fs::remove_file(world.share(signer)).unwrap());
    (world.threshold, world.signers) = (2, &SIGNERS[..3]);
    world.split_for(&SIGNERS[..2]);
    (world.threshold, world.signers) = (3, &SIGNERS);
    world
        .refuses(world.configs(), Wanted::SameKey, PATIENCE, "signers delta, epsilon, gamma have no old")
        .await;
    let file = world.rig.directory.path().join("code");
    for (code, is_long) in [("secret", false), ("0123456789abcdef0123456789abcdef\n", true)] {
        replace_file(&RealDisk, &file, code.as_bytes()).unwrap();
        let command = |config| {
            let file = file.clone();
            async move { make_shares(&config, &hub(), (Wanted::SameKey, Some(&file)), PATIENCE).await }
        };
        assert!(on_all(world.configs(), command).await.iter().all(|made| made.is_ok() == is_long));
    }
    check_sets(&world.shares(), 3).unwrap();
}

#[tokio::test]
async fn the_new_share_replaces_the_target_of_a_link_once_for_all_its_chains() {
    let world = World::new().await;
    let (link, vault) = (world.share("alpha"), world.rig.directory.path().join("vault"));
    std::fs::create_dir(&vault).unwrap();
    // As after an interruption between two renames.
    std::fs::rename(&link, vault.join("share.new")).unwrap();
    std::os::unix::fs::symlink("vault/share", &link).unwrap();
    let mut configs = world.configs();
    let mut consumer = configs[0].keys[0].clone();
    (consumer.name, consumer.chain_id) = ("consumer".parse().unwrap(), "consumer-1".parse().unwrap());
    configs[0].keys.push(consumer);
    let made = make(configs, Wanted::SameKey, PATIENCE).await.remove(0).unwrap();
    assert_eq!(made.keys, ["hub", "consumer"]);
    assert_eq!(made.old_files, [vault.join("share.old").display().to_string()]);
    assert!(link.is_symlink() && made.new_signers.is_empty());
    check_sets(&world.shares(), 2).unwrap();
}

/// None of these waits for the other signers.
#[tokio::test]
async fn a_running_signer_or_an_unusable_file_is_found_before_the_first_round() {
    let world = World::new().await;
    let error = async |signer: &str| {
        let made = make(vec![world.config(signer, None)], Wanted::SameKey, PATIENCE).await;
        made[0].as_ref().unwrap_err().to_string()
    };
    let state_dir = world.config("alpha", None).state_dir;
    std::fs::create_dir(&state_dir).unwrap();
    let _signer = RealDisk.lock(&state_dir.join("lock")).unwrap();
    assert!(error("alpha").await.contains("would keep the old share"));
    std::fs::create_dir(world.share("beta").with_added_extension("new.tmp")).unwrap();
    assert!(error("beta").await.contains("must be allowed to create files"));
    // Such a file may be the only copy of a share, so it does not count as absent.
    std::fs::write(world.share("gamma"), "{").unwrap();
    assert!(error("gamma").await.contains("incomplete"));
    std::fs::remove_file(world.share("gamma")).unwrap();
    std::os::unix::fs::symlink("not-mounted", world.share("gamma")).unwrap();
    assert!(error("gamma").await.contains("cannot read"));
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
