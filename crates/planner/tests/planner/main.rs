//! The planner in small worlds. `chaos-tests/turmoil` tests it with real nodes and signers.
#![allow(clippy::unwrap_used)]

mod leader;
mod properties;
mod scenarios;
mod trials;
mod world;

use interlock_core::{Holder, Incarnation, SignerId};
use std::ops::Range;
use std::time::Duration;

fn ms(ms: u64) -> Duration {
    Duration::from_millis(ms)
}

fn process(name: &str) -> Holder {
    Holder { signer: SignerId::parse(name).unwrap(), incarnation: Incarnation([0; 16]) }
}

/// `INTERLOCK_PLANNER_SEEDS=10000` runs more.
fn seeds() -> Range<u64> {
    match std::env::var("INTERLOCK_PLANNER_SEEDS") {
        Ok(count) => 0..count.parse().unwrap(),
        Err(_) => 0..300,
    }
}
