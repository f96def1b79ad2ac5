//! The steps that remain for the operator after a restore, in order and with the values of this cluster.

use super::NAMES_PER_LINE;
use super::survey::Survey;
use interlock_core::ClusterId;
use interlock_core::text::word;
use interlock_node::{NodeConfig, Roster};
use serde::Serialize;
use std::path::Path;

/// How many of the keys that must be added again are listed. The JSON output has all of them.
const KEYS_SHOWN: usize = 10;

/// One step. Programs rely on the JSON names.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Step {
    /// What to do, and where.
    text: String,
    /// Commands, or lines of a file.
    lines: Vec<String>,
}

fn step(text: impl Into<String>, lines: Vec<String>) -> Step {
    Step { text: text.into(), lines }
}

/// The first names of a list that grows with the fleet, and the number of the others.
fn some_names(all: &[String]) -> String {
    match all.split_at_checked(NAMES_PER_LINE) {
        Some((first, others)) if !others.is_empty() => {
            format!("{} and {} more", first.join(", "), others.len())
        }
        _ => all.join(", "),
    }
}

/// The steps after a restore beside a running cluster.
pub fn after_test(data_dir: &Path) -> Vec<Step> {
    let text = format!(
        "On this machine, delete {}: no node can start with it. For a real restore, first stop all signers and old guard nodes.",
        data_dir.display()
    );
    vec![step(text, Vec::new())]
}

/// Directory of the configuration in the Debian package.
const PACKAGED: &str = "etc/interlock";

/// Each step starts with the place where the operator must do it.
pub fn next_steps(
    cluster: ClusterId,
    file: &Path,
    config: &NodeConfig,
    old: &Roster,
    survey: &Survey,
) -> Vec<Step> {
    let file = file.canonicalize().unwrap_or_else(|_| file.to_owned());
    let packaged = file.parent().filter(|directory| directory.ends_with(PACKAGED));
    let start = match packaged {
        Some(directory) => start_service(directory, &file, config),
        None => vec![format!("interlock node start --config {}", word(file.display()))],
    };
    let mut steps = vec![step("On this machine, start the new guard node.", start)];
    steps.extend(name_first_node(config, old));
    steps.extend(sign_again(cluster, survey, packaged.is_some()));
    steps.push(step(
        "On your own machine, save a backup of the new cluster. Older backups do not know it.",
        vec![format!("interlock backup save --out restored-{cluster}.backup")],
    ));
    steps.push(step(
        "On your own machine, add the other guard nodes with `interlock setup --like`: see docs/operating/backup-and-restore.md. Until \
         then, one failure stops all keys.",
        Vec::new(),
    ));
    steps
}

/// Signers and operators find the new cluster if its first node has the ID and the address of an old one.
fn name_first_node(config: &NodeConfig, old: &Roster) -> Option<Step> {
    let me = config.member.iter().find(|member| member.id == config.node_id)?;
    let address = &me.client_address;
    let is_known = old.members.iter().flatten().any(|it| it.id == me.id && it.client_address == *address);
    let lines = vec!["[[guard]]".to_owned(), format!("id = {}", me.id), format!("address = \"{address}\"")];
    let text = "In each operator.toml, signer.toml and agent.toml, keep only this [[guard]] section.";
    (!is_known).then(|| step(text, lines))
}

/// The steps until the keys sign again, with one guard node.
fn sign_again(cluster: ClusterId, survey: &Survey, is_packaged: bool) -> Vec<Step> {
    let signers = some_names(&survey.signers(|key| !key.is_identity));
    let agents = some_names(&survey.signers(|key| key.is_identity));
    let (enroll, start) = if is_packaged {
        (
            "runuser -u interlock -- interlock signer enroll --repin --config /etc/interlock/signer.toml",
            "systemctl enable --now interlock-signer",
        )
    } else {
        ("interlock signer enroll --repin", "interlock signer start")
    };
    let unknown = survey
        .unknown
        .iter()
        .map(|key| format!("# key {} signed at least up to {}", key.key_id, key.signed_position));
    let more = survey.unknown.len().checked_sub(KEYS_SHOWN).filter(|more| *more > 0);
    let mut steps = vec![step(
        "On your own machine, add each key that was added after this state was saved, with all signers that it had. If one of \
         them is lost, give `interlock key add --covers-old-cluster` the newest height of the chain PLUS 24 \
         (Ethereum: 3 epochs after the present one). The key begins quarantined, like the others.",
        unknown.take(KEYS_SHOWN).chain(more.map(|more| format!("# and {more} more"))).collect(),
    )];
    if !signers.is_empty() {
        let text = format!(
            "On each stopped signer ({signers}), accept the new cluster. This reports what it has signed. For \
             `interlock web3signer`, run its usual command once with --repin instead."
        );
        steps.push(step(text, vec![enroll.to_owned()]));
    }
    steps.push(step(
        "On your own machine, first freeze or retire each key that was frozen, retired or moved elsewhere after this state was \
         saved. Then lift the quarantines. For each signer whose state directory is lost, add --lost-signer NAME.",
        vec![format!(
            "interlock key lift-quarantine --all --cluster-id {cluster} --attestation \"HOW YOU KNOW THAT NOTHING ELSE SIGNS\""
        )],
    ));
    if !signers.is_empty() {
        let text = format!(
            "On each signer ({signers}), start it. The keys then sign again. If a chain waits for one of them, restart its \
             validator nodes."
        );
        steps.push(step(text, vec![start.to_owned()]));
    }
    if !agents.is_empty() {
        let restart = if is_packaged { "systemctl restart interlock-agent" } else { "interlock agent start" };
        let text =
            format!("On each agent ({agents}), set cluster_id = \"{cluster}\" in agent.toml, and start it.");
        steps.push(step(text, vec![restart.to_owned()]));
    }
    steps
}

/// The service reads `node.toml`, and it runs as another user than the operator who restored. So the commands rename
/// the file and change the owner.
fn start_service(directory: &Path, file: &Path, config: &NodeConfig) -> Vec<String> {
    let read = directory.join("node.toml");
    let path = |path: &Path| word(path.display());
    let mut lines = Vec::new();
    if file != read {
        if read.exists() {
            lines.push(format!("mv {} {}", path(&read), path(&directory.join("old-node.toml"))));
        }
        lines.push(format!("mv {} {}", path(file), path(&read)));
    }
    lines.push(format!("chown -R interlock: {} {}", path(directory), path(&config.data_dir)));
    lines.push("systemctl enable --now interlock-node".to_owned());
    lines
}

pub fn render(steps: &[Step]) -> String {
    let mut text = "\nNext steps:\n".to_owned();
    for (number, Step { text: what, lines }) in (1..).zip(steps) {
        text += &format!("\n{number}. {what}\n");
        text.extend(lines.iter().map(|line| format!("     {line}\n")));
    }
    text
}
