//! Sessions: what they report, what they receive, and how they reconnect.

use interlock_client::fake_guard::{CLUSTER, FakeGuard, PATIENCE};
use interlock_client::{
    Channels, GuardEndpoint, KeyHealth, KeyView, LeaderClient, SessionIdentity, SessionSettings, Sessions,
};
use interlock_core::cometbft::{Position, Step};
use interlock_core::{ClusterId, Epoch, Incarnation, KeyId, State};
use interlock_proto::Role;
use interlock_proto::v1::GetKeyRequest;
use interlock_proto::v1::guard_client::GuardClient;
use interlock_testkit::wait::eventually;
use std::time::Duration;
use tokio::sync::watch;

const ALPHA: Incarnation = Incarnation([1; 16]);

struct World {
    fake: FakeGuard,
    leader: LeaderClient,
    sessions: Sessions,
    health: watch::Sender<Vec<KeyHealth>>,
    key: KeyId,
}

impl World {
    async fn new() -> Self {
        Self::beside(FakeGuard::start(3).await).await
    }

    async fn beside(fake: FakeGuard) -> Self {
        let key = fake.add_key("val", "chain-1", &[3; 32], &["alpha"], 0);
        let tls = fake.tls("alpha", Role::Signer).load().unwrap();
        let leader = LeaderClient::new(Channels::new(&fake.endpoints, &tls).unwrap());
        let (health, receiver) = watch::channel(vec![health_of(key, None)]);
        let identity =
            SessionIdentity { cluster: CLUSTER, incarnation: ALPHA, keys: vec![key], region: String::new() };
        let settings = SessionSettings {
            heartbeat_interval: Duration::from_millis(50),
            stall_timeout: Duration::from_millis(1_000),
        };
        let sessions = Sessions::start(leader.clone(), identity, settings, receiver);
        Self { fake, leader, sessions, health, key }
    }

    async fn view(&self, condition: impl FnMut(&Option<KeyView>) -> bool) -> KeyView {
        let mut view = self.sessions.view(self.key).unwrap();
        let found = tokio::time::timeout(PATIENCE, view.wait_for(condition)).await;
        found.expect("the view never became so").unwrap().clone().unwrap()
    }
}

fn health_of(key: KeyId, signed: Option<Position>) -> KeyHealth {
    KeyHealth { node_connected: true, asked: signed, signed, ..KeyHealth::fresh(key) }
}

#[tokio::test]
async fn a_grant_reaches_the_view_and_the_leader_is_learnt() {
    let world = World::new().await;
    assert_eq!(world.fake.wait_sessions("alpha").await, ALPHA);
    let before = world.view(Option::is_some).await;
    assert_eq!((before.holder, before.epoch), (None, Epoch(0)));

    world.fake.grant(world.key, "alpha", ALPHA);
    let after = world.view(|view| view.as_ref().is_some_and(|view| view.epoch == Epoch(1))).await;
    assert_eq!(after.holder.unwrap().incarnation, ALPHA);
    assert!(after.log_index > before.log_index);

    // Only the leader itself reports that it is the leader.
    eventually("the leader to be known", async || world.leader.leader() == Some(1)).await;
}

#[tokio::test]
async fn health_reaches_every_node() {
    let world = World::new().await;
    world.fake.wait_sessions("alpha").await;
    let signed = Position { height: 9, round: 1, step: Step::Precommit };
    world.health.send(vec![health_of(world.key, Some(signed))]).unwrap();
    let expected = interlock_proto::position_to_wire(signed);
    world
        .fake
        .wait("the health on every node", |inner| {
            let current = |keys: &[interlock_proto::v1::KeyHealth]| {
                keys.first().is_some_and(|k| k.signed == Some(expected))
            };
            (inner.sessions.values().filter(|(_, keys)| current(keys)).count() == 3).then_some(())
        })
        .await;
}

/// A heartbeat omits values that the node already knows. Each new session sends them again.
#[tokio::test]
async fn heartbeats_mention_what_has_changed() {
    let world = World::new().await;
    world.fake.wait_sessions("alpha").await;
    let told = |count: usize| {
        world.fake.wait("word of the key", move |inner| {
            let told = inner.sessions.values().all(|(_, keys)| keys.len() == 1);
            (told && inner.mentioned >= count).then_some(inner.mentioned)
        })
    };
    assert_eq!(told(3).await, 3, "by each node once");
    let heard = world.fake.shared.inner().heartbeats;
    world.fake.wait("more heartbeats", |inner| (inner.heartbeats >= heard + 12).then_some(())).await;
    let signed = Position { height: 9, round: 1, step: Step::Precommit };
    world.health.send(vec![health_of(world.key, Some(signed))]).unwrap();
    assert_eq!(told(6).await, 6, "the change, and no heartbeat in between");
    world.fake.set_up(2, false);
    world.fake.wait("the loss", |inner| (inner.sessions.len() == 2).then_some(())).await;
    world.fake.set_up(2, true);
    world.fake.wait_sessions("alpha").await;
    assert_eq!(told(7).await, 7, "a new session begins with everything");
}

#[tokio::test]
async fn a_cut_session_comes_back_and_a_silent_one_is_dropped() {
    let world = World::new().await;
    world.fake.wait_sessions("alpha").await;
    world.fake.set_up(2, false);
    world.fake.wait("the loss", |inner| (inner.sessions.len() == 2).then_some(())).await;
    world.fake.set_up(2, true);
    world.fake.wait_sessions("alpha").await;

    world.fake.set_silent(3);
    world.fake.wait("the drop", |inner| (inner.sessions.len() == 2).then_some(())).await;
}

/// Whether the node answers, even if only with an error about the request.
async fn answers(channels: &Channels, node_id: u64) -> bool {
    let mut guard = GuardClient::new(channels.channel(node_id).unwrap());
    let asked = guard.get_key(GetKeyRequest::default()).await;
    std::error::Error::source(&asked.unwrap_err()).is_none()
}

/// Like an edited configuration of a running signer.
#[tokio::test]
async fn sessions_follow_the_guard_nodes_that_are_configured() {
    let world = World::new().await;
    world.fake.wait_sessions("alpha").await;
    let (channels, all) = (world.leader.channels(), &world.fake.endpoints);
    let sessions = |count: usize| {
        world.fake.wait("the sessions", move |inner| (inner.sessions.len() == count).then_some(()))
    };
    channels.set_endpoints(&all[..2]).unwrap();
    sessions(2).await;
    assert_eq!(channels.node_ids().collect::<Vec<_>>(), [1, 2]);
    channels.set_endpoints(&[]).unwrap_err();
    assert_eq!(channels.node_ids().count(), 2, "what is wrong changes nothing");

    // The configured address of node 3 belongs to another node, as its certificate shows.
    let elsewhere = GuardEndpoint { id: 3, address: all[0].address.clone() };
    channels.set_endpoints(&[all[0].clone(), all[1].clone(), elsewhere]).unwrap();
    assert!(!answers(channels, 3).await);
    channels.set_endpoints(all).unwrap();
    sessions(3).await;

    // Open connections stay open, and the next connection uses the new address.
    let wrong =
        |endpoint: &GuardEndpoint| GuardEndpoint { address: "127.0.0.1:1".to_owned(), ..endpoint.clone() };
    channels.set_endpoints(&all.iter().map(wrong).collect::<Vec<_>>()).unwrap();
    assert!(answers(channels, 2).await);
    world.fake.set_up(2, false);
    sessions(2).await;
    world.fake.set_up(2, true);
    assert!(!answers(channels, 2).await);
    channels.set_endpoints(all).unwrap();
    sessions(3).await;
}

#[tokio::test]
async fn a_node_of_another_cluster_is_never_used() {
    let other = ClusterId([8; 16]);
    let fake = FakeGuard::start(3).await;
    fake.shared.inner().welcome_cluster = Some(other);
    never_used(World::beside(fake).await).await;
    // It refuses the session before any welcome.
    let fake = FakeGuard::start(3).await;
    fake.shared.inner().state = State::genesis(other);
    never_used(World::beside(fake).await).await;
}

async fn never_used(world: World) {
    let limits = interlock_client::CallLimits {
        deadline: tokio::time::Instant::now() + PATIENCE,
        attempt_timeout: PATIENCE,
        repeat: interlock_client::Repeat::Always,
    };
    // When every node is barred, the client has no node to ask.
    let selector = interlock_client::KeySelector::Id(world.key);
    let is_refused = async || interlock_client::get_key(&world.leader, &selector, limits).await.is_err();
    eventually("the nodes to be out of use", is_refused).await;
    assert_eq!(*world.sessions.view(world.key).unwrap().borrow(), None);
}
