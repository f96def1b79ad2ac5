//! A few cases of `cargo xtask simulate --slow`: one for each kind of move, and one in which nothing may move.
#![allow(clippy::unwrap_used)]

use interlock_turmoil::slow::{SlowOutcome, sweep};
use std::path::Path;

fn passed(case: &str) -> SlowOutcome {
    let program = Path::new(env!("CARGO_BIN_EXE_interlock-turmoil"));
    let (_, outcome) = sweep(program, &[case.parse().unwrap()], 1).remove(0);
    assert!(outcome.violations.is_empty(), "{outcome:#?}");
    outcome
}

fn has(lines: &[String], text: &str) -> bool {
    lines.iter().any(|line| line.contains(text))
}

#[test]
fn a_holder_with_a_slow_disk_loses_its_leases_and_is_named() {
    let outcome = passed("disk holder 550 sudden");
    let text = "a sync on alpha takes 550 ms; blocks take 1 s";
    assert!(has(&outcome.lease_moves, text) && has(&outcome.problems, text), "{outcome:#?}");
}

#[test]
fn a_slow_disk_is_also_named_while_it_exceeds_its_timeout_and_by_a_new_leader() {
    passed("disk holder 1250 sudden");
    passed("disk leader-and-holder 1250 sudden");
}

#[test]
fn a_slow_site_loses_the_leadership_and_its_leases() {
    let outcome = passed("link leader-and-holder 290 sudden");
    assert!(
        has(&outcome.problems, "a round trip from guard node 1 to a quorum takes 330 ms"),
        "{outcome:#?}"
    );
}

/// A round trip of 230 ms delays only the votes of the split key.
#[test]
fn a_signer_is_named_if_only_one_of_its_keys_is_late() {
    let outcome = passed("link leader-and-holder 190 sudden");
    assert!(has(&outcome.problems, "slow signer alpha"), "{outcome:#?}");
}

#[test]
fn slow_signatures_of_a_holder_do_not_count_as_a_late_validator_node() {
    assert_eq!(passed("disk everywhere 390 sudden").lease_moves, [""; 0]);
}

/// No standby sees the requests of a generic key, and the holder's own report waits in a full link.
#[test]
fn a_congested_holder_loses_its_generic_key_in_time() {
    passed("bandwidth holder 5000 creeping");
}

#[test]
fn without_a_better_place_slow_approvals_still_count() {
    let outcome = passed("disk last-follower 450 sudden");
    assert!(has(&outcome.problems, "a sync on guard node 2 takes 450 ms"), "{outcome:#?}");
    assert_eq!(outcome.missed["whole-6s"], 0);
}

#[test]
fn a_disk_that_stalls_now_and_then_loses_its_leases() {
    let outcome = passed("disk holder 550 stalling");
    assert!(has(&outcome.lease_moves, "now and then, a sync on alpha"), "{outcome:#?}");
}

/// The times are simulated. Without a transfer, three messages take 135 ms.
#[test]
fn a_leadership_transfer_delays_a_block_by_at_most_three_round_trips() {
    let outcome = passed("link holder 0 transfers");
    assert!(outcome.elections >= 20 && outcome.slowest_ms["whole-fast"] <= 135 + 3 * 40, "{outcome:#?}");
}

#[test]
fn a_standby_whose_node_asks_early_costs_no_vote() {
    let outcome = passed("validator-node follower-and-standby 20 sudden uneven");
    assert!(outcome.missed.values().all(|missed| *missed == 0), "{outcome:#?}");
}
