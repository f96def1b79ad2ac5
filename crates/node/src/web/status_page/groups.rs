//! Groups of keys that have the same chain, signers, holder and problems. A validator client has thousands of keys,
//! which are too many for a row each.

use interlock_core::{ChainIdentity, KeyRecord, SignerId};
use interlock_health::{KeyHealth, Kind, Severity};
use serde::Serialize;
use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::sync::Arc;

/// Number of keys in a group that are named.
const NAMED: usize = 3;
/// Groups are shown only if they have this many keys on average. Otherwise the page shows single keys.
const KEYS_PER_GROUP: usize = 10;

/// The common data of all keys in one group. The most serious groups come first.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct Group {
    pub(super) severity: Severity,
    troubles: Vec<Kind>,
    is_idle: bool,
    state: &'static str,
    chain: Arc<ChainIdentity>,
    signers: Arc<[SignerId]>,
    holder: Option<SignerId>,
    shared: bool,
}

#[derive(Debug, Default)]
pub(super) struct Groups(BTreeMap<Group, GroupRow>);

/// One group, as the status page gets it.
#[derive(Debug, Clone, Serialize)]
pub(super) struct GroupRow {
    id: String,
    keys: usize,
    severity: &'static str,
    /// The problems of the first key.
    troubles: Vec<String>,
    idle: bool,
    state: &'static str,
    chain: String,
    signers: Vec<String>,
    holder: Option<String>,
    shared: bool,
    height: u64,
    names: Vec<String>,
}

impl Group {
    pub(super) fn of(record: &KeyRecord, health: &KeyHealth) -> Self {
        Self {
            severity: health.severity(),
            troubles: health.problems.iter().map(|problem| problem.kind).collect(),
            is_idle: health.activity.is_idle,
            state: record.state.name().as_str(),
            chain: Arc::clone(&record.chain),
            signers: Arc::clone(&record.signers),
            holder: record.holder.as_ref().map(|holder| holder.signer.clone()),
            shared: record.policy.shared,
        }
    }

    /// The status page uses this ID to request the keys of the group. It stays the same while this process runs.
    pub(super) fn id(&self) -> String {
        let mut hasher = DefaultHasher::new();
        self.hash(&mut hasher);
        format!("{:016x}", hasher.finish())
    }
}

impl Groups {
    pub(super) fn add(&mut self, group: Group, record: &KeyRecord, health: &KeyHealth) {
        let row = self.0.entry(group).or_insert_with_key(|group| empty_row(group, health));
        row.keys += 1;
        row.height = row.height.max(record.watermark.height());
        if row.names.len() < NAMED {
            row.names.push(record.name.to_string());
        }
    }

    pub(super) fn len(&self) -> usize {
        self.0.len()
    }

    /// Whether groups are more useful than a list of this many keys.
    pub(super) fn are_useful(&self, keys: usize) -> bool {
        self.len() * KEYS_PER_GROUP <= keys
    }

    pub(super) fn rows(&self, from: usize, count: usize) -> Vec<GroupRow> {
        self.0.values().skip(from).take(count).cloned().collect()
    }
}

fn empty_row(group: &Group, health: &KeyHealth) -> GroupRow {
    GroupRow {
        id: group.id(),
        keys: 0,
        severity: group.severity.name(),
        troubles: health.problems.iter().map(|problem| problem.text.clone()).collect(),
        idle: group.is_idle,
        state: group.state,
        chain: group.chain.to_string(),
        signers: group.signers.iter().map(ToString::to_string).collect(),
        holder: group.holder.as_ref().map(ToString::to_string),
        shared: group.shared,
        height: 0,
        names: Vec::new(),
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use crate::placement::testing::{holder, record};
    use interlock_health::{Problem, Subject};

    pub(in crate::web::status_page) fn with(severity: Severity, kind: Kind) -> KeyHealth {
        let problem = Problem::new(severity, kind, &Subject::Cluster, "");
        KeyHealth { problems: vec![problem], ..KeyHealth::default() }
    }

    #[test]
    fn keys_that_stand_alike_are_one_group_and_the_worst_comes_first() {
        let mut groups = Groups::default();
        let (well, silent) = (KeyHealth::default(), with(Severity::Critical, Kind::HolderSilent));
        let (alpha, beta) =
            (record(Some(holder("alpha", 1)), Some(5)), record(Some(holder("beta", 2)), Some(7)));
        for _ in 0..19 {
            groups.add(Group::of(&alpha, &well), &alpha, &well);
        }
        assert!(groups.are_useful(19));
        groups.add(Group::of(&beta, &silent), &beta, &silent);
        assert!(groups.are_useful(20) && !groups.are_useful(19));
        let rows = groups.rows(0, 9);
        let told: Vec<_> = rows.iter().map(|row| (row.keys, row.holder.as_deref(), row.height)).collect();
        assert_eq!(told, [(1, Some("beta"), 7), (19, Some("alpha"), 5)]);
        assert_eq!((rows[1].names.len(), rows[0].severity), (NAMED, "critical"));
        assert_eq!(Group::of(&alpha, &well).id(), rows[1].id);
        assert_eq!(groups.rows(1, 9).len(), 1);
    }
}
