//! `interlock status`: says in one screen whether all is well, on any machine with an `operator.toml`.
//!
//! It sees what the guard cluster sees. `interlock doctor` checks the files and processes of a machine.

use crate::base::error::{CliError, codes};
use crate::base::output::{self, OutputFormat, table};
use crate::commands::announce::AnnouncementView;
use crate::commands::cluster::status::keys::KeyStatus;
use crate::commands::cluster::status::problems::{self, Problem, age};
use crate::commands::cluster::status::{self, ClusterView};
use crate::operator::key_view::ActivityView;
use crate::operator::{self, OperatorArgs};
use clap::Args;
use interlock_command::config::location::ConfigKind;
use interlock_command::config::{ConfigFile, check_identity, require_tls};
use interlock_proto::Role;
use interlock_report::time_of;
use interlock_signer::SignerConfig;
use serde::Serialize;
use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

/// Longer than an election takes. A new leader is no reason for an alarm.
const WAIT: Duration = Duration::from_secs(3);
/// Most keys in the table. `interlock key list` shows all.
const ROWS_MAX: usize = 10;

#[derive(Debug, Args)]
#[command(
    after_help = "It also reports the signer of the signer.toml beside the operator's configuration. There, run it as root: other users cannot \
read the files of the services.\n\
Exit codes: 0 all is well; 1 there are problems; 2 wrong usage or configuration; 3 no majority of the guard nodes answers."
)]
pub(crate) struct StatusArgs {
    #[command(flatten)]
    operator: OperatorArgs,
    #[command(flatten)]
    output: OutputFormat,
}

/// Programs rely on the JSON names.
#[derive(Debug, Serialize)]
struct StatusView {
    /// There are no problems.
    well: bool,
    cluster_id: String,
    /// Null: no majority confirms a leader.
    leader: Option<u64>,
    nodes: Vec<NodeView>,
    /// Null: no leader answered.
    keys: Option<Vec<KeyView>>,
    /// There are more keys than could be read in a second.
    more_keys: bool,
    /// How many more voters may fail. Null: the leader does not say.
    failures_survivable: Option<u32>,
    /// Keys that nothing stops, but that have not signed lately. Null: the leader does not say.
    idle_keys: Option<u64>,
    /// Null: no signer is configured on this machine.
    signer: Option<SignerView>,
    /// The guard nodes and signers that answer, by their release.
    versions: BTreeMap<String, Vec<String>>,
    rule_version: Option<u32>,
    /// How far back the trails of the best node reach, in ms since 1970. Null: unknown.
    events_from_ms: Option<u64>,
    approvals_from_ms: Option<u64>,
    /// The signers that get no lease.
    in_maintenance: Vec<String>,
    /// Null: no leader answered.
    announcements: Option<Vec<AnnouncementView>>,
    problems: Vec<Problem>,
    /// It changes neither `well` nor the exit code.
    advice: Vec<Problem>,
    #[serde(skip)]
    summary: String,
}

#[derive(Debug, Serialize)]
struct NodeView {
    node_id: u64,
    reachable: bool,
}

#[derive(Debug, Serialize)]
struct KeyView {
    key_name: String,
    key_id: String,
    state: String,
    holder_signer: Option<String>,
    /// Signers that can take the lease now.
    standbys: Vec<String>,
    /// As `height/round/step`, or in the form of the protocol.
    last_signature: String,
    activity: Option<ActivityView>,
    #[serde(skip)]
    cells: [String; 2],
}

/// The signer on this machine.
#[derive(Debug, Serialize)]
struct SignerView {
    signer: String,
    /// The guard cluster has a session with it.
    connected: bool,
    /// Names of the keys that sign here.
    holds: Vec<String>,
}

pub(crate) async fn run(args: &StatusArgs) -> Result<(), CliError> {
    let path = ConfigKind::Operator.path(args.operator.config.as_deref())?;
    let signer = signer_beside(&path)?;
    let detail =
        if matches!(args.output, OutputFormat::Json) { status::Detail::Keys } else { status::Detail::Few };
    let cluster = status::ask(&operator::connect(&args.operator).await?, WAIT, detail).await?;
    let view = StatusView::of(&cluster, signer);
    output::show(args.output, &view, render)?;
    cluster.confirm()?;
    match problems::causes(&view.problems).len() {
        0 => Ok(()),
        problems => Err(CliError::new(&codes::NOT_WELL, format!("{problems} problem(s), as listed above"))),
    }
}

/// The name of the signer on this machine. Its configuration is in the same directory as that of the operator.
fn signer_beside(operator: &Path) -> Result<Option<String>, CliError> {
    let path = operator.with_file_name("signer.toml");
    if matches!(path.try_exists(), Ok(false)) {
        return Ok(None);
    }
    // Without the chain files: a wrong one must not hide the status.
    let (file, config) = ConfigFile::read::<SignerConfig>(&path)?;
    let tls = config.tls.relative_to(file.directory());
    require_tls(&file, &tls)?;
    let kept = interlock_client::KeptFile::of_service(&file.directory().join(&config.state_dir));
    Ok(Some(check_identity(&path, &tls, kept, &[Role::Signer])?.name))
}

impl StatusView {
    fn of(cluster: &ClusterView, signer: Option<String>) -> Self {
        let problems = problems::find(cluster, signer.as_deref());
        let keys = cluster.keys.as_ref();
        let signer = signer.map(|signer| SignerView {
            connected: cluster.signers.iter().any(|connected| connected.signer == signer),
            holds: keys
                .into_iter()
                .flatten()
                .filter(|status| status.key.holder.as_ref() == Some(&signer))
                .map(|status| status.key.name.clone())
                .collect(),
            signer,
        });
        let leader = cluster.nodes.iter().find(|node| node.reachable && Some(node.id) == cluster.leader);
        Self {
            well: problems.is_empty(),
            cluster_id: cluster.cluster_id.clone(),
            leader: cluster.leader.filter(|_| cluster.confirm().is_ok()),
            nodes: cluster
                .nodes
                .iter()
                .map(|node| NodeView { node_id: node.id, reachable: node.reachable })
                .collect(),
            keys: keys.map(|keys| keys.iter().map(KeyView::of).collect()),
            more_keys: cluster.more_keys,
            failures_survivable: cluster.failures_survivable,
            idle_keys: cluster.idle_keys,
            signer,
            versions: versions(cluster),
            rule_version: cluster.nodes.iter().filter_map(|node| node.rule_version).max(),
            events_from_ms: cluster.nodes.iter().filter_map(|node| node.events_from_ms).min(),
            approvals_from_ms: cluster.nodes.iter().filter_map(|node| node.approvals_from_ms).min(),
            in_maintenance: cluster.automation.iter().flat_map(|it| it.in_maintenance.clone()).collect(),
            announcements: leader.map(|node| node.announcements.clone()),
            problems,
            advice: problems::advice(cluster),
            summary: cluster.summary(),
        }
    }
}

fn versions(cluster: &ClusterView) -> BTreeMap<String, Vec<String>> {
    let nodes = cluster.nodes.iter().filter(|node| node.reachable);
    let nodes = nodes.map(|node| (&node.version, format!("node {}", node.id)));
    let mut versions: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for (version, name) in
        nodes.chain(cluster.signers.iter().map(|signer| (&signer.version, signer.signer.clone())))
    {
        versions.entry(version.as_deref().unwrap_or("unknown").to_owned()).or_default().push(name);
    }
    versions
}

impl KeyView {
    fn of(KeyStatus { key, standbys }: &KeyStatus) -> Self {
        Self {
            key_name: key.name.clone(),
            key_id: key.key_id.clone(),
            state: key.state.clone(),
            holder_signer: key.holder.clone(),
            standbys: standbys.clone(),
            last_signature: key.signed_text(),
            activity: key.activity.clone(),
            cells: [key.state_short(), key.holder_cell()],
        }
    }

    fn row(&self) -> [String; 5] {
        let [mut state, holder] = self.cells.clone();
        let mut signature = self.last_signature.clone();
        if let Some(activity) = &self.activity {
            state.extend(activity.idle.then_some(", idle"));
            state.extend(activity.shares_text().map(|shares| format!(", {shares}")));
            signature.extend(activity.signed_ms_ago.map(|ms| format!(", {} ago", age(ms))));
            signature
                .extend(activity.chain.as_ref().and_then(|chain| Some(format!(", {}", chain.short_text()?))));
        }
        let standbys = if self.standbys.is_empty() { "none".to_owned() } else { self.standbys.join(", ") };
        [self.key_name.clone(), state, holder, standbys, signature]
    }
}

fn render(view: &StatusView) -> String {
    let mut text = match problems::causes(&view.problems).len() {
        0 => match view.idle_keys.unwrap_or(0) {
            0 => "All is well.\n\n".to_owned(),
            1 => "All is well, but 1 key is idle.\n\n".to_owned(),
            idle => format!("All is well, but {idle} keys are idle.\n\n"),
        },
        1 => "There is 1 problem.\n\n".to_owned(),
        count => format!("There are {count} problems.\n\n"),
    };
    text += &format!("guard cluster: {}\n", view.summary);
    for (version, names) in &view.versions {
        text += &format!("version {version}: {}\n", output::some_names(names));
    }
    text.extend(view.rule_version.map(|rules| format!("rule version {rules}\n")));
    for (trail, from_ms) in [("events", view.events_from_ms), ("approvals", view.approvals_from_ms)] {
        text.extend(from_ms.map(|ms| format!("{trail} are kept since {}\n", time_of(ms))));
    }
    for signer in &view.in_maintenance {
        text += &format!("signer {signer} is in maintenance, until `interlock failover --allow {signer}`\n");
    }
    text.extend(view.announcements.iter().flatten().map(AnnouncementView::line));
    if let Some(SignerView { signer, connected, holds }) = &view.signer {
        let state = match (connected, holds.as_slice()) {
            (false, _) => "not connected".to_owned(),
            (true, []) => "connected, holds no key".to_owned(),
            (true, [key]) => format!("connected, signs for {key}"),
            (true, keys) => format!("connected, signs for {} keys", keys.len()),
        };
        text += &format!("signer {signer} on this machine: {state}\n");
    }
    if let Some(keys) = view.keys.as_ref().filter(|keys| !keys.is_empty()) {
        let head = ["KEY NAME", "STATE", "HOLDER", "READY STANDBYS", "LAST SIGNATURE"];
        let mut rows: Vec<&KeyView> = keys.iter().collect();
        let place = |key: &KeyView| {
            view.problems.iter().position(|it| it.about.strip_prefix("key ") == Some(&key.key_name))
        };
        rows.sort_by_cached_key(|key| (key.state.starts_with("retired"), place(key).unwrap_or(usize::MAX)));
        text += &format!("\n{}", table(head, rows.into_iter().take(ROWS_MAX).map(KeyView::row)));
        if keys.len() > ROWS_MAX || view.more_keys {
            text += "there are more keys: run `interlock key list`\n";
        }
    }
    text + &problems::render(&view.problems) + &problems::render(&view.advice)
}

#[cfg(test)]
mod tests;
