//! The health of each key. Programs with the library report it by the same code.

pub use interlock_lease_engine::health::WatermarkLost;
pub(crate) use interlock_lease_engine::health::{ChainHealth, Connected, Presence, Probe, Reporter};
