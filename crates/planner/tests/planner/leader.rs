//! Three voters, each with its own memory, that pass the leadership as the planner says.

use crate::{ms, seeds};
use interlock_disk::sim::SplitMix;
use interlock_planner::leader::{
    Cause, Facts, HeardKeys, Holders, Memory, NodeTime, NodeTrial, Outcome, Sign, Step, Survey, Voter,
};
use interlock_planner::{Failover, LeaderFollows};
use std::time::Instant;

const REGIONS: [&str; 3] = ["a", "b", "c"];

#[derive(Debug, Clone, Copy, Default)]
struct Faults {
    is_slow: bool,
    lacks_signer: bool,
    lacks_agent: bool,
}

struct Cluster {
    start: Instant,
    second: u64,
    term: u64,
    leader: usize,
    memories: [Memory; 3],
    faults: [Faults; 3],
    holders: [usize; 3],
    is_unsettled: bool,
    epochs: u128,
    /// It does not say which nodes it reaches.
    has_old_agent: bool,
}

impl Cluster {
    fn new(holders: [usize; 3]) -> Self {
        let mut cluster = Self {
            start: Instant::now(),
            second: 0,
            term: 0,
            leader: 0,
            memories: Default::default(),
            faults: Default::default(),
            holders,
            is_unsettled: false,
            epochs: 0,
            has_old_agent: false,
        };
        cluster.elect(0);
        cluster
    }

    fn now(&self) -> Instant {
        self.start + ms(self.second * 1_000)
    }

    fn elect(&mut self, leader: usize) {
        let now = self.now();
        self.term += 1;
        self.leader = leader;
        for (id, memory) in self.memories.iter_mut().enumerate() {
            memory.record_role(self.term, id == leader, now);
        }
    }

    /// The second and the target of each transfer.
    fn run(&mut self, seconds: u64) -> Vec<(u64, usize)> {
        let mut moves = Vec::new();
        for _ in 0..seconds {
            self.second += 1;
            self.measure();
            let Some((to, cause)) = self.plan() else { continue };

            let now = self.now();
            self.memories[self.leader].record_outcome(&cause, Outcome::Moved, now);
            self.memories.iter_mut().for_each(|memory| memory.record_transfer(now));
            self.elect(to);
            moves.push((self.second, to));
        }
        moves
    }

    fn others(&self) -> impl Iterator<Item = u64> {
        (0..3).filter(|id| *id != self.leader as u64)
    }

    fn heard(&self, id: u64) -> HeardKeys {
        let faults = self.faults[id as usize];
        let is_called = id == self.leader as u64 || self.faults[self.leader].lacks_agent;
        HeardKeys {
            of_signers: 8 - u64::from(faults.lacks_signer),
            of_agents: u64::from(is_called && !faults.lacks_agent),
        }
    }

    fn measure(&mut self) {
        let now = self.now();
        let time = |id: u64| NodeTime {
            id,
            round_trip: ms(if self.faults[id as usize].is_slow { 400 } else { 40 }),
            sync: ms(1),
            heard_keys: self.heard(id).of_signers,
            was_slow: false,
            loses_large_packets_to: Vec::new(),
        };
        let others = self.others().map(time).collect();
        let trial =
            NodeTrial { leader: time(self.leader as u64), others, lease: ms(240), has_late_keys: false };

        let memory = &mut self.memories[self.leader];
        memory.record_trial(&Failover::default(), &trial, ms(1_000));
        for slow in trial.others.iter().filter(|node| self.faults[node.id as usize].is_slow) {
            memory.record_slow(slow.id, now);
        }
        if self.faults[self.leader].lacks_signer || self.faults[self.leader].lacks_agent {
            memory.record_sign(Sign::KeyWithoutSigner);
        }
    }

    fn plan(&mut self) -> Option<(usize, Cause)> {
        let now = self.now();
        let knows_agent = !self.has_old_agent && !self.faults[self.leader].lacks_agent;
        let stranded = |id| (id, u64::from(knows_agent && self.faults[id as usize].lacks_agent));
        let facts = Facts {
            now,
            settings: &Failover::default(),
            follows: Some(LeaderFollows::default()),
            region: REGIONS[self.leader],
            candidates: self.others().collect(),
            stranded_keys: self.others().map(stranded).collect(),
        };

        for _ in 0..4 {
            match self.memories[self.leader].plan(&facts) {
                Step::Stay => return None,
                Step::Transfer { to, cause } => {
                    return Some((to.unwrap_or(facts.candidates[0]) as usize, cause));
                }
                Step::Survey => {
                    let voter =
                        |id| (id, Voter { region: REGIONS[id as usize].into(), heard: self.heard(id) });
                    let voters = self.others().map(voter).collect();
                    let survey =
                        Survey { began: now, ended: now, own: self.heard(self.leader as u64), voters };
                    self.memories[self.leader].record_survey(survey);
                }
                Step::CountHolders => self.memories[self.leader].record_holders(Holders {
                    counted_at: now,
                    by_region: REGIONS.map(String::from).into_iter().zip(self.holders).collect(),
                    is_unsettled: self.is_unsettled,
                    epochs: self.epochs,
                }),
            }
        }
        panic!("the planner measures without end");
    }
}

#[test]
fn after_any_sequence_the_leadership_comes_to_rest_at_a_node_without_a_fault() {
    for seed in seeds() {
        let mut random = SplitMix::new(seed);
        let mut cluster = Cluster::new([8, 0, 0]);
        for _ in 0..6 {
            let id = random.below(3) as usize;
            match random.below(6) {
                0 => cluster.faults[id].is_slow ^= true,
                1 => cluster.faults[id].lacks_signer ^= true,
                2 => cluster.faults[id].lacks_agent ^= true,
                3 => cluster.holders.rotate_left(1),
                4 => cluster.memories[cluster.leader].record_sign(Sign::DiskHangs),
                _ => cluster.elect(id),
            }
            cluster.run(1 + random.below(30));
        }

        assert!(cluster.run(300).len() <= 3, "seed {seed}: {:?}", cluster.faults);
        assert_eq!(cluster.run(130), [], "seed {seed}: {:?}", cluster.faults);
        let is_well = |it: &Faults| !it.is_slow && !it.lacks_signer && !it.lacks_agent;
        assert_eq!(
            is_well(&cluster.faults[cluster.leader]),
            cluster.faults.iter().any(is_well),
            "seed {seed}"
        );
    }
}

#[test]
fn a_new_leader_follows_only_clearly_more_holders_after_its_second_count() {
    for (holders, to) in [
        ([5, 5, 0], None),
        ([4, 6, 0], None),
        ([3, 6, 0], Some(1)),
        ([0, 3, 4], Some(2)),
        ([0, 3, 3], None),
        ([0; 3], None),
    ] {
        assert_eq!(Cluster::new(holders).run(100), Vec::from_iter(to.map(|to| (2, to))), "{holders:?}");
    }
}

#[test]
fn an_older_leader_waits_for_stable_leases_and_for_the_quiet_time() {
    let mut cluster = Cluster::new([0, 1, 0]);
    cluster.is_unsettled = true;
    assert_eq!(cluster.run(60), []);

    cluster.is_unsettled = false;
    for _ in 0..10 {
        cluster.epochs += 1;
        assert_eq!(cluster.run(4), []);
    }
    assert_eq!(cluster.run(10), [(102, 1)]);

    cluster.holders = [0, 0, 1];
    assert_eq!(cluster.run(100), [(162, 2)]);
}

#[test]
fn the_choice_of_an_operator_stands_for_an_hour_unless_it_is_slow() {
    for (is_slow, second) in [(false, 3_605), (true, 2)] {
        let mut cluster = Cluster::new([1, 0, 0]);
        cluster.memories[1].record_operator(cluster.term, cluster.start);
        cluster.elect(1);
        cluster.faults[1].is_slow = is_slow;
        assert_eq!(cluster.run(3_700), [(second, 0)]);
    }
}

/// Bug: these returns counted as a need for the slow node. After the second one it stayed, and no key signed.
#[test]
fn a_slow_leader_gives_way_at_once_however_often_an_operator_has_chosen_it() {
    let mut cluster = Cluster::new([1, 0, 0]);
    cluster.faults[0].is_slow = true;
    for round in 0..6 {
        assert_eq!(cluster.run(3).len(), 1, "round {round}");

        let now = cluster.now();
        cluster.memories.iter_mut().for_each(|memory| memory.record_transfer(now));
        cluster.memories[0].record_operator(cluster.term, now);
        cluster.elect(0);
    }
}

#[test]
fn an_operator_can_also_choose_the_node_that_leads_already() {
    let mut cluster = Cluster::new([0, 1, 0]);
    cluster.memories[0].record_confirmation(cluster.start);
    assert_eq!(cluster.run(3_700), [(3_605, 1)]);
}

#[test]
fn a_signer_that_reaches_another_node_first_moves_nothing() {
    let mut cluster = Cluster::new([1, 0, 0]);
    cluster.faults[0].lacks_signer = true;
    assert_eq!(cluster.run(2), []);
    cluster.faults[0].lacks_signer = false;
    assert_eq!(cluster.run(100), []);
}

/// An older agent reaches only node 0. So the leadership returns from each move for latency.
#[test]
fn moves_that_do_not_last_become_rare() {
    for (is_slow, holders) in [(false, [0, 1, 0]), (true, [1, 0, 0])] {
        let mut cluster = Cluster::new(holders);
        cluster.has_old_agent = true;
        cluster.faults = [Faults { lacks_agent: true, ..Faults::default() }; 3];
        cluster.faults[0] = Faults { is_slow, ..Faults::default() };
        cluster.run(3_600);

        let moves = cluster.run(3_600);
        assert!(moves.len() <= 4 && cluster.leader == 0, "{moves:?}");
    }
}
