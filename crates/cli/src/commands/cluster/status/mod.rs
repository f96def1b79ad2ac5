//! `interlock cluster status`: combines the answers of all nodes, and shows whether a majority confirms them.

pub(crate) mod keys;
pub(crate) mod problems;
mod revocations;

use crate::base::error::{CliError, codes};
use crate::base::output::{self, OutputFormat, cell, table};
use crate::commands::announce::AnnouncementView;
use crate::operator::key_view::automation_text;
use crate::operator::{OperatorArgs, connect};
use interlock_client::{NodeReport, OperatorClient, OperatorError};
use interlock_command::position::PositionView;
use interlock_health::Confirmation;
use interlock_proto::v1;
use keys::KeyStatus;
use problems::Problem;
use revocations::RevocationsView;
use serde::Serialize;
use std::collections::BTreeSet;
use std::time::{Duration, Instant};

/// Far longer than an old leader needs to notice that it no longer leads.
const ELECTION_WAIT: Duration = Duration::from_secs(1);

#[derive(Debug, Serialize)]
pub(crate) struct ClusterView {
    pub(crate) cluster_id: String,
    /// A majority of the voters follows the leader now. If false, the guard cluster approves nothing, or this answer is
    /// incomplete.
    confirmed: bool,
    /// Null: the nodes had no contact with a leader lately.
    pub(crate) leader: Option<u64>,
    term: u64,
    pub(crate) nodes: Vec<NodeView>,
    /// As the leader reports it. Without a leader: as the node with the newest term reports it.
    pub(crate) automation: Option<AutomationView>,
    /// The connected signers, as the leader reports them. If it does not answer: as the node with the newest
    /// information does.
    pub(crate) signers: Vec<SignerView>,
    /// Signers that are registered for a key, but not connected to that node.
    pub(crate) disconnected_signers: Vec<DisconnectedView>,
    /// The keys as the leader knows them. Null: no leader answered.
    pub(crate) keys: Option<Vec<KeyStatus>>,
    /// There are more keys than could be read in a second.
    pub(crate) more_keys: bool,
    /// How many more voters may fail. Null: the leader does not say.
    pub(crate) failures_survivable: Option<u32>,
    /// Keys that nothing stops, but that have not signed lately. Null: the leader does not say.
    pub(crate) idle_keys: Option<u64>,
    pub(crate) problems: Vec<Problem>,
    advice: Vec<Problem>,
    #[serde(skip)]
    confirmation: Confirmation,
}

/// Automatic failover of all keys.
#[derive(Debug, Serialize)]
pub(crate) struct AutomationView {
    /// Why it is paused. Null: it is not paused.
    paused: Option<String>,
    /// The signers that get no lease.
    pub(crate) in_maintenance: Vec<String>,
}

#[derive(Debug, Serialize)]
pub(crate) struct NodeView {
    pub(crate) id: u64,
    node_id: u64,
    address: String,
    pub(crate) reachable: bool,
    role: Option<String>,
    /// Whether voters have accepted its data, so that it takes part in consensus. False in the first moments after its
    /// start. Null: the node does not answer.
    pub(crate) admitted: Option<bool>,
    term: Option<u64>,
    last_log_index: Option<u64>,
    applied_index: Option<u64>,
    pub(crate) version: Option<String>,
    pub(crate) rule_version: Option<u32>,
    /// How far back its trails reach, in ms since 1970.
    pub(crate) events_from_ms: Option<u64>,
    pub(crate) approvals_from_ms: Option<u64>,
    /// Its region, if its configuration has one.
    region: Option<String>,
    /// The certificates of the node and of its CA.
    certificates: Vec<CertificateView>,
    /// Why the node does not use its certificate files. Null: it uses them.
    pub(crate) certificate_problem: Option<String>,
    /// Null: the node does not answer, or has no revocation list.
    revocations: Option<RevocationsView>,
    /// It had no contact with a leader or a quorum lately.
    #[serde(skip)]
    is_cut_off: bool,
    /// It is configured, but the newest answer lists other members, as after a restore.
    #[serde(skip)]
    is_outside: bool,
    #[serde(skip)]
    health: Option<v1::Health>,
    #[serde(skip)]
    pub(crate) announcements: Vec<AnnouncementView>,
}

#[derive(Debug, Serialize)]
struct CertificateView {
    owner: String,
    /// Seconds since 1970.
    expires_at: i64,
}

#[derive(Debug, Serialize)]
pub(crate) struct SignerView {
    pub(crate) signer: String,
    silent_ms: u64,
    pub(crate) version: Option<String>,
    pub(crate) keys: Vec<SignerKeyView>,
    region: Option<String>,
    /// When its certificate expires, in seconds since 1970. Null: it is not reported.
    certificate_expires_at: Option<i64>,
    /// Reasons why this signer can never get a lease.
    pub(crate) problems: Vec<String>,
}

#[derive(Debug, Serialize)]
pub(crate) struct SignerKeyView {
    pub(crate) key_id: String,
    pub(crate) fit: bool,
    pub(crate) node_connected: bool,
    asked: Option<PositionView>,
    pub(crate) signed: Option<PositionView>,
}

#[derive(Debug, Serialize)]
pub(crate) struct DisconnectedView {
    pub(crate) signer: String,
    /// Number of keys that it is registered for.
    key_count: u64,
    /// Some of these keys.
    key_ids: Vec<String>,
}

/// How much a command needs to know about single keys. The problems are always complete.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Detail {
    /// The first keys, for a short table.
    Few,
    /// As many keys as can be read in a second.
    Keys,
    /// Also the keys of each signer.
    KeysOfSigners,
}

pub(crate) async fn status(
    operator: &OperatorArgs,
    wait_s: u64,
    format: OutputFormat,
) -> Result<(), CliError> {
    let view = ask(&connect(operator).await?, Duration::from_secs(wait_s), Detail::KeysOfSigners).await?;
    output::show(format, &view, render)?;
    view.confirm()
}

/// Asks all nodes, and the leader for the keys. Waits up to `wait` until a majority confirms the answer.
pub(crate) async fn ask(
    client: &OperatorClient,
    wait: Duration,
    detail: Detail,
) -> Result<ClusterView, CliError> {
    let request = v1::NodeStatusRequest { with_health: true, brief: detail != Detail::KeysOfSigners };
    let until = Instant::now() + wait;
    let mut reports = client.node_status_with(request).await;
    while !is_confirmed(&reports) && Instant::now() < until {
        tokio::time::sleep(ELECTION_WAIT).await;
        reports = client.node_status_with(request).await;
    }
    if leaders(&reports).len() > 1 {
        // During an election, the old and the new leader can both answer as leader. So ask again when it is over.
        tokio::time::sleep(ELECTION_WAIT).await;
        reports = client.node_status_with(request).await;
    }
    for report in &reports {
        match &report.status {
            Ok(_) => {}
            Err(OperatorError::Unavailable { message }) => output::note(message),
            Err(error) => output::note(&format!("guard node {}: {error}", report.node_id)),
        }
    }
    let mut view = read(reports)?;
    if view.confirmed {
        let time = Duration::from_millis(if detail == Detail::Few { 200 } else { 1_000 });
        if let Err(error) = keys::read(client, &mut view, time).await {
            output::note(&format!("keys not shown: {error}"));
        }
    }
    view.problems = problems::find(&view, None);
    view.advice = problems::advice(&view);
    Ok(view)
}

impl ClusterView {
    /// The leader, and how many nodes answer.
    pub(crate) fn summary(&self) -> String {
        let leader = self.leader.map_or_else(|| "no node leads".to_owned(), |id| format!("node {id} leads"));
        let answered = self.nodes.iter().filter(|node| node.reachable).count();
        let reserve =
            self.failures_survivable.map_or_else(String::new, |count| format!("; {count} more may fail"));
        format!("{leader}; {answered} of {} configured nodes answer{reserve}", self.nodes.len())
    }

    pub(crate) fn confirm(&self) -> Result<(), CliError> {
        match &self.confirmation {
            Confirmation::Confirmed => Ok(()),
            Confirmation::TwoClusters(problem) => Err(CliError::new(&codes::SPLIT_CLUSTER, problem)),
            Confirmation::Unconfirmed(problem) => Err(CliError::new(&codes::UNCONFIRMED, problem)),
        }
    }
}

fn answers(reports: &[NodeReport]) -> impl Iterator<Item = &v1::NodeStatusResponse> {
    reports.iter().filter_map(|report| report.status.as_ref().ok())
}

fn is_confirmed(reports: &[NodeReport]) -> bool {
    newest(reports).is_some_and(|newest| confirmation(newest, reports) == Confirmation::Confirmed)
}

/// The nodes that lead and that a majority of their voters follows. If there are several, these are two clusters.
fn leaders(reports: &[NodeReport]) -> Vec<String> {
    let leaders =
        answers(reports).filter(|answer| answer.role == "leader" && answer.leader_heard == Some(true));
    leaders.map(|answer| answer.node_id.to_string()).collect()
}

/// Combines the answers of all nodes. If they belong to two clusters, that is an error.
pub(crate) fn read(reports: Vec<NodeReport>) -> Result<ClusterView, CliError> {
    let Some((first, newest)) = answers(&reports).next().zip(newest(&reports)) else {
        let none = || OperatorError::Unavailable { message: "no node is configured".to_owned() };
        return Err(reports.into_iter().find_map(|report| report.status.err()).unwrap_or_else(none).into());
    };
    if let Some(other) = answers(&reports).find(|answer| answer.cluster_id != first.cluster_id) {
        let problem = format!(
            "node {} belongs to cluster {}, node {} to cluster {}: these are two guard clusters",
            first.node_id,
            hex::encode(&first.cluster_id),
            other.node_id,
            hex::encode(&other.cluster_id)
        );
        return Err(CliError::new(&codes::SPLIT_CLUSTER, problem));
    }
    let leader = leader_of(newest);
    let confirmation = confirmation(newest, &reports);
    let confirmed = confirmation == Confirmation::Confirmed;
    let of_leader = answers(&reports).find(|answer| Some(answer.node_id) == leader);
    let best_informed = of_leader.unwrap_or(newest);
    let health = of_leader.filter(|_| confirmed).and_then(|answer| answer.health.as_ref());
    Ok(ClusterView {
        cluster_id: interlock_proto::cluster_id(&first.cluster_id)?.to_string(),
        confirmed,
        leader,
        term: newest.term,
        automation: newest
            .automation
            .clone()
            .map(|all| AutomationView { paused: all.paused, in_maintenance: all.in_maintenance }),
        signers: best_informed.signers.iter().map(read_signer).collect::<Result<_, _>>()?,
        disconnected_signers: best_informed.disconnected_signers.iter().map(read_disconnected).collect(),
        nodes: reports.iter().map(|report| read_node(report, &reports)).collect(),
        keys: None,
        more_keys: false,
        failures_survivable: health.and_then(|health| health.failures_survivable),
        idle_keys: health.map(|health| health.idle_keys),
        problems: Vec::new(),
        advice: Vec::new(),
        confirmation,
    })
}

/// The answer with the newest information. After a partition, an old leader can still report itself as leader. So
/// answers of nodes with contact to their leader come first, and then the newest term decides.
fn newest(reports: &[NodeReport]) -> Option<&v1::NodeStatusResponse> {
    answers(reports).max_by_key(|answer| (leader_of(answer).is_some(), answer.term, answer.role == "leader"))
}

/// The leader, if the node had contact with it lately.
fn leader_of(answer: &v1::NodeStatusResponse) -> Option<u64> {
    answer.leader.filter(|_| answer.leader_heard == Some(true))
}

/// Whether a majority of the voters follows the leader of the newest answer.
fn confirmation(newest: &v1::NodeStatusResponse, reports: &[NodeReport]) -> Confirmation {
    let leaders = leaders(reports);
    if leaders.len() > 1 {
        let leaders = leaders.join(" and ");
        let problem =
            format!("nodes {leaders} lead at the same time: these are two guard clusters with one ID");
        return Confirmation::TwoClusters(problem);
    }
    let voters: BTreeSet<u64> =
        newest.members.iter().filter(|member| member.voter).map(|member| member.node_id).collect();
    let leader = leader_of(newest);
    let mut followers: BTreeSet<u64> = BTreeSet::new();
    for answer in answers(reports).filter(|answer| answer.term == newest.term && leader_of(answer) == leader)
    {
        if Some(answer.node_id) == leader {
            // The leader reports contact only while a majority answers it. So all voters count.
            followers.extend(&voters);
        } else {
            followers.insert(answer.node_id);
            followers.extend(leader);
        }
    }
    let problem = match leader {
        Some(_) if followers.intersection(&voters).count() > voters.len() / 2 => {
            return Confirmation::Confirmed;
        }
        Some(leader) => format!("no majority of the voters confirms that node {leader} leads"),
        None => "no leader: the guard cluster approves nothing".to_owned(),
    };
    let answered = answers(reports).filter(|answer| voters.contains(&answer.node_id)).count();
    Confirmation::Unconfirmed(format!("{problem} ({answered} of {} voters answered)", voters.len()))
}

fn read_disconnected(signer: &v1::DisconnectedSigner) -> DisconnectedView {
    DisconnectedView {
        signer: signer.signer.clone(),
        key_count: signer.key_count,
        key_ids: signer.key_ids.iter().map(hex::encode).collect(),
    }
}

fn read_node(report: &NodeReport, all: &[NodeReport]) -> NodeView {
    let answer = report.status.as_ref().ok();
    let members = newest(all).map_or(&[][..], |newest| &newest.members);
    NodeView {
        id: report.node_id,
        node_id: report.node_id,
        address: report.address.clone(),
        reachable: answer.is_some(),
        role: answer.map(|answer| answer.role.clone()),
        admitted: answer.and_then(|answer| answer.admitted),
        term: answer.map(|answer| answer.term),
        last_log_index: answer.map(|answer| answer.last_log_index),
        applied_index: answer.map(|answer| answer.applied_index),
        version: answer.and_then(|answer| answer.version.clone()),
        events_from_ms: answer.and_then(|answer| answer.audit.as_ref()?.events_from_ms),
        approvals_from_ms: answer.and_then(|answer| answer.audit.as_ref()?.first_at_ms),
        announcements: answer
            .iter()
            .flat_map(|answer| &answer.announcements)
            .map(AnnouncementView::of)
            .collect(),
        rule_version: answer.and_then(|answer| answer.rule_version),
        region: answer.and_then(|answer| non_empty(&answer.region)),
        certificates: answer.iter().flat_map(|answer| &answer.certificates).map(read_certificate).collect(),
        certificate_problem: answer.and_then(|answer| non_empty(&answer.certificate_problem)),
        revocations: answer.and_then(|answer| RevocationsView::of(answer, all)),
        is_outside: !members.is_empty() && members.iter().all(|member| member.node_id != report.node_id),
        is_cut_off: answer.is_some_and(|answer| answer.leader_heard == Some(false)),
        health: answer.and_then(|answer| answer.health.clone()),
    }
}

fn read_certificate(certificate: &v1::CertificateStatus) -> CertificateView {
    CertificateView { owner: certificate.owner.clone(), expires_at: certificate.expires_at }
}

fn read_signer(signer: &v1::SignerStatus) -> Result<SignerView, CliError> {
    let read_key = |key: &v1::KeyHealth| -> Result<_, CliError> {
        Ok(SignerKeyView {
            key_id: interlock_proto::key_id(&key.key_id)?.to_string(),
            fit: key.fit,
            node_connected: key.node_connected,
            asked: key.asked.as_ref().map(PositionView::read).transpose()?,
            signed: key.signed.as_ref().map(PositionView::read).transpose()?,
        })
    };
    Ok(SignerView {
        signer: signer.signer.clone(),
        silent_ms: signer.silent_ms,
        version: signer.version.clone(),
        keys: signer.keys.iter().map(read_key).collect::<Result<_, _>>()?,
        region: non_empty(&signer.region),
        certificate_expires_at: signer.certificate_expires_at,
        problems: signer.problems.clone(),
    })
}

fn non_empty(text: &str) -> Option<String> {
    (!text.is_empty()).then(|| text.to_owned())
}

fn render(view: &ClusterView) -> String {
    let leader = view.leader.map_or_else(|| "none".to_owned(), |id| format!("node {id}"));
    let mut text = String::new();
    if let Err(problem) = view.confirm() {
        text += &format!("UNCONFIRMED: {problem}\n");
    }
    text += &format!("cluster {}, leader {leader}, term {}\n", view.cluster_id, view.term);
    if let Some(why) = view.automation.as_ref().and_then(|automation| automation.paused.as_deref()) {
        text += &format!("automatic failover is {}\n", automation_text(Some(why), None));
    }
    text.push('\n');
    let nodes = view.nodes.iter().map(|node| {
        [
            node.id.to_string(),
            node.address.clone(),
            yes_no(node.reachable),
            role(node),
            cell(node.term),
            cell(node.last_log_index),
            cell(node.applied_index),
            cell(node.region.as_ref()),
        ]
    });
    text += &table(["NODE", "ADDRESS", "REACHABLE", "ROLE", "TERM", "LAST LOG", "APPLIED", "REGION"], nodes);
    text.push('\n');
    let known: std::collections::BTreeMap<_, _> =
        view.keys.iter().flatten().map(|it| (&it.key.key_id, &it.key)).collect();
    let rows = view.signers.iter().flat_map(|signer| signer.keys.iter().map(move |key| (signer, key)));
    let connected = rows.map(|(signer, key)| {
        [
            signer.signer.clone(),
            short(&key.key_id),
            yes_no(key.fit),
            yes_no(key.node_connected),
            cell(key.signed.map(|position| match known.get(&key.key_id) {
                Some(key) => key.reported_text(position),
                None => position.to_string(),
            })),
            signer.silent_ms.to_string(),
            cell(signer.region.as_ref()),
        ]
    });
    let disconnected = view.disconnected_signers.iter().map(|signer| {
        let keys = match (signer.key_count, signer.key_ids.first()) {
            (1, Some(key)) => short(key),
            (count, _) => format!("{count} keys"),
        };
        [signer.signer.as_str(), &keys, "not connected", "-", "-", "-", "-"].map(str::to_owned)
    });
    let head = ["SIGNER", "KEY", "FIT", "NODE CONNECTED", "SIGNED", "SILENT MS", "REGION"];
    text += &table(head, connected.chain(disconnected));
    text.push('\n');
    text += &keys::render(view.keys.as_deref(), view.more_keys);
    text + &problems::render(&view.problems) + &problems::render(&view.advice)
}

/// The start of a key ID, long enough to tell keys apart.
fn short(key_id: &str) -> String {
    key_id.chars().take(12).collect()
}

fn role(node: &NodeView) -> String {
    let role = node.role.as_deref().unwrap_or("-");
    match role {
        _ if node.admitted == Some(false) => format!("{role}, not admitted yet"),
        "leader" if node.is_cut_off => "leader without a quorum".to_owned(),
        _ => role.to_owned(),
    }
}

fn yes_no(value: bool) -> String {
    if value { "yes" } else { "no" }.to_owned()
}

#[cfg(test)]
mod tests;
