//! Tests the machine with random delays, losses, failures and stalls, and with an inaccurate clock.
//!
//! The test world has the true time. Its guard cluster grants the lease to the other agent as soon as our agent's lease
//! is over. Its watchdog kills at the given deadline. The test fails if a validator may be active while another agent
//! may hold the lease.

mod enforcement;
mod guard;
mod steps;
mod world;

use proptest::prelude::*;
pub(crate) use world::settings;
use world::{Plan, World};

impl super::Machine {
    pub(crate) fn is_exposed(&self) -> bool {
        self.exposed
    }
}

fn plans() -> impl Strategy<Value = Plan> {
    let mode = prop_oneof![Just(super::Mode::Run), Just(super::Mode::Identity)];
    let owner = prop_oneof![Just(super::Owner::Child), Just(super::Owner::Unit)];
    (any::<u64>(), mode, owner, -2_000_i64..=2_000, 0_u64..60, 0_u64..60, 0_u64..40).prop_map(
        |(seed, mode, owner, clock_error_ppm, loss_percent, failure_percent, stall_percent)| Plan {
            seed,
            mode,
            owner,
            clock_error_ppm,
            loss_percent,
            failure_percent,
            stall_percent,
        },
    )
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 300, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn a_validator_is_never_active_while_the_lease_may_be_anothers(plan in plans()) {
        let mut world = World::new(plan);
        world.run(600_000);
        prop_assert!(world.violation.is_none(), "{:?}\n{}", world.violation, world.trace());
    }
}

#[test]
fn a_healthy_world_is_active_and_changes_hands() {
    let plan = Plan {
        seed: 7,
        mode: super::Mode::Identity,
        owner: super::Owner::Child,
        clock_error_ppm: 1_500,
        loss_percent: 20,
        failure_percent: 10,
        stall_percent: 5,
    };
    let mut world = World::new(plan);
    world.run(3_000_000);
    // Otherwise, a machine that does nothing would also pass the test above.
    assert!(
        world.gained >= 10 && world.granted_elsewhere >= 10,
        "{} {}",
        world.gained,
        world.granted_elsewhere
    );
    assert!(world.killed >= 1 && world.releases >= 5, "{} {}", world.killed, world.releases);
}
