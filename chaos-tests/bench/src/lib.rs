//! Generates load for a guard cluster, and measures the results.
//!
//! This crate has test keys and their leases, closed and open load, histograms and plots. It does not start or
//! configure clusters, and the product does not need it. Invariants: for open load, a latency counts from when its call
//! was due, not from when it was sent. A failed call is counted and reported, never omitted.

mod approver;
mod burst;
mod error;
mod failover;
mod histogram;
mod keys;
mod load;
mod plot;
mod reserve;
mod stages;

pub use approver::Approver;
pub use burst::{Burst, BurstCalls};
pub use error::BenchError;
pub use failover::fail_over;
pub use histogram::{Latencies, Quantiles};
pub use keys::{BenchCluster, BenchKey, BenchKeys, KeySpec, Standby};
pub use load::{Client, Measured, Phase, closed, open};
pub use plot::{Point, Series, latency_against_load};
pub use reserve::{ReserveMeasured, ReserveRun};
pub use stages::{Counted, Stage};
