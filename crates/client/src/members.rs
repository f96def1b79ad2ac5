//! Decides which guard nodes a client uses, from its configuration and from the lists that nodes tell. It is pure.
//!
//! Invariants: only a list of the client's own cluster removes a node, and an older list never replaces a newer one.
//! A cluster that a restore has replaced gets no call. If two other clusters answer, neither gets one.

use interlock_core::ClusterId;
use interlock_proto::cluster_id;
use interlock_proto::v1::MemberList;
use std::collections::{BTreeMap, BTreeSet};

/// Most replaced clusters that a client remembers.
const REPLACED_MAX: usize = 1024;

#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Answer {
    pub(crate) list: MemberList,
    pub(crate) address: String,
}

#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct Members {
    /// The `[[guard]]` sections.
    pub(crate) configured: BTreeMap<u64, String>,
    /// `None`: the client has pinned no cluster, and has not chosen one yet.
    pub(crate) cluster: Option<Vec<u8>>,
    /// The client has pinned no cluster, so it follows a restore.
    pub(crate) chooses: bool,
    /// The ancestors of all clusters that this client has met.
    pub(crate) replaced: BTreeSet<ClusterId>,
    /// The newest list of `cluster`. Until there is one, the remembered list of any cluster.
    pub(crate) list: MemberList,
    /// The remembered list was learned with the same sections. So its addresses are worth a try, even for another
    /// cluster: a restored one often runs on the same machines.
    pub(crate) is_hint: bool,
    /// The newest attempt at each node. `None`: it failed.
    pub(crate) answers: BTreeMap<u64, Option<Answer>>,
    /// The first answers are still being collected.
    pub(crate) is_searching: bool,
    /// Calls wait until the search has ended, and its result is saved.
    pub(crate) holds_calls: bool,
}

impl Members {
    pub(crate) fn new(configured: BTreeMap<u64, String>) -> Self {
        Self { configured, ..Self::default() }
    }

    pub(crate) fn own_list(&self) -> Option<&MemberList> {
        Some(&self.list).filter(|list| self.cluster.as_ref() == Some(&list.cluster_id))
    }

    /// The one or two addresses of each node. The configured one comes first: it may be a proxy, or behind a NAT.
    pub(crate) fn addresses(&self) -> BTreeMap<u64, Vec<String>> {
        // `status` must show a configured node of another cluster.
        let is_shown = |id: u64| self.chooses && self.list_of(id).is_some_and(|list| !self.is_ours(list));
        // A configured node with a higher ID has not joined yet, or the list is old.
        let is_removed = |id: u64| {
            self.own_list()
                .is_some_and(|list| id <= list.highest_id && !list.client_addresses.contains_key(&id))
                && !is_shown(id)
        };
        let told = self.list.client_addresses.iter().filter(|_| self.is_hint || self.own_list().is_some());
        let mut all = BTreeMap::<u64, Vec<String>>::new();
        for (id, address) in self.configured.iter().filter(|(id, _)| !is_removed(**id)).chain(told) {
            let addresses = all.entry(*id).or_default();
            addresses.push(address.clone());
            addresses.dedup();
        }
        all
    }

    pub(crate) fn answering_node(&self) -> Option<u64> {
        self.answers.keys().copied().find(|id| self.list_of(*id).is_some_and(|list| self.is_ours(list)))
    }

    /// Whether the node is only in the configuration: it has not joined the cluster, and tells no list.
    pub(crate) fn is_spare(&self, id: u64) -> bool {
        let is_missing = self.own_list().is_some_and(|list| !list.client_addresses.contains_key(&id));
        is_missing && self.list_of(id).is_none()
    }

    /// The nodes at which the newest attempt has failed.
    pub(crate) fn unreachable_nodes(&self) -> Vec<u64> {
        self.answers.iter().filter(|(_, answer)| answer.is_none()).map(|(id, _)| *id).collect()
    }

    pub(crate) fn is_complete(&self) -> bool {
        self.answers.len() == self.addresses().len()
    }

    fn list_of(&self, id: u64) -> Option<&MemberList> {
        self.answers.get(&id)?.as_ref().map(|answer| &answer.list)
    }

    pub(crate) fn is_replaced(&self, cluster: &[u8]) -> bool {
        cluster_id(cluster).is_ok_and(|cluster| self.replaced.contains(&cluster))
    }

    fn is_own_replaced(&self) -> bool {
        self.cluster.as_ref().is_some_and(|own| self.is_replaced(own))
    }

    /// Whether the list is of this client's cluster, or of one that it can choose.
    pub(crate) fn is_ours(&self, list: &MemberList) -> bool {
        !self.is_replaced(&list.cluster_id)
            && self.cluster.as_ref().is_none_or(|ours| *ours == list.cluster_id)
    }

    pub(crate) fn note_replaced(&mut self, clusters: &[Vec<u8>]) {
        let known = self.replaced.len();
        let room = REPLACED_MAX.saturating_sub(known);
        self.replaced.extend(clusters.iter().rev().filter_map(|id| cluster_id(id).ok()).take(room));
        self.holds_calls |= self.chooses && self.replaced.len() > known;
    }

    /// Whether the node at this address may get calls.
    pub(crate) fn allows(&self, id: u64, address: impl FnOnce() -> String) -> bool {
        if !self.chooses {
            // Its requests name their cluster, and any other one explains why it refuses them.
            return !self.is_own_replaced()
                || self.list_of(id).is_some_and(|list| !self.is_replaced(&list.cluster_id));
        }
        match self.list_of(id) {
            _ if self.candidates().len() > 1 => false,
            Some(list) => self.is_ours(list),
            None if self.replaced.is_empty() => true,
            // After a restore, any other silent node can be an old one that is starting.
            None => self.is_ours(&self.list) && self.list.client_addresses.get(&id) == Some(&address()),
        }
    }

    /// Names the nodes of replaced clusters that answer. `None`: there is none.
    pub(crate) fn old_nodes(&self) -> Option<String> {
        let nodes = self.describe(|list| self.is_replaced(&list.cluster_id));
        (!nodes.is_empty())
            .then(|| format!("a restore has replaced the cluster of {nodes}: stop these old nodes (IL-0182)"))
    }

    /// Why no node may get calls.
    pub(crate) fn refusal(&self) -> String {
        if self.chooses && self.candidates().len() > 1 {
            let nodes = self.describe(|list| !self.is_replaced(&list.cluster_id));
            return format!(
                "two guard clusters answer: {nodes}; keep only the [[guard]] sections of the right one (IL-0182)"
            );
        }
        let old = self.old_nodes().map(|text| format!("; {text}")).unwrap_or_default();
        format!(
            "no guard node of the restored cluster answers: check the [[guard]] sections and the certificates{old}"
        )
    }

    fn describe(&self, is_wanted: impl Fn(&MemberList) -> bool) -> String {
        let text = |id: &u64| {
            let list = self.list_of(*id).filter(|list| is_wanted(list))?;
            Some(format!("guard node {id} (cluster {})", cluster_id(&list.cluster_id).ok()?))
        };
        self.answers.keys().filter_map(text).collect::<Vec<_>>().join(", ")
    }

    /// Takes the newest list of the own cluster from the answers. A client without a cluster first chooses one.
    pub(crate) fn learn(&mut self) {
        if self.is_searching {
            return;
        }

        if self.chooses && self.is_own_replaced() {
            self.cluster = None;
        }
        let is_gone = self.answering_node().is_none() && self.is_complete();
        if self.cluster.is_none() || self.chooses && is_gone {
            self.choose_cluster();
        }
        for Answer { list, .. } in self.answers.values().flatten() {
            let is_newer = self.own_list().is_none_or(|known| list.version > known.version);
            if self.cluster.as_ref() == Some(&list.cluster_id)
                && is_newer
                && !list.client_addresses.is_empty()
            {
                self.list = list.clone();
            }
        }
    }

    /// The clusters that answer and were not replaced. The configured addresses decide. Remembered ones count only if
    /// none of those answers.
    fn candidates(&self) -> Vec<&Vec<u8>> {
        let clusters_at = |is_configured: bool| -> Vec<&Vec<u8>> {
            let answers = self.answers.iter().filter_map(|(id, answer)| Some((id, answer.as_ref()?)));
            let answers =
                answers.filter(|(id, at)| is_configured == (self.configured.get(id) == Some(&at.address)));
            answers
                .map(|(_, answer)| &answer.list.cluster_id)
                .filter(|cluster| !self.is_replaced(cluster))
                .collect()
        };
        let mut clusters =
            Some(clusters_at(true)).filter(|all| !all.is_empty()).unwrap_or_else(|| clusters_at(false));
        clusters.dedup();
        clusters
    }

    /// If the nodes disagree, the client keeps to its configuration, so that `status` shows the two clusters.
    fn choose_cluster(&mut self) {
        match self.candidates()[..] {
            [] => {}
            [cluster] => self.cluster = Some(cluster.clone()),
            _ => self.is_hint = false,
        }
    }
}
