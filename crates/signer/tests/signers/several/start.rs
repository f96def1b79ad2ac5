//! What a start checks for each key, what the signer shows of them, and what a shutdown leaves.

use super::{STATE, World, free_address, get, http, write_private};
use crate::rig::{CHAIN, key_file, prevote, write_key_file};
use ed25519_dalek::SigningKey;
use interlock_client::fake_guard::Answer;
use interlock_core::Incarnation;
use interlock_disk::Disk as _;
use interlock_privval::{Message, SignVoteRequest};
use interlock_proto::Role;
use interlock_signer::{
    Signer, SignerConfig, SplitKeyError, StartError, check_shares, check_start, read_watermarks,
};
use interlock_testkit::wait::eventually;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

impl World {
    async fn refused(&self, config: &SignerConfig) -> StartError {
        Signer::start_on(Arc::new(self.disk.clone()), config, None).await.unwrap_err()
    }
}

#[tokio::test]
async fn a_start_puts_signer_and_chain_into_every_watermark() {
    let mut world = World::of_three().await;
    world.enroll().await;
    world.config.tls = world.rig.guard.tls("beta", Role::Signer);
    world.start(&[]).await.shutdown().await;
    let found = read_watermarks(&world.disk, Path::new(STATE)).unwrap();
    assert_eq!(found.into_iter().map(|found| found.signer).collect::<Vec<_>>(), vec!["beta".parse().ok(); 3]);
    world.config.keys[2].chain_id = "chain-2".parse().unwrap();
    let error = world.refused(&world.config).await;
    assert!(
        matches!(&error, StartError::OtherChain { enrolled, .. } if enrolled.as_str() == CHAIN),
        "{error}"
    );
    write_key_file(&world.rig.path("three.json"), &SigningKey::from_bytes(&[9; 32]), 0o600);
    assert!(matches!(world.refused(&world.config).await, StartError::WrongKey { .. }));
}

#[tokio::test]
async fn a_check_of_the_configuration_finds_what_stops_a_start() {
    let mut world = World::of_three().await;
    world.add_split();
    world.enroll().await;
    assert_eq!(check_start(&world.config).unwrap(), 0);
    let changes: [fn(&World, &mut SignerConfig); 5] = [
        |world, config| config.keys[2].place = key_file(world.rig.path("absent")),
        |world, config| config.keys[2].place = key_file(world.rig.path("key.json")),
        |world, config| config.metrics.token_file = Some(world.rig.path("absent")),
        |world, config| config.tls = world.rig.guard.tls("alpha", Role::Viewer),
        |_, config| config.timing.redial_ms = 0,
    ];
    for change in changes {
        let mut config = world.config.clone();
        change(&world, &mut config);
        assert_eq!(check_start(&config).unwrap_err().to_string(), world.refused(&config).await.to_string());
    }
    let mut own = world.config.clone();
    own.cosigners.push(own.cosigners[0].clone());
    own.cosigners[1].name = "alpha".parse().unwrap();
    assert!(matches!(world.refused(&own).await, StartError::OwnCosigner { .. }));
}

#[tokio::test]
async fn no_key_starts_while_a_watermark_of_the_last_one_is_missing() {
    let mut world = World::of_three().await;
    world.add_split();
    world.enroll().await;
    for file in ["/state/hub.watermark", "/state/hub.share-watermark"].map(Path::new) {
        world.disk.rename(file, Path::new("/state/away")).unwrap();
        assert!(matches!(world.refused(&world.config).await, StartError::Watermark(_)));
        world.disk.rename(Path::new("/state/away"), file).unwrap();
    }
}

#[tokio::test]
async fn shares_are_checked_for_the_named_key_and_a_silent_cosigner_is_no_success() {
    let mut world = World::new().await;
    world.add_split();
    let check = async |name: &str| {
        Box::pin(check_shares(&world.config, &name.parse().unwrap(), Duration::ZERO)).await
    };
    assert!(matches!(check("other").await, Err(SplitKeyError::NoKey(_))));
    assert!(matches!(check("val").await, Err(SplitKeyError::Whole(_))));
    let sets = check("hub").await.unwrap();
    assert!(sets.len() == 1 && sets[0].found.is_err(), "{sets:?}");
}

#[tokio::test]
async fn a_shutdown_answers_the_running_request_and_returns_every_lease_of_this_process() {
    let mut world = World::of_three().await;
    let (mut first, mut node) = (world.node(0).await, world.node(2).await);
    world.enroll().await;
    let (signer, guard) = (world.start(&["three", "val"]).await, &world.rig.guard);
    guard.grant(world.id("two"), "alpha", Incarnation([9; 16]));
    first.accept().await;
    first.vote(prevote(5, 1)).await.unwrap();
    node.accept().await;
    let asked = guard.shared.inner().asked.len();
    guard.script(1, Answer::Late(Duration::from_millis(200)));
    let vote =
        SignVoteRequest { vote: Some(prevote(31, 1)), chain_id: CHAIN.to_owned(), ..Default::default() };
    node.send(Message::SignVoteRequest(vote)).await;
    guard.wait("the request", |inner| (inner.asked.len() > asked).then_some(())).await;
    signer.shutdown().await;
    let Message::SignedVoteResponse(reply) = node.receive().await else { panic!("not a vote") };
    assert_eq!((reply.error, reply.vote.signature.len()), (None, 64));
    assert_eq!(
        ["val", "two", "three"].map(|name| guard.holder(world.id(name)).is_some()),
        [false, true, false]
    );
}

#[tokio::test]
async fn under_a_public_name_metrics_need_the_token_and_health_does_not() {
    const TOKEN: &str = "0123456789abcdef0123456789abcdef";
    let (mut world, address) = (World::new().await, free_address());
    write_private(&world.rig.path("token"), TOKEN);
    (world.config.listen.http, world.config.metrics.token_file) =
        (Some(address), Some(world.rig.path("token")));
    world.enroll().await;
    let _signer = world.start(&[]).await;
    for (path, token, expected) in
        [("/metrics", "", 403), ("/metrics", &TOKEN[1..], 403), ("/metrics", TOKEN, 200), ("/livez", "", 200)]
    {
        let headers = format!("Host: signer.example\r\nAuthorization: Bearer {token}");
        let (status, body) = http(address, &format!("GET {path}"), &headers, "").await;
        assert_eq!((status, body.contains("key=\"val\"")), (expected, token == TOKEN), "{path} {token}");
    }
}

/// Waits until a page has all these lines. Returns its status.
async fn shows(address: SocketAddr, path: &str, lines: &[&str]) -> u16 {
    eventually(&format!("{lines:?} in {path}"), async || {
        let (status, page) = get(address, path).await;
        let is_complete = lines.iter().all(|line| page.lines().any(|found| found == *line));
        if is_complete { Ok(status) } else { Err(page) }
    })
    .await
}

#[tokio::test]
async fn each_key_has_its_own_metrics_and_one_bad_key_does_not_make_the_signer_unready() {
    let (mut world, address) = (World::new().await, free_address());
    let two = world.add("two", 20);
    world.rig.guard.allow_windows(two, 4);
    let (mut first, mut second) = (world.node(0).await, world.node(1).await);
    world.config.listen.http = Some(address);
    world.rig.guard.set_up(3, false);
    world.enroll().await;
    let _signer = world.start(&["two"]).await;
    second.accept().await;
    second.vote(prevote(21, 1)).await.unwrap();
    let unconnected = "[!] node_connected: 1 of 2 keys have no validator node connected";
    assert_eq!(shows(address, "/readyz", &[unconnected, "ok"]).await, 200);
    first.accept().await;
    assert_eq!(shows(address, "/readyz", &["ok"]).await, 200, "one guard node may be down");
    world.fail("two.watermark");
    second.vote(prevote(40, 1)).await.unwrap_err();
    assert_eq!(shows(address, "/readyz", &["[!] disk: 1 of 2 keys cannot sign: the disk failed"]).await, 200);
    let lines = [
        "interlock_signer_lease_held{key=\"val\"} 0",
        "interlock_signer_lease_held{key=\"two\"} 1",
        "interlock_signer_key_healthy{key=\"val\"} 1",
        "interlock_signer_key_healthy{key=\"two\"} 0",
        "interlock_signer_window_height{key=\"two\"} 25",
        "interlock_signer_last_signed_height{key=\"two\"} 21",
        "interlock_signer_guard_connected{node=\"3\"} 0",
        "interlock_signer_certificate_files_wrong 0",
    ];
    shows(address, "/metrics", &lines).await;
}
