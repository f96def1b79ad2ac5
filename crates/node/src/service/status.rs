//! The status of this node, and of the signers with a session.

use crate::audit_wire::status_to_wire;
use crate::revocations;
use crate::service::Shared;
use crate::service::disconnected::disconnected;
use crate::sessions::{Session, Table, of_signer, side_by_side};
use crate::tls;
use interlock_core::{Holder, KeyId, SignerId, State};
use interlock_proto::{position_to_wire, v1};
use interlock_tls::Expiry;
use openraft::async_runtime::WatchReceiver;
use std::time::{Duration, Instant};

/// Number of reported problems for each signer. A signer with a wrong file may have one for each key.
const PROBLEMS_MAX: usize = 8;

/// Returns the status. `leader`: the leader, if it was reachable recently.
pub(super) fn status(shared: &Shared, leader: Option<u64>) -> v1::NodeStatusResponse {
    let metrics = shared.raft.metrics().borrow_watched().clone();
    let membership = metrics.membership_config.membership();
    let voters: Vec<u64> = membership.voter_ids().collect();
    let members = membership
        .nodes()
        .map(|(node_id, node)| v1::MemberStatus {
            node_id: *node_id,
            peer_address: node.peer_address.clone(),
            client_address: node.client_address.clone(),
            voter: voters.contains(node_id),
        })
        .collect();
    let certificates = shared.tls.status();
    let sessions = shared.sessions.snapshot();
    v1::NodeStatusResponse {
        cluster_id: shared.local.cluster.0.to_vec(),
        node_id: shared.local.node_id,
        role: format!("{:?}", metrics.state).to_lowercase(),
        leader: metrics.current_leader,
        leader_heard: Some(leader.is_some() && leader == metrics.current_leader),
        term: metrics.current_term,
        last_log_index: metrics.last_log_index.unwrap_or(0),
        applied_index: metrics.last_applied.map_or(0, |log_id| log_id.index),
        audit_chain: shared.state.read(|applied| applied.state.audit_chain().as_bytes().to_vec()),
        disconnected_signers: disconnected(shared, &sessions),
        signers: signers(shared, &sessions),
        members,
        audit: Some(status_to_wire(&shared.audit.summary())),
        region: shared.region.clone(),
        automation: Some(shared.automation()),
        admitted: Some(shared.peers.admission.check().is_ok()),
        certificates: certificates.expiries.iter().map(certificate).collect(),
        certificate_problem: certificates.problem.unwrap_or_default(),
        revocation_lists: revocations::to_wire(&shared.revocations, &shared.tls),
    }
}

fn certificate(expiry: &Expiry) -> v1::CertificateStatus {
    v1::CertificateStatus { owner: tls::name(expiry.of).to_owned(), expires_at: expiry.at_unix_seconds }
}

fn signers(shared: &Shared, table: &Table) -> Vec<v1::SignerStatus> {
    let now = Instant::now();
    let silence = Duration::from_millis(shared.settings.heartbeat_timeout_ms);
    let open = table.iter().filter(|(_, session)| session.closed_at.is_none());
    open.map(|(holder, session)| v1::SignerStatus {
        problems: shared.state.read(|applied| {
            duplicate_process(table, (holder, session), silence, now)
                .into_iter()
                .chain(problems(&applied.state, &holder.signer, session))
                .collect()
        }),
        region: session.region.clone(),
        certificate_expires_at: session.certificate_expires_at,
        signer: holder.signer.to_string(),
        incarnation: holder.incarnation.0.to_vec(),
        silent_ms: u64::try_from(now.duration_since(session.heard_at).as_millis()).unwrap_or(u64::MAX),
        keys: session.keys.iter().map(|(key, health)| key_health(*key, health)).collect(),
    })
    .collect()
}

/// Another process of the same signer that serves the same key. It is reported once for each process, not for each key.
fn duplicate_process(
    table: &Table,
    (holder, session): (&Holder, &Session),
    silence: Duration,
    now: Instant,
) -> Option<String> {
    of_signer(table, &holder.signer).nth(1)?;
    let mut pairs = session.keys.keys().filter_map(|key| {
        side_by_side(table, (&holder.signer, *key), silence, now).filter(|pair| pair.contains(&holder))
    });
    let [one, other] = pairs.next()?;
    Some(format!("two processes with this name serve the same key, {one} and {other}: stop one of them"))
}

fn key_health(key: KeyId, health: &crate::sessions::KeyHealth) -> v1::KeyHealth {
    v1::KeyHealth {
        key_id: key.0.to_vec(),
        fit: health.fit,
        node_connected: health.node_gone_since.is_none(),
        asked: health.asked.map(position_to_wire),
        signed: health.signed.map(position_to_wire),
        catching_up: health.catching_up_since.is_some(),
        chain_height: health.chain_height,
        drained_epoch: health.drained_epoch.map(|epoch| epoch.0),
        waiting: health.waiting.map(position_to_wire),
        signatures: Vec::new(),
    }
}

/// Keys whose lease the signer can never get, with the reasons.
fn problems<'a>(
    state: &'a State,
    signer: &'a SignerId,
    session: &'a Session,
) -> impl Iterator<Item = String> + use<'a> {
    let problem = move |key: &KeyId| match state.key(*key) {
        None => Some(format!("it has key {key}, which this cluster does not know: check the key file")),
        Some(record) if !record.is_registered(signer) => {
            Some(format!("it has key {}, but is not registered for it", record.name))
        }
        Some(_) => None,
    };
    session.keys.keys().filter_map(problem).take(PROBLEMS_MAX)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::failover::testing::{World, holder, report};

    #[test]
    fn two_processes_of_one_signer_are_both_named() {
        let world = World::new();
        let [one, other, beta] = [holder("alpha", 1), holder("alpha", 2), holder("beta", 1)];
        [&one, &other, &beta].into_iter().for_each(|process| world.connect(process, 0, report(Some(9))));
        [&one, &other, &beta].into_iter().for_each(|process| world.hear(process, 9_000, report(Some(9))));
        let told = |process: &Holder, at_ms| {
            let silence = Duration::from_secs(1);
            world
                .sessions
                .read(|table| duplicate_process(table, (process, &table[process]), silence, world.at(at_ms)))
        };
        for process in [&one, &other] {
            let text = told(process, 9_500).unwrap();
            assert!(text.contains(&one.to_string()) && text.contains(&other.to_string()), "{text}");
        }
        assert_eq!(told(&beta, 9_500), None);
        assert_eq!(told(&one, 10_500), None, "silent for a second");
    }
}
