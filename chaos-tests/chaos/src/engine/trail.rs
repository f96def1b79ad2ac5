//! The audit trails of all nodes, converted to the checker's types.

use interlock_checker::{Applied, Digest, Item, Trail};
use interlock_core::{LogPosition, Verdict};
use interlock_node::{ChainCheck, open_audit};
use std::collections::BTreeSet;
use std::path::Path;

use crate::error::ChaosError;
use crate::world::World;

/// Records per page.
const PAGE: usize = 10_000;
/// More lease epochs than any run grants.
const EPOCHS_OF_ONE_CLUSTER: u64 = 1 << 32;

#[derive(Debug)]
pub struct Record {
    pub applied: Applied,
    /// When the node applied it, by the wall clock. After a restart, this may be a later time.
    pub applied_at_ms: Option<u64>,
    /// The signer that got a lease, also of a key that the checker does not judge.
    pub granted_to: Option<String>,
}

#[derive(Debug)]
pub struct NodeTrail {
    pub node: u64,
    /// In the order of the log.
    pub records: Vec<Record>,
    /// The complete part of the trail; `None` if it has no records.
    pub extent: Option<Trail>,
    /// Problems of the trail itself.
    pub problems: Vec<String>,
}

/// The trails of all nodes that ever ran. No node may be running.
pub(super) fn read_all(world: &World) -> Result<Vec<NodeTrail>, ChaosError> {
    let ran = world.nodes.iter().enumerate().filter(|(index, _)| world.has_run(*index));
    let trails =
        ran.map(|(index, node)| read(index as u64 + 1, &node.disk_root.join("data"), &world.unchecked_keys));
    let mut trails = trails.collect::<Result<Vec<NodeTrail>, ChaosError>>()?;
    let count = trails.len();
    for first in world.successors() {
        let (before, after) = trails.split_at_mut(first.min(count));
        continue_log(before, after);
    }
    Ok(trails)
}

/// A cluster that continues a lost one starts again with its log indexes and lease epochs. This moves them after those
/// of the lost cluster. So the checker sees one log, and compares each approval with all earlier ones.
fn continue_log(before: &[NodeTrail], after: &mut [NodeTrail]) {
    let last = before.iter().filter_map(|trail| Some(trail.extent.as_ref()?.last_log_index)).max();
    let last = last.unwrap_or_default();
    let added = |record: &&Record| matches!(record.applied.what, Item::Added { .. });
    let known = before.iter().flat_map(|trail| &trail.records).filter(added);
    let known: BTreeSet<&String> = known.filter_map(|record| record.applied.key.as_ref()).collect();
    for trail in after {
        for Record { applied, .. } in &mut trail.records {
            applied.log_index += last;
            match &mut applied.what {
                // Epoch 0 means no lease.
                Item::Granted { epoch, .. }
                | Item::Released { epoch, .. }
                | Item::Approved { epoch, .. }
                | Item::Reserved { epoch, .. }
                    if *epoch > 0 =>
                {
                    *epoch += EPOCHS_OF_ONE_CLUSTER;
                }
                // The key was added after the backup. Its signatures in the lost cluster still count.
                Item::Added { floor_height, marks }
                    if applied.key.as_ref().is_some_and(|key| known.contains(key)) =>
                {
                    applied.what = Item::Raised { floor_height: *floor_height, marks: std::mem::take(marks) };
                }
                _ => {}
            }
        }
        if let Some(extent) = &mut trail.extent {
            extent.first_log_index += last;
            extent.last_log_index += last;
            extent.gaps.iter_mut().flatten().for_each(|index| *index += last);
        }
    }
}

/// Reads the audit trail in the data directory of a guard node that does not run.
///
/// # Errors
/// If it cannot be read, or a record cannot be converted to the checker's types.
pub fn read_trail(node: u64, data: &Path) -> Result<NodeTrail, ChaosError> {
    read(node, data, &[])
}

/// Of a record about an `unchecked` key, the checker gets only its position and its audit chain.
fn read(node: u64, data: &Path, unchecked: &[String]) -> Result<NodeTrail, ChaosError> {
    let failed = |problem: String| ChaosError::Trail { node, problem };
    let reader = open_audit(data).map_err(|error| failed(error.to_string()))?;
    let (mut check, mut from) = (ChainCheck::default(), LogPosition { log_index: 0, item: 0 });
    let (mut records, mut problems) = (Vec::new(), Vec::new());
    loop {
        let page = reader.page(from, PAGE, None).map_err(|error| failed(error.to_string()))?;
        problems.extend(page.damage.iter().map(ToString::to_string));
        for stored in &page.records {
            check.add(stored);
            let record = &stored.record;
            let applied = if unchecked.contains(&crate::trail::key(record.command.key)) {
                let LogPosition { log_index, item } = record.at;
                let what = Item::Other { what: "about an unchecked key".to_owned() };
                Applied { node, log_index, item, chain: Digest(*record.chain.as_bytes()), key: None, what }
            } else {
                crate::trail::applied(node, record.at, &record.chain, &record.command, &record.verdict)
                    .map_err(|error| failed(error.to_string()))?
            };
            let granted_to = match &record.verdict {
                Verdict::Granted(grant) => Some(grant.holder.signer.to_string()),
                _ => None,
            };
            records.push(Record { applied, applied_at_ms: record.applied_at_ms, granted_to });
        }
        if page.end {
            break;
        }
        from = page.next;
    }
    let report = check.finish();
    problems.extend(report.breaks.iter().map(|broken| {
        format!("at {} the chain is {}, but {} follows", broken.at, broken.found, broken.expected)
    }));
    Ok(NodeTrail { node, records, extent: crate::trail::extent(node, &report), problems })
}
