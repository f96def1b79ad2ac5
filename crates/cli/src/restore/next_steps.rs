//! The steps that remain for the operator after a restore, in order and with the values of this cluster.

use crate::restore::survey::Survey;
use interlock_core::ClusterId;
use interlock_core::text::word;
use interlock_node::NodeConfig;
use serde::Serialize;
use std::path::Path;

/// How many of the keys that must be added again are listed. The JSON output has all of them.
const KEYS_SHOWN: usize = 10;

/// One step. Programs rely on the JSON names.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(crate) struct Step {
    /// What to do, and where.
    text: String,
    /// Commands, or lines of a file.
    lines: Vec<String>,
}

fn step(text: impl Into<String>, lines: Vec<String>) -> Step {
    Step { text: text.into(), lines }
}

/// Directory of the configuration in the Debian package.
const PACKAGED: &str = "etc/interlock";

/// Each step starts with the place where the operator must do it.
pub(crate) fn next_steps(cluster: ClusterId, file: &Path, config: &NodeConfig, survey: &Survey) -> Vec<Step> {
    let file = file.canonicalize().unwrap_or_else(|_| file.to_owned());
    let packaged = file.parent().filter(|directory| directory.ends_with(PACKAGED));
    let start = match packaged {
        Some(directory) => start_service(directory, &file, config),
        None => vec![format!("interlock node start --config {}", word(file.display()))],
    };
    let mut steps =
        vec![step("On this machine, start the new guard node.", start), name_first_node(cluster, config)];
    steps.extend(sign_again(cluster, survey, packaged.is_some()));
    let others = others(config);
    for other in &others {
        steps.extend(join(cluster, other, packaged.is_some()));
    }
    steps.push(step(
        "In each operator.toml, signer.toml and agent.toml, add the other guard nodes. Signers and agents need no restart.",
        others.iter().flat_map(|other| guard_section(other.id, &other.client_address)).collect(),
    ));
    steps
}

fn name_first_node(cluster: ClusterId, config: &NodeConfig) -> Step {
    let me = config.member.iter().find(|member| member.id == config.node_id);
    let address = me.map_or("HOST:7401", |member| member.client_address.as_str());
    let id_for_agents = format!("# cluster_id = \"{cluster}\"");
    step(
        "In each operator.toml, signer.toml and agent.toml, replace all [[guard]] sections with this one. In an agent.toml, \
         set cluster_id too.",
        guard_section(config.node_id, address).into_iter().chain([id_for_agents]).collect(),
    )
}

/// The steps until the keys sign again, with one guard node.
fn sign_again(cluster: ClusterId, survey: &Survey, is_packaged: bool) -> Vec<Step> {
    let signers = survey.signers(|key| !key.is_identity).join(", ");
    let agents = survey.signers(|key| key.is_identity).join(", ");
    let (enroll, start) = if is_packaged {
        (
            "runuser -u interlock -- interlock signer enroll --repin --config /etc/interlock/signer.toml",
            "systemctl enable --now interlock-signer",
        )
    } else {
        ("interlock signer enroll --repin", "interlock signer start")
    };
    let unknown =
        survey.unknown.iter().map(|key| format!("# key {} signed up to {}", key.key_id, key.signed_position));
    let more = survey.unknown.len().checked_sub(KEYS_SHOWN).filter(|more| *more > 0);
    let mut steps = vec![step(
        "On your own machine, add each key that was added after this state was saved, with `interlock key add \
         --covers-old-cluster`. State how far it signed until the loss, not the height at which it was added. It \
         begins quarantined, like the others.",
        unknown.take(KEYS_SHOWN).chain(more.map(|more| format!("# and {more} more"))).collect(),
    )];
    if !signers.is_empty() {
        let text = format!(
            "On each stopped signer ({signers}), accept the new cluster. This reports what it has signed."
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
        let text = format!("On each agent ({agents}), start it with the new agent.toml.");
        steps.push(step(text, vec![restart.to_owned()]));
    }
    steps
}

fn guard_section(id: u64, address: &str) -> [String; 3] {
    ["[[guard]]".to_owned(), format!("id = {id}"), format!("address = \"{address}\"")]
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

#[derive(Debug, PartialEq, Eq)]
struct JoiningNode {
    id: u64,
    /// This ID was not used before, so it needs a new certificate.
    is_new: bool,
    peer_address: String,
    client_address: String,
}

/// The steps that add one guard node. They first remove the old cluster and its members from the `node.toml` of
/// `interlock setup`. With these values, the node would create a second cluster.
fn join(cluster: ClusterId, other: &JoiningNode, is_packaged: bool) -> [Step; 2] {
    let JoiningNode { id, is_new, .. } = other;
    let [peer_address, client_address] = [&other.peer_address, &other.client_address].map(word);
    let certificate = if *is_new {
        format!(
            "node_id = {id} in its node.toml, and a new certificate (`interlock pki issue --role node --name {id}`)"
        )
    } else {
        "its node.toml and its certificate, such as those that `interlock setup` wrote".to_owned()
    };
    let lines = if is_packaged {
        vec![
            r"sed -i -e '/^cluster_id/d' -e '/^\[\[member\]\]/,/^$/d' /etc/interlock/node.toml".to_owned(),
            "chown -R interlock: /etc/interlock".to_owned(),
            format!(
                "runuser -u interlock -- interlock node format --join --cluster-id {cluster} --config /etc/interlock/node.toml"
            ),
            "systemctl enable --now interlock-node".to_owned(),
        ]
    } else {
        vec![
            format!("interlock node format --join --cluster-id {cluster} --config node.toml"),
            "interlock node start --config node.toml".to_owned(),
        ]
    };
    let prepare = format!(
        "On the machine of guard node {id}, whose data_dir must be empty, remove cluster_id and all [[member]] sections from \
         node.toml. Then format and start the node. It needs {certificate}."
    );
    let add =
        format!("interlock cluster add {id} --peer-address {peer_address} --client-address {client_address}");
    [step(prepare, lines), step(format!("On your own machine, add guard node {id}."), vec![add])]
}

/// The other nodes, in the order in which to add them: those of the configuration, or two placeholders. Each added node
/// needs a higher ID than all nodes before it. So a node with a lower ID than the first node gets a new one.
fn others(config: &NodeConfig) -> Vec<JoiningNode> {
    let me = config.node_id;
    let mut members: Vec<_> = config.member.iter().filter(|member| member.id != me).collect();
    members.sort_by_key(|member| (member.id < me, member.id));
    if members.is_empty() {
        let placeholder = |id| JoiningNode {
            id,
            is_new: true,
            peer_address: "HOST:7400".to_owned(),
            client_address: "HOST:7401".to_owned(),
        };
        return (me + 1..=me + 2).map(placeholder).collect();
    }
    let mut highest = members.iter().map(|member| member.id).fold(me, u64::max);
    let other = |member: &interlock_node::config::Member| {
        let is_new = member.id < me;
        highest += u64::from(is_new);
        JoiningNode {
            id: if is_new { highest } else { member.id },
            is_new,
            peer_address: member.peer_address.clone(),
            client_address: member.client_address.clone(),
        }
    };
    members.into_iter().map(other).collect()
}

pub(crate) fn render(steps: &[Step]) -> String {
    let mut text = "\nNext steps:\n".to_owned();
    for (number, Step { text: what, lines }) in (1..).zip(steps) {
        text += &format!("\n{number}. {what}\n");
        text.extend(lines.iter().map(|line| format!("     {line}\n")));
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    fn config(ids: &[u64]) -> NodeConfig {
        let member = |id: &u64| {
            format!(
                "[[member]]\nid = {id}\npeer_address = \"10.0.0.{id}:7400\"\nclient_address = \"10.0.0.{id}:7401\"\n"
            )
        };
        let head = "node_id = 3\ndata_dir = \"d\"\n[tls]\nca = \"a\"\ncert = \"b\"\nkey = \"c\"\n\
                    [listen]\npeers = \"10.0.0.3:7400\"\nclients = \"10.0.0.3:7401\"\n";
        toml::from_str(&(head.to_owned() + &ids.iter().map(member).collect::<String>())).unwrap()
    }

    #[test]
    fn new_nodes_have_higher_ids_than_the_first_and_keep_their_own_if_they_can() {
        let ids = |members: &[u64]| {
            let others = others(&config(members)).into_iter();
            others.map(|other| (other.id, other.is_new)).collect::<Vec<_>>()
        };
        assert_eq!(ids(&[3]), [(4, true), (5, true)]);
        assert_eq!(ids(&[1, 2, 3]), [(4, true), (5, true)]);
        assert_eq!(ids(&[1, 3, 4]), [(4, false), (5, true)]);
        assert_eq!(others(&config(&[1, 3]))[0].peer_address, "10.0.0.1:7400");
    }
}
