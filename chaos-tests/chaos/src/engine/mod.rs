//! A complete run: faults as scheduled, healing, a check that everything works again, and the verdict.
//!
//! This module does not know how to inject a fault (`fault`), and does not check a history (the checker does).

mod duties;
mod faults;
mod fleet;
mod growth;
mod history;
mod judge;
mod life;
mod missed;
mod overload;
mod result;
mod run;
mod sdk;
mod taps;
mod trail;
mod witness;

pub use run::{RunOptions, run};
pub use trail::{NodeTrail, read_trail};
