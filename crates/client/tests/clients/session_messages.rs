//! The single messages of sessions with several keys, in both directions.

use crate::scripted::{Nodes, lost, until};
use futures::{FutureExt as _, StreamExt as _};
use interlock_client::fake_guard::{CLUSTER, PATIENCE};
use interlock_client::{
    CallLimits, ChannelsError, GUARD_NODES_MAX, GuardEndpoint, KeyHealth, KeySelector, KeyView, LeaderClient,
    Of, Repeat, SessionIdentity, SessionSettings, Sessions, get_key,
};
use interlock_core::cometbft::{Content, Position, Step, Timestamp};
use interlock_core::{Digest, Epoch, Holder, Incarnation, KeyId, SignerId};
use interlock_proto::v1::session_event::Kind;
use interlock_proto::v1::session_request;
use interlock_proto::{HolderSignature, Role, lease_to_wire, position_to_wire, timestamp_to_wire, v1};
use interlock_tls::test_ca::Authority;
use std::time::Duration;
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, timeout};
use tokio_stream::wrappers::UnboundedReceiverStream;
use tonic::{Status, Streaming};

const ALPHA: Incarnation = Incarnation([1; 16]);
const KEYS: [KeyId; 3] = [KeyId([1; 32]), KeyId([2; 32]), KeyId([3; 32])];

/// The node's end of one session.
struct Session {
    node: u64,
    requests: Streaming<v1::SessionRequest>,
    events: mpsc::UnboundedSender<Result<v1::SessionEvent, Status>>,
}

impl Session {
    fn send(&self, kind: Kind) {
        self.events.send(Ok(v1::SessionEvent { kind: Some(kind) })).unwrap();
    }

    fn welcome(&self, node_id: u64) {
        self.send(Kind::Welcome(v1::Welcome {
            cluster_id: CLUSTER.0.to_vec(),
            node_id,
            ..Default::default()
        }));
    }

    async fn next(&mut self) -> session_request::Kind {
        timeout(PATIENCE, self.requests.message()).await.unwrap().unwrap().unwrap().kind.unwrap()
    }

    /// The next heartbeat that fits.
    async fn heartbeat(&mut self, fits: impl Fn(&v1::Heartbeat) -> bool) -> v1::Heartbeat {
        let found = async {
            loop {
                match self.next().await {
                    session_request::Kind::Heartbeat(heartbeat) if fits(&heartbeat) => return heartbeat,
                    _ => {}
                }
            }
        };
        timeout(PATIENCE, found).await.unwrap()
    }
}

struct World {
    nodes: Nodes,
    leader: LeaderClient,
    sessions: Sessions,
    health: watch::Sender<Vec<KeyHealth>>,
    opened: mpsc::UnboundedReceiver<Session>,
}

impl World {
    /// Only node 1 is configured.
    async fn new(heartbeat_interval: Duration) -> Self {
        let nodes = Nodes::start(2).await;
        trust_a_second_authority(&nodes);
        let (open, opened) = mpsc::unbounded_channel();
        nodes.on_stream("Session", move |node, requests: Streaming<v1::SessionRequest>| {
            let (events, sent) = mpsc::unbounded_channel();
            let _test_has_ended = open.send(Session { node, requests, events });
            std::future::ready(Ok(UnboundedReceiverStream::new(sent).boxed())).boxed()
        });
        let leader = LeaderClient::new(nodes.channels(Role::Signer, &nodes.endpoints[..1]));
        let (health, receiver) = watch::channel(KEYS.map(KeyHealth::fresh).to_vec());
        let identity = SessionIdentity {
            cluster: CLUSTER,
            incarnation: ALPHA,
            keys: KEYS.to_vec(),
            region: "north".to_owned(),
        };
        let settings = SessionSettings { heartbeat_interval, stall_timeout: 10 * PATIENCE };
        let sessions = Sessions::start(leader.clone(), identity, settings, receiver);
        Self { nodes, leader, sessions, health, opened }
    }

    async fn opened(&mut self) -> Session {
        timeout(PATIENCE, self.opened.recv()).await.unwrap().unwrap()
    }

    async fn welcomed(&mut self) -> Session {
        let session = self.opened().await;
        session.welcome(session.node);
        until("an open session", || self.sessions.open().read().contains(&(session.node, true))).await;
        session
    }

    /// Sends an update, and waits until everything before it has arrived too.
    async fn update(&self, session: &Session, key: KeyId, update: v1::KeyUpdate) -> KeyView {
        let (mut view, log_index) = (self.sessions.view(key).unwrap(), update.log_index);
        session.send(Kind::KeyUpdate(v1::KeyUpdate { key_id: key.0.to_vec(), ..update }));
        let arrived = view.wait_for(|view| view.as_ref().is_some_and(|view| view.log_index == log_index));
        timeout(PATIENCE, arrived).await.unwrap().unwrap().clone().unwrap()
    }

    /// Whether a request reaches a node.
    async fn asks_a_node(&self) -> bool {
        let asked = self.nodes.in_turn::<v1::GetKeyRequest, v1::GetKeyResponse>("GetKey", vec![Err(lost())]);
        let limits = CallLimits {
            deadline: Instant::now() + PATIENCE,
            attempt_timeout: PATIENCE,
            repeat: Repeat::IfNotCommitted,
        };
        get_key(&self.leader, &KeySelector::Id(KEYS[0]), limits).await.unwrap_err();
        !asked.nodes().is_empty()
    }
}

/// Its certificate ends earlier than all others, so the end of the CAs is not that of the signer's certificate.
fn trust_a_second_authority(nodes: &Nodes) {
    let second = Authority::with(&rcgen::PKCS_ECDSA_P256_SHA256, |params| {
        params.not_after = rcgen::date_time_ymd(3000, 1, 1)
    })
    .issuer;
    std::fs::write(nodes.pki.files("alpha", Role::Signer).ca, nodes.pki.ca_pem() + &second.pem()).unwrap();
}

/// So long that only a change of the health causes a heartbeat.
const RARELY: Duration = Duration::from_secs(3_600);

fn at(height: u64) -> Position {
    Position { height, round: 0, step: Step::Prevote }
}

fn signature(height: u64) -> HolderSignature {
    let timestamp = Timestamp { seconds: 1, nanos: 2 };
    HolderSignature {
        position: at(height),
        signature: vec![1; 64],
        timestamp,
        extension_signature: Vec::new(),
    }
}

fn free(log_index: u64) -> v1::KeyUpdate {
    v1::KeyUpdate { lease: Some(lease_to_wire(None, Epoch(3))), log_index, ..Default::default() }
}

#[tokio::test]
async fn a_heartbeat_has_each_changed_key_with_the_signatures_that_are_new_for_it() {
    let mut world = World::new(RARELY).await;
    let mut session = world.welcomed().await;
    let hello = v1::Hello {
        cluster_id: CLUSTER.0.to_vec(),
        incarnation: ALPHA.0.to_vec(),
        key_ids: KEYS.map(|key| key.0.to_vec()).to_vec(),
        region: "north".to_owned(),
    };
    assert_eq!(session.next().await, session_request::Kind::Hello(hello));
    let mut change = async |change: fn(&mut [KeyHealth])| {
        world.health.send_modify(|health| change(health));
        let heartbeat = session.heartbeat(|heartbeat| !heartbeat.keys.is_empty()).await;
        heartbeat.keys.iter().map(|key| (key.key_id[0], key.fit, key.signatures.len())).collect::<Vec<_>>()
    };
    assert_eq!(change(|_| {}).await, [(1, true, 0), (2, true, 0), (3, true, 0)]);
    assert_eq!(change(|keys| assert!(keys[0].signatures.add(signature(5)))).await, [(1, true, 1)]);
    assert_eq!(change(|keys| assert!(keys[2].signatures.add(signature(5)))).await, [(3, true, 1)]);
    assert_eq!(change(|keys| assert!(keys[2].signatures.add(signature(6)))).await, [(3, true, 1)]);
    assert_eq!(change(|keys| [keys[1].fit, keys[2].fit] = [false; 2]).await, [(2, false, 0), (3, false, 0)]);
    assert_eq!(change(|keys| keys[1].fit = true).await, [(2, true, 0)], "back to what it was at first");
}

#[tokio::test]
async fn every_heartbeat_says_when_the_certificate_and_the_first_token_end() {
    let mut world = World::new(Duration::from_millis(10)).await;
    let mut session = world.welcomed().await;
    let expiries = world.nodes.pki.files("alpha", Role::Signer).load().unwrap().status().expiries;
    let own = expiries.iter().find(|expiry| expiry.of == Of::Own).map(|expiry| expiry.at_unix_seconds);
    for (ends, first) in
        [([None, Some(30), Some(20)], Some(20)), ([None, Some(30), Some(90)], Some(30)), ([None; 3], None)]
    {
        let health = KEYS
            .iter()
            .zip(ends)
            .map(|(key, token_expires_at)| KeyHealth { token_expires_at, ..KeyHealth::fresh(*key) });
        world.health.send(health.collect()).unwrap();
        session.heartbeat(|heartbeat| heartbeat.key_store_token_expires_at == first).await;
        let next = session.heartbeat(|_| true).await;
        assert_eq!((next.key_store_token_expires_at, next.certificate_expires_at), (first, own));
    }
}

#[tokio::test]
async fn an_update_reaches_the_view_of_its_key_with_every_value() {
    let mut world = World::new(RARELY).await;
    let session = world.welcomed().await;
    let holder = Holder { signer: SignerId::parse("alpha").unwrap(), incarnation: ALPHA };
    let content = Content { payload: Digest([6; 32]), timestamp: Timestamp { seconds: 7, nanos: 8 } };
    let whole = v1::KeyUpdate {
        lease: Some(lease_to_wire(Some(&holder), Epoch(3))),
        active: true,
        approved: Some(position_to_wire(at(12))),
        approved_payload: Some(content.payload.0.to_vec()),
        approved_timestamp: Some(timestamp_to_wire(content.timestamp)),
        window_heights: 4,
        signed: Some(position_to_wire(at(11))),
        ..free(20)
    };
    // An update of a key that this process does not have is ignored.
    session.send(Kind::KeyUpdate(v1::KeyUpdate { key_id: vec![9; 32], ..free(19) }));
    let view = world.update(&session, KEYS[1], whole.clone()).await;
    assert_eq!((view.holder, view.epoch, view.active, view.shared), (Some(holder), Epoch(3), true, false));
    assert_eq!((view.approved, view.signed, view.content), (Some(at(12)), Some(at(11)), Some(content)));
    assert_eq!(view.window_heights, 4);
    assert_eq!(*world.sessions.view(KEYS[0]).unwrap().borrow(), None);

    // The lease ends without a new epoch, and the key is stopped.
    let released = v1::KeyUpdate { approved: whole.approved, shared: true, ..free(21) };
    let view = world.update(&session, KEYS[1], released).await;
    assert_eq!((view.holder, view.active, view.shared, view.signed), (None, false, true, None));
    assert_eq!((view.window_heights, view.content), (0, None));

    let without_time = v1::KeyUpdate { approved_timestamp: None, ..whole };
    assert_eq!(world.update(&session, KEYS[2], without_time).await.content, None);
}

#[tokio::test]
async fn an_order_to_drain_reaches_only_its_key_and_the_newest_counts() {
    let mut world = World::new(RARELY).await;
    let session = world.welcomed().await;
    for (epoch, seconds) in [(3, 20), (4, 5)] {
        let before = Instant::now();
        session.send(Kind::Drain(v1::Drain {
            key_id: KEYS[1].0.to_vec(),
            epoch,
            ends_after_ms: seconds * 1_000,
        }));
        world.update(&session, KEYS[0], free(epoch)).await;
        let order = |key| *world.sessions.drain(key).unwrap().borrow();
        assert_eq!((order(KEYS[0]), order(KEYS[2])), (None, None));
        let (order, length) = (order(KEYS[1]).unwrap(), Duration::from_secs(seconds));
        assert_eq!(order.epoch, Epoch(epoch));
        assert!((before + length..=Instant::now() + length).contains(&order.until));
    }
}

#[tokio::test]
async fn only_the_leader_itself_says_who_leads() {
    let mut world = World::new(RARELY).await;
    let session = world.welcomed().await;
    for (sequence, named, expected) in [(1, None, None), (2, Some(2), None), (3, Some(1), Some(1))] {
        session.send(Kind::HeartbeatAck(v1::HeartbeatAck { sequence, leader: named, ..Default::default() }));
        world.update(&session, KEYS[0], free(sequence)).await;
        assert_eq!(world.leader.leader(), expected);
    }
}

#[tokio::test]
async fn a_node_gets_no_requests_from_its_refusal_until_its_next_welcome() {
    type End = fn(&Session);
    fn fail(session: &Session, status: Status) {
        session.events.send(Err(status)).unwrap();
    }
    let cases: [(End, bool); 5] = [
        (|session| session.welcome(2), false),
        (|session| fail(session, Status::failed_precondition("another cluster")), false),
        (|session| fail(session, Status::already_exists("another session of this process")), true),
        (|session| fail(session, Status::resource_exhausted("too many sessions")), true),
        (|session| fail(session, lost()), true),
    ];
    let case = async |(number, (end, is_asked)): (usize, (End, bool))| {
        let mut world = World::new(RARELY).await;
        let first = world.opened().await;
        end(&first);
        let second = world.opened().await;
        // A change of the configuration does not bring the node back.
        world.leader.channels().set_endpoints(&world.nodes.endpoints[..1]).unwrap();
        assert_eq!(world.asks_a_node().await, is_asked, "case {number}");
        assert_eq!(world.sessions.open().read(), [(1, false)]);
        second.welcome(1);
        until("an open session", || world.sessions.open().read() == [(1, true)]).await;
        assert!(world.asks_a_node().await, "case {number}");
        drop(second);
        until("a closed session", || world.sessions.open().read() == [(1, false)]).await;
    };
    futures::future::join_all(cases.into_iter().enumerate().map(case)).await;
}

#[tokio::test]
async fn a_node_that_replaces_another_gets_a_session() {
    let mut world = World::new(RARELY).await;
    let _first = world.welcomed().await;
    let (channels, all) = (world.leader.channels().clone(), world.nodes.endpoints.clone());
    channels.set_endpoints(&all).unwrap();
    let _second = world.welcomed().await;
    assert_eq!(world.sessions.open().read(), [(1, true), (2, true)]);
    channels.set_endpoints(&all[..1]).unwrap();
    until("one node", || world.sessions.open().read() == [(1, true)]).await;
    channels.set_endpoints(&all[1..]).unwrap();
    assert_eq!(world.welcomed().await.node, 2);
    assert_eq!(world.sessions.open().read(), [(2, true)]);
}

#[tokio::test]
async fn a_configuration_with_one_wrong_section_changes_no_address() {
    let nodes = Nodes::start(2).await;
    let channels = nodes.channels(Role::Signer, &nodes.endpoints);
    let [first, second] = [0, 1].map(|at| nodes.endpoints[at].address.as_str());
    let guard = |id, address: &str| GuardEndpoint { id, address: address.to_owned() };
    let many = |count| (1..).take(count).map(|id| guard(id, second)).collect::<Vec<_>>();
    let refused = |guards: &[GuardEndpoint]| channels.set_endpoints(guards).unwrap_err();
    assert!(matches!(
        refused(&[guard(1, second), guard(2, "no port")]),
        ChannelsError::Address { id: 2, .. }
    ));
    assert!(matches!(
        refused(&[guard(1, second), guard(3, "no port")]),
        ChannelsError::Address { id: 3, .. }
    ));
    assert!(matches!(refused(&[guard(1, second), guard(1, second)]), ChannelsError::Duplicate { id: 1 }));
    assert!(matches!(refused(&many(GUARD_NODES_MAX + 1)), ChannelsError::Count { .. }));
    let addresses = || channels.node_ids().filter_map(|id| channels.address(id)).collect::<Vec<_>>();
    assert_eq!(addresses(), [first, second]);
    channels.set_endpoints(&[guard(1, second), guard(2, first)]).unwrap();
    assert_eq!(addresses(), [second, first]);
    channels.set_endpoints(&many(GUARD_NODES_MAX)).unwrap();
    assert_eq!(addresses(), [second; GUARD_NODES_MAX]);
}

#[tokio::test]
async fn a_resting_node_gets_no_heartbeat_for_a_signature_until_its_rest_ends() {
    let mut world = World::new(RARELY).await;
    let mut session = world.welcomed().await;
    assert!(!session.heartbeat(|_| true).await.needs_no_ack, "the first answer names the leader");
    let ack = |leader, rest_ms| {
        Kind::HeartbeatAck(v1::HeartbeatAck {
            sequence: 1,
            leader: Some(leader),
            rest_ms,
            ..Default::default()
        })
    };
    session.send(ack(2, 250));
    for height in 1..=3 {
        world.update(&session, KEYS[0], free(height)).await;
        world.health.send_modify(|keys| assert!(keys[0].signatures.add(signature(height))));
        tokio::time::sleep(Duration::from_millis(30)).await;
    }
    session.send(ack(1, 0));
    let heartbeat = session.heartbeat(|_| true).await;
    assert_eq!((heartbeat.sequence, heartbeat.keys[0].signatures.len()), (2, 3));
}

#[tokio::test]
async fn heartbeats_ask_for_an_answer_only_from_time_to_time() {
    let mut world = World::new(Duration::from_millis(10)).await;
    let mut session = world.welcomed().await;
    session.send(Kind::HeartbeatAck(v1::HeartbeatAck { sequence: 1, leader: Some(1), ..Default::default() }));
    session.heartbeat(|heartbeat| heartbeat.needs_no_ack).await;
    session.heartbeat(|heartbeat| !heartbeat.needs_no_ack).await;
}

#[tokio::test]
async fn a_node_gets_each_signed_position_and_only_the_signatures_that_it_needs() {
    let mut world = World::new(Duration::from_millis(10)).await;
    let mut session = world.welcomed().await;
    for (height, needs_no_signatures) in [(1, false), (2, true), (3, false)] {
        session.send(Kind::HeartbeatAck(v1::HeartbeatAck { needs_no_signatures, ..Default::default() }));
        world.update(&session, KEYS[0], free(height)).await;
        world.health.send_modify(|keys| {
            keys[0].signed = Some(signature(height).position);
            keys[0].signatures.add(signature(height));
        });

        let has_position = |key: &v1::KeyHealth| key.signed.is_some_and(|at| at.height == height);
        let heartbeat = session.heartbeat(|it| it.keys.iter().any(has_position)).await;
        assert_eq!(heartbeat.keys[0].signatures.len(), usize::from(!needs_no_signatures));
    }
}

#[tokio::test]
async fn a_node_cannot_make_a_session_idle_for_ever() {
    let mut world = World::new(Duration::from_millis(10)).await;
    let mut session = world.welcomed().await;
    let ack = v1::HeartbeatAck { leader: Some(1), idle_ms: u64::MAX, ..Default::default() };
    session.send(Kind::HeartbeatAck(ack));
    world.update(&session, KEYS[0], free(1)).await;
    world.health.send_modify(|keys| keys[0].fit = false);
    session.heartbeat(|heartbeat| heartbeat.keys.iter().any(|key| !key.fit)).await;
    session.heartbeat(|heartbeat| !heartbeat.needs_no_ack).await;
}
