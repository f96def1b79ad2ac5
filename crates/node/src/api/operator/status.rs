//! The status of this node, and of the signers with a session.

use crate::alarms::health::mistakes;
use crate::api::operator::disconnected::disconnected;
use crate::api::{Shared, Team};
use crate::common::audit_wire::status_to_wire;
use crate::common::revocations;
use crate::common::tls;
use crate::sessions::Session;
use interlock_core::{Holder, KeyId};
use interlock_proto::{millis, position_to_wire, problem_to_wire, v1};
use interlock_tls::Expiry;
use openraft::async_runtime::WatchReceiver;
use std::time::Instant;

/// Returns the status, without health and automation. `leader`: the leader, if it was reachable recently.
pub(in crate::api) fn status(
    shared: &Shared,
    leader: Option<u64>,
    is_brief: bool,
    team: Option<&Team>,
) -> v1::NodeStatusResponse {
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
    let reach = shared.keeper.reach();
    let certificates = shared.tls.status();
    let (signers, disconnected_signers) = signers(shared, is_brief, team);
    let mut status = v1::NodeStatusResponse {
        cluster_id: shared.local.cluster.0.to_vec(),
        node_id: shared.local.node_id,
        role: format!("{:?}", metrics.state).to_lowercase(),
        leader: metrics.current_leader,
        leader_heard: Some(leader.is_some() && leader == metrics.current_leader),
        term: metrics.current_term,
        last_log_index: metrics.last_log_index.unwrap_or(0),
        applied_index: metrics.last_applied.map_or(0, |log_id| log_id.index),
        audit_chain: shared.state.read(|applied| applied.state.audit_chain().as_bytes().to_vec()),
        disconnected_signers,
        signers,
        health: None,
        version: Some(env!("CARGO_PKG_VERSION").to_owned()),
        rule_version: Some(shared.state.read(|applied| applied.state.rule_version())),
        members,
        audit: Some(v1::AuditStatus {
            first_at_ms: reach.approvals_ms,
            events_from_ms: reach.events_ms,
            ..status_to_wire(&shared.audit.summary())
        }),
        region: shared.region.clone(),
        automation: None,
        announcements: shared
            .state
            .read(|applied| crate::api::announcements_to_wire(applied.state.book(), |_| true)),
        admitted: Some(shared.peers.admission.check().is_ok()),
        certificates: certificates.expiries.iter().map(certificate).collect(),
        certificate_problem: certificates.problem.unwrap_or_default(),
        revocation_lists: revocations::to_wire(&shared.revocations, &shared.tls),
    };
    if let Some(team) = team {
        team.limit_status(&mut status);
    }
    status
}

fn certificate(expiry: &Expiry) -> v1::CertificateStatus {
    v1::CertificateStatus { owner: tls::name(expiry.of).to_owned(), expires_at: expiry.at_unix_seconds }
}

/// The connected signers. A brief answer has no keys, so it needs no copy of the sessions.
fn signers(
    shared: &Shared,
    is_brief: bool,
    team: Option<&Team>,
) -> (Vec<v1::SignerStatus>, Vec<v1::DisconnectedSigner>) {
    let (now, silence) = (Instant::now(), shared.settings.heartbeat_timeout());
    let is_open = |(_, session): &(&Holder, &Session)| {
        session.closed_at.is_none() || session.is_returning(now, silence)
    };
    if is_brief {
        let connected = shared.sessions.read(|table| table.iter().filter(is_open).map(signer).collect());
        return (connected, Vec::new());
    }
    let table = shared.sessions.snapshot();
    let with_keys = table.iter().filter(is_open).map(|(holder, session)| {
        let keys: Vec<KeyId> = session.keys.keys().copied().collect();
        v1::SignerStatus {
            problems: shared.state.read(|applied| mistakes(&table, &applied.state, (holder, &keys), silence)),
            keys: session.keys.iter().map(|(key, health)| key_health(*key, health)).collect(),
            ..signer((holder, session))
        }
    });
    let connected = table.iter().filter(is_open).map(|(holder, _)| &holder.signer).collect();
    (with_keys.collect(), disconnected(shared, &connected, team))
}

fn signer((holder, session): (&Holder, &Session)) -> v1::SignerStatus {
    v1::SignerStatus {
        signer: holder.signer.to_string(),
        incarnation: holder.incarnation.0.to_vec(),
        silent_ms: millis(session.heard_at.elapsed()),
        region: session.region.clone(),
        certificate_expires_at: session.certificate_expires_at,
        version: session.report.version.clone(),
        keys: Vec::new(),
        problems: Vec::new(),
    }
}

pub(super) async fn health(shared: &Shared, team: Option<&Team>) -> v1::Health {
    let health = shared.health.look().await;
    let mut problems = health.problems.clone();
    let mut advice = health.advice.clone();
    let idle_keys = match team {
        Some(team) => team.limit_problems(&shared.health, health.viewpoint, &mut problems, &mut advice).await,
        None => health.keys.idle_keys(),
    };

    v1::Health {
        problems: problems.iter().map(problem_to_wire).collect(),
        advice: advice.iter().map(problem_to_wire).collect(),
        failures_survivable: health.failures_survivable.and_then(|count| count.try_into().ok()),
        idle_keys: idle_keys as u64,
    }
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
