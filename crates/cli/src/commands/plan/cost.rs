//! Estimates what a number of chains costs on three sites, from the figures of `docs/measurements.md`.

use serde::Serialize;

/// Days of 24 hours, and months of 30 days.
const GB_PER_DAY_AT_ONE_KB_PER_S: f64 = 0.0864;
const GB_PER_MONTH_AT_ONE_KB_PER_S: f64 = 30.0 * GB_PER_DAY_AT_ONE_KB_PER_S;

/// `cargo xtask bench cost` measures these numbers of chains, each with one block a second.
const CHAINS: [f64; 3] = [1.0, 20.0, 80.0];
const TRAFFIC_KB_PER_S: [f64; 3] = [29.0, 127.0, 408.0];
const WRITTEN_KB_PER_S: [f64; 3] = [116.0, 1543.0, 5955.0];
const GUARD_NODE_MB: [f64; 3] = [34.0, 38.0, 50.0];
const SIGNER_MB: [f64; 3] = [26.0, 28.0, 34.0];

/// Those measurements have one holder and one standby for all chains.
pub(super) const PAIR: u32 = 2;
/// What each further signer adds. `cargo xtask bench cost --signers` measures it.
const SIGNER_KB_PER_S: f64 = 1.6;
const GUARD_NODE_MB_PER_SIGNER: f64 = 0.1;

/// From `cargo xtask witness cost`, with 150 validators.
const WITNESS_KB_PER_BLOCK: f64 = 224.0;
const WITNESS_MB_PER_CHAIN: f64 = 15.0 / 80.0;

#[derive(Debug, Serialize)]
pub(super) struct Cost {
    chains: u32,
    signers: u32,
    /// Between all sites.
    traffic_gb_per_month: f64,
    /// To the disks of all sites.
    written_gb_per_day: f64,
    guard_node_mb: f64,
    signer_mb: f64,
    /// For one signer that watches one node of each of its chains.
    witness_gb_per_month: f64,
    witness_mb: f64,
}

impl Cost {
    pub(super) fn estimate(chains: u32, signers: u32, block_ms: f64) -> Self {
        let count = f64::from(chains);
        let blocks_per_s = count * 1e3 / block_ms;
        let further_signers = f64::from(signers.saturating_sub(PAIR));
        let traffic_kb_per_s =
            interpolate(TRAFFIC_KB_PER_S, blocks_per_s) + further_signers * SIGNER_KB_PER_S;

        let chains_of_signer = f64::from((PAIR * chains).div_ceil(signers.max(PAIR)));
        let witness_kb_per_s = WITNESS_KB_PER_BLOCK * chains_of_signer * 1e3 / block_ms;
        Self {
            chains,
            signers,
            traffic_gb_per_month: (traffic_kb_per_s * GB_PER_MONTH_AT_ONE_KB_PER_S).ceil(),
            written_gb_per_day: (interpolate(WRITTEN_KB_PER_S, blocks_per_s) * GB_PER_DAY_AT_ONE_KB_PER_S)
                .ceil(),
            guard_node_mb: (interpolate(GUARD_NODE_MB, count) + further_signers * GUARD_NODE_MB_PER_SIGNER)
                .ceil(),
            signer_mb: interpolate(SIGNER_MB, chains_of_signer).ceil(),
            witness_gb_per_month: (witness_kb_per_s * GB_PER_MONTH_AT_ONE_KB_PER_S).ceil(),
            witness_mb: (WITNESS_MB_PER_CHAIN * chains_of_signer).ceil(),
        }
    }

    pub(super) fn table(&self) -> String {
        let Self { guard_node_mb, signer_mb, witness_gb_per_month, witness_mb, .. } = self;
        let rows = [
            ("chains", self.chains.to_string()),
            ("signers", self.signers.to_string()),
            ("traffic between all sites", format!("{} GB a month", self.traffic_gb_per_month)),
            ("disk writes of all sites", format!("{} GB a day", self.written_gb_per_day)),
            ("memory after the start", format!("guard node {guard_node_mb} MB, signer {signer_mb} MB")),
            (
                "witness of each signer",
                format!("{witness_mb} MB, and {witness_gb_per_month} GB a month from its watched nodes"),
            ),
        ];
        crate::base::output::table(
            ["WITH THREE GUARD NODES", "ESTIMATE"],
            rows.into_iter().map(|(what, figure)| [what.to_owned(), figure]),
        )
    }
}

/// The value on the line between the two nearest measurements. One line would not do: many votes share a message.
fn interpolate(measured: [f64; 3], at: f64) -> f64 {
    let (low, high) = if at <= CHAINS[1] { (0, 1) } else { (1, 2) };
    let slope = (measured[high] - measured[low]) / (CHAINS[high] - CHAINS[low]);
    measured[low] + slope * (at - CHAINS[low]).max(0.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_estimate_follows_the_measurements_and_is_never_below_the_first() {
        let estimates = [0.1, 1.0, 2.0, 20.0, 80.0, 140.0].map(|at| interpolate([10.0, 48.0, 108.0], at));
        assert_eq!(estimates, [10.0, 10.0, 12.0, 48.0, 108.0, 168.0]);
    }

    #[test]
    fn the_figures_are_those_of_the_manual() {
        let page = include_str!("../../../../../docs/measurements.md");
        for [one, some, many] in [CHAINS, TRAFFIC_KB_PER_S, WRITTEN_KB_PER_S, GUARD_NODE_MB, SIGNER_MB] {
            let cells = format!("| {one} | {some} | {many} |");
            assert!(page.contains(&cells), "{cells}");
        }
        assert!(page.contains(&format!("{SIGNER_KB_PER_S} kB/s, and {GUARD_NODE_MB_PER_SIGNER} MB")));
        assert!(page.contains(&format!("| {WITNESS_KB_PER_BLOCK} kB/s |")));
        assert!(page.contains(&format!("| {} MB |\n| Three guard nodes", 80.0 * WITNESS_MB_PER_CHAIN)));
    }
}
