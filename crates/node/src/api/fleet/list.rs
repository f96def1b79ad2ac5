//! Lists the processes of the fleet, and the requests that wait for the CA.

use super::{confirm_fleet, read_fleet};
use crate::api::Shared;
use crate::api::team::{Team, may_request};
use crate::sessions::check_ins::Reported;
use interlock_core::fleet::{Fleet, Home, Process};
use interlock_core::{KeyRecord, KeyState, SignerId};
use interlock_proto::{Identity, Role, decode, v1};
use std::collections::{BTreeMap, BTreeSet};
use tonic::Status;

/// A signer of Ethereum keys has thousands.
const TEAM_NAMES_MAX: usize = 16;

/// The keys for which a signer is registered.
#[derive(Default)]
struct SignerKeys {
    count: usize,
    /// Each identity lease needs an agent of its own. The agents of one host can share a name.
    agents: usize,
    team_names: Vec<String>,
}

impl SignerKeys {
    fn add(&mut self, record: &KeyRecord) {
        self.count += 1;
        self.agents += usize::from(record.policy.lease_ttl_ms.is_some());
        if self.team_names.len() < TEAM_NAMES_MAX {
            self.team_names.push(record.name_for_teams().to_owned());
        }
    }

    /// One signer process can serve all keys without an identity lease.
    fn processes_min(&self) -> usize {
        self.agents + usize::from(self.count > self.agents)
    }
}

/// Which homes without a report are listed.
#[derive(Clone, Copy, PartialEq)]
enum Homes {
    /// A restore must know each place where a signer has had data.
    All,
    /// A renewal must not wait for a former home.
    OfStoppedProcesses,
}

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

    let listed = if request.ask_for_requests { Homes::OfStoppedProcesses } else { Homes::All };
    let mut answer =
        v1::ListFleetResponse { processes: processes(shared, listed).await, ..Default::default() };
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

async fn processes(shared: &Shared, listed: Homes) -> Vec<v1::Process> {
    let mut keys: BTreeMap<SignerId, SignerKeys> = BTreeMap::new();
    shared
        .for_each_key(|_, record| {
            for signer in record.signers.iter().filter(|_| !matches!(record.state, KeyState::Retired { .. }))
            {
                keys.entry(signer.clone()).or_default().add(record);
            }
        })
        .await;

    let mut reports: BTreeMap<Process, Vec<Reported>> = BTreeMap::new();
    reports.extend(shared.membership().nodes().map(|(id, _)| (Process::Node(*id), Vec::new())));
    reports.extend(keys.keys().map(|signer| (Process::Signer(signer.clone()), Vec::new())));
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
            .flat_map(|(process, reports)| rows(fleet, &process, reports, &keys, listed))
            .collect()
    })
}

/// One for each report, and one for each process that may be stopped: by its home, or because a key needs it.
fn rows(
    fleet: &Fleet,
    process: &Process,
    reports: Vec<Reported>,
    keys: &BTreeMap<SignerId, SignerKeys>,
    listed: Homes,
) -> Vec<v1::Process> {
    let stop_reason = fleet.grants.get(process).map(|grant| grant.reason.to_string());
    let mut plain = v1::Process { stop_reason, ..v1::Process::default() };
    let mut homes = BTreeSet::new();
    let mut keys_of_signer = &SignerKeys::default();
    match process {
        Process::Node(id) => (plain.role, plain.name) = (Role::Node.to_string(), id.to_string()),
        Process::Signer(name) => {
            (plain.role, plain.name) = (Role::Signer.to_string(), name.to_string());
            keys_of_signer = keys.get(name).unwrap_or(keys_of_signer);
            plain.team_names.clone_from(&keys_of_signer.team_names);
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

    // If each key can have a running process, the other homes are former ones.
    if listed == Homes::All || rows.len() < keys_of_signer.count {
        rows.extend(
            homes.into_iter().map(|home| v1::Process { home: Some(home_to_wire(home)), ..plain.clone() }),
        );
    }
    rows.resize(rows.len().max(keys_of_signer.processes_min()).max(1), plain);
    rows
}

fn home_to_wire(Home { host, address, state_dir }: &Home) -> v1::Home {
    v1::Home { host: host.to_string(), address: address.to_string(), state_dir: state_dir.to_string() }
}

#[cfg(test)]
mod tests {
    use super::*;
    use interlock_core::Reason;
    use std::time::Instant;

    /// The signer runs in these directories, and the log has those homes.
    fn other_rows(keys: SignerKeys, running: &[&str], homes: &[&str], listed: Homes) -> usize {
        let name: SignerId = "alpha".parse().unwrap();
        let text = Reason::lossy;
        let home = |dir: &&str| Home { host: text("host"), address: text("::1"), state_dir: text(dir) };
        let fleet =
            Fleet { homes: [(name.clone(), homes.iter().map(home).collect())].into(), ..Fleet::default() };
        let report = |dir: &&str| Reported {
            owner: Identity::new("alpha", Role::Signer).unwrap(),
            report: v1::ProcessReport { host: "host".into(), state_dir: (*dir).into(), ..Default::default() },
            address: None,
            request: None,
            since: Instant::now(),
            at: Instant::now(),
        };

        let reports = running.iter().map(report).collect();
        let all = rows(&fleet, &Process::Signer(name.clone()), reports, &[(name, keys)].into(), listed);
        all.len() - running.len()
    }

    fn stopped_rows(keys: SignerKeys, running: &[&str], homes: &[&str]) -> usize {
        other_rows(keys, running, homes, Homes::OfStoppedProcesses)
    }

    #[test]
    fn a_restore_gets_also_a_home_that_looks_like_a_former_one() {
        let keys = SignerKeys { count: 1, ..SignerKeys::default() };
        assert_eq!(other_rows(keys, &["a"], &["a", "b"], Homes::All), 1);
    }

    #[test]
    fn a_running_agent_hides_no_stopped_one_whatever_the_homes_are() {
        let agents = |count| SignerKeys { count, agents: count, ..SignerKeys::default() };
        for homes in [&[][..], &["a"], &["b"], &["a", "b"]] {
            assert_eq!(stopped_rows(agents(2), &[], homes), 2, "{homes:?}");
            assert_eq!(stopped_rows(agents(2), &["a"], homes), 1, "{homes:?}");
            assert_eq!(stopped_rows(agents(2), &["a", "moved"], homes), 0, "{homes:?}");
        }
    }

    #[test]
    fn one_signer_process_can_serve_all_keys() {
        let keys = || SignerKeys { count: 5, ..SignerKeys::default() };
        assert_eq!(stopped_rows(keys(), &["a"], &["a"]), 0);
        assert_eq!(stopped_rows(keys(), &["a"], &["a", "b"]), 1);
        assert_eq!(stopped_rows(keys(), &[], &[]), 1);
    }
}
