//! The conditions of ADR 0041, one by one.

use crate::consensus::raft::conclude::{Syncs, concluded};
use interlock_store::{GuardNode, LeaderId, LogId, Membership};
use std::collections::BTreeMap;

const LEADER: LeaderId = LeaderId { term: 5, node_id: 1 };
const FOLLOWER: u64 = 2;

/// Nodes 1 to 5, of which these vote. The others are learners.
fn members(voters: &[&[u64]]) -> Membership {
    let nodes: BTreeMap<_, _> = (1..=5).map(|id| (id, GuardNode::default())).collect();
    Membership::new(voters.iter().map(|ids| ids.iter().copied().collect()).collect(), nodes).unwrap()
}

fn index(leader: Option<LogId>, follower: Option<LogId>) -> Option<u64> {
    concluded(Syncs { leader, follower }, LEADER, FOLLOWER, &members(&[&[1, 2, 3]])).map(|entry| entry.index)
}

#[test]
fn a_follower_concludes_only_what_both_disks_have() {
    let at = |index| Some(LogId::new(LEADER, index));
    assert_eq!(index(at(7), at(7)), Some(7));
    assert_eq!(index(at(6), at(7)), Some(6), "the leader has not synced");
    assert_eq!(index(at(7), at(6)), Some(6), "the follower has not synced");
    assert_eq!((index(None, at(7)), index(at(7), None)), (None, None));
}

#[test]
fn a_follower_concludes_only_from_entries_of_its_present_leader() {
    let own = Some(LogId::new(LEADER, 7));
    for (term, node_id) in [(4, 1), (5, 0), (5, 3), (6, 1)] {
        let other = Some(LogId::new(LeaderId { term, node_id }, 6));
        assert_eq!([index(other, own), index(own, other), index(other, other)], [None; 3], "{other:?}");
    }
}

#[test]
fn a_follower_concludes_only_if_the_two_are_a_majority_of_unchanging_voters() {
    let entry = Some(LogId::new(LEADER, 7));
    let concludes = |follower, voters: &[&[u64]]| {
        concluded(Syncs { leader: entry, follower: entry }, LEADER, follower, &members(voters)).is_some()
    };
    assert!(concludes(FOLLOWER, &[&[1, 2, 3]]) && concludes(FOLLOWER, &[&[1, 2]]));
    let too_few: [&[&[u64]]; 6] = [
        &[&[1, 2, 3, 4]],
        &[&[1, 2, 3, 4, 5]],
        &[&[1, 2, 3], &[1, 4, 5]],
        &[&[1, 4, 5], &[1, 2, 3]],
        &[&[2, 3, 4]],
        &[&[1, 3, 4]],
    ];
    for voters in too_few {
        assert!(!concludes(FOLLOWER, voters), "{voters:?}");
    }
    assert!(!concludes(LEADER.node_id, &[&[1, 2, 3]]), "one disk counts once");
}
