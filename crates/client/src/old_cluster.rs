//! Asks whether the guard nodes of a backup still run, before a restore replaces them.

use crate::channels::Channels;
use crate::config::{GuardEndpoint, TlsMaterial};
use crate::operator::{STATUS_TIMEOUT, within};
use futures::future::join_all;
use interlock_proto::v1::membership_client::MembershipClient;
use interlock_proto::v1::{MemberRole, MembersRequest, MembersResponse};
use std::collections::BTreeSet;

/// The guard nodes that answer. A node that does not answer here can still run.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct RunningNodes {
    pub ids: BTreeSet<u64>,
    /// They are a majority of their cluster, so they can approve signatures.
    pub have_quorum: bool,
}

impl RunningNodes {
    /// Asks these nodes, and the members that they name. It only reads, with the certificate of a node or an operator.
    pub async fn find(nodes: &[GuardEndpoint], tls: &TlsMaterial) -> Self {
        let mut answers = ask(nodes, tls).await;
        let named = answers.iter().flat_map(|answer| &answer.members);
        let named: BTreeSet<_> =
            named.map(|member| (member.node_id, member.client_address.clone())).collect();
        let named = named.into_iter().map(|(id, address)| GuardEndpoint { id, address });
        let others: Vec<_> = named.filter(|node| !nodes.contains(node)).collect();
        answers.extend(ask(&others, tls).await);

        let has_quorum = |view: &MembersResponse| {
            let voters = view.members.iter().filter(|member| member.role() != MemberRole::Learner);
            let runs = |id| {
                answers.iter().any(|answer| answer.node_id == id && answer.cluster_id == view.cluster_id)
            };
            voters.clone().filter(|voter| runs(voter.node_id)).count() > voters.count() / 2
        };
        Self {
            ids: answers.iter().map(|answer| answer.node_id).collect(),
            have_quorum: answers.iter().any(has_quorum),
        }
    }
}

async fn ask(nodes: &[GuardEndpoint], tls: &TlsMaterial) -> Vec<MembersResponse> {
    let answers = nodes.iter().map(|node| async move {
        let channel = Channels::new(std::slice::from_ref(node), tls).ok()?.channel(node.id)?;
        within(STATUS_TIMEOUT, MembershipClient::new(channel).members(MembersRequest { local: true }))
            .await
            .ok()
    });
    join_all(answers).await.into_iter().flatten().collect()
}
