//! Calculates how long approvals take with a placement of guard nodes. It uses given round-trip times and measures
//! nothing.
//!
//! An approval takes the round trip from the signer to the leader, plus the longer of two times: the leader's own
//! fsync, or the answer of the follower that completes the majority, including its fsync. With three voters, a follower
//! beside the signer answers earlier: after one round trip to the leader, and one fsync. The software adds less than a
//! millisecond, which is left out.

use std::collections::BTreeMap;

/// Consecutive approvals for one CometBFT block: prevote, then precommit.
const APPROVALS_PER_BLOCK: f64 = 2.0;
/// A follower answers only if the leader is at least this far away, in ms.
const FOLLOWER_ANSWERS_FROM_MS: f64 = 4.0;

#[derive(Debug, Clone)]
pub(super) struct Topology {
    pub(super) sites: Vec<String>,
    /// Round-trip time between two sites, by their indexes in `sites`, in ms.
    pub(super) rtt_ms: BTreeMap<(usize, usize), f64>,
    /// Sites of the signers.
    pub(super) signers: Vec<usize>,
    /// Time of one fsync on a guard node, in ms.
    pub(super) fsync_ms: f64,
    /// Time between two blocks, ms.
    pub(super) block_ms: f64,
}

#[derive(Debug, Clone, PartialEq)]
pub(super) struct Placement {
    /// Site of each node, in the order of the sites.
    pub(super) nodes: Vec<usize>,
    /// For each signer: the best site for the leader, and the time of an approval with this leader, in ms.
    pub(super) approvals: Vec<(usize, f64)>,
    /// The slowest approval with any leader, in ms. Keys at several sites share one leader.
    pub(super) any_leader_ms: f64,
    /// The slowest approval after the loss of any one site, for the signers that remain, in ms. Infinite if no majority
    /// remains.
    pub(super) site_lost_ms: f64,
}

impl Placement {
    /// What the guard cluster adds to each block for the slowest signer, in ms.
    pub(super) fn added_ms(&self) -> f64 {
        APPROVALS_PER_BLOCK * self.approvals.iter().map(|(_, ms)| *ms).fold(0.0, f64::max)
    }

    /// Whether a majority remains after the loss of any one site.
    pub(super) fn survives_site_loss(&self) -> bool {
        self.site_lost_ms.is_finite()
    }

    /// Whether the approvals fit into the block time. With `tight`, votes arrive, but later than those of others. With
    /// `no`, expect missed votes, or use reserved windows.
    pub(super) fn fit(&self, block_ms: f64) -> &'static str {
        match self.added_ms() / block_ms {
            share if share <= 0.1 => "yes",
            share if share <= 1.0 / 3.0 => "tight",
            _ => "no",
        }
    }
}

impl Topology {
    fn rtt(&self, one: usize, other: usize) -> f64 {
        let pair = (one.min(other), one.max(other));
        // The file has no times within a site. They are so short that they do not matter.
        self.rtt_ms.get(&pair).copied().unwrap_or(0.0)
    }

    /// Time of one approval through a leader at `leader`, if only the nodes in `alive` run out of `members`.
    fn approval_ms(&self, signer: usize, leader: usize, alive: &[usize], members: usize) -> f64 {
        let to_leader = self.rtt(signer, leader);
        if members == 3 && alive.contains(&signer) && to_leader >= FOLLOWER_ANSWERS_FROM_MS {
            return to_leader + self.fsync_ms;
        }
        let mut others: Vec<usize> = alive.to_vec();
        if let Some(at) = others.iter().position(|node| *node == leader) {
            others.remove(at);
        }
        let mut answers: Vec<f64> =
            others.iter().map(|follower| self.rtt(leader, *follower) + self.fsync_ms).collect();
        answers.sort_by(f64::total_cmp);
        let needed = members / 2;
        let majority = if needed == 0 { Some(0.0) } else { answers.get(needed - 1).copied() };
        majority.map_or(f64::INFINITY, |majority| to_leader + self.fsync_ms.max(majority))
    }

    fn best_leader(&self, signer: usize, alive: &[usize], members: usize) -> (usize, f64) {
        let costs = alive.iter().map(|leader| (*leader, self.approval_ms(signer, *leader, alive, members)));
        let best = costs
            .min_by(|one, other| one.1.total_cmp(&other.1).then((other.0 == signer).cmp(&(one.0 == signer))));
        best.unwrap_or((signer, f64::INFINITY))
    }

    fn judge(&self, nodes: Vec<usize>) -> Placement {
        let members = nodes.len();
        let approvals: Vec<(usize, f64)> =
            self.signers.iter().map(|signer| self.best_leader(*signer, &nodes, members)).collect();
        let lost = |site: usize| {
            let alive: Vec<usize> = nodes.iter().copied().filter(|node| *node != site).collect();
            let left = self.signers.iter().filter(|signer| **signer != site);
            let majority = alive.len() > members / 2;
            let stopped = if majority { 0.0 } else { f64::INFINITY };
            left.map(|signer| self.best_leader(*signer, &alive, members).1).fold(stopped, f64::max)
        };
        let site_lost_ms = (0..self.sites.len()).map(lost).fold(0.0, f64::max);
        let pairs = self.signers.iter().flat_map(|signer| nodes.iter().map(move |leader| (*signer, *leader)));
        let any_leader_ms = pairs
            .map(|(signer, leader)| self.approval_ms(signer, leader, &nodes, members))
            .fold(0.0, f64::max);
        Placement { nodes, approvals, any_leader_ms, site_lost_ms }
    }

    /// All placements of `count` nodes, best first. Placements that survive the loss of a site come first, then the
    /// fastest for the slowest signer, then the fastest after the loss of a site.
    pub(super) fn placements(&self, count: usize) -> Vec<Placement> {
        // The sites of a placement never decrease, so each combination appears once.
        let with_one_more = |nodes: Vec<usize>| {
            let sites = nodes.last().copied().unwrap_or(0)..self.sites.len();
            sites.map(move |site| [nodes.as_slice(), &[site]].concat())
        };
        let mut all = vec![Vec::new()];
        for _ in 0..count {
            all = all.into_iter().flat_map(with_one_more).collect();
        }
        let mut judged: Vec<Placement> = all.into_iter().map(|nodes| self.judge(nodes)).collect();
        judged.sort_by(|one, other| {
            (other.survives_site_loss().cmp(&one.survives_site_loss()))
                .then(one.added_ms().total_cmp(&other.added_ms()))
                .then(one.site_lost_ms.total_cmp(&other.site_lost_ms))
        });
        judged
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Frankfurt, Amsterdam, Paris, and a distant site.
    fn topology(signers: &[usize]) -> Topology {
        let rtt_ms =
            [((0, 1), 8.0), ((0, 2), 10.0), ((1, 2), 12.0), ((0, 3), 90.0), ((1, 3), 80.0), ((2, 3), 85.0)];
        Topology {
            sites: ["fra", "ams", "par", "nyc"].map(str::to_owned).to_vec(),
            rtt_ms: rtt_ms.into(),
            signers: signers.to_vec(),
            fsync_ms: 2.0,
            block_ms: 1_000.0,
        }
    }

    #[test]
    fn the_best_placement_has_the_leader_beside_the_signer_and_one_majority_round_trip() {
        let best = topology(&[0]).placements(3).remove(0);
        assert_eq!(best.nodes, [0, 1, 2]);
        assert_eq!(best.approvals, [(0, 10.0)], "8 ms to the nearest follower and its flush of 2 ms");
        assert_eq!(best.site_lost_ms, 12.0, "with Amsterdam lost, Paris completes the majority");
    }

    #[test]
    fn only_with_three_voters_a_signer_beside_a_follower_needs_one_round_trip() {
        let mut topology = topology(&[0]);
        assert_eq!(topology.judge(vec![0, 1, 2]).any_leader_ms, 10.0 + 2.0, "the leader in Paris");
        assert_eq!(topology.judge(vec![0, 0, 1, 1, 2]).any_leader_ms, 10.0 + 10.0 + 2.0, "five voters");
        assert_eq!(topology.approval_ms(0, 2, &[1, 2, 3], 3), 10.0 + 12.0 + 2.0, "no node beside the signer");
        assert_eq!(topology.judge(vec![0, 1, 2]).approvals, [(0, 10.0)], "of equal leaders, the near one");
        assert_eq!(topology.best_leader(1, &[0, 1, 2], 3), (1, 10.0));
        topology.rtt_ms.insert((0, 1), 3.0);
        assert_eq!(
            topology.approval_ms(0, 1, &[0, 1, 2], 3),
            3.0 + 3.0 + 2.0,
            "a near leader answers itself"
        );
    }

    #[test]
    fn two_nodes_at_one_site_of_three_nodes_do_not_outlive_it() {
        let placements = topology(&[0]).placements(3);
        let together = placements.iter().find(|placement| placement.nodes == [0, 0, 1]).unwrap();
        assert!(!together.survives_site_loss());
        assert_eq!(together.approvals, [(0, 2.0)], "fast, and ranked behind every one that outlives a site");
        let place =
            |nodes: &[usize]| placements.iter().position(|placement| placement.nodes == nodes).unwrap();
        assert!(place(&[0, 0, 1]) > place(&[1, 2, 3]));
    }

    #[test]
    fn the_fifth_node_stands_where_a_lost_site_costs_least() {
        let best = topology(&[0, 1]).placements(5).remove(0);
        assert_eq!(best.nodes, [0, 0, 1, 1, 2]);
        assert_eq!(best.approvals, [(0, 10.0), (1, 10.0)]);
        // Without Frankfurt and its signer, the signer in Amsterdam needs Paris for a majority.
        assert_eq!(best.site_lost_ms, 14.0);
    }

    #[test]
    fn one_node_needs_nobody_and_outlives_nothing() {
        let best = topology(&[0]).placements(1).remove(0);
        assert_eq!((best.nodes.as_slice(), best.approvals[0]), ([0].as_slice(), (0, 2.0)));
        assert!(!best.survives_site_loss());
    }

    #[test]
    fn the_block_time_decides_what_fits() {
        let placement = topology(&[0]).placements(3).remove(0);
        assert_eq!(placement.added_ms(), 20.0);
        let fits = [200.0, 199.0, 60.0, 59.0].map(|block_ms| placement.fit(block_ms));
        assert_eq!(fits, ["yes", "tight", "tight", "no"]);
    }
}
