//! Answers check-ins, and makes those of this node at its peers.

use super::read_fleet;
use crate::api::Shared;
use crate::api::answer::internal;
use crate::api::request::invalid;
use crate::config::Webhook;
use crate::consensus::raft::{Lane, PeerNetwork};
use interlock_core::Digest;
use interlock_health::sender_of;
use interlock_proto::{Identity, Role, decode, encode, encoded_bytes, raft as proto, v1};
use interlock_store::GuardNode;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;
use tonic::Status;

/// Most lists in one request. Each CA has one, or one of each administrator who has worked without the cluster.
const LISTS_MAX: usize = 64;
/// Room for a request with a long chain of large keys.
pub(super) const REQUEST_BYTES_MAX: usize = 16 * 1024;
const PEERS_EVERY: Duration = Duration::from_secs(5);
const PEER_TIMEOUT: Duration = Duration::from_secs(1);

pub(super) async fn answer(
    shared: &Shared,
    who: &Identity,
    address: Option<IpAddr>,
    request: v1::CheckInRequest,
) -> Result<v1::CheckInResponse, Status> {
    let v1::CheckInRequest { known_lists, lists, report, awaited_key, request } = request;
    if lists.len() > LISTS_MAX || request.as_ref().is_some_and(|it| encoded_bytes(it) > REQUEST_BYTES_MAX) {
        return Err(invalid(format!(
            "give at most {LISTS_MAX} lists, and a request of {REQUEST_BYTES_MAX} bytes"
        )));
    }
    if !lists.is_empty() {
        learn(shared, lists).await?;
    }

    let wants_request = match report {
        Some(report) if matches!(who.role, Role::Node | Role::Signer) => {
            shared.sessions.check_ins.record(who, address, &report, request)
        }
        _ => false,
    };
    let awaited = awaited_key.try_into().ok().map(Digest);
    let trust = shared.tls.trust();
    Ok(v1::CheckInResponse {
        known_lists: trust.lists().iter().map(|list| list.id).collect(),
        lists: trust.lists_beyond(&known_lists),
        wants_request,
        certificate: read_fleet(shared, |fleet| Some(fleet.certificates.get(&awaited?)?.pem.clone())),
    })
}

/// A list that cannot be stored is in force all the same, and the next look at the files reports that.
pub(super) async fn learn(shared: &Shared, lists: Vec<Vec<u8>>) -> Result<(), Status> {
    let tls = shared.tls.clone();
    interlock_host::blocking(move || tls.learn(&lists)).await.map(drop).map_err(internal)
}

pub(in crate::api) async fn answer_peer(
    shared: &Shared,
    peer: u64,
    request: Option<&[u8]>,
) -> Result<proto::CheckInAnswer, Status> {
    let mut response = Vec::new();
    if let Some(request) = request {
        let request = decode(request).ok_or_else(|| invalid("field request is malformed"))?;
        response = encode(&answer(shared, &Identity::node(peer), None, request).await?);
    }
    let serves = *shared.health.trusted.borrow() && !*shared.stopping.borrow();
    Ok(proto::CheckInAnswer { presence: Some(shared.peers.presence()), response, serves })
}

pub(super) async fn ask_node(
    shared: &Shared,
    network: &PeerNetwork,
    (id, node): (u64, &GuardNode),
    request: Option<Vec<u8>>,
) -> Result<proto::CheckInAnswer, Status> {
    if id == shared.local.node_id {
        return answer_peer(shared, id, request.as_deref()).await;
    }

    let peers = &network.peers;
    let mut client = network.lanes.client(Lane::Talk, id, peers.addresses.resolve(id, &node.peer_address))?;
    let question = proto::CheckInQuestion { sender: Some(peers.sender(id)), request };
    let answer = tokio::time::timeout(PEER_TIMEOUT, client.check_in(question)).await;
    let answer = peers.answer(answer.map_err(|_| Status::deadline_exceeded("no answer in time"))?)?;
    peers.accept_presence(id, answer.presence.as_ref())?;
    Ok(answer)
}

/// Checks in at each member, this node included. It never returns.
pub(crate) async fn keep_checking_in(shared: Arc<Shared>, network: PeerNetwork) -> String {
    let (shared, network, check_in) = (&*shared, &network, &shared.health.check_in);
    let mut roles = shared.roles.clone();
    loop {
        // This reads the files with the secrets.
        let (webhook, cluster) = (shared.webhook.clone(), shared.local.cluster);
        let digests = interlock_host::blocking(move || Webhook::digests(&webhook, cluster)).await;
        let digests = digests.unwrap_or_default();
        check_in.change(|report| report.receivers.clone_from(&digests));

        let members = shared.membership();
        let at_members = members.nodes().map(|(id, node)| {
            check_in.run(move |request| async move {
                let answer = ask_node(shared, network, (*id, node), Some(encode(&request))).await.ok()?;
                decode(&answer.response)
            })
        });
        futures::future::join_all(at_members.collect::<Vec<_>>()).await;

        // A new leader may lack other receivers. And at the start, no peer answers before this node is admitted.
        let leader = choose_receivers(shared, &digests);
        let new_leader = roles.wait_for(|roles| roles.current_leader.is_some_and(|now| Some(now) != leader));
        if let Ok(Err(_)) = tokio::time::timeout(PEERS_EVERY, new_leader).await.map(|ended| ended.map(drop)) {
            std::future::pending::<()>().await;
        }
    }
}

/// Decides to which receivers this node sends in place of the leader. Returns that leader.
fn choose_receivers(shared: &Shared, own: &[u64]) -> Option<u64> {
    let leader = shared.roles.borrow().current_leader?;
    let all = shared.sessions.check_ins.receivers(shared.membership().nodes().map(|(id, _)| *id));

    let node = shared.local.node_id;
    let is_ours = |digest: &u64| node != leader && sender_of(*digest, leader, &all) == Some(node);
    shared.health.alarms.set_stand_ins(own.iter().map(is_ours).collect());
    Some(leader)
}
