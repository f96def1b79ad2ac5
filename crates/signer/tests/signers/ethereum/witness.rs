//! Beacon nodes show that a copy of a key signs elsewhere.

use super::beacon_node::{BeaconNode, NETWORK, epoch_now};
use super::support::*;
use super::*;
use interlock_core::KeyState;
use interlock_signer::{Severity, Surroundings, examine};
use interlock_testkit::wait::eventually;

async fn node() -> BeaconNode {
    BeaconNode::start(MAINNET, (0..KEYS).map(hex_key).collect()).await
}

fn config_with(world: &World, signer: &str, nodes: &[&BeaconNode], settings: &str) -> SignerConfig {
    let mut config = world.config_without_time(signer);
    world.write("mainnet.yaml", NETWORK);
    let urls: Vec<&str> = nodes.iter().map(|node| node.url.as_str()).collect();
    ethereum(&mut config).witness =
        Some(toml::from_str(&format!("beacon_nodes = {urls:?}\n{settings}")).unwrap());
    config
}

async fn watching(world: &World, signer: &str, nodes: &[&BeaconNode], settings: &str) -> EthereumSigner {
    let config = config_with(world, signer, nodes, settings);
    enroll_ethereum(&config, false).await.unwrap();
    start(&config).await
}

/// The witness has read an epoch completely when it asks about a later one.
async fn wait_for_epochs(node: &BeaconNode, count: u64) {
    let last = epoch_now() + count;
    let is_asked = |path: &String| {
        path.strip_prefix("/eth/v1/validator/liveness/").is_some_and(|it| it.parse::<u64>().unwrap() >= last)
    };
    eventually("more epochs", async || node.view.lock().asked.iter().any(is_asked).then_some(())).await;
}

async fn assert_waits(signer: &EthereumSigner, number: usize, target: u64) {
    let (status, refusal) = sign(signer, &hex_key(number), &vote(target)).await;
    assert!(status == 412 && refusal.contains("the key waits"), "key {number}: {status} {refusal}");
}

fn vote(target: u64) -> Value {
    let mut request = attestation(target, 1);
    request["attestation"]["slot"] = (target * 8).to_string().into();
    request
}

fn aggregate(world: &World) -> &Value {
    let is_aggregate = |vector: &&Value| {
        vector["name"].as_str().unwrap().contains("mainnet")
            && vector["request"]["type"] == "AGGREGATE_AND_PROOF_V2"
    };
    &world.vectors.iter().find(is_aggregate).unwrap()["request"]
}

async fn wait_for_vote(signer: &EthereumSigner, number: usize, target: u64) {
    let signed = async {
        while status_of(signer, number, &vote(target)).await != 200 {
            sleep(Duration::from_millis(50)).await;
        }
    };
    timeout(PATIENCE * 3, signed).await.unwrap_or_else(|_| panic!("key {number} does not sign"));
}

/// Bug: by default, a key began beside its old signer.
#[tokio::test]
async fn by_default_a_key_waits_only_if_it_was_live_without_an_approval() {
    let world = World::new().await;
    let [unused, copied, imported, own] = [0, 1, 2, 3];
    let (past, future) = (epoch_now() - 5, epoch_now() + 100);
    for (number, target) in [(unused, past), (copied, past), (imported, future - 1), (own, past)] {
        world.remove(number);
        world.add(number, attested(target));
    }
    let node = node().await;
    node.view.lock().attesting.extend([copied, imported]);
    let alpha = watching(&world, "alpha", &[&node], "").await;

    for number in [copied, imported] {
        assert_waits(&alpha, number, future).await;
    }
    wait_for_epochs(&node, 1).await;
    for number in [unused, own] {
        assert_eq!(status_of(&alpha, number, &vote(future)).await, 200, "key {number}");
    }

    // An approval explains the chain, also to a signer that was not asked.
    node.view.lock().attesting.insert(own);
    world.guard.freeze(id(own));
    world.guard.unfreeze(id(own));
    let beta = watching(&world, "beta", &[&node], "").await;
    wait_for_epochs(&node, 2).await;
    assert_eq!(status_of(&beta, own, &vote(future + 1)).await, 200);

    // The copies stop while the node is behind.
    node.view.lock().slots_behind = 8;
    let asked = node.asked("syncing");
    node.view.lock().attesting.clear();
    eventually("more epochs", async || (node.asked("syncing") > asked + 8).then_some(())).await;
    for number in [copied, imported] {
        assert_waits(&alpha, number, future).await;
    }
    node.view.lock().slots_behind = 0;
    for number in [copied, imported] {
        wait_for_vote(&alpha, number, future).await;
    }
}

/// A signer with starting keys. Its epochs last for months, so only looks ask the nodes after the first round.
async fn after_its_only_round(world: &World, nodes: &[&BeaconNode]) -> (EthereumSigner, Value) {
    const EPOCH_S: u64 = 8_000_000;
    let epoch = epoch_now() / EPOCH_S;
    for number in 0..KEYS {
        world.remove(number);
        world.add(number, NOTHING);
    }
    nodes.iter().for_each(|node| node.view.lock().epoch = Some(epoch));

    let config = config_with(world, "alpha", nodes, "");
    world.write("mainnet.yaml", &NETWORK.replace("125", &(EPOCH_S * 125).to_string()));
    enroll_ethereum(&config, false).await.unwrap();
    let signer = start(&config).await;
    wait_for_vote(&signer, 0, epoch + 5).await;
    (signer, vote(epoch + 5))
}

/// Bugs: a look that took more than a second counted as one without a copy. It ended then if any node had answered.
#[tokio::test]
async fn a_slow_node_shows_its_copy_and_only_a_skip_ends_that_wait() {
    let world = World::new().await;
    let (quick, slow) = (node().await, node().await);
    let (alpha, vote) = after_its_only_round(&world, &[&quick, &slow]).await;

    slow.view.lock().liveness_takes = Duration::from_secs(2);
    slow.view.lock().attesting.insert(1);
    eventually("a refusal that names the node", async || {
        let (status, refusal) = sign(&alpha, &hex_key(1), &vote).await;
        assert_ne!(status, 200);
        refusal.contains("beacon node 2 saw it").then_some(())
    })
    .await;

    world.guard.skip_wait(id(1));
    eventually("a signature", async || (status_of(&alpha, 1, &vote).await == 200).then_some(())).await;
}

/// Bugs: the next request could come an epoch after a late look, and that look still let it pass. A look asked five
/// questions in a row, so a node that took 3 s for each never got the last one.
#[tokio::test]
async fn a_late_look_is_repeated_until_its_key_is_asked_again() {
    let world = World::new().await;
    let node = node().await;
    let (alpha, vote) = after_its_only_round(&world, &[&node]).await;
    let wait_for_a_look = async || {
        let asked = node.asked("liveness");
        eventually("a look", async || (node.asked("liveness") >= asked + 2).then_some(())).await;
    };

    node.view.lock().liveness_takes = Duration::from_secs(3);
    node.view.lock().others_take = Duration::from_secs(3);
    let (status, ()) = tokio::join!(status_of(&alpha, 1, &vote), wait_for_a_look());
    assert_eq!(status, 412);

    node.view.lock().attesting.insert(1);
    wait_for_a_look().await;
    assert_eq!(status_of(&alpha, 1, &vote).await, 412);
}

/// Bug: while one node hung, if only in its liveness, each key that started lost its first duty.
#[tokio::test]
async fn a_node_that_hangs_delays_only_the_first_look() {
    let world = World::new().await;
    let (sound, hung) = (node().await, node().await);
    let (alpha, vote) = after_its_only_round(&world, &[&sound, &hung]).await;

    hung.view.lock().liveness_takes = Duration::from_hours(1);
    assert_eq!(status_of(&alpha, 1, &vote).await, 412);
    eventually("the end of the look", async || (status_of(&alpha, 1, &vote).await == 200).then_some(()))
        .await;

    // A busy machine can make one of these late too.
    let mut statuses = Vec::new();
    for number in 2..KEYS {
        statuses.push(status_of(&alpha, number, &vote).await);
    }
    assert!(statuses.contains(&200), "{statuses:?}");
}

async fn wait_for_copy(signer: &EthereumSigner, number: usize, vote: &Value) {
    eventually("a refusal that names the copy", async || {
        let (status, refusal) = sign(signer, &hex_key(number), vote).await;
        assert_ne!(status, 200, "key {number}");
        refusal.contains("find the copy").then_some(())
    })
    .await;
}

/// Bugs: a key began beside its copy if the only node that showed it failed once, was behind, or had hung before.
#[tokio::test]
async fn the_only_node_shows_its_copy_despite_each_bad_habit() {
    let world = World::new().await;
    let node = node().await;
    let (alpha, vote) = after_its_only_round(&world, &[&node]).await;
    node.view.lock().attesting.extend([1, 2]);

    node.view.lock().fails_once = Some("syncing");
    wait_for_copy(&alpha, 1, &vote).await;

    node.view.lock().slots_behind = 8;
    wait_for_copy(&alpha, 2, &vote).await;
    node.view.lock().slots_behind = 0;

    node.view.lock().liveness_takes = Duration::from_hours(1);
    eventually("a missed look", async || (status_of(&alpha, 3, &vote).await == 200).then_some(())).await;
    node.view.lock().liveness_takes = Duration::from_millis(1_500);
    node.view.lock().attesting.insert(4);
    wait_for_copy(&alpha, 4, &vote).await;
}

/// Bug: on a custom network, a key began without a look if the first node was down.
#[tokio::test]
async fn a_first_node_that_is_down_does_not_hide_the_copy_that_the_second_shows() {
    let world = World::new().await;
    world.remove(0);
    world.add(0, NOTHING);
    let (down, sound) = (node().await, node().await);
    down.view.lock().refused = vec![("/", 503)];
    sound.view.lock().attesting.insert(0);

    let alpha = watching(&world, "alpha", &[&down, &sound], "").await;
    wait_for_copy(&alpha, 0, &vote(epoch_now() + 100)).await;
}

/// Bug: the aggregate made the validator live, so the key waited for its own copy.
#[tokio::test]
async fn a_key_signs_no_aggregate_after_an_attestation_that_waited_for_its_first_look() {
    let world = World::new().await;
    let node = node().await;
    let (alpha, vote) = after_its_only_round(&world, &[&node]).await;

    node.view.lock().liveness_takes = Duration::from_secs(4);
    for request in [&vote, aggregate(&world)] {
        let (status, refusal) = sign(&alpha, &hex_key(1), request).await;
        assert!(status == 412 && refusal.contains("first look"), "{status} {refusal}");
    }
}

/// Requests during the outage leave local watermarks too, so the restored history alone would hide a copy.
#[tokio::test]
async fn a_restored_key_waits_only_if_it_was_live_after_the_loss_of_its_cluster() {
    for has_copy in [false, true] {
        let world = World::new().await;
        let (past, future) = (epoch_now() - 5, epoch_now() + 100);
        world.remove(0);
        world.add(0, attested(past - 1));
        let node = node().await;
        let alpha = watching(&world, "alpha", &[&node], "").await;
        wait_for_vote(&alpha, 0, if has_copy { past } else { future }).await;
        wait_for_epochs(&node, 1).await;
        alpha.shutdown().await;

        node.view.lock().attesting.insert(0);
        world.replace_cluster(0..KEYS);
        world.raise(0, attested(future));
        let config = config_with(&world, "alpha", &[&node], "");
        enroll_ethereum(&config, true).await.unwrap();
        let alpha = start(&config).await;
        wait_for_epochs(&node, 1).await;
        assert_eq!(status_of(&alpha, 0, &vote(future + 1)).await, if has_copy { 412 } else { 200 });
    }
}

/// Bug: a node that tracked no liveness ended the wait, and the doctor did not ask it.
#[tokio::test]
async fn a_node_without_liveness_is_reported_and_ends_no_wait() {
    let world = World::new().await;
    world.remove(0);
    world.add(0, NOTHING);
    let nodes = [node().await, node().await, node().await];
    nodes.iter().for_each(|node| node.view.lock().attesting.extend([0, 6]));
    nodes[0].view.lock().tracks_nothing = true;
    nodes[1].view.lock().refused = vec![("liveness", 400)];

    let alpha = watching(&world, "alpha", &[&nodes[0], &nodes[1]], "wait_epochs = 1").await;
    wait_for_epochs(&nodes[0], 2).await;
    assert_waits(&alpha, 0, 7).await;
    let problem = async || world.guard.shared.inner().reports.get("alpha")?.witness_error.clone();
    assert!(eventually("the problem", problem).await.contains("no beacon node"));

    // This signer is not enrolled, as before a move.
    let config = config_with(&world, "beta", &nodes.each_ref(), "");
    let surroundings = Surroundings { ask_guard: true, ..Surroundings::default() };
    eventually("the findings", async || {
        let mut found = examine(&config, &surroundings).await;
        found.retain(|finding| finding.check == "witness");
        let has_remedy = found.iter().map(|it| it.message.contains("--beacon-liveness-tracking-enabled"));
        let results = Vec::from_iter(found.iter().map(|it| it.severity).zip(has_remedy));
        let expected = [(Severity::Warning, true), (Severity::Warning, true), (Severity::Good, false)];
        if results == expected { Ok(()) } else { Err(format!("{found:?}")) }
    })
    .await;
}

#[tokio::test]
async fn a_new_key_waits_while_its_old_signer_runs() {
    let world = World::new().await;
    for number in 0..2 {
        world.remove(number);
        world.add(number, NOTHING);
    }
    let node = node().await;
    node.view.lock().attesting.insert(0);
    let alpha = watching(&world, "alpha", &[&node], "wait_epochs = 2").await;
    let beta = watching(&world, "beta", &[&node], "wait_epochs = 2").await;
    wait_for_vote(&alpha, 1, 7).await;
    assert!(node.asked("liveness") >= 2);
    // An aggregate would make the validator live, so the wait would never end.
    let aggregate = aggregate(&world);
    for request in [&vote(7), aggregate] {
        let (status, refusal) = sign(&alpha, world.key(0), request).await;
        assert!(status == 412 && refusal.contains("not live for 2 epochs; so far 0"), "{status} {refusal}");
    }
    // The answer must not wait for a leader, because the client holds back the messages of other keys meanwhile.
    eventually("a refusal without a leader", async || {
        sign(&alpha, world.key(0), aggregate).await;
        world.guard.set_leader(None);
        let (_, refusal) = sign(&alpha, world.key(0), aggregate).await;
        world.guard.set_leader(Some(1));
        refusal.contains("not live for 2 epochs").then_some(())
    })
    .await;
    let never_live = [
        "AGGREGATION_SLOT",
        "DEPOSIT",
        "SYNC_COMMITTEE_SELECTION_PROOF",
        "VALIDATOR_REGISTRATION",
        "VOLUNTARY_EXIT",
    ];
    assert_eq!(signed_types(&world, &alpha, 0).await, never_live);

    // A key that has begun never waits, also at another signer, and without a beacon node.
    drop(node);
    drop(alpha);
    wait_for_vote(&start(&world.config_without_time("alpha")).await, 0, 7).await;
    wait_for_vote(&beta, 0, 8).await;
    wait_for_vote(&beta, 1, 8).await;

    // After an unfreeze it waits again, and an epoch that no node shows is not a quiet one.
    let is_refused = async |why| sign(&beta, world.key(0), aggregate).await.1.contains(why).then_some(());
    world.guard.freeze(id(0));
    eventually("a frozen key", async || is_refused("not active").await).await;
    world.guard.unfreeze(id(0));
    eventually("a waiting key", async || is_refused("so far 0").await).await;
}

/// Bug: a node on the old chain saw no copy, and ended the wait.
#[tokio::test]
async fn a_node_that_lacks_the_fork_of_the_other_nodes_ends_no_wait() {
    let world = World::new().await;
    world.remove(0);
    world.add(0, NOTHING);
    let nodes = [node().await, node().await, node().await];
    for node in &nodes[1..] {
        node.view.lock().gloas_epoch = Some(900);
        node.view.lock().refused = vec![("liveness", 503)];
    }
    let alpha = watching(&world, "alpha", &nodes.each_ref(), "wait_epochs = 2").await;

    eventually("four epochs", async || (nodes[0].asked("liveness") > 4).then_some(())).await;
    let (status, refusal) = sign(&alpha, world.key(0), &vote(7)).await;
    assert!(status == 412 && refusal.contains("so far 0"), "{status} {refusal}");

    nodes[0].view.lock().gloas_epoch = Some(900);
    wait_for_vote(&alpha, 0, 7).await;
}

#[tokio::test]
async fn only_an_attestation_without_an_approval_that_two_nodes_show_freezes_a_key() {
    let world = World::new().await;
    let [copied, lied_about, aggregator, approved, quiet] = [0, 1, 2, 3, 4];
    let nodes = [node().await, node().await];
    for node in &nodes {
        node.view.lock().attesting.extend([copied, approved]);
        node.view.lock().aggregating.insert(aggregator);
    }
    nodes[0].view.lock().attesting.insert(lied_about);
    // By default, the word of two nodes stops no key that may be in use.
    nodes.iter().for_each(|node| node.view.lock().slashed = [approved].into());
    let _alpha = watching(&world, "alpha", &[&nodes[0], &nodes[1]], "").await;
    // Only the guard cluster knows this, not the local watermark.
    world.raise(approved, attested(epoch_now() + 1000));
    let state = |number| world.guard.shared.inner().state.key(id(number)).unwrap().state.clone();
    eventually("the freeze", async || (state(copied) != KeyState::Active).then_some(())).await;
    assert!(state(copied).to_string().contains("witness: "), "{}", state(copied));
    let asked = nodes[1].asked("rewards");
    eventually("another epoch", async || (nodes[1].asked("rewards") > asked).then_some(())).await;
    for number in [lied_about, aggregator, approved, quiet] {
        assert_eq!(state(number), KeyState::Active, "key {number}");
    }
}

#[tokio::test]
async fn the_beacon_nodes_set_and_withdraw_the_epoch_of_the_fork() {
    let world = World::new().await;
    let nodes = [node().await, node().await, node().await];
    let target = 200;
    nodes[..2].iter().for_each(|node| node.view.lock().gloas_epoch = Some(target));
    let alpha = watching(&world, "alpha", &nodes.each_ref(), "").await;
    let is_reported = async |part: &str| {
        let report = world.guard.shared.inner().reports.get("alpha")?.clone();
        report.fork_conflict.or(report.fork_advice)?.contains(part).then_some(())
    };

    eventually("the old node", async || is_reported("node 3 does not know").await).await;
    let mut upgraded = vote(target);
    upgraded["fork_info"]["fork"]["current_version"] = "0x07000000".into();
    upgraded["fork_info"]["fork"]["epoch"] = target.to_string().into();
    assert_eq!(status_of(&alpha, 0, &vote(target)).await, 412);
    assert_eq!(status_of(&alpha, 0, &upgraded).await, 200);

    nodes[1].view.lock().gloas_epoch = Some(900);
    eventually("the conflict", async || is_reported("node 2 has 900").await).await;
    assert_eq!(status_of(&alpha, 0, &vote(target + 1)).await, 200);
}

/// Bug: a slot was taken for an epoch, so the warning was due in the year 2217.
#[tokio::test]
async fn a_signer_without_the_epoch_reports_the_announced_time_of_the_fork() {
    let world = World::new().await;
    let _alpha = start(&world.enrolled().await).await;

    let reported = async || world.guard.shared.inner().reports.get("alpha")?.fork_at;
    assert_eq!(eventually("the report", reported).await, 1_800_974_423, "2027-01-26");
}

#[tokio::test]
async fn a_fork_with_a_new_name_is_reported_with_its_time() {
    let world = World::new().await;
    let node = node().await;
    node.view.lock().heze_epoch = Some(900);
    let _alpha = watching(&world, "alpha", &[&node], "").await;

    let reported = async || {
        let report = world.guard.shared.inner().reports.get("alpha")?.clone();
        report.fork_at.filter(|_| report.fork_advice.is_some_and(|it| it.contains("HEZE at epoch 900")))
    };
    assert_eq!(eventually("the report", reported).await, 1_700_000_900);
}
