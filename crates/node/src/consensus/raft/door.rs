//! Checks every request from another node before any other code reads it.

use crate::consensus::raft::JOINED_LATER;
use crate::consensus::raft::peers::Peers;
use interlock_core::ClusterId;
use interlock_proto::cluster_id;
use interlock_proto::raft as proto;
use tonic::Status;

impl Peers {
    /// For all requests to openraft: checks the sender, and that this node is admitted.
    pub(crate) fn check(&self, owner: u64, sender: Option<&proto::Sender>) -> Result<(), Status> {
        self.check_sender(owner, sender)?;
        self.admission.check()
    }

    pub(crate) fn check_sender(&self, owner: u64, sender: Option<&proto::Sender>) -> Result<(), Status> {
        let local = &self.local;
        let sender = sender.ok_or_else(|| Status::invalid_argument("field sender is missing"))?;
        let cluster: ClusterId =
            cluster_id(&sender.cluster_id).map_err(|error| Status::invalid_argument(error.to_string()))?;
        if cluster != local.cluster {
            let ours = local.cluster;
            return Err(Status::failed_precondition(format!(
                "this node belongs to cluster {ours}, but the sender to {cluster}"
            )));
        }
        let founders = [sender.founders, local.founders];
        if founders[0] != founders[1] && !founders.contains(&JOINED_LATER) {
            return Err(Status::failed_precondition(format!(
                "node {owner} was formatted with other [[member]] sections than this node: format it again under a new ID, with the original \
                    members of this cluster"
            )));
        }
        if sender.target != local.node_id {
            let (target, ours) = (sender.target, local.node_id);
            return Err(Status::failed_precondition(format!(
                "this is node {ours}, but the request is for {target}"
            )));
        }
        if sender.node_id != owner {
            let claimed = sender.node_id;
            return Err(Status::permission_denied(format!(
                "the certificate belongs to node {owner}, but the request says node {claimed}"
            )));
        }
        if self.is_removed(owner) {
            return Err(Status::permission_denied(format!("node {owner} was removed from this cluster")));
        }
        self.accept_presence(owner, sender.presence.as_ref())?;
        self.stop_if_refused(sender.refusal.as_ref())
    }
}

#[cfg(test)]
mod tests {
    use crate::test_nodes::{eventually, nodes};
    use interlock_store::{GuardNode, Membership};
    use std::collections::{BTreeMap, BTreeSet};

    /// Bug: with the certificate of a replaced node, a caller could tell the other nodes that they had lost data which
    /// they never had. That stopped them permanently.
    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn a_node_that_was_removed_is_not_listened_to() {
        let (nodes, _dir) = nodes(3).await;
        let (first, second) = (&nodes[0].network.peers, &nodes[1].network.peers);
        let ready = async || first.admission.check().is_ok().then_some(());
        eventually("a node that is admitted", ready).await;
        let sender = second.sender(1);
        first.check_sender(2, Some(&sender)).unwrap();
        let without_second = |highest_id: u64| {
            let ids = [1, 3, highest_id].map(|id| (id, GuardNode::default()));
            Membership::new(vec![BTreeSet::from([1, 3])], BTreeMap::from(ids)).unwrap()
        };
        first.set_members(&without_second(4), Some(2));
        first.check_sender(2, Some(&sender)).unwrap();
        first.set_members(&without_second(4), Some(1));
        let refused = first.check_sender(2, Some(&sender)).unwrap_err();
        assert!(refused.message().contains("node 2 was removed"), "{refused}");
        for node in nodes {
            node.shutdown().await;
        }
    }
}
