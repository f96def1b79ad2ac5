//! Names and places.

use std::sync::LazyLock;

use interlock_testkit::lab::HostPlan;

use crate::scenario::{SIGNERS_MAX, Scenario};

pub(crate) const REGIONS: [&str; 3] = ["a", "b", "c"];
/// The first signers, by index. Only they have other keys than those of CometBFT.
pub(crate) const SIGNER_NAMES: [&str; 4] = ["alpha", "beta", "gamma", "delta"];
/// Where the operator sits.
pub(crate) const OPERATOR: &str = "operator";
/// Hosts on which clones of signers are started.
pub(crate) const CLONES: [&str; 2] = ["clone-1", "clone-2"];

/// The names of further signers begin with this.
pub(crate) const PAIR_PREFIX: &str = "val-";
/// The names of agents with a host of their own begin with this.
pub(crate) const AGENT_PREFIX: &str = "identity-";
/// The first agents run on the hosts of the first signers.
pub(super) const SHARING_AGENTS: usize = 2;

/// The signer or clone with this index.
pub(crate) fn signer_name(index: usize) -> &'static str {
    static OF_PAIRS: LazyLock<Vec<String>> =
        LazyLock::new(|| (0..SIGNERS_MAX).map(|index| in_pair(PAIR_PREFIX, index)).collect());
    let of_pair = || OF_PAIRS.get(index).map(String::as_str);
    let clone = || CLONES.get(index.saturating_sub(SIGNERS_MAX)).copied();
    SIGNER_NAMES.get(index).copied().or_else(of_pair).or_else(clone).unwrap_or("unknown")
}

/// The indexes of clones come after those of signers.
pub(crate) fn clone_index(host: usize) -> usize {
    SIGNERS_MAX + host
}

/// The name and the host of an agent. Each two of them have one key.
pub(super) fn agent_place(index: usize) -> (String, String) {
    if index < SHARING_AGENTS {
        return (format!("{}-agent", SIGNER_NAMES[index]), SIGNER_NAMES[index].to_owned());
    }
    (in_pair(AGENT_PREFIX, index), in_pair(AGENT_PREFIX, index))
}

/// Such as `val-3-b`.
fn in_pair(prefix: &str, index: usize) -> String {
    format!("{prefix}{}-{}", index / 2 + 1, ["a", "b"][index % 2])
}

pub(crate) fn node_host(index: usize) -> String {
    format!("guard-{}", index + 1)
}

pub(super) fn hosts(scenario: &Scenario) -> Vec<HostPlan> {
    let host = |name: &str, index: usize| HostPlan::new(name, REGIONS[index % REGIONS.len()]);
    let nodes =
        (0..scenario.cluster.nodes + scenario.cluster.spares).map(|index| host(&node_host(index), index));
    let signers = (0..scenario.load.signers).map(|index| host(signer_name(index), index));
    let agents = SHARING_AGENTS..SHARING_AGENTS + scenario.load.identity_leases * 2;
    let agents = agents.map(|index| host(&agent_place(index).1, index));
    let clones = CLONES.iter().enumerate().map(|(index, name)| host(name, index + 1));
    nodes.chain(signers).chain(agents).chain(clones).chain([HostPlan::new(OPERATOR, "c")]).collect()
}

pub(super) fn region_pairs() -> [(&'static str, &'static str); 3] {
    [("a", "b"), ("a", "c"), ("b", "c")]
}
