//! Gathers the facts for a planned stop, and keeps its grant in the log. [`interlock_health::stop`] decides.

use super::check_in::ask_node;
use super::{confirm_fleet, propose, read_fleet};
use crate::alarms::health::{KEYS_AT_ONCE, KeyLook};
use crate::api::Shared;
use crate::api::request::{invalid, reason};
use crate::api::team::Team;
use crate::common::wall_clock::unix_ms;
use crate::consensus::membership::behind;
use crate::consensus::raft::PeerNetwork;
use crate::sessions::of_signer;
use interlock_core::fleet::{Fleet, FleetChange, Process, StopGrant};
use interlock_core::{KeyState, SignerId, Verdict};
use interlock_health::stop::{node_objection, signer_objection, signer_trouble};
use interlock_health::{BEHIND_ENTRIES_MAX, Kind, Subject, Viewpoint};
use interlock_proto::v1::ask_stop_request::Process as WireProcess;
use interlock_proto::{ConversionError, Identity, v1};
use interlock_store::GuardNode;
use openraft::async_runtime::WatchReceiver as _;
use std::collections::BTreeMap;
use std::time::Instant;
use tonic::Status;

/// A command that was killed blocks the others for at most this long.
const GRANT_MS: u64 = 60_000;

pub(super) async fn ask(
    shared: &Shared,
    network: &PeerNetwork,
    who: &Identity,
    request: &v1::AskStopRequest,
) -> Result<v1::AskStopResponse, Status> {
    let process = match request.process.as_ref().ok_or(ConversionError::Missing { field: "process" })? {
        WireProcess::NodeId(id) => Process::Node(*id),
        WireProcess::Signer(name) => Process::Signer(name.parse().map_err(invalid)?),
    };
    confirm_fleet(shared).await?;
    let (ticket, proposer) = (request.ticket, shared.proposer.by(who));
    if request.step() == v1::StopStep::End {
        propose(shared, &proposer, FleetChange::EndStop { process, ticket }).await?;
        return Ok(v1::AskStopResponse::default());
    }

    // The grants come before the facts. A process whose grant ends meanwhile must not count with facts from before.
    let fleet = read_fleet(shared, |fleet| Fleet {
        grants: fleet.grants.clone(),
        grants_version: fleet.grants_version,
        ..Fleet::default()
    });
    let mut answer = match &process {
        Process::Node(id) => look_at_node(shared, network, *id, &fleet).await?,
        Process::Signer(name) => look_at_signer(shared, name, &fleet).await?,
    };
    if answer.objection.is_none() && !request.stays_stopped {
        answer.objection = start_objection(shared, &process);
    }
    match fleet.grants.get(&process) {
        Some(held) if held.ticket == ticket => answer.objection = None,
        Some(held) => answer.objection = Some(format!("it may stop already ({})", held.reason)),
        None => {}
    }

    if request.step() == v1::StopStep::Hold && answer.objection.is_none() {
        let until_ms = unix_ms().unwrap_or(0).saturating_add(GRANT_MS);
        let grant = StopGrant { ticket, until_ms, reason: reason(who, &request.reason)? };
        if let Some(change) = hold(&fleet, process, grant)
            && !matches!(propose(shared, &proposer, change).await?, Verdict::Changed { .. })
        {
            answer.objection = Some("the grants have changed at the same moment".to_owned());
        }
    }

    if let Some(team) = Team::of(&shared.cluster, who).await {
        answer.objection = answer.objection.map(|text| team.redact(&text));
        answer.trouble = answer.trouble.map(|text| team.redact(&text));
    }
    Ok(answer)
}

/// The cause can name the files of another team, so only the list of processes has it.
fn start_objection(shared: &Shared, process: &Process) -> Option<String> {
    let reports = shared.sessions.check_ins.recent();
    let mut own = reports.iter().filter(|reported| reported.process().as_ref() == Some(process));
    let would_not_start = own.any(|it| it.report.start_error.is_some() || it.report.key_error.is_some());
    would_not_start.then(|| "it would not start again: see `interlock cluster processes`".to_owned())
}

/// `None`: the grant has most of its time left.
fn hold(fleet: &Fleet, process: Process, grant: StopGrant) -> Option<FleetChange> {
    match fleet.grants.get(&process) {
        None => Some(FleetChange::GrantStop { expected_version: fleet.grants_version, process, grant }),
        Some(held) if grant.until_ms.saturating_sub(held.until_ms) < GRANT_MS / 4 => None,
        Some(_) => Some(FleetChange::ExtendStop(process, grant)),
    }
}

async fn look_at_node(
    shared: &Shared,
    network: &PeerNetwork,
    node: u64,
    fleet: &Fleet,
) -> Result<v1::AskStopResponse, Status> {
    let members = shared.membership();
    if members.get_node(&node).is_none() {
        return Err(Status::not_found(format!("{node} is no guard node: see `interlock cluster members`")));
    }

    let asked =
        members.nodes().map(|(id, member)| async move { (*id, probe(shared, network, *id, member).await) });
    let mut answer = v1::AskStopResponse::default();
    let mut troubles = BTreeMap::new();
    for (id, probed) in futures::future::join_all(asked.collect::<Vec<_>>()).await {
        if id == node {
            answer.runs.extend(probed.run.map(|run| run.to_be_bytes().to_vec()));
            answer.trouble.clone_from(&probed.trouble);
        }
        troubles.insert(id, probed.trouble);
    }
    answer.objection = node_objection(node, members.get_joint_config(), &troubles, fleet);
    Ok(answer)
}

struct Probed {
    run: Option<u64>,
    trouble: Option<String>,
}

/// Only an answer to a new question counts. The last heartbeat of a node that has just stopped is still recent.
async fn probe(shared: &Shared, network: &PeerNetwork, id: u64, node: &GuardNode) -> Probed {
    let Ok(answer) = ask_node(shared, network, (id, node), None).await else {
        return Probed { run: None, trouble: Some("it does not answer".to_owned()) };
    };
    let lacks = behind(&shared.raft.metrics().borrow_watched()).get(&id).copied();
    let health = shared.health.look().await;
    let stalled =
        health.problems.iter().find(|it| it.kind == Kind::NodeStalled && it.subject == Subject::Node(id));

    let is_leader = id == shared.local.node_id;
    let trouble = match (lacks, stalled) {
        _ if !answer.serves => Some("it starts or stops".to_owned()),
        (_, Some(problem)) => Some(problem.text.clone()),
        _ if is_leader => None,
        (Some(..=BEHIND_ENTRIES_MAX), _) if shared.peers.steady.members().contains(&id) => None,
        _ => Some("it has not followed the leader for long enough".to_owned()),
    };
    Probed { run: answer.presence.map(|presence| presence.run), trouble }
}

async fn look_at_signer(
    shared: &Shared,
    signer: &SignerId,
    fleet: &Fleet,
) -> Result<v1::AskStopResponse, Status> {
    let mut keys = Vec::new();
    shared
        .for_each_key(|key, record| {
            if record.is_registered(signer) && !matches!(record.state, KeyState::Retired { .. }) {
                keys.push(key);
            }
        })
        .await;
    if keys.is_empty() {
        return Err(Status::not_found(format!("no key has the signer {signer}: see `interlock key list`")));
    }

    // The runs come first. Otherwise, a new run could count with the health of the old one.
    let runs = shared.sessions.read(|table| {
        let open = of_signer(table, signer).filter(|(_, session)| session.is_there(Instant::now()));
        open.map(|(process, _)| process.incarnation.0.to_vec()).collect()
    });
    let mut answer = v1::AskStopResponse { runs, ..v1::AskStopResponse::default() };
    let look = KeyLook::new(&shared.health, Viewpoint::Leader);
    for some in keys.chunks(KEYS_AT_ONCE) {
        look.check(some, |facts, _| {
            answer.objection = answer.objection.take().or_else(|| signer_objection(facts, signer, fleet));
            answer.trouble = answer.trouble.take().or_else(|| signer_trouble(facts, signer));
        });
        tokio::task::yield_now().await;
    }
    Ok(answer)
}
