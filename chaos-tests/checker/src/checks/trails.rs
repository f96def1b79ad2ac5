//! What the nodes report as applied. All nodes must have the same items with the same audit chain at the same
//! positions, without missing ones. This merges them into one committed log for the other checks.

use super::{Seen, of_no_key};
use crate::bytes::Digest;
use crate::history::{Applied, Trail};
use crate::item::Item;
use crate::report::{Check, Evidence, Report};
use std::collections::BTreeMap;

/// Log index, then number of the item.
pub(crate) type Place = (u64, u32);

/// An item that at least one node applied.
#[derive(Debug)]
pub(crate) struct Committed {
    /// Its first occurrence in the history.
    pub(crate) seen: Seen,
    /// When the first node applied it.
    pub(crate) earliest_ns: u64,
    pub(crate) key: Option<String>,
    pub(crate) what: Item,
    chain: Digest,
    node: u64,
    nodes: Vec<u64>,
}

impl Committed {
    pub(crate) fn evidence(&self) -> Evidence {
        self.seen.evidence(format!("node {} applied {}", self.node, describe(&self.what)))
    }
}

pub(crate) fn describe(item: &Item) -> String {
    match item {
        Item::Added { .. } => "the creation of the key".to_owned(),
        Item::Granted { holder, epoch } => format!("the grant of epoch {epoch} to {holder}"),
        Item::Released { epoch, .. } => format!("the release of epoch {epoch}"),
        Item::Approved { holder, epoch, position, payload, repeat } => {
            let kind = if *repeat { "repeat" } else { "approval" };
            format!("the {kind} of {position} for {holder} under epoch {epoch}, payload {payload}")
        }
        Item::Reserved { holder, epoch, up_to_height } => {
            format!("the window of {holder} up to height {up_to_height} under epoch {epoch}")
        }
        Item::Raised { .. } => "an import".to_owned(),
        Item::Changed { what, .. } | Item::Denied { what, .. } | Item::Other { what } => what.clone(),
    }
}

#[derive(Debug, Default)]
pub(crate) struct Trails {
    items: BTreeMap<Place, Committed>,
    nodes: BTreeMap<u64, Seen>,
    reach: BTreeMap<u64, (Seen, Trail)>,
}

impl Trails {
    pub(crate) fn node_count(&self) -> u64 {
        self.nodes.len() as u64
    }

    /// Adds an item that a node applied. No node may have applied anything else at this position.
    pub(crate) fn add(&mut self, seen: Seen, applied: &Applied, report: &mut Report) {
        let Applied { node, log_index, item, chain, key, what } = applied;
        self.nodes.entry(*node).or_insert_with(|| seen.clone());
        let Some(known) = self.items.get_mut(&(*log_index, *item)) else {
            let committed = Committed {
                earliest_ns: seen.at_ns,
                seen,
                key: key.clone(),
                what: what.clone(),
                chain: *chain,
                node: *node,
                nodes: vec![*node],
            };
            self.items.insert((*log_index, *item), committed);
            return;
        };
        known.earliest_ns = known.earliest_ns.min(seen.at_ns);
        if !known.nodes.contains(node) {
            known.nodes.push(*node);
        }
        if (known.chain, &known.key, &known.what) == (*chain, key, what) {
            return;
        }
        let message = if (&known.key, &known.what) == (key, what) {
            format!("at {log_index}.{item} the audit chains are {} and {chain}", known.chain)
        } else {
            format!("at {log_index}.{item} two things were applied")
        };
        let other = seen.evidence(format!("node {node} applied {}", describe(what)));
        let mut violation = of_no_key(Check::TrailsDiffer, message, vec![known.evidence(), other]);
        violation.key = key.clone();
        report.add(violation);
    }

    /// Records up to where a node's items are complete.
    pub(crate) fn add_reach(&mut self, seen: Seen, trail: &Trail, report: &mut Report) {
        if let Some((before, _)) = self.reach.insert(trail.node, (seen.clone(), trail.clone())) {
            let message = format!("it is said twice how far the items of node {} reach", trail.node);
            let evidence = vec![before.evidence("the first"), seen.evidence("the second")];
            report.add(of_no_key(Check::Malformed, message, evidence));
        }
    }

    /// Every node must have every item that any node has, up to the end that it reports.
    pub(crate) fn check(&self, report: &mut Report) {
        for (node, seen) in &self.nodes {
            match self.reach.get(node) {
                None => {
                    let message = format!("nothing says how far the items of node {node} reach");
                    let evidence = vec![seen.evidence("its first item")];
                    report.add(of_no_key(Check::TrailIncomplete, message, evidence));
                }
                Some((_, trail)) => self.check_outside(trail, report),
            }
        }
        self.reach.values().for_each(|(seen, trail)| self.check_node(seen, trail, report));
    }

    fn check_node(&self, seen: &Seen, trail: &Trail, report: &mut Report) {
        let Trail { node, first_log_index: first, last_log_index: last, gaps } = trail;
        if first > last {
            return;
        }
        let in_gap = |index: u64| gaps.iter().any(|[from, to]| (*from..=*to).contains(&index));
        let mut missing = self
            .items
            .range((*first, 0)..=(*last, u32::MAX))
            .filter(|((index, _), item)| !item.nodes.contains(node) && !in_gap(*index));
        let Some(((index, number), item)) = missing.next() else { return };
        let message = format!("node {node} lacks {index}.{number} and {} more", missing.count());
        let evidence = vec![item.evidence(), seen.evidence(format!("node {node} has all to {last}"))];
        report.add(of_no_key(Check::TrailIncomplete, message, evidence));
    }

    fn check_outside(&self, trail: &Trail, report: &mut Report) {
        let Trail { node, first_log_index: first, last_log_index: last, .. } = trail;
        let outside = self
            .items
            .iter()
            .find(|((index, _), item)| item.nodes.contains(node) && !(first..=last).contains(&index));
        let Some(((index, number), item)) = outside else { return };
        let message = format!("node {node} has {index}.{number}, and says it has {first} to {last}");
        report.add(of_no_key(Check::TrailIncomplete, message, vec![item.evidence()]));
    }

    /// The committed items of each key, in the order of the log.
    pub(crate) fn by_key(&self) -> BTreeMap<&str, Vec<&Committed>> {
        let mut by_key: BTreeMap<&str, Vec<&Committed>> = BTreeMap::new();
        for item in self.items.values() {
            if let Some(key) = &item.key {
                by_key.entry(key).or_default().push(item);
            }
        }
        by_key
    }
}
