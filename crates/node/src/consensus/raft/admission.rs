//! A restarted node joins consensus only after its peers have accepted its data.
//!
//! Its disk may contain an older copy of its data. The node cannot detect that, but its peers remember how far it had
//! come. Invariant: until [`Admission`] admits this node, it grants no vote, acknowledges no entry and asks for no
//! vote. After a refusal it never does again. This costs no availability, because the node could commit nothing without
//! a majority anyway.

use crate::consensus::membership::is_majority;
use crate::consensus::raft::network::Peer;
use crate::consensus::raft::peers::Peers;
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use interlock_store::{GuardNode, LogId, Membership, StoredMembership};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::Instant;
use tonic::Status;

/// After a majority has accepted the data, the other peers get this time to reject it.
const GRACE: Duration = Duration::from_millis(1000);
/// Pause between two requests to a peer that has not accepted the data.
const PAUSE: Duration = Duration::from_millis(100);

#[derive(Debug, Clone, PartialEq, Eq)]
enum State {
    Asking,
    Admitted,
    Refused(String),
}

/// Whether this node is admitted.
pub(crate) struct Admission {
    state: watch::Sender<State>,
    /// The newest members that a peer reported. All members in this node's own log may have been replaced while it was
    /// down.
    reported_members: watch::Sender<StoredMembership>,
}

impl Default for Admission {
    fn default() -> Self {
        Self { state: watch::Sender::new(State::Asking), reported_members: watch::Sender::default() }
    }
}

impl Admission {
    /// Fails if this node is not admitted.
    pub(crate) fn check(&self) -> Result<(), Status> {
        match &*self.state.borrow() {
            State::Admitted => Ok(()),
            State::Asking => Err(Status::unavailable(
                "not admitted yet: this node started and waits until a majority accepts its data",
            )),
            State::Refused(reason) => Err(Status::failed_precondition(reason.clone())),
        }
    }

    /// A refusal is permanent. No peer can take it back.
    pub(crate) fn refuse(&self, reason: &str) {
        self.state.send_if_modified(|state| {
            let first = !matches!(state, State::Refused(_));
            if first {
                *state = State::Refused(reason.to_owned());
            }
            first
        });
    }

    fn admit(&self) {
        self.state.send_if_modified(|state| {
            let asking = *state == State::Asking;
            if asking {
                *state = State::Admitted;
            }
            asking
        });
    }

    /// Stores the committed members that a peer reported, if this node still waits and they are newer than the known
    /// ones.
    pub(crate) fn hear_of(&self, members: StoredMembership) {
        if *self.state.borrow() != State::Asking {
            return;
        }
        self.reported_members.send_if_modified(|known| {
            let newer = members.log_id() > known.log_id();
            if newer {
                *known = members;
            }
            newer
        });
    }

    /// Runs `ask` for these members. If a peer reports newer ones before it ends, it begins again with those.
    pub(crate) async fn ask_newest<Asking: Future<Output = ()>>(
        &self,
        mut members: StoredMembership,
        ask: impl Fn(Membership) -> Asking,
    ) {
        loop {
            tokio::select! {
                // A new node has no members to ask. It gets the log, also if a report has arrived during its start.
                biased;
                () = ask(members.membership().clone()) => return,
                newer = self.newer_members(*members.log_id()) => members = newer,
            }
            tracing::info!(members = %members.membership(), "members changed while this node was stopped: asking the new members");
        }
    }

    /// Waits until a peer reports members that were committed after those at `known`.
    pub(super) async fn newer_members(&self, known: Option<LogId>) -> StoredMembership {
        let mut reported_members = self.reported_members.subscribe();
        let newer = reported_members.wait_for(|members| *members.log_id() > known).await;
        // This cannot fail: the sender lives in `self`.
        newer.map(|members| members.clone()).unwrap_or_default()
    }

    /// Waits until a peer refuses this node. Returns the reason.
    pub(crate) async fn refused(&self) -> String {
        let mut state = self.state.subscribe();
        loop {
            if let State::Refused(reason) = &*state.borrow_and_update() {
                return reason.clone();
            }
            // This cannot fail: the sender lives in `self`.
            let _ = state.changed().await;
        }
    }
}

/// Asks all members until each has accepted once. Admits this node after a majority of the voters, including itself,
/// has accepted its data, and the others had [`GRACE`] to reject it.
pub(crate) async fn ask_peers(
    peers: Arc<Peers>,
    membership: Membership,
    dial: impl Fn(u64, &GuardNode) -> Peer,
) {
    let own = peers.local.node_id;
    let others = membership.nodes().filter(|(id, _)| **id != own);
    let mut answers: FuturesUnordered<_> = others.map(|(id, node)| introduce(*id, dial(*id, node))).collect();
    let mut accepted = BTreeSet::from([own]);
    let mut deadline = None;
    loop {
        if answers.is_empty() {
            return peers.admission.admit();
        }
        if deadline.is_none() && is_majority(&membership, &accepted) {
            deadline = Some(Instant::now() + GRACE);
        }
        let grace_over = tokio::time::sleep_until(deadline.unwrap_or_else(Instant::now));
        tokio::select! {
            Some(id) = answers.next() => {
                accepted.insert(id);
            }
            () = grace_over, if deadline.is_some() => break,
        }
    }
    peers.admission.admit();
    // Keep asking the other peers: they may still reject the data.
    while answers.next().await.is_some() {}
}

/// Asks one peer until it accepts. If it refuses, this node stops.
async fn introduce(id: u64, mut peer: Peer) -> u64 {
    peer.open_lanes();
    loop {
        match peer.introduce().await {
            Ok(()) => return id,
            Err(status) => tracing::debug!(node_id = id, %status, "not admitted yet"),
        }
        tokio::time::sleep(PAUSE).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeMap;

    fn membership(configs: &[&[u64]]) -> Membership {
        let nodes: BTreeMap<u64, GuardNode> =
            configs.iter().flat_map(|ids| ids.iter().map(|id| (*id, GuardNode::default()))).collect();
        Membership::new(configs.iter().map(|ids| ids.iter().copied().collect()).collect(), nodes).unwrap()
    }

    #[test]
    fn both_halves_of_a_joint_membership_need_a_majority() {
        let joint = membership(&[&[1, 2, 3], &[3, 4, 5]]);
        assert!(!is_majority(&joint, &BTreeSet::from([1, 2])));
        assert!(!is_majority(&joint, &BTreeSet::from([1, 2, 4])));
        assert!(is_majority(&joint, &BTreeSet::from([1, 3, 4])));
        assert!(!is_majority(&membership(&[&[1, 2]]), &BTreeSet::from([1])));
    }

    /// Bug: chance decided. If the new node could not connect to the others, it then never got the log, and a change of
    /// members waited without naming the cause.
    #[test]
    fn a_new_node_asks_no_members_that_were_reported_during_its_start() {
        let log_id = LogId::new(interlock_store::LeaderId { term: 1, node_id: 1 }, 5);
        let only_an_empty_list_ends = |asked: Membership| async move {
            if asked.nodes().next().is_some() {
                std::future::pending::<()>().await;
            }
        };
        for _ in 0..64 {
            let admission = Admission::default();
            admission.hear_of(StoredMembership::new(Some(log_id), membership(&[&[1, 2, 3]])));
            let asking = admission.ask_newest(StoredMembership::default(), only_an_empty_list_ends);
            assert_eq!(futures::FutureExt::now_or_never(asking), Some(()));
        }
    }

    #[test]
    fn a_refusal_is_for_good() {
        let admission = Admission::default();
        assert!(admission.check().is_err());
        admission.admit();
        admission.check().unwrap();
        admission.refuse("older");
        admission.refuse("again");
        admission.admit();
        assert_eq!(admission.check().unwrap_err().message(), "older");
    }
}
