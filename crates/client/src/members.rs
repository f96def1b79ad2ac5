//! Decides which guard nodes a client uses, from its configuration and from the lists that nodes tell. It is pure.
//!
//! Invariants: only a list of the client's own cluster removes a node, and an older list never replaces a newer one.

use interlock_proto::v1::MemberList;
use std::collections::BTreeMap;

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
        // A configured node with a higher ID has not joined yet, or the list is old.
        let is_removed = |id: u64| {
            self.own_list()
                .is_some_and(|list| id <= list.highest_id && !list.client_addresses.contains_key(&id))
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
        self.answers.iter().find_map(|(id, answer)| answer.as_ref().map(|_| *id))
    }

    /// Takes the newest list of the own cluster from the answers. A client without a cluster first chooses one.
    pub(crate) fn learn(&mut self) {
        if self.is_searching {
            return;
        }
        if self.cluster.is_none() {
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

    /// The configured addresses decide. Remembered ones count only if none of those answers. If the nodes disagree,
    /// the client keeps to its configuration, so that `status` shows the two clusters.
    fn choose_cluster(&mut self) {
        let clusters_at = |is_configured: bool| -> Vec<&Vec<u8>> {
            let answers = self.answers.iter().filter_map(|(id, answer)| Some((id, answer.as_ref()?)));
            let answers =
                answers.filter(|(id, at)| is_configured == (self.configured.get(id) == Some(&at.address)));
            answers.map(|(_, answer)| &answer.list.cluster_id).collect()
        };
        let mut clusters =
            Some(clusters_at(true)).filter(|all| !all.is_empty()).unwrap_or_else(|| clusters_at(false));
        clusters.dedup();
        match clusters[..] {
            [] => {}
            [cluster] => self.cluster = Some(cluster.clone()),
            _ => self.is_hint = false,
        }
    }
}
