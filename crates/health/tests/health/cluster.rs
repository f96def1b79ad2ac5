//! The number of failures that a cluster survives counts only voters that work.

use interlock_health::{ClusterFacts, Kind, MemberFacts, Subject, assess_cluster};
use proptest::prelude::*;
use std::time::Duration;

/// A member with one of three faults, or with small delays.
fn member(id: u64, is_voter: bool, fault: u8) -> (MemberFacts, Option<Kind>) {
    let (short, long) = (Duration::from_secs(3), Duration::from_secs(10));
    let works = MemberFacts { id, is_voter, silent_for: short, unsynced_for: Some(short), disk_error: None };
    match fault {
        0 => (MemberFacts { silent_for: long, ..works }, Some(Kind::NodeDown)),
        1 => (MemberFacts { unsynced_for: Some(long), ..works }, Some(Kind::NodeStalled)),
        2 => (MemberFacts { disk_error: Some("hangs".into()), ..works }, Some(Kind::NodeStalled)),
        _ => (works, None),
    }
}

proptest! {
    #[test]
    fn a_cluster_without_problems_survives_a_failure(
        all in prop::collection::vec((prop::bool::weighted(0.8), 0..12_u8), 1..8),
        has_leader in prop::bool::weighted(0.9),
    ) {
        let (members, faults): (Vec<_>, Vec<_>) =
            (1..).zip(&all).map(|(id, (is_voter, fault))| member(id, *is_voter, *fault)).unzip();
        let health = assess_cluster(&ClusterFacts { has_leader, has_keys: true, members });
        let of = |subject| health.problems.iter().find(|it| it.subject == subject).map(|it| it.kind);
        for (id, fault) in (1..).zip(&faults) {
            prop_assert_eq!(of(Subject::Node(id)), *fault);
        }
        let voters = all.iter().filter(|(is_voter, _)| *is_voter).count();
        let working = all.iter().filter(|(is_voter, fault)| *is_voter && *fault > 2).count();
        let survivable = (1..=working).filter(|lost| 2 * (working - lost) > voters).count();
        prop_assert_eq!(health.failures_survivable, has_leader.then_some(survivable));
        prop_assert_eq!(of(Subject::Cluster).is_none(), has_leader && survivable > 0);
    }
}
