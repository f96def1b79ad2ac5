//! The procedure of a restore: reads the saved state, gathers the sources, shows what they cover, and creates the
//! cluster.
//!
//! It can be repeated. It creates nothing before it knows how far each key signed.

pub(crate) mod error;
pub mod next_steps;
pub mod old_cluster;
pub(crate) mod origin;
pub(crate) mod scripted;
pub(crate) mod sources;
pub(crate) mod survey;
mod votes;

use interlock_node::NodeConfig;
use origin::OriginView;
use survey::Survey;

const NAMES_PER_LINE: usize = 8;

/// What the operator must change in the configuration of the new node. Otherwise the restore would refuse it.
pub fn required_changes(config: &NodeConfig) -> Vec<String> {
    let mut changes = Vec::new();
    if config.cluster_id.is_some() {
        changes.push("remove cluster_id: the new cluster gets a new ID".to_owned());
    }
    if std::fs::read_dir(&config.data_dir).is_ok_and(|mut entries| entries.next().is_some()) {
        changes.push(format!("set data_dir to a new directory: {} has data", config.data_dir.display()));
    }
    if !config.member.iter().any(|member| member.id == config.node_id) {
        changes.push(format!("add a [[member]] section with the addresses of node {}", config.node_id));
    }
    changes
}

/// What the state has, and how far each key signed, for people.
pub fn render(before: &OriginView, survey: &Survey, configuration: &[String]) -> String {
    let log_index =
        before.log_index.map_or_else(|| "nothing".to_owned(), |index| format!("log index {index}"));
    let mut text = format!("{} of cluster {}, up to {log_index}\n", before.kind, before.cluster_id);
    if let Some(doubt) = &before.doubt {
        text += &format!("This data may be wrong. Use another node's data if possible: {doubt}\n");
    }
    text += &survey.render();
    for change in configuration {
        text += &format!("In the configuration, {change}\n");
    }
    text
}

/// What the operator must confirm before the cluster is created.
pub fn confirmation(before: &OriginView, survey: &Survey) -> String {
    // The operator confirms each name, so none is left out.
    let signers = survey.signers(|_| true);
    let lines: Vec<String> = signers.chunks(NAMES_PER_LINE).map(|names| names.join(", ")).collect();
    format!(
        "This creates a new cluster that continues cluster {}.\n\
         - All old guard nodes are stopped and cannot start again.\n\
         - All signers are stopped: {}, and each signer that was added after this {}.",
        before.cluster_id,
        lines.join(",\n  "),
        before.kind
    )
}

#[cfg(test)]
mod tests;
