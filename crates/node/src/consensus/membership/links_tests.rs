//! Operators change the members of a model cluster. They mistype addresses, while nodes stop and links fail in one
//! direction.

use super::*;
use crate::consensus::membership::plan::tests::{after, members};
use crate::consensus::membership::plan::{Goal, View, highest_id, next_step};

const SEEDS: u64 = 120;
const CHANGES: usize = 25;

/// A xorshift generator.
struct Random(u64);

impl Random {
    fn below(&mut self, limit: u64) -> u64 {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        self.0 % limit
    }

    fn pick(&mut self, ids: impl Iterator<Item = u64>) -> u64 {
        let ids: Vec<u64> = ids.collect();
        ids[usize::try_from(self.below(ids.len() as u64)).unwrap()]
    }
}

/// Node 7 answers at `n7:7400` and `n7:7401`, and also at `n7.ANYTHING` with these ports.
#[derive(Default)]
struct Network {
    stopped: BTreeSet<u64>,
    /// The first node cannot open a connection to the second one.
    blocked: BTreeSet<(u64, u64)>,
}

impl Network {
    fn with_faults(random: &mut Random, highest: u64) -> Self {
        let mut network = Self::default();
        let one_link_in = [3, 6, 20][usize::try_from(random.below(3)).unwrap()];
        for from in 1..=highest {
            network.stopped.extend((random.below(10) == 0).then_some(from));
            let targets = (1..=highest).filter(|to| *to != from && random.below(one_link_in) == 0);
            network.blocked.extend(targets.map(|to| (from, to)));
        }
        network
    }

    fn connects(&self, from: u64, to: u64, address: &str, port: &str) -> bool {
        let is_right = address.split(['.', ':']).next() == Some(&format!("n{to}")) && address.ends_with(port);
        is_right
            && !self.blocked.contains(&(from, to))
            && ![from, to].iter().any(|id| self.stopped.contains(id))
    }

    fn reaches(&self, membership: &Membership, from: u64, to: u64) -> bool {
        self.connects(from, to, &membership.get_node(&to).unwrap().peer_address, "7400")
    }

    fn has_majority(membership: &Membership, counts: impl Fn(u64) -> bool) -> bool {
        let configs = membership.get_joint_config();
        configs.iter().all(|voters| voters.iter().filter(|id| counts(**id)).count() * 2 > voters.len())
    }

    fn is_admitted(&self, membership: &Membership, id: u64) -> bool {
        Self::has_majority(membership, |to| self.reaches(membership, id, to))
    }

    /// The nodes that could win an election after a restart of all nodes.
    fn leaders(&self, membership: &Membership) -> Vec<u64> {
        let votes = |from, to| self.reaches(membership, from, to) && self.is_admitted(membership, to);
        membership.voter_ids().filter(|id| Self::has_majority(membership, |to| votes(*id, to))).collect()
    }

    fn reports(&self, leader: u64, proposal: &Proposal) -> BTreeMap<u64, Report> {
        let report = |id, address| {
            let run = |probe: &Probe| {
                let port = if probe.is_client_address { "7401" } else { "7400" };
                self.connects(id, probe.node_id, &probe.address, port).then_some(()).ok_or_else(String::new)
            };
            if id != leader && !self.connects(leader, id, address, "7400") {
                Report::Unreachable(String::new())
            } else {
                Report::Results(proposal.probes.iter().map(run).collect())
            }
        };
        proposal.voters().map(|(id, address)| (id, report(id, address))).collect()
    }
}

/// Addresses for node `id`. With `typos`, each may name another host or the other port.
fn addresses(random: &mut Random, id: u64, typos: bool) -> GuardNode {
    let [peer_address, client_address] = [(7400, 7401), (7401, 7400)].map(|(port, other_port)| {
        let name = random.below(u64::MAX);
        match random.below(10) {
            0 if typos => format!("n{}.{name}:{port}", id + 1),
            1 if typos => format!("n{id}.{name}:{other_port}"),
            _ => format!("n{id}.{name}:{port}"),
        }
    });
    GuardNode { peer_address, client_address, ids_used_to: 0 }
}

fn any_goal(random: &mut Random, membership: &Membership, typos: bool) -> Goal {
    let (voter, new) = (random.pick(membership.voter_ids()), highest_id(membership) + 1);
    let count = membership.voter_ids().count();
    match random.below(4) {
        0 if count < 6 => Goal::Voters { join: Some((new, addresses(random, new, typos))), leave: None },
        1 if count > 1 => Goal::Voters { join: None, leave: Some(voter) },
        2 => Goal::Voters { join: Some((new, addresses(random, new, typos))), leave: Some(voter) },
        _ => Goal::Address { id: voter, node: addresses(random, voter, typos) },
    }
}

/// Takes steps as the leader does, and checks the promise after each. Returns whether the goal was reached.
fn change(network: &Network, leader: u64, membership: &mut Membership, goal: &Goal, seed: u64) -> bool {
    loop {
        let ids = membership.nodes().map(|(id, _)| *id);
        let heard: BTreeSet<u64> = ids.filter(|id| network.reaches(membership, leader, *id)).collect();
        let behind = heard.iter().map(|id| (*id, 0)).collect();
        let view = View { membership: membership.clone(), behind, steady: heard.clone(), heard };
        let step = match next_step(&view, goal) {
            Ok(Step::Stay(stage)) => return stage == crate::consensus::membership::Stage::Done,
            Ok(step) => step,
            Err(_) => return false,
        };
        if let Some(proposal) = Proposal::of(membership, &step)
            && proposal.judge(&network.reports(leader, &proposal)).is_err()
        {
            return false;
        }
        let next = after(membership, &step);
        for voter @ (id, peer_address, client_address) in addresses_of_voters(&next) {
            let answers = network.connects(id, id, peer_address, "7400")
                && network.connects(id, id, client_address, "7401");
            let is_known = addresses_of_voters(membership).any(|known| known == voter);
            assert!(
                is_known || (answers && network.is_admitted(&next, id)),
                "seed {seed}: node {id} in {next}"
            );
        }
        assert!(!network.leaders(&next).is_empty(), "seed {seed}: no quorum in {next}");
        *membership = next;
    }
}

#[test]
fn each_accepted_change_leaves_a_quorum_and_each_right_change_is_accepted() {
    let mut with_faults = BTreeMap::<bool, usize>::new();
    for seed in 1..=SEEDS {
        let mut random = Random(seed.wrapping_mul(0x9e37_79b9_7f4a_7c15));
        let founders: Vec<u64> = (1..=1 + seed % 3 * 2).collect();
        let mut membership = members(&[&founders], &[], 0);
        for _ in 0..CHANGES {
            let has_faults = random.below(4) != 0;
            let highest = highest_id(&membership) + 1;
            let network =
                if has_faults { Network::with_faults(&mut random, highest) } else { Network::default() };
            let leaders = network.leaders(&membership);
            if leaders.is_empty() {
                continue;
            }
            let leader = random.pick(leaders.into_iter());
            let goal = any_goal(&mut random, &membership, has_faults);
            let is_done = change(&network, leader, &mut membership, &goal, seed);
            assert!(is_done || has_faults, "seed {seed}: {goal:?} was refused in {membership}");
            *with_faults.entry(is_done).or_default() += usize::from(has_faults);
        }
    }
    assert!(with_faults[&true] > 250 && with_faults[&false] > 250, "{with_faults:?}");
}
