//! Judges what processes report about their next start, and about their receivers of alarms.

use crate::kind::Kind;
use crate::problem::{Problem, Subject};
use std::collections::{BTreeMap, BTreeSet};

/// Digests of the receivers of each guard node that has reported them.
pub type Receivers = BTreeMap<u64, BTreeSet<u64>>;

/// Wrong certificate files also prevent a start, so they are the only problem then.
pub fn assess_start(
    process: &Subject,
    certificate_error: Option<&str>,
    start_error: Option<&str>,
) -> Option<Problem> {
    if let Some(error) = certificate_error {
        return Some(Problem::of(
            Kind::CertificateFilesWrong,
            process,
            format!("new certificates not used: {error}"),
        ));
    }
    Some(Problem::of(Kind::WouldNotStart, process, format!("it would not start again: {}", start_error?)))
}

pub fn assess_receivers(receivers: &Receivers) -> Option<Problem> {
    let all: BTreeSet<&u64> = receivers.values().flatten().collect();
    let incomplete = receivers.iter().filter(|(_, own)| own.len() < all.len());
    let counts: Vec<String> =
        incomplete.map(|(node, own)| format!("node {node} has {}", own.len())).collect();
    if counts.is_empty() {
        return None;
    }

    let text = format!(
        "the guard nodes have {} different receiver(s), but {}: give all the same [[webhook]] sections, and restart them",
        all.len(),
        counts.join(", ")
    );
    Some(Problem::of(Kind::ReceiversDiffer, &Subject::Cluster, text))
}

/// The guard node that sends alarms to this receiver: the leader, or the first node that has it if the leader lacks it.
pub fn sender_of(receiver: u64, leader: u64, receivers: &Receivers) -> Option<u64> {
    if receivers.get(&leader).is_none_or(|own| own.contains(&receiver)) {
        return Some(leader);
    }
    receivers.iter().find(|(_, own)| own.contains(&receiver)).map(|(node, _)| *node)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Three nodes with each choice of two receivers.
    #[test]
    fn each_receiver_has_a_sender_that_knows_it_and_each_difference_is_a_problem() {
        for choice in 0_u64..64 {
            let of_node =
                |node: u64| (0..2).filter(|receiver| choice >> (2 * node + receiver) & 1 == 1).collect();
            let receivers: Receivers = (0..3).map(|node| (node, of_node(node))).collect();

            let are_equal = receivers.values().all(|own| *own == receivers[&0]);
            assert_eq!(assess_receivers(&receivers).is_none(), are_equal, "{receivers:?}");
            for (leader, receiver) in
                (0..3).flat_map(|leader| receivers.values().flatten().map(move |it| (leader, *it)))
            {
                let sender = sender_of(receiver, leader, &receivers).unwrap();
                assert!(receivers[&sender].contains(&receiver), "{receivers:?}");
                assert_eq!(sender == leader, receivers[&leader].contains(&receiver), "{receivers:?}");
            }
        }
    }
}
