//! `interlock pki revoke`: revokes in the directory of the CA, and then in the guard cluster.

use super::args::PkiRevokeArgs;
use super::publish::{catch_up, cluster_of, publish};
use super::renew::{RevokedView, readable_in, revoke_serials, serials_to_revoke};
use super::show::revoked_of;
use super::{parse_identity, random};
use crate::base::error::{CliError, codes};
use crate::base::output;
use interlock_client::{OperatorClient, OperatorError};
use interlock_core::fleet::Fleet;
use interlock_health::stop::node_objection;
use interlock_proto::v1::ask_stop_request::Process;
use interlock_proto::{Identity, Role, v1};
use std::collections::BTreeSet;
use std::path::Path;

pub(super) async fn run(args: &PkiRevokeArgs) -> Result<(), CliError> {
    let named = args.role.as_ref().zip(args.name.as_ref());
    let owner = named.map(|(role, name)| parse_identity(role, name)).transpose()?;
    let cluster = if args.offline { Ok(None) } else { cluster_of(&args.dir, &args.operator).await };
    let mut processes = Vec::new();
    if let Ok(Some(client)) = &cluster {
        catch_up(client, &args.dir, owner.as_ref()).await?;
        processes = client.processes_of_any_node().await;
    }

    let serials = serials_to_revoke(args)?;
    if args.serial.is_some() {
        warn_of_typo(&args.dir, &processes, &serials)?;
    }
    if let Ok(Some(client)) = &cluster {
        let new = &serials - &revoked_of(&args.dir.join("ca.pem"))?;
        let certificates = readable_in(&args.dir)?.filter(|facts| new.contains(&facts.serial));
        let owners: Vec<Identity> = certificates.filter_map(|facts| facts.owner.ok()).collect();
        if let Some(id) = node_that_stops(&processes, &new, &owners) {
            check_quorum(client, id).await?;
        }
    }

    // The file comes first, so that a failure of the cluster loses no revocation.
    let mut view = revoke_serials(&args.dir, &serials)?;
    let published = publish(&args.dir, cluster).await;
    view.in_force = matches!(published, Ok(true));
    output::note(&view.next_step());
    output::show(args.output, &view, |_: &RevokedView| String::new())?;
    published?;
    owner.map_or(Ok(()), |owner| check_none_left(&owner, &processes, &serials))
}

fn serial_in_use(process: &v1::Process) -> Option<&String> {
    Some(&process.report.as_ref()?.certificate_serial)
}

/// Another copy of the CA may have issued this number, so it is revoked all the same.
fn warn_of_typo(
    directory: &Path,
    processes: &[v1::Process],
    serials: &BTreeSet<String>,
) -> Result<(), CliError> {
    let in_use = processes.iter().filter_map(serial_in_use).cloned();
    let known: BTreeSet<String> = readable_in(directory)?.map(|facts| facts.serial).chain(in_use).collect();
    for serial in serials.difference(&known) {
        output::note(&format!(
            "warning: no certificate in {} has the serial number {serial}: check it for a typing error",
            directory.display()
        ));
    }
    Ok(())
}

/// The member that may use one of these certificates. A node that has just started lacks the reports of the others.
fn node_that_stops(
    processes: &[v1::Process],
    serials: &BTreeSet<String>,
    owners: &[Identity],
) -> Option<u64> {
    let mut nodes = processes.iter().filter(|process| process.role == Role::Node.as_str());
    let node = nodes.find(|node| match serial_in_use(node) {
        Some(serial) => serials.contains(serial),
        None => owners.iter().any(|owner| owner.role == Role::Node && owner.name == node.name),
    })?;
    node.name.parse().ok()
}

/// A revocation cannot be taken back, so it must not stop a guard node that the quorum needs. It takes a grant,
/// which lasts until the others see that the node is gone.
async fn check_quorum(client: &OperatorClient, id: u64) -> Result<(), CliError> {
    let request = v1::AskStopRequest {
        process: Some(Process::NodeId(id)),
        step: v1::StopStep::Hold.into(),
        ticket: u64::from_be_bytes(random()?),
        reason: "revocation".to_owned(),
        stays_stopped: true,
    };
    let objection = match client.ask_stop(request).await {
        Ok(answer) => answer.objection,
        Err(OperatorError::Invalid { .. }) if client.is_before_fleet().await => {
            let reports = client.node_status().await.into_iter();
            objection_without_grants(id, &reports.filter_map(|report| report.status.ok()).collect::<Vec<_>>())
        }
        Err(error) => Some(error.to_string()),
    };
    let Some(objection) = objection else { return Ok(()) };
    let problem = format!("nothing is revoked, because guard node {id} would stop: {objection}");
    Err(CliError::new(&codes::STOP_REFUSED, problem))
}

/// Rule version 9 has no grants, but its nodes already take a list at once. So the answers of the nodes decide.
fn objection_without_grants(node: u64, answers: &[v1::NodeStatusResponse]) -> Option<String> {
    let Some(newest) = answers.iter().max_by_key(|answer| answer.applied_index) else {
        return Some("no guard node answers".to_owned());
    };
    let voters: BTreeSet<u64> = newest.members.iter().filter(|it| it.voter).map(|it| it.node_id).collect();

    let trouble_of = |id: u64| match answers.iter().find(|answer| answer.node_id == id) {
        Some(answer) if answer.admitted() && answer.leader_heard() => None,
        Some(_) => Some("it starts, or has no leader".to_owned()),
        None => Some("it does not answer".to_owned()),
    };
    let troubles = voters.iter().map(|id| (*id, trouble_of(*id))).collect();
    node_objection(node, &[voters], &troubles, &Fleet::default())
}

/// A certificate that another copy of the CA has issued without the cluster shows only in a report. No signature proves
/// such a serial number, so the administrator decides.
fn check_none_left(
    owner: &Identity,
    processes: &[v1::Process],
    serials: &BTreeSet<String>,
) -> Result<(), CliError> {
    let own = processes.iter().filter(|it| it.role == owner.role.as_str() && it.name == owner.name);
    let Some(serial) = own.filter_map(serial_in_use).find(|serial| !serials.contains(*serial)) else {
        return Ok(());
    };
    let problem =
        format!("{owner} uses the certificate {serial}, which this directory lacks: revoke it with --serial");
    Err(CliError::new(&codes::CERTIFICATES_PENDING, problem))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn without_grants_only_admitted_voters_that_answer_count() {
        let member = |node_id| v1::MemberStatus { node_id, voter: node_id <= 3, ..Default::default() };
        let answer = |(node_id, admitted)| v1::NodeStatusResponse {
            node_id,
            admitted: Some(admitted),
            leader_heard: Some(true),
            members: (1..=4).map(member).collect(),
            ..Default::default()
        };
        for (answers, may_stop) in [
            (vec![(2, true), (3, true)], true),
            (vec![(1, true), (2, true), (4, true)], false),
            (vec![(1, true), (2, true), (3, false)], false),
            (vec![], false),
        ] {
            let answers: Vec<_> = answers.into_iter().map(answer).collect();
            assert_eq!(objection_without_grants(1, &answers).is_none(), may_stop, "{answers:?}");
        }
    }

    #[test]
    fn only_a_report_of_another_certificate_shows_that_a_node_runs_on() {
        let serials = BTreeSet::from(["0a".to_owned()]);
        for (reported, owner, stops) in
            [(Some("0a"), 2, Some(2)), (Some("0b"), 2, None), (None, 2, Some(2)), (None, 3, None)]
        {
            let report = reported.map(|serial| v1::ProcessReport {
                certificate_serial: serial.to_owned(),
                ..Default::default()
            });
            let node =
                v1::Process { role: "node".to_owned(), name: "2".to_owned(), report, ..Default::default() };
            assert_eq!(node_that_stops(&[node], &serials, &[Identity::node(owner)]), stops, "{reported:?}");
        }
    }
}
