//! Real guard nodes, signers and operators on the hosts of a simulated network, with faults that a seed determines, and
//! the results.
//!
//! A [`Scenario`] (a file, or one of the [`PRESETS`]) defines the size of the world, the faults, and the required
//! results. [`run`] runs it and returns an [`Outcome`]. `interlock chaos run` and `cargo xtask soak` only call these
//! functions. `docs/chaos.md` describes every field and every fault. [`chain`] runs the program of a real chain
//! instead.
//!
//! This crate does not check a history (`interlock-checker` does), only affects processes that it started, and leaves
//! nothing behind. All its functions block. The validators have their own threads.
//!
//! Invariant: missing evidence counts as a failure. A run fails if a fault could not be injected or ended, if a tap or
//! an audit trail cannot be read, or if too little happened.

pub mod chain;
mod disk;
mod engine;
mod error;
mod fault;
mod health;
mod load;
mod outcome;
mod random;
pub mod report;
mod scenario;
mod schedule;
mod standing;
pub mod trail;
mod world;

pub use engine::{NodeTrail, RunOptions, read_trail, run};
pub use error::ChaosError;
pub use outcome::{
    Duties, FaultRecord, Gap, HealthRecord, KeyOutcome, LeaderSpan, LeaseSpan, NotPossible, Outcome,
    ProcessEnd, Promise, RoundTrip, SignaturePoint, Totals, Verdict, Violation, WorldSize,
};
pub use scenario::{
    ClusterPlan, Direction, DiskTrouble, Fault, FixedFault, Floors, LinkTrouble, LoadPlan, OwnProgram,
    PRESETS, Preset, RandomFaults, Scenario, ScenarioError, Shape, SlowLink, Stalls, Target, Task, preset,
};
pub use schedule::{Line, Scheduled, schedule};
pub use standing::{Entered, enter, enter_with_home, missing};
