//! Names and places.

use interlock_testkit::lab::HostPlan;

use crate::scenario::Scenario;

const REGIONS: [&str; 3] = ["a", "b", "c"];
/// The signers, by index.
pub(crate) const SIGNER_NAMES: [&str; 4] = ["alpha", "beta", "gamma", "delta"];
/// Where the operator sits.
pub(crate) const OPERATOR: &str = "operator";
/// Hosts on which clones of signers are started.
pub(crate) const CLONES: [&str; 2] = ["clone-1", "clone-2"];

/// The signer or clone with this index. The indexes of clones come after those of signers.
pub(crate) fn signer_name(index: usize) -> &'static str {
    let clone = || CLONES.get(index.saturating_sub(SIGNER_NAMES.len())).copied();
    SIGNER_NAMES.get(index).copied().or_else(clone).unwrap_or("unknown")
}

pub(crate) fn node_host(index: usize) -> String {
    format!("guard-{}", index + 1)
}

pub(super) fn hosts(scenario: &Scenario) -> Vec<HostPlan> {
    let region = |index: usize| REGIONS[index % REGIONS.len()];
    let nodes = (0..scenario.cluster.nodes + scenario.cluster.spares)
        .map(|n| HostPlan::new(&node_host(n), region(n)));
    let signers = SIGNER_NAMES.iter().enumerate().take(scenario.load.signers);
    let signers = signers.map(|(index, name)| HostPlan::new(name, region(index)));
    let clones = CLONES.iter().enumerate().map(|(index, name)| HostPlan::new(name, region(index + 1)));
    nodes.chain(signers).chain(clones).chain([HostPlan::new(OPERATOR, "c")]).collect()
}

pub(super) fn region_pairs() -> [(&'static str, &'static str); 3] {
    [("a", "b"), ("a", "c"), ("b", "c")]
}
