//! Whatever several people ask in whatever order, what they may stop leaves a majority, a signer and enough shares.

use crate::world::{Fault, KeyType, World};
use interlock_core::fleet::{Fleet, Process, StopGrant};
use interlock_health::stop::{node_objection, signer_objection, signer_trouble};
use std::collections::{BTreeMap, BTreeSet};

fn grant(fleet: &mut Fleet, process: Process) {
    fleet.grants.insert(process, StopGrant { ticket: 0, until_ms: 0, reason: "upgrade".parse().unwrap() });
}

#[test]
fn a_guard_node_may_stop_exactly_while_each_set_of_voters_keeps_a_majority() {
    for (old, new) in [(0..3, None), (0..5, None), (0..3, Some(2..5)), (0..1, None)] {
        let voters: Vec<BTreeSet<u64>> = [old].into_iter().chain(new).map(Iterator::collect).collect();
        // Each node is in order, in trouble, not asked, or has a grant.
        for states in 0..4_u64.pow(5) {
            let state_of = |node: u64| (states >> (2 * node)) & 3;
            let (mut fleet, mut troubles) = (Fleet::default(), BTreeMap::new());
            for node in 0..5 {
                troubles
                    .extend((state_of(node) != 2).then(|| (node, (state_of(node) == 1).then(String::new))));
                if state_of(node) == 3 {
                    grant(&mut fleet, Process::Node(node));
                }
            }

            for node in 0..5 {
                let left =
                    |set: &BTreeSet<u64>| set.iter().filter(|id| **id != node && state_of(**id) == 0).count();
                let is_safe = voters.iter().all(|set| !set.contains(&node) || 2 * left(set) > set.len());
                assert_eq!(
                    node_objection(node, &voters, &troubles, &fleet).is_none(),
                    is_safe,
                    "{node} {states:b}"
                );
            }
        }
    }
}

/// Returns the signers that get a grant, if they ask in this order.
fn granted(key_type: KeyType, fault: Option<Fault>, order: [&str; 3]) -> Vec<&str> {
    let (mut world, mut fleet) = (World::new(key_type), Fleet::default());
    world.fault = fault;
    let may_stop = |name: &&str| {
        let signer = name.parse().unwrap();
        let is_granted = world.look_with(|facts, _| signer_objection(facts, &signer, &fleet).is_none());
        if is_granted {
            grant(&mut fleet, Process::Signer(signer));
        }
        is_granted
    };
    order.into_iter().filter(may_stop).collect()
}

#[test]
fn grants_leave_a_signer_that_works_and_enough_shares() {
    for order in [["alpha", "beta", "gamma"], ["beta", "gamma", "alpha"], ["gamma", "alpha", "beta"]] {
        for key_type in [KeyType::Cometbft, KeyType::Ethereum, KeyType::Tezos, KeyType::Generic] {
            assert_eq!(granted(key_type, None, order), order[..2], "{key_type:?}");
            assert!(!granted(key_type, Some(Fault::StandbysDie), order).contains(&"alpha"), "{key_type:?}");
            assert_eq!(granted(key_type, Some(Fault::Frozen), order), order, "{key_type:?}");
        }
        assert_eq!(granted(KeyType::Split, None, order), order[..1]);
        assert_eq!(granted(KeyType::Split, Some(Fault::CosignerDiskFails), order), ["beta"]);
        assert_eq!(granted(KeyType::Split, Some(Fault::OneCosignerWrong), order), ["beta"]);
    }
}

#[test]
fn a_signer_without_its_node_is_not_in_order() {
    let mut world = World::new(KeyType::Cometbft);
    let alpha = "alpha".parse().unwrap();
    assert_eq!(world.look_with(|facts, _| signer_trouble(facts, &alpha)), None);
    world.fault = Some(Fault::HolderLosesNode);
    assert!(world.look_with(|facts, _| signer_trouble(facts, &alpha)).unwrap().contains("validator node"));
}
