//! Random sequences of faults and commands. A failure prints its sequence as a scenario.

use crate::seeds;
use crate::world::{NAMES, World};
use interlock_disk::sim::SplitMix;

const BLOCKS_MS: [u64; 6] = [400, 1_000, 1_500, 2_600, 6_000, 12_000];
const FAULTS: [&str; 9] = [
    "dies",
    "restarts",
    "is cut off",
    "has a slow disk",
    "has a stalling disk",
    "has bad peers",
    "has a late node",
    "has a hung node",
    "is repaired",
];

fn pick<T: Copy>(random: &mut SplitMix, all: &[T]) -> T {
    all[random.below(all.len() as u64) as usize]
}

/// Alpha has the lease. The precommit comes at any time in the first four fifths of a block.
fn started(seed: u64, blocks_ms: &[u64]) -> (World, SplitMix) {
    let mut random = SplitMix::new(seed);
    let mut world = World::new(seed);
    let block_ms = pick(&mut random, blocks_ms);
    world.command(&format!("# seed {seed}"));
    world.command(&format!("blocks take {block_ms} ms"));
    world.command(&format!("precommits follow after {} ms", random.below(block_ms * 4 / 5).min(3_500)));
    world.command("run 6 blocks");
    (world, random)
}

#[test]
fn after_any_sequence_a_key_comes_to_rest_where_it_loses_no_votes() {
    for seed in seeds() {
        let (mut world, mut random) = started(seed, &BLOCKS_MS);
        let steps = 1 + random.below(8);
        for _ in 0..steps {
            let name = pick(&mut random, &NAMES);
            let line = match random.below(13) {
                0 => "election".to_owned(),
                12 => pick(&mut random, &["pause", "resume"]).to_owned(),
                1 => format!("failover to {name}"),
                2 => format!("maintenance of {name}"),
                3 => format!("primary {name}"),
                4..8 => format!("{} {}", world.holder(), pick(&mut random, &FAULTS)),
                _ => format!("{name} {}", pick(&mut random, &FAULTS)),
            };
            world.command(&line);
            world.command(&format!("run {} blocks", random.below(12)));
        }
        world.command("resume");
        if !NAMES.iter().any(|name| world.is_good_place(name)) {
            world.command(&format!("{} is repaired", pick(&mut random, &NAMES)));
        }

        // A repaired place may have to end its rest.
        let deadline_ms = world.now_ms + 45 * 60_000;
        loop {
            let before = (world.lost, world.moves);
            world.command("run 20 blocks");
            if (world.lost, world.moves) == before && world.is_well(world.holder()) {
                break;
            }
            assert!(world.now_ms < deadline_ms, "{}", world.transcript);
        }
        assert!(world.moves <= 2 * steps + 6, "{}", world.transcript);
    }
}

/// Bug: after eight crashes, a hung holder kept its lease for minutes. Two signers that flapped in turn lost blocks.
///
/// Each fault is compared with a planner that has the same history, but no waits from then on.
#[test]
fn after_any_history_a_wait_costs_no_vote() {
    let faults = [
        "dies",
        "is cut off",
        "is not healthy",
        "loses its node",
        "has a hung node",
        "has a slow disk",
        "has a late node",
    ];
    for seed in seeds() {
        let (mut world, mut random) = started(seed, &BLOCKS_MS);
        if random.one_in(2) {
            world.command("gamma dies");
        }
        for _ in 0..random.below(16) {
            let holder = world.holder().to_owned();
            world.command(&format!("{holder} {}", pick(&mut random, &faults)));

            let mut eager = world.replayed(seed);
            let run = format!("run {} blocks", 2 + random.below(7));
            world.command(&run);
            eager.command("no waits");
            eager.command(&run);
            assert!(world.lost <= eager.lost, "{}\nwithout waits:\n{}", world.transcript, eager.transcript);

            world.command(&format!("{holder} is reachable again"));
            world.command(&format!("{holder} is repaired"));
            world.command(&format!("run {} blocks", 1 + random.below(3)));
        }
    }
}

/// Either no signer can sign, or no validator node asks.
#[test]
fn a_lease_moves_less_than_without_waits_while_no_move_gains_a_vote() {
    for seed in seeds() {
        let is_halted = seed % 2 == 0;
        let [ours, eager] = ["", "no waits"].map(|setting| {
            let (mut world, _) = started(seed, &BLOCKS_MS[..2]);
            world.command(setting);
            let fault = if is_halted { "has a hung node" } else { "has a hung key store" };
            NAMES.iter().for_each(|name| world.command(&format!("{name} {fault}")));
            for _ in 0..20 {
                let holder = world.holder().to_owned();
                if is_halted {
                    world.command(&format!("{holder} is cut off"));
                }
                world.command("run 4 blocks");
                world.command(&format!("{holder} is reachable again"));
            }
            world
        });
        assert!(ours.lost <= eager.lost && ours.moves * 3 < eager.moves * 2, "{}", ours.transcript);
    }
}

/// The world judges each move: a holder that runs is stopped first, and only for a ready standby.
#[test]
fn an_identity_lease_returns_to_its_primary_and_leaves_a_running_holder_only_by_its_stop() {
    for seed in seeds() {
        let (mut world, mut random) = (World::new(seed), SplitMix::new(seed));
        let conduct = pick(&mut random, &["ignore", "obey", "obey"]);
        world.command(&format!("agents {conduct}"));
        world.command("blocks take 12000 ms");
        for _ in 0..random.below(10) {
            let name = pick(&mut random, &NAMES);
            world.command(&match random.below(8) {
                0 => "election".to_owned(),
                1 => format!("failover to {name}"),
                2 => format!("maintenance of {name}"),
                3 | 4 => format!("primary {name}"),
                _ => format!(
                    "{name} {}",
                    pick(&mut random, &["dies", "restarts", "is cut off", "is repaired"])
                ),
            });
            world.command(&format!("run {} blocks", 1 + random.below(8)));
        }

        for name in NAMES {
            world.command(&format!("{name} is repaired"));
        }
        world.command("run 200 blocks");
        let holder = world.holder().to_owned();
        let primary = NAMES.into_iter().find(|name| *name != holder).unwrap();
        world.command(&format!("primary {primary}"));
        world.command("run 200 blocks");
        assert_eq!(world.holder(), if conduct == "obey" { primary } else { &holder }, "{}", world.transcript);
    }
}

/// The world judges that no lease moves in a pause, and no identity lease before its end.
#[test]
fn a_failed_holder_is_replaced_when_its_obstacle_has_ended_and_not_before() {
    for seed in seeds() {
        let (mut world, mut random) = started(seed, &[400]);
        let loss = pick(&mut random, &["dies", "is cut off"]);
        let (obstacle, blocks) = match random.below(3) {
            0 => ("pause".to_owned(), 1 + random.below(50)),
            1 => ("agents obey".to_owned(), 37),
            _ => (format!("gamma {loss}"), 2),
        };
        world.command(&obstacle);
        world.command(&format!("alpha {loss}"));
        world.command(&format!("run {blocks} blocks"));
        assert!(world.moves == 0 && !world.is_moving(), "{}", world.transcript);

        world.command("resume");
        world.command("run 3 blocks");
        assert_eq!(world.moves, 1, "{}", world.transcript);
    }
}

#[test]
fn a_slow_guard_cluster_makes_no_holder_count_as_stalled() {
    for seed in seeds() {
        let (mut world, mut random) = started(seed, &BLOCKS_MS);
        world.command(&format!("commits take {} ms", 200 + random.below(2_000)));
        world.command("run 20 blocks");
        assert!(!world.transcript.contains("stalled"), "{}", world.transcript);
    }
}

#[test]
fn a_standby_never_costs_a_vote() {
    for seed in seeds() {
        let (mut world, mut random) = started(seed, &BLOCKS_MS);
        for _ in 0..6 {
            // A standby whose node asks first can get the lease by a drain. Then it is no standby any more.
            if world.moves > 0 || world.is_moving() {
                break;
            }
            let fault = if random.one_in(2) { "precommits early" } else { pick(&mut random, &FAULTS) };
            world.command(&format!("{} {fault}", pick(&mut random, &NAMES[1..])));
            if random.one_in(6) {
                world.command("election");
            }
            world.command(&format!("run {} blocks", random.below(8)));
        }
        world.command("run 3 blocks");
        assert!(world.lost == 0 && !world.transcript.contains("stalled"), "{}", world.transcript);
    }
}

#[test]
fn a_lease_does_not_return_to_a_primary_that_would_lose_votes() {
    for seed in seeds() {
        let (mut world, mut random) = started(seed, &BLOCKS_MS[..5]);
        let faults = ["has a slow disk", "has a stalling disk", "has a late node", "has a hung node"];
        world.command(&format!("beta {}", pick(&mut random, &faults)));
        world.command("primary beta");
        world.command(&format!("run {} blocks", 100_000 / world.block_ms));
        assert!(world.lost == 0 && world.moves == 0, "{}", world.transcript);
    }
}

/// Such a signer looks well between its failures, and each return risks a block.
#[test]
fn a_lease_that_loses_no_votes_returns_to_a_failed_signer_later_each_time() {
    for seed in seeds() {
        let (mut world, mut random) = started(seed, &[6_000, 12_000]);
        world.command("gamma dies");
        if random.one_in(2) {
            world.command("primary alpha");
        }

        for wait_ms in [60_000, 120_000, 240_000] {
            let failed_ms = world.now_ms;
            let failure = pick(&mut random, &["dies", "is cut off", "loses its node", "has a hung node"]);
            world.command(&format!("alpha {failure}"));
            world.command("run 2 blocks");
            assert_eq!(world.holder(), "beta", "{}", world.transcript);

            let lost_before = world.lost;
            world.command("alpha is repaired");
            world.command("beta has a lagging node");
            while world.holder() == "beta" {
                assert!(world.now_ms < failed_ms + wait_ms + 60_000, "{}", world.transcript);
                world.command("run 1 blocks");
            }
            assert!(world.now_ms > failed_ms + wait_ms && world.lost == lost_before, "{}", world.transcript);

            world.command("beta is repaired");
            world.command("run 3 blocks");
        }
    }
}

/// Bug: a disk that had failed got its lease back after one minute, and a slow one after ten.
#[test]
fn a_failed_disk_gets_its_lease_back_no_sooner_than_a_slow_one() {
    let [failed_ms, slow_ms] = ["is not healthy", "has a slow disk"].map(|fault| {
        let (mut world, _) = started(0, &[6_000]);
        for line in ["primary alpha", &format!("alpha {fault}"), "run 3 blocks", "alpha is repaired"] {
            world.command(line);
        }
        while world.holder() != "alpha" {
            assert!(world.now_ms < 3_600_000, "{}", world.transcript);
            world.command("run 1 blocks");
        }
        world.now_ms
    });
    assert!(failed_ms + 3 * 6_000 >= slow_ms && slow_ms > 600_000, "{failed_ms} {slow_ms}");
}

#[test]
fn an_earlier_fault_does_not_keep_a_repaired_standby_from_helping() {
    for seed in seeds() {
        let (mut world, mut random) = started(seed, &[1_000, 6_000]);
        world.command("gamma dies");
        for _ in 0..3 {
            let (holder, lost_before) = (world.holder().to_owned(), world.lost);
            let faults = ["has a slow disk", "has bad peers", "has a late node", "has a hung node"];
            world.command(&format!("{holder} {}", pick(&mut random, &faults)));
            world.command("run 15 blocks");
            world.command(&format!("{holder} is repaired"));
            world.command("run 25 blocks");
            // The witness alone needs four blocks. With a rest, all 15 would be lost.
            assert!(world.lost - lost_before <= 5, "{}", world.transcript);
        }
    }
}

#[test]
fn each_single_event_stays_within_its_budget() {
    // The most blocks that may be lost, if they take 1 s and 6 s.
    let budgets = [
        ("failover to beta", 0, 0),
        ("maintenance of alpha", 0, 0),
        ("primary gamma", 0, 0),
        ("alpha dies", 0, 0),
        ("alpha is cut off", 0, 0),
        ("alpha has a hung node", 2, 1),
        ("alpha has a slow disk", 5, 1),
        ("alpha has a late node", 5, 1),
        ("alpha has a stalling disk", 5, 5),
    ];
    for seed in seeds() {
        let (mut world, mut random) = started(seed, &[1_000, 6_000]);
        let (event, of_short, of_long) = pick(&mut random, &budgets);
        world.command(event);
        world.command("run 80 blocks");

        let budget = if world.block_ms == 1_000 { of_short } else { of_long };
        assert!(world.lost <= budget && world.moves == 1, "{}", world.transcript);
    }
}
