//! Decides where each key signs, and which guard node leads (ADR 0048).
//!
//! ```text
//! sessions, trials, witness, disks ──facts──▶ plan(facts, memory) ──moves──▶ the executor in `node`
//! ```
//!
//! Invariants:
//!
//! 1. **No decision can cause a double sign.** Each move names its lease epoch, and the approval rules check it.
//! 2. **The planner is pure.** It has no input or output, and time is data.
//! 3. **A standby never costs a vote.** A holder that signs in time loses its lease only after a complete drain, or to
//!    a standby whose request is still open.
//! 4. **A key ends at a place that loses no votes,** if it has one. No rest is endless.
//! 5. **Moves that do not help become rare.** Each relapse doubles a wait.
//! 6. **The choice of an operator stands,** unless it fails or loses blocks.
//! 7. **A move is final.** The executor removes none. Each reason to keep a lease in place is a fact here.
//!
//! Start with [`lease::plan`] and [`leader::Memory::plan`]. [`times`] has all fixed durations. `tests/scenarios` has
//! examples, and `tests/planner` checks the invariants with random sequences of faults.

pub mod leader;
pub mod lease;
mod settings;
mod slow_parts;
pub mod times;

pub use settings::{Failover, LeaderFollows};
pub use slow_parts::SlowParts;
