//! `node format` creates a data directory. No other command creates the membership of a node (S6).

use crate::config::{ConfigError, Member, NodeConfig};
use interlock_core::ClusterId;
use interlock_core::book::RULES_NEWEST;
use interlock_disk::{Disk, RealDisk};
use interlock_store::{FormatSpec, FoundingMember, WalOptions};

/// Why the data directory was not created. Nothing has changed.
#[derive(Debug, thiserror::Error)]
pub enum FormatError {
    #[error(transparent)]
    Config(#[from] ConfigError),
    /// The new IDs need random bytes.
    #[error("the operating system gives no random bytes: {0}")]
    Random(String),
    #[error(transparent)]
    Directory(#[from] interlock_store::FormatError),
}

/// Creates the data directory of a founding member.
///
/// The first founding member is formatted without a cluster ID and creates one. The others get this ID.
pub fn format(config: &NodeConfig, cluster: Option<ClusterId>) -> Result<ClusterId, FormatError> {
    format_on(&RealDisk, config, cluster)
}

/// Like [`format()`], on another disk.
pub fn format_on(
    disk: &dyn Disk,
    config: &NodeConfig,
    cluster: Option<ClusterId>,
) -> Result<ClusterId, FormatError> {
    config.check()?;
    config.check_members()?;
    let cluster = cluster.map_or_else(|| random().map(ClusterId), Ok)?;
    let members = config.member.iter().map(Member::founding).collect::<Result<_, _>>()?;
    make(disk, config, cluster, members, Some(RULES_NEWEST))?;
    Ok(cluster)
}

/// Creates the data directory of a node that joins a running cluster. The node does nothing until an operator adds it.
pub fn format_to_join(config: &NodeConfig, cluster: ClusterId) -> Result<(), FormatError> {
    format_to_join_on(&RealDisk, config, cluster)
}

/// Like [`format_to_join`], on another disk.
pub fn format_to_join_on(
    disk: &dyn Disk,
    config: &NodeConfig,
    cluster: ClusterId,
) -> Result<(), FormatError> {
    config.check()?;
    config.check_joins()?;
    make(disk, config, cluster, Vec::new(), None)
}

fn make(
    disk: &dyn Disk,
    config: &NodeConfig,
    cluster_id: ClusterId,
    members: Vec<FoundingMember>,
    first_rules: Option<u32>,
) -> Result<(), FormatError> {
    let incarnation = u128::from_be_bytes(random()?);
    let spec = FormatSpec { cluster_id, node_id: config.node_id, incarnation, members };
    interlock_store::identity::format_with_rules(
        disk,
        &config.data_dir,
        &spec,
        &WalOptions::default(),
        first_rules,
    )?;
    Ok(())
}

fn random() -> Result<[u8; 16], FormatError> {
    let mut bytes = [0; 16];
    getrandom::fill(&mut bytes).map_err(|error| FormatError::Random(error.to_string()))?;
    Ok(bytes)
}
