//! The tier of each test, and its share of the processors.
//!
//! A test is in the quick tier, unless it is ignored or a rule here says otherwise. So a new test cannot be forgotten.

use std::fmt;

use crate::Outcome;

/// Each tier includes those before it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Tier {
    Quick,
    Ci,
    Full,
}

/// The weight of a test that mostly waits, or is short.
const LIGHT: usize = 1;
/// Computes for seconds, or runs a cluster in one process.
const BUSY: usize = 2;
/// Real guard nodes and signers with a chain, which need half a processor in time.
const CLUSTER: usize = 3;
/// Needs two processors.
const MACHINE: usize = 6;

/// The start of the full name of a test, its tier and its weight. The first rule that matches counts. Tests start in
/// this order, so that no long one runs alone at the end.
const RULES: &[(&str, Tier, usize)] = &[
    ("chaos-tests/docs a_validator_signs_again", Tier::Full, MACHINE),
    ("chaos-tests/docs teams::", Tier::Full, MACHINE),
    ("chaos-tests/docs fleet::eighty_keys", Tier::Full, MACHINE),
    ("chaos-tests/docs many_chains::", Tier::Full, CLUSTER),
    ("chaos/run each_", Tier::Full, MACHINE),
    ("chaos-tests/processes slow::long::", Tier::Full, CLUSTER),
    ("testkit/plain_network ", Tier::Full, MACHINE),
    ("lease/outside ", Tier::Full, MACHINE),
    ("cli/cli chaos_chain::a_node_", Tier::Full, MACHINE),
    ("cli/table all_cells::", Tier::Full, BUSY),
    ("cli/agent systemd::each_shipped", Tier::Quick, LIGHT),
    ("cli/agent systemd::an_idle", Tier::Full, MACHINE),
    ("cli/agent systemd::", Tier::Full, CLUSTER),
    ("chaos-tests/docs shared_signers_", Tier::Full, CLUSTER),
    ("chaos-tests/docs guide::", Tier::Ci, MACHINE),
    ("chaos-tests/docs three_machines::", Tier::Ci, MACHINE),
    ("chaos-tests/docs fleet::", Tier::Ci, CLUSTER),
    ("chaos-tests/docs misleading::", Tier::Ci, CLUSTER),
    ("turmoil/seeds seeds_are_safe_and_live", Tier::Quick, BUSY),
    ("chaos/run no_promise_breaks_under_the_faults_of_smoke", Tier::Quick, CLUSTER),
    ("chaos/run ", Tier::Ci, MACHINE),
    ("chaos-tests/processes holders::a_holder_cut_off", Tier::Quick, CLUSTER),
    ("chaos-tests/processes guard_nodes::a_majority_signs_on", Tier::Quick, CLUSTER),
    ("chaos-tests/processes ", Tier::Ci, CLUSTER),
    ("chaos-tests/examples chaos::a_correct_program", Tier::Ci, CLUSTER),
    ("chaos-tests/examples chaos::a_position_from_a_counter", Tier::Ci, CLUSTER),
    ("chaos-tests/examples chaos::", Tier::Full, MACHINE),
    ("chaos-tests/examples cometbft::", Tier::Full, MACHINE),
    ("chaos-tests/examples grpc::", Tier::Ci, BUSY),
    ("chaos-tests/docs own_signer::", Tier::Ci, CLUSTER),
    ("chaos-tests/incidents ", Tier::Ci, CLUSTER),
    ("chaos-tests/kills", Tier::Ci, CLUSTER),
    ("chaos-tests/releases ", Tier::Ci, CLUSTER),
    ("beacon/fork ", Tier::Ci, CLUSTER),
    ("demo/failover ", Tier::Quick, CLUSTER),
    ("cli/cli demo::", Tier::Ci, CLUSTER),
    ("cli/cli formats::", Tier::Ci, CLUSTER),
    ("cli/cli flood::", Tier::Ci, CLUSTER),
    ("turmoil/seeds a_seed_makes_one_trace", Tier::Ci, BUSY),
    ("turmoil/slow ", Tier::Ci, BUSY),
    ("turmoil/seeds ", Tier::Quick, BUSY),
    ("signer/ethereum_keys ", Tier::Quick, BUSY),
    ("model/models follower_commit::it_also", Tier::Full, BUSY),
    ("model/models restore::large", Tier::Full, BUSY),
    ("model/models restore::", Tier::Quick, BUSY),
    ("model/models worlds::", Tier::Quick, BUSY),
    ("node/nodes ", Tier::Ci, BUSY),
    ("cli/table problems::", Tier::Ci, BUSY),
    ("cli/table one_cell::", Tier::Ci, LIGHT),
    ("cli/agent ", Tier::Ci, BUSY),
    ("cli/cli bad_configuration::", Tier::Quick, LIGHT),
    ("cli/cli help::", Tier::Quick, LIGHT),
    ("cli/cli offline::", Tier::Quick, LIGHT),
    ("cli/cli pki", Tier::Quick, LIGHT),
    ("cli/cli ", Tier::Ci, LIGHT),
];

pub(super) struct Class {
    pub(super) tier: Tier,
    pub(super) weight: usize,
    pub(super) order: usize,
}

/// An ignored test needs more than Rust and this repository, so it is never in the quick tier.
pub(super) fn classify(test: &str, is_ignored: bool) -> Class {
    let order = RULES.iter().position(|(start, ..)| test.starts_with(start)).unwrap_or(RULES.len());
    let (_, tier, weight) = RULES.get(order).copied().unwrap_or(("", Tier::Quick, LIGHT));
    let lowest = if is_ignored { Tier::Ci } else { Tier::Quick };
    Class { tier: tier.max(lowest), weight, order }
}

/// Each rule must decide about a test. Otherwise, a renamed test would change its tier unnoticed.
pub(super) fn check_rules(tests: &[&str]) -> Outcome<()> {
    let used: Vec<usize> = tests.iter().map(|test| classify(test, false).order).collect();
    match (0..RULES.len()).find(|order| !used.contains(order)) {
        Some(order) => {
            Err(format!("no test has the rule {:?}; correct it in {}", RULES[order].0, file!()).into())
        }
        None => Ok(()),
    }
}

impl fmt::Display for Tier {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.pad(match self {
            Self::Quick => "quick",
            Self::Ci => "ci",
            Self::Full => "full",
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_new_test_is_quick_unless_it_is_ignored() {
        assert_eq!(classify("new/unit test", false).tier, Tier::Quick);
        assert_eq!(classify("new/unit test", true).tier, Tier::Ci);
    }

    #[test]
    fn no_rule_hides_another_and_a_rule_without_a_test_is_an_error() {
        let tests: Vec<&str> = RULES.iter().map(|(start, ..)| *start).collect();
        check_rules(&tests).unwrap();
        check_rules(&tests[1..]).unwrap_err();
    }
}
