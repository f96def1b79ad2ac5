//! The health of each key. Programs with the library report it by the same code.

pub use interlock_lease::health::WatermarkLost;
pub(crate) use interlock_lease::health::{
    ChainHealth, Connected, KeyBoard, Presence, Probe, Reporter, boards,
};
