//! The messages that a guard node saves in the session of a signer that allows it. They are counted.

use crate::leader_follows::transfer;
use crate::support::signer::{Signer, add_key, approved, prevote};
use crate::support::{Cluster, failovers};
use interlock_health::{Shares, SignerReport};
use interlock_proto::v1::{session_event::Kind as Told, session_request::Kind as Said};
use interlock_proto::{Role, v1};
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::time::timeout;
use tonic::Streaming;

const PATIENCE: Duration = Duration::from_secs(60);

/// The signer's end of a session, and what it has received.
struct Session {
    requests: mpsc::Sender<v1::SessionRequest>,
    events: Streaming<v1::SessionEvent>,
    sequence: u64,
    approvals_can_wait: bool,
    whole_keys_can_wait: bool,
    hears_leader: bool,
    report: Option<v1::SignerReport>,
    keys: Vec<v1::KeyHealth>,
    acks: Vec<v1::HeartbeatAck>,
    /// The heights of the approvals in updates.
    heights: Vec<u64>,
}

impl Session {
    fn of((requests, events): (mpsc::Sender<v1::SessionRequest>, Streaming<v1::SessionEvent>)) -> Self {
        Self {
            requests,
            events,
            sequence: 1,
            approvals_can_wait: true,
            whole_keys_can_wait: false,
            hears_leader: false,
            report: None,
            keys: Vec::new(),
            acks: Vec::new(),
            heights: Vec::new(),
        }
    }

    async fn beat(&mut self, needs_no_ack: bool) {
        self.sequence += 1;
        let Self { sequence, approvals_can_wait, whole_keys_can_wait, hears_leader, .. } = *self;
        let report = self.report.take();
        let heartbeat = v1::Heartbeat {
            sequence,
            needs_no_ack,
            approvals_can_wait,
            whole_keys_can_wait,
            hears_leader,
            report,
            keys: std::mem::take(&mut self.keys),
            ..Default::default()
        };
        self.requests.send(v1::SessionRequest { kind: Some(Said::Heartbeat(heartbeat)) }).await.unwrap();
    }

    async fn read_until(&mut self, is_done: impl Fn(&Self) -> bool) {
        while !is_done(self) {
            match timeout(PATIENCE, self.events.message()).await.unwrap().unwrap().unwrap().kind.unwrap() {
                Told::HeartbeatAck(ack) => self.acks.push(ack),
                Told::KeyUpdate(update) => self.heights.extend(update.approved.map(|at| at.height)),
                _ => {}
            }
        }
    }

    async fn ask_for_ack(&mut self) -> v1::HeartbeatAck {
        self.beat(false).await;
        self.read_until(|it| it.acks.last().is_some_and(|ack| ack.sequence == it.sequence)).await;
        *self.acks.last().unwrap()
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn heartbeats_get_no_needless_answer_but_a_new_leader_speaks_up() {
    let cluster = failovers::patient().await;
    let key = add_key(&cluster).await;
    let alpha = Signer::connect(&cluster, "alpha", 1, &key).await;
    let mut sessions: Vec<Session> = alpha.sessions.into_iter().map(Session::of).collect();
    for (node_id, session) in (1..).zip(&mut sessions) {
        session.ask_for_ack().await;
        for _ in 0..20 {
            session.beat(true).await;
        }
        let ack = session.ask_for_ack().await;
        // A busy machine may cause an election.
        let changes = session.acks.windows(2).filter(|pair| pair[0].leader != pair[1].leader).count();
        assert!(session.acks.len() <= 2 + changes, "{:?}", session.acks);
        let follows = ack.leader.is_some_and(|leader| leader != node_id);
        assert_eq!(ack.rest_ms, if follows { 250 } else { 0 }, "node {node_id}: {ack:?}");
    }
    let next = (cluster.leader().await + 1) % 3;
    let next_id = next as u64 + 1;
    transfer(&cluster, Role::Operator, Some(next_id)).await.unwrap();
    let leads =
        |it: &Session| it.acks.last().is_some_and(|ack| (ack.leader, ack.rest_ms) == (Some(next_id), 0));
    sessions[next].read_until(leads).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn approvals_travel_with_the_next_answer_unless_the_signer_needs_them_immediately() {
    let cluster = failovers::patient().await;
    let key = add_key(&cluster).await;
    let mut alpha = Signer::connect(&cluster, "alpha", 1, &key).await;
    let epoch = alpha.wait_for_lease(1).await;
    let mut sessions: Vec<Session> = alpha.sessions.drain(..).map(Session::of).collect();
    for session in &mut sessions {
        session.ask_for_ack().await;
        session.acks.clear();
    }
    for height in 1..=10 {
        approved(alpha.approve(&cluster, epoch, &prevote(height, 1, 0)).await);
    }
    for session in &mut sessions {
        session.approvals_can_wait = false;
        session.beat(true).await;
        session.read_until(|it| it.heights.last() == Some(&10)).await;
        // A follower may still have been applying the last ones.
        assert!(session.heights.len() <= 4 + session.acks.len(), "{:?}", session.heights);
        session.ask_for_ack().await;
    }
    approved(alpha.approve(&cluster, epoch, &prevote(11, 1, 0)).await);
    for session in &mut sessions {
        session.read_until(|it| it.heights.last() == Some(&11)).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_signature_of_a_holder_causes_no_message_to_it() {
    let cluster = failovers::patient().await;
    let key = add_key(&cluster).await;
    let mut alpha = Signer::connect(&cluster, "alpha", 1, &key).await;
    let epoch = alpha.wait_for_lease(1).await;
    let mut session = Session::of(alpha.sessions.remove(cluster.leader().await));
    session.ask_for_ack().await;
    session.acks.clear();

    for height in 1..=20 {
        approved(alpha.approve(&cluster, epoch, &prevote(height, 1, 0)).await);
        let signed = Some(v1::CometbftPosition { height, round: 0, step: v1::Step::Prevote.into() });
        let key_id = key.clone();
        session.keys =
            vec![v1::KeyHealth { key_id, fit: true, node_connected: true, signed, ..Default::default() }];
        session.beat(true).await;
    }
    session.ask_for_ack().await;
    // The update about the lease may come late.
    assert!(session.heights.len() <= 1 + session.acks.len(), "{:?}", session.heights);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_follower_sends_progress_only_to_a_signer_that_lacks_the_leader() {
    let cluster = failovers::patient().await;
    let key = add_key(&cluster).await;
    let mut alpha = Signer::connect(&cluster, "alpha", 1, &key).await;
    let epoch = alpha.wait_for_lease(1).await;
    let follower = (cluster.leader().await + 1) % 3;
    let mut session = Session { hears_leader: true, ..Session::of(alpha.sessions.remove(follower)) };
    for height in 1..=20 {
        session.ask_for_ack().await;
        approved(alpha.approve(&cluster, epoch, &prevote(height, 1, 0)).await);
    }
    // A busy machine may cause an election, and the update about the lease may come late.
    let has_followed = session.acks.iter().all(|ack| ack.rest_ms > 0);
    assert!(session.heights.len() <= 1 || !has_followed, "{:?}", session.heights);

    session.hears_leader = false;
    crate::support::eventually("the newest approval", async || {
        session.ask_for_ack().await;
        session.heights.last() == Some(&20)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_the_approvals_of_a_split_key_are_urgent_for_its_signer() {
    let cluster = failovers::patient().await;
    let key = add_key(&cluster).await;
    let mut alpha = Signer::connect(&cluster, "alpha", 1, &key).await;
    let epoch = alpha.wait_for_lease(1).await;
    let mut session = Session::of(alpha.sessions.remove((cluster.leader().await + 1) % 3));
    session.approvals_can_wait = false;
    session.whole_keys_can_wait = true;
    session.hears_leader = true;
    session.ask_for_ack().await;
    for height in 1..=20 {
        approved(alpha.approve(&cluster, epoch, &prevote(height, 1, 0)).await);
    }

    let mut report = SignerReport::default();
    let shares = Shares { threshold: 2, cosigners: Default::default() };
    report.change(interlock_proto::key_id(&key).unwrap(), |it| it.shares = Some(shares));
    session.report = Some(interlock_proto::signer_report_to_wire(&report));
    session.beat(true).await;
    session.read_until(|it| it.heights.last() == Some(&20)).await;
    // A follower may still have been applying the last ones.
    assert!(session.heights.len() < 20, "{:?}", session.heights);

    approved(alpha.approve(&cluster, epoch, &prevote(21, 1, 0)).await);
    session.read_until(|it| it.heights.last() == Some(&21)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_follower_needs_signatures_while_any_of_its_signers_lacks_the_leader() {
    let cluster = failovers::patient().await;
    let key = add_key(&cluster).await;
    let alpha = Signer::connect(&cluster, "alpha", 1, &key).await;
    let beta = Signer::connect(&cluster, "beta", 2, &key).await;
    for (node_id, (alpha, beta)) in (1..).zip(alpha.sessions.into_iter().zip(beta.sessions)) {
        let mut alpha = Session { hears_leader: true, ..Session::of(alpha) };
        let mut beta = Session::of(beta);
        for hears_leader in [false, true, false] {
            beta.hears_leader = hears_leader;
            crate::support::eventually("the right answer", async || {
                beta.ask_for_ack().await;
                let ack = alpha.ask_for_ack().await;
                ack.leader.is_some_and(|id| ack.needs_no_signatures == (hears_leader && id != node_id))
            })
            .await;
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_holder_may_idle_only_at_followers_and_a_new_leader_ends_that_without_being_asked() {
    let cluster = failovers::patient().await;
    let key = add_key(&cluster).await;
    let mut alpha = Signer::connect(&cluster, "alpha", 1, &key).await;
    alpha.wait_for_lease(1).await;
    let beta = Signer::connect(&cluster, "beta", 2, &key).await;
    let [mut holder, mut standby] =
        [alpha.sessions, beta.sessions].map(|all| Vec::from_iter(all.into_iter().map(Session::of)));

    for (sessions, at_leader) in [(&mut holder, 0), (&mut standby, 350)] {
        for (node_id, session) in (1..).zip(sessions) {
            assert_eq!(session.ask_for_ack().await.idle_ms, 0, "it lacks the leader");
            session.hears_leader = true;
            crate::support::eventually("the right pause", async || {
                let ack = session.ask_for_ack().await;
                ack.leader.is_some_and(|id| ack.idle_ms == if id == node_id { at_leader } else { 950 })
            })
            .await;
        }
    }

    let next = (cluster.leader().await + 1) % 3;
    let next_id = next as u64 + 1;
    transfer(&cluster, Role::Operator, Some(next_id)).await.unwrap();
    let leads =
        |it: &Session| it.acks.last().is_some_and(|ack| (ack.leader, ack.idle_ms) == (Some(next_id), 0));
    holder[next].read_until(leads).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_signer_before_release_0_4_is_told_how_to_upgrade() {
    let cluster = Cluster::running().await;
    let key = add_key(&cluster).await;
    let mut alpha = Signer::connect(&cluster, "alpha", 1, &key).await;
    for (version, is_refused) in [(None, false), (Some("0.4.0"), false), (Some("0.3.0"), true)] {
        let (requests, mut events) = alpha.sessions.pop().unwrap();
        let report = Some(v1::SignerReport { version: version.map(str::to_owned), ..Default::default() });
        let heartbeat = v1::Heartbeat { sequence: 77, report, ..Default::default() };
        requests.send(v1::SessionRequest { kind: Some(Said::Heartbeat(heartbeat)) }).await.unwrap();

        let refusal = loop {
            match timeout(PATIENCE, events.message()).await.unwrap().map(|event| event.unwrap().kind) {
                Ok(Some(Told::HeartbeatAck(ack))) if ack.sequence == 77 => break None,
                Ok(_) => {}
                Err(status) => break Some(status.message().to_owned()),
            }
        };
        assert_eq!(refusal.is_some(), is_refused, "{version:?}: {refusal:?}");
        assert!(
            refusal.is_none_or(|text| text.starts_with("signer alpha runs a release before 0.4.0: upgrade"))
        );
    }
}
