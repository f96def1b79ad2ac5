//! What a node does with the reports of its peers about its own data and about the members.

use super::admission::ask_peers;
use super::wire::peer_mark_to_wire;
use crate::test_services::LoneNode;
use interlock_store::{GuardNode, LeaderId, LogId, Mark, Membership, PeerMark, StoredMembership};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use tonic::Code;

fn members(ids: &[u64], ids_used_to: u64) -> Membership {
    let nodes: BTreeMap<_, _> =
        ids.iter().map(|id| (*id, GuardNode { ids_used_to, ..GuardNode::default() })).collect();
    Membership::new(vec![ids.iter().copied().collect::<BTreeSet<_>>()], nodes).unwrap()
}

#[tokio::test]
async fn a_node_stops_if_a_peer_remembers_other_data_or_more_of_an_earlier_process() {
    let leader = LoneNode::leader().await;
    for (is_same_data, is_same_run, further, stops) in
        [(true, false, 0, false), (true, true, 1, false), (true, false, 1, true), (false, true, 0, true)]
    {
        let node = leader.follower().await;
        let opened = node.peers.presence().opened.unwrap();
        let own = PeerMark {
            incarnation: u128::from_be_bytes(node.local.incarnation) + u128::from(!is_same_data),
            run: node.local.run + u64::from(!is_same_run),
            mark: Mark {
                term: opened.term,
                node_id: opened.node_id,
                committed: opened.committed,
                next_index: opened.next_index + further,
            },
        };
        let marks = [2, 1, 3].map(|node_id| peer_mark_to_wire(node_id, &own));
        let (learned, case) = (node.peers.learn(&marks), (is_same_data, is_same_run, further));
        let is_refused = node.peers.admission.check().unwrap_err().code() == Code::FailedPrecondition;
        assert_eq!((learned.is_err(), is_refused), (stops, stops), "{case:?}");
        assert!(stops || node.peers.marks().iter().map(|peer| peer.node_id).eq([2, 3]), "{case:?}");
    }
}

#[tokio::test]
async fn a_former_member_is_removed_even_with_the_highest_id_and_a_new_one_is_not() {
    let node = LoneNode::leader().await;
    node.peers.set_members(&members(&[1, 3], 4), Some(1));
    assert_eq!([1, 2, 3, 4, 5].map(|id| node.peers.is_removed(id)), [false, true, false, true, false]);
}

#[tokio::test]
async fn a_node_that_waits_keeps_the_newest_members_that_it_hears_of() {
    let node = LoneNode::leader().await;
    let at = |index| Some(LogId::new(LeaderId { term: 1, node_id: 1 }, index));
    for index in [5, 9, 7] {
        node.peers.admission.hear_of(StoredMembership::new(at(index), members(&[1, index], index)));
    }
    let newer = |known| futures::FutureExt::now_or_never(node.peers.admission.newer_members(at(known)));
    assert_eq!(newer(5).map(|members| *members.log_id()), Some(at(9)));
    assert!(newer(9).is_none());
}

#[tokio::test]
async fn a_node_whose_peers_are_silent_is_never_admitted() {
    let node = LoneNode::leader().await;
    let network = node.network();
    // Nothing listens at this address.
    let peer_address = format!("127.0.0.1:{}", interlock_testkit::ports::free_port().unwrap());
    let silent = GuardNode { peer_address, ..GuardNode::default() };
    let asking =
        ask_peers(Arc::clone(&node.peers), members(&[1, 2, 3], 3), |id, _| network.dial(id, &silent));
    tokio::time::pause();
    tokio::time::timeout(Duration::from_secs(10), Box::pin(asking)).await.unwrap_err();
    node.peers.admission.check().unwrap_err();
}
