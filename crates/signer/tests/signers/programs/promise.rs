//! The promise: two different payloads never both get "sign" at one position.

use super::{Program, World, leased};
use interlock_client::fake_guard::Answer;
use interlock_core::Policy;
use interlock_disk::sim::SplitMix;
use std::collections::{BTreeMap, BTreeSet};

const SIGNERS: [&str; 2] = ["alpha", "beta"];
/// Heartbeats do not tell 0 from 1, 3 from 4, or the two large numbers apart.
const NUMBERS: [u64; 7] = [0, 1, 2, 3, 4, 1 << 40, u64::MAX];

/// Positions in rising order.
fn position(index: u64) -> [u64; 3] {
    let number = |digit: u64| NUMBERS[usize::try_from(digit % 7).unwrap()];
    [1 + index / 14, number(index / 7 % 2 * 5), number(index)]
}

/// Callers of two signers race with different bytes, while leases move, processes end and answers get lost.
async fn run(seed: u64, policy: Policy) -> BTreeSet<String> {
    let (world, mut random) = (World::new(policy).await, SplitMix::new(seed));
    let (mut paths, mut running) = (Vec::new(), Vec::new());
    for signer in SIGNERS {
        paths.push(
            world.enroll(signer, "hold_ms = 10\nanswer_deadline_ms = 400\nprogram_timeout_ms = 600000").await,
        );
        running.push(world.start(signer, paths.last().unwrap(), signer == "beta").await);
    }
    let mut signed = BTreeMap::new();
    let mut results = BTreeSet::new();
    let mut newest = 3;
    for _ in 0..80 {
        let at = usize::from(random.one_in(2));
        let grant = |incarnation| {
            if !policy.shared && world.guard.holder(world.key).is_none_or(|by| by.incarnation != incarnation)
            {
                world.guard.grant(world.key, SIGNERS[at], incarnation);
            }
        };
        match random.below(16) {
            0..=3 => grant(running[at].1),
            4 | 5 => {
                match (running.remove(at).0, random.one_in(2)) {
                    (program, true) => program.close().await,
                    (crashed, false) => drop(crashed),
                }
                running.insert(at, world.start(SIGNERS[at], &paths[at], random.one_in(2)).await);
                grant(running[at].1);
            }
            6 => world.guard.script(1, Answer::Cut { commit: random.one_in(2) }),
            7 if random.one_in(2) => world.guard.script(1, Answer::Hang { commit: random.one_in(2) }),
            8 => world.guard.drain(world.key, 30),
            _ => {}
        }
        newest += random.below(4);
        let ask = async |program: &Program, back: u64, payload: u64| {
            let at = position(newest - back);
            (at, payload, program.permit(at, &payload.to_le_bytes()).await)
        };
        let [first, second, third, fourth] =
            [0, 0, 1, 1].map(|at| ask(&running[at].0, random.below(5) / 2, random.below(2)));
        for (at, payload, result) in <[_; 4]>::from(tokio::join!(first, second, third, fourth)) {
            if result == "sign" {
                assert_eq!(*signed.entry(at).or_insert(payload), payload, "seed {seed}, {policy:?}, {at:?}");
            }
            results.insert(result);
        }
    }
    assert!(signed.len() > 3, "seed {seed}, {policy:?}: only {signed:?}");
    results
}

#[tokio::test]
async fn two_payloads_never_both_get_sign_at_one_position() {
    let seed = std::env::var("INTERLOCK_PROPERTY_SEED").map_or(0, |seed| seed.parse().unwrap());
    let policies = [leased(), Policy { window_heights: 1, ..leased() }, Policy { shared: true, ..leased() }];
    let [single, window, shared] = policies.map(|policy| Box::pin(run(seed, policy)));
    let results =
        BTreeSet::from_iter(<[_; 3]>::from(tokio::join!(single, window, shared)).into_iter().flatten());
    assert_eq!(Vec::from_iter(results), ["never", "not_holder", "retry", "sign"]);
}

/// The test above would not notice a position that is refused for no reason.
#[tokio::test]
async fn every_higher_position_is_signed() {
    let world = World::new(leased()).await;
    let path = world.enroll("alpha", super::PATIENT).await;
    let program = world.start_holder("alpha", &path, true).await;
    assert_eq!(program.permit([0, 0, 1], b"a").await, "never", "the first number starts at 1");
    for index in 0..15 {
        assert_eq!(program.permit(position(index), &index.to_le_bytes()).await, "sign", "{index}");
    }
}
