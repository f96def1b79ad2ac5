//! The few parts that all folders use: counters, certificates, the oldest release, the time of day, and how tasks stop.

pub(crate) mod audit_wire;
pub(crate) mod metrics;
pub(crate) mod old_release;
pub(crate) mod revocations;
pub(crate) mod stopping;
pub(crate) mod tls;
pub(crate) mod wall_clock;
