//! Lists the processes of the fleet, and the requests that wait for the CA.

use super::{confirm_fleet, read_fleet};
use crate::api::Shared;
use crate::api::team::{Team, may_request};
use crate::sessions::check_ins::Reported;
use interlock_core::fleet::{Fleet, Home, Process};
use interlock_core::{KeyState, SignerId};
use interlock_proto::{Identity, Role, decode, v1};
use std::collections::{BTreeMap, BTreeSet};
use tonic::Status;

/// A signer of Ethereum keys has thousands.
const TEAM_NAMES_MAX: usize = 16;

pub(super) async fn list(
    shared: &Shared,
    who: &Identity,
    request: &v1::ListFleetRequest,
) -> Result<v1::ListFleetResponse, Status> {
    let is_administrator = who.role == Role::Operator && !who.is_limited();
    if request.ask_for_requests {
        if !is_administrator {
            return Err(Status::permission_denied(format!("{who} may not renew certificates")));
        }
        confirm_fleet(shared).await?;
        shared.sessions.check_ins.ask_for_requests();
    } else if !request.local {
        shared.linearizable().await?;
    }

    let mut answer = v1::ListFleetResponse { processes: processes(shared).await, ..Default::default() };
    if let Some(team) = Team::of(&shared.cluster, who).await {
        team.limit_processes(&mut answer.processes);
    }
    if is_administrator {
        answer.requests = submitted(shared).await;
        answer.certificates = read_fleet(shared, |fleet| {
            let all = fleet.certificates.values();
            let wanted = all.filter(|it| Some(it.owner.as_str()) == request.certificates_of.as_deref());
            wanted.map(|certificate| certificate.pem.clone()).collect()
        });
    }
    Ok(answer)
}

/// Leaves out the requests of a team whose key has passed to another one since, and of revoked certificates.
async fn submitted(shared: &Shared) -> Vec<v1::CertificateRequest> {
    let stored = read_fleet(shared, |fleet| fleet.requests.clone());
    let mut requests = Vec::new();
    for request in stored.values().filter_map(|request| decode(&request.encoded)) {
        if let Ok(vouched) = shared.tls.trust().verify_request(&request)
            && may_request(&shared.cluster, &vouched).await.is_ok()
        {
            requests.push(request);
        }
        tokio::task::yield_now().await;
    }
    requests
}

async fn processes(shared: &Shared) -> Vec<v1::Process> {
    let mut team_names: BTreeMap<SignerId, Vec<String>> = BTreeMap::new();
    shared
        .for_each_key(|_, record| {
            for signer in record.signers.iter().filter(|_| !matches!(record.state, KeyState::Retired { .. }))
            {
                let names = team_names.entry(signer.clone()).or_default();
                if names.len() < TEAM_NAMES_MAX {
                    names.push(record.name_for_teams().to_owned());
                }
            }
        })
        .await;

    let mut reports: BTreeMap<Process, Vec<Reported>> = BTreeMap::new();
    reports.extend(shared.membership().nodes().map(|(id, _)| (Process::Node(*id), Vec::new())));
    reports.extend(team_names.keys().map(|signer| (Process::Signer(signer.clone()), Vec::new())));
    let trust = shared.tls.trust();
    for mut reported in shared.sessions.check_ins.recent() {
        let Some(process) = reported.process() else { continue };

        // Its connections are closed, so it cannot report that itself.
        if trust.revokes_serial(&reported.report.certificate_serial) {
            reported.report.certificate_error = Some("its certificate is revoked".to_owned());
        }

        let is_former_member = matches!(process, Process::Node(_)) && !reports.contains_key(&process);
        if !is_former_member {
            reports.entry(process).or_default().push(reported);
        }
    }

    read_fleet(shared, |fleet| {
        reports
            .into_iter()
            .flat_map(|(process, reports)| rows(fleet, &process, reports, &team_names))
            .collect()
    })
}

/// One for each report, one for each home without a report, and at least one.
fn rows(
    fleet: &Fleet,
    process: &Process,
    reports: Vec<Reported>,
    team_names: &BTreeMap<SignerId, Vec<String>>,
) -> Vec<v1::Process> {
    let stop_reason = fleet.grants.get(process).map(|grant| grant.reason.to_string());
    let mut plain = v1::Process { stop_reason, ..v1::Process::default() };
    let mut homes = BTreeSet::new();
    match process {
        Process::Node(id) => (plain.role, plain.name) = (Role::Node.to_string(), id.to_string()),
        Process::Signer(name) => {
            (plain.role, plain.name) = (Role::Signer.to_string(), name.to_string());
            plain.team_names = team_names.get(name).cloned().unwrap_or_default();
            homes.extend(fleet.homes.get(name).into_iter().flatten());
        }
    }

    let mut rows = Vec::new();
    for Reported { mut report, request, .. } in reports {
        let is_there =
            |home: &&Home| home.host.as_str() == report.host && home.state_dir.as_str() == report.state_dir;
        let home = homes.extract_if(.., is_there).last().map(home_to_wire);
        report.receivers.clear();
        report.start_error = report.start_error.or(report.key_error.take());
        rows.push(v1::Process { report: Some(report), request, home, ..plain.clone() });
    }
    rows.extend(
        homes.into_iter().map(|home| v1::Process { home: Some(home_to_wire(home)), ..plain.clone() }),
    );
    if rows.is_empty() {
        rows.push(plain);
    }
    rows
}

fn home_to_wire(Home { host, address, state_dir }: &Home) -> v1::Home {
    v1::Home { host: host.to_string(), address: address.to_string(), state_dir: state_dir.to_string() }
}
